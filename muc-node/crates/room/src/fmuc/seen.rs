//! Which message of which room is in our log: what comes again is known, and a site that joins another one than before gets what it
//! lacks, and no more.

use std::collections::{BTreeMap, HashMap, VecDeque};

use jid::{BareJid, Jid};
use warren_model::query::FOREIGN_IDS;
use warren_model::{FmucKeyRow, Seq};
use warren_xmpp::{El, ns};

use crate::ids::{long_form, may_be_of, short_form};
use crate::log::Logged;
use crate::payload::Payload;
use crate::room::Room;

/// Bytes of what a join names: a peer may make up rooms, and a stanza that is too long is taken by nobody.
const MAX_NAMED: usize = 16 << 10;

/// The room that issued an id, the digest of the message, and its position in our log.
type Entry = (BareJid, u64, Seq);

/// Ids of messages, each with who gave it and the digest of what it names. A peering's chain keeps repeats out by itself; this keeps
/// out what comes by another way: history at a first join, another life of the peer, a changed uplink.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    ids: HashMap<Box<str>, Entry>,
    order: VecDeque<Box<str>>,
}

impl Seen {
    /// Adds one.
    pub(crate) fn remember(&mut self, row: &FmucKeyRow) {
        if self.ids.insert(row.id.clone(), (row.origin.clone(), row.digest, row.seq)).is_none() {
            self.order.push_back(row.id.clone());
        }
        if self.order.len() > FOREIGN_IDS
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
    }

    /// Whether an id is taken.
    pub(super) fn has(&self, id: &str) -> bool {
        self.ids.contains_key(id)
    }

    /// Whether the log has the message with this id, origin and digest.
    pub(super) fn is(&self, id: &str, by: &BareJid, digest: u64) -> bool {
        let found = self.find(id, Some(by)).map(|(_, entry)| entry);
        found.is_some_and(|(origin, known, _)| (origin, *known) == (by, digest))
    }

    /// The form in which a foreign id is stored, if it is a recent one. `issuers` are the rooms that a short id may belong to.
    pub(crate) fn stored_form<'a, 'b>(
        &'a self,
        id: &'a str,
        issuers: impl IntoIterator<Item = &'b BareJid>,
    ) -> &'a str {
        self.find(id, issuers).map_or(id, |(stored, _)| stored)
    }

    /// Looks an id up in both formats, because a peer that runs 18bf57b renames the messages that 83d0614 wrote. The other
    /// format matches only a message of the same room, so a peer cannot shadow another room's id.
    fn find<'b>(&self, id: &str, issuers: impl IntoIterator<Item = &'b BareJid>) -> Option<(&str, &Entry)> {
        let get = |id: &str| self.ids.get_key_value(id).map(|(stored, entry)| (&**stored, entry));
        get(id)
            .or_else(|| get(short_form(id)?).filter(|(_, (origin, ..))| may_be_of(id, origin)))
            .or_else(|| issuers.into_iter().find_map(|room| get(&long_form(id, room)?)))
    }

    /// Who gave which id, and where it is in our log, the oldest first.
    fn iter(&self) -> impl DoubleEndedIterator<Item = (&BareJid, &str, Seq)> {
        self.order.iter().filter_map(|id| self.ids.get(id).map(|(by, _, seq)| (by, &**id, *seq)))
    }
}

impl Room {
    /// A message of our own was appended. Peers know it by its id as well.
    pub(super) fn remember_own(&mut self, logged: &Logged) {
        if let Payload::Message(message) = &logged.payload
            && message.origin.is_none()
            && !self.peerings.is_empty()
        {
            let (id, row) = (self.id_of(&logged.row), &logged.row);
            self.seen.remember(&FmucKeyRow { origin: self.jid.clone(), id, digest: 0, seq: row.seq, at: row.at });
        }
    }

