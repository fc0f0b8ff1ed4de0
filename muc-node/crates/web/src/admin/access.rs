//! Admits service administrators who have authenticated recently. The router has already refused cross-site forms.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use askama::Template;
use axum::Extension;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use axum::response::{IntoResponse, Response};
use futures::TryStreamExt;
use serde::Deserialize;
use warren_accounts::{Account, AccountKind, Error};
use warren_admin::grpc::Caller;
use warren_admin::{AccountRequest, ErrorKind, Reply, Request};
use warren_os::clock;

use crate::listener::Peer;
use crate::request::Form;
use crate::response::{Frame, Refusal, redirect, render};
use crate::session::Session;
use crate::site::{CurrentSite, Website};

/// Limits the use of a browser that was left logged in.
const MAX_AUTHENTICATION_AGE: Duration = Duration::from_mins(15);

/// A service administrator who has authenticated recently.
pub(super) struct Admin {
    site: Arc<Website>,
    account: Account,
}

impl Admin {
    pub fn site(&self) -> &Website {
        &self.site
    }

    pub fn account(&self) -> &Account {
        &self.account
    }

    /// The administrators' group.
    pub fn group(&self) -> &str {
        self.site.clients().admin_group.as_deref().unwrap_or_default()
    }

    /// Combines a form's list of groups with its checkbox for the administrators' group.
    pub fn parse_groups(&self, list: &str, is_admin: bool) -> BTreeSet<String> {
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.chain(is_admin.then_some(self.group())).map(str::to_owned).collect()
    }

    /// Calls the administration API, and collects the replies that `select` keeps.
    pub async fn call<T>(&self, request: Request, select: fn(Reply) -> Option<T>) -> Result<Vec<T>, Refusal> {
        let mut replies = self.site.services().api.call(Caller::Web { account: self.account.jid.clone() }, request);
        let refusal = |error: warren_admin::Error| {
            let status = match error.kind {
                ErrorKind::Invalid => StatusCode::BAD_REQUEST,
                ErrorKind::NotFound => StatusCode::NOT_FOUND,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            };
            Refusal::new(status, error.message)
        };
        let mut selected = Vec::new();
        while let Some(reply) = replies.try_next().await.map_err(refusal)? {
            selected.extend(select(reply));
        }
        Ok(selected)
    }

    pub async fn change(&self, request: AccountRequest) -> Result<Vec<Reply>, Refusal> {
        self.call(Request::Accounts(request), Some).await
    }

    /// The inner error is the page on which the visitor can authenticate.
    async fn admit(parts: &mut Parts, max_age: Duration) -> Result<Result<Self, Response>, Refusal> {
        let site = parts.extensions.get::<Arc<Website>>().context("the listener has not added the site")?.clone();
        let Some(Session { account, token }) = Option::<Session>::from_request_parts(parts, &()).await? else {
            return Ok(Err(redirect("/")));
        };
        check_permission(&site, &account)?;
        let authenticated_at = site.services().accounts.authentication_time(&token).await?;
        // A time in the future remains after the clock was set back.
        let age = authenticated_at.map(|time| Duration::from_millis(clock::wall().0.abs_diff(time.0)));
        if age.is_some_and(|age| age < max_age) {
            return Ok(Ok(Self { site, account }));
        }
        let next = parts.uri.path_and_query().map_or("", PathAndQuery::as_str);
        let mut page = ConfirmPage::new(&site, &account, next);
        let refusal = Refusal::new(StatusCode::FORBIDDEN, "nothing was changed: confirm, and then send the form again");
        if !parts.method.is_safe() {
            page.frame = page.frame.with_alert(&refusal);
        }
        Ok(Err(refusal.finish(render(&page))))
    }
}

impl FromRequestParts<()> for Admin {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, (): &()) -> Result<Self, Response> {
        Self::admit(parts, MAX_AUTHENTICATION_AGE).await.map_err(IntoResponse::into_response)?
    }
}

/// An administrator with a login of any age, for a page that changes nothing and shows no personal data.
pub(super) struct Viewer(pub Admin);

impl FromRequestParts<()> for Viewer {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, (): &()) -> Result<Self, Response> {
        Admin::admit(parts, Duration::MAX).await.map_err(IntoResponse::into_response)?.map(Self)
    }
}

fn check_permission(site: &Website, account: &Account) -> Result<(), Refusal> {
    if site.clients().admin_group.is_none() {
        let message = "the administration pages are off: set spec.clients.adminGroup in the MucService";
        return Err(Refusal::new(StatusCode::NOT_FOUND, message));
    }
    if !account.may_administer(site.settings()) {
        let message = "only this site's administrators can open this page";
        return Err(Refusal::new(StatusCode::FORBIDDEN, message).titled("No access"));
    }
    Ok(())
}

#[derive(Template)]
#[template(path = "admin/confirm.html")]
struct ConfirmPage<'a> {
    frame: Frame<'a>,
    account: &'a Account,
    next: &'a str,
    demo_password: &'a str,
}

impl<'a> ConfirmPage<'a> {
    fn new(site: &'a Website, account: &'a Account, next: &'a str) -> Self {
        let demo = site.services().demo_accounts.iter().find(|demo| demo.name == account.name);
        let demo_password = demo.map_or("", |demo| demo.password);
        Self { frame: Frame::new("Confirm that it is you", site), account, next, demo_password }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ConfirmForm {
    password: String,
    next: String,
}

/// A wrong password counts as a failed login.
pub(super) async fn confirm(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    session: Option<Session>,
    Form(form): Form<ConfirmForm>,
) -> Result<Response, Refusal> {
    let Some(Session { account, token }) = session else { return Ok(redirect("/")) };
    check_permission(&site, &account)?;
    let accounts = &site.services().accounts;
    if let Err(error) = accounts.password_login(&account.name, &form.password, peer.addr).await {
        let refusal = match error {
            Error::NotAuthorized => Refusal::new(StatusCode::FORBIDDEN, "the password is wrong"),
            other => other.into(),
        };
        let page = ConfirmPage::new(&site, &account, &form.next);
        return Ok(refusal.finish(render(&ConfirmPage { frame: page.frame.with_alert(&refusal), ..page })));
    }
    accounts.set_authentication_time(&token, clock::wall()).await?;
    let is_own_page = form.next.starts_with("/admin") && form.next.bytes().all(|byte| byte.is_ascii_graphic());
    Ok(redirect(if is_own_page { &form.next } else { "/admin" }))
}
