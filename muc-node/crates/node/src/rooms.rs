//! The list of rooms: who asks for it, and whether somebody may make another one. Rooms that objects declare are in the
//! registry; what this file keeps are those that users have made, and the settings of owners that the list heeds.
//!
//! A node that is alone reads them from the store once and then sees each change. Of several each one reads them again when
//! somebody asks and what it has is older than a second: rooms of the others change without its knowledge.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::query::RoomSummary;
use warren_model::{Generation, Now, Query, RoomConfig, UnixMs};
use warren_room::commands;
use warren_room::{Effect, KEPT_EMPTY, made_by, service, stored_config};
use warren_shard::In;
use warren_xmpp::broadcast::{GroupChange, Output};
use warren_xmpp::{Condition, ErrorType, Stanza, error_reply};

use crate::{Node, ROOMS, Request};

/// So old a list may be, and so long a store rests that could not be read.
const PAUSE: Duration = Duration::from_secs(1);
/// Questions that wait for the store at most.
const WAITING: usize = 1000;
/// Rooms that are read at once.
const PAGE: usize = 1000;

/// What the list knows of a room.
#[derive(Clone, Debug)]
struct Listed {
    title: Box<str>,
    hidden: bool,
    /// No object declares it.
    made: bool,
    /// The user who has made it.
    by: Option<BareJid>,
    /// It is one on demand, and nobody has been in it since then.
    empty_since: Option<UnixMs>,
}

impl Listed {
    /// `None`: the registry says it all.
    fn of(config: &RoomConfig) -> Option<Self> {
        let made = config.owners.made.as_ref();
        let hidden = config.owners.hidden || made.is_some_and(|made| made.locked.is_some());
        let by = made.and_then(|made| made.by.clone());
        let (title, empty_since) = ((*config.title).into(), made.and_then(|made| made.empty_since));
        (made.is_some() || hidden).then(|| Self { title, hidden, made: made.is_some(), by, empty_since })
    }
}

/// Somebody who waits for the list.
#[derive(Debug)]
pub(crate) enum Question {
    /// It is for him.
    List(Stanza),
    /// It is for an admin of the service, from this address on.
    Rooms(Stanza, String),
    /// An admin ends this room, for this reason.
    Destroy(Stanza, BareJid, String),
    /// He wants to make a room.
    Make { room: BareJid, by: BareJid },
}

#[derive(Debug, Default)]
pub(crate) struct Rooms {
    known: BTreeMap<BareJid, Listed>,
    /// When the store was asked last.
    read_at: Option<Duration>,
    /// What has changed since, while it has not answered.
    reading: Option<BTreeMap<BareJid, Option<Listed>>>,
    /// What it has answered so far, in pages.
    read: BTreeMap<BareJid, Listed>,
    complete: bool,
    waiting: Vec<Question>,
}

impl Rooms {
    fn set(&mut self, room: &BareJid, listed: Option<Listed>) {
        if let Some(changed) = &mut self.reading {
            changed.insert(room.clone(), listed.clone());
        }
        match listed {
            Some(listed) => self.known.insert(room.clone(), listed),
            None => self.known.remove(room),
        };
    }

    /// The store has no such room, though somebody was about to make it.
    pub(crate) fn forget(&mut self, room: &BareJid) {
        if self.known.contains_key(room) {
            self.set(room, None);
        }
    }

    /// Why this user may not make another room.
    fn refusal(&self, by: &BareJid, limits: &warren_model::ServiceLimits) -> Option<String> {
        let count =
            |f: &dyn Fn(&&Listed) -> bool| u32::try_from(self.known.values().filter(f).count()).unwrap_or(u32::MAX);
        let theirs = count(&|room| room.by.as_ref() == Some(by));
        if theirs >= limits.rooms_per_user {
            return Some(format!(
                "you have made {theirs} rooms, and may not make more: destroy one that is not needed"
            ));
        }
        let full = count(&|room| room.made) >= limits.rooms_of_users;
        full.then(|| "there are as many rooms as users may make on this service".to_owned())
    }
}

impl Node {
    /// The answer to a question for the list of rooms.
    pub(super) fn list_rooms(&mut self, asked: Stanza, now: Now) {
        self.partners_wanted(&asked);
        self.with_rooms(Question::List(asked), now);
    }

    /// The answer to somebody who wants to make a room.
    pub(super) fn may_make(&mut self, room: BareJid, by: BareJid, now: Now) {
        self.with_rooms(Question::Make { room, by }, now);
    }

    /// What the service itself learns from the effects of a room.
    pub(super) fn learn_from(&mut self, room: &BareJid, effects: &[Effect]) {
        let (mut said, mut rights) = (false, false);
        for effect in effects {
            match effect {
                Effect::Configured(config) => {
                    self.rooms.set(room, Listed::of(config));
                    rights = true;
                }
                Effect::Rights => rights = true,
                Effect::Said => said = true,
                Effect::Out(Output::Group { change: GroupChange::Put(member), .. }) => {
                    self.watchers.entered(room, &member.jid);
                }
                Effect::Out(Output::Close) => {
                    self.rooms.set(room, None);
                    self.watchers.closed(room);
                }
                Effect::Refused(limit) => self.admission.count_refusal(limit),
                _ => {}
            }
        }
        if rights {
            self.review_watchers(room);
        }
        if said {
            self.tell_watchers(room);
        }
    }

