//! The cluster scenario (`make cluster-demo`): three clusters declare the same incident room. The one on which the
//! person on call has subscribed is lost with its data, and returns from its manifests. She is paged throughout.

mod manifests;
mod person;
mod processes;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep, timeout};
use warren_cluster::eventually_slow;
use warren_testkit::direct::files::WebLogin;
use warren_testkit::on_call::{post_alert, press_button};
use warren_testkit::peers::{Ca, Dns, RunDir};
use warren_testkit::real::ntfy::{Ntfy, Subscriber};

use crate::transcript::{Transcript, print_line};
use manifests::{PASSWORD, PEOPLE, ROOM, Site};
use person::Person;
use processes::Cluster;

/// The indexes of the sites, and of the person who uses each.
const EAST: usize = 0;
const WEST: usize = 1;
const NORTH: usize = 2;
/// The time allowed for an empty site to fetch the archive. It allows for a busy machine.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(1);
const PAGE_TIMEOUT: Duration = Duration::from_mins(2);
const ARCHIVE_POLL_INTERVAL: Duration = Duration::from_millis(250);

pub struct Scenario {
    transcript: Transcript,
    /// The running clusters, in the order of `sites`.
    clusters: Vec<Cluster>,
    sites: [Site; 3],
    /// The texts of all messages so far.
    messages: Vec<String>,
    ca: Ca,
    /// Keeps the nodes from asking the machine's DNS server.
    dns: Dns,
    ntfy: Ntfy,
    _dir: RunDir,
}

impl Scenario {
    /// Plays the scenario, and leaves the clusters running.
    ///
    /// # Errors
    /// Fails if a program is missing or a check fails.
    pub async fn play(transcript: &Transcript) -> Result<Self> {
        let dir = RunDir::new()?;
        let ca = Ca::new(dir.path())?;
        let sites = [Site::new("east", &ca)?, Site::new("west", &ca)?, Site::new("north", &ca)?];
        let mut scenario = Self {
            transcript: transcript.clone(),
            clusters: Vec::new(),
            sites,
            messages: Vec::new(),
            ca,
            dns: Dns::start().await?,
            ntfy: Ntfy::start().await?,
            _dir: dir,
        };
        let Err(error) = scenario.run().await else { return Ok(scenario) };
        for cluster in &scenario.clusters {
            print_line(&cluster.report().await);
        }
        Err(error)
    }

    /// Tells the user how to inspect the clusters and join the room.
    pub fn instructions(&self) -> String {
        let describe = |(site, cluster): (&Site, &Cluster)| {
            let kubeconfig = cluster.kubeconfig().display();
            let account = format!("{}@{} at {}", PEOPLE[0], site.user_domain(), site.c2s.addr());
            format!("  {:6} KUBECONFIG={kubeconfig}   {account}\n", site.name)
        };
        let sites: String = self.sites.iter().zip(&self.clusters).map(describe).collect();
        format!(
            "\nThe clusters run until Ctrl-C. XMPP clients log in without TLS, with the password {PASSWORD}:\n{sites}"
        )
    }

    async fn run(&mut self) -> Result<()> {
        self.install().await?;
        let mut alice = self.join(EAST).await?;
        let mut bob = self.join(WEST).await?;
        let mut carol = self.join(NORTH).await?;
        let mut phone = self.go_on_call(&mut alice).await?;
        self.say(&mut alice, "I am rolling out the new storage driver in east.", [&mut bob, &mut carol]).await?;
        self.say(&mut bob, "West looks fine.", [&mut alice, &mut carol]).await?;
        self.say(&mut carol, "So does north.", [&mut alice, &mut bob]).await?;

        self.transcript
            .narrate("LOSS: east, through which the others are connected, falls silent. Its data is deleted");
        let lost = Instant::now();
        let mut frozen_node = self.clusters.remove(EAST).destroy_silently().await?;
        drop(alice);
        self.say(&mut bob, "East does not respond. Can you hear me?", [&mut carol]).await?;
        self.say(&mut carol, "Yes, north is still here.", [&mut bob]).await?;
        self.transcript.narrate(&format!("West and north hear each other again {:.1?} after the loss", lost.elapsed()));
        self.show_room(WEST, "1/2").await?;
        self.answer_page(&mut phone, "east is silent").await?;

        self.transcript.narrate("RETURN: a new, empty cluster gets the manifests of east, and nothing else");
        frozen_node.kill9().await?;
        self.start_cluster(EAST).await?;
        self.clusters[EAST].apply_room().await?;
        let applied = Instant::now();
        self.show_room(EAST, "2/2").await?;
        let mut alice = self.join(EAST).await?;
        self.wait_for_archive(&mut alice).await?;
        self.transcript.narrate(&format!("East has the room's archive {:.1?} after kubectl apply", applied.elapsed()));
        self.say(&mut alice, "East is back, and I have read everything.", [&mut bob, &mut carol]).await?;
        self.expect_alerts(&[]).await?;
        self.transcript.narrate("The heartbeat of east has ended the alert. Now its Alertmanager reports a full disk");
        post_alert(&self.clusters[EAST].webhook_url().await?, "DiskFull", "critical", "db-1 has 2 % left").await?;
        self.answer_page(&mut phone, "DiskFull").await?;
        self.transcript.narrate("The team fetches the timeline from the rebuilt site");
        print_indented(&self.clusters[EAST].room_api().await?.get("timeline?format=markdown").await?);

        for (site, mut person) in [alice, bob, carol].into_iter().enumerate() {
            self.clusters[site].wait_for_room("2/2").await?;
            self.clusters[site].wait_until_healthy().await?;
            self.wait_for_archive(&mut person).await?;
            person.ensure_no_gap_notice().await?;
            let count = self.messages.len();
            self.transcript.narrate(&format!("The site {} is healthy, and has all {count} messages once", person.site));
        }
        Ok(())
    }

