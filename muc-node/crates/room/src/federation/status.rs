//! Where is a message stored, and which sites are unreachable?
//!
//! The delivery status is a [`PeerFeature`] that changes only the [`DeliveryStatus`]. [`Health`] borrows the whole room
//! in order to post notices about [`Outages`], and [`HealthSender`] reports the state of the peerings to the node.
//!
//! The status may lag, but never claims too much. For a direct peer, the room derives a watermark from
//! acknowledgements. It asks the peer about a message only if a user requests the status, and the peer relays to
//! further sites or its acknowledgement proves nothing. The peer answers in the same way, and then reports changes.
//! `docs/internals/protocol-delivery.md` specifies the exchange.
//!
//! - `messages`: the messages whose status is wanted, and those that this room has refused
//! - `files`: this site's progress with the files of those messages
//! - `routes`: combines what the peers have reported into the status of one message
//! - `review`: sends the due questions, answers and notifications
//! - `outage`: notices about outages and late messages
//! - `health`: the state of each peering, for administrators

mod files;
mod health;
mod messages;
mod outage;
mod review;
mod routes;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::status::{
    Answer, Answers, Ledger, MIN_BACKLOG_STANZAS, Progress, Question, Report, Signal, State,
};
use warren_federation::{Fmuc, ReadId, Record, wire};
use warren_model::{Direction, PeeringState, QueryResult, RecordRow, Seq};
use warren_xmpp::{El, Head, Stanza, ns};

use files::LocalFiles;
use messages::{Messages, Refusals};
use review::Schedule;
use routes::Routes;

use super::{PeerEvent, PeerFeature, SyncStart};
use crate::state::{DecodedRow, Outbox};

pub(super) use outage::Outages;
pub(crate) use outage::{OUTAGE_SETTINGS, site_states};

part!(health: struct Health, struct HealthSender);

/// A further message replaces the one that was requested first.
pub(crate) const MAX_WATCHES_PER_CLIENT: usize = 64;
const MAX_WATCHES_PER_PEER: usize = 256;
const MAX_PENDING_COMMANDS: usize = 64;
/// How long an ad-hoc command waits for the answers of other sites.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(3);

/// A message whose status a client or a peer follows.
#[derive(Debug)]
struct Watch {
    id: Box<str>,
    since: Duration,
    /// The [`Report::fingerprint`] of the last status that was sent.
    sent: Option<u64>,
}

fn add_watch(watches: &mut VecDeque<Watch>, id: &str, limit: usize, now: Duration) {
    watches.retain(|watch| *watch.id != *id);
    if watches.len() >= limit {
        watches.pop_front();
    }
    watches.push_back(Watch { id: id.into(), since: now, sent: None });
}

#[derive(Debug)]
struct PendingCommand {
    request: Head,
    id: Box<str>,
    deadline: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Asked {
    at: Duration,
    is_answered: bool,
}

/// The state for one direct peer.
#[derive(Debug, Default)]
struct PeerStatus {
    ledger: Ledger,
    progress: Progress,
    answers: Answers,
    /// This room's questions since the last sync.
    asked: BTreeMap<Box<str>, Asked>,
    next_question_at: Duration,
    /// The peer's questions since the last sync.
    watches: VecDeque<Watch>,
    next_answer_at: Duration,
    /// The version of this room's site list that the peer has.
    known_version: Option<String>,
    /// The last question for only the site list, unless the peer has announced a change since.
    list_question: Option<Asked>,
    next_list_answer_at: Duration,
    /// The peer has got an answer, and no announcement that its site list is outdated.
    relies_on_site_list: bool,
}

/// All state of the delivery status in one room.
#[derive(Debug, Default)]
pub(crate) struct DeliveryStatus {
    peers: BTreeMap<BareJid, PeerStatus>,
    messages: Messages,
    files: LocalFiles,
    refusals: Refusals,
    clients: BTreeMap<Jid, VecDeque<Watch>>,
    commands: Vec<PendingCommand>,
    schedule: Schedule,
    /// The peers whose site list has just become outdated.
    outdated_peers: Vec<BareJid>,
}

impl DeliveryStatus {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        let mut peers = BTreeMap::<_, PeerStatus>::new();
        for (peer, ledger) in Ledger::restore(rows) {
            peers.entry(peer).or_default().ledger = ledger;
        }
        for (peer, answers) in Answers::restore(rows) {
            peers.entry(peer).or_default().answers = answers;
        }
        let refusals = Refusals::restore_one(rows).unwrap_or_default();
        Self { peers, refusals, ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.schedule.due()
    }

    pub(super) fn is_reading(&self) -> bool {
        self.messages.is_reading() || self.files.is_reading()
    }

    pub(super) fn take_outdated_peers(&mut self) -> Vec<BareJid> {
        std::mem::take(&mut self.outdated_peers)
    }

