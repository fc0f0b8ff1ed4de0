//! The parameters that a seed determines: the users, the servers' behaviour and the fault schedule.

use std::time::Duration;

use warren_model::{ClientsConfig, LinkProfile, OutagePolicy};

use crate::fault::{ScheduledFault, Step, schedule_faults};
use crate::names::{Domain, MAX_SITES, MS, Micros, SEC, SERVERS, direct_domain};
use crate::rng::Rng;
use crate::swarm::{FleetPlan, RoomKind, RoomPlan, StoreLoss, Swarm};
use crate::tree::Tree;

/// The XMPP server implementation whose failure behaviour is modelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flavour {
    /// Prosody 0.12.
    Prosody,
    /// ejabberd 23.
    Ejabberd,
}

/// A simulated user.
#[derive(Clone, Debug)]
pub struct UserPlan {
    /// Localpart.
    pub name: String,
    /// The domain of the user's account.
    pub domain: Domain,
    /// The site whose room the user joins.
    pub site: usize,
    /// The user always rejoins, so that no room is empty at the end of the run.
    pub always_rejoins: bool,
    /// The user is an owner of the room.
    pub is_owner: bool,
    /// The user also performs the abusive actions in `world/misbehave.rs`.
    pub misbehaves: bool,
}

/// A simulated user who connects directly to a site's nodes.
#[derive(Clone, Copy, Debug)]
pub struct DirectUserPlan {
    /// Localpart and nick.
    pub name: &'static str,
    /// The site that has the account.
    pub site: usize,
    /// The client adds an `origin-id` to its messages (XEP-0359).
    pub uses_origin_id: bool,
    /// The client asks for a resumable session (XEP-0198).
    pub resumes: bool,
    /// The client sends its messages without waiting for the response to its join.
    pub sends_behind_join: bool,
    /// Set if the client gets presence on request, stays listed and mentions others, as the web client does.
    pub web: Option<WebClientPlan>,
}

/// The choices of a web client's user.
#[derive(Clone, Copy, Debug)]
pub struct WebClientPlan {
    /// When the user leaves the room's list of people, from another tab.
    pub unlists_at: Option<Micros>,
}

/// The value of `clients.reconnectGrace`.
pub const RECONNECT_GRACE: Micros = 60 * SEC;

/// The random choices that are made before the run starts.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the choices are independent")]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// The sites and their peerings.
    pub tree: Tree,
    /// The users.
    pub users: Vec<UserPlan>,
    /// The implementation of each XMPP server.
    pub flavours: [Flavour; SERVERS],
    /// Prosody resends unacknowledged stanzas after a stream fails (`smacks_s2s_resend`).
    pub resend: bool,
    /// One-way latency between two servers.
    pub latency: Micros,
    /// Mean interval between two actions of a user.
    pub action_interval: Micros,
    /// The earliest time at which a fault can occur.
    pub faults_start: Micros,
    /// The time at which faults and random user actions stop.
    pub faults_end: Micros,
    /// The scheduled faults.
    pub faults: Vec<ScheduledFault>,
    /// The start of a rolling update, in which the nodes of site 0 receive SIGTERM one after another.
    pub rolling_update: Option<Micros>,
    /// The site that receives forged stanzas from the malicious peer.
    pub forgery_target: Option<usize>,
    /// The site and time of a database failover that loses the newest commits.
    pub tail_loss: Option<(usize, Micros)>,
    /// The chance, in percent, that moving the room to another node is delayed: the requesting node times out, and the
    /// store applies the move afterwards.
    pub late_move_percent: u64,
    /// Site 0 runs in S2S mode, in which each node has its own server-to-server streams and hosts a share of the rooms.
    /// Otherwise it runs in component mode, in which one node has the component connection and all rooms.
    pub s2s_mode: bool,
    /// If set, the room on site 1 is a replica that follows the message order of the room on site 0. The policy decides
    /// whether the replica accepts messages while it cannot reach site 0.
    pub replica: Option<OutagePolicy>,
    /// Each room joins its upstream room (XEP-0289) even while it has no occupants of its own.
    pub always_join: bool,
    /// The site that limits the rate of stanzas from its peers.
    pub rate_limiting_site: Option<usize>,
    /// If set, all sites run in S2S mode, and sites 0 and 1 federate over the compact link.
    pub compact: Option<CompactPlan>,
    /// The users who connect directly. Without any, the sites accept no direct clients.
    pub direct_users: Vec<DirectUserPlan>,
    /// The MucService and the FederationPeer change while the room is loading or moving.
    pub reconfigures: bool,
    /// Some messages are urgent, and some links have `catchUp: LiveFirst`.
    pub delivery: bool,
    /// Some messages react to an urgent one.
    pub reactions: bool,
    /// Some messages have files.
    pub files: bool,
    /// The further rooms and faults of a plan from [`Plan::swarm`].
    pub swarm: Option<Swarm>,
}

