//! Browser sessions. The cookie holds a random token, which the store knows only by its hash, so any node accepts it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::Extension;
use axum::extract::OptionalFromRequestParts;
use axum::http::HeaderMap;
use axum::http::header::{self, USER_AGENT};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use cookie::{Cookie, SameSite};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use warren_accounts::{Account, Token};
use warren_model::UnixMs;
use warren_os::clock;

use crate::account_link::has_recent_reset;
use crate::files;
use crate::headers::{browser_name, text};
use crate::response::{Refusal, redirect, with_cookie};
use crate::site::{CurrentSite, Website};

const COOKIE: &str = "session";
/// Marks the session as a guest's, because the store forgets that with the guest.
const GUEST_COOKIE: &str = "guest";
/// Holds what led to the login page: the fragment of a URL, which `login.js` sets, or the path of a file.
const LINK_COOKIE: &str = "warren-link";
const LINK_LIFETIME: cookie::time::Duration = cookie::time::Duration::minutes(15);
/// Tells the web client that its cache may belong to another account. The client deletes this cookie.
const NEW_LOGIN_COOKIE: &str = "warren-new-login";
/// Deletes the web client's cache and its unsent messages.
const CLEAR_STORAGE: [(&str, &str); 1] = [("clear-site-data", "\"storage\"")];

/// A browser that is logged in. A handler takes it as `Option<Session>`.
pub(super) struct Session {
    pub account: Account,
    pub token: String,
}

impl OptionalFromRequestParts<()> for Session {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, (): &()) -> Result<Option<Self>, Refusal> {
        let site = parts.extensions.get::<Arc<Website>>().context("the listener has not added the site")?;
        let Some(token) = site.public_url()?.cookie(&parts.headers, COOKIE) else { return Ok(None) };
        let account = site.services().accounts.session(&token).await?;
        Ok(account.map(|account| Self { account, token }))
    }
}

/// Starts a session for an account that has just logged in, and sends the browser to the web client.
/// `authenticated_at` is set if a login provider has reused an earlier authentication.
pub(super) async fn start(
    site: &Website,
    account: &Account,
    authenticated_at: Option<UnixMs>,
    headers: &HeaderMap,
) -> Result<Response, Refusal> {
    let accounts = &site.services().accounts;
    let browser = browser_name(text(headers, USER_AGENT));
    let token = accounts.create_session(account, &browser, site.clients().session_lifetime).await?;
    if let Some(time) = authenticated_at {
        accounts.set_authentication_time(token.expose(), time.min(clock::wall())).await?;
    }
    let mut response = enter(site, &token, headers).await?;
    let url = site.public_url()?;
    if url.cookie(headers, GUEST_COOKIE).is_some() {
        response = with_cookie(response, &url.new_cookie(GUEST_COOKIE, "", Duration::ZERO));
    }
    // The notice cannot be dismissed, because the person who used the link could then hide it from the user.
    if has_recent_reset(&accounts.password_resets(&account.name).await?) {
        return Ok(([(header::LOCATION, "/account")], response).into_response());
    }
    Ok(response)
}

pub(super) async fn enter_as_guest(site: &Website, token: &Token, headers: &HeaderMap) -> Result<Response, Refusal> {
    let marker = site.public_url()?.new_cookie(GUEST_COOKIE, "1", site.clients().max_session_lifetime());
    Ok(with_cookie(enter(site, token, headers).await?, &marker))
}

/// Whether a browser without a valid session has that of a guest. A guest who logs out deletes the session's cookie.
pub(super) fn was_guest(site: &Website, headers: &HeaderMap) -> bool {
    site.public_url().is_ok_and(|url| url.cookie(headers, COOKIE).and(url.cookie(headers, GUEST_COOKIE)).is_some())
}

/// Sets the cookie of a new session, and sends the browser to the web client, or to the file that it has asked for.
async fn enter(site: &Website, token: &Token, headers: &HeaderMap) -> Result<Response, Refusal> {
    // The new cookie replaces that of the previous login, which may have been another person's.
    if let Some(previous) = site.public_url()?.cookie(headers, COOKIE) {
        site.services().accounts.end_push_subscription(&previous).await?;
    }
    let cookie = cookie(site, token.expose())?;
    let link = requested_link(headers).unwrap_or_default();
    let page = if link.starts_with(files::PATH) { "" } else { "/chat" };
    let response = with_cookie(redirect(&format!("{page}{link}")), &cookie);
    let mut marker = Cookie::build((NEW_LOGIN_COOKIE, "1")).path("/").build();
    marker.set_max_age(cookie.max_age());
    let response = with_cookie(response, &marker);
    if link.is_empty() {
        return Ok(response);
    }
    Ok(with_cookie(response, &Cookie::build(LINK_COOKIE).path("/").removal().build()))
}

/// Sends a browser to the login page, and from there to the file at `path`.
pub(super) fn log_in_for_file(path: &str) -> Response {
    let link = Cookie::build((LINK_COOKIE, utf8_percent_encode(path, NON_ALPHANUMERIC).to_string()));
    with_cookie(redirect("/"), &link.path("/").max_age(LINK_LIFETIME).same_site(SameSite::Lax).build())
}

/// The store decides when the session ends. The cookie must outlast its extension during an outage of the provider.
pub(super) fn cookie(site: &Website, token: &str) -> Result<Cookie<'static>, Refusal> {
    Ok(site.public_url()?.new_cookie(COOKIE, token, site.clients().max_session_lifetime()))
}

fn requested_link(headers: &HeaderMap) -> Option<String> {
    let link = percent_decode_str(&crate::headers::cookie(headers, LINK_COOKIE)?).decode_utf8_lossy().into_owned();
    let is_local = link.starts_with('#') || link.starts_with(files::PATH);
    (is_local && link.bytes().all(|byte| byte.is_ascii_graphic())).then_some(link)
}

/// Ends the session of a request on all nodes, clears the web client's cache, and sends the browser to the start page.
pub(super) async fn end(Extension(site): CurrentSite, headers: HeaderMap) -> Result<Response, Refusal> {
    let url = site.public_url()?;
    if let Some(token) = url.cookie(&headers, COOKIE) {
        site.services().accounts.end_session(&token).await?;
    }
    let response = (CLEAR_STORAGE, redirect("/")).into_response();
    Ok(with_cookie(response, &url.new_cookie(COOKIE, "", Duration::ZERO)))
}
