//! The parts that make up a room's state.
//!
//! Each part has private fields and maintains its own invariants. No part depends on [`crate::Room`], on a feature or
//! on federation. A method that needs another part receives it as an argument.

mod activity;
mod affiliations;
mod anonymous_past;
mod delivery;
mod history;
mod hooks;
mod info;
mod lifecycle;
mod log;
mod occupants;
mod outbox;
mod reply_throttle;
mod view;

pub(crate) use affiliations::{Affiliations, MentionIndex, mask_ban, mention_key};
pub(crate) use anonymous_past::AnonymousPast;
pub(crate) use delivery::{Catchup, Delivery, Target};
pub use history::HISTORY_WINDOW;
pub(crate) use history::content_len;
pub use hooks::FaultInjection;
pub(crate) use hooks::TestHooks;
pub(crate) use info::RoomInfo;
pub(crate) use lifecycle::Lifecycle;
pub(crate) use log::{DecodedRow, Entry, MAX_CLOCK_SKEW, RoomLog};
pub(crate) use occupants::{Home, Occupant, Occupants};
pub(crate) use outbox::{Outbox, Refusal};
pub(crate) use view::RoomView;
pub(crate) use warren_federation::sharing::terms::entry_bytes;
pub(crate) use warren_federation::{Nick, has_elapsed};
