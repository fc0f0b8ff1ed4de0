//! Warns about entries of a FederationPeer's `spec.rooms.localparts` that match no FederatedRoom.
//!
//! The check is incremental, so that the operator need not compare every entry with every room after each change.

use std::collections::{BTreeMap, BTreeSet};

use super::{Declared, namespace, resource};
use crate::peer::FederationPeer;
use crate::problem::{Findings, Problem, Reason};
use crate::service::RoomCreation;
use crate::suggest::closest;

/// Counts how many FederatedRooms use each localpart. It covers the rooms of all MucServices in one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Localparts(BTreeMap<String, usize>);

impl Localparts {
    /// Counts one more room with `localpart`.
    pub fn insert(&mut self, localpart: &str) {
        *self.0.entry(localpart.to_owned()).or_default() += 1;
    }

    /// Counts one room fewer with `localpart`.
    pub fn remove(&mut self, localpart: &str) {
        match self.0.get_mut(localpart) {
            Some(claims) if *claims > 1 => *claims -= 1,
            _ => drop(self.0.remove(localpart)),
        }
    }

    fn contains(&self, localpart: &str) -> bool {
        self.0.contains_key(localpart)
    }
}

/// The result of comparing one peer's room list with the declared rooms.
#[derive(Clone, Debug, Default)]
pub struct RoomListCheck {
    /// The entries of the peer's list that match no room. Each maps to a "did you mean" suggestion: the most similar
    /// localpart of a room that is not on the list.
    missing: BTreeMap<String, Option<String>>,
    listed: BTreeSet<String>,
}

/// Returns the index and the normalised form of each valid entry.
fn entries(peer: &FederationPeer) -> impl Iterator<Item = (usize, String)> {
    let localparts = peer.spec.rooms.iter().flat_map(|rooms| rooms.localparts.iter().flatten());
    localparts.enumerate().filter_map(|(i, text)| Some((i, jid::NodePart::new(text).ok()?.as_str().to_owned())))
}

impl RoomListCheck {
    /// Compares the peer's list with `declared` again. `added` must include every localpart that was inserted into
    /// `declared` since the previous call.
    ///
    /// For an entry that already had no room, the new suggestion is chosen from `added` and the old suggestion. A
    /// search of all of `declared` is needed only if the list has changed, or if an entry's room or suggested room is
    /// gone.
    pub fn update(&mut self, peer: &FederationPeer, declared: &Localparts, added: &BTreeSet<String>) {
        let listed: BTreeSet<String> = entries(peer).map(|(_, localpart)| localpart).collect();
        let mut before = std::mem::take(&mut self.missing);
        if listed != self.listed {
            before.clear();
            self.listed = listed;
        }
        let is_candidate = |localpart: &&str| !self.listed.contains(*localpart) && declared.contains(localpart);
        for localpart in self.listed.iter().filter(|localpart| !declared.contains(localpart)) {
            let previous = before.get(localpart).filter(|similar| similar.iter().all(|name| declared.contains(name)));
            let similar = match previous {
                Some(similar) => {
                    // Sorted like `declared`, so that both searches break ties in the same way.
                    let candidates: BTreeSet<&str> = added.iter().chain(similar).map(String::as_str).collect();
                    closest(localpart, candidates.into_iter().filter(is_candidate))
                }
                None => closest(localpart, declared.0.keys().map(String::as_str).filter(is_candidate)),
            };
            self.missing.insert(localpart.clone(), similar.map(str::to_owned));
        }
    }

    /// Returns the warnings for `peer`, as of the last update.
    ///
    /// If users may create rooms on a service in the peer's namespace, an entry may name such a room, which has no
    /// FederatedRoom. In that case, only wildcards and likely typing mistakes get a warning.
    pub fn warnings(&self, peer: &FederationPeer, declared: &Declared) -> Vec<Problem> {
        // On a standby, the lists name the hub's rooms.
        let is_primary = |other: &FederationPeer| {
            other.spec.stands_by == Some(true) && namespace(&other.metadata) == namespace(&peer.metadata)
        };
        if self.missing.is_empty() || declared.peers.iter().any(is_primary) {
            return Vec::new();
        }
        let mut services =
            declared.services.iter().filter(|service| namespace(&service.metadata) == namespace(&peer.metadata));
        let only_declared = services.all(|service| service.spec.room_creation == Some(RoomCreation::Nobody));
        let mut finding = Findings::new(resource("FederationPeer", &peer.metadata));
        for (i, localpart) in entries(peer) {
            let remedy = match self.missing.get(&localpart) {
                Some(_) if localpart.contains('*') => {
                    "list each room, or write all: true; wildcards are not supported".to_owned()
                }
                Some(Some(similar)) => format!("did you mean {similar:?}?"),
                Some(None) if only_declared => "declare the room, or delete the entry".to_owned(),
                _ => continue,
            };
            let message = format!("no FederatedRoom has the localpart {localpart:?}");
            finding.warn(format!("spec.rooms.localparts[{i}]"), Reason::NeverMatches, message, remedy);
        }
        finding.warnings
    }
}
