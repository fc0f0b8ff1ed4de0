//! Requests to the API server. Only the leader may write. Each write has a timeout and is counted in the metrics, and
//! status writes are also rate-limited.

mod recorders;

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::runtime::events::{Event, Recorder, Reporter};
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use self::recorders::Recorders;
use crate::NAME;
use crate::lease::Leadership;
use crate::metrics::Metrics;

/// The timeout of one request to the API server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A kind of object that belongs to a namespace.
pub trait Namespaced:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug + 'static
{
}
impl<K> Namespaced for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug + 'static
{
}

/// Sends a request with a timeout.
pub(crate) async fn send<T>(request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, WriteError> {
    Ok(timeout(REQUEST_TIMEOUT, request).await.map_err(|_| WriteError::Timeout)??)
}

/// The reason why a request failed or was not sent.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// This process does not hold the Lease.
    #[error("this process is no longer the leader")]
    NotLeader,
    /// The request timed out.
    #[error("the API server did not respond within 10 s")]
    Timeout,
    /// An object of that name has another owner, so nothing was written.
    #[error("the object has another owner")]
    Foreign,
    /// Issuing a certificate failed, so nothing was written.
    #[error("cannot issue a certificate: {0}")]
    Certificate(String),
    /// Generating a token failed, so nothing was written.
    #[error("cannot generate a token: {0}")]
    Random(getrandom::Error),
    /// An error from the API server or the client.
    #[error(transparent)]
    Kube(#[from] kube::Error),
}

impl WriteError {
    /// Returns a message for users: the API server's own message if there is one, without the client's wrapping.
    pub fn user_message(&self) -> String {
        match self {
            Self::Kube(kube::Error::Api(status)) if !status.message.is_empty() => status.message.clone(),
            error => error.to_string(),
        }
    }

    /// Whether the write conflicted with a concurrent one.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Kube(kube::Error::Api(status)) if status.is_conflict() || status.is_already_exists())
    }

    /// Whether the operator lacks permission for the request.
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::Kube(kube::Error::Api(status)) if status.is_forbidden())
    }

    /// Whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Kube(kube::Error::Api(status)) if status.is_not_found())
    }
}

/// A token bucket that limits the rate of status writes.
#[derive(Debug)]
struct TokenBucket {
    /// The time at which the bucket will be full again, if no further token is taken.
    full_at: Instant,
    refill_interval: Duration,
    burst: u32,
}

impl TokenBucket {
    /// Takes one token and returns the earliest time at which the write may be sent.
    fn take(&mut self, now: Instant) -> Instant {
        let burst_window = self.refill_interval * self.burst;
        let next = self.full_at.max(now) + self.refill_interval;
        self.full_at = next;
        // A write waits only if more than `burst` tokens have been taken and not yet refilled.
        next.checked_sub(burst_window).map_or(now, |at| at.max(now))
    }
}

/// The client through which the operator writes to the API server.
pub struct Writer {
    client: Client,
    leadership: Leadership,
    metrics: Metrics,
    status_limiter: Mutex<TokenBucket>,
    status_rate: u32,
    reporter: Reporter,
    recorders: Mutex<Recorders<Recorder>>,
}

impl Writer {
    /// Creates a writer that allows `rate` status writes per second, with a burst of ten times that.
    pub fn new(client: Client, leadership: Leadership, metrics: Metrics, rate: u32, instance: String) -> Self {
        let rate = rate.max(1);
        let bucket = TokenBucket {
            full_at: Instant::now(),
            refill_interval: Duration::from_secs(1) / rate,
            burst: rate.saturating_mul(10),
        };
        let reporter = Reporter { controller: NAME.to_owned(), instance: Some(instance) };
        let recorders = Mutex::new(Recorders::new(Instant::now()));
        Self { client, leadership, metrics, status_limiter: Mutex::new(bucket), status_rate: rate, reporter, recorders }
    }

    /// The maximum number of status writes per second.
    pub fn status_rate(&self) -> u32 {
        self.status_rate
    }

    /// Frees the memory of old Events. The main loop calls this periodically.
    pub async fn prune_events(&self) {
        self.recorders.lock().await.prune(Instant::now());
    }

    /// The underlying client, for reads.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Sends `write` with a timeout if this process is the leader. `what` is its label in the metrics.
    pub(crate) async fn send_as_leader<T>(
        &self,
        what: &'static str,
        write: impl Future<Output = Result<T, kube::Error>>,
    ) -> Result<T, WriteError> {
        if !self.leadership.is_leader() {
            return Err(WriteError::NotLeader);
        }
        self.metrics.record_write(what);
        send(write).await
    }

