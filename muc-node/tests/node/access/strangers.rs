//! A site with its own accounts is closed to other domains. The mock XMPP server can speak for any user.

use minidom::Element;
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::site::room_manifest;
use warren_xmpp::ns;

use crate::common::{ALICE, BOB, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT, groupchat, manifest};

const SERVICE: &str = "rooms.wonderland.lit";
const EVE: &str = "eve@verona.lit/phone";
const MEMBER: &str = "affiliations: {entries: [{jid: eve@verona.lit, affiliation: Member}]}";

struct Fixture {
    acceptor: Acceptor,
    site: ComponentSite,
    node: Option<NodeProcess>,
    link: Link,
    requests: usize,
}

/// `clients` holds further entries of `spec.clients`. With `None`, the service has no accounts.
fn write_service(site: &ComponentSite, acceptor: &Acceptor, clients: Option<&str>) {
    let mut text = manifest(acceptor.addr().unwrap());
    if let Some(clients) = clients {
        let own = format!("homeDomains: [wonderland.lit, direct.lit]\n  clients: {{domain: direct.lit, {clients}}}");
        text = text.replace("homeDomains: [wonderland.lit]", &own);
    }
    site.write_manifest("site.yaml", &text);
}

fn serve(site: &ComponentSite) -> NodeProcess {
    site.command().args(["--c2s=off", "--http=off"]).spawn()
}

impl Fixture {
    /// Starts a site in whose room Alice, the owner, has written "treacle".
    async fn start(clients: Option<&str>) -> Self {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        write_service(&site, &acceptor, clients);
        let node = Some(serve(&site));
        let mut link = acceptor.accept(TIMEOUT).await.unwrap();
        link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
        let mut fixture = Self { acceptor, site, node, link, requests: 0 };
        fixture.say("treacle").await;
        fixture
    }

    async fn restart(&mut self, clients: Option<&str>) {
        if let Some(node) = self.node.take() {
            node.kill().await;
        }
        write_service(&self.site, &self.acceptor, clients);
        self.node = Some(serve(&self.site));
        self.link = self.acceptor.accept(TIMEOUT).await.unwrap();
    }

    async fn say(&mut self, body: &str) {
        self.link.send(groupchat(ALICE, ROOM, body, body)).await.unwrap();
        let is_reflection = |it: &Element| it.attr("id") == Some(body) && it.attr("to") == Some(ALICE);
        self.link.expect("the reflection", TIMEOUT, is_reflection).await.unwrap();
    }

    /// Sends a stanza, and returns the response with its id. `head` is the start of the opening tag.
    async fn send(&mut self, head: &str, from: &str, to: &str, payload: &str) -> String {
        self.requests += 1;
        let id = format!("request-{}", self.requests);
        let name = head.split(' ').next().unwrap();
        self.link.send(format!("<{head} from='{from}' to='{to}' id='{id}'>{payload}</{name}>")).await.unwrap();
        let is_response = |it: &Element| it.attr("id") == Some(&id) && it.attr("to") == Some(from);
        String::from(&self.link.expect("a response", TIMEOUT, is_response).await.unwrap())
    }

    async fn join(&mut self, user: &str, room: &str) -> String {
        let nick = user.split('@').next().unwrap();
        self.send("presence", user, &format!("{room}/{nick}"), &format!("<x xmlns='{}'/>", ns::MUC)).await
    }

    async fn list(&mut self, user: &str) -> String {
        self.send("iq type='get'", user, SERVICE, &format!("<query xmlns='{}'/>", ns::DISCO_ITEMS)).await
    }

    async fn is_joined(&mut self, room: &str) -> bool {
        let ping = format!("<ping xmlns='{}'/>", ns::PING);
        !self.send("iq type='get'", EVE, &format!("{room}/eve"), &ping).await.contains("<error")
    }

    /// After a crash, the node may resend an earlier removal from another room.
    async fn expect_removal(&mut self, room: &str, status: &str) {
        let occupant = format!("{room}/eve");
        let is_removal = |it: &Element| {
            it.attr("from") == Some(&occupant) && it.attr("to") == Some(EVE) && it.attr("type") == Some("unavailable")
        };
        let removal = String::from(&self.link.expect("Eve's removal", TIMEOUT, is_removal).await.unwrap());
        assert!(removal.contains(status), "{removal}");
    }
}

fn invitation() -> String {
    format!("<x xmlns='{}'><invite to='eve@verona.lit'/></x>", ns::MUC_USER)
}

#[tokio::test]
async fn stranger_is_refused_on_every_route() {
    let mut site = Fixture::start(Some("")).await;
    let query = |namespace: &str, children: &str| format!("<query xmlns='{namespace}'>{children}</query>");
    let field = format!("<field var='{{{}}}fulltext'><value>treacle</value></field>", ns::FULLTEXT);
    let search = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
    let alice = format!("{ROOM}/Alice");
    let routes = [
        ("iq type='get'", SERVICE, query(ns::DISCO_ITEMS, "")),
        ("iq type='get'", ROOM, query(ns::DISCO_INFO, "")),
        ("iq type='get'", ROOM, query(ns::DISCO_ITEMS, "")),
        ("iq type='get'", ROOM, format!("<vCard xmlns='{}'/>", ns::VCARD)),
        ("iq type='set'", ROOM, query(ns::MAM, "")),
        ("iq type='set'", ROOM, query(ns::MAM, &search)),
        ("iq type='get'", ROOM, format!("<metadata xmlns='{}'/>", ns::MAM)),
        ("iq type='get'", ROOM, query(ns::REGISTER, "")),
        ("iq type='get'", ROOM, query(ns::MUC_ADMIN, "<item affiliation='owner'/>")),
        ("iq type='get'", ROOM, format!("<sites xmlns='{}'/>", ns::WARREN_SITES)),
        ("message", ROOM, invitation()),
        ("message type='groupchat'", ROOM, "<body>!urgent @alice</body>".to_owned()),
        ("message type='chat'", &alice, "<body>Psst</body>".to_owned()),
    ];
    for (head, to, payload) in routes {
        let response = site.send(head, EVE, to, &payload).await;
        assert!(response.contains("<forbidden") && response.contains("not open to"), "{payload}: {response}");
    }
    assert!(site.join(EVE, ROOM).await.contains("<registration-required"));
    assert!(!site.is_joined(ROOM).await);
    assert!(site.list(BOB).await.contains(ROOM));
}

