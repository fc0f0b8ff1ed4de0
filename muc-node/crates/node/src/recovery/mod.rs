//! A site's recovery from its peers (`docs/internals/protocol-recovery.md`).
//!
//! Every node derives the open recovery from the store and the MucService (`records`). The leader asks each peer which
//! rooms it holds (`holdings`), and calls on those rooms until they have finished (`run`, `source`). It stores only
//! totals (`writes`), so a new leader asks the unfinished peers again.

pub(crate) mod bans;
pub(crate) mod holdings;
mod records;
mod run;
mod source;
#[cfg(test)]
mod tests;
mod wire;
pub(crate) mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_control::Registry;
use warren_model::recovery::{RecoveryRecord, RoomProgress};
use warren_model::{BodySummary, Now, Query, QueryResult, Recovery, RecoveryRequest};
use warren_room::Site;
use warren_xmpp::broadcast::PathState;
use warren_xmpp::{IqType, Stanza, ns};

use self::bans::RecoveredBans;
use self::holdings::Listings;
pub use self::records::LOSS_RECORD_ID;
use self::records::Records;
use self::run::Run;
use self::wire::{Note, Page};
use self::writes::Writes;
use crate::io::READ_RECOVERIES;
use crate::{Frame, Node, Request, config, fleet, inbound};

/// The shortest interval between two writes of the progress.
const PROGRESS_WRITE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a recovery waits for a room's removed declaration to return. The operator replaces each object of a restored
/// store, and the peers do not list the room in between.
const REDECLARATION_WAIT: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(crate) struct RecoveryState {
    records: Records,
    /// Whether the records must be read again.
    is_outdated: bool,
    is_reading: bool,
    /// `None` unless this node is the leader and a recovery is open.
    run: Option<Run>,
    writes: Writes,
    write_at: Duration,
    listings: Listings,
    bans: RecoveredBans,
    /// Whether a peer has shown a loss that is not stored yet.
    has_detected_loss: bool,
    /// The rooms that have lost their declaration during the open recovery, and when.
    undeclared: BTreeMap<BareJid, Duration>,
}

impl RecoveryState {
    pub(crate) fn new(stored: Vec<RecoveryRecord>) -> Self {
        let mut state = Self::default();
        for record in stored {
            state.records.merge(record);
        }
        state
    }

    pub(crate) fn latest(&self) -> Option<&RecoveryRecord> {
        self.run.as_ref().map(|run| &run.record).or_else(|| self.records.latest())
    }

    pub(crate) fn is_needed(&self) -> bool {
        self.has_detected_loss || self.records.has_loss()
    }

    /// Returns the value of [`Site::recovery`] for this configuration.
    pub(crate) fn resolve(&mut self, registry: &Registry, site: &Site, now: Now) -> Option<Recovery> {
        let declared = registry.service(&site.domain).and_then(|service| service.recovery.as_ref());
        let recovery = self.records.resolve(declared, site, now.wall);
        if let Some(mut run) = self.run.take() {
            match self.records.open() {
                Some(open) if open.request.id == run.record.request.id => {
                    run.record.request.clone_from(&open.request);
                    self.run = Some(run);
                }
                // The audit lines of a superseded recovery need its last progress.
                _ if self.records.stored(&run.record.request.id).is_some() => self.records.merge(run.record),
                _ => {}
            }
        }
        self.has_detected_loss &= recovery.is_none() && !self.records.has_loss();
        recovery
    }

    /// Reads the records again, because this node may have missed a change.
    pub(crate) fn reread(&mut self, requests: &mut Vec<Request>) {
        self.is_outdated = self.is_reading;
        if !self.is_reading {
            self.is_reading = true;
            requests.push(Request::Read(READ_RECOVERIES, Query::Recoveries));
        }
    }

    pub(crate) fn note_undeclared(&mut self, room: &BareJid, now: Now) {
        if self.records.open().is_some() {
            self.undeclared.insert(room.clone(), now.mono);
        }
    }

    /// Ends the backoff, because the link to `peer` has returned.
    pub(crate) fn hurry(&mut self, peer: &str, now: Now) {
        if let Some(source) = self.run.as_mut().and_then(|run| run.sources.get_mut(peer)) {
            source.hurry(now.mono);
        }
    }
}

