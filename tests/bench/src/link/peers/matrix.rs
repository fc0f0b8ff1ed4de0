//! Two federated Synapse homeservers. Their names are their addresses on the link, so they need no DNS.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use warren_test_netns::ShapedLink;
use warren_testkit::peers::Child;
use warren_testkit::peers::child::Program;

use super::{Chat, Inbox, Network, Settings};
use crate::link::paired::{ACCOUNTS, HUB, SHIP};
use crate::link::users::CASTS;

/// Names the Python interpreter that has the package `matrix-synapse`.
const PYTHON_VARIABLE: &str = "SYNAPSE_PYTHON";
const CLIENT_PORT: u16 = 8008;
const FEDERATION_PORT: u16 = 8448;
const START_TIMEOUT: Duration = Duration::from_mins(5);

pub(super) struct Matrix {
    users: [Vec<User>; 2],
    inboxes: Vec<Inbox>,
    room: String,
    transactions: u32,
    _servers: [Child; 2],
    network: Network,
}

#[derive(Clone)]
struct User {
    server: SocketAddr,
    token: String,
}

impl Matrix {
    pub async fn start(settings: Settings) -> Result<Self> {
        let network = Network::new()?;
        let mut servers = [start_server(&network, HUB, settings)?, start_server(&network, SHIP, settings)?];
        let mut users = [Vec::new(), Vec::new()];
        for site in [HUB, SHIP] {
            let addr = SocketAddr::from((network.hosts[site].addr(), CLIENT_PORT));
            let deadline = Instant::now() + START_TIMEOUT;
            while TcpStream::connect(addr).await.is_err() {
                let server = &mut servers[site];
                ensure!(server.is_alive() && Instant::now() < deadline, "Synapse has not started\n{}", server.report());
                sleep(Duration::from_millis(500)).await;
            }
            for nick in &CASTS[site].nicks[..ACCOUNTS] {
                users[site].push(User::register(addr, nick).await?);
            }
        }
        let created = users[HUB][0].call("POST", "createRoom", &json!({"preset": "public_chat"})).await?;
        let room = created["room_id"].as_str().context("the room has no id")?.to_owned();
        let join = format!("join/{room}?server_name={}", server_name(&network, HUB));
        for user in users.iter().flatten().skip(1) {
            user.call("POST", &join, &json!({}))
                .await
                .with_context(|| servers.each_ref().map(Child::report).concat())?;
        }
        let inboxes = users.iter().map(|users| users[0].follow()).collect();
        Ok(Self { users, inboxes, room, transactions: 0, _servers: servers, network })
    }
}

fn server_name(network: &Network, site: usize) -> String {
    format!("{}:{FEDERATION_PORT}", network.link.addr(site))
}

fn start_server(network: &Network, site: usize, settings: Settings) -> Result<Child> {
    let python = std::env::var(PYTHON_VARIABLE)
        .with_context(|| format!("set {PYTHON_VARIABLE}, or run `make bench-link ONLY=peers`"))?;
    let dir = network.dir.path().join(site.to_string());
    fs::create_dir(&dir)?;
    let pem = network.ca.issue(&[CASTS[site].home])?;
    let listener = |port: u16, tls: bool, name: &str| json!({"port": port, "type": "http", "tls": tls, "bind_addresses": ["0.0.0.0"], "resources": [{"names": [name], "compress": tls && settings == Settings::Tuned}]});
    let unlimited = json!({"per_second": 1000, "burst_count": 1000});
    let mut config = json!({
        "server_name": server_name(network, site),
        "listeners": [listener(CLIENT_PORT, false, "client"), listener(FEDERATION_PORT, true, "federation")],
        "database": {"name": "sqlite3", "args": {"database": dir.join("homeserver.db")}},
        "media_store_path": dir.join("media"),
        "signing_key_path": dir.join("signing.key"),
        "macaroon_secret_key": "benchmark",
        "tls_certificate_path": pem,
        "tls_private_key_path": pem,
        "federation_verify_certificates": false,
        // The default list covers the link's addresses, and the allow list does not apply to a literal address.
        "ip_range_blacklist": [],
        "trusted_key_servers": [],
        "report_stats": false,
        "enable_registration": true,
        "enable_registration_without_verification": true,
        "bcrypt_rounds": 4,
        "rc_registration": unlimited,
        "rc_message": unlimited,
        "rc_joins": {"local": unlimited, "remote": unlimited},
        "rc_joins_per_room": unlimited,
    });
    if settings == Settings::Tuned {
        config["presence"] = json!({"enabled": false});
        config["federation"] = json!({
            "client_timeout": "180s",
            "max_short_retry_delay": "2s",
            "max_long_retry_delay": "5s",
            "destination_min_retry_interval": "5s",
            "destination_retry_multiplier": 1,
            "destination_max_retry_interval": "10s",
        });
    }
    let file = dir.join("homeserver.yaml");
    fs::write(&file, config.to_string())?;
    let args = vec!["-m".into(), "synapse.app.homeserver".into(), "--config-path".into(), file.into()];
    let program = Program { name: python.leak(), packages: "python3-venv", args, env: Vec::new(), logs: Vec::new() };
    Child::start(program.on(&network.hosts[site]))
}

impl User {
    async fn register(server: SocketAddr, nick: &str) -> Result<Self> {
        let request =
            json!({"username": nick.to_lowercase(), "password": "benchmark", "auth": {"type": "m.login.dummy"}});
        let response = Self { server, token: String::new() }.call("POST", "register", &request).await?;
        Ok(Self { server, token: response["access_token"].as_str().context("the account has no token")?.to_owned() })
    }

    /// Calls the client API. HTTP/1.0 keeps the response in one piece.
    async fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let authorization =
            if self.token.is_empty() { String::new() } else { format!("Authorization: Bearer {}\r\n", self.token) };
        let request = format!(
            "{method} /_matrix/client/v3/{path} HTTP/1.0\r\n{authorization}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut socket = TcpStream::connect(self.server).await?;
        socket.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        socket.read_to_string(&mut response).await?;
        let (head, body) = response.split_once("\r\n\r\n").context("the response is incomplete")?;
        ensure!(head.split(' ').nth(1) == Some("200"), "{method} {path} failed: {body}");
        Ok(serde_json::from_str(body)?)
    }

    /// Polls for events, as a client does.
    fn follow(&self) -> Inbox {
        const FILTER: &str = "%7B%22room%22:%7B%22timeline%22:%7B%22limit%22:100%7D%7D%7D";
        let user = self.clone();
        let (recorder, received) = watch::channel(String::new());
        tokio::spawn(async move {
            let mut since = String::new();
            while let Ok(events) =
                user.call("GET", &format!("sync?timeout=30000&filter={FILTER}{since}"), &Value::Null).await
            {
                since = format!("&since={}", events["next_batch"].as_str().unwrap_or_default());
                recorder.send_modify(|all| all.push_str(&events.to_string()));
            }
        });
        Inbox(received)
    }
}

impl Chat for Matrix {
    fn link(&self) -> &ShapedLink {
        &self.network.link
    }

    async fn send(&mut self, site: usize, user: usize, text: &str) -> Result<String> {
        self.transactions += 1;
        let path = format!("rooms/{}/send/m.room.message/{}", self.room, self.transactions);
        self.users[site][user].call("PUT", &path, &json!({"msgtype": "m.text", "body": text})).await?;
        Ok(json!(text).to_string())
    }

    async fn receive(&mut self, site: usize, key: &str) -> Result<()> {
        self.inboxes[site].wait_for(key).await
    }
}
