//! Lists the people in a room by site (`urn:warren:sites:0`).
//!
//! A room knows only the peer through which each occupant arrived, and with summarised presence it lacks most people
//! behind its upstream room. A request with `hops` is therefore forwarded upstream. As in [`super::iq`], the forwarded
//! id encodes the requester, so the room keeps no table of pending requests.

use std::collections::BTreeMap;

use jid::{BareJid, Jid};
use warren_model::Role;
use warren_model::gcra::Rate;
use warren_xmpp::{ChildRef, Condition, El, ErrorType, IqType, Kind, StanzaError, StanzaWriter, ns};

use super::{Feature, Incoming};
use crate::room::Room;
use crate::search::fold_name;
use crate::state::{Occupant, RoomInfo};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// Keeps a result below the default size limit of a stanza.
const MAX_RESULT_BYTES: usize = 192 << 10;
/// The limit on `site` and `search`.
const MAX_FILTER_BYTES: usize = 256;
/// The requests that one room forwards, because each result occupies the link.
const FORWARD_RATE: Rate = Rate::per_minute(60);

struct Request {
    /// The number of rooms upstream from this one at which the request is answered.
    hops: u8,
    site: Option<String>,
    /// In lower case.
    search: Option<String>,
}

impl Request {
    fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let hops = element.attr("hops").map_or(Some(0), |hops| hops.parse().ok())?;
        let site = element.attr("site").map(String::from);
        let search = element.attr("search").map(|text| text.to_lowercase());
        let is_short = site.iter().chain(&search).all(|text| text.len() <= MAX_FILTER_BYTES);
        is_short.then_some(Self { hops, site, search })
    }

    fn matches(&self, site: &str, nick: &str) -> bool {
        self.site.as_ref().is_none_or(|wanted| wanted == site)
            && self.search.as_ref().is_none_or(|text| match fold_name(text) {
                folded if folded.is_empty() => nick.contains(text),
                folded => fold_name(nick).contains(&folded),
            })
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.kind() != Kind::Iq || incoming.nick.is_some() {
        return false;
    }
    if !incoming.is_request() {
        return forward_response(room, incoming).is_some();
    }
    let Some(element) = incoming.stanza.content.find("people", ns::WARREN_SITES) else { return false };
    if !incoming.is(IqType::Get) {
        return false;
    }
    let head = &incoming.stanza.head;
    let requester = incoming.from.to_bare();
    if incoming.sender.is_none() && !room.federation.is_up(&requester) {
        let text = "only people in the room may list its people: join it first";
        room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, text);
        return true;
    }
    match Request::parse(&element) {
        Some(request) if request.hops > 0 => forward_request(room, incoming, &request),
        Some(request) => {
            let result = list(room, &requester, &request);
            room.outbox.send_result(head, Some(result));
        }
        None => {
            let text = format!("hops must be a number, and site and search may have {MAX_FILTER_BYTES} bytes");
            room.outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, &text);
        }
    }
    true
}

/// The upstream room that may be asked. Its list would reveal the occupants whom this room hides.
pub(super) fn upstream_source(room: &Room) -> Option<&BareJid> {
    if hides_people(&room.info) { None } else { room.topology().warren_upstream() }
}

pub(super) fn hides_people(info: &RoomInfo) -> bool {
    [Role::Visitor, Role::Participant, Role::Moderator].iter().any(|role| info.hides_role(*role))
}

/// The number of people whom a client can list only by request.
pub(super) fn unlisted(room: &Room) -> usize {
    upstream_source(room).map_or(0, |_| room.topology().unlisted_occupants())
}

