//! The authenticated streams of one worker thread, and their sessions.
//!
//! The caller owns the sockets. It passes input to [`Gateway::receive`], and calls [`Gateway::write`] for each stream
//! that [`Gateway::take_writable`] names. After each call it handles [`Gateway::poll_output`]. All streams of an account
//! on a node must go to the same gateway, because resumption and the session limit apply within it.

mod binding;
mod input;
mod rebalance;
mod shutdown;
mod timers;

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use slab::Slab;
use warren_model::Blocklists;
use warren_xmpp::direct::{self, ConnectionId, Delivery, GatewayId};
use warren_xmpp::{StreamCondition, StreamFault};

use crate::directory::Directory;
use crate::ended::EndedSessions;
use crate::io::{Flow, Output, Reachability, StreamId};
use crate::negotiation::Authenticated;
use crate::outgoing::{Outgoing, Usage, recipient};
use crate::session::{EndReason, Session};
use crate::settings::Settings;
use crate::stream::Stream;
use crate::{account, blocking};
pub use shutdown::MAX_SHUTDOWN_TIME;

/// The gateway stops reading from a stream while this much output other than stanzas is unwritten.
const MAX_CONTROL_BYTES: usize = 16 << 10;

/// Serves authenticated client streams.
pub struct Gateway {
    settings: Arc<Settings>,
    id: GatewayId,
    port: u8,
    /// The limit on `usage`.
    max_queue_memory: usize,
    usage: Usage,
    streams: Slab<Stream>,
    sessions: Slab<Session>,
    ended: EndedSessions,
    directory: Directory,
    blocklists: Arc<Blocklists>,
    generation: u32,
    writable: Vec<StreamId>,
    /// The deliveries since the last [`Gateway::take_writable`] that will share a write with an earlier one.
    coalesced: usize,
    /// The slots of the sessions that have requested an acknowledgement.
    awaiting_ack: BTreeSet<usize>,
    outputs: VecDeque<Output>,
    swept_at: Duration,
    ticked_at: Duration,
    /// When the sessions end, once the node is shutting down.
    stop_at: Option<Duration>,
}

impl Gateway {
    /// Creates the gateway for the worker at `port` of the node `id`. Its output queues may use `max_queue_memory`
    /// bytes in total.
    pub fn new(settings: Arc<Settings>, id: GatewayId, port: u8, max_queue_memory: usize) -> Self {
        Self {
            settings,
            id,
            port,
            max_queue_memory,
            usage: Usage::default(),
            streams: Slab::default(),
            sessions: Slab::default(),
            ended: EndedSessions::default(),
            directory: Directory::default(),
            blocklists: Arc::default(),
            generation: 0,
            writable: Vec::new(),
            coalesced: 0,
            awaiting_ack: BTreeSet::new(),
            outputs: VecDeque::new(),
            swept_at: Duration::ZERO,
            ticked_at: Duration::ZERO,
            stop_at: None,
        }
    }

    /// Applies new settings to all streams. A change of the users' domain ends them.
    pub fn configure(&mut self, settings: Arc<Settings>) {
        if settings.domain != self.settings.domain {
            self.end_all(EndReason::Revoked, &StreamFault::new(StreamCondition::HostGone, "the domain has changed"));
        }
        for (_, stream) in &mut self.streams {
            stream.wire.set_limits(settings.decoder_limits());
        }
        self.settings = settings;
    }

    /// Replaces the blocklists (XEP-0191) of all accounts.
    pub fn set_blocklists(&mut self, lists: Arc<Blocklists>) {
        for (_, session) in &mut self.sessions {
            session.blocklist = lists.of(&session.login().account).cloned();
        }
        self.blocklists = lists;
    }

    /// Takes over an authenticated stream. It may be closed at once.
    pub fn attach(&mut self, authenticated: Authenticated, now: Duration) -> StreamId {
        let account = authenticated.login.account.clone();
        let is_revoked = self.directory.is_revoked(&authenticated.login, authenticated.connected_at)
            || account.domain().as_str() != &*self.settings.domain;
        let id = StreamId(self.streams.insert(Stream::new(authenticated, now)));
        self.directory.add_stream(&account, id);
        // Each session may have a second stream, with which its client is about to resume it.
        let max_streams = 2 * self.settings.limits.max_sessions_per_account as usize;
        if is_revoked {
            let fault = StreamFault::new(StreamCondition::NotAuthorized, "this login has been revoked");
            self.end_stream(id, EndReason::Revoked, Some(&fault));
        } else if self.directory.streams(&account).len() > max_streams {
            self.outputs.push_back(Output::Refused("maxSessionsPerAccount"));
            let fault = StreamFault::new(StreamCondition::PolicyViolation, "this account has too many connections");
            self.end_stream(id, EndReason::StreamError, Some(&fault));
        } else {
            // The client may have sent its new header without waiting for the result of SASL.
            self.receive(id, &[], now);
        }
        id
    }

