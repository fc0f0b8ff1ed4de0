//! The addresses of the simulated XMPP servers and sites. All servers but one have a Warren site with one room.

use std::fmt;
use std::sync::LazyLock;

use jid::{BareJid, Jid};

/// The largest number of Warren sites. Site `n` serves the users of XMPP server `n`.
pub const MAX_SITES: usize = 6;
/// Number of nodes of each site.
pub const NODES: [usize; MAX_SITES] = [3, 1, 1, 1, 1, 1];
/// The XMPP server that has no Warren site.
pub const OUTSIDE_SERVER: usize = MAX_SITES;
/// The largest number of XMPP servers.
pub const SERVERS: usize = MAX_SITES + 1;

/// The user domain and the room domain of each server.
const DOMAINS: [[&str; 2]; SERVERS] = [
    ["wonderland.lit", "rooms.wonderland.lit"],
    ["denmark.lit", "talk.denmark.lit"],
    ["verona.lit", "rooms.verona.lit"],
    ["scotland.lit", "rooms.scotland.lit"],
    ["illyria.lit", "rooms.illyria.lit"],
    ["milan.lit", "rooms.milan.lit"],
    ["looking.glass", "rooms.looking.glass"],
];
/// The localpart of each site's room. A site can subscribe only to a room of the same name.
pub const ROOM_NAMES: [&str; MAX_SITES] =
    ["rabbithole", "elsinore", "rabbithole", "rabbithole", "rabbithole", "rabbithole"];

/// Microseconds of virtual time.
pub type Micros = u64;
/// One millisecond.
pub const MS: Micros = 1000;
/// One second.
pub const SEC: Micros = 1_000_000;

/// Identifies a node of a site. The location stays the same when the node's process restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    /// The site.
    pub site: usize,
    /// The node's index within the site.
    pub node: usize,
}

impl Location {
    /// Returns the locations of all nodes of `site`.
    pub fn all_of(site: usize) -> impl Iterator<Item = Self> {
        (0..NODES[site]).map(move |node| Self { site, node })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if NODES[self.site] > 1 {
            write!(f, "site {}/{}", self.site, self.node)
        } else {
            write!(f, "site {}", self.site)
        }
    }
}

/// A simulated XMPP domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Domain {
    server: usize,
    is_component: bool,
}

impl Domain {
    /// The users of the server that has no site.
    pub const GLASS: Self = Self::users(OUTSIDE_SERVER);
    /// The rooms of the malicious peer.
    pub const MIRROR: Self = Self::rooms(OUTSIDE_SERVER);

    /// Returns the domain name.
    pub fn name(self) -> &'static str {
        DOMAINS[self.server][usize::from(self.is_component)]
    }

    /// Returns the simulated domain that has this name.
    pub fn named(name: &str) -> Option<Self> {
        (0..SERVERS).flat_map(Self::hosted_by).find(|domain| domain.name() == name)
    }

    /// Returns the domain of `jid`, if it is one of the simulated domains.
    pub fn of(jid: &Jid) -> Option<Self> {
        Self::named(jid.domain().as_str())
    }

    /// Returns both domains of a server.
    pub fn hosted_by(server: usize) -> [Self; 2] {
        [Self::users(server), Self::rooms(server)]
    }

    /// Returns the index of the server that hosts this domain.
    pub fn server(self) -> usize {
        self.server
    }

    /// Whether this is the domain of a room service.
    pub fn is_component(self) -> bool {
        self.is_component
    }

    /// Returns the user domain of a server.
    pub const fn users(server: usize) -> Self {
        Self { server, is_component: false }
    }

    /// Returns the room domain of a server.
    pub const fn rooms(server: usize) -> Self {
        Self { server, is_component: true }
    }
}

/// Returns the domain of the users who connect directly to a site's nodes. No XMPP server hosts it.
pub fn direct_domain(site: usize) -> &'static str {
    [
        "people.wonderland.lit",
        "people.denmark.lit",
        "people.verona.lit",
        "people.scotland.lit",
        "people.illyria.lit",
        "people.milan.lit",
    ][site]
}

/// Returns the address of a site's room.
pub fn room(site: usize) -> BareJid {
    static ROOMS: LazyLock<[BareJid; MAX_SITES]> = LazyLock::new(|| {
        std::array::from_fn(|site| bare(&format!("{}@{}", ROOM_NAMES[site], Domain::rooms(site).name())))
    });
    ROOMS[site].clone()
}

/// Parses a bare JID, and panics if it is invalid.
pub fn bare(text: &str) -> BareJid {
    match BareJid::new(text) {
        Ok(jid) => jid,
        Err(error) => unreachable!("{text}: {error}"),
    }
}

/// Parses a JID, and panics if it is invalid.
pub fn full(text: &str) -> Jid {
    match Jid::new(text) {
        Ok(jid) => jid,
        Err(error) => unreachable!("{text}: {error}"),
    }
}

/// Whether `jid` is one of the malicious peer site's own users. The peer is allowed to relay stanzas only from these.
pub fn is_malicious_peer_user(jid: &str) -> bool {
    jid.ends_with("@tweedle.lit/l")
}

/// Returns the Cyrillic letter that looks the same as a Latin `letter`.
pub fn homoglyph(letter: char) -> Option<char> {
    let pairs = [('a', '\u{430}'), ('e', '\u{435}'), ('o', '\u{43e}')];
    pairs.into_iter().find(|(latin, _)| *latin == letter).map(|(_, cyrillic)| cyrillic)
}

/// Whether these are the two sites that may federate over the compact link.
pub fn is_compact_route(a: usize, b: usize) -> bool {
    matches!((a, b), (0, 1) | (1, 0))
}
