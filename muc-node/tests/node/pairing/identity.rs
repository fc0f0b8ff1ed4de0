//! Whom a hub accepts after its resources were re-created or its store was lost.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use warren_testkit::site::{Fleet, Site};

use super::site_loss::declare_identity;
use super::{USED, two_sites};

const CHECK: &str = "peer check hub";
const REVOKED: &str = "its pairing was revoked";
const RETAIN: &str = "deletionPolicy: Retain";
const SAVE: &str = "peer save-identity identity.yaml";
const SHIP_FILE: &str = "peer-ship.lit.yaml";

/// The operator stores a re-created object over the old one, with a new uid. Manifest files have no uids.
fn recreate_peer(hub: &Site) {
    let store = rusqlite::Connection::open(hub.path("rooms.db")).unwrap();
    assert_eq!(store.execute("UPDATE object SET uid = uid || '2' WHERE name = 'ship.lit'", []).unwrap(), 1);
}

/// Prepares another site with the manifests of `ship`.
pub(super) async fn twin_of(ship: &Site) -> Site {
    let twin = Site::new(ship.domain).await;
    twin.write("peer-hub.yaml", &ship.read("peer-hub.yaml"));
    twin
}

#[tokio::test]
async fn recreated_object_keeps_only_a_retained_pairing() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    recreate_peer(hub);
    ship.start().await;
    ship.wait_until_shared().await;
    hub.edit(SHIP_FILE, RETAIN, "");
    hub.start().await;
    ship.wait_until_shared().await;
    recreate_peer(hub);
    ship.wait_for_finding(CHECK, REVOKED).await;
    hub.node().wait_for_log("a pairing has ended permanently").await;
}

#[tokio::test]
async fn revert_undoes_neither_the_field_nor_the_revocation_of_a_removed_site() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let [hub, ship, tug] = &fleet.sites;
    hub.edit(SHIP_FILE, RETAIN, "revoked: true");
    let manifest = hub.remove("peer-tug.lit.yaml").await;
    hub.ok("peer revoke rooms.tug.lit --yes").await;
    hub.edit(SHIP_FILE, "revoked: true", RETAIN);
    hub.write("peer-tug.lit.yaml", &manifest);
    hub.ok("reload").await;
    tokio::join!(ship.wait_for_finding(CHECK, REVOKED), tug.wait_for_finding(CHECK, REVOKED));
}

#[tokio::test]
async fn rebuilt_hub_learns_revocations_and_rotations_from_another_ship() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit", "witness.lit"]).await;
    let [hub, ship, tug, witness] = &mut fleet.sites;
    hub.ok(SAVE).await;
    declare_identity(hub);
    let mut old_tug = twin_of(tug).await;
    tug.ok(&format!("backup {}", old_tug.path("rooms.db").display())).await;
    let manifest = hub.read(SHIP_FILE);
    hub.ok("peer revoke ship.lit --yes").await;
    tug.rotate_key().await;
    witness.wait_for_statements(3).await;
    tokio::join!(tug.kill(), witness.kill());

    hub.write(SHIP_FILE, &manifest);
    hub.lose_store().await;
    old_tug.start().await;
    for site in [&*ship, &old_tug] {
        site.wait_for_finding(CHECK, "✓ authentication").await;
    }
    witness.start().await;
    tokio::join!(ship.wait_for_finding(CHECK, REVOKED), old_tug.wait_for_finding(CHECK, USED));
    tug.start().await;
    tug.wait_until_shared().await;
}

#[tokio::test]
async fn rebuilt_hub_redeems_an_earlier_code_only_after_a_confirmation() {
    let [mut hub, ship] = two_sites().await;
    hub.ok(SAVE).await;
    declare_identity(&hub);
    let code = hub.invite("ship.lit").await;
    hub.lose_store().await;
    ship.ok(&format!("peer join {code}")).await;
    ship.wait_for_finding(CHECK, "the hub was rebuilt").await;
    let status = hub.wait_for_finding("status --output json", "rebuildId: ").await;
    let field = &status[status.find("rebuildId: ").unwrap()..][.."rebuildId: rebuild-01234567".len()];
    hub.edit(SHIP_FILE, RETAIN, field);
    hub.ok("reload").await;
    ship.wait_until_shared().await;
    assert!(hub.invite("tug.lit --print").await.contains(field));
}

