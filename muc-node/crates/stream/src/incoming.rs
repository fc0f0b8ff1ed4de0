//! A stream that another server opens to us (RFC 6120). It carries stanzas of the domains that have proved themselves
//! on it, by certificate (XEP-0178) or dialback (XEP-0220), and of nobody else.
//!
//! There is no clock in here: whoever owns the connection bounds the time until [`Incoming::is_proved`].

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use data_encoding::BASE64;
use warren_model::S2sConfig;
use warren_xmpp::{
    ChildRef, Condition, El, ErrorType, Event as Wired, HardLimits, Head, Limits, Nonza, Pending, Refusal, Stanza,
    StreamCondition, StreamFault, StreamHeader, error_reply, ns,
};

use crate::acks::Acks;
use crate::close::CloseReason;
use crate::dialback::{DialbackSecrets, domain, element};
use crate::wire::Wire;

/// Domains that may prove themselves on one stream.
const DOMAINS: usize = 100;
/// Attempts to prove something that may fail on one stream.
const FAILURES: usize = 5;

/// What an incoming stream brings.
#[derive(Debug)]
pub enum Event {
    /// These bytes must be written.
    Send(Bytes),
    /// TLS begins once everything is written; then comes [`Incoming::secured`].
    StartTls,
    /// Has this domain made this key for this stream? The answer is [`Incoming::verified`].
    Verify {
        /// The domain.
        from: Box<str>,
        /// Id of this stream.
        stream: String,
        /// The key.
        key: String,
    },
    /// A stanza to our domain, from one that has proved itself.
    Stanza(Stanza),
    /// A stanza that was not taken; the stream goes on.
    Refused {
        /// What was wrong.
        why: Refusal,
        /// The error to its sender, which goes on a stream of ours.
        reply: Option<Bytes>,
    },
    /// The stream is over: the connection is to be closed. Nothing follows.
    Closed(CloseReason),
}

/// What a domain has said about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is its own.
    Valid,
    /// It is not.
    Invalid,
    /// The domain could not be asked.
    Unreachable,
    /// It was not asked: its word is not enough.
    Refused,
}

/// Whether the certificate that the other side has shown is good for a domain.
pub type Certificate = Box<dyn Fn(&str) -> bool + Send>;

/// One stream.
pub struct Incoming {
    domain: Box<str>,
    policy: S2sConfig,
    limits: Limits,
    secrets: DialbackSecrets,
    /// TLS can be offered.
    tls: bool,
    wire: Wire,
    /// Unguessable; each stream on the connection adds a number.
    seed: String,
    streams: u32,
    /// Who opens the stream, as it says.
    from: Option<Box<str>>,
    state: State,
    certificate: Option<Certificate>,
    proved: BTreeSet<Box<str>>,
    /// Domains whose [`Event::Verify`] has no answer yet.
    asked: BTreeSet<Box<str>>,
    failures: usize,
    /// The other server wants to know what was handled.
    acks: Option<Acks>,
    /// It has sent something that was not taken, as our side had ended: it gives that back to whoever sent it.
    returned: bool,
    events: VecDeque<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Opening,
    Open,
    /// Nothing is read until TLS is there.
    Tls,
    Closed,
}

impl Incoming {
    /// A stream to `domain`. `limits` are for those who have proved themselves; `tls`: it can be offered; `seed`: random
    /// bits.
    pub fn new(
        domain: &str,
        policy: S2sConfig,
        limits: Limits,
        secrets: DialbackSecrets,
        tls: bool,
        seed: [u8; 16],
    ) -> Self {
        Self {
            domain: domain.into(),
            policy,
            limits,
            secrets,
            tls,
            wire: Wire::new(ns::SERVER, strangers()),
            seed: format!("{:032x}", u128::from_be_bytes(seed)),
            streams: 0,
            from: None,
            state: State::Opening,
            certificate: None,
            proved: BTreeSet::new(),
            asked: BTreeSet::new(),
            failures: 0,
            acks: None,
            returned: false,
            events: VecDeque::new(),
        }
    }

    /// TLS is established.
    pub fn secured(&mut self, certificate: Certificate) {
        self.certificate = Some(certificate);
        self.restart();
    }

    fn restart(&mut self) {
        self.wire.restart();
        self.state = State::Opening;
    }

