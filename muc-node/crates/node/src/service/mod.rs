//! The service itself: the entity at the bare domain, which lists rooms, runs administrators' commands, reports room
//! activity and decides on room creation.
//!
//! To act on a room, the service sends it an internal stanza. That stanza is routed like any other, so it reaches the
//! room on any node.

mod activity;
mod commands;
mod links;
mod locate;
mod membership;
mod peer_rooms;
pub(crate) mod protocols;
pub(crate) mod quiet_peerings;
mod requests;
mod room_list;
mod subscription;

use std::collections::VecDeque;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_control::Registry;
use warren_egress::Egress;
use warren_model::conversation::is_conversation;
use warren_model::query::{Memberships as StoredMemberships, RoomSummary};
use warren_model::{Generation, Now, Query, QueryResult, RoomConfig};
use warren_room::{Effect, Site, conversation, copy, user_created_config};
use warren_xmpp::adhoc::completed_response;
use warren_xmpp::broadcast::{GroupChange, Output};
use warren_xmpp::{Condition, ErrorType, Stanza, error_reply};

pub(crate) use commands::wake_stanza;
pub(crate) use subscription::is_offered;

use crate::delivery::send_reply;
use crate::host::RoomHost;
use crate::io::READ_ANNOUNCEMENT_ROOMS;
use crate::{Frame, Node, Request, fleet, inbound, recovery};
use activity::{Subscribers, Subscription};
use commands::Command;
use membership::{Lookups, Memberships};
use peer_rooms::PeerRoomLists;
use quiet_peerings::Comparisons;
use requests::Response;
use room_list::{Admitted, ListRequest, RoomList};
use subscription::HubRequests;

/// Maximum number of administrators' announcements that wait for the list of occupied rooms to be read from the store.
const MAX_PENDING_ANNOUNCEMENTS: usize = 16;

const OVERLOADED: &str = "too many requests for the room list: try again";

/// The state of the entity at the service's bare domain: room lists, activity subscriptions and announcements.
#[derive(Debug)]
pub(crate) struct ServiceState {
    rooms: RoomList,
    lookups: Lookups,
    peer_rooms: PeerRoomLists,
    hubs: HubRequests,
    protocols: protocols::Queries,
    comparisons: Comparisons,
    subscribers: Subscribers,
    /// Announcements that wait for the store's list of occupied rooms, each as the request and the text.
    announcements: VecDeque<(Stanza, String)>,
}

impl ServiceState {
    pub(crate) fn new(standalone: bool) -> Self {
        Self {
            rooms: RoomList::new(standalone),
            lookups: Lookups::default(),
            peer_rooms: PeerRoomLists::default(),
            hubs: HubRequests::default(),
            protocols: protocols::Queries::default(),
            comparisons: Comparisons::default(),
            subscribers: Subscribers::default(),
            announcements: VecDeque::new(),
        }
    }

    /// Handles a stanza that another node received and shared with all nodes: a peer's room list, or a change to an
    /// activity subscription (XEP-0437). For a new subscriber, returns the notification about unseen activity in this
    /// node's rooms, if there is any.
    pub(crate) fn handle_shared(&mut self, stanza: &Stanza, site: &Site, now: Now) -> Option<Bytes> {
        if self.peer_rooms.handle_response(stanza, site, now) || self.hubs.handle_response(stanza, site) {
            return None;
        }
        self.subscribers.handle_shared(stanza, &site.domain)
    }

    /// Updates the room list and the activity subscriptions (XEP-0437) from a room's committed effects.
    pub(crate) fn observe_effects(&mut self, room: &BareJid, effects: &[Effect], host: &RoomHost, egress: &mut Egress) {
        let (mut message_logged, mut access_changed) = (false, false);
        for effect in effects {
            match effect {
                Effect::ConfigChanged(config) => {
                    self.rooms.update(room, config);
                    access_changed = true;
                }
                Effect::AffiliationChanged => access_changed = true,
                Effect::MessageLogged => message_logged = true,
                Effect::Out(Output::Group { change: GroupChange::Put(member), .. }) => {
                    self.subscribers.clear_for_user(room, &member.jid);
                }
                Effect::Out(Output::Close) => {
                    self.rooms.remove(room);
                    self.subscribers.clear_room(room);
                }
                _ => {}
            }
        }
        if (access_changed || message_logged)
            && !self.subscribers.is_empty()
            && let Some(room) = host.room(room)
        {
            if access_changed {
                self.subscribers.recheck_access(room);
            }
            if message_logged {
                self.subscribers.notify(room, egress);
            }
        }
    }

