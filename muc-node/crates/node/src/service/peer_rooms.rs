//! Adds the rooms of peer sites to this service's room list, if local users can join them on demand. An on-demand room
//! is a local room that is created by a user's join and federates with the peer's room (see `sharing/on_demand.rs`
//! in `warren_room`).
//!
//! The peers' lists are polled in the background, and queries are served from the cache. In a cluster, the node that
//! receives a peer's response forwards it to the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_control::Registry;
use warren_egress::Egress;
use warren_model::{Now, PeerConfig, PeerRooms};
use warren_room::{Site, on_demand_address, on_demand_upstream};
use warren_xmpp::{ChildRef, Content, El, IqType, Stanza, StanzaWriter, ns};

/// Maximum number of rooms listed per peer. A longer list is truncated, with a warning in the log.
const MAX_ROOMS_PER_PEER: usize = 2000;
/// The number of rooms requested from a peer that is configured as having a low-bandwidth connection.
const MAX_ROOMS_PER_SLOW_PEER: usize = 50;
/// Longer room names are truncated.
const MAX_NAME_CHARS: usize = 256;
/// The normal interval between two queries to a peer. On a low-bandwidth connection, a list is refreshed only if a user
/// has requested it, so that an idle link stays silent.
const POLL_INTERVAL: Duration = Duration::from_mins(10);
/// The shorter interval between two queries to a peer. It applies if a user has requested the room list since the last
/// query, or if the peer has not responded. It is not used on low-bandwidth connections.
const FAST_POLL_INTERVAL: Duration = Duration::from_mins(1);
/// A peer's room list is ignored if it arrives less than this long after the previous one, so that a peer cannot keep
/// the node busy with parsing.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_secs(10);
/// A cached list is no longer shown if it is older than this and the peer has not responded to the last query.
const CACHE_TTL: Duration = Duration::from_hours(1);
/// The IQ id of the disco#items queries.
const QUERY_ID: &str = "rooms";

/// The cached room list of each peer whose rooms local users may join on demand, by the peer's domain.
#[derive(Debug, Default)]
pub(super) struct PeerRoomLists(BTreeMap<Box<str>, PeerRoomList>);

impl PeerRoomLists {
    /// Queries the peers whose lists are due for a refresh.
    pub(super) fn poll(&mut self, site: &Site, egress: &mut Egress, now: Now) {
        self.0.retain(|domain, _| site.peers.get(domain).is_some_and(offers_rooms));
        for peer in site.peers.values().filter(|peer| offers_rooms(peer)) {
            let list = self.0.entry(peer.domain.clone()).or_default();
            if list.is_due(peer.slow, now.mono)
                && let Ok(to) = Jid::new(&peer.domain)
            {
                (list.queried_at, list.requested) = (Some(now.mono), false);
                let max_rooms = if peer.slow { MAX_ROOMS_PER_SLOW_PEER } else { MAX_ROOMS_PER_PEER };
                let page = El::ns("set", ns::RSM).child(El::new("max").text(&max_rooms.to_string()));
                let query = StanzaWriter::new(IqType::Get).from(&site.domain).id(Some(QUERY_ID));
                egress.queue_reply(query.el(El::ns("query", ns::DISCO_ITEMS).child(page)).finish().to(&to));
            }
        }
    }

