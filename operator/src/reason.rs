//! The reasons of conditions and Events. Their names are part of the public API.

use std::fmt;

pub use warren_crds::Reason as Validation;

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A reason that the operator determines. Those of the nodes' problems pass through as text.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Reason {
            /// An error of the validator, which `muc-node check` also reports.
            Invalid(Validation),
            $($(#[$doc])* $name,)*
        }

        impl Reason {
            /// Returns every reason.
            pub fn all() -> impl Iterator<Item = Self> {
                [$(Self::$name),*].into_iter().chain(Validation::ALL.map(Self::Invalid))
            }

            /// Returns the name that users see.
            pub fn as_str(self) -> &'static str {
                match self {
                    Self::Invalid(reason) => reason.as_str(),
                    $(Self::$name => stringify!($name),)*
                }
            }
        }
    };
}

reasons! {
    /// The spec is valid.
    Accepted,
    /// The pods have stored the object.
    Programmed,
    /// All conditions that `Ready` summarises are true.
    Ready,
    /// No pod is reachable.
    AwaitingNodes,
    /// A pod is running, but cannot reach its database.
    AwaitingDatabase,
    /// The pods have another protocol number than the operator, which therefore sends them nothing.
    ProtocolMismatch,
    /// The pods have not acknowledged the object yet.
    AwaitingAck,
    /// The pods rejected the object.
    NodeRejected,
    /// A Secret has not been read yet.
    AwaitingSecret,
    /// The MucService needs to create a Kubernetes object, but an object with that name exists and has another
    /// owner.
    ForeignObject,
    /// A pod hosts the room.
    Owned,
    /// No pod is known to host the room. Either no pod has responded for a minute, or no pod has received the room
    /// yet.
    NoOwner,
    /// The room is connected to all of its peers.
    AllPeersJoined,
    /// The room is not connected to a peer's room, and need not be. The room that opens the connection does so only
    /// while it has occupants.
    PeeringsIdle,
    /// Some equal sites do not take part. Their clusters are down, or do not declare the room in this namespace.
    SitesAbsent,
    /// The room is shared with no peer.
    NotFederated,
    /// A connection to a peer's room is still being established, or the peer is not responding.
    PeersPending,
    /// A required peer is unreachable.
    RequiredPeerUnreachable,
    /// A peer that is neither required nor an equal site is unreachable.
    OptionalPeerUnreachable,
    /// A peer refused the room's join, or the room refused the peer's.
    PeerRejected,
    /// The pods respond and are connected to the XMPP network.
    Connected,
    /// The pods respond, but none is connected to the XMPP server.
    NotConnected,
    /// The service or peer is not degraded.
    AsExpected,
    /// The latest spec of a service is invalid, or the pods have rejected it.
    SpecRefused,
    /// The pods of a service use another store than before, such as an empty database.
    StoreReplaced,
    /// The service waits to upgrade its pods to a new Warren release until other services have finished upgrading.
    AwaitingTurn,
    /// An API request failed for one of the Kubernetes objects that the service owns, such as its Deployment.
    ApplyFailed,
    /// The annotation `warren.chat/paused` is set.
    PausedByAnnotation,
    /// The room has owners who were appointed over XMPP instead of in the spec, for example before the
    /// FederatedRoom was created.
    OwnersKept,
    /// The room can page somebody, and has all heartbeats that it expects.
    CanPage,
    /// A webhook of the room can page, but none of the room's people has a device that takes pages.
    NobodyToPage,
    /// A webhook's heartbeat has stopped, or has never arrived.
    NoHeartbeat,
    /// A quota or an admission controller has refused the pods.
    PodsRefused,
    /// The pods have not become ready within the progress deadline.
    PodsNotReady,
    /// No Kubernetes node can run a pod.
    Unschedulable,
    /// A pod's image cannot be pulled.
    ImagePullFailed,
    /// A pod refers to a missing object.
    PodConfigInvalid,
    /// The pods exit after they have started.
    PodsEnd,
    /// A pod is missing, outdated or not ready.
    RollingOut,
    /// The MucService of a room or a peer exists, but is refused.
    ServiceInvalid,
    /// A FederationPeer that the room names exists, but is refused.
    PeerInvalid,
    /// No operator has reconciled the object. The CRDs set this reason as a default.
    Pending,
    /// Event: a peer has joined the room.
    PeerJoined,
    /// Event: a peer of the room has become unreachable.
    PeerLost,
    /// Event: the spec names another database or volume.
    DatabaseChanged,
    /// Event: an accepted object has new warnings.
    ValidationWarning,
}

impl Reason {
    /// Reads the reason of a stored condition.
    pub fn parse(name: &str) -> Option<Self> {
        Self::all().find(|reason| reason.as_str() == name)
    }

    /// Whether the reason occurs during a normal startup.
    pub fn is_startup(self) -> bool {
        use Reason::{AwaitingAck, AwaitingDatabase, AwaitingNodes, AwaitingSecret, NoOwner, NotConnected};
        matches!(self, AwaitingNodes | AwaitingDatabase | AwaitingAck | AwaitingSecret | NotConnected | NoOwner)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
