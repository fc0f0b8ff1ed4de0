//! The results and status reports that the client and the server share.

use std::fmt;

use jid::BareJid;
use warren_model::{Direction, Generation, ObjectName, PagingStatus, PeeringStatus, Shard};

use crate::registry::{Applied, Refused};

/// The outcome of an Apply call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyOutcome {
    /// The object was applied and is durable.
    Done(Applied),
    /// The object was refused and nothing has changed. Retrying does not help.
    Refused(Refusal),
}

/// Why an object is refused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refusal {
    /// A stable, machine-readable reason in `CamelCase`.
    pub reason: String,
    /// A human-readable message. It never contains a secret.
    pub message: String,
    /// The offending field, such as `spec.domain`, or empty for the whole object.
    pub field: String,
    /// The name and uid of the conflicting object, if there is one.
    pub holder: Option<(ObjectName, String)>,
}

impl Refusal {
    /// The reason if another object has the address, or a room that the refused object may not take.
    pub const ADDRESS_TAKEN: &str = "AddressTaken";
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<Refused> for Refusal {
    fn from(refused: Refused) -> Self {
        let message = refused.to_string();
        let field = |name: &ObjectName| match name.kind {
            warren_model::ObjectKind::FederatedRoom => "spec.localpart",
            _ => "spec.domain",
        };
        let (reason, field, holder) = match refused {
            Refused::LowerGeneration { .. } => ("LowerGeneration", "metadata.generation", None),
            Refused::AddressTaken { name, holder, uid, .. } => {
                (Self::ADDRESS_TAKEN, field(&name), Some((*holder, uid)))
            }
            Refused::NameTaken { name, uid } => ("NameTaken", "metadata.name", Some((name, uid))),
            Refused::AddressChanged { name, .. } => ("AddressChanged", field(&name), None),
            Refused::WrongKind(_) => ("WrongKind", "", None),
        };
        Self { reason: reason.to_owned(), message, field: field.to_owned(), holder }
    }
}

/// A control call failed. It may or may not have taken effect, and is safe to retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// A transient failure. The connection, the database or the node that handles configuration changes is unavailable.
    #[error("{0}")]
    Unavailable(String),
    /// The other side rejected the request or the credentials, or sent a malformed response. An administrator must
    /// intervene.
    #[error("{0}")]
    Protocol(String),
}

/// A node's status report for one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectReport {
    /// The object's kind, namespace and name.
    pub name: ObjectName,
    /// The uid, which distinguishes the object from others that had the same name.
    pub uid: String,
    /// The applied generation.
    pub generation: Generation,
    /// The hash of the applied body.
    pub digest: String,
    /// Rooms only: the state of each federation relationship (*peering*) with a remote room.
    pub peerings: Vec<PeeringReport>,
    /// Rooms only: whether the room has local occupants.
    pub occupied: bool,
    /// Services only: whether the transport to the XMPP network is up.
    pub connected: bool,
    /// Services only: the error from the last connection attempt, while the transport is down.
    pub connection_error: String,
    /// The shard that the object belongs to. Shards divide the objects among the nodes, and each node reports on the
    /// shards that it owns.
    pub shard: Shard,
    /// Rooms only. `None` while the room is not loaded.
    pub undeclared_owners: Option<UndeclaredOwners>,
    /// Rooms only: the service no longer allows the room's namespace to declare the applied version.
    pub exceeds_permission: bool,
    /// Rooms only. `None` while the room is not loaded.
    pub paging: Option<PagingStatus>,
}

/// The room owners that the room's `FederatedRoom` resource does not list. One example is a user who created the room
/// before the resource existed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UndeclaredOwners {
    /// The number of such owners.
    pub count: u32,
    /// The addresses of the first few.
    pub listed: Vec<String>,
}

/// The status of a room's federation (XEP-0289) with one remote room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeeringReport {
    /// The address of the remote room.
    pub peer: BareJid,
    /// Whether the local room joins the remote one (an uplink), or the remote room joins the local one (a downlink).
    pub direction: Direction,
    /// The state of the peering.
    pub state: PeeringStatus,
    /// The cause of that state, which may quote the peer. It is empty if the peering works or is not needed.
    pub reason: String,
}
