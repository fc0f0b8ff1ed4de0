//! The reasons for which the reconciliation of an object is retried.

use warren_model::ObjectName;

use crate::api::WriteError;

/// What an accepted object waits for. The text is the message of its `Programmed` condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    /// The pods must receive the object's service or one of its peers first.
    #[error("waiting for {0} to be applied to the pods")]
    Dependency(ObjectName),
    /// The object's predecessor is still in the pods.
    #[error("waiting for the removal of a deleted object with the same name or address")]
    Removal,
    /// The call to the pods has failed.
    #[error("the pods have not acknowledged the change; retrying")]
    Acknowledgement,
}

/// Why an object has not reached its desired state, or its status was not written.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// A request about the object itself has failed.
    #[error(transparent)]
    Api(#[from] WriteError),
    /// A request about an object that it owns has failed.
    #[error("cannot apply {0}")]
    Child(String),
    /// The object waits for longer than usual.
    #[error(transparent)]
    Waiting(#[from] Wait),
    /// The watch of a referenced Secret has delivered nothing.
    #[error("a Secret has not been read yet")]
    SecretUnread,
    /// The pods have refused the object.
    #[error("the pods rejected the object: {0}")]
    Rejected(String),
    /// The pods still have a deleted object.
    #[error("cannot remove the object from the pods")]
    Removal,
}

impl ReconcileError {
    /// All results of [`Self::label`].
    pub const LABELS: [&str; 7] =
        ["api", "child", "dependency", "node_unavailable", "rejected", "removal", "secret_unread"];

    /// The value of the label `error` in the metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Api(_) => "api",
            Self::Child(_) => "child",
            Self::Waiting(Wait::Dependency(_)) => "dependency",
            Self::Waiting(Wait::Acknowledgement) => "node_unavailable",
            Self::Rejected(_) => "rejected",
            Self::Removal | Self::Waiting(Wait::Removal) => "removal",
            Self::SecretUnread => "secret_unread",
        }
    }
}
