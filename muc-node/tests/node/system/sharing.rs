//! Tests of nodes that share a PostgreSQL store. No occupant has to rejoin when a node stops, whether it shuts down, is
//! killed or freezes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use minidom::Element;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use warren_mesh::grpc::proto::{self, frame::What};
use warren_mesh::grpc::{Event, PeerOptions, Peers};
use warren_store::{Cluster, Incarnation, Join, Postgres, PostgresOptions};
use warren_test_postgres::{Durability, Server};
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::peers::xml::{body_of, notice_type};
use warren_tls::{ClientSide, ServerSide};

use crate::common::{
    ALICE, BOB, ComponentSite, DEFAULT_TTL, HANDOVER_TTL, MAX_HANDOVER_TIME, NodeProcess, ROOM, SECRET, TIMEOUT,
    groupchat, manifest, run,
};

/// With this lease, a node that refuses connections is taken over after 4 s, and a silent one after at least 16 s.
const LONG_TTL: Duration = Duration::from_secs(20);
const MAX_EARLY_TAKEOVER_TIME: Duration = Duration::from_secs(15);

/// Starts a dedicated PostgreSQL server, because some tests freeze it.
async fn postgres() -> Server {
    spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap_or_else(|error| panic!("{error:#}"))
}

/// The store and the mock XMPP server that a test's nodes share.
struct SharedSite {
    acceptor: Acceptor,
    site: ComponentSite,
    url: String,
    ttl: Duration,
}

impl SharedSite {
    async fn new(postgres: &Server, ttl: Duration) -> Self {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        let url = postgres.database_url().unwrap();
        Self { acceptor, site, url, ttl }
    }

    fn serve(&self, name: &str) -> NodeProcess {
        self.site.member(&self.url, name, self.ttl).spawn()
    }

    /// Starts an active node with Alice and Bob in the room, then a standby.
    async fn start_pair(&self) -> (NodeProcess, NodeProcess, Link) {
        let first = self.serve("first");
        let mut link = self.accept_link().await;
        link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
        link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
        let second = self.serve("second");
        for node in [&first, &second] {
            node.wait_for_log("mesh session established").await;
        }
        (first, second, link)
    }

    async fn accept_link(&self) -> Link {
        self.acceptor.accept(TIMEOUT).await.unwrap()
    }

    /// Ids of the messages in the room's log, in order.
    async fn log(&self) -> Vec<String> {
        let output = run(&["log", ROOM, "--store", &self.url, "--format", "json"], self.site.dir.path()).await;
        assert_eq!(output.code, 0, "{}", output.err);
        let entries = output.out.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        entries
            .filter(|entry| entry["kind"] == "message")
            .map(|entry| entry["client_id"].as_str().unwrap_or_else(|| panic!("{entry}")).to_owned())
            .collect()
    }
}

fn message<'a>(to: &'a str, id: &'a str) -> impl Fn(&Element) -> bool + 'a {
    move |s| s.name() == "message" && s.attr("to") == Some(to) && s.attr("id") == Some(id)
}

/// Sends a message as Alice, without rejoining, and waits until both occupants receive it.
async fn assert_delivered(link: &mut Link, id: &str) {
    link.send(groupchat(ALICE, ROOM, id, id)).await.unwrap();
    for user in [ALICE, BOB] {
        link.expect(&format!("{id} at {user}"), TIMEOUT, message(user, id)).await.unwrap();
    }
}

/// Asserts that no occupant is reported to have left.
async fn assert_no_leaves(link: &mut Link) {
    let is_leave = |s: &Element| s.name() == "presence" && s.attr("type").is_some();
    link.inbox().expect_none("a leave", Duration::from_millis(300), is_leave).await.unwrap();
}

#[tokio::test]
async fn reloading_the_standby_moves_the_link_to_a_new_server() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, DEFAULT_TTL).await;
    let (_first, second, _link) = shared.start_pair().await;
    let next = Acceptor::bind("cake").await.unwrap();
    shared.site.write_manifest("site.yaml", &manifest(next.addr().unwrap()).replace(SECRET, "cake"));
    second.signal("HUP");
    let mut link = next.accept(TIMEOUT).await.unwrap();
    assert_delivered(&mut link, "m0").await;
}

