//! Tracks each administration call through its reads, writes and room commands, until it has a result.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::{Ban, Completion, Now, Query, QueryResult, RoomId, RoomWrite, Row, Shard, WriteId};
use warren_room::ReadId;
use warren_store::Work;

use super::bans::BanReader;
use super::{Command, EraseStep, Error, Impact, Response, RoomCommand, validate};
use crate::host::command::{moved, not_stored};
use crate::io::{ADMIN_READ_IDS, FIRST_ADMIN_WRITE_ID};
use crate::{Node, Request, recovery};

/// The maximum number of unfinished calls. The node refuses further ones.
const MAX_PENDING_CALLS: usize = 256;

/// The unfinished administration calls.
#[derive(Debug)]
pub(crate) struct AdminState {
    /// For each call, the id that the caller chose and the current stage. The key is an internal id, with which the
    /// node tags the call's reads, writes and room commands.
    calls: BTreeMap<u64, (u64, Stage)>,
    last_id: u64,
    ban_reader: BanReader,
}

/// What a call is waiting for.
#[derive(Debug)]
enum Stage {
    /// The result of one room.
    Room,
    /// The page of the room log that a step of an erasure needs.
    ErasePage(BareJid, Box<EraseStep>),
    /// The room's result for one step of an erasure. The response is returned if the room no longer exists.
    EraseStep(BareJid, Response),
    /// The list of the occupied rooms.
    OccupiedRooms(RoomCommand),
    /// The results of several rooms.
    FanOut { remaining: usize, total: Impact, failures: Vec<Error> },
    /// The commit of a change to the service-wide bans, and then their enforcement.
    BanChange { changed: bool, unbanned: Option<BareJid> },
    /// The enforcement of the stored service-wide bans.
    BanReload,
    /// The stored service-wide bans.
    BanList,
    /// The commit of the deletion of a partly imported room.
    StagedRoom(BareJid),
    /// The commit of the start or the end of a recovery.
    Recovery,
}

impl AdminState {
    pub(crate) fn new(standalone: bool, now: Now) -> Self {
        Self { calls: BTreeMap::new(), last_id: 0, ban_reader: BanReader::new(!standalone, now) }
    }

    pub(super) fn ban_reader(&mut self) -> &mut BanReader {
        &mut self.ban_reader
    }

    fn is_erasing_in(&self, room: &BareJid) -> bool {
        let mut stages = self.calls.values().map(|(_, stage)| stage);
        stages.any(|stage| matches!(stage, Stage::ErasePage(busy, _) | Stage::EraseStep(busy, _) if busy == room))
    }
}

/// Starts a call, which results in one [`Request::AdminResult`].
pub(crate) fn submit(node: &mut Node, call: u64, command: Command, now: Now) {
    node.admin.last_id += 1;
    let id = node.admin.last_id;
    let started = if node.admin.calls.len() < MAX_PENDING_CALLS {
        validate::check(command, node.config.registry(), node.config.site())
            .and_then(|command| start(node, id, command, now))
    } else {
        Err(Error::Unavailable("too many commands are in progress: repeat this one later".to_owned()))
    };
    advance(node, id, call, started.map_or_else(|error| Next::Finish(Err(error)), Next::Wait));
}

