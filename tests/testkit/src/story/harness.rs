//! The interface between the scenario runner and the system under test.

use std::fmt;
use std::time::Duration;

use jid::BareJid;
use minidom::Element;

/// How much of the real system a scenario runs against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// The node's logic without any I/O, on an in-memory store and in virtual time.
    Core,
    /// A `muc-node` process on loopback, connected to a mock XMPP server.
    Node,
    /// Real users on Prosody and ejabberd.
    Real,
}

impl Level {
    /// All levels, cheapest first.
    pub const ALL: [Self; 3] = [Self::Core, Self::Node, Self::Real];

    /// The level's keyword in a `.story` file.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Core => "core",
            Self::Node => "node",
            Self::Real => "real",
        }
    }

    /// Parses a level keyword.
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.as_str() == word)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A place at which a scenario can expect stanzas: at a user, between two sites, or at a remote room. The strings are
/// the scenario's names for these participants.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObservationPoint {
    /// Stanzas that are delivered to this user: to the user's session, or to the account if the scenario declares the
    /// user with a bare JID.
    User(String),
    /// Stanzas from one site to another. They are observed when sent, even if they are then lost.
    Wire {
        /// The sending site.
        from: String,
        /// The receiving site.
        to: String,
    },
    /// Stanzas addressed to this scripted peer, which is a remote room whose stanzas the scenario supplies itself.
    Peer(String),
}

impl fmt::Display for ObservationPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) | Self::Peer(name) => write!(f, "{name} receives"),
            Self::Wire { from, to } => write!(f, "{from} sends {to}"),
        }
    }
}

/// A stanza that the harness observed.
#[derive(Clone, Debug)]
pub struct Observation {
    /// Where the stanza was observed.
    pub point: ObservationPoint,
    /// The stanza, converted to the `jabber:client` namespace.
    pub stanza: Element,
}

/// A fault to inject, a recovery from one, or a configuration change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Silently drops all traffic between the two sites or peers, in both directions.
    Cut(String, String),
    /// Ends a [`Fault::Cut`].
    Heal(String, String),
    /// Silently drops the next stanza from the first site or peer to the second.
    LoseNext(String, String),
    /// Kills the site's process. Its store survives.
    Crash(String),
    /// Restarts the site's process on its existing store.
    Restart(String),
    /// Sets the site's wall clock ahead of the others by this many milliseconds.
    Clock(String, u64),
    /// Makes the site announce a maintenance window of this length.
    Maintain(String, Duration),
    /// Replaces the domains whose users the first site lets the second site or peer relay.
    Vouch(String, String, Vec<Box<str>>),
    /// Makes the first site ping the second site or peer, as a running node does while their rooms are quiet.
    Probe(String, String),
    /// Deletes a room's FederatedRoom object, which destroys the room.
    Destroy(BareJid),
    /// Recreates a room's FederatedRoom object as the scenario first declared it.
    Declare(BareJid),
}

/// The condition that ends [`Harness::collect`].
#[derive(Clone, Copy, Debug)]
pub enum Until<'a> {
    /// At least one stanza was observed at this point, or the harness timed out.
    At(&'a ObservationPoint),
    /// No further stanzas arrive.
    Quiet,
}

/// An environment that runs one scenario. It is built from the scenario's [`Topology`](super::Topology): the sites,
/// their rooms and allowed peers, the users, and the scripted rooms. A scripted room is a remote room whose stanzas the
/// scenario supplies itself.
///
/// The trait is synchronous because the in-memory implementation needs no async runtime. The other implementations own
/// a runtime and block on it.
///
/// An implementation must:
/// - set `from` to the user's full JID on the stanzas that a user sends, as a server does;
/// - send a scripted room's stanzas unchanged, because the scenario supplies their `from`;
/// - deliver to users, in order, only the stanzas that come from the domains of the scenario's sites;
/// - respond to pings from a node to a bare domain, because the node uses them to confirm delivery and scenarios do not
///   list them;
/// - convert every stanza to the `jabber:client` namespace.
pub trait Harness {
    /// Sends a stanza as the user or scripted room `actor`.
    fn send(&mut self, actor: &str, stanza: &Element) -> anyhow::Result<()>;

    /// Returns the stanzas observed since the last call. Stanzas with the same [`ObservationPoint`] are in order.
    ///
    /// An implementation that runs in virtual time ignores `until`, because it has already produced every stanza that
    /// does not depend on a timer.
    fn collect(&mut self, until: Until<'_>) -> anyhow::Result<Vec<Observation>>;

    /// Advances the virtual clock and fires the timers that expire. An implementation that runs in real time sleeps
    /// instead.
    fn advance(&mut self, by: Duration) -> anyhow::Result<()>;

    /// Applies `fault`. A harness that does not support it returns an error, so that the scenario fails instead of
    /// being skipped.
    fn fault(&mut self, fault: &Fault) -> anyhow::Result<()>;

    /// Whether the harness can observe [`ObservationPoint::Wire`]. If not, expectations about traffic between sites are
    /// skipped.
    fn observes_wires(&self) -> bool {
        true
    }
}

impl<S: Harness + ?Sized> Harness for Box<S> {
    fn send(&mut self, actor: &str, stanza: &Element) -> anyhow::Result<()> {
        (**self).send(actor, stanza)
    }

    fn collect(&mut self, until: Until<'_>) -> anyhow::Result<Vec<Observation>> {
        (**self).collect(until)
    }

    fn advance(&mut self, by: Duration) -> anyhow::Result<()> {
        (**self).advance(by)
    }

    fn fault(&mut self, fault: &Fault) -> anyhow::Result<()> {
        (**self).fault(fault)
    }

    fn observes_wires(&self) -> bool {
        (**self).observes_wires()
    }
}
