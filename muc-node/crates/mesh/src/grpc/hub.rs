//! Who should be connected, who is, and what the owner of the peers has been told of it. The one place where sessions
//! begin and end, so that their order is the order of this lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::{Notify, watch};
use warren_model::Incarnation;
use warren_tls::Cut;

use super::proto::{self, frame::What};
use super::{MAX_FRAME, MAX_UNREAD, Outbox, batch};

/// What happens to sessions.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A session with it has begun.
    Connected(Incarnation),
    /// It has ended, and what was under way is lost.
    Disconnected(Incarnation),
    /// After a session that was established, nobody listens at its address. Once per session, whichever side called; it
    /// may come after several attempts that ended otherwise.
    Refused(Incarnation),
    /// It said this.
    Frame(Incarnation, proto::Frame),
}

/// How much is under way in one session. Bytes of frames as they are encoded.
#[derive(Debug, Default)]
pub(super) struct Flow {
    /// Waits to be written.
    queued: AtomicUsize,
    /// Was read, and nobody has taken it.
    unread: AtomicUsize,
    ended: AtomicBool,
    /// Something of the above has changed for the reader.
    moved: Notify,
}

impl Flow {
    /// So much was taken to be written.
    pub fn written(&self, size: usize) {
        self.queued.fetch_sub(size, Ordering::AcqRel);
    }

    /// Waits until more may be read; false: the session has ended.
    pub async fn readable(&self) -> bool {
        loop {
            if self.ended.load(Ordering::Acquire) {
                return false;
            }
            if self.unread.load(Ordering::Acquire) < MAX_UNREAD {
                return true;
            }
            self.moved.notified().await;
        }
    }

    /// Whether the session has ended here; what waits is not written any more.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }
}

/// Frames, each with its size. They pass between threads in batches, to wake the other thread once.
pub(super) type Frames = Vec<(proto::Frame, usize)>;
/// The end of a queue at which frames are put in.
pub(super) type Pipe = UnboundedSender<Frames>;

pub(super) fn with_size(frame: proto::Frame) -> (proto::Frame, usize) {
    let size = frame.encoded_len();
    (frame, size)
}

struct Live {
    id: u64,
    /// `None`: nothing more is said, and the session ends when all has been.
    pipe: Option<Pipe>,
    flow: Arc<Flow>,
    cut: Cut,
    node: String,
    /// The peer takes batches.
    batches: bool,
}

struct Item {
    session: u64,
    event: Event,
    /// Of a frame: its session's, and its size.
    flow: Option<(Arc<Flow>, usize)>,
}

struct State {
    wanted: BTreeMap<Incarnation, String>,
    live: BTreeMap<Incarnation, Live>,
    /// The sessions that the owner knows of.
    told: BTreeMap<Incarnation, u64>,
    next: u64,
    /// `None`: it is over.
    events: Option<UnboundedSender<Vec<Item>>>,
    stopping: bool,
}

/// Shared by all parts.
pub(super) struct Hub {
    state: Mutex<State>,
    /// Counts changes of who is wanted.
    pub changed: watch::Sender<u64>,
    /// Sessions that have ended.
    ended: UnboundedSender<Incarnation>,
    /// Bytes that may wait for one peer.
    max_queued: usize,
}

/// What [`super::Peers`] has to say, in order.
pub struct Events {
    items: UnboundedReceiver<Vec<Item>>,
    received: std::vec::IntoIter<Item>,
    /// The rest of a batch, and who sent it.
    batch: (Incarnation, Bytes),
    /// Sessions that [`Events::refuse`] has ended.
    refused: BTreeSet<u64>,
    hub: Arc<Hub>,
}

impl std::fmt::Debug for Events {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Events").finish_non_exhaustive()
    }
}

impl Events {
    /// The next one. `None`: the peers were shut down.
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

