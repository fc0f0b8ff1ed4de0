//! Several sites, and the links between them.

use std::collections::BTreeMap;

use futures::future::join_all;

use super::{Site, manifest};
use crate::peers::{Ca, Mode, Proxy};

/// The index of the hub among a fleet's sites.
pub const HUB: usize = 0;

pub struct Fleet<const SITES: usize> {
    pub sites: [Site; SITES],
    /// The relay for the connections from one site to another, by the indexes of the two.
    pub links: BTreeMap<(usize, usize), Proxy>,
}

impl<const SITES: usize> Fleet<SITES> {
    pub fn of(sites: [Site; SITES]) -> Self {
        let mut links = BTreeMap::new();
        for (to, site) in sites.iter().enumerate() {
            for from in (0..SITES).filter(|from| *from != to) {
                links.insert((from, to), Proxy::start(site.ports.s2s.addr()).unwrap());
            }
        }
        Self { sites, links }
    }

    /// Prepares a hub and its ships, which do not know each other yet.
    pub async fn new(domains: [&'static str; SITES]) -> Self {
        let mut sites = vec![Site::hub(domains[HUB]).await];
        sites.extend(join_all(domains.into_iter().skip(1).map(Site::new)).await);
        Self::of(sites.try_into().unwrap_or_else(|_| unreachable!("each domain has a site")))
    }

    /// Starts a hub and its ships, pairs them, and waits until they share the room `ops`.
    pub async fn paired(domains: [&'static str; SITES]) -> Self {
        let mut fleet = Self::new(domains).await;
        fleet.start().await;
        for ship in 1..SITES {
            fleet.pair(HUB, ship, "--rooms ops").await;
        }
        join_all(fleet.sites.iter().skip(1).map(Site::wait_until_shared)).await;
        fleet
    }

    /// Like [`Self::new`], with the certificates that [`Self::declare_peer`] needs.
    pub async fn with_certificates(domains: [&'static str; SITES]) -> Self {
        let mut fleet = Self::new(domains).await;
        let ca = Ca::new(&fleet.sites[HUB].path("ca")).unwrap();
        for site in &mut fleet.sites {
            site.join_ca(&ca, &format!("rooms.{}", site.domain));
        }
        fleet
    }

    /// Starts the sites in order, so that the ships find their hub at the first attempt.
    pub async fn start(&mut self) {
        for site in &mut self.sites {
            site.start().await;
        }
    }

    /// See [`Site::pair`].
    pub async fn pair(&self, hub: usize, ship: usize, flags: &str) {
        self.sites[hub].pair(&self.sites[ship], self.links[&(ship, hub)].addr(), flags).await;
    }

    /// Makes a running site the hub's standby, and waits until it has the room `ops`. All ships reach it through the
    /// relay from the hub, which the hub itself never uses.
    pub async fn add_standby(&self, standby: usize) {
        self.pair(HUB, standby, &format!("--standby {}", self.links[&(HUB, standby)].addr())).await;
        for site in &self.sites {
            let file = format!("peer-{}.yaml", site.domain);
            if self.sites[HUB].path("manifests").join(&file).exists() {
                self.sites[standby].write(&file, &self.sites[HUB].read(&file));
            }
        }
        self.sites[standby].ok("reload").await;
        self.sites[standby].wait_for("rooms", "ops@").await;
    }

    /// Lets `site` share the room `ops` with `peer` over standard S2S, without pairing. The FederationPeer is named
    /// after the peer's domain, and `spec` holds further entries of its spec.
    pub fn declare_peer(&self, site: usize, peer: usize, spec: &str) {
        let domain = self.sites[peer].domain;
        let endpoint = format!("{{host: 127.0.0.1, port: {}, directTls: true}}", self.links[&(site, peer)].port());
        let common = "auth: {mechanism: External}, rooms: {localparts: [ops]}";
        let spec = format!("domain: rooms.{domain}, endpoints: [{endpoint}], {common}, {spec}");
        self.sites[site].write(&format!("peer-{domain}.yaml"), &manifest("FederationPeer", domain, &spec));
    }

    /// Resets the connections between two sites, and refuses new ones.
    pub fn cut(&self, a: usize, b: usize) {
        for direction in [(a, b), (b, a)] {
            self.links[&direction].set(Mode::Refuse);
        }
    }

    pub fn heal(&self, a: usize, b: usize) {
        for direction in [(a, b), (b, a)] {
            self.links[&direction].heal();
        }
    }
}
