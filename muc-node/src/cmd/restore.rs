//! `muc-node restore ROOM FILE`: rebuilds the archive of a lost federated room. FILE is the output of `muc-node export`
//! at another site that shares the room.
//!
//! The whole file is validated before the store is opened, and the room is written atomically.

mod archive;
mod files;
mod input;

use std::collections::HashSet;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use jid::BareJid;
use warren_admin_cli::address::{complete_room, is_local, parse_room_jid};
use warren_model::conversation::is_conversation;
use warren_model::{FmucKeyRow, LogKind, Retention, RoomConfig, RoomId, Row, Seq};
use warren_room::stored_config;
use warren_store::Reader;

use super::plural::counted;
use crate::clock;
use crate::control::apply::DepthArgs;
use crate::retention::{self, Declarations, Forecast};
use crate::store::StoreUrl;
use crate::store::offline::{Offline, Target};
use crate::store::queries::{load_room, next_page};
use crate::store::staging::{self, StagedRoom};
use archive::Archive;
use files::{Files, is_file_kind};

/// The arguments of `restore`.
#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    /// The room to restore, such as elsinore or elsinore@talk.denmark.lit
    #[arg(value_name = "ROOM", value_parser = parse_target)]
    room: BareJid,
    /// The output of `muc-node export ROOM` at another site that shares the room
    #[arg(value_name = "FILE")]
    from: PathBuf,
    /// The node's store: sqlite:FILE or postgres://…. No node may be running on it
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
    /// The manifests that the node will run with. They are only read, to find out the room's retention
    #[arg(long, value_name = "DIR")]
    manifests: Option<PathBuf>,
    #[command(flatten)]
    depth: DepthArgs,
    /// Restore only the records of this room, if FILE contains several rooms or is a user's export
    #[arg(long, value_name = "ROOM", value_parser = parse_source)]
    source_room: Option<BareJid>,
    /// Validate FILE and print the report without writing anything. A node may be running
    #[arg(long)]
    dry_run: bool,
}

const BACKUP_ADVICE: &str = "`restore` only rebuilds one room from another site's export. To restore a backup, stop \
     the node and put the backup in the place of its store: docs/backup.md has the steps";

/// Parses ROOM, which is where an administrator who wants to restore a backup writes its file name.
fn parse_target(text: &str) -> Result<BareJid, String> {
    let has_extension =
        [".db", ".sqlite", ".sqlite3", ".dump", ".sql"].iter().any(|extension| text.ends_with(extension));
    if is_database(Path::new(text)) || !text.contains('@') && (has_extension || text.contains('/')) {
        return Err(format!("this is a file, not a room. {BACKUP_ADVICE}"));
    }
    parse_room_jid(text)
}

fn parse_source(text: &str) -> Result<BareJid, String> {
    let room = parse_room_jid(text)?;
    if is_local(&room) { Err("write the room's whole address at the other site".to_owned()) } else { Ok(room) }
}

/// Whether the file was written by `muc-node backup` or by pg_dump. It reads nothing from a pipe.
fn is_database(path: &Path) -> bool {
    let mut start = [0; 32];
    path.is_file()
        && File::open(path).and_then(|file| file.read_at(&mut start, 0)).is_ok()
        && ["SQLite format 3", "PGDMP", "--\n-- PostgreSQL"].iter().any(|magic| start.starts_with(magic.as_bytes()))
}

/// The address of the room. A local name needs the MucService, which is read without creating or locking the store.
fn room_address(args: &RestoreArgs) -> anyhow::Result<BareJid> {
    if !is_local(&args.room) {
        return Ok(args.room.clone());
    }
    let mut store = Target::create(&args.store, true)?;
    let service = Declarations::load(store.reader(), args.manifests.as_deref(), args.depth)?.service;
    let service =
        service.context("the store has no MucService yet: write the room's whole address, or add --manifests")?;
    Ok(complete_room(&args.room, &service.domain)?)
}

/// What the store already holds at the room's address.
enum Existing {
    Nothing,
    /// A room that holds only a part of the export file, from an earlier restore. The room has not been used since, so
    /// it can be replaced.
    Partial(RoomId),
    /// A room that holds every message of the export file, apart from those that retention has deleted.
    Complete,
}

/// Restores the room and writes a report to `out`.
///
/// # Errors
/// The file is invalid, the room is in use, or the store fails. The room is unchanged in all of these cases.
pub fn run(args: &RestoreArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let path = args.from.display();
    ensure!(!is_database(&args.from), "{path} is a backup of a whole store. {BACKUP_ADVICE}");
    let room = &room_address(args)?;
    ensure!(
        !is_conversation(room),
        "{room} is reserved for a private conversation: restore the store's backup instead"
    );
    let file = File::open(&args.from).with_context(|| format!("cannot open {path}"))?;
    let archive = Archive::read(input::records(file), room, args.source_room.as_ref())
        .with_context(|| format!("nothing was restored from {path}"))?;
    ensure!(
        !archive.files.has_data() || args.from.is_file(),
        "{path} contains files and has to be read twice: save the export in a regular file first"
    );

    let mut store = Target::create(&args.store, args.dry_run)?;
    let declarations = Declarations::load(store.reader(), args.manifests.as_deref(), args.depth)?;
    if let Some(service) = &declarations.service {
        let domain = &*service.domain;
        ensure!(room.domain().as_str() == domain, "this store belongs to {domain}, so it cannot hold {room}");
    }
    let replaced = match existing(store.reader(), room, &archive)? {
        Existing::Nothing => None,
        Existing::Partial(id) => Some(id),
        Existing::Complete => return Ok(writeln!(out, "{room}: already restored from this export; nothing to do")?),
    };

    let retention = declarations.retention(store.reader(), room)?;
    writeln!(out, "{room}: {} from {}", archive.summary(), archive.source)?;
    let replacement = replaced.map(|_| "this replaces an earlier, incomplete restore".to_owned());
    let warning = retention_warning(&archive, &retention, declarations.service.is_some());
    for note in archive.notes().into_iter().chain(replacement).chain(warning) {
        writeln!(out, "  - {note}")?;
    }
    out.flush()?;

    staging::remove_abandoned(&mut store)?;
    match &mut store {
        Target::Exclusive(store) => {
            if archive.file_ids().next().is_some() {
                release_file_ids(store, &args.store, &archive, replaced)?;
            }
            write(store, room, archive, &args.from, retention, replaced)?;
            writeln!(out, "Restored {room}.")?;
        }
        Target::ReadOnly(_) => writeln!(out, "Dry run: nothing was written.")?,
    }
    Ok(())
}

