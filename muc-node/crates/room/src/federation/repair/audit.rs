//! Checks regularly that each neighbour has the messages that this room has logged for it, and starts a comparison if
//! the two rooms disagree (docs/internals/protocol-audit.md).

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{Check, CheckId, Key, Ledger, Point, Range, Settled, Signal};
use warren_federation::{ArchiveStatus, PeeringEvent, Record};
use warren_model::backoff::Backoff;
use warren_model::{LogRow, PeeringState, RecordRow, Seq, UnixMs};

use super::holes::Holes;
use super::tally::{Scan, Side};
use super::{Pull, Repair, Repairs, Session};
use crate::command::Impact;
use crate::federation::{FederationState, Peering, SyncStart};
use crate::io::Effect;

const INTERVAL: Duration = Duration::from_hours(24);
/// The time from a sync to its audit. Messages on other routes arrive meanwhile. After a loss, the administrator can
/// first run a recovery, whose trusted sources know which messages were removed.
pub(super) const DELAY_AFTER_SYNC: Duration = Duration::from_mins(5);
/// Equal sites need no recovery, because they audit soon after every sync. Erased text must not wait for one either.
const SHORT_DELAY_AFTER_SYNC: Duration = Duration::from_secs(2);
/// Limits the audits on a link that reconnects often, unless a room has lost data.
const MIN_INTERVAL: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct Audits {
    peers: BTreeMap<BareJid, Audit>,
    pub holes: Holes,
    /// The earliest time at which an ordinary sync makes the room ask for its unavailable files again.
    next_file_retry: Duration,
    pub due: Option<Duration>,
    /// When the room handled its first input since it was loaded.
    loaded_at: Option<Duration>,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Audit {
    ledger: Ledger,
    /// When this room's next check starts. `None` before the first sync.
    starts_at: Option<Duration>,
    started_at: Option<Duration>,
    /// The administrator has asked for a check that has not started yet.
    is_requested: bool,
    /// The next check also asks for the peer's.
    is_mutual: bool,
    /// See [`ArchiveStatus::is_skipped`].
    is_skipped: bool,
    follows_sync: bool,
    outgoing: Outgoing,
    incoming: Incoming,
    repaired: u64,
}

/// This room's check.
#[derive(Debug, Default)]
enum Outgoing {
    #[default]
    Idle,
    Scanning(Scan),
    Unconfirmed {
        check: Check,
        through: Seq,
        repeats_at: Duration,
        backoff: Backoff,
    },
}

impl Outgoing {
    fn is_unsent(&self) -> bool {
        match self {
            Self::Idle => false,
            Self::Scanning(_) => true,
            Self::Unconfirmed { backoff, .. } => backoff.attempts() == 0,
        }
    }
}

/// The peer's check.
#[derive(Debug, Default)]
enum Incoming {
    #[default]
    Idle,
    Scanning(Check, Scan),
    /// The response waits for the comparison.
    Unanswered(CheckId, Option<Range>),
}

impl Audits {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        let peers = Ledger::restore(rows).map(|(peer, ledger)| (peer, Audit { ledger, ..Audit::default() }));
        Self { peers: peers.collect(), holes: Holes::restore_one(rows).unwrap_or_default(), ..Self::default() }
    }

    pub(super) fn wake_at(&mut self, time: Duration) {
        self.due = Some(self.due.map_or(time, |due| due.min(time)));
    }

    pub(super) fn ledger(&self, peer: &BareJid) -> Option<&Ledger> {
        self.peers.get(peer).map(|audit| &audit.ledger)
    }

    pub(super) fn settled(&mut self, peer: &BareJid) -> Option<&mut Settled> {
        self.peers.get_mut(peer).map(|audit| &mut audit.ledger.settled)
    }

    /// Whether the room is about to compare its whole archive with that of `peer`.
    pub(super) fn will_compare_soon(&self, peer: &BareJid, now: Duration) -> bool {
        self.peers.get(peer).is_some_and(|audit| {
            audit.ledger.must_compare && audit.starts_at.is_some_and(|at| at <= now + SHORT_DELAY_AFTER_SYNC)
        })
    }

    /// See [`Ledger::intact_since`]. For a new source, or one without an audit, the other peers stand in.
    pub(super) fn intact_since(&self, source: &BareJid) -> Option<UnixMs> {
        let of_any = || self.peers.values().filter_map(|audit| audit.ledger.intact_since).max();
        self.ledger(source).and_then(|ledger| ledger.intact_since).or_else(of_any)
    }

    /// Returns to the audits that may have been held up.
    pub(super) fn review(&mut self) {
        if !self.peers.is_empty() {
            self.wake_at(Duration::ZERO);
        }
    }
}

