//! The comparison of two archives, and the signals that fetch the difference (docs/protocol-recovery.md).

mod allowance;
mod compare;
mod index;
mod signal;

pub use allowance::Allowance;
pub use compare::{Comparison, describe_range};
pub use index::{Index, Item, Key, MAX_ENTRIES, Phase, Point, Range, State, authored, key_of, site_hash};
pub use signal::{Archived, Assembly, MAX_ID_BYTES, MAX_KEYS, Piece, Request, Response, Signal, has_signal_id};
