//! Tests that the import from Prosody keeps what clients rely on, such as ids, and reports what it changes.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use minidom::Element;
use warren_testkit::acceptor::Acceptor;

use super::{DOMAIN, import, rows, serve_once};
use crate::common::{ALICE, BOB, ComponentSite, SECRET, TIMEOUT, run};

const TEA: &str = "tea@rooms.wonderland.lit";
const SALT: &str = "occupant_id_salt = 'salt'";
/// The occupant ids that Prosody 0.12 derives from `SALT`. The import computes ids only for affiliated users and local
/// accounts. Bob is neither, so it cannot map his id to his JID.
const ALICE_ID: &str = "raPUCy0YTQEBV8Y2Mzh+TAptgei/Jie1o1Pc8TTDAU4=";
const BOB_ID: &str = "rRPFUszHugGqGo24cDeheCuVqXtgidSikBVc+cYkPOw=";

/// The directory of a MUC component.
struct Host(PathBuf);

impl Host {
    fn new(site: &ComponentSite) -> Self {
        let dir = site.dir.path().join("prosody/rooms%2ewonderland%2elit");
        fs::create_dir_all(dir.join("config")).unwrap();
        Self(dir)
    }

    fn write(&self, store: &str, file: &str, text: &str) {
        fs::create_dir_all(self.0.join(store)).unwrap();
        fs::write(self.0.join(store).join(file), text).unwrap();
    }

    fn room(&self, name: &str, settings: &str) {
        let text =
            format!("return {{ _data = {{ persistent = true, {settings} }}, ['alice@wonderland.lit'] = 'owner' }};");
        self.write("config", &format!("{name}.dat"), &text);
    }

    /// Writes a room's archive file. Each item consists of a stanza id, a nickname and the message's child elements as
    /// Lua tables.
    fn archive(&self, room: &str, items: &[(&str, &str, String)]) {
        let mut text = String::new();
        for (index, (key, nick, children)) in items.iter().enumerate() {
            let (resource, occupant_id) = match *nick {
                "Alice" => ("/Alice", ALICE_ID),
                "Bob" => ("/Bob", BOB_ID),
                _ => ("", ""),
            };
            let occupant_id = element("occupant-id", "urn:xmpp:occupant-id:0", &format!("id = '{occupant_id}'"), "");
            let attr = format!("type = 'groupchat', id = 'c-{key}', from = '{room}@{DOMAIN}{resource}'");
            let fields = format!("name = 'message', key = '{key}', when = {}", 1_750_000_000 + index);
            writeln!(text, "item({{ {children}, {occupant_id}, attr = {{ {attr} }}, {fields} }});").unwrap();
        }
        self.write("muc_log", &format!("{room}.list"), &text);
    }
}

fn element(name: &str, namespace: &str, attrs: &str, children: &str) -> String {
    format!("{{ name = '{name}', attr = {{ xmlns = '{namespace}', {attrs} }}, {children} }}")
}

fn body(text: &str) -> String {
    format!("{{ '{text}', name = 'body' }}")
}

fn retract(id: &str) -> String {
    element("retract", "urn:xmpp:message-retract:1", &format!("id = '{id}'"), "")
}

fn site_without_server() -> ComponentSite {
    ComponentSite::new("127.0.0.1:1".parse().unwrap())
}

