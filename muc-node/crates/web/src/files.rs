//! The routes for files.
//!
//! `/files/ID/NAME` needs the login of a user who may read the file's room. XMPP clients do not log in over HTTP, and use
//! `/files/ID/SIGNATURE/NAME`. No cookie grants anything there, so that route accepts any `Host` and any `Origin`.

mod access;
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
use warren_accounts::encode_file_name;
use warren_model::files::{FileId, FileRow, Variant};
use warren_model::gcra::Keyed;
use warren_tls::ConnectionLimit;

use crate::headers;
use crate::listener::Transfer;
use crate::response::{Refusal, redirect};
use crate::session::{self, Session};
use crate::site::{CurrentSite, Website};

pub(super) const PATH: &str = "/files/";

/// The limit for one node. Each upload buffers one chunk.
const MAX_CONCURRENT_UPLOADS: usize = 128;
/// It leaves most of the node's capacity for room commands to the administrators.
const MAX_CONCURRENT_FETCHES: usize = 16;
/// These are room commands too. Further checks wait for their turn.
const MAX_CONCURRENT_ACCESS_CHECKS: usize = 16;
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
    access_checks: Semaphore,
    waiting_downloads: Arc<Semaphore>,
    fetch_rates: Mutex<Keyed<FileId>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            uploads: ConnectionLimit::new(MAX_CONCURRENT_UPLOADS),
            decoder: tokio::sync::Mutex::default(),
            fetches: Semaphore::new(MAX_CONCURRENT_FETCHES),
            access_checks: Semaphore::new(MAX_CONCURRENT_ACCESS_CHECKS),
            waiting_downloads: Arc::new(Semaphore::new(MAX_WAITING_DOWNLOADS)),
            fetch_rates: Mutex::default(),
        }
    }
}

pub(super) fn login_routes() -> Router {
    Router::new().route("/files/{id}/{name}", routing::get(with_login).post(with_login))
}

pub(super) fn signed_routes() -> Router {
    let methods = routing::get(with_signature)
        .post(with_signature)
        .put(upload::put)
        .options(async || (StatusCode::NO_CONTENT, PREFLIGHT));
    Router::new()
        .route("/files/{id}/{signature}/{name}", methods)
        .layer(map_response(async |response: Response| (CROSS_ORIGIN, response)))
}

#[derive(Deserialize)]
struct Address {
    id: String,
    #[serde(default)]
    signature: String,
    name: String,
}

impl Address {
    fn id(&self) -> Result<FileId, Refusal> {
        FileId::parse(&self.id).ok_or_else(not_found)
    }

    fn unsigned_path(&self) -> Result<String, Refusal> {
        Ok(format!("{PATH}{}/{}", self.id()?, encode_file_name(&self.name)))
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

async fn with_login(
    Extension(site): CurrentSite,
    Extension(transfer): Extension<Transfer>,
    session: Option<Session>,
    Path(address): Path<Address>,
    Query(parameters): Query<Parameters>,
    method: Method,
    request: HeaderMap,
) -> Response {
    let respond = async {
        let Some(session) = session else {
            if wants_page(&request) {
                return Ok(session::log_in_for_file(&address.unsigned_path()?));
            }
            return Err(needs_login("this link needs a login"));
        };
        let file = load(&site, address.id()?).await?;
        access::check_reader(&site, &file, &session.account).await?;
        serve(&site, file, &parameters, &method, &request, transfer).await
    };
    respond.await.unwrap_or_else(|refusal| refuse(refusal, &request))
}

async fn with_signature(
    Extension(site): CurrentSite,
    Extension(transfer): Extension<Transfer>,
    Path(address): Path<Address>,
    Query(parameters): Query<Parameters>,
    method: Method,
    request: HeaderMap,
) -> Response {
    let respond = async {
        let file = load(&site, address.id()?).await?;
        if access::is_signed(&site, &file, &address.signature).await? {
            serve(&site, file, &parameters, &method, &request, transfer).await
        } else if wants_page(&request) {
            Ok(redirect(&address.unsigned_path()?))
        } else {
            Err(needs_login("this link has expired, or is not one of this site's"))
        }
    };
    respond.await.unwrap_or_else(|refusal| refuse(refusal, &request))
}

/// Responds to a request that has access to `file`. A POST asks for a file that this site does not fetch by itself.
async fn serve(
    site: &Arc<Website>,
    file: FileRow,
    parameters: &Parameters,
    method: &Method,
    request: &HeaderMap,
    transfer: Transfer,
) -> Result<Response, Refusal> {
    if method == Method::POST {
        let file = progress::fetch(site, file.id).await?;
        return Ok(if parameters.status.is_some() { progress::json(site, &file) } else { redirect("?progress") });
    }
    if parameters.status.is_some() {
        return Ok(progress::json(site, &file));
    }
    if parameters.progress.is_some() {
        return Ok(progress::page(site, &file));
    }
    let variant = parameters.variant.as_deref().map_or(Some(Variant::Original), Variant::parse);
    let variant = variant.ok_or_else(Refusal::not_found)?;
    // A desktop client tries the URL once, as soon as it has the message, which always arrives before the file.
    if parameters.variant.is_none() && !wants_page(request) && !file.is_complete(variant) {
        return arrival::serve(site, file, method, transfer).await;
    }
    if let Some(manifest) = &file.manifest {
        let blob = manifest.blob(variant).ok_or_else(Refusal::not_found)?;
        if file.is_complete(variant) {
            let content = download::Content { id: file.id, manifest, variant, blob };
            return Ok(content.serve(&site.services().accounts, transfer, request));
        }
    }
    let refusal = progress::refusal(&file);
    if wants_page(request) { Ok(refusal.finish(progress::page(site, &file))) } else { Err(refusal) }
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
    Refusal::new(
        StatusCode::NOT_FOUND,
        "there is no such file in your rooms: it may have been deleted with its message",
    )
}

fn needs_login(cause: &str) -> Refusal {
    let message = format!("{cause}: open it in a browser, or get a new one from the room's archive");
    Refusal::new(StatusCode::FORBIDDEN, message)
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
