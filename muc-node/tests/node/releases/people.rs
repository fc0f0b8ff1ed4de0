//! The checks of the stores of a hub and two ships that share their people. `tests/releases/README.md` describes
//! `people.json`.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use minidom::Element;
use serde_json::Value;
use warren_test_postgres::Server;
use warren_testkit::direct::{DirectClient, read_archive};
use warren_testkit::push::PushService;
use warren_testkit::site::{Fleet, HUB, Site};
use warren_xmpp::ns;

use super::fixture::{has_last_schema, load_dump, root};
use super::network::descendant;
use super::paired::{check_logs, copy_to_postgres, object, texts, user};
use super::upgraded::text;
use crate::common::retry;
use crate::web::client::{Response, http, submit};

const BOAT: usize = 1;
/// The ship that the hub has revoked.
const SOLD: usize = 2;
/// Keeps the sign-up links valid, however old the fixture is.
const RENEW_LINKS: &str = "UPDATE account_link SET expires_at = 4102444800000;";

/// The recorded hub, its ships, and the ntfy server of their users. All links are cut at first.
pub struct PeopleFixture {
    name: String,
    expected: Value,
    fleet: Fleet<3>,
    ntfy: PushService,
}

impl PeopleFixture {
    pub async fn restore(name: &str) -> Result<Self> {
        println!("{name}");
        let read = |file: &str| fs::read_to_string(root().join(name).join(file));
        let expected: Value = serde_json::from_str(&read("people.json")?)?;
        let ntfy = PushService::start().await;
        let mut fleet = Fleet::of([
            Site::empty("port.fleet.example").await,
            Site::empty("boat.fleet.example").await,
            Site::empty("sold.fleet.example").await,
        ]);
        fleet.cut(HUB, BOAT);
        fleet.cut(HUB, SOLD);
        for (index, site) in fleet.sites.iter_mut().enumerate() {
            let localise = |recorded: String| {
                let public_url = format!("http://localhost:{}", site.ports.http.number());
                let local = recorded.replace("http://127.0.0.1:5280", &public_url);
                let local = local.replace("http://127.0.0.1:2586", &ntfy.origin());
                let Some(link) = fleet.links.get(&(index, HUB)) else { return local };
                let local = local.replace("port: 5269", &format!("port: {}", link.port()));
                local.replace("\"port\":5269", &format!("\"port\":{}", link.port()))
            };
            site.write("site.yaml", &localise(read(&format!("{}.yaml", site.name()))?));
            let mut dump = localise(read(&format!("{}.sql", site.name()))?);
            if !name.contains("sqlite") {
                dump.push_str("RESET search_path;\n");
            }
            dump.push_str(RENEW_LINKS);
            site.store = load_dump(name, &dump, &site.path("rooms.db"));
            site.env.push(("NO_PROXY", "*".into()));
            text(&expected["password"]).clone_into(&mut site.password);
        }
        if has_last_schema(name) {
            check_logs(&fleet.sites, &expected["log"]).await.context("before the migration")?;
        }
        Ok(Self { name: name.to_owned(), expected, fleet, ntfy })
    }

    /// Checks what the sites have stored, first without a link and then with it.
    pub async fn check(mut self) -> Result<()> {
        self.fleet.start().await;
        self.check_responses().await?;
        self.check_recovery_record().await?;
        self.check_administrator().await;
        self.check_sign_up_links().await?;
        self.check_bookmarks_of_new_accounts().await;
        self.check_choices().await?;

        self.fleet.heal(HUB, BOAT);
        self.check_lists_are_updated().await?;
        self.check_remote_owner().await?;
        self.check_acknowledgement_and_mention_cross().await?;
        self.check_revocation().await;
        let unexpected = self.ntfy.next_within(Duration::ZERO).await;
        ensure!(unexpected.is_none(), "{:?}", unexpected.map(|post| post.payload));
        check_logs(&self.fleet.sites, &self.expected["log"]).await.context("after the outage")
    }

    /// Like [`Self::check`], after `copy-store` has moved the sites from SQLite to PostgreSQL.
    pub async fn check_copy(mut self) -> Result<()> {
        copy_to_postgres(&mut self.fleet.sites).await?;
        self.check().await
    }

