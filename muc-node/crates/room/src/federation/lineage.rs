//! What a room must remember about its own log in order to judge the position that a peer states: which entries the
//! peer's site may receive, and whether the store has lost the entry that the peer names.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Epoch, RecordRow, Seq, UnixMs};

use super::records::Record;
use crate::state::{Outbox, RoomInfo, RoomLog};

/// A restore is recognised until the room has been written in this many later epochs.
const MAX_EPOCHS: usize = 64;

/// The end of the log at the moment when a site was permitted to take part.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Admission {
    pub head: Seq,
    pub last_at: UnixMs,
}

/// The meaning of a sequence id that this room has issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Located {
    /// The holder of the id has processed the entries up to this position.
    At(Seq),
    /// A restore or a database failover has cut the log after this position, and the entry was lost with it.
    LostAfter(Seq),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Lineage {
    /// Keyed by the domain of each site that is permitted now.
    admissions: BTreeMap<Box<str>, Admission>,
    /// The recent ownership epochs, oldest first, each with the last position that was logged before it.
    epochs: Vec<(Epoch, Seq)>,
    /// The position of the latest cut that the room has announced.
    announced_cut: Option<Seq>,
    #[serde(skip)]
    has_changed: bool,
}

impl Record for Lineage {
    const KIND: &str = "lineage";
}

impl Lineage {
    pub(super) fn from_records(rows: &[RecordRow]) -> Self {
        Self::restore(rows).next().map(|(_, lineage)| lineage).unwrap_or_default()
    }

    /// Replaces the permitted sites. A site that was excluded in between starts afresh.
    pub(super) fn set_permitted(&mut self, sites: &BTreeSet<Box<str>>, log: &RoomLog) {
        if self.admissions.keys().eq(sites) {
            return;
        }
        let new = Admission { head: log.head(), last_at: log.last_at() };
        let admission = |site: &str| self.admissions.get(site).copied().unwrap_or(new);
        self.admissions = sites.iter().map(|site| (site.clone(), admission(site))).collect();
        self.has_changed = true;
    }

    pub(super) fn admission(&self, peer: &BareJid) -> Option<Admission> {
        self.admissions.get(peer.domain().as_str()).copied()
    }

    /// Stores the changes along with a new log entry. Until the log grows, a reload derives the same state, so a quiet
    /// room writes nothing.
    pub(super) fn on_append(&mut self, info: &RoomInfo, log: &RoomLog, outbox: &mut Outbox) {
        if !self.admissions.is_empty() && self.epochs.last().is_none_or(|(epoch, _)| *epoch != info.epoch()) {
            if self.epochs.len() >= MAX_EPOCHS {
                self.epochs.remove(0);
            }
            self.epochs.push((info.epoch(), log.loaded_head()));
            self.has_changed = true;
        }
        if std::mem::take(&mut self.has_changed) {
            self.save(info.jid(), outbox);
        }
    }

    /// Decodes a sequence id. Returns `None` if it belongs to another room, or to a destroyed room of the same address.
    pub(super) fn locate(&self, info: &RoomInfo, log: &RoomLog, id: &str) -> Option<Located> {
        let (epoch, seq) = info.keys().decode(id.trim_end_matches('-'))?;
        // New entries reuse the positions of lost ones, but always in a later epoch.
        let end_of_epoch = match self.epochs.iter().find(|(later, _)| *later > epoch) {
            Some((_, before)) => *before,
            None if epoch == info.epoch() => log.head(),
            None => log.loaded_head(),
        };
        Some(if seq > end_of_epoch {
            Located::LostAfter(end_of_epoch)
        } else if id.ends_with('-') {
            // The id is that of the first of two stanzas for one entry, such as a nickname change.
            Located::At(Seq(seq.0.saturating_sub(1)))
        } else {
            Located::At(seq)
        })
    }

    /// The position that the id `h` acknowledges, unless the id is foreign or its entry was lost.
    pub(super) fn acked_position(&self, info: &RoomInfo, log: &RoomLog, h: &str) -> Option<Seq> {
        match self.locate(info, log, h)? {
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
