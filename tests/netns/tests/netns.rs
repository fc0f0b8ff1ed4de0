//! System tests of the network namespace harness. They need root.

mod system {
    mod cable;
    mod shaped;
}
