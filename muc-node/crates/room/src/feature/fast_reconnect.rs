//! Coming back (XEP-0311): a client that asks for it finds in each stanza how far it is, and when it joins again, it is told only what
//! has changed since. What that is stands in the log, so it does not matter which node has the room by then.
//!
//! A position says: whoever has read this stanza knows the room as it was when this row was the newest, or later. So what is told
//! begins with that row itself, of which there may be a second stanza, and a client that is cut off again in the middle of the
//! answer goes on from where it was before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use jid::{BareJid, Jid};
use warren_model::{Answer, Epoch, LogKind, LogRow, OccupantRow, Query, Seq};
use warren_xmpp::{Content, El, Stanza, ns};

use crate::io::ReadId;
use crate::log::Logged;
use crate::payload::Payload;
use crate::room::Room;
use crate::state::{Nick, Occupant, Session};

/// Rows that are read at most; who has missed more is told everything.
const ROWS: usize = 1000;
/// Reads of a room's log for joins at a time, one for each user. Who finds no place is told everything.
const READS: usize = 16;

/// What the answer to a join begins with.
#[derive(Debug)]
pub(crate) enum Start {
    /// The client knows nothing.
    Fresh,
    /// It is to forget what it knows.
    Over,
    /// It knows the room but for this.
    Since(Missed),
}

/// What somebody has missed, beside those who are here and have changed.
#[derive(Debug, Default)]
pub(crate) struct Missed {
    pub since: Seq,
    /// Nicks that somebody has left.
    pub gone: BTreeSet<Nick>,
    pub messages: usize,
}

impl Start {
    /// Position from which on something may be new to the client.
    pub(crate) fn since(&self) -> Seq {
        match self {
            Self::Since(missed) => missed.since,
            Self::Fresh | Self::Over => Seq(0),
        }
    }
}

/// Joins of clients that come back, while the log is read.
#[derive(Debug, Default)]
pub(crate) struct Returning {
    /// What is being read, and for whom; also if he does not wait for it any more.
    reads: BTreeMap<ReadId, BareJid>,
    /// Rows that were appended since.
    tail: Vec<Arc<Logged>>,
    /// For the join that is being answered.
    start: Option<Start>,
}

impl Returning {
    /// Whether the store owes an answer.
    pub(crate) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }
}

/// How far a client says it is.
struct Position {
    epoch: Epoch,
    seq: Seq,
}

/// Whether a client that joins wants to find its position in each stanza.
pub(crate) fn wants_annotation(join: &Stanza) -> bool {
    join.content.has("presence-session", ns::PRESENCE_SESSION)
}

fn resumes(join: &Stanza) -> bool {
    let element = join.content.find("presence-session", ns::PRESENCE_SESSION);
    element.and_then(|element| element.attr("type")).as_deref() == Some("resume")
}

impl Room {
    /// What a stanza says of its position. The session names the room's life and the ownership under which it was said.
    pub(crate) fn annotation(&self, seq: Seq) -> Bytes {
        let session = BASE64URL_NOPAD.encode(&[self.life(), self.epoch.0.to_be_bytes()].concat());
        let element = El::ns("presence-session", ns::PRESENCE_SESSION);
        element.attr("session", session).attr("id", seq.0.to_string()).to_bytes()
    }

    fn life(&self) -> [u8; 4] {
        ((self.instance.0 >> 96) as u32).to_be_bytes()
    }

    fn position_said(&self, join: &Stanza) -> Option<Position> {
        let element = join.content.find("presence-session", ns::PRESENCE_SESSION).filter(|_| resumes(join))?;
        let session = BASE64URL_NOPAD.decode(element.attr("session")?.as_bytes()).ok()?;
        let epoch = session.strip_prefix(&self.life())?.try_into().ok()?;
        let seq = Seq(element.attr("id")?.parse().ok()?);
        (Seq(0) < seq && seq <= self.head).then_some(Position { epoch: Epoch(u32::from_be_bytes(epoch)), seq })
    }

