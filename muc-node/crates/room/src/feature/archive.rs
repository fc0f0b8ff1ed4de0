//! The message archive (XEP-0313), which users who are allowed to join the room can query.
//!
//! A query reads the stored room log in several steps, and the room handles other stanzas in between. A user can run
//! only one query at a time. The room also limits the bytes per second that it sends to one user in large responses
//! (*long replies*). A user's next query waits while that rate limit is exceeded.

mod present;
mod query;
mod render;
mod running;
mod search;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{Affiliation, QueryResult, Role};
use warren_xmpp::form::is_true;
use warren_xmpp::{Condition, El, ErrorType, Head, IqType, Stanza, StanzaType, ns};

use self::query::{ArchiveQuery, Requester, filter_form};
pub(super) use self::render::render_forwarded;
use self::running::RunningQuery;
use super::settings::{ControlledBy, Kind as Values, Setting, flag};
use super::unread::UnreadCount;
use super::{Feature, Incoming, oversight};
use crate::federation::FederationState;
use crate::io::ReadId;
use crate::reader::Reader;
use crate::room::{Parts, Room};
use crate::state::{Outbox, RoomView};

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

const MAX_QUEUED_PER_USER: usize = 20;
const MAX_QUERY_BYTES: usize = 16 << 10;
const MAX_RUNNING_PER_ROOM: usize = 16;
const MAX_QUEUED_PER_ROOM: usize = 500;
/// All direct users query a common room at once after a restart. Each may queue one small query up to this length.
const MAX_QUEUED_WITH_DIRECT_USERS: usize = 20_000;
const MAX_SMALL_QUERY_BYTES: usize = 2 << 10;

/// A room's running and queued archive queries.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    running: BTreeMap<ReadId, RunningQuery>,
    counting: BTreeMap<ReadId, (Head, UnreadCount)>,
    queued: VecDeque<Stanza>,
    queued_by_user: BTreeMap<BareJid, usize>,
    /// When the next queued query may start. It is cached, because the node asks for the room's next deadline after
    /// every input.
    due: Option<Duration>,
    /// All queries wait, because the room does not know yet which authors it may name.
    is_held: bool,
}

impl Archive {
    pub(super) fn set_held(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    fn is_full(&self) -> bool {
        self.is_held || self.running.len() + self.counting.len() >= MAX_RUNNING_PER_ROOM
    }

    /// The requests that wait for a store read.
    fn reads(&self) -> impl Iterator<Item = (ReadId, &Head)> {
        let queries = self.running.iter().map(|(read, query)| (*read, &query.head));
        queries.chain(self.counting.iter().map(|(read, (head, _))| (*read, head)))
    }

    /// Whether the same user already has a query running.
    fn is_busy(&self, from: &Jid) -> bool {
        let is_same_user = |other: &Jid| other.node() == from.node() && other.domain() == from.domain();
        self.reads().any(|(_, head)| head.from.as_ref().is_some_and(is_same_user))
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
        let is_user_limited = self.is_busy(from) || outbox.is_throttled(from);
        if self.is_full() || is_user_limited {
            let user = from.to_bare();
            let queued_by_user = self.queued_by_user.get(&user).copied().unwrap_or(0);
            let is_only_query = queued_by_user == 0 && !is_user_limited;
            let max = if is_only_query
                && view.info.site().is_account(from)
                && stanza.memory_size() <= MAX_SMALL_QUERY_BYTES
            {
                MAX_QUEUED_WITH_DIRECT_USERS
            } else {
                MAX_QUEUED_PER_ROOM
            };
            if self.queued.len() >= max || queued_by_user >= MAX_QUEUED_PER_USER {
                let text = "too many concurrent queries: wait for the responses";
                return outbox.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
            }
            self.queued_by_user.insert(user, queued_by_user + 1);
            self.queued.push_back(stanza.clone());
            return self.due = self.compute_deadline(outbox);
        }
        if let Some(request) = stanza.content.find("unread", ns::WARREN_UNREAD) {
            match UnreadCount::start(&request, from, view.info, federation) {
                Ok((count, query)) => {
                    self.counting.insert(outbox.query_store(Reader::Archive, query), (head.clone(), count));
                }
                Err(text) => outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, &text),
            }
            return;
        }
        let affiliation = view.affiliation(&from.to_bare());
        let sender = view.occupants.nick_of(from).and_then(|nick| view.occupants.get(nick));
        let role = sender.map_or_else(|| view.info.initial_role(affiliation), |occupant| occupant.role);
        let requester = Requester {
            jid: from,
            sees_real_jids: view.info.sees_real_jids(role),
            is_moderator: role == Role::Moderator,
        };
        let query = stanza.content.find("query", ns::MAM);
        match query.map(|query| ArchiveQuery::parse(&query, view.info.jid(), &requester)).transpose() {
            Ok(query) => {
                let (request, read) = RunningQuery::start(head.clone(), query, &requester, view, federation);
                self.running.insert(outbox.query_store(Reader::Archive, read), request);
            }
            Err((kind, condition, text)) => outbox.refuse(head, kind, condition, text),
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
            let stanza = self.queued.remove(at)?;
            let user = sender_of(&stanza)?.to_bare();
            if let Some(count @ 2..) = self.queued_by_user.remove(&user) {
                self.queued_by_user.insert(user, count - 1);
            }
            return Some(stanza);
        }
        if self.queued.is_empty() && self.reads().next().is_none() {
            // The empty collections would retain about 9 KiB in every room.
            *self = Self { is_held: self.is_held, ..Self::default() };
        }
        self.due = self.compute_deadline(outbox);
        None
    }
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
            oversight::note_reading(room, from);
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
    // A peer's room reads only what `strangers::FEATURE` lets through.
    if super::strangers::is_stranger(view, &from.to_bare())
        && !view.info.site().peers.contains_key(from.domain().as_str())
    {
        return Err(super::strangers::CLOSED);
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

/// Handles the result of a store read.
pub(crate) fn on_read(room: &mut Room, read: ReadId, answer: &mut QueryResult) {
    if let Some((head, mut count)) = room.features.archive.counting.remove(&read) {
        // A count can take many reads, and the user may have been banned meanwhile.
        if let Some(Err(reason)) = head.from.as_ref().map(|reader| may_read(room.view(), reader)) {
            room.outbox.refuse(&head, ErrorType::Auth, Condition::Forbidden, reason);
            start_queued_queries(room);
        } else if let Some(query) = count.advance(answer, room.view()) {
            room.features.archive.counting.insert(room.outbox.query_store(Reader::Archive, query), (head, count));
        } else {
            let result = count.to_element(&room.features.alerts.counts());
            let result = result.attr_opt("shared", super::sites::has_other_sites(room).then_some("true"));
            room.outbox.send_result(&head, Some(result));
            start_queued_queries(room);
        }
        return;
    }
    let Some(mut request) = room.features.archive.running.remove(&read) else { return };
    let Parts { view, federation, features, outbox } = room.split();
    let reader = request.reader().cloned();
    match request.advance(answer, view, federation) {
        Ok(Some(query)) => {
            features.archive.running.insert(outbox.query_store(Reader::Archive, query), request);
            return;
        }
        Ok(None) => request.send_results(view, outbox),
        Err((kind, condition, text)) => outbox.refuse(&request.head, kind, condition, text),
    }
    if let Some(reader) = reader.filter(|reader| may_read(room.view(), reader).is_ok()) {
        room.federation().sender().sharing().disclose_after_archive(&reader);
    }
    start_queued_queries(room);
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
