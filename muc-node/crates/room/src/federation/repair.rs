//! After which log position does a sync start, and which messages will never arrive?
//!
//! [`Positions`] chooses the position, and only reads. After a move to the standby, [`Repair::position_for_standby`]
//! takes precedence. [`Repair`] borrows the whole room in order to post notices about gaps, and [`RepairSender`]
//! reports gaps to peers. The part owns the room's [`Lineage`] and its [`Continuity`]. It resends nothing itself:
//! [`sequence`](super::sequence) does that in a sync, and [`recovery`](super::recovery) fetches what no sync supplies.
//!
//! - `position`: where a sync starts
//! - `standby`: where the sync starts, and what it omits, after a move between the hub and its standby
//! - `guesses`: what a relay may have lost, where no audit finds that
//! - `lineage`: what the room remembers about its own log, and since when each site may read it
//! - `continuity`: whether the room lacks messages after a failover or a loss of data
//! - `gap_notices`: tells the occupants and the other sites about missing messages

mod continuity;
mod gap_notices;
mod guesses;
mod lineage;
mod position;
mod standby;

use lineage::Located;

pub(super) use continuity::Continuity;
pub(super) use gap_notices::has_report;
pub(super) use lineage::{Admission, Lineage, MAX_WITHDRAWALS, PastAdmission};
pub(super) use position::{Positions, Start};
pub(super) use standby::Covered;

part!(repair: struct Repair, struct RepairSender);
