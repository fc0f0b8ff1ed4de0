//! Compares the archive with that of each equal site that is not a neighbour, once after it has joined the tree.
//!
//! The audits between neighbours do not suffice, because a relay's retention may be shorter than that of both its sides.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;

use super::Repair;
use super::audit::DELAY_AFTER_SYNC;

/// When the pull from each relayed room starts, or `None` if it has started.
#[derive(Debug, Default)]
pub(super) struct RelayedPulls(BTreeMap<BareJid, Option<Duration>>);

impl RelayedPulls {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.0.values().flatten().min().copied()
    }
}

impl Repair<'_> {
    pub(super) fn start_relayed_pulls(&mut self) {
        let RelayedPulls(known) = std::mem::take(&mut self.repairs().relayed);
        if !self.room.info.config().has_equal_sites() {
            return;
        }
        let now = self.now.mono;
        let rooms: Vec<_> = self.room.relayed_rooms().map(|(room, _)| room.clone()).collect();
        for room in rooms {
            let mut start = known.get(&room).copied().unwrap_or(Some(now + DELAY_AFTER_SYNC));
            if start.take_if(|start| *start <= now).is_some() {
                self.pull_archive(&room);
            }
            self.repairs().relayed.0.insert(room, start);
        }
    }
}