    /// Caches a peer's room list, whether this node received it directly or another node forwarded it. Returns false
    /// for any other stanza.
    pub(super) fn handle_response(&mut self, stanza: &Stanza, site: &Site, now: Now) -> bool {
        let head = &stanza.head;
        let is_response = head.type_ == IqType::Result && head.id.as_deref() == Some(QUERY_ID);
        let peer = head.from.as_ref().filter(|from| is_response && from.is_bare() && from.node().is_none());
        let Some(peer) = peer.and_then(|peer| site.peers.get(peer.domain().as_str())) else { return false };
        // A standby in component mode has not polled the peer, but it shows the list to its direct clients.
        let list = offers_rooms(peer).then(|| self.0.entry(peer.domain.clone()).or_default());
        let list = list.filter(|list| list.received_at.is_none_or(|at| at + MIN_UPDATE_INTERVAL <= now.mono));
        if let (Some(list), Some(query)) = (list, stanza.content.find("query", ns::DISCO_ITEMS)) {
            list.received_at = Some(now.mono);
            let items = query.children();
            list.rooms = parse_peer_rooms(peer, &items, site);
            let total = total_if_truncated(&items);
            let was_truncated = std::mem::replace(&mut list.truncated, total.is_some());
            if !was_truncated && let Some(total) = total {
                tracing::warn!(
                    peer = %peer.domain,
                    listed = list.rooms.len(),
                    total,
                    "the room list shows only some of a peer's rooms; users can still join the others by address"
                );
            }
        }
        true
    }

    /// Records that a local user has requested the room list, which shortens the poll interval.
    pub(super) fn mark_requested(&mut self, request: &Stanza, site: &Site) {
        if may_see_peer_rooms(request, site) {
            self.0.values_mut().for_each(|list| list.requested = true);
        }
    }

    /// The local address and the name of each peer room that the requester can join. A peer room is omitted if a
    /// FederatedRoom of this site is already configured to join it.
    pub(super) fn visible<'a>(
        &'a self,
        request: &Stanza,
        registry: &'a Registry,
        site: &Site,
        now: Now,
    ) -> impl Iterator<Item = (&'a BareJid, &'a str)> {
        let allowed = may_see_peer_rooms(request, site);
        let recent = move |list: &&PeerRoomList| {
            allowed && list.received_at.is_some_and(|at| now.mono < at + CACHE_TTL || Some(at) >= list.queried_at)
        };
        let rooms = self.0.values().filter(recent).flat_map(|list| &list.rooms);
        let joined_already: BTreeSet<&BareJid> = registry.uplinks().map(|(upstream, _)| upstream).collect();
        rooms.filter(move |room| !joined_already.contains(&room.remote_jid)).map(|room| (&room.local_jid, &*room.name))
    }
}

#[derive(Debug, Default)]
struct PeerRoomList {
    queried_at: Option<Duration>,
    received_at: Option<Duration>,
    /// Whether a local user has requested the room list since the last query.
    requested: bool,
    rooms: Vec<PeerRoom>,
    /// Whether `rooms` is incomplete, because the peer's last response was only one page or exceeded the size limit.
    truncated: bool,
}

impl PeerRoomList {
    fn is_due(&self, slow: bool, now: Duration) -> bool {
        let responded = self.received_at >= self.queried_at;
        let interval = if slow || responded && !self.requested { POLL_INTERVAL } else { FAST_POLL_INTERVAL };
        let is_wanted = !slow || !responded || self.requested;
        self.queried_at.is_none_or(|at| is_wanted && at + interval <= now)
    }
}

/// A peer's room that local users can join.
#[derive(Debug, PartialEq)]
struct PeerRoom {
    remote_jid: BareJid,
    /// The address on this service at which local users join the room, of the form `NAME%DOMAIN@SERVICE`.
    local_jid: BareJid,
    name: String,
}

/// `room` is a local alias for a peer's room. If a FederatedRoom on this site already federates with that peer room,
/// returns the FederatedRoom's address, which users must join instead.
///
/// Two local rooms that federate with the same peer room would miss each other's messages, because this site rejects
/// stanzas from its own users when a peer relays them.
pub(super) fn declared_room_for<'a>(room: &BareJid, registry: &'a Registry, site: &Site) -> Option<&'a BareJid> {
    let upstream = on_demand_upstream(room, site)?;
    registry.uplinks().find(|(joined, _)| **joined == upstream).map(|(_, room)| room)
}

/// Whether the requester may see the peers' rooms. Only this site's own users may, because only they can join those
/// rooms here. This also keeps other sites from copying the rooms into their own lists.
fn may_see_peer_rooms(request: &Stanza, site: &Site) -> bool {
    request.head.from.as_ref().is_some_and(|from| site.is_home_user(from))
}

