//! Helpers for tests of the encoding between two sites whose FederationPeer objects name a constrained link.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep};
use warren_testkit::node::{Config, Node};

use crate::Client;

/// The time allowed for connecting two sites, or for a message to cross. It allows for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(40);

/// Adds `fields`, which are lines of YAML without indentation, to the spec of the site's FederationPeer.
pub fn with_peer_fields(config: Config, fields: &[&str]) -> Config {
    let domain = format!("  domain: {}\n", config.site().other().rooms());
    let lines = fields.iter().fold(domain.clone(), |lines, field| format!("{lines}  {field}\n"));
    config.replace(&domain, &lines)
}

/// The value of the node's first series whose line starts with `name` and contains `label`, or 0.
pub async fn metric(node: &Node, name: &str, label: &str) -> f64 {
    let (_, text) = node.get("/metrics").await.unwrap_or_default();
    let line = text.lines().find(|line| line.starts_with(name) && line.contains(label));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
}

/// Waits until [`metric`] is positive.
///
/// # Errors
/// Fails after [`TIMEOUT`].
pub async fn wait_for_metric(node: &Node, name: &str, label: &str) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while metric(node, name, label).await <= 0.0 {
        ensure!(Instant::now() < deadline, "{name} with {label} stays 0\n{}", node.report());
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Waits until the node sends to its peer in this encoding: `xml` or `compact`.
///
/// # Errors
/// Fails after [`TIMEOUT`].
pub async fn wait_for_encoding(node: &Node, encoding: &str) -> Result<()> {
    wait_for_metric(node, "warren_peer_link_encoding", &format!("encoding=\"{encoding}\"")).await
}

/// Sends a message that starts with `label` in each direction, and waits until both have arrived.
///
/// # Errors
/// Fails after [`TIMEOUT`].
pub async fn exchange([a, b]: &[Client; 2], label: &str) -> Result<()> {
    for (sender, receiver) in [(a, b), (b, a)] {
        let body = format!("{label} from {}", sender.name);
        sender.send_groupchat(&body);
        receiver.wait_for_message(&body, TIMEOUT).await?;
    }
    Ok(())
}
