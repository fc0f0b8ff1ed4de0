//! A user's client: what it believes, and what it makes of what it gets.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_xmpp::{Condition, Kind, PresenceType, Stanza, StanzaError, StanzaType};

use super::queue::{Channel, Event, Line};
use super::{Parcel, World};
use crate::history::{Receipt, Speech, Whisper};
use crate::names::{Domain, MS, Micros, SEC};
use crate::stanza::{codes, is_groupchat, leave, spoken, stamp, stanza_id, text_of_subject, token};

/// What a client believes of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Belief {
    Out,
    /// It has asked to enter, then.
    Joining(Micros),
    In,
}

/// One session of a user.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
#[derive(Debug)]
pub(crate) struct Client {
    pub user: usize,
    pub jid: Jid,
    pub domain: Domain,
    pub site: usize,
    pub room: BareJid,
    /// The server knows the session.
    pub alive: bool,
    /// The connection is gone, the server keeps what comes.
    pub asleep: Option<Vec<Stanza>>,
    pub belief: Belief,
    pub nick: String,
    pub view: BTreeSet<String>,
    /// It has joined again without having left: whom it has been told of since then.
    pub listed: Option<BTreeSet<String>>,
    pub subject: Option<String>,
    /// A join sequence is coming in, up to its subject.
    pub sequence: bool,
    pub renaming: Option<String>,
    pub ping: Option<(String, Micros)>,
    pub pings: u64,
    /// It asked to enter later than to leave.
    pub wants: bool,
    /// When it left last, or left again.
    pub nudged: Micros,
    pub may_leave: bool,
    pub up: Channel,
    pub down: Channel,
}

impl World {
    /// A client sends something.
    pub(super) fn send(&mut self, client: usize, stanza: Stanza) {
        self.trace.line(self.now, || format!("client {}", super::link::show(&stanza)));
        let at = self.now + self.rng.range(MS / 2, 10 * MS);
        let at = self.clients[client].up.push(at, Parcel::of(stanza));
        self.queue.push(at, Event::Wake(Line::Up(client)));
    }

    pub(super) fn arrive_from_client(&mut self, client: usize) {
        let now = self.now;
        let here = &mut self.clients[client];
        if let Some(parcel) = here.up.pop(now).filter(|_| here.alive) {
            let server = here.domain.server();
            self.route(server, parcel);
        }
    }

    pub(super) fn arrive_at_client(&mut self, client: usize) {
        let now = self.now;
        let here = &mut self.clients[client];
        let Some(Parcel { stanza, .. }) = here.down.pop(now).filter(|_| here.alive) else { return };
        match &mut here.asleep {
            Some(kept) => kept.push(stanza),
            None => self.receive(client, &stanza),
        }
    }

    pub(super) fn receive(&mut self, client: usize, stanza: &Stanza) {
        self.trace.line(self.now, || format!("client {} gets {}", self.clients[client].jid, super::link::show(stanza)));
        let from_room = stanza.head.from.as_ref().is_some_and(|from| from.to_bare() == self.clients[client].room);
        if !from_room {
            return;
        }
        match stanza.head.kind() {
            Kind::Presence => self.sees_presence(client, stanza),
            Kind::Message => self.sees_message(client, stanza),
            Kind::Iq => self.sees_answer(client, stanza),
        }
    }

    fn sees_presence(&mut self, client: usize, stanza: &Stanza) {
        let Some(nick) = stanza.head.from.as_ref().and_then(|from| from.resource()).map(|r| r.as_str().to_owned())
        else {
            return;
        };
        let (codes, new) = codes(&stanza.content);
        let own = codes.contains(&110);
        let here = &mut self.clients[client];
        let StanzaType::Presence(type_) = stanza.head.type_ else { return };
        match type_ {
            // An answer that comes late, after an error or a leave: only who still wants in believes it.
            PresenceType::Available if here.belief == Belief::Out && !here.wants => {}
            PresenceType::Available => {
                here.view.insert(nick.clone());
                if let Some(listed) = &mut here.listed {
                    listed.insert(nick.clone());
                }
                if own {
                    let renamed = here.renaming.take().as_ref() == Some(&nick);
                    here.nick = nick;
                    // A change of nick that is told again does not answer a join: who is there has not been said.
                    if !renamed {
                        here.view = here.listed.take().unwrap_or_else(|| std::mem::take(&mut here.view));
                        here.sequence = true;
                        here.belief = Belief::In;
                    }
                }
            }
            PresenceType::Unavailable => {
                here.view.remove(&nick);
                if let Some(listed) = &mut here.listed {
                    listed.remove(&nick);
                }
                if own && codes.contains(&303) {
                    here.renaming = new;
                } else if own {
                    here.belief = Belief::Out;
                    here.view.clear();
                    here.listed = None;
                }
            }
            PresenceType::Error => {
                let conflict =
                    StanzaError::read(&stanza.content).is_some_and(|error| error.condition == Condition::Conflict);
                if matches!(here.belief, Belief::Joining(_)) {
                    here.belief = Belief::Out;
                    if conflict {
                        here.nick.push('_');
                    }
                }
            }
            _ => {}
        }
    }

