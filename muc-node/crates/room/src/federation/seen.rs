//! Tracks the origin and id of recent messages in the room log. This detects duplicates, and determines which messages
//! a site is missing after it switches to another upstream room.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use data_encoding::BASE64;
use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::{FmucKeyRow, LogRow, Seq, UnixMs};
use warren_xmpp::{El, ns};

use super::gap;
use super::listings::Listings;
use super::state::FederationState;
use crate::ids::{long_form, may_be_issued_by, short_form};
use crate::state::{RoomInfo, RoomLog};

/// The maximum total size of the `<seen/>` elements in one stanza. Each element reports the newest message id from one
/// originating room, and a peer can invent any number of such rooms. Without a limit, the stanza could exceed the
/// recipient's size limit.
const MAX_SEEN_BYTES: usize = 16 << 10;

/// The maximum number of originating rooms in a `<newest/>`.
const MAX_HASHED_ORIGINS: usize = 512;

/// The short form of a `<seen/>`: the hashes of the room and of the id.
pub(super) type Hashes = [[u8; 4]; 2];

fn short_hash(text: &str) -> [u8; 4] {
    let hash = Sha256::digest(text);
    [hash[0], hash[1], hash[2], hash[3]]
}

/// What is known about a message id.
#[derive(Clone, Debug)]
struct Entry {
    /// The room that issued the id.
    origin: BareJid,
    digest: u64,
    /// The message's position and time in this room's log.
    seq: Seq,
    at: UnixMs,
}

/// Recent message ids, each with its issuer and the message's digest.
///
/// Each peering numbers its stanzas, but that reveals duplicates only within the peering. This set also detects a
/// message that arrives again by another route: in the history of a first join, from a recreated peer room, or through
/// a different upstream room.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenMessages {
    ids: HashMap<Box<str>, Entry>,
    order: VecDeque<Box<str>>,
    /// The set has every message after this position, except this room's own from before it was loaded.
    forgotten_through: Seq,
}

impl SeenMessages {
    /// Adds an id, and evicts the oldest one if the set is full.
    pub(super) fn insert(&mut self, row: &FmucKeyRow) {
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
    pub(super) fn omit(&mut self, seq: Seq) {
        self.forgotten_through = self.forgotten_through.max(seq);
    }

    /// Whether older ids may have been evicted.
    pub(super) fn is_full(&self) -> bool {
        self.order.len() >= MAX_FOREIGN_IDS
    }

    /// Whether any message has this id.
    pub(super) fn contains_id(&self, id: &str) -> bool {
        self.ids.contains_key(id)
    }

    /// The log position of the message with this id, or that of its turn if the message arrived early.
    pub(super) fn logged_at(&self, id: &str) -> Option<Seq> {
        self.ids.get(id).map(|entry| entry.seq)
    }

    /// Whether the log has the message with this id, origin and digest.
    pub(super) fn contains_message(&self, id: &str, by: &BareJid, digest: u64) -> bool {
        let found = self.find(id, Some(by)).map(|(_, entry)| entry);
        found.is_some_and(|entry| entry.origin == *by && entry.digest == digest)
    }

    /// Returns the form of `id` that this room has stored, or `id` itself if it is not among the recent ids.
    ///
    /// Another room's message id has a short form and a long form, which appends a hash of that room's address. If `id`
    /// is short, `issuers` are the rooms whose hash to try.
    pub(super) fn stored_form<'a, 'b>(
        &'a self,
        id: &'a str,
        issuers: impl IntoIterator<Item = &'b BareJid>,
    ) -> &'a str {
        self.find(id, issuers).map_or(id, |(stored, _)| stored)
    }

    /// Looks up an id in both its short form and its long form, which appends a hash of the issuing room's address.
    ///
    /// One message can arrive under both forms, because Warren release 83d0614 sent the short form and release 18bf57b
    /// sends the long one. The two forms match only if the same room issued them, so a peer cannot claim another room's
    /// id.
    fn find<'b>(&self, id: &str, issuers: impl IntoIterator<Item = &'b BareJid>) -> Option<(&str, &Entry)> {
        let get = |id: &str| self.ids.get_key_value(id).map(|(stored, entry)| (&**stored, entry));
        get(id)
            .or_else(|| get(short_form(id)?).filter(|(_, entry)| may_be_issued_by(id, &entry.origin)))
            .or_else(|| issuers.into_iter().find_map(|room| get(&long_form(id, room)?)))
    }

    /// The position of the oldest message from `origin`.
    pub(super) fn first_from(&self, origin: &BareJid) -> Option<Seq> {
        self.iter().find(|(_, entry)| entry.origin == *origin).map(|(_, entry)| entry.seq)
    }

    /// The position of the last message that was logged before `time`.
    pub(super) fn last_before(&self, time: UnixMs) -> Option<Seq> {
        self.iter().take_while(|(_, entry)| entry.at < time).last().map(|(_, entry)| entry.seq)
    }

    /// When the newest message arrived that `room`, this room, has not issued itself.
    pub(super) fn last_arrival(&self, room: &BareJid) -> Option<UnixMs> {
        self.iter().rfind(|(_, entry)| entry.origin != *room).map(|(_, entry)| entry.at)
    }

    /// The time until which ids may have been evicted.
    pub(super) fn evicted_until(&self) -> Option<UnixMs> {
        if self.is_full() { self.iter().next().map(|(_, entry)| entry.at) } else { None }
    }

    /// The origin, the position and the time of each message.
    pub(super) fn arrivals(&self) -> impl DoubleEndedIterator<Item = (&BareJid, Seq, UnixMs)> {
        self.iter().map(|(_, entry)| (&entry.origin, entry.seq, entry.at))
    }

    /// The ids and their entries, in the order of insertion.
    fn iter(&self) -> impl DoubleEndedIterator<Item = (&str, &Entry)> {
        self.order.iter().filter_map(|id| Some((&**id, self.ids.get(id)?)))
    }
}

