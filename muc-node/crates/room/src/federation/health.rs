//! Reports the health of a room's peerings to the node, for its status, its metrics and its log.

use std::ops::RangeBounds;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{Direction, PeeringStatus, UnixMs};
use warren_xmpp::{Stanza, ns};

use super::peering::{Event, Surroundings};
use super::policy::Policy;
use super::reason::{JoinRefusal, Loss, PeeringReason};
use super::{Federation, Gap, GapDirection, GapStatus, Sender, TransferFailure, is_join};
use crate::io::Effect;

/// A snapshot of one peering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeeringHealth<'a> {
    /// The local room.
    pub room: &'a BareJid,
    /// The remote room.
    pub peer: &'a BareJid,
    /// Which room joins the other.
    pub direction: Direction,
    /// The state. After a refused join it stays `Rejected` until the refusal ends, even while the joining room retries.
    pub state: PeeringStatus,
    /// The cause of the state.
    pub reason: &'a PeeringReason,
    /// When the state last changed.
    pub since: UnixMs,
    /// The number of room log entries that the peer has not acknowledged.
    pub backlog: u64,
    /// The monotonic time since which the oldest of those entries has been waiting.
    pub waiting_since: Option<Duration>,
    /// The size of the stanzas sent to the remote room since the local room was loaded.
    pub bytes_sent: u64,
    /// The approximate size of the stanzas received from the remote room since the local room was loaded.
    pub bytes_received: u64,
    /// How far the clock of the remote room is ahead. It is 0 unless the rooms are connected and have measured it.
    pub clock_offset_ms: i64,
    /// Set if one of the rooms lacks messages of the other.
    pub gap: Option<GapStatus>,
}

/// An event that concerns the federation with one remote room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeeringEvent {
    /// The state of the peering, or its cause, has changed.
    Changed(PeeringStatus, PeeringReason),
    /// This site has refused a join of the remote room.
    JoinRefused(JoinRefusal),
    /// One of the two rooms lacks messages, or may lack some.
    Gap(GapDirection, Gap),
    /// This room has stopped fetching a file from the remote room.
    TransferFailed(TransferFailure),
}

/// Whether a stanza is the join of a federated room.
pub fn is_peer_join(stanza: &Stanza) -> bool {
    is_join(stanza) && stanza.content.has("fmuc", ns::FMUC)
}

/// Estimates the serialised size of a received stanza, which the parser does not keep.
pub fn received_bytes(stanza: &Stanza) -> u64 {
    /// The tags and the attribute names of a typical stanza.
    const MARKUP_BYTES: usize = 50;
    let head = &stanza.head;
    let addresses: usize = [&head.from, &head.to].into_iter().flatten().map(|jid| jid.as_str().len()).sum();
    (MARKUP_BYTES + addresses + head.id.as_deref().map_or(0, str::len) + stanza.content.bytes().len()) as u64
}

impl Federation<'_> {
    /// Reconnects to each Warren peer whose `vouch` setting now covers a user whom this room had refused. The peer then
    /// sends its occupants again. Otherwise the user would stay absent from this room, and the peer would keep
    /// reporting the refusal.
    pub(super) fn readmit_vouched_users(&mut self) {
        let policy = Policy::of(&self.room.info);
        let mut repaired = Vec::new();
        for (peer, peering) in self.room.federation.peerings_mut() {
            if peering.health_mut().refused_here().remove_if(|user| !policy.lacks_vouch(peer, user)) {
                repaired.push(peer.clone());
            }
        }
        for peer in repaired {
            if self.room.federation.is_up(&peer) && self.room.federation.is_warren(&peer) {
                self.drive_peering(&peer, Event::Lost(Loss::VouchChanged));
            }
        }
    }
}

impl Sender<'_> {
    /// Updates the health of all peerings after the room has handled an input, and reports the changes. A state that
    /// begins and ends within one input is not reported. `mark` is the index of the input's first effect in the outbox.
    pub(crate) fn update_health(&mut self, mark: usize) {
        let room = &mut self.room;
        if !room.federation.has_peers() {
            return;
        }
        for (peer, bytes) in room.outbox.peer_stanzas_since(mark) {
            if let Some(peering) = room.federation.peering_mut(peer) {
                peering.health_mut().count_sent(bytes);
            }
        }
        self.update_health_in(..);
    }

    pub(super) fn update_health_of(&mut self, peer: &BareJid) {
        self.update_health_in(peer..=peer);
    }

    fn update_health_in(&mut self, peers: impl RangeBounds<BareJid>) {
        let room = &mut self.room;
        let held = room.federation.held.of_standby(Policy::of(room.info));
        for (peer, peering) in room.federation.peerings_in_mut(peers) {
            let surroundings = Surroundings {
                peer,
                policy: Policy::of(room.info),
                occupants: room.occupants,
                delivery: room.delivery,
                held_domain: held.as_ref().filter(|(standby, _)| standby == peer).map(|(_, domain)| &**domain),
                head: room.log.head(),
                now: self.now,
            };
            if let Some(event) = peering.update_health(&surroundings) {
                room.outbox.push(Effect::Peering(peer.clone(), event));
            }
        }
    }

    /// Remembers that this room has refused `user`, if the cause is the `vouch` setting. That setting lists the users
    /// whom the peer may relay.
    pub(super) fn record_unvouched_user(&mut self, peer: &BareJid, user: &Jid) {
        if self.policy().lacks_vouch(peer, user)
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.health_mut().refused_here().insert(user, Some(peer));
        }
    }

    /// Remembers that `peer` has refused a user whom this room relays from another site.
    pub(super) fn record_refused_relay(&mut self, peer: &BareJid, user: &Jid) {
        // While a tree changes, a site can be offered its own users, whom it rightly refuses.
        let is_peers_own =
            peer.domain().as_str().split_once('.').is_some_and(|(_, parent)| parent == user.domain().as_str());
        if !is_peers_own
            && let Some((via, _)) = self.topology().route_via_other_peer(peer, user)
            && let Some(peering) = self.room.federation.peering_mut(peer).filter(|peering| peering.is_warren())
        {
            peering.health_mut().refused_by_peer().insert(user, Some(&via));
        }
    }
}
