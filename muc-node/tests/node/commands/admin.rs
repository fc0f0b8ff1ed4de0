//! Tests how the administration commands choose between a running node and the store.

use std::process::Stdio;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::node::binary;

use crate::common::{ALICE, BOB, CommandOutput, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT, groupchat, run};

const BOB_BARE: &str = "bob@wonderland.lit";

/// A running node in whose room Bob has sent one message.
struct Service {
    site: ComponentSite,
    node: NodeProcess,
    link: Link,
    socket: String,
}

impl Service {
    async fn start() -> Self {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        let socket = site.dir.path().join("admin.sock").display().to_string();
        let node = site.command().flag("socket", &socket).spawn();
        let mut link = acceptor.accept(TIMEOUT).await.unwrap();
        link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
        link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
        let mut service = Self { site, node, link, socket };
        service.send(BOB, "first").await;
        service
    }

    async fn send(&mut self, from: &str, body: &str) {
        self.link.send(groupchat(from, ROOM, body, body)).await.unwrap();
        self.link.expect("the reflection", TIMEOUT, |stanza| stanza.attr("id") == Some(body)).await.unwrap();
    }

    async fn run(&self, args: &[&str]) -> CommandOutput {
        run(&[args, &["--socket", &self.socket]].concat(), self.site.dir.path()).await
    }
}

#[track_caller]
fn json(output: &CommandOutput) -> Value {
    assert_eq!(output.code, 0, "{}", output.err);
    serde_json::from_str(&output.out).unwrap()
}

#[tokio::test]
async fn the_node_and_the_store_give_the_same_records() {
    let service = Service::start().await;
    let store = service.site.store_url();
    for args in [&["log", ROOM][..], &["log", ROOM, "-o", "json", "--since", "1h"], &["export", BOB_BARE]] {
        let (online, offline) = (service.run(args).await, service.run(&[args, &["--store", &store]].concat()).await);
        assert!(online.code == 0 && online.out.contains("first"), "{args:?}: {}{}", online.out, online.err);
        assert_eq!(online.out, offline.out, "{args:?}");
    }
    assert_eq!(service.run(&["log", ROOM, "--since", "2999-01-01", "--store", &store]).await.out, "");
    assert_eq!(service.run(&["rooms", "--store", &store]).await.out, format!("{ROOM}\tdeclared\n"));
    assert_eq!(json(&service.run(&["rooms", "--store", &store, "-o", "json"]).await)[0]["localOccupants"], 2);
    assert!(service.run(&["rooms"]).await.out.starts_with("ROOM "));
}

#[tokio::test]
async fn without_a_node_only_the_commands_with_a_store_work() {
    let Service { site, node, socket, .. } = Service::start().await;
    node.kill().await;
    let store = site.store_url();
    let run =
        async |args: &[&str]| run(&[args, &["--socket", &socket, "--store", &store]].concat(), site.dir.path()).await;
    for args in [&["status"][..], &["log", ROOM, "--follow"], &["ban", BOB_BARE, "--all-rooms"], &["dashboard"]] {
        let output = run(args).await;
        assert!(output.code == 1 && output.err.contains("start the node"), "{args:?}: {}", output.err);
    }
    assert_eq!(json(&run(&["rooms", "-o", "json"]).await)[0]["origin"], "Declared");
    assert!(run(&["erase", BOB_BARE]).await.out.ends_with("To erase, stop the node and add --yes\n"));
    assert_eq!(json(&run(&["erase", BOB_BARE, "--yes", "-o", "json"]).await)["rooms"][0]["messages"], 1);
    assert!(!run(&["log", ROOM]).await.out.contains("first"));
}

