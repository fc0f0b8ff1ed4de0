//! Each cluster applies a change at its own time.

use warren_testkit::site::Site;

use super::company::{ALL, Company, EAST, NORTH, ROOM, ROOM_FILE, WEST, expect_clean_status, expect_stored, stored};

fn delete_room(site: &Site) {
    std::fs::remove_file(site.path("manifests").join(ROOM_FILE)).unwrap();
}

async fn apply_room(company: &mut Company, site: usize) {
    company.site(site).write(ROOM_FILE, ROOM);
    company.site(site).ok("reload").await;
    company.enter(site).await;
}

async fn apply_list(company: &Company, site: usize, listed: &[usize]) {
    company.declare_service(site, listed);
    company.site(site).ok("reload").await;
}

#[tokio::test]
async fn room_works_before_the_first_site_has_it_and_the_commands_know_the_sites() {
    let mut company = Company::new().await;
    delete_room(company.site(EAST));
    company.start(NORTH).await;
    company.talk(&[NORTH]).await;
    company.fleet.sites[EAST].start().await;
    company.start(WEST).await;
    company.talk(&[WEST, NORTH]).await;
    company.expect_agreement(&[WEST, NORTH]).await;
    expect_clean_status(company.site(EAST)).await;

    apply_room(&mut company, EAST).await;
    company.talk(&ALL).await;
    company.expect_agreement(&ALL).await;

    let west = company.site(WEST);
    let report = west.wait_for("peer check east", "✓ archives").await;
    assert!(report.contains("✓ rooms: 1 joined (ops)"), "{report}");
    let report = west.wait_for("peer check rooms.north.lit", "through another equal site").await;
    assert!(report.contains("✓ authentication: certificate") && !report.contains("pairing"), "{report}");
    west.wait_until("peers", |table| table.lines().filter(|line| line.contains("Connected")).count() == 2).await;
}

#[tokio::test]
async fn one_edit_adds_or_removes_a_site_and_status_reports_the_unfinished_rollout() {
    let mut company = Company::new().await;
    for site in [EAST, WEST] {
        company.declare_service(site, &[EAST, WEST]);
        company.start(site).await;
    }
    company.talk(&[EAST, WEST]).await;

    company.start(NORTH).await;
    apply_list(&company, EAST, &ALL).await;
    for site in [EAST, WEST] {
        company.site(site).wait_for_finding("status", "EqualSitesDiffer").await;
    }
    company.talk(&ALL).await;
    apply_list(&company, WEST, &ALL).await;
    company.expect_agreement(&ALL).await;

    apply_list(&company, NORTH, &[WEST, NORTH]).await;
    company.site(WEST).wait_for_finding("status", "EqualSitesDiffer").await;
    company.talk(&ALL).await;
    company.expect_archives(&ALL).await;
    apply_list(&company, WEST, &[WEST, NORTH]).await;
    company.lose(EAST).await;
    company.talk(&[WEST, NORTH]).await;
    company.expect_archives(&[WEST, NORTH]).await;

    // The messages of the removed site also survive a later loss.
    company.lose(WEST).await;
    company.rebuild(WEST).await;
    company.expect_agreement(&[WEST, NORTH]).await;
}

#[tokio::test]
async fn destroyed_archive_does_not_return_from_sites_that_still_have_it() {
    let mut company = Company::running().await;
    company.expect_archives(&ALL).await;
    let mut first_kept = [0; ALL.len()];
    for site in ALL {
        delete_room(company.site(site));
        company.site(site).ok("reload").await;
        apply_room(&mut company, site).await;
        assert_eq!(stored(company.site(site)).await, [""; 0]);
        first_kept[site] = company.written.len();
        company.talk(&ALL).await;
        let neighbour = if site == EAST { WEST } else { EAST };
        company.site(site).wait_for(&format!("peer check {}", company.site(neighbour).name()), "✓ archives").await;
        for site in ALL {
            expect_stored(company.site(site), &company.written[first_kept[site]..]).await;
        }
    }
    for site in ALL {
        expect_clean_status(company.site(site)).await;
        company.user(site).drain().await;
    }
}

mod system {
    use crate::equal_sites::company::{ALL, Company, others};

    async fn install(order: [usize; 3]) {
        let mut company = Company::new().await;
        for count in 1..=order.len() {
            company.start(order[count - 1]).await;
            company.talk(&order[..count]).await;
        }
        company.expect_agreement(&ALL).await;
    }

    #[tokio::test]
    async fn sites_are_installed_in_every_order() {
        for first in ALL {
            let [a, b] = others(first);
            tokio::join!(install([first, a, b]), install([first, b, a]));
        }
    }
}
