//! Summarised presence, which keeps the traffic on one link independent of the number of sites.
//!
//! The upstream room lists no occupants in its response to a join. It *introduces* an occupant who writes, and from
//! then on reports that occupant's changes and leave as usual. A total stands for the others. Nothing is stored,
//! because a room that is reloaded resynchronises, and every sync starts without introductions.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{Announcement, Event, Site, SummaryOffer, wire};
use warren_model::conversation::is_conversation;
use warren_model::{Direction, PeeringState, Seq};
use warren_xmpp::Content;

use super::{Presence, PresenceSender};
use crate::federation::{FederationState, Peering, Topology};
use crate::payload::Message;

const TOTAL_INTERVAL: Duration = Duration::from_mins(1);

/// When to send the changed totals. All peerings share one timer.
#[derive(Debug, Default)]
pub(in crate::federation) struct TotalsTimer(Option<Duration>);

impl TotalsTimer {
    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.0
    }
}

/// The summary of one peering since its last sync.
#[derive(Clone, Debug, Default)]
pub(in crate::federation) struct Summary {
    /// Upstream side: the peer understands `<total/>`.
    accepts_totals: bool,
    /// Upstream side: the users whom the peer lists, or `None` if it lists all. A hub has one such set for each site
    /// and room, so the sets hold hashes instead of JIDs.
    introduced: Option<BTreeSet<u64>>,
    /// Upstream side: the peer has had a summary ever since this log position. Its setting or its bearer may have been
    /// different before, also while this room was not loaded.
    since: Seq,
    /// The last total that was sent or received.
    total: Option<u32>,
}

fn user_hash(user: &Jid) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(user.as_str())
}

fn is_configured(site: &Site, peer: &BareJid) -> bool {
    site.peers.get(peer.domain().as_str()).is_some_and(|config| config.presence_summary)
}

impl FederationState {
    fn introduced(&self, peer: &BareJid) -> Option<&BTreeSet<u64>> {
        self.peering(peer)?.parts.summary.introduced.as_ref()
    }

    fn introduced_mut(&mut self, peer: &BareJid) -> Option<&mut BTreeSet<u64>> {
        self.peering_mut(peer)?.parts.summary.introduced.as_mut()
    }

    /// Whether the downstream room `peer` gets a summary instead of all occupants.
    pub(in crate::federation) fn summarises_for(&self, peer: &BareJid) -> bool {
        self.introduced(peer).is_some()
    }

    /// Whether `peer` gets a summary, and already did when the entry at `seq` was logged.
    pub(super) fn summarised_at(&self, peer: &BareJid, seq: Seq) -> bool {
        self.summarises_for(peer) && self.peering(peer).is_some_and(|peering| peering.parts.summary.since < seq)
    }

    /// Whether the presence of `user` is withheld from `peer`.
    pub(in crate::federation) fn withholds(&self, peer: &BareJid, user: &Jid) -> bool {
        self.introduced(peer).is_some_and(|users| !users.contains(&user_hash(user)))
    }

    /// Records that `peer` lists `user`, and so needs that user's changes and leave.
    pub(in crate::federation) fn record_listed(&mut self, peer: &BareJid, user: &Jid) {
        if let Some(users) = self.introduced_mut(peer) {
            users.insert(user_hash(user));
        }
    }

    pub(in crate::federation) fn record_unlisted(&mut self, peer: &BareJid, user: &Jid) {
        if let Some(users) = self.introduced_mut(peer) {
            users.remove(&user_hash(user));
        }
    }
}

impl<'a> Topology<'a> {
    /// The upstream room, if it is connected and runs Warren.
    pub(crate) fn warren_upstream(self) -> Option<&'a BareJid> {
        self.policy()
            .uplink_candidates()
            .find(|room| self.state.has_uplink_to(room) && self.state.is_up(room) && self.state.is_warren(room))
    }

    /// The number of people on other sites who are not among this room's occupants.
    pub(crate) fn unlisted_occupants(self) -> usize {
        let Some(upstream) = self.warren_upstream() else { return 0 };
        let Some(total) = self.state.peering(upstream).and_then(|peering| peering.parts.summary.total) else {
            return 0;
        };
        (total as usize).saturating_sub(self.occupants.sessions_of_peer(upstream))
    }

    /// What this room offers in a join of `peer`. The two members of a conversation always see each other.
    pub(in crate::federation) fn summary_offer(self, peer: &BareJid) -> Option<SummaryOffer> {
        if is_conversation(self.info.jid()) {
            None
        } else if is_configured(self.info.site(), peer) {
            Some(SummaryOffer::Requested)
        } else {
            Some(SummaryOffer::Accepted)
        }
    }

    /// Whether the upstream room `peer` will ignore a sketch of its occupants, judging by its last response.
    pub(in crate::federation) fn expects_summary_from(self, peer: &BareJid) -> bool {
        is_configured(self.info.site(), peer)
            && self.state.peering(peer).is_some_and(|peering| peering.parts.summary.total.is_some())
    }
}

