//! Chooses the peer to ask for a file.
//!
//! The room asks the reachable suppliers in turn, and backs off when none has the data. A *relay* is a supplier on a
//! route of the file's message. Any other peer could forge the file, so it is asked only once the manifest is known.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::files::{FileId, FileState};
use warren_model::{Query, QueryResult, Seq};

use super::download::{Download, Step};
use super::signal::Absence;
use super::{Purpose, Read, TransferFailure, Transfers};
use crate::federation::feature::PeerFeature;
use crate::payload::Payload;
use crate::reader::Reader;

/// A replica or a standby hub may learn of a file later than this room, so one round without a trace is not final.
const MAX_UNKNOWN_ROUNDS: u32 = 5;
/// A relay can wait for a file indefinitely, so a recovery waits for only this many rounds of the backoff.
const MAX_RECOVERY_ROUNDS: u32 = 5;

/// The search for a peer that has one file.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// The responses in the current round.
    pub absences: BTreeMap<BareJid, Absence>,
    /// The room in which the file's message was written. It is read only if the source fails to supply the file.
    origin: Option<BareJid>,
    has_read_origin: bool,
    /// The source waits for the file from this site. That happens after one of them has lost its store.
    is_mutual: bool,
    /// The upstream rooms, other than the source, that have asked this room for the file.
    waiting_upstream: BTreeSet<BareJid>,
    /// The peers, other than relays, whose data has differed from the manifest.
    pub corrupt: BTreeSet<BareJid>,
    unknown_rounds: u32,
    /// The search has outlasted [`MAX_RECOVERY_ROUNDS`].
    pub is_long: bool,
}

impl Search {
    /// Whether a round has ended without a peer that expects the file.
    pub(super) fn is_failing(&self) -> bool {
        self.unknown_rounds > 0
    }
}

