//! Primary-replica mode, which XEP-0289 calls master-slave.
//!
//! A replica room forwards each message to the primary room. It shows the message only when the primary *reflects* it,
//! that is, sends it back. All sites therefore show messages in the order of the primary's log. Joins, leaves and
//! nickname changes do not wait for the primary.
//!
//! A pending message is stored in the room log, hidden from clients, until it is reflected. It is resent after an
//! outage or a restart, and the primary detects duplicates by their id.

mod persistence;
mod reflection;

use std::collections::VecDeque;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{Event, Fmuc, Loss, ReadId, Site, wire};
use warren_model::files::FileId;
use warren_model::{FmucKeyRow, LogKind, LogRow, Now, OutagePolicy, Row, Seq, UnixMs};
use warren_xmpp::{Condition, El, ErrorType, MessageType, Stanza, StanzaWriter, ns};

use super::{Sequence, SequenceSender};
use crate::feature::{self, message};
use crate::federation::attachments::{self, FileSource};
use crate::federation::{Peering, Topology};
use crate::ids::MessageDigest;
use crate::render::delay;
use crate::state::{Delivery, Nick, Occupants, RoomInfo, has_elapsed};

pub(super) use reflection::{file_source, is_reflected_or_restored, is_reordered_subject, reflected_stanza_id};

/// The maximum number of messages that wait for the primary room to reflect them (send them back).
const MAX_PENDING_MESSAGES: usize = 1000;
/// The maximum number of messages that are remembered after the primary failed to reflect them in time.
const MAX_TIMED_OUT_MESSAGES: usize = 100;
/// How long a message may wait for the primary to reflect it, as a multiple of the `ackTimeout` configured for that
/// peer.
const REFLECTION_TIMEOUT_FACTOR: u32 = 3;

const PRIMARY_UNREACHABLE: &str = "the primary site of this room is unreachable: try again later";
const DELIVERY_UNCONFIRMED: &str =
    "the primary site of this room has not confirmed this message: it will appear later if it was delivered";
const REJECTED_BY_PRIMARY: &str = "the primary site of this room does not accept your messages";

/// The messages that a replica holds back until the primary room reflects them (sends them back), oldest first.
#[derive(Clone, Debug, Default)]
pub(in crate::federation) struct ReplicaQueue {
    pending: VecDeque<PendingMessage>,
    /// Messages that were not reflected in time, but may have reached the primary.
    timed_out: VecDeque<PendingMessage>,
    /// The id of the store query that reloads the pending messages after the room is loaded, or `None` once it has
    /// finished. New messages are not sent to the primary until then.
    recovery_read: Option<ReadId>,
    /// The position of the oldest pending message, as last written to the store.
    recorded_oldest: Option<Seq>,
    /// The id of the last message sent to the primary since this room last joined it. The next message names it as its
    /// predecessor.
    last_sent_id: Option<Box<str>>,
}

#[derive(Clone, Debug)]
struct PendingMessage {
    stanza: Stanza,
    kind: LogKind,
    user: Jid,
    nick: Nick,
    /// The downstream replica that forwarded the message, or `None` if its author is local.
    downstream: Option<BareJid>,
    /// The room that issued the stanza-id `id`.
    origin: BareJid,
    id: Box<str>,
    /// Identifies a local author's repeats of the message.
    digest: Option<MessageDigest>,
    queued_at: Now,
    sent_at: Option<Duration>,
    /// The hidden log entry that stores the message while it is pending. `None` for a message from a downstream
    /// replica, because that replica stores the message.
    row: Option<LogRow>,
}

impl ReplicaQueue {
    fn is_full(&self) -> bool {
        self.pending.len() >= MAX_PENDING_MESSAGES
    }

    /// Discards the timed-out messages of `user`. Returns whether other messages of the user are still pending.
    pub(in crate::federation) fn forget_timed_out(&mut self, user: &BareJid) -> bool {
        self.timed_out.retain(|message| message.user.to_bare() != *user);
        self.pending.iter().any(|message| message.user.to_bare() == *user)
    }