    /// Whether the caller may read from a stream.
    pub fn flow(&mut self, id: StreamId, now: Duration) -> Flow {
        let Some(stream) = self.streams.get_mut(id.0) else { return Flow::Backlog };
        let session = stream.session.and_then(|slot| self.sessions.get_mut(slot));
        if self.stop_at.is_some()
            || stream.wire.output_len() > MAX_CONTROL_BYTES
            || session.as_deref().is_some_and(Session::has_backlog)
        {
            Flow::Backlog
        } else if stream.is_throttled(&self.settings, now) || session.is_some_and(Session::is_window_full) {
            // The response to a probe may be among the unread input.
            stream.record_activity(now);
            Flow::Throttled
        } else {
            Flow::Open
        }
    }

    /// Whether a stream has bound or resumed its session.
    pub fn is_bound(&self, id: StreamId) -> bool {
        self.streams.get(id.0).is_some_and(|stream| stream.session.is_some())
    }

    /// Counts bytes that were read from a stream's connection, including any WebSocket framing, for its rate limit.
    pub fn record_read(&mut self, id: StreamId, bytes: usize, now: Duration) {
        if let Some(stream) = self.streams.get_mut(id.0) {
            stream.record_read(bytes, &self.settings, now);
        }
    }

    /// Handles XML from a client.
    pub fn receive(&mut self, id: StreamId, xml: &[u8], now: Duration) {
        let Some(stream) = self.streams.get_mut(id.0) else { return };
        stream.wire.feed(xml);
        while let Some(stream) = self.streams.get_mut(id.0) {
            let handled = match stream.wire.next() {
                Ok(Some(event)) => self.handle(id, event, now),
                Ok(None) => return self.writable.extend((stream.wire.output_len() > 0).then_some(id)),
                Err(fault) => Err(fault),
            };
            if let Err(fault) = handled {
                self.end_stream(id, EndReason::StreamError, Some(&fault));
            }
        }
    }

    /// Reports that a stream's connection has failed. A resumable session remains, and any other session stays in its
    /// rooms for the reconnect grace.
    pub fn connection_lost(&mut self, id: StreamId, now: Duration) {
        self.detach(id, EndReason::ConnectionLost, now);
    }

    /// Reports that the client has closed its connection without ending its stream. A resumable session remains
    /// (XEP-0198 section 7), and any other session leaves its rooms at once.
    pub fn connection_closed(&mut self, id: StreamId, now: Duration) {
        self.detach(id, EndReason::Disconnected, now);
    }

    fn detach(&mut self, id: StreamId, reason: EndReason, now: Duration) {
        let Some(stream) = self.remove_stream(id) else { return };
        self.outputs.push_back(Output::Close(id, Vec::new()));
        if let Some(slot) = stream.session
            && self.sessions.get_mut(slot).is_some_and(|session| !session.detach(now))
        {
            self.end_session(slot, reason, None);
        }
    }

    /// Ends a stream with a stream error, for a fault below the XML layer.
    pub fn fail(&mut self, id: StreamId, fault: &StreamFault) {
        self.end_stream(id, EndReason::StreamError, Some(fault));
    }

    /// Queues the node's output. Deliveries for other ports and for ended sessions are skipped.
    pub fn deliver(&mut self, deliveries: &[Delivery]) {
        for delivery in deliveries {
            match delivery {
                Delivery::Multicast { template, recipients } => {
                    let stanza = Outgoing::template(template, &self.usage);
                    for connection in recipients {
                        self.deliver_to(*connection, &stanza);
                    }
                }
                Delivery::Unicast { connection, stanzas } if connection.port() == self.port => {
                    for stanza in direct::split_stanzas(stanzas) {
                        self.deliver_to(*connection, &Outgoing::stanza(stanza, &self.usage));
                    }
                }
                Delivery::Refusal { connection, error, ack } if connection.port() == self.port => {
                    if self.deliver_to(*connection, &Outgoing::stanza(error, &self.usage)) {
                        ack.acknowledge();
                    }
                }
                Delivery::CutOff => {
                    let fault =
                        StreamFault::new(StreamCondition::Reset, "this node is cut off from its site: reconnect");
                    self.end_all(EndReason::CutOff, &fault);
                }
                Delivery::Resync => {
                    let text = "messages from another node were lost: reconnect to receive them from the archive";
                    self.end_all(EndReason::Resync, &StreamFault::new(StreamCondition::Reset, text));
                }
                Delivery::Unicast { .. } | Delivery::Refusal { .. } | Delivery::Offline { .. } => {}
            }
        }
        self.enforce_memory_limit();
    }

