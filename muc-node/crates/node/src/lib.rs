//! The deterministic core of a node. It routes inbound stanzas to rooms, passes the rooms' output to [`Egress`] for
//! sending, and passes their writes to the store. It has no I/O, clock or randomness.
//!
//! The caller (the *shell*) performs all I/O. It passes inputs to [`Node::handle`], executes the resulting [`Request`]s
//! in order, and sends the bytes from [`Node::write`] over the connection to the XMPP network (the *link*).
//!
//! A [`Node`] consists of parts that each own their state. A function takes the whole node only if it coordinates
//! several parts. To follow a message, read `inbound`, [`host`] and `delivery`, in that order.

pub mod admin;
mod admission;
mod checkpoint;
mod cluster;
mod config;
mod delivery;
mod direct;
mod entropy;
pub mod fleet;
pub mod host;
mod inbound;
mod io;
mod link;
pub mod monitor;
mod people;
mod recovery;
pub mod relay;
mod router;
mod service;
mod stored;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_control::Registry;
use warren_egress::Egress;
use warren_model::people::PeerLists;
use warren_model::recovery::RecoveryRecord;
use warren_model::{Batch, Completion, Incarnation, Now, QueryResult, Routed, Shard};
use warren_room::{PeeringHealth, ReadId, Room, Site};
use warren_xmpp::direct::{Delivery, GatewayId};

pub use admission::MAX_FANOUT_BYTES;
pub use cluster::{Entry, Frame, RoomSizes, change_owners};
pub use config::{Outcome, RoomReview};
pub use direct::{GatewayFrame, Record, RowMark};
pub use io::{Input, Request, Settings};
pub use link::home_shard;
pub use recovery::LOSS_RECORD_ID;
pub use stored::{StoredState, build_registry};
pub use warren_egress::LinkReport;

use admin::AdminState;
use admission::Admission;
use checkpoint::Checkpoint;
use cluster::{ClusterState, ownership};
use config::{CallHandler, ConfigState};
use direct::DirectState;
use entropy::Entropy;
use fleet::FleetState;
use host::{Epochs, RoomHost};
use inbound::Source;
use io::{
    ADMIN_READ_IDS, FIRST_NODE_WRITE_ID, HOLDINGS_READ_IDS, READ_ANNOUNCEMENT_ROOMS, READ_DECLARATION, READ_OBJECTS,
    READ_OCCUPIED, READ_RECOVERIES, READ_ROOM_LIST, READ_SERVICE_BANS, REVIEW_READ_IDS,
};
use link::LinkState;
use monitor::Monitor;
use people::PeopleState;
use recovery::RecoveryState;
use router::{Forwarded, Router};
use service::ServiceState;

/// The state machine of one node.
pub struct Node {
    admission: Admission,
    router: Router,
    host: RoomHost,
    egress: Egress,
    link: LinkState,
    direct: DirectState,
    cluster: ClusterState,
    config: ConfigState,
    service: ServiceState,
    /// `None` unless this node is the leader and has had an [`Input::Fleet`].
    fleet: Option<FleetState>,
    people: PeopleState,
    recovery: RecoveryState,
    admin: AdminState,
    checkpoint: Checkpoint,
    entropy: Entropy,
    monitor: Monitor,
    /// Collects the requests for the caller. [`Node::handle`] swaps the caller's vector in here, and swaps it back
    /// before it returns.
    requests: Vec<Request>,
}

