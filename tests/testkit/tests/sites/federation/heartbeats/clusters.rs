//! Equal sites, each with an Alertmanager that posts its heartbeat, and an absent member who is paged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{
    Affiliation, ClientsConfig, Endpoint, EqualSite, EqualSites, FederationConfig, Group, Groups, Heartbeat,
    RoomConfig, UnixMs, Webhook,
};
use warren_node::Input;
use warren_node::admin::{Command, Id, Notification, Post, Report, Response, RoomCommand, Status};
use warren_store::{Model, Work};
use warren_testkit::memory::{Links, Network};
use warren_testkit::rng::Rng;
use warren_xmpp::ns;

use crate::federation::world::{domain, room, user};

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_mins(1);
const BEAT_SECONDS: u64 = 30;

pub struct Clusters {
    pub network: Network,
    /// The sites whose Alertmanager posts nothing.
    pub without_alertmanager: BTreeSet<usize>,
    /// The name of each alert that any site has listed.
    opened: BTreeMap<Id, String>,
    stalled: BTreeSet<usize>,
    start: UnixMs,
    seconds: u64,
    posts: usize,
}

fn accounts(site: usize) -> String {
    format!("direct.s{site}.lit")
}

pub fn silent(site: usize) -> String {
    format!("s{site} is silent")
}

pub fn isolated(site: usize) -> String {
    format!("s{site} reaches no other site")
}

impl Clusters {
    /// The sites' rounds have random phases, and their clocks differ by up to a minute. No heartbeat has arrived yet.
    pub fn new(sites: usize, seed: u64) -> Self {
        let mut network = Network::new(Links::Jittery);
        network.rng = Rng::new(seed);
        network.records_presence = false;
        for site in 0..sites {
            network.add_site(&format!("s{site}.lit"), if site == 2 { 3 } else { 1 });
        }
        network.clock_offsets = (0..sites).map(|_| Duration::from_secs(network.rng.below(60))).collect();
        let mut clusters = Self {
            start: network.now(0).wall,
            network,
            without_alertmanager: BTreeSet::new(),
            opened: BTreeMap::new(),
            stalled: BTreeSet::new(),
            seconds: 0,
            posts: 0,
        };
        for site in 0..sites {
            clusters.configure(site, Some(Heartbeat::default()));
            clusters.pause();
        }
        clusters
    }

    /// Three sites that have run for a while.
    pub fn running(seed: u64) -> Self {
        let mut clusters = Self::new(3, seed);
        clusters.run(MINUTE);
        clusters.pause();
        clusters
    }

    pub fn pause(&mut self) {
        let time = Duration::from_millis(self.network.rng.below(3000));
        self.network.advance(time);
    }

