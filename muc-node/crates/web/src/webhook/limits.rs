//! A node's limits on the rate, the memory and the concurrency of posts.
//!
//! Only a post's body shows whether it pages, so all large bodies share the memory for reading. After that, each kind of
//! post waits in its own lane, and a flood of one kind neither delays nor displaces another.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use axum::http::StatusCode;
use jid::BareJid;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::spawn_blocking;
use warren_model::gcra::{Keyed, Rate};
use warren_node::admin::Report;

use super::payload::Message;
use crate::response::Refusal;

/// A connection may buffer this much anyway, so such a body needs no permit.
const MAX_SMALL_BODY_BYTES: u32 = 64 << 10;
/// The limit for all larger bodies. It must not be below the maximum of `webhookBodyBytes`.
const MAX_BUFFERED_BYTES: usize = 16 << 20;
/// The limit for the posts that wait in the lane of warnings, and for those in the lane of plain posts.
const MAX_WAITING_BYTES: u32 = 32 << 20;
/// The limit for each lane. Together they leave some of the node's capacity for room commands to the administrators.
const MAX_CONCURRENT_POSTS: u32 = 48;
/// A post counts once more for each this many bytes, because it is copied on its way to the room.
const BYTES_PER_SLOT: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Limits {
    rates: Mutex<Keyed<(BareJid, String)>>,
    buffered_bytes: Semaphore,
    large_parse: Arc<tokio::sync::Mutex<()>>,
    paging_slots: Semaphore,
    warnings: Lane,
    plain: Lane,
}

#[derive(Debug)]
struct Lane {
    waiting_bytes: Semaphore,
    slots: Semaphore,
}

/// The memory for a body.
pub(super) struct Buffer<'a>(SemaphorePermit<'a>);

impl Buffer<'_> {
    /// Releases the memory that a body of unknown length has not needed.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        drop(self.0.split(self.0.num_permits().saturating_sub(bytes)));
    }
}

/// The right to pass a post to its room.
pub(super) struct Turn<'a> {
    _memory: SemaphorePermit<'a>,
    _slots: SemaphorePermit<'a>,
}

impl Default for Limits {
    fn default() -> Self {
        let slots = || Semaphore::new(MAX_CONCURRENT_POSTS as usize);
        let lane = || Lane { waiting_bytes: Semaphore::new(MAX_WAITING_BYTES as usize), slots: slots() };
        Self {
            rates: Mutex::default(),
            buffered_bytes: Semaphore::new(MAX_BUFFERED_BYTES),
            large_parse: Arc::default(),
            paging_slots: slots(),
            warnings: lane(),
            plain: lane(),
        }
    }
}

impl Limits {
    pub(super) fn charge(&self, webhook: &(BareJid, String), per_minute: u32, now: Duration) -> Result<(), Refusal> {
        let rate = Rate::per_minute(per_minute.into());
        let mut rates = self.rates.lock().unwrap_or_else(PoisonError::into_inner);
        let wait = rates.get(webhook).fits_at(1, rate).saturating_sub(now);
        if !wait.is_zero() {
            let message = format!("this webhook may post {per_minute} messages a minute: try again later");
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, message).retry_after(wait));
        }
        rates.update(webhook, now, |limiter| limiter.charge(1, rate, now));
        Ok(())
    }

    pub(super) async fn wait_for_buffer(&self, bytes: u32) -> Result<Buffer<'_>, Refusal> {
        // A request for no permits does not queue.
        Ok(Buffer(acquire(&self.buffered_bytes, if bytes > MAX_SMALL_BODY_BYTES { bytes } else { 0 }).await?))
    }

    /// Parses one large body at a time, because that takes several times its size. The listener's threads stay free.
    pub(super) async fn parse<T: Send + 'static>(
        &self,
        bytes: usize,
        parse: impl FnOnce() -> T + Send + 'static,
    ) -> anyhow::Result<T> {
        if bytes <= MAX_SMALL_BODY_BYTES as usize {
            return Ok(parse());
        }
        // The guard returns with the result, so that the next body finds the same thread idle and reuses its memory.
        let guard = self.large_parse.clone().lock_owned().await;
        let (result, _guard) = spawn_blocking(|| (parse(), guard)).await.context("cannot parse a webhook's body")?;
        Ok(result)
    }

    /// A post that pages is never refused, and keeps its buffer to bound the memory. Any other releases it, so that
    /// further bodies can be read while it waits.
    pub(super) async fn wait_for_turn<'a>(
        &'a self,
        message: &Message,
        buffer: Buffer<'a>,
    ) -> Result<Turn<'a>, Refusal> {
        let bytes = size(message);
        let slots = u32::try_from(1 + bytes / BYTES_PER_SLOT).unwrap_or(u32::MAX).min(MAX_CONCURRENT_POSTS);
        if message.is_pressing {
            return Ok(Turn { _memory: buffer.0, _slots: acquire(&self.paging_slots, slots).await? });
        }
        drop(buffer);
        let lane = if message.notification.is_some() { &self.warnings } else { &self.plain };
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(MAX_WAITING_BYTES);
        let memory = lane.waiting_bytes.try_acquire_many(bytes).map_err(|_| {
            let message = "too many posts are waiting for their rooms, and this one was not stored: try again later";
            Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message)
        })?;
        Ok(Turn { _memory: memory, _slots: acquire(&lane.slots, slots).await? })
    }
}

