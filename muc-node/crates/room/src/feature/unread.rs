//! Counts the messages and mentions that follow a user's read position (`urn:warren:unread:0`).
//!
//! A count is an archive query, so [`super::archive`] checks the user's access and schedules it. It reads the room log
//! backwards, and the room keeps no state about its readers.

mod inbox;

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use unicode_normalization::UnicodeNormalization;
use warren_alerts::Counts;
use warren_model::query::{MAX_LOG_PAGE_BYTES, MAX_SCAN_POSITIONS};
use warren_model::{ArchiveRef, LogKind, LogRow, Query, QueryResult, Seq, UnixMs};
use warren_xmpp::form::is_true;
use warren_xmpp::{ChildRef, Content, El, ns};

use self::inbox::Inbox;
use super::{acknowledgement, alert, urgent};
use crate::body;
use crate::federation::FederationState;
use crate::mention;
use crate::payload::{Message, Payload};
use crate::search::continues_word;
use crate::state::{RoomInfo, RoomView};

const PAGE_ROWS: usize = 250;
/// A count ends with the page that reaches this many unread messages, [`MAX_SCANNED_BYTES`] or [`MAX_PAGES`]. A limit
/// on entries would make a large count fall with each new reaction or correction.
const MAX_COUNTED_MESSAGES: usize = 1000;
/// The search for removals among the messages that the client has read and cached ends after this many entries.
const MAX_SCANNED_ROWS: usize = 1000;
const MAX_SCANNED_BYTES: usize = 1 << 20;
/// Limits the reads in a log that consists mostly of joins, leaves or reactions.
const MAX_PAGES: usize = 12;
/// A deep count multiplies these limits by this factor.
const DEEP_FACTOR: usize = 20;
/// A user without a read position may be new, so older messages to everyone stay out of that user's inbox.
const MAX_BROADCAST_AGE: Duration = Duration::from_hours(72);
const MAX_WORDS: usize = 20;
/// With more removed messages than this, the result declares the client's cache stale instead of listing them.
const MAX_REMOVED_IDS: usize = 50;

#[derive(Debug)]
struct Reader {
    account: BareJid,
    nick: Option<Box<str>>,
    /// The highlight words, after [`fold`].
    words: Vec<String>,
}

impl Reader {
    fn has_highlight_word(&self, body: &str) -> bool {
        if self.words.is_empty() {
            return false;
        }
        let text = fold(&mention::without_links(body));
        self.words.iter().any(|phrase| contains_phrase(&text, phrase))
    }
}

/// The unread versions of one message.
#[derive(Debug)]
struct Versions {
    /// The newest version mentions the reader.
    is_mention: bool,
    is_counted: bool,
    /// The version that has been counted as a mention.
    listed: Option<Seq>,
    /// The stanza id of the newest correction.
    newest: Option<Box<str>>,
}

fn version_key(row: &LogRow, id: &str) -> (Option<BareJid>, String) {
    (row.jid.as_ref().map(Jid::to_bare), id.to_owned())
}

/// Only the room's set of alerts knows whether a message about alerts is still urgent, so a count leaves that to it.
fn is_urgent_message(content: &Content) -> bool {
    urgent::is_urgent(content) && !alert::is_firing(content)
}

/// Returns `None` if no alert is open.
fn alerts_element(counts: &Counts) -> Option<El> {
    (counts.paging + counts.acknowledged + counts.quiet > 0).then(|| {
        El::new("alerts")
            .attr("paging", counts.paging.to_string())
            .attr("acknowledged", counts.acknowledged.to_string())
            .attr("quiet", counts.quiet.to_string())
    })
}

