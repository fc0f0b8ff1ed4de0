//! Administration commands for a room.

use jid::BareJid;
use warren_node::Input;
use warren_node::admin::{Command, Response, RoomCommand};

use super::World;
use super::queue::{Event, Pid};
use crate::names::MS;

/// Keeps the ids of these calls apart from those of other commands.
const FIRST_CALL: u64 = 1 << 42;

impl World {
    /// The process that owns a room.
    pub(super) fn room_owner(&mut self, site: usize, room: &BareJid) -> Option<Pid> {
        if !self.sites[site].is_shared() {
            return self.owner(site).map(|process| process.pid);
        }
        let owner = self.owner_of(site, room)?;
        self.sites[site].by_incarnation(owner).map(|process| process.pid)
    }

    /// Does nothing while the room has no owner.
    pub(super) fn command_room(&mut self, site: usize, room: BareJid, command: RoomCommand) {
        if let Some(pid) = self.room_owner(site, &room) {
            self.submit_command(pid, room, command);
        }
    }

    fn submit_command(&mut self, pid: Pid, room: BareJid, command: RoomCommand) {
        let call = FIRST_CALL + self.commanded_rooms.len() as u64;
        self.commanded_rooms.insert(call, room.clone());
        let input = Input::Admin { call, command: Box::new(Command::Room(room, command)) };
        self.schedule_in(MS, Event::Input(pid, Box::new(input)));
    }

    /// Submits the next step of an erasure, as the command line would.
    pub(super) fn continue_erasure(&mut self, pid: Pid, call: u64, response: Response) {
        if let (Some(room), Response::Erasing(step)) = (self.commanded_rooms.get(&call), response) {
            self.submit_command(pid, room.clone(), RoomCommand::Erase(step));
        }
    }
}
