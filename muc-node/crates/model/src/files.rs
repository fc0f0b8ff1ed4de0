//! Files: their records in the store, and the changes and queries that rooms make.
//!
//! A file belongs to one message. The store ends the file when that log entry is replaced or deleted, or when its room
//! is destroyed. No query returns an ended file.

mod id;
mod signature;

use jid::BareJid;
use serde::{Deserialize, Serialize};

pub use self::id::{FileHash, FileId};
pub use self::signature::FileSignature;
use crate::{RoomId, Seq, UnixMs};

/// The maximum size of one stored chunk, and of the result of one read.
pub const MAX_CHUNK_BYTES: usize = 256 * 1024;

/// The least that a variant counts towards the quotas, which therefore also bound the number of files.
pub const MIN_CHARGED_BYTES: u64 = 1024;

/// One of the forms in which a file is stored. The order is that of their transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Variant {
    /// A thumbnail of an image.
    Preview,
    /// An image at the size of a screen.
    Reduced,
    /// The uploaded bytes.
    Original,
}

impl Variant {
    /// All variants, in order.
    pub const ALL: [Self; 3] = [Self::Preview, Self::Reduced, Self::Original];

    /// The name in URLs and stanzas.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Preview => "preview",
            Self::Reduced => "reduced",
            Self::Original => "original",
        }
    }

    /// Parses the result of [`Self::as_str`].
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|variant| variant.as_str() == text)
    }
}

/// Identifies the content of a variant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    /// The length in bytes.
    pub size: u64,
    /// The digest of the whole variant.
    pub hash: FileHash,
}

impl Blob {
    /// Describes `data`.
    pub fn of(data: &[u8]) -> Self {
        Self { size: data.len() as u64, hash: FileHash::of(data) }
    }
}

/// The description of a file, which its origin makes at upload. Its JSON form is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The name that the uploader gave. It is untrusted text.
    pub name: String,
    /// The media type of the original.
    pub media_type: String,
    /// The width and height in pixels, if the original is a raster image.
    pub dimensions: Option<(u32, u32)>,
    /// See [`Variant::Preview`].
    pub preview: Option<Blob>,
    /// See [`Variant::Reduced`].
    pub reduced: Option<Blob>,
    /// See [`Variant::Original`].
    pub original: Blob,
}

impl Manifest {
    /// Returns `None` if the file has no such variant.
    pub fn blob(&self, variant: Variant) -> Option<Blob> {
        match variant {
            Variant::Preview => self.preview,
            Variant::Reduced => self.reduced,
            Variant::Original => Some(self.original),
        }
    }
}

/// The progress of a file on this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FileState {
    /// A user has an upload slot, and has not used it yet.
    Reserved,
    /// A user is uploading the file.
    Uploading,
    /// All variants are stored.
    Complete,
    /// The room fetches the file from a peer, as far as the size limit allows.
    Waiting,
    /// The room fetches the file regardless of that limit, because a user or another site has asked for it.
    Requested,
    /// The rest of the file is fetched when a user requests it.
    OnRequest,
    /// The rest of the file does not fit in a quota.
    OverQuota,
    /// The peer cannot supply the file.
    Unavailable,
}

impl FileState {
    /// Whether the room is fetching the file.
    pub fn is_pending(self) -> bool {
        matches!(self, Self::Waiting | Self::Requested)
    }
}

/// A variant for which the store has reserved space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVariant {
    /// The variant.
    pub variant: Variant,
    /// The reserved length in bytes.
    pub size: u64,
    /// The length of the stored prefix.
    pub received: u64,
    /// The `checkpoint` of the last [`FileChange::Chunk`].
    pub checkpoint: Vec<u8>,
}

/// The stored record of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileRow {
    /// The primary key.
    pub id: FileId,
    /// Whose quota the file uses: the uploader, or the domain of `source`.
    pub owner: BareJid,
    /// The federated room that supplies the file. `None` for an upload to this site.
    pub source: Option<BareJid>,
    /// The room in which the file was posted.
    pub room: Option<RoomId>,
    /// The address of `room`.
    pub room_jid: Option<BareJid>,
    /// The log position of the file's message.
    pub seq: Option<Seq>,
    /// When that message was written, by the clock of its site.
    #[serde(skip)]
    pub sent_at: Option<UnixMs>,
    /// The progress on this site.
    pub state: FileState,
    /// When an upload ends unless it is complete and posted.
    pub expires_at: Option<UnixMs>,
    /// `None` until the upload is complete, or until the peer has sent it.
    pub manifest: Option<Manifest>,
    /// The variants that have space, in order.
    pub variants: Vec<StoredVariant>,
}

impl FileRow {
    /// Returns `None` if the variant has no space yet.
    pub fn stored(&self, variant: Variant) -> Option<&StoredVariant> {
        self.variants.iter().find(|stored| stored.variant == variant)
    }

    /// The number of stored bytes of a variant.
    pub fn received(&self, variant: Variant) -> u64 {
        self.stored(variant).map_or(0, |stored| stored.received)
    }

