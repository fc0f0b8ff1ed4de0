//! The link, which is the node's transport to the XMPP network: a component connection to one server, or S2S streams to
//! every server.

pub(crate) mod backpressure;
mod component;
pub(crate) mod s2s;

use std::io;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;
use warren_admin::PeerLink;
use warren_model::{Now, ServiceConfig, Transport};
use warren_node::{Input, Node};
use warren_xmpp::Limits;

use self::component::ComponentLink;
use self::s2s::failures::Failures;
use self::s2s::secrets::Secrets;
use self::s2s::{S2sArgs, Streams};
use crate::store::StoreUrl;

/// An event from the link.
#[derive(Debug)]
pub enum LinkEvent {
    /// An input for the node.
    Input(Input),
    /// A stanza was refused because it exceeded the named limit.
    Refused(&'static str),
}

/// The settings for creating a link.
#[derive(Clone, Debug)]
pub struct LinkOptions {
    /// The maximum delay between connection attempts.
    pub retry_max: Duration,
    /// A random seed that differs between nodes and between starts.
    pub seed: u64,
    /// The flags for S2S mode.
    pub s2s: S2sArgs,
    /// The dialback secrets for S2S mode.
    pub secrets: Secrets,
    /// The store, which holds the keys of paired sites.
    pub store: StoreUrl,
}

/// The node's transport to the XMPP network.
///
/// Each iteration of the event loop calls [`Link::wait`], [`Link::read`], [`Link::tick`] and [`Link::flush`], in that
/// order. After `read` and after `tick`, it calls [`Link::poll`] until no event is left.
pub enum Link {
    /// A component connection (XEP-0114) to one XMPP server.
    Component(Box<ComponentLink>),
    /// Native S2S streams to all servers.
    S2s(Box<Streams>),
}

/// The `TCP_NOTSENT_LOWAT` of a socket. Without it the kernel would queue megabytes for a slow server, and other rooms'
/// output would wait behind them.
const MAX_UNSENT_BYTES: u32 = 256 << 10;

/// Disables Nagle's algorithm and limits the kernel's send queue. Unsent output then waits in the node, which shares
/// the connection fairly between rooms.
pub(crate) fn set_low_latency(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    SockRef::from(socket).set_tcp_notsent_lowat(MAX_UNSENT_BYTES)
}

/// The decoder limits for incoming stanzas.
pub(crate) fn decoder_limits(service: &ServiceConfig) -> Limits {
    let size = |limit| usize::try_from(limit).unwrap_or(usize::MAX);
    Limits {
        stanza_bytes: size(service.limits.max_stanza_bytes),
        depth: size(service.limits.max_stanza_depth),
        ..Limits::default()
    }
}

macro_rules! either {
    ($link:expr, $inner:ident => $body:expr) => {
        match $link {
            Link::Component($inner) => $body,
            Link::S2s($inner) => $body,
        }
    };
}

impl Link {
    /// Creates the link for a service. It connects on the first [`Link::tick`], and reconnects whenever the connection
    /// is lost. Returns `None` if the service has no transport.
    pub fn new(service: &ServiceConfig, options: &LinkOptions, now: Now) -> Option<Self> {
        match &service.transport {
            Transport::Component(server) => {
                let mut link = ComponentLink::new(service, server, options.retry_max, options.seed);
                link.start(now);
                Some(Self::Component(Box::new(link)))
            }
            Transport::S2s(policy) => Some(Self::S2s(Box::new(Streams::new(service, policy, options, now)))),
            Transport::None => None,
        }
    }

    /// Starts a graceful close. Incoming stanzas are read until the streams end, and the link does not reconnect.
    pub fn close(&mut self) {
        either!(self, link => link.close());
    }

    /// Whether the link uses S2S streams. Unlike a component connection, they stay open when another node takes over
    /// this node's rooms.
    pub fn is_s2s(&self) -> bool {
        matches!(self, Self::S2s(_))
    }

