//! Follows docs/site-loss.md. The commands and their expected output come from that page.

mod recovery;

use warren_testkit::site::{Fleet, HUB, SERVICE_FILE, SHAREABLE, Site};

use crate::docs::markdown::Page;

const DOMAINS: [&str; 2] = ["hq.example", "ship.example"];
const SHIP: usize = 1;
const RECOVER: &str = "$ muc-node recover\n";
const RESTORE: &str = "peer restore-identity";
const SAVE: &str = "peer save-identity";

/// The page's first block with `text`.
fn block(text: &str) -> String {
    let mut blocks = Page::read("docs/site-loss.md").blocks.into_iter();
    blocks.find(|block| block.text.contains(text)).unwrap_or_else(|| panic!("the page lacks {text}")).text
}

fn commands(text: &str) -> Vec<String> {
    block(text).lines().map(|line| line.strip_prefix("muc-node ").unwrap().to_owned()).collect()
}

/// Runs the command of a console block until it prints the block's output.
async fn follow(site: &Site, text: &str) {
    let block = block(text).replace(DOMAINS[HUB], site.domain);
    let (command, output) = block.strip_prefix("$ muc-node ").unwrap().split_once('\n').unwrap();
    site.wait_until(command, |printed| without_measurements(printed).eq(without_measurements(output))).await;
}

/// A link's rate and bytes, and the start of the compared period, differ from run to run.
fn without_measurements(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(|line| [" (fast, ", ": the ids of "].iter().find_map(|it| line.split_once(it)).map_or(line, |it| it.0))
}

/// Puts the saved identity among the manifests, and refers to it.
pub(super) fn declare_identity(site: &Site) {
    site.write("identity.yaml", &std::fs::read_to_string(site.path("identity.yaml")).unwrap());
    site.edit(SERVICE_FILE, "spec:\n", block("identitySecretRef").strip_prefix("kind: MucService\n").unwrap());
}

async fn talk([hub, ship]: &[Site; 2], text: &str) {
    follow(hub, "peer check").await;
    for (from, to) in [(hub, ship), (ship, hub)] {
        let body = format!("{text} from {}", from.name());
        drop(from.say(&body).await);
        to.expect_once("ops", &[&body]).await;
    }
}

async fn pair_again<const SITES: usize>(fleet: &Fleet<SITES>, hub: usize) {
    let lines = commands("--replace");
    let address = fleet.links[&(SHIP, hub)].addr().to_string();
    let code = fleet.sites[hub].ok(&lines[0].replace("192.0.2.1", &address)).await;
    fleet.sites[SHIP].ok(&lines[1].replace("CODE", &code)).await;
}

#[tokio::test]
async fn ship_reconnects_when_its_deleted_manifest_returns() {
    let mut fleet = Fleet::paired(DOMAINS).await;
    let [hub, ship] = &mut fleet.sites;
    let file = hub.path("manifests/peer-ship.example.yaml");
    std::fs::rename(&file, file.with_extension("yaml.bak")).unwrap();
    hub.start().await;
    hub.wait_for_finding("status", "can return: rooms.ship.example").await;
    drop(ship.say("meanwhile aboard").await);
    drop(hub.say("meanwhile ashore").await);
    std::fs::rename(file.with_extension("yaml.bak"), &file).unwrap();
    hub.ok("reload").await;
    hub.expect_once("ops", &["meanwhile aboard"]).await;
    talk(&fleet.sites, "back").await;
    assert!(!fleet.sites[SHIP].ok("log ops@rooms.ship.example").await.contains("meanwhile ashore"));
}

#[tokio::test]
async fn hub_and_ship_are_rebuilt_from_identities_that_predate_their_pairing() {
    let mut fleet = Fleet::new(DOMAINS).await;
    fleet.start().await;
    for site in &fleet.sites {
        follow(site, SAVE).await;
    }
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    talk(&fleet.sites, "before").await;

    let [hub, ship] = &mut fleet.sites;
    ship.wait_for_statements(1).await;
    hub.lose_store().await;
    drop(ship.say("meanwhile").await);
    hub.assert_fails("peer save-identity identity.yaml", "run `peer restore-identity` instead").await;
    follow(hub, RESTORE).await;
    hub.expect_once("ops", &["meanwhile"]).await;
    hub.ok("recover --wait --trust ship.example").await;
    talk(&fleet.sites, "after").await;

    let [hub, ship] = &mut fleet.sites;
    ship.expect_once("ops", &["before from hq", "before from ship", "meanwhile", "after from hq"]).await;
    declare_identity(ship);
    ship.lose_store().await;
    ship.wait_until_shared().await;
    ship.ok("recover --wait").await;
    hub.wait_for_finding("status", "HistoryWithheld").await;
    hub.ok("recover --wait --release ship.example").await;
    ship.expect_once("ops", &["before from hq"]).await;
    talk(&fleet.sites, "new ship").await;
}

