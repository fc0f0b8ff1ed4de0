//! The parsed form of a scenario: its participants and its steps.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use jid::{BareJid, Jid};
use minidom::Element;
use warren_model::{PeerConfig, RoomConfig, RoomCreation, ServiceLimits, Staff};

use super::harness::{Fault, Level, ObservationPoint};

/// A parsed `.story` file.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The path of the file.
    pub file: PathBuf,
    /// The first line, without the leading `#`.
    pub title: String,
    /// The number of the XEP in the title.
    pub xep: u16,
    /// The XEP section in the title, verbatim.
    pub section: String,
    /// The test environments in which the scenario runs.
    pub levels: BTreeSet<Level>,
    /// Whether the scenario states `requires declared-rooms`. A scenario's rooms normally come from the site's
    /// configuration, but one test reruns the scenarios in rooms that clients create. That test skips a scenario with
    /// this flag.
    pub requires_declared_rooms: bool,
    /// The scenario expects traffic or timing that a slow profile changes.
    pub requires_normal_link: bool,
    /// The declared participants.
    pub topology: Topology,
    /// The actions and expectations, in order.
    pub steps: Vec<Step>,
}

/// The participants that a scenario declares: sites, users, and remote rooms whose stanzas the scenario scripts.
#[derive(Clone, Debug, Default)]
pub struct Topology {
    /// The sites, in declaration order.
    pub sites: Vec<SiteDecl>,
    /// The users, in declaration order.
    pub users: Vec<UserDecl>,
    /// The remote rooms that the scenario scripts.
    pub peers: Vec<PeerDecl>,
    /// Pairs of sites whose traffic is not checked.
    pub unwatched: BTreeSet<(String, String)>,
}

impl Topology {
    /// The site that serves a domain.
    pub fn site(&self, domain: &str) -> Option<&SiteDecl> {
        self.sites.iter().find(|site| *site.domain == *domain)
    }

    /// Determines who receives a stanza that the site `from` sends to the address `to`. In order of precedence, that is
    /// the user with exactly that JID, the scripted remote room on that domain, or another site. Returns `None` if no
    /// participant has the address.
    pub fn observation_point(&self, from: &SiteDecl, to: &Jid) -> Option<ObservationPoint> {
        if let Some(user) = self.users.iter().find(|user| user.jid == *to) {
            return Some(ObservationPoint::User(user.name.clone()));
        }
        let domain = to.domain().as_str();
        if let Some(peer) = self.peers.iter().find(|peer| peer.jid.domain().as_str() == domain) {
            return Some(ObservationPoint::Peer(peer.name.clone()));
        }
        let site = self.site(domain).filter(|site| site.name != from.name)?;
        Some(ObservationPoint::Wire { from: from.name.clone(), to: site.name.clone() })
    }

    /// The JID of the user with this name.
    pub fn user(&self, name: &str) -> Option<&Jid> {
        self.users.iter().find(|user| user.name == name).map(|user| &user.jid)
    }
}

/// A Warren site.
#[derive(Clone, Debug)]
pub struct SiteDecl {
    /// The site's name in the scenario.
    pub name: String,
    /// The domain of the site's rooms.
    pub domain: Box<str>,
    /// The domains of the site's own users.
    pub home: BTreeSet<Box<str>>,
    /// The rooms that are declared before the first step.
    pub rooms: Vec<RoomDecl>,
    /// The other sites and scripted rooms that may federate with this site.
    pub allow_list: Vec<AllowedPeer>,
    /// Which users may create a room by joining it.
    pub room_creation: RoomCreation,
    /// The service's limits.
    pub limits: ServiceLimits,
    /// The service administrators and contact addresses.
    pub staff: Staff,
    /// If the site stores files, the users who have each uploaded one.
    pub uploaders: Option<Vec<BareJid>>,
}

/// A room that is configured in advance, as by a FederatedRoom object, instead of being created by a join.
#[derive(Clone, Debug)]
pub struct RoomDecl {
    /// The room's address.
    pub jid: BareJid,
    /// The room's configuration.
    pub config: RoomConfig,
}

/// Another site or scripted room that may federate with a site.
#[derive(Clone, Debug)]
pub struct AllowedPeer {
    /// The site's settings for this peer.
    pub config: PeerConfig,
}

/// A user's session, or the account itself if the JID is bare.
#[derive(Clone, Debug)]
pub struct UserDecl {
    /// The user's name in the scenario.
    pub name: String,
    /// The user's address.
    pub jid: Jid,
}

/// A scripted remote room. The scenario lists every stanza that it sends and receives.
#[derive(Clone, Debug)]
pub struct PeerDecl {
    /// The peer's name in the scenario.
    pub name: String,
    /// The room's address.
    pub jid: BareJid,
    /// The domains of the peer's users.
    pub home: BTreeSet<Box<str>>,
}

/// One action or expectation.
#[derive(Clone, Debug)]
pub struct Step {
    /// The line number in the file.
    pub line: usize,
    /// The parsed statement.
    pub kind: StepKind,
}

/// A step's statement. `tests/stories/README.md` describes each one.
#[derive(Clone, Debug)]
pub enum StepKind {
    /// `X joins ROOM as NICK [password=…]`
    Join {
        /// The name of the joining user.
        user: String,
        /// The room to join.
        room: BareJid,
        /// The requested nickname.
        nick: String,
        /// The room password to supply.
        password: Option<String>,
    },
    /// `X leaves ROOM`
    Leave {
        /// The name of the leaving user.
        user: String,
        /// The room to leave.
        room: BareJid,
    },
    /// `X sends`
    Send {
        /// The name of the sending user or scripted room.
        actor: String,
        /// The stanzas to send, in order.
        stanzas: Vec<Element>,
    },
    /// `X receives`, `SITE sends SITE`
    Expect {
        /// Where the stanzas must be observed.
        point: ObservationPoint,
        /// The expected stanzas, in order.
        stanzas: Vec<Element>,
    },
    /// `X receives nothing`, `SITE sends nothing`
    ExpectNothing {
        /// The points at which no stanza may be observed.
        points: Vec<ObservationPoint>,
    },
    /// `X is told 'TEXT'`, `X is told nothing`
    ExpectNotice {
        /// The name of the user.
        user: String,
        /// The text of the user's next notice, or `None` if the user must have none.
        text: Option<String>,
    },
    /// `time 61s`: lets this much time pass.
    Advance(Duration),
    /// `cut`, `heal`, `lose next`, `crash`, `restart`, `clock`, `maintain`, `vouch`, `probe`, `destroy`, `declare`
    Fault(Fault),
    /// `swallow`: discards all stanzas observed so far without checking them.
    Swallow,
}

/// An error in a `.story` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The path of the file.
    pub file: PathBuf,
    /// The line number, starting at 1.
    pub line: usize,
    /// The description of the error.
    pub message: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.file.display(), self.line, self.message)
    }
}

impl std::error::Error for ParseError {}
