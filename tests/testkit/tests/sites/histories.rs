//! A property test of a federated room with 50 users on two sites. After a random sequence of actions, every client's
//! view must match the room's state, and the archive must hold exactly the delivered messages.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use warren_model::{Affiliation, FederationConfig, RoomConfig, ServiceConfig, ServiceLimits, Uplink};
use warren_testkit::memory::{Links, Network};
use warren_xmpp::{Content, Kind, PresenceType, Stanza, ns};

const USER_COUNT: usize = 50;
/// The room JID and user domain of each site. Even-numbered users belong to the first site, and odd-numbered users to
/// the second. The first user of each site owns that site's room and never leaves.
const SITES: [(&str, &str); 2] =
    [("rabbithole@rooms.wonderland.lit", "wonderland.lit"), ("elsinore@rooms.denmark.lit", "denmark.lit")];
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

/// The body of a message, unless it is a notice of the room.
fn chat_text(message: &Content) -> Option<String> {
    let body = message.find("body", ns::CLIENT)?;
    (!message.has("notice", ns::WARREN_FMUC)).then(|| body.text())
}

impl ClientView {
    fn receive(&mut self, Stanza { head, content, .. }: &Stanza) {
        if head.type_.is_error() {
            return;
        }
        if head.kind() != Kind::Presence {
            return self.messages.extend(chat_text(content));
        }
        let Some(nick) = head.from.as_ref().and_then(|from| from.resource()) else { return };
        let x = content.find("x", ns::MUC_USER).unwrap().children();
        let has_status =
            |code: &str| x.iter().any(|it| it.name == "status" && it.attr("code").as_deref() == Some(code));
        if head.type_ == PresenceType::Unavailable {
            self.occupants.remove(nick.as_str());
            if has_status("110") && !has_status("303") {
                self.nick = None;
                self.occupants.clear();
            }
        } else {
            let item = x.find("item", ns::MUC_USER).expect("an item");
            let attribute = |name| item.attr(name).unwrap_or_default().into_owned();
            self.occupants.insert(nick.to_string(), (attribute("role"), attribute("affiliation")));
            if has_status("110") {
                self.nick = Some(nick.to_string());
            }
        }
    }
}

struct World {
    network: Network,
    views: BTreeMap<String, ClientView>,
    messages_sent: usize,
}

fn account(user: usize) -> String {
    format!("user{user}@{}", SITES[user % 2].1)
}

fn client(user: usize) -> String {
    account(user) + "/client"
}

fn room(user: usize) -> &'static str {
    SITES[user % 2].0
}

impl World {
    fn new() -> Self {
        let mut network = Network::new(Links::Instant);
        for (_, home) in SITES {
            network.add_site(home, 1);
        }
        for (site, uplink) in [(0, None), (1, Some(Uplink::to(room(0).parse().unwrap())))] {
            let config = RoomConfig {
                affiliations: [(account(site).parse().unwrap(), Affiliation::Owner)].into(),
                federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
                ..RoomConfig::default()
            };
            let service = ServiceConfig { limits: ServiceLimits::default(), ..network.service(site) };
            network.apply(site, service, vec![network.peer(1 - site)], vec![(room(site).parse().unwrap(), config)]);
        }
        let mut world = Self { network, views: BTreeMap::new(), messages_sent: 0 };
        world.join(0, "Alice");
        world.join(1, "Hamlet");
        world
    }

    /// Adds `from` to a stanza and sends it. Returns what the user receives.
    fn send(&mut self, user: usize, stanza: &str) -> Vec<Stanza> {
        let sender = client(user);
        self.network.advance(ACTION_INTERVAL);
        self.network.inject(user % 2, &stanza.replacen(' ', &format!(" from='{sender}' "), 1));
        self.network.route_output();
        let mut received = Vec::new();
        for stanza in self.network.to_users.drain(..) {
            let recipient = stanza.head.to.as_ref().unwrap().as_str();
            self.views.entry(recipient.to_owned()).or_default().receive(&stanza);
            if recipient == sender {
                received.push(stanza);
            }
        }
        received
    }

    fn nick(&self, user: usize) -> Option<String> {
        self.views.get(&client(user))?.nick.clone()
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
                change(format!("jid='{}' affiliation='{affiliation}'", account(user)));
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
            let results = page.iter().filter_map(|stanza| stanza.content.find("result", "urn:xmpp:mam:2"));
            let mut last = None;
            for result in results {
                let forwarded = result.children().find("forwarded", "urn:xmpp:forward:0").unwrap().children();
                texts.extend(chat_text(&forwarded.find("message", ns::CLIENT).unwrap().children()));
                last = result.attr("id");
            }
            let Some(last) = last else { return texts };
            after = format!("<after>{last}</after>");
        }
    }

    fn check(&mut self) {
        for site in 0..SITES.len() {
            let owner = self.views[&client(site)].clone();
            for user in (site..USER_COUNT).step_by(2) {
                let Some(view) = self.views.get(&client(user)).filter(|view| view.nick.is_some()) else {
                    continue;
                };
                assert_eq!(view.occupants, owner.occupants, "{} and the owner of {}", client(user), room(site));
            }
            let newcomer = USER_COUNT + site;
            self.join(newcomer, "newcomer");
            assert_eq!(
                self.views[&client(newcomer)].occupants,
                self.views[&client(site)].occupants,
                "a new occupant's view of {}",
                room(site)
            );
            self.send(newcomer, &format!("<presence type='unavailable' to='{}/newcomer'/>", room(site)));
            assert_eq!(self.archive(newcomer), owner.messages, "the archive of {}", room(site));
        }
        let nicks = |site: usize| self.views[&client(site)].occupants.keys().collect::<Vec<_>>();
        assert_eq!(nicks(0), nicks(1), "the occupants of both sites");
        assert_eq!(self.views[&client(0)].messages, self.views[&client(1)].messages, "the messages of both sites");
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
