//! A fixture for abuse tests: ordinary users chat in their rooms, and an attack on the same node must not affect them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, interval, sleep};
use warren_testkit::{
    node::{Config, Node},
    peers::{Site, World, world::PASSWORD},
};

use crate::{Client, RawStream, Record, STEP_TIMEOUT};

/// The number of rooms, which are named `r0@rooms.wonderland.lit` and so on.
const ROOMS: usize = 2;

const USERS_PER_ROOM: usize = 3;

/// The interval between two messages. The users take turns to send.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(20);

/// How long the users keep chatting after the attack, to include its delayed effects.
const COOLDOWN: Duration = Duration::from_millis(1_500);

/// How long the users chat before the attack. That measures what their chat costs on this machine.
const CALM_TIME: Duration = Duration::from_secs(4);

/// An attack may cost the node as much CPU time as this much of the users' chat.
const MAX_ATTACK_COST: Duration = Duration::from_mins(2);

/// The service `rooms.wonderland.lit`, with Prosody users chatting in some of its rooms.
#[derive(Debug)]
pub struct Bystanders {
    clients: Vec<Client>,
    /// The node. Declared before `world`, so that it is dropped before the servers.
    pub node: Node,
    /// The XMPP servers and the network between them.
    pub world: World,
}

impl Bystanders {
    /// Starts the servers and the node, and joins the users to their rooms. `configure` may edit the manifests.
    ///
    /// # Errors
    /// Fails if a process does not start or a join fails.
    pub async fn start(configure: impl FnOnce(Config) -> Config) -> Result<Self> {
        Self::start_in(World::start().await?, configure).await
    }

    /// Like [`Self::start`], but with servers that the caller has started.
    ///
    /// # Errors
    /// Fails if the node does not start or a join fails.
    pub async fn start_in(world: World, configure: impl FnOnce(Config) -> Config) -> Result<Self> {
        let rooms = (0..ROOMS).map(|n| room_manifest(&format!("r{n}"), "")).collect::<String>();
        // With the example's short timer, the node would mistake a busy Prosody for a failed one, and resend messages.
        let config = Node::config(&world, Site::Wonderland)?.replace("suspectAfter: 4s", "suspectAfter: 35s");
        let node = configure(config.with("calm.yaml", rooms)).start().await?;
        let mut clients = Vec::new();
        for n in 0..ROOMS * USERS_PER_ROOM {
            let name = format!("calm{n}");
            let user = world.user(Site::Wonderland, &name).await?;
            let joined = Client::join(user, Site::Wonderland, &room_of(n), &name).await;
            clients.push(joined.with_context(|| node.report())?);
        }
        Ok(Self { clients, node, world })
    }

    /// Creates an account on `wonderland.lit` and logs it in, without joining a room.
    ///
    /// # Errors
    /// Fails if the server rejects the account or the login.
    pub async fn login_attacker(&self, name: &str) -> Result<RawStream> {
        let jid = self.world.account(Site::Wonderland, name).await?;
        RawStream::login(self.world.c2s(Site::Wonderland), &jid, PASSWORD).await
    }

    /// Runs `attack` while the users chat, and checks that it does not affect them.
    ///
    /// Every groupchat and private message must arrive exactly once. No user may be removed or receive an error, the
    /// component connection must stay up, and the attack may cost the node little CPU time.
    ///
    /// # Errors
    /// Fails if the users are affected, or if `attack` itself fails.
    pub async fn check_unaffected_by(&self, attack: impl Future<Output = Result<()>>) -> Result<()> {
        let mut cost = Ok(Duration::ZERO);
        self.chat_during(async { cost = self.cost_of(attack).await }).await.with_context(|| self.node.report())?;
        let cost = cost?;
        if self.world.node_s2s(Site::Wonderland).is_none() {
            let connects = self.metric("warren_link_connects_total").await?;
            ensure!(connects == 1, "the component connected {connects} times\n{}", self.node.report());
        }
        warren_testkit::figure!("the attack cost the node as much CPU time as {cost:.1?} of chat");
        ensure!(cost <= MAX_ATTACK_COST, "the attack cost the node as much CPU time as {cost:.1?} of chat");
        Ok(())
    }

