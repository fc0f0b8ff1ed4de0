//! This node's place in the cluster: which nodes it is connected to, and which node owns each shard. A standalone node
//! is a cluster of one.

mod frame;
mod handover;
pub(crate) mod ownership;
mod preload;
mod step;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_mesh::Input as MemberInput;
use warren_model::{ClusterView, Incarnation, Now, Shard};
use warren_room::Room;
use warren_xmpp::Stanza;

pub use frame::{Entry, Frame};
pub use step::change_owners;
pub(crate) use table::Owner;

use crate::fleet::Term;
use crate::host::RoomHost;
use crate::{Request, Settings};
use handover::Handover;
use preload::Preloader;
use table::OwnershipTable;

/// A room's size is reported to the other nodes only if the room has at least this many joined clients. Those nodes
/// need the size only to enforce `sentBytesPerSecond`, the limit on message size times recipients. In a smaller room,
/// the default limit on a sender's input (`bytesPerSecond`) is reached first.
const MIN_SHARED_SESSIONS: usize = 16;

/// The number of joined clients in each room.
pub type RoomSizes = BTreeMap<BareJid, usize>;

/// What this node knows about the cluster.
#[derive(Debug)]
pub(crate) struct ClusterState {
    me: Incarnation,
    table: OwnershipTable,
    /// The shard that the service's domain address hashes to. Its owner is the leader, which decides configuration
    /// changes.
    leader_shard: Option<Shard>,
    view_requested: bool,
    /// The other nodes to which this node is currently connected.
    sessions: BTreeSet<Incarnation>,
    /// Nodes whose address refuses connections. They are still cluster members, because no other node has taken over
    /// their shards yet.
    not_listening: BTreeSet<Incarnation>,
    /// The sizes of this node's large rooms, as last broadcast.
    local_sizes: RoomSizes,
    remote_sizes: BTreeMap<Incarnation, RoomSizes>,
    handover: Handover,
    preloader: Preloader,
}

impl ClusterState {
    pub(crate) fn new(domain: &str, settings: &Settings, now: Now) -> Self {
        let table = if settings.standalone {
            OwnershipTable::standalone(settings.me, &settings.epochs)
        } else {
            OwnershipTable::unknown()
        };
        Self {
            me: settings.me,
            table,
            leader_shard: BareJid::new(domain).ok().map(|service| Shard::of(&service)),
            view_requested: false,
            sessions: BTreeSet::new(),
            not_listening: BTreeSet::new(),
            local_sizes: RoomSizes::new(),
            remote_sizes: BTreeMap::new(),
            handover: Handover::default(),
            preloader: Preloader::new(now),
        }
    }

    pub(crate) fn me(&self) -> Incarnation {
        self.me
    }

    pub(crate) fn owner(&self, shard: Shard) -> Owner {
        self.table.shard(shard)
    }

    /// The node that decides changes to configuration objects. It is the owner of the shard that the service's domain
    /// address hashes to.
    pub(crate) fn leader(&self) -> Option<Incarnation> {
        self.owner(self.leader_shard?).node
    }

    /// `None` unless this node is the leader.
    pub(crate) fn term(&self) -> Option<Term> {
        let epoch = self.owner(self.leader_shard?).epoch;
        self.is_leader().then(|| Term { epoch, nodes: self.sessions.clone() })
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader() == Some(self.me)
    }

    /// Whether `node` was a live member of the cluster when the membership was last read from the store.
    pub(crate) fn is_member(&self, node: Incarnation) -> bool {
        self.table.is_open(node)
    }

    /// Whether this node is currently connected to `node`.
    pub(crate) fn is_connected(&self, node: Incarnation) -> bool {
        self.sessions.contains(&node)
    }

    /// The other nodes to which this node is currently connected.
    pub(crate) fn connected(&self) -> impl Iterator<Item = Incarnation> {
        self.sessions.iter().copied()
    }

    /// Whether `node` is this node or a connected one.
    pub(crate) fn is_reachable(&self, node: Incarnation) -> bool {
        node == self.me || self.is_connected(node)
    }

    pub(crate) fn handover(&mut self) -> &mut Handover {
        &mut self.handover
    }

    pub(crate) fn preloader(&mut self) -> &mut Preloader {
        &mut self.preloader
    }

