//! The shape of the federation: which site's room joins which.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::names::{Domain, MAX_SITES, OUTSIDE_SERVER, ROOM_NAMES};
use crate::rng::Rng;

/// A tree of sites, in which site 1 joins site 0 unless they form a fleet. The default has only those two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tree {
    /// The upstream site of each site. The root has none.
    upstream: Vec<Option<usize>>,
    /// The sites that get summarised presence from their upstream site.
    summarised: BTreeSet<usize>,
    /// The sites that declare no room, and follow the one that their upstream site offers.
    subscribers: BTreeSet<usize>,
}

impl Default for Tree {
    fn default() -> Self {
        Self { upstream: vec![None, Some(0)], summarised: BTreeSet::new(), subscribers: BTreeSet::new() }
    }
}

impl Tree {
    /// Returns a tree of three to six sites. Site 0, which has several nodes, is often a hub and not always the root.
    pub(crate) fn random(rng: &mut Rng) -> Self {
        let mut tree = Self::default();
        let mut root = 0;
        for site in 2..3 + rng.index(MAX_SITES - 2) {
            match rng.below(10) {
                0..2 => {
                    tree.upstream[root] = Some(site);
                    tree.upstream.push(None);
                    root = site;
                }
                2..5 => tree.upstream.push(Some(0)),
                _ => tree.upstream.push(Some(rng.index(site))),
            }
        }
        for site in tree.sites() {
            let Some(upstream) = tree.upstream[site] else { continue };
            if rng.percent(30) {
                tree.summarised.insert(site);
            }
            if rng.percent(40) && ROOM_NAMES[site] == ROOM_NAMES[upstream] {
                tree.subscribers.insert(site);
            }
        }
        tree
    }

    /// Returns `sites` sites that all subscribe to one of them.
    pub(crate) fn star(hub: usize, sites: usize, rng: &mut Rng) -> Self {
        let subscribers: BTreeSet<_> = (0..sites).filter(|site| *site != hub).collect();
        Self {
            upstream: (0..sites).map(|site| (site != hub).then_some(hub)).collect(),
            summarised: subscribers.iter().copied().filter(|_| rng.percent(30)).collect(),
            subscribers,
        }
    }

    /// Whether `site` follows the room that its upstream site offers.
    pub fn subscribes(&self, site: usize) -> bool {
        self.subscribers.contains(&site)
    }

    /// Whether a site on the route summarises the presence of the users of `from` for `to`.
    pub fn summarises(&self, from: usize, to: usize) -> bool {
        let route = self.route(from, to);
        let mut hops = std::iter::once(&from).chain(&route).zip(&route);
        hops.any(|(sender, receiver)| self.upstream[*receiver] == Some(*sender) && self.summarised.contains(receiver))
    }

    /// All sites.
    pub fn sites(&self) -> Range<usize> {
        0..self.upstream.len()
    }

    /// All sites except `site`.
    pub fn others(&self, site: usize) -> impl Iterator<Item = usize> + use<> {
        self.sites().filter(move |other| *other != site)
    }

    /// The XMPP servers: one for each site, and one without a site.
    pub fn servers(&self) -> impl Iterator<Item = usize> + use<> {
        self.sites().chain([OUTSIDE_SERVER])
    }

    /// The site that `site` joins.
    pub fn upstream(&self, site: usize) -> Option<usize> {
        self.upstream[site]
    }

    /// The direct peers of `site`.
    pub fn peers(&self, site: usize) -> Vec<usize> {
        let is_peer = |other: &usize| self.upstream[site] == Some(*other) || self.upstream[*other] == Some(site);
        self.sites().filter(is_peer).collect()
    }

    /// The sites that a stanza enters on its way from `from` to `to`, in order.
    pub fn route(&self, from: usize, to: usize) -> Vec<usize> {
        let to_root = |site| std::iter::successors(Some(site), |site| self.upstream[*site]).collect::<Vec<_>>();
        let mut up = to_root(from);
        let mut down = to_root(to);
        let mut turning_point = None;
        while !up.is_empty() && up.last() == down.last() {
            turning_point = up.pop();
            down.pop();
        }
        up.into_iter().chain(turning_point).chain(down.into_iter().rev()).skip(1).collect()
    }

    /// Whether the stanzas that a user of the domain `user` sends to the room on `from` reach the room on `to`. The
    /// user's own site stops them, because a peer may not speak for a site's own users.
    pub fn relays(&self, user: Domain, from: usize, to: usize) -> bool {
        self.route(from, to).into_iter().all(|site| user != Domain::users(site))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_turns_at_the_nearest_common_upstream_site() {
        let tree = Tree { upstream: vec![Some(2), Some(0), None, Some(0), Some(3)], ..Tree::default() };
        assert_eq!(tree.route(1, 4), [0, 3, 4]);
        assert_eq!(tree.route(4, 2), [3, 0, 2]);
        assert_eq!(tree.route(2, 1), [0, 1]);
        assert!(tree.route(3, 3).is_empty());
    }
}
