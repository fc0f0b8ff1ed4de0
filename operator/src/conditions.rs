//! Status conditions that follow the Kubernetes conventions: `lastTransitionTime` changes only with the status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::validate::sanitise_message;

/// The status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionStatus {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// The operator cannot determine whether the condition holds.
    Unknown,
}

impl ConditionStatus {
    fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// The condition types and reasons that the operator writes, in addition to `warren_crds::Reason`. They are part of the
/// public API.
pub mod names {
    macro_rules! names {
        ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
            $($(#[$doc])* pub const $name: &str = $text;)*
            /// All types and reasons in this module.
            pub const ALL: &[&str] = &[$($text),*];
        };
    }
    /// The reasons that occur during a normal startup.
    pub const STARTUP_REASONS: [&str; 6] =
        [AWAITING_NODES, AWAITING_DATABASE, AWAITING_ACK, AWAITING_SECRET, NOT_CONNECTED, NO_OWNER];
    names! {
        /// Type: the spec is valid.
        ACCEPTED = "Accepted";
        /// Type: the pods have durably stored the object's configuration.
        PROGRAMMED = "Programmed";
        /// Type, for rooms: a pod hosts the room.
        HOSTED = "Hosted";
        /// Type, for rooms: the room's connections to rooms on other sites are healthy.
        FEDERATED = "Federated";
        /// Type, for services: the pods respond and are connected to the XMPP network.
        AVAILABLE = "Available";
        /// Type, for services and peers: the operator or the nodes report a problem. Unlike the other types, `True` indicates a problem.
        DEGRADED = "Degraded";
        /// Type: summarises the other conditions.
        READY = "Ready";
        /// Type: the latest spec is not in effect yet. Absent otherwise.
        RECONCILING = "Reconciling";
        /// Type: the latest spec will not take effect until an administrator acts. Absent otherwise.
        STALLED = "Stalled";
        /// Type: the object has the annotation `warren.chat/paused`.
        PAUSED = "Paused";
        /// Type, for rooms: the room has owners that its spec does not list. It does not affect `Ready`.
        UNDECLARED_OWNERS = "UndeclaredOwners";
        /// No pod is reachable.
        AWAITING_NODES = "AwaitingNodes";
        /// A pod is running, but cannot reach its database.
        AWAITING_DATABASE = "AwaitingDatabase";
        /// The pods have another protocol number than the operator, which therefore sends them nothing.
        PROTOCOL_MISMATCH = "ProtocolMismatch";
        /// The pods have not acknowledged the object yet.
        AWAITING_ACK = "AwaitingAck";
        /// The pods rejected the object.
        NODE_REJECTED = "NodeRejected";
        /// A Secret has not been read yet.
        AWAITING_SECRET = "AwaitingSecret";
        /// The MucService needs to create a Kubernetes object, but an object with that name exists and has another
        /// owner.
        FOREIGN_OBJECT = "ForeignObject";
        /// A pod hosts the room.
        OWNED = "Owned";
        /// No pod is known to host the room. Either no pod has responded for a minute, or no pod has received the room
        /// yet.
        NO_OWNER = "NoOwner";
        /// The room is connected to all of its peers.
        ALL_PEERS_JOINED = "AllPeersJoined";
        /// The room is not connected to a peer's room, and need not be. The room that opens the connection does so only
        /// while it has occupants.
        PEERINGS_IDLE = "PeeringsIdle";
        /// Some equal sites do not take part. Their clusters are down, or do not declare the room in this namespace.
        SITES_ABSENT = "SitesAbsent";
        /// The room is shared with no peer.
        NOT_FEDERATED = "NotFederated";
        /// A connection to a peer's room is still being established, or the peer is not responding.
        PEERS_PENDING = "PeersPending";
        /// A required peer is unreachable.
        REQUIRED_PEER_UNREACHABLE = "RequiredPeerUnreachable";
        /// A peer that is not required is unreachable.
        OPTIONAL_PEER_UNREACHABLE = "OptionalPeerUnreachable";
        /// A peer refused the room's join, or the room refused the peer's.
        PEER_REJECTED = "PeerRejected";
        /// The pods respond and are connected to the XMPP network.
        CONNECTED = "Connected";
        /// The pods respond, but none is connected to the XMPP server.
        NOT_CONNECTED = "NotConnected";
        /// The service or peer is not degraded.
        AS_EXPECTED = "AsExpected";
        /// The latest spec of a service is invalid, or the pods have rejected it.
        SPEC_REFUSED = "SpecRefused";
        /// The pods of a service use another store than before, such as an empty database.
        STORE_REPLACED = "StoreReplaced";
        /// The service waits to upgrade its pods to a new Warren release until other services have finished upgrading.
        AWAITING_TURN = "AwaitingTurn";
        /// An API request failed for one of the Kubernetes objects that the service owns, such as its Deployment.
        APPLY_FAILED = "ApplyFailed";
        /// The annotation `warren.chat/paused` is set.
        PAUSED_BY_ANNOTATION = "PausedByAnnotation";
        /// The room has owners who were appointed over XMPP instead of in the spec, for example before the
        /// FederatedRoom was created.
        OWNERS_KEPT = "OwnersKept";
        /// A quota or an admission controller has refused the pods.
        PODS_REFUSED = "PodsRefused";
        /// The pods have not become ready within the progress deadline.
        PODS_NOT_READY = "PodsNotReady";
        /// No Kubernetes node can run a pod.
        UNSCHEDULABLE = "Unschedulable";
        /// A pod's image cannot be pulled.
        IMAGE_PULL_FAILED = "ImagePullFailed";
        /// A pod refers to a missing object.
        POD_CONFIG_INVALID = "PodConfigInvalid";
        /// The pods exit after they have started.
        PODS_END = "PodsEnd";
        /// A pod is missing, outdated or not ready.
        ROLLING_OUT = "RollingOut";
        /// The MucService of a room or a peer exists, but is refused.
        SERVICE_INVALID = "ServiceInvalid";
        /// A FederationPeer that the room names exists, but is refused.
        PEER_INVALID = "PeerInvalid";
        /// No operator has reconciled the object. The CRDs set this reason as a default.
        PENDING = "Pending";
        /// Event: a peer has joined the room.
        PEER_JOINED = "PeerJoined";
        /// Event: a peer of the room has become unreachable.
        PEER_LOST = "PeerLost";
        /// Event: the spec names another database or volume.
        DATABASE_CHANGED = "DatabaseChanged";
        /// Event: an accepted object has new warnings.
        VALIDATION_WARNING = "ValidationWarning";
    }
}

/// Adds or updates a condition. The transition time is preserved unless the status changes.
pub fn set(
    conditions: &mut Vec<Condition>,
    type_: &str,
    (status, reason, message): (ConditionStatus, &str, &str),
    generation: i64,
    now: &Time,
) {
    let mut new = Condition {
        type_: type_.to_owned(),
        status: status.as_str().to_owned(),
        reason: reason.to_owned(),
        message: sanitise_message(message),
        observed_generation: Some(generation),
        last_transition_time: now.clone(),
    };
    match conditions.iter_mut().find(|c| c.type_ == type_) {
        Some(old) => {
            if old.status == new.status {
                new.last_transition_time = old.last_transition_time.clone();
            }
            *old = new;
        }
        None => conditions.push(new),
    }
}

/// Finds a condition by its type.
pub fn get<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|c| c.type_ == type_)
}

