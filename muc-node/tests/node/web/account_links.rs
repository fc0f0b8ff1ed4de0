//! Sign-up and reset links.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use warren_testkit::site::{SERVICE_FILE, Site};

use super::client::{Response, connect_as, connect_session, http, submit};
use super::site::WebSite;

/// The path of the link in a command's output or on a page.
pub fn link_in(text: &str) -> String {
    let start = text.find("/join/").or_else(|| text.find("/reset/")).unwrap_or_else(|| panic!("no link in {text}"));
    text[start..].split(['"', '\n', '<']).next().unwrap().to_owned()
}

pub async fn redeem(addr: SocketAddr, link: &str, username: &str) -> Response {
    submit(addr, link, "", &format!("username={username}&name=Sam+Lee&password=battery-staple")).await
}

/// Submits the form from several browsers at once, and returns the only success.
async fn race(addr: SocketAddr, link: &str) -> Response {
    // The form of a used link logs in an existing account, so each race has its own names.
    let names = ["a", "b", "c", "d", "e", "f"].map(|name| format!("{name}{}", &link[link.len() - 6..]));
    let mut responses = join_all(names.iter().map(|name| redeem(addr, link, name))).await;
    responses.retain(|response| response.status != 404);
    assert!(responses.len() == 1 && responses[0].status == 303, "{responses:?}");
    responses.remove(0)
}

#[tokio::test]
async fn link_of_init_creates_one_administrator_who_sets_a_topic_until_dismissed() {
    const ROOM: &str = "bridge@rooms.hq.lit";
    let mut site = Site::empty("hq.lit").await;
    let link = link_in(&site.init("--rooms bridge").await);
    site.start().await;
    let addr = site.ports.http.addr();
    let login = race(addr, &link).await;
    let session = http(addr, "GET /session", &[("Cookie", login.cookie())], "").await.json();
    assert!(session["admin"] == true && session["nick"] == "Sam Lee", "{session}");

    let mut sam = connect_session(addr, login.cookie()).await;
    sam.join(ROOM, "Sam").await.unwrap();
    let topic = format!("<message type='groupchat' to='{ROOM}'><subject>Watch</subject></message>");
    sam.send(&topic).await.unwrap();
    assert!(sam.skip_to("Watch").await.contains("type='groupchat'"));
    site.ok(&format!("account set-groups {} --none", session["jid"].as_str().unwrap())).await;
    sam.skip_to("role='participant'").await;
    sam.send(&topic).await.unwrap();
    sam.skip_to("forbidden").await;

    site.ok(&format!("account delete {} --yes", session["jid"].as_str().unwrap())).await;
    site.ok(&format!("account release {} --force", session["jid"].as_str().unwrap())).await;
    site.start().await;
    assert_eq!(redeem(addr, &link, "eve").await.status, 404);
    race(addr, &link_in(&site.ok("account invite --admin").await)).await;
}

#[tokio::test]
async fn links_for_the_first_administrator_end_for_good_once_there_is_one() {
    let mut site = Site::empty("hq.lit").await;
    let printed = link_in(&site.init("").await);
    site.start().await;
    let created = link_in(&site.ok("account invite --admin").await);
    assert_eq!(site.ok("account links").await.matches("first-admin").count(), 2);
    for command in ["account add root --groups admins", "account delete root --yes"] {
        site.ok(command).await;
        for link in [&printed, &created] {
            assert_eq!(redeem(site.ports.http.addr(), link, "eve").await.status, 404, "{command}");
        }
    }
}

#[tokio::test]
async fn link_of_init_outlasts_a_pairing_but_does_not_return_with_an_empty_store() {
    let mut site = Site::empty("hq.lit").await;
    let link = link_in(&site.init("--rooms ops").await);
    let addr = site.ports.http.addr();
    site.start().await;
    site.ok(&format!("peer invite ship.lit --rooms ops --address {}", site.ports.s2s.addr())).await;
    site.start().await;
    assert_eq!(redeem(addr, &link, "sam").await.status, 303);
    site.lose_store().await;
    assert_eq!(redeem(addr, &link, "eve").await.status, 404);
    site.start().await;
    assert_eq!(redeem(addr, &link, "eve").await.status, 404);
    assert_eq!(redeem(addr, &link_in(&site.ok("account invite --admin").await), "sam").await.status, 303);
}

#[tokio::test]
async fn links_expire() {
    let mut site = Site::empty("hq.lit").await;
    let printed = link_in(&site.init("").await);
    site.edit(SERVICE_FILE, "expires: ", "expires: '2020-01-01T00:00:00Z'} # ");
    site.start().await;
    site.ok("account add bob").await;
    let sign_up = link_in(&site.ok("account invite sam --expires 1s").await);
    let reset = link_in(&site.ok("account reset bob --expires 1s").await);
    tokio::time::sleep(Duration::from_secs(1)).await;
    for link in [printed, sign_up, reset] {
        assert_eq!(redeem(site.ports.http.addr(), &link, "eve").await.status, 404, "{link}");
    }
    site.assert_fails("account invite sam --expires 31d", "30 days").await;
}

