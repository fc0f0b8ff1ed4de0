//! The form for webhooks, and their list.

use askama::Template;
use axum::response::Response;
use jid::BareJid;
use serde::Deserialize;
use warren_admin::{AccountRequest, Reply, Request, Room, Urgency, Webhook};

use super::rooms::{self, localpart};
use super::{Admin, Feedback, show};
use crate::request::Form;
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/webhooks";
const URGENT_SEVERITIES: [&str; 2] = ["critical", "page"];
const MAX_NAME_BYTES: usize = 48;

#[derive(Template)]
#[template(path = "admin/webhooks.html")]
struct WebhooksPage {
    form: WebhookForm,
    rooms: Vec<Room>,
    webhooks: Vec<Webhook>,
}

impl WebhooksPage {
    fn title<'a>(&'a self, room: &'a BareJid) -> &'a str {
        let titled = self.rooms.iter().find(|listed| listed.room == *room && !listed.title.is_empty());
        titled.map_or_else(|| localpart(room), |listed| &listed.title)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct WebhookForm {
    room: String,
    sender: String,
    /// `always`, `severe` or anything else for never.
    urgent: String,
    /// The name of a webhook of `room` to revoke instead.
    revoke: Option<String>,
}

pub(super) async fn page(admin: Admin) -> Result<Response, Refusal> {
    respond(&admin, WebhookForm::default(), Feedback::default()).await
}

pub(super) async fn submit(admin: Admin, Form(form): Form<WebhookForm>) -> Result<Response, Refusal> {
    if let Some(name) = form.revoke {
        let result = rooms::change(&admin, &form.room, |room| AccountRequest::RevokeWebhook { room, name }).await;
        return respond(&admin, WebhookForm::default(), Feedback::new(result, "The webhook is revoked.")).await;
    }
    let nick = form.sender.trim().to_owned();
    let severities = URGENT_SEVERITIES.into_iter().filter(|_| form.urgent == "severe");
    let urgency =
        Urgency { urgent: form.urgent == "always", urgent_severities: severities.map(str::to_owned).collect() };
    let confirmation =
        format!("Whoever has this address can post as {nick}. Enter it in the program that sends the messages.");
    let existing = list(&admin).await?;
    let request =
        |room| AccountRequest::CreateWebhook { name: free_name(&nick, &room, &existing), room, nick, urgency };
    let feedback = Feedback::new(rooms::change(&admin, &form.room, request).await, confirmation);
    let form = if feedback.refusal.is_some() { form } else { WebhookForm::default() };
    respond(&admin, form, Feedback { is_for_program: true, ..feedback }).await
}

/// Derives the last part of the URL from the sender's name. A second webhook for one sender can replace the first.
fn free_name(nick: &str, room: &BareJid, existing: &[Webhook]) -> String {
    let words: Vec<_> = nick.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let mut base = words.join("-").to_ascii_lowercase();
    base.truncate(MAX_NAME_BYTES);
    let base = if base.is_empty() { "webhook" } else { base.trim_end_matches('-') };
    let mut names = std::iter::once(base.to_owned()).chain((2..=existing.len() + 1).map(|n| format!("{base}-{n}")));
    names.find(|name| existing.iter().all(|other| other.room != *room || other.name != *name)).unwrap_or_default()
}

async fn list(admin: &Admin) -> Result<Vec<Webhook>, Refusal> {
    let select = |reply| if let Reply::Webhook(webhook) = reply { Some(webhook) } else { None };
    admin.call(Request::Accounts(AccountRequest::Webhooks), select).await
}

async fn respond(admin: &Admin, form: WebhookForm, feedback: Feedback) -> Result<Response, Refusal> {
    let page = WebhooksPage { form, webhooks: list(admin).await?, rooms: rooms::suggestions(admin).await };
    show(admin, PATH, &feedback, &page)
}
