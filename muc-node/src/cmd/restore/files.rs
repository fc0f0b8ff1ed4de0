//! Restores the files of an export. Their data may not fit in memory, so the export is read twice: once to verify the
//! data, and once to store it.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use data_encoding::BASE64;
use jid::BareJid;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest, Sha256};
use warren_model::files::{FileChange, FileHash, FileId, FileState, MAX_CHUNK_BYTES, Manifest, Quota, Variant};
use warren_model::{Row, Seq};

use crate::inspect::FileRecord;

/// The files that an export has described so far.
#[derive(Default)]
pub struct Files {
    manifests: BTreeMap<FileId, Box<Manifest>>,
    /// The length and the digest of each variant's data.
    received: BTreeMap<(FileId, Variant), (u64, Sha256)>,
}

impl Files {
    /// Verifies a record, and returns the row for its data. Ignores data that does not continue its variant, because
    /// the input may join overlapping exports.
    pub fn add(&mut self, record: &Value) -> anyhow::Result<Option<Row>> {
        match FileRecord::deserialize(record)? {
            FileRecord::File { file, manifest } => {
                self.manifests.entry(file).or_insert(manifest);
                Ok(None)
            }
            FileRecord::Data { file, variant, offset, base64 } => {
                let blob = self.manifests.get(&file).and_then(|manifest| manifest.blob(variant));
                let blob = blob.context("no earlier `file` record describes this data")?;
                let data = BASE64.decode(base64.as_bytes()).context("`base64` is invalid")?;
                let (length, hasher) = self.received.entry((file, variant)).or_default();
                if offset != *length {
                    return Ok(None);
                }
                *length += data.len() as u64;
                hasher.update(&data);
                ensure!(data.len() <= MAX_CHUNK_BYTES && *length <= blob.size, "the data is too long");
                ensure!(
                    *length < blob.size || FileHash(hasher.clone().finalize().into()) == blob.hash,
                    "the data does not match its hash; copy or export it again"
                );
                Ok(Some(Row::File(file, FileChange::Chunk { variant, offset, data, checkpoint: Vec::new() })))
            }
        }
    }

    pub fn has_data(&self) -> bool {
        !self.received.is_empty()
    }

    /// Whether both have read the same amount of the same files.
    pub fn matches(&self, other: &Self) -> bool {
        self.manifests == other.manifests && self.lengths().eq(other.lengths())
    }

    fn lengths(&self) -> impl Iterator<Item = ((FileId, Variant), u64)> {
        self.received.iter().map(|(key, (length, _))| (*key, *length))
    }

    /// Returns `None` unless the export has all of the variant.
    fn verified_size(&self, id: FileId, variant: Variant) -> Option<u64> {
        let size = self.manifests.get(&id)?.blob(variant)?.size;
        (self.received.get(&(id, variant)).map_or(0, |(length, _)| *length) == size).then_some(size)
    }

    pub fn is_complete(&self, id: FileId) -> bool {
        self.verified_size(id, Variant::Original).is_some()
    }

    /// The rows that precede a file's data. They record the file as one from the exported room `source`, which a user
    /// can therefore ask for the missing variants.
    pub fn rows(&self, id: FileId, source: &BareJid, seq: Seq) -> Vec<Row> {
        let mut changes = vec![FileChange::Announce { source: source.clone(), seq }];
        changes.extend(self.manifests.get(&id).cloned().map(FileChange::Manifest));
        changes.extend(Variant::ALL.into_iter().filter_map(|variant| {
            Some(FileChange::Reserve { variant, size: self.verified_size(id, variant)?, quota: Quota::UNLIMITED })
        }));
        changes.push(FileChange::State(if self.is_complete(id) { FileState::Complete } else { FileState::OnRequest }));
        changes.into_iter().map(|change| Row::File(id, change)).collect()
    }
}

/// Whether records of this kind belong to [`Files::add`].
pub fn is_file_kind(kind: &str) -> bool {
    matches!(kind, "file" | "data")
}
