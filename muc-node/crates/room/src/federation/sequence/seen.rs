//! States which messages this room has, and determines from such claims which ones a peer lacks after it has switched
//! to another upstream room.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::BASE64;
use jid::BareJid;
use warren_federation::seen::{MAX_HASHED_ORIGINS, short_hash};
use warren_federation::{Hashes, SeenMessages};
use warren_model::{FmucKeyRow, LogRow, Seq};
use warren_xmpp::{El, ns};

use crate::federation::presence::Listings;
use crate::federation::{FederationState, resumption};
use crate::payload::Payload;
use crate::state::{DecodedRow, RoomInfo, RoomLog};

/// The maximum total size of the `<seen/>` elements in one stanza. Each element reports the newest message id from one
/// originating room, and a peer can invent any number of such rooms. Without a limit, the stanza could exceed the
/// recipient's size limit.
const MAX_SEEN_BYTES: usize = 16 << 10;

/// The ids of recently logged messages, for deduplication. Other parts can only read them.
#[derive(Debug, Default)]
pub(in crate::federation) struct RecentIds(pub(super) SeenMessages);

impl RecentIds {
    pub(in crate::federation) fn restore(rows: &[FmucKeyRow]) -> Self {
        let mut seen = SeenMessages::default();
        for row in rows {
            seen.insert(row);
        }
        Self(seen)
    }
}

impl std::ops::Deref for RecentIds {
    type Target = SeenMessages;

    fn deref(&self) -> &SeenMessages {
        &self.0
    }
}

/// Adds one `<seen/>` element to `fmuc` for each wanted originating room, with the id of its newest message.
/// Rooms beyond the size limit are left out. The peer then resends their messages, which are dropped as duplicates.
pub(in crate::federation) fn add_seen_ids(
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
pub(in crate::federation) fn newest_element(federation: &FederationState, is_wanted: impl Fn(&BareJid) -> bool) -> El {
    let mut origins = BTreeSet::new();
    let newest = federation.seen.iter().rev().filter(|(_, entry)| {
        !federation.continuity.has_hole() && origins.insert(&entry.origin) && is_wanted(&entry.origin)
    });
    let hashes = newest.take(MAX_HASHED_ORIGINS).flat_map(|(id, entry)| [entry.origin.as_str(), id]);
    El::ns("newest", ns::WARREN_FMUC).text(&BASE64.encode(&hashes.flat_map(short_hash).collect::<Vec<_>>()))
}

/// A peer's `<seen/>` elements, matched against this room's log. The peer has the newest message that it names from
/// each originating room, and all earlier ones from that room.
pub(in crate::federation) struct Claims<'a> {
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
    pub(in crate::federation) fn new(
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
    pub(in crate::federation) fn with_hashes(mut self, hashes: Option<&[Hashes]>) -> Self {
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
    pub(in crate::federation) fn positions(self) -> impl Iterator<Item = (BareJid, Seq)> {
        self.newest.into_iter().filter_map(|(origin, seq)| Some((origin.clone(), seq?)))
    }

    /// Drops the claims that name a message which this room does not have.
    pub(in crate::federation) fn only_known(mut self) -> Self {
        self.newest.retain(|_, seq| seq.is_some());
        self
    }

    pub(in crate::federation) fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    /// The position of the newest named message that the peer has received from another room.
    pub(in crate::federation) fn newest_known(&self) -> Option<Seq> {
        self.newest.iter().filter(|(by, _)| **by != self.peer).filter_map(|(_, seq)| *seq).max()
    }

    /// The position up to which the peer has all messages. Where the claims say nothing, it is assumed to have those up
    /// to `base`.
    pub(in crate::federation) fn position(&self, base: Seq) -> Seq {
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
        let first_report =
            self.log.history().iter().find(|logged| logged.row.seq > base && resumption::has_report(logged));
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

impl FederationState {
    /// Adds the id of a message that originated in this room to the recent ids. Peers may name that id when they report
    /// which messages they have.
    pub(super) fn record_own_message_id(&mut self, logged: &DecodedRow, info: &RoomInfo) {
        if let Payload::Message(message) = &logged.payload
            && message.origin.is_none()
        {
            if !self.has_peers() {
                return self.seen.0.omit(logged.row.seq);
            }
            let (id, row) = (info.id_of(&logged.row), &logged.row);
            self.seen.0.insert(&FmucKeyRow { origin: info.jid().clone(), id, digest: 0, seq: row.seq, at: row.at });
        }
    }
}
