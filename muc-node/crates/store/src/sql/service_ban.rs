//! SQL for the bans that apply to all rooms.

use jid::BareJid;
use warren_model::Ban;

use super::{Columns, Corrupt, Field, Statement};

pub fn write(ban: &Ban) -> Statement<'_> {
    Statement::new(
        "INSERT INTO service_ban (jid, reason) VALUES (?1, ?2) ON CONFLICT (jid) DO UPDATE SET reason = excluded.reason",
        [ban.jid.value(), ban.reason.value()],
    )
}

pub fn delete(jid: &BareJid) -> Statement<'_> {
    Statement::new("DELETE FROM service_ban WHERE jid = ?1", [jid.value()])
}

pub fn select() -> Statement<'static> {
    Statement::new("SELECT jid, reason FROM service_ban", [])
}

pub fn read(c: &mut Columns) -> Result<Ban, Corrupt> {
    Ok(Ban { jid: c.get()?, reason: c.get()? })
}
