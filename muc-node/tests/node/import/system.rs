//! Imports from a real Prosody, and into PostgreSQL.

use std::fs;
use std::time::Duration;

use minidom::Element;
use tokio::task::spawn_blocking;
use warren_test_postgres::{Durability, Server};
use warren_testkit::acceptor::Acceptor;
use warren_testkit::peers::{Dns, Prosody, RunDir, User, body_of};

use super::{DOMAIN, import, import_export_and_erase};
use crate::common::{CommandOutput, ComponentSite, SECRET, TIMEOUT, run};

const PARTY: &str = "tea.party@rooms.wonderland.lit";
const PASSWORD: &str = "secret";

async fn login(prosody: &Prosody, name: &str) -> User {
    let jid = format!("{name}@wonderland.lit/here");
    let mut user = User::login(prosody.c2s(), &jid, PASSWORD, TIMEOUT).await.unwrap();
    user.send_initial_presence(TIMEOUT).await.unwrap();
    user
}

/// Sends an IQ and returns the response.
async fn request(user: &mut User, to: &str, kind: &str, payload: &str) -> Element {
    let id = user.fresh_id();
    user.send(&format!("<iq type='{kind}' to='{to}' id='{id}'>{payload}</iq>")).await.unwrap();
    let is_response = |s: &Element| s.name() == "iq" && s.attr("id") == Some(&id) && s.attr("from") != Some("");
    user.expect("a response", TIMEOUT, is_response).await.unwrap()
}

/// Sends an IQ of type `set` and asserts that it succeeds.
async fn set_ok(user: &mut User, to: &str, payload: &str) {
    let response = request(user, to, "set", payload).await;
    assert_eq!(response.attr("type"), Some("result"), "{payload}: {}", String::from(&response));
}