async fn acquire(semaphore: &Semaphore, permits: u32) -> anyhow::Result<SemaphorePermit<'_>> {
    semaphore.acquire_many(permits).await.context("the webhooks have stopped")
}

/// The approximate memory use in bytes.
fn size(message: &Message) -> usize {
    let reports = message.notification.iter().flat_map(|notification| &notification.alerts);
    let size =
        |report: &Report| size_of::<Report>() + report.name.len() + report.summary.len() + report.addressing.len();
    message.text.len() + reports.map(size).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use warren_model::UrgentPosts;

    use super::*;
    use crate::webhook::payload::to_message;

    #[test]
    fn each_webhook_has_its_own_rate_limit() {
        let (limits, now) = (Limits::default(), Duration::from_secs(1000));
        let webhook = |name: &str| (BareJid::new("ops@rooms.example.org").unwrap(), name.to_owned());
        let allowed = |name, now| limits.charge(&webhook(name), 2, now).is_ok();
        assert_eq!(["ci", "ci", "ci", "alerts"].map(|name| allowed(name, now)), [true, true, false, true]);
        assert!(allowed("ci", now + Duration::from_secs(30)));
    }

    /// Returns `None` if the post has to wait.
    fn turn<'a>(limits: &'a Limits, body: &str, bytes: u32) -> Option<Turn<'a>> {
        let critical = UrgentPosts::Severities(["critical".to_owned()].into());
        let message = to_message("", body.as_bytes(), Some(&critical)).unwrap();
        let buffer = limits.wait_for_buffer(bytes).now_or_never()?.unwrap();
        limits.wait_for_turn(&message, buffer).now_or_never().map(Result::unwrap)
    }

    #[test]
    fn critical_alert_and_its_resolution_pass_full_lanes_of_warnings_and_plain_posts() {
        let limits = Limits::default();
        let alert = |status, severity| {
            format!(r#"{{"alerts":[{{"status":"{status}","labels":{{"severity":"{severity}"}}}}]}}"#)
        };
        let mut running = Vec::new();
        for body in ["hi".to_owned(), alert("firing", "warning")] {
            running.extend((0..MAX_CONCURRENT_POSTS).map(|_| turn(&limits, &body, 4 << 20).unwrap()));
            assert!(turn(&limits, &body, 100).is_none());
        }
        for status in ["firing", "resolved"] {
            assert!(turn(&limits, &alert(status, "critical"), 16 << 20).is_some());
        }
    }

    #[test]
    fn short_body_of_unknown_length_releases_its_memory() {
        let limits = Limits::default();
        let mut buffer = limits.wait_for_buffer(16 << 20).now_or_never().unwrap().unwrap();
        buffer.shrink_to(100);
        assert!(limits.wait_for_buffer(15 << 20).now_or_never().is_some());
    }

    #[test]
    fn small_body_passes_large_ones_that_wait_for_memory() {
        let limits = Limits::default();
        let _reading = limits.wait_for_buffer(16 << 20).now_or_never().unwrap().unwrap();
        let mut waiting = Box::pin(limits.wait_for_buffer(4 << 20));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(limits.wait_for_buffer(MAX_SMALL_BODY_BYTES).now_or_never().is_some());
    }
}
