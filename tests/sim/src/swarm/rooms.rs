//! The rooms that the sites of a swarm run share beside the main room.

use std::collections::BTreeSet;
use std::fmt;

use jid::BareJid;
use warren_model::LinkProfile;
use warren_room::conversation;

use crate::names::{Domain, MS, Micros, SEC, bare, direct_domain, is_compact_route};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::tree::Tree;

/// How a room reaches the other sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoomKind {
    /// A user creates it, and invites users of other sites.
    Invited {
        /// The source is members-only. Its copies always are.
        members_only: bool,
    },
    /// A hub declares it as members-only, and offers it to its subscribers.
    Followed,
    /// A hub declares it as open, and offers it to its ships. Its owner bans users instead of removing them.
    Open,
    /// A private conversation between two direct users.
    Conversation,
    /// Three sites declare it. Both others join the source, and the ship fails over to the standby.
    Standby {
        /// The site with two uplink candidates.
        ship: usize,
        /// Its second candidate.
        standby: usize,
        /// The ship stays joined while its room is empty.
        always: bool,
    },
}

/// A user of a shared room.
#[derive(Clone, Copy, Debug)]
pub struct MemberPlan {
    /// The site that has the account, and whose copy the user joins.
    pub site: usize,
    /// The owner never removes this user.
    pub is_permanent: bool,
    /// The user does not only read.
    pub writes: bool,
}

/// A shared room and its users.
#[derive(Clone, Debug)]
pub struct RoomPlan {
    /// How the room is shared.
    pub kind: RoomKind,
    /// The site that decides who has access.
    pub source: usize,
    /// The users. The first is the owner, on the source.
    pub members: Vec<MemberPlan>,
    /// The mean time between two actions in the room.
    pub action_interval: Micros,
    /// The standby of the fleet whose hub declares the room.
    pub standby_hub: Option<usize>,
    /// The member who is erased during the run.
    pub erased: Option<usize>,
    /// The member who is a second owner, and acts from a copy.
    pub remote_owner: Option<usize>,
    /// Set if a user creates this open room for all sites, so that the hub does not declare it.
    pub creation: Option<Creation>,
}

/// How a room for all sites starts.
#[derive(Clone, Copy, Debug)]
pub struct Creation {
    /// The member who creates it.
    pub by: usize,
    /// The time of the first attempt.
    pub at: Micros,
}

impl RoomPlan {
    /// The localpart on the source.
    pub fn name(&self) -> &'static str {
        match self.kind {
            RoomKind::Invited { .. } => "galley",
            RoomKind::Followed => "orders",
            RoomKind::Open if self.creation.is_some() => "mess",
            RoomKind::Open => "bridge",
            RoomKind::Conversation => "secret",
            RoomKind::Standby { .. } => "watch",
        }
    }

    /// The address of the room or its copy on `site`.
    pub fn address(&self, site: usize) -> BareJid {
        let domain = Domain::rooms(site).name();
        if self.kind == RoomKind::Conversation {
            let first = conversation::addresses([&self.account(0), &self.account(1)], domain).next();
            return first.unwrap_or_else(|| unreachable!("the domain is valid"));
        }
        if matches!(self.kind, RoomKind::Invited { .. }) && site != self.source {
            return bare(&format!("{}%{}@{domain}", self.name(), Domain::rooms(self.source).name()));
        }
        bare(&format!("{}@{domain}", self.name()))
    }

    /// The account of a member.
    pub fn account(&self, member: usize) -> BareJid {
        let site = self.members[member].site;
        let domain = if self.kind == RoomKind::Conversation { direct_domain(site) } else { Domain::users(site).name() };
        bare(&format!("{}{member}@{domain}", self.name()))
    }

    /// The source, its standby hub, the members' sites and the sites between them.
    pub fn sites(&self, tree: &Tree) -> BTreeSet<usize> {
        self.sites_of(self.members.iter(), tree)
    }

    /// Like [`Self::sites`], for the members who are never removed.
    pub fn permanent_sites(&self, tree: &Tree) -> BTreeSet<usize> {
        self.sites_of(self.members.iter().filter(|member| member.is_permanent), tree)
    }

    fn sites_of<'a>(&self, members: impl Iterator<Item = &'a MemberPlan>, tree: &Tree) -> BTreeSet<usize> {
        let routes = members.flat_map(|member| tree.route(self.source, member.site));
        routes.chain([self.source]).chain(self.standby_hub).collect()
    }

    /// The ship and its standby.
    pub fn standby_link(&self) -> Option<[usize; 2]> {
        match self.kind {
            RoomKind::Standby { ship, standby, .. } => Some([ship, standby]),
            _ => None,
        }
    }

    pub(super) fn new(kind: RoomKind, source: usize, rng: &mut Rng) -> Self {
        let owner = MemberPlan { site: source, is_permanent: true, writes: true };
        let action_interval = rng.range(500, 2000) * MS;
        Self {
            kind,
            source,
            members: vec![owner],
            action_interval,
            standby_hub: None,
            erased: None,
            remote_owner: None,
            creation: None,
        }
    }

    pub(super) fn add_member(&mut self, site: usize, is_permanent: bool, rng: &mut Rng) {
        self.members.push(MemberPlan { site, is_permanent, writes: rng.percent(65) });
    }
}

