//! The summary of each room log (`docs/internals/design/0008-administration.md`). It lets retention, exports and erasures skip
//! most of a long log.
//!
//! `log_total` has the size of a room's log up to the position `through`. `log_tag` lists the [`Tag`]s in each *block*
//! of those positions, each with the first and the last position that has it. Readers scan the entries after `through`.
//!
//! A background thread extends the summary, so an append costs nothing. Triggers keep it correct when an entry is
//! replaced or deleted: they adjust the totals, and replace the block's tags with [`STALE`]. No tag therefore outlives
//! its entry.

mod build;
pub(crate) mod read;
mod summarizer;

use warren_model::Seq;
use warren_model::log_summary::Tag;

pub use self::build::LogSummary;
pub use self::summarizer::Summarizer;

/// The triggers of both databases repeat this number.
const BLOCK_POSITIONS: u64 = 512;
/// The only tag of a block that has changed. It matches every filter.
const STALE: Tag = Tag(0);
/// A block's entries without an author share one tag. It is this value plus the latest time at which one was sent.
const AUTHORLESS: Tag = Tag(16);

// The triggers repeat this number too.
const _: () = assert!(crate::ROW_OVERHEAD_BYTES == 200);

fn block_of(seq: Seq) -> u64 {
    seq.0.saturating_sub(1) / BLOCK_POSITIONS
}

fn authorless_tag(sent_at: warren_model::UnixMs) -> Tag {
    Tag(AUTHORLESS.0.saturating_add(sent_at.0).min(Tag::FIRST_HASH.0 - 1))
}
