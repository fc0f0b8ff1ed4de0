//! A load generator for multi-node tests: a mock XMPP server with two occupants in each of many rooms.
//!
//! Alice sends numbered messages continuously. Every delivery is recorded, so that a test can compare the deliveries
//! with the sent messages and the room logs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream;
use minidom::Element;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval, sleep};
use warren_test_postgres::{Durability, Server};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{ALICE, BOB, ComponentSite, HANDOVER_TTL, NodeProcess, SECRET, TIMEOUT, get, groupchat, run};

/// The total number of shards (groups of rooms) that the nodes divide among themselves.
const SHARDS: usize = 4096;

/// The address of a room.
pub fn room(n: usize) -> String {
    format!("r{n}@rooms.wonderland.lit")
}

/// The messages sent to one room, and their deliveries.
#[derive(Debug, Default)]
pub struct RoomTraffic {
    /// The number of messages sent.
    pub sent: usize,
    /// The time and message number of each delivery to Alice, including duplicates.
    pub received: Vec<(Instant, usize)>,
    /// The number of deliveries to Bob.
    pub received_by_bob: usize,
}

/// Everything that the mock server has observed.
#[derive(Debug, Default)]
pub struct Observations {
    /// Indexed by room number.
    pub rooms: Vec<RoomTraffic>,
    /// Presences received after the initial joins. No occupant joins or leaves later, so this must stay empty.
    pub presences: Vec<String>,
    /// Error stanzas, and messages to unexpected recipients.
    pub errors: Vec<String>,
    /// One entry for each time that a node reconnected: the time at which the old component connection ended, and the
    /// time at which the next was established.
    pub reconnects: Vec<(Instant, Instant)>,
}

impl Observations {
    /// Records a stanza that the node sent to a user.
    fn observe(&mut self, stanza: &Element) {
        if stanza.attr("type") == Some("error") {
            self.errors.push(String::from(stanza));
        } else if stanza.name() == "presence" {
            self.presences.push(String::from(stanza));
        } else if stanza.name() == "message" {
            let number = stanza.attr("id").and_then(|id| id.split_once('-'));
            let Some((room, n)) = number.and_then(|(room, n)| Some((room.parse::<usize>().ok()?, n.parse().ok()?)))
            else {
                return;
            };
            match stanza.attr("to") {
                Some(ALICE) => self.rooms[room].received.push((Instant::now(), n)),
                Some(BOB) => self.rooms[room].received_by_bob += 1,
                other => self.errors.push(format!("a message to {other:?}: {}", String::from(stanza))),
            }
        }
    }

    /// Lists the messages that Alice or Bob has not received. `sent` is the expected message count of each room.
    fn missing(&self, sent: &[usize]) -> Vec<String> {
        let mut missing = Vec::new();
        for (n, (room, sent)) in self.rooms.iter().zip(sent).enumerate() {
            let received: BTreeSet<usize> = room.received.iter().map(|(_, n)| *n).collect();
            missing
                .extend((0..*sent).filter(|number| !received.contains(number)).map(|number| format!("{n}-{number}")));
            if room.received_by_bob < *sent {
                missing.push(format!("{} of room {n} by Bob", sent - room.received_by_bob));
            }
        }
        missing
    }
}

/// The rate at which Alice sends messages.
#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// No messages.
    Silent,
    /// One message per interval, to the rooms in round-robin order.
    Every(Duration),
}

