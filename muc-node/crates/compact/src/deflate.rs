//! Raw deflate (RFC 1951) with a preset dictionary.
//!
//! Every call starts from the dictionary alone. The compressed size of one user's text therefore reveals nothing about
//! another user's text (the CRIME attack).

use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};

use crate::error::DecodeError;

/// Shorter input is not worth an attempt.
const MIN_INPUT_BYTES: usize = 8;
/// Higher levels save almost nothing on short input, and can take seconds on long, repetitive input.
const LEVEL: Compression = Compression::new(7);
const CHUNK_BYTES: usize = 4096;

/// A preset dictionary. The contents are part of the format, so changing a byte requires a new [`crate::VERSION`].
#[derive(Clone, Copy)]
pub enum Dictionary {
    /// Typical templates and namespaces.
    Markup,
    /// Common words and phrases of English chat.
    Text,
}

impl Dictionary {
    fn bytes(self) -> &'static [u8] {
        match self {
            Self::Markup => include_bytes!("../dictionary/markup.txt"),
            Self::Text => include_bytes!("../dictionary/text.txt"),
        }
    }
}

/// A compressor. It allocates its state on first use, so an unauthenticated connection does not hold any.
#[derive(Default)]
pub struct Deflater(Option<Compress>);

impl Deflater {
    /// Compresses `input`, or returns `None` if the result would not be shorter.
    pub fn compress(&mut self, input: &[u8], dictionary: Dictionary) -> Option<Vec<u8>> {
        if input.len() < MIN_INPUT_BYTES {
            return None;
        }
        let state = self.0.get_or_insert_with(|| Compress::new(LEVEL, false));
        state.reset();
        state.set_dictionary(dictionary.bytes()).ok()?;
        let mut out = Vec::with_capacity(input.len());
        let status = state.compress_vec(input, &mut out, FlushCompress::Finish).ok()?;
        (status == Status::StreamEnd && out.len() < input.len()).then_some(out)
    }
}

/// Decompresses one complete deflate stream, and stops as soon as the output would exceed `limit` bytes.
pub fn decompress(input: &[u8], dictionary: Dictionary, limit: usize) -> Result<Vec<u8>, DecodeError> {
    const INVALID: DecodeError = DecodeError::Malformed("invalid deflate data");
    let mut state = Decompress::new(false);
    state.set_dictionary(dictionary.bytes()).map_err(|_| INVALID)?;
    let mut out = Vec::new();
    let mut rest = input;
    loop {
        let written = out.len();
        out.reserve(CHUNK_BYTES);
        let status = state.decompress_vec(rest, &mut out, FlushDecompress::None).map_err(|_| INVALID)?;
        rest = usize::try_from(state.total_in()).ok().and_then(|read| input.get(read..)).ok_or(INVALID)?;
        match status {
            _ if out.len() > limit => return Err(DecodeError::Expansion { limit }),
            Status::StreamEnd if rest.is_empty() => return Ok(out),
            Status::Ok if out.len() > written => {}
            _ => return Err(INVALID),
        }
    }
}
