//! Validates the records of an export and converts them to the log of one room.

use std::collections::{BTreeMap, HashMap, HashSet};

use anyhow::{Context, bail, ensure};
use jid::{BareJid, Jid};
use serde::Deserialize;
use warren_model::files::FileId;
use warren_model::{Epoch, FmucKeyRow, LogKind, LogRow, Seq, UnixMs};
use warren_room::payload::{Message, Payload};
use warren_room::{Moderation, moderation_notice, store_tools};
use warren_xmpp::{Content, El, ns};

use super::files::{Files, is_file_kind};
use super::input::Record;
use crate::cmd::plural::counted;

/// The kinds of record that are not restored. They describe the state of the exporting site's room, not the
/// conversation that the sites share.
const SITE_LOCAL_KINDS: [&str; 11] =
    ["expired", "room", "affiliation", "hat", "notice", "join", "leave", "nick", "role", "config", "waiting"];

/// The fields that all records have in common.
#[derive(Deserialize)]
struct Header {
    room: BareJid,
    kind: String,
    jid: Option<Jid>,
}

/// A record of the kind `message` or `subject`.
#[derive(Deserialize)]
struct ExportedMessage {
    seq: Option<u64>,
    at: String,
    origin: String,
    id: Box<str>,
    xml: String,
    nick: Option<Box<str>>,
    /// The room at another site that assigned the message's id. `None` if the exported room itself assigned it.
    by: Option<BareJid>,
    client_id: Option<Box<str>>,
    lang: Option<Box<str>>,
    moderated: Option<String>,
    tombstone: Option<String>,
    #[serde(default)]
    recovered: bool,
    #[serde(default)]
    files: Vec<FileId>,
}

/// A message or a subject, ready to be stored.
pub struct Entry {
    pub row: LogRow,
    /// The record that lets the room recognise this message as a duplicate if a federated room sends it again.
    pub dedup_key: Option<FmucKeyRow>,
    pub files: Vec<FileId>,
    line: usize,
    /// The position in the exported room's log.
    source_seq: Option<u64>,
    is_retracted: bool,
    is_recovered: bool,
}

/// Moves each recovered entry before the first one that was sent later, as the exported room has shown it.
fn place_recovered(entries: Vec<Entry>) -> Vec<Entry> {
    let (mut recovered, others): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| entry.is_recovered);
    recovered.sort_by_key(|entry| std::cmp::Reverse((entry.row.sent_at, entry.source_seq)));
    let mut placed: Vec<Entry> = Vec::new();
    for next in others.into_iter().map(Some).chain([None]) {
        while let Some(mut entry) =
            recovered.pop_if(|it| next.as_ref().is_none_or(|next| it.row.sent_at < next.row.sent_at))
        {
            entry.row.at = placed.last().map_or(entry.row.sent_at, |last| last.row.at.max(entry.row.sent_at));
            placed.push(entry);
        }
        placed.extend(next);
    }
    placed
}

impl Entry {
    pub fn id(&self) -> &str {
        self.row.id.as_deref().unwrap_or_default()
    }
}

/// The messages and subjects of one room, in order and without duplicates.
pub struct Archive {
    /// The exported room.
    pub source: BareJid,
    pub entries: Vec<Entry>,
    pub files: Files,
    duplicates: usize,
    other_room_records: usize,
    skipped_kinds: BTreeMap<String, usize>,
}

