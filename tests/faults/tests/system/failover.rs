//! A site of three nodes on one PostgreSQL, federated with one on ejabberd: nodes are killed again and again while people talk,
//! or all restart in turn. The site's people are on a real Prosody, whose component the nodes are, or to which they have streams
//! of their own. Then each node has a room, and two of these are not federated: users of ejabberd are in them, too.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::{try_join, try_join_all};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use warren_faults::account::Quit;
use warren_faults::three_rooms::{self, MORE_ROOMS, NODES, ROOMS, talk};
use warren_faults::{Crowd, SOON, Sites, run_within, spread};
use warren_test_postgres::{Durability, Server};
use warren_testkit::node::{Config, Node};
use warren_testkit::peers::{BlackHole, Port, Site, World};

/// People at each server, and what they say together: 100 messages a second.
const PEOPLE: usize = 5;
const EVERY: Duration = Duration::from_millis(10);
/// From the moment that all nodes are there until the next kill; each time a little later.
const UP: Duration = Duration::from_millis(300);
const LATER: Duration = Duration::from_millis(37);
/// Nobody may be without a node that answers for him for longer, whoever is killed.
const LONGEST: Duration = Duration::from_secs(2);
/// The same for half of the kills with streams of their own, at a TTL of 1 s.
const MEDIAN: Duration = Duration::from_millis(500);
/// From SIGTERM to the end of a node.
const END: Duration = Duration::from_secs(5);

/// One test at a time: two sites with three nodes, a database and two servers each are more than two cores can carry.
static ALONE: Mutex<()> = Mutex::new(());

#[test]
fn the_node_with_the_link_is_killed_again_and_again() {
    kills(false);
}

#[test]
fn nodes_with_streams_of_their_own_are_killed_again_and_again() {
    kills(true);
}

/// The nodes of the site: the one that `Sites` knows, and two more.
struct Nodes {
    sites: Sites,
    others: Vec<Node>,
    /// Where these take streams, if they do.
    ports: [Port; 2],
}

impl Nodes {
    /// They share this database. `standalone`: they have streams of their own.
    async fn start(url: &str, standalone: bool) -> Result<Self> {
        let world = if standalone { World::builder().standalone() } else { World::builder() }.start().await?;
        // After SASL EXTERNAL, Prosody lets new messages overtake those that have waited for the stream.
        let dialback = |config: Config| config.replace("s2s: {}", "s2s: {mechanisms: [Dialback]}");
        let config = |site| Node::config(&world, site).map(|config| if standalone { dialback(config) } else { config });
        let shared = |node: &str| {
            let config = config(Site::Wonderland)?.with("more.yaml", MORE_ROOMS.to_owned());
            anyhow::Ok(config.sharing(url, node, "1s"))
        };
        let first = shared(NODES[0])?.start().await?;
        let (ports, mut others) = ([Port::draw()?, Port::draw()?], Vec::new());
        for (node, port) in NODES[1..].iter().zip(&ports) {
            others.push(shared(node)?.at_port(port).start().await?);
        }
        if let Some(first) = world.rooms(Site::Wonderland) {
            let all = [first.port(), ports[0].number(), ports[1].number()];
            for site in Site::BOTH {
                world.dns(site).srv_of("xmpp-server", Site::Wonderland.rooms(), &all).await?;
            }
        }
        let denmark = config(Site::Denmark)?.start().await?;
        Ok(Self { sites: Sites { nodes: vec![first, denmark], world }, others, ports })
    }

    fn all(&mut self) -> Vec<&mut Node> {
        self.sites.nodes[..1].iter_mut().chain(&mut self.others).collect()
    }

    /// The one that decides for a room; for the federated one without a name.
    async fn owner(&mut self, room: Option<&str>) -> Result<usize> {
        let room = room.unwrap_or(self.sites.node(Site::Wonderland).room());
        let end = Instant::now() + SOON;
        while Instant::now() < end {
            for (at, node) in self.all().into_iter().enumerate() {
                if node.owns(room).await {
                    return Ok(at);
                }
            }
            sleep(Duration::from_millis(5)).await;
        }
        bail!("nobody decides for {room}\n{}", self.report())
    }

    /// Waits until each has its room of [`ROOMS`].
    async fn spread(&mut self) -> Result<()> {
        let end = Instant::now() + SOON;
        for (at, (room, _)) in ROOMS.iter().enumerate() {
            while self.owner(*room).await? != at {
                ensure!(Instant::now() < end, "node {at} does not get {room:?}\n{}", self.report());
                sleep(Duration::from_millis(5)).await;
            }
        }
        Ok(())
    }

    fn report(&mut self) -> String {
        self.sites.nodes.iter().chain(&self.others).map(Node::report).collect::<Vec<_>>().join("\n")
    }

    async fn stop(mut self) -> Result<()> {
        for node in &mut self.others {
            node.stop().await?;
        }
        self.sites.stop().await
    }
}

