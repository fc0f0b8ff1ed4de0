//! Fast reconnect (XEP-0311). If a client opts in, stanzas to it are *annotated* with a *resume position*, which is a
//! position in the room log. When the client rejoins with that position, it receives only the changes since then. The
//! changes are read from the stored log, so this also works after the room has moved to another node.
//!
//! A client that presents position N has received everything before log row N. The room resends row N itself, because
//! one row can produce two stanzas and the client may have received only the first. If the client disconnects again
//! while it receives the changes, it resumes from N again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use jid::{BareJid, Jid};
use warren_model::{Epoch, LogKind, LogRow, Query, QueryResult, Seq};
use warren_xmpp::{El, Stanza, ns};

use super::{members, pending_joins};
use crate::io::ReadId;
use crate::payload::Payload;
use crate::reader::Reader;
use crate::room::Room;
use crate::state::{DecodedRow, Nick, Outbox, RoomInfo, RoomLog, RoomView};

/// The maximum number of room log rows that are read for a resuming client. A client that missed more cannot resume,
/// and is treated as if it joined for the first time.
const MAX_RESUME_ROWS: usize = 1000;
/// The maximum number of log reads that a room runs at once for resuming clients. In addition, each user may have only
/// one such read in progress. A client beyond either limit cannot resume, and receives the whole occupant list and
/// history.
const MAX_CONCURRENT_READS: usize = 16;

/// Whether a joining client resumes an earlier session, which determines what the response to its join contains.
#[derive(Debug)]
pub(crate) enum JoinMode {
    /// The client did not ask to resume.
    Fresh,
    /// The client cannot resume, and must discard its state.
    Reset,
    /// The client resumes, and needs only what it missed.
    Resume(Missed),
}

/// What a resuming client missed while it was away. Changed presences are not listed here, because the room takes them
/// from its current occupants.
#[derive(Debug, Default)]
pub(crate) struct Missed {
    pub since: Seq,
    /// The nicks that have disappeared from the occupant list, through a leave, a nick change or a change to a hidden
    /// role.
    pub departed: BTreeSet<Nick>,
    pub messages: usize,
}

impl JoinMode {
    /// The log position from which changes must be sent.
    pub(crate) fn since(&self) -> Seq {
        match self {
            Self::Resume(missed) => missed.since,
            Self::Fresh | Self::Reset => Seq(0),
        }
    }
}

/// The state of the resuming joins that wait for a read of the room log.
#[derive(Debug, Default)]
pub(crate) struct Reconnects {
    /// The user for whom each outstanding store read runs. An entry remains until the read completes, even if the join
    /// is cancelled.
    reads: BTreeMap<ReadId, BareJid>,
    /// The rows that the room has logged while reads are outstanding. The results of those reads may not include them.
    tail: Vec<Arc<DecodedRow>>,
    /// Whether the client can resume, as determined from a completed log read. [`on_read`] sets this while it answers
    /// that client's join, and [`Self::take_join_mode`] consumes it.
    mode: Option<JoinMode>,
}

impl Reconnects {
    /// Whether any read is outstanding.
    pub(crate) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Starts to read the room log rows that a client missed. Returns `None` without reading if the join does not ask
    /// to resume, or if too many reads are outstanding. The room handles the join a second time after the read has
    /// completed, and that call also returns `None`.
    fn start_read(
        &mut self,
        from: &Jid,
        join: &Stanza,
        info: &RoomInfo,
        log: &RoomLog,
        outbox: &mut Outbox,
    ) -> Option<ReadId> {
        let position = parse_resume_position(info, log, join).filter(|_| self.mode.is_none())?;
        let user = from.to_bare();
        if self.reads.len() >= MAX_CONCURRENT_READS || self.reads.values().any(|other| *other == user) {
            return None;
        }
        let read = outbox.query_store(
            Reader::FastReconnect,
            Query::Page { room: info.id(), after: Seq(position.seq.0 - 1), max: MAX_RESUME_ROWS },
        );
        self.reads.insert(read, user);
        Some(read)
    }

    /// Buffers a new row while reads are outstanding, because their results may not include it.
    pub(super) fn on_append(&mut self, row: &Arc<DecodedRow>) {
        if self.is_reading() {
            self.tail.push(row.clone());
        }
    }

    /// Returns the [`JoinMode`] that a completed log read has determined for this join. If there was no read, returns a
    /// mode in which the client receives the full response.
    pub(super) fn take_join_mode(&mut self, join: &Stanza) -> JoinMode {
        let fallback = || if requests_resume(join) { JoinMode::Reset } else { JoinMode::Fresh };
        self.mode.take().unwrap_or_else(fallback)
    }

