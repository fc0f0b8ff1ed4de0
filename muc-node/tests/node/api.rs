//! Tests of the administration API on one node: its listeners, its audit lines, and the calls that read the store.

mod backup;
pub mod client;
mod reads;

use std::os::unix::fs::MetadataExt;

use futures::StreamExt;
use serde_json::json;
use warren_admin::grpc::Client;
use warren_admin::{ErrorKind, Reply, Request, Service};
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::node::{Serve, sqlite};
use warren_testkit::pki;
use warren_tls::{ClientSide, Files};

use self::client::{audit_line, call, connect, error, jid, log, next, socket_path, status};
use crate::common::{ALICE, ComponentSite, LONG_TIMEOUT, NodeProcess, ROOM, SECRET, TIMEOUT};

/// A node on SQLite, with Alice as an occupant of [`ROOM`].
struct Running {
    site: ComponentSite,
    node: NodeProcess,
    link: Link,
    api: Client,
    acceptor: Acceptor,
}

impl Running {
    async fn start() -> Self {
        Self::start_with(|_| Vec::new()).await
    }

    /// Calls `prepare` before the node starts. It may change the site's files, and returns additional arguments for the
    /// node.
    async fn start_with(prepare: impl FnOnce(&ComponentSite) -> Vec<String>) -> Self {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        let socket = site.dir.path().join("admin.sock");
        let node = site.command().path("socket", &socket).args(prepare(&site)).spawn();
        let mut link = acceptor.accept(LONG_TIMEOUT).await.unwrap();
        link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
        Self { site, node, link, api: Client::unix(socket), acceptor }
    }
}

#[tokio::test]
async fn default_socket_is_private_and_shutdown_leaves_no_files_behind() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = site.serve();
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    let socket = socket_path(&node).await;
    assert_eq!(socket.metadata().unwrap().mode() & 0o777, 0o600);
    assert_eq!(call(&connect(&node).await, Request::Rooms).await.len(), 1);

    node.signal("TERM");
    link.wait_for_close(TIMEOUT).await.unwrap();
    assert!(node.wait_for_exit().await.success());
    assert!(!socket.exists());
    assert!(!site.dir.path().join("rooms.db-wal").exists(), "the database file is complete by itself");
}

#[tokio::test]
async fn socket_can_be_disabled() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.command().flag("socket", "off").spawn();
    node.wait_for_log("the store is open").await;
    assert!(!node.log().contains("administration socket"), "{}", node.log());
}

#[tokio::test]
async fn control_listener_serves_a_node_without_a_service_and_audits_the_named_caller() {
    let dir = tempfile::tempdir().unwrap();
    let files = pki::ensure_files(dir.path()).unwrap();
    let serve = Serve::new(&sqlite(&dir.path().join("rooms.db"))).path("socket", dir.path()).flag("admin", "off");
    let node = serve.flag("control", "127.0.0.1:0").mutual_tls(&files).spawn();
    let [cert, key, ca] = files;
    let line: serde_json::Value = serde_json::from_str(&node.wait_for_log("the control listener is up").await).unwrap();
    let addr = line["addr"].as_str().unwrap().parse().unwrap();
    let operator = Client::tcp(addr, ClientSide::mutual(Files { cert, key, ca }, pki::NAME).unwrap());

    for api in [&operator, &connect(&node).await] {
        let status = status(api).await;
        assert_eq!((&*status.domain, status.nodes[0].responded, status.nodes[0].ready), ("", true, false));
        assert!(error(api, Request::Rooms).await.message.contains("has no MucService yet"));
    }
    error(&operator.on_behalf_of("carol@example.org"), log(ROOM)).await;
    let line = audit_line(&node, "log", "failed").await;
    assert_eq!([&line["caller"], &line["via"]], [&json!("carol@example.org"), &json!("control")]);

    let unauthenticated = Client::tcp(addr, ClientSide::plaintext(addr).unwrap());
    assert_eq!(error(&unauthenticated, Request::Status).await.kind, ErrorKind::Unavailable);
}

#[tokio::test]
async fn every_end_of_a_call_is_audited_despite_a_quiet_log_filter() {
    let Running { mut node, link, api, site, .. } = Running::start_with(|_| vec!["--log=error".to_owned()]).await;
    status(&api).await;
    call(&api, Request::Export { jid: jid("alice@wonderland.lit") }).await;
    let line = audit_line(&node, "export", "succeeded").await;
    let uid = site.dir.path().metadata().unwrap().uid();
    assert!(line["caller"].as_str().unwrap().contains(&format!("uid {uid}")), "{line}");
    assert_eq!([&line["via"], &line["pid"]], [&json!("socket"), &json!(std::process::id())]);
    assert_eq!(line["jid"], "alice@wonderland.lit");

    assert_eq!(error(&api, log("attic@rooms.wonderland.lit")).await.kind, ErrorKind::NotFound);
    let line = audit_line(&node, "log", "failed").await;
    assert_eq!(line["room"], "attic@rooms.wonderland.lit");
    assert!(line["detail"].as_str().unwrap().starts_with("there is no room"), "{line}");

    let follow = Request::Log { room: jid(ROOM), after: None, since: None, follow: true };
    let (mut abandoned, mut open) = (api.call(follow.clone()), api.call(follow));
    for replies in [&mut abandoned, &mut open] {
        assert!(matches!(next(replies).await, Reply::Record(_)));
    }
    audit_line(&node, "log", "started").await;
    drop(abandoned);
    audit_line(&node, "log", "cancelled").await;

    node.signal("TERM");
    link.wait_for_close(TIMEOUT).await.unwrap();
    assert!(node.wait_for_exit().await.success());
    audit_line(&node, "log", "interrupted").await;
    let last = open.collect::<Vec<_>>().await.pop().unwrap();
    assert_eq!(last.unwrap_err().kind, ErrorKind::Unavailable);
    assert_eq!(node.log().matches("administration call").count(), 6, "status is not audited:\n{}", node.log());
}

#[tokio::test]
async fn readers_at_their_limit_do_not_lock_out_other_calls() {
    let running = Running::start().await;
    let api = &running.api;
    let follow = Request::Log { room: jid(ROOM), after: None, since: None, follow: true };
    let mut followers: Vec<_> = (0..64).map(|_| api.call(follow.clone())).collect();
    for replies in &mut followers {
        next(replies).await;
    }
    assert!(error(api, log(ROOM)).await.message.contains("already running 64 calls"));
    assert!(status(api).await.nodes[0].responded);
}
