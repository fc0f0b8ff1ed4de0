//! Tests posting to a room from scripts with go-sendxmpp. That client sends its messages right after its join, without
//! waiting for the room's response.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use warren_faults::{RawStream, bystanders::room_manifest, run};
use warren_testkit::node::Node;
use warren_testkit::peers::{Site, World, child::require, world::PASSWORD};

const ROOM: &str = "alerts@rooms.wonderland.lit";
/// The timeout of every wait. It is so long that only a hung process exceeds it.
const DEADLINE: Duration = Duration::from_mins(1);

/// A node that hosts [`ROOM`] as a component of Prosody.
struct Fixture {
    node: Node,
    world: World,
}

impl Fixture {
    async fn start() -> Result<Self> {
        require("go-sendxmpp", "go-sendxmpp")?;
        let world = World::start().await?;
        let config = Node::config(&world, Site::Wonderland)?.with("alerts.yaml", room_manifest("alerts", ""));
        Ok(Self { node: config.start().await?, world })
    }

    /// Joins with a presence about as large as that of a client with capabilities, an avatar and a status.
    async fn join(&self, account: &str, nick: &str) -> Result<RawStream> {
        let mut client = RawStream::login(self.world.c2s(Site::Wonderland), account, PASSWORD).await?;
        let content = format!("<x xmlns='http://jabber.org/protocol/muc'/><status>{}</status>", "x".repeat(500));
        client.send(&format!("<presence to='{ROOM}/{nick}'>{content}</presence>")).await?;
        client.read_until("<subject", DEADLINE).await.with_context(|| self.node.report())?;
        Ok(client)
    }

    /// Starts go-sendxmpp with `input` on its standard input, which stays open.
    async fn sendxmpp(&self, account: &str, input: &str) -> Result<Child> {
        let server = self.world.c2s(Site::Wonderland).to_string();
        let mut child = Command::new("go-sendxmpp")
            .args([
                "--no-tls-verify",
                "--chatroom",
                "--jserver",
                &server,
                "--username",
                account,
                "--password",
                PASSWORD,
            ])
            .arg(ROOM)
            .env("HOME", self.world.dir())
            .stdin(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        child.stdin.as_mut().context("go-sendxmpp has no input pipe")?.write_all(input.as_bytes()).await?;
        Ok(child)
    }
}

async fn next_body(reader: &mut RawStream) -> Result<String> {
    reader.read_until("<body>", DEADLINE).await?;
    Ok(reader.read_until("</body>", DEADLINE).await?.trim_end_matches("</body>").trim().to_owned())
}

#[test]
fn ten_simultaneous_alerts_of_one_account_reach_a_room_of_120() {
    run(async {
        let fixture = Fixture::start().await?;
        // Six accounts with 20 clients each, the most that `maxSessionsPerUser` allows.
        let mut last = None;
        for user in 0..6 {
            let account = fixture.world.account(Site::Wonderland, &format!("user{user}")).await?;
            for client in 0..20 {
                if let Some(earlier) = last.replace(fixture.join(&account, &format!("n{user}-{client}")).await?) {
                    earlier.discard_input();
                }
            }
        }
        let mut reader = last.context("no client joined")?;
        let bot = fixture.world.account(Site::Wonderland, "bot").await?;
        let alerts: Vec<_> = (0..10).map(|n| format!("alert {n}")).collect();
        let mut senders = Vec::new();
        for alert in &alerts {
            senders.push(fixture.sendxmpp(&bot, alert).await?);
        }
        // Close the input of all go-sendxmpp processes together, because each sends its alert when its input ends.
        for sender in &mut senders {
            sender.stdin = None;
        }
        for mut sender in senders {
            let status = sender.wait().await?;
            ensure!(status.success(), "go-sendxmpp failed: {status}");
        }
        let mut received = Vec::new();
        while received.len() < alerts.len() {
            let body = next_body(&mut reader).await;
            received.push(body.with_context(|| format!("received only {received:?}\n{}", fixture.node.report()))?);
        }
        received.sort();
        ensure!(received == alerts, "received {received:?}");
        Ok(())
    });
}
