//! Tests of `muc-node peer`, with a process for each site.

pub mod access;
pub mod all_sites;
mod audit;
mod damage;
mod declared_rooms;
mod deletions;
mod ended_rooms;
mod guards;
mod hub_change;
mod identity;
mod link;
mod members;
mod moderation;
mod site_loss;
mod standby;
pub mod survival;

use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use warren_testkit::direct::Connector;
use warren_testkit::peers::Port;
use warren_testkit::site::{Fleet, SERVICE_FILE, Site, manifest};

const USED: &str = "its pairing code has already been used";

/// Starts a hub and a ship that are not paired yet.
async fn two_sites() -> [Site; 2] {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    fleet.start().await;
    fleet.sites
}

/// Declares a peer that is not paired. `more` holds further fields of its spec.
async fn declare_peer(site: &Site, name: &str, more: &str) {
    let spec = format!("domain: rooms.{name}, vouch: {{domains: [{name}]}}, auth: {{mechanism: Dialback}}, {more}");
    site.write("plain.yaml", &manifest("FederationPeer", "plain", &spec));
    site.ok("reload").await;
}

#[tokio::test]
async fn a_code_pairs_exactly_one_site() {
    let [mut hub, ship] = two_sites().await;
    let code = hub.invite("ship.lit").await;
    hub.assert_fails("peer check ship.lit", "\"connection\"").await;
    hub.kill().await;
    assert!(ship.ok(&format!("peer join {code}")).await.contains("trusts rooms.hq.lit to relay"));
    assert_eq!(ship.path("manifests/peer-hub.yaml").metadata().unwrap().permissions().mode() & 0o007, 0);
    hub.start().await;
    ship.wait_until_shared().await;
    assert!(ship.ok(&format!("peer join {code}")).await.contains("Nothing has changed"));

    let mut second = Site::new("ship.lit").await;
    second.start().await;
    second.ok(&format!("peer join {code}")).await;
    tokio::join!(second.wait_for_finding("status", USED), hub.wait_for_finding("status", USED));
    second.assert_fails("peer check hub", "\"authentication\"").await;

    let mut ashore = hub.say("anyone there?").await;
    let _aboard = ship.say("ahoy").await;
    ashore.expect_body("ahoy").await.unwrap();
    assert_eq!(hub.ok("peer check ship.lit").await.matches('✓').count(), 6);
    hub.wait_for_finding("peers", "paired").await;
    assert!(!ship.ok("rooms").await.contains("board"));
}

#[tokio::test]
async fn lists_and_codes_are_understood_as_people_type_and_paste_them() {
    let [hub, ship] = two_sites().await;
    let lists =
        ["--rooms", "ops, board", "--users", "ship.lit, crew.lit", "--address", &hub.ports.s2s.addr().to_string()];
    let invited = hub.run_args(&[&["peer", "invite", "ship.lit"][..], &lists].concat()).await;
    assert_eq!(invited.code, 0, "{}", invited.err);
    let code = invited.out.trim();
    let (start, end) = code.split_at(70);
    for text in [
        format!("\u{feff}{code}\r\n"),
        format!("`{code}`"),
        format!("Run “peer join {code}”. Thanks."),
        format!("{code}."),
        format!("> {start}\u{200b}\n> {end}"),
        code.replacen('w', "W", 1),
        format!("{}{}", invited.err, invited.out),
    ] {
        let joined = ship.run_args(&["peer", "join", &text]).await;
        assert_eq!(joined.code, 0, "{text}: {}", joined.err);
    }
    let both = format!("{code} {}", hub.invite("tug.lit").await);
    assert!(ship.run_args(&["peer", "join", &both]).await.err.contains("several pairing codes"));
    ship.wait_for_finding("peer check hub", "rooms: 2 joined").await;
}

