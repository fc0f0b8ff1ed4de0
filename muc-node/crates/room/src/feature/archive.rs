//! The archive (XEP-0313): what was said, in pages, for whoever may enter.
//!
//! A query walks over the log in the store, a stretch at a time, while the room goes on. The queries of a user are answered one
//! after the other, and not faster than the user reads the answers.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::query::STRETCH;
use warren_model::{Affiliation, Answer, LogRow, Mark, Query, Role, Seq, UnixMs};
use warren_xmpp::{
    Condition, El, ErrorType, Head, IqType, MessageType, Stanza, StanzaType, StanzaWriter, Template, ns,
};
use xmpp_parsers::mam::Fin;
use xmpp_parsers::rsm::{First, SetResult};

use super::archive_query::{ArchiveQuery, Page, Requester, filter_form};
use super::settings::{By, Kind as Values, Setting, flag};
use super::{Feature, Incoming};
use crate::form::yes;
use crate::io::ReadId;
use crate::log::Logged;
use crate::payload::{Message, Payload};
use crate::render::{Item, LATE, Parts, delay};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    // Not `enablelogging`, which is about logs that everybody can read on the web: clients switch that off.
    var: "muc#roomconfig_enablearchiving",
    label: "Who may enter can read what was said before",
    kind: Values::Yes,
    by: By::Declaration,
    get: |config| flag(!config.archive_disabled),
    set: |config, value| {
        config.archive_disabled = !yes(value);
        Ok(())
    },
}];

/// Messages that are read at once when those of one author are looked for.
const AT_ONCE: usize = 256;
/// Messages that one query looks through for those of one author; the next page goes on from there.
const LOOKED_AT: usize = 10_000;
/// Messages that one query scans to count its matches. Beyond this the count is omitted (XEP-0059 section 2.2).
const MAX_COUNTED_ROWS: usize = 50_000;
/// Queries of one user that wait for their turn, and bytes of one query.
const WAITING: usize = 20;
const QUERY_BYTES: usize = 16 << 10;
/// Queries of all users of a room that are under way, and that wait.
const ALL_RUNNING: usize = 16;
const ALL_WAITING: usize = 500;

/// What is asked of the archive.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    running: BTreeMap<ReadId, Request>,
    waiting: VecDeque<Stanza>,
    /// When the next one of those that wait is to be answered; asked for after every input of the room.
    due: Option<Duration>,
}

/// One query under way.
#[derive(Debug)]
struct Request {
    head: Head,
    /// Real JIDs are shown.
    full: bool,
    /// `None`: only the first row and the last one are wanted.
    page: Option<Page>,
    /// Where is still to be looked, in this order.
    walks: VecDeque<Walk>,
    found: Vec<LogRow>,
    bytes: usize,
    /// There is more than may be sent at once.
    cut: bool,
    looked_at: usize,
    /// The rows that matched so far, if the query counts them.
    matches: usize,
    /// This row was the last one that was looked at, although there may be more.
    stopped: Option<Box<str>>,
}

/// Rows between two positions.
#[derive(Clone, Copy, Debug)]
struct Walk {
    after: Seq,
    before: Seq,
    back: bool,
    max: usize,
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let (stanza, from) = (incoming.stanza, &incoming.from);
    if incoming.nick.is_some() || !incoming.is_request() || room.config.archive_disabled {
        return false;
    }
    let Some(child) = stanza.content.iter().find(|child| child.ns == ns::MAM) else { return false };
    if let Err(why) = room.may_read(from) {
        room.refuse(&stanza.head, ErrorType::Auth, Condition::Forbidden, why);
        return true;
    }
    match (&stanza.head.type_, child.name) {
        (StanzaType::Iq(IqType::Get), "query") => {
            room.result(&stanza.head, Some(El::ns("query", ns::MAM).child(filter_form())));
        }
        (StanzaType::Iq(IqType::Get), "metadata") | (StanzaType::Iq(IqType::Set), "query") => {
            room.ask_archive(stanza, from);
        }
        (StanzaType::Iq(IqType::Get), "prefs") => {
            let prefs = El::ns("prefs", ns::MAM).attr("default", "always");
            room.result(&stanza.head, Some(prefs.child(El::new("always")).child(El::new("never"))));
        }
        (StanzaType::Iq(IqType::Set), "prefs") => {
            room.refuse(
                &stanza.head,
                ErrorType::Cancel,
                Condition::NotAllowed,
                "what a room keeps is the same for everybody",
            );
        }
        _ => return false,
    }
    true
}

