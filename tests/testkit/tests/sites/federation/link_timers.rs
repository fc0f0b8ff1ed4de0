//! Tests that timers and priorities follow the link between two sites, and that a catch-up starts promptly.

use std::time::Duration;

use warren_model::{PeerConfig, PeerLimits};
use warren_testkit::memory::Links;

use crate::federation::link::{
    DOMAINS, DOWNSTREAM, HOUR, JOIN, MINUTE, SECOND, Sites, UPSTREAM, has_received, slow_peer,
};

const RESYNC: &str = "<resync";

/// Uses the `Slow` timers, which are far too short for these links unless they follow the traffic.
fn slow_sites(bits_per_second: usize, round_trip_seconds: u64, rooms: &[&str]) -> Sites {
    let links = Links::Compact { bits_per_second, round_trip: Duration::from_secs(round_trip_seconds) };
    with_one_user_each(
        Sites::new(&slow_peer(), links, &rooms.iter().map(ToString::to_string).collect::<Vec<_>>()),
        rooms,
    )
}

fn with_one_user_each(mut sites: Sites, rooms: &[impl AsRef<str>]) -> Sites {
    for room in rooms {
        sites.join(UPSTREAM, room.as_ref(), 0);
        sites.join(DOWNSTREAM, room.as_ref(), 0);
    }
    sites
}

fn settle(sites: &mut Sites, rooms: usize) {
    sites.run_until(HOUR, |sites| sites.count_sent(DOWNSTREAM, "<synced") >= rooms);
    sites.run(2 * MINUTE);
}

fn resyncs(sites: &Sites) -> (usize, usize) {
    (sites.count_sent(DOWNSTREAM, JOIN), sites.count_sent(UPSTREAM, RESYNC))
}

#[test]
fn cold_join_at_75_bits_per_second_sends_nothing_twice_and_then_idles_silently() {
    let mut sites = slow_sites(75, 30, &["tea"]);
    for user in 1..20 {
        sites.join(UPSTREAM, "tea", user);
        sites.join(DOWNSTREAM, "tea", user);
    }
    settle(&mut sites, 1);
    assert_eq!(resyncs(&sites), (1, 0));
    for site in [UPSTREAM, DOWNSTREAM] {
        assert_eq!(sites.count_sent(site, "<ping"), 0);
        assert_eq!(sites.count_sent(site, &format!("from='u7@{}", crate::federation::link::HOMES[site])), 1);
    }
    let counts = [UPSTREAM, DOWNSTREAM].map(|site| sites.sent[site].len());
    assert!(counts.iter().all(|count| *count <= 23), "20 occupants and the control stanzas, but got {counts:?}");
    sites.run(HOUR);
    assert_eq!([UPSTREAM, DOWNSTREAM].map(|site| sites.sent[site].len()), counts);
}

#[test]
fn messages_carry_their_chat_state_and_share_acknowledgements() {
    let mut sites = slow_sites(2400, 4, &["tea"]);
    settle(&mut sites, 1);
    sites.clear_traffic();
    for n in 0..60 {
        sites.send(UPSTREAM, "tea", &n.to_string());
        sites.run(SECOND);
    }
    sites.run(MINUTE);
    assert_eq!((sites.sent[UPSTREAM].len(), sites.count_sent(UPSTREAM, "<active")), (60, 60));
    assert_eq!(sites.sent[DOWNSTREAM].len(), 5, "one acknowledgement after the silence, and then one every 15 s");
}

#[test]
fn backlog_of_one_room_does_not_delay_another() {
    let mut sites = slow_sites(300, 4, &["busy", "quiet"]);
    settle(&mut sites, 2);
    for n in 0..400 {
        sites.send(UPSTREAM, "busy", &n.to_string());
    }
    sites.run(MINUTE);
    sites.send(UPSTREAM, "quiet", "live");
    sites.run_until(8 * SECOND, has_received(DOWNSTREAM, "live"));
    sites.run_until(HOUR, has_received(DOWNSTREAM, "399"));
    assert_eq!((sites.received[DOWNSTREAM].len(), resyncs(&sites)), (401, (2, 0)));
}

