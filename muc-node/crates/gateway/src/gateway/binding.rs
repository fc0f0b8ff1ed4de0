//! An authenticated stream until it has a session: resource binding (RFC 6120 section 7) and resumption (XEP-0198
//! section 5).

use std::time::Duration;

use jid::BareJid;
use warren_xmpp::direct::{self, ConnectionId};
use warren_xmpp::error::error_element;
use warren_xmpp::{
    Condition, El, ErrorType, Head, IqType, Nonza, Stanza, StanzaWriter, StreamCondition, StreamFault, ns,
};
use xmpp_parsers::bind::BindResponse;
use xmpp_parsers::ns::{BIND, CSI};

use super::Gateway;
use crate::io::{Output, StreamId};
use crate::outgoing::Outgoing;
use crate::routing::{find_defect, iq_result};
use crate::session::{EndReason, Session, parse_count, unsupported_element};

const NOT_BOUND: &str = "bind a resource before sending stanzas";

pub(super) fn not_bound() -> StreamFault {
    StreamFault::new(StreamCondition::NotAuthorized, NOT_BOUND)
}

impl Gateway {
    /// Only a request for the server or the client's own account leaves the stream open (RFC 6120 section 7.1).
    pub(super) fn handle_unbound_stanza(&mut self, id: StreamId, stanza: &Stanza) -> Result<(), StreamFault> {
        let Some(stream) = self.streams.get(id.0) else { return Ok(()) };
        let head = &stanza.head;
        let is_local =
            head.to.as_ref().is_none_or(|to| to.as_str() == &*self.settings.domain || *to == stream.login().account);
        if !head.type_.is_iq_request() || !is_local {
            return Err(not_bound());
        }
        if let Some(defect) = find_defect(stanza) {
            self.refuse_unbound(id, head, ErrorType::Modify, Condition::BadRequest, defect);
        } else if head.type_ == IqType::Set && stanza.content.has("bind", BIND) {
            self.bind(id, stanza);
        } else {
            self.refuse_unbound(id, head, ErrorType::Auth, Condition::NotAuthorized, NOT_BOUND);
        }
        Ok(())
    }

    pub(super) fn handle_unbound_nonza(
        &mut self,
        id: StreamId,
        nonza: &Nonza,
        now: Duration,
    ) -> Result<(), StreamFault> {
        match (nonza.name(), nonza.ns()) {
            ("resume", ns::STREAM_MANAGEMENT) => self.resume(id, nonza, now),
            // A client may still respond to a request from its previous stream.
            ("a" | "r", ns::STREAM_MANAGEMENT) | (_, CSI) => {}
            (_, ns::STREAM_MANAGEMENT) => self.send_failed(id, Condition::UnexpectedRequest, None),
            _ => return Err(unsupported_element()),
        }
        Ok(())
    }

    fn refuse_unbound(&mut self, id: StreamId, request: &Head, type_: ErrorType, condition: Condition, text: &str) {
        let Some(stream) = self.streams.get_mut(id.0) else { return };
        let error = error_element(None, type_, condition, Some(text));
        let reply = StanzaWriter::new(IqType::Error).id(request.id.as_deref()).el(error).finish();
        Outgoing::stanza(&reply.bytes, &self.usage).write(stream.wire.framing(), &[], stream.wire.output());
    }

    fn send_failed(&mut self, id: StreamId, condition: Condition, h: Option<u32>) {
        if let Some(stream) = self.streams.get_mut(id.0) {
            stream.wire.send_failed(condition, h);
        }
    }

    fn bind(&mut self, id: StreamId, iq: &Stanza) {
        let Some(login) = self.streams.get(id.0).map(|stream| stream.login().clone()) else { return };
        let has_room = self.make_room_for_session(&login.account);
        let request = Head { from: None, to: None, ..iq.head.clone() };
        let label = iq.content.find("bind", BIND).and_then(|it| Some(it.children().find("resource", BIND)?.text()));
        self.generation = self.generation.wrapping_add(1);
        let slot = self.sessions.vacant_key();
        let connection = ConnectionId::new(self.port, u32::try_from(slot).unwrap_or(u32::MAX), self.generation);
        let resource = direct::resource(&label.unwrap_or_default(), self.id, connection);
        let Some(jid) = login.account.with_resource_str(&resource).ok().filter(|_| has_room) else {
            self.outputs.push_back(Output::Refused("maxSessionsPerAccount"));
            let text = "this account has too many sessions: close another client";
            return self.refuse_unbound(id, &request, ErrorType::Wait, Condition::ResourceConstraint, text);
        };
        let mut session = Session::new(connection, jid.clone(), login.clone(), id, self.usage.clone());
        session.blocklist = self.blocklists.of(&login.account).cloned();
        self.sessions.insert(session);
        if let Some(stream) = self.streams.get_mut(id.0) {
            stream.session = Some(slot);
        }
        self.directory.add_session(&login.account, slot);
        self.reply(slot, &iq_result(&request, Some(El::typed(BindResponse { jid: jid.clone() }))));
        self.outputs.push_back(Output::Node(direct::Event::Opened { connection, jid: jid.clone() }));
        self.outputs.push_back(Output::Bound(jid, login));
    }

    /// Returns whether the account may have another session. At the limit, a session without a stream makes way.
    fn make_room_for_session(&mut self, account: &BareJid) -> bool {
        let slots = self.directory.sessions(account);
        if slots.len() < self.settings.limits.max_sessions_per_account as usize {
            return true;
        }
        let detached =
            slots.iter().copied().find(|slot| self.sessions.get(*slot).is_some_and(|it| it.stream().is_none()));
        detached.map(|slot| self.end_session(slot, EndReason::ConnectionLost, None)).is_some()
    }

    fn resume(&mut self, id: StreamId, request: &Nonza, now: Duration) {
        let Some(stream) = self.streams.get_mut(id.0) else { return };
        let (Some(previd), Some(h)) = (request.element().attr("previd"), parse_count(request)) else {
            return stream.wire.send_failed(Condition::BadRequest, None);
        };
        let mut slots = self.directory.sessions(&stream.login().account).iter().copied();
        let slot = slots.find(|slot| self.sessions.get(*slot).is_some_and(|it| it.has_resumption_id(&previd)));
        let Some((slot, session)) = slot.and_then(|slot| Some((slot, self.sessions.get_mut(slot)?))) else {
            let handled = self.ended.handled(&previd, &stream.login().account);
            return stream.wire.send_failed(Condition::ItemNotFound, handled);
        };
        // Revoking a credential ends the sessions that it has begun, so a session cannot change its credential.
        if session.login() != stream.login() {
            return stream.wire.send_failed(Condition::ItemNotFound, session.handled());
        }
        let previous = session.stream();
        let replaced = StreamFault::new(StreamCondition::Conflict, "the client has reconnected");
        if !session.resume(id, h, now) {
            stream.wire.send_failed(Condition::ItemNotFound, session.handled());
            return self.end_session(slot, EndReason::ConnectionLost, Some(&replaced));
        }
        stream.session = Some(slot);
        self.writable.extend(session.poll_ack());
        self.awaiting_ack.insert(slot);
        if let Some(previous) = previous {
            self.close(previous, Some(&replaced));
        }
    }
}
