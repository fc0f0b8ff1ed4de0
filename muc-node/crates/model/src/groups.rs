//! The groups of direct users, to which rooms grant affiliations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jid::BareJid;

use crate::RoomId;

/// The start of every guest's localpart. No other account may have such a name.
pub const GUEST_PREFIX: &str = "guest-";

/// A set of direct users.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// A group of the identity provider, or of local accounts.
    Named(Box<str>),
    /// The guests that have accepted an invitation link for this room. They are members of the room.
    GuestsOf(RoomId),
    /// Like [`Self::GuestsOf`], for a declared room that had no id when the link was last checked.
    GuestsOfDeclared(BareJid),
    /// The members of [`crate::ClientsConfig::admin_group`].
    Admins,
    /// The accounts that have chosen push notifications for all messages of this room. This grants nothing.
    FollowersOf(BareJid),
    /// The accounts that have a device to which this site sends pages. This grants nothing.
    Pageable,
    /// The member of [`Self::Pageable`] whose ntfy topic has this digest, if the equal sites have that topic too. Browsers
    /// are never shared.
    SharedTopic(u64),
    /// The members of [`Self::Pageable`] whose ntfy topic only this site has.
    LocalTopic,
}

/// The members of every group. A clone shares each group's member set until that group changes, so comparing two
/// versions costs little for unchanged groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Groups(BTreeMap<Group, Arc<BTreeSet<BareJid>>>);

impl Groups {
    /// The members of `group`.
    pub fn members(&self, group: &Group) -> &BTreeSet<BareJid> {
        static EMPTY: BTreeSet<BareJid> = BTreeSet::new();
        self.0.get(group).map_or(&EMPTY, |members| members)
    }

    /// The names of the [`Group::Named`] that have members.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|group| if let Group::Named(name) = group { Some(&**name) } else { None })
    }

    /// The member of each [`Group::SharedTopic`], and its digest.
    pub fn shared_topics(&self) -> impl Iterator<Item = (&BareJid, u64)> {
        let groups = self.0.range(Group::SharedTopic(0)..=Group::SharedTopic(u64::MAX));
        groups.filter_map(|(group, members)| match group {
            Group::SharedTopic(digest) => Some((members.first()?, *digest)),
            _ => None,
        })
    }

    /// The users who are members of `group` in only one of the two versions.
    pub fn changed_members<'a>(
        &'a self,
        other: &'a Self,
        group: &Group,
    ) -> impl Iterator<Item = &'a BareJid> + use<'a> {
        let (ours, theirs) = (self.members(group), other.members(group));
        (!std::ptr::eq(ours, theirs)).then(|| ours.symmetric_difference(theirs)).into_iter().flatten()
    }

    /// Adds `user` to `group`.
    pub fn insert(&mut self, group: Group, user: BareJid) {
        Arc::make_mut(self.0.entry(group).or_default()).insert(user);
    }

    /// Removes `user` from `group`.
    pub fn remove(&mut self, group: &Group, user: &BareJid) {
        let Some(members) = self.0.get_mut(group) else { return };
        Arc::make_mut(members).remove(user);
        if members.is_empty() {
            self.0.remove(group);
        }
    }
}
