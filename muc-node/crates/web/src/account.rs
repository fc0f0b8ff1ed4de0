//! The account page: the user's name, avatar, password, app passwords, ntfy topic and browser sessions.

use std::net::IpAddr;

use askama::Template;
use askama::filters::Safe;
use axum::Extension;
use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::Response;
use jiff::Timestamp;
use serde::Deserialize;
use warren_accounts::{Account, AccountKind, Accounts, AppPassword, Avatar, BrowserSession, Error, Token};
use warren_model::UnixMs;

use crate::account_link::has_recent_reset;
use crate::listener::Peer;
use crate::ntfy_page::{self, Topic};
use crate::request::Form;
use crate::response::{Frame, Refusal, redirect, render};
use crate::session::Session;
use crate::site::{CurrentSite, Website};

/// Leaves room for an avatar, which `account.js` scales down.
const MAX_FORM_BYTES: usize = 64 << 10;
/// The first three bytes of every JPEG image, in Base64.
const JPEG_PREFIX: &str = "/9j/";

#[derive(Template)]
#[template(path = "account.html")]
struct AccountPage<'a> {
    frame: Frame<'a>,
    account: &'a Account,
    avatar: Option<Avatar>,
    sessions: Vec<BrowserSession>,
    resets: Vec<UnixMs>,
    /// `None` if this kind of account cannot have any.
    app_passwords: Option<Vec<AppPassword>>,
    created: Option<Token>,
    confirmation: Option<&'static str>,
    offers_ntfy: bool,
    has_lost_topic: bool,
    is_admin: bool,
    ntfy_topic: Option<Topic<'a>>,
    ntfy_confirmation: Option<&'static str>,
    alert_place: Place,
}

#[derive(PartialEq, Eq)]
enum Place {
    Top,
    Password,
    Ntfy,
}

impl<'a> AccountPage<'a> {
    async fn load(site: &'a Website, Session { account, token }: &'a Session) -> Result<Self, Refusal> {
        let accounts = &site.services().accounts;
        let app_passwords = match account.kind {
            AccountKind::Oidc => Some(accounts.app_passwords(&account.name).await?),
            _ => None,
        };
        Ok(Self {
            frame: Frame::new("Your account", site),
            account,
            avatar: accounts.avatar(account).await?,
            sessions: accounts.browser_sessions(account, token).await?,
            resets: accounts.password_resets(&account.name).await?,
            app_passwords,
            created: None,
            confirmation: None,
            offers_ntfy: ntfy_page::is_offered(site, account),
            has_lost_topic: accounts.has_lost_topic(&account.name),
            is_admin: account.may_administer(site.settings()),
            ntfy_topic: accounts.ntfy_topic(account).await?.and_then(|name| Topic::new(site, name)),
            ntfy_confirmation: None,
            alert_place: Place::Top,
        })
    }

    fn name(&self) -> &str {
        self.account.display_name.as_ref().unwrap_or(&self.account.name)
    }

    fn was_reset_recently(&self) -> bool {
        has_recent_reset(&self.resets)
    }

    fn initial(&self) -> String {
        self.name().chars().take(1).flat_map(char::to_uppercase).collect()
    }
}

#[derive(Deserialize)]
pub(super) struct AccountQuery {
    saved: Option<String>,
    ntfy: Option<ntfy_page::Action>,
}

pub(super) async fn page(
    Extension(site): CurrentSite,
    session: Option<Session>,
    Query(query): Query<AccountQuery>,
) -> Result<Response, Refusal> {
    let Some(session) = session else { return Ok(redirect("/")) };
    let confirmation = match query.saved.as_deref() {
        Some("name") => Some("Your name is saved."),
        Some("password") => Some("Your password is changed, and your other devices are logged out."),
        Some("session") => Some("That browser is logged out."),
        _ => None,
    };
    let ntfy_confirmation = query.ntfy.and_then(ntfy_page::Action::confirmation);
    Ok(render(&AccountPage { confirmation, ntfy_confirmation, ..AccountPage::load(&site, &session).await? }))
}

