//! A hub, its standby and the ships, set up and rebuilt with the commands of the manual.

use std::fs;
use std::ops::Range;
use std::path::Path;

use anyhow::{Result, bail};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::time::Instant;
use warren_testkit::peers::{Dns, Mode, Proxy};

use super::site::{Site, domain, user};
use super::uplink::{STANDBY_HOST, Uplink};

/// The hub's rooms. The last one is members-only.
pub const ROOMS: [&str; 3] = ["bridge", "weather", "officers"];
// Indices of `Fleet::sites`. The profiles of the further ships alternate too.
pub const HUB: usize = 0;
pub const STANDBY: usize = 1;
pub const FAST_SHIP: usize = 2;
pub const SLOW_SHIP: usize = 3;
/// A real hub has a machine of its own. Here, it would otherwise get no more CPU time than each of its ships.
const SHIP_NICENESS: u8 = 15;
const CONCURRENT_STARTS: usize = 4;

pub struct Fleet {
    pub sites: Vec<Site>,
    /// Carries the standby's connection to the hub.
    pub standby_link: Proxy,
    uplinks: Vec<Uplink>,
    started: Instant,
    /// The DNS server of the hub and the standby, which need no records.
    _dns: Dns,
}

impl Fleet {
    pub async fn start(dir: &Path, ships: u8) -> Result<Self> {
        let started = Instant::now();
        let dns = Dns::start().await?;
        let mut hub = Site::init(dir, "hq", &["--rooms", &ROOMS[..2].join(",")], dns.addr()).await?;
        let members = (1..=ships).map(ship_name).chain([hub.name.clone()]);
        fs::write(hub.dir.join("officers.yaml"), members_only_room(members).to_string())?;
        hub.start(0).await?;
        // The identity predates the pairings, so it says nothing about the other sites.
        hub.command(&["peer", "save-identity", &dir.join("identity.yaml").to_string_lossy()]).await?;

        let mut standby = Site::init(dir, "standby", &[], dns.addr()).await?;
        standby.start(0).await?;
        let standby_link = Proxy::start(hub.s2s.addr())?;
        pair(&hub, &standby, &standby_link, &[&format!("--standby={STANDBY_HOST}:{}", standby.s2s.number())]).await?;

        let start_ship = async |number| {
            let uplink = Uplink::start(number, hub.s2s.addr(), standby.s2s.addr()).await?;
            let mut ship = Site::init(dir, &ship_name(number), &[], uplink.dns.addr()).await?;
            ship.start(SHIP_NICENESS).await?;
            pair(&hub, &ship, &uplink.to_hub, &["--rooms", &ROOMS.join(","), uplink.profile.flag()]).await?;
            let manifest = format!("peer-{}.yaml", domain(&ship.name));
            fs::copy(hub.dir.join(&manifest), standby.dir.join(&manifest))?;
            anyhow::Ok((ship, uplink))
        };
        let (ships, uplinks): (Vec<_>, Vec<_>) =
            stream::iter(1..=ships).map(start_ship).buffered(CONCURRENT_STARTS).try_collect().await?;
        standby.command(&["reload"]).await?;
        let sites = [hub, standby].into_iter().chain(ships).collect();
        Ok(Self { sites, standby_link, uplinks, started, _dns: dns })
    }

    pub fn ships(&self) -> Range<usize> {
        FAST_SHIP..self.sites.len()
    }

    pub fn uplink(&self, ship: usize) -> &Uplink {
        &self.uplinks[ship - FAST_SHIP]
    }

    pub fn link_bytes(&self) -> Vec<u64> {
        self.uplinks.iter().map(Uplink::bytes).collect()
    }

    pub fn link_bytes_since(&self, before: &[u64]) -> Result<Vec<f64>> {
        self.uplinks.iter().zip(before).map(|(link, before)| Ok(u32::try_from(link.bytes() - before)?.into())).collect()
    }

    pub fn commands_on_ships(&self) -> u32 {
        self.sites[self.ships()].iter().map(|ship| ship.commands.get()).sum()
    }

    pub fn announce(&self, event: &str) {
        println!("{:>4} s: {event}", self.started.elapsed().as_secs());
    }

    fn links_to_hub(&self) -> impl Iterator<Item = &Proxy> {
        self.uplinks.iter().map(|uplink| &uplink.to_hub).chain([&self.standby_link])
    }

    /// The hub falls silent: no connection is closed or refused.
    pub async fn destroy_hub(&mut self) -> Result<()> {
        self.links_to_hub().for_each(|link| link.set(Mode::BlackHole));
        self.sites[HUB].destroy().await
    }

    pub async fn rebuild_hub(&mut self) -> Result<()> {
        let hub = &mut self.sites[HUB];
        fs::copy(hub.dir.with_file_name("identity.yaml"), hub.dir.join("identity.yaml"))?;
        hub.add_to_service("spec:", "  identitySecretRef: {name: site-identity, key: identity}")?;
        hub.add_to_service("spec:", "  recovery: {id: first}")?;
        hub.start(0).await?;
        self.links_to_hub().for_each(Proxy::heal);
        Ok(())
    }

    /// Describes the sources that the hub's recovery is waiting for.
    pub async fn unfinished_recovery(&self) -> Result<Option<String>> {
        let recovery = &self.sites[HUB].status().await?["recovery"];
        match recovery["state"].as_str() {
            Some("Complete") => Ok(None),
            Some("Incomplete") => bail!("the recovery is incomplete: {recovery}"),
            _ => {
                let open: Vec<_> = items(&recovery["sources"]).filter(|source| source["state"] != "Done").collect();
                Ok(Some(format!("the recovery is {}, and waits for {}", recovery["state"], json!(open))))
            }
        }
    }

    /// Describes the copies of the hub's rooms that have not joined the hub.
    pub async fn unjoined_rooms(&self) -> Result<Option<String>> {
        let table = self.sites[HUB].inspect(&["peers", "--all"]).await?;
        let is_joined = |copy: &String| table.lines().any(|line| line.contains(copy) && line.contains(" Joined "));
        let copies = self.sites[STANDBY..].iter().flat_map(|site| ROOMS.map(|room| site.room(room)));
        let missing: Vec<_> = copies.filter(|copy| !is_joined(copy)).collect();
        Ok((!missing.is_empty()).then(|| format!("these copies have not joined the hub: {}", missing.join(", "))))
    }

    pub async fn save_status(&self) -> Result<()> {
        for site in &self.sites {
            let text = site.inspect(&["status", "--all"]).await? + &site.inspect(&["peers", "--all"]).await?;
            fs::write(site.dir.join("status.txt"), text)?;
        }
        Ok(())
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn ship_name(number: u8) -> String {
    format!("ship{number}")
}

async fn pair(hub: &Site, site: &Site, link: &Proxy, flags: &[&str]) -> Result<()> {
    let address = format!("--address={}", link.addr());
    let code = hub.command(&[&["peer", "invite", &domain(&site.name), &address], flags].concat()).await?;
    site.command(&["peer", "join", code.trim()]).await.map(drop)
}

fn members_only_room(sites: impl Iterator<Item = String>) -> Value {
    let entries: Vec<_> = sites.map(|site| json!({"jid": user(&site), "affiliation": "Member"})).collect();
    json!({
        "apiVersion": "warren.chat/v1alpha1",
        "kind": "FederatedRoom",
        "metadata": {"name": ROOMS[2]},
        "spec": {
            "serviceRef": {"name": "chat"},
            "config": {"membersOnly": true},
            "affiliations": {"entries": entries},
            "federation": {"jidExposure": "Real"},
        },
    })
}
