//! The outstanding requests to one peer in one lane.
//!
//! Silence does not mean loss, because files wait behind all chat. After a timeout, the room only sends a ping. Its
//! response follows all earlier responses of the lane, so whatever is missing then has been lost.

use std::time::Duration;

use warren_model::files::{FileId, Variant};

use super::pace::Pace;
use super::signal::{Demand, Get, Lane, MAX_BLOCK_PIECES};

/// The part of a preview that is requested with the manifest, which saves a round trip.
const FIRST_BLOCK_BYTES: usize = 4096;
const MAX_PREVIEW_BLOCKS: usize = 4;
/// The interval between unanswered pings doubles this many times.
const MAX_PING_DOUBLINGS: u32 = 4;
const MAX_RATE_AGE: Duration = Duration::from_mins(1);

/// The part of a file that has not been stored.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    pub id: FileId,
    pub variant: Variant,
    pub offset: u64,
    /// The length of the variant, or `None` if the manifest is missing.
    pub size: Option<u64>,
    pub demand: Demand,
}

/// The conditions under which a block was requested.
#[derive(Clone, Copy, Debug)]
struct Timing {
    requested_at: Duration,
    /// Includes the block itself.
    outstanding_bytes: usize,
    fills_window: bool,
}

#[derive(Debug)]
struct Block {
    get: Get,
    pieces: Vec<Option<Vec<u8>>>,
    /// Pings from this number on were sent after the last request for the block.
    next_number: u32,
    /// `None` once the block has been measured, or has suffered a loss.
    timing: Option<Timing>,
}

impl Block {
    fn index_of(&self, number: u32) -> Option<usize> {
        usize::try_from(number.wrapping_sub(self.get.number)).ok().filter(|index| *index < self.pieces.len())
    }

    fn missing_bytes(&self) -> usize {
        self.get.length - self.pieces.iter().flatten().map(Vec::len).sum::<usize>()
    }

    /// A request for everything from the first missing piece to the last.
    fn repair(&self) -> Option<Get> {
        let first = self.pieces.iter().position(Option::is_none)?;
        let last = self.pieces.iter().rposition(Option::is_none)?;
        let start = first * self.get.piece_bytes;
        Some(Get {
            number: self.get.number.wrapping_add(u32::try_from(first).ok()?),
            offset: self.get.offset + start as u64,
            length: self.get.length.min((last + 1) * self.get.piece_bytes) - start,
            ..self.get
        })
    }
}

#[derive(Debug)]
pub struct Window {
    pub pace: Pace,
    lane: Lane,
    blocks: Vec<Block>,
    next_number: u32,
    /// The time of the last response or ping. `None` if a ping is due at once.
    quiet_since: Option<Duration>,
    /// The number of pings since the last data.
    pings: u32,
}

impl Window {
    pub fn new(lane: Lane, pace: Pace, first_number: u32) -> Self {
        Self { pace, lane, blocks: Vec::new(), next_number: first_number, quiet_since: None, pings: 0 }
    }

    fn take_numbers(&mut self, count: u8) -> u32 {
        let first = self.next_number;
        self.next_number = first.wrapping_add(count.into());
        first
    }

    /// The next request for `wanted`, unless the window is full or all of it has been requested.
    pub fn request(&mut self, wanted: Wanted, now: Duration) -> Option<Get> {
        let Wanted { id, variant, size, demand, .. } = wanted;
        let previous = self.blocks.iter().rfind(|block| block.get.id == id);
        let offset = previous.map_or(wanted.offset, |block| block.get.offset + block.get.length as u64);
        let remaining = size.unwrap_or(FIRST_BLOCK_BYTES as u64).saturating_sub(offset);
        let max_blocks = if self.lane == Lane::Preview { MAX_PREVIEW_BLOCKS } else { self.pace.max_blocks() };
        if remaining == 0 || self.blocks.len() >= max_blocks {
            return None;
        }
        if self.blocks.is_empty() {
            if self.quiet_since.is_none_or(|since| now > since + MAX_RATE_AGE) {
                self.pace.restart();
            }
            self.record_progress(now);
        }
        let max_length = if size.is_some() { self.pace.block_bytes() } else { FIRST_BLOCK_BYTES };
        let length = usize::try_from(remaining).unwrap_or(usize::MAX).min(max_length);
        let piece_bytes = self.pace.piece_bytes();
        let number = self.take_numbers(MAX_BLOCK_PIECES);
        let get = Get { number, id, with_manifest: size.is_none(), variant, offset, length, piece_bytes, demand };
        // The length of a preview is unknown when it is requested.
        let timing = (variant != Variant::Preview).then(|| Timing {
            requested_at: now,
            outstanding_bytes: length + self.blocks.iter().map(Block::missing_bytes).sum::<usize>(),
            fills_window: length == max_length && !self.blocks.is_empty(),
        });
        let pieces = vec![None; length.div_ceil(piece_bytes)];
        self.blocks.push(Block { get, pieces, next_number: self.next_number, timing });
        Some(get)
    }

