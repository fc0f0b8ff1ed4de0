//! Message retraction by authors (XEP-0424). The `moderate` feature also uses this module, to look up a message and to
//! replace it with a tombstone.

mod corrections;
mod hidden;
mod scan;
mod targets;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jid::Jid;
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{ArchiveRef, LogKind, Now, Query, QueryResult, RecordRow, RemoteModeration, Seq, UnixMs};
use warren_xmpp::{Condition, Content, El, ErrorType, Stanza, ns};

use self::corrections::Corrections;
use self::targets::RemovalTargets;
use self::versions::{RemovedIds, Versions};
use super::message::broadcast_message;
use super::moderate::{self, Request};
use crate::federation::FederationState;
use crate::io::ReadId;
use crate::mention::corrected_id;
use crate::payload::{Message, Payload};
use crate::reader::Reader;
use crate::render::{contains, delay};
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, Entry, HISTORY_WINDOW, Occupants, Outbox, RoomInfo, RoomLog, RoomView, content_len};
use crate::store_tools::imported_occupant_id;

pub(crate) use warren_xmpp::amendment::retraction_target as target;

pub(crate) use self::hidden::{delete_due_texts, keep_text_for_now};
pub(crate) use self::targets::Arrival;

/// The limit on a room's concurrent store lookups of messages to retract.
const MAX_CONCURRENT_SEARCHES: usize = 100;
/// The number of messages, starting at the retracted one, that are scanned for its corrections. The search index
/// finds the later ones.
const CORRECTION_SCAN_ROWS: usize = 100;

/// The limit on the corrections that a room keeps in memory because they arrived during a lookup.
const MAX_CORRECTIONS_DURING_LOOKUPS: usize = 100;

/// The error text for a correction that [`corrects_removed_message`].
pub(super) const CORRECTION_REFUSED: &str = "this message was removed, and cannot be corrected: write a new one";

/// How far back a newly loaded room searches its log for unfinished retractions, counted from its newest message. A
/// retraction is unfinished if a node stopped after logging it but before replacing the retracted message. Older
/// retractions are assumed to be finished, because applying one takes only a quick lookup.
const RECOVERY_WINDOW_MS: u64 = 60_000;

/// The maximum length of a retraction's `id` that the room copies into the tombstone, the `<retracted/>` element that
/// replaces the message. A longer `id` is omitted.
const MAX_TOMBSTONE_ID_BYTES: usize = 256;

/// The reason for looking up a message.
#[derive(Debug)]
pub(crate) enum LookupPurpose {
    /// To apply this logged retraction, which names the message as its target.
    Retraction(Arc<DecodedRow>),
    /// To answer a moderator's request to remove the message.
    Moderation(Box<Request>),
}

/// The pending store lookups of messages that are being retracted or moderated. Only messages that are no longer in
/// memory need one.
#[derive(Debug, Default)]
pub(crate) struct Retractions {
    running: BTreeMap<ReadId, Search>,
    /// The room log position after which the log may hold unapplied retractions: those that are logged, but whose
    /// target messages have not been replaced yet. This happens if too many retractions arrive at once, or if a node
    /// stops during a lookup.
    unapplied_after: Option<Seq>,
    scans: scan::Scans,
    hidden: hidden::HiddenTexts,
    /// The corrections that were logged while `running` was not empty. A read that started earlier misses them.
    unread_corrections: Vec<Arc<DecodedRow>>,
    removed_ids: RemovedIds,
    targets: RemovalTargets,
}

impl Retractions {
    pub(super) fn restore(records: &[RecordRow], messages: &[Arc<DecodedRow>], info: &RoomInfo) -> Self {
        let removed_ids = RemovedIds::restore(records, messages, info);
        let targets = RemovalTargets::restore(records, messages, info.jid());
        Self { scans: scan::Scans::restore(records), removed_ids, targets, ..Self::default() }
    }