#[tokio::test]
async fn invalid_codes_and_invitations_change_nothing() {
    let [hub, ship] = two_sites().await;
    let expired = hub.invite("ship.lit --expires 1s").await;
    let foreign = hub.invite("tug.fleet.lit").await;
    let files = [hub.file_count(), ship.file_count()];
    hub.assert_fails("peer", "muc-node peers").await;
    for (args, error) in [
        ("ship.lit", "--replace"),
        ("ferry", "--users"),
        ("ferry --users ferry.lit,ship.lit", "overlaps"),
        ("ferry --users ferry.lit,*.fleet.lit", "overlaps"),
        ("ferry --users ferry.lit,hq.lit", "a domain of this site"),
        ("ferry --users ferry.lit,ferry.lit", "nothing was applied"),
    ] {
        hub.assert_fails(&hub.invitation(args), error).await;
    }
    assert!(!hub.wait_for_finding("status", "its pairing code has expired").await.contains("ferry"));
    for (code, error) in [
        ("hello", "not a pairing code"),
        (&foreign[..100], "incomplete"),
        (&foreign, "--domain rooms.ship.lit --users ship.lit"),
        (&expired, "expired at"),
    ] {
        ship.assert_fails(&format!("peer join {code}"), error).await;
    }
    assert_eq!([hub.file_count(), ship.file_count()], files);
    hub.edit("peer-tug.fleet.lit.yaml", "- tug.fleet.lit", "- ship.lit");
    hub.assert_fails("reload", "overlaps with the users of FederationPeer").await;
}

#[tokio::test]
async fn printed_manifests_pair_sites_and_the_hub_enforces_the_expiry() {
    let [hub, ship] = two_sites().await;
    let files = [hub.file_count(), ship.file_count()];
    let invitation = hub.run(&hub.invitation("ship.lit --profile slow --print")).await;
    let join = format!("peer join --print {}", invitation.err.lines().last().unwrap());
    let manifests = ship.ok(&join).await;
    assert_eq!(ship.ok(&join).await, manifests);
    assert_eq!([hub.file_count(), ship.file_count()], files);

    let expiry = invitation.out.lines().map(str::trim).find(|line| line.starts_with("expires:")).unwrap();
    let expired = invitation.out.replace(expiry, "expires: '2020-01-01T00:00:00Z'");
    hub.write("git.yaml", &expired);
    ship.write("git.yaml", &manifests);
    tokio::join!(hub.ok("reload"), ship.ok("reload"));
    ship.wait_for_finding("peer check hub", "its pairing code has expired").await;
    // The expiry does not end a pairing.
    for manifest in [&invitation.out, &expired] {
        hub.write("git.yaml", manifest);
        hub.ok("reload").await;
        ship.wait_until_shared().await;
    }
    let revoked = hub.run("peer revoke ship.lit --yes").await;
    assert!(
        revoked.code == 0 && revoked.err.contains("delete the FederationPeer from your manifests"),
        "{}",
        revoked.err
    );
    ship.wait_for_finding("peer check hub", "its pairing was revoked").await;
}

#[tokio::test]
async fn both_sites_rotate_their_keys_and_the_old_ones_stop_working() {
    let [mut hub, mut ship] = two_sites().await;
    ship.join(&hub.invite("ship.lit").await).await;
    let mut old_ship = Site::new("ship.lit").await;
    let mut old_hub = Site::hub("hq.lit").await;
    for (site, copy, file) in [(&ship, &old_ship, "peer-hub.yaml"), (&hub, &old_hub, "peer-ship.lit.yaml")] {
        site.ok(&format!("backup {}", copy.path("rooms.db").display())).await;
        copy.write(file, &site.read(file));
    }
    hub.node().wait_for_log(&ship.rotate_key().await).await;
    ship.node().wait_for_log(&hub.rotate_key().await).await;

    ship.kill().await;
    hub.rotate_key().await;
    let newest = hub.rotate_key().await;
    tokio::join!(ship.start(), old_ship.start());
    ship.node().wait_for_log(&newest).await;
    ship.wait_until_shared().await;
    old_ship.wait_for_finding("peer check hub", USED).await;

    hub.kill().await;
    std::mem::swap(&mut hub.ports.s2s, &mut old_hub.ports.s2s);
    old_hub.start().await;
    ship.wait_for_finding("peer check hub", "does not have the hub's key").await;
}

