//! Sites that share an incident room. Each has a webhook, a user in the room, and an absent member who is paged.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{
    Affiliation, ClientsConfig, Endpoint, EqualSite, EqualSites, FederationConfig, FlavourHint, History, OutagePolicy,
    PeerConfig, RoomConfig, UnixMs, Uplink, UrgentPosts, Vouch, Webhook,
};
use warren_node::Input;
use warren_node::admin::{Command, Id, Notification, Post, Report, Response, RoomCommand, Status};
use warren_store::Model;
use warren_testkit::memory::{Links, Network, to_xml};
use warren_testkit::rng::Rng;
use warren_xmpp::ns;

use crate::federation::world::{domain, room, user};

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Each site joins the previous one.
    Chain,
    /// The same, as a replica.
    Replicas,
    Equal,
}

pub struct Team {
    network: Network,
    shape: Shape,
    peer: PeerConfig,
    /// The start of all alerts.
    start: UnixMs,
    posts: usize,
}

impl Deref for Team {
    type Target = Network;

    fn deref(&self) -> &Network {
        &self.network
    }
}

impl DerefMut for Team {
    fn deref_mut(&mut self) -> &mut Network {
        &mut self.network
    }
}

fn accounts(site: usize) -> String {
    format!("direct.s{site}.lit")
}

impl Team {
    /// Three sites with one node each.
    pub fn new(shape: Shape, seed: u64) -> Self {
        Self::start(shape, &[1; 3], Links::Jittery, PeerConfig::default(), seed)
    }

    /// `nodes` has the number of each site's nodes, and `peer` is the template for all FederationPeers.
    pub fn start(shape: Shape, nodes: &[usize], links: Links, peer: PeerConfig, seed: u64) -> Self {
        let mut network = Network::new(links);
        network.rng = Rng::new(seed);
        network.records_presence = false;
        for (site, nodes) in nodes.iter().enumerate() {
            network.add_site(&format!("s{site}.lit"), *nodes);
        }
        let start = network.now(0).wall;
        let mut team = Self { network, shape, peer, start, posts: 0 };
        for site in 0..nodes.len() {
            team.configure(site);
            team.join(site);
        }
        team.advance(10 * MINUTE);
        team
    }

