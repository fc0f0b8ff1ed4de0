//! The peerings of one room, and the state of the parts of federation.

use std::collections::BTreeMap;
use std::collections::btree_map::RangeMut;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::peering::Gaps;
use warren_federation::{Fmuc, GapStatus, PeeringHealth, Record, wire};
use warren_model::{
    ArchiveRef, Direction, FmucKeyRow, LogRow, Now, PeeringRow, PeeringState, PeeringStatus, RecordRow, Row, Seq,
    UnixMs,
};
use warren_xmpp::{El, ns};

use super::access::StoredAccess;
use super::conversation::ConversationState;
use super::join::{Relayed, Restrictions, StandbyState, SyncPrecedence};
use super::lineage::Lineage;
use super::predecessor::Predecessor;
use super::presence::{Listings, Summary, TotalsTimer};
use super::removal::RemoteBans;
use super::repair::RecoveredIds;
use super::resumption::{Continuity, Covered, OwnMessages};
use super::sequence::{
    EarlyCopies, HeldMessages, Overtaking, Receipts, RecentIds, RecentReports, ReplicaQueue, Watermarks,
};
use super::sharing::{Disclosure, SharingState};
use super::status::Outages;
use crate::payload::Payload;
use crate::state::{DecodedRow, Delivery, Outbox, RoomInfo, RoomLog};

pub(super) type Peering = warren_federation::peering::Peering<PeerParts>;

/// What the parts keep for each peering. It is created and deleted with the peering.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerParts {
    pub precedence: SyncPrecedence,
    pub summary: Summary,
    pub covered: Covered,
    /// Upstream side: the time up to which the peer has all messages, if its latest join has stated that.
    pub current_until: Option<UnixMs>,
    pub early: EarlyCopies,
    pub relayed: Relayed,
}

/// A room's peerings, and the state of its parts. Each comment names the part that owns the fields below it. The contents
/// of those fields are private to that part.
#[derive(Debug, Default)]
pub(crate) struct FederationState {
    pub(super) peerings: BTreeMap<BareJid, Peering>,
    pub(super) access: StoredAccess,
    pub(super) lineage: Lineage,
    pub(super) predecessor: Option<Predecessor>,
    // `join`
    pub(super) standby: StandbyState,
    pub(super) restrictions: Restrictions,
    /// The peerings, while the deletion of the room's FederatedRoom suspends them. Erasures still reach those peers.
    pub(super) suspended: Option<BTreeMap<BareJid, Peering>>,
    // `sequence`
    pub(super) seen: RecentIds,
    pub(super) watermarks: Watermarks,
    pub(super) replica: ReplicaQueue,
    pub(super) early: Overtaking,
    pub(super) held: HeldMessages,
    pub(super) receipts: Receipts,
    pub(super) unheard: RecentReports,
    // `resumption`
    pub(super) continuity: Continuity,
    pub(super) loaded_own: OwnMessages,
    // `repair`
    pub(super) recovered: RecoveredIds,
    // `sharing`
    pub(crate) sharing: SharingState,
    pub(super) disclosure: Disclosure,
    // `conversation`, only in a private conversation between users of different sites
    pub(super) conversation: Option<Box<ConversationState>>,
    // `presence`
    pub(crate) listings: Listings,
    pub(super) totals: TotalsTimer,
    // `removal`
    pub(super) remote_bans: RemoteBans,
    // `status`
    pub(super) outages: Outages,
    /// Whether the record [`RecordRow::AWAKE`] exists.
    pub(super) is_awake: bool,
    upstream_deadline: Option<Duration>,
}

