//! Many frames in one message of gRPC. The thread that makes frames packs them and the one that uses them unpacks them, so that
//! those in between only copy bytes.

use bytes::Bytes;
use prost::Message as _;

use super::proto::{self, frame::What};

/// Bytes of one batch, about. A longer frame goes alone.
const BATCH: usize = 64 << 10;

/// Frames that are to go to one peer, in order.
#[derive(Debug, Default)]
pub struct Outbox {
    closed: Vec<proto::Frame>,
    /// The batch that follows them.
    open: Vec<u8>,
    frames: usize,
}

impl Outbox {
    /// One more, behind the others.
    pub fn push(&mut self, frame: proto::Frame) {
        self.frames += 1;
        let size = frame.encoded_len();
        if self.open.len() + size > BATCH {
            self.close();
        }
        if size > BATCH {
            self.closed.push(frame);
        } else {
            // A Vec has room for everything.
            let _ = frame.encode_length_delimited(&mut self.open);
        }
    }

    /// How many were pushed.
    pub fn frames(&self) -> usize {
        self.frames
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            let batch = std::mem::take(&mut self.open);
            self.closed.push(proto::Frame { what: Some(What::Batch(batch.into())) });
        }
    }

    /// The messages for a peer that takes batches, or for one that does not.
    pub(super) fn messages(mut self, batches: bool) -> Vec<proto::Frame> {
        self.close();
        let mut messages = Vec::new();
        for message in self.closed {
            match message.what {
                Some(What::Batch(mut batch)) if !batches => {
                    messages.extend(std::iter::from_fn(|| unpack(&mut batch)?.ok()));
                }
                _ => messages.push(message),
            }
        }
        messages
    }
}

impl FromIterator<proto::Frame> for Outbox {
    fn from_iter<I: IntoIterator<Item = proto::Frame>>(frames: I) -> Self {
        let mut outbox = Self::default();
        frames.into_iter().for_each(|frame| outbox.push(frame));
        outbox
    }
}

/// Takes the first frame off a batch, if one is left. The error says why the session is to end.
pub fn unpack(batch: &mut Bytes) -> Option<Result<proto::Frame, &'static str>> {
    if batch.is_empty() {
        return None;
    }
    Some(match proto::Frame::decode_length_delimited(batch) {
        Ok(proto::Frame { what: Some(What::Batch(_)) }) | Err(_) => Err("it sent a batch that cannot be read"),
        Ok(frame) => check(&frame).map(|()| frame),
    })
}

/// Whether a frame may be said within a session. The error says why the session is to end.
pub(super) fn check(frame: &proto::Frame) -> Result<(), &'static str> {
    match frame.what {
        None => Err("it said something that is not known here"),
        Some(What::Hello(_)) => Err("it said hello twice"),
        Some(_) => Ok(()),
    }
}