    fn configure(&mut self, site: usize) {
        let mut service = self.service(site);
        service.home_domains.insert(accounts(site).into());
        service.clients.insert(ClientsConfig::new(accounts(site).as_str())).notifications.web_push = true;
        let mut federation = FederationConfig::default();
        let mut peers = Vec::new();
        if self.shape == Shape::Equal {
            let entry = |site| EqualSite {
                name: format!("s{site}").into(),
                domain: domain(site).into(),
                endpoint: Endpoint::parse(&format!("s{site}.lit:5269")).unwrap(),
                url: None,
            };
            let sites = EqualSites { sites: (0..self.sites.len()).map(entry).collect(), ..EqualSites::default() };
            sites.federate(&room(site), &mut federation);
            service.equal_sites = Some(sites);
        } else {
            let replica = (self.shape == Shape::Replicas).then_some(OutagePolicy::Refuse);
            federation.uplink = site.checked_sub(1).map(|to| Uplink { always: true, replica, ..Uplink::to(room(to)) });
            peers.extend((0..self.sites.len()).filter(|other| other.abs_diff(site) == 1).map(|other| PeerConfig {
                domain: domain(other).into(),
                rooms: self.network.peer(other).rooms,
                vouch: Vouch::Any,
                flavour: FlavourHint::Warren,
                ..self.peer.clone()
            }));
        }
        let mut config = RoomConfig {
            affiliations: [(format!("member@{}", accounts(site)).parse().unwrap(), Affiliation::Member)].into(),
            // A longer join history would deliver what a backlog or a repair has missed.
            history: History { max_messages: 2, max_age: None },
            federation: Some(federation),
            ..RoomConfig::default()
        };
        let webhook =
            Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent: Some(UrgentPosts::All), heartbeat: None };
        config.clients.webhooks.insert("alerts".into(), webhook);
        self.apply(site, service, peers, vec![(room(site), config)]);
        self.read_accounts(site);
    }

    fn read_accounts(&mut self, site: usize) {
        self.on(site, |site, now| site.handle_on_all(|| Input::Blocklists(Arc::default()), now));
    }

    fn join(&mut self, site: usize) {
        let addresses = format!("from='{}' to='{}/User{site}'", user(site, 0), room(site));
        self.inject(site, &format!("<presence {addresses}><x xmlns='{}'/></presence>", ns::MUC));
    }

    pub fn restart(&mut self, site: usize) {
        self.network.restart(site);
        self.read_accounts(site);
    }

    /// Restores a site from a backup, or rebuilds it with an empty store.
    pub fn replace_store(&mut self, site: usize, store: Model) {
        self.sites[site].crash();
        self.advance(SECOND);
        self.sites[site].store().restore(store);
        self.restart(site);
        self.configure(site);
    }

    /// Cuts all links of a site, and waits until the rooms have noticed.
    pub fn isolate(&mut self, site: usize) {
        self.offline.insert(site);
        (0..self.sites.len()).for_each(|site| self.chat(site, 1));
        self.advance(10 * MINUTE);
    }

    pub fn send(&mut self, site: usize, id: &str, children: &str) {
        let addresses = format!("from='{}' to='{}'", user(site, 0), room(site));
        self.inject(site, &format!("<message type='groupchat' id='{id}' {addresses}>{children}</message>"));
    }

    pub fn chat(&mut self, site: usize, messages: usize) {
        for _ in 0..messages {
            let id = self.next_id();
            self.send(site, &id, "<body>Generator two is running hot</body>");
        }
    }

    /// The text is also the message's `id`.
    pub fn send_urgent(&mut self, site: usize, text: &str) {
        let header = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
        self.send(site, text, &format!("<body>{text}</body>{header}"));
    }

    /// Sets the reactions to the message with this stanza id.
    pub fn react(&mut self, site: usize, target: &str, emojis: &[&str]) {
        let emojis = emojis.iter().flat_map(|emoji| ["<reaction>", emoji, "</reaction>"]).collect::<String>();
        let id = self.next_id();
        self.send(site, &id, &format!("<reactions xmlns='{}' id='{target}'>{emojis}</reactions>", ns::REACTIONS));
    }

    /// Acknowledges, withdraws or closes the first alert in the site's list.
    pub fn mark(&mut self, site: usize, mark: &str) {
        let Response::Alerts(listing) = self.command(site, &RoomCommand::Alerts { offset: 0 }) else { panic!() };
        let id = self.next_id();
        self.send(site, &id, &format!("<{mark} xmlns='{}' scope='{}'/>", ns::WARREN_ALERTS, listing.rows[0].id));
    }

    /// Reports one alert, which has a group of its own, and the same labels and start on all sites.
    pub fn report(&mut self, site: usize, name: &str, status: Status) {
        self.report_group(site, name, 1, status);
    }

    pub fn report_group(&mut self, site: usize, name: &str, alerts: usize, status: Status) {
        let report = |instance: usize| Report {
            key: Id::of(&[name, &instance.to_string()]),
            occurrence: Some(Id::of(&[name, &instance.to_string(), "start"])),
            start: Some(self.start),
            end: (status == Status::Resolved).then(|| self.now(site).wall),
            status,
            name: name.into(),
            summary: format!("The disk of node-{instance}.example.org:9100 has only 2 % free"),
            addressing: String::new(),
        };
        let alerts = (0..alerts).map(report).collect();
        let post = Post {
            webhook: "alerts".into(),
            domain: accounts(site),
            id: self.next_id(),
            text: format!("{name} is {status:?}"),
            urgent: false,
            notification: Some(Notification { group: Id::of(&[name]), is_complete: true, alerts }),
        };
        self.command(site, &RoomCommand::Post(post));
    }

    fn next_id(&mut self) -> String {
        self.posts += 1;
        format!("p{}", self.posts)
    }

    fn command(&mut self, site: usize, command: &RoomCommand) -> Response {
        let command = || Command::Room(room(site), command.clone());
        let mut nodes = 0..self.sites[site].nodes().count();
        nodes.find_map(|node| self.on(site, |site, now| site.admin(node, command(), now)).ok()).expect("an owner")
    }

    /// The numbers of a site's paging, acknowledged and quiet alerts.
    pub fn open(&mut self, site: usize) -> [usize; 3] {
        let Response::Alerts(listing) = self.command(site, &RoomCommand::Alerts { offset: 0 }) else { panic!() };
        [listing.counts.paging, listing.counts.acknowledged, listing.counts.quiet]
    }

    #[track_caller]
    pub fn assert_open(&mut self, expected: [usize; 3]) {
        for site in 0..self.sites.len() {
            assert_eq!(self.open(site), expected, "{:?}, site {site}", self.shape);
        }
    }

    /// The attempt of each page of a site.
    pub fn pages(&self, site: usize) -> Vec<u8> {
        let pages = self.sites[site].pushes.iter().filter(|request| request.due.is_some());
        pages.map(|request| request.notification.attempt).collect()
    }

    #[track_caller]
    pub fn assert_pages(&self, expected: &[u8]) {
        for site in 0..self.sites.len() {
            assert_eq!(self.pages(site), expected, "{:?}, site {site}", self.shape);
        }
    }

    /// The stanza ids of the messages with this body that a site's user has received.
    pub fn shown(&self, site: usize, body: &str) -> Vec<String> {
        let user = user(site, 0);
        let received = self.to_users.iter().filter(|it| it.head.to.as_ref().is_some_and(|to| to.as_str() == user));
        received
            .filter(|stanza| stanza.content.find("body", ns::CLIENT).is_some_and(|it| it.text() == body))
            .filter_map(|stanza| Some(stanza.content.find("stanza-id", ns::SID)?.attr("id")?.into_owned()))
            .collect()
    }

    /// How often `text` occurs in what a site has sent to other sites.
    pub fn count_sent(&self, site: usize, text: &str) -> usize {
        self.sent[site].iter().map(|stanza| to_xml(stanza).matches(text).count()).sum()
    }

    /// Returns the time until `is_done`, which must be at most `limit`.
    #[track_caller]
    pub fn run_until(&mut self, limit: Duration, is_done: impl Fn(&mut Self) -> bool) -> Duration {
        let start = self.now;
        while !is_done(self) {
            assert!(self.now < start + limit, "{:?}: not done after {limit:?}", self.shape);
            self.advance(SECOND);
        }
        self.now.saturating_sub(start)
    }
}
