//! `/api/rooms/ROOM/…`: a team reads its room and sets who is on call, with the token of the room's `spec.api`.
//!
//! Each request is a call of the administration API, which audits it. Only [`Team`] makes one, for its own room.

mod markdown;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequestParts, Path, Query};
use axum::http::StatusCode;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, LINK};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::{Router, routing};
use futures::TryStreamExt;
use jid::BareJid;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use warren_admin::grpc::Caller;
use warren_admin::{ErrorKind, Reply, Request};
use warren_model::gcra::{Keyed, Rate};
use warren_os::clock;

use crate::headers;
use crate::request::read_body;
use crate::response::Refusal;
use crate::site::Website;
use crate::webhook::{json_line, refuse, room_segment};

const MAX_REQUESTS_PER_MINUTE: u32 = 120;
/// For the timelines of all rooms, and again for their other calls. It leaves most of the node's capacity for calls to
/// the administrators.
const MAX_CONCURRENT_CALLS: usize = 8;
/// Leaves time for the response to arrive before a client with the common timeout of 30 s gives up.
const CALL_TIMEOUT: Duration = Duration::from_secs(27);
const MAX_BODY_BYTES: usize = 4096;
const DEFAULT_PERIOD: SignedDuration = SignedDuration::from_hours(7 * 24);

#[derive(Debug)]
pub(super) struct Limits {
    rates: Mutex<Keyed<BareJid>>,
    /// A timeline can take seconds, and must not delay another room's hand-over.
    timelines: Semaphore,
    calls: Semaphore,
}

impl Default for Limits {
    fn default() -> Self {
        let slots = || Semaphore::new(MAX_CONCURRENT_CALLS);
        Self { rates: Mutex::default(), timelines: slots(), calls: slots() }
    }
}

impl Limits {
    fn charge(&self, room: &BareJid, now: Duration) -> Result<(), Refusal> {
        let rate = Rate::per_minute(MAX_REQUESTS_PER_MINUTE.into());
        let mut rates = self.rates.lock().unwrap_or_else(PoisonError::into_inner);
        let wait = rates.get(room).fits_at(1, rate).saturating_sub(now);
        if !wait.is_zero() {
            let message = format!("a room may get {MAX_REQUESTS_PER_MINUTE} requests a minute: try again later");
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, message).retry_after(wait));
        }
        rates.update(room, now, |limiter| limiter.charge(1, rate, now));
        Ok(())
    }
}

/// The routes below `/api`.
pub(super) fn routes() -> Router {
    Router::new()
        .route("/rooms/{room}/alerts", routing::get(alerts))
        .route("/rooms/{room}/timeline", routing::get(timeline))
        .route("/rooms/{room}/on-call", routing::get(on_call).put(hand_over).delete(end_duty))
        .method_not_allowed_fallback(async || {
            let message = "use GET, or PUT and DELETE to change who is on call";
            refuse(&Refusal::new(StatusCode::METHOD_NOT_ALLOWED, message))
        })
        .fallback(async || {
            let message =
                "the addresses are /api/rooms/ROOM/alerts, /api/rooms/ROOM/timeline and /api/rooms/ROOM/on-call";
            refuse(&Refusal::new(StatusCode::NOT_FOUND, message))
        })
}

/// A refusal as JSON.
struct Failure(Refusal);

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self(refusal)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        refuse(&self.0)
    }
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, message)
}

/// The holder of a room's token.
struct Team {
    site: Arc<Website>,
    room: BareJid,
}

