//! Tests of the component stream against a scripted server.

use std::time::Duration;

use warren_stream::{CloseReason, Component, ComponentConfig, Event};
use warren_xmpp::{Limits, Refusal, StreamCondition};

const HEADER: &str = "<?xml version='1.0'?><stream:stream xmlns:stream='http://etherx.jabber.org/streams' \
    xmlns='jabber:component:accept' from='muc.lit' id='3BF96D32'>";
const STANZA_ERROR: &str = "xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'";

fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

/// A component under test, and a simulated clock.
struct Harness {
    component: Component,
    now: Duration,
}

impl Harness {
    fn new() -> Self {
        let config = ComponentConfig {
            domain: "muc.lit".into(),
            secret: "test".into(),
            limits: Limits::default(),
            liveness: secs(30),
            liveness_timeout: secs(60),
        };
        let mut component = Component::new(config, 7);
        assert_eq!(component.next_deadline(), None);
        assert_eq!(
            component.start(Duration::ZERO),
            "<?xml version='1.0'?><stream:stream xmlns='jabber:component:accept' \
             xmlns:stream='http://etherx.jabber.org/streams' to='muc.lit'>"
        );
        Self { component, now: Duration::ZERO }
    }

    fn online() -> Self {
        let mut harness = Self::new();
        harness.receive(HEADER);
        assert_eq!(harness.receive("<handshake/>"), [Event::Online]);
        assert!(harness.component.is_online());
        harness
    }

    fn receive(&mut self, xml: &str) -> Vec<Event> {
        self.component.feed(xml.as_bytes(), self.now);
        self.events()
    }

    fn advance_to(&mut self, now: u64) -> Vec<Event> {
        self.now = secs(now);
        self.component.tick(self.now);
        self.events()
    }

    fn events(&mut self) -> Vec<Event> {
        std::iter::from_fn(|| self.component.poll()).collect()
    }
}