    /// Whether a message with this file awaits its reflection.
    pub(in crate::federation) fn has_file(&self, site: &Site, id: FileId) -> bool {
        self.pending.iter().chain(&self.timed_out).any(|message| {
            message.file_source().files(site, Some(&message.user), &message.stanza.content, message.kind).contains(&id)
        })
    }

    /// The position of the pending message with this stanza-id.
    fn position(&self, origin: &BareJid, id: &str) -> Option<usize> {
        self.pending.iter().position(|message| message.has_id(origin, id))
    }

    /// Removes the oldest pending message that matches.
    fn take_pending(&mut self, matches: impl Fn(&PendingMessage) -> bool) -> Option<PendingMessage> {
        self.pending.remove(self.pending.iter().position(matches)?)
    }

    /// Removes the oldest timed-out message that matches.
    fn take_timed_out(&mut self, matches: impl Fn(&PendingMessage) -> bool) -> Option<PendingMessage> {
        self.timed_out.remove(self.timed_out.iter().position(matches)?)
    }

    /// The time at which the oldest pending message will have waited for `timeout`.
    fn expiry(&self, timeout: Duration) -> Option<Duration> {
        self.pending.front().map(|message| message.queued_at.mono + timeout)
    }

    /// Queues a message that was recovered from the store after the room was loaded. It is inserted before the first
    /// unsent message, because newer messages stay unsent until the recovery completes.
    fn insert_recovered(&mut self, message: PendingMessage) {
        let at = self.pending.iter().position(|other| other.sent_at.is_none()).unwrap_or(self.pending.len());
        self.pending.insert(at, message);
    }
}

impl PendingMessage {
    fn has_id(&self, origin: &BareJid, id: &str) -> bool {
        self.origin == *origin && *self.id == *id
    }

    fn file_source(&self) -> FileSource {
        let Some(room) = self.downstream.clone() else { return FileSource::Uploads };
        FileSource::Peer { room, announced: Fmuc::read(&self.stanza.content).unwrap_or_default().attachments }
    }
}

