//! Tests of flow control: the node handles bursts that exceed what one event loop iteration reads or writes.

use std::time::{Duration, Instant};

use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, ComponentSite, ROOM, SECRET, TIMEOUT, groupchat};

#[tokio::test]
async fn burst_to_a_large_room_is_delivered_completely_and_promptly() {
    const USERS: usize = 150;
    const MESSAGES: usize = 60;
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let user = |n: usize| format!("u{n}@wonderland.lit/r");
    for n in 0..USERS {
        link.join(&user(n), &format!("{ROOM}/u{n}"), TIMEOUT).await.unwrap();
    }
    link.inbox().take();
    let body = "x".repeat(500);
    let burst = (0..MESSAGES).map(|n| groupchat(&user(0), ROOM, &format!("m{n}"), &body)).collect::<Vec<_>>().concat();
    let start = Instant::now();
    link.send(burst).await.unwrap();
    let mut last = vec![None; USERS];
    while last.iter().any(|seen| *seen != Some(MESSAGES - 1)) {
        let stanza = link.recv(TIMEOUT).await.unwrap().expect("the connection stays open");
        if stanza.name() != "message" {
            continue;
        }
        let number =
            |text: &str| text.trim_start_matches(['u', 'm']).split('@').next().unwrap().parse::<usize>().unwrap();
        let (to, n) = (number(stanza.attr("to").unwrap()), number(stanza.attr("id").unwrap()));
        assert_eq!(last[to].map_or(0, |seen: usize| seen + 1), n, "a message is missing, duplicated or out of order");
        last[to] = Some(n);
    }
    // The output is about 7 MB, so it needs several iterations of the event loop. The time limit detects a loop that
    // sleeps until its next timer between them, which would add a second each time.
    let elapsed = start.elapsed();
    println!("{} deliveries in {elapsed:?}", USERS * MESSAGES);
    assert!(elapsed < Duration::from_secs(5), "{elapsed:?}:\n{}", node.log());
    node.kill().await;
}

/// A server sends such a burst after an outage, when it delivers its whole queue at once.
#[tokio::test]
async fn burst_of_short_messages_causes_back_pressure_not_errors() {
    const MESSAGES: usize = 20_000;
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.inbox().take();
    let burst = (0..MESSAGES).map(|n| groupchat(ALICE, ROOM, &n.to_string(), "x")).collect::<Vec<_>>().concat();
    link.send(burst).await.unwrap();
    let mut next = 0;
    while next < MESSAGES {
        let stanza = link.recv(TIMEOUT).await.unwrap().expect("the connection stays open");
        if stanza.name() == "message" {
            let actual = (stanza.attr("type"), stanza.attr("id"));
            assert_eq!(actual, (Some("groupchat"), Some(&*next.to_string())), "{}", String::from(&stanza));
            next += 1;
        }
    }
    node.kill().await;
}
