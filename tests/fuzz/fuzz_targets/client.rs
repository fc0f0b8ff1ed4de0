//! Fuzzes a direct client's stream, from its header to its sessions.
#![no_main]

#[path = "../client_check.rs"]
mod client_check;

libfuzzer_sys::fuzz_target!(|data: &[u8]| client_check::check(data));
