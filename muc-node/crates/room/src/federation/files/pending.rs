//! The files that the room lacks. The store has all of them, and memory holds a bounded part.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_federation::files::{Demand, Download, Lane, Limits, TransferFailure, Window};
use warren_federation::{PeeringEvent, ReadId};
use warren_model::Seq;
use warren_model::files::{FileId, FileQuery, FileRow, FileState, Variant};

use super::{Purpose, Transfers};
use crate::command::{Error, Impact};
use crate::federation::PeerFeature;
use crate::io::Effect;

/// The room lists no further files while it has this many in memory.
const MAX_LISTED_FILES: usize = 256;
/// The limit including the last page, and the files that users have asked for.
const MAX_DOWNLOADS: usize = 512;
/// It must exceed the number of files in one message.
const PAGE_FILES: usize = 64;
const MAX_UNREAD_DEMANDS: usize = 64;
/// How often the room checks that the files still exist, and returns to those that it has set aside.
const AUDIT_INTERVAL: Duration = Duration::from_mins(30);
/// The same after a sign that a file that was set aside has become available.
const EARLY_AUDIT_DELAY: Duration = Duration::from_mins(1);
const QUOTA_RETRY_DELAY: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Pending {
    pub downloads: BTreeMap<FileId, Download>,
    listed_through: Seq,
    /// Whether the store may have files after `listed_through`.
    has_more: bool,
    is_listing: bool,
    /// Whether the store has earlier files that are not in memory.
    has_set_aside: bool,
    audit_at: Option<Duration>,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.downloads.is_empty() && !self.has_more && !self.is_listing && !self.has_set_aside
    }

    pub(super) fn expect_more(&mut self) {
        self.has_more = true;
    }

    fn is_overfull(&self) -> bool {
        self.has_more && self.downloads.len() >= MAX_LISTED_FILES
    }

    /// Starts or stops the timer of the audit, and returns the next deadline.
    pub(super) fn schedule(&mut self, now: Duration) -> Option<Duration> {
        self.audit_at = (!self.is_empty()).then(|| self.audit_at.unwrap_or(now + AUDIT_INTERVAL));
        if self.downloads.is_empty() {
            self.hurry_audit(now);
        }
        self.downloads.values().filter_map(|download| download.retry_at).chain(self.audit_at).min()
    }

    fn hurry_audit(&mut self, now: Duration) {
        if self.has_set_aside {
            self.audit_at = self.audit_at.map(|at| at.min(now + EARLY_AUDIT_DELAY));
        }
    }

    fn retry(&mut self, filter: impl Fn(&Download) -> bool) {
        self.downloads.values_mut().filter(|download| filter(download)).for_each(Download::retry_early);
    }

    pub(super) fn retry_over_quota(&mut self) {
        self.retry(|download| download.row().state == FileState::OverQuota);
    }

    pub(super) fn retry_polling(&mut self) {
        self.retry(|download| download.is_polling);
    }
}

