//! Property tests of several nodes on one store, under outages, slow and lost responses, pauses, crashes, restarts and
//! reports of refused connections. No two nodes may ever serve the same shard, and every shard must reach its intended
//! owner after the last fault.

mod table;
mod world;

use proptest::prelude::*;
use warren_model::Incarnation;

use table::Table;
use world::{Fault, TTL_MS, World, fault};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn ownership_is_exclusive_and_placement_converges(
        rates in prop::collection::vec(900..1100u64, 1..5),
        faults in prop::collection::vec(fault(4), 0..8),
        seed: u64,
    ) {
        let mut world = World::new(&rates, faults, 300, seed);
        // The last fault ends by 55 s. Detection and recovery may then take up to 5 TTL.
        let end = 56_000 + 5 * TTL_MS;
        while world.now < end + TTL_MS {
            world.tick();
            prop_assert_eq!(world.conflict(), None);
        }
        prop_assert_eq!(world.unsettled(), None);
    }

    #[test]
    fn store_rollback_is_detected_and_placement_converges(
        rates in prop::collection::vec(900..1100u64, 1..5),
        faults in prop::collection::vec(fault(4), 0..4),
        at in 20_000..50_000u64,
        lost in 0..20_000u64,
        seed: u64,
    ) {
        let quiet = faults.is_empty();
        let mut world = World::new(&rates, faults, 300, seed);
        while world.now + lost < at {
            world.tick();
        }
        let earlier = Table { rolled_back: true, ..world.table.clone() };
        while world.now < at {
            world.tick();
        }
        world.table = earlier;
        // Until the nodes detect the rollback, two of them may serve the same shard. That is safe only because the
        // store rejects stale commits. So allow 20 s before checking that each shard has a single owner.
        while world.now < 56_000 + 6 * TTL_MS {
            world.tick();
            if world.now > at + 20_000 {
                prop_assert_eq!(world.conflict(), None);
                // `quiet` means that no other fault was injected. A rollback of at least 3 s then undoes a heartbeat of
                // every node, so each node must have noticed the rollback and restarted.
                prop_assert!(!quiet || lost < 3000 || world.nodes.iter().flatten().all(|node| node.since > at));
            }
        }
        prop_assert_eq!(world.unsettled(), None);
    }

    #[test]
    fn dead_node_is_replaced_after_the_ttl_or_sooner_if_reported(
        nodes in 2..5usize,
        at in 30_000..31_000u64,
        reported: bool,
        seed: u64,
    ) {
        let crash = Fault::Crash { node: 1, at, for_ms: 60_000, reported };
        let mut world = World::new(&vec![1000; nodes], vec![crash], 75, seed);
        while world.now < at {
            world.tick();
        }
        let gone = world.nodes[1].as_ref().unwrap().me;
        // If no node reports refused connections, the takeover needs longer. A survivor has to see the dead node's last
        // heartbeat, send seven heartbeats of its own, read the shard owners and reassign the shards.
        let within = if reported { 2000 } else { TTL_MS + 2500 };
        while world.now < at + within {
            prop_assert!(world.conflict().is_none());
            world.tick();
        }
        prop_assert!(world.table.shards.iter().all(|(owner, _)| owner.is_some_and(|owner| owner != gone)));
    }

    #[test]
    fn false_reports_never_close_a_live_node(
        rates in prop::collection::vec(980..1020u64, 2..5),
        false_reports in prop::collection::vec((15_000..40_000u64, 0..4usize), 1..40),
        seed: u64,
    ) {
        let mut world = World::new(&rates, Vec::new(), 75, seed);
        while world.now < 15_000 {
            world.tick();
        }
        let all: Vec<Incarnation> = world.nodes.iter().flatten().map(|node| node.me).collect();
        for (at, about) in false_reports {
            for (to, by) in (0..all.len()).flat_map(|to| all.iter().map(move |by| (to, *by))) {
                world.reports.push((at, to, all[about % all.len()], by));
            }
        }
        while world.now < 50_000 {
            world.tick();
            prop_assert!(world.conflict().is_none());
        }
        prop_assert!(all.iter().all(|node| world.table.is_open(*node)), "a live node was closed");
        prop_assert_eq!(world.unsettled(), None);
    }
}