impl Node {
    /// Creates a node for `domain`. Rooms are partitioned into shards. A standalone node owns all shards from the
    /// start. A cluster member owns none until an [`Input::View`] assigns them.
    pub fn new(domain: &str, settings: Settings, stored: StoredState, now: Now, requests: &mut Vec<Request>) -> Self {
        let mut config =
            ConfigState::new(domain, stored.registry, stored.defaults, stored.standbys, stored.bans, stored.file_key);
        let mut recovery = RecoveryState::new(stored.recoveries);
        config.resolve_recovery(&mut recovery, now);
        let cluster = ClusterState::new(domain, &settings, now);
        let epochs = if settings.standalone { settings.epochs } else { Epochs::none() };
        let (timers, incarnation) = (config.site().timers, cluster::ping_tag(settings.me));
        let mut node = Self {
            admission: Admission::default(),
            router: Router::default(),
            host: RoomHost::new(settings.host, epochs, config.site().clone()),
            egress: Egress::new(domain, warren_egress::Settings { timers, incarnation, ..settings.egress }),
            link: LinkState::new(settings.standalone),
            direct: DirectState::new(settings.me, settings.standalone),
            cluster,
            config,
            service: ServiceState::new(settings.standalone),
            fleet: None,
            people: PeopleState::default(),
            recovery,
            admin: AdminState::new(settings.standalone, now),
            checkpoint: Checkpoint::new(settings.lane, now),
            entropy: Entropy::new(settings.seed),
            monitor: Monitor::default(),
            requests: std::mem::take(requests),
        };
        node.egress.set_peers(node.config.site().peers.values(), now);
        direct::configure(&mut node, now);
        if settings.standalone {
            node.cluster.preloader().wake_occupied(stored.occupied, node.config.registry(), &mut node.host, now);
        } else {
            link::reconcile(&mut node, now);
        }
        delivery::drain(&mut node, now);
        std::mem::swap(&mut node.requests, requests);
        node
    }

    /// Processes one input and appends the resulting requests.
    pub fn handle(&mut self, input: Input, now: Now, requests: &mut Vec<Request>) {
        std::mem::swap(&mut self.requests, requests);
        match input {
            Input::LinkUp => self.link.handle_up(&mut self.egress, now),
            Input::LinkDown => self.link.handle_down(&mut self.egress, now),
            Input::LinkFailed(error) => self.link.handle_failure(error),
            Input::StreamLost(remote, clean) => self.egress.stream_lost(&remote, clean, now),
            Input::IncomingLost(remote, clean) => {
                // The stream may have carried stanzas for rooms on any node, so all nodes must learn of its loss.
                self.egress.stream_lost(&remote, clean, now);
                self.cluster.broadcast(&Frame::StreamLost { remote, clean }, &mut self.requests);
            }
            Input::Acknowledged(remote, write) => self.egress.acknowledged(&remote, write),
            Input::Unreachable(remote) => self.egress.unreachable(&remote, now),
            Input::LinkReport(remote, report) => self.egress.report_link(&remote, report, now),
            Input::ReadingPaused => self.egress.reading_paused(now),
            Input::Stanza(stanza) => inbound::handle_stanza(self, stanza, Source::Link, now),
            Input::Gateway(event) => direct::handle_event(self, event, now),
            Input::Read(read, result) => self.handle_read_result(read, result, now),
            Input::Store(completions) => self.handle_completions(completions, now),
            Input::Change { call, change } => self.calls(now).submit(call, change),
            Input::RequestReports { call, objects } => {
                let local =
                    config::local_reports(&objects, self.config.registry(), &self.host, &self.link, &self.monitor);
                self.config.request_reports(call, local, &self.cluster, now, &mut self.requests);
            }
            Input::Admin { call, command } => admin::submit(self, call, *command, now),
            Input::Groups(groups) => config::set_groups(self, groups, now),
            Input::Blocklists(lists) => config::set_blocklists(self, lists, now),
            Input::Standbys(standbys) => config::set_standbys(self, standbys, now),
            Input::ExpiryPause(paused_at) => config::set_expiry_pause(self, paused_at, now),
            Input::Accounts(names) => people::set_accounts(self, names, now),
            Input::StoredLists(lists) => people::set_stored(self, lists, now),
            Input::Fleet(view) => {
                fleet::handle_view(self, &view, now);
                people::handle_view(self, &view, now);
            }
            Input::View(view) => ownership::handle_view(self, &view, now),
            Input::Connected(node) => ownership::handle_connected(self, node, ownership::Release::Current, now),
            Input::ConnectedToOlder(node) => ownership::handle_connected(self, node, ownership::Release::Older, now),
            Input::Disconnected(node) => ownership::handle_disconnected(self, node, now),
            Input::Frame(from, frame) => self.handle_frame(from, frame, now),
            Input::ConnectionRefused(node) => self.cluster.report_not_listening(node, &mut self.requests),
            Input::Freeze(shards) => self.cluster.handover().freeze(shards, &mut self.host, &self.egress, now),
            Input::Moved(moved) => ownership::handle_moved(self, &moved, now),
            Input::Thaw(shards) => self.cluster.handover().thaw(shards, &mut self.host, now),
            Input::Drain => self.cluster.handover().drain(&mut self.host, &self.egress, now),
            Input::Flush => {
                inbound::flush_delayed(self, now);
                self.host.flush(now);
                self.run_checkpoint(now);
            }
            Input::Tick => self.tick(now),
        }
        delivery::drain(self, now);
        self.report_backlog(0);
        self.router.flush_acks(&self.cluster, &mut self.requests);
        let ready = self.cluster.handover().poll(&mut self.egress, self.checkpoint.batch(), now);
        self.requests.extend(ready.map(Request::Member));
        std::mem::swap(&mut self.requests, requests);
    }

