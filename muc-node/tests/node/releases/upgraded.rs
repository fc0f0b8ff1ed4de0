//! The checks that a store from an earlier release has to pass after an upgrade, on SQLite and on PostgreSQL.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use minidom::Element;
use serde_json::{Value, json};
use warren_testkit::peers::xml::{body_of, notice_type};

use super::clients::Clients;
use super::fixture::{Fixture, Restored, has_last_schema};
use super::network::{Network, body, descendant, owner_of, site_of};
use crate::common::{NodeProcess, retry, run};

pub const TEA: &str = "tea@rooms.wonderland.lit";
pub const ELSINORE: &str = "elsinore@talk.denmark.lit";
/// The length of a message id from release 83d0614. Later releases append a hash of the room's address to an id of this
/// length.
const SHORT_ID_LEN: usize = 26;
const MAX_IDS_PER_QUERY: usize = 100;
/// Each fixture runs two nodes. A limit keeps the timeouts valid as releases are added.
const CONCURRENT_FIXTURES: usize = 2;

pub async fn restore(fixture: &Fixture) -> [Restored; 2] {
    [fixture.restore("wonderland").await, fixture.restore("denmark").await]
}

pub async fn check_all(fixtures: Vec<Fixture>) {
    stream::iter(fixtures).for_each_concurrent(CONCURRENT_FIXTURES, check).await;
}

/// Upgrades both sites and checks that their data, ids and access rules are preserved.
async fn check(fixture: Fixture) {
    let sites = restore(&fixture).await;
    if has_last_schema(&fixture.name) {
        check_read_only_commands(&fixture, &sites).await;
    } else {
        check_read_only_commands_are_refused(&fixture, &sites[0]).await;
    }
    let mut upgraded = Upgraded::start(fixture, sites).await;
    for node in &upgraded.nodes {
        node.wait_for_log("the store is open").await;
    }
    upgraded.check_migration_log();
    upgraded.check_room_state_is_unchanged().await;
    upgraded.check_access().await;
    upgraded.check_undelivered_messages().await;
    check_read_only_commands(&upgraded.fixture, &upgraded.sites).await;
    upgraded.check_ids_resolve().await;
    if let Some(recorded) = upgraded.fixture.expected.get("direct") {
        let clients = Clients { fixture: &upgraded.fixture.name, recorded, site: &upgraded.sites[0] };
        clients.check(&mut upgraded.network).await;
    }
}

async fn check_read_only_commands_are_refused(fixture: &Fixture, restored: &Restored) {
    for command in [["log", TEA], ["check", "manifests"]] {
        let output = run(&[&command[..], &["--store", &restored.url]].concat(), restored.site.dir.path()).await;
        let has_remedy = output.err.contains("take a backup and migrate the store");
        assert!(output.code != 0 && has_remedy, "{}: {command:?}: {}", fixture.name, output.err);
    }
}

async fn check_read_only_commands(fixture: &Fixture, sites: &[Restored; 2]) {
    sites[0].command(&["check", "manifests"]).await;
    check_logs_are_intact(fixture, sites).await;
    let rooms = sites[0].command(&["rooms"]).await.out;
    let export = sites[0].command(&["export", "alice@wonderland.lit"]).await.out;
    for (room, log) in fixture.logs().filter(|(room, _)| site_of(room) == 0) {
        assert!(rooms.contains(room), "{}: {room} is missing from {rooms}", fixture.name);
        for entry in log.iter().filter(|entry| entry["kind"] == "message" && entry["jid"] == owner_of(room)) {
            assert!(export.contains(text(&entry["id"])), "{}: the export lacks {entry}", fixture.name);
        }
    }
}

/// Checks that `muc-node log` still prints every entry that the fixture recorded, with the same value in each field.
async fn check_logs_are_intact(fixture: &Fixture, sites: &[Restored; 2]) {
    for (room, recorded) in fixture.logs() {
        let log = sites[site_of(room)].log(room).await;
        // Skip `waiting` entries, because they are expected to change. Each holds a message that a replica room has
        // forwarded to the primary room at the other site, and is cleared when the primary sends the message back.
        for recorded in recorded.iter().filter(|recorded| recorded["kind"] != "waiting") {
            let Some(entry) = super::fixture::find_entry(&log, recorded) else { continue };
            for (field, value) in recorded.as_object().unwrap() {
                assert_eq!(entry[field], *value, "{}: {field} of {recorded} in {room}", fixture.name);
            }
        }
    }
}

