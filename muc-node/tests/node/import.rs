//! Tests of `import`, and of `export` and `erase` on the imported rooms.

mod fidelity;
mod system;

use std::fs;
use std::path::{Path, PathBuf};

use minidom::Element;
use serde_json::Value;
use warren_testkit::acceptor::Acceptor;
use warren_testkit::peers::body_of;

use crate::common::{ALICE, CommandOutput, ComponentSite, SECRET, Serve, TIMEOUT, run};

const DOMAIN: &str = "rooms.wonderland.lit";

async fn import(site: &ComponentSite, from: &Path, flags: &[&str]) -> CommandOutput {
    let store = site.store_url();
    let args = [&["import", from.to_str().unwrap(), "--store", &store][..], flags].concat();
    run(&args, site.dir.path()).await
}

/// Writes a data directory in Prosody's format, including a damaged config and a truncated archive.
fn write_prosody_data(dir: &Path) -> PathBuf {
    let host = dir.join("rooms%2ewonderland%2elit");
    for store in ["config", "muc_log"] {
        fs::create_dir_all(host.join(store)).unwrap();
    }
    let room = |name: &str, data: &str| {
        let text = format!(
            "return {{\n\t[\"_jid\"] = \"{name}@{DOMAIN}\";\n\t[\"_data\"] = {{\n\t\t[\"persistent\"] = true;\n{data}\t}};\n\t\
             [\"_affiliation_data\"] = {{}};\n\t[\"alice@wonderland.lit\"] = \"owner\";\n\t[\"hatter@wonderland.lit\"] = \
             \"member\";\n\t[\"queen@wonderland.lit\"] = \"outcast\";\n}};\n"
        );
        fs::write(host.join("config").join(format!("{name}.dat")), text).unwrap();
    };
    let archive_item = |n: u32, nick: &str, jid: &str, body: &str| {
        format!(
            "item({{\n\t{{\n\t\t\"{body}\";\n\t\t[\"name\"] = \"body\";\n\t\t[\"attr\"] = {{}};\n\t}};\n\t{{\n\t\t{{\n\t\t\t\
             [\"name\"] = \"item\";\n\t\t\t[\"attr\"] = {{\n\t\t\t\t[\"jid\"] = \"{jid}\";\n\t\t\t}};\n\t\t}};\n\t\t[\"name\"] = \
             \"x\";\n\t\t[\"attr\"] = {{\n\t\t\t[\"xmlns\"] = \"http://jabber.org/protocol/muc#user\";\n\t\t}};\n\t}};\n\t\
             [\"name\"] = \"message\";\n\t[\"attr\"] = {{\n\t\t[\"from\"] = \"hall@{DOMAIN}/{nick}\";\n\t\t[\"id\"] = \"c{n}\";\n\t\t\
             [\"type\"] = \"groupchat\";\n\t}};\n\t[\"key\"] = \"key-{n}\";\n\t[\"when\"] = {};\n\t[\"with\"] = \
             \"message<groupchat\";\n}});\n",
            1_750_000_000 + n
        )
    };
    room("hall", "\t\t[\"name\"] = \"Hall\";\n\t\t[\"hats\"] = {};\n");
    room("broken", "\t\t[\"name\"] = os.exit();\n");
    room("cut", "");
    room("lobby", "");
    let log: String = (1..=2500)
        .map(|n| match n % 3 {
            0 => archive_item(n, "Hatter", "hatter@wonderland.lit", "tea\\nfor two"),
            1 => archive_item(n, "Alice", "alice@wonderland.lit", "cake"),
            _ => archive_item(n, "Nobody", "", "silence"),
        })
        .collect();
    fs::write(host.join("muc_log/hall.list"), &log).unwrap();
    fs::write(host.join("muc_log/cut.list"), &log[..2000]).unwrap();
    host
}

