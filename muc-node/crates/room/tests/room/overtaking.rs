//! Early copies between a hub and two ships, over links that can hold back the ordered stream.

mod acknowledgements;
mod alerts;

use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::{FmucKeyRow, History, LogKind, OutagePolicy, PeerConfig, RoomConfig, Row, Uplink, Vouch};
use warren_room::payload::Payload;
use warren_room::{Input, Site};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{Content, ns};

use crate::harness::{Link, NOW, RoomHarness, Sites, federated, peer, site};

const HUB: usize = 0;
const A: usize = 1;
const B: usize = 2;
/// More than the two pages that a catch-up has in transit.
const BACKLOG: usize = 150;
const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";

fn address(at: usize) -> String {
    format!("ops@rooms.s{at}.lit")
}

fn user(at: usize) -> String {
    format!("user@s{at}.lit/r")
}

#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
#[derive(Clone, Copy, Default)]
struct Options {
    /// Only the hub has the setting.
    live_first: bool,
    /// Ship B does not negotiate early copies.
    is_b_old: bool,
    is_b_replica: bool,
    /// Ship B has no user at first, so it does not join.
    is_b_empty: bool,
    summarises_presence: bool,
}

fn site_config(options: Options, at: usize, vouch: &Vouch) -> Site {
    let peers = [HUB, A, B].into_iter().filter(|to| (*to == HUB) != (at == HUB)).map(|to| PeerConfig {
        vouch: vouch.clone(),
        slow: true,
        presence_summary: options.summarises_presence,
        live_first: at == HUB && options.live_first,
        ..peer(&format!("rooms.s{to}.lit"), &[])
    });
    Site { home_domains: [format!("s{at}.lit").into()].into(), ..site(&format!("rooms.s{at}.lit"), peers) }
}

impl Sites {
    fn hub_and_ships(options: Options) -> Self {
        let mut fleet = Self::default();
        if options.is_b_old {
            fleet.filters.insert((B, HUB), |xml| Some(xml.replace(" early='urgent'", "")));
        }
        for at in [HUB, A, B] {
            let replica = (at == B && options.is_b_replica).then_some(OutagePolicy::Refuse);
            let uplink = (at != HUB).then(|| Uplink { replica, ..Uplink::to(address(HUB).parse().unwrap()) });
            // Most messages must then be read from the store.
            let config = RoomConfig { history: History { max_messages: 3, max_age: None }, ..federated(uplink) };
            fleet.add(&address(at), config, site_config(options, at, &Vouch::Any));
            if at != B || !options.is_b_empty {
                fleet.act(at, |room| room.join(&user(at), &format!("user{at}")));
            }
        }
        fleet.wait(40);
        fleet
    }

    /// Writes on ship A. The text is also the message's `id`.
    fn write(&mut self, text: &str, extra: &str) {
        let addresses = format!("from='{}' to='{}'", user(A), address(A));
        let xml = format!("<message type='groupchat' id='{text}' {addresses}><body>{text}</body>{extra}</message>");
        self.act(A, |room| room.stanza(&xml));
    }

    fn write_backlog(&mut self, messages: usize) {
        self.links[A] = Link::Congested;
        for n in 0..messages {
            self.write(&format!("old{n}"), "");
        }
    }

    fn retract(&mut self, id: &str) {
        self.write("retraction", &format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT));
    }

    fn correct(&mut self, id: &str, text: &str, extra: &str) {
        self.write(text, &format!("<replace xmlns='{}' id='{id}'/>{extra}", ns::CORRECT));
    }

    /// Restarts a site, and waits for its second attempt to connect, because the harness drops the first.
    fn restart(&mut self, at: usize) {
        self.offline.clear();
        self.in_transit.retain(|it| it.from != at && it.to != Some(at));
        self.rooms[at].restart();
        self.act(at, RoomHarness::complete_reads);
        self.wait(12);
    }

    fn drain(&mut self) {
        self.links[A] = Link::Clear;
        self.wait(120);
    }

    /// The texts of the users' messages in a site's log.
    fn texts(&self, at: usize) -> Vec<String> {
        let rows = self.rooms[at].log().into_iter().filter(|row| row.kind == LogKind::Message && !row.nick.is_empty());
        rows.filter_map(|row| {
            let Payload::Message(message) = Payload::decode(&row.payload)? else { return None };
            Some(Content::parse(&message.content).ok()?.find("body", ns::CLIENT)?.text())
        })
        .collect()
    }

    fn count_received(&self, at: usize, text: &str) -> usize {
        self.received[at].iter().filter(|xml| xml.contains(text)).count()
    }

    /// Checks that a site has logged `early`, and then ship A's other messages in their order.
    #[track_caller]
    fn assert_complete(&self, at: usize, early: &[&str]) {
        let rest = self.texts(A).into_iter().filter(|text| !early.contains(&text.as_str()));
        assert_eq!(self.texts(at), early.iter().map(ToString::to_string).chain(rest).collect::<Vec<_>>());
    }
}

