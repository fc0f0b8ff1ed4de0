//! The payloads of the exchange of lists.

use data_encoding::BASE64;
use jid::{DomainPart, NodePart};
use warren_model::people::{Bucket, Coverage, Header, List, Lists, checksum, clean_name};
use warren_xmpp::{ChildRef, El, ns};

use super::ID_PREFIX;

/// The most lists that one peer may send.
pub(super) const MAX_SITES: usize = 256;
/// Keeps a bucket within one stanza. It allows about 25,000 people on a site.
const MAX_BUCKET_BYTES: usize = 8 << 10;
const MAX_DOMAIN_BYTES: usize = 253;
const BUCKETS: usize = 256;

pub(super) fn element(name: &str) -> El {
    El::ns(name, ns::WARREN_FMUC)
}

/// The id is short, because it crosses the link twice for each change.
pub(super) fn request_id(token: u32) -> String {
    format!("{ID_PREFIX}{}", BASE64.encode(&token.to_be_bytes()[1..]))
}

pub(super) fn hex(number: u32) -> String {
    format!("{number:x}")
}

fn parse_hex(text: &str) -> Option<u32> {
    u32::from_str_radix(text, 16).ok()
}

pub(super) fn hex_attr(element: &ChildRef<'_>, name: &str) -> Option<u32> {
    parse_hex(&element.attr(name)?)
}

pub(super) fn flag(element: &ChildRef<'_>, name: &str) -> bool {
    element.attr(name).as_deref() == Some("true")
}

fn parse_domain(text: &str) -> Option<Box<str>> {
    (text.len() <= MAX_DOMAIN_BYTES && DomainPart::new(text).ok()?.as_str() == text).then(|| text.into())
}

fn parent_domain(domain: &str) -> Option<&str> {
    domain.split_once('.').map(|(_, parent)| parent)
}

pub(super) fn is_oversized(list: &List) -> bool {
    list.names.buckets().any(|bucket| bucket.size() > MAX_BUCKET_BYTES)
}

/// Describes one of the receiver's lists.
pub(super) struct InventoryEntry {
    pub site: Box<str>,
    pub sum: u32,
    pub version: u32,
}

impl InventoryEntry {
    pub(super) fn to_line(&self) -> String {
        format!("{} {:x} {:x}", self.site, self.version, self.sum)
    }

    pub(super) fn parse(line: &str) -> Option<Self> {
        let (site, numbers) = line.split_once(' ')?;
        let (version, sum) = numbers.split_once(' ')?;
        Some(Self { site: parse_domain(site)?, sum: parse_hex(sum)?, version: parse_hex(version)? })
    }
}

pub(super) fn inventory(lists: &Lists) -> impl Iterator<Item = InventoryEntry> {
    lists.iter().map(|(site, list)| InventoryEntry {
        site: site.clone(),
        sum: list.sum(),
        version: list.header.version,
    })
}

/// One checksum for all lists.
pub(super) fn total(lists: &Lists) -> u32 {
    lists.iter().map(|(site, list)| checksum(&[site, &hex(list.sum())])).fold(0, u32::wrapping_add)
}

/// The checksums of the parts of one list. An absent part has 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sums {
    pub header: u32,
    pub buckets: Vec<u32>,
}

impl Sums {
    pub(super) fn empty() -> Self {
        Self { header: 0, buckets: vec![0; BUCKETS] }
    }

    pub(super) fn of(list: &List) -> Self {
        let buckets = (0..=u8::MAX).map(|index| list.names.bucket(index).map_or(0, Bucket::sum));
        Self { header: list.header.sum(), buckets: buckets.collect() }
    }

    pub(super) fn total(&self) -> u32 {
        self.buckets.iter().copied().fold(self.header, u32::wrapping_add)
    }

    pub(super) fn to_element(&self) -> El {
        let bytes: Vec<u8> = self.buckets.iter().flat_map(|sum| sum.to_be_bytes()).collect();
        element("buckets").attr("header", hex(self.header)).text(&BASE64.encode(&bytes))
    }

    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let bytes = BASE64.decode(element.text().as_bytes()).ok().filter(|bytes| bytes.len() == 4 * BUCKETS)?;
        let buckets = bytes.as_chunks().0.iter().copied().map(u32::from_be_bytes).collect();
        Some(Self { header: hex_attr(element, "header")?, buckets })
    }
}

