//! Two nodes whose XMPP server delays and loses the stanzas that share a room.

use std::time::{Duration, Instant};

use warren_testkit::acceptor::{Acceptor, Link};
use warren_xmpp::ns;

use crate::common::{ComponentSite, NodeProcess, SECRET, TIMEOUT, groupchat};

const OWNER: &str = "alice@a.lit/phone";
const INVITEE: &str = "bob@b.lit/laptop";
const ROOM: &str = "plans@rooms.a.lit";
const COPY: &str = "plans%rooms.a.lit@rooms.b.lit";

/// The XMPP server of both sites.
struct Network {
    links: Vec<Link>,
    /// The stanzas between the sites that contain this text are withheld.
    filter: Option<&'static str>,
    withheld: Vec<String>,
    /// The stanzas that have been delivered to users and rooms since the last expectation.
    delivered: Vec<String>,
    _nodes: Vec<(NodeProcess, ComponentSite)>,
}

impl Network {
    /// Starts the sites, and shares the owner's room with the invitee, who joins it.
    async fn start() -> Self {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let mut links = Vec::new();
        let mut nodes = Vec::new();
        for (own, other) in [("a.lit", "b.lit"), ("b.lit", "a.lit")] {
            let site = ComponentSite::for_acceptor(&acceptor);
            let service = std::fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
            site.write_manifest("site.yaml", &service.replace("wonderland.lit", own));
            let spec = format!("{{domain: rooms.{other}, vouch: {{domains: [{other}]}}, sharesUserRooms: true}}");
            let head = "apiVersion: warren.chat/v1alpha1, kind: FederationPeer, metadata: {name: peer}";
            site.write_manifest("peer.yaml", &format!("{{{head}, spec: {spec}}}"));
            nodes.push((site.serve(), site));
            links.push(acceptor.accept(TIMEOUT).await.unwrap());
        }
        let mut network = Self { links, filter: None, withheld: Vec::new(), delivered: Vec::new(), _nodes: nodes };
        network.join(OWNER, ROOM).await;
        network.invite("bob@b.lit").await;
        network.join(INVITEE, COPY).await;
        network.send(&groupchat(INVITEE, COPY, "hello", "Hello")).await;
        network.expect(OWNER, "Hello").await;
        network
    }

    async fn send(&self, xml: &str) {
        let is_for_a = addressee(xml).contains("@rooms.a.lit");
        self.links[usize::from(!is_for_a)].send(xml).await.unwrap();
    }

    /// Routes stanzas until `is_done`.
    async fn run_until(&mut self, description: &str, is_done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + TIMEOUT * 3;
        while !is_done(self) {
            assert!(Instant::now() < deadline, "no {description} in {:#?}", self.delivered);
            for site in 0..self.links.len() {
                while let Ok(Some(stanza)) = self.links[site].recv(Duration::from_millis(10)).await {
                    self.route(String::from(&stanza)).await;
                }
            }
        }
    }

    async fn route(&mut self, xml: String) {
        if addressee(&xml).contains("@rooms.") {
            if self.filter.is_some_and(|text| xml.contains(text)) {
                return self.withheld.push(xml);
            }
            self.send(&xml).await;
        }
        self.delivered.push(xml);
    }

    /// Waits for a stanza that contains `text`, and returns it.
    async fn expect(&mut self, to: &str, text: &str) -> String {
        let is_wanted = |xml: &String| addressee(xml) == to && xml.contains(text);
        self.run_until(text, |network| network.delivered.iter().any(is_wanted)).await;
        std::mem::take(&mut self.delivered).into_iter().find(is_wanted).unwrap()
    }

    /// Withholds the next stanza between the sites that contains `text`, and returns it.
    async fn intercept(&mut self, text: &'static str) -> String {
        self.filter = Some(text);
        self.run_until(text, |network| !network.withheld.is_empty()).await;
        self.filter = None;
        std::mem::take(&mut self.withheld).remove(0)
    }

    /// Returns the room's presence for the user, or its error.
    async fn join(&mut self, user: &str, room: &str) -> String {
        let occupant = format!("{room}/{}", &user[..3]);
        self.send(&format!("<presence id='entry' from='{user}' to='{occupant}'><x xmlns='{}'/></presence>", ns::MUC))
            .await;
        self.expect(user, "id='entry'").await
    }

    async fn send_invitation(&self, user: &str) {
        let invitation = format!("<x xmlns='{}'><invite to='{user}'/></x>", ns::MUC_USER);
        self.send(&format!("<message from='{OWNER}' to='{ROOM}'>{invitation}</message>")).await;
    }

    async fn invite(&mut self, user: &str) {
        self.send_invitation(user).await;
        self.expect(user, "<invite").await;
    }

    async fn remove_invitee(&self) {
        let query = format!("<query xmlns='{}'><item jid='bob@b.lit' affiliation='none'/></query>", ns::MUC_ADMIN);
        self.send(&format!("<iq type='set' id='removal' from='{OWNER}' to='{ROOM}'>{query}</iq>")).await;
    }
}

fn addressee(xml: &str) -> &str {
    xml.split_once(" to='").and_then(|(_, rest)| rest.split('\'').next()).unwrap_or_default()
}

#[tokio::test]
async fn withdrawal_that_arrives_after_a_new_invitation_deletes_nothing() {
    let mut network = Network::start().await;
    network.remove_invitee().await;
    let withdrawal = network.intercept("<withdraw").await;
    network.invite("bob@b.lit").await;
    network.send(&groupchat(INVITEE, COPY, "lost", "Still here")).await;
    network.intercept("Still here").await;
    network.send(&withdrawal).await;
    network.send(&groupchat(INVITEE, COPY, "next", "And here")).await;
    network.expect(OWNER, "Still here").await;
}

#[tokio::test]
async fn offer_that_arrives_after_a_newer_one_readmits_nobody() {
    let mut network = Network::start().await;
    network.send_invitation("carol@b.lit").await;
    let offer = network.intercept("<offer").await;
    network.remove_invitee().await;
    network.expect(INVITEE, "code='321'").await;
    network.send(&offer).await;
    let response = network.join(INVITEE, COPY).await;
    assert!(response.contains("registration-required"), "{response}");
}

#[tokio::test]
async fn message_that_follows_a_lost_removal_is_not_shown_to_the_removed_member() {
    let mut network = Network::start().await;
    network.invite("carol@b.lit").await;
    network.join("carol@b.lit/desk", COPY).await;
    network.remove_invitee().await;
    network.intercept("<offer").await;
    network.send(&groupchat(OWNER, ROOM, "secret", "A secret")).await;
    let got_secret = |network: &Network, user| {
        network.delivered.iter().any(|xml| addressee(xml) == user && xml.contains("A secret"))
    };
    network.run_until("the secret", |network| got_secret(network, "carol@b.lit/desk")).await;
    assert!(!got_secret(&network, INVITEE));
}
