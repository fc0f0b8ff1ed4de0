//! The recovery of a room's messages from its peers.

mod audit;
pub mod fleet;
mod long_archive;

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use fleet::{Fleet, HUB, SHIP, TUG, account, address, between, client, service, site_of, texts};
use warren_model::Vouch;
use warren_model::recovery::RoomProgress;
use warren_xmpp::ns;

#[test]
fn rebuilt_ship_gets_every_message_in_order_with_one_notice() {
    let mut fleet = Fleet::new();
    fleet.send(SHIP, "s", "<subject>Fog</subject>");
    fleet.chat(&[HUB, SHIP, TUG], 40);
    fleet.rebuild(SHIP);
    fleet.chat(&[HUB, SHIP], 2);
    fleet.sites.to_users[SHIP].clear();
    fleet.recover(SHIP, HUB);

    let shown = fleet.sites.shown(SHIP);
    assert_eq!((texts(&shown).len(), shown.matches("<body>Recovered").count()), (0, 1), "{shown}");
    assert_eq!(fleet.identities(SHIP), fleet.identities(HUB));
    for at in [HUB, SHIP, TUG] {
        assert_eq!(fleet.archive(at), fleet.said);
    }
    let history = fleet.join_history(SHIP);
    assert_eq!(texts(&history), fleet.said[40..]);
    assert!(history.contains("<subject>Fog"), "{history}");
    let unread =
        fleet.sites.rooms[SHIP].send_iq(&client(SHIP), "get", "<unread xmlns='urn:warren:unread:0'/>").sent().concat();
    assert!(unread.contains("count='3'"), "{unread}");
}

#[test]
fn long_archive_survives_losses_and_restarts_and_ends_with_the_newest_messages() {
    static PIECES: AtomicUsize = AtomicUsize::new(0);
    let mut fleet = Fleet::with(|_, site| site.peers.values_mut().for_each(|peer| peer.slow = true));
    fleet.chat(&[HUB, SHIP], 560);
    fleet.rebuild(SHIP);
    fleet.chat(&[HUB], 2);
    fleet.sites.filters.insert((HUB, SHIP), |xml| {
        (!xml.contains("<archive") || PIECES.fetch_add(1, Ordering::Relaxed) % 11 != 10).then_some(xml)
    });
    fleet.open_recovery(SHIP, &[HUB]);
    assert!(!fleet.call(SHIP, HUB).is_done);
    fleet.sites.wait(6);
    fleet.restart(SHIP);
    fleet.restart(HUB);
    assert_eq!(fleet.pull(SHIP, HUB).failure, None);
    for repeated in fleet.sites.received[SHIP].clone().iter().filter(|xml| xml.contains("<archive")) {
        fleet.sites.act(SHIP, |room| room.stanza(repeated));
    }
    fleet.restart(SHIP);
    assert_eq!(fleet.archive(SHIP), fleet.said);
    assert_eq!(texts(&fleet.join_history(SHIP)), fleet.said[560..]);
}

#[test]
fn rebuilt_hub_gets_a_message_that_is_dated_ahead_of_every_clock() {
    let mut fleet = Fleet::new();
    let lead = Duration::from_mins(3);
    fleet.sites.rooms[SHIP].now.wall = fleet.sites.rooms[SHIP].now.wall.plus(lead);
    fleet.say(SHIP, "early");
    fleet.sites.rooms[SHIP].now.wall = fleet.sites.rooms[SHIP].now.wall.minus(lead);
    fleet.rebuild(HUB);
    fleet.recover(HUB, SHIP);
    assert!(fleet.sites.rooms[HUB].log_contains("#early"));
}

#[test]
fn further_source_without_news_costs_one_request() {
    let mut fleet = Fleet::new();
    fleet.chat(&[HUB, SHIP, TUG], 60);
    fleet.rebuild(HUB);
    fleet.sites.received[TUG].clear();
    fleet.recover(HUB, SHIP);
    assert_eq!(fleet.signals_to(TUG), 2, "the announcement, and the response to the ship's digest");
    assert_eq!(fleet.pull(HUB, TUG), RoomProgress { is_done: true, ..RoomProgress::default() });
    assert_eq!(fleet.signals_to(TUG), 3);
    fleet.restart(TUG);
    assert_eq!(texts(&fleet.sites.received[TUG].concat()), [""; 0]);
    assert_eq!(fleet.archive(HUB), fleet.said);
}

