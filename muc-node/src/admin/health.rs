//! Liveness, readiness and shard ownership. The event loop writes this state, and the admin listener reads it.
//!
//! Readiness only says whether the node should get traffic. Whether users are affected is the subject of
//! [`super::status`], whose inputs are kept here too.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use warren_model::Shard;
use warren_model::ids::SHARDS;

use super::status::{Observations, StoreHealth};
use crate::clock;
use crate::cluster::load::ClientLoad;
use crate::site_clock::SiteClock;

/// The event loop counts as hung after this long without a turn (one iteration). A healthy loop runs at least one turn
/// per second.
const HANG_TIMEOUT: Duration = Duration::from_secs(10);

const BITMAP_WORDS: usize = SHARDS as usize / 64;

#[derive(Debug)]
struct ShardBitmap([AtomicU64; BITMAP_WORDS]);

impl Default for ShardBitmap {
    fn default() -> Self {
        Self([const { AtomicU64::new(0) }; BITMAP_WORDS])
    }
}

/// What a starting node waits for before it can open its store, with the details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreWait {
    /// The database is unreachable.
    Database(String),
    /// Nodes of another protocol number serve the store.
    OtherProtocol(String),
}

/// The state behind the probes: the readiness conditions, and the time at which the event loop last ran.
#[derive(Debug, Default)]
pub struct Health {
    store_open: AtomicBool,
    store_wait: Mutex<Option<StoreWait>>,
    manifests: AtomicBool,
    link: AtomicBool,
    /// The node is ready even without its link.
    link_optional: AtomicBool,
    client_listeners_down: AtomicBool,
    web_starting: AtomicBool,
    cut_off: AtomicBool,
    stopping: AtomicBool,
    /// The shards (groups of rooms) that this node owns.
    shards: ShardBitmap,
    /// The time of the event loop's last iteration, in milliseconds since boot. It is 0 before the first one.
    last_turn_ms: AtomicU64,
    store: StoreHealth,
    clock: SiteClock,
    load: ClientLoad,
    observations: Observations,
}

