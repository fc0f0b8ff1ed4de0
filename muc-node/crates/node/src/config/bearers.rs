//! Adapts the peers with the profile `Auto` to their measured bearers. An unmeasured bearer counts as slow.

use std::collections::BTreeMap;

use warren_model::Bearer;
use warren_room::Site;

/// The last measured bearer of each peer. It outlives an outage.
#[derive(Debug, Default)]
pub(super) struct Bearers(BTreeMap<Box<str>, Bearer>);

impl Bearers {
    /// Returns whether the change concerns the rooms.
    pub fn record(&mut self, site: &Site, domain: &str, bearer: Bearer) -> bool {
        if site.peers.get(domain).is_none_or(|peer| peer.auto.is_none()) {
            return false;
        }
        let before = self.0.insert(domain.into(), bearer);
        before
            .is_none_or(|before| before.is_slow != bearer.is_slow || before.quick_file_bytes != bearer.quick_file_bytes)
    }

    /// Applies the bearers to a site that has the declared settings.
    pub fn apply(&mut self, site: &mut Site) {
        self.0.retain(|domain, _| site.peers.get(domain).is_some_and(|peer| peer.auto.is_some()));
        for (domain, peer) in &mut site.peers {
            // A ship probably reaches the standby over the same bearer as the hub.
            let Some(bearer) = self.0.get(domain).or_else(|| self.0.get(peer.standby_of()?)) else { continue };
            site.quick_file_bytes.insert(domain.clone(), bearer.quick_file_bytes);
            if !bearer.is_slow {
                peer.adapt_to_fast_bearer();
            }
        }
    }
}