impl Sequence<'_> {
    /// Queues a local occupant's message for the primary.
    pub(crate) fn forward_to_primary(&mut self, mut stanza: Stanza, user: &Jid, nick: &Nick, kind: LogKind) {
        let id = self.room.info.keys().replica_id(self.room.info.epoch(), self.room.log.head().next());
        stanza.head.id.get_or_insert_with(|| format!("w-{id}").into());
        let (user, nick, origin, queued_at) = (user.clone(), nick.clone(), self.room.info.jid().clone(), self.now);
        let mut message = PendingMessage {
            digest: feature::repeats::digest(self.room, &user, &stanza.head, &stanza.content),
            stanza,
            kind,
            user,
            nick,
            downstream: None,
            origin,
            id,
            queued_at,
            sent_at: None,
            row: None,
        };
        if self.room.federation.replica.merge_repeat(&message, &mut self.room.outbox) {
            return;
        }
        if !self.topology().refuses_new_messages() {
            self.room.federation.replica.retry_timed_out(&mut message, &mut self.room.outbox);
        }
        self.enqueue_for_primary(message);
    }

    /// Queues a message from a downstream replica for the primary.
    pub(super) fn forward_from_downstream_replica(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
    ) {
        let stanza_id =
            wire::stanza_id(&stanza.content, peer).filter(|(origin, _)| self.policy().may_relay_ids_of(peer, origin));
        let (Some((origin, id)), Some(user)) = (stanza_id, fmuc.from.clone()) else { return };
        let Some(nick) = self.resolve_remote_author(peer, from, stanza, fmuc, kind, false) else {
            return self.sender().reject_forwarded_message(peer, stanza, fmuc);
        };
        let (stanza, downstream, queued_at) = (stanza.clone(), Some(peer.clone()), self.now);
        self.enqueue_for_primary(PendingMessage {
            stanza,
            kind,
            user,
            nick,
            downstream,
            origin,
            id,
            digest: None,
            queued_at,
            sent_at: None,
            row: None,
        });
    }

    fn enqueue_for_primary(&mut self, mut message: PendingMessage) {
        let can_forward = self.topology().can_forward_to_primary();
        // The message may already be queued, because a downstream replica resends messages that have not come back to
        // it.
        let duplicate = self.room.federation.replica.position(&message.origin, &message.id);
        if self.topology().refuses_new_messages() {
            // Drop the queued copy too, or it could appear after its author's next message.
            duplicate.and_then(|at| self.room.federation.replica.pending.remove(at));
            return self.sender().reject_pending_message(
                &message,
                ErrorType::Wait,
                Condition::RemoteServerTimeout,
                PRIMARY_UNREACHABLE,
            );
        }
        if can_forward && duplicate.is_some() {
            return;
        }
        // A newly loaded room reloads its pending messages from the store, and must send them before this one. Until
        // they are loaded, queue this message even if the primary is unreachable.
        let must_queue = can_forward || self.room.federation.replica.recovery_read.is_some();
        if must_queue && message.downstream.is_none() {
            message.row = Some(self.persist_pending_message(&message));
        }
        self.room.federation.replica.pending.push_back(message);
        if !must_queue {
            return self.publish_pending_locally();
        }
        self.sender().flush_to_primary(false);
    }

    /// Shows all pending messages to the occupants without waiting for the primary to confirm them. The primary
    /// receives them later, when the two rooms exchange their missed entries.
    pub(in crate::federation) fn publish_pending_locally(&mut self) {
        for message in std::mem::take(&mut self.room.federation.replica.pending) {
            self.publish_pending_message(message);
        }
    }

    /// Whether `message` is a subject that has waited for the primary, which keeps the newer subject of this room.
    fn is_superseded_subject(&self, message: &PendingMessage) -> bool {
        message.kind == LogKind::Subject
            && message.row.is_some()
            && self.room.log.subject().is_some_and(|current| current.row.sent_at > message.queued_at.wall)
    }

    fn publish_pending_message(&mut self, message: PendingMessage) {
        if self.is_superseded_subject(&message) {
            let condition = Condition::RemoteServerTimeout;
            return self.sender().reject_pending_message(&message, ErrorType::Wait, condition, DELIVERY_UNCONFIRMED);
        }
        let PendingMessage { stanza, kind, user, nick, downstream, id, row, queued_at, .. } = message;
        // The primary may have logged the message while it was pending, so it keeps its time. A subject needs that time
        // to lose against any subject that has replaced it there.
        let sent_at = (row.is_some() || kind == LogKind::Subject).then_some(queued_at.wall);
        persistence::clear_pending_row(&mut self.room.outbox, row);
        if let Some(downstream) = downstream {
            let from = stanza.head.from.clone().unwrap_or_else(|| user.clone());
            let Fmuc { attachments, t, written_at, .. } = Fmuc::read(&stanza.content).unwrap_or_default();
            let fmuc = Fmuc { from: Some(user), attachments, t, written_at, ..Fmuc::default() };
            return self.ingest_peer_message(&downstream, &from, &stanza, &fmuc, kind, false);
        }
        let nick = current_nick_of(&self.room.occupants, None, &user).unwrap_or(nick);
        let known = message::Precomputed { stanza_id: Some(id.clone()), sent_at, digest: None };
        let logged = message::log_local_message(self.room, (&stanza.head, &stanza.content), &user, &nick, kind, known);
        let (origin, row) = (self.room.info.jid().clone(), &logged.row);
        self.room.outbox.persist(Row::FmucKey(FmucKeyRow { origin, id, digest: 0, seq: row.seq, at: row.at }));
        message::publish(self.room, &logged, &stanza.content);
    }

    pub(in crate::federation) fn replica_tick(&mut self) {
        let ((resync_timeout, timeout), now) = (replica_timeouts(&self.room.info), self.now.mono);
        while self.room.federation.replica.expiry(timeout).is_some_and(|at| at <= now) {
            if self.room.info.outage_policy() != Some(OutagePolicy::Refuse) {
                self.publish_pending_locally();
            } else if let Some(message) = self.room.federation.replica.pending.pop_front() {
                self.sender().send_error_to_author(
                    &message,
                    ErrorType::Wait,
                    Condition::RemoteServerTimeout,
                    DELIVERY_UNCONFIRMED,
                );
                self.room.federation.replica.mark_timed_out(message, &mut self.room.outbox);
            }
        }
        if let Some((peer, _)) = oldest_unreflected(self.topology(), &self.room.delivery)
            .filter(|(_, since)| has_elapsed(*since, resync_timeout, now))
        {
            self.room.joins().drive_peering(&peer, Event::Lost(Loss::Timeout));
        }
    }
}

