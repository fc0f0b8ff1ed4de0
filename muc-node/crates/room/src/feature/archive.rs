//! The message archive (XEP-0313), which users who are allowed to join the room can query.
//!
//! A query reads the stored room log in several steps, and the room handles other stanzas in between. A user can run
//! only one query at a time. The room also limits the bytes per second that it sends to one user in large responses
//! (*long replies*). A user's next query waits while that rate limit is exceeded.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{Affiliation, ArchiveRef, LogRow, Query, QueryResult, Role, Seq, UnixMs};
use warren_xmpp::form::is_true;
use warren_xmpp::{
    Condition, El, ErrorType, Head, IqType, MessageType, Stanza, StanzaType, StanzaWriter, Template, ns,
};
use xmpp_parsers::mam::Fin;
use xmpp_parsers::rsm::{First, SetResult};

use super::archive_query::{ArchiveQuery, Page, Requester, filter_form};
use super::settings::{ControlledBy, Kind as Values, Setting, flag};
use super::unread::UnreadCount;
use super::{Feature, Incoming};
use crate::federation::FederationState;
use crate::io::ReadId;
use crate::notice;
use crate::payload::{Message, Payload};
use crate::render::{DELAY_THRESHOLD, Item, StanzaChunks, delay};
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, Outbox, RoomInfo, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    // The room uses this field instead of the standard `muc#roomconfig_enablelogging`. The standard field refers to
    // public web logs, so clients switch it off. Here, that would disable the archive.
    var: "muc#roomconfig_enablearchiving",
    label: "Let users who may join read the message archive",
    kind: Values::Boolean,
    controlled_by: ControlledBy::Declaration,
    get: |config| flag(!config.archive_disabled),
    set: |config, value| {
        config.archive_disabled = !is_true(value);
        Ok(())
    },
}];

/// The number of messages per read when a query filters by author or counts its matches.
const SCAN_BATCH_ROWS: usize = 256;
/// The maximum number of messages that a query with an author filter scans. The client's query for the next page
/// continues where the scan stopped.
const MAX_SCANNED_ROWS: usize = 10_000;
/// The maximum number of messages that one query scans to count its matches. Beyond this, the result omits the count
/// (XEP-0059 section 2.2).
const MAX_COUNTED_ROWS: usize = 50_000;
const MAX_QUEUED_PER_USER: usize = 20;
const MAX_QUERY_BYTES: usize = 16 << 10;
const MAX_RUNNING_PER_ROOM: usize = 16;
const MAX_QUEUED_PER_ROOM: usize = 500;

/// A room's running and queued archive queries.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    running: BTreeMap<ReadId, RunningQuery>,
    counting: BTreeMap<ReadId, (Head, UnreadCount)>,
    queued: VecDeque<Stanza>,
    /// When the next queued query may start. It is cached, because the node asks for the room's next deadline after
    /// every input.
    due: Option<Duration>,
}

impl Archive {
    fn is_full(&self) -> bool {
        self.running.len() + self.counting.len() >= MAX_RUNNING_PER_ROOM
    }

    /// The requests that wait for a store read.
    fn reads(&self) -> impl Iterator<Item = (ReadId, &Head)> {
        let queries = self.running.iter().map(|(read, query)| (*read, &query.head));
        queries.chain(self.counting.iter().map(|(read, (head, _))| (*read, head)))
    }

    /// Whether the same user already has a query running.
    fn is_busy(&self, from: &Jid) -> bool {
        let user: BareJid = from.to_bare();
        self.reads().any(|(_, head)| head.from.as_ref().is_some_and(|other| other.to_bare() == user))
    }