/// Reconnects the two sites. Checks that each room logs its backlog (the messages that it has yet to receive from the
/// other site) in order, and logs no message twice.
pub async fn check_backlog_arrives(fixture: &Fixture, sites: &[Restored; 2], network: &mut Network) {
    network.heal().await;
    // Send one more message in each direction. Federated rooms exchange messages in order, so when it arrives, all
    // older messages and any duplicates of them have arrived too.
    for (from, to) in [(TEA, ELSINORE), (ELSINORE, TEA)] {
        let marker = format!("after the upgrade in {from}");
        network.post(from, &marker).await;
        network.expect_body(owner_of(to), &marker).await;
    }
    for room in [TEA, ELSINORE].into_iter().filter(|room| !fixture.notices(room).is_empty()) {
        let is_end = |s: &Element| s.attr("from").unwrap().starts_with(room) && notice_type(s) == Some("restored");
        network.expect(owner_of(room), "the end of the outage", is_end).await;
    }
    for (room, backlog) in fixture.expected["owed"].as_object().unwrap() {
        let (log, backlog) = (sites[site_of(room)].log(room).await, backlog.as_array().unwrap());
        check_outage_ends_once(fixture, room, &log);
        let bodies: Vec<_> = log.iter().filter_map(|entry| entry.get("body")).filter(|body| body.is_string()).collect();
        let arrived: Vec<_> = bodies.iter().copied().filter(|body| backlog.contains(body)).cloned().collect();
        assert_eq!(arrived, *backlog, "{}: the backlog of {room}", fixture.name);
        let distinct: BTreeSet<_> = bodies.iter().map(|body| text(body)).collect();
        assert_eq!(distinct.len(), bodies.len(), "{}: {room} logged a message twice: {bodies:?}", fixture.name);

        let inbox = network.received.iter().filter(|stanza| stanza.attr("to") == Some(owner_of(room)));
        let delivered: Vec<_> = inbox.filter_map(body).map(Value::from).filter(|body| backlog.contains(body)).collect();
        assert_eq!(delivered, *backlog, "{}: the backlog as an occupant of {room} sees it", fixture.name);
    }
}

