//! Appending to the room's one log.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{LogKind, LogRow, Mark, Row, UnixMs};

use crate::io::Effect;
use crate::payload::Payload;
use crate::room::Room;

/// A wall clock that goes back by more has been set.
pub(crate) const CLOCK_CORRECTION: Duration = Duration::from_secs(10);

/// What a new row says beyond what the room knows itself.
pub(crate) struct Entry<'a> {
    pub kind: LogKind,
    pub jid: Option<&'a Jid>,
    pub nick: &'a str,
    pub ingress: Option<&'a BareJid>,
    pub id: Option<Box<str>>,
    /// When it happened, if not now.
    pub sent_at: Option<UnixMs>,
    pub payload: Payload,
}

impl Entry<'_> {
    /// The room itself says it, now.
    pub(crate) fn new(kind: LogKind, payload: Payload) -> Self {
        Self { kind, jid: None, nick: "", ingress: None, id: None, sent_at: None, payload }
    }
}

/// A row with its payload decoded; `row.payload` may be empty.
#[derive(Clone, Debug)]
pub(crate) struct Logged {
    pub row: LogRow,
    pub payload: Payload,
}

impl Logged {
    /// Reads a row from the store; `None` if a later version wrote it.
    pub fn read(row: LogRow) -> Option<Arc<Self>> {
        let payload = Payload::decode(&row.payload)?;
        Some(Arc::new(Self { row, payload }))
    }

    /// The peer by which its author takes part in `room`. `None`: he joined here, also if a primary has sent it back.
    pub fn brought_by(&self, room: &BareJid) -> Option<&BareJid> {
        let ours = matches!(&self.payload, Payload::Message(message) if message.origin.as_ref() == Some(room));
        self.row.ingress.as_ref().filter(|_| !ours)
    }
}

impl Room {
    /// Appends a row: gives it its place, persists it, and remembers it where newcomers and running
    /// catch-ups look.
    pub(crate) fn append(&mut self, entry: Entry<'_>) -> Arc<Logged> {
        // A clock that goes back by a little (it was corrected, or another node's was ahead) does not take the log back. One
        // that goes back by more was wrong before, and what comes now gets its true time: whoever asks for what was said
        // since a moment (XEP-0313 `start`, `since` of a newcomer) gets all from the first row of that moment on, so that a
        // step back shows him some rows too many and never hides one.
        if self.last_at.since(self.now.wall) > CLOCK_CORRECTION {
            self.last_at = self.now.wall;
        }
        self.append_as_of(self.now.wall, entry)
    }

    /// Appends what was in the log of another site at that time. It has that time here as well, unless a later one is in the log.
    pub(crate) fn append_as_of(&mut self, at: UnixMs, entry: Entry<'_>) -> Arc<Logged> {
        self.head = self.head.next();
        self.last_at = self.last_at.max(at);
        let row = LogRow {
            seq: self.head,
            epoch: self.epoch,
            kind: entry.kind,
            at: self.last_at,
            sent_at: entry.sent_at.unwrap_or(self.last_at),
            jid: entry.jid.cloned(),
            nick: entry.nick.into(),
            ingress: entry.ingress.cloned(),
            id: entry.id,
            // The payload itself lies beside it; its bytes are the store's.
            payload: Vec::new(),
        };
        let bytes = entry.payload.encode();
        self.fx.push(Effect::Persist(Row::Log(LogRow { payload: bytes, ..row.clone() })));
        let logged = Arc::new(Logged { row, payload: entry.payload });
        match entry.kind {
            LogKind::Message => {
                if self.activity.note(&logged) && at == self.now.wall {
                    self.fx.push(Effect::Said);
                }
                self.history.extend([logged.clone()]);
                self.trim_history();
            }
            LogKind::Subject => self.subject = Some(logged.clone()),
            _ => {}
        }
        self.catchups.note(&logged);
        self.note_for_returning(&logged);
        logged
    }

    /// The `stanza-id` of a row.
    pub(crate) fn id_of(&self, row: &LogRow) -> Box<str> {
        self.keys.row_id(row)
    }

    /// The key under which the store finds the message with this id.
    pub(crate) fn mark(&self, id: &str) -> Mark {
        if let Some((epoch, seq)) = self.keys.decode(id) {
            return Mark::Row(epoch, seq);
        }
        Mark::Id(self.seen.stored_form(id, self.peerings.keys()).into())
    }

    /// The id of a row's position, which peers acknowledge. It is ours even if the message has a foreign id.
    pub(crate) fn own_id(&self, row: &LogRow) -> Box<str> {
        self.keys.encode(row.epoch, row.seq)
    }
}