impl FromRequestParts<()> for Team {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &()) -> Result<Self, Failure> {
        // The same response for every mistake, so that it does not reveal which rooms exist.
        let unauthorized = || {
            let message = "the room or its token is wrong, or the token was revoked: set spec.api in the \
                           FederatedRoom, and send its token in the header Authorization: Bearer TOKEN";
            Refusal::new(StatusCode::UNAUTHORIZED, message)
        };
        let site = parts.extensions.get::<Arc<Website>>().cloned();
        let site = site.context("the listener has not added the site").map_err(Refusal::from)?;
        let Path(name) = Path::<String>::from_request_parts(parts, state).await.map_err(|_| unauthorized())?;
        let settings = site.settings();
        let room = BareJid::new(&format!("{name}@{}", settings.service.domain)).map_err(|_| unauthorized())?;
        let expected = settings.rooms.get(&room).and_then(|room| room.clients.api_token.as_ref());
        let token = headers::bearer_token(headers::text(&parts.headers, AUTHORIZATION));
        let (expected, token) = expected.zip(token).ok_or_else(unauthorized)?;
        verify_slices_are_equal(&Sha256::digest(token), &expected.sha256).map_err(|_| unauthorized())?;
        site.services().room_api.charge(&room, clock::boot())?;
        Ok(Self { site, room })
    }
}

impl Team {
    async fn call(&self, request: impl FnOnce(BareJid) -> Request) -> Result<Vec<Reply>, Refusal> {
        let services = self.site.services();
        let request = request(self.room.clone());
        let limits = &services.room_api;
        let slots = if matches!(request, Request::Timeline { .. }) { &limits.timelines } else { &limits.calls };
        let replies = async {
            let _permit = slots.acquire().await;
            services.api.call(Caller::Team { room: self.room.clone() }, request).try_collect::<Vec<_>>().await
        };
        let unavailable = || Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the room is not available: try again");
        timeout(CALL_TIMEOUT, replies).await.map_err(|_| unavailable())?.map_err(|error| {
            // Any other cause concerns the site's administrator, who finds it in the audit line.
            if error.kind == ErrorKind::Invalid { invalid(error.message) } else { unavailable() }
        })
    }

    async fn on_call(&self, request: impl FnOnce(BareJid) -> Request) -> Result<Response, Failure> {
        let Some(Reply::OnCall(on_call)) = self.call(request).await?.pop() else { return Err(incomplete()) };
        Ok(json_line(&json!(on_call)))
    }
}

fn incomplete() -> Failure {
    Failure(anyhow::anyhow!("a call of the administration API has ended without its result").into())
}

async fn alerts(team: Team) -> Result<Response, Failure> {
    let replies = team.call(|room| Request::Alerts { room: Some(room) }).await?;
    let alerts =
        replies.into_iter().filter_map(|reply| if let Reply::Alert(alert) = reply { Some(alert) } else { None });
    Ok(json_line(&json!({ "alerts": alerts.collect::<Vec<_>>() })))
}

async fn on_call(team: Team) -> Result<Response, Failure> {
    team.on_call(|room| Request::OnCall { room }).await
}

async fn hand_over(team: Team, body: Body) -> Result<Response, Failure> {
    let user = parse_user(&read_body(body, MAX_BODY_BYTES).await?)?;
    team.on_call(|room| Request::HandOver { room, user }).await
}

async fn end_duty(team: Team) -> Result<Response, Failure> {
    team.on_call(|room| Request::HandOver { room, user: None }).await
}

