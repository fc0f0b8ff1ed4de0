//! Performs the steps of a plan on sites in memory, and notes what their users have done.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_model::recovery::SourceProgress;
use warren_model::{
    FederationConfig, FilesConfig, FlavourHint, History, LogKind, LogRow, PeerConfig, PeerRooms, RecoveryRequest,
    RoomConfig, ServiceConfig, StandbyRole, UnixMs, Uplink, Vouch,
};
use warren_node::Input;
use warren_node::admin::Command;
use warren_room::FaultInjection;
use warren_room::payload::{Message, Payload};
use warren_store::Model;
use warren_testkit::memory::{Links, Network};
use warren_xmpp::{Content, Stanza, ns};

use super::alerts::Alerts;
use super::deliberate::Deliberate;
use super::equal::{self, Equal};
use super::on_call::HandOver;
use super::plan::{Shape, Step};
use crate::federation::files::fleet::{BASE_URL, File};
use crate::federation::world::{domain, room, user};

const CLOCK_ERROR: Duration = Duration::from_hours(2);
/// The offset of a clock that is right. Even one that is behind shows a time after the sites were paired.
pub const TRUE_CLOCK_OFFSET: Duration = CLOCK_ERROR.saturating_mul(2);
const PUSH_RETRY: Duration = Duration::from_secs(10);
/// Before the plan, each site writes a message with this number plus its own.
pub const FIRST_GREETING: usize = 1000;
/// The hub writes these during [`Step::Withdraw`], so they fill the join history. It writes two more afterwards.
pub const SECRETS: [usize; 2] = [2000, 2001];

/// A message that its author's site has accepted.
pub struct Written {
    pub site: usize,
    /// The number of earlier messages.
    pub serial: usize,
    stanza_id: String,
    pub file: Option<File>,
    pub is_removed: bool,
    /// The sites that have lost data since.
    pub losses: BTreeSet<usize>,
}

pub struct Fleet {
    pub network: Network,
    pub shape: Shape,
    pub written: BTreeMap<usize, Written>,
    backups: Vec<Model>,
    pub losses: BTreeSet<usize>,
    pub restarts: BTreeSet<usize>,
    /// The sites that were rebuilt, and have not started a recovery since.
    pub rebuilt: BTreeSet<usize>,
    /// The site from which the room was withdrawn.
    pub outsider: Option<usize>,
    is_withdrawn: bool,
    pub wrong_clocks: BTreeSet<usize>,
    pub deliberate: Deliberate,
    pub equal: Equal,
    pub alerts: Alerts,
    pub hand_overs: Vec<HandOver>,
    pub recoveries: usize,
}

pub fn number_of(id: Option<&str>) -> Option<usize> {
    id?.strip_prefix('m')?.parse().ok()
}

impl Fleet {
    pub fn new(shape: Shape) -> Self {
        Self::with_faults(shape, FaultInjection::default())
    }

    pub fn with_faults(shape: Shape, faults: FaultInjection) -> Self {
        let mut network = Network::new(Links::Jittery);
        network.verbose = false;
        network.records_presence = false;
        let mut fleet = Self {
            network,
            shape,
            written: BTreeMap::new(),
            backups: Vec::new(),
            losses: BTreeSet::new(),
            restarts: BTreeSet::new(),
            rebuilt: BTreeSet::new(),
            outsider: None,
            is_withdrawn: false,
            wrong_clocks: BTreeSet::new(),
            deliberate: Deliberate::default(),
            equal: Equal::default(),
            alerts: Alerts::default(),
            hand_overs: Vec::new(),
            recoveries: 0,
        };
        let sites = 0..shape.sites();
        sites.clone().for_each(|site| fleet.network.add_site(&format!("s{site}.lit"), 1));
        for site in sites.clone().filter(|_| faults != FaultInjection::default()) {
            fleet.network.sites[site].faults = faults;
            fleet.network.restart(site);
        }
        sites.clone().rev().for_each(|site| fleet.configure(site));
        fleet.wait(30);
        for site in sites.clone() {
            fleet.perform(Step::Say(site, FIRST_GREETING + site));
            fleet.wait(2);
        }
        assert_eq!(fleet.written.len(), shape.sites());
        fleet.wait(10);
        fleet.network.clock_offsets = vec![TRUE_CLOCK_OFFSET; shape.sites()];
        fleet.network.sites.iter_mut().for_each(|site| site.has_random_epochs = true);
        fleet.backups = sites.map(|site| fleet.network.back_up(site)).collect();
        fleet
    }

