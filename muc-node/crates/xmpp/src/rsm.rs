//! Result set management (XEP-0059) for lists that are held in memory.

use std::collections::VecDeque;

use xmpp_parsers::rsm::{First, SetQuery, SetResult};

use crate::{Content, El, Head, Limits, ns, result_reply, typed};

/// Maximum total size of the items in a requested page. Other Warren sites request pages of the room list, so a page
/// must fit within Warren's default size limit for incoming stanzas.
const MAX_PAGE_BYTES: usize = 240 << 10;
/// The bytes of a response that are not available for items. They are reserved for the enclosing element and for
/// `<set/>`, which repeats the keys of the first and the last item.
const RESERVED_BYTES: usize = 16 << 10;

/// The query that applies to a request without `<set/>`: no limit and no starting point.
pub const UNPAGED: SetQuery = SetQuery { max: None, after: None, before: None, index: None };

/// Sorts `entries` by their unique keys, and adds the requested page to `response`. `head` holds the attributes of the
/// request IQ, and `query` holds the children of its payload element. `item` renders one entry.
///
/// A request without `<set/>` gets as many entries as fit into a stanza. If that is not all of them, the response has a
/// `<set/>` with the total count.
pub fn page<'a, T>(
    response: El,
    head: &Head,
    query: &Content,
    entries: impl Iterator<Item = (&'a str, T)>,
    item: impl Fn(&'a str, &T) -> El,
) -> El {
    let mut entries: Vec<_> = entries.collect();
    entries.sort_unstable_by_key(|(key, _)| *key);
    let set = query.find("set", ns::RSM).and_then(|set| typed::parse_set(&set).ok()).map(|set| set.request);
    let is_paged = set.is_some();
    let SetQuery { max, after, before, index } = set.unwrap_or(UNPAGED);

    let start = match after {
        Some(after) => entries.partition_point(|(key, _)| *key <= &*after),
        None => index.unwrap_or(0).min(entries.len()),
    };
    let end = match before.as_deref() {
        Some("") | None => entries.len(),
        Some(before) => entries.partition_point(|(key, _)| *key < before),
    };
    let envelope = result_reply(head, None).map_or(0, |bytes| bytes.len());
    let max_bytes =
        if is_paged { MAX_PAGE_BYTES } else { Limits::MAX_OUTGOING_BYTES.saturating_sub(envelope + RESERVED_BYTES) };

    let mut candidates = start..end.max(start);
    let mut page = VecDeque::new();
    let mut bytes = 0;
    while max.is_none_or(|max| page.len() < max)
        && let Some(at) = if before.is_some() { candidates.next_back() } else { candidates.next() }
    {
        let (key, entry) = &entries[at];
        let item = item(key, entry).to_bytes();
        bytes += relayed_len(&item);
        if bytes > max_bytes && !page.is_empty() {
            break;
        }
        if before.is_some() {
            page.push_front((at, item));
        } else {
            page.push_back((at, item));
        }
    }

    let response = page.iter().fold(response, |response, (_, item)| response.raw(item));
    // An empty list is reported by the payload element alone, without `<set/>` (XEP-0059 section 2.2). A complete list
    // that was requested without paging needs no `<set/>` either.
    if entries.is_empty() || !is_paged && page.len() == entries.len() {
        return response;
    }
    response.child(El::typed(SetResult {
        first: page.front().map(|(at, _)| First { index: Some(*at), item: entries[*at].0.to_owned() }),
        last: page.back().map(|(at, _)| entries[*at].0.to_owned()),
        count: Some(entries.len()),
    }))
}

/// The size of an item after a server has serialised it again. Prosody writes each `"` as `&quot;`.
fn relayed_len(item: &[u8]) -> usize {
    item.len() + ("&quot;".len() - 1) * memchr::memchr_iter(b'"', item).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::IqType;

    /// Requests a page from a list with the keys `0000` to `0999`. Returns the items as `first-last count`, and the
    /// response's `<set/>` as `index:first last total`.
    fn request(set: &str, padding: &str) -> (String, String) {
        let keys: Vec<String> = (0..1000).map(|n| format!("{n:04}")).collect();
        let query = Content::parse(set.as_bytes()).unwrap();
        let item = |key: &str, (): &()| El::new("item").attr("jid", key).text(padding);
        let entries = keys.iter().rev().map(|key| (key.as_str(), ()));
        let response = El::ns("query", ns::DISCO_ITEMS);
        let response = page(response, &Head::new(IqType::Get), &query, entries, item).to_bytes();
        assert!(relayed_len(&response) < Limits::MAX_OUTGOING_BYTES);
        let children = Content::parse(&response).unwrap().iter().next().unwrap().children();
        let keys: Vec<_> = children.iter().filter_map(|item| item.attr("jid").map(String::from)).collect();
        let items = match &*keys {
            [first, .., last] => format!("{first}-{last} {}", keys.len()),
            _ => keys.concat(),
        };
        let set = children.find("set", ns::RSM).map(|set| set.children());
        let result_set = set.iter().flat_map(Content::iter).map(|child| {
            let index = child.attr("index").map_or_default(|index| format!("{index}:"));
            format!("{index}{}", child.text())
        });
        (items, result_set.collect::<Vec<_>>().join(" "))
    }

    fn set(inner: &str) -> String {
        format!("<set xmlns='http://jabber.org/protocol/rsm'>{inner}</set>")
    }

    #[test]
    fn a_short_list_is_one_page() {
        assert_eq!(request("", ""), ("0000-0999 1000".into(), String::new()));
        assert_eq!(request(&set(""), ""), ("0000-0999 1000".into(), "0:0000 0999 1000".into()));
    }

    #[test]
    fn pages_are_selected_by_adjacent_key_or_by_index() {
        for (inner, items, result_set) in [
            ("<max>10</max>", "0000-0009 10", "0:0000 0009 1000"),
            ("<max> 10\n</max><after/>", "0000-0009 10", "0:0000 0009 1000"),
            ("<max>10</max><after>0009</after>", "0010-0019 10", "10:0010 0019 1000"),
            ("<max>10</max><after>0009x</after>", "0010-0019 10", "10:0010 0019 1000"),
            ("<max>10</max><after>0994</after>", "0995-0999 5", "995:0995 0999 1000"),
            ("<max>10</max><after>0999</after>", "", "1000"),
            ("<max>10</max><before/>", "0990-0999 10", "990:0990 0999 1000"),
            ("<max>10</max><before>0990</before>", "0980-0989 10", "980:0980 0989 1000"),
            ("<max>1</max><index>7</index>", "0007", "7:0007 0007 1000"),
            ("<index>5000</index>", "", "1000"),
            ("<index>99999999999999999999999</index>", "", "1000"),
            ("<max>0</max>", "", "1000"),
            ("<max>all</max>", "0000-0999 1000", "0:0000 0999 1000"),
        ] {
            assert_eq!(request(&set(inner), ""), (items.into(), result_set.into()), "{inner}");
        }
    }

    #[test]
    fn a_requested_page_is_bounded_in_bytes() {
        let padding = "x".repeat(1000);
        assert_eq!(request(&set("<before/>"), &padding).0, "0760-0999 240");
        assert_eq!(request(&set("<after>0063</after>"), &padding).0, "0064-0303 240");
    }

    #[test]
    fn an_unpaged_list_fills_a_stanza_and_reports_what_is_missing() {
        assert_eq!(request("", &"x".repeat(400)), ("0000-0999 1000".into(), String::new()));
        assert_eq!(request("", &"x".repeat(1000)), ("0000-0483 484".into(), "0:0000 0483 1000".into()));
        assert_eq!(request("", &"\"".repeat(400)).0, "0000-0203 204");
    }

    #[test]
    fn an_empty_list_has_no_result_set() {
        let query = Content::parse(set("<max>0</max>").as_bytes()).unwrap();
        let empty = El::ns("query", ns::DISCO_ITEMS);
        let response = page(empty.clone(), &Head::new(IqType::Get), &query, [].into_iter(), |_, (): &()| El::new("x"));
        assert_eq!(response, empty);
    }
}