    pub fn configure(&mut self, site: usize, heartbeat: Option<Heartbeat>) {
        let mut service = self.network.service(site);
        service.home_domains.insert(accounts(site).into());
        service.clients.insert(ClientsConfig::new(accounts(site).as_str())).notifications.web_push = true;
        let mut federation = FederationConfig::default();
        if let count @ 2.. = self.network.sites.len() {
            let entry = |site| EqualSite {
                name: format!("s{site}").into(),
                domain: domain(site).into(),
                endpoint: Endpoint::parse(&format!("s{site}.lit:5269")).unwrap(),
                url: None,
            };
            let sites = EqualSites { sites: (0..count).map(entry).collect(), ..EqualSites::default() };
            sites.federate(&room(site), &mut federation);
            service.equal_sites = Some(sites);
        }
        let mut config = RoomConfig {
            affiliations: [(format!("member@{}", accounts(site)).parse().unwrap(), Affiliation::Member)].into(),
            federation: Some(federation),
            ..RoomConfig::default()
        };
        let webhook = Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent: None, heartbeat };
        config.clients.webhooks.insert("alerts".into(), webhook);
        self.network.apply(site, service, Vec::new(), vec![(room(site), config)]);
        self.read_accounts(site);
    }

    fn read_accounts(&mut self, site: usize) {
        self.network.on(site, |site, now| site.handle_on_all(|| Input::Blocklists(Arc::default()), now));
        if self.network.sites[site].has_phones {
            let mut groups = Groups::default();
            for group in [Group::Pageable, Group::SharedTopic(1)] {
                groups.insert(group, format!("member@{}", accounts(site)).parse().unwrap());
            }
            let groups = Arc::new(groups);
            self.network.on(site, |site, now| site.handle_on_all(|| Input::Groups(groups.clone()), now));
        }
    }

    /// Gives the member one phone for all sites.
    pub fn share_phone(&mut self) {
        for site in 0..self.network.sites.len() {
            self.network.sites[site].has_phones = true;
            self.read_accounts(site);
        }
        self.run(5 * SECOND);
    }

    /// How often that phone has rung for each attempt of the alerts with this name, from the first attempt on.
    pub fn rings(&self, name: &str) -> Vec<usize> {
        let ids: Vec<_> = self.opened.iter().filter(|(_, it)| *it == name).map(|(id, _)| id.to_string()).collect();
        let pages = self.network.sites.iter().flat_map(|site| &site.pushes).filter(|request| request.due.is_some());
        let mut rings = BTreeMap::<_, usize>::new();
        for attempt in pages.flat_map(|page| &page.notification.alert).flat_map(|alert| &alert.attempts) {
            if attempt.scope.split(' ').any(|scope| ids.iter().any(|id| scope == id)) {
                *rings.entry(attempt.number).or_default() += 1;
            }
        }
        (1..=rings.keys().last().copied().unwrap_or(0)).map(|number| rings.get(&number).copied().unwrap_or(0)).collect()
    }

    /// Ends a site so that the others notice only its silence.
    pub fn lose(&mut self, site: usize) {
        self.network.offline.insert(site);
        self.network.sites[site].crash();
    }

    /// Stops a site as SIGTERM does.
    pub fn stop(&mut self, site: usize) {
        self.network.on(site, |site, now| site.handle_on_all(|| Input::Flush, now));
        self.network.route_output();
        self.network.sites[site].crash();
    }

    /// The site keeps running, but none of its rooms' writes completes.
    pub fn stall_store(&mut self, site: usize) {
        self.stalled.insert(site);
        self.network.sites[site].loses_write = |work| matches!(work, Work::Room(_));
    }

    pub fn restart(&mut self, site: usize) {
        self.stalled.remove(&site);
        self.network.sites[site].loses_write = |_| false;
        self.network.offline.remove(&site);
        self.network.restart(site);
        self.read_accounts(site);
    }

    /// Starts a lost site with an empty store.
    pub fn rebuild(&mut self, site: usize) {
        self.network.sites[site].store().restore(Model::default());
        self.restart(site);
        self.configure(site, Some(Heartbeat::default()));
    }

    fn working(&self) -> Vec<usize> {
        let is_working = |site: &usize| self.network.sites[*site].is_up() && !self.stalled.contains(site);
        (0..self.network.sites.len()).filter(is_working).collect()
    }

    pub fn run(&mut self, time: Duration) {
        for _ in 0..time.as_secs() {
            for site in self.working() {
                if self.seconds.is_multiple_of(BEAT_SECONDS) && !self.without_alertmanager.contains(&site) {
                    self.post(site, &[("Watchdog", Status::Quiet)]);
                }
                self.open(site);
            }
            self.seconds += 1;
            self.network.advance(SECOND);
        }
    }

    /// Returns the time until `is_done`, which must be at most `limit`.
    #[track_caller]
    pub fn run_until(&mut self, limit: Duration, is_done: impl Fn(&mut Self) -> bool) -> Duration {
        let start = self.network.now;
        while !is_done(self) {
            assert!(self.network.now < start + limit, "not done after {limit:?}, with {:?}", self.opened);
            self.run(SECOND);
        }
        self.network.now.saturating_sub(start)
    }

    /// Posts a complete notification of one group.
    pub fn post(&mut self, site: usize, alerts: &[(&str, Status)]) {
        self.post_group(site, Id(1), None, alerts);
    }

    /// Fires a critical alert outside the heartbeat's group. Its start is the same on all sites.
    pub fn fire(&mut self, site: usize, name: &str) {
        self.post_group(site, Id(2), Some(self.start), &[(name, Status::Paging)]);
    }

    fn post_group(&mut self, site: usize, group: Id, start: Option<UnixMs>, alerts: &[(&str, Status)]) {
        let report = |&(name, status): &(&str, Status)| Report {
            key: Id::of(&[name]),
            occurrence: start.map(|_| Id::of(&[name, "start"])),
            start,
            end: None,
            status,
            name: name.into(),
            summary: String::new(),
            addressing: String::new(),
        };
        self.posts += 1;
        let post = Post {
            webhook: "alerts".into(),
            domain: accounts(site),
            id: format!("p{}", self.posts),
            text: "from Alertmanager".into(),
            urgent: false,
            notification: Some(Notification { group, is_complete: true, alerts: alerts.iter().map(report).collect() }),
        };
        self.command(site, &RoomCommand::Post(post));
    }

    fn command(&mut self, site: usize, command: &RoomCommand) -> Response {
        let command = || Command::Room(room(site), command.clone());
        let mut nodes = 0..self.network.sites[site].nodes().count();
        nodes
            .find_map(|node| self.network.on(site, |site, now| site.admin(node, command(), now)).ok())
            .expect("an owner")
    }

    /// The name and the summary of each of a site's open alerts.
    pub fn describe(&mut self, site: usize) -> Vec<(String, String)> {
        let Response::Alerts(listing) = self.command(site, &RoomCommand::Alerts { offset: 0 }) else { panic!() };
        self.opened.extend(listing.rows.iter().map(|row| (row.id, row.name.clone())));
        listing.rows.into_iter().map(|row| (row.name, row.summary)).collect()
    }

    pub fn open(&mut self, site: usize) -> Vec<String> {
        self.describe(site).into_iter().map(|(name, _)| name).collect()
    }

    /// Whether each working site lists exactly these alerts.
    pub fn all_list(&mut self, names: &[String]) -> bool {
        self.working().into_iter().all(|site| self.open(site) == names)
    }

    /// The sorted names of all alerts that any site has listed so far, one for each id.
    pub fn opened(&self) -> Vec<String> {
        let mut names: Vec<_> = self.opened.values().cloned().collect();
        names.sort();
        names
    }

    /// Closes the only alert, as an occupant.
    pub fn close(&mut self, site: usize) {
        let id = *self.opened.keys().next().unwrap();
        let from = user(site, 0);
        let room = room(site);
        self.network
            .inject(site, &format!("<presence from='{from}' to='{room}/Ann'><x xmlns='{}'/></presence>", ns::MUC));
        self.run(5 * SECOND);
        let mark = format!("<closed xmlns='{}' scope='{id}'/>", ns::WARREN_ALERTS);
        self.network
            .inject(site, &format!("<message type='groupchat' id='c' from='{from}' to='{room}'>{mark}</message>"));
    }

    /// The number of alerts for which a site has paged.
    pub fn first_pages(&self, site: usize) -> usize {
        let pushes = self.network.sites[site].pushes.iter();
        pushes.filter(|request| request.due.is_some() && request.notification.attempt == 1).count()
    }

    /// The number of a site's log entries that contain `text`.
    pub fn count_logged(&mut self, site: usize, text: &str) -> usize {
        let log = self.network.room_log(site, &room(site));
        log.iter().filter(|row| String::from_utf8_lossy(&row.payload).contains(text)).count()
    }

    /// The webhooks that the room's status names.
    pub fn missing_heartbeats(&self, site: usize) -> Vec<String> {
        let mut rooms = self.network.sites[site].nodes().flat_map(warren_node::Node::rooms);
        rooms.next().expect("the room is loaded").paging_status().missing_heartbeats
    }
}
