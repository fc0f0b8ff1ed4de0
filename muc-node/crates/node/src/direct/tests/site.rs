//! A site of three nodes with one room. It executes the nodes' requests at once, and plays the part of their gateways.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::FullJid;
use warren_control::Change;
use warren_mesh::Input as MemberInput;
use warren_model::ids::SHARDS;
use warren_model::{
    Assignment, Body, Claim, ClientsConfig, Completion, Epoch, Generation, Incarnation, Lane, Now, Object, ObjectKind,
    ObjectName, Retention, RoomConfig, RoomCreation, ServiceConfig, ServiceLimits, ServiceTimers, Shard, Staff,
    Transport, UnixMs, Unset,
};
use warren_store::{Backend, Cluster, Join, Memory, Reader};
use warren_xmpp::direct::{ConnectionId, Delivery, Event, resource, split_stanzas};
use warren_xmpp::{Kind, PresenceType, Stanza, ns};

use crate::host::Epochs;
use crate::{Frame, Input, Node, Request, Settings, StoredState};

pub(super) const ROOM: &str = "tea@rooms.lit";
pub(super) const GRACE: Duration = Duration::from_mins(1);
const DOMAIN: &str = "rooms.lit";
const NODE_COUNT: usize = 3;

/// A session on one of the nodes.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub node: usize,
    connection: ConnectionId,
    pub jid: FullJid,
}

/// A site in which node 0 initially owns all shards.
pub(super) struct Site {
    store: Memory,
    nodes: BTreeMap<usize, (Node, Lane)>,
    now: Now,
    /// The pairs of nodes between which frames are lost.
    partitions: BTreeSet<(usize, usize)>,
    clients: Vec<Client>,
    inboxes: BTreeMap<ConnectionId, Vec<Stanza>>,
    /// The deliveries that are not for a session, each with the node that made it.
    pub notifications: Vec<(usize, Delivery)>,
    /// The frames with output for gateways that have been sent, each with its recipient.
    pub frames: Vec<(usize, Frame)>,
}

fn incarnation(node: usize) -> Incarnation {
    Incarnation(node as u128 + 1)
}

impl Site {
    pub fn new(transport: Transport) -> Self {
        let mut clients = ClientsConfig::new("users.lit");
        clients.limits.max_rooms_per_session = 3;
        let service = ServiceConfig {
            domain: DOMAIN.into(),
            home_domains: ["users.lit".into()].into(),
            transport,
            timers: ServiceTimers::default(),
            limits: ServiceLimits::default(),
            room_creation: RoomCreation::Nobody,
            retention: Retention::default(),
            archive_disabled: false,
            unset: Unset::default(),
            staff: Staff::default(),
            maintenance_until: None,
            backup_max_age: None,
            tenants: None,
            equal_sites: None,
            display_name: None,
            recovery: None,
            identity: None,
            files: None,
            clients: Some(clients),
        };
        let mut site = Self {
            store: Memory::new(),
            nodes: BTreeMap::new(),
            now: Now { mono: Duration::from_secs(1000), wall: UnixMs(1_700_000_000_000) },
            partitions: BTreeSet::new(),
            clients: Vec::new(),
            inboxes: BTreeMap::new(),
            notifications: Vec::new(),
            frames: Vec::new(),
        };
        (0..NODE_COUNT).for_each(|node| site.start(node));
        let claim = |assignment| Claim { assignment, expected_epoch: Epoch(0) };
        let claims: Vec<_> = all_shards_to(0).into_iter().map(claim).collect();
        site.store.claim(incarnation(0), &claims, site.now.wall).unwrap().unwrap();
        (0..NODE_COUNT).for_each(|node| site.read_view(node));
        for (a, b) in [(0, 1), (0, 2), (1, 2)] {
            site.heal(a, b);
        }
        site.apply(ObjectKind::MucService, "n", Body::Service(service));
        site.declare_room(ROOM);
        site
    }

    pub fn declare_room(&mut self, room: &str) {
        let body = Body::Room { jid: room.parse().unwrap(), config: RoomConfig::default(), destroy_on_delete: false };
        self.apply(ObjectKind::FederatedRoom, room, body);
    }

    /// Starts a node, which the other nodes do not know yet.
    pub fn start(&mut self, index: usize) {
        let join = Join { name: index.to_string().into(), incarnation: incarnation(index), address: Box::default() };
        let lane = self.store.join(&join).unwrap().lane;
        let settings = Settings {
            me: incarnation(index),
            standalone: false,
            ttl: Duration::from_secs(6),
            epochs: Epochs::none(),
            seed: [u8::try_from(index).unwrap(); 32],
            lane,
            host: crate::host::Settings { check_invariants: true, ..crate::host::Settings::default() },
            egress: warren_egress::Settings { check_invariants: true, ..warren_egress::Settings::default() },
        };
        let stored = StoredState::objects_only(&mut self.store).unwrap();
        self.nodes.insert(index, (Node::new(DOMAIN, settings, stored, self.now, &mut Vec::new()), lane));
    }