    /// Replaces the hub with an empty one that has the saved identity.
    pub async fn check_rebuilt_hub(mut self) -> Result<()> {
        let hub = &mut self.fleet.sites[HUB];
        hub.store = if self.name.contains("sqlite") {
            format!("sqlite:{}", hub.path("empty.db").display())
        } else {
            Server::shared().database_url()?
        };
        fs::copy(root().join(&self.name).join("port-identity.yaml"), hub.path("identity.yaml"))?;
        self.fleet.start().await;
        let [hub, boat, _] = &self.fleet.sites;
        hub.ok("peer restore-identity identity.yaml").await;
        // The boat also knows of the revocation, so it connects only afterwards.
        self.check_revocation().await;

        self.fleet.heal(HUB, BOAT);
        hub.ok(&format!("recover --trust {}", boat.domain)).await;
        let status: Value = serde_json::from_str(&hub.wait_for_finding("status -o json", "\"ended\"").await)?;
        ensure!(status["recovery"]["state"] == "Complete", "{}", status["recovery"]);
        hub.ok("account add reader").await;
        let mut reader = hub.login("reader").await?;
        for room in ["ops", "club"] {
            let log = self.expected["log"][hub.name()][room].as_array().unwrap();
            let recorded: Vec<_> = log
                .iter()
                .filter(|entry| entry["kind"] == "message")
                .filter_map(|entry| Some((text(&entry["id"]).to_owned(), entry["body"].as_str()?.to_owned())))
                .collect();
            ensure!(!recorded.is_empty(), "the fixture has no messages in {room}");
            let mut archive = read_archive(&mut reader, &hub.room(room), None, &mut Vec::new()).await?;
            // The room has added notices about the recovery.
            archive.retain(|(_, body)| recorded.iter().any(|(_, recorded)| recorded == body));
            assert_eq!(archive, recorded, "{room}");
        }
        Ok(())
    }

    /// Each site lacks messages of the other, as after retention or a period in which a room was not shared.
    pub async fn check_first_audit(mut self) -> Result<()> {
        const DELETE: &str = "DELETE FROM log WHERE ingress IS NOT NULL AND instr(payload, CAST('<body>' AS BLOB)) > 0 \
                              AND room = (SELECT id FROM room WHERE localpart = ?1)";
        let deletions = [(HUB, "club"), (BOAT, "ops")];
        for (site, room) in deletions {
            let store = rusqlite::Connection::open(self.fleet.sites[site].path("rooms.db"))?;
            ensure!(store.execute(DELETE, [room])? > 0, "{room} has no message of the peer");
        }
        self.fleet.start().await;
        let count_absent = async || {
            let mut counts = Vec::new();
            for (site, room) in deletions.map(|(site, room)| (&self.fleet.sites[site], room)) {
                let log = site.log(room).await;
                let recorded = self.expected["log"][site.name()][room].as_array().unwrap().iter();
                counts.push(recorded.filter(|entry| log.iter().all(|it| it["id"] != entry["id"])).count());
            }
            counts
        };
        let absent = count_absent().await;

        self.fleet.heal(HUB, BOAT);
        let [hub, boat, _] = &self.fleet.sites;
        boat.wait_for_finding("peer check hub", "✓ archives: this site has the same messages").await;
        hub.wait_for_finding(&format!("peer check {}", boat.domain), "✓ archives: this site has the same").await;
        assert_eq!(count_absent().await, absent);

        boat.ok("recover --wait").await;
        assert_eq!(count_absent().await, [absent[0], 0]);
        let unexpected = self.ntfy.next_within(Duration::from_secs(1)).await;
        ensure!(unexpected.is_none(), "{:?}", unexpected.map(|post| post.payload));
        Ok(())
    }

    /// Takes one notification for each of `names`, in any order. Each must contain `body`.
    async fn expect_notifications(&self, names: &[&str], body: &str) -> Result<Vec<Value>> {
        let mut topics: BTreeSet<_> = names.iter().map(|name| text(&self.expected["topics"][name])).collect();
        let mut payloads = Vec::new();
        while !topics.is_empty() {
            let post = self.ntfy.next().await;
            let is_expected = topics.remove(post.recipient.as_str()) && text(&post.payload["message"]).contains(body);
            ensure!(is_expected, "{names:?} should get {body:?}, but ntfy has received {}", post.payload);
            payloads.push(post.payload);
        }
        Ok(payloads)
    }

