//! The state of a join and of the sync that follows it, on the downstream and the upstream side. In a sync, each room
//! sends its occupants and the messages that the other room lacks.
//!
//! Both directions can catch up at once. With `<backlog/>`, the upstream room ends the sync before it sends the missed
//! messages. They follow while the peering is up, and the subject still marks their end.

use std::collections::{BTreeMap, BTreeSet};

use jid::Jid;
use warren_model::{Direction, Flavour, Now, PeeringState, RoomInstance, Seq, UnixMs};

use super::Peering;
use crate::wire::Fmuc;
use crate::{Nick, OccupantSketch};

/// The session id that is stored for a peer without Warren's extensions, which sends none. A Warren peer sends its own
/// `session` id, which changes if its room is recreated.
const PLAIN_SESSION: RoomInstance = RoomInstance(0);

/// The parameters of a downstream room's join, which starts or resyncs a peering.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct JoinRequest {
    pub flavour: Flavour,
    /// The peer is a replica: it shows its own users' messages only after this room has logged them and sent them back.
    pub replica: bool,
    /// The peer stays joined while it has no occupants.
    pub always: bool,
    /// The peer prefers another upstream room.
    pub is_fallback: bool,
    /// The peer receives the whole archive.
    pub wants_full_archive: bool,
    pub session: Option<RoomInstance>,
    pub number: Option<u64>,
    /// The id of the last stanza that the peer has accepted from this room.
    pub h: Option<Box<str>>,
    /// The position in this room's log up to which the peer has all entries. For a new peer, it is the position just
    /// before the recent messages that a joining client would receive.
    pub position: Seq,
    /// The peer also has the later entries that were logged before this time.
    pub skip_before: Option<UnixMs>,
    /// The occupants of this room who joined through the peer. The peer lists its occupants after the join, and this
    /// room removes those who are missing from that list.
    pub stale: BTreeSet<Nick>,
}

impl<S: Default> Peering<S> {
    /// Downstream side: records that this room sent a join, and the user on whose behalf it did so, if any.
    pub fn record_join(&mut self, user: Option<(Jid, Nick)>) {
        self.roster.join_user = user;
        self.guesses.on_join();
    }

    /// Downstream side: stores the peer's summary of which of this room's occupants it already knows. The summary is
    /// dropped unless the peer is currently responding to a join.
    pub fn store_sketch(&mut self, sketch: OccupantSketch) {
        self.roster.sketch_received = (self.row.state == PeeringState::Syncing).then_some(sketch);
    }

    /// Upstream side: remembers the summary of known occupants that this room sent to the peer. `known` maps each
    /// fingerprint (occupant hash) in the summary to a nickname, because the peer reports outdated entries by
    /// fingerprint.
    pub fn record_sent_sketch(&mut self, checksum: u64, known: BTreeMap<u64, Nick>) {
        if self.row.direction == Direction::Downlink {
            self.roster.sketch_sent = (checksum, known);
        }
    }

    /// Downstream side: ends the join, after this room has sent the peer its occupants and missed messages.
    pub fn complete_join(&mut self) {
        self.roster.join_user = None;
        self.guesses.on_sync_completed();
    }

    /// Downstream side: handles `<resumed/>`, which starts a Warren peer's response to this room's join.
    ///
    /// - `p` is the id of the peer's log entry after which the response continues. If that is not the last id that this
    ///   room accepted, the peer is starting over.
    /// - `h` is the last id that the peer received from this room.
    /// - `position` is the position of `h` in this room's log, or `None` if `h` is invalid.
    pub fn on_resumed(
        &mut self,
        (session, p): (Option<RoomInstance>, Option<&str>),
        (h, position): (Option<Box<str>>, Option<Seq>),
        stale: BTreeSet<Nick>,
        now: Now,
    ) {
        if p != self.row.rx_last.as_deref() {
            // The peer room was recreated, or it does not recognise the position sent in the join.
            self.row.rx_last = None;
        }
        self.row.flavour = Flavour::Warren;
        self.roster.pending_session = session;
        self.send.last_id = h;
        // Unless the peer reports a valid position, resend everything that it has not acknowledged.
        self.send.resync_after = position.unwrap_or(self.row.tx_acked);
        self.send.skip_before = None;
        self.begin_sync(self.row.rx_last.is_some(), stale, now);
    }

    /// Downstream side: starts receiving the peer's response to a join. The response lists the peer's occupants and the
    /// missed messages, and ends with the subject.
    pub fn begin_sync(&mut self, is_resync: bool, stale: BTreeSet<Nick>, now: Now) {
        self.roster.is_resync = is_resync;
        self.roster.stale = stale;
        self.roster.sketch_received = None;
        self.health.recheck_refused_users(now.mono);
        self.set_state(PeeringState::Syncing, now);
    }

