//! Implements every [`FileQuery`]. The caller runs the [`statements`] on one snapshot, and passes their rows to
//! [`decode`].

use std::collections::BTreeMap;

use warren_model::QueryResult;
use warren_model::files::{FileId, FileQuery, FileRow, MAX_CHUNK_BYTES, PeerUsage, StoredVariant, Usage};

use crate::DESTROYED_DOMAIN;
use crate::sql::read::{decode_first, plain};
use crate::sql::{Columns, Corrupt, Field, Statement, Value};

/// The condition of the index `file_incomplete`: the states `Waiting`, `Requested` and `OverQuota`.
const INCOMPLETE: &str = "state IN (3, 4, 6) AND NOT ended";

/// A variant lacks data. Chunks beyond `received` are left from a transfer that has restarted.
const DAMAGED: &str = "received > (SELECT coalesce(sum(length(data)), 0) FROM file_chunk \
    WHERE file_chunk.file = file_variant.file AND file_chunk.variant = file_variant.variant AND start < received)";

fn files(filter: &str, order: &str, limit: &str) -> String {
    files_with(filter, "true", order, limit)
}

/// Selects one row for each matching variant of the matching files. The log of a destroyed room is deleted in portions, so its
/// files may not have ended yet.
fn files_with(filter: &str, variants: &str, order: &str, limit: &str) -> String {
    format!(
        "SELECT id, found.owner, source, room, (SELECT CASE localpart WHEN '' THEN domain \
         ELSE localpart || '@' || domain END FROM room WHERE room.id = found.room), \
         seq, (SELECT eff FROM log WHERE log.room = found.room AND log.seq = found.seq), \
         state, expires_at, manifest, variant, size, received, checkpoint \
         FROM (SELECT * FROM file WHERE {filter} AND NOT ended \
         AND coalesce((SELECT domain FROM room WHERE room.id = file.room), '') <> '{DESTROYED_DOMAIN}' \
         ORDER BY {order} {limit}) AS found \
         LEFT JOIN (SELECT * FROM file_variant WHERE {variants}) AS part ON part.file = found.id ORDER BY {order}, variant"
    )
}

fn get(id: &FileId) -> Statement<'_> {
    Statement::new(files("id = ?1", "id", ""), [id.value()])
}

fn end_of_read(offset: u64, max: usize) -> u64 {
    offset.saturating_add(max.min(MAX_CHUNK_BYTES) as u64)
}

pub fn statements(query: &FileQuery) -> Vec<Statement<'_>> {
    match query {
        FileQuery::Get(id) => vec![get(id)],
        FileQuery::Pending { room, after, max } => {
            let filter = format!("room = ?1 AND seq > ?2 AND {INCOMPLETE}");
            vec![Statement::new(files(&filter, "seq, id", "LIMIT ?3"), [room.value(), after.value(), (*max).into()])]
        }
        FileQuery::Read { id, variant, offset, max, .. } => {
            let sql = "SELECT start, data FROM file_chunk WHERE file = ?1 AND variant = ?2 AND start < ?4 AND start >= \
                       (SELECT max(start) FROM file_chunk WHERE file = ?1 AND variant = ?2 AND start <= ?3) \
                       ORDER BY start";
            let params = [id.value(), variant.value(), (*offset).into(), end_of_read(*offset, *max).into()];
            vec![get(id), Statement::new(sql, params)]
        }
        FileQuery::Posted { room, after, through } => {
            let sql = files("room = ?1 AND seq > ?2 AND seq <= ?3", "seq, id", "");
            vec![Statement::new(sql, [room.value(), after.value(), through.value()])]
        }
        FileQuery::Damaged { room, after, through } => {
            let filter = format!(
                "room = ?1 AND seq > ?2 AND seq <= ?3 \
                 AND EXISTS (SELECT 1 FROM file_variant WHERE file_variant.file = file.id AND {DAMAGED})"
            );
            let sql = files_with(&filter, DAMAGED, "seq, id", "");
            vec![Statement::new(sql, [room.value(), after.value(), through.value()])]
        }
        FileQuery::Uploads { uploader, after, max } => {
            let sql = files("owner = ?1 AND source IS NULL AND id > ?2", "id", "LIMIT ?3");
            let after = after.as_ref().map_or(Value::from(""), Field::value);
            vec![Statement::new(sql, [uploader.value(), after, (*max).into()])]
        }
        FileQuery::Usage => {
            let waiting = format!(
                "SELECT owner, state = 6, count(*), CAST(coalesce(sum((SELECT sum(size - received) FROM file_variant \
                 WHERE file_variant.file = file.id)), 0) AS int8) FROM file WHERE {INCOMPLETE} GROUP BY owner, state"
            );
            vec![
                plain("SELECT owner, bytes, files FROM file_usage WHERE owner NOT LIKE '%@%'"),
                Statement::new(waiting, []),
            ]
        }
        FileQuery::Key => vec![plain("SELECT secret FROM file_key WHERE one")],
    }
}

