//! The index of the people who belong to a room and are not in it now.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::people::Lookup;
use warren_model::{Affiliation, Role};

use crate::feature::{affiliation, people};
use crate::federation::presence::Listings;
use crate::search::fold_name;
use crate::state::{Occupant, RoomInfo, RoomView};

#[derive(Debug)]
pub(super) struct Absent {
    /// Sorted by folded name, because an order by address would hint at the accounts of an anonymous room.
    sorted: BTreeSet<(String, BareJid)>,
    names: BTreeMap<BareJid, String>,
    /// The people who take part through the upstream room.
    upstream: BTreeSet<BareJid>,
    is_members_only: bool,
    is_non_anonymous: bool,
}

impl Absent {
    pub(super) fn of(view: RoomView<'_>, listings: &Listings) -> Self {
        let mut absent = Self {
            sorted: BTreeSet::new(),
            names: BTreeMap::new(),
            upstream: BTreeSet::new(),
            is_members_only: view.info.config().members_only,
            is_non_anonymous: view.info.is_non_anonymous(),
        };
        for user in view.affiliations.iter().map(|row| &row.jid).chain(listings.users()) {
            absent.update(view, listings, user);
        }
        absent
    }

    pub(super) fn is_outdated(&self, info: &RoomInfo) -> bool {
        self.is_members_only != info.config().members_only || self.is_non_anonymous != info.is_non_anonymous()
    }

    pub(super) fn update(&mut self, view: RoomView<'_>, listings: &Listings, user: &BareJid) {
        if let Some((user, name)) = self.names.remove_entry(user) {
            self.sorted.remove(&(name, user));
        }
        self.upstream.remove(user);
        let listing = listings.remote(user);
        let people = &view.info.site().people;
        if view.occupants.of_account(user).next().is_none()
            && let Some(name) = name_of(view, listings, user)
            && !affiliation::is_domain_entry(user)
            && match listing {
                Some(listing) => !listing.is_account_gone(user, people),
                None => belongs_to_room(view, user) && people.person(user) != Lookup::Missing,
            }
        {
            let name = fold_name(name);
            self.sorted.insert((name.clone(), user.clone()));
            self.names.insert(user.clone(), name);
            if listing.is_some_and(|listing| listing.is_from_upstream(view.info)) {
                self.upstream.insert(user.clone());
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.sorted.len()
    }

    pub(super) fn upstream_len(&self) -> usize {
        self.upstream.len()
    }

    pub(super) fn users(&self) -> impl Iterator<Item = &BareJid> {
        self.sorted.iter().map(|(_, user)| user)
    }
}

/// Whether the user has an entry in the affiliation list, and may enter.
pub(crate) fn belongs_to_room(view: RoomView<'_>, user: &BareJid) -> bool {
    let lowest = if view.info.config().members_only { Affiliation::Member } else { Affiliation::None };
    view.affiliations.get(user).is_some() && view.affiliation(user) >= lowest
}

/// A person who has never had a nick in the room has a name only if XEP-0045 lets every occupant list the account.
pub(super) fn name_of<'a>(view: RoomView<'a>, listings: &'a Listings, user: &BareJid) -> Option<&'a str> {
    if let Some(listing) = listings.remote(user) {
        return Some(&listing.nick);
    }
    let info = view.info;
    let row = view.affiliations.get(user)?;
    match row.nick.as_deref().or(row.last_nick.as_deref()) {
        None if info.is_non_anonymous() && (row.value <= Affiliation::Member || info.config().members_only) => {
            Some(row.jid.node()?.as_str())
        }
        nick => nick,
    }
}

/// A room that hides occupants lists no absent people, because that list would show who is present.
fn has_list(info: &RoomInfo) -> bool {
    !people::hides_people(info) && !is_conversation(info.jid())
}

pub(crate) fn shows_absent_people_to(info: &RoomInfo, role: Role) -> bool {
    has_list(info) && info.config().owners.member_list.as_ref().is_none_or(|roles| roles.contains(&role))
}

pub(super) fn is_visible_to(view: RoomView<'_>, reader: &Occupant) -> bool {
    shows_absent_people_to(view.info, reader.role)
        || has_list(view.info) && view.affiliation(&reader.bare()) >= Affiliation::Admin
}
