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
    /// A Bloom filter of each nick's first run of ASCII letters and digits. A removal leaves its bit set.
    starts: [u64; 16],
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// The number of nicks that end at or below this node.
    uses: usize,
    ending: SmallVec<[Nick; 1]>,
}

impl NameIndex {
    pub(crate) fn insert(&mut self, nick: &Nick) {
        let folded: String = fold(nick.trim()).collect();
        let word = folded.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
        if word.is_empty() {
            self.starts.fill(u64::MAX);
        } else if let Some((index, bit)) = filter_bits(word).next() {
            self.starts[index] |= bit;
        }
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
    }

    /// Only for ASCII text. Rules out most texts in a small room, where the search is a noticeable part of the work.
    pub(super) fn may_occur_in(&self, text: &str) -> bool {
        !self.nodes.is_empty() && filter_bits(text).any(|(index, bit)| self.starts[index] & bit != 0)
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

fn filter_bits(text: &str) -> impl Iterator<Item = (usize, u64)> {
    text.as_bytes().split(|byte| !byte.is_ascii_alphanumeric()).map(|word| {
        let hash = word.iter().fold(0, |hash, byte| (hash * 31 + usize::from(byte.to_ascii_uppercase())) % 1024);
        (hash / 64, 1 << (hash % 64))
    })
}

/// The FNV-1a hash and the length of each folded prefix that ends with a token.
fn prefixes(text: &str) -> impl Iterator<Item = (u64, usize)> {
    let mix = |hash: u64, unit: u64| (hash ^ unit).wrapping_mul(0x0100_0000_01b3);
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
        assert!(index.nodes.is_empty());
    }
}