    /// Removes a room from the room list because it does not exist in the store, for example after its creation was
    /// abandoned.
    pub(crate) fn forget_room(&mut self, room: &BareJid) {
        self.rooms.forget(room);
    }

    /// Starts reading the room list from the store if client requests are waiting for it.
    pub(crate) fn refresh_room_list(&mut self, site: &Site, now: Now, requests: &mut Vec<Request>) {
        self.rooms.refresh(&site.domain, now, requests);
    }

    /// Queries the peers whose room lists are due for a refresh.
    pub(crate) fn poll_peer_rooms(&mut self, site: &Site, egress: &mut Egress, now: Now) {
        self.peer_rooms.poll(site, egress, now);
    }

    /// Tells the hubs that this site follows their rooms, until each has responded.
    pub(crate) fn poll_hubs(&mut self, site: &Site, egress: &mut Egress, now: Now) {
        self.hubs.poll(site, egress, now);
    }

    /// Queues an announcement until the occupied rooms have been read. Returns an error reply if too many are waiting.
    fn queue_announcement(&mut self, request: Stanza, text: String, requests: &mut Vec<Request>) -> Option<Bytes> {
        if self.announcements.len() >= MAX_PENDING_ANNOUNCEMENTS {
            return overloaded(&request, "too many announcements at once: try again");
        }
        self.announcements.push_back((request, text));
        requests.push(Request::Read(READ_ANNOUNCEMENT_ROOMS, Query::Occupied));
        None
    }

    /// Responds to a disco#items query, unless the response must wait for the requester's affiliations.
    fn list_rooms(
        &mut self,
        request: Stanza,
        (registry, site): (&Registry, &Site),
        now: Now,
        requests: &mut Vec<Request>,
    ) -> Option<Bytes> {
        let from = request.head.from.as_ref()?;
        // A peer's service shows the list to its own users, who can join only the rooms that are shared with it.
        if let Some(peer) = site.peers.get(from.as_str()) {
            let shared = self.rooms.public(registry).filter(|(room, _)| registry.admits(peer, room));
            return requests::disco_items(&request, shared);
        }
        let user = from.to_bare();
        if site.is_open_to(&user) && self.rooms.private(registry).next().is_none() {
            return self.disco_items(&request, &user, StoredMemberships::default(), (registry, site), now);
        }
        if !self.lookups.has_room_for(&user, site) {
            return overloaded(&request, OVERLOADED);
        }
        self.lookups.push(user, request, site, requests);
        None
    }

    /// The response to a user's disco#items query: the local rooms that are listed for the user, and the peers' rooms
    /// that the user can join.
    fn disco_items(
        &self,
        request: &Stanza,
        user: &BareJid,
        stored: StoredMemberships,
        (registry, site): (&Registry, &Site),
        now: Now,
    ) -> Option<Bytes> {
        let memberships = Memberships::new(user, stored, registry, site);
        let mut rooms: Vec<_> = self.rooms.visible(registry, &memberships).collect();
        if rooms.is_empty() && !site.is_open_to(user) {
            let text = Some("this service is not open to your domain: ask a room's admin to make you a member");
            return error_reply(&request.head, None, ErrorType::Auth, Condition::Forbidden, text);
        }
        let peer_rooms = self.peer_rooms.visible(request, registry, site, now);
        rooms.extend(peer_rooms.filter(|(jid, _)| !self.rooms.shadows(jid, registry)));
        requests::disco_items(request, rooms.into_iter())
    }

    /// Decides whether the user `by` may create `room`. Returns the new room's configuration, or the error text for the
    /// user.
    fn admit_room(
        &mut self,
        room: &BareJid,
        by: &BareJid,
        registry: &Registry,
        site: &Site,
        now: Now,
    ) -> Result<RoomConfig, String> {
        if registry.room(room).is_some() {
            return Err("this declared room is not ready yet: try again".to_owned());
        }
        if let Some(declared) = peer_rooms::declared_room_for(room, registry, site) {
            return Err(format!("that room is already available on this site: join {declared}"));
        }
        let config = if let Ok(kind) = copy::authorize(room, by, site) {
            if let Some((_, declared)) = registry.uplinks().find(|(upstream, _)| *upstream == by) {
                return Err(format!("the declared room {declared} already joins it"));
            }
            self.rooms.check_copy_quota(by, kind, site)?;
            copy::initial_config(by, site)
        } else {
            self.rooms.check_quota(by, &site.limits)?;
            self.rooms.check_site_quota(by, site)?;
            if *by.as_str() == *site.domain {
                warren_room::recreated_config(room, site, now)
            } else if registry.is_tenants_address(room) {
                return Err("this name is reserved for a team's rooms: choose another".to_owned());
            } else {
                user_created_config(room, by.clone(), site, now)
            }
        };
        // Add the room to the list before it is stored, so that it already counts against the quota when a concurrent
        // creation is checked.
        self.rooms.update(room, &config);
        Ok(config)
    }
}

