//! The affiliation list, and its indexes for reserved nicks and notifications.

mod mentions;
mod versions;

use std::collections::BTreeMap;
use std::ops::Deref;

use jid::{BareJid, NodePart};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, AffiliationRow, Row};

use versions::Versions;

use super::{Home, Occupant, Outbox, RoomInfo, entry_bytes};
use crate::confusables::skeletons;

pub(crate) use mentions::{MentionIndex, mention_key};
pub(crate) use versions::mask_ban;

/// A room's affiliation list, with one entry for each user or domain. An entry whose affiliation is `none` only
/// reserves a nick, or keeps an absent user in the list of people.
#[derive(Debug, Default)]
pub(crate) struct Affiliations {
    entries: BTreeMap<BareJid, AffiliationRow>,
    /// The owner of each reserved nick. The keys are the nick's [`skeletons`], so that lookalike nicks match too.
    reserved_nicks: BTreeMap<Box<str>, BareJid>,
    mentions: MentionIndex,
    versions: Versions,
    /// The addresses whose entries have changed since [`Self::take_changed`].
    changed: Vec<BareJid>,
}

impl Affiliations {
    /// Restores the list from its stored rows.
    pub(crate) fn restore(rows: Vec<AffiliationRow>) -> Self {
        // Insert the rows in JID order. If two rows reserve the same nick, the winner then does not depend on the order
        // in which the store returns them.
        let rows: BTreeMap<_, _> = rows.into_iter().map(|row| (row.jid.clone(), row)).collect();
        let mut list = Self::default();
        for row in rows.into_values() {
            list.insert(row);
        }
        list.changed = Vec::new();
        list
    }

    pub(crate) fn take_changed(&mut self) -> Vec<BareJid> {
        std::mem::take(&mut self.changed)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The entry with exactly this JID.
    pub(crate) fn get(&self, jid: &BareJid) -> Option<&AffiliationRow> {
        self.entries.get(jid)
    }

    /// All entries, ordered by JID.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &AffiliationRow> {
        self.entries.values()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The index for finding the recipients of notifications.
    pub(crate) fn mentions(&self) -> &MentionIndex {
        &self.mentions
    }

    /// Inserts and indexes an entry, in memory only.
    pub(crate) fn insert(&mut self, row: AffiliationRow) {
        let nick_skeletons = row.nick.as_deref().map(skeletons).into_iter().flatten();
        self.reserved_nicks.extend(nick_skeletons.map(|skeleton| (skeleton, row.jid.clone())));
        self.mentions.extend([&row]);
        self.changed.push(row.jid.clone());
        self.entries.insert(row.jid.clone(), row);
    }

    /// Removes a user's entry, including its reserved nick and notification preference, from memory only.
    pub(crate) fn remove(&mut self, user: &BareJid) -> Option<AffiliationRow> {
        let row = self.entries.remove(user)?;
        self.changed.push(user.clone());
        for skeleton in row.nick.as_deref().map(skeletons).into_iter().flatten() {
            if self.reserved_nicks.get(&skeleton) == Some(user) {
                self.reserved_nicks.remove(&skeleton);
            }
        }
        self.mentions.remove(&row);
        Some(row)
    }

    /// Replaces and stores an entry whose affiliation is unchanged.
    pub(crate) fn update(&mut self, row: AffiliationRow, outbox: &mut Outbox) {
        self.remove(&row.jid);
        self.insert(row.clone());
        outbox.persist(Row::Affiliation(row));
    }

    /// Starts a series of tentative changes, which are undone when the returned [`Trial`] is dropped.
    pub(crate) fn trial(&mut self) -> Trial<'_> {
        Trial { list: self, undo_log: Vec::new() }
    }

    /// The effective affiliation of a user. A service administrator is an owner of every room, except conversations and
    /// the rooms of other sites' users.
    pub(crate) fn effective(&self, user: &BareJid, info: &RoomInfo) -> Affiliation {
        if info.site().is_admin(user) && !is_conversation(info.jid()) && !info.shares().is_invited_copy() {
            return Affiliation::Owner;
        }
        if info.shares().delegation().is_some_and(|delegation| !delegation.admits_users || delegation.bans(user)) {
            return Affiliation::Outcast;
        }
        self.listed_unless_banned(user, info)
    }

    /// Like [`Self::listed`], but a user who is banned from the whole service, or under the name of an equal site,
    /// is an outcast. Use this method for users who joined on another site, because this site cannot verify that they are its administrators.
    pub(crate) fn listed_unless_banned(&self, user: &BareJid, info: &RoomInfo) -> Affiliation {
        let is_banned = |account: &BareJid| {
            info.site().bans.get(account).is_some()
                || self.get(account).is_some_and(|row| row.value == Affiliation::Outcast)
        };
        if info.site().bans.covering(user).is_some() || info.policy().other_accounts_of(user).iter().any(is_banned) {
            return Affiliation::Outcast;
        }
        // A ban of a domain covers its guests, but its membership does not.
        let applies = |row: &&AffiliationRow| {
            row.value == Affiliation::Outcast || row.jid.node().is_some() || !info.site().is_guest(user)
        };
        self.entry_for(user).filter(applies).map_or(Affiliation::None, |row| row.value)
    }

    /// The size of the index of reserved nicks, which has up to two keys for each nick.
    pub(crate) fn reserved_skeletons(&self) -> usize {
        self.reserved_nicks.len()
    }

