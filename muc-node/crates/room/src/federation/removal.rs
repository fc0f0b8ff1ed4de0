//! Who and what has another site removed?
//!
//! [`Removal`] removes occupants and erases messages, so it may change the whole room. [`RemovalSender`] checks
//! moderations and exchanges bans, and a [`PeerFeature`](super::PeerFeature) tracks the erasures. The part owns the
//! [`RemoteBans`] and the [`Erasures`].
//!
//! - `moderation`: kicks, bans and message moderation across sites
//! - `remote_bans`: the remembered bans of other sites
//! - `equal_bans`: the ban of a person on all equal sites
//! - `departures`: the end of a deleted account's membership on every site
//! - `erasures`: the erasure of a user on the other sites

mod departures;
mod equal_bans;
mod erasures;
mod moderation;
mod remote_bans;

pub(super) use departures::Departures;
pub use departures::{departure_concerns, unconfirmed_departure};
pub(super) use erasures::Erasures;
pub use erasures::{request_rows, stored_site_states};
pub(super) use remote_bans::RemoteBans;

part!(removal: struct Removal, struct RemovalSender);
