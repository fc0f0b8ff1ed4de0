//! State machines for the client-to-server streams of direct users, without I/O, clocks or randomness.
//!
//! A connection passes through two of them:
//!
//! - [`Negotiation`] runs one connection through STARTTLS and SASL.
//! - [`Gateway`] then serves many authenticated connections. It binds sessions, routes their stanzas, queues their
//!   output and implements stream management (XEP-0198).
//!
//! A *stream* is the XML stream of one connection. A *session* is a bound resource. A session outlives its stream while
//! the client may resume it. The gateway owns each session's login, availability and subscriptions. The node records
//! the session's rooms, and the account service learns only the [`Reachability`] of the whole account.
//!
//! [`account`] answers the requests for an account's data, such as its bookmarks. [`Balancer`] decides how many clients
//! move to other nodes.

pub mod account;
mod balance;
mod blocking;
mod directory;
mod ended;
mod file_share;
mod gateway;
mod inbound;
mod io;
mod login;
mod negotiation;
mod notification;
mod outgoing;
mod presence;
mod queue;
mod routing;
mod session;
mod settings;
mod stream;
pub mod upload;
mod wire;

pub use balance::Balancer;
pub use blocking::{BLOCKED_BY_SENDER, blocked_error};
pub use gateway::{Gateway, MAX_SHUTDOWN_TIME};
pub use io::{Flow, Output, Reachability, StreamId};
pub use login::{Login, SaslStep};
pub use negotiation::{Authenticated, Negotiation, Offer, Step};
pub use outgoing::recipient;
pub use session::EndReason;
pub use settings::Settings;
pub use wire::Framing;

// The fuzz target's checks, which the tests include, use the crate's public name.
#[cfg(test)]
extern crate self as warren_gateway;
#[cfg(test)]
mod tests;
