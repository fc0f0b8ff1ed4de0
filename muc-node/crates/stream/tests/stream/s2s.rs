//! Tests of incoming and outgoing S2S streams that are connected in memory. TLS is simulated.

use warren_model::S2sConfig;
use warren_stream::incoming::{self, Incoming, Verdict};
use warren_stream::outgoing::{self, Outgoing, Purpose};
use warren_stream::{CloseReason, DialbackSecrets};
use warren_xmpp::{Limits, StreamCondition};

const HEADER: &[u8] = b"<?xml version='1.0'?><stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
    xmlns:stream='http://etherx.jabber.org/streams' from='a.lit' to='rooms.lit' version='1.0'>";
const MESSAGE: &[u8] = b"<message from='alice@a.lit/x' to='hole@rooms.lit' type='groupchat'><body>hi</body></message>";

fn policy() -> S2sConfig {
    S2sConfig {
        require_tls: true,
        external: true,
        dialback: true,
        blocked: ["evil.lit".into(), "münchen.lit".into()].into(),
        denied_networks: None,
    }
}

fn secret(domain: &str) -> DialbackSecrets {
    DialbackSecrets::new([[u8::try_from(domain.len()).unwrap(); 32]])
}

fn incoming(policy: S2sConfig) -> Incoming {
    Incoming::new("rooms.lit", policy, Limits::default(), secret("rooms.lit"), true, [5; 16])
}

fn outgoing(policy: S2sConfig, certificate: bool) -> Outgoing {
    Outgoing::new(("a.lit", "rooms.lit"), Purpose::Stanzas, policy, secret("a.lit"), certificate)
}

/// Exchanges bytes between the two streams until both are idle. Returns the last event of `from` other than `Send` and
/// `StartTls`. In the TLS handshake, `from` presents a certificate for the domain `certified`.
fn negotiate(from: &mut Outgoing, to: &mut Incoming, certified: &'static str) -> Option<outgoing::Event> {
    to.feed(&from.start());
    let mut last = None;
    loop {
        let mut quiet = true;
        while let Some(event) = to.poll() {
            quiet = false;
            match event {
                incoming::Event::Send(bytes) => from.feed(&bytes),
                incoming::Event::Verify { from, stream, key } => {
                    let valid = secret("a.lit").verify_key(&key, "rooms.lit", &from, &stream);
                    to.complete_verification(&from, if valid { Verdict::Valid } else { Verdict::Invalid });
                }
                incoming::Event::StartTls | incoming::Event::Closed(_) => {}
                other => panic!("{other:?}"),
            }
        }
        while let Some(event) = from.poll() {
            quiet = false;
            match event {
                outgoing::Event::Send(bytes) => to.feed(&bytes),
                outgoing::Event::StartTls => {
                    to.tls_established(Box::new(move |domain| domain == certified));
                    to.feed(&from.tls_established());
                }
                event => last = Some(event),
            }
        }
        if quiet {
            return last;
        }
    }
}

/// Feeds `bytes` to the stream and returns its output as text. Events other than `Send` appear as `[Debug output]`.
fn respond(stream: &mut Incoming, bytes: &[u8]) -> String {
    stream.feed(bytes);
    let mut all = String::new();
    while let Some(event) = stream.poll() {
        if let incoming::Event::Stanza(stanza) = &event {
            stanza.ack.acknowledge();
        }
        match event {
            incoming::Event::Send(bytes) => all.push_str(std::str::from_utf8(&bytes).unwrap()),
            other => all.extend(["[", &format!("{other:?}"), "]"]),
        }
    }
    all
}

fn authenticated_stream(policy: S2sConfig) -> Incoming {
    let mut to = incoming(policy.clone());
    assert_eq!(negotiate(&mut outgoing(policy, true), &mut to, "a.lit"), Some(outgoing::Event::Online));
    assert_eq!(to.authenticated_domains().collect::<Vec<_>>(), ["a.lit"]);
    to
}

#[test]
fn certificate_authenticates_a_domain() {
    let mut to = authenticated_stream(S2sConfig { dialback: false, ..policy() });
    assert!(respond(&mut to, MESSAGE).starts_with("[Stanza("));
}

