//! Decides which entries a site may obtain: those that it was permitted to have. Also decides which entries it
//! may supply.

use jid::{BareJid, Jid};
use warren_federation::archive::{Item, Point, Range, site_hash};
use warren_model::{LogKind, PeeringState, Seq, UnixMs};

use super::{Gate, Recovery};
use crate::federation::repair::{Admission, Lineage, PastAdmission};
use crate::federation::{Peering, Topology, presence};

const MAX_PROOFS: usize = 4;

/// The part of the log that one site may read.
pub(super) struct Readable<'a> {
    lineage: &'a Lineage,
    is_upstream: bool,
    site: u64,
    after: Seq,
    /// Applies to recovered entries, whose positions say nothing about their age.
    since: UnixMs,
    subject: Option<Seq>,
    past: Vec<PastAdmission>,
}

impl Readable<'_> {
    pub(super) fn covers(&self, (time, _): Point, item: &Item) -> bool {
        if !item.is_recovered && self.lineage.is_unshared(item.seq, self.is_upstream) {
            return false;
        }
        let is_after_admission = if item.is_recovered { time >= self.since } else { item.seq > self.after };
        let was_admitted = |past: &PastAdmission| {
            if item.is_recovered { past.times.contains(&time) } else { past.positions.contains(&item.seq) }
        };
        is_after_admission || self.past.iter().any(was_admitted) || self.is_unconditional(item)
    }

    /// The site's own entries and the subject need no admission.
    pub(super) fn is_unconditional(&self, item: &Item) -> bool {
        item.site == self.site || Some(item.seq) == self.subject
    }
}

/// Only a site that has received a message knows both its id and its exact time.
fn proof((time, key): Point) -> u64 {
    key ^ time.0
}

/// Every site gets the subject however old it is, and can give its own messages any time.
fn is_evidence(item: &Item, site: u64) -> bool {
    item.kind == LogKind::Message && item.site != site
}

impl Topology<'_> {
    /// Whether other sites' messages normally arrive through `source`.
    pub(super) fn is_relaying_source(self, source: &BareJid) -> bool {
        self.policy().is_uplink_candidate(source) || self.policy().is_standby_pair(source)
    }

    /// Whether a source without special trust may supply or remove an entry of the room `by`.
    pub(in crate::federation) fn source_speaks_for(self, source: &BareJid, by: &BareJid, author: Option<&Jid>) -> bool {
        let has_own_link = by.domain() != source.domain() && self.info.site().peers.contains_key(by.domain().as_str());
        self.policy().may_relay_ids_of(source, by)
            && author.is_none_or(|author| self.policy().may_vouch(source, author))
            && (!has_own_link || self.is_relaying_source(source))
    }
}

