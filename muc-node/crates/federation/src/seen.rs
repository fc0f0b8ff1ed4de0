//! The origin and id of the recent messages in a room log, by which a room detects duplicates.

use std::collections::{HashMap, VecDeque};

use data_encoding::BASE64;
use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::{FmucKeyRow, Seq, UnixMs};

use crate::ids::{long_form, may_be_issued_by, short_form};

/// The maximum number of originating rooms in a `<newest/>`.
pub const MAX_HASHED_ORIGINS: usize = 512;

/// The short form of a `<seen/>`: the hashes of the room and of the id.
pub type Hashes = [[u8; 4]; 2];

pub fn short_hash(text: &str) -> [u8; 4] {
    let hash = Sha256::digest(text);
    [hash[0], hash[1], hash[2], hash[3]]
}

/// What is known about a message id.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The room that issued the id.
    pub origin: BareJid,
    digest: u64,
    /// The message's position and time in this room's log.
    pub seq: Seq,
    at: UnixMs,
}

/// Recent message ids, each with its issuer and the message's digest.
///
/// Each peering numbers its stanzas, but that reveals duplicates only within the peering. This set also detects a
/// message that arrives again by another route: in the history of a first join, from a recreated peer room, or through
/// a different upstream room.
#[derive(Clone, Debug, Default)]
pub struct SeenMessages {
    ids: HashMap<Box<str>, Entry>,
    order: VecDeque<Box<str>>,
    /// The set has every message after this position, except this room's own from before it was loaded.
    pub forgotten_through: Seq,
}

impl SeenMessages {
    /// Adds an id, and evicts the oldest one if the set is full.
    pub fn insert(&mut self, row: &FmucKeyRow) {
        let entry = Entry { origin: row.origin.clone(), digest: row.digest, seq: row.seq, at: row.at };
        if self.ids.insert(row.id.clone(), entry).is_none() {
            self.order.push_back(row.id.clone());
        }
        if self.order.len() > MAX_FOREIGN_IDS
            && let Some(oldest) = self.order.pop_front()
            && let Some(evicted) = self.ids.remove(&oldest)
        {
            self.omit(evicted.seq);
        }
    }

    /// Records that the set lacks the message at `seq`.
    pub fn omit(&mut self, seq: Seq) {
        self.forgotten_through = self.forgotten_through.max(seq);
    }

    /// Whether older ids may have been evicted.
    pub fn is_full(&self) -> bool {
        self.order.len() >= MAX_FOREIGN_IDS
    }

    /// Whether any message has this id.
    pub fn contains_id(&self, id: &str) -> bool {
        self.ids.contains_key(id)
    }

    /// The log position of the message with this id, or that of its turn if the message arrived early.
    pub fn logged_at(&self, id: &str) -> Option<Seq> {
        self.ids.get(id).map(|entry| entry.seq)
    }

    /// Whether the log has the message with this id, origin and digest.
    pub fn contains_message(&self, id: &str, by: &BareJid, digest: u64) -> bool {
        let found = self.find(id, Some(by)).map(|(_, entry)| entry);
        found.is_some_and(|entry| entry.origin == *by && entry.digest == digest)
    }

    /// Returns the form of `id` that this room has stored, or `id` itself if it is not among the recent ids.
    ///
    /// Another room's message id has a short form and a long form, which appends a hash of that room's address. If `id`
    /// is short, `issuers` are the rooms whose hash to try.
    pub fn stored_form<'a, 'b>(&'a self, id: &'a str, issuers: impl IntoIterator<Item = &'b BareJid>) -> &'a str {
        self.find(id, issuers).map_or(id, |(stored, _)| stored)
    }

    /// Looks up an id in both its short form and its long form, which appends a hash of the issuing room's address.
    ///
    /// A stored message may have either form. The two match only if the same room issued them, so a peer cannot claim
    /// another room's id.
    pub fn find<'b>(&self, id: &str, issuers: impl IntoIterator<Item = &'b BareJid>) -> Option<(&str, &Entry)> {
        let get = |id: &str| self.ids.get_key_value(id).map(|(stored, entry)| (&**stored, entry));
        get(id)
            .or_else(|| get(short_form(id)?).filter(|(_, entry)| may_be_issued_by(id, &entry.origin)))
            .or_else(|| issuers.into_iter().find_map(|room| get(&long_form(id, room)?)))
    }

    /// The position of the oldest message from `origin`.
    pub fn first_from(&self, origin: &BareJid) -> Option<Seq> {
        self.iter().find(|(_, entry)| entry.origin == *origin).map(|(_, entry)| entry.seq)
    }

    /// The position of the last message that was logged before `time`.
    pub fn last_before(&self, time: UnixMs) -> Option<Seq> {
        self.iter().take_while(|(_, entry)| entry.at < time).last().map(|(_, entry)| entry.seq)
    }

    /// When the newest message arrived that `room`, this room, has not issued itself.
    pub fn last_arrival(&self, room: &BareJid) -> Option<UnixMs> {
        self.iter().rfind(|(_, entry)| entry.origin != *room).map(|(_, entry)| entry.at)
    }

    /// The time until which ids may have been evicted.
    pub fn evicted_until(&self) -> Option<UnixMs> {
        if self.is_full() { self.iter().next().map(|(_, entry)| entry.at) } else { None }
    }

    /// The origin, the position and the time of each message.
    pub fn arrivals(&self) -> impl DoubleEndedIterator<Item = (&BareJid, Seq, UnixMs)> {
        self.iter().map(|(_, entry)| (&entry.origin, entry.seq, entry.at))
    }

    /// The ids and their entries, in the order of insertion.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&str, &Entry)> {
        self.order.iter().filter_map(|id| Some((&**id, self.ids.get(id)?)))
    }
}

/// Malformed text claims nothing.
pub(crate) fn parse_newest(text: &str) -> Vec<Hashes> {
    let bytes = BASE64.decode(text.as_bytes()).unwrap_or_default();
    bytes.as_chunks::<4>().0.as_chunks::<2>().0.iter().take(MAX_HASHED_ORIGINS).copied().collect()
}

#[cfg(test)]
mod tests {
    use warren_model::UnixMs;

    use super::*;

    fn seen(id: &str, origin: &BareJid) -> SeenMessages {
        let mut seen = SeenMessages::default();
        seen.insert(&FmucKeyRow { origin: origin.clone(), id: id.into(), digest: 7, seq: Seq(1), at: UnixMs(0) });
        seen
    }

    #[test]
    fn foreign_id_matches_in_both_formats_only_for_the_room_that_issued_it() {
        let issuer: BareJid = "elsinore@talk.denmark.lit".parse().unwrap();
        let other: BareJid = "mirror@rooms.looking.glass".parse().unwrap();
        let long = long_form("abcdefghijklmnopqrstuvwxya", &issuer).unwrap();
        let (long, short) = (&*long, short_form(&long).unwrap());
        for (stored, requested) in [(short, long), (long, short)] {
            let seen = seen(stored, &issuer);
            assert!(seen.contains_message(requested, &issuer, 7));
            assert!(!seen.contains_message(requested, &issuer, 8) && !seen.contains_message(requested, &other, 7));
            assert_eq!(seen.stored_form(requested, [&other, &issuer]), stored);
        }
        let shadowed = seen(short, &other);
        assert!(!shadowed.contains_id(long));
        assert_eq!(shadowed.stored_form(long, [&other, &issuer]), long);
    }
}
