//! Tests of gaps: messages that retention deleted before a federated room had received them.

use std::sync::Arc;
use std::time::Duration;

use warren_model::{History, LogKind, Retention, RoomConfig, Seq};
use warren_room::{Effect, GapCause, GapDirection, Input, PeeringEvent};

use crate::harness::{Effects, RoomHarness, incoming, peer, site};

const ROOM: &str = "balcony@rooms.lit";
const ELSINORE: &str = "elsinore@talk.denmark.lit";
const SECOND: Duration = Duration::from_secs(1);

fn control(children: &str) -> String {
    let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc'>{children}</fmuc>");
    format!("<presence from='{ELSINORE}' to='{ROOM}'>{fmuc}</presence>")
}

fn join(h: Option<&str>) -> String {
    let h = h.map_or_default(|h| format!(" h='{h}'"));
    let fmuc = format!(
        "<fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/a'><peering xmlns='urn:warren:fmuc:0'/>\
         <s xmlns='urn:warren:fmuc:0' session='00000000000000000000000000000001'{h}/></fmuc>"
    );
    format!(
        "<presence from='{ELSINORE}/Hamlet' to='{ROOM}'>{fmuc}<x xmlns='http://jabber.org/protocol/muc'/></presence>"
    )
}

fn last_sequence_id(effects: &Effects) -> String {
    sequence_id(&effects.sent_to_peers().pop().unwrap())
}

fn sequence_id(stanza: &str) -> String {
    let session = stanza.split("<presence-session").nth(1).unwrap();
    session.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).unwrap().to_owned()
}

/// A room whose peer has missed a join and then `count` messages, one each second. Returns the peer's position, and the
/// position of each message.
fn room_with_backlog(count: usize) -> (RoomHarness, String, Vec<Seq>) {
    configured_room_with_backlog(RoomConfig::default(), count)
}

fn configured_room_with_backlog(config: RoomConfig, count: usize) -> (RoomHarness, String, Vec<Seq>) {
    let site = site("rooms.lit", [peer("talk.denmark.lit", &["denmark.lit"])]);
    let mut harness = RoomHarness::new(ROOM, config, site);
    let position = last_sequence_id(&harness.stanza(&join(None)));
    harness.join("romeo@montague.lit/a", "Romeo");
    let send = |_| {
        harness.skip_to(harness.now.mono + SECOND);
        harness.send_message("romeo@montague.lit/a", "<body>soft</body>").log_rows()[0].seq
    };
    let messages = (0..count).map(send).collect();
    (harness, position, messages)
}

fn reported(effects: &Effects) -> Vec<(GapDirection, u64)> {
    let gap = |effect: &Effect| match effect {
        Effect::Peering(_, PeeringEvent::Gap(direction, gap)) => Some((*direction, gap.messages)),
        _ => None,
    };
    effects.iter().filter_map(gap).collect()
}

fn count_sent(effects: &Effects, text: &str) -> usize {
    effects.sent_to_peers().iter().filter(|stanza| stanza.contains(text)).count()
}

#[test]
fn deleted_messages_are_reported_once_with_their_number_and_period() {
    let (mut harness, position, messages) = room_with_backlog(5);
    harness.trim_log(messages[2]);
    harness.restart();
    let effects = harness.stanza(&join(Some(&position)));
    let sent = effects.sent_to_peers();
    let report = sent.iter().position(|stanza| stanza.contains("type='truncated'")).unwrap();
    assert!(sent[report].contains("messages='3'") && sent[report + 1].contains("<body>"), "{sent:?}");
    assert_eq!((count_sent(&effects, "<body>"), reported(&effects)), (2, vec![(GapDirection::Outbound, 3)]));
    assert!(
        harness.log_contains("3 messages, sent between 22:13:21 and 22:13:23 UTC, will not reach talk.denmark.lit")
    );

    harness.skip_to(harness.now.mono + Duration::from_mins(2));
    let again = harness.stanza(&join(Some(&position)));
    assert_eq!((count_sent(&again, "messages='3'"), reported(&again)), (1, vec![]), "only the peer is told again");
}

