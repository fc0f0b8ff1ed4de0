//! The form for sign-up links, and the list of unused sign-up and reset links.

mod list;

use askama::Template;
use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use warren_admin::{AccountLink, AccountRequest, Reply, Request};

use super::{Admin, DAY_SECONDS, Feedback, PAGE_ROWS, show};
use crate::request::Form;
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/invite";
const LINK_DAYS: u64 = 7;
const MAX_NAMES: usize = 200;
const MAX_FORM_BYTES: usize = 64 << 10;

#[derive(Template)]
#[template(path = "admin/invitations.html")]
struct InvitationsPage<'a> {
    form: InvitationForm,
    search: &'a str,
    links: Vec<AccountLink>,
    total: usize,
    batch: Vec<Invitee>,
}

/// One person of a pasted list, and its result.
struct Invitee {
    line: String,
    user: String,
    feedback: Feedback,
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
    /// Several people, one in each line, in place of `user`.
    names: Option<String>,
    groups: String,
    admin: Option<String>,
    /// The id of a link to revoke instead.
    revoke: Option<u64>,
}

pub(super) async fn page(admin: Admin, Query(query): Query<LinkQuery>) -> Result<Response, Refusal> {
    respond(&admin, InvitationForm::default(), &query.search.trim().to_lowercase(), Feedback::default(), Vec::new())
        .await
}

pub(super) async fn submit(
    admin: Admin,
    Form(form): Form<InvitationForm, MAX_FORM_BYTES>,
) -> Result<Response, Refusal> {
    let mut batch = Vec::new();
    let feedback = if let Some(id) = form.revoke {
        Feedback::new(admin.change(AccountRequest::RevokeLink { id }).await, "The link is revoked.")
    } else if let Some(names) = &form.names {
        match invite_all(&admin, names, &form).await {
            Ok(invitees) => {
                batch = invitees;
                Feedback::default()
            }
            Err(refusal) => refusal.into(),
        }
    } else {
        invite_one(&admin, form.user.trim(), &form).await?
    };
    let form = if feedback.refusal.is_some() { form } else { InvitationForm::default() };
    respond(&admin, form, "", feedback, batch).await
}

async fn invite(admin: &Admin, user: &str, form: &InvitationForm) -> Feedback {
    let request = AccountRequest::Invite {
        user: Some(user.to_owned()),
        groups: admin.parse_groups(&form.groups, form.admin.is_some()),
        admin: false,
        lifetime_seconds: LINK_DAYS * DAY_SECONDS,
    };
    let confirmation = format!("Send this link only to {user}. It works once, within {LINK_DAYS} days.");
    Feedback::new(admin.change(request).await, confirmation)
}

async fn unused_links(admin: &Admin) -> Result<Vec<AccountLink>, Refusal> {
    let select = |reply| if let Reply::AccountLink(link) = reply { Some(link) } else { None };
    admin.call(Request::Accounts(AccountRequest::Links), select).await
}

fn has_sign_up_link(links: &[AccountLink], user: &str) -> bool {
    links.iter().any(|link| link.purpose != "reset" && link.account.as_deref() == Some(user))
}

async fn invite_one(admin: &Admin, user: &str, form: &InvitationForm) -> Result<Feedback, Refusal> {
    let had_link = has_sign_up_link(&unused_links(admin).await?, &user.to_lowercase());
    let mut feedback = invite(admin, user, form).await;
    if let Some(confirmation) = feedback.confirmation.as_mut().filter(|_| had_link) {
        confirmation.push_str(" The earlier link no longer works.");
    }
    Ok(feedback)
}

/// A line that fails does not stop the others.
async fn invite_all(admin: &Admin, names: &str, form: &InvitationForm) -> Result<Vec<Invitee>, Refusal> {
    let entries = list::parse(names);
    let invalid = |message: String| Refusal::new(StatusCode::BAD_REQUEST, message);
    if !(1..=MAX_NAMES).contains(&entries.len()) {
        return Err(invalid(format!("enter 1 to {MAX_NAMES} people, one in each line")));
    }
    let mut invitees: Vec<Invitee> = Vec::new();
    let links = unused_links(admin).await?;
    for list::Entry { text, username } in entries {
        // A second link for one username would end the first.
        let feedback = match &username {
            Err(error) => invalid((*error).to_owned()).into(),
            Ok(user) if invitees.iter().any(|other| other.user == *user) => {
                invalid(format!("an earlier line has the username {user}: invite this person with another")).into()
            }
            Ok(user) if has_sign_up_link(&links, user) => {
                invalid(format!("{user} has a link that still works. To replace it, invite this person alone")).into()
            }
            Ok(user) => invite(admin, user, form).await,
        };
        invitees.push(Invitee { line: text, user: username.unwrap_or_default(), feedback });
    }
    Ok(invitees)
}

async fn respond(
    admin: &Admin,
    form: InvitationForm,
    search: &str,
    feedback: Feedback,
    batch: Vec<Invitee>,
) -> Result<Response, Refusal> {
    let mut links = unused_links(admin).await?;
    let total = links.len();
    links.retain(|link| link.account.as_deref().unwrap_or_default().contains(search));
    links.reverse();
    links.truncate(PAGE_ROWS);
    show(admin, PATH, &feedback, &InvitationsPage { form, search, links, total, batch })
}