#[test]
fn message_that_only_one_ship_has_reaches_the_other_after_its_release() {
    let mut fleet = Fleet::new();
    fleet.chat(&[HUB], 2);
    fleet.sites.offline.insert(TUG);
    fleet.chat(&[HUB, SHIP], 10);
    fleet.rebuild(HUB);
    fleet.recover(HUB, SHIP);
    fleet.restart(HUB);
    fleet.sites.offline.clear();
    fleet.restart(TUG);
    assert_eq!(fleet.archive(TUG), fleet.said[..2]);
    assert_eq!([SHIP, TUG].map(|ship| fleet.status(HUB, ship).withheld_at.is_some()), [false, true]);
    fleet.release(TUG);
    assert_eq!(fleet.archive(TUG), fleet.said);
    assert_eq!(fleet.status(HUB, TUG).withheld_at, None);
}

#[test]
fn untrusted_ships_supply_only_their_own_messages() {
    let mut fleet = Fleet::new();
    fleet.chat(&[HUB, SHIP, TUG], 12);
    fleet.rebuild(HUB);
    fleet.open_recovery(HUB, &[]);
    assert_eq!(fleet.pull(HUB, SHIP).untrusted, 8);
    assert_eq!(fleet.pull(HUB, TUG).untrusted, 4);
    assert_eq!(fleet.call(HUB, SHIP).untrusted, 4);
    fleet.said.retain(|text| !text.starts_with("hub"));
    assert_eq!(fleet.archive(HUB), fleet.said);
}

#[test]
fn untrusted_ship_cannot_add_moderate_or_erase_other_sites_messages() {
    let mut fleet = Fleet::new();
    let id = fleet.say(HUB, "order");
    fleet.say(TUG, "report");
    fleet.sites.offline.insert(SHIP);
    fleet.moderate(SHIP, &id);
    fleet.sites.act(SHIP, |room| room.erase_user(&account(TUG)));
    fleet.sites.act(SHIP, |room| room.join("captain@hub.lit/x", "captain"));
    fleet.sites.act(SHIP, |room| room.send_message("captain@hub.lit/x", "<body>#forged</body>"));
    // The ship presents all entries as its own, and only the recovery reaches the hub.
    let rows = fleet.sites.rooms[SHIP].log().into_iter();
    let rows = rows.map(|row| warren_model::Row::UpsertLog(warren_model::LogRow { ingress: None, ..row }));
    fleet.sites.rooms[SHIP].commit(rows.collect());
    fleet.sites.filters.insert((SHIP, HUB), |xml| xml.contains("<archive").then_some(xml));
    fleet.sites.offline.clear();
    fleet.open_recovery(HUB, &[]);
    assert_eq!(fleet.pull(HUB, SHIP), RoomProgress { untrusted: 2, is_done: true, ..RoomProgress::default() });
    assert_eq!(fleet.archive(HUB), ["order", "report"]);
}

#[test]
fn removed_messages_do_not_return_from_a_source_that_still_has_them() {
    let mut fleet = Fleet::new();
    fleet.say(SHIP, "kept");
    let id = fleet.say(TUG, "rude");
    fleet.say(HUB, "private");
    fleet.sites.offline.insert(TUG);
    fleet.moderate(HUB, &id);
    fleet.sites.act(HUB, |room| room.erase_user(&account(HUB)));
    fleet.rebuild(HUB);
    fleet.open_recovery(HUB, &[SHIP, TUG]);
    fleet.pull(HUB, SHIP);
    fleet.sites.offline.clear();
    fleet.restart(TUG);
    fleet.pull(HUB, TUG);
    for at in [HUB, SHIP, TUG] {
        assert_eq!(fleet.archive(at), ["kept"], "site {at}");
    }
}

