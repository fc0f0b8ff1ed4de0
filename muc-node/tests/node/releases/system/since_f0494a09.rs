//! Upgrade tests of paired sites, which the releases before f0494a09 do not have.

use anyhow::{Context, Result, ensure};
use warren_test_postgres::Server;
use warren_testkit::direct::{DirectClient, files, read_archive};
use warren_testkit::node::binary;
use warren_testkit::site::{Fleet, HUB, Site};

use super::super::fixture::Fixture;
use super::super::paired::{PairedFixture, user};
use super::{check_mixed_federation, previous_binary};
use crate::common::LONG_TIMEOUT;
use crate::pairing::survival::{conversation_with, write};

pub const SHIP: usize = 1;
pub const SHIP_MANIFEST: &str = "peer-ship.fleet.example.yaml";
const FILE_BYTES: usize = 200_000;
/// The most keys that a handshake proves between the trusted and the current one.
const SKIPPED_KEYS: usize = 3;
/// The hexadecimal digits of a pin by which a hub remembers a replaced key.
const KEY_ID_DIGITS: usize = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn recorded_outages_end_while_the_peer_runs_the_previous_release() -> Result<()> {
    check_mixed_federation(&Fixture::named("f0494a09/sqlite")).await;
    PairedFixture::check("f0494a09/paired-sqlite", [previous_binary(), binary()?]).await?;
    PairedFixture::check("f0494a09/paired-sqlite", [binary()?, previous_binary()]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn ship_federates_with_a_hub_on_the_previous_release() -> Result<()> {
    Upgrade::start(&[previous_binary()], binary()?).await?.check().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn hub_federates_with_a_ship_on_the_previous_release() -> Result<()> {
    Upgrade::start(&[binary()?], previous_binary()).await?.check().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn conversation_of_the_previous_release_survives_each_upgrade_and_the_loss_of_the_hub() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "a.lit", "b.lit"]).await;
    for site in &mut fleet.sites {
        site.use_release(previous_binary()).await;
        site.start().await;
        site.binary = binary()?;
    }
    for ship in [1, 2] {
        fleet.pair(HUB, ship, "--rooms ops").await;
    }
    for site in [1, HUB, 2] {
        let body = format!("Before upgrade {site}");
        let _client = write(&fleet.sites[1], "alice@b.lit", &body).await?;
        conversation_with(&fleet.sites[2], &body).await;
        fleet.sites[site].start().await;
    }
    fleet.sites[HUB].lose_store().await;
    for ship in [1, 2] {
        fleet.pair(HUB, ship, "--rooms ops").await;
    }
    let _client = write(&fleet.sites[1], "alice@b.lit", "Afterwards").await?;
    assert_eq!(conversation_with(&fleet.sites[2], "Afterwards").await.matches("Before upgrade").count(), 3);
    Ok(())
}

/// Both nodes host rooms, and the link ends at the first. Each release therefore relays for the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn ship_federates_with_a_hub_whose_nodes_run_both_releases() -> Result<()> {
    Upgrade::start(&[previous_binary(), binary()?], binary()?).await?.check().await?;
    Upgrade::start(&[binary()?, previous_binary()], binary()?).await?.check().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn recovered_messages_survive_a_rollback_and_the_next_upgrade() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    let mut said = vec!["lost"];
    drop(ship.say("lost").await);
    hub.expect_once("ops", &said).await;
    ship.kill().await;
    ship.store = Server::shared().database_url()?;
    ship.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [hub, ship] = &mut fleet.sites;
    ship.ok("recover").await;
    ship.wait_for_finding("status", "completed").await;
    for field in ["acceptsStandby", "remoteOwners", "sharesPeople", "sharesPublicRooms"] {
        ship.edit("peer-hub.yaml", &format!("  {field}: true\n"), "");
    }
    ship.edit("peer-hub.yaml", "profile: Auto", "profile: Normal");
    ship.use_release(previous_binary()).await;
    for (release, body) in [(previous_binary(), "rolled back"), (binary()?, "upgraded")] {
        ship.stop().await;
        ship.binary = release;
        ship.start().await;
        drop(ship.say(body).await);
        said.push(body);
        hub.expect_once("ops", &said).await;
        let archive = read_archive(&mut ship.login("alice").await?, &ship.room("ops"), None, &mut Vec::new()).await?;
        let bodies: Vec<_> = archive.iter().map(|(_, body)| body.as_str()).filter(|body| said.contains(body)).collect();
        assert_eq!(bodies, said);
    }
    Ok(())
}

