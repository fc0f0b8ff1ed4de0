//! The delivery status of messages, and what each peer has reported about it (docs/internals/protocol-delivery.md).

mod answers;
mod estimate;
mod ledger;
mod report;
mod signal;

pub use answers::Answers;
pub use estimate::{MIN_BACKLOG_STANZAS, Progress};
pub use ledger::Ledger;
pub use report::{FileStatus, Report, State};
pub(crate) use signal::Proof;
pub use signal::{
    Answer, MAX_ITEMS, MAX_ITEMS_BYTES, MAX_SITE_LIST_BYTES, MAX_SITES, Question, Signal, States, is_valid_id, item_id,
    list_version,
};
