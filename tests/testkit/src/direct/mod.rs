//! Direct client access in tests: a node with client listeners, a client that connects to one, and a crowd of such
//! clients.

mod alerts;
mod client;
mod crowd;
pub mod files;
mod node;
pub mod relayed;
mod transport;

pub use alerts::ListedAlert;
pub use client::{Connector, DirectClient};
pub use crowd::{Crowd, CrowdConfig, read_archive};
pub use node::{DOMAIN, DirectConfig, DirectNode, PASSWORD, ROOM, SERVICE};
pub use transport::Socket;