    /// Returns false if the session has ended.
    fn deliver_to(&mut self, connection: ConnectionId, stanza: &Rc<Outgoing>) -> bool {
        let session = self.sessions.get_mut(connection.slot() as usize);
        let Some(session) = session.filter(|session| session.id() == connection) else { return false };
        if session.blocklist.as_ref().is_some_and(|list| blocking::withholds(list, stanza)) {
            // Only a request gets an error. A room would take that of a message for a sign that the client is gone.
            let error = stanza.as_failed_request(&self.settings.service);
            self.outputs.extend(error.map(|error| Output::Node(direct::Event::Reply(error))));
            return true;
        }
        self.coalesced += usize::from(session.is_scheduled());
        self.writable.extend(session.push(Rc::clone(stanza)));
        true
    }

    /// Queues a stanza from the account service: for one session, or for the available sessions of a bare JID. An
    /// [`account::Event`] reaches only those that subscribe to its node.
    pub fn send(&mut self, stanza: &[u8]) {
        let Some(to) = recipient(stanza) else { return };
        let account = to.to_bare();
        let event = account::Event::parse(stanza, &account);
        let invitation = event.as_ref().and_then(|_| account::invitation(stanza, &account));
        let shared = match &event {
            Some(event) => Outgoing::template(&event.message, &self.usage),
            None => Outgoing::stanza(stanza, &self.usage),
        };
        let mut is_delivered = false;
        for slot in self.directory.sessions(&account) {
            let Some(session) = self.sessions.get_mut(*slot) else { continue };
            if let Some(event) = event.as_ref().filter(|_| to.is_bare()) {
                session.presence.keep_if_missed(event);
            }
            let is_addressed = if to.is_bare() { session.presence.is_available() } else { to == *session.jid() };
            if is_addressed && event.as_ref().is_none_or(|event| session.presence.is_subscribed(event.node)) {
                let converted = session.presence.notification_format().convert(stanza);
                let queued = converted.map_or_else(|| Rc::clone(&shared), |it| Outgoing::stanza(&it, &self.usage));
                self.writable.extend(session.push(queued));
                is_delivered = true;
            }
            if is_addressed
                && let Some(invitation) = &invitation
                && session.presence.needs(invitation)
            {
                self.writable.extend(session.push(Outgoing::stanza(&invitation.stanza, &self.usage)));
            }
        }
        if !is_delivered {
            self.outputs.extend(shared.as_account_message().map(Output::Undelivered));
        }
        self.enforce_memory_limit();
    }

    /// Moves the streams that have output to `streams`. It may include streams that have ended. Returns the number of
    /// deliveries that need no write of their own, because an earlier one for the same stream is still waiting.
    pub fn take_writable(&mut self, streams: &mut Vec<StreamId>) -> usize {
        streams.append(&mut self.writable);
        std::mem::take(&mut self.coalesced)
    }

    /// Whether [`Gateway::take_writable`] has a stream.
    pub fn has_writable(&self) -> bool {
        !self.writable.is_empty()
    }

    /// Appends a stream's output until `out` is about `stop` bytes long. Returns whether more remains. If so, the
    /// stream is not reported as writable again, and the caller must call again once the connection accepts more.
    pub fn write(&mut self, id: StreamId, out: &mut Vec<u8>, stop: usize, now: Duration) -> bool {
        let Some(stream) = self.streams.get_mut(id.0) else { return false };
        stream.record_writable(now);
        let start = out.len();
        out.extend(std::mem::take(stream.wire.output()));
        let session = stream.session.and_then(|slot| self.sessions.get_mut(slot));
        let has_more = session.is_some_and(|session| session.write(stream, out, stop, now));
        out.extend(std::mem::take(stream.wire.output()));
        if out.len() > start {
            stream.record_write(has_more, now);
        }
        has_more
    }

