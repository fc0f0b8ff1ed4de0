//! Runs the first 60 seeds and some regression seeds, and checks that runs are deterministic. The nightly workflow runs
//! thousands more.

use std::ops::Range;

use warren_model::LinkProfile;
use warren_sim::coverage::{Coverage, Situation};
use warren_sim::history::direct::DirectCounts;
use warren_sim::plan::Plan;
use warren_sim::{run, run_plan, run_with_link};

// The range is split into two tests so that it runs on two cores.
#[test]
fn seeds_below_30_pass() {
    assert_seeds_pass(0..30);
}

#[test]
fn seeds_from_30_pass() {
    assert_seeds_pass(30..60);
}

fn assert_seeds_pass(seeds: Range<u64>) {
    let mut failed = Vec::new();
    for seed in seeds {
        let outcome = run(seed, None, false);
        assert!(outcome.events >= 500, "seed {seed} has only {} events", outcome.events);
        if let Some(violation) = outcome.violations.first() {
            failed.push(format!("seed {seed}: {violation}"));
        }
    }
    assert!(failed.is_empty(), "{}\nreplay: cargo run -p warren-sim -- --seed N", failed.join("\n"));
}

#[test]
fn seeds_pass_with_direct_users() {
    let mut counts = DirectCounts::default();
    // Few seeds cut off a node that has clients, and any change of timing selects others.
    for seed in 0..100 {
        let outcome = run_plan(Plan::new(seed).with_direct_users(), None, false);
        assert!(outcome.violations.is_empty(), "seed {seed} with --direct: {:?}", outcome.violations);
        counts.add(outcome.direct);
        if seed >= 24 && counts.named().iter().all(|(_, count)| *count > 0) {
            return;
        }
    }
    panic!("the seeds do not cover every situation: {counts:?}");
}

#[test]
fn seeds_pass_on_trees() {
    // In seed 18 a ban overtakes its user's messages, and in seed 165 a relayed withdrawal is lost.
    for seed in (0..8).chain([18, 165]) {
        let violations = run_plan(Plan::with_tree(seed), None, false).violations;
        assert!(violations.is_empty(), "seed {seed} with --tree: {violations:?}");
    }
    for seed in 1..4 {
        let violations = run_plan(Plan::with_tree(seed).with_direct_users(), None, false).violations;
        assert!(violations.is_empty(), "seed {seed} with --tree --direct: {violations:?}");
    }
}

#[test]
fn seeds_pass_over_a_slow_compact_link() {
    assert_compact_seeds_pass(0..30, LinkProfile::Slow);
}

#[test]
fn seeds_pass_over_a_changing_bearer() {
    for seed in 0..12 {
        let plan = Plan { files: seed % 2 == 0, delivery: seed % 3 == 0, ..Plan::new(seed).with_changing_bearer() };
        let violations = run_plan(plan, None, false).violations;
        assert!(violations.is_empty(), "seed {seed} with --link auto: {violations:?}");
    }
}

#[test]
fn seeds_pass_over_an_hf_compact_link() {
    assert_compact_seeds_pass(30..45, LinkProfile::Hf);
}

/// Two nodes shut down together, and one hands a room to the other after that node has reported its undelivered output.
#[test]
fn room_acquired_at_the_end_of_a_shutdown_loses_no_message() {
    let outcome = run_with_link(7_000_363, LinkProfile::Hf, None, false);
    assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);
}

fn assert_compact_seeds_pass(seeds: Range<u64>, link: LinkProfile) {
    let mut cuts_inside_frame = 0;
    for seed in seeds {
        let outcome = run_with_link(seed, link, None, false);
        assert!(outcome.violations.is_empty(), "seed {seed} with --link {link:?}: {:?}", outcome.violations);
        cuts_inside_frame += outcome.cuts.inside_frame;
    }
    assert!(cuts_inside_frame >= 8, "only {cuts_inside_frame} cuts were inside a frame");
}

/// In these seeds, the room resends an earlier self-presence to a client that is rejoining. The client must not take it
/// as the end of the rejoin, or its occupant list would be incomplete.
#[test]
fn a_replay_does_not_complete_a_pending_rejoin() {
    for seed in [500_965, 501_332, 501_360, 502_618, 502_733] {
        let violations = run(seed, None, false).violations;
        assert!(violations.is_empty(), "seed {seed}: {violations:?}");
    }
}

