//! What the room has deleted on purpose. A comparison neither fetches those messages nor counts them as missing.
//!
//! Retention is one point in time, so the space is bounded. A message from before that point that was really lost counts
//! as deleted too, because the room cannot tell whether its users have seen it.

use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{Archived, Point, key_of};
use warren_model::UnixMs;

use super::{Pull, Repair, Repairs};
use crate::federation::admission::Bounds;
use crate::federation::predecessor::Predecessor;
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
    /// The time of the oldest message that retention has kept, or would keep. It needs the index.
    fn retained_since(&self) -> UnixMs {
        let trimmed = self.room.peer_features.repairs.trimmed.newest.written;
        self.archive_cutoff().unwrap_or_default().max(after(trimmed.max(self.archive_index().expired_through())))
    }

    /// An administrator who trusts a source for a recovery also asks for the messages of a destroyed room.
    fn predecessor_for(&self, source: &BareJid, pull: &Pull) -> Option<&Predecessor> {
        if pull.is_called() && self.is_trusted_source(source) {
            None
        } else {
            self.room.federation.predecessor.as_ref()
        }
    }

    /// Whether the entry at `point` belongs to a destroyed room at this address.
    pub(super) fn was_destroyed(&self, source: &BareJid, pull: &Pull, (time, key): Point) -> bool {
        self.predecessor_for(source, pull).is_some_and(|it| time < it.horizon || it.had(key))
    }

    /// The time of the oldest message that the room would take from `source`.
    pub(super) fn wanted_since(&self, source: &BareJid, pull: &Pull) -> UnixMs {
        self.retained_since().max(self.predecessor_for(source, pull).map_or_default(|it| it.horizon))
    }

    /// Whether the room has deleted `entry`, or would have.
    pub(super) fn has_deleted(&self, source: &BareJid, pull: &Pull, entry: &Archived) -> bool {
        let bounds = self.bounds_for(source, pull, entry);
        entry.time < bounds.retained_since || bounds.was_trimmed || bounds.was_destroyed
    }

    fn was_trimmed(&self, entry: &Archived) -> bool {
        let Room { info, log, federation, .. } = &*self.room;
        // An id that this room has issued encodes its position. Unlike a time, that holds after a jump of the clock.
        let position =
            if entry.by == *info.jid() { federation.lineage.acked_position(info, log, &entry.id) } else { None };
        let position = position.or_else(|| Some(federation.seen.find(&entry.id, Some(&entry.by))?.1.seq));
        let low = self.room.peer_features.repairs.trimmed.low;
        // A log without holes has lost a recovered entry only to retention.
        position.is_some_and(|seq| seq < low)
            || federation.recovered.contains(key_of(&entry.id, &entry.by)) && self.archive_index().holes(low) == 0
    }

    pub(super) fn bounds_for(&self, source: &BareJid, pull: &Pull, entry: &Archived) -> Bounds {
        Bounds {
            is_trusted: self.is_trusted_source(source) || entry.time < pull.trusted_before(self.now.wall),
            is_intact: !pull.is_called() && self.is_intact_at(source, entry.time),
            retained_since: self.retained_since(),
            was_trimmed: self.was_trimmed(entry),
            was_destroyed: self.was_destroyed(source, pull, (entry.time, key_of(&entry.id, &entry.by))),
        }
    }
}
