//! A Warren installation (a site) that runs entirely in memory. It consists of one node in component mode or several in
//! S2S mode, an in-memory store, and a decoder that parses the nodes' output.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jid::BareJid;
use warren_control::{Change, RoomDeletion};
use warren_mesh::Input as MemberInput;
use warren_model::backlog::BacklogLimits;
use warren_model::config::{ComponentConfig, S2sConfig, Transport};
use warren_model::notification::{PageReached, PageReport, PushRequest, Turn};
use warren_model::{
    Batch, Body, Completion, Epoch, FilesConfig, Generation, Lane, Now, Object, ObjectKind, ObjectName, PeerConfig,
    Retention, RoomConfig, RoomCreation, ServiceConfig, ServiceLimits, ServiceTimers, Shard, Staff,
};
use warren_node::host::Epochs;
use warren_node::{Input, Node, Outcome, Request, Settings, StoredState, admin};
use warren_store::{
    Assignment, Backend, BacklogLookup, Claim, Cluster, ClusterView, CommitError, Incarnation, Join, Memory, Ownership,
    Reader, Work, plan_trim,
};
use warren_xmpp::direct::Delivery;
use warren_xmpp::{Decoder, Event, Limits, Stanza, ns};

use crate::rng::Rng;
use crate::story::SiteDecl;

/// A stanza that a site sends.
pub type Outgoing = Stanza;

/// A node writes stanzas without a stream header, so this header is fed to the decoder first.
const STREAM_HEADER: &[u8] = b"<stream:stream xmlns='jabber:component:accept' \
    xmlns:stream='http://etherx.jabber.org/streams' from='site' id='1'>";

/// A site that runs without I/O. Its nodes' [`Request`]s, such as store reads and writes, are executed immediately in
/// memory.
pub struct MemorySite {
    domain: String,
    store: Memory,
    running: Option<Running>,
    starts: u64,
    /// The number of nodes. With three, the first receives all stanzas, the second owns the rooms and the third applies
    /// configuration changes.
    node_count: usize,
    /// Selects the writes that never reach the store, as if the site had crashed before them.
    pub loses_write: fn(&Work) -> bool,
    /// Whether a single node starts with a random step of the epoch, as a real process does.
    pub has_random_epochs: bool,
    /// The push notifications that the push service has taken.
    pub pushes: Vec<PushRequest>,
    /// If set, the push service is down, and each page fails with this time until its retry.
    pub push_retry_after: Option<Duration>,
    /// Whether the recipients have an ntfy topic, so that the room learns of each page that reaches one.
    pub has_phones: bool,
    /// The deliberate faults of the rooms, from the next start on.
    pub faults: warren_room::FaultInjection,
    /// The number of commits so far.
    pub commits: u64,
}

struct Running {
    nodes: Vec<Member>,
    outcomes: Vec<Outcome>,
    admin_results: Vec<Result<admin::Response, admin::Error>>,
}

/// One of the site's nodes.
struct Member {
    incarnation: Incarnation,
    node: Node,
    lane: Lane,
    /// Parses the node's output.
    decoder: Decoder,
}

impl MemorySite {
    /// Creates a stopped site with an empty store.
    pub fn new(domain: &str, node_count: usize) -> Self {
        Self {
            domain: domain.to_owned(),
            store: Memory::new(),
            running: None,
            starts: 0,
            node_count,
            loses_write: |_| false,
            has_random_epochs: false,
            pushes: Vec::new(),
            push_retry_after: None,
            has_phones: false,
            faults: warren_room::FaultInjection::default(),
            commits: 0,
        }
    }

    /// The domain of the site's rooms.
    pub fn domain(&self) -> &str {
        &self.domain
    }