#[tokio::test]
async fn sign_up_link_survives_scanners_and_mistakes_and_creates_only_its_account() {
    let site = WebSite::on_loopback("").await;
    let link = link_in(&site.ok("account invite Sam --groups deck").await);
    assert_eq!(site.get(&link, "").await.status, 200);
    for form in ["name=Sam&password=short", "name=+&password=battery-staple"] {
        assert_eq!(submit(site.addr, &link, "", form).await.status, 400, "{form}");
    }
    let foreign = [("Origin", "https://other.example"), ("Content-Type", "application/x-www-form-urlencoded")];
    assert_eq!(http(site.addr, &format!("POST {link}"), &foreign, "name=S&password=battery-staple").await.status, 403);
    site.back_up().await;

    let login = race(site.addr, &link).await;
    assert_eq!(site.get("/session", login.cookie()).await.json()["jid"], "sam@example.test");
    assert!(site.ok("account list").await.contains("deck"));
    site.node().wait_for_log(r#""via":"link""#).await;
    let token = link.rsplit('/').next().unwrap();
    let store = std::fs::read(site.path("backup.db")).unwrap();
    assert!(!site.node().log().contains(token) && !String::from_utf8_lossy(&store).contains(token));
}

#[tokio::test]
async fn repeated_sign_up_logs_in_only_with_the_chosen_password() {
    let site = WebSite::on_loopback("").await;
    let link = link_in(&site.ok("account invite sam").await);
    assert!(site.get(&link, "").await.body.contains(r#"name="username" value="sam""#));
    for login in join_all([(); 2].map(|()| redeem(site.addr, &link, "sam"))).await {
        assert_eq!(site.get("/session", login.cookie()).await.json()["jid"], "sam@example.test");
    }
    assert_eq!(submit(site.addr, &link, "", "username=sam&name=Eve&password=another-one").await.status, 404);
}

#[tokio::test]
async fn refused_login_keeps_the_username() {
    let site = WebSite::on_loopback("").await;
    let page = submit(site.addr, "/login", "", "username=ann%22&password=mistyped").await.body;
    assert!(page.contains(r#"value="ann&#34;""#) && !page.contains("mistyped"), "{page}");
}

#[tokio::test]
async fn sign_up_takes_over_no_account() {
    let site = WebSite::on_loopback("adminGroup: admins").await;
    site.assert_fails("account invite ANN", "already exists").await;
    let named = link_in(&site.ok("account invite bob").await);
    site.ok("account add bob").await;
    assert_eq!(redeem(site.addr, &named, "").await.status, 404);
    let unnamed = link_in(&site.ok("account invite --admin").await);
    for (name, status) in [("Ann", 409), ("bob", 409), ("guest-1", 400), ("", 400), ("sam", 303)] {
        assert_eq!(redeem(site.addr, &unnamed, name).await.status, status, "{name}");
    }
}

async fn check_reset(site: &WebSite) {
    let cookie = site.add_account("bob").await;
    let mut native = connect_as(site.addr, "bob@example.test", "correct-horse").await.unwrap();
    let link = link_in(&site.ok("account reset bob").await);
    assert_eq!(site.get(&link, "").await.status, 200);
    assert_eq!(site.get("/session", &cookie).await.status, 200);

    race(site.addr, &link).await;
    native.skip_to("not-authorized").await;
    assert_eq!(site.get("/session", &cookie).await.status, 401);
    assert!(connect_as(site.addr, "bob@example.test", "correct-horse").await.is_none());
    // Neither a visit nor a later password removes the notice.
    for password in ["battery-staple", "correct-horse"] {
        let login = submit(site.addr, "/login", "", &format!("username=bob&password={password}")).await;
        let page = site.get(login.header("location"), login.cookie()).await;
        assert!(page.body.contains("Your password was reset"), "{page:?}");
        site.ok("account set-password bob").await;
    }
}

#[tokio::test]
async fn reset_works_once_ends_all_sessions_and_leaves_a_notice() {
    let site = WebSite::on_loopback("").await;
    check_reset(&site).await;
    site.assert_fails("account reset ann", "declared by the Secret").await;
}

#[tokio::test]
async fn reset_link_ends_with_a_later_decision_about_its_account() {
    let site = WebSite::on_loopback("").await;
    site.ok("account add bob").await;
    for commands in [
        &["account reset bob"][..],
        &["account revoke-link ID"],
        &["account set-password bob"],
        &["account disable bob", "account enable bob"],
        &["account delete bob --yes", "account release bob", "account add bob"],
        &["erase bob@example.test --yes"],
    ] {
        let link = link_in(&site.ok("account reset bob").await);
        let links: serde_json::Value = serde_json::from_str(&site.ok("account links --output json").await).unwrap();
        for command in commands {
            site.ok(&command.replace("ID", &links[0]["id"].to_string())).await;
        }
        assert_eq!(redeem(site.addr, &link, "").await.status, 404, "{commands:?}");
    }
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};

    use super::*;

    #[tokio::test]
    async fn links_work_once_on_postgres() {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        let clients = "publicUrl: 'http://localhost:PORT', requireTls: false, adminGroup: admins";
        let site = WebSite::on_postgres(postgres.database_url().unwrap(), clients).await;
        let admin = race(site.addr, &link_in(&site.ok("account invite --admin").await)).await;
        assert_eq!(site.get("/admin/invite", admin.cookie()).await.status, 200);
        check_reset(&site).await;
    }
}
