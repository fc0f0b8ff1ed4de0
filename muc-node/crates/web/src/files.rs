//! The routes for files, at `/files/ID/NAME`.
//!
//! The URL is the only credential, because XMPP clients do not log in over HTTP. No cookie grants anything here, so the
//! routes accept any `Host` and any `Origin`.

mod arrival;
mod download;
mod progress;
mod upload;

use std::sync::{Arc, Mutex};

use axum::body::Body;
use axum::extract::{Path, Query};
use axum::http::header::{ACCEPT, USER_AGENT};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router, routing};
use futures::stream;
use serde::Deserialize;
use tokio::sync::Semaphore;
use warren_model::files::{FileId, FileRow, Variant};
use warren_model::gcra::Keyed;
use warren_tls::ConnectionLimit;

use crate::headers;
use crate::listener::Transfer;
use crate::response::{Refusal, redirect};
use crate::site::{CurrentSite, Website};

/// The limit for one node. Each upload buffers one chunk.
const MAX_CONCURRENT_UPLOADS: usize = 128;
/// It leaves most of the node's capacity for room commands to the administrators.
const MAX_CONCURRENT_FETCHES: usize = 16;
/// The limit for downloads of files that are still arriving. Each of them polls the store.
const MAX_WAITING_DOWNLOADS: usize = 128;

const CROSS_ORIGIN: [(&str, &str); 3] = [
    ("access-control-allow-origin", "*"),
    ("access-control-expose-headers", "*"),
    ("cross-origin-resource-policy", "cross-origin"),
];
const PREFLIGHT: [(&str, &str); 2] =
    [("access-control-allow-methods", "GET, HEAD, POST, PUT"), ("access-control-allow-headers", "*")];

/// The state of this node's limits on files. The listeners' limit on connections bounds the downloads.
pub(super) struct Limits {
    uploads: ConnectionLimit,
    /// One image is decoded at a time, which bounds the memory and leaves the other cores to the rooms.
    decoder: tokio::sync::Mutex<()>,
    fetches: Semaphore,
    waiting_downloads: Arc<Semaphore>,
    fetch_rates: Mutex<Keyed<FileId>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            uploads: ConnectionLimit::new(MAX_CONCURRENT_UPLOADS),
            decoder: tokio::sync::Mutex::default(),
            fetches: Semaphore::new(MAX_CONCURRENT_FETCHES),
            waiting_downloads: Arc::new(Semaphore::new(MAX_WAITING_DOWNLOADS)),
            fetch_rates: Mutex::default(),
        }
    }
}

/// The routes below `/files`.
pub(super) fn routes() -> Router {
    let methods = routing::get(get).post(post).put(upload::put).options(async || (StatusCode::NO_CONTENT, PREFLIGHT));
    Router::new()
        .route("/{id}/{name}", methods)
        .layer(map_response(async |response: Response| (CROSS_ORIGIN, response)))
}

#[derive(Deserialize)]
struct Address {
    id: String,
    name: String,
}

impl Address {
    fn id(&self) -> Result<FileId, Refusal> {
        FileId::parse(&self.id).ok_or_else(not_found)
    }
}

#[derive(Deserialize)]
struct Parameters {
    variant: Option<String>,
    /// Selects the progress as JSON.
    status: Option<String>,
    /// Selects the progress as a page.
    progress: Option<String>,
    token: Option<String>,
    /// The media type that the slot was requested for.
    #[serde(rename = "type")]
    slot_type: Option<String>,
}

async fn get(
    Extension(site): CurrentSite,
    Extension(transfer): Extension<Transfer>,
    Path(address): Path<Address>,
    Query(parameters): Query<Parameters>,
    method: Method,
    request: HeaderMap,
) -> Response {
    let respond = async {
        let file = load(&site, address.id()?).await?;
        if parameters.status.is_some() {
            return Ok(progress::json(&site, &file));
        }
        if parameters.progress.is_some() {
            return Ok(progress::page(&site, &file));
        }
        let variant = parameters.variant.as_deref().map_or(Some(Variant::Original), Variant::parse);
        let variant = variant.ok_or_else(Refusal::not_found)?;
        // A desktop client tries the URL once, as soon as it has the message, which always arrives before the file.
        if parameters.variant.is_none() && !wants_page(&request) && !file.is_complete(variant) {
            return arrival::serve(&site, file, &method, transfer).await;
        }
        if let Some(manifest) = &file.manifest {
            let blob = manifest.blob(variant).ok_or_else(Refusal::not_found)?;
            if file.is_complete(variant) {
                let content = download::Content { id: file.id, manifest, variant, blob };
                return Ok(content.serve(&site.services().accounts, transfer, &request));
            }
        }
        let refusal = progress::refusal(&file);
        if wants_page(&request) { Ok(refusal.finish(progress::page(&site, &file))) } else { Err(refusal) }
    };
    respond.await.unwrap_or_else(|refusal| refuse(refusal, &request))
}

/// Asks for a file that this site does not fetch by itself.
async fn post(
    Extension(site): CurrentSite,
    Path(address): Path<Address>,
    Query(parameters): Query<Parameters>,
    request: HeaderMap,
) -> Response {
    let fetch = async { progress::fetch(&site, address.id()?).await };
    match fetch.await {
        Ok(file) if parameters.status.is_some() => progress::json(&site, &file),
        Ok(_) => redirect("?progress"),
        Err(refusal) => refuse(refusal, &request),
    }
}

async fn load(site: &Website, id: FileId) -> Result<FileRow, Refusal> {
    let file = site.services().accounts.query_files(move |store| store.get(id)).await?;
    let file = file.ok_or_else(not_found)?;
    // A posted file belongs to its message, which a ban does not remove.
    if file.room.is_none() && site.services().accounts.is_banned(&file.owner).await? {
        return Err(not_found());
    }
    Ok(file)
}

fn not_found() -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, "there is no such file: it may have been deleted with its message")
}

fn wants_page(request: &HeaderMap) -> bool {
    headers::lists(headers::text(request, ACCEPT), "text/html")
}

fn refuse(refusal: Refusal, request: &HeaderMap) -> Response {
    if wants_page(request) {
        refusal.into_response()
    } else if headers::text(request, USER_AGENT).starts_with("Dino/") {
        // Dino ignores the status, and would save the text as the file. It notices only a transfer that breaks.
        let broken = stream::iter([Err::<Vec<u8>, _>(refusal.message.clone())]);
        refusal.finish(Body::from_stream(broken).into_response())
    } else {
        refusal.into_text()
    }
}