impl SequenceSender<'_> {
    /// Sends the unsent pending messages to the primary. With `resend`, sends all pending messages. Does nothing while
    /// the primary is disconnected, or while this room is still resending the log entries that the primary missed.
    fn flush_to_primary(&mut self, resend: bool) {
        let state = &self.room.federation;
        let primary = state.peers().find(|peer| self.topology().is_primary(peer) && state.is_up(peer)).cloned();
        if let Some(primary) = primary.filter(|peer| !self.room.delivery.is_syncing(peer)) {
            self.send_pending_messages(&primary, resend);
        }
    }

    /// Sends the unsent pending messages to `primary`. With `resend`, also sends the pending messages that were sent
    /// before.
    pub(super) fn send_pending_messages(&mut self, primary: &BareJid, resend: bool) {
        if !self.topology().is_primary(primary) || self.room.federation.replica.recovery_read.is_some() {
            return;
        }
        let warren = self.room.federation.is_warren(primary);
        let mut last = self.room.federation.replica.last_sent_id.take().filter(|_| !resend);
        let mut pending = std::mem::take(&mut self.room.federation.replica.pending);
        for message in pending.iter_mut().filter(|message| resend || message.sent_at.is_none()) {
            // Peers identify an occupant with several clients by the JID of the first one.
            let author =
                self.room.occupants.by_jid(&message.user).map_or(&message.user, |occupant| &occupant.sessions[0].jid);
            let mut fmuc = wire::user_element(author);
            let previous_id = last.replace(message.id.clone());
            if warren {
                let (time, corrected) = self.times_for_primary(primary, message);
                let s = El::ns("s", ns::WARREN_FMUC)
                    .attr_opt("p", previous_id)
                    .attr_opt("t", time.map(|time| time.to_string()));
                fmuc = fmuc.child(s).children(corrected.map(wire::written_element));
            }
            let content =
                message.stanza.content.filter(|child| child.ns != ns::FMUC && !child.is("stanza-id", ns::SID));
            let files = message.file_source().files(self.room.info.site(), Some(&message.user), &content, message.kind);
            let now = self.room.outbox.now().wall;
            let (content, fmuc) =
                attachments::content_for_peer(self.topology(), now, primary, content.bytes(), &files, fmuc);
            let mut writer = StanzaWriter::new(MessageType::Groupchat)
                .from(self.room.info.occupant_jid(&message.nick))
                .id(message.stanza.head.id.as_deref())
                .lang(message.stanza.head.lang.as_deref())
                .raw(&content)
                .el(fmuc)
                .el(El::ns("stanza-id", ns::SID).attr("by", message.origin.as_str()).attr("id", &*message.id));
            // Mark the message as delayed if it is being resent or its author has left. Without a delay element, the
            // primary would assume that the author is present, and would add the author as an occupant again.
            if message.sent_at.is_some()
                || current_nick_of(self.room.occupants, message.downstream.as_ref(), &message.user).is_none()
            {
                writer = writer.el(delay(self.room.info.jid().as_str(), message.queued_at.wall));
            }
            let bytes = writer.finish().to(&Jid::from(primary.clone()));
            self.room.outbox.send_to_peer(primary, bytes);
            message.sent_at = Some(self.now.mono);
        }
        (self.room.federation.replica.pending, self.room.federation.replica.last_sent_id) = (pending, last);
    }

    /// The time at which the author's room received `message`, and that time on this site's clock if the two differ.
    /// Every copy carries them, so a primary whose store has lost the first copy logs the next with the same time.
    ///
    /// Both are `None` for a subject, because the primary orders new subjects by their arrival. They are also `None` for
    /// other software, which cannot correct a wrong clock.
    fn times_for_primary(&self, primary: &BareJid, message: &PendingMessage) -> (Option<UnixMs>, Option<UnixMs>) {
        if message.kind == LogKind::Subject || !self.room.federation.is_warren(primary) {
            return (None, None);
        }
        let Some(downstream) = &message.downstream else { return (Some(message.queued_at.wall), None) };
        let fmuc = Fmuc::read(&message.stanza.content).unwrap_or_default();
        (fmuc.t, self.topology().local_written_at(downstream, &fmuc, self.now.wall))
    }

    /// Discards a pending message and sends its author an error.
    fn reject_pending_message(
        &mut self,
        message: &PendingMessage,
        kind: ErrorType,
        condition: Condition,
        text: &'static str,
    ) {
        persistence::clear_pending_row(self.room.outbox, message.row.clone());
        self.send_error_to_author(message, kind, condition, text);
    }

    fn send_error_to_author(
        &mut self,
        message: &PendingMessage,
        kind: ErrorType,
        condition: Condition,
        text: &'static str,
    ) {
        match &message.downstream {
            None => self.room.outbox.refuse(&message.stanza.head, kind, condition, text),
            Some(_) => self.refuse_remote_message(&message.stanza, &message.user, (kind, condition, text)),
        }
    }

    /// Handles a message whose author is not allowed to send to this room. If a replica forwarded the message, sends it
    /// an error, because it is waiting for the message to come back. Other peers get no response.
    pub(super) fn reject_forwarded_message(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        if let Some(user) = fmuc.from.as_ref().filter(|_| self.room.federation.is_forwarded_by_replica(peer, fmuc)) {
            self.refuse_remote_message(stanza, user, (ErrorType::Auth, Condition::Forbidden, REJECTED_BY_PRIMARY));
        }
    }
}

