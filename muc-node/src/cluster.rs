//! The event loop's interface to the other nodes that share its store. Events come from two sources: the membership
//! threads, which maintain this node's lease and the shard owners, and the mesh, which connects the nodes. This module
//! converts those events into inputs for the node. In the other direction, it sends the node's frames over the mesh and
//! passes its requests to the membership threads.

pub(crate) mod load;
pub mod member;
pub mod mesh;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;
use warren_mesh::Input as MemberInput;
use warren_mesh::grpc::proto::{self, frame::What};
use warren_mesh::grpc::{Event, Events, Outbox, Peers};
use warren_model::{ClusterView, Incarnation};
use warren_node::{Frame, Input, Outcome};

use self::member::{Handle, LeaseStatus, MemberEvent};
use self::mesh::linger::Linger;
use self::mesh::wire;

/// An event from the membership threads or the mesh.
#[derive(Debug)]
pub enum ClusterEvent {
    /// An event from the membership threads.
    Member(MemberEvent),
    /// An event from a mesh session with another node.
    Session(Event),
}

/// An event for the compact links, which the nodes of a site share without involving their cores.
#[derive(Debug)]
pub enum PeerLinkEvent {
    /// A mesh session with this node has started.
    Connected(Incarnation),
    /// The mesh session with this node has ended.
    Disconnected(Incarnation),
    /// A message from this node.
    Message(Incarnation, proto::PeerLink),
}

/// The progress of the handover, in which a node that shuts down transfers its shards (groups of rooms) to other nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Handover {
    #[default]
    NotStarted,
    /// This node's shards are being transferred to other nodes.
    InProgress,
    /// The handover has succeeded or failed.
    Finished,
}

/// This node's membership in the cluster, and its mesh sessions (its connections to the other nodes).
#[derive(Debug)]
pub struct Cluster {
    me: Incarnation,
    member: Handle,
    lease: Arc<LeaseStatus>,
    member_events: UnboundedReceiver<MemberEvent>,
    peers: Peers,
    session_events: Events,
    sessions: BTreeSet<Incarnation>,
    /// Frames that wait for [`Cluster::flush`].
    outbox: BTreeMap<Incarnation, Outbox>,
    linger: Linger,
    peer_link_events: Vec<PeerLinkEvent>,
    handover: Handover,
    views: watch::Sender<Arc<ClusterView>>,
}

impl Cluster {
    /// Combines the handles of the membership threads and of the mesh.
    pub fn new(
        me: Incarnation,
        (member, lease, member_events): (Handle, Arc<LeaseStatus>, UnboundedReceiver<MemberEvent>),
        (peers, session_events): (Peers, Events),
    ) -> Self {
        Self {
            me,
            member,
            lease,
            member_events,
            peers,
            session_events,
            sessions: BTreeSet::new(),
            outbox: BTreeMap::new(),
            linger: Linger::default(),
            peer_link_events: Vec::new(),
            handover: Handover::NotStarted,
            views: watch::Sender::default(),
        }
    }

    /// Lets another thread follow the list of nodes.
    pub fn views(&self) -> watch::Receiver<Arc<ClusterView>> {
        self.views.subscribe()
    }

    /// Whether this node holds a valid lease, which it renews with heartbeats in the store. Only with a lease may it
    /// connect to the XMPP server, because connecting displaces any other node's connection.
    pub fn has_lease(&self, now: Duration) -> bool {
        // Treat the lease as ended as soon as this node starts to hand its rooms over at shutdown. The store may take a
        // while to confirm that the lease has ended.
        self.handover == Handover::NotStarted && self.lease.is_valid(now)
    }

    /// Whether another node has declared this node dead and taken its shards. This is false when the node gives its
    /// shards away at shutdown, although that also ends its lease.
    pub fn is_taken_over(&self) -> bool {
        self.handover == Handover::NotStarted && self.lease.is_closed()
    }

    /// Whether this node has lost the store while other nodes have not.
    pub fn is_cut_off(&self) -> bool {
        self.lease.is_cut_off()
    }

    /// Whether this node has started or finished handing its shards over to other nodes.
    pub fn is_leaving(&self) -> bool {
        self.handover != Handover::NotStarted
    }

    /// Whether the transfer of this node's shards to other nodes at shutdown has finished, successfully or not.
    pub fn is_handover_finished(&self) -> bool {
        self.handover == Handover::Finished
    }

    /// The names of the other live nodes, each with whether this node has a mesh session with it.
    pub fn other_nodes(&self) -> Vec<(String, bool)> {
        let view = self.views.borrow();
        let others = view.open().filter(|node| node.incarnation != self.me && !node.address.is_empty());
        others.map(|node| (node.name.to_string(), self.sessions.contains(&node.incarnation))).collect()
    }

    /// Waits for the next event.
    pub async fn wait(&mut self) -> ClusterEvent {
        tokio::select! {
            Some(event) = self.member_events.recv() => ClusterEvent::Member(event),
            Some(event) = self.session_events.recv() => ClusterEvent::Session(event),
            else => std::future::pending().await,
        }
    }

    /// Returns the next event without waiting.
    pub fn poll(&mut self) -> Option<ClusterEvent> {
        self.member_events
            .try_recv()
            .ok()
            .map(ClusterEvent::Member)
            .or_else(|| self.session_events.try_recv().map(ClusterEvent::Session))
    }