    /// Whether the site is running.
    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// The earliest timer deadline of any node.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.nodes().filter_map(Node::next_deadline).min()
    }

    /// The site's store.
    pub fn store(&mut self) -> &mut Memory {
        &mut self.store
    }

    /// Starts the nodes on the existing store, and notifies each that it is connected to the XMPP network.
    pub fn start(&mut self, now: Now) -> Result<()> {
        self.running = Some(Running { nodes: Vec::new(), outcomes: Vec::new(), admin_results: Vec::new() });
        if self.node_count == 1 {
            self.start_single_node(now)?;
        } else {
            self.start_cluster(now)?;
        }
        (0..self.node_count).try_for_each(|index| self.handle_on_node(index, Input::LinkUp, now))
    }

    fn start_single_node(&mut self, now: Now) -> Result<()> {
        self.starts += 1;
        let random = if self.has_random_epochs { Rng::new(self.starts).below(1 << 28) } else { 0 };
        let incarnation = Incarnation(u128::from(random) << 100 | u128::from(self.starts));
        let Ownership { epoch, lane, .. } = self.store.take_over(incarnation, now.wall)?;
        let stored = StoredState::read(&mut self.store)?;
        self.start_node(incarnation, lane, Some(epoch), stored, now)
    }

    fn start_cluster(&mut self, now: Now) -> Result<()> {
        let mut joined = Vec::new();
        for n in 0..self.node_count {
            self.starts += 1;
            let me = Incarnation(u128::from(self.starts));
            let join = Join { name: format!("node-{n}").into(), incarnation: me, address: Box::default() };
            let lane = self.store.join(&join)?.lane;
            joined.push((me, lane));
        }
        let [second, third] = [1, 2].map(|n| joined[n % joined.len()].0);
        let domain = Shard::of(&BareJid::new(&self.domain)?);
        let view = Cluster::view(&mut self.store)?;
        let claims = (0..).map(Shard).zip(&view.shards).map(|(shard, (_, seen))| {
            let to = if shard == domain { third } else { second };
            Claim { assignment: Assignment { shard, to }, expected_epoch: *seen }
        });
        drop(self.store.claim(second, &claims.collect::<Vec<_>>(), now.wall)?);
        for (me, lane) in &joined {
            let stored = StoredState::objects_only(&mut self.store)?;
            self.start_node(*me, *lane, None, stored, now)?;
        }
        for (index, (me, _)) in joined.iter().enumerate() {
            for (other, _) in joined.iter().filter(|(other, _)| other != me) {
                self.handle_on_node(index, Input::Connected(*other), now)?;
            }
            let view = Input::View(self.view()?);
            self.handle_on_node(index, view, now)?;
        }
        Ok(())
    }

    fn start_node(
        &mut self,
        me: Incarnation,
        lane: Lane,
        alone: Option<Epoch>,
        stored: StoredState,
        now: Now,
    ) -> Result<()> {
        let settings = Settings {
            me,
            standalone: alone.is_some(),
            ttl: Duration::from_secs(6),
            epochs: alone.map_or_else(Epochs::none, Epochs::all),
            seed: self.seed(),
            lane,
            host: warren_node::host::Settings {
                check_invariants: true,
                faults: warren_node::host::FaultInjection {
                    room: self.faults,
                    ..warren_node::host::FaultInjection::default()
                },
                ..warren_node::host::Settings::default()
            },
            egress: warren_egress::Settings { check_invariants: true, ..warren_egress::Settings::default() },
        };
        let mut requests = Vec::new();
        let node = Node::new(&self.domain, settings, stored, now, &mut requests);
        let running = self.running.as_mut().context("the site is not running")?;
        let mut decoder = Decoder::new(ns::COMPONENT, Limits::default());
        decoder.feed(STREAM_HEADER);
        while let Ok(Some(_)) = decoder.next() {}
        running.nodes.push(Member { incarnation: me, node, lane, decoder });
        let index = running.nodes.len() - 1;
        self.execute(index, requests, now)
    }

    fn view(&mut self) -> Result<Arc<ClusterView>> {
        Ok(Arc::new(Cluster::view(&mut self.store)?))
    }

    /// Returns the seed for a node's random numbers. It is derived from the domain and the number of node starts, so
    /// that runs are reproducible while different sites get different seeds.
    fn seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        for (n, (byte, c)) in seed.iter_mut().zip(self.domain.bytes().cycle()).enumerate() {
            *byte = c.wrapping_mul(31).wrapping_add(u8::try_from(n).unwrap_or_default());
        }
        seed[0] = seed[0].wrapping_add(u8::try_from(self.starts % 256).unwrap_or_default());
        seed
    }

    /// Stops all nodes without a shutdown. The store survives.
    pub fn crash(&mut self) {
        self.running = None;
    }

    /// Applies the configuration of the service, its peers and its rooms.
    pub fn apply(
        &mut self,
        mut service: ServiceConfig,
        peers: Vec<PeerConfig>,
        rooms: Vec<(BareJid, RoomConfig)>,
        now: Now,
    ) -> Result<()> {
        if self.node_count > 1 {
            let (external, dialback) = (true, true);
            let streams =
                S2sConfig { require_tls: true, external, dialback, blocked: BTreeSet::new(), denied_networks: None };
            service.transport = Transport::S2s(streams);
        }
        self.apply_one(ObjectKind::MucService, "service", Body::Service(service), now)?;
        for peer in peers {
            let name = peer.domain.to_string();
            self.apply_one(ObjectKind::FederationPeer, &name, Body::Peer(peer), now)?;
        }
        rooms.into_iter().try_for_each(|(jid, config)| self.declare(&jid, Some(config), now))
    }

    /// Creates or updates the FederatedRoom object of the room `jid`. If `config` is `None`, deletes that object, which
    /// destroys the room. The object sets `jidExposure`, unless `config.unset` records that it omits `federation`.
    pub fn declare(&mut self, jid: &BareJid, config: Option<RoomConfig>, now: Now) -> Result<()> {
        let name = jid.to_string();
        if let Some(mut config) = config {
            if !config.unset.federation {
                config.federation.get_or_insert_default();
            }
            let body = Body::Room { jid: jid.clone(), config, destroy_on_delete: true };
            return self.apply_one(ObjectKind::FederatedRoom, &name, body, now);
        }
        self.remove_one(ObjectKind::FederatedRoom, name, RoomDeletion::AsDeclared, now)
    }

    /// Deletes the FederatedRoom object of the room `jid`, and keeps the room.
    pub fn retain(&mut self, jid: &BareJid, now: Now) -> Result<()> {
        self.remove_one(ObjectKind::FederatedRoom, jid.to_string(), RoomDeletion::Retain, now)
    }

    /// Deletes the FederationPeer object for the room domain `domain`.
    pub fn remove_peer(&mut self, domain: &str, now: Now) -> Result<()> {
        self.remove_one(ObjectKind::FederationPeer, domain.to_owned(), RoomDeletion::AsDeclared, now)
    }

    fn remove_one(&mut self, kind: ObjectKind, name: String, deletion: RoomDeletion, now: Now) -> Result<()> {
        let uid = format!("{}/{name}", kind.as_str());
        let name = ObjectName { kind, namespace: "story".to_owned(), name };
        self.apply_change(Change::Remove { name, uid, deletion }, now)
    }

    fn apply_one(&mut self, kind: ObjectKind, name: &str, body: Body, now: Now) -> Result<()> {
        let object = Object {
            name: ObjectName { kind, namespace: "story".to_owned(), name: name.to_owned() },
            uid: format!("{}/{name}", kind.as_str()),
            generation: Generation(1),
            digest: serde_json::to_string(&body)?,
            body,
        };
        self.apply_change(Change::Apply(Box::new(object)), now).with_context(|| name.to_owned())
    }

    fn apply_change(&mut self, change: Change, now: Now) -> Result<()> {
        self.handle(Input::Change { call: 1, change }, now)?;
        match self.running.as_mut().and_then(|running| running.outcomes.pop()) {
            Some(Outcome::Done(_)) => Ok(()),
            Some(Outcome::Refused(reason)) => bail!("the change was refused: {reason}"),
            Some(Outcome::Failed(reason)) => bail!("the change failed: {reason}"),
            None => bail!("the change got no response"),
        }
    }

    /// Makes one pass of the trimmer over the room `jid`, on a site with one node. Each peer has the default backlog limits.
    pub fn trim(&mut self, jid: &BareJid, retention: &Retention, now: Now) -> Result<()> {
        let Some(Member { lane, .. }) = self.running.as_ref().and_then(|running| running.nodes.first()) else {
            return Ok(());
        };
        let lane = *lane;
        let epoch = self.store.backlog()?.lanes.iter().find(|row| row.lane == lane).context("no lane")?.epoch;
        let rooms = self.store.rooms(&self.domain, None, usize::MAX)?;
        let Some(room) = rooms.iter().find(|room| room.jid == *jid) else { return Ok(()) };
        let backlogs: BacklogLookup = Box::new(|_| Some(BacklogLimits::default()));
        for work in plan_trim(&mut self.store, room, (Shard::of(jid), epoch), (retention, &backlogs), now.wall)? {
            self.commit(lane, work)?;
        }
        Ok(())
    }

    /// Runs an administrator's command on the node at `index`, and returns the node's result.
    pub fn admin(
        &mut self,
        index: usize,
        command: admin::Command,
        now: Now,
    ) -> Result<Result<admin::Response, admin::Error>> {
        self.handle_on_node(index, Input::Admin { call: 1, command: Box::new(command) }, now)?;
        self.running.as_mut().and_then(|running| running.admin_results.pop()).context("the command got no response")
    }

    /// Starts several administration commands on the node at `index` before the store answers any of them. Returns the
    /// results in the order of their completion.
    pub fn admin_concurrently(
        &mut self,
        index: usize,
        commands: Vec<admin::Command>,
        now: Now,
    ) -> Result<Vec<Result<admin::Response, admin::Error>>> {
        let node = self.running.as_mut().and_then(|running| running.nodes.get_mut(index)).context("no such node")?;
        let mut requests = Vec::new();
        for (call, command) in (1..).zip(commands) {
            node.node.handle(Input::Admin { call, command: Box::new(command) }, now, &mut requests);
        }
        self.execute(index, requests, now)?;
        Ok(self.running.as_mut().map_or_default(|running| std::mem::take(&mut running.admin_results)))
    }

    /// Passes `input` to the first node, which receives all of the site's stanzas, and executes all resulting requests.
    pub fn handle(&mut self, input: Input, now: Now) -> Result<()> {
        self.handle_on_node(0, input, now)
    }

    /// Passes an input to every node, as the transport does with the state of a link.
    pub fn handle_on_all(&mut self, input: impl Fn() -> Input, now: Now) -> Result<()> {
        (0..self.nodes().count()).try_for_each(|index| self.handle_on_node(index, input(), now))
    }

    /// Fires the expired timers of all nodes.
    pub fn tick(&mut self, now: Now) -> Result<()> {
        for index in 0..self.running.as_ref().map_or(0, |running| running.nodes.len()) {
            let node = self.running.as_ref().and_then(|running| running.nodes.get(index));
            if node.and_then(|node| node.node.next_deadline()).is_some_and(|due| due <= now.mono) {
                self.handle_on_node(index, Input::Tick, now)?;
            }
        }
        Ok(())
    }

    fn handle_on_node(&mut self, index: usize, input: Input, now: Now) -> Result<()> {
        let node = self.running.as_mut().and_then(|running| running.nodes.get_mut(index));
        let Some(node) = node else { return Ok(()) };
        let mut requests = Vec::new();
        node.node.handle(input, now, &mut requests);
        self.execute(index, requests, now)
    }

    fn execute(&mut self, index: usize, requests: Vec<Request>, now: Now) -> Result<()> {
        let mut queue: VecDeque<(usize, Request)> = requests.into_iter().map(|request| (index, request)).collect();
        while let Some((index, request)) = queue.pop_front() {
            let reached = self.reach_phones(&request).map(|reached| (index, Input::PageReached(reached)));
            for (index, input) in reached.into_iter().chain(self.execute_request(index, request)?) {
                let node = self.running.as_mut().and_then(|running| running.nodes.get_mut(index));
                let Some(node) = node else { continue };
                let mut more = Vec::new();
                node.node.handle(input, now, &mut more);
                queue.extend(more.into_iter().map(|request| (index, request)));
            }
        }
        Ok(())
    }

    /// Executes one request of the node at `index`. If the request produces an input for a node, such as a query result
    /// or a frame from another node, returns the index of that node and the input.
    fn execute_request(&mut self, index: usize, request: Request) -> Result<Option<(usize, Input)>> {
        let Some(running) = &mut self.running else { return Ok(None) };
        let Some(Member { incarnation: me, lane, .. }) = running.nodes.get(index) else { return Ok(None) };
        let (me, lane) = (*me, *lane);
        let input = match request {
            Request::Read(read, query) => Input::Read(read, Ok(self.store.read(&query)?)),
            Request::Write(work) if (self.loses_write)(&work) => return Ok(None),
            Request::Write(work) => match self.commit(lane, work)? {
                Some(completion) => Input::Store(vec![completion]),
                None => return Ok(None),
            },
            Request::Trim { released, awaited } => {
                self.store.trim_batches(lane, released, &awaited).context("trim")?;
                return Ok(None);
            }
            Request::CallResult { outcome, .. } => {
                running.outcomes.push(outcome);
                return Ok(None);
            }
            Request::AdminResult { result, .. } => {
                running.admin_results.push(*result);
                return Ok(None);
            }
            Request::Push(request) => return Ok(self.push(request).map(|report| (index, report))),
            Request::Frame(to, frame) => {
                let to = running.nodes.iter().position(|node| node.incarnation == to);
                return Ok(to.map(|to| (to, Input::Frame(me, frame))));
            }
            Request::Member(MemberInput::RefreshView | MemberInput::ConfirmView) => Input::View(self.view()?),
            Request::Link(_) | Request::Member(MemberInput::Home(_)) | Request::Reports { .. } => return Ok(None),
            Request::Member(input) => {
                bail!("{}: membership is fixed in memory, but the node requested {input:?}", self.domain)
            }
            Request::Fenced => bail!("{} reports that it was fenced by another owner", self.domain),
        };
        Ok(Some((index, input)))
    }

    fn reach_phones(&self, request: &Request) -> Option<PageReached> {
        let Request::Push(request) = request else { return None };
        let due = request.due?;
        (self.has_phones && self.takes(request)).then(|| PageReached {
            page: request.notification.clone(),
            due,
            users: request.recipients.iter().map(|(user, _)| user.clone()).collect(),
            is_ntfy: true,
        })
    }

    /// Whether the push service gets the request, and takes it.
    fn takes(&self, request: &PushRequest) -> bool {
        self.push_retry_after.is_none() && self.turn(request) == Turn::Now
    }

    /// Only a phone that other sites have too takes turns.
    fn turn(&self, request: &PushRequest) -> Turn {
        request.notification.alert.as_ref().filter(|_| self.has_phones).map_or(Turn::Now, |alert| alert.shared_phone)
    }

    /// Returns the report, if the request is for a page.
    fn push(&mut self, request: PushRequest) -> Option<Input> {
        let retry_after = match self.turn(&request) {
            Turn::Now => self.push_retry_after,
            Turn::After(wait) => Some(wait),
            Turn::Taken => None,
        };
        let report = request.due.map(|due| {
            let users = request.recipients.iter().map(|(user, _)| user.clone()).collect();
            Input::Paged(request.notification.room.clone(), PageReport { due, users, retry_after })
        });
        if self.takes(&request) {
            self.pushes.push(request);
        }
        report
    }

    fn commit(&mut self, lane: Lane, work: Work) -> Result<Option<Completion>> {
        self.commits += 1;
        let write_id = work.write_id();
        let result: Result<Batch, CommitError> = self.store.commit(lane, &[work]);
        Ok(match (result, write_id) {
            (Ok(batch), Some(write_id)) => Some(Completion::Done { write_id, lane, batch }),
            (Ok(_), None) => None,
            (Err(CommitError::Fenced), _) => Some(Completion::Fenced),
            (Err(error), _) => bail!("the store of {} refused a write: {error}", self.domain),
        })
    }

    /// Takes the next stanza for one domain, as a transport in S2S mode would. Before changing the domain, the caller
    /// must take all stanzas of a response to a join.
    pub fn next_output_to(&mut self, remote: &str, now: Now) -> Result<Option<Outgoing>> {
        let mut bytes = Vec::new();
        for Member { node, decoder, .. } in self.running.iter_mut().flat_map(|running| &mut running.nodes) {
            loop {
                match decoder.next() {
                    // One write may yield several stanzas, such as the response to a join.
                    Ok(Some(Event::Stanza(stanza))) => return Ok(Some(stanza)),
                    Ok(None) if !node.ready() || node.write_to(remote, &mut bytes, 1, now) == 0 => break,
                    Ok(None) => decoder.feed(&std::mem::take(&mut bytes)),
                    other => bail!("{} wrote something other than a stanza: {other:?}", self.domain),
                }
            }
        }
        Ok(None)
    }

    /// The running nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.running.as_ref().map_or(&[][..], |running| &running.nodes).iter().map(|member| &member.node)
    }

    /// Whether any node has output for the XMPP network or for direct users.
    pub fn has_output(&self) -> bool {
        self.nodes().any(|node| node.ready() || node.direct_ready())
    }

    /// Drains the output for the direct users of all nodes.
    pub fn deliveries(&mut self, now: Now) -> Result<Vec<Delivery>> {
        let mut deliveries = Vec::new();
        while let Some(running) = &mut self.running
            && let Some(index) = running.nodes.iter().position(|member| member.node.direct_ready())
        {
            let mut requests = Vec::new();
            deliveries.extend(running.nodes[index].node.write_direct(now, &mut requests));
            self.execute(index, requests, now)?;
        }
        Ok(deliveries)
    }

    /// Pings a domain, as the driver does for a peer.
    pub fn probe(&mut self, remote: &str, now: Now) {
        for member in self.running.iter_mut().flat_map(|running| &mut running.nodes) {
            member.node.probe(remote, Duration::ZERO, now);
        }
    }

    /// The size of the output that the nodes have queued.
    pub fn queued_bytes(&self) -> usize {
        self.running.iter().flat_map(|running| &running.nodes).map(|member| member.node.egress().queued_bytes()).sum()
    }

    /// Drains the output of all nodes and parses it into stanzas.
    pub fn output(&mut self, now: Now) -> Result<Vec<Outgoing>> {
        let Some(running) = &mut self.running else { return Ok(Vec::new()) };
        let mut stanzas = Vec::new();
        let mut bytes = Vec::new();
        for Member { node, decoder, .. } in &mut running.nodes {
            // Even an empty write checks all invariants of the egress, which is slow.
            while node.ready() && node.write(&mut bytes, 64 << 10, now) > 0 {
                decoder.feed(&bytes);
                bytes.clear();
                loop {
                    match decoder.next() {
                        Ok(Some(Event::Stanza(stanza))) => stanzas.push(stanza),
                        Ok(Some(other)) => bail!("{} wrote something other than a stanza: {other:?}", self.domain),
                        Ok(None) => break,
                        Err(fault) => bail!("{} wrote output that a server would reject: {fault:?}", self.domain),
                    }
                }
            }
        }
        Ok(stanzas)
    }
}

