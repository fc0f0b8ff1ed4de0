mod announcements;
mod clock;
mod downstream;
mod drive;
mod extensions;
mod openfire;
mod reconnect;
mod standby;
mod throttle;
mod tree;
mod uplinks;
mod upstream;

pub(super) use announcements::Announcements;
pub(super) use openfire::{OCCUPANT_QUERY_ID, openfire_presence_target};
pub(super) use reconnect::SyncPrecedence;
pub use reconnect::{Fingerprint, is_paused_at, matching_peerings, precedence_at, unconfirmed_peerings};
pub(super) use standby::StandbyState;

part!(joins: struct Joins, struct JoinSender);
