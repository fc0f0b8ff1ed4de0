//! The rooms that appear in bookmarks although no FederatedRoom declares them: copies, and users' rooms for all sites.
//! Also the destroyed rooms that must disappear from them.

use jid::BareJid;
use warren_model::{Affiliation, BookmarkFor};

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::write::localpart;
use crate::sql::{Columns, Field, Statement};

/// A room with the record [`warren_model::RecordRow::BOOKMARK`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BookmarkedRoom {
    /// The room's address.
    pub jid: BareJid,
    /// The room's display name.
    pub title: String,
    /// The accounts that get the bookmark.
    pub audience: BookmarkFor,
    /// A user, and not an administrator, has chosen the bookmark.
    pub is_by_user: bool,
}

impl Snapshot<'_> {
    /// Lists the rooms in a stable order.
    pub fn bookmarked_rooms(&mut self) -> Result<Vec<BookmarkedRoom>, StoreError> {
        let sql = concat!(
            "SELECT ",
            of_room!(address, "room_record.room"),
            ", body FROM room_record WHERE key = 'bookmark' AND ",
            of_room!("domain", "room_record.room"),
            " <> ?1 ORDER BY room"
        );
        let statement = Statement::new(sql, [crate::DESTROYED_DOMAIN.into()]);
        let rows: Vec<(String, Vec<u8>)> = self.query(statement, |c: &mut Columns| Ok((c.get()?, c.get()?)))?;
        let decode = |(jid, body): (String, Vec<u8>)| {
            let (audience, title) = std::str::from_utf8(&body).ok()?.split_once(' ')?;
            Some(BookmarkedRoom {
                jid: jid.parse().ok()?,
                title: title.to_owned(),
                audience: BookmarkFor::parse(audience.trim_start_matches("user:"))?,
                is_by_user: audience.starts_with("user:"),
            })
        };
        Ok(rows.into_iter().filter_map(decode).collect())
    }

    /// The entries of a user or a domain in the affiliation lists of [`Self::bookmarked_rooms`], by the room's address.
    pub fn bookmarked_affiliations(&mut self, entry: &BareJid) -> Result<Vec<(String, Affiliation)>, StoreError> {
        let sql = concat!(
            "SELECT ",
            of_room!(address, "affiliation.room"),
            ", value FROM affiliation WHERE jid = ?1 \
             AND (SELECT count(*) FROM room_record WHERE room_record.room = affiliation.room AND key = 'bookmark') > 0"
        );
        let read = |c: &mut Columns| Ok(c.get::<Option<String>>()?.zip(Some(c.get()?)));
        Ok(self.query(Statement::new(sql, [entry.value()]), read)?.into_iter().flatten().collect())
    }
}

impl Snapshot<'_> {
    /// Lists up to `max` destroyed private rooms for which [`Transaction::delete_bookmarks_of`] is due.
    pub fn destroyed_with_bookmarks(&mut self, max: usize) -> Result<Vec<BareJid>, StoreError> {
        self.query(Statement::new("SELECT jid FROM tombstone WHERE has_bookmarks LIMIT ?1", [max.into()]), Columns::get)
    }
}

impl Transaction<'_> {
    /// Deletes the items of `collection` for a destroyed room. It spares the accounts of `domain` that belong to a new
    /// room at that address, because they may have bookmarked that one.
    pub fn delete_bookmarks_of(&mut self, room: &BareJid, collection: &str, domain: &str) -> Result<(), StoreError> {
        self.execute("UPDATE tombstone SET has_bookmarks = false WHERE jid = ?1", [room.value()])?;
        let sql = "SELECT account FROM account_item WHERE collection = ?1 AND id = ?2 AND account || '@' || ?3 NOT IN \
                   (SELECT jid FROM affiliation JOIN room ON room.id = affiliation.room \
                   WHERE room.domain = ?4 AND room.localpart = ?5)";
        let params =
            [collection.into(), room.value(), domain.into(), room.domain().as_str().into(), localpart(room).into()];
        let accounts = self.query(Statement::new(sql, params), Columns::get::<String>)?;
        accounts.iter().try_for_each(|account| self.delete_item(account, collection, room.as_str()))
    }
}
