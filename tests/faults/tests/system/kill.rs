//! Single-node sites are killed and restarted while users chat.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_faults::audit::{Departure, check_consistency, wait_for_leaves};
use warren_faults::{Crowd, Record, STEP_TIMEOUT, Sites, run};
use warren_testkit::node::Config;
use warren_testkit::peers::{Mode, Site, World};

/// The number of kills, which alternate between the two sites.
const KILLS: usize = 20;

/// Ten users in total, each sending five messages per second.
const USERS_PER_SITE: usize = 5;
const MESSAGE_INTERVAL: Duration = Duration::from_millis(20);

/// The time from a restart until the next kill. It grows by [`KILL_DELAY_STEP`] in each round, so that the kills happen
/// at varying times relative to the node's periodic pings and heartbeats.
const KILL_DELAY: Duration = Duration::from_millis(700);
const KILL_DELAY_STEP: Duration = Duration::from_millis(23);

/// The time from a kill until the restart.
const DOWNTIME: Duration = Duration::from_millis(400);

/// The rounds that kill a node right after its restart, before it has recovered from the previous kill.
const BACK_TO_BACK_KILLS: [usize; 2] = [8, 11];

#[test]
fn repeated_kills_lose_no_message_or_occupant() {
    run(async { run_kills(World::start().await?, KILLS, |config| config).await });
}

#[test]
fn repeated_kills_lose_no_message_or_occupant_in_s2s_mode() {
    // Use dialback to keep the message order. After SASL EXTERNAL, Prosody sends new messages ahead of those that it
    // queued while the stream was being set up.
    let dialback = |config: Config| config.replace("s2s: {}", "s2s: {mechanisms: [Dialback]}");
    run(async { run_kills(World::builder().s2s_mode().start().await?, KILLS / 2, dialback).await });
}

#[test]
fn message_in_flight_to_the_primary_survives_a_replica_crash() {
    let replica = |config: Config| match config.site() {
        Site::Denmark => config.replace("mode: PrimaryPrimary ", "mode: PrimaryReplica "),
        _ => config,
    };
    run(async {
        let mut sites = Sites::start(World::start().await?, replica).await?;
        let alice = sites.join(Site::Wonderland, "alice").await?;
        let hamlet = sites.join(Site::Denmark, "hamlet").await?;
        hamlet.send_groupchat("before");
        hamlet.wait_for_reflection("before", STEP_TIMEOUT).await?;
        sites.world.proxies().set(Mode::BlackHole);
        hamlet.send_groupchat("between");
        sleep(Duration::from_secs(1)).await;
        sites.node_mut(Site::Denmark).kill9().await?;
        ensure!(!hamlet.record().reflected.contains_key("between"), "the replica did not wait for the primary");
        sites.world.proxies().heal();
        sites.node_mut(Site::Denmark).start_again().await?;
        alice.wait_for_message("between", STEP_TIMEOUT * 2).await.with_context(|| sites.report())?;
        hamlet.wait_for_reflection("between", STEP_TIMEOUT).await.with_context(|| sites.report())?;
        let logs = sites.converged_logs(STEP_TIMEOUT).await?;
        ensure!(Site::BOTH.iter().all(|site| logs.bodies(*site).len() == 2), "{logs:?}");
        Ok(())
    });
}

