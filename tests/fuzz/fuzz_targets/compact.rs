//! Fuzzes the decoder of the compact link, and the round trip through its encoder.
#![no_main]

#[path = "../compact_check.rs"]
mod compact_check;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    compact_check::frames(data);
    compact_check::round_trip(data);
});
