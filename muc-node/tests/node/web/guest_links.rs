//! A guest link opens only the room for which it was created.

use super::client::{Xmpp, http, submit};
use super::site::{ROOM, WebSite};

/// Returns the path of a new link.
async fn create_link(site: &WebSite, room: &str) -> String {
    let url = site.ok(&format!("guest-link create {room} --max-uses=9")).await;
    url.trim()[url.find("/invite/").unwrap()..].to_owned()
}

async fn redeem(site: &WebSite, link: &str) -> Xmpp {
    Xmpp::with_session(site.addr, submit(site.addr, link, "", "nick=Visitor").await.cookie()).await
}

#[tokio::test]
async fn link_and_its_guests_end_with_a_temporary_room() {
    const MEETING: &str = "meeting@rooms.example.test";
    let site = WebSite::on_loopback("guests: Invited").await;
    let mut ann = site.occupant().await;
    ann.join(MEETING, "Ann").await;
    let link = create_link(&site, MEETING).await;
    let mut guest = redeem(&site, &link).await;

    ann.send(&format!("<presence xmlns='jabber:client' type='unavailable' to='{MEETING}/Ann'/>")).await;
    ann.expect("unavailable").await;
    ann.join(MEETING, "Ann").await;
    assert_eq!(http(site.addr, &format!("GET {link}"), &[], "").await.status, 404);
    guest.expect("the guest access has expired").await;
}

#[tokio::test]
async fn link_for_a_declared_room_works_before_and_after_its_first_use() {
    let site = WebSite::on_loopback("guests: Invited").await;
    let link = create_link(&site, ROOM).await;
    let mut guests = Vec::new();
    for nick in ["First", "Second"] {
        let mut guest = redeem(&site, &link).await;
        let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
        guest.send(&format!("<presence xmlns='jabber:client' to='{ROOM}/{nick}'>{muc}</presence>")).await;
        let presence = guest.expect("code='110'").await;
        assert!(presence.contains("affiliation='member'"), "{presence}");
        guests.push(guest);
    }
}
