//! The default demo, in which two users on two sites chat through a network outage and a node crash. The scenario
//! pauses between messages to keep the output readable, and to let the timers configured in `examples/demo` expire.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;
use warren_testkit::{
    node::{Node, room},
    peers::{Mode, Site, World},
};

use crate::{
    actor::{Actor, Screen},
    lines, stay,
    summary::Summary,
    transcript::{Transcript, print_headers, print_line},
};

const MESSAGE_INTERVAL: Duration = Duration::from_millis(500);

/// The number of messages that each user sends during the simulated network outage. Sending them takes long enough for
/// the nodes to detect the outage (`ackTimeout`, 2 s), and to announce it 5 s later.
const OUTAGE_ROUNDS: usize = 11;

/// The time allowed for missed messages to arrive after an outage or a restart.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// The time allowed for an XMPP server to bounce an undeliverable message.
const BOUNCE_TIMEOUT: Duration = Duration::from_secs(5);

/// The servers, nodes and users of the two-site scenario.
#[derive(Debug)]
pub struct Scenario {
    transcript: Transcript,
    alice: Actor,
    hamlet: Actor,
    // Fields are dropped in order, so the nodes stop before the servers.
    nodes: [Node; 2],
    world: World,
}

impl Scenario {
    /// Starts the XMPP servers and the nodes, and joins Alice and Hamlet to the room.
    ///
    /// # Errors
    /// Fails if a program is missing or does not start.
    pub async fn begin(transcript: &Transcript) -> Result<Self> {
        transcript.narrate("Starting Prosody for wonderland.lit, ejabberd for denmark.lit, and a proxy between them");
        let world = stay::with_client_modules(World::builder()).s2s_mode_at(Site::Wonderland).start().await?;
        transcript
            .narrate("Starting one muc-node on SQLite per site: wonderland in S2S mode, denmark in component mode");
        let (one, two) = tokio::try_join!(Node::start(&world, Site::Wonderland), Node::start(&world, Site::Denmark))?;
        transcript.narrate(&format!("{} and {} form one federated room", room(Site::Wonderland), room(Site::Denmark)));
        print_headers();
        let alice = Actor::join(&world, Site::Wonderland, "alice", lines::ALICE, transcript.clone()).await?;
        let hamlet = Actor::join(&world, Site::Denmark, "hamlet", lines::HAMLET, transcript.clone()).await?;
        for (actor, other) in [(&alice, "hamlet"), (&hamlet, "alice")] {
            actor
                .wait_for(&format!("the presence of {other}"), CATCH_UP_TIMEOUT, |screen| {
                    screen.present.contains(other)
                })
                .await?;
        }
        Ok(Self { transcript: transcript.clone(), alice, hamlet, nodes: [one, two], world })
    }

    /// Runs the scenario, then prints and checks the summary.
    ///
    /// # Errors
    /// Fails if a step times out or the summary shows an inconsistency.
    pub async fn play(&mut self) -> Result<()> {
        self.talk(3).await.context("before the outage")?;
        self.outage().await.context("during the outage")?;
        self.kill().await.context("after the node was killed")?;
        let summary =
            Summary::collect(&self.nodes, [&self.alice, &self.hamlet], self.world.proxies().counters()).await?;
        print_line(&summary.to_string());
        summary.check()
    }

    /// The last lines of both nodes' output, for failure messages.
    pub fn report(&self) -> String {
        self.nodes.each_ref().map(Node::report).join("\n")
    }

    /// Creates the guest accounts and returns instructions for joining with an XMPP client.
    ///
    /// # Errors
    /// Fails if an account cannot be created.
    pub async fn join_instructions(&self) -> Result<String> {
        stay::join_instructions(&self.world, &self.nodes).await
    }

    /// Stops the nodes and the servers gracefully.
    ///
    /// # Errors
    /// Fails if a process does not exit in time.
    pub async fn end(self) -> Result<()> {
        let Self { alice, hamlet, nodes: [mut one, mut two], world, .. } = self;
        drop((alice, hamlet));
        tokio::try_join!(one.stop(), two.stop())?;
        world.stop().await
    }

    /// The users take turns sending a message, and each waits to receive the other's.
    async fn talk(&mut self, rounds: usize) -> Result<()> {
        for _ in 0..rounds {
            let line = self.alice.send_and_confirm().await?;
            self.hamlet.wait_for_message(&line, CATCH_UP_TIMEOUT).await?;
            sleep(MESSAGE_INTERVAL).await;
            let line = self.hamlet.send_and_confirm().await?;
            self.alice.wait_for_message(&line, CATCH_UP_TIMEOUT).await?;
            sleep(MESSAGE_INTERVAL).await;
        }
        Ok(())
    }

    async fn outage(&mut self) -> Result<()> {
        self.transcript.narrate("NETWORK OUTAGE: the proxy silently discards all traffic between the sites");
        self.world.proxies().set(Mode::BlackHole);
        let mut last = (self.alice.send_and_confirm().await?, self.hamlet.send_and_confirm().await?);
        for _ in 1..OUTAGE_ROUNDS {
            sleep(MESSAGE_INTERVAL).await;
            last.0 = self.alice.send_and_confirm().await?;
            sleep(MESSAGE_INTERVAL).await;
            last.1 = self.hamlet.send_and_confirm().await?;
        }
        for actor in [&self.alice, &self.hamlet] {
            actor.wait_for_notice("unreachable", CATCH_UP_TIMEOUT).await?;
        }
        self.transcript
            .narrate("NETWORK RESTORED: the connections are reset, and each site receives the messages it missed");
        self.world.proxies().heal();
        self.hamlet.wait_for_message(&last.0, CATCH_UP_TIMEOUT).await?;
        self.alice.wait_for_message(&last.1, CATCH_UP_TIMEOUT).await?;
        for actor in [&self.alice, &self.hamlet] {
            let text = actor.wait_for_notice("restored", CATCH_UP_TIMEOUT).await?;
            let count = format!(" {OUTAGE_ROUNDS} messages ");
            ensure!(text.contains(&count), "{} missed{count}but was told: {text}", actor.nick);
        }
        self.talk(2).await
    }

    async fn kill(&mut self) -> Result<()> {
        self.transcript.narrate("CRASH: denmark's node is killed with SIGKILL, and wonderland keeps working");
        // Do not wait for this message, so that it is in flight when the node is killed.
        self.alice.send_next();
        self.nodes[Site::Denmark as usize].kill9().await?;
        sleep(MESSAGE_INTERVAL).await;
        let refused = self.hamlet.send_next();
        let has_response =
            |screen: &Screen| screen.refused.contains_key(&refused.id) || screen.shown.contains_key(&refused);
        let mut last = self.alice.send_and_confirm().await?;
        self.hamlet.wait_for("a bounce or a reflection", BOUNCE_TIMEOUT, has_response).await?;
        let reflected = self.hamlet.screen().shown.contains_key(&refused);
        for _ in 0..4 {
            sleep(MESSAGE_INTERVAL * 2).await;
            last = self.alice.send_and_confirm().await?;
        }
        self.transcript.narrate("RESTART: denmark's node starts on the same store, and hamlet does not need to rejoin");
        self.nodes[Site::Denmark as usize].start_again().await?;
        self.hamlet.wait_for_message(&last, CATCH_UP_TIMEOUT).await?;
        if !reflected {
            self.hamlet.rewind();
        }
        self.talk(2).await
    }
}