/// The fields of all forms on the page. Those that are present select the action.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AccountForm {
    name: Option<String>,
    /// A JPEG image in Base64. An empty value removes the avatar.
    avatar: Option<String>,
    /// The password that replaces `current`.
    password: Option<String>,
    current: String,
    /// The id of a browser session to end.
    end: Option<u64>,
    /// The id of an app password to revoke.
    revoke: Option<u64>,
    /// The name of a new app password.
    label: String,
    ntfy: Option<ntfy_page::Action>,
}

enum Outcome {
    Redirect(&'static str),
    AppPassword(Token),
}

pub(super) async fn submit(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    session: Option<Session>,
    Form(form): Form<AccountForm, MAX_FORM_BYTES>,
) -> Result<Response, Refusal> {
    let Some(session) = session else { return Ok(redirect("/?ended")) };
    let alert_place = if form.ntfy.is_some() && ntfy_page::is_offered(&site, &session.account) {
        Place::Ntfy
    } else if form.password.is_some() {
        Place::Password
    } else {
        Place::Top
    };
    let result = match form.ntfy {
        Some(action) => action.apply(&site, &session).await.map(Outcome::Redirect),
        None => apply(&site.services().accounts, &session, form, peer.addr).await.map_err(|error| match error {
            Error::NotAuthorized => Refusal::new(StatusCode::FORBIDDEN, "your current password is wrong"),
            other => other.into(),
        }),
    };
    match result {
        Ok(Outcome::Redirect(location)) => {
            // The next page must show whether the ntfy topic is lost. The change is stored even if this fails.
            drop(site.services().accounts.await_changes().await);
            Ok(redirect(location))
        }
        Ok(Outcome::AppPassword(password)) => {
            Ok(render(&AccountPage { created: Some(password), ..AccountPage::load(&site, &session).await? }))
        }
        Err(refusal) => {
            let page = AccountPage::load(&site, &session).await?;
            let frame = page.frame.with_alert(&refusal);
            Ok(refusal.finish(render(&AccountPage { frame, alert_place, ..page })))
        }
    }
}

async fn apply(accounts: &Accounts, session: &Session, form: AccountForm, from: IpAddr) -> Result<Outcome, Error> {
    let Session { account, token } = session;
    let location = if let Some(name) = form.name {
        accounts.set_display_name(account, &name).await?;
        "/account?saved=name"
    } else if let Some(base64) = form.avatar {
        if !base64.is_empty() && !base64.starts_with(JPEG_PREFIX) {
            return Err(Error::Invalid("the picture is not a JPEG image: choose another one".to_owned()));
        }
        accounts.set_avatar(account, Avatar { media_type: "image/jpeg".to_owned(), base64 }).await?;
        "/account"
    } else if let Some(password) = form.password {
        accounts.change_password(account, token, &form.current, &password, from).await?;
        "/account?saved=password"
    } else if let Some(id) = form.end {
        accounts.revoke_session(account, id).await?;
        "/account?saved=session"
    } else if let Some(id) = form.revoke {
        accounts.revoke_app_password(&account.name, id).await?;
        "/account"
    } else {
        return accounts.create_app_password(&account.name, &form.label).await.map(Outcome::AppPassword);
    };
    Ok(Outcome::Redirect(location))
}

pub(super) fn timestamp(time: UnixMs) -> Timestamp {
    i64::try_from(time.0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok()).unwrap_or_default()
}

/// A `<time>` element, which `times.js` converts to local time.
pub(super) fn minute(time: Timestamp) -> Safe<String> {
    Safe(format!(r#"<time datetime="{time:.0}">{}</time>"#, time.strftime("%-d %b %Y, %H:%M UTC")))
}

fn date(time: UnixMs) -> String {
    timestamp(time).strftime("%-d %b %Y").to_string()
}
