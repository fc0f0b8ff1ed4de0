//! The payloads of the exchange of lists.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use jid::{DomainPart, NodePart};
use warren_model::people::{Bucket, Coverage, Header, List, Lists, checksum, clean_name};
use warren_xmpp::{ChildRef, El, ns};

/// The most lists that one peer may send.
pub(super) const MAX_SITES: usize = 256;
/// Keeps a bucket within one stanza. It allows about 25,000 people on a site.
const MAX_BUCKET_BYTES: usize = 8 << 10;
const MAX_DOMAIN_BYTES: usize = 253;
const BUCKETS: usize = 256;

pub(super) fn element(name: &str) -> El {
    El::ns(name, ns::WARREN_FMUC)
}

pub(super) fn hex(number: u32) -> String {
    format!("{number:x}")
}

pub(super) fn hex_attr(element: &ChildRef<'_>, name: &str) -> Option<u32> {
    u32::from_str_radix(&element.attr(name)?, 16).ok()
}

pub(super) fn flag(element: &ChildRef<'_>, name: &str) -> bool {
    element.attr(name).as_deref() == Some("true")
}

pub(super) fn domain_attr(element: &ChildRef<'_>, name: &str) -> Option<Box<str>> {
    let text = element.attr(name).filter(|text| text.len() <= MAX_DOMAIN_BYTES)?;
    (DomainPart::new(&text).ok()?.as_str() == &*text).then(|| Box::from(&*text))
}

pub(super) fn is_oversized(list: &List) -> bool {
    list.names.buckets().any(|bucket| bucket.size() > MAX_BUCKET_BYTES)
}

/// The checksum of each list, by its site.
pub(super) type Inventory = BTreeMap<Box<str>, u32>;

pub(super) fn inventory(lists: &Lists) -> Inventory {
    lists.iter().map(|(site, list)| (site.clone(), list.sum())).collect()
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

/// A change to one list.
#[derive(Debug, Default)]
pub(super) struct Update {
    pub header: Option<Header>,
    /// The buckets to empty first.
    pub cleared: Vec<u8>,
    /// One line for each person to add: the user name, a space and the display name.
    pub lines: Vec<String>,
}

impl Update {
    pub(super) fn to_element(&self, site: &str) -> El {
        let cleared = (!self.cleared.is_empty()).then(|| BASE64.encode(&self.cleared));
        let mut list = element("list").attr("site", site).attr_opt("clear", cleared);
        if let Some(Header { users, name, coverage, hops }) = &self.header {
            list = list.attr("users", users).attr_opt("name", name.as_ref());
            list = list.attr("people", coverage.as_str()).attr("hops", hops.to_string());
        }
        list.text(&self.lines.join("\n"))
    }

    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let header = if element.attr("users").is_some() { Some(parse_header(element)?) } else { None };
        let cleared = BASE64.decode(element.attr("clear").unwrap_or_default().as_bytes()).ok()?;
        Some(Self { header, cleared, lines: element.text().lines().map(str::to_owned).collect() })
    }

    /// Returns the changed list, or `None` if the update is invalid.
    pub(super) fn apply(self, old: Option<List>) -> Option<List> {
        let header = self.header.or_else(|| Some(old.as_ref()?.header.clone()))?;
        let mut list = List { header, names: old.unwrap_or_default().names };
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

fn parse_header(element: &ChildRef<'_>) -> Option<Header> {
    let name = element.attr("name").map(|name| Box::<str>::from(&*name));
    if name.as_deref().is_some_and(|name| name.is_empty() || clean_name(name) != name) {
        return None;
    }
    let people = element.attr("people")?;
    let coverage = [Coverage::None, Coverage::Partial, Coverage::All].into_iter().find(|it| it.as_str() == people)?;
    Some(Header { users: domain_attr(element, "users")?, name, coverage, hops: element.attr("hops")?.parse().ok()? })
}
