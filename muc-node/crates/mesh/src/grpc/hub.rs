//! The state of the sessions with other nodes (*peers*). The hub tracks three sets:
//!
//! - the *wanted* peers, to which this node should be connected;
//! - the established sessions;
//! - the sessions whose `Connected` event the application has already received.
//!
//! Sessions begin and end only here, so one lock orders all their events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::{Notify, watch};
use warren_model::Incarnation;
use warren_tls::CloseHandle;

use super::proto::{self, frame::What};
use super::{MAX_FRAME_BYTES, MAX_UNREAD_BYTES, Outbox, batch};

/// An event on the session with another node of the cluster (a *peer*). The [`Incarnation`] identifies the peer's
/// process.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A session with the peer has started.
    Connected(Incarnation),
    /// The session has ended, and frames in flight are lost.
    Disconnected(Incarnation),
    /// The peer's address refuses connections, which suggests that its process has died. This node reports that at most
    /// once before the first session with the peer, and at most once after each session ends. It does not report other
    /// connection failures, such as timeouts.
    Refused(Incarnation),
    /// The peer sent a frame.
    Frame(Incarnation, proto::Frame),
}

/// The flow control state of one session. Sizes are bytes of encoded frames.
#[derive(Debug, Default)]
pub(super) struct Flow {
    /// Bytes waiting to be written.
    queued: AtomicUsize,
    /// Bytes that were received, but not yet taken from `Events`.
    unread: AtomicUsize,
    ended: AtomicBool,
    /// Wakes the reader when `unread` drops below its limit or the session ends.
    wake_reader: Notify,
}

impl Flow {
    /// Records that `size` bytes have left the send queue.
    pub fn written(&self, size: usize) {
        self.queued.fetch_sub(size, Ordering::AcqRel);
    }

    /// Waits until more frames may be read. Returns `false` if the session has ended.
    pub async fn readable(&self) -> bool {
        loop {
            if self.ended.load(Ordering::Acquire) {
                return false;
            }
            if self.unread.load(Ordering::Acquire) < MAX_UNREAD_BYTES {
                return true;
            }
            self.wake_reader.notified().await;
        }
    }

    /// Whether the session has ended locally, in which case queued frames are discarded.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }
}

/// Frames, each with its encoded size. They pass between threads as a list, so that the other thread is woken only
/// once.
pub(super) type Frames = Vec<(proto::Frame, usize)>;
/// The sending half of a session's outbound queue.
pub(super) type FrameSender = UnboundedSender<Frames>;

pub(super) fn with_size(frame: proto::Frame) -> (proto::Frame, usize) {
    let size = frame.encoded_len();
    (frame, size)
}

struct Session {
    id: u64,
    /// `None` during shutdown. The session then accepts no more frames, and ends once its queue is written.
    sender: Option<FrameSender>,
    flow: Arc<Flow>,
    cut: CloseHandle,
    node: String,
}

struct QueuedEvent {
    session: u64,
    event: Event,
    /// Set if the event carries a frame: the session's flow control state, and the frame's size in bytes.
    flow: Option<(Arc<Flow>, usize)>,
}

struct State {
    wanted: BTreeMap<Incarnation, String>,
    live: BTreeMap<Incarnation, Session>,
    /// For each peer, the id of the session that the application knows about, because it has received that session's
    /// `Connected` event.
    announced: BTreeMap<Incarnation, u64>,
    next_session_id: u64,
    /// `None` after shutdown.
    events: Option<UnboundedSender<Vec<QueuedEvent>>>,
    stopping: bool,
}

/// The session state shared by the client, the server and the application.
pub(super) struct Hub {
    state: Mutex<State>,
    /// A counter that is incremented whenever the set of nodes to connect to changes.
    pub changed: watch::Sender<u64>,
    /// Whenever a session ends, the id of the node at its other end is sent here.
    ended: UnboundedSender<Incarnation>,
    /// The maximum size of one peer's send queue, in bytes.
    max_queued: usize,
}

/// The ordered stream of events from [`super::Peers`].
pub struct Events {
    items: UnboundedReceiver<Vec<QueuedEvent>>,
    received: std::vec::IntoIter<QueuedEvent>,
    /// The gRPC message that is being unpacked into frames. The pair holds its sender and its remaining undecoded
    /// bytes.
    batch: (Incarnation, Bytes),
    /// Sessions that [`Events::reject_frame`] has ended. Their remaining frames are dropped.
    rejected: BTreeSet<u64>,
    hub: Arc<Hub>,
}

impl std::fmt::Debug for Events {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Events").finish_non_exhaustive()
    }
}