#[test]
fn live_output_beyond_the_links_capacity_waits_in_the_store() {
    let mut sites = slow_sites(9600, 2, &["tea"]);
    settle(&mut sites, 1);
    let bodies: Vec<_> = (0..4200).map(|n| n.to_string()).collect();
    for body in &bodies {
        sites.send(UPSTREAM, "tea", body);
    }
    assert!(sites.sites[UPSTREAM].queued_bytes() < 1 << 20);
    sites.run_until(HOUR, |sites| sites.received[DOWNSTREAM].len() == bodies.len());
    sites.send(UPSTREAM, "tea", "live");
    sites.run_until(5 * SECOND, has_received(DOWNSTREAM, "live"));
    assert_eq!((&sites.received[DOWNSTREAM][..bodies.len()], resyncs(&sites)), (&bodies[..], (1, 0)));
}

#[test]
fn stanza_that_occupies_the_link_for_an_hour_causes_no_resync() {
    let mut sites = slow_sites(75, 30, &["tea"]);
    settle(&mut sites, 1);
    let long = "x".repeat(250_000);
    sites.send(UPSTREAM, "tea", &long);
    // The acknowledgement of this message waits behind the long one.
    sites.send(DOWNSTREAM, "tea", "short");
    assert!(sites.run_until(2 * HOUR, |sites| sites.received[DOWNSTREAM].len() == 2) > 50 * MINUTE);
    sites.run(10 * MINUTE);
    assert_eq!(resyncs(&sites), (1, 0));
}

#[test]
fn silent_room_is_noticed_on_an_idle_and_on_a_busy_link() {
    for (is_busy, limit) in [(false, 2 * MINUTE), (true, 12 * MINUTE)] {
        let mut sites = slow_sites(300, 4, &["silent", "other"]);
        settle(&mut sites, 2);
        sites.muted = Some(format!("silent@{}", DOMAINS[DOWNSTREAM]));
        sites.send(UPSTREAM, "silent", "anyone?");
        let end = sites.now + limit;
        while sites.count_sent(UPSTREAM, RESYNC) == 0 {
            assert!(sites.now < end, "busy: {is_busy}");
            if is_busy {
                sites.send(UPSTREAM, "other", "chatter");
            }
            sites.run(5 * SECOND);
        }
    }
}

#[test]
fn closed_connection_causes_one_immediate_resync() {
    let mut sites = slow_sites(300, 4, &["tea"]);
    settle(&mut sites, 1);
    sites.close_connection(UPSTREAM, DOWNSTREAM);
    sites.run(10 * MINUTE);
    assert_eq!(resyncs(&sites), (1, 0), "nothing was in transit");
    sites.send(UPSTREAM, "tea", "down");
    sites.send(DOWNSTREAM, "tea", "up");
    sites.run(SECOND);
    sites.close_connection(UPSTREAM, DOWNSTREAM);
    sites.run_until(50 * SECOND, |sites| sites.received.iter().all(|bodies| bodies.len() == 2));
    sites.run(10 * MINUTE);
    assert_eq!(resyncs(&sites), (2, 1));
}

#[test]
fn catch_up_on_a_slow_link_reads_only_ahead_of_the_acknowledgements() {
    let mut sites = slow_sites(2400, 4, &["tea"]);
    settle(&mut sites, 1);
    sites.disconnect(&[UPSTREAM, DOWNSTREAM]);
    for n in 0..1000 {
        sites.send(DOWNSTREAM, "tea", &n.to_string());
    }
    sites.run_until(HOUR, |sites| {
        assert!(sites.sites[DOWNSTREAM].queued_bytes() < 200 << 10, "more than two pages are queued");
        sites.received[UPSTREAM].len() == 1000
    });
    assert_eq!((sites.count_sent(DOWNSTREAM, "<body"), sites.count_sent(DOWNSTREAM, JOIN)), (1000, 2));
}

