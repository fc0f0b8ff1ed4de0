//! Fuzzes the SASL messages and the requests for account data that direct clients send.
#![no_main]

#[path = "../account_check.rs"]
mod account_check;

libfuzzer_sys::fuzz_target!(|data: &[u8]| account_check::check(data));