/// In this seed, one site rate-limits the other. The limit must not prevent the sites from exchanging the messages that
/// they missed during an outage.
#[test]
fn a_rate_limited_peer_completes_its_resync() {
    let violations = run(800_643, None, false).violations;
    assert!(violations.is_empty(), "{violations:?}");
}

/// In this seed, a remote user takes the nickname of another one whose leave has not arrived yet. A private message for
/// the user who left must not reach the new holder.
#[test]
fn a_private_message_never_follows_a_nickname_to_another_user() {
    let violations = run(5_000_007, None, false).violations;
    assert!(violations.is_empty(), "{violations:?}");
}

/// In this seed, an old subject from the primary reaches the replica after the replica has shown a newer one by itself.
#[test]
fn replica_ends_with_the_subject_of_its_primary() {
    let violations = run(41_001_581, None, false).violations;
    assert!(violations.is_empty(), "{violations:?}");
}

/// In this seed, the store commits a move after the old owner has given up on it and has resumed the room.
#[test]
fn late_move_leaves_no_outdated_occupant_list() {
    let outcome = run_with_link(7_000_903, LinkProfile::Hf, None, false);
    assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);
    assert_eq!(outcome.outdated_views, 0);
}

#[test]
fn rare_races_with_direct_users_pass() {
    for (seed, race) in [
        (1_798_379_016, "the next owner resends the response to a join"),
        (1_798_410_384, "a stanza ends the one-way incident of an unused path"),
        (1_798_410_435, "a node holds a client for 8 s after its takeover"),
        (1_798_500_711, "a replica reloads its pending messages after the clock has jumped forward"),
        (1_798_501_629, "a late message arrives just after the clock was set back"),
        (1_798_501_707, "two short mesh outages leave output unacknowledged for 20 s"),
        (1_798_700_225, "a former owner refuses a message that the next owner stores"),
        (1_798_802_110, "a delayed self-presence reaches a client whose joins were all lost"),
        (1_799_001_688, "a replica gives up on a pending subject after a newer one has arrived"),
        (1_799_001_733, "both clocks are set back to a time before the join"),
        (1_799_311_689, "a message arrives while a replica recovers older ones, and the replica crashes"),
    ] {
        let violations = run_plan(Plan::new(seed).with_direct_users(), None, false).violations;
        assert!(violations.is_empty(), "{race}: {violations:?}");
    }
}

#[test]
fn rare_races_on_trees_pass() {
    for (seed, race) in [
        (1_799_100_063, "an old occupant list arrives after a newer sync"),
        (1_799_100_074, "the acknowledgement of a refused message is lost in a handover"),
        (1_799_200_627, "the report that ends an outage is lost"),
        (1_799_202_640, "a second response to a join replaces one that reported an outage"),
        (1_799_401_533, "a join times out after a delayed self-presence"),
        (1_799_401_720, "a room is occupied again after its clock was set back"),
        (1_798_741_261_118, "a disconnected replica replaces a subject from a primary whose clock is ahead"),
    ] {
        let violations = run_plan(Plan::with_tree(seed), None, false).violations;
        assert!(violations.is_empty(), "{race}: {violations:?}");
    }
}

#[test]
fn runs_are_deterministic() {
    for seed in [1, 17, 42] {
        let (first, again) = (run(seed, None, false), run(seed, None, true));
        assert_eq!((first.hash, first.events), (again.hash, again.events), "seed {seed}");
        assert!(!again.lines.is_empty(), "a verbose run must record a trace");
        assert_ne!(first.hash, run(seed + 1, None, false).hash);
    }
    let [first, again] = [false, true].map(|verbose| run_with_link(1, LinkProfile::Slow, None, verbose).hash);
    assert_eq!(first, again);
    let [first, again] = [false, true].map(|verbose| run_plan(Plan::swarm(507), None, verbose).hash);
    assert_eq!(first, again);
}

#[test]
fn configuration_changes_reach_rooms_that_are_loading_or_moving() {
    for seed in 0..12 {
        let plan = Plan { reconfigures: true, ..Plan::new(seed) };
        let outcome = run_plan(plan, None, false);
        assert!(outcome.violations.is_empty(), "seed {seed} with --reconfigure: {:?}", outcome.violations);
    }
}

