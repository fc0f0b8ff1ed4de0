//! Nodes that are killed while ten people talk, twenty times.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_faults::account::{Quit, account, settle};
use warren_faults::{Crowd, Record, SOON, Sites, run};
use warren_testkit::node::Config;
use warren_testkit::peers::{Mode, Site, World};

/// How often a node is killed, the two in turn.
const KILLS: usize = 20;

/// Ten people, each with five messages a second.
const PEOPLE: usize = 5;
const EVERY: Duration = Duration::from_millis(20);

/// From a restart until the next kill; each time a little later, so that kills meet the pings and beats at all phases.
const UP: Duration = Duration::from_millis(700);
const LATER: Duration = Duration::from_millis(23);

/// From a kill until the restart.
const DOWN: Duration = Duration::from_millis(400);

/// These kills hit a node that has just come back and is catching up.
const AGAIN: [usize; 2] = [8, 11];

#[test]
fn twenty_kills_lose_nothing_and_nobody() {
    run(async { kills(World::start().await?, KILLS, |config| config).await });
}

#[test]
fn nor_do_ten_with_streams_of_our_own() {
    // After SASL EXTERNAL, Prosody lets new messages overtake those that have waited for the stream.
    let dialback = |config: Config| config.replace("s2s: {}", "s2s: {mechanisms: [Dialback]}");
    run(async { kills(World::builder().standalone().start().await?, KILLS / 2, dialback).await });
}

#[test]
fn what_is_on_its_way_to_a_primary_outlives_the_replica() {
    let replica = |config: Config| match config.site() {
        Site::Denmark => config.replace("mode: PrimaryPrimary ", "mode: PrimaryReplica "),
        _ => config,
    };
    run(async {
        let mut sites = Sites::start(World::start().await?, replica).await?;
        let alice = sites.joins(Site::Wonderland, "alice").await?;
        let hamlet = sites.joins(Site::Denmark, "hamlet").await?;
        hamlet.say("before");
        hamlet.reflected("before", SOON).await?;
        sites.world.border().set(Mode::Hole);
        hamlet.say("between");
        sleep(Duration::from_secs(1)).await;
        sites.node_mut(Site::Denmark).kill9().await?;
        ensure!(!hamlet.record().reflected.contains_key("between"), "a replica shows it by itself");
        sites.world.border().heal();
        sites.node_mut(Site::Denmark).start_again().await?;
        alice.reads("between", SOON * 2).await.with_context(|| sites.report())?;
        hamlet.reflected("between", SOON).await.with_context(|| sites.report())?;
        let ledger = sites.agreed(SOON).await?;
        ensure!(Site::BOTH.iter().all(|site| ledger.bodies(*site).len() == 2), "{ledger:?}");
        Ok(())
    });
}

#[test]
fn nothing_said_to_a_node_that_ends_is_lost_without_a_word() {
    run(async {
        let world = World::builder().standalone().prosody(|config| config.module("smacks")).start().await?;
        let mut sites = Sites::start(world, |config| config).await?;
        let alice = sites.joins(Site::Wonderland, "alice").await?;
        alice.say("heard");
        alice.reflected("heard", SOON).await?;
        // Its server hears of it a moment later.
        sleep(Duration::from_millis(200)).await;
        let node = sites.node_mut(Site::Wonderland);
        node.child().signal("STOP")?;
        alice.say("lost");
        // It reaches a socket that nobody reads.
        sleep(Duration::from_secs(1)).await;
        ensure!(alice.record().bounced.is_empty());
        node.kill9().await?;
        let told = alice.until("error for what was lost", SOON, |record| !record.bounced.is_empty()).await;
        told.with_context(|| sites.report())?;
        let bounced = alice.record().bounced;
        ensure!(bounced.keys().eq(["lost"]), "{bounced:?}");
        sites.node_mut(Site::Wonderland).start_again().await?;
        // The error has not put anybody out of the room.
        alice.say("again");
        alice.reflected("again", SOON).await.with_context(|| sites.report())?;

        // A node that ends in order has handled what it has read.
        let mut said = Vec::new();
        let talk = async {
            for n in 0.. {
                said.push(format!("m{n}"));
                alice.say(format!("m{n}"));
                sleep(EVERY / 4).await;
            }
        };
        let node = sites.node_mut(Site::Wonderland);
        tokio::select! {
            stopped = node.stop() => stopped?,
            () = talk => {}
        }
        node.start_again().await?;
        let answered = |record: &Record| {
            said.iter().all(|body| record.reflected.contains_key(body) || record.bounced.contains_key(body))
        };
        alice.until("answer to everything", SOON, answered).await.with_context(|| sites.report())?;
        let record = alice.record();
        let both: Vec<_> = record.bounced.keys().filter(|body| record.reflected.contains_key(*body)).collect();
        ensure!(both.is_empty(), "shown, and yet returned as lost: {both:?}");
        warren_testkit::figure!(
            "{} of {} messages refused while a node ended in order",
            record.bounced.len() - 1,
            said.len()
        );
        sites.stop().await
    });
}

async fn kills(world: World, kills: usize, change: fn(Config) -> Config) -> Result<()> {
    let mut sites = Sites::start(world, change).await?;
    let mut crowd = Crowd::joins(&sites, PEOPLE, EVERY).await?;
    let mut quits: Vec<Quit> = Vec::new();
    let mut slowest = Duration::ZERO;
    let began = Instant::now();

    for kill in 0..kills {
        // In turn; one that comes at once after another hits the same site.
        let site = Site::BOTH[(kill - usize::from(AGAIN.contains(&kill))) % 2];
        // Somebody goes offline while the node is down: in good order, or with a reset connection.
        let quitter = if AGAIN.contains(&kill) { None } else { Some(sites.joins(site, &format!("q{kill:02}")).await?) };
        if let Some(client) = &quitter {
            // Who comes and goes while the sites are apart is never seen on the other one.
            crowd.sees(&client.name).await.with_context(|| sites.report())?;
            crowd.talks(sleep(UP + LATER * u32::try_from(kill)?)).await;
        }
        sites.node_mut(site).kill9().await?;
        crowd.talks(sleep(DOWN)).await;
        let quit = match quitter {
            Some(client) => {
                let name = client.name.clone();
                crowd.talks(client.quit(kill % 4 < 2)).await?;
                Some(name)
            }
            None => None,
        };
        crowd.talks(sites.node_mut(site).start_again()).await?;
        let back = Instant::now();
        quits.extend(quit.map(|name| Quit { name, back }));

        if AGAIN.contains(&(kill + 1)) {
            continue;
        }
        // Everybody speaks again: something said from now on comes back.
        let again = crowd.speaks_again(None).await;
        again.with_context(|| format!("after kill {kill}, of {site:?}\n{}", sites.report()))?;
        slowest = slowest.max(back.elapsed());
    }
    let talked = began.elapsed();
    settle(&sites, &crowd, &quits).await?;
    account(&sites, &crowd, &quits).await?;
    warren_testkit::figure!(
        "{kills} kills in {talked:.1?}; everybody had spoken again {slowest:.1?} after a restart at the latest"
    );
    sites.stop().await
}
