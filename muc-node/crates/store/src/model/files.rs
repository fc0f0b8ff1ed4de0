//! Files in the in-memory model. Unlike the SQL backends, it releases the space of an ended file immediately.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use warren_model::files::{
    FileChange, FileId, FileQuery, FileRow, FileState, MAX_CHUNK_BYTES, MIN_CHARGED_BYTES, Manifest, PeerUsage, Quota,
    StoredVariant, Usage, Variant,
};
use warren_model::{QueryResult, RoomId, Secret, Seq};

use super::Model;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct File {
    row: FileRow,
    data: BTreeMap<Variant, Vec<u8>>,
}

impl File {
    fn new(id: FileId, owner: BareJid, state: FileState) -> Self {
        let row = FileRow {
            id,
            owner,
            source: None,
            room: None,
            room_jid: None,
            seq: None,
            sent_at: None,
            state,
            expires_at: None,
            manifest: None,
            variants: Vec::new(),
        };
        Self { row, data: BTreeMap::new() }
    }

    fn attach(&mut self, room: RoomId, seq: Seq) {
        self.row.room = Some(room);
        self.row.seq = Some(seq);
    }

    fn charged_bytes(&self) -> u64 {
        self.row.variants.iter().map(|stored| stored.size.max(MIN_CHARGED_BYTES)).sum()
    }

    fn reserve(&mut self, variant: Variant, size: u64) {
        if let Err(at) = self.row.variants.binary_search_by_key(&variant, |stored| stored.variant) {
            self.row.variants.insert(at, StoredVariant { variant, size, received: 0, checkpoint: Vec::new() });
        }
    }

    fn append(&mut self, variant: Variant, offset: u64, data: &[u8], checkpoint: &[u8]) {
        if let Some(stored) = self.row.variants.iter_mut().find(|stored| stored.variant == variant)
            && stored.received == offset
            && (1..=stored.size - offset).contains(&(data.len() as u64))
        {
            stored.received += data.len() as u64;
            stored.checkpoint = checkpoint.to_vec();
            self.data.entry(variant).or_default().extend_from_slice(data);
        }
    }

    fn restart(&mut self, variant: Variant) {
        if let Some(stored) = self.row.variants.iter_mut().find(|stored| stored.variant == variant) {
            stored.received = 0;
            stored.checkpoint.clear();
            self.data.remove(&variant);
        }
    }

    fn read(&self, variant: Variant, offset: u64, max: usize) -> Option<Vec<u8>> {
        let rest = self.data.get(&variant)?.get(usize::try_from(offset).ok()?..)?;
        Some(rest[..rest.len().min(max).min(MAX_CHUNK_BYTES)].to_vec())
    }
}

impl Model {
    /// Stores a complete upload that does not expire. `variants` includes the original.
    pub fn upload(&mut self, id: FileId, uploader: &BareJid, manifest: Manifest, variants: &[(Variant, &[u8])]) {
        let mut file = File::new(id, uploader.clone(), FileState::Complete);
        file.row.manifest = Some(manifest);
        for (variant, data) in variants {
            file.reserve(*variant, data.len() as u64);
            file.append(*variant, 0, data, &[]);
        }
        self.files.insert(id, Arc::new(file));
    }

    pub(super) fn end_files(&mut self, room: RoomId, is_ended: impl Fn(Seq) -> bool) {
        self.files.retain(|_, file| file.row.room != Some(room) || !file.row.seq.is_some_and(&is_ended));
    }

    pub(super) fn change_file(&mut self, room: RoomId, id: FileId, change: &FileChange) {
        if !self.permits(room, id, change) {
            return;
        }
        if let FileChange::Announce { source, .. } = change {
            let mut file = File::new(id, BareJid::from_parts(None, source.domain()), FileState::Waiting);
            file.row.source = Some(source.clone());
            self.files.insert(id, Arc::new(file));
        }
        let Some(file) = self.files.get_mut(&id).map(Arc::make_mut) else { return };
        match change {
            FileChange::Attach { seq, .. } | FileChange::Announce { seq, .. } => file.attach(room, *seq),
            FileChange::Supplier(source) => file.row.source = Some(source.clone()),
            FileChange::Manifest(manifest) => {
                file.row.manifest.get_or_insert_with(|| (**manifest).clone());
            }
            FileChange::Reserve { variant, size, .. } => file.reserve(*variant, *size),
            FileChange::Chunk { variant, offset, data, checkpoint } => file.append(*variant, *offset, data, checkpoint),
            FileChange::Restart(variant) => file.restart(*variant),
            FileChange::State(state) => file.row.state = *state,
        }
    }

