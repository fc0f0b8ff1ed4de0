//! The push services through which a site notifies its direct users.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Redacted;

/// `MucService.spec.clients.notifications`. With the default, a node contacts no push service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NotificationsConfig {
    /// Browsers may subscribe to Web Push.
    pub web_push: bool,
    /// The origins of the Web Push services that are allowed in addition to those of the browser vendors.
    pub push_origins: BTreeSet<String>,
    /// The `mailto:` or `https:` URL at which a Web Push service can reach the site's operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// The CA certificates (PEM) that verify `ntfy` and `push_origins`. `None` means the system's CAs.
    pub ca: Option<String>,
    /// The ntfy server, if users may subscribe to one.
    pub ntfy: Option<NtfyConfig>,
}

impl NotificationsConfig {
    /// Whether the site uses any push service.
    pub fn is_enabled(&self) -> bool {
        self.web_push || self.ntfy.is_some()
    }

    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// An ntfy server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NtfyConfig {
    /// The origin to which the nodes post.
    pub url: String,
    /// The origin at which users subscribe.
    pub public_url: String,
    /// The access token for posting.
    pub token: Option<String>,
    /// Posts contain the message's text.
    pub include_text: bool,
}

/// Redacts the token.
impl fmt::Debug for NtfyConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NtfyConfig")
            .field("url", &self.url)
            .field("public_url", &self.public_url)
            .field("token", &self.token.as_ref().map(|_| Redacted))
            .field("include_text", &self.include_text)
            .finish()
    }
}