#[test]
fn gap_names_the_limit_that_caused_it() {
    let retention = Retention { max_age: Some(Duration::from_hours(1)), ..Retention::default() };
    for (wait_secs, has_left, expected) in [
        (0, false, GapCause::Backlog),
        (0, true, GapCause::ArchiveSize),
        (3598, false, GapCause::Retention),
        (3600, false, GapCause::ArchiveAge),
    ] {
        let (mut harness, position, messages) =
            configured_room_with_backlog(RoomConfig { retention, ..RoomConfig::default() }, 5);
        if has_left {
            harness.stanza(&control("<gone xmlns='urn:warren:fmuc:0'/>"));
        }
        harness.skip_to(harness.now.mono + Duration::from_secs(wait_secs));
        harness.trim_log(messages[4]);
        let effects = harness.stanza(&join(Some(&position)));
        let cause = effects.iter().find_map(|effect| match effect {
            Effect::Peering(_, PeeringEvent::Gap(_, gap)) => Some(gap.cause),
            _ => None,
        });
        assert_eq!(cause, Some(expected));
    }
}

#[test]
fn site_that_claims_to_be_behind_gets_only_what_it_could_have_received() {
    let history = |max_messages| History { max_messages, max_age: None };
    let permitted = || site("rooms.lit", [peer("talk.denmark.lit", &["denmark.lit"])]);
    for (max_messages, archive_disabled, expected) in
        [(2, false, [5, 0, 5]), (2, true, [0, 0, 2]), (0, false, [0, 0, 0])]
    {
        let config = RoomConfig { history: history(max_messages), archive_disabled, ..RoomConfig::default() };
        let mut harness = RoomHarness::new(ROOM, config, permitted());
        harness.join("romeo@montague.lit/a", "Romeo");
        for (site, text) in [(permitted(), "early"), (site("rooms.lit", []), "private"), (permitted(), "soft")] {
            harness.handle(Input::Site(Arc::new(site)));
            for _ in 0..5 {
                harness.send_message("romeo@montague.lit/a", &format!("<body>{text}</body>"));
            }
        }
        harness.restart();
        let effects = harness.stanza(&join(None).replace(" session=", " behind='1000000' session="));
        assert_eq!(["early", "private", "soft"].map(|text| count_sent(&effects, &format!("<body>{text}"))), expected);
        assert_eq!(count_sent(&effects, "complete='false'"), usize::from(expected[0] == 0));
    }
}

#[test]
fn deleted_entries_other_than_owed_messages_are_no_gap() {
    let (mut harness, position, messages) = room_with_backlog(5);
    harness.trim_log(Seq(messages[0].0 - 1));
    let effects = harness.stanza(&join(Some(&position)));
    assert_eq!((count_sent(&effects, "truncated"), count_sent(&effects, "<body>"), reported(&effects)), (0, 5, vec![]));
}

#[test]
fn deletion_of_the_whole_backlog_is_a_gap() {
    let (mut harness, position, messages) = room_with_backlog(5);
    harness.trim_log(messages[4]);
    assert_eq!(reported(&harness.stanza(&join(Some(&position)))), [(GapDirection::Outbound, 5)]);
}

#[test]
fn deletion_during_a_catch_up_is_a_gap() {
    let (mut harness, position, messages) = room_with_backlog(700);
    let first_pages = harness.stanza(&join(Some(&position)));
    let sent = count_sent(&first_pages, "<body>");
    assert!(sent < 600, "the catch-up must wait for an acknowledgement");
    harness.trim_log(messages[599]);
    let rest =
        harness.stanza(&control(&format!("<s xmlns='urn:warren:fmuc:0' h='{}'/>", last_sequence_id(&first_pages))));
    assert_eq!(
        (reported(&rest), count_sent(&rest, "<body>")),
        (vec![(GapDirection::Outbound, 600 - sent as u64)], 100)
    );
}

#[test]
fn standalone_acknowledgement_releases_the_messages_in_the_store() {
    let (mut harness, ..) = room_with_backlog(0);
    let message = harness.send_message("romeo@montague.lit/a", "<body>soft</body>");
    let ack = control(&format!("<s xmlns='urn:warren:fmuc:0' h='{}'/>", last_sequence_id(&message)));
    harness.stanza(&ack);
    let (reloaded, _) = harness.load();
    assert_eq!(reloaded.peering_health().map(|peering| peering.backlog).sum::<u64>(), 0);
}

