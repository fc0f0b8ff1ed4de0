//! The removal of a corrected message, at any distance and on every site.

use warren_model::{Affiliation, PeerConfig, RecordRow, RemoteModeration, RoomConfig, Row};
use warren_room::Site;
use warren_xmpp::ns;

use crate::harness::{Effects, NOW, RoomHarness, Sites, site};
use crate::three_sites::{ALL, HUB, SHIP, SHORE, site_config, three_sites, user};

/// Sends a message whose `id` attribute is `id`, as a correction of `corrected` if that is given.
fn write(room: &mut RoomHarness, from: &str, id: &str, corrected: Option<&str>, text: &str) -> Effects {
    let replace = corrected.map_or_default(|id| format!("<replace xmlns='{}' id='{id}'/>", ns::CORRECT));
    let to = room.room.jid();
    room.stanza(&format!(
        "<message type='groupchat' id='{id}' from='{from}' to='{to}'><body>{text}</body>{replace}</message>"
    ))
}

fn remove(room: &mut RoomHarness, from: &str, id: &str, by_moderator: bool) -> Effects {
    if !by_moderator {
        return room.send_message(from, &format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT));
    }
    let retract = format!("<retract xmlns='{}'/>", ns::RETRACT);
    room.send_iq(from, "set", &format!("<moderate xmlns='{}' id='{id}'>{retract}</moderate>", ns::MODERATE))
}

fn newest_id(room: &RoomHarness) -> String {
    room.logged_ids().pop().unwrap()
}

fn with_owner(config: &RoomConfig, owner: &str) -> RoomConfig {
    let owner = owner.parse::<jid::Jid>().unwrap().into_bare();
    RoomConfig { affiliations: [(owner, Affiliation::Owner)].into(), ..config.clone() }
}

const ANN: &str = "ann@home.lit/a";

fn room_of_ann() -> RoomHarness {
    let mut room = RoomHarness::new("ops@rooms.lit", with_owner(&RoomConfig::default(), ANN), site("rooms.lit", []));
    room.join(ANN, "Ann");
    room
}

#[test]
fn id_of_any_version_removes_all_versions_at_any_distance() {
    // Some clients name the original in each correction, and others the previous correction.
    let versions = [("a", None), ("b", Some("a")), ("c", Some("b")), ("d", Some("c")), ("e", Some("a"))];
    for (named, (client_id, _)) in versions.iter().enumerate() {
        for (by_moderator, by_client_id) in [(true, false), (false, false), (false, true)] {
            let mut room = room_of_ann();
            let mut ids = Vec::new();
            for (id, corrected) in versions {
                for n in 0..120 {
                    write(&mut room, ANN, &format!("{id}{n}"), None, "other");
                }
                write(&mut room, ANN, id, corrected, "secret");
                ids.push(newest_id(&room));
            }
            room.restart();
            room.complete_reads();
            let effects = remove(&mut room, ANN, if by_client_id { client_id } else { &ids[named] }, by_moderator);
            let shown: Vec<_> = effects.broadcasts().flat_map(|it| it.variants.plain.bytes.to_vec()).collect();
            let names_original = String::from_utf8_lossy(&shown).contains(&format!("id='{}'", ids[0]));
            assert!(names_original || by_client_id && named == 0, "a client may have only the original");
            assert!(!room.log_contains("secret"), "{client_id} {by_moderator} {by_client_id}");
            let others = room.log().into_iter().filter(|row| row.payload.windows(5).any(|part| part == b"other"));
            assert_eq!(others.count(), 600);
        }
    }
}

#[test]
fn large_corrections_do_not_outlast_their_message() {
    let mut room = room_of_ann();
    write(&mut room, ANN, "a", None, "secret");
    let id = newest_id(&room);
    let text = "secret ".repeat(30_000);
    for n in 0..20 {
        write(&mut room, ANN, &format!("b{n}"), Some("a"), &text);
    }
    for n in 0..120 {
        write(&mut room, ANN, &format!("o{n}"), None, "other");
    }
    assert_eq!(room.log().iter().filter(|row| row.payload.len() > text.len()).count(), 20);
    remove(&mut room, ANN, &id, true);
    assert!(!room.log_contains("secret"));
}

fn honouring_site(at: usize) -> Site {
    let mut site = site_config(at);
    site.peers.values_mut().for_each(|peer: &mut PeerConfig| peer.remote.moderation = RemoteModeration::Honour);
    site
}

fn sites_with_owner_at_hub() -> Sites {
    let mut sites = three_sites(None, honouring_site, NOW.wall);
    let config = with_owner(sites.rooms[HUB].room.config(), &user(HUB));
    sites.act(HUB, |room| room.declare(config));
    sites
}

#[test]
fn removal_reaches_a_site_that_has_only_some_of_the_versions() {
    for by_moderator in [false, true] {
        for offline in [None, Some(SHIP), Some(SHORE)] {
            let mut sites = sites_with_owner_at_hub();
            sites.act(HUB, |room| write(room, &user(HUB), "a", None, "secret"));
            for n in 0..150 {
                sites.act(HUB, |room| write(room, &user(HUB), &format!("o{n}"), None, "other"));
            }
            sites.wait(5);
            sites.offline.extend(offline);
            sites.act(HUB, |room| write(room, &user(HUB), "b", Some("a"), "edited secret"));
            let id = newest_id(&sites.rooms[HUB]);
            sites.act(HUB, |room| remove(room, &user(HUB), &id, by_moderator));
            sites.wait(20);
            sites.offline.clear();
            sites.wait(120);
            for at in ALL {
                assert!(!sites.rooms[at].log_contains("secret"), "site {at}, {by_moderator} {offline:?}");
            }
        }

        // Retention has deleted the original on the ship.
        let mut sites = sites_with_owner_at_hub();
        sites.act(HUB, |room| write(room, &user(HUB), "a", None, "secret"));
        let (id, position) = (newest_id(&sites.rooms[HUB]), sites.rooms[SHIP].room.head());
        for n in 0..150 {
            sites.act(HUB, |room| write(room, &user(HUB), &format!("o{n}"), None, "other"));
        }
        sites.act(HUB, |room| write(room, &user(HUB), "b", Some("a"), "edited secret"));
        sites.rooms[SHIP].trim_log(position);
        sites.act(HUB, |room| remove(room, &user(HUB), &id, by_moderator));
        assert!(!sites.rooms[SHIP].log_contains("secret"), "{by_moderator}");
    }
}

