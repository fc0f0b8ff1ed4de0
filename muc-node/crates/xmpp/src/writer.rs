//! Serialises elements, stanzas, and templates whose `to` attribute is inserted later.
//!
//! All output follows the canonical form that [`crate::stanza`] defines. Element names have no prefix, and elements
//! such as `body` have no `xmlns`. The same bytes are therefore valid on a component stream and on a server-to-server
//! stream.

use bytes::Bytes;
use jid::Jid;

pub use crate::escape::{escape_attr, escape_into};
use crate::escape::{escape_into as attr_into, escape_text_into};
use crate::ns;
use crate::stanza::{Head, Kind};
use crate::stanza_type::StanzaType;

/// A builder for a small element.
///
/// Attribute values and text are escaped, so they may be untrusted. Names are not validated and must come from the
/// program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct El {
    name: Box<str>,
    ns: Option<Box<str>>,
    attrs: Vec<u8>,
    inner: Vec<u8>,
}

impl El {
    /// An element that inherits its parent's namespace. As a direct child of a stanza, it is in the stanza namespace.
    pub fn new(name: &str) -> Self {
        Self { name: name.into(), ns: None, attrs: Vec::with_capacity(96), inner: Vec::new() }
    }

    /// An element in namespace `ns`.
    pub fn ns(name: &str, ns: &str) -> Self {
        Self { ns: Some(ns.into()), ..Self::new(name) }
    }

    /// Adds an attribute. `name` may be `xml:lang`, but no other prefixed name.
    #[must_use]
    pub fn attr(mut self, name: &str, value: impl AsRef<str>) -> Self {
        push_attr(&mut self.attrs, name, value.as_ref());
        self
    }

    /// Adds an attribute if there is a value.
    #[must_use]
    pub fn attr_opt(self, name: &str, value: Option<impl AsRef<str>>) -> Self {
        match value {
            Some(value) => self.attr(name, value),
            None => self,
        }
    }

    /// Adds text. The caller must exclude characters that XML does not allow (XML 1.0 section 2.2).
    #[must_use]
    pub fn text(mut self, text: &str) -> Self {
        escape_text_into(&mut self.inner, text);
        self
    }

    /// Adds a child.
    // Takes the child by value, because callers build it inline.
    #[allow(clippy::needless_pass_by_value)]
    #[must_use]
    pub fn child(mut self, child: El) -> Self {
        let inherits = child.ns.is_some() && child.ns == self.ns;
        child.write(&mut self.inner, inherits);
        self
    }

    /// Adds each of the given children.
    #[must_use]
    pub fn children(self, children: impl IntoIterator<Item = El>) -> Self {
        children.into_iter().fold(self, El::child)
    }

    /// Appends already serialised XML, without escaping it. It must be in the canonical form of [`crate::stanza`].
    #[must_use]
    pub fn raw(mut self, bytes: &[u8]) -> Self {
        self.inner.extend_from_slice(bytes);
        self
    }

    /// Serialises the element.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.len());
        self.write(&mut out, false);
        out.into()
    }

    /// The element's name and namespace. The namespace is `None` if the element inherits it from its parent.
    pub(crate) fn name(&self) -> (&str, Option<&str>) {
        (&self.name, self.ns.as_deref())
    }

    /// An upper bound on the number of bytes that [`Self::write`] appends.
    pub(crate) fn len(&self) -> usize {
        let ns = self.ns.as_ref().map_or(0, |ns| ns.len() + 9);
        2 * self.name.len() + 5 + ns + self.attrs.len() + self.inner.len()
    }

    /// Appends the element as a child of a stanza.
    pub(crate) fn write_top(&self, out: &mut Vec<u8>) {
        let stanza_ns = self.ns.as_deref().is_some_and(|own| ns::STANZA_NAMESPACES.contains(&own));
        self.write(out, stanza_ns);
    }

    fn write(&self, out: &mut Vec<u8>, inherits: bool) {
        out.push(b'<');
        out.extend_from_slice(self.name.as_bytes());
        if let (Some(ns), false) = (&self.ns, inherits) {
            push_attr(out, "xmlns", ns);
        }
        out.extend_from_slice(&self.attrs);
        if self.inner.is_empty() {
            out.extend_from_slice(b"/>");
        } else {
            out.push(b'>');
            out.extend_from_slice(&self.inner);
            push_end_tag(out, &self.name);
        }
    }
}

