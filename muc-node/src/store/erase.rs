//! Erases a user directly in the store, while no node is running. Also determines what an erasure would change, which
//! is safe beside a running node. The rules are in [`warren_room::erasure`].

use std::collections::BTreeMap;

use anyhow::ensure;
use jid::BareJid;
use warren_admin::{Erased, Outcome, Reply, SiteErasure};
use warren_model::{RoomId, RoomRow, RoomRows, Row, Seq};
use warren_room::erasure::{
    Erasure, Pass, Report, SiteState, erased_alert_rows, erased_on_call_row, listing_removal, request_rows,
    stored_site_states,
};
use warren_room::store_tools::config_to_store;
use warren_room::stored_config;
use warren_store::{DESTROYED_DOMAIN, Reader, StoreError};

use super::StoreUrl;
use super::offline::{Offline, Target};
use super::queries::{all_rooms, domain, load_room, next_filtered_page, rooms, service, uploads};
use super::staging::{self, STAGING_DOMAIN};
use crate::args::ensure_single_user;
use crate::{accounts, clock};

/// Erases the user's data, or only reports it if `dry_run` is set. Emits one [`Reply::Erased`] for each room that has
/// data about the user, and then one [`Reply::Outcome`]. Blocks.
///
/// # Errors
/// If the address is not that of a user, if a node is running on the store, or if the store or `emit` fails.
pub fn run(
    url: &StoreUrl,
    user: &BareJid,
    dry_run: bool,
    emit: &mut dyn FnMut(Reply) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut store =
        if dry_run { Target::ReadOnly(url.reader()?) } else { Target::Exclusive(Offline::open(url, false)?) };
    let domain = domain(store.reader())?;
    let mut totals = Totals::default();
    totals.add_uploads(uploads(store.reader(), user)?.len());
    let user_site = UserSite::of(store.reader(), user)?;
    for room in all_rooms(store.reader(), &domain)? {
        let Some(mut found) = erase_from_room(&mut store, &room, user, user_site)? else { continue };
        if found.needs_request && !dry_run {
            found.sites = site_progress(store.reader(), &room, user)?;
        }
        if found.sessions > 0 {
            found.report.notes.push(Erasure::STILL_PRESENT.to_owned());
        }
        if let Some(erased) = totals.add(room, found) {
            emit(Reply::Erased(erased))?;
        }
    }
    let leftover_rooms = delete_leftover_rooms(&mut store)?;
    totals.ensure_user(user, &domain)?;
    if !dry_run {
        accounts::erase_waiting_copies(&mut url.accounts()?, user)?;
        delete_files(url, user)?;
        // The terms of deleted entries would otherwise wait for the next node.
        let mut index = url.search_index()?;
        for room in index.stale_rooms()? {
            while index.advance(room)? {}
        }
    }
    totals.add_account(erase_from_account(url, store.reader(), user, dry_run)?);
    let is_banned = store.reader().service_bans()?.get(user).is_some();
    emit(Reply::Outcome(totals.outcome(user, leftover_rooms, is_banned, dry_run)))
}

/// Deletes the user's uploads, and the files that have ended with erased messages. Blocks.
pub fn delete_files(url: &StoreUrl, user: &BareJid) -> anyhow::Result<()> {
    let mut files = url.files()?;
    files.remove_uploads(user)?;
    Ok(files.purge_ended()?)
}

/// Erases the data of a direct user's account, or only counts it. Returns `None` if `user` has no account.
fn erase_from_account(
    url: &StoreUrl,
    reader: &mut dyn Reader,
    user: &BareJid,
    dry_run: bool,
) -> anyhow::Result<Option<usize>> {
    let clients = service(reader)?.and_then(|service| service.clients);
    let Some(name) = user.node().filter(|_| clients.is_some_and(|clients| *clients.domain == *user.domain().as_str()))
    else {
        return Ok(None);
    };
    let mut store = url.accounts()?;
    Ok(if dry_run {
        store.read(|db| accounts::count_data(db, name.as_str()))?
    } else {
        store.write(|tx| accounts::erase_data(tx, name.as_str()))?
    })
}

/// The result of an erasure in one room.
#[derive(Debug)]
pub struct Findings {
    pub report: Report,
    /// Whether the room has data of the user that an erasure removes.
    pub has_changes: bool,
    /// The number of the user's sessions in the room.
    pub sessions: usize,
    /// The rooms that this one is federated with.
    pub peers: Vec<BareJid>,
    /// Whether the erasure sends a new request to those rooms.
    pub needs_request: bool,
    pub sites: BTreeMap<String, SiteErasure>,
}

/// Only a user's own site asks other sites to erase that user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserSite {
    This,
    /// One of this site's equal sites.
    Equal,
    Other,
}