    /// When [`Input::Tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let deadlines = [
            self.admission.deadline().filter(|_| !inbound::is_link_busy(&self.egress, &self.config)),
            self.router.deadline(),
            self.host.next_deadline(),
            self.egress.next_deadline(),
            self.cluster.deadline(),
            self.config.deadline(),
            Some(self.checkpoint.deadline()),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Appends about `max` bytes of output for the XMPP connection to `out`. Returns the number of bytes appended.
    pub fn write(&mut self, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        let written = self.egress.write(out, max, now);
        self.report_backlog(written);
        written
    }

    /// Appends about `max` bytes of whole stanzas for one domain to `out`. Returns the number of bytes appended.
    pub fn write_to(&mut self, remote: &str, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        let written = self.egress.write_to(remote, out, max, now);
        self.report_backlog(written);
        written
    }

    /// Whether [`Node::write_direct`] has work.
    pub fn direct_ready(&self) -> bool {
        self.direct.is_ready(&self.egress, &self.cluster)
    }

    /// Returns the next deliveries for this node's gateway, and appends the requests that pass output to the others.
    pub fn write_direct(&mut self, now: Now, requests: &mut Vec<Request>) -> Vec<Delivery> {
        std::mem::swap(&mut self.requests, requests);
        let (deliveries, written) = direct::write(self, now);
        self.report_backlog(written);
        self.router.flush_acks(&self.cluster, &mut self.requests);
        std::mem::swap(&mut self.requests, requests);
        deliveries
    }

    /// Queues a serialised stanza that does not originate from a room.
    pub fn send(&mut self, stanza: bytes::Bytes) {
        self.egress.queue_reply(stanza);
    }

    /// Whether [`Node::write`] has output.
    pub fn ready(&self) -> bool {
        self.egress.ready()
    }

    /// Whether [`Node::write`] has output, or will have once the XMPP server has caught up.
    pub fn has_output(&self) -> bool {
        self.egress.has_output()
    }

    /// Whether the output written so far ends at a stanza boundary. Only then may the caller insert its own data into
    /// the XML stream.
    pub fn at_boundary(&self) -> bool {
        self.egress.at_boundary()
    }

    /// Bytes of input that is not durable yet.
    pub fn uncommitted_bytes(&self) -> usize {
        self.host.queued_bytes() + self.router.bytes()
    }