    pub(super) fn on_append(&mut self, logged: &Arc<DecodedRow>, info: &RoomInfo, outbox: &mut Outbox) {
        self.removed_ids.on_append(logged, info, outbox);
        self.targets.on_append(logged, info.jid(), outbox);
        if !self.running.is_empty()
            && self.unread_corrections.len() < MAX_CORRECTIONS_DURING_LOOKUPS
            && is_correction(logged)
        {
            self.unread_corrections.push(logged.clone());
        }
    }

    pub(super) fn deadline(&self, now: Now) -> Option<Duration> {
        self.hidden.deadline(now)
    }

    fn mark_unapplied_from(&mut self, seq: Seq) {
        self.mark_unapplied_after(Seq(seq.0.saturating_sub(1)));
    }

    fn mark_unapplied_after(&mut self, seq: Seq) {
        self.unapplied_after = Some(self.unapplied_after.map_or(seq, |current| current.min(seq)));
    }

    /// Starts a store read, and remembers what it is for.
    fn search(&mut self, query: Query, search: Search, outbox: &mut Outbox) {
        self.running.insert(outbox.query_store(Reader::Retractions, query), search);
    }

    /// Starts to search the room log for retractions that were logged but not applied to their target messages.
    /// `messages` are the newest messages, which were loaded with the room. The search covers them, and any older
    /// message logged within [`RECOVERY_WINDOW_MS`] before the newest one.
    fn recover(
        &mut self,
        messages: &[Arc<DecodedRow>],
        view: RoomView<'_>,
        federation: &FederationState,
        outbox: &mut Outbox,
    ) {
        let is_unapplied = |logged: &&Arc<DecodedRow>| {
            let Some(id) = target_of_row(logged) else { return false };
            let mark = federation.lookup_key(&id, view.info);
            let is_target = |other: &DecodedRow| {
                matches_key(other, &mark) || matches_client_id(view.info, view.occupants, logged, &id, other)
            };
            !messages.iter().any(|other| is_target(other) && is_retracted(other))
        };
        let first = messages.iter().find(is_unapplied).map(|logged| logged.row.seq);
        for seq in first.into_iter().chain(self.scans.unfinished_from()) {
            self.mark_unapplied_from(seq);
        }
        let since = UnixMs(view.log.last_at().0.saturating_sub(RECOVERY_WINDOW_MS));
        if may_have_older_messages(view.info, messages) && messages.first().is_some_and(|first| first.row.at >= since) {
            let query = Query::Find { room: view.info.id(), refs: vec![ArchiveRef::Since(since)] };
            self.search(query, Search::RecoveryStart, outbox);
        }
        self.scan_for_unapplied(view.info, view.log, outbox);
    }

    /// Reads the next part of the room log that may hold retractions that were logged but not applied. Does nothing
    /// while another lookup is outstanding.
    fn scan_for_unapplied(&mut self, info: &RoomInfo, log: &RoomLog, outbox: &mut Outbox) {
        if !self.running.is_empty() {
            return;
        }
        self.unread_corrections.clear();
        if let Some(after) = self.unapplied_after.take().filter(|after| *after < log.head()) {
            let (room, before) = (info.id(), log.head().next());
            let query = Query::Messages { room, after, before, backwards: false, max: MAX_CONCURRENT_SEARCHES };
            self.search(query, Search::Unapplied(after), outbox);
        } else {
            self.scans.finish(outbox);
        }
    }
}

#[derive(Debug)]
enum Search {
    /// Resolves a message id to a log position.
    Position(LookupPurpose),
    /// Reads the messages before this position, to find those that retractions name by a client's id.
    ClientId(Seq),
    /// Reads the message at a position, and the following ones, which may include its corrections.
    Message(Seq, LookupPurpose),
    /// Looks up the other versions of that message.
    Corrections(Box<Corrections>),
    /// Scans the log after this position for retractions whose target messages have not been replaced yet.
    Unapplied(Seq),
    /// Reads the messages after this position, to delete hidden texts.
    Hidden(Seq),
    /// Finds the log position of the first message within [`RECOVERY_WINDOW_MS`] of the newest one.
    RecoveryStart,
}

