//! The index of *amendments*: the log entries that correct a message, react to it or remove it
//! (`docs/internals/design/0013-search.md`).

use sha2::{Digest, Sha256};

use crate::LogRow;

/// The number of rows after which a [`crate::Query::Related`] is cut.
pub const MAX_AMENDMENT_ROWS: usize = 4096;

/// Both formats of a stanza id begin with the same block of this many characters.
const SHORT_ID_CHARS: usize = 26;
const LONG_ID_CHARS: usize = 42;

/// The hash of the name by which an amendment refers to its message. The hash function is part of the stored format. It
/// resists second preimages, so that nobody can bury another author's corrections under their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(pub u64);

impl Key {
    /// The key of the reactions to a message, and of its retractions.
    pub fn of_stanza_id(id: &str) -> Self {
        let length = if id.len() == LONG_ID_CHARS { SHORT_ID_CHARS } else { id.len() };
        Self::hash(b's', "", &id.as_bytes()[..length])
    }

    /// The key of the corrections that name `id`, and have the same author as `row`.
    pub fn of_client_id(row: &LogRow, id: &str) -> Self {
        Self::hash(b'c', author(row), id.as_bytes())
    }

    /// The key that the removed versions of one message share, because they have the same `<retracted/>` element.
    pub fn of_tombstone(row: &LogRow, tombstone: &[u8]) -> Self {
        Self::hash(b't', author(row), tombstone)
    }

    fn hash(kind: u8, author: &str, name: &[u8]) -> Self {
        let digest = Sha256::new().chain_update([kind]).chain_update(author).chain_update([0]).chain_update(name);
        let word = digest.finalize().iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte));
        // SQL integers are signed.
        Self(word >> 1)
    }
}

/// The bare JID of an entry's author, or else the nickname.
pub fn author(row: &LogRow) -> &str {
    row.jid.as_ref().and_then(|jid| jid.as_str().split('/').next()).unwrap_or(&row.nick)
}

/// The result of a [`crate::Query::Related`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Related {
    /// The amendments, by descending key and position, followed by the referenced messages that exist.
    pub rows: Vec<LogRow>,
    /// The key at which the amendments have reached a limit. Its older rows, and those of lower keys, are missing.
    pub cut_at: Option<Key>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_form_of_an_id_have_the_same_stored_key() {
        let short = "abcdefghijklmnopqrstuvwxyz";
        assert_eq!(Key::of_stanza_id(short), Key(787_240_306_389_063_991));
        assert_eq!(Key::of_stanza_id(&format!("{short}234567234567abcd")), Key::of_stanza_id(short));
        assert_ne!(Key::of_stanza_id(&format!("{short}2")), Key::of_stanza_id(short));
    }
}