async fn configure(user: &mut User, room: &str, fields: &[(&str, &str)]) {
    let fields = [("FORM_TYPE", "http://jabber.org/protocol/muc#roomconfig")]
        .iter()
        .chain(fields)
        .fold(String::new(), |all, (var, value)| all + &format!("<field var='{var}'><value>{value}</value></field>"));
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    set_ok(user, room, &format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>")).await;
}

/// Sends a groupchat message and returns the stanza id from its reflection.
async fn post(user: &mut User, room: &str, id: &str, content: &str) -> String {
    user.send(&format!("<message type='groupchat' to='{room}' id='{id}'>{content}</message>")).await.unwrap();
    let reflection = |s: &Element| s.name() == "message" && s.attr("id") == Some(id) && s.attr("type") != Some("error");
    let reflection = user.expect(id, TIMEOUT, reflection).await.unwrap();
    let sid = reflection.get_child("stanza-id", "urn:xmpp:sid:0").and_then(|sid| sid.attr("id"));
    sid.unwrap_or_default().to_owned()
}

/// Queries the archive after the id `after`, or from the start if that is empty. Returns each message with its id.
async fn archive(user: &mut User, room: &str, after: &str) -> Vec<(String, Element)> {
    let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{after}</after></set>");
    let set = if after.is_empty() { String::new() } else { set };
    let fin = request(user, room, "set", &format!("<query xmlns='urn:xmpp:mam:2'>{set}</query>")).await;
    assert_eq!(fin.attr("type"), Some("result"), "{}", String::from(&fin));
    let results = user.inbox().take().into_iter().filter_map(|arrival| {
        let result = arrival.stanza.get_child("result", "urn:xmpp:mam:2")?.clone();
        let message = result.get_child("forwarded", "urn:xmpp:forward:0")?.get_child("message", "jabber:client")?;
        Some((result.attr("id")?.to_owned(), message.clone()))
    });
    results.collect()
}

/// Creates and uses rooms in Prosody. Returns the stanza ids in `PARTY` and the Hatter's occupant id there.
async fn populate_prosody(prosody: &Prosody) -> (Vec<String>, String) {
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
    set_ok(&mut alice, PARTY, list).await;
    let ban = "<query xmlns='http://jabber.org/protocol/muc#admin'>\
               <item affiliation='outcast' jid='queen@wonderland.lit'/></query>";
    set_ok(&mut alice, PARTY, ban).await;
    let hatter_id = occupant_id(&hatter.join(PARTY, "Mad Hatter", TIMEOUT).await.unwrap());
    let mut ids = vec![post(&mut alice, PARTY, "m1", "<body>One\nline &lt;b&gt; 'and' \\ \"more\"</body>").await];
    let reply =
        "<body>No room!</body><reply xmlns='urn:xmpp:reply:0' id='x' to='tea.party@rooms.wonderland.lit/Alice'/>";
    ids.push(post(&mut hatter, PARTY, "m2", reply).await);
    hatter
        .send(&format!("<message type='groupchat' to='{PARTY}' id='s1'><subject>Riddles</subject></message>"))
        .await
        .unwrap();
    let subject =
        |s: &Element| s.get_child("subject", "jabber:client").is_some_and(|subject| subject.text() == "Riddles");
    alice.expect("the subject", TIMEOUT, subject).await.unwrap();
    ids.push(post(&mut alice, PARTY, "m3", "<body>Why is a raven like a writing-desk? 🐦</body>").await);
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' xmlns:x='urn:example' x:hint='1' id='m3'/>";
    ids.push(post(&mut hatter, PARTY, "seen", marker).await);

    // Add a non-anonymous room and a destroyed room.
    for room in ["garden", "gone"].map(|name| format!("{name}@{DOMAIN}")) {
        alice.join(&room, "Alice", TIMEOUT).await.unwrap();
        configure(&mut alice, &room, &[("muc#roomconfig_persistentroom", "1"), ("muc#roomconfig_whois", "anyone")])
            .await;
        post(&mut alice, &room, "g1", "<body>Roses</body>").await;
    }
    let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
    set_ok(&mut alice, &format!("gone@{DOMAIN}"), destroy).await;
    alice.close().await.unwrap();
    hatter.close().await.unwrap();
    (ids, hatter_id)
}

fn occupant_id(stanza: &Element) -> String {
    stanza.get_child("occupant-id", "urn:xmpp:occupant-id:0").and_then(|id| id.attr("id")).unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_of_a_real_prosody_keep_their_settings_and_ids() {
    let (dir, dns) = (RunDir::new().unwrap(), Dns::start().await.unwrap());
    let config = Prosody::config(dir.path(), dns.addr()).host("wonderland.lit").muc(DOMAIN);
    let users = ["alice", "hatter", "queen", "dormouse"];
    let config = users.iter().fold(config, |c, name| c.account(&format!("{name}@wonderland.lit"), PASSWORD));
    let mut prosody = config.start().await.unwrap();
    let (ids, hatter_id) = populate_prosody(&prosody).await;
    prosody.stop().await.unwrap();

    // Replace Prosody's own MUC component with an external one, as an administrator would.
    let file = dir.path().join("prosody.cfg.lua");
    let text = fs::read_to_string(&file).unwrap();
    let (before, _) = text.split_once(&format!("Component {DOMAIN:?}")).unwrap();
    fs::write(&file, format!("{before}Component {DOMAIN:?}\n\tcomponent_secret = {SECRET:?}\n")).unwrap();
    prosody.start_again().await.unwrap();
    let site = ComponentSite::new(prosody.component());
    let data = dir.path().join("prosody");

    let dry = import(&site, &data, &["--dry-run"]).await;
    assert!(dry.code == 0 && !site.store_path().exists(), "{}{}", dry.out, dry.err);
    let imported = import(&site, &data, &[]).await;
    let lines = |output: &CommandOutput| {
        output.out.lines().filter(|line| line.contains('@')).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!((imported.code, lines(&dry)), (0, lines(&imported)), "{}", imported.err);
    assert!(
        imported.out.contains(&format!("{PARTY}: 1 owner, 1 member, 1 ban, 3 messages and 1 marker\n")),
        "{}",
        imported.out
    );
    assert!(imported.out.contains(&format!("gone@{DOMAIN}: skipped: it was destroyed")), "{}", imported.out);
    assert!(imported.out.contains("2 rooms imported, 1 skipped, 0 with"), "{}", imported.out);
    let again = import(&site, &data, &[]).await;
    assert!(again.out.contains("already exists") && again.out.contains("0 rooms imported, 3 skipped"), "{}", again.out);

    // Declare one of the imported rooms.
    let garden = "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {name: garden}\nspec:\n  serviceRef: {name: chat}\n  config: {anonymity: NonAnonymous, history: {maxMessages: 20}}\n";
    site.write_manifest("garden.yaml", garden);
    let node = site.serve();
    node.wait_for_log("the link is up").await;
    let busy = import(&site, &data, &[]).await;
    assert!(busy.code == 1 && busy.err.contains("a node is running on the store"), "{}", busy.err);

    let mut hatter = login(&prosody, "hatter").await;
    let self_presence = hatter.join(PARTY, "Mad Hatter", TIMEOUT).await.unwrap();
    assert!(String::from(&self_presence).contains("affiliation='member'"), "{}", String::from(&self_presence));
    assert_eq!(occupant_id(&self_presence), hatter_id);
    let subject = hatter.expect("the subject", TIMEOUT, |s| s.get_child("subject", "jabber:client").is_some()).await;
    let subject = subject.unwrap();
    assert_eq!(subject.get_child("subject", "jabber:client").unwrap().text(), "Riddles");
    assert_eq!(subject.attr("from"), Some("tea.party@rooms.wonderland.lit/Mad Hatter"));
    let info = request(&mut hatter, PARTY, "get", "<query xmlns='http://jabber.org/protocol/disco#info'/>").await;
    let info = String::from(&info);
    for part in ["☕", "Always six", "muc_membersonly", "muc_hidden", "muc_persistent", "muc_semianonymous"] {
        assert!(info.contains(part), "no {part} in {info}");
    }
    // A client resumes its archive sync from an id that Prosody issued.
    let newer = archive(&mut hatter, PARTY, &ids[0]).await;
    let newer: Vec<_> = newer.iter().filter(|(_, archived)| body_of(archived).is_some()).collect();
    assert_eq!(newer.iter().map(|(id, _)| id).collect::<Vec<_>>(), [&ids[1], &ids[2]]);
    assert!(newer[0].1.get_child("reply", "urn:xmpp:reply:0").is_some());
    assert_eq!(occupant_id(&newer[0].1), hatter_id);
    let after_marker = archive(&mut hatter, PARTY, &ids[3]).await;
    assert!(after_marker.iter().all(|(_, message)| body_of(message).is_none()), "{after_marker:?}");

    let mut alice = login(&prosody, "alice").await;
    alice.join(PARTY, "Alice", TIMEOUT).await.unwrap();
    let all = archive(&mut alice, PARTY, "").await;
    let first = String::from(&all[0].1);
    assert_eq!(body_of(&all[0].1).as_deref(), Some("One\nline <b> 'and' \\ \"more\""), "{first}");
    assert!(first.contains("alice@wonderland.lit"), "an owner must see the author's JID: {first}");
    let form = request(&mut alice, PARTY, "get", "<query xmlns='http://jabber.org/protocol/muc#owner'/>").await;
    assert!(String::from(&form).contains("Always six"), "{form:?}");
    let mut fields = form.children().flat_map(Element::children).flat_map(Element::children);
    let broadcast = fields.find(|field| field.attr("var") == Some("muc#roomconfig_presencebroadcast")).unwrap();
    let roles: Vec<String> = broadcast.children().filter(|child| child.name() == "value").map(Element::text).collect();
    assert_eq!(roles, ["moderator"]);
    let roses = archive(&mut alice, &format!("garden@{DOMAIN}"), "").await;
    assert_eq!(roses.first().and_then(|(_, archived)| body_of(archived)).as_deref(), Some("Roses"));
    for (name, condition) in [("queen", "forbidden"), ("dormouse", "registration-required")] {
        let refused = login(&prosody, name).await.join(PARTY, name, TIMEOUT).await.unwrap_err();
        assert!(format!("{refused:#}").contains(condition), "{refused:#}");
    }
    post(&mut alice, PARTY, "m4", "<body>I give it up</body>").await;
    hatter.expect("m4", TIMEOUT, |s| s.attr("id") == Some("m4")).await.unwrap();
    node.kill().await;
    prosody.stop().await.unwrap();
}

#[tokio::test]
async fn rooms_are_imported_exported_and_erased_on_postgresql() {
    let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let url = postgres.database_url().unwrap();
    import_export_and_erase(&site, &url, &acceptor).await;

    crate::commands::restore::check_incomplete_restore_is_completed(&url, site.dir.path()).await;

    // Without a socket, the command cannot reach the node, as on another machine, and tries to open the store.
    let node = site.command().store(&url).member("one").flag("socket", "off").spawn();
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    let busy = run(&["erase", "alice@wonderland.lit", "--yes", "--store", &url], site.dir.path()).await;
    assert!(busy.code == 1 && busy.err.contains("nodes are running on this database (one)"), "{}", busy.err);
    tokio::time::sleep(Duration::from_millis(100)).await;
    node.kill().await;
}
