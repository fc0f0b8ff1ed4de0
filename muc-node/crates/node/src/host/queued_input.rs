//! An input that the host retains while its room loads, and then until its write is durable.

use std::sync::Arc;
use std::time::Duration;

use warren_model::Routed;
use warren_room::NewRoom;
use warren_room::command::RoomCommand;
use warren_xmpp::{Kind, MessageType, PresenceType, Stanza, ns};

/// The payload of a queued input.
#[derive(Clone, Debug)]
pub(super) enum InputKind {
    Stanza(Arc<Stanza>),
    /// Stands in for a retransmission of a forwarded stanza, which only needs an acknowledgement. The acknowledgement is
    /// sent after the room's earlier writes are durable.
    Duplicate,
    /// The configuration from the room's FederatedRoom object.
    Declare(NewRoom),
    /// The room's FederatedRoom object was removed.
    Withdraw {
        /// Whether to destroy the room as well.
        destroy: bool,
    },
    /// The handover of the room's shard was cancelled. See [`warren_room::Input::Fence`].
    Fence,
    /// The node is shutting down. As uncommitted input, it keeps the link open until the room's response has left.
    Stopping,
    /// An administrator's command.
    Command {
        /// Identifies the command in its result.
        id: u64,
        command: Box<RoomCommand>,
    },
}

/// An input with its routing and retry state.
#[derive(Clone, Debug)]
pub(super) struct QueuedInput {
    pub kind: InputKind,
    /// Set if another node forwarded the stanza and awaits an acknowledgement. Holds that node and the sequence number
    /// that it gave the stanza.
    pub routed: Option<Routed>,
    /// The arrival time, on the monotonic clock.
    pub arrived: Duration,
    /// How often the write for this input has failed. When a write fails, the room's later writes fail automatically,
    /// and those failures are not counted.
    pub attempts: u32,
}

impl QueuedInput {
    pub(super) fn new(kind: InputKind, arrived: Duration) -> Self {
        Self { kind, routed: None, arrived, attempts: 0 }
    }

    pub(super) fn routed(kind: InputKind, routed: Option<Routed>, arrived: Duration) -> Self {
        Self { routed, ..Self::new(kind, arrived) }
    }

    /// Approximate memory use in bytes.
    pub(super) fn weight(&self) -> usize {
        match &self.kind {
            InputKind::Stanza(stanza) => stanza.memory_size(),
            InputKind::Declare(_) | InputKind::Command { .. } => 1024,
            InputKind::Withdraw { .. } | InputKind::Duplicate | InputKind::Fence | InputKind::Stopping => 128,
        }
    }

    pub(super) fn stanza(&self) -> Option<&Stanza> {
        if let InputKind::Stanza(stanza) = &self.kind { Some(stanza) } else { None }
    }

    /// Whether this is a message that the room logs unless it refuses it.
    pub(super) fn is_chat_message(&self) -> bool {
        self.stanza().is_some_and(|stanza| {
            stanza.head.type_ == MessageType::Groupchat
                && (stanza.content.has("body", ns::CLIENT) || stanza.content.has("subject", ns::CLIENT))
        })
    }

    pub(super) fn is_stanza(&self) -> bool {
        matches!(self.kind, InputKind::Stanza(_))
    }

    /// Whether the sender expects a response, and so can be sent a timeout error.
    pub(super) fn is_request(&self) -> bool {
        let InputKind::Stanza(stanza) = &self.kind else { return matches!(self.kind, InputKind::Command { .. }) };
        let type_ = &stanza.head.type_;
        match stanza.head.kind() {
            Kind::Iq => type_.is_iq_request(),
            Kind::Message => !type_.is_error(),
            Kind::Presence => *type_ == PresenceType::Available,
        }
    }

    /// Whether this is an unavailable presence. Clients do not resend those, so losing one keeps the user listed as an
    /// occupant.
    pub(super) fn is_leave(&self) -> bool {
        matches!(&self.kind, InputKind::Stanza(stanza)
            if stanza.head.type_ == PresenceType::Unavailable)
    }

    /// The number of failed writes after which this input is rejected.
    pub(super) fn max_attempts(&self) -> u32 {
        match self.kind {
            // These inputs get more attempts, because their senders do not repeat them. The number is still bounded,
            // because retries block the room.
            InputKind::Withdraw { .. } | InputKind::Fence => 10,
            InputKind::Stanza(_) if self.is_leave() => 10,
            InputKind::Stanza(_)
            | InputKind::Declare(_)
            | InputKind::Duplicate
            | InputKind::Command { .. }
            | InputKind::Stopping => 2,
        }
    }
}
