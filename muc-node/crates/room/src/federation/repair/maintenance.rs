//! Two jobs that the store cannot do for recovered entries, because it takes the end of the log for the newest part:
//! loading the join history, and deleting by age.

use std::time::Duration;

use warren_model::archive_order::Segment;
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{LogKind, LogRow, Query, Row, Seq, UnixMs};

use super::{Purpose, Repair};
use crate::payload::Payload;
use crate::state::{DecodedRow, HISTORY_WINDOW};

const EXPIRY_PAGE_ROWS: usize = 256;
const EXPIRY_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Maintenance {
    /// The parts of the log that may still hold messages for the join history, the newest last.
    unread: Vec<Segment>,
    wanted_rows: usize,
    next_expiry: Duration,
    /// The room must stay loaded, because only it can delete its recovered messages in time.
    pub awaits_expiry: bool,
}

impl Repair<'_> {
    /// The time before which messages have expired.
    pub(super) fn archive_cutoff(&self) -> Option<UnixMs> {
        let info = &self.room.info;
        Some(info.site().expiry_time(self.now.wall).minus(info.config().retention.max_age?))
    }

    /// Reads the join history again. Called if recovered messages may have displaced newer ones from the loaded rows.
    pub(crate) fn reload_join_history(&mut self) {
        let maintenance = &mut self.room.peer_features.repairs.maintenance;
        maintenance.unread = self.room.log.order().segments(self.room.log.head().next());
        let configured = usize::try_from(self.room.info.config().history.max_messages).unwrap_or(usize::MAX);
        maintenance.wanted_rows = configured.min(HISTORY_WINDOW.messages);
    }

    pub(super) fn maintain_recovered_entries(&mut self) {
        let maintenance = &self.room.peer_features.repairs.maintenance;
        if let Some(&Segment { after, before, .. }) = maintenance.unread.last()
            && maintenance.wanted_rows > 0
        {
            let query = Query::Messages {
                room: self.room.info.id(),
                after,
                before,
                backwards: true,
                max: maintenance.wanted_rows,
            };
            self.read_for_repair(Purpose::History, query);
        }

        let cutoff = self.archive_cutoff();
        let mut runs = self.room.log.order().runs().iter().filter(|run| run.kept_from <= run.last).peekable();
        let repairs = &mut self.room.peer_features.repairs;
        repairs.maintenance.awaits_expiry = cutoff.is_some() && runs.peek().is_some();
        if !repairs.maintenance.awaits_expiry {
            return;
        }
        if repairs.maintenance.next_expiry <= self.now.mono {
            if let Some(run) = runs.find(|run| Some(run.first_at) < cutoff).copied() {
                return self.read_archive(Purpose::Expiry(run.kept_from), run.kept_from, run.last, EXPIRY_PAGE_ROWS);
            }
            repairs.maintenance.next_expiry = self.now.mono + EXPIRY_INTERVAL;
        }
        repairs.wake_at(repairs.maintenance.next_expiry);
    }

    pub(super) fn on_history_read(&mut self, rows: Vec<LogRow>) {
        let maintenance = &mut self.room.peer_features.repairs.maintenance;
        if let Some(mut segment) = maintenance.unread.pop() {
            segment.before =
                rows.first().map_or(Seq(segment.before.0.saturating_sub(MAX_SCAN_POSITIONS)), |row| row.seq);
            maintenance.unread.extend((segment.after.next() < segment.before).then_some(segment));
        }
        maintenance.wanted_rows = maintenance.wanted_rows.saturating_sub(rows.len());
        for logged in rows.into_iter().filter(|row| row.kind == LogKind::Message).filter_map(DecodedRow::decode) {
            self.room.log.add_to_history(logged);
        }
        self.room.log.trim_history(&self.room.info);
    }

    /// Empties the expired rows at the start of a run. They keep their kind, because the trimmer has counted them.
    pub(super) fn on_expiry_read(&mut self, from: Seq, rows: Vec<LogRow>) {
        let Some(cutoff) = self.archive_cutoff() else { return };
        let mut kept_from = Seq(from.0 + MAX_SCAN_POSITIONS);
        let mut first_at = UnixMs(0);
        for row in rows {
            first_at = row.sent_at;
            if row.sent_at >= cutoff {
                kept_from = row.seq;
                break;
            }
            kept_from = row.seq.next();
            if self.room.log.subject().is_none_or(|subject| subject.row.seq != row.seq) {
                let payload = Payload::Waiting(None).encode();
                let empty = LogRow { jid: None, nick: Box::default(), id: None, payload, ..row };
                self.room.log.rewrite(empty, &mut self.room.outbox);
            }
        }
        self.room.log.order_mut().expire(from, kept_from, first_at);
        self.room.outbox.persist(Row::Record(self.room.log.order().to_record()));
    }
}
