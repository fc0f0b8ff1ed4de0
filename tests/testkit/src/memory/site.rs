//! One site: a node, or three with streams of their own, a store that answers at once, and the other end of what they write.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jid::BareJid;
use warren_control::Change;
use warren_mesh::Input as MemberInput;
use warren_model::config::{ComponentConfig, S2sConfig, Transport};
use warren_model::{
    Batch, Body, Completion, Epoch, Generation, Lane, Now, Object, ObjectKind, ObjectName, PeerConfig, Retention,
    RoomConfig, RoomCreation, ServiceConfig, ServiceLimits, ServiceTimers, Shard, Staff,
};
use warren_node::{Input, Node, Outcome, Request, Settings, Stored};
use warren_shard::Epochs;
use warren_store::{
    Assignment, Backend, Claim, Cluster, CommitError, Incarnation, Join, Memory, Ownership, Reader, View, Work,
};
use warren_xmpp::{Decoder, Event, Limits, Stanza, ns};

use crate::story::SiteDecl;

/// What a site's server would have to deal with.
pub type Outgoing = Stanza;

/// Header of the stream that the site's output is read with.
const HEADER: &[u8] = b"<stream:stream xmlns='jabber:component:accept' \
    xmlns:stream='http://etherx.jabber.org/streams' from='site' id='1'>";

/// One site.
pub struct MemorySite {
    domain: String,
    store: Memory,
    running: Option<Running>,
    starts: u64,
    /// How many nodes it has. Of several one is reached by all servers, another one has the rooms, and a third one decides
    /// about configuration.
    size: usize,
}

struct Running {
    nodes: Vec<Member>,
    answers: Vec<Outcome>,
}

/// One node.
struct Member {
    me: Incarnation,
    node: Node,
    lane: Lane,
    /// Reads what it writes.
    wire: Decoder,
}

impl MemorySite {
    /// A site that has never run.
    pub fn new(domain: &str, size: usize) -> Self {
        Self { domain: domain.to_owned(), store: Memory::new(), running: None, starts: 0, size }
    }

    /// Its domain.
    pub fn domain(&self) -> &str {
        &self.domain
    }

