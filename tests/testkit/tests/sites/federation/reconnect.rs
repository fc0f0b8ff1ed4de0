//! Tests that a reconnection of a slow link costs what has changed, and that urgent messages go first.

use jid::BareJid;
use warren_model::{PeerConfig, PeerTimers, PeeringStatus};
use warren_node::Node;
use warren_testkit::memory::Links;
use warren_xmpp::ns;

use crate::federation::link::{
    DOMAINS, DOWNSTREAM, HOMES, HOUR, JOIN, MINUTE, SECOND, Sites, UPSTREAM, has_received, slow_peer,
};

const BOTH: [usize; 2] = [UPSTREAM, DOWNSTREAM];

fn names(rooms: usize) -> Vec<String> {
    (0..rooms).map(|number| format!("room{number}")).collect()
}

/// Connects the rooms, each with one user on each site, and waits until they are quiet.
fn connect(mut sites: Sites, rooms: usize, bits_per_second: usize) -> Sites {
    sites.links = Links::Compact { bits_per_second: 1_000_000, round_trip: SECOND };
    for room in names(rooms) {
        sites.join(UPSTREAM, &room, 0);
        sites.join(DOWNSTREAM, &room, 0);
    }
    sites.run(MINUTE);
    assert_eq!(BOTH.map(|site| count_peerings(&sites, site, PeeringStatus::Joined)), [rooms; 2]);
    sites.links = Links::Compact { bits_per_second, round_trip: SECOND };
    sites.clear_traffic();
    sites
}

fn quiet_sites(rooms: usize) -> Sites {
    connect(Sites::new(&slow_peer(), Links::Stepped, &names(rooms)), rooms, 2400)
}

/// Cuts the link. The sites in `dialling` find the other one unreachable.
fn cut(sites: &mut Sites, dialling: &[usize]) {
    sites.offline.insert(DOWNSTREAM);
    sites.disconnect(dialling);
}

fn restore(sites: &mut Sites) {
    sites.offline.clear();
    sites.clear_traffic();
    sites.received = Default::default();
}

fn count_peerings(sites: &Sites, site: usize, status: PeeringStatus) -> usize {
    sites.sites[site].nodes().flat_map(Node::peerings).filter(|peering| peering.state == status).count()
}

/// The number of occupants whom `site` lists from the other site.
fn remote_occupants(sites: &Sites, site: usize, room: &str) -> usize {
    let room: BareJid = format!("{room}@{}", DOMAINS[site]).parse().unwrap();
    sites.sites[site].nodes().find_map(|node| node.room(&room)).map_or(0, |room| room.occupant_counts().1)
}

fn send_urgent(sites: &mut Sites, site: usize, room: &str) {
    let addresses = format!("from='u0@{}/r' to='{room}@{}'", HOMES[site], DOMAINS[site]);
    let header = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
    sites.inject(site, &format!("<message type='groupchat' {addresses}><body>fire</body>{header}</message>"));
}

fn leave(sites: &mut Sites, site: usize, room: &str) {
    let addresses = format!("from='u0@{}/r' to='{room}@{}/u{site}-0'", HOMES[site], DOMAINS[site]);
    sites.inject(site, &format!("<presence type='unavailable' {addresses}/>"));
}

fn assert_messages_cross(sites: &mut Sites, room: &str) {
    for site in BOTH {
        let body = format!("from {site} in {room}");
        sites.send(site, room, &body);
        sites.run_until(5 * SECOND, has_received(1 - site, &body));
    }
}

#[test]
fn stanzas_from_before_a_sync_do_not_delay_it() {
    for (busy, live_first) in [(UPSTREAM, true), (UPSTREAM, false), (DOWNSTREAM, true), (DOWNSTREAM, false)] {
        let idle = 1 - busy;
        let mut sites =
            connect(Sites::new(&PeerConfig { live_first, ..slow_peer() }, Links::Stepped, &names(1)), 1, 1200);
        // Only the idle site needs a sync. The other one stays up, and queues its messages in the old sequence.
        sites.send(idle, "room0", "lost");
        cut(&mut sites, &[idle]);
        for number in 0..150 {
            sites.send(busy, "room0", &number.to_string());
        }
        restore(&mut sites);
        sites.run(5 * SECOND);
        send_urgent(&mut sites, idle, "room0");
        sites.run_until(5 * SECOND, has_received(busy, "fire"));
        sites.run_until(20 * SECOND, has_received(busy, "lost"));
        sites.run_until(HOUR, |sites| sites.received[idle].len() == 151);
        assert!(sites.count_sent(busy, "<body") < 180, "{} messages were sent", sites.count_sent(busy, "<body"));
    }
}

#[test]
fn quiet_rooms_reconnect_without_a_sync() {
    for (dialling, nodes) in [(&BOTH[..], [1, 1]), (&[UPSTREAM], [1, 1]), (&[DOWNSTREAM], [1, 1]), (&BOTH, [3, 2])] {
        let mut sites = connect(Sites::with_nodes(&slow_peer(), Links::Stepped, &names(70), nodes), 70, 2400);
        cut(&mut sites, dialling);
        sites.run(3 * MINUTE);
        for site in dialling {
            assert_eq!(count_peerings(&sites, *site, PeeringStatus::Unreachable), 70);
        }
        restore(&mut sites);
        sites.run(5 * MINUTE);
        // Two lists, and a response to each from each node.
        let stanzas = sites.sent.iter().map(Vec::len).sum::<usize>();
        assert_eq!(stanzas, 2 + 2 * nodes[0], "{dialling:?}, {nodes:?}: {:?}", sites.sent);
        assert_eq!(BOTH.map(|site| count_peerings(&sites, site, PeeringStatus::Joined)), [70; 2]);
        assert_messages_cross(&mut sites, "room69");
    }
}