fn start(node: &mut Node, id: u64, command: Command, now: Now) -> Result<Stage, Error> {
    let (read, write_id) = (ReadId(ADMIN_READ_IDS.start + id), WriteId(FIRST_ADMIN_WRITE_ID + id));
    let bans = &node.config.site().bans;
    let (request, stage) = match command {
        Command::Room(room, RoomCommand::Erase(step)) if let Some(query) = step.query() => {
            // A step writes back whole rows of the page that it has read. Two concurrent steps could therefore restore
            // each other's erased data.
            if node.admin.is_erasing_in(&room) {
                return Err(Error::Unavailable(format!("another erasure is running in {room}: repeat this one later")));
            }
            (Request::Read(read, query), Stage::ErasePage(room, step))
        }
        Command::Room(room, command) => {
            node.host.execute(&room, id, command, now);
            return Ok(Stage::Room);
        }
        Command::OccupiedRooms(command) => (Request::Read(read, Query::Occupied), Stage::OccupiedRooms(command)),
        Command::ServiceBans | Command::ReloadBans => {
            node.admin.ban_reader.read_for(id, &mut node.requests);
            return Ok(if matches!(command, Command::ServiceBans) { Stage::BanList } else { Stage::BanReload });
        }
        // A ban or an unban is written even if it appears redundant, because this node's list may be outdated.
        Command::BanFromService(Ban { jid, reason }) => {
            let old = bans.get(&jid);
            let ban = Ban { jid, reason: reason.or_else(|| old?.reason.clone()) };
            let stage = Stage::BanChange { changed: old != Some(&ban), unbanned: None };
            (Request::Write(Work::ServiceBan { write_id, ban }), stage)
        }
        Command::UnbanFromService(jid) => {
            let stage = Stage::BanChange { changed: bans.get(&jid).is_some(), unbanned: Some(jid.clone()) };
            (Request::Write(Work::ServiceBanGone { write_id, jid }), stage)
        }
        Command::DeleteStagedRoom(jid, room) => (delete_room(node, write_id, &jid, room)?, Stage::StagedRoom(jid)),
        Command::Recover(request) => (recovery::writes::start(node, id, request, now)?, Stage::Recovery),
        Command::EndRecovery => (recovery::writes::end(node, id, now)?, Stage::Recovery),
    };
    node.requests.push(request);
    Ok(stage)
}

fn delete_room(node: &Node, write_id: WriteId, jid: &BareJid, room: RoomId) -> Result<Request, Error> {
    let shard = Shard::of(jid);
    let epoch = node.host.epochs().of(shard).ok_or_else(|| moved(jid))?;
    let write = RoomWrite { write_id, room, shard, epoch, fresh: true, routed: None, rows: vec![Row::RoomGone] };
    Ok(Request::Write(Work::Room(write)))
}

/// The state of a call after an event.
enum Next {
    Wait(Stage),
    Finish(Result<Response, Error>),
}

fn advance(node: &mut Node, id: u64, call: u64, next: Next) {
    match next {
        Next::Wait(stage) => drop(node.admin.calls.insert(id, (call, stage))),
        Next::Finish(result) => node.requests.push(Request::AdminResult { call, result: Box::new(result) }),
    }
}

/// Handles the result of a read whose id is in [`ADMIN_READ_IDS`].
pub(crate) fn handle_read_result(node: &mut Node, read: ReadId, result: Result<QueryResult, String>, now: Now) {
    let id = read.0 - ADMIN_READ_IDS.start;
    let Some((call, stage)) = node.admin.calls.remove(&id) else { return };
    let next = match (stage, result) {
        (Stage::ErasePage(room, mut step), Ok(QueryResult::Log(page))) => {
            let stage = Stage::EraseStep(room.clone(), step.room_destroyed());
            step.set_page(page);
            node.host.execute(&room, id, RoomCommand::Erase(step), now);
            Next::Wait(stage)
        }
        (Stage::OccupiedRooms(command), Ok(QueryResult::Occupied(stored))) => fan_out(node, id, &command, stored, now),
        (_, other) => Next::Finish(Err(not_read(other))),
    };
    advance(node, id, call, next);
}

/// Passes a command to this node's occupied rooms, which come from two sources. `stored` is the store's list, and
/// includes rooms that this node has taken over but not loaded yet. The loaded rooms include those whose first join is
/// not committed yet.
fn fan_out(node: &mut Node, id: u64, command: &RoomCommand, stored: Vec<BareJid>, now: Now) -> Next {
    let loaded = node.host.rooms().filter(|room| room.session_count() > 0).map(|room| room.jid().clone());
    let is_hosted = |room: &BareJid| room.domain().as_str() == node.domain() && node.host.owns(Shard::of(room));
    let rooms: BTreeSet<BareJid> = stored.into_iter().filter(is_hosted).chain(loaded).collect();
    let remaining = rooms.len();
    for room in rooms {
        node.host.execute(&room, id, command.clone(), now);
    }
    continue_fan_out(remaining, Impact::default(), Vec::new())
}

