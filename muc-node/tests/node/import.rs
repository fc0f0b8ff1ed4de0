//! Rooms of Prosody's own MUC move here; what a person has said is handed out and erased.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use minidom::Element;
use serde_json::Value;
use tokio::task::spawn_blocking;
use warren_test_postgres::{Durability, Server};
use warren_testkit::acceptor::Acceptor;
use warren_testkit::peers::{Dns, Prosody, RunDir, User, body_of};

use crate::common::{ALICE, Node, SECRET, Said, Site, TIMEOUT, run};

const DOMAIN: &str = "rooms.wonderland.lit";
const PARTY: &str = "tea.party@rooms.wonderland.lit";
const PASSWORD: &str = "secret";

async fn login(prosody: &Prosody, name: &str) -> User {
    let jid = format!("{name}@wonderland.lit/here");
    let mut user = User::login(prosody.c2s(), &jid, PASSWORD, TIMEOUT).await.unwrap();
    user.available(TIMEOUT).await.unwrap();
    user
}

/// The answer to a request.
async fn ask(user: &mut User, to: &str, kind: &str, payload: &str) -> Element {
    let id = user.fresh_id();
    user.send(&format!("<iq type='{kind}' to='{to}' id='{id}'>{payload}</iq>")).await.unwrap();
    let answer = |s: &Element| s.name() == "iq" && s.attr("id") == Some(&id) && s.attr("from") != Some("");
    user.expect("an answer", TIMEOUT, answer).await.unwrap()
}

async fn done(user: &mut User, to: &str, payload: &str) {
    let answer = ask(user, to, "set", payload).await;
    assert_eq!(answer.attr("type"), Some("result"), "{payload}: {}", String::from(&answer));
}

