//! Routing between clients and rooms while all nodes run.

use std::time::Duration;

use warren_model::{ComponentConfig, Transport};
use warren_xmpp::direct::{Delivery, Event};
use warren_xmpp::{Condition, IqType, Stanza, StanzaError, ns};

use super::site::{Client, GRACE, ROOM, Site};
use crate::{Frame, GatewayFrame, Input, Record};

fn component() -> Transport {
    Transport::Component(ComponentConfig { host: String::new(), port: 0, secret: String::new() })
}

fn invite(site: &mut Site, from: &Client, to: &str) {
    site.send(from, &format!("<message to='{ROOM}'><x xmlns='{}'><invite to='{to}'/></x></message>", ns::MUC_USER));
}

fn errors(stanzas: &[Stanza]) -> Vec<Condition> {
    stanzas.iter().filter_map(|stanza| StanzaError::read(&stanza.content)).map(|error| error.condition).collect()
}

/// The accounts for which a stanza with the element `name` has gone to the account store.
fn sent_to_accounts<'a>(site: &'a Site, name: &str) -> Vec<&'a str> {
    let tag = format!("<{name} ");
    let stored = site.notifications.iter().filter_map(|(_, delivery)| match delivery {
        Delivery::Offline { account, stanza } if String::from_utf8_lossy(stanza).contains(&tag) => {
            Some(account.as_str())
        }
        _ => None,
    });
    stored.collect()
}

/// The accounts for which a message is stored.
fn offline(site: &Site) -> Vec<&str> {
    sent_to_accounts(site, "message")
}

#[test]
fn message_crosses_the_mesh_once_for_each_node() {
    let mut site = Site::new(Transport::None);
    let clients = [("a", 0), ("b", 1), ("c", 1), ("d", 1), ("e", 2)].map(|(name, node)| site.join(name, node));
    site.frames.clear();
    site.send_groupchat(&clients[4], "hello");
    for client in &clients {
        assert_eq!(site.screen(client), ["hello"]);
    }
    let recipients = site.frames.iter().map(|(to, frame)| {
        let Frame::Gateway(GatewayFrame::Output { records, .. }) = frame else { panic!("{frame:?}") };
        let [Record::Multicast { copies, .. }] = &records[..] else { panic!("{records:?}") };
        (*to, copies.iter().map(|(_, sessions)| sessions.len()).collect())
    });
    assert_eq!(recipients.collect::<Vec<(usize, Vec<usize>)>>(), [(1, vec![3]), (2, vec![1])]);
}

#[test]
fn clients_of_a_standby_are_served_whatever_the_state_of_the_component_connection() {
    let mut site = Site::new(component());
    let (alice, bob) = (site.join("alice", 1), site.join("bob", 2));
    for input in [Input::LinkUp, Input::LinkDown, Input::LinkUp, Input::LinkDown] {
        site.send_groupchat(&alice, "before");
        site.input(0, input);
        site.wait(Duration::from_secs(40));
        site.send_groupchat(&alice, "after");
        assert_eq!(site.screen(&bob), ["before", "after"]);
        assert_eq!(site.link_output(0), []);
    }
    site.send(&bob, &format!("<iq type='get' id='1' to='rooms.lit'><query xmlns='{}'/></iq>", ns::DISCO_ITEMS));
    assert!(String::from_utf8_lossy(site.take(&bob)[0].content.bytes()).contains(ROOM));
}

#[test]
fn link_cannot_speak_for_a_direct_user() {
    let mut site = Site::new(component());
    site.input(0, Input::LinkUp);
    let alice = site.join("alice", 0);
    let forged = format!("<message from='{}' to='{ROOM}' type='groupchat'><body>forged</body></message>", alice.jid);
    site.input(0, Input::Stanza(Stanza::parse(forged.as_bytes()).unwrap()));
    assert_eq!(site.take(&alice), []);
    assert_eq!(site.node(0).refused()["clients.domain"], 1);
}

#[test]
fn client_cannot_choose_its_sender_or_reach_other_domains() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 0), site.join("bob", 1));
    site.take(&alice);
    site.send(&bob, &format!("<message from='{}' to='{ROOM}' type='groupchat'><body>x</body></message>", alice.jid));
    assert_eq!(site.take(&alice)[0].head.from.as_ref().unwrap().as_str(), format!("{ROOM}/bob"));
    site.send(&alice, "<message to='hamlet@denmark.lit' type='chat'><body>x</body></message>");
    assert_eq!(errors(&site.take(&alice)), [Condition::NotAllowed]);
}