#[tokio::test]
async fn restarted_hub_does_not_look_up_a_removed_site_in_the_dns() {
    let [mut hub, ship] = two_sites().await;
    ship.join(&hub.invite("ship.lit").await).await;
    ship.wait_until_shared().await;
    hub.ok("peer revoke ship.lit --yes").await;
    hub.start().await;
    let mut client = hub.enter(&hub.room("plans")).await.unwrap();
    let invitation = format!("<x xmlns='{}'><invite to='ops@rooms.ship.lit'/></x>", warren_xmpp::ns::MUC_USER);
    client.send(&format!("<message to='{}'>{invitation}</message>", hub.room("plans"))).await.unwrap();
    hub.node().wait_for_log("its FederationPeer was deleted").await;
}

#[tokio::test]
async fn a_revoked_site_returns_only_with_a_new_code() {
    let [hub, ship] = two_sites().await;
    ship.join(&hub.invite("ship.lit").await).await;
    let manifest = hub.read("peer-ship.lit.yaml");
    hub.assert_fails("peer revoke ship.lit", "--yes").await;
    hub.ok("peer revoke ship.lit --yes").await;
    let revoked = Instant::now();
    ship.node().wait_for_log("compact link ended").await;
    assert!(revoked.elapsed() < Duration::from_secs(10));
    // The hub still has output for the ship, and must not look for it in the DNS.
    hub.node().wait_for_log("its FederationPeer was deleted").await;
    ship.wait_for_finding("peer check hub", "the hub has no pairing with this site").await;

    hub.write("peer-ship.lit.yaml", &manifest);
    hub.ok("reload").await;
    ship.wait_for_finding("peer check hub", "its pairing was revoked").await;
    let code = hub.invite("ship.lit --replace").await;
    ship.wait_for_finding("peer check hub", "neither the paired key nor the current pairing code").await;
    ship.join(&format!("{code} --replace")).await;
}

#[tokio::test]
async fn check_names_the_failing_step_and_a_paired_peer_gets_no_dialback() {
    let [hub, ship] = two_sites().await;
    declare_peer(&ship, "hq.lit", "profile: Normal").await;
    ship.wait_for_finding("peers", "Untested").await;
    ship.assert_fails("peer check plain", "\"address\"").await;
    let closed = Port::reserve().unwrap();
    let endpoint = |port: &Port| format!("endpoints: [{{host: 127.0.0.1, port: {}}}]", port.number());
    declare_peer(&ship, "hq.lit", &endpoint(&closed)).await;
    ship.wait_for_finding("peer check plain", "× connection").await;
    // The hub dials back to loopback only for a domain that its manifests name.
    hub.declare_room("visitors", "openTo: [rooms.ship.lit]");
    hub.ok("reload").await;
    hub.dns.srv("xmpp-server", "rooms.ship.lit", ship.ports.s2s.number()).await.unwrap();
    declare_peer(&ship, "hq.lit", &endpoint(&hub.ports.s2s)).await;
    ship.wait_for_finding("peer check plain", "✓ authentication: dialback").await;

    hub.invite("ship.lit").await;
    for profile in ["Normal", "Slow"] {
        declare_peer(&ship, "hq.lit", &format!("profile: {profile}, {}", endpoint(&hub.ports.s2s))).await;
        ship.wait_for_finding("peer check plain", "× authentication").await;
    }
}

#[tokio::test]
async fn a_paired_site_speaks_only_for_its_own_users() {
    let [hub, mut ship] = two_sites().await;
    hub.invite("tug.lit").await;
    ship.join(&hub.invite("ship.lit").await).await;
    let mut ashore = hub.say("listening").await;
    let service = ship.read(SERVICE_FILE);
    for users in ["hq.lit", "tug.lit", "ship.lit"] {
        ship.write(SERVICE_FILE, &service.replace("\"ship.lit\"", users));
        ship.kill().await;
        ship.start().await;
        ship.wait_until_shared().await;
        let mut aboard = Connector::plain(ship.ports.c2s.addr(), users).login("alice", &ship.password).await.unwrap();
        let body = format!("speaking for {users}");
        aboard.join(&ship.room("ops"), &format!("alice of {users} at ship.lit")).await.unwrap();
        aboard.send_groupchat(&ship.room("ops"), &body).await.unwrap();
        aboard.expect_body(&body).await.unwrap();
        if users != "ship.lit" {
            ship.wait_for_finding("peers", &format!("refuses the users of {users}")).await;
        }
        let leave = format!("<presence to='ops@rooms.ship.lit/alice of {users} at ship.lit' type='unavailable'/>");
        aboard.send(&leave).await.unwrap();
        aboard.expect("the leave", |stanza| stanza.attr("type") == Some("unavailable")).await.unwrap();
    }
    // A site's messages arrive in order.
    ashore.expect_body("speaking for ship.lit").await.unwrap();
    let rest = ashore.collect(Duration::from_millis(50)).await.unwrap();
    for stanza in rest.iter().map(String::from) {
        assert!(!stanza.contains("speaking for"), "{stanza}");
        assert!(!stanza.contains("at ship.lit") || stanza.contains("alice of ship.lit"), "{stanza}");
    }
}

