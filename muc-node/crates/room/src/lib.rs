//! One room as a state machine: XEP-0045 with XEP-0289 federation.
//!
//! [`Room::handle`] takes an [`Input`] and the time and appends [`Effect`]s; it does no IO, asks no
//! clock and draws no random numbers, so the same inputs give the same room, in production, in the
//! stories and in the simulator. What must be durable before it is shown is said by the order of the
//! effects; the shard keeps to it.
//!
//! A newcomer finds things by name: one file per feature in `feature`, what passes between rooms
//! in `fmuc`, how a log row looks on the wire in `render`.

mod catchup;
pub mod commands;
mod feature;
mod fmuc;
mod form;
mod history;
pub mod ids;
pub mod invariants;
mod io;
mod load;
mod log;
mod look;
mod out;
pub mod past;
pub mod payload;
mod reading;
mod render;
mod room;
mod rsm;
pub mod service;
mod state;
pub mod tombstone;

pub use feature::create::{made_by, maker};
pub use feature::{MAX_PRESENCE, Moderation, moderation, non_occupant_error};
pub use fmuc::on_demand::{KEPT_EMPTY, described, stands_for, way_to};
pub use fmuc::rejection;
pub use history::WINDOW;
pub use io::{Effect, Input, ReadId, Site};
pub use load::{Declared, stored_config};
pub use room::{Breakage, Room};
