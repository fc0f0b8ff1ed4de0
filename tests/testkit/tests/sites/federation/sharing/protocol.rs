//! Sites whose protocol numbers differ.

use warren_model::backlog::BacklogLimits;

use super::fleet::{Fleet, HUB};
use super::followed::open;
use crate::federation::world::domain;

const SHIP: usize = 1;
const HUB_USER: (usize, &str) = (HUB, "ann");
const SHIP_USER: (usize, &str) = (SHIP, "bob");

fn backlog_limits(fleet: &Fleet) -> Vec<Option<BacklogLimits>> {
    fleet.sites[HUB].nodes().map(|node| node.site().backlog_limits(&domain(SHIP))).collect()
}

#[test]
fn every_node_holds_the_backlog_of_a_site_without_a_number_until_it_states_one() {
    let mut fleet = Fleet::new(3);
    fleet.declare(HUB, "ops", open());
    for user in [HUB_USER, SHIP_USER] {
        fleet.join(user, "ops");
    }
    fleet.say(HUB_USER, "ops", "#before");
    assert!(fleet.log(SHIP, "ops").contains("#before"));

    // The ship seems to have another number, and the hub's question about that gets no response.
    fleet.strip = Some(" protocol='1'");
    fleet.delay = Some("urn:warren:protocol:");
    fleet.restart(SHIP);
    fleet.wait(5);
    fleet.join(SHIP_USER, "ops");
    fleet.say(HUB_USER, "ops", "#hub");
    fleet.say(SHIP_USER, "ops", "#ship");
    fleet.wait(600);
    assert!(!fleet.log(SHIP, "ops").contains("#hub") && !fleet.log(HUB, "ops").contains("#ship"));
    assert!(!fleet.problems(SHIP).contains("detached"));
    assert!(backlog_limits(&fleet).iter().all(|limits| limits.unwrap().max_messages == u64::MAX));

    fleet.strip = None;
    fleet.delay = None;
    fleet.wait(200);
    assert_eq!(backlog_limits(&fleet), [Some(BacklogLimits::default()); 3]);
    for site in [HUB, SHIP] {
        let log = fleet.log(site, "ops");
        assert_eq!(["#before", "#hub", "#ship"].map(|text| log.matches(text).count()), [1; 3], "{site}");
    }
}
