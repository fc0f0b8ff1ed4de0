//! The commands for one room: occupants, kick, ban, unban, destroy and announce.

use warren_model::{Affiliation, Ban, Role, RoomConfig};
use warren_node::admin::{Command, Error, Response, RoomCommand};

use super::world::*;

const ATTIC: &str = "attic@rooms.wonderland.lit";

fn kick(user: &str) -> RoomCommand {
    RoomCommand::Kick { user: bare(user), reason: Some("calm <down>".into()) }
}

fn bans(world: &mut World, room: &str) -> Vec<Ban> {
    match world.in_room(room, RoomCommand::Bans) {
        Ok(Response::Bans(bans)) => bans,
        other => panic!("{other:?}"),
    }
}

#[test]
fn occupants_include_those_of_other_sites() {
    on_one_and_three_nodes(|world| {
        assert!(world.nicks(ROOM).is_empty(), "the declared room has never been used");
        world.join(ALICE, ROOM);
        world.join(HAMLET, PEER_ROOM);
        let Ok(Response::Occupants(occupants)) = world.in_room(ROOM, RoomCommand::Occupants) else { panic!() };
        let occupants = occupants.iter().map(|o| (o.sessions[0].as_str(), o.role, o.affiliation, o.via.clone()));
        let expected = [
            (ALICE, Role::Moderator, Affiliation::Owner, None),
            (HAMLET, Role::Participant, Affiliation::None, Some(bare(PEER_ROOM))),
        ];
        assert_eq!(occupants.collect::<Vec<_>>(), expected);
    });
}

#[test]
fn commands_for_an_unknown_room_fail_and_create_nothing() {
    on_one_and_three_nodes(|world| {
        for room in ["loby@rooms.wonderland.lit", PEER_ROOM, DOMAIN] {
            let announce = RoomCommand::Announce("hello".into());
            let destroy = RoomCommand::Destroy { reason: None };
            for command in [RoomCommand::Occupants, kick(BOB), RoomCommand::Ban(ban(BOB, None)), announce, destroy] {
                let result = world.in_room(room, command);
                assert!(matches!(&result, Err(Error::NotFound(why)) if why.contains("no room")), "{result:?}");
            }
            assert_eq!(world.stored(room), None);
        }
        if world.nodes > 1 {
            let on_other_node = world.command_on(0, Command::Room(bare(ROOM), RoomCommand::Occupants));
            assert!(matches!(on_other_node, Err(Error::Unavailable(_))), "{on_other_node:?}");
        }
    });
}

#[test]
fn kick_removes_every_session_with_status_307_and_allows_a_rejoin() {
    on_one_and_three_nodes(|world| {
        for user in [ALICE, BOB, "bob@wonderland.lit/phone"] {
            world.join(user, ROOM);
        }
        assert_eq!(impact(world.in_room(ROOM, kick(BOB))).sessions, 2);
        assert_contains(&world.received(BOB), &["code='307'", "code='110'", "calm &lt;down&gt;"]);
        assert_contains(&world.received(ALICE), &["code='307'"]);
        assert!(matches!(world.in_room(ROOM, kick(BOB)), Err(Error::NotFound(_))));
        world.restart();
        assert_eq!(world.nicks(ROOM), ["alice"]);
        world.join(BOB, ROOM);
        assert_eq!(world.nicks(ROOM), ["alice", "bob"]);
    });
}

#[test]
fn kick_and_ban_reach_the_site_of_a_remote_occupant() {
    on_one_and_three_nodes(|world| {
        world.join(ALICE, ROOM);
        for (command, status) in [(kick(HAMLET), "code='307'"), (RoomCommand::Ban(ban(HAMLET, None)), "code='301'")] {
            world.join(OPHELIA, PEER_ROOM);
            world.join(HAMLET, PEER_ROOM);
            assert_eq!(impact(world.in_room(ROOM, command)).sessions, 1);
            assert_contains(&world.received(ALICE), &[status]);
            assert_contains(&world.received(HAMLET), &[status, "code='110'"]);
            assert_eq!(world.nicks(ROOM), ["alice", "ophelia"]);
        }
    });
}

#[test]
fn kick_from_all_rooms_adds_up_and_ends_an_emptied_temporary_room() {
    on_one_and_three_nodes(|world| {
        world.join(BOB, ROOM);
        world.create(BOB, ATTIC, false);
        world.create(ALICE, "study@rooms.wonderland.lit", false);
        let total = impact(world.command(Command::OccupiedRooms(kick(BOB))));
        assert_eq!((total.rooms, total.sessions), (2, 2));
        assert_eq!(world.stored(ATTIC), None);
        assert!(!impact(world.command_on(0, Command::OccupiedRooms(kick(BOB)))).changed);
    });
}

