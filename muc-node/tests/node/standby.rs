//! A ship that fails over to a standby hub, on real nodes.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context, Result};
use minidom::Element;
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB};
use warren_xmpp::ns;

use crate::common::{eventually, get};

const DOMAINS: [&str; 3] = ["hub.lit", "standby.lit", "ship.lit"];
const UPLINKS: [&str; 3] = [
    "",
    ", uplink: {join: WhenOccupied, candidates: [{peer: hub.lit}]}",
    ", uplink: {join: WhenOccupied, failoverAfter: 1s, candidates: [{peer: hub.lit}, {peer: standby.lit}]}",
];
const TIMERS: &str = "timers: {ackTimeout: 3s, peeringGrace: 1s, retry: 500ms}";
const STANDBY: usize = 1;
const SHIP: usize = 2;
/// Four times the join history.
const MISSED_MESSAGES: usize = 200;
const GAP_PROBLEM: &str = r#"warren_problems{reason="MessagesMissing",severity="warning"}"#;

fn room(site: usize) -> String {
    format!("ops@rooms.{}", DOMAINS[site])
}

fn others(site: usize) -> impl Iterator<Item = usize> {
    (0..DOMAINS.len()).filter(move |other| *other != site)
}

struct Scenario {
    users: BTreeMap<usize, DirectClient>,
    fleet: Fleet<3>,
}

impl Scenario {
    /// Starts the sites with a user on each of `occupied`. Only the hub's user writes.
    async fn start(occupied: &[usize]) -> Result<Self> {
        Self::start_in(Fleet::with_certificates(DOMAINS).await, occupied).await
    }

    async fn start_in(mut fleet: Fleet<3>, occupied: &[usize]) -> Result<Self> {
        for (site, uplink) in UPLINKS.into_iter().enumerate() {
            let owner = format!("affiliations: {{entries: [{{jid: alice@{}, affiliation: Owner}}]}}", DOMAINS[site]);
            fleet.sites[site].declare_room("ops", &format!("{owner}, federation: {{jidExposure: Real{uplink}}}"));
            let vouched: Vec<_> = others(site).map(|other| DOMAINS[other]).collect();
            for peer in others(site) {
                fleet.declare_peer(site, peer, &format!("vouch: {{domains: {vouched:?}}}, {TIMERS}"));
            }
        }
        // A slow start must not make the ship join the standby, which would then know it.
        fleet.cut(SHIP, STANDBY);
        fleet.start().await;
        let mut users = BTreeMap::new();
        for &site in occupied {
            users.insert(site, fleet.sites[site].enter(&room(site)).await?);
        }
        let mut scenario = Self { users, fleet };
        scenario.post(0..1).await?;
        for &site in &occupied[1..] {
            scenario.user(site)?.expect_body("m0").await?;
        }
        Ok(scenario)
    }

    fn user(&mut self, site: usize) -> Result<&mut DirectClient> {
        self.users.get_mut(&site).context("the site has no user")
    }

    async fn post(&mut self, numbers: Range<usize>) -> Result<()> {
        for n in numbers.clone() {
            self.user(HUB)?.send_groupchat(&room(HUB), &format!("m{n}")).await?;
        }
        self.user(HUB)?.expect_body(&format!("m{}", numbers.end - 1)).await?;
        Ok(())
    }

    /// Cuts the ship off while the hub's user writes, and lets it reach only the standby afterwards.
    async fn fail_over(&mut self) -> Result<()> {
        self.fleet.cut(SHIP, HUB);
        self.post(1..MISSED_MESSAGES + 1).await?;
        let ship_user = format!("{}/{}", room(HUB), DOMAINS[SHIP]);
        let has_left =
            |stanza: &Element| stanza.attr("from") == Some(&ship_user) && stanza.attr("type") == Some("unavailable");
        self.user(HUB)?.expect("the end of the grace period", has_left).await?;
        self.fleet.heal(SHIP, STANDBY);
        // The ship notices the outage as soon as it has something to send.
        self.user(SHIP)?.send_groupchat(&room(SHIP), "anybody?").await?;
        self.user(SHIP)?.expect_body(&format!("m{MISSED_MESSAGES}")).await?;
        Ok(())
    }

    async fn return_to_hub(&mut self) -> Result<()> {
        self.fleet.heal(SHIP, HUB);
        self.fleet.cut(SHIP, STANDBY);
        self.user(HUB)?.send_groupchat(&room(HUB), "welcome back").await?;
        self.user(SHIP)?.expect_body("welcome back").await?;
        Ok(())
    }

    /// The number of the hub's numbered messages in the ship's store.
    async fn stored_on_ship(&self) -> usize {
        let entries = self.fleet.sites[SHIP].log("ops").await;
        entries.iter().filter(|entry| entry["body"].as_str().is_some_and(|body| body.starts_with('m'))).count()
    }