async fn rows(command: &[&str], store: &str, dir: &Path) -> Vec<Value> {
    let output = run(&[command, &["--store", store]].concat(), dir).await;
    assert_eq!(output.code, 0, "{}", output.err);
    output.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn count(rows: &[Value], field: &str, value: &str) -> usize {
    rows.iter().filter(|row| row[field] == value).count()
}

/// Starts and stops a node, so that the store holds the MucService.
async fn serve_once(acceptor: &Acceptor, serve: Serve) {
    let mut node = serve.spawn();
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    node.signal("TERM");
    drop(link);
    assert!(node.wait_for_exit().await.success(), "{}", node.log());
}

/// The test body shared by SQLite and PostgreSQL.
async fn import_export_and_erase(site: &ComponentSite, store: &str, acceptor: &Acceptor) {
    let dir = site.dir.path();
    serve_once(acceptor, site.command().store(store).member("one")).await;
    let from = write_prosody_data(dir);
    let imported = run(&["import", from.to_str().unwrap(), "--store", store], dir).await;
    assert_eq!(imported.code, 1, "a damaged file must fail the import: {}{}", imported.out, imported.err);
    for part in [
        "hall@rooms.wonderland.lit: 1 owner, 1 member, 1 ban, 2500 messages",
        "not imported: hats",
        "broken@rooms.wonderland.lit: skipped: cannot read",
        "broken.dat: line 5",
        "cut@rooms.wonderland.lit: 1 owner",
        "cannot read 1 damaged item",
        "lobby@rooms.wonderland.lit: skipped: a FederatedRoom already declares this address",
        "2 rooms imported, 2 skipped, 2 with unreadable data",
    ] {
        assert!(imported.out.contains(part), "no {part:?} in\n{}", imported.out);
    }
    let hall = format!("hall@{DOMAIN}");
    let all = rows(&["export", &hall], store, dir).await;
    assert_eq!((all[0]["title"].as_str(), count(&all, "kind", "affiliation")), (Some("Hall"), 3));
    assert_eq!((count(&all, "kind", "message"), count(&all, "nick", "Hatter")), (2500, 833));
    let user_export = rows(&["export", "hatter@wonderland.lit"], store, dir).await;
    assert_eq!(count(&user_export, "body", "tea\nfor two"), count(&user_export, "kind", "message"));
    assert_eq!(count(&user_export, "room", &hall), 834, "833 messages and one affiliation");
    assert_eq!(count(&user_export, "affiliation", "member"), 2, "one affiliation each in `hall` and `cut`");

    let hatter = ["erase", "hatter@wonderland.lit", "--store", store];
    let preview = run(&hatter, dir).await;
    assert!(
        preview.code == 0 && preview.out.contains("would be erased") && preview.out.contains("add --yes"),
        "{}",
        preview.out
    );
    assert_eq!(rows(&["export", &hall], store, dir).await, all);
    let erased = run(&[&hatter[..], &["--yes"]].concat(), dir).await;
    assert!(erased.out.contains("833 messages, 0 other entries; loses the affiliation (member)"), "{}", erased.out);
    assert!(rows(&["export", "hatter@wonderland.lit"], store, dir).await.is_empty());
    let remaining = rows(&["export", &hall], store, dir).await;
    assert!(
        !remaining.iter().any(|row| row.to_string().to_lowercase().contains("hatter") || row["body"] == "tea\nfor two")
    );
    let ids = |rows: &[Value]| {
        let messages = rows.iter().filter(|row| row["kind"] == "message");
        messages.map(|row| (row["seq"].clone(), row["id"].clone(), row["at"].clone())).collect::<Vec<_>>()
    };
    assert_eq!(ids(&remaining), ids(&all), "erasure must keep positions, ids and times");
    assert_eq!(count(&remaining, "body", "cake"), 834);
}

#[tokio::test]
async fn rooms_are_imported_exported_and_erased_on_sqlite() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    import_export_and_erase(&site, &site.store_url(), &acceptor).await;

    // The room still works, and its archive has tombstones in place of the erased messages.
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let occupant_jid = format!("hall@{DOMAIN}/Alice");
    link.send(format!(
        "<presence from='{ALICE}' to='{occupant_jid}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))
    .await
    .unwrap();
    link.expect("Alice's message in the history", TIMEOUT, |s| body_of(s).as_deref() == Some("cake")).await.unwrap();
    link.send(format!("<iq type='set' id='a' from='{ALICE}' to='hall@{DOMAIN}'><query xmlns='urn:xmpp:mam:2'/></iq>"))
        .await
        .unwrap();
    let tombstone = |s: &Element| String::from(s).contains("<retracted ");
    let tombstone = String::from(&link.expect("the tombstone of an erased message", TIMEOUT, tombstone).await.unwrap());
    assert!(
        tombstone.contains(&format!("from='hall@{DOMAIN}'")) || tombstone.contains(&format!("from=\"hall@{DOMAIN}\"")),
        "{tombstone}"
    );
    node.kill().await;
}
