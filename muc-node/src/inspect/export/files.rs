//! The files in an export. A `file` record describes one, and the `data` records after it carry its variants.

use std::collections::VecDeque;

use data_encoding::BASE64;
use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_admin::Reply;
use warren_model::files::{FileId, FileRow, MAX_CHUNK_BYTES, Manifest, Variant};
use warren_store::{Reader, StoreError};

use super::line;

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum FileRecord {
    File { file: FileId, manifest: Box<Manifest> },
    Data { file: FileId, variant: Variant, offset: u64, base64: String },
}

enum Item {
    Records(Vec<Reply>),
    /// The rest of a variant.
    Data {
        room: BareJid,
        file: FileId,
        variant: Variant,
        offset: u64,
    },
}

/// The next output of an export. It reads one chunk of file data at a time.
#[derive(Default)]
pub(super) struct Queue(VecDeque<Item>);

impl Queue {
    pub fn push_records(&mut self, records: Vec<Reply>) {
        self.0.push_back(Item::Records(records));
    }

    /// Adds a file with the variants that are complete on this site.
    pub fn push_file(&mut self, room: &BareJid, row: &FileRow) {
        let Some(manifest) = row.manifest.clone() else { return };
        self.push_records(vec![line(room, FileRecord::File { file: row.id, manifest: manifest.into() })]);
        let complete = Variant::ALL.into_iter().filter(|variant| row.is_complete(*variant));
        self.0.extend(complete.map(|variant| Item::Data { room: room.clone(), file: row.id, variant, offset: 0 }));
    }

    /// Returns `None` if the queue is empty.
    pub fn next_page(&mut self, store: &mut dyn Reader) -> Result<Option<Vec<Reply>>, StoreError> {
        while let Some(item) = self.0.pop_front() {
            match item {
                Item::Records(records) => return Ok(Some(records)),
                Item::Data { room, file, variant, offset } => {
                    let data = store.file_data(file, variant, offset, MAX_CHUNK_BYTES)?;
                    if !data.is_empty() {
                        let record =
                            line(&room, FileRecord::Data { file, variant, offset, base64: BASE64.encode(&data) });
                        self.0.push_front(Item::Data { room, file, variant, offset: offset + data.len() as u64 });
                        return Ok(Some(vec![record]));
                    }
                }
            }
        }
        Ok(None)
    }
}