#[test]
fn messages_that_overtake_are_logged_once_on_each_site() {
    let mut overtakings = 0;
    for seed in 0..4 {
        for plan in [Plan::with_tree(seed), Plan::new(seed).with_link(LinkProfile::Slow)] {
            let outcome = run_plan(Plan { reactions: true, ..plan.with_delivery() }, None, false);
            assert!(outcome.violations.is_empty(), "seed {seed} with --delivery --reactions: {:?}", outcome.violations);
            overtakings += outcome.overtakings;
        }
    }
    assert!(overtakings > 0);
}

/// In this seed, a primary loses a replica's message in a database failover, and the audit with a third site returns it.
#[test]
fn message_of_a_lost_commit_returns_to_the_archive() {
    let plan = Plan { reactions: true, ..Plan::with_tree(1_799_177_383_006).with_delivery() };
    let violations = run_plan(plan, None, false).violations;
    assert!(violations.is_empty(), "{violations:?}");
}

#[test]
fn kick_crosses_a_relay_during_its_sync() {
    let violations = run_plan(Plan { files: true, ..Plan::with_tree(1_799_181_405_038) }, None, false).violations;
    assert!(violations.is_empty(), "{violations:?}");
}

#[test]
fn rare_races_with_delivery_status_pass() {
    for (seed, race) in [
        (1_800_800_092, "a node crashes after a user has joined during a store outage"),
        (1_800_901_330, "the primary relays a replica's message, and its store then loses it"),
        (1_801_100_162, "a replica shows a message by itself after a request for its status"),
    ] {
        let violations = run_plan(Plan::with_tree(seed).with_delivery(), None, false).violations;
        assert!(violations.is_empty(), "{race}: {violations:?}");
    }
}

fn assert_slow_tree_passes(seed: u64) {
    let outcome = run_plan(Plan::with_tree(seed).with_link(LinkProfile::Slow).with_delivery(), None, false);
    assert!(outcome.violations.is_empty(), "seed {seed} with --tree --link slow --delivery: {:?}", outcome.violations);
}

#[test]
fn ship_soon_repeats_a_join_that_preceded_the_hubs_copy() {
    assert_slow_tree_passes(1_800_410_108);
}

#[test]
fn hub_repeats_a_lost_status_question_for_a_ship() {
    assert_slow_tree_passes(1_800_410_180);
}

#[test]
fn status_covers_a_site_that_joins_after_the_answer() {
    assert_slow_tree_passes(1_800_410_196);
}

#[test]
fn files_reach_every_site() {
    let mut copies = 0;
    for seed in 0..3 {
        for plan in [Plan::with_tree(seed), Plan::new(seed).with_link(LinkProfile::Slow)] {
            let outcome = run_plan(Plan { files: true, ..plan }, None, false);
            assert!(outcome.violations.is_empty(), "seed {seed} with --files: {:?}", outcome.violations);
            copies += outcome.file_copies;
        }
    }
    assert!(copies >= 20, "{copies}");
}

#[test]
fn swarm_seeds_pass() {
    for (seed, situation) in [
        (13, "the source of a user's room is restored"),
        (16, "a withdrawal arrives after the next offer"),
        (19, "a subscriber is restored"),
        (38, "an empty store recovers its own users' messages"),
        (1_798_628_020_023, "a standby loses messages that it has not passed on"),
    ] {
        let violations = run_plan(Plan::swarm_of_tree(seed), None, false).violations;
        assert!(violations.is_empty(), "seed {seed} with --swarm --no-people, in which {situation}: {violations:?}");
    }
}