    /// Whether the variant can be served.
    pub fn is_complete(&self, variant: Variant) -> bool {
        self.manifest.is_some() && self.stored(variant).is_some_and(|stored| stored.received == stored.size)
    }
}

/// The limits that a reservation must respect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The limit for all files with the same [`FileRow::owner`].
    pub owner_bytes: u64,
    /// The limit for all files of the site.
    pub site_bytes: u64,
}

impl Quota {
    /// Admits every file.
    pub const UNLIMITED: Self = Self { owner_bytes: u64::MAX, site_bytes: u64::MAX };
}

/// A room's change to one file ([`crate::Row::File`]). A change whose condition does not hold has no effect, and never
/// fails the room's write.
///
/// Except for `Attach`, `Announce` and `Supplier`, a change applies only to a file that a peer has announced to the same room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileChange {
    /// Ties an upload to its message, if it is this user's and has no message yet. Must follow that message's row.
    Attach {
        /// The author of the message.
        uploader: BareJid,
        /// The message's log position.
        seq: Seq,
    },
    /// Records a file of a peer's message as [`FileState::Waiting`], if the id is new. Must follow that message's row.
    Announce {
        /// The federated room that supplies the file.
        source: BareJid,
        /// The message's log position.
        seq: Seq,
    },
    /// Makes an upload of this room a file that the federated room supplies, because the store has lost its data.
    Supplier(BareJid),
    /// Stores the manifest, if the file has none.
    Manifest(Box<Manifest>),
    /// Reserves space for a variant, if it has none and fits in the quota.
    Reserve {
        /// The variant.
        variant: Variant,
        /// Its length in bytes.
        size: u64,
        /// The limits of the peer and of the site.
        quota: Quota,
    },
    /// Appends to a variant, if `offset` is the stored length and the data fits in the reserved space. The last chunk
    /// makes the variant available, so the room must first verify the digest.
    Chunk {
        /// The variant.
        variant: Variant,
        /// The position of `data` in the variant.
        offset: u64,
        /// From 1 to [`MAX_CHUNK_BYTES`] bytes.
        data: Vec<u8>,
        /// The state of the verification after this chunk. It is opaque to the store.
        checkpoint: Vec<u8>,
    },
    /// Discards the data of a variant, and keeps its space.
    Restart(Variant),
    /// Replaces the state.
    State(FileState),
}

/// A read of the file tables ([`crate::Query::File`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileQuery {
    /// One file, in any room or in none. Returns `QueryResult::Files`.
    Get(FileId),
    /// A room's files that are [pending](FileState::is_pending) or over quota, ordered by log position and id. Returns
    /// `QueryResult::Files`.
    Pending {
        /// The room.
        room: RoomId,
        /// The exclusive lower bound.
        after: Seq,
        /// Maximum number of files.
        max: usize,
    },
    /// A room's file with a part of its data. Returns `QueryResult::FileData`.
    Read {
        /// The room that the file must belong to. `None` skips that check.
        room: Option<RoomId>,
        /// The file.
        id: FileId,
        /// The variant, which may be incomplete.
        variant: Variant,
        /// The position of the first byte.
        offset: u64,
        /// Maximum number of bytes, itself limited to [`MAX_CHUNK_BYTES`].
        max: usize,
    },
    /// The files of a room's messages in a range of log positions, ordered by position and id. Returns
    /// `QueryResult::Files`.
    Posted {
        /// The room.
        room: RoomId,
        /// The exclusive lower bound.
        after: Seq,
        /// The inclusive upper bound.
        through: Seq,
    },
    /// Like [`Self::Posted`], for the files that have fewer bytes in the store than their record states. It lists only
    /// those variants.
    Damaged {
        /// The room.
        room: RoomId,
        /// The exclusive lower bound.
        after: Seq,
        /// The inclusive upper bound.
        through: Seq,
    },
    /// The files that a user has uploaded to this site, ordered by id. Returns `QueryResult::Files`.
    Uploads {
        /// The user.
        uploader: BareJid,
        /// The last file of the previous page.
        after: Option<FileId>,
        /// Maximum number of files.
        max: usize,
    },
    /// The site's totals. Returns `QueryResult::FileUsage`.
    Usage,
    /// The site's key for [`FileId::new`] and [`FileSignature`], which is created with the tables. Returns `QueryResult::FileKey`.
    Key,
}

/// The space that a site's files use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The number of files whose original has space.
    pub files: u64,
    /// The bytes that count towards the site's quota, which include reserved space.
    pub bytes: u64,
    /// The peers whose files use space or are waiting, ordered by domain.
    pub peers: Vec<PeerUsage>,
}

/// The files that come from one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerUsage {
    /// The domain of the peer's rooms.
    pub domain: String,
    /// The bytes that count towards the peer's quota.
    pub bytes: u64,
    /// The number of [pending](FileState::is_pending) files.
    pub waiting_files: u64,
    /// The bytes of those files that have space and have not arrived.
    pub waiting_bytes: u64,
    /// The number of files in [`FileState::OverQuota`].
    pub over_quota_files: u64,
}
