//! The problems of the HTTP and HTTPS listeners, and of the company login.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::lock;
use super::problems::{Finding, Reason};

/// What the web threads have last observed.
#[derive(Debug, Default)]
pub(crate) struct WebObservations {
    /// Why a listener is not open, by its protocol.
    listeners: Mutex<BTreeMap<&'static str, Option<String>>>,
    provider: Mutex<Option<String>>,
}

impl WebObservations {
    pub fn set_listener_error(&self, protocol: &'static str, error: Option<String>) {
        lock(&self.listeners).insert(protocol, error);
    }

    pub fn set_provider_error(&self, error: Option<String>) {
        *lock(&self.provider) = error;
    }

    /// Forgets all errors, after the listeners were turned off.
    pub fn clear(&self) {
        lock(&self.listeners).clear();
        self.set_provider_error(None);
    }

    pub(super) fn diagnose(&self, findings: &mut Vec<Finding>) {
        let remedy = "Stop the program that uses the port, or change --http or --https.";
        findings.extend(lock(&self.listeners).iter().filter_map(|(protocol, error)| {
            Some(Finding::error(Reason::WebListenerDown, protocol, error.as_ref()?, remedy))
        }));
        findings.extend(lock(&self.provider).as_ref().map(|error| {
            Finding::error(
                Reason::LoginProviderFailing,
                "oidc",
                format!("company logins fail, and existing ones end after outageGrace: {error}"),
                "Check that the node can reach the provider, and that spec.clients.oidc matches the provider's client.",
            )
        }));
    }
}