#[tokio::test]
async fn peer_cannot_enter_an_unshared_room_as_a_user() {
    let mut site = Fixture::start(Some("")).await;
    let peer = "domain: rooms.verona.lit, vouch: {domains: [verona.lit]}";
    site.site.write_manifest("peer.yaml", &warren_testkit::site::manifest("FederationPeer", "verona", peer));
    site.restart(Some("")).await;
    for user in [EVE, "eve@rooms.verona.lit/phone"] {
        assert!(site.join(user, ROOM).await.contains("<registration-required"), "{user}");
        assert!(
            site.send("iq type='set'", user, ROOM, &format!("<query xmlns='{}'/>", ns::MAM))
                .await
                .contains("<forbidden")
        );
        assert!(!site.list(user).await.contains(ROOM));
    }
}

#[tokio::test]
async fn occupant_is_removed_when_the_site_closes() {
    let mut site = Fixture::start(None).await;
    assert!(site.list(EVE).await.contains(ROOM), "a service without accounts is open");
    assert!(!site.join(EVE, ROOM).await.contains("<error"));
    site.restart(Some("")).await;
    site.expect_removal(ROOM, "322").await;
    site.say("jam").await;
    assert!(!site.is_joined(ROOM).await);
    let is_leak = |it: &Element| it.attr("to") == Some(EVE) && it.attr("id") == Some("jam");
    assert!(!site.link.inbox().take().iter().any(|arrival| is_leak(&arrival.stanza)));
}

#[tokio::test]
async fn open_to_admits_further_domains_until_it_is_removed() {
    let mut site = Fixture::start(Some("openTo: [verona.lit]")).await;
    assert!(site.list(EVE).await.contains(ROOM));
    assert!(!site.join(EVE, ROOM).await.contains("<error"));
    assert!(site.join("mallory@pisa.lit/phone", ROOM).await.contains("<registration-required"));

    let hall = "hall@rooms.wonderland.lit";
    let den = "den@rooms.wonderland.lit";
    site.site.write_manifest("hall.yaml", &room_manifest("hall", "openTo: ['*']"));
    site.site.write_manifest("den.yaml", &room_manifest("den", MEMBER));
    site.restart(Some("")).await;
    site.expect_removal(ROOM, "322").await;
    let list = site.list(EVE).await;
    assert!(list.contains(hall) && list.contains(den) && !list.contains(ROOM), "{list}");
    for room in [hall, den] {
        assert!(!site.join(EVE, room).await.contains("<error"), "{room}");
    }

    site.site.write_manifest("hall.yaml", &room_manifest("hall", ""));
    site.restart(Some("")).await;
    site.expect_removal(hall, "322").await;
    assert!(site.is_joined(den).await);
}

#[tokio::test]
async fn upgrade_keeps_the_occupants_that_the_new_manifest_admits() {
    let clients = Some("openTo: [verona.lit]");
    let mut site = Fixture::start(clients).await;
    site.join(EVE, ROOM).await;
    site.node.take().unwrap().kill().await;
    // Release 0.5.0 stores the service without the field.
    let sql = r#"UPDATE object SET digest = 'old', body = replace(body, '"open_to":["verona.lit"],', '')
        WHERE body LIKE '%"open_to":["verona.lit"],%'"#;
    assert_eq!(rusqlite::Connection::open(site.site.store_path()).unwrap().execute(sql, []).unwrap(), 1);
    site.restart(clients).await;
    assert!(site.is_joined(ROOM).await);
}

#[tokio::test]
async fn only_an_admin_can_invite_a_stranger_who_is_then_a_member() {
    let mut site = Fixture::start(Some("")).await;
    site.join(BOB, ROOM).await;
    site.link.send(format!("<message from='{BOB}' to='{ROOM}' id='bob'>{}</message>", invitation())).await.unwrap();
    let is_outcome = |it: &Element| it.attr("id") == Some("bob") || it.attr("to") == Some("eve@verona.lit");
    let refusal = String::from(&site.link.expect("the refusal", TIMEOUT, is_outcome).await.unwrap());
    assert!(refusal.contains("this room is not open to verona.lit"), "{refusal}");

    site.link.send(format!("<message from='{ALICE}' to='{ROOM}'>{}</message>", invitation())).await.unwrap();
    site.link.expect("the invitation", TIMEOUT, is_outcome).await.unwrap();
    assert!(site.list(EVE).await.contains(ROOM));
    assert!(site.join(EVE, ROOM).await.contains("member"));

    let removal = format!("<query xmlns='{}'><item jid='eve@verona.lit' affiliation='none'/></query>", ns::MUC_ADMIN);
    site.send("iq type='set'", ALICE, ROOM, &removal).await;
    site.expect_removal(ROOM, "321").await;
    assert!(!site.list(EVE).await.contains(ROOM));
}
