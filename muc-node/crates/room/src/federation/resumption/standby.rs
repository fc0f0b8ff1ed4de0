//! Limits the sync after a move between the hub and the standby to the messages that one side lacks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_federation::{Fmuc, Resumed};
use warren_model::{LogKind, Seq, UnixMs};
use warren_xmpp::El;

use super::{Resumption, gap_notices};
use crate::federation::sequence::{self, Claims};
use crate::notice;
use crate::payload::Payload;
use crate::state::DecodedRow;

/// For each origin, the log position up to which a peer has that room's messages. The two logs interleave the origins
/// differently, so a single position would resend most of a failover.
#[derive(Clone, Debug, Default)]
pub(in crate::federation) struct Covered(BTreeMap<BareJid, Seq>);

impl Covered {
    /// Whether the peer has this entry of the log of `room`.
    pub(in crate::federation) fn contains(&self, logged: &DecodedRow, room: &BareJid) -> bool {
        let origin = match &logged.payload {
            Payload::Message(message) if logged.row.kind == LogKind::Message => message.origin.as_ref().unwrap_or(room),
            Payload::Turn(turn) => &turn.origin,
            _ => return false,
        };
        self.0.get(origin).is_some_and(|newest| logged.row.seq <= *newest) && !gap_notices::has_report(logged)
    }
}

/// The position and the time of the first and the last of this room's own messages among those that it has loaded. The
/// recent ids omit them.
#[derive(Debug, Default)]
pub(in crate::federation) struct OwnMessages(Vec<(Seq, UnixMs)>);

impl OwnMessages {
    pub(in crate::federation) fn of(messages: &[Arc<DecodedRow>]) -> Self {
        let mut own = messages.iter().filter(|logged| logged.row.ingress.is_none() && !notice::is_local_only(logged));
        Self([own.next(), own.next_back()].into_iter().flatten().map(|it| (it.row.seq, it.row.at)).collect())
    }
}

impl Resumption<'_> {
    /// States in such a join what this copy has. The response covers only the origins that have a `<seen/>`.
    pub(in crate::federation) fn add_newest_messages(&self, peer: &BareJid, fmuc: El) -> El {
        let info = &self.room.info;
        let state = &self.room.federation;
        let is_named = |origin: &BareJid| origin == peer || self.is_in_subtree(origin);
        sequence::add_seen_ids(info, state, fmuc, is_named)
            .child(sequence::newest_element(state, |origin| !is_named(origin)))
    }

    fn is_in_subtree(&self, room: &BareJid) -> bool {
        room == self.room.info.jid() || self.room.federation.is_peer(room) && !self.room.federation.has_uplink_to(room)
    }

    /// What the catch-up to `peer` can omit, according to its join or its response.
    pub(in crate::federation) fn covered_by(&self, peer: &BareJid, fmuc: &Fmuc) -> Covered {
        if fmuc.newest.is_none() && !self.topology().is_moving_to(peer) || fmuc.replica || fmuc.wants_full_archive {
            return Covered::default();
        }
        let room = &*self.room;
        let claims = Claims::new(&room.info, &room.log, &room.federation, peer, &fmuc.seen, false);
        let known = claims.with_hashes(fmuc.newest.as_deref()).positions();
        Covered(known.chain([(peer.clone(), room.log.head())]).collect())
    }

    /// On the standby: the period in which it can tell that no message of a room has arrived. `None` for all time.
    pub(in crate::federation) fn remembered_period(&self) -> Option<Duration> {
        self.room.info.primary()?;
        let state = &self.room.federation;
        let since = state.seen.evicted_until().max(state.joined_at()).filter(|since| since.0 > 0)?;
        Some(self.now.wall.since(since))
    }

    /// The position after which a ship sends its log to a standby that it has just joined. The hub may have acknowledged
    /// messages without passing them on. Returns `None` for any other sync.
    pub(in crate::federation) fn position_for_standby(
        &self,
        peer: &BareJid,
        resumed: &Resumed,
        covered: &Covered,
    ) -> Option<Seq> {
        let info = &self.room.info;
        let state = &self.room.federation;
        let peering = state.peering(peer).filter(|it| info.standby() == Some(peer) && it.is_unsynced_uplink())?;
        let acked = peering.row().tx_acked;
        let shared_after =
            state.peering(info.shares().source()?).and_then(|peering| peering.gaps.acked_since()).unwrap_or(acked);
        let remembered_since = resumed.remembers.map_or_default(|period| self.now.wall.minus(period));

        let own = state.loaded_own.0.iter().map(|(seq, at)| (info.jid(), *seq, *at));
        let messages = own.chain(state.seen.arrivals());
        let starts = messages.filter(|(origin, ..)| self.is_in_subtree(origin)).filter_map(|(origin, seq, at)| {
            let before = Seq(seq.0.saturating_sub(1));
            match covered.0.get(origin) {
                Some(newest) if seq <= *newest => None,
                Some(newest) if seq <= self.room.log.loaded_head() => Some(*newest),
                None if at < remembered_since => None,
                _ => Some(before),
            }
        });
        Some(starts.map(|start| start.max(shared_after)).fold(acked, Seq::min))
    }
}