/// A PostgreSQL store for several nodes, and the mock XMPP server that they connect to.
pub struct Crowd {
    site: ComponentSite,
    url: String,
    observations: Arc<Mutex<Observations>>,
    pace: Arc<Mutex<Pace>>,
    server: JoinHandle<()>,
    _postgres: Server,
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Crowd {
    /// Starts the store, the mock server and a node named `first`, and joins Alice and Bob to each room. The nodes
    /// have the lease [`HANDOVER_TTL`].
    pub async fn start(rooms: usize, first: &str) -> (Self, NodeProcess) {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap();
        let postgres = postgres.unwrap_or_else(|error| panic!("{error:#}"));
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        site.declare_rooms(rooms, "");
        let url = postgres.database_url().unwrap();
        let first = site.member(&url, first, HANDOVER_TTL).spawn();
        let mut link = acceptor.accept(TIMEOUT).await.unwrap();
        for (user, nick) in [(ALICE, "Alice"), (BOB, "Bob")] {
            for n in 0..rooms {
                let occupant_jid = format!("{}/{nick}", room(n));
                let join = format!(
                    "<presence from='{user}' to='{occupant_jid}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
                );
                link.send(join).await.unwrap();
            }
            for n in 0..rooms {
                let subject = |s: &Element| {
                    s.attr("to") == Some(user)
                        && s.attr("from").is_some_and(|from| from.starts_with(&room(n)))
                        && s.children().any(|child| child.name() == "subject")
                };
                link.expect(&format!("subject of {}", room(n)), TIMEOUT, subject).await.unwrap();
            }
        }
        // Discard the remaining stanzas caused by Bob's joins.
        link.inbox().collect(Duration::from_millis(500)).await;
        let observations =
            Observations { rooms: (0..rooms).map(|_| RoomTraffic::default()).collect(), ..Observations::default() };
        let (observations, pace) = (Arc::new(Mutex::new(observations)), Arc::new(Mutex::new(Pace::Silent)));
        let server = tokio::spawn(run_server(acceptor, link, observations.clone(), pace.clone()));
        (Self { site, url, observations, pace, server, _postgres: postgres }, first)
    }

    /// Starts another node.
    pub fn serve(&self, name: &str) -> NodeProcess {
        self.site.member(&self.url, name, HANDOVER_TTL).spawn()
    }

    /// Changes the message rate.
    pub fn set_pace(&self, pace: Pace) {
        *self.pace.lock().unwrap() = pace;
    }

    /// Locks the observations made so far.
    pub fn observations(&self) -> std::sync::MutexGuard<'_, Observations> {
        self.observations.lock().unwrap()
    }

    /// Stops sending and waits until every message is delivered. Panics on timeout.
    pub async fn stop_and_drain(&self) {
        self.set_pace(Pace::Silent);
        self.wait_for_delivery().await;
    }

