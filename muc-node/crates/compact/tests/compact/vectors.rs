//! Checks the test vectors and the dictionary checksums in `docs/internals/protocol-compact.md`.

use data_encoding::HEXLOWER;
use warren_compact::{Codec, Event, HelloOptions};
use warren_xmpp::{Limits, Stanza};

use crate::check::decode;
use crate::support::DOMAINS;

const PAGE: &str = include_str!("../../../../../docs/internals/protocol-compact.md");

/// The contents of the fenced code blocks in the section "Test vectors".
fn blocks() -> Vec<&'static str> {
    let (_, section) = PAGE.split_once("\n## Test vectors\n").unwrap();
    section.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap().1).collect()
}

/// Parses hex digits. A `#` starts a comment.
fn bytes(block: &str) -> Vec<u8> {
    let digits: String = block.lines().flat_map(|line| line.split('#').next().unwrap().split_whitespace()).collect();
    HEXLOWER.decode(digits.as_bytes()).unwrap()
}

/// Only the decoder must match the stanza vectors exactly, because deflate's output differs between libraries.
#[test]
fn documented_frames_decode_to_the_documented_stanzas() {
    let blocks = blocks();
    let (hellos, stanzas) = blocks.split_at(2);
    let mut codecs = DOMAINS.map(|domain| Codec::new(domain, Limits::default()));
    for (side, generation) in [(0, 0), (1, 1)] {
        let mut hello = Vec::new();
        codecs[side].encode_hello(DOMAINS[1 - side], HelloOptions { generation }, &mut hello);
        assert_eq!(hello, bytes(hellos[side]));
        assert!(matches!(decode(&mut codecs[1 - side], &hello, 1)[..], [Ok(Event::Hello(_))]));
        codecs[1 - side].set_authenticated();
    }
    assert!(stanzas.len() >= 12);
    for vector in stanzas.chunks(2) {
        let xml: String = vector[0].lines().map(str::trim_start).collect();
        let stanza = Stanza::parse(xml.as_bytes()).unwrap();
        let side = usize::from(stanza.head.from.as_ref().unwrap().domain().as_str() == DOMAINS[1]);
        // The sender must number its ids, so that it can resolve the other side's references.
        let mut encoded = Vec::new();
        codecs[side].encode_stanza(&stanza, &mut encoded).unwrap();
        let events = decode(&mut codecs[1 - side], &bytes(vector[1]), 1);
        assert_eq!(events, [Ok(Event::Stanza(stanza))], "this encoder writes {}", HEXLOWER.encode(&encoded));
    }
}

#[test]
fn dictionaries_match_their_documented_checksums() {
    let markup = include_bytes!("../../dictionary/markup.txt");
    let text = include_bytes!("../../dictionary/text.txt");
    for dictionary in [&markup[..], &text[..]] {
        let mut crc = flate2::Crc::new();
        crc.update(dictionary);
        let row = format!("| {} | `{:08x}` |", dictionary.len(), crc.sum());
        assert!(PAGE.contains(&row), "changing a dictionary needs a new version of the format: {row}");
    }
}
