//! Packs many mesh frames into one gRPC message, called a *batch*. The thread that produces the frames encodes them,
//! and the thread that consumes them decodes them. The networking threads in between therefore only copy bytes.

use bytes::Bytes;
use prost::Message as _;

use super::proto::{self, frame::What};

/// The maximum size of one batch. A larger frame is sent as a gRPC message of its own.
const BATCH_BYTES: usize = 64 << 10;

/// The frames to be sent to one other node, in order.
#[derive(Debug, Default)]
pub struct Outbox {
    closed: Vec<proto::Frame>,
    /// The batch that is being filled, which follows the messages in `closed`.
    open: Vec<u8>,
    frames: usize,
}

impl Outbox {
    /// Appends a frame.
    pub fn push(&mut self, frame: proto::Frame) {
        self.frames += 1;
        let size = frame.encoded_len();
        if self.open.len() + size > BATCH_BYTES {
            self.close();
        }
        if size > BATCH_BYTES {
            self.closed.push(frame);
        } else {
            // Encoding into a `Vec` cannot fail.
            let _ = frame.encode_length_delimited(&mut self.open);
        }
    }

    /// The number of frames pushed.
    pub fn frames(&self) -> usize {
        self.frames
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            let batch = std::mem::take(&mut self.open);
            self.closed.push(proto::Frame { what: Some(What::Batch(batch.into())) });
        }
    }

    /// Returns the gRPC messages to send.
    pub(super) fn into_messages(mut self) -> Vec<proto::Frame> {
        self.close();
        self.closed
    }
}

impl FromIterator<proto::Frame> for Outbox {
    fn from_iter<I: IntoIterator<Item = proto::Frame>>(frames: I) -> Self {
        let mut outbox = Self::default();
        frames.into_iter().for_each(|frame| outbox.push(frame));
        outbox
    }
}

/// Removes and decodes the first frame of a batch, or returns `None` if the batch is empty. On an error, the caller
/// must end the session, with the error text as the reason.
pub fn unpack(batch: &mut Bytes) -> Option<Result<proto::Frame, &'static str>> {
    if batch.is_empty() {
        return None;
    }
    Some(match proto::Frame::decode_length_delimited(batch) {
        Ok(proto::Frame { what: Some(What::Batch(_)) }) | Err(_) => Err("received a malformed batch"),
        Ok(frame) => check(&frame).map(|()| frame),
    })
}

/// Checks that a frame is valid after the handshake. On an error, the caller must end the session, with the error text
/// as the reason.
pub(super) fn check(frame: &proto::Frame) -> Result<(), &'static str> {
    match frame.what {
        None => Err("received a frame of an unknown kind"),
        Some(What::Hello(_)) => Err("received a second hello"),
        Some(_) => Ok(()),
    }
}