    pub fn configure(&mut self, site: usize) {
        let mut service = ServiceConfig { files: Some(FilesConfig::new(BASE_URL)), ..self.network.service(site) };
        service.staff.admins.insert(format!("u0@s{site}.lit").parse().unwrap());
        let mut peers: Vec<_> = self.peers_of(site).map(|other| self.peer_on(site, other)).collect();
        let uplink = (site > 0).then(|| Uplink {
            standby: Vec::from_iter((site > 1).then(|| room(1))),
            always: true,
            ..Uplink::to(room(0))
        });
        // A longer join history would deliver what a sync has missed.
        let history = History { max_messages: 2, max_age: None };
        let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
        let mut config = RoomConfig { history, federation, ..RoomConfig::default() };
        if let Shape::Equal(count) = self.shape {
            peers.clear();
            self.equal.adapt(count, site, &mut service, &mut config);
        }
        self.deliberate.adapt(self.shape, site, &mut service, &mut peers, &mut config);
        self.alerts.adapt(&mut config);
        let is_declared = match self.shape {
            Shape::Star | Shape::Standby => site == 0,
            Shape::Candidates | Shape::Equal(_) => !self.equal.undeclared.contains(&site),
        };
        let rooms = Vec::from_iter(is_declared.then(|| (room(site), config)));
        self.network.apply(site, service, peers, rooms);
        self.read_accounts(site);
    }

    pub fn peers_of(&self, site: usize) -> impl Iterator<Item = usize> + use<> {
        let shape = self.shape;
        (0..shape.sites()).filter(move |other| shape.are_peers(site, *other))
    }

    fn peer_on(&self, site: usize, other: usize) -> PeerConfig {
        let mut peer = self.network.peer(other);
        if self.shape == Shape::Candidates {
            return PeerConfig {
                flavour: FlavourHint::Warren,
                vouch: if other < 2 { Vouch::Any } else { peer.vouch },
                ..peer
            };
        }
        peer.offers_rooms = site == 0;
        peer.subscribe = other == 0;
        peer.shares_user_rooms = site.min(other) == 0;
        if other < site {
            peer.vouch = Vouch::Any;
        }
        if self.shape == Shape::Standby {
            peer.standby = match (site, other) {
                (0, 1) => Some(StandbyRole::Standby { addresses: vec!["s1.lit:5269".into()] }),
                (1, 0) => Some(StandbyRole::Primary),
                (1, _) => Some(StandbyRole::Ship),
                (_, 1) => Some(StandbyRole::StandbyOf { hub: domain(0).into() }),
                _ => None,
            };
        }
        if other < site
            || self.shape == Shape::Standby && other == 1
            || self.is_withdrawn && Some(other) == self.outsider
        {
            peer.rooms = PeerRooms::Listed;
        }
        peer
    }

    /// The numbers of the messages that the site's user has received.
    pub fn shown(&self, site: usize) -> Vec<usize> {
        let user = user(site, 0);
        let received =
            self.network.to_users.iter().filter(|it| it.head.to.as_ref().is_some_and(|to| to.as_str() == user));
        received.filter_map(|stanza| number_of(stanza.head.id.as_deref())).collect()
    }

    pub fn wait(&mut self, seconds: u64) {
        self.advance(Duration::from_secs(seconds));
    }