#[test]
fn restored_site_applies_lost_removals_and_finds_its_own_lost_ids() {
    let mut fleet = Fleet::new();
    let rude = fleet.say(TUG, "rude");
    fleet.say(SHIP, "private");
    let backup = fleet.sites.rooms[SHIP].store.clone();
    fleet.moderate(SHIP, &rude);
    fleet.sites.act(SHIP, |room| room.erase_user(&account(SHIP)));
    fleet.sites.wait(10);
    fleet.join(SHIP);
    fleet.said.clear();
    let typo = fleet.say(SHIP, "typo");
    fleet.chat(&[HUB, SHIP], 16);
    fleet.restore(SHIP, backup);
    let has_gap = |fleet: &Fleet| fleet.sites.rooms[SHIP].room.peering_health().any(|health| health.gap.is_some());
    assert!(has_gap(&fleet));
    fleet.recover(SHIP, HUB);
    assert!(!has_gap(&fleet));
    fleet.restart(SHIP);
    assert_eq!(fleet.archive(SHIP), fleet.said);
    assert!(!fleet.sites.rooms[SHIP].log_contains("#rude") && !fleet.sites.rooms[SHIP].log_contains("#private"));

    fleet.send(SHIP, "r", &format!("<retract xmlns='urn:xmpp:message-retract:1' id='{typo}'/>"));
    for at in [HUB, SHIP] {
        assert_eq!(fleet.archive(at), fleet.said[1..]);
    }
}

#[test]
fn delivery_status_covers_reactions_retractions_and_moderations() {
    let mut fleet = Fleet::new();
    let [first, second] = ["one", "two"].map(|text| fleet.say(HUB, text));
    let reaction = format!("<reactions xmlns='{}' id='{first}'><reaction>👍</reaction></reactions>", ns::REACTIONS);
    let mut ids = vec![fleet.send(HUB, "r", &reaction), fleet.send(HUB, "x", &retraction(&first))];
    fleet.moderate(HUB, &second);
    ids.extend(fleet.sites.rooms[HUB].logged_ids().pop());
    for id in ids {
        fleet.sites.to_users[HUB].clear();
        let request = format!("<delivery xmlns='urn:warren:delivery:0'><item id='{id}'/></delivery>");
        fleet.sites.act(HUB, |room| room.send_iq(&client(HUB), "get", &request));
        fleet.sites.wait(10);
        let shown = fleet.sites.shown(HUB);
        assert!(shown.contains("<site domain='rooms.ship.lit' state='stored'"), "{shown}");
    }
}

#[test]
fn only_a_guest_gets_the_names_of_the_rooms_sites() {
    let fleet = &mut Fleet::with(|_, site| {
        let mut people = warren_model::people::People::default();
        people.sites.entry(service(SHIP).into()).or_default().header.name = Some("RV Aurora".into());
        site.people = people.into();
        site.direct_domain = Some("hub.lit".into());
    });
    for (user, is_named) in [("guest-1@hub.lit/web", true), ("ann@hub.lit/web", false)] {
        fleet.sites.act(HUB, |room| room.join(user, user));
        let result = fleet.sites.act(HUB, |room| room.send_iq(user, "get", "<sites xmlns='urn:warren:sites:0'/>"));
        assert_eq!(result.sent().concat().contains("name='RV Aurora'"), is_named);
    }
}

#[test]
fn recovered_messages_can_be_searched_moderated_and_erased() {
    let mut fleet = Fleet::new();
    let first = fleet.say(SHIP, "anchor early");
    let second_at = fleet.sites.rooms[HUB].now.wall;
    fleet.say(TUG, "anchor chain");
    fleet.rebuild(HUB);
    fleet.send(SHIP, "fix", "<body>#anchor late</body><replace xmlns='urn:xmpp:message-correct:0' id='c1'/>");
    fleet.recover(HUB, SHIP);
    assert_eq!(fleet.filter(HUB, "{urn:xmpp:fulltext:0}fulltext", "anchor"), ["anchor chain", "anchor late"]);
    assert_eq!(fleet.filter(HUB, "start", &second_at.to_string()), ["anchor chain", "anchor late"]);
    assert_eq!(fleet.filter(HUB, "end", &second_at.to_string()), ["anchor early", "anchor chain"]);

    fleet.moderate(HUB, &first);
    assert_eq!(fleet.archive(HUB), ["anchor chain"]);
    fleet.sites.act(TUG, |room| room.erase_user(&account(TUG)));
    fleet.sites.wait(10);
    assert!(!fleet.sites.rooms[HUB].log_contains("anchor"));
    // By default, a site only hides what another site moderates.
    assert_eq!(fleet.archive(SHIP), [""; 0]);
    assert!(!fleet.sites.rooms[SHIP].log_contains("anchor chain"));
}

