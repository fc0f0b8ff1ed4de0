//! Decides who may download a file: the holder of a valid signature, or a logged-in user who may read its room.

use axum::http::StatusCode;
use jid::BareJid;
use warren_accounts::Account;
use warren_model::files::{FileRow, FileSignature};
use warren_os::clock;

use super::not_found;
use crate::response::Refusal;
use crate::site::Website;

pub(super) async fn is_signed(site: &Website, file: &FileRow, signature: &str) -> Result<bool, Refusal> {
    let Some(signature) = FileSignature::parse(signature) else { return Ok(false) };
    let key = site.services().accounts.file_key().await?;
    Ok(signature.is_valid(&key, file.id, file.room_jid.as_ref(), clock::wall()))
}

/// The refusal does not reveal that the file exists.
pub(super) async fn check_reader(site: &Website, file: &FileRow, account: &Account) -> Result<(), Refusal> {
    let may_read = match &file.room_jid {
        // The gateway confines an invited guest to one room, and the other rooms do not know that.
        Some(room) if account.room.as_ref().is_some_and(|only| only != room) => false,
        Some(room) => may_read_room(site, room, &account.jid).await?,
        None => file.owner == account.jid,
    };
    if may_read { Ok(()) } else { Err(not_found()) }
}

async fn may_read_room(site: &Website, room: &BareJid, user: &BareJid) -> Result<bool, Refusal> {
    let services = site.services();
    if services.accounts.is_foreign_conversation(user, room).await? {
        return Ok(false);
    }
    let _turn = services.files.access_checks.acquire().await;
    services.host.may_read(room, user).await.map_err(|error| {
        // The error can name the room, which the user may not know.
        tracing::warn!(%error, "cannot check the access to a file");
        Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the file's room is unavailable: try again")
    })
}
