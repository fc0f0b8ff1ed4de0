//! The ownership epochs of a room's log. They show whether the store has lost an entry that a peer names.

use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_model::{Epoch, Seq, UnixMs};

use crate::state::{Outbox, RoomInfo, RoomLog};

/// Where the audit begins. Before that, the room has not stored its refusals, nor every time in which it was not shared.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct AuditStart {
    pub after: Seq,
    pub time: UnixMs,
}

/// The meaning of a sequence id that this room has issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Located {
    /// The holder of the id has processed the entries up to this position.
    At(Seq),
    /// A restore or a database failover has cut the log after this position or an earlier one, and the entry was lost.
    LostAfter(Seq),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Lineage {
    /// The ownership epochs, oldest first, each with the last position that was logged before it. None is forgotten,
    /// because a peer can return with an id from any. Only a restart or a move of the room adds one, of about 10 bytes.
    epochs: Vec<(Epoch, Seq)>,
    /// The position of the latest cut that the room has announced.
    announced_cut: Option<Seq>,
    #[serde(default)]
    pub audit_start: AuditStart,
    #[serde(skip)]
    has_changed: bool,
}

impl Record for Lineage {
    const KIND: &str = "lineage";
}

impl Lineage {
    /// Records that the log has entries of the present epoch. A room that was never shared needs no record.
    pub(super) fn on_append(&mut self, is_shared: bool, info: &RoomInfo, log: &RoomLog, outbox: &mut Outbox) {
        if self.epochs.last().map_or(is_shared, |(epoch, _)| *epoch != info.epoch()) {
            self.epochs.push((info.epoch(), log.loaded_head()));
            self.has_changed = true;
        }
        if std::mem::take(&mut self.has_changed) {
            self.save(info.jid(), outbox);
        }
    }

    /// The position after which the epoch of each entry is known.
    pub(super) fn start(&self) -> Option<Seq> {
        self.epochs.first().map(|(_, before)| *before)
    }

    pub(super) fn epoch_at(&self, seq: Seq) -> Option<Epoch> {
        self.epochs.iter().rfind(|(_, before)| *before < seq).map(|(epoch, _)| *epoch)
    }

    /// Decodes a sequence id. Returns `None` if it belongs to another room, or to a destroyed room of the same address.
    /// `acked` is the stored position up to which the holder of the id has acknowledged the log.
    pub(super) fn locate(&self, info: &RoomInfo, log: &RoomLog, id: &str, acked: Seq) -> Option<Located> {
        let (epoch, seq) = info.keys().decode(id.trim_end_matches('-'))?;
        let end_of_epoch = match self.epochs.iter().find(|(later, _)| *later > epoch) {
            Some((_, before)) => *before,
            None if epoch == info.epoch() => log.head(),
            None => log.loaded_head(),
        };
        // New entries reuse the positions of lost ones, in an epoch that may be higher or lower. The id of an epoch in
        // which this log has no entry is intact only if it names the head of that time.
        let has_no_entries = epoch != info.epoch()
            && self.epochs.first().is_some_and(|(first, _)| *first < epoch)
            && self.epochs.iter().all(|(written, _)| *written != epoch);
        let is_replaced = has_no_entries && acked < seq && seq < end_of_epoch && !id.ends_with('-');
        Some(if seq > end_of_epoch || is_replaced || epoch > info.epoch() && seq > acked {
            Located::LostAfter(end_of_epoch)
        } else if id.ends_with('-') {
            // The id is that of the first of two stanzas for one entry, such as a nickname change.
            Located::At(Seq(seq.0.saturating_sub(1)))
        } else {
            Located::At(seq)
        })
    }

    /// The lowest position after which the log may have been cut, if it is intact up to the position `intact`. A cut is
    /// followed by a new epoch.
    pub(super) fn earliest_cut(&self, intact: Seq) -> Option<Seq> {
        self.epochs.iter().map(|(_, before)| *before).find(|before| *before >= intact)
    }

    /// The position that the id `h` acknowledges, unless the id is foreign or its entry was lost.
    pub(super) fn acked_position(&self, info: &RoomInfo, log: &RoomLog, h: &str) -> Option<Seq> {
        match self.locate(info, log, h, Seq(0))? {
            Located::At(seq) => Some(seq),
            Located::LostAfter(_) => None,
        }
    }

    /// Returns true only once for each cut, although every peer reveals it.
    pub(super) fn is_new_cut(&mut self, after: Seq) -> bool {
        let is_new = self.announced_cut.replace(after) != Some(after);
        self.has_changed |= is_new;
        is_new
    }
}
