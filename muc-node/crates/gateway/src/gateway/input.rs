//! Handles the elements that a client sends.

use std::time::Duration;

use warren_xmpp::{
    Event, Head, Kind, PresenceType, Refusal, Stanza, StreamCondition, StreamFault, direct, error_reply,
};

use super::{Gateway, binding};
use crate::account::subscription;
use crate::blocking;
use crate::io::{Output, StreamId};
use crate::outgoing::Outgoing;
use crate::routing::{Route, route};
use crate::session::EndReason;

impl Gateway {
    pub(super) fn handle(&mut self, id: StreamId, event: Event, now: Duration) -> Result<(), StreamFault> {
        let Some(stream) = self.streams.get_mut(id.0) else { return Ok(()) };
        match (event, stream.session) {
            (Event::Open(header), _) => stream.open(&header, &self.settings)?,
            (Event::Close, _) => self.end_stream(id, EndReason::Closed, None),
            (Event::Stanza(mut stanza), Some(slot)) => {
                // The recipient does not see the language of this stream (RFC 6120 section 8.1.5).
                stanza.head.lang = stanza.head.lang.or_else(|| stream.language().map(Into::into));
                if stanza.head.kind() == Kind::Message {
                    stream.used_at = now;
                }
                self.handle_stanza(slot, stanza);
            }
            (Event::Refused { head, reason }, Some(slot)) => self.refuse(slot, head, reason),
            (Event::Nonza(nonza), Some(slot)) => {
                let Some(session) = self.sessions.get_mut(slot) else { return Ok(()) };
                self.writable.extend(session.handle_nonza(&nonza, stream, &self.settings, now)?);
                self.awaiting_ack.extend(session.is_ack_requested().then_some(slot));
            }
            (Event::Stanza(stanza), None) => self.handle_unbound_stanza(id, &stanza)?,
            (Event::Nonza(nonza), None) => self.handle_unbound_nonza(id, &nonza, now)?,
            (Event::Refused { .. }, None) => return Err(binding::not_bound()),
        }
        Ok(())
    }

    fn handle_stanza(&mut self, slot: usize, mut stanza: Stanza) {
        let Some(session) = self.sessions.get_mut(slot) else { return };
        let ack = session.track();
        stanza.ack = ack.share();
        let connection = session.id();
        let route = match &session.blocklist {
            Some(list) if blocking::forbids(list, &stanza.head, session.jid(), &self.settings) => {
                stanza.head.from = Some(session.jid().clone().into());
                Route::Handled(blocking::blocked_error(&stanza.head))
            }
            _ => route(stanza, session.jid(), session.login(), &self.settings),
        };
        if !matches!(route, Route::Rooms(_) | Route::Account(_)) {
            ack.acknowledge();
        }
        match route {
            Route::Rooms(stanza) => self.outputs.push_back(Output::Node(direct::Event::Stanza { connection, stanza })),
            Route::Account(request) => self.outputs.push_back(Output::AccountRequest(request)),
            Route::Presence(presence) => self.handle_presence(slot, presence),
            Route::Subscription(request) => {
                let (response, node) = subscription::handle(&request, &mut session.presence);
                self.outputs.extend(node.map(|node| Output::Subscribed(session.jid().clone(), vec![node])));
                if let Some(response) = response {
                    self.reply(slot, &response);
                }
            }
            Route::Response(response) => {
                let Some(nodes) = session.presence.handle_response(&response) else { return };
                let Some(missed) = session.presence.take_missed() else {
                    let fault =
                        StreamFault::new(StreamCondition::Reset, "too much has changed since the login: reconnect");
                    return self.end_session(slot, EndReason::Resync, Some(&fault));
                };
                for event in missed {
                    self.writable.extend(session.push(Outgoing::template(&event.message, &self.usage)));
                }
                if !nodes.is_empty() {
                    self.outputs.push_back(Output::Subscribed(session.jid().clone(), nodes));
                }
            }
            Route::Handled(Some(reply)) => self.reply(slot, &reply),
            Route::Handled(None) => {}
        }
    }

    /// Handles a presence without a recipient, and echoes it (RFC 6121 section 4.2.2).
    fn handle_presence(&mut self, slot: usize, mut presence: Stanza) {
        let Some(session) = self.sessions.get_mut(slot) else { return };
        let connection = session.id();
        let account = session.login().account.clone();
        let was_available = session.presence.is_available();
        let available = presence.head.type_ == PresenceType::Available;
        let query = if available {
            session.presence.set_available(&presence.content, &account)
        } else {
            session.presence.set_unavailable();
            // The node passes it on to the session's rooms (RFC 6121 section 4.6.3).
            let stanza = Stanza::new(presence.head.clone(), presence.content.clone());
            self.outputs.push_back(Output::Node(direct::Event::Stanza { connection, stanza }));
            None
        };
        presence.head.to.clone_from(&presence.head.from);
        self.writable.extend(session.push(Outgoing::stanza(&presence.to_bytes(), &self.usage)));
        if let Some(query) = query {
            self.writable.extend(session.push(Outgoing::template(&query, &self.usage)));
        }
        if available != was_available {
            self.outputs.push_back(Output::Node(direct::Event::Available { connection, available }));
            self.report_reachability(account);
        }
    }

    /// Responds to a stanza that the decoder has skipped.
    fn refuse(&mut self, slot: usize, mut head: Head, reason: Refusal) {
        let Some(session) = self.sessions.get_mut(slot) else { return };
        session.track().acknowledge();
        head.from = Some(session.jid().clone().into());
        self.outputs.push_back(Output::Refused(reason.name()));
        let (type_, condition) = reason.condition();
        if let Some(reply) = error_reply(&head, None, type_, condition, Some(&reason.to_string())) {
            self.reply(slot, &reply);
        }
    }
}
