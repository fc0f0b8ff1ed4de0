//! `muc-node import DIR`: imports the rooms of Prosody's MUC component. They become user-created rooms, which need no
//! FederatedRoom manifest.
//!
//! Each room is written atomically and existing rooms are skipped, so an interrupted import can be repeated. Everything that
//! cannot be imported unchanged is reported before the room is written.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use jid::BareJid;
use warren_import::{Archive, Archiving, Defaults, Host, Room, RoomFiles};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, RoomId, Row, ServiceConfig};
use warren_terminal::Escaped;

use super::plural::counted;
use crate::args::parse_domain;
use crate::clock;
use crate::control::apply::DepthArgs;
use crate::retention::Declarations;
use crate::store::StoreUrl;
use crate::store::offline::{Offline, Target};
use crate::store::queries::load_room;
use crate::store::staging::{self, StagedRoom};

/// The arguments of `import`.
#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    /// Prosody's data directory, such as /var/lib/prosody, or its subdirectory for the rooms' domain. Stop Prosody first,
    /// because it saves some data only on shutdown
    #[arg(value_name = "DIR")]
    from: PathBuf,
    /// The node's store: sqlite:FILE or postgres://…. No node may be running on it
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
    /// Import the rooms under this domain instead of their current one
    #[arg(long, value_name = "DOMAIN", value_parser = parse_domain)]
    domain: Option<String>,
    /// The manifests that the node will run with. They are only read, to find out the domain and the retention
    #[arg(long, value_name = "DIR")]
    manifests: Option<PathBuf>,
    #[command(flatten)]
    depth: DepthArgs,
    /// Whether Prosody archived the rooms that have no archiving setting of their own
    #[arg(long, value_enum, value_name = "MODE", default_value = "auto")]
    archive_default: ArchiveDefault,
    /// Print the report without writing anything. A node may be running
    #[arg(long)]
    dry_run: bool,
}

/// Prosody's default for archiving depends on its configuration file, which the import does not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ArchiveDefault {
    /// On if one of those rooms has archived messages
    Auto,
    /// mod_muc_mam was loaded and muc_log_by_default was not false
    On,
    /// mod_muc_mam was not loaded, or muc_log_by_default was false
    Off,
}

/// Imports the rooms and writes a report to `out`. Returns false if data is unreadable or an expected archive is missing.
///
/// # Errors
/// There are no rooms to import, or the store fails. The rooms that were imported until then stay.
pub fn run(args: &ImportArgs, out: &mut impl Write) -> anyhow::Result<bool> {
    let mut hosts = warren_import::hosts(&args.from)?;
    let mut store = Target::create(&args.store, args.dry_run)?;
    let declarations = Declarations::load(store.reader(), args.manifests.as_deref(), args.depth)?;
    let (host, domain) = take_host(&mut hosts, args, declarations.service.as_ref())?;
    let contents = host.contents()?;
    let archiving: Vec<Archiving> = contents.rooms.iter().filter_map(Archiving::of).collect();
    let archive_by_default = match args.archive_default {
        ArchiveDefault::Auto => archiving.contains(&Archiving::UnsetWithArchive),
        mode => mode == ArchiveDefault::On,
    };

    let mut notes = contents.notes;
    if declarations.service.is_none() {
        let note = "the store has no MucService yet, so the rooms get no retention limits; pass --manifests DIR to use \
                    your own spec.archive";
        notes.push(note.to_owned());
    }
    if domain != host.domain {
        notes.push(format!("the rooms move from {} to {domain}, so users must update their bookmarks", host.domain));
    }
    notes.extend(hosts.iter().map(|other| format!("the rooms of {} are not part of this import", other.domain)));
    for note in notes {
        writeln!(out, "note: {}", Escaped(note))?;
    }
    if contents.rooms.iter().all(|files| files.archive.is_none() && !files.has_xml_archive) {
        writeln!(out, "warning: {}", Escaped(host.explain_missing_archive(contents.has_archive_store)))?;
    }
    let is_archive_lost = !contents.has_archive_store && (archive_by_default || archiving.contains(&Archiving::On));
    if is_archive_lost {
        writeln!(out, "warning: archiving was on for some rooms, so their messages are probably missing")?;
    }

    staging::remove_abandoned(&mut store)?;
    let mut import = Import { store, declarations, accounts: host.accounts(), archive_by_default, unreadable: 0 };
    let mut imported = 0;
    for files in &contents.rooms {
        let address = format!("{}@{domain}", files.name);
        let result = import.room(files, &address, out);
        imported += usize::from(result.with_context(|| format!("the import stopped at {}", Escaped(&address)))?);
    }
    writeln!(
        out,
        "{} {}, {} skipped, {} with unreadable data",
        counted(imported, "room"),
        if args.dry_run { "would be imported" } else { "imported" },
        contents.rooms.len() - imported,
        import.unreadable
    )?;
    Ok(import.unreadable == 0 && !is_archive_lost)
}

