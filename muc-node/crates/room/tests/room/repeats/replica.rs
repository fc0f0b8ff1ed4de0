//! Repeats in a replica room, where the original may still wait for the primary.

use warren_model::{LogKind, OutagePolicy, Uplink};

use super::*;
use crate::harness::{Sites, federated, peer};

const PRIMARY: usize = 0;
const REPLICA: usize = 1;
const PRIMARY_ROOM: &str = "hall@primary.lit";

fn primary_and_replica() -> Sites {
    let uplink = Uplink { replica: Some(OutagePolicy::Refuse), ..Uplink::to(PRIMARY_ROOM.parse().unwrap()) };
    let mut sites = Sites::default();
    sites.add(PRIMARY_ROOM, RoomConfig::default(), site("primary.lit", [peer("rooms.lit", &["mad.lit"])]));
    sites.add(ROOM, federated(Some(uplink)), site("rooms.lit", [peer("primary.lit", &["wonderland.lit"])]));
    for session in [HATTER, HATTER_AGAIN] {
        sites.act(REPLICA, |room| room.join(session, "Hatter"));
    }
    sites
}

fn assert_each_logged_one_message(sites: &Sites) {
    for room in &sites.rooms {
        let log = room.log();
        let messages = log.iter().filter(|row| row.kind == LogKind::Message && !row.nick.is_empty());
        assert_eq!(messages.count(), 1, "{}", room.room.jid());
    }
}

#[test]
fn repeat_is_dropped_before_and_after_the_primary_reflects_the_original() {
    let mut sites = primary_and_replica();
    let original = sites.rooms[REPLICA].send_message(HATTER, &line(1));
    let repeat = sites.rooms[REPLICA].send_message(HATTER_AGAIN, &line(1));
    assert_eq!(sites.act(REPLICA, |_| original.followed_by(repeat)).broadcasts().count(), 1);
    let repeat = sites.rooms[REPLICA].send_message(HATTER_AGAIN, &line(1));
    assert!(repeat.sent_to_peers().is_empty() && only_answer(&repeat).contains("line 1."));
    assert_each_logged_one_message(&sites);
}

#[test]
fn repeat_that_arrives_before_a_restarted_replica_has_read_the_original_is_dropped() {
    let mut sites = primary_and_replica();
    sites.rooms[REPLICA].send_message(HATTER, &line(1));
    sites.rooms[REPLICA].restart();
    assert!(sites.rooms[REPLICA].pending_read_count() > 0);
    sites.act(REPLICA, |room| room.send_message(HATTER_AGAIN, &line(1)));
    sites.wait(120);
    assert_each_logged_one_message(&sites);
    // The reflected copy has delay elements, which the original lacked.
    only_answer(&sites.rooms[REPLICA].send_message(HATTER_AGAIN, &line(1)));
}

#[test]
fn repeating_session_receives_the_error_for_the_original() {
    let mut sites = primary_and_replica();
    sites.rooms[REPLICA].send_message(HATTER, &line(1));
    sites.rooms[REPLICA].send_message(HATTER_AGAIN, &line(1));
    sites.rooms[REPLICA].restart();
    sites.rooms[REPLICA].complete_reads();
    let effects = sites.rooms[REPLICA].advance(Duration::from_mins(1));
    let errors = effects.unicasts().filter(|(_, text)| text.contains("has not confirmed this message"));
    assert_eq!(errors.map(|(to, _)| to.as_str()).collect::<Vec<_>>(), [HATTER_AGAIN]);
}

#[test]
fn retry_after_a_timeout_keeps_the_stanza_id_of_the_original() {
    let mut sites = primary_and_replica();
    let lost = sites.rooms[REPLICA].send_message(HATTER, &line(1)).log_rows().remove(0);
    assert!(
        sites.rooms[REPLICA].advance(Duration::from_secs(31)).sent_to(HATTER).concat().contains("has not confirmed")
    );
    sites.rooms[PRIMARY].now = sites.rooms[REPLICA].now;
    sites.wait(120);
    sites.act(REPLICA, |room| room.send_message(HATTER, &line(1)));
    assert_each_logged_one_message(&sites);
    assert!(sites.rooms[PRIMARY].logged_ids().contains(&lost.id.unwrap().into()));
}
