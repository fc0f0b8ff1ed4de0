//! Assembles XML tokens into stream events, and enforces the limits on each stanza.

use jid::Jid;

use crate::canon::Canonicalizer;
use crate::codec::{Event, Nonza, StreamFault, StreamHeader};
use crate::envelope::Envelope;
use crate::error::StreamCondition;
use crate::limits::{Limits, Refusal};
use crate::names::{Ns, Scopes};
use crate::ns;
use crate::stanza::{Head, Kind, Stanza};
use crate::stanza_type::StanzaType;
use crate::tag::{Attr, Tag};
use crate::tokens::Token;
use crate::xml::Name;

/// The depth of the stream element.
const HEADER_DEPTH: usize = 1;
/// The depth of stanza elements.
const STANZA_DEPTH: usize = 2;
/// The reader's position in the stream.
enum State {
    /// The stream header is not complete.
    Header,
    /// Between stanzas, or in the start tag of a top-level element.
    Between,
    /// In a stanza.
    Stanza(Head),
    /// In a top-level element that is not a stanza.
    Nonza,
    /// Skipping a refused stanza. The head is `None` until the stanza's start tag is complete.
    Skip(Option<Head>, Refusal),
    /// After the end of the stream.
    Closed,
}

/// The parser layer above the tokenizer.
pub(crate) struct Reader {
    content_ns: &'static str,
    limits: Limits,
    state: State,
    scopes: Scopes,
    canon: Canonicalizer,
    /// `None` unless the stream comes from a server, because only a server carries the stanzas of federated rooms.
    envelope: Option<Envelope>,
    tag: Tag,
    /// The number of open elements, including the stream element.
    depth: usize,
    /// The size so far of the current header or stanza.
    bytes: usize,
    /// The number of elements so far in the current stanza.
    elements: usize,
}

impl Reader {
    pub fn stream(content_ns: &'static str, limits: Limits) -> Self {
        Self {
            content_ns,
            limits,
            state: State::Header,
            scopes: Scopes::default(),
            canon: Canonicalizer::default(),
            envelope: (content_ns != ns::CLIENT).then(Envelope::default),
            tag: Tag::default(),
            depth: 0,
            bytes: 0,
            elements: 0,
        }
    }

    /// A reader for a single stanza without a stream header. The default namespace is the stanza namespace.
    pub fn fragment(limits: Limits) -> Self {
        let mut reader = Self { state: State::Between, depth: HEADER_DEPTH, ..Self::stream(ns::CLIENT, limits) };
        // This cannot fail, because there is no earlier declaration to conflict with.
        let _ = reader.scopes.declare(HEADER_DEPTH, None, ns::CLIENT);
        reader
    }

