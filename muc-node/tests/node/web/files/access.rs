//! A file is as private as its room.

use anyhow::{Context, Result};
use warren_testkit::direct::files::{self, WebLogin, unsigned_path};
use warren_testkit::direct::{DirectClient, PASSWORD};
use warren_testkit::peers::xml::body_of;
use warren_testkit::site::{Fleet, Site};

use super::assert_refused;
use crate::common::TIMEOUT;

/// Each request that reveals something about a file.
const REQUESTS: [(&str, &str); 7] = [
    ("GET", ""),
    ("HEAD", ""),
    ("GET", "?variant=preview"),
    ("GET", "?status"),
    ("GET", "?progress"),
    ("POST", "?status"),
    ("POST", ""),
];

async fn start_site() -> Site {
    let mut site = Site::empty("hq.lit").await;
    site.init("--rooms ops").await;
    site.start().await;
    for name in ["alice", "bob", "eve"] {
        site.ok(&format!("account add {name}")).await;
    }
    site
}

/// Creates a room that Alice owns, with one field of the configuration form.
async fn create_room(site: &Site, room: &str, field: &str, value: &str) -> Result<DirectClient> {
    let mut alice = site.enter(room).await?;
    let fields = [("persistentroom", "1"), ("passwordprotectedroom", if field == "roomsecret" { "1" } else { "0" })];
    let fields = fields.into_iter().chain([(field, value)]);
    let fields: Vec<_> = fields
        .map(|(var, value)| format!("<field var='muc#roomconfig_{var}'><value>{value}</value></field>"))
        .collect();
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", fields.concat());
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    assert_eq!(alice.iq("set", Some(room), &query).await?.attr("type"), Some("result"));
    Ok(alice)
}

async fn set_affiliation(owner: &mut DirectClient, room: &str, user: &str, affiliation: &str) -> Result<()> {
    let item = format!("<item jid='{user}' affiliation='{affiliation}'/>");
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
    assert_eq!(owner.iq("set", Some(room), &query).await?.attr("type"), Some("result"));
    Ok(())
}

async fn post_picture(client: &mut DirectClient, room: &str) -> Result<String> {
    let url = client.upload("plan.jpg", &files::photograph(320, 240)).await?;
    client.post_file(room, &url).await?;
    client.expect_body(&url).await?;
    Ok(url)
}

async fn assert_access(browser: &WebLogin, url: &str, is_granted: bool) -> Result<()> {
    for (method, query) in REQUESTS {
        let response = browser.request(method, &format!("{url}{query}")).await?;
        let granted = if (method, query) == ("POST", "") { 303 } else { 200 };
        assert_eq!(response.status, if is_granted { granted } else { 404 }, "{method} {query}");
        assert!(is_granted || !response.text().contains("plan.jpg"));
    }
    Ok(())
}

#[tokio::test]
async fn login_opens_a_file_only_while_its_user_may_read_the_room() -> Result<()> {
    let site = start_site().await;
    let room = site.room("board");
    let mut alice = create_room(&site, &room, "membersonly", "1").await?;
    let url = post_picture(&mut alice, &room).await?;
    let bob = site.web_login("bob").await?;
    assert_access(&bob, &url, false).await?;
    for (affiliation, is_granted) in [("member", true), ("none", false), ("outcast", false), ("member", true)] {
        set_affiliation(&mut alice, &room, "bob@hq.lit", affiliation).await?;
        assert_access(&bob, &url, is_granted).await?;
    }
    site.ok("ban bob@hq.lit --all-rooms").await;
    assert_access(&bob, &url, false).await?;
    site.ok("unban bob@hq.lit --all-rooms").await;
    site.ok("account disable bob").await;
    assert_eq!(bob.request("GET", &url).await?.header("location"), "/");

    let unposted = alice.upload("plan.jpg", &files::photograph(320, 240)).await?;
    assert_access(&site.web_login("alice").await?, &unposted, true).await?;
    assert_access(&site.web_login("eve").await?, &unposted, false).await
}

#[tokio::test]
async fn room_with_a_password_serves_its_files_after_the_join() -> Result<()> {
    let site = start_site().await;
    let room = site.room("vault");
    let url = post_picture(&mut create_room(&site, &room, "roomsecret", "sesame").await?, &room).await?;
    let browser = site.web_login("bob").await?;
    assert_access(&browser, &url, false).await?;
    let mut bob = site.login("bob").await?;
    let join = "<x xmlns='http://jabber.org/protocol/muc'><password>sesame</password></x>";
    bob.send(&format!("<presence to='{room}/Bob'>{join}</presence>")).await?;
    bob.expect_body(&url).await?;
    assert_access(&browser, &url, true).await
}

#[tokio::test]
async fn download_by_a_service_administrator_leaves_a_notice() -> Result<()> {
    let site = start_site().await;
    site.ok("account add root --groups admins").await;
    let room = site.room("board");
    let url = post_picture(&mut create_room(&site, &room, "membersonly", "1").await?, &room).await?;
    site.web_login("root").await?.download(&url, TIMEOUT).await?;
    site.wait_for("log board", "root@hq.lit has read this room").await;
    Ok(())
}

