//! One site of a scenario test: a `muc-node` process that is connected to a mock XMPP server. Its configuration is
//! written to its database before it starts.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use warren_model::config::{ComponentConfig, Transport};
use warren_model::{Body, Generation, Object, ObjectKind, ObjectName, ServiceConfig, ServiceTimers, UnixMs, WriteId};
use warren_store::{Backend, Incarnation, Options, Sqlite, Work};

use crate::acceptor::{Acceptor, Link};
use crate::node::{NodeProcess, Serve, sqlite};
use crate::story::SiteDecl;

/// The time allowed from process start to a completed component handshake. It is generous because of busy machines.
const READY_TIMEOUT: Duration = Duration::from_secs(20);
const SECRET: &str = "secret";

/// A running site.
pub(super) struct Site {
    pub(super) domain: String,
    pub(super) link: Link,
    node: NodeProcess,
    _acceptor: Acceptor,
}

impl Site {
    /// Starts the site's process and waits for its component handshake.
    pub(super) async fn start(decl: &SiteDecl, dir: &Path) -> Result<Self> {
        let acceptor = Acceptor::bind(SECRET).await?;
        let store = dir.join(format!("{}.db", decl.name));
        populate_store(&store, decl, &component_transport(acceptor.addr()?))?;
        let node = Serve::new(&sqlite(&store)).text_log().flag("admin", "off").spawn();
        let link = acceptor.accept(READY_TIMEOUT).await;
        let link = link.with_context(|| format!("site {}\n{}", decl.name, node.report()))?;
        Ok(Self { domain: decl.domain.to_string(), link, node, _acceptor: acceptor })
    }

    pub(super) fn is_busy(&self) -> bool {
        self.node.is_busy()
    }

    /// The node's recent output, for failure messages.
    pub(super) fn report(&self) -> String {
        self.node.report()
    }
}

/// The transport configuration for connecting to the mock server at `addr`.
fn component_transport(addr: SocketAddr) -> Transport {
    let (host, port) = (addr.ip().to_string(), addr.port());
    Transport::Component(ComponentConfig { host, port, secret: SECRET.to_owned() })
}

/// Writes the configuration that a scenario declares for a site to the SQLite database `file`, as if the Kubernetes
/// operator had applied it.
pub fn populate_store(file: &Path, decl: &SiteDecl, transport: &Transport) -> Result<()> {
    let mut store = Sqlite::open(file, Options::default()).context("cannot open the site's store")?;
    let ownership = store.take_over(Incarnation(1), UnixMs(1))?;
    let works = configuration_writes(decl, transport);
    store.commit(ownership.lane, &works).map_err(|error| anyhow!("cannot populate the site's store: {error}"))?;
    Ok(())
}

/// Returns the database writes that store the site's MucService, FederationPeers and FederatedRooms. They work on both
/// SQLite and PostgreSQL.
pub fn configuration_writes(decl: &SiteDecl, transport: &Transport) -> Vec<Work> {
    let service = ServiceConfig {
        domain: decl.domain.clone(),
        home_domains: decl.home.clone(),
        transport: transport.clone(),
        timers: ServiceTimers::default(),
        // Rate limits are disabled because benchmarks send a whole crowd's traffic from one account.
        limits: decl.limits.without_rate_limits(),
        room_creation: decl.room_creation,
        retention: warren_model::Retention::default(),
        archive_disabled: false,
        unset: warren_model::Unset::default(),
        staff: decl.staff.clone(),
        maintenance_until: None,
        backup_max_age: None,
        tenants: None,
        equal_sites: None,
        display_name: None,
        recovery: None,
        identity: None,
        files: None,
        clients: None,
    };
    let mut bodies = vec![(ObjectKind::MucService, "service".to_owned(), Body::Service(service))];
    for peer in &decl.allow_list {
        let name = peer.config.domain.to_string();
        bodies.push((ObjectKind::FederationPeer, name, Body::Peer(peer.config.clone())));
    }
    for room in &decl.rooms {
        let mut config = room.config.clone();
        // This stands for `jidExposure: Real`.
        config.federation.get_or_insert_default();
        let body = Body::Room { jid: room.jid.clone(), config, destroy_on_delete: false };
        bodies.push((ObjectKind::FederatedRoom, room.jid.to_string(), body));
    }
    bodies
        .into_iter()
        .zip(1..)
        .map(|((kind, name, body), write_id)| {
            let object = Object {
                uid: format!("{}/{name}", kind.as_str()),
                name: ObjectName { kind, namespace: "story".to_owned(), name },
                generation: Generation(1),
                digest: String::new(),
                body,
            };
            Work::Object { write_id: WriteId(write_id), object: Box::new(object) }
        })
        .collect()
}