impl Events {
    /// Waits for the next event. Returns `None` after shutdown.
    ///
    /// Cancel safe.
    pub async fn recv(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.try_recv() {
                return Some(event);
            }
            self.received = self.items.recv().await?.into_iter();
        }
    }

    /// Returns the next event if one is available.
    pub fn try_recv(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.unpack() {
                return Some(event);
            }
            if self.received.len() == 0 {
                self.received = self.items.try_recv().ok()?.into_iter();
            }
            let item = self.received.next()?;
            let session = item.session;
            match self.consume(item) {
                Event::Frame(..) if self.rejected.contains(&session) => {}
                Event::Frame(peer, proto::Frame { what: Some(What::Batch(frames)) }) => {
                    self.batch = (peer, frames);
                }
                event => return Some(event),
            }
        }
    }

    /// Ends the session with a peer whose last frame was invalid. The nodes then reconnect. Later frames of that
    /// session are dropped, because they may depend on the invalid one.
    pub fn reject_frame(&mut self, peer: Incarnation, reason: &str) {
        let Some(session) = self.hub.lock().announced.get(&peer).copied() else { return };
        if self.batch.0 == peer {
            self.batch.1.clear();
        }
        self.rejected.insert(session);
        self.hub.end(peer, session, reason);
    }

    fn unpack(&mut self) -> Option<Event> {
        let peer = self.batch.0;
        match batch::unpack(&mut self.batch.1)? {
            Ok(frame) => Some(Event::Frame(peer, frame)),
            Err(reason) => {
                self.reject_frame(peer, reason);
                None
            }
        }
    }

    fn consume(&mut self, item: QueuedEvent) -> Event {
        if let Some((flow, size)) = item.flow {
            let before = flow.unread.fetch_sub(size, Ordering::AcqRel);
            if before >= MAX_UNREAD_BYTES && before - size < MAX_UNREAD_BYTES {
                flow.wake_reader.notify_one();
            }
        }
        match &item.event {
            Event::Connected(peer) => drop(self.hub.lock().announced.insert(*peer, item.session)),
            Event::Disconnected(peer) => {
                self.rejected.remove(&item.session);
                self.hub.lock().announced.remove(peer);
            }
            _ => {}
        }
        item.event
    }
}

impl State {
    fn emit(&self, session: u64, event: Event) {
        self.emit_all(vec![QueuedEvent { session, event, flow: None }]);
    }

    fn emit_all(&self, items: Vec<QueuedEvent>) {
        if let Some(events) = &self.events {
            // Sending fails only if the receiver was dropped, which means that the node is shutting down.
            drop(events.send(items));
        }
    }
}

