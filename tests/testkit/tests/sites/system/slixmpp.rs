//! Tests the Python client libraries slixmpp (which poezio uses) and aioxmpp. The scripts are in `tests/slixmpp` and
//! `tests/aioxmpp`.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;
use warren_testkit::direct::{self, DirectConfig};
use warren_testkit::node::Node;
use warren_testkit::peers::world::{PASSWORD, Site};
use warren_testkit::peers::xml::body_of;
use warren_testkit::peers::{Port, World};

/// A script takes a few seconds on an idle machine. The rest is a margin for busy ones.
const TIMEOUT: Duration = Duration::from_mins(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slixmpp_clients_work_behind_prosody_and_ejabberd() {
    run_on_both_servers().await.unwrap();
}

async fn run_on_both_servers() -> Result<()> {
    let world = World::builder().tls(false).start().await?;
    for site in [Site::Wonderland, Site::Denmark] {
        let mut node = Node::start(&world, site).await?;
        let c2s = world.c2s(site);
        let args = serde_json::json!({
            "host": c2s.ip().to_string(),
            "port": c2s.port(),
            "anna": world.account(site, "anna").await?,
            "ben": world.account(site, "ben").await?,
            "password": PASSWORD,
            "room": format!("tea@{}", site.rooms()),
        });
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../slixmpp/people.py");
        // The distribution's interpreter, which sees the distribution's slixmpp package.
        let mut clients = Command::new("/usr/bin/python3");
        clients.arg(script).arg(args.to_string()).kill_on_drop(true);
        let output = timeout(TIMEOUT, clients.output()).await.context("the slixmpp clients did not finish")??;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        ensure!(output.status.success(), "{}: {}\n{}", site.domain(), text(&output.stdout), text(&output.stderr));
        warren_testkit::figure!("slixmpp at {}: {}", site.domain(), text(&output.stdout).trim().replace('\n', "; "));
        node.stop().await?;
    }
    world.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slixmpp_clients_connect_directly_with_tls_and_scram() -> Result<()> {
    let mut node = DirectConfig::default().start().await?;
    let args = serde_json::json!({
        "starttls_port": node.addr().port(),
        "direct_tls_port": node.tls_addr().port(),
        "ca": node.ca().path(),
        "domain": direct::DOMAIN,
        "password": direct::PASSWORD,
        "room": direct::ROOM,
    });
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../slixmpp/direct.py");
    let mut clients = Command::new("/usr/bin/python3");
    clients.arg(script).arg(args.to_string()).kill_on_drop(true);
    let output = timeout(TIMEOUT, clients.output()).await.context("the slixmpp clients did not finish")??;
    ensure!(output.status.success(), "{}\n{}", String::from_utf8_lossy(&output.stderr), node.child().report());
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slixmpp_bot_downloads_a_file_from_a_live_message_and_from_the_archive() -> Result<()> {
    let port = Port::reserve()?;
    let mut node = DirectConfig::default().uploads(&port, "").start().await?;
    let mut alice = node.login("alice").await?;
    alice.join(direct::ROOM, "Alice").await?;
    let earlier = alice.upload("earlier.txt", b"before the bot's login").await?;
    alice.post_file(direct::ROOM, &earlier).await?;
    alice.expect_body(&earlier).await?;

    let args = serde_json::json!({
        "port": node.addr().port(),
        "ca": node.ca().path(),
        "user": format!("hare@{}", direct::DOMAIN),
        "password": direct::PASSWORD,
        "room": direct::ROOM,
    });
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../slixmpp/files.py");
    let _bot = Command::new("/usr/bin/python3").arg(script).arg(args.to_string()).kill_on_drop(true).spawn()?;
    alice.expect_body("archive: earlier.txt says before the bot's login").await?;
    // The link of the web client has no signature until the room adds one.
    let live = alice.upload("live.txt", b"hello").await?;
    alice.post_file(direct::ROOM, &format!("http://{}{}", port.addr(), direct::files::unsigned_path(&live))).await?;
    alice.expect_body("live: live.txt says hello").await?;
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn example_bot_answers_each_private_message_once_also_after_a_restart() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let bot = format!("hare@{}", direct::DOMAIN);
    let start_bot = || {
        let mut command = Command::new("/usr/bin/python3");
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/bot/echo.py"));
        command.args([&bot, "127.0.0.1", &node.addr().port().to_string()]).arg(node.ca().path());
        command.env("BOT_PASSWORD", direct::PASSWORD).kill_on_drop(true).spawn()
    };
    let open = async |name: &str, text: &str| -> Result<_> {
        let mut user = node.login(name).await?;
        let request = format!("<conversation xmlns='urn:warren:conversations:0' with='{bot}'/>");
        let response = user.iq("set", None, &request).await?;
        let room = response.children().find_map(|child| child.attr("room")).context("no conversation")?.to_owned();
        user.join(&room, name).await?;
        user.send_groupchat(&room, text).await?;
        Ok((user, room))
    };
    let next_answer = async |user: &mut direct::DirectClient| -> Result<_> {
        let is_answer = |stanza: &_| body_of(stanza).is_some_and(|body| body.starts_with("You wrote"));
        Ok(body_of(&user.expect("an answer", is_answer).await?).unwrap_or_default())
    };

    let (mut alice, room) = open("alice", "before the login").await?;
    let mut process = start_bot()?;
    assert_eq!(next_answer(&mut alice).await?, "You wrote: before the login");
    let (mut hatter, _) = open("hatter", "in a new conversation").await?;
    assert_eq!(next_answer(&mut hatter).await?, "You wrote: in a new conversation");
    process.kill().await?;
    alice.send_groupchat(&room, "while it is down").await?;
    let _process = start_bot()?;
    assert_eq!(next_answer(&mut alice).await?, "You wrote: while it is down");
    alice.send_groupchat(&room, "live").await?;
    assert_eq!(next_answer(&mut alice).await?, "You wrote: live");
    Ok(())
}

mod system {
    use super::*;

    /// Checks that the configuration form uses the registered field types, because aioxmpp rejects a form in which a
    /// field has any other type.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn aioxmpp_reads_and_submits_the_configuration_form() -> Result<()> {
        let site = Site::Wonderland;
        let world = World::builder().tls(false).start().await?;
        let mut node = Node::start(&world, site).await?;
        let c2s = world.c2s(site);
        let args = serde_json::json!({
            "host": c2s.ip().to_string(),
            "port": c2s.port(),
            "user": world.account(site, "anna").await?,
            "password": PASSWORD,
            "room": format!("tea@{}", site.rooms()),
        });
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../aioxmpp/configure_room.py");
        // The distribution's interpreter, which sees the package python3-aioxmpp.
        let mut client = Command::new("/usr/bin/python3");
        client.arg(script).arg(args.to_string()).kill_on_drop(true);
        let output = timeout(TIMEOUT, client.output()).await.context("the aioxmpp client did not finish")??;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        node.stop().await?;
        world.stop().await
    }
}