impl Presence<'_> {
    /// Repeats the joins of the peerings whose `presence` setting has changed.
    pub(in crate::federation) fn renegotiate_summaries(&mut self, old: &Site) {
        let state = &self.room.federation;
        let has_changed = |peer: &&BareJid| {
            is_configured(old, peer) != is_configured(self.room.info.site(), peer)
                && !self.room.info.site().has_changed_bearer(old, peer)
                && state.is_up(peer)
                && state.is_warren(peer)
        };
        let peers: Vec<_> = state.peers().filter(has_changed).cloned().collect();
        for peer in peers {
            if self.room.federation.has_uplink_to(&peer) {
                self.room.joins().drive_peering(&peer, Event::RejoinRequested);
            } else {
                self.room.joins().send_resync_request(&peer);
            }
        }
    }
}

impl PresenceSender<'_> {
    /// Upstream side: decides, at each join of `peer`, whether that room gets a summary.
    pub(in crate::federation) fn negotiate_summary(&mut self, peer: &BareJid, offer: Option<SummaryOffer>) {
        let is_summarised = match offer {
            Some(SummaryOffer::Requested) => true,
            Some(SummaryOffer::Accepted) => is_configured(self.room.info.site(), peer),
            None => false,
        };
        let has_changed = is_summarised && !self.room.federation.summarises_for(peer);
        if has_changed {
            self.room.federation.listings.introduce_all(self.room.outbox);
        }
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            let introduced = is_summarised.then(BTreeSet::new);
            let since = if has_changed { self.room.log.head() } else { peering.parts.summary.since };
            peering.parts.summary = Summary { accepts_totals: offer.is_some(), introduced, since, total: None };
        }
    }

    /// Sends the presence of the occupant `nick`, unless `peer` already lists that occupant.
    pub(in crate::federation) fn introduce(&mut self, peer: &BareJid, nick: &str) {
        let Some(occupant) = self.room.occupants.get(nick) else { return };
        if occupant.peer() != Some(peer) && self.room.federation.withholds(peer, &occupant.sessions[0].jid) {
            self.room.sequence().announce_occupant(peer, nick, false);
        }
    }

    /// Called before a logged message is sent as a new one.
    pub(in crate::federation) fn introduce_author(
        &mut self,
        peer: &BareJid,
        nick: &str,
        author: &Jid,
        message: &Message,
    ) {
        if !self.room.federation.withholds(peer, author) {
            return;
        }
        if self.room.occupants.get(nick).is_some_and(|occupant| occupant.sessions[0].jid == *author) {
            self.introduce(peer, nick);
        } else if Content::parse(&message.content).is_ok_and(|content| wire::delay_stamp(&content).is_none()) {
            // The message has waited for a slow link. The peer adds its author, so it needs the leave that follows.
            self.room.federation.record_listed(peer, author);
        }
    }

    /// Upstream side: returns the total if `peer` needs a total and does not have the current one. A peer with full
    /// presence needs one only if this room itself gets a summary.
    pub(in crate::federation) fn take_total(&mut self, peer: &BareJid) -> Option<Announcement> {
        let unlisted = self.topology().unlisted_occupants();
        let summary = &mut self.room.federation.peering_mut(peer)?.parts.summary;
        if !summary.accepts_totals || summary.introduced.is_none() && summary.total.is_none() && unlisted == 0 {
            return None;
        }
        let listed = self.room.occupants.len() - self.room.occupants.of_peer(peer).count();
        let total = u32::try_from(listed.saturating_add(unlisted)).unwrap_or(u32::MAX);
        let has_changed = summary.total.replace(total) != Some(total);
        has_changed.then_some(Announcement::Total(total))
    }

    /// Downstream side: records the total of `<resumed/>`, which may have none, or of a later update.
    pub(in crate::federation) fn handle_total(&mut self, peer: &BareJid, total: Option<u32>) {
        if let Some(peering) = self.room.federation.peering_mut(peer)
            && peering.direction() == Direction::Uplink
        {
            peering.parts.summary.total = total;
            self.schedule_totals();
        }
    }

    /// Called when the number of people may have changed.
    pub(in crate::federation) fn schedule_totals(&mut self) {
        let state = &mut *self.room.federation;
        let any = |test: fn(&Summary) -> bool| state.peerings().any(|(_, peering)| test(&peering.parts.summary));
        if state.totals.0.is_none() && any(|summary| summary.accepts_totals) && any(|summary| summary.total.is_some()) {
            state.totals.0 = Some(self.now.mono + TOTAL_INTERVAL);
        }
    }

    pub(in crate::federation) fn send_due_totals(&mut self) {
        let state = &mut *self.room.federation;
        if state.totals.0.take_if(|due| *due <= self.now.mono).is_none() {
            return;
        }
        let is_up = |(_, peering): &(&BareJid, &Peering)| peering.state() == PeeringState::Up;
        let peers: Vec<_> = state.peerings().filter(is_up).map(|(peer, _)| peer.clone()).collect();
        for peer in peers {
            if let Some(total) = self.take_total(&peer) {
                self.room.announcements().announce(&peer, total);
            }
        }
    }
}