#[test]
fn stanza_size_limit_is_advertised_and_parsed() {
    let limits = Limits { stanza_bytes: 123_456, ..Limits::default() };
    let mut to = Incoming::new("rooms.lit", policy(), limits, secret("rooms.lit"), true, [5; 16]);
    let mut from = outgoing(policy(), true);
    assert_eq!(negotiate(&mut from, &mut to, "a.lit"), Some(outgoing::Event::Online));
    assert_eq!(from.max_bytes(), Some(123_456));
}

#[test]
fn dialback_authenticates_a_domain_without_a_valid_certificate() {
    for certificate in [false, true] {
        let mut to = incoming(policy());
        assert_eq!(
            negotiate(&mut outgoing(policy(), certificate), &mut to, "other.lit"),
            Some(outgoing::Event::Online)
        );
        assert!(to.is_authenticated());
    }
}

#[test]
fn the_dialback_key_is_sent_once_and_awaited_until_the_response() {
    let mut from = outgoing(S2sConfig { require_tls: false, ..policy() }, false);
    assert!(!from.awaits_dialback());
    from.feed(HEADER);
    from.feed(b"<stream:features/>");
    let Some(outgoing::Event::Send(key)) = from.poll() else { panic!() };
    assert!(key.starts_with(b"<db:result"), "{key:?}");
    assert_eq!(from.poll(), None);
    assert!(from.awaits_dialback());
    from.feed(&b"<db:result from='rooms.lit' to='a.lit' type='valid'/>".repeat(2));
    assert_eq!((from.poll(), from.poll()), (Some(outgoing::Event::Online), None));
    assert!(!from.awaits_dialback());
}

#[test]
fn failed_authentication_reports_the_cause() {
    let only_certificates = S2sConfig { dialback: false, ..policy() };
    let mut to = incoming(only_certificates.clone());
    let Some(outgoing::Event::Closed(CloseReason::NotAuthenticated(reason))) =
        negotiate(&mut outgoing(only_certificates, true), &mut to, "other.lit")
    else {
        panic!()
    };
    assert!(reason.contains("mechanisms does not list Dialback"), "{reason}");
    assert!(!to.is_authenticated());

    // An impostor claims to be a.lit, but does not have its dialback secret.
    let mut impostor = Outgoing::new(("a.lit", "rooms.lit"), Purpose::Stanzas, policy(), secret("evil.lit"), false);
    let mut to = incoming(policy());
    let Some(outgoing::Event::Closed(CloseReason::NotAuthenticated(reason))) =
        negotiate(&mut impostor, &mut to, "evil.lit")
    else {
        panic!()
    };
    assert!(reason.contains("did not open this stream") && !to.is_authenticated(), "{reason}");
}

#[test]
fn stanzas_require_authentication_and_authentication_requires_tls() {
    let mut to = incoming(policy());
    let features = respond(&mut to, HEADER);
    assert!(
        features.contains("<starttls") && features.contains("<required") && !features.contains("EXTERNAL"),
        "{features}"
    );
    let response = respond(&mut to, MESSAGE);
    assert!(response.contains("<not-authorized") && response.contains("Closed"), "{response}");

    for early in [
        "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>",
        "<db:result from='a.lit' to='rooms.lit'>key</db:result>",
        "<db:verify from='a.lit' to='rooms.lit' id='1'>key</db:verify>",
    ] {
        let mut to = incoming(policy());
        respond(&mut to, HEADER);
        let response = respond(&mut to, early.as_bytes());
        assert!(response.contains("<policy-violation") && response.contains("TLS is required"), "{response}");
    }
}

#[test]
fn plaintext_injected_after_starttls_ends_the_stream() {
    let mut to = incoming(policy());
    respond(&mut to, HEADER);
    let starttls = b"<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";
    let response = respond(&mut to, &[&starttls[..], HEADER].concat());
    assert!(response.contains("<policy-violation") && !response.contains("StartTls"), "{response}");
}

