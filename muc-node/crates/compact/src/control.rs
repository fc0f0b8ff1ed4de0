//! The frames that manage a connection. The codec transports them, and its caller acts on them.

use std::fmt;
use std::time::Duration;

use crate::flow::{Measurement, Rate};
use crate::frame::{Close, Frame, Link};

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

/// A site's view of the link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LinkState {
    /// The direction from the sender to the receiver.
    pub measurement: Option<Measurement>,
    /// The budget that the sender's FederationPeer sets.
    pub budget: Option<Budget>,
}

/// A daily budget, in IP bytes of both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// The whole budget.
    pub bytes: u64,
    /// The bytes that remain today.
    pub remaining_bytes: u64,
}

impl From<LinkState> for Link {
    fn from(LinkState { measurement, budget }: LinkState) -> Self {
        Self {
            round_trip_millis: measurement.map_or(0, |it| it.round_trip.as_millis().try_into().unwrap_or(u32::MAX)),
            bytes_per_second: measurement.map_or(0, |it| it.rate.bytes_per_second),
            is_lower_bound: measurement.is_some_and(|it| it.rate.is_lower_bound),
            budget_bytes: budget.map_or(0, |it| it.bytes),
            remaining_bytes: budget.map_or(0, |it| it.remaining_bytes),
        }
    }
}

impl From<Link> for LinkState {
    fn from(link: Link) -> Self {
        let rate = Rate { bytes_per_second: link.bytes_per_second, is_lower_bound: link.is_lower_bound };
        let measurement = Measurement { round_trip: Duration::from_millis(link.round_trip_millis.into()), rate };
        let budget = Budget { bytes: link.budget_bytes, remaining_bytes: link.remaining_bytes };
        Self {
            measurement: (link.bytes_per_second > 0).then_some(measurement),
            budget: (link.budget_bytes > 0).then_some(budget),
        }
    }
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
    /// The sender's measurements and budget, after authentication.
    Link(LinkState),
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
            Self::Link(state) => Frame::Link(state.into()),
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
            Self::Link(state) => state.fmt(f),
            Self::Authenticated => f.write_str("Authenticated"),
            Self::Close { condition, text } => {
                f.debug_struct("Close").field("condition", condition).field("text", text).finish()
            }
        }
    }
}
