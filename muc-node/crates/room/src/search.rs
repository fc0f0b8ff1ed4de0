//! Decides which messages match a search, and by which terms the store's index finds them.

mod words;

use jid::Jid;
use warren_model::amendment::author;
use warren_model::files::FileId;
use warren_model::search::Term;
use warren_model::{LogKind, LogRow};
use warren_xmpp::{Content, ns};

use self::words::Words;
pub use self::words::fold_name;
pub(crate) use self::words::{continues_word, is_word_by_itself};
use crate::feature::{acknowledgement, retract};
use crate::payload::Payload;
use crate::{attachment, body};

const MAX_QUERY_WORDS: usize = 64;
/// The index has the beginnings of each word at these lengths. A shorter word of a search matches only whole words.
const PREFIX_CHARS: [usize; 2] = [3, 5];
const CORRECTIONS_BUCKET: u8 = 0;
const REACTIONS_BUCKET: u8 = 1;

/// The text of a search. A message matches if it has every whitespace-separated part. The words within one part, such
/// as `db-01`, must be adjacent. The last word may be the beginning of a word.
#[derive(Debug)]
pub struct SearchText(Vec<Words>);

impl SearchText {
    /// # Errors
    /// A sentence for the user, if the text has no word or too many.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let parts: Vec<_> =
            text.split_whitespace().map(Words::of).filter(|part| part.iter().next().is_some()).collect();
        match parts.iter().flat_map(Words::iter).count() {
            0 => Err("the search text has no word: use at least one letter, digit or emoji"),
            1..=MAX_QUERY_WORDS => Ok(Self(parts)),
            _ => Err("the search text is too long: use at most 64 words"),
        }
    }

    /// Whether the log entry is a message with this text. Later corrections are not considered.
    pub fn matches(&self, row: &LogRow) -> bool {
        Document::of(row).is_some_and(|document| {
            let words = Words::of(&document.text());
            let Some((last, others)) = self.0.split_last() else { return false };
            let has_last = if self.prefix().is_some() { words.contains_start(last) } else { words.contains(last) };
            has_last && others.iter().all(|part| words.contains(part))
        })
    }

    /// The terms that every matching message has.
    pub fn terms(&self) -> impl Iterator<Item = Term> {
        let mut words: Vec<&str> = self.0.iter().flat_map(Words::iter).collect();
        if let (Some(last), Some(prefix)) = (words.last_mut(), self.prefix()) {
            *last = prefix;
        }
        words.into_iter().map(|word| Term::of(&[word]))
    }

    /// The longest beginning of the last word that the index has.
    fn prefix(&self) -> Option<&str> {
        prefixes(self.0.last()?.iter().last()?).last()
    }
}

/// The terms under which the store indexes a log entry.
pub fn terms_of(row: &LogRow) -> Vec<Term> {
    let Some(document) = Document::of(row) else {
        let reaction = reaction_target(row).map(|id| reaction_term(&id));
        return reaction.or_else(|| tombstone_term(row)).into_iter().collect();
    };
    let mut terms = Vec::with_capacity(32);
    for word in Words::of(&document.text()).iter() {
        terms.extend(prefixes(word).chain([word]).map(|word| Term::of(&[word])));
    }
    terms.push(nick_term(&row.nick));
    terms.extend(row.jid.as_ref().map(user_term));
    terms.extend(document.corrects().map(|name| name.term()));
    let origin_id = retract::origin_id(&document.content);
    terms.extend(document.id.iter().chain(&origin_id).map(|id| client_id_term(row, id)));
    // Sorted terms do not reveal the order of the words.
    terms.sort_unstable();
    terms.dedup();
    terms
}

fn prefixes(word: &str) -> impl Iterator<Item = &str> {
    let prefix = |chars: usize| word.char_indices().nth(chars - 1).map(|(at, last)| &word[..at + last.len_utf8()]);
    PREFIX_CHARS.into_iter().filter_map(prefix)
}

