//! A copy changes its role: it moves to a hub with another name, becomes the original room, or replaces a room that
//! `muc-node restore` has written.

use jid::BareJid;
use warren_federation::sharing::{Detachment, Header, Source, copy};
use warren_federation::{CopyKind, is_gone};
use warren_model::{PeerConfig, RoomConfig};

use super::Sharing;
use crate::federation::Topology;
use crate::federation::recovery::is_on_former_hub;

impl Sharing<'_> {
    /// Applies `recover --former-hub`.
    pub(super) fn maintain_hub_change(&mut self) {
        let recovery = self.room.info.site().recovery.clone();
        let former_hub = recovery.as_ref().and_then(|recovery| recovery.former_hub.as_deref());
        let is_former = |room: &BareJid| is_on_former_hub(room, former_hub);
        if self.followed_source().is_some_and(|source| is_former(&source.room)) {
            // The recovery may end before the site has joined its new hub.
            self.store_source(|source| source.former = Some(source.room.clone()));
        }
        if let Some(new_hub) = self.only_other_hub() {
            self.move_to_hub(new_hub);
        }
        let room = self.room.info.jid().clone();
        if let Some(recovery) = &recovery
            && let Some(saved) = self.room.federation.sharing.saved.as_ref().filter(|saved| is_former(&saved.source))
            && self.room.info.is_declared()
            && self.copy_report_of(&room).is_none()
        {
            let snapshot = saved.snapshot.clone();
            let report = self.adopt_snapshot(&room, &snapshot, recovery);
            self.store_copy_report(&room, report);
        }
    }

    fn followed_source(&self) -> Option<&Source> {
        self.room.info.shares().source.as_ref().filter(|source| source.kind == CopyKind::Followed)
    }

    /// The room to which a copy moves after the administrator has given up its hub.
    fn only_other_hub(&self) -> Option<BareJid> {
        let info = &self.room.info;
        let source = self.followed_source().filter(|source| source.former.as_ref() == Some(&source.room))?;
        let is_other_hub = |peer: &&PeerConfig| {
            peer.subscribe && *peer.domain != *source.room.domain().as_str() && !is_gone(&peer.domain, info.site())
        };
        let hubs: Vec<_> = info.site().peers.values().filter(is_other_hub).collect();
        let [hub] = hubs[..] else { return None };
        copy::address(info.jid(), CopyKind::Followed, &hub.domain, info.site())
    }

    /// Moves a copy whose hub is gone to another hub that has the same room.
    pub(super) fn follow_new_hub(&mut self, peer: &BareJid, header: &Header) {
        let info = &self.room.info;
        if let Some(source) = self.followed_source()
            && source.room != *peer
            && is_gone(source.room.domain().as_str(), info.site())
            && source.is_same_room(header)
            && copy::authorize(info.jid(), peer, info.site()).is_ok()
        {
            self.move_to_hub(peer.clone());
        }
    }

    /// The copy stays detached until it accepts an offer from `new_hub`.
    fn move_to_hub(&mut self, new_hub: BareJid) {
        let Some(old) = self.followed_source().map(|source| source.room.clone()) else { return };
        self.detach(Detachment::Lost);
        self.room.joins().close_peering(&old);
        self.room.federation.sharing.probes.stop();
        self.change_source(|source| {
            source.former = Some(old);
            source.room = new_hub;
        });
    }

    /// Keeps the identity and the state of a copy that the declaration `config` turns into an original room.
    pub(crate) fn prepare_promotion(&mut self, config: &RoomConfig) {
        let Some(source) = self.followed_source() else { return };
        if source.is_withdrawn || config.uplink().is_some() || config.owners.user_created.is_some() {
            return;
        }
        let origin = source.original().cloned();
        self.save_snapshot();
        self.store_identity(|identity| {
            identity.is_certain = origin.is_some();
            identity.origin = origin;
        });
    }

    /// Whether the room holds only an archive that `restore` has written. One from a room of another name may be
    /// unrelated to the hub's room `source`, and stays closed.
    pub(super) fn is_restored_from(&self, source: &BareJid) -> bool {
        let info = &self.room.info;
        let mut exporters = self.room.log.history().iter().filter_map(|logged| logged.row.ingress.as_ref());
        !info.has_declaration()
            && *info.config() == RoomConfig::placeholder(info.config().retention)
            && (copy::kind_at(info.jid(), info.site()) == CopyKind::Invited
                || exporters.all(|room| room.node() == source.node()))
    }
}

impl Topology<'_> {
    /// Whether the room was a copy until this site recently became the hub.
    pub(in crate::federation) fn is_promoted(self) -> bool {
        self.info.is_declared() && self.state.sharing.saved.is_some()
    }
}
