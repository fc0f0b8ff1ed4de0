//! Decides which accounts a message concerns, and which of them may read it now.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_federation::sharing::Source;
use warren_model::conversation::is_conversation;
use warren_model::notification::Reason;
use warren_model::{Affiliation, BookmarkFor, Group};
use warren_xmpp::{Content, ns};

use crate::feature::urgent::is_guest_of_any_site;
use crate::feature::{activity, outsiders};
use crate::federation::{FederationState, Topology};
use crate::payload::Payload;
use crate::state::{DecodedRow, Occupant, RoomInfo, RoomView};

/// The addressees of a message, in the order of their [`Reason`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Audience {
    Followers,
    Everyone,
    User(BareJid),
}

/// Whether `user` is neither the author nor blocks the author, by address or by nick.
pub(super) fn accepts_author(info: &RoomInfo, user: &BareJid, author: &Jid, nick: &str) -> bool {
    let blocklist = info.site().blocklists.as_ref().and_then(|lists| lists.of(user));
    let is_blocked = blocklist.is_some_and(|list| {
        list.covers(author) || info.jid().with_resource_str(nick).is_ok_and(|occupant| list.covers(&occupant))
    });
    let is_author = author.node() == user.node() && author.domain() == user.domain();
    !is_author && !is_blocked
}

/// The accounts of this site that belong to the room and may read it.
#[derive(Clone, Copy)]
pub(super) struct Readers<'a> {
    pub view: RoomView<'a>,
    federation: &'a FederationState,
}

impl<'a> Readers<'a> {
    pub(super) fn new(view: RoomView<'a>, federation: &'a FederationState) -> Self {
        Self { view, federation }
    }

    /// The audiences of a new message, apart from its urgency. The cost does not depend on the size of the room.
    pub(super) fn audiences_of(self, logged: &DecodedRow, content: &Content) -> BTreeSet<Audience> {
        let mut audiences = BTreeSet::new();
        let (Payload::Message(message), Some(author)) = (&logged.payload, &logged.row.jid) else { return audiences };
        let is_correction = content.has_ns(ns::CORRECT);
        if !is_correction && self.followers().next().is_some() {
            audiences.insert(Audience::Followers);
        }
        if is_guest_of_any_site(author) {
            return audiences;
        }
        let mentions = message.mentions.iter().flatten().filter(|mention| !mention.repeated);
        if mentions.clone().any(|mention| mention.all) {
            audiences.insert(Audience::Everyone);
        }
        let mut users: Vec<_> = mentions.filter_map(|mention| mention.user.as_ref()).collect();
        if !is_correction && is_conversation(self.view.info.jid()) {
            users.extend(self.view.affiliations.iter().map(|row| &row.jid));
        }
        users.retain(|user| self.is_reached_by_mention(user) && self.accepts(user, logged));
        audiences.extend(users.into_iter().cloned().map(Audience::User));
        audiences
    }

    pub(super) fn among(self, audience: &Audience) -> BTreeSet<BareJid> {
        let mut users: BTreeSet<_> = match audience {
            Audience::Followers => self.followers().cloned().collect(),
            Audience::Everyone => self.candidates(),
            Audience::User(user) => {
                return self.is_reached_by_mention(user).then(|| user.clone()).into_iter().collect();
            }
        };
        users.retain(|user| self.contains(user));
        users
    }

    /// Why a message for `audience` concerns `user`, who is [`Self::among`] it.
    pub(super) fn reason(self, audience: &Audience, user: &BareJid) -> Reason {
        match audience {
            Audience::Followers => Reason::Follower,
            Audience::Everyone if self.is_present(user) || self.is_listed(user) => Reason::Everyone,
            Audience::Everyone => Reason::Bookmarked,
            Audience::User(_) => Reason::Personal,
        }
    }

    pub(super) fn accepts(self, user: &BareJid, logged: &DecodedRow) -> bool {
        logged.row.jid.as_ref().is_some_and(|author| accepts_author(self.view.info, user, author, &logged.row.nick))
    }

