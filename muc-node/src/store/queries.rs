//! Store queries shared by the commands that read a store directly, such as `export`, `erase` and `log`.

use std::collections::BTreeSet;

use anyhow::Context;
use jid::BareJid;
use warren_model::files::{FileQuery, FileRow};
use warren_model::log_summary::Filter;
use warren_model::{
    Address, AffiliationRow, Body, BodySummary, LoadLimits, LogKind, LogRow, Object, Query, QueryResult, RoomId,
    RoomInstance, RoomRow, RoomRows, RoomSummary, Secret, Seq, ServiceConfig,
};
use warren_room::store_tools::config_to_store;
pub use warren_room::store_tools::{Author, imported_author as imported_occupant_id};
use warren_store::{Reader, StoreError};

/// Loads a room without any history.
const NO_HISTORY: LoadLimits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
/// The number of rooms or log entries per query.
const PAGE_SIZE: usize = 1000;
/// The id of a declared room that has no stored rows yet. No stored room has it, so log queries for it return nothing.
pub const UNUSED_ROOM: RoomId = RoomId(0);

/// Returns the stored MucService, if there is one.
///
/// # Errors
/// When the store cannot be read.
pub fn service(store: &mut dyn Reader) -> Result<Option<ServiceConfig>, StoreError> {
    let mut services = store.objects()?.into_iter().filter_map(|object| match object.body {
        BodySummary::Service(service) => Some(*service),
        _ => None,
    });
    Ok(services.next())
}

/// Returns the domain of the stored MucService.
///
/// # Errors
/// If the store cannot be read or has no MucService.
pub fn domain(store: &mut dyn Reader) -> anyhow::Result<Box<str>> {
    let service = service(store)?;
    Ok(service.context("this store has no MucService yet: start a node on it first")?.domain)
}

/// Lists the rooms of a domain that have a row in the room table. A room that a FederatedRoom declares gets that row
/// only when it is first used.
///
/// # Errors
/// When the store cannot be read.
pub fn rooms(store: &mut dyn Reader, domain: &str) -> Result<Vec<RoomSummary>, StoreError> {
    let mut all: Vec<RoomSummary> = Vec::new();
    loop {
        let page = store.rooms(domain, all.last().map(|room| &room.jid), PAGE_SIZE)?;
        let last = page.len() < PAGE_SIZE;
        all.extend(page);
        if last {
            return Ok(all);
        }
    }
}

/// Lists all rooms of a domain, including declared rooms that have never been used.
///
/// # Errors
/// When the store cannot be read.
pub fn all_rooms(store: &mut dyn Reader, domain: &str) -> Result<BTreeSet<BareJid>, StoreError> {
    let used = rooms(store, domain)?.into_iter().map(|room| room.jid);
    Ok(used.chain(declared_rooms(store, domain)?).collect())
}

/// Lists the rooms of a domain that a FederatedRoom declares.
///
/// # Errors
/// When the store cannot be read.
pub fn declared_rooms(store: &mut dyn Reader, domain: &str) -> Result<Vec<BareJid>, StoreError> {
    let rooms = store.objects()?.into_iter().filter_map(|object| match object.address {
        Address::Room(jid) if jid.domain().as_str() == domain => Some(jid),
        _ => None,
    });
    Ok(rooms.collect())
}

/// Loads a room without its history. A room that a FederatedRoom declares has no stored rows until it is first used.
/// For such a room, this returns placeholder rows with the id [`UNUSED_ROOM`], built from the FederatedRoom.
///
/// # Errors
/// When the store cannot be read.
pub fn load_room(store: &mut dyn Reader, room: &BareJid) -> Result<Option<RoomRows>, StoreError> {
    Ok(match store.read(&Query::Room { jid: room.clone(), limits: NO_HISTORY })? {
        QueryResult::Room { rows: Some(rows), .. } => Some(*rows),
        QueryResult::Room { object: Some(object), .. } => rows_from_declaration(*object),
        _ => None,
    })
}

fn rows_from_declaration(object: Object) -> Option<RoomRows> {
    let Body::Room { jid, config, .. } = object.body else { return None };
    let room = RoomRow {
        id: UNUSED_ROOM,
        jid,
        instance: RoomInstance::default(),
        secret: Secret::default(),
        object_uid: object.uid,
        generation: object.generation.0,
        config: config_to_store(&config),
        subject_seq: Seq(0),
        low: Seq(0),
        head: Seq(0),
    };
    let affiliation = |(jid, value)| AffiliationRow { managed: true, ..AffiliationRow::new(jid, value) };
    Some(RoomRows { affiliations: config.affiliations.into_iter().map(affiliation).collect(), ..RoomRows::empty(room) })
}

/// Lists the files that a user has uploaded to this site.
///
/// # Errors
/// When the store cannot be read.
pub fn uploads(store: &mut dyn Reader, user: &BareJid) -> Result<Vec<FileRow>, StoreError> {
    let mut all: Vec<FileRow> = Vec::new();
    loop {
        let after = all.last().map(|file| file.id);
        let page = store.files(FileQuery::Uploads { uploader: user.clone(), after, max: PAGE_SIZE })?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

/// Whether a room's log has a message or a subject that `user` has written.
///
/// # Errors
/// When the store cannot be read.
pub fn has_messages_of(store: &mut dyn Reader, room: RoomId, user: &BareJid) -> Result<bool, StoreError> {
    let is_own = |row: &LogRow| {
        matches!(row.kind, LogKind::Message | LogKind::Subject)
            && row.jid.as_ref().is_some_and(|it| it.to_bare() == *user)
    };
    let mut after = Seq(0);
    while let Some(page) = next_filtered_page(store, room, &mut after, Author::new(user, None).filter())? {
        if page.iter().any(is_own) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads the next page of a room log and advances `after`. Returns `None` at the end of the log.
///
/// # Errors
/// When the store cannot be read.
pub fn next_page(store: &mut dyn Reader, room: RoomId, after: &mut Seq) -> Result<Option<Vec<LogRow>>, StoreError> {
    let mut rows = store.page(room, *after, PAGE_SIZE)?;
    let Some(last) = rows.last() else { return Ok(None) };
    *after = last.seq;
    rows.retain(|row| row.kind != LogKind::ExpiredVisits);
    Ok(Some(rows))
}

/// Like [`next_page`], but may skip the entries that `filter` does not select. The page includes the entries that stand
/// in for expired joins and leaves.
///
/// # Errors
/// When the store cannot be read.
pub fn next_filtered_page(
    store: &mut dyn Reader,
    room: RoomId,
    after: &mut Seq,
    filter: Filter,
) -> Result<Option<Vec<LogRow>>, StoreError> {
    let rows = store.filtered_page(room, *after, PAGE_SIZE, filter)?;
    let Some(last) = rows.last() else { return Ok(None) };
    *after = last.seq;
    Ok(Some(rows))
}
