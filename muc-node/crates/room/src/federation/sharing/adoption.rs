//! Merges a copy's state into a recovering room. For each affiliation, and for the settings, the last writer wins.
//!
//! A site that the recovery does not trust can only remove and ban the users whom the room reaches through it.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::sharing::{Entry, Notes, Snapshot, copy, serialised_settings};
use warren_federation::{CopyKind, Record, Version};
use warren_model::conversation::is_conversation;
use warren_model::fault::injected;
use warren_model::recovery::Recovery;
use warren_model::{Affiliation, PeerConfig, RoomConfig, Seq};

use super::access::{EVERYBODY, key_of};
use super::invitations::next_site;
use super::state_recovery::{CopyReport, Mismatch};
use super::{Key, Sharing};
use crate::feature::config;

/// The maximum number of changes whose time a room remembers.
const MAX_CHANGES: usize = 1024;

/// When people last changed the room. A recovery undoes no later change.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Journal {
    /// [`EVERYBODY`] stands for the settings.
    changed: BTreeMap<Key, Version>,
    /// The time of the latest change that is no longer listed.
    forgotten: Version,
    /// The newest state from a trusted site, which has all bans and the settings.
    trusted: Version,
    /// The newest state from the standby, which also has all members.
    complete: Version,
    /// The changes of the current input.
    #[serde(skip)]
    pending: BTreeSet<Key>,
}

impl Record for Journal {
    const KIND: &str = "journal";
}

impl Journal {
    /// Whether the room knows better than a state with this version.
    pub(super) fn overrides(&self, key: Key, version: Version) -> bool {
        version <= self.complete || version < self.changed.get(&key).copied().unwrap_or(self.forgotten)
    }
}