    /// Starts a query. Queues it instead in three cases: the room is running too many queries, this user already has
    /// one running, or recent large responses have used up this user's rate limit.
    fn start(
        &mut self,
        stanza: &Stanza,
        from: &Jid,
        view: RoomView<'_>,
        federation: &FederationState,
        outbox: &mut Outbox,
    ) {
        let head = &stanza.head;
        if stanza.content.bytes().len() > MAX_QUERY_BYTES {
            return outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, "this query is too long");
        }
        if self.is_full() || self.is_busy(from) || outbox.is_throttled(from) {
            let (user, queued) = (from.to_bare(), &self.queued);
            let queued_by_user = queued.iter().filter(|other| sender_of(other).is_some_and(|a| a.to_bare() == user));
            if queued.len() >= MAX_QUEUED_PER_ROOM || queued_by_user.count() >= MAX_QUEUED_PER_USER {
                let text = "too many concurrent queries: wait for the responses";
                return outbox.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
            }
            self.queued.push_back(stanza.clone());
            return self.due = self.compute_deadline(outbox);
        }
        if let Some(request) = stanza.content.find("unread", ns::WARREN_UNREAD) {
            match UnreadCount::start(&request, from, view.info, federation) {
                Ok((count, query)) => {
                    self.counting.insert(outbox.query_store(query), (head.clone(), count));
                }
                Err(text) => outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, &text),
            }
            return;
        }
        let affiliation = view.affiliation(&from.to_bare());
        let sender = view.occupants.nick_of(from).and_then(|nick| view.occupants.get(nick));
        let full = view
            .info
            .sees_real_jids(sender.map_or_else(|| view.info.initial_role(affiliation), |occupant| occupant.role));
        let (page, marks) = match stanza.content.find("query", ns::MAM) {
            None => (None, vec![ArchiveRef::Since(UnixMs(0)), ArchiveRef::Since(UnixMs(u64::MAX))]),
            Some(query) => {
                match ArchiveQuery::parse(&query, view.info.jid(), &Requester { jid: from, sees_real_jids: full }) {
                    Ok(ArchiveQuery { start, end, ids, page }) => {
                        let range = [ArchiveRef::Since(start), ArchiveRef::Since(end)];
                        let ids = ids.iter().map(|id| federation.lookup_key(id, view.info));
                        (Some(page), range.into_iter().chain(ids).collect())
                    }
                    Err((kind, condition, text)) => return outbox.refuse(head, kind, condition, text),
                }
            }
        };
        let read = outbox.query_store(Query::Find { room: view.info.id(), refs: marks });
        let request = RunningQuery {
            head: head.clone(),
            show_real_jids: full,
            page,
            scans: VecDeque::new(),
            found: Vec::new(),
            bytes: 0,
            truncated: false,
            scanned_rows: 0,
            matches: 0,
            stopped_at: None,
        };
        self.running.insert(read, request);
    }

    /// Continues a query with the result of its latest store read. Returns true if the room has now sent the IQ
    /// response.
    fn advance(
        &mut self,
        mut request: RunningQuery,
        answer: &mut QueryResult,
        view: RoomView<'_>,
        outbox: &mut Outbox,
    ) -> bool {
        match answer {
            QueryResult::Positions(found) => {
                let Some(found) = found.iter().copied().collect::<Option<Vec<_>>>() else {
                    let text = "the query refers to a message that is not in the archive";
                    outbox.refuse(&request.head, ErrorType::Cancel, Condition::ItemNotFound, text);
                    return true;
                };
                request.scans = plan_scans(request.page.as_ref(), &found);
            }
            QueryResult::Log(rows) => request.collect(std::mem::take(rows), view.info),
            _ => {}
        }
        self.read_next(request, view, outbox)
    }

    /// Starts the query's next store read and returns false. If nothing remains to be read, sends the results and
    /// returns true.
    fn read_next(&mut self, mut request: RunningQuery, view: RoomView<'_>, outbox: &mut Outbox) -> bool {
        request.scans.retain(|scan| scan.max > 0 && scan.after.next() < scan.before);
        match request.scans.front() {
            Some(scan) if !request.truncated && request.stopped_at.is_none() => {
                let reads_in_batches =
                    request.page.as_ref().is_some_and(|page| page.author.is_some() || page.index.is_some());
                let Scan { after, before, backwards: back, max } = *scan;
                let max = if reads_in_batches { SCAN_BATCH_ROWS } else { max };
                let read =
                    outbox.query_store(Query::Messages { room: view.info.id(), after, before, backwards: back, max });
                self.running.insert(read, request);
                false
            }
            _ => {
                request.send_results(view, outbox);
                true
            }
        }
    }

    /// When the next queued query may start.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.due
    }

    fn compute_deadline(&self, outbox: &Outbox) -> Option<Duration> {
        if self.is_full() {
            return None;
        }
        let free = self.queued.iter().filter_map(sender_of).filter(|from| !self.is_busy(from));
        free.map(|from| outbox.reply_ready_at(from)).min()
    }

    /// Removes the first queued query that may start now. If there is none, updates the deadline.
    fn pop_due(&mut self, outbox: &Outbox) -> Option<Stanza> {
        let is_due = |from: &Jid| !self.is_busy(from) && !outbox.is_throttled(from);
        if !self.is_full()
            && let Some(at) = self.queued.iter().position(|stanza| sender_of(stanza).is_some_and(is_due))
        {
            return self.queued.remove(at);
        }
        self.due = self.compute_deadline(outbox);
        None
    }
}

