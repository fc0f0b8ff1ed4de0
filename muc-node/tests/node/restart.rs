//! A node that restarts after SIGKILL restores its rooms, so no occupant has to rejoin.

use std::time::Duration;

use minidom::Element;
use warren_testkit::acceptor::{Acceptor, Link};

use crate::common::{ALICE, BOB, ComponentSite, ROOM, SECRET, TIMEOUT, groupchat, run};

fn message<'a>(to: &'a str, id: &'a str) -> impl Fn(&Element) -> bool + 'a {
    move |s| s.name() == "message" && s.attr("to") == Some(to) && s.attr("id") == Some(id)
}

/// Asserts with a self-ping (XEP-0410) that `user` is in the room as `nick`.
async fn assert_joined(link: &mut Link, user: &str, nick: &str) {
    let id = format!("self-{nick}");
    let ping = format!("<iq type='get' from='{user}' to='{ROOM}/{nick}' id='{id}'><ping xmlns='urn:xmpp:ping'/></iq>");
    link.send(ping).await.unwrap();
    let response = link.expect("the self-ping response", TIMEOUT, |s| s.attr("id") == Some(&id)).await.unwrap();
    assert_eq!(response.attr("type"), Some("result"), "{user} is not in the room: {}", String::from(&response));
}

#[tokio::test]
async fn restart_after_sigkill_keeps_occupants_roles_and_history() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
    link.send(format!("<message type='groupchat' from='{ALICE}' to='{ROOM}' id='s1'><subject>Tea</subject></message>"))
        .await
        .unwrap();
    link.expect("subject", TIMEOUT, message(BOB, "s1")).await.unwrap();
    // Make Bob a moderator. A role is lost on leaving the room, so if Bob still has it after the restart, he never
    // left.
    link.send(format!(
        "<iq type='set' from='{ALICE}' to='{ROOM}' id='role'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item nick='Bob' role='moderator'/></query></iq>"
    ))
    .await
    .unwrap();
    link.expect("role", TIMEOUT, |s| s.attr("id") == Some("role") && s.attr("type") == Some("result")).await.unwrap();
    for n in 0..20 {
        link.send(groupchat(ALICE, ROOM, &format!("m{n}"), &format!("number {n}"))).await.unwrap();
    }
    link.expect("reflection", TIMEOUT, message(ALICE, "m19")).await.unwrap();
    link.inbox().take();

    node.kill().await;
    drop(link);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    assert_joined(&mut link, ALICE, "Alice").await;
    assert_joined(&mut link, BOB, "Bob").await;
    link.send(groupchat(BOB, ROOM, "again", "still here")).await.unwrap();
    link.expect("Alice's copy of Bob's message", TIMEOUT, message(ALICE, "again")).await.unwrap();
    // The node may resend stanzas whose delivery was not confirmed before the kill, but it must not report that an
    // occupant left.
    let is_leave = |s: &Element| s.name() == "presence" && s.attr("type").is_some();
    link.inbox().expect_none("a leave", Duration::from_millis(500), is_leave).await.unwrap();

    // A new occupant receives the subject and the history, and sees Bob as a moderator.
    let carol = "carol@wonderland.lit/x";
    link.send(format!(
        "<presence from='{carol}' to='{ROOM}/Carol'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))
    .await
    .unwrap();
    let bob = link
        .expect("Bob's presence", TIMEOUT, |s| {
            s.attr("to") == Some(carol) && s.attr("from") == Some(&format!("{ROOM}/Bob"))
        })
        .await
        .unwrap();
    assert!(String::from(&bob).contains("moderator"), "{}", String::from(&bob));
    for n in 0..20 {
        link.expect("history", TIMEOUT, message(carol, &format!("m{n}"))).await.unwrap();
    }
    let subject = link
        .expect("subject", TIMEOUT, |s| s.attr("to") == Some(carol) && s.children().any(|c| c.name() == "subject"))
        .await
        .unwrap();
    assert!(String::from(&subject).contains("Tea"));
    node.kill().await;
}

#[tokio::test]
async fn reflected_messages_survive_sigkill() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut reflected = Vec::new();
    for round in 0..5 {
        let node = site.serve();
        let mut link = acceptor.accept(TIMEOUT).await.unwrap();
        if round == 0 {
            link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
        }
        for n in 0..200 {
            link.send(groupchat(ALICE, ROOM, &format!("r{round}m{n}"), "x")).await.unwrap();
        }
        let id = format!("r{round}m{}", 20 * round);
        link.expect("reflection", TIMEOUT, message(ALICE, &id)).await.unwrap();
        node.kill().await;
        reflected.push(id);
        let arrivals = link.inbox().collect(Duration::from_millis(200)).await;
        reflected.extend(
            arrivals.iter().filter_map(|a| a.stanza.attr("id")).filter(|id| id.starts_with('r')).map(str::to_owned),
        );
    }
    // Read the log while a node is running on the store.
    let node = site.serve();
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    let log = run(&["log", ROOM, "--store", &site.store_url(), "--format", "json"], site.dir.path()).await;
    for id in &reflected {
        assert!(log.out.contains(&format!("\"client_id\":\"{id}\"")), "{id} was reflected but is not in the log");
    }
    node.kill().await;
}
