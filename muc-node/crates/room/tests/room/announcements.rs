//! Values that a room announces to its peers, when their stanzas are lost or arrive late.

use std::time::Duration;

use warren_room::erasure::{SiteState, stored_site_states};
use warren_room::{HISTORY_WINDOW, Input, Site};
use warren_xmpp::broadcast::PathState;

use crate::harness::{Effects, NOW, Sites};
use crate::three_sites::{HUB, SHIP, SHORE, address, site_config, three_sites, user};

const HOUR: Duration = Duration::from_hours(1);

fn chain() -> Sites {
    three_sites(None, site_config, NOW.wall)
}

fn drop_announcements(xml: String) -> Option<String> {
    let is_announcement = ["<away", "<total", "<path", "<unreachable"].iter().any(|name| xml.contains(name));
    (!is_announcement).then_some(xml)
}

fn maintenance(is_planned: bool) -> Input {
    Input::Site(Site { maintenance_until: is_planned.then(|| NOW.wall.plus(HOUR)), ..site_config(HUB) }.into())
}

fn path(to: usize, state: PathState) -> Input {
    Input::Path { remote: address(to).domain().as_str().into(), state }
}

fn cut_hub_from_shore(chain: &mut Sites) {
    chain.filters.insert((HUB, SHORE), |_| None);
    chain.filters.insert((SHORE, HUB), |_| None);
    chain.act(HUB, |room| room.handle(path(SHORE, PathState::Down)));
}

/// Whether the ship shows the hub's users as away once it loses the hub.
fn ship_expects_maintenance(chain: &mut Sites) -> bool {
    chain.filters.insert((SHIP, HUB), |_| None);
    chain.act(SHIP, |room| room.handle(path(HUB, PathState::Down)));
    chain.shown(SHIP).contains("Maintenance until")
}

/// What the hub sends to its peers in the next minutes.
fn sent_by_hub(chain: &mut Sites) -> String {
    let effects: Effects = (0..300)
        .map(|_| {
            let effects = chain.queue(HUB, |room| room.advance(Duration::from_secs(1)));
            chain.act(SHIP, |room| room.advance(Duration::from_secs(1)));
            effects
        })
        .collect();
    effects.sent_to_peers().concat()
}

#[test]
fn lost_maintenance_announcement_is_repeated_until_it_is_acknowledged() {
    let mut chain = chain();
    chain.filters.insert((HUB, SHIP), drop_announcements);
    chain.act(HUB, |room| room.handle(maintenance(true)));
    chain.filters.clear();
    assert_eq!(sent_by_hub(&mut chain).matches("<away").count(), 1);
    assert!(ship_expects_maintenance(&mut chain));
}

#[test]
fn maintenance_announcement_that_arrives_after_its_cancellation_is_ignored() {
    let mut chain = chain();
    let delayed = chain.rooms[HUB].handle(maintenance(true));
    chain.act(HUB, |room| room.handle(maintenance(false)));
    chain.act(HUB, |_| delayed);
    assert!(!ship_expects_maintenance(&mut chain));
}

#[test]
fn announcement_from_before_a_sync_is_ignored() {
    let mut chain = chain();
    let delayed = chain.rooms[HUB].handle(maintenance(true));
    chain.rooms[HUB].handle(maintenance(false));
    chain.rooms[SHIP].restart();
    chain.wait(30);
    chain.act(HUB, |_| delayed);
    assert!(!ship_expects_maintenance(&mut chain));
}

#[test]
fn lost_total_is_repeated() {
    let summarising = |at| {
        let mut site = site_config(at);
        site.peers.values_mut().for_each(|peer| peer.presence_summary = at == SHIP);
        site
    };
    let mut chain = three_sites(None, summarising, NOW.wall);
    chain.filters.insert((HUB, SHIP), drop_announcements);
    chain.act(HUB, |room| room.join("second@s1.lit/r", "second"));
    chain.wait(70);
    chain.filters.clear();
    chain.wait(60);
    let sites = chain.rooms[SHIP].send_iq(&user(SHIP), "get", "<sites xmlns='urn:warren:sites:0'/>").sent().concat();
    assert!(sites.contains("unlisted='3'"), "{sites}");
}

#[test]
fn lost_path_and_outage_report_are_repeated() {
    let mut chain = chain();
    chain.filters.insert((HUB, SHIP), drop_announcements);
    cut_hub_from_shore(&mut chain);
    chain.wait(60);
    chain.filters.remove(&(HUB, SHIP));
    assert_eq!(sent_by_hub(&mut chain).matches("<path").count(), 1);
    assert!(chain.shown(SHIP).contains("type='unreachable'"), "{}", chain.shown(SHIP));
}

#[test]
fn acknowledged_outage_report_lasts_without_repetitions() {
    let mut chain = chain();
    cut_hub_from_shore(&mut chain);
    chain.wait(60);
    let shown = chain.shown(SHIP);
    assert!(shown.contains("type='unreachable'"), "{shown}");
    for _ in 0..12 {
        assert!(!sent_by_hub(&mut chain).contains("<unreachable"));
    }
    assert_eq!(chain.shown(SHIP).matches("<notice").count(), shown.matches("<notice").count());
}

#[test]
fn erasure_fails_for_a_site_that_stays_unreachable_for_half_a_year() {
    let mut chain = chain();
    cut_hub_from_shore(&mut chain);
    chain.act(HUB, |room| room.erase_user("former@s1.lit"));
    let hub = &mut chain.rooms[HUB];
    for (days, expected) in [(179, SiteState::Pending), (2, SiteState::Failed)] {
        hub.skip_to(hub.now.mono + HOUR * 24 * days);
        hub.handle(Input::Tick);
        let rows = hub.store.load_room(&address(HUB), HISTORY_WINDOW).unwrap();
        let states = stored_site_states(&rows, &"former@s1.lit".parse().unwrap());
        assert_eq!(states[address(SHORE).domain().as_str()], expected);
    }
}
