//! Sends early copies to a peer for which older messages are waiting. A window of unanswered copies keeps a flood out
//! of the link's queue.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{EarlyOffer, EarlySignal, ReadId, Record, wire};
use warren_model::{PeeringState, Query, QueryResult, RoomInstance, Seq};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{El, ns};

use super::Candidate;
use super::arrivals::MAX_ARRIVALS;
use super::candidates::Priority;
use crate::feature::acknowledgement::MAX_ACKNOWLEDGEMENT_BYTES;
use crate::feature::alert::Alerts;
use crate::federation::sequence::SequenceSender;
use crate::federation::{FederationState, Peering, render};
use crate::payload::Payload;
use crate::reader::Reader;
use crate::state::DecodedRow;

/// The unanswered early copies of one priority.
const WINDOW_COPIES: usize = 16;
/// The same for live chat on a slow link, where a new message waits for these copies.
const SLOW_LIVE_WINDOW_COPIES: usize = 4;
/// On a slow link, the unanswered copies of alerts fill their window at this size, and so do those of their ends.
const SLOW_WINDOW_BYTES: usize = 4 << 10;
/// If more live messages wait for the window, all but the newest join the backlog.
const MAX_LIVE_QUEUE: usize = 16;
/// Passing fewer stanzas does not justify a second copy, except of an urgent message on a slow link.
const MIN_PASSED_STANZAS: usize = 4;
/// A peer that keeps up acknowledges before this many stanzas, or this time, have passed.
const MAX_HEALTHY_UNACKED: usize = 96;
const MAX_HEALTHY_ACK_DELAY: Duration = Duration::from_secs(45);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// The copy is in transit, lost or refused.
    Tried,
    Stored,
    /// The sequence has named the stored copy. A resync forgets this, in case the peer has lost that copy.
    Named,
}

#[derive(Clone, Debug)]
struct Unanswered {
    seq: Seq,
    id: Box<str>,
    priority: Priority,
    bytes: usize,
    since: Duration,
    /// Set while the message is being read from the store.
    read: Option<ReadId>,
}

/// The early copies that one peer was sent.
#[derive(Clone, Debug, Default)]
pub(in crate::federation) struct EarlyCopies {
    offer: Option<EarlyOffer>,
    /// The peer is a replica. It gets the early copies in this room's log as sequenced stanzas, and no others.
    pub(super) in_sequence: bool,
    session: Option<RoomInstance>,
    /// The range of positions that the peer lacked at the last sync.
    backlog_after: Seq,
    backlog_through: Seq,
    /// Ordinary messages up to this position belong to the backlog.
    live_after: Seq,
    progress: BTreeMap<Seq, Progress>,
    unanswered: Vec<Unanswered>,
}

impl EarlyCopies {
    pub(super) fn negotiate(&mut self, offer: Option<EarlyOffer>, session: Option<RoomInstance>) {
        let is_same_room = offer.is_some() && session == self.session;
        self.progress.retain(|_, progress| is_same_room && *progress == Progress::Stored);
        self.unanswered.clear();
        self.offer = offer;
        self.session = session;
        // Nothing goes early until the peer's position is known.
        self.backlog_after = Seq(u64::MAX);
    }

    /// Whether the peer has confirmed that it has stored an early copy of the message at `seq`.
    pub(in crate::federation) fn is_stored(&self, seq: Seq) -> bool {
        self.progress.get(&seq).is_some_and(|progress| *progress != Progress::Tried)
    }

    pub(super) fn record_named(&mut self, seq: Seq) {
        self.progress.insert(seq, Progress::Named);
    }
}

impl FederationState {
    /// Whether a message that pages, or the end of an alert, has reached the peer neither early nor in sequence.
    pub(in crate::federation) fn has_urgent_message_for(
        &self,
        peer: &BareJid,
        peering: &Peering,
        alerts: &Alerts,
    ) -> bool {
        let priorities = [Priority::Urgent, Priority::Acknowledgement, Priority::Alert];
        priorities.into_iter().flat_map(|priority| self.early.with_priority(priority)).any(|(seq, candidate)| {
            candidate.ingress.as_ref() != Some(peer)
                && candidate.turn.is_none_or(|turn| turn > peering.row().tx_acked)
                && !peering.parts.early.is_stored(*seq)
                && !alerts.have_ended(&candidate.alerts)
        })
    }
}

pub(in crate::federation) fn accepts_early_copies(peering: &Peering) -> bool {
    peering.is_warren() && peering.parts.early.offer.is_some()
}

