//! The webhooks that expect a heartbeat, and receive none.

use warren_node::Node;

use super::problems::{Finding, Reason};

/// The number of webhooks that the status lists. Each room's resource has its own.
const MAX_WEBHOOKS: usize = 20;
const REMEDY: &str = "Check that Prometheus and Alertmanager run, and that a route sends the heartbeat's alert to this \
                      webhook more often than its timeout.";

pub(super) fn diagnose(node: &Node) -> Vec<Finding> {
    let rooms = node.rooms().filter(|room| room.config().expects_heartbeat());
    let webhooks = rooms.flat_map(|room| {
        room.paging_status().missing_heartbeats.into_iter().map(|name| format!("{}/{name}", room.jid()))
    });
    let message = "its heartbeat has stopped, or has never arrived";
    let finding = |webhook: String| Finding::warning(Reason::NoHeartbeat, &webhook, message.to_owned(), REMEDY);
    webhooks.take(MAX_WEBHOOKS).map(finding).collect()
}
