//! Tracks the origin and id of recent messages in the room log. This detects duplicates, and determines which messages
//! a site is missing after it switches to another upstream room.

use std::collections::{BTreeMap, HashMap, VecDeque};

use jid::{BareJid, Jid};
use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::{FmucKeyRow, Now, Seq};
use warren_xmpp::{El, ns};

use super::inbound;
use super::state::FederationState;
use super::topology::Topology;
use crate::ids::{long_form, may_be_issued_by, short_form};
use crate::state::{RoomInfo, RoomLog};

/// The maximum total size of the `<seen/>` elements in one stanza. Each element reports the newest message id from one
/// originating room, and a peer can invent any number of such rooms. Without a limit, the stanza could exceed the
/// recipient's size limit.
const MAX_SEEN_BYTES: usize = 16 << 10;

/// What is known about a message id: the room that issued it, the digest of the message, and the message's position in
/// this room's log.
type Entry = (BareJid, u64, Seq);

/// Recent message ids, each with its issuer and the message's digest.
///
/// Each peering numbers its stanzas, but that reveals duplicates only within the peering. This set also detects a
/// message that arrives again by another route: in the history of a first join, from a recreated peer room, or through
/// a different upstream room.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenMessages {
    ids: HashMap<Box<str>, Entry>,
    order: VecDeque<Box<str>>,
}

impl SeenMessages {
    /// Adds an id, and evicts the oldest one if the set is full.
    pub(super) fn insert(&mut self, row: &FmucKeyRow) {
        if self.ids.insert(row.id.clone(), (row.origin.clone(), row.digest, row.seq)).is_none() {
            self.order.push_back(row.id.clone());
        }
        if self.order.len() > MAX_FOREIGN_IDS
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
    }

    /// Whether any message has this id.
    pub(super) fn contains_id(&self, id: &str) -> bool {
        self.ids.contains_key(id)
    }

    /// The log position of the message with this id, or that of its turn if the message arrived early.
    pub(super) fn logged_at(&self, id: &str) -> Option<Seq> {
        self.ids.get(id).map(|(.., seq)| *seq)
    }

    /// Whether the log has the message with this id, origin and digest.
    pub(super) fn contains_message(&self, id: &str, by: &BareJid, digest: u64) -> bool {
        let found = self.find(id, Some(by)).map(|(_, entry)| entry);
        found.is_some_and(|(origin, known, _)| (origin, *known) == (by, digest))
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
            .or_else(|| get(short_form(id)?).filter(|(_, (origin, ..))| may_be_issued_by(id, origin)))
            .or_else(|| issuers.into_iter().find_map(|room| get(&long_form(id, room)?)))
    }

    /// The issuer, id and log position of each message, in the order of insertion.
    fn iter(&self) -> impl DoubleEndedIterator<Item = (&BareJid, &str, Seq)> {
        self.order.iter().filter_map(|id| self.ids.get(id).map(|(by, _, seq)| (by, &**id, *seq)))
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
    let (mut newest, mut bytes) = (BTreeMap::new(), 0);
    for (by, id, _) in federation.seen.iter().rev().filter(|(by, id, _)| is_wanted(by) && in_order(by, id)) {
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

/// The position in this room's log up to which a peer has all messages.
///
/// `seen` holds the id of the peer's newest message from each originating room. The peer also has all earlier messages
/// from that room, because rooms relay messages in order.
///
/// If `seen` has no entry for this room, the peer is assumed to have this room's own messages up to the position
/// `floor`. `replica` is true if the peer is a replica, which also needs its own users' messages sent back.
pub(super) fn position_from_seen(
    info: &RoomInfo,
    log: &RoomLog,
    federation: &FederationState,
    peer: &BareJid,
    seen: &BTreeMap<BareJid, Box<str>>,
    floor: Seq,
    replica: bool,
) -> Seq {
    let position_of = |id: &str, by: &BareJid| federation.seen.find(id, Some(by)).map(|(_, (.., seq))| *seq);
    // Most of this room's ids encode their log position, but those that it issued as a replica do not. Look the id up
    // first, and decode it only if that fails.
    let own = seen
        .get(info.jid())
        .and_then(|id| position_of(id, info.jid()).or_else(|| inbound::acked_position(info, log, id)))
        .unwrap_or(floor);
    let is_missing = |(by, _, seq): &(&BareJid, &str, Seq)| match seen.get(*by) {
        // If this room does not know the peer's newest id, the peer is ahead and lacks nothing from that origin.
        Some(newest) if **by != *info.jid() => position_of(newest, by).is_some_and(|known| *seq > known),
        None if *by == peer && !replica => false,
        _ => *seq > own,
    };
    let first = federation.seen.iter().find(is_missing).map_or(log.head(), |(.., seq)| Seq(seq.0.saturating_sub(1)));
    // `own` is the position up to which the peer has the messages that originated in this room. `first` considers only
    // the recent ids in memory. If those start after `own`, the peer may also lack older messages, so return no
    // position later than `own`.
    let covers_own = federation.seen.iter().find(|(by, ..)| **by == *info.jid()).is_some_and(|(.., seq)| seq <= own);
    if covers_own { first } else { first.min(own) }
}

/// The earliest log position from which messages may be sent to a peer, or `None` if the peer's site is new to this
/// room.
///
/// A site may receive all messages since it first took part in this room, directly or through another peer. It may also
/// receive the history that any joining client gets. `user` is one of that site's users. If that user is already an
/// occupant through another peer, the site has taken part since that user's join.
pub(super) fn participation_start(
    topology: Topology<'_>,
    log: &RoomLog,
    now: Now,
    peer: &BareJid,
    user: Option<&Jid>,
) -> Option<Seq> {
    let acked = topology.state.peering(peer).map(|peering| peering.row().tx_acked);
    let first_message = topology.state.seen.iter().find(|(by, ..)| *by == peer).map(|(.., seq)| seq);
    let user = user.filter(|user| topology.policy().may_vouch(peer, user));
    let known = user.and_then(|user| topology.occupant_via_other_peer(peer, user));
    let user_joined = known.map(|occupant| occupant.first_join_seq);
    let since = acked.into_iter().chain(first_message).chain(user_joined).min()?;
    Some(since.min(log.position_before_history(topology.info, now)))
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
