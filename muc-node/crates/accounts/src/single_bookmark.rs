//! Stores one bookmark without loading the account's other items. An account can have a thousand.

use bytes::Bytes;
use jid::BareJid;
use warren_gateway::account::{self, AccountData, Change, Collection, Outcome};
use warren_model::ClientSettings;
use warren_store::accounts::{AccountRow, Snapshot};
use warren_xmpp::Stanza;

use super::data::{declared_bookmarks, load_sizes, max_data_bytes, store_changes};
use super::{Accounts, Result, existing, memberships, name_of};

/// A committed change of one bookmark.
pub(super) struct ItemChange {
    /// The data with only this item.
    pub before: AccountData,
    pub after: AccountData,
    /// The version of the account before the change.
    pub previous_version: u64,
    pub version: u64,
}

impl Accounts {
    /// Handles a request of the account's owner, notifies the sessions, and returns the reply.
    pub(super) async fn write_bookmark(&self, account: &BareJid, room: BareJid, iq: &Stanza) -> Result<Option<Bytes>> {
        let settings = self.current_settings()?;
        let name = name_of(account);
        let iq = Stanza::new(iq.head.clone(), iq.content.clone());
        let written = self.write(move |tx| {
            let row = existing(tx, &name)?;
            let limit = max_data_bytes(&name, &settings);
            let mut before = load(tx, &row, &room, &settings)?;
            let mut outcome = account::handle(&before, &iq, limit);
            // The other items matter only to the limits, and to whether the node exists.
            if before.bytes() == 0 || applied(&before, &outcome.changes).bytes() > before.bytes() {
                load_sizes(tx, &name, &mut before)?;
                outcome = account::handle(&before, &iq, limit);
            }
            let Outcome { reply, changes } = outcome;
            if changes.is_empty() {
                return Ok((reply, None));
            }
            let after = applied(&before, &changes);
            store_changes(tx, &name, changes)?;
            Ok((reply, Some(ItemChange { before, after, previous_version: row.version, version: tx.next_id() })))
        });
        self.online().set_writing_item(account, true);
        let written = written.await;
        let change = written.as_ref().ok().and_then(|(_, change)| change.as_ref());
        let is_notified = change.is_none_or(|change| self.online().update_item(account, change, &*self.0.host));
        self.online().set_writing_item(account, false);
        if !is_notified {
            // If this fails, the next poll repeats it.
            drop(self.reload(account, &self.0.readers).await);
        }
        written.map(|(reply, _)| reply)
    }
}

fn applied(data: &AccountData, changes: &[Change]) -> AccountData {
    let mut data = data.clone();
    changes.iter().cloned().for_each(|change| data.apply(change));
    data
}

fn load(db: &mut Snapshot<'_>, row: &AccountRow, room: &BareJid, settings: &ClientSettings) -> Result<AccountData> {
    let mut data = AccountData::default();
    let id = room.as_str();
    for collection in [Collection::Bookmark, Collection::DeclaredBookmark] {
        let payload = db.item(&row.name, collection.name(), id)?.map(|stored| stored.payload);
        data.apply(Change { collection, id: id.to_owned(), payload });
    }
    if row.room.is_some()
        || settings.rooms.get(room).is_some_and(|room| room.clients.bookmark)
        || db.bookmarked_rooms()?.iter().any(|it| it.jid == *room)
    {
        // Only the whole list tells whether this room still fits into it.
        for (room, title) in declared_bookmarks(db, row, settings)? {
            data.declare_bookmark(room, &title);
        }
        data.retain_declared(room);
    }
    if let Some((room, title)) = memberships::rooms(db, row, settings)?.into_iter().find(|(listed, _)| listed == room) {
        data.declare_membership(room, &title);
    }
    Ok(data)
}
