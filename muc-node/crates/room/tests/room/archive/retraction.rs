//! Retraction and moderation remove a message's content from the store, however old the message is.

use super::*;

/// A room that Alice moderates. Only the newest three messages are in memory; older ones are only in the store.
fn moderated_room() -> RoomHarness {
    let affiliations = [("alice@wonderland.lit".parse().unwrap(), Affiliation::Owner)].into();
    let history = History { max_messages: 3, max_age: None };
    let mut harness = room_with(RemotePolicy::default(), RoomConfig { affiliations, history, ..RoomConfig::default() });
    harness.join(ALICE, "Alice");
    harness.join(HATTER, "Hatter");
    harness
}

/// The input for a moderation request (XEP-0425).
fn moderation(from: &str, id: &str) -> Input {
    let moderate =
        format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    incoming(&format!("<iq type='set' id='m' from='{from}' to='{ROOM}'>{moderate}</iq>"))
}

/// The input for a retraction (XEP-0424).
fn retraction(from: &str, id: &str) -> Input {
    let retract = format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT);
    incoming(&format!("<message type='groupchat' id='1' from='{from}' to='{ROOM}'>{retract}</message>"))
}

#[test]
fn pending_moderations_of_old_messages_are_limited() {
    let mut harness = moderated_room();
    for _ in 0..5 {
        harness.send_message(HATTER, "<body>x</body>");
    }
    let old = harness.logged_ids()[0].clone();
    let effects: Effects = (0..100).map(|_| harness.deliver(moderation(ALICE, &old))).collect();
    assert!(effects.sent_to(ALICE).is_empty(), "the requests must wait for the store");
    assert!(harness.deliver(moderation(ALICE, &old)).sent_to(ALICE).concat().contains("resource-constraint"));
    let responses = harness.complete_reads().sent_to(ALICE).concat();
    assert_eq!((responses.matches("'result'").count(), responses.matches("item-not-found").count()), (1, 99));
}

/// A room in which an author has retracted an old message, and the store lookup is still pending.
fn room_with_pending_retraction() -> RoomHarness {
    let mut harness = moderated_room();
    harness.send_message(HATTER, "<body>secret</body>");
    let old = harness.logged_ids()[0].clone();
    for _ in 0..5 {
        harness.send_message(ALICE, "<body>x</body>");
    }
    harness.deliver(retraction(HATTER, &old));
    harness
}

#[test]
fn pending_retraction_completes_after_a_restart() {
    // A retraction needs two store reads: one for the old message's log position, and one for the message itself.
    // Restart while each of them is pending.
    for completed_reads in 0..2 {
        let mut harness = room_with_pending_retraction();
        for _ in 0..completed_reads {
            harness.complete_next_read().unwrap();
        }
        assert!(harness.log_contains("secret"), "the retraction must still be pending");
        harness.restart();
        harness.complete_reads();
        assert!(!harness.log_contains("secret"));
        harness.restart();
        assert_eq!(harness.pending_read_count(), 0, "a completed retraction must not be resumed");
    }
}

#[test]
fn pending_retraction_outside_the_loaded_window_completes_after_a_restart() {
    // A restarted room loads only its newest messages, limited by number and by size. Send enough later messages to
    // exceed each limit in turn, so that the retraction is not loaded.
    for (messages, size) in [(600, 10), (8, 200_000)] {
        let mut harness = room_with_pending_retraction();
        let body = "x".repeat(size);
        for _ in 0..messages {
            harness.deliver(incoming(&format!(
                "<message type='groupchat' from='{ALICE}' to='{ROOM}'><body>{body}</body></message>"
            )));
        }
        assert!(harness.log_contains("secret"), "the retraction must still be pending");
        harness.restart();
        harness.complete_reads();
        assert!(!harness.log_contains("secret"), "{messages} messages of {size} bytes later");
    }
}

#[test]
fn many_concurrent_retractions_all_complete() {
    let mut harness = moderated_room();
    for n in 0..250 {
        harness.send_message(HATTER, &format!("<body>secret {n}</body>"));
    }
    for id in harness.logged_ids() {
        harness.deliver(retraction(HATTER, &id));
    }
    assert!(harness.pending_read_count() <= 100, "{}", harness.pending_read_count());
    harness.complete_reads();
    assert!(!harness.log_contains("secret"));
}

/// The Hatter's secret with the ids `sent` and `origin`, followed by more messages than a room loads.
fn room_with_old_secret() -> RoomHarness {
    let mut harness = moderated_room();
    let content = format!("<body>secret</body><origin-id xmlns='{}' id='origin'/>", ns::SID);
    harness.stanza(&format!("<message type='groupchat' id='sent' from='{HATTER}' to='{ROOM}'>{content}</message>"));
    for _ in 0..600 {
        harness.send_message(ALICE, "<body>x</body>");
    }
    harness
}

