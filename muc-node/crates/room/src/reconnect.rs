//! What a node needs to resume the peerings on a slow link without a sync (`docs/internals/protocol-reconnect.md`).

pub use crate::federation::join::{Fingerprint, is_paused_at, matching_peerings, precedence_at, unconfirmed_peerings};
