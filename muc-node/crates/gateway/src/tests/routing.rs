//! The routing of stanzas, and the responses of the server itself.

use super::*;
use crate::Reachability;

#[test]
fn from_is_always_the_address_of_the_session() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.send(alice.stream, "<message from='queen@users.lit/x' to='r@rooms.lit' type='groupchat'/>");
    fixture.send(alice.stream, "<iq from='queen@users.lit' type='get' id='1'><query xmlns='jabber:iq:roster'/></iq>");
    let [rooms, accounts, _] = fixture.take_stanzas();
    assert_contains(&rooms, &format!("<message from='{}' to='r@rooms.lit'", alice.jid));
    assert_contains(&accounts, &format!("<iq from='{}' to='alice@users.lit'", alice.jid));
}

#[test]
fn stanza_before_binding_ends_the_stream() {
    let mut fixture = Fixture::new(settings());
    let stream = fixture.authenticate(login("alice"));
    assert_contains(&fixture.send(stream, "<message to='r@rooms.lit'/>"), "<stream:error><not-authorized");
    assert_eq!(fixture.take_stanzas()[0], "");
}

#[test]
fn server_responds_to_requests_that_clients_send_after_login() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let disco = |kind: &str, node: &str| format!("<query xmlns='http://jabber.org/protocol/disco#{kind}'{node}/>");
    let cases = [
        ("type='set'", "<session xmlns='urn:ietf:params:xml:ns:xmpp-session'/>".to_owned(), "type='result'"),
        ("type='set'", "<enable xmlns='urn:xmpp:carbons:2'/>".to_owned(), "type='result'"),
        ("type='get' to='users.lit'", "<ping xmlns='urn:xmpp:ping'/>".to_owned(), "type='result'"),
        ("type='get' to='users.lit'", disco("info", ""), "category='server'"),
        ("type='get' to='users.lit'", disco("items", ""), "<item jid='rooms.lit'/>"),
        ("type='get' to='users.lit'", disco("info", " node='x'"), "item-not-found"),
        ("type='get' to='users.lit'", "<request xmlns='urn:xmpp:http:upload:0'/>".to_owned(), "service-unavailable"),
        ("type='get' to='hatter@users.lit/x'", "<ping xmlns='urn:xmpp:ping'/>".to_owned(), "service-unavailable"),
        ("type='get' to='other.lit'", "<ping xmlns='urn:xmpp:ping'/>".to_owned(), "not-allowed"),
        ("type='set'", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>".to_owned(), "not-allowed"),
        ("type='get'", String::new(), "bad-request"),
        ("type='get' to='@@'", "<ping xmlns='urn:xmpp:ping'/>".to_owned(), "jid-malformed"),
    ];
    for (attributes, payload, expected) in cases {
        let response = fixture.send(alice.stream, &format!("<iq id='q' {attributes}>{payload}</iq>"));
        assert_contains(&response, expected);
        assert_contains(&response, "id='q'");
    }
    assert_eq!(fixture.take_stanzas(), [""; 3]);
}

#[test]
fn one_to_one_stanzas_without_text_are_refused_and_errors_get_no_response() {
    let mut fixture = Fixture::new(settings());
    let (alice, hatter) = (fixture.connect("alice"), fixture.connect("hatter"));
    let to = &hatter.jid;
    for stanza in [format!("<message to='{to}' type='chat'/>"), format!("<presence to='{to}' type='subscribe'/>")] {
        assert_contains(&fixture.send(alice.stream, &stanza), "service-unavailable");
    }
    let ignored =
        format!("<message to='{to}' type='error'/><presence to='{to}'/><iq to='x.lit' type='result' id='1'/>");
    assert_eq!((fixture.send(alice.stream, &ignored), fixture.read(hatter.stream)), Default::default());
}

#[test]
fn refused_contact_request_does_not_look_like_a_refused_join() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
    for to in ["hatter@users.lit", "hatter@other.lit"] {
        let error = fixture.send(alice.stream, &format!("<presence to='{to}' type='subscribe'/>"));
        assert!(error.contains("type='error'") && !error.contains(muc), "{error}");
    }
    let guest = fixture.connect_as(Login { room: Some("r@rooms.lit".parse().unwrap()), ..login("guest-1") });
    assert_contains(&fixture.send(guest.stream, &format!("<presence to='r@other.lit/n'>{muc}</presence>")), muc);
}

#[test]
fn direct_invitation_becomes_a_mediated_one() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let invite = |room| {
        format!("<message to='hatter@users.lit'><x xmlns='jabber:x:conference' jid='{room}' reason='tea'/></message>")
    };
    assert_eq!(fixture.send(alice.stream, &invite("r@rooms.lit")), "");
    assert_contains(&fixture.send(alice.stream, &invite("r@other.lit")), "service-unavailable");
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='hatter@users.lit'><reason>tea</reason></invite></x>";
    assert_eq!(fixture.take_stanzas()[0], format!("<message from='{}' to='r@rooms.lit'>{x}</message>", alice.jid));
}

