//! Two nodes that share a PostgreSQL. Whatever ends one of them, nobody has to join again.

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
use warren_tls::{ClientSide, ServerSide};

use crate::common::{ALICE, BOB, Node, ROOM, SECRET, Site, TIMEOUT, groupchat, manifest, run};

const TTL: Duration = Duration::from_secs(1);

/// A server of its own: some tests stop it.
async fn postgres() -> Server {
    spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap_or_else(|error| panic!("{error:#}"))
}

/// Nodes that share a store and a server to connect to.
struct Sharing {
    acceptor: Acceptor,
    site: Site,
    url: String,
}

impl Sharing {
    async fn on(postgres: &Server) -> Self {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = Site::of(&acceptor);
        let url = postgres.database_url().unwrap();
        Self { acceptor, site, url }
    }

    fn serve(&self, name: &str) -> Node {
        self.serve_with_ttl(name, "1s")
    }

    fn serve_with_ttl(&self, name: &str, ttl: &str) -> Node {
        let mut args = self.site.args();
        let store = args.iter().position(|arg| arg == "--store").unwrap();
        args[store + 1].clone_from(&self.url);
        args.extend(["--name", name, "--ttl", ttl, "--reconnect-max", "100ms"].map(str::to_owned));
        args.extend(["--mesh", "127.0.0.1:0", "--mesh-plaintext"].map(str::to_owned));
        Node::start(&args)
    }

    /// A node that has the link, and one beside it.
    async fn pair(&self) -> (Node, Node, Link) {
        let first = self.serve("first");
        let mut link = self.link().await;
        link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
        link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
        let second = self.serve("second");
        second.said("a session with another node").await;
        (first, second, link)
    }

    async fn link(&self) -> Link {
        self.acceptor.accept(TIMEOUT).await.unwrap()
    }

    /// Ids of the messages in the room's log, in order.
    async fn log(&self) -> Vec<String> {
        let said = run(&["log", ROOM, "--store", &self.url, "--format", "json"], self.site.dir.path()).await;
        assert_eq!(said.code, 0, "{}", said.err);
        let entries = said.out.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        entries
            .filter(|entry| entry["kind"] == "message")
            .map(|entry| entry["client_id"].as_str().unwrap_or_else(|| panic!("{entry}")).to_owned())
            .collect()
    }
}

fn message<'a>(to: &'a str, id: &'a str) -> impl Fn(&Element) -> bool + 'a {
    move |s| s.name() == "message" && s.attr("to") == Some(to) && s.attr("id") == Some(id)
}

/// Alice speaks, and both hear it. She never joins again.
async fn talk(link: &mut Link, id: &str) {
    link.send(groupchat(ALICE, ROOM, id, id)).await.unwrap();
    for user in [ALICE, BOB] {
        link.expect(&format!("{id} at {user}"), TIMEOUT, message(user, id)).await.unwrap();
    }
}

/// No presence says that somebody has gone or come.
async fn nobody_flaps(link: &mut Link) {
    let flaps = |s: &Element| s.name() == "presence" && s.attr("type").is_some();
    link.inbox().expect_none("a leave", Duration::from_millis(300), flaps).await.unwrap();
}

#[tokio::test]
async fn another_server_is_connected_to_whichever_node_is_told() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let (_first, second, _link) = sharing.pair().await;
    let next = Acceptor::bind("cake").await.unwrap();
    sharing.site.declare("site.yaml", &manifest(next.addr().unwrap()).replace(SECRET, "cake"));
    second.signal("HUP");
    let mut link = next.accept(TIMEOUT).await.unwrap();
    talk(&mut link, "m0").await;
}

/// A copy of the YAML in which only the domain differs, with the same database: by manifests, and by an operator.
#[tokio::test]
async fn a_node_of_another_service_ends_and_touches_nothing() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let first = sharing.serve("first");
    let mut link = sharing.link().await;
    for (user, nick) in [(ALICE, "Alice"), (BOB, "Bob")] {
        link.join(user, &format!("{ROOM}/{nick}"), TIMEOUT).await.unwrap();
    }
    let stranger = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&stranger);
    site.declare("site.yaml", &manifest(stranger.addr().unwrap()).replace("rooms.wonderland", "other.wonderland"));
    let manifests = site.manifests().display().to_string();
    for source in [["--manifests", &manifests], ["--domain", "other.wonderland.lit"]] {
        let control = ["--control", "127.0.0.1:0", "--control-plaintext"];
        let mut args = vec!["serve", "--store", &sharing.url, "--admin", "off", "--name", "first", "--ttl", "1s"];
        args.extend(["--mesh", "127.0.0.1:0", "--mesh-plaintext"]);
        args.extend(source);
        args.extend(control.into_iter().filter(|_| source[0] == "--domain"));
        let said = run(&args, site.dir.path()).await;
        assert_eq!(said.code, 1, "{}", said.err);
        for part in ["DatabaseInUse", "rooms.wonderland.lit", "other.wonderland.lit", "a database of its own"] {
            assert!(said.err.contains(part), "{}", said.err);
        }
    }
    talk(&mut link, "m0").await;
    nobody_flaps(&mut link).await;
    drop(first);
}

