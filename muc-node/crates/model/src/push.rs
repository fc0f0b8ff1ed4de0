//! A notification on its way to one device.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::notification::Notification;

/// The address of a device at a push service. It is a secret, so `Debug` omits it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// A Web Push subscription.
    Browser {
        /// The URL of the push resource (RFC 8030).
        endpoint: String,
        /// The browser's public key, as an uncompressed P-256 point (RFC 8291).
        p256dh: Vec<u8>,
        /// The authentication secret (RFC 8291).
        auth: Vec<u8>,
    },
    /// A subscription at the site's ntfy server.
    Ntfy {
        /// The user's random topic.
        topic: String,
    },
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Browser { .. } => "Browser",
            Self::Ntfy { .. } => "Ntfy",
        })
    }
}

/// A notification that has passed the user's choices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Push {
    /// The name of the recipient's account.
    pub account: String,
    /// The recipient's device.
    pub target: Target,
    /// The content.
    pub notification: Arc<Notification>,
}
