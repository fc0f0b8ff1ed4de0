//! Prepares shards for a handover to another node. Freezes them, so that their rooms stop processing input, and waits
//! until the remote servers confirm that the rooms' output has arrived.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use warren_egress::Egress;
use warren_mesh::{Input as MemberInput, UnconfirmedOutput};
use warren_model::ids::SHARDS;
use warren_model::{Batch, Now, Shard};

use crate::host::RoomHost;

/// Maximum time that a handover waits for remote servers to confirm the rooms' output. The next owner resends whatever
/// is still unconfirmed.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that a planned shard move is postponed because an XMPP server has stopped reading. If the shard moved
/// anyway, that server could receive this node's buffered output after the next owner's, out of order.
const MAX_MOVE_DELAY: Duration = Duration::from_mins(1);
/// An XMPP server counts as stalled after this long without confirming any output. A server confirms output by
/// responding to a ping, which is sent at most 2 s after writing pauses.
const STALL_THRESHOLD: Duration = Duration::from_secs(5);
/// Poll interval while a handover waits for delivery confirmation or for a stalled server.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The progress of handing shards over to other nodes.
#[derive(Debug, Default)]
pub(crate) struct Handover {
    /// Shards that are due to move but are not frozen yet. Freezing is postponed while any XMPP server is stalled,
    /// which means that it has stopped reading this node's output.
    postponed: BTreeSet<Shard>,
    /// While the move waits for stalled servers: when to give up waiting, and when to check again.
    stall_wait: Option<(Duration, Duration)>,
    /// Shards whose rooms have stopped taking input, but still have pending writes or output.
    freezing: BTreeSet<Shard>,
    /// Shards whose rooms have finished their work. They stay here until this node tells [`warren_mesh::Member`] that
    /// they can move.
    frozen: Vec<Shard>,
    /// While the move waits for remote servers to confirm delivery: when to give up waiting, and when to check again.
    confirmation_wait: Option<(Duration, Duration)>,
    /// The progress of a shutdown.
    shutdown: ShutdownPhase,
}

/// The phases of a graceful shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ShutdownPhase {
    #[default]
    Running,
    /// All shards are being frozen.
    Draining,
    /// All shards are frozen and are being reassigned.
    Drained,
}

impl Handover {
    /// Starts freezing shards so that they can move to another node: their rooms stop taking input and finish their
    /// pending writes.
    pub(crate) fn freeze(&mut self, shards: Vec<Shard>, host: &mut RoomHost, egress: &Egress, now: Now) {
        self.postponed.extend(shards);
        self.freeze_postponed(host, egress, now);
    }

    /// Freezes the shards that are waiting to move. If an XMPP server has stopped reading this node's output, waits for
    /// up to [`MAX_MOVE_DELAY`] first. A shutdown does not wait.
    pub(crate) fn freeze_postponed(&mut self, host: &mut RoomHost, egress: &Egress, now: Now) {
        if self.postponed.is_empty() {
            self.stall_wait = None;
            return;
        }
        let (until, next) = *self.stall_wait.get_or_insert((now.mono + MAX_MOVE_DELAY, now.mono));
        if self.is_running() {
            if now.mono < next {
                return;
            }
            if now.mono < until && egress.has_stalled_path(STALL_THRESHOLD, now) {
                self.stall_wait = Some((until, now.mono + POLL_INTERVAL));
                return;
            }
        }
        self.stall_wait = None;
        // Skip shards that are already frozen. The host would not report them as frozen again, so they would stay in
        // `freezing` forever.
        let is_active = |shard: &Shard| host.owns(*shard) && !host.is_frozen(*shard);
        let active: Vec<Shard> = std::mem::take(&mut self.postponed).into_iter().filter(is_active).collect();
        self.freezing.extend(&active);
        host.freeze(active, now);
    }

    /// Starts a graceful shutdown by freezing all shards.
    pub(crate) fn drain(&mut self, host: &mut RoomHost, egress: &Egress, now: Now) {
        self.shutdown = ShutdownPhase::Draining;
        let owned = (0..SHARDS).map(Shard).filter(|shard| host.owns(*shard)).collect();
        self.freeze(owned, host, egress, now);
    }

