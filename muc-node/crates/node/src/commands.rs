//! Commands of those who run the service (`warren_room::commands`). What a room is to do goes to it as a stanza of the service, on
//! whatever node it is.

use std::collections::VecDeque;

use jid::{BareJid, Jid};
use warren_model::{Now, Query};
use warren_room::commands::{self, Command};
use warren_xmpp::{Condition, ErrorType, Stanza, error_reply};

use crate::rooms::Question;
use crate::{ANNOUNCE, Node, Request};

/// Announcements that wait for the store, which knows where somebody is: who asked, and the text.
pub(crate) type Announcements = VecDeque<(Stanza, String)>;

/// So many wait at most.
const WAITING: usize = 16;

impl Node {
    pub(super) fn command(&mut self, asked: Stanza, command: Command, now: Now) {
        let text = match command {
            Command::Rooms { from } => return self.with_rooms(Question::Rooms(asked, from), now),
            Command::Destroy { room, reason } => return self.with_rooms(Question::Destroy(asked, room, reason), now),
            Command::Announce(text) => text,
        };
        if self.announcements.len() >= WAITING {
            let why = "too many announcements at once: try again";
            let refused = error_reply(&asked.head, None, ErrorType::Wait, Condition::ResourceConstraint, Some(why));
            return self.send_answer(refused);
        }
        self.announcements.push_back((asked, text));
        self.requests.push(Request::Read(ANNOUNCE, Query::Occupied));
    }

    /// The rooms with somebody in them, for the oldest announcement.
    pub(super) fn announce(&mut self, rooms: Result<Vec<BareJid>, String>, now: Now) {
        let Some((asked, text)) = self.announcements.pop_front() else { return };
        let answer = match (rooms, Jid::new(&self.site.domain)) {
            (Ok(rooms), Ok(service)) => {
                let said = format!("Rooms where somebody was told: {}", rooms.len());
                for room in rooms {
                    self.route(commands::announcement(&service, &room, &text), now);
                }
                commands::done(&asked, "info", &said)
            }
            _ => commands::done(&asked, "error", "it cannot be read where somebody is: try again"),
        };
        self.send_answer(answer);
    }

    /// Ends a room, if no object declares it.
    pub(super) fn destroy_room(&mut self, asked: &Stanza, room: &BareJid, reason: &str, known: bool, now: Now) {
        let declared = self.registry.room(room).map(|object| object.name.clone());
        let (type_, text) = match (declared, Jid::new(&self.site.domain)) {
            (Some(name), _) => ("error", format!("{room} is declared by {name}: delete that resource instead")),
            (None, Ok(service)) if known => {
                self.route(commands::destroy(&service, room, reason), now);
                ("info", format!("{room} is destroyed"))
            }
            _ => ("error", format!("there is no room {room}")),
        };
        self.send_answer(commands::done(asked, type_, &text));
    }
}
