//! An incoming server-to-server stream (RFC 6120). It accepts stanzas only from domains that have authenticated on it,
//! by certificate (XEP-0178) or dialback (XEP-0220).
//!
//! The state machine has no timers. The caller must limit the time until [`Incoming::is_authenticated`] is true.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use data_encoding::{BASE64, HEXLOWER};
use sha2::{Digest, Sha256};
use warren_model::S2sConfig;
use warren_xmpp::error::SaslCondition;
use warren_xmpp::{
    ChildRef, Condition, El, ErrorType, Event as Decoded, HardLimits, Head, Limits, Nonza, Refusal, Stanza,
    StreamCondition, StreamFault, StreamHeader, error_reply, ns,
};

use crate::acks::InboundAcks;
use crate::close::CloseReason;
use crate::dialback::{DialbackSecrets, element, normalize_domain};
use crate::wire::Wire;

/// Maximum number of domains that may authenticate on one stream.
const MAX_DOMAINS: usize = 100;
/// The stream is closed after this many failed authentication attempts.
const MAX_AUTH_FAILURES: usize = 5;

/// An event on an incoming stream.
#[derive(Debug)]
pub enum Event {
    /// These bytes must be written.
    Send(Bytes),
    /// The caller must flush its output, perform the TLS handshake and then call [`Incoming::tls_established`].
    StartTls,
    /// The caller must ask the domain to verify a dialback key, and pass the result to
    /// [`Incoming::complete_verification`].
    Verify {
        /// The claimed domain.
        from: Box<str>,
        /// Id of this stream.
        stream: String,
        /// The dialback key.
        key: String,
    },
    /// A stanza from an authenticated domain to the service's domain.
    Stanza(Stanza),
    /// A stanza was refused. The stream continues.
    Refused {
        /// The limit or rule that the stanza violated.
        reason: Refusal,
        /// The error reply, if any, which the caller must send on an outgoing stream.
        reply: Option<Bytes>,
    },
    /// The stream has ended, and the caller must close the connection. This is the last event.
    Closed(CloseReason),
}

/// The result of verifying a dialback key with the claimed domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The domain confirmed the key.
    Valid,
    /// The domain denied the key.
    Invalid,
    /// The domain could not be reached.
    Unreachable,
    /// No verification was attempted, because the domain is not allowed to authenticate by dialback.
    Refused,
}

/// Checks whether the peer's TLS certificate is valid for a domain.
pub type CertificateCheck = Box<dyn Fn(&str) -> bool + Send>;

/// The state machine of one incoming stream.
pub struct Incoming {
    domain: Box<str>,
    policy: S2sConfig,
    limits: Limits,
    secrets: DialbackSecrets,
    /// Whether STARTTLS can be offered.
    offers_tls: bool,
    wire: Wire,
    /// The secret from which the id of each stream on the connection derives.
    seed: [u8; 16],
    streams: u32,
    /// The unverified `from` attribute of the stream header.
    from: Option<Box<str>>,
    state: State,
    certificate: Option<CertificateCheck>,
    authenticated: BTreeSet<Box<str>>,
    /// The domains whose [`Event::Verify`] has no result yet.
    verifying: BTreeSet<Box<str>>,
    failures: usize,
    /// Set once the remote server has enabled acknowledgements (XEP-0198).
    acks: Option<InboundAcks>,
    /// A stanza arrived after this side had sent its closing tag, and was dropped without an acknowledgement. The
    /// remote server will bounce that stanza to its sender.
    dropped_stanza: bool,
    events: VecDeque<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Opening,
    Open,
    /// Input is not decoded until the TLS handshake is complete.
    Tls,
    Closed,
}

impl Incoming {
    /// Creates a stream that serves `domain`.
    ///
    /// `limits` apply after authentication, `offers_tls` enables STARTTLS, and `seed` must be random.
    pub fn new(
        domain: &str,
        policy: S2sConfig,
        limits: Limits,
        secrets: DialbackSecrets,
        offers_tls: bool,
        seed: [u8; 16],
    ) -> Self {
        Self {
            domain: domain.into(),
            policy,
            limits,
            secrets,
            offers_tls,
            wire: Wire::new(ns::SERVER, unauthenticated_limits()),
            seed,
            streams: 0,
            from: None,
            state: State::Opening,
            certificate: None,
            authenticated: BTreeSet::new(),
            verifying: BTreeSet::new(),
            failures: 0,
            acks: None,
            dropped_stanza: false,
            events: VecDeque::new(),
        }
    }

