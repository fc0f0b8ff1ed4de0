//! Lets a site show since when a room was shared with it, after that room has lost its data.
//!
//! A rebuilt room starts each site's period at the time of the rebuild, so it would withhold every recovered message.
//! Its standby knows the real starts. Without one, the room relies on the site, which sends *proofs* of its oldest
//! messages in the first request of a comparison. The room then moves the start back to the oldest proof that it can
//! verify. If the site may have lost older messages too, the room reports that, and the administrator can *release* them.
//!
//! A restored room has the opposite problem: it may have forgotten a withdrawal. The site therefore also sends the ranges
//! of its withdrawals, which the room leaves out.

use jid::BareJid;
use warren_federation::access::Role;
use warren_federation::archive::{Item, Point, Range, Readable, site_hash};
use warren_model::{LogKind, Seq, UnixMs};

use super::Repair;

/// The numbers of messages that a site skips before each proof, oldest first. The source may lack the very oldest, because
/// of its retention or because it has not recovered them yet, so the steps grow.
const PROOF_SKIPS: [usize; 4] = [0, 2, 30, 500];
/// The last proof is that of the first message to arrive.
const MAX_PROOFS: usize = PROOF_SKIPS.len() + 1;

/// Only a site that has received a message knows both its id and its exact time.
fn proof((time, key): Point) -> u64 {
    key ^ time.0
}

/// Every site gets the subject however old it is, and can give its own messages any time.
fn is_evidence(item: &Item, site: u64) -> bool {
    item.kind == LogKind::Message && item.site != site
}

impl Repair<'_> {
    /// The part of the index that `peer` may have.
    pub(super) fn readable_by<'peer>(&self, peer: &'peer BareJid) -> Readable<'_, 'peer> {
        Readable::new(self.room.permits().reader(peer), self.room.info.primary().is_some())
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

    /// Evidence of how long this room has taken part without a withdrawal.
    pub(super) fn archive_proofs(&self) -> Vec<u64> {
        let withdrawal = self.room.federation.lineage.access.withdrawals().last();
        let earlier = withdrawal.and_then(|start| self.newest_evidence_before(start));
        let latest_period = || self.evidence().filter(|(point, _)| Some(*point) > earlier);
        let mut by_time = latest_period();
        let mut points: Vec<_> = PROOF_SKIPS.into_iter().filter_map(|skip| by_time.nth(skip)).collect();
        // A clock that was behind has misdated later messages, which then seem the oldest and prove nothing.
        points.extend(latest_period().min_by_key(|(_, seq)| *seq).filter(|first| !points.contains(first)));
        points.into_iter().map(|(point, _)| proof(point)).collect()
    }

    /// For each withdrawal of this copy, the range between the messages before and after it. It depends on no clock of
    /// the source.
    pub(super) fn withdrawn_ranges(&self) -> Vec<Range> {
        let range = |start| {
            let before = self.newest_evidence_before(start);
            let (after, _) = self.evidence().filter(|(point, _)| Some(*point) > before).min_by_key(|(_, seq)| *seq)?;
            Some(Range(before.map_or(Range::ALL.0, |(time, key)| (time, key.saturating_add(1))), after))
        };
        self.room.federation.lineage.access.withdrawals().filter_map(range).collect()
    }

    /// Applies the proofs of `peer`. `has_lost_data` is whether that site has itself been recovered.
    pub(super) fn accept_archive_proofs(&mut self, peer: &BareJid, proofs: &[u64], has_lost_data: bool) {
        let domain = peer.domain().as_str();
        let Some(period) = self.room.federation.lineage.access.period(domain).filter(|it| !it.is_confirmed) else {
            return;
        };
        let site = site_hash(peer);
        let proofs = &proofs[..proofs.len().min(MAX_PROOFS)];
        // A room that has not lost its data knows that the site got its older messages in another way.
        let follows_loss = |item: &Item| item.is_recovered || item.seq > period.head || self.topology().is_promoted();
        let older = self.archive_index().iter().take_while(|((time, _), _)| *time < period.since());
        let proven = older
            .filter(|(_, item)| follows_loss(item) && is_evidence(item, site))
            .find_map(|(point, item)| proofs.contains(&proof(*point)).then_some((item.seq, point.0)));
        if let Some((seq, time)) = proven {
            self.room.federation.lineage.access.accept_proof(domain, seq, time);
        }
        if self.room.federation.lineage.is_released(domain) {
            if self.withholds_recovered(peer, Seq(0)) {
                self.room.federation.lineage.access.backdate(domain, UnixMs(0));
            }
        } else if period.has_own_start()
            && (has_lost_data || !self.predates_loss(proofs.first().copied()))
            && self.withholds_recovered(peer, period.head)
        {
            self.room.federation.lineage.withhold(domain, self.now.wall);
        }
        self.room.federation.lineage.on_append(&self.room.info, &self.room.log, &mut self.room.outbox);
    }

    /// Whether the start of its period keeps `peer` from a message that was recovered after the position `after`.
    fn withholds_recovered(&self, peer: &BareJid, after: Seq) -> bool {
        let readable = self.readable_by(peer);
        let mut recovered = self.archive_index().iter().filter(|(_, item)| item.is_recovered && item.seq > after);
        readable.role() != Role::Visitor
            && recovered.any(|(point, item)| item.kind == LogKind::Message && readable.permit(*point, item).is_none())
    }

    /// Whether a site must have received its oldest message before this room's loss.
    fn predates_loss(&self, oldest: Option<u64>) -> bool {
        let mut relayed = self.archive_index().iter().filter(|(_, item)| !item.is_recovered);
        oldest.is_some_and(|oldest| relayed.all(|(point, _)| proof(*point) != oldest))
    }

    /// Adopts what the other one of a hub and its standby knows about the sites.
    pub(super) fn confirm_periods<'s>(&mut self, sites: impl IntoIterator<Item = (&'s str, UnixMs)>) {
        for (site, since) in sites {
            self.room.federation.lineage.confirm(site, since);
        }
        self.room.federation.lineage.on_append(&self.room.info, &self.room.log, &mut self.room.outbox);
    }
}
