//! Webhooks: `POST /hooks/ROOM/NAME` checks the token and the limits, and has the room's owner post the message.

mod limits;
pub mod payload;

use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::body::{Body, HttpBody};
use axum::extract::{Path, Request};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router, routing};
use data_encoding::BASE64URL_NOPAD;
use jid::BareJid;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::timeout;
use warren_admin::ErrorKind;
use warren_model::UrgentPosts;
use warren_node::admin::{Post, PostOutcome};
use warren_os::{clock, entropy};

use self::limits::Buffer;
pub(super) use self::limits::Limits;
use self::payload::Message;
use super::headers;
use super::request::read_body;
use super::response::Refusal;
use super::site::{CurrentSite, Website};

/// Leaves time for the response to arrive before a sender with the common timeout of 30 s gives up.
const POST_TIMEOUT: Duration = Duration::from_secs(27);

/// The URL that includes a webhook's token. `base` is the site's public URL.
pub fn url(base: &str, room: &BareJid, name: &str, token: &str) -> String {
    format!("{base}/hooks/{}/{name}/{token}", room_segment(room))
}

/// The room's name as a part of a path.
pub(crate) fn room_segment(room: &BareJid) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(room.node().map_or("", |name| name.as_str()), RESERVED).to_string()
}

/// The routes below `/hooks`.
pub(super) fn routes() -> Router {
    Router::new()
        .route("/{room}/{name}", routing::post(handle))
        // A token in base64 can contain slashes.
        .route("/{room}/{name}/{*token}", routing::post(handle))
        .method_not_allowed_fallback(async || {
            refuse(&Refusal::new(StatusCode::METHOD_NOT_ALLOWED, "a webhook accepts only POST requests"))
        })
        .fallback(async || refuse(&Refusal::new(StatusCode::NOT_FOUND, "the address of a webhook is /hooks/ROOM/NAME")))
}

#[derive(Deserialize)]
struct Address {
    room: String,
    name: String,
    token: Option<String>,
}

async fn handle(Extension(site): CurrentSite, Path(address): Path<Address>, request: Request) -> Response {
    let (request, body) = request.into_parts();
    let (webhook, urgent_posts) = match authenticate(&site, address, &request.headers).await {
        Ok(found) => found,
        Err(refusal) => return refuse(&refusal),
    };
    let result = timeout(POST_TIMEOUT, post(&site, &webhook, urgent_posts.as_ref(), &request.headers, body)).await;
    let mut refusal = match result.unwrap_or_else(|_| Err(unconfirmed())) {
        // Slack's clients take any other status or body for a failure.
        Ok(_) if wants_slack_response(&request.uri) => return "ok".into_response(),
        Ok(response) => return response,
        Err(refusal) => refusal,
    };
    let (room, webhook) = webhook;
    tracing::warn!(%room, webhook, status = refusal.status.as_u16(), cause = refusal.message, "a webhook's post was refused");
    site.services().metrics.count_webhook_refusal(refusal.status);
    site.services().host.report_refused_post(&room, &webhook, cause_for_status(&refusal));
    let is_temporary = matches!(refusal.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT);
    // Alertmanager retries only server errors.
    if is_temporary && is_from_alertmanager(&request.headers) {
        refusal.status = StatusCode::SERVICE_UNAVAILABLE;
    }
    refuse(&refusal)
}

/// The cause and the remedy for the administrator. The status must neither quote a body nor change with each post.
fn cause_for_status(refusal: &Refusal) -> &str {
    match refusal.status {
        StatusCode::BAD_REQUEST => "its body is malformed or empty: correct the sender. The log has the details",
        StatusCode::PAYLOAD_TOO_LARGE => {
            "its body or its text is too large: send less, or raise spec.clients.limits.webhookBodyBytes. The log has \
             the details"
        }
        StatusCode::TOO_MANY_REQUESTS => {
            "the webhook posts too often: post less, or raise spec.clients.limits.webhookPostsPerMinute"
        }
        StatusCode::REQUEST_TIMEOUT => "its body did not arrive in time: check the network to the sender",
        StatusCode::INSUFFICIENT_STORAGE => "the store is too full: give it more space, or delete messages",
        _ => &refusal.message,
    }
}

fn wants_slack_response(uri: &Uri) -> bool {
    uri.query().is_some_and(|query| query.split('&').any(|parameter| parameter == "format=slack"))
}

fn is_from_alertmanager(request: &HeaderMap) -> bool {
    request.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Alertmanager/"))
}

pub(crate) fn refuse(refusal: &Refusal) -> Response {
    let challenge = (refusal.status == StatusCode::UNAUTHORIZED).then_some([(WWW_AUTHENTICATE, "Bearer")]);
    refusal.finish((challenge, json_line(&json!({ "ok": false, "error": refusal.message }))).into_response())
}

/// The line break keeps a shell's prompt off the output of curl.
pub(crate) fn json_line(value: &Value) -> Response {
    ([(CONTENT_TYPE, "application/json")], format!("{value}\n")).into_response()
}

