//! Transport security for the gRPC connections between Warren's processes: from the operator to a node (the control
//! protocol), and between nodes (the mesh).
//!
//! Connections use mutual TLS, with certificates that are reloaded when their files change. Plaintext is available on
//! request, but only on loopback. S2S streams reuse this crate's certificate loading and connection limit, and
//! the listeners for users also its reader of [`proxy`] headers.

mod bind;
mod close;
mod files;
mod io;
mod limit;
pub mod proxy;
mod sides;

pub use bind::{bind, bind_for_clients};
pub use close::CloseHandle;
pub use files::{Files, Identity, Reloading, roots};
pub use io::{BoxedIo, Io};
pub use limit::{ConnectionLimit, Ticket};
pub use sides::{ClientSide, ServerSide};
