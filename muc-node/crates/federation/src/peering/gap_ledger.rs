//! Collects the gaps of one peering for their notices. A repeated report counts once, and gaps that follow each other
//! closely share a notice. The state is stored with the room, so both also hold across a restart.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::backlog::DeletedBacklog;
use warren_model::{Direction, LogRow, PeeringRow, Seq, UnixMs};

use super::Peering;
use super::deletions::Deletions;
use crate::{Gap, GapCause, GapDirection, GapStatus, MAX_UNREACHED_ROOMS, Missed, Record, Writer};

/// The shortest interval between the notices for one peering and direction.
const NOTICE_INTERVAL: Duration = Duration::from_mins(1);
/// The number of recent gaps that are remembered, because a catch-up that starts over reports them again.
const MAX_RECENT_GAPS: usize = 8;

/// The gaps of one peering.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// Indexed by [`GapDirection`].
    directions: [Reports; 2],
    deletions: Deletions,
    /// The gaps that the peer has reported for `unreached`, which are rooms behind it.
    #[serde(default)]
    elsewhere: Reports,
    #[serde(default)]
    unreached: BTreeSet<BareJid>,
    /// The store has kept no record of the deletions up to this position, because the peer seemed not to need them.
    #[serde(default)]
    untracked_through: Seq,
    latest: Option<(GapDirection, UnixMs)>,
    /// The latest gap that a recovery does not close.
    latest_lasting: Option<(GapDirection, UnixMs)>,
    /// Downstream side: the position after which the peer's acknowledgements began.
    acked_since: Option<Seq>,
}

impl Record for Gaps {
    const KIND: &str = "gaps";
}

impl Gaps {
    pub(super) fn gap_status(&self) -> Option<GapStatus> {
        self.latest.map(|(direction, at)| GapStatus::Final(direction, at))
    }

    pub fn acked_since(&self) -> Option<Seq> {
        self.acked_since
    }

    /// When the next notice is due.
    pub(super) fn gap_deadline(&self) -> Option<Duration> {
        let all = self.directions.iter().chain([&self.elsewhere]);
        all.filter(|reports| reports.pending.is_some()).map(|reports| reports.next_notice).min()
    }
}

/// The gaps in one direction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Reports {
    /// The latest gaps whose period is known, oldest first.
    recent: Vec<Gap>,
    /// The sum of the gaps that have no notice yet.
    pending: Option<Gap>,
    #[serde(skip)]
    next_notice: Duration,
}

impl Reports {
    /// Remembers `gap`, and returns the part of it that was not reported before.
    fn new_part(&mut self, gap: Gap) -> Option<Gap> {
        let Some((first, last)) = gap.period else { return Some(gap) };
        // A repeated report starts or ends like an earlier one. It then also covers the gaps that followed that one,
        // and retention may have extended it meanwhile.
        let is_repeated = |known: &Gap| known.period.is_some_and(|period| period.0 == first || period.1 == last);
        let start = self.recent.iter().position(is_repeated).unwrap_or(self.recent.len());
        let covered = self.recent.iter().skip(start).copied().reduce(Gap::merge);
        let new = match covered.and_then(|known| Some((known.messages, known.period?.1))) {
            Some((known, known_last)) if known < gap.messages => {
                self.recent.truncate(start);
                let since = if known_last < last { known_last } else { first };
                Gap { messages: gap.messages - known, period: Some((since, last)), ..gap }
            }
            Some((_, known_last)) if last <= known_last => return None,
            _ => gap,
        };
        if self.recent.len() >= MAX_RECENT_GAPS {
            self.recent.remove(0);
        }
        self.recent.push(gap);
        Some(new)
    }

    fn add_pending(&mut self, gap: Gap) {
        self.pending = Some(self.pending.map_or(gap, |pending| pending.merge(gap)));
    }

    fn take_due(&mut self, now: Duration) -> Option<Gap> {
        let gap = self.pending.take_if(|_| self.next_notice <= now)?;
        self.next_notice = now.saturating_add(NOTICE_INTERVAL);
        Some(gap)
    }
}

impl<S: Default> Peering<S> {
    /// Restores the stored gaps. Their pending notices are due at once.
    pub fn restore_gaps(&mut self, gaps: Gaps, now: Duration) {
        self.gaps = gaps;
        for reports in self.gaps.directions.iter_mut().chain([&mut self.gaps.elsewhere]) {
            reports.next_notice = now;
        }
    }

    /// Deletes the stored gaps, because the peering ends.
    pub fn delete_gaps(&self, outbox: &mut impl Writer) {
        if self.gaps != Gaps::default() {
            Gaps::delete(&self.row.peer, outbox);
        }
    }

    /// Whether the peer needed deleted entries that are not in the store's record. `missing` are the ranges that `page`
    /// lacks, each given by the positions just before and just after it.
    pub fn has_untracked_gap(&self, mut missing: impl Iterator<Item = (Seq, Seq)>, page: &[LogRow]) -> bool {
        let is_skipped = |seq| page.iter().any(|row| row.seq == seq && self.send.skips(row));
        missing.any(|(after, before)| after < self.gaps.untracked_through && !is_skipped(before))
    }

    /// Whether the peer had already acknowledged this entry when a sync restarted from an earlier position. Only
    /// [`Self::has_untracked_gap`] decides whether the deletion of such an entry is a gap.
    pub fn is_untracked(&self, seq: Seq) -> bool {
        seq <= self.gaps.untracked_through
    }

    /// Frees the oldest ranges of acknowledged entries.
    pub(super) fn forget_acked_rows(&mut self) {
        self.gaps.deletions.forget_through(self.row.tx_acked);
    }

