//! Two federated sites in memory. The tests administer the first one, which has one node or three.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::{
    Affiliation, Ban, FederationConfig, LogRow, Now, PeerConfig, PeerRooms, RoomConfig, RoomCreation, RoomRows, Seq,
    UnixMs, Uplink, Vouch,
};
use warren_node::Input;
use warren_node::admin::{Command, Error, Impact, Response, RoomCommand};
use warren_room::HISTORY_WINDOW;
use warren_store::Reader;
use warren_testkit::memory::{MemorySite, service};
use warren_xmpp::{IqType, Stanza};

pub use crate::common::{ALICE, BOB, ROOM};

pub const DOMAIN: &str = "rooms.wonderland.lit";
/// The service's administrator.
pub const QUEEN: &str = "queen@wonderland.lit/throne";
/// The second site's room, which joins [`ROOM`].
pub const PEER_ROOM: &str = "lobby@rooms.denmark.lit";
pub const HAMLET: &str = "hamlet@denmark.lit/castle";
pub const OPHELIA: &str = "ophelia@denmark.lit/garden";

/// Runs a test on one node, and then on a cluster of three.
pub fn on_one_and_three_nodes(test: impl Fn(&mut World)) {
    for nodes in [1, 3] {
        println!("with {nodes} nodes");
        test(&mut World::new(nodes));
    }
}

pub fn bare(jid: &str) -> BareJid {
    jid::Jid::new(jid).unwrap().into_bare()
}

pub fn ban(jid: &str, reason: Option<&str>) -> Ban {
    Ban { jid: bare(jid), reason: reason.map(Into::into) }
}

/// The configuration of a room that Alice owns.
pub fn owned_by_alice() -> RoomConfig {
    RoomConfig { affiliations: [(bare(ALICE), Affiliation::Owner)].into(), ..RoomConfig::default() }
}

#[track_caller]
pub fn impact(result: Result<Response, Error>) -> Impact {
    match result {
        Ok(Response::Done(impact)) => impact,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from: {text}");
    }
}

#[track_caller]
pub fn assert_invalid(result: Result<Response, Error>, parts: &[&str]) {
    match result {
        Err(Error::Invalid(message)) => assert_contains(&message, parts),
        other => panic!("{other:?}"),
    }
}

pub struct World {
    pub nodes: usize,
    sites: [MemorySite; 2],
    now: Now,
    /// The stanzas that each address has received, until [`World::received`] removes them.
    inboxes: BTreeMap<String, String>,
}

impl World {
    fn new(nodes: usize) -> Self {
        let now = Now { mono: Duration::ZERO, wall: UnixMs(1_795_176_000_000) };
        let peer = |domain: &str, users: &str| PeerConfig {
            domain: domain.into(),
            vouch: Vouch::Domains([users.into()].into()),
            rooms: PeerRooms::All,
            ..PeerConfig::default()
        };
        let mut sites = [MemorySite::new(DOMAIN, nodes), MemorySite::new("rooms.denmark.lit", 1)];
        for site in &mut sites {
            site.start(now).unwrap();
        }

        let mut home = service(DOMAIN, "wonderland.lit");
        home.room_creation = RoomCreation::Anybody;
        home.staff.admins.insert(bare(QUEEN));
        let peers = vec![peer("rooms.denmark.lit", "denmark.lit")];
        sites[0].apply(home, peers, vec![(bare(ROOM), owned_by_alice())], now).unwrap();

        let federation = Some(FederationConfig { uplink: Some(Uplink::to(bare(ROOM))), ..FederationConfig::default() });
        let rooms = vec![(bare(PEER_ROOM), RoomConfig { federation, ..RoomConfig::default() })];
        let peers = vec![peer(DOMAIN, "wonderland.lit")];
        sites[1].apply(service("rooms.denmark.lit", "denmark.lit"), peers, rooms, now).unwrap();
        Self { nodes, sites, now, inboxes: BTreeMap::new() }
    }

    /// The index of the node that owns the rooms.
    pub fn owner(&self) -> usize {
        usize::from(self.nodes > 1)
    }

    pub fn command_on(&mut self, node: usize, command: Command) -> Result<Response, Error> {
        let result = self.sites[0].admin(node, command, self.now).unwrap();
        self.settle();
        result
    }

    /// Runs a command on the node that owns the rooms.
    pub fn command(&mut self, command: Command) -> Result<Response, Error> {
        self.command_on(self.owner(), command)
    }

    pub fn concurrently(&mut self, commands: Vec<Command>) -> Vec<Result<Response, Error>> {
        let owner = self.owner();
        self.sites[0].admin_concurrently(owner, commands, self.now).unwrap()
    }

