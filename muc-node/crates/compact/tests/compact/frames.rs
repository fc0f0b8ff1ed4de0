//! Builds frames without the encoder, for input that the encoder never produces.

use std::io::Write;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use prost::encoding::encode_varint;

pub const STANZA: u8 = 2;
pub const XML: u8 = 4;

pub fn varint(value: usize) -> Vec<u8> {
    let mut out = Vec::new();
    encode_varint(value as u64, &mut out);
    out
}

/// A length-delimited frame.
pub fn frame(field: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [vec![field << 3 | 2], varint(body.len()), body].concat()
}

/// An uncompressed string operand.
pub fn string(bytes: &[u8]) -> Vec<u8> {
    [&varint(bytes.len() << 1), bytes].concat()
}

/// A compressed string operand.
pub fn deflated(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    let body = encoder.finish().unwrap();
    [varint(body.len() << 1 | 1), body].concat()
}

/// A stanza frame that defines a template, a sender and a route. `name` is the nickname and both localparts.
pub fn stanza(template: &str, name: &[u8], operands: &[u8]) -> Vec<u8> {
    frame(STANZA, &[&[0], &string(template.as_bytes()), &[0, 0], &string(name).repeat(3), operands])
}