fn offers_rooms(peer: &PeerConfig) -> bool {
    !peer.suspended && peer.their_rooms != PeerRooms::Listed
}

fn is_room_item(item: &ChildRef<'_>) -> bool {
    item.name == "item" && item.attr("node").is_none()
}

/// Returns the peer's total number of rooms if this node cannot list them all: either the response is only the first
/// page (XEP-0059), or it has more than [`MAX_ROOMS_PER_PEER`] rooms.
fn total_if_truncated(items: &Content) -> Option<usize> {
    let received = items.iter().filter(is_room_item).count();
    let count =
        items.find("set", ns::RSM).and_then(|set| set.children().find("count", ns::RSM)?.text().trim().parse().ok());
    let total = received.max(count.unwrap_or(0));
    (total > received.min(MAX_ROOMS_PER_PEER)).then_some(total)
}

/// Parses a peer's disco#items response. Returns only the rooms that this site's users can join.
fn parse_peer_rooms(peer: &PeerConfig, items: &Content, site: &Site) -> Vec<PeerRoom> {
    let mut rooms = BTreeMap::new();
    for item in items.iter().filter(is_room_item).take(MAX_ROOMS_PER_PEER) {
        let remote_jid = item.attr("jid").and_then(|jid| BareJid::new(&jid).ok());
        let Some(remote_jid) = remote_jid.filter(|remote_jid| *remote_jid.domain().as_str() == *peer.domain) else {
            continue;
        };
        let Some(local_jid) = on_demand_address(&remote_jid, site) else { continue };
        let mut name = item.attr("name").unwrap_or_default().chars().take(MAX_NAME_CHARS).collect::<String>();
        if name.trim().is_empty() {
            name = warren_room::display_name(&remote_jid, "").into_owned();
        }
        name = format!("{name} ({})", peer.domain);
        rooms.insert(local_jid.clone(), PeerRoom { remote_jid, local_jid, name });
    }
    rooms.into_values().collect()
}

#[cfg(test)]
mod tests {
    use std::fmt::{Debug, Write};
    use std::sync::mpsc;

    use tracing::field::Field;
    use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
    use warren_model::UnixMs;

    use super::*;

    /// Sends the fields of each log event as one line.
    struct LogCapture(mpsc::Sender<String>);

