//! The checks of the stores of a paired hub and ship. `tests/releases/README.md` describes `paired.json`.

pub mod user;

use std::fs;

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use warren_test_postgres::Server;
use warren_testkit::direct::files::{self, WebLogin};
use warren_testkit::direct::read_archive;
use warren_testkit::poll::retry;
use warren_testkit::site::{Fleet, HUB, Site};

use super::fixture::{has_last_schema, load_dump, root};
use super::upgraded::text;
use crate::accounts::expect_text;
use crate::common::LONG_TIMEOUT;
use crate::search::search_in;

const SHIP: usize = 1;

/// The recorded hub, its ship, and the link between them.
pub struct PairedFixture {
    expected: Value,
    fleet: Fleet<2>,
}

pub fn object(value: &Value) -> &Map<String, Value> {
    value.as_object().unwrap()
}

pub fn texts(value: &Value) -> Vec<&str> {
    value.as_array().unwrap().iter().map(text).collect()
}

impl PairedFixture {
    pub async fn check(name: &str) -> Result<()> {
        println!("{name}");
        let mut fixture = Self::restore(name).await?;
        if has_last_schema(name) {
            fixture.check_log_search().await.context("before the migration")?;
        }
        fixture.run_checks().await
    }

    async fn check_log_search(&self) -> Result<()> {
        for (words, results) in object(&self.expected["search"]) {
            let word = words.split(' ').next().unwrap();
            let found = self.fleet.sites[HUB].ok(&format!("log logbook --search {word}")).await;
            ensure!(texts(results).iter().all(|body| found.contains(body)), "{word}: {found}");
        }
        Ok(())
    }

    /// Checks an SQLite fixture after `copy-store` has moved both sites to PostgreSQL.
    pub async fn check_copy(name: &str) -> Result<()> {
        let mut fixture = Self::restore(name).await?;
        copy_to_postgres(&mut fixture.fleet.sites).await?;
        fixture.run_checks().await
    }

    /// The ship was paging for two urgent messages, which only an acknowledgement may end.
    pub async fn check_urgent_messages(name: &str) -> Result<()> {
        let mut fixture = Self::restore(name).await?;
        fixture.fleet.sites[SHIP].start().await;
        let ship = &fixture.fleet.sites[SHIP];
        let alerts = crate::commands::alerts::list(ship, "ops").await?;
        ensure!(alerts.len() == 2 && alerts.iter().all(|alert| alert["state"] == "paging"), "{alerts:?}");
        let log = ship.log("ops").await;
        for alert in &alerts {
            let message = log.iter().find(|entry| entry["id"] == alert["message"]).context("the message is unknown")?;
            ensure!(message["nick"] == alert["author"] && message["body"].is_string(), "{alert} is not {message}");
        }
        Ok(())
    }

    async fn restore(name: &str) -> Result<Self> {
        let (expected, fleet) = restore_pair(name, "paired.json", ["hq.fleet.example", "ship.fleet.example"]).await?;
        Ok(Self { expected, fleet })
    }

    async fn run_checks(&mut self) -> Result<()> {
        self.fleet.start().await;
        self.check_users().await?;
        self.check_block().await?;
        self.check_search().await?;
        self.check_files_during_the_outage().await?;

        self.fleet.heal(HUB, SHIP);
        self.check_owed_messages().await?;
        self.check_invitation().await?;
        for site in &self.fleet.sites {
            let browser = self.browser(site).await?;
            for file in object(&self.expected["files"]).values() {
                check_versions(&browser, file).await.context(site.name())?;
            }
            self.check_signed_links(site).await?;
            let status = browser.request("GET", text(&self.expected["retracted file"])).await?.status;
            ensure!(status == 404, "{}: the retracted file has the status {status}", site.name());
        }
        check_logs(&self.fleet.sites, &self.expected["log"]).await.context("after the outage")?;
        retry(async || self.check_index()).await;
        Ok(())
    }

