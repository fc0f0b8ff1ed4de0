//! A site of two nodes on one PostgreSQL, behind a real Prosody, federated with one on ejabberd. Each node is on a host
//! of its own, and five times the host of the one that serves vanishes while ten people talk: its cable is pulled, so
//! neither Prosody nor PostgreSQL nor the other node hears a word of an end. Or three nodes are a server of their own, and a host
//! that is left takes over the address at which other servers reach them.

use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use warren_faults::account::{Quit, account};
use warren_faults::three_rooms::{self, MORE_ROOMS, NODES, ROOMS, talk};
use warren_faults::{Crowd, SOON, Sites, run, spread};
use warren_test_netns::{Host, Lan};
use warren_test_postgres::{Durability, Server};
use warren_testkit::node::Node;
use warren_testkit::peers::{Dns, Site, World};

/// How often a host vanishes.
const TIMES: u32 = 5;
/// The same when the other one takes over its address.
const TAKEN_OVER: u32 = 3;
/// Ten people, each with ten messages a second.
const PEOPLE: usize = 5;
const EVERY: Duration = Duration::from_millis(10);
/// From the moment that all is well until the cable is pulled; each time a little later.
const UP: Duration = Duration::from_millis(600);
const LATER: Duration = Duration::from_millis(137);
/// From the moment that everybody speaks again until the cable is back; each time that much later, so that some of
/// the connections of the lost host have been given up by then, and some not.
const AWAY: Duration = Duration::from_millis(1500);
/// A node that is not heard of for so long is taken over.
const TTL: Duration = Duration::from_secs(1);
/// Until the other one has taken over and has the link, beyond that.
const LOADED: Duration = Duration::from_secs(2);

/// One test at a time, as each measures.
static ALONE: Mutex<()> = Mutex::new(());

/// What Prosody says when it has a component.
const AUTHENTICATED: &str = "External component successfully authenticated";

#[test]
fn the_host_of_the_node_that_serves_vanishes() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    run(async {
        let (lan, _postgres, url) = lan_with_database().await?;
        let at = lan.addr();
        let world = World::builder().prosody(move |config| config.components_at(at)).start().await?;
        let prosody = SocketAddr::from((at, world.prosody.component().port()));
        // All that is particular to nodes which share a site is here.
        let node = |node: &str, host: &Host| {
            let config = Node::config(&world, Site::Wonderland)?;
            anyhow::Ok(config.through(prosody).sharing(&url, node, "1s").on(host))
        };
        let first = node("first", &lan.host()?)?.start().await?;
        let mut other = node("second", &lan.host()?)?.start().await?;
        let denmark = Node::start(&world, Site::Denmark).await?;
        let mut sites = Sites { nodes: vec![first, denmark], world };
        let mut crowd = Crowd::joins(&sites, PEOPLE, EVERY).await?;
        let (mut at_the_room, mut at_the_user, mut until_it_ended) = (Vec::new(), Vec::new(), Vec::new());

        for time in 0..TIMES {
            crowd.talks(sleep(UP + LATER * time)).await;
            let (lost, gone) = unplug(&mut sites, &mut other)?;
            crowd.talks(until("has the link", sites.node(Site::Wonderland), Node::has_link)).await?;
            at_the_room.push(gone.elapsed());
            let again = crowd.speaks_again(Some(Site::Wonderland)).await;
            again.with_context(|| format!("the other one: {}\n{}", other.report(), sites.report()))?;
            at_the_user.push(gone.elapsed());
            ensure!(other.child().is_alive(), "a node that hears nothing has ended:\n{}", other.report());

            crowd.talks(sleep(AWAY * time)).await;
            let authenticated = authentications(&sites)?;
            ensure!(authenticated == time as usize + 2, "{authenticated} links, and {time} hosts had vanished before");
            lost.plug()?;
            let back = Instant::now();
            let status = crowd.talks(other.child().wait(SOON)).await?;
            until_it_ended.push(back.elapsed());
            sleep(Duration::from_millis(100)).await; // lets the last output arrive
            let last = other.report();
            ensure!(status.code() == Some(1), "the lost node ended with {status}\n{last}");
            ensure!(last.contains("another node has taken over"), "it does not say why it ended\n{last}");
            crowd.talks(other.start_again()).await?;
            let after = authentications(&sites)?;
            ensure!(after == authenticated, "the lost node has taken the link back:\n{last}");
            ensure!(sites.node(Site::Wonderland).serves().await, "the new one does not serve:\n{}", sites.report());
        }
        // Nobody has left or came, nobody had to join again, and what was reflected is in both logs once.
        account(&sites, &crowd, &[]).await?;
        warren_testkit::figure!(
            "{TIMES} hosts vanished; until a node has the link again: {}",
            spread(&mut at_the_room)
        );
        warren_testkit::figure!("until everybody at the site has spoken and heard it: {}", spread(&mut at_the_user));
        warren_testkit::figure!("until a node that is back has ended: {}", spread(&mut until_it_ended));
        let longest = at_the_room.last().copied().unwrap_or_default();
        ensure!(longest <= TTL + LOADED, "nobody served for {longest:.1?}");
        other.stop().await?;
        sites.stop().await
    });
}

