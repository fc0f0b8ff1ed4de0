//! Runs a hub and a ship against each other, one step a second.

use std::time::Duration;

use warren_model::{PeerConfig, UnixMs};

use super::*;

const HUB: usize = 0;
const SHIP: usize = 1;
const DOMAINS: [&str; 2] = ["rooms.hq.lit", "rooms.ship.lit"];

struct Pair {
    states: [FleetState; 2],
    views: [View; 2],
    sites: [Site; 2],
    now: Now,
    is_lossy: bool,
}

impl Pair {
    fn new() -> Self {
        let now = Now { mono: Duration::ZERO, wall: UnixMs(1_800_000_000_000) };
        let sites = [HUB, SHIP].map(|side| {
            let peer = PeerConfig { domain: DOMAINS[1 - side].into(), ..PeerConfig::default() };
            Site { domain: DOMAINS[side].into(), peers: [(peer.domain.clone(), peer)].into(), ..Site::default() }
        });
        let mut views =
            [HUB, SHIP].map(|side| View { reachable: [DOMAINS[1 - side].into()].into(), ..View::default() });
        views[HUB].members.insert(DOMAINS[SHIP].into());
        views[SHIP].hubs.insert(DOMAINS[HUB].into());
        views[SHIP].report.release = "1.0.0".into();
        Self { states: [(); 2].map(|()| FleetState::new(Term::default(), now)), views, sites, now, is_lossy: false }
    }

    /// Returns the number of requests.
    fn run(&mut self, seconds: u32) -> usize {
        let mut count = 0;
        for _ in 0..seconds {
            self.now = Now { mono: self.now.mono + Duration::from_secs(1), wall: UnixMs(self.now.wall.0 + 1000) };
            for side in [HUB, SHIP] {
                for (_, request) in self.states[side].poll(&self.views[side], &self.sites[side], self.now) {
                    count += 1;
                    if !self.is_lossy
                        && let Some(reply) = self.states[1 - side].handle(&Stanza::parse(&request).unwrap(), self.now)
                    {
                        assert_eq!(self.states[side].handle(&Stanza::parse(&reply).unwrap(), self.now), None);
                    }
                }
            }
        }
        count
    }

    fn restart(&mut self, side: usize) {
        self.states[side] = FleetState::new(Term::default(), self.now);
    }

    fn set_error(&mut self, code: &str) {
        self.views[SHIP].report.errors = [code.to_owned()].into();
    }

    fn shown(&self) -> Option<&Report> {
        self.states[HUB].reports().next()?.1
    }

    #[track_caller]
    fn assert_current(&self) {
        assert_eq!(self.shown(), Some(&self.views[SHIP].report));
    }
}

#[test]
fn nothing_is_sent_for_a_day_with_outages_while_nothing_changes() {
    let mut pair = Pair::new();
    assert_eq!(pair.run(10), 2);
    let connected = pair.views.clone();
    for _ in 0..24 {
        for view in &mut pair.views {
            view.reachable.clear();
        }
        pair.set_error("OnlyDuringTheOutage");
        assert_eq!(pair.run(600), 0);
        pair.views.clone_from(&connected);
        assert_eq!(pair.run(3000), 0);
    }
    pair.set_error("StoreFull");
    assert_eq!(pair.run(1), 1);
    pair.assert_current();
}

#[test]
fn hub_is_current_after_lost_stanzas_and_a_restart_of_either_side() {
    let mut pair = Pair::new();
    pair.run(10);
    pair.restart(HUB);
    pair.is_lossy = true;
    pair.run(30);
    pair.is_lossy = false;
    assert_eq!(pair.run(100), 1);
    pair.assert_current();

    // The ship restarts with a clock that has gone back.
    pair.now.wall = UnixMs(1);
    pair.restart(SHIP);
    pair.set_error("ClockJumped");
    pair.run(3);
    pair.assert_current();
}

#[test]
fn flapping_problem_is_reported_once_a_minute_and_its_last_state_arrives() {
    let mut pair = Pair::new();
    let mut requests = 0;
    for second in 0..3600 {
        pair.set_error(&format!("Problem{second}"));
        requests += pair.run(1);
    }
    assert!((60..=65).contains(&requests), "{requests}");
    pair.run(60);
    pair.assert_current();
}

#[test]
fn refused_request_is_not_repeated_and_the_exchange_starts_when_the_other_side_takes_part() {
    for side in [HUB, SHIP] {
        let mut pair = Pair::new();
        let view = std::mem::take(&mut pair.views[side]);
        assert_eq!(pair.run(1000), 1);
        assert_eq!(pair.shown(), None);
        pair.views[side] = view;
        pair.run(10);
        pair.assert_current();
    }
}

fn report_from(from: &str, attributes: &str) -> Stanza {
    let head = format!("<iq type='set' id='1' from='{from}' to='{}'>", DOMAINS[HUB]);
    Stanza::parse(format!("{head}<health xmlns='{}' {attributes}/></iq>", ns::WARREN_FMUC).as_bytes()).unwrap()
}

#[test]
fn malformed_report_is_refused_and_a_large_one_is_cut() {
    let mut pair = Pair::new();
    pair.run(10);
    for attributes in ["release='1'", "v='x' release='1'", "v='9999999999999' release='a&quot;b'"] {
        let reply = pair.states[HUB].handle(&report_from(DOMAINS[SHIP], attributes), pair.now).unwrap();
        assert!(String::from_utf8_lossy(&reply).contains("bad-request"), "{attributes}");
        pair.assert_current();
    }
    let codes: Vec<_> = (100..900).map(|n| format!("Code{n}")).collect();
    let attributes = format!("v='9999999999999' release='2' errors='A\u{202e} {} {}'", "A".repeat(33), codes.join(" "));
    pair.states[HUB].handle(&report_from(DOMAINS[SHIP], &attributes), pair.now);
    assert!(pair.shown().unwrap().errors.iter().eq(&codes[..12]));
}

#[test]
fn only_the_service_of_a_peer_takes_part() {
    let pair = Pair::new();
    let senders = [DOMAINS[SHIP], "ops@rooms.ship.lit", "rooms.ship.lit/x", "rooms.other.lit"];
    assert_eq!(senders.map(|from| accepts(&report_from(from, ""), &pair.sites[HUB])), [true, false, false, false]);
}

#[test]
fn change_is_not_delayed_by_the_timers_of_an_earlier_profile() {
    let mut pair = Pair::new();
    let timers = &mut pair.sites[SHIP].peers.get_mut(DOMAINS[HUB]).unwrap().timers;
    let normal = *timers;
    timers.ack_timeout = Duration::from_mins(5);
    pair.run(60);
    pair.sites[SHIP].peers.get_mut(DOMAINS[HUB]).unwrap().timers = normal;
    pair.set_error("StoreFull");
    assert_eq!(pair.run(70), 1);
}
