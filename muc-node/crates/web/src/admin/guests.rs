//! The form for guest links, and their list.

use askama::Template;
use axum::http::StatusCode;
use axum::response::Response;
use jid::BareJid;
use serde::Deserialize;
use warren_admin::{AccountRequest, GuestLink, Reply, Request, Room};
use warren_model::Guests;

use super::{Admin, Feedback, show};
use crate::request::Form;
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/guests";
/// The name of any further room can be typed.
const MAX_SUGGESTED_ROOMS: usize = 500;

#[derive(Template)]
#[template(path = "admin/guests.html")]
struct GuestsPage {
    admits_guests: bool,
    rooms: Vec<Room>,
    links: Vec<GuestLink>,
}

fn localpart(room: &BareJid) -> &str {
    room.node().map_or("", |name| name.as_str())
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GuestLinkForm {
    room: String,
    hours: u32,
    guests: u64,
    /// The id of a link to revoke instead.
    revoke: Option<u64>,
}

pub(super) async fn page(admin: Admin) -> Result<Response, Refusal> {
    respond(&admin, Feedback::default()).await
}

pub(super) async fn submit(admin: Admin, Form(form): Form<GuestLinkForm>) -> Result<Response, Refusal> {
    let feedback = if let Some(id) = form.revoke {
        let result = admin.change(AccountRequest::RevokeGuestLink { id }).await;
        Feedback::new(result, "The link is revoked, and its guests are logged out.")
    } else {
        Feedback::new(create(&admin, &form).await, format!("This link admits guests to {}.", form.room.trim()))
    };
    respond(&admin, feedback).await
}

async fn create(admin: &Admin, form: &GuestLinkForm) -> Result<Vec<Reply>, Refusal> {
    let name = form.room.trim();
    let unknown = || Refusal::new(StatusCode::NOT_FOUND, format!("there is no room {name}: choose one from the list"));
    let domain = &admin.site().settings().service.domain;
    let address = if name.contains('@') { name.to_owned() } else { format!("{name}@{domain}") };
    let request = AccountRequest::CreateGuestLink {
        room: BareJid::new(&address).map_err(|_| unknown())?,
        lifetime_seconds: u64::from(form.hours) * 3600,
        max_uses: form.guests,
    };
    admin
        .change(request)
        .await
        .map_err(|refusal| if refusal.status == StatusCode::NOT_FOUND { unknown() } else { refusal })
}

async fn respond(admin: &Admin, feedback: Feedback) -> Result<Response, Refusal> {
    let link = |reply| if let Reply::GuestLink(link) = reply { Some(link) } else { None };
    let mut links = admin.call(Request::Accounts(AccountRequest::GuestLinks), link).await?;
    links.reverse();
    let room = |reply| match reply {
        Reply::Room(room) if !room.conversation => Some(room),
        _ => None,
    };
    // The rooms are only suggestions, and a failure to list them must not hide a new link.
    let mut rooms = admin.call(Request::Rooms, room).await.unwrap_or_default();
    rooms.truncate(MAX_SUGGESTED_ROOMS);
    let admits_guests = admin.site().clients().guests != Guests::Disabled;
    show(admin, PATH, &feedback, &GuestsPage { admits_guests, rooms, links })
}