/// A service configuration for in-memory sites, with a placeholder transport. Rate limits are disabled, so that a few
/// accounts can generate much traffic.
pub fn service(domain: &str, home: &str) -> ServiceConfig {
    ServiceConfig {
        domain: domain.into(),
        home_domains: [home.into()].into(),
        transport: Transport::Component(ComponentConfig { host: String::new(), port: 0, secret: String::new() }),
        timers: ServiceTimers::default(),
        limits: ServiceLimits::default().without_rate_limits(),
        room_creation: RoomCreation::Nobody,
        retention: Retention::default(),
        archive_disabled: false,
        unset: warren_model::Unset::default(),
        staff: Staff::default(),
        maintenance_until: None,
        backup_max_age: None,
        tenants: None,
        equal_sites: None,
        display_name: None,
        recovery: None,
        identity: None,
        files: None,
        clients: None,
    }
}

/// The service configuration for a site that a scenario declares.
pub(super) fn declared_service(decl: &SiteDecl) -> ServiceConfig {
    ServiceConfig {
        home_domains: decl.home.clone(),
        limits: decl.limits,
        room_creation: decl.room_creation,
        staff: decl.staff.clone(),
        files: decl.uploaders.as_ref().map(|_| FilesConfig::new(format!("https://{}", decl.name))),
        ..service(&decl.domain, "")
    }
}
