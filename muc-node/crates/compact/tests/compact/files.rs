//! The cost of file data, and its effect on the compression of chat.

use data_encoding::BASE64;

use crate::check::{A, B};
use crate::support::{Chat, FMUC, Pair, noise};

fn piece(number: u64, bytes: &[u8]) -> String {
    format!(
        "<presence from='room0@{A}' to='room0@{B}'><fmuc {FMUC}>\
         <data xmlns='urn:warren:files:0' n='{number:08x}'>{}</data></fmuc></presence>",
        BASE64.encode(bytes)
    )
}

#[test]
fn file_data_costs_at_most_twelve_bytes_more_than_its_size() {
    let mut pair = Pair::new();
    pair.send(0, &piece(0, b"defines the template"));
    for length in [1, 3, 256, 768, 6144] {
        assert!(pair.send(0, &piece(0x9e37_79b9, &noise(1, length))) <= length + 12, "{length}");
    }
    assert!(pair.send(0, &piece(1, &[0; 768])) < 30, "compressible data is compressed");
}

#[test]
fn file_data_does_not_enlarge_later_chat() {
    let [alone, after_file] = [0, 300].map(|pieces| {
        let mut pair = Pair::new();
        for n in 1..3 {
            pair.send(0, &Chat { n, ..Chat::FIRST }.xml());
        }
        for number in 0..pieces {
            pair.send(0, &piece(number, &noise(number, 64)));
        }
        pair.send(0, &Chat { n: 3, ..Chat::FIRST }.xml())
    });
    assert_eq!(alone, after_file);
}