    /// Runs `attack`, and returns the duration of chat that costs the node as much CPU time.
    async fn cost_of(&self, attack: impl Future<Output = Result<()>>) -> Result<Duration> {
        let read_clocks = || self.node.cpu_time().map(|cpu| (cpu, Instant::now()));
        let (initial_cpu, started_at) = read_clocks()?;
        sleep(CALM_TIME).await;
        let (calm_cpu, attacked_at) = read_clocks()?;
        ensure!(calm_cpu > initial_cpu, "the users' chat cost no measurable CPU time");
        attack.await.context("the attack could not be carried out")?;
        sleep(COOLDOWN).await;
        let (final_cpu, ended_at) = read_clocks()?;
        let ratio = final_cpu.saturating_sub(calm_cpu).div_duration_f64(calm_cpu.saturating_sub(initial_cpu));
        Ok((attacked_at - started_at).mul_f64(ratio).saturating_sub(ended_at - attacked_at))
    }

    /// Returns the value of one of the node's metrics, which may lag by up to a second.
    ///
    /// # Errors
    /// Fails if the node has no such metric.
    pub async fn metric(&self, name: &str) -> Result<u64> {
        self.node.metric(name).await
    }

    /// Sends messages from each user in turn until `task` completes, then verifies every delivery.
    async fn chat_during(&self, task: impl Future<Output = ()>) -> Result<()> {
        let mut sent: Vec<(String, usize)> = Vec::new();
        let mut ticker = interval(MESSAGE_INTERVAL);
        tokio::pin!(task);
        loop {
            tokio::select! {
                () = &mut task => break,
                _ = ticker.tick() => {
                    let (number, sender) = (sent.len(), sent.len() % self.clients.len());
                    let body = format!("calm-{number:05}");
                    // All users send a groupchat message in one round. In the next round, each sends a private message
                    // to another user in the same room.
                    if (number / self.clients.len()).is_multiple_of(2) {
                        self.clients[sender].send_groupchat(&body);
                    } else {
                        let to = format!("{}/{}", room_of(sender), self.clients[neighbour(sender)].name);
                        self.clients[sender].send(format!(
                            "<message type='chat' to='{to}' id='{body}'><body>{body}</body>\
                             <x xmlns='http://jabber.org/protocol/muc#user'/></message>"
                        ));
                    }
                    sent.push((body, sender));
                }
            }
        }
        for (index, client) in self.clients.iter().enumerate() {
            let is_recipient = |(number, (_, sender)): &(usize, &(String, usize))| {
                let private = !(number / self.clients.len()).is_multiple_of(2);
                *sender != index
                    && if private { neighbour(*sender) == index } else { room_of(*sender) == room_of(index) }
            };
            let expected: Vec<_> = sent.iter().enumerate().filter(is_recipient).map(|(_, sent)| sent).collect();
            // Wait for all expected messages, not just the last one sent. A private message can overtake a groupchat
            // message, because only the groupchat message waits for a database commit. A timeout is ignored here,
            // because the loop below reports which message is missing.
            let has_all = |record: &Record| {
                let received: BTreeSet<&str> = record.received.iter().map(|message| message.body.as_str()).collect();
                expected.iter().all(|(body, _)| received.contains(body.as_str()))
            };
            client.wait_until("complete set of messages", STEP_TIMEOUT, has_all).await.ok();
            let record = client.record();
            let mut received: BTreeMap<&str, usize> = BTreeMap::new();
            record.received.iter().for_each(|message| *received.entry(&message.body).or_default() += 1);
            for (body, sender) in expected {
                let copies = received.get(body.as_str()).copied().unwrap_or_default();
                let sender = &self.clients[*sender].name;
                ensure!(copies == 1, "{} received {body} from {sender} {copies} times", client.name);
            }
            ensure!(record.leaves.is_empty(), "{} saw connected users leave: {:?}", client.name, record.leaves);
            ensure!(record.bounced.is_empty(), "{} received errors: {:?}", client.name, record.bounced);
            ensure!(record.rejoins == 0, "{} had to rejoin: {:?}", client.name, record.ping_results);
        }
        Ok(())
    }
}

/// Returns the manifest of a FederatedRoom on `rooms.wonderland.lit`. `spec` holds further lines of its spec, each
/// ending in a newline.
pub fn room_manifest(name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: {name}}}\n\
         spec:\n  serviceRef: {{name: rooms}}\n{spec}"
    )
}

/// Returns the JID of the room that the user with this index has joined.
fn room_of(index: usize) -> String {
    format!("r{}@{}", index / USERS_PER_ROOM, Site::Wonderland.rooms())
}

/// Returns the index of the next user in the same room, who receives this user's private messages.
fn neighbour(index: usize) -> usize {
    index / USERS_PER_ROOM * USERS_PER_ROOM + (index + 1) % USERS_PER_ROOM
}
