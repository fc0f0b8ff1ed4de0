//! Which older messages does a peer's archive have that this one has lost? (docs/internals/protocol-recovery.md)
//!
//! The *audit* and an administrator's *recovery* both start the same repair. [`Repair`] appends and clears log entries, so it
//! may change the whole room. The part owns [`Repairs`] and [`RecoveredIds`].
//!
//! The room pulls the messages beside the peering. It compares digests of periods with its *source*, using
//! [`warren_federation::archive`], and fetches what differs. An interrupted pull starts again, because the digests then
//! skip what is already stored.
//!
//! - `audit`, `tally`, `holes`, `relayed`: find out when to compare
//! - `inventory`: which rooms a site holds for a recovering peer
//! - `index`: the digests of the log, and the few blocks of it that are in memory
//! - `pull`, `session`: the stored progress for one source, and the running comparison
//! - `deletions`: what the room has deleted on purpose, and so neither fetches nor misses
//! - `lookup`, `accept`: find out what the log has of a fetched page, and log the entries that the room admits
//! - `serve`: the source's side
//! - `withdrawals`: what a copy asks its source to leave out
//! - `announce`: tells the occupants and the other peers
//! - `ids`: recognises the ids of recovered messages later
//! - `maintenance`: the join history and the expiry of recovered messages

mod accept;
mod announce;
mod audit;
mod deletions;
mod holes;
mod ids;
mod index;
mod inventory;
mod lookup;
mod maintenance;
mod pull;
mod relayed;
mod serve;
mod session;
mod tally;
mod withdrawals;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::archive::{self, Key, Piece, Readable, Response, Signal};
use warren_federation::{ReadId, Record};
use warren_model::gcra::Gcra;
use warren_model::query::Trimmed;
use warren_model::{Query, QueryResult, RecordRow, Seq};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{Condition, Stanza, StanzaError};

use announce::Announcer;
use audit::Audits;
use index::IndexState;
use lookup::Lookup;
use maintenance::Maintenance;
use pull::Pull;
use relayed::RelayedPulls;
use serve::Job;
use session::Session;

use super::PeerEvent;
use crate::io::Effect;
use crate::reader::Reader;
use crate::recovery_call::Call;

pub(super) use ids::RecoveredIds;
pub(crate) use inventory::recreator;
pub use inventory::{
    awaits_recovered_room, holding, is_on_former_hub, lost_source, recreated_config, request_for_offer,
    revives_destroyed_room,
};

part!(repair: struct Repair);

/// Whether the room may exchange its archive with a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gate {
    Open,
    /// The room does not know its members and settings yet.
    Wait,
    /// The cause is shown to the administrator of the recovering site.
    Closed(&'static str),
}

/// What the result of a store read is for.
#[derive(Debug, PartialEq, Eq)]
enum Purpose {
    Index,
    /// The next page for a check to or from this peer.
    Tally(BareJid, tally::Side),
    Holes,
    /// What the log has of the entries with which this source has answered the request with this number.
    Lookup(BareJid, u64),
    /// The entries that the site with this domain has requested.
    Serve(Box<str>),
    /// An entry that this source has removed.
    Remove(BareJid),
    /// The state of the files from this source, up to a position.
    Files(BareJid, Seq),
    History,
    /// The oldest entries of a run, from this position on.
    Expiry(Seq),
}

#[derive(Debug)]
struct Read {
    purpose: Purpose,
    /// The value of [`crate::state::RoomLog::rewrites`] when the read began.
    rewrites: u64,
}

