//! Reads and writes the operands in a stanza frame: varints, fixed-size values and strings.

use std::borrow::Cow;

use prost::encoding::{decode_varint, encode_varint};

use crate::deflate::{Deflater, Dictionary, decompress};
use crate::error::DecodeError;

/// Appends operands to a buffer.
pub struct Writer<'a> {
    out: Vec<u8>,
    deflater: &'a mut Deflater,
}

impl<'a> Writer<'a> {
    pub fn new(deflater: &'a mut Deflater) -> Self {
        Self { out: Vec::new(), deflater }
    }

    pub fn varint(&mut self, value: u64) {
        encode_varint(value, &mut self.out);
    }

    /// Writes `value - base` modulo 2^64, in zigzag encoding.
    pub fn delta(&mut self, base: u64, value: u64) {
        let delta = value.wrapping_sub(base).cast_signed();
        self.varint(((delta << 1) ^ (delta >> 63)).cast_unsigned());
    }

    /// Writes a reference to a table slot. `None` announces that a new entry follows.
    pub fn reference(&mut self, slot: Option<usize>) {
        self.varint(slot.map_or(0, |slot| slot as u64 + 1));
    }

    pub fn fixed(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    /// Writes a string, compressed if that is shorter.
    pub fn string(&mut self, bytes: &[u8], dictionary: Dictionary) {
        let compressed = self.deflater.compress(bytes, dictionary);
        let body = compressed.as_deref().unwrap_or(bytes);
        self.varint((body.len() as u64) << 1 | u64::from(compressed.is_some()));
        self.fixed(body);
    }

    /// Returns the operands written so far, and empties the buffer.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }
}

/// Consumes the operands of one frame.
pub struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    const TRUNCATED: DecodeError = DecodeError::Malformed("an operand is truncated");

    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        decode_varint(&mut self.0).map_err(|_| Self::TRUNCATED)
    }

    /// Reverses [`Writer::delta`].
    pub fn delta(&mut self, base: u64) -> Result<u64, DecodeError> {
        let zigzag = self.varint()?;
        Ok(base.wrapping_add((zigzag >> 1) ^ (zigzag & 1).wrapping_neg()))
    }

    /// Reverses [`Writer::reference`].
    pub fn reference(&mut self) -> Result<Option<usize>, DecodeError> {
        Ok(self.varint()?.checked_sub(1).map(|slot| usize::try_from(slot).unwrap_or(usize::MAX)))
    }

    pub fn fixed(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        self.0.split_off(..length).ok_or(Self::TRUNCATED)
    }

    /// Reads a string of at most `limit` bytes after decompression.
    pub fn string(&mut self, dictionary: Dictionary, limit: usize) -> Result<Cow<'a, [u8]>, DecodeError> {
        let header = self.varint()?;
        let body = self.fixed(usize::try_from(header >> 1).unwrap_or(usize::MAX))?;
        if header & 1 == 1 {
            decompress(body, dictionary, limit).map(Cow::Owned)
        } else if body.len() > limit {
            Err(DecodeError::Expansion { limit })
        } else {
            Ok(Cow::Borrowed(body))
        }
    }
}