pub fn decode(query: &FileQuery, results: impl IntoIterator<Item = Vec<Columns>>) -> Result<QueryResult, Corrupt> {
    let mut results = results.into_iter();
    let mut next = || results.next().ok_or_else(|| Corrupt("a statement returned no result".to_owned()));
    Ok(match query {
        FileQuery::Get(_)
        | FileQuery::Pending { .. }
        | FileQuery::Posted { .. }
        | FileQuery::Damaged { .. }
        | FileQuery::Uploads { .. } => QueryResult::Files(decode_files(next()?)?),
        FileQuery::Read { room, variant, offset, max, .. } => {
            let file = decode_files(next()?)?.pop().filter(|file| room.is_none() || file.room == *room);
            let received = file.as_ref().map_or(0, |file| file.received(*variant));
            let data = decode_range(next()?, *offset, end_of_read(*offset, *max).min(received))?;
            QueryResult::FileData { file: file.map(Box::new), data }
        }
        FileQuery::Usage => QueryResult::FileUsage(decode_usage(next()?, next()?)?),
        FileQuery::Key => QueryResult::FileKey(
            decode_first(next()?, Columns::get)?.ok_or_else(|| Corrupt("the table file_key is empty".to_owned()))?,
        ),
    })
}

fn decode_files(rows: Vec<Columns>) -> Result<Vec<FileRow>, Corrupt> {
    let mut files: Vec<FileRow> = Vec::new();
    for mut c in rows {
        let next = FileRow {
            id: c.get()?,
            owner: c.get()?,
            source: c.get()?,
            room: c.get()?,
            room_jid: c.get()?,
            seq: c.get()?,
            sent_at: c.get()?,
            state: c.get()?,
            expires_at: c.get()?,
            manifest: c.get()?,
            variants: Vec::new(),
        };
        let mut file = files.pop_if(|last| last.id == next.id).unwrap_or(next);
        if let Some(variant) = c.get()? {
            file.variants.push(StoredVariant {
                variant,
                size: c.get()?,
                received: c.get()?,
                checkpoint: c.get::<Option<Vec<u8>>>()?.unwrap_or_default(),
            });
        }
        files.push(file);
    }
    Ok(files)
}

/// Joins the parts of the chunks that lie between the positions `from` and `to`.
fn decode_range(chunks: Vec<Columns>, from: u64, to: u64) -> Result<Vec<u8>, Corrupt> {
    let mut data = Vec::new();
    if from >= to {
        return Ok(data);
    }
    for mut c in chunks {
        let start: u64 = c.get()?;
        let chunk: Vec<u8> = c.get()?;
        let index = |at: u64| usize::try_from(at.saturating_sub(start)).unwrap_or(usize::MAX).min(chunk.len());
        data.extend_from_slice(&chunk[index(from)..index(to)]);
    }
    if data.len() as u64 != to - from {
        return Err(Corrupt(format!("a file lacks data between the positions {from} and {to}")));
    }
    Ok(data)
}

fn decode_usage(counters: Vec<Columns>, waiting: Vec<Columns>) -> Result<Usage, Corrupt> {
    let mut usage = Usage::default();
    let mut peers = BTreeMap::<String, PeerUsage>::new();
    for mut c in counters {
        let owner: String = c.get()?;
        if owner.is_empty() {
            usage.bytes = c.get()?;
            usage.files = c.get()?;
        } else {
            peers.entry(owner).or_default().bytes = c.get()?;
        }
    }
    for mut c in waiting {
        let peer = peers.entry(c.get()?).or_default();
        let is_over_quota: bool = c.get()?;
        if is_over_quota {
            peer.over_quota_files = c.get()?;
        } else {
            peer.waiting_files += c.get::<u64>()?;
            peer.waiting_bytes += c.get::<u64>()?;
        }
    }
    usage.peers = peers.into_iter().map(|(domain, peer)| PeerUsage { domain, ..peer }).collect();
    Ok(usage)
}