    /// Repeats the recorded requests for people, sites, bookmarks, archives, acknowledgements, inboxes and choices.
    async fn check_responses(&self) -> Result<()> {
        let responses = self.expected["responses"].as_array().unwrap();
        ensure!(!responses.is_empty(), "the fixture has no responses");
        for recorded in responses {
            let (name, domain) = text(&recorded["user"]).split_once('@').unwrap();
            let site = self.fleet.sites.iter().find(|site| site.domain == domain).unwrap();
            let found = repeat_request(&mut site.login(name).await?, recorded).await?;
            let elements = recorded["elements"].as_array().unwrap();
            let is_same = found.len() == elements.len() && found.iter().zip(elements).all(|(a, b)| has_all_of(a, b));
            ensure!(is_same, "{recorded} now gets {:#?}", found.iter().map(String::from).collect::<Vec<_>>());
        }
        Ok(())
    }

    async fn check_recovery_record(&self) -> Result<()> {
        let output = self.fleet.sites[BOAT].run("status --output json").await.out;
        let status: Value = serde_json::from_str(&output)?;
        for (field, value) in object(&self.expected["recovery"]) {
            assert_eq!(status["recovery"][field], *value, "{field}");
        }
        ensure!(!output.contains("RecoveryNeeded"), "{output}");
        Ok(())
    }

    async fn check_administrator(&self) {
        let hub = &self.fleet.sites[HUB];
        for (name, status) in [("root", 200), ("paula", 403)] {
            let login = submit_as(hub, "/login", name).await;
            let page = http(hub.ports.http.addr(), "GET /admin", &[("Cookie", login.cookie())], "").await;
            assert_eq!(page.status, status, "{name}");
        }
    }

    /// Creates the account `newcomer`.
    async fn check_sign_up_links(&self) -> Result<()> {
        let hub = &self.fleet.sites[HUB];
        for link in texts(&self.expected["used links"]) {
            assert_eq!(submit_as(hub, link, "latecomer").await.status, 404, "{link}");
        }
        assert_eq!(submit_as(hub, text(&self.expected["unused link"]), "newcomer").await.status, 303);
        let accounts: Vec<Value> = serde_json::from_str(&hub.ok("account list --output json").await)?;
        let newcomer = accounts.iter().find(|account| text(&account["user"]).starts_with("newcomer"));
        assert_eq!(newcomer.context("the link has created no account")?["groups"][0], "crew");
        Ok(())
    }

    /// Creates the account `newcomer` on the boat too. It gets the same bookmarks as the site's recorded user.
    async fn check_bookmarks_of_new_accounts(&self) {
        self.fleet.sites[BOAT].ok("account add newcomer").await;
        for site in &self.fleet.sites[..SOLD] {
            let recorded = self.expected["responses"].as_array().unwrap().iter().find(|response| {
                text(&response["user"]).ends_with(site.domain) && text(&response["payload"]).contains("bookmarks")
            });
            let items = recorded.unwrap()["elements"].as_array().unwrap();
            let rooms: Vec<_> = items.iter().map(|item| text(&item[1]["id"])).collect();
            retry(async || {
                let bookmarks = user::bookmarks(&mut site.login("newcomer").await?).await?;
                ensure!(bookmarks == rooms, "{}: {bookmarks:?}", site.name());
                Ok(())
            })
            .await;
        }
    }

    /// Pia has chosen all messages of `news`, and none of `quiet`. Pete has the defaults.
    async fn check_choices(&self) -> Result<()> {
        let hub = &self.fleet.sites[HUB];
        let mut paula = hub.login("paula").await?;
        for (room, body, notified) in [
            ("quiet", "@pete @pia, hush", &["pete"][..]),
            ("news", "fair weather", &["pia"]),
            ("ops", "@pete @pia, lunch", &["pete", "pia"]),
        ] {
            paula.join(&hub.room(room), "paula").await?;
            paula.send_groupchat(&hub.room(room), body).await?;
            self.expect_notifications(notified, body).await?;
        }
        Ok(())
    }

    async fn check_lists_are_updated(&self) -> Result<()> {
        for (here, name, there) in [(HUB, "paula", BOAT), (BOAT, "bo", HUB)] {
            let mut client = self.fleet.sites[here].login(name).await?;
            let address = format!("newcomer@{}", self.fleet.sites[there].domain);
            let request = format!("<people xmlns='urn:warren:people:0' search='{address}'/>");
            retry(async || {
                let response = client.iq("get", None, &request).await?;
                ensure!(descendant(&response, "person").is_some(), "{name} does not find {address}");
                Ok(())
            })
            .await;
        }
        Ok(())
    }