impl Topology<'_> {
    fn can_forward_to_primary(self) -> bool {
        self.is_primary_reachable() && !self.state.replica.is_full()
    }

    /// Whether this replica would refuse a message now, because of its outage policy.
    pub(crate) fn refuses_new_messages(self) -> bool {
        !self.can_forward_to_primary() && self.info.outage_policy() == Some(OutagePolicy::Refuse)
    }
}

fn current_nick_of(occupants: &Occupants, downstream: Option<&BareJid>, user: &Jid) -> Option<Nick> {
    match downstream {
        None => occupants.nick_of(user).cloned(),
        Some(downstream) => occupants.by_peer_jid(downstream, user).map(|occupant| occupant.nick.clone()),
    }
}

/// Returns two timeouts for a message that the primary room has not sent back. After the first, the replica assumes
/// that the connection is lost and joins the primary again. After the second, it stops waiting for the message.
fn replica_timeouts(info: &RoomInfo) -> (Duration, Duration) {
    let policy = info.policy();
    let primary = policy.uplink_candidates().next();
    let timeout = primary.map_or_default(|peer| policy.peer_timers(peer).ack_timeout);
    (timeout, timeout * REFLECTION_TIMEOUT_FACTOR)
}

/// Finds the oldest message that the primary room has not sent back yet. Returns the primary's address and the time
/// from which its silence counts.
///
/// Returns `None` if that message is a subject, which may never come back because the primary can drop it in favour of
/// a later one. Also returns `None` while missed log entries are being resent to the primary, because pending messages
/// are sent only afterwards.
fn oldest_unreflected(topology: Topology<'_>, delivery: &Delivery) -> Option<(BareJid, Duration)> {
    let since = topology.state.replica.pending.front().filter(|message| message.kind == LogKind::Message)?.sent_at?;
    let is_live_primary = |(peer, peering): &(&BareJid, &Peering)| {
        topology.is_primary(peer) && peering.is_warren() && topology.state.is_up(peer) && !delivery.is_syncing(peer)
    };
    let (peer, peering) = topology.state.peerings().find(is_live_primary)?;
    Some((peer.clone(), peering.silent_since(since, topology.policy().peer_timers(peer))))
}

pub(in crate::federation) fn replica_deadline(topology: Topology<'_>, delivery: &Delivery) -> Option<Duration> {
    let (resync_timeout, timeout) = replica_timeouts(topology.info);
    let expiry = topology.state.replica.expiry(timeout);
    expiry.into_iter().chain(oldest_unreflected(topology, delivery).map(|(_, since)| since + resync_timeout)).min()
}