#[tokio::test]
async fn ship_with_a_certificate_needs_no_open_port_on_a_normal_link() {
    let mut fleet = Fleet::with_certificates(["hq.lit", "ship.lit"]).await;
    let spec = "domain: rooms.ship.lit, vouch: {domains: [ship.lit]}, rooms: {localparts: [ops]}, offersRooms: true, \
                auth: {mechanism: External}, compactLink: true";
    fleet.sites[0].write("ship.yaml", &manifest("FederationPeer", "ship", spec));
    fleet.declare_peer(1, 0, "vouch: {any: true}, subscribe: true, compactLink: true");
    fleet.start().await;
    for text in ["first", "after a restart"] {
        let [hub, ship] = &mut fleet.sites;
        ship.wait_for("rooms", "ops@").await;
        drop(hub.say(text).await);
        ship.expect_once("ops", &[text]).await;
        hub.wait_for("peer check ship", "✓ authentication: certificate").await;
        hub.start().await;
    }
}

#[tokio::test]
async fn printed_secret_command_names_the_namespace_and_applies() {
    let [hub, ship] = two_sites().await;
    let printed = ship.run(&format!("peer join {} --print=values", hub.invite("ship.lit").await)).await.err;
    assert!(
        printed.contains("hub-pairing --namespace=default ") && printed.contains("| kubectl apply -f -"),
        "{printed}"
    );
}

mod system {
    use warren_test_postgres::Server;

    use super::*;

    #[tokio::test]
    async fn the_nodes_of_a_hub_share_its_key_and_its_pairings() {
        let url = tokio::task::spawn_blocking(|| Server::shared().database_url()).await.unwrap().unwrap();
        let mut hub = Site::hub("hq.lit").await;
        let mut ship = Site::new("ship.lit").await;
        hub.store = url;
        tokio::join!(hub.start(), ship.start());
        let second = hub.add_node(hub.binary).await;
        // The commands run on one node, and the ship connects to the other.
        ship.join(&hub.ok(&format!("peer invite ship.lit --rooms ops --address {second}")).await).await;
        hub.ok("peer check ship.lit").await;
        hub.ok("peer save-identity identity.yaml").await;
        hub.ok("peer restore-identity identity.yaml").await;
        ship.node().wait_for_log(&hub.rotate_key().await).await;
        ship.wait_until_shared().await;
        let manifest = hub.read("peer-ship.lit.yaml");
        hub.ok("peer revoke ship.lit --yes").await;
        ship.wait_for_finding("status", "the hub has no pairing with this site").await;
        hub.write("peer-ship.lit.yaml", &manifest);
        hub.ok("reload").await;
        ship.wait_for_finding("peer check hub", "its pairing was revoked").await;
    }
}

#[tokio::test]
async fn check_reports_a_peer_that_is_lost_while_it_waits_for_the_rooms() {
    let mut fleet = Fleet::of([Site::new("hq.lit").await, Site::new("ship.lit").await]);
    fleet.start().await;
    fleet.pair(0, 1, "--all-rooms").await;
    let [hub, ship] = &mut fleet.sites;
    ship.wait_for("peers", "Connected").await;
    // Without a shared room, the check waits for a tenth of this time.
    ship.edit("peer-hub.yaml", "spec:\n", "spec:\n  timers: {ackTimeout: 10m}\n");
    ship.ok("reload").await;
    let loss = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        hub.kill().await;
    };
    let (check, ()) = tokio::join!(ship.run("peer check hub"), loss);
    assert!(check.code == 1 && check.out.contains("× connection"), "{}{}", check.out, check.err);
}