impl FederationState {
    /// Restores the state from the stored peerings, records and message ids.
    pub(crate) fn restore(peerings: Vec<PeeringRow>, records: &[RecordRow], ids: &[FmucKeyRow], now: Now) -> Self {
        let peerings = peerings.into_iter().map(|row| (row.peer.clone(), Peering::from_row(row, now))).collect();
        let mut state = Self {
            peerings,
            seen: RecentIds::restore(ids),
            recovered: RecoveredIds::restore(records),
            access: StoredAccess::restore_one(records).unwrap_or_default(),
            lineage: Lineage::restore_one(records).unwrap_or_default(),
            predecessor: Predecessor::restore_one(records),
            continuity: Continuity::restore_one(records).unwrap_or_default(),
            standby: StandbyState::restore(records),
            restrictions: Restrictions::restore(records),
            replica: ReplicaQueue::restore(records),
            early: Overtaking::restore(records),
            outages: Outages::restore(records, now),
            remote_bans: RemoteBans::restore(records),
            listings: Listings::restore(records),
            held: HeldMessages::restore(records),
            disclosure: Disclosure::restore(records),
            conversation: ConversationState::restore(records),
            sharing: SharingState::restore(records),
            is_awake: records.iter().any(|record| &*record.key == RecordRow::AWAKE),
            ..Self::default()
        };
        for (peer, gaps) in Gaps::restore(records) {
            if let Some(peering) = state.peering_mut(&peer) {
                peering.restore_gaps(gaps, now.mono);
            }
        }
        if records.iter().any(|record| &*record.key == RecordRow::SUSPENDED) {
            state.set_peerings_aside();
        }
        state
    }

    pub(super) fn set_peerings_aside(&mut self) {
        self.suspended = Some(std::mem::take(&mut self.peerings));
    }

    /// Completes [`Self::restore`] with the newest messages.
    pub(crate) fn restore_from_messages(&mut self, records: &[RecordRow], messages: &[Arc<DecodedRow>]) {
        self.loaded_own = OwnMessages::of(messages);
        self.watermarks = Watermarks::from_records(records, messages);
    }

    /// Stores the epoch and the periods of access along with a new log entry. Until the log grows, a reload derives the
    /// same state, so a quiet room writes nothing.
    pub(super) fn save_with_log(&mut self, info: &RoomInfo, log: &RoomLog, outbox: &mut Outbox) {
        self.lineage.on_append(self.access.periods().next().is_some(), info, log, outbox);
        self.access.save_changes(info, outbox);
    }

    /// Called for each new log entry.
    pub(crate) fn on_append(&mut self, logged: &DecodedRow, info: &RoomInfo, outbox: &mut Outbox) {
        self.record_rows(std::slice::from_ref(&logged.row), logged.row.seq);
        self.watermarks.on_append(logged, info.jid(), outbox);
    }

    /// Notes which log entries are owed to the connected peers, so that a later gap has the exact size. `rows` starts
    /// with the oldest entry to note, and includes all later messages up to the position `head`.
    pub(crate) fn record_rows(&mut self, rows: &[LogRow], head: Seq) {
        let Some(first) = rows.first() else { return };
        for peering in
            self.peerings.values_mut().filter(|peering| peering.state() == PeeringState::Up && peering.is_warren())
        {
            peering.gap_ledger().record_rows((Seq(first.seq.0.saturating_sub(1)), head), rows);
        }
    }

    /// All peerings in any state, ordered by the peer's address.
    pub(super) fn peerings(&self) -> impl Iterator<Item = (&BareJid, &Peering)> {
        self.peerings.iter()
    }

    pub(super) fn peerings_with_suspended(&self) -> impl Iterator<Item = (&BareJid, &Peering)> {
        self.peerings.iter().chain(self.suspended.iter().flatten())
    }

    pub(super) fn is_suspended_peer(&self, room: &BareJid) -> bool {
        self.suspended.as_ref().is_some_and(|peerings| peerings.contains_key(room))
    }

    pub(super) fn peerings_mut(&mut self) -> impl Iterator<Item = (&BareJid, &mut Peering)> {
        self.peerings.iter_mut()
    }