    /// A client that has left and still gets the room's traffic leaves again.
    fn nudge(&mut self, client: usize) {
        let here = &mut self.clients[client];
        if self.now < here.nudged + 5 * SEC {
            return;
        }
        here.nudged = self.now;
        here.may_leave = true;
        here.wants = false;
        let stanza = leave(&here.jid, &here.room, &here.nick);
        self.send(client, stanza);
    }

    fn sees_message(&mut self, client: usize, stanza: &Stanza) {
        let here = &mut self.clients[client];
        if stanza.head.type_.is_error() {
            let id = stanza.head.id.as_deref().and_then(token);
            if let Some(said) = id.and_then(|token| self.said(token)) {
                said.bounced = true;
            }
            return;
        }
        let nick = stanza.head.from.as_ref().and_then(|from| from.resource()).map(|nick| nick.as_str().to_owned());
        let nick = nick.unwrap_or_default();
        if !is_groupchat(stanza) {
            return self.sees_private(client, nick, stanza);
        }
        if here.belief == Belief::Out {
            self.history.unheard.extend(spoken(&stanza.content).map(|token| (client, token)));
            return self.nudge(client);
        }
        let history = here.sequence;
        let subject = stanza.content.has("subject", warren_xmpp::ns::CLIENT);
        if subject {
            here.sequence = false;
            here.subject = text_of_subject(&stanza.content);
        }
        let Some(said) = spoken(&stanza.content) else { return };
        let Some(id) = stanza_id(stanza, &here.room) else {
            return self.history.broken.push(format!("m{said} is shown without an id"));
        };
        if stanza.head.id.as_deref().and_then(token) != Some(said) || said >= self.history.said.len() {
            return self.history.broken.push(format!("m{said} is shown with another's id"));
        }
        if (self.history.said[said].speech == Speech::Subject) != subject {
            return self.history.broken.push(format!("m{said} is shown as what it is not"));
        }
        if self.history.said[said].session == client {
            self.history.said[said].reflected = true;
        }
        self.trace.mix(said as u64);
        let stamp = stamp(&stanza.content, &self.clients[client].room);
        self.history.receipts.push(Receipt { session: client, token: said, id, nick, stamp, history, at: self.now });
    }

    fn sees_private(&mut self, client: usize, nick: String, stanza: &Stanza) {
        if let Some(token) = spoken(&stanza.content) {
            let heads = self.heads();
            self.history.whispers.push(Whisper { session: client, token, nick, heads });
        }
    }

    /// XEP-0410: these conditions say nothing about being in the room.
    fn sees_answer(&mut self, client: usize, stanza: &Stanza) {
        let here = &mut self.clients[client];
        if here.ping.as_ref().is_none_or(|(id, _)| Some(&**id) != stanza.head.id.as_deref()) {
            return self.sees_consent(stanza);
        }
        here.ping = None;
        let Some(error) = StanzaError::read(&stanza.content).filter(|_| stanza.head.type_.is_error()) else { return };
        let unknown = [
            Condition::ServiceUnavailable,
            Condition::FeatureNotImplemented,
            Condition::ItemNotFound,
            Condition::RemoteServerNotFound,
            Condition::RemoteServerTimeout,
            Condition::RecipientUnavailable,
        ];
        if !unknown.contains(&error.condition) && here.belief == Belief::In {
            here.belief = Belief::Out;
            here.view.clear();
        }
    }
}