/// Whether `content` is a correction (XEP-0308) of a message that was retracted or moderated. It would bring the text
/// back, so the room must not log it.
pub(crate) fn corrects_removed_message(room: &Room, author: &Jid, content: &Content) -> bool {
    content.has_ns(ns::CORRECT)
        && room.features.retractions.removed_ids.is_corrected_by(&author.to_bare(), content, &room.info)
}

/// Whether the moderation or the retraction of a message has arrived before that message.
pub(crate) fn is_already_removed(room: &Room, message: &Arrival<'_>) -> bool {
    room.features.retractions.targets.contains(message)
}

pub(crate) fn origin_id(content: &Content) -> Option<Box<str>> {
    Some(content.find("origin-id", ns::SID)?.attr("id")?.into())
}

/// Makes the room refuse corrections of a message that another site has removed.
pub(crate) fn remember_removal(room: &mut Room, logged: &DecodedRow) {
    if let Payload::Message(message) = &logged.payload {
        let ids = Versions::find(&[message], 0).ids;
        room.features.retractions.removed_ids.add(logged, &ids, &room.info, &mut room.outbox);
    }
}

/// Makes the room refuse corrections of a message that it has not logged, because its removal arrived first.
pub(crate) fn remember_refusal(room: &mut Room, author: &Jid, stanza: &Stanza) {
    room.features.retractions.removed_ids.add_refused(&author.to_bare(), stanza, &room.info, &mut room.outbox);
}

/// Applies the retraction in a newly logged message, or a removal of that message that has arrived before it.
pub(crate) fn apply_retraction(room: &mut Room, logged: &Arc<DecodedRow>, content: &Content) {
    let Some(id) = target(content) else { return reapply_removals_if_late(room, logged) };
    let is_settled = find_message(room, &id, LookupPurpose::Retraction(logged.clone()));
    if !is_settled && may_name_client_id(&room.info, logged, &id) {
        room.features.retractions.scans.expect(logged.row.seq, &mut room.outbox);
    }
}

/// Applies all removals in the log again if a peer's message is older than those that the room keeps in memory. A
/// comparison of archives checks the whole log by itself.
fn reapply_removals_if_late(room: &mut Room, logged: &DecodedRow) {
    let retractions = &mut room.features.retractions;
    if logged.row.ingress.is_some() && !logged.is_recovered() && !retractions.targets.covers(logged.row.sent_at) {
        retractions.scans.expect(Seq(1), &mut room.outbox);
        retractions.mark_unapplied_after(Seq(0));
        retractions.scan_for_unapplied(&room.info, &room.log, &mut room.outbox);
    }
}

/// Whether `id`, the target of `retraction`, may be an id that a client chose. A moderator names only stanza ids.
fn may_name_client_id(info: &RoomInfo, retraction: &DecodedRow, id: &str) -> bool {
    !retraction.row.nick.is_empty() && info.keys().decode(id).is_none()
}

/// Looks up a message among the recent messages in memory, or else in the store. [`on_message_lookup`] receives the
/// result. Returns whether the lookup is complete.
pub(super) fn find_message(room: &mut Room, id: &str, purpose: LookupPurpose) -> bool {
    let mark = room.federation.lookup_key(id, &room.info);
    let recent = room.log.history().iter().find(|logged| matches_key(logged, &mark));
    let own = |logged: &&Arc<DecodedRow>| match &purpose {
        LookupPurpose::Retraction(by) => matches_client_id(&room.info, &room.occupants, by, id, logged),
        LookupPurpose::Moderation(_) => false,
    };
    let mut recent = recent.or_else(|| room.log.history().iter().rev().find(own)).cloned();
    // The earlier versions of a correction may be only in the store.
    if let Some(original) = recent.take_if(|recent| !is_correction(recent)) {
        on_message_lookup(room, purpose, &[original]);
        return true;
    }
    if room.features.retractions.running.len() < MAX_CONCURRENT_SEARCHES {
        if let Some(correction) = recent {
            read_message(room, correction.row.seq, purpose);
        } else {
            let query = Query::Find { room: room.info.id(), refs: vec![mark] };
            room.features.retractions.search(query, Search::Position(purpose), &mut room.outbox);
        }
        return false;
    }
    match purpose {
        LookupPurpose::Moderation(request) => {
            let text = "too many moderations and retractions are in progress: try again in a moment";
            room.outbox.refuse(&request.head, ErrorType::Wait, Condition::ResourceConstraint, text);
        }
        // The retraction is already logged, so a later scan of the log will apply it.
        LookupPurpose::Retraction(retraction) => room.features.retractions.mark_unapplied_from(retraction.row.seq),
    }
    false
}

