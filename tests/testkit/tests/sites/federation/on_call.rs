//! Equal sites agree on who is on call, and on the timeline. `SEED=7` runs only that seed, and `SEEDS=300` that many.

use std::time::Duration;

use warren_model::{
    Affiliation, Endpoint, EqualSite, EqualSites, FederationConfig, Retention, RoomConfig, UnixMs, Webhook,
};
use warren_node::admin::{Command, Id, Notification, Post, Report, Response, RoomCommand, Status};
use warren_room::timeline::Timeline;
use warren_store::Model;
use warren_testkit::memory::{Links, Network, to_xml};
use warren_testkit::rng::Rng;
use warren_xmpp::ns;

use super::world::{domain, room};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);
const SITES: [usize; 3] = [0, 1, 2];
const PEOPLE: [&str; 3] = ["ann", "bob", "tina"];

struct Team(Network);

fn for_each_seed(test: impl Fn(&mut Team, [usize; 3])) {
    let number = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let first = number("SEED");
    let count = number("SEEDS").unwrap_or(if first.is_some() { 1 } else { 3 });
    for seed in (first.unwrap_or(0)..).take(count.try_into().unwrap()) {
        println!("SEED={seed}");
        test(&mut Team::new(seed), [0, 1, 2].map(|offset| usize::try_from((seed + offset) % 3).unwrap()));
    }
}

impl Team {
    fn new(seed: u64) -> Self {
        let mut network = Network::new(Links::Jittery);
        network.rng = Rng::new(seed);
        for site in SITES {
            network.add_site(&format!("s{site}.lit"), 1);
        }
        let mut team = Self(network);
        for site in SITES {
            team.configure(site);
        }
        team.0.advance(MINUTE);
        team
    }

    fn configure(&mut self, site: usize) {
        let entry = |site| EqualSite {
            name: format!("s{site}").into(),
            domain: domain(site).into(),
            endpoint: Endpoint::parse(&format!("s{site}.lit:5269")).unwrap(),
            url: None,
        };
        let sites = EqualSites { sites: SITES.map(entry).into(), ..EqualSites::default() };
        let mut federation = FederationConfig::default();
        sites.federate(&room(site), &mut federation);
        let mut service = self.0.service(site);
        service.equal_sites = Some(sites);
        let member = |name| (format!("{name}@s{site}.lit").parse().unwrap(), Affiliation::Member);
        let mut config = RoomConfig {
            members_only: true,
            affiliations: PEOPLE.map(member).into(),
            federation: Some(federation),
            ..RoomConfig::default()
        };
        let webhook = Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent: None, heartbeat: None };
        config.clients.webhooks.insert("alerts".into(), webhook);
        self.0.apply(site, service, Vec::new(), vec![(room(site), config)]);
    }

    fn rebuild(&mut self, site: usize) {
        self.0.sites[site].crash();
        self.0.sites[site].store().restore(Model::default());
        self.0.restart(site);
        self.configure(site);
    }

    fn isolate(&mut self, site: usize, time: Duration) {
        for other in SITES.into_iter().filter(|other| *other != site) {
            self.0.cut(site, other, time);
            self.0.lose_in_flight(site, other);
        }
    }

    /// Runs a command, and lets a second pass.
    fn command(&mut self, site: usize, command: RoomCommand) -> Response {
        let response = self.0.admin(site, Command::Room(room(site), command)).unwrap();
        self.0.advance(SECOND);
        response
    }

    fn hand_over(&mut self, site: usize, name: Option<&str>) {
        self.command(site, RoomCommand::HandOver(name.map(Into::into)));
    }

    fn on_call(&mut self) -> [Option<String>; 3] {
        SITES.map(|site| {
            let Response::OnCall(person) = self.command(site, RoomCommand::OnCall) else { panic!() };
            person.map(|person| person.user.node().unwrap().to_string())
        })
    }

    #[track_caller]
    fn expect_on_call(&mut self, name: Option<&str>) {
        assert_eq!(self.on_call(), SITES.map(|_| name.map(String::from)));
    }

    fn join(&mut self, site: usize, name: &str) {
        let to = room(site);
        let x = format!("<x xmlns='{}'/>", ns::MUC);
        self.0.inject(site, &format!("<presence from='{name}@s{site}.lit/r' to='{to}/{name}'>{x}</presence>"));
        self.0.advance(5 * SECOND);
    }

    fn say(&mut self, site: usize, name: &str, body: &str) {
        let to = room(site);
        let body = format!("<body>{body}</body>");
        self.0
            .inject(site, &format!("<message type='groupchat' from='{name}@s{site}.lit/r' to='{to}'>{body}</message>"));
        self.0.advance(SECOND);
    }

    fn report(&mut self, site: usize, status: Status) {
        let alert = Report {
            key: Id(1),
            occurrence: Some(Id(2)),
            start: None,
            end: None,
            status,
            name: "DiskFull".into(),
            summary: "db-1".into(),
            addressing: String::new(),
        };
        let post = Post {
            webhook: "alerts".into(),
            domain: format!("s{site}.lit"),
            id: format!("p{}", self.0.now.as_millis()),
            text: "from Alertmanager".into(),
            urgent: false,
            notification: Some(Notification { group: Id(3), is_complete: true, alerts: vec![alert] }),
        };
        self.command(site, RoomCommand::Post(post));
    }

    /// The texts of a site's events, without the site's own notices.
    fn timeline(&mut self, site: usize) -> Vec<String> {
        let mut timeline = Timeline::new(UnixMs(0), UnixMs(u64::MAX), None);
        for row in self.0.room_log(site, &room(site)) {
            timeline.add(row);
        }
        timeline.finish().0.into_iter().filter(|event| event.kind != "notice").map(|event| event.text).collect()
    }
}