#[test]
fn site_gets_nothing_from_before_its_admission_even_from_a_rebuilt_hub() {
    let mut fleet = Fleet::with(|_, site| drop(site.peers.remove(&*service(TUG))));
    fleet.chat(&[HUB, SHIP], 12);
    fleet.sites.set_site(HUB, site_of(HUB));
    fleet.rebuild(TUG);
    fleet.chat(&[HUB, TUG], 8);
    let permitted = fleet.archive(TUG);
    assert!((9..=11).contains(&permitted.len()), "{permitted:?}");

    fleet.rebuild(HUB);
    fleet.recover(HUB, SHIP);
    assert_eq!(fleet.archive(TUG), permitted);
    fleet.rebuild(TUG);
    fleet.recover(TUG, HUB);
    assert_eq!(fleet.archive(TUG), ["tug.lit-13", "tug.lit-15", "tug.lit-17", "tug.lit-19"]);
    assert!(fleet.status(HUB, TUG).withheld_at.is_some());
}

#[test]
fn rebuilt_hub_does_not_name_the_author_of_a_removed_message_that_it_withholds() {
    let mut fleet = Fleet::new();
    fleet.sites.offline.insert(TUG);
    let id = fleet.say(SHIP, "rude");
    fleet.moderate(HUB, &id);
    fleet.rebuild(HUB);
    fleet.recover(HUB, SHIP);
    fleet.sites.offline.clear();
    fleet.restart(TUG);
    assert!(fleet.status(HUB, TUG).withheld_at.is_some());
    let log = fleet.sites.rooms[TUG].log();
    assert_eq!(log.iter().find(|row| row.id.as_deref() == Some(&*id)).map(|row| &row.nick), None);
}

#[test]
fn rebuilt_hub_does_not_name_the_moderator_of_a_message_that_it_withholds() {
    let mut fleet = Fleet::new();
    fleet.sites.offline.insert(TUG);
    let id = fleet.say(SHIP, "rude");
    let children = format!("<retract xmlns='{}'/><reason>gossip</reason>", ns::RETRACT);
    let request = format!("<moderate xmlns='{}' id='{id}'>{children}</moderate>", ns::MODERATE);
    fleet.sites.act(HUB, |room| room.send_iq(&client(HUB), "set", &request));
    fleet.rebuild(HUB);
    fleet.recover(HUB, SHIP);
    fleet.sites.offline.clear();
    fleet.sites.received[TUG].clear();
    fleet.restart(TUG);
    let signals = fleet.inflated_signals_to(TUG).concat();
    let signals = String::from_utf8_lossy(&signals);
    assert!(signals.contains("<moderated") && !signals.contains("gossip") && !signals.contains("nick0"), "{signals}");
}

#[test]
fn recovered_messages_of_one_millisecond_keep_their_order() {
    let mut fleet = Fleet::new();
    for number in 0..12 {
        for at in [HUB, TUG] {
            fleet.said.push(format!("{number}-{at}"));
            fleet.sites.queue(at, |room| room.send_message(&client(at), &format!("<body>#{number}-{at}</body>")));
        }
        fleet.sites.wait(1);
    }
    fleet.chat(&[HUB], 4);
    fleet.rebuild(SHIP);
    fleet.recover(SHIP, HUB);
    assert_eq!(fleet.archive(SHIP), fleet.said);
}