    pub fn restart(&mut self) {
        *self = Self::stream(self.content_ns, self.limits);
    }

    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    pub fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed)
    }

    /// Adds `bytes` to the size of the current header or stanza, and checks that size against the limits. Call this for
    /// each token before calling `handle_token`.
    pub fn count_bytes(&mut self, bytes: usize) -> Result<(), StreamFault> {
        self.bytes += bytes;
        match self.state {
            State::Header if self.bytes > self.limits.hard.header_bytes => {
                Err(policy_violation("the stream header is too long"))
            }
            _ if self.bytes > self.limits.hard.stanza_bytes => {
                Err(policy_violation("a stanza exceeds the hard size limit"))
            }
            State::Stanza(_) | State::Nonza | State::Between if self.bytes > self.limits.stanza_bytes => {
                if self.depth >= STANZA_DEPTH {
                    self.refuse(Refusal::TooBig)?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Checks the buffered bytes of an incomplete token against the header's size limit.
    pub fn check_buffered(&self, bytes: usize) -> Result<(), StreamFault> {
        if matches!(self.state, State::Header) && self.bytes + bytes > self.limits.hard.header_bytes {
            return Err(policy_violation("the stream header is too long"));
        }
        Ok(())
    }

    pub fn handle_token(&mut self, token: Token<'_>) -> Result<Option<Event>, StreamFault> {
        if let Some(envelope) = &mut self.envelope {
            envelope.observe(&token, self.depth == STANZA_DEPTH, &self.limits);
        }
        match token {
            Token::Declaration => Ok(None),
            Token::Open(name) => self.open(name).map(|()| None),
            Token::Attr(name, value) => self.attr(name, &value).map(|()| None),
            Token::OpenEnd => self.finish_start_tag(),
            Token::Text(text) => self.text(&text).map(|()| None),
            Token::Close => Ok(self.close()),
        }
    }

    fn open(&mut self, name: Name<'_>) -> Result<(), StreamFault> {
        self.depth += 1;
        if matches!(self.state, State::Skip(..)) {
            return Ok(());
        }
        self.tag.open(name);
        if self.depth > STANZA_DEPTH {
            self.elements += 1;
            if self.elements > self.limits.elements {
                return self.refuse(Refusal::TooManyElements);
            }
            if self.depth - STANZA_DEPTH > self.limits.depth() {
                return self.refuse(Refusal::TooDeep);
            }
        }
        if name.len() > self.limits.name_bytes {
            return self.refuse(Refusal::NameTooLong);
        }
        Ok(())
    }

    fn attr(&mut self, name: Name<'_>, value: &str) -> Result<(), StreamFault> {
        if let State::Skip(head, _) = &self.state {
            // The stanza is being skipped, but the error reply needs its `from`, `to`, `id` and `type`. Keep collecting
            // them, because they may follow the offending attribute.
            if head.is_none()
                && self.depth == STANZA_DEPTH
                && is_head_attr(name)
                && value.len() <= self.limits.value_bytes
            {
                let known = self.tag.attrs().any(|attr| attr.prefix.is_none() && attr.name == name.local);
                if !known {
                    self.tag.push(name, value);
                }
            }
            return Ok(());
        }
        if self.tag.len() + self.tag.declarations >= self.limits.attributes {
            return self.refuse(Refusal::TooManyAttributes);
        }
        if name.len() > self.limits.name_bytes {
            return self.refuse(Refusal::NameTooLong);
        }
        if value.len() > self.limits.value_bytes {
            return self.refuse(Refusal::ValueTooLong);
        }
        let declared = match name {
            Name { prefix: None, local: "xmlns" } => None,
            Name { prefix: Some("xmlns"), local } => Some(local),
            _ => {
                self.tag.push(name, value);
                return Ok(());
            }
        };
        if self.scopes.len() >= self.limits.declarations {
            return self.refuse(Refusal::TooManyDeclarations);
        }
        self.tag.declarations += 1;
        self.scopes.declare(self.depth, declared, value)
    }

    fn finish_start_tag(&mut self) -> Result<Option<Event>, StreamFault> {
        match &mut self.state {
            State::Skip(head @ None, _) => {
                let kind = Kind::parse(self.tag.name())
                    .ok_or_else(|| policy_violation("a top-level element exceeds the limits"))?;
                *head = Some(read_head(kind, &self.tag).0);
                Ok(None)
            }
            State::Skip(..) | State::Closed => Ok(None),
            State::Header => self.parse_header().map(|header| Some(Event::Open(header))),
            State::Between => {
                let ns = self.scopes.resolve(self.tag.prefix())?;
                let kind = Kind::parse(self.tag.name()).filter(|_| self.scopes.name(ns) == self.content_ns);
                if let Some(kind) = kind {
                    self.canon.resolve_attrs(&self.tag, &self.scopes)?;
                    let (head, addresses_valid) = read_head(kind, &self.tag);
                    self.state = if addresses_valid {
                        State::Stanza(head)
                    } else {
                        State::Skip(Some(head), Refusal::BadAddress)
                    };
                } else {
                    self.state = State::Nonza;
                    self.write_start_tag()?;
                }
                Ok(None)
            }
            State::Stanza(_) | State::Nonza => self.write_start_tag().map(|()| None),
        }
    }

    /// Writes a completed start tag to the stanza's normalised serialisation.
    fn write_start_tag(&mut self) -> Result<(), StreamFault> {
        let ns = self.scopes.resolve(self.tag.prefix())?;
        if ns == Ns::Xml {
            return self.refuse(Refusal::ReservedNamespace);
        }
        self.canon.start(&self.tag, ns, &self.scopes)?;
        self.check_canonical_size()
    }

    /// Checks the size of the stanza's normalised serialisation. It can exceed the received size, for example because
    /// each prefix is replaced by its full namespace.
    fn check_canonical_size(&mut self) -> Result<(), StreamFault> {
        if self.canon.len() > self.limits.stanza_bytes {
            return self.refuse(Refusal::TooBig);
        }
        Ok(())
    }

    fn parse_header(&mut self) -> Result<StreamHeader, StreamFault> {
        let ns = self.scopes.resolve(self.tag.prefix())?;
        if self.scopes.name(ns) != ns::STREAMS {
            return Err(StreamFault::new(
                StreamCondition::InvalidNamespace,
                "the root element is not in the XMPP streams namespace",
            ));
        }
        if self.tag.name() != "stream" {
            return Err(StreamFault::new(StreamCondition::BadFormat, "the root element must be named stream"));
        }
        self.canon.resolve_attrs(&self.tag, &self.scopes)?;
        let mut header = StreamHeader {
            ns: self.scopes.name(self.scopes.resolve(None)?).into(),
            xmlns_db: self.scopes.resolve(Some("db")).is_ok_and(|db| self.scopes.name(db) == ns::DIALBACK),
            ..StreamHeader::default()
        };
        for attr in self.tag.attrs() {
            let slot = match (attr.prefix, attr.name) {
                (None, "from") => &mut header.from,
                (None, "to") => &mut header.to,
                (None, "id") => &mut header.id,
                (None, "version") => &mut header.version,
                (Some("xml"), "lang") => &mut header.lang,
                _ => continue,
            };
            *slot = Some(attr.value.into());
        }
        self.state = State::Between;
        self.reset_counters();
        Ok(header)
    }

    fn text(&mut self, text: &str) -> Result<(), StreamFault> {
        match self.state {
            State::Stanza(_) | State::Nonza => {
                self.canon.text(text);
                self.check_canonical_size()
            }
            State::Between => {
                // Whitespace between stanzas is a keepalive (RFC 6120 section 4.6.1).
                if !text.bytes().all(|b| b.is_ascii_whitespace()) {
                    return Err(StreamFault::new(StreamCondition::BadFormat, "text between stanzas"));
                }
                self.reset_counters();
                Ok(())
            }
            State::Header | State::Skip(..) | State::Closed => Ok(()),
        }
    }

    fn close(&mut self) -> Option<Event> {
        self.scopes.leave(self.depth);
        self.depth = self.depth.saturating_sub(1);
        if self.depth > HEADER_DEPTH {
            if !matches!(self.state, State::Skip(..)) {
                self.canon.end();
            }
            return None;
        }
        if self.depth < HEADER_DEPTH {
            self.state = State::Closed;
            return Some(Event::Close);
        }
        let event = match std::mem::replace(&mut self.state, State::Between) {
            State::Stanza(head) => Some(Event::Stanza(Stanza::new(head, self.canon.finish()))),
            State::Nonza => {
                self.canon.end();
                Some(Event::Nonza(Nonza { content: self.canon.finish() }))
            }
            State::Skip(head, reason) => head.map(|head| {
                let salvaged = self.envelope.as_ref().and_then(|envelope| envelope.salvage(&head, self.limits));
                salvaged.map_or(Event::Refused { head, reason }, Event::Stanza)
            }),
            State::Header | State::Between | State::Closed => None,
        };
        self.reset_counters();
        event
    }

    /// Resets the counters and buffers for the next top-level element.
    fn reset_counters(&mut self) {
        self.bytes = 0;
        self.elements = 0;
        self.tag.shrink();
        if let Some(envelope) = &mut self.envelope {
            envelope.clear();
        }
    }

    /// Skips the rest of the current stanza. If the stream header or a non-stanza element exceeds a limit, the stream
    /// ends instead, because such an element comes from the server itself and not from one of its users.
    fn refuse(&mut self, reason: Refusal) -> Result<(), StreamFault> {
        let head = match std::mem::replace(&mut self.state, State::Between) {
            State::Stanza(head) => Some(head),
            // In the start tag of the stanza itself.
            State::Between => None,
            State::Header => return Err(policy_violation("the stream header exceeds the limits")),
            State::Nonza | State::Skip(..) | State::Closed => {
                return Err(policy_violation("a top-level element exceeds the limits"));
            }
        };
        self.canon.clear();
        // Namespaces are not resolved in a skipped stanza.
        self.scopes.leave(STANZA_DEPTH);
        self.state = State::Skip(head, reason);
        Ok(())
    }
}

fn policy_violation(text: &'static str) -> StreamFault {
    StreamFault::new(StreamCondition::PolicyViolation, text)
}

/// Whether an attribute is still collected from a refused stanza, for use in the error reply.
fn is_head_attr(name: Name<'_>) -> bool {
    name.prefix.is_none() && matches!(name.local, "from" | "to" | "id" | "type")
}

/// Reads a stanza's attributes from its start tag. Also returns whether `from` and `to` are valid JIDs.
fn read_head(kind: Kind, tag: &Tag) -> (Head, bool) {
    let mut head = Head::new(StanzaType::parse(kind, None));
    let mut addresses_valid = true;
    for Attr { prefix, name, value } in tag.attrs() {
        match (prefix, name) {
            (None, "from" | "to") => {
                let jid = Jid::new(value);
                addresses_valid &= jid.is_ok();
                if name == "from" {
                    head.from = jid.ok();
                } else {
                    head.to = jid.ok();
                    let prepared = head.to.as_ref().and_then(Jid::resource).map(jid::ResourceRef::as_str);
                    head.resource_modified =
                        prepared.is_some() && prepared != value.split_once('/').map(|(_, raw)| raw);
                }
            }
            (None, "id") => head.id = Some(value.into()),
            (None, "type") => head.type_ = StanzaType::parse(kind, Some(value)),
            (Some("xml"), "lang") => head.lang = Some(value.into()),
            _ => {}
        }
    }
    (head, addresses_valid)
}
