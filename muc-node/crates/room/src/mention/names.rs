//! Finds the nicks with which a text starts, in a time that is independent of the number of nicks.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use smallvec::SmallVec;

use super::text::{fold, is_plain_ascii, match_name, tokens};
use crate::state::Nick;

/// A nick with more [`tokens`] is mentioned only by a reference.
const MAX_NICK_TOKENS: usize = 16;

/// A trie of tokens, whose nodes are keyed by the hash of their path. A nick can be inserted several times.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameIndex {
    nodes: HashMap<u64, Node>,
    /// The number of nicks for each hash of a [`first_word`].
    starts: HashMap<u64, usize>,
    /// A bitmap of the [`shape`] of each nick's first word, so that few words need hashing. A removal clears no bit.
    shapes: [u16; 32],
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// The number of nicks that end at or below this node.
    uses: usize,
    ending: SmallVec<Nick, 1>,
}

impl NameIndex {
    pub(crate) fn insert(&mut self, nick: &Nick) {
        let start = first_word(nick);
        let (index, bit) = shape(&start);
        self.shapes[index] |= bit;
        *self.starts.entry(word_hash(&start)).or_default() += 1;
        for (hash, len) in prefixes(nick.trim()) {
            let node = self.nodes.entry(hash).or_default();
            node.uses += 1;
            if len == nick.trim().len() {
                node.ending.push(nick.clone());
            }
        }
    }

    /// Reverts one insertion of `nick`.
    pub(crate) fn remove(&mut self, nick: &str) {
        for (hash, _) in prefixes(nick.trim()) {
            let Entry::Occupied(mut entry) = self.nodes.entry(hash) else { return };
            let node = entry.get_mut();
            node.uses -= 1;
            if node.uses == 0 {
                entry.remove();
            } else if let Some(at) = node.ending.iter().position(|other| **other == *nick) {
                node.ending.remove(at);
            }
        }
        if let Entry::Occupied(mut entry) = self.starts.entry(word_hash(&first_word(nick))) {
            *entry.get_mut() -= 1;
            if *entry.get() == 0 {
                entry.remove();
            }
        }
    }

    /// Only for ASCII text. Rules out most texts, and is several times faster than the search.
    pub(super) fn may_occur_in(&self, text: &str) -> bool {
        let starts_nick = |word: &[u8]| {
            let (index, bit) = shape(word);
            self.shapes[index] & bit != 0 && self.starts.contains_key(&word_hash(word))
        };
        !self.starts.is_empty() && (starts_nick(&[]) || words(text).any(starts_nick))
    }

    /// The longest nick at the start of `text`, and its length there.
    pub(super) fn longest(&self, text: &str) -> Option<(usize, &Nick)> {
        if self.nodes.is_empty() {
            return None;
        }
        let nicks = prefixes(text).map_while(|(hash, _)| self.nodes.get(&hash)).flat_map(|node| &node.ending);
        let matches = nicks.filter_map(|nick| Some((match_name(text, nick)?, nick)));
        matches.max_by_key(|&(len, nick)| (len, text[..len] == **nick, nick))
    }
}

/// A nick's first run of ASCII letters and digits. It is empty if the nick has none.
fn first_word(nick: &str) -> Vec<u8> {
    let folded: String = fold(nick.trim()).collect();
    words(&folded).next().unwrap_or_default().to_vec()
}

fn words(text: &str) -> impl Iterator<Item = &[u8]> {
    text.as_bytes().split(|byte| !byte.is_ascii_alphanumeric()).filter(|word| !word.is_empty())
}

/// An index for a word's initial in either case, and a bit for its length.
fn shape(word: &[u8]) -> (usize, u16) {
    (word.first().map_or(0, |initial| usize::from(initial % 32)), 1 << (word.len() % 16))
}

fn word_hash(word: &[u8]) -> u64 {
    word.iter().map(|byte| u64::from(byte.to_ascii_uppercase())).fold(0, mix)
}

/// One step of FNV-1a.
fn mix(hash: u64, unit: u64) -> u64 {
    (hash ^ unit).wrapping_mul(0x0100_0000_01b3)
}

/// The FNV-1a hash and the length of each folded prefix that ends with a token.
fn prefixes(text: &str) -> impl Iterator<Item = (u64, usize)> {
    tokens(text).take(MAX_NICK_TOKENS).scan((0xcbf2_9ce4_8422_2325, 0), move |(hash, len), token| {
        *hash = if is_plain_ascii(token) {
            token.bytes().map(|byte| u64::from(byte.to_ascii_uppercase())).fold(*hash, mix)
        } else {
            fold(token).map(u64::from).fold(*hash, mix)
        };
        *len += token.len();
        Some((*hash, *len))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_keeps_the_nicks_that_share_a_prefix() {
        let mut index = NameIndex::default();
        for nick in ["Sam", "Sam Berg", "Sam"] {
            index.insert(&nick.into());
        }
        for (removed, expected) in [("Sam", Some(9)), ("Sam Berg", Some(3)), ("Sam", None)] {
            index.remove(removed);
            assert_eq!(index.longest("sam \nBERG?").map(|(len, _)| len), expected);
        }
        assert!(index.nodes.is_empty() && index.starts.is_empty());
    }

    #[test]
    fn text_without_a_nick_is_ruled_out_in_a_large_room() {
        let mut index = NameIndex::default();
        for number in 0..10_000 {
            index.insert(&format!("[n{number}]").as_str().into());
        }
        assert!(!index.may_occur_in("She quite forgot how to speak good English."));
        assert!(index.may_occur_in("Ask [N42]."));
        index.insert(&":-)".into());
        assert!(index.may_occur_in("Ask :-)"));
    }
}
