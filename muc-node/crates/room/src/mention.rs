//! Decides whom a message mentions. The decision is logged with the message, and unread counts, notifications and
//! clients use it.
//!
//! The author's room decides first, and passes the result to its peers. A peer examines only the rest of the text,
//! which may name a user whom the author's room does not know.

mod names;
mod reply;
mod resolve;
mod text;
pub(crate) mod wire;

use std::borrow::Cow;
use std::ops::Range;

use jid::{BareJid, Jid};
use warren_federation::wire::range_of;
use warren_model::{LogKind, LogRow};
use warren_xmpp::{Content, ns};

use self::resolve::Resolver;
use self::text::Form;

use crate::body::{self, GAP};
use crate::feature::notify::percent_decode;
use crate::feature::{urgent, webhook};
use crate::payload::{Mention, Message, Payload};
use crate::state::{RoomView, mention_key};

pub(crate) use self::names::NameIndex;
pub(crate) use self::text::without_links;
pub(crate) use warren_federation::wire::MAX_MENTIONS;

/// A user with a longer address cannot be mentioned. This bounds the growth of a message on output.
const MAX_ADDRESS_BYTES: usize = 256;

/// Where a message comes from.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub author: Option<&'a Jid>,
    pub peer: Option<&'a BareJid>,
    /// The decision of `peer`.
    pub decided: &'a [Mention],
}

/// The sender's id of the message that `content` corrects (XEP-0308).
pub(crate) fn corrected_id(content: &Content) -> Option<Cow<'_, str>> {
    content.find("replace", ns::CORRECT)?.attr("id")
}

/// The ids by which a later correction can refer to this version of a message.
pub(crate) fn version_ids<'a>(message: &'a Message, content: &'a Content) -> impl Iterator<Item = Cow<'a, str>> {
    let origin_id = content.find("origin-id", ns::SID).and_then(|element| element.attr("id"));
    [message.id.as_deref().map(Cow::Borrowed), origin_id, corrected_id(content)].into_iter().flatten()
}

/// The value of [`Message::mentions`] for a new log entry.
pub(crate) fn decide(view: RoomView<'_>, source: Source<'_>, content: &Content, kind: LogKind) -> Option<Vec<Mention>> {
    if kind != LogKind::Message {
        return None;
    }
    let mut mentions = find(view, source, content);
    if mentions.is_empty() {
        return content.bytes().contains(&b'@').then_some(mentions);
    }
    if let Some((id, author)) = corrected_id(content).zip(source.author) {
        mark_repeated(view, &author.to_bare(), &id, &mut mentions);
    }
    Some(mentions)
}

/// The first `@all` outside links, quotations, code and the longer names among `others`. Only the author's room looks
/// for it, because only that room can check the author's right.
pub(crate) fn find_all(view: RoomView<'_>, author: &Jid, content: &Content, others: &[Mention]) -> Option<Mention> {
    let body = body::prose(content).filter(|body| body.contains('@'))?;
    let longer: Vec<_> = others.iter().filter(|other| other.range.len() > "@all".len()).cloned().collect();
    let found = text::scan(&body, &longer, |rest, form| match form {
        Form::Marked => Some((text::match_name(rest, "all")?, Mention { all: true, ..Mention::default() })),
        Form::Plain => None,
    });
    let mut all = found.into_iter().next()?;
    if let Some(id) = corrected_id(content) {
        mark_repeated(view, &author.to_bare(), &id, std::slice::from_mut(&mut all));
    }
    Some(all)
}

/// The mentions of a logged message. An entry that was stored without a decision, such as an imported one, is
/// matched against the room's current state.
pub(crate) fn of<'a>(view: RoomView<'_>, row: &LogRow, message: &'a Message) -> Cow<'a, [Mention]> {
    if message.retracted.is_some() || row.kind != LogKind::Message || row.nick.is_empty() {
        return Cow::default();
    }
    if let Some(mentions) = &message.mentions {
        return Cow::Borrowed(mentions);
    }
    if !message.content.contains(&b'@') {
        return Cow::default();
    }
    let content = Content::from_canonical(&message.content).unwrap_or_default();
    let source = Source { author: row.jid.as_ref(), peer: row.ingress.as_ref(), decided: &[] };
    let repeated = corrected_id(&content).is_some();
    find(view, source, &content).into_iter().map(|mention| Mention { repeated, ..mention }).collect()
}

/// Like [`of`], for a user who reads the archive. The room does not know the nick of an absent user without an
/// affiliation, so `nick` counts wherever the text was not found to name another user.
pub(crate) fn for_reader<'a>(
    view: RoomView<'_>,
    row: &LogRow,
    message: &'a Message,
    reader: &BareJid,
    nick: Option<&str>,
) -> Cow<'a, [Mention]> {
    let mut mentions = of(view, row, message);
    if let Some(nick) = nick
        && message.retracted.is_none()
        && !row.nick.is_empty()
        && !mentions.iter().any(|mention| mention.names(reader))
        && let Some(content) = Content::from_canonical(&message.content)
        && let Some(body) = body::prose(&content)
    {
        let repeated = corrected_id(&content).is_some();
        let own = |range: Range<usize>| Mention { user: Some(reader.clone()), range, repeated, ..Mention::default() };
        let needs_marker = needs_marker(view, row.jid.as_ref());
        let named = text::scan(&body, &mentions, |rest, form| match form {
            Form::Plain if needs_marker => None,
            _ => Some((text::match_name(rest, nick)?, own(0..0))),
        });
        let is_reader = |jid: &Jid| {
            jid.to_bare() == *view.info.jid()
                && jid.resource().is_some_and(|other| mention_key(other.as_str()) == mention_key(nick))
        };
        let referenced = references(&content)
            .filter(|(jid, _)| is_reader(jid))
            .map(|(_, range)| own(text::with_marker(&body, range)))
            .filter(|mention| is_in_prose(&body, mention))
            .find(|new| !mentions.iter().any(|known| known.range == new.range || known.supersedes(new)));
        if let Some(first) = named.into_iter().next().or(referenced) {
            mentions.to_mut().push(first);
        }
    }
    mentions
}