/// Completes interrupted retractions after the room was loaded with `messages`, its newest messages. The node that ran
/// the room before may have stopped after logging a retraction but before replacing the retracted message.
pub(crate) fn resume(room: &mut Room, records: &[RecordRow], messages: &[Arc<DecodedRow>]) {
    hidden::restore(room, records);
    let Parts { view, federation, features, outbox } = room.split();
    features.retractions.recover(messages, view, federation, outbox);
}

/// Whether the room has yet to delete the text of a hidden message.
pub(crate) fn has_hidden_texts(room: &Room) -> bool {
    !room.features.retractions.hidden.is_empty()
}

/// Whether the room log may hold messages older than `messages`. A room loads only its newest messages, up to the count
/// and size limits in [`HISTORY_WINDOW`]. Older messages can exist only if `messages` reached one of those limits.
pub(crate) fn may_have_older_messages(info: &RoomInfo, messages: &[Arc<DecodedRow>]) -> bool {
    let next = usize::try_from(info.site().limits.max_stanza_bytes).unwrap_or(usize::MAX);
    let bytes = messages.iter().map(|logged| content_len(logged)).sum::<usize>();
    messages.len() >= HISTORY_WINDOW.messages || bytes.saturating_add(next) >= HISTORY_WINDOW.bytes
}

/// Handles the result of a store read.
pub(crate) fn on_read(room: &mut Room, read: ReadId, answer: &mut QueryResult) {
    let Some(search) = room.features.retractions.running.remove(&read) else { return };
    let rows = if let QueryResult::Log(rows) = answer { std::mem::take(rows) } else { Vec::new() };
    let first = rows.first().map(|row| row.seq);
    let last = rows.last().map(|row| row.seq);
    let rows: Vec<_> = rows.into_iter().filter_map(DecodedRow::decode).collect();
    match search {
        Search::Position(purpose) => {
            let position =
                if let QueryResult::Positions(found) = answer { found.first().copied().flatten() } else { None };
            if let Some(seq) = position {
                read_message(room, seq, purpose);
            } else if let LookupPurpose::Retraction(retraction) = purpose {
                if let Some(id) =
                    target_of_row(&retraction).filter(|id| may_name_client_id(&room.info, &retraction, id))
                {
                    scan::start(room, retraction, id);
                }
            } else {
                on_message_lookup(room, purpose, &[]);
            }
        }
        Search::ClientId(before) => scan::on_page(room, before, first, &rows),
        Search::Message(position, purpose) => {
            // The message may have been deleted after the previous read found its position. The first row is then a
            // different message.
            let exists = rows.first().is_some_and(|first| first.row.seq == position);
            Corrections::collect(room, purpose, if exists { rows } else { Vec::new() });
        }
        Search::Corrections(corrections) => {
            let found = if let QueryResult::Candidates(found) = answer { Some(std::mem::take(found)) } else { None };
            corrections.on_page(room, &found.unwrap_or_default());
        }
        Search::Hidden(after) => hidden::on_page(room, after, last, &rows),
        Search::RecoveryStart => {
            if let QueryResult::Positions(found) = answer
                && let Some(seq) = found.first().copied().flatten()
            {
                room.features.retractions.mark_unapplied_from(seq);
            }
        }
        Search::Unapplied(after) => {
            room.features
                .retractions
                .mark_unapplied_after(last.unwrap_or(Seq(after.0.saturating_add(MAX_SCAN_POSITIONS))));
            for logged in &rows {
                if let Some(id) = target_of_row(logged) {
                    find_message(room, &id, LookupPurpose::Retraction(logged.clone()));
                }
            }
        }
    }
    room.features.retractions.scan_for_unapplied(&room.info, &room.log, &mut room.outbox);
}