#[tokio::test]
async fn a_change_with_a_store_goes_through_its_node_and_never_through_another() {
    let (service, other) = (Service::start().await, Service::start().await);
    let other_store = other.site.store_url();
    for change in [["erase", BOB_BARE, "--yes"], ["ban", BOB_BARE, "--all-rooms"]] {
        let refused = service.run(&[&change[..], &["--store", &other_store]].concat()).await;
        assert!(refused.code == 1 && refused.err.contains("another store"), "{}{}", refused.out, refused.err);
    }
    let preview = service.run(&["erase", BOB_BARE, "--store", &service.site.store_url()]).await;
    assert!(preview.out.ends_with("To erase, add --yes\n"), "{}{}", preview.out, preview.err);
    for untouched in [&service, &other] {
        assert!(untouched.run(&["log", ROOM]).await.out.contains("first"));
    }

    let erased = service.run(&["erase", BOB_BARE, "--yes", "--store", &service.site.store_url()]).await;
    assert!(erased.code == 0 && erased.out.contains("are erased"), "{}{}", erased.out, erased.err);
    assert!(!service.run(&["log", ROOM]).await.out.contains("first"));
}

#[tokio::test]
async fn delivery_finds_the_newest_message_and_explains_an_unknown_id() {
    let service = Service::start().await;
    let newest = json(&service.run(&["delivery", "lobby", "-o", "json"]).await);
    let id = newest["id"].as_str().unwrap();
    assert!(service.run(&["log", "lobby"]).await.out.contains(id));
    assert!(service.run(&["delivery", "lobby", id]).await.err.contains("no other site"));
    let unknown = service.run(&["delivery", "lobby", "nonsense"]).await;
    assert!(unknown.code == 1 && unknown.err.contains("`log` lists the ids"), "{}", unknown.err);
}

#[tokio::test]
async fn local_room_names_work_with_a_node_and_with_the_store() {
    let service = Service::start().await;
    let store = service.site.store_url();
    assert!(service.run(&["occupants", "lobby"]).await.out.contains(BOB_BARE));
    for args in [&["log", "lobby"][..], &["log", "lobby", "--store", &store], &["export", "lobby", "--store", &store]] {
        let output = service.run(args).await;
        assert!(output.out.contains("first") && output.err.is_empty(), "{args:?}: {}", output.err);
    }
}

#[tokio::test]
async fn reload_prints_its_changes_or_its_error() {
    let service = Service::start().await;
    assert_eq!(service.run(&["reload"]).await.out, "Reloaded the manifests. Nothing has changed.\n");

    let garden = "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {name: garden}\n\
                  spec: {serviceRef: {name: chat}, title: Roses}\n";
    service.site.write_manifest("garden.yaml", &garden.replace("title", "titel"));
    let refused = service.run(&["reload"]).await;
    assert!(refused.code == 1 && refused.err.contains("titel"), "{}{}", refused.out, refused.err);
    assert!(service.run(&["status"]).await.out.contains("ReloadFailed"));

    service.site.write_manifest("garden.yaml", garden);
    let applied = service.run(&["reload"]).await;
    assert!(applied.out.contains("\n- add FederatedRoom ") && applied.out.contains("garden"), "{}", applied.out);
    assert!(service.run(&["rooms"]).await.out.contains("Roses"));
    assert!(!service.run(&["status"]).await.out.contains("ReloadFailed"));
}

#[tokio::test]
async fn socket_flag_overrides_the_store_variable() {
    let service = Service::start().await;
    let mut command = Command::new(binary().unwrap());
    command.args(["log", ROOM, "--socket", &service.socket]).env("WARREN_STORE", "sqlite:/nonexistent/rooms.db");
    let output = timeout(TIMEOUT, command.output()).await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("first"), "{output:?}");
}

#[tokio::test]
async fn follow_prints_new_entries_and_fails_when_the_node_dies() {
    let mut service = Service::start().await;
    let mut command = Command::new(binary().unwrap());
    command.args(["log", ROOM, "--follow", "--socket", &service.socket, "--store", &service.site.store_url()]);
    let mut follow = command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(follow.stdout.take().unwrap()).lines();
    let mut read_until = async |text: &str| {
        while !timeout(TIMEOUT, lines.next_line()).await.unwrap().unwrap().expect("more output").contains(text) {}
    };
    read_until("Bob: first").await;
    service.send(ALICE, "second").await;
    read_until("Alice: second").await;

    service.node.kill().await;
    let output = timeout(TIMEOUT, follow.wait_with_output()).await.unwrap().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && error.contains("resumes it"), "{error}");
}