fn push_attr(out: &mut Vec<u8>, name: &str, value: &str) {
    out.push(b' ');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"='");
    attr_into(out, value);
    out.push(b'\'');
}

fn push_end_tag(out: &mut Vec<u8>, name: &str) {
    out.extend_from_slice(b"</");
    out.extend_from_slice(name.as_bytes());
    out.push(b'>');
}

/// A complete stanza without a `to` attribute. It is serialised once, and each recipient's address is inserted when
/// that recipient's copy is written to the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    /// The serialised stanza.
    pub bytes: Bytes,
    /// The offset at which ` to='…'` is inserted.
    pub at: usize,
}

impl Template {
    /// Appends the stanza for one recipient. `to_escaped` is a JID escaped with [`escape_attr`].
    pub fn splice(&self, to_escaped: &[u8], out: &mut Vec<u8>) {
        let (head, tail) = self.bytes.split_at(self.at);
        out.reserve(self.bytes.len() + to_escaped.len() + 6);
        out.extend_from_slice(head);
        out.extend_from_slice(b" to='");
        out.extend_from_slice(to_escaped);
        out.push(b'\'');
        out.extend_from_slice(tail);
    }

    /// Appends one copy of the stanza for `server` to distribute to several recipients (XEP-0033). `addresses` holds
    /// the serialised `<address/>` elements. They are wrapped in an `<addresses/>` element, which becomes the stanza's
    /// first child.
    pub fn splice_multicast(&self, server: &str, addresses: &[u8], out: &mut Vec<u8>) {
        let (head, tail) = self.bytes.split_at(self.at);
        let mut quoted = false;
        let end = tail.iter().position(|byte| {
            quoted ^= *byte == b'\'';
            !quoted && matches!(byte, b'>' | b'/')
        });
        let (attributes, inner) = tail.split_at(end.unwrap_or(tail.len()));
        out.extend_from_slice(head);
        push_attr(out, "to", server);
        out.extend_from_slice(attributes);
        out.extend_from_slice(b"><addresses xmlns='http://jabber.org/protocol/address'>");
        out.extend_from_slice(addresses);
        out.extend_from_slice(b"</addresses>");
        if let Some(inner) = inner.strip_prefix(b">") {
            return out.extend_from_slice(inner);
        }
        // The stanza was self-closing, so it needs an end tag.
        let name = head[1..].split(|byte| *byte == b' ').next().unwrap_or_default();
        out.extend_from_slice(b"</");
        out.extend_from_slice(name);
        out.push(b'>');
    }

    /// Returns a copy with the serialised element `child` appended as the stanza's last child.
    #[must_use]
    pub fn with(&self, child: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(self.bytes.len() + child.len() + 12);
        // The last tag is the stanza's end tag. If it is also the first tag, the stanza is self-closing.
        let last = self.bytes.iter().rposition(|byte| *byte == b'<').unwrap_or_default();
        if last > 0 {
            bytes.extend_from_slice(&self.bytes[..last]);
            bytes.extend_from_slice(child);
            bytes.extend_from_slice(&self.bytes[last..]);
        } else {
            let name = self.bytes[1..].split(|byte| matches!(byte, b' ' | b'/')).next().unwrap_or_default();
            bytes.extend_from_slice(self.bytes.strip_suffix(b"/>").unwrap_or(&self.bytes));
            bytes.push(b'>');
            bytes.extend_from_slice(child);
            bytes.extend_from_slice(b"</");
            bytes.extend_from_slice(name);
            bytes.push(b'>');
        }
        Self { bytes: bytes.into(), at: self.at }
    }