    async fn await_gap_problems(&self, count: u64) {
        let admin = self.fleet.sites[SHIP].ports.admin.addr();
        let line = format!("{GAP_PROBLEM} {count}\n");
        eventually(&line, async || get(admin, "/metrics").await.1.contains(&line)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reading_ship_gets_every_missed_message_from_the_standby() -> Result<()> {
    let mut scenario = Scenario::start(&[HUB, STANDBY, SHIP]).await?;
    scenario.fail_over().await?;
    let after_failover = scenario.stored_on_ship().await;
    scenario.return_to_hub().await?;
    assert_eq!([after_failover, scenario.stored_on_ship().await], [MISSED_MESSAGES + 1; 2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ship_reports_what_the_standby_lacks_until_the_hub_supplies_it() -> Result<()> {
    let mut scenario = Scenario::start(&[HUB, SHIP]).await?;
    scenario.fail_over().await?;
    let is_gap = |stanza: &Element| {
        stanza.get_child("notice", ns::WARREN_FMUC).is_some_and(|notice| notice.attr("type") == Some("gap"))
    };
    scenario.user(SHIP)?.expect("the notice about the gap", is_gap).await?;
    scenario.await_gap_problems(1).await;
    scenario.return_to_hub().await?;
    assert_eq!(scenario.stored_on_ship().await, MISSED_MESSAGES + 1);
    scenario.await_gap_problems(0).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moderation_applies_to_a_message_that_arrives_later_by_another_route() -> Result<()> {
    let mut scenario = Scenario::start(&[HUB, STANDBY, SHIP]).await?;
    scenario.fleet.cut(STANDBY, HUB);
    scenario.post(1..2).await?;
    let message = scenario.user(SHIP)?.expect_body("m1").await?;
    let id = message.get_child("stanza-id", ns::SID).and_then(|it| it.attr("id")).context("no stanza id")?;
    scenario.fleet.cut(SHIP, HUB);
    let request = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    assert_eq!(scenario.user(SHIP)?.iq("set", Some(&room(SHIP)), &request).await?.attr("type"), Some("result"));
    scenario.fleet.heal(SHIP, STANDBY);
    scenario.user(STANDBY)?.expect("the moderation", |stanza| stanza.has_child("retract", ns::RETRACT)).await?;

    scenario.fleet.cut(SHIP, STANDBY);
    scenario.fleet.sites[STANDBY].start().await;
    let _reader = scenario.fleet.sites[STANDBY].enter(&room(STANDBY)).await?;
    scenario.user(HUB)?.send_groupchat(&room(HUB), "next message").await?;
    scenario.fleet.heal(STANDBY, HUB);
    let standby = &scenario.fleet.sites[STANDBY];
    standby.expect_once("ops", &["next message"]).await;
    let log = standby.log("ops").await;
    assert_eq!(log.iter().find(|entry| entry["body"] == "m1"), None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_covers_both_routes_and_reports_each_other_site_as_confirmed() -> Result<()> {
    let mut scenario = Scenario::start(&[HUB, STANDBY, SHIP]).await?;
    scenario.user(SHIP)?.send_groupchat(&room(SHIP), "anybody there?").await?;
    scenario.user(STANDBY)?.expect_body("anybody there?").await?;
    scenario.fail_over().await?;
    scenario.return_to_hub().await?;
    scenario.fleet.heal(SHIP, STANDBY);
    let [hub, standby, ship] = &scenario.fleet.sites;
    ship.ok("erase alice@ship.lit --yes").await;
    let report = ship.wait_for("erase alice@ship.lit", "Confirmed by: rooms.hub.lit, rooms.standby.lit\n").await;
    assert!(!report.contains(": rooms.ship.lit"), "{report}");
    for site in [hub, standby] {
        assert!(!site.ok("log ops").await.contains("anybody"));
    }
    Ok(())
}

mod system {
    use warren_model::query::MAX_FOREIGN_IDS;

    use super::*;
    use warren_testkit::site::SERVICE_FILE;

    /// Reads up to the message `last`, and returns the number of numbered messages.
    async fn count_until(user: &mut DirectClient, last: &str) -> Result<usize> {
        let mut count = 0;
        loop {
            let message = user.expect(last, |stanza| stanza.has_child("body", ns::CLIENT)).await?;
            let body = message.get_child("body", ns::CLIENT).map_or_default(Element::text);
            count += usize::from(body.starts_with('#'));
            if body == last {
                return Ok(count);
            }
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn failover_that_outlasts_the_recent_ids_and_the_retention_repeats_no_message() -> Result<()> {
        const BATCH: usize = 200;
        const MESSAGES: usize = MAX_FOREIGN_IDS + 2 * BATCH;
        let fleet = Fleet::with_certificates(DOMAINS).await;
        for site in &fleet.sites {
            let limits = "limits: {messagesPerSecond: 10000, stanzasPerSecond: 10000, bytesPerSecond: 10000000}";
            site.edit(SERVICE_FILE, "spec:\n", &format!("spec:\n  {limits}\n"));
        }
        let mut scenario = Scenario::start_in(fleet, &[HUB, STANDBY, SHIP]).await?;
        scenario.fail_over().await?;
        scenario.user(HUB)?.expect_body("anybody?").await?;
        scenario.fleet.cut(STANDBY, HUB);
        for first in (0..MESSAGES).step_by(BATCH) {
            for n in first..first + BATCH {
                scenario.user(SHIP)?.send_groupchat(&room(SHIP), &format!("#{n}")).await?;
            }
            for site in [SHIP, STANDBY] {
                count_until(scenario.user(site)?, &format!("#{}", first + BATCH - 1)).await?;
            }
        }
        scenario.user(STANDBY)?.send_groupchat(&room(STANDBY), "end of the standby's backlog").await?;

        scenario.fleet.cut(SHIP, STANDBY);
        scenario.fleet.heal(SHIP, HUB);
        scenario.user(SHIP)?.send_groupchat(&room(SHIP), "end of the ship's backlog").await?;
        assert_eq!(count_until(scenario.user(HUB)?, "end of the ship's backlog").await?, MESSAGES);
        scenario.fleet.heal(STANDBY, HUB);
        assert_eq!(count_until(scenario.user(HUB)?, "end of the standby's backlog").await?, 0);
        Ok(())
    }
}
