//! The event loop's handling of the [`Link`], the node's connection to the XMPP network: creating it, limiting reads
//! and dispatching its events.

use std::time::Duration;

use warren_admin::PeeringState;
use warren_model::{Now, ServiceConfig, Transport};
use warren_node::Input;

use super::{Driver, Fatal};
use crate::admin::status::Sample;
use crate::cluster::Cluster;
use crate::link::backpressure::{CHUNK_BYTES, Load, MAX_UNCOMMITTED_BYTES};
use crate::link::{Link, LinkEvent, LinkOptions};

/// Output counts as stalled when the socket has accepted no bytes for this long. The node normally stops reading while
/// much output is queued, but it resumes reading once the output is stalled. This prevents a deadlock with servers such
/// as ejabberd, which read from a component only after they have finished writing to it.
const STALL_TIMEOUT: Duration = Duration::from_millis(250);
/// The longest time without a ping to a peer site. Together with the default `timers.suspectAfter` of 35 s, the status
/// shows the outage of a quiet peer within a minute.
const PEER_PROBE_INTERVAL: Duration = Duration::from_secs(15);
/// The interval while a peering is down, so that its room learns soon when the peer's site is back.
const LOST_PEER_PROBE_INTERVAL: Duration = Duration::from_secs(3);
const MAX_READS_PER_TURN: usize = MAX_UNCOMMITTED_BYTES / CHUNK_BYTES / 2;

impl Driver {
    /// Allows the node to connect to the XMPP network. The link is created as soon as a MucService is applied.
    pub fn connect(&mut self, options: LinkOptions) {
        self.link_options = Some(options);
        self.config_changed = true;
        // The manifests have just been applied, and the status must show them before the node is ready.
        self.metrics_at = Duration::ZERO;
    }

    fn service(&self) -> Option<ServiceConfig> {
        self.node.registry().service(self.node.domain()).cloned()
    }

    /// Creates, removes or replaces the link to match the configuration. In component mode, only the node that hosts
    /// the rooms has a link. A change of the transport, the liveness timer or the stanza limits requires a new link.
    pub(super) fn reconcile_link(&mut self, now: Now) -> Result<(), Fatal> {
        if !self.node.has_link() {
            return self.drop_link(now);
        }
        if self.node.is_storing_service() {
            return Ok(());
        }
        let (Some(options), Some(service)) = (&self.link_options, self.service()) else { return Ok(()) };
        let link_settings = |config: &ServiceConfig| {
            (
                config.transport.clone(),
                config.timers.liveness,
                config.limits.max_stanza_bytes,
                config.limits.max_stanza_depth,
            )
        };
        let is_unchanged =
            self.link_config.as_ref().is_some_and(|before| link_settings(before) == link_settings(&service));
        if is_unchanged {
            return Ok(());
        }
        // Close gracefully, so that stanzas already sent on the old connections are still read.
        if let Some(link) = &mut self.link {
            link.close();
            if !link.is_closed() {
                // The old link is still closing, and cannot be reused. Clear `link_config`, so that a later call
                // replaces the link even if the configuration is changed back meanwhile.
                self.link_config = None;
                return Ok(());
            }
        }
        if std::mem::replace(&mut self.link, Link::new(&service, options, now)).is_some() {
            tracing::info!("the transport settings changed; reconnecting");
        }
        // A node without a transport has nothing to connect to, so its link counts as online.
        let had_no_transport = self.link_config.as_ref().is_some_and(|before| before.transport == Transport::None);
        if self.link.is_none() || had_no_transport {
            self.health.set_link_online(self.link.is_none());
            self.metrics.set_link_online(self.link.is_none());
        }
        self.link_config = Some(service);
        Ok(())
    }

    /// Drops the link because another node holds the component connection.
    fn drop_link(&mut self, now: Now) -> Result<(), Fatal> {
        if self.link_config.take().is_some() {
            self.metrics.set_link_online(false);
        }
        if let Some(link) = self.link.take()
            && link.is_online()
        {
            self.health.set_link_online(false);
            self.handle(Input::LinkDown, now)?;
        }
        Ok(())
    }

    fn load(&self, now: Duration) -> Load {
        let stalled = self.stalled_at().is_some_and(|at| now >= at);
        let has_output = self.link.as_ref().is_some_and(|link| link.has_pending_output(&self.node));
        Load {
            uncommitted: self.node.uncommitted_bytes(),
            busiest_node: self.node.busiest_node_bytes(),
            output: self.node.unreleased_bytes() + self.queued_output_bytes(),
            flowing: has_output && !stalled,
        }
    }

