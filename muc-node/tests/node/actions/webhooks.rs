//! The command with which a webhook posts to a room.

use warren_model::{FederationConfig, OutagePolicy, RoomConfig, Uplink, Webhook};
use warren_node::admin::{Error, Post, PostOutcome, Response, RoomCommand};

use super::world::*;

const MUC: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";

fn with_webhook(mut config: RoomConfig) -> RoomConfig {
    config.clients.webhooks.insert(
        "alerts".into(),
        Webhook { nick: "Alertmanager".into(), token_sha256: [0; 32], urgent: None, heartbeat: None },
    );
    config
}

fn post(world: &mut World, room: &str, id: &str) -> Result<PostOutcome, Error> {
    let post = Post {
        webhook: "alerts".into(),
        domain: "wonderland.lit".into(),
        id: id.into(),
        text: "disk <full>".into(),
        urgent: false,
        notification: None,
    };
    world.in_room(room, RoomCommand::Post(post)).map(|response| match response {
        Response::Posted(outcome) => outcome,
        other => panic!("{other:?}"),
    })
}

#[track_caller]
fn assert_only_the_post(received: &str, room: &str) {
    assert_contains(received, &[&format!("from='{room}/Alertmanager'"), "<body>disk &lt;full&gt;</body>"]);
    assert_eq!(received.matches("<message").count(), 1, "{received}");
    assert!(!received.contains("<presence") && !received.contains("<delay"), "{received}");
}

#[test]
fn post_reaches_both_sites_once_without_presence_or_delay() {
    on_one_and_three_nodes(|world| {
        assert!(matches!(post(world, ROOM, "p0"), Err(Error::NotFound(_))));
        world.declare(ROOM, with_webhook(owned_by_alice()));
        world.join(HAMLET, PEER_ROOM);
        world.join(ALICE, ROOM);
        world.received(HAMLET);
        for _ in 0..2 {
            assert_eq!(post(world, ROOM, "p1"), Ok(PostOutcome::Stored));
        }
        world.advance(120);
        assert_only_the_post(&world.received(ALICE), ROOM);
        assert_only_the_post(&world.received(HAMLET), PEER_ROOM);
    });
}

#[test]
fn post_to_an_empty_room_survives_a_restart() {
    on_one_and_three_nodes(|world| {
        world.declare(ROOM, with_webhook(owned_by_alice()));
        assert_eq!(post(world, ROOM, "p1"), Ok(PostOutcome::Stored));
        world.restart();
        assert_eq!(post(world, ROOM, "p1"), Ok(PostOutcome::Stored));
        assert_eq!(world.join(BOB, ROOM).matches("disk &lt;full&gt;").count(), 1);
    });
}

#[test]
fn users_cannot_hold_the_nick_of_a_webhook() {
    on_one_and_three_nodes(|world| {
        world.send(BOB, "presence", &format!("{ROOM}/Alertmanager"), MUC);
        world.declare(ROOM, with_webhook(owned_by_alice()));
        post(world, ROOM, "p1").unwrap();
        assert_eq!(world.nicks(ROOM), ["User 1"]);

        let refusal = world.send(ALICE, "presence", &format!("{ROOM}/AIertmanager"), MUC);
        assert_contains(&refusal, &["<conflict", "reserved for a webhook"]);
        world.send(HAMLET, "presence", &format!("{PEER_ROOM}/Alertmanager"), MUC);
        assert_eq!(world.nicks(ROOM), ["User 1", "Alertmanager (rooms.denmark.lit)"]);
    });
}

#[test]
fn replica_forwards_a_post_or_reports_that_the_primary_is_unreachable() {
    const REPLICA: &str = "replica@rooms.wonderland.lit";
    const PRIMARY_ROOM: &str = "primary@rooms.denmark.lit";
    on_one_and_three_nodes(|world| {
        world.declare_at_peer(PRIMARY_ROOM, RoomConfig::default());
        let uplink = Uplink { replica: Some(OutagePolicy::Refuse), ..Uplink::to(bare(PRIMARY_ROOM)) };
        let federation = Some(FederationConfig { uplink: Some(uplink), ..FederationConfig::default() });
        world.declare(REPLICA, with_webhook(RoomConfig { federation, ..RoomConfig::default() }));
        assert_eq!(post(world, REPLICA, "p1"), Ok(PostOutcome::PrimaryUnreachable));

        world.join(HAMLET, PRIMARY_ROOM);
        world.join(ALICE, REPLICA);
        world.received(HAMLET);
        assert_eq!(post(world, REPLICA, "p2"), Ok(PostOutcome::Forwarded));
        assert_only_the_post(&world.received(ALICE), REPLICA);
        assert_only_the_post(&world.received(HAMLET), PRIMARY_ROOM);
    });
}
