//! Urgent messages on trees whose rooms fail over between upstream rooms, which relies on `<seen/>`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_xmpp::ns;

use crate::federation::world::{TREES, World, room, user};

fn send_urgent(world: &mut World, site: usize) {
    let addresses = format!("from='{}' to='{}'", user(site, 0), room(site));
    let header = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
    let body = format!("<body>m{}</body>", world.messages_sent);
    world.messages_sent += 1;
    world.inject(site, &format!("<message type='groupchat' {addresses}>{body}{header}</message>"));
}

/// Reacts to the newest urgent message that the site has shown, and returns its stanza id. The body numbers the reaction.
fn acknowledge(world: &mut World, site: usize) -> Option<String> {
    let from = user(site, 0);
    let shown = world.to_users.iter().rev().filter(|it| it.head.to.as_ref().is_some_and(|to| to.as_str() == from));
    let mut urgent = shown.filter(|stanza| stanza.content.has("headers", ns::SHIM));
    let id = urgent.find_map(|stanza| stanza.content.find("stanza-id", ns::SID)?.attr("id"))?.into_owned();
    let reaction = format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
    let body = format!("<body>m{}</body>", world.messages_sent);
    world.messages_sent += 1;
    let addresses = format!("from='{from}' to='{}'", room(site));
    world.inject(site, &format!("<message type='groupchat' {addresses}>{body}{reaction}</message>"));
    Some(id)
}

/// Returns how often an urgent message overtook, and how often an acknowledgement did.
fn run_seed(seed: u64) -> [usize; 2] {
    let tree = TREES[1 + usize::try_from(seed).unwrap() % 4];
    let mut world = World::new(seed, tree, None);
    for site in 0..tree.len() {
        world.join(site, 0);
        world.advance(Duration::from_secs(20));
    }
    let mut origins = Vec::new();
    let mut urgent = BTreeSet::new();
    let mut first_reactions = BTreeMap::new();
    for step in 0..150 {
        let site = if step < tree.len() { step } else { world.rng.index(tree.len()) };
        match world.rng.below(12) {
            0 if step >= tree.len() => world.inject_random_fault(),
            _ if !world.sites[site].is_up() => {}
            1..=3 => {
                urgent.insert(world.messages_sent);
                send_urgent(&mut world, site);
            }
            4..=6 if step >= tree.len() => {
                if let Some(target) = acknowledge(&mut world, site) {
                    first_reactions.entry((site, target)).or_insert(world.messages_sent - 1);
                }
            }
            _ => world.send_message(site, 0),
        }
        origins.resize(world.messages_sent, site);
        let pause = if step < tree.len() { 2000 } else { world.rng.below(3000) };
        world.advance(Duration::from_millis(pause));
    }
    world.advance(Duration::from_mins(12));
    let mut overtakings = [0; 2];
    for site in 0..tree.len() {
        let mut logged = world.logged(site);
        for (at, id) in logged.iter().enumerate() {
            if logged[at..].iter().any(|later| later < id && origins[*later] == origins[*id]) {
                let is_acknowledgement = first_reactions.values().any(|first| first == id);
                assert!(urgent.contains(id) || is_acknowledgement, "seed {seed}: m{id} overtook at site {site}");
                overtakings[usize::from(is_acknowledgement)] += 1;
            }
        }
        logged.sort_unstable();
        assert_eq!(logged, (0..world.messages_sent).collect::<Vec<_>>(), "seed {seed}, site {site}");
    }
    overtakings
}

#[test]
fn only_urgent_messages_and_acknowledgements_overtake_and_a_failover_skips_nothing() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number("SEED");
    let seeds = number("SEEDS").unwrap_or(if first.is_some() { 1 } else { 8 });
    let runs: Vec<_> = (0..seeds).map(|n| run_seed(first.unwrap_or_default() + n)).collect();
    assert!((0..2).all(|kind| runs.iter().any(|overtakings| overtakings[kind] > 0)), "{runs:?}");
}
