//! The pages of sign-up and reset links. Only the form uses a link up, because mail scanners fetch the page.

use std::time::Duration;

use askama::Template;
use axum::Extension;
use axum::extract::Path;
use axum::http::HeaderMap;
use axum::response::Response;
use jid::BareJid;
use serde::Deserialize;
use warren_accounts::{AccountLinkRow, Error, LinkPurpose};
use warren_model::UnixMs;
use warren_os::clock;

use crate::listener::Peer;
use crate::request::Form;
use crate::response::{Frame, Refusal, render};
use crate::session::{self, Session};
use crate::site::{CurrentSite, Website};

/// For this long after a reset, each login in a browser starts with its notice.
const RESET_NOTICE_PERIOD: Duration = Duration::from_hours(14 * 24);

pub(super) fn has_recent_reset(resets: &[UnixMs]) -> bool {
    resets.iter().any(|time| clock::wall() < time.plus(RESET_NOTICE_PERIOD))
}

#[derive(Template)]
#[template(path = "account-link.html")]
struct LinkPage<'a> {
    frame: Frame<'a>,
    link: &'a AccountLinkRow,
    form: &'a LinkForm,
    logged_in_as: Option<BareJid>,
    offers_ntfy: bool,
    /// Whether the link resets the password of an administrator.
    is_for_admin: bool,
}

impl<'a> LinkPage<'a> {
    async fn load(
        site: &'a Website,
        link: &'a AccountLinkRow,
        form: &'a LinkForm,
        session: Option<Session>,
    ) -> Result<Self, Refusal> {
        let is_reset = link.purpose == LinkPurpose::Reset;
        let is_for_admin = match &link.account {
            Some(name) if is_reset => site.services().accounts.get(name).await?.0.may_administer(site.settings()),
            _ => false,
        };
        Ok(Self {
            frame: Frame::new(if is_reset { "Choose a new password" } else { "Create your account" }, site),
            link,
            form,
            logged_in_as: session.map(|session| session.account.jid),
            offers_ntfy: site.clients().notifications.ntfy.is_some(),
            is_for_admin,
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct LinkForm {
    username: String,
    name: String,
    password: String,
}

fn unusable(error: Error) -> Refusal {
    Refusal::from(error).titled("This link cannot be used")
}

/// A browser that has sent the form twice, or has lost the response, has used the link and still lacks a session.
async fn log_in_instead(
    site: &Website,
    peer: &Peer,
    form: &LinkForm,
    headers: &HeaderMap,
    error: Error,
) -> Result<Response, Refusal> {
    let accounts = &site.services().accounts;
    if matches!(error, Error::NotFound(_))
        && let Ok(account) = accounts.password_login(form.username.trim(), &form.password, peer.addr).await
    {
        return session::start(site, &account, None, headers).await;
    }
    Err(unusable(error))
}

pub(super) async fn page(
    Extension(site): CurrentSite,
    Path(token): Path<String>,
    session: Option<Session>,
) -> Result<Response, Refusal> {
    let link = site.services().accounts.account_link(&token).await.map_err(unusable)?;
    Ok(render(&LinkPage::load(&site, &link, &LinkForm::default(), session).await?))
}

pub(super) async fn submit(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    Path(token): Path<String>,
    session: Option<Session>,
    headers: HeaderMap,
    Form(form): Form<LinkForm>,
) -> Result<Response, Refusal> {
    let accounts = &site.services().accounts;
    let link = match accounts.account_link(&token).await {
        Ok(link) => link,
        Err(error) => return log_in_instead(&site, &peer, &form, &headers, error).await,
    };
    let account =
        match accounts.redeem_account_link(&link, form.username.trim(), &form.name, form.password.clone()).await {
            Ok(account) => account,
            Err(error @ Error::NotFound(_)) => return log_in_instead(&site, &peer, &form, &headers, error).await,
            Err(error) => {
                let refusal = Refusal::from(error);
                let page = LinkPage::load(&site, &link, &form, session).await?;
                return Ok(refusal.finish(render(&LinkPage { frame: page.frame.with_alert(&refusal), ..page })));
            }
        };
    let command = if link.purpose == LinkPurpose::Reset { "account set-password" } else { "account add" };
    tracing::info!(
        target: "audit",
        caller = peer.addr.to_string(),
        via = "link",
        command,
        account = account.name,
        groups = Vec::from_iter(account.groups.clone()).join(","),
        id = link.id,
        result = "succeeded",
        "administration call"
    );
    session::start(&site, &account, None, &headers).await
}
