//! The simulated world: the sites, the XMPP servers and their clients, driven by one event queue in virtual time and
//! one random number generator.

mod actions;
mod client;
mod clock;
mod command;
mod compact;
mod control;
mod conversation;
mod declare;
mod direct;
mod disaster;
mod equal_sites;
mod files;
mod finish;
mod fleet;
mod inject;
mod invitation;
mod ledger;
mod link;
mod malicious_peer;
mod member;
mod mesh;
mod misbehave;
mod moderate;
mod moves;
mod owners;
mod people;
mod process;
mod queue;
mod reconfigure;
mod recovery;
mod reports;
mod s2s;
mod s2s_mode;
mod server;
mod shared;
mod shutdown;
mod site;
mod site_list;
mod status;
mod store;

use std::collections::{BTreeMap, BTreeSet};

use warren_node::Request;
use warren_store::FaultyStore;
use warren_xmpp::Stanza;

use crate::coverage::Coverage;
use crate::fault::{CutCounts, FaultCounts, ScheduledFault};
use crate::fault_injection::FaultInjection;
use crate::history::fleet::{FleetHistory, FleetRoom};
use crate::history::shared::SharedRoom;
use crate::history::{History, Token};
use crate::names::{Domain, Location, MS, Micros, SEC};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::trace::Trace;
use crate::user_action::ActionCounts;
use client::Client;
use compact::CompactLink;
use conversation::Conversation;
use direct::DirectWorld;
use files::Files;
use fleet::FleetState;
use invitation::Invitation;
use ledger::Ledger;
use queue::{ChannelId, Event, Queue};
use s2s::{Routes, Stream, StreamId};
use shared::SharedState;
use site::Site;
use status::StatusProbe;

/// The wall-clock time at which every run starts (2026-11-20T12:00:00Z).
pub(crate) const START_UNIX_MS: u64 = 1_795_176_000_000;
/// A run with more events than this is considered not to terminate.
const MAX_EVENTS: u64 = 2_000_000;
/// How long a run may continue after its end, until the sites have finished their pending work.
const MAX_OVERTIME: Micros = 5 * SEC;

/// A stanza in transit.
#[derive(Clone, Debug)]
struct Envelope {
    stanza: Stanza,
    /// The stanza's serial number among all stanzas that its site sent to the destination domain. It is 0 if the stanza
    /// does not come from a Warren site.
    position: u64,
    /// In S2S mode, the node that wrote the stanza. Otherwise 0.
    node: usize,
    /// When the node wrote the stanza. It is 0 if the stanza does not come from a Warren site.
    written_at: Micros,
}

impl Envelope {
    fn new(stanza: Stanza) -> Self {
        Self { stanza, position: 0, node: 0, written_at: 0 }
    }
}

/// The complete state of a simulation.
pub struct World {
    plan: Plan,
    injection: Option<FaultInjection>,
    now: Micros,
    rng: Rng,
    queue: Queue,
    sites: Vec<Site>,
    routes: Routes,
    streams: BTreeMap<StreamId, Stream>,
    compact: Option<CompactLink>,
    ledgers: BTreeMap<(Location, Domain), Ledger>,
    clients: Vec<Client>,
    direct: DirectWorld,
    conversation: Option<Conversation>,
    invitation: Option<Invitation>,
    shared: Vec<SharedState>,
    /// Parallel to `shared` in a fleet, and otherwise empty.
    fleet: Vec<FleetState>,
    /// The room of each call of `command_room`.
    commanded_rooms: BTreeMap<u64, jid::BareJid>,
    /// The situations that the history does not show.
    pub coverage: Coverage,
    status: StatusProbe,
    files: Files,
    /// Number of files that have reached another site, counted once for each site.
    pub file_copies: usize,
    /// Number of messages that the audit has repaired in a swarm run without a loss.
    pub repaired: u64,
    /// The record for the checker.
    pub history: History,
    arrivals: u64,
    forged_stanzas: u64,
    scheduled_faults: Vec<ScheduledFault>,
    faults_enabled: bool,
    /// The (site, user domain) pairs for which a fault has affected delivery from the site to those users.
    disturbed: BTreeSet<(usize, Domain)>,
    /// The (site, user domain) pairs for which a server has delivered the site's stanzas out of order.
    reordered: BTreeSet<(usize, Domain)>,
    /// For each (site, user domain) pair, the write time and the node of the newest room output that has arrived.
    newest_output: BTreeMap<(usize, Domain), (Micros, usize)>,
    /// A reusable buffer for the I/O requests that a node emits while it handles an input.
    requests: Vec<Request>,
    /// The trace of the run.
    pub trace: Trace,
    /// Occurrences of each fault at each step.
    pub fault_counts: FaultCounts,
    /// Occurrences of each user action.
    pub action_counts: ActionCounts,
    /// Number of events processed, excluding periodic ones.
    pub events: u64,
}