    /// Downstream side: handles the end of the peer's response to a join. Returns the peer's former occupants whom the
    /// response did not list, and the last position in this room's log that the peer has.
    pub fn end_sync(&mut self, fmuc: &Fmuc, now: Now) -> (BTreeSet<Nick>, Seq) {
        if fmuc.id.is_some() {
            self.row.rx_last.clone_from(&fmuc.id);
        }
        // This room sends its occupant list next. The list normally omits `join_user`, because the join already
        // announced that user. If this room cannot know which join the peer has received, the list must include every
        // occupant.
        if self.has_ambiguous_joins() {
            self.roster.join_user = None;
        }
        self.row.peer_session = if self.is_warren() { self.roster.pending_session } else { Some(PLAIN_SESSION) };
        let backlog = if self.is_recovering() { Backlog::Outage } else { Backlog::History };
        self.set_state(PeeringState::Up, now);
        self.roster.backlog = fmuc.is_backlog().then_some(backlog);
        (std::mem::take(&mut self.roster.stale), self.send.resync_after)
    }

    /// Upstream side: accepts a join. Returns the last id accepted from the peer.
    pub fn accept_join(&mut self, join: JoinRequest, now: Now) -> Option<Box<str>> {
        self.options.joined_from_idle = self.row.state == PeeringState::Idle;
        self.row.direction = Direction::Downlink;
        self.row.flavour = join.flavour;
        self.options.is_fallback = join.is_fallback;
        self.numbering.adopt_number(join.number);
        (self.options.replica, self.receive.last_forwarded_id) = (join.replica, None);
        (self.options.always_joined, self.options.wants_full_archive) = (join.always, join.wants_full_archive);
        if self.row.peer_session != join.session {
            // This is the first join, or the peer room was recreated.
            self.row.peer_session = join.session;
            self.row.rx_last = None;
        }
        self.roster.is_resync = self.row.rx_last.is_some();
        self.send.unacked.clear();
        self.row.tx_acked = join.position;
        self.send.last_id = join.h;
        self.send.skip_before = join.skip_before;
        (self.roster.stale, self.roster.live_since) = (join.stale, None);
        self.roster.sketch_sent = (0, BTreeMap::new());
        self.health.recheck_refused_users(now.mono);
        self.reconnect.lost_since = None;
        self.reconnect.forget_attempts();
        self.set_state(PeeringState::Up, now);
        self.row.rx_last.clone()
    }

    /// Upstream side: see [`JoinRequest::is_fallback`].
    pub fn joined_as_fallback(&self) -> bool {
        self.row.direction == Direction::Downlink && self.options.is_fallback
    }

    /// Whether the peer was not joined before its latest join, so that no backlog had been kept for it.
    pub fn joined_from_idle(&self) -> bool {
        self.options.joined_from_idle
    }

    /// Downstream side: whether a response with this session shows that the upstream room was replaced by an empty one
    /// during an outage. Messages that it had not yet passed on are then lost.
    pub fn has_lost_its_data(&self, session: Option<RoomInstance>) -> bool {
        self.reconnect.lost_since.is_some() && self.is_replaced_by(session)
    }

    /// Whether the peer has had another session than this one.
    pub fn is_replaced_by(&self, session: Option<RoomInstance>) -> bool {
        let known = self.roster.pending_session.or(self.row.peer_session).filter(|known| *known != PLAIN_SESSION);
        known.is_some() && known != session
    }

    /// Whether the peer's subject replaces this room's subject even if it is older. `seq` is the log position of this
    /// room's subject.
    ///
    /// The peer's subject wins when this room joins the peer for the first time (XEP-0289 5.1), unless this room is
    /// about to send its own subject to the peer. The peer would then keep the newer of the two subjects, so this room
    /// must choose the newer one too.
    pub fn overrides_local_subject(&self, seq: Seq) -> bool {
        let first = if self.is_warren() { seq <= self.send.resync_after } else { !self.has_synced_as_plain() };
        self.is_receiving_response() && !self.roster.is_resync && first
    }

    /// Downstream side: whether the peer lacks Warren's extensions and has fully responded to an earlier join of this
    /// room.
    pub fn has_synced_as_plain(&self) -> bool {
        self.row.peer_session == Some(PLAIN_SESSION)
    }
}

/// With this many stanzas unacknowledged, a further one is assumed to wait for a slow link.
const MIN_QUEUED_STANZAS: usize = 16;

/// The reason for which the upstream room has a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backlog {
    Outage,
    /// This room was not joined.
    History,
}

impl<S: Default> Peering<S> {
    /// Downstream side: whether the response to the join has started, and its subject has not arrived.
    pub fn is_receiving_response(&self) -> bool {
        self.row.state == PeeringState::Syncing || self.roster.awaits_backlog()
    }

    /// Whether acknowledgements must pass this room's queued stanzas, so that the peer's catch-up does not stall.
    pub fn acks_overtake(&self) -> bool {
        self.receive.has_priority_acks && self.send.unacked.len() >= MIN_QUEUED_STANZAS
    }
}