#[test]
fn message_that_arrives_after_its_moderation_and_many_others_is_removed() {
    const PEER: &str = "tower@rooms.far.lit";
    let mut peer = crate::harness::peer("rooms.far.lit", &["far.lit"]);
    peer.remote.moderation = RemoteModeration::Honour;
    let mut room = RoomHarness::new("ops@rooms.lit", RoomConfig::default(), site("rooms.lit", [peer]));
    room.join(ANN, "Ann");
    let fmuc = |from: &str| format!("<fmuc xmlns='{}' from='{from}'/>", ns::FMUC);
    let juliet = fmuc("juliet@far.lit/a");
    room.stanza(&format!(
        "<presence from='{PEER}/Juliet' to='ops@rooms.lit/Juliet'><x xmlns='{}'/>{juliet}</presence>",
        ns::MUC
    ));
    for n in 0..1100 {
        let moderated = format!("<moderated xmlns='{}' by='{PEER}/Juliet'/>", ns::MODERATE);
        let retract = format!("<retract xmlns='{}' id='target-{n}'>{moderated}</retract>", ns::RETRACT);
        room.stanza(&format!(
            "<message type='groupchat' from='{PEER}' to='ops@rooms.lit'>{retract}{}</message>",
            fmuc(PEER)
        ));
    }
    for (id, text) in [("target-0", "secret"), ("kept", "harmless")] {
        room.stanza(&format!(
            "<message type='groupchat' from='{PEER}/Juliet' to='ops@rooms.lit'><body>{text}</body>{juliet}\
             <stanza-id xmlns='{}' by='{PEER}' id='{id}'/><delay xmlns='{}' stamp='2023-11-14T22:00:00Z'/></message>",
            ns::SID,
            ns::DELAY
        ));
    }
    assert!(room.log_contains("harmless") && !room.log_contains("secret"));
}

#[test]
fn room_reports_when_it_forgets_the_id_of_a_removed_message() {
    let mut room = room_of_ann();
    let keys = (0..64).map(|bucket| format!("removed-ids {bucket}")).chain(["removed-ids".to_owned()]);
    let full = |(number, key): (u64, String)| {
        let body = (0..1024).flat_map(|n| (n * 65 + number).to_be_bytes()).collect();
        Row::Record(RecordRow { key: key.into(), body })
    };
    room.commit((0..).zip(keys).map(full).collect());
    room.restart();
    write(&mut room, ANN, "a", None, "secret");
    assert_eq!(remove(&mut room, ANN, "a", false).exceeded_limits(), ["removedIds"]);
}

#[test]
fn erasure_tells_apart_the_moderators_whose_moderations_arrived_after_they_had_left() {
    const MODERATORS: [&str; 2] = ["erased@s0.lit/a", "kept@s0.lit/a"];
    let mut sites = three_sites(None, site_config, NOW.wall);
    let mut config = sites.rooms[SHIP].room.config().clone();
    config.affiliations = MODERATORS.map(|it| (it.parse::<jid::Jid>().unwrap().into_bare(), Affiliation::Owner)).into();
    sites.act(SHIP, |room| room.declare(config));
    let mut ids = Vec::new();
    for moderator in MODERATORS {
        sites.act(SHIP, |room| room.join(moderator, "Duty"));
        sites.act(SHIP, |room| room.send_message(moderator, "<body>hello</body>"));
        sites.act(SHIP, |room| room.leave(moderator, "Duty"));
        sites.act(SHIP, |room| room.send_message(&user(SHIP), "<body>rude</body>"));
        ids.push(newest_id(&sites.rooms[SHIP]));
    }
    sites.offline.insert(SHIP);
    for ((moderator, id), reason) in MODERATORS.iter().zip(ids).zip(["first reason", "second reason"]) {
        let removal = format!("<retract xmlns='{}'/><reason>{reason}</reason>", ns::RETRACT);
        let request = format!("<moderate xmlns='{}' id='{id}'>{removal}</moderate>", ns::MODERATE);
        sites.act(SHIP, |room| room.join(moderator, "Duty"));
        sites.act(SHIP, |room| room.send_iq(moderator, "set", &request));
        sites.act(SHIP, |room| room.leave(moderator, "Duty"));
    }
    sites.wait(120);
    sites.offline.clear();
    sites.wait(600);
    assert_eq!(ALL.map(|at| sites.rooms[at].log_contains("first reason")), [true; 3]);

    sites.act(SHIP, |room| room.erase_user("erased@s0.lit"));
    sites.wait(120);
    assert_eq!(ALL.map(|at| sites.rooms[at].log_contains("first reason")), [false; 3]);
    assert_eq!(ALL.map(|at| sites.rooms[at].log_contains("second reason")), [true; 3]);
}