#[test]
fn stanzas_need_an_authenticated_sender_and_a_local_recipient() {
    for (stanza, condition) in [
        ("<message from='bob@b.lit/x' to='hole@rooms.lit'/>", StreamCondition::InvalidFrom),
        ("<message to='hole@rooms.lit'/>", StreamCondition::ImproperAddressing),
        ("<message from='alice@a.lit/x'/>", StreamCondition::ImproperAddressing),
        ("<message from='alice@a.lit/x' to='x@elsewhere.lit'/>", StreamCondition::ImproperAddressing),
    ] {
        let response = respond(&mut authenticated_stream(policy()), stanza.as_bytes());
        assert!(response.contains(&condition.to_string()) && !response.contains("[Stanza"), "{stanza}: {response}");
    }
    // One user's malformed address does not end the shared stream.
    let mut to = authenticated_stream(policy());
    let response = respond(&mut to, b"<message from='@@a.lit' to='hole@rooms.lit'/>");
    assert!(response.contains("Refused") && !response.contains("Closed"), "{response}");
    assert!(respond(&mut to, MESSAGE).starts_with("[Stanza("));
}

#[test]
fn stanza_that_the_node_drops_ends_the_stream_without_an_acknowledgement() {
    let mut to = authenticated_stream(policy());
    respond(&mut to, b"<enable xmlns='urn:xmpp:sm:3'/>");
    to.feed(MESSAGE);
    assert!(matches!(to.poll(), Some(incoming::Event::Stanza(_))));
    to.acknowledge();
    let output = respond(&mut to, b"");
    assert!(output.starts_with("<stream:error><reset"), "{output}");
}

#[test]
fn only_handled_stanzas_are_acknowledged() {
    let mut to = authenticated_stream(policy());
    let enabled = respond(&mut to, b"<enable xmlns='urn:xmpp:sm:3'/>");
    assert_eq!(enabled, "<enabled xmlns='urn:xmpp:sm:3'/>");
    let mut stanza = |bytes: &[u8]| {
        to.feed(bytes);
        let Some(incoming::Event::Stanza(stanza)) = to.poll() else { panic!() };
        stanza
    };
    let (first, second, third) = (stanza(MESSAGE), stanza(MESSAGE), stanza(MESSAGE));
    let request_ack = |to: &mut Incoming| respond(to, b"<r xmlns='urn:xmpp:sm:3'/>");
    assert_eq!(request_ack(&mut to), "<a xmlns='urn:xmpp:sm:3' h='0'/>");
    second.ack.acknowledge();
    assert_eq!(request_ack(&mut to), "<a xmlns='urn:xmpp:sm:3' h='0'/>", "the first stanza is not handled yet");
    first.ack.acknowledge();
    to.acknowledge();
    to.acknowledge();
    assert_eq!(respond(&mut to, b""), "<a xmlns='urn:xmpp:sm:3' h='2'/>", "the acknowledgement is sent only once");
    assert!(to.has_unacknowledged());
    third.ack.acknowledge();
    let refused = respond(&mut to, b"<message from='@@a.lit' to='hole@rooms.lit'/>");
    assert!(refused.contains("Refused"), "{refused}");
    to.close();
    assert_eq!(respond(&mut to, b"<r xmlns='urn:xmpp:sm:3'/>"), "<a xmlns='urn:xmpp:sm:3' h='4'/></stream:stream>");
    assert_eq!(respond(&mut to, MESSAGE), "", "a stanza after the close is dropped");
    assert_eq!(respond(&mut to, b"</stream:stream>"), "[Closed(Lost)]", "the dropped stanza may have been a leave");
}

