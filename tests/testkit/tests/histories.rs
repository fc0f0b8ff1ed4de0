//! A property test of a federated room with 50 users on two sites. After a random sequence of actions, every client's
//! view must match the room's state, and the archive must hold exactly the delivered messages.

#![allow(clippy::unwrap_used)] // Clippy exempts only `#[test]` functions, not their helpers.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use minidom::Element;
use proptest::prelude::*;
use warren_testkit::memory::CoreHarness;
use warren_testkit::peers::user::has_status;
use warren_testkit::peers::{body_of, element, notice_type};
use warren_testkit::story::{Harness, ObservationPoint, Scenario, Until};

const USER_COUNT: usize = 50;
/// The room JID and user domain of each site. Even-numbered users belong to the first site, and odd-numbered users to
/// the second. The first user of each site owns that site's room and never leaves.
const SITES: [(&str, &str); 2] =
    [("rabbithole@rooms.wonderland.lit", "wonderland.lit"), ("elsinore@talk.denmark.lit", "denmark.lit")];
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
/// The time between two actions, which is long enough to stay below all rate limits.
const ACTION_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
enum Step {
    Join {
        nick: usize,
    },
    Leave,
    SendMessage,
    Away,
    /// The room's owner kicks the user. In the next two variants, the owner changes the user's role or affiliation.
    Kick,
    Role(&'static str),
    Affiliation(&'static str),
}

fn step() -> impl Strategy<Value = (usize, Step)> {
    let kind = prop_oneof![
        6 => (0..USER_COUNT).prop_map(|nick| Step::Join { nick }),
        2 => Just(Step::Leave),
        6 => Just(Step::SendMessage),
        1 => Just(Step::Away),
        1 => Just(Step::Kick),
        1 => prop::sample::select(vec!["visitor", "participant", "moderator"]).prop_map(Step::Role),
        1 => prop::sample::select(vec!["none", "member", "admin"]).prop_map(Step::Affiliation),
    ];
    (SITES.len()..USER_COUNT, kind)
}

/// A client's view of the room, built from the stanzas that it received.
#[derive(Clone, Debug, Default, PartialEq)]
struct ClientView {
    nick: Option<String>,
    /// The role and affiliation of each occupant, by nickname.
    occupants: BTreeMap<String, (String, String)>,
    messages: Vec<String>,
}

impl ClientView {
    fn receive(&mut self, stanza: &Element) {
        if notice_type(stanza).is_some() {
            return;
        }
        if let Some(text) = body_of(stanza) {
            return self.messages.push(text);
        }
        let Some((_, nick)) = stanza.attr("from").and_then(|from| from.split_once('/')) else { return };
        let is_self = has_status(stanza, "110");
        match (stanza.name(), stanza.attr("type")) {
            ("presence", Some("unavailable")) => {
                self.occupants.remove(nick);
                if is_self && !has_status(stanza, "303") {
                    self.nick = None;
                    self.occupants.clear();
                }
            }
            ("presence", None) => {
                let item =
                    stanza.get_child("x", MUC_USER).and_then(|x| x.get_child("item", MUC_USER)).expect("an item");
                let attribute = |name| item.attr(name).unwrap_or_default().to_owned();
                self.occupants.insert(nick.to_owned(), (attribute("role"), attribute("affiliation")));
                if is_self {
                    self.nick = Some(nick.to_owned());
                }
            }
            _ => {}
        }
    }
}

struct World {
    harness: CoreHarness,
    views: BTreeMap<String, ClientView>,
    messages_sent: usize,
}

fn name(user: usize) -> String {
    format!("user{user}")
}

fn room(user: usize) -> &'static str {
    SITES[user % 2].0
}

impl World {
    fn new() -> Self {
        let mut text = String::from(
            "# XEP-0045 7: random histories\nsite wonderland rooms.wonderland.lit\n\
             site denmark talk.denmark.lit uplink elsinore -> rabbithole@rooms.wonderland.lit\n\
             room rabbithole@rooms.wonderland.lit owner=user0@wonderland.lit\n\
             room elsinore@talk.denmark.lit owner=user1@denmark.lit uplink=rabbithole@rooms.wonderland.lit\n",
        );
        // The two extra users join only for the final check.
        for user in 0..USER_COUNT + 2 {
            let _ = writeln!(text, "user {0} {0}@{1}/client", name(user), SITES[user % 2].1);
        }
        text += "time 1s\n"; // The parser requires at least one step.
        let scenario = Scenario::parse(Path::new("xep-0045/histories.story"), &text).unwrap();
        let mut world =
            Self { harness: CoreHarness::new(&scenario).unwrap(), views: BTreeMap::new(), messages_sent: 0 };
        world.join(0, "Alice");
        world.join(1, "Hamlet");
        world
    }

