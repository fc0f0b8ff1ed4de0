//! One file that the room is fetching: its stored record, its verification and its retries.

use std::fmt;
use std::time::Duration;

use jid::BareJid;
use sha2::digest::common::hazmat::{SerializableState, SerializedState};
use sha2::{Digest, Sha256};
use warren_model::Row;
use warren_model::files::{FileChange, FileRow, FileState, Manifest, Quota, StoredVariant, Variant};

use super::signal::Demand;
use super::suppliers::Search;
use super::window::Wanted;
use crate::{ReadId, Site, Writer};

const MAX_RETRY_DELAY: Duration = Duration::from_hours(1);
/// A transfer that has begun stops only if its rest exceeds a measured limit by this factor, because rates vary.
const STOP_FACTOR: u64 = 4;

/// The limits on the files from one peer.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// An original of which more is missing is fetched only for a user.
    pub automatic_bytes: u64,
    /// The same for a transfer that has begun.
    pub continued_bytes: u64,
    /// A larger original is never fetched.
    pub max_bytes: u64,
    pub quota: Quota,
}

impl Limits {
    /// Returns `None` if the site stores no files, or does not know the peer.
    pub fn for_peer(site: &Site, peer: &BareJid) -> Option<Self> {
        let files = site.files.as_ref()?;
        let peer = site.peers.get(peer.domain().as_str())?;
        let mut quota = files.peer_quota(peer);
        let quick_bytes = site.quick_file_bytes.get(&peer.domain);
        let limit = |factor| files.auto_fetch_bytes(peer, quick_bytes.map(|bytes| bytes.saturating_mul(factor)));
        let mut automatic_bytes = limit(1);
        let mut continued_bytes = limit(STOP_FACTOR);
        if peer.is_standby() || peer.is_primary() {
            // Each of the two holds all files of the other, unless an administrator has set a limit.
            quota.owner_bytes = peer.files.quota_bytes.unwrap_or(quota.site_bytes);
            automatic_bytes = peer.files.auto_fetch_bytes.unwrap_or(files.max_file_bytes);
            continued_bytes = automatic_bytes;
        }
        Some(Self { automatic_bytes, continued_bytes, max_bytes: files.max_file_bytes, quota })
    }

    /// Whether the rest of a file's original is fetched without a user's request.
    pub fn admits_automatically(&self, file: &FileRow) -> bool {
        let size = file.manifest.as_ref().map_or(0, |manifest| manifest.original.size);
        let received = file.received(Variant::Original);
        let is_running = received > 0 && file.state == FileState::Waiting;
        size.saturating_sub(received) <= if is_running { self.continued_bytes } else { self.automatic_bytes }
    }
}

pub enum Step {
    Reserve(Variant),
    Fetch(Wanted),
    End(FileState),
    Fail(TransferFailure),
}

#[derive(Debug)]
pub struct Download {
    /// The record as of the room's latest write, assuming that each reservation succeeds.
    row: FileRow,
    /// The peer that announced the file.
    pub source: BareJid,
    /// The peer that was asked last.
    pub supplier: BareJid,
    pub search: Search,
    /// The file was unavailable. One round shows whether it still is.
    pub is_retry: bool,
    /// The file was too large for an earlier bearer, so other sites may have stopped asking for it.
    pub was_too_large: bool,
    pub demand: Demand,
    /// The read that shows whether the last reservation has succeeded.
    pub reservation: Option<ReadId>,
    pub retry_at: Option<Duration>,
    /// The supplier lacked the data when it was last asked.
    pub is_polling: bool,
    /// The number of postponements so far.
    pub attempts: u32,
    pub corrupt_transfers: u32,
}

impl Download {
    /// Returns `None` for a file that was uploaded to this site.
    pub fn new(row: FileRow) -> Option<Self> {
        let source = row.source.clone()?;
        Some(Self {
            demand: if row.state == FileState::Requested { Demand::User } else { Demand::Automatic },
            row,
            supplier: source.clone(),
            source,
            search: Search::default(),
            is_retry: false,
            was_too_large: false,
            reservation: None,
            retry_at: None,
            is_polling: false,
            attempts: 0,
            corrupt_transfers: 0,
        })
    }

    pub fn row(&self) -> &FileRow {
        &self.row
    }

    fn size(&self, variant: Variant) -> Option<u64> {
        Some(self.row.manifest.as_ref()?.blob(variant)?.size)
    }

    pub fn next_step(&self, limits: Limits) -> Step {
        let fetch = |variant, size| {
            let offset = self.row.received(variant);
            Step::Fetch(Wanted { id: self.row.id, variant, offset, size, demand: self.demand })
        };
        if self.row.manifest.is_none() {
            return fetch(Variant::Preview, None);
        }
        let mut incomplete = Variant::ALL.into_iter().filter(|variant| !self.row.is_complete(*variant));
        match incomplete.find_map(|variant| Some((variant, self.size(variant)?))) {
            None => Step::End(FileState::Complete),
            Some((Variant::Original, size)) if size > limits.max_bytes => {
                Step::Fail(TransferFailure::TooLarge { bytes: size, max_bytes: limits.max_bytes })
            }
            Some((Variant::Original, _))
                if !limits.admits_automatically(&self.row) && self.demand == Demand::Automatic =>
            {
                Step::End(FileState::OnRequest)
            }
            Some((variant, _)) if self.row.stored(variant).is_none() => Step::Reserve(variant),
            Some((variant, size)) => fetch(variant, Some(size)),
        }
    }