/// The parameters of the compact link between the sites.
#[derive(Clone, Copy, Debug)]
pub struct CompactPlan {
    /// The profile of both FederationPeers.
    pub profile: LinkProfile,
    /// The rate of each direction.
    pub bits_per_second: u64,
    /// The round-trip time, without the time for transmission.
    pub round_trip: Micros,
    /// A connection that opens before this time is not cut at random.
    pub cuts_start: Micros,
    /// Until this time, each connection is cut at a random byte. It is later than [`Plan::faults_end`], so that the
    /// cuts also interrupt the catch-up after the other faults.
    pub cuts_end: Micros,
    /// The additional time that the system gets to settle, because the profile has longer timeouts.
    pub settle_time: Micros,
    /// The profile is `Auto`. Until `cuts_end`, the bearer changes between the one above and a fast one.
    pub is_auto: bool,
}

/// The additional time for a recovery that has to be repeated with more trust.
const SECOND_RECOVERY_TIME: Micros = 150 * SEC;

/// Number of faults scheduled per seed.
pub const FAULTS_PER_SEED: usize = 12;

impl Plan {
    /// Derives a plan for two sites from `seed`.
    pub fn new(seed: u64) -> Self {
        Self::for_tree(seed, Tree::default())
    }

    /// Derives a plan for a tree of three to six sites from `seed`.
    pub fn with_tree(seed: u64) -> Self {
        Self::for_tree(seed, Tree::random(&mut Rng::new(seed ^ 0x7_4ee5)))
    }

    fn for_tree(seed: u64, tree: Tree) -> Self {
        let sites = tree.sites().len();
        let mut rng = Rng::new(seed ^ 0x5eed_0000_0000);
        let (begin, end) = (8 * SEC, 8 * SEC + rng.range(45, 80) * SEC);
        let users = random_users(&tree, &mut rng);
        let faults = schedule_faults(seed, FAULTS_PER_SEED, sites, &mut rng, begin, end - 5 * SEC);
        let moves = faults.iter().any(|armed| armed.step == Step::Move);
        let tail = rng.percent(25).then(|| (rng.index(sites), rng.range(begin + 10 * SEC, end - 15 * SEC)));
        let mut flavours = [Flavour::Prosody; SERVERS];
        for server in tree.servers() {
            flavours[server] = if rng.percent(50) { Flavour::Prosody } else { Flavour::Ejabberd };
        }
        Self {
            seed,
            tree,
            users,
            flavours,
            resend: rng.percent(30),
            latency: [MS, 20 * MS, 150 * MS][rng.index(3)],
            action_interval: rng.range(1500, 4000) * MS,
            faults_start: begin,
            faults_end: end,
            rolling_update: (moves || rng.percent(40)).then(|| rng.range(begin, begin + 25 * SEC)),
            faults,
            tail_loss: tail,
            forgery_target: rng.percent(40).then(|| rng.index(sites)),
            late_move_percent: [20, 50, 80][rng.index(3)],
            rate_limiting_site: rng.percent(25).then(|| rng.index(sites)),
            s2s_mode: rng.percent(60),
            replica: None,
            always_join: Rng::new(seed ^ 0xa1_3a75).percent(40),
            compact: None,
            direct_users: Vec::new(),
            reconfigures: false,
            delivery: false,
            reactions: false,
            files: false,
            swarm: None,
        }
        .with_replica()
    }

