//! A guest link opens only the room for which it was created.

use warren_testkit::direct::DirectClient;

use super::client::{connect_session, http, submit};
use super::site::{ROOM, WebSite};
use crate::deleted_accounts::create_private_room;

/// Returns the path of a new link.
async fn create_link(site: &WebSite, room: &str) -> String {
    let url = site.ok(&format!("guest-link create {room} --max-uses=9")).await;
    url.trim()[url.find("/invite/").unwrap()..].to_owned()
}

async fn redeem(site: &WebSite, link: &str) -> DirectClient {
    connect_session(site.addr, submit(site.addr, link, "", "nick=Visitor").await.cookie()).await
}

#[tokio::test]
async fn link_and_its_guests_end_with_a_temporary_room() {
    const MEETING: &str = "meeting@rooms.example.test";
    let site = WebSite::on_loopback("guests: Invited").await;
    let mut ann = site.occupant().await;
    ann.join(MEETING, "Ann").await.unwrap();
    let link = create_link(&site, MEETING).await;
    let mut guest = redeem(&site, &link).await;

    ann.send(&format!("<presence type='unavailable' to='{MEETING}/Ann'/>")).await.unwrap();
    ann.skip_to("unavailable").await;
    ann.join(MEETING, "Ann").await.unwrap();
    assert_eq!(http(site.addr, &format!("GET {link}"), &[], "").await.status, 404);
    guest.skip_to("the guest access has expired").await;
}

#[tokio::test]
async fn revoked_guest_is_told_so_and_gets_no_password_form() {
    let site = WebSite::on_loopback("guests: Invited").await;
    let link = create_link(&site, ROOM).await;
    let cookies = submit(site.addr, &link, "", "nick=Visitor").await.cookies();
    let list = site.ok("guest-link list").await;
    let id = list.lines().find_map(|line| line.split_whitespace().next()?.parse::<u64>().ok()).unwrap();
    site.ok(&format!("guest-link revoke {id}")).await;
    for path in ["/", "/?ended"] {
        let page = site.get(path, &cookies).await.body;
        assert!(page.contains("for a new link") && !page.contains("password"), "{page}");
    }
    assert!(site.get("/?account", &cookies).await.body.contains("password"));
}

#[tokio::test]
async fn link_for_a_declared_room_works_before_and_after_its_first_use() {
    let site = WebSite::on_loopback("guests: Invited").await;
    let link = create_link(&site, ROOM).await;
    let mut guests = Vec::new();
    for nick in ["First", "Second"] {
        let mut guest = redeem(&site, &link).await;
        let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
        guest.send(&format!("<presence to='{ROOM}/{nick}'>{muc}</presence>")).await.unwrap();
        let presence = guest.skip_to("code='110'").await;
        assert!(presence.contains("affiliation='member'"), "{presence}");
        guests.push(guest);
    }
}

#[tokio::test]
async fn removing_or_banning_a_guest_closes_the_link_but_keeps_its_other_guests() {
    const MEETING: &str = "meeting@rooms.example.test";
    let site = WebSite::on_loopback("guests: Invited").await;
    let mut ann = site.occupant().await;
    create_private_room(&mut ann, MEETING).await.unwrap();
    let other_link = create_link(&site, MEETING).await;
    for is_ban in [false, true] {
        let link = create_link(&site, MEETING).await;
        let mut removed = redeem(&site, &link).await;
        let mut other = redeem(&site, &link).await;
        removed.join(MEETING, "Rude").await.unwrap();
        let item = if is_ban {
            format!("<item jid='{}' affiliation='outcast'/>", removed.bare())
        } else {
            "<item nick='Rude' role='none'/>".to_owned()
        };
        let request = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
        ann.ask("set", Some(MEETING), &request).await;
        removed.skip_to("unavailable").await;
        assert_eq!(http(site.addr, &format!("GET {link}"), &[], "").await.status, 404);
        ann.skip_to("guest-link-closed").await;
        other.join(MEETING, &format!("Polite {is_ban}")).await.unwrap();
    }
    redeem(&site, &other_link).await.join(MEETING, "Late").await.unwrap();
}