/// Servers go on writing to connections of which the host that has their address now knows nothing.
#[test]
fn the_other_host_takes_over_the_address_of_the_one_that_vanished() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    run(async {
        let (lan, _postgres, url) = lan_with_database().await?;
        let at = lan.addr();
        let world = World::builder()
            .standalone_at(Site::Wonderland)
            .prosody(move |config| config.global(&format!("s2s_interfaces = {{ \"127.0.0.1\", \"{at}\" }}")))
            .ejabberd(move |config| config.s2s_at(at));
        let world = world.start().await?;
        let address = lan.spare();
        let port = world.rooms(Site::Wonderland).context("its rooms are a server")?.port();
        let rooms = Site::Wonderland.rooms();
        world.dns(Site::Wonderland).address("rooms.lit", address).await?;
        world.dns(Site::Wonderland).srv_to("xmpp-server", rooms, "rooms.lit", &[port]).await?;
        world.dns(Site::Denmark).srv_to("xmpp-server", rooms, &address.to_string(), &[port]).await?;
        let dns = Dns::start_at(at).await?;
        dns.address("servers.lit", at).await?;
        for (site, domain) in [
            (Site::Wonderland, Site::Wonderland.domain()),
            (Site::Denmark, Site::Denmark.domain()),
            (Site::Denmark, Site::Denmark.rooms()),
        ] {
            dns.srv_to("xmpp-server", domain, "servers.lit", &[world.s2s(site).port()]).await?;
        }
        let node = |node: &str, host: &Host| {
            // After SASL EXTERNAL, Prosody lets new messages overtake those that have waited for the stream.
            let config = Node::config(&world, Site::Wonderland)?.replace("s2s: {}", "s2s: {mechanisms: [Dialback]}");
            anyhow::Ok(
                config.with("more.yaml", MORE_ROOMS.to_owned()).asking(dns.addr()).sharing(&url, node, "1s").on(host),
            )
        };
        let (host, left) = (lan.host()?, lan.host()?);
        host.take(address)?;
        let first = node(NODES[2], &host)?.start().await?;
        let mut other = node(NODES[1], &left)?.start().await?;
        let mut third = node(NODES[0], &lan.host()?)?.start().await?;
        let denmark = Node::start(&world, Site::Denmark).await?;
        let mut sites = Sites { nodes: vec![first, denmark], world };
        let (mut crowds, mut quits) = (three_rooms::crowds(&sites).await?, [const { Vec::new() }; 3]);
        let (mut at_the_room, mut at_the_user) = (Vec::new(), Vec::new());

        for time in 0..TAKEN_OVER {
            // Two hosts have the address in turn.
            let at = 2 - time as usize % 2;
            let room = ROOMS[at].0.unwrap_or(third.room());
            talk(&mut crowds, until("gets its room", &sites.nodes[0], async |node| node.owns(room).await)).await?;
            let name = format!("q{time:02}");
            let quitter = crowds[at].another(&sites, Site::Wonderland, &name).await?;
            crowds[at].sees(&name).await?;
            talk(&mut crowds, sleep(3 * UP + LATER * time)).await;
            let (lost, gone) = unplug(&mut sites, &mut other)?;
            let left = sites.node(Site::Wonderland);
            // His leave is written to the host that is gone.
            talk(&mut crowds, quitter.quit(false)).await?;
            talk(&mut crowds, sleep(TTL)).await;
            left.host().context("it has a host")?.take(address)?;
            let taken_over = async |left: &Node| left.owns(room).await || third.owns(room).await;
            talk(&mut crowds, until("decides for the room", left, taken_over)).await?;
            quits[at].push(Quit { name, back: Instant::now() });
            at_the_room.push(gone.elapsed());
            let again = try_join_all(crowds.iter_mut().map(|crowd| crowd.speaks_again(None))).await;
            again.with_context(|| format!("the other one: {}\n{}", other.report(), sites.report()))?;
            at_the_user.push(gone.elapsed());

            lost.give_up(address)?;
            lost.plug()?;
            let status = talk(&mut crowds, other.child().wait(SOON)).await?;
            ensure!(status.code() == Some(1), "the lost node ended with {status}\n{}", other.report());
            talk(&mut crowds, other.start_again()).await?;
        }
        three_rooms::check(&sites, &crowds, &quits).await?;
        warren_testkit::figure!(
            "{TAKEN_OVER} hosts vanished, and another one took their address; until a node decides for the room: {}",
            spread(&mut at_the_room)
        );
        warren_testkit::figure!("until everybody has spoken and heard it: {}", spread(&mut at_the_user));
        let longest = at_the_room.last().copied().unwrap_or_default();
        ensure!(longest <= TTL + LOADED, "nobody decided for the room for {longest:.1?}");
        third.stop().await?;
        other.stop().await?;
        sites.stop().await
    });
}

/// Hosts of their own, and a database that they reach.
async fn lan_with_database() -> Result<(Lan, Server, String)> {
    let lan = Lan::new()?;
    let at = lan.addr();
    let postgres = spawn_blocking(move || Server::start_also_at(Durability::Disk, at)).await??;
    let url = postgres.seen_at(at, &postgres.database_url()?);
    Ok((lan, postgres, url))
}

/// Pulls the cable of the node that serves. The other one is to take over; the lost one, to come back and stand by.
fn unplug(sites: &mut Sites, other: &mut Node) -> Result<(Host, Instant)> {
    let lost = sites.node(Site::Wonderland).host().context("it has a host")?.clone();
    let gone = Instant::now();
    lost.unplug()?;
    std::mem::swap(sites.node_mut(Site::Wonderland), other);
    Ok((lost, gone))
}

async fn until(what: &str, node: &Node, wanted: impl AsyncFn(&Node) -> bool) -> Result<()> {
    let end = Instant::now() + SOON;
    while !wanted(node).await {
        ensure!(Instant::now() < end, "the node that is left never {what}\n{}", node.report());
        sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// How often a node has got the link.
fn authentications(sites: &Sites) -> Result<usize> {
    let log = std::fs::read_to_string(sites.world.prosody.log())?;
    Ok(log.lines().filter(|line| line.contains(AUTHENTICATED)).count())
}
