//! A conversation and an erasure on a chain of two ships and their hub, with lost stanzas and restarts.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use jid::BareJid;
use warren_model::files::{Blob, FileId, FileQuery, Manifest, Variant};
use warren_model::{FilesConfig, Generation, PeerConfig, Query, QueryResult, RecordRow, Recovery, Secret, Vouch};
use warren_room::command::{EraseStep, Response};
use warren_room::conversation::{self, Arrival, Verdict};
use warren_room::{Input, NewRoom, Site, authorize_creation};
use warren_xmpp::{Stanza, ns, result_reply};

use crate::harness::{Effects, NOW, RoomHarness, Sites, declared, peer, site};

const A: usize = 0;
const B: usize = 1;
const HUB: usize = 2;
/// A ship that is not on the route.
const C: usize = 3;
const DOMAINS: [&str; 4] = ["a.lit", "b.lit", "hub.lit", "c.lit"];

fn user(ship: usize) -> BareJid {
    format!("user@{}", DOMAINS[ship]).parse().unwrap()
}

fn address(at: usize) -> &'static BareJid {
    static ADDRESSES: LazyLock<[BareJid; 4]> = LazyLock::new(|| {
        DOMAINS.map(|domain| conversation::addresses([&user(A), &user(B)], &format!("rooms.{domain}")).next().unwrap())
    });
    &ADDRESSES[at]
}

fn config_of(at: usize) -> Site {
    let link =
        |to: usize| PeerConfig { shares_user_rooms: true, ..peer(address(to).domain().as_str(), &[DOMAINS[to]]) };
    let peers =
        if at == HUB { [A, B, C].map(link).into() } else { vec![PeerConfig { vouch: Vouch::Any, ..link(HUB) }] };
    Site {
        home_domains: [DOMAINS[at].into()].into(),
        direct_domain: Some(DOMAINS[at].into()),
        ..site(address(at).domain().as_str(), peers)
    }
}

/// Adds the parts of a node that a conversation needs: the accounts, and the creation of a copy on demand.
#[derive(Default)]
struct Chain {
    /// The copies in the order of their creation, so [`A`], [`B`] and [`HUB`] are not their indices.
    sites: Sites,
    elapsed: Duration,
    /// Every stanza that a room has sent to another room or to an account.
    sent: Vec<String>,
    /// The messages that the accounts were asked to send in a new conversation.
    resent: Vec<Stanza>,
    /// The index in `sent` of the stanza that is lost.
    lost: Option<usize>,
    /// Whether the recipient of the lost stanza also restarts.
    restarts: bool,
    /// The site that gets no stanzas.
    offline: Option<usize>,
    /// Whether the accounts refuse messages.
    is_blocking: bool,
}

impl Chain {
    fn position(&self, at: usize) -> Option<usize> {
        self.sites.position(address(at).as_str())
    }

    fn copy(&mut self, at: usize) -> &mut RoomHarness {
        let position = self.position(at).unwrap();
        &mut self.sites.rooms[position]
    }

    fn queue(&mut self, at: usize, input: impl FnOnce(&mut RoomHarness) -> Effects) {
        self.sites.queue(self.position(at).unwrap(), input);
    }

    fn deliver(&mut self, at: usize, stanza: Stanza) {
        if self.position(at).is_none() {
            let site = config_of(at);
            let Ok(by) = authorize_creation(&stanza, &site) else {
                if let Some(refusal) = conversation::refusal_without_copy(&stanza, &site) {
                    self.route(&refusal);
                }
                return;
            };
            let room = declared(address(at).as_str(), conversation::initial_config(address(at), by, &site, NOW));
            self.sites.create(NewRoom { uid: String::new(), generation: Generation(0), ..room }, site, NOW);
            let now = NOW.mono + self.elapsed;
            self.copy(at).skip_to(now);
        }
        self.queue(at, |room| room.handle(Input::Stanza(Arc::new(stanza))));
    }

    /// Passes a stanza to a copy or an account. The accounts accept everything, unless they block.
    fn route(&mut self, xml: &[u8]) {
        let mut stanza = Stanza::parse(xml).unwrap();
        let is_lost = self.lost == Some(self.sent.len());
        self.sent.push(String::from_utf8_lossy(&stanza.to_bytes()).into_owned());
        let to = stanza.head.to.as_ref().unwrap();
        let at = DOMAINS.iter().position(|domain| to.domain().trim_start_matches("rooms.") == *domain).unwrap();
        let resent = conversation::message_to_resend(&stanza, address(at).domain().as_str());
        assert_eq!(conversation::message_to_resend(&stanza, "rooms.elsewhere.lit"), None);
        if Arrival::parse(&stanza).is_some() || resent.is_some() {
            self.resent.extend(resent);
            let verdict = if self.is_blocking { Verdict::Refused } else { Verdict::Accepted };
            let reply = result_reply(&stanza.head, Some(verdict.to_element()));
            stanza = Stanza::parse(&reply.unwrap()).unwrap();
        }
        if !is_lost && self.offline != Some(at) {
            self.deliver(at, stanza);
        } else if self.restarts && self.position(at).is_some() {
            self.copy(at).restart();
        }
    }

