//! Hellos, authentication, control frames and the limits on stanzas.

use warren_compact::{Codec, Control, DecodeError, EncodeError, Event, Hello, HelloOptions};
use warren_xmpp::{IqType, Limits, MessageType, Refusal, Stanza};

use crate::check::{A, B, connect, decode};
use crate::support::message;

fn dial(local: &str, remote: &str) -> (Codec, Vec<u8>) {
    let (mut codec, mut out) = (Codec::new(local, Limits::default()), Vec::new());
    codec.encode_hello(remote, HelloOptions { generation: 7 }, &mut out);
    (codec, out)
}

fn accept(bytes: &[u8]) -> Vec<Result<Event, DecodeError>> {
    decode(&mut Codec::new(B, Limits::default()), bytes, 1)
}

fn transfer([sender, receiver]: &mut [Codec; 2], xml: &str) -> Result<Event, EncodeError> {
    let mut frame = Vec::new();
    let result = sender.encode_xml(xml.as_bytes(), &mut frame);
    assert_eq!(result.is_err(), frame.is_empty());
    result.map(|()| decode(receiver, &frame, frame.len()).remove(0).unwrap())
}

#[test]
fn stanzas_may_follow_the_hello_without_a_round_trip() {
    let (mut dialler, mut bytes) = dial(A, B);
    let xml = message("<body>early</body>");
    dialler.encode_xml(xml.as_bytes(), &mut bytes).unwrap();
    let mut acceptor = Codec::new(B, Limits::default());
    acceptor.feed(&bytes);
    let options = HelloOptions { generation: 7 };
    let hello = Hello { from: A.into(), to: B.into(), max_stanza_bytes: 256 * 1024, options };
    assert_eq!(acceptor.next(), Ok(Some(Event::Hello(hello))));
    acceptor.set_authenticated();
    assert_eq!(acceptor.next(), Ok(Some(Event::Stanza(Stanza::parse(xml.as_bytes()).unwrap()))));
    assert_eq!(accept(&bytes)[1], Err(DecodeError::NotAuthorized));
}

#[test]
fn hello_must_be_first_and_name_the_right_domains() {
    assert_eq!(accept(&dial(A, "c.example").1), [Err(DecodeError::HostUnknown(B.into()))]);
    for from in ["", "A.example", "user@a.example", "a.example/x"] {
        assert_eq!(accept(&dial(from, B).1), [Err(DecodeError::InvalidFrom)], "{from}");
    }
    assert_eq!(decode(&mut dial(B, A).0, &dial("c.example", B).1, 1), [Err(DecodeError::InvalidFrom)]);
    assert_eq!(accept(&[0x0a, 2, 0x08, 2]), [Err(DecodeError::Version(2))]);
    assert_eq!(accept(&dial(A, B).1.repeat(2))[1], Err(DecodeError::Malformed("a second hello")));
    let mut early = Vec::new();
    Control::Authenticated.encode(&mut early);
    assert_eq!(accept(&early), [Err(DecodeError::Malformed("the first frame is not a hello"))]);
    let unsent = Codec::new(A, Limits::default()).encode_xml(message("").as_bytes(), &mut early);
    assert_eq!(unsent, Err(EncodeError::NoHello));
}

#[test]
fn control_frames_pass_before_authentication() {
    let close = DecodeError::Version(2).to_close();
    assert!(matches!(&close, Control::Close { condition, .. } if condition == "unsupported-version"));
    let controls = [Control::Dialback { key: "5ec2e7".into() }, Control::Authenticated, close];
    let (_, mut bytes) = dial(A, B);
    for control in &controls {
        control.encode(&mut bytes);
    }
    assert!(!format!("{controls:?}").contains("5ec2e7"));
    assert_eq!(accept(&bytes)[1..], controls.map(|control| Ok(Event::Control(control))));
}

#[test]
fn long_close_text_is_shortened() {
    let (_, mut bytes) = dial(A, B);
    let close = |chars| Control::Close { condition: "bad-format".into(), text: "é".repeat(chars) };
    close(1000).encode(&mut bytes);
    assert_eq!(accept(&bytes)[1..], [Ok(Event::Control(close(300)))]);
}

#[test]
fn oversized_stanza_is_dropped_and_the_connection_continues() {
    let mut codecs = connect(Limits { stanza_bytes: 20_000, ..Limits::default() });
    let sized = |bytes: usize| message(&format!("<a>{}</a>", "x".repeat(bytes - message("<a></a>").len())));
    assert_eq!(transfer(&mut codecs, &sized(20_001)), Err(EncodeError::TooLarge { bytes: 20_001, limit: 20_000 }));
    assert!(matches!(transfer(&mut codecs, &sized(20_000)), Ok(Event::Stanza(_))));

    let result = format!("<iq from='r@{A}' to='r@{B}' type='result' id='q'><a>{}</a></iq>", "x".repeat(20_000));
    let Ok(Event::Stanza(error)) = transfer(&mut codecs, &result) else { panic!("no response") };
    assert_eq!((error.head.type_, error.head.id), (IqType::Error.into(), Some("q".into())));
}

#[test]
fn stanza_beyond_a_soft_limit_is_refused_with_an_error_reply() {
    let mut codecs = connect(Limits { stanza_bytes: 5000, depth: 4, ..Limits::default() });
    let big = format!("<body>{}</body>", "x".repeat(6000));
    let deep = "<a>".repeat(5) + &"</a>".repeat(5);
    for (children, expected) in [(big, Refusal::TooBig), (deep, Refusal::TooDeep)] {
        let Ok(Event::Refused { reason, reply }) = transfer(&mut codecs, &message(&children)) else { panic!() };
        assert_eq!(reason, expected);
        assert_eq!(Stanza::parse(&reply.unwrap()).unwrap().head.type_, MessageType::Error);
        assert!(matches!(transfer(&mut codecs, &message("<a/>")), Ok(Event::Stanza(_))));
    }
}

#[test]
fn encoder_rejects_stanzas_that_would_close_the_connection() {
    let mut codecs = connect(Limits::default());
    for addresses in ["", "from='a.example'", "from='c.example' to='b.example'", "from='a.example' to='c.example'"] {
        assert_eq!(transfer(&mut codecs, &format!("<message {addresses}/>")), Err(EncodeError::Address));
    }
    assert!(matches!(transfer(&mut codecs, &message("<a>")), Err(EncodeError::Malformed(_))));
    assert!(matches!(transfer(&mut codecs, &message("<a/>")), Ok(Event::Stanza(_))));
}
