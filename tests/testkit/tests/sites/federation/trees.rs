//! Randomised tests of one room that is federated across two to seven sites, with outages and crashes. In every
//! topology, each site must end up with each message exactly once, each user's messages in order, and the same
//! occupants. Every third seed uses summarised presence.
//!
//! The environment variable `SEED=7` runs only that random seed and prints a trace. `SEEDS=800` runs 800 seeds. With
//! both set, 800 seeds run, starting at 7.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::{LogKind, LogRow, OutagePolicy};
use warren_testkit::memory::MemorySite;
use warren_testkit::rng::Rng;

use super::world::{TREES, Tree, World, domain, message_number, user};

/// The maximum difference between the sites' clocks.
const MAX_CLOCK_SKEW_SECS: u64 = 600;

fn run_seed(seed: u64, replicas: Option<OutagePolicy>, always_join: bool) -> Result<(), String> {
    // If `replicas` is set, one room (the primary) orders all messages. The primary is the room that joins no other
    // room. The last topology, a full mesh, has no such room, so skip it in that case.
    let trees = if replicas.is_some() { &TREES[..4] } else { &TREES[..] };
    let tree = trees[usize::try_from(seed).unwrap() % trees.len()];
    let mut clocks = Rng::new(!seed);
    let clocks = tree.iter().map(|_| Duration::from_secs(clocks.below(MAX_CLOCK_SKEW_SECS))).collect();
    let mut world = World::with_clocks(seed, tree, replicas, always_join, clocks);
    let sites = tree.len();
    let is_summarised = seed % 3 == 2;
    if is_summarised {
        world.summarise(&[0, 2], tree, replicas);
    }
    for site in 0..sites {
        world.join(site, 0);
        let wait = Duration::from_millis(world.rng.below(3000));
        world.advance(wait);
    }
    world.advance(Duration::from_mins(1));
    let first = world.messages_sent;
    for site in 0..sites {
        world.send_message(site, 0);
        world.advance(Duration::from_secs(1));
    }
    let (mut second_user_joined, mut first_user_left) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..150 {
        let wait = Duration::from_millis(world.rng.below(4000));
        world.advance(wait);
        let site = world.rng.index(sites);
        match world.rng.below(20) {
            0 => world.inject_random_fault(),
            _ if !world.sites[site].is_up() => {}
            1 | 2 if second_user_joined.remove(&site) => world.leave(site, 1),
            1 | 2 => {
                second_user_joined.insert(site);
                world.join(site, 1);
            }
            3 | 4 if first_user_left.remove(&site) => world.join(site, 0),
            3 if always_join => {
                first_user_left.insert(site);
                world.leave(site, 0);
            }
            _ if first_user_left.contains(&site) => {}
            _ => world.send_message(site, 0),
        }
    }
    world.advance(Duration::from_mins(2));
    for site in first_user_left {
        world.join(site, 0);
    }
    world.advance(Duration::from_mins(10));
    for site in 0..sites {
        world.send_message(site, 0);
    }
    world.advance(Duration::from_mins(1));
    let delivered = world.delivered();
    let mut order = None;
    let expected: BTreeSet<String> =
        (0..sites).map(|site| user(site, 0)).chain(second_user_joined.iter().map(|site| user(*site, 1))).collect();
    for (site, uplinks) in tree.iter().enumerate() {
        let (log, occupants) = world.log(site);
        let mut times: BTreeMap<usize, usize> = BTreeMap::new();
        let mut last: BTreeMap<String, usize> = BTreeMap::new();
        for row in &log {
            let Some(id) = message_number(row) else { continue };
            *times.entry(id).or_default() += 1;
            let before = last.insert(row.jid.as_ref().unwrap().to_string(), id);
            if before.is_some_and(|before| before > id) {
                return Err(format!("seed {seed}: m{id} after m{before:?} at {site}"));
            }
        }
        if replicas == Some(OutagePolicy::Refuse) {
            let ids: Vec<_> = log.iter().filter_map(message_number).filter(|id| *id >= first).collect();
            if *order.get_or_insert_with(|| ids.clone()) != ids {
                return Err(format!("seed {seed}: the order differs at site {site}: {ids:?} and {order:?}"));
            }
        }
        for id in first..world.messages_sent {
            let times = times.get(&id).copied().unwrap_or_default();
            // A replica depends on the primary room to order its messages, so it may refuse a message during an outage.
            // A refused message is missing from the log, and no user may have received it.
            if times != 1 && !(times == 0 && replicas.is_some() && !delivered.contains(&id)) {
                return Err(format!("seed {seed}: m{id} occurs {times} times at site {site}"));
            }
        }
        // User 1 never writes, so a summary may omit that user everywhere but at the root.
        let may_omit = |user: &String| is_summarised && user.starts_with("u1@") && !uplinks.is_empty();
        if !occupants.is_subset(&expected) || !expected.difference(&occupants).all(may_omit) {
            let (missing, ghosts): (Vec<_>, Vec<_>) =
                (expected.difference(&occupants).collect(), occupants.difference(&expected).collect());
            return Err(format!("seed {seed}: site {site} lacks {missing:?} and has stale occupants {ghosts:?}"));
        }
    }
    Ok(())
}

