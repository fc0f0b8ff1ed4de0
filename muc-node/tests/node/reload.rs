//! SIGHUP: the manifests are read again while people talk.

mod safeguards;

use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{ALICE, BOB, Node, ROOM, SECRET, Site, TIMEOUT, end_of_stream, groupchat, manifest};

const GARDEN: &str = "garden@rooms.wonderland.lit";

fn garden(title: &str) -> String {
    format!(
        "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom\nmetadata: {{name: garden}}\n\
         spec: {{serviceRef: {{name: chat}}, title: {title}, deletionPolicy: Destroy}}\n"
    )
}

/// Says one thing after the other to the lobby.
struct Talk(usize);

impl Talk {
    /// Has the manifests read, and talks until the log says `text` once more.
    async fn reload(&mut self, link: &Link, node: &Node, text: &str) {
        let times = || node.log().matches(text).count();
        let (before, until) = (times(), Instant::now() + TIMEOUT);
        node.signal("HUP");
        while times() == before {
            assert!(Instant::now() < until, "it does not say {text:?}:\n{}", node.log());
            link.send(groupchat(ALICE, ROOM, &format!("m{}", self.0), "and another thing")).await.unwrap();
            self.0 += 1;
            sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test]
async fn rooms_come_change_and_go_while_others_are_talked_in() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
    let mut talk = Talk(0);

    site.declare("garden.yaml", &garden("Roses"));
    talk.reload(&link, &node, "the manifests are applied").await;
    link.join(BOB, &format!("{GARDEN}/Bob"), TIMEOUT).await.unwrap();

    site.declare("garden.yaml", &garden("Tulips"));
    talk.reload(&link, &node, "the manifests are applied").await;
    let changed = link
        .expect("a change of the room", TIMEOUT, |s| s.attr("from") == Some(GARDEN) && String::from(s).contains("104"));
    changed.await.unwrap();

    // What is wrong is said as at a start, and changes nothing.
    let good = std::fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    std::fs::remove_file(site.manifests().join("garden.yaml")).unwrap();
    for (wrong, says) in [
        (good.replace("homeDomains", "homeDomain"), "did you mean"),
        (good.replace("kind: Secret", "kind: ConfigMap"), "there is no Secret"),
        (good.replace("domain: rooms.", "domain: halls."), "the address is immutable"),
        (
            good.replace("domain: rooms.", "domain: halls.").replace("chat}", "hall}").replace("lobby", "hall"),
            "started again",
        ),
    ] {
        site.declare("site.yaml", &wrong);
        talk.reload(&link, &node, says).await;
    }
    link.join(ALICE, &format!("{GARDEN}/Alice"), TIMEOUT).await.unwrap();

    site.declare("site.yaml", &good);
    talk.reload(&link, &node, "the manifests are applied").await;
    let gone = link.expect("the end of the garden", TIMEOUT, |s| {
        s.attr("to") == Some(BOB)
            && s.attr("from") == Some(&format!("{GARDEN}/Bob"))
            && s.attr("type") == Some("unavailable")
    });
    gone.await.unwrap();

    // Nobody in the lobby has noticed anything.
    let last = format!("m{}", talk.0 - 1);
    let mut heard = Vec::new();
    while heard.last() != Some(&last) {
        let said = link.expect("the talk", TIMEOUT, |s| {
            s.attr("to") == Some(BOB) && s.attr("id").is_some_and(|id| id.starts_with('m'))
        });
        heard.push(said.await.unwrap().attr("id").unwrap().to_owned());
    }
    assert_eq!(heard, (0..talk.0).map(|n| format!("m{n}")).collect::<Vec<_>>());
    assert_eq!(node.log().matches("the link is up").count(), 1, "{}", node.log());
}

#[tokio::test]
async fn another_server_or_secret_is_connected_to() {
    let (old, new) = (Acceptor::bind(SECRET).await.unwrap(), Acceptor::bind("cake").await.unwrap());
    let site = Site::of(&old);
    let node = site.serve();
    let mut link = old.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();

    site.declare("site.yaml", &manifest(new.addr().unwrap()).replace(SECRET, "cake"));
    node.signal("HUP");
    let mut link = new.accept(TIMEOUT).await.unwrap();
    // She is still there.
    link.send(groupchat(ALICE, ROOM, "still", "here")).await.unwrap();
    link.expect("reflection", TIMEOUT, |s| s.name() == "message" && s.attr("id") == Some("still")).await.unwrap();
}

#[tokio::test]
async fn what_the_server_says_before_another_secret_counts_is_not_lost() {
    let (old, new) = (Acceptor::bind(SECRET).await.unwrap(), Acceptor::bind("cake").await.unwrap());
    let site = Site::of(&old);
    let node = site.serve();
    let (mut socket, _) = old.accept_socket(TIMEOUT).await.unwrap();
    node.said("the link is up").await;
    site.declare("site.yaml", &manifest(new.addr().unwrap()).replace(SECRET, "cake"));
    node.signal("HUP");
    end_of_stream(&mut socket).await;
    let join =
        format!("<presence from='{ALICE}' to='{ROOM}/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let late = join + &groupchat(ALICE, ROOM, "late", "too late?") + "</stream:stream>";
    socket.write_all(late.as_bytes()).await.unwrap();
    let mut link = new.accept(TIMEOUT).await.unwrap();
    link.expect("reflection", TIMEOUT, |s| s.name() == "message" && s.attr("id") == Some("late")).await.unwrap();
}

#[tokio::test]
async fn a_change_of_the_secret_that_is_taken_back_at_once_leaves_a_link() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    let node = site.serve();
    let (mut socket, _) = acceptor.accept_socket(TIMEOUT).await.unwrap();
    node.said("the link is up").await;
    let before = manifest(acceptor.addr().unwrap());
    site.declare("site.yaml", &before.replace(SECRET, "cake"));
    node.signal("HUP");
    end_of_stream(&mut socket).await;
    site.declare("site.yaml", &before);
    node.signal("HUP");
    // The node reads it, and still waits for the end of the server's stream.
    sleep(Duration::from_secs(1)).await;
    socket.write_all(b"</stream:stream>").await.unwrap();
    acceptor.accept(TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn without_manifests_nothing_is_read() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    let mut first = site.serve();
    drop(acceptor.accept(TIMEOUT).await.unwrap());
    first.signal("TERM");
    assert!(first.ended().await.success());
    let args = ["serve", "--store", &site.store(), "--admin", "off", "--control", "127.0.0.1:0", "--control-plaintext"];
    let mut node = Node::start(&args.map(str::to_owned));
    node.listens_to_signals().await;
    // During the start or after it.
    node.signal("HUP");
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    node.said("there are no --manifests").await;
    node.signal("TERM");
    assert!(node.ended().await.success(), "{}", node.log());
}