impl fmt::Display for RoomPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sites: Vec<_> = self.members.iter().map(|member| member.site).collect();
        write!(f, "{}: {:?} from site {}, with members on {sites:?}", self.name(), self.kind, self.source)?;
        if let Some(owner) = self.remote_owner {
            write!(f, ", an owner on site {}", sites[owner])?;
        }
        if let Some(Creation { by, at }) = self.creation {
            write!(f, ", created for all sites on site {} at {} s", sites[by], at / SEC)?;
        }
        Ok(())
    }
}

pub(super) fn draw(plan: &Plan, rng: &mut Rng) -> Vec<RoomPlan> {
    let tree = &plan.tree;
    if tree.sites().len() < 3 {
        return Vec::new();
    }
    let standby = rng.percent(40).then(|| draw_standby(tree, rng)).flatten();
    let standby_link = standby.as_ref().and_then(RoomPlan::standby_link);
    let invited = rng.percent(70).then(|| draw_invited(tree, standby_link, rng)).flatten();
    let followed = rng.percent(60).then(|| draw_followed(tree, rng)).flatten();
    // HF radio has no capacity left for another busy room.
    let is_hf = plan.compact.is_some_and(|compact| compact.profile == LinkProfile::Hf);
    let crosses_hf = |room: &RoomPlan| {
        let sites = room.sites(tree);
        is_hf && sites.iter().any(|one| sites.iter().any(|other| is_compact_route(*one, *other)))
    };
    [standby, invited, followed].into_iter().flatten().filter(|room| !crosses_hf(room)).collect()
}

fn choose(sites: impl Iterator<Item = usize>, rng: &mut Rng) -> Option<usize> {
    let sites: Vec<_> = sites.collect();
    sites.get(rng.index(sites.len())).copied()
}

fn draw_standby(tree: &Tree, rng: &mut Rng) -> Option<RoomPlan> {
    let hub = choose(tree.sites().filter(|site| tree.peers(*site).len() > 1), rng)?;
    let ship = choose(tree.peers(hub).into_iter(), rng)?;
    let standby = choose(tree.peers(hub).into_iter().filter(|site| *site != ship), rng)?;
    let mut room = RoomPlan::new(RoomKind::Standby { ship, standby, always: rng.percent(30) }, hub, rng);
    room.add_member(ship, true, rng);
    room.add_member(standby, true, rng);
    Some(room)
}

fn draw_invited(tree: &Tree, standby_link: Option<[usize; 2]>, rng: &mut Rng) -> Option<RoomPlan> {
    // On a subscriber that lets users create rooms, an early join would take the name of the hub's room.
    let source = choose(tree.sites().filter(|site| !tree.subscribes(*site)), rng)?;
    // A site accepts a peer's rooms only from that peer, and the link to a standby carries no invitations.
    let excluded = super::other_end(standby_link, source);
    let is_reachable = |site: &usize| excluded.is_none_or(|excluded| !tree.route(source, *site).contains(&excluded));
    let mut room = RoomPlan::new(RoomKind::Invited { members_only: rng.percent(50) }, source, rng);
    for _ in 0..rng.range(1, 2) {
        let site = choose(tree.others(source).filter(is_reachable), rng)?;
        for _ in 0..rng.range(1, 2) {
            let is_permanent = rng.percent(35);
            room.add_member(site, is_permanent, rng);
        }
    }
    Some(room)
}

fn draw_followed(tree: &Tree, rng: &mut Rng) -> Option<RoomPlan> {
    let hubs = tree.sites().filter(|site| tree.subscribes(*site)).filter_map(|site| tree.upstream(site));
    let source = choose(hubs.filter(|hub| !tree.subscribes(*hub)), rng)?;
    let follows = |site: &usize| {
        let route = tree.route(source, *site);
        let mut hops = std::iter::once(&source).chain(&route).zip(&route);
        hops.all(|(from, to)| tree.subscribes(*to) && tree.upstream(*to) == Some(*from))
    };
    let mut room = RoomPlan::new(RoomKind::Followed, source, rng);
    for site in tree.others(source).filter(follows) {
        room.add_member(site, true, rng);
        room.add_member(site, false, rng);
    }
    Some(room)
}
