//! Offers, with which a room creates its *copies* on other sites (docs/internals/protocol-fleets.md).

pub mod copy;
mod delegation;
mod shares;
mod signal;
mod snapshot;
pub mod stored_copy;
pub mod terms;

pub use delegation::{Delegation, SiteTerms};
pub use shares::{CopyKind, Detachment, LocalAccess, Shares, Source};
pub use signal::{
    Header, MAX_ID_CHARS, MAX_REASON_CHARS, MAX_REPLACED_SESSIONS, Objection, Part, Signal, Withdrawal, accepted,
    element, id_of, presence, truncate, version_of,
};
pub use snapshot::{Entry, Notes, Snapshot, created_element, serialised_settings};
