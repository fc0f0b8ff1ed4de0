//! The event loop's exchange with the threads that serve direct clients.

use std::time::Duration;

use warren_model::{Now, ServiceConfig, Transport};
use warren_node::Input;
use warren_xmpp::direct::{Delivery, Event};

use super::{Driver, Fatal};
use crate::cluster::Cluster;
use crate::link::backpressure::MAX_UNCOMMITTED_BYTES;

/// The bytes of events that one turn handles, so that the link and the timers get their share.
const MAX_EVENT_BYTES_PER_TURN: usize = MAX_UNCOMMITTED_BYTES / 2;
/// How long the threads have to close their clients' streams at shutdown, after they have ended the sessions.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A thread does not wake the loop when it drops its port.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Driver {
    /// Whether the node serves direct clients even while its component connection is down. It must then stay ready, so
    /// that an outage of the XMPP server does not cut those clients off.
    pub(super) fn can_serve_without_link(&self) -> bool {
        let service = self.node.registry().service(self.node.domain());
        let is_optional =
            |service: &ServiceConfig| service.clients.is_some() && matches!(service.transport, Transport::Component(_));
        self.node.has_link() && service.is_some_and(is_optional)
    }

    /// Stops readiness from waiting for client listeners that will not open. The listeners report only after a change of
    /// the published settings, and there is none if `spec.clients` is removed before it was first published.
    pub(super) fn clear_listener_wait(&self) {
        // The link's options arrive after the manifests, which may still add `spec.clients`, have been applied.
        let service = self.node.registry().service(self.node.domain());
        if self.link_options.is_some() && service.is_some_and(|service| service.clients.is_none()) {
            self.health.set_client_listeners_down(false);
            self.health.set_web_starting(false);
        }
    }

    /// Passes the gateway's events to the node, under the same back-pressure as the link.
    pub(super) fn read_direct(&mut self, now: Now) -> Result<(), Fatal> {
        let (mut read, mut allowed) = (0, 0);
        while read < MAX_EVENT_BYTES_PER_TURN {
            if read >= allowed {
                allowed = read + self.read_allowance(now.mono);
            }
            let Some(event) = (read < allowed).then(|| self.direct.poll()).flatten() else { break };
            read += event.memory_size();
            if matches!(event, Event::Stanza { .. }) {
                self.metrics.count_stanza();
            }
            self.handle(Input::Gateway(event), now)?;
        }
        Ok(())
    }

    /// Passes the node's output for direct users to this node's threads and to the other nodes.
    pub(super) fn write_direct(&mut self, now: Now) -> Result<(), Fatal> {
        if !self.node.direct_ready() || !self.direct.is_writable() {
            return Ok(());
        }
        let deliveries = self.node.write_direct(now, &mut self.requests);
        if !deliveries.is_empty() {
            self.direct.deliver(deliveries);
        }
        self.execute()
    }

    /// While this node is cut off from its site, fails readiness and makes the clients reconnect to another node.
    pub(super) fn check_isolation(&mut self) {
        let is_cut_off = self.cluster.as_ref().is_some_and(Cluster::is_cut_off);
        if self.health.set_cut_off(is_cut_off) && is_cut_off {
            tracing::warn!("this node is cut off from the database and the other nodes; disconnecting its clients");
        }
        if is_cut_off {
            self.direct.deliver(vec![Delivery::CutOff]);
        }
    }

    /// Makes the clients reconnect to another node, and handles the stanzas that they have sent so far.
    pub(crate) async fn disconnect_clients(&mut self) -> Result<(), Fatal> {
        self.direct.stop();
        let until = crate::clock::boot() + warren_gateway::MAX_SHUTDOWN_TIME + CLOSE_TIMEOUT;
        while self.direct.has_session_ports() && crate::clock::boot() < until {
            self.run_while(STOP_POLL_INTERVAL, |_| true).await?;
        }
        self.run_while(CLOSE_TIMEOUT, |driver| driver.direct.has_events()).await
    }
}
