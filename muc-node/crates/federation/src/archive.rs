//! The comparison of two archives, the signals that fetch the difference (docs/internals/protocol-recovery.md), and the
//! audit that finds out when to compare (docs/internals/protocol-audit.md).

mod allowance;
mod audit;
mod block;
mod compare;
mod entry;
mod group;
mod index;
mod known;
mod signal;
mod survey;
#[cfg(test)]
mod tests;

pub use allowance::Allowance;
pub use audit::{Check, CheckId, Ledger, Missing, Refusals, Tally};
pub use block::Slot;
pub use compare::{Comparison, Readable, Settled, describe_range, oldest_kept};
pub use entry::{Item, Key, Point, Range, State, Sum, authored, key_of, site_hash};
pub use group::{Group, Share};
pub use index::{BLOCK_POSITIONS, Index, Unread};
pub use known::Known;
pub use signal::{
    Archived, Assembly, Detail, Keep, MAX_ID_BYTES, MAX_KEYS, Piece, Points, Request, Response, Signal, has_signal_id,
};
pub use survey::{Filter, Memo, Order, Survey};
