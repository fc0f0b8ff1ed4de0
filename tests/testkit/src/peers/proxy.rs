//! A TCP proxy that injects network faults, latency and bandwidth limits.

use std::{
    collections::VecDeque,
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::Result;
use minidom::Element;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep_until},
};

use super::{
    ports::Port,
    xml::{Incoming, StreamReader},
};

/// How the proxy treats both existing and new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Forwards all data.
    Pass,
    /// Reads and discards all data, including data in flight. New connections are accepted but get no response. A close
    /// on one side does not reach the other.
    BlackHole,
    /// Stops reading, so that the senders' buffers fill. New connections are accepted but get no response.
    Stall,
    /// Resets all connections and refuses new ones.
    Refuse,
}

/// Traffic statistics since the proxy started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The bytes forwarded to the server.
    pub passed_up: u64,
    /// The bytes forwarded to the client.
    pub passed_down: u64,
    /// The bytes discarded on the way to the server.
    pub dropped_up: u64,
    /// The bytes discarded on the way to the client.
    pub dropped_down: u64,
    /// The total number of accepted connections.
    pub accepted: u64,
    /// The number of currently open connections.
    pub live: u64,
}

impl Counters {
    /// Adds the counters of two proxies.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            passed_up: self.passed_up + other.passed_up,
            passed_down: self.passed_down + other.passed_down,
            dropped_up: self.dropped_up + other.dropped_up,
            dropped_down: self.dropped_down + other.dropped_down,
            accepted: self.accepted + other.accepted,
            live: self.live + other.live,
        }
    }
}

/// A bandwidth limit for one direction. Clones share the bandwidth.
#[derive(Clone, Debug)]
pub struct Throttle {
    bytes_per_second: u32,
    busy_until: Arc<Mutex<Instant>>,
}

impl Throttle {
    /// Creates an idle throttle.
    pub fn new(bytes_per_second: u32) -> Self {
        Self { bytes_per_second, busy_until: Arc::new(Mutex::new(Instant::now())) }
    }

    /// Queues `bytes` behind earlier data, and returns the time at which their transmission ends.
    fn schedule(&self, bytes: usize) -> Instant {
        let mut busy_until = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
        *busy_until = (*busy_until).max(Instant::now()) + Duration::from_secs(bytes as u64) / self.bytes_per_second;
        *busy_until
    }
}

/// A proxy for one upstream address. All settings can be changed while it runs.
#[derive(Debug)]
pub struct Proxy {
    port: Arc<Port>,
    shared: Arc<Shared>,
    acceptor: AbortHandle,
}

#[derive(Debug)]
struct Shared {
    state: watch::Sender<State>,
    traffic: [Traffic; 2],
    accepted: AtomicU64,
    live: AtomicU64,
}

#[derive(Clone, Debug)]
struct State {
    mode: Mode,
    /// A counter that is incremented to reset all open connections. Each connection remembers the value when it is
    /// accepted, and is reset when the value changes.
    generation: u64,
    latency: [Duration; 2],
    throttles: Option<[Throttle; 2]>,
    recording: bool,
}

#[derive(Debug, Default)]
struct Traffic {
    passed: AtomicU64,
    dropped: AtomicU64,
    stanzas: Mutex<Vec<Element>>,
}

impl Traffic {
    fn record(&self, reader: &mut StreamReader, bytes: &[u8]) {
        for incoming in reader.feed(bytes).unwrap_or_default() {
            if let Incoming::Stanza(stanza) = incoming {
                self.stanzas.lock().unwrap_or_else(PoisonError::into_inner).push(stanza);
            }
        }
    }
}

const UP: usize = 0;
const DOWN: usize = 1;