impl PeerFeature<'_, Transfers> {
    /// The peers whose word on a file counts, in order of preference and with duplicates.
    pub(super) fn relays_of<'a>(&'a self, download: &'a Download) -> impl Iterator<Item = &'a BareJid> {
        let policy = self.policy();
        let state = self.room.federation;
        let source = &download.source;
        let upstream = policy
            .uplink_candidates()
            .find(|room| policy.is_uplink_candidate(source) && state.has_uplink_to(room) && state.is_up(room));
        let towards_origin = download.search.origin.iter().flat_map(move |origin| {
            state.peers().filter(move |peer| policy.may_relay_ids_of(peer, origin) || policy.is_standby_pair(peer))
        });
        let relays = upstream.into_iter().chain([source]).chain(self.room.info.primary()).chain(towards_origin);
        relays.filter(|peer| self.exchanges_files_with(peer))
    }

    /// The further peers that may have received the file from a hub that has since failed, or lost its store.
    fn holders_of<'a>(&'a self, download: &'a Download) -> impl Iterator<Item = &'a BareJid> {
        let info = self.room.info;
        let recovery = info.site().recovery.as_ref();
        let is_worthwhile = recovery.is_some()
            || info.primary().is_some_and(|hub| download.search.is_mutual || !self.room.federation.is_up(hub));
        let peers = is_worthwhile
            .then(|| self.state.retries.sources.iter().chain(self.room.federation.peers()))
            .into_iter()
            .flatten();
        peers.filter(move |peer| {
            let is_trusted = recovery.is_some_and(|recovery| recovery.trusted.contains(peer.domain().as_str()));
            // A request reveals the file's id, which is all that a download needs.
            (is_trusted || download.row().manifest.is_some() && self.may_obtain(peer, download.row()))
                && !download.search.corrupt.contains(*peer)
        })
    }

    /// The next reachable peer of the current round whose link admits the file.
    pub(super) fn supplier_of(&self, download: &Download) -> Option<BareJid> {
        let mut suppliers = self.relays_of(download).chain(self.holders_of(download));
        let exceeds_limit = |peer| {
            let step = self.file_limits(peer).map(|limits| download.next_step(limits));
            matches!(step, Some(Step::End(FileState::OnRequest)))
        };
        suppliers
            .find(|peer| {
                !download.search.absences.contains_key(*peer) && self.can_fetch_from(peer) && !exceeds_limit(*peer)
            })
            .cloned()
    }

    /// Whether the site `domain` has the peer that was asked last, a relay, or an upstream room that becomes a relay after
    /// its sync. A relay that was unreachable during a round has no request to follow up with `<ready/>`.
    pub(super) fn may_supply(&self, domain: &str, download: &Download) -> bool {
        let policy = self.policy();
        let is_at_site = |peer: &BareJid| peer.domain().as_str() == domain;
        is_at_site(&download.supplier)
            || self.relays_of(download).any(is_at_site)
            || policy.is_uplink_candidate(&download.source) && policy.uplink_candidates().any(is_at_site)
    }

    /// Whether the room has stopped exchanging files with every peer that could supply this one.
    pub(super) fn is_orphaned(&self, download: &Download) -> bool {
        let site = self.room.info.site();
        let is_paused = site.peers.get(download.source.domain().as_str()).is_some_and(|peer| peer.suspended);
        !is_paused && self.relays_of(download).next().is_none() && self.supplier_of(download).is_none()
    }

    /// Called when no reachable peer is left to ask. Widens the search, gives up, or schedules the next round.
    pub(super) fn end_round(&mut self, id: FileId) {
        let Some(download) = self.state.pending.downloads.get(&id) else { return };
        let search = &download.search;
        // Only a standby or a loss of data gives a file a second route.
        let has_other_routes = self.policy().is_in_standby_fleet() || self.room.info.site().recovery.is_some();
        let is_on_its_way =
            matches!(search.absences.get(&download.source), Some(Absence::Waiting | Absence::OnRequest));
        if has_other_routes && !is_on_its_way && !search.has_read_origin {
            return self.read_origin(id);
        }
        if search.absences.is_empty() {
            return;
        }
        let response = |peer: &BareJid| match search.absences.get(peer).copied() {
            Some(Absence::Waiting) if self.waits_only_for_this_room(peer, download) => Some(Absence::Unknown),
            Some(Absence::Waiting) if self.waits_for_own_upload(peer, download) => Some(Absence::Unknown),
            absence => absence,
        };
        let responses: Vec<_> = self.relays_of(download).map(response).collect();
        let any = |absence| responses.contains(&Some(absence));
        let may_arrive = (any(Absence::Waiting) || responses.contains(&None)) && !self.is_lost_at_origin(download);
        let retry = self.policy().peer_timers(&download.supplier).retry;
        if any(Absence::OnRequest) {
            self.end_download(id, FileState::OnRequest);
        } else if !may_arrive && !any(Absence::Unknown) && !any(Absence::Waiting) {
            self.fail_download(id, TransferFailure::FailedAtPeer);
        } else if !may_arrive && search.unknown_rounds + 1 >= MAX_UNKNOWN_ROUNDS {
            self.fail_download(id, TransferFailure::UnknownToPeer);
        } else if let Some(download) = self.state.pending.downloads.get_mut(&id) {
            download.search.unknown_rounds += u32::from(!may_arrive);
            download.search.absences.clear();
            download.is_polling = true;
            download.postpone(retry, self.now.mono);
            download.search.is_long = download.attempts >= MAX_RECOVERY_ROUNDS;
            self.check_file(id);
        }
    }

    /// Whether `peer` has returned the file's message in a recovery, and has no other route to the site of the upload.
    fn waits_only_for_this_room(&self, peer: &BareJid, download: &Download) -> bool {
        let Search { origin: Some(origin), is_mutual: true, .. } = &download.search else { return false };
        let policy = self.policy();
        *peer == download.source && !policy.is_uplink_candidate(peer) && !policy.may_relay_ids_of(peer, origin)
    }

    /// Whether the upstream room `peer` waits for an upload that this site has lost. If it finds another copy, its
    /// `<ready/>` restarts the transfer.
    fn waits_for_own_upload(&self, peer: &BareJid, download: &Download) -> bool {
        let search = &download.search;
        search.origin.as_ref() == Some(self.room.info.jid()) && search.waiting_upstream.contains(peer)
    }

    /// Whether the site of the upload waits for the file itself.
    fn is_lost_at_origin(&self, download: &Download) -> bool {
        let Search { origin, is_mutual, .. } = &download.search;
        *is_mutual && origin.as_ref().is_some_and(|origin| origin == self.room.info.jid() || *origin == download.source)
    }

    /// Called when the source of a file asks this room for it.
    pub(super) fn handle_mutual_wait(&mut self, id: FileId) {
        if let Some(download) = self.state.pending.downloads.get_mut(&id)
            && !std::mem::replace(&mut download.search.is_mutual, true)
        {
            self.read_origin(id);
        }
    }

    /// Called when an upstream room that is not the source of a file asks this room for it.
    pub(super) fn handle_upstream_wait(&mut self, peer: &BareJid, id: FileId) {
        if let Some(download) = self.state.pending.downloads.get_mut(&id) {
            download.search.waiting_upstream.insert(peer.clone());
        }
    }

    fn read_origin(&mut self, id: FileId) {
        let purpose = Purpose::Origin(id);
        if let Some(seq) = self.state.pending.downloads.get(&id).and_then(|download| download.row().seq)
            && !self.state.reads.values().any(|read| read.purpose == purpose)
        {
            let query = Query::Page { room: self.room.info.id(), after: Seq(seq.0.saturating_sub(1)), max: 1 };
            let read = self.outbox.query_store(Reader::Files, query);
            self.state.reads.insert(read, Read { purpose, changed: [].into() });
        }
    }

    pub(super) fn finish_origin_read(&mut self, id: FileId, answer: &QueryResult) {
        self.state.invalidate();
        let Some(download) = self.state.pending.downloads.get_mut(&id) else { return };
        download.search.has_read_origin = true;
        let QueryResult::Log(rows) = answer else { return };
        let row = rows.first().filter(|row| Some(row.seq) == download.row().seq);
        let Some(Payload::Message(message)) = row.and_then(|row| Payload::decode(&row.payload)) else { return };
        download.search.origin = Some(message.origin.unwrap_or_else(|| self.room.info.jid().clone()));
        download.attempts = 0;
        download.retry_at = None;

        let Some(download) = self.state.pending.downloads.get(&id) else { return };
        let has_other_routes = self.policy().is_in_standby_fleet() || self.room.info.site().recovery.is_some();
        if self.is_lost_at_origin(download) && !has_other_routes {
            self.fail_download(id, TransferFailure::NoSupplier);
        }
    }
}
