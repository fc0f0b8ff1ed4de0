//! Company login against `oidc-provider`, on two nodes behind a load balancer.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use warren_test_postgres::{Durability, Server};
use warren_testkit::peers::{Ca, Port};

use super::harness::{Balancer, SCREENSHOTS, Script};
use crate::common::{NodeProcess, Serve, TIMEOUT, run};
use crate::web::client::{connect_as, connect_session, http, submit};
use crate::web::site::await_ready;

const ANN: &str = "ann@hq.test";
const ROOM: &str = "incidents@rooms.hq.test";
const PEER_ROOM: &str = "incidents@rooms.ship.test";
const PEER_PASSWORD: &str = "correct horse battery";
const WEBHOOK_TOKEN: &str = "0123456789abcdef";

/// The site `hq.test` with two nodes and company login, and the site `ship.test`, which has the account `sam`.
struct World {
    provider: Script,
    issuer: String,
    nodes: Vec<(NodeProcess, Port)>,
    balancer: Balancer,
    peer: (NodeProcess, Port),
    dir: TempDir,
    _ports: [Port; 4],
    _postgres: Server,
}

impl World {
    async fn start(outage_grace: &str) -> Self {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory));
        let reserve = || Port::reserve().unwrap();
        let (dir, http, peer_http) = (tempfile::tempdir().unwrap(), [reserve(), reserve()], reserve());
        let ports = [reserve(), reserve(), reserve(), reserve()];
        let [provider_port, first_s2s, second_s2s, peer_s2s] = ports.each_ref().map(Port::number);
        let balancer = Balancer::start(http[0].addr());
        let (url, issuer) = (url_of(balancer.addr()), format!("https://localhost:{provider_port}"));

        let ca = Ca::new(dir.path()).unwrap();
        let pem = ca.issue(&["localhost"]).unwrap();
        let mut provider = Script::start(
            "oidc-provider.mjs",
            &json!({
                "issuer": issuer,
                "listen": {"host": "127.0.0.1", "port": provider_port},
                "tls": {"cert": pem, "key": pem},
                "client": {"id": "chat", "secret": "the client's secret", "redirectUri": format!("{url}/oidc/callback")},
                "users": {"ann": {"name": "Ann Lee", "groups": ["sre"]}, "bob": {"groups": ["sales"]}},
            }),
        );
        let oidc = json!({
            "issuer": issuer,
            "clientId": "chat",
            "clientSecretRef": {"name": "secrets", "key": "client"},
            "caSecretRef": {"name": "secrets", "key": "ca"},
            "refreshInterval": "1s",
            "outageGrace": outage_grace,
        });
        let hq = [
            service("hq", &json!({"domain": "hq.test", "publicUrl": url, "oidc": oidc})),
            peer("ship", &[peer_s2s]),
            room(&json!({
                "groups": [{"name": "sre", "affiliation": "Member"}],
                "webhooks": [{"name": "ci", "tokenSecretRef": {"name": "secrets", "key": "token"}}],
                "federation": {"jidExposure": "Real"},
            })),
            json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "secrets"},
                "stringData": {"client": "the client's secret", "ca": ca.pem(), "token": WEBHOOK_TOKEN},
            }),
        ];
        let uplink = json!({"mode": "PrimaryPrimary", "join": "Always", "candidates": [{"peer": "hq"}]});
        let clients = json!({
            "domain": "ship.test", "publicUrl": url_of(peer_http.addr()),
            "accountsSecretRef": {"name": "accounts", "key": "all"},
        });
        let ship = [
            service("ship", &clients),
            json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "accounts"},
                "stringData": {"all": format!("sam:{PEER_PASSWORD}")},
            }),
            peer("hq", &[first_s2s, second_s2s]),
            room(&json!({"federation": {"jidExposure": "Real", "remoteMembers": "TrustPeer", "uplink": uplink}})),
        ];
        let write = |name: &str, content: String| {
            std::fs::write(dir.path().join(name), content).unwrap();
            dir.path().join(name).display().to_string()
        };
        let yaml = |objects: &[Value]| objects.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n");
        let (hq, ship, key) =
            (write("hq.yaml", yaml(&hq)), write("ship.yaml", yaml(&ship)), write("key", "k".repeat(32)));

        assert_eq!(provider.read().await.as_deref(), Some("ready"));
        let postgres = postgres.await.unwrap().unwrap();
        let (store, path, mut nodes) = (postgres.database_url().unwrap(), dir.path().display(), Vec::new());
        let serve = |manifests: &str, store: &str, http: &Port, s2s| {
            let serve = Serve::new(store).flag("manifests", manifests).flag("c2s", "off").flag("http", http.addr());
            serve.flag("s2s", format!("127.0.0.1:{s2s}"))
        };
        for (port, (name, s2s)) in http.into_iter().zip([("first", first_s2s), ("second", second_s2s)]) {
            let member = serve(&hq, &store, &port, s2s).member(name).flag("token-key", &key);
            let node = member.flag("socket", format!("{path}/{name}.sock")).spawn();
            await_ready(&node, port.addr()).await;
            nodes.push((node, port));
        }
        let peer = (serve(&ship, &format!("sqlite:{path}/ship.db"), &peer_http, peer_s2s).spawn(), peer_http);
        await_ready(&peer.0, peer.1.addr()).await;
        Self { provider, issuer, nodes, balancer, peer, dir, _ports: ports, _postgres: postgres }
    }

    fn node(&self, index: usize) -> SocketAddr {
        self.nodes[index].1.addr()
    }

    async fn tell_provider(&mut self, command: Value) {
        self.provider.write(&command.to_string()).await;
        assert_eq!(self.provider.read().await.as_deref(), Some("done"));
    }

    /// Fetches `url` as a browser would, and returns the last URL of the redirects.
    async fn browse(&self, url: &str) -> String {
        let mut curl = Command::new("curl");
        curl.args(["-sSL", "--noproxy", "*", "-b", "cookies", "-c", "cookies", "-o", "page", "-w", "%{url_effective}"]);
        let output = curl.args(["--cacert", "ca.pem", url]).current_dir(self.dir.path()).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Logs Ann in without a browser, and returns her session cookie.
    async fn log_in(&self) -> String {
        let url = url_of(self.balancer.addr());
        let form = self.browse(&format!("{url}/oidc/login")).await;
        let end = self.browse(&format!("{form}?user=ann")).await;
        let read = |name| std::fs::read_to_string(self.dir.path().join(name)).unwrap();
        assert_eq!(end, format!("{url}/chat"), "{}\n{}", read("page"), self.nodes[0].0.log());
        let cookies = read("cookies");
        cookies[cookies.find("warren-session").unwrap()..].lines().next().unwrap().replace('\t', "=")
    }

    async fn await_provider_problem(&self, is_reported: bool) {
        let status = async || run(&["status", "--socket", "first.sock"], self.dir.path()).await.out;
        eventually("a change of the status", async || status().await.contains("LoginProviderFailing") == is_reported)
            .await;
    }
}

