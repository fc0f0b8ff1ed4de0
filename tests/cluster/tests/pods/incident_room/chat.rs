//! Checks the room's messages and files, with users who log in on every site. They have no phones.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use warren_cluster::eventually_slow;
use warren_testkit::{
    direct::{Connector, DirectClient, read_archive},
    peers::body_of,
    real::alertmanager::firing,
};

use super::{
    SITES, TEAM,
    browser::Browser,
    company::{self, Company, XMPP_PORT},
    room_of,
    site::Site,
    story::{Story, soon},
    writer::Writer,
};

/// Allows for a busy machine. A benchmark checks the time.
const FAILOVER_TIMEOUT: Duration = Duration::from_mins(1);
/// Each notice about a gap has one of these phrases.
const GAP_PHRASES: [&str; 3] = ["missing", "will not", "may not have"];
/// Part of the name of each warning.
const BEFORE: &str = "-before-";

#[derive(Default)]
pub struct Chat {
    users: BTreeMap<&'static str, Users>,
    writers: BTreeMap<&'static str, Writer>,
    /// The messages that must be on every site, as [`key`] names them.
    stored: BTreeSet<String>,
    /// The names of the warnings that every site must list.
    warnings: BTreeSet<String>,
}

impl Chat {
    /// Logs the users in to a new site.
    pub async fn open(&mut self, company: &Company, site: &'static str) -> Result<()> {
        self.users.insert(site, Users::log_in(company, site).await?);
        Ok(())
    }

    pub async fn say(&self, site: &str, text: &str) -> Result<()> {
        let users = self.users(site)?;
        let mut reader = users.enter_as_reader().await?;
        reader.send_groupchat(&users.room, text).await?;
        // The room responds to this request after it has handled the message.
        reader.open_alerts(&users.room).await?;
        reader.close().await
    }

    /// Gives each site a writer, a warning and a file, before the loss of the site `lost`.
    pub async fn start_writing(&mut self, sites: &[Site], lost: &str) -> Result<()> {
        for site in sites {
            let label = format!("{}{BEFORE}{lost}", site.name);
            let users = self.users(site.name)?;
            let file = users.share_file(&label).await?;
            let client = users.enter("writer", &users.writer_password).await?;
            let writer = Writer::start(client, users.room.clone(), label.clone());
            self.writers.insert(site.name, writer);
            site.alertmanager()?.report(&[firing(&label, "warning")]).await?;
            self.stored.extend([format!("[FIRING:1] {label}"), file]);
            self.warnings.insert(label);
        }
        self.expect_everywhere().await
    }

    pub fn forget(&mut self, site: &str) {
        self.writers.remove(site);
        self.users.remove(site);
    }

    /// Lets the two remaining sites exchange messages and a file.
    pub async fn talk_without(&mut self, lost: &str) -> Result<()> {
        let remaining: Vec<_> = self.users.values().collect();
        let [first, second] = remaining[..] else { bail!("{} sites remain", remaining.len()) };
        let mut readers = [first.enter_as_reader().await?, second.enter_as_reader().await?];
        let texts = [format!("text {lost} is lost"), format!("text {lost} is indeed lost")];
        for (users, text) in [first, second].into_iter().zip(&texts) {
            readers[0].send_groupchat(&users.room, text).await?;
            readers[1].expect_within(FAILOVER_TIMEOUT, text, |it| body_of(it).as_ref() == Some(text)).await?;
            readers.reverse();
        }
        let file = second.share_file(&format!("without-{lost}")).await?;
        self.stored.extend(texts.into_iter().chain([file]));
        Ok(())
    }

    /// Ends the writers, and waits until all sites have the same messages and warnings.
    pub async fn finish_writing(&mut self, sites: &[Site]) -> Result<()> {
        for writer in std::mem::take(&mut self.writers).into_values() {
            self.stored.extend(writer.finish().await?);
        }
        // Each site must also have what only another site's archive shows.
        for archive in self.read_archives().await? {
            self.stored.extend(archive.iter().filter_map(|body| key(body)));
        }
        self.expect_everywhere().await?;
        for site in sites {
            soon(&format!("the warnings on {}", site.name), async || {
                let alerts = site.api.alerts().await?;
                let quiet: Vec<_> = alerts.iter().filter(|alert| alert.state == "quiet").collect();
                let is_listed = |name: &String| quiet.iter().any(|alert| alert.name == *name);
                ensure!(quiet.len() == self.warnings.len() && self.warnings.iter().all(is_listed), "{quiet:?}");
                Ok(())
            })
            .await?;
        }
        println!("each site has the same {} messages", self.stored.len());
        Ok(())
    }

