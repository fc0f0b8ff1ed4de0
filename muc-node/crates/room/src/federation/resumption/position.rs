//! Decides after which log position a sync starts.
//!
//! `h` is the last id that the peer has from this room. If that is not exact, a comparison can choose earlier messages.
//! It never starts before the first entry that the peer may have, and the sync omits the later ones that it may not.

use jid::{BareJid, Jid};
use warren_federation::{Fmuc, Resumed};
use warren_model::{Direction, Now, PeeringState, Seq, UnixMs};

use crate::federation::Topology;
use crate::federation::access::Permits;
use crate::federation::lineage::Located;
use crate::room::Room;
use crate::state::RoomLog;

/// The maximum number of log entries sent to a peer that requests the whole archive. The newest ones are sent.
const MAX_FULL_ARCHIVE_ENTRIES: u64 = 50_000;

/// Where the response to a join starts.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::federation) struct Start {
    /// The peer has the entries up to this position, or may not receive them. `None` if it gets the join history.
    pub position: Option<Seq>,
    /// The response continues the sequence after the join's `h`.
    pub continues: bool,
}

/// Judges one peer's statements about this room's log.
#[derive(Clone, Copy)]
pub(in crate::federation) struct Positions<'a> {
    pub(super) topology: Topology<'a>,
    pub(super) log: &'a RoomLog,
    pub(super) peer: &'a BareJid,
    now: Now,
}

impl<'a> Positions<'a> {
    pub(in crate::federation) fn of(room: &'a Room, peer: &'a BareJid) -> Self {
        Self { topology: room.topology(), log: &room.log, peer, now: room.outbox.now() }
    }
}

impl Positions<'_> {
    /// Upstream side: whether to grant a join's request for the whole archive.
    pub(in crate::federation) fn grants_full_archive(self, join: &Fmuc) -> bool {
        let info = self.topology.info;
        join.wants_full_archive
            && self.topology.policy().shares_archive(self.peer)
            && !info.config().archive_disabled
            && !info.has_slow_profile(self.peer)
    }

    /// Upstream side: places a join.
    pub(in crate::federation) fn for_join(self, join: &Fmuc) -> Start {
        let confirmed = join.h.as_deref().and_then(|h| self.confirmed(h));
        let is_full = self.grants_full_archive(join);
        let oldest = is_full.then(|| Seq(self.log.head().0.saturating_sub(MAX_FULL_ARCHIVE_ENTRIES)));
        let position = match confirmed.max(oldest) {
            Some(position) => Some(position),
            // The join history would omit some of the messages that were written before the first connection.
            None if self.topology.state.conversation.is_some() => Some(Seq(0)),
            None if join.holdings.is_some() => Some(self.owed_after().unwrap_or(self.log.head())),
            None if join.peering => self.owed_after().filter(|owed| *owed < self.before_history()),
            None => None,
        };
        Start { position, continues: confirmed.is_some() }
    }

    /// Downstream side: the position up to which the upstream room has this room's entries, if its response tells.
    pub(in crate::federation) fn for_response(self, resumed: &Resumed) -> Option<Seq> {
        if self.topology.state.conversation.is_some() && resumed.h.is_none() {
            // The neighbour's predecessor may have acknowledged any message without passing it on.
            return Some(Seq(0));
        }
        resumed.h.as_deref().and_then(|h| self.confirmed(h))
    }

    pub(super) fn locate(self, h: &str) -> Option<Located> {
        self.topology.state.lineage.locate(self.topology.info, self.log, h, self.acked().unwrap_or_default())
    }

    /// The position that `h` stands for, unless the peer may not resume from there.
    fn confirmed(self, h: &str) -> Option<Seq> {
        let state = self.topology.state;
        let shared_after = state.access.period(self.peer.domain().as_str()).map(|period| period.head);
        // An upstream room has acknowledged all that it was owed from the ended periods.
        let is_uplink = state.peering(self.peer).is_some_and(|peering| peering.direction() == Direction::Uplink);
        let start = if is_uplink { shared_after } else { Some(self.floor()) };
        let floor = self.acked().into_iter().chain(start).fold(self.before_history(), Seq::min);
        let (seq, floor) = match self.locate(h)? {
            // A room that has never joined may know the id from a reply, so it gets no more than the join history.
            Located::At(seq) if !state.is_peer(self.peer) => (seq, self.before_history()),
            Located::At(seq) => (seq, floor),
            // A peer that holds a lost entry has everything before the cut.
            Located::LostAfter(latest) => {
                let intact = self.acked().or(shared_after).unwrap_or(floor);
                (state.lineage.earliest_cut(intact).map_or(latest, |cut| cut.min(latest)), floor)
            }
        };
        (seq >= floor).then_some(seq)
    }

    /// The position before the first entry that the peer may have.
    pub(in crate::federation) fn floor(self) -> Seq {
        self.start_of_access().into_iter().fold(self.before_history(), |floor, (seq, _)| floor.min(seq))
    }

    fn start_of_access(self) -> Option<(Seq, UnixMs)> {
        let Topology { info, state, .. } = self.topology;
        Permits { info, log: self.log, state, now: self.now }.reader(self.peer).start()
    }

    /// The position from which this room knows the peer's site to have taken part, directly or through another peer.
    pub(in crate::federation) fn participation_start(self, user: Option<&Jid>) -> Option<Seq> {
        let Self { topology, peer, .. } = self;
        let user = user.filter(|user| topology.policy().may_vouch(peer, user));
        let occupant = user.and_then(|user| topology.occupant_via_other_peer(peer, user));
        let written = topology.state.seen.first_from(peer);
        let evidence = [self.acked(), written, occupant.map(|it| it.first_join_seq)];
        Some(evidence.into_iter().flatten().min()?.min(self.before_history()))
    }

    fn acked(self) -> Option<Seq> {
        self.topology.state.peering(self.peer).map(|peering| peering.row().tx_acked)
    }

    /// The position after which the room has kept messages for the peer. A downstream room that has left is owed none.
    fn owed_after(self) -> Option<Seq> {
        let peering = self.topology.state.peering(self.peer)?;
        (peering.is_warren() && peering.state() != PeeringState::Idle).then_some(peering.row().tx_acked)
    }

    fn before_history(self) -> Seq {
        self.log.position_before_history(self.topology.info, self.now)
    }
}
