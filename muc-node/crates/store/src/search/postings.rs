//! The stored format of the postings of a block or page.
//!
//! It is a sequence of unsigned LEB128 numbers. Each key, in ascending order, is stored as its difference from the
//! previous one, and is followed by its offsets. Those are differences too, shifted left by one bit. That bit is set
//! unless the offset is the key's last.

use warren_model::search::Term;

use crate::sql::Corrupt;

/// The bits of a key below its bucket.
const REMAINDER_BITS: u32 = 18;

/// The 26 bits of a term that the index keeps. Keys are ordered by their bucket first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(u32);

impl Key {
    pub fn of(term: Term) -> Self {
        let remainder = (term.0 >> u8::BITS) % (1 << REMAINDER_BITS);
        Self(((term.0 & 0xff) << REMAINDER_BITS) | remainder)
    }

    /// The term's lowest byte, which selects its page in each segment.
    pub fn bucket(self) -> u8 {
        (self.0 >> REMAINDER_BITS).to_le_bytes()[0]
    }
}

/// Records that a message has a term. One number sorts faster than a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Posting(u64);

impl Posting {
    /// `offset` is the message's distance from the first position of its block or segment.
    pub fn new(key: Key, offset: u64) -> Self {
        Self((u64::from(key.0) << u32::BITS) | offset)
    }
}

/// Sorts the postings, and encodes each distinct one.
pub fn encode(postings: &mut Vec<Posting>) -> Vec<u8> {
    postings.sort_unstable();
    postings.dedup();
    let mut bytes = Vec::with_capacity(postings.len() * 3);
    let mut previous_key = 0;
    for group in postings.chunk_by(|a, b| a.0 >> u32::BITS == b.0 >> u32::BITS) {
        let key = group[0].0 >> u32::BITS;
        write_number(&mut bytes, key - previous_key);
        previous_key = key;
        let mut previous = key << u32::BITS;
        for (count, posting) in (1..).zip(group) {
            write_number(&mut bytes, ((posting.0 - previous) << 1) | u64::from(count < group.len()));
            previous = posting.0;
        }
    }
    bytes
}

/// Passes each posting to `visit`, as its key and an offset below `positions`. `wanted` selects keys, in ascending order.
pub fn decode(
    mut bytes: &[u8],
    positions: u64,
    mut wanted: Option<&[Key]>,
    mut visit: impl FnMut(Key, u16),
) -> Result<(), Corrupt> {
    let mut key = Key(0);
    while !bytes.is_empty() {
        key.0 = read_number(&mut bytes).and_then(|delta| key.0.checked_add(delta)).ok_or_else(damaged)?;
        while let Some([first, rest @ ..]) = wanted
            && first.0 < key.0
        {
            wanted = Some(rest);
        }
        let is_wanted = match wanted {
            None => true,
            Some([]) => break,
            Some([first, ..]) => first.0 == key.0,
        };
        let mut offset = 0;
        loop {
            let number = read_number(&mut bytes).ok_or_else(damaged)?;
            offset += u64::from(number >> 1);
            match u16::try_from(offset) {
                Ok(valid) if offset < positions && is_wanted => visit(key, valid),
                Ok(_) if offset < positions => {}
                _ => return Err(damaged()),
            }
            if number & 1 == 0 {
                break;
            }
        }
    }
    Ok(())
}

#[cold]
fn damaged() -> Corrupt {
    Corrupt(
        "the search index is damaged: stop the nodes, and delete all rows of search_block and search_page to rebuild it"
            .to_owned(),
    )
}

fn write_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

/// No stored number has more than 28 bits.
#[inline]
fn read_number(bytes: &mut &[u8]) -> Option<u32> {
    let mut number = 0;
    let mut shift = 0;
    while let [byte, rest @ ..] = *bytes
        && shift < 28
    {
        *bytes = rest;
        number |= u32::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
        shift += 7;
    }
    None
}
