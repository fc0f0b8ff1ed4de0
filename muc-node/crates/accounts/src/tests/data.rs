//! Bookmarks, profiles and offline messages across nodes.

use warren_gateway::Reachability;
use warren_model::{Affiliation, ClientRoom, RoomClients};

use super::*;

const BOOKMARKS: &str =
    "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:bookmarks:1'/></pubsub>";

impl Node {
    /// Sends an IQ to the account of `ann`, and returns the reply.
    pub(super) async fn request(&self, from: impl fmt::Display, type_: &str, payload: &str) -> String {
        self.receive(&format!("<iq type='{type_}' id='request' from='{from}' to='ann@example.org'>{payload}</iq>"));
        self.expect("id='request'").await
    }

    pub(super) fn mention(&self, id: u64) {
        self.receive(&format!("<message from='{ROOM}' to='ann@example.org' id='m{id}'><body>ann!</body></message>"));
    }

    pub(super) fn invite(&self, room: &str) {
        let x = "<x xmlns='http://jabber.org/protocol/muc#user'><invite from='bob@example.org'/></x>";
        self.receive(&format!("<message from='{room}@rooms.example.org' to='ann@example.org'>{x}</message>"));
    }
}

#[tokio::test]
async fn profile_reaches_other_nodes_and_rooms_until_it_is_erased() {
    let site = Site::new();
    let (first, second) = (site.node(), site.node());
    first.add("ann", &[]).await;
    let (laptop, phone) =
        (first.connect("ann", "secret", "laptop").await.0, second.connect("ann", "secret", "phone").await.0);
    let vcard = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO></vCard>";
    assert!(first.request(&laptop, "set", vcard).await.contains("type='result'"));
    assert!(second.expect("urn:xmpp:avatar:metadata").await.contains("to='ann@example.org'"));
    second.accounts.send_last_published(&phone, &["urn:xmpp:avatar:metadata"]);
    assert!(second.expect("urn:xmpp:avatar:metadata").await.contains(&format!("to='{phone}'")));

    let mut presence = Stanza::parse(format!("<presence from='{laptop}' to='{ROOM}/Ann'/>").as_bytes()).unwrap();
    first.accounts.online().stamp_presence(&mut presence);
    assert!(presence.content.has_ns("vcard-temp:x:update"));
    let relayed = async || second.request(format!("{ROOM}/Bob"), "get", "<vCard xmlns='vcard-temp'/>").await;
    let reply = relayed().await;
    assert!(reply.starts_with("room: ") && reply.contains("YWJj"), "{reply}");

    assert_eq!(first.accounts.erase(&"ann@other.example".parse().unwrap(), false).await, Ok(None));
    assert_eq!(first.accounts.erase(&laptop.to_bare(), true).await, Ok(Some(3)));
    assert!(relayed().await.contains("YWJj"));
    assert_eq!(first.accounts.erase(&laptop.to_bare(), false).await, Ok(Some(3)));
    assert!(!relayed().await.contains("YWJj"));
}

#[tokio::test]
async fn room_bookmarks_itself_for_its_members() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &["sre"]).await;
    let (session, _) = node.connect("ann", "secret", "a").await;
    let room = |name: &str, group: &str, entry: Option<(&str, Affiliation)>| {
        let clients = RoomClients {
            groups: [(group.into(), Affiliation::Member)].into(),
            bookmark: true,
            ..RoomClients::default()
        };
        let affiliations = entry.map(|(jid, value)| (jid.parse().unwrap(), value)).into_iter().collect();
        (
            format!("{name}@rooms.example.org").parse().unwrap(),
            Arc::new(ClientRoom { title: name.into(), clients, affiliations, open: false, is_for_everybody: false }),
        )
    };
    let rooms = [
        room("by-group", "sre", None),
        room("by-name", "other", Some(("ann@example.org", Affiliation::Owner))),
        room("by-domain", "other", Some(("example.org", Affiliation::Member))),
        room("banned", "sre", Some(("ann@example.org", Affiliation::Outcast))),
        room("foreign", "other", None),
    ];
    site.configure(|settings| settings.rooms = rooms.into_iter().collect());
    for name in ["by-group", "by-name", "by-domain"] {
        node.expect(&format!("name='{name}' autojoin='true'")).await;
    }
    assert_eq!(node.request(&session, "get", BOOKMARKS).await.matches("<conference").count(), 3);
    node.accounts.set_groups("ann", BTreeSet::new()).await.unwrap();
    node.expect("<retract id='by-group@").await;
}

#[tokio::test]
async fn offline_messages_are_bounded_and_delivered_once_on_any_node() {
    let site = Site::new();
    site.configure(|settings| settings.clients.limits.max_offline_messages = 2);
    for (id, room) in (2..).zip(["tea", "cake", "third"]) {
        site.create_room(id, &format!("{room}@rooms.example.org"));
    }
    (1..=4).for_each(|id| site.log_message(id, false));
    let (rooms, node) = (site.node(), site.node());
    rooms.add("ann", &[]).await;
    for room in ["tea", "tea", "cake", "third"] {
        rooms.invite(room);
    }
    (1..=3).for_each(|id| rooms.mention(id));
    let refusal = rooms.expect("resource-constraint").await;
    assert!(refusal.starts_with("room: ") && refusal.contains("to='third@"), "{refusal}");
    assert!(rooms.remaining_output().await.is_empty());

    let (session, _) = node.connect("ann", "secret", "a").await;
    assert!(node.remaining_output().await.is_empty(), "messages wait for the initial presence");
    node.accounts.set_reachability(&session.to_bare(), Reachability::Available);
    for expected in ["from='tea@", "from='cake@", "id='m2'", "id='m3'"] {
        assert!(node.expect(expected).await.contains("urn:xmpp:delay"));
    }
    rooms.mention(4);
    node.expect("id='m4'").await;

    let (other, _) = rooms.connect("ann", "secret", "b").await;
    rooms.accounts.set_reachability(&other.to_bare(), Reachability::Available);
    assert!(node.remaining_output().await.is_empty() && rooms.remaining_output().await.is_empty());
}

#[tokio::test]
async fn flood_of_requests_is_refused() {
    let site = Site::new();
    let node = site.node();
    let padding = "x".repeat(200 << 10);
    for _ in 0..20 {
        node.receive(&format!("<iq type='get' id='1' from='{ROOM}/Bob' to='ann@example.org'><vCard xmlns='vcard-temp'>{padding}</vCard></iq>"));
    }
    node.expect("slow down").await;
}

#[tokio::test]
async fn blocklist_of_a_guest_is_small() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &[]).await;
    let (_, _, guest, _) = node.admit_guest().await;
    for (name, count, expected) in [("ann", 100, "'result'"), (&guest, 100, "not-acceptable"), (&guest, 10, "'result'")]
    {
        let items: Vec<_> = (0..count).map(|n| format!("<item jid='{ROOM}/{n}'/>")).collect();
        node.receive(&format!(
            "<iq type='set' id='b' from='{name}@example.org/a' to='{name}@example.org'>\
             <block xmlns='urn:xmpp:blocking'>{}</block></iq>",
            items.concat()
        ));
        let reply = node.expect("id='b'").await;
        assert!(reply.contains(expected), "{name}, {count}: {reply}");
    }
}
