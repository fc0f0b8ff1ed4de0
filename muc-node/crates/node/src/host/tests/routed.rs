//! Tests that a stanza forwarded by another node takes effect once and is acknowledged to that node.

use std::time::Duration;

use warren_model::{Completion, Incarnation};

use super::world::{ROOM, World, declared, message, settings, site};
use crate::host::Settings;

const ROMEO: &str = "romeo@montague.lit/garden";
const JULIET: &str = "juliet@capulet.lit/window";

fn disco_query(id: &str) -> String {
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    format!("<iq from='{JULIET}' to='{ROOM}' type='get' id='{id}'>{query}</iq>")
}

#[test]
fn ack_follows_the_output_of_its_stanza() {
    let mut world = World::with_two_occupants(settings());
    world.route(1, &message(ROMEO, "one"));
    world.route(1, &disco_query("two"));
    world.route(2, &message(JULIET, "three"));
    assert_eq!(world.take_output(), "");
    world.commit();
    let output = world.take_output();
    let at = |needle: &str| output.find(needle).unwrap_or_else(|| panic!("{needle} in {output}"));
    assert!(at(">one<") < at("handled 1") && at("handled 1") < at("id='two'") && at("id='two'") < at("handled 2"));
    assert_eq!(world.unacknowledged(), [3]);
    world.commit();
    assert!(world.take_output().ends_with("handled 3"));
}

#[test]
fn duplicate_has_no_effect_and_is_acked_after_the_original() {
    let mut world = World::with_two_occupants(settings());
    let n = world.route(1, &message(ROMEO, "one"));
    world.resend(1, n);
    world.resend(1, n);
    assert_eq!((world.queue.len(), world.take_output().as_str()), (1, ""));
    world.commit();
    let output = world.take_output();
    assert_eq!((output.matches("handled 1").count(), output.matches("broadcast").count()), (3, 1), "{output}");

    // The sequence numbers of different forwarding nodes are independent.
    world.route(2, &message(ROMEO, "two"));
    world.send_message(JULIET, "three");
    world.drain();
    let output = world.take_output();
    assert!(output.contains(">two<") && output.contains(">three<"));
}

#[test]
fn new_owner_skips_stanzas_that_the_previous_owner_committed() {
    let mut world = World::with_two_occupants(settings());
    world.route(1, &message(ROMEO, "one"));
    world.route(1, &message(JULIET, "two"));
    assert!(world.commit_silently().is_some());
    world.restart(site(None));
    world.resend(1, 0);
    assert_eq!(world.loads.len(), 1);
    assert_eq!(world.take_output(), "");
    world.drain();
    let output = world.take_output();
    let at = |needle: &str| output.find(needle).unwrap_or_else(|| panic!("{needle} in {output}"));
    assert!(at("handled 1") < at(">two<") && at(">two<") < at("handled 2"), "{output}");
    assert!(!output.contains(">one<"), "only a replay may deliver the first message: {output}");
    assert_eq!(world.log(ROOM).len(), 4);
    assert!(world.unacknowledged().is_empty());
}

#[test]
fn new_owner_does_not_repeat_an_unlogged_message() {
    for (to, kind, hint) in [("/Juliet", "chat", ""), ("", "groupchat", "<no-store xmlns='urn:xmpp:hints'/>")] {
        let mut world = World::with_two_occupants(settings());
        let xml = format!("<message from='{ROMEO}' to='{ROOM}{to}' type='{kind}'><body>once</body>{hint}</message>");
        let n = world.route(1, &xml);
        world.drain();
        assert!(world.take_output().contains(">once<"));

        world.restart(site(None));
        world.retained.insert((Incarnation(1), n), warren_xmpp::Stanza::parse(xml.as_bytes()).unwrap());
        world.resend(1, n);
        world.drain();
        let output = world.take_output();
        assert!(output.contains("handled 1") && !output.contains(">once<"), "{output}");
    }
}

#[test]
fn typing_notification_needs_no_write() {
    let mut world = World::with_two_occupants(settings());
    let composing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    world.route(1, &format!("<message from='{ROMEO}' to='{ROOM}/Juliet' type='chat'>{composing}</message>"));
    assert!(world.queue.is_empty() && world.take_output().contains("<composing"));
}

#[test]
fn retried_input_is_not_treated_as_a_duplicate() {
    let mut world = World::with_two_occupants(settings());
    world.route(1, &message(ROMEO, "one"));
    world.route(1, &disco_query("two"));
    world.route(1, &message(JULIET, "three"));
    world.resend(1, 0);
    world.fail();
    world.commit();
    assert_eq!(world.take_output(), "");
    // Resend while the room is still reloading.
    world.resend(1, 0);
    world.drain();
    let output = world.take_output();
    let at = |needle: &str| output.find(needle).unwrap_or_else(|| panic!("{needle} in {output}"));
    assert!(at(">one<") < at("handled 1") && at("id='two'") < at("handled 2") && at(">three<") < at("handled 3"));
    for needle in [">one<", "id='two'", ">three<"] {
        assert_eq!(output.matches(needle).count(), 1, "{needle} in {output}");
    }
    for n in 1..=3 {
        assert_eq!(output.matches(&format!("handled {n}")).count(), 3, "{output}");
    }
    assert_eq!(world.log(ROOM).len(), 4);
}

