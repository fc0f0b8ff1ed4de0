//! The state machine of one connection: the exchange of hellos, and the choice and dispatch of frames.

use bytes::Bytes;
use jid::DomainPart;
use warren_xmpp::error::drop_oversized;
use warren_xmpp::{Limits, Refusal, Stanza};

use crate::control::{Control, Hello, HelloOptions};
use crate::deflate::Deflater;
use crate::error::{DecodeError, EncodeError};
use crate::frame::{self, Frame, FrameReader, MAX_FRAME_BYTES, MAX_UNAUTHENTICATED_FRAME_BYTES};
use crate::markup::{self, MAX_VALUES};
use crate::tables::{ID_WINDOW, MAX_IDS, Tables};
use crate::{MAX_XML_BYTES, VERSION, expand, fallback, parse, template};

/// Every server must accept stanzas of this size (RFC 6120 section 13.12), so a lower limit in a hello is ignored.
const MIN_STANZA_LIMIT_BYTES: usize = 10_000;
/// The maximum number of ids that may be numbered beyond the count that the peer has reported.
///
/// The peer references only the [`ID_WINDOW`] newest ids that it has received, but those references may be in transit
/// for any length of time. This limit ensures that the id table still holds every id that they can name.
const MAX_UNREPORTED_IDS: u64 = MAX_IDS as u64 - ID_WINDOW;
/// The number of newly received ids after which their count is reported, together with the next stanza.
const ID_REPORT_INTERVAL: u64 = 1024;
/// The length to which the texts of a `close` frame are cut, because they end up in the log and the status.
const MAX_CLOSE_CHARS: usize = 300;

/// An item decoded from the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The peer's hello. Its version and its `to` have been checked.
    Hello(Hello),
    /// A stanza from the peer's domain to this service's domain.
    Stanza(Stanza),
    /// A stanza was refused. The connection continues.
    Refused {
        /// The limit or rule that the stanza violated.
        reason: Refusal,
        /// The error reply, if any, which the caller must send to the peer.
        reply: Option<Bytes>,
    },
    /// A frame that manages the connection.
    Control(Control),
}

/// The encoder and the decoder of one connection.
///
/// The two directions share one value, because a stanza can reference a message id that arrived from the peer. Frames
/// must be written in the order in which they were encoded, and none may be omitted.
pub struct Codec {
    local: Box<str>,
    /// The peer's domain. It is empty until either side has sent its hello.
    remote: Box<str>,
    limits: Limits,
    hello_sent: bool,
    /// The stanza size limit from the peer's hello, once that has arrived.
    peer_limit: Option<usize>,
    authenticated: bool,
    sent: Tables,
    received: Tables,
    /// The count of sent ids that the peer last reported.
    ids_confirmed: u64,
    /// The count of received ids that was last reported to the peer.
    ids_reported: u64,
    deflater: Deflater,
    frames: FrameReader,
    error: Option<DecodeError>,
}

impl Codec {
    /// Creates the codec of a new connection for the service domain `local`. `limits` apply to received stanzas.
    pub fn new(local: &str, limits: Limits) -> Self {
        Self {
            local: local.into(),
            remote: Box::default(),
            limits,
            hello_sent: false,
            peer_limit: None,
            authenticated: false,
            sent: Tables::default(),
            received: Tables::default(),
            ids_confirmed: 0,
            ids_reported: 0,
            deflater: Deflater::default(),
            frames: FrameReader::default(),
            error: None,
        }
    }

    /// Appends the hello for the domain `remote`. The side that dialled calls this first, and the other side calls it
    /// after [`Event::Hello`].
    pub fn encode_hello(&mut self, remote: &str, options: HelloOptions, out: &mut Vec<u8>) {
        self.remote = remote.into();
        self.hello_sent = true;
        let hello = frame::Hello {
            version: VERSION,
            from: self.local.to_string(),
            to: remote.to_owned(),
            max_stanza_bytes: self.limits.stanza_bytes.min(MAX_XML_BYTES) as u64,
            generation: options.generation,
        };
        Frame::Hello(hello).write(out);
    }

    /// Reports that the peer's domain is authenticated. Until then, frames must be small and a stanza is an error.
    pub fn set_authenticated(&mut self) {
        self.authenticated = true;
    }

    /// Like [`Self::encode_stanza`], for one serialised stanza.
    pub fn encode_xml(&mut self, xml: &[u8], out: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_stanza(&Stanza::parse(xml)?, out)
    }