/// The state of the repairs in one room, in both roles.
#[derive(Debug, Default)]
pub(super) struct Repairs {
    index: IndexState,
    pulls: BTreeMap<BareJid, Pull>,
    /// By source.
    lookups: BTreeMap<BareJid, Lookup>,
    /// The entries that the running step of a pull has found in the log, removed or expired. No source's count includes them.
    settled_keys: BTreeSet<Key>,
    /// The latest request of each site.
    jobs: BTreeMap<Box<str>, Job>,
    /// Limits the entries that each site has the room compare.
    comparisons: BTreeMap<Box<str>, Gcra>,
    announcer: Announcer,
    audits: Audits,
    relayed: RelayedPulls,
    /// As of the latest scan of the log. The trimmer does not tell the room.
    trimmed: Trimmed,
    maintenance: Maintenance,
    reads: BTreeMap<ReadId, Read>,
    last_request: u64,
    due: Option<Duration>,
}

impl Repairs {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        let announcer = Announcer::restore_one(rows).unwrap_or_default();
        Self { pulls: Pull::restore(rows).collect(), announcer, audits: Audits::restore(rows), ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.due.into_iter().chain(self.audits.due).chain(self.relayed.deadline()).min()
    }

    pub(super) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.pulls.values().any(Pull::is_busy) || self.announcer.is_busy() || self.maintenance.awaits_expiry
    }

    pub(super) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        let site = match event {
            PeerEvent::SyncStarted(peer, _) => {
                self.announcer.retry(peer);
                peer.domain().as_str()
            }
            PeerEvent::Reachable(site) | PeerEvent::Interrupted(site) => site,
            PeerEvent::Disconnected(peer) | PeerEvent::Removed(peer) => {
                // A room without an audited peer needs no timer.
                self.audits.review();
                self.pulls.get_mut(peer).into_iter().for_each(Pull::review);
                return self.announcer.retry(peer);
            }
            PeerEvent::Resumed => return self.audits.review(),
        };
        let pulls = self.pulls.iter_mut().filter(|(source, _)| source.domain().as_str() == site);
        pulls.filter_map(|(_, pull)| pull.session.as_mut()).for_each(Session::hurry);
    }

    /// Whether the log has a moderation of the fetched message `id`, or a retraction by its author.
    pub(super) fn has_removal_of(&self, id: &str, author: Option<&Jid>) -> bool {
        self.lookups.values().any(|lookup| lookup.known.has_retraction_of(id, author))
    }

    fn wake_at(&mut self, time: Duration) {
        self.due = Some(self.due.map_or(time, |due| due.min(time)));
    }

    fn awaits(&self, purpose: &Purpose) -> bool {
        self.reads.values().any(|read| read.purpose == *purpose)
    }
}

