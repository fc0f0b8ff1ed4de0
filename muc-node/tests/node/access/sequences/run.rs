//! Performs one sequence on a new room, and compares what each person gets with the model.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{HUB, Site};

use super::model::{GROUPED, INVITED, LISTED, Model, Person, Step, Topology};
use super::routes::{MEMBER_ROUTES, SECRET, open_routes};
use crate::common::retry;

const OWNER: &str = "alice";
const MAX_STEPS: usize = 8;

pub fn declare_accounts(site: &Site, is_in_group: bool) {
    let groups = if is_in_group { "(crew)" } else { "" };
    site.declare_accounts(&[OWNER, LISTED, &format!("{GROUPED}{groups}")]);
}

pub struct Sequence<'a> {
    sites: &'a [Site],
    model: Model,
    localpart: String,
    file: String,
    /// The owner's session on each site whose room is private.
    owners: BTreeMap<usize, DirectClient>,
    /// The sessions that have entered the room while their person was a member.
    sessions: BTreeMap<Person, DirectClient>,
}

impl<'a> Sequence<'a> {
    pub async fn run(sites: &'a [Site], topology: Topology, seed: u64) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let model = Model::new(topology, sites.len(), &mut rng);
        println!("seed {seed}: {topology:?}, open site {:?}", model.open_site);
        let mut sequence = Self {
            sites,
            model,
            localpart: format!("room{seed}"),
            file: String::new(),
            owners: BTreeMap::new(),
            sessions: BTreeMap::new(),
        };
        sequence.create_room().await.unwrap();
        for _ in 0..rng.usize(1..=MAX_STEPS) {
            let step = sequence.model.advance(&mut rng);
            println!("  {step:?}");
            sequence.perform(step).await.unwrap();
        }
        sequence.check_routes().await;
        sequence.check_sessions().await.unwrap();
        sequence.destroy_room().await;
        sequence.check_routes().await;
    }

    fn room(&self, site: usize) -> String {
        self.sites[site].room(&self.localpart)
    }

    fn address(&self, person: Person) -> String {
        format!("{}@{}", person.name, self.sites[person.site].domain)
    }

    fn nick(&self, person: Person) -> String {
        format!("{}-{}", person.name, self.sites[person.site].name())
    }

    /// The spec of the room on `site`. A ship has none, unless it declares its side itself.
    fn spec(&self, site: usize) -> Option<String> {
        let federation = match self.model.topology {
            Topology::Equal => "equalSites: true".to_owned(),
            Topology::Paired if site == HUB => format!("downlinks: [{{peer: {}}}]", self.sites[HUB + 1].domain),
            Topology::Paired => "uplink: {candidates: [{peer: hub}]}".to_owned(),
        };
        let common = format!("deletionPolicy: Destroy, federation: {{jidExposure: Real, {federation}}}");
        if self.model.open_site == Some(site) {
            return Some(common);
        }
        if self.model.authority(site) != site {
            return None;
        }
        let entry = |person, affiliation| format!("{{jid: {}, affiliation: {affiliation}}}", self.address(person));
        let owners = (0..self.sites.len()).map(|site| entry(Person { site, name: OWNER }, "Owner"));
        let listed = self.model.people().filter(|person| {
            person.name == LISTED && self.model.is_granted(*person) && self.model.authority(person.site) == site
        });
        let entries: Vec<_> = owners.chain(listed.map(|person| entry(person, "Member"))).collect();
        Some(format!(
            "{common}, title: {SECRET} title, description: {SECRET} description, \
             config: {{membersOnly: true, anonymity: NonAnonymous}}, groups: [{{name: crew, affiliation: Member}}], \
             affiliations: {{entries: [{}]}}",
            entries.join(", ")
        ))
    }

    async fn declare_room(&self, site: usize) {
        if let Some(spec) = self.spec(site) {
            self.sites[site].declare_room(&self.localpart, &spec);
            self.sites[site].ok("reload").await;
        }
    }

    /// Joins as soon as the person's site knows of the membership.
    async fn enter(&self, person: Person) -> Result<DirectClient> {
        let mut client = self.sites[person.site].login(person.name).await?;
        retry(async || client.join(&self.room(person.site), &self.nick(person)).await).await;
        Ok(client)
    }

    async fn create_room(&mut self) -> Result<()> {
        // A ship that declares its side must do so before it gets a copy.
        for site in self.model.open_site.into_iter().chain(self.model.private_sites()) {
            self.declare_room(site).await;
        }
        for site in self.model.private_sites() {
            self.sites[site].wait_for("rooms", &self.room(site)).await;
            let owner = self.enter(Person { site, name: OWNER }).await?;
            self.owners.insert(site, owner);
        }
        let room = self.room(HUB);
        let owner = self.owners.get_mut(&HUB).unwrap();
        self.file = self.sites[HUB].upload(owner, "plan.txt", SECRET.as_bytes()).await?;
        owner.post_file(&room, &self.file).await?;
        self.say(&format!("{SECRET} message")).await
    }

