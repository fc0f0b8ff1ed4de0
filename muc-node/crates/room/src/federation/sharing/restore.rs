//! A source that was restored from a backup adopts the removals and bans that its copies still know.
//!
//! A copy objects to an offer that may be older than its own, and lists the differences. The source adopts those that
//! narrow the access of that site's users, unless somebody has decided about the entry later. It never widens access on
//! a peer's word.

use std::collections::BTreeMap;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::sharing::Objection;
use warren_federation::{Record, Version};
use warren_model::Affiliation;

use super::access::{EVERYBODY, key_of};
use super::invitations::next_site;
use super::{Key, Offers, Sharing};
use crate::feature::affiliation::{self, MAX_AFFILIATION_BYTES};
use crate::federation::PeerFeature;
use crate::io::Effect;
use crate::notice::{self, NoticeKind};
use crate::state::entry_bytes;

/// The maximum number of changed entries that a room remembers for an unreachable site.
const MAX_DECISIONS: usize = 16_384;

/// The changes of one offer's entries that the copy may lack.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Decisions {
    /// The offer reflects everything that a copy with this or an earlier version knows.
    known: Version,
    /// When each entry was last changed. New bans are omitted, because no adoption lifts a ban.
    changed: BTreeMap<Key, Version>,
    /// The exclusive bounds of the versions that the offer overrides without knowing them, until the copy confirms it.
    pub overridden: Option<(Version, Version)>,
    /// The first version that the room has issued since it was loaded. No restore can lie after that.
    #[serde(skip)]
    first_since_load: Option<Version>,
}

impl Decisions {
    pub(super) fn on_issued(&mut self, version: Version) {
        self.first_since_load.get_or_insert(version);
    }

    pub(super) fn record(&mut self, key: Key, version: Version) {
        if self.changed.len() == MAX_DECISIONS {
            self.settle(version);
        }
        self.changed.insert(key, version);
    }

    /// Stops comparing the offer with `version` and earlier ones.
    pub(super) fn settle(&mut self, version: Version) {
        self.known = self.known.max(version);
        self.changed.retain(|_, changed| *changed > version);
    }

    /// Lets a copy whose version lies between `start` and `end` save its state, before the offer replaces that.
    pub(super) fn override_between(&mut self, start: Version, end: Version) {
        let (after, before) = self.overridden.unwrap_or((start, end));
        self.overridden = Some((after, before.max(end)));
    }

    /// Like [`Self::settle`], for a version that the copy has and the room has lost.
    pub(super) fn settle_lost(&mut self, stored: Version) {
        self.override_between(self.known, Version(stored.0.saturating_add(1)));
        self.settle(stored);
    }

    /// The bounds of the versions before `current` that a restore may have erased.
    pub(super) fn unseen(&self, current: Version) -> Option<(Version, Version)> {
        let before = self.first_since_load.unwrap_or(current);
        (self.known < before).then_some((self.known, before))
    }

    fn is_decided_after(&self, key: Key, version: Version) -> bool {
        // The second condition holds even if the clock has gone back.
        let is_later = |at: &Version| *at > version || self.first_since_load.is_some_and(|first| *at >= first);
        self.changed.get(&key).is_some_and(is_later)
    }
}

/// What a copy knows and its source has lost.
#[derive(Default)]
pub(super) struct LostChanges {
    /// The removals and the bans.
    pub narrowed: Vec<(BareJid, Affiliation)>,
    is_members_only: bool,
    has_added_members: bool,
}

impl LostChanges {
    fn is_empty(&self) -> bool {
        self.narrowed.is_empty() && !self.is_members_only && !self.has_added_members
    }
}