#[test]
fn ban_in_an_unused_room_survives_a_restart_and_a_new_manifest_until_unban() {
    on_one_and_three_nodes(|world| {
        let command = || RoomCommand::Ban(ban(BOB, Some("spam")));
        assert!(impact(world.in_room(ROOM, command())).changed);
        world.restart();
        assert!(!impact(world.in_room(ROOM, command())).changed);
        world.declare(ROOM, RoomConfig { title: "Lobby".into(), ..owned_by_alice() });
        assert_eq!(bans(world, ROOM), [ban(BOB, Some("spam"))]);
        assert_contains(&world.join(BOB, ROOM), &["<forbidden"]);

        world.restart();
        assert!(impact(world.in_room(ROOM, RoomCommand::Unban(bare(BOB)))).changed);
        assert!(!impact(world.in_room(ROOM, RoomCommand::Unban(bare(ALICE)))).changed);
        world.join(BOB, ROOM);
        assert_eq!(world.nicks(ROOM), ["bob"]);
        assert_contains(&world.join(ALICE, ROOM), &["affiliation='owner'"]);
    });
}

#[test]
fn ban_of_a_domain_reports_the_exempt_users_and_unban_reports_the_remaining_ban() {
    on_one_and_three_nodes(|world| {
        world.join(ALICE, ROOM);
        world.join(BOB, ROOM);
        let banned = impact(world.in_room(ROOM, RoomCommand::Ban(ban("*@wonderland.lit", None))));
        assert_contains(&banned.notes.concat(), &["exempt: 1"]);
        assert_contains(&world.received(BOB), &["code='301'"]);
        assert_eq!(world.nicks(ROOM), ["alice"]);
        let unbanned = impact(world.in_room(ROOM, RoomCommand::Unban(bare(BOB))));
        assert_contains(&unbanned.notes.concat(), &["*@wonderland.lit still applies"]);
        assert!(impact(world.in_room(ROOM, RoomCommand::Unban(bare("wonderland.lit")))).changed);
        assert_eq!(bans(world, ROOM), []);
    });
}

#[test]
fn ban_or_unban_that_the_manifest_would_undo_is_refused() {
    on_one_and_three_nodes(|world| {
        let ban_of = |user| RoomCommand::Ban(ban(user, Some("spam")));
        assert_invalid(world.in_room(ROOM, ban_of(ALICE)), &["FederatedRoom story/", "as owner", "all rooms"]);
        assert_invalid(world.in_room(ROOM, ban_of(QUEEN)), &["spec.admins"]);

        let affiliations = [(bare(BOB), Affiliation::Outcast)].into();
        world.declare(ATTIC, RoomConfig { affiliations, affiliations_authoritative: true, ..RoomConfig::default() });
        assert_invalid(world.in_room(ATTIC, ban_of(ALICE)), &["Authoritative"]);
        assert_invalid(world.in_room(ATTIC, RoomCommand::Unban(bare(BOB))), &["declares the ban"]);
        assert!(!impact(world.in_room(ATTIC, ban_of(BOB))).changed);
        assert_eq!(bans(world, ATTIC), [ban(BOB, None)]);
    });
}

#[test]
fn only_owner_of_a_user_created_room_can_be_banned() {
    on_one_and_three_nodes(|world| {
        world.create(BOB, ATTIC, true);
        let banned = impact(world.in_room(ATTIC, RoomCommand::Ban(ban(BOB, None))));
        assert_contains(&banned.notes.concat(), &["affiliation owner", "no owner"]);
        world.restart();
        assert_contains(&world.join(BOB, ATTIC), &["<forbidden"]);
    });
}

#[test]
fn destroy_ends_a_user_created_room_and_refuses_a_declared_one() {
    on_one_and_three_nodes(|world| {
        let destroy = || RoomCommand::Destroy { reason: Some("closed".into()) };
        assert_invalid(world.in_room(ROOM, destroy()), &["FederatedRoom story/", "deletionPolicy"]);
        assert_eq!(world.stored(ROOM), None);

        world.create(BOB, ATTIC, true);
        assert_eq!(impact(world.in_room(ATTIC, destroy())).sessions, 1);
        assert_contains(&world.received(BOB), &["<destroy", "closed"]);

        let unloaded = "study@rooms.wonderland.lit";
        world.create(BOB, unloaded, true);
        impact(world.in_room(unloaded, kick(BOB)));
        world.restart();
        assert!(impact(world.in_room(unloaded, destroy())).changed);
        for room in [ATTIC, unloaded] {
            assert_contains(&world.join(BOB, room), &["<gone"]);
        }
    });
}

#[test]
fn announcement_reaches_local_occupants_once_and_is_not_logged() {
    on_one_and_three_nodes(|world| {
        world.join(ALICE, ROOM);
        world.join(HAMLET, PEER_ROOM);
        world.create(BOB, ATTIC, false);
        world.restart();
        let entries = world.log(ROOM).len();
        let announce = |text: &str| RoomCommand::Announce(text.into());
        assert_eq!(impact(world.command(Command::OccupiedRooms(announce("everywhere")))).rooms, 2);
        assert_eq!(impact(world.in_room(ATTIC, announce("upstairs"))).rooms, 1);
        for (user, expected) in [(ALICE, [1, 0]), (BOB, [1, 1]), (HAMLET, [0, 0])] {
            let received = world.received(user);
            assert_eq!(["everywhere", "upstairs"].map(|text| received.matches(text).count()), expected, "{user}");
        }
        assert_eq!(world.log(ROOM).len(), entries);
        for (text, why) in [(" ", "empty"), ("\u{1b}[1m", "U+001B"), (&"x".repeat(4097), "4096")] {
            assert_invalid(world.command(Command::OccupiedRooms(announce(text))), &[why]);
        }
    });
}
