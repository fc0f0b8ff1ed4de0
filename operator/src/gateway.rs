//! The gateway, through which `kubectl warren` reaches the nodes. Every replica of the operator runs one.
//!
//! ```text
//! plugin ── POST /call ──▶ API server (service proxy) ──▶ gateway
//!        ◀───────────────── challenge: a random name ────
//!        ── AdminTicket ─▶ API server (admission policy) ─▶ gateway ── access review ─▶ API server
//!        ◀───────────────── replies ─────────────────────           ◀── mutual TLS ──▶ node
//! ```
//!
//! The service proxy does not tell the gateway who the caller is. The caller therefore proves its identity by creating
//! an AdminTicket that contains its user name. An admission policy rejects a ticket that names any other user. See
//! docs/internals/design/0009-kubectl-access.md.

mod access;
mod call;
pub mod client;
mod limit;
mod listener;
mod protocol;
mod sessions;
mod status;
mod ticket;

use std::net::SocketAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use kube::api::ListParams;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, Client};
use warren_admin::{Error, ErrorKind};
use warren_crds::MucService;

use self::limit::RunningCalls;
use self::sessions::Sessions;
use self::ticket::Tickets;
use crate::build::ServiceKey;
use crate::dereference::Pem;
use crate::nodes::Nodes;
use crate::pods::{Security, endpoints};
use crate::stores::Stores;
use crate::workload::certificate_name;

/// The state that all calls share.
pub struct Gateway {
    client: Client,
    stores: Stores,
    /// The watched namespaces. Empty means all.
    namespaces: Vec<String>,
    /// Whether the gateway may call nodes without TLS if their service has no certificate. This works only on loopback.
    plaintext: bool,
    tickets: Tickets,
    sessions: Sessions,
    calls: RunningCalls,
}

impl Gateway {
    /// Creates a gateway for the MucServices in `stores`.
    pub fn new(client: Client, stores: Stores, namespaces: Vec<String>, plaintext: bool) -> Self {
        let tickets = Tickets::new(client.clone());
        let calls = RunningCalls::default();
        Self { client, stores, namespaces, plaintext, tickets, sessions: Sessions::default(), calls }
    }

    /// Starts serving in background tasks, and returns the bound address.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub fn start(self, addr: SocketAddr) -> anyhow::Result<SocketAddr> {
        let gateway = Arc::new(self);
        let bound = listener::start(addr, gateway.clone())?;
        tokio::spawn(async move { gateway.tickets.delete_abandoned(&gateway.namespaces).await });
        Ok(bound)
    }

    fn watches(&self, namespace: &str) -> bool {
        self.namespaces.is_empty() || self.namespaces.iter().any(|watched| watched == namespace)
    }

    fn service(&self, (namespace, name): &ServiceKey) -> Result<MucService, Error> {
        let cached = self.stores.services.get(&ObjectRef::new(name).within(namespace));
        cached.and_then(|parsed| parsed.0.as_ref().ok().cloned()).ok_or_else(|| {
            let remedy = format!("`kubectl get mucservices -n {namespace}` lists them");
            Error::new(ErrorKind::NotFound, format!("there is no valid MucService {namespace}/{name}; {remedy}"))
        })
    }

    async fn nodes(&self, key: &ServiceKey, service: &MucService) -> Result<Nodes, Error> {
        let security = match certificate_name(service) {
            Some(secret) => Security::Mutual(self.read_certificate(&key.0, &secret).await?),
            None if self.plaintext => Security::Plain,
            None => {
                let message = "the operator has no certificate for the nodes; set spec.tls in the MucService";
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
        };
        let slices = self.stores.slices.state();
        Ok(Nodes::new(key.clone(), &endpoints(slices.iter().map(|slice| &**slice), key), security))
    }

    /// Reads the Secret from the API server. A cache is not available on every replica, because only the leader watches
    /// Secrets.
    async fn read_certificate(&self, namespace: &str, name: &str) -> Result<Pem, Error> {
        // The operator may list a Secret by name, but has no permission to get it.
        let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
        let secrets = Api::<Secret>::namespaced(self.client.clone(), namespace).list(&by_name).await;
        let secrets = secrets.map_err(|error| api_error(&format!("read the Secret {name}"), &error))?;
        secrets.items.first().and_then(Pem::from_secret).ok_or_else(|| {
            let message = format!(
                "there is no Secret {namespace}/{name} with tls.crt, tls.key and ca.crt; see the status of the MucService"
            );
            Error::new(ErrorKind::Unavailable, message)
        })
    }
}

/// Whether `text` can be the name of a namespace or a Service.
pub(crate) fn is_dns_label(text: &str) -> bool {
    (1..=63).contains(&text.len()) && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Converts the failure of one of the operator's own requests to the API server.
fn api_error(action: &str, error: &kube::Error) -> Error {
    let message = match error {
        kube::Error::Api(status) if status.is_forbidden() => {
            format!("the operator may not {action}: {}; apply this release's operator/yaml/rbac.yaml", status.message)
        }
        kube::Error::Api(status) => format!("the operator cannot {action}: {}", status.message),
        error => format!("the operator cannot {action}: {error}"),
    };
    Error::new(ErrorKind::Unavailable, message)
}