#[test]
fn invited_guest_reaches_only_the_room_of_the_invitation() {
    let mut fixture = Fixture::new(settings());
    let guest = fixture.connect_as(Login { room: Some("r@rooms.lit".parse().unwrap()), ..login("guest-1") });
    let invitation = "<message to='a@users.lit'><x xmlns='jabber:x:conference' jid='other@rooms.lit'/></message>";
    for stanza in ["<presence to='other@rooms.lit/n'/>", "<presence to='rooms.lit'/>", invitation] {
        assert_contains(&fixture.send(guest.stream, stanza), "forbidden");
    }
    let list = "<iq type='get' id='1' to='rooms.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>";
    assert_contains(&fixture.send(guest.stream, list), "<item jid='r@rooms.lit'/></query>");
    fixture.send(guest.stream, "<presence to='r@rooms.lit/n'/>");
    assert_eq!(fixture.take_stanzas()[0], format!("<presence from='{}' to='r@rooms.lit/n'/>", guest.jid));
}

#[test]
fn invited_guest_reaches_only_its_own_account() {
    let mut fixture = Fixture::new(settings());
    let guest = fixture.connect_as(Login { room: Some("r@rooms.lit".parse().unwrap()), ..login("guest-1") });
    let request = |name: &str| format!("<iq type='get' id='1' to='{name}@users.lit'><vCard xmlns='vcard-temp'/></iq>");
    assert_contains(&fixture.send(guest.stream, &request("alice")), "service-unavailable");
    assert_eq!(fixture.take_stanzas()[1], "");
    assert_eq!(fixture.send(guest.stream, &request("guest-1")), "");
    assert_contains(&fixture.take_stanzas()[1], "vcard-temp");
}

#[test]
fn only_the_first_presence_makes_a_session_available() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let echo = fixture.send(alice.stream, "<presence/><presence><show>away</show></presence>");
    assert_eq!(echo.matches(&format!("<presence from='{0}' to='{0}'", alice.jid)).count(), 2);
    assert_eq!(fixture.outputs.iter().filter(|output| matches!(output, Output::Reachability(..))).count(), 1);
}

#[test]
fn account_service_reaches_one_session_or_all_available_ones() {
    let mut fixture = Fixture::new(settings());
    let clients = ["alice", "alice", "alice", "hatter"].map(|name| fixture.connect(name));
    for index in [0, 1, 3] {
        fixture.send(clients[index].stream, "<presence/>");
    }
    fixture.gateway.send(format!("<iq to='{}' type='result'/>", clients[1].jid).as_bytes());
    fixture.gateway.send(b"<message to='alice@users.lit'/>");
    assert_eq!(clients.map(|client| fixture.read(client.stream).matches('<').count()), [1, 2, 0, 0]);
}

#[test]
fn stored_notification_is_a_headline_only_for_profanity() {
    let mut fixture = Fixture::new(settings());
    let [profanity, gajim] = ["http://profanity-im.github.io", "https://gajim.org"].map(|node| {
        let client = fixture.connect("alice");
        let caps = format!("<c xmlns='http://jabber.org/protocol/caps' node='{node}'/>");
        fixture.send(client.stream, &format!("<presence>{caps}</presence>"));
        client.stream
    });
    let message = |children: &str| format!("<message from='r@rooms.lit' to='alice@users.lit'>{children}</message>");

    let notification = message("<body>Hatter: Alice, tea?</body>");
    fixture.gateway.send(notification.as_bytes());
    assert_eq!(fixture.read(gajim), notification);
    let headline = fixture.read(profanity);
    assert_contains(&headline, "type='headline'");
    assert_contains(&headline, "'><body>r@rooms.lit: Hatter: Alice, tea?</body></message>");

    let invitation = message("<x xmlns='http://jabber.org/protocol/muc#user'><invite/></x><body>Come</body>");
    fixture.gateway.send(invitation.as_bytes());
    assert_eq!(fixture.read(profanity), invitation);
}

#[test]
fn delivery_for_an_ended_session_does_not_reach_its_successor() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    assert_eq!(fixture.send(alice.stream, "</stream:stream>"), "</stream:stream>");
    assert_eq!(fixture.ended(&alice), Some((EndReason::Closed, false)));
    let hatter = fixture.connect("hatter");
    assert_eq!(hatter.session.slot(), alice.session.slot());
    fixture.broadcast(&[&alice], "secret");
    assert_eq!(fixture.read(hatter.stream), "");
}

