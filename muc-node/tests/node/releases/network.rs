//! Simulates the XMPP servers and users of the two federated sites in a release fixture.

use minidom::Element;
use tokio::time::{Instant, timeout_at};
use warren_testkit::acceptor::Link;

use super::fixture::Restored;
use crate::common::{TIMEOUT, groupchat};

/// The index of the site that hosts a room: 0 for Wonderland and 1 for Denmark.
pub fn site_of(room: &str) -> usize {
    usize::from(room.contains("talk.denmark.lit"))
}

/// The full JID of the room's owner, who is an occupant in every fixture.
pub fn owner_of(room: &str) -> &'static str {
    ["alice@wonderland.lit/a", "hamlet@denmark.lit/h"][site_of(room)]
}

/// The first element with this name below `element`.
pub fn descendant<'a>(element: &'a Element, name: &str) -> Option<&'a Element> {
    element.children().find_map(|child| if child.name() == name { Some(child) } else { descendant(child, name) })
}

/// The text of a user's message. Returns `None` for the room's own notices.
pub fn body(stanza: &Element) -> Option<String> {
    let body = stanza.children().find(|child| child.name() == "body");
    body.filter(|_| warren_testkit::peers::notice_type(stanza).is_none()).map(Element::text)
}

/// A mock network between two sites. It routes stanzas only while a test waits in [`Self::expect`].
pub struct Network {
    fixture: String,
    links: [Link; 2],
    /// Stanzas between the sites, held back until [`Self::heal`].
    held: Option<Vec<Element>>,
    /// The stanzas for users.
    pub received: Vec<Element>,
    requests: usize,
}

impl Network {
    /// Accepts the component connections of both sites' nodes. The sites cannot reach each other until [`Self::heal`].
    pub async fn partitioned(fixture: &str, sites: &[Restored; 2]) -> Self {
        let links =
            [sites[0].acceptor.accept(TIMEOUT).await.unwrap(), sites[1].acceptor.accept(TIMEOUT).await.unwrap()];
        Self { fixture: fixture.to_owned(), links, held: Some(Vec::new()), received: Vec::new(), requests: 0 }
    }

    pub async fn heal(&mut self) {
        for stanza in self.held.take().into_iter().flatten() {
            self.route(stanza).await;
        }
    }

    pub async fn send(&self, room: &str, xml: String) {
        self.links[site_of(room)].send(xml).await.unwrap();
    }

    async fn route(&mut self, stanza: Element) {
        let to = stanza.attr("to").unwrap().to_owned();
        if !self.links.iter().any(|link| to.contains(link.domain())) {
            self.received.push(stanza);
        } else if let Some(held) = &mut self.held {
            held.push(stanza);
        } else {
            self.send(&to, String::from(&stanza)).await;
        }
    }

    /// Returns the first stanza for `user` that matches, even if it arrived before this call. Waits if there is none
    /// yet.
    pub async fn expect(&mut self, user: &str, description: &str, matches: impl Fn(&Element) -> bool) -> Element {
        let (deadline, mut checked) = (Instant::now() + TIMEOUT, 0);
        loop {
            let mut unchecked = self.received[checked..].iter();
            if let Some(found) = unchecked.find(|stanza| stanza.attr("to") == Some(user) && matches(stanza)) {
                return found.clone();
            }
            checked = self.received.len();
            let [first, second] = &mut self.links;
            let next = async {
                tokio::select! {
                    stanza = first.recv(2 * TIMEOUT) => stanza,
                    stanza = second.recv(2 * TIMEOUT) => stanza,
                }
            };
            let Ok(Ok(Some(stanza))) = timeout_at(deadline, next).await else {
                let last: Vec<_> = self.received.iter().rev().take(5).map(String::from).collect();
                panic!("{}: {user} never received {description}; the last stanzas were {last:#?}", self.fixture);
            };
            self.route(stanza).await;
        }
    }

    pub async fn expect_body(&mut self, user: &str, text: &str) {
        self.expect(user, text, |stanza| body(stanza).as_deref() == Some(text)).await;
    }

    /// Posts a message as the room's owner.
    pub async fn post(&self, room: &str, text: &str) {
        self.send(room, groupchat(owner_of(room), room, text, text)).await;
    }

    /// Sends an IQ and returns the response.
    pub async fn request(&mut self, user: &str, room: &str, type_: &str, payload: &str) -> Element {
        self.requests += 1;
        let id = format!("request-{}", self.requests);
        self.send(room, format!("<iq type='{type_}' from='{user}' to='{room}' id='{id}'>{payload}</iq>")).await;
        self.expect(user, payload, |stanza| stanza.attr("id") == Some(&id)).await
    }

    /// Joins with a new client and returns the stanzas that it receives, which end with the subject or an error.
    pub async fn join(&mut self, user: &str, room: &str) -> Vec<Element> {
        let muc = "<x xmlns='http://jabber.org/protocol/muc'><password>open sesame</password></x>";
        self.send(room, format!("<presence from='{user}' to='{room}/newcomer'>{muc}</presence>")).await;
        let is_last =
            |stanza: &Element| stanza.attr("type") == Some("error") || descendant(stanza, "subject").is_some();
        self.expect(user, "the subject", is_last).await;
        self.send(room, format!("<presence type='unavailable' from='{user}' to='{room}/newcomer'/>")).await;
        self.received.iter().filter(|stanza| stanza.attr("to") == Some(user)).cloned().collect()
    }

    /// Queries the archive. Returns the ids of the results, or the error response.
    pub async fn archive(&mut self, user: &str, room: &str, ids: &[&str]) -> Result<Vec<String>, String> {
        let values: Vec<_> = ids.iter().map(|id| format!("<value>{id}</value>")).collect();
        let form = format!(
            "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>\
             <field var='ids'>{}</field></x>",
            values.concat()
        );
        let start = self.received.len();
        let response = self.request(user, room, "set", &format!("<query xmlns='urn:xmpp:mam:2'>{form}</query>")).await;
        if response.attr("type") != Some("result") {
            return Err(String::from(&response));
        }
        let results = self.received[start..].iter().filter_map(|stanza| stanza.get_child("result", "urn:xmpp:mam:2"));
        Ok(results.map(|result| result.attr("id").unwrap().to_owned()).collect())
    }
}