    /// The stanza for one recipient.
    pub fn to(&self, to: &Jid) -> Bytes {
        let mut out = Vec::new();
        self.splice(escape_attr(to.as_str()).as_bytes(), &mut out);
        out.into()
    }

    /// The size of the stanza without `to`.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Always false, because a stanza has at least a name.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

/// Serialises one stanza into a single buffer.
///
/// `from` and `type` are written first, and the other attributes in call order. Set each attribute at most once. Only
/// `from` may be set after a child has been added.
#[derive(Debug, Clone)]
pub struct StanzaWriter {
    kind: Kind,
    out: Vec<u8>,
    /// The offset at which ` to='…'` is inserted.
    at: usize,
    /// The offset at which the attributes end.
    attrs_end: usize,
}

impl StanzaWriter {
    /// An empty stanza of the given kind and type.
    pub fn new(type_: impl Into<StanzaType>) -> Self {
        let type_ = type_.into();
        let kind = type_.kind();
        let name = kind.as_str();
        // Most stanzas fit without a reallocation.
        let mut out = Vec::with_capacity(1024);
        out.push(b'<');
        out.extend_from_slice(name.as_bytes());
        let at = out.len();
        Self { kind, out, at, attrs_end: at }.attr("type", type_.attribute())
    }

    /// A stanza with the `type`, `id` and `lang` of `head`, but without its addresses.
    pub fn from_head(head: &Head) -> Self {
        Self::new(head.type_.clone()).id(head.id.as_deref()).lang(head.lang.as_deref())
    }

    /// Sets `from`. The value is escaped here.
    #[must_use]
    pub fn from(self, from: impl AsRef<str>) -> Self {
        self.from_parts(from.as_ref(), None)
    }

    /// Sets `from` to a bare JID and an optional resource. Both are escaped here.
    #[must_use]
    pub fn from_parts(mut self, bare: &str, resource: Option<&str>) -> Self {
        let end = self.out.len();
        self.out.extend_from_slice(b" from='");
        attr_into(&mut self.out, bare);
        if let Some(resource) = resource {
            self.out.push(b'/');
            attr_into(&mut self.out, resource);
        }
        self.out.push(b'\'');
        // Move the new attribute in front of those that were written earlier.
        let added = self.out.len() - end;
        self.out[self.at..].rotate_right(added);
        self.at += added;
        self.attrs_end += added;
        self
    }

    /// Adds `id`, if there is one.
    #[must_use]
    pub fn id(self, id: Option<&str>) -> Self {
        self.attr("id", id)
    }

    /// Adds `xml:lang`, if there is one.
    #[must_use]
    pub fn lang(self, lang: Option<&str>) -> Self {
        self.attr("xml:lang", lang)
    }

    fn attr(mut self, name: &str, value: Option<&str>) -> Self {
        debug_assert_eq!(self.attrs_end, self.out.len(), "{name} must be set before any child is added");
        if let Some(value) = value {
            push_attr(&mut self.out, name, value);
            self.attrs_end = self.out.len();
        }
        self
    }

    /// Ends the start tag if necessary, and returns the buffer for appending children.
    fn inner(&mut self) -> &mut Vec<u8> {
        if self.attrs_end == self.out.len() {
            self.out.push(b'>');
        }
        &mut self.out
    }

    /// Appends already serialised children, without escaping them. They must be in the canonical form of
    /// [`crate::stanza`].
    #[must_use]
    pub fn raw(mut self, bytes: &[u8]) -> Self {
        if !bytes.is_empty() {
            self.inner().extend_from_slice(bytes);
        }
        self
    }

