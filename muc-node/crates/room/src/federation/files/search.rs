//! Runs the rounds of the search for a file. [`Suppliers::next_round`] judges each round. `fetch` asks the peer that
//! [`Suppliers::supplier_of`] chooses.

use jid::BareJid;
use warren_federation::files::{Absence, NextRound, Suppliers};
use warren_model::files::{FileId, FileState};
use warren_model::{Query, QueryResult, Seq};

use super::{Purpose, Read, Transfers};
use crate::federation::{PeerFeature, PeerParts};
use crate::payload::Payload;
use crate::reader::Reader;

impl PeerFeature<'_, Transfers> {
    pub(super) fn suppliers(&self) -> Suppliers<'_, PeerParts> {
        let peerings = &self.room.federation.peerings;
        Suppliers { policy: self.policy(), peerings, sources: &self.state.retries.sources, access: self }
    }

    /// Called when no reachable peer is left to ask. Widens the search, gives up, or schedules the next round.
    pub(super) fn end_round(&mut self, id: FileId) {
        let Some(download) = self.state.pending.downloads.get(&id) else { return };
        let retry = self.policy().peer_timers(&download.source).retry;
        match self.suppliers().next_round(download) {
            Some(NextRound::ReadOrigin) => self.read_origin(id),
            Some(NextRound::OnRequest) => self.end_download(id, FileState::OnRequest),
            Some(NextRound::Fail(failure)) => self.fail_download(id, failure),
            Some(NextRound::Retry(awaited)) => {
                let Some(download) = self.state.pending.downloads.get_mut(&id) else { return };
                download.await_next_round(awaited, retry, self.now.mono);
                self.check_file(id);
            }
            None => {}
        }
    }

    /// Returns the response to a peer that asks for a file which this room is waiting for.
    pub(super) fn handle_early_request(&mut self, peer: &BareJid, id: FileId) -> Absence {
        if let Some(download) = self.state.pending.downloads.get_mut(&id)
            && download.source == *peer
            && !std::mem::replace(&mut download.search.is_mutual, true)
        {
            self.read_origin(id);
        }
        let Some(download) = self.state.pending.downloads.get(&id) else { return Absence::Waiting };
        if !self.suppliers().is_worth_awaiting(peer, download) {
            return Absence::Unknown;
        }
        // Three rooms can wait for each other in a circle. The one whose upload is lost ends that, once it knows.
        if download.is_polling && !download.search.has_read_origin && self.suppliers().is_relay(peer, download) {
            self.read_origin(id);
        }
        Absence::Waiting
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
    }
}
