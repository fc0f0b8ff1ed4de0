//! The index of the people who belong to a room and are not in it now.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::people::Lookup;
use warren_model::{Affiliation, AffiliationRow};

use crate::feature::{affiliation, people};
use crate::search::fold_name;
use crate::state::{Occupant, RoomInfo, RoomView};

#[derive(Debug)]
pub(super) struct Absent {
    /// Sorted by folded name, because an order by address would hint at the accounts of an anonymous room.
    sorted: BTreeSet<(String, BareJid)>,
    names: BTreeMap<BareJid, String>,
    is_members_only: bool,
    is_non_anonymous: bool,
}

impl Absent {
    pub(super) fn of(view: RoomView<'_>) -> Self {
        let mut absent = Self {
            sorted: BTreeSet::new(),
            names: BTreeMap::new(),
            is_members_only: view.info.config().members_only,
            is_non_anonymous: view.info.is_non_anonymous(),
        };
        for row in view.affiliations.iter() {
            absent.update(view, &row.jid);
        }
        absent
    }

    pub(super) fn is_outdated(&self, info: &RoomInfo) -> bool {
        self.is_members_only != info.config().members_only || self.is_non_anonymous != info.is_non_anonymous()
    }

    pub(super) fn update(&mut self, view: RoomView<'_>, user: &BareJid) {
        if let Some((user, name)) = self.names.remove_entry(user) {
            self.sorted.remove(&(name, user));
        }
        let lowest = if self.is_members_only { Affiliation::Member } else { Affiliation::None };
        if view.occupants.of_account(user).next().is_none()
            && let Some(name) = view.affiliations.get(user).and_then(|row| name_of(view.info, row))
            && !affiliation::is_domain_entry(user)
            && view.affiliation(user) >= lowest
            && !matches!(view.info.site().people.person(user), Lookup::Missing)
        {
            let name = fold_name(name);
            self.sorted.insert((name.clone(), user.clone()));
            self.names.insert(user.clone(), name);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.sorted.len()
    }

    pub(super) fn users(&self) -> impl Iterator<Item = &BareJid> {
        self.sorted.iter().map(|(_, user)| user)
    }
}

/// A person who has never had a nick in the room has a name only if XEP-0045 lets every occupant list the account.
pub(super) fn name_of<'a>(info: &RoomInfo, row: &'a AffiliationRow) -> Option<&'a str> {
    match row.nick.as_deref().or(row.last_nick.as_deref()) {
        None if info.is_non_anonymous() && (row.value <= Affiliation::Member || info.config().members_only) => {
            Some(row.jid.node()?.as_str())
        }
        nick => nick,
    }
}

/// A room that hides occupants lists no absent people, because that list would show who is present.
pub(super) fn is_visible_to(view: RoomView<'_>, reader: &Occupant) -> bool {
    let readers = view.info.config().owners.member_list.as_ref();
    !people::hides_people(view.info)
        && !is_conversation(view.info.jid())
        && (readers.is_none_or(|roles| roles.contains(&reader.role))
            || view.affiliation(&reader.bare()) >= Affiliation::Admin)
}
