//! One cluster, with its site and its Alertmanager.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use warren_cluster::Cluster;
use warren_testkit::real::alertmanager::{Alertmanager, firing};

use super::{
    TEAM,
    api::Api,
    block, cluster,
    company::{self, Company},
    story::soon,
};

pub struct Site {
    pub name: &'static str,
    /// Reads the team's room.
    pub api: Api,
    alertmanager: Option<Sender>,
    pub cluster: Cluster,
}

/// An Alertmanager on the host, and its copy of the webhook's token.
pub struct Sender {
    pub process: Alertmanager,
    _token: NamedTempFile,
}

impl Site {
    pub async fn start(company: &Company, name: &'static str) -> Result<Self> {
        let cluster = cluster::start(company, name).await?;
        let api = match Api::open(company, &cluster, TEAM).await {
            Ok(api) => api,
            Err(error) => {
                cluster::print_state(&cluster).await;
                return Err(error);
            }
        };
        let mut site = Self { name, api, alertmanager: None, cluster };
        site.start_alertmanager(company).await?;
        Ok(site)
    }

    pub fn alertmanager(&self) -> Result<&Alertmanager> {
        Ok(&self.alertmanager.as_ref().with_context(|| format!("{} has no Alertmanager", self.name))?.process)
    }

    pub async fn start_alertmanager(&mut self, company: &Company) -> Result<()> {
        let sender = self.start_sender(company, TEAM).await?;
        sender.process.report(&[firing("Watchdog", "none")]).await?;
        self.alertmanager = Some(sender);
        Ok(())
    }

    pub fn stop_alertmanager(&mut self) {
        self.alertmanager = None;
    }

    /// Starts an Alertmanager with the guide's configuration. It trusts the test's CA, and groups without delay.
    pub async fn start_sender(&self, company: &Company, team: &str) -> Result<Sender> {
        let token = NamedTempFile::new()?;
        let read = async || cluster::read_secret(&self.cluster, team, "webhook-alerts", "token").await;
        std::fs::write(token.path(), soon("the webhook's Secret", read).await?)?;
        let text = block("webhook_configs")?.replace(TEAM, team);
        let mut config: Value =
            serde_saphyr::from_str(&text.replace("https://chat.east.example.org", &company::url(self.name)))?;
        config["route"]["group_wait"] = json!("0s");
        config["route"]["group_interval"] = json!("1s");
        let webhook = &mut config["receivers"][0]["webhook_configs"][0];
        let is_local = webhook["url"].as_str().is_some_and(|url| url.starts_with(&company::url(self.name)));
        ensure!(is_local, "the guide's receiver has another host: {webhook}");
        webhook["http_config"]["authorization"]["credentials_file"] = json!(token.path());
        webhook["http_config"]["tls_config"] = json!({"ca_file": company.public_ca.path()});
        Ok(Sender { process: Alertmanager::start(&config).await?, _token: token })
    }

    /// Fails if `status` has a problem that is not `tolerated`, or if the room lacks a site or cannot page.
    pub async fn check_health(&self, tolerated: &[&str]) -> Result<()> {
        let problems = cluster::problems(&self.cluster).await?;
        ensure!(problems.iter().all(|reason| tolerated.contains(&reason.as_str())), "status reports {problems:?}");
        let path = "{.status.peers[*].state} {.status.conditions[?(@.type=='Paging')].status}";
        cluster::check_room(&self.cluster, TEAM, path, "Joined Joined True").await
    }
}
