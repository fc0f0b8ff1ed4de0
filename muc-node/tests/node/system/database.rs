//! Tests a node whose PostgreSQL database limits its connections, or loses its tables. Needs `pgbouncer`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::Result;
use futures::future::try_join_all;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use warren_store::MAX_NODE_CONNECTIONS;
use warren_test_postgres::{Durability, Server};
use warren_testkit::direct::files;
use warren_testkit::peers::Port;
use warren_testkit::site::{Fleet, HUB, Site};

use crate::common::{Serve, TIMEOUT, eventually, get};
use crate::search::search_in;

/// Runs SQL in the site's database on the shared server.
pub fn sql(site: &Site, statement: &str) -> String {
    Server::shared().sql(&url::Url::parse(&site.store).unwrap().path()[1..], statement).unwrap()
}

/// A pooler in front of a new database on the shared server.
struct Pooler {
    url: String,
    _process: Child,
    _port: Port,
    _dir: TempDir,
}

impl Pooler {
    async fn start(settings: &str) -> Result<Self> {
        let server = Server::shared();
        let dir = tempfile::tempdir()?;
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755))?;
        let port = Port::reserve()?;
        let config = format!(
            "[databases]\n* = host=127.0.0.1 port={} user=warren\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {}\nunix_socket_dir =\nauth_type = any\n{settings}\n",
            server.addr().port(),
            port.addr().port()
        );
        fs::write(dir.path().join("pgbouncer.ini"), config)?;
        let mut command = Command::new("/usr/sbin/pgbouncer");
        if rustix::process::geteuid().is_root() {
            command.arg("--user=nobody");
        }
        command.args(["--quiet", "pgbouncer.ini"]).current_dir(dir.path()).kill_on_drop(true);
        let process = command.spawn().expect("install the package pgbouncer");
        eventually("PgBouncer listens", async || TcpStream::connect(port.addr()).await.is_ok()).await;
        let url = server.database_url()?.replace(&server.addr().to_string(), &port.addr().to_string());
        Ok(Self { url, _process: process, _port: port, _dir: dir })
    }
}

async fn use_every_connection(site: &Site, nick: usize) -> Result<()> {
    let room = site.room("ops");
    let mut client = site.login("alice").await?;
    client.join(&room, &nick.to_string()).await?;
    // The search expects a stable result, so it must not match the files that the other clients post meanwhile.
    let name = format!("chart{nick}");
    let url = client.upload(&format!("{name}.bin"), &files::noise(300_000, 1)).await?;
    client.post_file(&room, &url).await?;
    files::download(&url, TIMEOUT).await?;
    search_in(&mut client, &room, &name, "").await?;
    for command in ["log ops", "account list", "reload"] {
        site.ok(command).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_node_opens_no_more_connections_than_documented() -> Result<()> {
    let manual = include_str!("../../../../docs/clustering.md");
    assert!(manual.contains(&format!("at most {MAX_NODE_CONNECTIONS} connections")));
    let pooler = Pooler::start("").await?;
    let mut fleet = Fleet::new(["hq.fleet.example", "ship.fleet.example"]).await;
    fleet.sites[HUB].store.clone_from(&pooler.url);
    fleet.start().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let hub = &mut fleet.sites[HUB];
    try_join_all((0..4).map(|nick| use_every_connection(hub, nick))).await?;

    // PgBouncer keeps its server connections, so their number is the peak of its clients.
    let count = "SELECT count(*) - 1 FROM pg_stat_activity WHERE datname = current_database() AND usename = 'warren'";
    let peak: usize = sql(hub, count).parse()?;
    assert!((5..=MAX_NODE_CONNECTIONS).contains(&peak), "{peak} connections");
    hub.add_node(hub.binary).await;
    hub.say("two nodes fit the default pool").await;
    Ok(())
}

async fn assert_start_fails(store: &str, remedy: &str) {
    let site = Site::new("hq.fleet.example").await;
    let serve = Serve::new(store).member("a").path("manifests", site.path("manifests")).flag("dns", site.dns.addr());
    let listeners = ["--s2s=127.0.0.1:0", "--c2s=127.0.0.1:0", "--http=127.0.0.1:0", "--c2s-tls=off", "--socket=off"];
    let mut node = serve.args(listeners).spawn();
    assert_eq!(node.wait_for_exit().await.code(), Some(1));
    node.wait_for_log(remedy).await;
    assert!(!node.log().contains("check its"), "{}", node.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_names_the_setting_of_the_pooler() -> Result<()> {
    let cases = [
        ("default_pool_size = 2", "raise default_pool_size"),
        ("max_client_conn = 2", "raise PgBouncer's max_client_conn"),
        // The reset has the same effect as a switch to another server connection.
        ("pool_mode = transaction\nserver_reset_query_always = 1", "pool_mode to session"),
    ];
    let checks = cases.map(|(settings, remedy)| async move {
        let pooler = Pooler::start(settings).await?;
        assert_start_fails(&pooler.url, remedy).await;
        anyhow::Ok(())
    });
    try_join_all(checks).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_names_the_limit_of_the_server() -> Result<()> {
    let server = Server::start(Durability::Memory)?;
    let limit: usize = server.sql("postgres", "SHOW max_connections")?.parse()?;
    server.sql("postgres", "CREATE USER chat")?;
    server.sql("postgres", "CREATE DATABASE chat OWNER chat")?;
    server.sql("postgres", &format!("ALTER SYSTEM SET superuser_reserved_connections = {}", limit - 2))?;
    server.sql("postgres", "CHECKPOINT")?;
    server.kill()?;
    server.restart()?;
    assert_start_fails(&format!("postgres://chat@{}/chat?sslmode=disable", server.addr()), "raise max_connections")
        .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_reports_a_replaced_store_and_is_not_ready_until_it_returns() -> Result<()> {
    let mut site = Site::hub("hq.fleet.example").await;
    site.store = Server::shared().database_url()?;
    site.flags.push("--ttl=6s".to_owned());
    site.start().await;
    site.say("before").await;

    sql(&site, "ALTER SCHEMA public RENAME TO lost; CREATE SCHEMA public");
    let status = site.wait_for_finding("status", "StoreReplaced").await;
    assert!(!status.contains("resume"), "{status}");
    let admin = site.ports.admin.addr();
    let (code, reasons) = get(admin, "/ready").await;
    assert!(code == 503 && reasons.contains("the database was replaced"), "{code} {reasons}");
    // A restart would create an empty store, which is in the way of a restore.
    assert_eq!(get(admin, "/live").await.0, 200);

    sql(&site, "DROP SCHEMA public; ALTER SCHEMA lost RENAME TO public");
    eventually("the node is ready", async || get(admin, "/ready").await.0 == 200).await;
    site.say("after").await;
    site.expect_once("ops", &["before", "after"]).await;
    Ok(())
}
