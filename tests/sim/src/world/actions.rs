//! The random behaviour of users: connecting, joining, sending messages, leaving and disconnecting.

use warren_xmpp::{Condition, ErrorType, IqType};

use super::client::{Client, JoinState};
use super::queue::{Channel, Event};
use super::{Envelope, World};
use crate::history::{MessageKind, SentMessage};
use crate::names::{MS, SEC, full, room};
use crate::plan::Flavour;
use crate::stanza::{Tampering, bounce, is_groupchat, join, leave, rename, self_ping, tamper, user_message};
use crate::user_action::UserAction;

/// A small pool of nicks, so that users sometimes compete for one.
pub(super) const NICKS: [&str; 6] = ["rose", "crow", "jester", "raven", "thistle", "fool"];

impl World {
    /// Connects a new client for a user who has no live one.
    pub(super) fn respawn(&mut self, user: usize) {
        if self.clients.iter().any(|client| client.user == user && client.alive) {
            return;
        }
        let plan = &self.plan.users[user];
        let number = self.clients.len();
        let jid = full(&format!("{}@{}/r{number}", plan.name, plan.domain.name()));
        let nick = match self.rng.index(3) {
            0 => NICKS[self.rng.index(NICKS.len())].to_owned(),
            _ => plan.name.clone(),
        };
        self.clients.push(Client {
            user,
            jid,
            domain: plan.domain,
            site: plan.site,
            room: room(plan.site),
            alive: true,
            hibernation_queue: None,
            join_state: JoinState::Out,
            nick,
            view: std::collections::BTreeSet::new(),
            rejoin_view: None,
            subject: None,
            in_join_sequence: false,
            renaming: None,
            ping: None,
            pings: 0,
            wants_to_join: false,
            is_join_lost: false,
            last_leave_at: 0,
            may_leave: false,
            up: Channel::default(),
            down: Channel::default(),
        });
        self.join_room(number);
        let wait = self.next_action_delay();
        self.schedule_in(wait, Event::Act(number));
    }

    fn next_action_delay(&mut self) -> u64 {
        let mean = self.plan.action_interval;
        self.rng.range(mean / 4, mean * 7 / 4)
    }

    /// Performs a client's next action, and schedules the one after it.
    pub(super) fn act(&mut self, client: usize) {
        if !self.clients[client].alive {
            return;
        }
        let wait = if self.faults_enabled { self.next_action_delay() } else { 20 * SEC };
        self.schedule_in(wait, Event::Act(client));
        if self.clients[client].hibernation_queue.is_some() {
            return;
        }
        match self.clients[client].join_state {
            JoinState::Joining(since) if self.now > since + 15 * SEC => self.join_room(client),
            JoinState::Out if self.faults_enabled && self.rng.percent(60) => self.join_room(client),
            JoinState::Joining(_) | JoinState::Out => {}
            JoinState::In if !self.faults_enabled && self.clients[client].has_mistaken_join() => self.join_room(client),
            JoinState::In if !self.faults_enabled => self.send_self_ping(client),
            JoinState::In if self.plan.users[self.clients[client].user].is_owner && self.rng.percent(25) => {
                self.moderate(client);
            }
            JoinState::In if self.plan.users[self.clients[client].user].misbehaves && self.rng.percent(60) => {
                self.misbehave(client);
            }
            JoinState::In => match self.rng.below(100) {
                0..63 => self.send_message(client, MessageKind::Groupchat),
                63..66 => self.send_message(client, MessageKind::Subject),
                66..74 => self.send_private_message(client),
                74..80 => self.change_nick(client),
                80..84 => self.leave_room(client),
                84..89 => self.disconnect_client(client),
                89..96 => self.send_self_ping(client),
                _ => {}
            },
        }
    }

    pub(super) fn join_room(&mut self, client: usize) {
        let session = &mut self.clients[client];
        session.join_state = JoinState::Joining(self.now);
        session.view.clear();
        session.rejoin_view = None;
        session.renaming = None;
        session.wants_to_join = true;
        session.is_join_lost = true;
        let stanza = join(&session.jid, &session.room, &session.nick);
        self.send(client, stanza);
    }

    pub(super) fn send_message(&mut self, client: usize, kind: MessageKind) {
        self.send_message_with(client, kind, None);
    }

    pub(super) fn send_message_with(&mut self, client: usize, kind: MessageKind, tampering: Option<Tampering>) {
        let (token, heads) = (self.history.sent.len(), self.log_heads());
        let session = &self.clients[client];
        let mut stanza = user_message(&session.jid, &session.room, token, &kind);
        if matches!(kind, MessageKind::Groupchat) && self.plan.is_urgent(token) {
            stanza = crate::stanza::mark_urgent(stanza);
            self.history.urgent.insert(token);
        } else if matches!(kind, MessageKind::Groupchat)
            && self.plan.is_reaction(token)
            && let Some(target) =
                self.history.receipts.iter().rfind(|it| it.session == client && self.history.urgent.contains(&it.token))
        {
            stanza = crate::stanza::add_reaction(stanza, &target.id);
            self.history.reactions.insert(token, target.token);
        }
        if let Some(tampering) = tampering {
            stanza = tamper(stanza, &tampering);
        } else if matches!(kind, MessageKind::Groupchat) {
            stanza = self.attach_file(client, token, stanza);
        }
        if let Some(action) = UserAction::for_message(&kind) {
            self.action_counts.record(action);
        }
        self.history.sent.push(SentMessage {
            kind,
            session: client,
            site: self.clients[client].site,
            heads,
            at: self.now,
            ..SentMessage::default()
        });
        self.send(client, stanza);
    }