fn find(view: RoomView<'_>, source: Source<'_>, content: &Content) -> Vec<Mention> {
    let Some(body) = body::prose(content) else { return Vec::new() };
    let mut resolver = Resolver::new(view, source);
    let referenced = references(content).filter_map(|(jid, range)| {
        Some(Mention { range: text::with_marker(&body, range), ..resolver.reference(&jid)? })
    });
    // This room may know an address that the peer has rejected.
    let is_rejected = |mention: &&Mention| mention.user.is_none() && mention.by_address;
    let settled = source.decided.iter().filter(|mention| !is_rejected(mention)).cloned();
    let rejected = source.decided.iter().filter(is_rejected).cloned();
    let mut mentions: Vec<Mention> = Vec::new();
    for mention in settled.chain(referenced).chain(rejected) {
        if is_in_prose(&body, &mention) && !mentions.iter().any(|known| known.supersedes(&mention)) {
            mentions.push(mention);
        }
    }
    let needs_marker = needs_marker(view, source.author);
    if needs_marker {
        // A peer's decision does not exempt a plain name from that rule.
        mentions.retain(|mention| text::marked_name(&body, mention).is_some());
    }
    let indexes = [view.occupants.names(), view.affiliations.mentions().names()];
    if !body.is_ascii() || body.contains('@') || indexes.iter().any(|index| index.may_occur_in(&body)) {
        mentions.extend(text::scan(&body, &mentions, |rest, form| match form {
            Form::Plain if needs_marker => None,
            _ => resolver.name_at(rest, form),
        }));
    }
    mentions.extend(reply::mention(view, source, content, &mentions));
    mentions.retain(|mention| mention.user.as_ref().is_none_or(|user| user.as_str().len() <= MAX_ADDRESS_BYTES));
    if source.author.is_none_or(urgent::is_guest_of_any_site) {
        mentions.retain(|mention| !mention.all);
    }
    mentions.truncate(MAX_MENTIONS);
    mentions
}

/// A webhook mentions only with `@`, because it often reports what somebody has done, as in "Ann pushed to main".
fn needs_marker(view: RoomView<'_>, author: Option<&Jid>) -> bool {
    author.is_some_and(|author| webhook::is_webhook(view.occupants, author))
}

/// A reply's fallback may start with a reference to the original's author.
fn is_in_prose(body: &str, mention: &Mention) -> bool {
    mention.range.start == 0 || body.chars().nth(mention.range.start) != Some(GAP)
}

/// The users whom the author has addressed as `@name`. A bare name or a reply does not address its user, because "Ann
/// is overboard" is for everybody.
pub(crate) fn addressed<'a>(content: &Content, mentions: &'a [Mention]) -> Vec<&'a BareJid> {
    let Some(body) = body::prose(content) else { return Vec::new() };
    let marked = mentions.iter().filter(|mention| text::marked_name(&body, mention).is_some());
    marked.filter_map(|mention| mention.user.as_ref()).collect()
}

/// Each `@name` as it was written, with its mention. A name that the room does not know has one without a user.
pub(crate) fn marked_names(content: &Content, mentions: &[Mention]) -> Vec<(String, Mention)> {
    let Some(body) = body::prose(content) else { return Vec::new() };
    let unknown = text::scan(&body, mentions, |rest, form| {
        let name = text::tokens(rest).next().filter(|name| name.starts_with(char::is_alphabetic))?;
        (form == Form::Marked && text::match_name(rest, "all").is_none()).then(|| (name.len(), Mention::default()))
    });
    let mut all: Vec<_> = mentions.iter().filter(|mention| !mention.all).cloned().chain(unknown).collect();
    all.sort_by_key(|mention| mention.range.start);
    all.into_iter().filter_map(|mention| Some((text::marked_name(&body, &mention)?.to_owned(), mention))).collect()
}

/// The addresses (RFC 5122) and ranges of a message's references (XEP-0372).
fn references(content: &Content) -> impl Iterator<Item = (Jid, Range<usize>)> {
    let references = content.iter().filter(|child| {
        child.is("reference", ns::REFERENCE) && child.attr("type").is_some_and(|type_| type_ == "mention")
    });
    references.take(MAX_MENTIONS).filter_map(|child| {
        let uri = child.attr("uri")?;
        let jid = Jid::new(&percent_decode(uri.strip_prefix("xmpp:")?.split('?').next()?)?).ok()?;
        Some((jid, range_of(&child)))
    })
}

/// Compares a correction with the earlier versions in the join history. For an older message, a second notification is
/// better than none.
fn mark_repeated(view: RoomView<'_>, author: &BareJid, id: &str, mentions: &mut [Mention]) {
    for logged in view.log.history().iter() {
        if let Payload::Message(message) = &logged.payload
            && let Some(earlier) = &message.mentions
            && logged.row.jid.as_ref().is_some_and(|jid| jid.to_bare() == *author)
            && let Some(content) = Content::from_canonical(&message.content)
            && version_ids(message, &content).any(|other| other == id)
        {
            for mention in &mut *mentions {
                // In an anonymous room, a match between a nick and an address would confirm a guess.
                mention.repeated |= earlier.iter().any(|old| {
                    old.user == mention.user
                        && old.all == mention.all
                        && (old.by_address == mention.by_address || view.info.is_non_anonymous())
                });
            }
        }
    }
}
