//! Decides with which peers the room exchanges files. Each file that a peer gets also needs a permit.

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::files::FileAccess;
use warren_model::files::FileRow;
use warren_model::{PeeringState, Seq};

use super::Transfers;
use crate::federation::PeerFeature;

/// What the room has negotiated with a site. It is stored, because transfers continue while the peering is idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Exchange {
    /// The earliest position at which a sync with the site has started.
    after: Seq,
    /// Whether the last sync has negotiated files.
    is_active: bool,
    /// A comparison of archives has passed messages, whose files need no peering.
    #[serde(default)]
    is_for_recovery: bool,
}

impl Record for Exchange {
    const KIND: &str = "files";
}

impl Transfers {
    /// The earliest position at which a sync with the site of `peer` has started, as far as the record shows.
    pub(in crate::federation) fn synced_after(&self, peer: &BareJid) -> Option<Seq> {
        self.exchanges.get(&site_of(peer)).filter(|exchange| !exchange.is_for_recovery).map(|exchange| exchange.after)
    }
}

fn site_of(peer: &BareJid) -> BareJid {
    BareJid::from_parts(None, peer.domain())
}

impl PeerFeature<'_, Transfers> {
    /// Called at the start of a sync.
    pub(super) fn begin_transfers(&mut self, peer: &BareJid) {
        if self.policy().is_reserve(peer) {
            self.state.pending.retry_polling();
        }
        let is_active = self.topology().shares_files_with(peer);
        if is_active || self.state.exchanges.contains_key(&site_of(peer)) {
            self.store_exchange(peer, is_active, false);
            self.recover_transfers(peer.domain().as_str());
        }
    }

    /// Lets the room exchange files with `peer` without a peering.
    pub(in crate::federation) fn exchange_for_repair(&mut self, peer: &BareJid) {
        if self.room.info.site().files.is_some() {
            self.store_exchange(peer, true, true);
        }
    }

    fn store_exchange(&mut self, peer: &BareJid, is_active: bool, is_for_recovery: bool) {
        let site = site_of(peer);
        let old = self.state.exchanges.get(&site).copied();
        let start = self.permits().reader(peer).start().map_or(self.room.log.head(), |(seq, _)| seq);
        let exchange = Exchange {
            after: old.map_or(start, |old| old.after.min(start)),
            is_active,
            is_for_recovery: is_for_recovery || old.is_some_and(|old| old.is_for_recovery),
        };
        if old != Some(exchange) {
            exchange.save(&site, self.outbox);
            self.state.exchanges.insert(site, exchange);
            self.state.invalidate();
        }
    }
}

impl FileAccess for PeerFeature<'_, Transfers> {
    /// True for a peer that has joined and could join again, or that shares an ended conversation.
    fn exchanges_files_with(&self, peer: &BareJid) -> bool {
        let state = self.room.federation;
        let Some(exchange) = self.state.exchanges.get(&site_of(peer)).filter(|it| it.is_active) else { return false };
        let policy = self.policy();
        let is_downstream = || {
            (state.is_peer(peer) || exchange.is_for_recovery || policy.is_reserve(peer))
                && policy.allows_downlink_from(peer)
                && self.permits().reader(peer).is_shared()
        };
        self.room.info.site().files.is_some()
            && policy.is_allowed_peer(peer)
            && (policy.is_uplink_candidate(peer) || is_downstream() || state.shares_history_with(peer))
    }

    fn may_obtain(&self, peer: &BareJid, file: &FileRow) -> bool {
        self.exchanges_files_with(peer) && self.permits().for_file(peer, file).is_some()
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
