//! The baseline for duplicate detection, which needs one HMAC of each message. Its cost relative to other work depends
//! on whether the processor has SHA instructions.

use std::hint::black_box;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::codec::MESSAGE;
use crate::time;

/// Returns the CPU nanoseconds for the HMAC of one message.
pub fn hmac_nanos() -> f64 {
    time::nanos_per_call(3200, hmac_one())
}

/// Returns a closure that computes the HMAC of one message per call.
pub fn hmac_one() -> impl Fn() {
    let keyed = <Hmac<Sha256> as KeyInit>::new(&[7; 64].into());
    move || {
        black_box(keyed.clone().chain_update(black_box(MESSAGE)).finalize());
    }
}
