//! Stream management (XEP-0198), client state (XEP-0352) and dead connections.

use super::*;

const REQUEST: &str = "<r xmlns='urn:xmpp:sm:3'/>";
const MESSAGE: &str = "<message to='r@rooms.lit' type='groupchat'/>";

fn ack(h: u32) -> String {
    format!("<a xmlns='urn:xmpp:sm:3' h='{h}'/>")
}

fn resume(fixture: &mut Fixture, login: Login, id: &str, h: u32) -> (StreamId, String) {
    let stream = fixture.authenticate(login);
    (stream, fixture.send(stream, &format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{h}'/>")))
}

#[test]
fn stanza_is_acknowledged_only_after_the_node_has_handled_it() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.send(alice.stream, MESSAGE);
    fixture.enable(&alice);
    assert_eq!(fixture.send(alice.stream, &format!("{MESSAGE}{MESSAGE}{REQUEST}")), "");
    assert!(fixture.gateway.next_deadline() < Some(fixture.now + Duration::from_millis(100)));
    let last = fixture.outputs.pop();
    fixture.outputs.clear();
    fixture.advance(1);
    assert_eq!(fixture.read(alice.stream), ack(1));
    drop(last);
    fixture.advance(1);
    assert_eq!(fixture.read(alice.stream), ack(2));
}

#[test]
fn stanzas_queued_before_enabling_are_not_counted() {
    let mut fixture = Fixture::new(settings());
    let stream = fixture.authenticate(login("alice"));
    let output = fixture.send(stream, &format!("{BIND}<enable xmlns='urn:xmpp:sm:3'/>"));
    assert!(output.find("</iq>").unwrap() < output.find("<enabled").unwrap(), "{output}");
    assert_contains(&fixture.send(stream, &ack(1)), "<stream:error><undefined-condition");
}

#[test]
fn resumed_session_receives_exactly_what_it_missed_and_rooms_notice_nothing() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let id = fixture.enable(&alice);
    for body in ["received", "lost"] {
        fixture.broadcast(&[&alice], body);
    }
    fixture.send(alice.stream, MESSAGE);
    fixture.gateway.connection_lost(alice.stream, fixture.now);
    fixture.broadcast(&[&alice], "queued");
    fixture.advance(59);
    let (stream, output) = resume(&mut fixture, login("alice"), &id, 1);
    assert_contains(between(&output, "<resumed", "/>"), "h='1'");
    let bodies: Vec<_> = output.split("<message").skip(1).map(|message| between(message, "<body>", "<")).collect();
    assert_eq!(bodies, ["lost", "queued"]);
    fixture.send(stream, &ack(3));
    fixture.advance(120);
    assert_eq!((fixture.ended(&alice), fixture.gateway.queue_memory()), (None, 0));
}

#[test]
fn resumption_replaces_a_stream_that_is_still_open() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let id = fixture.enable(&alice);
    let (stream, _) = resume(&mut fixture, login("alice"), &id, 0);
    assert_contains(&fixture.read(alice.stream), "<conflict");
    fixture.broadcast(&[&alice], "tea");
    assert_contains(&fixture.read(stream), "tea");
}

#[test]
fn session_cannot_be_resumed_by_another_login_or_after_its_timeout() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let id = fixture.enable(&alice);
    fixture.gateway.connection_lost(alice.stream, fixture.now);
    for other in [login("hatter"), Login { credential: 2, ..login("alice") }] {
        assert_contains(&resume(&mut fixture, other, &id, 0).1, "item-not-found");
    }
    fixture.advance(60);
    assert_eq!(fixture.ended(&alice), Some((EndReason::Expired, false)));
    let (stream, output) = resume(&mut fixture, login("alice"), &id, 0);
    assert_contains(&output, "item-not-found");
    assert_contains(&fixture.send(stream, BIND), "<jid>");
}

#[test]
fn client_that_never_acknowledges_keeps_its_stream_but_cannot_resume() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let id = fixture.enable(&alice);
    for _ in 0..100 {
        fixture.broadcast(&[&alice], &"x".repeat(100_000));
        fixture.read(alice.stream);
    }
    assert!(fixture.gateway.queue_memory() < 1_100_000 && fixture.ended(&alice).is_none());
    assert_contains(&resume(&mut fixture, login("alice"), &id, 0).1, "item-not-found");
    assert_eq!(fixture.ended(&alice), Some((EndReason::ConnectionLost, true)));
}

#[test]
fn unacknowledged_invitation_is_stored_when_the_session_expires() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.enable(&alice);
    let invitation = |id: &str| format!("<message from='r@rooms.lit' to='alice@users.lit' id='{id}'/>");
    let archived = format!("<message from='r@rooms.lit' to='{}'/>", alice.jid);
    fixture.unicast(&alice, &[invitation("seen"), invitation("lost"), archived].concat());
    fixture.read(alice.stream);
    fixture.send(alice.stream, &ack(1));
    fixture.gateway.connection_lost(alice.stream, fixture.now);
    fixture.advance(60);
    assert_eq!(fixture.take_stanzas()[2], invitation("lost"));
}

#[test]
fn acknowledgements_are_requested_periodically_and_not_for_every_write() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.enable(&alice);
    fixture.broadcast(&[&alice], "tea");
    assert!(!fixture.read(alice.stream).contains(REQUEST));
    fixture.advance(10);
    assert_eq!(fixture.read(alice.stream), REQUEST);
}

#[test]
fn inactive_client_is_woken_by_a_message_but_not_by_presence_or_typing() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.send(alice.stream, "<inactive xmlns='urn:xmpp:csi:0'/>");
    let quiet = "<presence/><message><composing xmlns='http://jabber.org/protocol/chatstates'/></message>";
    fixture.unicast(&alice, quiet);
    assert_eq!(fixture.read(alice.stream), "");
    fixture.broadcast(&[&alice], "tea");
    assert!(fixture.read(alice.stream).starts_with(quiet));
    fixture.unicast(&alice, quiet);
    assert_eq!(fixture.send(alice.stream, "<active xmlns='urn:xmpp:csi:0'/>"), quiet);
}

#[test]
fn silent_client_is_probed_and_dropped_if_it_does_not_respond() {
    let mut fixture = Fixture::new(settings());
    let [dead, alive, managed] = ["alice", "hatter", "hare"].map(|name| fixture.connect(name));
    fixture.enable(&managed);
    fixture.advance(240);
    assert_contains(&fixture.read(dead.stream), "urn:xmpp:ping");
    assert_eq!(fixture.read(managed.stream), REQUEST);
    fixture.send(alive.stream, "<iq type='result' to='users.lit' id='keepalive'/>");
    fixture.advance(60);
    let lost = Some((EndReason::ConnectionLost, true));
    assert_eq!([&dead, &alive, &managed].map(|client| fixture.ended(client)), [lost, None, None]);
    assert!(fixture.closed.contains_key(&managed.stream));
}
