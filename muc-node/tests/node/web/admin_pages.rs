//! The administration pages.

use std::time::{Duration, Instant};

use warren_model::UnixMs;
use warren_store::accounts::{AccountKind, AccountRow, AccountStore, CredentialRow, Transaction};
use warren_store::{Options, StoreError};

use super::account_links::{link_in, redeem};
use super::client::{Response, Xmpp, http, submit};
use super::site::WebSite;
use crate::common::eventually;
use crate::site::SERVICE_FILE;

const PAGES: [&str; 5] = ["/admin", BOB, "/admin/invite", "/admin/guests", "/admin/sites"];
const BOB: &str = "/admin/person?user=bob";
const FORMS: [(&str, &str); 8] = [
    (BOB, "action=groups&groups=&admin=on"),
    (BOB, "action=reset"),
    (BOB, "action=disable"),
    (BOB, "action=enable"),
    ("/admin/invite", "user=eve&admin=on"),
    ("/admin/invite", "revoke=1"),
    ("/admin/guests", "room=ops&hours=1&guests=1"),
    ("/admin/guests", "revoke=1"),
];
const CONFIRM: (&str, &str) = ("/admin/confirm", "password=correct-horse&next=/admin/sites");
const WEB_CALL: &str = r#""via":"web""#;

/// Returns a site, and the cookie of its administrator `root`.
async fn start() -> (WebSite, String) {
    let site = WebSite::on_loopback("adminGroup: admins, guests: Open").await;
    let root = site.add_account("root").await;
    site.ok("account set-groups root admins").await;
    (site, root)
}

fn write_store(site: &WebSite, change: impl FnOnce(&mut Transaction<'_>) -> Result<(), StoreError>) {
    AccountStore::sqlite(site.path("rooms.db"), Options::default()).write(change).unwrap();
}

async fn assert_locked_out(site: &WebSite, cookie: &str, status: u16) {
    for path in PAGES {
        assert_eq!(site.get(path, cookie).await.status, status, "{path}");
    }
    for (path, form) in FORMS {
        assert_eq!(submit(site.addr, path, cookie, form).await.status, status, "{path} {form}");
    }
    assert!(!site.node().log().contains(WEB_CALL), "a request has reached the API");
}

/// The value of the first button with this name.
fn button<'a>(page: &'a Response, name: &str) -> &'a str {
    let (_, rest) = page.body.split_once(&format!("name=\"{name}\" value=\"")).unwrap_or_else(|| panic!("{page:?}"));
    rest.split('"').next().unwrap()
}

#[tokio::test]
async fn users_guests_and_former_administrators_can_use_no_route() {
    let (site, root) = start().await;
    let bob = site.add_account("bob").await;
    let guest = submit(site.addr, "/guest", "", "nick=root").await;
    site.ok("account set-groups root --none").await;
    for cookie in [&bob, guest.cookie(), &root] {
        assert_eq!(submit(site.addr, CONFIRM.0, cookie, CONFIRM.1).await.status, 403);
        assert_locked_out(&site, cookie, 403).await;
        assert_eq!(site.get("/session", cookie).await.json()["admin"], false);
    }
    site.ok("account set-groups root admins").await;
    site.ok("account disable root").await;
    for cookie in ["", &root] {
        assert_eq!(submit(site.addr, CONFIRM.0, cookie, CONFIRM.1).await.header("location"), "/");
        assert_locked_out(&site, cookie, 303).await;
    }
}

#[tokio::test]
async fn stale_login_and_cross_site_form_can_use_no_route() {
    let (site, root) = start().await;
    for origin in [Some("https://other.example"), Some("null"), None] {
        let mut headers = vec![("Cookie", &*root), ("Content-Type", "application/x-www-form-urlencoded")];
        headers.extend(origin.map(|origin| ("Origin", origin)));
        for (path, form) in FORMS.into_iter().chain([CONFIRM]) {
            assert_eq!(http(site.addr, &format!("POST {path}"), &headers, form).await.status, 403, "{path} {origin:?}");
        }
    }
    write_store(&site, |tx| {
        tx.credentials("root")?.into_iter().try_for_each(|row| {
            tx.put_credential(&CredentialRow { created_at: row.created_at.minus(Duration::from_mins(15)), ..row })
        })
    });
    // The session's token is an XMPP password, but must not renew its own login.
    drop(Xmpp::with_session(site.addr, &root).await);
    for password in ["wrong", root.split_once('=').unwrap().1] {
        assert_eq!(submit(site.addr, CONFIRM.0, &root, &format!("password={password}")).await.status, 403);
    }
    assert_locked_out(&site, &root, 403).await;

    assert_eq!(submit(site.addr, CONFIRM.0, &root, CONFIRM.1).await.header("location"), "/admin/sites");
    assert_eq!(site.get("/admin/sites", &root).await.status, 200);
    let elsewhere = submit(site.addr, CONFIRM.0, &root, "password=correct-horse&next=//other.example").await;
    assert_eq!(elsewhere.header("location"), "/admin");
}