    /// Bo has created `club` on the boat, and manages it from there although it has moved to the hub.
    async fn check_remote_owner(&self) -> Result<()> {
        let [hub, boat, _] = &self.fleet.sites;
        let mut bo = boat.login("bo").await?;
        bo.join(&boat.room("club"), "bo").await?;
        bo.send_groupchat(&boat.room("club"), "still open").await?;
        hub.expect_once("club", &["the club is open", "still open"]).await;
        let item = "<item jid='stowaway@elsewhere.example' affiliation='outcast'/>";
        let ban = format!("<query xmlns='{}'>{item}</query>", ns::MUC_ADMIN);
        let response = bo.iq("set", Some(&boat.room("club")), &ban).await?;
        ensure!(response.attr("type") == Some("result"), "{}", String::from(&response));
        hub.wait_for(&format!("bans --room {}", hub.room("club")), "stowaway@elsewhere.example").await;
        Ok(())
    }

    async fn check_acknowledgement_and_mention_cross(&self) -> Result<()> {
        let [hub, boat, _] = &self.fleet.sites;
        let room = hub.room("ops");
        let urgent = text(&self.expected["urgent"]);
        let mut pia = hub.login("pia").await?;
        pia.join(&room, "pia").await?;
        let reactions =
            format!("<reactions xmlns='urn:xmpp:reactions:0' id='{urgent}'><reaction>✅</reaction></reactions>");
        pia.send(&format!("<message type='groupchat' to='{room}'>{reactions}</message>")).await?;
        pia.send_groupchat(&room, "@bo, all aboard").await?;
        self.expect_notifications(&["bo"], "all aboard").await?;

        let field = format!("<field var='{{{}}}reactions-to'><value>{urgent}</value></field>", ns::WARREN_FMUC);
        let query = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{field}</x></query>", ns::MAM);
        let mut bo = boat.login("bo").await?;
        bo.iq("set", Some(&boat.room("ops")), &query).await?;
        let results = bo.collect(Duration::ZERO).await?;
        let authors: BTreeSet<_> = results.iter().filter_map(|it| descendant(it, "author")?.attr("jid")).collect();
        let expected = ["bo@boat.fleet.example", "pete@port.fleet.example", "pia@port.fleet.example"];
        assert_eq!(authors, BTreeSet::from(expected));
        Ok(())
    }

    async fn check_revocation(&self) {
        self.fleet.heal(HUB, SOLD);
        self.fleet.sites[SOLD].wait_for_finding("peer check hub", "its pairing was revoked").await;
    }
}

/// Submits the form of a login or of a sign-up link.
async fn submit_as(site: &Site, path: &str, name: &str) -> Response {
    let password = site.password.replace(' ', "+");
    submit(site.ports.http.addr(), path, "", &format!("username={name}&name={name}&password={password}")).await
}

/// Sends a recorded request, and returns the elements of the response that have the recorded name. It omits notices,
/// because a room may have posted one since the start.
async fn repeat_request(client: &mut DirectClient, recorded: &Value) -> Result<Vec<Element>> {
    let response = client.iq(text(&recorded["type"]), recorded["to"].as_str(), text(&recorded["payload"])).await?;
    ensure!(response.attr("type") == Some("result"), "{recorded}: {}", String::from(&response));
    let mut stanzas = client.collect(Duration::ZERO).await?;
    stanzas.retain(|stanza| stanza.has_child("result", ns::MAM) && descendant(stanza, "notice").is_none());
    stanzas.push(response);
    Ok(stanzas.iter().flat_map(|stanza| descendants(stanza, text(&recorded["name"]))).cloned().collect())
}

fn descendants<'a>(element: &'a Element, name: &str) -> Vec<&'a Element> {
    let children = element.children();
    children.flat_map(|child| if child.name() == name { vec![child] } else { descendants(child, name) }).collect()
}

/// Whether `element` has the recorded name, attributes, text and children. A later release may add attributes and
/// children.
fn has_all_of(element: &Element, recorded: &Value) -> bool {
    let mut children = recorded[3].as_array().unwrap().iter();
    recorded[0] == format!("{{{}}}{}", element.ns(), element.name())
        && object(&recorded[1]).iter().all(|(name, value)| element.attr(name.as_str()) == value.as_str())
        && recorded[2] == element.text()
        && children.all(|child| element.children().any(|found| has_all_of(found, child)))
}
