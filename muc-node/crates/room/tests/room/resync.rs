//! Tests of a resync, in which two federated rooms exchange what they missed after stanzas were lost. The tests cover
//! what triggers a resync and what the rooms send.

use std::time::Duration;

use warren_model::{FederationConfig, PeerConfig, PeerTimers, RoomConfig, Uplink};
use warren_room::Input;
use warren_xmpp::broadcast::PathState;

use crate::harness::{Effects, NOW, RoomHarness, incoming, peer, site};

const ROOM: &str = "balcony@rooms.lit";

/// Sets the clock to `seconds` after the start of the test, without running timers, and then handles the input.
fn handle_at(harness: &mut RoomHarness, seconds: u64, input: Input) -> Effects {
    harness.skip_to(NOW.mono + Duration::from_secs(seconds));
    harness.handle(input)
}

/// Sets the clock to `seconds` after the start of the test, and runs the timers that are due. Returns the stanzas sent
/// to federated rooms.
fn tick_at(harness: &mut RoomHarness, seconds: u64) -> Vec<String> {
    handle_at(harness, seconds, Input::Tick).sent_to_peers()
}

fn send_message(harness: &mut RoomHarness) -> Effects {
    harness.send_message("romeo@montague.lit/a", "<body>soft</body>")
}

/// A room that joins `tower@rooms.verona.lit` and accepts joins from the rooms of `talk.denmark.lit`.
fn federated_room() -> RoomHarness {
    federated_room_with_profile(false)
}

/// Like [`federated_room`]. If `slow` is set, both other sites have the `Slow` profile for low-bandwidth links.
fn federated_room_with_profile(slow: bool) -> RoomHarness {
    let timers = if slow { PeerTimers::SLOW } else { PeerTimers::default() };
    let peers = [peer("talk.denmark.lit", &["denmark.lit"]), peer("rooms.verona.lit", &["verona.lit"])];
    let uplink = Some(Uplink::to("tower@rooms.verona.lit".parse().unwrap()));
    let config = RoomConfig {
        federation: Some(FederationConfig { uplink, ..FederationConfig::default() }),
        participants_may_set_subject: true,
        ..RoomConfig::default()
    };
    RoomHarness::new(ROOM, config, site("rooms.lit", peers.map(|peer| PeerConfig { slow, timers, ..peer })))
}

const ELSINORE: &str = "elsinore@talk.denmark.lit";

/// Makes the federated room [`ELSINORE`] join the room under test, and returns the last stanza of the response.
fn join_as_elsinore(harness: &mut RoomHarness) -> String {
    let fmuc = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/a'>\
                <presence-session xmlns='urn:xmpp:presence-session:0' session='00000000000000000000000000000001'/>\
                <peering xmlns='urn:warren:fmuc:0' mode='primary'/>\
                <s xmlns='urn:warren:fmuc:0' session='00000000000000000000000000000001'/></fmuc>";
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    let effects =
        harness.stanza(&format!("<presence from='{ELSINORE}/Hamlet' to='{ROOM}/Hamlet'>{fmuc}{x}</presence>"));
    effects.sent_to_peers().pop().unwrap()
}

/// The id in a stanza's `<presence-session/>` element. The receiving room sends this id back to acknowledge the stanza.
fn sequence_id(stanza: &str) -> &str {
    let session = stanza.split("<presence-session").nth(1).unwrap();
    session.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).unwrap()
}

/// The stanza with which the federated room [`ELSINORE`] acknowledges the stanza `id`.
fn acknowledgement(id: &str) -> Input {
    let s = format!("<s xmlns='urn:warren:fmuc:0' h='{id}'/>");
    let ack = format!("<fmuc xmlns='http://isode.com/protocol/fmuc'>{s}</fmuc>");
    let xml = format!("<presence from='{ELSINORE}' to='{ROOM}'>{ack}</presence>");
    incoming(&xml)
}

#[test]
fn peer_traffic_per_message_is_independent_of_remote_occupants() {
    let stanza_sizes = |occupants: usize| {
        let mut harness = federated_room();
        join_as_elsinore(&mut harness);
        for number in 1..occupants {
            let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc' from='guard{number}@denmark.lit/a'/>");
            harness.stanza(&format!("<presence from='{ELSINORE}/Guard {number}' to='{ROOM}'>{fmuc}</presence>"));
        }
        assert_eq!(harness.room.session_count(), occupants);
        harness.join("romeo@montague.lit/a", "Romeo");
        send_message(&mut harness).sent_to_peers().iter().map(String::len).collect::<Vec<_>>()
    };
    assert_eq!(stanza_sizes(1).len(), 1);
    assert_eq!(stanza_sizes(1), stanza_sizes(1000));
}

