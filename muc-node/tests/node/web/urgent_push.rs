//! An urgent notification survives the death of the node that has stored its message.

use std::time::Duration;

use warren_testkit::peers::{Mode, Proxy};
use warren_testkit::push::PushService;
use warren_testkit::site::{SERVICE_FILE, Site};

use super::client::http;

const TOKEN: &str = "the-token-of-the-siren";
const ROOMS: [&str; 8] = ["r0", "r1", "r2", "r3", "r4", "r5", "r6", "r7"];

/// A site on which Alice has subscribed, and is an absent member of empty rooms.
pub struct Fixture {
    pub site: Site,
    service: PushService,
    /// Keeps the first node from reaching the push service, so that the kill always precedes the notification.
    route: Proxy,
}

pub fn allow_push_origin(site: &Site, origin: &str) {
    site.edit(SERVICE_FILE, "{webPush: true}", &format!("{{webPush: true, pushOrigins: ['{origin}']}}"));
}

pub async fn subscribe_alice(site: &Site, subscription: &str) {
    let addr = site.ports.http.addr();
    let host = addr.to_string();
    let url = site.url("");
    let headers = [("Host", &*host), ("Origin", &*url), ("Content-Type", "application/x-www-form-urlencoded")];
    let login = http(addr, "POST /login", &headers, &format!("username=alice&password={}", site.password)).await;
    let headers = [headers[0], headers[1], ("Cookie", login.cookie()), ("Content-Type", "application/json")];
    let response = http(addr, "POST /push/subscribe", &headers, subscription).await;
    assert_eq!(response.status, 204, "{response:?}");
}

impl Fixture {
    pub async fn start(mut site: Site) -> Self {
        let service = PushService::start().await;
        let route = Proxy::start(service.origin().trim_start_matches("http://").parse().unwrap()).unwrap();
        route.set(Mode::Refuse);
        let origin = format!("http://{}", route.addr());
        allow_push_origin(&site, &origin);
        let secret =
            format!("{{apiVersion: v1, kind: Secret, metadata: {{name: siren}}, stringData: {{token: {TOKEN}}}}}");
        site.write("siren.yaml", &secret);
        for room in ROOMS {
            site.declare_room(
                room,
                "affiliations: {entries: [{jid: alice@hq.example, affiliation: Member}]}, \
                 webhooks: [{name: siren, urgent: true, tokenSecretRef: {name: siren, key: token}}]",
            );
        }
        site.start().await;

        subscribe_alice(&site, &service.subscription("alice").to_string().replace(&service.origin(), &origin)).await;
        Self { site, service, route }
    }

    pub async fn post(&self, room: &str) {
        let request = format!("POST /hooks/{room}/siren/{TOKEN}");
        let response = http(self.site.ports.http.addr(), &request, &[], "brake failed").await;
        assert_eq!(response.json()["state"], "stored", "{response:?}");
    }

    pub async fn kill(&mut self) {
        self.site.kill().await;
        assert!(self.service.next_within(Duration::ZERO).await.is_none());
        self.route.heal();
    }

    /// The service's timeout is shorter than the wait for the first regular repeat.
    pub async fn expect_notification(&self, room: &str) {
        let mut payload = self.service.next().await.payload;
        while payload["room"] != self.site.room(room) {
            payload = self.service.next().await.payload;
        }
        assert!(payload["text"] == "brake failed" && payload["urgent"] == true, "{payload}");
    }
}

#[tokio::test]
async fn restarted_node_sends_the_notification() {
    let mut fixture = Fixture::start(Site::new("hq.example").await).await;
    fixture.post("r0").await;
    fixture.kill().await;
    fixture.site.start().await;
    fixture.expect_notification("r0").await;
}

#[tokio::test]
async fn page_outlasts_repeated_crashes_and_is_not_repeated_once_delivered() {
    let mut fixture = Fixture::start(Site::new("hq.example").await).await;
    fixture.post("r0").await;
    for _ in 0..2 {
        fixture.site.wait_for_finding("status", "PushServiceFailing").await;
        fixture.site.kill().await;
        fixture.site.start().await;
    }
    fixture.kill().await;
    fixture.site.start().await;
    assert_eq!(fixture.service.next().await.payload["attempt"], 1);
    let further = fixture.service.next_within(Duration::from_secs(3)).await;
    assert!(further.is_none(), "{further:?}");
    fixture.site.start().await;
    let further = fixture.service.next_within(Duration::from_secs(2)).await;
    assert!(further.is_none(), "{further:?}");
}

/// A push service refuses a notification that is not signed with the subscription's key.
#[tokio::test]
async fn backup_restores_the_subscription_and_the_signing_key() {
    let mut fixture = Fixture::start(Site::new("hq.example").await).await;
    let signing_key = async |fixture: &Fixture, room: &str| {
        fixture.post(room).await;
        let received = fixture.service.next().await;
        assert_eq!(received.payload["room"], fixture.site.room(room));
        received.headers["authorization"].split_once("k=").unwrap().1.to_owned()
    };
    fixture.route.heal();
    fixture.site.back_up().await;
    let original = signing_key(&fixture, "r0").await;
    fixture.site.lose_store().await;
    assert_eq!(signing_key(&fixture, "r1").await, original);
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::Server;

    use super::{Fixture, ROOMS, Site};
    use crate::common::get;

    #[tokio::test]
    async fn surviving_node_sends_the_notification() {
        let mut site = Site::new("hq.example").await;
        site.store = spawn_blocking(|| Server::shared().database_url()).await.unwrap().unwrap();
        site.flags.push("--ttl=6s".to_owned());
        let mut fixture = Fixture::start(site).await;
        fixture.site.add_node(fixture.site.binary).await;
        for room in ROOMS {
            fixture.post(room).await;
            let owner = format!("/owner?room={}", fixture.site.room(room));
            if get(fixture.site.ports.admin.addr(), &owner).await.0 == 200 {
                fixture.kill().await;
                return fixture.expect_notification(room).await;
            }
        }
        panic!("the first node owns none of the rooms");
    }
}
