//! Tests that applying manifests never destroys or exposes a room by accident.

use std::fs;

use warren_control::ApplyOutcome;
use warren_model::{Body, Incarnation, UnixMs, Unset, WriteId};
use warren_store::{Backend, Options, Sqlite, Work};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{ALICE, BOB, CommandOutput, ComponentSite, NodeProcess, SECRET, TIMEOUT, run};

const TEA: &str = "tea@rooms.wonderland.lit";

fn room(name: &str, spec: &str) -> String {
    format!(
        "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: {name}}}\n\
         spec: {{serviceRef: {{name: chat}}, localpart: tea, {spec}}}\n"
    )
}

async fn check(site: &ComponentSite, flags: &[&str]) -> CommandOutput {
    let store = site.store_url();
    run(&[&["check", "manifests", "--store", &store], flags].concat(), site.dir.path()).await
}

async fn reload(node: &NodeProcess, expected: &str) -> String {
    node.signal("HUP");
    node.wait_for_log(expected).await
}

/// A running node on which Bob is in a room with `deletionPolicy: Destroy`.
async fn destroyable_room() -> (Acceptor, ComponentSite, NodeProcess, Link) {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    site.write_manifest("tea.yaml", &room("tea", "deletionPolicy: Destroy"));
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(BOB, &format!("{TEA}/Bob"), TIMEOUT).await.unwrap();
    (acceptor, site, node, link)
}

#[tokio::test]
async fn moving_a_manifest_into_a_subdirectory_does_not_destroy_its_room() {
    let (acceptor, site, node, link) = destroyable_room().await;
    assert!(node.wait_for_log("FederatedRoom default/tea").await.contains("object added"));
    let moved = site.manifests().join("rooms/tea.yaml");
    fs::create_dir(moved.parent().unwrap()).unwrap();
    fs::rename(site.manifests().join("tea.yaml"), &moved).unwrap();

    let refusal = "rooms/tea.yaml is skipped";
    let checked = check(&site, &[]).await;
    assert!(checked.code == 1 && checked.out.contains(refusal), "{}", checked.out);
    let checked = check(&site, &["--recursive"]).await;
    assert!(checked.code == 0 && checked.out.contains("no changes"), "{}", checked.out);
    reload(&node, refusal).await;
    node.wait_for_log("looks like a manifest but is skipped").await;
    node.kill().await;
    drop(link);

    let mut refused = site.serve();
    assert!(!refused.wait_for_exit().await.success() && refused.log().contains(refusal), "{}", refused.log());

    let node = site.command().args(["--recursive"]).spawn();
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    fs::remove_dir_all(moved.parent().unwrap()).unwrap();
    let checked = check(&site, &[]).await;
    let preview = format!("would remove FederatedRoom default/tea and destroy {TEA}");
    assert!(checked.code == 0 && checked.out.contains(&preview), "{}", checked.out);
    assert!(reload(&node, "its room destroyed").await.contains("FederatedRoom default/tea"));
}

