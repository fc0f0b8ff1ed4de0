//! The fields for files: `MucService.spec.files` and `FederationPeer.spec.files`.

use serde::{Deserialize, Serialize};

use crate::bounded::Size;
use crate::k8s::KubeSchema;

const MAX_FILE_BYTES: u64 = 4 << 30;
const MAX_QUOTA_BYTES: u64 = 1 << 50;

/// Whether the site stores files, and how much space they may use.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FilesSpec {
    /// Whether direct users can upload files, and the site keeps copies of the files in its federated rooms. Requires
    /// clients.publicUrl. Setting it to false deletes no file.
    pub enabled: bool,
    /// The maximum size of one file. 1Ki to 4Gi. Default 100Mi, or the smallest quota if that is less.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_file_bytes: Option<Size<1024, MAX_FILE_BYTES>>,
    /// The maximum total size of one user's uploads. 1Ki to 1Pi. Default 1Gi, but at least maxFileBytes and at most
    /// siteQuotaBytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_quota_bytes: Option<Size<1024, MAX_QUOTA_BYTES>>,
    /// The maximum total size of all files, including those from other sites. Keep it at or below half of the
    /// database's volume. 1Ki to 1Pi. Default 4Gi.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site_quota_bytes: Option<Size<1024, MAX_QUOTA_BYTES>>,
    /// Whether guests may upload. Each new guest has a separate quota, so with clients.guests: Open, any visitor can
    /// fill the site's quota. Default false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guest_uploads: Option<bool>,
}

/// The limits for the files that come from one peer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerFilesSpec {
    /// The maximum total size of the files from the peer and the sites behind it. 0 to 1Pi, where 0 stores none.
    /// Default: three quarters of the MucService's files.siteQuotaBytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<Size<0, MAX_QUOTA_BYTES>>,
    /// The size up to which a file is fetched at once. A larger one is fetched when a user asks for it. 0 to 4Gi.
    /// Default: what arrives within two minutes with the profile Auto, 32Ki with HF, 1Mi with Slow, and otherwise the
    /// MucService's files.maxFileBytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_fetch_bytes: Option<Size<0, MAX_FILE_BYTES>>,
}
