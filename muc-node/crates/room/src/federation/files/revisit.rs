//! Returns to files whose transfer has ended: the large ones that a faster bearer admits or that a standby's hub has since
//! fetched on request, the lost ones for which a recovery has found a source, and those whose data has vanished.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_federation::files::{Demand, Download, FileAccess, Lane, Limits, Signal, TransferFailure};
use warren_federation::{PeeringEvent, Retry, Site};
use warren_model::files::{FileChange, FileId, FileQuery, FileRow, FileState};
use warren_model::{Row, Seq};

use super::{Purpose, Transfers};
use crate::federation::PeerFeature;
use crate::io::Effect;

/// The number of log positions whose files one read returns.
const SCAN_POSITIONS: u64 = 4096;
/// A faster bearer fetches the large files among this many of the newest log entries.
const RECENT_POSITIONS: u64 = 1000;
/// A `<ready/>` for a file that is not in memory is ignored beyond this many running reads.
const MAX_READS: usize = 512;
/// Further files are reported to a peer only once.
const MAX_UNCONFIRMED_FILES: usize = 256;
/// The room stops reporting a complete file to a peer that does not confirm it.
const MAX_COMPLETION_ATTEMPTS: u32 = 6;

/// The further attempts at lost files.
#[derive(Debug, Default)]
pub(super) struct Retries {
    /// The trusted sources of a recovery, which need no peering.
    pub sources: BTreeSet<BareJid>,
    /// The number of files that have failed again since the latest scan began.
    failures: u64,
    /// For each peer, the timer and the number of attempts of each unconfirmed [`Signal::Complete`].
    completions: BTreeMap<BareJid, BTreeMap<FileId, (Retry, u32)>>,
}

impl Retries {
    pub(super) fn confirm(&mut self, peer: &BareJid, id: FileId) {
        if let Some(files) = self.completions.get_mut(peer) {
            files.remove(&id);
        }
    }
}

impl Transfers {
    /// The number of files that are still lost, or `None` while the room is trying to get some.
    pub(in crate::federation) fn lost_after_retry(&self) -> Option<u64> {
        let retried = || self.pending.downloads.values().filter(|download| download.is_retry);
        let is_scanning = self.is_scanning(FileState::Unavailable) || self.is_verifying();
        let is_settled = !is_scanning && retried().all(Download::is_overdue);
        is_settled.then(|| self.retries.failures + retried().count() as u64)
    }

    /// Whether the room is looking for files whose data has vanished from the store.
    pub(in crate::federation) fn is_verifying(&self) -> bool {
        self.reads.values().any(|read| matches!(read.purpose, Purpose::Damaged(_) | Purpose::Refetch))
    }

    pub(in crate::federation) fn is_overdue(&self, id: FileId) -> bool {
        self.pending.downloads.get(&id).is_some_and(Download::is_overdue)
    }

    fn is_scanning(&self, state: FileState) -> bool {
        self.reads.values().any(|read| matches!(read.purpose, Purpose::Scan(wanted, _) if wanted == state))
    }
}

