//! The gate for deliberate faults, with which the simulator proves that its checker detects them.

/// Whether a deliberate fault is active.
///
/// Without the `fault-injection` feature this is a constant `false`, so the compiler removes the faulty code.
#[inline]
pub const fn injected(switch: bool) -> bool {
    cfg!(feature = "fault-injection") && switch
}