impl Audit {
    fn start_by(&mut self, time: Duration) {
        self.starts_at = Some(self.starts_at.map_or(time, |planned| planned.min(time)));
    }

    /// Drops the check that awaits its confirmation, and returns whether there was one. The next check takes over an
    /// administrator's request, so that `peer check` keeps waiting.
    fn abandon_check(&mut self) -> bool {
        let Outgoing::Unconfirmed { check, .. } = self.outgoing else { return false };
        self.is_mutual |= check.mutual;
        self.outgoing = Outgoing::Idle;
        true
    }
}

fn is_audited(peering: &Peering) -> bool {
    peering.extensions.audit.is_some() && matches!(peering.state(), PeeringState::Syncing | PeeringState::Up)
}

impl Repairs {
    /// The value of the attribute `audit` in a join of `peer`, or in the response to its join.
    pub(in crate::federation) fn received_check(&self, peer: &BareJid) -> CheckId {
        self.audits.ledger(peer).map_or(0, Ledger::received_id)
    }

    /// The time of the oldest message that an audit may fetch from `source`.
    pub(super) fn audited_since(&self, state: &FederationState, source: &BareJid) -> UnixMs {
        let joined = self.audits.ledger(source).and_then(|ledger| ledger.since);
        state.lineage.audit_start.time.max(joined.unwrap_or_default())
    }

    pub(in crate::federation) fn archive_status(&self, state: &FederationState, peer: &BareJid) -> ArchiveStatus {
        // Missing entries are not reported during a comparison, which may still fetch them.
        let pull = self.pulls.get(peer);
        let missing = pull.map(|pull| pull.missing.unreported()).filter(|count| *count > 0);
        let is_searching =
            missing.is_some() && self.pulls.iter().any(|(source, pull)| pull.session.is_some() && state.is_up(source));
        let status = ArchiveStatus {
            missing: if is_searching { 0 } else { missing.unwrap_or(0) },
            withheld_at: state.access.withheld_at(peer.domain().as_str()),
            is_running: is_searching || pull.is_some_and(Pull::is_busy),
            ..ArchiveStatus::default()
        };
        let Some(audit) = self.audits.peers.get(peer) else { return status };
        let is_checking =
            audit.is_requested || !matches!((&audit.outgoing, &audit.incoming), (Outgoing::Idle, Incoming::Idle));
        ArchiveStatus {
            is_audited: state.peering(peer).is_some_and(|peering| peering.extensions.audit.is_some()),
            is_running: status.is_running || is_checking || audit.is_mutual || self.audits.holes.is_scanning(),
            equal_at: audit.ledger.equal_at,
            since: self
                .audited_since(state, peer)
                .max(self.untrimmed_since())
                .max(state.predecessor.as_ref().map_or_default(|it| it.horizon)),
            is_skipped: audit.is_skipped,
            is_peer_incomplete: audit.ledger.must_check,
            repaired: audit.repaired,
            ..status
        }
    }
}

