//! The round trip of `peer check`: a request for the peer's time (XEP-0202), which travels like any other stanza.
//!
//! The response can arrive at any node of the site, so each node keeps the latest one from each peer.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use warren_admin::PeerLink;
use warren_xmpp::{IqType, Kind, Stanza};

use super::Driver;
use crate::clock;
use crate::link::Link;
use crate::link::s2s::failures::Stage;

const ID_PREFIX: &str = "warren-check-";
const TIME: &str = "urn:xmpp:time";
const STANZA_ERRORS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";

/// The id and the content of the latest response, by the peer's domain.
pub(super) type Responses = BTreeMap<Box<str>, (u32, Response)>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The peer has responded, with its time if it tells it.
    Peer(Option<Timestamp>),
    /// The XMPP server could not deliver the request.
    Bounced,
}

/// What one node knows about a request.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Observation {
    pub response: Option<Response>,
    /// Why no connection could be opened since the request was sent.
    pub failure: Option<(Stage, String)>,
    /// A recent failure to authenticate, in either direction.
    pub refusal: Option<String>,
    pub link: Option<PeerLink>,
}

impl Driver {
    /// Sends a request, if this node has a link.
    pub(crate) fn send_probe(&mut self, peer: &str, id: u32) {
        if !self.node.site().peers.contains_key(peer) {
            return;
        }
        match &mut self.link {
            Some(Link::S2s(streams)) => streams.retry_now(peer),
            Some(Link::Component(_)) => {}
            None => return,
        }
        self.send_time(peer, "get", id, "");
    }

    /// Reports on the request `id`, which was sent `age` ago.
    pub(crate) fn observe_probe(&self, peer: &str, id: u32, age: Duration) -> Observation {
        let now = clock::boot();
        let failures = self.link.as_ref().and_then(Link::stream_failures);
        let failure = failures.and_then(|all| all.outgoing(peer, now)).filter(|failure| failure.at + age >= now);
        Observation {
            response: self.probes.get(peer).filter(|(known, _)| *known == id).map(|(_, response)| *response),
            failure: failure.map(|failure| (failure.stage, failure.error.clone())),
            refusal: failures.and_then(|all| all.authentication_error(peer, now)).map(str::to_owned),
            link: self.link.as_ref().and_then(|link| link.peer_link(peer)),
        }
    }

    /// Handles a peer's request or response. Returns false for any other stanza.
    pub(super) fn handle_probe(&mut self, stanza: &Stanza) -> bool {
        let head = &stanza.head;
        let Some(id) = head.id.as_ref().and_then(|id| id.strip_prefix(ID_PREFIX)?.parse().ok()) else { return false };
        let peer = head.from.as_ref().map_or("", |from| from.as_str());
        if head.kind() != Kind::Iq || head.type_ == IqType::Set || !self.node.site().peers.contains_key(peer) {
            return false;
        }
        if head.type_ == IqType::Get {
            self.send_time(peer, "result", id, &format!("<tzo>Z</tzo><utc>{:.3}</utc>", Timestamp::now()));
        } else {
            self.probes.insert(peer.into(), (id, parse_response(stanza)));
        }
        true
    }

    /// Both domains are validated, and need no escaping.
    fn send_time(&mut self, peer: &str, type_: &str, id: u32, fields: &str) {
        let head = format!("<iq from='{}' to='{peer}' type='{type_}' id='{ID_PREFIX}{id}'>", self.node.domain());
        self.node.send(format!("{head}<time xmlns='{TIME}'>{fields}</time></iq>").into());
    }
}

fn parse_response(stanza: &Stanza) -> Response {
    let has_condition = |name| stanza.content.iter().any(|child| child.children().has(name, STANZA_ERRORS));
    let is_unsupported =
        ["service-unavailable", "feature-not-implemented", "bad-request"].into_iter().any(has_condition);
    if stanza.head.type_ == IqType::Error && !is_unsupported {
        return Response::Bounced;
    }
    let fields = stanza.content.find("time", TIME).map(|time| time.children());
    Response::Peer(fields.as_ref().and_then(|fields| fields.find("utc", TIME)?.text().parse().ok()))
}
