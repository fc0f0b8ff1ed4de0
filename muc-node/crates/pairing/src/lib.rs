//! Decides which keys paired sites trust, without I/O, clocks or randomness (docs/internals/design/0015-pairing.md).
//!
//! A [`Trust`] is everything that one site stores about its keys and pairings. A [`Handshake`] authenticates one
//! connection. Its [`Session`] then exchanges the hub's signed statements, which the joined sites keep for a hub that
//! loses its store. An [`Identity`] is the copy of a `Trust` that an administrator saves.

mod handshake;
mod identity;
mod key;
mod proof;
mod session;
mod standby;
mod statement;
#[cfg(test)]
mod tests;
mod trust;

pub use handshake::{Admitted, Handshake, Refusal};
pub use identity::{Identity, IdentityError};
pub use key::{code_seed, pin, sha256};
pub use proof::Pair;
pub use prost::Message;
pub use session::{Session, Statements, Update};
pub use trust::{Declared, Ledger, Standing, Trust};
