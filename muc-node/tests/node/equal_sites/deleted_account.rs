//! Each equal site has its own list of members.

use anyhow::Result;

use super::company::{ALL, Company, EAST, ROOM, ROOM_FILE};
use crate::deleted_accounts::{members, set_affiliation};

#[tokio::test]
async fn deleted_account_leaves_the_list_of_every_site() -> Result<()> {
    let mut company = Company::new().await;
    for site in ALL {
        company.site(site).write(ROOM_FILE, &ROOM.replace("Member", "Owner"));
        company.start(site).await;
    }
    company.site(EAST).ok("account add ann").await;
    let mut owners = Vec::new();
    for site in ALL {
        let room = company.site(site).room("ops");
        let mut owner = company.site(site).login("bob").await?;
        set_affiliation(&mut owner, &room, "ann@east.lit", "member").await?;
        owners.push((owner, room));
    }
    company.site(EAST).ok("account delete ann --yes").await;
    assert!(!members(&mut owners[EAST].0, &company.site(EAST).room("ops")).await.contains("ann@"));
    company.site(EAST).ok("account release ann").await;
    for (owner, room) in &mut owners {
        let list = members(owner, room).await;
        assert!(list.contains("bob@") && !list.contains("ann@"), "{list}");
    }
    Ok(())
}

#[tokio::test]
async fn repeated_erasure_of_a_group_member_shows_which_sites_have_confirmed() {
    let company = Company::running().await;
    company.site(EAST).ok("erase alice@east.lit --yes").await;
    let is_confirmed = |report: &str| report.contains("Confirmed by: rooms.north.lit, rooms.west.lit");
    company.site(EAST).wait_until("erase alice@east.lit", is_confirmed).await;
}
