//! A ban on one site hides a private room from the person on the others.

use warren_xmpp::ns;

use super::company::{ALL, Company, EAST, ROOM, ROOM_FILE, WEST};
use crate::common::eventually;

const TITLE: &str = "Takeover";

/// Whether the room list and the room's details show Bob its title on `WEST`.
async fn shown_titles(company: &Company) -> [bool; 2] {
    let site = company.site(WEST);
    let mut bob = site.login("bob").await.unwrap();
    let query = |namespace| format!("<query xmlns='{namespace}'/>");
    let list = bob.ask("get", Some(&format!("rooms.{}", site.domain)), &query(ns::DISCO_ITEMS)).await;
    let details = bob.ask("get", Some(&site.room("ops")), &query(ns::DISCO_INFO)).await;
    [list.contains(TITLE), details.contains(TITLE)]
}

#[tokio::test]
async fn person_who_is_banned_on_another_site_gets_no_title_until_the_ban_ends() {
    let mut company = Company::new().await;
    let owner = "affiliations: {entries: [{jid: alice@east.lit, affiliation: Owner}]}";
    for site in ALL {
        company.site(site).write(ROOM_FILE, &format!("{ROOM}  title: {TITLE}\n  {owner}\n"));
        company.start(site).await;
    }
    company.talk(&ALL).await;
    assert_eq!(shown_titles(&company).await, [true; 2]);

    let mut alice = company.site(EAST).login("alice").await.unwrap();
    for (affiliation, is_shown) in [("outcast", false), ("none", true)] {
        let query =
            format!("<query xmlns='{}'><item jid='bob@east.lit' affiliation='{affiliation}'/></query>", ns::MUC_ADMIN);
        let response = alice.ask("set", Some(&company.site(EAST).room("ops")), &query).await;
        assert!(!response.contains("<error"), "{response}");
        eventually(affiliation, async || shown_titles(&company).await == [is_shown; 2]).await;
    }
}
