//! The errors of an administration call.

use serde::{Deserialize, Serialize};

/// A failed call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The class of the failure.
    pub kind: ErrorKind,
    /// The cause and the remedy. It may quote user text, so escape it for display.
    pub message: String,
}

impl Error {
    /// Creates an error of the given kind.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }
}

/// The class of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    /// The request is malformed, or the service's current state does not allow it.
    Invalid,
    /// The room, occupant or service does not exist.
    NotFound,
    /// The caller lacks the permission.
    Forbidden,
    /// A node or the store cannot be reached. The call may have taken effect, and can be retried.
    Unavailable,
    /// The node has another protocol number, or it or its store does not support the request.
    Unsupported,
    /// Any other failure.
    #[serde(other)]
    Internal,
}