    /// Sends a private message to a random local or remote occupant in the client's occupant list.
    pub(super) fn send_private_message(&mut self, client: usize) {
        let session = &self.clients[client];
        let others: Vec<_> = session.view.iter().filter(|nick| **nick != session.nick).cloned().collect();
        if !others.is_empty() {
            let nick = others[self.rng.index(others.len())].clone();
            self.send_message(client, MessageKind::Private(nick));
        }
    }

    fn change_nick(&mut self, client: usize) {
        self.action_counts.record(UserAction::Nick);
        let nick = NICKS[self.rng.index(NICKS.len())];
        let session = &mut self.clients[client];
        if session.nick == nick {
            // With an unchanged nick, this presence is a status update. The room answers with a self-presence but no
            // occupant list, so the client must not treat it as the end of a rejoin.
            session.rejoin_view = None;
        }
        let stanza = rename(&session.jid, &session.room, nick);
        self.send(client, stanza);
    }

    fn leave_room(&mut self, client: usize) {
        let session = &mut self.clients[client];
        let stanza = leave(&session.jid, &session.room, &session.nick);
        session.join_state = JoinState::Out;
        session.wants_to_join = false;
        session.may_leave = true;
        session.last_leave_at = self.now;
        session.view.clear();
        session.rejoin_view = None;
        self.send(client, stanza);
    }

    pub(super) fn send_self_ping(&mut self, client: usize) {
        let session = &mut self.clients[client];
        if session.ping.as_ref().is_some_and(|(_, at)| self.now < *at + 15 * SEC) {
            return;
        }
        session.pings += 1;
        let id = format!("self{}", session.pings);
        let stanza = self_ping(&session.jid, &session.room, &session.nick, &id);
        session.ping = Some((id, self.now));
        self.send(client, stanza);
    }

    /// Disconnects a client. Its server either closes the session, keeps it for resumption (XEP-0198), or drops it
    /// silently.
    fn disconnect_client(&mut self, client: usize) {
        let session = &mut self.clients[client];
        session.may_leave = true;
        let user = session.user;
        match self.rng.below(10) {
            0..5 => self.end_client_session(client, true),
            5..8 => {
                session.hibernation_queue = Some(Vec::new());
                let wait = self.rng.range(2, 25) * SEC;
                return self.schedule_in(wait, Event::EndHibernation(client));
            }
            // This models a server restart, in which the room receives no unavailable presence.
            _ => self.end_client_session(client, false),
        }
        self.schedule_reconnect(user);
    }

    fn schedule_reconnect(&mut self, user: usize) {
        if self.plan.users[user].always_rejoins || self.rng.percent(60) {
            let wait = self.rng.range(500, 15_000) * MS;
            self.schedule_in(wait, Event::Respawn(user));
        }
    }

    fn end_client_session(&mut self, client: usize, notify_room: bool) {
        let session = &mut self.clients[client];
        session.alive = false;
        let present = session.join_state != JoinState::Out;
        session.join_state = JoinState::Out;
        self.trace.line(self.now, || format!("client {} disconnects", self.clients[client].jid));
        let session = &self.clients[client];
        let (server, stanza) = (session.domain.server(), leave(&session.jid, &session.room, &session.nick));
        if notify_room && present {
            self.route(server, Envelope::new(stanza));
        }
    }

    /// Ends the period in which a disconnected client may resume its session (XEP-0198). Either the client resumes, or
    /// the session expires and the server bounces the stanzas that it had queued.
    pub(super) fn end_hibernation(&mut self, client: usize) {
        let resumes = !self.faults_enabled || self.rng.percent(50);
        let session = &mut self.clients[client];
        let Some(queued) = session.hibernation_queue.take() else { return };
        let (server, user) = (session.domain.server(), session.user);
        if resumes {
            for stanza in queued {
                self.receive(client, &stanza);
            }
            return;
        }
        session.alive = false;
        if self.plan.flavours[server] == Flavour::Prosody && !queued.is_empty() {
            // To the node, Prosody's bounces look as if the whole domain were unreachable. The node then resends its
            // unconfirmed messages to all occupants on that domain, who may see duplicates.
            let (site, domain) = (session.site, session.domain);
            self.mark_disturbed(site, Some(domain));
        }
        for stanza in queued {
            let request = stanza.head.type_ == IqType::Get;
            if !request && !is_groupchat(&stanza) {
                continue;
            }
            match self.plan.flavours[server] {
                Flavour::Ejabberd => self.bounce_unknown_session(server, &stanza),
                Flavour::Prosody => {
                    if let Some(error) = bounce(&stanza, None, ErrorType::Cancel, Condition::RecipientUnavailable) {
                        self.route(server, Envelope::new(error));
                    }
                }
            }
        }
        self.end_client_session(client, true);
        self.schedule_reconnect(user);
    }
}