#[test]
fn every_topology_logs_each_message_once_per_site() {
    run_seeds(None, false);
}

#[test]
fn replicas_share_one_order_over_any_route_to_the_primary() {
    run_seeds(Some(OutagePolicy::Refuse), false);
}

#[test]
fn replicas_that_continue_in_an_outage_log_each_message_once() {
    run_seeds(Some(OutagePolicy::Continue), false);
}

#[test]
fn always_joining_sites_log_each_message_once_even_while_empty() {
    run_seeds(None, true);
}

#[test]
fn always_joining_replicas_share_one_order_even_while_empty() {
    run_seeds(Some(OutagePolicy::Refuse), true);
}

#[test]
fn empty_room_stays_joined_only_while_join_is_always() {
    let tree: Tree = &[&[], &[0]];
    let mut world = World::with_join_policy(1, tree, None, true);
    world.join(0, 0);
    let ids_after_send = |world: &mut World, always_join: bool| {
        world.always_join = always_join;
        world.declare(1, tree, None);
        world.advance(Duration::from_mins(1));
        world.send_message(0, 0);
        world.advance(Duration::from_mins(1));
        world.logged(1)
    };
    assert_eq!(ids_after_send(&mut world, true), [0]);
    assert_eq!(ids_after_send(&mut world, false), [0]);
    assert_eq!(ids_after_send(&mut world, true), [0, 1, 2]);
}

#[test]
fn replica_without_its_primary_catches_up_from_another_replica() {
    for when_cut in [OutagePolicy::Refuse, OutagePolicy::Continue] {
        let mut world = World::new(1, &[&[], &[0], &[0, 1]], Some(when_cut));
        let cut = |world: &mut World, site: usize| {
            world.lose_in_flight(0, site);
            world.cut(0, site, Duration::from_mins(10));
        };
        (0..3).for_each(|site| world.join(site, 0));
        world.advance(Duration::from_secs(5));
        (1..3).for_each(|site| world.send_message(site, 0));
        world.advance(Duration::from_secs(1));
        // A message from site 1 reaches site 0, the primary that orders all messages. The test then disconnects the two
        // sites, which loses the copy that site 0 sends back to site 1.
        world.send_message(1, 0);
        while world.logged(0).len() < 3 {
            world.advance(Duration::from_millis(10));
        }
        cut(&mut world, 1);
        world.send_message(2, 0);
        world.join(2, 1);
        world.advance(Duration::from_secs(1));
        // Restart site 0. It then tells site 2 which of site 2's messages it has stored.
        world.crash_for(0, Duration::from_secs(1));
        world.advance(Duration::from_secs(5));
        cut(&mut world, 2);
        // Site 2 must send something to notice that the primary is unreachable.
        world.leave(2, 1);
        world.advance(Duration::from_mins(3));
        assert_eq!(world.logged(1), [0, 1, 2, 3], "{when_cut:?}");
    }
}

