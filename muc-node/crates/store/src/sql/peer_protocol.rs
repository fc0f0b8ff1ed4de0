//! SQL for the last known protocol number of each Warren peer.

use super::{Columns, Corrupt, Statement};

/// The migration step, for both databases.
pub const TABLE: &str = "CREATE TABLE IF NOT EXISTS peer_protocol (domain text PRIMARY KEY, number int8 NOT NULL)";

pub fn select() -> Statement<'static> {
    Statement::new("SELECT domain, number FROM peer_protocol", [])
}

pub fn read(c: &mut Columns) -> Result<(Box<str>, u32), Corrupt> {
    let domain = c.get::<String>()?;
    let number = u32::try_from(c.get::<u64>()?).map_err(|error| Corrupt(format!("a protocol number: {error}")))?;
    Ok((domain.into(), number))
}
