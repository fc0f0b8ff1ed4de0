//! Which files does the room fetch or serve next? (docs/internals/protocol-files.md)
//!
//! The part is a [`PeerFeature`]: it reads the room, and changes only the [`Transfers`] and the stored files.
//!
//! The room pulls each file from a peer, block by block. The stored prefix is the only durable state of a transfer.
//! [`Suppliers::supplier_of`](warren_federation::files::Suppliers::supplier_of) chooses the peer to ask.
//!
//! - `peers`: the peers that exchange files with this room
//! - `pending`: the files that this room lacks
//! - `search`: the rounds in which the room asks the suppliers
//! - `revisit`: further attempts at large, lost and damaged files
//! - `fetch`: sends requests, and handles their responses
//! - `serve`: responds to the requests of peers

mod fetch;
mod peers;
mod pending;
mod revisit;
mod search;
mod serve;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_federation::files::{Demand, Lane, Pace, Signal as FileSignal, Window};
use warren_federation::{ReadId, Record, Site, wire};
use warren_model::files::{FileId, FileQuery};
use warren_model::{PeerConfig, Query, QueryResult, RecordRow};

use peers::Exchange;
use pending::Pending;
use revisit::Retries;
use serve::Requester;

use super::{PeerEvent, PeerFeature};
use crate::reader::Reader;

/// What the result of a store read is for.
#[derive(Debug, PartialEq, Eq)]
enum Purpose {
    /// The next page of the files that this room lacks.
    List,
    /// Whether a file still exists, and has the space that the room has reserved.
    Check(FileId),
    /// A user has asked for a file.
    Demand(FileId),
    /// This peer has a file whose transfer had ended.
    Revisit(BareJid),
    /// A file of this site whose message was recovered.
    Restored,
    /// The files in this state, up to a log position.
    Scan(warren_model::files::FileState, warren_model::Seq),
    /// The files that lack stored data, up to a log position.
    Damaged(warren_model::Seq),
    /// One of those files.
    Refetch,
    /// The log entry of a file's message.
    Origin(FileId),
    /// The first request in a peer's queue.
    Serve(BareJid, Lane),
}

#[derive(Debug)]
struct Read {
    purpose: Purpose,
    /// The files for which the result may be out of date.
    changed: BTreeSet<FileId>,
}

/// The state of file replication in one room.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    /// By the domain of the peer's rooms.
    exchanges: BTreeMap<BareJid, Exchange>,
    pending: Pending,
    retries: Retries,
    windows: BTreeMap<(BareJid, Lane), Window>,
    requesters: BTreeMap<(BareJid, Lane), Requester>,
    reads: BTreeMap<ReadId, Read>,
    /// Whether something has happened that may allow a request. Chat alone must not cause a pass over all files.
    needs_review: bool,
    next_review: Option<Duration>,
    /// Asks for a tick, before which the node reports whether a link is compact.
    link_report_at: Option<Duration>,
    /// The files whose new state the delivery status has not seen yet.
    progressed: Vec<FileId>,
}

impl Transfers {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        let mut transfers = Self { exchanges: Exchange::restore(rows).collect(), ..Self::default() };
        if !transfers.exchanges.is_empty() && rows.iter().any(|row| &*row.key == RecordRow::AWAKE) {
            transfers.pending.expect_more();
            transfers.invalidate();
        }
        transfers
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.next_review.into_iter().chain(self.link_report_at).min()
    }

    pub(super) fn on_tick(&mut self) {
        self.needs_review |= self.link_report_at.take().is_some();
    }

    pub(super) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Whether the room may lack a file.
    pub(super) fn is_busy(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn invalidate(&mut self) {
        self.needs_review = true;
    }

    pub(super) fn take_progressed(&mut self) -> Vec<FileId> {
        std::mem::take(&mut self.progressed)
    }

    fn forget_peer(&mut self, peer: &BareJid) {
        for lane in Lane::ALL {
            self.windows.remove(&(peer.clone(), lane));
            self.requesters.remove(&(peer.clone(), lane));
        }
        self.invalidate();
    }

    /// Forgets the outstanding requests for a file.
    fn cancel(&mut self, id: FileId) {
        self.windows.values_mut().for_each(|window| window.cancel(id));
        self.invalidate();
    }

    fn mark_changed(&mut self, id: FileId) {
        for read in self.reads.values_mut() {
            read.changed.insert(id);
        }
    }
}