/// `KILLS` says how often (`make soak`). With streams of their own each node is killed in turn, else the one with the link.
fn kills(standalone: bool) {
    let count = std::env::var("KILLS").map_or(6, |kills| kills.parse().expect("KILLS is a number"));
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    run_within(Duration::from_mins(1) + Duration::from_secs(15) * count, async {
        let postgres = spawn_blocking(|| Server::start(Durability::Disk)).await??;
        let url = postgres.database_url()?;
        let mut nodes = Nodes::start(&url, standalone).await?;
        let rooms = if standalone { &ROOMS[..] } else { &[(None, 0..PEOPLE)] };
        let mut crowds = if standalone {
            three_rooms::crowds(&nodes.sites).await?
        } else {
            vec![Crowd::joins(&nodes.sites, PEOPLE, EVERY).await?]
        };
        let mut quits = [const { Vec::new() }; 3];
        let (mut at_the_room, mut silent, mut at_the_user) = (Vec::new(), Vec::new(), Vec::new());

        for kill in 0..count {
            let at = kill as usize % rooms.len();
            let room = rooms[at].0;
            if standalone {
                talk(&mut crowds, nodes.spread()).await?;
            }
            // Somebody goes offline while nobody answers for him.
            let name = format!("q{kill:02}");
            let quitter = crowds[at].another(&nodes.sites, Site::Wonderland, &name).await?;
            crowds[at].sees(&name).await.with_context(|| nodes.report())?;
            talk(&mut crowds, sleep(UP + LATER * kill)).await;
            let victim = talk(&mut crowds, nodes.owner(room)).await?;
            ensure!(!standalone || victim == at, "node {at} has lost its room\n{}", nodes.report());
            let killed = Instant::now();
            nodes.all()[victim].kill9().await?;
            talk(&mut crowds, quitter.quit(kill % 2 == 0)).await?;
            talk(&mut crowds, nodes.owner(room)).await.with_context(|| format!("after kill {kill}"))?;
            at_the_room.push(killed.elapsed());
            quits[at].push(Quit { name, back: Instant::now() });
            let again = try_join_all(crowds.iter_mut().map(|crowd| crowd.speaks_again(None))).await;
            again.with_context(|| format!("after kill {kill}\n{}", nodes.report()))?;
            at_the_user.push(killed.elapsed());
            silent.extend(crowds[at].people.iter().map(|person| person.silence(killed)).max());
            talk(&mut crowds, nodes.all().remove(victim).start_again()).await?;
        }
        three_rooms::check(&nodes.sites, &crowds, &quits).await.with_context(|| nodes.report())?;
        warren_testkit::figure!(
            "{count} kills, {}; until a node decides for the room: {}",
            if standalone { "streams of their own" } else { "a component" },
            spread(&mut at_the_room)
        );
        warren_testkit::figure!("somebody in the room has read nothing for: {}", spread(&mut silent));
        warren_testkit::figure!("until everybody has spoken and heard it: {}", spread(&mut at_the_user));
        let longest = at_the_room.last().copied().context("KILLS is 0")?;
        ensure!(longest <= LONGEST, "nobody decided for the room for {longest:.1?}\n{}", nodes.report());
        let median = at_the_room[at_the_room.len() / 2].max(silent[silent.len() / 2]);
        ensure!(!standalone || median <= MEDIAN, "half of the times it took {median:.1?} and more\n{}", nodes.report());
        nodes.stop().await
    });
}

/// Strangers keep connections to them and say nothing, and somebody is invited whose server answers nothing.
#[test]
fn nodes_with_streams_of_their_own_restart_one_after_the_other() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    run_within(Duration::from_mins(2), async {
        let postgres = spawn_blocking(|| Server::start(Durability::Disk)).await??;
        let mut nodes = Nodes::start(&postgres.database_url()?, true).await?;
        let first = nodes.sites.world.rooms(Site::Wonderland).context("the rooms are a server")?;
        let all = [first, nodes.ports[0].addr(), nodes.ports[1].addr()];
        let (mut crowds, mut quits) = (three_rooms::crowds(&nodes.sites).await?, [const { Vec::new() }; 3]);
        // One after the other they are tried for longer than all restarts take.
        let holes = try_join_all((0..4).map(|_| BlackHole::dig())).await?;
        let holes: Vec<u16> = holes.iter().map(BlackHole::number).collect();
        for (at, (room, _)) in ROOMS.iter().enumerate() {
            talk(&mut crowds, nodes.spread()).await?;
            let room = room.unwrap_or(nodes.sites.nodes[0].room());
            let name = format!("q{at:02}");
            let quitter = crowds[at].another(&nodes.sites, Site::Wonderland, &name).await?;
            crowds[at].sees(&name).await?;
            let _silent = TcpStream::connect(all[at]).await?;
            let nowhere = format!("nowhere{at}.lit");
            nodes.sites.world.dns(Site::Wonderland).srv_of("xmpp-server", &nowhere, &holes).await?;
            let invite = format!("<invite to='somebody@{nowhere}'/>");
            let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invite}</x>");
            crowds[at].people[0].send(format!("<message to='{room}'>{x}</message>"));
            talk(&mut crowds, sleep(UP)).await;
            let stopped = Instant::now();
            talk(&mut crowds, try_join(nodes.all()[at].stop(), quitter.quit(true))).await?;
            let took = stopped.elapsed();
            quits[at].push(Quit { name, back: Instant::now() });
            warren_testkit::figure!("node {at} ended in {took:.1?}");
            ensure!(took < END, "node {at} waited for what never came: {took:.1?}\n{}", nodes.report());
            try_join_all(crowds.iter_mut().map(|crowd| crowd.speaks_again(None)))
                .await
                .with_context(|| nodes.report())?;
            talk(&mut crowds, nodes.all().remove(at).start_again()).await?;
        }
        three_rooms::check(&nodes.sites, &crowds, &quits).await.with_context(|| nodes.report())?;
        nodes.stop().await
    });
}
