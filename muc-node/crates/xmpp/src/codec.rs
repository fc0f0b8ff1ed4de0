//! The stream decoder, which turns bytes into stanzas.
//!
//! The decoder is strict wherever two parsers could disagree. Malformed XML, undeclared prefixes, DTDs, comments,
//! processing instructions and invalid UTF-8 all end the stream (RFC 6120 section 11).
//!
//! Input is checked against the [`crate::limits`] before anything is built from it, so untrusted input cannot cause
//! unbounded memory use. The decoder holds only:
//!
//! - one incomplete token ([`HardLimits::token_bytes`]),
//! - the stanza in progress ([`Limits::stanza_bytes`]), and a copy of up to 32 KiB of its federation elements,
//! - the names of the open elements ([`HardLimits::depth`], [`HardLimits::name_bytes`]), and
//! - the input that [`Decoder::next`] has not consumed yet.
//!
//! A stanza that exceeds a soft limit is refused: the decoder skips it, and the stream continues. While it is skipped,
//! only the tokenizer's checks apply, so undeclared prefixes and duplicate attributes in it are not detected.
//! A sequenced stanza from a federated Warren room is not refused. The decoder returns it without its payload instead.
//!
//! [`HardLimits::token_bytes`]: crate::limits::HardLimits::token_bytes
//! [`HardLimits::depth`]: crate::limits::HardLimits::depth
//! [`HardLimits::name_bytes`]: crate::limits::HardLimits::name_bytes

use std::borrow::Cow;

use crate::error::StreamCondition;
use crate::limits::{Limits, Refusal};
use crate::reader::Reader;
use crate::stanza::{ChildRef, Content, Head, Stanza};
use crate::tokens::Tokenizer;

/// An item decoded from a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The stream header.
    Open(StreamHeader),
    /// A stanza.
    Stanza(Stanza),
    /// A top-level element that is not a stanza, such as `stream:features`.
    Nonza(Nonza),
    /// A stanza violated a limit or rule, and was skipped. The stream continues.
    Refused {
        /// The stanza's attributes, as far as they could be read within the limits.
        head: Head,
        /// The limit or rule that the stanza violated.
        reason: Refusal,
    },
    /// The end of the stream, `</stream:stream>`. Nothing follows.
    Close,
}

/// The peer's stream header (RFC 6120 section 4.7). Its attributes have not been validated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamHeader {
    /// The content namespace. The decoder recognises stanzas only in the namespace passed to [`Decoder::new`].
    pub ns: Box<str>,
    /// The `from` attribute, as received.
    pub from: Option<Box<str>>,
    /// The `to` attribute, as received.
    pub to: Option<Box<str>>,
    /// The stream id.
    pub id: Option<Box<str>>,
    /// The XMPP version. Implementations that predate RFC 3920 omit it.
    pub version: Option<Box<str>>,
    /// `xml:lang`.
    pub lang: Option<Box<str>>,
    /// Whether the prefix `db` is declared for dialback (XEP-0220 section 2.1).
    pub xmlns_db: bool,
}

/// A top-level element that is not a stanza.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nonza {
    /// Holds the element as its only child. An element in the stream's content namespace is reported as being in
    /// [`crate::ns::CLIENT`]. This applies, for example, to the `handshake` of XEP-0114.
    pub content: Content,
}

impl Nonza {
    /// The element.
    pub fn element(&self) -> ChildRef<'_> {
        self.content.iter().next().unwrap_or(ChildRef { name: "", ns: "", bytes: b"" })
    }

    /// The element's local name.
    pub fn name(&self) -> &str {
        self.element().name
    }

    /// The element's namespace.
    pub fn ns(&self) -> &str {
        self.element().ns
    }

    /// Whether the element has this name and namespace.
    pub fn is(&self, name: &str, ns: &str) -> bool {
        self.element().is(name, ns)
    }
}

