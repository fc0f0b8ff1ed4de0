//! A hub, its standby and the ships, set up and rebuilt with the commands of the manual.

use std::fs;
use std::ops::Range;

use anyhow::{Result, bail};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::time::Instant;
use warren_testkit::peers::{Mode, Proxy};
use warren_testkit::site::{SHAREABLE, Site, room_manifest};

use super::uplink::{STANDBY_HOST, Uplink};

/// The only account of each site. It is declared, because a recovery restores no accounts.
pub const ACCOUNT: &str = "watch";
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
}

impl Fleet {
    pub async fn start(ships: u8) -> Result<Self> {
        let started = Instant::now();
        let mut hub = init("hq", &format!("--rooms {}", ROOMS[..2].join(","))).await;
        hub.write("officers.yaml", &members_only_room((1..=ships).map(ship_name).chain(["hq".to_owned()])));
        hub.start().await;
        // The identity predates the pairings, so it says nothing about the other sites.
        hub.ok("peer save-identity identity.yaml").await;

        let mut standby = init("standby", "").await;
        // Its ordinary users may not read the hub's rooms, and could therefore not check the files.
        standby.add_to_service(&format!("  admins: [{ACCOUNT}@{}]", standby.domain));
        standby.start().await;
        let standby_link = Proxy::start(hub.ports.s2s.addr())?;
        hub.pair(&standby, standby_link.addr(), &format!("--standby={STANDBY_HOST}:{}", standby.ports.s2s.number()))
            .await;

        let start_ship = async |number| {
            let mut ship = init(&ship_name(number), "").await;
            let uplink = Uplink::start(number, &ship.dns, hub.ports.s2s.addr(), standby.ports.s2s.addr()).await?;
            ship.niceness = SHIP_NICENESS;
            ship.start().await;
            hub.pair(&ship, uplink.to_hub.addr(), &format!("--rooms {} {}", ROOMS.join(","), uplink.profile.flag()))
                .await;
            let manifest = format!("peer-{}.yaml", ship.domain);
            standby.write(&manifest, &hub.read(&manifest));
            anyhow::Ok((ship, uplink))
        };
        let (ships, uplinks): (Vec<_>, Vec<_>) =
            stream::iter(1..=ships).map(start_ship).buffered(CONCURRENT_STARTS).try_collect().await?;
        standby.ok("reload").await;
        let sites = [hub, standby].into_iter().chain(ships).collect();
        Ok(Self { sites, standby_link, uplinks, started })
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

    pub fn announce(&self, event: &str) {
        println!("{:>4} s: {event}", self.started.elapsed().as_secs());
    }

    fn links_to_hub(&self) -> impl Iterator<Item = &Proxy> {
        self.uplinks.iter().map(|uplink| &uplink.to_hub).chain([&self.standby_link])
    }

    /// The hub falls silent: no connection is closed or refused.
    pub async fn destroy_hub(&mut self) {
        self.links_to_hub().for_each(|link| link.set(Mode::BlackHole));
        self.sites[HUB].destroy().await;
    }

    pub async fn rebuild_hub(&mut self) -> Result<()> {
        let hub = &mut self.sites[HUB];
        hub.write("identity.yaml", &fs::read_to_string(hub.path("identity.yaml"))?);
        hub.add_to_service("  identitySecretRef: {name: site-identity, key: identity}\n  recovery: {id: first}");
        hub.start().await;
        self.links_to_hub().for_each(Proxy::heal);
        Ok(())
    }

    /// Describes the sources that the hub's recovery is waiting for.
    pub async fn unfinished_recovery(&self) -> Result<Option<String>> {
        let recovery = &self.sites[HUB].status().await["recovery"];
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
    pub async fn unjoined_rooms(&self) -> Option<String> {
        let table = self.sites[HUB].run("peers --all").await.out;
        let is_joined = |copy: &String| table.lines().any(|line| line.contains(copy) && line.contains(" Joined "));
        let copies = self.sites[STANDBY..].iter().flat_map(|site| ROOMS.map(|room| site.room(room)));
        let missing: Vec<_> = copies.filter(|copy| !is_joined(copy)).collect();
        (!missing.is_empty()).then(|| format!("these copies have not joined the hub: {}", missing.join(", ")))
    }

    /// Keeps each site's directory, with its manifests, store, log and status.
    pub async fn keep_evidence(&mut self) -> Result<()> {
        for site in &mut self.sites {
            site.dir.disable_cleanup(true);
            println!("{} is in {}", site.name(), site.dir.path().display());
            if site.is_running() {
                let status = site.run("status --all").await.out + &site.run("peers --all").await.out;
                fs::write(site.path("status.txt"), status)?;
                fs::write(site.path("muc-node.log"), site.node().log())?;
            }
        }
        Ok(())
    }
}

fn domain(name: &str) -> String {
    format!("{name}.fleet.example")
}

async fn init(name: &str, flags: &str) -> Site {
    let site = Site::empty(domain(name).leak()).await.for_benchmark();
    site.init_with_accounts(flags, &[ACCOUNT]).await;
    site
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn ship_name(number: u8) -> String {
    format!("ship{number}")
}

fn members_only_room(sites: impl Iterator<Item = String>) -> String {
    let entries: Vec<_> =
        sites.map(|site| format!("{{jid: {ACCOUNT}@{}, affiliation: Member}}", domain(&site))).collect();
    let members = format!("config: {{membersOnly: true}}, affiliations: {{entries: [{}]}}", entries.join(", "));
    room_manifest(ROOMS[2], &format!("{members}, {SHAREABLE}"))
}
