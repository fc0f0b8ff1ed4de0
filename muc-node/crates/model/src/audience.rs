//! Who may use a room, as far as manifests state it.

use std::collections::BTreeSet;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::{Affiliation, RoomConfig};

/// A set of domains. The entry `*.example.org` stands for all domains below `example.org`, and `*` for every domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainSet(pub BTreeSet<Box<str>>);

impl DomainSet {
    /// The set of every domain.
    pub fn all() -> Self {
        Self(["*".into()].into())
    }

    /// Whether the set has no entry.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an entry matches `domain`.
    pub fn covers(&self, domain: &str) -> bool {
        self.0.contains("*") || self.names(domain)
    }

    /// The domains that both sets cover.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        Self(self.0.union(&other.0).filter(|entry| self.covers(entry) && other.covers(entry)).cloned().collect())
    }

    /// Whether an entry other than `*` matches `domain`.
    pub fn names(&self, domain: &str) -> bool {
        // `*` sorts before every character of a domain. A suffix keeps its dot, and so matches whole labels.
        let mut suffixes = self.0.iter().map_while(|entry| entry.strip_prefix('*'));
        self.0.contains(domain) || suffixes.any(|suffix| !suffix.is_empty() && domain.ends_with(suffix))
    }
}

/// The part of a room's `FederatedRoom` that decides for whom the room is listed while it is not loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredMembers {
    /// `None` if the manifest omits the field. An existing room then keeps its setting.
    pub members_only: Option<bool>,
    /// Sorted by address. Unlike a map, a slice takes no spare memory.
    affiliations: Box<[(BareJid, Affiliation)]>,
    /// See [`RoomConfig::affiliations_authoritative`].
    pub is_authoritative: bool,
    /// See [`RoomConfig::has_equal_sites`].
    pub has_equal_sites: bool,
}

impl DeclaredMembers {
    /// The affiliation that the manifest lists for exactly this address.
    pub fn get(&self, address: &BareJid) -> Option<Affiliation> {
        let index = self.affiliations.binary_search_by(|(listed, _)| listed.cmp(address)).ok()?;
        Some(self.affiliations[index].1)
    }

    /// Whether both manifests lead to the same affiliation list.
    pub fn has_same_list(&self, other: &Self) -> bool {
        self.affiliations == other.affiliations && self.is_authoritative == other.is_authoritative
    }

    /// The domains of the members, admins and owners, with duplicates.
    pub fn domains(&self) -> impl Iterator<Item = &str> {
        let members = self.affiliations.iter().filter(|(_, value)| *value >= Affiliation::Member);
        members.map(|(address, _)| address.domain().as_str())
    }
}

impl From<&RoomConfig> for DeclaredMembers {
    fn from(config: &RoomConfig) -> Self {
        Self {
            members_only: (config.members_only || !config.unset.members_only).then_some(config.members_only),
            affiliations: config.affiliations.iter().map(|(address, value)| (address.clone(), *value)).collect(),
            is_authoritative: config.affiliations_authoritative,
            has_equal_sites: config.has_equal_sites(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suffix_covers_only_whole_labels_below_it() {
        let set = DomainSet(["a.lit".into(), "*.fleet.lit".into()].into());
        assert!(["a.lit", "x.fleet.lit", "y.x.fleet.lit"].into_iter().all(|domain| set.covers(domain)));
        assert!(!["x.a.lit", "fleet.lit", "myfleet.lit", "b.lit"].into_iter().any(|domain| set.covers(domain)));
        assert!(DomainSet::all().covers("b.lit") && !DomainSet::all().names("b.lit"));
    }
}
