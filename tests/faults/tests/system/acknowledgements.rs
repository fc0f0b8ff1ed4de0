//! What a node has acknowledged to a direct client (XEP-0198) is stored or refused, whatever happens to the node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, interval, sleep, timeout};
use warren_faults::three_rooms::{LOCAL_ROOM_MANIFESTS, NODES, ROOMS};
use warren_faults::{run, run_within};
use warren_test_postgres::{Durability, FaultProxy, Server};
use warren_testkit::direct::{Connector, DirectClient, DirectConfig, DirectNode, PASSWORD, ROOM, read_archive};
use warren_testkit::figure;
use warren_testkit::peers::xml::{body_of, error_of};

const SM: &str = "urn:xmpp:sm:3";
const USERS: usize = 30;
const TIMEOUT: Duration = Duration::from_mins(1);
const MESSAGE_INTERVAL: Duration = Duration::from_millis(500);

/// What one user knows about its messages.
#[derive(Default)]
struct Ledger {
    unacknowledged: VecDeque<String>,
    acknowledged: BTreeSet<String>,
    refused: BTreeSet<String>,
    connections: usize,
    last_reflection: Option<Instant>,
}

fn room_of(user: usize) -> &'static str {
    ROOMS[user % ROOMS.len()].0.unwrap_or(ROOM)
}

/// Writes messages and resends the unacknowledged ones after a reconnect. It never gives up a silent connection, so the
/// node has to close it.
async fn write_forever(user: usize, nodes: Vec<Connector>, ledger: Arc<Mutex<Ledger>>, writing: watch::Receiver<bool>) {
    let mut written = 0;
    for attempt in user / ROOMS.len()..usize::MAX {
        let Ok(Ok(client)) = timeout(Duration::from_secs(5), enter(user, &nodes[attempt % nodes.len()])).await else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        ledger.lock().expect("no user has panicked").connections += 1;
        drop(write(client, user, &mut written, &ledger, &writing).await);
    }
}

async fn enter(user: usize, node: &Connector) -> Result<DirectClient> {
    let name = format!("user{user}");
    let mut client = node.login(&name, PASSWORD).await?;
    client.join(room_of(user), &name).await?;
    client.enable_resumption().await?;
    Ok(client)
}

async fn write(
    mut client: DirectClient,
    user: usize,
    written: &mut usize,
    ledger: &Mutex<Ledger>,
    writing: &watch::Receiver<bool>,
) -> Result<()> {
    let message = |id: &str| {
        let content = format!("<body>{id}</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>");
        format!("<message to='{}' type='groupchat' id='{id}'>{content}</message><r xmlns='{SM}'/>", room_of(user))
    };
    let resent: String =
        ledger.lock().expect("no user has panicked").unacknowledged.iter().map(|id| message(id)).collect();
    client.send(&resent).await?;
    let (mut ticks, mut handled, prefix) = (interval(MESSAGE_INTERVAL), 0, format!("user{user}-"));
    loop {
        tokio::select! {
            element = client.recv(Duration::from_hours(1)) => {
                let element = element?.context("the connection has ended")?;
                if element.is("r", SM) {
                    drop(client.send(&format!("<a xmlns='{SM}' h='{}'/>", client.received_stanzas())).await);
                }
                let mut ledger = ledger.lock().expect("no user has panicked");
                if element.is("a", SM) {
                    let h: usize = element.attr("h").and_then(|h| h.parse().ok()).expect("a count");
                    let covered: Vec<_> = ledger.unacknowledged.drain(..h - std::mem::replace(&mut handled, h)).collect();
                    ledger.acknowledged.extend(covered);
                } else if error_of(&element).is_some() {
                    ledger.refused.extend(element.attr("id").map(str::to_owned));
                } else if body_of(&element).is_some_and(|body| body.starts_with(&prefix)) {
                    ledger.last_reflection = Some(Instant::now());
                }
            }
            _ = ticks.tick() => if *writing.borrow() {
                *written += 1;
                let id = format!("{prefix}{written}");
                ledger.lock().expect("no user has panicked").unacknowledged.push_back(id.clone());
                // After a failed write, the acknowledgements that have already arrived must still be read.
                drop(client.send(&message(&id)).await);
            },
        }
    }
}

async fn wait_for(what: &str, ledgers: &[Arc<Mutex<Ledger>>], condition: impl Fn(&Ledger) -> bool) -> Result<()> {
    let until = Instant::now() + TIMEOUT;
    for (user, ledger) in ledgers.iter().enumerate() {
        while !condition(&ledger.lock().expect("no user has panicked")) {
            ensure!(Instant::now() < until, "user{user} {what}");
            sleep(Duration::from_millis(20)).await;
        }
    }
    Ok(())
}

async fn wait_until_all_talk(ledgers: &[Arc<Mutex<Ledger>>]) -> Result<()> {
    // A reflection that is already on its way proves nothing.
    let since = Instant::now() + Duration::from_secs(1);
    wait_for("gets no reflection", ledgers, |ledger| ledger.last_reflection.is_some_and(|at| at > since)).await
}

/// Waits for the exit of a node that the others have taken over, and starts it again.
async fn restart(node: &mut DirectNode) -> Result<()> {
    node.child().wait(TIMEOUT).await?;
    node.start_again().await
}