#[tokio::test]
async fn existing_site_has_no_pages_until_it_names_a_group() {
    let site = WebSite::on_loopback("").await;
    site.edit(SERVICE_FILE, "  clients:", "  admins: [ann@example.test]\n  clients:");
    site.ok("reload").await;
    let ann = site.log_in().await;
    let bob = site.add_account("bob").await;
    site.ok("account set-groups bob admins").await;
    for cookie in [&ann, &bob] {
        assert_locked_out(&site, cookie, 404).await;
        assert_eq!(site.get("/session", cookie).await.json()["admin"], false);
    }
    site.assert_fails("account invite --admin", "spec.clients.adminGroup").await;
    assert!(!site.get("/", "").await.body.contains("Log in as"));

    site.edit(SERVICE_FILE, "clients: {", "clients: {adminGroup: it, ");
    site.ok("reload").await;
    eventually("the pages", async || site.get("/admin", &ann).await.status == 200).await;
    assert_eq!(site.get("/admin", &bob).await.status, 403);
}

#[tokio::test]
async fn administrator_manages_people_and_links_and_each_action_is_audited() {
    let (site, root) = start().await;
    let post = async |path: &str, form: &str, status: u16| {
        let page = submit(site.addr, path, &root, form).await;
        assert_eq!(page.status, status, "{path} {form}: {page:?}");
        page
    };
    let link = link_in(&post("/admin/invite", "user=bob&groups=deck", 200).await.body);
    let bob = submit(site.addr, &link, "", "name=%3Cb%3E&password=battery-staple").await;
    post(BOB, "action=groups&groups=deck,+%3Cb%3E&admin=on", 200).await;
    for path in PAGES {
        let page = site.get(path, bob.cookie()).await;
        assert!(page.status == 200 && !page.body.contains("<b>"), "{page:?}");
    }
    let of_bob = link_in(&submit(site.addr, "/admin/invite", bob.cookie(), "user=eve&admin=on").await.body);
    post(BOB, "action=groups&groups=deck", 200).await;
    assert_eq!(redeem(site.addr, &of_bob, "").await.status, 404);

    let reset = link_in(&post(BOB, "action=reset", 200).await.body);
    post("/admin/invite", &format!("revoke={}", button(&site.get("/admin/invite", &root).await, "revoke")), 200).await;
    assert_eq!(redeem(site.addr, &reset, "").await.status, 404);
    post(BOB, "action=disable", 200).await;
    assert_eq!(site.get("/session", bob.cookie()).await.status, 401);
    post(BOB, "action=enable", 200).await;
    let guests = post("/admin/guests", "room=ops&hours=1&guests=2", 200).await;
    assert!(site.ok("guest-link list").await.contains("0/2"));
    post("/admin/guests", &format!("revoke={}", button(&guests, "revoke")), 200).await;

    post("/admin/guests", "room=absent&hours=1&guests=2", 404).await;
    for form in ["action=groups&groups=", "action=disable"] {
        post("/admin/person?user=ROOT", form, 400).await;
    }
    for form in ["action=groups&groups=deck", "action=reset"] {
        post("/admin/person?user=ann", form, 400).await;
    }
    site.node().wait_for_log("guest-link revoke").await;
    let log = site.node().log();
    for action in ["invite", "set-groups", "reset", "revoke-link", "disable", "enable", "create", "revoke"] {
        let parts = [WEB_CALL, "root@example.test", &format!(" {action}\""), "succeeded"];
        assert!(log.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{action}: {log}");
    }
}

#[tokio::test]
async fn list_of_ten_thousand_people_is_paged_and_searchable() {
    let (site, root) = start().await;
    write_store(&site, |tx| {
        (0..10_000).try_for_each(|n| {
            let mut row = AccountRow::new(format!("user{n:04}"), AccountKind::Local, (Vec::new(), 1), UnixMs(1));
            row.display_name = Some(format!("Émile {n}"));
            row.groups.insert(format!("team{:02}", n % 100));
            tx.put_account(&mut row)
        })
    });
    for (query, rows, next) in [
        ("", 50, Some("user0047")),
        ("search=team07", 50, Some("user4907")),
        ("search=team07&after=user4907", 50, None),
        ("search=%C3%A9mile+9999", 1, None),
        ("search=%25", 0, None),
    ] {
        let started = Instant::now();
        let page = site.get(&format!("/admin?{query}"), &root).await;
        println!("{query:?}: {} bytes in {:?}", page.body.len(), started.elapsed());
        assert_eq!(page.body.matches("/admin/person?").count(), rows, "{query}");
        assert_eq!(page.body.contains("Next page").then(|| button(&page, "after")), next, "{query}");
    }
}
