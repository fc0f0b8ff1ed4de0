//! Why a transfer has failed.

use std::fmt;

/// The cause of a file's state `Unavailable`.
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
            Self::NoSupplier => f.write_str("the room no longer exchanges files with the peer"),
        }
    }
}