/// Selects which of Prosody's MUC components to import, and removes it from `hosts`. Also returns the domain that its
/// rooms get in Warren.
fn take_host(
    hosts: &mut Vec<Host>,
    args: &ImportArgs,
    service: Option<&ServiceConfig>,
) -> anyhow::Result<(Host, String)> {
    let served = service.map(|service| service.domain.to_string());
    if let (Some(requested), Some(served)) = (&args.domain, &served)
        && requested != served
    {
        bail!("this store belongs to {served}, not to {requested}: give each domain a store of its own");
    }
    let names = hosts.iter().map(|host| host.domain.clone()).collect::<Vec<_>>().join(", ");
    let target = args.domain.clone().or(served);
    let host = match hosts.iter().position(|host| Some(&host.domain) == target.as_ref()) {
        Some(index) => hosts.remove(index),
        None if hosts.len() > 1 => {
            bail!("{} contains rooms of {names}: name the subdirectory of one domain", args.from.display())
        }
        None => hosts.remove(0),
    };
    let domain = target.unwrap_or_else(|| host.domain.clone());
    if domain != host.domain && args.domain.is_none() {
        bail!("these are rooms of {names}, but this store belongs to {domain}: pass --domain {domain} to move them");
    }
    Ok((host, domain))
}

struct Import {
    store: Target,
    declarations: Declarations,
    /// Prosody's local user accounts. An archived message may have only an occupant id (XEP-0421) instead of its
    /// author's JID. The import finds the author by computing the occupant ids of these accounts and of the room's
    /// affiliated users.
    accounts: BTreeSet<BareJid>,
    archive_by_default: bool,
    /// The number of rooms with data that could not be read.
    unreadable: usize,
}

impl Import {
    /// Prints the report for one room, and then stores the room unless this is a dry run. Returns false if the room is
    /// skipped.
    fn room(&mut self, files: &RoomFiles, address: &str, out: &mut impl Write) -> anyhow::Result<bool> {
        let (room, archive) = match self.prepare(files, address)? {
            Ok(prepared) => prepared,
            Err(reason) => {
                writeln!(out, "{}: skipped: {}", Escaped(address), Escaped(reason))?;
                return Ok(false);
            }
        };
        writeln!(out, "{}: {}", Escaped(address), summary(&room, &archive))?;
        for note in room.notes.iter().chain(&archive.notes()) {
            writeln!(out, "  - {}", Escaped(note))?;
        }
        out.flush()?;
        if let Target::Exclusive(store) = &mut self.store {
            write(store, room, &archive)?;
        }
        Ok(true)
    }

    /// Reads a room and scans its archive. The inner error is the reason for skipping the room. The outer error is a
    /// store failure.
    fn prepare(&mut self, files: &RoomFiles, address: &str) -> anyhow::Result<Result<(Room, Archive), String>> {
        let jid = match BareJid::new(address) {
            Ok(jid) if is_conversation(&jid) => {
                return Ok(Err("the address is reserved for a private conversation".into()));
            }
            Ok(jid) => jid,
            Err(error) => return Ok(Err(self.note_unreadable(&anyhow::Error::new(error).context("invalid address")))),
        };
        if let Some(rows) = load_room(self.store.reader(), &jid)? {
            return Ok(Err(if rows.room.id == RoomId(0) {
                "a FederatedRoom already declares this address; remove it, import again, and then declare the room"
            } else {
                "a room with this address already exists and is left unchanged"
            }
            .to_owned()));
        }
        let defaults = Defaults {
            retention: self.declarations.retention(self.store.reader(), &jid)?,
            archive_by_default: self.archive_by_default,
            service_archives: self.declarations.service.as_ref().is_none_or(|service| !service.archive_disabled),
        };
        let now = clock::wall();
        let room = match Room::read(files, jid, &defaults, now) {
            Ok(Ok(room)) => room,
            Ok(Err(reason)) => return Ok(Err(reason.to_owned())),
            Err(error) => return Ok(Err(self.note_unreadable(&error))),
        };
        Ok(match Archive::scan(files, &room, &self.accounts, now) {
            Ok(archive) => {
                self.unreadable += usize::from(!archive.is_intact());
                Ok((room, archive))
            }
            Err(error) => Err(self.note_unreadable(&error)),
        })
    }

    fn note_unreadable(&mut self, error: &anyhow::Error) -> String {
        self.unreadable += 1;
        format!("{error:#}")
    }
}

fn summary(room: &Room, archive: &Archive) -> String {
    let nouns = [
        (Affiliation::Owner, "owner"),
        (Affiliation::Admin, "admin"),
        (Affiliation::Member, "member"),
        (Affiliation::Outcast, "ban"),
    ];
    let affiliations = nouns.into_iter().filter_map(|(value, noun)| {
        let count = room.affiliations.iter().filter(|row| row.value == value).count();
        (count > 0).then(|| counted(count, noun))
    });
    affiliations.chain([archive.summary()]).collect::<Vec<_>>().join(", ")
}

fn write(store: &mut Offline, room: Room, archive: &Archive) -> anyhow::Result<()> {
    let mut staged = StagedRoom::begin(store, &room.jid, &room.config)?;
    let mut subject = room.subject;
    archive.for_each_row(|row| {
        if let Some(subject) = subject.take_if(|subject| subject.at < row.at) {
            let seq = staged.append(subject)?;
            staged.set_subject(seq);
        }
        staged.append(row).map(drop)
    })?;
    if let Some(subject) = subject {
        let seq = staged.append(subject)?;
        staged.set_subject(seq);
    }
    for row in room.affiliations {
        staged.add(Row::Affiliation(row))?;
    }
    staged.commit(None)
}
