//! The routes, and the checks that each group of them requires.

use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{ACCEPT, ORIGIN};
use axum::http::uri::PathAndQuery;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use axum::{Extension, Router};

use crate::listener::{Peer, Scheme};
use crate::origin::{self, PublicUrl};
use crate::response::{self, Refusal};
use crate::site::CurrentSite;
use crate::{
    account, account_link, acknowledge, admin, assets, chat, files, headers, login, ntfy_page, oidc, room_api, session,
    setup, subscriptions, webhook, websocket,
};

/// Each request must have the extensions [`CurrentSite`], [`Peer`] and [`Scheme`]. A layer applies to the routes
/// above it.
pub(super) fn new() -> Router {
    Router::new()
        .route("/", get(login::start_page))
        .route("/login", get(login::start_page).post(login::with_password))
        .route("/guest", get(login::start_page).post(login::as_guest))
        .route("/invite/{token}", get(login::invitation_page).post(login::with_invitation))
        .route("/oidc/login", get(oidc::start_login))
        .route("/oidc/confirm", get(oidc::confirm_login))
        .route(oidc::CALLBACK_PATH, get(oidc::finish_login))
        .route("/logout", post(session::end))
        .route("/chat", get(chat::page))
        .route("/session", get(chat::credentials))
        .route("/account", get(account::page).post(account::submit))
        .route("/setup", get(setup::page))
        .route("/setup/ca.crt", get(setup::ca_certificate))
        .route("/ntfy/{topic}", get(ntfy_page::page))
        .route("/push/subscribe", post(subscriptions::subscribe))
        .route("/push/test", post(subscriptions::test))
        .route("/join/{token}", get(account_link::page).post(account_link::submit))
        .route("/reset/{token}", get(account_link::page).post(account_link::submit))
        .merge(admin::routes())
        .merge(files::login_routes())
        .route("/static/{name}", get(assets::builtin))
        .nest("/client", Router::new().route("/{*path}", get(assets::web_client)))
        .fallback(async || Refusal::not_found())
        .method_not_allowed_fallback(async || Refusal::not_found())
        .layer(from_fn(check_host_and_origin))
        // A token authenticates a webhook, and its sender may use an internal name. Any `Host` is therefore accepted.
        .nest("/hooks", webhook::routes())
        .nest("/api", room_api::routes())
        .merge(files::signed_routes())
        .route(acknowledge::ROUTE, any(acknowledge::press))
        .route(websocket::PATH, any(websocket::upgrade))
        .route("/.well-known/host-meta", any(websocket::host_meta))
        .route("/.well-known/host-meta.json", any(websocket::host_meta_json))
        .layer(from_fn(require_tls))
        .route("/healthz", any(health))
        .layer(from_fn(answer_default_health_check))
        .layer(from_fn(finish_response))
        .with_state(())
}

/// Answers plain HTTP at the HTTPS port, which a browser may try when a user types the address without a scheme.
pub(super) fn upgrade_to_https() -> Router {
    Router::new().fallback(async |Extension(site): CurrentSite, request: Request| {
        let path = request.uri().path_and_query().map(PathAndQuery::as_str).filter(|path| path.starts_with('/'));
        match (site.public_url(), path) {
            // A redirect would hide from a script that it sends its secrets unencrypted.
            (Ok(url), Some(path)) if url.is_https() && request.method().is_safe() => {
                response::redirect(&url.join(path))
            }
            _ => Refusal::new(StatusCode::BAD_REQUEST, "this port requires TLS: use https:// instead").into_text(),
        }
    })
}

/// The health check for load balancers.
async fn health(Extension(site): CurrentSite) -> Response {
    if site.services().host.is_ready() {
        return "ready\n".into_response();
    }
    Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "not ready").into_text()
}

/// Unless it is configured otherwise, a load balancer checks `/` at the node's IP address. A browser that arrives in
/// this way, through a proxy that drops `Host`, needs the refusal with its remedy instead.
async fn answer_default_health_check(site: CurrentSite, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let accept = headers::text(headers, ACCEPT);
    let is_check = request.uri().path() == "/"
        && request.method().is_safe()
        && !headers::lists(accept, "text/html")
        && !origin::addresses_a_name(headers)
        && site.addressed_origin(headers).is_err();
    if is_check { health(site).await } else { next.run(request).await }
}

/// Browsers send `Origin` with every POST request, and a page cannot forge it. Requiring it prevents CSRF on all forms,
/// including the login forms, which have no session that a token could be tied to.
async fn check_host_and_origin(Extension(site): CurrentSite, request: Request, next: Next) -> Response {
    let own = match site.addressed_origin(request.headers()) {
        Ok(origin) => origin.ascii_serialization(),
        Err(refusal) => return refusal.into_text(),
    };
    if request.method().is_safe() || request.headers().get(ORIGIN).is_some_and(|origin| *origin == own) {
        return next.run(request).await;
    }
    Refusal::new(StatusCode::FORBIDDEN, "the form was not sent from one of this service's own pages").into_text()
}

async fn require_tls(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    request: Request,
    next: Next,
) -> Response {
    if peer.secure || !site.clients().require_tls {
        return next.run(request).await;
    }
    let message = "this service requires TLS: use HTTPS, with an https spec.clients.publicUrl";
    Refusal::new(StatusCode::FORBIDDEN, message).into_text()
}

async fn finish_response(
    Extension(site): CurrentSite,
    Extension(scheme): Extension<Scheme>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    // After a replacement of the site's CA, HSTS would keep browsers from the page that offers the new one.
    let has_own_certificate = scheme == Scheme::Https
        && site.public_url().is_ok_and(PublicUrl::is_https)
        && site.services().host.site_ca().is_none();
    response::add_security_headers(
        &mut response,
        has_own_certificate.then(|| site.services().host.certificate_lifetime()),
    );
    site.services().metrics.count_response(response.status());
    response
}
