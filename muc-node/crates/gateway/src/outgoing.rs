//! A stanza that waits in output queues. All recipients of a broadcast share one copy.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use bytes::Bytes;
use jid::Jid;
use warren_xmpp::{ChildRef, Condition, ErrorType, Stanza, Template, direct, error_reply, ns};

use crate::wire::Framing;

/// Each WebSocket message is a document of its own, so a stanza must declare its namespace (RFC 7395 section 3.3.3).
const NAMESPACE_DECLARATION: &[u8] = b" xmlns='jabber:client'";

/// The memory that a gateway's output queues use, in bytes. Clones share the count.
#[derive(Clone, Default)]
pub(crate) struct Usage(Rc<Cell<usize>>);

impl Usage {
    pub fn bytes(&self) -> usize {
        self.0.get()
    }

    pub fn add(&self, bytes: usize) {
        self.0.set(self.0.get() + bytes);
    }

    pub fn remove(&self, bytes: usize) {
        self.0.set(self.0.get() - bytes);
    }
}

pub(crate) struct Outgoing {
    bytes: Bytes,
    /// The offset at which attributes can be inserted.
    at: usize,
    /// Whether each recipient's address has to be inserted.
    is_template: bool,
    is_urgent: OnceCell<bool>,
    sender: OnceCell<Option<Box<Jid>>>,
    usage: Usage,
}

impl Outgoing {
    pub fn template(template: &Template, usage: &Usage) -> Rc<Self> {
        Self::new(template.bytes.clone(), template.at, true, usage)
    }

    /// Wraps one complete stanza. It is copied, so that it does not keep a larger buffer alive.
    pub fn stanza(stanza: &[u8], usage: &Usage) -> Rc<Self> {
        let name_end = stanza.iter().position(|byte| matches!(byte, b' ' | b'/' | b'>')).unwrap_or_default();
        Self::new(Bytes::copy_from_slice(stanza), name_end, false, usage)
    }

    fn new(bytes: Bytes, at: usize, is_template: bool, usage: &Usage) -> Rc<Self> {
        usage.add(size_of::<Self>() + bytes.len());
        Rc::new(Self {
            bytes,
            at,
            is_template,
            is_urgent: OnceCell::new(),
            sender: OnceCell::new(),
            usage: usage.clone(),
        })
    }

    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The stanza's `from`, which is parsed once for all recipients.
    pub fn sender(&self) -> Option<&Jid> {
        self.sender.get_or_init(|| Jid::new(&start_tag(&self.bytes).attr("from")?).ok().map(Box::new)).as_deref()
    }

    /// Whether the stanza announces a room's subject.
    pub fn is_subject(&self) -> bool {
        let tag = start_tag(&self.bytes);
        let content = tag.children();
        tag.attr("type").is_some_and(|it| it == "groupchat")
            && content.has("subject", ns::CLIENT)
            && !content.has("body", ns::CLIENT)
    }

    pub fn is_message_error(&self) -> bool {
        direct::is_message_error(&self.bytes)
    }

    /// Appends the stanza for the recipient whose escaped JID is `address`.
    pub fn write(&self, framing: Framing, address: &[u8], out: &mut Vec<u8>) {
        const TO: &[u8] = b" to='";
        let (head, tail) = self.bytes.split_at(self.at);
        let declaration = if framing == Framing::WebSocket { NAMESPACE_DECLARATION } else { b"" };
        let to_length = if self.is_template { TO.len() + address.len() + 1 } else { 0 };
        framing.begin_message(self.bytes.len() + declaration.len() + to_length, out);
        out.extend_from_slice(head);
        out.extend_from_slice(declaration);
        if self.is_template {
            out.extend_from_slice(TO);
            out.extend_from_slice(address);
            out.push(b'\'');
        }
        out.extend_from_slice(tail);
    }

    /// Whether the stanza should wake an inactive client (XEP-0352). Other occupants' presences, typing notifications
    /// and read markers can wait.
    pub fn is_urgent(&self) -> bool {
        *self.is_urgent.get_or_init(|| {
            let text = std::str::from_utf8(&self.bytes).unwrap_or_default();
            let is_signal = || [ns::CHAT_STATES, ns::CHAT_MARKERS, ns::RECEIPTS].iter().any(|ns| text.contains(ns));
            if text.contains("<error") {
                true
            } else if text.starts_with("<presence") {
                text.contains("code='110'")
            } else {
                !text.starts_with("<message") || text.contains("<body") || !is_signal()
            }
        })
    }

    /// Parses the stanza if it is meant for the user and not just for one session: an invitation, a mention or a private
    /// message. A stored one has a `<delay/>`. Such a message must be stored if no session receives it.
    pub fn as_account_message(&self) -> Option<Stanza> {
        let is_storable = || start_tag(&self.bytes).attr("type").is_none_or(|it| it == "normal" || it == "chat");
        if self.is_template || !self.bytes.starts_with(b"<message") || !is_storable() {
            return None;
        }
        let mut message = Stanza::parse(&self.bytes).ok()?;
        let to = message.head.to.take()?;
        let is_for_account =
            to.is_bare() || message.content.has("delay", ns::DELAY) || message.content.has("x", ns::MUC_USER);
        message.head.to = Some(to.into_bare().into());
        is_for_account.then_some(message)
    }

    /// The error for an IQ request from `service` that the session will never answer (XEP-0198 section 4).
    pub fn as_failed_request(&self, service: &str) -> Option<Stanza> {
        let is_request = || start_tag(&self.bytes).attr("type").is_some_and(|it| it == "get" || it == "set");
        if !self.bytes.starts_with(b"<iq") || !is_request() {
            return None;
        }
        let request = Stanza::parse(&self.bytes).ok()?.head;
        if request.from.as_ref()?.domain().as_str() != service {
            return None;
        }
        Stanza::parse(&error_reply(&request, None, ErrorType::Cancel, Condition::ServiceUnavailable, None)?).ok()
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        self.usage.remove(size_of::<Self>() + self.bytes.len());
    }
}

/// A view for reading the attributes of a stanza that Warren serialised, without parsing its content.
pub(crate) fn start_tag(stanza: &[u8]) -> ChildRef<'_> {
    ChildRef { name: "", ns: ns::CLIENT, bytes: stanza }
}

/// The recipient of a stanza that Warren serialised.
pub fn recipient(stanza: &[u8]) -> Option<Jid> {
    Jid::new(&start_tag(stanza).attr("to")?).ok()
}
