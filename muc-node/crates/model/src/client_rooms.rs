//! The declared rooms that concern direct clients, indexed so that a login does not visit all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use jid::BareJid;

use crate::ClientRoom;

/// Declared rooms by address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientRooms {
    rooms: BTreeMap<BareJid, Arc<ClientRoom>>,
    /// These three fields index the rooms that bookmark themselves.
    by_group: BTreeMap<Box<str>, Vec<BareJid>>,
    by_affiliation: BTreeMap<BareJid, Vec<BareJid>>,
    for_everybody: Vec<BareJid>,
}

impl ClientRooms {
    /// The rooms that bookmark themselves, and that are for everybody or name one of these groups or addresses.
    pub fn bookmark_candidates(&self, groups: &BTreeSet<String>, addresses: [&BareJid; 2]) -> BTreeSet<&BareJid> {
        let of_groups = groups.iter().filter_map(|group| self.by_group.get(group.as_str()));
        let of_addresses = addresses.into_iter().filter_map(|address| self.by_affiliation.get(address));
        of_groups.chain(of_addresses).flatten().chain(&self.for_everybody).collect()
    }
}

impl FromIterator<(BareJid, Arc<ClientRoom>)> for ClientRooms {
    fn from_iter<I: IntoIterator<Item = (BareJid, Arc<ClientRoom>)>>(rooms: I) -> Self {
        let mut all = Self { rooms: rooms.into_iter().collect(), ..Self::default() };
        for (jid, room) in all.rooms.iter().filter(|(_, room)| room.clients.bookmark) {
            for group in room.clients.groups.keys() {
                all.by_group.entry(group.clone()).or_default().push(jid.clone());
            }
            for address in room.affiliations.keys() {
                all.by_affiliation.entry(address.clone()).or_default().push(jid.clone());
            }
            if room.is_for_everybody {
                all.for_everybody.push(jid.clone());
            }
        }
        all
    }
}

impl Deref for ClientRooms {
    type Target = BTreeMap<BareJid, Arc<ClientRoom>>;

    fn deref(&self) -> &Self::Target {
        &self.rooms
    }
}
