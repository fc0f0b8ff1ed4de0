//! Urgent notifications on a chain of sites, with outages and crashes.

use std::sync::Arc;
use std::time::Duration;

use warren_model::{
    Affiliation, ClientsConfig, FederationConfig, FlavourHint, PeerConfig, RoomConfig, Uplink, UrgentPosts, Vouch,
    Webhook,
};
use warren_node::Input;
use warren_node::admin::{Alert, AlertState, Command, Post, RoomCommand};
use warren_store::Work;
use warren_testkit::memory::{Links, Network};
use warren_testkit::rng::Rng;
use warren_xmpp::ns;

use crate::federation::world::{room, user};

const SITES: usize = 3;
const MINUTE: Duration = Duration::from_mins(1);

/// Each site has one absent member with an account, and a webhook. The author is on site 0, and the last site is a cluster.
fn chain(seed: u64) -> Network {
    let mut network = Network::new(Links::Jittery);
    network.rng = Rng::new(seed);
    for site in 0..SITES {
        network.add_site(&format!("s{site}.lit"), if site == SITES - 1 { 3 } else { 1 });
    }
    for site in 0..SITES {
        let mut service = network.service(site);
        let domain = format!("direct.s{site}.lit");
        service.home_domains.insert(domain.as_str().into());
        service.clients.insert(ClientsConfig::new(domain.as_str())).notifications.web_push = true;
        let neighbours = (0..SITES).filter(|other| other.abs_diff(site) == 1);
        let peers = neighbours.map(|other| PeerConfig {
            vouch: Vouch::Any,
            flavour: FlavourHint::Warren,
            ..network.peer(other)
        });
        let peers = peers.collect();
        let uplink = site.checked_sub(1).map(|upstream| Uplink { always: true, ..Uplink::to(room(upstream)) });
        let mut config = RoomConfig {
            affiliations: [(format!("member@{domain}").parse().unwrap(), Affiliation::Member)].into(),
            federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
            ..RoomConfig::default()
        };
        let webhook = Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent: Some(UrgentPosts::All) };
        config.clients.webhooks.insert("alerts".into(), webhook);
        network.apply(site, service, peers, vec![(room(site), config)]);
        read_accounts(&mut network, site);
    }
    network.inject(
        0,
        &format!("<presence from='{}' to='{}/Ann'><x xmlns='{}'/></presence>", user(0, 0), room(0), ns::MUC),
    );
    network.advance(MINUTE);
    network
}

fn read_accounts(network: &mut Network, site: usize) {
    network.on(site, |site, now| site.handle_on_all(|| Input::Blocklists(Arc::default()), now));
}

fn restart(network: &mut Network, site: usize) {
    network.restart(site);
    read_accounts(network, site);
}

fn send(network: &mut Network, id: &str, children: &str) {
    let addresses = format!("from='{}' to='{}'", user(0, 0), room(0));
    network.inject(0, &format!("<message type='groupchat' id='{id}' {addresses}>{children}</message>"));
}

fn send_urgent(network: &mut Network) {
    let header = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
    send(network, "fire", &format!("<body>fire</body>{header}"));
}

/// Reports the state of one alert, which has the same key on all sites.
fn report(network: &mut Network, site: usize, id: &str, state: AlertState) {
    let post = Post {
        webhook: "alerts".into(),
        domain: format!("direct.s{site}.lit"),
        id: id.into(),
        text: "db1 is down".into(),
        urgent: state == AlertState::Urgent,
        alerts: vec![Alert { key: Some(1), state, line: None }],
    };
    let command = || Command::Room(room(site), RoomCommand::Post(post.clone()));
    let mut nodes = 0..network.sites[site].nodes().count();
    let is_stored = nodes.any(|node| network.on(site, |site, now| site.admin(node, command(), now)).is_ok());
    assert!(is_stored, "no node owns the room");
}

#[track_caller]
fn assert_attempts_on_each_site(network: &Network, expected: &[u8]) {
    for site in 0..SITES {
        assert_eq!(attempts(network, site), expected, "site {site}");
    }
}

fn attempts(network: &Network, site: usize) -> Vec<u8> {
    network.sites[site].pushes.iter().map(|request| request.notification.attempt).collect()
}

#[test]
fn uncommitted_message_causes_no_notification() {
    let mut network = chain(0);
    network.sites[0].loses_write = |work| matches!(work, Work::Room(_));
    send_urgent(&mut network);
    network.sites[0].loses_write = |_| false;
    restart(&mut network, 0);
    network.advance(2 * MINUTE);
    assert!(network.sites.iter().all(|site| site.pushes.is_empty()));
}

#[test]
fn each_site_makes_each_attempt_once_until_the_retraction_despite_crashes() {
    for seed in 0..6 {
        let mut network = chain(seed);
        network.cut(0, 1, 2 * MINUTE);
        for n in 0..30 {
            send(&mut network, &n.to_string(), "<body>news</body>");
        }
        send_urgent(&mut network);
        for _ in 0..8 {
            let pause = Duration::from_secs(network.rng.below(60));
            network.advance(pause);
            let site = network.rng.index(SITES);
            restart(&mut network, site);
        }
        network.advance(25 * MINUTE);
        send(&mut network, "retraction", &format!("<retract xmlns='{}' id='fire'/>", ns::RETRACT));
        network.advance(45 * MINUTE);
        for site in 0..SITES {
            assert_eq!(attempts(&network, site), [1, 2, 3, 4], "seed {seed}, site {site}");
        }
    }
}

#[test]
fn only_the_resolution_on_its_own_site_stops_an_alert_on_all_sites() {
    let mut network = chain(0);
    report(&mut network, 2, "firing", AlertState::Urgent);
    network.advance(MINUTE / 2);
    report(&mut network, 0, "resolved-elsewhere", AlertState::Resolved);
    network.advance(MINUTE);
    assert_attempts_on_each_site(&network, &[1, 2]);
    restart(&mut network, 2);
    network.advance(MINUTE);
    report(&mut network, 2, "resolved", AlertState::Resolved);
    network.advance(20 * MINUTE);
    assert_attempts_on_each_site(&network, &[1, 2]);
}

#[test]
fn acknowledgement_on_one_site_silences_an_alert_on_all_sites() {
    let mut network = chain(0);
    report(&mut network, 2, "firing", AlertState::Urgent);
    network.advance(MINUTE / 2);
    let id = network.sites[0].pushes[0].notification.id.clone().unwrap();
    let reaction = format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
    send(&mut network, "acknowledgement", &reaction);
    network.advance(MINUTE / 4);
    restart(&mut network, 2);
    network.advance(200 * MINUTE);
    report(&mut network, 2, "repeat", AlertState::Urgent);
    network.advance(2 * MINUTE);
    assert_attempts_on_each_site(&network, &[1]);

    report(&mut network, 1, "same-labels", AlertState::Urgent);
    network.advance(MINUTE / 2);
    assert_attempts_on_each_site(&network, &[1, 1]);
}
