//! Holds the messages of users whom a peer's `vouch` setting does not cover, and publishes them once it does.
//!
//! The peer cannot resend such a message later, because this room acknowledges its stanzas as one sequence. The message
//! therefore waits in a room log entry that no client or peer sees. Retention and erasure apply to that entry as usual.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use warren_federation::{Fmuc, Outcome, Policy, ReadId, Record, origin_time, wire};
use warren_model::{LogKind, LogRow, Query, QueryResult, RecordRow, Row, Seq, UnixMs};
use warren_xmpp::{Content, Head, MessageType, Stanza};

use super::Sequence;
use crate::feature::Moderation;
use crate::federation::Topology;
use crate::payload::{Message, Payload};
use crate::reader::Reader;
use crate::render::delay;
use crate::state::{Entry, Outbox};

/// The limits on the messages that are held for one peer. Further messages are dropped.
const MAX_HELD_MESSAGES: usize = 1000;
const MAX_HELD_BYTES: usize = 1 << 20;
const MAX_HELD_DOMAINS: usize = 64;
/// A message that has been held for longer is deleted instead of published.
const MAX_HELD_AGE: Duration = Duration::from_hours(7 * 24);
/// Expired messages are deleted at most this often, because finding them reads the log up to its end.
const EXPIRY_INTERVAL: Duration = Duration::from_hours(24);
const SCAN_PAGE_ROWS: usize = 256;

/// A summary of the messages that are held for one peer.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Hold {
    /// The log position and the time of the oldest one.
    first: Seq,
    since: UnixMs,
    messages: usize,
    bytes: usize,
    /// The domains of their authors.
    domains: BTreeSet<Box<str>>,
}

impl Record for Hold {
    const KIND: &str = "held";
}

impl Hold {
    fn starting_at(row: &LogRow) -> Self {
        Self { first: row.seq, since: row.at, messages: 0, bytes: 0, domains: BTreeSet::new() }
    }

    fn has_space_for(&self, author: &Jid, bytes: usize) -> bool {
        self.messages < MAX_HELD_MESSAGES
            && self.bytes + bytes <= MAX_HELD_BYTES
            && (self.domains.len() < MAX_HELD_DOMAINS || self.domains.contains(author.domain().as_str()))
    }

    fn add(&mut self, author: &Jid, bytes: usize) {
        self.messages += 1;
        self.bytes += bytes;
        self.domains.insert(author.domain().as_str().into());
    }
}

/// An erasure in progress. It is stored, because a reloaded room may publish held messages before the erasure's next
/// step arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PendingErasure {
    /// The last log position that the erasure covers.
    end: Seq,
}

impl Record for PendingErasure {
    const KIND: &str = "erasing";
}

/// A held message that was read from the room log.
#[derive(Debug)]
struct HeldMessage {
    row: LogRow,
    author: Jid,
    stanza: Stanza,
}

/// A read of the room log that collects one peer's held messages.
#[derive(Debug)]
struct Scan {
    read: ReadId,
    /// The newest log position when the current page was requested.
    head: Seq,
    /// The scan ends at this position. It does not follow the head, which it might never reach in a busy room.
    end: Seq,
    peer: BareJid,
    found: Vec<HeldMessage>,
}

/// The held messages of all peers.
#[derive(Debug, Default)]
pub(in crate::federation) struct HeldMessages {
    holds: BTreeMap<BareJid, Hold>,
    scan: Option<Scan>,
    /// The users who are being erased.
    erasures: BTreeMap<BareJid, PendingErasure>,
}

impl HeldMessages {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self { holds: Hold::restore(rows).collect(), scan: None, erasures: PendingErasure::restore(rows).collect() }
    }

    /// Whether the room is reading held messages from the store.
    pub(in crate::federation) fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }

    /// The site's standby and the domain of an author, if messages from there are held. Their ship was removed, so no
    /// occupant reveals them, and no notice reaches their authors.
    pub(in crate::federation) fn of_standby(&self, policy: Policy<'_>) -> Option<(BareJid, Box<str>)> {
        let (peer, hold) = self.holds.iter().find(|(peer, _)| policy.is_own_standby(peer))?;
        Some((peer.clone(), hold.domains.first()?.clone()))
    }

    fn is_being_erased(&self, held: &HeldMessage) -> bool {
        self.erasures.get(&held.author.to_bare()).is_some_and(|erasure| held.row.seq <= erasure.end)
    }

    /// Deletes the records of the erasures that cover no held message. An abandoned erasure never ends, and its record
    /// must not retain the user's address.
    pub(in crate::federation) fn forget_idle_erasures(&mut self, outbox: &mut Outbox) {
        let oldest = self.holds.values().map(|hold| hold.first).min();
        for (user, _) in self.erasures.extract_if(.., |_, erasure| oldest.is_none_or(|oldest| oldest > erasure.end)) {
            PendingErasure::delete(&user, outbox);
        }
    }

    /// Gives up the messages of a peer with which the room no longer federates. Retention deletes their log entries.
    pub(in crate::federation) fn forget_peer(&mut self, peer: &BareJid, outbox: &mut Outbox) {
        self.scan.take_if(|scan| scan.peer == *peer);
        if self.holds.remove(peer).is_some() {
            Hold::delete(peer, outbox);
        }
    }
}