#[test]
fn rate_limits_delay_the_messages_of_a_direct_user() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 1);
    let sent: Vec<_> = (0..320).map(|n| n.to_string()).collect();
    for body in &sent {
        site.send_groupchat(&alice, body);
    }
    let mut received = site.screen(&alice);
    assert!(received.len() < sent.len());
    site.wait(Duration::from_secs(3));
    received.extend(site.screen(&alice));
    assert_eq!(received, sent);
}

#[test]
fn closed_session_leaves_at_once_and_lost_session_after_the_grace() {
    let mut site = Site::new(Transport::None);
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(|name| site.join(name, 1));
    site.close(&bob, false);
    site.close(&carol, true);
    site.wait(GRACE / 2);
    assert_eq!(site.screen(&alice), ["bob left"]);
    site.wait(GRACE);
    assert_eq!(site.screen(&alice), ["carol left"]);
}

#[test]
fn repeated_reconnects_do_not_use_up_the_sessions_of_a_user() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 0);
    for _ in 0..30 {
        let bob = site.join("bob", 1);
        site.close(&bob, true);
    }
    assert!(site.screen(&alice).is_empty());
}

#[test]
fn invitation_reaches_the_sessions_on_all_nodes_or_is_stored_once() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 0);
    let bob = [1, 2].map(|node| site.connect("bob", node));
    invite(&mut site, &alice, "bob@users.lit");
    invite(&mut site, &alice, "carol@users.lit");
    assert_eq!(bob.map(|client| site.take(&client).len()), [1, 1]);
    assert_eq!(offline(&site), ["carol@users.lit"]);
    assert_eq!(sent_to_accounts(&site, "invited"), ["bob@users.lit", "carol@users.lit"]);
}

#[test]
fn stanza_for_one_account_does_not_reach_another_through_its_resource() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 0), site.connect("bob", 1));
    invite(&mut site, &alice, &format!("carol@users.lit/{}", bob.jid.resource()));
    assert_eq!(site.take(&bob), []);
    assert_eq!(offline(&site), ["carol@users.lit"]);
}

#[test]
fn private_message_is_stored_only_if_no_session_of_the_occupant_is_connected() {
    let mut site = Site::new(Transport::None);
    let (alice, lost) = (site.join("alice", 0), site.join("bob", 1));
    site.close(&lost, true);
    let private = format!("<message to='{ROOM}/bob' type='chat'><body>psst</body></message>");
    site.send(&alice, &private);
    assert_eq!(offline(&site), ["bob@users.lit"]);
    let bob = site.join("bob", 2);
    site.send(&alice, &private);
    assert_eq!(site.screen(&bob), ["psst"]);
    assert_eq!(offline(&site).len(), 1);
}

#[test]
fn vcard_request_goes_to_the_account_store_and_other_requests_for_a_lost_session_fail() {
    let mut site = Site::new(Transport::None);
    let (alice, bob) = (site.join("alice", 2), site.join("bob", 1));
    site.close(&bob, true);
    site.take(&alice);
    site.send(&alice, &format!("<iq type='get' id='1' to='{ROOM}/bob'><query xmlns='jabber:iq:version'/></iq>"));
    assert_eq!(errors(&site.take(&alice)), [Condition::ServiceUnavailable]);

    site.send(&alice, &format!("<iq type='get' id='2' to='{ROOM}/bob'><vCard xmlns='vcard-temp'/></iq>"));
    let Some((node, Delivery::Offline { stanza, .. })) = site.notifications.pop() else { panic!("no request") };
    let reply = warren_xmpp::result_reply(&Stanza::parse(&stanza).unwrap().head, None).unwrap();
    site.input(node, Input::Gateway(Event::Reply(Stanza::parse(&reply).unwrap())));
    assert_eq!(site.take(&alice)[0].head.type_, IqType::Result);
}

#[test]
fn node_that_has_not_announced_a_gateway_gets_no_output() {
    let mut site = Site::new(Transport::None);
    let alice = site.join("alice", 0);
    site.start(3);
    site.black_hole(0, 3);
    site.read_view(0);
    site.input(0, Input::Connected(warren_model::Incarnation(4)));
    invite(&mut site, &alice, "carol@users.lit");
    assert!(site.frames.iter().all(|(to, _)| *to != 3));
    assert_eq!(offline(&site), ["carol@users.lit"]);
}

#[test]
fn node_learns_of_a_room_that_is_declared_before_the_leader_has_opened_its_end_of_the_session() {
    let mut site = Site::new(Transport::None);
    site.partition(0, 1);
    site.open_one_end(1, 0);
    site.declare_room("late@rooms.lit");
    site.open_one_end(0, 1);
    assert!(site.node(1).registry().get("late@rooms.lit").is_some());
}
