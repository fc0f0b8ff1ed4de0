//! The children of a stanza: their bytes in Warren's normalised (canonical) serialisation, and an index of where each
//! child is.

use std::sync::Arc;

use bytes::Bytes;

use super::{ChildRef, ParseError};
use crate::ns;
use crate::walk::{Step, Tag, Walk, elements};
use crate::writer::El;

/// The children of a stanza. Cheap to clone.
#[derive(Clone)]
pub struct Content {
    bytes: Bytes,
    // `None` if there are no children, which avoids an allocation.
    index: Option<Arc<[Child]>>,
}

impl Content {
    /// No children.
    pub const fn empty() -> Self {
        Self { bytes: Bytes::new(), index: None }
    }

    /// Parses the output of [`Content::bytes`], or any other XML fragment. Elements without a namespace declaration are
    /// in the stanza's own namespace.
    ///
    /// Enforces [`Limits::outgoing`](crate::limits::Limits::outgoing), because the result may be sent.
    pub fn parse(xml: &[u8]) -> Result<Self, ParseError> {
        crate::fragment::parse_content(xml)
    }

    /// Rebuilds content from bytes that another node of the same cluster produced with [`Content::bytes`]. This only
    /// finds where each child starts and ends, which is cheaper than a full parse.
    ///
    /// Returns `None` unless the input is a sequence of complete elements in UTF-8. Nothing else is validated, so this
    /// must not be used for untrusted input.
    pub fn from_canonical(bytes: &[u8]) -> Option<Self> {
        std::str::from_utf8(bytes).ok()?;
        let (mut index, mut end) = (Vec::new(), 0);
        for element in elements(bytes) {
            let tag = Tag::first(element)?;
            let ns = tag.xmlns().map_or(Child::STANZA_NS, |ns| position(ns.len()));
            let start = position(end);
            end += element.len();
            index.push(Child { start, end: position(end), name: position(tag.name.len()), ns });
        }
        (end == bytes.len()).then(|| Self::from_parts(Bytes::copy_from_slice(bytes), &index))
    }

    pub(crate) fn from_parts(bytes: Bytes, index: &[Child]) -> Self {
        Self { bytes, index: (!index.is_empty()).then(|| index.into()) }
    }

    fn index(&self) -> &[Child] {
        self.index.as_deref().unwrap_or_default()
    }

    /// The serialised children, in the canonical form that [`crate::stanza`] defines.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Serialises the children with each element's attributes sorted. The result stays the same when a server reorders
    /// attributes.
    pub fn to_sorted_string(&self) -> String {
        let mut text = String::with_capacity(self.bytes.len());
        for step in Walk::new(&self.bytes) {
            match step {
                Step::Start { tag, .. } => {
                    let mut attrs: Vec<_> = tag.attrs().collect();
                    attrs.sort_unstable();
                    text.extend(["<", tag.name]);
                    text.extend(attrs.into_iter().flat_map(|(name, value)| [" ", name, "='", value, "'"]));
                    text.push('>');
                }
                Step::Text(part) => text.push_str(part),
                Step::End { .. } => text.push_str("</>"),
            }
        }
        text
    }

    /// Whether there are no children.
    pub fn is_empty(&self) -> bool {
        self.index.is_none()
    }

    /// The number of children.
    pub fn len(&self) -> usize {
        self.index().len()
    }

    /// The children in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = ChildRef<'_>> + ExactSizeIterator {
        self.index().iter().map(|child| child.view(&self.bytes))
    }

    /// The first child of this name and namespace ([`ns::CLIENT`] for the stanza namespace).
    pub fn find(&self, name: &str, ns: &str) -> Option<ChildRef<'_>> {
        self.locate(name, ns).map(|child| child.view(&self.bytes))
    }

    // Rooms check each message for about a dozen children that are usually absent. A view would validate UTF-8 each time.
    fn locate(&self, name: &str, ns: &str) -> Option<&Child> {
        let mut candidates = self.index().iter().filter(|child| child.name as usize == name.len());
        candidates.find(|child| child.name(&self.bytes) == name.as_bytes() && child.is_in(ns, &self.bytes))
    }

    /// Whether there is a child of this name and namespace.
    pub fn has(&self, name: &str, ns: &str) -> bool {
        self.locate(name, ns).is_some()
    }

    /// Whether there is a child of this namespace.
    pub fn has_ns(&self, ns: &str) -> bool {
        self.index().iter().any(|child| child.is_in(ns, &self.bytes))
    }

    /// Returns the children for which `keep` is true. Nothing is copied if all of them are kept.
    #[must_use]
    pub fn filter(&self, mut keep: impl FnMut(&ChildRef<'_>) -> bool) -> Self {
        let Some(first) = self.iter().position(|child| !keep(&child)) else {
            return self.clone();
        };
        let mut builder = Builder::default();
        for (child, at) in self.iter().zip(self.index()).take(first) {
            builder.copy(child.bytes, at);
        }
        for (child, at) in self.iter().zip(self.index()).skip(first + 1) {
            if keep(&child) {
                builder.copy(child.bytes, at);
            }
        }
        builder.finish()
    }

    /// Appends a child.
    // Takes the element by value, because callers build it inline.
    #[allow(clippy::needless_pass_by_value)]
    pub fn push(&mut self, el: El) {
        let index = self.index.take();
        let mut builder = Builder {
            // The conversion copies the bytes only if they are shared.
            bytes: std::mem::take(&mut self.bytes).into(),
            index: index.as_deref().unwrap_or_default().to_vec(),
        };
        builder.push(&el);
        *self = builder.finish();
    }

    /// Returns the content with a child appended.
    #[must_use]
    pub fn with(mut self, el: El) -> Self {
        self.push(el);
        self
    }

    /// Returns these children followed by those of `other`.
    #[must_use]
    pub fn concat(&self, other: &Self) -> Self {
        if other.is_empty() {
            return self.clone();
        }
        if self.is_empty() {
            return other.clone();
        }
        let mut builder =
            Builder { bytes: Vec::with_capacity(self.bytes.len() + other.bytes.len()), index: Vec::new() };
        for content in [self, other] {
            for (child, at) in content.iter().zip(content.index()) {
                builder.copy(child.bytes, at);
            }
        }
        builder.finish()
    }
}

