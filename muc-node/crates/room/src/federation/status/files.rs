//! Reads this site's progress with the files of the messages whose status is wanted.

use std::collections::{BTreeMap, BTreeSet};

use warren_federation::ReadId;
use warren_federation::status::FileStatus;
use warren_model::files::{FileId, FileQuery, FileState};
use warren_model::{Query, QueryResult, RoomId};

use crate::reader::Reader;
use crate::state::Outbox;

#[derive(Debug, Default)]
pub(super) struct LocalFiles {
    /// `None` until the first read has finished.
    wanted: BTreeMap<FileId, Option<FileStatus>>,
    stale: BTreeSet<FileId>,
    read: Option<(ReadId, FileId)>,
}

impl LocalFiles {
    /// `None` until all of the files have been read.
    pub(super) fn status(&self, files: &[FileId]) -> Option<FileStatus> {
        files.iter().map(|id| *self.wanted.get(id)?).min()?
    }

    pub(super) fn is_reading(&self) -> bool {
        self.read.is_some()
    }

    /// Replaces the set of wanted files, and reads those that are new or have changed.
    pub(super) fn refresh(&mut self, files: &BTreeSet<FileId>, outbox: &mut Outbox) {
        self.stale.retain(|id| files.contains(id));
        self.stale.extend(files.iter().filter(|id| !self.wanted.contains_key(id)));
        self.wanted = files.iter().map(|id| (*id, self.wanted.get(id).copied().flatten())).collect();
        self.read_next(outbox);
    }

    pub(super) fn on_change(&mut self, id: FileId) {
        if self.wanted.contains_key(&id) {
            self.stale.insert(id);
        }
    }

    fn read_next(&mut self, outbox: &mut Outbox) {
        if self.read.is_none() {
            self.read = self
                .stale
                .pop_first()
                .map(|id| (outbox.query_store(Reader::DeliveryStatus, Query::File(FileQuery::Get(id))), id));
        }
    }

    pub(super) fn on_read(&mut self, read: ReadId, answer: &QueryResult, room: RoomId, outbox: &mut Outbox) {
        let Some((_, id)) = self.read.take_if(|(pending, _)| *pending == read) else { return };
        let file = if let QueryResult::Files(files) = answer { files.first() } else { None };
        let status = match file.filter(|file| file.room == Some(room)).map(|file| file.state) {
            Some(FileState::Complete) => FileStatus::Stored,
            Some(FileState::OnRequest) => FileStatus::OnRequest,
            Some(FileState::OverQuota | FileState::Unavailable) | None => FileStatus::Missing,
            Some(_) => FileStatus::Waiting,
        };
        self.wanted.entry(id).and_modify(|known| *known = Some(status));
        self.read_next(outbox);
    }
}
