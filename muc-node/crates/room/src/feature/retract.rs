//! Messages that are taken back by their authors (XEP-0424), and what is left of them; `moderate` has the moderators.
//!
//! A retraction is a message like others, in the log, the history and the archive, for everybody who has the old one. Of that
//! nothing is left but who said something, and when.

use std::collections::BTreeMap;
use std::sync::Arc;

use warren_model::query::STRETCH;
use warren_model::{Answer, LogRow, Mark, Query, RemoteModeration, Row, Seq, UnixMs};
use warren_xmpp::{Condition, Content, El, ErrorType, ns};

use super::moderate::Request;
use crate::history::{WINDOW, size};
use crate::io::ReadId;
use crate::log::Logged;
use crate::past::imported_occupant_id;
use crate::payload::{Message, Payload};
use crate::room::Room;

/// Old messages of a room that are looked for at a time, to be taken back.
const RUNNING: usize = 100;
/// Messages behind an old one that are looked through for its corrections.
const CORRECTIONS: usize = 100;

/// A search takes moments. So long before the end of a log there may be retractions that were not carried out.
const SEARCHED: u64 = 60_000;

/// Bytes of the id of a retraction that stands in all that it leaves.
const MAX_ID: usize = 256;

/// Why a message is looked for.
#[derive(Debug)]
pub(crate) enum Wanted {
    /// This retraction of it is in the log.
    Retracted(Arc<Logged>),
    /// A moderator waits for an answer.
    Moderated(Box<Request>),
}

/// Searches in the store for old messages that are to be taken back.
#[derive(Debug, Default)]
pub(crate) struct Retractions {
    running: BTreeMap<ReadId, Search>,
    /// Behind this position the log may have retractions that were not carried out: too many came at once, or the node ended.
    undone: Option<Seq>,
}

impl Retractions {
    fn are_undone_after(&mut self, seq: Seq) {
        self.undone = Some(self.undone.map_or(seq, |undone| undone.min(seq)));
    }
}

#[derive(Debug)]
enum Search {
    /// For the position of a message.
    Position(Wanted),
    /// For the message at a position, and those behind it.
    Message(Seq, Wanted),
    /// For retractions behind a position.
    Undone(Seq),
    /// For the position behind which there may be retractions that were not carried out.
    Begin,
}

impl Room {
    /// A message is in the log. If it takes back another one, that goes.
    pub(crate) fn retract(&mut self, logged: &Arc<Logged>, content: &Content) {
        if let Some(id) = content.find("retract", ns::RETRACT).and_then(|retract| retract.attr("id")) {
            self.find_message(&id, Wanted::Retracted(logged.clone()));
        }
    }

    /// Looks for a message by its id, and goes on with [`Self::found`].
    pub(super) fn find_message(&mut self, id: &str, wanted: Wanted) {
        let mark = self.mark(id);
        let recent = self.history.iter().find(|logged| is_at(logged, &mark));
        let own = |logged: &&Arc<Logged>| matches!(&wanted, Wanted::Retracted(by) if self.is_own_id(by, id, logged));
        if let Some(recent) = recent.or_else(|| self.history.iter().rev().find(own)).cloned() {
            return self.found(wanted, &[recent]);
        }
        if self.retractions.running.len() < RUNNING {
            let read = self.read(Query::Find { room: self.row.id, marks: vec![mark] });
            self.retractions.running.insert(read, Search::Position(wanted));
            return;
        }
        match wanted {
            Wanted::Moderated(request) => {
                let text = "too many messages are being taken down: try again in a moment";
                self.refuse(&request.head, ErrorType::Wait, Condition::ResourceConstraint, text);
            }
            // The log is the queue.
            Wanted::Retracted(retraction) => {
                self.retractions.are_undone_after(Seq(retraction.row.seq.0.saturating_sub(1)));
            }
        }
    }

    /// The room was loaded with these messages. Whoever had it before may have ended between a retraction and what it takes back.
    pub(crate) fn resume_retractions(&mut self, messages: &[Arc<Logged>]) {
        let is_undone = |logged: &&Arc<Logged>| {
            let id = |content: Content| Some(Box::<str>::from(&*content.find("retract", ns::RETRACT)?.attr("id")?));
            let Some(id) = retracts(logged).and_then(id) else { return false };
            let mark = self.mark(&id);
            let is_it = |other: &Logged| is_at(other, &mark) || self.is_own_id(logged, &id, other);
            !messages.iter().any(|other| is_it(other) && is_retracted(other))
        };
        let first = messages.iter().find(is_undone);
        self.retractions.undone = first.map(|logged| Seq(logged.row.seq.0.saturating_sub(1)));
        let since = UnixMs(self.last_at.0.saturating_sub(SEARCHED));
        if self.are_not_all(messages) && messages.first().is_some_and(|first| first.row.at >= since) {
            let read = self.read(Query::Find { room: self.row.id, marks: vec![Mark::Since(since)] });
            self.retractions.running.insert(read, Search::Begin);
        }
        self.go_on_with_retractions();
    }

