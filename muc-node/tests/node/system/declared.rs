//! Many declared rooms, few of which are used. `ROOMS=100000` is the full size.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use tokio::time::sleep;
use warren_control::grpc::Client;
use warren_control::{Answer, Applied};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{ALICE, BOB, Node, SECRET, Site, TIMEOUT, get};
use crate::control::{client, room};

fn address(n: usize) -> String {
    format!("r{n}@rooms.wonderland.lit")
}

/// Declares rooms as the operator does.
async fn declare(control: &Client, rooms: Range<usize>) -> Duration {
    let begun = Instant::now();
    let apply = |n| async move { control.apply(&room(&address(n), 1, "Tea")).await };
    let mut answers = stream::iter(rooms).map(apply).buffer_unordered(64);
    while let Some(answer) = answers.next().await {
        assert_eq!(answer, Ok(Answer::Done(Applied::New)));
    }
    begun.elapsed()
}

/// A presence or a message to each of these rooms from both, and what each of them is to lead to.
async fn in_each_room(link: &mut Link, rooms: usize, stanza: impl Fn(&str, &str) -> String, heard: &str) {
    let mut all = String::new();
    for n in 0..rooms {
        for user in [ALICE, BOB] {
            let _ = write!(all, "{}", stanza(user, &address(n)));
        }
    }
    link.send(all).await.unwrap();
    let mut missing = 2 * rooms;
    while missing > 0 {
        let stanza = link.recv(TIMEOUT).await.unwrap().expect("the link stays");
        missing -= usize::from(String::from(&stanza).contains(heard));
    }
}

/// From the start of the process until it is ready to serve.
async fn ready(site: &Site, acceptor: &Acceptor) -> (Node, Link, Duration) {
    let store = site.store();
    let args =
        ["serve", "--store", &store, "--admin", "127.0.0.1:0", "--control", "127.0.0.1:0", "--control-plaintext"];
    let begun = Instant::now();
    let node = Node::start(&args.map(str::to_owned));
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    let admin = node.admin().await;
    while get(admin, "/ready").await.0 != 200 {
        sleep(Duration::from_millis(5)).await;
    }
    (node, link, begun.elapsed())
}

#[tokio::test]
async fn a_declared_room_costs_little_until_somebody_comes() {
    let full = std::env::var("ROOMS").ok().map(|rooms| rooms.parse::<usize>().expect("ROOMS is a number"));
    let rooms = full.unwrap_or(3000);
    let (used, new) = (rooms / 100, rooms / 10);
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = Site::of(&acceptor);
    let node = site.serve();
    drop(acceptor.accept(TIMEOUT).await.unwrap());
    let few = node.resident();
    node.kill().await;

    let (node, mut link, _) = ready(&site, &acceptor).await;
    let control = client(&node).await;
    declare(&control, 0..rooms - new).await;
    let declared = declare(&control, rooms - new..rooms).await;
    let join = |user: &str, room: &str| {
        let nick = user.split('@').next().unwrap();
        format!("<presence from='{user}' to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
    };
    in_each_room(&mut link, used, join, "<subject").await;
    drop(link);
    node.kill().await;

    let (node, mut link, start) = ready(&site, &acceptor).await;
    let speak = |user: &str, room: &str| {
        format!("<message type='groupchat' from='{user}' to='{room}'><body>still here</body></message>")
    };
    in_each_room(&mut link, used, speak, "still here").await;
    let resident = node.resident();
    warren_testkit::figure!(
        "{rooms} declared rooms, {used} with two users: {} MiB resident (a node with one room: {}), ready in {start:.1?}; \
         {new} new ones applied in {declared:.1?}",
        resident >> 20,
        few >> 20
    );
    let unused = resident.saturating_sub(few).saturating_sub(used as u64 * (48 << 10)) / rooms as u64;
    assert!(unused < 3 << 10, "a room that nobody uses takes {unused} bytes");
    if full.is_some_and(|rooms| rooms <= 100_000) {
        assert!(resident <= 256 << 20 && start <= Duration::from_secs(5) && declared <= Duration::from_secs(3));
    }
    node.kill().await;
}
