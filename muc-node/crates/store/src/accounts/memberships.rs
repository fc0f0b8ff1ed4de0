//! Finds the rooms whose lists name a user as a member, an admin or an owner.

use jid::BareJid;
use warren_model::{Affiliation, RoomId};

use super::Snapshot;
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

/// The migration step, for both databases. The earlier index omitted the entries of copies.
pub(crate) const INDEX: &str = "
CREATE INDEX IF NOT EXISTS affiliation_user ON affiliation (jid);
DROP INDEX IF EXISTS affiliation_jid;
";

/// A user's entry in the list of a room.
pub struct MembershipRow {
    /// The room's address.
    pub room: BareJid,
    /// The room's encoded configuration.
    pub config: Vec<u8>,
    /// See [`warren_model::AffiliationRow::managed`].
    pub is_managed: bool,
}

impl Snapshot<'_> {
    /// Lists a user's memberships of the rooms in `domain`, the newest room first.
    pub fn memberships(&mut self, user: &BareJid, domain: &str) -> Result<Vec<MembershipRow>, StoreError> {
        let sql = concat!(
            "SELECT value, managed, ",
            of_room!(address, "affiliation.room"),
            ", ",
            of_room!("config", "affiliation.room"),
            " FROM affiliation WHERE jid = ?1 ORDER BY room DESC"
        );
        let read = |c: &mut Columns| {
            let (value, is_managed): (Affiliation, bool) = (c.get()?, c.get()?);
            let room = c.get::<Option<BareJid>>()?.filter(|room| room.domain().as_str() == domain);
            let row = room.zip(c.get()?).map(|(room, config)| MembershipRow { room, config, is_managed });
            Ok(row.filter(|_| value >= Affiliation::Member))
        };
        Ok(self.query(Statement::new(sql, [user.value()]), read)?.into_iter().flatten().collect())
    }

    /// The ids of the rooms of which each user is a member. Unlike [`Self::memberships`], it reads no room.
    pub fn member_rooms(&mut self, users: &[BareJid]) -> Result<Vec<(BareJid, RoomId)>, StoreError> {
        let read = |c: &mut Columns| {
            let value: Affiliation = c.get()?;
            let entry = (c.get()?, c.get()?);
            Ok((value >= Affiliation::Member).then_some(entry))
        };
        let rows = self.query_in("SELECT value, jid, room FROM affiliation WHERE jid", &[], users, read)?;
        Ok(rows.into_iter().flatten().collect())
    }
}