    /// Whether a room that was loaded with these messages may have more.
    fn are_not_all(&self, messages: &[Arc<Logged>]) -> bool {
        let next = usize::try_from(self.site.limits.max_stanza_bytes).unwrap_or(usize::MAX);
        let bytes = messages.iter().map(|logged| size(logged)).sum::<usize>();
        messages.len() >= WINDOW.messages || bytes.saturating_add(next) >= WINDOW.bytes
    }

    /// Reads on in the log when everything that is looked for is found.
    fn go_on_with_retractions(&mut self) {
        if self.retractions.running.is_empty()
            && let Some(after) = self.retractions.undone.take().filter(|after| *after < self.head)
        {
            let (room, before) = (self.row.id, self.head.next());
            let read = self.read(Query::Messages { room, after, before, back: false, max: RUNNING });
            self.retractions.running.insert(read, Search::Undone(after));
        }
    }

    /// The store has answered. False: it was asked for something else.
    pub(crate) fn retraction_read(&mut self, read: ReadId, answer: &mut Answer) -> bool {
        let Some(search) = self.retractions.running.remove(&read) else { return false };
        let rows = if let Answer::Log(rows) = answer { std::mem::take(rows) } else { Vec::new() };
        let last = rows.last().map(|row| row.seq);
        let rows: Vec<_> = rows.into_iter().filter_map(Logged::read).collect();
        match search {
            Search::Position(wanted) => {
                let position =
                    if let Answer::Positions(found) = answer { found.first().copied().flatten() } else { None };
                if let Some(seq) = position {
                    let (room, after, before) = (self.row.id, Seq(seq.0.saturating_sub(1)), self.head.next());
                    let read = self.read(Query::Messages { room, after, before, back: false, max: CORRECTIONS });
                    self.retractions.running.insert(read, Search::Message(seq, wanted));
                } else {
                    self.found(wanted, &[]);
                }
            }
            Search::Message(position, wanted) => {
                // It may have been deleted meanwhile: the first one would be another.
                let is_there = rows.first().is_some_and(|first| first.row.seq == position);
                self.found(wanted, if is_there { &rows } else { &[] });
            }
            Search::Begin => {
                if let Answer::Positions(found) = answer
                    && let Some(seq) = found.first().copied().flatten()
                {
                    self.retractions.are_undone_after(Seq(seq.0.saturating_sub(1)));
                }
            }
            Search::Undone(after) => {
                self.retractions.are_undone_after(last.unwrap_or(Seq(after.0.saturating_add(STRETCH))));
                for logged in &rows {
                    if let Some(content) = retracts(logged) {
                        self.retract(logged, &content);
                    }
                }
            }
        }
        self.go_on_with_retractions();
        true
    }

    /// The message that was looked for, and those behind it; none if it is not there.
    fn found(&mut self, wanted: Wanted, rows: &[Arc<Logged>]) {
        // The room does not take back its own words, which say what has become of others.
        let there = |logged: &&Arc<Logged>| {
            !logged.row.nick.is_empty()
                && matches!(&logged.payload, Payload::Message(message) if message.retracted.is_none())
        };
        let message = rows.first().filter(there).cloned();
        match (wanted, message) {
            (Wanted::Moderated(request), message) => self.moderate(&request, message.as_ref(), rows),
            (Wanted::Retracted(retraction), Some(message)) => {
                let moderated = retraction.row.nick.is_empty();
                if (moderated || self.same_author(&retraction, &message)) && !self.is_subject(&message) {
                    self.bury(&message, rows, &retraction);
                }
            }
            (Wanted::Retracted(_), None) => {}
        }
    }

    pub(super) fn is_subject(&self, logged: &Logged) -> bool {
        self.subject.as_ref().is_some_and(|subject| subject.row.seq == logged.row.seq)
    }

