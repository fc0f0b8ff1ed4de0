//! Posts as Alertmanager does: in its format, on a persistent connection, and again after a server error.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use warren_testkit::poll::LONG_TIMEOUT;
use warren_testkit::real::alertmanager::now;
use warren_testkit::site::Site;

use super::sites::{ROOM, TOKEN};

/// The first of Alertmanager's pauses, each of which is half as long again as the last.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The notification of the group `name`, with one firing alert for each instance.
pub fn notification(name: &str, severity: &str, instances: usize) -> Value {
    let alert = |instance| {
        let instance = format!("node-{instance}.example.org:9100");
        json!({
            "status": "firing",
            "labels": {"alertname": name, "severity": severity, "job": "node", "instance": instance},
            "annotations": {"summary": format!("The disk of {instance} has only 2 % free")},
            "startsAt": now().to_string(),
            "endsAt": "0001-01-01T00:00:00Z",
            "generatorURL": "https://prometheus.example.org/graph?g0.expr=node_filesystem_avail_ratio+%3C+0.05",
            "fingerprint": HEXLOWER.encode(&Sha256::digest(format!("{name} {instance}"))[..8]),
        })
    };
    json!({
        "version": "4", "receiver": "ops", "status": "firing", "truncatedAlerts": 0,
        "groupKey": format!("{{}}:{{alertname={name:?}}}"),
        "groupLabels": {"alertname": name},
        "commonLabels": {"alertname": name, "severity": severity, "job": "node"},
        "commonAnnotations": {},
        "externalURL": "https://alertmanager.example.org",
        "alerts": (0..instances).map(alert).collect::<Value>(),
    })
}

pub struct Sender {
    addr: SocketAddr,
    stream: Option<BufReader<TcpStream>>,
    /// The posts that got a server error.
    pub retries: usize,
}

impl Sender {
    pub fn new(site: &Site) -> Self {
        Self { addr: site.addr(&site.ports.http), stream: None, retries: 0 }
    }

    /// Returns when the site has taken the post.
    pub async fn post(&mut self, webhook: &str, body: &str) -> Result<()> {
        let head = format!(
            "POST /hooks/{ROOM}/{webhook}/{TOKEN} HTTP/1.1\r\nHost: {}\r\nUser-Agent: Alertmanager/0.28.1\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            self.addr,
            body.len()
        );
        let mut delay = FIRST_RETRY_DELAY;
        loop {
            let is_reused = self.stream.is_some();
            let response = timeout(LONG_TIMEOUT, self.exchange(&head, body)).await;
            let response = response.context("the webhook does not respond")?;
            // The node ends a persistent connection after a minute.
            if response.is_err() && is_reused {
                self.stream = None;
                continue;
            }
            let (status, text) = response?;
            if status == 200 {
                return Ok(());
            }
            ensure!(status >= 500 && delay < LONG_TIMEOUT / 2, "the webhook has responded with {status}: {text}");
            self.stream = None;
            self.retries += 1;
            sleep(delay).await;
            delay += delay / 2;
        }
    }

    async fn exchange(&mut self, head: &str, body: &str) -> Result<(u16, String)> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => none.insert(BufReader::new(TcpStream::connect(self.addr).await?)),
        };
        stream.write_all([head, body].concat().as_bytes()).await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(stream.read_line(&mut head).await? > 0, "the site has closed the connection");
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut text = vec![0; length.context("the response has no length")?.parse()?];
        stream.read_exact(&mut text).await?;
        let status = head.split(' ').nth(1).context("the response has no status")?.parse()?;
        Ok((status, String::from_utf8(text)?))
    }
}