    /// A user's affiliation according to the room's own list. Unlike [`Self::effective`], this ignores the service's
    /// administrators and bans.
    pub(crate) fn listed(&self, user: &BareJid) -> Affiliation {
        self.entry_for(user).map_or(Affiliation::None, |row| row.value)
    }

    /// The entry that determines a user's affiliation. In order of precedence, that is the user's own entry, a ban of
    /// `*@domain`, or the entry of the user's domain (XEP-0045 9.2).
    pub(crate) fn entry_for(&self, user: &BareJid) -> Option<&AffiliationRow> {
        // A row that only reserves a nickname is not an affiliation.
        let own = self.get(user).filter(|row| row.value != Affiliation::None);
        own.or_else(|| self.inherited_entry(user))
    }

    /// The entry that applies to a user who has none of their own.
    pub(crate) fn inherited_entry(&self, user: &BareJid) -> Option<&AffiliationRow> {
        self.legacy_ban(user)
            .or_else(|| wildcard_ban(&self.entries, user))
            .or_else(|| self.get(&BareJid::from_parts(None, user.domain())))
    }

    /// Finds a ban that is stored under a Unicode-folded form of the user's address. For example, it
    /// stored a ban of `ᵃnn` as a ban of `ann`. Such a ban applies to both addresses, so that an upgrade lifts no ban.
    /// Other affiliations never match by the folded form.
    fn legacy_ban(&self, user: &BareJid) -> Option<&AffiliationRow> {
        let localpart = user.node().filter(|localpart| !localpart.as_str().is_ascii())?;
        let folded = user.domain().with_node_str(&stringprep::legacy_fold(localpart.as_str())).ok()?;
        self.get(&folded).filter(|row| row.legacy_jid && row.value == Affiliation::Outcast)
    }

    /// The estimated total size in bytes of one kind of entry. If `affiliated` is true, counts the entries that have an
    /// affiliation. Otherwise counts those that only reserve a nick. The two kinds have separate size limits, so that
    /// nick reservations cannot crowd out affiliations.
    pub(crate) fn bytes(&self, affiliated: bool) -> usize {
        let rows = self.iter().filter(|row| (row.value != Affiliation::None) == affiliated);
        rows.map(|row| entry_bytes(&row.jid, row.reason.as_deref(), row.nick.as_deref())).sum()
    }

    pub(crate) fn count_owners(&self) -> usize {
        self.iter().filter(|row| row.value == Affiliation::Owner).count()
    }

    /// The affiliation in a user's own entry, as it is shown to a reader of the list. `bans` is whether the reader may
    /// see bans. If not, an outcast appears unaffiliated.
    pub(crate) fn visible(&self, user: &BareJid, bans: bool) -> Affiliation {
        mask_ban(self.get(user).map_or_default(|row| row.value), bans)
    }

    /// The users who have reserved this nick or a confusable one.
    pub(crate) fn reserved_by(&self, nick: &str) -> impl Iterator<Item = &BareJid> {
        skeletons(nick).into_iter().filter_map(|skeleton| self.reserved_nicks.get(&skeleton))
    }

    /// The nick that a user has reserved.
    pub(crate) fn reserved_nick(&self, user: &BareJid) -> Option<&str> {
        self.get(user)?.nick.as_deref()
    }

    /// The affiliation that an occupant's presence displays. For an occupant who joined on another site, it is the
    /// affiliation that the room on that site reported.
    pub(crate) fn shown(&self, occupant: &Occupant, info: &RoomInfo) -> Affiliation {
        match &occupant.home {
            Home::Local => self.effective(&occupant.bare(), info),
            Home::Peer { affiliation, .. } => *affiliation,
        }
    }
}

/// Tentative changes to the affiliation list, which are undone when this value is dropped. They do not update the
/// indexes of reserved nicks and mentions.
pub(crate) struct Trial<'a> {
    list: &'a mut Affiliations,
    undo_log: Vec<(BareJid, Option<AffiliationRow>)>,
}

impl Trial<'_> {
    /// Replaces a user's entry, or removes it if `row` is `None`.
    pub(crate) fn set(&mut self, user: &BareJid, row: Option<AffiliationRow>) {
        self.undo_log.push((user.clone(), self.list.entries.remove(user)));
        self.list.entries.extend(row.map(|row| (user.clone(), row)));
    }
}

impl Deref for Trial<'_> {
    type Target = Affiliations;

    fn deref(&self) -> &Affiliations {
        self.list
    }
}

impl Drop for Trial<'_> {
    fn drop(&mut self) {
        for (user, row) in self.undo_log.drain(..).rev() {
            self.list.entries.remove(&user);
            self.list.entries.extend(row.map(|row| (user, row)));
        }
    }
}

/// The ban of `*@domain` that applies to `user`. It bans the whole domain, as people who know IRC masks expect.
fn wildcard_ban<'a>(list: &'a BTreeMap<BareJid, AffiliationRow>, user: &BareJid) -> Option<&'a AffiliationRow> {
    // The keys are sorted, and `*` sorts before `+`, letters and digits. If the first key is not below `+`, the list
    // has no wildcard, and no JID needs to be built.
    list.keys().next().filter(|first| first.as_str() < "+")?;
    let wildcard = NodePart::new("*").ok()?.with_domain(user.domain());
    list.get(&wildcard).filter(|row| row.value == Affiliation::Outcast)
}