    /// Bytes of input that is not durable yet, counted only for the node with the largest backlog. Input counts towards
    /// the node that owns its room, which may be this node. The caller stops reading from the network when the value is
    /// too high.
    pub fn busiest_node_bytes(&self) -> usize {
        self.host.queued_bytes().max(self.router.max_bytes_per_owner())
    }

    /// Asks the remote domains to confirm that they have received all output so far. Returns true while a reachable
    /// domain has yet to confirm.
    pub fn request_confirmation(&mut self, now: Now) -> bool {
        self.egress.request_confirmation(|_| true, now)
    }

    /// Pings the domain `remote` unless it was pinged within `interval`. See [`Egress::probe`].
    pub fn probe(&mut self, remote: &str, interval: Duration, now: Now) {
        self.egress.probe(remote, interval, now);
    }

    /// Bytes of stanzas that wait for a rate limit.
    pub fn delayed_bytes(&self) -> usize {
        self.admission.delayed_bytes()
    }

    /// Bytes of inbound stanzas that rooms have not processed yet. Each waits until earlier output has been sent, or
    /// until its client has received the response to an earlier join.
    pub fn deferred_bytes(&self) -> usize {
        self.host.deferred_bytes()
    }

    /// Bytes of output that are held back until the store commits the rooms' writes. A stanza counts once for each
    /// recipient.
    pub fn unreleased_bytes(&self) -> usize {
        self.host.unreleased_bytes()
    }

    /// The shards that this node owns.
    pub fn shards(&self) -> impl Iterator<Item = Shard> {
        (0..warren_model::ids::SHARDS).map(Shard).filter(|shard| self.host.owns(*shard))
    }

    /// The node that owns `shard`, as far as this node knows.
    pub fn owner(&self, shard: Shard) -> Option<Incarnation> {
        self.cluster.owner(shard).node
    }

    /// The ownership epoch of each shard that this node owns. A shard's epoch increases with every new owner.
    pub fn epochs(&self) -> &Epochs {
        self.host.epochs()
    }

    /// The applied configuration objects.
    pub fn registry(&self) -> &Registry {
        self.config.registry()
    }

    /// A room, if it is loaded.
    pub fn room(&self, jid: &BareJid) -> Option<&Room> {
        self.host.room(jid)
    }

    /// All loaded rooms.
    pub fn rooms(&self) -> impl Iterator<Item = &Room> {
        self.host.rooms()
    }

