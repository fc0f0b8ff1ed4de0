//! One room that is federated across a tree of sites, on links with a random latency.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use jid::BareJid;
use warren_model::{
    FederationConfig, FlavourHint, History, LogKind, LogRow, OutagePolicy, PeerConfig, RoomConfig, Uplink, Vouch,
};
use warren_testkit::memory::{Links, Network, to_xml};
use warren_testkit::rng::Rng;
use warren_xmpp::{MessageType, Stanza};

/// A federation topology. The room of site `i` federates by joining another site's room, and entry `i` lists the
/// candidate sites in order of preference.
pub type Tree = &'static [&'static [usize]];
/// The tested topologies, in order:
/// - two sites;
/// - two hubs, and two leaf sites that can each join either hub;
/// - a chain of four sites;
/// - two hubs with three leaf sites, two of which are joined by a further site;
/// - a full mesh.
pub const TREES: [Tree; 5] = [
    &[&[], &[0]],
    &[&[], &[0], &[0, 1], &[1, 0]],
    &[&[], &[0], &[1, 0], &[2, 1, 0]],
    &[&[], &[0], &[0, 1], &[0, 1], &[1, 0], &[2, 0], &[3, 1, 0]],
    &[&[1, 2], &[2, 0], &[0, 1], &[0, 1, 2]],
];

pub fn domain(site: usize) -> String {
    format!("rooms.s{site}.lit")
}

pub fn room(site: usize) -> BareJid {
    format!("tea@{}", domain(site)).parse().unwrap()
}

pub fn user(site: usize, n: usize) -> String {
    format!("u{n}@s{site}.lit/r")
}

pub struct World {
    network: Network,
    pub messages_sent: usize,
    /// Whether each room stays federated even while it has no local occupants.
    pub always_join: bool,
    /// The sites that set `presence: Summary` for all their peers.
    summarising: Vec<usize>,
}

impl Deref for World {
    type Target = Network;

    fn deref(&self) -> &Network {
        &self.network
    }
}

impl DerefMut for World {
    fn deref_mut(&mut self) -> &mut Network {
        &mut self.network
    }
}

impl World {
    pub fn new(seed: u64, tree: Tree, replicas: Option<OutagePolicy>) -> Self {
        Self::with_join_policy(seed, tree, replicas, false)
    }

    pub fn with_join_policy(seed: u64, tree: Tree, replicas: Option<OutagePolicy>, always_join: bool) -> Self {
        Self::with_clocks(seed, tree, replicas, always_join, vec![Duration::ZERO; tree.len()])
    }

    /// Creates a network in which each site's wall clock is ahead by its entry in `clock_offsets`.
    pub fn with_clocks(
        seed: u64,
        tree: Tree,
        replicas: Option<OutagePolicy>,
        always_join: bool,
        clock_offsets: Vec<Duration>,
    ) -> Self {
        let mut network = Network::new(Links::Jittery);
        network.rng = Rng::new(seed);
        network.clock_offsets = clock_offsets;
        network.records_presence = false;
        for site in 0..tree.len() {
            network.add_site(&format!("s{site}.lit"), 1);
        }
        let mut world = Self { network, messages_sent: 0, always_join, summarising: Vec::new() };
        for site in 0..tree.len() {
            world.declare(site, tree, replicas);
        }
        world
    }

    /// Applies the configuration of a site, its peers and its room.
    pub fn declare(&mut self, site: usize, tree: Tree, replicas: Option<OutagePolicy>) {
        let mut uplinks = tree[site].iter().map(|other| room(*other));
        let mut uplink = uplinks.next().map(Uplink::to);
        if let Some(uplink) = &mut uplink {
            uplink.standby = uplinks.collect();
            uplink.replica = replicas;
            uplink.always = self.always_join;
        }
        let config = RoomConfig {
            // Keep the join history shorter than the number of messages that a site misses in an outage. Otherwise, the
            // history would deliver those messages, and hide a bug in the code that should resend them.
            history: History { max_messages: 3, max_age: None },
            federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
            ..RoomConfig::default()
        };
        let others = (0..tree.len()).filter(|other| *other != site);
        let peers = others.map(|other| PeerConfig {
            vouch: Vouch::Domains((0..tree.len()).map(|n| format!("s{n}.lit").into()).collect()),
            flavour: if self.always_join { FlavourHint::Warren } else { FlavourHint::Auto },
            shares_archive: self.always_join,
            presence_summary: self.summarising.contains(&site),
            ..self.peer(other)
        });
        let peers = peers.collect();
        self.network.apply(site, self.service(site), peers, vec![(room(site), config)]);
    }

    /// Sets `presence: Summary` on exactly these sites.
    pub fn summarise(&mut self, sites: &[usize], tree: Tree, replicas: Option<OutagePolicy>) {
        self.summarising = sites.to_vec();
        for site in 0..tree.len() {
            self.declare(site, tree, replicas);
        }
    }

    /// The stanzas that other sites have sent to a site's room.
    pub fn sent_to_room(&self, site: usize) -> Vec<String> {
        let room = room(site);
        let is_for_room = |stanza: &&Stanza| stanza.head.to.as_ref().is_some_and(|to| to.to_bare() == room);
        self.carried_to[site].iter().filter(is_for_room).map(to_xml).collect()
    }

    /// The bytes that the sites have exchanged since the last call.
    pub fn take_bytes(&mut self) -> usize {
        let bytes = self.carried_to.iter().flatten().map(|stanza| stanza.to_bytes().len()).sum();
        self.clear_traffic();
        bytes
    }

    /// The numbers of the messages that were delivered to at least one user.
    pub fn delivered(&self) -> BTreeSet<usize> {
        let messages = self.to_users.iter().filter(|stanza| stanza.head.type_ == MessageType::Groupchat);
        messages.filter_map(|stanza| stanza.head.id.as_deref()?.strip_prefix('m')?.parse().ok()).collect()
    }

    pub fn join(&mut self, site: usize, n: usize) {
        let (from, room) = (user(site, n), room(site));
        let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
        self.inject(site, &format!("<presence from='{from}' to='{room}/s{site}u{n}'>{x}</presence>"));
    }

    pub fn leave(&mut self, site: usize, n: usize) {
        let (from, room) = (user(site, n), room(site));
        self.inject(site, &format!("<presence type='unavailable' from='{from}' to='{room}/s{site}u{n}'/>"));
    }

    pub fn send_message(&mut self, site: usize, n: usize) {
        let (from, room, id) = (user(site, n), room(site), self.messages_sent);
        self.messages_sent += 1;
        let text =
            format!("<message type='groupchat' id='m{id}' from='{from}' to='{room}'><body>m{id}</body></message>");
        self.inject(site, &text);
    }

    /// The numbers of the messages in a site's log, in its order.
    pub fn logged(&mut self, site: usize) -> Vec<usize> {
        self.room_log(site, &room(site)).iter().filter_map(message_number).collect()
    }

    /// Reads a site's whole room log and its occupants' JIDs from the store.
    pub fn log(&mut self, site: usize) -> (Vec<LogRow>, BTreeSet<String>) {
        let occupants = self.room_rows(site, &room(site)).unwrap().occupants;
        (self.room_log(site, &room(site)), occupants.iter().map(|row| row.jid.to_string()).collect())
    }
}

/// Extracts the number `N` from a message row whose body is `mN`.
pub fn message_number(row: &LogRow) -> Option<usize> {
    let text = String::from_utf8_lossy(&row.payload);
    let at = text.find("<body>m")? + "<body>m".len();
    (row.kind == LogKind::Message).then(|| text[at..].split('<').next()?.parse().ok())?
}