impl SequenceSender<'_> {
    pub(super) fn is_live_first(&self, peer: &BareJid) -> bool {
        let offer = self.room.federation.peering(peer).and_then(|peering| peering.parts.early.offer);
        offer.is_some_and(|offer| offer == EarlyOffer::All || self.topology().prefers_live_first(peer))
    }

    /// Called in a sync, when the room has started to send the entries that the peer lacks.
    pub(in crate::federation) fn start_early_copies(&mut self, peer: &BareJid) {
        let head = self.room.log.head();
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        peering.parts.early.backlog_after = self.room.delivery.sent_to_peer_through(peer).unwrap_or(head);
        peering.parts.early.backlog_through = head;
        peering.parts.early.live_after = head;
        self.send_early_copies(peer);
    }

    pub(in crate::federation) fn handle_early_receipt(&mut self, peer: &BareJid, id: &str, is_stored: bool) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        let copies = &mut peering.parts.early;
        let Some(at) = copies.unanswered.iter().position(|copy| *copy.id == *id) else { return };
        // The peer is still working through the copies, so the sequence behind them is not lost.
        peering.receive.record_catch_up(self.now.mono);
        let Unanswered { seq, id, priority, .. } = copies.unanswered.remove(at);
        if is_stored {
            copies.progress.insert(seq, Progress::Stored);
            if matches!(priority, Priority::Acknowledgement | Priority::Alert) {
                self.shorten_queued_turn(peer, seq, id);
            }
        }
        self.send_early_copies(peer);
    }

    /// Keeps a storm from crossing a slow link twice, if its entries were queued before the peer stored their copies.
    fn shorten_queued_turn(&mut self, peer: &BareJid, seq: Seq, id: Box<str>) {
        let Some(turn) = self.room.federation.early.candidate(seq).and_then(|candidate| candidate.turn) else { return };
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if turn <= peering.row().tx_acked || peering.send.unacknowledged_entries().any(|(sent, _)| sent == turn) {
            // A peer that is restored later lacks the copy, and needs it again.
            peering.parts.early.record_named(seq);
            if self.room.info.has_slow_link(peer) {
                self.replace_with_turn(peer, id);
            }
        }
    }

    /// Whether the peer can be sent early copies of this priority now.
    fn is_open_for_copies(&self, peer: &BareJid, priority: Priority) -> bool {
        match self.room.federation.peering_state(peer) {
            Some(PeeringState::Up) => true,
            // On a slow link, the response to the join may wait behind other traffic in the opposite direction. A room
            // that has failed over sends its messages to the other upstream room.
            Some(PeeringState::Joining | PeeringState::Syncing) => {
                priority != Priority::Live
                    && self.room.info.has_slow_link(peer)
                    && self.room.delivery.path_is_up(peer.domain().as_str())
                    && self.topology().path_to_root().first().is_none_or(|upstream| upstream == peer)
            }
            _ => false,
        }
    }

    /// Fills the peer's windows.
    pub(in crate::federation) fn send_early_copies(&mut self, peer: &BareJid) {
        if !self.is_open_for_copies(peer, Priority::Urgent) || !self.topology().supports_overtaking() {
            return;
        }
        let timeout = self.policy().peer_timers(peer).ack_timeout;
        let Some(peering) = self.room.federation.peering_mut(peer).filter(|it| accepts_early_copies(it)) else {
            return;
        };
        peering.parts.early.unanswered.retain(|copy| self.now.mono < copy.since + timeout);
        self.prune_early_progress(peer);
        for priority in [Priority::Urgent, Priority::Acknowledgement, Priority::Alert, Priority::Live] {
            for copy in self.select_candidates(peer, priority) {
                self.begin_early_copy(peer, copy);
            }
        }
    }

    /// Keeps the progress of a candidate until the peer has acknowledged its turn, which can outlast the record of its
    /// arrival. Otherwise, each receipt would cause another copy.
    fn prune_early_progress(&mut self, peer: &BareJid) {
        let Some(peering) = self.room.federation.peering(peer) else { return };
        let early = &self.room.federation.early;
        let acked = peering.row().tx_acked;
        let needed_from = early.arrivals.oldest().map_or(acked, |(seq, _)| seq.min(acked));
        let excess = peering.parts.early.progress.len().saturating_sub(MAX_ARRIVALS);
        let mut obsolete = Vec::new();
        for &seq in peering.parts.early.progress.keys() {
            if seq >= needed_from && obsolete.len() >= excess {
                break;
            }
            if early.candidate(seq).is_none_or(|it| it.turn.is_some_and(|turn| turn <= acked)) {
                obsolete.push(seq);
            }
        }
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        for seq in obsolete {
            peering.parts.early.progress.remove(&seq);
        }
    }

    fn select_candidates(&mut self, peer: &BareJid, priority: Priority) -> Vec<Unanswered> {
        let Some(peering) = self.room.federation.peering(peer) else { return Vec::new() };
        let copies = &peering.parts.early;
        let is_slow_chat = priority == Priority::Live && self.room.info.has_slow_link(peer);
        let window = if is_slow_chat { SLOW_LIVE_WINDOW_COPIES } else { WINDOW_COPIES };
        let unanswered = copies.unanswered.iter().filter(|copy| copy.priority == priority);
        let free = window.saturating_sub(unanswered.clone().count());
        let has_byte_window =
            matches!(priority, Priority::Acknowledgement | Priority::Alert) && self.room.info.has_slow_link(peer);
        let mut bytes: usize = unanswered.map(|copy| copy.bytes).sum();
        if free == 0 || !self.is_open_for_copies(peer, priority) {
            return Vec::new();
        }
        let early = &self.room.federation.early;
        let is_syncing = peering.state() == PeeringState::Syncing;
        let position =
            peering.row().tx_acked.max(if is_syncing { peering.send.resync_after() } else { copies.backlog_after });
        let is_delivered = |it: &Candidate| {
            self.room.federation.came_from(it.ingress.as_ref(), peer) || it.turn.is_some_and(|at| at <= position)
        };
        let peer_has = |seq: Seq| copies.is_stored(seq) || early.candidate(seq).is_some_and(is_delivered);
        let is_live_first = self.is_live_first(peer);
        let would_wait = |seq: Seq, candidate: &Candidate| {
            // A message that has overtaken on an earlier link would otherwise wait here for that link's backlog.
            let Some(turn) = candidate.turn else { return early.arrivals.get(seq).is_some() };
            let may_pass = priority != Priority::Live || is_live_first && seq > copies.live_after;
            may_pass && self.has_backlog_before(peer, peering, turn, priority)
        };
        let due: Vec<_> = early
            .with_priority(priority)
            .filter(|(seq, candidate)| !is_delivered(candidate) && !copies.progress.contains_key(*seq))
            .filter(|(seq, _)| self.room.permits().may_have_position(peer, **seq))
            .filter(|(seq, candidate)| candidate.follows.is_none_or(peer_has) && would_wait(**seq, candidate))
            .filter(|(_, candidate)| !self.room.alerts.have_ended(&candidate.alerts))
            .take(if priority == Priority::Live { usize::MAX } else { free })
            .take_while(|(_, candidate)| {
                let is_open = !has_byte_window || bytes < SLOW_WINDOW_BYTES;
                bytes += candidate.bytes;
                is_open
            })
            .map(|(seq, it)| Unanswered {
                seq: *seq,
                id: it.id.clone(),
                priority,
                bytes: it.bytes,
                since: self.now.mono,
                read: None,
            })
            .collect();
        let is_overloaded = priority == Priority::Live && due.len() > MAX_LIVE_QUEUE;
        let skipped = if is_overloaded { due.len().saturating_sub(free) } else { 0 };
        if let Some(last_skipped) = due[..skipped].last()
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.parts.early.live_after = peering.parts.early.live_after.max(last_skipped.seq);
        }
        due.into_iter().skip(skipped).take(free).collect()
    }

    /// Whether entries before the position `turn` are waiting, in the store or in the link's queue.
    fn has_backlog_before(&self, peer: &BareJid, peering: &Peering, turn: Seq, priority: Priority) -> bool {
        let is_catching_up = self.room.delivery.sent_to_peer_through(peer).is_some_and(|sent| sent.next() < turn);
        if is_catching_up || peering.state() != PeeringState::Up {
            return true;
        }
        let mut ahead = peering.send.unacknowledged_entries().take_while(|(seq, _)| *seq < turn);
        if priority == Priority::Urgent {
            let needed = if self.room.info.has_slow_link(peer) { 1 } else { MIN_PASSED_STANZAS };
            return ahead.nth(needed - 1).is_some();
        }
        let alike = |seq: Seq| self.room.federation.early.candidate(seq).filter(|it| it.priority == priority);
        if priority == Priority::Acknowledgement {
            // Otherwise, the responses to one message would travel twice on an idle link.
            let is_response = |seq: Seq| alike(seq).is_some_and(|it| it.bytes <= MAX_ACKNOWLEDGEMENT_BYTES);
            return ahead.filter(|(seq, _)| !is_response(*seq)).nth(MIN_PASSED_STANZAS - 1).is_some();
        }
        if priority == Priority::Alert {
            // The first parts of one change do not pass each other, for the same reason.
            let is_slow = self.room.info.has_slow_link(peer);
            return ahead
                .zip(1..)
                .any(|((seq, _), passed)| passed == MIN_PASSED_STANZAS || is_slow && alike(seq).is_none());
        }
        // Second copies do not count. They would otherwise sustain the queue that justifies them.
        let mut ahead = ahead.filter(|(seq, _)| !peering.parts.early.progress.contains_key(seq)).peekable();
        let is_overdue = ahead.peek().is_some_and(|(seq, sent_at)| {
            *seq <= peering.parts.early.backlog_through || *sent_at + MAX_HEALTHY_ACK_DELAY < self.now.mono
        });
        let needed = if is_overdue { MIN_PASSED_STANZAS } else { MAX_HEALTHY_UNACKED };
        ahead.nth(needed - 1).is_some()
    }

    fn begin_early_copy(&mut self, peer: &BareJid, mut copy: Unanswered) {
        let Unanswered { seq, priority, .. } = copy;
        let recent = self.recent_message(seq);
        let Some(copies) = self.room.federation.peering_mut(peer).map(|peering| &mut peering.parts.early) else {
            return;
        };
        // A message from memory must not pass an earlier one that is being read.
        let recent = if copies.unanswered.iter().any(|earlier| earlier.read.is_some()) { None } else { recent };
        if recent.is_none() {
            let query = Query::Page { room: self.room.info.id(), after: Seq(seq.0.saturating_sub(1)), max: 1 };
            copy.read = Some(self.room.outbox.query_store(Reader::EarlyCopies, query));
        }
        copies.progress.insert(seq, Progress::Tried);
        copies.unanswered.push(copy);
        if let Some(logged) = recent {
            self.send_early_copy(peer, &logged, priority);
        }
    }

    pub(crate) fn on_candidate_read(&mut self, read: ReadId, answer: &mut QueryResult) {
        let found = self.room.federation.peerings_mut().find_map(|(peer, peering)| {
            let copy = peering.parts.early.unanswered.iter_mut().find(|copy| copy.read == Some(read))?;
            copy.read = None;
            Some((peer.clone(), copy.clone()))
        });
        let Some((peer, copy)) = found else { return };
        let row = if let QueryResult::Log(rows) = answer { rows.pop() } else { None };
        let logged = row.filter(|row| row.seq == copy.seq).and_then(DecodedRow::decode);
        let is_sent = self.is_open_for_copies(&peer, copy.priority)
            && logged.is_some_and(|logged| self.send_early_copy(&peer, &logged, copy.priority));
        if !is_sent {
            self.handle_early_receipt(&peer, &copy.id, false);
        }
    }

    /// Returns false if the message has been retracted, or if the peer may not have it.
    fn send_early_copy(&mut self, peer: &BareJid, logged: &DecodedRow, priority: Priority) -> bool {
        let Payload::Message(message) = &logged.payload else { return false };
        if message.retracted.is_some() {
            return false;
        }
        let Some(permit) = self.room.permits().for_row(peer, logged) else { return false };
        let info = self.room.info;
        let durable = &mut self.room.federation.early.durable;
        if durable.sent_through < logged.row.seq {
            durable.sent_through = logged.row.seq;
            durable.save(info.jid(), self.room.outbox);
        }
        let author = render::author_jid(info, self.room.occupants, logged);
        let fmuc = wire::user_element(&author.unwrap_or_else(|| Jid::from(info.jid().clone())))
            .child(El::ns("s", ns::WARREN_FMUC).attr("t", logged.row.sent_at.to_string()))
            .child(EarlySignal::Copy.to_element())
            .children(self.ended_element(peer, logged))
            .children(self.room.offers().require_offer(peer));
        let is_late =
            self.room.federation.peering(peer).is_some_and(|it| logged.row.seq <= it.parts.early.backlog_through);
        let class = match priority {
            Priority::Urgent => PeerClass::Urgent,
            Priority::Acknowledgement | Priority::Alert => PeerClass::Alert,
            Priority::Live => PeerClass::Live,
        };
        let bytes = render::message(self.topology(), self.room.outbox.now().wall, &permit, message, fmuc, is_late);
        self.room.outbox.send_to_peer_as(peer, class, bytes);
        true
    }
}
