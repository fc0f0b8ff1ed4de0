//! Keeps the people of other sites in the room's list while they are absent (`docs/internals/protocol-fleets.md`).
//!
//! A *listing* starts with a mark on a presence that is sent in any case. Its end is a log entry, so that a catch-up
//! repeats it after an outage. Listings are separate from the affiliations, because a peer must not be able to reserve a
//! nick or to cause notifications.

use std::collections::{BTreeMap, VecDeque};

use jid::{BareJid, Jid, ResourceRef};
use serde::{Deserialize, Serialize};
use warren_federation::peering::JoinStamp;
use warren_federation::{Privileges, Record, records, wire};
use warren_model::people::{Lookup, People};
use warren_model::{Affiliation, LogKind, RecordRow, Role, Row, Seq};

use super::{Presence, PresenceSender, nicks, privileges};
use crate::feature::members;
use crate::federation::render;
use crate::payload::{Leave, Payload, Unlisting};
use crate::state::{DecodedRow, Entry, Outbox, RoomInfo, RoomView};

/// Further people are listed only while they are present.
const MAX_LISTINGS: usize = 20_000;
/// The limit on the total length of a listing's address, nick and peer.
const MAX_LISTING_BYTES: usize = 512;
const MAX_RECENT_ENDS: usize = 256;
/// How long after a new account's presence a list of people that predates the account may still be in transit.
const MAX_LIST_DELAY_SECS: u64 = 3600;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub nick: Box<str>,
    /// `None` for a local user.
    pub peer: Option<BareJid>,
    /// A peer with summarised presence may have this listing.
    is_introduced: bool,
    /// Earlier versions of the list of people of the user's site may predate the account. That list is sent and stored
    /// independently of the room.
    #[serde(default)]
    list_version: u32,
}

impl Listing {
    /// Whether the account was deleted or disabled after this listing started.
    pub(crate) fn is_account_gone(&self, user: &BareJid, people: &People) -> bool {
        people.list_of(user.domain().as_str()).is_some_and(|list| list.header.version >= self.list_version)
            && people.person(user) == Lookup::Missing
    }

    /// Lowers `list_version` if an earlier list has the account. Returns whether it has changed.
    fn confirm_account(&mut self, user: &BareJid, people: &People) -> bool {
        let Some(list) = people.list_of(user.domain().as_str()) else { return false };
        let is_earlier = list.header.version < self.list_version && matches!(people.person(user), Lookup::Found(_));
        if is_earlier {
            self.list_version = list.header.version;
        }
        is_earlier
    }

    pub fn is_from_upstream(&self, info: &RoomInfo) -> bool {
        self.peer.as_ref().is_some_and(|peer| info.policy().is_uplink_candidate(peer))
    }
}

impl Record for Listing {
    const KIND: &str = "listed";
}

/// The newest join of a downstream site when a listing of that site last ended.
#[derive(Debug, Serialize, Deserialize)]
struct LastEnd(JoinStamp);

impl Record for LastEnd {
    const KIND: &str = "unlisted";
}

fn site_of(peer: &BareJid) -> BareJid {
    BareJid::from_parts(None, peer.domain())
}

/// The listings that this room has sent or received.
#[derive(Debug, Default)]
pub(crate) struct Listings {
    users: BTreeMap<BareJid, Listing>,
    /// All listings were checked against the current configuration.
    is_reviewed: bool,
    /// The log positions of the latest ends since the room was loaded.
    recent_ends: VecDeque<Seq>,
    last_ends: BTreeMap<BareJid, LastEnd>,
}

