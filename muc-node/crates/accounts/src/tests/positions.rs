//! Read positions, and the order of requests.

use super::*;

const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";

fn pubsub(request: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{request}</pubsub>")
}

fn publish(chat: &str, id: &str) -> String {
    let displayed = format!("<displayed xmlns='{DISPLAYED}'><stanza-id xmlns='urn:xmpp:sid:0' id='{id}'/></displayed>");
    pubsub(&format!("<publish node='{DISPLAYED}'><item id='{chat}'>{displayed}</item></publish>"))
}

impl Node {
    fn send_iq(&self, user: &str, type_: &str, id: &str, payload: &str) {
        let head = format!("type='{type_}' id='{id}' from='{user}@example.org/a' to='{user}@example.org'");
        self.receive(&format!("<iq {head}>{payload}</iq>"));
    }
}

#[tokio::test]
async fn requests_take_effect_in_order() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &[]).await;
    node.connect("ann", "secret", "a").await;
    let retract = pubsub(&format!("<retract node='{DISPLAYED}'><item id='old@rooms.example.org'/></retract>"));
    node.send_iq("ann", "set", "old", &publish("old@rooms.example.org", "retracted"));
    for number in 0..100 {
        node.send_iq("ann", "set", &format!("p{number}"), &publish(ROOM, &format!("m{number}")));
    }
    node.send_iq("ann", "set", "retract", &retract);
    node.send_iq("ann", "get", "list", &pubsub(&format!("<items node='{DISPLAYED}'/>")));

    let list = node.expect("id='list'").await;
    assert!(list.contains("id='m99'") && !list.contains("retracted"), "{list}");
    assert!(node.expect("id='m99'").await.contains("pubsub#event"));
    let output = node.remaining_output().await;
    assert_eq!(output.iter().filter(|line| line.contains("type='result'")).count(), 102);
}

#[tokio::test]
async fn positions_count_towards_the_limit_and_need_an_account() {
    let site = Site::new();
    site.configure(|settings| settings.clients.limits.account_data_bytes = 1000);
    let node = site.node();
    node.add("ann", &[]).await;
    for number in 0..10 {
        node.send_iq("ann", "set", &format!("p{number}"), &publish(&format!("r{number}@rooms.example.org"), "m"));
    }
    node.send_iq("nobody", "set", "orphan", &publish(ROOM, "m"));
    assert!(node.expect("id='p0'").await.contains("type='result'"));
    assert!(node.expect("id='p9'").await.contains("payload-too-big"));
    assert!(node.expect("id='orphan'").await.contains("the account was deleted"));
}

#[tokio::test]
async fn read_overtakes_the_blocked_writes_of_other_accounts_whose_delay_is_reported() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &[]).await;
    let (release, released) = std::sync::mpsc::channel::<()>();
    let accounts = node.accounts.clone();
    let (started, has_started) = oneshot::channel();
    let block = move |_: &mut AccountStore| (started.send(()), released.recv());
    let blocker = tokio::spawn(async move { accounts.0.writer.run(block).await.is_ok() });
    has_started.await.unwrap();

    let private = "<query xmlns='jabber:iq:private'><note xmlns='test'/></query>";
    for number in 0..100 {
        node.send_iq(&format!("user{number}"), "set", "write", private);
    }
    node.send_iq("ann", "get", "read", private);
    assert!(node.expect("id='read'").await.contains("type='result'"));
    let delay = || *node.host.request_delay.lock().unwrap();
    eventually("a delay", || (delay() > Duration::from_secs(1)).then_some(())).await;

    drop(release);
    assert!(blocker.await.unwrap());
    assert_eq!(node.remaining_output().await.len(), 100);
    eventually("no delay", || delay().is_zero().then_some(())).await;
}

#[tokio::test]
async fn store_that_fills_up_refuses_the_data_of_guests_only() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &[]).await;
    let (_, _, guest, _) = node.admit_guest().await;
    node.accounts.0.space.set(0);
    let private = "<query xmlns='jabber:iq:private'><note xmlns='test'>text</note></query>";
    for (user, expected) in [(&*guest, "too full"), ("ann", "type='result'")] {
        for request in [private, &publish(ROOM, "m")] {
            node.send_iq(user, "set", "write", request);
            let reply = node.expect("id='write'").await;
            assert!(reply.contains(expected), "{reply}");
        }
    }
}