    /// Waits until every message sent so far is delivered.
    pub async fn wait_for_delivery(&self) {
        let deadline = Instant::now() + TIMEOUT;
        let sent: Vec<usize> = self.observations().rooms.iter().map(|room| room.sent).collect();
        loop {
            let missing = self.observations().missing(&sent);
            if missing.is_empty() {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "never delivered: {missing:?}; errors: {:?}",
                self.observations().errors
            );
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until all `nodes` are ready and one of them hosts all rooms (owns every shard). Returns that node's index.
    pub async fn wait_for_owner(&self, nodes: &[NodeProcess]) -> usize {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (mut owned, mut ready) = (Vec::new(), true);
            for node in nodes {
                owned.push(owned_shards(node).await);
                ready &= get(node.wait_for_admin().await, "/ready").await.0 == 200;
            }
            if let Some(owner) = owned.iter().position(|owned| *owned == SHARDS)
                && ready
                && owned.iter().sum::<usize>() == SHARDS
            {
                return owner;
            }
            let logs = || nodes.iter().map(NodeProcess::log).collect::<Vec<_>>().join("\n---\n");
            assert!(Instant::now() < deadline, "no single owner, or a node is not ready: {owned:?}\n{}", logs());
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Reads the stored log of room `n`, and returns the sequence numbers of Alice's messages in log order.
    pub async fn log(&self, n: usize) -> Vec<usize> {
        let output = run(&["log", &room(n), "--store", &self.url, "--format", "json"], self.site.dir.path()).await;
        assert_eq!(output.code, 0, "{}", output.err);
        let entries = output.out.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let ids = entries.filter(|entry| entry["kind"] == "message").map(|entry| {
            let id = entry["client_id"].as_str().unwrap_or_else(|| panic!("{entry}"));
            let (room, number) = id.split_once('-').unwrap();
            assert_eq!(room.parse::<usize>().unwrap(), n, "a message of another room: {entry}");
            number.parse().unwrap()
        });
        ids.collect()
    }

    /// The logs of all rooms.
    pub async fn logs(&self) -> Vec<Vec<usize>> {
        let rooms = self.observations().rooms.len();
        stream::iter(0..rooms).map(|n| self.log(n)).buffered(4).collect().await
    }

    /// Asserts that no occupant joined or left, that no error was sent, and that each message is in its room's log
    /// exactly once. Also asserts that Alice received every message in order, ignoring duplicates.
    pub async fn check(&self) {
        let logs = self.logs().await;
        let record = self.observations();
        assert_eq!(record.presences, [""; 0], "unexpected joins or leaves");
        assert_eq!(record.errors, [""; 0], "unexpected errors");
        for (n, (room, log)) in record.rooms.iter().zip(&logs).enumerate() {
            let sent: Vec<usize> = (0..room.sent).collect();
            assert_eq!(*log, sent, "room {n}: the log must hold each message once, in order");
            let mut first = BTreeMap::new();
            for (position, number) in room.received.iter().map(|(_, number)| *number).enumerate() {
                first.entry(number).or_insert(position);
            }
            assert!(first.values().is_sorted(), "room {n} delivered messages out of order: {:?}", room.received);
            assert_eq!(first.len(), room.sent, "room {n}: some messages were not delivered");
        }
    }
}

/// The number of shards that a node owns, according to its metrics.
async fn owned_shards(node: &NodeProcess) -> usize {
    let (_, metrics) = get(node.wait_for_admin().await, "/metrics").await;
    let line = metrics.lines().find_map(|line| line.strip_prefix("warren_shards_owned "));
    line.expect("warren_shards_owned").trim().parse().unwrap()
}

/// Runs the mock server, which accepts one component connection after another and sends Alice's messages over each.
async fn run_server(
    acceptor: Acceptor,
    mut link: Link,
    observations: Arc<Mutex<Observations>>,
    pace: Arc<Mutex<Pace>>,
) {
    let mut next = 0;
    loop {
        let ended = serve_link(&mut link, &observations, &pace, &mut next).await;
        // Close the stream as a real server does. The node keeps reading until it sees this tag.
        link.send("</stream:stream>").await.ok();
        drop(link);
        link = acceptor.accept(TIMEOUT).await.expect("another node connects");
        observations.lock().unwrap().reconnects.push((ended, Instant::now()));
    }
}

/// Records and sends stanzas until the connection ends, and returns the time at which it ended.
async fn serve_link(
    link: &mut Link,
    observations: &Mutex<Observations>,
    pace: &Mutex<Pace>,
    next: &mut usize,
) -> Instant {
    let rooms = observations.lock().unwrap().rooms.len();
    let step = Duration::from_millis(1);
    let mut tick = interval(step);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut due = Instant::now();
    loop {
        tokio::select! {
            stanza = link.recv(Duration::from_hours(1)) => match stanza {
                Ok(Some(stanza)) => observations.lock().unwrap().observe(&stanza),
                _ => return Instant::now(),
            },
            _ = tick.tick() => {
                let now = Instant::now();
                let now_pace = *pace.lock().unwrap();
                let count = match now_pace {
                    Pace::Silent => {
                        due = now;
                        0
                    }
                    Pace::Every(period) => {
                        // After a stall, catch up by at most 20 messages.
                        due = due.max(now.checked_sub(20 * period).unwrap_or(now));
                        let mut count = 0;
                        while due + period <= now {
                            due += period;
                            count += 1;
                        }
                        count
                    }
                };
                let mut xml = String::new();
                for _ in 0..count {
                    let n = *next % rooms;
                    *next += 1;
                    let number = {
                        let room = &mut observations.lock().unwrap().rooms[n];
                        room.sent += 1;
                        room.sent - 1
                    };
                    xml.push_str(&groupchat(ALICE, &room(n), &format!("{n}-{number}"), "tea"));
                }
                if !xml.is_empty() && link.send(xml).await.is_err() {
                    return Instant::now();
                }
            }
        }
    }
}
