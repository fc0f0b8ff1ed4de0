//! Throttles bulk transfers to peers, and limits the number of peerings per service.
//!
//! A small join triggers a large response (a *bulk transfer*): the occupants, the history and the subject. To limit
//! this amplification, the next response waits until the peer has had time to read the previous ones. All peer rooms on
//! one domain share the budget.

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::peering::DeferredResponse;
use warren_federation::{Event, JoinRefusal};
use warren_model::{PeeringState, Row};

use super::{JoinSender, Joins};
use crate::state::Outbox;

/// How much unread data a peer may have, measured as the estimated time that it needs to read that data. Above this
/// limit, further bulk transfers to the peer wait.
const BURST_ALLOWANCE: Duration = Duration::from_secs(10);
/// The maximum number of peerings between this room and the rooms of one remote domain. A peering still counts after
/// the remote room has left, because its resume position is kept.
const MAX_PEERINGS_PER_SERVICE: usize = 10;

/// The key of a peer's rate limit. It is the peer's domain, so all rooms of that domain share one limit.
fn service_jid(peer: &BareJid) -> Jid {
    BareJid::from_parts(None, peer.domain()).into()
}

impl Joins<'_> {
    /// Runs `send`, and counts the bytes that it sends to `peer` against the rate limit for large transfers.
    pub(in crate::federation) fn with_bulk_transfer(&mut self, peer: &BareJid, send: impl FnOnce(&mut Self)) {
        let mark = self.room.outbox.mark();
        send(self);
        self.sender().charge_bulk_transfer(peer, mark);
    }

    pub(super) fn send_deferred_response(&mut self, peer: &BareJid) {
        match self.room.federation.peering_mut(peer).and_then(|peering| peering.send.take_deferred()) {
            Some(DeferredResponse::Join(join)) => self.room.handle_stanza(&join),
            Some(DeferredResponse::OpenfireJoins) => self.sender().repeat_openfire_join_response(peer),
            None => {}
        }
    }

    /// Rejects a join because the peer has exceeded its rate limit. This is for peers without Warren's extensions.
    /// Their join is for a single user and cannot be postponed, because their other users may join or leave in the
    /// meantime.
    pub(super) fn reject_throttled_join(&mut self, peer: &BareJid) {
        self.room.sender().presence().reject_peer(peer, JoinRefusal::TooFrequent);
        self.drive_peering(peer, Event::DownstreamEmpty);
    }

    /// Returns whether a peering with `peer` fits within [`MAX_PEERINGS_PER_SERVICE`]. If the peer's domain is at the
    /// limit, frees a slot by deleting that domain's longest-idle peering, if it has one.
    pub(super) fn reserve_peering_slot(&mut self, peer: &BareJid) -> bool {
        let same_service = |other: &BareJid| other.domain() == peer.domain();
        if self.room.federation.is_peer(peer)
            || self.room.federation.peers().filter(|other| same_service(other)).count() < MAX_PEERINGS_PER_SERVICE
        {
            return true;
        }
        let idle = self.room.federation.peerings().filter(|(other, peering)| {
            same_service(other)
                && peering.state() == PeeringState::Idle
                && !self.topology().is_uplink_or_candidate(other)
        });
        let Some(oldest) = idle.min_by_key(|(_, peering)| peering.row().since).map(|(other, _)| other.clone()) else {
            return false;
        };
        self.room.resumption().flush_gap_notices(&oldest);
        self.room.federation.remove(&oldest, &mut self.room.outbox);
        self.room.outbox.persist(Row::PeeringGone(oldest));
        true
    }
}

impl JoinSender<'_> {
    /// Counts the bytes sent to `peer` since the outbox position `mark` against the rate limit for large transfers.
    pub(in crate::federation) fn charge_bulk_transfer(&mut self, peer: &BareJid, mark: usize) {
        let bytes = self.room.outbox.bytes_to_peer_since(mark, peer);
        self.room.outbox.charge_reply(&service_jid(peer), bytes);
        let now = self.now.mono;
        if self.room.info.has_slow_link(peer)
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.send.record_bulk_transfer(bytes, now);
        }
    }

    /// If the rate limit on large transfers to the peer is exhausted, postpones `response` and returns true. Always
    /// drops any response that was postponed earlier.
    pub(super) fn defer_if_throttled(&mut self, peer: &BareJid, response: impl FnOnce() -> DeferredResponse) -> bool {
        let at = next_transfer_at(self.room.outbox, peer);
        let is_throttled = at > self.now.mono;
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.send.set_deferred(is_throttled.then(|| (at, response())));
        }
        is_throttled
    }
}

/// The earliest time at which another bulk transfer to the peer is permitted.
pub(super) fn next_transfer_at(outbox: &Outbox, peer: &BareJid) -> Duration {
    outbox.reply_ready_at(&service_jid(peer)).saturating_sub(BURST_ALLOWANCE)
}
