//! The administration pages.

use std::time::{Duration, Instant};

use warren_model::UnixMs;
use warren_store::accounts::{AccountKind, AccountRow, AccountStore, CredentialRow, Transaction};
use warren_store::{Options, StoreError};
use warren_testkit::site::SERVICE_FILE;

use super::account_links::{link_in, redeem};
use super::client::{Response, connect_session, http, submit};
use super::site::{ROOM, WebSite};
use crate::common::eventually;

const PAGES: [&str; 5] = ["/admin", BOB, "/admin/invite", "/admin/guests", WEBHOOKS];
const WEBHOOKS: &str = "/admin/webhooks";
const BOB: &str = "/admin/person?user=bob";
const FORMS: [(&str, &str); 11] = [
    (BOB, "action=groups&groups=&admin=on"),
    (BOB, "action=reset"),
    (BOB, "action=disable"),
    (BOB, "action=enable"),
    ("/admin/invite", "user=eve&admin=on"),
    ("/admin/invite", "revoke=1"),
    ("/admin/guests", "room=ops&hours=1&guests=1"),
    ("/admin/guests", "revoke=1"),
    ("/admin/invite", "names=Eve"),
    (WEBHOOKS, "room=ops&sender=Eve"),
    (WEBHOOKS, "room=ops&revoke=eve"),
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
        assert_eq!(site.get("/admin/sites", cookie).await.status, 403);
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
    drop(connect_session(site.addr, &root).await);
    for password in ["wrong", root.split_once('=').unwrap().1] {
        assert_eq!(submit(site.addr, CONFIRM.0, &root, &format!("password={password}")).await.status, 403);
    }
    assert_locked_out(&site, &root, 403).await;
    assert_eq!(site.get("/admin/sites", &root).await.status, 200, "reading the sites needs no password");

    assert_eq!(submit(site.addr, CONFIRM.0, &root, CONFIRM.1).await.header("location"), "/admin/sites");
    assert_eq!(site.get(WEBHOOKS, &root).await.status, 200);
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
async fn form_takes_a_title_unless_it_is_ambiguous_or_the_name_of_another_room() {
    let (site, root) = start().await;
    for (name, title) in [("engine", "Engine room"), ("decoy", "ops"), ("port", "Deck"), ("starboard", "Deck")] {
        site.declare_room(name, &format!("title: {title}"));
    }
    site.ok("reload").await;
    for (typed, expected) in [("engine+ROOM", "/hooks/engine/"), ("ops", "/hooks/ops/"), ("Deck", "Several rooms")] {
        let page = submit(site.addr, WEBHOOKS, &root, &format!("room={typed}&sender=CI")).await.body;
        assert!(page.contains(expected), "{typed}: {page}");
    }
}

#[tokio::test]
async fn webhook_is_shown_once_stored_as_a_hash_and_refused_after_its_revocation() {
    let (site, root) = start().await;
    let page = submit(site.addr, WEBHOOKS, &root, "room=ops&sender=Night+Watch").await;
    let path = format!("/hooks/{}", page.body.split("/hooks/").nth(1).unwrap().split('"').next().unwrap());
    let token = path.strip_prefix("/hooks/ops/night-watch/").unwrap();
    let post = async || http(site.addr, &format!("POST {path}"), &[], "all is well").await.status;
    let mut ann = site.occupant().await;
    assert_eq!(post().await, 200);
    assert!(ann.skip_to("all is well").await.contains("/Night Watch"));

    let list = site.get(WEBHOOKS, &root).await;
    assert_eq!(list.body.matches("name=\"revoke\"").count(), 1, "the declared webhook has no button");
    let stored = ["rooms.db", "rooms.db-wal"].map(|name| std::fs::read(site.path(name)).unwrap()).concat();
    let listed = site.ok("webhook list").await;
    assert!(listed.contains("night-watch") && listed.contains("declared"), "{listed}");
    for text in [list.body, listed, site.node().log(), String::from_utf8_lossy(&stored).into_owned()] {
        assert!(!text.contains(token));
    }
    assert_eq!(submit(site.addr, WEBHOOKS, &root, "room=ops&revoke=alerts").await.status, 400);
    assert_eq!(submit(site.addr, WEBHOOKS, &root, "room=ops&revoke=night-watch").await.status, 200);
    assert_eq!(post().await, http(site.addr, "POST /hooks/ops/absent/token", &[], "text").await.status);
    site.node().wait_for_log("webhook revoke").await;
    let log = site.node().log();
    for action in ["webhook create", "webhook revoke"] {
        let parts = [WEB_CALL, "root@example.test", action, "succeeded"];
        assert!(log.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{action}: {log}");
    }
}

#[tokio::test]
async fn links_end_for_good_with_the_rights_or_the_password_of_their_creator() {
    let (site, root) = start().await;
    for (name, loss, restoration) in [
        ("amy", "account set-groups amy --none", "account set-groups amy admins"),
        ("ben", "account disable ben", "account enable ben"),
        ("cal", "account reset cal", "account list"),
    ] {
        let cookie = site.add_account(name).await;
        site.ok(&format!("account set-groups {name} admins")).await;
        let sign_up = link_in(&submit(site.addr, "/admin/invite", &cookie, "user=eve&admin=on").await.body);
        let page = submit(site.addr, "/admin/guests", &cookie, "room=ops&hours=1&guests=2").await;
        assert_eq!(site.get(&sign_up, "").await.status, 200);
        let output = site.ok(loss).await;
        if output.contains("/reset/") {
            assert_eq!(redeem(site.addr, &link_in(&output), "").await.status, 303);
        }
        site.ok(restoration).await;
        assert_eq!(redeem(site.addr, &sign_up, "").await.status, 404, "{loss}");
        let revoke = format!("name=\"revoke\" value=\"{}\"", button(&page, "revoke"));
        assert!(!site.get("/admin/guests", &root).await.body.contains(&revoke), "{loss}");
    }
}

#[tokio::test]
async fn invitation_names_a_damaged_link_a_lookalike_and_a_reserved_name() {
    let (site, root) = start().await;
    let invite = async |form: &str| submit(site.addr, "/admin/invite", &root, form).await;
    let link = link_in(&invite("user=eve").await.body);
    assert!(link.rsplit('/').next().unwrap().bytes().all(|byte| byte.is_ascii_alphanumeric()), "{link}");
    assert!(site.get(&link[..link.len() - 1], "").await.body.contains("damaged"));

    let cyrillic = "user=%D0%B0nn";
    eventually("a refusal", async || invite(cyrillic).await.body.contains("looks like the account ann")).await;
    assert!(invite("user=Ann+Lee").await.body.contains("ann.lee"));

    let mut sam = connect_session(site.addr, &site.add_account("sam").await).await;
    let room = ROOM.replace("ops@", "sams@");
    sam.join(&room, "Sam").await.unwrap();
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_persistentroom'><value>1</value></field></x>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    sam.send(&format!("<iq type='set' id='configure' to='{room}'>{query}</iq>")).await.unwrap();
    assert!(sam.skip_to("'configure'").await.contains("type='result'"));
    site.ok("account delete sam --yes").await;
    assert!(invite("user=sam").await.body.contains("name sam is reserved"));
    site.ok("account release sam").await;
    let page = invite("user=sam").await.body;
    assert!(page.contains("/join/") && !page.contains("already a member"), "{page}");
}

#[tokio::test]
async fn list_that_is_pasted_again_keeps_the_links_that_were_handed_out() {
    let (site, root) = start().await;
    let invite = async |form: &str| submit(site.addr, "/admin/invite", &root, form).await.body;
    let link = link_in(&invite("names=dora@example.org").await);
    let page = invite("names=dora@example.org,+emil@example.org").await;
    assert!(page.contains("dora has a link that still works") && page.contains("<bdi>emil</bdi>"), "{page}");
    assert_eq!(site.get(&link, "").await.status, 200);
    assert!(invite("user=dora").await.contains("The earlier link no longer works"));
    assert_ne!(site.get(&link, "").await.status, 200);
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