/// Whether this node is the leader, and has read what its predecessor has stored.
fn is_in_charge(node: &Node) -> bool {
    node.cluster.is_leader() && !(node.config.is_refreshing() || node.recovery.is_reading || node.recovery.is_outdated)
}

/// An invited site may hold data if the administrator has invited it again after a loss. A request that has merely stayed
/// in the manifests implies no loss.
pub(crate) fn exclude_unpaired(node: &mut Node, invited: &BTreeSet<Box<str>>, ended: &BTreeSet<Box<str>>) {
    let service = node.config.registry().service(&node.config.site().domain);
    let Some(run) = &mut node.recovery.run else { return };
    let request = &run.record.request;
    run.unpaired.clone_from(ended);
    if request.former_hub.is_none() && service.and_then(|service| service.recovery.as_ref()) == Some(request) {
        run.unpaired.extend(invited.iter().cloned());
    }
}

pub(crate) fn handle_records_read(node: &mut Node, result: Result<QueryResult, String>, now: Now) {
    node.recovery.is_reading = false;
    let Ok(QueryResult::Recoveries(records)) = result else {
        node.recovery.is_outdated = true;
        return;
    };
    for record in records {
        node.recovery.records.merge(record);
    }
    config::update_recovery(node, now);
}

pub(crate) fn report_loss(node: &mut Node, now: Now) {
    node.recovery.has_detected_loss = node.config.site().recovery.is_none();
    store_loss(node, now);
}

/// A peer shows a loss only once, so the node could not detect it again after a restart.
fn store_loss(node: &mut Node, now: Now) {
    let state = &mut node.recovery;
    if state.has_detected_loss && !state.records.has_loss() && state.writes.is_idle() {
        let request = RecoveryRequest { id: LOSS_RECORD_ID.into(), ..RecoveryRequest::default() };
        node.requests.push(state.writes.submit(state.records.next(request, now.wall), None));
    }
}

/// The node calls this once a second.
pub(crate) fn poll(node: &mut Node, now: Now) {
    bans::write(node);
    store_loss(node, now);
    if node.recovery.is_outdated {
        node.recovery.reread(&mut node.requests);
    }
    if node.recovery.records.open().is_none() {
        node.recovery.undeclared.clear();
    }
    if !is_in_charge(node) {
        node.recovery.run = None;
        return;
    }
    let site = node.config.site().clone();
    let state = &mut node.recovery;
    if state.writes.is_idle() {
        for record in state.records.superseded() {
            node.requests.push(state.writes.submit(RecoveryRecord { ended: Some(now.wall), ..record.clone() }, None));
        }
    }
    let (Some(recovery), Some(open)) = (&site.recovery, state.records.open()) else { return };
    let run = state.run.get_or_insert_with(|| {
        state.undeclared.extend(open.undeclared.iter().map(|room| (room.clone(), now.mono)));
        Run::new(open.clone())
    });
    let is_declared = |room: &BareJid| {
        let body = node.config.registry().room(room).map(|object| &object.body);
        matches!(body, Some(BodySummary::Room { is_reservation: false, .. }))
    };
    if state.undeclared.extract_if(.., |room, _| is_declared(room)).count() > 0 {
        run.schedule_relisting(now.mono);
    }
    let due = run.poll(recovery, &site, now.mono);
    // A successor must know of these rooms before it finds all peers finished.
    for room in state.undeclared.keys() {
        if run.record.undeclared.insert(room.clone()) {
            state.write_at = now.mono;
        }
    }
    let awaits_declaration = state.undeclared.values().any(|since| now.mono < *since + REDECLARATION_WAIT);
    let has_ended =
        run.is_finished(now.mono) && !awaits_declaration || run.record.deadline() <= site.expiry_time(now.wall);
    let has_progressed = state.write_at <= now.mono && state.records.stored(&recovery.id) != Some(&run.record);
    if (has_ended || has_progressed) && state.writes.is_idle() {
        state.write_at = now.mono + PROGRESS_WRITE_INTERVAL;
        let record = RecoveryRecord { ended: has_ended.then_some(now.wall), ..run.record.clone() };
        node.requests.push(state.writes.submit(record, None));
    }
    for (peer, request) in due.requests {
        node.egress.queue_for_peer(&peer, request, now);
    }
    for (room, call) in due.calls {
        inbound::route(node, call.to_stanza(&room), now);
    }
}

