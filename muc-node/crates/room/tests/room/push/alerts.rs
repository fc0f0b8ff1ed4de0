//! An alert pages when it begins to fire, until it is acknowledged or resolved.

use serde_json::{Value, json};
use warren_model::Uplink;

use super::paging::alerts as pages;
use super::urgent::{acknowledge, has_record};
use super::*;
use crate::harness::{Link, Sites, federated};

const ROOM_PAGE: &str = "!alice bob lisa mia";

/// The key, the state and the text of an alert. The key 0 stands for none.
type Alert<'a> = (u64, &'a str, &'a str);

const DOWN: Alert = (1, "Urgent", "db1 is down");
const UP: Alert = (1, "Resolved", "db1 is down");

/// Posts a notification in the form in which another node passes it on. Each alert has a line below the heading.
fn notify(room: &mut RoomHarness, webhook: &str, alerts: &[Alert]) -> Effects {
    let text = alerts.iter().fold("[ALERTS]".to_owned(), |text, (.., line)| format!("{text}\n- {line}"));
    let describe = |(line, (key, state, _)): (usize, &Alert)| json!({"key": (*key > 0).then_some(key), "state": state, "line": line});
    let post = json!({
        "webhook": webhook,
        "domain": if room.room.jid().as_str() == ROOM { "hq.lit" } else { "ship.lit" },
        "id": format!("post-{}", room.room.head().0),
        "text": text,
        "urgent": alerts.iter().any(|(_, state, _)| *state == "Urgent"),
        "alerts": (1..).zip(alerts).map(describe).collect::<Value>(),
    });
    room.command(&RoomCommand::Post(serde_json::from_value(post).unwrap())).unwrap().1
}

fn acknowledge_newest(room: &mut RoomHarness, user: &str) -> Effects {
    let id = room.logged_ids().pop().unwrap();
    acknowledge(room, user, &id)
}

fn incidents(room: &RoomHarness) -> usize {
    room.record_keys().iter().filter(|key| key.starts_with("incident ")).count()
}

#[test]
fn pages_stop_when_the_last_urgent_alert_of_a_post_resolves() {
    let mut room = room_with(config());
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN, (2, "Urgent", "db2"), (3, "Ordinary", "slow")])), ROOM_PAGE);
    assert_eq!(pages(&notify(&mut room, "siren", &[(2, "Urgent", "db2"), UP])), "");
    assert_eq!(pages(&room.advance(MINUTE)), ROOM_PAGE);
    assert_eq!(pages(&notify(&mut room, "siren", &[(3, "Ordinary", "slow"), (2, "Resolved", "db2")])), "");
    assert_eq!(pages(&room.advance(4 * MINUTE)), "");
    assert!(!has_record(&room) && incidents(&room) == 0);
}

#[test]
fn acknowledged_alert_never_pages_again_but_a_new_one_in_its_group_does() {
    let mut room = room_with(config());
    notify(&mut room, "siren", &[DOWN, (2, "Ordinary", "slow")]);
    acknowledge_newest(&mut room, BOB);
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN, (2, "Resolved", "slow")])), "");
    assert_eq!(pages(&room.advance(DAY)), "");
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN])), "");
    assert_eq!(pages(&notify(&mut room, "siren", &[(3, "Urgent", "db3"), DOWN])), ROOM_PAGE);
    notify(&mut room, "siren", &[DOWN, (3, "Resolved", "db3")]);
    assert_eq!(pages(&room.advance(MINUTE)), "");
}

#[test]
fn unacknowledged_alert_pages_anew_after_its_last_repeat() {
    let mut room = room_with(config());
    notify(&mut room, "siren", &[DOWN]);
    room.join("guest-1@hq.lit/r", "Guest");
    acknowledge_newest(&mut room, "guest-1@hq.lit/r");
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN])), "");
    for wait in [1, 4, 10, 45, 120] {
        assert!(pages(&room.advance(wait * MINUTE)).starts_with("!alice bob"));
    }
    assert!(pages(&notify(&mut room, "siren", &[DOWN])).starts_with("!alice bob"));
    notify(&mut room, "siren", &[UP]);
    assert!(!has_record(&room) && incidents(&room) == 0);
}

#[test]
fn any_acknowledgement_ends_the_pages_of_a_named_person() {
    let mut room = room_with(config());
    assert_eq!(pages(&notify(&mut room, "siren", &[(1, "Urgent", "@lisa")])), "alice bob mia; @lisa");
    acknowledge_newest(&mut room, BOB);
    assert_eq!(pages(&room.advance(5 * MINUTE)), "");
}

#[test]
fn page_is_narrowed_only_if_each_alert_that_pages_has_a_name() {
    let named = (2, "Urgent", "@lisa db2");
    for (alerts, expected) in [
        ([DOWN, (2, "Ordinary", "@lisa slow")], ROOM_PAGE),
        ([DOWN, (2, "Resolved", "é @lisa")], ROOM_PAGE),
        ([DOWN, named], ROOM_PAGE),
        ([named, (3, "Ordinary", "@mia slow")], "alice bob mia; @lisa"),
    ] {
        assert_eq!(pages(&notify(&mut room_with(config()), "siren", &alerts)), expected, "{alerts:?}");
    }
    let mut room = room_with(config());
    notify(&mut room, "siren", &[named]);
    let effects = notify(&mut room, "siren", &[(1, "Urgent", "ask ops@hq.lit"), named]);
    assert_eq!(pushed(&effects), "alice bob lisa mia: [ALERTS]\n- ask ops@hq.lit\n- lisa db2");
}