    /// The next one, if there is one now.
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
            match self.take(item) {
                Event::Frame(..) if self.refused.contains(&session) => {}
                Event::Frame(peer, proto::Frame { what: Some(What::Batch(frames)) }) => {
                    self.batch = (peer, frames);
                }
                event => return Some(event),
            }
        }
    }

    /// Ends the session with a peer whose last frame cannot be understood; it begins anew. The frames behind that one are dropped:
    /// they would leave a gap.
    pub fn refuse(&mut self, peer: Incarnation, why: &str) {
        let Some(session) = self.hub.lock().told.get(&peer).copied() else { return };
        if self.batch.0 == peer {
            self.batch.1.clear();
        }
        self.refused.insert(session);
        self.hub.end(peer, session, why);
    }

    fn unpack(&mut self) -> Option<Event> {
        let peer = self.batch.0;
        match batch::unpack(&mut self.batch.1)? {
            Ok(frame) => Some(Event::Frame(peer, frame)),
            Err(why) => {
                self.refuse(peer, why);
                None
            }
        }
    }

    fn take(&mut self, item: Item) -> Event {
        if let Some((flow, size)) = item.flow {
            let before = flow.unread.fetch_sub(size, Ordering::AcqRel);
            if before >= MAX_UNREAD && before - size < MAX_UNREAD {
                flow.moved.notify_one();
            }
        }
        match &item.event {
            Event::Connected(peer) => drop(self.hub.lock().told.insert(*peer, item.session)),
            Event::Disconnected(peer) => {
                self.refused.remove(&item.session);
                self.hub.lock().told.remove(peer);
            }
            _ => {}
        }
        item.event
    }
}

impl State {
    fn say(&self, session: u64, event: Event) {
        self.say_all(vec![Item { session, event, flow: None }]);
    }

    fn say_all(&self, items: Vec<Item>) {
        if let Some(events) = &self.events {
            // Nobody listens any more: we are about to end.
            drop(events.send(items));
        }
    }
}

