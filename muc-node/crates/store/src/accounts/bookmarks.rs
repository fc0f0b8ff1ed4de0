//! The rooms that appear in bookmarks although no FederatedRoom declares them: copies, and users' rooms for all sites.

use jid::BareJid;
use warren_model::{Affiliation, BookmarkFor};

use super::Snapshot;
use crate::StoreError;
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
        let sql = "SELECT room.localpart || '@' || room.domain, room_record.body FROM room_record \
                   JOIN room ON room.id = room_record.room \
                   WHERE room_record.key = 'bookmark' AND room.domain <> ?1 ORDER BY room_record.room";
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
        let sql = "SELECT room.localpart || '@' || room.domain, affiliation.value FROM room_record \
                   JOIN room ON room.id = room_record.room JOIN affiliation ON affiliation.room = room.id \
                   WHERE room_record.key = 'bookmark' AND affiliation.jid = ?1";
        self.query(Statement::new(sql, [entry.value()]), |c: &mut Columns| Ok((c.get()?, c.get()?)))
    }
}
