//! The delivery status of messages, and what each peer has reported about it (docs/protocol-delivery.md).

pub mod answers;
pub mod estimate;
pub mod ledger;
pub mod report;
pub mod signal;
