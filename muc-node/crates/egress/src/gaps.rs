//! What of a path has to be sent again, and how far that is.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use warren_model::{RoomId, Seq};

use crate::evidence::{Interval, Row, Unproven};

/// How far the replay of a room is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Rows are missing, and no replay that was asked for will bring all of them.
    Needed,
    /// A replay was asked for; rows are dropped until its `Start`, the replay brings them.
    Requested,
    /// Between `Start` and `End`: rows flow.
    Replaying,
    /// `End` was written; the answer to a later ping proves the whole gap.
    Unconfirmed,
}

/// A room's rows that have to be sent to a path again.
#[derive(Clone, Debug)]
pub(crate) struct Gap {
    pub rows: Unproven,
    pub stage: Stage,
    /// A replay was asked for and its `Start` has not come. Only then is another one asked for, so that
    /// it is always known which request a `Start` answers: it may answer one that began too late.
    pub asked: bool,
    /// The store knows of it, and is to be told when it is over.
    pub stored: bool,
}

impl Gap {
    fn is_due(&self) -> bool {
        self.stage == Stage::Needed && !self.asked
    }
}

/// All gaps of one path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gaps(BTreeMap<RoomId, Gap>);

impl Gaps {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn stage(&self, room: RoomId) -> Option<Stage> {
        self.0.get(&room).map(|gap| gap.stage)
    }

    /// Rows of this room must not be written: a replay that is yet to start brings them.
    pub(crate) fn hold(&self, room: RoomId) -> bool {
        matches!(self.stage(room), Some(Stage::Needed | Stage::Requested))
    }

    /// A row will not be written now.
    pub(crate) fn miss(&mut self, row: &Row) {
        self.add(row.room, Unproven::of(row));
    }

    /// A running replay will bring this row in its turn: until then it is missing like the others.
    /// Returns whether there is such a replay, or one to come.
    pub(crate) fn defer(&mut self, row: &Row) -> bool {
        match self.0.get_mut(&row.room) {
            Some(gap) if gap.stage != Stage::Unconfirmed => {
                gap.rows.note(row.seq, row.at);
                true
            }
            _ => false,
        }
    }

    /// These rows were written, and nobody knows whether they arrived.
    pub(crate) fn add(&mut self, room: RoomId, rows: Unproven) {
        match self.0.get_mut(&room) {
            Some(gap) => {
                // One that is held has not started: its replay will bring this too, if it lies behind
                // what was asked for.
                if gap.stage != Stage::Requested || rows.low < gap.rows.low {
                    gap.stage = Stage::Needed;
                }
                gap.rows.merge(&rows);
            }
            None => {
                self.0.insert(room, Gap { rows, stage: Stage::Needed, asked: false, stored: false });
            }
        }
    }

    /// A gap that whoever had the room before has left.
    pub(crate) fn inherit(&mut self, room: RoomId, rows: Unproven) {
        self.add(room, rows);
        if let Some(gap) = self.0.get_mut(&room) {
            gap.stored = true;
        }
    }

    /// These rooms have nobody there any more: what is left to be said to those who were removed holds back no watermark.
    pub(crate) fn let_go(&mut self, is_deserted: impl Fn(RoomId) -> bool) {
        for (_, gap) in self.0.iter_mut().filter(|(room, _)| is_deserted(**room)) {
            gap.rows.lowest_batch = None;
        }
    }

    /// An interval is lost.
    pub(crate) fn lose(&mut self, interval: Interval) {
        for (room, rows) in interval.rows {
            self.add(room, rows);
        }
        for room in interval.ended {
            if let Some(gap) = self.0.get_mut(&room).filter(|gap| gap.stage == Stage::Unconfirmed) {
                gap.stage = Stage::Needed;
            }
        }
    }

    /// The path is in trouble: replays that run or were asked for must be asked for again.
    pub(crate) fn interrupt(&mut self) {
        for gap in self.0.values_mut().filter(|gap| gap.stage != Stage::Unconfirmed) {
            gap.stage = Stage::Needed;
        }
    }

    /// An interval is proven. Rows that were missing before stay so; gaps whose end lies in it close. Returns the rooms of those
    /// that the store knows of.
    pub(crate) fn prove(&mut self, interval: &Interval) -> Vec<Arc<BareJid>> {
        let closed =
            interval.ended.iter().filter(|room| self.0.get(room).is_some_and(|gap| gap.stage == Stage::Unconfirmed));
        let closed: Vec<RoomId> = closed.copied().collect();
        let gaps = closed.into_iter().filter_map(|room| self.0.remove(&room));
        gaps.filter(|gap| gap.stored).map(|gap| gap.rows.jid).collect()
    }

    /// The room begins the replay that it was asked for.
    pub(crate) fn started(&mut self, room: RoomId) {
        if let Some(gap) = self.0.get_mut(&room).filter(|gap| gap.asked) {
            gap.asked = false;
            if gap.stage == Stage::Requested {
                gap.stage = Stage::Replaying;
            }
        }
    }

    /// The room was loaded again and knows nothing of a replay that was running.
    pub(crate) fn reloaded(&mut self, room: RoomId) {
        self.step(room, Stage::Replaying, Stage::Needed);
    }

    /// Whether the room's replay has now ended.
    pub(crate) fn ended(&mut self, room: RoomId) -> bool {
        self.step(room, Stage::Replaying, Stage::Unconfirmed)
    }

    fn step(&mut self, room: RoomId, from: Stage, to: Stage) -> bool {
        self.0.get_mut(&room).filter(|gap| gap.stage == from).map(|gap| gap.stage = to).is_some()
    }

    /// Everything that is missing and can be asked for now: room, address, last row before the gap.
    pub(crate) fn ask(&mut self) -> Vec<(RoomId, BareJid, Seq)> {
        let mut rooms = Vec::new();
        for (room, gap) in self.0.iter_mut().filter(|(_, gap)| gap.is_due()) {
            gap.stage = Stage::Requested;
            gap.asked = true;
            rooms.push((*room, BareJid::clone(&gap.rows.jid), Seq(gap.rows.low.0.saturating_sub(1))));
        }
        rooms
    }

    /// The rooms whose replay has been written and awaits confirmation.
    pub(crate) fn unconfirmed(&self) -> Vec<RoomId> {
        self.iter().filter(|(_, gap)| gap.stage == Stage::Unconfirmed).map(|(room, _)| room).collect()
    }

    /// Whether there is something to ask for.
    pub(crate) fn any_due(&self) -> bool {
        self.0.values().any(Gap::is_due)
    }

    pub(crate) fn remove(&mut self, room: RoomId) {
        self.0.remove(&room);
    }

    pub(crate) fn contains(&self, room: RoomId) -> bool {
        self.0.contains_key(&room)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (RoomId, &Gap)> {
        self.0.iter().map(|(room, gap)| (*room, gap))
    }
}