#[tokio::test]
async fn damaged_and_foreign_identities_change_nothing() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    let mut namesake = Site::new("hq.lit").await;
    namesake.start().await;
    hub.ok(SAVE).await;
    assert_eq!(hub.path("identity.yaml").metadata().unwrap().permissions().mode() & 0o077, 0);
    declare_identity(hub);
    let own = hub.read("identity.yaml");
    hub.assert_fails("peer restore-identity absent.yaml", "cannot read absent.yaml").await;
    let utf16: Vec<_> = format!("\u{feff}{own}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(hub.path("powershell.txt"), utf16).unwrap();
    hub.ok("peer restore-identity powershell.txt").await;
    hub.assert_fails("peer restore-identity rooms.db-shm", "contains no identity").await;
    for (text, error) in [
        (own[..own.len() - 30].to_owned(), "damaged or incomplete"),
        (ship.ok("peer save-identity -").await, "belongs to rooms.ship.lit"),
    ] {
        hub.write("identity.yaml", &text);
        hub.assert_fails("peer restore-identity manifests/identity.yaml", error).await;
        hub.assert_fails("reload", error).await;
    }
    hub.write("identity.yaml", &namesake.ok("peer save-identity -").await);
    hub.assert_fails("peer restore-identity manifests/identity.yaml", "already paired with another key").await;
    hub.ok("reload").await;
    hub.wait_for_finding("status", "IdentityMismatch").await;
    assert_eq!(hub.ok("peer save-identity -").await, own);
    ship.wait_until_shared().await;
}

#[tokio::test]
async fn second_ship_with_one_identity_is_refused_while_the_first_is_connected() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    let mut twin = twin_of(ship).await;
    fs::write(twin.path("identity.yaml"), ship.ok("peer save-identity -").await).unwrap();
    declare_identity(&twin);
    twin.start().await;
    twin.wait_for_finding(CHECK, "another site with the same identity is connected").await;
    hub.wait_for_finding("status", "IdentityInUse").await;
    drop(hub.say("still here").await);
    ship.expect_once("ops", &["still here"]).await;
    ship.stop().await;
    twin.wait_until_shared().await;
}

#[tokio::test]
async fn ship_that_alternates_between_two_copies_of_its_hub_reports_them() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let first = fleet.links[&(1, 0)].port();
    let [hub, ship] = &mut fleet.sites;
    let mut twin = Site::hub("hq.lit").await;
    twin.write(SHIP_FILE, &hub.read(SHIP_FILE));
    hub.ok(&format!("backup {}", twin.path("rooms.db").display())).await;
    twin.start().await;
    let second = twin.ports.s2s.number();
    for (from, to) in [(first, second), (second, first), (first, second)] {
        assert!(!ship.run("status").await.out.contains("IdentityInUse"), "so far, it may be a restore");
        ship.edit("peer-hub.yaml", &format!("port: {from}"), &format!("port: {to}"));
        ship.start().await;
        ship.wait_for_finding(CHECK, "✓ authentication").await;
    }
    tokio::join!(ship.wait_for_finding("status", "IdentityInUse"), twin.wait_for_finding("status", "IdentityInUse"));
}

#[tokio::test]
async fn ship_loses_nothing_to_a_running_copy_of_its_store() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    let mut twin = twin_of(ship).await;
    ship.ok(&format!("backup {}", twin.path("rooms.db").display())).await;
    twin.start().await;
    drop(hub.say("one").await);
    hub.wait_for_finding("status", "IdentityInUse").await;
    drop(hub.say("two").await);
    drop(ship.say("aboard").await);
    twin.kill().await;
    drop(hub.say("three").await);
    ship.expect_once("ops", &["one", "two", "three"]).await;
    hub.expect_once("ops", &["aboard"]).await;
}
