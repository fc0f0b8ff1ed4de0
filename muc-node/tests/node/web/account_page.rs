//! The forms of the account page.

use super::client::{connect_as, connect_session, http, submit};
use super::site::WebSite;

#[tokio::test]
async fn password_change_needs_the_current_one_and_ends_only_the_other_sessions() {
    let site = WebSite::on_loopback("").await;
    let cookie = site.add_account("bob").await;
    let mut own = connect_session(site.addr, &cookie).await;
    let mut native = connect_as(site.addr, "bob@example.test", "correct-horse").await.unwrap();
    let other = submit(site.addr, "/login", "", "username=bob&password=correct-horse").await;
    for (form, status) in
        [("current=wrong&password=battery-staple", 403), ("current=correct-horse&password=short", 400)]
    {
        let page = submit(site.addr, "/account", &cookie, form).await;
        assert!(page.status == status && page.body.contains("role=\"alert\""), "{page:?}");
    }

    let change = "current=correct-horse&password=battery-staple";
    assert_eq!(submit(site.addr, "/account", &cookie, change).await.status, 303);
    native.skip_to("not-authorized").await;
    assert_eq!(site.get("/session", other.cookie()).await.status, 401);
    assert_eq!(site.get("/session", &cookie).await.status, 200);
    own.ask("get", None, "<ping xmlns='urn:xmpp:ping'/>").await;
    assert!(connect_as(site.addr, "bob@example.test", "correct-horse").await.is_none());
    assert!(connect_as(site.addr, "bob@example.test", "battery-staple").await.is_some());

    let declared = site.log_in().await;
    assert_eq!(submit(site.addr, "/account", &declared, change).await.status, 400);
}

#[tokio::test]
async fn name_and_avatar_reach_the_clients() {
    let site = WebSite::on_loopback("").await;
    let cookie = site.log_in().await;
    for form in ["name=+", "name=%E2%80%AE", &format!("name={}", "x".repeat(65)), "avatar=YWJj", "avatar=/9j/!"] {
        assert_eq!(submit(site.addr, "/account", &cookie, form).await.status, 400, "{form}");
    }
    assert_eq!(submit(site.addr, "/account", &cookie, &"x".repeat(65 << 10)).await.status, 413);
    let image = format!("/9j/{}", "A".repeat(20 << 10));
    for form in ["name=Ann+%E2%80%AE%3Cb%3E", &format!("avatar={image}")] {
        assert_eq!(submit(site.addr, "/account", &cookie, form).await.status, 303);
    }
    assert_eq!(site.get("/session", &cookie).await.json()["nick"], "Ann <b>");
    let page = site.get("/account", &cookie).await.body;
    assert!(page.contains(&image) && !page.contains("<b>"), "{page}");

    let mut ann = connect_session(site.addr, &cookie).await;
    assert!(ann.ask("get", None, "<vCard xmlns='vcard-temp'/>").await.contains(&image));
    submit(site.addr, "/account", &cookie, "avatar=").await;
    assert!(!ann.ask("get", None, "<vCard xmlns='vcard-temp'/>").await.contains("PHOTO"));
}

#[tokio::test]
async fn user_can_end_only_their_own_sessions() {
    let site = WebSite::on_loopback("").await;
    let origin = format!("http://localhost:{}", site.addr.port());
    let headers = [
        ("Origin", &*origin),
        ("Content-Type", "application/x-www-form-urlencoded"),
        ("User-Agent", "Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 Chrome/130.0.0.0 Mobile Safari/537.36"),
    ];
    let phone = http(site.addr, "POST /login", &headers, "username=ann&password=correct-horse").await;
    let mut stream = connect_session(site.addr, phone.cookie()).await;
    let laptop = site.log_in().await;
    let page = site.get("/account", &laptop).await.body;
    assert!(page.contains("Chrome on Android") && page.contains("This browser"), "{page}");
    let id = page.split("name=\"end\" value=\"").nth(1).unwrap().split('"').next().unwrap();

    submit(site.addr, "/account", &site.add_account("bob").await, &format!("end={id}")).await;
    assert_eq!(site.get("/session", phone.cookie()).await.status, 200);
    submit(site.addr, "/account", &laptop, &format!("end={id}")).await;
    stream.skip_to("not-authorized").await;
    assert_eq!(site.get("/session", phone.cookie()).await.status, 401);
    assert_eq!(site.get("/session", &laptop).await.status, 200);
}