/// Starts a node for a second domain on a database that is already in use. The test tries both ways of configuring it:
/// `--manifests`, and `--domain` with `--control` as the operator would.
#[tokio::test]
async fn node_of_another_service_exits_without_changing_the_store() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, DEFAULT_TTL).await;
    let first = shared.serve("first");
    let mut link = shared.accept_link().await;
    for (user, nick) in [(ALICE, "Alice"), (BOB, "Bob")] {
        link.join(user, &format!("{ROOM}/{nick}"), TIMEOUT).await.unwrap();
    }
    let other_server = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&other_server);
    site.write_manifest(
        "site.yaml",
        &manifest(other_server.addr().unwrap()).replace("rooms.wonderland", "other.wonderland"),
    );
    let manifests = site.manifests().display().to_string();
    for source in [["--manifests", &manifests], ["--domain", "other.wonderland.lit"]] {
        let control = ["--control", "127.0.0.1:0", "--control-plaintext"];
        let mut args = vec!["serve", "--store", &shared.url, "--admin", "off", "--name", "first"];
        args.extend(["--mesh", "127.0.0.1:0", "--mesh-plaintext"]);
        args.extend(source);
        args.extend(control.into_iter().filter(|_| source[0] == "--domain"));
        let output = run(&args, site.dir.path()).await;
        assert_eq!(output.code, 1, "{}", output.err);
        for part in ["DatabaseInUse", "rooms.wonderland.lit", "other.wonderland.lit", "a database of its own"] {
            assert!(output.err.contains(part), "{}", output.err);
        }
    }
    assert_delivered(&mut link, "m0").await;
    assert_no_leaves(&mut link).await;
    drop(first);
}

#[tokio::test]
async fn killed_node_is_taken_over_without_leaves_or_losses() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, LONG_TTL).await;
    let (mut first, mut second, mut link) = shared.start_pair().await;
    assert_delivered(&mut link, "m0").await;
    let mut expected = vec!["m0".to_owned()];
    for round in 1..=5 {
        // Kill the node in the middle of a burst. Only the messages that the room has reflected to their sender are
        // guaranteed to be in the room log.
        for n in 0..20 {
            link.send(groupchat(ALICE, ROOM, &format!("r{round}-{n}"), "tea")).await.unwrap();
        }
        link.expect("reflection", TIMEOUT, message(ALICE, &format!("r{round}-5"))).await.unwrap();
        let killed = Instant::now();
        first.kill().await;
        let mut next = shared.accept_link().await;
        let gap = killed.elapsed();
        println!("kill {round}: another node has the link after {gap:?}");
        assert!(gap < MAX_EARLY_TAKEOVER_TIME, "the takeover took {gap:?}:\n{}", second.log());
        // Collect all reflections that reached the server before the connection ended. Each of those messages must be
        // in the room log.
        let prefix = format!("r{round}-");
        let mut reflected: Vec<u32> = link
            .inbox()
            .take()
            .into_iter()
            .filter(|arrival| arrival.stanza.attr("to") == Some(ALICE))
            .filter_map(|arrival| arrival.stanza.attr("id")?.strip_prefix(&prefix)?.parse().ok())
            .chain([5])
            .collect();
        reflected.sort_unstable();
        assert_delivered(&mut next, &format!("m{round}")).await;
        assert_no_leaves(&mut next).await;
        expected.extend(reflected.into_iter().map(|n| format!("{prefix}{n}")));
        expected.push(format!("m{round}"));
        link = next;
        first = std::mem::replace(&mut second, shared.serve(&format!("again-{round}")));
        second.wait_for_log("mesh session established").await;
    }
    let log = shared.log().await;
    let mut sorted = log.clone();
    sorted.sort();
    sorted.dedup();
    assert_eq!(sorted.len(), log.len(), "the log has a duplicate id: {log:?}");
    let mut offset = 0;
    for id in &expected {
        let found = log[offset..].iter().position(|logged| logged == id);
        offset +=
            found.unwrap_or_else(|| panic!("{id} was reflected but is missing or out of order in the log: {log:?}"));
    }
}

/// In a cluster of three, the survivors take over from a dead node before its lease expires only if both have seen it
/// refuse connections. Here they see that before they are connected to each other, so they must exchange their
/// observations later.
#[tokio::test]
async fn newly_started_node_does_not_delay_a_takeover() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, LONG_TTL).await;
    let first = shared.serve("first");
    let _link = shared.accept_link().await;
    let second = shared.serve("second");
    second.wait_for_log("mesh session established").await;
    second.signal("STOP");
    first.kill().await;
    let third = shared.serve("third");
    third.wait_for_log("node refuses mesh connections").await;
    second.signal("CONT");
    let start = Instant::now();
    shared.accept_link().await;
    assert!(start.elapsed() < MAX_EARLY_TAKEOVER_TIME, "the takeover took {:?}:\n{}", start.elapsed(), second.log());
}