    /// The peerings of the loaded rooms, and the joins of peers that this node has recently refused.
    pub fn peerings(&self) -> impl Iterator<Item = PeeringHealth<'_>> {
        self.monitor.peerings(&self.host)
    }

    /// The detached copies that this node runs. A copy is always loaded.
    pub fn detached_copies(&self) -> impl Iterator<Item = &BareJid> {
        self.host.rooms().filter(|room| room.is_detached_copy()).map(Room::jid)
    }

    /// The rooms that this node's rooms follow or have followed on hubs that are no longer peers.
    pub fn lost_sources(&self) -> impl Iterator<Item = &BareJid> {
        self.host.rooms().filter_map(warren_room::lost_source)
    }

    /// The sites that have responded to this leader, each with its report, or with `None` if it does not report.
    pub fn fleet_reports(&self) -> impl Iterator<Item = (&str, Option<&fleet::Report>)> {
        self.fleet.iter().flat_map(FleetState::reports)
    }

    /// On the leader, the peers' lists of people, which the caller must store. If it is `None`, the caller must instead
    /// pass the stored lists as [`Input::StoredLists`].
    pub fn lists_to_store(&self) -> Option<&PeerLists> {
        if self.is_leader() { self.people.received() } else { None }
    }

    /// The site's latest recovery. While it is open, only the leader has its current progress.
    pub fn recovery(&self) -> Option<&RecoveryRecord> {
        self.recovery.latest()
    }

    /// Whether a peer has shown, since the last recovery, that the site has lost data.
    pub fn has_detected_loss(&self) -> bool {
        self.recovery.is_needed()
    }

    /// Whether this node acts for the whole site.
    pub fn is_leader(&self) -> bool {
        self.cluster.is_leader()
    }

    /// The latency of messages, and the traffic of each peer.
    pub fn monitor(&self) -> &Monitor {
        &self.monitor
    }

    /// Why the last attempt to connect to the XMPP network failed. Empty while the link is up.
    pub fn link_error(&self) -> &str {
        self.link.error()
    }

    /// The site configuration that the rooms use. A change replaces the whole `Arc`.
    pub fn site(&self) -> &Arc<Site> {
        self.config.site()
    }

    /// The outbound queues and the delivery state of each remote domain, for metrics and status.
    pub fn egress(&self) -> &Egress {
        &self.egress
    }

    /// The number of stanzas refused since the start, by the limit that they exceeded.
    pub fn refused(&self) -> &BTreeMap<&'static str, u64> {
        self.admission.refused()
    }

    /// How many stanzas were delayed since the start, by rate limit.
    pub fn delayed(&self) -> &BTreeMap<&'static str, u64> {
        self.admission.delayed()
    }

    /// The id of this node's gateway, which serves the clients that connect directly.
    pub fn gateway(&self) -> GatewayId {
        GatewayId::of(self.cluster.me())
    }

    /// The domain that this node serves.
    pub fn domain(&self) -> &str {
        &self.config.site().domain
    }

    /// Whether this node should be connected to the XMPP network. In S2S mode, every node should. In component mode,
    /// only the cluster's leader should.
    pub fn has_link(&self) -> bool {
        self.config.shares_rooms() || self.cluster.is_leader()
    }

    /// Whether this node is ready to take over the component connection. That is the case if another node holds the
    /// connection and this node can reach it.
    pub fn is_standby(&self) -> bool {
        !self.has_link() && self.cluster.leader().is_some_and(|leader| self.cluster.is_connected(leader))
    }

    /// Returns the handler for requests (calls) to apply or remove a configuration object. It borrows the parts of the
    /// node that it needs.
    fn calls(&mut self, now: Now) -> CallHandler<'_> {
        CallHandler::new(&mut self.config, &self.cluster, &mut self.host, &mut self.requests, now)
    }

    /// Dispatches the result of a store query to the part that issued it.
    fn handle_read_result(&mut self, read: ReadId, result: Result<QueryResult, String>, now: Now) {
        use QueryResult::{Objects, Occupied, Room, Rooms};
        match (read, result) {
            (READ_OBJECTS, Ok(Objects(objects))) => config::finish_refresh(self, Ok(objects), now),
            (READ_OBJECTS, Err(error)) => config::finish_refresh(self, Err(error), now),
            (READ_ROOM_LIST, Ok(Rooms(page))) => service::handle_room_page(self, Ok(page), now),
            (READ_ROOM_LIST, Err(error)) => service::handle_room_page(self, Err(error), now),
            (READ_ANNOUNCEMENT_ROOMS, Ok(Occupied(rooms))) => service::announce(self, Ok(rooms), now),
            (READ_ANNOUNCEMENT_ROOMS, Err(error)) => service::announce(self, Err(error), now),
            (READ_OCCUPIED, Ok(Occupied(rooms))) => {
                self.cluster.preloader().wake_occupied(rooms, self.config.registry(), &mut self.host, now);
            }
            (READ_OCCUPIED, Err(error)) => self.cluster.preloader().handle_read_error(&error, now),
            (READ_DECLARATION, Ok(Room { object: Some(object), .. })) => {
                config::handle_declaration_read(self, &object, now);
            }
            (READ_DECLARATION, _) => {}
            (READ_SERVICE_BANS, result) => admin::handle_bans_read(self, result, now),
            (READ_RECOVERIES, result) => recovery::handle_records_read(self, result, now),
            (read, result) if HOLDINGS_READ_IDS.contains(&read.0) => {
                recovery::holdings::handle_read_result(self, read, result, now);
            }
            (read, result) if ADMIN_READ_IDS.contains(&read.0) => admin::handle_read_result(self, read, result, now),
            (read, result) if REVIEW_READ_IDS.contains(&read.0) => self.calls(now).handle_review_read(read, result),
            (read, Ok(Room { rows, object, tombstone })) => {
                if let (Some(rows), Some(object)) = (&rows, &object) {
                    config::log_kept_settings(rows, object);
                }
                let object = object.filter(|object| !self.config.is_being_removed(object, &self.cluster));
                let declared = object.and_then(|object| config::declaration(&object, &mut self.entropy));
                self.host.handle_loaded(read, rows, declared, tombstone, now);
            }
            (read, result) => self.host.handle_read_result(read, result, now),
        }
    }

    /// Dispatches the results of writes to the parts that issued them.
    fn handle_completions(&mut self, completions: Vec<Completion>, now: Now) {
        let mut newest = Batch(0);
        for completion in completions {
            match completion {
                _ if recovery::writes::handle_completion(self, &completion, now) => {}
                _ if admin::handle_completion(self, &completion) => {}
                Completion::Done { write_id, lane, batch } => {
                    debug_assert_eq!(lane, self.checkpoint.lane(), "a node writes to one lane");
                    if write_id.0 >= FIRST_NODE_WRITE_ID {
                        config::handle_committed(self, write_id, now);
                    } else {
                        self.host.handle_completion(completion, now);
                    }
                    delivery::drain(self, now);
                    newest = newest.max(batch);
                }
                Completion::Failed { write_id, reason } if write_id.0 >= FIRST_NODE_WRITE_ID => {
                    config::handle_write_failure(self, write_id, &reason, now);
                }
                Completion::Fenced if self.cluster.handover().has_drained() => {}
                completion => self.host.handle_completion(completion, now),
            }
        }
        self.checkpoint.mark_released(newest);
    }

    /// Dispatches a mesh frame from another node.
    fn handle_frame(&mut self, from: Incarnation, frame: Frame, now: Now) {
        match frame {
            Frame::Stanza { n, shard, epoch, stanza } => {
                // The stanza may show whether its sender's domain is reachable, so `egress` inspects it before it is
                // routed.
                let _ = self.egress.handle_stanza(&stanza, now);
                let forwarded = Forwarded { routed: Routed { source: from, n }, shard, epoch, stanza };
                let route = self.router.receive(forwarded, &self.cluster);
                inbound::deliver(self, route, now);
            }
            Frame::Handled(numbers, None) => self.router.handle_acks(&numbers),
            Frame::Handled(numbers, Some(reply)) => {
                if let Some(finished) = numbers.first().and_then(|n| self.router.handle_refusal(from, *n, reply)) {
                    delivery::finish(self, finished);
                }
            }
            Frame::Deferred(numbers) => self.router.handle_deferrals(from, &numbers),
            Frame::Shards(entries) => ownership::handle_entries(self, &entries, now),
            Frame::Sizes(sizes) => ownership::handle_room_sizes(self, from, sizes),
            Frame::Latencies(domains) => {
                for (remote, latency) in domains {
                    self.egress.learn_latency(remote, latency, now);
                }
            }
            Frame::Pong(stanza) => drop(self.egress.handle_stanza(&stanza, now)),
            Frame::Service(stanza) if fleet::accepts(&stanza, self.config.site()) => {
                fleet::handle_stanza(self, &stanza, now);
            }
            Frame::Service(stanza) if people::accepts(&stanza, self.config.site()) => {
                people::handle_stanza(self, &stanza, now);
            }
            Frame::Service(stanza) => {
                if !recovery::handle_frame(self, &stanza, now)
                    && !service::quiet_peerings::handle_stanza(self, &stanza, now)
                {
                    let reply = self.service.handle_shared(&stanza, self.config.site(), now);
                    delivery::send_reply(&mut self.egress, reply);
                }
            }
            Frame::StreamLost { remote, clean } => self.egress.stream_lost(&remote, clean, now),
            Frame::Changed(change) => config::apply_committed_change(self, change, now),
            Frame::Call { call, change } => self.calls(now).handle_remote_call(from, call, change),
            Frame::CallResult { call, outcome } => self.calls(now).handle_result(call, outcome),
            Frame::RequestReports { call, objects } => {
                let reports =
                    config::local_reports(&objects, self.config.registry(), &self.host, &self.link, &self.monitor);
                self.cluster.send(from, Frame::Reports { call, reports }, &mut self.requests);
            }
            Frame::Reports { call, reports } => {
                self.config.handle_reports(from, call, reports, now, &mut self.requests);
            }
            Frame::Gateway(frame) => self.direct.handle_frame(from, frame, &self.cluster, now.mono),
            Frame::ConnectionRefused(node) => {
                self.requests.push(Request::Member(warren_mesh::Input::Refused { node, by: from }));
            }
        }
    }

    fn tick(&mut self, now: Now) {
        self.cluster.handover().freeze_postponed(&mut self.host, &self.egress, now);
        if self.host.next_deadline().is_some_and(|at| at <= now.mono) {
            self.host.poll_peer_links(&self.egress, now);
            self.host.tick(now);
        }
        if self.egress.next_deadline().is_some_and(|at| at <= now.mono) {
            self.egress.tick(now);
        }
        inbound::release_delayed(self, now);
        for expired in self.router.expire_unsent(now.mono) {
            delivery::finish(self, expired);
        }
        self.config.complete_reports(now, &mut self.requests);
        if self.checkpoint.deadline() <= now.mono {
            self.run_checkpoint(now);
        }
    }

    /// Periodic work: retries failed operations, refreshes caches and stores how far output is confirmed as delivered.
    fn run_checkpoint(&mut self, now: Now) {
        self.calls(now).retry();
        self.service.refresh_room_list(self.config.site(), now, &mut self.requests);
        self.config.read_declarations(&self.host, &mut self.requests);
        if self.link.is_up() {
            self.service.poll_peer_rooms(self.config.site(), &mut self.egress, now);
            service::quiet_peerings::poll(self, now);
        }
        if self.link.is_up() && self.cluster.is_leader() {
            self.service.poll_hubs(self.config.site(), &mut self.egress, now);
        }
        self.direct.tick(&self.host, now.mono);
        if self.config.uses_s2s() || self.direct.is_enabled() {
            self.cluster.share_room_sizes(&self.host, &mut self.requests);
        }
        if self.config.uses_s2s() {
            for frame in Frame::latencies(&self.egress.take_changed_latencies()) {
                self.cluster.broadcast(&frame, &mut self.requests);
            }
        }
        self.config.retry_refresh(now, &mut self.requests);
        self.monitor.tick(self.config.site(), now);
        admin::poll_bans(self, now);
        people::refresh(self, now);
        recovery::poll(self, now);
        self.cluster.preloader().tick(self.config.registry(), &mut self.host, now, &mut self.requests);
        self.checkpoint.write(&mut self.egress, now, &mut self.requests);
    }

    /// Tells the room host how much output is still queued, so that it can throttle the rooms. `written` is the number
    /// of bytes that were just written to the network.
    fn report_backlog(&mut self, written: usize) {
        let (egress, shared_link) = (&self.egress, !self.config.shares_rooms());
        // Component mode: all domains share one connection, so the host throttles the rooms by the total backlog
        // (`queued`). A domain with a long queue is reported as congested only if nothing can be written to it.
        //
        // S2S mode: every domain with a long queue is reported as congested.
        let queued = if shared_link && egress.has_output() { egress.queued_bytes() } else { 0 };
        let congested = egress.congested_domains().filter(|(_, writable)| !(shared_link && *writable));
        self.host.output_drained(written, queued, congested.map(|(domain, _)| domain));
    }
}