/// Adds one `<seen/>` element to `fmuc` for each wanted originating room, with the id of its newest message.
/// Rooms beyond the size limit are left out. The peer then resends their messages, which are dropped as duplicates.
pub(super) fn add_seen_ids(
    info: &RoomInfo,
    federation: &FederationState,
    fmuc: El,
    is_wanted: impl Fn(&BareJid) -> bool,
) -> El {
    // The peer assumes that this room has every message up to a reported id. A replica logs its own messages only when
    // the primary room sends them back, but logs its own moderation notices immediately. A notice can thus overtake
    // earlier messages, so a replica does not report the ids of its notices.
    let in_order = |by: &BareJid, id: &str| *by != *info.jid() || !info.is_replica() || info.keys().is_replica_id(id);
    // The newest id from another site would also imply the messages that are missing before it.
    let is_unbroken = |by: &BareJid| by == info.jid() || !federation.continuity.has_hole();
    let messages = federation.seen.iter().rev().map(|(id, entry)| (&entry.origin, id));
    let (mut newest, mut bytes) = (BTreeMap::new(), 0);
    for (by, id) in messages.filter(|(by, id)| is_wanted(by) && is_unbroken(by) && in_order(by, id)) {
        let len = 64 + by.as_str().len() + id.len();
        if bytes + len <= MAX_SEEN_BYTES && !newest.contains_key(by) {
            bytes += len;
            newest.insert(by, id);
        }
    }
    newest
        .into_iter()
        .fold(fmuc, |fmuc, (by, id)| fmuc.child(El::ns("seen", ns::WARREN_FMUC).attr("by", by.as_str()).attr("id", id)))
}

/// Builds `<newest/>`, which says the same as [`add_seen_ids`] about other sites, in eight bytes for each.
pub(super) fn newest_element(federation: &FederationState, is_wanted: impl Fn(&BareJid) -> bool) -> El {
    let mut origins = BTreeSet::new();
    let newest = federation.seen.iter().rev().filter(|(_, entry)| {
        !federation.continuity.has_hole() && origins.insert(&entry.origin) && is_wanted(&entry.origin)
    });
    let hashes = newest.take(MAX_HASHED_ORIGINS).flat_map(|(id, entry)| [entry.origin.as_str(), id]);
    El::ns("newest", ns::WARREN_FMUC).text(&BASE64.encode(&hashes.flat_map(short_hash).collect::<Vec<_>>()))
}

/// Malformed text claims nothing.
pub(super) fn parse_newest(text: &str) -> Vec<Hashes> {
    let bytes = BASE64.decode(text.as_bytes()).unwrap_or_default();
    bytes.as_chunks::<4>().0.as_chunks::<2>().0.iter().take(MAX_HASHED_ORIGINS).copied().collect()
}

/// A peer's `<seen/>` elements, matched against this room's log. The peer has the newest message that it names from
/// each originating room, and all earlier ones from that room.
pub(super) struct Claims<'a> {
    messages: &'a SeenMessages,
    listings: &'a Listings,
    log: &'a RoomLog,
    room: &'a BareJid,
    peer: &'a BareJid,
    /// Whether the peer's own messages must be sent back to it.
    needs_own: bool,
    /// The position of each named message. It is `None` if this room does not have that message, or has forgotten it.
    newest: BTreeMap<&'a BareJid, Option<Seq>>,
}

impl<'a> Claims<'a> {
    pub(super) fn new(
        info: &'a RoomInfo,
        log: &'a RoomLog,
        federation: &'a FederationState,
        peer: &'a BareJid,
        seen: &'a BTreeMap<BareJid, Box<str>>,
        needs_own: bool,
    ) -> Self {
        let locate = |by: &BareJid, id: &str| match federation.seen.find(id, Some(by)) {
            Some((_, entry)) => Some(entry.seq),
            // This room's own ids encode their position, unless it issued them as a replica.
            None if by == info.jid() => federation.lineage.acked_position(info, log, id),
            None => None,
        };
        let newest = seen.iter().map(|(by, id)| (by, locate(by, id))).collect();
        Self {
            messages: &federation.seen,
            listings: &federation.listings,
            log,
            room: info.jid(),
            peer,
            needs_own,
            newest,
        }
    }

