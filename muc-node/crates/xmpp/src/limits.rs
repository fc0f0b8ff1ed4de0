//! Size and complexity limits for XML streams.
//!
//! A stanza that exceeds a **soft** limit is skipped without being built, and is reported as refused. The stream
//! continues, because many users share it and no single user may be able to end it. A **hard** limit protects this
//! process, and exceeding it ends the stream.
//!
//! On a component connection, the hard limits must be higher than the server's limits for its users. Prosody forwards
//! stanzas of up to 256 KiB from clients and 512 KiB from other servers, with any nesting depth.

use crate::error::{Condition, ErrorType};

/// The limits of one stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Soft limit on the nesting depth below the stanza element. It is capped at [`Limits::MAX_DEPTH`].
    pub depth: usize,
    /// Soft limit on the attributes of one element, including namespace declarations.
    pub attributes: usize,
    /// Soft limit on the namespace declarations in scope at once. They are searched linearly for each name.
    pub declarations: usize,
    /// Soft limit on the number of descendant elements of a stanza.
    pub elements: usize,
    /// Soft limit on the size of a stanza. It applies to the received bytes, and also to Warren's re-serialised form.
    /// That form can be much larger, because it replaces each prefix with the full namespace.
    pub stanza_bytes: usize,
    /// Soft limit on the length of an element or attribute name.
    pub name_bytes: usize,
    /// Soft limit on the length of an attribute value or namespace, after references are resolved. The default equals
    /// the limit of the `rxml` parser. Relaying a longer value would end the stream of any recipient that uses that
    /// parser.
    pub value_bytes: usize,
    /// The limits that end the stream.
    pub hard: HardLimits,
}

/// The limits that end the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HardLimits {
    /// Maximum number of bytes up to the end of the stream header.
    pub header_bytes: usize,
    /// Maximum size of a stanza that has exceeded a soft limit and is being skipped.
    pub stanza_bytes: usize,
    /// Maximum nesting depth, including the stream element. Prosody forwards stanzas of at most 512 KiB, and no stanza
    /// of that size can reach the default depth.
    pub depth: usize,
    /// Maximum size of one name or attribute, which is buffered until it is complete.
    pub token_bytes: usize,
    /// Maximum total size of the names of all open elements.
    pub name_bytes: usize,
}

impl Limits {
    /// The upper bound on nesting depth, regardless of configuration. Deeper stanzas crash ejabberd. The bound also
    /// limits stack use here, because a parsed element tree is dropped recursively.
    pub const MAX_DEPTH: usize = 256;

    /// The maximum size of a stanza that the service sends. At 512 KiB, Prosody closes the component connection, which
    /// affects all users.
    pub const MAX_OUTGOING_BYTES: usize = 500 * 1024;

    /// The limits for outgoing and stored content.
    ///
    /// They exceed the default limits for input, because the service adds elements such as `forwarded`, `delay` and
    /// `stanza-id`. 512 KiB is the size at which Prosody closes a component connection.
    pub const fn outgoing() -> Self {
        Self {
            depth: Self::MAX_DEPTH,
            // In Warren's serialisation, each prefixed attribute may need its own namespace declaration, which counts
            // as an attribute too.
            attributes: 256,
            declarations: 16 * 1024,
            elements: 20_000,
            stanza_bytes: 512 * 1024,
            // Warren's prefix for an attribute, such as `n12`, may be longer than the received one.
            name_bytes: 1024 + 3,
            value_bytes: 8192,
            hard: HardLimits::DEFAULT,
        }
    }

    pub(crate) fn depth(&self) -> usize {
        self.depth.min(Self::MAX_DEPTH)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            depth: 64,
            attributes: 64,
            declarations: 256,
            elements: 10_000,
            stanza_bytes: 256 * 1024,
            name_bytes: 1024,
            value_bytes: 8192,
            hard: HardLimits::DEFAULT,
        }
    }
}

impl HardLimits {
    /// The defaults.
    pub const DEFAULT: Self = Self {
        header_bytes: 8 * 1024,
        stanza_bytes: 16 * 1024 * 1024,
        depth: 100_000,
        token_bytes: 1024 * 1024,
        name_bytes: 1024 * 1024,
    };
}

impl Default for HardLimits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The reason for refusing a stanza.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// Exceeds [`Limits::depth`].
    #[error("the stanza is nested too deeply")]
    TooDeep,
    /// Exceeds [`Limits::attributes`].
    #[error("an element has too many attributes")]
    TooManyAttributes,
    /// Exceeds [`Limits::declarations`].
    #[error("too many namespace declarations")]
    TooManyDeclarations,
    /// Exceeds [`Limits::elements`].
    #[error("too many elements")]
    TooManyElements,
    /// Exceeds [`Limits::stanza_bytes`].
    #[error("the stanza is too big")]
    TooBig,
    /// Exceeds [`Limits::name_bytes`].
    #[error("an element or attribute name is too long")]
    NameTooLong,
    /// Exceeds [`Limits::value_bytes`].
    #[error("an attribute value is too long")]
    ValueTooLong,
    /// An element is in the namespace of the `xml` prefix. It cannot be relayed, because that namespace must not be
    /// declared as a default namespace (Namespaces in XML 1.0 section 3).
    #[error("an element is in a reserved namespace")]
    ReservedNamespace,
    /// `from` or `to` is not a valid JID (RFC 7622).
    #[error("an address is malformed")]
    BadAddress,
}

impl Refusal {
    /// The name of the limit or rule, for metrics and configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::TooDeep => "maxStanzaDepth",
            Self::TooManyAttributes => "attributes",
            Self::TooManyDeclarations => "declarations",
            Self::TooManyElements => "elements",
            Self::TooBig => "maxStanzaBytes",
            Self::NameTooLong => "name_bytes",
            Self::ValueTooLong => "value_bytes",
            Self::ReservedNamespace => "namespace",
            Self::BadAddress => "address",
        }
    }

    /// The type and condition of the error reply to the sender (RFC 6120 section 8.3.3).
    pub fn condition(self) -> (ErrorType, Condition) {
        match self {
            Self::BadAddress => (ErrorType::Modify, Condition::JidMalformed),
            _ => (ErrorType::Modify, Condition::PolicyViolation),
        }
    }
}