impl Recovery<'_> {
    /// Whether a sync is about to deliver messages, which the occupants should get as usual.
    pub(super) fn expects_sync_with(&self, peer: &BareJid) -> bool {
        let state = self.room.federation.peering_state(peer);
        matches!(state, Some(PeeringState::Joining | PeeringState::Syncing | PeeringState::Down))
    }

    pub(super) fn serving_gate(&mut self, peer: &BareJid) -> Gate {
        let gate = self.recovery_gate(peer);
        if gate != Gate::Open {
            return gate;
        }
        let policy = self.policy();
        let may_join = policy.allows_downlink_from(peer)
            && (self.policy().is_standby_pair(peer)
                || presence::admits_any_user_of(&self.room.info, &self.room.affiliations, peer));
        let is_shared =
            may_join || policy.is_uplink_candidate(peer) || self.room.conversation().shares_ended_conversation(peer);
        if !self.policy().is_allowed_peer(peer) || !is_shared {
            Gate::Closed("the room is not shared with this site")
        } else if self.room.delivery.is_syncing(peer) || self.room.offers().require_offer(peer).is_some() {
            Gate::Wait
        } else {
            self.room.conversation().record_shared_history(peer);
            Gate::Open
        }
    }

    pub(super) fn readable_by(&self, peer: &BareJid) -> Readable<'_> {
        let info = &self.room.info;
        let log = &self.room.log;
        let state = &self.room.federation;
        let is_upstream = self.policy().is_uplink_candidate(peer);
        let shared = Readable {
            lineage: &state.lineage,
            is_upstream,
            site: site_hash(peer),
            after: Seq(0),
            since: UnixMs(0),
            subject: log.subject().map(|subject| subject.row.seq),
            past: Vec::new(),
        };
        if self.policy().is_standby_pair(peer)
            || state.conversation.is_some()
            || is_upstream && info.shares().is_copy()
            || !is_upstream && self.policy().shares_archive(peer) && !info.config().archive_disabled
        {
            return shared;
        }
        let mut readable = Readable {
            after: if is_upstream { log.head() } else { log.position_before_history(info, self.now) },
            since: if is_upstream { UnixMs(0) } else { log.history_start(info, self.now) },
            ..shared
        };
        if let Some(admission) = self.effective_admission(peer) {
            readable.past = state.lineage.past_admissions(peer);
            let history = if is_upstream { None } else { admission.history };
            readable.after = readable.after.min(history.unwrap_or(admission.head));
            readable.since = readable.since.min(admission.since());
        }
        readable
    }

    /// The admission of `peer`. A room without an archive or join history ignores it, unless the peer stays joined.
    fn effective_admission(&self, peer: &BareJid) -> Option<Admission> {
        let config = self.room.info.config();
        let state = &self.room.federation;
        let hides_past = config.archive_disabled || config.history.max_messages == 0;
        let stays_joined =
            self.policy().is_uplink_candidate(peer) || state.peering(peer).is_some_and(Peering::is_always_joined);
        state.lineage.admission(peer).filter(|_| !hides_past || stays_joined)
    }

    /// Only a message that has arrived in sequence shows that this room has taken part at its time.
    fn evidence(&self) -> impl Iterator<Item = (Point, Seq)> {
        let site = site_hash(self.room.info.jid());
        let evidence =
            self.archive_index().iter().filter(move |(_, item)| !item.is_recovered && is_evidence(item, site));
        evidence.map(|(point, item)| (*point, item.seq))
    }

    /// The newest message from another site that was logged before the position `end`.
    fn newest_evidence_before(&self, end: Seq) -> Option<Point> {
        self.evidence().filter(|(_, seq)| *seq < end).map(|(point, _)| point).max()
    }

    /// Evidence of how long this room has taken part without a withdrawal. The source may lack some of the messages.
    pub(super) fn archive_proofs(&self) -> Vec<u64> {
        let earlier = self.room.federation.lineage.withdrawals().last().and_then(|it| self.newest_evidence_before(it));
        let mut evidence = self.evidence().filter(|(point, _)| Some(*point) > earlier);
        let skips: [usize; MAX_PROOFS] = [0, 2, 30, 500];
        skips.into_iter().filter_map(|skip| evidence.nth(skip)).map(|(point, _)| proof(point)).collect()
    }

    /// For each withdrawal of this copy, the range between the messages before and after it. It depends on no clock of
    /// the source.
    pub(super) fn withdrawn_ranges(&self) -> Vec<Range> {
        let range = |start| {
            let before = self.newest_evidence_before(start);
            let (after, _) = self.evidence().filter(|(point, _)| Some(*point) > before).min_by_key(|(_, seq)| *seq)?;
            Some(Range(before.map_or(Range::ALL.0, |(time, key)| (time, key.saturating_add(1))), after))
        };
        self.room.federation.lineage.withdrawals().filter_map(range).collect()
    }

    /// A rebuilt room does not know when it first admitted a site. Unless the standby has supplied that time, the
    /// room infers it from the site's oldest message. If the site may have lost older ones, the administrator decides.
    pub(super) fn accept_archive_proofs(&mut self, peer: &BareJid, proofs: &[u64], has_lost_data: bool) {
        let Some(admission) = self.room.federation.lineage.admission(peer).filter(|it| !it.is_confirmed) else {
            return;
        };
        let site = site_hash(peer);
        let domain = peer.domain().as_str();
        let proofs = &proofs[..proofs.len().min(MAX_PROOFS)];
        let older = self.archive_index().iter().take_while(|((time, _), _)| *time < admission.since());
        let proven = older
            .filter(|(_, item)| (item.seq > admission.head || self.topology().is_promoted()) && is_evidence(item, site))
            .find_map(|(point, item)| proofs.contains(&proof(*point)).then_some((point.0, item.seq)));
        if let Some((time, head)) = proven {
            let earlier = Admission { head, last_at: time, ..Admission::default() };
            self.room.federation.lineage.readmit(domain, earlier);
            self.room.federation.lineage.backdate(domain, time);
        }
        if self.room.federation.lineage.is_released(domain) {
            if self.withholds_recovered(peer, Seq(0)) {
                self.room.federation.lineage.backdate(domain, UnixMs(0));
            }
        } else if admission.history.is_some()
            && (has_lost_data || !self.predates_loss(proofs.first().copied()))
            && self.withholds_recovered(peer, admission.head)
        {
            self.room.federation.lineage.withhold(domain, self.now.wall);
        }
        self.room.federation.lineage.on_append(&self.room.info, &self.room.log, &mut self.room.outbox);
    }

    /// Whether the start of its admission keeps `peer` from a message that was recovered after the position `after`.
    fn withholds_recovered(&self, peer: &BareJid, after: Seq) -> bool {
        let readable = self.readable_by(peer);
        let mut recovered = self.archive_index().iter().filter(|(_, item)| item.is_recovered && item.seq > after);
        self.effective_admission(peer).is_some()
            && recovered.any(|(point, item)| item.kind == LogKind::Message && !readable.covers(*point, item))
    }

    /// Whether a site must have received its oldest message before this room's loss.
    fn predates_loss(&self, oldest: Option<u64>) -> bool {
        let mut relayed = self.archive_index().iter().filter(|(_, item)| !item.is_recovered);
        oldest.is_some_and(|oldest| relayed.all(|(point, _)| proof(*point) != oldest))
    }

    /// Adopts what the other one of a hub and its standby knows about the sites.
    pub(super) fn confirm_admissions<'s>(&mut self, sites: impl IntoIterator<Item = (&'s str, UnixMs)>) {
        for (site, since) in sites {
            self.room.federation.lineage.confirm(site, since);
        }
        self.room.federation.lineage.on_append(&self.room.info, &self.room.log, &mut self.room.outbox);
    }
}