/// The state of a running query.
#[derive(Debug)]
struct RunningQuery {
    head: Head,
    /// Whether the requester may see real JIDs.
    show_real_jids: bool,
    /// `None` for a metadata request, which needs only the first and the last message.
    page: Option<Page>,
    /// The ranges that remain to be scanned, in order.
    scans: VecDeque<Scan>,
    found: Vec<LogRow>,
    bytes: usize,
    /// Whether the query stopped early, because the page reached its size limit in bytes or the scan exceeded
    /// [`MAX_COUNTED_ROWS`].
    truncated: bool,
    scanned_rows: usize,
    /// The number of messages that have matched so far, if the query counts them.
    matches: usize,
    /// The stanza id of the last scanned message, if the scan stopped at [`MAX_SCANNED_ROWS`]. The client's next page
    /// continues from this id.
    stopped_at: Option<Box<str>>,
}

impl RunningQuery {
    /// Adds the matching messages in `rows` to the results. `rows` is what the store returned for the first range in
    /// `scans`. That range then shrinks to its unread part.
    fn collect(&mut self, mut rows: Vec<LogRow>, info: &RoomInfo) {
        let Some(scan) = self.scans.front_mut() else { return };
        let author = self.page.as_ref().and_then(|page| page.author.as_ref());
        if scan.backwards {
            rows.reverse();
            scan.before = rows.last().map_or(Seq(scan.before.0.saturating_sub(MAX_SCAN_POSITIONS)), |row| row.seq);
        } else {
            scan.after = rows.last().map_or(Seq(scan.after.0.saturating_add(MAX_SCAN_POSITIONS)), |row| row.seq);
        }
        self.scanned_rows += rows.len();
        let last = rows.last().map(|row| info.id_of(row));
        let matching = rows.into_iter().filter(|row| author.is_none_or(|author| author.wrote(row)));
        if let Some(Page { index: Some(index), max, .. }) = self.page {
            for row in matching {
                // The page consists of consecutive matches, starting at `index`. Earlier and later matches are only
                // counted.
                let is_next = self.matches == index.saturating_add(self.found.len());
                let fits = self.found.is_empty() || self.bytes + row.payload.len() <= info.max_history_bytes();
                self.matches += 1;
                if is_next && fits && self.found.len() < max {
                    self.bytes += row.payload.len();
                    self.found.push(row);
                }
            }
            self.truncated = self.scanned_rows > MAX_COUNTED_ROWS;
            return;
        }
        for row in matching.take(scan.max) {
            self.bytes += row.payload.len();
            self.truncated = self.bytes > info.max_history_bytes() && !self.found.is_empty();
            if self.truncated {
                return;
            }
            scan.max -= 1;
            self.found.push(row);
        }
        if author.is_some() && scan.max > 0 && self.scanned_rows >= MAX_SCANNED_ROWS {
            self.stopped_at = last;
        }
    }