/// A ship that has rotated its key repeatedly proves the keys in between, in field 10 of `Pair`. Release f0494a09 does
/// not know that field.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn previous_hub_admits_a_ship_that_proves_skipped_keys() -> Result<()> {
    let mut fleet = Fleet::new(["hq.fleet.example", "ship.fleet.example"]).await;
    fleet.sites[HUB].use_release(previous_binary()).await;
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    fleet.sites[SHIP].wait_until_shared().await;
    fleet.cut(HUB, SHIP);
    fleet.sites[HUB].back_up().await;
    let mut skipped = Vec::new();
    for _ in 0..SKIPPED_KEYS {
        skipped.push(rotate_key(&fleet.sites[SHIP]).await?);
    }
    let current = rotate_key(&fleet.sites[SHIP]).await?;
    // The restart ensures that the next handshake knows of every rotation.
    fleet.sites[SHIP].start().await;
    fleet.heal(HUB, SHIP);
    let [hub, ship] = &mut fleet.sites;
    hub.node().wait_for_log(&current).await;
    drop(ship.say("with the newest key").await);
    hub.expect_once("ops", &["with the newest key"]).await;

    // TLS hides the field. To show that the ship sends it, this build repeats the handshake on the hub's backup.
    hub.binary = binary()?;
    hub.lose_store().await;
    hub.node().wait_for_log(&current).await;
    let store = rusqlite::Connection::open(hub.path("rooms.db"))?;
    let state: String = store.query_row("SELECT lower(hex(body)) FROM pairing_state", [], |row| row.get(0))?;
    for pin in skipped {
        ensure!(state.contains(&pin[..KEY_ID_DIGITS]), "the ship has not proved the key {pin}");
    }
    Ok(())
}

/// Returns the pin of the new key.
async fn rotate_key(site: &Site) -> Result<String> {
    let output = site.ok("peer rotate-key").await;
    let pin = output.split([' ', '.']).find(|word| word.len() == 64);
    pin.map(str::to_owned).with_context(|| format!("no pin in {output}"))
}

/// A hub and a ship that `init` and `peer` have set up. The hub has the rooms `ops`, `news` and `logbook`, and offers
/// the first two.
struct Upgrade {
    fleet: Fleet<2>,
}

/// A user of each site. The tests do everything from both sides, so `[0]` is on the hub, and `[1]` on the ship.
type Users = [DirectClient; 2];
const NAMES: [&str; 2] = ["hanna", "sam"];
/// Each site, followed by the other one.
const DIRECTIONS: [(usize, usize); 2] = [(0, 1), (1, 0)];

