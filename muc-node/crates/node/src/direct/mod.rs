//! The path between rooms and the clients that connect directly to the site's nodes
//! (docs/internals/design/0011-direct-clients.md).
//!
//! A node's *gateway* serves its clients. Their stanzas take the same route to a room as stanzas from the link. In the
//! other direction, egress treats the users' domain as one path, and [`switch`] distributes that path's output to the
//! gateways of all nodes.

mod dedup;
mod frame;
mod incoming;
mod local;
mod orphans;
mod outgoing;
mod rooms;
mod sessions;
mod switch;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_egress::{Egress, destination};
use warren_model::{ClientsConfig, ClusterView, Incarnation, Now};
use warren_xmpp::broadcast::GroupChange;
use warren_xmpp::direct::{Delivery, Event, GatewayId, is_message_error};
use warren_xmpp::{AckHandle, PresenceType, Stanza};

pub use frame::{GatewayFrame, Record, RowMark};

use crate::cluster::ClusterState;
use crate::host::RoomHost;
use crate::inbound::{self, Source};
use crate::{Node, Request, delivery};
use orphans::Orphans;
use switch::Switch;

/// The minimum interval between warnings about stanzas from the link that claim to be from a direct user.
const FORGERY_WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// The part of `spec.clients` that the core uses.
#[derive(Clone, Debug, Default)]
struct Config {
    /// `None` if the service accepts no direct clients.
    domain: Option<Box<str>>,
    reconnect_grace: Duration,
    max_rooms_per_session: usize,
}

impl From<&ClientsConfig> for Config {
    fn from(clients: &ClientsConfig) -> Self {
        Self {
            domain: Some(clients.domain.clone()),
            reconnect_grace: clients.reconnect_grace,
            max_rooms_per_session: usize::try_from(clients.limits.max_rooms_per_session).unwrap_or(usize::MAX),
        }
    }
}

/// The state of the path between rooms and direct clients.
#[derive(Debug)]
pub(crate) struct DirectState {
    config: Config,
    is_standalone: bool,
    switch: Switch,
    orphans: Orphans,
    warn_of_forgery_at: Duration,
}

impl DirectState {
    pub(crate) fn new(me: Incarnation, is_standalone: bool) -> Self {
        Self {
            config: Config::default(),
            is_standalone,
            switch: Switch::new(GatewayId::of(me)),
            orphans: Orphans::default(),
            warn_of_forgery_at: Duration::ZERO,
        }
    }

    /// Whether the service accepts direct clients.
    pub(crate) fn is_enabled(&self) -> bool {
        self.config.domain.is_some()
    }

    fn serves(&self, domain: &str) -> bool {
        self.config.domain.as_deref() == Some(domain)
    }

    /// Whether a stanza from the link claims to be from a direct user. Only a gateway may send such stanzas.
    pub(crate) fn is_forged(&mut self, stanza: &Stanza, now: Duration) -> bool {
        let is_forged = self.is_from_direct_user(stanza);
        if is_forged && now >= self.warn_of_forgery_at {
            self.warn_of_forgery_at = now + FORGERY_WARNING_INTERVAL;
            tracing::warn!(
                domain = self.config.domain.as_deref(),
                "dropping stanzas that another server sends from spec.clients.domain; no other server may serve it"
            );
        }
        is_forged
    }

    pub(crate) fn is_from_direct_user(&self, stanza: &Stanza) -> bool {
        self.is_enabled() && stanza.head.from.as_ref().is_some_and(|from| self.serves(from.domain().as_str()))
    }

    /// Whether `reply` is the error for a direct user's message.
    pub(crate) fn is_refusal(&self, reply: &[u8]) -> bool {
        is_message_error(reply) && self.serves(destination(reply))
    }

    /// Passes the error for a message of one of this node's sessions to the gateway.
    pub(crate) fn refuse(&mut self, error: Bytes, ack: AckHandle) {
        self.switch.local().refuse(error, ack);
    }

    /// Whether [`write`] has work.
    pub(crate) fn is_ready(&self, egress: &Egress, cluster: &ClusterState) -> bool {
        self.switch.is_ready(egress, cluster)
    }

    /// Checks the sessions that a room reports for the domain `remote`.
    pub(crate) fn observe_group(
        &mut self,
        (room, remote): (&BareJid, &str),
        change: &GroupChange,
        now: Duration,
        requests: &mut Vec<Request>,
    ) {
        let members = match change {
            _ if !self.serves(remote) => return,
            GroupChange::Reset(members) => members.as_slice(),
            GroupChange::Put(member) => std::slice::from_ref(member),
            GroupChange::Remove(_) => return,
        };
        for session in members.iter().map(|member| &member.jid) {
            if !self.switch.has_gateway(session) {
                self.orphans.insert(room.clone(), session.clone(), now);
            }
            if matches!(change, GroupChange::Reset(_)) && self.switch.verify(room, session, self.is_standalone, now) {
                requests.push(Request::Member(warren_mesh::Input::ConfirmView));
            }
        }
    }

