//! Only the same tenant's room, on a site with a certificate from the listed CA, takes part.

use warren_testkit::peers::Ca;
use warren_testkit::site::{SERVICE_FILE, manifest};

use super::company::{ALL, Company, EAST, NORTH, ROOM_FILE, WEST, certify, expect_clean_status, expect_stored, others};

/// Starts all sites, and lets `outsider` write apart from the others.
async fn talk_apart(company: &mut Company, outsider: usize) {
    for site in ALL {
        company.start(site).await;
    }
    company.talk(&[outsider]).await;
    company.talk(&others(outsider)).await;
}

/// Checks that nothing of [`talk_apart`] has crossed in either direction.
async fn expect_apart(company: &mut Company, outsider: usize) {
    company.talk(&others(outsider)).await;
    let name = company.site(outsider).name();
    for site in ALL {
        let mut own = company.written.clone();
        own.retain(|label| label.contains(name) == (site == outsider));
        expect_stored(company.site(site), &own).await;
        assert_eq!(company.user(site).drain().await.len(), own.len());
    }
    for site in others(outsider) {
        // A notice may say that the site is unreachable.
        for entry in company.site(site).log("ops").await.iter().filter(|entry| entry["kind"] != "notice") {
            assert!(!entry.to_string().contains(name), "{entry}");
        }
    }
}

#[tokio::test]
async fn room_of_another_tenant_neither_sends_nor_receives() {
    for outsider in [EAST, NORTH] {
        let mut company = Company::new().await;
        for file in [SERVICE_FILE, ROOM_FILE] {
            company.site(outsider).edit(file, "namespace: sre", "namespace: web");
        }
        talk_apart(&mut company, outsider).await;
        company.site(EAST).node().wait_for_log("differ in their namespace").await;
        expect_apart(&mut company, outsider).await;
        expect_clean_status(company.site(EAST)).await;
    }
}

#[tokio::test]
async fn room_that_is_handed_to_another_tenant_reports_no_outage() {
    let company = Company::running().await;
    let east = company.site(EAST);
    east.edit(ROOM_FILE, "deletionPolicy: Destroy", "deletionPolicy: Retain");
    east.ok("reload").await;
    let room = east.remove(ROOM_FILE).await.replace("namespace: sre", "namespace: web");
    east.edit(
        SERVICE_FILE,
        "tenants: [{namespace: sre",
        "handovers: [{room: ops, namespace: web}], tenants: [{namespace: web",
    );
    east.write(ROOM_FILE, &room);
    east.ok("reload").await;
    east.node().wait_for_log("differ in their namespace").await;
    east.wait_until("peers", |table| table.matches("Rejected").count() == 2).await;
    expect_clean_status(east).await;
}

#[tokio::test]
async fn site_whose_room_is_open_gets_nothing_and_all_say_why() {
    for outsider in [EAST, NORTH] {
        let mut company = Company::new().await;
        company.site(outsider).edit(ROOM_FILE, "membersOnly: true", "membersOnly: false");
        talk_apart(&mut company, outsider).await;
        company.site(outsider).wait_for_finding("status", "is open on this site, but members-only on the peer").await;
        for site in others(outsider) {
            company.site(site).wait_for_finding("status", "is members-only on this site, but open on the peer").await;
        }
        expect_apart(&mut company, outsider).await;

        company.site(outsider).edit(ROOM_FILE, "membersOnly: false", "membersOnly: true");
        company.site(outsider).ok("reload").await;
        company.expect_archives(&ALL).await;
    }
}

#[tokio::test]
async fn certificate_from_another_ca_is_refused_even_if_the_node_trusts_that_ca_for_other_servers() {
    let mut company = Company::new().await;
    let public = Ca::new(&company.site(NORTH).path("public")).unwrap();
    certify(&mut company.fleet.sites[NORTH], &public);
    for site in &mut company.fleet.sites {
        site.flags.push(format!("--s2s-ca={}", public.path().display()));
    }
    talk_apart(&mut company, NORTH).await;
    for site in [EAST, WEST] {
        company.site(site).wait_for_finding("status", "PeerAuthenticationFailed").await;
    }
    let report = company.site(EAST).wait_for_finding("peer check north", "× authentication").await;
    assert!(report.contains("spec.equalSites.caSecretRef") && !report.contains("FederationPeer"), "{report}");
    expect_apart(&mut company, NORTH).await;
}

#[tokio::test]
async fn dialback_from_the_address_of_a_listed_site_is_refused() {
    let mut company = Company::new().await;
    let endpoint = format!("{{host: s2s.east.lit, port: {}}}", company.site(EAST).ports.s2s.number());
    let north = &mut company.fleet.sites[NORTH];
    let service = north.read(SERVICE_FILE);
    let (without_list, _) = service.split_once(", equalSites: {").unwrap();
    north.write(SERVICE_FILE, &format!("{without_list}}}}}"));
    north.edit(SERVICE_FILE, "s2s: {}", "s2s: {mechanisms: [Dialback]}");
    north.edit(SERVICE_FILE, "equalSites: true", "peers: [east]");
    north.edit(ROOM_FILE, "equalSites: true", "jidExposure: Real, uplink: {candidates: [{peer: east}]}");
    let peer = format!("domain: rooms.east.lit, vouch: {{domains: [east.lit]}}, endpoints: [{endpoint}]");
    north.write("east.yaml", &manifest("FederationPeer", "east", &peer));
    north.flags.retain(|flag| !flag.starts_with("--s2s-"));
    talk_apart(&mut company, NORTH).await;
    company.site(EAST).node().wait_for_log("dialback refused").await;
    expect_apart(&mut company, NORTH).await;
}
