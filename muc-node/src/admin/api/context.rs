//! Gives the handlers of the administration API access to the event loop, the store and the other nodes.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::timeout;
use warren_admin::{Domains, Error, ErrorKind};
use warren_store::{Reader, StoreError};

use super::members::Members;
use super::readers::ReaderPool;
use crate::accounts::Accounts;
use crate::admin::health::Health;
use crate::control::Control;
use crate::driver::Driver;
use crate::inspect::store_error;
use crate::store::StoreUrl;

/// The time that the event loop has to run a job. A healthy loop needs milliseconds.
const EVENT_LOOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that all calls and tasks on this node share.
pub(crate) struct Context {
    name: String,
    /// The room domain. It is set once the event loop has started.
    domain: OnceLock<Box<str>>,
    accounts: OnceLock<Accounts>,
    health: Arc<Health>,
    control: Control,
    store: StoreUrl,
    store_location: String,
    manifests: Option<PathBuf>,
    readers: ReaderPool,
    members: Members,
    runtime: Handle,
}

impl Context {
    pub(super) fn new(
        name: &str,
        store: StoreUrl,
        manifests: Option<PathBuf>,
        health: Arc<Health>,
        control: Control,
        runtime: Handle,
    ) -> Self {
        Self {
            name: name.to_owned(),
            domain: OnceLock::new(),
            accounts: OnceLock::new(),
            health,
            control,
            readers: ReaderPool::new(store.clone()),
            store_location: store.location(),
            store,
            manifests,
            members: Members::default(),
            runtime,
        }
    }

    /// This node's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The room domain. Fails until the node has a MucService and has started its event loop.
    pub fn domain(&self) -> Result<&str, Error> {
        self.domain.get().map(AsRef::as_ref).ok_or_else(|| self.not_running())
    }

    /// The domains of the rooms and of the direct users. Fails when [`Self::domain`] does.
    pub async fn domains(&self) -> Result<Domains, Error> {
        self.on_loop(|driver| {
            let node = driver.node();
            let clients = node.registry().service(node.domain()).and_then(|service| service.clients.as_ref());
            Domains { rooms: node.domain().to_owned(), users: clients.map(|clients| clients.domain.to_string()) }
        })
        .await
    }

    /// The accounts of the direct users. Fails when [`Self::domain`] does.
    pub fn accounts(&self) -> Result<&Accounts, Error> {
        self.accounts.get().ok_or_else(|| self.not_running())
    }

    fn not_running(&self) -> Error {
        let message = format!(
            "the node {} is starting or has no MucService yet: the command `status` shows the reason",
            self.name
        );
        Error::new(ErrorKind::Unavailable, message)
    }

    pub(super) fn set_accounts(&self, accounts: Accounts) {
        self.accounts.get_or_init(|| accounts);
    }

    pub(super) fn set_domain(&self, domain: &str) {
        self.domain.get_or_init(|| domain.into());
    }

    pub fn health(&self) -> &Arc<Health> {
        &self.health
    }

    /// The channel to the event loop.
    pub fn control(&self) -> &Control {
        &self.control
    }

    pub fn store(&self) -> &StoreUrl {
        &self.store
    }

    /// See [`StoreUrl::location`].
    pub fn store_location(&self) -> &str {
        &self.store_location
    }

    /// The absolute path of `--manifests`.
    pub(super) fn manifests(&self) -> Option<&Path> {
        self.manifests.as_deref()
    }

    pub(super) fn readers(&self) -> &ReaderPool {
        &self.readers
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    /// The runtime of the `api` thread.
    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Runs `job` on the event loop, which handles no stanzas meanwhile.
    pub async fn on_loop<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.domain()?;
        let problem = match timeout(EVENT_LOOP_TIMEOUT, self.control().run(job)).await {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(_)) => "is shutting down",
            Err(_) => "is overloaded, or its event loop hangs",
        };
        Err(Error::new(ErrorKind::Unavailable, format!("the node {} {problem}: try again", self.name)))
    }

    /// Runs blocking store queries on another thread. They use the API's own connections, so they do not delay the
    /// rooms.
    pub async fn read<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut dyn Reader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Error> {
        self.readers.run(job).await?.map_err(store_error)
    }
}
