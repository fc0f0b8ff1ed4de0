//! Tests of the wire format between nodes: frames survive a round trip, and malformed input yields a descriptive error.

#[path = "../../../tests/fuzz/wire_check.rs"]
mod wire_check;

mod generator;

use bytes::Bytes;
use generator::Generator;
use proptest::prelude::*;
use prost::Message as _;
use warren_mesh::grpc::proto::{self, frame::What};
use warren_muc_node::cluster::mesh::wire::{decode, encode};

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn frames_survive_a_round_trip(choices in prop::collection::vec(any::<u32>(), 0..200)) {
        let frame = Generator::new(&choices).frame();
        let encoded = encode(&frame);
        let received = proto::Frame::decode(Bytes::from(encoded.encode_to_vec())).unwrap();
        prop_assert_eq!(&received, &encoded);
        let decoded = decode(received).unwrap();
        prop_assert_eq!(format!("{decoded:?}"), format!("{frame:?}"));
        // Compare the encodings too, because they include fields that `Debug` omits.
        prop_assert_eq!(encode(&decoded), encoded);
    }

    #[test]
    fn corrupted_frames_do_not_panic(
        choices in prop::collection::vec(any::<u32>(), 0..60),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
        cut in any::<prop::sample::Index>(),
        in_a_batch: bool,
    ) {
        let frame = encode(&Generator::new(&choices).frame());
        let mut bytes = if in_a_batch { frame.encode_length_delimited_to_vec().repeat(2) } else { frame.encode_to_vec() };
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        wire_check::check(&bytes);
        wire_check::check(&bytes[..cut.index(bytes.len())]);
    }
}

/// The property tests above are only meaningful if the generator covers the frame variants.
#[test]
fn generator_covers_the_frame_variants() {
    let mut kinds = std::collections::BTreeSet::new();
    let mut state = 1_u32;
    let mut next = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        state >> 8
    };
    for _ in 0..2000 {
        let choices: Vec<u32> = (0..100).map(|_| next()).collect();
        let frame = format!("{:?}", Generator::new(&choices).frame());
        kinds.extend(frame.split(|c: char| !c.is_ascii_alphanumeric()).map(str::to_owned));
    }
    for kind in [
        "Stanza",
        "Handled",
        "Deferred",
        "Shards",
        "Sizes",
        "Latencies",
        "Multicast",
        "Verify",
        "Ack",
        "Pong",
        "StreamLost",
        "Changed",
        "Call",
        "CallResult",
        "RequestReports",
        "Reports",
        "ConnectionRefused",
        "Remove",
        "Apply",
        "Done",
        "Failed",
    ] {
        assert!(kinds.contains(kind), "{kind} is never generated");
    }
}

#[test]
fn malformed_frames_yield_descriptive_errors() {
    let stanza = || proto::Stanza { kind: 1, ..proto::Stanza::default() };
    let content =
        |xml: &'static str| What::Stanza(proto::Stanza { content: Bytes::from_static(xml.as_bytes()), ..stanza() });
    let entry = |shard, owner: Option<&'static [u8]>| {
        let entry = proto::shards::Entry { shard, owner: owner.map(Bytes::from_static), epoch: 1 };
        What::Shards(proto::Shards { entries: vec![entry] })
    };
    let apply =
        proto::Change { what: Some(proto::change::What::Apply(Bytes::from_static(b"\xff"))), predecessor: None };
    for (what, expected) in [
        (None, "missing"),
        (Some(What::Hello(proto::Hello::default())), "not for the core"),
        (Some(What::Stanza(proto::Stanza { kind: 9, ..stanza() })), "kind 9"),
        (Some(What::Stanza(proto::Stanza { from: Some(String::new()), ..stanza() })), "not a valid JID"),
        (Some(What::Stanza(proto::Stanza { shard: 4096, ..stanza() })), "no shard 4096"),
        (Some(content("<body>")), "incomplete elements"),
        (Some(content("</message><message>")), "incomplete elements"),
        (Some(content("text")), "incomplete elements"),
        (Some(entry(4096, None)), "no shard 4096"),
        (Some(entry(1, Some(b"short"))), "5 bytes"),
        (Some(What::Refused(Bytes::new())), "0 bytes"),
        (Some(What::Changed(apply)), "an object"),
        (Some(What::Call(proto::Call { call: 1, change: None })), "missing"),
        (Some(What::Pong(proto::Stanza { kind: 9, ..stanza() })), "kind 9"),
    ] {
        let input = format!("{what:?}");
        match decode(proto::Frame { what }) {
            Err(error) => assert!(error.to_string().contains(expected), "{input}: {error}"),
            Ok(frame) => panic!("{input}: {frame:?}"),
        }
    }
}
