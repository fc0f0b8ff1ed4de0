//! SQL for tombstones, the records of destroyed rooms.

use jid::BareJid;
use warren_model::Shard;
use warren_model::rows::{Tombstone, TombstoneClass};

use super::{Columns, Corrupt, Field, Shim, Statement, Value};

/// An empty substitute for the `tombstone` table, for reading a store whose older schema lacks it.
pub const SHIM: Shim = Shim::Table {
    table: "tombstone",
    query: "SELECT domain AS jid, id AS destroyed_at, domain AS alternate, id AS owner_hash FROM room WHERE false",
};

/// Stores a tombstone, and deletes the oldest ones of its class and shard that exceed the limit. Only the node that owns a
/// shard writes its tombstones, so nodes never wait for each other's row locks.
pub fn write(shard: Shard, tombstone: &Tombstone) -> Vec<Statement<'_>> {
    let Tombstone { jid, destroyed_at, alternate, owner_hash } = tombstone;
    let shard = || Value::Int(shard.0.into());
    let class = match tombstone.class() {
        TombstoneClass::Administrator => "owner_hash IS NULL",
        TombstoneClass::Owner => "owner_hash IS NOT NULL AND replace(jid, '%', '') = jid",
        TombstoneClass::Source => "owner_hash IS NOT NULL AND replace(jid, '%', '') <> jid",
    };
    vec![
        Statement::new(
            "INSERT INTO tombstone (jid, shard, destroyed_at, alternate, owner_hash) VALUES (?1, ?2, ?3, ?4, ?5) \
             ON CONFLICT (jid) DO UPDATE SET destroyed_at = excluded.destroyed_at, alternate = excluded.alternate, \
             owner_hash = excluded.owner_hash",
            [jid.value(), shard(), destroyed_at.value(), alternate.value(), owner_hash.value()],
        ),
        Statement::new(
            format!(
                "DELETE FROM tombstone WHERE shard = ?1 AND {class} AND jid NOT IN (SELECT jid FROM tombstone \
                 WHERE shard = ?1 AND {class} ORDER BY destroyed_at DESC, jid DESC LIMIT ?2)"
            ),
            [shard(), tombstone.class().max_per_shard().into()],
        ),
    ]
}

pub fn select(jid: &BareJid) -> Statement<'_> {
    Statement::new("SELECT jid, destroyed_at, alternate, owner_hash FROM tombstone WHERE jid = ?1", [jid.value()])
}

pub fn read(c: &mut Columns) -> Result<Tombstone, Corrupt> {
    Ok(Tombstone { jid: c.get()?, destroyed_at: c.get()?, alternate: c.get()?, owner_hash: c.get()? })
}