impl Archive {
    /// Converts the records into the archive of the room `target`. If `selected` is set, only the records of that room
    /// are used. Otherwise the records must be the export of a single room, not of a user.
    pub fn read(
        records: impl Iterator<Item = anyhow::Result<Record>>,
        target: &BareJid,
        selected: Option<&BareJid>,
    ) -> anyhow::Result<Self> {
        let mut source = selected.cloned();
        let mut entries = Entries::default();
        let mut files = Files::default();
        let (mut users, mut skipped_kinds) = (HashSet::new(), BTreeMap::<String, usize>::new());
        let mut other_room_records = 0;
        for record in records {
            let Record { line, object } = record?;
            let header = Header::deserialize(&object)
                .with_context(|| format!("line {line}: this is not a record of `muc-node export`"))?;
            let room = source.get_or_insert_with(|| header.room.clone());
            if header.room != *room {
                ensure!(
                    selected.is_some(),
                    "line {line}: this record belongs to {}, but earlier ones belong to {room}. Use the export of a \
                     single room, not of a user, or select one room with --source-room",
                    header.room
                );
                other_room_records += 1;
                continue;
            }
            if is_file_kind(&header.kind) {
                files.add(&object).with_context(|| format!("line {line}: invalid file"))?;
                continue;
            }
            users.insert(header.jid.as_ref().map(Jid::to_bare));
            let kind = match &*header.kind {
                "message" => LogKind::Message,
                "subject" => LogKind::Subject,
                kind if SITE_LOCAL_KINDS.contains(&kind) => {
                    *skipped_kinds.entry(header.kind).or_default() += 1;
                    continue;
                }
                kind => {
                    bail!("line {line}: unknown kind of record {kind:?}; restore with the version that exported it")
                }
            };
            let entry = ExportedMessage::deserialize(&object).map_err(anyhow::Error::from);
            let entry = entry.and_then(|message| message.into_entry(header, kind, line, target));
            entries.insert(entry.with_context(|| format!("line {line}: invalid message"))?)?;
        }
        let source = source.filter(|_| !entries.list.is_empty());
        let source =
            source.context("the file has no messages of the room: run `muc-node export ROOM` at the other site")?;
        // Refuse the export of a user, which lacks everyone else's messages. In such an export, every record has the
        // same JID. That is never true for the export of a room, because its first record (of the kind `room`) has no
        // JID.
        if let (None, [Some(user)]) = (selected, Vec::from_iter(users).as_slice()) {
            bail!(
                "every record is about {user}, so this looks like a user's export, which lacks all other messages. Use \
                 the export of the room, or pass --source-room {source} to restore it anyway"
            );
        }
        let Entries { mut list, duplicates, .. } = entries;
        // The file may be a concatenation of overlapping exports in any order, so restore the order of the original
        // log.
        if list.iter().all(|entry| entry.source_seq.is_some()) {
            list.sort_by_key(|entry| entry.source_seq);
        }
        Ok(Self { source, entries: place_recovered(list), files, duplicates, other_room_records, skipped_kinds })
    }

    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(Entry::id)
    }

    pub fn file_ids(&self) -> impl Iterator<Item = FileId> {
        self.entries.iter().flat_map(|entry| entry.files.iter().copied())
    }

    pub fn summary(&self) -> String {
        let subjects = self.entries.iter().filter(|entry| entry.row.kind == LogKind::Subject).count();
        format!("{} and {}", counted(self.entries.len() - subjects, "message"), counted(subjects, "subject"))
    }

    /// Describes the files, and the records that are not restored.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let (complete, missing): (HashSet<_>, HashSet<_>) = self.file_ids().partition(|id| self.files.is_complete(*id));
        if !complete.is_empty() {
            notes.push(format!("includes {}", counted(complete.len(), "file")));
        }
        if !missing.is_empty() {
            notes
                .push(format!("lacks {}, which users can request from the other site", counted(missing.len(), "file")));
        }
        if !self.skipped_kinds.is_empty() {
            let kinds: Vec<_> = self.skipped_kinds.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
            notes.push(format!("skipped records that apply only to the other site: {}", kinds.join(", ")));
        }
        if self.duplicates > 0 {
            notes.push(format!("skipped {}", counted(self.duplicates, "duplicate")));
        }
        if self.other_room_records > 0 {
            notes.push(format!("skipped {} of other rooms", counted(self.other_room_records, "record")));
        }
        notes
    }
}

/// Entries with unique ids.
#[derive(Default)]
struct Entries {
    list: Vec<Entry>,
    index_by_id: HashMap<Box<str>, usize>,
    duplicates: usize,
}

impl Entries {
    fn insert(&mut self, entry: Entry) -> anyhow::Result<()> {
        let Some(&index) = self.index_by_id.get(entry.id()) else {
            self.index_by_id.insert(entry.id().into(), self.list.len());
            self.list.push(entry);
            return Ok(());
        };
        self.duplicates += 1;
        let known = &mut self.list[index];
        // The file contains this message twice, for example because it joins two exports. If the message was retracted
        // or erased between them, keep the retracted version, so that the removed content does not reappear.
        if entry.is_retracted && (!known.is_retracted || entry.row.jid.is_none()) {
            *known = entry;
        } else if !known.is_retracted && known.row != entry.row {
            bail!(
                "line {}: the message has the same id as the one on line {}, but differs from it; delete one of them",
                entry.line,
                known.line
            );
        }
        Ok(())
    }
}

