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
//! - `losses`: the losses that a join reveals
//! - `gap_notices`: tells the occupants and the other sites about missing messages

mod gap_notices;
mod losses;
mod position;

pub(super) use losses::Arrival;
pub(super) use position::{Positions, Start};

part!(resumption: struct Resumption, struct ResumptionSender);
