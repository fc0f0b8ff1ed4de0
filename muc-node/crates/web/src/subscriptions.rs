//! The routes with which the web client subscribes to Web Push, and tests its subscription.

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use data_encoding::BASE64URL_NOPAD;
use serde_json::{Value, json};
use warren_accounts::{Account, AccountKind};
use warren_model::push::Target;

use crate::request::read_body;
use crate::response::Refusal;
use crate::session::Session;
use crate::site::{CurrentSite, Website};
use crate::{ntfy_page, push};

const MAX_SUBSCRIPTION_BYTES: usize = 4 << 10;

/// A refusal with a reason that the web client can translate.
pub(super) struct Failure {
    reason: &'static str,
    refusal: Refusal,
}

impl Failure {
    fn new(status: StatusCode, reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, refusal: Refusal::new(status, message) }
    }
}

impl From<warren_accounts::Error> for Failure {
    fn from(error: warren_accounts::Error) -> Self {
        let reason = if matches!(error, warren_accounts::Error::Throttled(_)) { "throttled" } else { "unavailable" };
        Self { reason, refusal: error.into() }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        self.refusal.finish(Json(json!({ "reason": self.reason, "message": self.refusal.message })).into_response())
    }
}

fn logged_in(session: Option<Session>) -> Result<Session, Failure> {
    session.ok_or_else(|| Failure::new(StatusCode::UNAUTHORIZED, "logged-out", "your session has ended: log in again"))
}

fn check_offered(site: &Website, account: &Account) -> Result<(), Failure> {
    if !site.clients().notifications.web_push {
        Err(Failure::new(StatusCode::FORBIDDEN, "off", "this site does not use Web Push: ask its administrator"))
    } else if account.kind == AccountKind::Guest {
        Err(Failure::new(StatusCode::FORBIDDEN, "guest", "guests get no push notifications: log in with an account"))
    } else {
        Ok(())
    }
}

/// The field `push` of `/session`.
pub(super) async fn describe(site: &Website, account: &Account, token: &str) -> Result<Value, Refusal> {
    let ntfy = ntfy_page::is_offered(site, account);
    if let Err(Failure { reason, .. }) = check_offered(site, account) {
        return Ok(json!({ "key": null, "reason": reason, "ntfy": ntfy, "subscribed": false }));
    }
    let key = push::public_key(site).await?;
    let subscribed = site.services().accounts.push_subscription(token).await?.is_some();
    Ok(json!({ "key": key, "reason": null, "ntfy": ntfy, "subscribed": subscribed }))
}

/// Parses the result of the browser's `PushSubscription.toJSON()`.
fn parse(body: &[u8]) -> Option<Target> {
    let json: Value = serde_json::from_slice(body).ok()?;
    let key = |name: &str| BASE64URL_NOPAD.decode(json["keys"][name].as_str()?.trim_end_matches('=').as_bytes()).ok();
    let endpoint = json["endpoint"].as_str().filter(|url| url.bytes().all(|byte| byte.is_ascii_graphic()))?;
    Some(Target::Browser { endpoint: endpoint.to_owned(), p256dh: key("p256dh")?, auth: key("auth")? })
}

pub(super) async fn subscribe(
    Extension(site): CurrentSite,
    session: Option<Session>,
    body: Body,
) -> Result<StatusCode, Failure> {
    let Session { account, token } = logged_in(session)?;
    check_offered(&site, &account)?;
    let body =
        read_body(body, MAX_SUBSCRIPTION_BYTES).await.map_err(|refusal| Failure { reason: "invalid", refusal })?;
    let invalid = |message: &str| Failure::new(StatusCode::BAD_REQUEST, "invalid", message);
    let target = parse(&body).ok_or_else(|| invalid("send a push subscription as JSON, with its endpoint and keys"))?;
    push::check(&site.clients().notifications, &target).map_err(|cause| invalid(&cause))?;
    let accounts = &site.services().accounts;
    // A browser repeats its subscription at each visit, which must not take the write lock.
    if accounts.push_subscription(&token).await?.as_ref() != Some(&target) {
        accounts.put_push_target(&account, &token, target).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Responds when the push service has responded.
pub(super) async fn test(Extension(site): CurrentSite, session: Option<Session>) -> Result<StatusCode, Failure> {
    let Session { account, token } = logged_in(session)?;
    check_offered(&site, &account)?;
    let accounts = &site.services().accounts;
    let Some(target) = accounts.push_subscription(&token).await? else {
        let message = "this browser has no push subscription: turn notifications on first";
        return Err(Failure::new(StatusCode::NOT_FOUND, "not-subscribed", message));
    };
    accounts.admit_push_test(&account)?;
    let Err(cause) = push::send_test(&site, &account.name, &target).await else { return Ok(StatusCode::NO_CONTENT) };
    if accounts.push_subscription(&token).await?.is_some() {
        Err(Failure::new(StatusCode::BAD_GATEWAY, "failed", cause))
    } else {
        Err(Failure::new(StatusCode::GONE, "gone", cause))
    }
}
