//! The configuration of each site, which is written to its store before any node starts.

use std::time::Duration;

use warren_model::config::{ComponentConfig, S2sConfig};
use warren_model::{
    Affiliation, Anonymity, Body, EqualSites, FastSettings, FederationConfig, FlavourHint, Generation, History,
    LinkProfile, Object, ObjectKind, ObjectName, PeerConfig, PeerFiles, PeerLimits, PeerRooms, PeerTimers, RoomConfig,
    RoomCreation, ServiceConfig, ServiceLimits, ServiceTimers, StandbyRole, Transport, Uplink, Vouch, WriteId,
};
use warren_store::{Incarnation, Model, Work};

use super::World;
use crate::fault_injection::FaultInjection;
use crate::names::{Domain, Location, ROOM_NAMES, bare, direct_domain, is_compact_route, room};
use crate::swarm::{FleetPlan, RoomKind, RoomPlan, other_end};

/// The join history of a declared shared room. It is short, so that it does not hide a gap.
const SHARED_HISTORY_MESSAGES: u32 = 3;

fn object(kind: ObjectKind, name: &str, body: Body) -> Work {
    let object = Object {
        name: ObjectName { kind, namespace: "sim".to_owned(), name: name.to_owned() },
        uid: format!("{}/{name}", kind.as_str()),
        generation: Generation(1),
        digest: String::new(),
        body,
    };
    Work::Object { write_id: WriteId(0), object: Box::new(object) }
}

/// The settings of a shared room, if `site` declares it.
fn shared_room_config(room: &RoomPlan, site: usize, equal_sites: Option<&EqualSites>) -> Option<RoomConfig> {
    let to_source = Uplink { always: true, ..Uplink::to(room.address(room.source)) };
    let uplink = match room.kind {
        _ if room.creation.is_some() => return None,
        _ if equal_sites.is_some() => None,
        RoomKind::Followed | RoomKind::Open | RoomKind::Standby { .. } if site == room.source => None,
        RoomKind::Standby { standby, .. } if site == standby => Some(to_source),
        RoomKind::Standby { ship, standby, always } if site == ship => Some(Uplink {
            standby: vec![room.address(standby)],
            failover_after: Duration::from_secs(10),
            always,
            ..to_source
        }),
        _ => return None,
    };
    let mut federation = FederationConfig { uplink, ..FederationConfig::default() };
    if let Some(sites) = equal_sites {
        sites.federate(&room.address(site), &mut federation);
    }
    let names_owner = site == room.source || equal_sites.is_some();
    Some(RoomConfig {
        history: History { max_messages: SHARED_HISTORY_MESSAGES, max_age: None },
        members_only: room.kind == RoomKind::Followed,
        affiliations: names_owner.then(|| (room.account(0), Affiliation::Owner)).into_iter().collect(),
        federation: Some(federation),
        ..RoomConfig::default()
    })
}