    /// Called when `route` may lead to a further site. Each answer causes at most one announcement.
    fn outdate_site_lists(&mut self, route: &BareJid, now: Duration) {
        for (peer, known) in &mut self.peers {
            if peer != route && std::mem::take(&mut known.relies_on_site_list) {
                self.outdated_peers.push(peer.clone());
                self.schedule.activate(now);
            }
        }
    }

    pub(super) fn has_refused(&self, id: &str) -> bool {
        self.refusals.contains(id)
    }

    pub(super) fn forget_peer(&mut self, peer: &BareJid, outbox: &mut Outbox) {
        if self.peers.remove(peer).is_some() {
            Ledger::delete(peer, outbox);
            Answers::delete(peer, outbox);
        }
    }

    /// Updates the lookup of a message whose status was requested before it was logged.
    pub(super) fn on_logged(&mut self, logged: &DecodedRow) {
        self.messages.on_logged(logged);
    }

    /// Records that the sequence to `peer` omits the message at `seq`, so that no acknowledgement covers it.
    pub(super) fn on_omitted(&mut self, peer: &BareJid, seq: Seq) {
        if let Some(status) = self.peers.get_mut(peer) {
            status.ledger.skip_through(seq);
        }
    }
}

impl PeerFeature<'_, DeliveryStatus> {
    pub(super) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        // A sync discards the announcements of a peer that relays.
        if let PeerEvent::SyncStarted(peer, _) = event
            && (self.room.federation.has_uplink_to(peer)
                || self.state.peers.get(peer).is_none_or(|known| known.ledger.relays()))
        {
            self.state.outdate_site_lists(peer, self.now.mono);
        }
        match event {
            PeerEvent::SyncStarted(peer, sync) if self.room.federation.is_warren(peer) => self.begin_sync(peer, sync),
            PeerEvent::SyncStarted(peer, _) | PeerEvent::Removed(peer) => self.state.forget_peer(peer, self.outbox),
            // Store the watermark, because the peer can no longer be asked.
            PeerEvent::Disconnected(peer) => {
                if let Some(known) = self.state.peers.get_mut(peer) {
                    known.ledger.save_if_changed(peer, self.outbox);
                }
            }
            // Repeat the open questions, because the connection may have lost them or their answers.
            PeerEvent::Interrupted(site) => {
                for (_, known) in self.state.peers.iter_mut().filter(|(peer, _)| peer.domain().as_str() == site) {
                    known.asked.clear();
                }
            }
            PeerEvent::Reachable(_) | PeerEvent::Resumed => {}
        }
    }

    fn begin_sync(&mut self, peer: &BareJid, SyncStart { session, position, .. }: SyncStart) {
        let peers = &mut self.state.peers;
        let PeerStatus { mut ledger, mut answers, .. } = peers.remove(peer).unwrap_or_default();
        if !ledger.resume(session, position, self.room.log.head()) {
            answers = Answers::default();
            Answers::delete(peer, self.outbox);
        }
        ledger.save_if_changed(peer, self.outbox);
        peers.insert(peer.clone(), PeerStatus { ledger, answers, ..PeerStatus::default() });
    }

    /// Starts an `<s/>` that carries an acknowledgement, with the attributes that tell the peer what it proves.
    pub(super) fn ack_element(&self, peer: &BareJid) -> El {
        let state = self.room.federation;
        let element = El::ns("s", ns::WARREN_FMUC);
        let refused = self.state.refusals.count();
        let relays = state.has_uplink_to(peer) && state.peerings().any(|(_, it)| it.direction() == Direction::Downlink);
        element
            .attr_opt("refused", (refused > 0).then(|| refused.to_string()))
            .attr_opt("relays", relays.then_some("true"))
    }

    /// Advances the peer's watermark. Every peer acknowledges every message, so this must not visit other peers.
    pub(super) fn record_status_ack(&mut self, peer: &BareJid, seq: Seq, fmuc: &Fmuc) {
        let in_transit = self.room.federation.peering(peer).map_or(0, |peering| peering.send.unacknowledged());
        let has_backlog = in_transit >= MIN_BACKLOG_STANZAS || self.room.delivery.is_syncing(peer);
        let status = &mut *self.state;
        // A join can come from a room that has lost its data.
        if let Some(known) = status.peers.get_mut(peer)
            && !fmuc.peering
        {
            let starts_relaying = fmuc.proof.relays && !known.ledger.relays();
            known.ledger.acknowledge(seq, fmuc.proof.refused, fmuc.proof.relays);
            known.progress.record(seq, has_backlog, self.now.mono);
            status.schedule.on_change(self.now.mono);
            if starts_relaying {
                status.outdate_site_lists(peer, self.now.mono);
            }
        }
    }

    /// Records that this room acknowledges a peer's message, but does not show it.
    pub(super) fn record_refusal(&mut self, peer: &BareJid, stanza: &Stanza) {
        let id = wire::stanza_id(&stanza.content, peer).map(|(_, id)| id);
        self.record_refused_id(id.as_deref());
    }

    pub(super) fn record_refused_id(&mut self, id: Option<&str>) {
        let refusals = &mut self.state.refusals;
        refusals.add(id);
        refusals.save(self.room.info.jid(), self.outbox);
    }

    /// Called for each message that is logged from a peer.
    pub(super) fn record_arrival(&mut self, logged: &DecodedRow) {
        if messages::is_placeholder(logged) {
            self.record_refused_id(logged.row.id.as_deref());
        }
    }

    pub(super) fn handle_status_signal(&mut self, peer: &BareJid, signal: &Signal) {
        let state = self.room.federation.peering_state(peer);
        if matches!(state, Some(PeeringState::Syncing | PeeringState::Up)) {
            match signal {
                Signal::Question(question) => self.handle_status_question(peer, question),
                Signal::Answer(answer) => self.handle_status_answer(peer, answer),
            }
        }
    }

    pub(super) fn handle_outdated_sites(&mut self, peer: &BareJid) {
        let Some(known) = self.state.peers.get_mut(peer) else { return };
        known.asked.clear();
        known.list_question = None;
        self.state.outdate_site_lists(peer, self.now.mono);
    }

    fn handle_status_question(&mut self, peer: &BareJid, question: &Question) {
        let Some(known) = self.state.peers.get_mut(peer) else { return };
        known.known_version.clone_from(&question.version);
        if question.ids.is_empty() {
            return self.send_site_list(peer);
        }
        for id in &question.ids {
            add_watch(&mut known.watches, id, MAX_WATCHES_PER_PEER, self.now.mono);
        }
        self.want_status(&question.ids);
    }

    fn handle_status_answer(&mut self, peer: &BareJid, answer: &Answer) {
        let passed = routes::passed_position(self.room, peer);
        let state = self.room.federation;
        let lasting = answer.items.iter().filter_map(|(id, states)| {
            let message = self.state.messages.logged(id)?;
            let is_in_transit = states.own() == Some(State::Missing) && !message.is_passed_by(passed, state);
            (!is_in_transit).then_some((message.seq, states))
        });
        let lasting: Vec<_> = lasting.collect();
        let known_sites = self.state.peers.get(peer).and_then(|known| known.answers.sites());
        if answer.sites.as_deref().is_some_and(|sites| Some(sites) != known_sites) {
            self.state.outdate_site_lists(peer, self.now.mono);
        }
        let Some(known) = self.state.peers.get_mut(peer) else { return };
        if let Some(sites) = &answer.sites {
            if known.answers.sites() != Some(sites) {
                // Earlier answers say nothing about a new site, and the peer has stopped following the complete ones.
                known.asked.retain(|_, asked| !asked.is_answered);
            }
            known.answers.set_sites(sites);
        }
        if known.answers.version().as_ref() != Some(&answer.version) {
            // The stanza with the list was lost.
            return known.asked.clear();
        }
        if let Some(asked) = &mut known.list_question {
            asked.is_answered = true;
        }
        for (id, _) in &answer.items {
            if let Some(asked) = known.asked.get_mut(id) {
                asked.is_answered = true;
            }
        }
        for (seq, states) in lasting {
            known.answers.insert(seq, states.clone());
        }
        known.answers.save(peer, self.outbox);
    }

    /// Sends an occupant's client the status of these messages, and then each change.
    pub(crate) fn watch_delivery(&mut self, client: &Jid, ids: &[Box<str>]) {
        let watches = self.state.clients.entry(client.clone()).or_default();
        for id in ids {
            add_watch(watches, id, MAX_WATCHES_PER_CLIENT, self.now.mono);
        }
        self.want_status(ids);
    }

    /// Responds to an ad-hoc command once other sites have had time to answer. Returns false if too many are waiting.
    pub(crate) fn queue_delivery_command(&mut self, request: &Head, id: &str) -> bool {
        let commands = &mut self.state.commands;
        if commands.len() >= MAX_PENDING_COMMANDS {
            return false;
        }
        let deadline = self.now.mono + COMMAND_TIMEOUT;
        commands.push(PendingCommand { request: request.clone(), id: id.into(), deadline });
        self.poll_delivery(id);
        true
    }

    /// Returns the known status of a message, and asks other sites for more. `None` while the store is being read.
    pub(crate) fn poll_delivery(&mut self, id: &str) -> Option<Report> {
        self.want_status(&[id.into()]);
        self.state.messages.record_poll(id, self.now.mono);
        Routes::of(self.room, self.state).report(id, None)
    }

    fn want_status(&mut self, ids: &[Box<str>]) {
        for id in ids {
            let key = self.room.federation.lookup_key(id, self.room.info);
            self.state.messages.want(id, key, self.room.log, self.now.mono);
        }
        let status = &mut *self.state;
        status.messages.start_reads(self.room.info.id(), self.outbox);
        status.schedule.activate(self.now.mono);
    }

    /// Handles the store's result for a wanted message or one of its files.
    pub(crate) fn on_read(&mut self, read: ReadId, answer: &mut QueryResult) {
        self.state.messages.on_read(read, answer, self.room.info.id(), self.outbox);
        self.state.files.on_read(read, answer, self.room.info.id(), self.outbox);
    }
}
