//! What the room has deleted on purpose. A comparison neither fetches those messages nor counts them as missing.
//!
//! Each kind of deletion is one point in time, so the space is bounded. A message from before that point that was really
//! lost counts as deleted too, because the room cannot tell whether its users have seen it.

use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::Archived;
use warren_model::UnixMs;

use super::{Pull, Repair, Repairs};
use crate::federation::admission::Bounds;
use crate::room::Room;

impl Repairs {
    /// The time from which retention has deleted no message, as of the latest scan of the log.
    pub(super) fn untrimmed_since(&self) -> UnixMs {
        after(self.trimmed.newest.written)
    }
}

/// The first time after `last`. The time 0 stands for no deletion.
fn after(last: UnixMs) -> UnixMs {
    if last == UnixMs(0) { last } else { last.plus(Duration::from_millis(1)) }
}

impl Repair<'_> {
    /// Called when the room is created at the address of a destroyed one.
    pub(crate) fn record_predecessor(&mut self, destroyed_at: UnixMs) {
        self.room.federation.lineage.record_predecessor(destroyed_at, &self.room.info, &mut self.room.outbox);
    }

    /// The time of the oldest message that retention has kept, or would keep. It needs the index.
    fn retained_since(&self) -> UnixMs {
        let trimmed = self.room.peer_features.repairs.trimmed.newest.written;
        self.archive_cutoff().unwrap_or_default().max(after(trimmed.max(self.archive_index().expired_through())))
    }

    /// An administrator who trusts a source for a recovery also asks for the messages of a destroyed room.
    fn created_at(&self, source: &BareJid, pull: &Pull) -> UnixMs {
        let shares = self.room.info.shares();
        let lineage = &self.room.federation.lineage;
        if pull.is_called() && self.is_trusted_source(source) {
            UnixMs(0)
        } else if shares.is_invited_copy() && shares.source() == Some(source) {
            // Such a copy is also deleted when its last member leaves. A margin for clocks would cost it new messages.
            lineage.destroyed_at.unwrap_or_default()
        } else {
            lineage.first_own_stamp()
        }
    }

    /// The time of the oldest message that the room would take from `source`.
    pub(super) fn wanted_since(&self, source: &BareJid, pull: &Pull) -> UnixMs {
        self.retained_since().max(self.created_at(source, pull))
    }

    /// Whether the room has deleted `entry`, or would have.
    pub(super) fn has_deleted(&self, source: &BareJid, pull: &Pull, entry: &Archived) -> bool {
        entry.time < self.wanted_since(source, pull) || self.was_trimmed(entry)
    }

    fn was_trimmed(&self, entry: &Archived) -> bool {
        let Room { info, log, federation, .. } = &*self.room;
        // An id that this room has issued encodes its position. Unlike a time, that holds after a jump of the clock.
        let position =
            if entry.by == *info.jid() { federation.lineage.acked_position(info, log, &entry.id) } else { None };
        let position = position.or_else(|| Some(federation.seen.find(&entry.id, Some(&entry.by))?.1.seq));
        position.is_some_and(|seq| seq < self.room.peer_features.repairs.trimmed.low)
    }

    pub(super) fn bounds_for(&self, source: &BareJid, pull: &Pull, entry: &Archived) -> Bounds {
        Bounds {
            is_trusted: self.is_trusted_source(source) || entry.time < pull.trusted_before(self.now.wall),
            is_intact: !pull.is_called() && self.is_intact_at(source, entry.time),
            retained_since: self.retained_since(),
            was_trimmed: self.was_trimmed(entry),
            created_at: self.created_at(source, pull),
        }
    }
}
