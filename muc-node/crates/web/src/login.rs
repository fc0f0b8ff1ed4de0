//! The start page and the invitation page, and the logins that they offer to local accounts and guests.

use askama::Template;
use axum::Extension;
use axum::extract::{Path, Query};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use jid::BareJid;
use serde::Deserialize;
use warren_model::Guests;

use crate::DemoAccount;
use crate::listener::Peer;
use crate::request::Form;
use crate::response::{Frame, Refusal, redirect, render};
use crate::session::{self, Session};
use crate::site::{CurrentSite, Website};

#[derive(Template)]
#[template(path = "start.html")]
struct StartPage<'a> {
    frame: Frame<'a>,
    offers_company_login: bool,
    offers_guests: bool,
    demo_accounts: &'a [DemoAccount],
    occasion: Occasion,
    /// As typed before the password was refused.
    username: &'a str,
}

/// Why the start page is shown.
#[derive(PartialEq, Eq)]
enum Occasion {
    Visit,
    SessionEnded,
    GuestAccessEnded,
    PasswordRefused,
}

impl<'a> StartPage<'a> {
    fn new(site: &'a Website, occasion: Occasion) -> Self {
        Self {
            frame: Frame::titled_by_site(site),
            offers_company_login: site.provider().is_some(),
            offers_guests: site.clients().guests == Guests::Open,
            demo_accounts: site.services().demo_accounts,
            occasion,
            username: "",
        }
    }

    fn offers_other_logins(&self) -> bool {
        self.offers_company_login || self.offers_guests
    }

    fn refuse(self, refusal: &Refusal) -> Response {
        refusal.finish(render(&StartPage { frame: self.frame.with_alert(refusal), ..self }))
    }
}

#[derive(Template)]
#[template(path = "invitation.html")]
struct InvitationPage<'a> {
    frame: Frame<'a>,
    room: &'a BareJid,
    logged_in_as: Option<BareJid>,
}

#[derive(Deserialize)]
pub(super) struct StartQuery {
    ended: Option<String>,
    /// A former guest asks for the ordinary page.
    account: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PasswordForm {
    username: String,
    password: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GuestForm {
    nick: String,
}

pub(super) async fn start_page(
    Extension(site): CurrentSite,
    session: Option<Session>,
    Query(query): Query<StartQuery>,
    headers: HeaderMap,
) -> Response {
    if session.is_some() {
        return redirect("/chat");
    }
    let occasion = if query.account.is_none() && session::was_guest(&site, &headers) {
        Occasion::GuestAccessEnded
    } else if query.ended.is_some() {
        Occasion::SessionEnded
    } else {
        Occasion::Visit
    };
    render(&StartPage::new(&site, occasion))
}

pub(super) async fn with_password(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
    Form(form): Form<PasswordForm>,
) -> Result<Response, Refusal> {
    match site.services().accounts.password_login(form.username.trim(), &form.password, peer.addr).await {
        Ok(account) => session::start(&site, &account, None, &headers).await,
        Err(error) => {
            let page = StartPage { username: form.username.trim(), ..StartPage::new(&site, Occasion::PasswordRefused) };
            Ok(page.refuse(&error.into()))
        }
    }
}

/// Handles the guest form of a service that is open to guests.
pub(super) async fn as_guest(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
    Form(form): Form<GuestForm>,
) -> Result<Response, Refusal> {
    match site.services().accounts.create_guest(Some(form.nick.trim()), peer.addr).await {
        Ok((_, token)) => session::enter_as_guest(&site, &token, &headers).await,
        Err(error) => Ok(StartPage::new(&site, Occasion::Visit).refuse(&error.into())),
    }
}

/// Serves a guest link. Only the form uses the link up, because mail scanners and link previews fetch the page.
pub(super) async fn invitation_page(
    Extension(site): CurrentSite,
    Path(token): Path<String>,
    session: Option<Session>,
) -> Result<Response, Refusal> {
    let link = site.services().accounts.guest_link(&token).await?;
    // A guest returns through the link, which may be used up by then.
    let invited_to = session.as_ref().and_then(|session| session.account.room.as_ref());
    if invited_to.is_some_and(|room| link.as_ref().is_none_or(|link| link.room == *room)) {
        return Ok(redirect("/chat"));
    }
    Ok(render(&InvitationPage {
        frame: Frame::new("Invitation", &site),
        room: &link.ok_or_else(invalid_link)?.room,
        logged_in_as: session.map(|session| session.account.jid),
    }))
}

/// Handles the form of a guest link.
pub(super) async fn with_invitation(
    Extension(site): CurrentSite,
    Path(token): Path<String>,
    headers: HeaderMap,
    Form(form): Form<GuestForm>,
) -> Result<Response, Refusal> {
    let accounts = &site.services().accounts;
    let link = accounts.guest_link(&token).await?.ok_or_else(invalid_link)?;
    match accounts.redeem_guest_link(&token, Some(form.nick.trim())).await.map_err(Refusal::from) {
        Ok((_, token)) => session::enter_as_guest(&site, &token, &headers).await,
        Err(refusal) => {
            let frame = Frame::new("Invitation", &site).with_alert(&refusal);
            Ok(refusal.finish(render(&InvitationPage { frame, room: &link.room, logged_in_as: None })))
        }
    }
}

fn invalid_link() -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, "this invitation has expired, is used up or was revoked: ask for a new one")
}