    async fn install(&mut self) -> Result<()> {
        self.transcript
            .narrate("Starting the clusters east, west and north, each with an API server, an operator and a node");
        for site in [EAST, WEST, NORTH] {
            self.start_cluster(site).await?;
        }
        self.transcript.narrate("Applying the same room to each cluster");
        print_indented(ROOM);
        for cluster in &mut self.clusters {
            cluster.apply_room().await?;
        }
        for site in [EAST, WEST, NORTH] {
            self.show_room(site, "2/2").await?;
        }
        Ok(())
    }

    async fn start_cluster(&mut self, site: usize) -> Result<()> {
        let cluster =
            Cluster::start(&self.sites[site], &self.sites, &self.ca, self.dns.addr(), &self.ntfy.url()).await?;
        self.transcript.narrate(&format!("The cluster {} runs, and has the list of equal sites", cluster.name));
        self.clusters.insert(site, cluster);
        Ok(())
    }

    async fn join(&self, site: usize) -> Result<Person> {
        Person::join(PEOPLE[site], &self.sites[site]).await
    }

    fn cluster(&self, site: usize) -> Result<&Cluster> {
        let name = self.sites[site].name;
        self.clusters.iter().find(|cluster| cluster.name == name).with_context(|| format!("{name} is not running"))
    }

    /// Prints the room's status on `site`, as soon as it counts these joined `peers`.
    async fn show_room(&self, site: usize, peers: &str) -> Result<()> {
        let cluster = self.cluster(site)?;
        let table = cluster.wait_for_room(peers).await?;
        self.transcript.narrate(&format!("kubectl get federatedroom, on {}", cluster.name));
        print_indented(&table);
        Ok(())
    }

    /// Sends a message, and waits until all `listeners` have it.
    async fn say<const N: usize>(
        &mut self,
        author: &mut Person,
        text: &str,
        listeners: [&mut Person; N],
    ) -> Result<()> {
        author.send(text).await?;
        self.transcript.line(&format!("{} on {}: {text}", author.name, author.site));
        for listener in listeners {
            listener.expect_message(text).await?;
        }
        self.messages.push(text.to_owned());
        Ok(())
    }

    /// Returns the phone of Alice, who subscribes on east alone.
    async fn go_on_call(&self, alice: &mut Person) -> Result<Subscriber> {
        let east = &self.sites[EAST];
        let login = WebLogin::start(east.http.addr(), &east.url(), alice.name, PASSWORD).await?;
        let phone = self.ntfy.subscribe(&login.create_ntfy_topic().await?).await?;
        self.transcript.narrate("Alice subscribes her phone to ntfy, only on east");
        alice.send("/oncall me").await?;
        self.transcript.line(&format!("{} on {}: /oncall me", alice.name, alice.site));
        for cluster in &self.clusters {
            cluster.wait_until_pageable(1).await?;
        }
        self.transcript.narrate("Each site has its cluster's heartbeat, and can page her");
        Ok(phone)
    }

    /// Waits for the page of `alert`, and presses its button.
    async fn answer_page(&self, phone: &mut Subscriber, alert: &str) -> Result<()> {
        let page = timeout(PAGE_TIMEOUT, phone.next_page()).await.context("the phone does not ring")??;
        ensure!(page.title.starts_with(alert), "the page should be for {alert}: {page:?}");
        self.transcript.narrate("Her phone rings");
        print_indented(&format!("{}\n{}\n[ Acknowledge ]", page.title, page.text));
        press_button(&page).await?;
        self.expect_alerts(&["acknowledged"]).await?;
        self.transcript.narrate("She presses the button, and no site pages any more");
        Ok(())
    }

    /// Waits until the open alerts of each running site have these states.
    async fn expect_alerts(&self, states: &[&str]) -> Result<()> {
        for cluster in &self.clusters {
            let api = cluster.room_api().await?;
            eventually_slow("the site lists its alerts", async || api.check_states(states).await).await?;
        }
        Ok(())
    }

    /// Waits until `reader` finds every message in the archive. Fails if one is there twice.
    async fn wait_for_archive(&self, reader: &mut Person) -> Result<()> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            let archive = reader.read_archive().await?;
            let copies = |message: &String| archive.iter().filter(|text| *text == message).count();
            ensure!(self.messages.iter().all(|it| copies(it) <= 1), "{} has duplicates: {archive:#?}", reader.site);
            let Some(missing) = self.messages.iter().find(|it| copies(it) == 0) else { return Ok(()) };
            ensure!(Instant::now() < deadline, "{} lacks {missing:?}, and has {archive:#?}", reader.site);
            sleep(ARCHIVE_POLL_INTERVAL).await;
        }
    }
}

/// Prints lines that align with the transcript.
fn print_indented(text: &str) {
    for line in text.lines() {
        print_line(&format!("            {line}"));
    }
}