fn continue_fan_out(remaining: usize, total: Impact, failures: Vec<Error>) -> Next {
    match failures.first() {
        _ if remaining > 0 => Next::Wait(Stage::FanOut { remaining, total, failures }),
        None => Next::Finish(Ok(Response::Done(total))),
        Some(first) => Next::Finish(Err(Error::Unavailable(format!(
            "the command took effect in {} of the rooms and failed in {}; the first error is: {first}",
            total.rooms,
            failures.len()
        )))),
    }
}

/// Handles the result of a room command, or of the write of a recovery.
pub(crate) fn handle_room_result(node: &mut Node, id: u64, result: Result<Response, Error>) {
    let Some((call, stage)) = node.admin.calls.remove(&id) else { return };
    let next = match (stage, result) {
        (Stage::FanOut { remaining, mut total, mut failures }, result) => {
            match result {
                Ok(Response::Done(impact)) => total.merge(impact),
                // The user is not in this room, or the room has ended.
                Ok(_) | Err(Error::NotFound(_)) => {}
                Err(error) => failures.push(error),
            }
            continue_fan_out(remaining - 1, total, failures)
        }
        (Stage::EraseStep(_, destroyed), Err(Error::NotFound(_))) => Next::Finish(Ok(destroyed)),
        (_, result) => Next::Finish(result),
    };
    advance(node, id, call, next);
}

/// Handles the outcome of a write. Returns false, and does nothing, if the write is not from an administration call.
pub(crate) fn handle_completion(node: &mut Node, completion: &Completion) -> bool {
    let (Completion::Done { write_id, .. } | Completion::Failed { write_id, .. } | Completion::StaleEpoch { write_id }) =
        completion
    else {
        return false;
    };
    let Some(id) = write_id.0.checked_sub(FIRST_ADMIN_WRITE_ID) else { return false };
    let Some((call, stage)) = node.admin.calls.remove(&id) else { return true };
    let next = match (stage, completion) {
        (_, Completion::Failed { reason, .. }) => Next::Finish(Err(not_stored(reason))),
        (Stage::StagedRoom(room), Completion::StaleEpoch { .. }) => Next::Finish(Err(moved(&room))),
        (Stage::StagedRoom(_), _) => Next::Finish(Ok(Response::Done(Impact::on_room(true, 0)))),
        (stage, _) => {
            node.admin.ban_reader.read_for(id, &mut node.requests);
            Next::Wait(stage)
        }
    };
    advance(node, id, call, next);
    true
}

/// Completes a call that waited for the service-wide bans to be read and enforced.
pub(super) fn handle_bans_enforced(node: &mut Node, id: u64, removed: Result<Impact, Error>) {
    let Some((call, stage)) = node.admin.calls.remove(&id) else { return };
    let bans = &node.config.site().bans;
    let result = removed.map(|removed| match stage {
        Stage::BanList => Response::Bans(bans.as_slice().to_vec()),
        Stage::BanChange { changed, unbanned } => {
            let remaining = unbanned.and_then(|user| bans.covering(&user));
            let notes = remaining.map(|ban| format!("The ban of {} from all rooms still applies.", ban.jid));
            Response::Done(Impact { changed, notes: notes.into_iter().collect(), ..removed })
        }
        _ => Response::Done(removed),
    });
    advance(node, id, call, Next::Finish(result));
}

/// The error for a read that failed, or that returned the result of another kind of query.
pub(super) fn not_read(result: Result<QueryResult, String>) -> Error {
    let why = result.err().unwrap_or_else(|| "unexpected result".to_owned());
    Error::Unavailable(format!("the store could not be read ({why}): check `status`, and repeat the command"))
}
