//! The channel between the event loop and the threads that serve direct clients.
//!
//! Each such thread attaches a [`Port`] to the [`Hub`]. It sends [`Event`]s to the loop, and receives one [`Batch`] of
//! deliveries for each turn of the loop. All ports share that batch, so the cost on the loop does not depend on the
//! number of threads. Both directions are bounded in bytes: the producer stops while the consumer is behind.

mod settings;

use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::{Notify, watch};
use warren_node::Node;
use warren_xmpp::direct::{Delivery, Event, GatewayId};

pub use self::settings::ClientSettings;
use self::settings::Publisher;

/// The threads stop reading from clients while the loop has this many bytes of events to handle.
const MAX_EVENT_BYTES: usize = 256 << 10;
/// The loop stops writing while the threads have this many bytes of deliveries to handle.
const MAX_DELIVERY_BYTES: usize = 4 << 20;
/// A port's index is one byte of a connection id.
const MAX_PORTS: usize = 256;

/// The kind of work that the thread behind a [`Port`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Serves client sessions.
    Sessions,
    /// Stores account data, and receives [`Delivery::Offline`].
    Accounts,
}

/// Counts the bytes in a queue, and lets the producer wait until they are below the limit.
#[derive(Debug)]
struct Budget {
    used: AtomicUsize,
    limit: usize,
    freed: Notify,
}

impl Budget {
    fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { used: AtomicUsize::new(0), limit, freed: Notify::new() })
    }

    fn has_capacity(&self) -> bool {
        self.used.load(Ordering::Acquire) < self.limit
    }

    fn charge(&self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::AcqRel);
    }

    fn release(&self, bytes: usize) {
        let before = self.used.fetch_sub(bytes, Ordering::AcqRel);
        if before >= self.limit && before - bytes < self.limit {
            self.freed.notify_waiters();
        }
    }

    async fn capacity(&self) {
        loop {
            // The future receives notifications from its creation on, so none is lost between the check and the wait.
            let freed = self.freed.notified();
            if self.has_capacity() {
                return;
            }
            freed.await;
        }
    }
}

/// Sends events to the event loop.
#[derive(Clone, Debug)]
pub struct Sender {
    events: UnboundedSender<Event>,
    budget: Arc<Budget>,
}

impl Sender {
    /// Queues an event, even if there is no capacity. The event is dropped if the loop has stopped.
    pub fn send(&self, event: Event) {
        self.budget.charge(event.memory_size());
        drop(self.events.send(event));
    }

    /// Whether the loop keeps up with the events. Read from clients only while this is true.
    pub fn has_capacity(&self) -> bool {
        self.budget.has_capacity()
    }

    /// Waits until [`Sender::has_capacity`] is true. Cancel-safe.
    pub async fn capacity(&self) {
        self.budget.capacity().await;
    }
}

/// The deliveries of one turn of the event loop, in order. It may include deliveries for the sessions of other ports.
#[derive(Clone, Debug)]
pub struct Batch(Arc<Deliveries>);

/// Holds its share of the budget until every port has dropped the batch.
#[derive(Debug)]
struct Deliveries {
    items: Vec<Delivery>,
    bytes: usize,
    budget: Arc<Budget>,
}

impl Batch {
    fn new(items: Vec<Delivery>, budget: &Arc<Budget>) -> Self {
        let bytes = items.iter().map(Delivery::memory_size).sum();
        budget.charge(bytes);
        Self(Arc::new(Deliveries { items, bytes, budget: budget.clone() }))
    }
}

impl Deref for Batch {
    type Target = [Delivery];

    fn deref(&self) -> &[Delivery] {
        &self.0.items
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        self.budget.release(self.bytes);
    }
}

/// One thread's connection to the event loop. The thread must keep receiving, because an unread batch delays the output
/// for all ports.
#[derive(Debug)]
pub struct Port {
    index: u8,
    batches: UnboundedReceiver<Batch>,
    sender: Sender,
}

impl Port {
    /// The port number for the connection ids of this port's sessions.
    pub fn index(&self) -> u8 {
        self.index
    }

    /// Waits for the next batch. Returns `None` after the loop has stopped. Cancel-safe.
    pub async fn recv(&mut self) -> Option<Batch> {
        self.batches.recv().await
    }

    /// Returns the next batch without waiting.
    pub fn try_recv(&mut self) -> Option<Batch> {
        self.batches.try_recv().ok()
    }