    /// Delivers stanzas and runs the timers for five minutes.
    fn settle(&mut self) {
        const STEP: Duration = Duration::from_secs(2);
        for _ in 0..150 {
            while let Some(stanza) = self.sites.in_transit.pop_front() {
                self.route(stanza.xml.as_bytes());
            }
            self.elapsed += STEP;
            for position in 0..self.sites.rooms.len() {
                self.sites.queue(position, |room| room.advance(STEP));
            }
        }
    }

    fn write(&mut self, ship: usize, body: &str) {
        let session = user(ship).with_resource_str("phone").unwrap();
        self.deliver(ship, conversation::creation_request(&session, address(ship), &user(1 - ship)));
        self.queue(ship, |room| room.send_message(session.as_str(), &format!("<body>{body}</body>")));
    }

    fn erase(&mut self, ship: usize) {
        let mut step = EraseStep::first(user(ship));
        while let Response::Erasing(next) = self.copy(ship).erase(step) {
            step = *next;
        }
    }

    /// The number of log entries with `text` on each site of the route.
    fn count(&mut self, text: &str) -> [usize; 3] {
        [A, B, HUB].map(|at| {
            self.copy(at).log().iter().filter(|row| String::from_utf8_lossy(&row.payload).contains(text)).count()
        })
    }

    /// Sends a control stanza to the hub. Returns what the rooms have sent as a result.
    fn send_to_hub(&mut self, from: usize, children: &str) -> String {
        let fmuc = format!("<fmuc xmlns='{}'>{children}</fmuc>", ns::FMUC);
        let xml = format!("<presence from='{}' to='{}'>{fmuc}</presence>", address(from), address(HUB));
        self.sent.clear();
        self.deliver(HUB, Stanza::parse(xml.as_bytes()).unwrap());
        self.settle();
        self.sent.concat()
    }

    fn after_exchange() -> Self {
        let mut chain = Self::default();
        chain.write(A, "question");
        chain.write(B, "answer");
        chain.settle();
        chain
    }
}

#[test]
fn conversation_and_erasure_survive_the_loss_of_any_stanza_and_a_restart() {
    for (writers, restarts) in [(&[A][..], true), (&[B], true), (&[A, B], false), (&[B, A], true)] {
        for lost in 0.. {
            let mut chain = Chain { lost: Some(lost), restarts, ..Chain::default() };
            for &ship in writers {
                chain.write(ship, "secret");
            }
            chain.settle();
            assert_eq!(chain.count("secret"), [writers.len(); 3], "lost {lost} of {:#?}", chain.sent);
            chain.erase(writers[0]);
            chain.settle();
            assert_eq!(chain.count("secret"), [writers.len() - 1; 3], "lost {lost} of {:#?}", chain.sent);
            let report = format!("confirmed='rooms.{} rooms.hub.lit'", DOMAINS[1 - writers[0]]);
            assert!(chain.sent.concat().contains(&report), "lost {lost} of {:#?}", chain.sent);
            for at in [A, B, HUB] {
                assert!(!chain.copy(at).record_keys().contains(&RecordRow::AWAKE.into()), "lost {lost}, site {at}");
            }
            if lost >= chain.sent.len() {
                break;
            }
        }
    }
}

#[test]
fn first_connection_and_erasure_cover_more_than_the_join_history() {
    for ship in [A, B] {
        let mut chain = Chain::default();
        (0..300).for_each(|n| chain.write(ship, &format!("secret {n}")));
        chain.settle();
        assert_eq!(chain.count("secret"), [300; 3]);
        chain.erase(ship);
        chain.settle();
        assert_eq!(chain.count("secret"), [0; 3]);
    }
}