/// Each room has accepted the other's join, so both consider themselves upstream.
#[test]
fn room_that_is_asked_to_join_does_not_wait_for_the_sake_of_that_peers_own_occupants() {
    let mut harness = federated_room();
    let control = |content: &str| {
        let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc'>{content}</fmuc>");
        format!("<presence from='tower@rooms.verona.lit' to='{ROOM}'>{fmuc}</presence>")
    };
    let fmuc = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/a'>\
                <peering xmlns='urn:warren:fmuc:0' mode='primary'/><s xmlns='urn:warren:fmuc:0' session='1'/></fmuc>";
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    harness.stanza(&format!("<presence from='tower@rooms.verona.lit/Juliet' to='{ROOM}/Juliet'>{fmuc}{x}</presence>"));
    assert_eq!(harness.room.session_count(), 1);

    let output = harness.stanza(&control("<resync xmlns='urn:warren:fmuc:0'/>")).sent_to_peers();
    assert_eq!(harness.room.session_count(), 0);
    assert!(output.iter().any(|stanza| stanza.contains("<gone")), "{output:?}");
}

#[test]
fn response_to_an_abandoned_join_ends_the_peering_upstream() {
    let mut harness = federated_room();
    let response = "<fmuc xmlns='http://isode.com/protocol/fmuc'>\
                    <resumed xmlns='urn:warren:fmuc:0' protocol='1' session='00000000000000000000000000000001'/>\
                    <sync xmlns='urn:warren:fmuc:0' n='7'/></fmuc>";
    let xml = format!("<presence from='tower@rooms.verona.lit' to='{ROOM}'>{response}</presence>");
    let output = harness.stanza(&xml).sent_to_peers();
    assert!(matches!(&output[..], [gone] if gone.contains("<gone") && gone.contains("n='7'")), "{output:?}");
}

#[test]
fn slow_acknowledgements_do_not_trigger_a_resync() {
    let mut harness = federated_room();
    let subject = join_as_elsinore(&mut harness);
    harness.handle(acknowledgement(sequence_id(&subject)));
    harness.join("romeo@montague.lit/a", "Romeo");
    let sent: Vec<_> = (0..4).flat_map(|_| send_message(&mut harness).sent_to_peers()).collect();
    let sent: Vec<_> = sent.iter().filter(|stanza| stanza.contains("<body>")).collect();
    // Each acknowledgement takes 7 s, and the timeout is 10 s.
    for (nth, stanza) in (1..).zip(&sent) {
        let output = tick_at(&mut harness, 7 * nth);
        assert!(!output.iter().any(|text| text.contains("<resync")), "after {nth}: {output:?}");
        handle_at(&mut harness, 7 * nth, acknowledgement(sequence_id(stanza)));
    }
    assert_eq!(sent.len(), 4);

    send_message(&mut harness);
    let output = tick_at(&mut harness, 7 * 4 + 11);
    assert!(
        output.iter().any(|text| text.contains("<resync")),
        "a missing acknowledgement must trigger a resync: {output:?}"
    );
}

#[test]
fn large_occupant_list_extends_the_timeout_on_a_slow_link() {
    let mut harness = federated_room_with_profile(true);
    for nth in 0..1000 {
        harness.join(&format!("u{nth}@montague.lit/a"), &format!("U{nth}"));
    }
    let subject = join_as_elsinore(&mut harness);
    // The occupant list is about 200 kB, which takes minutes to transfer.
    for minute in 1..5 {
        let output = tick_at(&mut harness, 60 * minute);
        assert!(!output.iter().any(|text| text.contains("<resync")), "after {minute} minutes: {output:?}");
    }
    handle_at(&mut harness, 300, acknowledgement(sequence_id(&subject)));
    handle_at(
        &mut harness,
        301,
        incoming(&format!(
            "<message type='groupchat' id='1' from='u1@montague.lit/a' to='{ROOM}'><body>soft</body></message>"
        )),
    );
    let output = tick_at(&mut harness, 900);
    assert!(
        output.iter().any(|text| text.contains("<resync")),
        "a missing acknowledgement must trigger a resync: {output:?}"
    );
}

