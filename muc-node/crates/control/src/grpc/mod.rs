//! The gRPC control protocol (`proto/control.proto`), over mutual TLS or, on loopback, plaintext.

mod client;
mod convert;
mod server;
mod unknown_field;

pub use client::{Client, NodeReport};
pub use convert::Malformed;
pub use server::{Handler, Page, serve};
pub use unknown_field::refuse_unknown_field;
pub use warren_tls as tls;

/// The generated types.
#[allow(clippy::pedantic, clippy::unwrap_used, unused_qualifications)]
pub mod proto {
    include!("../../proto/warren.control.v1.rs");
}

/// The maximum size of a request. Even a room with 500 affiliations, each with a JID of maximum length, needs at most
/// half of this.
pub const MAX_REQUEST_BYTES: usize = 2 << 20;
/// The maximum size of a response.
pub const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// A streamed response is split into messages, each of which is sent once it reaches this size.
const CHUNK_BYTES: usize = 256 << 10;
