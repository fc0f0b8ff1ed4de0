//! A copy tells its source when it was withdrawn, and the source leaves those ranges out. That grants nothing, and ends
//! no doubt. It protects against a period that a restored standby has confirmed, or that an administrator has released.

use warren_federation::archive::{Group, Memo, Order, Point, Range, Unread, site_hash};
use warren_model::Seq;

use super::Repair;

impl Repair<'_> {
    /// For each withdrawal of this copy, the range between the messages before and after it. It depends on no clock of
    /// the source.
    pub(super) fn withdrawn_ranges(&self, memo: &mut Memo) -> Result<Vec<Range>, Unread> {
        let mut ranges = Vec::new();
        for start in self.room.federation.access.withdrawals() {
            let before = self.received(memo, Range::ALL, Seq(start.0.saturating_sub(1)), Order::Newest)?;
            let first = before.map_or(Range::ALL.0, |(time, key)| (time, key.saturating_add(1)));
            let after = self.received(memo, Range(first, Range::ALL.1), Seq(u64::MAX), Order::FirstLogged)?;
            ranges.extend(after.map(|after| Range(first, after)));
        }
        Ok(ranges)
    }

    /// The first message up to the position `last` that has arrived in sequence from another site. Only such a message
    /// shows that this room has taken part at its time.
    fn received(&self, memo: &mut Memo, range: Range, last: Seq, order: Order) -> Result<Option<Point>, Unread> {
        let site = site_hash(self.room.info.jid());
        let filter = |group: &Group<'_>| {
            group.is_message() & !group.is_from(site) & !group.is_recovered() & !group.is_after(last)
        };
        let found = self.archive_index().survey(memo, ("received", last.0), &filter).first(range, order)?;
        Ok(found.map(|(point, _)| point))
    }
}
