//! Reports how much of a file has arrived from another site, and asks its room for the rest.

use std::sync::PoisonError;
use std::time::Duration;

use askama::Template;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde_json::{Map, json};
use tokio::time::{Instant, sleep};
use warren_accounts::{encode_file_name, safe_file_name};
use warren_admin::ByteSize;
use warren_model::files::{FileId, FileRow, FileState, Variant};
use warren_model::gcra::Rate;
use warren_os::clock;
use warren_picture as picture;

use super::load;
use crate::response::{Frame, Refusal, render};
use crate::site::Website;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a download waits for the size of a file that is on its way.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a fetch waits for the room to record it. The state does not change if the file fails again at once.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The limit for one file. Any of its readers can ask, and each attempt uses the link.
const FETCH_RATE: Rate = Rate::per_minute(3);

/// The state of the original.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum State {
    Complete,
    Transferring,
    OnRequest,
    Unavailable,
}

/// The state, and its explanation for the user.
fn describe(file: &FileRow) -> (State, &'static str) {
    match file.state {
        _ if file.is_complete(Variant::Original) => (State::Complete, "The file has arrived."),
        FileState::Reserved | FileState::Uploading => (State::Transferring, "The file is still being uploaded."),
        FileState::Waiting | FileState::Requested | FileState::Complete => {
            (State::Transferring, "The file is on its way from another site.")
        }
        FileState::OnRequest => (State::OnRequest, "The file is large, so this site fetches it only on request."),
        FileState::OverQuota => (State::Unavailable, "This site has no space for the file. Ask its administrator."),
        FileState::Unavailable => {
            (State::Unavailable, "The other site cannot supply the file, or it exceeds this site's size limit.")
        }
    }
}

/// The explanation for a transfer that waits for the next day.
fn pause(site: &Website, file: &FileRow) -> Option<&'static str> {
    let source = file.source.as_ref().filter(|_| describe(file).0 == State::Transferring)?;
    let text = "The link to the other site has used its daily budget. The transfer continues after midnight UTC.";
    site.services().host.is_budget_spent(source.domain().as_str()).then_some(text)
}

pub(super) fn json(site: &Website, file: &FileRow) -> Response {
    let (state, explanation) = describe(file);
    let manifest = file.manifest.as_ref();
    let dimensions = manifest.and_then(|manifest| manifest.dimensions);
    let variants = Variant::ALL.into_iter().filter_map(|variant| {
        let size = manifest?.blob(variant)?.size;
        let progress =
            json!({ "size": size, "received": file.received(variant), "complete": file.is_complete(variant) });
        Some((variant.as_str().to_owned(), progress))
    });
    let status = json!({
        "name": manifest.map(|manifest| safe_file_name(&manifest.name)),
        "type": manifest.map(|manifest| &manifest.media_type),
        "size": manifest.map(|manifest| manifest.original.size),
        "width": dimensions.map(|(width, _)| width),
        "height": dimensions.map(|(_, height)| height),
        "image": manifest.is_some_and(picture::is_inline),
        "state": state,
        "reason": if state == State::Unavailable { Some(explanation) } else { pause(site, file) },
        "variants": variants.collect::<Map<_, _>>(),
    });
    Json(status).into_response()
}

#[derive(Template)]
#[template(path = "file.html")]
struct FilePage<'a> {
    frame: Frame<'a>,
    state: State,
    explanation: &'static str,
    is_paused: bool,
    encoded_name: String,
    /// The best variant that can stand in for an image.
    substitute: Option<Variant>,
    received: ByteSize,
    size: Option<ByteSize>,
    refresh_seconds: u64,
}