    /// The request to which a response with this number belongs.
    pub fn find(&self, number: u32) -> Option<Get> {
        self.blocks.iter().find(|block| block.index_of(number).is_some()).map(|block| block.get)
    }

    pub fn first_request(&self) -> Option<Get> {
        self.blocks.first().map(|block| block.get)
    }

    pub fn contains(&self, id: FileId) -> bool {
        self.blocks.iter().any(|block| block.get.id == id)
    }

    pub fn cancel(&mut self, id: FileId) {
        self.blocks.retain(|block| block.get.id != id);
    }

    /// Cuts the block that follows a file's manifest to the length of the preview.
    pub fn on_manifest(&mut self, id: FileId, preview_bytes: u64, now: Duration) {
        self.record_progress(now);
        for Block { get, pieces, .. } in self.blocks.iter_mut().filter(|block| block.get.id == id) {
            get.with_manifest = false;
            get.length = usize::try_from(preview_bytes).unwrap_or(usize::MAX).min(get.length);
            pieces.truncate(get.length.div_ceil(get.piece_bytes));
        }
        self.blocks.retain(|block| !block.pieces.is_empty());
    }

    /// Returns false if the piece has the wrong length.
    pub fn on_piece(&mut self, number: u32, data: Vec<u8>, now: Duration) -> bool {
        self.record_progress(now);
        let found = self.blocks.iter_mut().find_map(|block| Some((block.index_of(number)?, block)));
        let Some((index, block)) = found else { return true };
        if data.len() != block.get.piece_bytes.min(block.get.length - index * block.get.piece_bytes) {
            return false;
        }
        block.pieces[index] = Some(data);
        if let Some(timing) = block.timing {
            let elapsed = now.saturating_sub(timing.requested_at);
            self.pace.record_response(elapsed);
            if block.missing_bytes() == 0 {
                self.pace.record_delivery(timing.outstanding_bytes, elapsed, timing.fills_window);
                block.timing = None;
            }
        }
        // The last piece that was requested has arrived, so nothing should be missing.
        let is_last = |block: &Block| block.index_of(number) == Some(block.pieces.len() - 1);
        if self.blocks.last().is_some_and(is_last) && self.blocks.iter().any(|block| block.missing_bytes() > 0) {
            self.suspect_loss();
        }
        true
    }

    /// Removes the first block of a file, if it is complete.
    pub fn take_block(&mut self, id: FileId) -> Option<Vec<u8>> {
        let index = self.blocks.iter().position(|block| block.get.id == id)?;
        if self.blocks[index].missing_bytes() > 0 {
            return None;
        }
        Some(self.blocks.remove(index).pieces.into_iter().flatten().collect::<Vec<_>>().concat())
    }

    fn record_progress(&mut self, now: Duration) {
        self.quiet_since = Some(now);
        self.pings = 0;
    }

    pub fn suspect_loss(&mut self) {
        self.quiet_since = None;
        self.pings = 0;
    }

    /// Whether the peer has sent no data for several timeouts.
    pub fn is_silent(&self) -> bool {
        !self.blocks.is_empty() && self.pings > 1
    }

    pub fn ping_deadline(&self, timeout: Duration) -> Option<Duration> {
        let interval = timeout * (1 << self.pings.saturating_sub(1).min(MAX_PING_DOUBLINGS));
        (!self.blocks.is_empty()).then(|| self.quiet_since.map_or(Duration::ZERO, |since| since + interval))
    }

    /// Returns the number for a ping.
    pub fn ping(&mut self, now: Duration) -> u32 {
        self.quiet_since = Some(now);
        self.pings = self.pings.saturating_add(1);
        self.take_numbers(1)
    }

    /// Returns the requests for the pieces that should have arrived before this response to a ping. If those
    /// pieces were sized for a faster link, it forgets all blocks instead.
    pub fn on_pong(&mut self, number: u32) -> Vec<Get> {
        let mut repairs = Vec::new();
        for block in &mut self.blocks {
            if number.wrapping_sub(block.next_number) < self.next_number.wrapping_sub(block.next_number) {
                repairs.extend(block.repair());
                block.next_number = self.next_number;
                block.timing = None;
            }
        }
        if !repairs.iter().all(|get| self.pace.admits_piece(get.piece_bytes)) {
            self.blocks.clear();
            repairs.clear();
        }
        repairs
    }
}