/// Reads the message at the position `seq`, and those that follow it.
fn read_message(room: &mut Room, seq: Seq, purpose: LookupPurpose) {
    let (after, before) = (Seq(seq.0.saturating_sub(1)), room.log.head().next());
    let query = Query::Messages { room: room.info.id(), after, before, backwards: false, max: CORRECTION_SCAN_ROWS };
    room.features.retractions.search(query, Search::Message(seq, purpose), &mut room.outbox);
}

/// Restarts the outstanding reads of messages, after stored rows were rewritten. A tombstone that was built from an
/// earlier read would restore the row's old author.
pub(crate) fn repeat_lookups(room: &mut Room) {
    room.features.retractions.unread_corrections.clear();
    for (read, search) in std::mem::take(&mut room.features.retractions.running) {
        repeat_lookup(room, read, search);
    }
}

/// Restarts the lookups of the messages at these positions, which have just been removed. With the rows that it has
/// read before, such a lookup would give some versions another tombstone, and they would no longer form one message.
fn repeat_lookups_of(room: &mut Room, removed: &[Seq]) {
    let is_outdated = |_: &ReadId, search: &mut Search| match search {
        Search::Message(seq, _) => removed.contains(seq),
        Search::Corrections(corrections) => corrections.position().is_some_and(|seq| removed.contains(&seq)),
        _ => false,
    };
    let outdated: Vec<_> = room.features.retractions.running.extract_if(.., is_outdated).collect();
    for (read, search) in outdated {
        repeat_lookup(room, read, search);
    }
}

fn repeat_lookup(room: &mut Room, read: ReadId, search: Search) {
    match search {
        Search::Message(seq, purpose) => read_message(room, seq, purpose),
        Search::Corrections(corrections) => corrections.repeat(room),
        Search::Hidden(after) => hidden::read_page(room, after),
        other => drop(room.features.retractions.running.insert(read, other)),
    }
}

/// Completes a lookup. `rows` holds the message and those after it, and is empty if the message was not found.
fn on_message_lookup(room: &mut Room, purpose: LookupPurpose, rows: &[Arc<DecodedRow>]) {
    // A message without a nick comes from the room itself. It is a notice, and cannot be retracted.
    let is_retractable = |logged: &&Arc<DecodedRow>| {
        !logged.row.nick.is_empty()
            && matches!(&logged.payload, Payload::Message(message) if message.retracted.is_none())
    };
    let message = rows.first().filter(is_retractable).cloned();
    match (purpose, message) {
        (LookupPurpose::Moderation(request), message) => {
            moderate::complete_moderation(room, &request, message.as_ref(), rows);
        }
        (LookupPurpose::Retraction(retraction), Some(message)) => {
            let moderated = retraction.row.nick.is_empty();
            if (moderated || same_author(&room.info, &room.occupants, &retraction, &message))
                && !room.log.is_current_subject(&message)
            {
                tombstone_message(room, &message, rows, &retraction);
            }
        }
        (LookupPurpose::Retraction(_), None) => {}
    }
}

/// Whether the same user wrote both messages. For a user on another site, it does not matter through which federated
/// room each message arrived.
fn same_author(info: &RoomInfo, occupants: &Occupants, one: &DecodedRow, other: &DecodedRow) -> bool {
    let author = |one: &DecodedRow| Some((one.row.jid.as_ref()?.to_bare(), one.author_peer(info.jid()).is_some()));
    if other.row.jid.is_none() && info.config().owners.occupant_id_salt.is_some() {
        // `other` may have been imported from another server without its author's JID. Compare occupant ids instead.
        let imported_id = |logged: &DecodedRow| match &logged.payload {
            Payload::Message(message) => imported_occupant_id(message),
            _ => None,
        };
        let id = imported_id(one).unwrap_or_else(|| occupants.id_of_author(one, info).into_owned());
        return !id.is_empty() && imported_id(other) == Some(id);
    }
    author(one).is_some_and(|known| author(other) == Some(known))
}

