//! Turns a room's log into the story of a period (`docs/reference/http.md`).
//!
//! The log has entries in the order of their arrival, and repeats an alert for each site and each hour. A timeline sorts
//! them by the time at which they were written, and replays the alerts through a [`Set`] to find their changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use warren_alerts::{Arrival, Entry, Id, Mark, MarkKind, Person, Review, Scope, Set, State, title};
use warren_model::{LogKind, LogRow, Seq, UnixMs};
use warren_xmpp::{Content, ns};

use super::wire;
use crate::feature::webhook::has_webhook_address;
use crate::payload::Payload;
use crate::render::contains;
use crate::state::DecodedRow;
use crate::{Paged, body, notice_type};

/// The limits of one page.
const MAX_EVENTS: usize = 1000;
const MAX_TEXT_BYTES: usize = 2 << 20;
/// The entries about alerts that are sorted in memory. Those before the period give way first.
const MAX_STEPS: usize = 100_000;
/// An event lists this many of its alerts, and its text names fewer.
const MAX_LISTED_ALERTS: usize = 100;
const MAX_NAMED_ALERTS: usize = 3;

/// The place of an event: its time, its log position, its entry in that message, and its number within that entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor([u64; 4]);

impl Cursor {
    fn time(self) -> UnixMs {
        UnixMs(self.0[0])
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.map(|number| number.to_string()).join("-"))
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers: Option<Vec<u64>> = text.split('-').map(|number| number.parse().ok()).collect();
        let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
        numbers.map(Self).ok_or("the cursor is not from a timeline: use the address in `next` unchanged")
    }
}

/// Something that has happened in a room.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// When it has happened, by this site's clock.
    pub time: UnixMs,
    /// One of the names in `docs/reference/http.md`.
    pub kind: &'static str,
    /// The nick of the person or the webhook. `None` for the room itself.
    pub author: Option<String>,
    /// What the author has written, or a sentence.
    pub text: String,
    /// The ids of the alerts that it concerns.
    pub alerts: Vec<String>,
    /// The names of the people who were paged or put on call.
    pub people: Vec<String>,
}

enum Step {
    Alert(Box<Entry>),
    Page(Box<Paged>),
    Marks { kind: MarkKind, nick: String, scopes: Vec<Scope> },
}

/// Collects one page of a timeline.
pub struct Timeline {
    start: Cursor,
    /// The exclusive end of the period.
    to: UnixMs,
    events: BTreeMap<Cursor, Event>,
    text_bytes: usize,
    /// The first event that does not fit.
    next: Option<Cursor>,
    steps: BTreeMap<Cursor, Step>,
}

impl Timeline {
    /// Starts at `from`, or at the `cursor` that the previous page has returned.
    pub fn new(from: UnixMs, to: UnixMs, cursor: Option<Cursor>) -> Self {
        let start = Cursor([from.0, 0, 0, 0]).max(cursor.unwrap_or_default());
        Self { start, to, events: BTreeMap::new(), text_bytes: 0, next: None, steps: BTreeMap::new() }
    }

    /// The caller adds the log from this time to its end. An alert can begin long before the period, and any entry can
    /// arrive long after it.
    pub fn needs_log_since(&self) -> UnixMs {
        self.start.time().minus(Set::MAX_AGE)
    }

    /// Adds a log entry, in any order.
    pub fn add(&mut self, row: LogRow) {
        let is_early = row.at.max(row.sent_at) < self.start.time();
        if !matches!(row.kind, LogKind::Message | LogKind::Subject)
            || is_early && !contains(&row.payload, ns::WARREN_ALERTS.as_bytes())
        {
            return;
        }
        let Some(logged) = DecodedRow::decode(row) else { return };
        let Payload::Message(message) = &logged.payload else { return };
        let Ok(content) = Content::parse(&message.content) else { return };
        if message.retracted.is_some() {
            return;
        }
        let time = logged.written_at();
        let row = &logged.row;
        let mut steps = Vec::new();
        if let Some(address) = row.jid.as_ref().filter(|address| has_webhook_address(address)) {
            let author = Person { id: Id::default(), jid: address.to_bare() };
            let entries = wire::read_alerts(&author, &row.nick, &content, &|_| Vec::new());
            steps.extend(entries.into_iter().map(|entry| (version(&entry).min(time), Step::Alert(Box::new(entry)))));
        }
        // The text of a notification only repeats its alerts.
        let is_notification = !steps.is_empty()
            || content.find("firing", ns::WARREN_ALERTS).is_some_and(|firing| firing.attr("scope").is_some());
        steps.extend(Paged::parse(&content).map(|paged| (time, Step::Page(Box::new(paged)))));
        for kind in [MarkKind::Acknowledged, MarkKind::Withdrawn, MarkKind::Closed] {
            let marks = wire::marks(&content).take(wire::MAX_MARKS).filter(|(other, ..)| *other == kind);
            let scopes: Vec<_> = marks.filter_map(|(_, scope, _)| scope).collect();
            if !scopes.is_empty() {
                steps.push((time, Step::Marks { kind, nick: row.nick.to_string(), scopes }));
            }
        }
        for (index, (time, step)) in (1..).zip(steps) {
            self.add_step(Cursor([time.0, row.seq.0, index, 0]), step);
        }
        if !is_notification && let Some(event) = describe(&logged, &content) {
            self.push(Cursor([time.0, row.seq.0, 0, 0]), event);
        }
    }