#[test]
fn site_that_lost_its_store_recovers_a_long_log() {
    let tree: Tree = &[&[], &[0]];
    let mut world = World::with_join_policy(1, tree, None, true);
    (0..2).for_each(|site| world.join(site, 0));
    world.advance(Duration::from_secs(30));
    for n in 0..6000 {
        world.send_message(usize::from(n % 10 == 0), 0);
        world.advance(Duration::from_millis(200));
    }
    world.advance(Duration::from_mins(1));
    let before = world.log(1).0;
    assert_eq!(before.iter().filter_map(message_number).count(), 6000);

    let mut empty = MemorySite::new(&domain(1), 1);
    let now = world.now(1);
    for _ in 0..2 {
        // Start twice, so that the new site's random seed differs from the lost site's.
        empty.crash();
        empty.start(now).unwrap();
    }
    world.sites[1] = empty;
    world.declare(1, tree, None);
    for _ in 0..10 {
        world.send_message(0, 0);
        world.advance(Duration::from_secs(6));
    }
    let after = world.log(1).0;
    let messages = |log: &[LogRow]| {
        let summary =
            |row: &LogRow| Some((message_number(row)?, row.id.clone(), row.jid.clone(), row.nick.clone(), row.sent_at));
        let mut messages: Vec<_> = log.iter().filter_map(summary).collect();
        messages.sort_unstable();
        messages
    };
    let ids: Vec<_> = messages(&after).iter().map(|(id, ..)| *id).collect();
    assert_eq!(ids, (0..6010).collect::<Vec<_>>());
    for (old, new) in messages(&before).iter().zip(messages(&after)) {
        // A site stores no id for its own users' messages, because it derives that id from the message's sequence
        // number. Compare the ids only if the old log had one.
        assert_eq!((old.0, &old.2, &old.3, old.4), (new.0, &new.2, &new.3, new.4));
        assert!(old.1.is_none() || old.1 == new.1);
    }
    let redated = after.iter().find(|row| {
        message_number(row).is_some_and(|id| id < 6000) && row.at.since(row.sent_at) > Duration::from_secs(5)
    });
    assert_eq!(redated, None);
}

#[test]
fn switching_replica_mode_under_traffic_loses_no_message() {
    let tree: Tree = &[&[], &[0], &[0]];
    let mut world = World::new(1, tree, None);
    (0..3).for_each(|site| world.join(site, 0));
    world.advance(Duration::from_secs(5));
    let first = world.messages_sent;
    for replicas in [Some(OutagePolicy::Refuse), None, Some(OutagePolicy::Continue), None] {
        // These messages are still in flight when the mode changes.
        (0..3).for_each(|site| world.send_message(site, 0));
        world.declare(1, tree, replicas);
        (0..3).for_each(|site| world.send_message(site, 0));
        world.advance(Duration::from_secs(20));
    }
    for site in 0..3 {
        let (log, occupants) = world.log(site);
        let mut ids: Vec<_> = log.iter().filter_map(message_number).filter(|id| *id >= first).collect();
        ids.sort_unstable();
        assert_eq!(ids, (first..world.messages_sent).collect::<Vec<_>>(), "at {site}");
        assert_eq!(occupants.len(), 3, "at {site}");
        assert!(log.iter().all(|row| row.kind != LogKind::Leave), "an occupant left site {site}");
    }
}