    impl<S: tracing::Subscriber> Layer<S> for LogCapture {
        fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
            let mut line = String::new();
            event.record(&mut |field: &Field, value: &dyn Debug| write!(line, "{field}={value:?} ").unwrap());
            self.0.send(line).unwrap();
        }
    }

    fn listed_rooms(items: &str, their_rooms: PeerRooms) -> Vec<(String, String)> {
        let peer = PeerConfig { domain: "rooms.verona.lit".into(), their_rooms, ..PeerConfig::default() };
        let peers = BTreeMap::from([(peer.domain.clone(), peer.clone())]);
        let site = Site { domain: "talk.denmark.lit".into(), peers, ..Site::default() };
        let rooms = parse_peer_rooms(&peer, &Content::parse(items.as_bytes()).unwrap(), &site);
        rooms.into_iter().map(|room| (room.local_jid.to_string(), room.name)).collect()
    }

    #[test]
    fn lists_only_joinable_rooms_of_the_peers_own_domain() {
        let items = "<item jid='orchard@rooms.verona.lit' name='The orchard'/><item jid='crypt@rooms.verona.lit'/>
             <item jid='elsinore@talk.denmark.lit' name='Ours'/><item jid='rooms.verona.lit'/><item/><item jid='@@'/>
             <item jid='tower%rooms.pisa.lit@rooms.verona.lit' name='A third one'/>
             <item jid='orchard@rooms.verona.lit' node='news'/><list jid='garden@rooms.verona.lit'/>";
        let orchard = ("orchard%rooms.verona.lit@talk.denmark.lit".into(), "The orchard (rooms.verona.lit)".into());
        let crypt = ("crypt%rooms.verona.lit@talk.denmark.lit".into(), "crypt (rooms.verona.lit)".into());
        assert_eq!(listed_rooms(items, PeerRooms::All), [crypt, orchard.clone()]);
        assert_eq!(listed_rooms(items, PeerRooms::Only(["orchard".into()].into())), [orchard]);
        assert_eq!(listed_rooms(items, PeerRooms::Listed), []);
    }

    #[test]
    fn room_count_and_name_length_are_limited() {
        let mut items = format!("<item jid='a@rooms.verona.lit' name='{}'/>", "é".repeat(2000));
        for n in 0..3000 {
            write!(items, "<item jid='room{n}@rooms.verona.lit'/>").unwrap();
        }
        let rooms = listed_rooms(&items, PeerRooms::All);
        assert_eq!(rooms.len(), MAX_ROOMS_PER_PEER);
        assert!(rooms.iter().all(|(_, name)| name.chars().count() <= MAX_NAME_CHARS + " (rooms.verona.lit)".len()));
        let long = format!("<item jid='{}@rooms.verona.lit'/>", "x".repeat(1020));
        assert_eq!(listed_rooms(&long, PeerRooms::All), [], "the local address would be too long");
    }

    #[test]
    fn incomplete_list_is_logged_once() {
        let (sender, log) = mpsc::channel();
        let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(LogCapture(sender)));
        let peer =
            PeerConfig { domain: "rooms.verona.lit".into(), their_rooms: PeerRooms::All, ..PeerConfig::default() };
        let mut lists = PeerRoomLists(BTreeMap::from([(peer.domain.clone(), PeerRoomList::default())]));
        let site =
            Site { domain: "talk.denmark.lit".into(), peers: [(peer.domain.clone(), peer)].into(), ..Site::default() };
        let mut now = Now { mono: Duration::ZERO, wall: UnixMs(0) };
        let mut respond = |items: usize, count: Option<usize>| {
            let mut xml =
                format!("<iq type='result' id='rooms' from='rooms.verona.lit'><query xmlns='{}'>", ns::DISCO_ITEMS);
            for n in 0..items {
                write!(xml, "<item jid='room{n}@rooms.verona.lit'/>").unwrap();
            }
            if let Some(count) = count {
                write!(xml, "<set xmlns='{}'><count>{count}</count></set>", ns::RSM).unwrap();
            }
            now.mono += POLL_INTERVAL;
            assert!(lists.handle_response(&Stanza::parse((xml + "</query></iq>").as_bytes()).unwrap(), &site, now));
            log.try_iter().collect::<String>()
        };
        assert_eq!(respond(2000, Some(2000)), "");
        let logged = respond(2000, Some(2500));
        assert!(logged.contains("peer=rooms.verona.lit listed=2000 total=2500"), "{logged:?}");
        assert_eq!(respond(2000, Some(2501)), "", "the warning is not repeated");
        assert_eq!(respond(10, None), "");
        let logged = respond(2001, None);
        assert!(logged.contains("listed=2000 total=2001"), "a peer that does not page: {logged:?}");
        assert_eq!(respond(10, None), "");
        let logged = respond(50, Some(60));
        assert!(logged.contains("listed=50 total=60"), "a short page: {logged:?}");
    }

    #[test]
    fn peer_is_polled_faster_on_demand_or_without_a_response() {
        let at = Duration::from_secs;
        let queried = |received: Option<u64>, requested| PeerRoomList {
            queried_at: Some(at(100)),
            received_at: received.map(at),
            requested,
            ..PeerRoomList::default()
        };
        assert!(PeerRoomList::default().is_due(true, at(0)));
        assert!(!queried(Some(101), false).is_due(true, at(100_000)), "an idle slow link stays silent");
        for (list, slow, due) in [
            (queried(Some(101), false), false, 700),
            (queried(Some(101), true), false, 160),
            (queried(None, false), false, 160),
            (queried(None, true), true, 700),
        ] {
            assert!(!list.is_due(slow, at(due - 1)) && list.is_due(slow, at(due)), "{list:?}");
        }
    }
}
