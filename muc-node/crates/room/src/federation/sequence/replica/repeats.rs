//! Recognises a local user's repeat of a message that is not in the log yet, because it waits for the primary room.
//! [`crate::feature::repeats`] handles the repeats of logged messages.

use super::{PendingMessage, ReplicaQueue, persistence};
use crate::feature::repeats;
use crate::federation::FederationState;
use crate::ids::MessageDigest;
use crate::room::Room;
use crate::state::Outbox;

impl FederationState {
    /// Whether a message with this digest is pending.
    pub(crate) fn awaits_primary(&self, digest: MessageDigest) -> bool {
        self.replica.pending.iter().any(|message| message.digest == Some(digest))
    }
}

impl ReplicaQueue {
    /// If `repeat` equals a pending message, makes its session the sender of that message and returns true. That
    /// session then receives the error if the primary refuses the message.
    pub(super) fn merge_repeat(&mut self, repeat: &PendingMessage, outbox: &mut Outbox) -> bool {
        let Some(original) = self.pending.iter_mut().find(|original| repeat.repeats(original)) else { return false };
        if original.user != repeat.user {
            original.user = repeat.user.clone();
            original.stanza.head.from = Some(repeat.user.clone());
            persistence::update_pending_row(outbox, original);
        }
        true
    }

    /// If `repeat` equals a message that timed out, replaces that message and takes over its ids. The primary may have
    /// received the original, and then drops the repeat as a duplicate.
    pub(super) fn retry_timed_out(&mut self, repeat: &mut PendingMessage, outbox: &mut Outbox) {
        let Some(original) = self.take_timed_out(|original| repeat.repeats(original)) else { return };
        persistence::clear_pending_row(outbox, original.row);
        repeat.id = original.id;
        repeat.stanza.head.id = original.stanza.head.id;
        persistence::update_pending_row(outbox, repeat);
    }
}

impl PendingMessage {
    fn repeats(&self, other: &Self) -> bool {
        self.digest.is_some() && self.digest == other.digest
    }
}

/// Removes the repeats that were queued while a newly loaded room was still reading their originals from the store.
/// None of them has been sent to the primary.
pub(super) fn drop_queued(room: &mut Room) {
    for mut message in std::mem::take(&mut room.federation.replica.pending) {
        let stanza = (&message.stanza.head, &message.stanza.content);
        let is_logged = message
            .digest
            .is_some_and(|digest| repeats::answer_if_logged(room, digest, stanza, &message.user, message.kind));
        if is_logged || room.federation.replica.merge_repeat(&message, &mut room.outbox) {
            persistence::clear_pending_row(&mut room.outbox, message.row);
        } else {
            room.federation.replica.retry_timed_out(&mut message, &mut room.outbox);
            room.federation.replica.pending.push_back(message);
        }
    }
}