    /// When a pending handover of shards to another node must next check whether it can proceed.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.handover.deadline()
    }

    /// Sends a frame to another node. The frame is dropped if that node is not connected.
    pub(crate) fn send(&self, to: Incarnation, frame: Frame, requests: &mut Vec<Request>) {
        if self.is_connected(to) {
            requests.push(Request::Frame(to, frame));
        }
    }

    /// Sends a frame to all connected nodes.
    pub(crate) fn broadcast(&self, frame: &Frame, requests: &mut Vec<Request>) {
        requests.extend(self.sessions.iter().map(|node| Request::Frame(*node, frame.clone())));
    }

    /// Requests that the live nodes and shard owners be read from the store again, unless such a request is already
    /// pending.
    pub(crate) fn request_view(&mut self, requests: &mut Vec<Request>) {
        if !std::mem::replace(&mut self.view_requested, true) {
            requests.push(Request::Member(MemberInput::RefreshView));
        }
    }

    /// Reports that the address of `node` refuses connections. If a second node observes the same, the shards of `node`
    /// are reassigned without waiting for its lease to expire.
    pub(crate) fn report_not_listening(&mut self, node: Incarnation, requests: &mut Vec<Request>) {
        self.not_listening.insert(node);
        self.broadcast(&Frame::ConnectionRefused(node), requests);
        requests.push(Request::Member(MemberInput::Refused { node, by: self.me }));
    }

    /// If `stanza` is the response to a ping that another node sent, returns that node. A remote server responds over
    /// its own S2S stream, which may end at any node of the cluster.
    pub(crate) fn pinged_by(&self, stanza: &Stanza) -> Option<Incarnation> {
        let head = &stanza.head;
        let is_response = head.type_.is_iq_response();
        let id = head.id.as_deref().filter(|_| is_response)?;
        self.sessions.iter().copied().find(|node| warren_egress::is_ping_of(ping_tag(*node), id))
    }

    /// The number of clients in a room that receive this kind of stanza. For a room on another node, the value counts
    /// all clients, may be about a second old, and is 0 if the room is small.
    pub(crate) fn recipients_in(&self, room: &BareJid, kind: warren_xmpp::Kind, host: &RoomHost) -> usize {
        let elsewhere = || self.remote_sizes.get(&self.owner(Shard::of(room)).node?)?.get(room).copied();
        let count =
            if kind == warren_xmpp::Kind::Presence { Room::presence_recipient_count } else { Room::recipient_count };
        host.room(room).map(count).or_else(elsewhere).unwrap_or(0)
    }

    /// Broadcasts the sizes of this node's large rooms if they have changed. The node that receives a stanza from the
    /// network applies the fan-out rate limit, so it needs the number of recipients even if another node owns the room.
    pub(crate) fn share_room_sizes(&mut self, host: &RoomHost, requests: &mut Vec<Request>) {
        if self.sessions.is_empty() {
            return;
        }
        let large = host.rooms().filter(|room| room.recipient_count() >= MIN_SHARED_SESSIONS);
        let sizes: RoomSizes = large.map(|room| (room.jid().clone(), room.recipient_count())).collect();
        if sizes != self.local_sizes {
            self.broadcast(&Frame::Sizes(sizes.clone()), requests);
            self.local_sizes = sizes;
        }
    }

    /// Stores the sizes of another node's rooms. Returns true for its first report in the current session.
    fn set_room_sizes(&mut self, node: Incarnation, sizes: RoomSizes) -> bool {
        self.remote_sizes.insert(node, sizes).is_none()
    }

    /// Records a new connection to another node, and repeats the broadcasts that this other node may have missed.
    fn add_session(&mut self, node: Incarnation, requests: &mut Vec<Request>) {
        self.sessions.insert(node);
        self.not_listening.remove(&node);
        // Tell the newly connected node which nodes refuse connections. Two nodes must report a failed node before its
        // shards are reassigned early, ahead of its lease expiry. This node and the new one may be the only two left.
        requests.extend(self.not_listening.iter().map(|dead| Request::Frame(node, Frame::ConnectionRefused(*dead))));
        // The leader always sends this frame, because it also tells the node that no further change will be missed.
        if !self.local_sizes.is_empty() || self.is_leader() {
            requests.push(Request::Frame(node, Frame::Sizes(self.local_sizes.clone())));
        }
    }

    fn remove_session(&mut self, node: Incarnation) {
        self.sessions.remove(&node);
        self.remote_sizes.remove(&node);
    }

    fn merge_view(&mut self, view: &ClusterView) {
        self.view_requested = false;
        self.table.merge_view(view);
        self.not_listening.retain(|node| self.table.is_open(*node));
    }
}

/// The tag that a node puts in the ids of its pings, so that other nodes can forward the responses to it. The tag is
/// the low 64 bits of the node's [`Incarnation`], which identifies one run of the node process.
pub(crate) fn ping_tag(node: Incarnation) -> u64 {
    u64::try_from(node.0 & u128::from(u64::MAX)).unwrap_or_default()
}