    /// Updates the cluster's state for an event, and returns the resulting input for the node.
    pub fn handle_event(&mut self, event: ClusterEvent) -> Option<Input> {
        match event {
            ClusterEvent::Member(MemberEvent::Input(input)) => {
                if let Input::View(view) = &input {
                    self.update_peers(view);
                    self.views.send_replace(view.clone());
                }
                Some(input)
            }
            ClusterEvent::Member(MemberEvent::HandedOver(moved)) => {
                self.handover = Handover::Finished;
                Some(Input::Moved(moved))
            }
            ClusterEvent::Session(event) => self.session_event(event),
        }
    }

    fn update_peers(&self, view: &ClusterView) {
        let others = view.open().filter(|node| node.incarnation != self.me && !node.address.is_empty());
        self.peers.set(others.map(|node| (node.incarnation, node.address.to_string())).collect());
    }

    fn session_event(&mut self, event: Event) -> Option<Input> {
        match event {
            Event::Connected(node) => {
                tracing::info!(%node, "mesh session established");
                self.sessions.insert(node);
                self.peer_link_events.push(PeerLinkEvent::Connected(node));
                self.member.notify(MemberInput::Ready(self.sessions.clone()));
                Some(Input::Connected(node))
            }
            Event::Disconnected(node) => {
                self.sessions.remove(&node);
                self.peer_link_events.push(PeerLinkEvent::Disconnected(node));
                self.outbox.remove(&node);
                self.member.notify(MemberInput::Ready(self.sessions.clone()));
                Some(Input::Disconnected(node))
            }
            Event::Refused(node) => Some(Input::ConnectionRefused(node)),
            Event::Frame(node, proto::Frame { what: Some(What::PeerLink(link)) }) => {
                self.peer_link_events.push(PeerLinkEvent::Message(node, link));
                None
            }
            Event::Frame(node, frame) => self.decode(node, frame).map(|frame| Input::Frame(node, frame)),
        }
    }

    fn decode(&mut self, node: Incarnation, frame: proto::Frame) -> Option<Frame> {
        // During a rolling update, a newer node can forward the operator's call to this one.
        if let Some(What::Call(proto::Call { call, change: Some(change) })) = &frame.what
            && let Some(proto::change::What::Apply(object)) = &change.what
            && let Some(refusal) = wire::refuse_unknown_field(object)
        {
            self.queue_frame(node, &Frame::CallResult { call: *call, outcome: Outcome::Refused(refusal) });
            return None;
        }
        let stanza = if let Some(What::Stanza(stanza)) = &frame.what { Some(stanza.n) } else { None };
        match (wire::decode(frame), stanza) {
            (Ok(frame), _) => return Some(frame),
            // Tell the sending node that the malformed stanza was handled. Otherwise it would resend the stanza at the
            // start of every new session, and no later stanza would get through.
            (Err(error), Some(n)) => {
                tracing::error!(%node, %error, "dropping a malformed stanza from another node");
                self.queue_frame(node, &Frame::Handled(vec![n], None));
            }
            (Err(error), None) => self.session_events.reject_frame(node, &error.to_string()),
        }
        None
    }

    /// Queues a frame for the node `to` until the next [`Cluster::flush`].
    pub fn queue_frame(&mut self, to: Incarnation, frame: &Frame) {
        self.outbox.entry(to).or_default().push(wire::encode(frame));
    }

    /// Queues a message about a compact link for the node `to`, or for all connected nodes.
    pub fn queue_peer_link(&mut self, to: Option<Incarnation>, message: &proto::PeerLink) {
        for node in self.sessions.iter().filter(|node| to.is_none_or(|to| to == **node)) {
            self.outbox.entry(*node).or_default().push(proto::Frame { what: Some(What::PeerLink(message.clone())) });
        }
    }

    /// Takes the events for the compact links. The event loop must call this in every turn.
    pub fn take_peer_link_events(&mut self) -> Vec<PeerLinkEvent> {
        std::mem::take(&mut self.peer_link_events)
    }

    /// The id of this run of the node.
    pub fn me(&self) -> Incarnation {
        self.me
    }

    /// Forwards an input from the node to the membership state machine.
    pub fn notify_member(&mut self, input: MemberInput) {
        if matches!(input, MemberInput::Drained(_)) {
            self.handover = Handover::InProgress;
        }
        self.member.notify(input);
    }

    /// The time at which [`Cluster::flush`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        (!self.outbox.is_empty()).then_some(self.linger.until())
    }

    /// Sends the queued frames. Under load, [`Linger`] may hold them back briefly so that more are sent together.
    pub fn flush(&mut self, now: Duration) {
        let frames = self.outbox.values().map(Outbox::frames).sum();
        if frames > 0 && self.linger.admit(frames, now) {
            self.send();
        }
    }

    fn send(&mut self) {
        for (to, outbox) in std::mem::take(&mut self.outbox) {
            self.peers.send(to, outbox);
        }
    }

    /// Sends the queued frames and closes all sessions.
    pub async fn shutdown(mut self) {
        self.send();
        self.peers.shutdown().await;
    }
}