/// The bytes of the only event, which must be a `Send`.
fn sent(events: &[Event]) -> String {
    match events {
        [Event::Send(bytes)] => String::from_utf8(bytes.to_vec()).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn stream_error(condition: &str, text: &str) -> String {
    format!(
        "<stream:error><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-streams'/>\
         <text xmlns='urn:ietf:params:xml:ns:xmpp-streams'>{text}</text></stream:error></stream:stream>"
    )
}

/// Extracts the bytes and the reason from `[Send(bytes), Closed(reason)]`.
fn closed(events: &[Event]) -> (String, CloseReason) {
    match events {
        [Event::Send(bytes), Event::Closed(reason)] => (String::from_utf8(bytes.to_vec()).unwrap(), reason.clone()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn handshake_brings_the_component_online() {
    let mut harness = Harness::new();
    // sha1("3BF96D32" + "test"), as in XEP-0114 section 3
    assert_eq!(sent(&harness.receive(HEADER)), "<handshake>aaee83c26aeeafcbabeabfcbcd50df997e0a2a1e</handshake>");
    assert!(!harness.component.is_online());
    assert_eq!(harness.receive("<handshake/>"), [Event::Online]);
    let events = harness.receive("<message from='romeo@montague.lit/x' to='room@muc.lit'><body>hi</body></message>");
    let [Event::Stanza(stanza)] = events.as_slice() else { panic!("{events:?}") };
    assert_eq!(stanza.content.bytes(), "<body>hi</body>");
}

#[test]
fn handshake_succeeds_with_bytewise_input() {
    let mut harness = Harness::new();
    let mut events = Vec::new();
    for byte in format!("{HEADER}<handshake></handshake><presence from='a@b/c'/>").bytes() {
        harness.component.feed(&[byte], Duration::ZERO);
        events.extend(harness.events());
    }
    assert!(matches!(events.as_slice(), [Event::Send(_), Event::Online, Event::Stanza(_)]), "{events:?}");
}

#[test]
fn rejected_handshake_reports_the_cause() {
    let cases = [
        (
            "not-authorized",
            StreamCondition::NotAuthorized,
            "the secret of component muc.lit was refused by the server: why",
        ),
        ("host-unknown", StreamCondition::HostUnknown, "the server has no component muc.lit configured: why"),
        ("conflict", StreamCondition::Conflict, "component muc.lit is already connected"),
    ];
    for (name, expected, text) in cases {
        let mut harness = Harness::new();
        harness.receive(HEADER);
        let (bytes, reason) = closed(&harness.receive(&stream_error(name, "why")));
        assert_eq!(bytes, "</stream:stream>");
        let CloseReason::Error { condition, explanation } = &reason else { panic!("{reason:?}") };
        assert_eq!((condition, &*reason.name()), (&expected, name));
        assert!(explanation.starts_with(text), "{explanation}");
        assert_eq!((harness.component.poll(), harness.component.next_deadline()), (None, None));
    }
}

#[test]
fn connecting_to_a_non_component_port_fails() {
    let mut harness = Harness::new();
    let (bytes, reason) = closed(&harness.receive(
        "<?xml version='1.0'?><stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' id='1'>",
    ));
    assert!(bytes.contains("<invalid-namespace "), "{bytes}");
    assert!(reason.to_string().contains("not a component port"), "{reason}");

    // The port does not speak XMPP at all.
    let (_, reason) = closed(&Harness::new().receive("HTTP/1.1 400 Bad Request\r\n"));
    assert!(matches!(reason, CloseReason::Fault(_)));
}

#[test]
fn stanzas_before_the_handshake_are_a_fault() {
    for stanza in ["<message/>", "<message from='@'/>"] {
        let mut harness = Harness::new();
        harness.receive(HEADER);
        let (bytes, reason) = closed(&harness.receive(stanza));
        assert!(bytes.starts_with("<stream:error><not-authorized "), "{bytes}");
        assert!(matches!(reason, CloseReason::Fault(_)));
    }
}

#[test]
fn handshake_times_out_without_a_response() {
    let mut harness = Harness::new();
    assert_eq!(harness.component.next_deadline(), Some(secs(60)));
    assert_eq!(harness.advance_to(59), []);
    assert_eq!(closed(&harness.advance_to(60)).1, CloseReason::HandshakeTimeout);
}

#[test]
fn returning_ping_schedules_the_next_one() {
    let mut harness = Harness::online();
    assert_eq!(harness.component.next_deadline(), Some(secs(30)));
    assert_eq!(harness.advance_to(29), []);
    let ping = sent(&harness.advance_to(30));
    assert_eq!(
        ping,
        "<iq from='muc.lit' to='muc.lit' type='get' id='warren-live-0000000000000007-1'><ping xmlns='urn:xmpp:ping'/></iq>"
    );
    assert_eq!(harness.component.next_deadline(), Some(secs(90)));
    assert_eq!(harness.advance_to(50), []);
    // The server routes the ping back unchanged. The component consumes it and emits no event.
    assert_eq!(harness.receive(&ping), []);
    assert_eq!(harness.component.next_deadline(), Some(secs(80)));
    // An error for the ping also completes the round trip.
    let ping = sent(&harness.advance_to(80)).replace("type='get'", "type='error'");
    assert_eq!(harness.receive(&ping), []);
    assert_eq!(harness.component.next_deadline(), Some(secs(110)));
    // An IQ from another sender is not a liveness ping, even if its id matches.
    let other = harness.receive("<iq from='a@b/c' to='muc.lit' type='get' id='warren-live-0000000000000007-2'/>");
    assert!(matches!(other.as_slice(), [Event::Stanza(_)]));
}

#[test]
fn stream_closes_if_the_ping_does_not_return() {
    let mut harness = Harness::online();
    let ping = sent(&harness.advance_to(30));
    // Neither a late ping from an earlier connection nor other incoming traffic counts as a response.
    assert_eq!(harness.receive(&ping.replace("0007-1", "0006-1")), []);
    assert_eq!(harness.receive("<presence from='a@b/c'/>").len(), 1);
    // An incomplete stanza does not count either.
    assert_eq!(harness.receive("<presence from='a"), []);
    assert_eq!(harness.advance_to(89), []);
    assert_eq!(harness.advance_to(90), [Event::Closed(CloseReason::PingTimeout)]);
    assert_eq!(harness.receive(&ping), []);
}

#[test]
fn unread_input_defers_the_ping_timeout() {
    let mut harness = Harness::online();
    let ping = sent(&harness.advance_to(30));
    harness.component.feed(ping.as_bytes(), secs(31));
    harness.component.tick(secs(95));
    assert_eq!(harness.events(), []);
    assert!(harness.component.is_online());
}

#[test]
fn refused_stanza_gets_an_error_reply() {
    let mut harness = Harness::online();
    let deep = format!(
        "<message from='a@b/c' to='room@muc.lit' id='1'>{}{}</message><presence from='a@b/c'/>",
        "<x>".repeat(5_000),
        "</x>".repeat(5_000)
    );
    let events = harness.receive(&deep);
    let [Event::Refused { head, reason: Refusal::TooDeep, reply: Some(reply) }, Event::Stanza(_)] = events.as_slice()
    else {
        panic!("{events:?}")
    };
    assert_eq!(head.id.as_deref(), Some("1"));
    assert_eq!(
        *reply,
        format!(
            "<message from='room@muc.lit' to='a@b/c' type='error' id='1'><error type='modify' by='muc.lit'>\
             <policy-violation {STANZA_ERROR}/><text {STANZA_ERROR} xml:lang='en'>\
             the stanza is nested too deeply</text></error></message>"
        )
    );

    let events = harness.receive("<message from='a@b/c' to='@muc.lit'/><message from='@' to='muc.lit'/>");
    let [Event::Refused { head, reply: Some(reply), .. }, Event::Refused { reply: None, .. }] = events.as_slice()
    else {
        panic!("{events:?}")
    };
    assert_eq!(head.to, None);
    let reply = String::from_utf8_lossy(reply);
    assert!(reply.starts_with("<message from='muc.lit' to='a@b/c' type='error'>"), "{reply}");
    assert!(reply.contains("<jid-malformed "), "{reply}");
}

#[test]
fn malformed_addresses_are_refused() {
    let mut harness = Harness::online();
    let too_long = format!("room@muc.lit/{}", "n".repeat(1024));
    for to in [&too_long, "a b@muc.lit", "room@muc.lit/\u{fffd}"] {
        let events = harness.receive(&format!("<presence from='a@b/c' to='{to}'/>"));
        let [Event::Refused { reply: Some(reply), .. }] = events.as_slice() else { panic!("{to}: {events:?}") };
        let reply = String::from_utf8_lossy(reply);
        assert!(reply.contains("<jid-malformed "), "{reply}");
    }
    // The stream continues, and a resource of the maximum length is accepted.
    let longest = format!("<presence from='a@b/c' to='room@muc.lit/{}'/>", "n".repeat(1023));
    assert!(matches!(harness.receive(&longest).as_slice(), [Event::Stanza(_)]));
}

#[test]
fn graceful_close_waits_for_the_server() {
    let mut harness = Harness::online();
    harness.now = secs(10);
    assert_eq!(harness.receive("<presence from='a@b/c'/>").len(), 1);
    harness.component.close();
    harness.component.close();
    assert_eq!(sent(&harness.events()), "</stream:stream>");
    // Stanzas in flight are still received.
    assert_eq!(harness.receive("<presence from='a@b/c'/>").len(), 1);
    assert_eq!(harness.component.next_deadline(), Some(secs(15)));
    assert_eq!(harness.receive("</stream:stream>"), [Event::Closed(CloseReason::Requested)]);

    let mut harness = Harness::online();
    harness.component.close();
    harness.events();
    assert_eq!(harness.advance_to(5), [Event::Closed(CloseReason::Requested)]);
}

#[test]
fn close_by_the_server_reports_the_reason() {
    let mut harness = Harness::online();
    assert_eq!(closed(&harness.receive("</stream:stream>")), ("</stream:stream>".into(), CloseReason::ByPeer));

    let mut harness = Harness::online();
    harness.component.eof();
    assert_eq!(harness.events(), [Event::Closed(CloseReason::Lost)]);

    let mut harness = Harness::online();
    let (_, reason) = closed(&harness.receive(&stream_error("conflict", "Replaced by new connection")));
    assert_eq!(
        reason.to_string(),
        "conflict: another connection has replaced component muc.lit: Replaced by new connection"
    );
    let (_, reason) = closed(&Harness::online().receive(&stream_error("system-shutdown", "")));
    assert_eq!(reason.name(), "system-shutdown");
}

#[test]
fn restricted_xml_causes_a_stream_error() {
    let mut harness = Harness::online();
    let (bytes, reason) = closed(&harness.receive("<message><!-- --></message>"));
    assert!(
        bytes.starts_with("<stream:error><restricted-xml xmlns='urn:ietf:params:xml:ns:xmpp-streams'/>"),
        "{bytes}"
    );
    assert!(bytes.ends_with("</stream:error></stream:stream>"), "{bytes}");
    assert_eq!(reason.name(), "fault");
    assert_eq!(harness.receive("<message/>"), []);
}

#[test]
fn unknown_elements_are_ignored() {
    assert_eq!(Harness::online().receive("<features xmlns='urn:x'/><handshake/> "), []);
}

#[test]
fn debug_output_omits_the_secret() {
    let config = ComponentConfig {
        domain: "muc.lit".into(),
        secret: "hunter2".into(),
        limits: Limits::default(),
        liveness: secs(1),
        liveness_timeout: secs(1),
    };
    assert!(!format!("{config:?}").contains("hunter2"));
}
