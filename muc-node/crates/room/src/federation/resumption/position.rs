//! Decides after which log position a sync starts.
//!
//! A peer states what it has in three ways. `h` is the last id that it has from this room. `<seen/>` covers the
//! messages that reached it by other routes. `behind` is the age of its newest message from upstream, and places a
//! peer that has no usable `h`. Where these leave a doubt, the room resends, and the peer drops the duplicates.
//! It never starts before the first entry that the peer may have, and the sync omits the later ones that it may not.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{Fmuc, Resumed};
use warren_model::{Direction, Now, PeeringState, Seq, UnixMs};

use crate::federation::Topology;
use crate::federation::access::Permits;
use crate::federation::lineage::Located;
use crate::federation::sequence::Claims;
use crate::room::Room;
use crate::state::RoomLog;

/// The maximum number of log entries sent to a peer that requests the whole archive. The newest ones are sent.
const MAX_FULL_ARCHIVE_ENTRIES: u64 = 50_000;
/// How much earlier than `behind` the room starts, in addition to `ackTimeout`. It covers the join's time in transit
/// and the error of the clocks.
const TIME_MARGIN: Duration = Duration::from_mins(2);

/// Where the response to a join starts.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::federation) struct Start {
    /// The peer has the entries up to this position, or may not receive them. `None` if it gets the join history.
    pub position: Option<Seq>,
    /// The response continues the sequence after the join's `h`.
    pub continues: bool,
    /// The peer also has the entries that were logged before this time, whose positions are no longer in memory.
    pub skip_before: Option<UnixMs>,
    /// Whether the response holds all that a peer without a usable `h` has missed, if the room can tell.
    pub is_complete: Option<bool>,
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

    /// Upstream side: places a join that was sent on behalf of `user`.
    pub(in crate::federation) fn for_join(self, join: &Fmuc, user: Option<&Jid>) -> Start {
        let confirmed = join.h.as_deref().and_then(|h| self.confirmed(h));
        let is_full = self.grants_full_archive(join);
        let oldest = is_full.then(|| Seq(self.log.head().0.saturating_sub(MAX_FULL_ARCHIVE_ENTRIES)));
        // A replica needs its own users' messages sent back, and so does a room that recovers its archive.
        let claims = self.claims(&join.seen, join.replica || is_full).with_hashes(join.newest.as_deref());
        if let Some(base) = confirmed.max(oldest) {
            let position = base.max(claims.position(base));
            return Start { position: Some(position), continues: confirmed.is_some(), ..Start::default() };
        }
        if self.topology.state.conversation.is_some() {
            // The join history would omit some of the messages that were written before the first connection.
            return Start { position: Some(claims.position(Seq(0))), ..Start::default() };
        }
        match join.behind {
            Some(behind) => self.after_time(&claims.only_known(), behind, join.h.as_deref()),
            None if join.peering => {
                let position = self.without_time(&claims, user);
                let missed = join.waiting.map(|waiting| self.after_wait(&claims, waiting));
                let default = position.unwrap_or_else(|| self.before_history());
                missed
                    .filter(|missed| missed.position < Some(default))
                    .unwrap_or(Start { position, ..Start::default() })
            }
            None => Start::default(),
        }
    }

    /// Upstream side: whether the peer has synced with this room before, and the log has none of its messages. If the
    /// peer has sent some, a restore has lost them.
    pub(in crate::federation) fn has_no_message_of_peer(self, join: &Fmuc) -> bool {
        let state = self.topology.state;
        let Some(located) = join.h.as_deref().and_then(|h| self.locate(h)) else { return false };
        // A room that has only deleted the peering may have messages whose ids it no longer keeps.
        let can_tell = !state.seen.is_full() || matches!(located, Located::LostAfter(_));
        can_tell && state.seen.first_from(self.peer).is_none()
    }

    /// Downstream side: the position up to which the upstream room has this room's entries, if its response tells.
    pub(in crate::federation) fn for_response(
        self,
        resumed: &Resumed,
        seen: &BTreeMap<BareJid, Box<str>>,
        seen_limit: Option<Seq>,
    ) -> Option<Seq> {
        if self.topology.state.conversation.is_some() && resumed.h.is_none() {
            // The neighbour's predecessor may have acknowledged any message without passing it on.
            return Some(Seq(0));
        }
        if let Some(start) = self.before_loss_of_standby(resumed) {
            return Some(self.claims(seen, false).position(start));
        }
        if resumed.has_nothing
            && let Some(start) = self.topology.state.peering(self.peer).and_then(|peering| peering.gaps.acked_since())
        {
            return Some(start);
        }
        let confirmed = resumed.h.as_deref().and_then(|h| self.confirmed(h));
        let base = confirmed.or(self.acked()).filter(|_| !seen.is_empty());
        let claimed = base.map(|base| self.claims(seen, false).position(base));
        confirmed.max(claimed.map(|claimed| claimed.min(seen_limit.unwrap_or(claimed))))
    }

    /// Places a peer that was up to date with another room, or with an earlier state of this one, until `behind` ago.
    /// Such a peer may name a message that is older than this room's log, so an unknown id proves nothing.
    fn after_time(self, claims: &Claims<'_>, behind: Duration, h: Option<&str>) -> Start {
        let topology = self.topology;
        let since = self.now.wall.minus(behind);
        let cutoff = self.cutoff(behind).minus(TIME_MARGIN);
        let older = self.last_before(cutoff);
        let base = older.unwrap_or_default();
        // Even an `h` from which the peer may not resume shows what it does not need.
        let held = if let Some(Located::At(seq)) = h.and_then(|h| self.locate(h)) { seq } else { Seq(0) };
        let wanted = claims.position(self.owed_after().map_or(base, |owed| owed.min(base)).max(held));
        let floor = self.floor();
        // Before a standby has learned of a site, it may have logged only joins and settings.
        let seen = &topology.state.seen;
        let has_earlier_messages =
            topology.info.primary().is_none() || seen.is_full() || seen.arrivals().any(|(_, seq, _)| seq <= floor);
        let is_withheld =
            wanted < floor && has_earlier_messages && self.start_of_access().is_none_or(|(_, time)| time > since);
        let is_complete =
            if is_withheld { Some(false) } else { topology.has_all_since(since, claims.newest_known().is_some()) };
        Start {
            position: Some(wanted.max(floor)),
            continues: false,
            skip_before: older.is_none().then_some(cutoff),
            is_complete,
        }
    }

    /// Places a peer whose first join has been delayed. It gets what it would have received without that delay.
    fn after_wait(self, claims: &Claims<'_>, waiting: Duration) -> Start {
        let cutoff = self.cutoff(waiting);
        let older = self.last_before(cutoff);
        Start {
            position: Some(claims.position(older.unwrap_or_default()).max(self.floor())),
            skip_before: older.is_none().then_some(cutoff),
            ..Start::default()
        }
    }

    /// The time that is `age` plus `ackTimeout` ago. It counts from the expiry time, because a clock that has jumped
    /// ahead would make every entry from before the jump seem too old to send.
    fn cutoff(self, age: Duration) -> UnixMs {
        let ack_timeout = self.topology.policy().peer_timers(self.peer).ack_timeout;
        self.topology.info.site().expiry_time(self.now.wall).minus(age.saturating_add(ack_timeout))
    }

    /// The position of the last message that was logged before `cutoff`, if it is still in memory.
    fn last_before(self, cutoff: UnixMs) -> Option<Seq> {
        let in_history = self.log.history().iter().take_while(|logged| logged.row.at < cutoff).last();
        self.topology.state.seen.last_before(cutoff).max(in_history.map(|logged| logged.row.seq))
    }

    /// Places a peer that has never had an upstream room, or has lost its data.
    fn without_time(self, claims: &Claims<'_>, user: Option<&Jid>) -> Option<Seq> {
        if claims.is_empty() {
            return self.owed_after().filter(|owed| *owed < self.before_history());
        }
        let base = self.participation_start(user).or(claims.newest_known())?;
        Some(claims.position(base).max(self.floor()))
    }

    fn claims<'a>(&'a self, seen: &'a BTreeMap<BareJid, Box<str>>, needs_own: bool) -> Claims<'a> {
        Claims::new(self.topology.info, self.log, self.topology.state, self.peer, seen, needs_own)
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
    fn floor(self) -> Seq {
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