    /// Whether the same user wrote both messages. A remote user may have arrived through different peers.
    fn same_author(&self, one: &Logged, other: &Logged) -> bool {
        let author = |one: &Logged| Some((one.row.jid.as_ref()?.to_bare(), one.brought_by(&self.jid).is_some()));
        if other.row.jid.is_none() && self.config.owners.occupant_id_salt.is_some() {
            // An imported message may identify its author only by the occupant id.
            let imported_id = |logged: &Logged| match &logged.payload {
                Payload::Message(message) => imported_occupant_id(message),
                _ => None,
            };
            let id = imported_id(one).unwrap_or_else(|| self.row_occupant_id(one).into_owned());
            return !id.is_empty() && imported_id(other) == Some(id);
        }
        author(one).is_some_and(|known| author(other) == Some(known))
    }

    /// Whether that is the id that an author has given to a message of his own: some clients name it by that.
    fn is_own_id(&self, retraction: &Logged, id: &str, other: &Logged) -> bool {
        matches!(&other.payload, Payload::Message(message) if message.id.as_deref() == Some(id))
            && self.same_author(retraction, other)
    }

    /// Leaves nothing of a message, nor of its other versions (XEP-0308) as far as they are in the history or in `rows`.
    pub(super) fn bury(&mut self, message: &Logged, rows: &[Arc<Logged>], retraction: &Logged) {
        let Payload::Message(why) = &retraction.payload else { return };
        let moderated = retraction.row.nick.is_empty();
        let hidden = moderated
            && retraction
                .row
                .ingress
                .as_ref()
                .is_some_and(|peer| self.remote_policy(peer).moderation == RemoteModeration::Hide);
        let mut stone = El::ns("retracted", ns::RETRACT)
            .attr("stamp", retraction.row.sent_at.to_string())
            .attr_opt("id", why.id.as_ref().filter(|id| id.len() <= MAX_ID));
        if moderated
            && let Ok(content) = Content::parse(&why.content)
            && let Some(retract) = content.find("retract", ns::RETRACT)
        {
            stone = stone.raw(retract.children().bytes());
        }
        // In one form, however it was put together.
        let stone = Content::parse(&stone.to_bytes()).unwrap_or_default().bytes().to_vec();

        let ours = version(message);
        let is_version = |other: &Logged| {
            self.same_author(other, message)
                && ours.as_ref().zip(version(other)).is_some_and(|(ours, theirs)| is_other_version(ours, &theirs))
        };
        let versions: BTreeMap<Seq, (LogRow, Message)> = self
            .history
            .iter()
            .chain(rows)
            .filter(|other| other.row.seq == message.row.seq || is_version(other))
            .filter_map(|other| match &other.payload {
                Payload::Message(old) if old.retracted.is_none() => {
                    Some((other.row.seq, (other.row.clone(), old.clone())))
                }
                _ => None,
            })
            .collect();
        for (seq, (row, mut left)) in versions {
            left.retracted = Some(stone.clone().into());
            if !hidden {
                left.content.clear();
            }
            self.persist(Row::Past(LogRow { payload: Payload::Message(left).encode(), ..row }));
            self.history.forget(seq);
        }
    }
}

/// Whether that is the message that is looked for.
fn is_at(logged: &Logged, mark: &Mark) -> bool {
    match mark {
        Mark::Row(epoch, seq) => (logged.row.epoch, logged.row.seq) == (*epoch, *seq),
        Mark::Id(id) => logged.row.id.as_ref() == Some(id),
        Mark::Since(_) => false,
    }
}

fn is_retracted(logged: &Logged) -> bool {
    matches!(&logged.payload, Payload::Message(message) if message.retracted.is_some())
}

/// The content of a message that may take back another one.
fn retracts(logged: &Logged) -> Option<Content> {
    let Payload::Message(message) = &logged.payload else { return None };
    // Most do not, and many are looked at.
    let may = std::str::from_utf8(&message.content).is_ok_and(|text| text.contains(ns::RETRACT));
    if may && message.retracted.is_none() { Content::parse(&message.content).ok() } else { None }
}

/// The id of a message, and of the one that it corrects (XEP-0308).
type Version = (Option<Box<str>>, Option<Box<str>>);

fn version(logged: &Logged) -> Option<Version> {
    let Payload::Message(message) = &logged.payload else { return None };
    let content = Content::parse(&message.content).ok()?;
    let replaced = content.find("replace", ns::CORRECT).and_then(|replace| Some(Box::from(&*replace.attr("id")?)));
    Some((message.id.clone(), replaced))
}

/// Whether one of the two corrects the other, or both correct a third one.
fn is_other_version(one: &Version, other: &Version) -> bool {
    match (one, other) {
        ((_, Some(first)), (_, Some(second))) => first == second,
        ((id, None), (_, Some(replaced))) | ((_, Some(replaced)), (id, None)) => id.as_ref() == Some(replaced),
        _ => false,
    }
}
