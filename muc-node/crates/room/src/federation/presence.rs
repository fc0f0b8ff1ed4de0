mod admission;
mod listings;
mod nicks;
mod reconcile;
mod remote_occupants;
mod summary;

pub use admission::rejection;
pub(super) use admission::{admits_any_user_of, remote_privileges};
pub(crate) use listings::Listings;
pub use listings::listing_removal;
pub(super) use nicks::{local_actor_nick, local_nick_for, without_alias};
pub(super) use reconcile::{diff_occupants, unchanged_occupants};
pub(super) use summary::{Summary, TotalsTimer};

part!(presence: struct Presence, struct PresenceSender);
