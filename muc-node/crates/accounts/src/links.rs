//! Ties a guest link to one room, so that it never opens a later room at the same address.
//!
//! A link holds the id of its room, and the room admits only the guests of that id. A declared room has no id until its
//! first use, so its link is bound later. Each poll of the store binds the links without an id, and ends those
//! whose room has ended.

use std::collections::{BTreeMap, HashMap};

use jid::BareJid;
use warren_model::{Group, RecordRow, RoomId, UnixMs};
use warren_room::store_tools::stored_copy;
use warren_room::stored_config;
use warren_store::StoreError;
use warren_store::accounts::{GuestLinkRow, Snapshot, Transaction};

type Result<T> = std::result::Result<T, StoreError>;

/// How a link relates to the room that now has its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// The link belongs to this room.
    Stored(RoomId),
    /// The link's room is declared, and has not been used yet.
    Unused,
    /// The link's room has ended.
    Ended,
}

pub(super) fn target(db: &mut Snapshot<'_>, link: &GuestLinkRow) -> Result<Target> {
    let stored = db.room(&link.room)?.map(|room| room.id);
    if let Some(id) = link.room_id {
        return Ok(if stored == Some(id) { Target::Stored(id) } else { Target::Ended });
    }
    Ok(match (stored, db.is_declared(&link.room)?) {
        (None, true) => Target::Unused,
        (Some(id), true) => Target::Stored(id),
        // Once the FederatedRoom is deleted, a room at its address may be that of any user.
        (Some(id), false) if !link.declared => Target::Stored(id),
        (_, false) => Target::Ended,
    })
}

/// Whether `room` is a copy of another site's members-only room. Only that site appoints members.
pub(super) fn is_closed_copy(db: &mut Snapshot<'_>, room: &BareJid) -> Result<bool> {
    let Some((id, record)) = sharing_record(db, room)? else { return Ok(false) };
    Ok(stored_copy::is_copy(record)
        && db.room_config(id)?.as_deref().and_then(stored_config).is_none_or(|config| config.members_only))
}

pub(super) fn sharing_record(db: &mut Snapshot<'_>, room: &BareJid) -> Result<Option<(RoomId, RecordRow)>> {
    let Some(stored) = db.room(room)? else { return Ok(None) };
    let key = stored_copy::record_key(room);
    Ok(db.room_record(stored.id, &key)?.map(|body| (stored.id, RecordRow { key, body })))
}

/// The links that must be bound to their room, or ended.
pub(super) fn unsettled(db: &mut Snapshot<'_>) -> Result<Vec<(GuestLinkRow, Target)>> {
    let mut targets = BTreeMap::new();
    let mut unsettled = Vec::new();
    for link in db.guest_links_without_room()? {
        let key = (link.room.clone(), link.room_id, link.declared);
        let found = targets.get(&key).copied().map_or_else(|| target(db, &link), Ok)?;
        targets.insert(key, found);
        if found != Target::Unused {
            unsettled.push((link, found));
        }
    }
    Ok(unsettled)
}

/// Binds or ends the [`unsettled`] links.
pub(super) fn settle(tx: &mut Transaction<'_>) -> Result<()> {
    for (link, target) in unsettled(tx)? {
        if let Target::Stored(id) = target {
            // Rewriting the guests makes every node move them to the group of this id.
            for mut guest in tx.guests_of_link(link.id)? {
                tx.put_account(&mut guest)?;
            }
            tx.put_guest_link(&GuestLinkRow { room_id: Some(id), ..link })?;
        } else {
            let guests = end(tx, link.id)?;
            tracing::info!(link = link.id, room = %link.room, guests, "deleting a guest link, because its room has ended");
        }
    }
    Ok(())
}

/// Deletes a link, and ends the access of its guests. Returns their number.
pub(super) fn end(tx: &mut Transaction<'_>, link: u64) -> Result<usize> {
    tx.delete_guest_link(link)?;
    let mut guests = tx.guests_of_link(link)?;
    // Expired guests are deleted in the background, which keeps this transaction short.
    for guest in &mut guests {
        guest.valid_until = Some(UnixMs(0));
        tx.put_account(guest)?;
    }
    Ok(guests.len())
}

/// The group of each link's guests, by the link's id.
pub(super) fn groups(db: &mut Snapshot<'_>) -> Result<HashMap<u64, Group>> {
    let group = |link: GuestLinkRow| link.room_id.map_or(Group::GuestsOfDeclared(link.room), Group::GuestsOf);
    Ok(db.guest_links(UnixMs(0))?.into_iter().map(|link| (link.id, group(link))).collect())
}