    pub fn perform(&mut self, step: Step) {
        if self.network.verbose {
            println!("{:?} {step:?}", self.network.now);
        }
        match step {
            // A join would create another room.
            Step::Say(site, _)
            | Step::Post(site, _)
            | Step::Remove(site, _)
            | Step::DestroyOn(site)
            | Step::Notify(site, ..)
            | Step::Respond(site, ..)
            | Step::HandOver(site, _)
                if self.equal.undeclared.contains(&site) => {}
            Step::Say(site, number) => self.write(site, number, None),
            Step::Post(site, number) => {
                let file = File::upload(&mut self.network.sites[site], &user(site, 0), number as u64, &[300]);
                self.write(site, number, Some(file));
            }
            Step::Remove(site, number) => self.remove(site, number),
            Step::Wait(millis) => self.advance(Duration::from_millis(millis)),
            Step::Cut(a, b) => self.cut(a, b),
            Step::Mute(a, b) if self.shape.is_equal() => {
                self.mute(a, b);
                self.wait(equal::DETECTION_SECONDS);
                self.cut(a, b);
            }
            Step::Mute(a, b) => self.mute(a, b),
            Step::Isolate(site) => self.peers_of(site).for_each(|other| self.cut(site, other)),
            Step::Heal(site) => self.peers_of(site).for_each(|other| self.network.heal(site, other)),
            Step::Restart(site) => self.restart(site, self.network.clock_offsets[site].max(TRUE_CLOCK_OFFSET)),
            Step::RestartBehind(site) => {
                self.wrong_clocks.insert(site);
                self.restart(site, CLOCK_ERROR);
            }
            Step::BackUp(site) => {
                self.backups[site] = self.network.back_up(site);
                self.alerts.on_backup(site);
            }
            Step::Restore(site) => {
                self.replace_store(site, Some(self.backups[site].clone()));
            }
            Step::Rebuild(site) => {
                self.replace_store(site, None);
                self.rebuilt.insert(site);
            }
            Step::Withdraw => self.withdraw(),
            Step::Recover(site) => self.recover(site, false),
            Step::EndRecovery(site) => self.end_recovery(site),
            Step::EnablePages => self.enable_pages(),
            Step::Skew(site, seconds) => self.network.clock_offsets[site] += Duration::from_secs(seconds),
            Step::Retain(site, max) => self.set_retention(site, max),
            Step::Trim => self.trim(),
            Step::Interrupt(cause, first) => self.interrupt(cause, first),
            Step::Destroy => self.destroy(0),
            Step::DestroyOn(site) => self.destroy(site),
            Step::Undeclare(site) => self.undeclare(site),
            Step::Declare(site) => self.declare(site),
            Step::EditList(site) => self.edit_list(site),
            Step::EnableAlerts => self.enable_alerts(),
            Step::Notify(site, change, key) => self.notify(site, change, key),
            Step::Respond(site, response, row) => self.respond(site, response, row),
            Step::HandOver(site, successor) => self.hand_over(site, successor),
            Step::StopPush(site) => self.network.sites[site].push_retry_after = Some(PUSH_RETRY),
            Step::StartPush(site) => self.network.sites[site].push_retry_after = None,
        }
        self.network.route_output();
        self.observe();
    }

    fn withdraw(&mut self) {
        let outsider = self.shape.sites() - 1;
        self.outsider = Some(outsider);
        self.set_withdrawn(true);
        self.write_on_hub(SECRETS);
        self.set_withdrawn(false);
        self.write_on_hub(SECRETS.map(|number| number + SECRETS.len()));
        self.wait(10);
        self.backups[outsider] = self.network.back_up(outsider);
    }

    pub fn write_on_hub(&mut self, numbers: impl IntoIterator<Item = usize>) {
        for number in numbers {
            self.write(0, number, None);
            self.wait(1);
        }
    }

    fn set_withdrawn(&mut self, is_withdrawn: bool) {
        self.is_withdrawn = is_withdrawn;
        self.configure(0);
        self.wait(30);
    }

