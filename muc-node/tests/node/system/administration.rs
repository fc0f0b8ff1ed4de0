//! Tests of the administration API on a cluster of nodes that share a PostgreSQL store.

mod load;

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use futures::StreamExt;
use tokio::process::Command;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use warren_admin::grpc::Client;
use warren_admin::{ErrorKind, Reply, Request, Service, Severity, Status};
use warren_test_postgres::{Durability, Server};
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::pki;
use warren_tls::Files;

use crate::api::client::{audit_line, call, connect, error, jid, log, next_body, records, rooms, send, status};
use crate::common::{ALICE, BOB, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT};
use crate::docs::markdown::Page;

/// Long enough that a frozen node or database stays in the cluster while a test asks for the status.
const LONG_TTL: &str = "60s";

/// The database, the certificates and the mock XMPP server that a test's nodes share.
struct SharedSite {
    postgres: Server,
    acceptor: Acceptor,
    site: ComponentSite,
    url: String,
    tls: Files,
}

impl SharedSite {
    async fn new() -> Self {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        let [cert, key, ca] = pki::ensure_files(site.dir.path()).unwrap();
        Self { url: postgres.database_url().unwrap(), postgres, acceptor, site, tls: Files { cert, key, ca } }
    }

    async fn serve(&self, name: &str, ttl: &str) -> (NodeProcess, Client) {
        let Files { cert, key, ca } = self.tls.clone();
        let serve = self.site.command().store(&self.url).path("socket", self.site.dir.path()).flag("ttl", ttl);
        let serve = serve.flag("name", name).flag("mesh", "127.0.0.1:0").flag("mesh-name", pki::NAME);
        let node = serve.mutual_tls(&[cert, key, ca]).spawn();
        let api = connect(&node).await;
        (node, api)
    }

    /// Accepts the connection of the node that hosts the rooms, and joins Alice and Bob.
    async fn join(&self) -> Link {
        let mut link = self.acceptor.accept(TIMEOUT).await.unwrap();
        for (user, nick) in [(ALICE, "Alice"), (BOB, "Bob")] {
            link.join(user, &format!("{ROOM}/{nick}"), TIMEOUT).await.unwrap();
        }
        link
    }

    /// Starts the nodes `a`, `b` and `c`, of which `a` hosts the rooms.
    async fn start_three(&self) -> ([(NodeProcess, Client); 3], Link) {
        let a = self.serve("a", LONG_TTL).await;
        let link = self.join().await;
        let nodes = [a, self.serve("b", LONG_TTL).await, self.serve("c", LONG_TTL).await];
        for (_, api) in &nodes {
            wait_for_status(api, |status| status.nodes.iter().filter(|node| node.ready).count() == 3).await;
        }
        (nodes, link)
    }