    /// Whether it runs.
    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// When something is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.running.iter().flat_map(|running| &running.nodes).filter_map(|node| node.node.next_deadline()).min()
    }

    /// The store.
    pub fn store(&mut self) -> &mut Memory {
        &mut self.store
    }

    /// Starts on what is stored and connects.
    pub fn start(&mut self, now: Now) -> Result<()> {
        self.running = Some(Running { nodes: Vec::new(), answers: Vec::new() });
        if self.size == 1 {
            self.start_alone(now)?;
        } else {
            self.start_several(now)?;
        }
        (0..self.size).try_for_each(|at| self.give(at, Input::LinkUp, now))
    }

    fn start_alone(&mut self, now: Now) -> Result<()> {
        self.starts += 1;
        let me = Incarnation(u128::from(self.starts));
        let Ownership { epoch, lane, .. } = self.store.take_over(me, now.wall)?;
        let stored = Stored::read(&mut self.store)?;
        self.start_node(me, lane, Some(epoch), stored, now)
    }

    fn start_several(&mut self, now: Now) -> Result<()> {
        let mut joined = Vec::new();
        for n in 0..self.size {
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
            Claim { assignment: Assignment { shard, to }, seen: *seen }
        });
        drop(self.store.claim(second, &claims.collect::<Vec<_>>(), now.wall)?);
        for (me, lane) in &joined {
            let stored = Stored::objects_only(&mut self.store)?;
            self.start_node(*me, *lane, None, stored, now)?;
        }
        for (at, (me, _)) in joined.iter().enumerate() {
            for (other, _) in joined.iter().filter(|(other, _)| other != me) {
                self.give(at, Input::Connected(*other), now)?;
            }
            let view = Input::View(self.view()?);
            self.give(at, view, now)?;
        }
        Ok(())
    }

    fn start_node(
        &mut self,
        me: Incarnation,
        lane: Lane,
        alone: Option<Epoch>,
        stored: Stored,
        now: Now,
    ) -> Result<()> {
        let settings = Settings {
            me,
            alone: alone.is_some(),
            epochs: alone.map_or_else(Epochs::none, Epochs::all),
            seed: self.seed(),
            lane,
            shard: warren_shard::Settings { check_invariants: true, ..warren_shard::Settings::default() },
            egress: warren_egress::Settings { check: true, ..warren_egress::Settings::default() },
        };
        let mut requests = Vec::new();
        let node = Node::new(&self.domain, settings, stored, now, &mut requests);
        let running = self.running.as_mut().context("it does not run")?;
        let mut wire = Decoder::new(ns::COMPONENT, Limits::default());
        wire.feed(HEADER);
        while let Ok(Some(_)) = wire.next() {}
        running.nodes.push(Member { me, node, lane, wire });
        let at = running.nodes.len() - 1;
        self.execute(at, requests, now)
    }

    fn view(&mut self) -> Result<Arc<View>> {
        Ok(Arc::new(Cluster::view(&mut self.store)?))
    }

    /// Fixed: the same story gives the same bytes. The domain makes sites differ.
    fn seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        for (n, (byte, c)) in seed.iter_mut().zip(self.domain.bytes().cycle()).enumerate() {
            *byte = c.wrapping_mul(31).wrapping_add(u8::try_from(n).unwrap_or_default());
        }
        seed[0] = seed[0].wrapping_add(u8::try_from(self.starts % 256).unwrap_or_default());
        seed
    }

    /// Ends without warning.
    pub fn crash(&mut self) {
        self.running = None;
    }

    /// Applies the service, its peers and its rooms.
    pub fn apply(
        &mut self,
        mut service: ServiceConfig,
        peers: Vec<PeerConfig>,
        rooms: Vec<(BareJid, RoomConfig)>,
        now: Now,
    ) -> Result<()> {
        if self.size > 1 {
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

    /// Declares a room, or deletes its declaration, and the room with it.
    pub fn declare(&mut self, jid: &BareJid, config: Option<RoomConfig>, now: Now) -> Result<()> {
        let name = jid.to_string();
        if let Some(config) = config {
            let body = Body::Room { jid: jid.clone(), config, destroy_on_delete: true };
            return self.apply_one(ObjectKind::FederatedRoom, &name, body, now);
        }
        let uid = format!("{}/{name}", ObjectKind::FederatedRoom.as_str());
        let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "story".to_owned(), name };
        self.change(Change::Remove { name, uid }, now)
    }

    fn apply_one(&mut self, kind: ObjectKind, name: &str, body: Body, now: Now) -> Result<()> {
        let object = Object {
            name: ObjectName { kind, namespace: "story".to_owned(), name: name.to_owned() },
            uid: format!("{}/{name}", kind.as_str()),
            generation: Generation(1),
            digest: serde_json::to_string(&body)?,
            body,
        };
        self.change(Change::Apply(Box::new(object)), now).with_context(|| name.to_owned())
    }

    fn change(&mut self, change: Change, now: Now) -> Result<()> {
        self.handle(Input::Change { call: 1, change }, now)?;
        match self.running.as_mut().and_then(|running| running.answers.pop()) {
            Some(Outcome::Done(_)) => Ok(()),
            Some(Outcome::Refused(why)) => bail!("it was refused: {why}"),
            Some(Outcome::Failed(why)) => bail!("it was not taken: {why}"),
            None => bail!("it was not answered"),
        }
    }

    /// One input of the node that servers reach, and everything that follows from it, at once.
    pub fn handle(&mut self, input: Input, now: Now) -> Result<()> {
        self.give(0, input, now)
    }

    /// Time has passed, for all nodes.
    pub fn tick(&mut self, now: Now) -> Result<()> {
        for at in 0..self.running.as_ref().map_or(0, |running| running.nodes.len()) {
            let node = self.running.as_ref().and_then(|running| running.nodes.get(at));
            if node.and_then(|node| node.node.next_deadline()).is_some_and(|due| due <= now.mono) {
                self.give(at, Input::Tick, now)?;
            }
        }
        Ok(())
    }

    fn give(&mut self, at: usize, input: Input, now: Now) -> Result<()> {
        let node = self.running.as_mut().and_then(|running| running.nodes.get_mut(at));
        let Some(node) = node else { return Ok(()) };
        let mut requests = Vec::new();
        node.node.handle(input, now, &mut requests);
        self.execute(at, requests, now)
    }

    fn execute(&mut self, at: usize, requests: Vec<Request>, now: Now) -> Result<()> {
        let mut queue: VecDeque<(usize, Request)> = requests.into_iter().map(|request| (at, request)).collect();
        while let Some((at, request)) = queue.pop_front() {
            let Some((at, input)) = self.answer(at, request)? else { continue };
            let node = self.running.as_mut().and_then(|running| running.nodes.get_mut(at));
            let Some(node) = node else { continue };
            let mut more = Vec::new();
            node.node.handle(input, now, &mut more);
            queue.extend(more.into_iter().map(|request| (at, request)));
        }
        Ok(())
    }

    /// What comes of a request, and for whom.
    fn answer(&mut self, at: usize, request: Request) -> Result<Option<(usize, Input)>> {
        let Some(running) = &mut self.running else { return Ok(None) };
        let Some(Member { me, lane, .. }) = running.nodes.get(at) else { return Ok(None) };
        let (me, lane) = (*me, *lane);
        let input = match request {
            Request::Read(read, query) => Input::Read(read, Ok(self.store.read(&query)?)),
            Request::Write(work) => match self.commit(lane, work)? {
                Some(completion) => Input::Store(vec![completion]),
                None => return Ok(None),
            },
            Request::Trim(awaited) => {
                self.store.trim_batches(lane, &awaited).context("trim")?;
                return Ok(None);
            }
            Request::Answer { outcome, .. } => {
                running.answers.push(outcome);
                return Ok(None);
            }
            Request::Frame(to, frame) => {
                let to = running.nodes.iter().position(|node| node.me == to);
                return Ok(to.map(|to| (to, Input::Frame(me, frame))));
            }
            Request::Member(MemberInput::Poke) => Input::View(self.view()?),
            Request::Link(_) | Request::Member(MemberInput::Home(_)) | Request::Reports { .. } => return Ok(None),
            Request::Member(input) => bail!("{}: no node comes or goes here, but {input:?}", self.domain),
            Request::Dead => bail!("{} says that another owner has taken over", self.domain),
        };
        Ok(Some((at, input)))
    }

    fn commit(&mut self, lane: Lane, work: Work) -> Result<Option<Completion>> {
        let write_id = work.write_id();
        let answer: Result<Batch, CommitError> = self.store.commit(lane, &[work]);
        Ok(match (answer, write_id) {
            (Ok(batch), Some(write_id)) => Some(Completion::Done { write_id, lane, batch }),
            (Ok(_), None) => None,
            (Err(CommitError::Fenced), _) => Some(Completion::Fenced),
            (Err(why), _) => bail!("the store of {} refused a write: {why}", self.domain),
        })
    }

    /// What the site has to say, as its server reads it.
    pub fn output(&mut self, now: Now) -> Result<Vec<Outgoing>> {
        let Some(running) = &mut self.running else { return Ok(Vec::new()) };
        let mut said = Vec::new();
        let mut bytes = Vec::new();
        for Member { node, wire, .. } in &mut running.nodes {
            while node.write(&mut bytes, 64 << 10, now) > 0 {
                wire.feed(&bytes);
                bytes.clear();
                loop {
                    match wire.next() {
                        Ok(Some(Event::Stanza(stanza))) => said.push(stanza),
                        Ok(Some(other)) => bail!("{} wrote what is not a stanza: {other:?}", self.domain),
                        Ok(None) => break,
                        Err(fault) => bail!("{} wrote what its server would not read: {fault:?}", self.domain),
                    }
                }
            }
        }
        Ok(said)
    }
}

/// A service without a server, for sites in memory. Few accounts may speak for many.
pub fn service(domain: &str, home: &str) -> ServiceConfig {
    ServiceConfig {
        domain: domain.into(),
        home_domains: [home.into()].into(),
        transport: Transport::Component(ComponentConfig { host: String::new(), port: 0, secret: String::new() }),
        timers: ServiceTimers::default(),
        limits: ServiceLimits::default().without_rates(),
        room_creation: RoomCreation::Nobody,
        retention: Retention::default(),
        archive_disabled: false,
        unset: warren_model::Unset::default(),
        staff: Staff::default(),
        maintenance_until: None,
    }
}

/// The same as a story declares it.
pub(super) fn declared(decl: &SiteDecl) -> ServiceConfig {
    ServiceConfig {
        home_domains: decl.home.clone(),
        limits: decl.limits,
        room_creation: decl.room_creation,
        staff: decl.staff.clone(),
        ..service(&decl.domain, "")
    }
}
