//! Loads the rooms that must be in memory even if no stanza arrives for them: rooms with occupants, and federated rooms
//! that stay joined to their upstream room while empty.

use std::time::Duration;

use jid::BareJid;
use warren_control::Registry;
use warren_model::{Now, Query, Shard};

use crate::Request;
use crate::checkpoint::CHECKPOINT_INTERVAL;
use crate::host::RoomHost;
use crate::io::READ_OCCUPIED;

/// Some federated rooms stay joined to their upstream room even while they are empty. The node loads them at this
/// interval. Loading makes a room join again, which is necessary if the upstream site has lost its stored state.
const REJOIN_INTERVAL: Duration = Duration::from_hours(1);

/// The timers for loading rooms ahead of their use.
#[derive(Debug)]
pub(crate) struct Preloader {
    /// When to retry reading the list of occupied rooms.
    reread_at: Option<Duration>,
    rejoin_at: Duration,
}

impl Preloader {
    pub(super) fn new(now: Now) -> Self {
        Self { reread_at: None, rejoin_at: now.mono + REJOIN_INTERVAL }
    }

    /// `rooms` lists all occupied rooms in the store. Loads the ones that this node owns. An occupied room must be in
    /// memory to run its timers and its federation, and so that the node knows the recipients of its output.
    pub(crate) fn wake_occupied(&mut self, rooms: Vec<BareJid>, registry: &Registry, host: &mut RoomHost, now: Now) {
        for room in rooms {
            if host.owns(Shard::of(&room)) {
                host.wake(room, now);
            }
        }
        self.wake_joining(registry, host, now);
    }

    /// Loads this node's rooms that join their upstream room even when empty, or that offer themselves to a site.
    pub(crate) fn wake_joining(&mut self, registry: &Registry, host: &mut RoomHost, now: Now) {
        self.rejoin_at = now.mono + REJOIN_INTERVAL;
        let subscribers: Vec<_> = registry.peers().filter(|peer| peer.offers_rooms).collect();
        let declared = registry.rooms().map(|(room, _)| room);
        let offered = declared.filter(|room| subscribers.iter().any(|peer| registry.admits(peer, room)));
        for room in registry.always_joining().chain(offered) {
            if host.owns(Shard::of(room)) && !host.contains(room) {
                host.wake(room.clone(), now);
            }
        }
    }

    /// Schedules another read of the occupied rooms.
    pub(crate) fn handle_read_error(&mut self, error: &str, now: Now) {
        tracing::warn!(error, "failed to read the occupied rooms, retrying");
        self.reread_at = Some(now.mono + CHECKPOINT_INTERVAL);
    }

    /// Runs the timers that have expired.
    pub(crate) fn tick(&mut self, registry: &Registry, host: &mut RoomHost, now: Now, requests: &mut Vec<Request>) {
        if self.reread_at.take_if(|at| *at <= now.mono).is_some() {
            requests.push(Request::Read(READ_OCCUPIED, Query::Occupied));
        }
        if self.rejoin_at <= now.mono {
            self.wake_joining(registry, host, now);
        }
    }
}