    /// The next action for the caller.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Ends the streams and sessions that logged in with `credential`, or all of the account's if it is `None`.
    pub fn revoke(&mut self, account: &BareJid, credential: Option<u64>, text: String, now: Duration) {
        self.directory.revoke(account.clone(), credential, 2 * self.settings.login_timeout, now);
        let fault = StreamFault::new(StreamCondition::NotAuthorized, text);
        for id in self.directory.streams(account).to_vec() {
            if self.streams.get(id.0).is_some_and(|stream| stream.login().is_revoked_by(account, credential)) {
                self.end_stream(id, EndReason::Revoked, Some(&fault));
            }
        }
        for slot in self.directory.sessions(account).to_vec() {
            if self.sessions.get(slot).is_some_and(|session| session.login().is_revoked_by(account, credential)) {
                self.end_session(slot, EndReason::Revoked, Some(&fault));
            }
        }
    }

    /// Ends all streams with a stream error, and all sessions.
    pub fn end_all(&mut self, reason: EndReason, fault: &StreamFault) {
        (0..self.streams.capacity()).for_each(|index| self.end_stream(StreamId(index), reason, Some(fault)));
        (0..self.sessions.capacity()).for_each(|slot| self.end_session(slot, reason, Some(fault)));
    }

    /// The number of sessions, including those that wait for resumption.
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// The memory that the output queues use, in bytes.
    pub fn queue_memory(&self) -> usize {
        self.usage.bytes()
    }

    fn report_reachability(&mut self, account: BareJid) -> Reachability {
        let sessions = self.directory.sessions(&account).iter().filter_map(|slot| self.sessions.get(*slot));
        let best = sessions
            .map(|it| if it.presence.is_available() { Reachability::Available } else { Reachability::Connected })
            .max();
        let reachability = best.unwrap_or(Reachability::Offline);
        self.outputs.push_back(Output::Reachability(account, reachability));
        reachability
    }

    fn reply(&mut self, slot: usize, stanza: &[u8]) {
        if let Some(session) = self.sessions.get_mut(slot) {
            self.writable.extend(session.push(Outgoing::stanza(stanza, &self.usage)));
        }
    }

    /// Ends a stream together with its session.
    fn end_stream(&mut self, id: StreamId, reason: EndReason, fault: Option<&StreamFault>) {
        match self.streams.get(id.0).and_then(|stream| stream.session) {
            Some(slot) => self.end_session(slot, reason, fault),
            None => self.close(id, fault),
        }
    }

    /// Ends a session, and its stream if it has one.
    fn end_session(&mut self, slot: usize, reason: EndReason, fault: Option<&StreamFault>) {
        let Some(mut session) = self.sessions.try_remove(slot) else { return };
        let account = session.login().account.clone();
        self.directory.remove_session(&account, slot);
        self.awaiting_ack.remove(&slot);
        // A client that has closed its stream has read everything, even if it has not acknowledged it.
        let has_lost_output = reason != EndReason::Closed;
        if has_lost_output {
            let errors = session.undelivered().filter_map(|stanza| stanza.as_failed_request(&self.settings.service));
            self.outputs.extend(errors.map(|error| Output::Node(direct::Event::Reply(error))));
        }
        let reconnecting = reason.expects_reconnect();
        self.outputs.push_back(Output::Node(direct::Event::Closed { connection: session.id(), reconnecting }));
        self.outputs.push_back(Output::Ended(session.jid().clone(), reason));
        if self.report_reachability(account) != Reachability::Available && has_lost_output {
            let messages = session.undelivered().filter_map(Outgoing::as_account_message);
            self.outputs.extend(messages.map(Output::Undelivered));
        }
        if let Some(id) = session.stream() {
            if let Some(stream) = self.streams.get_mut(id.0).filter(|_| reason != EndReason::SlowClient) {
                session.write_final(&mut stream.wire);
            }
            self.close(id, fault);
        }
        session.retire(&mut self.ended);
    }

    /// Ends a stream, and leaves its session as it is.
    fn close(&mut self, id: StreamId, fault: Option<&StreamFault>) {
        let Some(mut stream) = self.remove_stream(id) else { return };
        match fault {
            Some(fault) => stream.fail(fault, &self.settings),
            None => stream.wire.end(),
        }
        self.outputs.push_back(Output::Close(id, std::mem::take(stream.wire.output())));
    }

    fn remove_stream(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.streams.try_remove(id.0)?;
        self.directory.remove_stream(&stream.login().account, id);
        Some(stream)
    }
}