impl Hub {
    /// Creates a hub, its event stream, and a channel that reports the peer of each session that ends.
    pub fn new(max_queued: usize) -> (Arc<Self>, Events, UnboundedReceiver<Incarnation>) {
        let (events, items) = mpsc::unbounded_channel();
        let (ended, endings) = mpsc::unbounded_channel();
        let state = State {
            wanted: BTreeMap::new(),
            live: BTreeMap::new(),
            announced: BTreeMap::new(),
            next_session_id: 1,
            events: Some(events),
            stopping: false,
        };
        let hub = Arc::new(Self { state: Mutex::new(state), changed: watch::Sender::new(0), ended, max_queued });
        let (received, batch) = (Vec::new().into_iter(), (Incarnation(0), Bytes::new()));
        (hub.clone(), Events { items, received, batch, rejected: BTreeSet::new(), hub }, endings)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the nodes that this node should be connected to, with their addresses. Ends the sessions with all other
    /// nodes.
    pub fn set_wanted(&self, wanted: BTreeMap<Incarnation, String>) {
        let mut state = self.lock();
        if state.wanted == wanted {
            return;
        }
        state.wanted = wanted;
        let State { wanted, live, .. } = &mut *state;
        let gone: Vec<_> = live.keys().filter(|peer| !wanted.contains_key(peer)).copied().collect();
        for peer in gone {
            self.finish(&mut state, peer, "the node has left the cluster");
        }
        drop(state);
        self.changed.send_modify(|n| *n += 1);
    }

    /// The nodes that this node should be connected to, with their addresses.
    pub fn wanted(&self) -> BTreeMap<Incarnation, String> {
        self.lock().wanted.clone()
    }

    /// The peer's address, or `None` if this node should not be connected to it.
    pub fn address(&self, peer: Incarnation) -> Option<String> {
        self.lock().wanted.get(&peer).cloned()
    }

    /// Whether a session with the peer is established.
    pub fn is_live(&self, peer: Incarnation) -> bool {
        self.lock().live.contains_key(&peer)
    }

    /// The number of established sessions.
    pub fn count(&self) -> usize {
        self.lock().live.len()
    }

    /// Registers a new session, which replaces any existing session with the peer. Returns the session's id. Returns
    /// `None` if this node is stopping, or if the peer is not among the nodes that it should be connected to.
    pub fn begin(
        &self,
        peer: Incarnation,
        node: String,
        sender: FrameSender,
        flow: Arc<Flow>,
        cut: CloseHandle,
    ) -> Option<u64> {
        let mut state = self.lock();
        if state.stopping || !state.wanted.contains_key(&peer) {
            return None;
        }
        self.finish(&mut state, peer, "replaced by a new session");
        let id = state.next_session_id;
        state.next_session_id += 1;
        tracing::debug!(%peer, node, "mesh session established");
        state.live.insert(peer, Session { id, sender: Some(sender), flow, cut, node });
        state.emit(id, Event::Connected(peer));
        Some(id)
    }

    /// Ends the session `id`, unless it has already ended.
    pub fn end(&self, peer: Incarnation, id: u64, reason: &str) {
        let mut state = self.lock();
        if state.live.get(&peer).is_some_and(|live| live.id == id) {
            self.finish(&mut state, peer, reason);
        }
    }

    fn finish(&self, state: &mut State, peer: Incarnation, why: &str) {
        let Some(live) = state.live.remove(&peer) else { return };
        tracing::warn!(%peer, node = live.node, why, "mesh session ended");
        live.flow.ended.store(true, Ordering::Release);
        live.flow.wake_reader.notify_one();
        live.cut.close();
        state.emit(live.id, Event::Disconnected(peer));
        let _ = self.ended.send(peer);
    }

    /// Queues a non-empty list of received frames for the application. Returns `false` if their session has ended.
    pub fn deliver(&self, peer: Incarnation, id: u64, frames: Frames) -> bool {
        let state = self.lock();
        let Some(live) = state.live.get(&peer).filter(|live| live.id == id) else { return false };
        live.flow.unread.fetch_add(frames.iter().map(|(_, size)| size).sum(), Ordering::AcqRel);
        let item = |(frame, size)| QueuedEvent {
            session: id,
            event: Event::Frame(peer, frame),
            flow: Some((live.flow.clone(), size)),
        };
        state.emit_all(frames.into_iter().map(item).collect());
        true
    }

    /// Emits [`Event::Refused`] if this node should be connected to the peer but has no session with it.
    pub fn report_refused(&self, peer: Incarnation) {
        let state = self.lock();
        if state.wanted.contains_key(&peer) && !state.live.contains_key(&peer) {
            tracing::info!(%peer, "node refuses mesh connections");
            state.emit(0, Event::Refused(peer));
        }
    }

    /// Queues frames on the current session with the node `to`. Drops them if the application has not yet received that
    /// session's `Connected` event, because the application may have meant them for an earlier session.
    pub fn send(&self, to: Incarnation, outbox: Outbox) {
        let mut state = self.lock();
        let State { live, announced, .. } = &mut *state;
        let Some(live) = live.get(&to).filter(|live| announced.get(&to) == Some(&live.id)) else { return };
        let Some(sender) = &live.sender else { return };
        let frames: Frames = outbox.into_messages().into_iter().map(with_size).collect();
        if let Some((_, size)) = frames.iter().find(|(_, size)| *size > MAX_FRAME_BYTES) {
            tracing::error!(peer = %to, size, max = MAX_FRAME_BYTES, "mesh frame exceeds the size limit");
            return self.finish(&mut state, to, "mesh frame exceeds the size limit");
        }
        let size: usize = frames.iter().map(|(_, size)| size).sum();
        let queued = live.flow.queued.fetch_add(size, Ordering::AcqRel) + size;
        drop(sender.send(frames));
        if queued > self.max_queued {
            tracing::warn!(peer = %to, queued, max = self.max_queued, "mesh send queue is full; the node reads too slowly");
            self.finish(&mut state, to, "the send queue is full");
        }
    }

    /// The size of the peer's send queue, in bytes.
    pub fn queued_bytes(&self, to: Incarnation) -> usize {
        self.lock().live.get(&to).map_or(0, |live| live.flow.queued.load(Ordering::Acquire))
    }

    /// Rejects new sessions, and lets the existing ones end once their queues are written.
    pub fn drain(&self) {
        let mut state = self.lock();
        state.stopping = true;
        for live in state.live.values_mut() {
            live.sender = None;
        }
    }

    /// Ends all sessions immediately, and closes the event stream.
    pub fn end_all(&self) {
        let mut state = self.lock();
        state.stopping = true;
        while let Some(peer) = state.live.keys().next().copied() {
            self.finish(&mut state, peer, "this node is shutting down");
        }
        state.events = None;
    }
}