    fn mute(&mut self, a: usize, b: usize) {
        self.report_compact_link(a, b);
        self.network.cut(a, b, Duration::MAX);
    }

    fn cut(&mut self, a: usize, b: usize) {
        self.mute(a, b);
        self.network.close_connection(a, b);
        for (site, other) in [(a, b), (b, a)] {
            self.network.report(site, || Input::Unreachable(domain(other).into()));
        }
    }

    fn restart(&mut self, site: usize, clock_offset: Duration) {
        self.restarts.insert(site);
        self.alerts.on_restart(site, self.network.now);
        self.network.clock_offsets[site] = clock_offset;
        self.network.restart(site);
        self.read_accounts(site);
        for other in self.peers_of(site) {
            self.report_compact_link(site, other);
            self.network.close_connection(site, other);
        }
    }

    fn replace_store(&mut self, site: usize, backup: Option<Model>) {
        self.losses.insert(site);
        self.deliberate.on_loss(site);
        self.doubt_hand_overs_of(site);
        for message in self.written.values_mut() {
            message.losses.insert(site);
        }
        // A store cannot be replaced within a millisecond.
        self.network.sites[site].crash();
        self.wait(1);
        self.alerts.on_loss(site, backup.is_some());
        self.network.sites[site].store().restore(backup.unwrap_or_default());
        self.restart(site, self.network.clock_offsets[site]);
        self.configure(site);
    }

    pub fn recover(&mut self, site: usize, trusts_all: bool) {
        self.recoveries += 1;
        self.rebuilt.remove(&site);
        let trust = self.peers_of(site).filter(|_| trusts_all).map(|other| domain(other).into()).collect();
        let release = self.withheld_from(site).into_iter().filter(|other| self.outsider != Some(*other));
        let release = release.map(|other| domain(other).into()).collect();
        let request = RecoveryRequest { id: self.recoveries.to_string().into(), trust, release, former_hub: None };
        self.network.admin(site, Command::Recover(request)).unwrap();
    }

    /// The sites that the problem `HistoryWithheld` names.
    pub fn withheld_from(&self, site: usize) -> BTreeSet<usize> {
        let peerings = self.network.sites[site].nodes().flat_map(warren_node::Node::peerings);
        let withheld: Vec<_> = peerings.filter(|it| it.archive.withheld_at.is_some()).map(|it| it.peer).collect();
        let is_named = |other: &usize| withheld.iter().any(|peer| peer.domain().as_str() == domain(*other));
        self.peers_of(site).filter(is_named).collect()
    }

    /// The administrator stops waiting for absent sites, but accepts no loss that more trust would avoid.
    fn end_recovery(&mut self, site: usize) {
        let is_absent = |peer: &str| {
            let is_cut = |other: usize| self.network.outages.contains_key(&(site.min(other), site.max(other)));
            self.peers_of(site).any(|other| domain(other) == peer && is_cut(other))
        };
        let is_settled =
            |peer: &str, source: &SourceProgress| source.untrusted == 0 && (source.state.is_final() || is_absent(peer));
        let record = self.network.sites[site].nodes().find_map(warren_node::Node::recovery);
        let open = record.filter(|it| it.ended.is_none() && !it.sources.is_empty());
        if open.is_some_and(|it| it.sources.iter().all(|(peer, source)| is_settled(peer, source))) {
            self.network.admin(site, Command::EndRecovery).unwrap();
        }
    }

    /// Joins as the site's user, unless that user is an occupant.
    pub fn join(&mut self, site: usize) {
        self.join_as(site, &user(site, 0), &format!("s{site}"));
    }