async fn configure(user: &mut User, room: &str, fields: &[(&str, &str)]) {
    let fields = [("FORM_TYPE", "http://jabber.org/protocol/muc#roomconfig")]
        .iter()
        .chain(fields)
        .fold(String::new(), |all, (var, value)| all + &format!("<field var='{var}'><value>{value}</value></field>"));
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    done(user, room, &format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>")).await;
}

/// Says something, and gives the id that the room's archive has for it.
async fn says(user: &mut User, room: &str, id: &str, content: &str) -> String {
    user.send(&format!("<message type='groupchat' to='{room}' id='{id}'>{content}</message>")).await.unwrap();
    let shown = |s: &Element| s.name() == "message" && s.attr("id") == Some(id) && s.attr("type") != Some("error");
    let shown = user.expect(id, TIMEOUT, shown).await.unwrap();
    let sid = shown.get_child("stanza-id", "urn:xmpp:sid:0").and_then(|sid| sid.attr("id"));
    sid.unwrap_or_default().to_owned()
}

/// The archive behind a message: ids, nicks, and the messages themselves.
async fn archive(user: &mut User, room: &str, after: &str) -> Vec<(String, Element)> {
    let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{after}</after></set>");
    let set = if after.is_empty() { String::new() } else { set };
    let fin = ask(user, room, "set", &format!("<query xmlns='urn:xmpp:mam:2'>{set}</query>")).await;
    assert_eq!(fin.attr("type"), Some("result"), "{}", String::from(&fin));
    let results = user.inbox().take().into_iter().filter_map(|arrival| {
        let result = arrival.stanza.get_child("result", "urn:xmpp:mam:2")?.clone();
        let said = result.get_child("forwarded", "urn:xmpp:forward:0")?.get_child("message", "jabber:client")?;
        Some((result.attr("id")?.to_owned(), said.clone()))
    });
    results.collect()
}

async fn import(site: &Site, from: &Path, more: &[&str]) -> Said {
    let store = site.store();
    let args = [&["import", from.to_str().unwrap(), "--store", &store][..], more].concat();
    run(&args, site.dir.path()).await
}

/// What people have made of rooms in a real Prosody.
async fn live_in_prosody(prosody: &Prosody) -> Vec<String> {
    let (mut alice, mut hatter) = (login(prosody, "alice").await, login(prosody, "hatter").await);
    alice.join(PARTY, "Alice", TIMEOUT).await.unwrap();
    let settings = [
        ("muc#roomconfig_roomname", "Tea &amp; \"cake\" — ☕"),
        ("muc#roomconfig_roomdesc", "Always six o'clock"),
        ("muc#roomconfig_persistentroom", "1"),
        ("muc#roomconfig_membersonly", "1"),
        ("muc#roomconfig_changesubject", "1"),
        ("muc#roomconfig_publicroom", "0"),
        ("muc#roomconfig_presencebroadcast", "moderator"),
    ];
    configure(&mut alice, PARTY, &settings).await;
    let list = "<query xmlns='http://jabber.org/protocol/muc#admin'>\
                <item affiliation='member' jid='hatter@wonderland.lit'/></query>";
    done(&mut alice, PARTY, list).await;
    let ban = "<query xmlns='http://jabber.org/protocol/muc#admin'>\
               <item affiliation='outcast' jid='queen@wonderland.lit'/></query>";
    done(&mut alice, PARTY, ban).await;
    hatter.join(PARTY, "Mad Hatter", TIMEOUT).await.unwrap();
    let mut ids = vec![says(&mut alice, PARTY, "m1", "<body>One\nline &lt;b&gt; 'and' \\ \"more\"</body>").await];
    let reply =
        "<body>No room!</body><reply xmlns='urn:xmpp:reply:0' id='x' to='tea.party@rooms.wonderland.lit/Alice'/>";
    ids.push(says(&mut hatter, PARTY, "m2", reply).await);
    hatter
        .send(&format!("<message type='groupchat' to='{PARTY}' id='s1'><subject>Riddles</subject></message>"))
        .await
        .unwrap();
    let subject =
        |s: &Element| s.get_child("subject", "jabber:client").is_some_and(|subject| subject.text() == "Riddles");
    alice.expect("the subject", TIMEOUT, subject).await.unwrap();
    ids.push(says(&mut alice, PARTY, "m3", "<body>Why is a raven like a writing-desk? 🐦</body>").await);

    // One that shows who is who, and one that is no more.
    for room in ["garden", "gone"].map(|name| format!("{name}@{DOMAIN}")) {
        alice.join(&room, "Alice", TIMEOUT).await.unwrap();
        configure(&mut alice, &room, &[("muc#roomconfig_persistentroom", "1"), ("muc#roomconfig_whois", "anyone")])
            .await;
        says(&mut alice, &room, "g1", "<body>Roses</body>").await;
    }
    let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
    done(&mut alice, &format!("gone@{DOMAIN}"), destroy).await;
    alice.close().await.unwrap();
    hatter.close().await.unwrap();
    ids
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_of_a_real_prosody_go_on_here() {
    let (dir, dns) = (RunDir::new().unwrap(), Dns::start().await.unwrap());
    let config = Prosody::config(dir.path(), dns.addr()).host("wonderland.lit").muc(DOMAIN);
    let people = ["alice", "hatter", "queen", "dormouse"];
    let config = people.iter().fold(config, |c, name| c.account(&format!("{name}@wonderland.lit"), PASSWORD));
    let mut prosody = config.start().await.unwrap();
    let ids = live_in_prosody(&prosody).await;
    prosody.stop().await.unwrap();

    // What an admin does: the rooms' component is an external one from now on.
    let file = dir.path().join("prosody.cfg.lua");
    let text = fs::read_to_string(&file).unwrap();
    let (before, _) = text.split_once(&format!("Component {DOMAIN:?}")).unwrap();
    fs::write(&file, format!("{before}Component {DOMAIN:?}\n\tcomponent_secret = {SECRET:?}\n")).unwrap();
    prosody.start_again().await.unwrap();
    let site = Site::new(prosody.component());
    let data = dir.path().join("prosody");

    let dry = import(&site, &data, &["--dry-run"]).await;
    assert!(dry.code == 0 && !site.file().exists(), "{}{}", dry.out, dry.err);
    let came = import(&site, &data, &[]).await;
    let lines = |said: &Said| said.out.lines().filter(|line| line.contains('@')).map(str::to_owned).collect::<Vec<_>>();
    assert_eq!((came.code, lines(&dry)), (0, lines(&came)), "{}", came.err);
    assert!(came.out.contains(&format!("{PARTY}: 1 owners, 1 members, 1 banned, 3 messages\n")), "{}", came.out);
    assert!(came.out.contains(&format!("gone@{DOMAIN}: does not come: it was destroyed")), "{}", came.out);
    assert!(came.out.contains("2 rooms came, 1 not; 0 of all"), "{}", came.out);
    let again = import(&site, &data, &[]).await;
    assert!(again.out.contains("is there already") && again.out.contains("0 rooms came, 3 not"), "{}", again.out);

    // One of them is declared from now on.
    let garden = "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {name: garden}\nspec:\n  serviceRef: {name: chat}\n";
    site.declare("garden.yaml", garden);
    let node = site.serve();
    node.said("the link is up").await;
    let busy = import(&site, &data, &[]).await;
    assert!(busy.code == 1 && busy.err.contains("a node runs on the store"), "{}", busy.err);

    let mut hatter = login(&prosody, "hatter").await;
    let own = hatter.join(PARTY, "Mad Hatter", TIMEOUT).await.unwrap();
    assert!(String::from(&own).contains("affiliation='member'"), "{}", String::from(&own));
    let subject = hatter.expect("the subject", TIMEOUT, |s| s.get_child("subject", "jabber:client").is_some()).await;
    let subject = subject.unwrap();
    assert_eq!(subject.get_child("subject", "jabber:client").unwrap().text(), "Riddles");
    assert_eq!(subject.attr("from"), Some("tea.party@rooms.wonderland.lit/Mad Hatter"));
    let info = ask(&mut hatter, PARTY, "get", "<query xmlns='http://jabber.org/protocol/disco#info'/>").await;
    let info = String::from(&info);
    for part in ["☕", "Always six", "muc_membersonly", "muc_hidden", "muc_persistent", "muc_semianonymous"] {
        assert!(info.contains(part), "no {part} in {info}");
    }
    // A client that was here yesterday goes on where it was.
    let behind = archive(&mut hatter, PARTY, &ids[0]).await;
    let behind: Vec<_> = behind.iter().filter(|(_, said)| body_of(said).is_some()).collect();
    assert_eq!(behind.iter().map(|(id, _)| id).collect::<Vec<_>>(), [&ids[1], &ids[2]]);
    assert!(behind[0].1.get_child("reply", "urn:xmpp:reply:0").is_some());

    let mut alice = login(&prosody, "alice").await;
    alice.join(PARTY, "Alice", TIMEOUT).await.unwrap();
    let all = archive(&mut alice, PARTY, "").await;
    let first = String::from(&all[0].1);
    assert_eq!(body_of(&all[0].1).as_deref(), Some("One\nline <b> 'and' \\ \"more\""), "{first}");
    assert!(first.contains("alice@wonderland.lit"), "an owner sees who it was: {first}");
    let form = ask(&mut alice, PARTY, "get", "<query xmlns='http://jabber.org/protocol/muc#owner'/>").await;
    let form = String::from(&form);
    assert!(form.contains("Always six"), "{form}");
    let shown = form.split("muc#roomconfig_presencebroadcast").nth(1).and_then(|rest| rest.split("<option").next());
    assert_eq!(shown.map(|shown| shown.matches("<value>").count()), Some(1), "{form}");
    let roses = archive(&mut alice, &format!("garden@{DOMAIN}"), "").await;
    assert_eq!(roses.first().and_then(|(_, said)| body_of(said)).as_deref(), Some("Roses"));
    for (name, says) in [("queen", "forbidden"), ("dormouse", "registration-required")] {
        let refused = login(&prosody, name).await.join(PARTY, name, TIMEOUT).await.unwrap_err();
        assert!(format!("{refused:#}").contains(says), "{refused:#}");
    }
    says(&mut alice, PARTY, "m4", "<body>I give it up</body>").await;
    hatter.expect("m4", TIMEOUT, |s| s.attr("id") == Some("m4")).await.unwrap();
    node.kill().await;
    prosody.stop().await.unwrap();
}

/// A data directory as Prosody writes it, with what can go wrong.
fn files(dir: &Path) -> PathBuf {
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
    let said = |n: u32, nick: &str, jid: &str, body: &str| {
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
            0 => said(n, "Hatter", "hatter@wonderland.lit", "tea\\nfor two"),
            1 => said(n, "Alice", "alice@wonderland.lit", "cake"),
            _ => said(n, "Nobody", "", "silence"),
        })
        .collect();
    fs::write(host.join("muc_log/hall.list"), &log).unwrap();
    fs::write(host.join("muc_log/cut.list"), &log[..2000]).unwrap();
    host
}

async fn rows(command: &[&str], store: &str, dir: &Path) -> Vec<Value> {
    let said = run(&[command, &["--store", store]].concat(), dir).await;
    assert_eq!(said.code, 0, "{}", said.err);
    said.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn count(rows: &[Value], what: &str, value: &str) -> usize {
    rows.iter().filter(|row| row[what] == value).count()
}

/// Begins a node once, so that the store knows its service.
async fn once(acceptor: &Acceptor, args: &[String]) {
    let mut node = Node::start(args);
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    node.signal("TERM");
    drop(link);
    assert!(node.ended().await.success(), "{}", node.log());
}

/// The same on both kinds of stores.
async fn comes_and_goes(site: &Site, store: &str, serve: &[String], acceptor: &Acceptor) {
    let dir = site.dir.path();
    once(acceptor, serve).await;
    let from = files(dir);
    let came = run(&["import", from.to_str().unwrap(), "--store", store], dir).await;
    assert_eq!(came.code, 1, "a file is broken: {}{}", came.out, came.err);
    for part in [
        "hall@rooms.wonderland.lit: 1 owners, 1 members, 1 banned, 2500 messages",
        "do not come: hats",
        "broken@rooms.wonderland.lit: does not come: line 5",
        "cut@rooms.wonderland.lit: 1 owners",
        "cannot be read: line",
        "lobby@rooms.wonderland.lit: does not come: a room with this address is there already",
        "2 rooms came, 2 not; 2 of all",
    ] {
        assert!(came.out.contains(part), "no {part:?} in\n{}", came.out);
    }
    let hall = format!("hall@{DOMAIN}");
    let all = rows(&["export", &hall], store, dir).await;
    assert_eq!((all[0]["title"].as_str(), count(&all, "kind", "affiliation")), (Some("Hall"), 3));
    assert_eq!((count(&all, "kind", "message"), count(&all, "nick", "Hatter")), (2500, 833));
    let theirs = rows(&["export", "hatter@wonderland.lit"], store, dir).await;
    assert_eq!(count(&theirs, "body", "tea\nfor two"), count(&theirs, "kind", "message"));
    assert_eq!(count(&theirs, "room", &hall), 834, "833 messages, and that he is a member");
    assert_eq!(count(&theirs, "affiliation", "member"), 2, "of the hall and of the one that was cut");

    let hatter = ["erase", "hatter@wonderland.lit", "--store", store];
    let would = run(&hatter, dir).await;
    assert!(
        would.code == 0 && would.out.contains("would be erased") && would.out.contains("add --yes"),
        "{}",
        would.out
    );
    assert_eq!(rows(&["export", &hall], store, dir).await, all);
    let erased = run(&[&hatter[..], &["--yes"]].concat(), dir).await;
    assert!(erased.out.contains("833 messages, 0 other entries; taken off its list (member)"), "{}", erased.out);
    assert!(rows(&["export", "hatter@wonderland.lit"], store, dir).await.is_empty());
    let left = rows(&["export", &hall], store, dir).await;
    assert!(!left.iter().any(|row| row.to_string().to_lowercase().contains("hatter") || row["body"] == "tea\nfor two"));
    let ids = |rows: &[Value]| {
        let messages = rows.iter().filter(|row| row["kind"] == "message");
        messages.map(|row| (row["seq"].clone(), row["id"].clone(), row["at"].clone())).collect::<Vec<_>>()
    };
    assert_eq!(ids(&left), ids(&all), "everything else is where it was");
    assert_eq!(count(&left, "body", "cake"), 834);
}

#[tokio::test]
async fn on_a_file() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    comes_and_goes(&site, &site.store(), &site.args(), &acceptor).await;

    // The room goes on with what is left.
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let seat = format!("hall@{DOMAIN}/Alice");
    link.send(format!("<presence from='{ALICE}' to='{seat}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"))
        .await
        .unwrap();
    link.expect("what she said", TIMEOUT, |s| body_of(s).as_deref() == Some("cake")).await.unwrap();
    link.send(format!("<iq type='set' id='a' from='{ALICE}' to='hall@{DOMAIN}'><query xmlns='urn:xmpp:mam:2'/></iq>"))
        .await
        .unwrap();
    let stone = |s: &Element| String::from(s).contains("<retracted ");
    let stone = String::from(&link.expect("what is left of his words", TIMEOUT, stone).await.unwrap());
    assert!(
        stone.contains(&format!("from='hall@{DOMAIN}'")) || stone.contains(&format!("from=\"hall@{DOMAIN}\"")),
        "{stone}"
    );
    node.kill().await;
}

#[tokio::test]
async fn on_postgresql() {
    let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    let url = postgres.database_url().unwrap();
    let mut args = site.args();
    let store = args.iter().position(|arg| arg == "--store").unwrap();
    args[store + 1].clone_from(&url);
    args.extend(["--name", "one", "--ttl", "1s", "--mesh", "127.0.0.1:0", "--mesh-plaintext"].map(str::to_owned));
    comes_and_goes(&site, &url, &args, &acceptor).await;

    let node = Node::start(&args);
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    let busy = run(&["erase", "alice@wonderland.lit", "--yes", "--store", &url], site.dir.path()).await;
    assert!(busy.code == 1 && busy.err.contains("nodes run on this database (one)"), "{}", busy.err);
    tokio::time::sleep(Duration::from_millis(100)).await;
    node.kill().await;
}