/// Cuts an ordinary link silently for `outage`, during which both sites send a message in each room.
fn after_outage(peer: &PeerConfig, rooms: usize, messages: usize, outage: Duration) -> Sites {
    let rooms: Vec<_> = (0..rooms).map(|n| format!("room{n}")).collect();
    let mut sites = with_one_user_each(Sites::new(peer, Links::Stepped, &rooms), &rooms);
    settle(&mut sites, rooms.len());
    sites.offline.insert(DOWNSTREAM);
    for site in [UPSTREAM, DOWNSTREAM] {
        for room in &rooms {
            (0..messages).for_each(|n| sites.send(site, room, &format!("{site}-{n}")));
        }
        sites.probe(site, 1 - site);
    }
    sites.run(outage);
    sites.offline.clear();
    sites.clear_traffic();
    sites
}

#[test]
fn late_messages_arrive_within_three_seconds_of_the_links_return() {
    for seconds in [17, 27, 87, 600, 611] {
        let mut sites = after_outage(&PeerConfig::default(), 1, 1, seconds * SECOND);
        sites.run_until(3 * SECOND + SECOND / 2, |sites| sites.received.iter().all(|bodies| bodies.len() == 2));
    }
}

#[test]
fn many_rooms_rejoin_in_steps() {
    let mut sites = after_outage(&PeerConfig::default(), 120, 1, 100 * SECOND);
    sites.run_until(3 * SECOND, |sites| sites.count_sent(DOWNSTREAM, JOIN) > 0);
    assert!(sites.count_sent(DOWNSTREAM, JOIN) < 120);
    sites.run_until(5 * SECOND, |sites| sites.received.iter().all(|bodies| bodies.len() == 240));
}

#[test]
fn catch_up_slows_down_to_the_receivers_rate_limit() {
    let limits = PeerLimits { stanzas_per_second: Some(10), ..PeerLimits::default() };
    let mut sites = after_outage(&PeerConfig { limits, ..PeerConfig::default() }, 1, 700, 100 * SECOND);
    sites.run(10 * SECOND);
    let before = resyncs(&sites);
    let time = sites.run_until(3 * MINUTE, |sites| sites.received.iter().all(|bodies| bodies.len() == 1400));
    // Both directions catch up at once, in about 70 s.
    assert!(time > 50 * SECOND, "the limit must apply, but the catch-up took {time:?}");
    assert_eq!(resyncs(&sites), before);
    assert_eq!([UPSTREAM, DOWNSTREAM].map(|site| sites.count_sent(site, "<body")), [700, 700]);
}

#[test]
fn delivery_status_estimates_the_wait_behind_a_backlog_and_confirms_an_urgent_message() {
    const ADDRESSES: &str = "from='u0@verona.lit/r' to='tea@rooms.verona.lit'";
    let status_of_newest = |sites: &mut Sites| {
        let command = "<command xmlns='http://jabber.org/protocol/commands' node='urn:warren:delivery:0'>\
                       <x xmlns='jabber:x:data' type='submit'/></command>";
        sites.inject(UPSTREAM, &format!("<iq type='set' id='c' {ADDRESSES}>{command}</iq>"));
        sites.run(4 * SECOND);
        std::mem::take(&mut sites.command_result)
    };
    let mut sites = slow_sites(300, 2, &["tea"]);
    settle(&mut sites, 1);
    for number in 1..=100 {
        sites.send(UPSTREAM, "tea", &number.to_string());
        sites.run(SECOND / 2);
    }
    let waiting = status_of_newest(&mut sites);
    let (_, seconds) = waiting.split_once("var='wait'><value>").expect(&waiting);
    let estimate = Duration::from_secs(seconds.split_once('<').unwrap().0.parse().expect(&waiting));
    let estimated_at = sites.now;

    let header = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
    sites.inject(UPSTREAM, &format!("<message type='groupchat' {ADDRESSES}><body>fire</body>{header}</message>"));
    sites.run(15 * SECOND);
    let urgent = status_of_newest(&mut sites);
    assert!(urgent.contains("Stored on 2 of 2") && !has_received(DOWNSTREAM, "100")(&sites), "{urgent}");

    sites.run_until(HOUR, has_received(DOWNSTREAM, "100"));
    let actual = sites.now.saturating_sub(estimated_at);
    assert!(actual / 2 < estimate && estimate < actual * 2, "{estimate:?} instead of {actual:?}");
}
