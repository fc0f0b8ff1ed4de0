//! XMPP over WebSocket (RFC 7395): the opening handshake, and the discovery of its URL (XEP-0156).

use askama::Template;
use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_ORIGIN, CONNECTION, CONTENT_TYPE, ORIGIN, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use crate::listener::Peer;
use crate::response::{Refusal, render};
use crate::site::{CurrentSite, Website};
use crate::{headers, origin};

pub(super) const PATH: &str = "/xmpp-websocket";
const SUBPROTOCOL: &str = "xmpp";
const LINK_RELATION: &str = "urn:xmpp:alt-connections:websocket";

/// Accepts a WebSocket handshake, and passes the connection to the client gateway.
pub(super) async fn upgrade(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Response {
    handshake(&site, peer, request).unwrap_or_else(Refusal::into_text)
}

fn handshake(site: &Website, peer: Peer, request: Request) -> Result<Response, Refusal> {
    check_origin(site, request.headers())?;
    let lists = |name, item| {
        let mut values = request.headers().get_all(name).iter();
        values.any(|value| value.to_str().is_ok_and(|value| headers::lists(value, item)))
    };
    let is_handshake =
        lists(CONNECTION, "upgrade") && lists(UPGRADE, "websocket") && lists(SEC_WEBSOCKET_VERSION, "13");
    let Some(key) = request.headers().get(SEC_WEBSOCKET_KEY).filter(|_| is_handshake) else {
        let message = "this address accepts only WebSocket connections: a proxy must pass the Upgrade header on";
        return Err(Refusal::new(StatusCode::BAD_REQUEST, message));
    };
    if !lists(SEC_WEBSOCKET_PROTOCOL, SUBPROTOCOL) {
        return Err(Refusal::new(StatusCode::BAD_REQUEST, "the WebSocket subprotocol must be xmpp (RFC 7395)"));
    }
    let accept = derive_accept_key(key.as_bytes());

    let upgraded = hyper::upgrade::on(request);
    let host = site.services().host.clone();
    tokio::spawn(async move {
        match upgraded.await {
            Ok(io) => host.serve_websocket(Box::pin(TokioIo::new(io)), peer.addr, peer.secure),
            Err(error) => tracing::debug!(%error, "a WebSocket upgrade failed"),
        }
    });
    let headers = [
        (CONNECTION, "upgrade"),
        (UPGRADE, "websocket"),
        (SEC_WEBSOCKET_ACCEPT, &accept),
        (SEC_WEBSOCKET_PROTOCOL, SUBPROTOCOL),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}

/// Admits this service's own pages, the allowed origins, and programs other than browsers, which send no `Origin`.
fn check_origin(site: &Website, headers: &HeaderMap) -> Result<(), Refusal> {
    let own =
        if site.public_url().is_ok() { Some(site.addressed_origin(headers)?.ascii_serialization()) } else { None };
    let Some(origin) = headers.get(ORIGIN) else { return Ok(()) };
    if own.iter().chain(&site.clients().allowed_origins).any(|allowed| origin == allowed) {
        return Ok(());
    }
    let message = "pages of this origin may not connect: add it to spec.clients.allowedOrigins of the MucService";
    Err(Refusal::new(StatusCode::FORBIDDEN, message))
}

#[derive(Template)]
#[template(path = "host-meta.xml")]
struct HostMeta {
    relation: &'static str,
    url: String,
}

pub(super) async fn host_meta(Extension(site): CurrentSite, headers: HeaderMap) -> Response {
    discovery(&site, &headers, |link| ([(CONTENT_TYPE, "application/xrd+xml")], render(&link)))
}

pub(super) async fn host_meta_json(Extension(site): CurrentSite, headers: HeaderMap) -> Response {
    discovery(&site, &headers, |link| Json(json!({ "links": [{ "rel": link.relation, "href": link.url }] })))
}

fn discovery<R: IntoResponse>(site: &Website, headers: &HeaderMap, format: impl FnOnce(HostMeta) -> R) -> Response {
    match websocket_url(site, headers) {
        Ok(url) => {
            ([(ACCESS_CONTROL_ALLOW_ORIGIN, "*")], format(HostMeta { relation: LINK_RELATION, url })).into_response()
        }
        Err(refusal) => refusal.into_text(),
    }
}

/// Clients ask the users' domain for the URL, so that `Host` is accepted too.
fn websocket_url(site: &Website, headers: &HeaderMap) -> Result<String, Refusal> {
    if !origin::addresses_domain(headers, &site.clients().domain) {
        site.addressed_origin(headers)?;
    }
    Ok(site.public_url()?.join(PATH).replacen("http", "ws", 1))
}