#[test]
fn revocation_ends_sessions_and_logins_in_progress_of_that_credential() {
    let mut fixture = Fixture::new(settings());
    let (online, detached) = (fixture.connect("alice"), fixture.connect("alice"));
    let other = fixture.connect_as(Login { credential: 2, ..login("alice") });
    fixture.enable(&detached);
    fixture.gateway.connection_lost(detached.stream, fixture.now);
    let in_progress = fixture.negotiate(login("alice"), Framing::Tcp);
    fixture.gateway.revoke(&login("alice").account, Some(1), "revoked".to_owned(), fixture.now);
    assert_contains(&fixture.read(online.stream), "<not-authorized");
    let revoked = Some((EndReason::Revoked, false));
    assert_eq!([&online, &detached, &other].map(|client| fixture.ended(client)), [revoked, revoked, None]);
    let late = fixture.attach(in_progress);
    assert_contains(&fixture.read(late), "<not-authorized");
    fixture.advance(1);
    fixture.connect("alice");
}

#[test]
fn stored_message_is_stored_again_if_no_session_is_available() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    fixture.send(alice.stream, "<presence/><presence type='unavailable'/>");
    let message = "<message from='r@rooms.lit' to='alice@users.lit'><body>tea</body></message>";
    fixture.gateway.send(message.as_bytes());
    assert_eq!(fixture.read(alice.stream), "");
    assert_eq!(fixture.take_stanzas()[2], message);
}

#[test]
fn unavailable_presence_without_a_recipient_goes_to_the_node() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let rest = "type='unavailable'><status>bye</status></presence>";
    fixture.send(alice.stream, &format!("<presence {rest}"));
    assert_eq!(fixture.take_stanzas()[0], format!("<presence from='{}' {rest}", alice.jid));
}

#[test]
fn malformed_request_is_refused_whatever_its_recipient() {
    let mut fixture = Fixture::new(settings());
    let alice = fixture.connect("alice");
    let ping = "<ping xmlns='urn:xmpp:ping'/>";
    for to in ["users.lit", "alice@users.lit", "r@rooms.lit"] {
        for stanza in [
            format!("<iq to='{to}' type='get' id='1'>{ping}{ping}</iq>"),
            format!("<iq to='{to}' type='get'>{ping}</iq>"),
            format!("<iq to='{to}' type='fetch' id='1'>{ping}</iq>"),
            format!("<presence to='{to}' type='away'/>"),
        ] {
            assert_contains(&fixture.send(alice.stream, &stanza), "<bad-request");
        }
    }
    assert_eq!(fixture.take_stanzas(), [""; 3]);
}

#[test]
fn request_to_the_server_before_binding_is_refused_and_keeps_the_stream() {
    let mut fixture = Fixture::new(settings());
    let stream = fixture.authenticate(login("alice"));
    let ping = "<ping xmlns='urn:xmpp:ping'/></iq>";
    assert_contains(&fixture.send(stream, &BIND.replace("</iq>", ping)), "<bad-request");
    assert_contains(&fixture.send(stream, &format!("<iq type='get' id='1' to='users.lit'>{ping}")), "<not-authorized");
    assert_contains(&fixture.send(stream, BIND), "<jid>");
}

#[test]
fn stanza_inherits_the_language_of_its_stream() {
    let mut fixture = Fixture::new(settings());
    let authenticated = fixture.negotiate(login("alice"), Framing::Tcp);
    let stream = fixture.attach(authenticated);
    fixture.send(stream, &format!("{}{BIND}", HEADER.replace(" to=", " xml:lang='de' to=")));
    fixture.send(stream, "<message to='r@rooms.lit'/><message to='r@rooms.lit' xml:lang='fr'/>");
    let [rooms, ..] = fixture.take_stanzas();
    let languages: Vec<_> = rooms.split("<message").skip(1).map(|it| between(it, "xml:lang='", "'")).collect();
    assert_eq!(languages, ["de", "fr"]);
}

#[test]
fn account_is_as_reachable_as_its_best_session() {
    let mut fixture = Fixture::new(settings());
    let [laptop, phone] = ["alice"; 2].map(|name| fixture.connect(name));
    let (leave, close) = ("<presence type='unavailable'/>", "</stream:stream>");
    let mut reported = Vec::new();
    for (client, xml) in [(&laptop, "<presence/>"), (&phone, close), (&laptop, leave), (&laptop, close)] {
        fixture.send(client.stream, xml);
        reported.extend(fixture.outputs.drain(..).filter_map(|output| match output {
            Output::Reachability(_, reachability) => Some(reachability),
            _ => None,
        }));
    }
    let expected = [Reachability::Available, Reachability::Available, Reachability::Connected, Reachability::Offline];
    assert_eq!(reported, expected);
}
