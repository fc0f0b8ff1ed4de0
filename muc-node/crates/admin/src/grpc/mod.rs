//! The gRPC transport (`proto/admin.proto`), over a Unix socket, mutual TLS or, on loopback, plaintext.

mod client;
mod codec;
mod connect;
mod protocol;
mod server;
mod short_path;
mod tasks;
#[cfg(test)]
mod tests;

pub use tonic::service::Routes;

pub use self::client::Client;
pub use self::server::{Caller, Handler, routes, serve_unix};
pub use self::short_path::ShortPath;
pub use self::tasks::{TaskClient, TaskHandler, task_routes};

#[allow(clippy::pedantic, clippy::unwrap_used, unused_qualifications)]
mod proto {
    include!("../../proto/warren.admin.v1.rs");
}

/// The maximum size of a client's request.
const MAX_REQUEST_BYTES: usize = 1 << 20;
/// The maximum size of one reply. The largest reply is a message in an export, which contains its stanza twice,
/// JSON-escaped.
const MAX_REPLY_BYTES: usize = 8 << 20;
/// The maximum size of the input or the output of a task (work that one node sends to another). The input may be a
/// webhook's notification, and the output may describe every room of a node.
const MAX_TASK_BYTES: usize = 64 << 20;
/// The allowance for protobuf framing, which is added to a payload limit to get the gRPC message limit.
const FRAMING_BYTES: usize = 64;
