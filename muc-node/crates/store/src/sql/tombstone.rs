//! SQL for tombstones, the records of destroyed rooms.

use jid::BareJid;
use warren_model::Shard;
use warren_model::rows::Tombstone;

use super::{Columns, Corrupt, Field, Statement, Value};

/// Expands to the migration step. An earlier release has not recorded whether a room was private, so all count as private.
/// The bookmarks of an address that has a room again are that room's.
macro_rules! reservation {
    ($add_column:literal, $bool:literal) => {
        concat!(
            concat!("ALTER TABLE tombstone ", $add_column, " is_private ", $bool, " NOT NULL DEFAULT true;"),
            concat!("ALTER TABLE tombstone ", $add_column, " other_owners text NOT NULL DEFAULT '';"),
            concat!("ALTER TABLE tombstone ", $add_column, " has_bookmarks ", $bool, " NOT NULL DEFAULT false;"),
            "UPDATE tombstone SET has_bookmarks = true WHERE jid NOT IN (SELECT localpart || '@' || domain FROM room);
             CREATE INDEX IF NOT EXISTS tombstone_bookmarks ON tombstone (jid) WHERE has_bookmarks;
             DROP INDEX IF EXISTS tombstone_shard;"
        )
    };
}
pub(crate) use reservation;

/// Expands to the migration step. Release 0.5.0 kept a copy's withdrawal in `owner_hash`, and a room's access and its
/// predecessor in the record `lineage`. Each record ignores the fields of the others. `$has_predecessor` tests whether
/// `body`, in CBOR, has the key `destroyed_at`.
macro_rules! remains {
    ($add_column:literal, $integer:literal, $bytes:literal, $has_predecessor:literal) => {
        Step::new(
            "record the sessions and the messages of destroyed rooms",
            concat!(
                concat!("ALTER TABLE tombstone ", $add_column, " withdrawal ", $integer, ";"),
                concat!("ALTER TABLE tombstone ", $add_column, " remains ", $bytes, ";"),
                "UPDATE tombstone SET withdrawal = owner_hash WHERE withdrawal IS NULL AND jid LIKE '%!%%.%@%' ESCAPE '!';
                 INSERT INTO room_record (room, key, body) SELECT room, 'access' || substr(key, 8), body
                 FROM room_record WHERE key LIKE 'lineage %' ON CONFLICT DO NOTHING;
                 INSERT INTO room_record (room, key, body) SELECT room, 'predecessor' || substr(key, 8), body
                 FROM room_record WHERE key LIKE 'lineage %' AND ",
                $has_predecessor,
                " ON CONFLICT DO NOTHING"
            ),
        )
    };
}
pub(crate) use remains;

pub fn write(shard: Shard, tombstone: &Tombstone) -> Statement<'_> {
    let Tombstone { jid, destroyed_at, alternate, owner_hash, other_owners, is_private, withdrawal, remains } =
        tombstone;
    let other_owners = other_owners.iter().map(u64::to_string).collect::<Vec<_>>().join(" ");
    Statement::new(
        "INSERT INTO tombstone (jid, shard, destroyed_at, alternate, owner_hash, other_owners, is_private, has_bookmarks, \
         withdrawal, remains) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?7, ?8, ?9) \
         ON CONFLICT (jid) DO UPDATE SET destroyed_at = excluded.destroyed_at, alternate = excluded.alternate, \
         owner_hash = excluded.owner_hash, other_owners = excluded.other_owners, is_private = excluded.is_private, \
         withdrawal = excluded.withdrawal, remains = excluded.remains, \
         has_bookmarks = tombstone.has_bookmarks OR excluded.has_bookmarks",
        [
            jid.value(),
            Value::Int(shard.0.into()),
            destroyed_at.value(),
            alternate.value(),
            owner_hash.value(),
            Value::Text(other_owners.into()),
            is_private.value(),
            withdrawal.value(),
            remains.value(),
        ],
    )
}

pub fn select(jid: &BareJid) -> Statement<'_> {
    let sql = "SELECT jid, destroyed_at, alternate, owner_hash, other_owners, is_private, withdrawal, remains \
               FROM tombstone WHERE jid = ?1";
    Statement::new(sql, [jid.value()])
}

pub fn read(c: &mut Columns) -> Result<Tombstone, Corrupt> {
    Ok(Tombstone {
        jid: c.get()?,
        destroyed_at: c.get()?,
        alternate: c.get()?,
        owner_hash: c.get()?,
        other_owners: c.get::<String>()?.split(' ').filter_map(|hash| hash.parse().ok()).collect(),
        is_private: c.get()?,
        withdrawal: c.get()?,
        remains: c.get()?,
    })
}
