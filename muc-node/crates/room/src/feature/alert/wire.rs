//! The elements in which messages carry entries of the set (`docs/reference/client-extensions.md`).

use std::collections::BTreeSet;
use std::str::FromStr;

use jid::{BareJid, Jid};
use warren_alerts::{Batch, Details, End, Entry, Firing, Id, Kind, Mark, MarkKind, Person, Report, Review, Scope};
use warren_model::UnixMs;
use warren_model::people::Lookup;
use warren_xmpp::form::is_true;
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{ChildRef, Content, El, ns};

use super::{identify, names, person};
use crate::feature::webhook::has_webhook_address;
use crate::federation::presence::without_alias;
use crate::mention;
use crate::payload::Message;
use crate::state::{DecodedRow, RoomView};

/// Nothing passes a stanza that is on the link, and one of this size takes 20 s at 1,200 bit/s.
const MAX_ENTRY_BYTES: usize = 2000;
/// The marks in one message.
pub(super) const MAX_MARKS: usize = 100;
const MARKS: [(&str, MarkKind); 3] =
    [("acknowledged", MarkKind::Acknowledged), ("withdrawn", MarkKind::Withdrawn), ("closed", MarkKind::Closed)];

fn attr<T: FromStr>(element: &ChildRef<'_>, name: &str) -> Option<T> {
    element.attr(name)?.parse().ok()
}

fn is_critical(element: &ChildRef<'_>) -> bool {
    element.attr("page").is_some_and(|page| is_true(&page))
}

/// The children of a message's `<firing/>` or `<resolved/>`.
fn listed(content: &Content, list: &str) -> Content {
    content.find(list, NS).map_or_default(|list| list.children())
}

/// Whether the first acknowledgement of an urgent message ends its pages for everybody.
pub(in crate::feature) fn is_firing(content: &Content) -> bool {
    content.has("firing", NS)
}

/// Whether a message reports a webhook's alerts.
pub(crate) fn is_from_webhook(content: &Content) -> bool {
    content.has_ns(NS) && !(listed(content, "firing").is_empty() && listed(content, "resolved").is_empty())
}

pub(crate) fn has_marks(content: &Content) -> bool {
    content.has_ns(NS) && marks(content).next().is_some()
}

pub(super) fn has_stamps(content: &Content) -> bool {
    content.has("urgent", NS) || has_marks(content)
}

pub(in crate::feature) fn without_stamps(content: &Content) -> Content {
    if content.has_ns(NS) { content.filter(|child| child.ns != NS) } else { content.clone() }
}

pub(in crate::feature) fn only_ends(content: &Content) -> Content {
    content.filter(|child| child.is("resolved", NS))
}

/// A webhook's message without the entries that fire `alerts`. `None` if it has none.
pub(super) fn without_firings(content: &Content, alerts: &BTreeSet<Id>) -> Option<Content> {
    let firing = content.find("firing", NS)?;
    let all = firing.children();
    let kept = all.filter(|alert| attr::<Id>(alert, "id").is_none_or(|id| !alerts.contains(&id)));
    if kept.len() == all.len() {
        return None;
    }
    let firing = El::ns("firing", NS)
        .attr_opt("scope", firing.attr("scope").as_deref())
        .attr_opt("in", firing.attr("in").as_deref())
        .raw(kept.bytes());
    // Parsing brings the element into the canonical serialisation of stored content.
    Some(content.filter(|child| !child.is("firing", NS)).concat(&Content::parse(&firing.to_bytes()).ok()?))
}

/// The critical alerts that a message fires. An urgent message is one itself.
pub(crate) fn paging_ids(content: &Content) -> Vec<Id> {
    let firing = listed(content, "firing");
    let critical = firing.iter().filter(is_critical).filter_map(|alert| attr(&alert, "id"));
    critical.chain(content.find("urgent", NS).and_then(|stamp| attr(&stamp, "id"))).collect()
}

/// Whether a message has a mark, or the end of a critical alert.
pub(crate) fn ends_pages(content: &Content) -> bool {
    has_marks(content) || listed(content, "resolved").iter().any(|end| is_critical(&end))
}

/// The alerts that a reaction to the message acknowledges.
pub(super) fn scope(content: &Content) -> Option<Scope> {
    if let Some(stamp) = content.find("urgent", NS) {
        return attr::<Id>(&stamp, "id").map(Scope::from);
    }
    let element = content.find("firing", NS).or_else(|| content.find("continued", NS))?;
    if content.has("body", ns::CLIENT) { attr(&element, "scope") } else { None }
}

