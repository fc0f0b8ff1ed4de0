//! Three sites that share a room: 21 people talk while links between the sites are cut and nodes are killed.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::{Instant, sleep, sleep_until};
use warren_faults::account::{Quit, account, settle};
use warren_faults::{Client, Crowd, Sites, run_within};
use warren_testkit::node::Node;
use warren_testkit::peers::{Mode, Site, World};

/// At each site, with 20 messages a second from all together.
const PEOPLE: usize = 7;
const EVERY: Duration = Duration::from_millis(50);

/// How long a cut takes: nobody is seen to go before the peers' `peeringGrace` of 30 s.
const CUT: Duration = Duration::from_secs(6);

/// From a kill until the restart.
const DOWN: Duration = Duration::from_millis(400);

/// For how long they talk, and from one cut to the next, and from one kill to the next.
struct Plan {
    length: Duration,
    cuts: Duration,
    kills: Duration,
}

impl Plan {
    /// `MINUTES` says for how long (`make soak`); else it is short, and more goes wrong in each of them.
    fn read() -> Self {
        let [length, cuts, kills] = match std::env::var("MINUTES") {
            Ok(minutes) => [60 * minutes.parse::<u64>().expect("MINUTES is a number"), 20, 45],
            Err(_) => [40, 9, 13],
        }
        .map(Duration::from_secs);
        Self { length, cuts, kills }
    }

    /// How often something comes that comes every so often, but for the very end.
    fn times(&self, every: Duration) -> u32 {
        u32::try_from((self.length.as_secs() - 1) / every.as_secs()).unwrap_or(u32::MAX)
    }
}

#[test]
fn each_message_is_once_on_each_of_three_sites() {
    let plan = Plan::read();
    run_within(plan.length + Duration::from_mins(3), async {
        let mut sites = Sites::start(World::builder().verona().start().await?, |config| config).await?;
        // These go offline while the node of their site is down.
        let mut quitters = Vec::new();
        for (number, site) in (0..plan.times(plan.kills)).zip(sites.world.sites().iter().cycle()) {
            quitters.push(sites.joins(*site, &format!("q{number:02}")).await?);
        }
        let mut crowd = Crowd::joins(&sites, PEOPLE, EVERY).await?;
        let Sites { nodes, world } = &mut sites;
        let all = async { tokio::join!(kills(&plan, nodes, quitters), cuts(&plan, world), sleep(plan.length)) };
        let (quits, cuts, ()) = crowd.talks(all).await;
        let quits = quits?;
        crowd.speaks_again(None).await.with_context(|| sites.report())?;
        settle(&sites, &crowd, &quits).await?;
        account(&sites, &crowd, &quits).await?;
        let people = crowd.people.len();
        warren_testkit::figure!(
            "{people} people at three sites for {:?}: {cuts} cuts, {} kills",
            plan.length,
            quits.len()
        );
        sites.stop().await
    });
}

/// Kills the nodes in turn, one for each who quits.
async fn kills(plan: &Plan, nodes: &mut [Node], quitters: Vec<Client>) -> Result<Vec<Quit>> {
    let (mut due, mut quits) = (Instant::now(), Vec::new());
    for (number, client) in quitters.into_iter().enumerate() {
        due += plan.kills;
        sleep_until(due).await;
        let node = &mut nodes[client.site as usize];
        node.kill9().await?;
        sleep(DOWN).await;
        let name = client.name.clone();
        client.quit(number % 2 == 0).await?;
        node.start_again().await?;
        quits.push(Quit { name, back: Instant::now() });
    }
    Ok(quits)
}

/// Cuts both links in turn, twice so that nobody is told and twice with resets.
async fn cuts(plan: &Plan, world: &World) -> u32 {
    let (mut due, count) = (Instant::now(), plan.times(plan.cuts));
    for cut in 0..count {
        due += plan.cuts;
        sleep_until(due).await;
        let link = world.between(Site::Wonderland, if cut % 2 == 0 { Site::Denmark } else { Site::Verona });
        link.set(if cut % 4 < 2 { Mode::Hole } else { Mode::Refuse });
        sleep(CUT).await;
        link.heal();
    }
    count
}