    /// Sends the messages that were found, followed by the result of the IQ.
    fn send_results(mut self, view: RoomView<'_>, outbox: &mut Outbox) {
        let Some(to) = self.head.from.clone() else { return };
        let Some(page) = self.page.take() else {
            let end = |name, row: &LogRow| {
                El::new(name).attr("id", view.info.id_of(row)).attr("timestamp", row.at.to_string())
            };
            let first = self.found.first().map(|row| end("start", row));
            let ends = first.into_iter().chain(self.found.last().map(|row| end("end", row)));
            return outbox.send_result(&self.head, Some(El::ns("metadata", ns::MAM).children(ends)));
        };
        if page.index.is_some() && self.truncated && page.max > 0 && self.found.is_empty() {
            let text = "this index is too far into the archive: page with before or after instead";
            return outbox.refuse(&self.head, ErrorType::Cancel, Condition::FeatureNotImplemented, text);
        }
        let has_more = match page.index {
            Some(index) => self.matches > index.saturating_add(self.found.len()),
            None => self.found.len() > page.max,
        };
        self.found.truncate(page.max);
        self.found.sort_unstable_by_key(|row| row.seq);
        let complete = !has_more && !self.truncated && self.stopped_at.is_none();
        let is_whole_result = complete && page.bounds == (0, 0);
        let id = |row: Option<&LogRow>| row.map(|row| String::from(view.info.id_of(row)));
        let (mut first, mut last) = (id(self.found.first()), id(self.found.last()));
        if !has_more && let Some(stopped) = self.stopped_at {
            // The scan reached its row limit before the page was full. Report the last scanned message as the page
            // boundary, so that the next page continues from there.
            let end = if page.backwards { &mut first } else { &mut last };
            *end = Some(stopped.into());
        }
        let (index, count) = match page.index {
            Some(index) => (Some(index), (!self.truncated).then_some(self.matches)),
            None => (is_whole_result.then_some(0), is_whole_result.then_some(self.found.len())),
        };
        let set = SetResult { first: first.map(|item| First { index, item }), last, count };
        let mut chunks = StanzaChunks::for_recipient(&to);
        if page.flip {
            self.found.reverse();
        }
        for logged in self.found.into_iter().filter_map(DecodedRow::decode) {
            if let Payload::Message(message) = &logged.payload {
                chunks.push(&render_archive_result(
                    view,
                    &logged,
                    message,
                    page.queryid.as_deref(),
                    self.show_real_jids,
                ));
            }
        }
        let chunks = chunks.finish();
        outbox.charge_reply(&to, chunks.iter().map(bytes::Bytes::len).sum());
        for part in chunks {
            outbox.send(&to, part);
        }
        outbox.send_result(&self.head, Some(El::typed(Fin { complete, set })));
    }
}

/// A scan for up to `max` messages between two log positions, both exclusive.
#[derive(Clone, Copy, Debug)]
struct Scan {
    after: Seq,
    before: Seq,
    backwards: bool,
    max: usize,
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let (stanza, from) = (incoming.stanza, &incoming.from);
    if incoming.nick.is_some() || !incoming.is_request() || room.info.config().archive_disabled {
        return false;
    }
    let is_count = incoming.is_iq(IqType::Get, "unread", ns::WARREN_UNREAD);
    let Some(child) = stanza.content.iter().find(|child| child.ns == ns::MAM || is_count) else { return false };
    if !admit_reader(room, incoming) {
        return true;
    }
    if is_count {
        let Parts { view, federation, features, outbox } = room.split();
        features.archive.start(stanza, from, view, federation, outbox);
        return true;
    }
    match (&stanza.head.type_, child.name) {
        (StanzaType::Iq(IqType::Get), "query") => {
            room.outbox.send_result(&stanza.head, Some(El::ns("query", ns::MAM).child(filter_form())));
        }
        (StanzaType::Iq(IqType::Get), "metadata") | (StanzaType::Iq(IqType::Set), "query") => {
            let Parts { view, federation, features, outbox } = room.split();
            features.archive.start(stanza, from, view, federation, outbox);
        }
        (StanzaType::Iq(IqType::Get), "prefs") => {
            let prefs = El::ns("prefs", ns::MAM).attr("default", "always");
            room.outbox.send_result(&stanza.head, Some(prefs.child(El::new("always")).child(El::new("never"))));
        }
        (StanzaType::Iq(IqType::Set), "prefs") => {
            room.outbox.refuse(
                &stanza.head,
                ErrorType::Cancel,
                Condition::NotAllowed,
                "a room archive has no per-user preferences",
            );
        }
        _ => return false,
    }
    true
}