#[test]
fn removal_covers_a_correction_that_is_far_from_the_message_and_from_the_end() {
    for by_moderator in [false, true] {
        let mut harness = room_with_old_secret();
        let id = harness.logged_ids()[0].clone();
        let replace = format!("<replace xmlns='{}' id='sent'/>", ns::CORRECT);
        harness.send_message(HATTER, &format!("<body>edited secret</body>{replace}"));
        harness.send_message(ALICE, &format!("<body>another author</body>{replace}"));
        for _ in 0..5 {
            harness.send_message(ALICE, "<body>x</body>");
        }
        harness.handle(if by_moderator { moderation(ALICE, &id) } else { retraction(HATTER, &id) });
        assert!(!harness.log_contains("secret") && harness.log_contains("another author"));
    }
}

/// The Hatter's message with this `id` attribute, which corrects the message `target`.
fn correction(id: &str, target: &str, text: &str) -> Input {
    let content = format!("<body>{text}</body><replace xmlns='{}' id='{target}'/>", ns::CORRECT);
    incoming(&format!("<message type='groupchat' id='{id}' from='{HATTER}' to='{ROOM}'>{content}</message>"))
}

#[test]
fn removal_covers_corrections_that_name_the_origin_id_or_another_correction() {
    let mut harness = room_with_old_secret();
    harness.handle(correction("first", "origin", "edited secret"));
    harness.handle(correction("second", "first", "final secret"));
    harness.handle(moderation(ALICE, &harness.logged_ids()[0]));
    assert!(!harness.log_contains("secret"));
}

/// Another site sends one retraction for each end of a message's versions. The search index has no removed messages,
/// so only an equal tombstone relates them.
#[test]
fn overlapping_removals_give_all_versions_the_same_tombstone() {
    for (first, second) in [(0, 601), (601, 0)] {
        for completed_reads in 0..4 {
            let mut harness = room_with_old_secret();
            harness.handle(correction("first", "sent", "edited secret"));
            for _ in 0..150 {
                harness.send_message(ALICE, "<body>x</body>");
            }
            let ids = harness.logged_ids();
            harness.deliver(retraction(HATTER, &ids[first]));
            for _ in 0..completed_reads {
                harness.complete_next_read();
            }
            harness.skip_to(harness.now.mono + Duration::from_secs(1));
            harness.handle(retraction(HATTER, &ids[second]));
            let tombstone = |row: &warren_model::LogRow| match warren_room::payload::Payload::decode(&row.payload)? {
                warren_room::payload::Payload::Message(message) => message.retracted,
                _ => None,
            };
            let tombstones: Vec<_> = harness.log().iter().filter_map(tombstone).collect();
            assert_eq!(tombstones.len(), 2);
            assert!(tombstones[0] == tombstones[1], "entry {first} first, after {completed_reads} reads");
        }
    }
}

#[test]
fn correction_of_a_removed_message_is_refused_also_after_a_restart() {
    for by_moderator in [false, true] {
        let mut harness = room_with_old_secret();
        let id = harness.logged_ids()[0].clone();
        harness.handle(correction("first", "sent", "edited secret"));
        harness.handle(if by_moderator { moderation(ALICE, &id) } else { retraction(HATTER, &id) });
        for target in ["sent", "origin", "first"] {
            let effects = harness.handle(correction("late", target, "late secret"));
            assert!(!harness.log_contains("secret") && effects.broadcasts().next().is_none(), "{target}");
            assert!(effects.sent_to(HATTER).concat().contains("cannot be corrected"), "{target}");
            harness.restart();
            harness.complete_reads();
        }
        harness
            .send_message(ALICE, &format!("<body>another author</body><replace xmlns='{}' id='sent'/>", ns::CORRECT));
        assert!(harness.log_contains("another author"));
    }
}

#[test]
fn correction_that_arrives_during_a_removal_is_removed_even_without_a_join_history() {
    // The room reads the message's position, then the message, and then searches the later entries.
    for completed_reads in 0..3 {
        let mut harness = moderated_room();
        let history = History { max_messages: 0, max_age: None };
        harness.declare(RoomConfig { history, ..harness.room.config().clone() });
        harness.send_message(HATTER, "<body>secret</body>");
        harness.join("hare@wonderland.lit/form", "Hare");
        harness.deliver(moderation(ALICE, &harness.logged_ids()[0]));
        for _ in 0..completed_reads {
            harness.complete_next_read().unwrap();
        }
        let answer = harness.take_next_answer().unwrap();
        harness.deliver(correction("late", "1", "late secret"));
        harness.handle(answer);
        assert!(!harness.log_contains("secret"), "after {completed_reads} reads");
    }
}