impl Repair<'_> {
    fn repairs(&mut self) -> &mut Repairs {
        &mut self.room.peer_features.repairs
    }

    /// Whether a peering connects the two rooms, or a chain of peerings between equal sites.
    fn is_connected_to(&self, peer: &BareJid) -> bool {
        self.room.federation.is_up(peer) || self.topology().is_reached_through_equal_site(peer)
    }

    /// The part of the index that `peer` may have.
    fn readable_by<'peer>(&self, peer: &'peer BareJid) -> Readable<'_, 'peer> {
        Readable::new(self.room.permits().reader(peer))
    }

    /// Returns true if the stanza belongs to a repair, and needs no further handling.
    pub(super) fn intercept_for_repair(&mut self, stanza: &Stanza, from: &Jid) -> bool {
        if let Some(call) = Call::read(stanza, self.room.info.site()) {
            match self.prepare_recovery(&call) {
                Some(progress) => self.room.outbox.push(Effect::Recovery(call.source, progress)),
                None => self.handle_recovery_call(&call),
            }
            return true;
        }
        let Err(peer) = from.try_as_full() else { return false };
        if !archive::has_signal_id(stanza) || !self.room.info.site().peers.contains_key(peer.domain().as_str()) {
            return false;
        }
        let session = self.room.peer_features.repairs.pulls.get_mut(peer).and_then(|pull| pull.session.as_mut());
        if stanza.head.type_.is_error() {
            let condition = StanzaError::read(&stanza.content).map(|error| error.condition);
            if let (Some(session), Some(Condition::ItemNotFound | Condition::Gone { .. })) = (session, condition) {
                session.response = Some(Response::NoRoom);
            }
            return true;
        }
        let Some(piece) = Piece::read(stanza) else { return false };
        let restriction = piece.restriction;
        let signal = match session {
            Some(session) => session.receive(piece, self.now),
            None => piece.into_signal(),
        };
        match signal {
            Some(Signal::Request(number, request)) => self.queue_archive_request(peer, number, request, restriction),
            Some(Signal::Changed(version, period)) => self.handle_changed_archive(peer, version, period),
            Some(Signal::Noted(version)) => self.handle_noted_change(peer, version),
            Some(Signal::Check(check)) => self.handle_check(peer, check),
            Some(Signal::Checked(id, range, is_complete)) => self.handle_checked(peer, id, range, is_complete),
            Some(Signal::Response(..)) | None => {}
        }
        true
    }

    /// Does all work that is due. Called after each input.
    pub(super) fn continue_repairs(&mut self) {
        self.continue_audits();
        self.start_relayed_pulls();
        let repairs = &mut self.room.peer_features.repairs;
        if repairs.due.take().is_none()
            && repairs.jobs.is_empty()
            && repairs.pulls.is_empty()
            && repairs.index.is_closed()
            && repairs.announcer.is_empty()
            && self.room.log.order().runs().is_empty()
        {
            return;
        }
        self.continue_serving();
        self.continue_pulls();
        self.announce_due_changes();
        self.maintain_recovered_entries();
        self.maintain_index();
    }

    pub(crate) fn on_repair_read(&mut self, id: ReadId, answer: QueryResult) {
        let Some(Read { purpose, rewrites }) = self.repairs().reads.remove(&id) else { return };
        match (purpose, answer) {
            (Purpose::Index, answer) => self.on_index_read(answer, rewrites != self.room.log.rewrites()),
            (Purpose::Lookup(source, request), answer) => self.on_lookup_read(source, request, answer),
            (Purpose::Tally(peer, side), QueryResult::Log(rows)) => self.on_tally_read(&peer, side, rows),
            (Purpose::Holes, answer) => self.on_seal_read(answer),
            (Purpose::Files(source, through), QueryResult::Files(files)) => {
                self.count_recovered_files(&source, through, &files);
            }
            // The result may hold a text that was removed meanwhile. Its reader asks again.
            _ if rewrites != self.room.log.rewrites() => {}
            (Purpose::Serve(site), QueryResult::Log(rows)) => self.on_entries_read(&site, &rows),
            (Purpose::Remove(source), QueryResult::Log(rows)) => self.on_removal_read(&source, rows),
            (Purpose::History, QueryResult::Log(rows)) => self.on_history_read(rows),
            (Purpose::Expiry(from), QueryResult::Log(rows)) => self.on_expiry_read(from, rows),
            _ => {}
        }
    }

    /// Starts a store read, unless one with this purpose is running.
    fn read_for_repair(&mut self, purpose: Purpose, query: Query) {
        if !self.repairs().awaits(&purpose) {
            let id = self.room.outbox.query_store(Reader::Repair, query);
            let rewrites = self.room.log.rewrites();
            self.repairs().reads.insert(id, Read { purpose, rewrites });
        }
    }

    /// Reads up to `max` messages and subjects from the positions `first..=last`.
    fn read_archive(&mut self, purpose: Purpose, first: Seq, last: Seq, max: usize) {
        let after = Seq(first.0.saturating_sub(1));
        let query = Query::Messages { room: self.room.info.id(), after, before: last.next(), backwards: false, max };
        self.read_for_repair(purpose, query);
    }

    /// Sends a signal behind all chat.
    fn send_archive_signal(&mut self, peer: &BareJid, signal: &Signal) {
        let restriction = self.policy().restriction_for(peer);
        for stanza in signal.to_stanzas(self.room.info.jid(), peer, self.room.info.has_slow_link(peer), restriction) {
            self.room.outbox.send_to_peer_as(peer, PeerClass::Preview, stanza);
        }
    }
}
