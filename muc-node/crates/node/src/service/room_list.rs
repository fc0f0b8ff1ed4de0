//! The service's room list, which is used for disco#items, admin commands and the quotas on room creation. *Declared*
//! rooms, which a FederatedRoom object configures, are listed from those objects. This module caches the rest: the
//! user-created rooms, and which rooms are hidden or members-only. It omits private conversations.
//!
//! A standalone node reads the list from the store once and then observes every change. A cluster member does not see
//! changes to other nodes' rooms, so it rereads the list when a request finds it more than a second old.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_control::Registry;
use warren_model::conversation::is_conversation;
use warren_model::peer::route_to;
use warren_model::query::RoomSummary;
use warren_model::{DeclaredMembers, Now, Query, RoomConfig, ServiceLimits, UnixMs};
use warren_room::{CopyKind, EMPTY_ROOM_TTL, Site, copy, stored_config};
use warren_xmpp::Stanza;

use super::membership::Memberships;
use crate::Request;
use crate::io::READ_ROOM_LIST;

/// Maximum age of the cached list in a cluster. It is also the minimum time between two reads, including retries.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of requests that wait for the list to be read.
const MAX_WAITING_REQUESTS: usize = 1000;
/// Maximum number of copies of each kind from a peer without `limits.maxRooms`.
const DEFAULT_MAX_COPIES_PER_PEER: u32 = 1000;
/// Maximum number of rooms that the users of one other site have created on this hub.
const MAX_HOSTED_ROOMS_PER_SITE: usize = 100;
/// The number of rooms per store query.
const PAGE_SIZE: usize = 1000;

/// The cached data of one room.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct ListEntry {
    title: Box<str>,
    /// Hides an open room. A members-only room is listed for its members regardless.
    hidden: bool,
    members_only: bool,
    /// The declaration that the room has last applied.
    applied: Option<Box<DeclaredMembers>>,
    /// Whether a user created the room. Otherwise a FederatedRoom object declares it.
    user_created: bool,
    /// The user whose quota the room counts against.
    creator: Option<BareJid>,
    on_demand: bool,
    all_sites: bool,
    /// For an empty on-demand room (a local mirror of a peer's room), the time when it became empty.
    empty_since: Option<UnixMs>,
    /// The room of another site that this one joins.
    upstream: Option<BareJid>,
}

impl ListEntry {
    /// Returns `None` for a room that a FederatedRoom object declares and that is neither hidden nor
    /// members-only. It needs no entry, because that object has all the data for the list.
    fn from_config(config: &RoomConfig) -> Option<Self> {
        let creation = config.owners.user_created.as_ref();
        let hidden = config.owners.hidden || creation.is_some_and(|creation| creation.locked.is_some());
        let creator = creation.and_then(|creation| creation.by.clone());
        let (title, empty_since) = ((*config.title).into(), creation.and_then(|creation| creation.empty_since));
        let members_only = config.members_only && (creation.is_some() || !config.is_placeholder());
        (creation.is_some() || hidden || members_only).then(|| Self {
            title,
            hidden,
            members_only,
            applied: creation.is_none().then(|| Box::new(config.into())),
            user_created: creation.is_some(),
            creator,
            on_demand: creation.is_some_and(|creation| creation.on_demand),
            all_sites: config.owners.all_sites,
            empty_since,
            upstream: config.uplink().map(|uplink| uplink.room.clone()),
        })
    }
}

/// A request that needs the room list.
#[derive(Debug)]
pub(super) enum ListRequest {
    /// A disco#items query.
    Disco(Stanza),
    /// A direct user's request to another site's address of a room.
    Locate(Stanza),
    /// A site's subscription, which concerns the rooms that users have created for all sites.
    Subscribe(Stanza),
    /// An administrator's command to list all rooms, starting at this address.
    AdminList(Stanza, String),
    /// An administrator's command to destroy this room, with the reason.
    Destroy(Stanza, BareJid, String),
    /// A user wants to create a room, which requires a quota check.
    Create { room: BareJid, by: BareJid },
}