#[test]
fn message_that_reuses_the_id_of_a_removed_one_can_be_corrected() {
    for is_reused_first in [false, true] {
        let mut harness = room_with_old_secret();
        let mut inputs = [
            moderation(ALICE, &harness.logged_ids()[0]),
            incoming(&format!(
                "<message type='groupchat' id='sent' from='{HATTER}' to='{ROOM}'><body>tae</body></message>"
            )),
        ];
        inputs.rotate_left(usize::from(is_reused_first));
        for input in inputs {
            harness.handle(input);
        }
        harness.restart();
        harness.complete_reads();
        harness.handle(correction("fix", "sent", "more tea"));
        assert!(harness.log_contains("more tea") && !harness.log_contains("secret"), "{is_reused_first}");
    }
}

#[test]
fn only_the_author_can_retract_an_old_message_by_a_client_id() {
    let legacy =
        format!("<apply-to xmlns='{}' id='origin'><retract xmlns='{}'/></apply-to>", ns::FASTEN, ns::RETRACT_0);
    let current = |id: &str| format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT);
    for retraction in [current("sent"), current("origin"), legacy] {
        let mut harness = room_with_old_secret();
        harness.send_message(ALICE, &retraction);
        assert!(harness.log_contains("secret"), "{retraction}");
        harness.send_message(HATTER, &retraction);
        assert!(!harness.log_contains("secret"), "{retraction}");
    }
}

#[test]
fn search_for_a_client_id_is_repeated_after_a_restart_only_if_it_was_unfinished() {
    for completed_reads in 0..5 {
        let mut harness = room_with_old_secret();
        harness.deliver(retraction(HATTER, "origin"));
        for _ in 0..completed_reads {
            harness.complete_next_read().unwrap();
        }
        assert!(harness.log_contains("secret"), "the retraction must still be pending");
        harness.restart();
        harness.complete_reads();
        assert!(!harness.log_contains("secret"), "after {completed_reads} reads");
        assert!(harness.record_keys().iter().all(|key| &**key != "retraction-scan"));
    }
}

#[test]
fn retractions_of_unknown_ids_share_their_reads_and_do_not_displace_a_valid_one() {
    let mut harness = room_with_old_secret();
    for n in 0..250 {
        harness.deliver(retraction(ALICE, &format!("unknown-{n}")));
    }
    harness.deliver(retraction(HATTER, "origin"));
    let reads = std::iter::from_fn(|| harness.complete_next_read()).take(400).count();
    assert!(reads < 400 && !harness.log_contains("secret"), "{reads} reads");
}