    fn apply(&mut self, kind: ObjectKind, name: &str, body: Body) {
        let uid = name.into();
        let name = ObjectName { kind, namespace: "n".into(), name: name.into() };
        let object = Object { name, uid, generation: Generation(1), digest: String::new(), body };
        self.input(0, Input::Change { call: 1, change: Change::Apply(Box::new(object)) });
    }

    pub fn node(&mut self, index: usize) -> &mut Node {
        &mut self.nodes.get_mut(&index).unwrap().0
    }

    /// Takes the output that a node has for its link.
    pub fn link_output(&mut self, index: usize) -> Vec<Stanza> {
        let (mut out, now) = (Vec::new(), self.now);
        self.node(index).write(&mut out, usize::MAX, now);
        split_stanzas(&out).map(|stanza| Stanza::parse(stanza).unwrap()).collect()
    }

    pub fn read_view(&mut self, node: usize) {
        let view = Arc::new(Cluster::view(&mut self.store).unwrap());
        self.input(node, Input::View(view));
    }

    /// Ends the mesh session between two nodes.
    pub fn partition(&mut self, a: usize, b: usize) {
        self.black_hole(a, b);
        self.input(a, Input::Disconnected(incarnation(b)));
        self.input(b, Input::Disconnected(incarnation(a)));
    }

    /// Loses the frames between two nodes without either noticing.
    pub fn black_hole(&mut self, a: usize, b: usize) {
        self.partitions.extend([(a, b), (b, a)]);
    }

    pub fn heal(&mut self, a: usize, b: usize) {
        self.partitions.retain(|pair| *pair != (a, b) && *pair != (b, a));
        self.run([(a, Input::Connected(incarnation(b))), (b, Input::Connected(incarnation(a)))].into());
    }

    /// Like [`Site::heal`], but only `a` learns that the session is open.
    pub fn open_one_end(&mut self, a: usize, b: usize) {
        self.partitions.retain(|pair| *pair != (a, b) && *pair != (b, a));
        self.input(a, Input::Connected(incarnation(b)));
    }