    pub(super) fn peerings_in_mut(&mut self, peers: impl RangeBounds<BareJid>) -> RangeMut<'_, BareJid, Peering> {
        self.peerings.range_mut(peers)
    }

    /// The peerings in which this room is downstream.
    pub(super) fn uplinks(&self) -> impl Iterator<Item = &Peering> {
        self.peerings.values().filter(|peering| peering.direction() == Direction::Uplink)
    }

    /// The direction and the status of each peering.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&BareJid, Direction, PeeringStatus)> {
        self.peerings().map(|(peer, peering)| (peer, peering.direction(), peering.status()))
    }

    /// The health of each peering of the local room `room`.
    pub(crate) fn health<'a>(
        &'a self,
        room: &'a BareJid,
        features: &'a super::PeerFeatures,
    ) -> impl Iterator<Item = PeeringHealth<'a>> {
        self.peerings().map(move |(peer, peering)| {
            let health = peering.health(room);
            let pending = self.continuity.awaits_messages_missed_by(peer).then_some(GapStatus::Pending);
            let mut archive = features.repairs.archive_status(self, peer);
            archive.is_running |= features.transfers.is_verifying();
            PeeringHealth { gap: pending.or(health.gap), archive, ..health }
        })
    }

    /// The addresses of the peer rooms.
    pub(crate) fn peers(&self) -> impl Iterator<Item = &BareJid> {
        self.peerings.keys()
    }

    pub(super) fn has_peers(&self) -> bool {
        !self.peerings.is_empty()
    }

    /// Whether a peering with `room` exists, in any state.
    pub(crate) fn is_peer(&self, room: &BareJid) -> bool {
        self.peerings.contains_key(room)
    }

    pub(super) fn peering(&self, peer: &BareJid) -> Option<&Peering> {
        self.peerings.get(peer)
    }

    pub(super) fn peering_mut(&mut self, peer: &BareJid) -> Option<&mut Peering> {
        self.peerings.get_mut(peer)
    }

    /// The peering with `peer`, which `create` supplies if there is none yet.
    pub(super) fn peering_or_insert(&mut self, peer: &BareJid, create: impl FnOnce() -> Peering) -> &mut Peering {
        self.peerings.entry(peer.clone()).or_insert_with(create)
    }

    /// Removes a peering from memory, and forgets the peer's gaps, bans and held messages. The caller must also delete
    /// the peering from the store.
    pub(super) fn remove(&mut self, peer: &BareJid, outbox: &mut Outbox) {
        if let Some(peering) = self.peerings.remove(peer) {
            peering.delete_gaps(outbox);
        }
        self.remote_bans.forget_peer(peer, outbox);
        self.listings.invalidate();
        self.held.forget_peer(peer, outbox);
        self.held.forget_idle_erasures(outbox);
    }

    /// Whether the room is reading held messages from the store.
    pub(crate) fn is_reading(&self) -> bool {
        self.held.is_scanning()
    }

    /// The time by which the upstream room must answer this room's first join. Set only in a new on-demand room, which
    /// is a room that was created solely to mirror that upstream room.
    pub(super) fn upstream_deadline(&self) -> Option<Duration> {
        self.upstream_deadline
    }

    /// Stops the timeout for the first join, because the upstream room has answered.
    pub(super) fn stop_upstream_timeout(&mut self) {
        self.upstream_deadline = None;
    }

    /// Returns the key under which the store finds the message with this stanza-id. The id may have been issued by this
    /// room or by a room of another site.
    pub(crate) fn lookup_key(&self, id: &str, info: &RoomInfo) -> ArchiveRef {
        if let Some((epoch, seq)) = info.keys().decode(id)
            && !self.recovered.has_moved(epoch, seq)
        {
            return ArchiveRef::Row(epoch, seq);
        }
        ArchiveRef::Id(self.seen.stored_form(id, self.peers()).into())
    }

    /// Discards the messages of `user` that the primary room failed to confirm. Returns whether other messages of the
    /// user still await confirmation.
    pub(crate) fn forget_unconfirmed_messages(&mut self, user: &BareJid) -> bool {
        self.replica.forget_timed_out(user)
    }

    /// Writes the state of the peering with `peer` to the store.
    pub(super) fn save(&self, peer: &BareJid, outbox: &mut Outbox) {
        if let Some(row) = self.peering(peer).map(|peering| peering.row().clone()) {
            outbox.persist(Row::Peering(row));
        }
    }

    pub(super) fn peering_state(&self, peer: &BareJid) -> Option<PeeringState> {
        self.peering(peer).map(Peering::state)
    }

    /// Whether a stanza from `peer` names another sync than the current one.
    pub(super) fn is_other_sync(&self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        self.peering(peer).is_some_and(|peering| peering.numbering.is_other_sync(fmuc.sync))
    }

    /// Whether the peer supports Warren's protocol extensions.
    pub(super) fn is_warren(&self, peer: &BareJid) -> bool {
        self.peering(peer).is_some_and(Peering::is_warren)
    }

    /// Whether the peering is up, so that the room's events are sent to the peer.
    pub(crate) fn is_up(&self, peer: &BareJid) -> bool {
        self.peering_state(peer) == Some(PeeringState::Up)
    }

    /// Whether a peering with `peer` exists in which this room is downstream, in any state.
    pub(super) fn has_uplink_to(&self, peer: &BareJid) -> bool {
        self.peering(peer).is_some_and(|peering| peering.direction() == Direction::Uplink)
    }

    /// Whether this room is joined to the upstream room `peer`, or is trying to be: the peering is neither idle nor
    /// rejected.
    pub(super) fn has_active_uplink_to(&self, peer: &BareJid) -> bool {
        self.has_uplink_to(peer)
            && !matches!(self.peering_state(peer), None | Some(PeeringState::Idle | PeeringState::Rejected))
    }

    /// Called when the room is created. If it was created on demand to mirror an upstream room, starts the timeout for
    /// that room's response to the first join.
    pub(crate) fn start_upstream_timeout(&mut self, info: &RoomInfo, now: Now) {
        let policy = info.policy();
        self.upstream_deadline =
            policy.on_demand_target().map(|upstream| now.mono + policy.peer_timers(upstream).ack_timeout * 2);
    }

    /// Whether a log entry came from `peer`, so that it need not be sent there. A replica's messages are an exception:
    /// the replica shows them only after this room has sent them back.
    pub(super) fn peer_already_has(&self, peer: &BareJid, logged: &DecodedRow) -> bool {
        let is_message = || matches!(logged.payload, Payload::Message(_));
        let awaits_reflection = || is_message() && self.peering(peer).is_some_and(Peering::is_replica);
        // A new neighbour would refuse the entries that its predecessor had relayed to this room.
        let is_predecessor = |ingress| self.is_conversation_end() || self.access.replaces_hub(peer, ingress);
        logged.row.ingress.as_ref().is_some_and(is_predecessor)
            || self.came_from(logged.row.ingress.as_ref(), peer) && !awaits_reflection()
    }

    /// The peers, other than `except`, that receive new events immediately: their peering is up, and no missed entries
    /// are being resent to them.
    pub(super) fn live_peers(&self, except: Option<&BareJid>, delivery: &Delivery) -> Vec<BareJid> {
        let live = self.peerings().filter(|(peer, peering)| {
            peering.state() == PeeringState::Up && Some(*peer) != except && !delivery.is_syncing(peer)
        });
        live.map(|(peer, _)| peer.clone()).collect()
    }

    /// Whether `peer` is a downstream replica and the stanza is a new message that it forwards to this room. The
    /// replica logs such a message only after this room has sent it back, so the message has no id from the replica's
    /// log (`fmuc.id`).
    pub(super) fn is_forwarded_by_replica(&self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        fmuc.id.is_none() && self.peering(peer).is_some_and(Peering::is_replica)
    }

    /// Builds the `<fmuc/>` element for a user. For a Warren peer, `relayed` marks a user who joined at another room.
    pub(super) fn user_element_for_peer(&self, peer: &BareJid, user: &Jid, relayed: bool) -> El {
        let about = wire::user_element(user);
        if relayed && self.is_warren(peer) { about.child(El::ns("relayed", ns::WARREN_FMUC)) } else { about }
    }
}