    fn send(&mut self, user: usize, stanza: &str) -> Vec<Element> {
        self.harness.advance(ACTION_INTERVAL).unwrap();
        self.harness.send(&name(user), &element(stanza).unwrap()).unwrap();
        let mut received = Vec::new();
        for observation in self.harness.collect(Until::Quiet).unwrap() {
            let ObservationPoint::User(recipient) = observation.point else { continue };
            self.views.entry(recipient.clone()).or_default().receive(&observation.stanza);
            if recipient == name(user) {
                received.push(observation.stanza);
            }
        }
        received
    }

    fn nick(&self, user: usize) -> Option<String> {
        self.views.get(&name(user))?.nick.clone()
    }

    /// Joins the room, or changes the nickname if the user is already an occupant.
    fn join(&mut self, user: usize, nick: &str) {
        let muc = if self.nick(user).is_none() { "<x xmlns='http://jabber.org/protocol/muc'/>" } else { "" };
        self.send(user, &format!("<presence to='{}/{nick}'>{muc}</presence>", room(user)));
    }

    fn perform(&mut self, user: usize, step: Step) {
        let (room, nick) = (room(user), self.nick(user));
        let owner = user % 2;
        let mut change = |item: String| {
            let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query>");
            self.send(owner, &format!("<iq type='set' id='i' to='{room}'>{query}</iq>"));
        };
        match (step, nick) {
            (Step::Join { nick }, _) => self.join(user, &format!("nick{nick}")),
            (Step::Affiliation(affiliation), _) => {
                change(format!("jid='{}@{}' affiliation='{affiliation}'", name(user), SITES[owner].1));
            }
            (_, None) => {}
            (Step::Leave, Some(nick)) => {
                drop(self.send(user, &format!("<presence type='unavailable' to='{room}/{nick}'/>")));
            }
            (Step::Away, Some(nick)) => {
                drop(self.send(user, &format!("<presence to='{room}/{nick}'><show>away</show></presence>")));
            }
            (Step::SendMessage, Some(_)) => {
                self.messages_sent += 1;
                let text = format!("message {}", self.messages_sent);
                self.send(user, &format!("<message type='groupchat' to='{room}'><body>{text}</body></message>"));
            }
            (Step::Kick, Some(nick)) => change(format!("nick='{nick}' role='none'")),
            (Step::Role(role), Some(nick)) => change(format!("nick='{nick}' role='{role}'")),
        }
    }

    /// Pages through the whole archive, oldest first, and returns the message bodies.
    fn archive(&mut self, user: usize) -> Vec<String> {
        let (mut texts, mut after) = (Vec::new(), String::new());
        loop {
            let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>50</max>{after}</set>");
            let query =
                format!("<iq type='set' id='a' to='{}'><query xmlns='urn:xmpp:mam:2'>{set}</query></iq>", room(user));
            let page = self.send(user, &query);
            let results = page.iter().filter_map(|stanza| stanza.get_child("result", "urn:xmpp:mam:2"));
            let mut last = None;
            for result in results {
                let forwarded = result.get_child("forwarded", "urn:xmpp:forward:0").unwrap();
                let message = forwarded.get_child("message", "jabber:client").unwrap();
                texts.extend(body_of(message).filter(|_| notice_type(message).is_none()));
                last = result.attr("id");
            }
            let Some(last) = last else { return texts };
            after = format!("<after>{last}</after>");
        }
    }

    fn check(&mut self) {
        for site in 0..SITES.len() {
            let owner = self.views[&name(site)].clone();
            for user in (site..USER_COUNT).step_by(2) {
                let Some(view) = self.views.get(&name(user)).filter(|view| view.nick.is_some()) else {
                    continue;
                };
                assert_eq!(view.occupants, owner.occupants, "{} and the owner of {}", name(user), room(site));
            }
            let newcomer = USER_COUNT + site;
            self.join(newcomer, "newcomer");
            assert_eq!(
                self.views[&name(newcomer)].occupants,
                self.views[&name(site)].occupants,
                "a new occupant's view of {}",
                room(site)
            );
            self.send(newcomer, &format!("<presence type='unavailable' to='{}/newcomer'/>", room(site)));
            assert_eq!(self.archive(newcomer), owner.messages, "the archive of {}", room(site));
        }
        let nicks = |site: usize| self.views[&name(site)].occupants.keys().collect::<Vec<_>>();
        assert_eq!(nicks(0), nicks(1), "the occupants of both sites");
        assert_eq!(self.views[&name(0)].messages, self.views[&name(1)].messages, "the messages of both sites");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, max_shrink_iters: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn client_views_and_archives_match_the_room(steps in prop::collection::vec(step(), 50..400)) {
        let mut world = World::new();
        for (user, step) in steps {
            world.perform(user, step);
        }
        world.check();
    }
}
