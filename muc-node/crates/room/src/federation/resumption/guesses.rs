//! Guesses which messages a relay has acknowledged and lost. The audit finds those messages too, but a ship's
//! peering with the standby has none. A newly found case needs no rule here.

use jid::BareJid;
use warren_federation::{Fmuc, Resumed};
use warren_model::Seq;

use super::{Positions, Resumption};
use crate::federation::Topology;

impl Positions<'_> {
    /// Downstream side: if the peer is a standby that was rebuilt, the position after which it may have acknowledged
    /// entries without passing them on. If it relayed only later ones, the preferred room's `<seen/>` would hide the gap.
    pub(super) fn before_loss_of_standby(self, resumed: &Resumed) -> Option<Seq> {
        self.topology.policy().candidates_preferred_over(self.peer).next()?;
        let peering = self.topology.state.peering(self.peer)?;
        if peering.has_lost_its_data(resumed.session) { peering.gaps.acked_since() } else { None }
    }

    /// Downstream side: the position beyond which the peer's `<seen/>` proves nothing. A room that has used this one as
    /// its standby may have relayed only its join history, which hides the earlier messages that no upstream room has.
    pub(in crate::federation) fn seen_limit(self) -> Option<Seq> {
        let Topology { info, state, .. } = self.topology;
        let is_downstream = |room: &BareJid| state.is_peer(room) && !state.has_uplink_to(room);
        if !state.peers().any(is_downstream) {
            return None;
        }
        let acked = state.uplinks().map(|peering| peering.row().tx_acked).max()?;
        // `state.seen` omits this room's own messages from before it was loaded, so the search below could miss them.
        if !self.topology.policy().has_standby_uplink() || acked < self.log.loaded_head() {
            return Some(acked);
        }
        // An upstream room does not acknowledge the messages that it has sent, and the next one does not need them.
        let mut unacked = state.seen.arrivals().filter(|(_, seq, _)| *seq > acked);
        let (_, first, _) = unacked.find(|&(origin, ..)| origin == info.jid() || is_downstream(origin))?;
        Some(Seq(first.0.saturating_sub(1)))
    }
}

impl Resumption<'_> {
    /// A relay that has lost its data may have acknowledged this copy's messages without passing them on. A fleet with
    /// a standby has its own procedure.
    pub(in crate::federation) fn offer_archive_to_rebuilt_relay(
        &mut self,
        peer: &BareJid,
        resumed: &Resumed,
        fmuc: &Fmuc,
    ) {
        if self.room.info.shares().source() == Some(peer)
            && fmuc.path.as_ref().is_some_and(|path| !path.is_empty())
            && !self.policy().is_in_standby_fleet()
            && self.room.federation.peering(peer).is_some_and(|peering| peering.has_lost_its_data(resumed.session))
        {
            self.room.repair().announce_archive();
        }
    }

    /// If the standby has lost its own users' messages, only the ships have them. The hub then reports that.
    pub(in crate::federation) fn offer_archive_after_failover(&mut self) {
        if self.room.info.standby().is_some_and(|standby| self.room.federation.seen.first_from(standby).is_some()) {
            self.room.repair().announce_archive();
        }
    }
}