#[tokio::test]
async fn a_killed_node_is_taken_over_and_nobody_notices() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let (mut first, mut second, mut link) = sharing.pair().await;
    talk(&mut link, "m0").await;
    let mut expected = vec!["m0".to_owned()];
    for round in 1..=5 {
        // In the middle of a talk, of which only what is reflected counts.
        for n in 0..20 {
            link.send(groupchat(ALICE, ROOM, &format!("r{round}-{n}"), "tea")).await.unwrap();
        }
        link.expect("reflection", TIMEOUT, message(ALICE, &format!("r{round}-5"))).await.unwrap();
        let killed = Instant::now();
        first.kill().await;
        let mut next = sharing.link().await;
        let gap = killed.elapsed();
        println!("kill {round}: another node has the link after {gap:?}");
        assert!(gap < TTL + Duration::from_secs(2), "{gap:?}");
        // All that Alice's server was sent before the end of the link counts as reflected.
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
        talk(&mut next, &format!("m{round}")).await;
        nobody_flaps(&mut next).await;
        expected.extend(reflected.into_iter().map(|n| format!("{prefix}{n}")));
        expected.push(format!("m{round}"));
        link = next;
        first = std::mem::replace(&mut second, sharing.serve(&format!("again-{round}")));
        second.said("a session with another node").await;
    }
    let log = sharing.log().await;
    let mut sorted = log.clone();
    sorted.sort();
    sorted.dedup();
    assert_eq!(sorted.len(), log.len(), "an id is twice in the log: {log:?}");
    let mut at = 0;
    for id in &expected {
        let found = log[at..].iter().position(|logged| logged == id);
        at += found.unwrap_or_else(|| panic!("{id} was reflected and is not in its place in the log: {log:?}"));
    }
}

/// Of three nodes two must find that the third refuses. These two have no session yet when they do.
#[tokio::test]
async fn a_node_that_has_just_started_does_not_delay_a_take_over() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let first = sharing.serve_with_ttl("first", "12s");
    let _link = sharing.link().await;
    let second = sharing.serve_with_ttl("second", "12s");
    second.said("a session with another node").await;
    second.signal("STOP");
    first.kill().await;
    let third = sharing.serve_with_ttl("third", "12s");
    third.said("its address refuses").await;
    second.signal("CONT");
    let begin = Instant::now();
    sharing.link().await;
    assert!(begin.elapsed() < Duration::from_secs(8), "it took {:?}:\n{}", begin.elapsed(), second.log());
}

#[tokio::test]
async fn a_node_that_is_stopped_hands_over_at_once() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let (mut first, second, mut link) = sharing.pair().await;
    talk(&mut link, "m1").await;
    link.inbox().take();
    first.signal("TERM");
    let ended = link.ended(TIMEOUT).await.unwrap();
    assert!(!ended.iter().any(|arrival| arrival.stanza.name() == "presence"), "{ended:?}");
    let stopped = Instant::now();
    assert!(first.ended().await.success(), "{}", first.log());
    let mut link = sharing.link().await;
    println!("a stop: another node has the link {:?} after the end of the old one", stopped.elapsed());
    assert!(stopped.elapsed() < TTL, "its good-bye was not heard:\n{}", second.log());
    talk(&mut link, "m2").await;
    nobody_flaps(&mut link).await;
    assert_eq!(sharing.log().await, ["m1", "m2"]);
}

