//! The choice of a room in a form.

use axum::http::StatusCode;
use jid::BareJid;
use warren_admin::{AccountRequest, Reply, Request, Room, RoomOrigin};

use super::Admin;
use crate::response::Refusal;

/// The name of any further room can be typed.
const MAX_SUGGESTED_ROOMS: usize = 500;

pub(super) fn localpart(room: &BareJid) -> &str {
    room.node().map_or("", |name| name.as_str())
}

/// The rooms that an administrator manages. They are only suggestions, and a failure to list them must not hide a new
/// link.
pub(super) async fn suggestions(admin: &Admin) -> Vec<Room> {
    let room = |reply| match reply {
        Reply::Room(room) if !room.conversation => Some(room),
        _ => None,
    };
    let mut suggested = Vec::new();
    for room in admin.call(Request::Rooms, room).await.unwrap_or_default() {
        if suggested.len() < MAX_SUGGESTED_ROOMS
            && (room.origin != RoomOrigin::Copy || is_managed(admin, &room.room).await)
        {
            suggested.push(room);
        }
    }
    suggested
}

async fn is_managed(admin: &Admin, room: &BareJid) -> bool {
    admin.site().services().accounts.is_invited_copy(room).await == Ok(false)
}

/// Sends the request for the room whose name or address was typed.
pub(super) async fn change(
    admin: &Admin,
    typed: &str,
    request: impl FnOnce(BareJid) -> AccountRequest,
) -> Result<Vec<Reply>, Refusal> {
    let name = typed.trim();
    let unknown = || Refusal::new(StatusCode::NOT_FOUND, format!("there is no room {name}: choose one from the list"));
    let domain = &admin.site().settings().service.domain;
    let address = if name.contains('@') { name.to_owned() } else { format!("{name}@{domain}") };
    let room = BareJid::new(&address).map_err(|_| unknown())?;
    if admin.site().services().accounts.is_invited_copy(&room).await? {
        return Err(unknown());
    }
    let result = admin.change(request(room)).await;
    result.map_err(|refusal| if refusal.status == StatusCode::NOT_FOUND { unknown() } else { refusal })
}