    /// A client that is here finds its position in each stanza from now on, or no more.
    pub(super) fn annotate_client(&mut self, client: &Jid, annotated: bool) {
        if self.occupants.annotate(client, annotated)
            && let Some(nick) = self.occupants.nick_of(client).cloned()
        {
            self.persist_session(&nick, client);
            self.put_in_group(&nick, self.head);
        }
    }

    /// Whether a join waits for what the log says of the time since the client was here.
    pub(super) fn read_missed(&mut self, from: &Jid, join: &Stanza) -> bool {
        let Some(position) = self.position_said(join).filter(|_| self.returning.start.is_none()) else { return false };
        let user = from.to_bare();
        if self.returning.reads.len() >= READS || self.returning.reads.values().any(|other| *other == user) {
            return false;
        }
        let read = self.read(Query::Page { room: self.row.id, after: Seq(position.seq.0 - 1), max: ROWS });
        self.returning.reads.insert(read, user);
        self.join_rate.wait_for(from, join, read);
        true
    }

    pub(crate) fn note_for_returning(&mut self, row: &Arc<Logged>) {
        if self.returning.is_reading() {
            self.returning.tail.push(row.clone());
        }
    }

    /// The store has answered. False: it was asked for something else.
    pub(crate) fn returning_read(&mut self, read: ReadId, answer: &mut Answer) -> bool {
        if self.returning.reads.remove(&read).is_none() {
            return false;
        }
        let rows = if let Answer::Log(rows) = answer { std::mem::take(rows) } else { Vec::new() };
        let bytes = rows.iter().map(|row| row.payload.len()).sum();
        if let Some((from, join)) = self.join_rate.take_read(read) {
            let missed =
                self.position_said(&join).and_then(|position| self.missed(&from.to_bare(), &join, &position, rows));
            self.returning.start = Some(missed.map_or(Start::Over, Start::Since));
            self.join_again(&from, &join);
            self.returning.start = None;
            // The next one waits as if this had been sent.
            self.reading.sent(&from, bytes, self.now.mono);
        }
        if !self.returning.is_reading() {
            self.returning.tail = Vec::new();
        }
        true
    }

    /// What the answer to this join begins with.
    pub(super) fn start(&mut self, join: &Stanza) -> Start {
        let start = || if resumes(join) { Start::Over } else { Start::Fresh };
        self.returning.start.take().unwrap_or_else(start)
    }

    /// The row at a position and all behind it; `None`: too many, or some are not there any more.
    fn rows_from(&self, position: &Position, read: Vec<LogRow>) -> Option<Vec<Arc<Logged>>> {
        // What is above our head another owner has decided.
        let read = read.into_iter().filter(|row| row.seq <= self.head).map(Logged::read);
        let mut rows = read.collect::<Option<Vec<_>>>()?;
        let last = rows.last()?.row.seq;
        rows.extend(self.returning.tail.iter().filter(|logged| logged.row.seq > last).cloned());
        let (first, last) = (&rows.first()?.row, &rows.last()?.row);
        let whole = first.seq == position.seq && last.seq == self.head;
        // A database that failed over may have lost rows, in whose places others stand now.
        let known = first.epoch <= position.epoch;
        (whole && known && rows.len() as u64 == last.seq.0 - first.seq.0 + 1).then_some(rows)
    }

