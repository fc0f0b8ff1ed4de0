//! Tests of the network namespace harness. Those under `system` need root.

mod medium;
mod system {
    mod cable;
    mod shaped;
}