    fn add_step(&mut self, place: Cursor, step: Step) {
        if !self.is_wanted(place) {
            return;
        }
        self.steps.insert(place, step);
        if self.steps.len() > MAX_STEPS {
            if self.steps.first_key_value().is_some_and(|(first, _)| first.time() < self.start.time()) {
                self.steps.pop_first();
            } else {
                self.next = self.steps.pop_last().map(|(place, _)| place);
            }
        }
    }

    fn is_wanted(&self, place: Cursor) -> bool {
        place.time() < self.to && self.next.is_none_or(|next| place < next)
    }

    fn push(&mut self, place: Cursor, event: Event) {
        if place < self.start || !self.is_wanted(place) {
            return;
        }
        self.text_bytes += event.text.len();
        self.events.insert(place, Event { time: place.time(), ..event });
        while self.events.len() > 1
            && (self.events.len() > MAX_EVENTS || self.text_bytes > MAX_TEXT_BYTES)
            && let Some((place, last)) = self.events.pop_last()
        {
            self.text_bytes -= last.text.len();
            self.next = Some(self.next.map_or(place, |next| next.min(place)));
        }
    }

    /// Returns the events in order, and the start of the next page if there is one.
    pub fn finish(mut self) -> (Vec<Event>, Option<Cursor>) {
        let mut replay = Replay::default();
        for (Cursor([time, position, index, _]), step) in std::mem::take(&mut self.steps) {
            for (number, event) in (0..).zip(replay.apply(step, UnixMs(time))) {
                self.push(Cursor([time, position, index, number]), event);
            }
        }
        let next = self.next;
        let events = self.events.into_iter().take_while(|(place, _)| next.is_none_or(|next| *place < next));
        (events.map(|(_, event)| event).collect(), next)
    }
}

/// The room pages at this time, although the entry may wait in the intake's queue.
fn version(entry: &Entry) -> UnixMs {
    match entry {
        Entry::Fired(firing) => firing.details.version,
        // Its version only follows that of the alert.
        Entry::Ended(end) if Review::is_about_site(end.key) => end.at.max(end.version),
        Entry::Ended(end) => end.version,
        Entry::Marked(mark) => mark.version,
    }
}

/// The event for a message that is not about the state of alerts.
fn describe(logged: &DecodedRow, content: &Content) -> Option<Event> {
    let row = &logged.row;
    let author = (!row.nick.is_empty()).then(|| row.nick.to_string());
    if row.kind == LogKind::Subject {
        return Some(Event {
            kind: "topic",
            author,
            text: content.find("subject", ns::CLIENT)?.text(),
            ..Event::default()
        });
    }
    if let Some(hand_over) = content.find("on-call", ns::WARREN_ALERTS) {
        let people: Vec<_> = hand_over.attr("nick").map(String::from).into_iter().collect();
        let name = people.first().map_or("nobody", String::as_str);
        let author = author.filter(|_| !row.jid.as_ref().is_some_and(has_webhook_address));
        let text = match &author {
            Some(author) => format!("{author} put {name} on call"),
            None => format!("Put {name} on call"),
        };
        return Some(Event { kind: "handOver", author, text, people, ..Event::default() });
    }
    let kind = if notice_type(row, &logged.payload).is_some() {
        "notice"
    } else if content.has("replace", ns::CORRECT) {
        "correction"
    } else {
        "message"
    };
    Some(Event { kind, author, text: body::whole(content)?, ..Event::default() })
}