    /// Stores the ranges of the entries in transit, because retention may delete them before the peer returns.
    pub fn save_rows_in_transit(&self, outbox: &mut impl Writer) {
        if self.gaps.deletions.has_range_after(self.row.tx_acked) {
            self.gaps.save(&self.row.peer, outbox);
        }
    }

    pub fn gap_ledger(&mut self) -> GapLedger<'_> {
        GapLedger { row: &mut self.row, gaps: &mut self.gaps }
    }
}

/// Changes the gaps of a peering, and stores each change.
pub struct GapLedger<'a> {
    row: &'a mut PeeringRow,
    gaps: &'a mut Gaps,
}

impl GapLedger<'_> {
    pub fn record_gap(&mut self, direction: GapDirection, gap: Gap, outbox: &mut impl Writer) {
        let reports = &mut self.gaps.directions[direction as usize];
        let Some(new) = reports.new_part(gap) else { return };
        // Repetitions are detected first, because the period identifies a report even if the peer's clock is wrong.
        let new = if direction == GapDirection::Inbound { new.plausible(outbox.now()) } else { new };
        reports.add_pending(new);
        self.gaps.save(&self.row.peer, outbox);
    }

    /// Records the peer's report that messages will not reach other rooms.
    pub fn record_unreached(&mut self, missed: Missed, outbox: &mut impl Writer) {
        let Gaps { elsewhere, unreached, .. } = &mut *self.gaps;
        unreached.extend(missed.unreached.into_iter().take(MAX_UNREACHED_ROOMS.saturating_sub(unreached.len())));
        elsewhere.add_pending(missed.gap);
        self.gaps.save(&self.row.peer, outbox);
    }

    /// Records that a final gap has just been announced.
    pub fn record_final_gap(&mut self, direction: GapDirection, cause: GapCause, outbox: &mut impl Writer) {
        self.gaps.latest = Some((direction, outbox.now().wall));
        if !matches!(cause, GapCause::Rebuilt | GapCause::Restored | GapCause::Inherited) {
            self.gaps.latest_lasting = self.gaps.latest;
        }
        self.gaps.save(&self.row.peer, outbox);
    }

    /// Stops reporting a loss of data, because the room has compared its whole archive with the peer's since.
    pub fn close_recovered_gap(&mut self, outbox: &mut impl Writer) {
        if self.gaps.latest != self.gaps.latest_lasting {
            self.gaps.latest = self.gaps.latest_lasting;
            self.gaps.save(&self.row.peer, outbox);
        }
    }

    /// Lets the peer's position move back to `position`, for example after it was restored. Retention may have deleted
    /// entries since then without recording that.
    pub fn rewind(&mut self, position: Seq, outbox: &mut impl Writer) {
        if position < self.row.tx_acked {
            self.gaps.untracked_through = self.gaps.untracked_through.max(self.row.tx_acked);
            self.row.tx_acked = position;
            self.gaps.save(&self.row.peer, outbox);
        }
    }

    /// Records a page that the catch-up has read after `cursor`. Returns the gap that precedes the page, if any.
    pub fn gap_before_page(
        &mut self,
        (cursor, cursor_at): (Seq, Option<UnixMs>),
        page: &[LogRow],
        deleted: Option<DeletedBacklog>,
        outbox: &mut impl Writer,
    ) -> Option<Gap> {
        let deletions = &mut self.gaps.deletions;
        let gap = deleted.and_then(|deleted| deletions.gap_after(deleted, cursor, cursor_at));
        let after = deleted.map_or(cursor, |deleted| deleted.last_seq.max(cursor));
        deletions.record_rows(self.row, (after, page.last().map_or(after, |row| row.seq)), page);
        if deleted.is_some_and(|deleted| deletions.add_checkpoint(deleted)) {
            self.gaps.save(&self.row.peer, outbox);
        }
        gap
    }

    /// Records the log positions `after + 1..=through`, which the peer may receive without acknowledging them. `rows`
    /// must include all messages among them, in log order.
    pub fn record_rows(&mut self, (after, through): (Seq, Seq), rows: &[LogRow]) {
        self.gaps.deletions.record_rows(self.row, (after, through), rows);
    }

    /// Called before an acknowledgement is recorded. A restored upstream room may need all entries again.
    pub fn prepare_first_ack(&mut self, seq: Seq, outbox: &mut impl Writer) {
        if self.row.direction == Direction::Uplink && self.gaps.acked_since.is_none() && seq > self.row.tx_acked {
            self.gaps.acked_since = Some(self.row.tx_acked);
            self.gaps.save(&self.row.peer, outbox);
        }
    }

    /// Called when the peer has replaced a destroyed room. Not even a restore makes it need the earlier entries.
    pub fn restart_acknowledgements(&mut self, outbox: &mut impl Writer) {
        if self.gaps.acked_since.take().is_some() {
            self.gaps.save(&self.row.peer, outbox);
        }
    }

    /// Takes the gap whose notice is due at `now`.
    pub fn take_due_gap(&mut self, direction: GapDirection, now: Duration, outbox: &mut impl Writer) -> Option<Gap> {
        let gap = self.gaps.directions[direction as usize].take_due(now)?;
        self.gaps.save(&self.row.peer, outbox);
        Some(gap)
    }

    /// Takes the peer's reports about other rooms, if their notice is due at `now`.
    pub fn take_due_unreached(&mut self, now: Duration, outbox: &mut impl Writer) -> Option<Missed> {
        let mut gap = self.gaps.elsewhere.take_due(now)?;
        let unreached = std::mem::take(&mut self.gaps.unreached);
        if unreached.len() > 1 {
            // The sum would count a message once for each room.
            gap.messages = 0;
        }
        self.gaps.save(&self.row.peer, outbox);
        Some(Missed { gap, unreached })
    }
}