#[test]
fn copy_that_is_created_again_gets_no_earlier_message_and_hands_back_its_own() {
    for ship in [A, B] {
        let mut chain = Chain::after_exchange();
        chain.sites.rooms.retain(|copy| copy.room.jid() != address(ship));
        chain.write(ship, "anew");
        chain.settle();
        assert_eq!(["question", "answer"].map(|body| chain.count(body)[ship]), [0, 0]);
        assert_eq!(["question", "answer"].map(|body| chain.count(body)[1 - ship]), [1, 1]);
        assert_eq!(chain.count("has ended")[1 - ship], 1);
        assert_eq!(["anew", "continues as a new one", "has ended"].map(|text| chain.count(text)[ship]), [1, 1, 0]);
        let [resent] = &chain.resent[..] else { panic!("{:?}", chain.resent) };
        assert_eq!(resent.head.to, Some(user(1 - ship).into()));
        assert_eq!(resent.content.find("body", ns::CLIENT).unwrap().text(), "anew");
    }
}

#[test]
fn conversation_continues_if_its_user_writes_first_during_a_recovery() {
    for (ship, earlier) in [(A, "answer"), (B, "question")] {
        let mut chain = Chain::after_exchange();
        chain.sites.rooms.retain(|copy| copy.room.jid() != address(ship));
        chain.write(ship, "anew");
        let site = Site { recovery: Some(Recovery::default()), ..config_of(ship) };
        chain.queue(ship, |room| room.handle(Input::Site(site.into())));
        chain.settle();
        let counts = [earlier, "anew", "has ended"].map(|text| chain.count(text));
        assert_eq!(counts, [[1; 3], [1; 3], [0; 3]], "{ship}: {:#?}", chain.sent);
        assert!(chain.resent.is_empty());
    }
}

#[test]
fn rebuilt_hub_gets_and_delivers_every_message_except_refused_ones() {
    for (ship, has_connected) in [(A, false), (A, true), (B, false), (B, true)] {
        let mut chain = if has_connected { Chain::after_exchange() } else { Chain::default() };
        if has_connected {
            chain.is_blocking = true;
            chain.write(ship, "unwanted");
            chain.settle();
            chain.is_blocking = false;
        }
        chain.offline = Some(1 - ship);
        (0..60).for_each(|n| chain.write(ship, &format!("stranded {n}")));
        chain.settle();
        chain.offline = None;
        chain.sites.rooms.retain(|copy| copy.room.jid() != address(HUB));
        chain.write(ship, "anew");
        chain.settle();
        let earlier = [usize::from(has_connected); 3];
        let counts = ["question", "answer", "stranded", "anew", "has ended"].map(|text| chain.count(text));
        assert_eq!(counts, [earlier, earlier, [60; 3], [1; 3], [0; 3]], "{ship} {has_connected}");
        assert_eq!(chain.count("unwanted")[1 - ship], 0);
    }
}

#[test]
fn rebuilt_ship_behind_a_rebuilt_hub_inherits_nothing_without_a_recovery() {
    for (ship, first) in [(A, A), (A, B), (B, A), (B, B)] {
        let mut chain = Chain::after_exchange();
        chain.sites.rooms.retain(|copy| copy.room.jid() == address(1 - ship));
        for writer in [first, 1 - first] {
            chain.write(writer, if writer == ship { "anew" } else { "secret" });
            chain.settle();
        }
        assert_eq!(["question", "answer", "secret"].map(|body| chain.count(body)[ship]), [0; 3]);
        assert_eq!(chain.count("has ended")[1 - ship], 1, "{ship} {first}");
        let resent: Vec<_> =
            chain.resent.iter().map(|it| it.content.find("body", ns::CLIENT).unwrap().text()).collect();
        assert_eq!(resent, ["anew"], "{ship} {first}");
    }
}

#[test]
fn conversation_pauses_while_a_link_does_not_share_user_rooms() {
    for ship in [A, B] {
        let mut chain = Chain::after_exchange();
        let mut closed = config_of(HUB);
        closed.peers.get_mut(address(ship).domain().as_str()).unwrap().shares_user_rooms = false;
        for (config, arrived) in [(closed, 0), (config_of(HUB), 2)] {
            chain.queue(HUB, |room| room.handle(Input::Site(config.into())));
            chain.write(ship, "outward");
            chain.write(1 - ship, "inward");
            chain.settle();
            assert_eq!([chain.count("outward")[1 - ship], chain.count("inward")[ship]], [arrived; 2]);
        }
        assert_eq!([chain.count("question"), chain.count("answer")], [[1; 3]; 2]);
    }
}

#[test]
fn ship_off_the_route_gets_the_same_refusal_whether_or_not_the_conversation_exists() {
    let join = format!(
        "<peering xmlns='{0}'/><conversation xmlns='{0}' first='user@a.lit' second='user@b.lit' session='1'/>",
        ns::WARREN_FMUC
    );
    let refusal = Chain::default().send_to_hub(C, &join);
    assert!(refusal.contains("closed='true'"), "{refusal}");
    assert_eq!(Chain::after_exchange().send_to_hub(C, &join), refusal);
}