impl UserSite {
    pub fn of(reader: &mut dyn Reader, user: &BareJid) -> Result<Self, StoreError> {
        let (Some(service), Some(_)) = (service(reader)?, user.node()) else { return Ok(Self::Other) };
        let domain = user.domain().as_str();
        let mut equal_sites = service.equal_sites.iter().flat_map(|equal| &equal.sites);
        Ok(if service.home_domains.contains(domain) {
            Self::This
        } else if equal_sites.any(|site| site.domain.split_once('.').is_some_and(|(_, parent)| parent == domain)) {
            Self::Equal
        } else {
            Self::Other
        })
    }
}

/// Reads how far the other sites of a room are with the last erasure of `user`.
pub fn site_progress(
    reader: &mut dyn Reader,
    room: &BareJid,
    user: &BareJid,
) -> Result<BTreeMap<String, SiteErasure>, StoreError> {
    Ok(load_room(reader, room)?.map_or_default(|rows| stored_progress(&rows, user)))
}

fn stored_progress(rows: &RoomRows, user: &BareJid) -> BTreeMap<String, SiteErasure> {
    let convert = |state| match state {
        SiteState::Failed => SiteErasure::Failed,
        SiteState::Pending => SiteErasure::Pending,
        SiteState::Confirmed => SiteErasure::Confirmed,
    };
    stored_site_states(rows, user).into_iter().map(|(site, state)| (site.into(), convert(state))).collect()
}

/// Determines what an erasure would change in a room. Returns `None` if the room does not exist.
pub fn survey(
    reader: &mut dyn Reader,
    room: &BareJid,
    user: &BareJid,
    user_site: UserSite,
) -> anyhow::Result<Option<Findings>> {
    erase_from_room(&mut DryRun(reader), room, user, user_site)
}

/// The sums over the rooms of one erasure.
#[derive(Debug, Default)]
pub struct Totals {
    rooms: u64,
    entries: u64,
    uploads: usize,
    changed: bool,
    /// The number of erased items in the user's account. `None` unless the user is a direct user.
    account_items: Option<usize>,
}

impl Totals {
    /// Adds the number of files that the user has uploaded to this site.
    pub fn add_uploads(&mut self, count: usize) {
        self.uploads = count;
        self.changed |= count > 0;
    }

    /// Adds the result of erasing the data of the user's account.
    pub fn add_account(&mut self, items: Option<usize>) {
        self.account_items = items;
        self.changed |= items.is_some_and(|items| items > 0);
    }

    /// Adds the result of one room to the totals. Returns the room's report, or `None` if it has no data about the
    /// user.
    pub fn add(&mut self, room: BareJid, found: Findings) -> Option<Erased> {
        let Report { messages, other_entries, notes } = found.report;
        let entries = messages + other_entries;
        let has_data = entries > 0 || !notes.is_empty();
        if !has_data && found.sites.is_empty() {
            return None;
        }
        self.rooms += u64::from(has_data);
        self.entries += entries;
        self.changed |= found.has_changes;
        let peers = if entries > 0 { found.peers } else { Vec::new() };
        Some(Erased { room, messages, other_entries, notes, peers, sites: found.sites })
    }

    /// Detects a mistaken argument: fails if no room had data about `user` and the JID is not that of a single user.
    /// `domain` is the service's room domain.
    pub fn ensure_user(&self, user: &BareJid, domain: &str) -> anyhow::Result<()> {
        if self.rooms == 0 {
            ensure_single_user(user)?;
            ensure!(
                user.domain().as_str() != domain,
                "{user} is the address of a room; erase takes the address of a user"
            );
        }
        Ok(())
    }

    /// The final result. `is_banned` is whether a service-wide ban names the user.
    pub fn outcome(&self, user: &BareJid, leftover_rooms: usize, is_banned: bool, dry_run: bool) -> Outcome {
        let are = if dry_run { "would be" } else { "are" };
        let mut lines = Vec::new();
        if is_banned {
            lines.push(format!("{user} stays banned from all rooms, because a ban needs the JID."));
        }
        if let Some(items) = self.account_items {
            lines.push(format!(
                "Bookmarks, profile data and waiting messages of the account: {items}, which {are} erased. The account \
                 and its credentials stay until `account delete`."
            ));
        }
        if self.uploads > 0 {
            lines.push(format!("Uploaded files: {}, which {are} deleted.", self.uploads));
        }
        if leftover_rooms > 0 {
            lines.push(format!(
                "Destroyed or partly imported rooms: {leftover_rooms}, which {are} deleted with the entries of all users"
            ));
        }
        lines.push(format!("{} entries of {user} {are} erased.", self.entries));
        let changed = !dry_run && (self.changed || leftover_rooms > 0);
        Outcome { changed, rooms: self.rooms, sessions: 0, message: lines.join("\n") }
    }
}