    fn api<K: Namespaced>(&self, namespace: &str) -> Api<K> {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// Waits until the rate limit permits another write of a status.
    pub(crate) async fn await_status_turn(&self) {
        let allowed_at = self.status_limiter.lock().await.take(Instant::now());
        sleep_until(allowed_at).await;
    }

    /// Replaces the status of an object and returns its new resource version.
    pub async fn apply_status<K: Namespaced, S: Serialize + Sync>(
        &self,
        namespace: &str,
        name: &str,
        status: &S,
    ) -> Result<Option<String>, WriteError> {
        self.await_status_turn().await;
        let body = json!({"apiVersion": K::api_version(&()), "kind": K::kind(&()), "metadata": {"name": name}, "status": status});
        let api: Api<kube::core::PartialObjectMeta<K>> = Api::namespaced(self.client.clone(), namespace);
        let parameters = PatchParams::apply(NAME).force();
        let patch = Patch::Apply(&body);
        let patched = self.send_as_leader("status", api.patch_status(name, &parameters, &patch)).await?;
        Ok(patched.metadata.resource_version)
    }

    /// Creates or updates a child object (one that a MucService owns) with server-side apply. Fields that `body` omits
    /// and that other managers own are left unchanged.
    pub async fn apply_child<K: Namespaced>(&self, namespace: &str, name: &str, body: &Value) -> Result<K, WriteError> {
        let api: Api<K> = self.api(namespace);
        self.send_as_leader("child", api.patch(name, &PatchParams::apply(NAME).force(), &Patch::Apply(body))).await
    }

    /// Changes a child object with a JSON merge patch.
    pub async fn patch_child<K: Namespaced>(
        &self,
        namespace: &str,
        name: &str,
        patch: &Value,
    ) -> Result<(), WriteError> {
        let parameters = PatchParams { field_manager: Some(NAME.to_owned()), ..PatchParams::default() };
        self.send_as_leader("child", self.api::<K>(namespace).patch(name, &parameters, &Patch::Merge(patch))).await?;
        Ok(())
    }

    /// Creates a child object.
    ///
    /// # Errors
    /// [`WriteError`]. If the object already exists, [`WriteError::is_conflict`] is true.
    pub async fn create<K: Namespaced + Serialize>(&self, namespace: &str, object: &K) -> Result<(), WriteError> {
        let parameters = PostParams { field_manager: Some(NAME.to_owned()), ..PostParams::default() };
        self.send_as_leader("child", self.api::<K>(namespace).create(&parameters, object)).await?;
        Ok(())
    }

    /// Lists the metadata of the objects that `parameters` select.
    pub async fn list_metadata<K: Namespaced>(
        &self,
        namespace: &str,
        parameters: &ListParams,
    ) -> Result<Vec<ObjectMeta>, WriteError> {
        let list = send(self.api::<K>(namespace).list_metadata(parameters)).await?;
        Ok(list.into_iter().map(|object| object.metadata).collect())
    }

    /// Deletes a child object. Succeeds if the object does not exist.
    pub async fn delete<K: Namespaced>(&self, namespace: &str, name: &str) -> Result<(), WriteError> {
        let api: Api<K> = self.api(namespace);
        match self.send_as_leader("child", api.delete(name, &DeleteParams::background())).await {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }

    /// Reads a child object from the API server, bypassing the cache.
    pub async fn read<K: Namespaced>(&self, namespace: &str, name: &str) -> Result<Option<K>, WriteError> {
        send(self.api::<K>(namespace).get_opt(name)).await
    }

    /// Reads an object's metadata, bypassing the cache. Returns `None` only if the API server confirms that the object
    /// does not exist.
    ///
    /// # Errors
    /// [`WriteError`]. After an error, it is unknown whether the object exists.
    pub async fn metadata<K: Namespaced>(&self, namespace: &str, name: &str) -> Result<Option<ObjectMeta>, WriteError> {
        match send(self.api::<K>(namespace).get_metadata(name)).await {
            Ok(object) => Ok(Some(object.metadata)),
            // Check the reason instead of the status code. The code is also 404 if the API server does not serve this
            // kind at all, which does not prove that the object was deleted.
            Err(WriteError::Kube(kube::Error::Api(status))) if status.reason == "NotFound" => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Publishes an Event. A failure is only logged, because Events are informational.
    pub async fn publish_event(&self, event: Event, about: &k8s_openapi::api::core::v1::ObjectReference) {
        let create = || Recorder::new(self.client.clone(), self.reporter.clone());
        let recorder = self.recorders.lock().await.get(about.uid.as_deref().unwrap_or_default(), create);
        if let Err(error) = self.send_as_leader("event", recorder.publish(&event, about)).await {
            tracing::warn!(%error, reason = event.reason, "cannot publish an Event");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_bucket_allows_a_burst_then_limits_the_rate() {
        let start = Instant::now();
        let mut bucket = TokenBucket { full_at: start, refill_interval: Duration::from_millis(50), burst: 200 };
        let waits: Vec<_> = (0..400).map(|_| bucket.take(start) - start).collect();
        assert!(waits[..200].iter().all(Duration::is_zero));
        assert_eq!(waits[399], Duration::from_secs(10));
        // The bucket refills while it is idle.
        let later = start + Duration::from_mins(1);
        assert_eq!(bucket.take(later), later);
    }
}