/// When a request can be served.
#[derive(Debug)]
pub(super) enum Admitted {
    /// Serve the request now, from the cached list.
    Serve(ListRequest),
    /// The request waits for [`RoomList::handle_page`] to return it.
    Queued,
    /// The list has never been read, and too many requests are waiting for it.
    Refused(ListRequest),
}

/// The cached list, and the requests that wait for it to be read.
#[derive(Debug, Default)]
pub(super) struct RoomList {
    /// Whether this is the only node. It then sees every change to a room, so the list never becomes stale.
    standalone: bool,
    entries: BTreeMap<BareJid, ListEntry>,
    /// When the last read began.
    read_at: Option<Duration>,
    /// `Some` while the list is being read from the store. Holds the rooms that have changed on this node since the
    /// read began. These entries override the result of the read.
    changes_during_read: Option<BTreeMap<BareJid, Option<ListEntry>>>,
    /// The entries from the pages that the current read has returned so far.
    partial_result: BTreeMap<BareJid, ListEntry>,
    /// Whether any read has completed.
    complete: bool,
    waiting: Vec<ListRequest>,
}

impl RoomList {
    pub(super) fn new(standalone: bool) -> Self {
        Self { standalone, ..Self::default() }
    }

    /// Records a room's new configuration.
    pub(super) fn update(&mut self, room: &BareJid, config: &RoomConfig) {
        if !is_conversation(room) {
            self.set(room, ListEntry::from_config(config));
        }
    }

    /// Records a room's destruction.
    pub(super) fn remove(&mut self, room: &BareJid) {
        self.set(room, None);
    }

    /// Removes a room that does not exist in the store, if it is listed.
    pub(super) fn forget(&mut self, room: &BareJid) {
        if self.entries.contains_key(room) {
            self.remove(room);
        }
    }

    fn set(&mut self, room: &BareJid, entry: Option<ListEntry>) {
        if let Some(changed) = &mut self.changes_during_read {
            changed.insert(room.clone(), entry.clone());
        }
        match entry {
            Some(entry) => self.entries.insert(room.clone(), entry),
            None => self.entries.remove(room),
        };
    }

    /// Lets a request pass if the cached list is fresh, and otherwise queues it until the list has been read.
    pub(super) fn admit(&mut self, request: ListRequest, now: Now) -> Admitted {
        let recent = self.standalone || self.read_at.is_some_and(|at| now.mono < at + REFRESH_INTERVAL);
        if self.complete && self.changes_during_read.is_none() && recent {
            return Admitted::Serve(request);
        }
        if self.waiting.len() < MAX_WAITING_REQUESTS {
            self.waiting.push(request);
            return Admitted::Queued;
        }
        // Serve a stale list when the queue is full, so that a flood of queries cannot block room creation.
        if self.complete { Admitted::Serve(request) } else { Admitted::Refused(request) }
    }

    /// Starts reading the list if requests are waiting and the last read began long enough ago.
    pub(super) fn refresh(&mut self, domain: &str, now: Now, requests: &mut Vec<Request>) {
        let is_due = self.read_at.is_none_or(|at| at + REFRESH_INTERVAL <= now.mono);
        if !self.waiting.is_empty() && self.changes_during_read.is_none() && is_due {
            self.changes_during_read = Some(BTreeMap::new());
            self.read_at = Some(now.mono);
            self.partial_result.clear();
            requests.push(read_page(domain, None));
        }
    }

    /// Handles one page of the list. After the last page, returns the waiting requests.
    pub(super) fn handle_page(
        &mut self,
        page: Result<Vec<RoomSummary>, String>,
        domain: &str,
        requests: &mut Vec<Request>,
    ) -> Vec<ListRequest> {
        let page = match page {
            Ok(page) => page,
            Err(error) => {
                tracing::warn!(error, "failed to read the room list, retrying");
                self.changes_during_read = None;
                return Vec::new();
            }
        };
        let next = page.last().filter(|_| page.len() == PAGE_SIZE).map(|room| room.jid.clone());
        let entries = page
            .into_iter()
            .filter(|room| !is_conversation(&room.jid))
            .filter_map(|room| Some((room.jid, ListEntry::from_config(&stored_config(&room.config)?)?)));
        self.partial_result.extend(entries);
        if next.is_some() {
            requests.push(read_page(domain, next));
            return Vec::new();
        }
        self.entries = std::mem::take(&mut self.partial_result);
        self.complete = true;
        for (room, entry) in self.changes_during_read.take().unwrap_or_default() {
            self.set(&room, entry);
        }
        std::mem::take(&mut self.waiting)
    }