impl World {
    /// Returns a new store with a site's configuration objects, as an earlier process would have written them.
    pub(super) fn configured_store(&mut self, site: usize) -> Model {
        let streams =
            S2sConfig { require_tls: true, external: true, dialback: false, blocked: [].into(), denied_networks: None };
        let component = ComponentConfig { host: String::new(), port: 0, secret: String::new() };
        let streams = self.uses_s2s(site).then_some(Transport::S2s(streams));
        let clients = self.plan.clients_config(site);
        let direct_domain = clients.as_ref().map(|clients| clients.domain.clone());
        let has_direct_users = clients.is_some();
        let is_created_here = |room: &RoomPlan| match room.creation {
            Some(creation) => room.source == site || room.members[creation.by].site == site,
            None => room.source == site && matches!(room.kind, RoomKind::Invited { .. }),
        };
        let has_user_rooms = self.invitation.is_some_and(|invitation| invitation.origin == site)
            || self.plan.shared_rooms().iter().any(is_created_here);
        let service = ServiceConfig {
            domain: Domain::rooms(site).name().into(),
            home_domains: direct_domain.into_iter().chain([Domain::users(site).name().into()]).collect(),
            transport: streams.unwrap_or(Transport::Component(component)),
            timers: ServiceTimers::default(),
            // Rate limits are off, because a few accounts generate all the load and the checker does not expect stanzas
            // to be rate-limited.
            limits: ServiceLimits::default().without_rate_limits(),
            room_creation: if has_user_rooms { RoomCreation::HomeUsers } else { RoomCreation::Nobody },
            retention: warren_model::Retention::default(),
            archive_disabled: false,
            unset: warren_model::Unset::default(),
            staff: warren_model::Staff::default(),
            maintenance_until: None,
            backup_max_age: None,
            tenants: None,
            equal_sites: self.equal_sites_config(),
            display_name: None,
            recovery: self.declared_recovery(site),
            identity: None,
            files: self.files_config(site),
            clients,
        };
        self.history.peer_timers = self.peer_config(0, 1).timers;
        let uplink = self.plan.tree.upstream(site).map(|upstream| Uplink {
            replica: if site == 1 { self.plan.replica } else { None },
            always: self.plan.always_join,
            ..Uplink::to(room(upstream))
        });
        let owners = self.plan.users.iter().filter(|user| user.is_owner && user.site == site);
        let owners = owners.map(|user| (bare(&format!("{}@{}", user.name, user.domain.name())), Affiliation::Owner));
        let mut config = RoomConfig {
            history: History { max_messages: 500, max_age: None },
            affiliations: owners.collect(),
            participants_may_set_subject: site != 1,
            federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
            ..RoomConfig::default()
        };
        if has_direct_users {
            // Their clients read the archive, and tell by the real JID who has left.
            config.archive_disabled = false;
            config.anonymity = Anonymity::NonAnonymous;
        }
        let mut objects = vec![object(ObjectKind::MucService, "service", Body::Service(service))];
        if self.plan.fleet().is_none() && !self.plan.tree.subscribes(site) {
            let body = Body::Room { jid: room(site), config, destroy_on_delete: false };
            objects.push(object(ObjectKind::FederatedRoom, "room", body));
        }
        let declared_peers = if self.plan.has_equal_sites() { Vec::new() } else { self.plan.peers(site) };
        for peer in declared_peers {
            self.history.live_first.extend(self.plan.is_live_first(site, peer).then_some((site, peer)));
            let config = match self.plan.fleet() {
                Some(fleet) => self.fleet_peer_config(fleet, site, peer),
                None => self.peer_config(site, peer),
            };
            objects.push(object(ObjectKind::FederationPeer, &format!("peer{peer}"), Body::Peer(config)));
        }
        if self.plan.forgery_target == Some(site) {
            let malicious_peer = PeerConfig {
                vouch: Vouch::Domains(["tweedle.lit".into()].into()),
                flavour: FlavourHint::Auto,
                ..self.peer_config(site, Domain::MIRROR.server())
            };
            objects.push(object(ObjectKind::FederationPeer, "liar", Body::Peer(malicious_peer)));
        }
        objects.extend(self.shared_room_objects(site));
        let mut model = Model::new();
        let ownership = model.take_over(Incarnation(0), self.clock(Location { site, node: 0 }).wall);
        if let Err(error) = model.commit(ownership.lane, &objects) {
            self.history.errors.push(format!("the store rejected the configuration: {error}"));
        }
        model.inject_faults(FaultInjection::store(self.injection));
        model
    }

    /// The FederatedRooms of the shared rooms, and the FederationPeer at the other end of a standby link.
    fn shared_room_objects(&self, site: usize) -> Vec<Work> {
        let mut objects = Vec::new();
        for room in self.plan.shared_rooms() {
            if let Some(config) = shared_room_config(room, site, self.equal_sites_config().as_ref()) {
                let body = Body::Room { jid: room.address(site), config, destroy_on_delete: false };
                objects.push(object(ObjectKind::FederatedRoom, room.name(), body));
            }
            if let Some(peer) = other_end(room.standby_link(), site) {
                let config = PeerConfig {
                    vouch: Vouch::Domains(["*.lit".into()].into()),
                    shares_user_rooms: false,
                    shares_people: false,
                    rooms: PeerRooms::Only([room.name().into()].into()),
                    offers_rooms: false,
                    ..self.peer_config(site, peer)
                };
                objects.push(object(ObjectKind::FederationPeer, "standby", Body::Peer(config)));
            }
        }
        objects
    }

    /// The rooms of `site` that `peer` may join.
    fn rooms_for_peer(&self, site: usize, peer: usize) -> PeerRooms {
        let is_shared = |room: &&RoomPlan| {
            let sites = room.sites(&self.plan.tree);
            !matches!(room.kind, RoomKind::Invited { .. })
                && room.creation.is_none()
                && sites.contains(&site)
                && sites.contains(&peer)
        };
        let shared = self.plan.shared_rooms().iter().filter(is_shared).map(RoomPlan::name);
        PeerRooms::Only(shared.chain([ROOM_NAMES[site]]).map(Box::from).collect())
    }

    /// Covers every user, and routes the users of the sites behind `peer` there.
    fn vouch_with_routes(&self, site: usize, peer: usize) -> Vouch {
        let tree = &self.plan.tree;
        let behind = tree.others(site).filter(|other| tree.route(site, *other).first() == Some(&peer));
        let domains = behind.flat_map(|other| [Domain::users(other).name(), direct_domain(other)]);
        Vouch::Domains(domains.chain(["*.lit", "*.glass"]).map(Box::from).collect())
    }