#[test]
fn ship_that_keeps_announcing_changes_has_to_wait_a_day() {
    let mut fleet = Fleet::new();
    let announce = |fleet: &mut Fleet, version: u64| {
        let signal = BTreeMap::from([("Changed", (version, [[0, 0], [u64::MAX, 0]]))]);
        let mut encoder = flate2::write::DeflateEncoder::new(Vec::new(), flate2::Compression::default());
        ciborium::into_writer(&signal, &mut encoder).unwrap();
        let data = data_encoding::BASE64.encode(&encoder.finish().unwrap());
        let fmuc = format!("<fmuc xmlns='{}'><archive xmlns='{}'>{data}</archive></fmuc>", ns::FMUC, ns::WARREN_FMUC);
        let xml = format!("<presence id='archive' from='{}' to='{}'>{fmuc}</presence>", address(SHIP), address(HUB));
        fleet.sites.act(HUB, |room| room.stanza(&xml));
    };
    (1..=20).for_each(|version| announce(&mut fleet, version));
    fleet.restart(HUB);
    announce(&mut fleet, 21);
    assert_eq!(fleet.signals_to(HUB), 16, "one response for each pull");
    for room in &mut fleet.sites.rooms {
        room.skip_to(room.now.mono + Duration::from_hours(24));
    }
    fleet.sites.wait(1);
    assert_eq!(fleet.signals_to(HUB), 17);
}

#[test]
fn untrusted_ship_cannot_fill_a_room_beyond_its_retention() {
    let mut fleet = Fleet::new();
    fleet.chat(&[SHIP], 140);
    fleet.rebuild(HUB);
    let mut config = fleet.sites.rooms[HUB].room.config().clone();
    config.retention.max_bytes = Some(5000);
    fleet.sites.act(HUB, |room| room.declare(config));
    fleet.open_recovery(HUB, &[]);
    assert_eq!(fleet.pull(HUB, SHIP).failure.unwrap(), "it has more messages than the room's retention keeps");
}

#[test]
fn recovery_fetches_the_subject_and_no_more_messages_than_retention_keeps() {
    let mut fleet = Fleet::new();
    fleet.send(HUB, "subject", "<subject>Duty roster</subject>");
    fleet.chat(&[HUB], 300);
    fleet.rebuild(HUB);
    let mut config = fleet.sites.rooms[HUB].room.config().clone();
    config.retention.max_messages = Some(150);
    fleet.sites.act(HUB, |room| room.declare(config));
    fleet.recover(HUB, SHIP);
    assert_eq!(fleet.archive(HUB), fleet.said[150..]);
    assert!(fleet.sites.rooms[HUB].log_contains("Duty roster"));
}

#[test]
fn site_that_was_excluded_for_a_while_gets_what_it_had_before() {
    let mut fleet = Fleet::new();
    fleet.chat(&[HUB], 5);
    let mut hub = site_of(HUB);
    hub.peers.remove(&*service(SHIP));
    fleet.sites.set_site(HUB, hub);
    fleet.chat(&[HUB], 8);
    fleet.sites.set_site(HUB, site_of(HUB));
    fleet.rebuild(SHIP);
    fleet.recover(SHIP, HUB);
    assert_eq!(fleet.archive(SHIP), fleet.said[..5]);
}

#[test]
fn source_responds_without_a_further_request_when_its_sync_has_ended() {
    let mut fleet = Fleet::new();
    fleet.chat(&[SHIP], 5);
    fleet.sites.drops_ordered = true;
    fleet.rebuild(HUB);
    fleet.open_recovery(HUB, &[SHIP]);
    assert!(!fleet.call(HUB, SHIP).is_done);
    fleet.sites.filters.insert((HUB, SHIP), |xml| (!xml.contains("<archive")).then_some(xml));
    fleet.sites.drops_ordered = false;
    fleet.sites.wait(120);
    assert_eq!(fleet.signals_to(HUB), 2, "the request to wait, and the response");
}

#[test]
fn site_that_may_no_longer_join_is_refused() {
    let mut fleet = Fleet::new();
    fleet.chat(&[HUB], 5);
    let mut hub = site_of(HUB);
    hub.peers.get_mut(&*service(SHIP)).unwrap().rooms = warren_model::PeerRooms::Listed;
    fleet.sites.set_site(HUB, hub);
    fleet.rebuild(SHIP);
    fleet.open_recovery(SHIP, &[HUB]);
    assert_eq!(fleet.pull(SHIP, HUB).failure.unwrap(), "the room is not shared with this site");
    assert_eq!(fleet.archive(SHIP), [""; 0]);
}