impl Room {
    /// Whoever may enter may read.
    pub(super) fn may_read(&self, from: &Jid) -> Result<(), &'static str> {
        let affiliation = self.affiliation(&from.to_bare());
        if affiliation == Affiliation::Outcast {
            return Err("you are banned from this room");
        }
        if self.occupants.nick_of(from).is_some() || affiliation >= Affiliation::Admin {
            return Ok(());
        }
        if self.is_on_demand() {
            return Err("this room is another site's: join it first");
        }
        if self.config.members_only && affiliation < Affiliation::Member {
            return Err("only members may read what was said here");
        }
        if self.config.password.is_some() {
            return Err("this room has a password: join it first");
        }
        Ok(())
    }

    /// Begins a query, or keeps it until the user has read the answers to others.
    fn ask_archive(&mut self, stanza: &Stanza, from: &Jid) {
        let head = &stanza.head;
        if stanza.content.bytes().len() > QUERY_BYTES {
            return self.refuse(head, ErrorType::Modify, Condition::BadRequest, "this query is too long");
        }
        if self.archive.is_full() || self.archive.is_busy(from) || self.reading.due(from) > self.now.mono {
            let (user, waiting) = (from.to_bare(), &self.archive.waiting);
            let theirs = waiting.iter().filter(|other| asker(other).is_some_and(|a| a.to_bare() == user));
            if waiting.len() >= ALL_WAITING || theirs.count() >= WAITING {
                let text = "too many queries at once: wait for the answers";
                return self.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
            }
            self.archive.waiting.push_back(stanza.clone());
            return self.archive.due = self.next_due();
        }
        let affiliation = self.affiliation(&from.to_bare());
        let here = self.occupants.nick_of(from).and_then(|nick| self.occupants.get(nick));
        let full = self.sees_real(here.map_or_else(|| self.first_role(affiliation), |occupant| occupant.role));
        let (page, marks) = match stanza.content.find("query", ns::MAM) {
            None => (None, vec![Mark::Since(UnixMs(0)), Mark::Since(UnixMs(u64::MAX))]),
            Some(query) => match ArchiveQuery::parse(&query, &self.jid, &Requester { jid: from, sees_real_jids: full })
            {
                Ok(ArchiveQuery { start, end, ids, page }) => {
                    let range = [Mark::Since(start), Mark::Since(end)];
                    (Some(page), range.into_iter().chain(ids.iter().map(|id| self.mark(id))).collect())
                }
                Err((kind, condition, text)) => return self.refuse(head, kind, condition, text),
            },
        };
        let read = self.read(Query::Find { room: self.row.id, marks });
        let request = Request {
            head: head.clone(),
            full,
            page,
            walks: VecDeque::new(),
            found: Vec::new(),
            bytes: 0,
            cut: false,
            looked_at: 0,
            matches: 0,
            stopped: None,
        };
        self.archive.running.insert(read, request);
    }

    /// The store has answered a query of the archive. False: it was asked for something else.
    pub(crate) fn archive_read(&mut self, read: ReadId, answer: &mut Answer) -> bool {
        let Some(mut request) = self.archive.running.remove(&read) else { return false };
        match answer {
            Answer::Positions(found) => {
                let Some(found) = found.iter().copied().collect::<Option<Vec<_>>>() else {
                    let text = "a message that the query names is not in the archive, or not any more";
                    self.refuse(&request.head, ErrorType::Cancel, Condition::ItemNotFound, text);
                    self.next_query();
                    return true;
                };
                request.walks = walks(request.page.as_ref(), &found);
            }
            Answer::Log(rows) => self.take_rows(&mut request, std::mem::take(rows)),
            _ => {}
        }
        self.walk_on(request);
        true
    }

    fn take_rows(&self, request: &mut Request, mut rows: Vec<LogRow>) {
        let Some(walk) = request.walks.front_mut() else { return };
        let by = request.page.as_ref().and_then(|page| page.by.as_ref());
        if walk.back {
            rows.reverse();
            walk.before = rows.last().map_or(Seq(walk.before.0.saturating_sub(STRETCH)), |row| row.seq);
        } else {
            walk.after = rows.last().map_or(Seq(walk.after.0.saturating_add(STRETCH)), |row| row.seq);
        }
        request.looked_at += rows.len();
        let last = rows.last().map(|row| self.id_of(row));
        let matching = rows.into_iter().filter(|row| by.is_none_or(|by| by.wrote(row)));
        if let Some(Page { index: Some(index), max, .. }) = request.page {
            for row in matching {
                // The page is a contiguous run of matches. The matches around it are only counted.
                let is_next = request.matches == index.saturating_add(request.found.len());
                let fits = request.found.is_empty() || request.bytes + row.payload.len() <= self.history_bytes();
                request.matches += 1;
                if is_next && fits && request.found.len() < max {
                    request.bytes += row.payload.len();
                    request.found.push(row);
                }
            }
            request.cut = request.looked_at > MAX_COUNTED_ROWS;
            return;
        }
        for row in matching.take(walk.max) {
            request.bytes += row.payload.len();
            request.cut = request.bytes > self.history_bytes() && !request.found.is_empty();
            if request.cut {
                return;
            }
            walk.max -= 1;
            request.found.push(row);
        }
        if by.is_some() && walk.max > 0 && request.looked_at >= LOOKED_AT {
            request.stopped = last;
        }
    }

    fn walk_on(&mut self, mut request: Request) {
        request.walks.retain(|walk| walk.max > 0 && walk.after.next() < walk.before);
        match request.walks.front() {
            Some(walk) if !request.cut && request.stopped.is_none() => {
                let scans = request.page.as_ref().is_some_and(|page| page.by.is_some() || page.index.is_some());
                let Walk { after, before, back, max } = *walk;
                let max = if scans { AT_ONCE } else { max };
                let read = self.read(Query::Messages { room: self.row.id, after, before, back, max });
                self.archive.running.insert(read, request);
            }
            _ => {
                self.answer_archive(request);
                self.next_query();
            }
        }
    }

    fn answer_archive(&mut self, mut request: Request) {
        let Some(to) = request.head.from.clone() else { return };
        let Some(page) = request.page.take() else {
            let end =
                |name, row: &LogRow| El::new(name).attr("id", self.id_of(row)).attr("timestamp", row.at.to_string());
            let first = request.found.first().map(|row| end("start", row));
            let ends = first.into_iter().chain(request.found.last().map(|row| end("end", row)));
            return self.result(&request.head, Some(El::ns("metadata", ns::MAM).children(ends)));
        };
        if page.index.is_some() && request.cut && page.max > 0 && request.found.is_empty() {
            let text = "this index is too far into the archive: page with before or after instead";
            return self.refuse(&request.head, ErrorType::Cancel, Condition::FeatureNotImplemented, text);
        }
        let more = match page.index {
            Some(index) => request.matches > index.saturating_add(request.found.len()),
            None => request.found.len() > page.max,
        };
        request.found.truncate(page.max);
        request.found.sort_unstable_by_key(|row| row.seq);
        let complete = !more && !request.cut && request.stopped.is_none();
        let all = complete && page.bounds == (0, 0);
        let id = |row: Option<&LogRow>| row.map(|row| String::from(self.id_of(row)));
        let (mut first, mut last) = (id(request.found.first()), id(request.found.last()));
        if !more && let Some(stopped) = request.stopped {
            // The next page goes on behind what was looked through.
            let end = if page.back { &mut first } else { &mut last };
            *end = Some(stopped.into());
        }
        let (index, count) = match page.index {
            Some(index) => (Some(index), (!request.cut).then_some(request.matches)),
            None => (all.then_some(0), all.then_some(request.found.len())),
        };
        let set = SetResult { first: first.map(|item| First { index, item }), last, count };
        let mut parts = Parts::to(&to);
        if page.flip {
            request.found.reverse();
        }
        for logged in request.found.into_iter().filter_map(Logged::read) {
            if let Payload::Message(message) = &logged.payload {
                parts.push(&self.archived(&logged, message, page.queryid.as_deref(), request.full));
            }
        }
        let parts = parts.finish();
        self.reading.sent(&to, parts.iter().map(bytes::Bytes::len).sum(), self.now.mono);
        for part in parts {
            self.send(&to, part);
        }
        self.result(&request.head, Some(El::typed(Fin { complete, set })));
    }

    /// A message as the archive has it: as everybody has seen it, and with its author for those who may know (XEP-0313 5.1.2).
    fn archived(&self, logged: &Logged, message: &Message, queryid: Option<&str>, full: bool) -> Template {
        let id = self.id_of(&logged.row);
        let result = El::ns("result", ns::MAM)
            .attr_opt("queryid", queryid)
            .attr("id", &id)
            .child(self.forwarded(&id, logged, message, full));
        StanzaWriter::new(MessageType::Unspecified).from(self.jid.as_str()).el(result).finish()
    }

    /// The same without the archive around it (XEP-0297).
    pub(super) fn forwarded(&self, id: &str, logged: &Logged, message: &Message, full: bool) -> El {
        let row = &logged.row;
        let from = if row.nick.is_empty() { self.jid.to_string() } else { self.occupant_jid(&row.nick) };
        let mut said = El::ns("message", ns::CLIENT)
            .attr("from", from)
            .attr("type", "groupchat")
            .attr_opt("id", message.id.as_deref())
            .attr_opt("xml:lang", message.lang.as_deref());
        if row.at.since(row.sent_at) > LATE {
            said = said.child(delay(self.jid.as_str(), row.sent_at));
        }
        said = said
            .raw(message.retracted.as_ref().unwrap_or(&message.content))
            .child(El::ns("stanza-id", ns::SID).attr("by", self.jid.as_str()).attr("id", id));
        let occupant_id = self.row_occupant_id(logged);
        if !occupant_id.is_empty() {
            said = said.child(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", occupant_id));
        }
        if let Some(jid) = row.jid.as_ref().filter(|_| full) {
            let role = self.occupants.by_jid(jid).map_or(Role::None, |occupant| occupant.role);
            let item = Item { affiliation: self.affiliation(&jid.to_bare()), role, jid: Some(jid), ..Item::default() };
            said = said.child(El::ns("x", ns::MUC_USER).child(item.el(true)));
        }
        let received = El::ns("delay", ns::DELAY).attr("stamp", row.at.to_string());
        El::ns("forwarded", ns::FORWARD).child(received).child(said)
    }

    /// When the next query that waits is to be answered.
    pub(crate) fn archive_deadline(&self) -> Option<Duration> {
        self.archive.due
    }

    fn next_due(&self) -> Option<Duration> {
        if self.archive.is_full() {
            return None;
        }
        let free = self.archive.waiting.iter().filter_map(asker).filter(|from| !self.archive.is_busy(from));
        free.map(|from| self.reading.due(from)).min()
    }

    /// Begins the queries whose turn has come.
    pub(crate) fn next_query(&mut self) {
        let now = self.now.mono;
        while !self.archive.is_full() {
            let is_due = |from: &Jid| !self.archive.is_busy(from) && self.reading.due(from) <= now;
            let next = self.archive.waiting.iter().position(|stanza| asker(stanza).is_some_and(is_due));
            let Some(stanza) = next.and_then(|at| self.archive.waiting.remove(at)) else { break };
            self.stanza(&stanza);
        }
        self.archive.due = self.next_due();
    }
}

