//! The frames that manage a connection. The codec transports them, and its caller acts on them.

use std::fmt;

use crate::frame::{Close, Frame};

/// The first frame that the peer sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    /// The domain that the peer claims. It is valid and normalised, but not authenticated.
    pub from: String,
    /// This service's domain.
    pub to: String,
    /// The size of the largest stanza that the peer accepts, as XML.
    pub max_stanza_bytes: usize,
    /// The fields that the codec does not interpret.
    pub options: HelloOptions,
}

/// The fields of a hello that the codec does not interpret. A default value takes no space in the frame.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HelloOptions {
    /// The number that the accepting side assigns to the connection. If two connections exist between the same sites,
    /// the one with the higher generation survives.
    pub generation: u32,
}

/// A frame that carries no stanza and does not affect the codec's tables.
#[derive(Clone, PartialEq, Eq)]
pub enum Control {
    /// Requests authentication by dialback (XEP-0220).
    Dialback {
        /// The dialback key.
        key: String,
    },
    /// Authenticates a paired site. The crate `warren-pairing` defines the content.
    Pair(Vec<u8>),
    /// Reconciles the statements of paired sites, after authentication. The same crate defines the content.
    Statements(Vec<u8>),
    /// The sender has authenticated the receiver's domain.
    Authenticated,
    /// The sender's last frame. In a received frame, both strings are untrusted.
    Close {
        /// The name of a stream error condition (RFC 6120 section 4.9.3), or empty for an orderly close.
        condition: String,
        /// A description for the peer's process log.
        text: String,
    },
}

impl Control {
    /// Appends the frame to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let frame = match self.clone() {
            Self::Dialback { key } => Frame::Dialback(key),
            Self::Pair(pair) => Frame::Pair(pair),
            Self::Statements(content) => Frame::Statements(content),
            Self::Authenticated => Frame::Authenticated(true),
            Self::Close { condition, text } => Frame::Close(Close { condition, text }),
        };
        frame.write(out);
    }
}

/// Omits the dialback key.
impl fmt::Debug for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dialback { .. } => f.debug_struct("Dialback").finish_non_exhaustive(),
            Self::Pair(_) => f.write_str("Pair"),
            Self::Statements(_) => f.write_str("Statements"),
            Self::Authenticated => f.write_str("Authenticated"),
            Self::Close { condition, text } => {
                f.debug_struct("Close").field("condition", condition).field("text", text).finish()
            }
        }
    }
}
