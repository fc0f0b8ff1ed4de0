//! The joins of one peer's rooms that this node has recently refused.
//!
//! The node keeps these records, because the local room may be unloaded or may not exist. The peer chooses the
//! addresses of both rooms, so the number of records must be limited.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::{Direction, Now, PeeringStatus, UnixMs};
use warren_room::{JoinRefusal, PeeringHealth, PeeringReason};

/// The maximum number of local rooms for which refusals are recorded.
pub(super) const MAX_ROOMS: usize = 200;
/// The maximum number of refused remote rooms that are recorded for one local room.
pub(super) const MAX_REFUSALS_PER_ROOM: usize = 10;

/// The refusals, by local room.
#[derive(Debug, Default)]
pub(super) struct Refusals(BTreeMap<BareJid, Vec<Refusal>>);

#[derive(Debug)]
struct Refusal {
    peer: BareJid,
    reason: PeeringReason,
    since: UnixMs,
    repeated_at: Duration,
}

impl Refusal {
    fn health<'a>(&'a self, room: &'a BareJid) -> PeeringHealth<'a> {
        PeeringHealth {
            room,
            peer: &self.peer,
            direction: Direction::Downlink,
            state: PeeringStatus::Rejected,
            reason: &self.reason,
            since: self.since,
            backlog: 0,
            waiting_since: None,
            clock_offset_ms: 0,
            gap: None,
            archive: warren_room::ArchiveStatus::default(),
            bytes_sent: 0,
            bytes_received: 0,
        }
    }
}

impl Refusals {
    /// Records that `room` has refused the join of `peer`, unless a limit on the records is reached. Returns false if
    /// the same refusal was already recorded.
    pub(super) fn record(&mut self, room: &BareJid, peer: &BareJid, refusal: &JoinRefusal, now: Now) -> bool {
        if self.0.len() >= MAX_ROOMS && !self.0.contains_key(room) {
            return true;
        }
        let (refusals, reason) = (self.0.entry(room.clone()).or_default(), PeeringReason::Refused(refusal.clone()));
        if let Some(known) = refusals.iter_mut().find(|known| known.peer == *peer) {
            known.repeated_at = now.mono;
            return std::mem::replace(&mut known.reason, reason) != known.reason;
        }
        if refusals.len() < MAX_REFUSALS_PER_ROOM {
            refusals.push(Refusal { peer: peer.clone(), reason, since: now.wall, repeated_at: now.mono });
        }
        true
    }

    /// Forgets all refusals of the remote room `peer`, after it has joined a local room. This includes the refusals by
    /// other local rooms, because the peer may have corrected the address that it joins.
    pub(super) fn lift(&mut self, peer: &BareJid) {
        self.retain(|refusal| refusal.peer != *peer);
    }

    /// Forgets the refusals that were not repeated within `timeout`, because the peer has stopped trying.
    pub(super) fn expire(&mut self, timeout: Duration, now: Duration) {
        self.retain(|refusal| now < refusal.repeated_at + timeout);
    }

    fn retain(&mut self, keep: impl Fn(&Refusal) -> bool) {
        self.0.retain(|_, refusals| {
            refusals.retain(&keep);
            !refusals.is_empty()
        });
    }

    pub(super) fn all(&self) -> impl Iterator<Item = PeeringHealth<'_>> {
        self.0.iter().flat_map(|(room, refusals)| refusals.iter().map(move |refusal| refusal.health(room)))
    }

    pub(super) fn of_room<'a>(&'a self, room: &'a BareJid) -> impl Iterator<Item = PeeringHealth<'a>> {
        self.0.get(room).into_iter().flatten().map(move |refusal| refusal.health(room))
    }
}