#[derive(Default)]
struct Replay {
    set: Set,
    /// The alerts that have had an event for their beginning, and none for their end.
    open: BTreeSet<Id>,
}

impl Replay {
    fn apply(&mut self, step: Step, at: UnixMs) -> Vec<Event> {
        let arrival = Arrival { at, position: Seq(0) };
        if self.set.is_oversized() {
            self.set.prune(at, None);
        }
        let events = match step {
            Step::Alert(entry) => {
                let mut touched = self.set.apply(&entry, arrival);
                touched.sort_by_key(|id| self.set.state(*id).is_some_and(State::is_open));
                touched.into_iter().filter_map(|id| self.change_of(id)).collect()
            }
            Step::Page(paged) => vec![self.page(&paged)],
            Step::Marks { kind, nick, scopes } => vec![self.mark(kind, nick, &scopes, arrival)],
        };
        // Nothing stores this set.
        self.set.take_changes();
        self.set.take_silenced();
        events
    }

    fn change_of(&mut self, id: Id) -> Option<Event> {
        let alert = self.set.get(id)?;
        let details = &alert.details;
        let title = title(&details.name, &details.summary);
        let (kind, text) = match self.set.state(id)? {
            State::Resolved => self.open.remove(&id).then(|| ("resolved", format!("Resolved: {title}")))?,
            state if state.is_open() && self.open.insert(id) => {
                let class = if alert.pages { "Critical alert" } else { "Warning" };
                ("alert", format!("{class} from {}: {title}", details.author.jid.domain()))
            }
            _ => return None,
        };
        let author = Some(details.nick.clone());
        Some(Event { kind, author, text, alerts: vec![id.to_string()], ..Event::default() })
    }

    /// The alerts in `scopes`, and some of their names.
    fn covered(&self, scopes: impl Iterator<Item = Scope>) -> (BTreeSet<Id>, String) {
        let members = scopes.flat_map(|scope| self.set.members(scope)).map(|(id, _)| id);
        let (open, ended): (BTreeSet<_>, BTreeSet<_>) = members.partition(|id| self.open.contains(id));
        // A site behind a slow link can act on an alert that has already ended.
        let alerts = if open.is_empty() { ended } else { open };
        let names: BTreeSet<_> =
            alerts.iter().filter_map(|id| Some(self.set.get(*id)?.details.name.as_str())).collect();
        let more = (names.len() > MAX_NAMED_ALERTS).then_some("…");
        let names: Vec<_> = names.into_iter().take(MAX_NAMED_ALERTS).chain(more).collect();
        (alerts, names.join(", "))
    }

    fn page(&self, paged: &Paged) -> Event {
        let (alerts, names) = self.covered(paged.scopes());
        Event {
            kind: "page",
            text: title(&paged.to_string(), &names),
            alerts: listed(&alerts),
            people: paged.nicks().map(String::from).collect(),
            ..Event::default()
        }
    }

    fn mark(&mut self, kind: MarkKind, nick: String, scopes: &[Scope], arrival: Arrival) -> Event {
        let (alerts, names) = self.covered(scopes.iter().copied());
        let subject = match alerts.len() {
            0 => "an urgent message".to_owned(),
            1 => names,
            count => format!("{count} alerts ({names})"),
        };
        let (name, verb) = match kind {
            MarkKind::Acknowledged => ("acknowledged", "acknowledged"),
            MarkKind::Withdrawn => ("withdrawn", "withdrew the acknowledgement of"),
            MarkKind::Closed => ("closed", "closed"),
        };
        if kind == MarkKind::Closed {
            self.open.retain(|id| !alerts.contains(id));
            for &scope in scopes {
                let person = Id::default();
                let mark = Mark {
                    version: arrival.at,
                    kind,
                    scope,
                    person,
                    nick: String::new(),
                    is_reaction: false,
                    account: person,
                };
                self.set.apply(&Entry::Marked(mark), arrival);
            }
        }
        Event {
            kind: name,
            text: format!("{nick} {verb} {subject}"),
            author: Some(nick),
            alerts: listed(&alerts),
            ..Event::default()
        }
    }
}

fn listed(alerts: &BTreeSet<Id>) -> Vec<String> {
    alerts.iter().take(MAX_LISTED_ALERTS).map(Id::to_string).collect()
}
