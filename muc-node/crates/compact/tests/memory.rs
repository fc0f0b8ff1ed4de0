//! Tests that a peer cannot make the decoder's memory grow without bound. This is a separate test binary, because it
//! measures the memory of the whole process.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)] // test helpers may panic

#[path = "../../../../tests/fuzz/compact_check.rs"]
#[allow(dead_code)] // only the helpers are used here
mod check;
#[path = "compact/frames.rs"]
#[allow(dead_code)] // only some kinds of frame are needed here
mod frames;

use warren_compact::{DecodeError, Event, MAX_XML_BYTES};
use warren_xmpp::Limits;

use crate::check::{connect, decode};
use crate::frames::{XML, frame, stanza, string, varint};

/// The peak resident memory of this process, in KiB.
fn peak_rss_kib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

/// A frame of about 250 KiB that would expand to 256 MiB.
fn decompression_bomb() -> Vec<u8> {
    let mut state = flate2::Compress::new(flate2::Compression::default(), false);
    let mut block = Vec::with_capacity(4096);
    state.compress_vec(&vec![b' '; 256 * 1024], &mut block, flate2::FlushCompress::Full).unwrap();
    let body = block.repeat(1024);
    frame(XML, &[&varint(body.len() << 1 | 1), &body])
}

#[test]
fn full_tables_and_a_decompression_bomb_take_bounded_memory() {
    let bomb = decompression_bomb();
    let before = peak_rss_kib();
    let [_, mut receiver] = connect(Limits::default());
    // Each frame adds an entry of the maximum size to every table. Without eviction, they would take over 30 MiB.
    for n in 0..6000_u32 {
        let entry = format!("{n:0256}");
        let template = format!(
            "<message from='&Gr' to='&Gp'><a a='&Wa&Su&Sl&Ss&Sq&Si' b='&Wc' c='&I'/>{n}{}</message>",
            " ".repeat(3900)
        );
        let word = [vec![0], string(entry.as_bytes())].concat();
        let operands = [&word, &word, &entry.as_bytes()[230..]].concat();
        let events = decode(&mut receiver, &stanza(&template, entry.as_bytes(), &operands), 4096);
        assert!(matches!(events[..], [Ok(Event::Stanza(_))]), "{events:?}");
    }
    assert_eq!(decode(&mut receiver, &bomb, 4096), [Err(DecodeError::Expansion { limit: MAX_XML_BYTES })]);
    let grown = peak_rss_kib() - before;
    assert!(grown < 12 * 1024, "{grown} KiB");
}
