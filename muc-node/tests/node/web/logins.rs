//! What ends with a login or a password, and who is told.

use std::time::Duration;

use warren_testkit::push::PushService;

use super::client::submit;
use super::site::WebSite;
use super::subscriptions::{is_subscribed, start, subscribe};
use crate::common::eventually;

const LOST: &str = "You get no more pages through ntfy";

async fn reset_link(site: &WebSite, name: &str) -> String {
    let output = site.ok(&format!("account reset {name}")).await;
    let start = output.find("/reset/").unwrap();
    output[start..].split_whitespace().next().unwrap().to_owned()
}

#[tokio::test]
async fn use_extends_a_login_and_its_cookie() {
    let site = WebSite::on_loopback("sessionLifetime: 1m").await;
    let [used, unused] = [site.log_in().await, site.log_in().await];
    tokio::time::sleep(Duration::from_secs(30)).await;
    let renewal = site.get("/session", &used).await;
    tokio::time::sleep(Duration::from_secs(31)).await;
    assert_eq!(site.get("/session", &used).await.status, 200);
    assert_eq!(site.get("/session", &unused).await.status, 401);
    assert!(renewal.cookie() == used && renewal.header("set-cookie").contains("Max-Age=60"), "{renewal:?}");
}

#[tokio::test]
async fn further_logins_spare_a_browser_with_web_push_or_tell_it() {
    let (site, service) = start().await;
    let phone = site.log_in().await;
    subscribe(&site, &phone, &service, "phone").await;
    let mut others = Vec::new();
    for _ in 0..20 {
        others.push(site.log_in().await);
    }
    assert_eq!(site.get("/session", &phone).await.status, 200);
    assert!(is_subscribed(&site, &phone).await);
    assert_eq!(site.get("/session", &others.remove(0)).await.status, 401);

    for (n, cookie) in others.iter().enumerate() {
        subscribe(&site, cookie, &service, &format!("other{n}")).await;
    }
    site.log_in().await;
    let last = service.next().await;
    assert!(last.recipient == "phone" && last.payload["expired"] == true, "{:?}", last.payload);
}

/// Checks that the old topic, Bob's pages and the administrator's all report the loss.
async fn expect_reports(site: &WebSite, service: &PushService, bob: &str, admin: &str) {
    eventually("the notice", async || site.get("/account", bob).await.body.contains(LOST)).await;
    assert_eq!(site.get("/session", bob).await.json()["ntfyEnded"], true);
    assert_eq!(service.next().await.payload["title"], "Notifications have ended");
    assert!(site.wait_for_finding("status", "NtfyTopicEnded").await.contains("bob"));
    assert!(site.get("/admin", admin).await.body.contains("No ntfy pages"));
}

#[tokio::test]
async fn lost_ntfy_topic_is_reported_until_its_user_reacts() {
    let (site, service) = start().await;
    let admin = site.add_account("root").await;
    site.ok("account set-groups root admins").await;
    let bob = site.add_account("bob").await;
    submit(site.addr, "/account", &bob, "ntfy=on").await;

    let reset = submit(site.addr, &reset_link(&site, "bob").await, "", "password=correct-horse").await;
    expect_reports(&site, &service, reset.cookie(), &admin).await;
    submit(site.addr, "/account", reset.cookie(), "ntfy=on").await;
    assert!(!site.get("/account", reset.cookie()).await.body.contains(LOST));
    site.wait_until("status", |status| !status.contains("NtfyTopicEnded")).await;

    site.ok("account disable bob").await;
    assert!(site.ok("account enable bob").await.contains("ntfy"));
    let login = submit(site.addr, "/login", "", "username=bob&password=correct-horse").await;
    expect_reports(&site, &service, login.cookie(), &admin).await;
    submit(site.addr, "/account", login.cookie(), "ntfy=off").await;
    assert!(!site.get("/account", login.cookie()).await.body.contains(LOST));
    site.wait_until("status", |status| !status.contains("NtfyTopicEnded")).await;
}

#[tokio::test]
async fn administrator_learns_before_a_new_password_that_her_links_end() {
    let site = WebSite::on_loopback("adminGroup: admins").await;
    let cookie = site.add_account("eve").await;
    for (groups, is_told) in [("--none", false), ("admins", true)] {
        site.ok(&format!("account set-groups eve {groups}")).await;
        for path in ["/account", &reset_link(&site, "eve").await] {
            let page = site.get(path, &cookie).await.body;
            assert_eq!(page.contains("ends the sign-up, reset and guest links"), is_told, "{path} {groups}");
        }
    }
}

#[tokio::test]
async fn export_has_the_account_without_its_secrets() {
    let (site, service) = start().await;
    let cookie = site.add_account("bob").await;
    site.ok("account set-groups bob sre").await;
    subscribe(&site, &cookie, &service, "phone").await;
    for form in ["name=Bob+Ross", "ntfy=on"] {
        submit(site.addr, "/account", &cookie, form).await;
    }
    let mut bob = super::client::connect_session(site.addr, &cookie).await;
    for request in [
        "<vCard xmlns='vcard-temp'><TITLE>Painter</TITLE></vCard>",
        "<block xmlns='urn:xmpp:blocking'><item jid='pest@example.test'/></block>",
        "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'>\
         <conference jid='easel@rooms.example.test'/></storage></query>",
    ] {
        assert!(bob.ask("set", None, request).await.contains("type='result'"), "{request}");
    }
    let export = site.ok("export bob@example.test").await;
    for text in ["Bob Ross", "[\"sre\"]", "Painter", "pest@", "easel@", "browser-session", "push-subscription", "ntfy"]
    {
        assert!(export.contains(text), "{text} is missing from {export}");
    }
    for secret in ["warren-", "phone", cookie.split('=').nth(1).unwrap()] {
        assert!(!export.contains(secret), "{secret} is in {export}");
    }
    assert!(!site.ok("export ann@example.test").await.contains("bob"));
}
