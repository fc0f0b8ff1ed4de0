//! Replaces the payload of a *sequenced* stanza that exceeds a limit. Such a stanza is part of the sequence between two
//! Warren rooms, so it cannot be omitted. The other room would request it again and again, and accept nothing after it.
//!
//! The replacement keeps the stanza's *envelope*: its `<fmuc/>`, and the elements that the room appended after that.

use std::ops::Range;

use bytes::Bytes;

use crate::escape::{escape_into, escape_text_into};
use crate::limits::Limits;
use crate::stanza::{Content, Head, Kind, Stanza};
use crate::stanza_type::MessageType;
use crate::tokens::Token;
use crate::writer::{El, StanzaWriter};
use crate::xml::Name;
use crate::{fragment, ns};

const NOT_DELIVERED: &str = "[Not delivered: this message exceeds the size limit of a federated site.]";
/// A longer `id` attribute counts as payload.
const MAX_ID_BYTES: usize = 256;
/// The maximum size of an envelope that is collected from a stream.
const MAX_ENVELOPE_BYTES: usize = 32 * 1024;
/// The capacities that are retained between stanzas.
const RETAINED_BYTES: usize = 1024;
const RETAINED_DEPTH: usize = 8;

/// Removes the payload from an outgoing sequenced stanza. Returns `None` for any other stanza.
pub(crate) fn without_payload(xml: &[u8]) -> Option<Bytes> {
    let Stanza { head, content, .. } = Stanza::parse(xml).ok().filter(|stanza| is_sequenced(&stanza.content))?;
    let has = |name| content.has(name, ns::CLIENT);
    let appended = content.iter().skip_while(|child| !child.is("fmuc", ns::FMUC));
    let envelope: Vec<u8> = appended.flat_map(|child| child.bytes).copied().collect();
    replacement(&head, has("subject") && !has("body") && !has("thread"), &envelope)
}

fn is_sequenced(content: &Content) -> bool {
    content.find("fmuc", ns::FMUC).is_some_and(|fmuc| fmuc.children().has("s", ns::WARREN_FMUC))
}

/// Serialises a stanza that consists of `envelope`. A message also gets a text that explains the loss.
fn replacement(head: &Head, is_subject: bool, envelope: &[u8]) -> Option<Bytes> {
    let id = head.id.as_deref().filter(|id| id.len() <= MAX_ID_BYTES);
    let mut writer = StanzaWriter::new(head.type_.clone()).from(head.from.as_ref()?.as_str()).id(id);
    if head.kind() == Kind::Message {
        writer = writer.el(El::new(if is_subject { "subject" } else { "body" }).text(NOT_DELIVERED));
    }
    Some(writer.raw(envelope).finish().to(head.to.as_ref()?))
}

/// Collects the envelope of an incoming stanza.
///
/// It works on raw tokens, because the reader resolves no namespaces in a stanza that it skips. It also runs before any
/// limit is exceeded, because the envelope itself may cross the limit.
#[derive(Default)]
pub(crate) struct Envelope {
    xml: Vec<u8>,
    /// The offset in `xml` of the stanza's current child.
    child_at: usize,
    /// The names of the open elements, as ranges of `xml`. Empty outside the envelope.
    open: Vec<Range<usize>>,
    /// The child whose start tag is being read, unless that tag has declared another namespace.
    pending: Option<TextChild>,
    has_subject: bool,
    has_body_or_thread: bool,
}

/// The children that decide whether a message sets the subject (XEP-0045 section 8.1).
#[derive(Clone, Copy)]
enum TextChild {
    Subject,
    BodyOrThread,
}

impl Envelope {
    /// Handles the next token. `is_top_level` is true if no child of the stanza is open.
    pub fn observe(&mut self, token: &Token<'_>, is_top_level: bool, limits: &Limits) {
        match token {
            Token::Open(name) if is_top_level => self.start_child(*name),
            Token::Attr(Name { prefix: None, local: "xmlns" }, value) if self.pending.is_some() => {
                let namespace: &str = value;
                self.pending = self.pending.filter(|_| ns::STANZA_NAMESPACES.contains(&namespace));
            }
            Token::OpenEnd if self.open.is_empty() => match self.pending.take() {
                Some(TextChild::Subject) => self.has_subject = true,
                Some(TextChild::BodyOrThread) => self.has_body_or_thread = true,
                None => {}
            },
            _ if self.open.is_empty() => {}
            _ => self.write(token),
        }
        // Drop a child that does not fit. The other half of the size limit is for the head and the text.
        if self.xml.len() > MAX_ENVELOPE_BYTES.min(limits.stanza_bytes / 2) {
            self.xml.truncate(self.child_at);
            self.open.clear();
        }
    }

    /// The replacement for the current stanza, which has exceeded a limit. Returns `None` unless the stanza is
    /// sequenced and the replacement is within `limits`.
    pub fn salvage(&self, head: &Head, limits: Limits) -> Option<Stanza> {
        let may_be_sequenced =
            head.type_ == MessageType::Groupchat || head.kind() == Kind::Presence && !head.type_.is_error();
        if self.xml.is_empty() || !may_be_sequenced {
            return None;
        }
        let xml = replacement(head, self.has_subject && !self.has_body_or_thread, &self.xml)?;
        fragment::parse_stanza_within(&xml, limits).ok().filter(|stanza| is_sequenced(&stanza.content))
    }

    /// Prepares for the next stanza.
    pub fn clear(&mut self) {
        self.xml.clear();
        self.xml.shrink_to(RETAINED_BYTES);
        self.open.shrink_to(RETAINED_DEPTH);
        (self.has_subject, self.has_body_or_thread) = (false, false);
    }

    fn start_child(&mut self, name: Name<'_>) {
        match (name.prefix, name.local) {
            // The payload may contain an element of this name in another namespace, but the room's comes last.
            (None, "fmuc") => {
                self.xml.clear();
                self.child_at = 0;
                self.write(&Token::Open(name));
            }
            // These are selected by name, because ejabberd moves the body and the status to the end of a stanza.
            (None, "stanza-id" | "delay" | "x") if !self.xml.is_empty() => {
                self.child_at = self.xml.len();
                self.write(&Token::Open(name));
            }
            (None, "subject") => self.pending = Some(TextChild::Subject),
            (None, "body" | "thread") => self.pending = Some(TextChild::BodyOrThread),
            _ => {}
        }
    }

    fn write(&mut self, token: &Token<'_>) {
        match token {
            Token::Open(name) => {
                self.xml.push(b'<');
                let start = self.xml.len();
                self.write_name(*name);
                self.open.push(start..self.xml.len());
            }
            Token::Attr(name, value) => {
                self.xml.push(b' ');
                self.write_name(*name);
                self.xml.extend_from_slice(b"='");
                escape_into(&mut self.xml, value);
                self.xml.push(b'\'');
            }
            Token::OpenEnd => self.xml.push(b'>'),
            Token::Text(text) => escape_text_into(&mut self.xml, text),
            Token::Close => {
                if let Some(name) = self.open.pop() {
                    self.xml.extend_from_slice(b"</");
                    self.xml.extend_from_within(name);
                    self.xml.push(b'>');
                }
            }
            Token::Declaration => {}
        }
    }

    fn write_name(&mut self, name: Name<'_>) {
        if let Some(prefix) = name.prefix {
            self.xml.extend_from_slice(prefix.as_bytes());
            self.xml.push(b':');
        }
        self.xml.extend_from_slice(name.local.as_bytes());
    }
}