    /// Freezes shards that this node has acquired after its shutdown began, so that it hands them over untouched.
    pub(super) fn freeze_during_shutdown(
        &mut self,
        shards: Vec<Shard>,
        host: &mut RoomHost,
        egress: &Egress,
        now: Now,
    ) {
        if self.has_drained() {
            // The undelivered log entries are already reported, so the next owner would not resend any further entry.
            host.freeze(shards, now);
        } else {
            self.freeze(shards, host, egress, now);
        }
    }

    /// Cancels the move of these shards.
    pub(crate) fn thaw(&mut self, shards: Vec<Shard>, host: &mut RoomHost, now: Now) {
        // During a shutdown, the shards stay frozen and are handed over with all the others.
        if self.is_running() {
            self.postponed.retain(|shard| !shards.contains(shard));
            self.forget(|shard| shards.contains(shard));
            host.thaw(shards, now);
        }
    }

    /// Stops tracking the handover of the shards for which `shards` returns true.
    pub(super) fn forget(&mut self, shards: impl Fn(&Shard) -> bool) {
        self.freezing.retain(|shard| !shards(shard));
        self.frozen.retain(|shard| !shards(shard));
    }

    /// Records that all rooms of a shard have stopped and finished their pending writes.
    pub(crate) fn handle_frozen(&mut self, shard: Shard) {
        if self.freezing.remove(&shard) {
            self.frozen.push(shard);
        }
    }

    /// Returns the input that tells [`warren_mesh::Member`] that the frozen shards can move. Returns `None` until two
    /// conditions hold:
    ///
    /// - Every moving shard has finished freezing.
    /// - The remote servers have confirmed receiving the shards' output, or [`CONFIRMATION_TIMEOUT`] has passed.
    ///
    /// `last_batch` is the newest commit whose output has been queued for sending.
    pub(crate) fn poll(&mut self, egress: &mut Egress, last_batch: Batch, now: Now) -> Option<MemberInput> {
        let all = self.is_draining();
        if !self.freezing.is_empty() || (self.frozen.is_empty() && !all) {
            return None;
        }
        let frozen: BTreeSet<Shard> = self.frozen.iter().copied().collect();
        let is_moving = |room: &BareJid| all || frozen.contains(&Shard::of(room));
        let (until, next) = *self.confirmation_wait.get_or_insert((now.mono + CONFIRMATION_TIMEOUT, now.mono));
        if now.mono < next {
            return None;
        }
        if now.mono < until && egress.request_confirmation(is_moving, now) {
            self.confirmation_wait = Some((until, now.mono + POLL_INTERVAL));
            return None;
        }
        self.confirmation_wait = None;
        let undelivered = egress.undelivered(is_moving);
        let frozen = std::mem::take(&mut self.frozen);
        if all {
            self.shutdown = ShutdownPhase::Drained;
            return Some(MemberInput::Drained(undelivered));
        }
        Some(MemberInput::Frozen(frozen, UnconfirmedOutput { last_batch, undelivered }))
    }

    /// Whether no shutdown has begun.
    pub(super) fn is_running(&self) -> bool {
        self.shutdown == ShutdownPhase::Running
    }

    /// Whether all shards are being frozen for a shutdown.
    pub(super) fn is_draining(&self) -> bool {
        self.shutdown == ShutdownPhase::Draining
    }

    /// Whether a shutdown has frozen all shards and started to reassign them. The reassignment revokes this node's
    /// right to write, so the store may reject its writes. This is harmless, because by then the node only writes which
    /// output has been delivered.
    pub(crate) fn has_drained(&self) -> bool {
        self.shutdown == ShutdownPhase::Drained
    }

    /// When a pending handover must next check whether it can proceed.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        [self.confirmation_wait, self.stall_wait].into_iter().flatten().map(|(_, next)| next).min()
    }
}
