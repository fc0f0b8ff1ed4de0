//! Rooms that both sites declare, with an `uplink` and nothing else.

use warren_testkit::site::{Fleet, HUB, SHAREABLE, Site};

use super::access::marked;

const SHIP: usize = 1;
const DOMAINS: [&str; 2] = ["hq.lit", "ship.lit"];
const PRIVATE: &str = "config: {membersOnly: true}, affiliations: {entries: [{jid: alice@hq.lit, affiliation: Member}, \
                       {jid: alice@ship.lit, affiliation: Member}]},";

fn uplink_to(peer: &str) -> String {
    format!("federation: {{jidExposure: Real, uplink: {{candidates: [{{peer: {peer}}}]}}}}")
}

/// Starts two sites whose FederationPeers do not name the other's software.
async fn declared_sites(hub_room: &str, ship_room: &str) -> Fleet<2> {
    let mut fleet = Fleet::with_certificates(DOMAINS).await;
    fleet.declare_peer(HUB, SHIP, "vouch: {domains: [ship.lit]}");
    fleet.declare_peer(SHIP, HUB, "vouch: {domains: [hq.lit]}");
    fleet.sites[HUB].declare_room("ops", &format!("{hub_room} {SHAREABLE}"));
    fleet.sites[SHIP].declare_room("ops", &format!("{ship_room} {}", uplink_to("hq.lit")));
    fleet.start().await;
    fleet
}

async fn redeclare(site: &Site, restriction: &str) {
    let federation = if site.domain == DOMAINS[HUB] { SHAREABLE.to_owned() } else { uplink_to("hq.lit") };
    site.declare_room("ops", &format!("{restriction} {federation}"));
    site.ok("reload").await;
}

async fn expect_refusal(private: &Site, open: &Site) {
    private.wait_for_finding("status", "is members-only on this site, but open on the peer").await;
    open.wait_for_finding("status", "is open on this site, but members-only on the peer").await;
}

#[tokio::test]
async fn empty_room_stays_joined_to_a_warren_site() {
    let mut fleet = declared_sites("", "").await;
    fleet.sites[HUB].say("#unattended").await;
    fleet.sites[SHIP].expect_once("ops", &["#unattended"]).await;

    fleet.cut(HUB, SHIP);
    fleet.sites[SHIP].say("#outage").await.close().await.unwrap();
    fleet.sites[SHIP].start().await;
    fleet.heal(HUB, SHIP);
    fleet.sites[HUB].expect_once("ops", &["#unattended", "#outage"]).await;
}

#[tokio::test]
async fn first_user_does_not_wait_for_the_backoff_of_an_early_join() {
    let fleet = declared_sites("", "").await;
    let [hub, ship] = &fleet.sites;
    ship.declare_room("late", &uplink_to("hq.lit"));
    ship.ok("reload").await;
    ship.wait_for_finding("status", "PeerRejected").await;
    hub.declare_room("late", "federation: {jidExposure: Real, downlinks: [{peer: ship.lit}]}");
    hub.ok("reload").await;
    let mut user = ship.enter(&ship.room("late")).await.unwrap();
    user.send_groupchat(&ship.room("late"), "#first").await.unwrap();
    hub.expect_once("late", &["#first"]).await;
}

#[tokio::test]
async fn open_room_gets_nothing_of_a_private_one_until_it_is_private_too() {
    let fleet = declared_sites(PRIVATE, "").await;
    let [hub, ship] = &fleet.sites;
    let _member = hub.say("#secret").await;
    let _reader = ship.say("#public").await;
    expect_refusal(hub, ship).await;
    ship.run("recover --trust hq.lit").await;
    assert_eq!(marked(ship, "ops").await, ["public"]);
    assert_eq!(marked(hub, "ops").await, ["secret"]);

    redeclare(ship, PRIVATE).await;
    ship.expect_once("ops", &["#secret"]).await;
    hub.expect_once("ops", &["#public"]).await;
}

#[tokio::test]
async fn rooms_part_while_only_one_is_private_and_then_catch_up() {
    for [first, second] in [[HUB, SHIP], [SHIP, HUB]] {
        let fleet = declared_sites("", "").await;
        let [first, second] = [first, second].map(|site| &fleet.sites[site]);
        let _reader = second.say("#open").await;
        let _member = first.say("#ready").await;
        second.expect_once("ops", &["#ready"]).await;

        redeclare(first, PRIVATE).await;
        first.say("#secret").await;
        expect_refusal(first, second).await;
        assert!(!marked(second, "ops").await.contains(&"secret".to_owned()));
        redeclare(second, PRIVATE).await;
        second.expect_once("ops", &["#ready", "#secret"]).await;

        redeclare(first, "config: {membersOnly: false},").await;
        second.say("#later").await;
        expect_refusal(second, first).await;
        assert!(!marked(first, "ops").await.contains(&"later".to_owned()));
    }
}