#[test]
fn recovered_messages_expire_by_their_original_time() {
    let mut fleet = Fleet::new();
    for text in ["expired", "old", "young"] {
        fleet.sites.wait(1500);
        fleet.say(SHIP, text);
    }
    fleet.rebuild(HUB);
    let mut config = fleet.sites.rooms[HUB].room.config().clone();
    config.retention.max_age = Some(Duration::from_mins(30));
    fleet.sites.act(HUB, |room| room.declare(config));
    fleet.recover(HUB, SHIP);
    assert_eq!(fleet.archive(HUB), ["old", "young"]);
    fleet.sites.wait(700);
    assert_eq!(fleet.archive(HUB), ["young"]);
    assert!(!fleet.sites.rooms[HUB].log_contains("#old"));
}

#[test]
fn own_message_returns_under_its_nickname_and_not_under_the_peers_alias() {
    let mut fleet = Fleet::new();
    fleet.sites.offline.insert(SHIP);
    fleet.sites.act(HUB, |room| room.join("raven@hub.lit/x", "raven"));
    fleet.sites.act(SHIP, |room| room.join("raven@ship.lit/x", "raven"));
    fleet.sites.offline.clear();
    fleet.restart(SHIP);
    fleet.sites.act(SHIP, |room| room.send_message("raven@ship.lit/x", "<body>#caw</body>"));
    let before = fleet.identities(SHIP);
    assert!(fleet.identities(HUB).iter().any(|message| message.contains("raven (rooms.ship.lit)")));
    fleet.rebuild(SHIP);
    fleet.recover(SHIP, HUB);
    assert_eq!(fleet.identities(SHIP), before);
}

#[test]
fn gap_ends_when_another_source_supplies_what_an_untrusted_one_may_not() {
    for [first, second] in [[SHIP, TUG], [TUG, SHIP]] {
        let mut fleet = Fleet::new();
        fleet.chat(&[HUB], 1);
        let backup = fleet.sites.rooms[HUB].store.clone();
        fleet.chat(&[HUB], 2);
        fleet.restore(HUB, backup);
        let has_gap = |fleet: &Fleet| fleet.sites.rooms[HUB].room.peering_health().any(|health| health.gap.is_some());
        fleet.open_recovery(HUB, &[second]);
        fleet.pull(HUB, first);
        assert!(has_gap(&fleet));
        fleet.pull(HUB, second);
        assert!(!has_gap(&fleet));
    }
}

#[test]
fn restore_is_noticed_and_repaired_if_the_lost_epoch_is_higher_than_later_ones() {
    for clock_returns in [false, true] {
        let mut fleet = Fleet::new();
        fleet.chat(&[SHIP], 1);
        let backup = fleet.sites.rooms[SHIP].store.clone();
        fleet.sites.wait(100);
        fleet.restart(SHIP);
        fleet.chat(&[SHIP], 5);

        fleet.sites.offline.insert(SHIP);
        let day = Duration::from_hours(24);
        fleet.sites.rooms[SHIP].now.wall = fleet.sites.rooms[SHIP].now.wall.minus(day);
        fleet.restore(SHIP, backup);
        fleet.chat(&[SHIP], 20);
        if clock_returns {
            fleet.sites.rooms[SHIP].now.wall = fleet.sites.rooms[SHIP].now.wall.plus(day);
        }
        fleet.restart(SHIP);
        fleet.chat(&[SHIP], 1);
        fleet.sites.offline.clear();
        fleet.sites.wait(300);
        assert_eq!(fleet.archive(HUB), fleet.said, "{clock_returns}");
        assert!(fleet.sites.rooms[SHIP].room.peering_health().any(|health| health.gap.is_some()), "{clock_returns}");
    }
}

