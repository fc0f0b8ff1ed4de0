//! The chunks that carry the encoded frames inside TLS.
//!
//! A chunk is the varint `length << 2 | ack << 1 | request`, followed by `length` bytes of the frame stream. Chunks are
//! independent of frame boundaries, so that an acknowledgement never waits for the end of a large stanza.

use prost::encoding::encode_varint;
pub(super) use warren_compact::flow::MAX_CHUNK_BYTES as MAX_DATA_BYTES;

const MAX_HEADER_BYTES: u32 = 3;

/// The flags of a chunk. A chunk without flags and data is a heartbeat, or one byte of a probe's padding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Flags {
    /// The receiver must acknowledge this chunk once it has arrived completely.
    pub request: bool,
    /// Acknowledges the oldest request that is still unacknowledged.
    pub ack: bool,
}

/// Appends a chunk with at most [`MAX_DATA_BYTES`] of `data`.
pub(super) fn encode(flags: Flags, data: &[u8], out: &mut Vec<u8>) {
    encode_varint(((data.len() as u64) << 2) | (u64::from(flags.ack) << 1) | u64::from(flags.request), out);
    out.extend_from_slice(data);
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a chunk is longer than {MAX_DATA_BYTES} bytes")]
pub(super) struct TooLong;

/// The numbers of flags that have arrived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Signals {
    pub requests: usize,
    pub acks: usize,
    pub has_heartbeat: bool,
}

/// An incremental decoder. It buffers no data.
#[derive(Debug, Default)]
pub(super) struct Reader {
    header: usize,
    header_bytes: u32,
    /// The data that the current chunk still lacks.
    missing: usize,
    signals: Signals,
}

impl Reader {
    /// Decodes `input`, and passes the data of its chunks to `sink`.
    pub fn feed(&mut self, mut input: &[u8], mut sink: impl FnMut(&[u8])) -> Result<(), TooLong> {
        while let Some((&byte, rest)) = input.split_first() {
            if self.missing > 0 {
                let (data, rest) = input.split_at(self.missing.min(input.len()));
                sink(data);
                (self.missing, input) = (self.missing - data.len(), rest);
            } else {
                input = rest;
                if !self.extend_header(byte)? {
                    continue;
                }
            }
            if self.missing == 0 {
                self.signals.requests += self.header & 1;
                (self.header, self.header_bytes) = (0, 0);
            }
        }
        Ok(())
    }

    /// Returns whether the header is complete.
    fn extend_header(&mut self, byte: u8) -> Result<bool, TooLong> {
        if self.header_bytes == MAX_HEADER_BYTES {
            return Err(TooLong);
        }
        self.header |= usize::from(byte & 0x7f) << (7 * self.header_bytes);
        self.header_bytes += 1;
        if self.header >> 2 > MAX_DATA_BYTES {
            return Err(TooLong);
        }
        let is_complete = byte & 0x80 == 0;
        if is_complete {
            self.missing = self.header >> 2;
            self.signals.has_heartbeat |= self.header == 0;
            self.signals.acks += (self.header >> 1) & 1;
        }
        Ok(is_complete)
    }

    /// Returns the flags that have arrived since the last call.
    pub fn take_signals(&mut self) -> Signals {
        std::mem::take(&mut self.signals)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn headers_match_the_protocol_reference() {
        let header = |request, ack, length| {
            let mut out = Vec::new();
            encode(Flags { request, ack }, &vec![0; length], &mut out);
            out[..out.len() - length].to_vec()
        };
        assert_eq!(header(false, false, 0), [0x00]);
        assert_eq!(header(true, false, 0), [0x01]);
        assert_eq!(header(false, true, 0), [0x02]);
        assert_eq!(header(true, true, 90), [0xeb, 0x02]);
        assert_eq!(header(false, false, MAX_DATA_BYTES), [0xf4, 0xff, 0x03]);
    }

    #[test]
    fn oversized_and_endless_headers_are_rejected() {
        for input in [&[0xf8, 0xff, 0x03][..], &[0x80; 4]] {
            assert_eq!(Reader::default().feed(input, |_| {}), Err(TooLong));
        }
    }

    #[test]
    fn a_request_counts_only_when_its_chunk_is_complete() {
        let mut reader = Reader::default();
        reader.feed(&[0x0b, b'a'], |_| {}).unwrap();
        assert_eq!(reader.take_signals(), Signals { acks: 1, ..Signals::default() });
        reader.feed(b"b", |_| {}).unwrap();
        assert_eq!(reader.take_signals(), Signals { requests: 1, ..Signals::default() });
    }

    proptest! {
        #[test]
        fn chunks_survive_any_split(chunks in vec(any::<(bool, bool, Vec<u8>)>(), 0..20), piece in 1..200_usize) {
            let (mut wire, mut sent, mut signals) = (Vec::new(), Vec::new(), Signals::default());
            for (request, ack, data) in chunks {
                encode(Flags { request, ack }, &data, &mut wire);
                signals.has_heartbeat |= !request && !ack && data.is_empty();
                sent.extend(data);
                signals.requests += usize::from(request);
                signals.acks += usize::from(ack);
            }
            let (mut reader, mut received) = (Reader::default(), Vec::new());
            for input in wire.chunks(piece) {
                reader.feed(input, |data| received.extend_from_slice(data)).unwrap();
            }
            prop_assert_eq!((received, reader.take_signals()), (sent, signals));
        }
    }
}