#[tokio::test]
async fn stanza_ids_and_occupant_ids_stay_valid_and_a_missing_archive_stays_off() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let host = Host::new(&site);
    host.room("tea", &format!("{SALT}, archiving = true"));
    host.room("quiet", "");
    let marker = element("displayed", "urn:xmpp:chat-markers:0", "id = 'one'", "");
    host.archive("tea", &[("one", "Alice", body("tea?")), ("seen", "Bob", marker), ("two", "Bob", body("yes"))]);
    let report = import(&site, &host.0, &[]).await;
    assert_eq!(report.code, 0, "{}{}", report.out, report.err);
    assert!(report.out.contains(&format!("{TEA}: 1 owner, 2 messages and 1 marker\n")), "{}", report.out);
    assert!(report.out.contains("0 messages\n  - the archive stays off"), "{}", report.out);

    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let query = |id: &str, room: &str, set: &str| {
        format!("<iq type='set' id='{id}' from='{ALICE}' to='{room}'><query xmlns='urn:xmpp:mam:2'>{set}</query></iq>")
    };
    link.send(query("q1", TEA, "<set xmlns='http://jabber.org/protocol/rsm'><after>seen</after></set>")).await.unwrap();
    let result = link.expect("the next message", TIMEOUT, |s| s.has_child("result", "urn:xmpp:mam:2")).await.unwrap();
    let result = String::from(&result);
    assert!(result.contains(">yes<") && result.matches(BOB_ID).count() == 1, "{result}");
    link.send(query("q2", &format!("quiet@{DOMAIN}"), "")).await.unwrap();
    let refusal = link.expect("a refusal", TIMEOUT, |s| s.attr("id") == Some("q2")).await.unwrap();
    assert_eq!(refusal.attr("type"), Some("error"));

    let join = format!("<presence from='{BOB}' to='{TEA}/Bob'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    link.send(join).await.unwrap();
    let presence = link.expect("self-presence", TIMEOUT, |s| s.name() == "presence").await.unwrap();
    assert!(String::from(&presence).contains(BOB_ID), "{}", String::from(&presence));

    // Bob may retract his imported message. The message is stored without a JID, but its occupant id matches Bob's.
    let retraction = "<retract xmlns='urn:xmpp:message-retract:1' id='two'/>";
    link.send(format!("<message type='groupchat' id='r' from='{BOB}' to='{TEA}'>{retraction}</message>"))
        .await
        .unwrap();
    link.expect("the retraction", TIMEOUT, |s: &Element| s.attr("id") == Some("r")).await.unwrap();
    node.kill().await;
    let log = rows(&["log", TEA, "--format", "json"], &site.store_url(), site.dir.path()).await;
    assert!(log.iter().any(|row| row["id"] == "two" && row["retracted"] == true), "{log:?}");
    let exported = rows(&["export", "bob@wonderland.lit"], &site.store_url(), site.dir.path()).await;
    assert!(exported.iter().any(|row| row["id"] == "seen"), "{exported:?}");
    assert_eq!(
        run(&["erase", "bob@wonderland.lit", "--yes", "--store", &site.store_url()], site.dir.path()).await.code,
        0
    );
    let remaining = rows(&["export", TEA], &site.store_url(), site.dir.path()).await;
    assert!(!remaining.iter().any(|row| row.to_string().contains(BOB_ID)), "{remaining:?}");
}

#[tokio::test]
async fn retracted_and_moderated_messages_keep_their_ids_but_not_their_content() {
    let site = site_without_server();
    let host = Host::new(&site);
    host.room("tea", SALT);
    let correction =
        format!("{}, {}", body("secret!"), element("replace", "urn:xmpp:message-correct:0", "id = 'c-a'", ""));
    let moderated =
        |child: &str| element("moderated", "urn:xmpp:message-moderate:0", &format!("by = '{TEA}/Alice'"), child);
    let notice = |id: &str| element("apply-to", "urn:xmpp:fasten:0", &format!("id = '{id}'"), &moderated(""));
    let item = element("item", "http://jabber.org/protocol/muc#user", "jid = 'alice@wonderland.lit'", "");
    let forged = format!("{}, {}", body("forged"), element("x", "http://jabber.org/protocol/muc#user", "", &item));
    let items = [
        ("a", "Bob", body("secret")),
        ("b", "Bob", correction),
        ("c", "Bob", retract("a")),
        ("d", "Alice", body("kept")),
        ("e", "Bob", retract("d")),
        ("f", "Bob", body("spam")),
        ("g", "", notice("f")),
        (
            "h",
            "Bob",
            moderated(&element("retracted", "urn:xmpp:message-retract:0", "stamp = '2025-06-15T15:07:00Z'", "")),
        ),
        ("i", "Bob", forged),
    ];
    host.archive("tea", &items);
    let report = import(&site, &host.0, &[]).await;
    assert!(report.code == 0 && report.out.contains("3 retracted messages"), "{}{}", report.out, report.err);
    let log = rows(&["log", TEA, "--format", "json"], &site.store_url(), site.dir.path()).await;
    let ids = |matches: fn(&serde_json::Value) -> bool| {
        log.iter().filter(|row| matches(row)).map(|row| row["id"].as_str().unwrap()).collect::<String>()
    };
    assert_eq!(ids(|_| true), "abcdefghi");
    assert_eq!(ids(|row| row["retracted"] == true), "abfh");
    assert_eq!(ids(|row| row["body"].is_string()), "di");
    assert_eq!(ids(|row| row["moderated"] == "f"), "g");
    assert_eq!(ids(|row| row["jid"].is_string()), "d", "a forged author is ignored");
}

#[tokio::test]
async fn a_missing_archive_is_explained_and_fails_only_if_archiving_was_on() {
    let site = site_without_server();
    let host = Host::new(&site);
    for (settings, code) in [("", 0), ("archiving = true", 1)] {
        host.room("tea", settings);
        let report = import(&site, &host.0, &["--dry-run"]).await;
        assert_eq!(report.code, code, "{}{}", report.out, report.err);
        assert!(report.out.contains("no message archive was found") && report.out.contains("`muc_log-archive`"));
    }
}