impl ExportedMessage {
    fn into_entry(self, header: Header, kind: LogKind, line: usize, target: &BareJid) -> anyhow::Result<Entry> {
        ensure!(!self.id.is_empty(), "`id` is empty");
        let time = |name: &str, text: &str| text.parse::<UnixMs>().with_context(|| format!("`{name}` is {text:?}"));
        let (at, sent_at) = (time("at", &self.at)?, time("origin", &self.origin)?);
        let mut content = Content::parse(self.xml.as_bytes()).context("`xml` is not well-formed")?;
        let tombstone = self.tombstone.map(|xml| Content::parse(xml.as_bytes())).transpose();
        let tombstone = tombstone.context("`tombstone` is not well-formed")?;
        let mut nick = self.nick.unwrap_or_default();
        let mut digest = store_tools::digest(self.client_id.as_deref(), &content);
        if let Some(notice) = Moderation::parse(&content).filter(|_| self.moderated.is_some()) {
            // A moderation notice comes from the room itself, so it is stored without a nickname. The export puts the
            // moderator's nickname in `nick`, so move that back into the notice.
            let moderator = std::mem::take(&mut nick);
            let by = (!moderator.is_empty()).then_some((&*moderator, None));
            content = moderation_notice(target, &notice.id, by, notice.reason.as_deref());
            // The room uses `digest` to recognise this notice if another site sends it again. Each site builds its own
            // version of the notice, so the digest covers only the id of the moderated message and ignores the other
            // content.
            let retract = El::ns("retract", ns::RETRACT).attr("id", &notice.id);
            digest = store_tools::digest(self.client_id.as_deref(), &Content::from_iter([retract]));
        }
        let origin = Some(self.by.unwrap_or_else(|| header.room.clone())).filter(|origin| origin != target);
        let dedup_key =
            origin.clone().map(|origin| FmucKeyRow { origin, id: self.id.clone(), digest, seq: Seq(0), at });
        let (is_retracted, ingress) = (tombstone.is_some(), origin.is_some().then_some(header.room));
        let files = if is_retracted { Vec::new() } else { self.files };
        let payload = Payload::Message(Message {
            id: self.client_id,
            lang: self.lang,
            // The text of a hidden message stays in the export. Nothing would delete it from the store.
            content: if is_retracted { Vec::new() } else { content.bytes().to_vec() }.into(),
            corrected: None,
            hidden_until: None,
            retracted: tombstone.map(|tombstone| tombstone.bytes().to_vec().into()),
            early: false,
            written_at: None,
            recovered: false,
            late: false,
            anonymous: false,
            mentions: None,
            files: files.clone(),
            origin,
        });
        let (jid, id, payload) = (header.jid, Some(self.id), payload.encode());
        let row = LogRow { seq: Seq(0), epoch: Epoch(0), kind, at, sent_at, jid, nick, ingress, id, payload };
        Ok(Entry { row, dedup_key, files, line, source_seq: self.seq, is_retracted, is_recovered: self.recovered })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovered_messages_are_restored_at_their_original_time() {
        let entry = |(at, origin, recovered): (u64, u64, bool)| {
            let record = serde_json::json!({"room": "ops@rooms.hq.lit", "kind": "message", "id": format!("m{origin}"),
                "nick": "Alice", "xml": "<body>hi</body>", "recovered": recovered,
                "at": UnixMs(at).to_string(), "origin": UnixMs(origin).to_string()});
            let header = Header::deserialize(&record).unwrap();
            let target = "ops@rooms.ship.lit".parse().unwrap();
            ExportedMessage::deserialize(&record).unwrap().into_entry(header, LogKind::Message, 1, &target).unwrap()
        };
        let entries = [(10, 10, false), (50, 50, false), (60, 30, true), (61, 20, true)].map(entry);
        let times: Vec<_> = place_recovered(entries.into()).iter().map(|entry| entry.row.at.0).collect();
        assert_eq!(times, [10, 20, 30, 50]);
    }
}
