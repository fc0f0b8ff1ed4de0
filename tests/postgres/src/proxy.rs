//! A fault-injecting proxy that parses enough of the PostgreSQL protocol to break a connection at a given statement.

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// How the proxy breaks the connection at the matching statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Closes the connection before the statement reaches the server.
    Before,
    /// Lets the server execute the statement, drops the response and closes the connection.
    After,
    /// Drops the statement and leaves the connection open, so that both ends wait. The fault counts once the server has
    /// executed the earlier statements of a pipeline, so the transaction then holds its locks.
    Silently,
    /// Forwards half of the protocol message that carries the statement, and leaves the connection open.
    Halfway,
    /// Forwards the statement without its Sync message and leaves the connection open. The server executes the
    /// statement but sends no response, and it does not regard the session as idle.
    Unfinished,
}

/// A proxy in front of a PostgreSQL server. It does not support TLS.
#[derive(Debug)]
pub struct FaultProxy {
    addr: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    upstream: SocketAddr,
    pending_fault: Mutex<Option<(String, Fault)>>,
    fault_count: AtomicUsize,
    closed: AtomicBool,
    is_cut: AtomicBool,
}

/// The state of one connection's responses.
#[derive(Debug, Default)]
struct Responses {
    are_dropped: AtomicBool,
    /// The number of ReadyForQuery messages, or `usize::MAX` after the end of the connection.
    completed: AtomicUsize,
}

impl FaultProxy {
    /// Listens on a free port of 127.0.0.1.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub fn start(upstream: SocketAddr) -> io::Result<Self> {
        Self::relay_from(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, upstream)
    }

    /// Accepts connections on `listener`. The connections to the server are made in the calling thread's network
    /// namespace, which the proxy's threads inherit.
    ///
    /// # Errors
    /// Fails if the listener's address cannot be read.
    pub fn relay_from(listener: TcpListener, upstream: SocketAddr) -> io::Result<Self> {
        let addr = listener.local_addr()?;
        let shared = Arc::new(Shared {
            upstream,
            pending_fault: Mutex::new(None),
            fault_count: AtomicUsize::new(0),
            closed: AtomicBool::new(false),
            is_cut: AtomicBool::new(false),
        });
        let accept_shared = Arc::clone(&shared);
        thread::spawn(move || {
            for client in listener.incoming() {
                if accept_shared.closed.load(Ordering::Relaxed) {
                    return;
                }
                if let Ok(client) = client {
                    let shared = Arc::clone(&accept_shared);
                    thread::spawn(move || drop(shared.relay(&client)));
                }
            }
        });
        Ok(Self { addr, shared })
    }

    /// The port that the proxy listens on.
    pub fn port(&self) -> u16 {
        self.addr.port()
    }

    /// Injects a fault once, at the next statement that starts with `statement`.
    pub fn inject(&self, statement: &str, fault: Fault) {
        *self.shared.pending_fault.lock().unwrap_or_else(PoisonError::into_inner) = Some((statement.to_owned(), fault));
    }

    /// Holds back all traffic while `is_cut` is true, like a network that silently drops packets.
    pub fn set_cut(&self, is_cut: bool) {
        self.shared.is_cut.store(is_cut, Ordering::Relaxed);
    }

    /// The number of faults injected so far.
    pub fn fault_count(&self) -> usize {
        self.shared.fault_count.load(Ordering::Relaxed)
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Relaxed);
        self.set_cut(false);
        // Wakes the listener.
        let _ = TcpStream::connect(self.addr);
    }
}

impl Shared {
    fn relay(&self, client: &TcpStream) -> io::Result<()> {
        wait_while_cut(&self.is_cut);
        let server = TcpStream::connect(self.upstream)?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let responses = Responses::default();
        thread::scope(|scope| {
            scope.spawn(|| {
                drop(forward_responses(&server, client, &responses, &self.is_cut));
                responses.completed.store(usize::MAX, Ordering::Relaxed);
            });
            let outcome = self.forward_requests(client, &server, &responses);
            if !matches!(outcome, Ok(Some(Fault::Silently | Fault::Halfway | Fault::Unfinished))) {
                let _ = client.shutdown(Shutdown::Both);
                let _ = server.shutdown(Shutdown::Both);
            }
            outcome.map(drop)
        })
    }

