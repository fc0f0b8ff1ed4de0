//! Reads the rooms to which guest links and waiting messages refer.
//!
//! A room's commit never writes the account tables. A reference instead holds the room's id, which a later room at the
//! same address does not share, and is checked against the room's rows when it is used.

use jid::BareJid;
use warren_model::{Affiliation, ArchiveRef, LogRow, RecordRow, RoomId, Secret, Seq};

use super::{AccountKind, GuestLinkRow, Snapshot};
use crate::StoreError;
use crate::sql::read::find;
use crate::sql::tables::Table;
use crate::sql::write::localpart;
use crate::sql::{Columns, Field, Statement, Value};

type Result<T> = std::result::Result<T, StoreError>;

/// The identity of a stored room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRoom {
    /// The room's key in the store.
    pub id: RoomId,
    /// The secret from which the room derives its message ids.
    pub secret: Secret,
}

impl Snapshot<'_> {
    /// Finds the room that now has this address. A declared room is not stored until its first use.
    pub fn room(&mut self, address: &BareJid) -> Result<Option<StoredRoom>> {
        let sql = "SELECT id, secret FROM room WHERE domain = ?1 AND localpart = ?2";
        let statement = Statement::new(sql, [address.domain().as_str().into(), localpart(address).into()]);
        Ok(self.query(statement, |c| Ok(StoredRoom { id: c.get()?, secret: c.get()? }))?.pop())
    }

    /// Whether a guest of `link` is disabled, or was removed or banned from its room. `domain` is that of the accounts.
    pub fn has_removed_guest(&mut self, link: &GuestLinkRow, domain: &str) -> Result<bool> {
        let Some(room) = link.room_id else { return Ok(false) };
        let sql = "SELECT count(*) FROM account WHERE kind = ?1 AND link = ?2 AND (disabled \
                   OR EXISTS (SELECT 1 FROM room_record WHERE room = ?3 AND key = ?4 || account.name || ?5) \
                   OR EXISTS (SELECT 1 FROM affiliation WHERE room = ?3 AND jid = account.name || ?5 AND value = ?6))";
        let values = [
            AccountKind::Guest.value(),
            link.id.value(),
            room.value(),
            Value::Text(format!("{} ", RecordRow::DISMISSAL).into()),
            Value::Text(format!("@{domain}").into()),
            Affiliation::Outcast.value(),
        ];
        Ok(self.count(Statement::new(sql, values))? > 0)
    }

    /// Reads a room's encoded configuration.
    pub fn room_config(&mut self, room: RoomId) -> Result<Option<Vec<u8>>> {
        let statement = Statement::new("SELECT config FROM room WHERE id = ?1", [room.value()]);
        Ok(self.query(statement, Columns::get::<Vec<u8>>)?.pop())
    }

    /// Reads the body of one of a room's records.
    pub fn room_record(&mut self, room: RoomId, key: &str) -> Result<Option<Vec<u8>>> {
        let sql = "SELECT body FROM room_record WHERE room = ?1 AND key = ?2";
        Ok(self.query(Statement::new(sql, [room.value(), key.into()]), Columns::get::<Vec<u8>>)?.pop())
    }

    /// Reads the record with this key from every room that has one, by the room's address. It scans the table.
    pub fn room_records(&mut self, key: &str) -> Result<Vec<(String, Vec<u8>)>> {
        let sql = "SELECT room.localpart || '@' || room.domain, room_record.body FROM room_record \
                   JOIN room ON room.id = room_record.room WHERE room_record.key = ?1 AND room.domain <> ?2";
        self.query(Statement::new(sql, [key.into(), crate::DESTROYED_DOMAIN.into()]), |c| Ok((c.get()?, c.get()?)))
    }

    /// Whether a FederatedRoom declares a room at this address.
    pub fn is_declared(&mut self, address: &BareJid) -> Result<bool> {
        let sql = format!("SELECT count(*) FROM object WHERE {} = ?1", self.connection().declared_room());
        Ok(self.count(Statement::new(sql, [address.value()]))? > 0)
    }

    /// Whether a ban from all rooms names this user or the user's domain.
    pub fn is_banned_from_service(&mut self, user: &BareJid) -> Result<bool> {
        let sql = "SELECT count(*) FROM service_ban WHERE jid = ?1 OR jid = ?2";
        Ok(self.count(Statement::new(sql, [user.value(), user.domain().as_str().into()]))? > 0)
    }

    /// The position of a message in a room's log. `None` if retention has deleted it.
    pub fn log_position(&mut self, room: RoomId, message: &ArchiveRef) -> Result<Option<Seq>> {
        Ok(self.query(find(room, message), Columns::get)?.pop())
    }

    /// Reads a message from a room's log. `None` if retention has deleted it.
    pub fn log_entry(&mut self, room: RoomId, message: &ArchiveRef) -> Result<Option<LogRow>> {
        let Some(seq) = self.log_position(room, message)? else { return Ok(None) };
        let statement = Statement::new(LogRow::select("AND seq = ?2"), [room.value(), seq.value()]);
        Ok(self.query(statement, LogRow::read)?.pop())
    }

    /// Lists the guest links that are not bound to a room yet, and those whose room has been destroyed.
    pub fn guest_links_without_room(&mut self) -> Result<Vec<GuestLinkRow>> {
        let condition = "NOT EXISTS (SELECT 1 FROM room WHERE room.id = guest_link.room_id AND room.domain <> ?1)";
        self.select(condition, [crate::DESTROYED_DOMAIN.into()])
    }
}