#[tokio::test]
async fn sigterm_hands_over_before_the_lease_expires() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, HANDOVER_TTL).await;
    let (mut first, second, mut link) = shared.start_pair().await;
    assert_delivered(&mut link, "m1").await;
    link.inbox().take();
    first.signal("TERM");
    let last_arrivals = link.wait_for_close(TIMEOUT).await.unwrap();
    assert!(!last_arrivals.iter().any(|arrival| arrival.stanza.name() == "presence"), "{last_arrivals:?}");
    let stopped = Instant::now();
    assert!(first.wait_for_exit().await.success(), "{}", first.log());
    let mut link = shared.accept_link().await;
    println!("SIGTERM: another node connected {:?} after the old connection ended", stopped.elapsed());
    assert!(stopped.elapsed() < MAX_HANDOVER_TIME, "the rooms were not handed over:\n{}", second.log());
    assert_delivered(&mut link, "m2").await;
    assert_no_leaves(&mut link).await;
    assert_eq!(shared.log().await, ["m1", "m2"]);
}

#[tokio::test]
async fn frozen_node_is_fenced_and_exits_when_resumed() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, DEFAULT_TTL).await;
    let (mut first, mut second, mut link) = shared.start_pair().await;
    for round in 1..=5 {
        assert_delivered(&mut link, &format!("before-{round}")).await;
        // Send a burst, so that the node may freeze in the middle of a commit.
        for n in 0..200 {
            link.send(groupchat(ALICE, ROOM, &format!("frozen-{round}-{n}"), "tea")).await.unwrap();
        }
        sleep(Duration::from_millis(7 * round)).await;
        first.signal("STOP");
        let frozen = Instant::now();
        let mut next = shared.accept_link().await;
        println!("a frozen node: another one has the link after {:?}", frozen.elapsed());
        let last_id = format!("after-{round}");
        assert_delivered(&mut next, &last_id).await;
        let log = shared.log().await;
        assert_eq!(log.last(), Some(&last_id));
        // A real XMPP server closes the old component connection when it accepts a new one, so read the old one for the
        // last time. Every message that the frozen node delivered on it must be in the room log.
        let prefix = format!("frozen-{round}-");
        for arrival in link.inbox().take() {
            let id = arrival.stanza.attr("id").filter(|id| id.starts_with(&prefix));
            assert!(id.is_none_or(|id| log.iter().any(|logged| logged == id)), "{id:?} is not in the log: {log:?}");
        }
        drop(link);
        first.signal("CONT");
        let status = first.wait_for_exit().await;
        assert_eq!(status.code(), Some(1), "{}", first.log());
        assert!(first.log().contains("another node has taken over"), "{}", first.log());
        assert_no_leaves(&mut next).await;
        assert_eq!(shared.log().await, log, "the fenced node wrote to the log");
        link = next;
        first = std::mem::replace(&mut second, shared.serve(&format!("again-{round}")));
        second.wait_for_log("mesh session established").await;
    }
    let mut log = shared.log().await;
    let total = log.len();
    log.sort();
    log.dedup();
    assert_eq!(log.len(), total, "the log has a duplicate id");
}

#[tokio::test]
async fn occupants_are_told_which_period_to_send_again_after_a_node_has_vanished() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, DEFAULT_TTL).await;
    let (first, _second, mut link) = shared.start_pair().await;
    assert_delivered(&mut link, "before").await;
    first.signal("STOP");
    let sent_at = warren_os::clock::wall().to_string();
    link.send(groupchat(ALICE, ROOM, "lost", "tea")).await.unwrap();

    let mut next = shared.accept_link().await;
    for user in [ALICE, BOB] {
        let is_notice = |stanza: &Element| notice_type(stanza) == Some("resend") && stanza.attr("to") == Some(user);
        let text = body_of(&next.expect("the notice", TIMEOUT, is_notice).await.unwrap()).unwrap();
        let times: Vec<_> = text.split(' ').filter(|word| word.contains(':')).collect();
        let (start, sent, end) = (times[0], &sent_at[11..19], times[1]);
        // The period may include midnight.
        assert!(
            if start < end { start <= sent && sent <= end } else { start <= sent || sent <= end },
            "{sent}: {text}"
        );
    }
    assert_eq!(shared.log().await, ["before"]);
}