#[tokio::test]
async fn invited_guest_gets_no_file_of_another_open_room() -> Result<()> {
    let site = start_site().await;
    let link = site.ok("guest-link create ops").await;
    let origin = site.url("");
    let headers = [("Origin", &*origin), ("Content-Type", "application/x-www-form-urlencoded")];
    let login = files::request("POST", link.trim(), &headers, b"nick=Visitor").await?;
    let cookie = login.header("set-cookie").split(';').next().unwrap_or_default();
    let mut alice = create_room(&site, &site.room("lobby"), "membersonly", "0").await?;
    alice.join(&site.room("ops"), "Alice").await?;
    for (room, status) in [("ops", 200), ("lobby", 404)] {
        let path = unsigned_path(&post_picture(&mut alice, &site.room(room)).await?);
        assert_eq!(site.request("GET", &path, &[("Cookie", cookie)], &[]).await?.status, status, "{room}");
    }
    Ok(())
}

#[tokio::test]
async fn file_of_a_conversation_is_for_its_two_accounts() -> Result<()> {
    let site = start_site().await;
    let mut alice = site.login("alice").await?;
    let response =
        alice.iq("set", None, "<conversation xmlns='urn:warren:conversations:0' with='bob@hq.lit'/>").await?;
    let room = response.children().find_map(|child| child.attr("room")).context("no conversation")?;
    alice.join(room, "Alice").await?;
    let url = post_picture(&mut alice, room).await?;
    assert_access(&site.web_login("bob").await?, &url, true).await?;
    assert_access(&site.web_login("eve").await?, &url, false).await
}

#[tokio::test]
async fn request_without_a_login_needs_the_files_own_signature() -> Result<()> {
    let site = start_site().await;
    let room = site.room("ops");
    let mut alice = site.enter(&room).await?;
    let url = post_picture(&mut alice, &room).await?;
    let other = post_picture(&mut alice, &room).await?;
    let path = unsigned_path(&url);
    let signed_with = |signature: &str| site.url(&path.replace("/plan.jpg", &format!("/{signature}/plan.jpg")));
    let foreign = signed_with(other.rsplit('/').nth(1).context("no signature")?);
    for link in [site.url(&path), foreign.clone(), signed_with("0")] {
        for (method, query) in REQUESTS {
            let response = files::request(method, &format!("{link}{query}"), &[("Origin", &site.url(""))], &[]).await?;
            assert_eq!(response.status, 403, "{method} {link}{query}");
        }
    }
    assert_refused(&files::request("GET", &foreign, &[], &[]).await?, 403, "from the room's archive");

    // A browser logs in, and returns to the file.
    assert_eq!(files::get(&foreign).await?.header("location"), path);
    let to_login = files::get(&site.url(&path)).await?;
    assert_eq!(to_login.header("location"), "/");
    let cookie = to_login.header("set-cookie").split(';').next().unwrap_or_default();
    let origin = site.url("");
    let headers = [("Origin", &*origin), ("Cookie", cookie), ("Content-Type", "application/x-www-form-urlencoded")];
    let login =
        site.request("POST", "/login", &headers, format!("username=bob&password={PASSWORD}").as_bytes()).await?;
    assert_eq!(login.header("location"), path);

    // Other websites cannot use the login.
    let bob = site.web_login("bob").await?;
    let response = bob.request("GET", &url).await?;
    assert_eq!(response.header("cross-origin-resource-policy"), "same-origin");
    assert_eq!(response.header("access-control-allow-origin"), "");
    let headers = [("Cookie", bob.cookie()), ("Origin", "https://other.example")];
    assert_eq!(site.request("POST", &path, &headers, &[]).await?.status, 403);
    Ok(())
}

#[tokio::test]
async fn former_member_gets_no_fresh_link_by_posting_her_file_elsewhere() -> Result<()> {
    let site = start_site().await;
    let room = site.room("board");
    let mut alice = create_room(&site, &room, "membersonly", "1").await?;
    set_affiliation(&mut alice, &room, "eve@hq.lit", "member").await?;
    let mut eve = site.login("eve").await?;
    eve.join(&room, "Eve").await?;
    let url = post_picture(&mut eve, &room).await?;
    set_affiliation(&mut alice, &room, "eve@hq.lit", "outcast").await?;

    eve.join(&site.room("ops"), "Eve").await?;
    eve.post_file(&site.room("ops"), &site.url(&unsigned_path(&url))).await?;
    let reflection = eve.expect("the link", |stanza| stanza.has_child("x", "jabber:x:oob")).await?;
    let link = body_of(&reflection).context("no body")?;
    assert_eq!(files::request("GET", &link, &[], &[]).await?.status, 403, "{link}");
    assert_access(&site.web_login("eve").await?, &url, false).await
}

#[tokio::test]
async fn copy_on_another_site_has_its_own_signature_and_follows_a_ban() -> Result<()> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    let mut reader = ship.enter(&ship.room("ops")).await?;
    let url = post_picture(&mut hub.enter(&hub.room("ops")).await?, &hub.room("ops")).await?;
    let message = reader.expect("the picture", |stanza| stanza.has_child("x", "jabber:x:oob")).await?;
    files::download(&body_of(&message).context("no body")?, TIMEOUT).await?;
    for link in [url.replace(&hub.url(""), &ship.url("")), ship.url(&unsigned_path(&url))] {
        assert_eq!(files::request("GET", &link, &[], &[]).await?.status, 403, "{link}");
    }
    let browser = ship.web_login("alice").await?;
    assert_access(&browser, &url, true).await?;
    hub.ok("ban alice@ship.lit --room ops").await;
    reader
        .expect("the ban", |stanza| stanza.attr("type") == Some("unavailable") && String::from(stanza).contains("301"))
        .await?;
    assert_access(&browser, &url, false).await
}