    /// Runs the block of `docs/backup.md` that calls `program`.
    async fn run_documented(&self, program: &str, variable: &str) {
        let page = Page::read("docs/backup.md");
        let block = page.blocks.iter().find(|block| block.text.contains(program)).unwrap();
        let path = format!("{}:{}", self.postgres.bin_dir().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-ec", &block.text]).env("PATH", path).env(variable, &self.url).current_dir(self.site.dir.path());
        let output = shell.output().await.unwrap();
        assert!(output.status.success(), "{}: {}", block.text, String::from_utf8_lossy(&output.stderr));
    }
}

async fn wait_for_status(api: &Client, condition: impl Fn(&Status) -> bool) -> Status {
    let deadline = Instant::now() + TIMEOUT * 2;
    loop {
        let status = status(api).await;
        if condition(&status) {
            return status;
        }
        assert!(Instant::now() < deadline, "{status:#?}");
        sleep(Duration::from_millis(100)).await;
    }
}

fn severity(status: &Status, reason: &str, subject: &str) -> Option<Severity> {
    let problem = status.problems.iter().find(|problem| problem.reason == reason && problem.subject == subject);
    problem.map(|problem| problem.severity)
}

#[tokio::test]
async fn any_node_forwards_calls_to_the_owner_also_across_a_takeover() {
    let shared = SharedSite::new().await;
    let ([(a, _), (_b, _), (c, api)], mut link) = shared.start_three().await;
    let (listed, notes) = rooms(&api).await;
    assert_eq!((listed[0].node.as_deref(), listed[0].local_occupants, notes.len()), (Some("a"), 2, 0));
    assert_eq!(call(&api, Request::Occupants { room: jid(ROOM) }).await.len(), 2);
    audit_line(&c, "occupants", "succeeded").await;
    assert!(!a.log().contains("administration call"), "only the node that took the call audits it");

    // The client gives up while the owner is frozen. The change completes nevertheless.
    a.signal("STOP");
    let mut abandoned = api.call(Request::Announce { room: Some(jid(ROOM)), text: "closing soon".to_owned() });
    assert!(timeout(Duration::from_secs(1), abandoned.next()).await.is_err());
    drop(abandoned);
    call(&api, log(ROOM)).await;
    a.signal("CONT");
    assert_eq!(audit_line(&c, "announce", "succeeded").await["text"], "closing soon");

    let after = Some(records(&api, log(ROOM)).await.len() as u64);
    let mut followed = api.call(Request::Log { room: jid(ROOM), after, since: None, follow: true });
    send(&mut link, ROOM, "before").await;
    assert_eq!(next_body(&mut followed).await, "before");

    a.kill().await;
    let ban = Request::Ban { room: Some(jid(ROOM)), user: jid("bob@wonderland.lit"), reason: None };
    let (replies, link) = tokio::join!(call(&api, ban), shared.acceptor.accept(TIMEOUT));
    assert!(matches!(replies.last(), Some(Reply::Outcome(outcome)) if outcome.changed), "{replies:?}");
    let line = audit_line(&c, "ban", "succeeded").await;
    assert_eq!([&line["room"], &line["user"]], [ROOM, "bob@wonderland.lit"]);
    let mut link = link.unwrap();
    send(&mut link, ROOM, "after").await;
    assert_eq!(next_body(&mut followed).await, "after");
    assert_eq!(rooms(&api).await.0[0].local_occupants, 1);
}

#[tokio::test]
async fn status_reports_a_frozen_node_and_responds_without_the_database() {
    let shared = SharedSite::new().await;
    let ([(_a, api), (b, _), _c], _link) = shared.start_three().await;
    b.signal("STOP");
    let (frozen, (listed, notes)) = tokio::join!(status(&api), rooms(&api));
    b.signal("CONT");
    let responded: Vec<_> = frozen.nodes.iter().map(|node| (&*node.name, node.responded)).collect();
    assert_eq!(responded, [("a", true), ("b", false), ("c", true)]);
    assert_eq!(severity(&frozen, "NodeUnresponsive", "b"), Some(Severity::Error));
    assert_eq!(listed.len(), 1);
    assert!(matches!(&notes[..], [note] if note.contains("on the node b are missing")), "{notes:?}");

    shared.postgres.kill().unwrap();
    wait_for_status(&api, |status| status.nodes.iter().filter(|node| node.responded).count() == 3).await;
    assert_eq!(error(&api, log(ROOM)).await.kind, ErrorKind::Unavailable);
}

#[tokio::test]
async fn documented_pg_dump_of_a_running_service_restores() {
    let mut shared = SharedSite::new().await;
    let (node, api) = shared.serve("before", "3s").await;
    let mut link = shared.join().await;
    let refusal = error(&api, Request::Backup).await;
    assert!(refusal.kind == ErrorKind::Unsupported && refusal.message.contains("pg_dump"), "{refusal}");

    send(&mut link, ROOM, "saved").await;
    let saved = records(&api, log(ROOM)).await;
    shared.run_documented("pg_dump", "WARREN_STORE").await;
    assert_eq!(shared.site.dir.path().join("warren.dump").metadata().unwrap().mode() & 0o777, 0o600);
    send(&mut link, ROOM, "lost").await;
    node.kill().await;

    shared.url = shared.postgres.database_url().unwrap();
    shared.run_documented("pg_restore", "NEW_STORE").await;
    let (_node, api) = shared.serve("after", "3s").await;
    let mut link = shared.acceptor.accept(TIMEOUT).await.unwrap();
    assert_eq!(records(&api, log(ROOM)).await, saved);
    send(&mut link, ROOM, "restored").await;
}
