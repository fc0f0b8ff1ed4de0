//! The parts of a `MucService` that say what other namespaces may do with it.

use serde::{Deserialize, Serialize};

use crate::bounded::{ArchiveSize, without_rules};
use crate::k8s::KubeSchema;
use crate::types::{LOCALPART, OBJECT_NAME};

/// A localpart that may end with `*`. It has no `%`, which marks the copies of other sites' rooms.
const NAME_PATTERN: &str = r#"^[^\x00-\x20"&'/:<>@\x7F%*]+\*?$"#;

/// What the FederatedRooms of one namespace may do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantSpec {
    /// The tenant's namespace.
    #[schemars(length(min = 1, max = 63), regex(pattern = OBJECT_NAME))]
    pub namespace: String,
    /// The localparts that its rooms may have, and may join on a peer. A final * matches any rest. Users cannot create
    /// such rooms, and no two tenants may have a name in common. 1 to 64 entries. Default: NAMESPACE and NAMESPACE-*.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 256), regex(pattern = NAME_PATTERN)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rooms: Option<Vec<String>>,
    /// The FederationPeers that its rooms may name in uplink and downlinks. A peer's rooms.all never includes a
    /// tenant's room. At most 64 entries. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63), regex(pattern = OBJECT_NAME)))]
    #[cfg_attr(feature = "kube", x_kube(merge_strategy = ListMerge::Set))]
    pub peers: Vec<String>,
    /// Whether its rooms may set federation.allSites. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_sites: Option<bool>,
    /// Whether its rooms may set federation.equalSites. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equal_sites: Option<bool>,
    /// Whether its rooms may appear in the bookmarks of every account. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookmark_for_everybody: Option<bool>,
    /// The default and the highest value of archive.maxBytes for each of its rooms. 100000 to 2000000000, or 0 for no
    /// limit. Default: archive.maxBytes of the service.
    // In so long a list, the CEL rule would exceed the cost limit of Kubernetes 1.33.
    #[schemars(transform = without_rules)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_archive_bytes: Option<ArchiveSize>,
}

/// Permission for a namespace to declare a room that it has not created.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HandoverSpec {
    /// The room's localpart.
    #[schemars(length(min = 1, max = 256), regex(pattern = LOCALPART))]
    pub room: String,
    /// The namespace that gets the room with its archive. It must be allowed to use that name.
    #[schemars(length(min = 1, max = 63), regex(pattern = OBJECT_NAME))]
    pub namespace: String,
}
