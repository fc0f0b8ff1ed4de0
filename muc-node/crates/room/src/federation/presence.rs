//! Who is here from other sites, and with which privileges?
//!
//! [`Presence`] adds, changes and removes remote occupants, so it may change the whole room. [`PresenceSender`] tells
//! peers who is here. The part owns the [`Listings`] and each peering's [`Summary`].
//!
//! - `remote_occupants`: the presence of the peers' users
//! - `privileges`: the role of a remote user, and the refusal of users and rooms that may not enter
//! - `nicks`: nickname conflicts
//! - `reconcile`: exchanges only the difference between two occupant lists
//! - `summary`: a total instead of the occupants of other sites
//! - `listings`: the absent people of other sites

mod listings;
mod nicks;
mod privileges;
mod reconcile;
mod remote_occupants;
mod summary;

pub(crate) use listings::Listings;
pub use listings::listing_removal;
pub(crate) use nicks::reclaim_nick;
pub(crate) use nicks::without_alias;
pub(super) use nicks::{local_actor_nick, local_nick_for};
pub use privileges::rejection;
pub(super) use privileges::{admits_any_user_of, remote_privileges};
pub(super) use reconcile::{diff_occupants, unchanged_occupants};
pub(super) use summary::{Summary, TotalsTimer};

part!(presence: struct Presence, struct PresenceSender);
