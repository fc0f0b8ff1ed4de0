//! What a store holds, for the commands that look into it.

use std::collections::BTreeSet;

use anyhow::Context;
use jid::BareJid;
use warren_model::{
    Address, AffiliationRow, Answer, Body, BodySummary, LogRow, Object, Query, RoomConfig, RoomId, RoomInstance,
    RoomRow, RoomRows, RoomSummary, Secret, Seq, ServiceConfig, Window,
};
use warren_room::past::{self, config_to_store};
use warren_room::payload::Payload;
use warren_store::{Reader, StoreError};

/// A room without its messages.
const BARE: Window = Window { messages: 0, bytes: 0, keys: 0 };
/// Rooms or rows that are read at once.
const PAGE: usize = 1000;

/// The service whose rooms these are, if a node has been told.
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

/// The domain of the rooms.
///
/// # Errors
/// One sentence.
pub fn domain(store: &mut dyn Reader) -> anyhow::Result<Box<str>> {
    let service = service(store)?;
    Ok(service.context("no MucService is in this store yet: start a node on it first")?.domain)
}

/// All rooms of a domain that somebody has made or entered.
///
/// # Errors
/// When the store cannot be read.
pub fn rooms(store: &mut dyn Reader, domain: &str) -> Result<Vec<RoomSummary>, StoreError> {
    let mut all: Vec<RoomSummary> = Vec::new();
    loop {
        let page = store.rooms(domain, all.last().map(|room| &room.jid), PAGE)?;
        let last = page.len() < PAGE;
        all.extend(page);
        if last {
            return Ok(all);
        }
    }
}

/// All rooms of a domain, also those that are declared and that nobody has entered.
///
/// # Errors
/// When the store cannot be read.
pub fn all_rooms(store: &mut dyn Reader, domain: &str) -> Result<BTreeSet<BareJid>, StoreError> {
    let used = rooms(store, domain)?.into_iter().map(|room| room.jid);
    Ok(used.chain(declared(store, domain)?).collect())
}

/// Those that an object declares.
///
/// # Errors
/// When the store cannot be read.
pub fn declared(store: &mut dyn Reader, domain: &str) -> Result<Vec<BareJid>, StoreError> {
    let rooms = store.objects()?.into_iter().filter_map(|object| match object.address {
        Address::Room(jid) if jid.domain().as_str() == domain => Some(jid),
        _ => None,
    });
    Ok(rooms.collect())
}

/// A room without its messages, if there is one. One that nobody has entered is what its declaration says.
///
/// # Errors
/// When the store cannot be read.
pub fn load(store: &mut dyn Reader, room: &BareJid) -> Result<Option<RoomRows>, StoreError> {
    Ok(match store.read(&Query::Room { jid: room.clone(), window: BARE })? {
        Answer::Room { rows: Some(rows), .. } => Some(*rows),
        Answer::Room { object: Some(object), .. } => unused(*object),
        _ => None,
    })
}

fn unused(object: Object) -> Option<RoomRows> {
    let Body::Room { jid, config, .. } = object.body else { return None };
    let room = RoomRow {
        // That of no room: nothing is found under it.
        id: RoomId(0),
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

/// The next rows of a log behind `after`; `None`: that was all.
///
/// # Errors
/// When the store cannot be read.
pub fn page(store: &mut dyn Reader, room: RoomId, after: &mut Seq) -> Result<Option<Vec<LogRow>>, StoreError> {
    let rows = store.page(room, *after, PAGE)?;
    let Some(last) = rows.last() else { return Ok(None) };
    *after = last.seq;
    Ok(Some(rows))
}

/// Recognises the entries of one user in the log of one room.
pub struct Author<'a> {
    user: &'a BareJid,
    /// In an imported room, messages without a JID are attributed by their occupant id.
    imported_occupant_id: Option<Box<str>>,
}

impl<'a> Author<'a> {
    pub fn new(user: &'a BareJid, config: Option<&RoomConfig>) -> Self {
        let salt = config.and_then(|config| config.owners.occupant_id_salt.as_ref());
        Self { user, imported_occupant_id: salt.map(|salt| past::prosody_occupant_id(salt, user)) }
    }

    /// Whether the entry records a message or an action of this user.
    pub fn wrote(&self, row: &LogRow) -> bool {
        match (&row.jid, &self.imported_occupant_id) {
            (Some(jid), _) => jid.to_bare() == *self.user,
            (None, Some(id)) => imported_occupant_id(row).as_deref() == Some(id),
            (None, None) => false,
        }
    }
}

/// The occupant id of an imported message whose author's JID is unknown.
pub fn imported_occupant_id(row: &LogRow) -> Option<String> {
    match Payload::decode(&row.payload)? {
        Payload::Message(message) => past::imported_occupant_id(&message),
        _ => None,
    }
}