    /// The nodes rebuild the index after the migration.
    fn check_index(&self) -> Result<()> {
        const COUNT: &str = "SELECT count(postings) FROM search_block";
        for site in &self.fleet.sites {
            let blocks: u32 = if let Some(path) = site.store.strip_prefix("sqlite:") {
                rusqlite::Connection::open(path)?.query_row(COUNT, [], |row| row.get(0))?
            } else {
                Server::shared().sql(&url::Url::parse(&site.store)?.path()[1..], COUNT)?.trim().parse()?
            };
            // The owed messages can complete further blocks.
            let recorded = self.expected["indexed blocks"][site.name()].as_u64().unwrap();
            ensure!(u64::from(blocks) >= recorded, "{} has {blocks} of {recorded} indexed blocks", site.name());
        }
        Ok(())
    }

    fn users<'a>(&'a self, site: &Site) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
        let suffix = format!("@{}", site.domain);
        object(&self.expected["users"]).iter().filter_map(move |(user, data)| Some((user.strip_suffix(&suffix)?, data)))
    }

    async fn check_users(&self) -> Result<()> {
        for site in &self.fleet.sites {
            for (name, recorded) in self.users(site) {
                let client = &mut site.login(name).await?;
                assert_eq!(user::bookmarks(client).await?, texts(&recorded["bookmarks"]), "{name}");
                assert_eq!(user::read_positions(client).await?, recorded["read"], "{name}");
                for (room, count) in object(&recorded["unread"]) {
                    let unread = user::unread_count(client, room, text(&recorded["read"][room])).await?;
                    assert_eq!(json!(unread), *count, "{name} in {room}");
                }
                for (room, messages) in object(&recorded["archives"]) {
                    let messages = messages.as_array().unwrap();
                    let mut archive = user::archive(client, &site.room(room)).await?;
                    // A room may have posted a notice since the start.
                    archive.truncate(messages.len());
                    assert_eq!(archive, *messages, "{name} in {room}");
                }
            }
        }
        Ok(())
    }

    async fn check_block(&self) -> Result<()> {
        let hub = &self.fleet.sites[0];
        let blocked = &self.expected["blocked"];
        let list = user::blocklist(&mut hub.login(text(&blocked["by"])).await?).await?;
        assert_eq!(list, [format!("{}@{}", text(&blocked["user"]), hub.domain)]);
        Ok(())
    }

    async fn check_search(&self) -> Result<()> {
        for site in &self.fleet.sites {
            let (name, _) = self.users(site).next().context("the site has no user")?;
            let mut client = site.login(name).await?;
            for (words, results) in object(&self.expected["search"]) {
                // The recorded results are those of whole words, and only the last word of a search can be a prefix.
                let found = search_in(&mut client, &site.room("logbook"), &format!("{words} {words}"), "").await?;
                assert_eq!(found, texts(results), "{words} on {}", site.name());
            }
        }
        Ok(())
    }

    /// The first user of each site may read all recorded files.
    async fn browser(&self, site: &Site) -> Result<WebLogin> {
        site.web_login(self.users(site).next().context("the site has no user")?.0).await
    }

    /// The recorded URLs no longer open without a login, and the archives have ones that do.
    async fn check_signed_links(&self, site: &Site) -> Result<()> {
        let (name, recorded) = self.users(site).next().context("the site has no user")?;
        let mut client = site.login(name).await?;
        let mut bodies = Vec::new();
        for room in object(&recorded["archives"]).keys() {
            let archive = read_archive(&mut client, &site.room(room), None, &mut Vec::new()).await?;
            bodies.extend(archive.into_iter().map(|(_, body)| body));
        }
        for file in object(&self.expected["files"]).values() {
            let path = text(&file["path"]);
            ensure!(site.request("GET", path, &[], &[]).await?.status == 403, "{path} needs no login");
            let url = bodies.iter().find(|body| files::unsigned_path(body) == path).context(path.to_owned())?;
            let content = files::download(url, LONG_TIMEOUT).await?;
            ensure!(HEXLOWER.encode(&Sha256::digest(content)) == text(&file["versions"]["original"]), "{url} differs");
        }
        Ok(())
    }

    async fn check_files_during_the_outage(&self) -> Result<()> {
        for site in &self.fleet.sites {
            let browser = self.browser(site).await?;
            for (name, file) in object(&self.expected["files"]) {
                let response = browser.request("GET", &format!("{}?status", text(&file["path"]))).await?;
                let state =
                    if response.status == 200 { response.json()?["state"].clone() } else { json!(response.status) };
                assert_eq!(state, file["state"][site.name()], "{name} on {}", site.name());
                if state == "complete" {
                    check_versions(&browser, file).await.context(site.name())?;
                }
            }
        }
        Ok(())
    }

    async fn check_owed_messages(&self) -> Result<()> {
        for site in &self.fleet.sites {
            for (room, bodies) in object(&self.expected["owed"][site.name()]) {
                site.expect_once(room, &texts(bodies)).await;
            }
        }
        // This message follows the regular turn of the urgent ones, in which they could be stored again.
        let hub = &self.fleet.sites[0];
        let (name, _) = self.users(hub).next().context("the hub has no user")?;
        let mut client = hub.login(name).await?;
        client.join(&hub.room("ops"), name).await?;
        client.send_groupchat(&hub.room("ops"), "after the upgrade").await?;
        let bodies = [texts(&self.expected["overtook"]), vec!["after the upgrade"]].concat();
        for site in &self.fleet.sites {
            site.expect_once("ops", &bodies).await;
        }
        Ok(())
    }

    async fn check_invitation(&self) -> Result<()> {
        let invitation = &self.expected["owed invitation"];
        let room = text(&invitation["room"]);
        let mut invitee = self.fleet.sites[0].login(text(&invitation["to"])).await?;
        invitee.send_initial_presence().await?;
        expect_text(&mut invitee, &format!("invites you to the room {room}")).await?;
        invitee.join(room, "Invitee").await.map(drop)
    }
}

