//! A copy of the node state that only the event loop can access. The loop takes it periodically for the status.

use std::time::Duration;

use hyper::Uri;
use warren_model::conversation::is_conversation;
use warren_model::{Now, Transport};
use warren_node::Node;
use warren_node::monitor::Histogram;
use warren_room::command::Counts;

use super::domains::Domains;
use super::files::Quotas;
use super::peers::{self, PeerSample};
use super::problems::Finding;
use super::site_identity;
use crate::cluster::Cluster;
use crate::inspect::is_copy;
use crate::link::Link;
use crate::store::Store;

/// The state of the node at one moment.
#[derive(Debug, Default)]
pub(crate) struct Sample {
    /// The room domain. Empty if no MucService is applied.
    pub domain: String,
    pub uses_s2s: bool,
    pub clients: Option<Clients>,
    /// `None` if files are off.
    pub file_quotas: Option<Quotas>,
    pub backup_max_age: Option<Duration>,
    /// In component mode, the XMPP server's address, if this node is the one that should connect to it.
    pub component_server: Option<String>,
    /// Why the last attempt to connect to the XMPP network failed.
    pub link_error: String,
    /// The name of each other node in the cluster, and whether this node is connected to it.
    pub mesh: Vec<(String, bool)>,
    pub shards: usize,
    pub rooms: usize,
    pub sessions: usize,
    pub copies: usize,
    pub open_alerts: Counts,
    pub store_backlog_bytes: usize,
    pub message_latency: Histogram,
    pub domains: Domains,
    /// One entry for each FederationPeer, in the order of their domains.
    pub peers: Vec<PeerSample>,
    pub removed_peers: Vec<String>,
    /// `None` unless this node is the leader.
    pub recovery: Option<warren_admin::Recovery>,
    pub(super) recovery_findings: Vec<Finding>,
    pub(super) paging_findings: Vec<Finding>,
    pub(super) pairing_findings: Vec<Finding>,
    /// Some domains without a FederationPeer that have tried to federate.
    pub unknown_sites: Vec<String>,
    /// The first addresses of the detached copies.
    pub detached_copies: Vec<String>,
}

/// The addresses at which direct clients expect the service.
#[derive(Debug)]
pub(crate) struct Clients {
    pub domain: String,
    pub public_url: Option<Uri>,
    /// Whether a proxy ends the browsers' TLS connections, so that they never see the node's certificate.
    pub has_http_proxy: bool,
}

impl Sample {
    /// Takes a sample. This visits every loaded room, so call it only about once a second.
    pub(crate) fn take(node: &Node, link: Option<&Link>, store: &Store, cluster: Option<&Cluster>, now: Now) -> Self {
        let service = node.registry().service(node.domain());
        let component_server = match service.map(|service| &service.transport) {
            Some(Transport::Component(server)) if node.has_link() => Some(format!("{}:{}", server.host, server.port)),
            _ => None,
        };
        let files = service.and_then(|service| service.files.as_ref());
        let domains = Domains::sample(node, link, now.mono);
        Self {
            domain: service.map_or_default(|service| service.domain.to_string()),
            uses_s2s: service.is_some_and(|service| matches!(service.transport, Transport::S2s(_))),
            clients: service.and_then(|service| service.clients.as_ref()).map(|clients| Clients {
                domain: clients.domain.to_string(),
                public_url: clients.public_url.as_ref().and_then(|url| url.parse().ok()),
                has_http_proxy: !clients.proxy.protocol && !clients.proxy.trusted_networks.is_empty(),
            }),
            file_quotas: files.map(|files| Quotas::new(files, node.site().peers.values())),
            backup_max_age: service.and_then(|service| service.backup_max_age),
            component_server,
            link_error: node.link_error().to_owned(),
            mesh: cluster.map_or_default(Cluster::other_nodes),
            shards: node.shards().count(),
            rooms: node.rooms().count(),
            sessions: node.rooms().map(warren_room::Room::session_count).sum(),
            copies: node.rooms().filter(|room| !is_conversation(room.jid()) && is_copy(room.config())).count(),
            open_alerts: count_alerts(node),
            store_backlog_bytes: store.backlog(),
            message_latency: node.monitor().message_latency().clone(),
            peers: peers::sample(node, link, &domains, now.mono),
            removed_peers: if let Some(Link::S2s(streams)) = link { streams.removed_peers() } else { Vec::new() },
            pairing_findings: [site_identity::diagnose(link, now.mono), super::standby::diagnose(node.site(), link)]
                .concat(),
            domains,
            recovery: super::recovery::summary(node),
            recovery_findings: super::recovery::diagnose(node, link),
            paging_findings: [super::pageable::diagnose(node), super::heartbeats::diagnose(node)].concat(),
            detached_copies: peers::detached_copies(node),
            unknown_sites: node.monitor().unknown_sites().map(str::to_owned).collect(),
        }
    }
}

fn count_alerts(node: &Node) -> Counts {
    let mut total = Counts::default();
    for counts in node.rooms().map(warren_room::Room::alert_counts) {
        total.paging += counts.paging;
        total.acknowledged += counts.acknowledged;
        total.quiet += counts.quiet;
    }
    total
}