impl PeerFeature<'_, Transfers> {
    /// Ends the backoff of each file that the site `domain` may supply.
    pub(super) fn retry_site(&mut self, domain: &str) {
        for id in self.downloads_where(|files, download| files.suppliers().may_supply(domain, download)) {
            self.state.pending.downloads.entry(id).and_modify(Download::retry_early);
        }
        self.state.pending.hurry_audit(self.now.mono);
    }

    pub(super) fn handle_ready(&mut self, peer: &BareJid, id: FileId) {
        self.state.invalidate();
        let Some(download) = self.state.pending.downloads.get(&id) else {
            self.handle_late_ready(peer, id);
            return self.state.pending.hurry_audit(self.now.mono);
        };
        if self.suppliers().is_relay(peer, download)
            && let Some(download) = self.state.pending.downloads.get_mut(&id)
        {
            download.search.absences.remove(peer);
            if std::mem::take(&mut download.is_polling) {
                download.retry_at = None;
                // The attempt has not failed, so it does not lengthen the backoff.
                download.attempts = download.attempts.saturating_sub(1);
            }
        }
    }

    /// Fetches a file for a user, although it exceeds a link's size limit or an earlier transfer has failed.
    pub(crate) fn fetch_file(&mut self, id: FileId) -> Result<Impact, Error> {
        let reads = self.state.reads.values();
        if reads.filter(|read| matches!(read.purpose, Purpose::Demand(_))).count() >= MAX_UNREAD_DEMANDS {
            return Err(Error::Unavailable("too many files are being requested: try again in a moment".into()));
        }
        self.read_files(Purpose::Demand(id), FileQuery::Get(id));
        Ok(Impact::on_room(true, 0))
    }

    pub(super) fn demand_download(&mut self, row: FileRow, demand: Demand) {
        let id = row.id;
        let transfers = &mut *self.state;
        let downloads = &mut transfers.pending.downloads;
        if row.state == FileState::Complete {
            return;
        }
        let Some(mut download) = downloads.remove(&id).or_else(|| Download::new(row)) else { return };
        let is_over_quota = download.row().state == FileState::OverQuota;
        // A repetition must not cause traffic on the link.
        if download.demand == Demand::Automatic || is_over_quota && demand == Demand::Retry {
            download.demand = demand;
            download.search.absences.clear();
            download.is_polling = false;
            download.retry_at = None;
        }
        let has_changed = !is_over_quota && download.set_state(download.active_state(), self.outbox);
        if downloads.len() < MAX_DOWNLOADS {
            downloads.insert(id, download);
        } else {
            transfers.pending.has_set_aside = true;
        }
        transfers.invalidate();
        if has_changed {
            transfers.mark_changed(id);
            transfers.progressed.push(id);
        }
    }

    pub(super) fn list_pending_files(&mut self) {
        if self.state.pending.is_overfull() {
            self.set_files_aside(Self::is_stalled);
        }
        let pending = &mut self.state.pending;
        if pending.has_more && !pending.is_listing && !pending.is_overfull() {
            pending.has_more = false;
            pending.is_listing = true;
            let query =
                FileQuery::Pending { room: self.room.info.id(), after: pending.listed_through, max: PAGE_FILES };
            self.read_files(Purpose::List, query);
        }
    }

    pub(super) fn add_listed_files(&mut self, files: Vec<FileRow>, changed: &BTreeSet<FileId>) {
        self.state.invalidate();
        let pending = &mut self.state.pending;
        let is_full = files.len() >= PAGE_FILES;
        pending.is_listing = false;
        pending.has_more |= is_full;
        if let Some(last) = files.last().and_then(|file| file.seq) {
            // A full page may end among the files of one message.
            pending.listed_through = Seq(last.0.saturating_sub(is_full.into()));
        }
        for download in files.into_iter().filter(|file| !changed.contains(&file.id)).filter_map(Download::new) {
            if pending.downloads.len() < MAX_DOWNLOADS {
                pending.downloads.entry(download.row().id).or_insert(download);
            } else {
                pending.has_set_aside = true;
            }
        }
    }

    fn is_stalled(&self, download: &Download) -> bool {
        let windows = &self.state.windows;
        let is_silent = |lane| windows.get(&(download.supplier.clone(), lane)).is_some_and(Window::is_silent);
        download.is_polling
            || download.retry_at.is_some()
            || self.suppliers().supplier_of(download).is_none()
            || Lane::ALL.into_iter().any(is_silent)
    }

    fn downloads_where(&self, filter: impl Fn(&Self, &Download) -> bool) -> Vec<FileId> {
        let downloads = self.state.pending.downloads.iter();
        downloads.filter(|(_, download)| filter(self, download)).map(|(id, _)| *id).collect()
    }

    /// Makes room for later files, which must not wait for a site that is unreachable.
    fn set_files_aside(&mut self, filter: impl Fn(&Self, &Download) -> bool) {
        for id in self.downloads_where(filter) {
            let transfers = &mut *self.state;
            if !transfers.windows.values().any(|window| window.contains(id)) {
                transfers.pending.downloads.remove(&id);
                transfers.pending.has_set_aside = true;
                transfers.mark_changed(id);
            }
        }
    }

    pub(super) fn audit_downloads(&mut self) {
        let pending = &mut self.state.pending;
        if pending.audit_at.take_if(|at| *at <= self.now.mono).is_none() {
            return;
        }
        if pending.is_overfull() {
            self.set_files_aside(|_, download| download.demand == Demand::Automatic);
        } else if !pending.has_more && !pending.is_listing && std::mem::take(&mut pending.has_set_aside) {
            pending.listed_through = Seq(0);
            pending.has_more = true;
        }
        for id in self.downloads_where(|files, download| files.suppliers().is_orphaned(download)) {
            self.fail_download(id, TransferFailure::NoSupplier);
        }
        for id in self.downloads_where(Self::is_stalled) {
            self.check_file(id);
        }
    }

    /// Reads a file's record, because the store ends files and refuses reservations without telling the room.
    pub(super) fn check_file(&mut self, id: FileId) -> ReadId {
        self.read_files(Purpose::Check(id), FileQuery::Get(id))
    }

    pub(super) fn reserve_variant(&mut self, peer: &BareJid, id: FileId, variant: Variant) {
        let Some(limits) = Limits::for_peer(self.room.info.site(), peer) else { return };
        let Some(download) = self.state.pending.downloads.get_mut(&id) else { return };
        download.reserve(variant, limits.quota, self.outbox);
        let read = self.check_file(id);
        self.state.pending.downloads.entry(id).and_modify(|it| it.reservation = Some(read));
    }

    pub(super) fn finish_file_check(&mut self, id: FileId, read: ReadId, stored: Option<&FileRow>) {
        let Some(stored) = stored else { return self.end_download(id, FileState::Unavailable) };
        let transfers = &mut *self.state;
        let download = transfers.pending.downloads.get_mut(&id);
        let Some(download) = download.filter(|download| download.reservation == Some(read)) else { return };
        let fits = download.confirm_reservations(stored);
        let state = if fits { download.active_state() } else { FileState::OverQuota };
        let has_changed = download.set_state(state, self.outbox);
        if !fits {
            download.postpone(QUOTA_RETRY_DELAY, self.now.mono);
            transfers.cancel(id);
        }
        transfers.invalidate();
        if has_changed {
            transfers.progressed.push(id);
        }
    }

    pub(super) fn fail_download(&mut self, id: FileId, failure: TransferFailure) {
        let Some(download) = self.state.pending.downloads.get(&id) else { return };
        self.outbox.push(Effect::Peering(download.source.clone(), PeeringEvent::TransferFailed(failure)));
        self.end_download(id, FileState::Unavailable);
    }

    pub(super) fn end_download(&mut self, id: FileId, state: FileState) {
        let transfers = &mut *self.state;
        let Some(mut download) = transfers.pending.downloads.remove(&id) else { return };
        download.set_state(state, self.outbox);
        transfers.cancel(id);
        self.publish_file_change(id);
        self.report_late_file(&download);
    }
}