    pub(super) fn with_rooms(&mut self, question: Question, now: Now) {
        let rooms = &self.rooms;
        let recent = self.alone || rooms.read_at.is_some_and(|at| now.mono < at + PAUSE);
        if rooms.complete && rooms.reading.is_none() && recent {
            return self.answer_with_rooms(question, now);
        }
        if self.rooms.waiting.len() < WAITING {
            self.rooms.waiting.push(question);
            return self.read_rooms(now);
        }
        if self.rooms.complete {
            // Rather an old list than none: whoever asks for it all the time keeps nobody from making a room.
            return self.answer_with_rooms(question, now);
        }
        let why = "too many ask for the list of rooms: try again";
        match question {
            Question::List(asked) | Question::Rooms(asked, _) | Question::Destroy(asked, ..) => {
                let refused = error_reply(&asked.head, None, ErrorType::Wait, Condition::ResourceConstraint, Some(why));
                self.send_answer(refused);
            }
            Question::Make { room, by } => self.host(In::Make { room, by, made: Err(why.to_owned()) }, now),
        }
    }

    /// Asks the store if somebody waits for it.
    pub(super) fn read_rooms(&mut self, now: Now) {
        let rooms = &mut self.rooms;
        let rested = rooms.read_at.is_none_or(|at| at + PAUSE <= now.mono);
        if !rooms.waiting.is_empty() && rooms.reading.is_none() && rested {
            rooms.reading = Some(BTreeMap::new());
            rooms.read_at = Some(now.mono);
            rooms.read.clear();
            self.read_page_of_rooms(None);
        }
    }

    fn read_page_of_rooms(&mut self, after: Option<BareJid>) {
        let query = Query::Rooms { domain: self.site.domain.to_string(), after, max: PAGE };
        self.requests.push(Request::Read(ROOMS, query));
    }

    /// A page of what the store says.
    pub(super) fn rooms_read(&mut self, page: Result<Vec<RoomSummary>, String>, now: Now) {
        let page = match page {
            Ok(page) => page,
            Err(error) => {
                self.rooms.reading = None;
                return tracing::warn!(error, "the list of rooms cannot be read: tried again");
            }
        };
        let next = page.last().filter(|_| page.len() == PAGE).map(|room| room.jid.clone());
        let listed = page.into_iter().filter_map(|room| Some((room.jid, Listed::of(&stored_config(&room.config)?)?)));
        self.rooms.read.extend(listed);
        if next.is_some() {
            return self.read_page_of_rooms(next);
        }
        self.rooms.known = std::mem::take(&mut self.rooms.read);
        self.rooms.complete = true;
        for (room, listed) in self.rooms.reading.take().unwrap_or_default() {
            self.rooms.set(&room, listed);
        }
        for question in std::mem::take(&mut self.rooms.waiting) {
            self.answer_with_rooms(question, now);
        }
    }

    /// Rooms on demand in which nobody has been for long look whether they can end. Those that cannot yet do so again after the same time.
    /// They count no more for whoever was there first.
    fn end_unused(&mut self, now: Now) {
        let Ok(service) = Jid::new(&self.site.domain) else { return };
        let is_due = |room: &Listed| room.empty_since.is_some_and(|since| since.plus(KEPT_EMPTY) <= now.wall);
        let mut unused = Vec::new();
        for (jid, room) in self.rooms.known.iter_mut().filter(|(_, room)| is_due(room)) {
            (room.by, room.empty_since) = (None, Some(now.wall));
            unused.push(jid.clone());
        }
        for room in unused {
            self.route(commands::wake(&service, &room), now);
        }
    }

    /// All rooms: address, title, and who has made it.
    fn all_rooms(&self) -> impl Iterator<Item = (&BareJid, &str, Option<&BareJid>)> {
        let declared = self.registry.rooms().map(|(jid, title)| (jid, title, None));
        let made = self.rooms.known.iter().filter(|(jid, room)| room.made && self.registry.room(jid).is_none());
        declared.chain(made.map(|(jid, room)| (jid, &*room.title, room.by.as_ref())))
    }

    fn answer_with_rooms(&mut self, question: Question, now: Now) {
        self.end_unused(now);
        match question {
            Question::List(asked) => {
                let known = &self.rooms.known;
                let shown = self.all_rooms().filter(|(jid, ..)| !known.get(*jid).is_some_and(|room| room.hidden));
                let named = shown.map(|(jid, title, _)| {
                    (jid.as_str(), if title.is_empty() { jid.node().map_or("", |node| node.as_str()) } else { title })
                });
                let is_shown = |jid: &BareJid| {
                    self.registry.room(jid).is_some() || known.get(jid).is_some_and(|room| !room.hidden)
                };
                let theirs = self.rooms_of_partners(&asked, now).filter(|(jid, _)| !is_shown(jid));
                let answer = service::rooms(&asked, named.chain(theirs.map(|(jid, name)| (jid.as_str(), name))));
                self.send_answer(answer);
            }
            Question::Rooms(asked, from) => {
                let all =
                    self.all_rooms().map(|(jid, title, by)| [jid.as_str(), title, by.map_or("", |by| by.as_str())]);
                let answer = commands::listed(&asked, &from, all);
                self.send_answer(answer);
            }
            Question::Destroy(asked, room, reason) => {
                let known = self.rooms.known.get(&room).is_some_and(|room| room.made);
                self.destroy_room(&asked, &room, &reason, known, now);
            }
            Question::Make { room, by } => {
                let made = if self.registry.room(&room).is_some() {
                    Err("this room is declared and about to come: try again".to_owned())
                } else if let Some(near) = self.declared_room_for(&room) {
                    Err(format!("this site has that room as {near}: join {near}"))
                } else if let Some(why) = self.rooms.refusal(&by, &self.site.limits) {
                    Err(why)
                } else {
                    let config = made_by(&room, by.clone(), &self.site, now);
                    // It counts from now on, however many come at once.
                    self.rooms.set(&room, Listed::of(&config));
                    Ok(crate::apply::new_room(&room, "", Generation(0), Arc::new(config), self.seeds.next()))
                };
                self.host(In::Make { room, by, made }, now);
            }
        }
    }
}