impl Proxy {
    /// Starts a proxy that forwards to `upstream`, which need not be listening yet.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub fn start(upstream: SocketAddr) -> Result<Self> {
        Self::start_at(Port::reserve()?, upstream)
    }

    /// Like [`Proxy::start`], but listens on `port`.
    pub fn start_at(port: Port, upstream: SocketAddr) -> Result<Self> {
        let port = Arc::new(port);
        let state =
            State { mode: Mode::Pass, generation: 0, latency: [Duration::ZERO; 2], throttles: None, recording: false };
        let shared = Arc::new(Shared {
            state: watch::Sender::new(state),
            traffic: Default::default(),
            accepted: AtomicU64::new(0),
            live: AtomicU64::new(0),
        });
        let listener = port.listen()?;
        let acceptor = tokio::spawn(accept(port.clone(), listener, upstream, shared.clone())).abort_handle();
        Ok(Self { port, shared, acceptor })
    }

    /// The proxy's listening address.
    pub fn addr(&self) -> SocketAddr {
        self.port.addr()
    }

    /// The port of [`Proxy::addr`].
    pub fn port(&self) -> u16 {
        self.port.number()
    }

    /// Changes the mode. Returning from a fault to [`Mode::Pass`] resets all existing connections, as their endpoints
    /// would eventually do after a real outage.
    pub fn set(&self, mode: Mode) {
        self.shared.state.send_modify(|state| {
            let healed = mode == Mode::Pass && state.mode != Mode::Pass;
            if healed || mode == Mode::Refuse {
                state.generation += 1;
            }
            state.mode = mode;
        });
    }

    /// The same as `set(Mode::Pass)`.
    pub fn heal(&self) {
        self.set(Mode::Pass);
    }

    /// Resets (RST) all open connections without changing the mode.
    pub fn reset_all(&self) {
        self.shared.state.send_modify(|state| state.generation += 1);
    }

    /// Sets the latency towards the server and towards the client. It applies only to bytes that arrive after this
    /// call.
    pub fn latency(&self, up: Duration, down: Duration) {
        self.shared.state.send_modify(|state| state.latency = [up, down]);
    }

    /// Limits the bandwidth towards the server and towards the client. The latency is added after the throttling delay.
    pub fn throttle(&self, up: Throttle, down: Throttle) {
        self.shared.state.send_modify(|state| state.throttles = Some([up, down]));
    }

    /// Records the stanzas of all later connections, which must not use TLS.
    pub fn record(&self) {
        self.shared.state.send_modify(|state| state.recording = true);
    }

    /// The recorded stanzas: first those to the server, then those to the client.
    pub fn recorded(&self) -> [Vec<Element>; 2] {
        self.shared
            .traffic
            .each_ref()
            .map(|traffic| traffic.stanzas.lock().unwrap_or_else(PoisonError::into_inner).clone())
    }

    /// The current mode.
    pub fn mode(&self) -> Mode {
        self.shared.state.borrow().mode
    }

    /// The traffic statistics so far.
    pub fn counters(&self) -> Counters {
        let [up, down] = &self.shared.traffic;
        Counters {
            passed_up: up.passed.load(Relaxed),
            passed_down: down.passed.load(Relaxed),
            dropped_up: up.dropped.load(Relaxed),
            dropped_down: down.dropped.load(Relaxed),
            accepted: self.shared.accepted.load(Relaxed),
            live: self.shared.live.load(Relaxed),
        }
    }
}

impl Drop for Proxy {
    /// Stops listening and drops all connections.
    fn drop(&mut self) {
        self.acceptor.abort();
    }
}

