//! A simulated client: its view of the room, and its handling of incoming stanzas.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_xmpp::{Condition, Kind, PresenceType, Stanza, StanzaError, StanzaType};

use super::queue::{Channel, ChannelId, Event};
use super::{Envelope, World};
use crate::history::{MessageKind, PrivateReceipt, Receipt};
use crate::names::{Domain, MS, Micros, SEC};
use crate::stanza::{is_groupchat, leave, message_token, parse_token, stamp, stanza_id, status_codes, subject_text};

/// Whether a client considers itself to be in the room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinState {
    Out,
    /// The client sent a join at this time, and has no response yet.
    Joining(Micros),
    In,
}

/// One session of a user.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[derive(Debug)]
pub(crate) struct Client {
    pub user: usize,
    pub jid: Jid,
    pub domain: Domain,
    pub site: usize,
    pub room: BareJid,
    /// The session exists on its server.
    pub alive: bool,
    /// The stanzas that the server has queued for this client. `Some` only while the client is disconnected but may
    /// still resume its session (XEP-0198).
    pub hibernation_queue: Option<Vec<Stanza>>,
    pub join_state: JoinState,
    pub nick: String,
    pub view: BTreeSet<String>,
    /// The new occupant list that the client collects when it sends another join without having left. It replaces the
    /// current list, `view`, when the client's self-presence arrives.
    pub rejoin_view: Option<BTreeSet<String>>,
    pub subject: Option<String>,
    /// The client is receiving the history that follows its join. The room's subject marks the end of that history.
    pub in_join_sequence: bool,
    pub renaming: Option<String>,
    pub ping: Option<(String, Micros)>,
    pub pings: u64,
    /// The client's last request was a join rather than a leave.
    pub wants_to_join: bool,
    /// No node has read a join since the client last cleared its occupant list, or the join has timed out.
    pub is_join_lost: bool,
    /// When the client last sent a leave.
    pub last_leave_at: Micros,
    pub may_leave: bool,
    pub up: Channel,
    pub down: Channel,
}

impl Client {
    /// Whether the client took a self-presence that was delayed on its way for the response to a join that was lost. The
    /// room cannot know that. The client notices it, because no subject follows (XEP-0045 7.2.15).
    pub fn has_mistaken_join(&self) -> bool {
        self.is_join_lost && self.in_join_sequence
    }
}

impl World {
    /// Sends a stanza from a client to its server.
    pub(super) fn send(&mut self, client: usize, stanza: Stanza) {
        self.trace.line(self.now, || format!("client {}", super::link::format_stanza(&stanza)));
        let at = self.now + self.rng.range(MS / 2, 10 * MS);
        let at = self.clients[client].up.push(at, Envelope::new(stanza));
        self.queue.push(at, Event::Deliver(ChannelId::Up(client)));
    }

    pub(super) fn arrive_from_client(&mut self, client: usize) {
        let now = self.now;
        let session = &mut self.clients[client];
        if let Some(envelope) = session.up.pop(now).filter(|_| session.alive) {
            let server = session.domain.server();
            self.route(server, envelope);
        }
    }

    pub(super) fn arrive_at_client(&mut self, client: usize) {
        let now = self.now;
        let session = &mut self.clients[client];
        let Some(Envelope { stanza, .. }) = session.down.pop(now).filter(|_| session.alive) else { return };
        match &mut session.hibernation_queue {
            Some(queued) => queued.push(stanza),
            None => self.receive(client, &stanza),
        }
    }

    pub(super) fn receive(&mut self, client: usize, stanza: &Stanza) {
        self.trace.line(self.now, || {
            format!("client {} receives {}", self.clients[client].jid, super::link::format_stanza(stanza))
        });
        let from_room = stanza.head.from.as_ref().is_some_and(|from| from.to_bare() == self.clients[client].room);
        if !from_room {
            return;
        }
        match stanza.head.kind() {
            Kind::Presence => self.handle_presence(client, stanza),
            Kind::Message => self.handle_message(client, stanza),
            Kind::Iq if stanza.content.has_ns(warren_xmpp::ns::WARREN_SITES) => self.record_site_list(client, stanza),
            Kind::Iq => self.handle_iq_response(client, stanza),
        }
    }

