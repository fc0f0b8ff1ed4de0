//! Erases a user from a running room, in steps that each handle one page of the room log.
//!
//! The room does not track the progress. Each result holds the next [`EraseStep`], so an erasure continues after a
//! reload or on another node, and a step can be repeated.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Affiliation, LogRow, Query, RoomId, Seq};
use warren_xmpp::{El, MessageType, StanzaWriter};

use super::{affiliation, alert, command, on_call, retract};
use crate::command::{Error, Response};
use crate::erasure::{Erasure, Pass};
use crate::payload::Payload;
use crate::room::Room;

/// The number of log entries in one step. The room's output waits for the step's commit, so the number is small.
pub(crate) const PAGE_ROWS: usize = 256;
/// The assumed maximum time to detect that a domain is unreachable. The domain's occupants then stay in the room for
/// `timers.domainGrace`, so missed log entries may be resent for the sum of both times.
const OUTAGE_DETECTION_TIME: Duration = Duration::from_mins(5);

/// The next step of an erasure in one room.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EraseStep {
    erasure: Erasure,
    /// `None` in the first step.
    scan: Option<Scan>,
    /// The result of [`Self::query`].
    #[serde(skip)]
    page: Vec<LogRow>,
}

/// The progress through the room log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Scan {
    room: RoomId,
    pass: Pass,
    /// The position of the last log entry that this pass has handled.
    after: Seq,
    /// The position of the newest log entry at the end of the first step. Later entries are not erased, so that the
    /// erasure finishes even in a busy room.
    end: Seq,
}

impl EraseStep {
    /// The first step, which removes the user's sessions.
    pub fn first(user: BareJid) -> Self {
        Self { erasure: Erasure::new(user), scan: None, page: Vec::new() }
    }

    /// The query whose result the caller must pass to [`Self::set_page`] before the room executes the step.
    pub fn query(&self) -> Option<Query> {
        let Scan { room, pass, after, .. } = self.scan?;
        Some(Query::FilteredPage { room, after, max: PAGE_ROWS, filter: self.erasure.filter(pass) })
    }

    /// Supplies the result of [`Self::query`].
    pub fn set_page(&mut self, page: Vec<LogRow>) {
        self.page = page;
    }

    /// The completed and the total work, in log positions. Each of the two passes over the log counts as half of the
    /// work.
    pub fn progress(&self) -> (u64, u64) {
        self.scan.map_or((0, 0), |Scan { pass, after, end, .. }| {
            (after.0.midpoint(if pass == Pass::Redact { end.0 } else { 0 }), end.0)
        })
    }

    /// The final response if the room was destroyed before this step. Destroying a room also deletes its log.
    pub fn room_destroyed(&self) -> Response {
        let mut erasure = self.erasure.clone();
        erasure.note("the room no longer exists, and is deleted with the entries of all users");
        Response::Erased(erasure.into_report())
    }
}

pub(super) fn run(room: &mut Room, step: &EraseStep) -> Result<Response, Error> {
    let mut erasure = step.erasure.clone();
    let next =
        |erasure, scan| Ok(Response::Erasing(Box::new(EraseStep { erasure, scan: Some(scan), page: Vec::new() })));
    let Some(scan) = step.scan else {
        remove_sessions(room, &mut erasure);
        erasure.begin(room.info.config(), room.info.keys(), room.outbox.now().wall);
        let scan = Scan { room: room.info.id(), pass: Pass::CollectNicks, after: Seq(0), end: room.log.head() };
        room.federation().sequence().begin_held_erasure(erasure.user(), scan.end);
        return next(erasure, scan);
    };
    if scan.room != room.info.id() {
        return Ok(step.room_destroyed());
    }
    // The room may have been reloaded since the first step.
    room.federation().sequence().begin_held_erasure(erasure.user(), scan.end);
    let page = &step.page[..step.page.partition_point(|row| row.seq <= scan.end)];
    match scan.pass {
        Pass::CollectNicks => erasure.collect_nicks(page, room.info.config(), room.info.keys()),
        Pass::Redact => redact_page(room, &mut erasure, page)?,
    }
    match page.last().filter(|last| last.seq < scan.end) {
        Some(last) => next(erasure, Scan { after: last.seq, ..scan }),
        None if scan.pass == Pass::CollectNicks && erasure.has_entries() => {
            next(erasure, Scan { pass: Pass::Redact, after: Seq(0), ..scan })
        }
        None => {
            room.federation().sequence().end_held_erasure(erasure.user());
            let was_listed = room.affiliations.get(erasure.user()).is_some();
            erase_from_lists(room, &mut erasure);
            let was_removed = was_listed && room.affiliations.get(erasure.user()).is_none();
            room.federation().erasures().request_erasure(&erasure, erasure.has_entries() || was_removed);
            Ok(Response::Erased(erasure.into_report()))
        }
    }
}