    /// A peer as the node derives it from the manifests that pairing writes.
    fn fleet_peer_config(&self, fleet: &FleetPlan, site: usize, peer: usize) -> PeerConfig {
        let users_of = |sites: &[usize]| {
            let domains = sites.iter().flat_map(|site| [Domain::users(*site).name(), direct_domain(*site)]);
            Vouch::Domains(domains.map(Box::from).collect())
        };
        let has_ship = fleet.ships.contains(&site) || fleet.ships.contains(&peer);
        let base = PeerConfig {
            vouch: Vouch::Any,
            rooms: PeerRooms::Listed,
            offers_rooms: site == fleet.hub,
            shares_user_rooms: !fleet.is_reserve_link([site, peer]),
            presence_summary: fleet.ships.contains(&site) && self.plan.tree.summarises(fleet.hub, site),
            flavour: FlavourHint::Auto,
            files: if has_ship { self.peer_files() } else { PeerFiles::default() },
            ..self.peer_config(site, peer)
        };
        let is_standby = fleet.standby == Some(site);
        if peer == fleet.hub {
            PeerConfig { standby: is_standby.then_some(StandbyRole::Primary), ..base }
        } else if fleet.ships.contains(&peer) {
            let rooms = self.rooms_for_peer(fleet.hub, peer);
            PeerConfig { vouch: users_of(&[peer]), rooms, standby: is_standby.then_some(StandbyRole::Ship), ..base }
        } else if site == fleet.hub {
            let standby = Some(StandbyRole::Standby { addresses: Vec::new() });
            let declared = self.plan.shared_rooms().iter().filter(|room| room.creation.is_none());
            let has_users = declared.flat_map(|room| &room.members).any(|it| it.site == peer);
            let rooms = if has_users { self.rooms_for_peer(site, peer) } else { PeerRooms::Listed };
            PeerConfig { vouch: users_of(&fleet.peers(site)), rooms, standby, ..base }
        } else {
            PeerConfig { standby: Some(StandbyRole::StandbyOf { hub: Domain::rooms(fleet.hub).name().into() }), ..base }
        }
    }

    /// The FederationPeer that `site` has for `peer`.
    fn peer_config(&self, site: usize, peer: usize) -> PeerConfig {
        // One stanza per second for each other site is low enough that a few active users exceed it. Direct users write
        // so much that their backlog would outlast the run.
        let stanzas_per_second = self.plan.tree.others(site).count() + self.plan.direct_users.len() / 2;
        let rate_limit = u32::try_from(stanzas_per_second).ok().filter(|_| self.plan.rate_limiting_site == Some(site));
        let tree = &self.plan.tree;
        let is_upstream = tree.upstream(site) == Some(peer);
        let is_fleet = tree.sites().len() > 2;
        let config = PeerConfig {
            domain: Domain::rooms(peer).name().into(),
            vouch: if is_fleet { self.vouch_with_routes(site, peer) } else { Vouch::Any },
            shares_user_rooms: is_fleet,
            shares_public_rooms: self.plan.shared_rooms().iter().any(|room| room.creation.is_some()),
            remote_owners: self.plan.shared_rooms().iter().any(|room| room.remote_owner.is_some()),
            shares_people: self.plan.shares_people(),
            rooms: self.rooms_for_peer(site, peer),
            subscribe: is_upstream && tree.subscribes(site),
            offers_rooms: !is_upstream && tree.subscribes(peer),
            presence_summary: is_upstream && tree.summarises(peer, site),
            flavour: FlavourHint::Warren,
            live_first: self.plan.is_live_first(site, peer),
            files: self.peer_files(),
            shares_archive: self.plan.always_join,
            limits: PeerLimits { stanzas_per_second: rate_limit, ..PeerLimits::default() },
            ..PeerConfig::default()
        };
        match self.plan.compact.map(|compact| compact.profile) {
            _ if !is_compact_route(site, peer) => config,
            None | Some(LinkProfile::Normal) => config,
            Some(_) if self.plan.compact.is_some_and(|compact| compact.is_auto) => {
                let PeerConfig { timers, presence_summary, live_first, .. } = config;
                let auto = Some(FastSettings { timers, presence_summary, live_first });
                PeerConfig { slow: true, timers: PeerTimers::SLOW, auto, ..config }
            }
            Some(LinkProfile::Slow) => PeerConfig { slow: true, timers: PeerTimers::SLOW, ..config },
            Some(LinkProfile::Hf) => PeerConfig { slow: true, hf: true, timers: PeerTimers::HF, ..config },
        }
    }
}
