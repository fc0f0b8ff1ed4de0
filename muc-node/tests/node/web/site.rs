//! A site as a browser sees it.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};

use anyhow::ensure;
use tokio::net::TcpStream;
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{SERVICE_FILE, Site};

use super::client::{Response, connect_session, http, submit};
use crate::common::{NodeProcess, retry};

pub const ROOM: &str = "ops@rooms.example.test";
pub const TOKEN: &str = "the/webhook+token==";

/// A site of one node, with the local account `ann`, and the webhook `alerts` in [`ROOM`].
pub struct WebSite {
    site: Site,
    pub addr: SocketAddr,
}

impl Deref for WebSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl DerefMut for WebSite {
    fn deref_mut(&mut self) -> &mut Site {
        &mut self.site
    }
}

impl WebSite {
    /// `clients` has further entries for the map `spec.clients`, in YAML's flow style. `PORT` stands for the HTTP port.
    pub async fn start(clients: &str, flags: &[&str]) -> Self {
        Self::start_with(None, clients, flags, "", &[]).await
    }

    /// The node has the default lease duration.
    pub async fn on_postgres(url: String, clients: &str) -> Self {
        Self::start_with(Some(url), clients, &["--ttl=6s"], "", &[]).await
    }

    /// `object` is a further manifest, and `env` has the node's environment variables.
    pub async fn start_with(
        store: Option<String>,
        clients: &str,
        flags: &[&str],
        object: &str,
        env: &[(&'static str, &str)],
    ) -> Self {
        let mut site = Site::empty("example.test").await;
        let addr = site.ports.http.addr();
        let clients = clients.replace("PORT", &addr.port().to_string());
        let manifests = format!(
            "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.example.test
  homeDomains: [example.test]
  clients: {{domain: example.test, accountsSecretRef: {{name: secrets, key: accounts}}, {clients}}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec:
  serviceRef: {{name: chat}}
  webhooks:
  - {{name: alerts, nick: Alertmanager, tokenSecretRef: {{name: secrets, key: token}}, urgentSeverities: [critical]}}
  - {{name: siren, tokenSecretRef: {{name: secrets, key: token}}, urgent: true}}
---
apiVersion: v1
kind: Secret
metadata: {{name: secrets}}
stringData: {{accounts: 'ann:correct-horse', token: '{TOKEN}'}}
---
{object}
"
        );
        site.write(SERVICE_FILE, &manifests);
        if let Some(store) = store {
            site.store = store;
        }
        "correct-horse".clone_into(&mut site.password);
        site.flags = flags.iter().copied().chain(["--c2s=off"]).map(str::to_owned).collect();
        site.env = env.iter().map(|(name, value)| (*name, value.into())).collect();
        site.start().await;
        await_ready(site.node(), addr).await;
        Self { site, addr }
    }

    /// A site whose public URL is its HTTP listener.
    pub async fn on_loopback(clients: &str) -> Self {
        Self::start(&format!("publicUrl: 'http://localhost:PORT', requireTls: false, {clients}"), &[]).await
    }

    /// Logs in as Ann, and returns the session cookie.
    pub async fn log_in(&self) -> String {
        submit(self.addr, "/login", "", "username=ann&password=correct-horse").await.cookie().to_owned()
    }

    /// Adds a local account with Ann's password, and returns a session cookie.
    pub async fn add_account(&self, name: &str) -> String {
        self.ok(&format!("account add {name}")).await;
        submit(self.addr, "/login", "", &format!("username={name}&password=correct-horse")).await.cookie().to_owned()
    }

    /// Requests a page with a session cookie.
    pub async fn get(&self, path: &str, cookie: &str) -> Response {
        http(self.addr, &format!("GET {path}"), &[("Cookie", cookie)], "").await
    }

    /// Ann, as an occupant of [`ROOM`].
    pub async fn occupant(&self) -> DirectClient {
        let mut ann = connect_session(self.addr, &self.log_in().await).await;
        ann.join(ROOM, "Ann").await.unwrap();
        ann
    }
}

pub async fn await_ready(node: &NodeProcess, addr: SocketAddr) {
    retry(async || {
        let is_ready =
            TcpStream::connect(addr).await.is_ok() && http(addr, "GET /healthz", &[], "").await.status == 200;
        ensure!(is_ready, "the node is not ready:\n{}", node.log());
        Ok(())
    })
    .await;
}