impl Sequence<'_> {
    /// Handles a peer's message whose author may not send to this room. Holds the message if only the `vouch` setting
    /// prevents that. Either way, the author is notified.
    pub(super) fn hold_or_drop(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc, kind: LogKind) {
        if self.room.federation.is_forwarded_by_replica(peer, fmuc) {
            // The replica has not shown the message yet, and returns an error to its author.
            return self.sender().reject_forwarded_message(peer, stanza, fmuc);
        }
        self.refuse(peer, stanza, fmuc);
        self.room.sender().resumption().on_refusal(peer);
        let (Some(author), Some(nick), LogKind::Message) = (&fmuc.from, from.resource(), kind) else { return };
        let bytes = stanza.content.bytes().len() + stanza.head.id.as_deref().map_or(0, str::len);
        let hold = self.room.federation.held.holds.get(peer);
        let is_held =
            self.policy().lacks_vouch(peer, author) && hold.is_none_or(|hold| hold.has_space_for(author, bytes));
        if is_held {
            let (id, lang) = (stanza.head.id.clone(), stanza.head.lang.clone());
            let content = ByteBuf::from(stanza.content.bytes().to_vec());
            let logged = self.room.append(Entry {
                jid: Some(author),
                nick: nick.as_str(),
                ingress: Some(peer),
                sent_at: Some(origin_time(self.now, fmuc.t, wire::delay_stamp(&stanza.content))),
                ..Entry::new(
                    LogKind::Waiting,
                    Payload::Waiting(Some(Message { id, lang, content, ..Message::default() })),
                )
            });
            let holds = &mut self.room.federation.held.holds;
            let hold = holds.entry(peer.clone()).or_insert_with(|| Hold::starting_at(&logged.row));
            hold.add(author, bytes);
            hold.save(peer, &mut self.room.outbox);
            if let Some(scan) = &mut self.room.federation.held.scan {
                scan.end = logged.row.seq;
            }
        }
        self.sender().report_unheard(peer, author, if is_held { Outcome::Held } else { Outcome::Dropped });
        self.review_held_messages();
    }

    /// Starts to read a peer's held messages if some of them can be published, or have long expired.
    pub(in crate::federation) fn review_held_messages(&mut self) {
        let held = &self.room.federation.held;
        let now = self.room.info.site().expiry_time(self.now.wall);
        let is_due = |(peer, hold): &(&BareJid, &Hold)| {
            now.since(hold.since) > MAX_HELD_AGE + EXPIRY_INTERVAL
                || hold.domains.iter().any(|domain| self.topology().may_release(peer, domain))
        };
        if let Some((peer, hold)) = held.holds.iter().find(is_due).filter(|_| !held.is_scanning()) {
            let (peer, after) = (peer.clone(), Seq(hold.first.0.saturating_sub(1)));
            self.read_held_messages(peer, after, self.room.log.head(), Vec::new());
        }
    }

    /// Prevents the publication of the messages of `user` up to position `end`. Their copies would follow that
    /// position, where the erasure does not look for them.
    pub(crate) fn begin_held_erasure(&mut self, user: &BareJid, end: Seq) {
        let (held, erasure) = (&mut self.room.federation.held, PendingErasure { end });
        if !held.holds.is_empty() && held.erasures.insert(user.clone(), erasure) != Some(erasure) {
            erasure.save(user, &mut self.room.outbox);
        }
    }

    /// Called after the erasure of `user` has redacted all its log entries.
    pub(crate) fn end_held_erasure(&mut self, user: &BareJid) {
        if self.room.federation.held.erasures.remove(user).is_some() {
            PendingErasure::delete(user, &mut self.room.outbox);
        }
    }

    /// Restarts a running scan, because log entries that it may have read were rewritten.
    pub(crate) fn repeat_held_scan(&mut self) {
        if self.room.federation.held.scan.take().is_some() {
            self.review_held_messages();
        }
    }

    fn read_held_messages(&mut self, peer: BareJid, after: Seq, end: Seq, found: Vec<HeldMessage>) {
        let query = Query::Page { room: self.room.info.id(), after, max: SCAN_PAGE_ROWS };
        let read = self.room.outbox.query_store(Reader::HeldMessages, query);
        self.room.federation.held.scan = Some(Scan { read, head: self.room.log.head(), end, peer, found });
    }

    /// Handles a page of the scan for held messages.
    pub(crate) fn on_held_page(&mut self, read: ReadId, answer: &mut QueryResult) {
        let scan = self.room.federation.held.scan.take_if(|scan| scan.read == read);
        let Some(Scan { head, end, peer, mut found, .. }) = scan else { return };
        let rows = if let QueryResult::Log(rows) = answer { std::mem::take(rows) } else { Vec::new() };
        let scanned = rows.last().map_or(head, |row| row.seq);
        for row in rows.into_iter().filter(|row| row.ingress.as_ref() == Some(&peer)) {
            match Payload::decode(&row.payload) {
                Some(Payload::Waiting(Some(message))) => found.extend(HeldMessage::decode(row, message)),
                Some(Payload::Message(notice)) if row.nick.is_empty() => {
                    // The peer's moderators may have removed a message while it was held.
                    let moderation =
                        Content::parse(&notice.content).ok().and_then(|content| Moderation::parse(&content));
                    let target = moderation
                        .and_then(|moderation| found.iter().position(|held| held.has_id(&peer, &moderation.id)));
                    if let Some(target) = target {
                        clear(found.remove(target).row, &mut self.room.outbox);
                    }
                }
                _ => {}
            }
        }
        if scanned < end {
            self.read_held_messages(peer, scanned, end, found);
        } else {
            self.release(&peer, found);
            self.review_held_messages();
        }
    }

    /// Publishes the messages whose authors the peer may now relay, deletes the expired ones, and keeps the rest.
    fn release(&mut self, peer: &BareJid, found: Vec<HeldMessage>) {
        self.room.federation.held.forget_peer(peer, &mut self.room.outbox);
        let (mut remaining, mut heard) = (None, BTreeSet::new());
        let now = self.room.info.site().expiry_time(self.now.wall);
        for held in found {
            if now.since(held.row.at) > MAX_HELD_AGE || self.room.federation.held.is_being_erased(&held) {
                clear(held.row, &mut self.room.outbox);
            } else if self.topology().may_release(peer, held.author.domain().as_str()) {
                let head = self.room.log.head();
                self.publish_held_message(peer, &held);
                heard.extend((self.room.log.head() > head).then_some(held.author));
                clear(held.row, &mut self.room.outbox);
            } else {
                let hold = remaining.get_or_insert_with(|| Hold::starting_at(&held.row));
                hold.add(&held.author, held.row.payload.len());
            }
        }
        if let Some(hold) = remaining {
            hold.save(peer, &mut self.room.outbox);
            self.room.federation.held.holds.insert(peer.clone(), hold);
        }
        self.room.federation.held.forget_idle_erasures(&mut self.room.outbox);
        for author in heard {
            self.sender().report_unheard(peer, &author, Outcome::Published);
        }
    }

    fn publish_held_message(&mut self, peer: &BareJid, HeldMessage { row, stanza, .. }: &HeldMessage) {
        let (Some(mut fmuc), Ok(from)) = (Fmuc::read(&stanza.content), peer.with_resource_str(&row.nick)) else {
            return;
        };
        fmuc.t = Some(row.sent_at);
        // Without a delay element, the message would add its author as an occupant.
        let mut content = stanza.content.clone();
        if wire::delay_stamp(&content).is_none() {
            content.push(delay(peer.as_str(), row.sent_at));
        }
        let stanza = Stanza::new(stanza.head.clone(), content);
        self.ingest_peer_message(peer, &from.into(), &stanza, &fmuc, LogKind::Message, false);
    }
}

impl Topology<'_> {
    fn may_release(self, peer: &BareJid, domain: &str) -> bool {
        self.policy().is_allowed_peer(peer) && self.policy().may_vouch_in(peer, domain)
    }
}

impl HeldMessage {
    /// Returns `None` if the author has been erased.
    fn decode(row: LogRow, message: Message) -> Option<Self> {
        let head = Head { id: message.id, lang: message.lang, ..Head::new(MessageType::Groupchat) };
        Some(Self { author: row.jid.clone()?, stanza: Stanza::new(head, Content::parse(&message.content).ok()?), row })
    }

    fn has_id(&self, peer: &BareJid, id: &str) -> bool {
        wire::stanza_id(&self.stanza.content, peer).is_some_and(|(_, own)| *own == *id)
    }
}

/// Erases the content of the log entry of a message that is no longer held.
fn clear(row: LogRow, outbox: &mut Outbox) {
    outbox.persist(Row::UpsertLog(LogRow { payload: Payload::Waiting(None).encode(), ..row }));
}