fn remove_sessions(room: &mut Room, erasure: &mut Erasure) {
    let user = erasure.user().clone();
    super::push::erase(room, &user);
    room.federation().presence().remove_listing(&user);
    // Do not kick if the address is a domain, because that would remove all users of the domain.
    if !affiliation::is_domain_entry(&user) && command::kick(room, &user, None) > 0 {
        erasure.note("was removed from the room");
    }
    room.features.invitations.forget(&user);
    alert::erase(room, &user);
    on_call::erase(room, &user);
    room.federation().sharing().forget_invitations(&user);
    if room.federation.forget_unconfirmed_messages(&user) {
        erasure.note("has messages that wait for the primary room: repeat the command in a minute");
    }
}

/// Erases what the room has of another site's user outside its log and its affiliation list.
pub(crate) fn forget_remote_user(room: &mut Room, erasure: &mut Erasure) {
    let user = erasure.user().clone();
    room.features.invitations.forget(&user);
    room.federation().sharing().forget_invitations(&user);
    alert::erase(room, &user);
    super::push::erase(room, &user);
    redact_config(room, erasure);
    if room.info.site().direct_domain.is_some() {
        room.features.erased_users.add(room.info.keys().occupant_id(&user, true), &mut room.outbox);
    }
}

pub(crate) fn redact_page(room: &mut Room, erasure: &mut Erasure, page: &[LogRow]) -> Result<(), Error> {
    let now = room.outbox.now().wall;
    let redacted = erasure.redact_page(page, room.info.jid(), room.info.config(), now);
    let redacted = redacted.map_err(|error| Error::Invalid(error.to_string()))?;
    if redacted.is_empty() {
        return Ok(());
    }
    // Occupants whose server is unreachable may not have seen a recent leave or nick change of the user. Keep such
    // entries in memory for as long as they may have to be resent.
    let replay_window = room.info.site().timers.domain_grace + OUTAGE_DETECTION_TIME;
    for row in redacted {
        let original = page.binary_search_by_key(&row.seq, |row| row.seq).ok().and_then(|at| page.get(at));
        if let Some(original) = original.filter(|original| now.since(original.at) < replay_window)
            && row.jid.is_none()
            && let Some(departure) = bare_departure(original)
        {
            room.delivery.keep_departure(departure, now.plus(replay_window));
        }
        if room.log.subject().is_some_and(|subject| subject.row.seq == row.seq) {
            let cleared = StanzaWriter::new(MessageType::Groupchat).from(room.info.jid().as_str());
            let cleared = cleared.el(El::new("subject")).finish();
            room.broadcast(None, cleared);
        }
        room.log.rewrite(row, &mut room.outbox);
    }
    retract::repeat_lookups(room);
    room.federation().sequence().repeat_held_scan();
    room.federation().repair().audit_after_erasure();
    Ok(())
}

/// If `row` is a leave or a nick change, returns it without its free text.
fn bare_departure(row: &LogRow) -> Option<LogRow> {
    let mut payload = Payload::decode(&row.payload)?;
    match &mut payload {
        Payload::Leave(leave) => (leave.status, leave.reason) = (None, None),
        Payload::Nick(change) => change.presence.clear(),
        _ => return None,
    }
    Some(LogRow { payload: payload.encode(), ..row.clone() })
}

fn redact_config(room: &mut Room, erasure: &mut Erasure) {
    let mut config = room.info.config().clone();
    if erasure.redact_config(&mut config) {
        room.info.replace_config(config.into(), &room.log, &mut room.outbox);
    }
}

fn erase_from_lists(room: &mut Room, erasure: &mut Erasure) {
    let user = erasure.user().clone();
    redact_config(room, erasure);
    room.federation().presence().remove_listing(&user);
    if erasure.review_affiliation(room.affiliations.iter()) {
        affiliation::set(room, &user, Affiliation::None, None, None, false);
    }
    if room.occupants.of_account(&user).next().is_some() {
        erasure.note(Erasure::STILL_PRESENT);
    }
}
