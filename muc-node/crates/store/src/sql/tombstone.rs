//! SQL for tombstones, the records that temporarily reserve the addresses of destroyed rooms.

use jid::BareJid;
use warren_model::rows::Tombstone;
use warren_model::{Shard, UnixMs};

use super::{Columns, Corrupt, Field, Shim, Statement, Value};

/// An empty substitute for the `tombstone` table, for reading a store whose older schema lacks it.
pub const SHIM: Shim = Shim::Table {
    table: "tombstone",
    query: "SELECT domain AS jid, id AS destroyed_at, domain AS alternate, id AS owner_hash FROM room WHERE false",
};

/// Stores a tombstone and prunes the other tombstones of its shard. Pruning deletes expired tombstones. It also limits
/// the number of tombstones of rooms that their owners destroyed, keeping the newest. Those of copies have only such
/// a limit. Only the node that owns a shard writes its tombstones, so nodes never wait for each other's row locks.
///
/// The new tombstone may come from a clock that has jumped, so the others must have expired at the site's trusted time too.
pub fn write(shard: Shard, tombstone: &Tombstone) -> Vec<Statement<'_>> {
    let Tombstone { jid, destroyed_at, alternate, owner_hash } = tombstone;
    let shard = || Value::Int(shard.0.into());
    let lifetime_ms = UnixMs(0).plus(Tombstone::LIFETIME).0;
    let expired = destroyed_at.0.saturating_sub(lifetime_ms);
    vec![
        Statement::new(
            "INSERT INTO tombstone (jid, shard, destroyed_at, alternate, owner_hash) VALUES (?1, ?2, ?3, ?4, ?5) \
             ON CONFLICT (jid) DO UPDATE SET destroyed_at = excluded.destroyed_at, alternate = excluded.alternate, \
             owner_hash = excluded.owner_hash",
            [jid.value(), shard(), destroyed_at.value(), alternate.value(), owner_hash.value()],
        ),
        Statement::new(
            "DELETE FROM tombstone WHERE shard = ?1 AND CASE WHEN owner_hash IS NOT NULL AND replace(jid, '%', '') <> jid \
             THEN jid NOT IN (SELECT jid FROM tombstone WHERE shard = ?1 AND owner_hash IS NOT NULL \
             AND replace(jid, '%', '') <> jid ORDER BY destroyed_at DESC, jid DESC LIMIT ?5) \
             ELSE destroyed_at <= ?2 AND NOT EXISTS (SELECT 1 FROM site_time WHERE trusted < destroyed_at + ?4) \
             OR owner_hash IS NOT NULL AND jid NOT IN (SELECT jid FROM tombstone WHERE shard = ?1 \
             AND owner_hash IS NOT NULL AND replace(jid, '%', '') = jid ORDER BY destroyed_at DESC, jid DESC LIMIT ?3) END",
            [
                shard(),
                expired.into(),
                Tombstone::MAX_FROM_OWNERS_PER_SHARD.into(),
                lifetime_ms.into(),
                Tombstone::MAX_COPIES_PER_SHARD.into(),
            ],
        ),
    ]
}

pub fn select(jid: &BareJid) -> Statement<'_> {
    Statement::new("SELECT jid, destroyed_at, alternate, owner_hash FROM tombstone WHERE jid = ?1", [jid.value()])
}

pub fn read(c: &mut Columns) -> Result<Tombstone, Corrupt> {
    Ok(Tombstone { jid: c.get()?, destroyed_at: c.get()?, alternate: c.get()?, owner_hash: c.get()? })
}
