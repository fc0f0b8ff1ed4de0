//! Decides with which peers the room exchanges files, and which files a peer may obtain.

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::files::FileAccess;
use warren_model::files::FileRow;
use warren_model::{Direction, PeeringState, Seq};

use super::Transfers;
use crate::federation::{PeerFeature, presence};

/// What the syncs with a site have established. It is stored, because transfers continue while the peering is idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grant {
    /// The site may receive the messages after this log position.
    after: Seq,
    /// Whether the last sync has negotiated files.
    is_active: bool,
    /// A recovery has passed messages, whose files need no peering.
    #[serde(default)]
    is_for_recovery: bool,
}

impl Record for Grant {
    const KIND: &str = "files";
}

impl Transfers {
    /// Each site that has negotiated files, with the position after which it has been sent messages.
    pub(in crate::federation) fn granted_positions(&self) -> impl Iterator<Item = (&str, Seq)> {
        self.grants.iter().map(|(site, grant)| (site.as_str(), grant.after))
    }
}

fn site_of(peer: &BareJid) -> BareJid {
    BareJid::from_parts(None, peer.domain())
}

impl PeerFeature<'_, Transfers> {
    /// Starts a sync with a peer that has the messages up to `position`. A new downstream room gets the history, and
    /// a new upstream room all messages since the peering began.
    pub(super) fn begin_transfers(&mut self, peer: &BareJid, position: Option<Seq>) {
        let position = match self.room.federation.peering(peer) {
            Some(peering) if peering.direction() == Direction::Uplink => Some(peering.send.resync_after()),
            _ => position,
        };
        let is_active = self.topology().shares_files_with(peer);
        let position = position.into_iter().chain(self.position_on_other_route(peer)).min();
        if self.policy().is_reserve(peer) {
            self.state.pending.retry_polling();
        }
        let site = site_of(peer);
        let transfers = &mut *self.state;
        let old = transfers.grants.get(&site).copied();
        if old.is_none() && !is_active {
            return;
        }
        let history = self.room.log.position_before_history(self.room.info, self.now);
        let after = position.into_iter().chain(old.map(|old| old.after)).fold(history, Seq::min);
        let grant = Grant { after, is_active, is_for_recovery: old.is_some_and(|old| old.is_for_recovery) };
        if old != Some(grant) {
            grant.save(&site, self.outbox);
            transfers.grants.insert(site, grant);
        }
        self.recover_transfers(peer.domain().as_str());
    }

    /// The position after which `peer` may have received messages through the hub or its standby, without their files.
    fn position_on_other_route(&self, peer: &BareJid) -> Option<Seq> {
        let info = self.room.info;
        if info.standby() == Some(peer) {
            return Some(self.state.grants.get(&site_of(info.shares().source()?))?.after);
        }
        let admission = self.room.federation.lineage.admission(peer)?;
        self.policy().is_in_standby_fleet().then_some(admission.head)
    }

    /// Lets the room fetch files from `peer`, and serve it those after the position `after`.
    pub(in crate::federation) fn grant_for_recovery(&mut self, peer: &BareJid, after: Seq) {
        let site = site_of(peer);
        let old = self.state.grants.get(&site).copied();
        let grant =
            Grant { after: old.map_or(after, |old| old.after.min(after)), is_active: true, is_for_recovery: true };
        if old != Some(grant) && self.room.info.site().files.is_some() {
            grant.save(&site, self.outbox);
            self.state.grants.insert(site, grant);
            self.state.invalidate();
        }
    }

    /// The grant of a peer that has joined, and that could join again, or that shares an ended conversation.
    fn grant_of(&self, peer: &BareJid) -> Option<Grant> {
        let state = self.room.federation;
        let grant = self.state.grants.get(&site_of(peer)).filter(|grant| grant.is_active)?;
        let policy = self.policy();
        let is_downstream = || {
            (state.is_peer(peer) || grant.is_for_recovery || policy.is_reserve(peer))
                && policy.allows_downlink_from(peer)
                && presence::admits_any_user_of(self.room.info, self.room.affiliations, peer)
        };
        let is_allowed = self.room.info.site().files.is_some() && policy.is_allowed_peer(peer);
        let is_shared = policy.is_uplink_candidate(peer) || is_downstream() || state.shares_history_with(peer);
        (is_allowed && is_shared).then_some(*grant)
    }
}

impl FileAccess for PeerFeature<'_, Transfers> {
    fn exchanges_files_with(&self, peer: &BareJid) -> bool {
        self.grant_of(peer).is_some()
    }

    fn may_obtain(&self, peer: &BareJid, file: &FileRow) -> bool {
        let seq = file.seq.filter(|seq| !self.room.federation.is_unshared_with(peer, *seq));
        self.grant_of(peer).is_some_and(|grant| seq > Some(grant.after))
    }

    fn can_fetch_from(&self, peer: &BareJid) -> bool {
        let is_reachable = match self.room.federation.peering_state(peer) {
            Some(state) => !matches!(state, PeeringState::Down | PeeringState::Joining | PeeringState::Rejected),
            // A standby cannot dial a ship that has returned to the hub.
            None => self.room.info.primary().is_none() && self.room.delivery.path_is_up(peer.domain().as_str()),
        };
        is_reachable && self.exchanges_files_with(peer)
    }
}
