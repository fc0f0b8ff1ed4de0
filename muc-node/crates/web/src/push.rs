//! Posts notifications to Web Push services and to ntfy (`docs/notifications.md`).
//!
//! Endpoints, topics and tokens are secrets. Errors therefore name only the service, and never quote a response.

mod content;
mod encryption;
mod metrics;
mod queue;
mod service;
mod transport;
mod vapid;

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use warren_accounts::{Error, Receipt};
use warren_model::notification::Notification;
use warren_model::push::{Push, Target};

pub(super) use self::metrics::PushMetrics;
use self::queue::{Job, Queues, SILENCE_TIMEOUT};
use self::service::Service;
pub(super) use self::service::check;
use self::transport::{Failure, Transport};
use self::vapid::VapidKey;
use crate::WebMetrics;
use crate::site::Website;

/// How often retries are started and the status is updated.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// After this time in the queue, the accounts check a notification again.
const RECHECK_AGE: Duration = Duration::from_secs(1);

/// Queues notifications, which the listeners' threads then post. Clones share the queues.
#[derive(Clone)]
pub struct PushSender(Arc<Shared>);

struct Shared {
    queues: Mutex<Queues>,
    enqueued: Notify,
    metrics: PushMetrics,
    transport: Mutex<Arc<Transport>>,
}

impl PushSender {
    /// The sender accepts notifications even before the listeners have started.
    pub fn new(metrics: &WebMetrics) -> Self {
        let queues = Mutex::new(Queues::new(metrics.push.clone()));
        Self(Arc::new(Shared {
            queues,
            enqueued: Notify::new(),
            metrics: metrics.push.clone(),
            transport: Mutex::default(),
        }))
    }

    /// Never blocks. A notification that does not fit is dropped and counted. A page stays due in its room.
    pub fn enqueue(&self, push: Push, receipt: Option<Receipt>) {
        self.queues().add(push, receipt, Instant::now());
        self.0.enqueued.notify_one();
    }

    /// Counts a message whose recipients the accounts could not look up.
    pub fn count_dropped(&self) {
        self.0.metrics.unrouted().inc();
    }

    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.0.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the transport for the settings of `site`. A change of them ends the reported failures.
    fn configure(&self, site: &Website) -> Arc<Transport> {
        let config = &site.clients().notifications;
        let mut transport = self.0.transport.lock().unwrap_or_else(PoisonError::into_inner);
        if transport.config() != config {
            *transport = Arc::new(Transport::new(config.clone()));
            self.queues().clear_failures();
        }
        transport.clone()
    }
}

/// Posts the queued notifications. All requests share this task, so a burst cannot occupy every thread with encryption.
pub(super) async fn run(sites: watch::Receiver<Arc<Website>>) {
    let sender = sites.borrow().services().push.clone();
    sender.queues().reset_running();
    let mut running = FuturesUnordered::new();
    let mut ticks = interval(TICK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let due = sender.queues().start_due(Instant::now());
        running.extend(due.into_iter().map(|job| attempt(&sites, job)));
        tokio::select! {
            () = sender.0.enqueued.notified() => {}
            Some(()) = running.next() => {}
            _ = ticks.tick() => {
                let site = sites.borrow().clone();
                sender.configure(&site);
                sender.queues().evict(Instant::now());
                site.services().host.set_push_failures(sender.queues().failures(Instant::now()));
            }
        }
    }
}

async fn attempt(sites: &watch::Receiver<Arc<Website>>, job: Job) {
    let sender = sites.borrow().services().push.clone();
    let push = job.push.clone();
    let mut request = pin!(post_if_current(sites, &push, job.queued_at));
    let early_result = timeout(SILENCE_TIMEOUT, &mut request).await;
    let result = match early_result {
        Ok(result) => result,
        Err(_) if sender.queues().should_abandon(&job) => {
            let service = Service::of(&push.target);
            let failure = Failure::Unavailable(format!("{service} does not respond"), Duration::ZERO);
            sender.queues().finish(job, &Err(failure), Instant::now());
            // A late response shows that the service is only slow, so the retry will wait for its own.
            if request.await.is_ok() {
                sender.queues().observe_late_success(service, &push.account, Instant::now());
            }
            return;
        }
        Err(_) => request.await,
    };
    sender.queues().finish(job, &result, Instant::now());
}

async fn post_if_current(
    sites: &watch::Receiver<Arc<Website>>,
    push: &Push,
    queued_at: Instant,
) -> Result<(), Failure> {
    let accounts = sites.borrow().services().accounts.clone();
    let is_current = if queued_at.elapsed() < RECHECK_AGE { Ok(true) } else { accounts.is_push_current(push).await };
    let site = sites.borrow().clone();
    match is_current {
        Ok(true) => post(&site, &push.account, &push.target, Some(&push.notification)).await,
        Ok(false) => Err(Failure::Obsolete),
        Err(error) => Err(Failure::Unavailable(error.to_string(), Duration::ZERO)),
    }
}

/// Posts `notification`, or else a test.
async fn post(
    site: &Website,
    account: &str,
    target: &Target,
    notification: Option<&Notification>,
) -> Result<(), Failure> {
    let services = site.services();
    let result = services.push.configure(site).post(site, account, target, notification).await;
    if result == Err(Failure::Gone)
        && let Err(error) = services.accounts.remove_push_target(account, target).await
    {
        tracing::warn!(%error, "cannot delete an expired push subscription");
    }
    result
}

/// Posts a test notification once, without queueing it. The error is fit to show to the user.
pub(super) async fn send_test(site: &Website, account: &str, target: &Target) -> Result<(), String> {
    let result = post(site, account, target, None).await;
    site.services().push.queues().observe(Service::of(target), account, &result, Instant::now());
    result.map_err(|failure| failure.to_string())
}

/// The `applicationServerKey` with which browsers subscribe, in base64url.
pub(super) async fn public_key(site: &Website) -> Result<String, Error> {
    let key = VapidKey::derive(&site.services().accounts.site_key().await?);
    Ok(key.map_err(|error| Error::Unavailable(format!("cannot derive the key for Web Push: {error}")))?.public)
}
