//! The ids and digests of files. Both are written in lower-case hexadecimal.

use std::fmt;
use std::str::FromStr;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::FileSignature;
use crate::Secret;

const RANDOM_BYTES: usize = 16;
const TAG_BYTES: usize = 4;

/// Identifies a file on all sites.
///
/// It consists of 128 random bits and a tag, by which a room recognises the uploader without reading the store. The
/// tag is keyed, because an occupant of a semi-anonymous room could otherwise test guesses of the uploader's address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FileId(pub [u8; RANDOM_BYTES + TAG_BYTES]);

impl FileId {
    /// The length of an id as text.
    pub const TEXT_LEN: usize = 2 * (RANDOM_BYTES + TAG_BYTES);

    /// Makes the id for an upload. `key` is the result of [`super::FileQuery::Key`].
    pub fn new(key: &Secret, random: [u8; RANDOM_BYTES], uploader: &BareJid) -> Self {
        let mut id = [0; RANDOM_BYTES + TAG_BYTES];
        id[..RANDOM_BYTES].copy_from_slice(&random);
        id[RANDOM_BYTES..].copy_from_slice(&tag(key, &random, uploader));
        Self(id)
    }

    /// Whether the site with `key` issued this id to `user`.
    pub fn is_from(&self, key: &Secret, user: &BareJid) -> bool {
        self.0[RANDOM_BYTES..] == tag(key, &self.0[..RANDOM_BYTES], user)
    }
}

/// The truncation rules out length extension, so a key prefix is enough.
fn tag(key: &Secret, random: &[u8], user: &BareJid) -> [u8; TAG_BYTES] {
    let hash = Sha256::new().chain_update(key.0).chain_update(random).chain_update(user.as_str()).finalize();
    std::array::from_fn(|n| hash[n])
}

/// A SHA-256 digest.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FileHash(pub [u8; 32]);

impl FileHash {
    /// Computes the digest of `data`.
    pub fn of(data: &[u8]) -> Self {
        Self(Sha256::digest(data).into())
    }
}

fn decode<const N: usize>(text: &str) -> Option<[u8; N]> {
    if text.len() != 2 * N || !text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f')) {
        return None;
    }
    let mut bytes = [0; N];
    for (n, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&text[2 * n..2 * n + 2], 16).ok()?;
    }
    Some(bytes)
}

macro_rules! hexadecimal {
    ($($name:ident),+) => {$(
        impl $name {
            /// Parses the output of `Display`.
            pub fn parse(text: &str) -> Option<Self> {
                decode(text).map(Self)
            }
        }

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let digits = 2 * size_of::<Self>();
                Self::parse(text).ok_or_else(|| format!("expected {digits} lower-case hexadecimal digits"))
            }
        }

        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )+};
}

hexadecimal!(FileId, FileHash, FileSignature);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_issuing_site_recognises_the_uploader() {
        let key = Secret([1; 32]);
        let alice = BareJid::new("alice@example.org").unwrap();
        let id = FileId::new(&key, [7; 16], &alice);
        assert!(id.is_from(&key, &alice));
        assert!(!id.is_from(&key, &BareJid::new("bob@example.org").unwrap()));
        assert!(!id.is_from(&Secret([2; 32]), &alice));
    }

    #[test]
    fn id_has_exactly_one_spelling() {
        let id = FileId([0xab; 20]);
        assert_eq!(FileId::parse(&id.to_string()), Some(id));
        for text in ["AB".repeat(20), "ab".repeat(19), "+a".repeat(20), "é".repeat(20)] {
            assert_eq!(FileId::parse(&text), None, "{text}");
        }
    }
}
