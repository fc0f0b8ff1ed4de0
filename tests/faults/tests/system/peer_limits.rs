//! One site of a federated room sends faster than the other site's rate limit allows. The users of the receiving site
//! must be unaffected, and every message must eventually arrive exactly once.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_faults::{Client, Sites, run};
use warren_testkit::node::{Config, Node};
use warren_testkit::peers::{Site, World};

/// A FederationPeer setting that limits the other site to ten stanzas per second, with a burst of 150.
const PEER_RATE_LIMIT: &str = "  limits: {stanzasPerSecond: 10}\n  vouch:\n";
/// The messages in one flood. Together with the stanzas that accompany them, they exceed twice the allowed burst.
const FLOOD_MESSAGES: usize = 290;
/// The time within which throttled messages must arrive.
const DELIVERY_TIMEOUT: Duration = Duration::from_mins(1);

/// Waits until the node has dropped a stanza because of the peer's rate limit.
async fn wait_until_muted(node: &Node) -> Result<()> {
    let deadline = Instant::now() + DELIVERY_TIMEOUT;
    while !node.metric("warren_stanzas_refused_total{limit=\"peer.stanzasPerSecond\"}").await.is_ok_and(|n| n > 0) {
        ensure!(Instant::now() < deadline, "the limit was never reached\n{}", node.report());
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Floods the federated room from one site. The other site, `limited`, enforces a rate limit on the flooding site.
async fn run_flood(limited: Site) -> Result<()> {
    let configure = |config: Config| {
        if config.site() == limited { config.replace("  vouch:\n", PEER_RATE_LIMIT) } else { config }
    };
    let sites = Sites::start(World::start().await?, configure).await?;
    let local_users = [sites.join(limited, "alice").await?, sites.join(limited, "bob").await?];
    let [flooder, bystander] =
        [sites.join(limited.other(), "mallory").await?, sites.join(limited.other(), "hamlet").await?];
    bystander.send_groupchat("0000 hello");
    local_users[1].wait_for_message("0000 hello", DELIVERY_TIMEOUT).await?;
    (0..FLOOD_MESSAGES).for_each(|n| flooder.send_groupchat(format!("m-{n:04}")));
    let start = Instant::now();
    wait_until_muted(sites.node(limited)).await?;
    // The rest of the flood takes more than 20 s, and the local users must not wait for it.
    for n in 0..10 {
        let body = format!("local-{n}");
        local_users[0].send_groupchat(&body);
        local_users[1].wait_for_message(&body, DELIVERY_TIMEOUT).await?;
    }
    let flooded = local_users[1].record().received.iter().filter(|message| message.nick == flooder.name).count();
    ensure!(flooded < FLOOD_MESSAGES, "the local users waited for the whole flood");
    // Other users of the flooding site are throttled too, but lose no messages.
    for n in 1..4 {
        bystander.send_groupchat(format!("{n:04} too"));
    }
    for receiver in &local_users {
        for last in [format!("m-{:04}", FLOOD_MESSAGES - 1), "0003 too".to_owned()] {
            receiver.wait_for_message(&last, DELIVERY_TIMEOUT).await.with_context(|| sites.report())?;
        }
    }
    warren_testkit::figure!("{limited:?} received all {FLOOD_MESSAGES} messages after {:.1?}", start.elapsed());
    let logs = sites.converged_logs(DELIVERY_TIMEOUT).await?;
    let records: Vec<_> = local_users
        .iter()
        .chain([&flooder, &bystander])
        .map(|client| (client.name.as_str(), client.record()))
        .collect();
    logs.check(records.iter().map(|(name, record)| (*name, record))).with_context(|| sites.report())?;
    for (name, record) in &records {
        ensure!(record.duplicates() == 0, "{name} received {} duplicates", record.duplicates());
        ensure!(
            record.leaves.is_empty() && record.rejoins == 0,
            "{name}: {:?}, {:?}",
            record.leaves,
            record.ping_results
        );
        ensure!(record.bounced.is_empty(), "{name} received errors: {:?}", record.bounced);
    }
    Ok(())
}

#[test]
fn oversized_message_does_not_block_the_server_that_rejects_it() {
    run(async {
        let size_limit = "s2s_stanza_size_limit = 30000";
        let world = World::builder().s2s_mode().prosody(|config| config.global(size_limit)).start().await?;
        let sites = Sites::start(world, |config| config).await?;
        let alice = sites.join(Site::Wonderland, "alice").await?;
        let room = sites.node(Site::Wonderland).room();
        let hamlet = sites.world.user(Site::Denmark, "hamlet").await?;
        let hamlet = Client::join(hamlet, Site::Denmark, room, "hamlet").await?;
        let long = "to be or not to be ".repeat(5000);
        hamlet.send(format!("<message to='{room}' type='groupchat' id='long'><body>{long}</body></message>"));
        hamlet.send_groupchat("that is the question");
        hamlet.wait_for_reflection(&long, DELIVERY_TIMEOUT).await?;
        alice.wait_for_message("that is the question", DELIVERY_TIMEOUT).await.with_context(|| sites.report())?;
        ensure!(
            alice.record().received.iter().all(|message| message.body != long),
            "Prosody did not enforce its size limit"
        );
        sites.stop().await
    });
}

#[test]
fn flood_from_downstream_is_throttled_without_loss() {
    run(run_flood(Site::Wonderland));
}

#[test]
fn flood_from_upstream_is_throttled_without_loss() {
    run(run_flood(Site::Denmark));
}