    /// Starts the grace period of each direct user's session in this node's rooms that no running node serves.
    fn find_orphans(&mut self, host: &RoomHost, now: Duration) {
        for room in host.rooms() {
            if !room.remote_domains().any(|domain| self.serves(domain)) {
                continue;
            }
            for (_, session, _, is_local) in room.roster() {
                if is_local && self.serves(session.domain().as_str()) && !self.switch.has_gateway(&session) {
                    self.orphans.insert(room.jid().clone(), session, now);
                }
            }
        }
    }

    /// Handles a frame from another node. A node that has left the cluster is ignored, because the next owners of its
    /// rooms resend what it had not delivered.
    pub(crate) fn handle_frame(
        &mut self,
        from: Incarnation,
        frame: GatewayFrame,
        cluster: &ClusterState,
        now: Duration,
    ) {
        if cluster.is_member(from) {
            self.switch.handle_frame(from, frame, now);
        }
    }

    pub(crate) fn handle_view(&mut self, view: &ClusterView, cluster: &ClusterState, host: &RoomHost, now: Duration) {
        if self.switch.handle_view(view, cluster, now) && self.is_enabled() {
            self.find_orphans(host, now);
        }
    }

    pub(crate) fn handle_connected(
        &mut self,
        node: Incarnation,
        cluster: &ClusterState,
        now: Duration,
        requests: &mut Vec<Request>,
    ) {
        // A view can overtake the report of a stopping node's last session. No later view would end its output.
        if !cluster.is_member(node) {
            return;
        }
        self.switch.handle_connected(node, cluster, now, requests);
        if self.is_enabled() {
            self.switch.announce(node);
        }
    }

    pub(crate) fn handle_disconnected(&mut self, node: Incarnation, now: Duration) {
        self.switch.handle_disconnected(node, now);
    }

    /// Runs the periodic work, which ends the grace periods that have elapsed.
    pub(crate) fn tick(&mut self, host: &RoomHost, now: Duration) {
        self.switch.tick(self.config.reconnect_grace, now);
        let disconnect_time = if self.is_standalone { Duration::ZERO } else { orphans::DISCONNECT_TIME };
        for (room, session) in self.orphans.take_expired(disconnect_time + self.config.reconnect_grace, now) {
            // A room that has moved starts the grace period again on its new owner.
            if host.room(&room).is_some()
                && self.serves(session.domain().as_str())
                && !self.switch.has_gateway(&session)
            {
                self.switch.local().send_to_room(sessions::leave(session, room, true));
            }
        }
    }

    /// Removes and returns the stanzas that this node sends to rooms on behalf of direct users.
    pub(crate) fn take_stanzas_for_rooms(&mut self) -> Vec<Stanza> {
        self.switch.local().take_stanzas_for_rooms()
    }
}

/// Applies `spec.clients` of the current configuration.
pub(crate) fn configure(node: &mut Node, now: Now) {
    let clients = node.config.registry().service(node.domain()).and_then(|service| service.clients.as_ref());
    let previous = std::mem::replace(&mut node.direct.config, clients.map_or_default(Config::from));
    if previous.domain == node.direct.config.domain {
        return;
    }
    node.egress.set_direct_domain(node.direct.config.domain.as_deref(), now);
    node.direct.find_orphans(&node.host, now.mono);
    for other in node.cluster.connected() {
        node.direct.switch.announce(other);
    }
}

/// Handles an event of this node's gateway.
pub(crate) fn handle_event(node: &mut Node, event: Event, now: Now) {
    let local = node.direct.switch.local();
    match event {
        Event::Opened { connection, jid } => local.sessions().open(connection, jid),
        Event::Available { connection, available } => local.sessions().set_available(connection, available),
        Event::Closed { connection, reconnecting } => local.close(connection, reconnecting, now.mono),
        Event::Stanza { connection, stanza }
            if stanza.head.to.is_none() && stanza.head.type_ == PresenceType::Unavailable =>
        {
            local.leave_rooms(connection, &stanza);
        }
        Event::Stanza { connection, stanza } => {
            let max_rooms = node.direct.config.max_rooms_per_session;
            match local.accept(connection, stanza, &node.config.site().domain, max_rooms) {
                Ok(stanza) => submit(node, stanza, now),
                Err(limit) => limit.into_iter().for_each(|limit| node.admission.count_refusal(limit)),
            }
        }
        Event::Reply(stanza) => submit(node, stanza, now),
        Event::Stopping => inbound::flush_delayed(node, now),
    }
}

/// Passes a stanza from the gateway to admission control. A session can outlive a change of `spec.clients.domain` by a
/// moment, and must not speak for its former domain then.
fn submit(node: &mut Node, stanza: Stanza, now: Now) {
    if node.direct.is_from_direct_user(&stanza) {
        inbound::handle_stanza(node, stanza, Source::Gateway, now);
    }
}

/// Routes the next output for direct users. Returns the deliveries for this node's gateway, and the size that the output
/// would have on the wire.
pub(crate) fn write(node: &mut Node, now: Now) -> (Vec<Delivery>, usize) {
    let context = (&node.cluster, node.host.epochs());
    let written = node.direct.switch.write(&mut node.egress, context, now, &mut node.requests);
    delivery::drain(node, now);
    (node.direct.switch.local().take_deliveries(), written)
}
