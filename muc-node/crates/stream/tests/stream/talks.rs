//! Runs the checks of the stream fuzz targets on every short input sequence, so that an ordinary test run covers them
//! without a fuzzer.

#[path = "../../../../../tests/fuzz/stream_check.rs"]
mod stream_check;

use stream_check::{INCOMING, OUTGOING, incoming, outgoing};

/// Runs `check` on `prefix` followed by every sequence of `steps` inputs. Each input is one of `choices` predefined
/// fragments, encoded as `0x80` plus its index.
fn check_all_sequences(prefix: &[u8], steps: u32, choices: usize, check: fn(&[u8])) {
    for n in 0..choices.pow(steps) {
        let suffix =
            (0..steps).map(|step| 0x80 + u8::try_from(n / choices.pow(step) % choices).expect("the index fits a byte"));
        let input: Vec<u8> = prefix.iter().copied().chain(suffix).collect();
        assert!(std::panic::catch_unwind(|| check(&input)).is_ok(), "{input:x?}");
    }
}

#[test]
fn incoming_stream_accepts_stanzas_only_from_authenticated_domains() {
    check_all_sequences(&[], 3, INCOMING.len(), incoming);
    // These prefixes advance the stream before the sequences start: the first one past STARTTLS, and the second one
    // past certificate authentication too.
    check_all_sequences(&[0x80, 0x81, 0x80], 3, INCOMING.len(), incoming);
    check_all_sequences(&[0x80, 0x81, 0x80, 0x82, 0x80], 3, INCOMING.len(), incoming);
}

#[test]
fn outgoing_stream_goes_online_only_after_authentication() {
    check_all_sequences(&[], 3, OUTGOING.len(), outgoing);
    let select = |text: &str| {
        0x80 + u8::try_from(OUTGOING.iter().position(|fragment| fragment.contains(text)).unwrap()).unwrap()
    };
    let header = select("<stream:stream");
    let after_tls = [header, select("<starttls"), select("<proceed"), header];
    let after_sasl = [&after_tls[..], &[select("<mechanisms"), select("<success"), header]].concat();
    check_all_sequences(&after_tls, 3, OUTGOING.len(), outgoing);
    check_all_sequences(&after_sasl, 3, OUTGOING.len(), outgoing);
}
