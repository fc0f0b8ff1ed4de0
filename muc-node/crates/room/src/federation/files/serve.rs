//! Responds to the requests of peers, in order within each lane. Only verified variants are passed on.

use std::collections::{BTreeSet, VecDeque};

use jid::BareJid;
use warren_federation::ReadId;
use warren_federation::access::Permit;
use warren_federation::files::{Absence, Demand, FileAccess, Get, Lane, Request, Response, Signal};
use warren_model::files::{FileId, FileQuery, FileRow, FileState};

use super::{Purpose, Transfers};
use crate::federation::PeerFeature;

/// Further requests are dropped, and the peer recovers as from a loss.
const MAX_QUEUED_REQUESTS: usize = 16;
/// A peer learns of further files by asking again.
const MAX_AWAITED_FILES: usize = 1024;

/// The requests of one peer in one lane.
#[derive(Debug, Default)]
pub(super) struct Requester {
    queue: VecDeque<Request>,
    /// The read for the first request.
    read: Option<ReadId>,
    /// The files that the peer requested before this site had them.
    awaited: BTreeSet<FileId>,
}

/// Why `get` cannot be served from `file`.
fn absence(file: &FileRow, get: &Get) -> Option<Absence> {
    match file.manifest.as_ref().map(|manifest| manifest.blob(get.variant)) {
        Some(None) if get.with_manifest => return None,
        Some(None) => return Some(Absence::Unknown),
        Some(Some(blob)) if get.offset >= blob.size && !get.with_manifest => return Some(Absence::Unknown),
        _ => {}
    }
    match file.state {
        _ if file.is_complete(get.variant) => None,
        FileState::Unavailable if get.demand != Demand::Retry => Some(Absence::Unavailable),
        FileState::OnRequest if get.demand == Demand::Automatic => Some(Absence::OnRequest),
        _ => Some(Absence::Waiting),
    }
}

impl PeerFeature<'_, Transfers> {
    pub(super) fn queue_file_request(&mut self, peer: &BareJid, request: Request) {
        if !self.exchanges_files_with(peer) {
            let response = match request {
                Request::Get(get) => Signal::Response(get.number, Response::Absent(Absence::Unknown)),
                Request::Ping(number, lane) => Signal::Response(number, Response::Pong(lane)),
            };
            return self.send_file_signal(peer, request.lane(), &response);
        }
        let key = (peer.clone(), request.lane());
        let requester = self.state.requesters.entry(key.clone()).or_default();
        if requester.queue.len() < MAX_QUEUED_REQUESTS {
            requester.queue.push_back(request);
            self.serve_next_request(&key);
        }
    }

    fn serve_next_request(&mut self, key: &(BareJid, Lane)) {
        let Some(mut requester) = self.state.requesters.remove(key) else { return };
        let (peer, lane) = key;
        while requester.read.is_none()
            && let Some(request) = requester.queue.front().copied()
        {
            match request {
                Request::Get(Get { id, variant, offset, length, .. }) => {
                    let query = FileQuery::Read { room: Some(self.room.info.id()), id, variant, offset, max: length };
                    requester.read = Some(self.read_files(Purpose::Serve(peer.clone(), *lane), query));
                }
                Request::Ping(number, _) => {
                    requester.queue.pop_front();
                    self.send_file_signal(peer, *lane, &Signal::Response(number, Response::Pong(*lane)));
                }
            }
        }
        self.state.requesters.insert(key.clone(), requester);
    }

    /// Responds to a peer's first request with the result of `read`.
    pub(super) fn serve_block(
        &mut self,
        key: &(BareJid, Lane),
        read: ReadId,
        file: Option<FileRow>,
        data: &[u8],
        changed: &BTreeSet<FileId>,
    ) {
        let (peer, lane) = key;
        let file = file.filter(|_| self.exchanges_files_with(peer));
        let permit = file.as_ref().and_then(|file| self.permits().for_named_file(peer, file));
        let file = permit.as_ref().map(Permit::item);
        let is_from_primary = self.topology().is_primary(peer);
        let requester = self.state.requesters.get_mut(key);
        let Some(requester) = requester.filter(|requester| requester.read == Some(read)) else { return };
        requester.read = None;
        let Some(Request::Get(mut get)) = requester.queue.pop_front() else { return };
        // This room could fetch the file only from the peer that asks.
        let is_from_source = file.is_some_and(|file| file.source.as_ref() == Some(peer));
        if is_from_source {
            get.demand = Demand::Automatic;
        }
        // A recovery or a reflection may still bring the file's message.
        let site = self.room.info.site();
        let is_expected = file.is_none()
            && (site.recovery.is_some() || is_from_primary && self.room.federation.replica.has_file(site, get.id));
        let missing = if is_expected { Absence::Waiting } else { Absence::Unknown };
        match file.map_or(Some(missing), |file| absence(file, &get)) {
            None => permit.iter().for_each(|permit| self.send_block(permit, &get, data)),
            Some(_) if changed.contains(&get.id) => requester.queue.push_front(Request::Get(get)),
            Some(Absence::OnRequest) if is_from_source => {
                self.send_file_signal(peer, *lane, &Signal::Response(get.number, Response::Absent(Absence::Unknown)));
            }
            Some(mut absence) => {
                if let (Absence::Waiting, Some(file)) = (absence, file) {
                    if requester.awaited.len() >= MAX_AWAITED_FILES {
                        requester.awaited.pop_first();
                    }
                    requester.awaited.insert(get.id);
                    if get.demand != Demand::Automatic {
                        self.demand_download(file.clone(), get.demand);
                    }
                    absence = self.handle_early_request(peer, get.id);
                }
                self.send_file_signal(peer, *lane, &Signal::Response(get.number, Response::Absent(absence)));
            }
        }
        self.serve_next_request(key);
    }

    fn send_block(&mut self, permit: &Permit<'_, FileRow>, get: &Get, data: &[u8]) {
        let peer = permit.peer();
        let lane = Lane::of(get.variant);
        if get.with_manifest
            && let Some(manifest) = permit.item().manifest.clone()
        {
            self.send_file_signal(peer, lane, &Signal::Response(get.number, Response::Manifest(Box::new(manifest))));
        }
        for (index, piece) in (0..).zip(data.chunks(get.piece_bytes)) {
            let response = Signal::Response(get.number.wrapping_add(index), Response::Data(piece.to_vec()));
            self.send_file_signal(peer, lane, &response);
        }
    }

    /// Tells the peers that wait for a file to ask again.
    pub(super) fn notify_requesters(&mut self, id: FileId) {
        let requesters = self.state.requesters.iter_mut();
        let waiting: Vec<_> = requesters.filter_map(|(key, it)| it.awaited.remove(&id).then(|| key.clone())).collect();
        for (peer, lane) in waiting {
            if self.exchanges_files_with(&peer) {
                self.send_file_signal(&peer, lane, &Signal::Ready(id));
            }
        }
    }
}
