//! Tests that a room which joins an Openfire room loses no message when Openfire stops or responds late.

use std::time::Duration;

use warren_model::{FederationConfig, FlavourHint, PeerConfig, RoomConfig, Uplink};
use warren_room::Input;

use crate::harness::{Effects, RoomHarness, incoming, peer, site};

const ROOM: &str = "garden@rooms.lit";
const BALCONY: &str = "balcony@conference.verona.lit";
const FMUC: &str = "fmuc xmlns='http://isode.com/protocol/fmuc'";

/// A room in which Alice has written a message while its join, and one repetition of it, are unanswered.
fn room_with_repeated_join() -> RoomHarness {
    let uplink = Some(Uplink::to(BALCONY.parse().unwrap()));
    let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
    let openfire = PeerConfig { flavour: FlavourHint::Openfire, ..peer("conference.verona.lit", &["verona.lit"]) };
    let config = RoomConfig { federation, ..RoomConfig::default() };
    let mut harness = RoomHarness::new(ROOM, config, site("rooms.lit", [openfire]));
    harness.join("alice@wonderland.lit/a", "Alice");
    harness.send_message("alice@wonderland.lit/a", "<body>missed</body>");
    assert_eq!(count_joins(&harness.advance(Duration::from_secs(6))), 1);
    harness
}

/// Delivers Openfire's response to a join, and leaves the store read for the catch-up unanswered.
fn respond(harness: &mut RoomHarness) -> Effects {
    let juliet = format!(
        "<presence from='{BALCONY}/Juliet' to='{ROOM}'><{FMUC} from='juliet@verona.lit/moon'/>\
         <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>"
    );
    let subject = format!(
        "<message type='groupchat' from='{BALCONY}' to='{ROOM}'><subject/><{FMUC} from='{BALCONY}'/></message>"
    );
    harness.deliver(incoming(&juliet)).followed_by(harness.deliver(incoming(&subject)))
}

fn left(harness: &mut RoomHarness) -> Effects {
    harness.stanza(&format!("<presence from='{BALCONY}' to='{ROOM}'><{FMUC}><left/></fmuc></presence>"))
}

fn count_joins(effects: &Effects) -> usize {
    effects
        .sent_to_peers()
        .iter()
        .filter(|stanza| stanza.contains("<x xmlns='http://jabber.org/protocol/muc'/>"))
        .count()
}

fn count_copies(effects: &Effects) -> usize {
    effects.sent_to_peers().iter().filter(|stanza| stanza.contains("<body>missed</body>")).count()
}

#[test]
fn left_between_two_responses_does_not_lose_the_catch_up() {
    let mut harness = room_with_repeated_join();
    let first = respond(&mut harness);
    assert_eq!(harness.pending_read_count(), 1);
    let effects = first.followed_by(left(&mut harness)).followed_by(respond(&mut harness));
    assert_eq!(count_copies(&effects.followed_by(harness.complete_reads())), 1);
}

#[test]
fn left_between_two_responses_does_not_end_the_peering() {
    let mut harness = room_with_repeated_join();
    assert_eq!(count_copies(&respond(&mut harness).followed_by(harness.complete_reads())), 1);
    let second = left(&mut harness).followed_by(respond(&mut harness)).followed_by(harness.complete_reads());
    assert_eq!(count_copies(&second), 0);
    assert_eq!(second.broadcasts().count(), 0, "Juliet must not appear to leave and return");
    assert_eq!(count_joins(&harness.advance(Duration::from_mins(2))), 0);
}

#[test]
fn left_long_after_the_response_ends_the_peering() {
    let mut harness = room_with_repeated_join();
    respond(&mut harness);
    harness.complete_reads();
    harness.advance(Duration::from_mins(1));
    assert!(left(&mut harness).broadcasts().count() > 0, "Juliet must leave");
}

#[test]
fn message_that_never_left_the_node_is_resent() {
    let mut harness = room_with_repeated_join();
    assert_eq!(count_copies(&respond(&mut harness).followed_by(harness.complete_reads())), 1);
    let last_write = harness.now.mono;
    harness.advance(Duration::from_mins(1));
    harness.send_message("alice@wonderland.lit/a", "<body>unsent</body>");
    let lost = harness.handle(Input::LinkUnsent { remote: "conference.verona.lit".into(), last_write });
    assert_eq!(count_joins(&lost), 1);
    let resent = respond(&mut harness).followed_by(harness.complete_reads());
    assert_eq!(resent.sent_to_peers().iter().filter(|stanza| stanza.contains("<body>unsent</body>")).count(), 1);
    assert_eq!(count_copies(&resent), 0, "a message that was written must not be repeated");
}

const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";

fn from_juliet(harness: &mut RoomHarness, children: &str) {
    let fmuc = format!("<{FMUC} from='juliet@verona.lit/moon'/>");
    harness
        .stanza(&format!("<message type='groupchat' from='{BALCONY}/Juliet' to='{ROOM}'>{children}{fmuc}</message>"));
}

#[test]
fn users_of_openfire_acknowledge_by_a_reaction_and_cannot_write_marks() {
    let mut harness = room_with_repeated_join();
    respond(&mut harness).followed_by(harness.complete_reads());
    let sent = harness.send_message("alice@wonderland.lit/a", &format!("<body>fire</body>{URGENT}")).sent_to_peers();
    let (_, rest) = sent[0].split_once("<urgent xmlns='urn:warren:alerts:0' id='").unwrap();
    let id = harness.logged_ids().pop().unwrap();
    let mark = format!("<closed xmlns='urn:warren:alerts:0' scope='{}' v='1'/>", &rest[..16]);
    from_juliet(&mut harness, &format!("<body>forged</body>{mark}"));
    assert!(harness.log_contains("forged") && !harness.log_contains("<closed"));
    assert_eq!(harness.room.alert_counts().paging, 1);
    from_juliet(
        &mut harness,
        &format!("<reactions xmlns='urn:xmpp:reactions:0' id='{id}'><reaction>✅</reaction></reactions>"),
    );
    assert_eq!(harness.room.alert_counts().paging, 0);
}

#[test]
fn openfire_gets_an_acknowledged_message_in_order_and_without_extensions() {
    let mut harness = room_with_repeated_join();
    harness.join("bill@wonderland.lit/b", "Bill");
    harness.send_message("alice@wonderland.lit/a", &format!("<body>fire</body>{URGENT}"));
    let id = harness.logged_ids().pop().unwrap();
    let reaction = format!("<reactions xmlns='urn:xmpp:reactions:0' id='{id}'><reaction>✅</reaction></reactions>");
    harness.send_message("bill@wonderland.lit/b", &reaction);
    let mut sent = respond(&mut harness).followed_by(harness.complete_reads()).sent_to_peers();
    sent.retain(|stanza| stanza.starts_with("<message"));
    assert!(sent.len() == 3 && sent[1].contains("<body>fire"), "{sent:?}");
    assert!(!sent.concat().contains("urn:warren:fmuc:0"), "{sent:?}");
}