#[tokio::test]
async fn hub_stops_reporting_a_refused_ship_when_that_has_restored_its_identity() {
    let mut fleet = Fleet::paired(DOMAINS).await;
    let [hub, ship] = &mut fleet.sites;
    follow(ship, SAVE).await;
    ship.lose_store().await;
    hub.wait_for_finding("status", "PeerAuthenticationFailed").await;
    follow(ship, RESTORE).await;
    hub.wait_until("status", |status| !status.contains("PeerAuthenticationFailed")).await;
}

#[tokio::test]
async fn backup_from_before_a_rotation_works_with_the_saved_identity() {
    let mut fleet = Fleet::paired(DOMAINS).await;
    let [hub, ship] = &mut fleet.sites;
    follow(hub, SAVE).await;
    hub.back_up().await;
    ship.node().wait_for_log(&hub.rotate_key().await).await;
    hub.wait_for_finding("status", "IdentityOutdated").await;
    follow(hub, SAVE).await;
    hub.wait_until("status", |status| !status.contains("IdentityOutdated")).await;
    hub.lose_store().await;
    follow(hub, RESTORE).await;
    talk(&fleet.sites, "restored").await;
}

#[tokio::test]
async fn hub_is_rebuilt_after_a_rotation_and_a_ship_reconnects_its_members_only_copy() {
    let mut fleet = Fleet::new(DOMAINS).await;
    let members = "config: {membersOnly: true}, affiliations: {entries: [{jid: alice@ship.example, affiliation: Member}, \
                   {jid: alice@hq.example, affiliation: Owner}]}";
    fleet.sites[HUB].declare_room("ops", &format!("{members}, {SHAREABLE}"));
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops").await;
    let [hub, ship] = &mut fleet.sites;
    ship.wait_until_shared().await;
    drop(hub.say("before").await);
    ship.expect_once("ops", &["before"]).await;
    ship.stop().await;
    hub.rotate_key().await;
    follow(hub, SAVE).await;
    declare_identity(hub);
    hub.lose_store().await;
    ship.start().await;
    ship.wait_for_finding("status", "CopyDetached").await;
    // The ship's report, which also names `JoinRefused`, can precede the hub's own problem.
    let status = hub.wait_for_finding("status", "JoinRefused (").await;
    let words = status.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("so run `recover` first") && !words.contains("correct the FederationPeer"), "{status}");
    drop(ship.say("detached").await);
    follow(hub, RECOVER).await;
    ship.wait_for_finding("peers", "Joined").await;
    drop(ship.say("ahoy").await);
    hub.expect_once("ops", &["detached"]).await;
    hub.expect_once("ops", &["ahoy"]).await;
    drop(hub.say("after").await);
    ship.expect_once("ops", &["before", "detached", "ahoy", "after"]).await;
}

#[tokio::test]
async fn new_codes_replace_a_lost_identity_and_a_stolen_key() {
    let mut fleet = Fleet::paired(DOMAINS).await;
    fleet.sites[HUB].lose_store().await;
    pair_again(&fleet, HUB).await;
    talk(&fleet.sites, "lost").await;
    for line in commands("muc-node peer rotate-key") {
        fleet.sites[SHIP].ok(&line).await;
    }
    pair_again(&fleet, HUB).await;
    talk(&fleet.sites, "stolen").await;
}

/// Stops `lost`, and starts it with nothing but its identity and the export of `other`.
async fn restore_export(lost: &mut Site, other: &Site) {
    follow(lost, SAVE).await;
    declare_identity(lost);
    lost.stop().await;
    std::fs::remove_file(lost.path("rooms.db")).unwrap();
    let lines = commands("muc-node export");
    let export = lines[0].replace(DOMAINS[SHIP], other.domain);
    let (export, file) = export.split_once(" > ").unwrap();
    std::fs::write(lost.path(file), other.ok(export).await).unwrap();
    lost.ok(&lines[1].replace(DOMAINS[HUB], lost.domain).replace("DIR", "manifests")).await;
    lost.start().await;
}

#[tokio::test]
async fn rebuilt_hub_or_ship_gets_an_archive_from_the_export_of_the_other() {
    for lost in [HUB, SHIP] {
        let mut fleet = Fleet::paired(DOMAINS).await;
        talk(&fleet.sites, "before").await;
        let [site, other] = fleet.sites.get_disjoint_mut([lost, 1 - lost]).unwrap();
        restore_export(site, other).await;
        fleet.sites[SHIP].wait_until_shared().await;
        talk(&fleet.sites, "after").await;
        for site in &fleet.sites {
            site.expect_once("ops", &["before from hq", "before from ship", "after from hq"]).await;
        }
    }
}