/// If the earlier release has announced the outage, checks that the room announces only its end.
fn check_outage_ends_once(fixture: &Fixture, room: &str, log: &[Value]) {
    let recorded = fixture.notices(room);
    if !recorded.is_empty() {
        let notices = log.iter().filter(|entry| entry["kind"] == "notice" && !recorded.contains(&&entry["id"]));
        let notices: Vec<_> = notices.map(|entry| text(&entry["body"])).collect();
        assert!(matches!(notices[..], [end] if end.contains("reachable again")), "{}: {notices:?}", fixture.name);
    }
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Converts a JSON array of rows from the fixture into a set, keeping the first `count` columns of each row.
fn columns(rows: &Value, count: usize) -> BTreeSet<Vec<&str>> {
    rows.as_array().unwrap().iter().map(|row| (0..count).map(|n| text(&row[n])).collect()).collect()
}

fn nick(stanza: &Element) -> &str {
    stanza.attr("from").unwrap().split_once('/').map_or("", |(_, nick)| nick)
}

fn attribute<'a>(stanza: &'a Element, child: &str, name: &'static str) -> &'a str {
    descendant(stanza, child).and_then(|child| child.attr(name)).unwrap_or_else(|| panic!("{}", String::from(stanza)))
}

/// Both sites of a fixture, served by this build.
struct Upgraded {
    fixture: Fixture,
    nodes: [NodeProcess; 2],
    network: Network,
    sites: [Restored; 2],
}

impl Upgraded {
    async fn start(fixture: Fixture, sites: [Restored; 2]) -> Self {
        let nodes = sites.each_ref().map(Restored::serve);
        let network = Network::partitioned(&fixture.name, &sites).await;
        Self { fixture, nodes, network, sites }
    }

    fn check_migration_log(&self) {
        let (name, log) = (&self.fixture.name, self.nodes[0].log());
        // This also proves that the read-only commands, which ran before the node started, did not migrate the store.
        assert!(log.contains("complete old configurations") && log.contains("migrated the store"), "{name}: {log}");
    }

    async fn check_room_state_is_unchanged(&mut self) {
        for (room, recorded) in self.fixture.expected["seen"].as_object().unwrap() {
            let context = format!("{}: {room}", self.fixture.name);
            let (localpart, _) = room.split_once('@').unwrap();
            let user = format!("looker@{}/new-{localpart}", ["wonderland.lit", "denmark.lit"][site_of(room)]);
            let stanzas = self.network.join(&user, room).await;

            let occupants =
                || stanzas.iter().filter(|s| s.name() == "presence" && !["", "newcomer"].contains(&nick(s)));
            let roles =
                occupants().map(|s| vec![nick(s), attribute(s, "item", "affiliation"), attribute(s, "item", "role")]);
            assert_eq!(roles.collect::<BTreeSet<_>>(), columns(&recorded["people"], 3), "{context}");
            let ids = occupants().map(|s| vec![nick(s), attribute(s, "occupant-id", "id")]);
            assert_eq!(ids.collect::<BTreeSet<_>>(), columns(&recorded["occupant-ids"], 2), "{context}");

            // A notice that this build has added is not part of the recorded history.
            let recorded_ids = recorded["history ids"].as_array().unwrap();
            let is_recorded_notice = |s: &Element| {
                let id = descendant(s, "stanza-id").and_then(|id| id.attr("id"));
                notice_type(s).is_some() && recorded_ids.contains(&json!(id))
            };
            let history = || stanzas.iter().filter(|s| body(s).is_some() || is_recorded_notice(s));
            // In a full history, each such notice takes the place of the oldest message.
            let new_notices = stanzas.iter().filter(|s| notice_type(s).is_some() && !is_recorded_notice(s)).count();
            let displaced = recorded_ids.len().saturating_sub(history().count()).min(new_notices);
            let messages: Vec<_> =
                history().map(|s| json!([nick(s), body_of(s), attribute(s, "delay", "stamp")])).collect();
            assert_eq!(messages, recorded["history"].as_array().unwrap()[displaced..], "{context}");
            let ids: Vec<_> = history().map(|s| json!(attribute(s, "stanza-id", "id"))).collect();
            assert_eq!(ids, recorded_ids[displaced..], "{context}");
            for message in history() {
                let author = occupants().find(|s| nick(s) == nick(message));
                let same = |author| attribute(author, "occupant-id", "id") == attribute(message, "occupant-id", "id");
                assert!(author.is_none_or(same), "{context}: {}", String::from(message));
            }
            let subject = stanzas.iter().find_map(|s| descendant(s, "subject")).map(Element::text);
            assert_eq!(json!(subject), recorded["subject"], "{context}");

            for (affiliation, list) in recorded["lists"].as_object().unwrap() {
                let query = format!(
                    "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='{affiliation}'/></query>"
                );
                let response = self.network.request(owner_of(room), room, "get", &query).await;
                let items = descendant(&response, "query").unwrap().children().filter_map(|item| item.attr("jid"));
                assert_eq!(items.map(|jid| vec![jid]).collect::<BTreeSet<_>>(), columns(list, 1), "{context}");
            }
        }
    }

    /// Checks that users can do what the earlier release allowed, and no more.
    async fn check_access(&mut self) {
        let (name, allowed) = (&self.fixture.name, !self.fixture.has_legacy_defaults());
        let (non_member, club) = ("stranger@faraway.lit/s", "club@rooms.wonderland.lit");
        let archive = self.network.archive(non_member, TEA, &[]).await;
        assert_eq!(archive.is_ok(), allowed, "{name}: a non-member's archive query: {archive:?}");
        assert!(self.network.archive(non_member, club, &[]).await.is_err(), "{name}: a members-only archive is open");
        for (user, room, allowed) in [
            ("dodo@wonderland.lit/d", "new@rooms.wonderland.lit", allowed),
            ("troll@elsewhere.lit/again", TEA, false),
            ("stranger@faraway.lit/club", club, false),
        ] {
            let last = self.network.join(user, room).await.pop().unwrap();
            assert_eq!(last.attr("type") != Some("error"), allowed, "{name}: {}", String::from(&last));
        }
    }

    async fn check_undelivered_messages(&mut self) {
        check_backlog_arrives(&self.fixture, &self.sites, &mut self.network).await;
        // Some fixtures have an occupant on a third server, which stopped confirming deliveries before the earlier
        // release was shut down. The upgraded node must resend the unconfirmed messages to that occupant.
        let tourist = "tourist@elsewhere.lit/t";
        if self.fixture.logs().flat_map(|(_, log)| log).any(|entry| entry["jid"] == tourist) {
            let last = self.fixture.expected["owed"][ELSINORE].as_array().unwrap().last().unwrap();
            self.network.expect_body(tourist, text(last)).await;
        }
        // A replica room forwards each message to the primary room at the other site, and the fixture may hold messages
        // that the primary never confirmed. The sender of each must now receive either the message itself or, because
        // it is so old, an error.
        for (room, ids) in self.fixture.expected["waiting"].as_object().into_iter().flatten() {
            for id in ids.as_array().unwrap() {
                self.network
                    .expect(owner_of(room), "the outcome of its message", |s| s.attr("id") == id.as_str())
                    .await;
            }
        }
    }

    /// Enables the archives of a site from release 83d0614.
    async fn enable_archives(&mut self) {
        for (site, node) in self.sites.iter().zip(&self.nodes) {
            let manifests = site.manifests.replace("archive: {enabled: false}", "archive: {enabled: true}");
            site.site.write_manifest("site.yaml", &manifests);
            node.signal("HUP");
        }
        for (room, _) in self.fixture.logs() {
            let announces_logging = |s: &Element| {
                s.attr("from") == Some(room) && descendant(s, "status").is_some_and(|s| s.attr("code") == Some("170"))
            };
            self.network.expect(owner_of(room), "status 170", announces_logging).await;
        }
    }

    async fn check_ids_resolve(&mut self) {
        if self.fixture.has_legacy_defaults() {
            self.enable_archives().await;
        }
        for (room, log) in self.fixture.logs() {
            let context = format!("{}: {room}", self.fixture.name);
            let messages: Vec<_> = log.iter().filter(|entry| entry["kind"] == "message").collect();
            for chunk in messages.chunks(MAX_IDS_PER_QUERY) {
                let ids: Vec<_> = chunk.iter().map(|entry| text(&entry["id"])).collect();
                assert_eq!(self.network.archive(owner_of(room), room, &ids).await.unwrap(), ids, "{context}");
            }
        }

        // Release 83d0614 issued short message ids, and later releases append a hash of the room's address. A client
        // may hold either form of a message's id, so both must work.
        let log = self.sites[0].log(TEA).await;
        let own: Vec<_> = log.iter().filter(|entry| entry["kind"] == "message" && entry["ingress"].is_null()).collect();
        let room_hash = &text(&own.last().unwrap()["id"])[SHORT_ID_LEN..];
        assert!(!room_hash.is_empty(), "{}: a new message has a short id", self.fixture.name);
        for (entry, suffix) in own.iter().zip(["", room_hash]) {
            let (issued, owner) = (text(&entry["id"]), owner_of(TEA));
            let id = format!("{}{suffix}", &issued[..SHORT_ID_LEN]);
            assert_eq!(self.network.archive(owner, TEA, &[&id]).await.unwrap(), [issued], "{}", self.fixture.name);
            let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
            let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
            let response = self.network.request(owner, TEA, "set", &moderate).await;
            assert_eq!(response.attr("type"), Some("result"), "{}: {}", self.fixture.name, String::from(&response));
        }

        // The other site applies both moderations, unless it states the `remoteModeration` of release 83d0614.
        self.network.post(TEA, "after the moderation").await;
        self.network.expect_body(owner_of(ELSINORE), "after the moderation").await;
        let expected = if self.fixture.has_legacy_defaults() { 0 } else { 2 };
        // A room reads the target of a moderation from the store, and later messages do not wait for that.
        retry(async || {
            let log = self.sites[1].log(ELSINORE).await;
            let retracted = log.iter().filter(|entry| entry.get("retracted").is_some()).count();
            anyhow::ensure!(retracted == expected, "{}: {retracted} messages are retracted", self.fixture.name);
            Ok(())
        })
        .await;
    }
}