impl Hub {
    /// A hub, what comes out of it, and the peers whose sessions have ended.
    pub fn new(max_queued: usize) -> (Arc<Self>, Events, UnboundedReceiver<Incarnation>) {
        let (events, items) = mpsc::unbounded_channel();
        let (ended, endings) = mpsc::unbounded_channel();
        let state = State {
            wanted: BTreeMap::new(),
            live: BTreeMap::new(),
            told: BTreeMap::new(),
            next: 1,
            events: Some(events),
            stopping: false,
        };
        let hub = Arc::new(Self { state: Mutex::new(state), changed: watch::Sender::new(0), ended, max_queued });
        let (received, batch) = (Vec::new().into_iter(), (Incarnation(0), Bytes::new()));
        (hub.clone(), Events { items, received, batch, refused: BTreeSet::new(), hub }, endings)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Who should be connected. Sessions with others end.
    pub fn set(&self, wanted: BTreeMap<Incarnation, String>) {
        let mut state = self.lock();
        if state.wanted == wanted {
            return;
        }
        state.wanted = wanted;
        let State { wanted, live, .. } = &mut *state;
        let gone: Vec<_> = live.keys().filter(|peer| !wanted.contains_key(peer)).copied().collect();
        for peer in gone {
            self.finish(&mut state, peer, "it is not in the table any more");
        }
        drop(state);
        self.changed.send_modify(|n| *n += 1);
    }

    /// All who should be connected.
    pub fn wanted(&self) -> BTreeMap<Incarnation, String> {
        self.lock().wanted.clone()
    }

    /// Where it is reached, if it should be connected.
    pub fn address(&self, peer: Incarnation) -> Option<String> {
        self.lock().wanted.get(&peer).cloned()
    }

    /// Whether there is a session.
    pub fn is_live(&self, peer: Incarnation) -> bool {
        self.lock().live.contains_key(&peer)
    }

    /// Number of sessions.
    pub fn count(&self) -> usize {
        self.lock().live.len()
    }

    /// A session begins and takes the place of the one that there may be. `None`: it is not wanted.
    pub fn begin(&self, peer: Incarnation, hello: proto::Hello, pipe: Pipe, flow: Arc<Flow>, cut: Cut) -> Option<u64> {
        let proto::Hello { node, batches, .. } = hello;
        let mut state = self.lock();
        if state.stopping || !state.wanted.contains_key(&peer) {
            return None;
        }
        self.finish(&mut state, peer, "a new one takes its place");
        let id = state.next;
        state.next += 1;
        tracing::debug!(%peer, node, "a session has begun");
        state.live.insert(peer, Live { id, pipe: Some(pipe), flow, cut, node, batches });
        state.say(id, Event::Connected(peer));
        Some(id)
    }

    /// That session ends, if it has not yet.
    pub fn end(&self, peer: Incarnation, id: u64, why: &str) {
        let mut state = self.lock();
        if state.live.get(&peer).is_some_and(|live| live.id == id) {
            self.finish(&mut state, peer, why);
        }
    }

    fn finish(&self, state: &mut State, peer: Incarnation, why: &str) {
        let Some(live) = state.live.remove(&peer) else { return };
        tracing::warn!(%peer, node = live.node, why, "the session with another node has ended");
        live.flow.ended.store(true, Ordering::Release);
        live.flow.moved.notify_one();
        live.cut.cut();
        state.say(live.id, Event::Disconnected(peer));
        let _ = self.ended.send(peer);
    }

    /// Frames came, at least one; false: their session is over.
    pub fn frames(&self, peer: Incarnation, id: u64, frames: Frames) -> bool {
        let state = self.lock();
        let Some(live) = state.live.get(&peer).filter(|live| live.id == id) else { return false };
        live.flow.unread.fetch_add(frames.iter().map(|(_, size)| size).sum(), Ordering::AcqRel);
        let item = |(frame, size)| Item {
            session: id,
            event: Event::Frame(peer, frame),
            flow: Some((live.flow.clone(), size)),
        };
        state.say_all(frames.into_iter().map(item).collect());
        true
    }

    /// Nobody listens at its address.
    pub fn refused(&self, peer: Incarnation) {
        let state = self.lock();
        if state.wanted.contains_key(&peer) && !state.live.contains_key(&peer) {
            tracing::info!(%peer, "its address refuses");
            state.say(0, Event::Refused(peer));
        }
    }

    /// Puts frames into the session that the owner knows of.
    pub fn send(&self, to: Incarnation, outbox: Outbox) {
        let mut state = self.lock();
        let State { live, told, .. } = &mut *state;
        let Some(live) = live.get(&to).filter(|live| told.get(&to) == Some(&live.id)) else { return };
        let Some(pipe) = &live.pipe else { return };
        let frames: Frames = outbox.messages(live.batches).into_iter().map(with_size).collect();
        if let Some((_, size)) = frames.iter().find(|(_, size)| *size > MAX_FRAME) {
            tracing::error!(peer = %to, size, max = MAX_FRAME, "a frame is too long to be said");
            return self.finish(&mut state, to, "a frame is too long to be said");
        }
        let size: usize = frames.iter().map(|(_, size)| size).sum();
        let queued = live.flow.queued.fetch_add(size, Ordering::AcqRel) + size;
        drop(pipe.send(frames));
        if queued > self.max_queued {
            tracing::warn!(peer = %to, queued, max = self.max_queued, "a peer does not take what it is told");
            self.finish(&mut state, to, "too much waits for it");
        }
    }

    /// What waits for it.
    pub fn queued_bytes(&self, to: Incarnation) -> usize {
        self.lock().live.get(&to).map_or(0, |live| live.flow.queued.load(Ordering::Acquire))
    }

    /// No session begins any more, and those that there are end when all has been said.
    pub fn drain(&self) {
        let mut state = self.lock();
        state.stopping = true;
        for live in state.live.values_mut() {
            live.pipe = None;
        }
    }

    /// All sessions end now.
    pub fn end_all(&self) {
        let mut state = self.lock();
        state.stopping = true;
        while let Some(peer) = state.live.keys().next().copied() {
            self.finish(&mut state, peer, "this node stops");
        }
        state.events = None;
    }
}