    /// Selects the profile of the link between the sites. A slow profile uses the compact link. Its parameters come
    /// from a separate generator, so the rest of the plan is the same for every profile.
    #[must_use]
    pub fn with_link(mut self, profile: LinkProfile) -> Self {
        let (rates, round_trips, cuts_for, settle_time) = match profile {
            LinkProfile::Normal => return self,
            LinkProfile::Slow => ([2400, 9600, 64_000], [100 * MS, 600 * MS, 2 * SEC], 30 * SEC, 120 * SEC),
            LinkProfile::Hf => ([300, 1200, 2400], [SEC, 4 * SEC, 15 * SEC], 180 * SEC, 900 * SEC),
        };
        let mut rng = Rng::new(self.seed ^ 0xc0_3ac7);
        self.compact = Some(CompactPlan {
            profile,
            bits_per_second: rates[rng.index(rates.len())],
            round_trip: round_trips[rng.index(round_trips.len())],
            cuts_start: 0,
            cuts_end: self.faults_end + cuts_for,
            settle_time,
            is_auto: false,
        });
        self
    }

    /// Selects the profile `Auto`, on a bearer that changes between slow and fast.
    #[must_use]
    pub fn with_changing_bearer(self) -> Self {
        let mut plan = self.with_link(LinkProfile::Slow);
        plan.compact = plan.compact.map(|compact| CompactPlan { is_auto: true, ..compact });
        plan
    }

    /// Adds users who connect directly. The database then does not fail over, because that loses acknowledged commits.
    /// A replica gets no such users, because the primary room may refuse a message after the replica has stored it.
    #[must_use]
    pub fn with_direct_users(mut self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0xd1_2ec7);
        let users = [("gryphon", 0), ("turtle", 0), ("lory", 0), ("dodo", 0), ("horatio", 1), ("osric", 1)];
        for (name, site) in users.into_iter().filter(|(_, site)| *site == 0 || self.replica.is_none()) {
            self.direct_users.push(DirectUserPlan {
                name,
                site,
                uses_origin_id: rng.percent(75),
                resumes: rng.percent(75),
                sends_behind_join: rng.percent(50),
                web: None,
            });
        }
        self.tail_loss = None;
        self
    }

    /// Lets messages overtake a backlog.
    #[must_use]
    pub fn with_delivery(self) -> Self {
        Self { delivery: true, ..self }
    }

    /// Whether the sender of the message with this token marks it as urgent.
    pub fn is_urgent(&self, token: usize) -> bool {
        self.delivery && Rng::new(self.seed ^ 0x5_05a1 ^ ((token as u64) << 40)).percent(20)
    }

    /// Whether the message with this token reacts to the last urgent message that its sender has received.
    pub fn is_reaction(&self, token: usize) -> bool {
        self.reactions && Rng::new(self.seed ^ 0xac_4ed1 ^ ((token as u64) << 40)).percent(40)
    }

    /// Whether `site` has `catchUp: LiveFirst` for `peer`.
    pub fn is_live_first(&self, site: usize, peer: usize) -> bool {
        self.delivery && Rng::new(self.seed ^ 0x11_7ef1 ^ (((site * MAX_SITES + peer) as u64) << 40)).percent(30)
    }

    /// The value of `spec.clients` on a site.
    pub fn clients_config(&self, site: usize) -> Option<ClientsConfig> {
        let reconnect_grace = Duration::from_micros(RECONNECT_GRACE);
        let has_conversation = self.shared_rooms().iter().any(|room| room.kind == RoomKind::Conversation);
        (has_conversation || !self.direct_users.is_empty()).then(|| ClientsConfig {
            reconnect_grace,
            // Some users join from a third domain, or from another site's server.
            open_to: Some(warren_model::DomainSet::all()),
            list_accounts: true,
            ..ClientsConfig::new(direct_domain(site))
        })
    }

    /// Whether the sites exchange their lists of people.
    pub fn shares_people(&self) -> bool {
        self.swarm.as_ref().is_some_and(|swarm| swarm.shares_people)
    }

    /// Whether a site loses commits during the run.
    pub fn loses_commits(&self) -> bool {
        self.tail_loss.is_some() || !self.store_losses().is_empty()
    }

    /// The stores that are lost or restored.
    pub fn store_losses(&self) -> &[StoreLoss] {
        self.swarm.as_ref().map_or(&[], |swarm| &swarm.store_losses)
    }

    /// The roles of the sites, if they form a fleet.
    pub fn fleet(&self) -> Option<&FleetPlan> {
        self.swarm.as_ref()?.fleet.as_ref()
    }

    /// Whether the run has three equal sites.
    pub fn has_equal_sites(&self) -> bool {
        self.fleet().is_some_and(FleetPlan::is_equal)
    }

    /// The peers of `site` in its tree or its fleet.
    pub fn peers(&self, site: usize) -> Vec<usize> {
        self.fleet().map_or_else(|| self.tree.peers(site), |fleet| fleet.peers(site))
    }

    /// Whether the run has a standby hub or a recovery.
    pub fn has_standby_or_recovery(&self) -> bool {
        self.fleet().is_some_and(|fleet| !fleet.is_equal())
            || self.store_losses().iter().any(|loss| loss.recovery.is_some())
    }

    /// The rooms that the sites share beside the main room.
    pub fn shared_rooms(&self) -> &[RoomPlan] {
        self.swarm.as_ref().map_or(&[], |swarm| &swarm.rooms)
    }

    /// The time from which the final phase of the run is counted.
    pub fn final_phase_start(&self) -> Micros {
        let may_recover_twice = self.store_losses().iter().filter_map(|loss| loss.recovery).any(|it| !it.trusts_all);
        let second_recovery = if may_recover_twice { SECOND_RECOVERY_TIME } else { 0 };
        self.faults_end + second_recovery + self.compact.map_or(0, |compact| compact.settle_time)
    }

    /// When the run ends.
    pub fn end_time(&self) -> Micros {
        // Five minutes after their tree has settled, the equal sites that are not neighbours compare their archives.
        let comparison = if self.has_equal_sites() { 300 * SEC } else { 0 };
        self.final_phase_start() + 440 * SEC + comparison
    }

    /// Decides whether the room on site 1 is a replica. A replica accepts joins only from other replicas, so the room is
    /// none if another site or the malicious peer joins it.
    fn with_replica(mut self) -> Self {
        let modes =
            [Some(OutagePolicy::Refuse), Some(OutagePolicy::Refuse), Some(OutagePolicy::Continue), None, None, None];
        if self.forgery_target != Some(1) && self.tree.peers(1) == [0] {
            self.replica = modes[Rng::new(self.seed ^ 0x5e9_11ca).index(modes.len())];
        }
        self
    }
}

