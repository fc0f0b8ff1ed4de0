//! What the store knows about a room log without reading it: its size, and which entries concern whom
//! (`docs/internals/design/0008-administration.md`).

use sha2::{Digest, Sha256};

use crate::{LogKind, LogRow, Seq, UnixMs};

/// A property by which log entries are found. The values are part of the stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tag(pub u64);

impl Tag {
    /// The entry is a join or a leave.
    pub const VISIT: Self = Self(1);
    /// The entry stands in for expired joins and leaves.
    pub const EXPIRED_VISITS: Self = Self(2);
    /// Lower values are the constants above, and the times of [`Filter::authorless_after`].
    pub const FIRST_HASH: Self = Self(1 << 62);

    /// The entry records a message or an action of the user with this bare JID.
    pub fn author(user: &str) -> Self {
        Self::hash(b'a', user)
    }

    /// The entry names this nickname, other than as the sender of a message with a known author.
    pub fn nick(nick: &str) -> Self {
        Self::hash(b'n', nick)
    }

    /// The entry names this occupant id (XEP-0421), as a moderator or as the author of an imported message.
    pub fn occupant_id(id: &str) -> Self {
        Self::hash(b'o', id)
    }

    /// The tag that all entries of this kind have, besides those from [`TagsOf`].
    pub fn of_kind(kind: LogKind) -> Option<Self> {
        match kind {
            LogKind::Join | LogKind::Leave => Some(Self::VISIT),
            LogKind::ExpiredVisits => Some(Self::EXPIRED_VISITS),
            _ => None,
        }
    }

    fn hash(kind: u8, name: &str) -> Self {
        let digest = Sha256::new().chain_update([kind]).chain_update(name).finalize();
        let word = digest.iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte));
        // SQL integers are signed.
        Self(Self::FIRST_HASH.0 | word >> 2)
    }
}

/// Returns the tags of an entry. The store cannot read payloads itself.
pub type TagsOf = fn(&LogRow) -> Vec<Tag>;

/// The entries that a [`crate::Query::FilteredPage`] must not skip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Selects the entries with any of these tags.
    pub tags: Vec<Tag>,
    /// Also selects the entries that were sent after this time, if [`LogRow::is_local_without_author`].
    pub authorless_after: Option<UnixMs>,
}

impl Filter {
    /// Selects the entries with any of these tags.
    pub fn any_of(tags: impl IntoIterator<Item = Tag>) -> Self {
        Self { tags: tags.into_iter().collect(), authorless_after: None }
    }

    /// Whether a store must not skip `row`.
    pub fn selects(&self, row: &LogRow, tags_of: TagsOf) -> bool {
        tags_of(row).into_iter().chain(Tag::of_kind(row.kind)).any(|tag| self.tags.contains(&tag))
            || row.is_local_without_author() && self.authorless_after.is_some_and(|time| row.sent_at > time)
    }
}

/// The size of the older part of a log. Like [`crate::Query::RowSizes`], it omits the current subject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The last position that the other fields cover, or 0.
    pub through: Seq,
    /// The number of messages.
    pub messages: u64,
    /// The sum of [`crate::RowSize::bytes`].
    pub bytes: u64,
    /// The position and the time of the oldest join or leave.
    pub first_visit: Option<(Seq, UnixMs)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_hashes_do_not_change() {
        assert_eq!(Tag::author("alice@wonderland.lit"), Tag(5_970_090_120_512_647_449));
    }
}
