//! How the index divides a room's log. The triggers of both schemas repeat these numbers.

use std::ops::RangeInclusive;

pub const BLOCKS_PER_SEGMENT: u64 = 64;
pub const BLOCK: Unit = Unit { positions: 64 };
pub const SEGMENT: Unit = Unit { positions: BLOCKS_PER_SEGMENT * BLOCK.positions };
const PAGES_PER_SEGMENT: u64 = 256;
/// An incomplete segment is merged again when it has this many blocks that are not merged.
pub const BLOCKS_PER_MERGE: usize = 8;

/// A division of the log into ranges of equal length, which are numbered from 0.
#[derive(Clone, Copy)]
pub struct Unit {
    pub positions: u64,
}

impl Unit {
    /// The number of the range that contains a log position.
    pub fn of(self, position: u64) -> u64 {
        position.saturating_sub(1) / self.positions
    }

    pub fn first(self, number: u64) -> u64 {
        number * self.positions + 1
    }

    pub fn last(self, number: u64) -> u64 {
        (number + 1) * self.positions
    }
}

pub fn blocks_of(segment: u64) -> RangeInclusive<u64> {
    BLOCK.of(SEGMENT.first(segment))..=BLOCK.of(SEGMENT.last(segment))
}

/// The number of the page that has a segment's terms with this [bucket](super::postings::Key::bucket).
pub fn page(segment: u64, bucket: u8) -> u64 {
    segment * PAGES_PER_SEGMENT + u64::from(bucket)
}