/// Whether `id`, the target of `retraction`, is the `id` attribute or the `origin-id` of `other`. Some clients use those
/// instead of the stanza id. `other` must be an earlier message of the same author.
fn matches_client_id(
    info: &RoomInfo,
    occupants: &Occupants,
    retraction: &DecodedRow,
    id: &str,
    other: &DecodedRow,
) -> bool {
    let Payload::Message(message) = &other.payload else { return false };
    let has_origin_id = || {
        let Ok(content) = Content::parse(&message.content) else { return false };
        content.find("origin-id", ns::SID).is_some_and(|origin| origin.attr("id").as_deref() == Some(id))
    };
    let is_earlier = if other.is_recovered() || retraction.is_recovered() {
        other.row.sent_at < retraction.row.sent_at
    } else {
        other.row.seq < retraction.row.seq
    };
    is_earlier
        && same_author(info, occupants, retraction, other)
        && (message.id.as_deref() == Some(id) || contains(&message.content, b"<origin-id") && has_origin_id())
}

/// Replaces a message with a `<retracted/>` tombstone. Also replaces the message's other versions: its corrections
/// (XEP-0308) and, if the message is itself a correction, the original. It searches only the messages in memory and
/// `rows` for those versions.
pub(super) fn tombstone_message(
    room: &mut Room,
    message: &DecodedRow,
    rows: &[Arc<DecodedRow>],
    retraction: &DecodedRow,
) {
    let (info, occupants) = (&room.info, &room.occupants);
    let Payload::Message(notice) = &retraction.payload else { return };
    let moderated = retraction.row.nick.is_empty();
    let is_hidden = keeps_content(info, retraction);
    let mut tombstone = El::ns("retracted", ns::RETRACT)
        .attr("stamp", retraction.row.sent_at.to_string())
        .attr_opt("id", notice.id.as_ref().filter(|id| id.len() <= MAX_TOMBSTONE_ID_BYTES));
    if moderated
        && let Ok(content) = Content::parse(&notice.content)
        && let Some(retract) = content.find("retract", ns::RETRACT)
    {
        tombstone = tombstone.raw(retract.children().bytes());
    }
    // Parse the element again to bring it into the canonical serialisation that stored content uses.
    let tombstone = Content::parse(&tombstone.to_bytes()).unwrap_or_default().bytes().to_vec();

    let retractions = &mut room.features.retractions;
    let in_memory = retractions
        .unread_corrections
        .iter()
        .chain(room.log.history().iter())
        .chain(room.log.recovered_history().iter());
    let order = room.log.order();
    let by_author: BTreeMap<_, (&Arc<DecodedRow>, &Message)> = in_memory
        .chain(rows)
        .filter(|other| other.row.seq == message.row.seq || same_author(info, occupants, other, message))
        .filter_map(|other| match &other.payload {
            Payload::Message(old) if old.retracted.is_none() => Some((order.rank(other.row.seq), (other, old))),
            _ => None,
        })
        .collect();
    let Some(index) = by_author.values().position(|(other, _)| other.row.seq == message.row.seq) else { return };
    let (logged, messages): (Vec<_>, Vec<_>) = by_author.into_values().unzip();
    let versions = Versions::find(&messages, index);
    let removed: Vec<_> = versions.indexes.iter().map(|&at| (logged[at].clone(), messages[at].clone())).collect();
    retractions.removed_ids.add(message, &versions.ids, info, &mut room.outbox);
    // A client or a site that was offline has only the oldest versions, and cannot relate the others' tombstones to
    // them. A site that has joined later may have only the newest.
    let newest = if room.federation.peers().next().is_some() { removed.last() } else { None };
    let ends = removed.first().into_iter().chain(newest);
    let unnamed_ends: Vec<_> =
        ends.filter(|(end, _)| end.row.seq != message.row.seq).map(|(end, _)| info.id_of(&end.row)).collect();
    let positions: Vec<_> = removed.iter().map(|(version, _)| version.row.seq).collect();
    for (version, mut updated) in removed {
        super::webhook::repeat_ends(room, &version);
        updated.retracted = Some(tombstone.clone().into());
        let content = Content::from_canonical(&updated.content).unwrap_or_default();
        updated.corrected = corrected_id(&content).filter(|id| id.len() <= MAX_TOMBSTONE_ID_BYTES).map(Box::from);
        if is_hidden {
            keep_text_for_now(room, version.row.seq, &mut updated);
        } else {
            updated.content.clear();
            updated.mentions = None;
        }
        room.features.retractions.unread_corrections.retain(|other| other.row.seq != version.row.seq);
        room.log.retract(version.row.clone(), updated, &mut room.outbox);
        room.federation().sender().sequence().recall(&version);
    }
    repeat_lookups_of(room, &positions);
    if retraction.row.ingress.is_none() && !retraction.is_recovered() {
        for id in unnamed_ends {
            repeat_removal(room, retraction, notice, &id);
        }
    }
}

