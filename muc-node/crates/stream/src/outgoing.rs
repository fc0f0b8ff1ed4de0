//! A stream that we open to another server (RFC 6120): TLS, then proof of who we are by certificate (XEP-0178) or
//! dialback (XEP-0220). It carries stanzas from us only; theirs come on a stream that they open.
//!
//! There is no clock in here: whoever owns the connection bounds the time until [`Event::Online`].

use std::collections::VecDeque;

use bytes::Bytes;
use data_encoding::BASE64;
use warren_model::S2sConfig;
use warren_xmpp::{
    Content, El, Event as Wired, Limits, Nonza, StreamCondition, StreamError, StreamFault, StreamHeader, ns,
};

use crate::acks::{Acks, Sent};
use crate::close::CloseReason;
use crate::dialback::{DialbackSecrets, element};
use crate::wire::Wire;

/// What the stream is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Stanzas.
    Stanzas,
    /// A question: has this domain made that key for a stream to us?
    Verify {
        /// Id of the stream.
        stream: String,
        /// The key that came on it.
        key: String,
    },
}

/// What an outgoing stream brings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// These bytes must be written.
    Send(Bytes),
    /// TLS begins now; then comes [`Outgoing::secured`].
    StartTls,
    /// The server knows who we are: stanzas may be written.
    Online,
    /// The server has handled this write of [`Outgoing::send`], and all before it.
    Acknowledged(u64),
    /// The answer to [`Purpose::Verify`].
    Verified(bool),
    /// The stream is over: the connection is to be closed. Nothing follows.
    Closed(CloseReason),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The server's stream header has not come.
    Opening,
    Features,
    /// We have asked for TLS.
    Proceed,
    Tls,
    /// We have asked for authentication by certificate.
    External,
    /// We have sent a dialback key.
    Dialback,
    /// We have asked about a key of theirs.
    Verifying,
    Online,
    Closed,
}

/// Stream management (XEP-0198).
enum Management {
    Unavailable,
    Offered,
    Enabled(Sent),
}

/// One stream.
pub struct Outgoing {
    local: String,
    remote: String,
    purpose: Purpose,
    policy: S2sConfig,
    secrets: DialbackSecrets,
    /// There is a certificate to show.
    certificate: bool,
    wire: Wire,
    state: State,
    /// The server's id of this stream.
    id: String,
    encrypted: bool,
    authenticated: bool,
    /// The largest stanza that the server says it takes (XEP-0478).
    max_bytes: Option<usize>,
    management: Management,
    events: VecDeque<Event>,
}

impl Outgoing {
    /// A stream from `local` to `remote`. `certificate`: TLS shows one that is for `local`.
    pub fn new(
        (local, remote): (&str, &str),
        purpose: Purpose,
        policy: S2sConfig,
        secrets: DialbackSecrets,
        certificate: bool,
    ) -> Self {
        Self {
            local: local.to_owned(),
            remote: remote.to_owned(),
            purpose,
            policy,
            secrets,
            certificate,
            wire: Wire::new(ns::SERVER, Limits::default()),
            state: State::Opening,
            id: String::new(),
            encrypted: false,
            authenticated: false,
            max_bytes: None,
            management: Management::Unavailable,
            events: VecDeque::new(),
        }
    }

    /// The bytes to write first.
    pub fn start(&self) -> Bytes {
        Wire::server_header(&self.local, &self.remote, None)
    }

    /// TLS is established. Returns the bytes to write first.
    pub fn secured(&mut self) -> Bytes {
        self.encrypted = true;
        self.restart()
    }

    fn restart(&mut self) -> Bytes {
        self.wire.restart();
        self.state = State::Opening;
        self.start()
    }

    /// The largest stanza that the server says it takes (XEP-0478).
    pub fn max_bytes(&self) -> Option<usize> {
        self.max_bytes
    }

