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
use warren_federation::access::{Period, Role};
use warren_federation::archive::{Group, Memo, Order, Point, Range, Readable, Share, Unread, site_hash};
use warren_model::{Seq, UnixMs};

use super::Repair;

/// The ranks of the messages that a site proves, oldest first. The source may lack the very oldest, because of its
/// retention or because it has not recovered them yet, so the steps grow.
const PROOF_RANKS: [usize; 4] = [0, 3, 34, 535];
/// The last proof is that of the first message to arrive.
const MAX_PROOFS: usize = PROOF_RANKS.len() + 1;

/// Only a site that has received a message knows both its id and its exact time.
fn proof((time, key): Point) -> u64 {
    key ^ time.0
}

/// Every site gets the subject however old it is, and can give its own messages any time.
fn is_evidence(group: &Group<'_>, site: u64) -> Share {
    group.is_message() & !group.is_from(site)
}

/// The points after `earlier`.
fn later_than(earlier: Option<Point>) -> Range {
    Range(earlier.map_or(Range::ALL.0, |(time, key)| (time, key.saturating_add(1))), Range::ALL.1)
}

impl Repair<'_> {
    /// The part of the index that `peer` may have.
    pub(super) fn readable_by<'peer>(&self, peer: &'peer BareJid) -> Readable<'_, 'peer> {
        Readable::new(self.room.permits().reader(peer))
    }

    /// The first `max` messages from other sites that were logged before the position `end`. Only one that has arrived in
    /// sequence shows that this room has taken part at its time.
    fn evidence(
        &self,
        memo: &mut Memo,
        range: Range,
        end: Option<Seq>,
        order: Order,
        max: usize,
    ) -> Result<Vec<Point>, Unread> {
        let site = site_hash(self.room.info.jid());
        let last = Seq(end.map_or(u64::MAX, |end| end.0.saturating_sub(1)));
        let filter = |group: &Group<'_>| is_evidence(group, site) & !group.is_recovered() & !group.is_after(last);
        let found = self.archive_index().survey(memo, ("evidence", last.0), &filter).find(range, order, 0, max)?;
        Ok(found.into_iter().map(|(point, _)| point).collect())
    }

    /// The points after the newest message from another site that was logged before the position `start`.
    fn after_withdrawal(&self, memo: &mut Memo, start: Seq) -> Result<Range, Unread> {
        Ok(later_than(self.evidence(memo, Range::ALL, Some(start), Order::Newest, 1)?.pop()))
    }

    /// Evidence of how long this room has taken part without a withdrawal.
    pub(super) fn archive_proofs(&self, memo: &mut Memo) -> Result<Vec<u64>, Unread> {
        let withdrawal = self.room.federation.lineage.access.withdrawals().last();
        let latest_period = withdrawal.map_or(Ok(Range::ALL), |start| self.after_withdrawal(memo, start))?;
        let oldest = self.evidence(memo, latest_period, None, Order::Oldest, PROOF_RANKS[PROOF_RANKS.len() - 1] + 1)?;
        let mut points: Vec<_> = PROOF_RANKS.into_iter().filter_map(|rank| oldest.get(rank).copied()).collect();
        // A clock that was behind has misdated later messages, which then seem the oldest and prove nothing.
        let first = self.evidence(memo, latest_period, None, Order::FirstLogged, 1)?.pop();
        points.extend(first.filter(|first| !points.contains(first)));
        Ok(points.into_iter().map(proof).collect())
    }

    /// For each withdrawal of this copy, the range between the messages before and after it. It depends on no clock of
    /// the source.
    pub(super) fn withdrawn_ranges(&self, memo: &mut Memo) -> Result<Vec<Range>, Unread> {
        let mut ranges = Vec::new();
        for start in self.room.federation.lineage.access.withdrawals() {
            let later = self.after_withdrawal(memo, start)?;
            let after = self.evidence(memo, later, None, Order::FirstLogged, 1)?.pop();
            ranges.extend(after.map(|after| Range(later.0, after)));
        }
        Ok(ranges)
    }

    /// The period that the proofs of `peer` can move.
    pub(super) fn unconfirmed_period(&self, peer: &BareJid) -> Option<Period> {
        self.room.federation.lineage.access.period(peer.domain().as_str()).filter(|period| !period.is_confirmed)
    }

    /// Applies the proofs of `peer`, whose period was `period` before. `has_lost_data` is whether that site has itself been
    /// recovered. Repeating it with the same arguments is harmless.
    pub(super) fn accept_archive_proofs(
        &mut self,
        memo: &mut Memo,
        peer: &BareJid,
        period: Period,
        proofs: &[u64],
        has_lost_data: bool,
    ) -> Result<(), Unread> {
        let domain = peer.domain().as_str();
        let site = site_hash(peer);
        let proofs = &proofs[..proofs.len().min(MAX_PROOFS)];
        let is_promoted = Share::from(self.topology().is_promoted());
        let is_proven = |group: &Group<'_>| {
            // A room that has not lost its data knows that the site got its older messages in another way.
            let follows_loss = group.is_recovered() | group.is_after(period.head) | is_promoted;
            let may_match = Share::from(!proofs.is_empty()) & group.has_point(|point| proofs.contains(&proof(point)));
            follows_loss & is_evidence(group, site) & may_match
        };
        let older = Range(Range::ALL.0, (period.since(), 0));
        let proven = self.archive_index().survey(memo, ("proven", 0), &is_proven).first(older, Order::Oldest)?;
        if let Some(((time, _), item)) = proven {
            self.room.federation.lineage.access.accept_proof(domain, item.seq, time);
        }
        if self.room.federation.lineage.is_released(domain) {
            if self.withholds_recovered(memo, peer, Seq(0))? {
                self.room.federation.lineage.access.backdate(domain, UnixMs(0));
            }
        } else if period.has_own_start()
            && self.withholds_recovered(memo, peer, period.head)?
            && (has_lost_data || !self.predates_loss(memo, proofs.first().copied())?)
        {
            self.room.federation.lineage.withhold(domain, self.now.wall);
        }
        self.room.federation.lineage.on_append(&self.room.info, &self.room.log, &mut self.room.outbox);
        Ok(())
    }

    /// Whether the start of its period keeps `peer` from a message that was recovered after the position `after`.
    fn withholds_recovered(&self, memo: &mut Memo, peer: &BareJid, after: Seq) -> Result<bool, Unread> {
        let readable = self.readable_by(peer);
        let is_withheld = |group: &Group<'_>| {
            group.is_recovered() & group.is_message() & group.is_after(after) & !readable.share(group)
        };
        let mut withheld = self.archive_index().survey(memo, ("withheld", after.0), &is_withheld);
        Ok(readable.role() != Role::Visitor && withheld.first(Range::ALL, Order::Oldest)?.is_some())
    }

    /// Whether a site must have received its oldest message before this room's loss.
    fn predates_loss(&self, memo: &mut Memo, oldest: Option<u64>) -> Result<bool, Unread> {
        let Some(oldest) = oldest else { return Ok(false) };
        let is_relayed = |group: &Group<'_>| !group.is_recovered() & group.has_point(|point| proof(point) == oldest);
        Ok(self.archive_index().survey(memo, ("relayed", 0), &is_relayed).first(Range::ALL, Order::Oldest)?.is_none())
    }

    /// Adopts what the other one of a hub and its standby knows about the sites.
    pub(super) fn confirm_periods<'s>(&mut self, sites: impl IntoIterator<Item = (&'s str, UnixMs)>) {
        for (site, since) in sites {
            self.room.federation.lineage.confirm(site, since);
        }
        self.room.federation.lineage.on_append(&self.room.info, &self.room.log, &mut self.room.outbox);
    }
}