/// The form in which highlight words are compared, here and in the web client (`text/words.ts`).
fn fold(text: &str) -> String {
    let lower = text.nfkc().collect::<String>().to_lowercase();
    let unified = lower.replace('ß', "ss").replace('ς', "σ").replace('ı', "i").replace("i\u{307}", "i");
    unified.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Whether `phrase` occurs in `text` as whole words.
fn contains_phrase(text: &str, phrase: &str) -> bool {
    let is_boundary = |at: usize| !text[..at].ends_with(continues_word) || !text[at..].starts_with(continues_word);
    !phrase.is_empty() && text.match_indices(phrase).any(|(at, _)| is_boundary(at) && is_boundary(at + phrase.len()))
}

/// The state of a running count.
#[derive(Debug)]
pub(super) struct UnreadCount {
    reader: Reader,
    has_read_position: bool,
    /// The entries after this position are unread.
    read: Seq,
    /// The client has cached the entries after this position. `None` if its oldest message has expired.
    cached: Option<Seq>,
    /// The entries from this position on have been scanned.
    before: Seq,
    limit_factor: usize,
    pages: usize,
    scanned_rows: usize,
    scanned_bytes: usize,
    messages: usize,
    mentions: usize,
    /// The corrected messages whose original has not been scanned, by author and sender's id.
    corrected: BTreeMap<(Option<BareJid>, String), Versions>,
    last: Option<Box<str>>,
    removed: Vec<Box<str>>,
    inbox: Option<Inbox>,
    /// After the scan: the position of the message of the inbox that is being read.
    checking: Option<Seq>,
}

impl UnreadCount {
    /// Returns the count and its first query, or the reason that the request is malformed.
    pub(super) fn start(
        request: &ChildRef<'_>,
        from: &Jid,
        info: &RoomInfo,
        federation: &FederationState,
    ) -> Result<(Self, Query), String> {
        let children = request.children();
        let words = children.iter().filter(|child| child.is("word", ns::WARREN_UNREAD));
        let words: Vec<_> = words.map(|word| fold(&word.text())).collect();
        if words.len() > MAX_WORDS {
            return Err(format!("a request may have at most {MAX_WORDS} highlight words"));
        }
        let start = || ArchiveRef::Since(UnixMs(0));
        let end = || ArchiveRef::Since(UnixMs(u64::MAX));
        let lookup = |name| request.attr(name).map(|id| federation.lookup_key(&id, info));
        let mut refs =
            vec![start(), end(), lookup("after").unwrap_or_else(start), lookup("cached").unwrap_or_else(end)];
        let inbox = children.find("inbox", ns::WARREN_UNREAD).map(|inbox| Inbox::parse(&inbox)).transpose()?;
        refs.extend(inbox.iter().flat_map(Inbox::unlocated).map(|id| federation.lookup_key(id, info)));
        let count = Self {
            reader: Reader { account: from.to_bare(), nick: request.attr("nick").map(Box::from), words },
            has_read_position: request.attr("after").is_some(),
            read: Seq(0),
            cached: None,
            before: Seq(0),
            limit_factor: if request.attr("deep").is_some_and(|deep| is_true(&deep)) { DEEP_FACTOR } else { 1 },
            pages: 0,
            scanned_rows: 0,
            scanned_bytes: 0,
            messages: 0,
            mentions: 0,
            corrected: BTreeMap::new(),
            last: None,
            removed: Vec::new(),
            inbox,
            checking: None,
        };
        Ok((count, Query::Find { room: info.id(), refs }))
    }

    /// Handles the result of the previous query. Returns the next one, or `None` if the count has ended.
    pub(super) fn advance(&mut self, answer: &QueryResult, view: RoomView<'_>) -> Option<Query> {
        if self.checking.is_none() {
            if let Some(query) = self.advance_scan(answer, view) {
                return Some(query);
            }
        } else if let QueryResult::Log(rows) = answer
            && let Some(row) = rows.first()
            && let Some(Payload::Message(message)) = Payload::decode(&row.payload)
        {
            self.keep_if_known(row, &message, view.info);
        }
        let seq = self.inbox.as_ref()?.last_known_before(self.checking.unwrap_or(self.before))?;
        self.checking = Some(seq);
        let after = Seq(seq.0.saturating_sub(1));
        Some(Query::Messages { room: view.info.id(), after, before: seq.next(), backwards: true, max: 1 })
    }

    fn advance_scan(&mut self, answer: &QueryResult, view: RoomView<'_>) -> Option<Query> {
        let order = view.log.order();
        match answer {
            QueryResult::Positions(positions) => {
                let [Some(start), Some(end), read, cached, ref known @ ..] = positions[..] else { return None };
                if let Some(inbox) = &mut self.inbox {
                    inbox.locate(known);
                }
                let previous = |seq: Seq| Seq(seq.0.saturating_sub(1));
                self.read = match read {
                    Some(read) if self.has_read_position => order.anchor_of(read),
                    _ => previous(start),
                };
                // The count does not see the removal of a recovered message.
                self.cached = cached
                    .filter(|cached| order.runs().last().is_none_or(|run| run.anchor < order.anchor_of(*cached)))
                    .map(previous);
                self.before = end;
            }
            QueryResult::Log(rows) => {
                self.pages += 1;
                // A page that has reached neither of its limits holds all messages of the scanned positions.
                let bytes: usize = rows.iter().map(|row| row.payload.len()).sum();
                let is_cut = rows.len() >= PAGE_ROWS || bytes >= MAX_LOG_PAGE_BYTES;
                self.before = match rows.first() {
                    Some(oldest) if is_cut => oldest.seq,
                    _ => Seq(self.before.0.saturating_sub(MAX_SCAN_POSITIONS)),
                };
                for row in rows.iter().rev().filter(|row| order.anchor_of(row.seq) == row.seq) {
                    self.scan(row, view);
                }
            }
            _ => return None,
        }
        // Recovered messages are not new.
        self.before = order.last_in_place(Seq(self.before.0.saturating_sub(1))).next();
        let after = self.cached.map_or(self.read, |cached| cached.min(self.read));
        // A page covers nothing below its lower bound.
        self.before = self.before.max(after.next());
        if self.has_reached(after)
            || self.messages >= MAX_COUNTED_MESSAGES * self.limit_factor
            || self.has_reached(self.read) && self.scanned_rows >= MAX_SCANNED_ROWS * self.limit_factor
            || self.pages == MAX_PAGES * self.limit_factor
            || self.scanned_bytes >= MAX_SCANNED_BYTES * self.limit_factor
        {
            return None;
        }
        Some(Query::Messages { room: view.info.id(), after, before: self.before, backwards: true, max: PAGE_ROWS })
    }

    /// Whether all entries after `position` have been scanned.
    fn has_reached(&self, position: Seq) -> bool {
        self.before <= position.next()
    }

    fn scan(&mut self, row: &LogRow, view: RoomView<'_>) {
        let info = view.info;
        self.scanned_rows += 1;
        self.scanned_bytes += row.payload.len();
        self.last.get_or_insert_with(|| info.id_of(row));
        let Some(Payload::Message(message)) = Payload::decode(&row.payload) else { return };
        if message.retracted.is_some() {
            if self.cached.is_some_and(|cached| cached < row.seq) {
                self.removed.push(info.id_of(row));
            }
            return;
        }
        let is_own = row.jid.as_ref().is_some_and(|author| author.to_bare() == self.reader.account);
        let is_from_room = row.nick.is_empty();
        if row.seq <= self.read {
            self.keep_if_known(row, &message, info);
        } else if is_own {
            if let Some(inbox) = &mut self.inbox
                && let Some(content) = Content::from_canonical(&message.content)
                && let Some(id) = acknowledgement::reaction_target(&content)
            {
                inbox.note_reaction(id);
            }
        } else if row.kind == LogKind::Message && !is_from_room {
            self.count(row, &message, view);
        }
    }

    /// Lists a message that is not counted, if the client has it in its inbox.
    fn keep_if_known(&mut self, row: &LogRow, message: &Message, info: &RoomInfo) {
        if let Some(inbox) = &mut self.inbox
            && inbox.is_known(row.seq)
            && message.retracted.is_none()
            && !inbox.has_reaction(row, info)
            && let Some(content) = Content::from_canonical(&message.content)
        {
            let later =
                mention::version_ids(message, &content).find_map(|id| self.corrected.remove(&version_key(row, &id)));
            let is_urgent = is_urgent_message(&content);
            // A room marks a mention as repeated only while it has the earlier version in memory.
            if let Some(listed) = later.as_ref().and_then(|versions| versions.listed) {
                inbox.remove(listed);
                if !is_urgent {
                    self.mentions -= 1;
                    self.messages -= 1;
                }
            }
            inbox.add(row, info, is_urgent, later.and_then(|versions| versions.newest));
        }
    }

    /// Counts a message once. If its original has been read, it counts only if a correction has added a mention.
    fn count(&mut self, row: &LogRow, message: &Message, view: RoomView<'_>) {
        let Some(content) = Content::from_canonical(&message.content) else { return };
        let Some(body) = body::prose(&content) else { return };
        let reader = &self.reader;
        let mentions = mention::for_reader(view, row, message, &reader.account, reader.nick.as_deref());
        let own = mentions.iter().find(|mention| mention.is_of(&reader.account));
        let later =
            mention::version_ids(message, &content).find_map(|id| self.corrected.remove(&version_key(row, &id)));
        let mut versions = later.unwrap_or_else(|| Versions {
            is_mention: own.is_some() || reader.has_highlight_word(&body),
            is_counted: false,
            listed: None,
            newest: None,
        });
        let corrected = mention::corrected_id(&content);
        let is_new = corrected.is_none() || versions.is_mention && own.is_some_and(|mention| !mention.repeated);
        if is_new && !versions.is_counted {
            versions.is_counted = true;
            self.messages += 1;
        }
        let is_urgent = is_urgent_message(&content);
        let is_outdated = !self.has_read_position
            && view.now.wall.since(row.at) > MAX_BROADCAST_AGE
            && self.inbox.as_ref().is_some_and(|inbox| !inbox.is_known(row.seq))
            && !mentions.iter().any(|mention| mention.names(&self.reader.account));
        if is_new && !is_outdated && (is_urgent || versions.is_mention && (own.is_some() || versions.listed.is_none()))
        {
            self.list(row, view.info, is_urgent, &mut versions);
        }
        if let Some(id) = corrected {
            versions.newest.get_or_insert_with(|| view.info.id_of(row));
            self.corrected.insert(version_key(row, &id), versions);
        }
    }

    /// Counts a mention. An earlier version replaces a later one, because reactions and notifications refer to it.
    fn list(&mut self, row: &LogRow, info: &RoomInfo, is_urgent: bool, versions: &mut Versions) {
        let later = versions.listed.take();
        self.mentions -= usize::from(later.is_some());
        if let Some(inbox) = &mut self.inbox {
            if let Some(later) = later {
                inbox.remove(later);
            }
            if inbox.has_reaction(row, info) {
                return;
            }
            inbox.add(row, info, is_urgent, versions.newest.clone());
        }
        self.mentions += 1;
        versions.listed = Some(row.seq);
    }

    /// The payload of the IQ result.
    pub(super) fn to_element(&self, alerts: &Counts) -> El {
        let result = El::ns("unread", ns::WARREN_UNREAD)
            .attr("count", self.messages.to_string())
            .attr("mentions", self.mentions.to_string())
            .attr_opt("last", self.last.as_deref())
            .attr_opt("more", (!self.has_reached(self.read)).then_some("true"))
            .children(alerts_element(alerts))
            .children(self.inbox.iter().flat_map(|inbox| inbox.to_elements(self.read)));
        if self.cached.is_some_and(|cached| self.has_reached(cached)) && self.removed.len() <= MAX_REMOVED_IDS {
            result.children(self.removed.iter().map(|id| El::new("removed").attr("id", id)))
        } else {
            result.attr("stale", "true")
        }
    }
}
