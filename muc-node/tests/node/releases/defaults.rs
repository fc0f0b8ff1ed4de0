//! A default is the same for every store. An upgrade neither deletes messages nor widens access because of one.

use data_encoding::HEXLOWER;
use rusqlite::Connection;
use warren_model::{LoadLimits, Retention};
use warren_room::payload::{Message, Payload};
use warren_room::{Site, stored_config, undeclared_retention};
use warren_test_postgres::Server;

use super::fixture::{Fixture, Restored};
use super::network::Network;
use super::upgraded::{TEA, restore};
use crate::common::{TIMEOUT, run};

/// More than the 10,000 messages that a room kept by default until 0.5.0.
const ADDED_MESSAGES: u32 = 10_402;

/// Appends copies of its first message to each room except `tea`. Returns the number of entries of those rooms.
fn fill_rooms(db: &Connection) -> u32 {
    db.execute_batch(&format!(
        "CREATE TEMP TABLE copy AS
         WITH RECURSIVE copies (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copies WHERE n < {ADDED_MESSAGES})
         SELECT log.* FROM log, copies
         WHERE seq = (SELECT min(seq) FROM log AS own WHERE own.room = log.room AND instr(own.payload, '<body'))
         AND room IN (SELECT id FROM room WHERE localpart <> 'tea');
         UPDATE copy SET seq = 1000 + rowid, batch = 1, id = NULL;
         INSERT INTO log SELECT * FROM copy"
    ))
    .unwrap();
    entries(db)
}

/// Omits joins and leaves, which expire without any limit, and their stand-ins.
fn entries(db: &Connection) -> u32 {
    let sql = "SELECT count(*) FROM log WHERE kind NOT IN (3, 4, 9) \
               AND room IN (SELECT id FROM room WHERE localpart <> 'tea')";
    db.query_row(sql, [], |row| row.get(0)).unwrap()
}

/// Serves `manifests` with a limit for the room `tea`, until retention has visited all rooms.
async fn run_retention(restored: &Restored, manifests: &str) {
    let limited = manifests.replace("  title: tea\n", "  title: tea\n  archive: {maxMessages: 1}\n");
    restored.site.write_manifest("site.yaml", &limited);
    let node = restored.serve();
    let _link = restored.acceptor.accept(TIMEOUT).await.unwrap();
    // The node logs this at the end of a pass.
    node.wait_for_log("retention deleted").await;
}

#[tokio::test]
async fn upgraded_site_deletes_only_where_a_manifest_sets_a_limit() {
    for name in ["83d0614/sqlite-basic", "18bf57b/sqlite", "0bb0108a/sqlite"] {
        let restored = Fixture::named(name).restore("wonderland").await;
        let db = Connection::open(restored.site.store_path()).unwrap();
        let before = fill_rooms(&db);
        assert!(before > ADDED_MESSAGES, "{name}");
        run_retention(&restored, &restored.manifests).await;
        assert!(entries(&db) >= before, "{name}: retention deleted {} entries", before - entries(&db));
    }
}

#[tokio::test]
async fn omitting_the_archive_of_the_service_deletes_nothing() {
    let restored = Fixture::named("e68484c4/sqlite-basic").restore("wonderland").await;
    // Only the rooms of users take their limits from the service.
    let own_limit = |manifest: &str| {
        let archive = if manifest.contains("title: tea\n") { "" } else { "  archive: {maxMessages: 0}\n" };
        manifest.replace("  serviceRef:", &format!("{archive}  serviceRef:"))
    };
    let manifests: String = restored.manifests.split_inclusive("---\n").map(own_limit).collect();
    let unlimited = manifests.replace("  homeDomains:", "  archive: {maxMessages: 0}\n  homeDomains:");
    restored.site.write_manifest("site.yaml", &unlimited);
    let node = restored.serve();
    node.wait_for_log("the manifests are applied").await;
    let _link = restored.acceptor.accept(TIMEOUT).await.unwrap();
    node.kill().await;
    let db = Connection::open(restored.site.store_path()).unwrap();
    let before = fill_rooms(&db);
    run_retention(&restored, &manifests).await;
    assert!(entries(&db) >= before, "retention deleted {} entries", before - entries(&db));
}

#[tokio::test]
async fn migration_lifts_the_default_limits_of_stored_objects_and_rooms() {
    check_limits_are_lifted("sqlite").await;
}