    /// Adds an empty child in the namespace `ns`. This avoids the allocations of an [`El`], which matters for elements
    /// that every message carries.
    #[must_use]
    pub fn leaf(mut self, name: &str, ns: &str, attrs: &[(&str, &str)]) -> Self {
        let inner = self.inner();
        inner.push(b'<');
        inner.extend_from_slice(name.as_bytes());
        push_attr(inner, "xmlns", ns);
        for (name, value) in attrs {
            push_attr(inner, name, value);
        }
        inner.extend_from_slice(b"/>");
        self
    }

    /// Adds a child.
    // Takes the element by value, like `El::child`.
    #[allow(clippy::needless_pass_by_value)]
    #[must_use]
    pub fn el(mut self, el: El) -> Self {
        el.write_top(self.inner());
        self
    }

    /// Ends the stanza and returns it as a template.
    pub fn finish(mut self) -> Template {
        if self.attrs_end == self.out.len() {
            self.out.extend_from_slice(b"/>");
        } else {
            push_end_tag(&mut self.out, self.kind.as_str());
        }
        // Many templates can be queued at once, so release the spare capacity. With jemalloc, a copy is faster than
        // `shrink_to_fit`.
        Template { bytes: Bytes::copy_from_slice(&self.out), at: self.at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MessageType, PresenceType};

    #[test]
    fn nested_elements_serialise_canonically() {
        let x = El::ns("x", ns::MUC_USER)
            .child(El::ns("item", ns::MUC_USER).attr("affiliation", "none").attr_opt("jid", None::<&str>))
            .child(El::new("status").attr("code", "110"))
            .child(El::ns("reason", "urn:x").text("<'&'>\n"));
        assert_eq!(
            &*x.to_bytes(),
            b"<x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none'/>\
              <status code='110'/><reason xmlns='urn:x'>&lt;'&amp;'&gt;\n</reason></x>"
        );
    }

    #[test]
    fn template_splices_in_the_escaped_recipient() {
        let template = StanzaWriter::new(MessageType::Groupchat)
            .id(Some("1'2"))
            .lang(Some("en"))
            .el(El::new("body").text("hi"))
            .from("room@conf.lit/thirdwitch")
            .raw(b"<x xmlns='u'/>")
            .finish();
        let to = Jid::new("dartagnan@gascon.lit/d'a").unwrap();
        assert_eq!(
            template.to(&to),
            "<message from='room@conf.lit/thirdwitch' to='dartagnan@gascon.lit/d&apos;a' type='groupchat' \
             id='1&apos;2' xml:lang='en'><body>hi</body><x xmlns='u'/></message>"
        );
        assert_eq!(
            StanzaWriter::new(PresenceType::Available).finish().to(&to),
            "<presence to='dartagnan@gascon.lit/d&apos;a'/>"
        );
    }

    #[test]
    fn template_appends_a_child() {
        let to = Jid::new("a@b.lit/c").unwrap();
        let with = |template: Template| template.with(b"<y xmlns='u'/>").to(&to);
        let empty = StanzaWriter::new(PresenceType::Available).from("r@s.lit");
        let own = empty.clone().el(El::new("status").text("a < b"));
        let begin = "<presence from='r@s.lit' to='a@b.lit/c'>";
        assert_eq!(with(empty.finish()), format!("{begin}<y xmlns='u'/></presence>"));
        assert_eq!(with(own.finish()), format!("{begin}<status>a &lt; b</status><y xmlns='u'/></presence>"));
    }

    #[test]
    fn stanza_namespace_is_omitted_only_on_top_level_children() {
        let template = StanzaWriter::new(MessageType::Unspecified).el(El::ns("body", ns::CLIENT).text("x")).finish();
        assert_eq!(template.bytes, "<message><body>x</body></message>");
        let inner = El::ns("forwarded", ns::FORWARD).child(El::ns("message", ns::CLIENT));
        assert_eq!(
            inner.to_bytes(),
            "<forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client'/></forwarded>"
        );
    }
}