#[tokio::test]
async fn a_frozen_node_finds_itself_replaced() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let (mut first, mut second, mut link) = sharing.pair().await;
    for round in 1..=5 {
        talk(&mut link, &format!("before-{round}")).await;
        // It may be in the middle of a commit.
        for n in 0..200 {
            link.send(groupchat(ALICE, ROOM, &format!("frozen-{round}-{n}"), "tea")).await.unwrap();
        }
        sleep(Duration::from_millis(7 * round)).await;
        first.signal("STOP");
        let frozen = Instant::now();
        let mut next = sharing.link().await;
        println!("a frozen node: another one has the link after {:?}", frozen.elapsed());
        let said = format!("after-{round}");
        talk(&mut next, &said).await;
        let log = sharing.log().await;
        assert_eq!(log.last(), Some(&said));
        // A server that takes the new link closes the old one. What had come by it is in the log.
        let prefix = format!("frozen-{round}-");
        for arrival in link.inbox().take() {
            let id = arrival.stanza.attr("id").filter(|id| id.starts_with(&prefix));
            assert!(id.is_none_or(|id| log.iter().any(|logged| logged == id)), "{id:?} is not in the log: {log:?}");
        }
        drop(link);
        sleep((2 * TTL).saturating_sub(frozen.elapsed())).await;
        first.signal("CONT");
        let status = first.ended().await;
        assert_eq!(status.code(), Some(1), "{}", first.log());
        assert!(first.log().contains("another node has taken over"), "{}", first.log());
        nobody_flaps(&mut next).await;
        assert_eq!(sharing.log().await, log, "it has logged something");
        link = next;
        first = std::mem::replace(&mut second, sharing.serve(&format!("again-{round}")));
        second.said("a session with another node").await;
    }
    let mut log = sharing.log().await;
    let all = log.len();
    log.sort();
    log.dedup();
    assert_eq!(log.len(), all, "an id is twice in the log");
}

#[tokio::test]
async fn an_outage_of_the_database_is_a_pause() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let (first, second, mut link) = sharing.pair().await;
    talk(&mut link, "m1").await;
    postgres.freeze(true).unwrap();
    sleep(3 * TTL).await;
    // What needs no store is answered meanwhile (XEP-0410), unless something of the room waits for it.
    link.send(format!("<iq type='get' from='{ALICE}' to='{ROOM}/Alice' id='self'><ping xmlns='urn:xmpp:ping'/></iq>"))
        .await
        .unwrap();
    let answer = link.expect("self-ping's answer", TIMEOUT, |s| s.attr("id") == Some("self")).await.unwrap();
    assert_eq!(answer.attr("type"), Some("result"), "{}", String::from(&answer));
    link.send(groupchat(ALICE, ROOM, "m2", "when it is back")).await.unwrap();
    sleep(TTL).await;
    postgres.freeze(false).unwrap();
    link.expect("the message that waited", TIMEOUT, message(BOB, "m2")).await.unwrap();
    sleep(3 * TTL).await;
    talk(&mut link, "m3").await;
    nobody_flaps(&mut link).await;
    for node in [&first, &second] {
        assert!(!node.log().contains("was taken over"), "a land grab:\n{}", node.log());
    }
    assert_eq!(sharing.log().await, ["m1", "m2", "m3"]);
}

#[tokio::test]
async fn a_shared_store_wants_a_name() {
    let server: SocketAddr = "127.0.0.1:9".parse().unwrap();
    let site = Site::new(server);
    let manifests = site.manifests().display().to_string();
    let args =
        ["serve", "--manifests", &manifests, "--store", "postgres://warren:carrot@127.0.0.1:9/x", "--admin", "off"];
    let said = run(&args, site.dir.path()).await;
    assert_eq!(said.code, 1);
    assert!(said.err.contains("--name is missing"), "{}", said.err);
    let named = [&args[..], &["--name", "a"]].concat();
    let said = run(&named, site.dir.path()).await;
    assert_eq!(said.code, 1);
    assert!(said.err.contains("--mesh is missing"), "{}", said.err);
    let named = [&named[..], &["--mesh", "127.0.0.1:0", "--mesh-plaintext"]].concat();
    let said = run(&named, site.dir.path()).await;
    assert_eq!(said.code, 1);
    assert!(said.err.contains("127.0.0.1:9") && !said.err.contains("carrot"), "{}", said.err);
}

/// Its source sends a stanza again, before all later ones, until it is handled. A node of another version may take addresses that
/// this one does not.
#[tokio::test]
async fn a_forwarded_stanza_that_cannot_be_read_holds_up_no_others() {
    let postgres = postgres().await;
    let sharing = Sharing::on(&postgres).await;
    let owner = sharing.serve_with_ttl("owner", "30s");
    let _link = sharing.acceptor.accept(TIMEOUT).await.unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (me, addr, url) = (Incarnation(1), listener.local_addr().unwrap(), sharing.url.clone());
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
            ended => panic!("{ended:?}\n{}", owner.log()),
        }
    }
    assert!(owner.said("a stanza from another node is dropped").await.contains("ss--b.evil.lit"));
    owner.kill().await;
}
