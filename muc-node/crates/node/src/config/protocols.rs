//! Tells the rooms the protocol numbers of the peers.

use std::sync::Arc;

use warren_model::Now;

use crate::Node;

/// Records the protocol number of the peer `domain`, or that it has none.
pub(crate) fn set_protocol(node: &mut Node, domain: &str, number: Option<u32>, now: Now) {
    let protocols = &mut Arc::make_mut(&mut node.config.site).protocols;
    match number {
        Some(number) => protocols.insert(domain.into(), number),
        None => protocols.remove(domain),
    };
    node.host.set_site(&node.config.site, now);
}