/// Ignores the content type, which `curl -d` gets wrong. An empty name is an error, because a scheduler's unset
/// variable must not end a duty.
fn parse_user(body: &[u8]) -> Result<Option<String>, Refusal> {
    let malformed = || invalid(r#"send a user name as UTF-8 text or as {"user": "tina"}, or use DELETE for nobody"#);
    let text = std::str::from_utf8(body).map_err(|_| malformed())?.trim_start_matches('\u{feff}').trim();
    let name = if text.starts_with(['{', '"']) {
        let value: Value = serde_json::from_str(text).map_err(|_| malformed())?;
        match value.get("user").unwrap_or(&value) {
            Value::Null => return Ok(None),
            Value::String(name) => name.trim().to_owned(),
            _ => return Err(malformed()),
        }
    } else {
        text.to_owned()
    };
    if name.is_empty() { Err(malformed()) } else { Ok(Some(name)) }
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    #[default]
    Json,
    Markdown,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Period {
    from: Option<String>,
    to: Option<String>,
    #[serde(default)]
    format: Format,
    cursor: Option<String>,
}

fn parse_time(name: &str, text: Option<&str>) -> Result<Option<Timestamp>, Refusal> {
    let Some(text) = text else { return Ok(None) };
    // The `+` of an offset arrives as a space unless the client has encoded it.
    let with_offset = || text.rsplit_once(' ').and_then(|(time, offset)| format!("{time}+{offset}").parse().ok());
    let midnight = || {
        // `Date::from_str` would also accept a time without an offset, and drop that time.
        let date = Date::strptime("%Y-%m-%d", text).ok()?;
        Some(date.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
    };
    let time = text.parse().ok().or_else(with_offset).or_else(midnight);
    time.map(Some).ok_or_else(|| invalid(format!("{name} is not a time: write 2027-01-15T08:00:00Z, or 2027-01-15")))
}

async fn timeline(team: Team, period: Result<Query<Period>, QueryRejection>) -> Result<Response, Failure> {
    let Query(Period { from, to, format, cursor }) = period.map_err(|error| invalid(error.body_text()))?;
    let to = parse_time("to", to.as_deref())?;
    let default_from = to.unwrap_or_else(Timestamp::now).checked_sub(DEFAULT_PERIOD).unwrap_or(Timestamp::MIN);
    let from = parse_time("from", from.as_deref())?.unwrap_or(default_from);
    if to.is_some_and(|to| to <= from) {
        return Err(invalid("the period is empty: `to` is excluded, and must be after `from`").into());
    }
    let Some(Reply::Timeline(timeline)) = team.call(|room| Request::Timeline { room, from, to, cursor }).await?.pop()
    else {
        return Err(incomplete());
    };
    let next = timeline.next.map(|cursor| {
        let to = to.map_or_default(|to| format!("&to={to}"));
        let format = if matches!(format, Format::Markdown) { "&format=markdown" } else { "" };
        let path = format!("/api/rooms/{}/timeline?from={from}{to}{format}&cursor={cursor}", room_segment(&team.room));
        team.site.public_url().map_or_else(|_| path.clone(), |url| url.join(&path))
    });
    let link = next.as_ref().map(|next| [(LINK, format!("<{next}>; rel=\"next\""))]);
    Ok(match format {
        Format::Json => (link, json_line(&json!({ "from": from, "to": to, "events": timeline.events, "next": next })))
            .into_response(),
        Format::Markdown => {
            let text = markdown::render(&team.room, from, to, &timeline.events, next.as_deref());
            (link, [(CONTENT_TYPE, "text/markdown; charset=utf-8")], text).into_response()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_name_is_text_or_json_and_never_empty() {
        for body in ["tina", "tina\r\n", "\u{feff}tina", "\"tina\"", " {\"user\": \"tina\", \"shift\": 2}\n"] {
            assert_eq!(parse_user(body.as_bytes()).unwrap().as_deref(), Some("tina"), "{body}");
        }
        assert_eq!(parse_user(br#"{"user": null}"#).unwrap(), None);
        for body in [&b""[..], b"\n", b"{}", b"{\"user\": \"\"}", b"{\"name\": \"tina\"}", b"{\"user\"", b"\xff\xfet\0"]
        {
            assert_eq!(parse_user(body).unwrap_err().status, StatusCode::BAD_REQUEST, "{body:?}");
        }
    }

    #[test]
    fn time_needs_an_offset_unless_it_is_a_date() {
        let parse = |text| parse_time("from", Some(text)).ok().flatten().map(|time| time.to_string());
        for text in ["2027-01-15T00:00:00Z", "2027-01-15T01:00+01:00", "2027-01-15T01:00:00 01:00", "2027-01-15"] {
            assert_eq!(parse(text).as_deref(), Some("2027-01-15T00:00:00Z"), "{text}");
        }
        for text in ["2027-01-15T08:00", "2027-01-15 08:00", "yesterday", "1800000000", ""] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn one_rooms_requests_do_not_use_up_anothers() {
        let limits = Limits::default();
        let now = Duration::from_hours(1);
        let charge = |room: &str| limits.charge(&room.parse().unwrap(), now).is_ok();
        assert!((0..MAX_REQUESTS_PER_MINUTE).all(|_| charge("a@rooms.lit")));
        assert_eq!([charge("a@rooms.lit"), charge("b@rooms.lit")], [false, true]);
    }
}