/// Handles a stanza that has passed the rate limits and is addressed to the service instead of a room.
pub(crate) fn handle_stanza(node: &mut Node, stanza: Stanza, now: Now) {
    if crate::people::accepts(&stanza, node.config.site()) {
        return crate::people::route(node, stanza, now);
    }
    if crate::phones::accepts(&stanza, node.config.site()) {
        return crate::phones::route(node, stanza, now);
    }
    if fleet::accepts(&stanza, node.config.site()) {
        return fleet::route(node, stanza, now);
    }
    if subscription::handle_request(node, &stanza, now) || recovery::handle_stanza(node, &stanza, now) {
        return;
    }
    if quiet_peerings::handle_stanza(node, &stanza, now) {
        return node.cluster.broadcast(&Frame::Service(Box::new(stanza)), &mut node.requests);
    }
    let site = node.config.site();
    if links::accepts(&stanza) {
        let reply = links::respond(&stanza, site, &node.egress);
        return send_reply(&mut node.egress, reply);
    }
    if node.service.peer_rooms.handle_response(&stanza, site, now) || node.service.hubs.handle_response(&stanza, site) {
        return node.cluster.broadcast(&Frame::Service(Box::new(stanza)), &mut node.requests);
    }
    let reply = match node.service.subscribers.handle(&stanza, site) {
        Some(Subscription::Changed { pending_activity }) => {
            node.cluster.broadcast(&Frame::Service(Box::new(stanza)), &mut node.requests);
            pending_activity
        }
        Some(Subscription::Refused(error)) => error,
        None => match requests::respond(&stanza, site) {
            Response::Ready(reply) => reply,
            Response::NeedsRandomBits => requests::unique_name(&stanza, &node.entropy.next()),
            Response::NeedsRooms => {
                node.service.peer_rooms.mark_requested(&stanza, site);
                return serve_or_queue(node, ListRequest::Disco(stanza), now);
            }
            Response::Execute(Command::Rooms { from }) => {
                return serve_or_queue(node, ListRequest::AdminList(stanza, from), now);
            }
            Response::Execute(Command::Destroy { room, reason }) => {
                return serve_or_queue(node, ListRequest::Destroy(stanza, room, reason), now);
            }
            Response::Execute(Command::Announce(text)) => {
                node.service.queue_announcement(stanza, text, &mut node.requests)
            }
        },
    };
    send_reply(&mut node.egress, reply);
}

/// Handles a direct user's request to a room of another site.
pub(crate) fn locate_room(node: &mut Node, request: Stanza, now: Now) {
    serve_or_queue(node, ListRequest::Locate(request), now);
}

/// Decides whether a user may create a room, and passes the decision to the room host.
pub(crate) fn authorize_creation(node: &mut Node, room: BareJid, by: BareJid, now: Now) {
    if is_conversation(&room) {
        if !node.admission.admit_conversation(&by, node.config.site(), now.mono) {
            return node.host.decide_creation(&room, &by, Err("too many new conversations".to_owned()), now);
        }
        let config = conversation::initial_config(&room, by.clone(), node.config.site(), now);
        let new_room = node.entropy.new_room(&room, "", Generation(0), config);
        return node.host.decide_creation(&room, &by, Ok(new_room), now);
    }
    serve_or_queue(node, ListRequest::Create { room, by }, now);
}

/// Handles one page of the room list that was read from the store. After the last page, serves the waiting requests.
pub(crate) fn handle_room_page(node: &mut Node, page: Result<Vec<RoomSummary>, String>, now: Now) {
    for request in node.service.rooms.handle_page(page, &node.config.site().domain, &mut node.requests) {
        serve(node, request, now);
    }
}

/// Responds to the request for the room list that has waited for its user's affiliations.
pub(crate) fn handle_memberships(node: &mut Node, result: Result<QueryResult, String>, now: Now) {
    let Some((user, request)) = node.service.lookups.pop(&mut node.requests) else { return };
    let reply = if let Ok(QueryResult::Memberships(stored)) = result {
        node.service.disco_items(&request, &user, stored, (node.config.registry(), node.config.site()), now)
    } else {
        overloaded(&request, "the room list could not be read: try again")
    };
    send_reply(&mut node.egress, reply);
}

