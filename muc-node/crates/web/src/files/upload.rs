//! Streams the body of a PUT request into the store, one chunk at a time.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest;
use axum::Extension;
use axum::body::{Body, HttpBody};
use axum::extract::{Path, Query};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use data_encoding::BASE64;
use futures::{TryStreamExt, future};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use warren_accounts::{Accounts, BANNED};
use warren_model::files::{Blob, FileHash, FileId, MAX_CHUNK_BYTES, Manifest, Variant};
use warren_os::clock;
use warren_picture::{self as picture, Picture};

use super::download::{self, UNKNOWN_TYPE};
use super::{Address, Parameters};
use crate::headers;
use crate::listener::{Peer, Transfer};
use crate::response::Refusal;
use crate::site::{CurrentSite, Website};

/// The longest pause in a body. Its total time is unlimited.
const IDLE_TIMEOUT: Duration = Duration::from_mins(2);
/// The store deletes an unfinished upload this long after its last chunk, in case this node has died.
const LEASE: Duration = Duration::from_mins(10);
/// After this time, a partial chunk is written to renew the lease of a slow upload.
const RENEWAL_INTERVAL: Duration = Duration::from_mins(3);
/// Long enough for the message to wait in a client's outbox overnight.
const UNPOSTED_LIFETIME: Duration = Duration::from_hours(24);

pub(super) async fn put(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    Extension(transfer): Extension<Transfer>,
    Path(address): Path<Address>,
    Query(parameters): Query<Parameters>,
    request: HeaderMap,
    body: Body,
) -> Response {
    let respond = async {
        let id = address.id()?;
        let token = site.services().accounts.upload_token(id, &address.name).await?;
        if verify_slices_are_equal(token.as_bytes(), parameters.token.unwrap_or_default().as_bytes()).is_err() {
            return Err(Refusal::new(StatusCode::FORBIDDEN, "this is not an upload address: use the slot's PUT URL"));
        }
        let slot = site.services().accounts.query_files(move |store| store.get(id)).await?;
        if let Some(slot) = slot
            && site.services().accounts.is_banned(&slot.owner).await?
        {
            return Err(Refusal::new(StatusCode::FORBIDDEN, BANNED));
        }
        let upload = Upload { site, peer, transfer, id, name: address.name, slot_type: parameters.slot_type, request };
        // A closed connection cancels this handler, but the task still cleans up.
        tokio::spawn(upload.run(body)).await.context("the upload's task has failed")?
    };
    respond.await.map_or_else(Refusal::into_text, |()| StatusCode::CREATED.into_response())
}

struct Upload {
    site: Arc<Website>,
    peer: Peer,
    transfer: Transfer,
    id: FileId,
    name: String,
    slot_type: Option<String>,
    request: HeaderMap,
}

impl Upload {
    fn accounts(&self) -> &Accounts {
        &self.site.services().accounts
    }

    /// Uses up the slot. A failed upload is deleted before the client learns of the failure.
    async fn run(self, body: Body) -> Result<(), Refusal> {
        let id = self.id;
        let now = clock::wall();
        let size = self.accounts().query_files(move |store| store.claim(id, now, now.plus(LEASE))).await?;
        let result = self.store(body, size).await;
        if result.is_err() {
            // If this fails too, the lease ends the file.
            drop(self.accounts().write_files(move |store| store.remove(id)).await);
        }
        result
    }

