//! One input that is kept: parked until its room is loaded, then until its write is done.

use std::sync::Arc;
use std::time::Duration;

use warren_model::Routed;
use warren_room::Declared;
use warren_xmpp::{Kind, PresenceType, Stanza};

/// What came.
#[derive(Clone, Debug)]
pub(crate) enum InputKind {
    /// A stanza.
    Stanza(Arc<Stanza>),
    /// A routed stanza that came before: its source is answered when the first one is.
    Repeat,
    /// The room's declaration.
    Declare(Declared),
    /// The declaration is gone.
    Withdraw {
        /// The room ends with it.
        destroy: bool,
    },
}

/// An input with what the host remembers of it.
#[derive(Clone, Debug)]
pub(crate) struct QueuedInput {
    pub kind: InputKind,
    /// Who routed it, to be told when it is handled.
    pub routed: Option<Routed>,
    /// When it came, in monotonic time.
    pub arrived: Duration,
    /// How often its own write failed. A write that failed only because an earlier one had does not count.
    pub attempts: u32,
}

impl QueuedInput {
    pub(crate) fn new(kind: InputKind, arrived: Duration) -> Self {
        Self { kind, routed: None, arrived, attempts: 0 }
    }

    pub(crate) fn routed(kind: InputKind, routed: Option<Routed>, arrived: Duration) -> Self {
        Self { routed, ..Self::new(kind, arrived) }
    }

    /// Roughly how many bytes it takes.
    pub(crate) fn weight(&self) -> usize {
        match &self.kind {
            InputKind::Stanza(stanza) => stanza.weight(),
            InputKind::Declare(_) => 1024,
            InputKind::Withdraw { .. } | InputKind::Repeat => 128,
        }
    }

    pub(crate) fn stanza(&self) -> Option<&Stanza> {
        if let InputKind::Stanza(stanza) = &self.kind { Some(stanza) } else { None }
    }

    pub(crate) fn is_stanza(&self) -> bool {
        matches!(self.kind, InputKind::Stanza(_))
    }

    /// Whether somebody waits for an answer, so that giving up is an answer too.
    pub(crate) fn is_request(&self) -> bool {
        let InputKind::Stanza(stanza) = &self.kind else { return false };
        let type_ = &stanza.head.type_;
        match stanza.head.kind() {
            Kind::Iq => type_.is_iq_request(),
            Kind::Message => !type_.is_error(),
            Kind::Presence => *type_ == PresenceType::Available,
        }
    }

    /// Whether it says that somebody goes: nobody says so a second time, and without it a ghost stays.
    pub(crate) fn is_leave(&self) -> bool {
        matches!(&self.kind, InputKind::Stanza(stanza)
            if stanza.head.type_ == PresenceType::Unavailable)
    }

    /// How often its write may fail.
    pub(crate) fn max_attempts(&self) -> u32 {
        match self.kind {
            // Nobody would repeat these, so they are tried for longer; but not for ever, since the room waits.
            InputKind::Withdraw { .. } => 10,
            InputKind::Stanza(_) if self.is_leave() => 10,
            InputKind::Stanza(_) | InputKind::Declare(_) | InputKind::Repeat => 2,
        }
    }
}
