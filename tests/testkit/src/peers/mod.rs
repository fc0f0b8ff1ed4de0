//! Real XMPP servers on loopback: Debian's Prosody and ejabberd, with a private DNS server and CA, test clients,
//! components, and proxies that can partition the servers.
//!
//! [`World`] starts everything in one call, but the parts also work separately. None of them needs privileges, fixed
//! ports or changes to `/etc`. The demo uses the same code as the tests, so failures are returned as [`anyhow::Error`]
//! instead of panicking. An error names what is missing and includes the relevant output.
//!
//! Everything runs on any tokio runtime, single- or multi-threaded, that has I/O and time enabled.

pub mod ca;
pub mod child;
pub mod dir;
pub mod dns;
pub mod ejabberd;
pub mod inbox;
pub mod link;
pub mod openfire;
pub mod ports;
pub mod prosody;
pub mod proxy;
pub mod user;
pub mod world;
pub mod xml;

pub use ca::Ca;
pub use child::Child;
pub use dir::RunDir;
pub use dns::Dns;
pub use ejabberd::Ejabberd;
pub use inbox::Arrival;
pub use link::Link;
pub use openfire::Openfire;
pub use ports::{BlackHole, Port};
pub use prosody::Prosody;
pub use proxy::{Counters, Mode, Proxy, Throttle};
pub use user::User;
pub use world::{ComponentAccess, ProxyGroup, Site, World, WorldBuilder};
pub use xml::{StanzaError, body_of, element, error_of, notice_type};

#[cfg(test)]
mod tests;