    /// Reports that the TLS handshake is complete, and restarts the stream.
    pub fn tls_established(&mut self, certificate: CertificateCheck) {
        self.certificate = Some(certificate);
        self.restart();
    }

    fn restart(&mut self) {
        self.wire.restart();
        self.state = State::Opening;
    }

    /// Buffers bytes from the remote server.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.wire.feed(bytes);
    }

    /// Whether at least one domain has authenticated.
    pub fn is_authenticated(&self) -> bool {
        !self.authenticated.is_empty()
    }

    /// The domain that the last stream header named as its sender. It is not verified.
    pub fn claimed_domain(&self) -> Option<Box<str>> {
        self.from.as_deref().and_then(normalize_domain)
    }

    /// The domains that have authenticated.
    pub fn authenticated_domains(&self) -> impl Iterator<Item = &str> {
        self.authenticated.iter().map(|domain| &**domain)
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
                Ok(Some(Decoded::Stanza(_) | Decoded::Refused { .. }))
                    if self.acks.is_some() && self.wire.is_ended() =>
                {
                    self.dropped_stanza = true;
                }
                Ok(Some(Decoded::Stanza(mut stanza))) => match self.check_addresses(&stanza.head) {
                    Ok(()) => {
                        stanza.ack = self.acks.as_mut().map_or_default(InboundAcks::track);
                        return Some(Event::Stanza(stanza));
                    }
                    Err(fault) => self.fail(fault),
                },
                // One user's invalid stanza must not end a stream that all users of the server share.
                Ok(Some(Decoded::Refused { head, reason })) if self.is_authenticated() => {
                    self.acks.iter_mut().for_each(|acks| acks.track().acknowledge());
                    return Some(self.refusal_event(&head, reason));
                }
                Ok(Some(Decoded::Refused { reason, .. })) => {
                    self.fail(StreamFault::new(StreamCondition::NotAuthorized, reason.to_string()));
                }
                Ok(Some(Decoded::Open(_) | Decoded::Nonza(_))) if self.wire.is_ended() => {}
                Ok(Some(Decoded::Open(header))) => self.handle_header(header),
                Ok(Some(Decoded::Nonza(nonza))) => self.handle_nonza(&nonza),
                Ok(Some(Decoded::Close)) => {
                    self.events.extend(self.wire.end().map(Event::Send));
                    self.set_closed(if self.dropped_stanza { CloseReason::Lost } else { CloseReason::ByPeer });
                }
                Ok(None) => return None,
                Err(fault) => self.fail(fault),
            }
        }
    }

    /// Whether any stanza is unacknowledged. If so, the caller should call [`Incoming::acknowledge`] soon.
    pub fn has_unacknowledged(&self) -> bool {
        !self.wire.is_ended() && self.acks.as_ref().is_some_and(|acks| !acks.is_empty())
    }

    /// Acknowledges the stanzas that were handled since the last acknowledgement. If the node has lost a stanza, this
    /// ends the stream, so that the remote server resends or bounces it.
    pub fn acknowledge(&mut self) {
        if let Some(acks) = &mut self.acks
            && acks.advance()
        {
            self.events.push_back(Event::Send(acks.to_bytes()));
        }
        if self.has_unacknowledged() && self.acks.as_ref().is_some_and(InboundAcks::is_stuck) {
            self.fail(StreamFault::new(StreamCondition::Reset, "a stanza could not be handled: send it again"));
        }
    }

    /// Starts a graceful close.
    ///
    /// Stanzas are still accepted until the remote server closes its stream. If acknowledgements (XEP-0198) are
    /// enabled, such stanzas are dropped instead. They can no longer be acknowledged, so the server treats them as
    /// undelivered.
    pub fn close(&mut self) {
        self.acknowledge();
        self.events.extend(self.wire.end().map(Event::Send));
    }

    /// Fails the stream because no domain authenticated in time.
    pub fn time_out(&mut self) {
        self.fail(StreamFault::new(StreamCondition::ConnectionTimeout, "authentication timed out"));
    }

    /// Ends the stream because a new one would offer different features (RFC 6120 section 4.9.3.16).
    pub fn reset(&mut self) {
        self.fail(StreamFault::new(StreamCondition::Reset, "the link profile has changed"));
    }

    /// Reports that the connection has ended.
    pub fn eof(&mut self) {
        self.set_closed(CloseReason::Lost);
    }

    /// Whether TLS is established.
    pub fn is_encrypted(&self) -> bool {
        self.certificate.is_some()
    }

    fn handle_header(&mut self, header: StreamHeader) {
        self.streams += 1;
        self.state = State::Open;
        self.from.clone_from(&header.from);
        let id = self.id();
        let to = header.from.as_deref().unwrap_or_default();
        self.events.push_back(Event::Send(Wire::server_header(&self.domain, to, Some(&id))));
        if &*header.ns != ns::SERVER {
            return self.fail(StreamFault::new(
                StreamCondition::InvalidNamespace,
                "this port accepts only server-to-server streams",
            ));
        }
        if header.to.is_some_and(|to| normalize_domain(&to).as_ref() != Some(&self.domain)) {
            let text = format!("only {} is served here", self.domain);
            return self.fail(StreamFault::new(StreamCondition::HostUnknown, text));
        }
        if header.version.is_some() {
            self.send_features();
        }
    }

    /// The current stream's id. The first one is sent before TLS, so no id may reveal another (RFC 6120 section 4.7.3).
    fn id(&self) -> String {
        HEXLOWER
            .encode(&Sha256::new().chain_update(self.seed).chain_update(self.streams.to_be_bytes()).finalize()[..16])
    }

    fn send_features(&mut self) {
        let mut features = Vec::new();
        if self.offers_tls && !self.is_encrypted() {
            let required = self.policy.require_tls.then(|| El::ns("required", ns::TLS));
            features.push(El::ns("starttls", ns::TLS).children(required));
        }
        let claimed = self.from.as_deref().and_then(normalize_domain);
        if !self.is_authenticated() && self.policy.external && claimed.is_some_and(|from| self.has_certificate(&from)) {
            let external = El::ns("mechanism", ns::SASL).text("EXTERNAL");
            features.push(El::ns("mechanisms", ns::SASL).child(external));
        }
        if self.may_authenticate() && self.policy.dialback {
            features.push(El::ns("dialback", ns::DIALBACK_FEATURE).child(El::ns("errors", ns::DIALBACK_FEATURE)));
        }
        if self.is_authenticated() {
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

    /// Whether the TLS policy allows authentication to start.
    fn may_authenticate(&self) -> bool {
        self.is_encrypted() || !self.policy.require_tls
    }

    fn has_certificate(&self, domain: &str) -> bool {
        self.certificate.as_ref().is_some_and(|certificate| certificate(domain))
    }

    fn handle_nonza(&mut self, nonza: &Nonza) {
        let element = nonza.element();
        match (element.ns, element.name) {
            (ns::TLS, "starttls") if self.offers_tls && !self.is_encrypted() => {
                if self.wire.unread() > 0 {
                    let text = "unexpected data between starttls and the TLS handshake";
                    return self.fail(StreamFault::new(StreamCondition::PolicyViolation, text));
                }
                self.state = State::Tls;
                self.events.push_back(Event::Send(El::ns("proceed", ns::TLS).to_bytes()));
                self.events.push_back(Event::StartTls);
            }
            (ns::STREAMS, "error") => {
                self.events.extend(self.wire.end().map(Event::Send));
                self.set_closed(CloseReason::ByPeer);
            }
            (ns::SASL | ns::DIALBACK, _) if !self.may_authenticate() => {
                self.fail(StreamFault::new(StreamCondition::PolicyViolation, "TLS is required first"));
            }
            (ns::SASL, "auth") => self.handle_sasl_external(&element),
            (ns::DIALBACK, "result") if element.attr("type").is_none() => self.handle_dialback_request(&element),
            (ns::DIALBACK, "verify") if element.attr("type").is_none() => self.handle_verify_request(&element),
            (ns::STREAM_MANAGEMENT, "enable") if self.is_authenticated() && self.acks.is_none() => {
                self.acks = Some(InboundAcks::default());
                self.events.push_back(Event::Send(El::ns("enabled", ns::STREAM_MANAGEMENT).to_bytes()));
            }
            (ns::STREAM_MANAGEMENT, "r") if let Some(acks) = &mut self.acks => {
                acks.advance();
                self.events.push_back(Event::Send(acks.to_bytes()));
            }
            _ if self.is_authenticated() => {}
            _ => self.fail(StreamFault::new(StreamCondition::NotAuthorized, "authentication is required first")),
        }
    }

    /// Handles SASL EXTERNAL (XEP-0178), which authenticates a domain that the certificate covers. It works once per
    /// stream, so further domains must use dialback.
    fn handle_sasl_external(&mut self, auth: &ChildRef<'_>) {
        let text = auth.text();
        let claimed = match text.trim() {
            "" | "=" => self.from.as_deref().map(str::to_owned),
            encoded => BASE64.decode(encoded.as_bytes()).ok().and_then(|name| String::from_utf8(name).ok()),
        };
        let claimed = claimed.as_deref().and_then(normalize_domain);
        let mechanism = auth.attr("mechanism");
        let external = self.policy.external && !self.is_authenticated() && mechanism.as_deref() == Some("EXTERNAL");
        let authenticated = claimed.filter(|from| external && !self.is_blocked(from) && self.has_certificate(from));
        if let Some(from) = authenticated {
            self.events.push_back(Event::Send(El::ns("success", ns::SASL).to_bytes()));
            self.mark_authenticated(from);
            self.restart();
        } else {
            let failure = El::ns("failure", ns::SASL).child(El::typed(SaslCondition::NotAuthorized));
            self.events.push_back(Event::Send(failure.to_bytes()));
            self.record_auth_failure();
        }
    }

    fn is_blocked(&self, domain: &str) -> bool {
        self.policy.blocked.contains(domain)
    }

    /// Handles a request to authenticate a domain by dialback (XEP-0220 section 2.2.1).
    fn handle_dialback_request(&mut self, result: &ChildRef<'_>) {
        let from = result.attr("from").unwrap_or_default().into_owned();
        let to = result.attr("to").unwrap_or_default();
        if normalize_domain(&to).as_ref() != Some(&self.domain) {
            return self.reject_dialback(&from, Condition::ItemNotFound);
        }
        // Use only the normalised domain from here on. In the DNS, the unnormalised spelling could belong to an
        // attacker, whose server would then be asked to verify the key.
        let Some(from) = normalize_domain(&from) else { return self.reject_dialback(&from, Condition::JidMalformed) };
        if self.is_blocked(&from) || !self.policy.dialback {
            self.reject_dialback(&from, Condition::Forbidden);
        } else if self.authenticated.contains(&from) {
            self.complete_verification(&from, Verdict::Valid);
        } else if self.verifying.contains(&from) {
            // Some servers repeat the request. The pending verification answers both.
        } else if self.authenticated.len() + self.verifying.len() >= MAX_DOMAINS {
            self.reject_dialback(&from, Condition::ResourceConstraint);
        } else if self.has_certificate(&from) {
            // The certificate already authenticates the domain, so no dialback connection is needed (XEP-0344).
            self.complete_verification(&from, Verdict::Valid);
        } else {
            self.verifying.insert(from.clone());
            self.events.push_back(Event::Verify { from, stream: self.id(), key: result.text().trim().to_owned() });
        }
    }

    /// Reports the result of an [`Event::Verify`].
    pub fn complete_verification(&mut self, from: &str, verdict: Verdict) {
        self.verifying.remove(from);
        if self.state != State::Open || self.wire.is_ended() {
            return;
        }
        let type_ = match verdict {
            Verdict::Valid => "valid",
            Verdict::Invalid => "invalid",
            Verdict::Unreachable => return self.reject_dialback(from, Condition::RemoteServerNotFound),
            Verdict::Refused => return self.reject_dialback(from, Condition::Forbidden),
        };
        self.events.push_back(Event::Send(element("result", &self.domain, from, &[("type", type_)], b"")));
        if verdict == Verdict::Valid {
            self.mark_authenticated(from.into());
        } else {
            self.record_auth_failure();
        }
    }

    fn reject_dialback(&mut self, from: &str, condition: Condition) {
        let error = dialback_error(condition);
        self.events.push_back(Event::Send(element("result", &self.domain, from, &[("type", "error")], &error)));
        self.record_auth_failure();
    }

    /// Handles another server's request to verify a dialback key that claims the service's domain (XEP-0220 section
    /// 2.3).
    fn handle_verify_request(&mut self, request: &ChildRef<'_>) {
        let [from, to, id] = ["from", "to", "id"].map(|name| request.attr(name).unwrap_or_default());
        let (type_, error) = if normalize_domain(&to).as_ref() != Some(&self.domain) {
            ("error", dialback_error(Condition::ItemNotFound))
        } else if self.secrets.verify_key(request.text().trim(), &from, &to, &id) {
            ("valid", Bytes::new())
        } else {
            ("invalid", Bytes::new())
        };
        self.events.push_back(Event::Send(element("verify", &to, &from, &[("id", &id), ("type", type_)], &error)));
    }

    /// Replaces the dialback secrets after a rotation.
    pub fn set_secrets(&mut self, secrets: DialbackSecrets) {
        self.secrets = secrets;
    }

    fn mark_authenticated(&mut self, domain: Box<str>) {
        self.authenticated.insert(domain);
        self.wire.set_limits(self.limits);
    }

    fn record_auth_failure(&mut self) {
        self.failures += 1;
        if self.failures >= MAX_AUTH_FAILURES {
            self.fail(StreamFault::new(StreamCondition::NotAuthorized, "too many failed authentication attempts"));
        }
    }

    /// Checks that a stanza's addresses are allowed on this stream (RFC 6120 sections 4.9.3.7 and 4.9.3.9).
    fn check_addresses(&self, head: &Head) -> Result<(), StreamFault> {
        let fault = |condition, text: &'static str| Err(StreamFault::new(condition, text));
        if !self.is_authenticated() {
            return fault(StreamCondition::NotAuthorized, "received a stanza before authentication");
        }
        match (&head.from, &head.to) {
            (Some(from), _) if !self.authenticated.contains(from.domain().as_str()) => {
                fault(StreamCondition::InvalidFrom, "the sender's domain is not authenticated on this stream")
            }
            (Some(_), Some(to)) if to.domain().as_str() == &*self.domain => Ok(()),
            _ => fault(StreamCondition::ImproperAddressing, "a stanza needs a sender and a recipient on this service"),
        }
    }

    fn refusal_event(&self, head: &Head, reason: Refusal) -> Event {
        let (type_, condition): (ErrorType, _) = reason.condition();
        let text = reason.to_string();
        let reply = self
            .check_addresses(head)
            .ok()
            .and_then(|()| error_reply(head, Some(&self.domain), type_, condition, Some(&text)));
        Event::Refused { reason, reply }
    }

    fn fail(&mut self, fault: StreamFault) {
        // A stream error must be preceded by a stream header (RFC 6120 section 4.9.1.2).
        if self.state == State::Opening && !self.wire.is_ended() {
            self.events.push_back(Event::Send(Wire::server_header(&self.domain, "", Some(&self.id()))));
        }
        self.events.extend(self.wire.fail(fault.condition.clone(), &fault.text).map(Event::Send));
        self.set_closed(CloseReason::Fault(fault));
    }

    fn set_closed(&mut self, reason: CloseReason) {
        if self.state != State::Closed {
            self.state = State::Closed;
            self.events.push_back(Event::Closed(reason));
        }
    }
}

fn dialback_error(condition: Condition) -> Bytes {
    El::new("error").attr("type", "cancel").child(warren_xmpp::error::condition_element(condition)).to_bytes()
}

/// The strict limits that apply until a domain has authenticated.
fn unauthenticated_limits() -> Limits {
    let hard =
        HardLimits { header_bytes: 4096, stanza_bytes: 16 << 10, depth: 16, token_bytes: 4096, name_bytes: 4096 };
    Limits { depth: 8, elements: 32, stanza_bytes: 8 << 10, hard, ..Limits::default() }
}