    fn permits(&self, room: RoomId, id: FileId, change: &FileChange) -> bool {
        let is_logged = |seq: &Seq| self.rooms.get(&room).is_some_and(|room| room.log.contains_key(seq));
        let file = self.files.get(&id).map(|file| &file.row);
        let announced = file.filter(|file| file.room == Some(room) && file.source.is_some());
        match change {
            FileChange::Attach { uploader, seq } => {
                is_logged(seq) && file.is_some_and(|file| file.owner == *uploader && file.seq.is_none())
            }
            FileChange::Announce { seq, .. } => is_logged(seq) && file.is_none(),
            FileChange::Supplier(_) => file.is_some_and(|file| file.room == Some(room) && file.source.is_none()),
            FileChange::Reserve { size, quota, .. } => {
                announced.is_some_and(|file| self.fits(&file.owner, *size, *quota))
            }
            _ => announced.is_some(),
        }
    }

    fn fits(&self, owner: &BareJid, size: u64, quota: Quota) -> bool {
        let site = self.files.values().map(|file| file.charged_bytes()).sum();
        let owned = self.files.values().filter(|file| file.row.owner == *owner).map(|file| file.charged_bytes()).sum();
        size.max(MIN_CHARGED_BYTES)
            <= quota.owner_bytes.saturating_sub(owned).min(quota.site_bytes.saturating_sub(site))
    }

    pub(super) fn query_files(&self, query: &FileQuery) -> QueryResult {
        let all = || self.files.values().map(|file| &file.row);
        let in_room = |room: &RoomId| {
            let mut files: Vec<_> = all().filter(|file| file.room == Some(*room)).collect();
            files.sort_by_key(|file| file.seq);
            files.into_iter()
        };
        let found: Vec<&FileRow> = match query {
            FileQuery::Get(id) => self.files.get(id).map(|file| &file.row).into_iter().collect(),
            FileQuery::Pending { room, after, max } => {
                let is_match = |file: &&FileRow| file.state.is_pending() || file.state == FileState::OverQuota;
                in_room(room).filter(|file| file.seq > Some(*after)).filter(is_match).take(*max).collect()
            }
            FileQuery::Posted { room, after, through } => {
                in_room(room).filter(|file| file.seq > Some(*after) && file.seq <= Some(*through)).collect()
            }
            // A file's record and its data are one value here.
            FileQuery::Damaged { .. } => Vec::new(),
            FileQuery::Uploads { uploader, after, max } => {
                let uploads = all().filter(|file| file.owner == *uploader && file.source.is_none());
                uploads.filter(|file| Some(file.id) > *after).take(*max).collect()
            }
            FileQuery::Read { room, id, variant, offset, max } => {
                let file = self.files.get(id).filter(|file| room.is_none() || file.row.room == *room);
                return QueryResult::FileData {
                    data: file.and_then(|file| file.read(*variant, *offset, *max)).unwrap_or_default(),
                    file: file.map(|file| Box::new(self.with_message(&file.row))),
                };
            }
            FileQuery::Usage => return QueryResult::FileUsage(self.usage()),
            FileQuery::Key => return QueryResult::FileKey(Secret::default()),
        };
        QueryResult::Files(found.into_iter().map(|file| self.with_message(file)).collect())
    }

    fn with_message(&self, file: &FileRow) -> FileRow {
        let room = file.room.and_then(|room| self.rooms.get(&room));
        let sent_at = room.zip(file.seq).and_then(|(room, seq)| Some(room.log.get(&seq)?.sent_at));
        FileRow { room_jid: room.map(|room| room.row.jid.clone()), sent_at, ..file.clone() }
    }

    fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        let mut peers = BTreeMap::<String, PeerUsage>::new();
        for file in self.files.values() {
            let row = &file.row;
            usage.files += u64::from(row.stored(Variant::Original).is_some());
            usage.bytes += file.charged_bytes();
            if row.source.is_some() {
                let peer = peers.entry(row.owner.to_string()).or_default();
                peer.bytes += if row.owner.node().is_none() { file.charged_bytes() } else { 0 };
                peer.over_quota_files += u64::from(row.state == FileState::OverQuota);
                if row.state.is_pending() {
                    peer.waiting_files += 1;
                    peer.waiting_bytes += row.variants.iter().map(|stored| stored.size - stored.received).sum::<u64>();
                }
            }
        }
        peers.retain(|_, peer| *peer != PeerUsage::default());
        usage.peers = peers.into_iter().map(|(domain, peer)| PeerUsage { domain, ..peer }).collect();
        usage
    }
}