#[tokio::test]
async fn renaming_an_object_keeps_its_room_or_is_refused() {
    let (_acceptor, site, node, mut link) = destroyable_room().await;
    site.write_manifest("tea.yaml", &room("chai", "deletionPolicy: Destroy"));
    reload(&node, "the object is renamed to FederatedRoom default/chai").await;

    site.write_manifest("tea.yaml", &room("tea", "deletionPolicy: Retain"));
    reload(&node, "object changed").await;
    site.write_manifest("tea.yaml", &room("chai", "deletionPolicy: Retain"));
    reload(&node, r#""object":"FederatedRoom default/chai""#).await;
    link.send(crate::common::groupchat(BOB, TEA, "m1", "still here")).await.unwrap();
    let reflection = link.expect("reflection", TIMEOUT, |s| s.attr("id") == Some("m1")).await.unwrap();
    assert_eq!(reflection.attr("type"), Some("groupchat"));
}

#[tokio::test]
async fn manifests_of_another_domain_do_not_destroy_the_rooms_of_a_store() {
    let (_acceptor, site, _node, _link) = destroyable_room().await;
    fs::remove_file(site.manifests().join("tea.yaml")).unwrap();
    let own = fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    let other = own.replace("domain: rooms.", "domain: halls.").replace("chat}", "hall}").replace("lobby", "hall");
    site.write_manifest("site.yaml", &other);
    let checked = check(&site, &[]).await;
    assert!(checked.code == 1 && checked.out.contains("for another domain"), "{}", checked.out);
}

const HATTER: &str = "hatter@wonderland.lit/tea";

/// Alice creates `tea` in her client: persistent, members-only and with a password.
async fn create_private_room(link: &mut Link) {
    link.join(ALICE, &format!("{TEA}/Alice"), TIMEOUT).await.unwrap();
    let settings = [("persistentroom", "1"), ("membersonly", "1"), ("passwordprotectedroom", "1"), ("roomsecret", "x")];
    let fields =
        settings.map(|(var, value)| format!("<field var='muc#roomconfig_{var}'><value>{value}</value></field>"));
    let form = format!(
        "<iq type='set' id='form' from='{ALICE}' to='{TEA}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'>{}</x></query></iq>",
        fields.concat()
    );
    assert!(request(link, "form", form).await.contains("result"));
}

async fn request(link: &mut Link, id: &str, stanza: String) -> String {
    link.send(stanza).await.unwrap();
    String::from(&link.expect(id, TIMEOUT, |s| s.attr("id") == Some(id)).await.unwrap())
}

/// Whether a user who is not a member can read the archive.
async fn archive_is_public(link: &mut Link) -> bool {
    let query = format!("<iq type='set' id='mam' from='{HATTER}' to='{TEA}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    request(link, "mam", query).await.contains("<fin")
}

fn names_both_fields(text: &str) -> bool {
    ["spec.config.membersOnly", "spec.config.passwordSecretRef"].iter().all(|field| text.contains(field))
}

#[tokio::test]
async fn manifest_opens_an_existing_room_only_if_it_states_the_fields() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    create_private_room(&mut link).await;

    site.write_manifest("tea.yaml", &room("tea", "federation: {jidExposure: Real}"));
    site.write_manifest("other.yaml", &room("other", "").replace("localpart: tea", "title: Other"));
    let checked = check(&site, &[]).await;
    assert!(checked.code == 1 && names_both_fields(&checked.out), "{}", checked.out);
    assert!(names_both_fields(&reload(&node, "would expose or destroy data").await));
    assert!(!node.log().contains("default/other"), "the manifests were partly applied: {}", node.log());
    assert!(!archive_is_public(&mut link).await);
    node.kill().await;
    let mut refused = site.serve();
    assert!(!refused.wait_for_exit().await.success() && names_both_fields(&refused.log()), "{}", refused.log());

    site.write_manifest("tea.yaml", &room("tea", "config: {membersOnly: false, passwordProtected: false}"));
    let owners = "undeclared owner(s): alice@wonderland.lit";
    let checked = check(&site, &[]).await;
    assert!(checked.code == 0 && checked.out.contains(owners), "{}", checked.out);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    node.wait_for_log(owners).await;
    assert!(archive_is_public(&mut link).await);
    let get_form = format!(
        "<iq type='get' id='get' from='{ALICE}' to='{TEA}'><query xmlns='http://jabber.org/protocol/muc#owner'/></iq>"
    );
    let form = request(&mut link, "get", get_form).await;
    assert!(form.contains("FederatedRoom resource default/tea"), "{form}");
}

#[tokio::test]
async fn deleting_a_line_does_not_open_a_declared_room() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let strict = "config: {moderated: true, history: {maxMessages: 0}}, archive: {enabled: false}";
    site.write_manifest("tea.yaml", &room("tea", strict));
    let _node = site.serve();
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    site.write_manifest("tea.yaml", &room("tea", "title: Tea"));
    let checked = check(&site, &[]).await;
    for field in ["config.moderated", "config.history.maxMessages", "archive.enabled"] {
        assert!(checked.code == 1 && checked.out.contains(&format!("spec.{field} is not set")), "{}", checked.out);
    }
}

