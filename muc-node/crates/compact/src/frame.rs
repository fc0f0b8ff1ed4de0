//! The Protocol Buffers messages of the link, and the search for frame boundaries.
//!
//! A frame is a message with exactly one field. The field's key and length delimit it, so frames need no length prefix.

use prost::Message;
use prost::encoding::decode_varint;

use crate::MAX_XML_BYTES;
use crate::error::DecodeError;

/// The maximum length of a frame's field after authentication. It leaves space for a template beside the operands of
/// the largest stanza.
pub const MAX_FRAME_BYTES: usize = MAX_XML_BYTES + 8 * 1024;
/// The maximum length of a frame's field before authentication.
pub const MAX_UNAUTHENTICATED_FRAME_BYTES: usize = 4096;
/// A receiver ignores unknown frames with this field number or a higher one.
const FIRST_OPTIONAL_FIELD: u64 = 16;
const MAX_VARINT_BYTES: usize = 10;

#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(oneof = "Frame", tags = "1, 2, 3, 4, 5, 6, 7, 8, 16, 17, 18")]
    frame: Option<Frame>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Frame {
    #[prost(message, tag = "1")]
    Hello(Hello),
    #[prost(bytes = "vec", tag = "2")]
    Stanza(Vec<u8>),
    /// Like `Stanza`, but its message ids are not added to the id table.
    #[prost(bytes = "vec", tag = "3")]
    UnnumberedStanza(Vec<u8>),
    #[prost(bytes = "vec", tag = "4")]
    Xml(Vec<u8>),
    #[prost(uint64, tag = "5")]
    IdsReceived(u64),
    #[prost(string, tag = "6")]
    Dialback(String),
    #[prost(bool, tag = "7")]
    Authenticated(bool),
    #[prost(message, tag = "8")]
    Close(Close),
    #[prost(bytes = "vec", tag = "16")]
    Pair(Vec<u8>),
    #[prost(bytes = "vec", tag = "17")]
    Statements(Vec<u8>),
    #[prost(message, tag = "18")]
    Link(Link),
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Link {
    #[prost(uint32, tag = "1")]
    pub round_trip_millis: u32,
    #[prost(uint64, tag = "2")]
    pub bytes_per_second: u64,
    #[prost(bool, tag = "3")]
    pub is_lower_bound: bool,
    #[prost(uint64, tag = "4")]
    pub budget_bytes: u64,
    #[prost(uint64, tag = "5")]
    pub remaining_bytes: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Hello {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(string, tag = "2")]
    pub from: String,
    #[prost(string, tag = "3")]
    pub to: String,
    #[prost(uint64, tag = "4")]
    pub max_stanza_bytes: u64,
    #[prost(uint32, tag = "5")]
    pub generation: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Close {
    #[prost(string, tag = "1")]
    pub condition: String,
    #[prost(string, tag = "2")]
    pub text: String,
}

impl Frame {
    /// Appends the frame to `out`.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.encode(out);
    }
}

/// Splits a byte stream into frames.
#[derive(Default)]
pub struct FrameReader {
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that belong to frames which have been returned.
    consumed: usize,
}

impl FrameReader {
    /// The capacity that the buffer retains while it is empty.
    const RETAINED_BYTES: usize = 16 * 1024;

    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..std::mem::take(&mut self.consumed));
        self.buffer.extend_from_slice(bytes);
    }

    pub fn unread(&self) -> usize {
        self.buffer.len() - self.consumed
    }

    /// Returns the next complete frame. A frame longer than `limit` is an error as soon as its length has arrived.
    pub fn next(&mut self, limit: usize) -> Result<Option<Frame>, DecodeError> {
        loop {
            let input = &self.buffer[self.consumed..];
            let Some((field, bytes)) = first_frame(input, limit)? else {
                if input.is_empty() {
                    self.buffer.clear();
                    self.buffer.shrink_to(Self::RETAINED_BYTES);
                    self.consumed = 0;
                }
                return Ok(None);
            };
            self.consumed += bytes.len();
            let envelope = Envelope::decode(bytes).map_err(|_| DecodeError::Malformed("invalid protobuf field"))?;
            match envelope.frame {
                Some(frame) => return Ok(Some(frame)),
                None if field >= FIRST_OPTIONAL_FIELD => {}
                None => return Err(DecodeError::Malformed("unknown frame type")),
            }
        }
    }
}

/// The field number and the bytes of the first frame in `input`, or `None` if that frame is incomplete.
fn first_frame(input: &[u8], limit: usize) -> Result<Option<(u64, &[u8])>, DecodeError> {
    let mut rest = input;
    let Some(key) = complete_varint(&mut rest)? else { return Ok(None) };
    let has_length = match key & 7 {
        0 => false,
        2 => true,
        _ => return Err(DecodeError::Malformed("unsupported wire type")),
    };
    let Some(value) = complete_varint(&mut rest)? else { return Ok(None) };
    let bytes = if has_length { value } else { 0 };
    let length = usize::try_from(bytes).ok().filter(|length| *length <= limit);
    let length = length.ok_or(DecodeError::FrameTooLarge { bytes, limit })?;
    Ok(input.get(..input.len() - rest.len() + length).map(|frame| (key >> 3, frame)))
}

/// Reads a varint, or returns `None` if its last byte has not arrived.
fn complete_varint(input: &mut &[u8]) -> Result<Option<u64>, DecodeError> {
    if input.len() < MAX_VARINT_BYTES && input.iter().all(|byte| byte & 0x80 != 0) {
        return Ok(None);
    }
    decode_varint(input).map(Some).map_err(|_| DecodeError::Malformed("invalid varint"))
}
