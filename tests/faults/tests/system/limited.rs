//! A site says more than the other one has allowed it: there nobody else notices, and in the end everybody has read everything
//! once.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_faults::{Client, Sites, calm::Latency, run};
use warren_testkit::peers::{Site, World};

/// The peer may say 150 stanzas at once and ten a second.
const LIMIT: &str = "  limits: {stanzasPerSecond: 10}\n  vouch:\n";
/// Said at once, and with all that belongs to them more than twice as many as may be.
const FLOOD: usize = 290;
/// What waits is heard within this time.
const HEARD: Duration = Duration::from_mins(1);

/// Two people of one site talk for so long; how long it takes them.
async fn talk(people: &[Client; 2], phase: &str, time: Duration) -> Result<Latency> {
    let begin = Instant::now();
    let mut said = Vec::new();
    while begin.elapsed() < time {
        let body = format!("{phase}-{:04}", said.len());
        people[0].say(&body);
        said.push((body, Instant::now()));
        sleep(Duration::from_millis(100)).await;
    }
    let last = &said.last().context("something is said")?.0;
    people[1].reads(last, warren_faults::SOON).await?;
    let read = people[1].record().read;
    let took = |(body, at): &(String, Instant)| {
        let seen = read.iter().find(|seen| seen.body == *body).with_context(|| format!("{body} is lost"))?;
        anyhow::Ok(seen.at.saturating_duration_since(*at))
    };
    Latency::of(said.iter().map(took).collect::<Result<_>>()?)
}

async fn flood(limited: Site) -> Result<()> {
    let change = |config: warren_testkit::node::Config| {
        if config.site() == limited { config.replace("  vouch:\n", LIMIT) } else { config }
    };
    let sites = Sites::start(World::start().await?, change).await?;
    let neighbours = [sites.joins(limited, "alice").await?, sites.joins(limited, "bob").await?];
    let [flooder, calm] =
        [sites.joins(limited.other(), "mallory").await?, sites.joins(limited.other(), "hamlet").await?];
    calm.say("0000 hello");
    neighbours[1].reads("0000 hello", HEARD).await?;
    let before = talk(&neighbours, "a", Duration::from_secs(3)).await?;
    (0..FLOOD).for_each(|n| flooder.say(format!("m-{n:04}")));
    let begin = Instant::now();
    let during = talk(&neighbours, "b", Duration::from_secs(5)).await?;
    during.is_borne(before)?;
    // Others of that site wait with him, and lose nothing.
    for n in 1..4 {
        calm.say(format!("{n:04} too"));
    }
    for reader in &neighbours {
        for last in [format!("m-{:04}", FLOOD - 1), "0003 too".to_owned()] {
            reader.reads(&last, HEARD).await.with_context(|| sites.report())?;
        }
    }
    warren_testkit::figure!("{limited:?} has heard {FLOOD} messages after {:.1?}", begin.elapsed());
    let ledger = sites.agreed(HEARD).await?;
    let records: Vec<_> =
        neighbours.iter().chain([&flooder, &calm]).map(|one| (one.name.as_str(), one.record())).collect();
    ledger.check(records.iter().map(|(name, record)| (*name, record))).with_context(|| sites.report())?;
    for (name, record) in &records {
        ensure!(record.repeats() == 0, "{name} has read {} messages again", record.repeats());
        ensure!(record.gone.is_empty() && record.rejoins == 0, "{name}: {:?}, {:?}", record.gone, record.pings);
        ensure!(record.bounced.is_empty(), "{name} was refused: {:?}", record.bounced);
    }
    let (_, metrics) = sites.node(limited).get("/metrics").await?;
    let refused = metrics.lines().find(|line| line.contains("peer.stanzasPerSecond")).unwrap_or_default();
    ensure!(refused.split(' ').next_back().is_some_and(|n| n != "0"), "the limit was never reached: {refused}");
    Ok(())
}

#[test]
fn one_long_message_does_not_cut_off_a_server_that_refuses_it() {
    run(async {
        let small = "s2s_stanza_size_limit = 30000";
        let world = World::builder().standalone().prosody(|config| config.global(small)).start().await?;
        let sites = Sites::start(world, |config| config).await?;
        let alice = sites.joins(Site::Wonderland, "alice").await?;
        let room = sites.node(Site::Wonderland).room();
        let hamlet = sites.world.user(Site::Denmark, "hamlet").await?;
        let hamlet = Client::join(hamlet, Site::Denmark, room, "hamlet").await?;
        let long = "to be or not to be ".repeat(5000);
        hamlet.send(format!("<message to='{room}' type='groupchat' id='long'><body>{long}</body></message>"));
        hamlet.say("that is the question");
        hamlet.reflected(&long, HEARD).await?;
        alice.reads("that is the question", HEARD).await.with_context(|| sites.report())?;
        ensure!(alice.record().read.iter().all(|seen| seen.body != long), "Prosody has taken it: nothing was tried");
        sites.stop().await
    });
}

#[test]
fn a_site_that_has_joined_and_says_too_much_is_heard_later() {
    run(flood(Site::Wonderland));
}

#[test]
fn a_site_that_was_joined_and_says_too_much_is_heard_later() {
    run(flood(Site::Denmark));
}