/// The index stores terms with the same lowest byte together. One read thus serves the terms of a whole page of results.
fn in_bucket(term: Term, bucket: u8) -> Term {
    Term((term.0 << u8::BITS) | u32::from(bucket))
}

/// The stanza id of the message to which a log entry reacts.
pub(crate) fn reaction_target(row: &LogRow) -> Option<Box<str>> {
    let Payload::Message(message) = Payload::decode(&row.payload)? else { return None };
    acknowledgement::reaction_target(&Content::from_canonical(&message.content)?)
}

pub(crate) fn reaction_term(target: &str) -> Term {
    in_bucket(Term::of(&["reacts:", target]), REACTIONS_BUCKET)
}

/// The term of the messages that have this `id` attribute or `origin-id`, and the same author as `row`.
pub(crate) fn client_id_term(row: &LogRow, id: &str) -> Term {
    Term::of(&["named:", author(row), "/", id])
}

/// A correction that has outlived its removed original must still find it, or it would take its place.
fn tombstone_term(row: &LogRow) -> Option<Term> {
    let Payload::Message(message) = Payload::decode(&row.payload)? else { return None };
    let id = message.id?;
    (message.retracted.is_some() && !row.nick.is_empty()).then(|| client_id_term(row, &id))
}

pub(crate) fn nick_term(nick: &str) -> Term {
    Term::of(&["nick:", &fold_name(nick)])
}

pub(crate) fn user_term(user: &Jid) -> Term {
    Term::of(&["user:", bare(user)])
}

fn bare(jid: &Jid) -> &str {
    jid.as_str().split('/').next().unwrap_or_default()
}

/// How a correction (XEP-0308) refers to a message. Clients choose the id, so it counts only for the same author.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessageName {
    author: String,
    id: String,
}

impl MessageName {
    /// The term that the message's corrections have.
    pub(crate) fn term(&self) -> Term {
        in_bucket(Term::of(&["corrects:", &self.author, "/", &self.id]), CORRECTIONS_BUCKET)
    }
}

/// A message that a search can find. That excludes notices, removed messages, and the fallback text of reactions and
/// retractions.
pub(crate) struct Document<'a> {
    row: &'a LogRow,
    id: Option<Box<str>>,
    content: Content,
    files: Vec<FileId>,
}

impl<'a> Document<'a> {
    pub(crate) fn of(row: &'a LogRow) -> Option<Self> {
        let Payload::Message(message) = Payload::decode(&row.payload)? else { return None };
        if row.kind != LogKind::Message || row.nick.is_empty() || message.retracted.is_some() {
            return None;
        }
        let content = Content::from_canonical(&message.content)?;
        let is_text = !content.has_ns(ns::REACTIONS) && retract::target(&content).is_none();
        is_text.then_some(Self { row, id: message.id, content, files: message.files })
    }

    fn text(&self) -> String {
        let bodies = self.content.iter().filter(|child| child.is("body", ns::CLIENT)).map(|body| body.text());
        let text = bodies.reduce(|all, body| all + " " + &body).unwrap_or_default();
        let text = body::without_fallback(text, &self.content);
        attachment::with_names(text, &self.content, &self.files)
    }

    /// The term that all messages of this author have.
    pub(crate) fn author_term(&self) -> Term {
        self.row.jid.as_ref().map_or_else(|| nick_term(&self.row.nick), user_term)
    }

    /// The message that this one corrects.
    pub(crate) fn corrects(&self) -> Option<MessageName> {
        Some(self.name(&self.content.find("replace", ns::CORRECT)?.attr("id")?))
    }

    /// The names by which a later correction supersedes this message.
    pub(crate) fn names(&self) -> Vec<MessageName> {
        let origin = self.content.find("origin-id", ns::SID).and_then(|origin| Some(self.name(&origin.attr("id")?)));
        [self.id.as_deref().map(|id| self.name(id)), origin, self.corrects()].into_iter().flatten().collect()
    }

    fn name(&self, id: &str) -> MessageName {
        MessageName { author: author(self.row).to_owned(), id: id.to_owned() }
    }
}
