//! Makes the ban of a person apply on all equal sites, before that person tries to enter or read there.
//!
//! The banning room tells each room in its tree directly, at the ban and whenever a room joins the tree. Nobody relays
//! that signal, so a lifted ban cannot circulate. A site that misses it learns the ban at the person's next join.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_federation::{BanSignal, Site};
use warren_model::{Affiliation, RemoteKick};

use super::remote_bans::shortened;
use super::{Removal, RemovalSender};
use crate::feature::affiliation::is_domain_entry;
use crate::feature::leave;
use crate::payload::{Cause, Leave};

impl RemovalSender<'_> {
    /// Tells the rooms in the tree about a new ban.
    pub(crate) fn announce_ban(&mut self, user: &BareJid, reason: Option<&str>) {
        let Some(signal) = self.ban_signal(user, reason) else { return };
        for room in self.room.federation.remote_bans.informed_rooms.clone() {
            self.send_ban_signal(&room, &signal);
        }
    }

    /// Tells the rooms that have joined `tree` about all bans, except those of the manifest, which every site has.
    pub(in crate::federation) fn announce_bans(&mut self, tree: BTreeSet<BareJid>) {
        let informed = std::mem::take(&mut self.room.federation.remote_bans.informed_rooms);
        for room in tree.difference(&informed) {
            let rows = self.room.affiliations.iter().filter(|row| row.value == Affiliation::Outcast && !row.managed);
            let service_bans = self.room.info.site().bans.as_slice().iter().map(|ban| (&ban.jid, &ban.reason));
            let bans = rows.map(|row| (&row.jid, &row.reason)).chain(service_bans);
            let signals: Vec<_> = bans.filter_map(|(user, reason)| self.ban_signal(user, reason.as_deref())).collect();
            for signal in &signals {
                self.send_ban_signal(room, signal);
            }
        }
        self.room.federation.remote_bans.informed_rooms = tree;
    }

    /// Returns `None` unless `user` is a person of the equal sites.
    fn ban_signal(&self, user: &BareJid, reason: Option<&str>) -> Option<BanSignal> {
        let is_person = !is_domain_entry(user) && self.policy().is_user_of_equal_site(user);
        is_person.then(|| BanSignal::Imposed(user.clone(), reason.map(|reason| shortened(reason).into())))
    }
}

impl Removal<'_> {
    pub(in crate::federation) fn handle_imposed_ban(&mut self, peer: &BareJid, user: &BareJid, reason: Option<&str>) {
        if self.policy().is_equal(peer)
            && peer.node() == self.room.info.jid().node()
            && self.room.info.remote_policy(peer).kick == RemoteKick::Honour
        {
            self.sender().remember_ban(peer, user, reason, true);
            self.remove_person(user, reason);
        }
    }

    /// Applies the service-wide bans that are new since `old` to the other accounts of those people.
    pub(in crate::federation) fn extend_service_bans(&mut self, old: &Site) {
        let bans = &self.room.info.site().bans;
        if !self.room.info.config().has_equal_sites() || old.bans == *bans {
            return;
        }
        let new: Vec<_> = bans.as_slice().iter().filter(|ban| old.bans.get(&ban.jid).is_none()).cloned().collect();
        for ban in new {
            self.sender().announce_ban(&ban.jid, ban.reason.as_deref());
            self.remove_person(&ban.jid, ban.reason.as_deref());
        }
    }

    /// Removes the local occupants of all accounts of the person, unless they are service administrators.
    fn remove_person(&mut self, user: &BareJid, reason: Option<&str>) {
        let mut accounts = self.policy().other_accounts_of(user);
        accounts.push(user.clone());
        accounts.retain(|account| !self.room.info.site().is_admin(account));
        let occupants = accounts.iter().flat_map(|account| self.room.occupants.of_account(account));
        let nicks: Vec<_> = occupants.filter(|it| it.is_local()).map(|it| it.nick.clone()).collect();
        let leave =
            Leave { cause: Cause::Kicked, banned_remotely: true, reason: reason.map(shortened), ..Leave::default() };
        for nick in nicks {
            leave::remove_occupant(self.room, &nick, &leave);
        }
    }
}