    /// Writes on the first site, and waits until the others have the message.
    async fn say(&mut self, body: &str) -> Result<()> {
        let room = self.room(HUB);
        self.owners.get_mut(&HUB).unwrap().send_groupchat(&room, body).await?;
        for site in self.model.private_sites() {
            self.sites[site].expect_once(&self.localpart, &[body]).await;
        }
        Ok(())
    }

    /// Repeats the request until the owner's site knows the person.
    async fn administer(&mut self, person: Person, attributes: &str) {
        let site = self.model.authority(person.site);
        let room = self.room(site);
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {attributes}/></query>");
        let owner = self.owners.get_mut(&site).unwrap();
        retry(async || {
            let response = owner.iq("set", Some(&room), &query).await?;
            ensure!(response.attr("type") == Some("result"), "{}", String::from(&response));
            Ok(())
        })
        .await;
    }

    async fn perform(&mut self, step: Step) -> Result<()> {
        let person = match step {
            Step::Invite(person) => {
                let site = self.model.authority(person.site);
                let invite = format!("<invite to='{}'/>", self.address(person));
                let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invite}</x>");
                let message = format!("<message to='{}'>{x}</message>", self.room(site));
                self.owners.get_mut(&site).unwrap().send(&message).await?;
                person
            }
            Step::Remove(person) => {
                self.administer(person, &format!("nick='{}' role='none'", self.nick(person))).await;
                // A kick that is still on its way to the person's site would also end a later session.
                let session = self.sessions.get_mut(&person).unwrap();
                let is_own_kick = |xml: &str| xml.contains("code='110'") && xml.contains("code='307'");
                session.expect("the kick", |stanza| is_own_kick(&String::from(stanza))).await?;
                person
            }
            Step::Ban(person) => {
                self.administer(person, &format!("jid='{}' affiliation='outcast'", self.address(person))).await;
                person
            }
            Step::Replace(person) => {
                let site = &self.sites[person.site];
                site.ok(&format!("account delete {INVITED} --yes")).await;
                // The next command fails unless the name is free.
                site.run(&format!("account release {INVITED}")).await;
                site.ok(&format!("account add {INVITED}")).await;
                self.sessions.remove(&person);
                person
            }
            Step::ChangeManifest(person) => {
                self.declare_room(self.model.authority(person.site)).await;
                person
            }
            Step::ChangeSecret(person) => {
                declare_accounts(&self.sites[person.site], self.model.is_granted(person));
                self.sites[person.site].ok("reload").await;
                person
            }
        };
        if self.model.is_member(person) {
            let session = self.enter(person).await?;
            self.sessions.insert(person, session);
        }
        Ok(())
    }

    /// A change takes a moment to reach the other sites, so this waits for the expected state.
    async fn check_routes(&self) {
        retry(async || {
            let mut faults = Vec::new();
            for person in self.model.people() {
                let site = &self.sites[person.site];
                let routes = open_routes(site, person.name, &self.room(person.site), &self.file).await?;
                let expected = if self.model.is_member(person) { &MEMBER_ROUTES[..] } else { &[] };
                if routes != expected {
                    faults.push(format!("{} has {routes:?} instead of {expected:?}", self.address(person)));
                }
            }
            ensure!(faults.is_empty(), "{}: {faults:#?}", self.localpart);
            Ok(())
        })
        .await;
    }

    /// A new message reaches the sessions of members, and no other that has been in the room.
    async fn check_sessions(&mut self) -> Result<()> {
        let body = format!("{SECRET} farewell");
        self.say(&body).await?;
        for (person, mut session) in std::mem::take(&mut self.sessions) {
            if self.model.is_member(person) {
                session.expect_body(&body).await?;
                continue;
            }
            session.iq("get", Some(&self.room(person.site)), "<ping xmlns='urn:xmpp:ping'/>").await?;
            let received = session.collect(Duration::ZERO).await?;
            ensure!(received.iter().all(|it| !String::from(it).contains(&body)), "{person:?} still gets messages");
        }
        if let Some(site) = self.model.open_site {
            let log = self.sites[site].ok(&format!("log {}", self.room(site))).await;
            ensure!(!log.contains(SECRET), "the open site has {log}");
        }
        Ok(())
    }

    async fn destroy_room(&mut self) {
        self.model.is_destroyed = true;
        for (index, site) in self.sites.iter().enumerate() {
            declare_accounts(site, false);
            if self.spec(index).is_some() {
                site.remove(&format!("{}.yaml", self.localpart)).await;
            }
        }
    }
}
