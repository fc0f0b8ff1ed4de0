//! Requests the missing blocks from peers, and stores the responses.

use std::time::Duration;

use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_federation::files::{
    Absence, Demand, FileAccess, Get, Lane, Limits, Pace, Request, Response, Signal, Step, TransferFailure, Wanted,
    Window,
};
use warren_model::fault::injected;
use warren_model::files::{FileId, FileState, Manifest, Variant};

use super::Transfers;
use crate::federation::{PeerFeature, Peering};

const MAX_CORRUPT_TRANSFERS: u32 = 2;

impl PeerFeature<'_, Transfers> {
    /// Fills the windows. Reduced versions precede originals, and shorter remainders precede longer ones. Files that
    /// the peer probably still lacks come last.
    pub(super) fn request_blocks(&mut self) {
        let downloads = self.state.pending.downloads.iter();
        let mut ids: Vec<_> = downloads.map(|(id, download)| (download.row().seq, *id)).collect();
        ids.sort_unstable();
        let mut wanted: Vec<_> = ids.into_iter().filter_map(|(_, id)| self.advance_download(id)).collect();
        let downloads = &self.state.pending.downloads;
        wanted.sort_by_cached_key(|(_, wanted)| {
            let is_polling = downloads.get(&wanted.id).is_some_and(|download| download.is_polling);
            (is_polling, wanted.variant, wanted.size.map(|size| size - wanted.offset))
        });
        let now = self.now.mono;
        for (peer, wanted) in wanted {
            while let Some(get) =
                self.open_window(&peer, Lane::of(wanted.variant)).and_then(|it| it.request(wanted, now))
            {
                self.send_file_request(&peer, Request::Get(get));
            }
        }
    }

    /// Takes a file's next step, or returns what to request from which peer.
    fn advance_download(&mut self, id: FileId) -> Option<(BareJid, Wanted)> {
        let download = self.state.pending.downloads.get_mut(&id)?;
        download.retry_at.take_if(|at| *at <= self.now.mono);
        if download.retry_at.is_some() || download.reservation.is_some() {
            return None;
        }
        let download = self.state.pending.downloads.get(&id)?;
        let supplier = self.suppliers().supplier_of(download);
        match download
            .next_step(Limits::for_peer(self.room.info.site(), supplier.as_ref().unwrap_or(&download.source))?)
        {
            // The peer sends the requested blocks in any case, and the link may recover meanwhile.
            Step::End(FileState::OnRequest)
                if self.can_fetch_from(&download.supplier)
                    && self.state.windows.values().any(|window| window.contains(id)) => {}
            Step::End(state) => self.end_download(id, state),
            Step::Fail(failure) => self.fail_download(id, failure),
            _ if supplier.is_none() => self.end_round(id),
            Step::Reserve(variant) => self.reserve_variant(&supplier?, id, variant),
            Step::Fetch(wanted) => {
                let peer = supplier?;
                if download.supplier != peer {
                    self.state.cancel(id);
                    self.state.pending.downloads.get_mut(&id)?.supplier.clone_from(&peer);
                }
                return Some((peer, wanted));
            }
        }
        None
    }

    fn has_compact_link(&self, peer: &BareJid) -> bool {
        self.room.federation.peering(peer).is_some_and(Peering::has_compact_link)
    }

    fn open_window(&mut self, peer: &BareJid, lane: Lane) -> Option<&mut Window> {
        let info = self.room.info;
        let config = info.site().peers.get(peer.domain().as_str())?;
        let is_compact = self.has_compact_link(peer);
        let window = self.state.windows.entry((peer.clone(), lane)).or_insert_with(|| {
            // Responses to the requests from before a restart or a handover may still arrive, and must match nothing.
            let seed = Sha256::digest(format!("{} {} {lane:?}", info.epoch().0, self.now.wall.0));
            Window::new(lane, Pace::new(config), u32::from_be_bytes([seed[0], seed[1], seed[2], seed[3]]))
        });
        window.pace.set_compact(is_compact);
        Some(window)
    }

    /// Requests pass the bulk data of the opposite direction.
    fn send_file_request(&mut self, peer: &BareJid, request: Request) {
        self.send_file_signal(peer, Lane::Preview, &Signal::Request(request));
    }

    /// Returns when the next ping is due.
    pub(super) fn send_due_pings(&mut self) -> Option<Duration> {
        let mut windows = std::mem::take(&mut self.state.windows);
        let mut deadlines = Vec::new();
        for ((peer, lane), window) in &mut windows {
            let timeout = self.policy().peer_timers(peer).ack_timeout;
            if let Some(deadline) = window.ping_deadline(timeout)
                && self.can_fetch_from(peer)
            {
                if deadline <= self.now.mono {
                    self.send_file_request(peer, Request::Ping(window.ping(self.now.mono), *lane));
                }
                deadlines.extend(window.ping_deadline(timeout));
            }
        }
        self.state.windows = windows;
        deadlines.into_iter().min()
    }

    fn window_mut(&mut self, peer: &BareJid, lane: Lane) -> Option<&mut Window> {
        self.state.windows.get_mut(&(peer.clone(), lane))
    }

    pub(super) fn handle_file_response(&mut self, peer: &BareJid, number: u32, response: Response) {
        let get = Lane::ALL.into_iter().find_map(|lane| self.window_mut(peer, lane)?.find(number));
        match (response, get) {
            (Response::Pong(lane), _) if !injected(self.room.hooks.faults().lost_pieces_ignored) => {
                for get in self.window_mut(peer, lane).map_or_default(|window| window.on_pong(number)) {
                    self.send_file_request(peer, Request::Get(get));
                }
                self.state.invalidate();
            }
            (Response::Manifest(manifest), Some(get)) if get.with_manifest => {
                self.store_manifest(peer, get.id, manifest);
            }
            (Response::Data(data), Some(get)) if !get.with_manifest => self.store_piece(peer, &get, number, data),
            (Response::Absent(absence), Some(get)) => self.handle_absence(peer, &get, absence),
            _ => {}
        }
    }

    fn store_manifest(&mut self, peer: &BareJid, id: FileId, manifest: Box<Manifest>) {
        let now = self.now.mono;
        let preview = manifest.preview;
        let Some(window) = self.window_mut(peer, Lane::Preview) else { return };
        window.on_manifest(id, preview.map_or(0, |blob| blob.size), now);
        let Some(download) = self.state.pending.downloads.get_mut(&id) else { return };
        download.set_manifest(manifest, self.outbox);
        self.state.invalidate();
        if preview.is_some() {
            self.reserve_variant(peer, id, Variant::Preview);
        } else {
            self.publish_file_change(id);
        }
    }

    fn store_piece(&mut self, peer: &BareJid, get: &Get, number: u32, data: Vec<u8>) {
        let Get { id, variant, .. } = *get;
        let now = self.now.mono;
        let timeout = self.policy().peer_timers(peer).ack_timeout;
        let Some(window) = self.window_mut(peer, Lane::of(variant)) else { return };
        if !window.on_piece(number, data, now) {
            return self.discard_variant(id, variant);
        }
        let blocks: Vec<_> = std::iter::from_fn(|| window.take_block(id)).collect();
        let ping_at = window.ping_deadline(timeout);
        let may_be_compact = self.room.info.has_slow_link(peer) && !self.has_compact_link(peer);
        let transfers = &mut *self.state;
        transfers.next_review = transfers.next_review.into_iter().chain(ping_at).min();
        if blocks.is_empty() {
            return;
        }
        if may_be_compact {
            transfers.link_report_at = Some(now);
        }
        transfers.invalidate();
        let Some(download) = transfers.pending.downloads.get_mut(&id) else { return };
        if !blocks.into_iter().all(|block| download.append(variant, block, self.outbox)) {
            self.discard_variant(id, variant);
        } else if download.row().is_complete(variant) {
            self.publish_file_change(id);
        } else {
            self.check_file(id);
        }
    }

    fn discard_variant(&mut self, id: FileId, variant: Variant) {
        self.state.cancel(id);
        let download = self.state.pending.downloads.get(&id);
        let is_relay = download.is_some_and(|it| self.suppliers().is_relay(&it.supplier, it));
        let Some(download) = self.state.pending.downloads.get_mut(&id) else { return };
        download.restart(variant, self.outbox);
        if !is_relay {
            download.search.corrupt.insert(download.supplier.clone());
            return;
        }
        download.corrupt_transfers += 1;
        if download.corrupt_transfers >= MAX_CORRUPT_TRANSFERS {
            self.fail_download(id, TransferFailure::Corrupt);
        }
    }

    /// Fails the requests to a peer room that does not exist any more.
    pub(in crate::federation) fn fail_file_requests(&mut self, peer: &BareJid) {
        for lane in Lane::ALL {
            while let Some(get) = self.window_mut(peer, lane).and_then(|window| window.first_request()) {
                self.handle_absence(peer, &get, Absence::Unknown);
            }
        }
    }

    fn handle_absence(&mut self, peer: &BareJid, get: &Get, absence: Absence) {
        // A replica attaches a file when its message comes back, which a backlog delays.
        let may_be_early = self.room.delivery.is_syncing(peer);
        let transfers = &mut *self.state;
        transfers.cancel(get.id);
        let Some(download) = transfers.pending.downloads.get_mut(&get.id) else { return };
        if download.demand > get.demand {
            // A user has asked in the meantime, which may change the response.
            return;
        }
        download.demand = download.demand.min(Demand::User);
        let absence = if absence == Absence::Unknown && may_be_early { Absence::Waiting } else { absence };
        download.search.absences.insert(peer.clone(), absence);
    }
}