#[test]
fn later_of_two_hand_overs_during_a_partition_wins_on_all_sites() {
    for_each_seed(|team, [cut_off, other, _]| {
        team.join(cut_off, "bob");
        team.hand_over(other, Some("ann"));
        team.expect_on_call(Some("ann"));
        team.isolate(cut_off, 5 * MINUTE);
        team.hand_over(other, Some("tina"));
        team.say(cut_off, "bob", "/oncall me");
        let during = team.on_call();
        assert_eq!([during[cut_off].as_deref(), during[other].as_deref()], [Some("bob"), Some("tina")]);
        team.0.advance(10 * MINUTE);
        team.expect_on_call(Some("bob"));
        for site in SITES {
            assert_eq!(team.timeline(site), ["Put ann on call", "Put tina on call", "bob put bob on call"]);
        }
    });
}

#[test]
fn confirmation_during_a_partition_wins_and_only_then_gets_a_message() {
    for_each_seed(|team, [cut_off, other, _]| {
        team.hand_over(cut_off, Some("ann"));
        team.hand_over(cut_off, Some("ann"));
        team.isolate(cut_off, 5 * MINUTE);
        team.hand_over(other, Some("tina"));
        team.hand_over(cut_off, Some("ann"));
        team.0.advance(10 * MINUTE);
        team.expect_on_call(Some("ann"));
        assert_eq!(team.timeline(other), ["Put ann on call", "Put tina on call", "Put ann on call"]);
    });
}

#[test]
fn sites_agree_after_random_outages_crashes_and_rebuilds_with_wrong_clocks() {
    for_each_seed(|team, [slow, ..]| {
        team.0.clock_offsets = SITES.map(|site| if site == slow { Duration::ZERO } else { 2 * MINUTE }).into();
        for _ in 0..30 {
            let site = team.0.rng.index(3);
            match team.0.rng.below(8) {
                0..3 => team.0.inject_random_fault(),
                _ if !team.0.sites[site].is_up() => {}
                3 => team.rebuild(site),
                _ => {
                    let name = PEOPLE.get(team.0.rng.index(4)).copied();
                    team.hand_over(site, name);
                }
            }
            let pause = Duration::from_millis(team.0.rng.below(20_000));
            team.0.advance(pause);
        }
        team.0.advance(10 * MINUTE);
        let [first, ..] = team.on_call();
        team.expect_on_call(first.as_deref());

        // A site whose clock is behind still replaces what it has seen.
        team.hand_over((slow + 1) % 3, Some("bob"));
        team.0.advance(10 * SECOND);
        team.hand_over(slow, Some("tina"));
        team.0.advance(10 * SECOND);
        team.expect_on_call(Some("tina"));
    });
}

#[test]
fn each_site_in_turn_is_rebuilt_after_retention_has_deleted_the_hand_over() {
    for_each_seed(|team, sites| {
        team.hand_over(sites[0], Some("tina"));
        team.0.advance(2 * HOUR);
        team.join(sites[1], "ann");
        team.say(sites[1], "ann", "newer");
        team.0.advance(MINUTE);
        for site in SITES {
            let retention = Retention { max_age: Some(HOUR), max_messages: None, max_bytes: None };
            team.0.on(site, |it, now| it.trim(&room(site), &retention, now));
            team.0.restart(site);
            assert_eq!(team.timeline(site), ["newer"]);
        }
        team.expect_on_call(Some("tina"));
        for site in sites {
            team.rebuild(site);
            team.0.advance(5 * MINUTE);
            team.expect_on_call(Some("tina"));
        }
    });
}

#[test]
fn idle_link_does_not_repeat_who_is_on_call() {
    let mut team = Team::new(0);
    team.hand_over(0, Some("tina"));
    team.0.advance(MINUTE);
    let count = |team: &Team| team.0.sent.iter().flatten().filter(|it| to_xml(it).contains("on-call")).count();
    assert!(count(&team) > 0);
    team.0.clear_traffic();
    team.0.advance(HOUR);
    assert_eq!(count(&team), 0);
}

#[test]
fn every_site_tells_the_same_story_in_order_also_after_a_partition_and_a_rebuild() {
    for_each_seed(|team, [east, west, north]| {
        team.join(north, "ann");
        team.hand_over(east, Some("tina"));
        team.report(east, Status::Paging);
        team.report(west, Status::Paging);
        team.0.advance(10 * SECOND);
        team.isolate(north, 5 * MINUTE);
        team.say(north, "ann", "anybody there?");
        let Response::Alerts(listing) = team.command(west, RoomCommand::Alerts { offset: 0 }) else { panic!() };
        let user = format!("tina@s{west}.lit").parse().unwrap();
        team.command(west, RoomCommand::Acknowledge { user, scope: listing.rows[0].id.to_string() });
        team.report(east, Status::Resolved);
        team.say(north, "ann", "/oncall me");
        team.report(west, Status::Resolved);
        team.0.advance(10 * MINUTE);
        let story = [
            "Put tina on call",
            &format!("Critical alert from s{east}.lit: DiskFull: db-1"),
            "anybody there?",
            "tina acknowledged DiskFull",
            "ann put ann on call",
            "Resolved: DiskFull: db-1",
        ];
        for site in SITES {
            assert_eq!(team.timeline(site), story);
            let Response::Occupants(occupants) = team.command(site, RoomCommand::Occupants) else { panic!() };
            assert_eq!(occupants.iter().map(|it| &it.nick).collect::<Vec<_>>(), ["ann"]);
        }
        team.rebuild(west);
        team.0.advance(10 * MINUTE);
        assert_eq!(team.timeline(west), story);
    });
}