#[test]
fn several_domains_authenticate_on_one_stream() {
    let mut to = authenticated_stream(policy());
    let response = respond(&mut to, b"<db:result from='b.lit' to='rooms.lit'>key</db:result>");
    assert!(response.contains("Verify"), "{response}");
    assert_eq!(
        respond(&mut to, b"<db:result from='b.lit' to='rooms.lit'>key</db:result>"),
        "",
        "verification is pending"
    );
    to.complete_verification("b.lit", Verdict::Valid);
    assert!(respond(&mut to, b"").contains("type='valid'"));
    assert!(respond(&mut to, b"<message from='bob@b.lit/x' to='hole@rooms.lit'/>").starts_with("[Stanza("));
    for (request, condition) in [
        ("<db:result from='evil.lit' to='rooms.lit'>key</db:result>", "forbidden"),
        ("<db:result from='xn--mnchen-3ya.lit' to='rooms.lit'>key</db:result>", "forbidden"),
        ("<db:result from='c.lit' to='elsewhere.lit'>key</db:result>", "item-not-found"),
        ("<db:result from='a b' to='rooms.lit'>key</db:result>", "jid-malformed"),
    ] {
        let response = respond(&mut to, request.as_bytes());
        assert!(response.contains(condition) && response.contains("type='error'"), "{request}: {response}");
    }
    to.complete_verification("c.lit", Verdict::Unreachable);
    let response = respond(&mut to, b"<db:result from='evil.lit' to='rooms.lit'>key</db:result>");
    assert!(response.contains("remote-server-not-found") && response.contains("too many failed"), "{response}");
}

#[test]
fn another_spelling_does_not_evade_a_block() {
    let response = respond(
        &mut authenticated_stream(policy()),
        "<db:result from='evil。lit' to='rooms.lit'>key</db:result>".as_bytes(),
    );
    assert!(response.contains("forbidden"), "{response}");
}

#[test]
fn verify_request_confirms_only_a_matching_key() {
    let key = secret("rooms.lit").key("b.lit", "rooms.lit", "77");
    for (id, type_) in [("77", "valid"), ("78", "invalid")] {
        let mut to = incoming(S2sConfig { require_tls: false, ..policy() });
        respond(&mut to, HEADER);
        let request = format!("<db:verify from='b.lit' to='rooms.lit' id='{id}'>{key}</db:verify>");
        let response = respond(&mut to, request.as_bytes());
        assert_eq!(response, format!("<db:verify from='rooms.lit' to='b.lit' id='{id}' type='{type_}'></db:verify>"));
    }
}

/// Mallory opens a stream to b.lit and claims to be rooms.lit. b.lit gives that stream the id 77. When the real
/// rooms.lit connects to mallory.lit, Mallory gives that stream the id 77 too, and so receives a dialback key for this
/// id. The key must not be valid for b.lit.
#[test]
fn key_is_valid_only_for_its_receiving_server() {
    let open = S2sConfig { require_tls: false, ..policy() };
    let mut victim =
        Outgoing::new(("rooms.lit", "mallory.lit"), Purpose::Stanzas, open.clone(), secret("rooms.lit"), false);
    victim.feed(std::str::from_utf8(HEADER).unwrap().replace("from='a.lit'", "from='mallory.lit' id='77'").as_bytes());
    victim.feed(b"<stream:features/>");
    let Some(outgoing::Event::Send(result)) = victim.poll() else { panic!() };
    let result = std::str::from_utf8(&result).unwrap();
    let key = result.split_once('>').unwrap().1.split_once('<').unwrap().0;
    for (requester, type_) in [("mallory.lit", "valid"), ("b.lit", "invalid")] {
        let mut to = incoming(open.clone());
        respond(&mut to, HEADER);
        let request = format!("<db:verify from='{requester}' to='rooms.lit' id='77'>{key}</db:verify>");
        let response = respond(&mut to, request.as_bytes());
        assert!(response.contains(&format!("type='{type_}'")), "{requester}: {response}");
    }
}

#[test]
fn requests_are_ignored_after_the_local_close() {
    let mut to = authenticated_stream(policy());
    respond(&mut to, b"<db:result from='b.lit' to='rooms.lit'>key</db:result>");
    to.close();
    assert_eq!(respond(&mut to, b""), "</stream:stream>");
    to.complete_verification("b.lit", Verdict::Valid);
    for request in
        ["<db:verify from='a.lit' to='rooms.lit' id='1'>00</db:verify>", "<db:result from='c.lit' to='rooms.lit'/>"]
    {
        assert_eq!(respond(&mut to, request.as_bytes()), "", "{request}");
    }
    assert!(respond(&mut to, MESSAGE).starts_with("[Stanza("), "stanzas in flight are still accepted");
    assert_eq!(respond(&mut to, b"</stream:stream>"), "[Closed(ByPeer)]");
}