pub(super) fn page(site: &Website, file: &FileRow) -> Response {
    let (state, explanation) = describe(file);
    let name = safe_file_name(file.manifest.as_ref().map_or("File", |manifest| &manifest.name));
    let pause = pause(site, file);
    render(&FilePage {
        frame: Frame::new(&name, site),
        state,
        explanation: pause.unwrap_or(explanation),
        is_paused: pause.is_some(),
        encoded_name: encode_file_name(&name),
        substitute: [Variant::Reduced, Variant::Preview].into_iter().find(|variant| file.is_complete(*variant)),
        received: ByteSize(file.received(Variant::Original)),
        size: file.manifest.as_ref().map(|manifest| ByteSize(manifest.original.size)),
        refresh_seconds: REFRESH_INTERVAL.as_secs(),
    })
}

/// The status must be an error, or a client would save the response as the file.
pub(super) fn refusal(file: &FileRow) -> Refusal {
    let (_, explanation) = describe(file);
    let message = format!("{explanation} Open this address in a browser to see more.");
    Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message).retry_after(REFRESH_INTERVAL)
}

/// Gives the description of a file that is on its way a few seconds to arrive.
pub(super) async fn await_manifest(site: &Website, file: FileRow) -> Result<FileRow, Refusal> {
    let is_awaited = |file: &FileRow| file.manifest.is_none() && describe(file).0 == State::Transferring;
    poll_while(site, file, is_awaited, MANIFEST_TIMEOUT).await
}

/// Fails unless the original is complete or on its way.
pub(super) fn ensure_coming(file: &FileRow) -> Result<(), Refusal> {
    match describe(file).0 {
        State::Complete | State::Transferring => Ok(()),
        State::OnRequest | State::Unavailable => Err(refusal(file)),
    }
}

/// Fails if the room has given up on a file. Asks for one that has turned out to need a request.
pub(super) async fn keep_fetching(site: &Website, id: FileId) -> Result<(), Refusal> {
    let file = load(site, id).await?;
    if describe(&file).0 == State::OnRequest { fetch(site, id).await.map(drop) } else { ensure_coming(&file) }
}

/// Has the file's room fetch it, unless it is complete or already requested.
pub(super) async fn fetch(site: &Website, id: FileId) -> Result<FileRow, Refusal> {
    let file = load(site, id).await?;
    match describe(&file).0 {
        State::OnRequest | State::Unavailable => request(site, file).await,
        // Without the request, the transfer would stop when the link slows down. It is running, so a refusal is no error.
        State::Transferring if file.state == FileState::Waiting => {
            Ok(request(site, file.clone()).await.unwrap_or(file))
        }
        State::Transferring | State::Complete => Ok(file),
    }
}

async fn request(site: &Website, file: FileRow) -> Result<FileRow, Refusal> {
    let FileRow { id, state, .. } = file;
    let Some(room) = &file.room_jid else { return Ok(file) };
    let unavailable = || Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the file cannot be requested now: try again");
    let permit = site.services().files.fetches.try_acquire().map_err(|_| unavailable())?;
    charge_fetch(site, id)?;
    if let Err(error) = site.services().host.fetch_file(room, id).await {
        // The error can name the room, which the holder of a URL need not know.
        tracing::warn!(%error, "cannot request a file");
        return Err(unavailable());
    }
    drop(permit);
    poll_while(site, file, |file| file.state == state, FETCH_TIMEOUT).await
}

fn charge_fetch(site: &Website, id: FileId) -> Result<(), Refusal> {
    let now = clock::boot();
    let mut rates = site.services().files.fetch_rates.lock().unwrap_or_else(PoisonError::into_inner);
    let wait = rates.get(&id).fits_at(1, FETCH_RATE).saturating_sub(now);
    if !wait.is_zero() {
        let message = "the file has just been requested: try again in a minute";
        return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, message).retry_after(wait));
    }
    rates.update(&id, now, |limiter| limiter.charge(1, FETCH_RATE, now));
    Ok(())
}

/// Polls the store, because the file's room may run on another node.
async fn poll_while(
    site: &Website,
    mut file: FileRow,
    condition: impl Fn(&FileRow) -> bool,
    limit: Duration,
) -> Result<FileRow, Refusal> {
    let deadline = Instant::now() + limit;
    while condition(&file) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        file = load(site, file.id).await?;
    }
    Ok(file)
}