async fn post(
    site: &Website,
    webhook: &(BareJid, String),
    urgent_posts: Option<&UrgentPosts>,
    request: &HeaderMap,
    body: Body,
) -> Result<Response, Refusal> {
    let limits = &site.services().webhooks;
    let (room, name) = webhook;
    let result = read_message(site, request, body, urgent_posts).await;
    // The room combines notifications, so they need no rate limit.
    if !result.as_ref().is_ok_and(|(message, _)| message.notification.is_some()) {
        limits.charge(webhook, site.clients().limits.webhook_posts_per_minute, clock::boot())?;
    }
    let (message, buffer) = result?;
    let _turn = limits.wait_for_turn(&message, buffer).await?;
    if is_from_alertmanager(request)
        && message.notification.is_none()
        && matches!(urgent_posts, Some(UrgentPosts::Severities(_)))
    {
        tracing::warn!(%room, webhook = name.as_str(), "Slack's format has no severity, so this alert pages nobody: use webhook_configs");
    }

    let id = BASE64URL_NOPAD.encode(&entropy::bytes::<15>()?);
    let post = Post {
        webhook: name.clone(),
        domain: site.clients().domain.to_string(),
        id: id.clone(),
        text: message.text,
        urgent: message.notification.is_none() && urgent_posts == Some(&UrgentPosts::All),
        notification: message.notification,
    };
    let outcome = site.services().host.post(room, post).await.map_err(|error| {
        tracing::warn!(%room, %error, "a webhook's message is not confirmed");
        match error.kind {
            ErrorKind::NotFound => unauthorized(),
            ErrorKind::Invalid => Refusal::new(StatusCode::BAD_REQUEST, error.to_string()),
            _ => unconfirmed(),
        }
    })?;
    let (status, state) = match outcome {
        PostOutcome::Stored | PostOutcome::Forwarded if message.has_surplus => return Err(too_many_alerts()),
        PostOutcome::Stored => (StatusCode::OK, "stored"),
        PostOutcome::Forwarded => (StatusCode::ACCEPTED, "forwarded"),
        PostOutcome::AlertsFull => return Err(too_many_alerts()),
        PostOutcome::StoreFull => {
            let message = "the message was not stored, because the site's store is too full: tell its administrator";
            return Err(Refusal::new(StatusCode::INSUFFICIENT_STORAGE, message));
        }
        PostOutcome::PrimaryUnreachable => {
            let message = "the message was not stored, because the room's primary site is unreachable: try again later";
            return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message));
        }
    };
    Ok((status, json_line(&json!({ "ok": true, "state": state, "id": id }))).into_response())
}

/// Waits until the node has memory for the body, and reads it.
async fn read_message<'a>(
    site: &'a Website,
    request: &HeaderMap,
    body: Body,
    urgent_posts: Option<&UrgentPosts>,
) -> Result<(Message, Buffer<'a>), Refusal> {
    let max_bytes = site.clients().limits.webhook_body_bytes;
    let length = body.size_hint().exact().and_then(|length| u32::try_from(length).ok());
    let mut buffer = site.services().webhooks.wait_for_buffer(length.unwrap_or(max_bytes).min(max_bytes)).await?;
    let body = read_body(body, max_bytes as usize).await.map_err(|mut refusal| {
        if refusal.status == StatusCode::PAYLOAD_TOO_LARGE {
            refusal.message.push_str(": send less, or raise spec.clients.limits.webhookBodyBytes");
        }
        refusal
    })?;
    let bytes = body.len();
    buffer.shrink_to(bytes);
    let content_type = headers::text(request, CONTENT_TYPE).to_owned();
    let urgent_posts = urgent_posts.cloned();
    let parse = move || payload::to_message(&content_type, &body, urgent_posts.as_ref());
    let message = site.services().webhooks.parse(bytes, parse).await?.map_err(|error| {
        let is_too_large = matches!(error, payload::Error::TooLong(_) | payload::Error::TooComplex);
        Refusal::new(
            if is_too_large { StatusCode::PAYLOAD_TOO_LARGE } else { StatusCode::BAD_REQUEST },
            error.to_string(),
        )
    })?;
    Ok((message, buffer))
}

fn too_many_alerts() -> Refusal {
    let message = "the room has too many open alerts, and has not taken all of these: resolve or close some";
    Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message)
}

fn unconfirmed() -> Refusal {
    Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the message may not have been stored: post it again")
}

/// Returns the room and the name of the webhook that a request addresses, and its urgent posts, if the request has its token.
async fn authenticate(
    site: &Website,
    address: Address,
    request: &HeaderMap,
) -> Result<((BareJid, String), Option<UrgentPosts>), Refusal> {
    let bearer = headers::bearer_token(headers::text(request, AUTHORIZATION));
    let token = address.token.as_deref().or(bearer).ok_or_else(unauthorized)?;
    let settings = site.settings();
    let room = format!("{}@{}", address.room, settings.service.domain);
    let room = BareJid::new(&room).map_err(|_| unauthorized())?;
    let webhook = site.services().accounts.webhook(&room, &address.name).await?.ok_or_else(unauthorized)?;
    verify_slices_are_equal(&Sha256::digest(token), &webhook.token_sha256).map_err(|_| unauthorized())?;
    Ok(((room, address.name), webhook.urgent))
}

/// The same response for all three mistakes, so that it does not reveal which rooms and webhooks exist.
fn unauthorized() -> Refusal {
    let message = "the room, the webhook's name or its token is wrong, or the webhook was revoked: use the URL that \
                   you got at its creation, or send the header Authorization: Bearer TOKEN";
    Refusal::new(StatusCode::UNAUTHORIZED, message)
}
