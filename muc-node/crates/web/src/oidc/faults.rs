//! What has recently gone wrong with the company login, for the node's status.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The problems of the company login that the node's status reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginProblems {
    /// Why the provider is unusable.
    pub provider_failure: Option<String>,
    /// Why the last login failed, if the cause seems to be the configuration.
    pub refused_login: Option<String>,
    /// Why some users have none of their groups.
    pub missing_groups: Option<String>,
    /// Whether the provider rejects the refresh tokens of so many users that it is probably faulty.
    pub has_rejection_wave: bool,
    /// Whether anybody can register at the provider, and then log in.
    pub lacks_restriction: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// The last probe could not fetch the endpoints or the keys.
    Discovery,
    /// The provider does not accept the client's id or secret.
    Client,
    /// A login or a refresh failed, and not because of its user.
    Grant,
    /// A login failed in a way that points to the configuration. Any visitor can fake that, so it is only a warning.
    RefusedLogin,
    MissingGroups,
}

/// The last cause of each fault, and the time until which it is reported.
#[derive(Default)]
pub(super) struct Faults(Mutex<BTreeMap<Fault, (String, Instant)>>);

impl Faults {
    pub fn set(&self, fault: Fault, cause: String, memory: Duration) {
        self.lock().insert(fault, (cause, Instant::now() + memory));
    }

    pub fn clear(&self, fault: Fault) {
        self.lock().remove(&fault);
    }

    pub fn get(&self, fault: Fault) -> Option<String> {
        self.lock().get(&fault).filter(|(_, until)| Instant::now() < *until).map(|(cause, _)| cause.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Fault, (String, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
