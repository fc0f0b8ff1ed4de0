//! Runs an administrator's commands in their rooms. Like a stanza, a command waits until its room is loaded, and is
//! retried after a failed write. Its result is held back until the store has committed the changes.

use std::collections::VecDeque;

use jid::BareJid;
use warren_model::Now;
use warren_room::command::{Error, PostOutcome, Response, RoomCommand};

use crate::admission::capacity::Claim;
use crate::host::RoomHost;
use crate::host::barrier::Entry;
use crate::host::hosted::{Cx, HostedRoom, State};
use crate::host::io::Out;
use crate::host::queued_input::{InputKind, QueuedInput};
use crate::host::window::OutputSize;

impl RoomHost {
    /// Executes a command in `room`, which is loaded if necessary. Results in one [`Out::CommandResult`] with `id`.
    pub(crate) fn execute(&mut self, room: &BareJid, id: u64, command: RoomCommand, now: Now) {
        let item = QueuedInput::new(InputKind::Command { id, command: Box::new(command) }, now.mono);
        match self.find_or_load(room.clone(), now) {
            Some(key) => self.visit_and_mark_used(key, now, |hosted, cx| hosted.run_or_park(item, cx)),
            None => fail(&item, || moved(room), &mut self.out),
        }
    }
}

impl HostedRoom {
    /// Passes a command to the room. Does nothing unless the room is loaded and running.
    pub(super) fn run_command(&mut self, item: QueuedInput, cx: &mut Cx<'_>) {
        let (State::Live(room), InputKind::Command { command, .. }) = (&mut self.state, &item.kind) else { return };
        let claim = match &**command {
            RoomCommand::Post(post) => Some(Claim::of_post(post, room.config())),
            _ => None,
        };
        if claim.as_ref().is_some_and(|claim| !cx.shared.capacity.admits(claim)) {
            return report(Some(&item), Some(Box::new(Ok(Response::Posted(PostOutcome::StoreFull)))), cx.out);
        }
        let written = cx.shared.capacity.written();
        let (mut effects, sent_before) = (Vec::new(), room.sent_bytes());
        let result = Some(Box::new(room.execute(command, cx.now, &mut effects)));
        let total = room.sent_bytes() - sent_before;
        cx.shared.sent_bytes = cx.shared.sent_bytes.wrapping_add(total);
        self.room_due = room.next_deadline();
        let output = OutputSize { total, windowed: total };
        self.queue_effects(effects, Entry { item: Some(item), result, output, ..Entry::default() }, cx);
        if let Some(claim) = &claim {
            cx.shared.capacity.charge(claim, written);
        }
    }
}

/// Reports the result that the room returned, if `item` is a command.
pub(super) fn report(
    item: Option<&QueuedInput>,
    result: Option<Box<Result<Response, Error>>>,
    out: &mut VecDeque<Out>,
) {
    if let (Some(QueuedInput { kind: InputKind::Command { id, .. }, .. }), Some(result)) = (item, result) {
        out.push_back(Out::CommandResult { id: *id, result });
    }
}

/// Reports an error, if `item` is a command.
pub(super) fn fail(item: &QueuedInput, error: impl FnOnce() -> Error, out: &mut VecDeque<Out>) {
    if let InputKind::Command { id, .. } = item.kind {
        out.push_back(Out::CommandResult { id, result: Box::new(Err(error())) });
    }
}

/// The error for a room that this node does not own, or has lost.
pub(crate) fn moved(room: &BareJid) -> Error {
    Error::Unavailable(format!("{room} is moving to another node: repeat the command"))
}

/// The error for a command that waited too long for its room.
pub(super) fn timed_out(room: &BareJid) -> Error {
    Error::Unavailable(format!("{room} could not be loaded in time: check `status`, and repeat the command"))
}

/// The error for a change that the store has refused.
pub(crate) fn not_stored(why: &str) -> Error {
    Error::Unavailable(format!("the change could not be stored ({why}): check `status`, and repeat the command"))
}