    /// Appends the frame for a stanza. The peer's hello need not have arrived.
    ///
    /// A stanza above the peer's size limit is replaced as on an ordinary stream, if [`drop_oversized`] has a
    /// replacement for it.
    pub fn encode_stanza(&mut self, stanza: &Stanza, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        if !self.hello_sent {
            return Err(EncodeError::NoHello);
        }
        let from = stanza.head.from.as_ref().filter(|from| from.domain().as_str() == &*self.local);
        let to = stanza.head.to.as_ref().filter(|to| to.domain().as_str() == &*self.remote);
        let (from, to) = from.zip(to).ok_or(EncodeError::Address)?;
        let xml = stanza.to_bytes();
        let limit = self.peer_limit.unwrap_or(MAX_XML_BYTES);
        if xml.len() > limit {
            let replacement = drop_oversized(&xml, limit);
            if replacement.is_empty() {
                return Err(EncodeError::TooLarge { bytes: xml.len(), limit });
            }
            return self.encode_xml(&replacement, out);
        }

        if self.received.ids.count() - self.ids_reported >= ID_REPORT_INTERVAL {
            self.ids_reported = self.received.ids.count();
            Frame::IdsReceived(self.ids_reported).write(out);
        }
        let numbered = self.sent.ids.count() + MAX_VALUES as u64 <= self.ids_confirmed + MAX_UNREPORTED_IDS;
        let fmuc = markup::fmuc_range(stanza, &xml);
        let room_start = fmuc.as_ref().map_or(xml.len(), |fmuc| fmuc.start);
        let body = str::from_utf8(&xml).ok().and_then(|xml| markup::split(xml, room_start)).and_then(|split| {
            let input = template::Input { from, to, split, numbered };
            template::encode(&input, &mut self.sent, &self.received.ids, &mut self.deflater)
        });
        let frame = match body {
            Some(body) if numbered => Frame::Stanza(body),
            Some(body) => Frame::UnnumberedStanza(body),
            None => Frame::Xml(fallback::compress(&xml, fmuc, &mut self.deflater)),
        };
        frame.write(out);
        Ok(())
    }

    /// Buffers received bytes, which may be split anywhere. The buffer stays bounded if the caller calls
    /// [`Self::next`] until it returns `None` before it feeds more.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.error.is_none() {
            self.frames.feed(bytes);
        }
    }

    /// The number of bytes that were fed but not decoded.
    pub fn unread(&self) -> usize {
        self.frames.unread()
    }

    /// Decodes the next event, or returns `None` if more input is needed. After an error, every call returns the same
    /// error.
    #[expect(clippy::should_implement_trait, reason = "the caller feeds more input between items")]
    pub fn next(&mut self) -> Result<Option<Event>, DecodeError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        self.read().inspect_err(|error| {
            self.error = Some(error.clone());
            self.frames = FrameReader::default();
        })
    }

    fn read(&mut self) -> Result<Option<Event>, DecodeError> {
        let limit = if self.authenticated { MAX_FRAME_BYTES } else { MAX_UNAUTHENTICATED_FRAME_BYTES };
        while let Some(frame) = self.frames.next(limit)? {
            if let Some(event) = self.handle_frame(frame)? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    fn handle_frame(&mut self, frame: Frame) -> Result<Option<Event>, DecodeError> {
        let event = match frame {
            Frame::Hello(hello) => Event::Hello(self.handle_hello(hello)?),
            Frame::Close(frame::Close { condition, text }) => {
                let shorten = |text: String| text.chars().take(MAX_CLOSE_CHARS).collect();
                Event::Control(Control::Close { condition: shorten(condition), text: shorten(text) })
            }
            _ if self.peer_limit.is_none() => return Err(DecodeError::Malformed("the first frame is not a hello")),
            Frame::Dialback(key) => Event::Control(Control::Dialback { key }),
            Frame::Pair(pair) => Event::Control(Control::Pair(pair)),
            Frame::Authenticated(_) => Event::Control(Control::Authenticated),
            _ if !self.authenticated => return Err(DecodeError::NotAuthorized),
            Frame::Statements(content) => Event::Control(Control::Statements(content)),
            Frame::Link(link) => Event::Control(Control::Link(link.into())),
            Frame::Stanza(body) => self.handle_stanza(&body, true)?,
            Frame::UnnumberedStanza(body) => self.handle_stanza(&body, false)?,
            Frame::Xml(body) => parse::stanza(&fallback::expand(&body)?, self.limits, &self.remote, &self.local)?,
            Frame::IdsReceived(count) => {
                if !(self.ids_confirmed..=self.sent.ids.count()).contains(&count) {
                    return Err(DecodeError::Malformed("the count of received ids is impossible"));
                }
                self.ids_confirmed = count;
                return Ok(None);
            }
        };
        Ok(Some(event))
    }

    fn handle_hello(&mut self, hello: frame::Hello) -> Result<Hello, DecodeError> {
        let frame::Hello { version, from, to, max_stanza_bytes, generation } = hello;
        if self.peer_limit.is_some() {
            return Err(DecodeError::Malformed("a second hello"));
        }
        if version != VERSION {
            return Err(DecodeError::Version(version));
        }
        if to != *self.local {
            return Err(DecodeError::HostUnknown(self.local.clone()));
        }
        let is_normalised = DomainPart::new(&from).is_ok_and(|domain| domain.as_str() == from);
        if !is_normalised || (self.hello_sent && from != *self.remote) {
            return Err(DecodeError::InvalidFrom);
        }
        let max_stanza_bytes =
            usize::try_from(max_stanza_bytes).unwrap_or(usize::MAX).clamp(MIN_STANZA_LIMIT_BYTES, MAX_XML_BYTES);
        self.remote = from.as_str().into();
        self.peer_limit = Some(max_stanza_bytes);
        Ok(Hello { from, to, max_stanza_bytes, options: HelloOptions { generation } })
    }

    fn handle_stanza(&mut self, frame: &[u8], numbered: bool) -> Result<Event, DecodeError> {
        let input = expand::Input { frame, numbered, from_domain: &self.remote, to_domain: &self.local };
        let xml = expand::expand(input, &mut self.received, &self.sent.ids)?;
        parse::stanza(&xml, self.limits, &self.remote, &self.local)
    }
}