#[test]
fn long_sync_is_acknowledged_while_it_runs() {
    let mut harness = federated_room();
    harness.join("romeo@montague.lit/a", "Romeo");
    let tower = "tower@rooms.verona.lit";
    let session = "session='00000000000000000000000000000002'";
    let fmuc = |rest: &str| format!("<fmuc xmlns='http://isode.com/protocol/fmuc' from='j@verona.lit/b'>{rest}</fmuc>");
    let resumed = format!("<resumed xmlns='urn:warren:fmuc:0' {session}/>");
    harness.stanza(&format!("<presence from='{tower}' to='{ROOM}'>{}</presence>", fmuc(&resumed)));
    let first = fmuc(&format!("<presence-session xmlns='urn:xmpp:presence-session:0' {session} id='one'/>"));
    harness.stanza(&format!(
        "<message type='groupchat' from='{tower}/J' to='{ROOM}'>{first}<body>What light</body></message>"
    ));
    // This room has joined `tower`, which is still sending its response (the sync). The sync ends with the subject, and
    // `tower` has not sent that yet.
    let sent = tick_at(&mut harness, 3);
    assert!(sent.iter().any(|stanza| stanza.contains("h='one'")), "{sent:?}");

    // The sync times out after 20 s of silence, so a stanza every 15 s keeps it alive.
    let item = "<x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x>";
    for nth in 1..5 {
        let xml = format!("<presence from='{tower}/J{nth}' to='{ROOM}'>{}{item}</presence>", fmuc(""));
        let presence = xml.replace("from='j@", &format!("from='j{nth}@"));
        handle_at(&mut harness, 15 * nth, incoming(&presence));
        let sent = tick_at(&mut harness, 15 * nth + 14);
        assert!(
            !sent.iter().any(|stanza| stanza.contains("<peering")),
            "the room must not rejoin while the sync progresses: {sent:?}"
        );
    }
    let sent = tick_at(&mut harness, 15 * 4 + 21);
    let sent_later = tick_at(&mut harness, 15 * 4 + 60);
    assert!(
        [sent, sent_later].concat().iter().any(|stanza| stanza.contains("<peering")),
        "a stalled sync must trigger a rejoin"
    );
}

#[test]
fn remote_occupant_restored_after_a_long_outage_is_kept() {
    let mut harness = federated_room();
    harness.join("romeo@montague.lit/a", "Romeo");
    let tower = "tower@rooms.verona.lit";
    let session = "session='00000000000000000000000000000002'";
    let from_peer = |kind: &str, from: &str, fmuc: &str, rest: &str| {
        let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/b'>{fmuc}</fmuc>");
        let xml = format!("<{kind} from='{from}' to='{ROOM}'>{fmuc}{rest}</{}>", kind.split(' ').next().unwrap());
        incoming(&xml)
    };
    let resumed = format!("<resumed xmlns='urn:warren:fmuc:0' {session}/>");
    let item = "<x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x>";
    let complete_sync = |harness: &mut RoomHarness, at: u64| {
        handle_at(harness, at, from_peer("presence", tower, &resumed, ""));
        handle_at(harness, at, from_peer("presence", &format!("{tower}/Juliet"), "", item));
        handle_at(harness, at, Input::Tick);
        handle_at(harness, at, from_peer("message type='groupchat'", tower, "", "<subject/>"));
        assert_eq!(harness.room.roster().len(), 2, "{:?}", harness.room.roster());
    };
    complete_sync(&mut harness, 1);
    let path = |state| Input::Path { remote: "rooms.verona.lit".into(), state };
    handle_at(&mut harness, 10, path(PathState::Down));
    handle_at(&mut harness, 100, Input::Tick);
    assert_eq!(harness.room.roster().len(), 1, "the remote occupant must be removed after the grace period");
    handle_at(&mut harness, 200, path(PathState::Up));
    complete_sync(&mut harness, 201);
}

