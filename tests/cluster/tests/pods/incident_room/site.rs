//! The users of one site, and its Alertmanager.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use warren_cluster::{Cluster, eventually_slow};
use warren_testkit::{
    direct::{Connector, DirectClient, read_archive},
    peers::body_of,
    real::{alertmanager::Alertmanager, ntfy::Subscriber},
};

use super::{
    ROOM, block,
    browser::Browser,
    company::{self, Company, XMPP_PORT},
};

pub struct Site {
    pub name: &'static str,
    /// The room's address on this site.
    pub room: String,
    /// Bob, who is in the room.
    pub member: DirectClient,
    /// The notifications of Ann, who is on call and has no client open.
    pub phone: Subscriber,
    pub alertmanager: Alertmanager,
    browser: Browser,
    connector: Connector,
    member_password: String,
    writer_password: String,
}

impl Site {
    /// Logs the users in to a new site, checks that nobody else can enter, and starts Alertmanager.
    pub async fn open(company: &Company, name: &'static str, cluster: &Cluster) -> Result<Self> {
        let domain = company::domain(name);
        let room = format!("{ROOM}@rooms.{domain}");
        let connector = Connector::starttls(company::address(name, XMPP_PORT), &domain, company.public_ca.pem())?;
        let url = company::url(name);
        let log_in = async |user: &str| Browser::log_in(&url, company.public_ca.path(), user).await;

        let outsider = eventually_slow("the node port leads to the site", async || log_in("dan").await).await?;
        let mut outsider = connector.login("dan", &outsider.create_app_password().await?).await?;
        let refusal = outsider.join(&room, "Dan").await.err().context("a user outside the group has entered")?;
        ensure!(refusal.to_string().contains("registration-required"), "{refusal}");
        ensure!(connector.guest().await.is_err(), "a guest has logged in");

        let phone = company.ntfy.subscribe(&log_in("ann").await?.create_ntfy_topic().await?).await?;
        let writer_password = log_in("cara").await?.create_app_password().await?;
        let browser = log_in("bob").await?;
        let member_password = browser.create_app_password().await?;
        let member = enter(&connector, "bob", &member_password, &room).await?;

        let secret = format!("secret/{ROOM}-webhook-alerts");
        let read = ["get", &secret, "-n=payments", "-o=go-template={{.data.url | base64decode}}"];
        let alertmanager = start_alertmanager(&cluster.kubectl().run(&read).await?, &company.public_ca.path()).await?;
        Ok(Self { name, room, member, phone, alertmanager, browser, connector, member_password, writer_password })
    }

    /// Lets Cara enter the room.
    pub async fn connect_writer(&self) -> Result<DirectClient> {
        enter(&self.connector, "cara", &self.writer_password, &self.room).await
    }

    /// The test client answers no probe, so a site may have disconnected it while another cluster was starting.
    pub async fn reconnect_member(&mut self) -> Result<()> {
        self.member = enter(&self.connector, "bob", &self.member_password, &self.room).await?;
        Ok(())
    }

    /// Posts a file that contains its own name, and returns that name.
    pub async fn share_file(&mut self, label: &str) -> Result<String> {
        let name = format!("{label}.log");
        let slot = self.member.request_slot(&name, name.len()).await?;
        let options = ["--request", "PUT", "--header", "Content-Type:", "--data-binary", &name];
        self.browser.request(&slot.put, &options).await?;
        self.member.post_file(&self.room, &slot.get).await?;
        Ok(name)
    }

    pub async fn check_file(&self, url: &str) -> Result<()> {
        ensure!(url.starts_with(&company::url(self.name)), "the file is on another site");
        let content = self.browser.request(url, &[]).await?;
        ensure!(url.rsplit('/').next() == Some(&content), "the file contains {content:?}");
        Ok(())
    }

    /// Reacts to the message of a firing alert.
    pub async fn acknowledge(&mut self, alert: &str) -> Result<()> {
        let heading = format!("[FIRING:1] {alert}");
        let message = self.member.expect(&heading, |it| body_of(it).is_some_and(|body| body.starts_with(&heading)));
        let message = message.await?;
        let id = message.get_child("stanza-id", "urn:xmpp:sid:0").and_then(|id| id.attr("id")).context("no id")?;
        let reaction = format!("<reactions xmlns='urn:xmpp:reactions:0' id='{id}'><reaction>✅</reaction></reactions>");
        self.member.send(&format!("<message to='{}' type='groupchat'>{reaction}</message>", self.room)).await
    }

    /// Waits until the room lists exactly these names and states.
    pub async fn expect_alerts(&mut self, expected: &[(String, &str)]) -> Result<()> {
        let what = format!("{} lists the open alerts", self.name);
        eventually_slow(&what, async || self.member.check_alerts(&self.room, expected).await.map(drop)).await
    }

    /// Returns the bodies in the room's archive.
    pub async fn archive(&mut self) -> Result<Vec<String>> {
        let archive = read_archive(&mut self.member, &self.room, None, &mut Vec::new()).await?;
        Ok(archive.into_iter().map(|(_, body)| body).collect())
    }
}

/// Runs on the host, with the guide's receiver. `url` is the content of the webhook's Secret, and `ca` verifies the site.
async fn start_alertmanager(url: &str, ca: &Path) -> Result<Alertmanager> {
    let mut config: Value = serde_saphyr::from_str(block("webhook_configs")?)?;
    let receiver = config["receivers"][0]["name"].clone();
    config["route"] =
        json!({"receiver": receiver, "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s"});
    // Debian's Alertmanager is too old for `url_file`.
    let webhook = &mut config["receivers"][0]["webhook_configs"][0];
    webhook.as_object_mut().and_then(|fields| fields.remove("url_file")).context("the receiver has no url_file")?;
    webhook["url"] = json!(url);
    webhook["http_config"] = json!({"tls_config": {"ca_file": ca}});
    Alertmanager::start(&config).await
}

async fn enter(connector: &Connector, user: &str, password: &str, room: &str) -> Result<DirectClient> {
    let mut client = connector.login(user, password).await?;
    // A nickname is unique across the sites.
    let nick = client.bare().replace('@', " at ");
    client.join(room, &nick).await?;
    Ok(client)
}
