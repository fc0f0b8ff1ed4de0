//! What must hold for messages of the mesh, whatever the bytes: run by the fuzzer, and by the node's own tests on
//! mutations of frames.

use prost::Message as _;
use warren_mesh::grpc::{proto, unpack};
use warren_muc_node::mesh::wire::{decode, encode};
use warren_node::Frame;

/// Checks one input, as a single frame and as a batch of frames.
pub fn check(data: &[u8]) {
    if let Ok(message) = proto::Frame::decode(data) {
        check_frame(message);
    }
    let mut batch = data.to_vec().into();
    while let Some(Ok(message)) = unpack(&mut batch) {
        check_frame(message);
    }
}

/// It is refused, or it is a frame that can be used, and said again.
fn check_frame(message: proto::Frame) {
    let Ok(frame) = decode(message) else { return };
    apply(&frame);
    let said = encode(&frame);
    let again = decode(said.clone()).expect("what is said is understood");
    assert_eq!(format!("{again:?}"), format!("{frame:?}"));
    // Not all of a secret is in the text above.
    assert_eq!(encode(&again), said);
}

/// What would end the process if it was not as it should be.
fn apply(frame: &Frame) {
    let stanza = match frame {
        Frame::Stanza { stanza, .. } => &**stanza,
        Frame::Pong(stanza) | Frame::Service(stanza) => stanza,
        _ => return,
    };
    let _ = stanza.to_bytes();
    for child in stanza.content.iter() {
        let _ = (child.text(), child.children());
    }
}