impl Upgrade {
    async fn start(hub_nodes: &[&'static str], ship_binary: &'static str) -> Result<Self> {
        let mut hub = Site::empty("hq.fleet.example").await;
        // The manifests must suit the oldest node.
        hub.binary = if hub_nodes.contains(&previous_binary()) { previous_binary() } else { hub_nodes[0] };
        let mut ship = Site::empty("ship.fleet.example").await;
        ship.binary = ship_binary;
        if hub_nodes.len() > 1 {
            hub.store = Server::shared().database_url()?;
        }
        hub.init("--rooms ops,news,logbook").await;
        hub.binary = hub_nodes[0];
        ship.init("").await;
        tokio::join!(hub.start(), ship.start());
        for binary in &hub_nodes[1..] {
            hub.add_node(binary).await;
        }
        for (site, name) in [(&hub, "hanna"), (&hub, "hugo"), (&ship, "sam")] {
            site.ok(&format!("account add {name}")).await;
        }
        let fleet = Fleet::of([hub, ship]);
        fleet.pair(HUB, SHIP, "--rooms ops,news").await;
        Ok(Self { fleet })
    }

    async fn check(mut self) -> Result<()> {
        for room in ["ops", "news"] {
            self.fleet.sites[1].wait_for("rooms", &self.fleet.sites[1].room(room)).await;
        }
        let mut users = self.log_in().await?;
        self.share_own_rooms(&mut users).await?;
        let before = self.write(&mut users, "before").await?;
        self.check_arrival(&mut users, &["before"], &before).await?;

        self.fleet.cut(HUB, SHIP);
        let during = self.write(&mut users, "during").await?;
        self.change_offers(&mut users).await?;
        self.fleet.heal(HUB, SHIP);
        self.check_arrival(&mut users, &["before", "during"], &during).await?;
        self.check_offers(&mut users).await?;

        // The upgrade continues from what the previous release has stored about a newer peer.
        for site in &mut self.fleet.sites {
            if site.binary == previous_binary() {
                site.binary = binary()?;
                site.start().await;
            }
        }
        drop(users);
        // A node of the previous release remains only in a hub on PostgreSQL.
        if self.fleet.sites[HUB].store.starts_with("sqlite:") {
            crate::fleet_status::wait_for_report(&self.fleet.sites[HUB], "Connected", false).await;
        }
        let mut users = self.log_in().await?;
        let after = self.write(&mut users, "after").await?;
        self.check_arrival(&mut users, &["before", "during", "after"], &after).await?;
        self.check_members_stay_removed(&mut users).await
    }

    async fn log_in(&self) -> Result<Users> {
        let mut users = [self.fleet.sites[0].login(NAMES[0]).await?, self.fleet.sites[1].login(NAMES[1]).await?];
        for (site, user) in users.iter_mut().enumerate() {
            user.join(&self.fleet.sites[site].room("ops"), NAMES[site]).await?;
        }
        Ok(users)
    }

    /// The local part of the copy of the room `plans` that the user of `source` has created.
    fn copy_of(&self, source: usize) -> String {
        format!("plans%rooms.{}", self.fleet.sites[source].domain)
    }

    /// Each user creates a room, and the other one follows an invitation to it.
    async fn share_own_rooms(&self, users: &mut Users) -> Result<()> {
        for (here, there) in DIRECTIONS {
            let room = self.fleet.sites[here].room("plans");
            let invitation = format!("<x xmlns='jabber:x:conference' jid='{room}'/>");
            let invitee = users[there].bare().to_owned();
            users[here].join(&room, NAMES[here]).await?;
            users[here].send(&format!("<message to='{invitee}'>{invitation}</message>")).await?;
            users[here].send_groupchat(&room, "a plan").await?;
            self.fleet.sites[there].expect_once(&self.copy_of(here), &["a plan"]).await;
            let copy = self.fleet.sites[there].room(&self.copy_of(here));
            users[there].join(&copy, NAMES[there]).await?;
            users[there].send_groupchat(&copy, "a better plan").await?;
            self.fleet.sites[here].expect_once("plans", &["a plan", "a better plan"]).await;
        }
        Ok(())
    }

    /// Each user writes in `ops` and to the other user, and posts a file. Returns the files' paths and contents.
    async fn write(&self, users: &mut Users, phase: &str) -> Result<Vec<(String, Vec<u8>)>> {
        let mut posted = Vec::new();
        for (here, there) in DIRECTIONS {
            let room = self.fleet.sites[here].room("ops");
            let body = format!("{} writes {phase}", NAMES[here]);
            let content = [body.as_bytes(), &files::noise(FILE_BYTES, 1)].concat();
            let other = users[there].bare().to_owned();
            let user = &mut users[here];
            let url = user.upload(&format!("{phase}.bin"), &content).await?;
            user.post_file(&room, &url).await?;
            user.send(&format!("<message type='chat' to='{other}'><body>{body}</body></message>")).await?;
            user.send_groupchat(&room, &body).await?;
            self.fleet.sites[here].expect_once("ops", &[&body]).await;
            posted.push((url[url.find("/files/").context("not a file's URL")?..].to_owned(), content));
        }
        Ok(posted)
    }

    async fn check_arrival(&self, users: &mut Users, phases: &[&str], posted: &[(String, Vec<u8>)]) -> Result<()> {
        for (here, there) in DIRECTIONS {
            let bodies: Vec<_> = phases.iter().map(|phase| format!("{} writes {phase}", NAMES[there])).collect();
            let bodies: Vec<_> = bodies.iter().map(String::as_str).collect();
            let request = format!("<conversation xmlns='urn:warren:conversations:0' with='{}'/>", users[there].bare());
            let response = users[here].iq("set", None, &request).await?;
            let address = response.children().find_map(|child| child.attr("room")?.split_once('@'));
            let (conversation, _) = address.with_context(|| String::from(&response))?;
            for room in ["ops", conversation] {
                self.fleet.sites[here].expect_once(room, &bodies).await;
            }
            for (path, content) in posted {
                ensure!(
                    files::download(&self.fleet.sites[here].url(path), LONG_TIMEOUT).await? == *content,
                    "{path} differs"
                );
            }
        }
        Ok(())
    }

    /// Offers `logbook` in place of `news`, removes the member of each user's room, and starts a conversation.
    async fn change_offers(&self, users: &mut Users) -> Result<()> {
        let hub = &self.fleet.sites[0];
        users[0].join(&hub.room("logbook"), NAMES[0]).await?;
        users[0].send_groupchat(&hub.room("logbook"), "a first entry").await?;
        hub.edit(SHIP_MANIFEST, "- news", "- logbook");
        hub.ok("reload").await;
        for (here, there) in DIRECTIONS {
            let item = format!("<item affiliation='none' jid='{}'/>", users[there].bare());
            let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
            let response = users[here].iq("set", Some(&self.fleet.sites[here].room("plans")), &query).await?;
            ensure!(response.attr("type") == Some("result"), "{}", String::from(&response));
        }
        users[1].send(&format!("<message type='chat' to='hugo@{}'><body>hello</body></message>", hub.domain)).await
    }

    async fn check_offers(&self, users: &mut Users) -> Result<()> {
        let [hub, ship] = &self.fleet.sites;
        ship.expect_once("logbook", &["a first entry"]).await;
        ship.wait_for("log news", "no longer shares").await;
        for (here, there) in DIRECTIONS {
            let occupant = format!("{}/{}", self.fleet.sites[here].room(&self.copy_of(there)), NAMES[here]);
            let is_removal = |stanza: &minidom::Element| {
                stanza.attr("from") == Some(&occupant) && stanza.attr("type") == Some("unavailable")
            };
            users[here].expect("the removal from the other user's room", is_removal).await?;
        }
        self.check_members_stay_removed(users).await?;

        let bookmarks = user::bookmarks(&mut users[1]).await?;
        let conversations = bookmarks.iter().filter(|room| room.starts_with("dm~"));
        let conversations: Vec<_> = conversations.filter_map(|room| room.split_once('@')).collect();
        ensure!(conversations.len() == 2, "{bookmarks:?}");
        for (conversation, _) in conversations {
            if ship.log(conversation).await.iter().any(|entry| entry["body"] == "hello") {
                hub.expect_once(conversation, &["hello"]).await;
                return Ok(());
            }
        }
        anyhow::bail!("the ship has not logged the message to Hugo")
    }

    async fn check_members_stay_removed(&self, users: &mut Users) -> Result<()> {
        for (here, there) in DIRECTIONS {
            let copy = self.fleet.sites[here].room(&self.copy_of(there));
            ensure!(users[here].join(&copy, NAMES[here]).await.is_err(), "a removed member has entered {copy}");
        }
        Ok(())
    }
}
