//! Tracks whether this room has received everything from upstream, across failovers and losses of data there.
//!
//! An upstream room may be unable to continue where this room stopped. The messages that it does send then follow a
//! *hole*. While a hole is open, the room reports no `<seen/>` for other sites, because that would imply the missing
//! messages. A preferred upstream room therefore resends everything after its own last confirmed stanza, which closes
//! the hole. If there is no such room, the gap is final.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::{Gap, GapCause, GapDirection, Record, Resumed};
use warren_model::UnixMs;

use super::{Positions, Resumption, ResumptionSender};
use crate::federation::lineage::Located;
use crate::federation::{FederationState, Topology};
use crate::payload::Payload;
use crate::state::DecodedRow;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::federation) struct Continuity {
    /// When the room completed its first sync with any upstream room, or last closed a hole. From then on, its log is
    /// complete and in order. It is 0 if there was no earlier message, or if the time of the first sync is unknown.
    joined_at: Option<UnixMs>,
    hole: Option<Hole>,
    /// When the room last refused a message from upstream.
    refused_at: Option<UnixMs>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Hole {
    /// The room has the messages that were written before this time.
    since: UnixMs,
    /// The upstream rooms that have failed to supply the rest.
    sources: BTreeSet<BareJid>,
    /// False while no upstream room has stated that messages are missing. Other software cannot state that.
    is_announced: bool,
}

impl Record for Continuity {
    const KIND: &str = "continuity";
}

impl Continuity {
    pub(in crate::federation) fn has_hole(&self) -> bool {
        self.hole.is_some()
    }

    /// Whether the room waits for messages that `peer` has been unable to supply.
    pub(in crate::federation) fn awaits_messages_missed_by(&self, peer: &BareJid) -> bool {
        self.hole.as_ref().is_some_and(|hole| hole.is_announced && hole.sources.contains(peer))
    }
}

impl FederationState {
    /// When the room started to follow an upstream room, if it ever has.
    pub(in crate::federation) fn joined_at(&self) -> Option<UnixMs> {
        let has_synced = || self.uplinks().any(|peering| !peering.is_unsynced_uplink());
        self.continuity.joined_at.or_else(|| has_synced().then(UnixMs::default))
    }
}

impl Topology<'_> {
    /// Whether this room has, or will get, every message that a peer has missed since the time `since`. `overlaps` is
    /// true if both have a message in common. Returns `None` if the room cannot tell.
    pub(super) fn has_all_since(self, since: UnixMs, overlaps: bool) -> Option<bool> {
        match (&self.state.continuity.hole, self.state.joined_at()) {
            _ if self.policy().uplink_candidates().next().is_none() => Some(true),
            (Some(hole), _) => hole.is_announced.then_some(false),
            (None, Some(joined_at)) if !overlaps && joined_at > since => Some(false),
            // A refused message may be one that the peer would accept.
            (None, Some(_)) => self.state.continuity.refused_at.is_none_or(|at| at < since).then_some(true),
            // In a mesh, the room that all others have joined has candidates too.
            (None, None) if overlaps => None,
            (None, None) => Some(false),
        }
    }
}