async fn accept(port: Arc<Port>, listener: TcpListener, upstream: SocketAddr, shared: Arc<Shared>) {
    let mut connections = JoinSet::new(); // Dropping the set aborts all connection tasks.
    let mut state = shared.state.subscribe();
    let mut listener = Some(listener);
    loop {
        let refuse = state.borrow_and_update().mode == Mode::Refuse;
        if refuse {
            listener = None;
        } else if listener.is_none() {
            listener = port.listen().ok();
        }
        let incoming = async {
            match &listener {
                Some(listener) => listener.accept().await,
                None if refuse => std::future::pending().await,
                None => Err(io::ErrorKind::AddrInUse.into()),
            }
        };
        tokio::select! {
            changed = state.changed() => if changed.is_err() { return },
            Some(_) = connections.join_next() => {}
            accepted = incoming => match accepted {
                Ok((client, _)) => {
                    shared.accepted.fetch_add(1, Relaxed);
                    connections.spawn(connection(client, upstream, shared.clone()));
                }
                // Back off instead of spinning if file descriptors are exhausted, the client has disconnected or the
                // port is not yet free.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            },
        }
    }
}

/// Decrements the count of open connections when a connection's task ends for any reason.
struct LiveGuard(Arc<Shared>);

impl Drop for LiveGuard {
    fn drop(&mut self) {
        self.0.live.fetch_sub(1, Relaxed);
    }
}

async fn connection(mut client: TcpStream, upstream: SocketAddr, shared: Arc<Shared>) {
    shared.live.fetch_add(1, Relaxed);
    let _live = LiveGuard(shared.clone());
    let mut state = shared.state.subscribe();
    let generation = state.borrow_and_update().generation;
    let ended = async {
        state.wait_for(|state| state.generation != generation).await.ok();
    };

    let relay = async {
        // During a fault, do not even connect to the server.
        let mut state = shared.state.subscribe();
        state.wait_for(|state| state.mode == Mode::Pass).await.map_err(io::Error::other)?;
        let mut server = TcpStream::connect(upstream).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        // With zero linger, a reset by the client or the proxy reaches the server as a reset too.
        server.set_zero_linger()?;
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let both =
            tokio::try_join!(pump(from_client, to_server, UP, &shared), pump(from_server, to_client, DOWN, &shared),);
        if both.is_ok() {
            // Both ends closed gracefully, so the server must not get a reset.
            clear_linger(&server);
        }
        both.map(|_| ())
    };
    let orderly = tokio::select! {
        () = ended => false,
        result = relay => result.is_ok(),
    };
    if !orderly {
        client.set_zero_linger().ok();
    }
}

/// Undoes `set_zero_linger`.
fn clear_linger(stream: &TcpStream) {
    #[expect(deprecated, reason = "deprecated because lingering can block, but this call disables it")]
    stream.set_linger(None).ok();
}

/// Forwards one direction of a connection, delaying each chunk by the throttle and the latency.
async fn pump(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, direction: usize, shared: &Shared) -> io::Result<()> {
    /// Reading pauses when this many bytes are in flight, like a TCP window.
    const WINDOW_BYTES: usize = 4 << 20;
    /// The maximum bytes in flight and the maximum bytes per read while the bandwidth is limited.
    const THROTTLED_SIZES: (usize, usize) = (16 << 10, 256);
    let mut state = shared.state.subscribe();
    let mut in_flight: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut bytes = 0;
    let mut buffer = vec![0; 64 << 10];
    let mut open = true;
    let traffic = &shared.traffic[direction];
    let mut reader = state.borrow().recording.then(StreamReader::default);
    loop {
        let State { mode, latency, throttles, .. } = state.borrow_and_update().clone();
        let throttle = throttles.map(|throttles| throttles[direction].clone());
        let (window, read_size) = if throttle.is_some() { THROTTLED_SIZES } else { (WINDOW_BYTES, buffer.len()) };
        let black_hole = mode == Mode::BlackHole;
        if black_hole {
            traffic.dropped.fetch_add(bytes as u64, Relaxed);
            bytes = 0;
            // An empty chunk marks EOF. Keep it in the queue, where it stays unsent for the whole fault.
            in_flight.retain(|(_, chunk)| chunk.is_empty());
        }
        let due = in_flight.front().map(|(due, _)| *due);
        let may_write = due.is_some() && mode == Mode::Pass;
        tokio::select! {
            biased;
            changed = state.changed() => if changed.is_err() { return Ok(()) },
            () = sleep_until(due.unwrap_or_else(Instant::now)), if may_write => {
                let Some((_, chunk)) = in_flight.pop_front() else { continue };
                if chunk.is_empty() {
                    return to.shutdown().await;
                }
                bytes -= chunk.len();
                if let Some(reader) = &mut reader {
                    traffic.record(reader, &chunk);
                }
                to.write_all(&chunk).await?;
                traffic.passed.fetch_add(chunk.len() as u64, Relaxed);
            }
            read = from.read(&mut buffer[..read_size]), if open && mode != Mode::Stall && bytes < window => {
                let read = match read {
                    // In `BlackHole` mode, a reset by one side must not reach the other. Treat the reset as EOF,
                    // because this mode does not forward EOF. Both sides are reset anyway when the fault ends.
                    Err(_) if black_hole => 0,
                    read => read?,
                };
                open = read > 0;
                if black_hole && read > 0 {
                    traffic.dropped.fetch_add(read as u64, Relaxed);
                } else {
                    bytes += read;
                    let sent = throttle.map_or_else(Instant::now, |throttle| throttle.schedule(read));
                    in_flight.push_back((sent + latency[direction], buffer[..read].to_vec()));
                }
            }
        }
    }
}