impl PeerFeature<'_, Transfers> {
    pub(super) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        match event {
            PeerEvent::SyncStarted(peer, _) => {
                self.begin_transfers(peer);
                self.rescan_for(peer.domain().as_str());
            }
            PeerEvent::Disconnected(_) => {}
            PeerEvent::Resumed => self.state.invalidate(),
            PeerEvent::Removed(peer) => self.state.forget_peer(peer),
            PeerEvent::Interrupted(site) | PeerEvent::Reachable(site) => {
                self.recover_transfers(site);
                self.rescan_for(site);
            }
        }
    }

    /// Starts loss detection for the requests to the site `domain`, because stanzas may have been lost.
    fn recover_transfers(&mut self, domain: &str) {
        for (_, window) in self.state.windows.iter_mut().filter(|((peer, _), _)| peer.domain().as_str() == domain) {
            window.suspect_loss();
        }
        self.retry_site(domain);
        self.state.invalidate();
    }

    /// Called after a peer's message has added these files to the store.
    pub(super) fn on_files_announced(&mut self, ids: &[FileId]) {
        self.state.progressed.extend(ids);
        self.state.pending.expect_more();
        self.state.invalidate();
    }

    /// Retries the files that a new quota or bearer may admit, and paces a link with a new profile afresh.
    pub(super) fn reconfigure_transfers(&mut self, old: &Site) {
        let site = self.room.info.site();
        let transfers = &mut *self.state;
        if old.files.is_none() && site.files.is_some() && !transfers.exchanges.is_empty() {
            transfers.pending.expect_more();
        }
        if old.files != site.files || old.peers != site.peers {
            transfers.pending.retry_over_quota();
        }
        let profile = |site: &Site, peer: &BareJid| site.peers.get(peer.domain().as_str()).map(PeerConfig::profile);
        transfers.windows.retain(|(peer, _), window| {
            let Some(config) = site.peers.get(peer.domain().as_str()) else { return false };
            // The outstanding blocks stay, because the peer sends them in any case.
            if profile(old, peer) != Some(config.profile()) {
                window.pace = Pace::new(config);
            }
            true
        });
        transfers.invalidate();
        self.rescan_after_rise(old);
    }

    /// Sends the requests that are due. Called after each input.
    pub(super) fn continue_transfers(&mut self) {
        let transfers = &mut *self.state;
        if !transfers.needs_review && transfers.next_review.is_none_or(|at| at > self.now.mono) {
            return;
        }
        if self.room.info.site().files.is_none() {
            transfers.pending = Pending::default();
            transfers.windows.clear();
        }
        self.audit_downloads();
        self.request_blocks();
        let next_ping = self.send_due_pings();
        let next_report = self.send_due_completions();
        self.list_pending_files();
        let transfers = &mut *self.state;
        transfers.needs_review = false;
        transfers.next_review =
            transfers.pending.schedule(self.now.mono).into_iter().chain(next_ping).chain(next_report).min();
    }

    pub(super) fn handle_file_signal(&mut self, peer: &BareJid, signal: FileSignal) {
        match signal {
            FileSignal::Request(request) => self.queue_file_request(peer, request),
            FileSignal::Response(number, response) => self.handle_file_response(peer, number, response),
            FileSignal::Ready(id) => self.handle_ready(peer, id),
            FileSignal::Complete(id) => self.handle_complete(peer, id),
            FileSignal::Noted(id) => self.state.retries.confirm(peer, id),
        }
    }

    pub(crate) fn on_read(&mut self, id: ReadId, answer: &mut QueryResult) {
        let Some(Read { purpose, changed }) = self.state.reads.remove(&id) else { return };
        let (mut files, data) = match answer {
            QueryResult::Files(files) => (std::mem::take(files), Vec::new()),
            QueryResult::FileData { file, data } => (Vec::from_iter(file.take().map(|it| *it)), std::mem::take(data)),
            _ => Default::default(),
        };
        files.retain(|file| file.room == Some(self.room.info.id()));
        if matches!(purpose, Purpose::Revisit(_) | Purpose::Scan(..) | Purpose::Damaged(_) | Purpose::Refetch) {
            files.retain(|file| !changed.contains(&file.id));
        }
        match purpose {
            Purpose::Revisit(peer) => files.into_iter().for_each(|file| self.finish_late_ready(&peer, file)),
            Purpose::Restored => files.iter().for_each(|file| self.report_restored_upload(file)),
            Purpose::Scan(state, through) => self.continue_scan(files, state, through),
            Purpose::Damaged(through) => self.continue_damage_scan(files, through),
            Purpose::Refetch => files.into_iter().for_each(|file| self.revisit(file)),
            Purpose::List => self.add_listed_files(files, &changed),
            Purpose::Origin(file) => self.finish_origin_read(file, answer),
            Purpose::Check(file) => self.finish_file_check(file, id, files.first()),
            Purpose::Demand(file) if changed.contains(&file) => drop(self.read_files(purpose, FileQuery::Get(file))),
            Purpose::Demand(_) => files.into_iter().for_each(|file| self.demand_download(file, Demand::Retry)),
            Purpose::Serve(peer, lane) => self.serve_block(&(peer, lane), id, files.pop(), &data, &changed),
        }
    }

    fn read_files(&mut self, purpose: Purpose, query: FileQuery) -> ReadId {
        let id = self.outbox.query_store(Reader::Files, Query::File(query));
        self.state.reads.insert(id, Read { purpose, changed: BTreeSet::new() });
        id
    }

    fn send_file_signal(&mut self, peer: &BareJid, lane: Lane, signal: &FileSignal) {
        self.send_control_as(peer, lane.class(), wire::control_element().child(signal.to_element()));
    }

    /// Announces that a variant has arrived, or that the file has a new state.
    fn publish_file_change(&mut self, id: FileId) {
        self.state.mark_changed(id);
        self.notify_requesters(id);
        self.state.progressed.push(id);
    }
}