/// On Kubernetes, a node runs with its stored objects until the operator replaces them.
pub async fn check_limits_are_lifted(database: &str) {
    for fixture in Fixture::all(database, |_| true) {
        let restored = fixture.restore("wonderland").await;
        let mut store = restored.migrate();
        let registry = warren_node::build_registry(store.objects().unwrap());
        let site = Site { retention: Some(registry.services().next().unwrap().1.retention), ..Site::default() };
        assert_eq!(site.retention, Some(Retention::default()), "{}", fixture.name);
        for room in store.rooms("rooms.wonderland.lit", None, 100).unwrap() {
            let undeclared = || undeclared_retention(&stored_config(&room.config).unwrap(), &site);
            assert_eq!(
                room.declared.unwrap_or_else(undeclared),
                Retention::default(),
                "{}: {}",
                fixture.name,
                room.jid
            );
        }
    }
}

#[tokio::test]
async fn store_of_83d0614_stays_closed_until_its_manifests_state_the_former_defaults() {
    let fixture = Fixture::named("83d0614/sqlite-basic");
    let sites = restore(&fixture).await;
    let wonderland = &sites[0];
    drop(wonderland.migrate());
    let check = async || run(&["check", "manifests", "--store", &wonderland.url], wonderland.site.dir.path()).await;
    assert_eq!(check().await.code, 0);

    wonderland.site.write_manifest("site.yaml", &wonderland.recorded_manifests);
    let checked = check().await;
    let manifests = wonderland.site.manifests();
    let mut refused = wonderland.stored().path("manifests", manifests).spawn();
    assert!(!refused.wait_for_exit().await.success());
    for (object, field, value) in [
        ("MucService default/svc", "archive.enabled", "false"),
        ("MucService default/svc", "roomCreation", "Nobody"),
        ("FederationPeer default/denmark", "remoteModeration", "Ignore"),
        ("FederatedRoom default/tea", "federation.remoteMembers", "TrustPeer"),
    ] {
        let is_advice = |line: &str| {
            line.contains(&format!("{object}: spec.{field} is not set"))
                && line.contains(&format!("set it to {value} "))
        };
        assert!(checked.code == 1 && checked.out.lines().any(is_advice), "{field}: {}", checked.out);
        assert!(refused.log().contains(&format!("spec.{field} is not set")), "{field}: {}", refused.log());
    }

    // The operator's calls are refused as well, and the stored objects stay in effect.
    let nodes = sites.each_ref().map(|site| site.stored().controlled().spawn());
    let mut network = Network::partitioned(&fixture.name, &sites).await;
    let control = crate::control::client(&nodes[0]).await;
    for mut object in warren_crds::manifests::read(&wonderland.site.manifests()).into_objects().unwrap() {
        object.generation.0 += 1;
        let outcome = control.apply(&object).await.unwrap();
        let is_refused = matches!(&outcome, warren_control::ApplyOutcome::Refused(it) if it.reason == "UnstatedChange");
        assert!(is_refused, "{}: {outcome:?}", object.name);
    }
    assert!(network.archive("stranger@faraway.lit/s", TEA, &[]).await.is_err());
    let response = network.join("dodo@wonderland.lit/d", "new@rooms.wonderland.lit").await;
    assert_eq!(response[0].attr("type"), Some("error"));
}

#[tokio::test]
async fn migration_finds_exactly_the_rooms_with_hidden_texts() {
    check_hidden_texts_are_found("0bb0108a/sqlite").await;
}

pub async fn check_hidden_texts_are_found(name: &str) {
    let restored = Fixture::named(name).restore("wonderland").await;
    for (room, content) in [("tea", "<body>hidden</body>"), ("club", "")] {
        let retracted = Some(b"<retracted/>".to_vec().into());
        let message = Message { content: content.as_bytes().to_vec().into(), retracted, ..Message::default() };
        let hex = HEXLOWER.encode(&Payload::Message(message).encode());
        let messages = format!("kind <= 2 AND room = (SELECT id FROM room WHERE localpart = '{room}')");
        if let Some(path) = restored.url.strip_prefix("sqlite:") {
            let sql = format!("UPDATE log SET payload = x'{hex}' WHERE {messages}");
            assert!(Connection::open(path).unwrap().execute(&sql, []).unwrap() > 0);
        } else {
            let sql = format!("UPDATE log SET payload = decode('{hex}', 'hex') WHERE {messages} RETURNING 'updated'");
            let url = url::Url::parse(&restored.url).unwrap();
            assert!(Server::shared().sql(&url.path()[1..], &sql).unwrap().contains("updated"));
        }
    }
    let mut store = restored.migrate();
    let mut found = Vec::new();
    for room in store.rooms("rooms.wonderland.lit", None, 100).unwrap() {
        let rows = store.load_room(&room.jid, LoadLimits { messages: 0, bytes: 0, keys: 0 }).unwrap().unwrap();
        if rows.records.iter().any(|record| &*record.key == "hidden-texts") {
            found.push(room.jid.to_string());
        }
    }
    assert_eq!(found, [TEA]);
    assert!(store.occupied().unwrap().iter().any(|room| room.as_str() == TEA));
}