#[test]
fn swarm_seeds_with_people_pass() {
    for (seed, situation) in [
        (39, "a leader commits a change after its shard has moved, and exits"),
        (1_798_810_029, "a ship's erasure reaches the hub before the standby's backlog"),
        (1_798_810_156, "a reloaded room whose clock has jumped ahead places a peer by time"),
        (1_798_810_240, "a ship's newer state reaches the recovering hub before the standby's"),
        (1_798_810_400, "a site recovers its messages from a peer that has them under an alias of a later nick"),
        (1_798_810_415, "the hub returns after the standby has asked the ships for a file"),
        (1_798_900_257, "one group commit removes a site's last member and invites that user again"),
        (1_798_900_429, "a ship's moderation reaches the hub before the message in the standby's backlog"),
        (1_798_900_466, "a ship recovers a message whose file the hub can no longer fetch"),
        (1_799_000_439, "a replica's rate limit delays the reflection of a message with a file"),
        (1_799_100_060, "a relay's peer has acknowledged the position of an early message, but not its turn"),
        (1_799_100_081, "a ship relays the standby's join history to the hub before the standby's first sync"),
        (1_799_100_438, "a hub recovers a message that is dated after the start of its recovery"),
        (1_799_200_122, "a ship gives up on a file before a sync returns its message to the rebuilt hub"),
        (1_799_300_041, "a ship and its hub wait for each other's copy of a lost upload that the standby announced"),
        (1_799_300_154, "a rebuilt relay regains a message from an upstream room that has given up on its file"),
        (1_799_300_203, "a duplicate of a join arrives after the listing of its user has ended"),
        (1_799_400_256, "a relay loses a copy's messages that it has acknowledged, but not passed on"),
        (1_798_900_000_133, "the ships have messages from the standby that the hub has refused"),
        (1_798_900_000_139, "a rebuilt site restarts before its first sync"),
        (1_798_950_000_021, "a room that seeks a large file asks a peer that is not on the file's route"),
        (1_798_950_000_147, "a source misses the confirmation that a withdrawn copy was deleted"),
        (1_798_950_000_164, "a page of late messages contains a new subject"),
        (1_798_960_000_084, "the hub bans a user whose messages a ship has sent only to the standby"),
        (1_798_960_000_119, "a ship recovers a copy whose source has another room of that name"),
        (1_799_000_000_168, "a ship has left the standby, which still waits for a lost file"),
        (1_799_000_000_272, "a relay has a message of a user for whom it may not speak"),
        (1_799_010_000_548, "the source has messages of a copy that a withdrawal has deleted"),
        (8_920_000_018, "a user writes on a rebuilt hub before a ship has returned the room's members"),
        (8_920_000_059, "a user writes on a rebuilt hub before the standby has returned the room's members"),
        (1_799_102_471_005, "a rate limit delays the early copies of a catch-up for longer than the timeout"),
    ] {
        assert!(!Plan::draws_equal_sites(seed), "--swarm does not replay seed {seed}");
        let violations = run_plan(Plan::swarm(seed).with_people().with_owners(), None, false).violations;
        assert_eq!(violations, [], "seed {seed} with --swarm, in which {situation}");
    }
}

#[test]
fn seeds_with_a_standby_or_a_recovery_pass() {
    let mut coverage = Coverage::default();
    for (seed, situation) in [
        (8, "the standby loses its store"),
        (23, "a ship with a compact link fails over"),
        (28, "a site of a tree asks for the delivery status of a recovered message"),
        (224, "only an untrusted ship has one of the lost hub's files"),
        (244, "a restored hub recovers a minute after its first offers"),
        (322, "a user's room is withdrawn from a ship that is recovering"),
        (356, "a backup has an upload without its message"),
        (872, "a hub and a ship wait for each other's copy of a lost file"),
        (931, "only a ship has a message of the lost standby's user"),
        (1_798_690_142, "the hub gives up on an upload before the restored ship recovers its message"),
    ] {
        let outcome = run_plan(Plan::swarm(seed), None, false);
        assert_eq!(outcome.violations, [], "seed {seed} with --swarm --no-people, in which {situation}");
        coverage.add(&outcome.coverage);
    }
    assert_eq!(coverage.missing(&Situation::REQUIRED), []);
}

#[test]
fn seeds_with_equal_sites_pass() {
    let mut coverage = Coverage::default();
    for (seed, situation) in [
        (4, "the first site is restored from a backup"),
        (6, "the first site has three nodes, and restarts empty"),
        (11, "a later site with a compact link restarts empty"),
    ] {
        let outcome = run_plan(Plan::swarm_of_equal_sites(seed), None, false);
        assert_eq!(outcome.violations, [], "seed {seed} with --swarm --equal-sites, in which {situation}");
        coverage.add(&outcome.coverage);
    }
    assert_eq!(coverage.missing(&Situation::REQUIRED_OF_EQUAL_SITES), []);
}