/// Measures the bytes that two federated sites exchange to get back in sync (resync) after a short outage. The room of
/// site 1 joins the room of site 0.
///
/// The site `crowded_site` has `crowd_size` occupants. The resync must use less than `1 / min_ratio` of the bytes that
/// the sites exchanged when they first federated.
fn check_resync_cost(crowded_site: usize, crowd_size: usize, min_ratio: usize) {
    let mut world = World::new(1, &[&[], &[0]], None);
    let assert_occupants = |world: &mut World, count: usize| {
        let occupants = world.log(0).1;
        assert_eq!((occupants.len(), &occupants), (count, &world.log(1).1));
    };
    (0..crowd_size).for_each(|n| world.join(crowded_site, n));
    world.advance(Duration::from_secs(5));
    world.join(1 - crowded_site, 0);
    world.advance(Duration::from_secs(30));
    let full = world.take_bytes();
    assert_occupants(&mut world, crowd_size + 1);

    world.cut(0, 1, Duration::from_secs(30));
    for n in 0..5 {
        world.advance(Duration::from_secs(3));
        world.leave(crowded_site, 10 + n);
        world.join(crowded_site, crowd_size + n);
    }
    world.advance(Duration::from_mins(1));
    assert_occupants(&mut world, crowd_size + 1);
    let resync = world.take_bytes();
    warren_testkit::figure!(
        "Initial sync with {crowd_size} occupants on {}: {full} bytes. \
         Resync after a 30 s outage with 10 changes: {resync} bytes",
        ["the upstream site", "the downstream site"][crowded_site]
    );
    assert!(resync * min_ratio < full, "{resync} of {full}");

    // The resync must also be cheap after a restart, which shows that it does not depend on state in memory.
    world.crash_for(1 - crowded_site, Duration::from_secs(10));
    world.leave(crowded_site, 20);
    world.advance(Duration::from_mins(1));
    assert_occupants(&mut world, crowd_size);
    let resync = world.take_bytes();
    assert!(resync * min_ratio / 2 < full, "{resync} of {full} after a restart");
}

#[test]
fn resync_after_a_short_outage_sends_only_the_changes() {
    check_resync_cost(0, 1000, 45);
    check_resync_cost(1, 200, 10);
}

#[test]
fn resync_converges_after_every_occupant_has_changed() {
    let mut world = World::new(1, &[&[], &[0]], None);
    (0..40).for_each(|n| world.join(n % 2, n));
    world.advance(Duration::from_secs(30));
    world.cut(0, 1, Duration::from_secs(30));
    for n in 0..40 {
        world.leave(n % 2, n);
        world.join(n % 2, 40 + n);
    }
    world.advance(Duration::from_mins(1));
    let occupants = world.log(0).1;
    assert_eq!((occupants.len(), &occupants), (40, &world.log(1).1));
    assert!(occupants.contains(&user(1, 79)) && !occupants.contains(&user(0, 0)), "{occupants:?}");
}

#[test]
fn backlog_beyond_the_unacknowledged_limit_is_delivered_once() {
    let mut world = World::new(1, &[&[], &[0]], None);
    (0..2).for_each(|site| world.join(site, 0));
    world.advance(Duration::from_secs(5));
    world.cut(0, 1, Duration::from_secs(5));
    // Exceed the limit of 4,096 messages that the other site has not acknowledged.
    (0..4200).for_each(|_| world.send_message(0, 0));
    world.advance(Duration::from_mins(1));
    let ids = world.logged(1);
    assert_eq!(ids, (0..4200).collect::<Vec<_>>());
}

fn run_seeds(replicas: Option<OutagePolicy>, always_join: bool) {
    let env_number = |name: &str| std::env::var(name).ok().and_then(|number| number.parse::<u64>().ok());
    let first = env_number("SEED");
    let count = env_number("SEEDS").unwrap_or(if first.is_some() { 1 } else { 10 });
    let seeds = (0..count).map(|n| first.unwrap_or_default() + n);
    let failures: Vec<_> = seeds
        .filter_map(|seed| run_seed(seed, replicas, always_join).err())
        .inspect(|failure| println!("{failure}"))
        .collect();
    warren_testkit::figure!("{count} seeds, {} failed", failures.len());
    assert!(failures.is_empty(), "{} of {count}:\n{}", failures.len(), failures.join("\n"));
}
