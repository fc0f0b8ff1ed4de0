//! Bans that apply to the whole service.

use warren_model::{Affiliation, Ban, Incarnation, ServiceBans, UnixMs, WriteId};
use warren_node::admin::{Command, Response};
use warren_store::{Backend, Work};

use super::world::*;

const ATTIC: &str = "attic@rooms.wonderland.lit";

fn ban_from_service(user: &str) -> Command {
    Command::BanFromService(ban(user, Some("spam")))
}

/// Writes bans to the store of a stopped site.
fn store_bans(world: &mut World, bans: impl Iterator<Item = Ban>) {
    let lane = world.store().take_over(Incarnation(u128::MAX), UnixMs(0)).unwrap().lane;
    let work: Vec<_> = bans.map(|ban| Work::ServiceBan { write_id: WriteId(0), ban }).collect();
    world.store().commit(lane, &work).unwrap();
}

#[test]
fn ban_overrides_manifests_survives_a_restart_and_keeps_affiliations() {
    on_one_and_three_nodes(|world| {
        world.join(ALICE, ROOM);
        world.join(BOB, ROOM);
        world.create(ALICE, ATTIC, false);
        let banned = impact(world.command(ban_from_service(ALICE)));
        assert_eq!((banned.changed, banned.rooms, banned.sessions), (true, 2, 2));
        assert_contains(&world.received(BOB), &["code='301'", "affiliation='outcast'", "spam"]);
        assert_eq!(world.stored(ATTIC), None, "the temporary room has ended");

        world.restart();
        assert!(!impact(world.command(Command::BanFromService(ban(ALICE, None)))).changed);
        let listed = world.command_on(0, Command::ServiceBans);
        assert!(matches!(&listed, Ok(Response::Bans(bans)) if *bans == [ban(ALICE, Some("spam"))]), "{listed:?}");
        assert_contains(&world.join(ALICE, ROOM), &["<forbidden", "banned from this service"]);

        assert!(impact(world.command(Command::UnbanFromService(bare(ALICE)))).changed);
        assert!(!impact(world.command(Command::UnbanFromService(bare(ALICE)))).changed);
        assert_contains(&world.join(ALICE, ROOM), &["affiliation='owner'"]);
    });
}

#[test]
fn room_admin_cannot_demote_an_owner_who_is_banned_from_the_service() {
    on_one_and_three_nodes(|world| {
        let mut config = owned_by_alice();
        config.affiliations.extend([(bare(BOB), Affiliation::Admin), (bare(HAMLET), Affiliation::Owner)]);
        world.declare(ROOM, config);
        impact(world.command(ban_from_service(ALICE)));
        let item = format!("<item jid='{}' affiliation='none'/>", bare(ALICE));
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
        assert_contains(&world.send(BOB, "iq type='set'", ROOM, &query), &["<not-allowed"]);
    });
}

#[test]
fn ban_covers_later_rooms_creation_archives_and_invitations() {
    on_one_and_three_nodes(|world| {
        impact(world.command(ban_from_service(BOB)));
        assert_contains(&world.join(BOB, ATTIC), &["banned from this service"]);
        assert_eq!(world.stored(ATTIC), None);

        world.create(ALICE, ATTIC, true);
        world.talk(ALICE, ATTIC, "secret");
        assert_contains(&world.join(BOB, ATTIC), &["<forbidden"]);
        let query = "<query xmlns='urn:xmpp:mam:2'/>";
        assert_contains(&world.send("carol@wonderland.lit/c", "iq type='set'", ATTIC, query), &["secret"]);
        let archive = world.send(BOB, "iq type='set'", ATTIC, query);
        assert!(archive.contains("<forbidden") && !archive.contains("secret"), "{archive}");
        let invite = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{BOB}'/></x>");
        assert_contains(&world.send(ALICE, "message", ATTIC, &invite), &["<not-allowed", "banned"]);
        assert_eq!(world.received(BOB), "");
    });
}

#[test]
fn ban_of_a_domain_covers_users_of_a_peer_but_not_the_administrators() {
    on_one_and_three_nodes(|world| {
        for (user, room) in [(QUEEN, ROOM), (ALICE, ROOM), (HAMLET, PEER_ROOM), (OPHELIA, PEER_ROOM)] {
            world.join(user, room);
        }
        assert_eq!(impact(world.command(ban_from_service(HAMLET))).sessions, 1);
        assert_contains(&world.received(QUEEN), &["code='301'", "spam"]);
        assert_contains(&world.join(HAMLET, PEER_ROOM), &["<forbidden", "banned at rooms.wonderland.lit", "spam"]);
        assert_eq!(impact(world.command(ban_from_service("*@wonderland.lit"))).sessions, 1);
        assert_eq!(world.nicks(ROOM), ["queen", "ophelia"]);

        let unbanned = impact(world.command(Command::UnbanFromService(bare(ALICE))));
        assert_contains(&unbanned.notes.concat(), &["ban of wonderland.lit from all rooms still applies"]);
    });
}

#[test]
fn other_nodes_enforce_a_ban_on_request_or_after_polling() {
    on_one_and_three_nodes(|world| {
        world.join(ALICE, ROOM);
        world.join(BOB, ROOM);
        let at_first_node = impact(world.command_on(0, ban_from_service(ALICE)));
        let at_owner = impact(world.command(Command::ReloadBans));
        assert_eq!(at_first_node.sessions + at_owner.sessions, 1);
        assert_eq!(world.nicks(ROOM), ["bob"]);

        impact(world.command_on(0, ban_from_service(BOB)));
        world.advance(6);
        assert!(world.nicks(ROOM).is_empty());
    });
}

/// A room can have a banned occupant if it was last hosted by an earlier release, which does not enforce service-wide
/// bans.
#[test]
fn room_that_is_loaded_with_a_banned_occupant_removes_the_occupant() {
    on_one_and_three_nodes(|world| {
        world.join(ALICE, ROOM);
        world.join(BOB, ROOM);
        world.restart_after(|world| store_bans(world, std::iter::once(ban(BOB, None))));
        assert_contains(&world.received(BOB), &["code='301'"]);
        assert_eq!(world.nicks(ROOM), ["alice"]);
    });
}

#[test]
fn bans_that_cannot_work_or_exceed_the_limit_are_refused() {
    on_one_and_three_nodes(|world| {
        for (user, remedy) in [(QUEEN, "spec.admins"), (ROOM, "real address"), ("rooms.denmark.lit", "spec.suspended")]
        {
            assert_invalid(world.command(ban_from_service(user)), &[remedy]);
        }
        let bots = (0..ServiceBans::MAX_ENTRIES).map(|n| ban(&format!("bot{n}@spam.lit"), None));
        world.restart_after(|world| store_bans(world, bots));
        assert_invalid(world.command(ban_from_service(BOB)), &["limit of 10000 bans"]);
        assert!(impact(world.command(ban_from_service("bot7@spam.lit"))).changed, "a reason can still be changed");
    });
}