impl Sharing<'_> {
    /// The copy's objection to a source that offers `offered`.
    pub(super) fn objection_to(&self, offered: &BTreeMap<BareJid, Affiliation>) -> Objection {
        let stored: BTreeMap<_, _> =
            self.offered_entries().map(|row| (&row.jid, row.value.min(Affiliation::Member))).collect();
        let removed =
            offered.iter().filter(|(user, value)| **value == Affiliation::Member && !stored.contains_key(user));
        let differing = stored.iter().filter(|(user, value)| offered.get(**user) != Some(*value));
        let mut entries: Vec<_> = removed.map(|(user, _)| (user.clone(), Affiliation::None)).collect();
        entries.extend(differing.map(|(user, value)| ((*user).clone(), *value)));
        // The list may be cut, so the entries that narrow access come first.
        entries.sort_by_key(|(_, value)| *value == Affiliation::Member);
        let shares = self.room.info.shares();
        let is_members_only = self.room.info.config().members_only && !shares.is_invited_copy();
        let relayed = shares.source.as_ref().and_then(|source| source.relayed);
        Objection { entries, is_members_only, relayed, ..Objection::default() }
    }

    pub(super) fn handle_objection(&mut self, copy: &BareJid, stored: Version, objection: &Objection) {
        let Some(offer) = self.room.peer_features.offers.by_copy.get(copy) else { return };
        if stored == offer.state.version() || stored <= offer.decisions.known {
            return self.room.offers().handle_report(copy, stored);
        }
        let is_ahead = stored > offer.state.version() && offer.decisions.first_since_load.is_none();
        let shares = self.room.info.shares();
        // A relay has no state of its own to recover. Its source knows better than its copy.
        let is_relay = shares.source().is_some() || shares.is_invited_copy();
        let is_informed = is_relay && self.room.federation.sharing.has_heard_source;
        if is_informed && self.object_for(copy, stored, objection) {
            return;
        }
        let lost =
            if is_informed { LostChanges::default() } else { self.room.offers().lost_changes(copy, stored, objection) };
        if !lost.is_empty() && self.room.info.shares().source().is_some() {
            return;
        }
        let adopted = if is_relay { 0 } else { self.adopt(&lost.narrowed) };
        let Some(offer) = self.room.peer_features.offers.by_copy.get_mut(copy) else { return };
        offer.is_members_only |= lost.is_members_only;
        offer.keeps_copy |= lost.has_added_members || objection.is_partial && !is_informed;
        if !objection.is_partial || adopted == 0 {
            offer.decisions.settle_lost(stored);
        }
        offer.supersede(stored, self.now);
        offer.save(copy, &mut self.room.outbox);
        self.room.federation.sharing.invalidate();
        if !is_relay && (is_ahead || !lost.is_empty()) {
            self.announce_restore(copy);
        }
    }

    /// Returns the number of entries that have changed.
    pub(super) fn adopt(&mut self, entries: &[(BareJid, Affiliation)]) -> usize {
        let mut adopted = 0;
        let mut bytes = self.room.affiliations.bytes(true);
        for (user, value) in entries {
            let growth = if self.room.affiliations.get(user).is_some() { 0 } else { entry_bytes(user, None, None) };
            if growth == 0 || bytes + growth <= MAX_AFFILIATION_BYTES {
                bytes += growth;
                affiliation::set(self.room, user, *value, None, None, false);
                adopted += 1;
            }
        }
        adopted
    }

    pub(super) fn announce_restore(&mut self, copy: &BareJid) {
        if std::mem::replace(&mut self.room.federation.sharing.has_announced_restore, true) {
            return;
        }
        self.room.outbox.push(Effect::RestoreDetected(copy.clone()));
        let text = format!(
            "This site seems to have been restored from a backup, because {} has a newer state of this room. Removals \
             and bans of other sites' users still apply. Check the other members and the settings.",
            copy.domain()
        );
        notice::post(self.room, NoticeKind::Announcement, copy, &text);
    }
}

impl PeerFeature<'_, Offers> {
    pub(super) fn lost_changes(&self, copy: &BareJid, stored: Version, objection: &Objection) -> LostChanges {
        let mut lost = LostChanges::default();
        let Some(offer) = self.state.by_copy.get(copy) else { return lost };
        let is_undecided = |key| !offer.decisions.is_decided_after(key, stored);
        let is_of_site = |user: &BareJid| {
            next_site(self.room.info.site(), user).is_some_and(|peer| *peer.domain == *copy.domain().as_str())
        };
        let members =
            self.room.affiliations.iter().filter(|row| objection.is_deleted && row.value >= Affiliation::Member);
        let removed = members.map(|row| (row.jid.clone(), Affiliation::None));
        for (user, theirs) in objection.entries.iter().cloned().chain(removed) {
            let ours = self.room.affiliations.get(&user).map_or(Affiliation::None, |row| row.value);
            if !is_undecided(key_of(&user)) {
                continue;
            }
            if theirs >= Affiliation::Member {
                lost.has_added_members |= ours < Affiliation::Member;
            } else if theirs < ours && is_of_site(&user) {
                lost.narrowed.push((user, theirs));
            }
        }
        let is_open = !self.room.info.config().members_only && !offer.is_members_only;
        lost.is_members_only = objection.is_members_only && is_open && is_undecided(EVERYBODY);
        lost
    }
}
