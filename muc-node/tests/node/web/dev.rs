//! `muc-node dev`.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use minidom::Element;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;
use warren_testkit::direct::Connector;
use warren_testkit::direct::DirectClient;
use warren_testkit::node::binary;
use warren_testkit::peers::Port;

use super::client::{connect_as, connect_session, http, submit, websocket};
use crate::common::{TIMEOUT, eventually, run};

/// A running `muc-node dev` on free ports.
pub struct Dev {
    child: Child,
    /// The HTTP listener of each site.
    pub sites: Vec<SocketAddr>,
    /// The XMPP listener of each site.
    xmpp: Vec<SocketAddr>,
    temp: TempDir,
    output: Lines<BufReader<ChildStdout>>,
}

impl Dev {
    pub async fn start(flags: &[&str]) -> Self {
        let temp = tempfile::tempdir().unwrap();
        let mut command = Command::new(binary().unwrap());
        command.args(["dev", "--http-port=0", "--xmpp-port=0"]).args(flags).env("TMPDIR", temp.path());
        // `serve` would refuse this variable together with manifests.
        command.env("WARREN_CONTROL", "127.0.0.1:0");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let (mut output, mut sites) = (BufReader::new(child.stdout.take().unwrap()).lines(), Vec::new());
        let mut xmpp = Vec::new();
        loop {
            let line = timeout(TIMEOUT * 2, output.next_line()).await.unwrap().unwrap().expect("dev keeps running");
            if let Some(port) = line.trim().strip_prefix("http://localhost:") {
                sites.push((Ipv4Addr::LOCALHOST, port.split(' ').next().unwrap().parse().unwrap()).into());
            } else if let Some((addr, _)) = line.trim().split_once("   domain ") {
                xmpp.push(addr.parse().unwrap());
            } else if line.contains("Ctrl-C") {
                return Self { child, sites, xmpp, temp, output };
            }
        }
    }

    /// Types a command, and checks the response.
    async fn enter(&mut self, command: &str, expected: &str) {
        self.child.stdin.as_mut().unwrap().write_all(format!("{command}\n").as_bytes()).await.unwrap();
        let response = timeout(TIMEOUT * 2, self.output.next_line()).await.unwrap().unwrap().unwrap();
        assert!(response.contains(expected), "{command}: {response}");
    }

    /// The log of both sites.
    fn log(&self) -> String {
        let data = self.temp.path().read_dir().unwrap().next().unwrap().unwrap().path();
        std::fs::read_to_string(data.join("muc-node.log")).unwrap()
    }

    /// Presses Ctrl-C, and checks that the process ends cleanly and leaves no files behind.
    pub async fn stop(mut self) {
        let pid = Pid::from_raw(self.child.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, Signal::INT).unwrap();
        assert!(timeout(TIMEOUT * 2, self.child.wait()).await.unwrap().unwrap().success());
        self.output.next_line().await.unwrap();
        assert_eq!(self.output.next_line().await.unwrap().as_deref(), Some("Stopped."));
        assert_eq!(self.temp.path().read_dir().unwrap().count(), 0);
    }
}

async fn first_bookmark(client: &mut DirectClient) -> String {
    let request = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:bookmarks:1'/></pubsub>";
    let response = client.iq("get", None, request).await.unwrap();
    let mut items = response.children().flat_map(Element::children).flat_map(Element::children);
    items.find_map(|item| item.attr("id")).expect("a bookmark").to_owned()
}

/// Logs in through the start page's guest form, and joins the room that the web client would open.
async fn guest_in_lobby(site: SocketAddr, nick: &str) -> (DirectClient, String) {
    let joined = submit(site, "/guest", "", &format!("nick={nick}")).await;
    let mut guest = connect_session(site, joined.cookie()).await;
    let room = first_bookmark(&mut guest).await;
    guest.join(&room, nick).await.unwrap();
    (guest, room)
}

#[tokio::test]
async fn two_sites_share_the_lobby_until_ctrl_c() {
    let dev = Dev::start(&["--two-sites"]).await;
    let (mut alice, hq_room) = guest_in_lobby(dev.sites[0], "Alice").await;
    let (mut bob, ship_room) = guest_in_lobby(dev.sites[1], "Bob").await;
    assert_eq!([&hq_room, &ship_room], ["lobby@rooms.hq.localhost", "lobby@rooms.ship.localhost"]);
    bob.send(&format!("<message type='groupchat' to='{ship_room}'><body>ahoy</body></message>")).await.unwrap();
    assert!(alice.skip_to("ahoy").await.contains("/Bob"));
    dev.stop().await;
}

