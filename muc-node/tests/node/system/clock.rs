//! Tests of nodes whose clock jumps. libfaketime shifts the wall clock of a process.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tokio::time::sleep;
use warren_test_postgres::Server;
use warren_testkit::direct::{files, read_archive};
use warren_testkit::node::binary;
use warren_testkit::site::{Fleet, HUB, Site};
use warren_xmpp::ns;

const PROBLEM: &str = "ClockJumped";

/// The offset of a node's clock, which the node reads from a file once a second.
struct Clock(PathBuf);

impl Clock {
    /// Applies to the nodes that the site starts from now on.
    async fn attach(site: &mut Site, days: i64) -> Result<Self> {
        let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        ensure!(Path::new(&library).is_file(), "{library} is missing: run `make deps`");
        let clock = Self(site.path("clock"));
        site.env = vec![
            ("LD_PRELOAD", library.into()),
            ("FAKETIME_TIMESTAMP_FILE", clock.0.clone().into()),
            ("FAKETIME_CACHE_DURATION", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ];
        clock.shift(days).await?;
        Ok(clock)
    }

    async fn shift(&self, days: i64) -> Result<()> {
        let next = self.0.with_extension("next");
        fs::write(&next, format!("{days:+}d\n"))?;
        fs::rename(next, &self.0)?;
        sleep(Duration::from_secs(3)).await;
        Ok(())
    }
}

/// Prepares a site that keeps messages for a year.
async fn site_with(rooms: &str) -> Site {
    let site = Site::empty("hq.fleet.example").await;
    site.init(&format!("--rooms {rooms}")).await;
    site.add_to_service("  archive: {maxAge: 365d}");
    // Retention visits this room after all others.
    site.declare_room("zz", "archive: {maxMessages: 1}");
    site
}

async fn post(site: &Site, room: &str, bodies: &[&str]) -> Result<()> {
    let mut hanna = site.login("hanna").await?;
    hanna.join(&site.room(room), "Hanna").await?;
    for body in bodies {
        hanna.send_groupchat(&site.room(room), body).await?;
        hanna.expect_body(body).await?;
    }
    hanna.close().await
}

/// Waits until retention has visited each room again. The limit on the count applies whatever the clock shows.
async fn wait_for_retention(site: &Site) -> Result<()> {
    post(site, "zz", &["surplus", "kept"]).await?;
    site.wait_until("log zz", |log| !log.contains("surplus")).await;
    Ok(())
}

async fn wait_for_trusted_clock(site: &Site) {
    site.wait_until("status", |status| !status.contains(PROBLEM)).await;
}

async fn assert_logged(site: &Site, room: &str, body: &str) -> Result<()> {
    let log = site.ok(&format!("log {room}")).await;
    ensure!(log.contains(body), "{body:?} was deleted from {room}: {log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_that_is_two_years_ahead_deletes_nothing_even_after_a_restart() -> Result<()> {
    let mut site = site_with("ops").await;
    let clock = Clock::attach(&mut site, 0).await?;
    site.start().await;
    for name in ["hanna", "hugo"] {
        site.ok(&format!("account add {name}")).await;
    }
    post(&site, "ops", &["written today"]).await?;
    let mut hanna = site.login("hanna").await?;
    let posted = hanna.upload("chart.txt", b"a chart").await?;
    let unposted = hanna.upload("draft.txt", b"a draft").await?;
    hanna.join(&site.room("ops"), "Hanna").await?;
    hanna.post_file(&site.room("ops"), &posted).await?;
    let invitation = format!("<invite to='hugo@{}'><reason>come along</reason></invite>", site.domain);
    let invitation = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invitation}</x>");
    hanna.send(&format!("<message to='{}'>{invitation}</message>", site.room("ops"))).await?;
    hanna.expect_body(&posted).await?;
    hanna.close().await?;

    clock.shift(730).await?;
    for is_restarted in [false, true] {
        if is_restarted {
            site.start().await;
        }
        wait_for_retention(&site).await?;
        assert_logged(&site, "ops", "written today").await?;
        let status = site.ok("status").await;
        ensure!([PROBLEM, "730 days ahead", "confirm-clock"].iter().all(|text| status.contains(text)), "{status}");
    }
    let mut hugo = site.login("hugo").await?;
    hugo.send_initial_presence().await?;
    crate::accounts::expect_text(&mut hugo, "come along").await?;

    clock.shift(0).await?;
    wait_for_trusted_clock(&site).await;
    for url in [posted, unposted] {
        ensure!(files::get(&url).await?.status == 200, "{url} was deleted");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_to_a_file_expires_and_the_room_gives_its_readers_a_fresh_one() -> Result<()> {
    let mut site = site_with("ops").await;
    let clock = Clock::attach(&mut site, 0).await?;
    site.start().await;
    site.ok("account add hanna").await;
    let room = site.room("ops");
    let mut hanna = site.login("hanna").await?;
    hanna.join(&room, "Hanna").await?;
    let posted = hanna.upload("chart.txt", b"a chart").await?;
    hanna.post_file(&room, &posted).await?;
    hanna.expect_body(&posted).await?;
    hanna.close().await?;

    for (days, is_same, status) in [(12, true, 200), (30, false, 200), (300, false, 403)] {
        clock.shift(days).await?;
        for query in ["", "?status"] {
            assert_eq!(
                files::request("GET", &format!("{posted}{query}"), &[], &[]).await?.status,
                status,
                "day {days}"
            );
        }
        let mut hanna = site.login("hanna").await?;
        let archive = read_archive(&mut hanna, &room, None, &mut Vec::new()).await?;
        let (_, fresh) = archive.iter().find(|(_, body)| body.ends_with("/chart.txt")).context("no file")?;
        assert_eq!(*fresh == posted, is_same, "day {days}");
        assert_eq!(files::request("GET", fresh, &[], &[]).await?.text(), "a chart");

        hanna.send(&format!("<presence to='{room}/Hanna'><x xmlns='{}'/></presence>", ns::MUC)).await?;
        let history = hanna.expect_body(fresh).await?;
        assert_eq!(history.get_child("x", ns::OOB).and_then(|x| x.children().next()).context("no URL")?.text(), *fresh);
        hanna.close().await?;
    }
    assert_eq!(files::get(&posted).await?.header("location"), files::unsigned_path(&posted));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_written_under_a_wrong_clock_expire_at_their_real_age() -> Result<()> {
    let mut site = site_with("ahead,behind").await;
    let clock = Clock::attach(&mut site, 0).await?;
    site.start().await;
    site.ok("account add hanna").await;
    for (room, days) in [("behind", -730), ("ahead", 730), ("ahead", 0)] {
        clock.shift(days).await?;
        post(&site, room, &[&format!("written at {days}")]).await?;
    }
    wait_for_retention(&site).await?;
    assert_logged(&site, "behind", "written at -730").await?;

    // The site is switched off for more than a year.
    site.stop().await;
    clock.shift(400).await?;
    site.start().await;
    site.wait_for("status", PROBLEM).await;
    site.assert_fails(&format!("confirm-clock {}", Timestamp::now()), "correct that clock").await;
    site.ok(&format!("confirm-clock {}", Timestamp::now() + SignedDuration::from_hours(400 * 24))).await;
    site.start().await;
    wait_for_trusted_clock(&site).await;
    for room in ["ahead", "behind"] {
        site.wait_until(&format!("log {room}"), |log| !log.contains("written at")).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_joins_with_a_wrong_clock_pauses_alone() -> Result<()> {
    // Each node hosts some of these rooms.
    let rooms = ["r0", "r1", "r2", "r3", "r4", "r5", "r6", "r7"];
    let mut site = site_with(&rooms.join(",")).await;
    site.store = Server::shared().database_url()?;
    site.start().await;
    site.ok("account add hanna").await;
    for room in rooms {
        post(&site, room, &["written today"]).await?;
    }
    let clock = Clock::attach(&mut site, 730).await?;
    site.add_node(binary()?).await;
    // Both nodes run retention twice, and store the site's time.
    sleep(Duration::from_secs(35)).await;
    for room in rooms {
        assert_logged(&site, room, "written today").await?;
    }
    let status: Value = serde_json::from_str(&site.ok("status --output json").await)?;
    let problems = status["problems"].as_array().context("no problems")?;
    let nodes: Vec<_> = problems.iter().filter(|it| it["reason"] == PROBLEM).map(|it| &it["nodes"]).collect();
    assert_eq!(nodes, [&json!(["node-2"])], "{status}");
    clock.shift(0).await?;
    wait_for_trusted_clock(&site).await;
    Ok(())
}

/// As on a machine without a clock battery, the time cannot separate the lost start from those after the restore.
#[tokio::test]
async fn restored_site_whose_clock_is_behind_reuses_no_message_id() -> Result<()> {
    const SHIP: usize = 1;
    let bodies: Vec<_> = (0..15).map(|n| format!("entry {n:02}")).collect();
    let bodies: Vec<_> = bodies.iter().map(String::as_str).collect();
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    Clock::attach(ship, -1).await?;
    ship.start().await;
    ship.back_up().await;
    ship.start().await;
    // A link counts as slow until it is measured, so a message could overtake one that is still waiting.
    for count in 1..=5 {
        drop(ship.say(bodies[count - 1]).await);
        hub.expect_once("ops", &bodies[..count]).await;
    }

    fleet.cut(HUB, SHIP);
    let ship = &mut fleet.sites[SHIP];
    ship.lose_store().await;
    for body in &bodies[5..] {
        drop(ship.say(body).await);
    }
    ship.start().await;
    fleet.heal(HUB, SHIP);
    let [hub, ship] = &fleet.sites;
    hub.expect_once("ops", &bodies).await;
    ship.wait_for_finding("status", "RecoveryNeeded").await;
    ship.ok("recover").await;
    ship.expect_once("ops", &bodies[..5]).await;
    ship.expect_once("ops", &bodies[5..]).await;
    Ok(())
}