#[test]
fn webhook_mentions_only_with_an_at_sign() {
    let mut room = room_with(config());
    assert_eq!(pushed(&post(&mut room, "ci", "Bob pushed to main", false)), "");
    assert_eq!(pushed(&post(&mut room, "ci", "@Bob Alice pushed", false)), "bob: @Bob Alice pushed");
    assert_eq!(pushed(&write(&mut room, ALICE, "Bob pushed", "")), "bob: Bob pushed");
}

#[test]
fn only_its_webhook_resolves_or_suppresses_an_alert() {
    let mut room = room_with(config());
    notify(&mut room, "ci", &[DOWN]);
    acknowledge_newest(&mut room, BOB);
    let forged = format!("<resolved xmlns='urn:warren:alerts:0' id='post-{}'/>", room.room.head().0);
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN])), ROOM_PAGE);
    notify(&mut room, "ci", &[UP]);
    write(&mut room, BOB, "fixed", &forged);
    join_remotely(&mut room, SAM);
    arrive_late(&mut room, "webhook#siren@ship.lit/webhook", "fixed elsewhere", &forged);
    assert!(room.log_contains("fixed elsewhere"));
    assert_eq!(pages(&room.advance(MINUTE)), ROOM_PAGE);
    notify(&mut room, "siren", &[UP]);
    assert_eq!(pages(&room.advance(4 * MINUTE)), "");
}

#[test]
fn alert_without_a_key_or_above_the_rate_limit_pages_with_its_next_notification() {
    let mut room = room_with(config());
    for _ in 0..5 {
        assert_eq!(pages(&notify(&mut room, "siren", &[(0, "Urgent", "unknown")])), ROOM_PAGE);
        acknowledge_newest(&mut room, BOB);
    }
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN])), "");
    room.advance(MINUTE);
    assert_eq!(pages(&notify(&mut room, "siren", &[DOWN, (0, "Urgent", "unknown")])), ROOM_PAGE);
    notify(&mut room, "siren", &[UP]);
    assert_eq!(pages(&room.advance(MINUTE)), ROOM_PAGE);
}

#[test]
fn acknowledgement_and_resolution_apply_across_restarts() {
    let mut room = room_with(config());
    notify(&mut room, "siren", &[DOWN]);
    room.restart();
    acknowledge_newest(&mut room, BOB);
    room.advance(DAY);
    notify(&mut room, "siren", &[(2, "Urgent", "db2"), DOWN]);
    room.restart();
    notify(&mut room, "siren", &[DOWN, (2, "Resolved", "db2")]);
    room.restart();
    assert_eq!(pages(&room.advance(MINUTE)), "");
    assert_eq!(incidents(&room), 1);
}

#[test]
fn flood_of_alerts_is_bounded_and_evicts_no_other_webhook() {
    let mut room = room_with(config());
    notify(&mut room, "ci", &[DOWN]);
    acknowledge_newest(&mut room, BOB);
    for key in 1..140 {
        room.skip_to(room.now.mono + MINUTE);
        notify(&mut room, "siren", &[(key, "Urgent", "flap")]);
        acknowledge_newest(&mut room, BOB);
    }
    assert_eq!(incidents(&room), 1 + 128);
    assert_eq!(pages(&notify(&mut room, "ci", &[DOWN])), "");
}

#[test]
fn resolved_alert_leaves_the_inbox() {
    let mut room = room_with(config());
    let request = format!("<unread xmlns='{}'><inbox/></unread>", ns::WARREN_UNREAD);
    let has_urgent = |room: &mut RoomHarness| room.send_iq(BOB, "get", &request).sent()[0].contains("urgent='true'");
    notify(&mut room, "siren", &[DOWN]);
    assert!(has_urgent(&mut room));
    notify(&mut room, "siren", &[UP]);
    assert!(!has_urgent(&mut room));
}

/// The first site has the webhooks and Sam. The second has Bob, and only that site has push.
fn two_sites() -> Sites {
    let mut sites = Sites::default();
    let upstream = RoomConfig { clients: config().clients, ..federated(None) };
    sites.add(PEER, upstream, site("rooms.ship.lit", [peer("rooms.lit", &["hq.lit"])]));
    sites.add(ROOM, federated(Some(Uplink::to(PEER.parse().unwrap()))), push_site());
    sites.act(0, |room| room.join(SAM, "Sam"));
    sites.act(1, |room| room.join(BOB, "Bob"));
    sites
}

#[test]
fn acknowledgement_on_another_site_silences_the_repeated_notification() {
    let mut sites = two_sites();
    sites.act(0, |room| notify(room, "siren", &[DOWN]));
    assert_eq!(pages(&sites.rooms[1].advance(MINUTE)), "!bob");
    sites.act(1, |room| acknowledge_newest(room, BOB));
    sites.act(0, |room| notify(room, "siren", &[DOWN]));
    assert_eq!(pages(&sites.rooms[1].advance(MINUTE)), "");
}

#[test]
fn resolution_overtakes_a_backlog() {
    let mut sites = two_sites();
    sites.links[0] = Link::Congested;
    for n in 0..20 {
        sites.act(0, |room| write(room, SAM, &format!("backlog {n}"), ""));
    }
    sites.act(0, |room| notify(room, "siren", &[DOWN]));
    sites.wait(2);
    assert!(has_record(&sites.rooms[1]));
    sites.act(0, |room| notify(room, "siren", &[UP]));
    sites.wait(2);
    assert!(!has_record(&sites.rooms[1]) && !sites.rooms[1].log_contains("backlog"));
}
