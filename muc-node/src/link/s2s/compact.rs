//! The compact link: one TLS connection that carries the stanzas between two Warren sites in both directions, in the
//! encoding of [`warren_compact`] (docs/internals/protocol-compact.md).
//!
//! | Module | Runs on | Responsibility |
//! | --- | --- | --- |
//! | [`handshake`] | S2S thread | Authenticates the peer after TLS, or falls back to XML |
//! | [`connection`] | S2S thread | Reads and writes an established connection |
//! | [`chunk`] | S2S thread | Frames the acknowledgements, which drive [`warren_compact::flow`] |
//! | [`adaptation`], [`budget`] | S2S thread | Publish the bearer and the day's bytes, and choose the timers |
//! | [`links`], [`wire`] | Event loop | Connects the core's [relay](warren_node::relay) to the connections and the mesh |

mod acks;
mod adaptation;
mod budget;
mod chunk;
mod connection;
pub(super) mod handshake;
mod links;
mod negotiations;
mod wire;

use tokio::sync::{mpsc, oneshot};
use warren_node::relay::{Buffer, is_enabled};
pub(super) use warren_node::relay::{End, Rank};

pub(super) use connection::serve;
pub(super) use links::Links;
pub(super) use negotiations::Negotiations;

/// An event from a connection to the event loop.
#[derive(Debug)]
pub(super) enum Event {
    /// The connection is authenticated.
    Established {
        /// Whether this site opened the connection.
        dialled: bool,
        /// The event loop either drops this sender to reject the connection, or sends it the channel for output. That
        /// channel is bounded by the relay's rules, and closing it ends the link.
        adopt: oneshot::Sender<mpsc::UnboundedReceiver<Buffer>>,
    },
    /// The connection takes one buffer with about this many bytes of XML.
    Writable(usize),
    /// The bearer has changed, or files have paused or resumed. The core must learn that before it writes again.
    Changed,
    Closed(End),
}