#[test]
fn verify_error_is_distinct_from_an_invalid_key() {
    let header = std::str::from_utf8(HEADER).unwrap().replace("'a.lit'", "'b.lit'");
    for (response, event) in [
        ("type='valid'/>", outgoing::Event::Verified(true)),
        ("type='invalid'/>", outgoing::Event::Verified(false)),
        (
            "type='error'><error><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></db:verify>",
            outgoing::Event::Closed(CloseReason::NotAuthenticated(
                "the server did not verify the dialback key: item-not-found".to_owned(),
            )),
        ),
    ] {
        let purpose = Purpose::Verify { stream: "1".to_owned(), key: "00".to_owned() };
        let open = S2sConfig { require_tls: false, ..policy() };
        let mut verifier = Outgoing::new(("rooms.lit", "b.lit"), purpose, open, secret("rooms.lit"), false);
        verifier.feed(header.as_bytes());
        verifier.feed(b"<stream:features/>");
        assert!(matches!(verifier.poll(), Some(outgoing::Event::Send(_))));
        verifier.feed(format!("<db:verify from='b.lit' to='rooms.lit' id='1' {response}").as_bytes());
        let mut events = std::iter::from_fn(|| verifier.poll());
        let outcome = events.find(|event| !matches!(event, outgoing::Event::Send(_)));
        assert_eq!(outcome, Some(event));
    }
}

#[test]
fn wrong_host_or_namespace_causes_a_specific_error() {
    let mut to = incoming(policy());
    let header = std::str::from_utf8(HEADER).unwrap().replace("to='rooms.lit'", "to='other.lit'");
    let response = respond(&mut to, header.as_bytes());
    assert!(response.contains("<host-unknown") && response.contains("only rooms.lit is served here"), "{response}");
    let mut to = incoming(policy());
    let header = std::str::from_utf8(HEADER).unwrap().replace("'jabber:server'", "'jabber:client'");
    assert!(respond(&mut to, header.as_bytes()).contains("<invalid-namespace"));
}

#[test]
fn unauthenticated_peer_has_strict_size_limits() {
    let mut to = incoming(policy());
    let long = [HEADER, b"<x>", &vec![b'x'; 100_000]].concat();
    let response = respond(&mut to, &long);
    assert!(response.contains("<policy-violation") && response.contains("Closed"), "{response}");
}

#[test]
fn a_write_is_acknowledged_where_the_server_offers_it() {
    let (mut from, mut to) = (outgoing(policy(), true), incoming(policy()));
    negotiate(&mut from, &mut to, "a.lit");
    let send = |from: &mut Outgoing, write| {
        let mut bytes = MESSAGE.to_vec();
        from.send(&mut bytes, write);
        bytes
    };
    assert_eq!(send(&mut from, None), MESSAGE, "a write without an id does not enable acknowledgements");
    let written = [Some(7), None, Some(8)].map(|write| send(&mut from, write)).concat();
    let response = respond(&mut to, &written);
    from.feed(response.split('[').next().unwrap().as_bytes());
    let Some(outgoing::Event::Send(request)) = from.poll() else { panic!("no request after {response}") };
    from.feed(respond(&mut to, &request).as_bytes());
    assert_eq!((from.poll(), from.poll()), (Some(outgoing::Event::Acknowledged(8)), None));
    from.feed(&request);
    assert_eq!(from.poll(), Some(outgoing::Event::Send("<a xmlns='urn:xmpp:sm:3' h='0'/>".into())));

    let mut by_dialback = outgoing(policy(), false);
    negotiate(&mut by_dialback, &mut incoming(policy()), "other.lit");
    assert_eq!(send(&mut by_dialback, Some(1)), MESSAGE);
}

#[test]
fn stream_id_before_tls_reveals_nothing_of_the_next_one() {
    let mut stream = incoming(policy());
    let plain = respond(&mut stream, HEADER);
    respond(&mut stream, b"<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    stream.tls_established(Box::new(|_| false));
    let encrypted = respond(&mut stream, HEADER);
    let prefix = |header: &str| header.split_once(" id='").unwrap().1[..8].to_owned();
    assert_ne!(prefix(&plain), prefix(&encrypted));
}