/// Refuses the request and returns false, unless its sender may read the room.
pub(super) fn admit_reader(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let is_banned_remotely =
        incoming.sender.is_none() && room.topology().is_banned_remotely(&incoming.from.to_bare(), room.outbox.now());
    let reason = match may_read(room.view(), &incoming.from) {
        Err(reason) => reason,
        Ok(()) if is_banned_remotely => "you are banned at another site that shares this room",
        Ok(()) => return true,
    };
    room.outbox.refuse(&incoming.stanza.head, ErrorType::Auth, Condition::Forbidden, reason);
    false
}

/// Checks that a user may read the archive. Occupants and admins may read it. Other users may read it if they could
/// join without a password, except in an on-demand room (a local mirror of another site's room).
pub(super) fn may_read(view: RoomView<'_>, from: &Jid) -> Result<(), &'static str> {
    let affiliation = view.affiliation(&from.to_bare());
    if affiliation == Affiliation::Outcast {
        return Err("you are banned from this room");
    }
    if view.occupants.nick_of(from).is_some() || affiliation >= Affiliation::Admin {
        return Ok(());
    }
    if view.info.is_on_demand() {
        return Err("this room is hosted by another site: join it first");
    }
    if view.info.config().members_only && affiliation < Affiliation::Member {
        return Err("only members may read the archive of this room");
    }
    if view.info.config().password.is_some() {
        return Err("this room has a password: join it first");
    }
    Ok(())
}

/// The archive queries that the room has accepted and not answered yet, each with the store read that it waits for, if
/// any. They exist only in memory, so whoever discards the room must answer them.
pub fn open_archive_queries(room: &Room) -> impl Iterator<Item = (Option<ReadId>, &Head)> {
    let archive = &room.features.archive;
    let running = archive.reads().map(|(read, head)| (Some(read), head));
    running.chain(archive.queued.iter().map(|stanza| (None, &stanza.head)))
}

/// Handles the result of a store read. Returns false if the read does not belong to an archive query.
pub(crate) fn on_read(room: &mut Room, read: ReadId, answer: &mut QueryResult) -> bool {
    if let Some((head, mut count)) = room.features.archive.counting.remove(&read) {
        if let Some(query) = count.advance(answer, &room.info) {
            room.features.archive.counting.insert(room.outbox.query_store(query), (head, count));
        } else {
            room.outbox.send_result(&head, Some(count.to_element()));
            start_queued_queries(room);
        }
        return true;
    }
    let Some(request) = room.features.archive.running.remove(&read) else { return false };
    let reader = request.page.as_ref().and(request.head.from.clone());
    let Parts { view, features, outbox, .. } = room.split();
    let is_finished = features.archive.advance(request, answer, view, outbox);
    if is_finished {
        if let Some(reader) = reader {
            room.federation().disclose_to(&reader);
        }
        start_queued_queries(room);
    }
    true
}

/// Renders one archive result. `full` adds the author's real JID (XEP-0313 5.1.2).
fn render_archive_result(
    view: RoomView<'_>,
    logged: &DecodedRow,
    message: &Message,
    queryid: Option<&str>,
    full: bool,
) -> Template {
    let id = view.info.id_of(&logged.row);
    let result = El::ns("result", ns::MAM)
        .attr_opt("queryid", queryid)
        .attr("id", &id)
        .child(render_forwarded(view, &id, logged, message, full));
    StanzaWriter::new(MessageType::Unspecified).from(view.info.jid().as_str()).el(result).finish()
}

/// Wraps a logged message in `<forwarded/>` (XEP-0297). `full` adds the author's real JID.
pub(super) fn render_forwarded(view: RoomView<'_>, id: &str, logged: &DecodedRow, message: &Message, full: bool) -> El {
    let row = &logged.row;
    let nick = notice::sender_nick(view.info, logged);
    let from = nick.map_or_else(|| view.info.jid().to_string(), |nick| view.info.occupant_jid(nick));
    let mut stanza = El::ns("message", ns::CLIENT)
        .attr("from", from)
        .attr("type", "groupchat")
        .attr_opt("id", message.id.as_deref())
        .attr_opt("xml:lang", message.lang.as_deref());
    if row.at.since(row.sent_at) > DELAY_THRESHOLD {
        stanza = stanza.child(delay(view.info.jid().as_str(), row.sent_at));
    }
    stanza = stanza
        .raw(message.retracted.as_ref().unwrap_or(&message.content))
        .child(El::ns("stanza-id", ns::SID).attr("by", view.info.jid().as_str()).attr("id", id));
    let occupant_id = view.occupants.id_of_author(logged, view.info);
    if !occupant_id.is_empty() {
        stanza = stanza.child(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", occupant_id));
    }
    if let Some(jid) = row.jid.as_ref().filter(|_| full) {
        let role = view.occupants.by_jid(jid).map_or(Role::None, |occupant| occupant.role);
        let item = Item { affiliation: view.affiliation(&jid.to_bare()), role, jid: Some(jid), ..Item::default() };
        stanza = stanza.child(El::ns("x", ns::MUC_USER).child(item.to_element(true)));
    }
    let received = El::ns("delay", ns::DELAY).attr("stamp", row.at.to_string());
    El::ns("forwarded", ns::FORWARD).child(received).child(stanza)
}

/// Starts the queued queries that may now run. Each is handled like a newly arrived stanza, because its sender's rights
/// may have changed while it waited.
pub(crate) fn start_queued_queries(room: &mut Room) {
    while let Some(stanza) = room.features.archive.pop_due(&room.outbox) {
        room.handle_stanza(&stanza);
    }
}

fn sender_of(stanza: &Stanza) -> Option<&Jid> {
    stanza.head.from.as_ref()
}

/// Determines the ranges of the room log that a query must scan. `positions` holds the log positions of the query's
/// start time and end time, followed by those of the message ids in [`ArchiveQuery::ids`].
fn plan_scans(page: Option<&Page>, positions: &[Seq]) -> VecDeque<Scan> {
    let [start, end, ids @ ..] = positions else { return VecDeque::new() };
    let mut all = Scan { after: Seq(start.0.saturating_sub(1)), before: *end, backwards: false, max: 1 };
    let Some(page) = page else { return [all, Scan { backwards: true, ..all }].into() };
    let (lower_bounds, ids) = ids.split_at(page.bounds.0);
    let (upper_bounds, selected) = ids.split_at(page.bounds.1);
    all.after = lower_bounds.iter().copied().fold(all.after, Seq::max);
    all.before = upper_bounds.iter().copied().fold(all.before, Seq::min);
    if selected.is_empty() {
        return [Scan { backwards: page.backwards, max: page.max + 1, ..all }].into();
    }
    let mut selected: Vec<Seq> = selected.iter().copied().filter(|seq| all.after < *seq && *seq < all.before).collect();
    selected.sort_unstable();
    selected.dedup();
    if page.backwards {
        selected.reverse();
    }
    if page.index.is_none() {
        selected.truncate(page.max + 1);
    }
    selected.into_iter().map(|seq| Scan { after: Seq(seq.0 - 1), before: seq.next(), ..all }).collect()
}
