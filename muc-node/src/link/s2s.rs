//! The node's transport in S2S mode (`transport.s2s`): native server-to-server streams (RFC 6120).
//!
//! All connections run on one separate thread. The node opens one outgoing stream per domain when it has output for
//! that domain, and receives stanzas on the streams that other servers open ([`accept`]). The event loop sends buffers
//! of output to the connections, and receives batches of stanzas from them. Both channels have a small capacity, which
//! provides back-pressure in each direction.
//!
//! A peer that is paired ([`pairing`]) or on a constrained link gets a single connection for both directions instead, if it
//! supports that ([`compact`]).

mod accept;
mod args;
mod certificates;
mod compact;
mod deny;
mod dial;
mod events;
pub mod failures;
#[cfg(test)]
mod fixture;
mod handshake;
mod identity;
mod meter;
mod outgoing;
pub(crate) mod pairing;
mod peers;
mod preferred;
mod redial;
mod resolve;
pub mod secrets;
mod shared;
mod start;
mod status;
mod traffic;
mod tuning;
mod unsent;
mod usage;

use std::collections::VecDeque;
use std::future::pending;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use warren_model::backoff::Backoff;
use warren_model::{Now, S2sConfig, ServiceConfig};
use warren_node::{Input, Node};
use warren_room::Site;
use warren_stream::jitter;

use super::{LinkEvent, LinkOptions};
use crate::cluster::{Cluster, PeerLinkEvent};

use compact::Links;
use failures::Failures;
use outgoing::Outgoing;
use shared::{Inbound, Shared, StreamEvent};
use traffic::TrafficTable;

pub use args::S2sArgs;
pub(crate) use identity::names_domain;
pub(crate) use start::raise_open_file_limit;

/// The default S2S port (RFC 6120 section 14.7).
const DEFAULT_PORT: u16 = 5269;
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(500);
/// A node may open the listener only while it holds a valid cluster lease. Without one, it checks again at this
/// interval.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between two [`Input::ReadingPaused`].
const PAUSE_REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The most stanzas that a connection passes to the event loop at once. Batching them avoids one wake-up per stanza.
const MAX_BATCH_STANZAS: usize = 128;

/// The S2S listener and all incoming and outgoing streams.
pub struct Streams {
    service: ServiceConfig,
    policy: S2sConfig,
    options: LinkOptions,
    backoff: Backoff,
    seed: u64,
    state: State,
    connects: u64,
    failure: Option<String>,
    failures: Failures,
}

enum State {
    Off,
    /// The next attempt to open the listener is due at this time.
    Waiting(Duration),
    Open(Box<Open>),
}

struct Open {
    /// `None` once shutdown has started.
    shared: Option<(Arc<Shared>, Handle)>,
    shutdown: watch::Sender<bool>,
    site: watch::Sender<Arc<Site>>,
    outgoing: Outgoing,
    links: Links,
    traffic: TrafficTable,
    stream_events: mpsc::UnboundedReceiver<StreamEvent>,
    stanzas: mpsc::Receiver<Vec<Inbound>>,
    /// Items that were received on `stanzas` but have not been processed yet.
    unread: VecDeque<Inbound>,
    events: VecDeque<LinkEvent>,
    /// Error replies to refused stanzas.
    replies: Vec<Bytes>,
    /// When the last [`Input::ReadingPaused`] was queued.
    pause_reported_at: Duration,
    /// All connections have finished, although some of their stanzas may still be unread.
    finished: bool,
}

impl Streams {
    /// Creates the link. The listener opens on the first [`Streams::tick`].
    pub fn new(service: &ServiceConfig, policy: &S2sConfig, options: &LinkOptions, now: Now) -> Self {
        Self {
            service: service.clone(),
            policy: policy.clone(),
            options: options.clone(),
            backoff: Backoff::default(),
            seed: options.seed,
            state: State::Waiting(now.mono),
            connects: 0,
            failure: None,
            failures: Failures::default(),
        }
    }