    /// Says which message is the newest that we have of each room. Of one that is left out the peer sends again what we know.
    pub(super) fn with_seen(&self, fmuc: El) -> El {
        // What a replica says goes another way than what its moderators do, and only that comes back in order.
        let in_order = |by: &BareJid, id: &str| *by != self.jid || !self.is_replica() || self.keys.is_said(id);
        let (mut newest, mut bytes) = (BTreeMap::new(), 0);
        for (by, id, _) in self.seen.iter().rev().filter(|(by, id, _)| in_order(by, id)) {
            let len = 64 + by.as_str().len() + id.len();
            if bytes + len <= MAX_NAMED && !newest.contains_key(by) {
                bytes += len;
                newest.insert(by, id);
            }
        }
        newest.into_iter().fold(fmuc, |fmuc, (by, id)| {
            fmuc.child(El::ns("seen", ns::WARREN_FMUC).attr("by", by.as_str()).attr("id", id))
        })
    }

    /// The position up to which a peer has our log. `seen`: the newest message that it has of each room; then it has all before it
    /// of the same room, since a tree passes things on in order. `floor` counts if it names none of ours. `replica`: its own come
    /// back to it.
    pub(super) fn has_up_to(
        &self,
        peer: &BareJid,
        seen: &BTreeMap<BareJid, Box<str>>,
        floor: Seq,
        replica: bool,
    ) -> Seq {
        let at = |id: &str, by: &BareJid| self.seen.find(id, Some(by)).map(|(_, (.., seq))| *seq);
        // What was said at a replica has a place only by what it names.
        let own =
            seen.get(&self.jid).and_then(|id| at(id, &self.jid).or_else(|| self.position_of(id))).unwrap_or(floor);
        let lacks = |(by, _, seq): &(&BareJid, &str, Seq)| match seen.get(*by) {
            // What we do not know is newer than what we have.
            Some(newest) if **by != self.jid => at(newest, by).is_some_and(|known| *seq > known),
            None if *by == peer && !replica => false,
            _ => *seq > own,
        };
        let first = self.seen.iter().find(lacks).map_or(self.head, |(.., seq)| Seq(seq.0.saturating_sub(1)));
        // Not all of ours are remembered, as from before the room was loaded.
        let all = self.seen.iter().find(|(by, ..)| **by == self.jid).is_some_and(|(.., seq)| seq <= own);
        if all { first } else { first.min(own) }
    }

    /// Where that begins which a peer may be told: since then people of its site have been here, whoever has brought them, or any
    /// newcomer would be shown it. `user`: one of them. `None`: it is a newcomer itself.
    pub(super) fn took_part_since(&self, peer: &BareJid, user: Option<&Jid>) -> Option<Seq> {
        let joined = self.peerings.get(peer).map(|peering| peering.row().tx_acked);
        let spoke = self.seen.iter().find(|(by, ..)| *by == peer).map(|(.., seq)| seq);
        let user = user.filter(|user| self.may_vouch(peer, user));
        let known = user.and_then(|user| self.brought_by_other(peer, user));
        let came = known.map(|occupant| occupant.first_join_seq);
        let since = joined.into_iter().chain(spoke).chain(came).min()?;
        Some(since.min(self.before_history()))
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{Epoch, Secret, UnixMs};

    use super::*;
    use crate::ids::Keys;

    fn seen(id: &str, origin: &BareJid) -> Seen {
        let mut seen = Seen::default();
        seen.remember(&FmucKeyRow { origin: origin.clone(), id: id.into(), digest: 7, seq: Seq(1), at: UnixMs(0) });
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
            assert!(seen.is(requested, &issuer, 7));
            assert!(!seen.is(requested, &issuer, 8) && !seen.is(requested, &other, 7));
            assert_eq!(seen.stored_form(requested, [&other, &issuer]), stored);
        }
        let shadowed = seen(short, &other);
        assert!(!shadowed.has(long));
        assert_eq!(shadowed.stored_form(long, [&other, &issuer]), long);
    }
}
