//! The other nodes, as the loop sees them: what the member and the sessions say becomes inputs of the node, and what the node
//! wants goes to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use warren_mesh::Input as MemberInput;
use warren_mesh::grpc::proto::{self, frame::What};
use warren_mesh::grpc::{Event, Events, Outbox, Peers};
use warren_model::{Incarnation, View};
use warren_node::{Frame, Input};

use crate::member::{Handle, LeaseStatus, MemberEvent};
use crate::mesh::linger::Linger;
use crate::mesh::wire;

/// What the member or a session reports.
#[derive(Debug)]
pub enum ClusterEvent {
    /// From the member.
    Member(MemberEvent),
    /// From other nodes.
    Session(Event),
}

/// How far the end of this node is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum End {
    #[default]
    No,
    /// Everything is being handed over.
    HandingOver,
    /// It is, or nothing can be done about it.
    Over,
}

/// Everything that a node has to do with others.
#[derive(Debug)]
pub struct Cluster {
    me: Incarnation,
    member: Handle,
    lease: Arc<LeaseStatus>,
    news: UnboundedReceiver<MemberEvent>,
    peers: Peers,
    events: Events,
    sessions: BTreeSet<Incarnation>,
    /// Frames that wait for [`Cluster::flush`].
    outbox: BTreeMap<Incarnation, Outbox>,
    linger: Linger,
    end: End,
}

impl Cluster {
    /// The loop's view of these.
    pub fn new(
        me: Incarnation,
        (member, lease, news): (Handle, Arc<LeaseStatus>, UnboundedReceiver<MemberEvent>),
        (peers, events): (Peers, Events),
    ) -> Self {
        Self {
            me,
            member,
            lease,
            news,
            peers,
            events,
            sessions: BTreeSet::new(),
            outbox: BTreeMap::new(),
            linger: Linger::default(),
            end: End::No,
        }
    }

    /// Whether this node may take the link from another one now.
    pub fn acts(&self, now: Duration) -> bool {
        // Who is handing it over has lost it, though the answer may be slow.
        self.end == End::No && self.lease.acts(now)
    }

    /// Whether somebody has taken over. Who has handed over everything is closed, and knows it.
    pub fn is_closed(&self) -> bool {
        self.end == End::No && self.lease.is_closed()
    }

    /// Whether everything is being handed over, or was.
    pub fn is_ending(&self) -> bool {
        self.end != End::No
    }

    /// Whether everything was handed over, as far as that can be done.
    pub fn is_over(&self) -> bool {
        self.end == End::Over
    }

    /// Waits until there is an event.
    pub async fn wait(&mut self) -> ClusterEvent {
        tokio::select! {
            Some(news) = self.news.recv() => ClusterEvent::Member(news),
            Some(event) = self.events.recv() => ClusterEvent::Session(event),
            else => std::future::pending().await,
        }
    }

    /// The next event, if there is one now.
    pub fn poll(&mut self) -> Option<ClusterEvent> {
        self.news
            .try_recv()
            .ok()
            .map(ClusterEvent::Member)
            .or_else(|| self.events.try_recv().map(ClusterEvent::Session))
    }

    /// What that means to the node.
    pub fn input(&mut self, event: ClusterEvent) -> Option<Input> {
        match event {
            ClusterEvent::Member(MemberEvent::Input(input)) => {
                if let Input::View(view) = &input {
                    self.follow(view);
                }
                Some(input)
            }
            ClusterEvent::Member(MemberEvent::HandedOver(moved)) => {
                self.end = End::Over;
                Some(Input::Moved(moved))
            }
            ClusterEvent::Session(event) => self.session_event(event),
        }
    }

    fn follow(&self, view: &View) {
        let others = view.open().filter(|node| node.incarnation != self.me && !node.address.is_empty());
        self.peers.set(others.map(|node| (node.incarnation, node.address.to_string())).collect());
    }

    fn session_event(&mut self, event: Event) -> Option<Input> {
        match event {
            Event::Connected(node) => {
                tracing::info!(%node, "a session with another node");
                self.sessions.insert(node);
                self.member.tell(MemberInput::Ready(self.sessions.clone()));
                Some(Input::Connected(node))
            }
            Event::Disconnected(node) => {
                self.sessions.remove(&node);
                self.outbox.remove(&node);
                self.member.tell(MemberInput::Ready(self.sessions.clone()));
                Some(Input::Disconnected(node))
            }
            Event::Refused(node) => Some(Input::Refused(node)),
            Event::Frame(node, frame) => self.decode(node, frame).map(|frame| Input::Frame(node, frame)),
        }
    }

    fn decode(&mut self, node: Incarnation, frame: proto::Frame) -> Option<Frame> {
        let stanza = if let Some(What::Stanza(stanza)) = &frame.what { Some(stanza.n) } else { None };
        match (wire::decode(frame), stanza) {
            (Ok(frame), _) => return Some(frame),
            // Every new session would begin with it, and nothing behind it would ever arrive.
            (Err(error), Some(n)) => {
                tracing::error!(%node, %error, "a stanza from another node is dropped");
                self.say(node, &Frame::Handled(vec![n], None));
            }
            (Err(error), None) => self.events.refuse(node, &error.to_string()),
        }
        None
    }

    /// Has a frame go to that node with the next [`Cluster::flush`].
    pub fn say(&mut self, to: Incarnation, frame: &Frame) {
        self.outbox.entry(to).or_default().push(wire::encode(frame));
    }

    /// Passes on what the node has for its member.
    pub fn tell_member(&mut self, input: MemberInput) {
        if matches!(input, MemberInput::Drained(_)) {
            self.end = End::HandingOver;
        }
        self.member.tell(input);
    }

    /// When [`Cluster::flush`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        (!self.outbox.is_empty()).then_some(self.linger.until())
    }

    /// Sends the frames that wait, unless more are to gather.
    pub fn flush(&mut self, now: Duration) {
        let frames = self.outbox.values().map(Outbox::frames).sum();
        if frames > 0 && self.linger.lets_go(frames, now) {
            self.send();
        }
    }

    fn send(&mut self) {
        for (to, outbox) in std::mem::take(&mut self.outbox) {
            self.peers.send(to, outbox);
        }
    }

    /// Ends all sessions when what was said is on its way.
    pub async fn shutdown(mut self) {
        self.send();
        self.peers.shutdown().await;
    }
}
