//! Summarised presence: what crosses a link, and what the users of a downstream site can still learn and do.

use std::time::Duration;

use crate::federation::world::{Tree, World, room, user};

const STAR: Tree = &[&[], &[0], &[0]];
const MOMENT: Duration = Duration::from_secs(5);
const TOTAL_INTERVAL: Duration = Duration::from_mins(1);

/// A network in which user 0 of each site has joined, and the sites in `summarising` set `presence: Summary`.
fn start(tree: Tree, summarising: &[usize]) -> World {
    let mut world = World::new(1, tree, None);
    world.summarise(summarising, tree, None);
    for site in 0..tree.len() {
        world.join(site, 0);
    }
    world.advance(TOTAL_INTERVAL * 3);
    world
}

fn occupants(world: &mut World, site: usize) -> Vec<String> {
    world.advance(MOMENT);
    world.log(site).1.into_iter().collect()
}

/// Returns the content of the room's response to user `n`.
fn ask(world: &mut World, (site, n): (usize, usize), name: &str, attributes: &str) -> String {
    let payload = format!("<{name} xmlns='urn:warren:sites:0' {attributes}/>");
    world.inject(site, &format!("<iq type='get' id='q' from='{}' to='{}'>{payload}</iq>", user(site, n), room(site)));
    take_response(world)
}

fn take_response(world: &mut World) -> String {
    world.advance(MOMENT);
    let at = world.to_users.iter().position(|stanza| stanza.head.id.as_deref() == Some("q")).unwrap();
    String::from_utf8(world.to_users.remove(at).content.bytes().to_vec()).unwrap()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text}");
}

#[test]
fn setting_of_either_site_withholds_silent_occupants_from_the_downstream_site_only() {
    for summarising in [0, 1] {
        let mut world = start(STAR, &[summarising]);
        assert_eq!(occupants(&mut world, 0).len(), 3);
        assert_eq!(occupants(&mut world, 1), [user(1, 0)]);
        assert_contains(&ask(&mut world, (1, 0), "sites", ""), "unlisted='2'");
    }
}

#[test]
fn author_is_listed_from_the_first_message_until_the_leave() {
    let mut world = start(STAR, &[0]);
    world.send_message(2, 0);
    assert_eq!(occupants(&mut world, 1), [user(1, 0), user(2, 0)]);
    assert_contains(&ask(&mut world, (1, 0), "sites", ""), "unlisted='1'");
    world.inject(2, &format!("<presence from='{}' to='{}/renamed'/>", user(2, 0), room(2)));
    world.advance(MOMENT);
    assert_contains(&ask(&mut world, (1, 0), "people", "search=''"), "<person nick='renamed'/>");
    world.leave(2, 0);
    world.advance(MOMENT);
    world.join(2, 0);
    assert_eq!(occupants(&mut world, 1), [user(1, 0)]);
}

#[test]
fn private_message_introduces_its_author() {
    let mut world = start(STAR, &[1]);
    for site in [0, 2] {
        let addresses = format!("from='{}' to='{}/s1u0'", user(site, 0), room(site));
        world.inject(site, &format!("<message type='chat' id='q' {addresses}><body>psst</body></message>"));
        assert_contains(&take_response(&mut world), "psst");
    }
}

#[test]
fn many_joins_cost_one_total_a_minute() {
    let mut world = start(STAR, &[0]);
    world.clear_traffic();
    for n in 1..=20 {
        world.join(2, n);
        world.advance(Duration::from_secs(2));
    }
    world.advance(TOTAL_INTERVAL * 3);
    let sent = world.sent_to_room(1);
    assert_eq!(sent.len(), 1, "{sent:?}");
    assert_contains(&sent[0], "n='22'");
}

#[test]
fn response_to_a_join_names_no_other_site() {
    let mut world = World::new(1, STAR, None);
    world.summarise(&[0], STAR, None);
    // The hub's own messages displace that of site 2 from the join history.
    for site in [2, 0, 0, 0] {
        world.join(site, 0);
        world.send_message(site, 0);
        world.advance(MOMENT);
    }
    // A site that has messages before its first sync sends `<seen/>`, and gets the hub's in return.
    world.cut(0, 1, TOTAL_INTERVAL);
    world.join(1, 0);
    world.send_message(1, 0);
    world.advance(TOTAL_INTERVAL * 3);
    assert_contains(&world.sent_to_room(0).concat(), "<seen ");
    let response = world.sent_to_room(1).concat();
    assert_contains(&response, "<resumed ");
    assert!(!response.contains("s2.lit"), "{response}");
}

#[test]
fn changed_setting_applies_to_a_connected_site() {
    for summarising in [0, 1] {
        let mut world = start(STAR, &[]);
        world.summarise(&[summarising], STAR, None);
        assert_eq!(occupants(&mut world, 1).len(), 1);
        world.summarise(&[], STAR, None);
        assert_eq!(occupants(&mut world, 1).len(), 3);
    }
}

#[test]
fn total_and_lists_reach_a_site_behind_a_summarised_one() {
    let mut world = start(&[&[], &[0], &[0], &[1]], &[0]);
    assert_contains(&ask(&mut world, (3, 0), "sites", ""), "unlisted='2'");
    let mut people = |attributes| ask(&mut world, (3, 0), "people", attributes);
    assert_contains(&people("hops='1'"), "<site domain='rooms.s0.lit' count='2' upstream='true'/>");
    assert_contains(
        &people("hops='2'"),
        "<site domain='rooms.s0.lit' count='1'/><site domain='rooms.s2.lit' count='1'/>",
    );
    for filter in ["hops='2' site='rooms.s2.lit'", "hops='2' search='S2'"] {
        let site = "<site domain='rooms.s2.lit' count='1'><person nick='s2u0'/></site>";
        assert_eq!(people(filter), format!("<people xmlns='urn:warren:sites:0'>{site}</people>"));
    }
    assert_contains(&people("hops='3'"), "recipient-unavailable");
    assert_contains(&people("hops='many'"), "bad-request");
    assert_contains(&ask(&mut world, (3, 1), "people", "hops='1'"), "forbidden");
}
