//! Runs the scenario tests (`.story` files) on in-memory sites, without any I/O. If the environment variable `STORY` is
//! set, only the scenarios whose path contains its value run.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use warren_testkit::memory::{CompactTraffic, CoreHarness};
use warren_testkit::story::user_created::with_user_created_rooms;
use warren_testkit::story::{Harness, Level, Scenario, load, run, run_all};
use warren_xmpp::ns;

#[test]
fn stories_on_the_core() {
    let scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let report = run_all(&scenarios, Level::Core, CoreHarness::new);
    warren_testkit::figure!("{report}");
    report.check(&scenarios);
}

#[test]
fn stories_on_three_nodes_for_each_site() {
    let scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let report = run_all(&scenarios, Level::Core, CoreHarness::with_three_nodes);
    warren_testkit::figure!("{report}");
    report.check(&scenarios);
}

fn stories_with_several_sites() -> Vec<Scenario> {
    let mut scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).expect("valid scenarios");
    scenarios.retain(|scenario| scenario.topology.sites.len() > 1);
    scenarios
}

fn check_over_compact_link(scenarios: &[Scenario]) {
    let traffic = Rc::<RefCell<CompactTraffic>>::default();
    let report = run_all(scenarios, Level::Core, |scenario| CoreHarness::with_compact_link(scenario, &traffic));
    let traffic = traffic.take();
    warren_testkit::figure!("{report}; {traffic:?}");
    report.check(scenarios);
    assert!(traffic.stanzas >= 500 && traffic.cuts_inside_frame >= 20, "{traffic:?}");
}

/// Keeps each scenario's profile, so that the encoding also sees the stanzas that a slow profile suppresses.
#[test]
fn stories_in_the_compact_encoding() {
    check_over_compact_link(&stories_with_several_sites());
}

/// Gives all sites a slow profile, but keeps the timers that the scenarios' `time` steps assume.
#[test]
fn stories_over_the_compact_link() {
    let mut scenarios = stories_with_several_sites();
    scenarios.retain(|scenario| !scenario.requires_normal_link);
    for topology in scenarios.iter_mut().map(|scenario| &mut scenario.topology) {
        let domains: Vec<_> = topology.sites.iter().map(|site| site.domain.clone()).collect();
        for peer in topology.sites.iter_mut().flat_map(|site| &mut site.allow_list) {
            peer.config.slow |= domains.contains(&peer.config.domain);
        }
    }
    check_over_compact_link(&scenarios);
}

#[test]
fn message_too_large_for_a_peer_does_not_block_later_messages() {
    check_replacement("maxStanzaBytes:10000", &format!("<body>{}</body>", "x".repeat(10_000)));
}

#[test]
fn message_too_deep_for_a_peer_does_not_block_later_messages() {
    let deep = format!("<body>Deep</body><x xmlns='urn:example:deep'>{}{}</x>", "<x>".repeat(20), "</x>".repeat(20));
    check_replacement("maxStanzaDepth:16", &deep);
}

/// Sends a message with `payload`, and then a short one, to a site whose `limit` the payload exceeds.
fn check_replacement(limit: &str, payload: &str) {
    for mode in ["", "replica=Refuse"] {
        let script = format!(
            "# XEP-0289 5.3: an oversized message
site a rooms.a.example limit={limit}
site b rooms.b.example {mode} uplink ops -> ops@rooms.a.example
room ops@rooms.a.example
allow a <- b slow
allow b <- a slow
unwatched a b
user ann ann@a.example/desk
user bob bob@b.example/desk
ann joins ops@rooms.a.example as Ann
bob joins ops@rooms.b.example as Bob
bob sends
  <message type='groupchat' to='ops@rooms.b.example' id='m1'>{payload}</message>
  <message type='groupchat' to='ops@rooms.b.example' id='m2'><body>Short</body></message>
time 1s
ann receives
  <message type='groupchat' from='ops@rooms.a.example/Bob' id='m1'>
    <body>[Not delivered: this message exceeds the size limit of a federated site.]</body>{{*}}</message>
  <message type='groupchat' from='ops@rooms.a.example/Bob' id='m2'><body>Short</body>{{*}}</message>
swallow"
        );
        let scenario = Scenario::parse(Path::new("xep-0289/oversized.story"), &script).expect("a valid scenario");
        let mut harness = CoreHarness::with_compact_link(&scenario, &Rc::default()).expect("the sites start");
        run(&scenario, &mut harness, Level::Core).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

/// The codec predicts the stanzas that rooms write, so a change to those stanzas can make them much larger.
#[test]
fn real_rooms_stay_within_the_size_budget_of_the_compact_link() {
    const USERS: usize = 20;
    const BODY: &str = "Zq7 xK2 vW9 jP4 bN6 mR1 tY8 cL3 hG5 dF0 sA! uE? oI";
    let sites = [("a", "ops@rooms.a.example"), ("b", "ops@rooms.b.example")];
    let users = || (0..USERS).flat_map(|n| sites.map(|(site, room)| (format!("user{site}{n}"), site, room)));
    let mut script = vec![
        "# XEP-0289 5.3: twenty users on each site\nsite a rooms.a.example\n\
         site b rooms.b.example uplink ops -> ops@rooms.a.example\nroom ops@rooms.a.example\nallow a <- b hf\nallow b <- a hf"
            .to_owned(),
    ];
    script.extend(users().map(|(user, site, _)| format!("user {user} {user}@{site}.example/gajim.K3TZ81QD")));
    script.push("time 1s".to_owned());
    let scenario = Scenario::parse(Path::new("xep-0289/sizes.story"), &script.join("\n")).unwrap();
    let traffic = Rc::<RefCell<CompactTraffic>>::default();
    let mut harness = CoreHarness::with_compact_link(&scenario, &traffic).unwrap();
    let mut send = |user: &str, xml: String| {
        harness.send(user, &xml.parse().unwrap()).unwrap();
        harness.advance(Duration::from_secs(1)).unwrap();
    };

    for (user, _, room) in users() {
        let join = format!("<x xmlns='{}'/>", ns::MUC);
        send(&user, format!("<presence xmlns='jabber:client' to='{room}/The {user}'>{join}</presence>"));
    }
    let joins = traffic.take();
    for (n, (user, _, room)) in (0..3).flat_map(|_| users()).enumerate() {
        let id = format!("{n:08x}-9d41-4c7e-8a55-0305e82c3301");
        let children = format!(
            "<body>{BODY}</body><active xmlns='http://jabber.org/protocol/chatstates'/>\
             <origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>"
        );
        send(
            &user,
            format!("<message xmlns='jabber:client' type='groupchat' to='{room}' id='{id}'>{children}</message>"),
        );
    }
    let chat = traffic.take();
    warren_testkit::figure!("joins: {joins:?}; chat: {chat:?}");
    let messages = 3 * 2 * USERS;
    assert!(joins.stanzas >= 2 * USERS && joins.bytes <= 3000, "{joins:?}");
    assert!(chat.stanzas >= messages && chat.bytes <= messages * (BODY.len() + 41), "{chat:?}");
}

/// Runs the XEP-0045 scenarios in rooms that a client has created and configured.
#[test]
fn stories_in_rooms_that_a_user_has_made() {
    let scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let converted: Vec<_> = scenarios
        .iter()
        .filter(|scenario| scenario.xep == 45)
        .filter_map(|scenario| with_user_created_rooms(scenario).unwrap())
        .collect();
    let report = run_all(&converted, Level::Core, CoreHarness::new);
    warren_testkit::figure!("{report}");
    report.check(&converted);
}