    /// Forwards the client's messages to the server until the client disconnects or a fault is injected.
    fn forward_requests(
        &self,
        client: &TcpStream,
        mut server: &TcpStream,
        responses: &Responses,
    ) -> io::Result<Option<Fault>> {
        let mut from = io::BufReader::with_capacity(1 << 16, client);
        // The startup message has no type byte.
        let mut startup = vec![0; 4];
        from.read_exact(&mut startup)?;
        let length = length(&startup);
        startup.resize(length, 0);
        from.read_exact(&mut startup[4..])?;
        server.write_all(&startup)?;
        // The server sends ReadyForQuery after the startup, and after each Sync or Query.
        let mut requests = 1;
        let mut statements: HashMap<Vec<u8>, Vec<u8>> = HashMap::new();
        loop {
            let Ok(mut message) = read_message(&mut from) else { return Ok(None) };
            wait_while_cut(&self.is_cut);
            let mut parts = message[5..].split(|byte| *byte == 0);
            let (first, second) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
            let statement = match message[0] {
                // A Parse message starts with the prepared statement's name and its SQL text.
                b'P' => {
                    statements.insert(first.to_vec(), second.to_vec());
                    None
                }
                // A Bind message starts with the portal's name and the prepared statement's name.
                b'B' => statements.get(second).map(|text| String::from_utf8_lossy(text).into_owned()),
                // A Query message holds only the SQL text.
                b'Q' => Some(String::from_utf8_lossy(first).into_owned()),
                _ => None,
            };
            let triggered = {
                let mut pending = self.pending_fault.lock().unwrap_or_else(PoisonError::into_inner);
                match &*pending {
                    Some((text, _)) if statement.as_ref().is_some_and(|statement| statement.starts_with(text)) => {
                        pending.take().map(|(_, fault)| fault)
                    }
                    _ => None,
                }
            };
            match triggered {
                None => {
                    requests += usize::from(matches!(message[0], b'S' | b'Q'));
                    server.write_all(&message)?;
                }
                Some(Fault::After) => {
                    responses.are_dropped.store(true, Ordering::Relaxed);
                    server.write_all(&message)?;
                    // Also forward the Execute and Sync messages that complete the statement.
                    client.set_read_timeout(Some(Duration::from_millis(200)))?;
                    let _ = io::copy(&mut from, &mut server);
                    thread::sleep(Duration::from_millis(200));
                    self.fault_count.fetch_add(1, Ordering::Relaxed);
                    return Ok(Some(Fault::After));
                }
                Some(fault) => {
                    if fault == Fault::Halfway {
                        server.write_all(&message[..message.len() / 2])?;
                    }
                    // Forward Bind and the following messages, up to but excluding Sync.
                    while fault == Fault::Unfinished && message[0] != b'S' {
                        server.write_all(&message)?;
                        message = read_message(&mut from)?;
                    }
                    responses.are_dropped.store(true, Ordering::Relaxed);
                    while fault == Fault::Silently && responses.completed.load(Ordering::Relaxed) < requests {
                        thread::sleep(Duration::from_millis(1));
                    }
                    self.fault_count.fetch_add(1, Ordering::Relaxed);
                    return Ok(Some(fault));
                }
            }
        }
    }
}

fn wait_while_cut(is_cut: &AtomicBool) {
    while is_cut.load(Ordering::Relaxed) {
        thread::sleep(Duration::from_millis(10));
    }
}

fn forward_responses(
    from: &TcpStream,
    mut to: &TcpStream,
    responses: &Responses,
    is_cut: &AtomicBool,
) -> io::Result<()> {
    let mut from = io::BufReader::with_capacity(1 << 16, from);
    loop {
        let message = read_message(&mut from);
        wait_while_cut(is_cut);
        let is_dropped = responses.are_dropped.load(Ordering::Relaxed);
        let Ok(message) = message else {
            // If a fault is dropping responses, also hide from the client that the server has closed the connection.
            return if is_dropped { Ok(()) } else { to.shutdown(Shutdown::Both) };
        };
        if message[0] == b'Z' {
            responses.completed.fetch_add(1, Ordering::Relaxed);
        }
        if !is_dropped {
            to.write_all(&message)?;
        }
    }
}

/// Reads one protocol message, including its type byte and length.
fn read_message(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut message = vec![0; 5];
    from.read_exact(&mut message)?;
    let length = length(&message[1..]) + 1;
    message.resize(length, 0);
    from.read_exact(&mut message[5..])?;
    Ok(message)
}

fn length(bytes: &[u8]) -> usize {
    bytes.get(..4).and_then(|b| b.try_into().ok()).map_or(4, |b| u32::from_be_bytes(b) as usize).max(4)
}