    /// Adds the claims of a `<newest/>` that name a message which this room has.
    pub(super) fn with_hashes(mut self, hashes: Option<&[Hashes]>) -> Self {
        let Some(hashes) = hashes else { return self };
        let id_by_origin: BTreeMap<_, _> = hashes.iter().map(|[origin, id]| (*origin, *id)).collect();
        let mut wanted = BTreeMap::new();
        for (id, entry) in self.messages.iter().rev() {
            let origin = &entry.origin;
            let wanted =
                wanted.entry(origin).or_insert_with(|| id_by_origin.get(&short_hash(origin.as_str())).copied());
            if wanted.take_if(|hash| *hash == short_hash(id)).is_some() {
                self.newest.entry(origin).or_insert(Some(entry.seq));
            }
        }
        self
    }

    /// The position of each named message that this room has.
    pub(super) fn positions(self) -> impl Iterator<Item = (BareJid, Seq)> {
        self.newest.into_iter().filter_map(|(origin, seq)| Some((origin.clone(), seq?)))
    }

    /// Drops the claims that name a message which this room does not have.
    pub(super) fn only_known(mut self) -> Self {
        self.newest.retain(|_, seq| seq.is_some());
        self
    }

    pub(super) fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    /// The position of the newest named message that the peer has received from another room.
    pub(super) fn newest_known(&self) -> Option<Seq> {
        self.newest.iter().filter(|(by, _)| **by != self.peer).filter_map(|(_, seq)| *seq).max()
    }

    /// The position up to which the peer has all messages. Where the claims say nothing, it is assumed to have those up
    /// to `base`.
    pub(super) fn position(&self, base: Seq) -> Seq {
        if self.is_empty() {
            return base;
        }
        // An unknown id is newer than this room's messages from its origin only if the peer has one of those. Otherwise
        // it may just as well be older than all of them.
        let mut overtaken = BTreeSet::new();
        let first_missing =
            self.messages.iter().map(|(_, entry)| entry).find(|entry| match self.newest.get(&entry.origin) {
                // This also holds for the peer's own messages, because a replica lacks those that were not reflected.
                Some(Some(newest)) => entry.seq > *newest,
                _ if entry.origin == *self.peer && !self.needs_own => false,
                Some(None) if entry.seq <= base && entry.origin != *self.room => {
                    overtaken.insert(&entry.origin);
                    false
                }
                _ => entry.seq > base && !overtaken.contains(&entry.origin),
            });
        // The claims do not cover the reports of gaps.
        let first_report = self.log.history().iter().find(|logged| logged.row.seq > base && gap::has_report(logged));
        // Nor do they cover the ends of listings, except those that preceded a named message on its route.
        let first_unlisting = self.listings.first_end_after(self.newest_known().unwrap_or(base).max(base));
        let needed = [first_missing.map(|entry| entry.seq), first_report.map(|logged| logged.row.seq), first_unlisting];
        let position = needed.into_iter().flatten().min().map_or(self.log.head(), |seq| Seq(seq.0.saturating_sub(1)));
        let certain = self.implied_position(base);
        let is_covered = self.messages.forgotten_through.max(self.log.loaded_head()) <= certain;
        if is_covered { position } else { position.min(certain) }
    }

    /// The position up to which the peer also has the messages whose ids are not in memory. A peer that has a message
    /// of this room has everything that this room logged before it.
    fn implied_position(&self, base: Seq) -> Seq {
        let Some(own) = self.newest.get(self.room).copied().flatten() else { return base };
        let is_missing =
            |row: &LogRow| row.ingress.is_none() && !row.nick.is_empty() && own < row.seq && row.seq <= base;
        if self.log.history().iter().any(|logged| is_missing(&logged.row)) { own } else { own.max(base) }
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{Epoch, Secret, UnixMs};

    use super::*;
    use crate::ids::Keys;

    fn seen(id: &str, origin: &BareJid) -> SeenMessages {
        let mut seen = SeenMessages::default();
        seen.insert(&FmucKeyRow { origin: origin.clone(), id: id.into(), digest: 7, seq: Seq(1), at: UnixMs(0) });
        seen
    }

    #[test]
    fn foreign_id_matches_in_both_formats_only_for_the_room_that_issued_it() {
        let issuer: BareJid = "elsinore@talk.denmark.lit".parse().unwrap();
        let other: BareJid = "mirror@rooms.looking.glass".parse().unwrap();
        let long = Keys::new(&Secret([7; 32]), &issuer).encode(Epoch(1), Seq(1));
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