    /// Makes whole stanzas ready to be written; all must pass here. `write`: a number that comes back as [`Event::Acknowledged`], if
    /// the server gives acknowledgements. They are enabled with the first such write.
    pub fn send(&mut self, stanzas: &mut Vec<u8>, write: Option<u64>) {
        match &mut self.management {
            Management::Offered if write.is_some() => {
                let mut sent = Sent::default();
                sent.count(stanzas, write);
                self.management = Management::Enabled(sent);
                stanzas.splice(..0, El::ns("enable", ns::STREAM_MANAGEMENT).to_bytes());
            }
            Management::Enabled(sent) => {
                sent.count(stanzas, write);
                stanzas.extend_from_slice(&sent.request().unwrap_or_default());
            }
            Management::Offered | Management::Unavailable => {}
        }
    }

    /// Takes bytes from the server.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.wire.feed(bytes);
    }

    /// The next event, if there is one.
    pub fn poll(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            if matches!(self.state, State::Closed | State::Tls) {
                return None;
            }
            match self.wire.next() {
                Ok(Some(Wired::Open(header))) => self.opened(&header),
                Ok(Some(Wired::Nonza(nonza))) => self.nonza(&nonza),
                // Nobody says anything on a stream that goes the other way.
                Ok(Some(Wired::Stanza(_) | Wired::Refused { .. })) => {}
                Ok(Some(Wired::Close)) => {
                    self.events.extend(self.wire.end().map(Event::Send));
                    self.closed(CloseReason::ByPeer);
                }
                Ok(None) => return None,
                Err(fault) => self.fault(fault),
            }
        }
    }

    /// Ends the stream in order.
    pub fn close(&mut self) {
        self.events.extend(self.wire.end().map(Event::Send));
        self.closed(CloseReason::Requested);
    }

    /// Whether only its last events are left.
    pub fn is_closed(&self) -> bool {
        self.state == State::Closed
    }

    /// The connection has ended.
    pub fn eof(&mut self) {
        self.closed(CloseReason::Lost);
    }

    fn opened(&mut self, header: &StreamHeader) {
        if &*header.ns != ns::SERVER {
            let text = format!("not a port for servers: its streams are of {}", &*header.ns);
            return self.fault(StreamFault::new(StreamCondition::InvalidNamespace, text));
        }
        header.id.as_deref().unwrap_or_default().clone_into(&mut self.id);
        self.state = State::Features;
        if header.version.is_none() {
            // Before XMPP 1.0 there were no features.
            self.features(&Content::empty());
        }
    }

    fn nonza(&mut self, nonza: &Nonza) {
        let element = nonza.element();
        match (self.state, element.ns, element.name) {
            (_, ns::STREAMS, "error") => {
                let error = StreamError::of(&element);
                let explanation = error.text.unwrap_or_else(|| format!("{} has ended the stream", self.remote));
                self.events.extend(self.wire.end().map(Event::Send));
                self.closed(CloseReason::Error { condition: error.condition, explanation });
            }
            (State::Features, ns::STREAMS, "features") => self.features(&element.children()),
            (State::Proceed, ns::TLS, "proceed") if self.wire.unread() > 0 => {
                // Somebody on the way has put it there, to be taken for what came within TLS.
                self.fault(StreamFault::new(
                    StreamCondition::PolicyViolation,
                    "something came between proceed and TLS",
                ));
            }
            (State::Proceed, ns::TLS, "proceed") => {
                self.state = State::Tls;
                self.events.push_back(Event::StartTls);
            }
            (State::Proceed, ns::TLS, _) => self.refuse("it offers TLS and then refuses it".to_owned()),
            (State::External, ns::SASL, "success") => {
                self.authenticated = true;
                let header = self.restart();
                self.events.push_back(Event::Send(header));
            }
            (State::External, ns::SASL, "failure") => self.dialback("it refuses our certificate"),
            (State::Dialback, ns::DIALBACK, "result") => match element.attr("type").as_deref() {
                Some("valid") => self.online(),
                Some("invalid") => self.refuse(format!(
                    "it has asked back and was told that {} did not open this stream: is the DNS record of {} right?",
                    self.local, self.local
                )),
                _ => self.refuse(format!("it could not ask {} back: {}", self.local, reason(&element.children()))),
            },
            (State::Verifying, ns::DIALBACK, "verify") => match element.attr("type").as_deref() {
                Some(answer @ ("valid" | "invalid")) => {
                    self.events.push_back(Event::Verified(answer == "valid"));
                    self.close();
                }
                _ => self.refuse(format!("it does not say whether a key is its own: {}", reason(&element.children()))),
            },
            (State::Online, ns::STREAM_MANAGEMENT, name) if let Management::Enabled(sent) = &mut self.management => {
                match name {
                    "enabled" | "a" => {
                        let h = element.attr("h").and_then(|h| h.parse().ok()).unwrap_or(0);
                        self.events.extend(sent.handled(h).map(Event::Acknowledged));
                        self.events.extend(sent.request().map(Event::Send));
                    }
                    // Prosody asks a silent stream for a sign of life so.
                    "r" => self.events.push_back(Event::Send(Acks::default().to_bytes())),
                    _ => self.management = Management::Unavailable,
                }
            }
            _ => {}
        }
    }

    fn features(&mut self, features: &Content) {
        // What is said before we have proved who we are is for strangers.
        let limits = features.find("limits", ns::STREAM_LIMITS).filter(|_| self.authenticated);
        let limits = limits.map(|limits| limits.children());
        let max_bytes = limits.as_ref().and_then(|limits| limits.find("max-bytes", ns::STREAM_LIMITS));
        self.max_bytes = max_bytes.and_then(|bytes| bytes.text().parse().ok());
        if !self.encrypted {
            if features.has("starttls", ns::TLS) {
                self.state = State::Proceed;
                return self.events.push_back(Event::Send(El::ns("starttls", ns::TLS).to_bytes()));
            }
            if self.policy.require_tls {
                return self.refuse("it offers no TLS, and requireTls is true".to_owned());
            }
        }
        if let Purpose::Verify { stream, key } = &self.purpose {
            self.state = State::Verifying;
            let question = element("verify", &self.local, &self.remote, &[("id", stream)], key.as_bytes());
            return self.events.push_back(Event::Send(question));
        }
        if self.authenticated {
            if features.has("sm", ns::STREAM_MANAGEMENT) {
                self.management = Management::Offered;
            }
            return self.online();
        }
        let mechanisms = features.find("mechanisms", ns::SASL).map(|offered| offered.children());
        let external = mechanisms.is_some_and(|offered| offered.iter().any(|mechanism| mechanism.text() == "EXTERNAL"));
        if external && self.encrypted && self.certificate && self.policy.external {
            self.state = State::External;
            let name = BASE64.encode(self.local.as_bytes());
            let auth = El::ns("auth", ns::SASL).attr("mechanism", "EXTERNAL").text(&name);
            return self.events.push_back(Event::Send(auth.to_bytes()));
        }
        self.dialback("it does not offer to take a certificate");
    }

    fn dialback(&mut self, instead_of: &str) {
        if !self.policy.dialback {
            return self.refuse(format!("{instead_of}, and mechanisms does not list Dialback"));
        }
        self.state = State::Dialback;
        let key = self.secrets.key(&self.remote, &self.local, &self.id);
        self.events.push_back(Event::Send(element("result", &self.local, &self.remote, &[], key.as_bytes())));
    }

    /// Whether the dialback key has been sent and the server has not responded yet.
    pub fn awaits_dialback(&self) -> bool {
        self.state == State::Dialback
    }

    fn online(&mut self) {
        self.state = State::Online;
        self.events.push_back(Event::Online);
    }

    fn refuse(&mut self, why: String) {
        self.events.extend(self.wire.end().map(Event::Send));
        self.closed(CloseReason::NotAuthenticated(why));
    }

    fn fault(&mut self, fault: StreamFault) {
        self.events.extend(self.wire.fail(fault.condition, &fault.text).map(Event::Send));
        self.closed(CloseReason::Fault(fault));
    }

    fn closed(&mut self, reason: CloseReason) {
        if self.state != State::Closed {
            self.state = State::Closed;
            self.events.push_back(Event::Closed(reason));
        }
    }
}

/// The condition within the error of a dialback element.
fn reason(content: &Content) -> String {
    let conditions = content.find("error", ns::CLIENT).map(|error| error.children());
    let condition = conditions.and_then(|all| all.iter().find(|child| child.name != "text").map(|c| c.name.to_owned()));
    condition.unwrap_or_else(|| "no reason is given".to_owned())
}