fn url_of(addr: SocketAddr) -> String {
    format!("http://localhost:{}", addr.port())
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "warren.chat/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn service(site: &str, clients: &Value) -> Value {
    let s2s = json!({"requireTls": false, "mechanisms": ["Dialback"], "deniedNetworks": ["0.0.0.0/0", "::/0"]});
    let (domain, home) = (format!("rooms.{site}.test"), format!("{site}.test"));
    object(
        "MucService",
        "chat",
        &json!({"domain": domain, "homeDomains": [home], "transport": {"s2s": s2s}, "clients": clients}),
    )
}

fn peer(site: &str, ports: &[u16]) -> Value {
    let spec = json!({
        "domain": format!("rooms.{site}.test"),
        "flavour": "Warren",
        "vouch": {"domains": [format!("{site}.test")]},
        "rooms": {"localparts": ["incidents"]},
        "endpoints": ports.iter().map(|port| json!({"host": "127.0.0.1", "port": port})).collect::<Vec<_>>(),
    });
    object("FederationPeer", site, &spec)
}

/// The members-only room, on either site.
fn room(settings: &Value) -> Value {
    let mut spec = settings.clone();
    spec["serviceRef"] = json!({"name": "chat"});
    spec["bookmark"] = true.into();
    spec["config"] = json!({"membersOnly": true});
    spec["affiliations"] = json!({"entries": [{"jid": "sam@ship.test", "affiliation": "Member"}]});
    object("FederatedRoom", "incidents", &spec)
}