/// Ship A writes a backlog during an outage, followed by `last`. It then restarts, and connects over a congested link.
fn after_outage(options: Options, last: impl FnOnce(&mut Sites)) -> Sites {
    let mut fleet = Sites::hub_and_ships(options);
    fleet.offline.insert(A);
    fleet.write_backlog(BACKLOG);
    last(&mut fleet);
    fleet.restart(A);
    fleet
}

#[test]
fn urgent_message_of_an_outage_goes_first_on_both_links_and_its_text_travels_once() {
    let mut fleet = after_outage(Options::default(), |fleet| {
        fleet.write("mayday", URGENT);
        for text in ["a", "b", "c", "d"] {
            fleet.write(text, "");
        }
    });
    fleet.write("ordinary", "");
    assert_eq!(fleet.texts(B), ["mayday"]);
    fleet.drain();
    fleet.act(HUB, |room| room.handle(Input::Tick));
    for at in [HUB, B] {
        fleet.assert_complete(at, &["mayday"]);
        assert_eq!(fleet.count_received(at, "<body>mayday"), 1);
        assert!(!fleet.rooms[at].record_keys().iter().any(|key| key.starts_with("early ")));
    }
}

#[test]
fn nothing_goes_early_on_an_idle_link() {
    let mut fleet = Sites::hub_and_ships(Options { live_first: true, ..Options::default() });
    fleet.write("mayday", URGENT);
    for n in 0..BACKLOG {
        fleet.write(&format!("chat{n}"), "");
    }
    fleet.assert_complete(B, &[]);
    assert_eq!([HUB, B].map(|at| fleet.count_received(at, "<early")), [0, 0]);
}

#[test]
fn live_first_of_either_site_lets_new_messages_pass_a_backlog_that_is_marked_late() {
    let mut fleet = after_outage(Options { live_first: true, ..Options::default() }, |_| {});
    fleet.write("one", "");
    fleet.write("reaction", &format!("<reactions xmlns='{}' id='x'/>", ns::REACTIONS));
    fleet.write("two", "");
    assert_eq!(fleet.texts(B), ["one", "two"]);
    fleet.drain();
    fleet.assert_complete(B, &["one", "two"]);
    let is_late = |text| fleet.received[B].iter().any(|xml| xml.contains(text) && xml.contains(ns::DELAY));
    assert!(is_late("<body>old149") && !is_late("<body>one"));
}

#[test]
fn flood_of_live_messages_queues_only_a_window_of_early_copies() {
    let mut fleet = after_outage(Options { live_first: true, ..Options::default() }, |_| {});
    for n in 0..100 {
        fleet.queue(A, |room| room.send_message(&user(A), &format!("<body>flood{n}</body>")));
    }
    assert_eq!(fleet.in_transit.iter().filter(|it| it.from == A && it.class == PeerClass::Live).count(), 4);
    fleet.wait(1);
    assert_eq!(fleet.texts(HUB), ["flood0", "flood1", "flood2", "flood3", "flood99"]);
    fleet.drain();
    let [mut sent, mut logged] = [A, B].map(|at| fleet.texts(at));
    sent.sort();
    logged.sort();
    assert_eq!(logged, sent);
}

#[test]
fn peer_without_the_extension_gets_the_order_of_the_origin() {
    for cut in [None, Some(B)] {
        let options = Options { is_b_old: true, ..Options::default() };
        let mut fleet = after_outage(options, |fleet| fleet.write("mayday", URGENT));
        fleet.write("last", "");
        assert_eq!(fleet.texts(HUB), ["mayday"]);
        assert!(fleet.rooms[HUB].record_keys().iter().any(|key| key.starts_with("early ")));
        fleet.offline.extend(cut);
        fleet.drain();
        fleet.restart(HUB);
        fleet.drain();
        fleet.assert_complete(B, &[]);
        assert_eq!(fleet.count_received(B, "<early"), 0);
    }
}

