//! What all rooms of a host share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use warren_model::{Shard, WriteId};
use warren_room::{Effect, ReadId, Site};
use warren_xmpp::broadcast::PathState;

use crate::hosted::RoomKey;
use crate::io::{Epochs, Settings};
use crate::owned::Freeze;
use crate::window::Window;

/// More rooms than this stay in memory only [`BRIEFLY`] when nobody is in them: anybody may ask all rooms for their names.
const IDLE: usize = 1000;
const BRIEFLY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Shared {
    pub settings: Settings,
    /// Rooms in memory that could be forgotten.
    pub idle: usize,
    pub epochs: Epochs,
    pub site: Arc<Site>,
    /// Paths that are not Up.
    pub paths: BTreeMap<Box<str>, PathState>,
    /// Whose write it is, of those that are not answered.
    pub writes: BTreeMap<WriteId, RoomKey>,
    /// Whose read it is, of those whose answer still matters.
    pub reads: BTreeMap<ReadId, RoomKey>,
    pub frozen: BTreeMap<Shard, Freeze>,
    /// Empty: an allocation that each room uses in its turn.
    pub effects: Vec<Effect>,
    /// See [`crate::RoomHost::sent_bytes`].
    pub sent_bytes: usize,
    pub window: Window,
    /// Bytes of deferred stanzas. While the host visits a room, that room's share is not included.
    pub deferred_bytes: usize,
    last_write_id: u64,
    last_read: u64,
}

impl Shared {
    pub(crate) fn new(settings: Settings, epochs: Epochs, site: Arc<Site>) -> Self {
        Self {
            settings,
            idle: 0,
            epochs,
            site,
            paths: BTreeMap::new(),
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            frozen: BTreeMap::new(),
            effects: Vec::new(),
            sent_bytes: 0,
            window: Window::default(),
            deferred_bytes: 0,
            last_write_id: 0,
            last_read: 0,
        }
    }

    /// How long a room stays in memory without anybody in it.
    pub(crate) fn idle_time(&self) -> Duration {
        if self.idle > IDLE { self.settings.idle.min(BRIEFLY) } else { self.settings.idle }
    }

    /// A path has this state now.
    pub(crate) fn path(&mut self, remote: &str, state: PathState) {
        if state == PathState::Up {
            self.paths.remove(remote);
        } else {
            self.paths.insert(remote.into(), state);
        }
    }

    /// A new write.
    pub(crate) fn write_id(&mut self, room: RoomKey) -> WriteId {
        self.last_write_id += 1;
        self.writes.insert(WriteId(self.last_write_id), room);
        WriteId(self.last_write_id)
    }

    /// A new number for a read. Rooms count from 1 in each life, so theirs are no good outside.
    pub(crate) fn read(&mut self, room: RoomKey) -> ReadId {
        self.last_read += 1;
        self.reads.insert(ReadId(self.last_read), room);
        ReadId(self.last_read)
    }
}