    /// All room log rows from `position` to the newest one: those in `read`, followed by those appended during the
    /// read. Returns `None` if there are too many, or if any is missing or unreadable.
    fn collect_rows_since(
        &self,
        position: &Position,
        read: Vec<LogRow>,
        RoomView { info, log, .. }: RoomView<'_>,
    ) -> Option<Vec<Arc<DecodedRow>>> {
        // Ignore stored rows that are newer than this node's newest row. Such rows exist if another node has taken over
        // the room and written them.
        let read = read.into_iter().filter(|row| row.seq <= log.head()).map(DecodedRow::decode);
        let mut rows = read.collect::<Option<Vec<_>>>()?;
        let last = rows.last()?.row.seq;
        rows.extend(self.tail.iter().filter(|logged| logged.row.seq > last).cloned());
        let (first, last) = (&rows.first()?.row, &rows.last()?.row);
        let is_complete = first.seq == position.seq && last.seq == log.head();
        // A database failover can lose the newest rows, and later rows then reuse their positions in another epoch.
        let is_same_history = position.epoch == first.epoch || position.epoch == info.epoch();
        (is_complete && is_same_history && rows.len() as u64 == last.seq.0 - first.seq.0 + 1).then_some(rows)
    }

    /// Determines what the user missed since `position`. Returns `None` if the client must receive the full response to
    /// a join instead. That is the case if the changes cannot be determined, may not be disclosed to the user, or would
    /// be larger than the full response.
    fn compute_missed(
        &self,
        user: &BareJid,
        join: &Stanza,
        position: &Position,
        read: Vec<LogRow>,
        view: RoomView<'_>,
    ) -> Option<Missed> {
        let rows = self.collect_rows_since(position, read, view)?;
        let (last_read, new) = rows.split_first()?;
        let concerns_user = |logged: &&Arc<DecodedRow>| {
            let (row, is_user) = (&logged.row, |jid: &Jid| jid.to_bare() == *user);
            !matches!(logged.payload, Payload::Message(_))
                && logged.payload.unlisting().is_none()
                && row.ingress.is_none()
                && row.jid.as_ref().is_some_and(is_user)
        };
        let was_occupant = concerns_user(&last_read)
            || match new.iter().find(concerns_user) {
                Some(first) => !matches!(&first.payload, Payload::Join(join) if !join.again),
                None => view.occupants.local_clients_of(user).next().is_some(),
            };
        if !was_occupant {
            // The user was not in the room at the position that the client claims, and so must not learn who has joined
            // and left since.
            return None;
        }
        // If the user's affiliation has changed since the user left, the details that the user may see about other
        // occupants may have changed too. The client then needs the full occupant list.
        let affiliation_changed = |logged: &Arc<DecodedRow>| matches!(&logged.payload, Payload::Leave(leave) if concerns_user(&logged) && leave.affiliation != view.affiliation(user));
        if rows.iter().any(affiliation_changed) {
            return None;
        }
        let mut missed = Missed { since: position.seq, ..Missed::default() };
        for logged in new {
            let row = &logged.row;
            match &logged.payload {
                Payload::Message(message)
                    if row.kind == LogKind::Message && message.retracted.is_none() && !message.is_silent() =>
                {
                    missed.messages += 1;
                }
                // A configuration change can alter every presence, or what this user may see.
                Payload::Config(_) => return None,
                Payload::Role(_) if concerns_user(&logged) => return None,
                // The personal data in this row was erased, so the nick that left is unknown.
                Payload::Leave(_) | Payload::Nick(_) if row.jid.is_none() => return None,
                Payload::Leave(leave) if leave.others_stay || leave.hidden => {}
                Payload::Nick(change) if change.hidden => {}
                Payload::Role(change) if !change.disappears => {}
                Payload::Leave(_) | Payload::Nick(_) | Payload::Role(_) => {
                    missed.departed.insert((&*row.nick).into());
                }
                Payload::Message(_)
                | Payload::Join(_)
                | Payload::Waiting(_)
                | Payload::GivenUp(_)
                | Payload::Turn(_) => {}
            }
        }
        let own = join.head.to.as_ref().and_then(|to| to.resource());
        missed
            .departed
            .retain(|nick| !view.occupants.is_visible(nick) && own.is_none_or(|own| own.as_str() != &**nick));
        let changed = view.occupants.visible().filter(|occupant| occupant.seq >= position.seq).count();
        (missed.departed.len() + changed <= view.occupants.len()).then_some(missed)
    }
}

