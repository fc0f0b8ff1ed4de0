//! The form for sign-up links, and the list of unused sign-up and reset links.

use askama::Template;
use axum::extract::Query;
use axum::response::Response;
use serde::Deserialize;
use warren_admin::{AccountLink, AccountRequest, Reply, Request};

use super::{Admin, DAY_SECONDS, Feedback, PAGE_ROWS, show};
use crate::request::Form;
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/invite";
const LINK_DAYS: u64 = 7;

#[derive(Template)]
#[template(path = "admin/invitations.html")]
struct InvitationsPage<'a> {
    form: InvitationForm,
    search: &'a str,
    links: Vec<AccountLink>,
    total: usize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct LinkQuery {
    search: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct InvitationForm {
    user: String,
    groups: String,
    admin: Option<String>,
    /// The id of a link to revoke instead.
    revoke: Option<u64>,
}

pub(super) async fn page(admin: Admin, Query(query): Query<LinkQuery>) -> Result<Response, Refusal> {
    respond(&admin, InvitationForm::default(), &query.search.trim().to_lowercase(), Feedback::default()).await
}

pub(super) async fn submit(admin: Admin, Form(form): Form<InvitationForm>) -> Result<Response, Refusal> {
    let feedback = if let Some(id) = form.revoke {
        Feedback::new(admin.change(AccountRequest::RevokeLink { id }).await, "The link is revoked.")
    } else {
        let user = form.user.trim();
        let request = AccountRequest::Invite {
            user: Some(user.to_owned()),
            groups: admin.parse_groups(&form.groups, form.admin.is_some()),
            admin: false,
            lifetime_seconds: LINK_DAYS * DAY_SECONDS,
        };
        let confirmation = format!("Send this link only to {user}. It works once, within {LINK_DAYS} days.");
        Feedback::new(admin.change(request).await, confirmation)
    };
    let form = if feedback.refusal.is_some() { form } else { InvitationForm::default() };
    respond(&admin, form, "", feedback).await
}

async fn respond(admin: &Admin, form: InvitationForm, search: &str, feedback: Feedback) -> Result<Response, Refusal> {
    let select = |reply| if let Reply::AccountLink(link) = reply { Some(link) } else { None };
    let mut links = admin.call(Request::Accounts(AccountRequest::Links), select).await?;
    let total = links.len();
    links.retain(|link| link.account.as_deref().unwrap_or_default().contains(search));
    links.reverse();
    links.truncate(PAGE_ROWS);
    show(admin, PATH, &feedback, &InvitationsPage { form, search, links, total })
}
