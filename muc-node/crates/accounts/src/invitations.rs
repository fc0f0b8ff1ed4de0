//! Remembers an account's invitations, so that every device finds their rooms.
//!
//! An invitation to an open room grants no membership, so the account keeps it. Each new invitation or membership also
//! ends the effect of an earlier refusal.

use jid::BareJid;
use warren_gateway::account::Collection;
use warren_room::{display_name, stored_config};
use warren_store::accounts::{AccountKind, ItemRow, Snapshot, Transaction};
use warren_xmpp::{IqType, Stanza, ns};

use super::{Accounts, Error, Result, name_of};

/// An item's id is the room's address. Its payload is the room's id, so that it never leads to a later room there.
const COLLECTION: &str = "invitation";
/// For one account. A further invitation is still delivered as a message.
const MAX_UNANSWERED: usize = 100;

/// The open rooms to which `account` is invited, with their titles.
pub(super) fn rooms(db: &mut Snapshot<'_>, account: &str) -> Result<Vec<(BareJid, String)>> {
    let mut rooms = Vec::new();
    for item in db.items_in(account, COLLECTION)? {
        let Ok(room) = BareJid::new(&item.id) else { continue };
        if let Some(open) = open_room(db, &room)?.filter(|open| open.payload == item.payload) {
            rooms.push((room, open.title));
        }
    }
    Ok(rooms)
}

struct OpenRoom {
    payload: Vec<u8>,
    title: String,
}

/// `None` if the room has ended or is members-only.
fn open_room(db: &mut Snapshot<'_>, room: &BareJid) -> Result<Option<OpenRoom>> {
    let Some(stored) = db.room(room)? else { return Ok(None) };
    let config = db.room_config(stored.id)?.as_deref().and_then(stored_config).filter(|config| !config.members_only);
    Ok(config.map(|config| OpenRoom {
        payload: stored.id.0.to_string().into(),
        title: display_name(room, &config.title).into_owned(),
    }))
}

/// Whether the user has removed the room's bookmark.
fn has_declined(db: &mut Snapshot<'_>, account: &str, room: &str) -> Result<bool> {
    Ok(db.item(account, Collection::DeclaredBookmark.name(), room)?.is_some_and(|item| item.payload.is_empty()))
}

fn add(tx: &mut Transaction<'_>, account: &str, room: &BareJid, payload: Vec<u8>) -> Result<()> {
    let current = rooms(tx, account)?;
    let mut unanswered = 0;
    for ItemRow { id, .. } in tx.items_in(account, COLLECTION)? {
        let is_answered =
            has_declined(tx, account, &id)? || tx.item(account, Collection::Bookmark.name(), &id)?.is_some();
        if is_answered || !current.iter().any(|(listed, _)| listed.as_str() == id) {
            tx.delete_item(account, COLLECTION, &id)?;
        } else if id != room.as_str() {
            unanswered += 1;
        }
    }
    if unanswered >= MAX_UNANSWERED {
        tracing::warn!(account, %room, "an invitation gets no bookmark, because too many others are unanswered");
        return Err(Error::Throttled(format!("the user has not answered {MAX_UNANSWERED} other invitations")));
    }
    let item =
        ItemRow { account: account.to_owned(), collection: COLLECTION.to_owned(), id: room.to_string(), payload };
    Ok(tx.put_item(&item)?)
}

impl Accounts {
    /// The room that reports with `request` that it has invited or added the recipient.
    pub(super) fn inviting_room(&self, request: &Stanza) -> Option<BareJid> {
        if request.head.type_ != IqType::Set || !request.content.has("invited", ns::WARREN_MEMBERS) {
            return None;
        }
        // Only the room itself sends from its bare JID.
        let room = request.head.from.as_ref().filter(|from| from.is_bare())?.to_bare();
        (room.domain().as_str() == &*self.current_settings().ok()?.service.domain).then_some(room)
    }

    pub(super) async fn record_invitation(&self, account: &BareJid, room: BareJid) -> Result<()> {
        let name = name_of(account);
        self.write(move |tx| {
            if tx.account(&name)?.is_none_or(|row| row.kind == AccountKind::Guest) {
                return Ok(());
            }
            if let Some(open) = open_room(tx, &room)? {
                add(tx, &name, &room, open.payload)?;
            }
            if has_declined(tx, &name, room.as_str())? {
                tx.delete_item(&name, Collection::DeclaredBookmark.name(), room.as_str())?;
            }
            Ok(())
        })
        .await
    }
}