async fn eventually(what: &str, condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT * 2;
    while !condition().await {
        assert!(Instant::now() < deadline, "{what} never happened");
        sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn browser_logs_in_talks_to_another_site_and_survives_its_node() {
    let mut world = World::start("1h").await;
    let options = json!({
        "url": url_of(world.balancer.addr()), "issuer": world.issuer, "room": ROOM, "member": "ann", "outsider": "bob",
        "peerUrl": url_of(world.peer.1.addr()), "peerRoom": PEER_ROOM, "screenshots": SCREENSHOTS,
        "peerUser": {"name": "sam", "password": PEER_PASSWORD},
    });
    let (mut browser, mut native) = (Script::start("company-login.mjs", &options), None);
    while let Some(line) = browser.read().await {
        let step: Value = serde_json::from_str(&line).unwrap();
        let password = step["password"].as_str().unwrap_or_default();
        match step["step"].as_str().unwrap() {
            "at-provider" => world.balancer.switch_to(world.node(1)),
            "kill-node" => {
                world.nodes.remove(1).0.kill().await;
                world.balancer.switch_to(world.node(0));
            }
            "revoked" => assert!(connect_as(world.node(0), ANN, password).await.is_none()),
            "app-password" => native = connect_as(world.node(0), ANN, password).await,
            "disable" => world.tell_provider(json!({"users": {"ann": {"disabled": true}}})).await,
            other => panic!("unknown step {other}"),
        }
        browser.write("").await;
    }
    assert!(browser.succeeded().await, "{}", world.nodes[0].0.log());
    native.expect("the app password is accepted").skip_to("not-authorized").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refresh_follows_new_keys_and_groups_and_outlasts_an_outage() {
    let mut world = World::start("1h").await;
    let cookie = world.log_in().await;
    let mut ann = connect_session(world.node(1), &cookie).await;
    ann.join(ROOM, "Ann").await.unwrap();

    world.tell_provider(json!({"outage": true})).await;
    world.await_provider_problem(true).await;
    for node in [0, 1] {
        let request = format!("POST /hooks/incidents/ci/{WEBHOOK_TOKEN}");
        assert_eq!(http(world.node(node), &request, &[], &format!("through node {node}")).await.status, 200);
        ann.skip_to(&format!("through node {node}")).await;
    }

    world.tell_provider(json!({"outage": false, "rotateKeys": true, "users": {"ann": {"groups": ["sales"]}}})).await;
    ann.skip_to("code='321'").await;
    world.await_provider_problem(false).await;
    assert!(http(world.node(0), "GET /account", &[("Cookie", &cookie)], "").await.body.contains("sales"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_outage_suspends_an_app_password_until_the_provider_returns() {
    let mut world = World::start("5s").await;
    let page = submit(world.node(0), "/account", &world.log_in().await, "label=laptop").await.body;
    let password = page.split("app-password\">").nth(1).unwrap().split('<').next().unwrap();
    let mut ann = connect_as(world.node(1), ANN, password).await.unwrap();

    world.tell_provider(json!({"outage": true})).await;
    ann.skip_to("not-authorized").await;
    world.tell_provider(json!({"outage": false})).await;
    world.await_provider_problem(false).await;
    eventually("a login", async || connect_as(world.node(1), ANN, password).await.is_some()).await;

    let forged = http(world.node(0), "GET /oidc/callback?code=x&state=y", &[], "").await;
    assert!(forged.status == 400 && forged.body.contains("another browser"), "{forged:?}");
}