/// Sends the oldest pending announcement to the occupied rooms.
pub(crate) fn announce(node: &mut Node, rooms: Result<Vec<BareJid>, String>, now: Now) {
    let Some((request, text)) = node.service.announcements.pop_front() else { return };
    let reply = match (rooms, Jid::new(node.domain())) {
        (Ok(rooms), Ok(service)) => {
            for room in &rooms {
                inbound::route(node, commands::announcement_stanza(&service, room, &text), now);
            }
            // The count must not reveal whether anybody has a conversation open.
            let count = rooms.iter().filter(|room| !is_conversation(room)).count();
            let summary = format!("Rooms that received the announcement: {count}");
            completed_response(&request, "info", &summary, None)
        }
        _ => completed_response(&request, "error", "the occupied rooms could not be read: try again", None),
    };
    send_reply(&mut node.egress, reply);
}

fn serve_or_queue(node: &mut Node, request: ListRequest, now: Now) {
    match node.service.rooms.admit(request, now) {
        Admitted::Serve(request) => serve(node, request, now),
        Admitted::Queued => node.service.refresh_room_list(node.config.site(), now, &mut node.requests),
        Admitted::Refused(ListRequest::Create { room, by }) => {
            node.host.decide_creation(&room, &by, Err(OVERLOADED.to_owned()), now);
        }
        Admitted::Refused(
            ListRequest::Disco(stanza)
            | ListRequest::Locate(stanza)
            | ListRequest::Subscribe(stanza)
            | ListRequest::AdminList(stanza, _)
            | ListRequest::Destroy(stanza, ..),
        ) => send_reply(&mut node.egress, overloaded(&stanza, OVERLOADED)),
    }
}

/// Serves a request from the cached room list.
fn serve(node: &mut Node, request: ListRequest, now: Now) {
    if let Ok(service) = Jid::new(node.domain()) {
        for room in node.service.rooms.expire_on_demand(node.config.site().expiry_time(now.wall)) {
            inbound::route(node, wake_stanza(&service, &room), now);
        }
    }
    let (registry, site) = (node.config.registry(), node.config.site());
    let reply = match request {
        ListRequest::Disco(stanza) => node.service.list_rooms(stanza, (registry, site), now, &mut node.requests),
        ListRequest::Locate(stanza) => {
            return locate::respond(node, &stanza).into_iter().for_each(|response| node.egress.queue_reply(response));
        }
        ListRequest::Subscribe(stanza) => {
            let rooms = node.service.rooms.for_all_sites().cloned().collect();
            subscription::notify_rooms(node, &stanza.head, rooms, now);
            warren_xmpp::result_reply(&stanza.head, None)
        }
        ListRequest::AdminList(stanza, from) => {
            let rooms = &node.service.rooms;
            let all = rooms.all(registry).filter(|(room, ..)| !rooms.is_invited_copy(room, site));
            let rows = all.map(|(jid, title, by)| [jid.as_str(), title, by.map_or("", |by| by.as_str())]);
            commands::room_list_response(&stanza, &from, rows)
        }
        ListRequest::Destroy(stanza, room, reason) => {
            let rooms = &node.service.rooms;
            let may_destroy = rooms.is_user_created(&room) && !rooms.is_invited_copy(&room, site);
            let (note_type, text) = match (registry.room(&room), Jid::new(&site.domain)) {
                (Some(object), _) => {
                    ("error", format!("{room} is declared by {}: delete that resource instead", object.name))
                }
                (None, Ok(service)) if may_destroy => {
                    inbound::route(node, commands::destroy_stanza(&service, &room, &reason), now);
                    ("info", format!("{room} is destroyed"))
                }
                _ => ("error", format!("there is no room {room}")),
            };
            completed_response(&stanza, note_type, &text, None)
        }
        ListRequest::Create { room, by } => {
            let config = node.service.admit_room(&room, &by, registry, site, now);
            let decision = config.map(|config| node.entropy.new_room(&room, "", Generation(0), config));
            return node.host.decide_creation(&room, &by, decision, now);
        }
    };
    send_reply(&mut node.egress, reply);
}

fn overloaded(request: &Stanza, text: &str) -> Option<Bytes> {
    error_reply(&request.head, None, ErrorType::Wait, Condition::ResourceConstraint, Some(text))
}