#[test]
fn replica_keeps_the_order_of_its_primary() {
    let options = Options { is_b_replica: true, ..Options::default() };
    let mut fleet = after_outage(options, |fleet| fleet.write("mayday", URGENT));
    fleet.restart(HUB);
    fleet.drain();
    fleet.assert_complete(HUB, &[]);
    fleet.assert_complete(B, &[]);
}

#[test]
fn replica_that_joins_after_an_overtaking_gets_the_order_of_its_primary() {
    for joins_before_turn in [true, false] {
        let mut fleet = Sites::hub_and_ships(Options { is_b_replica: true, is_b_empty: true, ..Options::default() });
        fleet.write_backlog(2);
        fleet.write("mayday", URGENT);
        if !joins_before_turn {
            fleet.drain();
        }
        fleet.act(B, |room| room.join(&user(B), "user2"));
        fleet.wait(40);
        fleet.drain();
        fleet.assert_complete(HUB, &["mayday"]);
        fleet.assert_complete(B, &["mayday"]);
    }
}

#[test]
fn record_of_an_early_copy_outlives_restarts_retention_and_the_recent_ids() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    fleet.act(B, |room| room.leave(&user(B), "user2"));
    fleet.write_backlog(BACKLOG);
    fleet.write("mayday", URGENT);
    assert_eq!(fleet.texts(HUB), ["mayday"]);
    let position = fleet.rooms[HUB].room.head();
    fleet.rooms[HUB].trim_log(position);
    let origin: jid::BareJid = address(B).parse().unwrap();
    let key = |n: usize| FmucKeyRow {
        origin: origin.clone(),
        id: n.to_string().into(),
        digest: 0,
        seq: position,
        at: NOW.wall,
    };
    fleet.rooms[HUB].commit((0..MAX_FOREIGN_IDS).map(key).map(Row::FmucKey).collect());
    fleet.restart(HUB);
    fleet.restart(A);
    fleet.drain();
    assert_eq!(fleet.texts(HUB), fleet.texts(A).split_last().unwrap().1);
}

#[test]
fn urgent_message_that_is_retracted_during_the_outage_is_never_sent() {
    let mut fleet = after_outage(Options::default(), |fleet| {
        fleet.write("mayday", URGENT);
        fleet.retract("mayday");
    });
    fleet.drain();
    fleet.assert_complete(B, &[]);
    assert_eq!(fleet.count_received(HUB, "<body>mayday"), 0);
}

#[test]
fn retraction_follows_an_early_copy_at_once() {
    let options = Options { is_b_old: true, ..Options::default() };
    let mut fleet = after_outage(options, |fleet| fleet.write("mayday", URGENT));
    fleet.retract("mayday");
    assert_eq!(fleet.texts(HUB), ["retraction"]);
    fleet.drain();
    fleet.assert_complete(B, &[]);
    assert_eq!(fleet.count_received(B, "<body>mayday"), 0);
}

#[test]
fn early_copy_that_arrives_after_its_retraction_is_refused() {
    let mut fleet = after_outage(Options::default(), |_| {});
    let retract = format!("<retract xmlns='{}' id='1'/>", ns::RETRACT);
    for children in [format!("<body>mayday</body>{URGENT}"), retract] {
        fleet.queue(A, |room| room.send_message(&user(A), &children));
    }
    fleet.links[A] = Link::OrderedOnly;
    fleet.wait(5);
    fleet.drain();
    assert_eq!(fleet.count_received(HUB, "<body>mayday"), 1);
    fleet.assert_complete(HUB, &[]);
}

/// A guest of ship A sends an urgent message behind a backlog. Its early copy is still on the link.
fn with_urgent_guest(options: Options) -> Sites {
    let mut fleet = after_outage(options, |_| {});
    fleet.act(A, |room| room.join("guest@s1.lit/r", "guest"));
    fleet.queue(A, |room| room.send_message("guest@s1.lit/r", &format!("<body>mayday</body>{URGENT}")));
    fleet
}