impl Repair<'_> {
    fn audits(&mut self) -> &mut Audits {
        &mut self.room.peer_features.repairs.audits
    }

    /// A store is replaced only while its rooms are not loaded, so no restore or rebuild has removed a later message.
    fn loaded_at(&self) -> UnixMs {
        let loaded_at = self.room.peer_features.repairs.audits.loaded_at.unwrap_or(self.now.mono);
        self.now.wall.minus(self.now.mono.saturating_sub(loaded_at))
    }

    pub(in crate::federation) fn is_audited_with(&self, peer: &BareJid) -> bool {
        self.room.federation.peering(peer).is_some_and(is_audited)
    }

    /// Runs `action` on the audit with `peer`, which it creates if necessary.
    fn with_audit(&mut self, peer: &BareJid, action: impl FnOnce(&mut Self, &mut Audit)) {
        let known = self.audits().peers.remove(peer);
        if known.is_none() {
            self.delete_obsolete_ledgers(peer);
        }
        let mut audit = known.unwrap_or_default();
        action(self, &mut audit);
        self.audits().peers.insert(peer.clone(), audit);
    }

    /// A ledger outlasts its peering, because the peer would take its absence for a loss of data. It ends with its
    /// site, or when `successor` on the same site takes the peer's place.
    fn delete_obsolete_ledgers(&mut self, successor: &BareJid) {
        let room = &mut *self.room;
        let is_obsolete = |peer: &BareJid, _: &mut Audit| {
            !room.federation.is_peer(peer)
                && (peer.domain() == successor.domain() || !room.info.site().peers.contains_key(peer.domain().as_str()))
        };
        for (peer, _) in room.peer_features.repairs.audits.peers.extract_if(.., is_obsolete) {
            Ledger::delete(&peer, &mut room.outbox);
        }
    }

    pub(in crate::federation) fn schedule_audit(&mut self, peer: &BareJid, sync: SyncStart) {
        if !self.is_audited_with(peer) {
            return;
        }
        let now = self.now;
        let loaded_at = self.loaded_at();
        // A room that follows a destruction has lost nothing, although it has no ledger.
        let is_successor = self.room.federation.predecessor.is_some() && !self.room.info.shares().is_copy();
        let intact_since = self.audits().intact_since(peer).or(is_successor.then_some(UnixMs(0)));
        self.with_audit(peer, |this, audit| {
            audit.ledger.intact_since = intact_since;
            audit.follows_sync = true;
            let is_equal = this.policy().is_equal(peer);
            let room = &mut *this.room;
            let ledger = &mut audit.ledger;
            // A tally omits the room's own messages, which a restore may have lost unnoticed.
            ledger.must_compare |= is_equal;
            if ledger.on_sync(sync.session, sync.extensions.audit.unwrap_or_default(), loaded_at, now.wall) {
                ledger.save(peer, &mut room.outbox);
            }
            let limit = audit.started_at.filter(|_| !ledger.must_check && !ledger.must_compare);
            let usual = (now.mono + DELAY_AFTER_SYNC).max(limit.map_or(now.mono, |at| at + MIN_INTERVAL));
            let is_urgent = is_equal || ledger.has_removals;
            audit.start_by(if is_urgent { now.mono + SHORT_DELAY_AFTER_SYNC } else { usual });
            // The peer may have lost the check, or the data that it describes.
            if audit.abandon_check() && audit.is_mutual {
                audit.start_by(now.mono);
            }
        });
        self.audits().wake_at(now.mono);
    }

    /// Records that the log has lost entries from before `before`. The room compares it with each neighbour's after `delay`.
    pub(super) fn audit_after_loss(&mut self, before: UnixMs, delay: Duration) {
        let audits = &mut self.room.peer_features.repairs.audits;
        for (peer, audit) in audits.peers.iter_mut().filter(|(_, audit)| audit.ledger.intact_since.is_some()) {
            audit.ledger.on_loss(before);
            audit.ledger.save(peer, &mut self.room.outbox);
            audit.start_by(self.now.mono + delay);
        }
        audits.review();
    }

    /// An erasure adds no entry, so no tally would reveal that a peer has restored the erased messages.
    pub(crate) fn audit_after_erasure(&mut self) {
        for (peer, audit) in &mut self.room.peer_features.repairs.audits.peers {
            if !std::mem::replace(&mut audit.ledger.has_removals, true) {
                audit.ledger.save(peer, &mut self.room.outbox);
            }
            // The confirmation of an earlier check must not count for this erasure.
            if audit.abandon_check() {
                audit.start_by(self.now.mono);
            }
        }
        self.audits().review();
    }

    /// Called when a peer has named an entry that a restore has removed from the log.
    pub(in crate::federation) fn audit_after_restore(&mut self) {
        self.room.federation.access.on_loss(&self.room.info, &mut self.room.outbox);
        self.audit_after_loss(self.loaded_at(), DELAY_AFTER_SYNC);
    }

    /// Compares the entries of one instant with `peer`, which has sent one that the room has not logged.
    pub(in crate::federation) fn audit_message_at(&mut self, peer: &BareJid, sent_at: UnixMs) {
        self.pull_for_audit(peer, Range::of_times(sent_at, sent_at));
    }

    /// Checks the log for holes, and audits the peers at the site `domain` in both directions.
    pub(crate) fn audit_now(&mut self, domain: &str) -> Impact {
        // The audit of a peering that has just been interrupted follows its next sync.
        let will_be_audited = |it: &Peering| it.extensions.audit.is_some() && it.state() != PeeringState::Idle;
        let peerings = self.room.federation.peerings();
        let peers = peerings.filter(|(peer, peering)| peer.domain().as_str() == domain && will_be_audited(peering));
        let peers: Vec<_> = peers.map(|(peer, _)| peer.clone()).collect();
        for peer in &peers {
            self.with_audit(peer, |this, audit| {
                // A slow link cannot afford an exchange for each quiet room.
                audit.is_mutual =
                    !this.room.info.has_slow_link(peer) || audit.ledger.confirmed_through() < this.room.log.head();
                audit.is_skipped = !audit.is_mutual;
                audit.is_requested = true;
                audit.start_by(this.now.mono);
            });
        }
        if !peers.is_empty() {
            self.scan_for_holes();
            self.audits().wake_at(Duration::ZERO);
        }
        Impact::on_room(!peers.is_empty(), 0)
    }

    /// Remembers that the room has refused this message of `peer`, so that no audit fetches it. An equal site's message is
    /// judged afresh, because the archives must agree.
    pub(in crate::federation) fn store_refusal(&mut self, peer: &BareJid, point: Point) {
        let state = &self.room.federation;
        if state.is_warren(peer) && state.conversation.is_none() && !self.policy().is_equal(peer) {
            self.with_audit(peer, |this, audit| {
                audit.ledger.refusals.insert(point);
                audit.ledger.save(peer, &mut this.room.outbox);
            });
            if self.topology().is_relaying_source(peer) {
                self.stop_missing(point.1);
            } else {
                self.stop_missing_from(peer, point.1);
            }
        }
    }

    /// Counts an entry that the source has, but may not supply. One that the room has refused from a relay, such as
    /// the standby, is not missing. A refusal from another peer may only mean that the peer could not vouch for it.
    pub(super) fn count_missing(&mut self, source: &BareJid, pull: &mut Pull, session: &mut Session, key: Key) {
        // The source has yet to learn of the removal.
        if self.known(source).is_some_and(|known| known.is_removal_target(key)) {
            self.repairs().settled_keys.insert(key);
            return;
        }
        let audits = self.room.peer_features.repairs.audits.peers.iter();
        let mut refusing = audits.filter(|(_, audit)| audit.ledger.refusals.has_key(key));
        let is_reported = pull.is_called();
        if is_reported || !refusing.any(|(peer, _)| self.topology().is_relaying_source(peer)) {
            session.has_found_missing |= pull.missing.insert(key, is_reported) && !is_reported;
        }
    }

    pub(super) fn has_refused(&self, source: &BareJid, point: Point) -> bool {
        self.room.peer_features.repairs.audits.ledger(source).is_some_and(|ledger| ledger.refusals.covers(point))
    }

    /// Does the work that is due. Called after each input.
    pub(super) fn continue_audits(&mut self) {
        let audits = &mut self.room.peer_features.repairs.audits;
        audits.loaded_at.get_or_insert(self.now.mono);
        if audits.due.take_if(|due| *due <= self.now.mono).is_none() {
            return;
        }
        let peers = audits.peers.keys().filter(|peer| self.room.federation.peering(peer).is_some_and(is_audited));
        let peers: Vec<_> = peers.cloned().collect();
        if !peers.is_empty() {
            self.scan_for_holes_if_due();
        }
        for peer in peers {
            self.with_audit(&peer, |this, audit| this.advance_audit(&peer, audit));
        }
    }

    fn advance_audit(&mut self, peer: &BareJid, audit: &mut Audit) {
        let now = self.now.mono;
        let timers = self.policy().peer_timers(peer);
        let is_ready = self.room.federation.is_up(peer) && !self.room.delivery.is_syncing(peer);
        if audit.ledger.since.is_none() && self.room.federation.is_up(peer) {
            let skips_history = self.room.federation.has_uplink_to(peer)
                && self.room.info.primary().is_none()
                && !self.policy().is_equal(peer);
            let joined_at = if skips_history { self.room.federation.joined_at() } else { None };
            audit.ledger.since = Some(joined_at.unwrap_or_default());
            audit.ledger.save(peer, &mut self.room.outbox);
        }
        let is_due = |audit: &Audit| matches!(audit.outgoing, Outgoing::Idle) && audit.starts_at <= Some(now);
        if is_ready && is_due(audit) && !self.audits().holes.is_scanning() {
            self.start_check(peer, audit);
        }
        // The sequence delivers the messages that a check covers, so the check waits for their acknowledgement.
        let unacknowledged = self.room.federation.peering(peer).and_then(|it| it.send.unacknowledged_entries().next());
        if let Outgoing::Unconfirmed { check, through, repeats_at, backoff } = &mut audit.outgoing
            && is_ready
            && *repeats_at <= now
            && unacknowledged.is_none_or(|(seq, _)| seq > *through)
        {
            *repeats_at = now + backoff.advance(timers.ack_timeout * 2, INTERVAL);
            self.send_archive_signal(peer, &Signal::Check(*check));
        }
        if let Incoming::Unanswered(id, range) = audit.incoming
            && !is_due(audit)
            && !audit.outgoing.is_unsent()
            && !self.audits().holes.is_scanning()
            && !self.repairs().pulls.get(peer).is_some_and(Pull::is_busy)
        {
            audit.incoming = Incoming::Idle;
            let is_complete = self.record_result(peer, audit);
            self.send_archive_signal(peer, &Signal::Checked(id, range, is_complete));
        }
        let next = match audit.outgoing {
            Outgoing::Idle => audit.starts_at,
            Outgoing::Scanning(_) => None,
            Outgoing::Unconfirmed { repeats_at, .. } => Some(repeats_at),
        };
        if let Some(next) = next {
            self.audits().wake_at(if next > now { next } else { now + timers.retry });
        }
    }

    /// Stores the time if neither room is known to lack anything. Returns whether this room is complete.
    fn record_result(&mut self, peer: &BareJid, audit: &mut Audit) -> bool {
        let pull = self.repairs().pulls.get(peer);
        let is_complete =
            !audit.ledger.must_compare && pull.is_none_or(|pull| !pull.is_busy() && pull.missing.unreported() == 0);
        if is_complete && !audit.ledger.must_check {
            audit.ledger.equal_at = Some(self.now.wall);
        }
        audit.ledger.save(peer, &mut self.room.outbox);
        is_complete
    }

    fn compare_all_if_due(&mut self, peer: &BareJid, audit: &mut Audit) {
        if std::mem::take(&mut audit.ledger.must_compare) {
            self.pull_for_audit(peer, Range::ALL);
            audit.ledger.save(peer, &mut self.room.outbox);
        }
    }

    fn start_check(&mut self, peer: &BareJid, audit: &mut Audit) {
        audit.starts_at = Some(self.now.mono + INTERVAL);
        audit.started_at = Some(self.now.mono);
        audit.is_requested = false;
        let follows_loss = audit.ledger.must_check || audit.ledger.must_compare;
        self.compare_all_if_due(peer, audit);
        let now = self.now.mono;
        if audit.follows_sync && (follows_loss || self.audits().next_file_retry <= now) {
            audit.follows_sync = false;
            self.audits().next_file_retry = now + MIN_INTERVAL;
            self.room.files().retry_lost_files();
        }
        let scan = self.new_scan(audit.ledger.confirmed_through());
        self.continue_outgoing(peer, audit, scan);
    }

    fn continue_outgoing(&mut self, peer: &BareJid, audit: &mut Audit, scan: Scan) {
        if self.read_next_page(peer, Side::Sent, &scan) {
            audit.outgoing = Outgoing::Scanning(scan);
            return;
        }
        let is_mutual = std::mem::take(&mut audit.is_mutual);
        let ledger = &mut audit.ledger;
        audit.outgoing = Outgoing::Idle;
        ledger.has_removals |= scan.omits_removal;
        if scan.tally.count > 0 || ledger.must_check || ledger.has_removals || is_mutual {
            let check = ledger.begin_check(scan.tally, is_mutual, self.now.wall);
            audit.outgoing = Outgoing::Unconfirmed {
                check,
                through: scan.through,
                repeats_at: self.now.mono,
                backoff: Backoff::default(),
            };
        } else if ledger.confirmed_through() == scan.through {
            return;
        } else {
            ledger.skip_through(scan.through);
        }
        ledger.save(peer, &mut self.room.outbox);
    }

    pub(super) fn handle_check(&mut self, peer: &BareJid, check: Check) {
        if !self.is_audited_with(peer) {
            return self.room.joins().invite_forgotten_peer(peer);
        }
        self.with_audit(peer, |this, audit| {
            // The peer repeats a check that still needs a response.
            if matches!(audit.incoming, Incoming::Scanning(..)) {
                return;
            }
            if check.mutual {
                audit.start_by(this.now.mono);
            }
            if check.id != audit.ledger.received_id() {
                if check.mutual {
                    this.scan_for_holes_for_peer();
                }
                let scan = this.new_scan(audit.ledger.start_of(&check).unwrap_or(this.room.log.head()));
                this.continue_incoming(peer, audit, check, scan.matching(check.tally));
            } else if matches!(audit.incoming, Incoming::Idle) {
                audit.incoming = Incoming::Unanswered(check.id, None);
            }
        });
        self.audits().wake_at(Duration::ZERO);
    }

    fn continue_incoming(&mut self, peer: &BareJid, audit: &mut Audit, check: Check, scan: Scan) {
        if self.read_next_page(peer, Side::Received, &scan) {
            audit.incoming = Incoming::Scanning(check, scan);
            return;
        }
        let follows_destruction = self.room.federation.predecessor.is_some() && audit.ledger.received_id() == 0;
        let has_forgotten = audit.ledger.has_forgotten(&check);
        let intact_since = audit.ledger.intact_since;
        audit.ledger.receive(&check, scan.end_of_match(), self.loaded_at());
        if follows_destruction {
            // The peer's earlier checks were for the destroyed room, so this one has lost nothing.
            audit.ledger.intact_since = intact_since;
        } else if has_forgotten {
            self.room.federation.access.on_loss(&self.room.info, &mut self.room.outbox);
        }
        audit.ledger.must_compare |= check.removals;
        audit.ledger.save(peer, &mut self.room.outbox);
        self.compare_all_if_due(peer, audit);
        if let Some(range) = check.tally.range.filter(|_| !scan.is_match()) {
            self.pull_for_audit(peer, range);
        }
        audit.incoming = Incoming::Unanswered(check.id, scan.tally.range.filter(|_| !scan.is_match()));
    }

    pub(super) fn on_tally_read(&mut self, peer: &BareJid, side: Side, rows: Vec<LogRow>) {
        if self.audits().ledger(peer).is_none() {
            return;
        }
        self.with_audit(peer, |this, audit| match (side, &audit.outgoing, &audit.incoming) {
            (Side::Sent, &Outgoing::Scanning(scan), _) => {
                let scan = this.add_page(peer, side, scan, rows);
                this.continue_outgoing(peer, audit, scan);
            }
            (Side::Received, _, &Incoming::Scanning(check, scan)) => {
                let scan = this.add_page(peer, side, scan, rows);
                this.continue_incoming(peer, audit, check, scan);
            }
            _ => {}
        });
        self.audits().wake_at(Duration::ZERO);
    }

    pub(super) fn handle_checked(&mut self, peer: &BareJid, id: CheckId, range: Option<Range>, is_complete: bool) {
        if !self.is_audited_with(peer) {
            return;
        }
        self.with_audit(peer, |this, audit| {
            let Outgoing::Unconfirmed { check, through, .. } = audit.outgoing else { return };
            if check.id != id {
                return;
            }
            audit.outgoing = Outgoing::Idle;
            audit.ledger.confirm(id, through);
            audit.ledger.must_check = !is_complete;
            if let Some(range) = range {
                this.pull_for_audit(peer, range);
            }
            this.record_result(peer, audit);
        });
        self.audits().wake_at(Duration::ZERO);
    }

    /// Called when a comparison that an audit has started has ended. A refused one is repeated at the next check.
    pub(super) fn finish_audit_pull(&mut self, source: &BareJid, repaired: u64, was_refused: bool) {
        if repaired > 0 {
            self.room.outbox.push(Effect::Peering(source.clone(), PeeringEvent::Repaired(repaired)));
        }
        self.with_audit(source, |this, audit| {
            audit.repaired += repaired;
            audit.ledger.must_compare |= was_refused;
            if matches!((&audit.outgoing, &audit.incoming), (Outgoing::Idle, Incoming::Idle)) || was_refused {
                this.record_result(source, audit);
            } else if !audit.ledger.settled.is_empty() {
                audit.ledger.save(source, &mut this.room.outbox);
            }
        });
    }
}