#[tokio::test]
async fn database_outage_delays_messages_without_a_takeover() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, DEFAULT_TTL).await;
    let (first, second, mut link) = shared.start_pair().await;
    assert_delivered(&mut link, "m1").await;
    postgres.freeze(true).unwrap();
    sleep(DEFAULT_TTL * 3 / 2).await;
    // A self-ping (XEP-0410) needs no store. It gets a response during the outage, unless the room is waiting for a
    // commit.
    link.send(format!("<iq type='get' from='{ALICE}' to='{ROOM}/Alice' id='self'><ping xmlns='urn:xmpp:ping'/></iq>"))
        .await
        .unwrap();
    let response = link.expect("the self-ping response", TIMEOUT, |s| s.attr("id") == Some("self")).await.unwrap();
    assert_eq!(response.attr("type"), Some("result"), "{}", String::from(&response));
    link.send(groupchat(ALICE, ROOM, "m2", "when it is back")).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    postgres.freeze(false).unwrap();
    link.expect("the delayed message", TIMEOUT, message(BOB, "m2")).await.unwrap();
    // A node fences another only after its own heartbeats have succeeded for a whole lease.
    sleep(DEFAULT_TTL * 3 / 2).await;
    assert_delivered(&mut link, "m3").await;
    assert_no_leaves(&mut link).await;
    for node in [&first, &second] {
        assert!(!node.log().contains("was taken over"), "unexpected takeover:\n{}", node.log());
    }
    assert_eq!(shared.log().await, ["m1", "m2", "m3"]);
}

#[tokio::test]
async fn shared_store_requires_name_and_mesh_flags() {
    let server: SocketAddr = "127.0.0.1:9".parse().unwrap();
    let site = ComponentSite::new(server);
    let manifests = site.manifests().display().to_string();
    let args =
        ["serve", "--manifests", &manifests, "--store", "postgres://warren:carrot@127.0.0.1:9/x", "--admin", "off"];
    let output = run(&args, site.dir.path()).await;
    assert_eq!(output.code, 1);
    assert!(output.err.contains("--name is missing"), "{}", output.err);
    let named = [&args[..], &["--name", "a"]].concat();
    let output = run(&named, site.dir.path()).await;
    assert_eq!(output.code, 1);
    assert!(output.err.contains("--mesh is missing"), "{}", output.err);
    let named = [&named[..], &["--mesh", "127.0.0.1:0", "--mesh-plaintext"]].concat();
    let output = run(&named, site.dir.path()).await;
    assert_eq!(output.code, 1);
    assert!(output.err.contains("127.0.0.1:9") && !output.err.contains("carrot"), "{}", output.err);
}

/// Nodes forward each stanza to the node that hosts its room. The forwarding node resends a stanza, ahead of all later
/// ones, until the hosting node reports it as handled. The hosting node must therefore report even a stanza that it
/// cannot parse, such as one with a JID that only another Warren version accepts.
#[tokio::test]
async fn malformed_forwarded_stanza_is_dropped_and_acknowledged() {
    let postgres = postgres().await;
    let shared = SharedSite::new(&postgres, LONG_TTL).await;
    let owner = shared.serve("owner");
    let _link = shared.acceptor.accept(TIMEOUT).await.unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (me, addr, url) = (Incarnation(1), listener.local_addr().unwrap(), shared.url.clone());
    let view = spawn_blocking(move || {
        let mut cluster = Postgres::open(&url, PostgresOptions::default()).unwrap().cluster(PostgresOptions::default());
        cluster.join(&Join { name: "source".into(), incarnation: me, address: addr.to_string().into() }).unwrap();
        cluster.view().unwrap()
    });
    let view = view.await.unwrap();
    let other = view.open().find(|node| node.incarnation != me).unwrap();
    let sides = (ServerSide::plaintext(addr).unwrap(), ClientSide::plaintext(addr).unwrap());
    let (peers, mut events) =
        Peers::start(PeerOptions::new(me, ("source", "rooms.wonderland.lit"), listener, sides)).unwrap();
    peers.set(BTreeMap::from([(other.incarnation, other.address.to_string())]));
    let mut next = async || timeout(TIMEOUT * 2, events.recv()).await.expect("an event in time").unwrap();
    assert_eq!(next().await, Event::Connected(other.incarnation));

    let (from, to) = (Some("mallory@ss--b.evil.lit".to_owned()), Some(ROOM.to_owned()));
    let stanza =
        proto::Stanza { n: 7, kind: proto::stanza::Kind::Message.into(), from, to, ..proto::Stanza::default() };
    peers.send(other.incarnation, [proto::Frame { what: Some(What::Stanza(stanza)) }].into_iter().collect());
    loop {
        match next().await {
            Event::Frame(_, proto::Frame { what: Some(What::Handled(handled)) }) => break assert_eq!(handled.n, [7]),
            Event::Frame(..) => {}
            unexpected => panic!("{unexpected:?}\n{}", owner.log()),
        }
    }
    assert!(owner.wait_for_log("dropping a malformed stanza from another node").await.contains("ss--b.evil.lit"));
    owner.kill().await;
}