    /// Returns the on-demand rooms (local mirrors of peers' rooms) that have been empty for [`EMPTY_ROOM_TTL`], and
    /// stops counting them against their creators' quotas. The caller must load these rooms, so that they can destroy
    /// themselves. A room that still exists after another [`EMPTY_ROOM_TTL`] is returned again.
    pub(super) fn expire_on_demand(&mut self, now: UnixMs) -> Vec<BareJid> {
        let is_due = |room: &ListEntry| room.empty_since.is_some_and(|since| since.plus(EMPTY_ROOM_TTL) <= now);
        let mut unused = Vec::new();
        for (jid, room) in self.entries.iter_mut().filter(|(_, room)| is_due(room)) {
            (room.creator, room.empty_since) = (None, Some(now));
            unused.push(jid.clone());
        }
        unused
    }

    /// The address, title and creator of every room, including hidden ones.
    pub(super) fn all<'a>(
        &'a self,
        registry: &'a Registry,
    ) -> impl Iterator<Item = (&'a BareJid, &'a str, Option<&'a BareJid>)> {
        let declared = registry.rooms().map(|(jid, title)| (jid, title, None));
        let user_created = self.entries.iter().filter(|(jid, room)| room.user_created && registry.room(jid).is_none());
        declared.chain(user_created.map(|(jid, room)| (jid, &*room.title, room.creator.as_ref())))
    }

    /// The address and title of every room that is neither hidden nor members-only.
    pub(super) fn public<'a>(&'a self, registry: &'a Registry) -> impl Iterator<Item = (&'a BareJid, &'a str)> {
        let shown = self.all(registry).filter(|(jid, ..)| {
            !self.is_members_only(jid, registry) && !self.entries.get(*jid).is_some_and(|room| room.hidden)
        });
        shown.map(|(jid, title, _)| (jid, title))
    }

    /// The address and title of every members-only room.
    pub(super) fn private<'a>(&'a self, registry: &'a Registry) -> impl Iterator<Item = (&'a BareJid, &'a str)> {
        self.all(registry).filter(|(jid, ..)| self.is_members_only(jid, registry)).map(|(jid, title, _)| (jid, title))
    }

    /// The address and title of every room that is listed for a user.
    pub(super) fn visible<'a>(
        &'a self,
        registry: &'a Registry,
        user: &'a Memberships<'_>,
    ) -> impl Iterator<Item = (&'a BareJid, &'a str)> {
        let is_member =
            move |jid: &BareJid| user.is_member(jid, self.entries.get(jid).and_then(|room| room.applied.as_deref()));
        let public = self.public(registry).filter(move |(jid, _)| user.is_open(jid) || is_member(jid));
        public.chain(self.private(registry).filter(move |(jid, _)| is_member(jid)))
    }

    fn is_members_only(&self, room: &BareJid, registry: &Registry) -> bool {
        let declared = registry.audience(room).and_then(|(declared, _)| declared.members_only);
        declared.unwrap_or_else(|| self.entries.get(room).is_some_and(|room| room.members_only))
    }

    /// Whether a local room already has the address `room`, so that a peer's room must not be listed under that
    /// address. A hidden local room counts only if a FederatedRoom object declares it.
    pub(super) fn shadows(&self, room: &BareJid, registry: &Registry) -> bool {
        registry.room(room).is_some() || self.entries.get(room).is_some_and(|room| !room.hidden)
    }

    pub(super) fn is_user_created(&self, room: &BareJid) -> bool {
        self.entries.get(room).is_some_and(|room| room.user_created)
    }

    /// Whether `room` is the copy of a room that a user of another site has shared by invitation. Service
    /// administrators have no rights in it.
    pub(super) fn is_invited_copy(&self, room: &BareJid, site: &Site) -> bool {
        let is_copy = |entry: &ListEntry| entry.user_created && entry.creator.is_none() && !entry.on_demand;
        self.entries.get(room).is_some_and(is_copy) && copy::kind_at(room, site) == CopyKind::Invited
    }

    /// The rooms that users have created for all sites.
    pub(super) fn for_all_sites(&self) -> impl Iterator<Item = &BareJid> {
        self.entries.iter().filter(|(_, room)| room.all_sites).map(|(jid, _)| jid)
    }

    /// Returns the error text if this hub cannot host another room for the site of `by`. That site can invent users, so
    /// the quota of a user does not bound it.
    pub(super) fn check_site_quota(&self, by: &BareJid, site: &Site) -> Result<(), String> {
        let site_of = |user: &BareJid| {
            let peer = route_to(&site.peers, user.domain().as_str())?;
            (peer.gets_public_rooms() && !site.home_domains.contains(user.domain().as_str())).then_some(&peer.domain)
        };
        let Some(peer) = site_of(by) else { return Ok(()) };
        let creators = self.entries.values().filter_map(|room| room.creator.as_ref());
        if creators.filter(|creator| site_of(creator) == Some(peer)).count() >= MAX_HOSTED_ROOMS_PER_SITE {
            return Err(format!(
                "it hosts {MAX_HOSTED_ROOMS_PER_SITE} rooms for this site; ask its administrator to destroy one"
            ));
        }
        Ok(())
    }

    /// Each room of another site that an undeclared room joins, with that local room.
    pub(super) fn uplinks(&self) -> impl Iterator<Item = (&BareJid, &BareJid)> {
        let undeclared = self.entries.iter().filter(|(_, room)| room.user_created);
        undeclared.filter_map(|(jid, room)| Some((room.upstream.as_ref()?, jid)))
    }

    /// Returns the error text if this site cannot take another copy from the site of `source`. The two kinds count
    /// separately, so that users cannot crowd out the hub's rooms.
    pub(super) fn check_copy_quota(&self, source: &BareJid, kind: CopyKind, site: &Site) -> Result<(), String> {
        let max = site.peers.get(source.domain().as_str()).and_then(|peer| peer.limits.max_rooms);
        let max = max.unwrap_or(DEFAULT_MAX_COPIES_PER_PEER);
        let from_peer = self.uplinks().filter(|(upstream, _)| upstream.domain() == source.domain());
        if from_peer.filter(|(_, room)| copy::kind_at(room, site) == kind).count() >= max as usize {
            return Err(format!("it has reached its limit of {max} rooms from {} (limits.maxRooms)", source.domain()));
        }
        // A withdrawn copy has no upstream room, so only this limit bounds those.
        let reserve = if kind == CopyKind::Followed { max as usize } else { 0 };
        if self.entries.values().filter(|room| room.user_created).count()
            >= site.limits.rooms_of_users as usize + reserve
        {
            return Err("it has reached its limit of user-created rooms".to_owned());
        }
        Ok(())
    }

    /// Returns the error text if creating another room would exceed the user's or the service's quota.
    pub(super) fn check_quota(&self, by: &BareJid, limits: &ServiceLimits) -> Result<(), String> {
        let count = |f: &dyn Fn(&&ListEntry) -> bool| {
            u32::try_from(self.entries.values().filter(f).count()).unwrap_or(u32::MAX)
        };
        let created = count(&|room| room.creator.as_ref() == Some(by));
        if created >= limits.rooms_per_user {
            return Err(format!("you have created {created} rooms, which is the limit: destroy one to create another"));
        }
        if count(&|room| room.user_created) >= limits.rooms_of_users {
            return Err("this service has reached its limit of user-created rooms".to_owned());
        }
        Ok(())
    }
}

fn read_page(domain: &str, after: Option<BareJid>) -> Request {
    Request::Read(READ_ROOM_LIST, Query::Rooms { domain: domain.to_owned(), after, max: PAGE_SIZE })
}