    /// `None`: it is shorter to tell everything, or nobody can say what has changed.
    fn missed(&self, user: &BareJid, join: &Stanza, position: &Position, read: Vec<LogRow>) -> Option<Missed> {
        let rows = self.rows_from(position, read)?;
        let (last_read, new) = rows.split_first()?;
        let about_them = |logged: &&Arc<Logged>| {
            let (row, theirs) = (&logged.row, |jid: &Jid| jid.to_bare() == *user);
            !matches!(logged.payload, Payload::Message(_))
                && row.ingress.is_none()
                && row.jid.as_ref().is_some_and(theirs)
        };
        let was_here = about_them(&last_read)
            || match new.iter().find(about_them) {
                Some(first) => !matches!(&first.payload, Payload::Join(join) if !join.again),
                None => self.occupants.local_clients_of(user).next().is_some(),
            };
        if !was_here {
            // Who has come and gone meanwhile is not for strangers to know.
            return None;
        }
        // He may see more of the others now, or less.
        let other_rank = |logged: &Arc<Logged>| matches!(&logged.payload, Payload::Leave(leave) if about_them(&logged) && leave.affiliation != self.affiliation(user));
        if rows.iter().any(other_rank) {
            return None;
        }
        let mut missed = Missed { since: position.seq, ..Missed::default() };
        for logged in new {
            let row = &logged.row;
            match &logged.payload {
                Payload::Message(message) if row.kind == LogKind::Message && message.retracted.is_none() => {
                    missed.messages += 1;
                }
                // Everybody may look different now, or this user may see more of them.
                Payload::Config(_) => return None,
                Payload::Role(_) if about_them(&logged) => return None,
                // Somebody was erased, and his nick with him.
                Payload::Leave(_) | Payload::Nick(_) if row.jid.is_none() => return None,
                Payload::Leave(leave) if leave.others_stay || leave.hidden => {}
                Payload::Nick(change) if change.hidden => {}
                Payload::Role(change) if !change.disappears => {}
                Payload::Leave(_) | Payload::Nick(_) | Payload::Role(_) => {
                    missed.gone.insert((&*row.nick).into());
                }
                Payload::Message(_) | Payload::Join(_) | Payload::Waiting(_) | Payload::GivenUp(_) => {}
            }
        }
        let own = join.head.to.as_ref().and_then(|to| to.resource());
        missed.gone.retain(|nick| !self.is_shown(nick) && own.is_none_or(|own| own.as_str() != &**nick));
        let changed = self.occupants.visible().filter(|occupant| occupant.seq >= position.seq).count();
        (missed.gone.len() + changed <= self.occupants.len()).then_some(missed)
    }
}

/// A presence as a session's row has it: with the position of its last change, which may be in no log, and with the wish to be
/// annotated.
pub(crate) fn presence_to_store(occupant: &Occupant, session: &Session) -> Vec<u8> {
    let note = El::ns("presence-session", ns::PRESENCE_SESSION).attr("id", occupant.seq.0.to_string());
    let note = note.attr_opt("type", session.annotated.then_some("resume"));
    let note = note.attr_opt("lists", session.keeps_lists.then_some("true"));
    let note = note.attr_opt("hidden", occupant.hidden.then_some("true"));
    // Of several clients one has said what the others see.
    let note = note.attr_opt("shown", (session.presence == occupant.presence).then_some("true"));
    let presence = if occupant.is_local() { &session.presence } else { &occupant.presence };
    presence.clone().with(note).bytes().to_vec()
}

/// What [`presence_to_store`] has made a row of.
#[expect(clippy::struct_excessive_bools, reason = "each is an attribute of its own")]
pub(crate) struct Stored {
    pub presence: Content,
    pub seq: Seq,
    pub annotated: bool,
    pub hidden: bool,
    pub keeps_lists: bool,
    pub shown: bool,
}

pub(crate) fn presence_from_store(row: &OccupantRow, head: Seq) -> Stored {
    let presence = Content::parse(&row.presence).unwrap_or_default();
    let note = presence.find("presence-session", ns::PRESENCE_SESSION);
    let changed = note.as_ref().and_then(|note| note.attr("id")?.parse().ok()).map_or(row.seq, Seq);
    // The row that was the newest then may not have been written.
    let seq = changed.max(row.seq).min(head);
    let says = |what: &str| note.as_ref().is_some_and(|note| note.attr(what).is_some());
    let (annotated, hidden, keeps_lists, shown) = (says("type"), says("hidden"), says("lists"), says("shown"));
    Stored {
        seq,
        annotated,
        hidden,
        keeps_lists,
        shown,
        presence: presence.filter(|child| child.ns != ns::PRESENCE_SESSION),
    }
}
