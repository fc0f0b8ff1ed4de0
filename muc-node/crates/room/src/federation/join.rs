//! With which rooms is this one joined, and when does it sync?
//!
//! [`Joins`] is the only type that drives and closes a peering, and it may change the whole room.
//! [`JoinSender`] only sends. The part owns the state of a failover, the announcements and the precedence of each sync.
//!
//! A sync begins when the state machine of a [`Peering`](warren_federation::peering::Peering) returns `Action::Join`.
//! An upstream room cannot join, so it asks for a join with [`Joins::send_resync_request`].
//! [`Joins::send_join_to_peer`] sends the join, and [`Joins::handle_peer_join`] answers it on the other site. Both
//! rooms ask [`Positions`](super::resumption::Positions) after which entry to resend.
//!
//! - `drive`: passes events to the peerings, and performs their actions
//! - `downstream`, `upstream`: the two sides of a join
//! - `extensions`: negotiation in a join
//! - `restrictions`: keeps private and open rooms apart
//! - `uplinks`, `standby`: the choice of the upstream room, and failover
//! - `equal_sites`: one tree among rooms that may all join each other
//! - `tree`: cycle detection, and occupants whose route changes
//! - `reconnect`: peerings that outlast an outage without a sync, and the order of the syncs on a slow link
//! - `suspension`: peerings that wait for a deleted FederatedRoom to return
//! - `throttle`: limits on bulk transfers and on peerings per service
//! - `announcements`: values of which a connected peer should have the latest, such as planned maintenance
//! - `clock`: measures the offset of a peer's clock
//! - `openfire`: workarounds for Openfire

mod announcements;
mod clock;
mod downstream;
mod drive;
mod equal_sites;
mod extensions;
mod openfire;
mod reconnect;
mod restrictions;
mod standby;
mod suspension;
mod throttle;
mod tree;
mod uplinks;
mod upstream;

pub(super) use announcements::Announcements;
pub(super) use equal_sites::Relayed;
pub(super) use openfire::{OCCUPANT_QUERY_ID, openfire_presence_target};
pub(super) use reconnect::SyncPrecedence;
pub use reconnect::{Fingerprint, is_paused_at, matching_peerings, precedence_at, unconfirmed_peerings};
pub(super) use restrictions::Restrictions;
pub(super) use standby::StandbyState;

part!(joins: struct Joins, struct JoinSender);