fn existing(store: &mut dyn Reader, room: &BareJid, archive: &Archive) -> anyhow::Result<Existing> {
    // A room that a FederatedRoom declares has no stored data until it is first used. `load_room` then returns a
    // placeholder with the id 0.
    let Some(rows) = load_room(store, room)?.filter(|rows| rows.room.id != RoomId(0)) else {
        return Ok(Existing::Nothing);
    };
    let mut missing: HashSet<&str> = archive.ids().collect();
    let (mut after, mut has_other_entries) = (Seq(0), false);
    while let Some(log) = next_page(store, rows.room.id, &mut after)? {
        for row in log {
            has_other_entries |= !row.id.is_some_and(|id| missing.remove(&*id));
        }
    }
    let was_trimmed = rows.room.low > Seq(1);
    let messages = archive.entries.iter().filter(|entry| entry.row.kind == LogKind::Message);
    let mut retained =
        messages.map(|entry| missing.contains(entry.id())).skip_while(|is_missing| *is_missing).peekable();
    if missing.is_empty() || was_trimmed && retained.peek().is_some() && retained.all(|is_missing| !is_missing) {
        return Ok(Existing::Complete);
    }
    let is_unused = rows.room.object_uid.is_empty()
        && rows.affiliations.is_empty()
        && stored_config(&rows.room.config).is_some_and(|config| config.owners.user_created.is_none());
    if is_unused && !has_other_entries {
        return Ok(Existing::Partial(rows.room.id));
    }
    bail!(
        "{room} already exists and lacks {} of this export, but restore cannot merge two archives. Nothing was \
         changed. Restore to another address, or save the room with `muc-node export {room}` and destroy it first",
        counted(missing.len(), "message")
    )
}

fn retention_warning(archive: &Archive, retention: &Retention, service_is_known: bool) -> Option<String> {
    let subject = archive.entries.iter().rposition(|entry| entry.row.kind == LogKind::Subject);
    let mut forecast = Forecast::default();
    for (_, entry) in archive.entries.iter().enumerate().filter(|(index, _)| Some(*index) != subject) {
        forecast.push(&entry.row);
    }
    let expired = forecast.expired(retention, clock::wall()).messages;
    let (limits, messages) = (retention::describe(retention), counted(expired, "message"));
    if !service_is_known {
        return Some(
            "by default, retention keeps all messages; pass --manifests DIR to check your spec.archive".to_owned(),
        );
    }
    (expired > 0).then(|| {
        format!(
            "warning: retention ({limits}) will delete the oldest {messages} when the node starts. To keep them, first \
             raise spec.archive in the room's FederatedRoom"
        )
    })
}

/// Deletes the files of destroyed rooms and of the `replaced` room, because a store holds each id only once.
fn release_file_ids(
    store: &mut Offline,
    url: &StoreUrl,
    archive: &Archive,
    replaced: Option<RoomId>,
) -> anyhow::Result<()> {
    store.purge_destroyed_rooms()?;
    let mut files = url.files()?;
    for id in archive.file_ids() {
        if replaced.is_some() && files.get(id)?.is_some_and(|file| file.room == replaced) {
            files.remove(id)?;
        }
    }
    Ok(files.purge_ended()?)
}

/// Reads the export again, and stores the data of the room `source`. The store ignores data that has no reserved space.
fn write_file_data(room: &mut StagedRoom<'_>, export: &Path, source: &BareJid) -> anyhow::Result<Files> {
    let mut files = Files::default();
    for record in input::records(File::open(export)?) {
        let object = record?.object;
        if object["room"] == source.as_str()
            && object["kind"].as_str().is_some_and(is_file_kind)
            && let Some(row) = files.add(&object)?
        {
            room.add(row)?;
        }
    }
    Ok(files)
}

fn write(
    store: &mut Offline,
    jid: &BareJid,
    archive: Archive,
    export: &Path,
    retention: Retention,
    replaced: Option<RoomId>,
) -> anyhow::Result<()> {
    let mut room = StagedRoom::begin(store, jid, &RoomConfig::placeholder(retention))?;
    for entry in archive.entries {
        let kind = entry.row.kind;
        let seq = room.append(entry.row)?;
        if kind == LogKind::Subject {
            room.set_subject(seq);
        }
        if let Some(key) = entry.dedup_key {
            room.add(Row::FmucKey(FmucKeyRow { seq, ..key }))?;
        }
        for row in entry.files.iter().flat_map(|id| archive.files.rows(*id, &archive.source, seq)) {
            room.add(row)?;
        }
    }
    if archive.files.has_data() {
        let written = write_file_data(&mut room, export, &archive.source)?;
        ensure!(written.matches(&archive.files), "{} changed during the restore: repeat it", export.display());
    }
    room.commit(replaced)
}