    /// Takes bytes from the other server.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.wire.feed(bytes);
    }

    /// Whether some domain has proved itself.
    pub fn is_proved(&self) -> bool {
        !self.proved.is_empty()
    }

    /// The domains that have.
    pub fn proved(&self) -> impl Iterator<Item = &str> {
        self.proved.iter().map(|domain| &**domain)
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
                Ok(Some(Wired::Stanza(_) | Wired::Refused { .. })) if self.acks.is_some() && self.wire.is_ended() => {
                    self.returned = true;
                }
                Ok(Some(Wired::Stanza(mut stanza))) => match self.judge(&stanza.head) {
                    Ok(()) => {
                        stanza.pending = Pending(self.acks.as_mut().map(Acks::count));
                        return Some(Event::Stanza(stanza));
                    }
                    Err(fault) => self.fault(fault),
                },
                // One user's malformed address does not end the stream of everybody.
                Ok(Some(Wired::Refused { head, why })) if self.is_proved() => {
                    // Nothing more will come of it.
                    self.acks.as_mut().map(Acks::count);
                    return Some(self.refused(&head, why));
                }
                Ok(Some(Wired::Refused { why, .. })) => {
                    self.fault(StreamFault::new(StreamCondition::NotAuthorized, why.to_string()));
                }
                Ok(Some(Wired::Open(_) | Wired::Nonza(_))) if self.wire.is_ended() => {}
                Ok(Some(Wired::Open(header))) => self.opened(header),
                Ok(Some(Wired::Nonza(nonza))) => self.nonza(&nonza),
                Ok(Some(Wired::Close)) => {
                    self.events.extend(self.wire.end().map(Event::Send));
                    self.closed(if self.returned { CloseReason::Lost } else { CloseReason::ByPeer });
                }
                Ok(None) => return None,
                Err(fault) => self.fault(fault),
            }
        }
    }

    /// Whether something is not acknowledged: then [`Incoming::acknowledge`] is to be called soon.
    pub fn is_behind(&self) -> bool {
        !self.wire.is_ended() && self.acks.as_ref().is_some_and(|acks| !acks.is_empty())
    }

    /// Acknowledges what was handled since the last time.
    pub fn acknowledge(&mut self) {
        if let Some(acks) = &mut self.acks
            && acks.rise()
        {
            self.events.push_back(Event::Send(acks.to_bytes()));
        }
    }

    /// Ends our side of the stream in order. What the other server sends before it ends its own still comes, unless it waits
    /// for acknowledgements: then it knows that this was not taken.
    pub fn close(&mut self) {
        self.acknowledge();
        self.events.extend(self.wire.end().map(Event::Send));
    }

    /// No domain has proved itself in time.
    pub fn time_out(&mut self) {
        self.fault(StreamFault::new(StreamCondition::ConnectionTimeout, "authentication has taken too long"));
    }

    /// The connection has ended.
    pub fn eof(&mut self) {
        self.closed(CloseReason::Lost);
    }

    /// Whether TLS is established.
    pub fn is_encrypted(&self) -> bool {
        self.certificate.is_some()
    }

    fn opened(&mut self, header: StreamHeader) {
        self.streams += 1;
        self.state = State::Open;
        self.from.clone_from(&header.from);
        let id = self.id();
        let to = header.from.as_deref().unwrap_or_default();
        self.events.push_back(Event::Send(Wire::server_header(&self.domain, to, Some(&id))));
        if &*header.ns != ns::SERVER {
            return self.fault(StreamFault::new(StreamCondition::InvalidNamespace, "this port is for servers"));
        }
        if header.to.is_some_and(|to| domain(&to).as_ref() != Some(&self.domain)) {
            let text = format!("only {} is served here", self.domain);
            return self.fault(StreamFault::new(StreamCondition::HostUnknown, text));
        }
        if header.version.is_some() {
            self.features();
        }
    }

    fn id(&self) -> String {
        format!("{}-{}", self.seed, self.streams)
    }

    fn features(&mut self) {
        let mut features = Vec::new();
        if self.tls && !self.is_encrypted() {
            let required = self.policy.require_tls.then(|| El::ns("required", ns::TLS));
            features.push(El::ns("starttls", ns::TLS).children(required));
        }
        let claimed = self.from.as_deref().and_then(domain);
        if !self.is_proved() && self.policy.external && claimed.is_some_and(|from| self.has_certificate(&from)) {
            let external = El::ns("mechanism", ns::SASL).text("EXTERNAL");
            features.push(El::ns("mechanisms", ns::SASL).child(external));
        }
        if self.may_prove() && self.policy.dialback {
            features.push(El::ns("dialback", ns::DIALBACK_FEATURE).child(El::ns("errors", ns::DIALBACK_FEATURE)));
        }
        if self.is_proved() {
            features.push(El::ns("sm", ns::STREAM_MANAGEMENT));
        }
        let bytes = El::ns("max-bytes", ns::STREAM_LIMITS).text(&self.limits.stanza_bytes.to_string());
        features.push(El::ns("limits", ns::STREAM_LIMITS).child(bytes));
        let mut out = b"<stream:features>".to_vec();
        for feature in features {
            out.extend_from_slice(&feature.to_bytes());
        }
        out.extend_from_slice(b"</stream:features>");
        self.events.push_back(Event::Send(out.into()));
    }

    /// Whether anything may be proved yet.
    fn may_prove(&self) -> bool {
        self.is_encrypted() || !self.policy.require_tls
    }

    fn has_certificate(&self, domain: &str) -> bool {
        self.certificate.as_ref().is_some_and(|certificate| certificate(domain))
    }

    fn nonza(&mut self, nonza: &Nonza) {
        let element = nonza.element();
        match (element.ns, element.name) {
            (ns::TLS, "starttls") if self.tls && !self.is_encrypted() => {
                if self.wire.unread() > 0 {
                    let text = "something came between starttls and TLS";
                    return self.fault(StreamFault::new(StreamCondition::PolicyViolation, text));
                }
                self.state = State::Tls;
                self.events.push_back(Event::Send(El::ns("proceed", ns::TLS).to_bytes()));
                self.events.push_back(Event::StartTls);
            }
            (ns::STREAMS, "error") => {
                self.events.extend(self.wire.end().map(Event::Send));
                self.closed(CloseReason::ByPeer);
            }
            (ns::SASL | ns::DIALBACK, _) if !self.may_prove() => {
                self.fault(StreamFault::new(StreamCondition::PolicyViolation, "TLS is required first"));
            }
            (ns::SASL, "auth") => self.external(&element),
            (ns::DIALBACK, "result") if element.attr("type").is_none() => self.result(&element),
            (ns::DIALBACK, "verify") if element.attr("type").is_none() => self.verify(&element),
            (ns::STREAM_MANAGEMENT, "enable") if self.is_proved() && self.acks.is_none() => {
                self.acks = Some(Acks::default());
                self.events.push_back(Event::Send(El::ns("enabled", ns::STREAM_MANAGEMENT).to_bytes()));
            }
            (ns::STREAM_MANAGEMENT, "r") if let Some(acks) = &mut self.acks => {
                acks.rise();
                self.events.push_back(Event::Send(acks.to_bytes()));
            }
            _ if self.is_proved() => {}
            _ => self.fault(StreamFault::new(StreamCondition::NotAuthorized, "authentication comes first")),
        }
    }

    /// XEP-0178: whoever the certificate is good for. Once on a stream; others prove themselves by dialback.
    fn external(&mut self, auth: &ChildRef<'_>) {
        let text = auth.text();
        let claimed = match text.trim() {
            "" | "=" => self.from.as_deref().map(str::to_owned),
            encoded => BASE64.decode(encoded.as_bytes()).ok().and_then(|name| String::from_utf8(name).ok()),
        };
        let claimed = claimed.as_deref().and_then(domain);
        let mechanism = auth.attr("mechanism");
        let external = self.policy.external && !self.is_proved() && mechanism.as_deref() == Some("EXTERNAL");
        let proved = claimed.filter(|from| external && !self.is_blocked(from) && self.has_certificate(from));
        if let Some(from) = proved {
            self.events.push_back(Event::Send(El::ns("success", ns::SASL).to_bytes()));
            self.prove(from);
            self.restart();
        } else {
            let failure = El::ns("failure", ns::SASL).child(El::ns("not-authorized", ns::SASL));
            self.events.push_back(Event::Send(failure.to_bytes()));
            self.failed();
        }
    }

    fn is_blocked(&self, domain: &str) -> bool {
        self.policy.blocked.contains(domain)
    }

    /// A domain wants to prove itself by dialback (XEP-0220 section 2.2.1).
    fn result(&mut self, result: &ChildRef<'_>) {
        let from = result.attr("from").unwrap_or_default().into_owned();
        let to = result.attr("to").unwrap_or_default();
        if domain(&to).as_ref() != Some(&self.domain) {
            return self.unproved(&from, Condition::ItemNotFound);
        }
        // From here on only the prepared name counts: the one as it was sent may belong to somebody else in the DNS.
        let Some(from) = domain(&from) else { return self.unproved(&from, Condition::JidMalformed) };
        if self.is_blocked(&from) || !self.policy.dialback {
            self.unproved(&from, Condition::Forbidden);
        } else if self.proved.contains(&from) {
            self.verified(&from, Verdict::Valid);
        } else if self.asked.contains(&from) {
            // The one answer is for both: servers repeat themselves.
        } else if self.proved.len() + self.asked.len() >= DOMAINS {
            self.unproved(&from, Condition::ResourceConstraint);
        } else if self.has_certificate(&from) {
            // Need not be asked back (XEP-0344).
            self.verified(&from, Verdict::Valid);
        } else {
            self.asked.insert(from.clone());
            self.events.push_back(Event::Verify { from, stream: self.id(), key: result.text().trim().to_owned() });
        }
    }

    /// What became of [`Event::Verify`].
    pub fn verified(&mut self, from: &str, verdict: Verdict) {
        self.asked.remove(from);
        if self.state != State::Open || self.wire.is_ended() {
            return;
        }
        let type_ = match verdict {
            Verdict::Valid => "valid",
            Verdict::Invalid => "invalid",
            Verdict::Unreachable => return self.unproved(from, Condition::RemoteServerNotFound),
            Verdict::Refused => return self.unproved(from, Condition::Forbidden),
        };
        self.events.push_back(Event::Send(element("result", &self.domain, from, &[("type", type_)], b"")));
        if verdict == Verdict::Valid {
            self.prove(from.into());
        } else {
            self.failed();
        }
    }

    fn unproved(&mut self, from: &str, condition: Condition) {
        let error = dialback_error(condition);
        self.events.push_back(Event::Send(element("result", &self.domain, from, &[("type", "error")], &error)));
        self.failed();
    }

    /// Another server asks whether a key is ours (XEP-0220 section 2.3).
    fn verify(&mut self, question: &ChildRef<'_>) {
        let [from, to, id] = ["from", "to", "id"].map(|name| question.attr(name).unwrap_or_default());
        let (type_, error) = if domain(&to).as_ref() != Some(&self.domain) {
            ("error", dialback_error(Condition::ItemNotFound))
        } else if self.secrets.is_key(question.text().trim(), &from, &to, &id) {
            ("valid", Bytes::new())
        } else {
            ("invalid", Bytes::new())
        };
        self.events.push_back(Event::Send(element("verify", &to, &from, &[("id", &id), ("type", type_)], &error)));
    }

    /// There is a newer secret.
    pub fn renew(&mut self, secrets: DialbackSecrets) {
        self.secrets = secrets;
    }

    fn prove(&mut self, domain: Box<str>) {
        self.proved.insert(domain);
        self.wire.set_limits(self.limits);
    }

    fn failed(&mut self) {
        self.failures += 1;
        if self.failures >= FAILURES {
            self.fault(StreamFault::new(StreamCondition::NotAuthorized, "too many attempts"));
        }
    }

    /// Whether a stanza with these addresses may come on this stream (RFC 6120 sections 4.9.3.7 and 4.9.3.9).
    fn judge(&self, head: &Head) -> Result<(), StreamFault> {
        let fault = |condition, text: &'static str| Err(StreamFault::new(condition, text));
        if !self.is_proved() {
            return fault(StreamCondition::NotAuthorized, "a stanza before authentication");
        }
        match (&head.from, &head.to) {
            (Some(from), _) if !self.proved.contains(from.domain().as_str()) => {
                fault(StreamCondition::InvalidFrom, "the domain in from has not proved itself on this stream")
            }
            (Some(_), Some(to)) if to.domain().as_str() == &*self.domain => Ok(()),
            _ => fault(StreamCondition::ImproperAddressing, "a stanza needs from, and a to that is served here"),
        }
    }

    fn refused(&self, head: &Head, why: Refusal) -> Event {
        let (type_, condition): (ErrorType, _) = why.condition();
        let text = why.to_string();
        let reply =
            self.judge(head).ok().and_then(|()| error_reply(head, Some(&self.domain), type_, condition, Some(&text)));
        Event::Refused { why, reply }
    }

    fn fault(&mut self, fault: StreamFault) {
        // An error needs a stream to be in (RFC 6120 section 4.9.1.2).
        if self.state == State::Opening && !self.wire.is_ended() {
            self.events.push_back(Event::Send(Wire::server_header(&self.domain, "", Some(&self.id()))));
        }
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

fn dialback_error(condition: Condition) -> Bytes {
    El::new("error").attr("type", "cancel").child(warren_xmpp::error::condition_element(condition)).to_bytes()
}

/// What those may send who have proved nothing.
fn strangers() -> Limits {
    let hard =
        HardLimits { header_bytes: 4096, stanza_bytes: 16 << 10, depth: 16, token_bytes: 4096, name_bytes: 4096 };
    Limits { depth: 8, elements: 32, stanza_bytes: 8 << 10, hard, ..Limits::default() }
}
