//! The limits for files: those of the site, and those for the files that come from one peer.

use serde::{Deserialize, Serialize};

use crate::files::Quota;
use crate::{LinkProfile, PeerConfig};

/// `MucService.spec.files` of a site that stores files, with the defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilesConfig {
    /// The origin in the URLs of this site's copies, without a trailing slash. It is `spec.clients.publicUrl`.
    pub base_url: Box<str>,
    /// Maximum size of one file.
    pub max_file_bytes: u64,
    /// Maximum total size of one user's uploads.
    pub user_quota_bytes: u64,
    /// Maximum total size of all files, including those from other sites.
    pub site_quota_bytes: u64,
    /// Whether guests may upload.
    pub guest_uploads: bool,
}

impl FilesConfig {
    /// The default configuration for a site at `base_url`.
    pub fn new(base_url: impl Into<Box<str>>) -> Self {
        Self {
            base_url: base_url.into(),
            max_file_bytes: 100 << 20,
            user_quota_bytes: 1 << 30,
            site_quota_bytes: 4 << 30,
            guest_uploads: false,
        }
    }

    /// The limits for a user's upload.
    pub fn user_quota(&self) -> Quota {
        Quota { owner_bytes: self.user_quota_bytes, site_bytes: self.site_quota_bytes }
    }

    /// The limits for a file from `peer`. By default, one peer may use three quarters of the site's quota.
    pub fn peer_quota(&self, peer: &PeerConfig) -> Quota {
        let owner_bytes = peer.files.quota_bytes.unwrap_or(self.site_quota_bytes / 4 * 3);
        Quota { owner_bytes, site_bytes: self.site_quota_bytes }
    }

    /// The size up to which a file is fetched from `peer` without a request from a user. `quick_file_bytes` is
    /// that of the peer's [`Bearer`](crate::Bearer), once it has been measured.
    pub fn auto_fetch_bytes(&self, peer: &PeerConfig, quick_file_bytes: Option<u64>) -> u64 {
        // Each fixed default occupies a typical link of its profile for about 20 minutes.
        let default = match peer.profile() {
            _ if peer.auto.is_some() => quick_file_bytes.unwrap_or(self.max_file_bytes),
            LinkProfile::Normal => self.max_file_bytes,
            LinkProfile::Slow => 1 << 20,
            LinkProfile::Hf => 32 << 10,
        };
        peer.files.auto_fetch_bytes.unwrap_or(default).min(self.max_file_bytes)
    }
}

/// `FederationPeer.spec.files`. The methods of [`FilesConfig`] supply the defaults, which depend on the site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PeerFiles {
    /// See [`FilesConfig::peer_quota`].
    pub quota_bytes: Option<u64>,
    /// See [`FilesConfig::auto_fetch_bytes`].
    pub auto_fetch_bytes: Option<u64>,
}

impl PeerFiles {
    /// Whether the manifest sets neither limit.
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}