    fn handle_presence(&mut self, client: usize, stanza: &Stanza) {
        let Some(nick) = stanza.head.from.as_ref().and_then(|from| from.resource()).map(|r| r.as_str().to_owned())
        else {
            return;
        };
        let (codes, new) = status_codes(&stanza.content);
        let is_self = codes.contains(&110);
        let session = &mut self.clients[client];
        let StanzaType::Presence(type_) = stanza.head.type_ else { return };
        match type_ {
            // Ignore a presence that arrives after the client has left. A client whose join failed with an error is
            // also `Out`, but it still wants to join, so the next arm handles its presences.
            PresenceType::Available if session.join_state == JoinState::Out && !session.wants_to_join => {}
            PresenceType::Available => {
                session.view.insert(nick.clone());
                if let Some(rejoin_view) = &mut session.rejoin_view {
                    rejoin_view.insert(nick.clone());
                }
                if is_self {
                    let renamed = session.renaming.take().as_ref() == Some(&nick);
                    session.nick = nick;
                    // A self-presence that confirms a nick change does not complete a join, because no occupant list
                    // precedes it. The room may resend such a presence while the client is joining.
                    if !renamed {
                        session.view = session.rejoin_view.take().unwrap_or_else(|| std::mem::take(&mut session.view));
                        session.in_join_sequence = true;
                        session.join_state = JoinState::In;
                    }
                }
            }
            PresenceType::Unavailable => {
                session.view.remove(&nick);
                if let Some(rejoin_view) = &mut session.rejoin_view {
                    rejoin_view.remove(&nick);
                }
                if is_self && codes.contains(&303) {
                    session.renaming = new;
                } else if is_self {
                    session.join_state = JoinState::Out;
                    session.view.clear();
                    session.rejoin_view = None;
                }
            }
            PresenceType::Error => {
                let condition = StanzaError::read(&stanza.content).map(|error| error.condition);
                let conflict = condition == Some(Condition::Conflict);
                session.is_join_lost |= session.in_join_sequence && condition == Some(Condition::RemoteServerTimeout);
                if matches!(session.join_state, JoinState::Joining(_)) {
                    session.join_state = JoinState::Out;
                    if conflict {
                        session.nick.push('_');
                    }
                }
            }
            _ => {}
        }
    }

    /// Sends another leave for a client that has left but still receives the room's messages. Does so at most once in
    /// five seconds.
    fn repeat_leave(&mut self, client: usize) {
        let session = &mut self.clients[client];
        if self.now < session.last_leave_at + 5 * SEC {
            return;
        }
        session.last_leave_at = self.now;
        session.may_leave = true;
        session.wants_to_join = false;
        let stanza = leave(&session.jid, &session.room, &session.nick);
        self.send(client, stanza);
    }

    fn handle_message(&mut self, client: usize, stanza: &Stanza) {
        let session = &mut self.clients[client];
        if stanza.head.type_.is_error() {
            let id = stanza.head.id.as_deref().and_then(parse_token);
            if let Some(message) = id.and_then(|token| self.sent_message(token)) {
                message.bounced = true;
            }
            return;
        }
        let nick = stanza.head.from.as_ref().and_then(|from| from.resource()).map(|nick| nick.as_str().to_owned());
        let nick = nick.unwrap_or_default();
        if !is_groupchat(stanza) {
            return self.handle_private_message(client, nick, stanza);
        }
        if session.join_state == JoinState::Out {
            self.history.ignored.extend(message_token(&stanza.content).map(|token| (client, token)));
            return self.repeat_leave(client);
        }
        let in_join_history = session.in_join_sequence;
        let subject = stanza.content.has("subject", warren_xmpp::ns::CLIENT);
        if subject {
            session.in_join_sequence = false;
            session.subject = subject_text(&stanza.content);
        }
        let Some(number) = message_token(&stanza.content) else { return };
        let Some(id) = stanza_id(stanza, &session.room) else {
            return self.history.errors.push(format!("m{number} was delivered without a stanza id"));
        };
        if stanza.head.id.as_deref().and_then(parse_token) != Some(number) || number >= self.history.sent.len() {
            return self.history.errors.push(format!("m{number} was delivered with the id of another message"));
        }
        if (self.history.sent[number].kind == MessageKind::Subject) != subject {
            return self.history.errors.push(format!("m{number} was delivered as the wrong kind (message or subject)"));
        }
        if self.history.sent[number].session == client {
            self.history.sent[number].reflected = true;
        }
        self.trace.mix(number as u64);
        let stamp = stamp(&stanza.content, &self.clients[client].room);
        self.history.receipts.push(Receipt {
            session: client,
            token: number,
            id,
            nick,
            stamp,
            in_join_history,
            at: self.now,
        });
    }

    fn handle_private_message(&mut self, client: usize, nick: String, stanza: &Stanza) {
        if let Some(token) = message_token(&stanza.content) {
            let heads = self.log_heads();
            self.history.private_receipts.push(PrivateReceipt { session: client, token, nick, heads });
        }
    }

    /// Handles the response to a self-ping or to an owner's request. A self-ping error means that the client is not in
    /// the room, unless its condition is inconclusive (XEP-0410).
    fn handle_iq_response(&mut self, client: usize, stanza: &Stanza) {
        let session = &mut self.clients[client];
        if session.ping.as_ref().is_none_or(|(id, _)| Some(&**id) != stanza.head.id.as_deref()) {
            return self.handle_admin_response(stanza);
        }
        session.ping = None;
        let Some(error) = StanzaError::read(&stanza.content).filter(|_| stanza.head.type_.is_error()) else { return };
        let inconclusive = [
            Condition::ServiceUnavailable,
            Condition::FeatureNotImplemented,
            Condition::ItemNotFound,
            Condition::RemoteServerNotFound,
            Condition::RemoteServerTimeout,
            Condition::RecipientUnavailable,
        ];
        if !inconclusive.contains(&error.condition) && session.join_state == JoinState::In {
            session.join_state = JoinState::Out;
            session.view.clear();
        }
    }
}
