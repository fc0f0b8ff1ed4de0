//! Urgent notifications on a chain of sites, with outages and crashes.

use std::sync::Arc;
use std::time::Duration;

use warren_model::{Affiliation, ClientsConfig, FederationConfig, FlavourHint, PeerConfig, RoomConfig, Uplink, Vouch};
use warren_node::Input;
use warren_store::Work;
use warren_testkit::memory::{Links, Network};
use warren_testkit::rng::Rng;
use warren_xmpp::ns;

use crate::trees::world::{room, user};

const SITES: usize = 3;
const MINUTE: Duration = Duration::from_mins(1);

/// Each site has one absent member with an account. The author is on site 0, and the last site is a cluster.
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
        let config = RoomConfig {
            affiliations: [(format!("member@{domain}").parse().unwrap(), Affiliation::Member)].into(),
            federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
            ..RoomConfig::default()
        };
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
