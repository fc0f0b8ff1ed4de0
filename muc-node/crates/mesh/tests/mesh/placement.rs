//! Property tests of shard placement: no node exceeds its maximum share, and adding or removing a node moves few shards
//! unnecessarily.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use proptest::prelude::*;
use warren_mesh::{Placement, max_shards_per_node, place_shards};
use warren_model::ids::SHARDS;
use warren_model::{Incarnation, Shard};

type Nodes = BTreeMap<Box<str>, Incarnation>;

/// Generates sets of node names, either in the style of Kubernetes pods or arbitrary.
fn names() -> impl Strategy<Value = BTreeSet<String>> {
    prop_oneof![
        (1..24usize).prop_map(|n| (0..n).map(|n| format!("muc-{n}")).collect()),
        prop::collection::btree_set("[a-z0-9.-]{1,20}", 1..24),
        prop::collection::btree_set(any::<String>(), 1..24),
    ]
}

fn numbered(names: &BTreeSet<String>) -> Nodes {
    names.iter().zip(1..).map(|(name, n)| (name.as_str().into(), Incarnation(n))).collect()
}

fn shards() -> impl Iterator<Item = Shard> {
    (0..SHARDS).map(Shard)
}

fn counts(placed: &Placement) -> BTreeMap<Incarnation, usize> {
    shards().fold(BTreeMap::new(), |mut counts, shard| {
        *counts.entry(placed.owner(shard)).or_default() += 1;
        counts
    })
}

/// When one node leaves, at most this many shards may move between the remaining nodes. Pure rendezvous hashing would
/// move none, but the cap on each node's share causes a few such moves. The allowance is about one standard deviation
/// of a node's shard count, plus one shard per node.
fn max_extra_moves(nodes: usize) -> usize {
    (SHARDS as usize / nodes).isqrt() + nodes
}

/// Counts the shards that change owner when the node `left` leaves, excluding that node's own shards.
fn extra_moves(with: &Placement, without: &Placement, left: Incarnation) -> usize {
    shards().filter(|shard| with.owner(*shard) != left && with.owner(*shard) != without.owner(*shard)).count()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn shard_counts_stay_below_the_cap_and_near_the_mean(names in names()) {
        let nodes = numbered(&names);
        let counts = counts(&place_shards(&nodes).unwrap());
        let mean = SHARDS as usize / nodes.len();
        for node in nodes.values() {
            let count = counts.get(node).copied().unwrap_or_default();
            prop_assert!(count <= max_shards_per_node(nodes.len()).unwrap());
            prop_assert!(count + 5 * mean.isqrt() + 1 >= mean, "{count} of {mean}");
        }
    }

    #[test]
    fn membership_change_moves_few_unrelated_shards(names in names(), which: prop::sample::Index) {
        let with = numbered(&names);
        prop_assume!(with.len() > 1);
        let (name, left) = with.iter().nth(which.index(with.len())).map(|(name, node)| (name.clone(), *node)).unwrap();
        let mut without = with.clone();
        without.remove(&name);
        let (with, without) = (place_shards(&with).unwrap(), place_shards(&without).unwrap());
        // This also covers a node that joins, because joining moves the same shards in the other direction.
        let moved = extra_moves(&with, &without, left);
        prop_assert!(moved <= max_extra_moves(names.len()), "{moved} of {}", max_extra_moves(names.len()));
    }

    #[test]
    fn restart_does_not_change_the_placement(names in names(), starts in prop::collection::vec(1000..u128::MAX, 24)) {
        let before = numbered(&names);
        let after: Nodes = before.keys().cloned().zip(starts.into_iter().map(Incarnation)).collect();
        let (old, new) = (place_shards(&before).unwrap(), place_shards(&after).unwrap());
        let name = |nodes: &Nodes, node| nodes.iter().find(|(_, p)| **p == node).map(|(name, _)| name.clone());
        for shard in shards() {
            prop_assert_eq!(name(&before, old.owner(shard)), name(&after, new.owner(shard)));
        }
    }
}

mod system {
    use super::*;

    #[test]
    fn placement_on_twenty_nodes_takes_under_40_ms() {
        let nodes: Nodes = (0..20u128).map(|n| (format!("muc-{n}").into(), Incarnation(n))).collect();
        let fastest = (0..10).map(|_| {
            #[expect(clippy::disallowed_methods, reason = "the test measures real time")]
            let start = Instant::now();
            std::hint::black_box(place_shards(&nodes));
            start.elapsed()
        });
        // An optimised build needs about a tenth of this.
        assert!(fastest.min().unwrap() < Duration::from_millis(40));
    }
}