impl PeerFeature<'_, Transfers> {
    /// Asks for the large files again if `site` is this standby's hub, whose `<ready/>` an outage may have lost.
    pub(super) fn rescan_for(&mut self, site: &str) {
        if self.room.info.primary().is_some_and(|hub| hub.domain().as_str() == site)
            && !self.state.is_scanning(FileState::OnRequest)
        {
            self.scan_after(FileState::OnRequest, Seq(0));
        }
    }

    /// Returns to the recent large files if the bearer to one of the room's peers has become faster.
    pub(super) fn rescan_after_rise(&mut self, old: &Site) {
        let site = self.room.info.site();
        let has_risen = |peer: &BareJid| {
            let domain = peer.domain().as_str();
            site.quick_file_bytes.get(domain) > old.quick_file_bytes.get(domain)
        };
        if self.room.federation.peers().any(has_risen) && !self.state.is_scanning(FileState::OnRequest) {
            self.scan_after(FileState::OnRequest, self.last_old_position());
        }
    }

    fn last_old_position(&self) -> Seq {
        Seq(self.room.log.head().0.saturating_sub(RECENT_POSITIONS))
    }

    fn is_recent_and_quick(&self, file: &FileRow) -> bool {
        file.seq > Some(self.last_old_position()) && self.is_quick(file) == Some(true)
    }

    /// Whether the link to the file's source admits it without a request. `None` if there is no such link.
    fn is_quick(&self, file: &FileRow) -> Option<bool> {
        Some(Limits::for_peer(self.room.info.site(), file.source.as_ref()?)?.admits_automatically(file))
    }

    /// Adds a source that the recovery trusts, and asks it for the lost files.
    pub(in crate::federation) fn retry_lost_files_from(&mut self, source: &BareJid) {
        self.exchange_for_repair(source);
        self.state.retries.sources.insert(source.clone());
        for download in self.state.pending.downloads.values_mut().filter(|download| download.is_polling) {
            download.is_retry |= download.search.is_failing() || download.search.is_long;
        }
        self.retry_lost_files();
    }

    pub(in crate::federation) fn retry_lost_files(&mut self) {
        self.state.pending.retry_polling();
        self.state.invalidate();
        if !self.state.is_scanning(FileState::Unavailable) {
            self.state.retries.failures = 0;
            self.scan_after(FileState::Unavailable, Seq(0));
        }
    }

    /// Fetches the files again whose data has vanished from the store.
    pub(in crate::federation) fn verify_files(&mut self) {
        if self.room.info.site().files.is_some() && !self.state.is_verifying() {
            self.continue_damage_scan(Vec::new(), Seq(0));
        }
    }

    pub(super) fn continue_damage_scan(&mut self, files: Vec<FileRow>, after: Seq) {
        for file in files {
            let holder = || self.room.federation.peers().find(|peer| self.may_obtain(peer, &file));
            let Some(source) = file.source.as_ref().or_else(holder).cloned() else { continue };
            if self.state.pending.downloads.contains_key(&file.id) {
                continue;
            }
            let restarts = file.variants.iter().map(|stored| FileChange::Restart(stored.variant));
            let changes = [FileChange::Supplier(source.clone()), FileChange::State(FileState::Unavailable)];
            for change in changes.into_iter().chain(restarts) {
                self.outbox.persist(Row::File(file.id, change));
            }
            self.outbox.push(Effect::Peering(source, PeeringEvent::TransferFailed(TransferFailure::Damaged)));
            self.state.mark_changed(file.id);
            self.read_files(Purpose::Refetch, FileQuery::Get(file.id));
        }
        if after < self.room.log.head() {
            let through = Seq(after.0 + SCAN_POSITIONS);
            let query = FileQuery::Damaged { room: self.room.info.id(), after, through };
            self.read_files(Purpose::Damaged(through), query);
        }
    }

    fn scan_after(&mut self, state: FileState, after: Seq) {
        if self.room.info.site().files.is_some() && after < self.room.log.head() {
            let through = Seq(after.0 + SCAN_POSITIONS);
            self.read_files(
                Purpose::Scan(state, through),
                FileQuery::Posted { room: self.room.info.id(), after, through },
            );
        }
    }

    pub(super) fn continue_scan(&mut self, files: Vec<FileRow>, state: FileState, through: Seq) {
        for file in files.into_iter().filter(|file| file.state == state) {
            // Outside a recovery, only a user retries a file that exceeds the link's limit.
            if state != FileState::Unavailable
                || self.room.info.site().recovery.is_some()
                || self.is_quick(&file) != Some(false)
            {
                self.revisit(file);
            }
        }
        self.scan_after(state, through);
    }

    /// Handles a `<ready/>` for a file that the room is not fetching.
    pub(super) fn handle_late_ready(&mut self, peer: &BareJid, id: FileId) {
        if self.policy().is_uplink_candidate(peer) && self.state.reads.len() < MAX_READS {
            self.read_files(Purpose::Revisit(peer.clone()), FileQuery::Get(id));
        }
    }

    /// A plain `<ready/>` also follows a failed transfer. If it restarted transfers in both directions, two rooms would
    /// never give up on a lost file.
    pub(super) fn handle_complete(&mut self, peer: &BareJid, id: FileId) {
        if !self.exchanges_files_with(peer) || self.state.reads.len() >= MAX_READS {
            return;
        }
        if self.policy().is_uplink_candidate(peer) || self.state.pending.downloads.contains_key(&id) {
            self.handle_ready(peer, id);
        } else {
            self.read_files(Purpose::Revisit(peer.clone()), FileQuery::Get(id));
        }
        self.send_file_signal(peer, Lane::Preview, &Signal::Noted(id));
    }

    /// Retries the failed transfers of a message that `peer` has sent again. A relay that has lost its store knows of
    /// the files again once a sync has returned their message.
    pub(in crate::federation) fn on_files_repeated(&mut self, peer: &BareJid, ids: &[FileId]) {
        for id in ids {
            if self.exchanges_files_with(peer)
                && self.state.reads.len() < MAX_READS
                && !self.state.pending.downloads.contains_key(id)
            {
                self.read_files(Purpose::Revisit(peer.clone()), FileQuery::Get(*id));
            }
        }
    }

    /// A downstream room may restart only a failed transfer, as its users can.
    pub(super) fn finish_late_ready(&mut self, peer: &BareJid, file: FileRow) {
        if self.policy().is_uplink_candidate(peer)
            || file.state == FileState::Unavailable
                && self.exchanges_files_with(peer)
                && self.permits().for_named_file(peer, &file).is_some()
        {
            self.revisit(file);
        }
    }

    /// Checks whether the backup had a file of this site, whose message was just recovered.
    pub(in crate::federation) fn check_restored_upload(&mut self, id: FileId) {
        self.read_files(Purpose::Restored, FileQuery::Get(id));
    }

    /// The peers may have given up on the file while this room lacked its message.
    pub(super) fn report_restored_upload(&mut self, file: &FileRow) {
        let state = self.room.federation;
        for peer in state.peers() {
            if file.state == FileState::Complete && self.may_obtain(peer, file) {
                self.report_completion(peer, file.id);
            }
        }
    }

    pub(super) fn revisit(&mut self, file: FileRow) {
        let id = file.id;
        let is_lost = file.state == FileState::Unavailable;
        let was_too_large = file.state == FileState::OnRequest && self.is_recent_and_quick(&file);
        if is_lost || was_too_large || file.state == FileState::OnRequest && self.room.info.primary().is_some() {
            self.demand_download(file, Demand::Automatic);
            self.state.pending.downloads.entry(id).and_modify(|download| {
                download.is_retry = is_lost;
                download.was_too_large = was_too_large;
            });
        }
    }

    /// Called when a transfer has ended. Tells the peers that may have stopped asking for the file.
    pub(super) fn report_late_file(&mut self, download: &Download) {
        let file = download.row();
        self.state.retries.failures += u64::from(download.is_retry && file.state == FileState::Unavailable);
        if file.state != FileState::Complete {
            return;
        }
        let was_lost = download.is_retry || download.search.is_mutual || download.supplier != download.source;
        let state = self.room.federation;
        for peer in state.peers().filter(|peer| **peer != download.supplier) {
            let was_on_request = download.demand != Demand::Automatic && self.policy().is_own_standby(peer);
            if (was_lost || was_on_request || download.was_too_large) && self.may_obtain(peer, file) {
                self.report_completion(peer, file.id);
            }
        }
    }

    fn report_completion(&mut self, peer: &BareJid, id: FileId) {
        let files = self.state.retries.completions.entry(peer.clone()).or_default();
        if files.len() >= MAX_UNCONFIRMED_FILES {
            return self.send_file_signal(peer, Lane::Preview, &Signal::Complete(id));
        }
        let (retry, _) = files.entry(id).or_default();
        retry.start(self.now.mono);
        self.state.invalidate();
    }

    /// Returns when the next attempt is due. An unreachable peer uses up no attempts.
    pub(super) fn send_due_completions(&mut self) -> Option<Duration> {
        let mut completions = std::mem::take(&mut self.state.retries.completions);
        completions.retain(|peer, files| !files.is_empty() && self.exchanges_files_with(peer));
        let mut deadlines = Vec::new();
        for (peer, files) in &mut completions {
            if !self.can_fetch_from(peer) {
                continue;
            }
            let timers = self.policy().peer_timers(peer);
            files.retain(|id, (retry, attempts)| {
                if retry.poll(timers, self.now.mono) {
                    *attempts += 1;
                    self.send_file_signal(peer, Lane::Preview, &Signal::Complete(*id));
                }
                deadlines.extend(retry.deadline());
                *attempts < MAX_COMPLETION_ATTEMPTS
            });
        }
        self.state.retries.completions = completions;
        deadlines.into_iter().min()
    }
}