    /// Waits for `min_delay`, and twice as long on each further call.
    pub fn postpone(&mut self, min_delay: Duration, now: Duration) {
        self.retry_at = Some(now + min_delay.saturating_mul(2_u32.saturating_pow(self.attempts)).min(MAX_RETRY_DELAY));
        self.attempts = self.attempts.wrapping_add(1);
    }

    /// Ends the backoff. While the file is expected, the extra round does not lengthen the next one, because a burst of
    /// syncs would otherwise raise it to the maximum within seconds.
    pub fn retry_early(&mut self) {
        if self.retry_at.take().is_some() && self.is_polling && !self.search.is_failing() {
            self.attempts = self.attempts.saturating_sub(1);
        }
    }

    /// Whether the file is between two rounds of a long search. A recovery counts it as missing, but the search continues.
    pub fn is_overdue(&self) -> bool {
        self.search.is_long && self.retry_at.is_some()
    }

    fn persist(&self, change: FileChange, outbox: &mut impl Writer) {
        outbox.persist(Row::File(self.row.id, change));
    }

    /// The state of the file while it is being transferred.
    pub fn active_state(&self) -> FileState {
        if self.demand == Demand::Automatic { FileState::Waiting } else { FileState::Requested }
    }

    /// Returns whether the state has changed.
    pub fn set_state(&mut self, state: FileState, outbox: &mut impl Writer) -> bool {
        let has_changed = std::mem::replace(&mut self.row.state, state) != state;
        if has_changed {
            self.persist(FileChange::State(state), outbox);
        }
        has_changed
    }

    pub fn set_manifest(&mut self, manifest: Box<Manifest>, outbox: &mut impl Writer) {
        self.is_polling = false;
        self.row.manifest = Some((*manifest).clone());
        self.persist(FileChange::Manifest(manifest), outbox);
    }

    pub fn reserve(&mut self, variant: Variant, quota: Quota, outbox: &mut impl Writer) {
        let Some(size) = self.size(variant) else { return };
        self.row.variants.push(StoredVariant { variant, size, received: 0, checkpoint: Vec::new() });
        self.persist(FileChange::Reserve { variant, size, quota }, outbox);
    }

    /// Forgets the reservations that `stored` lacks. Returns whether it has all of them.
    pub fn confirm_reservations(&mut self, stored: &FileRow) -> bool {
        let expected = self.row.variants.len();
        self.row.variants.retain(|reserved| stored.stored(reserved.variant).is_some());
        self.reservation = None;
        self.row.variants.len() == expected
    }

    /// Stores the next block. The last one makes the variant available, so it is refused if the digest is wrong.
    pub fn append(&mut self, variant: Variant, data: Vec<u8>, outbox: &mut impl Writer) -> bool {
        let blob = self.row.manifest.as_ref().and_then(|manifest| manifest.blob(variant));
        let stored = self.row.variants.iter_mut().find(|stored| stored.variant == variant);
        let Some((blob, stored)) = blob.zip(stored) else { return false };
        let offset = stored.received;
        let end = offset + data.len() as u64;
        let hasher = if offset == 0 { Some(Sha256::new()) } else { resume_hasher(&stored.checkpoint) };
        let Some(hasher) = hasher.map(|hasher| hasher.chain_update(&data)) else { return false };
        let checkpoint = if end < blob.size {
            hasher.serialize().to_vec()
        } else if hasher.finalize()[..] == blob.hash.0 {
            Vec::new()
        } else {
            return false;
        };
        self.is_polling = false;
        stored.received = end;
        stored.checkpoint.clone_from(&checkpoint);
        self.persist(FileChange::Chunk { variant, offset, data, checkpoint }, outbox);
        true
    }

    pub fn restart(&mut self, variant: Variant, outbox: &mut impl Writer) {
        for stored in self.row.variants.iter_mut().filter(|stored| stored.variant == variant) {
            stored.received = 0;
        }
        self.persist(FileChange::Restart(variant), outbox);
    }
}

/// A checkpoint from an incompatible version of `sha2` fails here or at the end, and the transfer then starts again.
fn resume_hasher(checkpoint: &[u8]) -> Option<Sha256> {
    Sha256::deserialize(&SerializedState::<Sha256>::try_from(checkpoint).ok()?).ok()
}

/// Why this site lacks a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferFailure {
    /// The original exceeds this site's limit.
    TooLarge {
        /// The size of the original.
        bytes: u64,
        /// The site's `maxFileBytes`.
        max_bytes: u64,
    },
    /// The data has repeatedly differed from the manifest.
    Corrupt,
    /// The peer's own transfer has failed.
    FailedAtPeer,
    /// The peer has repeatedly responded that it does not know the file.
    UnknownToPeer,
    /// The room no longer exchanges files with a peer that may have the file.
    NoSupplier,
    /// The store has lost data of the file.
    Damaged,
}

impl fmt::Display for TransferFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLarge { bytes, max_bytes } => write!(
                f,
                "it has {bytes} bytes, and the limit is {max_bytes}; raise spec.files.maxFileBytes of the MucService"
            ),
            Self::Corrupt => f.write_str("its data does not match its size or hash; upload it again"),
            Self::FailedAtPeer => f.write_str("the peer could not obtain it; see that site's log"),
            Self::UnknownToPeer => f.write_str("the peer has deleted it, or does not share it with this site"),
            Self::Damaged => f.write_str("this site's store has lost its data; the room asks its peers for it"),
            Self::NoSupplier => f.write_str("the room no longer exchanges files with the peer"),
        }
    }
}