#[test]
fn ship_erases_only_the_earlier_messages_of_its_own_users() {
    let request = |ship| format!("<erase xmlns='{}' jid='{}' until='{}'/>", ns::WARREN_FMUC, user(ship), NOW.wall);
    let mut chain = Chain::after_exchange();
    assert!(chain.send_to_hub(A, &request(B)).contains("failed='rooms.hub.lit'"));
    let mut lenient = config_of(HUB);
    lenient.peers.get_mut("rooms.a.lit").unwrap().vouch = Vouch::Any;
    chain.copy(HUB).handle(Input::Site(lenient.into()));
    assert!(chain.send_to_hub(A, &request(B)).contains("failed='rooms.b.lit rooms.hub.lit'"));
    assert_eq!(chain.count("answer"), [1; 3]);

    chain.write(A, "later");
    chain.settle();
    assert!(chain.send_to_hub(A, &request(A)).contains("confirmed='rooms.b.lit rooms.hub.lit'"));
    assert_eq!([chain.count("question"), chain.count("later")], [[1, 0, 0], [1; 3]]);
}

#[test]
fn erasure_covers_the_messages_from_before_the_clock_was_set_back() {
    let mut chain = Chain::after_exchange();
    chain.write(A, "before");
    chain.settle();
    chain.copy(A).now.wall = NOW.wall;
    chain.write(A, "after");
    chain.settle();
    assert_eq!([chain.count("before"), chain.count("after")], [[1; 3]; 2]);

    chain.copy(A).now.wall = NOW.wall;
    chain.erase(A);
    chain.settle();
    assert!(chain.sent.concat().contains("confirmed='rooms.b.lit rooms.hub.lit'"), "{:#?}", chain.sent);
    assert_eq!([chain.count("before"), chain.count("after")], [[0; 3]; 2]);
}

#[test]
fn erasure_reports_a_suspended_site_and_reaches_it_when_repeated() {
    let mut chain = Chain::after_exchange();
    let mut suspended = config_of(HUB);
    suspended.peers.get_mut("rooms.b.lit").unwrap().suspended = true;
    for (config, report, kept) in
        [(suspended, "failed='rooms.b.lit'", 1), (config_of(HUB), "confirmed='rooms.b.lit", 0)]
    {
        chain.queue(HUB, |room| room.handle(Input::Site(config.into())));
        chain.erase(A);
        chain.settle();
        assert!(chain.sent.concat().contains(report), "{:#?}", chain.sent);
        assert_eq!(chain.count("question"), [0, kept, 0]);
    }
}

#[test]
fn repeated_erasure_covers_what_the_first_one_covered_although_the_clock_was_set_back() {
    let mut chain = Chain::after_exchange();
    chain.write(A, "before");
    chain.settle();
    let mut suspended = config_of(HUB);
    suspended.peers.get_mut("rooms.b.lit").unwrap().suspended = true;
    for (config, kept) in [(suspended, 1), (config_of(HUB), 0)] {
        chain.queue(HUB, |room| room.handle(Input::Site(config.into())));
        chain.erase(A);
        chain.settle();
        assert_eq!(chain.count("before"), [0, kept, 0]);
        chain.copy(A).now.wall = NOW.wall;
        chain.write(A, "after");
    }
}

#[test]
fn file_of_a_member_who_has_not_joined_reaches_the_whole_route() {
    let mut chain = Chain::after_exchange();
    for at in [A, B, HUB] {
        let files = Some(FilesConfig::new(format!("https://{}", DOMAINS[at])));
        chain.queue(at, |room| room.handle(Input::Site(Site { files, ..config_of(at) }.into())));
    }
    chain.settle();
    for (ship, other) in [(A, B), (B, A)] {
        let id = FileId::new(&Secret::default(), [0; 16], &user(ship));
        let manifest = Manifest { name: "plan".into(), original: Blob::of(b"data"), ..Manifest::default() };
        chain.copy(ship).store.upload(id, &user(ship), manifest, &[(Variant::Original, b"data")]);
        chain.write(ship, &format!("https://{}/files/{id}/plan", DOMAINS[ship]));
        chain.settle();
        let found = chain.copy(other).store.run_query(&Query::File(FileQuery::Get(id)));
        assert!(matches!(&found, QueryResult::Files(files) if files[0].is_complete(Variant::Original)), "{found:?}");
    }
}
