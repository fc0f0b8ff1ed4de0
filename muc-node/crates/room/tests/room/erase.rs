//! Tests of erasing a user while the room runs: interruptions, and work that overlaps with the erasure.

use warren_model::{Affiliation, History, RoomConfig, Seq};
use warren_room::Input;
use warren_room::command::{EraseStep, Response};
use warren_room::erasure::Report;
use warren_xmpp::ns;

use crate::harness::{Effects, RoomHarness, incoming, site};

const ROOM: &str = "tea@rooms.lit";
const ALICE: &str = "alice@wonderland.lit/a";
const HATTER: &str = "hatter@mad.lit/h";

/// A room that Alice and the Hatter have joined as owners. Only the newest three messages are in memory.
fn room() -> RoomHarness {
    let owner = |user: &str| (user.parse().unwrap(), Affiliation::Owner);
    let affiliations = ["alice@wonderland.lit", "hatter@mad.lit"].map(owner).into();
    let history = History { max_messages: 3, max_age: None };
    let config = RoomConfig { affiliations, history, ..RoomConfig::default() };
    let mut harness = RoomHarness::new(ROOM, config, site("rooms.lit", []));
    harness.join(ALICE, "Alice");
    harness.join(HATTER, "Hatter");
    harness
}

/// Runs at most `max_steps` steps of the Hatter's erasure. Returns the report if the erasure is complete.
fn erase_hatter(harness: &mut RoomHarness, max_steps: usize) -> Option<Report> {
    let mut step = EraseStep::first("hatter@mad.lit".parse().unwrap());
    for _ in 0..max_steps {
        match harness.erase(step) {
            Response::Erasing(next) => step = *next,
            Response::Erased(report) => return Some(report),
            other => panic!("{other:?}"),
        }
    }
    None
}

fn moderation(from: &str, id: &str) -> Input {
    let retract = format!("<retract xmlns='{}'/><reason>rude</reason>", ns::RETRACT);
    let moderate = format!("<moderate xmlns='{}' id='{id}'>{retract}</moderate>", ns::MODERATE);
    incoming(&format!("<iq type='set' id='m' from='{from}' to='{ROOM}'>{moderate}</iq>"))
}

#[track_caller]
fn assert_no_trace_of_hatter(harness: &RoomHarness) {
    for row in harness.log() {
        assert!(row.jid.is_none_or(|jid| jid.as_str() != HATTER) && &*row.nick != "Hatter", "entry {}", row.seq);
    }
    for text in ["Hatter", "riddle", "rude"] {
        assert!(!harness.log_contains(text), "{text}");
    }
}

fn broadcast_text(effects: &Effects) -> String {
    effects.broadcasts().map(|broadcast| String::from_utf8_lossy(&broadcast.variants.plain.bytes)).collect()
}

#[test]
fn erasure_can_be_repeated_after_an_interruption_at_any_step() {
    for steps in 1.. {
        let mut harness = room();
        for _ in 0..150 {
            harness.send_message(HATTER, "<body>riddle</body>");
            harness.send_message(ALICE, "<body>answer</body>");
        }
        let last = harness.logged_ids().pop().unwrap();
        harness.handle(moderation(HATTER, &last));
        let is_complete = erase_hatter(&mut harness, steps).is_some();
        harness.restart();
        erase_hatter(&mut harness, 10).expect("the erasure ends");
        assert_no_trace_of_hatter(&harness);
        assert!(harness.log_contains("answer"));
        if is_complete {
            assert_eq!(steps, 5, "one step for the sessions, and two passes over two pages");
            break;
        }
    }
}

#[test]
fn joining_client_gets_neither_the_erased_history_nor_the_erased_subject() {
    let mut harness = room();
    harness.send_message(HATTER, "<subject>riddle</subject>");
    harness.send_message(HATTER, "<body>riddle</body>");
    harness.send_message(ALICE, "<body>answer</body>");
    harness.send_message(ALICE, "<body>wrong</body>");
    let last = harness.logged_ids().pop().unwrap();
    harness.handle(moderation(HATTER, &last));
    let report = erase_hatter(&mut harness, 10).unwrap();
    assert_eq!((report.messages, report.other_entries), (3, 3));

    let response = harness.join("dormouse@mad.lit/d", "Dormouse").sent_to("dormouse@mad.lit/d").concat();
    assert!(response.contains("answer") && response.contains("<subject/>"), "{response}");
    assert!(!["Hatter", "riddle", "rude"].iter().any(|text| response.contains(text)), "{response}");
}