#[test]
fn no_acknowledged_message_is_lost_or_doubled_by_a_pause_a_database_cut_or_a_stop() {
    run_within(Duration::from_mins(6), async {
        let postgres = spawn_blocking(|| Server::start(Durability::Disk)).await??;
        let url = postgres.database_url()?;
        let accounts = (0..USERS).map(|user| format!("user{user}")).collect();
        let config = DirectConfig { accounts, manifests: LOCAL_ROOM_MANIFESTS.to_owned(), ..DirectConfig::default() };
        let (mut nodes, mut proxies) = (Vec::new(), Vec::new());
        for name in NODES {
            let proxy = FaultProxy::start(postgres.addr())?;
            let url = url.replace(&format!(":{}/", postgres.addr().port()), &format!(":{}/", proxy.port()));
            nodes.push(config.clone().shared_store(&url, name, "6s").start().await?);
            proxies.push(proxy);
        }
        let result = fail_nodes(&mut nodes, &proxies).await;
        result.with_context(|| nodes.iter_mut().map(|node| node.child().report()).collect::<Vec<_>>().join("\n"))
    });
}

async fn fail_nodes(nodes: &mut [DirectNode], proxies: &[FaultProxy]) -> Result<()> {
    let connectors: Vec<_> = nodes.iter().map(DirectNode::connector).collect::<Result<_>>()?;
    let ledgers: Vec<Arc<Mutex<Ledger>>> = (0..USERS).map(|_| Arc::default()).collect();
    let (writing, mut users) = (watch::Sender::new(true), JoinSet::new());
    for (user, ledger) in ledgers.iter().enumerate() {
        users.spawn(write_forever(user, connectors.clone(), ledger.clone(), writing.subscribe()));
    }
    let connections =
        || ledgers.iter().map(|ledger| ledger.lock().expect("no user has panicked").connections).sum::<usize>();
    wait_until_all_talk(&ledgers).await?;

    let before = connections();
    for proxy in proxies {
        proxy.set_cut(true);
    }
    sleep(Duration::from_secs(10)).await;
    for node in nodes.iter() {
        ensure!(node.get("/ready").await?.0 == 200, "a node is unready although the database is down for all");
    }
    for proxy in proxies {
        proxy.set_cut(false);
    }
    wait_until_all_talk(&ledgers).await?;
    ensure!(connections() == before, "users were disconnected although the database was down for all");

    nodes[0].child().signal("STOP")?;
    sleep(Duration::from_secs(10)).await;
    nodes[0].child().signal("CONT")?;
    restart(&mut nodes[0]).await?;
    wait_until_all_talk(&ledgers).await?;

    let (before, cut_at) = (connections(), Instant::now());
    proxies[1].set_cut(true);
    wait_until_all_talk(&ledgers).await?;
    let outage = cut_at.elapsed();
    figure!("a node is cut off from the database: its {} users talk again after {outage:.1?}", connections() - before);
    ensure!(connections() > before && outage < Duration::from_secs(20), "users were silent for {outage:?}");
    let (status, reasons) = nodes[1].get("/ready").await?;
    ensure!(status == 503 && reasons.contains("cut off"), "the node that is cut off responds {status} {reasons}");
    sleep(Duration::from_secs(20).saturating_sub(outage)).await;
    proxies[1].set_cut(false);
    restart(&mut nodes[1]).await?;
    wait_until_all_talk(&ledgers).await?;

    nodes[2].stop().await?;
    wait_until_all_talk(&ledgers).await?;
    writing.send_replace(false);
    wait_for("has unacknowledged messages", &ledgers, |ledger| ledger.unacknowledged.is_empty()).await?;

    let (mut reader, mut stored) = (nodes[0].login("user0").await?, BTreeMap::<String, usize>::new());
    for room in (0..ROOMS.len()).map(room_of) {
        for (_, body) in read_archive(&mut reader, room, None, &mut Vec::new()).await? {
            *stored.entry(body).or_default() += 1;
        }
    }
    let doubled: Vec<_> = stored.iter().filter(|(_, copies)| **copies > 1).collect();
    ensure!(doubled.is_empty(), "stored more than once: {doubled:?}");
    let mut refused = 0;
    for ledger in &ledgers {
        let ledger = ledger.lock().expect("no user has panicked");
        let lost: Vec<_> =
            ledger.acknowledged.difference(&ledger.refused).filter(|id| !stored.contains_key(*id)).collect();
        ensure!(lost.is_empty(), "acknowledged but neither stored nor refused: {lost:?}");
        refused += ledger.refused.len();
    }
    figure!("acknowledged messages: {} stored once, {refused} refused, none lost", stored.len());
    Ok(())
}

/// The messages have no `origin-id`, so only the acknowledgement keeps the client from doubling them.
#[test]
fn orderly_stop_acknowledges_exactly_the_messages_that_it_stores() {
    run(async {
        let mut node = DirectConfig::default().start().await?;
        let mut alice = node.login("alice").await?;
        alice.join(ROOM, "alice").await?;
        alice.enable_resumption().await?;
        let line = |n| format!("<message to='{ROOM}' type='groupchat'><body>line {n}</body></message>");
        alice.send(&(0..500).map(line).collect::<String>()).await?;
        alice.expect_body("line 0").await?;

        let (stopped, received) = tokio::join!(node.stop(), alice.collect(TIMEOUT));
        stopped?;
        let acknowledgement =
            received?.into_iter().rfind(|element| element.is("a", SM)).context("no acknowledgement")?;
        let acknowledged: usize = acknowledgement.attr("h").unwrap_or_default().parse()?;
        node.start_again().await?;
        let stored = read_archive(&mut node.login("alice").await?, ROOM, None, &mut Vec::new()).await?.len();
        ensure!(stored == acknowledged, "the node has stored {stored} messages and acknowledged {acknowledged}");
        node.stop().await
    });
}