    pub fn join_as(&mut self, site: usize, from: &str, nick: &str) {
        let to = room(site);
        let roster = self.network.sites[site].nodes().find_map(|node| Some(node.room(&to)?.roster()));
        if !roster.is_some_and(|roster| roster.iter().any(|(_, jid, ..)| jid.as_str() == from)) {
            let join = format!("<x xmlns='{}'><history maxstanzas='0'/></x>", ns::MUC);
            self.network.inject(site, &format!("<presence from='{from}' to='{to}/{nick}'>{join}</presence>"));
            self.network.route_output();
        }
    }

    /// Sends a stanza as the site's user, who first joins if necessary. Returns what the user gets at once.
    fn send(&mut self, site: usize, name: &str, attributes: &str, children: &str) -> &[Stanza] {
        self.join(site);
        self.send_as(site, &user(site, 0), name, attributes, children)
    }

    pub fn send_as(&mut self, site: usize, from: &str, name: &str, attributes: &str, children: &str) -> &[Stanza] {
        let to = room(site);
        let before = self.network.to_users.len();
        self.network.inject(site, &format!("<{name} from='{from}' to='{to}' {attributes}>{children}</{name}>"));
        self.network.route_output();
        &self.network.to_users[before..]
    }

    pub fn write(&mut self, site: usize, number: usize, file: Option<File>) {
        let url = file.as_ref().map_or_default(File::url);
        let body = format!("<body>m{number} {url}</body>{}", self.deliberate.headers_of(number));
        let echoes = self.send(site, "message", &format!("type='groupchat' id='m{number}'"), &body);
        let mut echo = echoes.iter().filter(|echo| number_of(echo.head.id.as_deref()) == Some(number));
        let stanza_id = echo.find_map(|echo| Some(echo.content.find("stanza-id", ns::SID)?.attr("id")?.into()));
        if let Some(stanza_id) = stanza_id {
            let serial = self.written.len();
            let message = Written { site, serial, stanza_id, file, is_removed: false, losses: BTreeSet::new() };
            self.written.insert(number, message);
            self.deliberate.on_written(site, number);
        }
    }

    fn remove(&mut self, site: usize, number: usize) {
        let Some(message) = self.written.get_mut(&number) else { return };
        message.is_removed = true;
        let id = message.stanza_id.clone();
        if message.site == site {
            let retract = format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT);
            self.send(site, "message", &format!("type='groupchat' id='r{number}'"), &retract);
        } else {
            let moderate =
                format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
            self.send(site, "iq", "type='set' id='moderate'", &moderate);
        }
    }

    /// The messages and notices in a site's log.
    pub fn message_rows(&mut self, site: usize) -> Vec<LogRow> {
        let room: BareJid = room(site);
        if self.network.room_rows(site, &room).is_none() {
            return Vec::new();
        }
        self.network.room_log(site, &room).into_iter().filter(|row| row.kind == LogKind::Message).collect()
    }

    pub fn messages(&mut self, site: usize) -> Vec<(UnixMs, Message)> {
        let rows = self.message_rows(site).into_iter();
        let decode = |payload: Vec<u8>| match Payload::decode(&payload)? {
            Payload::Message(message) => Some(message),
            _ => None,
        };
        rows.filter_map(|row| Some((row.sent_at, decode(row.payload)?))).collect()
    }

    /// The users' messages in a site's log, each with its number.
    pub fn stored(&mut self, site: usize) -> Vec<(usize, Message)> {
        let messages = self.messages(site).into_iter();
        messages.filter_map(|(_, message)| Some((number_of(message.id.as_deref())?, message))).collect()
    }

    /// The numbers of the messages whose retraction or moderation is in a site's log.
    pub fn removals(&mut self, site: usize) -> Vec<usize> {
        let target = |(_, message): (UnixMs, Message)| {
            let content = Content::parse(&message.content).ok()?;
            Some(content.find("retract", ns::RETRACT)?.attr("id")?.into_owned())
        };
        let targets: Vec<_> = self.messages(site).into_iter().filter_map(target).collect();
        self.written.iter().filter(|(_, it)| targets.contains(&it.stanza_id)).map(|(number, _)| *number).collect()
    }
}
