//! A backlog that exceeds a room's retention limit arrives whole and once, while both sites keep talking.
//!
//! The environment variable `BACKLOG` sets the number of messages. `make soak` uses 100,000.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_faults::{Client, Record, Sites, run_within};
use warren_testkit::figure;
use warren_testkit::node::Config;
use warren_testkit::peers::{Mode, Site, World};

/// More than the rooms retain.
const DEFAULT_BACKLOG: usize = 12_000;
/// The writer waits for the reflection of this many messages before it sends more.
const BATCH: usize = 500;
/// Longer than the interval between two passes of retention.
const RETENTION_PASS: Duration = Duration::from_secs(17);
const TIMEOUT: Duration = Duration::from_mins(2);
/// A compact message with this test's short text is far smaller, and an XML message far larger.
const MAX_COMPACT_BYTES: u64 = 250;

/// Replaces the demo's short timers with the defaults of `profile`. Lifts the limits for users, so that one account can
/// write the backlog.
fn configure(mut config: Config, profile: &str) -> Config {
    for timer in ["ackTimeout: 2s", "peeringGrace: 30s"] {
        config = config.replace(&format!("    {timer}\n"), "");
    }
    let limits = "limits: {messagesPerSecond: 100000, stanzasPerSecond: 100000, bytesPerSecond: 100Mi}";
    config
        .replace("    retry: 1s\n", &format!("    {{}}\n  profile: {profile}\n"))
        .replace("pingInterval: 500ms", "pingInterval: 1s")
        .replace("pingIdle: 500ms", "pingIdle: 2s")
        .replace("suspectAfter: 4s", "suspectAfter: 35s")
        .replace("  transport:\n", &format!("  {limits}\n  archive: {{maxMessages: 10000}}\n  transport:\n"))
}

fn bodies<'a>(record: &'a Record, sender: &'a Client) -> impl Iterator<Item = &'a str> {
    record.received.iter().filter(|message| message.nick == sender.name).map(|message| &*message.body)
}

/// Waits until `receiver` has the messages `0..count` of `sender`, and checks that each arrived once and in order.
async fn expect_all(receiver: &Client, sender: &Client, count: usize) -> Result<()> {
    receiver.wait_for_message(&body(sender, count - 1), TIMEOUT).await?;
    let record = receiver.record();
    let received: Vec<_> = bodies(&record, sender).filter(|body| *body != "hello").collect();
    let wrong = received.iter().enumerate().find(|(n, received)| **received != body(sender, *n));
    ensure!(
        wrong.is_none() && received.len() == count,
        "{} of {count} arrived; first wrong: {wrong:?}",
        received.len()
    );
    Ok(())
}

fn body(sender: &Client, number: usize) -> String {
    format!("{}-{number:07}", sender.name)
}

async fn catch_up(sender: Site, profile: &str) -> Result<()> {
    let size = std::env::var("BACKLOG").map_or(Ok(DEFAULT_BACKLOG), |size| size.parse())?;
    let sites = Sites::start(World::builder().s2s_mode().start().await?, |config| configure(config, profile)).await?;
    let (writer, reader) = (sites.join(sender, "writer").await?, sites.join(sender.other(), "reader").await?);
    for (from, to) in [(&writer, &reader), (&reader, &writer)] {
        from.send_groupchat("hello");
        to.wait_for_message("hello", TIMEOUT).await.with_context(|| sites.report())?;
    }

    sites.world.proxies().set(Mode::Refuse);
    for number in 0..size {
        writer.send_groupchat(body(&writer, number));
        if (number + 1) % BATCH == 0 {
            writer.wait_for_reflection(&body(&writer, number), TIMEOUT).await.with_context(|| sites.report())?;
        }
    }
    sleep(RETENTION_PASS).await;

    let (start, before) = (Instant::now(), sites.world.proxies().counters());
    sites.world.proxies().heal();
    let (mut live, mut received, mut progress_at) = (0, 0, start);
    while received < size {
        writer.send_groupchat(body(&writer, size + live));
        reader.send_groupchat(body(&reader, live));
        live += 1;
        sleep(Duration::from_millis(200)).await;
        let count = reader.inspect(|record| bodies(record, &writer).count());
        if count > received {
            (received, progress_at) = (count, Instant::now());
        }
        ensure!(progress_at.elapsed() < TIMEOUT, "stalled after {received} of {size} messages\n{}", sites.report());
    }
    expect_all(&reader, &writer, size + live).await.with_context(|| sites.report())?;
    expect_all(&writer, &reader, live).await.with_context(|| sites.report())?;

    let after = sites.world.proxies().counters();
    let bytes = (after.passed_up + after.passed_down - before.passed_up - before.passed_down) / size as u64;
    figure!("{profile}: {size} messages arrived in {:.1?}, with {bytes} bytes each", start.elapsed());
    ensure!((bytes < MAX_COMPACT_BYTES) == (profile == "Slow"), "the link used the wrong encoding");
    ensure!(reader.record().rejoins + writer.record().rejoins == 0, "a user was removed\n{}", sites.report());
    sites.stop().await
}

#[test]
fn backlog_reaches_the_downstream_site_over_xml() {
    run_within(Duration::from_hours(1), catch_up(Site::Wonderland, "Normal"));
}

#[test]
fn backlog_reaches_the_upstream_site_over_the_compact_link() {
    run_within(Duration::from_hours(1), catch_up(Site::Denmark, "Slow"));
}