/// A change to one list. The updates of a page form one text, because the compact link compresses each text separately.
#[derive(Debug, Default)]
pub(super) struct Update {
    pub site: Box<str>,
    pub version: u32,
    pub header: Option<Header>,
    /// The buckets to empty first.
    pub cleared: Vec<u8>,
    /// One line for each person to add: the user name, a space and the display name.
    pub lines: Vec<String>,
}

impl Update {
    /// `position` is that of the list in the receiver's inventory.
    pub(super) fn to_text(&self, position: usize) -> String {
        let Self { site, version, .. } = self;
        let start = match &self.header {
            Some(Header { users, name, coverage, hops, .. }) => {
                let users = if parent_domain(site) == Some(&**users) { "." } else { &**users };
                let name = name.as_deref().unwrap_or_default();
                format!("@{site} {version:x} {} {hops} {users} {name}", coverage.as_str())
            }
            None => format!("/{position} {version:x}"),
        };
        let cleared = (!self.cleared.is_empty()).then(|| format!(":{}", BASE64.encode(&self.cleared)));
        let lines: Vec<_> = [&start].into_iter().chain(&cleared).chain(&self.lines).map(String::as_str).collect();
        lines.join("\n")
    }

    /// Parses the updates for a receiver that has `lists`. No user name contains one of the prefixes (RFC 7622).
    pub(super) fn parse_page(text: &str, lists: &Lists) -> Option<Vec<Self>> {
        let mut updates = Vec::new();
        for line in text.lines() {
            if let Some(header) = line.strip_prefix('@') {
                updates.push(Self::parse_header(header)?);
            } else if let Some(reference) = line.strip_prefix('/') {
                let (position, version) = reference.split_once(' ')?;
                let site = lists.keys().nth(position.parse().ok()?)?.clone();
                updates.push(Self { site, version: parse_hex(version)?, ..Self::default() });
            } else if let Some(cleared) = line.strip_prefix(':') {
                updates.last_mut()?.cleared = BASE64.decode(cleared.as_bytes()).ok()?;
            } else {
                updates.last_mut()?.lines.push(line.to_owned());
            }
            if updates.len() > MAX_SITES {
                return None;
            }
        }
        Some(updates)
    }

    fn parse_header(line: &str) -> Option<Self> {
        let mut fields = line.splitn(6, ' ');
        let site = parse_domain(fields.next()?)?;
        let version = parse_hex(fields.next()?)?;
        let people = fields.next()?;
        let coverage =
            [Coverage::None, Coverage::Partial, Coverage::All].into_iter().find(|it| it.as_str() == people)?;
        let hops = fields.next()?.parse().ok()?;
        let users = fields.next()?;
        let users = parse_domain(if users == "." { parent_domain(&site)? } else { users })?;
        let name = fields.next().filter(|name| !name.is_empty()).map(Box::from);
        Some(Self { site, version, header: Some(Header { users, name, coverage, hops, version }), ..Self::default() })
    }

    /// Returns the changed list, or `None` if the update is invalid.
    pub(super) fn apply(self, old: Option<List>) -> Option<List> {
        let header = self.header.or_else(|| Some(old.as_ref()?.header.clone()))?;
        if header.name.as_deref().is_some_and(|name| clean_name(name) != name) {
            return None;
        }
        let old = old.unwrap_or_default();
        let version = self.version.max(old.header.version);
        let mut list = List { header: Header { version, ..header }, names: old.names };
        for index in self.cleared {
            list.names.clear_bucket(index);
        }
        for line in &self.lines {
            let (user, name) = line.split_once(' ').unwrap_or((line, ""));
            if NodePart::new(user).ok()?.as_str() != user || clean_name(name) != name {
                return None;
            }
            list.names.insert(user, name);
        }
        if list.header.coverage == Coverage::None {
            list.remove_people();
        }
        (!is_oversized(&list)).then_some(list)
    }
}