#[test]
fn moderation_that_precedes_its_message_outlasts_the_loaded_history() {
    static IDS: OnceLock<[String; 2]> = OnceLock::new();
    let mut fleet = Fleet::new();
    fleet.sites.offline.insert(TUG);
    let [own, _] = IDS.get_or_init(|| [fleet.say(SHIP, "own"), fleet.say(TUG, "rude")]);
    fleet.say(TUG, "polite");
    // The ship's notice names the tug's message, as if the ship had that by another route.
    fleet.sites.filters.insert((SHIP, HUB), |xml| {
        let [own, rude] = IDS.get()?;
        Some(if xml.contains("<moderated") {
            xml.replace(&format!("id='{own}'"), &format!("id='{rude}'"))
        } else {
            xml
        })
    });
    fleet.moderate(SHIP, own);
    fleet.chat(&[HUB], warren_room::HISTORY_WINDOW.messages);
    fleet.restart(HUB);
    fleet.sites.offline.clear();
    fleet.restart(TUG);
    let hub = &fleet.sites.rooms[HUB];
    assert!(hub.log_contains("#polite") && !hub.log_contains("#rude"));
}

fn retraction(id: &str) -> String {
    format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT)
}

#[test]
fn retraction_applies_to_an_earlier_message_that_arrives_after_it_but_not_to_a_later_one() {
    let mut fleet = Fleet::new();
    fleet.send(SHIP, "retraction", &(retraction("early") + "<body>retracted</body>"));
    fleet.send(SHIP, "other retraction", &retraction("reused"));
    fleet.restart(HUB);
    fleet.send(SHIP, "reused", "<body>#written later</body>");
    // An earlier time stands in for a slower route.
    let now = &mut fleet.sites.rooms[SHIP].now;
    now.wall = now.wall.minus(Duration::from_mins(2));
    fleet.send(SHIP, "early", "<body>#overtaken</body>");
    fleet.send(SHIP, "kept", "<body>#kept</body>");
    assert_eq!(fleet.archive(HUB), ["written later", "kept"]);
}

#[test]
fn correction_of_a_removed_message_is_refused_after_thousands_of_further_removals() {
    let mut fleet = Fleet::new();
    fleet.sites.offline.extend([SHIP, TUG]);
    for number in 0..2000 {
        let id = fleet.send(HUB, &format!("m{number}"), "<body>mistake</body>");
        fleet.send(HUB, &format!("r{number}"), &retraction(&id));
    }
    fleet.restart(HUB);
    let correct = |fleet: &mut Fleet, id: &str| {
        let correction = format!("<body>#{id} again</body><replace xmlns='{}' id='{id}'/>", ns::CORRECT);
        fleet.sites.act(HUB, |room| room.send_message(&client(HUB), &correction));
        fleet.sites.rooms[HUB].log_contains(&format!("#{id} again"))
    };
    assert!(!correct(&mut fleet, "m0"));
    fleet.send(HUB, "m1", "<body>a new message with a used id</body>");
    assert!(correct(&mut fleet, "m1"));
}

#[test]
fn rebuilt_ship_gets_its_own_message_that_reaches_the_hub_after_the_comparison() {
    static LOST: OnceLock<String> = OnceLock::new();
    let mut fleet = Fleet::new();
    fleet.sites.offline.insert(SHIP);
    fleet.say(SHIP, "through the standby");
    let lost = fleet.sites.rooms[SHIP].logged_ids().pop().unwrap();
    let mut hub = site_of(HUB);
    hub.peers.get_mut(&*service(TUG)).unwrap().vouch = Vouch::Any;
    fleet.sites.set_site(HUB, hub);
    fleet.rebuild(SHIP);
    fleet.sites.offline.clear();
    fleet.restart(SHIP);
    fleet.recover(SHIP, HUB);

    // The tug stands in for the standby: its message becomes the one that the ship has lost.
    LOST.set(lost).unwrap();
    fleet.sites.filters.insert((TUG, HUB), |xml| {
        let Some(issued) = between(&xml, "<stanza-id", ">").next() else { return Some(xml) };
        let relayed = format!(" xmlns='{}' by='{}' id='{}'/", ns::SID, address(SHIP), LOST.get()?);
        Some(xml.replace(issued, &relayed))
    });
    fleet.say(TUG, "late");
    fleet.sites.wait(10);
    assert_eq!(fleet.archive(SHIP), ["late"]);
}
