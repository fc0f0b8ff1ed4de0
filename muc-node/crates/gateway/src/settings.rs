//! The parts of a service's configuration that apply to client streams.

use std::time::Duration;

use warren_model::gcra::Rate;
use warren_model::{ClientLimits, ClientsConfig, FilesConfig, ServiceLimits};
use warren_xmpp::{HardLimits, Limits};

/// The maximum size of an element before authentication. RFC 6120 section 13.12 allows no lower limit.
const MAX_UNAUTHENTICATED_ELEMENT_BYTES: usize = 10_000;
/// A client may send this much of its input rate at once, for example to upload an avatar.
const INPUT_BURST: Duration = Duration::from_secs(16);

/// The settings of all client streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The domain of the users' accounts.
    pub domain: Box<str>,
    /// The domain of the rooms.
    pub service: Box<str>,
    /// The limits on connections, sessions and queues.
    pub limits: ClientLimits,
    /// The maximum size of a stanza from an authenticated client.
    pub max_stanza_bytes: usize,
    /// The maximum nesting depth of such a stanza.
    pub max_stanza_depth: usize,
    /// The time allowed for authentication, and again for resource binding.
    pub login_timeout: Duration,
    /// How long a session waits for its client to resume it. Zero disables resumption.
    pub resume_timeout: Duration,
    /// The limits on uploads, unless they are off.
    pub files: Option<FilesConfig>,
}

impl Settings {
    /// The settings for the room service at the domain `service`, without uploads.
    pub fn new(service: &str, limits: &ServiceLimits, clients: &ClientsConfig) -> Self {
        Self {
            domain: clients.domain.clone(),
            service: service.into(),
            limits: clients.limits,
            max_stanza_bytes: limits.max_stanza_bytes as usize,
            max_stanza_depth: limits.max_stanza_depth as usize,
            login_timeout: clients.login_timeout,
            resume_timeout: clients.resume_timeout,
            files: None,
        }
    }

    /// The stanza size that ends the stream. A smaller stanza above `max_stanza_bytes` gets an error reply.
    pub fn fatal_stanza_bytes(&self) -> usize {
        self.max_stanza_bytes.saturating_mul(2)
    }

    pub(crate) fn decoder_limits(&self) -> Limits {
        Limits {
            stanza_bytes: self.max_stanza_bytes,
            depth: self.max_stanza_depth,
            hard: hard_limits(self.fatal_stanza_bytes()),
            ..Limits::default()
        }
    }

    pub(crate) fn unauthenticated_limits() -> Limits {
        let stanza_bytes = MAX_UNAUTHENTICATED_ELEMENT_BYTES;
        Limits { stanza_bytes, depth: 8, hard: hard_limits(stanza_bytes), ..Limits::default() }
    }

    pub(crate) fn input_rate(&self) -> Rate {
        Rate::per_second(self.limits.input_bytes_per_second.into()).with_burst(INPUT_BURST)
    }
}

/// A client's stream carries only one user, so it needs none of the margins of a stream between servers.
fn hard_limits(stanza_bytes: usize) -> HardLimits {
    let buffered = stanza_bytes.min(32 << 10);
    HardLimits { stanza_bytes, depth: 1024, token_bytes: buffered, name_bytes: buffered, ..HardLimits::DEFAULT }
}