    /// Starts to close all streams gracefully. Stanzas that arrive meanwhile are still read.
    pub fn close(&mut self) {
        match &mut self.state {
            State::Open(open) => {
                open.shared = None;
                open.outgoing.close();
                open.links.relay.close();
                open.apply_link_effects();
                open.shutdown.send_replace(true);
            }
            state => *state = State::Off,
        }
    }

    /// Whether the listener and all streams are closed.
    pub fn is_closed(&self) -> bool {
        matches!(self.state, State::Off)
    }

    /// Whether the node accepts and opens streams.
    pub fn is_online(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.shared.is_some())
    }

    /// The number of outgoing streams that servers have accepted.
    pub fn connect_count(&self) -> u64 {
        self.connects
    }

    /// The latest failures of the streams with home and peer domains.
    pub fn failures(&self) -> &Failures {
        &self.failures
    }

    /// Takes the reason why the listener last failed to open.
    pub fn take_failure(&mut self) -> Option<String> {
        self.failure.take()
    }

    /// Whether all output that can currently be written has been written.
    pub fn is_flushed(&self, node: &Node) -> bool {
        let State::Open(open) = &self.state else { return true };
        // Ask the connections to wake the event loop after their next write. Do so before the check below, so that no
        // write that completes in between is missed.
        if let Some((shared, _)) = &open.shared {
            shared.notify_on_write.store(true, Ordering::SeqCst);
        }
        open.outgoing.is_flushed(node, crate::clock::boot()) && open.links.relay.is_flushed(node)
    }

    /// The time at which [`Streams::tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        match &self.state {
            State::Off => None,
            State::Waiting(until) => Some(*until),
            State::Open(open) => open.outgoing.next_deadline().into_iter().chain(open.links.next_deadline()).min(),
        }
    }

    /// Waits for a stream event or, if `reading`, for incoming stanzas.
    pub async fn wait(&mut self, reading: bool) {
        let State::Open(open) = &mut self.state else { return pending().await };
        if !open.events.is_empty() || reading && !open.unread.is_empty() {
            return;
        }
        tokio::select! {
            event = open.stream_events.recv(), if !open.finished => match event {
                Some(event) => self.handle(event),
                None => open.finished = true,
            },
            Some(batch) = open.stanzas.recv(), if reading => open.unread = batch.into(),
            else => pending().await,
        }
    }

    /// Opens the listener when that is due and `may_listen` is true. Also passes changed FederationPeer settings to the
    /// connections, and handles the connections' events. `reading` is false while back-pressure stops the input.
    pub fn tick(&mut self, node: &Node, now: Now, reading: bool, may_listen: bool) {
        if let State::Waiting(until) = self.state
            && now.mono >= until
        {
            if !may_listen {
                self.state = State::Waiting(now.mono + LEASE_POLL_INTERVAL);
                return;
            }
            match Open::new(&self.service, &self.policy, &self.options, node.site(), now) {
                Ok(open) => {
                    self.backoff.reset();
                    self.state = State::Open(Box::new(open));
                }
                Err(error) => {
                    self.seed = self.seed.wrapping_add(1);
                    let wait = jitter(self.backoff.advance(INITIAL_RETRY_DELAY, self.options.retry_max), self.seed);
                    tracing::warn!(retry_ms = wait.as_millis(), "cannot start the S2S listener: {error:#}");
                    self.failure = Some(format!("{error:#}"));
                    self.state = State::Waiting(now.mono + wait);
                }
            }
        }
        self.drain_stream_events();
        let State::Open(open) = &mut self.state else { return };
        if let Some((shared, _)) = &open.shared
            && !Arc::ptr_eq(&open.site.borrow(), node.site())
        {
            for (domain, before) in &open.site.borrow().peers {
                if !node.site().peers.contains_key(domain) {
                    shared.peers.record_deletion(before);
                }
                if node.site().peers.get(domain).is_none_or(|peer| peer.streams.pairing != before.streams.pairing) {
                    self.failures.forget(domain);
                    open.traffic.set_authentication(domain, None);
                }
            }
            open.traffic.set_peers(node.site());
            open.links.set_peers(node.site(), now.mono);
            open.site.send_replace(node.site().clone());
            shared.keyring.refresh();
        }
        open.links.tick(node.site(), now.mono);
        open.apply_link_effects();
        if !reading && now.mono >= open.pause_reported_at + PAUSE_REPORT_INTERVAL {
            open.pause_reported_at = now.mono;
            open.events.push_back(LinkEvent::Input(Input::ReadingPaused));
        }
    }

    /// Exchanges the messages with which the nodes of a site share their compact links.
    pub fn exchange(&mut self, cluster: Option<&mut Cluster>, events: Vec<PeerLinkEvent>, now: Now) {
        if let State::Open(open) = &mut self.state {
            open.links.exchange(cluster, events, now.mono);
            open.apply_link_effects();
        }
    }

    /// Ends the backoff after a failed attempt to connect to `domain`.
    pub fn retry_now(&mut self, domain: &str) {
        if let State::Open(open) = &mut self.state {
            open.outgoing.retry_now(domain, crate::clock::boot());
        }
    }

    /// Converts about `max_bytes` of received stanzas to events for [`Streams::poll`]. Returns their approximate size
    /// in bytes, or `None` if no stanza is waiting.
    pub fn read(&mut self, max_bytes: usize) -> Option<usize> {
        let State::Open(open) = &mut self.state else { return None };
        let mut read = 0;
        while read < max_bytes
            && let Some(inbound) = open.next_inbound()
        {
            read += open.enqueue(inbound);
        }
        (read > 0).then_some(read)
    }

    /// Returns the next event.
    pub fn poll(&mut self) -> Option<LinkEvent> {
        let State::Open(open) = &mut self.state else { return None };
        let event = open.events.pop_front();
        if event.is_some() || !open.finished || !open.stanzas.is_empty() || !open.unread.is_empty() {
            return event;
        }
        tracing::info!("all S2S streams are closed");
        self.state = State::Off;
        Some(LinkEvent::Input(Input::LinkDown))
    }

    /// Passes the node's output to the outgoing streams as far as they accept it, and opens missing streams.
    pub fn flush(&mut self, node: &mut Node, now: Now) {
        let State::Open(open) = &mut self.state else { return };
        for reply in open.replies.drain(..) {
            node.send(reply);
        }
        if let Some((shared, runtime)) = &open.shared {
            open.links.flush(node, now);
            open.outgoing.flush(node, &mut open.links, (shared, runtime), now);
        }
    }
}

impl Open {
    fn apply_link_effects(&mut self) {
        for domain in self.links.take_abandoned() {
            self.outgoing.abandon(&domain);
        }
        self.events.extend(self.links.take_inputs().into_iter().map(LinkEvent::Input));
    }

    fn next_inbound(&mut self) -> Option<Inbound> {
        if self.unread.is_empty() {
            self.unread = self.stanzas.try_recv().ok()?.into();
        }
        self.unread.pop_front()
    }

    /// Queues the link event for an item, and returns the item's approximate size in bytes.
    fn enqueue(&mut self, inbound: Inbound) -> usize {
        let (event, bytes) = match inbound {
            Inbound::Stanza(stanza) => {
                let bytes = stanza.memory_size();
                (LinkEvent::Input(Input::Stanza(stanza)), bytes)
            }
            Inbound::Refused(limit, reply) => {
                let bytes = 128 + reply.as_ref().map_or(0, Bytes::len);
                self.replies.extend(reply);
                (LinkEvent::Refused(limit), bytes)
            }
        };
        self.events.push_back(event);
        bytes
    }
}

/// Locks a mutex. The values behind these mutexes stay consistent even if a holder panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