    /// The site's accounts that have a device, whether or not they belong to the room.
    pub(super) fn with_device(self) -> impl Iterator<Item = &'a BareJid> {
        self.view.info.site().groups.iter().flat_map(|groups| groups.members(&Group::Pageable))
    }

    /// What each connected equal site has announced about the people whom its side can page.
    pub(super) fn pageable_elsewhere(self) -> impl Iterator<Item = Option<&'a BTreeSet<u64>>> {
        self.federation.equal_neighbours(self.view.info.policy()).map(|(_, keys)| keys)
    }

    pub(super) fn has_unequal_peer(self) -> bool {
        self.federation.peers().any(|peer| !self.view.info.policy().is_equal(peer))
    }

    /// The number of connected equal sites that ring a shared phone before this one. The first in their list leads, and
    /// the others follow by address.
    pub(super) fn rank(self) -> u32 {
        let info = self.view.info;
        let policy = info.policy();
        let Some(first) = policy.uplink_candidates().next() else { return 0 };
        let neighbours = self.federation.equal_neighbours(policy).map(|(room, _)| room);
        let tree = neighbours.chain(self.federation.relayed_rooms(policy).map(|(room, _)| room));
        let earlier: BTreeSet<_> = tree.filter(|room| *room == first || *room < info.jid()).collect();
        earlier.len().try_into().unwrap_or(u32::MAX)
    }

    fn followers(self) -> impl Iterator<Item = &'a BareJid> {
        let info = self.view.info;
        info.site().groups.iter().flat_map(move |groups| groups.members(&Group::FollowersOf(info.jid().clone())))
    }

    /// A superset of the readers.
    fn candidates(self) -> BTreeSet<BareJid> {
        let view = self.view;
        let site = view.info.site();
        let listed = view.affiliations.iter().map(|row| row.jid.clone());
        let mut users: BTreeSet<_> = listed.chain(view.occupants.local().map(Occupant::bare)).collect();
        if let Some(list) = site.people.sites.get(&site.domain)
            && let Ok(domain) = BareJid::new(&list.header.users)
            && self.is_bookmarked_for(&domain)
        {
            users.extend(list.names.people().filter_map(|(name, _)| BareJid::new(&format!("{name}@{domain}")).ok()));
        }
        users
    }

    fn contains(self, user: &BareJid) -> bool {
        let site = self.view.info.site();
        if !site.has_push || user.node().is_none() || !site.is_account(user) {
            return false;
        }
        self.is_present(user) || (self.is_listed(user) || self.is_bookmarked_for(user)) && self.may_read(user)
    }

    pub(super) fn is_reached_by_mention(self, user: &BareJid) -> bool {
        let info = self.view.info;
        self.contains(user) || info.site().has_push && outsiders::are_reachable(info, user) && self.may_read(user)
    }

    fn is_present(self, user: &BareJid) -> bool {
        self.view.occupants.local_clients_of(user).next().is_some()
    }

    fn may_read(self, user: &BareJid) -> bool {
        let view = self.view;
        activity::may_read_while_absent(view, user)
            && !Topology::new(view.info, self.federation, view.occupants).is_banned_remotely(user, view.now)
    }

    /// The creator of a room can add any address to its list, so there an entry counts only after a join.
    fn is_listed(self, user: &BareJid) -> bool {
        let info = self.view.info;
        self.view.affiliations.get(user).is_some_and(|row| {
            info.is_declared()
                || is_conversation(info.jid())
                || row.nick.is_some()
                || row.last_nick.is_some()
                || row.managed && info.shares().active_source().is_some_and(Source::has_declared_original)
        })
    }

    /// Whether the room adds itself to the room list of a user, or of all users of a domain.
    fn is_bookmarked_for(self, address: &BareJid) -> bool {
        match self.view.info.config().bookmark() {
            Some(BookmarkFor::Everybody) => true,
            Some(BookmarkFor::Members) => self.view.affiliations.listed(address) >= Affiliation::Member,
            None => false,
        }
    }
}
