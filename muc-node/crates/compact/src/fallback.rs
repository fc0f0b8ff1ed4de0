//! Compressed XML, for stanzas that do not fit a template.

use std::ops::Range;

use crate::MAX_XML_BYTES;
use crate::deflate::{Deflater, Dictionary};
use crate::error::DecodeError;
use crate::markup::head_end;
use crate::operand::{Reader, Writer};

/// The maximum number of strings in one frame. It bounds the work for a frame that expands to nothing.
const MAX_SEGMENTS: usize = 4;

/// Compresses the start tag, the user's payload, the `<fmuc/>` element at `fmuc` and the rest separately. A user's text
/// thus shares no context with the addresses that the room adds, such as the real JID of a private message's recipient.
pub fn compress(xml: &[u8], fmuc: Option<Range<usize>>, deflater: &mut Deflater) -> Vec<u8> {
    let fmuc = fmuc.unwrap_or(xml.len()..xml.len());
    let ends: [usize; MAX_SEGMENTS] = [head_end(xml), fmuc.start, fmuc.end, xml.len()];
    let mut writer = Writer::new(deflater);
    let mut start = 0;
    for end in ends {
        if end > start {
            writer.string(&xml[start..end], Dictionary::Markup);
        }
        start = end;
    }
    writer.take()
}

/// Reverses [`compress`].
pub fn expand(frame: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut reader = Reader::new(frame);
    let mut xml = Vec::new();
    for _ in 0..MAX_SEGMENTS {
        xml.extend_from_slice(&reader.string(Dictionary::Markup, MAX_XML_BYTES)?);
        if xml.len() > MAX_XML_BYTES {
            return Err(DecodeError::Expansion { limit: MAX_XML_BYTES });
        }
        if reader.is_empty() {
            return Ok(xml);
        }
    }
    Err(DecodeError::Malformed("too many segments of XML"))
}
