//! Lets a standby copy the large files that its hub has fetched on request.

use warren_model::Seq;
use warren_model::files::{FileQuery, FileRow, FileState};

use super::signal::Demand;
use super::{Purpose, Transfers};
use crate::federation::feature::PeerFeature;

/// The number of log positions whose files one read returns.
const SCAN_POSITIONS: u64 = 4096;

impl PeerFeature<'_, Transfers> {
    /// Asks for all such files again if `site` is the hub's, whose `<ready/>` an outage may have lost.
    pub(super) fn rescan_for(&mut self, site: &str) {
        let is_hub = self.room.info.primary().is_some_and(|hub| hub.domain().as_str() == site);
        if is_hub
            && self.room.info.site().files.is_some()
            && !self.state.reads.values().any(|read| matches!(read.purpose, Purpose::Mirror(Some(_))))
        {
            self.scan_after(Seq(0));
        }
    }

    fn scan_after(&mut self, after: Seq) {
        let through = Seq(after.0 + SCAN_POSITIONS);
        self.read_files(
            Purpose::Mirror(Some(through)),
            FileQuery::Posted { room: self.room.info.id(), after, through },
        );
    }

    pub(super) fn mirror_files(&mut self, files: impl Iterator<Item = FileRow>, scanned_through: Option<Seq>) {
        for file in files.filter(|file| file.state == FileState::OnRequest) {
            self.demand_download(file, Demand::Automatic);
        }
        if let Some(position) = scanned_through.filter(|position| *position < self.room.log.head()) {
            self.scan_after(position);
        }
    }
}