impl Listings {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self { users: Listing::restore(rows).collect(), last_ends: LastEnd::restore(rows).collect(), ..Self::default() }
    }

    pub(crate) fn users(&self) -> impl ExactSizeIterator<Item = &BareJid> {
        self.users.keys()
    }

    pub(crate) fn remote(&self, user: &BareJid) -> Option<&Listing> {
        self.users.get(user).filter(|listing| listing.peer.is_some())
    }

    /// The first position after `seq` at which a listing may have ended since the room was loaded.
    pub(in crate::federation) fn first_end_after(&self, seq: Seq) -> Option<Seq> {
        match self.recent_ends.partition_point(|end| *end <= seq) {
            0 if self.recent_ends.len() == MAX_RECENT_ENDS => Some(Seq(seq.0 + 1)),
            index => self.recent_ends.get(index).copied(),
        }
    }

    /// Whether `peer` may have ended a listing after it sent this join.
    pub(in crate::federation) fn has_ended_since(&self, peer: &BareJid, join: JoinStamp) -> bool {
        self.last_ends.get(&site_of(peer)).is_some_and(|end| !join.is_after(end.0))
    }

    /// Must be called when the access of many users may have changed.
    pub(crate) fn invalidate(&mut self) {
        self.is_reviewed = false;
    }

    /// Must be called when a peer that may have had full presence gets a summary.
    pub(super) fn introduce_all(&mut self, outbox: &mut Outbox) {
        for (user, listing) in self.users.iter_mut().filter(|(_, listing)| !listing.is_introduced) {
            listing.is_introduced = true;
            listing.save(user, outbox);
        }
    }

    /// Must be called when the lists of people may have changed.
    pub(in crate::federation) fn confirm_accounts(&mut self, people: &People, outbox: &mut Outbox) {
        for (user, listing) in &mut self.users {
            if listing.confirm_account(user, people) {
                listing.save(user, outbox);
            }
        }
    }

    /// Returns whether the user is listed afterwards.
    fn upsert(&mut self, user: BareJid, mut listing: Listing, outbox: &mut Outbox) -> bool {
        let known = self.users.get(&user);
        let peer_bytes = listing.peer.as_ref().map_or(0, |peer| peer.as_str().len());
        if user.as_str().len() + listing.nick.len() + peer_bytes > MAX_LISTING_BYTES
            || known.is_none() && self.users.len() >= MAX_LISTINGS
        {
            return known.is_some();
        }
        listing.is_introduced |= known.is_some_and(|known| known.is_introduced);
        if known != Some(&listing) {
            listing.save(&user, outbox);
            self.users.insert(user, listing);
        }
        true
    }
}

/// The write that deletes the listing of `user` from a stored room, if the room has one.
pub fn listing_removal(rows: &[RecordRow], user: &BareJid) -> Option<Row> {
    let key = records::key(Listing::KIND, user);
    rows.iter().any(|row| row.key == key).then_some(Row::RecordGone(key))
}

fn may_be_listed(view: RoomView<'_>, user: &BareJid, peer: Option<&BareJid>) -> bool {
    if !members::shows_absent_people_to(view.info, Role::Participant) {
        return false;
    }
    let Some(peer) = peer else { return view.info.site().is_account(user) && members::belongs_to_room(view, user) };
    let policy = view.info.policy();
    let is_suspended = view.info.site().peers.get(peer.domain().as_str()).is_some_and(|peer| peer.suspended);
    policy.may_vouch(peer, user)
        && (is_suspended || policy.is_uplink_candidate(peer) || policy.allows_downlink_from(peer))
        && view.affiliations.listed_unless_banned(user, view.info) != Affiliation::Outcast
        && privileges::remote_privileges(view, peer, user, Privileges::default()).is_ok()
}

impl PresenceSender<'_> {
    /// Returns whether `user` stays listed, and then records that `peer` needs the end of that listing.
    pub(in crate::federation) fn share_listing(&mut self, peer: &BareJid, user: &Jid, nick: &str) -> bool {
        if !self.policy().may_be_warren(peer) {
            return false;
        }
        let user = user.to_bare();
        let is_introduced = self.room.federation.summarises_for(peer);
        let listing = match self.room.federation.listings.users.get(&user) {
            Some(known) => Listing { is_introduced, ..known.clone() },
            None if may_be_listed(self.room.view(), &user, None) => {
                Listing { nick: nick.into(), peer: None, is_introduced, list_version: 0 }
            }
            None => return false,
        };
        self.room.federation.listings.upsert(user, listing, self.room.outbox)
    }

    /// Sends the end of a listing as a leave of the bare JID.
    pub(in crate::federation) fn send_unlisting(&mut self, peer: &BareJid, logged: &DecodedRow, unlisting: Unlisting) {
        let row = &logged.row;
        let Some(user) = &row.jid else { return };
        // The full archive must not reveal the room's readers from before it was shared with the peer.
        let precedes_peer = self.room.permits().reader(peer).is_newer_than(row.seq);
        let is_unknown = unlisting == Unlisting::Silent && self.room.federation.summarised_at(peer, row.seq);
        let is_withheld = precedes_peer || is_unknown;
        // In a catch-up, the user may have returned since, and the occupant list has preceded this entry.
        if is_withheld || !self.room.federation.is_warren(peer) || self.share_listing(peer, user, &row.nick) {
            return;
        }
        let id = self.room.info.position_id(row);
        let fmuc =
            self.room.sequence().add_sequence_ids(peer, logged, &id, wire::user_element(user).attr("listed", "false"));
        let bytes = render::leave(self.room.info, peer, &row.nick, user, &Leave::default(), fmuc);
        self.room.outbox.send_to_peer(peer, bytes);
    }
}