    /// Waits until each archive has each message once and no notice of a gap, and each site serves the files itself.
    async fn expect_everywhere(&self) -> Result<()> {
        for (users, archive) in self.users.values().zip(self.read_archives().await?) {
            let site = users.site;
            let mut keys = BTreeSet::new();
            for body in &archive {
                ensure!(!GAP_PHRASES.iter().any(|phrase| body.contains(phrase)), "{site} claims: {body}");
                ensure!(key(body).is_none_or(|key| keys.insert(key)), "{site} has {body:?} twice");
                if body.starts_with("https://") {
                    eventually_slow(&format!("{site} serves {body}"), async || users.check_file(body).await).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the bodies in each site's archive, as soon as it has all stored messages.
    async fn read_archives(&self) -> Result<Vec<Vec<String>>> {
        let mut archives = Vec::new();
        for users in self.users.values() {
            let mut reader = users.enter_as_reader().await?;
            let read = async || {
                let archive = read_archive(&mut reader, &users.room, None, &mut Vec::new()).await?;
                let keys: BTreeSet<_> = archive.iter().filter_map(|(_, body)| key(body)).collect();
                let absent: Vec<_> = self.stored.difference(&keys).collect();
                ensure!(absent.is_empty(), "it lacks {absent:?}");
                Ok(archive.into_iter().map(|(_, body)| body).collect())
            };
            archives.push(eventually_slow(&format!("{} has every message", users.site), read).await?);
            reader.close().await?;
        }
        Ok(archives)
    }

    fn users(&self, site: &str) -> Result<&Users> {
        self.users.get(site).with_context(|| format!("no user has logged in to {site}"))
    }
}

/// Identifies a message on all sites: by its text, its file's name or its warning. Other messages have no key.
pub fn key(body: &str) -> Option<String> {
    if body.starts_with("https://") {
        body.rsplit('/').next().map(str::to_owned)
    } else if body.starts_with("[FIRING") && body.contains(BEFORE) {
        Some(body.split_whitespace().take(2).collect::<Vec<_>>().join(" "))
    } else {
        body.starts_with("text ").then(|| body.to_owned())
    }
}

pub async fn set_topic_and_invite(story: &mut Story) -> Result<()> {
    for site in SITES {
        story.chat.open(&story.company, site).await?;
    }
    let east = story.chat.users("east")?;
    let mut member = east.enter_as_reader().await?;
    let mut witness = story.chat.users("west")?.enter_as_reader().await?;
    let room = &east.room;
    member.send(&format!("<message to='{room}' type='groupchat'><subject>No deployments</subject></message>")).await?;
    witness.expect("the topic", |stanza| stanza.children().any(|child| child.text() == "No deployments")).await?;

    let password = story.company.log_in("east", "invitee").await?.create_app_password().await?;
    let mut invitee = east.connector.login("invitee", &password).await?;
    invitee.send_initial_presence().await?;
    let invite = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{}'/></x>", invitee.bare());
    member.send(&format!("<message to='{room}'>{invite}</message>")).await?;
    invitee.expect("the invitation", |stanza| stanza.attr("from") == Some(room)).await?;
    invitee.join(room, "Invitee").await?;
    tokio::try_join!(member.close(), witness.close(), invitee.close()).map(drop)
}

/// The logins on one site. A client is connected only while it is used, because it answers no probe.
struct Users {
    site: &'static str,
    /// The room's address on this site.
    room: String,
    connector: Connector,
    reader_browser: Browser,
    reader_password: String,
    writer_password: String,
}

impl Users {
    /// Also checks that nobody else can enter.
    async fn log_in(company: &Company, site: &'static str) -> Result<Self> {
        let domain = company::domain(site);
        let room = format!("{}@rooms.{domain}", room_of(TEAM));
        let connector = Connector::starttls(company::address(site, XMPP_PORT), &domain, company.public_ca.pem())?;

        let password = company.log_in(site, "outsider").await?.create_app_password().await?;
        let mut outsider = connector.login("outsider", &password).await?;
        let refusal = outsider.join(&room, "Outsider").await.err().context("a user outside the group has entered")?;
        ensure!(refusal.to_string().contains("registration-required"), "{refusal}");
        ensure!(connector.guest().await.is_err(), "a guest has logged in");

        let writer_password = company.log_in(site, "writer").await?.create_app_password().await?;
        let reader_browser = company.log_in(site, "reader").await?;
        let reader_password = reader_browser.create_app_password().await?;
        Ok(Self { site, room, connector, reader_browser, reader_password, writer_password })
    }

    async fn enter_as_reader(&self) -> Result<DirectClient> {
        self.enter("reader", &self.reader_password).await
    }

    async fn enter(&self, user: &str, password: &str) -> Result<DirectClient> {
        let mut client = self.connector.login(user, password).await?;
        // A nickname is unique across the sites.
        client.join(&self.room, &format!("{user} at {}", self.site)).await?;
        Ok(client)
    }

    /// Posts a file that contains its own name, and returns that name.
    async fn share_file(&self, label: &str) -> Result<String> {
        let name = format!("{label}.log");
        let mut reader = self.enter_as_reader().await?;
        let slot = reader.request_slot(&name, name.len()).await?;
        let options = ["--request", "PUT", "--header", "Content-Type:", "--data-binary", &name];
        self.reader_browser.request(&slot.put, &options).await?;
        reader.post_file(&self.room, &slot.get).await?;
        reader.expect("the file's message", |it| body_of(it).is_some_and(|body| body.ends_with(&name))).await?;
        reader.close().await?;
        Ok(name)
    }

    async fn check_file(&self, url: &str) -> Result<()> {
        ensure!(url.starts_with(&company::url(self.site)), "the file is on another site");
        let content = self.reader_browser.request(url, &[]).await?;
        ensure!(url.rsplit('/').next() == Some(&content), "the file contains {content:?}");
        Ok(())
    }
}
