//! The page of the web client, and the credentials with which its script logs in to XMPP.

use axum::extract::Request;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde_json::{Value, json};
use warren_accounts::{AccountKind, derive_nick};
use warren_model::ServiceConfig;

use crate::assets::HOW_TO_INSTALL;
use crate::response::{Refusal, redirect, with_cookie};
use crate::session::{self, Session};
use crate::site::CurrentSite;
use crate::subscriptions;

pub(super) async fn page(
    Extension(site): CurrentSite,
    session: Option<Session>,
    mut request: Request,
) -> Result<Response, Refusal> {
    if session.is_none() {
        return Ok(redirect("/"));
    }
    let client = &site.services().web_client;
    if !client.is_installed() {
        let message = format!("the web client is not installed on this node: {HOW_TO_INSTALL}");
        return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message));
    }
    *request.uri_mut() = Uri::from_static("/index.html");
    client.serve(request).await
}

/// Also renews the session. The same-origin policy keeps other websites from reading the response.
pub(super) async fn credentials(Extension(site): CurrentSite, session: Option<Session>) -> Result<Response, Refusal> {
    let Some(Session { account, token }) = session else {
        return Err(Refusal::new(StatusCode::UNAUTHORIZED, "your session has ended: log in again"));
    };
    let name = account.display_name.as_ref().unwrap_or(&account.name);
    let push = subscriptions::describe(&site, &account, &token).await?;
    // A guest has no account on the other sites, and may not know them.
    let equal_sites =
        if account.kind == AccountKind::Guest { Vec::new() } else { equal_sites(&site.settings().service) };
    let renewal_interval = site.services().accounts.renew_session(&token).await?;
    let cookie = session::cookie(&site, &token)?;
    let credentials = json!({
        "jid": account.jid,
        "password": token,
        "renewInMs": renewal_interval.as_millis(),
        "name": name,
        "nick": derive_nick(name).unwrap_or_else(|| name.clone()),
        "roomDomain": site.settings().service.domain,
        // A new account with the name of a deleted one must not inherit its cache.
        "accountId": format!("{}/{}", account.jid, account.created_at.0),
        "admin": account.may_administer(site.settings()),
        "invitedTo": account.room,
        "cache": !site.clients().browser_cache_disabled,
        "conversations": site.services().accounts.may_start_conversations(&account.jid),
        "otherSites": site.settings().peers.values().any(|peer| peer.shares_user_rooms),
        "allSites": site.settings().peers.values().any(|peer| peer.gets_public_rooms() || peer.hosts_public_rooms()),
        "equalSites": equal_sites,
        "upload": site.services().accounts.max_upload_bytes(&account.jid).map(|max| json!({ "maxBytes": max })),
        "push": push,
        "ntfyEnded": site.services().accounts.has_lost_topic(&account.name),
        "people": site.services().accounts.may_list_people(&account.jid),
    });
    Ok(with_cookie(Json(credentials).into_response(), &cookie))
}

fn equal_sites(service: &ServiceConfig) -> Vec<Value> {
    let sites = service.equal_sites.iter().flat_map(|equal| &equal.sites);
    sites.map(|site| json!({ "name": site.name, "roomDomain": site.domain, "url": site.url })).collect()
}