#[tokio::test]
async fn urgent_message_passes_the_backlog_after_the_link_was_cut_and_slowed() -> anyhow::Result<()> {
    const HQ_ROOM: &str = "lobby@rooms.hq.localhost";
    // The test checks the order, and `link-auto` the time. A slow link repeats a lost join only after a minute.
    const DEADLINE: Duration = Duration::from_mins(3);
    let mut dev = Dev::start(&["--two-sites"]).await;
    let mut alice = Connector::plain(dev.xmpp[0], "hq.localhost").login("alice", "warren-demo").await?;
    let mut bob = Connector::plain(dev.xmpp[1], "ship.localhost").guest().await?;
    alice.join(HQ_ROOM, "Alice").await?;
    bob.join("lobby@rooms.ship.localhost", "Bob").await?;
    alice.send_groupchat(HQ_ROOM, "ahoy").await?;
    bob.expect_body("ahoy").await?;
    // The message may have come with the first sync. That fetches the whole archive, which nothing overtakes.
    let is_synced = async || dev.log().contains(&format!("peer={HQ_ROOM} state=Joined"));
    eventually("the end of the ship's first sync", is_synced).await;

    dev.enter("sever", "Type cut, slow").await;
    dev.enter("cut", "The link is cut").await;
    dev.enter("backlog", "Posted 200 messages").await;
    let header = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
    alice.send(&format!("<message type='groupchat' to='{HQ_ROOM}'><body>Mayday</body>{header}</message>")).await?;
    alice.expect_body("Mayday").await?;
    dev.enter("slow", "2400 bit/s").await;
    let is_awaited =
        |stanza: &Element| ["Mayday", "report 200 of"].iter().any(|text| String::from(stanza).contains(text));
    let first = bob.expect_within(DEADLINE, "the urgent message", is_awaited).await;
    let first = String::from(&first.with_context(|| dev.log())?);
    assert!(first.contains("Mayday"), "{first}\n{}", dev.log());
    dev.enter("restore", "full speed").await;
    let second = bob.expect_within(DEADLINE, "the end of the backlog", is_awaited).await;
    let second = String::from(&second.with_context(|| dev.log())?);
    assert!(second.contains("report 200 of"), "{second}");
    dev.stop().await;
    Ok(())
}

#[tokio::test]
async fn guest_creates_a_room_under_the_chosen_domain_and_other_origins_are_refused() {
    let dev = Dev::start(&["--domain=dev.test", "--room-domain=chat.dev.test"]).await;
    let (mut guest, room) = guest_in_lobby(dev.sites[0], "Alice").await;
    assert_eq!(room, "lobby@chat.dev.test");
    guest.join("mine@chat.dev.test", "Alice").await.unwrap();
    assert_eq!(websocket(dev.sites[0], Some("https://other.example")).await.err(), Some(403));
    dev.stop().await;
}

#[tokio::test]
async fn xmpp_client_logs_in_anonymously_on_loopback_without_tls() {
    let dev = Dev::start(&[]).await;
    assert!(dev.xmpp[0].ip().is_loopback(), "{:?}", dev.xmpp);
    let mut guest = Connector::plain(dev.xmpp[0], "localhost").guest().await.unwrap();
    guest.join("mine@rooms.localhost", "Alice").await.unwrap();
    guest.close().await.unwrap();
    dev.stop().await;
}

#[tokio::test]
async fn port_in_use_is_reported_with_its_flag() {
    let (port, dir) = (Port::reserve().unwrap(), tempfile::tempdir().unwrap());
    let (_listener, number) = (port.listen().unwrap(), port.number().to_string());
    let output = run(&["dev", "--http-port=0", "--xmpp-port", &number], dir.path()).await;
    assert_eq!(output.code, 1);
    assert!(
        output.err.contains(&format!("port {number} is in use")) && output.err.contains("--xmpp-port"),
        "{}",
        output.err
    );
}

#[tokio::test]
async fn accounts_of_two_sites_administer_and_find_each_other() {
    let dev = Dev::start(&["--two-sites"]).await;
    for (site, name, is_admin) in [(0, "alice", true), (0, "carol", false), (1, "bob", true)] {
        let site = dev.sites[site];
        assert!(http(site, "GET /", &[], "").await.body.contains(&format!("Log in as {name}")));
        let login = submit(site, "/login", "", &format!("username={name}&password=warren-demo")).await;
        let session = http(site, "GET /session", &[("Cookie", login.cookie())], "").await.json();
        assert!(session["admin"] == is_admin && session["conversations"] == true, "{session}");
        assert!(first_bookmark(&mut connect_session(site, login.cookie()).await).await.starts_with("lobby@"));
    }
    let mut alice = connect_as(dev.sites[0], "alice@hq.localhost", "warren-demo").await.unwrap();
    let search = "<people xmlns='urn:warren:people:0' search='dave'/>";
    eventually("the ship's people", async || alice.ask("get", None, search).await.contains("RV Aurora")).await;
    dev.stop().await;
}
