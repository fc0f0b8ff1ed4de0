//! Urgent messages on trees whose rooms fail over between upstream rooms, which relies on `<seen/>`.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_xmpp::ns;

use crate::world::{TREES, World, room, user};

fn send_urgent(world: &mut World, site: usize) {
    let addresses = format!("from='{}' to='{}'", user(site, 0), room(site));
    let header = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
    let body = format!("<body>m{}</body>", world.messages_sent);
    world.messages_sent += 1;
    world.inject(site, &format!("<message type='groupchat' {addresses}>{body}{header}</message>"));
}

/// Returns how often a message overtook.
fn run_seed(seed: u64) -> usize {
    let tree = TREES[1 + usize::try_from(seed).unwrap() % 4];
    let mut world = World::new(seed, tree, None);
    for site in 0..tree.len() {
        world.join(site, 0);
        world.advance(Duration::from_secs(20));
    }
    let mut origins = Vec::new();
    let mut urgent = BTreeSet::new();
    for step in 0..150 {
        let site = if step < tree.len() { step } else { world.rng.index(tree.len()) };
        match world.rng.below(12) {
            0 if step >= tree.len() => world.inject_random_fault(),
            _ if !world.sites[site].is_up() => {}
            1..=3 => {
                urgent.insert(world.messages_sent);
                send_urgent(&mut world, site);
            }
            _ => world.send_message(site, 0),
        }
        origins.resize(world.messages_sent, site);
        let pause = if step < tree.len() { 2000 } else { world.rng.below(3000) };
        world.advance(Duration::from_millis(pause));
    }
    world.advance(Duration::from_mins(12));
    let mut overtakings = 0;
    for site in 0..tree.len() {
        let mut logged = world.logged(site);
        for (at, id) in logged.iter().enumerate() {
            if logged[at..].iter().any(|later| later < id && origins[*later] == origins[*id]) {
                assert!(urgent.contains(id), "seed {seed}: m{id} overtook at site {site}");
                overtakings += 1;
            }
        }
        logged.sort_unstable();
        assert_eq!(logged, (0..world.messages_sent).collect::<Vec<_>>(), "seed {seed}, site {site}");
    }
    overtakings
}

#[test]
fn only_urgent_messages_overtake_and_a_failover_skips_nothing() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number("SEED");
    let seeds = number("SEEDS").unwrap_or(if first.is_some() { 1 } else { 8 });
    assert!((0..seeds).map(|n| run_seed(first.unwrap_or_default() + n)).sum::<usize>() > 0);
}
