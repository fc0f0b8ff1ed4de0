//! Read-only access to the node's state, for the shell, the metrics and the tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use warren_control::Registry;
use warren_egress::Egress;
use warren_model::people::PeerLists;
use warren_model::phone::Phones;
use warren_model::recovery::RecoveryRecord;
use warren_model::{EqualSites, Incarnation, Shard};
use warren_room::{PeeringHealth, Room, Site};
use warren_xmpp::direct::GatewayId;

use crate::fleet::{self, FleetState};
use crate::host::Epochs;
use crate::monitor::Monitor;
use crate::{Node, phones};

impl Node {
    /// The shards that this node owns.
    pub fn shards(&self) -> impl Iterator<Item = Shard> {
        self.epochs().shards()
    }

    /// The node that owns `shard`, as far as this node knows.
    pub fn owner(&self, shard: Shard) -> Option<Incarnation> {
        self.cluster.owner(shard).node
    }

    /// The estimated space of all rows that the rooms have written since the start.
    pub fn written_bytes(&self) -> u64 {
        self.host.capacity().written()
    }

    /// The ownership epoch of each shard that this node owns. A shard's epoch increases with every new owner.
    pub fn epochs(&self) -> &Epochs {
        self.host.epochs()
    }

    /// The applied configuration objects.
    pub fn registry(&self) -> &Registry {
        self.config.registry()
    }

    /// A room, if it is loaded.
    pub fn room(&self, jid: &BareJid) -> Option<&Room> {
        self.host.room(jid)
    }

    /// All loaded rooms.
    pub fn rooms(&self) -> impl Iterator<Item = &Room> {
        self.host.rooms()
    }

    /// The peerings of the loaded rooms, and the joins of peers that this node has recently refused.
    pub fn peerings(&self) -> impl Iterator<Item = PeeringHealth<'_>> {
        self.monitor.peerings(&self.host)
    }

    /// The detached copies that this node runs. A copy is always loaded.
    pub fn detached_copies(&self) -> impl Iterator<Item = &BareJid> {
        self.host.rooms().filter(|room| room.is_detached_copy()).map(Room::jid)
    }

    /// The rooms that this node's rooms follow or have followed on hubs that are no longer peers.
    pub fn lost_sources(&self) -> impl Iterator<Item = &BareJid> {
        self.host.rooms().filter_map(warren_room::lost_source)
    }

    /// The sites that have responded to this leader, each with its report, or with `None` if it does not report.
    pub fn fleet_reports(&self) -> impl Iterator<Item = (&str, Option<&fleet::Report>)> {
        self.fleet.iter().flat_map(FleetState::reports)
    }

    /// The service's equal sites.
    pub fn equal_sites(&self) -> Option<&EqualSites> {
        self.registry().service(self.domain())?.equal_sites.as_ref()
    }

    /// On the leader, the domains of the equal sites that have reported another list than this site's.
    pub fn sites_with_other_list(&self) -> impl Iterator<Item = &str> {
        let own = self.equal_sites().map(|equal| &*equal.digest);
        let is_equal = |domain: &str| self.site().peers.get(domain).is_some_and(|peer| peer.is_equal);
        let reports = self.fleet_reports().filter(move |(domain, _)| is_equal(domain));
        reports.filter_map(move |(domain, report)| {
            (report.and_then(|report| report.equal_sites.as_deref()) != own).then_some(domain)
        })
    }

    /// On the leader, the peers' lists of people, which the caller must store. If it is `None`, the caller must instead
    /// pass the stored lists as [`Input::StoredLists`].
    pub fn lists_to_store(&self) -> Option<&PeerLists> {
        if self.is_leader() { self.people.received() } else { None }
    }

    /// Phones from equal sites, which the caller must merge into the store and then pass as [`Input::StoredPhones`].
    pub fn phones_to_store(&self) -> Phones {
        self.phones.as_ref().map_or_default(phones::Exchange::unstored)
    }

    /// Whether the stored phones have caught up with some equal site since they were read.
    pub fn has_current_phones(&self) -> bool {
        self.phones.as_ref().is_some_and(phones::Exchange::is_current)
    }

    /// The site's latest recovery. While it is open, only the leader has its current progress.
    pub fn recovery(&self) -> Option<&RecoveryRecord> {
        self.recovery.latest()
    }

    /// Whether a peer has shown, since the last recovery, that the site has lost data.
    pub fn has_detected_loss(&self) -> bool {
        self.recovery.is_needed()
    }

    /// Whether a room of this node lacks messages that a peer has, and that only a recovery can fetch.
    pub fn lacks_messages(&self) -> bool {
        self.site().recovery.is_none() && self.peerings().any(|peering| peering.archive.missing > 0)
    }

    /// Whether this node acts for the whole site.
    pub fn is_leader(&self) -> bool {
        self.cluster.is_leader()
    }

    /// The latency of messages, and the traffic of each peer.
    pub fn monitor(&self) -> &Monitor {
        &self.monitor
    }

    /// Why the last attempt to connect to the XMPP network failed. Empty while the link is up.
    pub fn link_error(&self) -> &str {
        self.link.error()
    }

    /// The site configuration that the rooms use. A change replaces the whole `Arc`.
    pub fn site(&self) -> &Arc<Site> {
        self.config.site()
    }

    /// The outbound queues and the delivery state of each remote domain, for metrics and status.
    pub fn egress(&self) -> &Egress {
        &self.egress
    }

    /// The number of stanzas refused since the start, by the limit that they exceeded.
    pub fn refused(&self) -> &BTreeMap<&'static str, u64> {
        self.admission.refused()
    }

    /// How many stanzas were delayed since the start, by rate limit.
    pub fn delayed(&self) -> &BTreeMap<&'static str, u64> {
        self.admission.delayed()
    }

    /// The id of this node's gateway, which serves the clients that connect directly.
    pub fn gateway(&self) -> GatewayId {
        GatewayId::of(self.cluster.me())
    }

    /// The domain that this node serves.
    pub fn domain(&self) -> &str {
        &self.config.site().domain
    }

    /// Whether this node should be connected to the XMPP network. In S2S mode, every node should. In component mode,
    /// only the cluster's leader should.
    pub fn has_link(&self) -> bool {
        self.config.shares_rooms() || self.cluster.is_leader()
    }

    /// Whether [`Self::registry`] has a change of a MucService that is not committed, and therefore not in effect.
    pub fn is_storing_service(&self) -> bool {
        self.config.is_storing_service()
    }

    /// Whether this node is ready to take over the component connection. That is the case if another node holds the
    /// connection and this node can reach it.
    pub fn is_standby(&self) -> bool {
        !self.has_link() && self.cluster.leader().is_some_and(|leader| self.cluster.is_connected(leader))
    }
}
