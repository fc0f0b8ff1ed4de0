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
    let mut suggested = Vec::new();
    for room in all(admin).await {
        if suggested.len() < MAX_SUGGESTED_ROOMS
            && (room.origin != RoomOrigin::Copy || is_managed(admin, &room.room).await)
        {
            suggested.push(room);
        }
    }
    suggested
}

async fn all(admin: &Admin) -> Vec<Room> {
    let room = |reply| match reply {
        Reply::Room(room) if !room.conversation => Some(room),
        _ => None,
    };
    admin.call(Request::Rooms, room).await.unwrap_or_default()
}

async fn is_managed(admin: &Admin, room: &BareJid) -> bool {
    admin.site().services().accounts.is_invited_copy(room).await == Ok(false)
}

/// Sends the request for the room whose name, address or title was typed.
pub(super) async fn change(
    admin: &Admin,
    typed: &str,
    request: impl FnOnce(BareJid) -> AccountRequest,
) -> Result<Vec<Reply>, Refusal> {
    let name = typed.trim();
    let unknown = || Refusal::new(StatusCode::NOT_FOUND, format!("there is no room {name}: choose one from the list"));
    let domain = &admin.site().settings().service.domain;
    let address = if name.contains('@') { name.to_owned() } else { format!("{name}@{domain}") };
    let named = BareJid::new(&address).ok();
    let rooms = all(admin).await;
    let is_listed = rooms.iter().any(|listed| Some(&listed.room) == named.as_ref());
    let title = name.to_lowercase();
    let mut titled = Vec::new();
    for listed in rooms.iter().filter(|listed| !title.is_empty() && listed.title.trim().to_lowercase() == title) {
        if is_managed(admin, &listed.room).await {
            titled.push(listed);
        }
    }
    // Anybody can choose a title, so it never takes the place of another room's name.
    let room = match titled[..] {
        [only] if !is_listed => only.room.clone(),
        [_, _, ..] if !is_listed => {
            let names: Vec<_> = titled.iter().map(|listed| localpart(&listed.room)).collect();
            let message = format!("several rooms have the title {name}: enter one of {}", names.join(", "));
            return Err(Refusal::new(StatusCode::BAD_REQUEST, message));
        }
        _ => named.ok_or_else(unknown)?,
    };
    if admin.site().services().accounts.is_invited_copy(&room).await? {
        return Err(unknown());
    }
    let result = admin.change(request(room)).await;
    result.map_err(|refusal| if refusal.status == StatusCode::NOT_FOUND { unknown() } else { refusal })
}
