//! The column lists of the per-room tables. Statements that read or write whole rows are generated from these lists, so
//! a new field only needs an entry here and a migration for each database.

use warren_model::{AffiliationRow, FmucKeyRow, LogRow, OccupantRow, PeeringRow, RecordRow};

use super::{Columns, Corrupt, Field, Value};

/// A column's name and PostgreSQL type.
pub type Column = (&'static str, &'static str);

/// A row type with one column per field. A per-room table also has a `room` column, and any lookup columns that a
/// backend adds.
pub trait Table: Sized {
    const NAME: &str;
    const COLUMNS: &[Column];

    /// Returns the field values in the order of [`Self::COLUMNS`].
    fn values(&self) -> impl Iterator<Item = Value<'_>>;
    fn read(columns: &mut Columns) -> Result<Self, Corrupt>;

    /// Builds a query for the rows of room `?1`. `rest` is appended to the `WHERE` clause.
    fn select(rest: &str) -> String {
        format!("SELECT {} FROM {} WHERE room = ?1 {rest}", names(Self::COLUMNS), Self::NAME)
    }

    /// Builds the clause that turns an `INSERT` into an upsert on `key`, such as "room, jid".
    fn or_replace(key: &str) -> String {
        let others = Self::COLUMNS.iter().filter(|(name, _)| !key.split(", ").any(|part| part == *name));
        let set: Vec<String> = others.map(|(name, _)| format!("{name} = excluded.{name}")).collect();
        format!("ON CONFLICT ({key}) DO UPDATE SET {}", set.join(", "))
    }
}

/// Joins the column names with commas.
pub fn names(columns: &[Column]) -> String {
    columns.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

pub const fn type_of<R, T: Field>(_field: fn(&R) -> &T) -> &'static str {
    T::TYPE
}

macro_rules! tables {
    ($($table:ident: $row:ty { $($field:ident $(as $column:ident)?),+ })+) => {$(
        impl Table for $row {
            const NAME: &str = stringify!($table);
            const COLUMNS: &[Column] =
                &[$(([$(stringify!($column),)? stringify!($field)][0], type_of(|row: &Self| &row.$field))),+];

            fn values(&self) -> impl Iterator<Item = Value<'_>> {
                [$(self.$field.value()),+].into_iter()
            }

            fn read(columns: &mut Columns) -> Result<Self, Corrupt> {
                Ok(Self { $($field: columns.named(stringify!($field))?),+ })
            }
        }
    )+};
}
pub(crate) use tables;

tables! {
    occupant: OccupantRow { jid, nick, role, peering, peer_nick, peer_affiliation, join_seq, seq, presence }
    affiliation: AffiliationRow { jid, value, reason, managed, nick, notify, last_nick, legacy_jid }
    peering: PeeringRow { peer, direction, flavour, state, peer_session, rx_last, tx_acked, since, away_until }
    room_record: RecordRow { key, body }
    log: LogRow { seq, epoch, kind, at, sent_at as eff, jid, nick, ingress, id, payload }
    fmuc_key: FmucKeyRow { origin, id, digest, seq, at }
}
