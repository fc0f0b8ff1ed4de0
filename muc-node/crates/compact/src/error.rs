//! The reasons why a stanza cannot be sent, and why a connection must be closed.

use warren_xmpp::error::stream_condition_name;
use warren_xmpp::{ParseError, StreamCondition, StreamFault};

use crate::control::Control;

/// A stanza cannot be sent. The codec is unchanged and the connection stays usable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The stanza exceeds the limit in the peer's hello, or [`crate::MAX_XML_BYTES`].
    #[error("the stanza has {bytes} bytes, but the peer accepts at most {limit}; raise maxStanzaBytes on the peer")]
    TooLarge {
        /// The size of the stanza as XML.
        bytes: usize,
        /// The limit that applies.
        limit: usize,
    },
    /// The peer would close the connection because of the stanza's `from` or `to`.
    #[error("the stanza is not addressed from this service's domain to the peer's domain")]
    Address,
    /// The input is not one well-formed stanza.
    #[error(transparent)]
    Malformed(#[from] ParseError),
    /// [`crate::Codec::encode_hello`] has not been called.
    #[error("a stanza must not precede the hello frame")]
    NoHello,
}

/// A fatal error in the received bytes. The texts contain no input from the peer.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes violate the format.
    #[error("malformed frame: {0}; check that the other end is a Warren site")]
    Malformed(&'static str),
    /// A frame declares a length above the limit.
    #[error("a frame of {bytes} bytes exceeds the limit of {limit} bytes")]
    FrameTooLarge {
        /// The declared length.
        bytes: u64,
        /// The limit that applies.
        limit: usize,
    },
    /// A stanza, a template or a table entry expands beyond its limit.
    #[error("a frame expands beyond the limit of {limit} bytes")]
    Expansion {
        /// The limit that applies.
        limit: usize,
    },
    /// The hello names a version other than [`crate::VERSION`].
    #[error("version {0} of the compact link is not supported; upgrade the older site")]
    Version(u32),
    /// The hello is addressed to another domain.
    #[error("only {0} is served here; check the peer's domain and endpoints")]
    HostUnknown(Box<str>),
    /// The hello or a stanza comes from a domain other than the peer's.
    #[error("the sender's domain is not the peer of this connection")]
    InvalidFrom,
    /// A stanza lacks an address, or is addressed to another domain.
    #[error("a stanza needs a sender and a recipient on this service")]
    ImproperAddressing,
    /// A stanza arrived before [`crate::Codec::set_authenticated`].
    #[error("received a stanza before authentication")]
    NotAuthorized,
    /// A frame expands to XML that would end an ordinary stream.
    #[error("a frame expands to invalid XML: {}", .0.text)]
    Xml(#[from] StreamFault),
}

impl DecodeError {
    /// The stream error condition that an ordinary stream would use (RFC 6120 section 4.9.3).
    pub fn condition(&self) -> StreamCondition {
        match self {
            Self::Malformed(_) => StreamCondition::BadFormat,
            Self::FrameTooLarge { .. } | Self::Expansion { .. } => StreamCondition::PolicyViolation,
            Self::Version(_) => StreamCondition::UnsupportedVersion,
            Self::HostUnknown(_) => StreamCondition::HostUnknown,
            Self::InvalidFrom => StreamCondition::InvalidFrom,
            Self::ImproperAddressing => StreamCondition::ImproperAddressing,
            Self::NotAuthorized => StreamCondition::NotAuthorized,
            Self::Xml(fault) => fault.condition.clone(),
        }
    }

    /// The frame that reports this error to the peer.
    pub fn to_close(&self) -> Control {
        Control::Close { condition: stream_condition_name(&self.condition()), text: self.to_string() }
    }
}

impl From<DecodeError> for StreamFault {
    fn from(error: DecodeError) -> Self {
        Self::new(error.condition(), error.to_string())
    }
}