#[test]
fn flapping_link_repeats_the_comparison_and_causes_no_sync() {
    let mut sites = quiet_sites(70);
    for round in 0..6 {
        cut(&mut sites, if round % 2 == 0 { &BOTH } else { &[] });
        sites.run(2 * SECOND);
        sites.offline.clear();
        sites.run(2 * SECOND);
    }
    sites.run(5 * MINUTE);
    assert_eq!(sites.count_sent(DOWNSTREAM, JOIN), 0);
    assert_eq!(BOTH.map(|site| count_peerings(&sites, site, PeeringStatus::Joined)), [70; 2]);
}

#[test]
fn only_the_rooms_that_changed_during_an_outage_sync() {
    let mut sites = quiet_sites(8);
    cut(&mut sites, &BOTH);
    sites.send(UPSTREAM, "room0", "down");
    sites.send(DOWNSTREAM, "room1", "up");
    sites.join(UPSTREAM, "room2", 1);
    leave(&mut sites, UPSTREAM, "room3");
    // The downstream room becomes idle, and has nothing to send when the link returns.
    leave(&mut sites, DOWNSTREAM, "room4");
    restore(&mut sites);
    sites.run(MINUTE);
    assert_eq!(sites.received, [["up"], ["down"]]);
    assert_eq!(["room2", "room3"].map(|room| remote_occupants(&sites, DOWNSTREAM, room)), [2, 0]);
    assert_eq!(remote_occupants(&sites, UPSTREAM, "room4"), 0);
    assert_eq!(sites.count_sent(DOWNSTREAM, JOIN), 4);
}

#[test]
fn room_syncs_if_the_other_site_has_lost_its_state() {
    for lost in BOTH {
        let mut sites = quiet_sites(3);
        cut(&mut sites, &BOTH);
        sites.sites[lost] = Sites::new(&slow_peer(), Links::Stepped, &names(3)).sites.remove(lost);
        restore(&mut sites);
        // A downstream room without occupants ignores the request to join, so its old ones stay for the grace period.
        sites.run(if lost == UPSTREAM { 10 * SECOND } else { MINUTE + PeerTimers::SLOW.peering_grace });
        let stale: usize = names(3).iter().map(|room| remote_occupants(&sites, 1 - lost, room)).sum();
        assert_eq!(stale, 0, "site {lost}: {:?}", sites.sent);
        sites.join(lost, "room0", 0);
        sites.run(10 * SECOND);
        assert_messages_cross(&mut sites, "room0");
    }
}

#[test]
fn occupants_who_were_removed_in_a_long_outage_return() {
    let mut sites = quiet_sites(2);
    cut(&mut sites, &[DOWNSTREAM]);
    sites.run(PeerTimers::SLOW.peering_grace + MINUTE);
    assert_eq!(remote_occupants(&sites, DOWNSTREAM, "room0"), 0);
    sites.fail_dial(DOWNSTREAM);
    restore(&mut sites);
    sites.run_until(10 * SECOND, |sites| remote_occupants(sites, DOWNSTREAM, "room0") == 1);
}

#[test]
fn rooms_sync_if_the_comparison_gets_no_response() {
    let mut sites = quiet_sites(2);
    sites.muted = Some(DOMAINS[UPSTREAM].to_owned());
    cut(&mut sites, &BOTH);
    restore(&mut sites);
    sites.run_until(3 * MINUTE, |sites| sites.count_sent(DOWNSTREAM, "<synced") == 2);
}

#[test]
fn urgent_message_from_an_outage_waits_for_no_quiet_room() {
    for site in BOTH {
        let mut sites = quiet_sites(70);
        cut(&mut sites, &BOTH);
        send_urgent(&mut sites, site, "room69");
        restore(&mut sites);
        sites.run_until(5 * SECOND, has_received(1 - site, "fire"));
    }
}

#[test]
fn after_a_restart_urgent_rooms_sync_first_and_quiet_rooms_last() {
    for (restarted, author) in BOTH.into_iter().flat_map(|restarted| BOTH.map(|author| (restarted, author))) {
        let mut sites = quiet_sites(70);
        cut(&mut sites, &[1 - restarted]);
        sites.restart(restarted);
        for number in 0..20 {
            sites.send(author, "room30", &number.to_string());
        }
        send_urgent(&mut sites, author, "room69");
        restore(&mut sites);
        sites.run_until(8 * SECOND, has_received(1 - author, "fire"));
        sites.run_until(20 * SECOND, has_received(1 - author, "19"));
        assert!(sites.count_sent(DOWNSTREAM, "<synced") < 35, "the quiet rooms were not last");
        sites.run_until(HOUR, |sites| sites.count_sent(DOWNSTREAM, "<synced") >= 70);
    }
}
