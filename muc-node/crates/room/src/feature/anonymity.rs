//! Records when a room is semi-anonymous, so that a message keeps the anonymity under which it was written.
//!
//! A non-anonymous room without that record, such as an imported or migrated one, reads its log once for the
//! announcements of the change (XEP-0045 10.2.1). Meanwhile, its stored messages count as anonymous, and archive queries
//! wait.

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::{LogKind, Query, QueryResult, RecordRow, Seq};

use super::archive;
use crate::payload::Payload;
use crate::reader::Reader;
use crate::room::Room;
use crate::state::{AnonymousPast, DecodedRow, Outbox, RoomInfo};

const SCAN_PAGE_ROWS: usize = 1024;

/// The result so far, while the room reads its log.
#[derive(Debug, Default)]
pub(super) struct Scan(Option<AnonymousPast>);

impl Scan {
    pub(super) fn is_running(&self) -> bool {
        self.0.is_some()
    }
}

/// Called when the room is loaded, before it renders any message.
pub(crate) fn restore(room: &mut Room, records: &[RecordRow]) {
    if let Some(past) = AnonymousPast::restore(records) {
        *room.info.anonymous_past_mut().0 = past;
    } else if room.info.is_non_anonymous() && !is_conversation(room.info.jid()) {
        let (past, keys) = room.info.anonymous_past_mut();
        past.end_period(room.log.head(), &[], keys);
        room.features.anonymity_scan = Scan(Some(AnonymousPast::default()));
        room.features.archive.set_held(true);
        read_page(room, Seq(0));
    }
}

/// Called after the room's anonymity has changed.
pub(super) fn on_change(room: &mut Room) {
    if is_conversation(room.info.jid()) {
        return;
    }
    // The period that stands in for the scan's result then remains.
    room.features.anonymity_scan = Scan::default();
    let absent = absent_users(room);
    let is_non_anonymous = room.info.is_non_anonymous();
    let (past, keys) = room.info.anonymous_past_mut();
    if is_non_anonymous {
        past.end_period(room.log.head(), &absent, keys);
    } else {
        past.begin_period(room.log.head());
    }
    past.save(&mut room.outbox);
}

pub(crate) fn on_append(logged: &DecodedRow, info: &mut RoomInfo, outbox: &mut Outbox) {
    if logged.row.kind == LogKind::Join
        && info.is_non_anonymous()
        && let Some(user) = &logged.row.jid
        && let (past, keys) = info.anonymous_past_mut()
        && let Some(deletion) = past.reveal(&user.to_bare(), keys)
    {
        outbox.persist(deletion);
    }
}

/// The users whom the list of people shows under a nick that they have had here.
fn absent_users(room: &Room) -> Vec<BareJid> {
    let local =
        room.affiliations.iter().filter(|row| row.nick.is_some() || row.last_nick.is_some()).map(|row| &row.jid);
    let listed = local.chain(room.federation.listings.users());
    listed.filter(|user| room.occupants.of_account(user).next().is_none()).cloned().collect()
}

fn read_page(room: &mut Room, after: Seq) {
    room.outbox.query_store(Reader::Anonymity, Query::Page { room: room.info.id(), after, max: SCAN_PAGE_ROWS });
}

pub(crate) fn on_page(room: &mut Room, answer: &QueryResult) {
    let QueryResult::Log(rows) = answer else { return };
    if let Some(mut past) = room.features.anonymity_scan.0.take() {
        for row in rows.iter().filter(|row| matches!(row.kind, LogKind::Config | LogKind::Join)) {
            match (Payload::decode(&row.payload), &row.jid) {
                (Some(Payload::Config(change)), _) if change.codes.contains(&173) => past.begin_period(row.seq),
                (Some(Payload::Config(change)), _) if change.codes.contains(&172) => {
                    past.end_period(row.seq, &absent_users(room), room.info.keys());
                }
                (_, Some(user)) => drop(past.reveal(&user.to_bare(), room.info.keys())),
                _ => {}
            }
        }
        if let Some(last) = rows.last().filter(|last| last.seq < room.log.head()) {
            room.features.anonymity_scan = Scan(Some(past));
            return read_page(room, last.seq);
        }
        past.save(&mut room.outbox);
        *room.info.anonymous_past_mut().0 = past;
    }
    room.features.archive.set_held(false);
    archive::start_queued_queries(room);
}