    pub fn in_room(&mut self, room: &str, command: RoomCommand) -> Result<Response, Error> {
        self.command(Command::Room(bare(room), command))
    }

    pub fn nicks(&mut self, room: &str) -> Vec<String> {
        match self.in_room(room, RoomCommand::Occupants) {
            Ok(Response::Occupants(occupants)) => occupants.into_iter().map(|occupant| occupant.nick).collect(),
            other => panic!("{other:?}"),
        }
    }

    pub fn declare(&mut self, room: &str, config: RoomConfig) {
        self.sites[0].declare(&bare(room), Some(config), self.now).unwrap();
        self.settle();
    }

    pub fn declare_at_peer(&mut self, room: &str, config: RoomConfig) {
        self.sites[1].declare(&bare(room), Some(config), self.now).unwrap();
        self.settle();
    }

    pub fn store(&mut self) -> &mut warren_store::Memory {
        self.sites[0].store()
    }

    pub fn stored(&mut self, room: &str) -> Option<RoomRows> {
        self.store().load_room(&bare(room), HISTORY_WINDOW).unwrap()
    }

    pub fn log(&mut self, room: &str) -> Vec<LogRow> {
        let id = self.stored(room).unwrap().room.id;
        self.store().page(id, Seq(0), usize::MAX).unwrap()
    }

    /// Kills the first site's nodes, calls `while_down`, and starts new nodes. The new nodes do not load rooms that
    /// have no occupants.
    pub fn restart_after(&mut self, while_down: impl FnOnce(&mut Self)) {
        self.advance(5);
        self.sites[0].crash();
        while_down(self);
        self.sites[0].start(self.now).unwrap();
        self.advance(5);
    }

    pub fn restart(&mut self) {
        self.restart_after(|_| ());
    }

    pub fn advance(&mut self, seconds: u64) {
        let second = Duration::from_secs(1);
        for _ in 0..seconds {
            self.now = Now { mono: self.now.mono + second, wall: self.now.wall.plus(second) };
            self.sites.iter_mut().for_each(|site| site.tick(self.now).unwrap());
            self.settle();
        }
    }

    /// Takes the stanzas that `user` has received.
    pub fn received(&mut self, user: &str) -> String {
        self.inboxes.remove(user).unwrap_or_default()
    }

    /// Sends a stanza, and returns what its sender receives as a result.
    pub fn send(&mut self, from: &str, start_tag: &str, to: &str, children: &str) -> String {
        self.received(from);
        let name = start_tag.split(' ').next().unwrap();
        let xml = format!("<{start_tag} id='1' from='{from}' to='{to}'>{children}</{name}>");
        self.route(Stanza::parse(xml.as_bytes()).unwrap());
        self.settle();
        self.received(from)
    }

    /// Joins a room, with the user's localpart as the nick.
    pub fn join(&mut self, user: &str, room: &str) -> String {
        let nick = user.split('@').next().unwrap();
        self.send(user, "presence", &format!("{room}/{nick}"), "<x xmlns='http://jabber.org/protocol/muc'/>")
    }

    pub fn talk(&mut self, user: &str, room: &str, text: &str) -> String {
        self.send(user, "message type='groupchat'", room, &format!("<body>{text}</body>"))
    }

    /// Creates and unlocks a room as a user would, without a FederatedRoom resource.
    pub fn create(&mut self, owner: &str, room: &str, persistent: bool) {
        self.join(owner, room);
        let field = format!("<field var='muc#roomconfig_persistentroom'><value>{persistent}</value></field>");
        let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
        assert_contains(&self.send(owner, "iq type='set'", room, &query), &["type='result'"]);
    }

    fn settle(&mut self) {
        loop {
            let sent: Vec<Stanza> = self.sites.iter_mut().flat_map(|site| site.output(self.now).unwrap()).collect();
            if sent.is_empty() {
                return;
            }
            for stanza in sent {
                self.route(stanza);
            }
        }
    }

    fn route(&mut self, stanza: Stanza) {
        let (from, to) = (stanza.head.from.clone().unwrap(), stanza.head.to.clone().unwrap());
        if let Some(site) = self.sites.iter_mut().find(|site| site.domain() == to.domain().as_str()) {
            site.handle(Input::Stanza(stanza), self.now).unwrap();
        } else if to.node().is_none() && stanza.head.type_ == IqType::Get {
            let id = stanza.head.id.unwrap();
            let pong = format!("<iq type='result' id='{id}' from='{to}' to='{from}'/>");
            self.route(Stanza::parse(pong.as_bytes()).unwrap());
        } else {
            self.inboxes.entry(to.to_string()).or_default().push_str(&String::from_utf8_lossy(&stanza.to_bytes()));
        }
    }
}