#[tokio::test]
async fn the_report_names_everything_that_is_left_behind() {
    let site = site_without_server();
    let manifest = fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    site.write_manifest("site.yaml", &manifest.replace("  homeDomains", "  archive: {maxMessages: 60}\n  homeDomains"));
    let host = Host::new(&site);
    host.room("tea", "['forged\\nline\u{202e}'] = true");
    host.write("vcard_muc", "tea.dat", "return {};");
    host.write("muc_notifications", "tea.dat", "return {};");
    host.archive("orphan", &[("one", "Bob", body("lost"))]);
    let keys: Vec<String> = (0..100).map(|n| n.to_string()).collect();
    host.archive("tea", &keys.iter().map(|key| (&**key, "Bob", body("tea"))).collect::<Vec<_>>());
    let report = import(&site, &host.0, &["--manifests", site.manifests().to_str().unwrap()]).await;
    for expected in [
        "orphan.list is not imported",
        "1 owner, 60 messages\n",
        "would delete the oldest 40 messages",
        "the avatar is not imported",
        "store `muc_notifications` is not imported",
        "not imported: forged\\nline\\u{202e}\n",
        "a nickname but no JID",
    ] {
        assert!(report.out.contains(expected), "no {expected:?} in\n{}{}", report.out, report.err);
    }
    let log = rows(&["log", TEA, "--format", "json"], &site.store_url(), site.dir.path()).await;
    assert_eq!((log.len(), &log[0]["id"]), (60, &"40".into()));
}

#[tokio::test]
async fn the_report_names_every_nickname_that_cannot_be_kept() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    serve_once(&acceptor, site.command()).await;
    let host = Host::new(&site);
    let room = "return { _data = { persistent = true }, _history = {},
        ['ann@x.lit'] = 'member', ['bob@x.lit'] = 'owner', ['cat@x.lit'] = 'member', ['Dan@x.lit'] = 'admin',
        ['dan@x.lit'] = 'member', ['fay@x.lit'] = 'member',
        _affiliation_data = {
            ['ann@x.lit'] = { reserved_nickname = 'robin' }, ['bob@x.lit'] = { reserved_nickname = 'Robin' },
            ['cat@x.lit'] = { reserved_nickname = '\u{2003}' }, ['Dan@x.lit'] = { reserved_nickname = 'Daniel' },
            ['eve@x.lit'] = { reserved_nickname = 'Eve' }, ['fay@x.lit'] = { reserved_nickname = 'Fay' } } };";
    host.write("config", "tea.dat", room);
    let report = import(&site, &host.0, &[]).await;
    for expected in [
        r#""robin" of ann@x.lit is not imported: it looks like "Robin", which bob@x.lit keeps"#,
        "of cat@x.lit is not imported: it has no visible character",
        r#""Daniel" of dan@x.lit is not imported"#,
        r#""Eve" of eve@x.lit is not imported"#,
        "data `_history` is not imported",
    ] {
        assert!(report.out.contains(expected), "no {expected:?} in\n{}{}", report.out, report.err);
    }
    let export = rows(&["export", TEA], &site.store_url(), site.dir.path()).await;
    assert_eq!(export.iter().filter_map(|row| row["nick"].as_str()).collect::<Vec<_>>(), ["Robin", "Fay"]);
}

#[tokio::test]
async fn an_archive_in_another_layout_fails_the_import_with_a_remedy() {
    let site = site_without_server();
    let host = Host::new(&site);
    host.room("tea", "");
    host.write("muc_log", "tea.list", "item(\"2026-01-05\");\n");
    host.write("muc_log", "tea%402026%2d01%2d05.list", "item({ id = 'a', offset = 0, length = 27 });\n");
    host.write("muc_log", "tea%402026%2d01%2d05.xml", "<message type='groupchat'/>\n");
    host.room("hall", "");
    host.write("muc_log", "hall.list", "item(\"2026-01-05\");\n");
    host.write("muc_log", "hall.lidx", "");
    host.write("muc_log/260105", "hall.dat", "return {};");
    let report = import(&site, &host.0, &[]).await;
    for expected in [
        "tea@rooms.wonderland.lit: skipped: its archive has the layout of mod_storage_xmlarchive",
        "prosodyctl mod_storage_xmlarchive convert to internal muc_log",
        "cannot read 1 damaged item",
        "1 file or directory of an unknown kind",
        "1 room imported, 1 skipped, 2 with unreadable data",
    ] {
        assert!(report.out.contains(expected), "no {expected:?} in\n{}{}", report.out, report.err);
    }
    assert!(report.code == 1 && !report.out.contains("joins, leaves"), "{}", report.out);
}