    /// Bytes of queued output. In component mode, a broadcast counts once per recipient. In S2S mode it counts only
    /// once, so that many copies queued for one server do not slow down reading from other servers.
    fn queued_output_bytes(&self) -> usize {
        let egress = self.node.egress();
        if self.link.as_ref().is_some_and(Link::is_s2s) { egress.memory_bytes() } else { egress.queued_bytes() }
    }

    /// The number of bytes that may be read from the link now.
    pub(super) fn read_allowance(&self, now: Duration) -> usize {
        if self.reading_paused || self.store.is_full() { 0 } else { self.load(now).allowance() }
    }

    /// The time from which the unwritten output counts as stalled ([`STALL_TIMEOUT`]). `None` if no output is waiting
    /// for the socket.
    pub(super) fn stalled_at(&self) -> Option<Duration> {
        Some(self.link.as_ref()?.blocked_since()? + STALL_TIMEOUT)
    }

    /// Pings the peer sites that have an active peering, because a quiet room would notice neither an outage nor its
    /// end. A site on a slow link is pinged only while a peering is down, because its bandwidth is scarce. So is one with
    /// the profile `Auto`, whose keepalives reveal an outage.
    pub(super) fn probe_peers(&mut self, sample: &Sample, now: Now) {
        for (peer, states) in sample.peers.iter().map(|peer| (&peer.summary, &peer.states)) {
            let Some(config) = self.node.site().peers.get(&*peer.domain) else { continue };
            let is_lost = states.contains_key(&PeeringState::Unreachable);
            let interval = match (config.slow, is_lost) {
                (false, true) => LOST_PEER_PROBE_INTERVAL,
                (false, false) if peer.joined > 0 && config.auto.is_none() => PEER_PROBE_INTERVAL,
                (true, true) => config.timers.ack_timeout,
                _ => continue,
            };
            self.node.probe(&peer.domain, interval, now);
        }
    }

    /// Passes an input from a background task to the node. Any requests are executed with those of the next input.
    pub(crate) fn submit(&mut self, input: Input) {
        self.node.handle(input, crate::clock::now(), &mut self.requests);
    }

    /// Reads from the link and runs its timers.
    pub(super) fn drive_link(&mut self, now: Now) -> Result<(), Fatal> {
        let events = self.cluster.as_mut().map_or_default(Cluster::take_peer_link_events);
        if let Some(Link::S2s(streams)) = &mut self.link {
            streams.exchange(self.cluster.as_mut(), events, now);
        }
        for _ in 0..MAX_READS_PER_TURN {
            let max_bytes = self.read_allowance(now.mono);
            if max_bytes == 0 || self.link.as_mut().and_then(|link| link.read(max_bytes, now)).is_none() {
                break;
            }
            self.poll_link(now)?;
        }
        let reading = self.read_allowance(now.mono) > 0;
        if let Some(link) = &mut self.link {
            // Do not connect without a valid lease. Another node may have taken over, and a new connection would
            // displace that node's connection.
            let has_lease = self.cluster.as_ref().is_none_or(|cluster| cluster.has_lease(now.mono));
            link.tick(&self.node, now, reading, has_lease);
        }
        self.poll_link(now)
    }

    /// Passes the link's events to the node.
    fn poll_link(&mut self, now: Now) -> Result<(), Fatal> {
        while let Some(event) = self.link.as_mut().and_then(|link| link.poll(now, self.node.at_boundary())) {
            match event {
                LinkEvent::Refused(limit) => self.metrics.count_refused(limit),
                LinkEvent::Input(input @ (Input::LinkUp | Input::LinkDown)) => {
                    let up = matches!(input, Input::LinkUp);
                    self.health.set_link_online(up);
                    self.metrics.set_link_online(up);
                    self.handle(input, now)?;
                    if !up {
                        self.reconcile_link(now)?;
                    }
                }
                LinkEvent::Input(Input::Stanza(stanza)) if self.handle_probe(&stanza) => self.metrics.count_stanza(),
                LinkEvent::Input(input) => {
                    if matches!(input, Input::Stanza(_)) {
                        self.metrics.count_stanza();
                    }
                    self.handle(input, now)?;
                }
            }
        }
        if let Some(reason) = self.link.as_mut().and_then(Link::take_failure) {
            self.handle(Input::LinkFailed(reason), now)?;
        }
        Ok(())
    }
}