fn random_users(tree: &Tree, rng: &mut Rng) -> Vec<UserPlan> {
    const RESIDENTS: [&[&str]; MAX_SITES] =
        [&["alice", "hatter"], &["hamlet", "ophelia"], &["juliet", "romeo"], &["macbeth"], &["viola"], &["prospero"]];
    const VISITORS: [&str; MAX_SITES] = ["yorick", "dormouse", "banquo", "feste", "ariel", "knave"];
    let user = |name: &str, domain, site| UserPlan {
        name: name.into(),
        domain,
        site,
        always_rejoins: false,
        is_owner: false,
        misbehaves: false,
    };
    let sites = tree.sites().len();
    let mut users = Vec::new();
    for site in tree.sites() {
        for (n, name) in (0..rng.range(1, 2)).zip(RESIDENTS[site]) {
            users.push(UserPlan {
                always_rejoins: n == 0,
                is_owner: n == 0 && !tree.subscribes(site),
                ..user(name, Domain::users(site), site)
            });
        }
    }
    // Users who reach their room over S2S: one from the outside server, and perhaps one from another site's server.
    users.push(user("cat", Domain::GLASS, rng.index(sites)));
    if rng.percent(60) {
        let site = rng.index(sites);
        let visitor = user(VISITORS[site], Domain::users((site + 1) % sites), site);
        users.push(UserPlan { always_rejoins: rng.percent(50), ..visitor });
    }
    if rng.percent(30) {
        users.push(UserPlan { always_rejoins: true, ..user("duchess", Domain::GLASS, rng.index(sites)) });
    }
    if rng.percent(60) {
        let domains: Vec<_> = tree.servers().map(Domain::users).collect();
        let domain = domains[rng.index(domains.len())];
        users.push(UserPlan { misbehaves: true, ..user("mallory", domain, rng.index(sites)) });
    }
    users
}
