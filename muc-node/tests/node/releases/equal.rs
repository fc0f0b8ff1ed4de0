//! The checks of the stores of three equal sites. `tests/releases/README.md` describes `equal.json`.

use std::fs;

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use warren_testkit::direct::{files, read_archive};
use warren_testkit::peers::Ca;
use warren_testkit::push::PushService;
use warren_testkit::site::Site;

use super::fixture::{load_dump, root};
use super::paired::{check_logs, object, texts};
use super::upgraded::text;
use crate::common::LONG_TIMEOUT;
use crate::web::client::http;

const ROOM: &str = "sre-incidents";
const DOMAINS: [&str; 3] = ["east.fleet.example", "west.fleet.example", "north.fleet.example"];
const RECORDED_S2S_PORTS: [u16; 3] = [5269, 5270, 5271];

/// The recorded sites, and the ntfy server of their users.
pub struct EqualFixture {
    expected: Value,
    sites: Vec<Site>,
    ntfy: PushService,
}

impl EqualFixture {
    pub async fn check(name: &str) -> Result<()> {
        println!("{name}");
        let mut fixture = Self::restore(name).await?;
        check_logs(&fixture.sites, &fixture.expected["log"]).await.context("before the migration")?;
        for site in &mut fixture.sites {
            site.start().await;
        }
        fixture.check_backlog().await;
        fixture.check_file().await?;
        fixture.check_alerts().await
    }

    async fn restore(name: &str) -> Result<Self> {
        let read = |file: &str| fs::read_to_string(root().join(name).join(file));
        let expected: Value = serde_json::from_str(&read("equal.json")?)?;
        let ntfy = PushService::start().await;
        let mut sites = Vec::new();
        for domain in DOMAINS {
            sites.push(Site::empty(domain).await);
        }
        let ports: Vec<_> = sites.iter().map(|site| site.ports.s2s.number()).collect();
        let ca = Ca::new(&sites[0].path("ca"))?;
        let metadata = json!({"name": "ca", "namespace": "warren"});
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"pem": ca.pem()}});
        for site in &mut sites {
            let localise = |recorded: String| {
                let mut local = recorded.replace("http://127.0.0.1:5280", &site.url(""));
                local = local.replace("http://127.0.0.1:2586", &ntfy.origin());
                for (recorded, port) in RECORDED_S2S_PORTS.iter().zip(&ports) {
                    local = local.replace(&format!("127.0.0.1:{recorded}\""), &format!("127.0.0.1:{port}\""));
                    local = local.replace(&format!("\"port\":{recorded}}}"), &format!("\"port\":{port}}}"));
                }
                local
            };
            site.write("site.yaml", &localise(read(&format!("{}.yaml", site.name()))?));
            site.write("ca.yaml", &secret.to_string());
            let dump = localise(read(&format!("{}.sql", site.name()))?);
            site.store = load_dump(name, &dump, &site.path("rooms.db"));
            site.use_certificate(&ca.issue(&[&format!("rooms.{}", site.domain)])?);
            site.env.push(("NO_PROXY", "*".into()));
            text(&expected["password"]).clone_into(&mut site.password);
        }
        Ok(Self { expected, sites, ntfy })
    }

    async fn check_backlog(&self) {
        for site in &self.sites {
            for owed in texts(&self.expected["owed"]) {
                site.expect_once(ROOM, &[owed]).await;
            }
            let retracted = text(&self.expected["retracted"]);
            site.wait_until(&format!("log {}", site.room(ROOM)), |log| !log.contains(retracted)).await;
        }
    }

    async fn check_file(&self) -> Result<()> {
        let file = &self.expected["file"];
        let (_, name) = text(&file["path"]).rsplit_once('/').context("the path has no name")?;
        for site in &self.sites {
            let archive = read_archive(&mut site.login("ben").await?, &site.room(ROOM), None, &mut Vec::new()).await?;
            let (_, url) =
                archive.iter().find(|(_, body)| body.ends_with(name)).context("the archive lacks the file")?;
            ensure!(url.starts_with(&site.url("/files/")), "{} links to {url}", site.name());
            let content = files::download(url, LONG_TIMEOUT).await?;
            ensure!(HEXLOWER.encode(&Sha256::digest(content)) == text(&file["sha256"]), "other data at {url}");
        }
        Ok(())
    }

    /// The new alert comes last, so a page for an old one would arrive first.
    async fn check_alerts(&self) -> Result<()> {
        let request = format!("POST {}", text(&self.expected["webhook"]));
        let mut notifications: Vec<_> = object(&self.expected["alerts"]).values().map(Value::to_string).collect();
        let mut new = self.expected["alerts"]["acknowledged"].clone();
        new["alerts"][0]["fingerprint"] = "0123456789abcdef".into();
        notifications.push(new.to_string().replace("Acknowledged", "Fresh"));
        for notification in notifications {
            let response = http(self.sites[0].ports.http.addr(), &request, &[], &notification).await;
            ensure!(response.status == 200, "{response:?}");
        }
        let page = self.ntfy.next().await;
        ensure!(text(&page.payload["message"]).contains("Fresh"), "{}", page.payload);
        ensure!(page.recipient == text(&self.expected["topic"]), "{}", page.recipient);
        for site in &self.sites {
            let table = site.wait_for("alerts", "Fresh").await;
            let states: Vec<_> = table.lines().skip(1).filter_map(|line| line.split_whitespace().nth(1)).collect();
            ensure!(states == ["paging", "acknowledged"], "{table}");
        }
        Ok(())
    }
}