#[test]
fn erasure_covers_an_early_copy_that_arrives_before_or_after_it() {
    for link in [Link::Congested, Link::OrderedOnly] {
        let mut fleet = with_urgent_guest(Options::default());
        fleet.queue(A, |room| room.erase_user("guest@s1.lit"));
        fleet.links[A] = link;
        fleet.wait(5);
        assert_eq!(fleet.texts(B) == ["mayday"], link == Link::Congested);
        fleet.drain();
        fleet.act(HUB, |room| room.handle(Input::Tick));
        assert_eq!(fleet.count_received(HUB, "<body>mayday"), 1);
        for at in [HUB, B] {
            assert_eq!(fleet.texts(at).len(), BACKLOG);
            assert!(!fleet.rooms[at].record_keys().iter().any(|key| key.starts_with("early ")));
        }
    }
}

#[test]
fn early_copy_that_the_hub_has_erased_does_not_return_at_its_turn() {
    let mut fleet = with_urgent_guest(Options { is_b_old: true, ..Options::default() });
    fleet.wait(1);
    assert_eq!(fleet.texts(HUB), ["mayday"]);
    fleet.act(HUB, |room| room.erase_user("guest@s1.lit"));
    // The ship forgets the receipt, and sends the text again.
    fleet.restart(A);
    fleet.drain();
    assert!(fleet.count_received(HUB, "<body>mayday") > 1);
    assert_eq!([HUB, B].map(|at| fleet.texts(at).len()), [BACKLOG; 2]);
}

#[test]
fn correction_overtakes_only_behind_every_earlier_version() {
    let mut fleet = after_outage(Options::default(), |fleet| {
        fleet.correct("old149", "of-backlog", URGENT);
        fleet.write("v1", URGENT);
        fleet.correct("v1", "v2", URGENT);
        fleet.correct("v1", "v3", "");
    });
    fleet.correct("v1", "v4", URGENT);
    fleet.drain();
    fleet.assert_complete(B, &["v1", "v2"]);
}

#[test]
fn early_copy_does_not_make_its_author_an_occupant() {
    let fleet = after_outage(Options::default(), |fleet| {
        fleet.act(A, |room| room.join("guest@s1.lit/r", "guest"));
        fleet.act(A, |room| room.send_message("guest@s1.lit/r", &format!("<body>mayday</body>{URGENT}")));
        fleet.act(A, |room| room.leave("guest@s1.lit/r", "guest"));
    });
    assert_eq!(fleet.texts(B), ["mayday"]);
    assert!(fleet.rooms.iter().all(|it| it.room.roster().iter().all(|(nick, ..)| nick != "guest")));
}

#[test]
fn summarised_presence_lists_the_author_of_an_early_copy_at_its_turn() {
    let mut fleet = Sites::hub_and_ships(Options { summarises_presence: true, ..Options::default() });
    let is_listed = |fleet: &Sites| fleet.rooms[B].room.roster().iter().any(|(nick, ..)| nick == "guest");
    fleet.act(A, |room| room.join("guest@s1.lit/r", "guest"));
    fleet.write_backlog(1);
    fleet.act(A, |room| room.send_message("guest@s1.lit/r", &format!("<body>mayday</body>{URGENT}")));
    assert_eq!(fleet.texts(B), ["mayday"]);
    assert!(!is_listed(&fleet));
    fleet.drain();
    assert!(is_listed(&fleet));
}

#[test]
fn early_copy_of_an_unvouched_author_is_refused_and_held_at_its_turn() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    let vouch = |fleet: &mut Sites, vouch: Vouch| fleet.set_site(HUB, site_config(Options::default(), HUB, &vouch));
    vouch(&mut fleet, Vouch::Domains(["s1.lit".into(), "s2.lit".into()].into()));
    fleet.act(A, |room| room.join("guest@other.lit/r", "guest"));
    fleet.write_backlog(5);
    fleet.act(A, |room| room.send_message("guest@other.lit/r", &format!("<body>mayday</body>{URGENT}")));
    assert_eq!(fleet.count_received(A, "type='refused'"), 1);
    assert!(!fleet.rooms[HUB].log_contains("mayday"));
    fleet.drain();
    vouch(&mut fleet, Vouch::Any);
    fleet.assert_complete(HUB, &[]);
}
