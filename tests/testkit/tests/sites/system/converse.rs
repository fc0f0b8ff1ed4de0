//! Tests a real web client: Converse.js in Chromium, with an account on Prosody. `tests/browser` holds the browser
//! scripts.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;
use warren_testkit::node::Node;
use warren_testkit::peers::world::{PASSWORD, Site};
use warren_testkit::peers::{Mode, Port, User, World, body_of};

use super::browser::Browser;

/// The script takes 10 s on an idle machine. The rest is a margin for busy ones.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(150);
const STANZA_TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn converse_accepts_an_offline_invitation_pages_the_archive_and_creates_a_room() {
    run_browser_session().await.unwrap();
}

async fn run_browser_session() -> Result<()> {
    let browser = Path::new(env!("CARGO_MANIFEST_DIR")).join("../browser");
    ensure!(browser.join("node_modules").is_dir(), "Converse.js is not installed: run tests/browser/install");
    let web = Port::reserve()?;
    let world = start_world(&web).await?;
    let mut node = Node::start(&world, Site::Wonderland).await?;
    let room = node.room();

    let mut alice = world.user(Site::Wonderland, "alice").await?;
    alice.join(room, "Alice", STANZA_TIMEOUT).await?;
    for n in 1..=120 {
        send_and_confirm(&mut alice, room, &format!("message {n}")).await?;
    }
    let jid = world.account(Site::Wonderland, "hatter").await?;
    let invite = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{jid}'/></x>");
    alice.send(&format!("<message to='{room}'>{invite}</message>")).await?;
    alice.close().await?;

    let screenshots = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let args = serde_json::json!({
        "websocket": websocket_url(&web),
        "jid": jid,
        "password": PASSWORD,
        "room": room,
        "last": "message 120",
        "first": "message 1",
        "new_room": format!("unbirthday@{}", Site::Wonderland.rooms()),
        "pictures": screenshots,
    });
    let mut client = Command::new("node");
    client.arg(browser.join("converse.mjs")).arg(args.to_string()).kill_on_drop(true);
    let output = timeout(BROWSER_TIMEOUT, client.output()).await.context("the browser did not finish")??;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    ensure!(output.status.success(), "{}\n{}", text(&output.stdout), text(&output.stderr));
    warren_testkit::figure!("Converse.js: {}", text(&output.stdout).trim());
    node.stop().await?;
    world.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn converse_shows_the_notices_live_and_from_the_archive() -> Result<()> {
    let web = Port::reserve()?;
    let world = start_world(&web).await?;
    let (mut node, mut peer) =
        tokio::try_join!(Node::start(&world, Site::Wonderland), Node::start(&world, Site::Denmark))?;
    let mut hamlet = world.user(Site::Denmark, "hamlet").await?;
    hamlet.join(peer.room(), "Hamlet", STANZA_TIMEOUT).await?;
    let mut alice = world.user(Site::Wonderland, "alice").await?;
    alice.join(node.room(), "Alice", STANZA_TIMEOUT).await?;
    send_and_confirm(&mut alice, node.room(), "Good morning").await?;
    hamlet
        .expect("Alice's message", STANZA_TIMEOUT, |stanza| body_of(stanza).as_deref() == Some("Good morning"))
        .await?;

    let args = serde_json::json!({
        "websocket": websocket_url(&web),
        "jid": world.account(Site::Wonderland, "hatter").await?,
        "password": PASSWORD,
        "room": node.room(),
        "peer": Site::Denmark.rooms(),
        "screenshots": env!("CARGO_TARGET_TMPDIR"),
    });
    let mut browser = Browser::start("notices.mjs", &args)?;
    browser.expect("shared").await?;

    world.proxies().set(Mode::BlackHole);
    send_and_confirm(&mut alice, node.room(), "Shall we deploy?").await?;
    send_and_confirm(&mut hamlet, peer.room(), "Do NOT deploy").await?;
    browser.expect("unreachable").await?;
    send_and_confirm(&mut alice, node.room(), "No objections").await?;
    world.proxies().heal();
    browser.expect("restored").await?;
    browser.expect("archive").await?;

    browser.close().await?;
    tokio::try_join!(node.stop(), peer.stop())?;
    world.stop().await
}

/// Starts the servers, with Prosody's WebSocket endpoint on `web`.
async fn start_world(web: &Port) -> Result<World> {
    let http = format!(
        "modules_disabled = {{ \"limits\" }}\nhttp_ports = {{ {} }}\nhttp_interfaces = {{ \"127.0.0.1\" }}\n\
         https_ports = {{}}\nconsider_websocket_secure = true\ncross_domain_websocket = true",
        web.number()
    );
    let world = World::builder().tls(false).prosody(move |config| config.module("websocket").global(&http));
    world.start().await
}

fn websocket_url(web: &Port) -> String {
    format!("ws://127.0.0.1:{}/xmpp-websocket", web.number())
}

async fn send_and_confirm(user: &mut User, room: &str, body: &str) -> Result<()> {
    let id = user.fresh_id();
    user.send(&format!("<message type='groupchat' id='{id}' to='{room}'><body>{body}</body></message>")).await?;
    user.expect(body, STANZA_TIMEOUT, |stanza| body_of(stanza).as_deref() == Some(body)).await.map(drop)
}