#[test]
fn gaps_of_a_peer_are_archived_at_most_once_a_minute_and_none_is_lost() {
    let (mut harness, ..) = room_with_backlog(0);
    let mut report = |gap: &str| {
        let truncated = "<presence-session xmlns='urn:xmpp:presence-session:0' type='truncated'/>";
        reported(&harness.handle(incoming(&control(&format!("{truncated}{gap}")))))
    };
    let gap = |messages: u32, minute: u32| {
        let period = format!("first='2023-11-14T20:0{minute}:00Z' last='2023-11-14T20:0{minute}:30Z'");
        format!("<gap xmlns='urn:warren:fmuc:0' messages='{messages}' {period}/>")
    };
    // The size of a gap may be unknown.
    assert_eq!(report(""), [(GapDirection::Inbound, 0)]);
    for gap in [gap(20, 1), gap(20, 1), gap(25, 1), gap(7, 2)] {
        assert_eq!(report(&gap), []);
    }
    assert_eq!(reported(&harness.advance(Duration::from_mins(1))), [(GapDirection::Inbound, 32)]);
    assert!(harness.log_contains("Some messages from talk.denmark.lit will not arrive here"));
    assert!(harness.log_contains("32 messages from talk.denmark.lit, sent between 20:01:00 and 20:02:30 UTC,"));
    let is_gap = |payload: &[u8]| payload.windows(10).any(|part| part == b"type='gap'");
    assert_eq!(harness.log().iter().filter(|row| row.kind == LogKind::Message && is_gap(&row.payload)).count(), 2);
}

/// Delivers the peer's report of a gap between two times of 2023-11-14, the day on which the tests run.
fn report_gap(harness: &mut RoomHarness, messages: u32, first: &str, last: &str) -> Vec<(GapDirection, u64)> {
    reported(&harness.stanza(&control(&format!(
        "<presence-session xmlns='urn:xmpp:presence-session:0' type='truncated'/><gap xmlns='urn:warren:fmuc:0' \
         messages='{messages}' first='2023-11-14T{first}:00Z' last='2023-11-14T{last}:00Z'/>"
    ))))
}

/// A room that has posted the notice for one gap, and delays the notice for a second gap of 7 messages.
fn room_with_pending_gap() -> RoomHarness {
    let (mut harness, ..) = room_with_backlog(0);
    assert_eq!(report_gap(&mut harness, 20, "20:00", "20:01"), [(GapDirection::Inbound, 20)]);
    assert_eq!(report_gap(&mut harness, 7, "20:02", "20:03"), []);
    harness
}

#[test]
fn pending_gap_is_reported_once_after_a_restart() {
    let mut harness = room_with_pending_gap();
    for expected in [vec![(GapDirection::Inbound, 7)], vec![]] {
        harness.restart();
        assert_eq!(reported(&harness.advance(Duration::from_mins(1))), expected);
    }
    assert!(harness.log_contains("7 messages from talk.denmark.lit"));
}

#[test]
fn pending_gap_is_reported_when_the_peering_closes() {
    let mut harness = room_with_pending_gap();
    let effects = harness.handle(Input::Site(Arc::new(site("rooms.lit", []))));
    assert_eq!(reported(&effects), [(GapDirection::Inbound, 7)]);
    assert!(harness.log_contains("7 messages from talk.denmark.lit"));
}

#[test]
fn report_that_spans_earlier_gaps_counts_only_the_new_messages() {
    let mut harness = room_with_pending_gap();
    assert_eq!(report_gap(&mut harness, 30, "20:00", "20:04"), []);
    assert_eq!(reported(&harness.advance(Duration::from_mins(1))), [(GapDirection::Inbound, 10)]);
}

#[test]
fn gap_is_not_counted_again_after_a_restart() {
    let (mut harness, position, messages) = room_with_backlog(5);
    harness.trim_log(messages[2]);
    for expected in [vec![(GapDirection::Outbound, 3)], vec![]] {
        harness.restart();
        let effects = harness.stanza(&join(Some(&position)));
        assert_eq!((count_sent(&effects, "messages='3'"), reported(&effects)), (1, expected));
    }
}

