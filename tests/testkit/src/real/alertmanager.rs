//! A real Alertmanager on loopback, and the alerts that Prometheus would send to it.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use warren_model::UnixMs;

use crate::direct::files::{self, Response};
use crate::peers::child::Program;
use crate::peers::{Child, Port, RunDir};
use crate::poll::retry;

const PROGRAM: &str = "prometheus-alertmanager";
/// Outlasts every test.
const FAR_FUTURE: &str = "2999-01-01T00:00:00Z";

/// The running server. Dropping it kills the process.
pub struct Alertmanager {
    process: Child,
    port: Port,
    _gossip_port: Option<Port>,
    _dir: RunDir,
}

impl Alertmanager {
    /// `config` is the content of `alertmanager.yml`.
    pub async fn start(config: &Value) -> Result<Self> {
        let mut server = Self::spawn(config, None, &[])?;
        server.wait_for_cluster("disabled", 0).await?;
        Ok(server)
    }

    /// Starts two replicas that share their notification log and their silences. Each has its own `externalURL`.
    pub async fn start_pair(config: &Value) -> Result<[Self; 2]> {
        let first = Port::reserve()?;
        let second = Port::reserve()?;
        let flags = [
            format!("--cluster.peer={}", first.addr()),
            format!("--cluster.peer={}", second.addr()),
            "--cluster.gossip-interval=50ms".to_owned(),
            "--cluster.reconnect-interval=1s".to_owned(),
            "--cluster.peer-timeout=2s".to_owned(),
        ];
        let mut pair = [Self::spawn(config, Some(first), &flags)?, Self::spawn(config, Some(second), &flags)?];
        for replica in &mut pair {
            replica.wait_for_cluster("ready", 2).await?;
        }
        Ok(pair)
    }

    fn spawn(config: &Value, gossip_port: Option<Port>, flags: &[String]) -> Result<Self> {
        let dir = RunDir::new()?;
        let port = Port::reserve()?;
        let file = dir.path().join("alertmanager.yml");
        std::fs::write(&file, config.to_string())?;
        let gossip_address = gossip_port.as_ref().map_or_default(|port| port.addr().to_string());
        let args = [
            format!("--config.file={}", file.display()),
            format!("--storage.path={}", dir.path().display()),
            format!("--web.listen-address={}", port.addr()),
            format!("--cluster.listen-address={gossip_address}"),
        ];
        let args = args.iter().chain(flags).map(Into::into).collect();
        let process =
            Child::start(Program { name: PROGRAM, packages: PROGRAM, args, env: Vec::new(), logs: Vec::new() })?;
        Ok(Self { process, port, _gossip_port: gossip_port, _dir: dir })
    }

    async fn wait_for_cluster(&mut self, status: &str, peers: usize) -> Result<()> {
        let is_alive = retry(async || {
            if !self.process.is_alive() {
                return Ok(false);
            }
            let mut stream = TcpStream::connect(self.port.addr()).await?;
            // HTTP/1.0 avoids the chunked encoding.
            stream.write_all(b"GET /api/v2/status HTTP/1.0\r\n\r\n").await?;
            let cluster = &Response::read(stream).await?.json()?["cluster"];
            let is_ready = cluster["status"] == status && cluster["peers"].as_array().map_or(0, Vec::len) == peers;
            ensure!(is_ready, "Alertmanager's cluster is {cluster}");
            Ok(true)
        })
        .await;
        ensure!(is_alive, "Alertmanager has exited\n{}", self.process.report());
        Ok(())
    }

    /// Takes alerts as from Prometheus, such as those of [`firing`] and [`resolved`].
    pub async fn report(&self, alerts: &[Value]) -> Result<()> {
        self.post("alerts", &json!(alerts)).await
    }

    /// Silences the alerts that have this label.
    pub async fn silence(&self, label: &str, value: &str) -> Result<()> {
        let silence = json!({
            "matchers": [{"name": label, "value": value, "isRegex": false}],
            "startsAt": now().to_string(), "endsAt": now().plus(Duration::from_hours(2)).to_string(),
            "createdBy": "alice", "comment": "Maintenance",
        });
        self.post("silences", &silence).await
    }

    async fn post(&self, resource: &str, body: &Value) -> Result<()> {
        let url = format!("http://{}/api/v2/{resource}", self.port.addr());
        let body = body.to_string();
        let response = files::request("POST", &url, &[("Content-Type", "application/json")], body.as_bytes()).await;
        let response = response.with_context(|| self.process.report())?;
        ensure!(response.status == 200, "Alertmanager refuses the {resource}: {}", response.text());
        Ok(())
    }
}

/// An alert that starts now.
pub fn firing(name: &str, severity: &str) -> Value {
    json!({"labels": {"alertname": name, "severity": severity}, "startsAt": now().to_string(), "endsAt": FAR_FUTURE})
}

/// The same alert, which ends now.
pub fn resolved(alert: &Value) -> Value {
    let mut alert = alert.clone();
    alert["endsAt"] = now().to_string().into();
    alert
}

/// The time for `startsAt` and `endsAt`.
pub fn now() -> UnixMs {
    UnixMs(0).plus(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}
