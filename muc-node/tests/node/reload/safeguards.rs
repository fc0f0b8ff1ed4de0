//! Manifests never destroy or expose a room by accident.

use std::fs;

use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{BOB, Node, SECRET, Said, Site, TIMEOUT, run};

const TEA: &str = "tea@rooms.wonderland.lit";

fn room(name: &str, spec: &str) -> String {
    format!(
        "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: {name}}}\n\
         spec: {{serviceRef: {{name: chat}}, localpart: tea, {spec}}}\n"
    )
}

async fn check(site: &Site, flags: &[&str]) -> Said {
    let store = site.store();
    run(&[&["check", "manifests", "--store", &store], flags].concat(), site.dir.path()).await
}

async fn reload(node: &Node, expected: &str) -> String {
    node.signal("HUP");
    node.said(expected).await
}

/// A running node on which Bob is in a room with `deletionPolicy: Destroy`.
async fn destroyable_room() -> (Acceptor, Site, Node, Link) {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    site.declare("tea.yaml", &room("tea", "deletionPolicy: Destroy"));
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(BOB, &format!("{TEA}/Bob"), TIMEOUT).await.unwrap();
    (acceptor, site, node, link)
}

#[tokio::test]
async fn moving_a_manifest_into_a_subdirectory_does_not_destroy_its_room() {
    let (acceptor, site, node, link) = destroyable_room().await;
    assert!(node.said("FederatedRoom default/tea").await.contains("object added"));
    let moved = site.manifests().join("rooms/tea.yaml");
    fs::create_dir(moved.parent().unwrap()).unwrap();
    fs::rename(site.manifests().join("tea.yaml"), &moved).unwrap();

    let refusal = "rooms/tea.yaml is skipped";
    let checked = check(&site, &[]).await;
    assert!(checked.code == 1 && checked.out.contains(refusal), "{}", checked.out);
    let checked = check(&site, &["--recursive"]).await;
    assert!(checked.code == 0 && checked.out.contains("no changes"), "{}", checked.out);
    reload(&node, refusal).await;
    node.said("looks like a manifest but is skipped").await;
    node.kill().await;
    drop(link);

    let mut refused = site.serve();
    assert!(!refused.ended().await.success() && refused.log().contains(refusal), "{}", refused.log());

    let node = Node::start(&[site.args(), vec!["--recursive".to_owned()]].concat());
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    fs::remove_file(moved).unwrap();
    let checked = check(&site, &[]).await;
    let preview = format!("would remove FederatedRoom default/tea and destroy {TEA}");
    assert!(checked.code == 0 && checked.out.contains(&preview), "{}", checked.out);
    assert!(reload(&node, "its room destroyed").await.contains("FederatedRoom default/tea"));
}

#[tokio::test]
async fn renaming_an_object_keeps_its_room_or_is_refused() {
    let (_acceptor, site, node, mut link) = destroyable_room().await;
    site.declare("tea.yaml", &room("chai", "deletionPolicy: Destroy"));
    reload(&node, "the object is renamed to FederatedRoom default/chai").await;

    site.declare("tea.yaml", &room("tea", "deletionPolicy: Retain"));
    reload(&node, "object changed").await;
    site.declare("tea.yaml", &room("chai", "deletionPolicy: Retain"));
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
    site.declare("site.yaml", &other);
    let checked = check(&site, &[]).await;
    assert!(checked.code == 1 && checked.out.contains("for another domain"), "{}", checked.out);
}