/// A fatal error in the received stream.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{condition}: {text}")]
pub struct StreamFault {
    /// The stream error condition to send to the peer (RFC 6120 section 4.9.3).
    pub condition: StreamCondition,
    /// A description for the peer and the process log.
    pub text: Cow<'static, str>,
}

impl StreamFault {
    /// Creates a fault with a condition and a description.
    pub fn new(condition: StreamCondition, text: impl Into<Cow<'static, str>>) -> Self {
        Self { condition, text: text.into() }
    }
}

/// The receiving half of one stream.
pub struct Decoder {
    tokens: Tokenizer,
    reader: Reader,
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that have been consumed.
    consumed: usize,
    fault: Option<StreamFault>,
}

impl Decoder {
    /// The capacity that the buffer retains while it is empty.
    const RETAINED_BYTES: usize = 64 * 1024;

    /// Creates a decoder for a new stream whose stanzas are in `content_ns`.
    pub fn new(content_ns: &'static str, limits: Limits) -> Self {
        Self::with_reader(Reader::stream(content_ns, limits), limits)
    }

    /// Creates a decoder for a single stanza without a stream header.
    pub(crate) fn fragment(limits: Limits) -> Self {
        Self::with_reader(Reader::fragment(limits), limits)
    }

    fn with_reader(reader: Reader, limits: Limits) -> Self {
        Self { tokens: Tokenizer::new(limits.hard), reader, buffer: Vec::new(), consumed: 0, fault: None }
    }

    /// Appends received bytes. The input may be split at any byte.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.fault.is_some() || self.reader.is_closed() {
            return;
        }
        if self.consumed > 0 {
            self.buffer.drain(..self.consumed);
            self.consumed = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// Decodes the next event, or returns `None` if more input is needed. After an error, every call returns the same
    /// error.
    // This is not an `Iterator`, because the caller feeds more input between items.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Event>, StreamFault> {
        if let Some(fault) = &self.fault {
            return Err(fault.clone());
        }
        let event = self.read();
        if let Err(fault) = &event {
            self.fault = Some(fault.clone());
            self.buffer = Vec::new();
            self.consumed = 0;
        }
        event
    }

    fn read(&mut self) -> Result<Option<Event>, StreamFault> {
        while !self.reader.is_closed() {
            let rest = self.buffer.get(self.consumed..).unwrap_or_default();
            let (used, token) = self.tokens.next(rest)?;
            self.consumed += used;
            self.reader.count_bytes(used)?;
            let Some(token) = token else {
                self.reader.check_buffered(self.buffer.len() - self.consumed)?;
                break;
            };
            if let Some(event) = self.reader.handle_token(token)? {
                return Ok(Some(event));
            }
        }
        // Input after the end of the stream is discarded.
        if self.consumed == self.buffer.len() || self.reader.is_closed() {
            self.buffer.clear();
            self.buffer.shrink_to(Self::RETAINED_BYTES);
            self.consumed = 0;
        }
        Ok(None)
    }

    /// The number of bytes that were fed but not consumed, including those of an incomplete token. It must be zero when
    /// the TLS handshake starts, because no plaintext may follow the STARTTLS negotiation (RFC 6120 section 5.4.3.3).
    pub fn unread(&self) -> usize {
        self.buffer.len() - self.consumed
    }

    /// Expects a new stream on the same connection, for example after SASL (RFC 6120 section 6.4.6). Unconsumed bytes
    /// belong to the new stream.
    pub fn restart(&mut self) {
        self.tokens = Tokenizer::new(self.reader.limits().hard);
        self.reader.restart();
    }

    /// Replaces the limits, for example after the peer has authenticated.
    pub fn set_limits(&mut self, limits: Limits) {
        self.tokens.set_limits(limits.hard);
        self.reader.set_limits(limits);
    }

    /// Releases spare buffer capacity. Call it when the stream is idle.
    pub fn shrink(&mut self) {
        self.tokens.shrink();
        self.buffer.drain(..self.consumed);
        self.consumed = 0;
        self.buffer.shrink_to_fit();
    }
}
