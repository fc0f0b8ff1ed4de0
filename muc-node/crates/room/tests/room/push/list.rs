//! The list of open alerts: what it shows, and to whom.

use std::collections::BTreeSet;

use warren_room::command::Response;

use super::fixture::*;
use super::*;

#[test]
fn list_starts_with_the_most_pressing_alerts_and_omits_ended_ones() {
    let mut room = room_with(config());
    report(&mut room, warning("slow"));
    fire(&mut room, "taken");
    let taken = newest_id(&room);
    acknowledge(&mut room, BOB, &taken);
    fire(&mut room, "over");
    resolve(&mut room, "over");
    fire(&mut room, "db1");
    let message = newest_id(&room);
    let listing = list(&mut room);
    assert_eq!(listing.states(), "db1 paging, taken acknowledged, slow quiet");
    assert!(listing.xml.contains("paging='1' acknowledged='1' quiet='1'"), "{}", listing.xml);
    assert_eq!((listing.rows[0].summary.as_str(), &listing.rows[0].message), ("is down", &Some(message)));
    assert_eq!(listing.rows[1].by, ["Bob*"]);
    assert_eq!(list_for(&mut room, ALICE, "").rows[1].by, ["Bob"]);
    room.restart();
    assert_eq!(list(&mut room).xml, listing.xml);
}

#[test]
fn card_shows_the_present_state_of_its_whole_group() {
    let mut room = room_with(config());
    let alerts = || (0..15).map(|n| warning(&format!("slow{n}")));
    let scope = scope_of(&notify(&mut room, group("g", alerts())));
    fire(&mut room, "unrelated");
    let ended = alerts().skip(1).map(|alert| resolved(alert, NOW.wall));
    notify(&mut room, group("g", ended.chain([warning("slow0")])));
    let states = card(&mut room, &scope).states();
    assert!(states.starts_with("slow0 quiet, ") && states.matches(" resolved").count() == 14, "{states}");
    assert!(!states.contains("unrelated"));
    assert_eq!(card(&mut room, "00000000000000ff").states(), "");
}

#[test]
fn list_and_command_return_every_alert_once_in_bounded_pages() {
    let mut room = room_with(config());
    notify(&mut room, group("g", (0..450).map(|n| critical(&format!("db{n}")))));
    assert_eq!(list(&mut room).rows.len(), 50);
    let mut names = BTreeSet::new();
    for (offset, expected) in [(0, 200), (200, 200), (400, 50), (usize::MAX, 0)] {
        let rows = list_for(&mut room, BOB, &format!("offset='{offset}' max='1000'")).rows;
        let (Response::Alerts(listing), _) = room.command(&RoomCommand::Alerts { offset }).unwrap() else { panic!() };
        assert_eq!([rows.len(), listing.rows.len(), listing.counts.paging], [expected, expected, 450]);
        names.extend(rows.into_iter().map(|row| row.name));
    }
    assert_eq!(names.len(), 450);
}

#[test]
fn only_those_who_may_read_the_room_get_the_list() {
    let mut banning = config();
    banning.affiliations.insert(account("olga"), Affiliation::Outcast);
    let cases = [
        (config(), "olga", true),
        (banning, "olga", false),
        (RoomConfig { members_only: true, ..config() }, "olga", false),
        (RoomConfig { members_only: true, ..config() }, "mia", true),
        (RoomConfig { password: Some("sesame".into()), ..config() }, "olga", false),
    ];
    for (index, (changed, name, may_read)) in cases.into_iter().enumerate() {
        let mut room = room_with(config());
        let scope = scope_of(&fire(&mut room, "db1"));
        room.declare(changed);
        for attributes in [String::new(), format!("scope='{scope}'")] {
            let response = request_list(&mut room, &format!("{name}@hq.lit/r"), &attributes);
            assert_eq!([response.contains("db1"), !response.contains("<error")], [may_read; 2], "{index}: {response}");
        }
    }
}

#[test]
fn anonymous_room_discloses_no_account() {
    let mut room = room_with(RoomConfig { anonymity: Anonymity::SemiAnonymous, ..config() });
    let carol = "carol@hq.lit/r";
    room.join(carol, "Watch");
    let mut effects = report(&mut room, addressed(critical("db1"), "@Watch"));
    let id = newest_id(&room);
    effects = effects.followed_by(acknowledge(&mut room, carol, &id));
    let urgent = write(&mut room, carol, "fire", URGENT);
    assert!(requests(&urgent)[0].notification.is_anonymous);
    let effects = effects.followed_by(urgent);
    let to = BOB.parse().unwrap();
    let seen: Vec<u8> = effects.broadcasts().flat_map(|it| it.variants.plain.to(&to).to_vec()).collect();
    let seen = String::from_utf8(seen).unwrap() + &list(&mut room).xml;
    assert!(seen.contains("nick='Watch'") && !seen.contains("carol"), "{seen}");
}

#[test]
fn urgent_message_is_listed_until_it_is_acknowledged() {
    let mut room = room_with(config());
    write(&mut room, ALICE, "fire", URGENT);
    let listing = list(&mut room);
    assert!(listing.xml.contains("urgent='true'") && listing.xml.contains("author='Alice'"), "{}", listing.xml);
    assert_eq!((listing.states().as_str(), listing.rows[0].summary.as_str()), ("paging", "fire"));
    assert!(listing.all.is_empty());
    mark(&mut room, BOB, "acknowledged", &listing.rows[0].id);
    assert_eq!(list(&mut room).states(), "");
    assert_eq!(pages(&room.advance(DAY)), "");
}

#[test]
fn erasure_removes_the_name_of_an_acknowledgement_but_not_its_effect() {
    let mut room = room_with(config());
    room.join("olga@hq.lit/r", "Olga");
    let scope = scope_of(&notify(&mut room, group("g", [addressed(critical("db1"), "@olga"), critical("db2")])));
    let closed = id_of(&mut room, "db2");
    mark(&mut room, "olga@hq.lit/r", "acknowledged", &scope);
    mark(&mut room, "olga@hq.lit/r", "closed", &closed);
    write(&mut room, "olga@hq.lit/r", "fire", URGENT);
    room.erase_user("olga@hq.lit");
    let card = card(&mut room, &scope);
    assert_eq!(card.states(), "db1 acknowledged, db2 closed");
    assert!(!card.xml.contains("Olga"), "{}", card.xml);
    assert!(!records_contain(&room, "Olga") && !records_contain(&room, "olga@"));
}

#[test]
fn unread_count_reports_an_alert_until_it_resolves() {
    let mut room = room_with(config());
    let request = format!("<unread xmlns='{}'><inbox/></unread>", ns::WARREN_UNREAD);
    fire(&mut room, "db1");
    assert!(room.send_iq(BOB, "get", &request).sent()[0].contains("<alerts paging='1'"));
    resolve(&mut room, "db1");
    assert!(!room.send_iq(BOB, "get", &request).sent()[0].contains("<alerts"));
}