    async fn store(&self, body: Body, size: u64) -> Result<(), Refusal> {
        if body.size_hint().exact().is_some_and(|length| length != size) {
            return Err(wrong_length(size));
        }
        let mut ticket = self.site.services().files.uploads.admit(self.peer.addr);
        let hash = tokio::select! {
            hash = self.receive(body, size) => hash?,
            () = ticket.evicted() => {
                let message = "too many uploads are in progress: send the file again later";
                return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message));
            }
        };
        self.verify(hash)?;
        let media_type = headers::media_type(headers::text(&self.request, CONTENT_TYPE))
            .filter(|media_type| media_type != UNKNOWN_TYPE)
            .or_else(|| headers::media_type(self.slot_type.as_deref()?));
        let mut manifest = Manifest {
            name: self.name.clone(),
            media_type: media_type.unwrap_or_else(|| UNKNOWN_TYPE.to_owned()),
            original: Blob { size, hash },
            ..Manifest::default()
        };
        let mut variants = Vec::new();
        if let Some(Picture { media_type, dimensions, preview, reduced }) = self.inspect(&manifest).await? {
            media_type.clone_into(&mut manifest.media_type);
            manifest.dimensions = Some(dimensions);
            manifest.preview = preview.as_deref().map(Blob::of);
            manifest.reduced = reduced.as_deref().map(Blob::of);
            variants.extend(preview.map(|data| (Variant::Preview, data)));
            variants.extend(reduced.map(|data| (Variant::Reduced, data)));
        }
        let id = self.id;
        let finish = self.accounts().write_files(move |store| {
            let variants: Vec<_> = variants.iter().map(|(variant, data)| (*variant, data.as_slice())).collect();
            store.finish(id, &manifest, &variants, clock::wall().plus(UNPOSTED_LIFETIME))
        });
        Ok(finish.await?)
    }

    /// Stores exactly `size` bytes, and returns their digest.
    async fn receive(&self, body: Body, size: u64) -> Result<FileHash, Refusal> {
        let mut frames = body.into_data_stream();
        let mut hasher = digest::Context::new(&digest::SHA256);
        let mut chunk = Vec::with_capacity(MAX_CHUNK_BYTES);
        let mut received = 0;
        let mut renewed_at = Instant::now();
        loop {
            self.transfer.record_progress();
            let mut frame = match timeout(IDLE_TIMEOUT, frames.try_next()).await {
                Ok(Ok(Some(frame))) if frame.len() as u64 <= size - received => frame,
                Ok(Ok(None)) if received == size => break,
                Ok(Ok(_)) => return Err(wrong_length(size)),
                Ok(Err(_)) => return Err(interrupted(StatusCode::BAD_REQUEST, received, size)),
                Err(_) => return Err(interrupted(StatusCode::REQUEST_TIMEOUT, received, size)),
            };
            hasher.update(&frame);
            while !frame.is_empty() {
                let part = frame.split_to(frame.len().min(MAX_CHUNK_BYTES - chunk.len()));
                chunk.extend_from_slice(&part);
                received += part.len() as u64;
                if chunk.len() == MAX_CHUNK_BYTES || received == size || renewed_at.elapsed() >= RENEWAL_INTERVAL {
                    chunk = self.append(received - chunk.len() as u64, chunk).await?;
                    chunk.clear();
                    renewed_at = Instant::now();
                }
            }
        }
        let mut hash = FileHash::default();
        hash.0.copy_from_slice(hasher.finish().as_ref());
        Ok(hash)
    }

    /// Returns the buffer for reuse.
    async fn append(&self, offset: u64, chunk: Vec<u8>) -> Result<Vec<u8>, Refusal> {
        let id = self.id;
        let expires_at = clock::wall().plus(LEASE);
        Ok(self
            .accounts()
            .write_files(move |store| store.append(id, offset, &chunk, expires_at).map(|()| chunk))
            .await?)
    }

    /// Checks each SHA-256 digest that the client has sent (RFC 9530).
    fn verify(&self, hash: FileHash) -> Result<(), Refusal> {
        let actual = format!(":{}:", BASE64.encode(&hash.0));
        let values = ["content-digest", "repr-digest"].into_iter().flat_map(|name| self.request.get_all(name));
        let members = values.flat_map(|value| value.to_str().unwrap_or_default().split([',', ';']));
        if members.filter_map(|member| member.trim().strip_prefix("sha-256=")).all(|stated| stated == actual) {
            return Ok(());
        }
        let message = "the upload does not match its SHA-256 digest: send the file again";
        Err(Refusal::new(StatusCode::BAD_REQUEST, message))
    }

    /// Reads an image back from the store, so that the uploads that wait for the decoder hold no memory.
    async fn inspect(&self, manifest: &Manifest) -> Result<Option<Picture>, Refusal> {
        let size = manifest.original.size;
        if size > picture::MAX_FILE_BYTES {
            return Ok(None);
        }
        let read = |length| {
            // A buffer that grows would briefly take twice the memory.
            let buffer = Vec::with_capacity(usize::try_from(length).unwrap_or_default());
            download::read(self.accounts().clone(), self.id, Variant::Original, 0..length, self.transfer.clone())
                .try_fold(buffer, |mut buffer, chunk| {
                    buffer.extend_from_slice(&chunk);
                    future::ok(buffer)
                })
        };
        let Some(format) = picture::format(&read(size.min(picture::SIGNATURE_BYTES)).await?) else { return Ok(None) };
        let _turn = self.site.services().files.decoder.lock().await;
        let data = read(size).await?;
        // A decoder may panic on malformed input.
        let rendered = spawn_blocking(move || picture::render(&data, format)).await.unwrap_or(Ok(None));
        rendered.map_err(|enormous| Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, enormous.to_string()))
    }
}

fn wrong_length(size: u64) -> Refusal {
    let message = format!("the upload does not have the announced size of {size} bytes: send the file again");
    Refusal::new(StatusCode::BAD_REQUEST, message)
}

fn interrupted(status: StatusCode, received: u64, size: u64) -> Refusal {
    Refusal::new(status, format!("the upload stopped after {received} of {size} bytes: send the file again"))
}
