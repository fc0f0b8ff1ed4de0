//! The two formats of a message id. The *short* one is an encrypted block that only the issuing room can read. The *long*
//! one appends a hash of that room's address, so that no other room can claim the id.

use std::sync::LazyLock;

use data_encoding::{Encoding, Specification};
use jid::BareJid;
use sha2::{Digest, Sha256};

/// The length of the encrypted block in base32.
pub const BLOCK_CHARS: usize = 26;
/// The length of the hash of the room's address in base32. Its 80 bits make it infeasible to find another address with
/// the same hash.
pub const ROOM_HASH_CHARS: usize = 16;

pub static BASE32: LazyLock<Encoding> = LazyLock::new(|| {
    let mut spec = Specification::new();
    spec.symbols.push_str("abcdefghijklmnopqrstuvwxyz234567");
    // 26 characters hold 130 bits. Reject non-zero spare bits, so that each block has only one encoding.
    spec.check_trailing_bits = true;
    spec.encoding().unwrap_or(data_encoding::BASE32_NOPAD)
});

/// The hash of a room's address, which is the suffix of its long ids.
pub fn room_hash(room: &BareJid) -> Box<str> {
    BASE32.encode(&Sha256::digest(room.as_str())[..ROOM_HASH_CHARS * 5 / 8]).into()
}

/// Whether `room` may have issued this message id. An id in the long format must end with the hash of the address
/// `room`. Any other id, such as one from other software, does not name its room and always passes.
pub fn may_be_issued_by(id: &str, room: &BareJid) -> bool {
    id.len() != BLOCK_CHARS + ROOM_HASH_CHARS || !is_base32(id) || id[BLOCK_CHARS..] == *room_hash(room)
}

fn is_base32(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'2'..=b'7'))
}

/// Converts a message id from the short format to the long one, by appending the hash of the address `room`. Returns
/// `None` if `id` is not in the short format.
pub fn long_form(id: &str, room: &BareJid) -> Option<Box<str>> {
    (id.len() == BLOCK_CHARS && is_base32(id)).then(|| [id, &room_hash(room)].concat().into())
}

/// Converts a message id from the long format to the short one, by removing the hash of the room's address. Returns
/// `None` if `id` is not in the long format.
pub fn short_form(id: &str) -> Option<&str> {
    (id.len() == BLOCK_CHARS + ROOM_HASH_CHARS && is_base32(id)).then(|| &id[..BLOCK_CHARS])
}
