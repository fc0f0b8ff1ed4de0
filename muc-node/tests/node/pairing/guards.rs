//! The limits on what a paired site gets, and on whom it may let in.

use warren_control::ApplyOutcome;
use warren_control::grpc::Client;
use warren_control::grpc::tls::ClientSide;
use warren_model::ObjectKind;
use warren_testkit::peers::Port;
use warren_testkit::site::{SERVICE_FILE, SHAREABLE, Site, room_manifest};

use super::two_sites;

const UPLINK: &str = "federation: {jidExposure: Real, uplink: {candidates: [{peer: hub}]}}";

/// Applies one resource as the operator does: whether or not it makes another resource invalid.
async fn apply(hub: &Site, control: &Port, manifest: String) {
    let files =
        [(SERVICE_FILE, hub.read(SERVICE_FILE)), ("accounts.yaml", hub.read("accounts.yaml")), ("new.yaml", manifest)];
    let files = files.map(|(name, text)| (name.into(), text.into_bytes()));
    let objects = warren_crds::manifests::parse(&files).into_objects().unwrap();
    let object = objects.iter().find(|object| object.name.kind != ObjectKind::MucService).unwrap();
    let client = Client::new(control.addr(), ClientSide::plaintext(control.addr()).unwrap());
    let outcome = client.apply(object).await;
    assert!(matches!(outcome, Ok(ApplyOutcome::Done(_))), "{outcome:?}");
}

/// Pairs the ship, which follows the hub's rooms and declares its own `ops` with an uplink.
async fn join_with_uplink(ship: &Site, code: &str) {
    ship.ok(&format!("peer join {code}")).await;
    // A rejected room joins again after 16 times this delay.
    ship.write("peer-hub.yaml", &(ship.read("peer-hub.yaml") + "  timers: {retry: 250ms}\n"));
    ship.declare_room("ops", UPLINK);
    ship.ok("reload").await;
    ship.wait_for("rooms", "board").await;
}

async fn check_jid_exposure(selection: &str) {
    let control = Port::reserve().unwrap();
    let mut hub = Site::hub("hq.lit").await;
    for name in ["ops", "crew"] {
        hub.declare_room(name, "");
    }
    hub.start().await;
    drop(hub.say("before the pairing").await);
    // The node keeps the objects that it has stored, and takes further ones through the operator's API.
    hub.flags = vec![format!("--control={}", control.addr()), "--control-plaintext".to_owned()];
    hub.kill().await;
    hub.start().await;
    let mut ship = Site::new("ship.lit").await;
    ship.start().await;

    let invite = format!("peer invite ship.lit {selection} --address {}", hub.ports.s2s.addr());
    let printed = hub.run(&format!("{invite} --print")).await;
    apply(&hub, &control, printed.out).await;
    join_with_uplink(&ship, printed.err.lines().last().unwrap()).await;
    let _aboard = ship.say("ahoy").await;
    ship.wait_for_finding("status", "does not allow federation with yours").await;
    let log = ship.ok("log ops@rooms.ship.lit").await;
    assert!(!log.contains("before the pairing") && !log.contains("alice@hq.lit"), "{log}");
    assert!(!ship.ok("rooms").await.contains("crew"));
    hub.wait_for_finding("status", "does not set spec.federation.jidExposure").await;
    assert!(printed.err.contains("warning: the site would learn the addresses of the users in crew, ops"));
    hub.assert_fails(&format!("{invite} --replace"), "set spec.federation.jidExposure").await;

    for name in ["ops", "crew"] {
        apply(&hub, &control, room_manifest(name, SHAREABLE)).await;
    }
    ship.wait_for("rooms", "crew").await;
    ship.wait_for("log ops@rooms.ship.lit", "before the pairing").await;
}

#[tokio::test]
async fn named_room_is_shared_only_after_it_sets_jid_exposure() {
    check_jid_exposure("--rooms ops,crew,board").await;
}

#[tokio::test]
async fn all_rooms_covers_a_room_only_after_it_sets_jid_exposure() {
    check_jid_exposure("--all-rooms").await;
}

#[tokio::test]
async fn room_with_a_password_is_shared_only_by_name() {
    let [hub, ship] = two_sites().await;
    drop(hub.say("the combination").await);
    let password = "config: {passwordSecretRef: {name: vault, key: password}}";
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: vault}, stringData: {password: sesame}}";
    hub.write("vault.yaml", secret);
    hub.declare_room("ops", &format!("{password}, {SHAREABLE}"));
    hub.ok("reload").await;

    join_with_uplink(
        &ship,
        &hub.ok(&format!("peer invite ship.lit --all-rooms --address {}", hub.ports.s2s.addr())).await,
    )
    .await;
    let _aboard = ship.say("ahoy").await;
    ship.wait_for_finding("status", "does not allow federation with yours").await;
    assert!(!ship.ok("log ops@rooms.ship.lit").await.contains("the combination"));
    assert!(!hub.ok("log ops@rooms.hq.lit").await.contains("ahoy"));
    hub.wait_for_finding("status", "the room has a password").await;

    hub.edit("peer-ship.lit.yaml", "all: true", "localparts: [ops]");
    hub.ok("reload").await;
    ship.wait_for_finding("status", "is open on this site, but password-protected on the peer").await;
    ship.write("vault.yaml", secret);
    ship.declare_room("ops", &format!("{password}, {UPLINK}"));
    ship.ok("reload").await;
    ship.wait_for("log ops@rooms.ship.lit", "the combination").await;
}

#[tokio::test]
async fn guest_link_is_refused_for_the_copy_of_a_members_only_room() {
    let [hub, ship] = two_sites().await;
    let members = "config: {membersOnly: true}, affiliations: {entries: [{jid: alice@ship.lit, affiliation: Member}]}";
    hub.declare_room("ops", &format!("{members}, {SHAREABLE}"));
    hub.ok("reload").await;
    let code = hub.ok(&format!("peer invite ship.lit --all-rooms --address {}", hub.ports.s2s.addr())).await;
    ship.ok(&format!("peer join {code}")).await;
    ship.wait_for_finding("peer check hub", "2 joined").await;

    ship.assert_fails("guest-link create ops@rooms.ship.lit", "members-only room of another site").await;
    assert!(ship.ok("guest-link create board@rooms.ship.lit").await.contains("/invite/"));
}