impl Archive {
    fn is_full(&self) -> bool {
        self.running.len() >= ALL_RUNNING
    }

    /// Whether a query of the same user is under way.
    fn is_busy(&self, from: &Jid) -> bool {
        let user: BareJid = from.to_bare();
        self.running.values().any(|request| request.head.from.as_ref().is_some_and(|other| other.to_bare() == user))
    }
}

fn asker(stanza: &Stanza) -> Option<&Jid> {
    stanza.head.from.as_ref()
}

/// Where to look, once it is known where everything is that the query names.
fn walks(page: Option<&Page>, found: &[Seq]) -> VecDeque<Walk> {
    let [start, end, ids @ ..] = found else { return VecDeque::new() };
    let mut all = Walk { after: Seq(start.0.saturating_sub(1)), before: *end, back: false, max: 1 };
    let Some(page) = page else { return [all, Walk { back: true, ..all }].into() };
    let (behind, ids) = ids.split_at(page.bounds.0);
    let (before, wanted) = ids.split_at(page.bounds.1);
    all.after = behind.iter().copied().fold(all.after, Seq::max);
    all.before = before.iter().copied().fold(all.before, Seq::min);
    if wanted.is_empty() {
        return [Walk { back: page.back, max: page.max + 1, ..all }].into();
    }
    let mut wanted: Vec<Seq> = wanted.iter().copied().filter(|seq| all.after < *seq && *seq < all.before).collect();
    wanted.sort_unstable();
    wanted.dedup();
    if page.back {
        wanted.reverse();
    }
    if page.index.is_none() {
        wanted.truncate(page.max + 1);
    }
    wanted.into_iter().map(|seq| Walk { after: Seq(seq.0 - 1), before: seq.next(), ..all }).collect()
}
