mod continuity;
mod gap_notices;
mod lineage;
mod position;
mod standby;

use lineage::Located;

pub(super) use continuity::Continuity;
pub(super) use gap_notices::has_report;
pub(super) use lineage::{Admission, Lineage, PastAdmission};
pub(super) use position::{Positions, Start};
pub(super) use standby::Covered;

part!(repair: struct Repair, struct RepairSender);
