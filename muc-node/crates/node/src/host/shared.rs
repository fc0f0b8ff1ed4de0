//! State that all rooms of a host share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use warren_model::{Shard, WriteId};
use warren_room::{Effect, ReadId, Site};
use warren_xmpp::broadcast::PathState;

use crate::admission::capacity::Capacity;
use crate::host::comparisons::Comparisons;
use crate::host::hosted::RoomKey;
use crate::host::io::{Epochs, Settings};
use crate::host::ownership::Freeze;
use crate::host::window::Window;

/// While more than this many idle rooms are loaded, they are unloaded after [`SHORT_IDLE_TIMEOUT`]. This bounds memory,
/// because any user can make a room load by querying it.
const MAX_IDLE_ROOMS: usize = 1000;
const SHORT_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Shared {
    pub settings: Settings,
    /// The number of loaded rooms whose idle timer is running.
    pub idle_rooms: usize,
    pub epochs: Epochs,
    pub site: Arc<Site>,
    /// The remote domains that are suspect or unreachable, with their state.
    pub paths: BTreeMap<Box<str>, PathState>,
    /// The room of each pending write.
    pub writes: BTreeMap<WriteId, RoomKey>,
    /// The room of each read whose result is still needed.
    pub reads: BTreeMap<ReadId, RoomKey>,
    pub frozen: BTreeMap<Shard, Freeze>,
    /// A scratch buffer that the rooms reuse to avoid allocations. It is empty between inputs.
    pub effects: Vec<Effect>,
    /// See [`crate::host::RoomHost::sent_bytes`].
    pub sent_bytes: usize,
    pub window: Window,
    pub comparisons: Comparisons,
    pub capacity: Capacity,
    /// Bytes of the stanzas that back-pressure has deferred in all rooms. While the host runs code for one room, that
    /// room's share is temporarily subtracted.
    pub deferred_bytes: usize,
    last_write_id: u64,
    last_read: u64,
}

impl Shared {
    pub(super) fn new(settings: Settings, epochs: Epochs, site: Arc<Site>) -> Self {
        Self {
            settings,
            idle_rooms: 0,
            epochs,
            site,
            paths: BTreeMap::new(),
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            frozen: BTreeMap::new(),
            effects: Vec::new(),
            sent_bytes: 0,
            window: Window::default(),
            comparisons: Comparisons::default(),
            capacity: Capacity::default(),
            deferred_bytes: 0,
            last_write_id: 0,
            last_read: 0,
        }
    }

    /// How long an idle room currently stays loaded.
    pub(super) fn idle_timeout(&self) -> Duration {
        if self.idle_rooms > MAX_IDLE_ROOMS {
            self.settings.idle_timeout.min(SHORT_IDLE_TIMEOUT)
        } else {
            self.settings.idle_timeout
        }
    }

    /// Records whether the domain `remote` is reachable.
    pub(super) fn set_path_state(&mut self, remote: &str, state: PathState) {
        if state == PathState::Up {
            self.paths.remove(remote);
        } else {
            self.paths.insert(remote.into(), state);
        }
    }

    /// Allocates the id of a new write for `room`.
    pub(super) fn register_write(&mut self, room: RoomKey) -> WriteId {
        self.last_write_id += 1;
        self.writes.insert(WriteId(self.last_write_id), room);
        WriteId(self.last_write_id)
    }

    /// Allocates a host-wide id for a new read by `room`. The id that the room itself gave the read is not unique,
    /// because each room counts from 1 after each load.
    pub(super) fn register_read(&mut self, room: RoomKey) -> ReadId {
        self.last_read += 1;
        self.reads.insert(ReadId(self.last_read), room);
        ReadId(self.last_read)
    }
}
