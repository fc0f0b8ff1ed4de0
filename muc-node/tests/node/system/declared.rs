//! Measures the cost of many declared rooms, few of which are used. Set `ROOMS=100000` for the full-size run.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use tokio::time::sleep;
use warren_control::grpc::Client;
use warren_control::{Applied, ApplyOutcome};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{ALICE, BOB, ComponentSite, NodeProcess, SECRET, TIMEOUT, get};
use crate::control::{client, room};

fn address(n: usize) -> String {
    format!("r{n}@rooms.wonderland.lit")
}

/// The resident memory without the program's own pages, of which a node that serves rooms has read more.
fn heap_bytes(node: &NodeProcess) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).expect("the process status");
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok());
    kib.map(|kib: u64| kib << 10).expect("RssAnon")
}

/// Declares rooms through the control API, as the operator does, and returns the elapsed time.
async fn declare(control: &Client, rooms: Range<usize>) -> Duration {
    let start = Instant::now();
    let apply = |n| async move { control.apply(&room(&address(n), 1, "Tea")).await };
    let mut responses = stream::iter(rooms).map(apply).buffer_unordered(64);
    while let Some(response) = responses.next().await {
        assert_eq!(response, Ok(ApplyOutcome::Done(Applied::New)));
    }
    start.elapsed()
}

/// Sends `stanza` from Alice and Bob to each room, then waits for two stanzas per room that contain `expected`.
async fn send_to_each_room(link: &mut Link, rooms: usize, stanza: impl Fn(&str, &str) -> String, expected: &str) {
    let mut all = String::new();
    for n in 0..rooms {
        for user in [ALICE, BOB] {
            let _ = write!(all, "{}", stanza(user, &address(n)));
        }
    }
    link.send(all).await.unwrap();
    let mut missing = 2 * rooms;
    while missing > 0 {
        let stanza = link.recv(TIMEOUT).await.unwrap().expect("the connection stays open");
        missing -= usize::from(String::from(&stanza).contains(expected));
    }
}

/// Starts a node and returns the time that it took to become ready.
async fn start_until_ready(site: &ComponentSite, acceptor: &Acceptor) -> (NodeProcess, Link, Duration) {
    let start = Instant::now();
    let node = site.serve_controlled();
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    let admin = node.wait_for_admin().await;
    while get(admin, "/ready").await.0 != 200 {
        sleep(Duration::from_millis(5)).await;
    }
    (node, link, start.elapsed())
}

/// Starts a node and has the users of `used` rooms talk. Returns the time that the node took to become ready.
async fn start_and_talk(site: &ComponentSite, acceptor: &Acceptor, used: usize) -> (NodeProcess, Link, Duration) {
    let (node, mut link, startup_time) = start_until_ready(site, acceptor).await;
    let message = |user: &str, room: &str| {
        format!("<message type='groupchat' from='{user}' to='{room}'><body>still here</body></message>")
    };
    send_to_each_room(&mut link, used, message, "still here").await;
    (node, link, startup_time)
}

/// Compares two nodes that differ only in the number of unused rooms. That cancels the fixed costs, such as the
/// buffers of a page of objects, which would otherwise count as a kilobyte per room.
#[tokio::test]
async fn unused_declared_rooms_use_little_memory() {
    let full = std::env::var("ROOMS").ok().map(|rooms| rooms.parse::<usize>().expect("ROOMS is a number"));
    let rooms = full.unwrap_or(20_000);
    let (used, new) = (rooms / 100, rooms / 10);
    // The store reads 5,000 objects at a time.
    let baseline_rooms = (rooms / 2).min(5000);
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    drop(acceptor.accept(TIMEOUT).await.unwrap());
    node.kill().await;

    let (node, mut link, _) = start_until_ready(&site, &acceptor).await;
    declare(&client(&node).await, 0..baseline_rooms).await;
    let join = |user: &str, room: &str| {
        let nick = user.split('@').next().unwrap();
        format!("<presence from='{user}' to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
    };
    send_to_each_room(&mut link, used, join, "<subject").await;
    drop(link);
    node.kill().await;

    let (node, link, _) = start_and_talk(&site, &acceptor, used).await;
    let baseline = node.resident_bytes();
    let baseline_heap = heap_bytes(&node);
    let control = client(&node).await;
    declare(&control, baseline_rooms..rooms - new).await;
    let apply_time = declare(&control, rooms - new..rooms).await;
    drop(link);
    node.kill().await;

    let (node, _link, startup_time) = start_and_talk(&site, &acceptor, used).await;
    let resident = node.resident_bytes();
    warren_testkit::figure!(
        "{rooms} declared rooms, {used} with two users: {} MiB resident (with {baseline_rooms} rooms: {}), \
         ready in {startup_time:.1?}; {new} new ones applied in {apply_time:.1?}",
        resident >> 20,
        baseline >> 20
    );
    let unused = heap_bytes(&node).saturating_sub(baseline_heap) / (rooms - baseline_rooms) as u64;
    warren_testkit::figure!("an unused room takes {unused} bytes");
    assert!(unused < 2560, "an unused room takes {unused} bytes");
    if full.is_some_and(|rooms| rooms <= 100_000) {
        assert!(
            resident <= 256 << 20 && startup_time <= Duration::from_secs(5) && apply_time <= Duration::from_secs(3)
        );
    }
    node.kill().await;
}