/// Whether the condition `type_` is `True` and was observed at `generation`.
pub fn is_true(conditions: &[Condition], type_: &str, generation: i64) -> bool {
    get(conditions, type_).is_some_and(|c| c.status == "True" && c.observed_generation == Some(generation))
}

/// Sets `Ready` from the first condition in `order` that is not `True`, or to `True` if there is none. In that
/// case it repeats the cause of `Degraded`, because `kubectl get -o wide` shows only the message of `Ready`.
pub fn summarise(conditions: &mut Vec<Condition>, order: &[&str], generation: i64, now: &Time) {
    let failing = order.iter().find_map(|type_| get(conditions, type_).filter(|c| c.status != "True")).cloned();
    match failing {
        None => {
            let degraded = get(conditions, names::DEGRADED).filter(|degraded| degraded.status == "True");
            let message = degraded.map(|degraded| format!("{}: {}", degraded.reason, degraded.message));
            let ready = (ConditionStatus::True, names::READY, message.as_deref().unwrap_or_default());
            set(conditions, names::READY, ready, generation, now);
        }
        Some(first) => {
            let status = if first.status == "Unknown" { ConditionStatus::Unknown } else { ConditionStatus::False };
            set(conditions, names::READY, (status, &first.reason, &first.message), generation, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::jiff::Timestamp;
    use std::collections::BTreeSet;
    use warren_crds::Reason;

    fn time(seconds: i64) -> Time {
        Time(Timestamp::from_second(seconds).unwrap())
    }

    #[test]
    fn transition_time_changes_only_with_the_status() {
        let mut all = Vec::new();
        set(&mut all, "A", (ConditionStatus::False, "X", "one"), 1, &time(1));
        set(&mut all, "A", (ConditionStatus::False, "Y", "two"), 2, &time(2));
        assert_eq!((all[0].last_transition_time.clone(), all[0].reason.as_str()), (time(1), "Y"));
        let before = all.clone();
        set(&mut all, "A", (ConditionStatus::False, "Y", "two"), 2, &time(3600));
        assert_eq!(all, before, "setting an identical condition changes nothing");
        set(&mut all, "A", (ConditionStatus::True, "Z", ""), 2, &time(9));
        assert_eq!(all[0].last_transition_time, time(9));
        assert!(is_true(&all, "A", 2) && !is_true(&all, "A", 3));
    }

    #[test]
    fn ready_copies_the_first_failing_condition() {
        let mut all = Vec::new();
        set(&mut all, "A", (ConditionStatus::True, "Fine", ""), 1, &time(1));
        set(&mut all, "B", (ConditionStatus::Unknown, "Who", "knows"), 1, &time(1));
        set(&mut all, "C", (ConditionStatus::False, "Bad", "no"), 1, &time(1));
        summarise(&mut all, &["A", "B", "C"], 1, &time(1));
        let ready = get(&all, "Ready").unwrap();
        assert_eq!((ready.status.as_str(), ready.reason.as_str(), ready.message.as_str()), ("Unknown", "Who", "knows"));
        summarise(&mut all, &["A"], 1, &time(1));
        assert_eq!(get(&all, "Ready").unwrap().status, "True");
    }

    #[test]
    fn manual_lists_exactly_the_types_and_reasons_of_the_code() {
        const ONLY_IN_FILES: [Reason; 4] =
            [Reason::UnknownField, Reason::UnknownKind, Reason::DuplicateObject, Reason::UnreadableManifest];
        const WARNINGS: [&str; 4] = ["NotRead", "Deprecated", "NeverMatches", "WeakPassword"];
        let refusals =
            Reason::ALL.into_iter().filter(|it| !ONLY_IN_FILES.contains(it) && !WARNINGS.contains(&it.as_str()));
        let known: BTreeSet<_> = refusals.map(Reason::as_str).chain(names::ALL.iter().copied()).collect();
        let defined = names_in_table(include_str!("../../docs/reference/operator.md"), "| Condition | Reason |");
        let differing: Vec<_> = known.symmetric_difference(&defined).collect();
        assert!(differing.is_empty(), "docs/reference/operator.md and the code differ in {differing:?}");
        let remedied = names_in_table(include_str!("../../docs/troubleshooting.md"), "| Reason | Remedy |");
        let unknown: Vec<_> = remedied.difference(&known).collect();
        assert!(unknown.is_empty(), "docs/troubleshooting.md has the unknown reasons {unknown:?}");
    }

    /// The words in backticks in all columns but the last of the table that starts with `header`.
    fn names_in_table<'a>(page: &'a str, header: &str) -> BTreeSet<&'a str> {
        let rows = page[page.find(header).unwrap()..].lines().take_while(|row| row.starts_with('|'));
        let quoted = rows.flat_map(|row| row.rsplit_once(" | ").unwrap().0.split('`').skip(1).step_by(2));
        quoted.filter(|word| word.chars().all(char::is_alphanumeric)).collect()
    }

    #[test]
    fn names_are_valid_kubernetes_reasons() {
        for name in names::ALL {
            assert!(name.chars().all(char::is_alphanumeric) && name.starts_with(char::is_uppercase), "{name}");
        }
    }
}
