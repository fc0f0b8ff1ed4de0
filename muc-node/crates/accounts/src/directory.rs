//! This node's copy of the group memberships of all accounts.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use jid::BareJid;
use warren_model::{Group, Groups, UnixMs};

use super::address;
use super::admins::in_admin_group;
use super::phones::Standing;

#[derive(Debug, Default)]
pub(super) struct Directory {
    groups: Groups,
    /// The active accounts that belong to at least one group.
    members: HashMap<BareJid, Membership>,
    /// The groups that the rooms have.
    published: Option<Arc<Groups>>,
    /// Whether `groups` is known to equal `published`. Each stored read position causes a poll, which must not visit all
    /// groups.
    is_published: bool,
}

#[derive(Debug)]
struct Membership {
    groups: Vec<Group>,
    valid_until: Option<UnixMs>,
}

impl Directory {
    /// Forgets all accounts, before they are read again.
    pub fn clear(&mut self) {
        *self = Self { published: self.published.take(), ..Self::default() };
    }

    /// Records the current state of an account. `others` has the group of an invited guest, and those of the followed
    /// rooms. Returns whether the followed rooms have changed.
    pub fn update<'a>(&mut self, standing: Standing<'_>, others: impl Iterator<Item = &'a Group>, now: UnixMs) -> bool {
        let row = standing.row;
        let config = &standing.settings.clients;
        let Ok(user) = address(&row.name, config) else { return false };
        let named = row.groups.iter().map(|name| Group::Named(name.as_str().into()));
        let is_active = standing.is_member(now);
        let admins = (standing.may_log_in(now) && in_admin_group(&row.groups, config)).then_some(Group::Admins);
        let mut groups: Vec<Group> = named.chain(others.cloned()).chain(admins).filter(|_| is_active).collect();
        groups.sort_unstable();
        let old = self.members.remove(&user).map_or_default(|old| old.groups);
        self.is_published &= old == groups;
        // Both lists are sorted. Touch only the groups that differ, so that the others stay shared with the rooms.
        for group in old.iter().filter(|group| groups.binary_search(group).is_err()) {
            self.groups.remove(group, &user);
        }
        for group in groups.iter().filter(|group| old.binary_search(group).is_err()) {
            self.groups.insert(group.clone(), user.clone());
        }
        let is_followers = |group: &&Group| matches!(group, Group::FollowersOf(_));
        let follows_other_rooms = old.iter().filter(is_followers).ne(groups.iter().filter(is_followers));
        if !groups.is_empty() {
            self.members.insert(user, Membership { groups, valid_until: standing.member_until() });
        }
        follows_other_rooms
    }

    pub fn groups(&self) -> &Groups {
        &self.groups
    }

    pub fn admins(&self) -> &BTreeSet<BareJid> {
        self.groups.members(&Group::Admins)
    }

    /// Removes an account that has been deleted.
    pub fn remove(&mut self, user: &BareJid) {
        if let Some(member) = self.members.remove(user) {
            self.is_published = false;
            member.groups.iter().for_each(|group| self.groups.remove(group, user));
        }
    }

    /// Removes the accounts that have expired.
    pub fn expire(&mut self, now: UnixMs) {
        let expired = self.members.extract_if(|_, member| member.valid_until.is_some_and(|until| until <= now));
        for (user, member) in expired {
            self.is_published = false;
            member.groups.iter().for_each(|group| self.groups.remove(group, &user));
        }
    }

    /// Returns the groups if they differ from the last result.
    pub fn take_change(&mut self) -> Option<Arc<Groups>> {
        if std::mem::replace(&mut self.is_published, true) {
            return None;
        }
        if let Some(published) = self.published.as_deref().filter(|published| **published == self.groups) {
            // Share the member sets again after a reload, so that the next comparison is cheap.
            self.groups.clone_from(published);
            return None;
        }
        Some(self.published.insert(Arc::new(self.groups.clone())).clone())
    }
}