#[test]
fn moderation_that_read_a_message_before_its_erasure_does_not_restore_the_author() {
    let mut harness = room();
    for _ in 0..5 {
        harness.send_message(HATTER, "<body>riddle</body>");
    }
    let oldest = harness.logged_ids().remove(0);
    harness.deliver(moderation(ALICE, &oldest));
    harness.complete_next_read().expect("the lookup of the position");
    let stale = harness.take_next_answer().expect("the read of the message");
    erase_hatter(&mut harness, 10).unwrap();
    let response = harness.handle(stale).sent_to(ALICE).concat();
    assert!(response.contains("item-not-found"), "{response}");
    assert_no_trace_of_hatter(&harness);
}

#[test]
fn replay_after_an_erasure_still_tells_occupants_that_the_user_left() {
    let mut harness = room();
    harness.send_message(HATTER, "<body>riddle</body>");
    erase_hatter(&mut harness, 10).unwrap();
    let replay = || Input::Replay { remote: "wonderland.lit".into(), after: Seq(2) };
    let replayed = broadcast_text(&harness.handle(replay()));
    assert!(replayed.contains("/Hatter") && replayed.contains("unavailable"), "{replayed}");
    assert!(!replayed.contains("riddle"), "{replayed}");

    harness.advance(std::time::Duration::from_hours(1));
    harness.send_message(ALICE, "<body>later</body>");
    assert!(!broadcast_text(&harness.handle(replay())).contains("Hatter"), "the nick must not stay in memory");
}

#[test]
fn erasure_ends_and_warns_if_the_user_rejoins_meanwhile() {
    let mut harness = room();
    let Response::Erasing(mut step) = harness.erase(EraseStep::first("hatter@mad.lit".parse().unwrap())) else {
        panic!("the first step must not be the last");
    };
    harness.join(HATTER, "Hatter");
    let report = loop {
        harness.send_message(HATTER, "<body>again</body>");
        match harness.erase(*step) {
            Response::Erasing(next) => step = next,
            Response::Erased(report) => break report,
            other => panic!("{other:?}"),
        }
    };
    assert!(report.notes.last().unwrap().contains("repeat the command"), "{report:?}");
    assert_eq!((report.messages, harness.room.session_count()), (0, 2));
}

#[test]
fn erasure_spares_another_moderator_who_had_the_same_nick() {
    const DORMOUSE: &str = "dormouse@mad.lit/d";
    let mut harness = room();
    harness.leave(ALICE, "Alice");
    harness.leave(HATTER, "Hatter");
    for (moderator, reason) in [(ALICE, "before"), (HATTER, "erased"), (ALICE, "after")] {
        harness.join(moderator, "Duty");
        harness.join(DORMOUSE, "Dormouse");
        harness.send_message(DORMOUSE, "<body>treacle</body>");
        let id = harness.logged_ids().pop().unwrap();
        let removal = format!("<retract xmlns='{}'/><reason>hidden {reason}</reason>", ns::RETRACT);
        harness.send_iq(
            moderator,
            "set",
            &format!("<moderate xmlns='{}' id='{id}'>{removal}</moderate>", ns::MODERATE),
        );
        let mute = format!("<item nick='Dormouse' role='visitor'><reason>muted {reason}</reason></item>");
        harness.send_iq(moderator, "set", &format!("<query xmlns='{}'>{mute}</query>", ns::MUC_ADMIN));
        let kick = format!("<item nick='Dormouse' role='none'><reason>kicked {reason}</reason></item>");
        harness.send_iq(moderator, "set", &format!("<query xmlns='{}'>{kick}</query>", ns::MUC_ADMIN));
        harness.leave(moderator, "Duty");
    }
    erase_hatter(&mut harness, 10).unwrap();
    let count = |text: &str| {
        let has = |payload: &[u8], text: &str| String::from_utf8_lossy(payload).contains(text);
        harness.log().iter().filter(|row| has(&row.payload, text) && has(&row.payload, "Duty")).count()
    };
    // A moderation is in its notice and in the tombstone.
    assert_eq!(["hidden before", "hidden after", "kicked before", "kicked after"].map(count), [2, 2, 1, 1]);
    assert_eq!(["muted before", "muted after", "Duty"].map(count), [1, 1, 8]);
    assert!(!harness.log_contains("erased"));
}