#[test]
fn second_deletion_before_an_acknowledgement_counts_only_messages() {
    let (mut harness, position, _) = room_with_backlog(0);
    let send = |_| {
        harness.skip_to(harness.now.mono + SECOND);
        harness.join("tybalt@capulet.lit/a", "Tybalt");
        harness.leave("tybalt@capulet.lit/a", "Tybalt");
        harness.send_message("romeo@montague.lit/a", "<body>soft</body>").log_rows()[0].seq
    };
    let messages: Vec<_> = (0..1100).map(send).collect();
    harness.trim_log(messages[199]);
    let first_pages = harness.stanza(&join(Some(&position)));
    assert_eq!(reported(&first_pages), [(GapDirection::Outbound, 200)]);
    let sent = count_sent(&first_pages, "<body>");
    assert!(sent < 800, "the catch-up must wait for an acknowledgement");
    harness.trim_log(messages[999]);
    let rest =
        harness.stanza(&control(&format!("<s xmlns='urn:warren:fmuc:0' h='{}'/>", last_sequence_id(&first_pages))));
    assert_eq!(count_sent(&rest, &format!("messages='{}'", 800 - sent)), 1);
}

#[test]
fn implausible_figures_of_a_peer_are_omitted() {
    let (mut harness, ..) = room_with_backlog(0);
    assert_eq!(report_gap(&mut harness, 5, "20:00", "23:59"), [(GapDirection::Inbound, 5)]);
    assert!(harness.log_contains("5 messages from talk.denmark.lit will not arrive here"));
    assert!(harness.log_contains("<fact type='missing' sites='talk.denmark.lit' messages='5'/><fact type='expired'/>"));

    let (mut harness, ..) = room_with_backlog(0);
    assert_eq!(report_gap(&mut harness, u32::MAX, "20:00", "20:01"), [(GapDirection::Inbound, 0)]);
    assert!(harness.log_contains("Some messages from talk.denmark.lit, sent between 20:00:00 and 20:01:00 UTC,"));
}

/// Logs `count` messages, each followed by entries that are not owed to the peer. Returns the position of each message,
/// and the id of the last stanza that the peer was sent after it.
fn messages_between_joins(harness: &mut RoomHarness, count: usize) -> Vec<(Seq, String)> {
    let send = |_| {
        let message = harness.send_message("romeo@montague.lit/a", "<body>soft</body>").log_rows()[0].seq;
        harness.join("tybalt@capulet.lit/a", "Tybalt");
        (message, last_sequence_id(&harness.leave("tybalt@capulet.lit/a", "Tybalt")))
    };
    (0..count).map(send).collect()
}

#[test]
fn gap_is_exact_if_the_peer_has_deleted_entries_that_it_never_acknowledged() {
    for (is_outage_detected, restarts_before, restarts_after) in
        [(false, false, false), (true, false, false), (true, false, true), (false, true, false), (false, true, true)]
    {
        let (mut harness, ..) = room_with_backlog(0);
        let sent = messages_between_joins(&mut harness, 10);
        if is_outage_detected {
            harness.advance(Duration::from_secs(30));
        }
        if restarts_before {
            harness.restart();
        }
        harness.trim_log(sent[8].0);
        if restarts_after {
            harness.restart();
        }
        // The peer has received three of the nine deleted messages.
        let effects = harness.stanza(&join(Some(&sent[2].1)));
        assert_eq!(
            (reported(&effects), count_sent(&effects, "messages='6'")),
            (vec![(GapDirection::Outbound, 6)], 1),
            "{is_outage_detected} {restarts_before} {restarts_after}"
        );
    }
}

#[test]
fn gap_is_exact_if_the_end_of_a_catch_up_was_lost() {
    let (mut harness, position, _) = room_with_backlog(0);
    harness.restart();
    let send = |_| {
        harness.join("tybalt@capulet.lit/a", "Tybalt");
        harness.leave("tybalt@capulet.lit/a", "Tybalt");
        harness.send_message("romeo@montague.lit/a", "<body>soft</body>").log_rows()[0].seq
    };
    let messages: Vec<_> = (0..10).map(send).collect();
    let catch_up = harness.stanza(&join(Some(&position))).sent_to_peers();
    let third = catch_up.iter().filter(|stanza| stanza.contains("<body>soft")).nth(2).unwrap();
    harness.trim_log(messages[8]);
    assert_eq!(reported(&harness.stanza(&join(Some(&sequence_id(third))))), [(GapDirection::Outbound, 6)]);
}
