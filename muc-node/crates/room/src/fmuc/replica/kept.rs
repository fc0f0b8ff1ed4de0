//! What is on its way to a primary, in the log: so it outlives the node.

use jid::Jid;
use serde_bytes::ByteBuf;
use warren_model::{Answer, LogKind, LogRow, Mark, Now, Query, Row, Seq, UnixMs};
use warren_xmpp::{Content, Head, MessageType, Stanza};

use super::{MAX_GIVEN_UP, Said};
use crate::feature::subject_only;
use crate::io::ReadId;
use crate::log::Entry;
use crate::payload::{Message, Payload};
use crate::room::Room;

/// Rows that are read at a time.
const PAGE: usize = 256;

impl Room {
    /// The row of what waits. It must be there before anything goes out.
    pub(super) fn keep(&mut self, said: &Said) -> LogRow {
        let entry = Entry {
            jid: Some(&said.user),
            nick: &said.nick,
            id: Some(said.id.clone()),
            ..Entry::new(LogKind::Waiting, Payload::Waiting(Some(message(said))))
        };
        self.append(entry).row.clone()
    }

    /// It waits no longer.
    pub(super) fn stop_waiting(&mut self, row: Option<LogRow>) {
        if let Some(row) = row {
            self.persist(Row::Past(LogRow { payload: Payload::Waiting(None).encode(), ..row }));
        }
    }

    /// It was not confirmed in time, and may have arrived all the same: then another site brings it, maybe to a node that has started since.
    pub(super) fn give_up(&mut self, said: Said) {
        if let Some(row) = said.row.clone() {
            self.persist(Row::Past(LogRow { payload: Payload::GivenUp(message(&said)).encode(), ..row }));
        }
        self.waiting.given_up.push_back(said);
        if self.waiting.given_up.len() > MAX_GIVEN_UP {
            let oldest = self.waiting.given_up.pop_front();
            self.stop_waiting(oldest.and_then(|said| said.row));
        }
    }

    /// The room was loaded: what was on its way is at the end of the log, no older than a sender waits before the last message.
    pub(crate) fn find_waiting(&mut self) {
        if self.is_replica() {
            let timeout = u64::try_from(self.timeouts().1.as_millis()).unwrap_or(u64::MAX);
            let marks = vec![Mark::Since(UnixMs(self.last_at.0.saturating_sub(timeout.saturating_mul(2))))];
            self.waiting.read = Some(self.read(Query::Find { room: self.row.id, marks }));
        }
    }

    /// The store has answered. False: it was asked for something else.
    pub(crate) fn waiting_read(&mut self, read: ReadId, answer: &mut Answer) -> bool {
        if self.waiting.read != Some(read) {
            return false;
        }
        let after = match answer {
            Answer::Positions(found) => found.first().copied().flatten().map(|seq| Seq(seq.0.saturating_sub(1))),
            Answer::Log(rows) => {
                let last = rows.last().map(|row| row.seq);
                for row in std::mem::take(rows) {
                    self.still_waits(row);
                }
                last
            }
            _ => None,
        };
        let (room, end) = (self.row.id, self.loaded_head);
        let next = after.filter(|after| *after < end).map(|after| self.read(Query::Page { room, after, max: PAGE }));
        self.waiting.read = next;
        if next.is_none() {
            if !self.is_replica() {
                self.go_on_alone();
            }
            self.send_to_primary(true);
        }
        true
    }

    /// A row from before the room was loaded. If it waits, it does so before all that was said since.
    fn still_waits(&mut self, row: LogRow) {
        let (message, given_up) = match Payload::decode(&row.payload) {
            Some(Payload::Waiting(Some(message))) => (message, false),
            Some(Payload::GivenUp(message)) => (message, true),
            _ => return,
        };
        let (Some(user), Some(id)) = (row.jid.clone(), row.id.clone()) else { return };
        let row = LogRow { payload: Vec::new(), ..row };
        if row.seq > self.loaded_head {
            return;
        }
        if self.seen.has(&id) {
            // It has come back in between.
            return self.stop_waiting(Some(row));
        }
        let (from, to) = (Some(user.clone()), Some(Jid::from(self.jid.clone())));
        let head = Head { from, to, id: message.id, lang: message.lang, ..Head::new(MessageType::Groupchat) };
        let stanza = Stanza::new(head, Content::parse(&message.content).unwrap_or_default());
        let mut said = Said {
            kind: if subject_only(&stanza.content) { LogKind::Subject } else { LogKind::Message },
            stanza,
            user,
            nick: (*row.nick).into(),
            below: None,
            by: self.jid.clone(),
            id,
            since: Now { wall: row.at, ..self.now },
            sent: Some(self.now.mono),
            row: None,
        };
        if given_up {
            said.row = Some(row);
            return self.waiting.given_up.push_back(said);
        }
        // Once more, so that it is found if the room is loaded again: the search begins not long before the last message.
        self.stop_waiting(Some(row));
        said.row = Some(self.keep(&said));
        // Nothing that was said since is sent before all of these are found.
        let at = self.waiting.said.iter().position(|other| other.sent.is_none()).unwrap_or(self.waiting.said.len());
        self.waiting.said.insert(at, said);
    }
}

fn message(said: &Said) -> Message {
    let (head, content) = (&said.stanza.head, ByteBuf::from(said.stanza.content.bytes().to_vec()));
    Message { id: head.id.clone(), lang: head.lang.clone(), content, ..Message::default() }
}