    /// Stops a node without a shutdown, and lets `heir` take over its shards.
    pub fn kill(&mut self, dead: usize, heir: usize) {
        self.take_over(dead, heir);
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.read_view(node);
        }
    }

    /// Like [`Site::kill`], but no node has read the new view yet.
    pub fn take_over(&mut self, dead: usize, heir: usize) {
        self.nodes.remove(&dead);
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.partition(node, dead);
        }
        let (dead, shards) = (incarnation(dead), all_shards_to(heir));
        self.store.take_over_node(dead, None, incarnation(heir), &shards, self.now.wall).unwrap().unwrap();
    }

    /// Lets time pass.
    pub fn wait(&mut self, time: Duration) {
        let until = self.now.mono + time;
        while self.now.mono < until {
            let step = Duration::from_millis(500);
            self.now = Now { mono: self.now.mono + step, wall: self.now.wall.plus(step) };
            self.run(self.nodes.keys().map(|node| (*node, Input::Tick)).collect());
        }
    }

    pub fn input(&mut self, node: usize, input: Input) {
        self.run([(node, input)].into());
    }

    /// Handles the inputs and all that they cause.
    fn run(&mut self, mut inputs: VecDeque<(usize, Input)>) {
        loop {
            let mut requests = Vec::new();
            let index = if let Some((index, input)) = inputs.pop_front() {
                let Some((node, _)) = self.nodes.get_mut(&index) else { continue };
                node.handle(input, self.now, &mut requests);
                index
            } else if let Some((&index, (node, _))) = self.nodes.iter_mut().find(|(_, (node, _))| node.direct_ready()) {
                let deliveries = node.write_direct(self.now, &mut requests);
                for delivery in deliveries {
                    self.deliver(index, delivery);
                }
                index
            } else {
                return;
            };
            inputs.extend(requests.into_iter().filter_map(|request| self.execute(index, request)));
        }
    }

    fn execute(&mut self, index: usize, request: Request) -> Option<(usize, Input)> {
        let lane = self.nodes[&index].1;
        let input = match request {
            Request::Read(read, query) => Input::Read(read, Ok(self.store.read(&query).unwrap())),
            Request::Write(work) => {
                let write_id = work.write_id();
                let batch = self.store.commit(lane, &[work]).unwrap();
                Input::Store(vec![Completion::Done { write_id: write_id?, lane, batch }])
            }
            Request::Frame(to, frame) => {
                let to = usize::try_from(to.0 - 1).unwrap();
                if matches!(frame, Frame::Gateway(crate::GatewayFrame::Output { .. })) {
                    self.frames.push((to, frame.clone()));
                }
                return (!self.partitions.contains(&(index, to)))
                    .then(|| (to, Input::Frame(incarnation(index), frame)));
            }
            Request::Member(MemberInput::RefreshView | MemberInput::ConfirmView) => {
                Input::View(Arc::new(Cluster::view(&mut self.store).unwrap()))
            }
            Request::Fenced => panic!("node {index} was fenced"),
            _ => return None,
        };
        Some((index, input))
    }

    fn deliver(&mut self, node: usize, delivery: Delivery) {
        let outputs: Vec<(ConnectionId, Bytes)> = match delivery {
            Delivery::Multicast { template, recipients } => {
                let copy = |id: ConnectionId| (id, template.to(&self.clients[id.slot() as usize].jid.clone().into()));
                recipients.into_iter().map(copy).collect()
            }
            Delivery::Unicast { connection, stanzas } => vec![(connection, stanzas)],
            Delivery::Refusal { connection, error, .. } => vec![(connection, error)],
            other => return self.notifications.push((node, other)),
        };
        for (connection, stanzas) in outputs {
            assert_eq!(self.clients[connection.slot() as usize].node, node, "the session is on another node");
            let stanzas = split_stanzas(&stanzas).map(|stanza| Stanza::parse(stanza).unwrap());
            self.inboxes.entry(connection).or_default().extend(stanzas);
        }
    }

    /// Opens an available session.
    pub fn connect(&mut self, name: &str, node: usize) -> Client {
        let connection = ConnectionId::new(0, u32::try_from(self.clients.len()).unwrap(), 0);
        let resource = resource("test", self.node(node).gateway(), connection);
        let client = Client { node, connection, jid: format!("{name}@users.lit/{resource}").parse().unwrap() };
        self.clients.push(client.clone());
        self.input(node, Input::Gateway(Event::Opened { connection, jid: client.jid.clone() }));
        self.input(node, Input::Gateway(Event::Available { connection, available: true }));
        client
    }

    /// Opens a session, joins the room with `name` as the nickname, and discards the response.
    pub fn join(&mut self, name: &str, node: usize) -> Client {
        let client = self.connect(name, node);
        self.send(&client, &format!("<presence to='{ROOM}/{name}'><x xmlns='{}'/></presence>", ns::MUC));
        assert!(
            self.take(&client).iter().any(|stanza| stanza.content.has("subject", ns::CLIENT)),
            "{name} has not joined"
        );
        client
    }

    pub fn close(&mut self, client: &Client, reconnecting: bool) {
        self.input(client.node, Input::Gateway(Event::Closed { connection: client.connection, reconnecting }));
    }

    pub fn send(&mut self, client: &Client, xml: &str) {
        let stanza = Stanza::parse(xml.as_bytes()).unwrap();
        self.input(client.node, Input::Gateway(Event::Stanza { connection: client.connection, stanza }));
    }

    pub fn send_groupchat(&mut self, client: &Client, body: &str) {
        self.send(client, &format!("<message to='{ROOM}' type='groupchat'><body>{body}</body></message>"));
    }

    /// Takes the stanzas that a client has received.
    pub fn take(&mut self, client: &Client) -> Vec<Stanza> {
        self.inboxes.remove(&client.connection).unwrap_or_default()
    }

    /// Takes a client's stanzas, and describes each message by its body and each leave as `NICK left`.
    pub fn screen(&mut self, client: &Client) -> Vec<String> {
        let line = |stanza: Stanza| match stanza.head.kind() {
            Kind::Presence if stanza.head.type_ == PresenceType::Unavailable => {
                Some(format!("{} left", stanza.head.from?.resource()?))
            }
            _ => stanza.content.find("body", ns::CLIENT).map(|body| body.text()),
        };
        self.take(client).into_iter().filter_map(line).collect()
    }

    /// The number of sessions in the room.
    pub fn sessions(&self) -> usize {
        self.nodes
            .values()
            .filter_map(|(node, _)| node.room(&ROOM.parse().unwrap()))
            .map(warren_room::Room::session_count)
            .sum()
    }
}

fn all_shards_to(node: usize) -> Vec<Assignment> {
    (0..SHARDS).map(|shard| Assignment { shard: Shard(shard), to: incarnation(node) }).collect()
}
