//! What the web client needs from a node: read positions, unread counts, the list of people and the cache's settings.

use warren_testkit::direct::DirectClient;

use super::client::{connect_session, http, submit};
use super::site::{ROOM, TOKEN, WebSite};
use crate::common::run;

const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";

fn pubsub(request: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{request}</pubsub>")
}

async fn publish_position(client: &mut DirectClient, chat: &str, id: &str) -> String {
    let position =
        format!("<displayed xmlns='{DISPLAYED}'><stanza-id xmlns='urn:xmpp:sid:0' by='{chat}' id='{id}'/></displayed>");
    let request = format!(
        "<publish node='{DISPLAYED}'><item id='{chat}'>{position}</item></publish><publish-options>\
         <x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>whitelist</value></field></x>\
         </publish-options>"
    );
    client.ask("set", None, &pubsub(&request)).await
}

async fn search(client: &mut DirectClient, text: &str) -> String {
    client.ask("get", None, &format!("<people xmlns='urn:warren:people:0' search='{text}'/>")).await
}

#[tokio::test]
async fn read_position_reaches_only_the_other_devices_of_its_account() {
    let site = WebSite::on_loopback("").await;
    let mut laptop = site.occupant().await;
    let mut phone = site.occupant().await;
    let caps = "<c xmlns='http://jabber.org/protocol/caps' node='phone' ver='1'/>";
    phone.send(&format!("<presence>{caps}</presence>")).await.unwrap();
    phone.skip_to("caps-1").await;
    let features =
        format!("<query xmlns='http://jabber.org/protocol/disco#info'><feature var='{DISPLAYED}+notify'/></query>");
    phone.send(&format!("<iq type='result' id='caps-1'>{features}</iq>")).await.unwrap();
    let items = pubsub(&format!("<items node='{DISPLAYED}'/>"));
    assert!(phone.ask("get", None, &items).await.contains("type='result'"));

    for (chat, id) in [(ROOM, "first"), ("dev@rooms.example.test", "other"), (ROOM, "second")] {
        assert!(publish_position(&mut laptop, chat, id).await.contains("type='result'"));
        assert!(phone.skip_to("pubsub#event").await.contains(id));
    }
    assert!(publish_position(&mut laptop, "@", "third").await.contains("bad-request"));
    let stored = phone.ask("get", None, &items).await;
    assert_eq!(["first", "other", "second"].map(|id| stored.contains(id)), [false, true, true]);
    let mut bob = connect_session(site.addr, &site.add_account("bob").await).await;
    assert!(bob.ask("get", Some("ann@example.test"), &items).await.contains("item-not-found"));

    laptop.ask("set", None, &pubsub(&format!("<retract node='{DISPLAYED}'><item id='{ROOM}'/></retract>"))).await;
    assert!(!phone.ask("get", None, &items).await.contains("second"));
}

#[tokio::test]
async fn unread_count_stops_at_its_limit_and_says_so() {
    let site = WebSite::on_loopback("limits: {webhookPostsPerMinute: 6000}").await;
    let post = format!("POST /hooks/ops/alerts/{TOKEN}");
    let mut ann = connect_session(site.addr, &site.log_in().await).await;
    for (count, more) in [(510, false), (1000, true)] {
        for _ in 0..17 {
            let responses = futures::future::join_all((0..30).map(|_| http(site.addr, &post, &[], "@Ann look"))).await;
            assert!(responses.iter().all(|response| response.status == 200), "{responses:?}");
        }
        let result = ann.ask("get", Some(ROOM), "<unread xmlns='urn:warren:unread:0' nick='ann'/>").await;
        assert!(
            result.contains(&format!("count='{count}'")) && result.contains(&format!("mentions='{count}'")),
            "{result}"
        );
        assert_eq!(result.contains("more='true'"), more);
    }
    let words = format!("<unread xmlns='urn:warren:unread:0'>{}</unread>", "<word>a</word>".repeat(21));
    assert!(ann.ask("get", Some(ROOM), &words).await.contains("bad-request"));
}

#[tokio::test]
async fn accounts_are_not_listed_by_default() {
    let site = WebSite::on_loopback("").await;
    assert!(search(&mut site.occupant().await, "").await.contains("forbidden"));
    let session = site.get("/session", &site.log_in().await).await.json();
    assert_eq!([&session["people"], &session["cache"]], [false, true]);
}

#[tokio::test]
async fn full_address_is_confirmed_without_the_list_of_people() {
    let site = WebSite::on_loopback("").await;
    submit(site.addr, "/account", &site.add_account("bob").await, "name=Robert+Mann").await;
    let mut ann = site.occupant().await;
    assert!(search(&mut ann, "Bob@example.test").await.contains("<person jid='bob@example.test'/>"));
    let unknown = search(&mut ann, "bo@example.test").await;
    assert!(unknown.contains("type='result'") && !unknown.contains("<person"), "{unknown}");
    assert!(search(&mut ann, "bob@other.test").await.contains("unknown='true'"));
}

const LISTING: &str = "publicUrl: 'http://localhost:PORT', requireTls: false, listAccounts: true, guests: Open";

async fn check_search(site: &WebSite) {
    submit(site.addr, "/account", &site.add_account("bob").await, "name=Robert+Mann").await;
    site.add_account("aann").await;
    site.add_account("joanna").await;
    assert_eq!(run(&["account", "disable", "joanna", "--socket=admin.sock"], site.dir.path()).await.code, 0);
    let guest = submit(site.addr, "/guest", "", "nick=Anna").await;
    let mut guest = connect_session(site.addr, guest.cookie()).await;
    for text in ["", "bob@example.test"] {
        assert!(search(&mut guest, text).await.contains("forbidden"));
    }

    let mut ann = site.occupant().await;
    for (text, expected) in
        [("", "aann ann bob"), ("ANN", "ann aann bob"), ("robert", "bob"), ("%", ""), ("_", ""), ("!", "")]
    {
        let result = search(&mut ann, text).await;
        let names: Vec<_> = result.split(" jid='").skip(1).filter_map(|rest| rest.split('@').next()).collect();
        assert!(result.contains("type='result'") && names.join(" ") == expected, "{text}: {result}");
    }
}

#[tokio::test]
async fn search_for_people_omits_guests_and_disabled_accounts() {
    check_search(&WebSite::start(LISTING, &[]).await).await;
}

#[tokio::test]
async fn site_can_switch_the_cache_off_and_logout_clears_it() {
    let site = WebSite::on_loopback("browserCache: false").await;
    let cookie = site.log_in().await;
    assert_eq!(site.get("/session", &cookie).await.json()["cache"], false);
    assert_eq!(submit(site.addr, "/logout", &cookie, "").await.header("clear-site-data"), "\"storage\"");
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};

    use super::{LISTING, WebSite, check_search};

    #[tokio::test]
    async fn search_for_people_works_on_postgres() {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        check_search(&WebSite::on_postgres(postgres.database_url().unwrap(), LISTING).await).await;
    }
}
