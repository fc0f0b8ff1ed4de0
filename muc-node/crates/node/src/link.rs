//! Tracks whether this node should have a connection to the XMPP network (the *link*), and whether that connection is
//! up.
//!
//! In S2S mode, every node has its own streams to remote servers. In component mode, one node holds the component
//! connection and hosts all rooms.

use jid::BareJid;
use warren_egress::Egress;
use warren_model::{Now, Shard};

use crate::{Node, Request};

/// The state of this node's connection to the XMPP network.
#[derive(Debug)]
pub(crate) struct LinkState {
    /// Whether this node should be connected, as last sent in a [`Request::Link`].
    assigned: bool,
    /// In component mode, the node that owns this shard hosts all rooms (see [`home_shard`]). This is the value that
    /// was last sent to [`warren_mesh::Member`], which assigns shards to nodes.
    home_shard: Option<Shard>,
    up: bool,
    error: String,
}

impl LinkState {
    pub(crate) fn new(assigned: bool) -> Self {
        Self { assigned, home_shard: None, up: false, error: String::new() }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.up
    }

    /// The error of the last connection attempt, or an empty string.
    pub(crate) fn error(&self) -> &str {
        &self.error
    }

    pub(crate) fn handle_up(&mut self, egress: &mut Egress, now: Now) {
        self.up = true;
        self.error.clear();
        egress.link_up(now);
    }

    pub(crate) fn handle_down(&mut self, egress: &mut Egress, now: Now) {
        self.up = false;
        egress.link_down(now);
    }

    pub(crate) fn handle_failure(&mut self, error: String) {
        self.error = error;
    }

    fn set_home_shard(&mut self, home: Option<Shard>, requests: &mut Vec<Request>) {
        if std::mem::replace(&mut self.home_shard, home) != home {
            requests.push(Request::Member(warren_mesh::Input::Home(home)));
        }
    }

    fn set_assigned(&mut self, assigned: bool, egress: &mut Egress, now: Now, requests: &mut Vec<Request>) {
        if std::mem::replace(&mut self.assigned, assigned) == assigned {
            return;
        }
        if assigned {
            tracing::info!("this node now holds the link");
            egress.link_expected(now);
        } else {
            self.error.clear();
            self.handle_down(egress, now);
        }
        requests.push(Request::Link(assigned));
    }
}

/// Recomputes the [`home_shard`], whose owner hosts all rooms in component mode, and whether this node should connect
/// to the XMPP network. Called after a shard changes its owner or the configured transport changes.
pub(crate) fn reconcile(node: &mut Node, now: Now) {
    let (home, assigned) = (home_shard(node.domain(), node.config.shares_rooms()), node.has_link());
    node.link.set_home_shard(home, &mut node.requests);
    node.link.set_assigned(assigned, &mut node.egress, now, &mut node.requests);
}

/// In component mode, returns the shard that the service's domain address hashes to. The node that owns it is given all
/// other shards too. Returns `None` if the nodes share the rooms, as they do in S2S mode and without a transport.
pub fn home_shard(domain: &str, shares_rooms: bool) -> Option<Shard> {
    let service = BareJid::new(domain).ok().filter(|_| !shares_rooms)?;
    Some(Shard::of(&service))
}
