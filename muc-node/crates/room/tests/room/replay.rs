//! Tests of a replay, in which the room resends its log to the occupants on a domain after an outage. The tests cover
//! two things that the log lacks: rows that were deleted, and presence status changes, which are never logged.

use warren_model::{RoomConfig, Seq};
use warren_room::{Effect, Input};
use warren_xmpp::broadcast::{Audience, Output};

use crate::harness::{RoomHarness, site};

const ROOM: &str = "balcony@rooms.lit";
const ROMEO: &str = "romeo@montague.lit/a";

/// A room in which Romeo joined and sent five messages, and then Juliet joined.
fn room_with_history() -> RoomHarness {
    let mut harness = RoomHarness::new(ROOM, RoomConfig::default(), site("rooms.lit", []));
    harness.join(ROMEO, "Romeo");
    for _ in 0..5 {
        harness.send_message(ROMEO, "<body>soft</body>");
    }
    harness.join("juliet@capulet.lit/b", "Juliet");
    harness
}

/// Resends the room log from the position `after` to the domain `remote`. Returns the clients that were removed with
/// status 333 and must rejoin.
fn replay(harness: &mut RoomHarness, remote: &str, after: Seq) -> Vec<String> {
    let effects = harness.handle(Input::Replay { remote: remote.into(), after });
    effects.unicasts().filter(|(_, text)| text.contains("<status code='333'/>")).map(|(to, _)| to.to_string()).collect()
}

#[test]
fn occupant_who_missed_deleted_rows_is_removed() {
    let logs: [(&str, &[u64]); 4] = [
        ("the oldest rows are deleted", &[5, 6, 7]),
        ("the subject is retained, and the next rows are deleted", &[3, 6, 7]),
        ("only the subject is retained", &[3]),
        ("all rows are deleted", &[]),
    ];
    for (case, retained) in logs {
        let mut harness = room_with_history();
        harness.hide_log_rows(|seq| !retained.contains(&seq.0));
        assert_eq!(replay(&mut harness, "montague.lit", Seq(2)), [ROMEO], "{case}");
        assert_eq!(harness.room.session_count(), 1, "{case}: Juliet stays");
    }
}

#[test]
fn occupant_who_missed_no_deleted_rows_stays() {
    let mut harness = room_with_history();
    assert_eq!(replay(&mut harness, "montague.lit", Seq(0)), [""; 0], "no rows are deleted");
    harness.hide_log_rows(|seq| seq <= Seq(4));
    assert_eq!(replay(&mut harness, "montague.lit", Seq(4)), [""; 0], "Romeo already received the deleted rows");
    assert_eq!(replay(&mut harness, "capulet.lit", Seq(0)), [""; 0], "Juliet joined after the deleted rows");
    let head = harness.room.head();
    assert_eq!(replay(&mut harness, "montague.lit", head), [""; 0], "there are no rows to replay");
}

#[test]
fn replay_ends_with_changed_statuses() {
    let mut harness = room_with_history();
    harness.stanza(&format!("<presence from='juliet@capulet.lit/b' to='{ROOM}/Juliet'><show>away</show></presence>"));
    harness.send_message(ROMEO, "<body>soft</body>");
    harness.send_message(ROMEO, "<body>soft</body>");
    // Juliet's join is row 7 of the room log, and her status changed while that was the newest row.
    for (after, is_sent) in [(6, true), (7, true), (8, false)] {
        let effects = harness.deliver(Input::Replay { remote: "montague.lit".into(), after: Seq(after) });
        assert!(matches!(effects.last(), Some(Effect::Read { .. })), "{effects:?}");
        let sent = harness.complete_reads();
        let [.., Effect::Out(Output::Broadcast(last)), _end] = &sent[..] else { panic!("{sent:?}") };
        assert_eq!(
            String::from_utf8_lossy(&last.variants.plain.bytes).contains("<show>away"),
            is_sent,
            "after {after}"
        );
        assert_eq!(last.variants.audience == Audience::Others, is_sent, "no self-presence is replayed");
    }
}

#[test]
fn resent_join_response_keeps_the_history_limits() {
    for requested in [0, 2] {
        let mut harness = room_with_history();
        let after = harness.room.head();
        let x = format!("<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='{requested}'/></x>");
        harness.stanza(&format!("<presence from='nurse@verona.lit/c' to='{ROOM}/Nurse'>{x}</presence>"));
        harness.restart();
        let effects = harness.handle(Input::Replay { remote: "verona.lit".into(), after });
        let count = |part: &str| effects.unicasts().map(|(_, text)| text.matches(part).count()).sum::<usize>();
        assert_eq!((count("<subject"), count("<body>soft")), (1, requested));
    }
}