impl Health {
    /// Records that the store is open.
    pub fn set_store_open(&self) {
        self.store.reset();
        self.store_open.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_store_open(&self) -> bool {
        self.store_open.load(Ordering::Relaxed)
    }

    pub(super) fn is_link_online(&self) -> bool {
        self.link.load(Ordering::Relaxed)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// The results of the recent store operations.
    pub fn store(&self) -> &StoreHealth {
        &self.store
    }

    /// The node's clocks, checked for jumps.
    pub(crate) fn clock(&self) -> &SiteClock {
        &self.clock
    }

    /// The client connections of this node and of the others.
    pub(crate) fn load(&self) -> &ClientLoad {
        &self.load
    }

    /// The other inputs of the node's status.
    pub(crate) fn observations(&self) -> &Observations {
        &self.observations
    }

    /// Records why the node cannot open its store yet, or that it has stopped waiting. Returns whether that is new.
    pub fn set_store_wait(&self, cause: Option<StoreWait>) -> bool {
        let mut current = self.store_wait.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *current, cause) != *current
    }

    /// Why the node cannot open its store yet, if it is waiting.
    pub fn store_wait(&self) -> Option<StoreWait> {
        self.store_wait.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records that the manifests have been applied, or that there are none.
    pub fn set_manifests_applied(&self) {
        self.manifests.store(true, Ordering::Relaxed);
    }

    /// Records whether the service is connected to the XMPP network. In component mode only one node has that
    /// connection. Each other node counts as online while it can reach that one.
    pub fn set_link_online(&self, online: bool) {
        self.link.store(online, Ordering::Relaxed);
    }

    /// Records whether a listener for direct clients should be open, but is not.
    pub fn set_client_listeners_down(&self, down: bool) {
        self.client_listeners_down.store(down, Ordering::Relaxed);
    }

    /// Records whether the HTTP listeners have yet to try their ports. A port that is in use does not fail readiness,
    /// because the node can still serve XMPP clients and peers.
    pub fn set_web_starting(&self, starting: bool) {
        self.web_starting.store(starting, Ordering::Relaxed);
    }

    /// Records whether the node is ready even while it is not connected to the XMPP network.
    pub fn set_link_optional(&self, optional: bool) {
        self.link_optional.store(optional, Ordering::Relaxed);
    }

    /// Records whether this node has lost the store while other nodes have not. Returns whether that has changed.
    pub fn set_cut_off(&self, cut_off: bool) -> bool {
        self.cut_off.swap(cut_off, Ordering::Relaxed) != cut_off
    }

    /// Records that the node is shutting down.
    pub fn set_stopping(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// Replaces the set of owned shards.
    pub fn set_owned_shards(&self, shards: impl Iterator<Item = Shard>) {
        let mut bits = [0; BITMAP_WORDS];
        for Shard(shard) in shards {
            if let Some(word) = bits.get_mut(shard as usize / 64) {
                *word |= 1_u64 << (shard % 64);
            }
        }
        for (word, bits) in self.shards.0.iter().zip(bits) {
            word.store(bits, Ordering::Relaxed);
        }
    }

    /// Whether this node owns the shard.
    pub fn owns_shard(&self, Shard(shard): Shard) -> bool {
        let word = self.shards.0.get(shard as usize / 64).map_or(0, |word| word.load(Ordering::Relaxed));
        word & (1 << (shard % 64)) != 0
    }

    /// Records that the event loop has started an iteration. `at` is the time since boot.
    pub fn record_turn(&self, at: Duration) {
        self.last_turn_ms.store(u64::try_from(at.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The time since the event loop's last iteration. `None` before the first one.
    pub fn since_last_turn(&self) -> Option<Duration> {
        let last_turn = Duration::from_millis(self.last_turn_ms.load(Ordering::Relaxed));
        (last_turn > Duration::ZERO).then(|| clock::boot().saturating_sub(last_turn))
    }

    /// The time since the event loop's last iteration, if that is so long ago that the loop counts as hung.
    pub fn hung_for(&self) -> Option<Duration> {
        self.since_last_turn().filter(|elapsed| *elapsed > HANG_TIMEOUT)
    }

    /// The reasons why the node is not ready. Empty if it is ready.
    pub fn unready_reasons(&self) -> Vec<&'static str> {
        let link = if self.link_optional.load(Ordering::Relaxed) { &self.link_optional } else { &self.link };
        let conditions = [
            (&self.store_open, true, "store: not open yet"),
            (&self.manifests, true, "manifests: not applied yet"),
            (link, true, "link: no stream to the XMPP server, and no way to a node that has one"),
            (&self.client_listeners_down, false, "clients: a listener is not open"),
            (&self.web_starting, false, "web: not listening yet"),
            (&self.cut_off, false, "cluster: cut off from the database and the other nodes"),
            (&self.stopping, false, "stopping"),
        ];
        conditions
            .into_iter()
            .filter(|(flag, expected, _)| flag.load(Ordering::Relaxed) != *expected)
            .map(|l| l.2)
            .chain(self.store.is_replaced().then_some("store: the database was replaced"))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_lists_unmet_conditions() {
        let health = Health::default();
        assert_eq!(health.unready_reasons().len(), 3);
        health.set_store_open();
        health.set_manifests_applied();
        health.set_link_online(true);
        assert!(health.unready_reasons().is_empty());
        health.set_link_online(false);
        assert_eq!(health.unready_reasons(), ["link: no stream to the XMPP server, and no way to a node that has one"]);
        health.set_link_online(true);
        health.set_stopping();
        assert_eq!(health.unready_reasons(), ["stopping"]);
    }

    #[test]
    fn event_loop_is_not_hung_before_its_first_turn() {
        let health = Health::default();
        assert_eq!(health.hung_for(), None);
        health.record_turn(clock::boot());
        assert_eq!(health.hung_for(), None);
        health.record_turn(Duration::from_millis(1));
        assert!(health.hung_for().is_some() || clock::boot() < HANG_TIMEOUT);
    }
}