impl Default for Content {
    fn default() -> Self {
        Self::empty()
    }
}

// The index is derived from the bytes, so it need not be compared.
impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Content {}

impl std::fmt::Debug for Content {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Content({})", String::from_utf8_lossy(&self.bytes))
    }
}

impl FromIterator<El> for Content {
    fn from_iter<I: IntoIterator<Item = El>>(els: I) -> Self {
        let mut builder = Builder::default();
        for el in els {
            builder.push(&el);
        }
        builder.finish()
    }
}

/// Content under construction.
#[derive(Default)]
pub(super) struct Builder {
    pub bytes: Vec<u8>,
    pub index: Vec<Child>,
}

impl Builder {
    fn push(&mut self, el: &El) {
        let start = self.bytes.len();
        self.bytes.reserve_exact(el.len());
        el.write_top(&mut self.bytes);
        let (name, ns) = el.name();
        let ns = match ns {
            Some(ns) if !ns::STANZA_NAMESPACES.contains(&ns) => position(crate::escape::escape_attr(ns).len()),
            _ => Child::STANZA_NS,
        };
        self.index.push(Child {
            start: position(start),
            end: position(self.bytes.len()),
            name: position(name.len()),
            ns,
        });
    }

    fn copy(&mut self, bytes: &[u8], at: &Child) {
        let start = position(self.bytes.len());
        self.bytes.extend_from_slice(bytes);
        self.index.push(Child { start, end: start + (at.end - at.start), ..*at });
    }

    pub fn finish(self) -> Content {
        Content::from_parts(self.bytes.into(), &self.index)
    }
}

/// The location of one direct child of a stanza within [`Content::bytes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Child {
    /// The offset of the child's opening `<`.
    pub start: u32,
    /// The offset just past the child's end.
    pub end: u32,
    /// The length of the name, which follows the `<`.
    pub name: u32,
    /// The length of the escaped namespace, which follows the name and ` xmlns='`. It is [`Child::STANZA_NS`] for the
    /// stanza namespace.
    pub ns: u32,
}

impl Child {
    /// The value of `ns` for the stanza namespace.
    pub const STANZA_NS: u32 = u32::MAX;
    /// The length of ` xmlns='`.
    pub const XMLNS_LEN: usize = 8;

    fn name<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        let from = self.start as usize + 1;
        bytes.get(from..from + self.name as usize).unwrap_or_default()
    }

    /// `None` for the stanza namespace.
    fn declared_ns<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let from = self.start as usize + 1 + self.name as usize + Self::XMLNS_LEN;
        (self.ns != Self::STANZA_NS).then(|| bytes.get(from..from + self.ns as usize).unwrap_or_default())
    }

    fn is_in(&self, ns: &str, bytes: &[u8]) -> bool {
        self.declared_ns(bytes).unwrap_or(ns::CLIENT.as_bytes()) == ns.as_bytes()
    }

    fn view<'a>(&self, bytes: &'a [u8]) -> ChildRef<'a> {
        let text = |part: &'a [u8]| std::str::from_utf8(part).unwrap_or_default();
        ChildRef {
            name: text(self.name(bytes)),
            ns: self.declared_ns(bytes).map_or(ns::CLIENT, text),
            bytes: bytes.get(self.start as usize..self.end as usize).unwrap_or_default(),
        }
    }
}

/// Converts a byte offset or length to the `u32` that [`Child`] stores. Stanzas are limited to far less than 4 GiB, so
/// the value always fits.
pub(crate) fn position(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}