/// The resume position that a client presents in its join.
struct Position {
    epoch: Epoch,
    seq: Seq,
}

/// Whether a joining client asks for stanzas to carry their room log position, so that it can resume later.
/// A client without presences gets no position, because a position implies a complete list of occupants.
pub(crate) fn wants_annotation(join: &Stanza) -> bool {
    join.content.has("presence-session", ns::PRESENCE_SESSION) && !members::wants_presence_on_request(join)
}

fn requests_resume(join: &Stanza) -> bool {
    let element = join.content.find("presence-session", ns::PRESENCE_SESSION);
    element.and_then(|element| element.attr("type")).as_deref() == Some("resume") && wants_annotation(join)
}

/// Renders `<presence-session session='…' id='…'/>`, which tells a client where it can resume. `id` is the room log
/// position. `session` combines two values: a tag that distinguishes this room from earlier ones with the same address,
/// and the epoch, which increases whenever a node takes over the room.
pub(crate) fn render_annotation(info: &RoomInfo, seq: Seq) -> Bytes {
    let session = BASE64URL_NOPAD.encode(&[instance_tag(info), info.epoch().0.to_be_bytes()].concat());
    let element = El::ns("presence-session", ns::PRESENCE_SESSION);
    element.attr("session", session).attr("id", seq.0.to_string()).to_bytes()
}

fn instance_tag(info: &RoomInfo) -> [u8; 4] {
    ((info.instance().0 >> 96) as u32).to_be_bytes()
}

fn parse_resume_position(info: &RoomInfo, log: &RoomLog, join: &Stanza) -> Option<Position> {
    let element = join.content.find("presence-session", ns::PRESENCE_SESSION).filter(|_| requests_resume(join))?;
    let session = BASE64URL_NOPAD.decode(element.attr("session")?.as_bytes()).ok()?;
    let epoch = session.strip_prefix(&instance_tag(info))?.try_into().ok()?;
    let seq = Seq(element.attr("id")?.parse().ok()?);
    (Seq(0) < seq && seq <= log.head()).then_some(Position { epoch: Epoch(u32::from_be_bytes(epoch)), seq })
}

/// Sets whether stanzas to a client carry their room log position, from which the client can later resume. Stores the
/// setting and updates the client's entry in the list of broadcast recipients.
pub(super) fn annotate_client(room: &mut Room, client: &Jid, annotated: bool) {
    if room.occupants.set_annotated(client, annotated)
        && let Some(nick) = room.occupants.nick_of(client).cloned()
    {
        room.occupants.persist_session(&nick, client, &mut room.outbox);
        room.occupants.put_in_group(&nick, room.log.head(), &room.info, &mut room.outbox);
    }
}

/// If a join asks to resume, starts to read the room log rows that the client missed, and postpones the join until they
/// arrive. Returns whether the join was postponed.
pub(super) fn hold_join(room: &mut Room, from: &Jid, join: &Stanza) -> bool {
    let Some(read) = room.features.reconnects.start_read(from, join, &room.info, &room.log, &mut room.outbox) else {
        return false;
    };
    room.features.pending_joins.hold_for_read(from, join, read);
    true
}

/// Handles the result of a store read.
pub(crate) fn on_read(room: &mut Room, read: ReadId, answer: &mut QueryResult) {
    if room.features.reconnects.reads.remove(&read).is_none() {
        return;
    }
    let rows = if let QueryResult::Log(rows) = answer { std::mem::take(rows) } else { Vec::new() };
    let bytes = rows.iter().map(|row| row.payload.len()).sum();
    if let Some((from, join)) = room.features.pending_joins.take_by_read(read) {
        let missed = parse_resume_position(&room.info, &room.log, &join).and_then(|position| {
            room.features.reconnects.compute_missed(&from.to_bare(), &join, &position, rows, room.view())
        });
        room.features.reconnects.mode = Some(missed.map_or(JoinMode::Reset, JoinMode::Resume));
        pending_joins::resume(room, &from, &join);
        room.features.reconnects.mode = None;
        // Count the bytes that were read from the store against the user's rate limit for large responses, as if they
        // had been sent to the user. This delays the user's next join.
        room.outbox.charge_reply(&from, bytes);
    }
    if !room.features.reconnects.is_reading() {
        room.features.reconnects.tail = Vec::new();
    }
}
