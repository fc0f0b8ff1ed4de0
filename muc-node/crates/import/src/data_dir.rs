//! Finds rooms in the data directory of Prosody's `internal` storage (0.12 and 13).
//!
//! - `HOST/config/ROOM.dat` holds the settings (`_data`), the affiliations and the registered nicknames.
//! - `HOST/muc_log/ROOM.list` holds the archive. The `.lidx` file next to it is only an index.
//!
//! `mod_storage_xmlarchive` uses the same directory. Its `ROOM.list` only lists days, and each day has the files
//! `ROOM@DATE.list` and `ROOM@DATE.xml`. The import recognises that layout, but cannot read it.
//!
//! Prosody percent-encodes all characters of host and room names except letters and digits.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use jid::BareJid;

const CONFIG_STORE: &str = "config";
const ARCHIVE_STORE: &str = "muc_log";
/// Prosody's stores that the import ignores because their data is temporary: the current occupants, and the schedule
/// for expiring messages.
const TRANSIENT_STORES: [&str; 2] = ["state", "muc_log_cleanup"];

/// The directory of one MUC component.
#[derive(Debug)]
pub struct Host {
    pub domain: String,
    dir: PathBuf,
}

/// What the directory of a [`Host`] contains.
pub struct Contents {
    pub rooms: Vec<RoomFiles>,
    pub has_archive_store: bool,
    /// Lines for the import's report, about files that belong to no room.
    pub notes: Vec<String>,
}

/// The files of one room.
pub struct RoomFiles {
    /// The localpart of the room's address.
    pub name: String,
    pub config: PathBuf,
    pub archive: Option<PathBuf>,
    /// Whether the archive has files of `mod_storage_xmlarchive`.
    pub has_xml_archive: bool,
    /// The names of further Prosody stores (subdirectories, such as `vcard`) that have data for this room.
    pub other_stores: Vec<String>,
}

/// Finds the MUC components in `dir`, which is either Prosody's data directory or the subdirectory of one component.
/// Fails if there is none.
pub fn hosts(dir: &Path) -> anyhow::Result<Vec<Host>> {
    let host = |dir: PathBuf| {
        let dir = dir.canonicalize().ok()?;
        let domain = decode(dir.file_name()?.to_str()?)?;
        dir.join(CONFIG_STORE).is_dir().then_some(Host { domain, dir })
    };
    if let Some(only) = host(dir.to_owned()) {
        return Ok(vec![only]);
    }
    let found: Vec<Host> = entries(dir)?.into_iter().filter_map(host).collect();
    if found.is_empty() {
        bail!(
            "found no readable Prosody rooms in {}: name the data directory that `prosodyctl about` prints. If Prosody \
             uses a database, first copy the stores `config` and `muc_log-archive` to files with prosody-migrator",
            dir.display()
        );
    }
    Ok(found)
}

fn entries(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let read = || -> io::Result<Vec<PathBuf>> {
        std::fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path())).collect()
    };
    let mut paths = read().with_context(|| format!("cannot read {}", dir.display()))?;
    paths.sort();
    Ok(paths)
}

/// Reverses Prosody's percent-encoding.
fn decode(name: &str) -> Option<String> {
    percent_encoding::percent_decode_str(name).decode_utf8().ok().map(String::from)
}

/// Decodes a file's name into the name of its room or user. Returns `None` unless the file has this extension.
fn owner_of(file: &Path, extension: &str) -> Option<String> {
    file.extension().filter(|found| *found == extension).and_then(|_| decode(file.file_stem()?.to_str()?))
}

/// The room, if this is one of the daily files of `mod_storage_xmlarchive`. A room's name cannot contain `@`.
fn xml_archive_owner(file: &Path) -> Option<String> {
    let name = owner_of(file, "xml").or_else(|| owner_of(file, "list"))?;
    name.split_once('@').map(|(room, _date)| room.to_owned())
}

impl Host {
    /// Lists the rooms and their files. An unreadable subdirectory is an error, because the rooms would otherwise be
    /// imported without the data in it.
    pub fn contents(&self) -> anyhow::Result<Contents> {
        let (mut rooms, mut notes) = (BTreeMap::new(), Vec::new());
        for config in entries(&self.dir.join(CONFIG_STORE))? {
            match owner_of(&config, "dat") {
                Some(name) => {
                    let files =
                        RoomFiles { name, config, archive: None, has_xml_archive: false, other_stores: Vec::new() };
                    rooms.insert(files.name.clone(), files);
                }
                None => notes.push(format!("{} is not a room file and is ignored", config.display())),
            }
        }
        let mut has_archive_store = false;
        let mut unknown = Vec::new();
        for dir in entries(&self.dir)?.into_iter().filter(|path| path.is_dir()) {
            let store = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if store == CONFIG_STORE || TRANSIENT_STORES.contains(&&*store) {
                continue;
            }
            has_archive_store |= store == ARCHIVE_STORE;
            for file in entries(&dir)? {
                if store == ARCHIVE_STORE
                    && let Some(name) = xml_archive_owner(&file)
                {
                    match rooms.get_mut(&name) {
                        Some(room) => room.has_xml_archive = true,
                        None => unknown.push(file),
                    }
                    continue;
                }
                let list = owner_of(&file, "list");
                let is_archive = store == ARCHIVE_STORE && list.is_some();
                match list.or_else(|| owner_of(&file, "dat")).and_then(|name| rooms.get_mut(&name)) {
                    Some(room) if is_archive => room.archive = Some(file),
                    Some(room) => room.other_stores.push(store.clone()),
                    None if is_archive => notes.push(format!(
                        "the archive {} is not imported because its room has no saved configuration; Prosody saves a \
                         temporary room only when it stops",
                        file.display()
                    )),
                    None if owner_of(&file, "lidx").is_some() => {}
                    None => unknown.push(file),
                }
            }
        }
        if let Some(first) = unknown.first() {
            let count = unknown.len();
            let files = if count == 1 { "file or directory" } else { "files or directories" };
            notes.push(format!(
                "the import leaves out {count} {files} of an unknown kind or room, such as {}",
                first.display()
            ));
        }
        Ok(Contents { rooms: rooms.into_values().collect(), has_archive_store, notes })
    }

    /// Gives the possible reasons why no room has an archive file.
    pub fn explain_missing_archive(&self, has_archive_store: bool) -> String {
        let dir = self.dir.join(ARCHIVE_STORE);
        let (finding, cause) = if has_archive_store {
            ("has no .list file for these rooms", "their messages have expired (muc_log_expires_after)")
        } else {
            ("does not exist", "mod_muc_mam has never stored a message")
        };
        format!(
            "no message archive was found: {} {finding}. Either {cause}, or the archive is in a database. In that case, \
             copy it with prosody-migrator, naming the store `muc_log-archive` (not `muc_log`), before you import",
            dir.display()
        )
    }

    /// The user accounts of all hosts in the same data directory.
    pub fn accounts(&self) -> BTreeSet<BareJid> {
        let hosts = self.dir.parent().and_then(|data| entries(data).ok()).unwrap_or_default();
        let accounts_of = |dir: PathBuf| {
            let domain = dir.file_name().and_then(|name| name.to_str()).and_then(decode).unwrap_or_default();
            let files = entries(&dir.join("accounts")).unwrap_or_default();
            files
                .into_iter()
                .filter_map(move |file| BareJid::new(&format!("{}@{domain}", owner_of(&file, "dat")?)).ok())
        };
        hosts.into_iter().flat_map(accounts_of).collect()
    }
}
