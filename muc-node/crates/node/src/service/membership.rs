//! Decides of which rooms a user is a member, without loading them. The room list needs that for members-only rooms,
//! and for a user to whom the site is closed.
//!
//! The answer combines the stored affiliation lists with the declarations and the groups, which an unloaded room has not
//! applied yet. It follows `Affiliations::effective` in `warren_room`, except that service administrators get no rooms.

use std::collections::{BTreeMap, VecDeque};

use jid::{BareJid, NodePart};
use warren_control::Registry;
use warren_model::query::Memberships as Stored;
use warren_model::{Affiliation, AffiliationRow, DeclaredMembers, Group, Query, RecordRow};
use warren_room::Site;
use warren_xmpp::Stanza;

use crate::Request;
use crate::io::READ_MEMBERSHIPS;

/// Maximum number of requests that wait for their user's entries.
const MAX_WAITING_REQUESTS: usize = 1000;
/// A user to whom the site is closed is refused while this many requests wait, so that strangers cannot fill the queue.
const MAX_REQUESTS_BEFORE_STRANGER: usize = 100;

/// The requests for the room list that wait for their user's entries. The store is reading those of the first.
#[derive(Debug, Default)]
pub(super) struct Lookups(VecDeque<Lookup>);

#[derive(Debug)]
struct Lookup {
    user: BareJid,
    others: Vec<BareJid>,
    request: Stanza,
}

impl Lookups {
    pub(super) fn has_room_for(&self, user: &BareJid, site: &Site) -> bool {
        self.0.len() < if site.is_open_to(user) { MAX_WAITING_REQUESTS } else { MAX_REQUESTS_BEFORE_STRANGER }
    }

    pub(super) fn push(&mut self, user: BareJid, request: Stanza, site: &Site, requests: &mut Vec<Request>) {
        let [_, wildcard, domain] = addresses(&user);
        let others = [wildcard, domain].into_iter().chain(other_accounts(&user, site)).collect();
        self.0.push_back(Lookup { user, others, request });
        if self.0.len() == 1 {
            self.read_first(requests);
        }
    }

    /// Takes the request whose read has ended, and starts the next read.
    pub(super) fn pop(&mut self, requests: &mut Vec<Request>) -> Option<(BareJid, Stanza)> {
        let Lookup { user, request, .. } = self.0.pop_front()?;
        self.read_first(requests);
        Some((user, request))
    }

    fn read_first(&self, requests: &mut Vec<Request>) {
        if let Some(Lookup { user, others, .. }) = self.0.front() {
            let query = Query::Memberships { user: user.clone(), others: others.clone() };
            requests.push(Request::Read(READ_MEMBERSHIPS, query));
        }
    }
}

/// The addresses of the entries that can apply to `user`: the user, `*@domain` and the domain.
fn addresses(user: &BareJid) -> [BareJid; 3] {
    let domain = BareJid::from_parts(None, user.domain());
    let wildcard = NodePart::new("*").map_or_else(|_| domain.clone(), |node| node.with_domain(user.domain()));
    [user.clone(), wildcard, domain]
}

/// The accounts whose ban covers `user` in a room on the equal sites.
fn other_accounts(user: &BareJid, site: &Site) -> Vec<BareJid> {
    if site.is_home_user(user) && site.peers.values().any(|peer| peer.is_equal) {
        site.namesakes_on_equal_sites(user)
    } else {
        Vec::new()
    }
}

/// The rooms of one user.
pub(super) struct Memberships<'a> {
    addresses: [BareJid; 3],
    other_accounts: Vec<BareJid>,
    /// The stored entries by room. Those of groups are omitted, because they may be outdated.
    stored: BTreeMap<BareJid, Vec<AffiliationRow>>,
    /// The rooms that have dismissed the user or remember another site's ban, each with the key of that record.
    records: Vec<(BareJid, String)>,
    registry: &'a Registry,
    site: &'a Site,
}

impl<'a> Memberships<'a> {
    pub(super) fn new(user: &BareJid, read: Stored, registry: &'a Registry, site: &'a Site) -> Self {
        let Stored { entries, records } = read;
        let mut stored: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (room, row) in entries.into_iter().filter(|(_, row)| !row.is_from_group()) {
            stored.entry(room).or_default().push(row);
        }
        Self { addresses: addresses(user), other_accounts: other_accounts(user, site), stored, records, registry, site }
    }

    /// Whether the user may use `room` without being a member, unless it is members-only.
    pub(super) fn is_open(&self, room: &BareJid) -> bool {
        let [user, ..] = &self.addresses;
        let clients = || self.registry.audience(room)?.1;
        self.site.is_open_to(user) || clients().is_some_and(|it| it.clients.open_to.covers(user.domain().as_str()))
    }

    /// Whether the user is at least a member of `room`. `applied` is the declaration that the stored room has, if known.
    pub(super) fn is_member(&self, room: &BareJid, applied: Option<&DeclaredMembers>) -> bool {
        let [user, wildcard, domain] = &self.addresses;
        let (declared, clients) = self.registry.audience(room).unzip();
        let pending = declared.filter(|declared| !applied.is_some_and(|applied| applied.has_same_list(declared)));
        let entry = |address: &BareJid| {
            let stored = self.stored.get(room).and_then(|rows| rows.iter().find(|row| row.jid == *address));
            let value = match pending {
                None => stored.map(|row| row.value),
                Some(declared) => {
                    let kept = stored.filter(|row| !row.managed && !declared.is_authoritative);
                    declared.get(address).or(kept.map(|row| row.value))
                }
            };
            value.filter(|value| *value != Affiliation::None)
        };
        // A ban of a domain covers its guests, but its membership does not.
        let affiliation = entry(user)
            .or_else(|| entry(wildcard).filter(|value| *value == Affiliation::Outcast))
            .or_else(|| entry(domain).filter(|value| *value == Affiliation::Outcast || !self.site.is_guest(user)));
        let is_in_group = |name: &str| {
            self.site.groups.as_ref().is_some_and(|groups| groups.members(&Group::Named(name.into())).contains(user))
        };
        let is_listed = match affiliation {
            Some(value) => value >= Affiliation::Member,
            None => clients.flatten().is_some_and(|room| room.clients.groups.keys().any(|name| is_in_group(name))),
        };
        let has_record = |kind: &str, account: &BareJid| {
            self.records.iter().any(|(of, key)| of == room && *key == format!("{kind} {account}"))
        };
        let is_banned = |account: &BareJid| {
            self.site.bans.get(account).is_some()
                || entry(account) == Some(Affiliation::Outcast)
                || has_record(RecordRow::REMOTE_BAN, account)
        };
        is_listed
            && !has_record(RecordRow::DISMISSAL, user)
            && !has_record(RecordRow::REMOTE_BAN, user)
            && self.site.ban_of_local_user(user).is_none()
            && !(declared.is_some_and(|it| it.has_equal_sites) && self.other_accounts.iter().any(is_banned))
    }
}