/// Lists the visible occupants, except those who came through `requester`.
fn list(room: &Room, requester: &BareJid, request: &Request) -> El {
    let names_people = request.site.is_some() || request.search.is_some();
    let upstream = upstream_source(room).map(|upstream| upstream.domain().as_str());
    let unlisted = unlisted(room);
    let mut sites = BTreeMap::<&str, Vec<&Occupant>>::new();
    // Any of the unlisted people may match, so a search names the upstream site too.
    if unlisted > 0 && request.site.is_none() {
        sites.extend(upstream.map(|domain| (domain, Vec::new())));
    }
    for occupant in room.occupants.visible().filter(|occupant| occupant.peer() != Some(requester)) {
        let site = occupant.peer().unwrap_or(room.info.jid()).domain().as_str();
        if request.matches(site, &occupant.nick) {
            sites.entry(site).or_default().push(occupant);
        }
    }
    let mut bytes = 0;
    let mut fits = |element: &El| {
        bytes += element.to_bytes().len();
        bytes <= MAX_RESULT_BYTES
    };
    let mut result = El::ns("people", ns::WARREN_SITES);
    for (domain, occupants) in sites {
        let is_upstream = upstream == Some(domain);
        let count = occupants.len() + if is_upstream && !names_people { unlisted } else { 0 };
        let mut site = El::new("site")
            .attr("domain", domain)
            .attr("count", count.to_string())
            .attr_opt("upstream", is_upstream.then_some("true"));
        if !fits(&site) {
            break;
        }
        if names_people {
            let people = occupants.iter().map(|occupant| El::new("person").attr("nick", &*occupant.nick));
            site = site.children(people.take_while(&mut fits));
        }
        result = result.child(site);
    }
    result.children((bytes > MAX_RESULT_BYTES).then(|| El::new("truncated")))
}

fn forward_request(room: &mut Room, incoming: &Incoming<'_>, request: &Request) {
    let head = &incoming.stanza.head;
    let now = room.outbox.now().mono;
    let Some(upstream) = upstream_source(room).cloned() else {
        let text = "the other sites cannot be asked now";
        return room.outbox.refuse(head, ErrorType::Wait, Condition::RecipientUnavailable, text);
    };
    if room.features.people_requests.fits_at(1, FORWARD_RATE) > now {
        let text = "too many lists of people were requested from other sites: try again in a minute";
        return room.outbox.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
    }
    let encode = |id| room.info.keys().forward_id(incoming.from.as_str(), upstream.as_str(), id);
    let Some(id) = head.id.as_deref().and_then(encode) else {
        let text = "the id is missing, or too long for this number of hops";
        return room.outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, text);
    };
    room.features.people_requests.charge(1, FORWARD_RATE, now);
    let payload = El::ns("people", ns::WARREN_SITES)
        .attr("hops", (request.hops - 1).to_string())
        .attr_opt("site", request.site.as_ref())
        .attr_opt("search", request.search.as_ref());
    let writer = StanzaWriter::new(IqType::Get).from(room.info.jid().as_str());
    let bytes = writer.id(Some(&id)).el(payload).finish().to(&Jid::from(upstream.clone()));
    room.outbox.send_to_peer(&upstream, bytes);
}

/// Returns `None` unless the stanza responds to a forwarded request.
fn forward_response(room: &mut Room, incoming: &Incoming<'_>) -> Option<()> {
    let stanza = incoming.stanza;
    let upstream = room.topology().warren_upstream().filter(|upstream| upstream.as_str() == incoming.from.as_str())?;
    let clients = room.occupants.local().flat_map(|occupant| &occupant.sessions).map(|session| session.jid.as_str());
    let requesters = clients.chain(room.federation.peers().map(|peer| peer.as_str()));
    let forwarded_id = stanza.head.id.as_deref()?;
    let (to, id) = room.info.keys().decode_forwarded_id(forwarded_id, upstream.as_str(), requesters)?;
    let to = Jid::new(to).ok()?;
    let writer = StanzaWriter::new(stanza.head.type_.clone()).from(room.info.jid().as_str()).id(Some(&id));
    let writer = if stanza.head.type_.is_error() {
        writer.el(StanzaError::read(&stanza.content)?.redacted())
    } else {
        writer.raw(stanza.content.find("people", ns::WARREN_SITES)?.bytes)
    };
    room.outbox.send(&to, writer.finish().to(&to));
    Some(())
}