impl Sharing<'_> {
    pub(crate) fn note_affiliation_change(&mut self, user: &BareJid) {
        self.note_change(key_of(user));
    }

    pub(crate) fn note_settings_change(&mut self, old: &RoomConfig) {
        let new = self.room.info.config();
        let has_changed = if self.room.info.is_declared() {
            old.owners.user_created.is_none() && old.owners != new.owners || old.members_only && !new.members_only
        } else {
            serialised_settings(old) != serialised_settings(new) || old.members_may_invite() != new.members_may_invite()
        };
        if has_changed {
            self.note_change(EVERYBODY);
        }
    }

    fn note_change(&mut self, key: Key) {
        let info = &self.room.info;
        let may_have_copies = info.site().peers.values().any(|peer| peer.offers_rooms || peer.shares_user_rooms);
        if may_have_copies && !info.shares().is_copy() && !is_conversation(info.jid()) && !info.is_locked() {
            self.room.peer_features.offers.state_recovery.journal.pending.insert(key);
        }
    }

    pub(super) fn store_journal(&mut self) {
        let journal = &mut self.room.peer_features.offers.state_recovery.journal;
        if journal.pending.is_empty() {
            return;
        }
        let now = Version(self.now.wall.0);
        journal.changed.extend(std::mem::take(&mut journal.pending).into_iter().map(|key| (key, now)));
        while journal.changed.len() > MAX_CHANGES
            && let Some(oldest) = journal.changed.values().min().copied()
        {
            journal.forgotten = oldest;
            journal.changed.retain(|_, at| *at > oldest);
        }
        journal.save(self.room.info.jid(), &mut self.room.outbox);
    }

    /// `copy` is the room itself if it was a copy until this site became the hub.
    pub(super) fn adopt_snapshot(&mut self, copy: &BareJid, snapshot: &Snapshot, recovery: &Recovery) -> CopyReport {
        self.store_journal();
        let info = &self.room.info;
        let is_trusted = copy == info.jid() || recovery.trusted.contains(copy.domain().as_str());
        let is_complete = info.site().peers.get(copy.domain().as_str()).is_some_and(PeerConfig::is_standby)
            && copy::kind_at(copy, info.site()) == CopyKind::Followed;
        let is_restored = snapshot.origin == info.instance().to_string();
        // No copy can outdate a decision that was made during the recovery.
        let version = snapshot.version.min(Version(recovery.started.0.saturating_sub(1)));
        let mut report = CopyReport { recovery: recovery.id.clone(), ..CopyReport::default() };
        if !is_restored && !self.may_continue(copy, &snapshot.origin) {
            return self.report_on_other_room(snapshot, report);
        }
        let journal = &self.room.peer_features.offers.state_recovery.journal;
        let has_newest_settings = !journal.overrides(EVERYBODY, version) && version >= journal.trusted;
        if (is_complete || copy == self.room.info.jid()) && version > journal.complete {
            report.service_bans.clone_from(&snapshot.notes.service_bans);
        }
        if is_trusted && has_newest_settings {
            self.adopt_settings(&snapshot.notes);
        }
        let was_closed = has_newest_settings && snapshot.notes.applied_to(RoomConfig::default()).members_only;
        let is_opened = was_closed && !self.room.info.config().members_only;
        report.mismatch = is_opened.then_some(Mismatch::Opened);
        report.version = version;
        if is_restored || !is_opened {
            report.origin = Some(snapshot.origin.clone());
            self.store_identity(|identity| {
                if identity.origin.is_none() || is_trusted && !identity.is_certain {
                    identity.origin = Some(snapshot.origin.clone());
                    identity.lost.clone_from(&snapshot.lost);
                }
                identity.is_certain |= is_trusted;
            });
        }
        let mut changes = self.lost_entries(copy, &snapshot.notes, version, is_complete, recovery);
        let site = self.room.info.site();
        let is_of_site = |user: &BareJid| next_site(site, user).is_some_and(|it| *it.domain == *copy.domain().as_str());
        let members = snapshot.notes.entries.iter().filter(|(_, entry)| entry.value >= Affiliation::Member);
        report.members = members.map(|(user, _)| user).filter(|user| is_of_site(user)).map(key_of).collect();
        changes.retain(|(user, theirs)| {
            let ours = self.room.affiliations.get(user).map_or(Affiliation::None, |row| row.value);
            let is_adopted = is_trusted || *theirs < ours && is_of_site(user);
            if !is_adopted && *theirs == Affiliation::Outcast {
                report.bans.insert(user.clone());
            }
            report.unconfirmed += u64::from(!is_adopted && *theirs > ours);
            is_adopted && !injected(self.room.hooks.faults().access_not_recovered)
        });
        let shared = self.room.federation.access.periods().map(|(site, _)| Box::from(site)).collect();
        self.adopt(&changes);
        if is_restored {
            self.extend_periods(&changes, &shared, self.room.log.loaded_head());
        } else if self.room.federation.predecessor.is_none() {
            self.extend_periods(&changes, &shared, Seq(0));
        }
        let journal = &mut self.room.peer_features.offers.state_recovery.journal;
        journal.pending.clear();
        if is_trusted && !is_opened {
            journal.trusted = journal.trusted.max(version);
            if is_complete {
                journal.complete = journal.complete.max(version);
            }
            journal.save(self.room.info.jid(), &mut self.room.outbox);
        }
        report
    }

    /// If a room is lost twice, its copies may follow different sessions. The room then takes the messages of both, but the
    /// members and the settings only of the one that it continues.
    fn report_on_other_room(&self, snapshot: &Snapshot, report: CopyReport) -> CopyReport {
        let mut ours = self.room.peer_features.offers.state_recovery.identity.sessions();
        let mismatch = if !ours.any(|session| *session == snapshot.origin || snapshot.lost.contains(session)) {
            Some(Mismatch::OtherRoom)
        } else if snapshot.notes.applied_to(RoomConfig::default()).members_only && !self.room.info.config().members_only
        {
            Some(Mismatch::Opened)
        } else {
            None
        };
        CopyReport { mismatch, origin: mismatch.is_none().then(|| snapshot.origin.clone()), ..report }
    }

    /// The room has only forgotten the adopted members, so their sites also get the entries after the position `loss`.
    /// `shared` has the sites that had a period before the adoption.
    fn extend_periods(&mut self, adopted: &[(BareJid, Affiliation)], shared: &BTreeSet<Box<str>>, loss: Seq) {
        let members = adopted.iter().filter(|(_, value)| *value >= Affiliation::Member);
        let sites = members.filter_map(|(user, _)| BareJid::new(&next_site(self.room.info.site(), user)?.domain).ok());
        let sites: BTreeSet<_> = sites.collect();
        // A withdrawn site has no period until its offer is renewed.
        if sites.iter().any(|site| self.room.peer_features.offers.is_withdrawn_from(site.as_str())) {
            self.room.offers().update_offers();
        }
        let mut sender = self.room.sender();
        sender.update_access();
        for site in sites {
            if !shared.contains(site.as_str()) {
                sender.federation.access.undo_withdrawal(site.as_str(), loss);
            }
            sender.record_join(&site, Some(loss));
        }
        sender.federation.access.save_changes(sender.info, sender.outbox);
    }

    /// Whether this room may take the place of the lost room `origin`, which `copy` has followed.
    fn may_continue(&self, copy: &BareJid, origin: &str) -> bool {
        let info = &self.room.info;
        let identity = &self.room.peer_features.offers.state_recovery.identity;
        if identity.is_certain {
            return identity.origin.as_deref() == Some(origin);
        }
        identity.is_recreated || info.is_declared() && copy::kind_at(copy, info.site()) == CopyKind::Followed
    }

    pub(super) fn adopt_settings(&mut self, notes: &Notes) {
        let old = self.room.info.config();
        let mut new = notes.applied_to(old.clone());
        if self.room.info.is_declared() {
            // An offer has the effective values, which may be those of the manifest.
            if old.presence_broadcast.is_some() {
                new.owners.shown_roles.clone_from(&old.owners.shown_roles);
            }
            if old.urgent.is_some() {
                new.owners.urgent = old.owners.urgent;
            }
            if old.outage_notices.is_some() {
                new.owners.outage_notices_disabled = old.owners.outage_notices_disabled;
            }
            new.owners.all_sites = false;
            new.owners.bookmark = None;
            new = RoomConfig { owners: new.owners, ..old.clone() };
        } else if let Some(creation) = &mut new.owners.user_created {
            creation.make_persistent();
            creation.locked = None;
            new.owners.members_may_invite = notes.members_may_invite;
            new.archive_disabled |= self.room.info.site().archive_disabled;
        }
        if new != *old {
            config::change(self.room, new);
        }
    }

    /// The affiliations in which the state of `copy` is newer than the room's own.
    fn lost_entries(
        &self,
        copy: &BareJid,
        notes: &Notes,
        version: Version,
        is_complete: bool,
        recovery: &Recovery,
    ) -> Vec<(BareJid, Affiliation)> {
        let info = &self.room.info;
        let state_recovery = &self.room.peer_features.offers.state_recovery;
        let users: BTreeSet<_> =
            notes.entries.keys().chain(self.room.affiliations.iter().map(|row| &row.jid)).collect();
        let lost = |user: &BareJid| {
            let row = self.room.affiliations.get(user);
            let ours = row.map_or(Affiliation::None, |row| row.value);
            let theirs = notes.entries.get(user).copied().unwrap_or(Entry::plain(Affiliation::None));
            let key = key_of(user);
            let route = next_site(info.site(), user).map(|peer| &*peer.domain);
            let is_of_site = route == Some(copy.domain().as_str());
            let is_declared = theirs.is_declared
                || theirs.value != Affiliation::Outcast
                    && (info.config().affiliations_authoritative || row.is_some_and(|row| row.managed));
            let is_in_every_offer = notes.is_created && info.site().home_domains.contains(user.domain().as_str());
            // An offer omits the members of other sites, and a promoted copy has bans of its own.
            let is_known = theirs.value != Affiliation::None
                || is_complete
                || is_of_site
                || ours == Affiliation::Outcast && copy != info.jid() && version > state_recovery.journal.trusted
                || is_in_every_offer;
            let newer_reports_of_site = || {
                let reports = state_recovery.reports.iter();
                reports.filter(|(room, it)| route == Some(room.domain().as_str()) && it.version > version)
            };
            // A ship's newer state replaces the standby's only for the entries that the ship's offer covers.
            let is_best_source = is_of_site
                || is_complete
                    && theirs.value != Affiliation::Outcast
                    && !is_in_every_offer
                    && !newer_reports_of_site().any(|(room, _)| recovery.trusted.contains(room.domain().as_str()));
            let is_outdated = state_recovery.journal.overrides(key, version)
                || version < state_recovery.journal.trusted && (!is_best_source || ours == Affiliation::Outcast);
            let is_denied_by_own_site =
                || theirs.value > ours && newer_reports_of_site().any(|(_, it)| !it.members.contains(&key));
            let is_lost = theirs.value != ours && is_known && !is_declared && !is_outdated && !is_denied_by_own_site();
            is_lost.then(|| (user.clone(), theirs.value))
        };
        users.into_iter().filter_map(lost).collect()
    }
}
