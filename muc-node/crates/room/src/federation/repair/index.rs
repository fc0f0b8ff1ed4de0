//! Builds the [`Index`] of the stored log, and frees it when it is no longer in use.
//!
//! The log reports its changes to the index, so a check for a duplicate cannot race with a message that arrives live.

use std::time::Duration;

use warren_federation::archive::{Index, Item, Phase, Point, State, authored, key_of, site_hash};
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{LogKind, Query, QueryResult, Seq};
use warren_xmpp::{Content, ns};

use super::{Purpose, Repair};
use crate::feature::retract;
use crate::federation::access::time_on_hub;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, RoomInfo};

pub(super) const PAGE_ROWS: usize = 512;
/// How long the index outlasts its last use.
const IDLE_TIME: Duration = Duration::from_mins(2);

pub(super) fn state_of(logged: &DecodedRow, message: &Message) -> State {
    let is_anonymous = logged.row.jid.is_none() && logged.row.nick.is_empty();
    let is_blank = |content: Content| content.find("subject", ns::CLIENT).is_none_or(|it| it.text().is_empty());
    let is_blank_subject = logged.row.kind == LogKind::Subject && Content::parse(&message.content).is_ok_and(is_blank);
    if is_anonymous && (message.retracted.is_some() || is_blank_subject) {
        State::Erased
    } else if message.retracted.is_some() {
        State::Removed
    } else {
        State::Intact
    }
}

/// Returns `None` for a notice, and for any row that is neither a message nor a subject.
pub(super) fn summarise(logged: &DecodedRow, info: &RoomInfo) -> Option<(Point, Item)> {
    let row = &logged.row;
    let Payload::Message(message) = &logged.payload else { return None };
    let state = state_of(logged, message);
    if row.kind == LogKind::Message
        && row.nick.is_empty()
        && state == State::Intact
        && retract::target_of_row(logged).is_none()
    {
        return None;
    }
    let by = message.origin.as_ref().unwrap_or(info.jid());
    let item = Item {
        seq: row.seq,
        state,
        kind: row.kind,
        site: site_hash(by),
        alias: authored(message.id.as_deref().unwrap_or_default(), row.jid.as_ref()),
        written_at: time_on_hub(logged, info),
        is_from_upstream: logged.author_peer(info.jid()).is_some_and(|it| info.policy().is_uplink_candidate(it)),
        is_recovered: message.recovered,
    };
    Some(((row.sent_at, key_of(&info.id_of(row), by)), item))
}

fn add_to_index(index: &mut Index, logged: &DecodedRow, info: &RoomInfo) {
    match summarise(logged, info) {
        Some(((_, key), item)) => index.add(&logged.row, key, item, retract::target_of_row(logged).as_deref()),
        None if matches!(logged.payload, Payload::Message(_)) => index.add_notice(&logged.row),
        // The room has emptied an expired message.
        None if matches!(logged.row.kind, LogKind::Message | LogKind::Subject) => {
            index.omitted_through = index.omitted_through.max(logged.row.sent_at);
        }
        None => {}
    }
}

impl Repair<'_> {
    pub(super) fn archive_index(&self) -> &Index {
        &self.room.peer_features.repairs.index
    }

    /// Returns true if the index is complete and current. Otherwise starts to build it.
    pub(super) fn prepare_index(&mut self) -> bool {
        let index = &mut self.room.peer_features.repairs.index;
        index.used_at = self.now.mono;
        if index.phase == Phase::Absent {
            index.phase = Phase::Scanning { after: Seq(0), through: self.room.log.head() };
            self.room.log.start_journal();
            self.read_for_repair(Purpose::Index, Query::Trimmed { room: self.room.info.id() });
        }
        self.maintain_index();
        self.archive_index().phase == Phase::Ready
    }

    /// Applies the changes of the log, or frees an index that is no longer used.
    pub(super) fn maintain_index(&mut self) {
        let repairs = &mut self.room.peer_features.repairs;
        if repairs.index.phase != Phase::Ready {
            return;
        }
        let expiry = repairs.index.used_at + IDLE_TIME;
        if expiry <= self.now.mono {
            repairs.index = Index::default();
            return self.room.log.stop_journal();
        }
        repairs.wake_at(expiry);
        for logged in self.room.log.take_journal() {
            add_to_index(&mut repairs.index, &logged, &self.room.info);
        }
    }

    pub(super) fn on_index_read(&mut self, answer: QueryResult) {
        let repairs = &mut self.room.peer_features.repairs;
        let index = &mut repairs.index;
        let (after, through) = match (index.phase, answer) {
            (Phase::Scanning { through, .. }, QueryResult::Trimmed(trimmed)) => {
                index.low = trimmed.low;
                (Seq(trimmed.low.0.saturating_sub(1)), through)
            }
            (Phase::Scanning { after, through }, QueryResult::Log(rows)) => {
                let after = rows.last().map_or(Seq(after.0 + MAX_SCAN_POSITIONS), |row| row.seq);
                for logged in rows.into_iter().filter_map(DecodedRow::decode) {
                    add_to_index(index, &logged, &self.room.info);
                }
                (after, through)
            }
            // This covers what retention has deleted during the scan. What it deletes later stays in the index.
            (Phase::Scanned, QueryResult::Trimmed(trimmed)) => {
                repairs.trimmed = trimmed;
                index.phase = Phase::Ready;
                // Retention spares the subject.
                if let Some(subject) = self.room.log.subject().filter(|subject| subject.row.seq < trimmed.low) {
                    add_to_index(index, subject, &self.room.info);
                }
                return;
            }
            _ => return,
        };
        if after < through {
            index.phase = Phase::Scanning { after, through };
            self.read_archive(Purpose::Index, after.next(), through, PAGE_ROWS);
        } else {
            index.phase = Phase::Scanned;
            self.read_for_repair(Purpose::Index, Query::Trimmed { room: self.room.info.id() });
        }
    }
}