impl World {
    /// Creates the world at time zero.
    pub fn new(plan: Plan, injection: Option<FaultInjection>, trace: Trace) -> Self {
        let rng = Rng::new(plan.seed);
        let scheduled_faults = plan.faults.clone();
        let fleet_rooms = if plan.fleet().is_some() { plan.shared_rooms() } else { &[] };
        Self {
            injection,
            now: 0,
            rng,
            queue: Queue::default(),
            sites: plan.tree.sites().map(Site::new).collect(),
            routes: Routes::default(),
            streams: BTreeMap::new(),
            compact: plan.compact.map(|compact| CompactLink::new(compact, plan.seed)),
            ledgers: BTreeMap::new(),
            clients: Vec::new(),
            direct: DirectWorld::new(&plan),
            conversation: Conversation::plan(&plan),
            invitation: Invitation::plan(&plan),
            shared: plan.shared_rooms().iter().map(|room| SharedState::new(&plan, room)).collect(),
            fleet: fleet_rooms.iter().map(|room| FleetState::new(&plan, room)).collect(),
            commanded_rooms: BTreeMap::new(),
            coverage: Coverage::default(),
            status: StatusProbe::new(&plan),
            files: Files::new(&plan),
            file_copies: 0,
            repaired: 0,
            history: History {
                tree: plan.tree.clone(),
                shared: plan.shared_rooms().iter().cloned().map(SharedRoom::new).collect(),
                fleet: plan
                    .fleet()
                    .cloned()
                    .map(|plan| FleetHistory { plan, rooms: vec![FleetRoom::default(); fleet_rooms.len()] }),
                has_compact_link: plan.compact.is_some(),
                ..History::default()
            },
            arrivals: 0,
            forged_stanzas: 0,
            scheduled_faults,
            faults_enabled: true,
            disturbed: BTreeSet::new(),
            reordered: BTreeSet::new(),
            newest_output: BTreeMap::new(),
            requests: Vec::new(),
            trace,
            fault_counts: FaultCounts::default(),
            action_counts: ActionCounts::default(),
            events: 0,
            plan,
        }
    }

    /// Runs the simulation to its end, and completes the history.
    pub fn run(&mut self) {
        self.set_up();
        let end = self.plan.end_time();
        while let Some((at, event)) = self.queue.pop() {
            // A timer may have caused a write just before the end.
            if at > end && (at > end + MAX_OVERTIME || self.is_quiescent()) {
                break;
            }
            self.now = self.now.max(at);
            // Periodic events occur even in an idle system, so they are not counted.
            self.events += u64::from(!event.is_periodic());
            if self.events > MAX_EVENTS {
                self.history.errors.push("the run exceeded the event limit".to_owned());
                break;
            }
            self.trace.mix(at);
            self.dispatch(event);
            if !self.history.errors.is_empty() {
                break;
            }
        }
        self.record_final_state();
        if self.history.errors.is_empty() {
            self.check_configuration();
            self.check_final_delivery_status();
            self.check_final_audits();
            self.check_final_files();
            self.check_final_owners();
            self.check_final_reports();
            self.check_final_people();
            self.check_final_web_users();
            self.check_final_site_lists();
        }
    }

    /// The cuts of the compact link so far.
    pub fn cuts(&self) -> CutCounts {
        self.compact.as_ref().map_or_default(CompactLink::cuts)
    }

    fn set_up(&mut self) {
        self.trace.line(0, || format!("{:?}", self.plan));
        for site in self.plan.tree.sites() {
            self.sites[site].store = FaultyStore::new(self.configured_store(site));
            for at in Location::all_of(site) {
                // Stagger the starts, so that any node can be the first.
                let wait = if site == 0 { self.rng.range(0, 1500) * MS } else { 0 };
                self.schedule_in(wait, Event::Start(at));
            }
            if self.sites[site].is_shared() {
                self.poll_mesh(site);
            }
        }
        for user in 0..self.plan.users.len() {
            let at = self.rng.range(500_000, 6_000_000);
            self.schedule_in(at, Event::Respawn(user));
        }
        self.set_up_direct_users();
        if let Some((site, at)) = self.plan.tail_loss {
            self.queue.push(at, Event::LoseTail(site));
            self.schedule_in(1_000_000, Event::Snapshot(site));
        }
        if let Some(begin) = self.plan.rolling_update {
            let mut at = begin;
            for location in Location::all_of(0) {
                self.queue.push(at, Event::Terminate(location));
                at += self.rng.range(4, 12) * SEC;
            }
        }
        if self.conversation.is_some() {
            self.queue.push(self.plan.faults_start, Event::Conversation);
        }
        if self.invitation.is_some() {
            self.queue.push(self.plan.faults_start, Event::Invitation);
        }
        if self.plan.delivery {
            self.queue.push(self.plan.faults_start, Event::DeliveryStatus);
        }
        if self.plan.files {
            self.queue.push(self.plan.faults_start, Event::Files);
        }
        if self.plan.forgery_target.is_some() {
            self.queue.push(self.plan.faults_start, Event::Forge);
        }
        if self.compact.is_some() {
            self.schedule_in(0, Event::PollCompactLink);
        }
        for room in 0..self.shared.len() {
            self.queue.push(4 * SEC, Event::SharedRoom(room));
        }
        if self.plan.swarm.is_some() {
            self.schedule_in(0, Event::FleetViews);
        }
        self.schedule_disasters();
        self.queue.push(self.plan.faults_end, Event::EndOfFaults);
        self.schedule_final_phase();
    }