    /// Whether the link is closed and will not reconnect.
    pub fn is_closed(&self) -> bool {
        either!(self, link => link.is_closed())
    }

    /// Whether the link can carry stanzas.
    pub fn is_online(&self) -> bool {
        either!(self, link => link.is_online())
    }

    /// The number of outgoing streams that servers have accepted.
    pub fn connect_count(&self) -> u64 {
        either!(self, link => link.connect_count())
    }

    /// Takes the reason for the latest failure. It may contain untrusted text from the server.
    pub fn take_failure(&mut self) -> Option<String> {
        either!(self, link => link.take_failure())
    }

    /// In S2S mode, the latest failures of the streams with home and peer domains.
    pub fn stream_failures(&self) -> Option<&Failures> {
        match self {
            Self::Component(_) => None,
            Self::S2s(streams) => Some(streams.failures()),
        }
    }

    /// In S2S mode, the encoding, traffic and measurements of the link to a peer.
    pub fn peer_link(&self, domain: &str) -> Option<PeerLink> {
        match self {
            Self::Component(_) => None,
            Self::S2s(streams) => streams.peer_link(domain),
        }
    }

    /// Whether all output that can currently be written has been written.
    pub fn is_flushed(&self, node: &Node) -> bool {
        match self {
            Self::Component(link) => !link.is_online() || !(node.has_output() || link.has_output()),
            Self::S2s(streams) => streams.is_flushed(node),
        }
    }

    /// Whether the link can accept output now, so that the loop should not sleep. Always false for S2S streams, which
    /// wake the loop with an event instead.
    pub fn is_writable(&self) -> bool {
        matches!(self, Self::Component(link) if link.is_writable())
    }

    /// Whether output is waiting for the component socket. Always false in S2S mode, where one slow server must not
    /// stop the node from reading the others.
    pub fn has_pending_output(&self, node: &Node) -> bool {
        matches!(self, Self::Component(link) if node.has_output() || link.has_output())
    }

    /// The time of the last write to the component socket, if buffered output is still waiting for that socket. Always
    /// `None` in S2S mode.
    pub fn blocked_since(&self) -> Option<Duration> {
        match self {
            Self::Component(link) => link.blocked_since(),
            Self::S2s(_) => None,
        }
    }

    /// The time at which [`Link::tick`] is due. `reading` is false while the node has paused reading. The component
    /// stream's timeouts are then suspended, because the server would wrongly appear to be silent.
    pub fn next_deadline(&self, reading: bool) -> Option<Duration> {
        match self {
            Self::Component(link) => link.next_deadline(reading),
            Self::S2s(streams) => streams.next_deadline(),
        }
    }

    /// Waits until the link has work to do. Cancel-safe.
    pub async fn wait(&mut self, reading: bool) {
        either!(self, link => link.wait(reading).await);
    }

    /// Runs the link's timers. A connection attempt starts only if `may_connect` is true.
    pub fn tick(&mut self, node: &Node, now: Now, reading: bool, may_connect: bool) {
        match self {
            Self::Component(link) => link.tick(now, reading, may_connect),
            Self::S2s(streams) => streams.tick(node, now, reading, may_connect),
        }
    }

    /// Reads up to about `max_bytes` without blocking. Returns `None` if no input is available.
    pub fn read(&mut self, max_bytes: usize, now: Now) -> Option<usize> {
        match self {
            Self::Component(link) => link.read(max_bytes, now),
            Self::S2s(streams) => streams.read(max_bytes),
        }
    }

    /// Returns the next event. `at_boundary` is true unless the node has written only part of an outgoing stanza.
    pub fn poll(&mut self, now: Now, at_boundary: bool) -> Option<LinkEvent> {
        match self {
            Self::Component(link) => link.poll(now, at_boundary),
            Self::S2s(streams) => streams.poll(),
        }
    }

    /// Writes as much of the node's output as the link accepts without blocking.
    pub fn flush(&mut self, node: &mut Node, now: Now) {
        either!(self, link => link.flush(node, now));
    }
}