/// Handles a peer's request or response. Returns false for any other stanza.
pub(crate) fn handle_stanza(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    if stanza.head.type_ == IqType::Get && stanza.content.has(wire::LIST, ns::WARREN_FMUC) {
        holdings::handle_request(node, stanza, now);
        return true;
    }
    let is_response = handle_response(node, stanza, now);
    if is_response {
        send_to_leader(node, stanza.clone());
    }
    is_response
}

/// Handles a stanza from another node. Returns false if it does not concern a recovery.
pub(crate) fn handle_frame(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    let Some(note) = Note::parse(stanza, node.domain()) else { return handle_response(node, stanza, now) };
    handle_note(node, note, now);
    true
}

fn handle_response(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    let head = &stanza.head;
    let site = node.config.site();
    let id = head.id.as_deref().and_then(|id| id.strip_prefix(wire::REQUEST_ID_PREFIX));
    let peer = head.from.as_ref().and_then(|from| site.peers.get(from.as_str()));
    let (Some(id), Some(peer), true) = (id, peer, head.type_.is_iq_response()) else { return false };
    let run = node.recovery.run.as_mut().filter(|run| *run.record.request.id == *id);
    let Some(source) = run.and_then(|run| run.sources.get_mut(&peer.domain)) else { return true };
    // An error may echo the payload of its request.
    let list = if head.type_.is_error() { None } else { stanza.content.find(wire::LIST, ns::WARREN_FMUC) };
    match list.and_then(|list| Page::parse(&list, &peer.domain, &site.domain)) {
        Some(page) => source.on_page(page, now.mono),
        None if fleet::is_temporary_error(stanza) => {}
        None => source.on_refusal(),
    }
    true
}

/// Handles a room's committed answer to a call.
pub(crate) fn report_progress(node: &mut Node, room: &BareJid, source: BareJid, progress: RoomProgress, now: Now) {
    if let Some(recovery) = &node.config.site().recovery {
        let note = Note::Progress { id: recovery.id.clone(), room: room.clone(), source, progress };
        report(node, note, now);
    }
}

pub(crate) fn report_absence(node: &mut Node, room: &BareJid, now: Now) {
    if node.config.site().recovery.is_some() {
        report(node, Note::Absent(room.clone()), now);
    }
}

fn report(node: &mut Node, note: Note, now: Now) {
    if node.cluster.is_leader() {
        handle_note(node, note, now);
    } else {
        send_to_leader(node, note.to_stanza(node.domain()));
    }
}

/// Does nothing on the leader. If the frame is lost, the leader repeats its request.
fn send_to_leader(node: &mut Node, stanza: Stanza) {
    if let Some(leader) = node.cluster.leader() {
        node.cluster.send(leader, Frame::Service(Box::new(stanza)), &mut node.requests);
    }
}

fn handle_note(node: &mut Node, note: Note, now: Now) {
    match (note, &mut node.recovery.run) {
        (Note::Changed, _) => node.recovery.reread(&mut node.requests),
        (Note::Absent(room), Some(run)) => {
            // The copy of a user's room can only be created by an offer from that user's site.
            let origin = room.node().and_then(|name| name.as_str().rsplit_once('%')).map(|(_, domain)| domain);
            let is_up = |domain: &str| node.egress.state(domain) == PathState::Up;
            let awaits_origin =
                origin.is_some_and(|origin| run.sources.get(origin).is_some_and(|it| it.is_away(is_up(origin))));
            for (domain, source) in &mut run.sources {
                if let Some(peer) = node.config.site().peers.get(domain) {
                    source.on_absent(&room, is_up(domain) && !awaits_origin, peer.timers, now.mono);
                }
            }
        }
        (Note::Progress { id, room, source, progress }, Some(run)) if id == run.record.request.id => {
            if let Some(peer) = run.sources.get_mut(source.domain().as_str()) {
                peer.on_progress(&room, &source, progress, now.mono);
            }
        }
        _ => {}
    }
}
