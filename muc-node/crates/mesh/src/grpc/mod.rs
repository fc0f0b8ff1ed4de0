//! Sessions between the nodes of one cluster, over gRPC (`proto/mesh.proto`). They use mutual TLS, or plaintext on
//! loopback. In this module, a *peer* is another node of the same cluster, and a *frame* is one protobuf message.
//!
//! - Each pair of nodes has at most one session. The node with the lower *incarnation*, the random id of its current
//!   process, dials the other.
//! - A peer's [`Event::Connected`] and [`Event::Disconnected`] alternate, and its frames arrive between them.
//! - Frames are sent on a session only after the caller has received that session's `Connected` event from [`Events`].
//!   If the session has ended by then, the frames are dropped. They are never sent on a newer session.
//! - The first error in either direction ends the session and closes its connection.
//! - Buffers are bounded on both sides. A slow receiver makes the sender's queue grow, and the session ends when that
//!   queue reaches its limit.

mod batch;
mod client;
mod hello;
mod hub;
mod peers;
mod server;
mod session;

use std::time::Duration;

pub use batch::{Outbox, unpack};
pub use hub::{Event, Events};
pub use peers::{PeerOptions, Peers};

/// The generated types.
#[allow(clippy::pedantic, clippy::unwrap_used, unused_qualifications)]
pub mod proto {
    include!("../../proto/warren.mesh.v1.rs");
}

/// The maximum size of one [`proto::Frame`]. A larger frame ends the session.
pub const MAX_FRAME_BYTES: usize = 32 << 20;
/// The maximum size of the send queue to one other node. Exceeding it ends the session and drops the queue. The node
/// then resends the affected stanzas in the next session. Back-pressure would be worse, because it would also delay the
/// traffic to all other nodes.
pub const MAX_QUEUED_BYTES: usize = 64 << 20;
/// The idle time after which a node pings another, for each pair of nodes. With the timeout, a silent session ends after
/// 6 s. That is the default lease, before whose end a node does not act on its isolation.
pub const KEEPALIVE: Duration = Duration::from_secs(4);
/// This node stops reading from another node's connection while this many bytes from it are waiting in [`Events`].
const MAX_UNREAD_BYTES: usize = 4 << 20;
/// The HTTP/2 flow control window. It covers the bandwidth-delay product between availability zones.
const HTTP2_WINDOW_BYTES: u32 = 1 << 20;
/// The maximum HTTP/2 frame size. One gRPC message, which packs many mesh frames, should fit in one HTTP/2 frame,
/// because each HTTP/2 frame costs a system call and wakes the receiver.
const HTTP2_FRAME_BYTES: u32 = 128 << 10;
/// The maximum delay between connection attempts.
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// If a connecting node is not yet a known member of the cluster, the server waits this long for it to become one
/// before rejecting it.
const UNKNOWN_PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for each step of establishing a session: name resolution, connecting, and exchanging the `Hello` frames.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
