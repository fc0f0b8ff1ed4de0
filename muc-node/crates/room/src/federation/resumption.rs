//! After which log position does a sync resume, and which messages will never arrive?
//!
//! [`Positions`] chooses the position, and only reads. After a move to the standby,
//! [`Resumption::position_for_standby`] takes precedence. [`Resumption`] borrows the whole room in order to post notices
//! about gaps, and [`ResumptionSender`] reports gaps to peers. The part owns the room's [`Continuity`].
//!
//! A position grants nothing: [`sequence`](super::sequence) resends from there, and asks for a permit for each entry.
//! [`repair`](super::repair) fetches what no sync supplies.
//!
//! - `position`: where a sync starts
//! - `standby`: where the sync starts, and what it omits, after a move between the hub and its standby
//! - `guesses`: what a relay may have lost, where no audit finds that
//! - `continuity`: whether the room lacks messages after a failover or a loss of data
//! - `gap_notices`: tells the occupants and the other sites about missing messages

mod continuity;
mod gap_notices;
mod guesses;
mod position;
mod standby;

pub(super) use continuity::Continuity;
pub(super) use gap_notices::has_report;
pub(super) use position::{Positions, Start};
pub(super) use standby::{Covered, OwnMessages};

part!(resumption: struct Resumption, struct ResumptionSender);