#[test]
fn remote_moderation_follows_the_policy() {
    for (moderation, stored, shown) in [
        (RemoteModeration::Honour, false, false),
        (RemoteModeration::Hide, true, false),
        (RemoteModeration::Ignore, true, true),
    ] {
        let mut harness = room_with(RemotePolicy { moderation, ..RemotePolicy::default() }, RoomConfig::default());
        harness.join(ALICE, "Alice");
        harness.stanza(&format!(
            "<presence from='elsinore@talk.denmark.lit/Hamlet' to='{ROOM}/Hamlet'><x xmlns='{}'/>\
             <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/a'/></presence>",
            ns::MUC
        ));
        harness.send_message(ALICE, "<body>secret</body>");
        let id = harness.logged_ids().pop().unwrap();
        harness.stanza(&format!(
            "<message type='groupchat' from='elsinore@talk.denmark.lit' to='{ROOM}'><retract xmlns='{}' id='{id}'>\
             <moderated xmlns='{}' by='elsinore@talk.denmark.lit/Hamlet'/></retract>\
             <fmuc xmlns='http://isode.com/protocol/fmuc' from='elsinore@talk.denmark.lit'/></message>",
            ns::RETRACT,
            ns::MODERATE
        ));
        assert_eq!(harness.log_contains("secret"), stored, "{moderation:?}");
        let archive = harness.handle(query(HATTER, "q", "")).sent_to(HATTER).concat();
        assert_eq!((archive.contains("secret"), archive.contains("retracted")), (shown, !shown), "{moderation:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each step is a sender, the index of an earlier message, and an action: send (0), retract (1) or moderate (2).
    #[test]
    fn removed_content_is_absent_from_the_log(steps in prop::collection::vec((any::<bool>(), 0_usize..12, 0..3), 1..40)) {
        let mut harness = moderated_room();
        let mut messages: Vec<(&str, String, bool)> = Vec::new();
        for (alice, at, action) in steps {
            let sender = if alice { ALICE } else { HATTER };
            let text = format!("word-{}-", messages.len());
            let Some((author, id, removed)) = messages.get_mut(at).filter(|_| action > 0) else {
                harness.send_message(sender, &format!("<body>{text}</body>"));
                messages.push((sender, harness.logged_ids().pop().unwrap(), false));
                continue;
            };
            if action == 1 {
                let id = id.clone();
                *removed |= *author == sender;
                harness.handle(retraction(sender, &id));
            } else {
                let id = id.clone();
                *removed |= alice;
                harness.handle(moderation(sender, &id));
            }
        }
        for (n, (_, id, removed)) in messages.iter().enumerate() {
            prop_assert_eq!(harness.log_contains(&format!("word-{n}-")), !removed);
            prop_assert!(harness.logged_ids().contains(id), "a removed message must keep its id in the log");
        }
    }
}

/// A room in which Hamlet, a moderator of a peer with the default policy, is present.
fn room_with_remote_moderator() -> RoomHarness {
    let mut harness = room_with(RemotePolicy::default(), RoomConfig::default());
    harness.join(ALICE, "Alice");
    harness.stanza(&format!(
        "<presence from='elsinore@talk.denmark.lit/Hamlet' to='{ROOM}/Hamlet'><x xmlns='{}'/>\
         <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/a'/></presence>",
        ns::MUC
    ));
    harness
}

fn moderate_remotely(harness: &mut RoomHarness, id: &str) {
    harness.stanza(&format!(
        "<message type='groupchat' from='elsinore@talk.denmark.lit' to='{ROOM}'><retract xmlns='{}' id='{id}'>\
         <moderated xmlns='{}' by='elsinore@talk.denmark.lit/Hamlet'/></retract>\
         <fmuc xmlns='http://isode.com/protocol/fmuc' from='elsinore@talk.denmark.lit'/></message>",
        ns::RETRACT,
        ns::MODERATE
    ));
}

/// Lets days pass, with one tick on each.
fn pass_days(harness: &mut RoomHarness, days: std::ops::RangeInclusive<u32>) {
    for day in days {
        harness.skip_to(crate::harness::NOW.mono + Duration::from_hours(24) * day);
        harness.handle(Input::Tick);
    }
}

#[test]
fn each_hidden_text_is_deleted_after_its_own_week() {
    let mut harness = room_with_remote_moderator();
    let mut ids = Vec::new();
    for text in ["first secret", "second secret", "third secret"] {
        harness.send_message(ALICE, &format!("<body>{text}</body>"));
        ids.extend(harness.logged_ids().pop());
        for n in 0..150 {
            harness.send_message(ALICE, &format!("<body>harmless {n}</body>"));
        }
    }
    moderate_remotely(&mut harness, &ids[0]);
    moderate_remotely(&mut harness, &ids[2]);
    harness.skip_to(crate::harness::NOW.mono + Duration::from_hours(3 * 24));
    moderate_remotely(&mut harness, &ids[1]);
    assert!(harness.record_keys().contains(&warren_model::RecordRow::AWAKE.into()), "a restart must load the room");
    harness.restart();
    let stored = |harness: &RoomHarness| ["first s", "second s", "third s"].map(|text| harness.log_contains(text));
    pass_days(&mut harness, 4..=5);
    assert_eq!(stored(&harness), [true; 3]);
    pass_days(&mut harness, 6..=7);
    assert_eq!(stored(&harness), [false, true, false]);
    pass_days(&mut harness, 8..=10);
    assert_eq!(stored(&harness), [false; 3]);
    assert!(harness.log_contains("harmless 0") && !harness.record_keys().contains(&"hidden-texts".into()));
}

#[test]
fn text_that_an_earlier_release_has_hidden_is_deleted_within_a_week_of_the_upgrade() {
    use warren_room::payload::Payload;

    let mut harness = room_with_remote_moderator();
    harness.send_message(ALICE, "<body>secret</body>");
    let mut row = harness.log().pop().unwrap();
    let Some(Payload::Message(mut message)) = Payload::decode(&row.payload) else { panic!("{row:?}") };
    message.retracted = Some(format!("<retracted xmlns='{}'/>", ns::RETRACT).into_bytes().into());
    row.payload = Payload::Message(message).encode();
    let migrated = warren_model::RecordRow { key: "hidden-texts".into(), body: Vec::new() };
    harness.commit(vec![warren_model::Row::UpsertLog(row), warren_model::Row::Record(migrated)]);
    for (days, is_stored) in [(1..=5, true), (6..=7, false)] {
        harness.restart();
        pass_days(&mut harness, days);
        assert_eq!(harness.log_contains("secret"), is_stored);
    }
}