/// Logs and publishes a copy of a retraction or a moderation that names the message `id` instead.
fn repeat_removal(room: &mut Room, removal: &DecodedRow, message: &Message, id: &str) {
    let original = Content::from_canonical(&message.content).unwrap_or_default();
    let details = original.find("retract", ns::RETRACT).map_or_default(|retract| retract.children());
    let mut content = Content::from_iter([El::ns("retract", ns::RETRACT).attr("id", id).raw(details.bytes())]);
    let author = removal.row.jid.as_ref();
    if author.is_some_and(|author| room.occupants.by_jid(author).is_none()) {
        // A peer takes the author of a message without a delay for an occupant.
        content = content.with(delay(room.info.jid().as_str(), removal.row.sent_at));
    }
    let id = Some(room.log.generate_message_id(&room.info));
    let payload = Payload::Message(Message { id, content: content.bytes().to_vec().into(), ..Message::default() });
    let logged = room.append(Entry { jid: author, nick: &removal.row.nick, ..Entry::new(LogKind::Message, payload) });
    broadcast_message(room, &logged);
}

/// Whether `removal` is another site's moderation, which this room applies by hiding the message.
fn keeps_content(info: &RoomInfo, removal: &DecodedRow) -> bool {
    let hides = |peer| info.remote_policy(peer).moderation == RemoteModeration::Hide;
    removal.row.nick.is_empty() && removal.row.ingress.as_ref().is_some_and(hides)
}

fn is_correction(logged: &DecodedRow) -> bool {
    matches!(&logged.payload, Payload::Message(message) if contains(&message.content, ns::CORRECT.as_bytes()))
}

/// Whether this room log row is the message that `mark` refers to, either by log position or by stored id.
fn matches_key(logged: &DecodedRow, mark: &ArchiveRef) -> bool {
    match mark {
        ArchiveRef::Row(epoch, seq) => (logged.row.epoch, logged.row.seq) == (*epoch, *seq),
        ArchiveRef::Id(id) => logged.row.id.as_ref() == Some(id),
        ArchiveRef::Since(_) => false,
    }
}

fn is_retracted(logged: &DecodedRow) -> bool {
    matches!(&logged.payload, Payload::Message(message) if message.retracted.is_some())
}

/// The [`target`] of a logged message.
pub(crate) fn target_of_row(logged: &DecodedRow) -> Option<Box<str>> {
    let Payload::Message(message) = &logged.payload else { return None };
    // Few messages are retractions, so check for the element before parsing.
    if message.retracted.is_some() || !contains(&message.content, b"<retract") {
        return None;
    }
    target(&Content::parse(&message.content).ok()?)
}