impl Presence<'_> {
    /// Handles the mark on the presence of an admitted user. It must precede the relaying of that presence.
    pub(super) fn handle_listing(&mut self, peer: &BareJid, client: &Jid, remote_nick: &ResourceRef) {
        let user = client.to_bare();
        if self.room.federation.is_warren(peer) && may_be_listed(self.room.view(), &user, Some(peer)) {
            let nick = Box::from(&*nicks::local_nick_for(self.room.view(), peer, Some(client), remote_nick));
            let people = &self.room.info.site().people;
            let list_version = match self.room.federation.listings.remote(&user) {
                Some(known) if !known.is_account_gone(&user, people) => known.list_version,
                // A version is at least the Unix time of its change.
                _ => u32::try_from(self.now.wall.0 / 1000 + MAX_LIST_DELAY_SECS).unwrap_or(u32::MAX),
            };
            let mut listing = Listing { nick, peer: Some(peer.clone()), is_introduced: false, list_version };
            listing.confirm_account(&user, people);
            self.room.federation.listings.upsert(user, listing, &mut self.room.outbox);
        }
    }

    pub(super) fn handle_unlisting(&mut self, peer: &BareJid, user: &BareJid) {
        // After a failover, the end of an earlier listing can arrive on the old route.
        let has_returned = self.room.occupants.of_account(user).any(|it| it.peer().is_some_and(|other| other != peer));
        if self.policy().may_vouch(peer, user) && !has_returned {
            self.end_listing(user);
        }
        let state = &mut self.room.federation;
        if let Some(join) = state.peering(peer).and_then(|peering| peering.numbering.newest_join())
            && state.listings.last_ends.insert(site_of(peer), LastEnd(join)).is_none_or(|known| known.0 != join)
        {
            LastEnd(join).save(&site_of(peer), &mut self.room.outbox);
        }
    }

    /// Ends the listings of users who no longer belong to the room. `changed` are those whose affiliations have changed.
    pub(crate) fn review_listings(&mut self, changed: &[BareJid]) {
        let is_reviewed = std::mem::replace(&mut self.room.federation.listings.is_reviewed, true);
        if !is_reviewed {
            self.room.federation.listings.confirm_accounts(&self.room.info.site().people, &mut self.room.outbox);
        }
        let users = &self.room.federation.listings.users;
        let has_ended = |user: &&BareJid| {
            users.get(*user).is_some_and(|listing| !may_be_listed(self.room.view(), user, listing.peer.as_ref()))
        };
        let ended: Vec<_> = if is_reviewed {
            changed.iter().filter(has_ended).cloned().collect()
        } else {
            users.keys().filter(has_ended).cloned().collect()
        };
        for user in ended {
            self.end_listing(&user);
        }
    }

    fn end_listing(&mut self, user: &BareJid) {
        let Some(listing) = self.remove_listing(user) else { return };
        let unlisting = if listing.is_introduced { Unlisting::Introduced } else { Unlisting::Silent };
        let leave = Leave { unlisting: Some(unlisting), others_stay: true, hidden: true, ..Leave::default() };
        let logged = self.room.append(Entry {
            jid: Some(user),
            nick: &listing.nick,
            ingress: listing.peer.as_ref(),
            ..Entry::new(LogKind::Leave, Payload::Leave(leave))
        });
        let ends = &mut self.room.federation.listings.recent_ends;
        if ends.len() == MAX_RECENT_ENDS {
            ends.pop_front();
        }
        ends.push_back(logged.row.seq);
        self.room.sequence().federate_row(&logged);
    }

    /// Removes a listing on this site only. An erasure must not log the address again, and reaches the peers by itself.
    pub(crate) fn remove_listing(&mut self, user: &BareJid) -> Option<Listing> {
        let listing = self.room.federation.listings.users.remove(user)?;
        Listing::delete(user, &mut self.room.outbox);
        self.room.features.members.note_unlisted(user);
        Some(listing)
    }
}

#[cfg(test)]
mod tests {
    use warren_model::Now;

    use super::*;

    #[test]
    fn number_and_size_of_listings_are_limited() {
        let peer = BareJid::new("ops@rooms.ship.lit").unwrap();
        let mut outbox = Outbox::new(peer.clone(), Now::default());
        let mut listings = Listings::default();
        let mut add = |n: usize, nick: &str| {
            let listing =
                Listing { nick: nick.into(), peer: Some(peer.clone()), is_introduced: false, list_version: 0 };
            listings.upsert(BareJid::new(&format!("u{n}@ship.lit")).unwrap(), listing, &mut outbox)
        };
        assert!(!add(0, &"x".repeat(MAX_LISTING_BYTES)));
        assert_eq!((0..=MAX_LISTINGS).filter(|n| add(*n, "x")).count(), MAX_LISTINGS);
    }
}