/// Hamlet is in this room through the federated room Elsinore. He leaves while the upstream room `tower` is still
/// responding to this room's join (the sync). This room must report the leave to `tower` after the sync.
///
/// The reason is that Elsinore may have left this room in order to join `tower` directly. The sync then lists Hamlet,
/// but this room may have ignored that entry because Hamlet was still an occupant here.
#[test]
fn leave_during_a_sync_is_sent_upstream_afterwards() {
    let mut harness = federated_room();
    harness.join("romeo@montague.lit/a", "Romeo");
    join_as_elsinore(&mut harness);
    let control = |from: &str, fmuc: &str| {
        let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc'>{fmuc}</fmuc>");
        incoming(&format!("<presence from='{from}' to='{ROOM}'>{fmuc}</presence>"))
    };
    let tower = "tower@rooms.verona.lit";
    let session = "session='00000000000000000000000000000002'";
    harness.handle(control(tower, &format!("<resumed xmlns='urn:warren:fmuc:0' {session}/>")));
    harness.handle(control(ELSINORE, "<gone xmlns='urn:warren:fmuc:0'/>"));
    assert_eq!(harness.room.roster().len(), 1, "{:?}", harness.room.roster());
    let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc' from='{tower}'/>");
    let xml = format!("<message type='groupchat' from='{tower}' to='{ROOM}'>{fmuc}<subject/></message>");
    let sent = harness.stanza(&xml).sent_to_peers();
    let left = |stanza: &&String| stanza.contains("type='unavailable'") && stanza.contains("hamlet@denmark.lit/a");
    assert_eq!(sent.iter().filter(left).count(), 1, "{sent:?}");
}

#[test]
fn subject_sent_to_a_peer_names_the_authors_first_session() {
    let mut harness = federated_room();
    harness.join("romeo@montague.lit/phone", "Romeo");
    harness.join("romeo@montague.lit/desk", "Romeo");
    let subject = "<subject>Amour</subject>";
    let from = "from='romeo@montague.lit/desk'";
    harness.stanza(&format!("<message type='groupchat' xml:lang='fr' {from} to='{ROOM}'>{subject}</message>"));
    let sent = join_as_elsinore(&mut harness);
    assert!(sent.contains(subject) && sent.contains("xml:lang='fr'"), "{sent}");
    // Peers identify an occupant with two sessions by the first one.
    assert!(sent.contains("from='romeo@montague.lit/phone'"), "{sent}");
}

#[test]
fn temporary_error_for_a_join_is_retried_without_the_backoff_of_a_rejection() {
    for (type_, condition, joins) in [("wait", "remote-server-timeout", 1), ("auth", "forbidden", 0)] {
        let mut harness = federated_room_with_profile(true);
        harness.join("romeo@montague.lit/a", "Romeo");
        harness.stanza(&format!(
            "<presence type='error' from='tower@rooms.verona.lit' to='{ROOM}'>\
             <error type='{type_}' by='tower@rooms.verona.lit'>\
             <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>"
        ));
        assert_eq!(joins_within(&mut harness, PeerTimers::SLOW.retry * 2), joins, "{type_}");
    }
}

/// The number of joins that the room sends within `time`.
fn joins_within(harness: &mut RoomHarness, time: Duration) -> usize {
    harness.advance(time).sent_to_peers().iter().filter(|stanza| stanza.contains("<peering ")).count()
}

#[test]
fn error_for_an_earlier_stanza_does_not_reject_a_pending_join() {
    let error = "<error type='auth' by='tower@rooms.verona.lit'>\
                 <forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    let user = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='romeo@montague.lit/a'/>";
    let echoed_join = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='romeo@montague.lit/a'>\
                       <peering xmlns='urn:warren:fmuc:0' mode='primary'/></fmuc>";
    for (name, content, joins) in [("presence", user, 1), ("message", "", 1), ("presence", echoed_join, 0)] {
        let mut harness = federated_room_with_profile(true);
        harness.join("romeo@montague.lit/a", "Romeo");
        harness.stanza(&format!(
            "<{name} type='error' from='tower@rooms.verona.lit/Romeo' to='{ROOM}/Romeo'>{content}{error}</{name}>"
        ));
        assert_eq!(joins_within(&mut harness, PeerTimers::SLOW.retry * 2), joins, "{name} with {content:?}");
    }
}

#[test]
fn interrupted_connections_do_not_lengthen_the_backoff() {
    let mut harness = federated_room_with_profile(true);
    harness.join("romeo@montague.lit/a", "Romeo");
    for _ in 0..4 {
        let sent = harness.handle(Input::LinkInterrupted { remote: "rooms.verona.lit".into() }).sent_to_peers();
        assert!(sent.iter().any(|stanza| stanza.contains("<peering ")), "{sent:?}");
    }
    assert_eq!(joins_within(&mut harness, PeerTimers::SLOW.retry * 2), 1);
}