    /// Whether no batch is waiting.
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns a sender for this port's events.
    pub fn sender(&self) -> Sender {
        self.sender.clone()
    }
}

/// The attached ports, by index. `None` after the loop has stopped.
type Ports = Option<Vec<(Role, UnboundedSender<Batch>)>>;

/// The handle through which threads connect to the event loop.
#[derive(Clone, Debug)]
pub struct Hub {
    gateway: GatewayId,
    sender: Sender,
    ports: Arc<Mutex<Ports>>,
    settings: watch::Receiver<Option<Arc<ClientSettings>>>,
    stopping: watch::Receiver<bool>,
}

impl Hub {
    /// The id of this node's gateway, for the resources that it assigns.
    pub fn gateway(&self) -> GatewayId {
        self.gateway
    }

    /// The current configuration, or `None` while the service accepts no direct clients.
    pub fn settings(&self) -> watch::Receiver<Option<Arc<ClientSettings>>> {
        self.settings.clone()
    }

    /// Becomes true when the node shuts down. Threads must then end their sessions and drop their ports. The sessions
    /// stay in their rooms, because their clients are expected to reconnect.
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.clone()
    }

    /// Returns a sender for events that do not belong to a port.
    pub fn sender(&self) -> Sender {
        self.sender.clone()
    }

    /// Attaches a port. Returns `None` if the loop has stopped or all port numbers have been used.
    pub fn attach(&self, role: Role) -> Option<Port> {
        let mut ports = self.ports();
        let ports = ports.as_mut()?;
        let index = u8::try_from(ports.len()).ok()?;
        let (sender, batches) = mpsc::unbounded_channel();
        ports.push((role, sender));
        Some(Port { index, batches, sender: self.sender() })
    }

    fn ports(&self) -> MutexGuard<'_, Ports> {
        self.ports.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The event loop's end of the channel.
#[derive(Debug)]
pub struct Endpoint {
    hub: Hub,
    events: UnboundedReceiver<Event>,
    /// The event that ended [`Endpoint::wait`].
    next_event: Option<Event>,
    deliveries: Arc<Budget>,
    settings: Publisher,
    stopping: watch::Sender<bool>,
}

impl Endpoint {
    /// Creates the channel for the gateway `gateway`.
    pub fn new(gateway: GatewayId) -> Self {
        let (sender, events) = mpsc::unbounded_channel();
        let (settings, stopping) = (Publisher::default(), watch::Sender::new(false));
        let hub = Hub {
            gateway,
            sender: Sender { events: sender, budget: Budget::new(MAX_EVENT_BYTES) },
            ports: Arc::new(Mutex::new(Some(Vec::new()))),
            settings: settings.subscribe(),
            stopping: stopping.subscribe(),
        };
        Self { hub, events, next_event: None, deliveries: Budget::new(MAX_DELIVERY_BYTES), settings, stopping }
    }

    /// The handle for the threads.
    pub fn hub(&self) -> Hub {
        self.hub.clone()
    }

    /// Publishes the node's configuration to the threads if it has changed.
    pub fn publish_settings(&mut self, node: &Node) {
        if !node.is_storing_service() {
            self.settings.update(node.registry(), node.site());
        }
    }

    /// Returns the next event without waiting.
    pub fn poll(&mut self) -> Option<Event> {
        let event = self.next_event.take().or_else(|| self.events.try_recv().ok())?;
        self.hub.sender.budget.release(event.memory_size());
        Some(event)
    }

    /// Whether [`Endpoint::poll`] has an event.
    pub fn has_events(&self) -> bool {
        self.next_event.is_some() || !self.events.is_empty()
    }

    /// Waits for an event if `reading` is true, and for [`Endpoint::is_writable`] if `writing` is true. Cancel-safe.
    pub async fn wait(&mut self, reading: bool, writing: bool) {
        if reading && self.next_event.is_some() {
            return;
        }
        tokio::select! {
            Some(event) = self.events.recv(), if reading => self.next_event = Some(event),
            () = self.deliveries.capacity(), if writing => {}
            else => std::future::pending().await,
        }
    }

    /// Whether the threads keep up with the deliveries.
    pub fn is_writable(&self) -> bool {
        self.deliveries.has_capacity()
    }

