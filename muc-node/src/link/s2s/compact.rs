//! The compact link: one TLS connection that carries the stanzas between two Warren sites in both directions, in the
//! encoding of [`warren_compact`] (docs/protocol-compact.md).
//!
//! | Module | Runs on | Responsibility |
//! | --- | --- | --- |
//! | [`handshake`] | S2S thread | Authenticates the peer after TLS, or falls back to XML |
//! | [`connection`] | S2S thread | Reads and writes an established connection |
//! | [`chunk`], [`window`] | S2S thread | Acknowledgements, flow control and measurements |
//! | [`links`], [`peer`] | Event loop | Chooses one connection per peer |
//! | [`feed`] | Event loop | Passes the output of all nodes of the site to that connection |

mod chunk;
mod connection;
mod feed;
pub(super) mod handshake;
mod links;
mod negotiations;
mod peer;
mod window;

use tokio::sync::{mpsc, oneshot};
use warren_model::{FlavourHint, PeerConfig};

pub(super) use connection::serve;
pub(super) use links::Links;
pub(super) use negotiations::Negotiations;

/// Whether the node offers and accepts the compact link for this peer.
pub(super) fn is_enabled(peer: &PeerConfig) -> bool {
    (peer.slow || peer.streams.pairing.is_some()) && matches!(peer.flavour, FlavourHint::Auto | FlavourHint::Warren)
}

/// Identifies a connection, and decides which of several connections between two sites survives: the highest. Both ends
/// and all their nodes know the same value, so they never close each other's choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(u64);

impl Rank {
    /// The acceptor chooses a `generation` above that of every connection that it knows, so a new connection replaces a
    /// dead one. `tie_breaker` comes from the TLS session, and decides between simultaneous dials.
    fn new(generation: u32, tie_breaker: u32) -> Self {
        Self((u64::from(generation) << u32::BITS) | u64::from(tie_breaker))
    }

    fn generation(self) -> u32 {
        (self.0 >> u32::BITS) as u32
    }
}

/// An event from a connection to the event loop.
#[derive(Debug)]
pub(super) enum Event {
    /// The connection is authenticated.
    Established {
        /// Whether this site opened the connection.
        dialled: bool,
        /// The event loop either drops this sender to reject the connection, or sends it the channel for output. That
        /// channel is bounded by the rules of [`feed`], and closing it ends the link.
        adopt: oneshot::Sender<mpsc::UnboundedReceiver<feed::Buffer>>,
    },
    /// The connection takes one buffer with about this many bytes of XML.
    Writable(usize),
    Closed(End),
}

/// Why a connection has ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum End {
    #[error("it was closed cleanly")]
    Clean,
    #[error("{0}")]
    Lost(String),
    /// One side rejected the other's data. The text may quote the peer.
    #[error("{0}")]
    Fault(String),
}
