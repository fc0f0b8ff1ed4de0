//! Tests of reloading the manifests on SIGHUP, while rooms are in use.

mod revocation;
mod safeguards;

use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{
    ALICE, BOB, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT, groupchat, manifest, read_to_stream_close,
};

const GARDEN: &str = "garden@rooms.wonderland.lit";

fn garden(title: &str) -> String {
    format!(
        "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: garden}}\n\
         spec: {{serviceRef: {{name: chat}}, title: {title}, deletionPolicy: Destroy}}\n"
    )
}

/// Sends numbered messages to the lobby. The field counts the messages sent.
struct Traffic(usize);

impl Traffic {
    /// Sends SIGHUP, then keeps sending messages until the node logs `text` one more time.
    async fn reload(&mut self, link: &Link, node: &NodeProcess, text: &str) {
        let occurrences = || node.log().matches(text).count();
        let (before, deadline) = (occurrences(), Instant::now() + TIMEOUT);
        node.signal("HUP");
        while occurrences() == before {
            assert!(Instant::now() < deadline, "the node never logged {text:?}:\n{}", node.log());
            link.send(groupchat(ALICE, ROOM, &format!("m{}", self.0), "and another thing")).await.unwrap();
            self.0 += 1;
            sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test]
async fn reload_adds_changes_and_removes_rooms_without_disturbing_others() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
    let mut traffic = Traffic(0);

    site.write_manifest("garden.yaml", &garden("Roses"));
    traffic.reload(&link, &node, "the manifests are applied").await;
    link.join(BOB, &format!("{GARDEN}/Bob"), TIMEOUT).await.unwrap();

    site.write_manifest("garden.yaml", &garden("Tulips"));
    traffic.reload(&link, &node, "the manifests are applied").await;
    let changed =
        link.expect("status 104", TIMEOUT, |s| s.attr("from") == Some(GARDEN) && String::from(s).contains("104"));
    changed.await.unwrap();

    // Invalid manifests are reported as they are at startup, and change nothing.
    let valid = std::fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    std::fs::remove_file(site.manifests().join("garden.yaml")).unwrap();
    for (invalid, expected) in [
        (valid.replace("homeDomains", "homeDomain"), "did you mean"),
        (valid.replace("kind: Secret", "kind: ConfigMap"), "there is no Secret"),
        (valid.replace("domain: rooms.", "domain: halls."), "the address is immutable"),
        (
            valid.replace("domain: rooms.", "domain: halls.").replace("chat}", "hall}").replace("lobby", "hall"),
            "restart it to serve",
        ),
    ] {
        site.write_manifest("site.yaml", &invalid);
        traffic.reload(&link, &node, expected).await;
    }
    link.join(ALICE, &format!("{GARDEN}/Alice"), TIMEOUT).await.unwrap();

    site.write_manifest("site.yaml", &valid);
    traffic.reload(&link, &node, "the manifests are applied").await;
    let destroyed = link.expect("the room's destruction", TIMEOUT, |s| {
        s.attr("to") == Some(BOB)
            && s.attr("from") == Some(&format!("{GARDEN}/Bob"))
            && s.attr("type") == Some("unavailable")
    });
    destroyed.await.unwrap();

    // The reloads did not disturb the lobby: Bob received all of its messages in order, and the node never reconnected.
    let last = format!("m{}", traffic.0 - 1);
    let mut received = Vec::new();
    while received.last() != Some(&last) {
        let message = link.expect("the next message", TIMEOUT, |s| {
            s.attr("to") == Some(BOB) && s.attr("id").is_some_and(|id| id.starts_with('m'))
        });
        received.push(message.await.unwrap().attr("id").unwrap().to_owned());
    }
    assert_eq!(received, (0..traffic.0).map(|n| format!("m{n}")).collect::<Vec<_>>());
    assert_eq!(node.log().matches("the link is up").count(), 1, "{}", node.log());
}

#[tokio::test]
async fn reload_reconnects_with_a_new_server_and_secret() {
    let (old, new) = (Acceptor::bind(SECRET).await.unwrap(), Acceptor::bind("cake").await.unwrap());
    let site = ComponentSite::for_acceptor(&old);
    let node = site.serve();
    let mut link = old.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();

    site.write_manifest("site.yaml", &manifest(new.addr().unwrap()).replace(SECRET, "cake"));
    node.signal("HUP");
    let mut link = new.accept(TIMEOUT).await.unwrap();
    // Alice is still an occupant.
    link.send(groupchat(ALICE, ROOM, "still", "here")).await.unwrap();
    link.expect("reflection", TIMEOUT, |s| s.name() == "message" && s.attr("id") == Some("still")).await.unwrap();
}

#[tokio::test]
async fn stanzas_on_the_old_connection_survive_a_reconnect() {
    let (old, new) = (Acceptor::bind(SECRET).await.unwrap(), Acceptor::bind("cake").await.unwrap());
    let site = ComponentSite::for_acceptor(&old);
    let node = site.serve();
    let (mut socket, _) = old.accept_socket(TIMEOUT).await.unwrap();
    node.wait_for_log("the link is up").await;
    site.write_manifest("site.yaml", &manifest(new.addr().unwrap()).replace(SECRET, "cake"));
    node.signal("HUP");
    read_to_stream_close(&mut socket).await;
    let join =
        format!("<presence from='{ALICE}' to='{ROOM}/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let late = join + &groupchat(ALICE, ROOM, "late", "too late?") + "</stream:stream>";
    socket.write_all(late.as_bytes()).await.unwrap();
    let mut link = new.accept(TIMEOUT).await.unwrap();
    link.expect("reflection", TIMEOUT, |s| s.name() == "message" && s.attr("id") == Some("late")).await.unwrap();
}

#[tokio::test]
async fn node_reconnects_after_a_secret_change_is_reverted() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let (mut socket, _) = acceptor.accept_socket(TIMEOUT).await.unwrap();
    node.wait_for_log("the link is up").await;
    let before = manifest(acceptor.addr().unwrap());
    site.write_manifest("site.yaml", &before.replace(SECRET, "cake"));
    node.signal("HUP");
    read_to_stream_close(&mut socket).await;
    site.write_manifest("site.yaml", &before);
    node.signal("HUP");
    // Let the node reload while it is still waiting for the server to close the old stream.
    sleep(Duration::from_secs(1)).await;
    socket.write_all(b"</stream:stream>").await.unwrap();
    acceptor.accept(TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn sighup_without_manifests_is_ignored() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut first = site.serve();
    drop(acceptor.accept(TIMEOUT).await.unwrap());
    first.signal("TERM");
    assert!(first.wait_for_exit().await.success());
    let mut node = site.serve_controlled();
    node.wait_for_signal_handler().await;
    // The signal may arrive during or after startup.
    node.signal("HUP");
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    node.wait_for_log("nothing to reload without --manifests").await;
    node.signal("TERM");
    assert!(node.wait_for_exit().await.success(), "{}", node.log());
}
