//! Converts between binary values and their text forms: UUIDs, Warren's message ids, hex, Base32 and Base64.
//!
//! Each parser accepts only the text that the matching formatter produces, so a conversion never changes a value.

use std::sync::LazyLock;

use data_encoding::{BASE64, BASE64URL_NOPAD, Encoding, HEXLOWER, HEXUPPER, Specification};

pub const UUID_BYTES: usize = 16;
/// The offsets of the hyphens in a UUID's text form.
const UUID_HYPHENS: [usize; 4] = [8, 13, 18, 23];

/// The size of the first part of a message id, which differs for each message.
pub const ID_BLOCK_BYTES: usize = 16;
/// The size of a message id. The bytes after the block are the same in all ids of one room.
pub const ID_BYTES: usize = 26;
const ID_BLOCK_CHARS: usize = 26;
const ID_CHARS: usize = 42;

/// A message id that a Warren room issued, in binary.
pub type Id = [u8; ID_BYTES];

static BASE32_LOWER: LazyLock<Encoding> = LazyLock::new(|| {
    let mut specification = Specification::new();
    specification.symbols.push_str("abcdefghijklmnopqrstuvwxyz234567");
    specification.encoding().expect("the alphabet has 32 distinct symbols")
});

/// The letters that name the text encodings in a template, in the order in which the encoder tries them.
pub const ENCODINGS: [u8; 5] = *b"hHzbu";

/// The text encoding that `letter` names.
pub fn encoding(letter: u8) -> Option<Encoding> {
    match letter {
        b'h' => Some(HEXLOWER),
        b'H' => Some(HEXUPPER),
        b'z' => Some(BASE32_LOWER.clone()),
        b'b' => Some(BASE64),
        b'u' => Some(BASE64URL_NOPAD),
        _ => None,
    }
}

/// Decodes `text` if encoding the result gives the same text.
pub fn parse(text: &[u8], encoding: &Encoding) -> Option<Vec<u8>> {
    encoding.decode(text).ok().filter(|bytes| encoding.encode(bytes).as_bytes() == text)
}

/// Parses a UUID whose digits are in the encoding `hex`.
pub fn parse_uuid(text: &str, hex: &Encoding) -> Option<Vec<u8>> {
    if text.len() != 2 * UUID_BYTES + UUID_HYPHENS.len() {
        return None;
    }
    let bytes = hex.decode(text.replace('-', "").as_bytes()).ok()?;
    (bytes.len() == UUID_BYTES && format_uuid(&bytes, hex) == text).then_some(bytes)
}

/// Formats [`UUID_BYTES`] bytes as a UUID.
pub fn format_uuid(bytes: &[u8], hex: &Encoding) -> String {
    let mut text = hex.encode(bytes);
    for at in UUID_HYPHENS {
        text.insert(at, '-');
    }
    text
}

pub fn parse_id(text: &[u8]) -> Option<Id> {
    if text.len() != ID_CHARS {
        return None;
    }
    let (block, room) = text.split_at(ID_BLOCK_CHARS);
    [parse(block, &BASE32_LOWER)?, parse(room, &BASE32_LOWER)?].concat().try_into().ok()
}

/// Parses a sequence id, which is a message id that may be followed by a hyphen.
pub fn parse_sequence_id(text: &[u8]) -> Option<Id> {
    parse_id(text.strip_suffix(b"-").unwrap_or(text))
}

pub fn format_id(id: &Id) -> String {
    let (block, room) = id.split_at(ID_BLOCK_BYTES);
    BASE32_LOWER.encode(block) + &BASE32_LOWER.encode(room)
}