impl Resumption<'_> {
    /// The value of `behind` in a join. `None` if the room has never followed an upstream room.
    pub(in crate::federation) fn time_behind(&self) -> Option<Duration> {
        Some(self.now.wall.since(self.complete_until()?))
    }

    /// The time up to which the room has the messages from upstream.
    fn complete_until(&self) -> Option<UnixMs> {
        let state = &self.room.federation;
        if let Some(hole) = &state.continuity.hole {
            return Some(hole.since);
        }
        let is_in_sequence = |logged: &DecodedRow| {
            let is_early = matches!(&logged.payload, Payload::Message(message) if message.early);
            !is_early && logged.row.ingress.as_ref().is_some_and(|peer| self.topology().is_uplink_or_candidate(peer))
        };
        let history = self.room.log.history().iter().filter(|logged| is_in_sequence(logged));
        let newest = history.map(|logged| logged.written_at()).max();
        let newest = newest.or_else(|| state.seen.last_arrival(self.room.info.jid()));
        Some(state.joined_at()?.max(newest.unwrap_or_default()))
    }

    /// Checks whether the response of the upstream room `peer` continues where this room stopped. `resumed` is `None`
    /// for a peer without Warren's extensions. It must be called before the response changes any peering.
    pub(in crate::federation) fn check_response(&mut self, peer: &BareJid, resumed: Option<&Resumed>) {
        // The other member's site sends all messages again to a new neighbour, and equal sites compare their archives.
        if self.room.federation.conversation.is_some() || self.policy().is_equal(peer) {
            return;
        }
        let Some(joined_at) = self.room.federation.joined_at() else { return };
        if self.room.federation.continuity.joined_at.replace(joined_at).is_none() {
            // The peering that proved it may now be closed.
            self.sender().save_continuity();
        }
        let Some(resumed) = resumed else { return self.handle_missing(peer, None) };
        if self.room.federation.peering(peer).is_some_and(|peering| peering.has_lost_its_data(resumed.session)) {
            // A hub that recovers from its standby gets back what the other sites have.
            let is_recovered = self.room.info.shares().follows_recovered_hub() && self.policy().is_in_standby_fleet();
            if !is_recovered && !resumed.follows_destruction {
                self.handle_missing(peer, Some(self.possible_gap(GapCause::Rebuilt)));
            }
        } else if resumed.p.is_none() && resumed.is_complete != Some(true) {
            self.handle_missing(peer, resumed.is_complete.map(|_| self.possible_gap(GapCause::Unsupplied)));
        }
    }

    /// Handles messages that `peer` does not send. `gap` is `None` if the peer cannot say whether there are any.
    pub(in crate::federation) fn handle_missing(&mut self, peer: &BareJid, gap: Option<Gap>) {
        let has_better_source = self.room.federation.has_uplink_to(peer)
            && self.policy().candidates_preferred_over(peer).next().is_some()
            && !self.policy().is_equal(peer);
        let Some(since) = self.complete_until().filter(|_| has_better_source) else {
            if let Some(gap) = gap {
                self.record_gap(peer, GapDirection::Inbound, gap);
            }
            return;
        };
        let new = || Hole { since, sources: BTreeSet::new(), is_announced: false };
        let hole = self.room.federation.continuity.hole.get_or_insert_with(new);
        hole.sources.insert(peer.clone());
        let is_news = gap.is_some() && !std::mem::replace(&mut hole.is_announced, true);
        self.sender().save_continuity();
        if is_news {
            self.record_gap(peer, GapDirection::Inbound, self.possible_gap(GapCause::Pending));
        }
    }

    /// Gives up on the hole if a change of the configuration has left no room that could fill it.
    pub(in crate::federation) fn review_hole(&mut self) {
        let Some(hole) = &self.room.federation.continuity.hole else { return };
        if self.policy().uplink_candidates().next().is_some_and(|preferred| !hole.sources.contains(preferred)) {
            return;
        }
        let source = hole.sources.iter().find(|source| hole.is_announced && self.room.federation.is_peer(source));
        if let Some(source) = source.cloned() {
            self.record_gap(&source, GapDirection::Inbound, self.possible_gap(GapCause::Unsupplied));
        }
        self.room.federation.continuity.hole = None;
        self.sender().save_continuity();
    }

    /// Announces that this site's store has lost entries, if `h`, the last id that `peer` has from this room, is one.
    pub(in crate::federation) fn check_for_lost_entries(&mut self, peer: &BareJid, h: Option<&str>) {
        let located = h.and_then(|h| Positions::of(self.room, peer).locate(h));
        let room = &mut *self.room;
        if let Some(Located::LostAfter(cut)) = located
            && room.federation.lineage.is_new_cut(cut)
        {
            room.federation.save_with_log(&room.info, &room.log, &mut room.outbox);
            // The audit gets everything back from an equal site.
            if !self.policy().is_equal(peer) {
                self.room.outbox.push(crate::Effect::LossDetected);
                self.record_gap(peer, GapDirection::Inbound, Gap { cause: GapCause::Restored, ..Gap::default() });
            }
            self.room.repair().audit_after_restore();
        }
    }

    fn possible_gap(&self, cause: GapCause) -> Gap {
        let since = self.complete_until().filter(|since| *since > UnixMs::default());
        Gap { messages: 0, period: since.map(|since| (since.min(self.now.wall), self.now.wall)), cause }
    }
}

impl ResumptionSender<'_> {
    /// Called when the whole response of the upstream room `peer` has arrived.
    pub(in crate::federation) fn on_caught_up(&mut self, peer: &BareJid) {
        let has_history = self.room.federation.seen.last_arrival(self.room.info.jid()).is_some();
        let continuity = &mut self.room.federation.continuity;
        let is_filled = continuity.hole.take_if(|hole| !hole.sources.contains(peer)).is_some();
        if is_filled || continuity.joined_at.is_none() {
            continuity.joined_at = Some(if has_history { self.now.wall } else { UnixMs::default() });
            self.save_continuity();
        }
    }

    /// Called when the room holds or drops a message from `peer`.
    pub(in crate::federation) fn on_refusal(&mut self, peer: &BareJid) {
        if self.room.federation.has_uplink_to(peer) {
            self.room.federation.continuity.refused_at = Some(self.now.wall);
            self.save_continuity();
        }
    }

    fn save_continuity(&mut self) {
        self.room.federation.continuity.save(self.room.info.jid(), self.room.outbox);
    }
}