    /// Passes deliveries to the ports that they concern.
    pub fn deliver(&self, mut deliveries: Vec<Delivery>) {
        let offline: Vec<_> = deliveries.extract_if(.., |item| matches!(item, Delivery::Offline { .. })).collect();
        let ports = self.hub.ports();
        let ports = ports.as_deref().unwrap_or_default();
        if !offline.is_empty() {
            let accounts = ports.iter().find(|(role, port)| *role == Role::Accounts && !port.is_closed());
            let batch = Batch::new(offline, &self.deliveries);
            if accounts.is_none_or(|(_, port)| port.send(batch).is_err()) {
                tracing::warn!("dropping stanzas for offline users, because the account store is not running");
            }
        }
        let mut concerned = [false; MAX_PORTS];
        for delivery in &deliveries {
            match delivery {
                Delivery::Multicast { recipients, .. } => {
                    for connection in recipients {
                        concerned[usize::from(connection.port())] = true;
                    }
                }
                Delivery::Unicast { connection, .. } | Delivery::Refusal { connection, .. } => {
                    concerned[usize::from(connection.port())] = true;
                }
                Delivery::Offline { .. } | Delivery::Resync | Delivery::CutOff => concerned.fill(true),
            }
        }
        let batch = Batch::new(deliveries, &self.deliveries);
        for ((_, port), _) in ports.iter().zip(concerned).filter(|(_, concerned)| *concerned) {
            drop(port.send(batch.clone()));
        }
    }

    /// Tells the threads to end their sessions.
    pub fn stop(&self) {
        self.stopping.send_replace(true);
    }

    /// Whether a thread that serves sessions is still attached.
    pub fn has_session_ports(&self) -> bool {
        self.hub.ports().iter().flatten().any(|(role, port)| *role == Role::Sessions && !port.is_closed())
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        *self.hub.ports() = None;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use bytes::Bytes;
    use jid::BareJid;
    use warren_model::Incarnation;
    use warren_xmpp::Stanza;
    use warren_xmpp::direct::ConnectionId;

    use super::*;

    fn endpoint() -> Endpoint {
        Endpoint::new(GatewayId::of(Incarnation(1)))
    }

    fn unicast(port: &Port, bytes: usize) -> Delivery {
        Delivery::Unicast { connection: ConnectionId::new(port.index(), 0, 0), stanzas: vec![0; bytes].into() }
    }

    #[test]
    fn deliveries_wake_only_the_ports_that_they_concern() {
        let endpoint = endpoint();
        let mut ports =
            [Role::Sessions, Role::Sessions, Role::Accounts].map(|role| endpoint.hub().attach(role).unwrap());
        let offline = Delivery::Offline { account: BareJid::new("a@x.lit").unwrap(), stanza: Bytes::new() };
        endpoint.deliver(vec![offline, unicast(&ports[1], 1)]);
        let [idle, sessions, accounts] = ports.each_mut().map(Port::try_recv);
        assert!(idle.is_none());
        assert!(matches!(sessions.as_deref(), Some([Delivery::Unicast { .. }])));
        assert!(matches!(accounts.as_deref(), Some([Delivery::Offline { .. }])));
        endpoint.deliver(vec![Delivery::Resync]);
        assert!(ports.iter_mut().all(|port| port.try_recv().is_some()));
    }

    #[test]
    fn output_stops_until_the_port_has_dropped_the_batch() {
        let endpoint = endpoint();
        let mut port = endpoint.hub().attach(Role::Sessions).unwrap();
        endpoint.deliver(vec![unicast(&port, MAX_DELIVERY_BYTES)]);
        let batch = port.try_recv();
        assert!(!endpoint.is_writable());
        drop(batch);
        assert!(endpoint.is_writable());
    }

    #[test]
    fn senders_wait_until_the_loop_has_taken_their_events() {
        let mut endpoint = endpoint();
        let sender = endpoint.hub().sender();
        let message = format!("<message><body>{}</body></message>", "x".repeat(1000));
        let stanza = Stanza::parse(message.as_bytes()).unwrap();
        let count = MAX_EVENT_BYTES.div_ceil(stanza.memory_size());
        (0..count).for_each(|_| sender.send(Event::Reply(stanza.clone())));
        let (mut capacity, mut context) = (pin!(sender.capacity()), Context::from_waker(Waker::noop()));
        assert!(capacity.as_mut().poll(&mut context).is_pending());
        (0..count).for_each(|_| assert!(endpoint.poll().is_some()));
        assert!(capacity.poll(&mut context).is_ready());
    }
}
