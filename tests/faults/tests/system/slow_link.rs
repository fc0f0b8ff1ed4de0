//! Two sites with 20 people each, and between them a line of 9.6 kbit/s with a round trip of two seconds.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, interval, sleep};
use warren_faults::{Client, Sites, crowd::body, run_within, spread};
use warren_testkit::{
    figure,
    node::Config,
    peers::{Site, World},
};

const PEOPLE: usize = 20;
const MESSAGES: usize = 40;
const BITS: u32 = 9600;
const EACH_WAY: Duration = Duration::from_secs(1);
/// A message is through within this.
const THROUGH: Duration = Duration::from_secs(10);

/// As people write it who follow the documentation.
fn slow(config: Config) -> Config {
    let short = "    # Short for the demo; the defaults are 10s, 60s and 5s. The grace is longer than its cut: nobody is seen to leave.\n";
    config
        .replace(
            &format!("  timers:\n{short}    ackTimeout: 2s\n    peeringGrace: 30s\n    retry: 1s\n"),
            "  profile: Slow\n",
        )
        .replace("pingInterval: 500ms", "pingInterval: 1s")
        .replace("pingIdle: 500ms", "pingIdle: 2s")
        .replace("suspectAfter: 4s", "suspectAfter: 35s")
}

#[test]
fn a_message_a_second_is_through_within_ten() {
    run_within(Duration::from_mins(4), async {
        let world = World::builder().standalone().start().await?;
        world.slow(BITS, EACH_WAY);
        let sites = Sites::start(world, slow).await?;
        let begin = Instant::now();
        let mut people = Vec::new();
        for number in 0..PEOPLE {
            people.push(sites.joins(Site::Wonderland, &format!("w{number}")).await?);
            people.push(sites.joins(Site::Denmark, &format!("d{number}")).await?);
        }
        figure!("all are in after {:.1?}", begin.elapsed());
        people[0].say("first");
        people[1].reads("first", Duration::from_mins(2)).await.with_context(|| sites.report())?;
        people[1].say("second");
        people[0].reads("second", Duration::from_mins(2)).await.with_context(|| sites.report())?;
        figure!("and hear each other after {:.1?}", begin.elapsed());

        let before = sites.world.border().counters();
        let mut due = interval(Duration::from_secs(1));
        let mut said = Vec::new();
        for number in 0..MESSAGES {
            due.tick().await;
            let speaker = &people[number % people.len()];
            speaker.say(body(&speaker.name, number));
            said.push((body(&speaker.name, number), Instant::now()));
        }
        sleep(THROUGH).await;
        let after = sites.world.border().counters();
        figure!("{} bytes for each message", (after.passed_up - before.passed_up) / MESSAGES as u64);
        let mut times = Vec::new();
        for (number, (body, at)) in said.iter().enumerate() {
            times.push(read_after(&people[(number + 1) % 2], body, *at).with_context(|| sites.report())?);
        }
        let slowest = *times.iter().max().context("nothing was said")?;
        figure!("through after: {}", spread(&mut times));
        ensure!(slowest < THROUGH, "a message took {slowest:?}\n{}", sites.report());
        Ok(())
    });
}

fn read_after(reader: &Client, body: &str, said: Instant) -> Result<Duration> {
    let record = reader.record();
    let seen = record.read.iter().find(|seen| seen.body == body);
    Ok(seen.with_context(|| format!("{} has not read {body}", reader.name))?.at - said)
}
