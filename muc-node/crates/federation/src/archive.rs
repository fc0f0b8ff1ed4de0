//! The comparison of two archives, the signals that fetch the difference (docs/internals/protocol-recovery.md), and the
//! audit that finds out when to compare (docs/internals/protocol-audit.md).

mod allowance;
mod audit;
mod compare;
mod index;
mod signal;

pub use allowance::Allowance;
pub use audit::{Check, CheckId, Ledger, Missing, Refusals, Tally};
pub use compare::{Comparison, Readable, describe_range};
pub use index::{Index, Item, Key, MAX_ENTRIES, Phase, Point, Range, State, authored, key_of, site_hash};
pub use signal::{Archived, Assembly, MAX_ID_BYTES, MAX_KEYS, Piece, Request, Response, Signal, has_signal_id};