#[test]
fn message_to_a_stopping_node_is_reflected_or_bounced() {
    run(async {
        let world = World::builder().s2s_mode().prosody(|config| config.module("smacks")).start().await?;
        let mut sites = Sites::start(world, |config| config).await?;
        let alice = sites.join(Site::Wonderland, "alice").await?;
        alice.send_groupchat("heard");
        alice.wait_for_reflection("heard", STEP_TIMEOUT).await?;
        // Give the node's acknowledgement (XEP-0198) time to reach Prosody.
        sleep(Duration::from_millis(200)).await;
        let node = sites.node_mut(Site::Wonderland);
        node.child().signal("STOP")?;
        alice.send_groupchat("lost");
        // The message stays unread in the suspended node's socket.
        sleep(Duration::from_secs(1)).await;
        ensure!(alice.record().bounced.is_empty());
        node.kill9().await?;
        let bounce =
            alice.wait_until("error for the lost message", STEP_TIMEOUT, |record| !record.bounced.is_empty()).await;
        bounce.with_context(|| sites.report())?;
        let bounced = alice.record().bounced;
        ensure!(bounced.keys().eq(["lost"]), "{bounced:?}");
        sites.node_mut(Site::Wonderland).start_again().await?;
        // The error must not have removed Alice from the room.
        alice.send_groupchat("again");
        alice.wait_for_reflection("again", STEP_TIMEOUT).await.with_context(|| sites.report())?;

        // During a graceful shutdown, the node handles every stanza that it has read.
        let mut sent = Vec::new();
        let send_forever = async {
            for n in 0..u32::MAX {
                sent.push(format!("m{n}"));
                alice.send_groupchat(format!("m{n}"));
                sleep(MESSAGE_INTERVAL / 4).await;
            }
        };
        let node = sites.node_mut(Site::Wonderland);
        tokio::select! {
            stopped = node.stop() => stopped?,
            () = send_forever => {}
        }
        node.start_again().await?;
        let all_answered = |record: &Record| {
            sent.iter().all(|body| record.reflected.contains_key(body) || record.bounced.contains_key(body))
        };
        alice
            .wait_until("response to some messages", STEP_TIMEOUT, all_answered)
            .await
            .with_context(|| sites.report())?;
        let record = alice.record();
        let both: Vec<_> = record.bounced.keys().filter(|body| record.reflected.contains_key(*body)).collect();
        ensure!(both.is_empty(), "both reflected and bounced: {both:?}");
        warren_testkit::figure!(
            "{} of {} messages bounced during a graceful shutdown",
            record.bounced.len() - 1,
            sent.len()
        );
        sites.stop().await
    });
}

async fn run_kills(world: World, kills: usize, configure: fn(Config) -> Config) -> Result<()> {
    let mut sites = Sites::start(world, configure).await?;
    let mut crowd = Crowd::join(&sites, USERS_PER_SITE, MESSAGE_INTERVAL).await?;
    let mut departures: Vec<Departure> = Vec::new();
    let mut slowest = Duration::ZERO;
    let start = Instant::now();

    for kill in 0..kills {
        // The sites alternate, except that a back-to-back kill hits the same site again.
        let site = Site::BOTH[(kill - usize::from(BACK_TO_BACK_KILLS.contains(&kill))) % 2];
        // This user disconnects while the node is down, either gracefully or with a connection reset.
        let leaver = if BACK_TO_BACK_KILLS.contains(&kill) {
            None
        } else {
            Some(sites.join(site, &format!("q{kill:02}")).await?)
        };
        if let Some(client) = &leaver {
            // Wait until all clients have seen this user join. Otherwise the kill could keep the join from reaching the
            // other site, whose clients would then never see the user join or leave.
            crowd.chat_until_joined(&client.name).await.with_context(|| sites.report())?;
            crowd.chat_during(sleep(KILL_DELAY + KILL_DELAY_STEP * u32::try_from(kill)?)).await;
        }
        sites.node_mut(site).kill9().await?;
        crowd.chat_during(sleep(DOWNTIME)).await;
        let leaver_name = match leaver {
            Some(client) => {
                let name = client.name.clone();
                crowd.chat_during(client.disconnect(kill % 4 < 2)).await?;
                Some(name)
            }
            None => None,
        };
        crowd.chat_during(sites.node_mut(site).start_again()).await?;
        let recovered_at = Instant::now();
        departures.extend(leaver_name.map(|name| Departure { name, recovered_at }));

        if BACK_TO_BACK_KILLS.contains(&(kill + 1)) {
            continue;
        }
        // Wait until the room works again for every user.
        let recovered = crowd.chat_until_reflected(None).await;
        recovered.with_context(|| format!("after kill {kill} at {site:?}\n{}", sites.report()))?;
        slowest = slowest.max(recovered_at.elapsed());
    }
    let elapsed = start.elapsed();
    wait_for_leaves(&sites, &crowd, &departures).await?;
    check_consistency(&sites, &crowd, &departures).await?;
    warren_testkit::figure!(
        "{kills} kills in {elapsed:.1?}; every user had a reflection within {slowest:.1?} of a restart"
    );
    sites.stop().await
}