/// What the further parts of a long text need, so that a reaction to any part acknowledges the alerts of the `first`.
pub(in crate::feature) fn continuation(first: &Content) -> Content {
    // The messages with an urgent message's exact scope are its versions. A wider scope covers the same alert.
    let widen = |scope: Scope| Scope { until: scope.until.max(UnixMs(1)), ..scope };
    scope(first).map(|scope| El::ns("continued", NS).attr("scope", widen(scope).to_string())).into_iter().collect()
}

pub(super) fn urgent_element(id: Id) -> El {
    El::ns("urgent", NS).attr("id", id.to_string())
}

pub(super) fn mark_element(kind: MarkKind, scope: Scope, version: UnixMs) -> El {
    let name = MARKS.iter().find(|(_, listed)| *listed == kind).map_or("", |(name, _)| name);
    El::ns(name, NS).attr("scope", scope.to_string()).attr("v", version.0.to_string())
}

/// The marks in a message, each with its scope and its version, if those are valid.
pub(super) fn marks(content: &Content) -> impl Iterator<Item = (MarkKind, Option<Scope>, Option<UnixMs>)> {
    content.iter().filter_map(|child| {
        let (_, kind) = MARKS.iter().find(|(name, _)| child.is(name, NS))?;
        Some((*kind, attr(&child, "scope"), attr(&child, "v").map(UnixMs)))
    })
}

fn to_element(entry: &Entry, author: Id) -> El {
    let element = El::new("alert").attr_opt("page", entry.is_critical().then_some("true"));
    match entry {
        Entry::Fired(Firing { id, key, group, details, names, .. }) => element
            .attr("id", id.to_string())
            .attr("key", key.to_string())
            .attr_opt("group", group.map(|group| group.to_string()))
            .attr("v", details.version.0.to_string())
            .attr("start", details.start.0.to_string())
            .attr("name", &details.name)
            .text(&details.summary)
            .children(names.iter().map(|name| El::new("to").attr("name", name))),
        Entry::Ended(End { source, key, version, at, .. }) => element
            .attr("key", key.to_string())
            .attr("v", version.0.to_string())
            .attr("end", at.0.to_string())
            .attr_opt("source", (*source != author).then(|| source.to_string())),
        Entry::Marked(mark) => mark_element(mark.kind, mark.scope, mark.version),
    }
}

/// The entries of one message.
#[derive(Default)]
struct Part {
    firing: Vec<El>,
    resolved: Vec<El>,
    marks: Vec<El>,
    /// Whether the entries are critical, and their combined message. The entries of a part agree in both.
    class: Option<(bool, Option<Id>)>,
    bytes: usize,
}

impl Part {
    fn into_content(self, scope: Option<Scope>) -> Content {
        let message = self.class.and_then(|(_, message)| message);
        let firing = El::ns("firing", NS)
            .attr_opt("scope", scope.map(|scope| scope.to_string()))
            .attr_opt("in", message.map(|id| id.to_string()));
        let firing = (scope.is_some() || !self.firing.is_empty()).then(|| firing.children(self.firing));
        let resolved = (!self.resolved.is_empty()).then(|| El::ns("resolved", NS).children(self.resolved));
        firing.into_iter().chain(resolved).chain(self.marks).collect()
    }
}

/// Divides a batch into the elements that go with its text, which has `text_bytes`, and hidden messages.
pub(in crate::feature) fn to_contents(batch: &Batch, text_bytes: Option<usize>) -> (Content, Vec<Content>) {
    let mut contents = Vec::new();
    let mut finish = |part: Part| {
        let is_shown = contents.is_empty() && text_bytes.is_some();
        contents.push(part.into_content(if is_shown { batch.scope } else { None }));
    };
    let mut part = Part { bytes: text_bytes.unwrap_or_default(), ..Part::default() };
    let author = batch.source.author.source();
    for entry in &batch.entries {
        let element = to_element(entry, author);
        let bytes = element.to_bytes().len();
        let class = (entry.is_critical(), if let Entry::Fired(firing) = entry { firing.message } else { None });
        if part.class.is_some_and(|it| it != class || part.bytes + bytes > MAX_ENTRY_BYTES) {
            finish(std::mem::take(&mut part));
        }
        part.class = Some(class);
        part.bytes += bytes;
        match entry {
            Entry::Fired(_) => part.firing.push(element),
            Entry::Ended(_) => part.resolved.push(element),
            Entry::Marked(_) => part.marks.push(element),
        }
    }
    finish(part);
    let shown = if text_bytes.is_some() { contents.remove(0) } else { Content::default() };
    (shown, contents)
}