#[test]
fn commit_discovered_on_reload_is_not_repeated() {
    let mut world = World::with_two_occupants(settings());
    world.route(1, &message(ROMEO, "one"));
    // Simulate a late write by the room's previous owner. It commits after this node has loaded the room, and takes the
    // log position that this node wants to write.
    let answer = world.commit_silently();
    let Some(Completion::Done { write_id, .. }) = answer else { panic!("{answer:?}") };
    world.complete(Completion::Failed { write_id, reason: "the position is taken".into() });
    world.drain();
    let output = world.take_output();
    assert!(output.contains("handled 1") && !output.contains(">one<"), "{output}");
    assert_eq!(world.log(ROOM).len(), 3);
}

#[test]
fn rejected_stanzas_are_acknowledged() {
    // The room does not exist.
    let mut world = World::new(Settings { max_queued_stanzas: 2, ..settings() });
    world.route(1, &message(ROMEO, "one"));
    world.route(1, &format!("<presence from='{ROMEO}' to='{ROOM}/Romeo' type='unavailable'/>"));
    world.load();
    let output = world.take_output();
    assert!(
        output.contains("item-not-found") && output.contains("handled 1") && output.ends_with("handled 2"),
        "{output}"
    );

    // The room cannot be loaded in time.
    world.route(1, &message(ROMEO, "three"));
    world.fail_load();
    world.advance(Duration::from_secs(12));
    let output = world.take_output();
    assert!(output.contains("remote-server-timeout") && output.ends_with("handled 3"), "{output}");
    world.declare(declared(ROOM, 1, 1));
    world.join(ROMEO, "Romeo");
    world.drain();

    // The room's queue is full. A rejected stanza is not processed when it is resent.
    world.route(1, &message(ROMEO, "four"));
    world.route(1, &message(ROMEO, "five"));
    world.take_output();
    let n = world.route(1, &message(ROMEO, "six"));
    let output = world.take_output();
    assert!(output.contains("resource-constraint") && output.ends_with("handled 6"), "{output}");
    let refused = warren_xmpp::Stanza::parse(message(ROMEO, "six").as_bytes()).unwrap();
    world.retained.insert((Incarnation(1), n), refused);
    world.resend(1, n);
    assert!(world.take_output().contains("resource-constraint") && world.unacknowledged() == [4, 5]);

    // The write fails twice.
    world.fail();
    world.commit();
    world.load();
    world.fail();
    let output = world.take_output();
    assert!(output.contains("id='four'") && output.contains("resource-constraint"), "{output}");
    assert!(output.ends_with("handled 4"), "{output}");
    world.drain();
    let output = world.take_output();
    assert!(output.contains(">five<") && !output.contains(">six<"), "{output}");
    assert!(world.unacknowledged().is_empty());
    assert!(world.retained.is_empty());
}

#[test]
fn rejecting_a_later_stanza_does_not_mark_parked_ones_as_duplicates() {
    let mut world = World::with_two_occupants(Settings { max_queued_stanzas: 2, ..settings() });
    world.restart(site(None));
    for body in ["one", "two", "three"] {
        world.route(1, &message(ROMEO, body));
    }
    let output = world.take_output();
    assert!(output.contains("id='three'") && output.ends_with("handled 3"), "{output}");
    world.drain();
    let output = world.take_output();
    assert!(output.contains(">one<") && output.contains(">two<"), "{output}");
    assert!(world.unacknowledged().is_empty());
}

#[test]
fn next_owner_repeats_the_refusal_of_a_message_that_a_stored_one_has_overtaken() {
    let mut world = World::with_two_occupants(Settings { max_queued_stanzas: 1, ..settings() });
    world.route(1, &message(ROMEO, "one"));
    let n = world.route(1, &message(ROMEO, "refused"));
    world.drain();
    world.route(1, &message(ROMEO, "three"));
    world.drain();
    world.take_output();

    world.restart(site(None));
    let refused = warren_xmpp::Stanza::parse(message(ROMEO, "refused").as_bytes()).unwrap();
    world.retained.insert((Incarnation(1), n), refused);
    world.resend(1, n);
    world.drain();
    let output = world.take_output();
    assert!(output.contains("type='error'") && output.ends_with("handled 2"), "{output}");
}

#[test]
fn fenced_host_sends_no_acks() {
    let mut world = World::with_two_occupants(settings());
    world.route(1, &message(ROMEO, "one"));
    world.complete(Completion::Fenced);
    world.commit();
    assert_eq!(world.take_output(), "Fenced");
    assert_eq!(world.unacknowledged(), [1]);
}