#[tokio::test]
async fn control_api_refuses_to_open_a_room_that_is_not_loaded() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    create_private_room(&mut link).await;
    link.send(format!("<presence type='unavailable' from='{ALICE}' to='{TEA}/Alice'/>")).await.unwrap();
    link.expect("leave", TIMEOUT, |s| s.attr("type") == Some("unavailable")).await.unwrap();
    node.kill().await;

    let node = site.serve_controlled();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let control = crate::control::client(&node).await;
    site.write_manifest("tea.yaml", &room("tea", "title: Tea"));
    let object = warren_crds::manifests::read(&site.manifests()).into_objects().unwrap().pop().unwrap();
    let Ok(ApplyOutcome::Refused(refusal)) = control.apply(&object).await else { panic!("{object:?} was not refused") };
    assert_eq!((&*refusal.reason, &*refusal.field), ("UnstatedChange", "spec.config.membersOnly"));
    assert!(!archive_is_public(&mut link).await);
}

#[tokio::test]
async fn declaration_stored_by_an_earlier_release_does_not_open_its_room() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    create_private_room(&mut acceptor.accept(TIMEOUT).await.unwrap()).await;
    node.kill().await;

    // Write a FederatedRoom directly into the store, as earlier releases did. They did not check it against the
    // existing room, and applied its settings only when the room was next loaded.
    site.write_manifest("tea.yaml", &room("tea", "title: Tea"));
    let mut object = warren_crds::manifests::read(&site.manifests()).into_objects().unwrap().pop().unwrap();
    let Body::Room { config, .. } = &mut object.body else { panic!("{object:?}") };
    (config.unset, object.digest) = (Unset::default(), "earlier".to_owned());
    let mut store = Sqlite::open(site.store_path(), Options::default()).unwrap();
    let lane = store.take_over(Incarnation(1), UnixMs(0)).unwrap().lane;
    store.commit(lane, &[Work::Object { write_id: WriteId(0), object: Box::new(object) }]).unwrap();
    drop(store);
    // Such a store has not had the step that completes old configurations. The steps from there on run again.
    let earlier = "ALTER TABLE tombstone DROP COLUMN withdrawal; ALTER TABLE tombstone DROP COLUMN remains; \
                   UPDATE meta SET schema = 41";
    rusqlite::Connection::open(site.store_path()).unwrap().execute_batch(earlier).unwrap();

    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    node.wait_for_log("keeps its current setting instead of the default of spec.config.membersOnly").await;
    assert!(!archive_is_public(&mut link).await);
}

/// What a failed command can leave in a file.
const EMPTY_TEXTS: [&str; 6] = ["", " \n\t\r\n", "# rendered\n", "\u{feff}", "---\n", "\0\0\0\0"];

#[tokio::test]
async fn empty_manifest_destroys_no_room() {
    let (_acceptor, site, node, _link) = destroyable_room().await;
    let empty_documents =
        ["---\n# none\n---\n...\n", "null\n", "~", "{}", "[]", "{apiVersion: v1, kind: List, items: []}"];
    for text in EMPTY_TEXTS.into_iter().chain(empty_documents) {
        site.write_manifest("tea.yaml", text);
        let checked = check(&site, &[]).await;
        assert!(checked.code == 1 && checked.out.contains("tea.yaml:"), "{text:?}: {}", checked.out);
    }
    site.write_manifest("tea.yaml", "");
    reload(&node, "declares no objects").await;

    fs::remove_file(site.manifests().join("tea.yaml")).unwrap();
    fs::create_dir(site.manifests().join("rooms")).unwrap();
    let checked = check(&site, &["--recursive"]).await;
    assert!(checked.code == 1 && checked.out.contains("rooms: error: is empty"), "{}", checked.out);
    let checked = check(&site, &[]).await;
    assert!(checked.out.contains(&format!("destroy {TEA}")), "the room still exists: {}", checked.out);
}

#[tokio::test]
async fn empty_list_of_accounts_deletes_no_account() {
    let mut site = warren_testkit::site::Site::new("hq.lit").await;
    site.start().await;
    for text in EMPTY_TEXTS {
        let data = serde_json::json!({"all": text});
        let secret = serde_json::json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "accounts"}, "stringData": data});
        site.write("accounts.yaml", &secret.to_string());
        site.assert_fails("reload", "accountsSecretRef").await;
    }
    site.login("alice").await.unwrap();
}
