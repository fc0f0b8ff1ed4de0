//! The filtering of an account's notifications by entity capabilities (XEP-0163 section 4.2).

use super::*;

const NICK: &str = "http://jabber.org/protocol/nick";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";

fn presence(version: &str) -> String {
    format!("<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='n' ver='{version}'/></presence>")
}

/// Sends a presence with new capabilities, and responds to the gateway's query with `+notify` for `nodes`.
/// Returns what the client then receives.
fn advertise(fixture: &mut Fixture, client: &Client, version: &str, nodes: &[&str]) -> String {
    let output = fixture.send(client.stream, &presence(version));
    let request = between(&output, "<iq", "</iq>");
    assert_contains(request, &format!("node='n#{version}'"));
    let features = nodes.iter().map(|node| El::new("feature").attr("var", format!("{node}+notify")));
    let query = El::ns("query", warren_xmpp::ns::DISCO_INFO).children(features);
    let result = StanzaWriter::new(warren_xmpp::IqType::Result).id(Some(between(request, "id='", "'"))).el(query);
    fixture.send(client.stream, std::str::from_utf8(&result.finish().bytes).unwrap())
}

fn publish(fixture: &mut Fixture, node: &str, id: &str) {
    let items = format!("<items node='{node}'><item id='{id}'/></items>");
    let event = format!("<event xmlns='http://jabber.org/protocol/pubsub#event'>{items}</event>");
    let message = format!("<message to='alice@users.lit' type='headline' from='alice@users.lit'>{event}</message>");
    fixture.gateway.send(message.as_bytes());
}

fn item_ids(output: &str) -> Vec<&str> {
    output.split("<item id='").skip(1).map(|rest| rest.split_once('\'').unwrap().0).collect()
}

/// Publishes an event on each node. Returns the nodes whose event the client receives.
fn notified(fixture: &mut Fixture, client: &Client) -> Vec<&'static str> {
    for node in [NICK, BOOKMARKS] {
        publish(fixture, node, "id");
    }
    let output = fixture.read(client.stream);
    assert_eq!(output.matches("<event").count(), output.matches(&format!("to='{}'", client.jid)).count());
    [NICK, BOOKMARKS].into_iter().filter(|node| output.contains(node)).collect()
}

#[test]
fn session_receives_the_events_of_exactly_the_nodes_in_its_capabilities() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.send(alice.stream, "<presence/>");
    assert_eq!(notified(&mut fixture, &alice), [""; 0]);
    advertise(&mut fixture, &alice, "1", &[BOOKMARKS, "urn:example"]);
    assert_eq!(notified(&mut fixture, &alice), [BOOKMARKS]);
    advertise(&mut fixture, &alice, "2", &[NICK]);
    assert_eq!(notified(&mut fixture, &alice), [NICK]);
    fixture.send(alice.stream, "<presence type='unavailable'/>");
    assert_eq!(notified(&mut fixture, &alice), [""; 0]);
}

#[test]
fn unchanged_capabilities_are_not_queried_again() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    advertise(&mut fixture, &alice, "1", &[NICK]);
    assert!(!fixture.send(alice.stream, &format!("{}<presence/>", presence("1"))).contains("<iq"));
    assert_eq!(notified(&mut fixture, &alice), [NICK]);
}

#[test]
fn last_published_items_are_requested_once_for_each_new_subscription() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    advertise(&mut fixture, &alice, "1", &[NICK]);
    advertise(&mut fixture, &alice, "2", &[NICK, BOOKMARKS]);
    let subscribed = fixture.outputs.iter().filter_map(|output| match output {
        Output::Subscribed(_, nodes) => Some(nodes.as_slice()),
        _ => None,
    });
    assert_eq!(subscribed.collect::<Vec<_>>(), [[NICK], [BOOKMARKS]]);
}

/// A client reads its data before it sends its presence, so it would miss these changes.
#[test]
fn first_subscription_receives_the_changes_since_the_login() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    for (node, id) in [(DISPLAYED, "a"), (NICK, "b"), (BOOKMARKS, "c"), (DISPLAYED, "d")] {
        publish(&mut fixture, node, id);
    }
    assert_eq!(item_ids(&advertise(&mut fixture, &alice, "1", &[DISPLAYED, NICK])), ["a", "d"]);
    publish(&mut fixture, BOOKMARKS, "e");
    assert_eq!(item_ids(&advertise(&mut fixture, &alice, "2", &[DISPLAYED, BOOKMARKS])), [""; 0]);
}

#[test]
fn session_that_has_missed_too_many_changes_is_told_to_reconnect() {
    for (changes, node, must_reconnect) in [(100, BOOKMARKS, false), (1000, BOOKMARKS, true), (1000, NICK, false)] {
        let mut fixture = Fixture::new(settings());
        let alice = fixture.connect("alice");
        for id in 0..changes {
            publish(&mut fixture, BOOKMARKS, &id.to_string());
        }
        let output = advertise(&mut fixture, &alice, "1", &[node]);
        assert_eq!(output.contains("<stream:error><reset"), must_reconnect, "{output}");
        assert_eq!(item_ids(&output).len(), if changes == 100 { changes } else { 0 });
    }
}

#[test]
fn session_subscribes_and_unsubscribes_with_requests() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.send(alice.stream, "<presence/>");
    for (name, node, jid, response, nodes) in [
        ("subscribe", NICK, "hatter@users.lit", "<invalid-jid", &[][..]),
        ("subscribe", "urn:example", "alice@users.lit", "<item-not-found", &[]),
        ("subscribe", NICK, "alice@users.lit", "subscription='subscribed'", &[NICK]),
        ("unsubscribe", NICK, "alice@users.lit", "subscription='none'", &[]),
    ] {
        let request =
            format!("<pubsub xmlns='{}'><{name} node='{node}' jid='{jid}'/></pubsub>", warren_xmpp::ns::PUBSUB);
        assert_contains(&fixture.send(alice.stream, &format!("<iq type='set' id='1'>{request}</iq>")), response);
        assert_eq!(notified(&mut fixture, &alice), nodes);
    }
}