/// The entries that only a webhook may write. Malformed ones are skipped.
pub(super) fn parse_alerts(
    view: RoomView<'_>,
    address: &Jid,
    nick: &str,
    peer: Option<&BareJid>,
    content: &Content,
) -> Vec<Entry> {
    if !has_webhook_address(address) {
        return Vec::new();
    }
    let look_up = |names: &[String]| names::look_up(view, address, peer, names);
    read_alerts(&person(view.info, &address.to_bare()), nick, content, &look_up)
}

/// The part of [`parse_alerts`] that needs no room.
pub(super) fn read_alerts(
    author: &Person,
    nick: &str,
    content: &Content,
    look_up: &dyn Fn(&[String]) -> Vec<Person>,
) -> Vec<Entry> {
    let message = content.find("firing", NS).and_then(|firing| attr(&firing, "in"));
    let cut = |text: &str, max_chars| text.chars().take(max_chars).collect();
    let firing = |alert: ChildRef<'_>| {
        let names: Vec<String> = alert.children().iter().filter_map(|to| attr(&to, "name")).collect();
        let details = Details {
            version: UnixMs(attr(&alert, "v")?),
            kind: Kind::Alert,
            author: author.clone(),
            nick: nick.to_owned(),
            start: UnixMs(attr(&alert, "start")?),
            name: cut(&alert.attr("name").unwrap_or_default(), Report::MAX_NAME_CHARS),
            summary: cut(&alert.text(), Report::MAX_SUMMARY_CHARS),
            named: look_up(&names),
        };
        let (id, key) = (attr(&alert, "id")?, attr(&alert, "key")?);
        Some(Entry::Fired(Firing {
            id,
            key,
            group: attr(&alert, "group"),
            message,
            pages: is_critical(&alert),
            details,
            names,
        }))
    };
    let own = author.source();
    let end = |alert: ChildRef<'_>| {
        let key = attr(&alert, "key")?;
        let source = if Review::is_about_site(key) { attr(&alert, "source").unwrap_or(own) } else { own };
        let (version, at) = (UnixMs(attr(&alert, "v")?), UnixMs(attr(&alert, "end")?));
        Some(Entry::Ended(End { source, key, version, at, pages: is_critical(&alert) }))
    };
    let mut entries: Vec<_> = listed(content, "resolved").iter().filter_map(end).collect();
    entries.extend(listed(content, "firing").iter().filter_map(firing));
    entries
}

/// All entries of a logged message.
pub(super) fn parse_logged(
    view: RoomView<'_>,
    logged: &DecodedRow,
    message: &Message,
    author: &Jid,
    content: &Content,
) -> Vec<Entry> {
    let row = &logged.row;
    // An alert names its site anyway.
    let routes = row.ingress.iter().chain(&message.origin);
    let nick = routes.fold(&*row.nick, |nick, room| without_alias(nick, room.domain().as_str()).unwrap_or(nick));
    let mut entries = parse_alerts(view, author, nick, logged.author_peer(view.info.jid()), content);
    let author = person(view.info, &author.to_bare());
    entries.extend(marks(content).take(MAX_MARKS).filter_map(|(kind, scope, version)| {
        let is_reaction = content.has_ns(ns::REACTIONS);
        Some(Entry::Marked(Mark {
            version: version?,
            kind,
            scope: scope?,
            person: author.id,
            nick: row.nick.to_string(),
            is_reaction,
            account: identify(view.info.keys(), view.info.jid(), &author.jid, false).id,
        }))
    }));
    if let Some(id) = content.find("urgent", NS).and_then(|stamp| attr(&stamp, "id")) {
        let mentions = mention::of(view, row, message);
        let mut named: Vec<_> =
            mention::addressed(content, &mentions).into_iter().map(|user| person(view.info, user)).collect();
        // A disabled account can never acknowledge.
        named.retain(|named| named.id != author.id && view.info.site().people.person(&named.jid) != Lookup::Missing);
        let details = Details {
            version: row.sent_at,
            kind: Kind::Message {
                needs_each: !is_firing(content),
                is_for_all: mentions.iter().any(|mention| mention.all),
            },
            author,
            nick: row.nick.to_string(),
            start: logged.written_at(),
            name: String::new(),
            summary: String::new(),
            named,
        };
        entries.push(Entry::Fired(Firing {
            id,
            key: id,
            group: None,
            message: None,
            pages: true,
            details,
            names: Vec::new(),
        }));
    }
    entries
}
