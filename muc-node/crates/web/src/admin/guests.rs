//! The form for guest links, and their list.

use askama::Template;
use axum::response::Response;
use serde::Deserialize;
use warren_admin::{AccountRequest, GuestLink, Reply, Request, Room};
use warren_model::Guests;

use super::rooms::{self, localpart};
use super::{Admin, Feedback, show};
use crate::request::Form;
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/guests";

#[derive(Template)]
#[template(path = "admin/guests.html")]
struct GuestsPage {
    admits_guests: bool,
    rooms: Vec<Room>,
    links: Vec<GuestLink>,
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
    let lifetime_seconds = u64::from(form.hours) * 3600;
    let request = |room| AccountRequest::CreateGuestLink { room, lifetime_seconds, max_uses: form.guests };
    rooms::change(admin, &form.room, request).await
}

async fn respond(admin: &Admin, feedback: Feedback) -> Result<Response, Refusal> {
    let link = |reply| if let Reply::GuestLink(link) = reply { Some(link) } else { None };
    let mut links = admin.call(Request::Accounts(AccountRequest::GuestLinks), link).await?;
    links.reverse();
    let rooms = rooms::suggestions(admin).await;
    let admits_guests = admin.site().clients().guests != Guests::Disabled;
    show(admin, PATH, &feedback, &GuestsPage { admits_guests, rooms, links })
}