    fn dispatch(&mut self, event: Event) {
        match event {
            Event::Deliver(channel) => self.deliver_next(channel),
            Event::Tick(pid) => self.tick(pid),
            Event::WriteOutput(pid) => self.write_output(pid),
            Event::Store(pid, stage) => self.advance_commit(pid, stage),
            Event::Orphan(site, tx, done) => self.decide_orphan(site, tx, done),
            Event::Read(pid, read, query) => self.run_query(pid, read, &query),
            Event::Input(pid, input) => self.deliver_input(pid, *input),
            Event::Start(at) => self.start(at),
            Event::Connect(pid) => self.connect(pid),
            Event::LinkDown(pid, connection) => self.link_down(pid, connection),
            Event::Cut(at, connection) => self.cut_connection(at, connection),
            Event::MemberTick(pid) => self.wake_member(pid),
            Event::Drain(pid) => self.advance_shutdown(pid),
            Event::Terminate(at) => self.terminate(at),
            Event::Kill(pid) => self.kill(pid),
            Event::TryExit(pid, retries_left) => self.try_exit(pid, retries_left),
            Event::PollMesh(site) => self.poll_mesh(site),
            Event::Session(site, number, end) => self.deliver_session_item(site, number, end),
            Event::EndSession(site, number) => self.cut_session(site, number, false),
            Event::Redial(pid, other, incarnation) => self.redial(pid, other, incarnation),
            Event::ClusterRequest(pid, me, request) => self.handle_cluster_request(pid, me, request),
            Event::ClusterResponse(pid, response) => self.handle_cluster_response(pid, response),
            Event::Handshake(stream, generation) => self.handshake(stream, generation),
            Event::ResetStreams(a, b, resend) => self.reset_streams(a, b, resend),
            Event::PollCompactLink => self.poll_compact_link(),
            Event::Crash(at) => self.crash_if_faults_enabled(at),
            Event::Snapshot(site) => self.snapshot(site),
            Event::LoseTail(site) => self.lose_tail(site),
            Event::Disaster(disaster) => self.strike(disaster),
            Event::LateStanza(site, stanza) => self.route_to_service(site, Envelope::new(*stanza)),
            Event::SharedRoom(room) => self.act_in_shared_room(room),
            Event::Act(client) => self.act(client),
            Event::Direct(event) => self.dispatch_direct(event),
            Event::Forge => self.send_forgeries(),
            Event::Conversation => self.advance_conversation(),
            Event::DeliveryStatus => self.poll_delivery_status(),
            Event::FleetViews => self.feed_fleet_views(),
            Event::Files => self.poll_files(),
            Event::Invitation => self.advance_invitation(),
            Event::Respawn(user) => self.respawn(user),
            Event::EndHibernation(client) => self.end_hibernation(client),
            Event::EndOfFaults => self.stop_faults(),
            Event::RejoinAll => self.rejoin_all(),
            Event::FinalMessages => self.send_final_messages(),
        }
    }

    fn deliver_next(&mut self, channel: ChannelId) {
        match channel {
            ChannelId::Out(at) => self.arrive_at_server(at),
            ChannelId::In(at) => self.arrive_at_node(at),
            ChannelId::S2s(stream) => self.arrive_over_s2s(stream),
            ChannelId::Up(client) => self.arrive_from_client(client),
            ChannelId::Down(client) => self.arrive_at_client(client),
        }
    }

    fn schedule_in(&mut self, wait: Micros, event: Event) {
        self.queue.push(self.now + wait, event);
    }

    /// Records that a fault affected delivery from `site` to the users of `domain`, or to all users if `domain` is
    /// `None`. The checker then tolerates duplicates and reordering for those users.
    fn mark_disturbed(&mut self, site: usize, domain: Option<Domain>) {
        for users in self.plan.tree.servers().map(Domain::users) {
            if domain.is_none_or(|domain| domain == users) {
                self.disturbed.insert((site, users));
            }
        }
    }

    fn find_client(&self, jid: &jid::Jid) -> Option<usize> {
        self.clients.iter().rposition(|client| client.jid == *jid)
    }

    fn sent_message(&mut self, token: Token) -> Option<&mut crate::history::SentMessage> {
        self.history.sent.get_mut(token)
    }
}
