//! The state that all S2S connections share, and their messages to the event loop.

use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use warren_model::{NamedStandby, S2sConfig};
use warren_stream::CloseReason;
use warren_xmpp::{Limits, Stanza};

use super::certificates::Certificates;
use super::compact::{self, Negotiations, Rank};
use super::failures::{Failure, Twin};
use super::pairing::keyring::Keyring;
use super::peers::Peers;
use super::resolve::Resolver;
use super::secrets::Secrets;
use super::traffic::TrafficTable;
use super::usage::UsageWriter;

/// The state shared by all connections. When the last reference is dropped, the channel `events` closes.
pub(super) struct Shared {
    pub domain: Box<str>,
    pub policy: S2sConfig,
    pub limits: Limits,
    pub secrets: Secrets,
    pub certificates: Certificates,
    pub resolver: Resolver,
    pub keyring: Keyring,
    pub peers: Peers,
    pub traffic: TrafficTable,
    pub usage: UsageWriter,
    pub negotiations: Negotiations,
    pub events: mpsc::UnboundedSender<StreamEvent>,
    pub stanzas: mpsc::Sender<Vec<Inbound>>,
    /// The event loop sets this flag to request a [`StreamEvent::Written`] after the next write. It needs that event
    /// when a stream's queue is full, and while it waits for output to drain at shutdown.
    pub notify_on_write: AtomicBool,
    /// Becomes true when all streams must close.
    pub shutdown: watch::Receiver<bool>,
    /// Keeps the S2S thread running until the last connection has finished.
    pub _alive: mpsc::Sender<()>,
}

/// An event from a connection to the event loop.
#[derive(Debug)]
pub(super) enum StreamEvent {
    /// The outgoing stream to this domain is authenticated and ready for stanzas.
    Online(Box<str>),
    /// A buffer was written while [`Shared::notify_on_write`] was set.
    Written,
    /// The domain's server has acknowledged (XEP-0198) the stanzas in one output buffer. The `u64` is that buffer's
    /// sequence number, which the event loop assigned.
    Acknowledged(Box<str>, u64),
    /// The outgoing stream to this domain has closed.
    Closed(Box<str>, CloseReason),
    /// No outgoing stream to this domain could be opened, for the given reason.
    ConnectFailed(Box<str>, Failure),
    /// A server that claimed to be this peer domain could not authenticate, for the given reason.
    IncomingRefused(Box<str>, &'static str),
    /// An incoming stream that was authenticated for this domain has closed. The flag is true for a clean close.
    IncomingClosed(Box<str>, bool),
    /// This peer has authenticated on an incoming XML stream.
    PeerConnected(Box<str>),
    /// The handshake with this peer has revealed two sites with one identity.
    Twin(Box<str>, Twin),
    /// A second site has presented the pairing code of this peer.
    CodeReused(Box<str>),
    /// The standbys in the store have changed, or were read for the first time.
    Standbys(Vec<NamedStandby>),
    /// An event of the compact link to this peer that has this rank.
    Compact(Box<str>, Rank, compact::Event),
}

/// An item read from an incoming stream. Unlike a [`StreamEvent`], it is subject to back-pressure.
#[derive(Debug)]
pub(super) enum Inbound {
    Stanza(Stanza),
    /// A refused stanza: the name of the exceeded limit, and the error reply for its sender.
    Refused(&'static str, Option<Bytes>),
}
