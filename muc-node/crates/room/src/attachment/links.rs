//! Finds the URLs of files in a message, and rewrites them.

use std::ops::Range;

use warren_model::files::{FileId, FileSignature};
use warren_xmpp::{Content, escape_attr, ns};

use crate::feature::notify::percent_decode;

/// Separates a site's base URL from the id and the name of a file.
pub(super) const PATH: &str = "/files/";
const MAX_BASE_BYTES: usize = 300;
const MAX_NAME_BYTES: usize = 1024;

/// A URL of the form `BASE/files/ID/NAME` or `BASE/files/ID/SIGNATURE/NAME`. It has no character that XML escapes, so it
/// is the same in a body's text and in serialised XML.
pub(super) struct Link<'a> {
    pub id: FileId,
    pub signature: Option<FileSignature>,
    /// The byte range in the searched text.
    pub range: Range<usize>,
    /// Percent-encoded.
    name: &'a str,
}

impl<'a> Link<'a> {
    /// Parses the link whose [`PATH`] is at the offset `path`, and that starts at `floor` or later.
    fn parse(text: &'a str, floor: usize, path: usize) -> Option<Self> {
        let (id, rest) = text[path + PATH.len()..].split_once('/')?;
        let parsed = id.parse().ok()?;
        let is_base = |c: char| !c.is_whitespace() && !"<>&'\"".contains(c);
        let before = text.get(floor..path)?.char_indices().rev().map(|(at, c)| (floor + at, c));
        let (start, _) = before
            .take_while(|(at, c)| is_base(*c) && path - at <= MAX_BASE_BYTES)
            .find(|(at, _)| ["https://", "http://"].iter().any(|scheme| text[*at..path].starts_with(scheme)))?;
        let signed = rest.split_once('/').and_then(|(signature, rest)| Some((FileSignature::parse(signature)?, rest)));
        let (signature, rest) = signed.map_or((None, rest), |(signature, rest)| (Some(signature), rest));
        let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~%".contains(byte);
        let name = rest[..rest.bytes().take(MAX_NAME_BYTES).take_while(is_name).count()].trim_end_matches('.');
        let end = text.len() - rest.len() + name.len();
        Some(Self { id: parsed, signature, range: start..end, name })
    }

    /// The byte range of everything before the name.
    fn prefix(&self) -> Range<usize> {
        self.range.start..self.range.end - self.name.len()
    }

    /// A replacement for everything before the name.
    pub(super) fn prefix_at(&self, base: &str, signature: Option<FileSignature>) -> String {
        match signature {
            Some(signature) => format!("{base}{PATH}{}/{signature}/", self.id),
            None => format!("{base}{PATH}{}/", self.id),
        }
    }

    pub(super) fn url_at(&self, base: &str) -> String {
        self.prefix_at(base, self.signature) + self.name
    }

    pub(super) fn file_name(&self) -> String {
        let is_forbidden_in_xml = |c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}');
        percent_decode(self.name).as_deref().unwrap_or(self.name).replace(is_forbidden_in_xml, " ")
    }
}

pub(super) fn in_text(text: &str) -> impl Iterator<Item = Link<'_>> {
    let mut floor = 0;
    text.match_indices(PATH).filter_map(move |(path, _)| {
        let link = Link::parse(text, floor, path)?;
        floor = link.range.end;
        Some(link)
    })
}

/// The links in all texts and attributes, so that XEP-0066, XEP-0385 and XEP-0447 need no special handling.
pub(super) fn in_content(content: &Content) -> impl Iterator<Item = Link<'_>> {
    in_text(str::from_utf8(content.bytes()).unwrap_or_default())
}

/// Gives each link its `new_prefix`, if it has one, and moves the offsets into the body (XEP-0372, XEP-0428).
pub(super) fn rewrite(content: &Content, new_prefix: impl Fn(&Link<'_>) -> Option<String>) -> Content {
    let body = content.find("body", ns::CLIENT).map_or_default(|body| body.text());
    let offsets = Offsets::new(&body, &new_prefix);
    let mut result = String::with_capacity(content.bytes().len());
    for child in content.iter() {
        let xml = str::from_utf8(child.bytes).unwrap_or_default();
        // Rewriting could make two attribute namespaces equal, and the stanza malformed.
        let may_rewrite = !xml.split(['<', '>']).skip(1).step_by(2).any(|tag| tag.contains(" xmlns:"));
        let mut rewritten = String::with_capacity(xml.len());
        let mut done = 0;
        for link in in_text(xml) {
            if may_rewrite && let Some(prefix) = new_prefix(&link) {
                rewritten.extend([&xml[done..link.range.start], &escape_attr(&prefix)]);
                done = link.prefix().end;
            }
        }
        rewritten.push_str(&xml[done..]);
        // A reference with an anchor points into another message.
        if child.is("reference", ns::REFERENCE) && child.attr("anchor").is_none() {
            rewritten = offsets.apply(&rewritten, "<reference ", [" begin='", " end='"]);
        } else if child.is("fallback", ns::FALLBACK) {
            rewritten = offsets.apply(&rewritten, "<body ", [" start='", " end='"]);
        }
        result.push_str(&rewritten);
    }
    Content::from_canonical(result.as_bytes()).unwrap_or_else(|| content.clone())
}

/// Maps offsets into the original body to offsets into the rewritten one. Both count code points (XEP-0426).
#[derive(Default)]
pub(crate) struct Offsets {
    /// The old and the new range of each replaced prefix, in order.
    prefixes: Vec<(Range<usize>, Range<usize>)>,
}

impl Offsets {
    pub(super) fn new(body: &str, new_prefix: impl Fn(&Link<'_>) -> Option<String>) -> Self {
        let mut prefixes: Vec<(Range<usize>, Range<usize>)> = Vec::new();
        let mut done = 0;
        for link in in_text(body) {
            let Some(prefix) = new_prefix(&link) else { continue };
            let gap = body[done..link.range.start].chars().count();
            let (old, new) = prefixes.last().map_or((gap, gap), |(old, new)| (old.end + gap, new.end + gap));
            prefixes.push((old..old + body[link.prefix()].chars().count(), new..new + prefix.chars().count()));
            done = link.prefix().end;
        }
        Self { prefixes }
    }

    /// An offset inside a prefix moves to the end of the new prefix.
    pub(crate) fn map(&self, offset: usize) -> usize {
        let preceding = &self.prefixes[..self.prefixes.partition_point(|(old, _)| old.start < offset)];
        preceding.last().map_or(offset, |(old, new)| new.end.saturating_add(offset.saturating_sub(old.end)))
    }

    /// Maps the values that follow `attributes` in each tag that starts with `tag`.
    fn apply(&self, xml: &str, tag: &str, attributes: [&str; 2]) -> String {
        let map_attribute = |part: String, attribute: &str| {
            let mapped = part.split_once(attribute).and_then(|(before, rest)| {
                let (value, after) = rest.split_once('\'')?;
                Some(format!("{before}{attribute}{}'{after}", self.map(value.parse().ok()?)))
            });
            mapped.unwrap_or(part)
        };
        let map_tag = |part: &str| {
            if part.contains(tag) {
                attributes.into_iter().fold(part.to_owned(), map_attribute)
            } else {
                part.to_owned()
            }
        };
        xml.split_inclusive('>').map(map_tag).collect()
    }
}