/// The store access that an erasure needs.
trait Access {
    fn reader(&mut self) -> &mut dyn Reader;
    fn write(&mut self, room: RoomId, jid: &BareJid, rows: Vec<Row>) -> anyhow::Result<()>;
}

impl Access for Target {
    fn reader(&mut self) -> &mut dyn Reader {
        Target::reader(self)
    }

    fn write(&mut self, room: RoomId, jid: &BareJid, rows: Vec<Row>) -> anyhow::Result<()> {
        Target::write(self, room, jid, rows)
    }
}

/// Discards all writes.
struct DryRun<'a>(&'a mut dyn Reader);

impl Access for DryRun<'_> {
    fn reader(&mut self) -> &mut dyn Reader {
        self.0
    }

    fn write(&mut self, _: RoomId, _: &BareJid, _: Vec<Row>) -> anyhow::Result<()> {
        Ok(())
    }
}

fn erase_from_room(
    store: &mut impl Access,
    jid: &BareJid,
    user: &BareJid,
    user_site: UserSite,
) -> anyhow::Result<Option<Findings>> {
    let Some(rows) = load_room(store.reader(), jid)? else { return Ok(None) };
    let RoomRows { room, affiliations, occupants, peerings, .. } = &rows;
    let (id, now) = (room.id, clock::wall());
    let mut config = stored_config(&room.config).unwrap_or_default();
    let mut erasure = Erasure::new(user.clone());
    let keys = warren_room::ids::Keys::of(&rows);
    erasure.begin(&config, &keys, now);

    let mut after = Seq(0);
    while let Some(page) = next_filtered_page(store.reader(), id, &mut after, erasure.filter(Pass::CollectNicks))? {
        erasure.collect_nicks(&page, &config, &keys);
    }
    let mut after = Seq(0);
    while erasure.has_entries()
        && let Some(page) = next_filtered_page(store.reader(), id, &mut after, erasure.filter(Pass::Redact))?
    {
        let redacted = erasure.redact_page(&page, jid, &config, now)?;
        store.write(id, jid, redacted.into_iter().map(Row::UpsertLog).collect())?;
    }

    let mut changes = Vec::new();
    if erasure.redact_config(&mut config) {
        changes.push(Row::Room(RoomRow { config: config_to_store(&config), ..room.clone() }));
    }
    changes.extend(listing_removal(&rows.records, user));
    let is_of_equal_site = config.has_equal_sites() && user_site != UserSite::Other;
    changes.extend(erased_alert_rows(&rows, user, is_of_equal_site));
    changes.extend(erased_on_call_row(&rows, user, is_of_equal_site, now));
    let mut has_new_data = erasure.has_entries() || !changes.is_empty();
    if erasure.review_affiliation(affiliations) {
        changes.push(Row::AffiliationGone(user.clone()));
        // A group grants the affiliation again after each erasure.
        has_new_data |= affiliations.iter().any(|row| row.jid == *user && !row.is_from_group());
    }
    let has_changes = erasure.has_entries() || !changes.is_empty();
    let request =
        if user_site == UserSite::This { request_rows(&rows, &erasure, has_changes, now) } else { Vec::new() };
    let needs_request = !request.is_empty();
    // An earlier confirmation does not cover newer entries.
    let mut sites = if has_new_data { BTreeMap::new() } else { stored_progress(&rows, user) };
    if needs_request && sites.is_empty() {
        sites.extend(peerings.iter().map(|peering| (peering.peer.domain().to_string(), SiteErasure::Planned)));
    }
    changes.extend(request);
    store.write(id, jid, changes)?;
    Ok(Some(Findings {
        report: erasure.into_report(),
        has_changes,
        sessions: occupants.iter().filter(|row| row.jid.to_bare() == *user).count(),
        peers: peerings.iter().map(|peering| peering.peer.clone()).collect(),
        needs_request,
        sites,
    }))
}

/// Deletes two kinds of leftover room, and returns their number: destroyed rooms whose rows are not purged yet, and the
/// partial rooms of interrupted imports and restores.
///
/// These rooms are deleted completely instead of being searched for the user, because a node or the next import would
/// delete them anyway. A search could also miss messages. Some messages imported from Prosody identify their author
/// only by an occupant id (XEP-0421), and a destroyed room has lost the salt that is needed to compute the user's id.
fn delete_leftover_rooms(store: &mut Target) -> anyhow::Result<usize> {
    let count = rooms(store.reader(), DESTROYED_DOMAIN)?.len() + rooms(store.reader(), STAGING_DOMAIN)?.len();
    staging::remove_abandoned(store)?;
    if let Target::Exclusive(store) = store {
        store.purge_destroyed_rooms()?;
    }
    Ok(count)
}
