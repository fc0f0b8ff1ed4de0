//! A copy changes its role: it moves to a hub with another name, becomes the original room, or replaces a room that
//! `muc-node restore` has written.

use jid::BareJid;
use warren_federation::sharing::{Detachment, Header, Source, copy};
use warren_federation::{CopyKind, Shares, is_gone, is_hub};
use warren_model::{PeerConfig, RoomConfig};

use super::Sharing;
use crate::feature::{affiliation, config};
use crate::federation::Topology;
use crate::federation::repair::is_on_former_hub;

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
        } else if self.followed_source().is_some_and(|source| is_former(&source.room)) {
            self.host_users_room();
        }
        let room = self.room.info.jid().clone();
        if let Some(recovery) = &recovery
            && let Some(saved) = self.room.federation.sharing.saved.as_ref().filter(|saved| is_former(&saved.source))
            && !self.room.info.shares().is_copy()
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
        if config.uplink().is_none() && config.owners.user_created.is_none() {
            self.keep_identity();
        }
    }

    /// Turns the copy of a user's room for all sites into the original, if this site has replaced the hub. No manifest
    /// can do that for it.
    fn host_users_room(&mut self) {
        let info = &self.room.info;
        let has_hub = info.site().peers.values().any(|peer| peer.subscribe && !is_gone(&peer.domain, info.site()));
        let Some(source) = self.followed_source().filter(|source| !source.is_withdrawn) else { return };
        let config = RoomConfig { federation: None, ..source.notes.applied_to(info.config().clone()) };
        if has_hub || !is_hub(info.site()) || !source.notes.is_created || !config.owners.all_sites {
            return;
        }
        let former = source.room.clone();
        let entries = source.notes.entries.clone();
        self.keep_identity();
        self.set_detachment(None);
        // The entries become the room's own, except for the lost hub's service-wide bans.
        self.remove_offered_entries(|user, _| entries.get(user).is_some_and(|entry| entry.is_declared));
        for (user, value) in self.offered_entries().map(|row| (row.jid.clone(), row.value)).collect::<Vec<_>>() {
            affiliation::set(self.room, &user, value, None, None, false);
        }
        config::change(self.room, config);
        self.room.joins().close_peering(&former);
        self.change_shares(|shares| *shares = Shares::default());
    }

    fn keep_identity(&mut self) {
        let Some(source) = self.followed_source().filter(|source| !source.is_withdrawn) else { return };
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
        !self.info.shares().is_copy() && self.state.sharing.saved.is_some()
    }
}