/// Loads a hub and its ship, whose link is cut. Also returns the fixture's file `expectations`.
pub async fn restore_pair(name: &str, expectations: &str, [hub, ship]: [&'static str; 2]) -> Result<(Value, Fleet<2>)> {
    let read = |file: &str| fs::read_to_string(root().join(name).join(file));
    let expected: Value = serde_json::from_str(&read(expectations)?)?;
    let mut fleet = Fleet::of([Site::empty(hub).await, Site::empty(ship).await]);
    fleet.cut(HUB, SHIP);
    let port = fleet.links[&(SHIP, HUB)].port();
    for site in &mut fleet.sites {
        let manifests = read(&format!("{}.yaml", site.name()))?.replace("127.0.0.1:5281", "127.0.0.1:5280");
        let manifests = manifests.replace("http://127.0.0.1:5280", &site.url(""));
        site.write("site.yaml", &manifests.replace("port: 5269", &format!("port: {port}")));
        let dump = read(&format!("{}.sql", site.name()))?.replace("\"port\":5269", &format!("\"port\":{port}"));
        site.store = load_dump(name, &dump, &site.path("rooms.db"));
        text(&expected["password"]).clone_into(&mut site.password);
    }
    if has_last_schema(name) {
        check_logs(&fleet.sites, &expected["log"]).await.context("before the migration")?;
    }
    Ok((expected, fleet))
}

/// Moves the SQLite stores of stopped sites to PostgreSQL with `copy-store`.
pub async fn copy_to_postgres(sites: &mut [Site]) -> Result<()> {
    for site in sites {
        let original = fs::read(site.path("rooms.db"))?;
        site.store = Server::shared().database_url()?;
        site.ok("copy-store rooms.db").await;
        ensure!(fs::read(site.path("rooms.db"))? == original, "the copy has changed its source");
    }
    Ok(())
}

/// Checks that each room's log starts with the entries that `logs` has for its site.
pub async fn check_logs(sites: &[Site], logs: &Value) -> Result<()> {
    for site in sites {
        for (room, recorded) in object(&logs[site.name()]) {
            let log = site.log(room).await;
            for entry in recorded.as_array().unwrap() {
                let Some(found) = super::fixture::find_entry(&log, entry) else { continue };
                let is_intact = object(entry).iter().all(|(field, value)| found[field] == *value);
                ensure!(is_intact, "{} had {entry}, and now has {found}", site.room(room));
            }
        }
    }
    Ok(())
}

/// Waits until the site serves each version of a file, and compares its hash.
async fn check_versions(browser: &WebLogin, file: &Value) -> Result<()> {
    for (version, hash) in object(&file["versions"]) {
        let query = if version == "original" { String::new() } else { format!("?variant={version}") };
        let url = format!("{}{query}", text(&file["path"]));
        let content = browser.download(&url, LONG_TIMEOUT).await?;
        ensure!(HEXLOWER.encode(&Sha256::digest(content)) == text(hash), "other data is at {url}");
    }
    Ok(())
}
