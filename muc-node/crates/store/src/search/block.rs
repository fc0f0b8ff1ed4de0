//! The stored format of a block.

use std::fmt::Write;

use warren_model::RoomId;
use warren_model::search::{Match, Term};

/// The number of log positions in a block. The triggers of both schemas repeat this number.
pub const POSITIONS: u64 = 64;
const OFFSET_BITS: u32 = POSITIONS.ilog2();
const KEY_TERM_BITS: u32 = 22;
const KEY_ROOM_BITS: u32 = 9;

/// The block that contains a log position.
pub fn of(position: u64) -> u64 {
    position.saturating_sub(1) / POSITIONS
}

pub fn first(block: u64) -> u64 {
    block * POSITIONS + 1
}

pub fn last(block: u64) -> u64 {
    (block + 1) * POSITIONS
}

/// Lists the keys under which the database indexes a room's terms. A key depends on the room, so the cost of a lookup
/// does not grow with other rooms. The keys of one room are adjacent, so writing a block changes few pages.
pub fn keys(room: RoomId, terms: &[Term], separator: &str) -> String {
    let prefix = (room.0 % (1 << KEY_ROOM_BITS)) << KEY_TERM_BITS;
    let key = |term: &Term| prefix | ((u64::from(term.0) ^ (room.0 >> KEY_ROOM_BITS)) % (1 << KEY_TERM_BITS));
    let mut keys: Vec<u64> = terms.iter().map(key).collect();
    keys.sort_unstable();
    keys.dedup();
    let mut text = String::new();
    for key in keys {
        if !text.is_empty() {
            text.push_str(separator);
        }
        // Writing to a `String` cannot fail.
        let _ = write!(text, "{key}");
    }
    text
}

/// Records that the message at `position` has a term.
pub fn posting(term: Term, position: u64) -> [u8; 4] {
    let offset = ((position - 1) % POSITIONS) as u32;
    ((term.0 << OFFSET_BITS) | offset).to_le_bytes()
}

/// Returns one bit for each position of the block, which is set if the message there has the terms.
pub fn matches(postings: &[u8], terms: &[Term], mode: Match) -> u64 {
    let with_term = |term: &Term| {
        let mut bits = 0;
        for posting in postings.as_chunks().0 {
            // The term's bits cancel out if they are equal.
            let offset = u32::from_le_bytes(*posting) ^ (term.0 << OFFSET_BITS);
            bits |= 1_u64.unbounded_shl(offset);
        }
        bits
    };
    match mode {
        Match::All => terms.iter().map(with_term).fold(u64::MAX, |all, bits| all & bits),
        Match::Any => terms.iter().map(with_term).fold(0, |any, bits| any | bits),
    }
}
