//! Each site reports its release and the codes of its problems to its hub, and to its equal sites
//! (`docs/internals/protocol-fleets.md`).
//!
//! The leader of each site runs the protocol, and the other nodes forward its stanzas. The state is in memory, and
//! starts afresh whenever the leader or its set of nodes changes. That repairs whatever a deposed leader has answered
//! in the meantime.

mod exchange;
mod report;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use jid::Jid;
use warren_model::fault::injected;
use warren_model::{Epoch, Incarnation, Now};
use warren_room::Site;
use warren_xmpp::{
    Condition, ErrorType, IqType, Kind, Stanza, StanzaError, StanzaWriter, error_reply, ns, result_reply,
};

use self::exchange::{Collector, Reporter};
pub use self::report::Report;
use self::report::{parse_version, version_element};
use crate::delivery::send_reply;
use crate::{Frame, Node};

/// The id of a report continues with its version.
const REPORT_ID_PREFIX: &str = "health-";
/// The id of a hub's request continues with the start of its term.
const REQUEST_ID_PREFIX: &str = "health?";

/// The state of the whole site, which only the caller can determine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// This site's report.
    pub report: Report,
    /// The domains of the peers to which this site reports.
    pub hubs: BTreeSet<Box<str>>,
    /// The domains of the peers that report to this site.
    pub members: BTreeSet<Box<str>>,
    /// The domains of the peers that are connected or can be dialled. Nothing is queued for the others.
    pub reachable: BTreeSet<Box<str>>,
    /// The domains of the peers that have not used their pairing code yet.
    pub invited: BTreeSet<Box<str>>,
    /// The domains of the peers that are revoked, or whose code has expired unused.
    pub unpaired: BTreeSet<Box<str>>,
}

/// A period with one leader and one set of nodes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Term {
    pub epoch: Epoch,
    pub nodes: BTreeSet<Incarnation>,
}

/// The leader's state in one term.
#[derive(Debug)]
pub(crate) struct FleetState {
    term: Term,
    request_id: String,
    hubs: BTreeMap<Box<str>, Reporter>,
    members: BTreeMap<Box<str>, Collector>,
    reachable: BTreeSet<Box<str>>,
}

impl FleetState {
    fn new(term: Term, now: Now) -> Self {
        let request_id = format!("{REQUEST_ID_PREFIX}{}", now.wall.0);
        Self { term, request_id, hubs: BTreeMap::new(), members: BTreeMap::new(), reachable: BTreeSet::new() }
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = (&str, Option<&Report>)> {
        let known = self.members.iter().filter(|(_, collector)| collector.has_responded());
        known.map(|(domain, collector)| (&**domain, collector.report()))
    }

    /// Ends the backoff, because the link to `peer` has returned.
    pub(crate) fn hurry(&mut self, peer: &str, now: Now) {
        if let Some(reporter) = self.hubs.get_mut(peer) {
            reporter.hurry(now);
        }
        if let Some(collector) = self.members.get_mut(peer) {
            collector.hurry(now);
        }
    }

    /// Returns the stanzas that are due, each with the domain of its peer.
    fn poll<'a>(&mut self, view: &View, site: &'a Site, now: Now) -> Vec<(&'a str, Bytes)> {
        set_keys(&mut self.hubs, &view.hubs);
        set_keys(&mut self.members, &view.members);
        let reachable_before = std::mem::replace(&mut self.reachable, view.reachable.clone());
        let mut stanzas = Vec::new();
        for peer in view.reachable.iter().filter_map(|domain| site.peers.get(domain)) {
            if !reachable_before.contains(&peer.domain) {
                self.hurry(&peer.domain, now);
            }
            let mut send = |type_: IqType, id: &str, payload| {
                if let Ok(to) = Jid::new(&peer.domain) {
                    let iq = StanzaWriter::new(type_).from(&site.domain).id(Some(id)).el(payload);
                    stanzas.push((&*peer.domain, iq.finish().to(&to)));
                }
            };
            if let Some(reporter) = self.hubs.get_mut(&peer.domain)
                && let Some(report) = reporter.poll(&view.report, peer.timers, now)
            {
                send(IqType::Set, &report_id(reporter), report);
            }
            if self.members.get_mut(&peer.domain).is_some_and(|collector| collector.poll(peer.timers, now)) {
                send(IqType::Get, &self.request_id, warren_room::protocol::opening("health"));
            }
        }
        stanzas
    }

    /// Handles a peer's stanza, and returns the reply.
    fn handle(&mut self, stanza: &Stanza, now: Now) -> Option<Bytes> {
        let head = &stanza.head;
        let peer = head.from.as_ref()?.as_str();
        if head.type_.is_iq_response() {
            self.handle_response(peer, stanza, now);
            return None;
        }
        if head.type_ == IqType::Get
            && let Some(reporter) = self.hubs.get(peer)
        {
            return result_reply(head, Some(reporter.current()?));
        }
        if head.type_ == IqType::Set
            && let Some(collector) = self.members.get_mut(peer)
        {
            let Some((report, version)) = Report::parse(&stanza.content.find("health", ns::WARREN_FMUC)?) else {
                let text = Some("a report needs a numeric v and a release");
                return error_reply(head, None, ErrorType::Modify, Condition::BadRequest, text);
            };
            return result_reply(head, Some(version_element(collector.on_report(report, version))));
        }
        error_reply(head, None, ErrorType::Cancel, Condition::ServiceUnavailable, None)
    }

    fn handle_response(&mut self, peer: &str, stanza: &Stanza, now: Now) {
        let id = stanza.head.id.as_deref().unwrap_or_default();
        // An error may echo the payload of its request.
        let payload = if stanza.head.type_.is_error() { None } else { stanza.content.find("health", ns::WARREN_FMUC) };
        if payload.is_none() && is_temporary_error(stanza) {
            return;
        }
        if id == self.request_id {
            if let Some(collector) = self.members.get_mut(peer) {
                collector.on_response(payload.as_ref().and_then(Report::parse));
            }
        } else if id.starts_with(REPORT_ID_PREFIX)
            && let Some(reporter) = self.hubs.get_mut(peer)
        {
            match payload.as_ref().and_then(parse_version) {
                Some(stored) => reporter.on_acknowledged(stored, now),
                None if id == report_id(reporter) => reporter.on_refused(),
                None => {}
            }
        }
    }
}

pub(crate) fn handle_view(node: &mut Node, view: &View, now: Now) {
    let Some(term) = node.cluster.term() else {
        node.fleet = None;
        return;
    };
    crate::recovery::exclude_unpaired(node, &view.invited, &view.unpaired);
    node.fleet.take_if(|fleet| fleet.term != term);
    let fleet = node.fleet.get_or_insert_with(|| FleetState::new(term, now));
    for (peer, stanza) in fleet.poll(view, node.config.site(), now) {
        node.egress.queue_for_peer(peer, stanza, now);
    }
    if injected(node.host.faults().reports_not_requested) {
        fleet.members.values_mut().for_each(|collector| collector.on_response(None));
    }
}

/// Whether a stanza for the service belongs to this protocol.
pub(crate) fn accepts(stanza: &Stanza, site: &Site) -> bool {
    let head = &stanza.head;
    if head.kind() != Kind::Iq || !head.from.as_ref().is_some_and(|from| site.peers.contains_key(from.as_str())) {
        return false;
    }
    if head.type_.is_iq_request() {
        return stanza.content.has("health", ns::WARREN_FMUC);
    }
    head.id.as_deref().is_some_and(|id| id.starts_with(REPORT_ID_PREFIX) || id.starts_with(REQUEST_ID_PREFIX))
}

/// Takes a stanza to the leader. If that fails, the request is repeated.
pub(crate) fn route(node: &mut Node, stanza: Stanza, now: Now) {
    if node.cluster.is_leader() {
        handle_stanza(node, &stanza, now);
    } else if let Some(leader) = node.cluster.leader() {
        node.cluster.send(leader, Frame::Service(Box::new(stanza)), &mut node.requests);
    }
}

pub(crate) fn handle_stanza(node: &mut Node, stanza: &Stanza, now: Now) {
    if node.cluster.is_leader()
        && let Some(fleet) = &mut node.fleet
    {
        send_reply(&mut node.egress, fleet.handle(stanza, now));
    }
}

fn report_id(reporter: &Reporter) -> String {
    format!("{REPORT_ID_PREFIX}{}", reporter.version())
}

/// An XMPP server bounces a stanza for a disconnected component with the type `wait`.
pub(crate) fn is_temporary_error(stanza: &Stanza) -> bool {
    StanzaError::read(&stanza.content).is_some_and(|error| {
        error.type_ == Some(ErrorType::Wait)
            || !matches!(
                error.condition,
                Condition::ServiceUnavailable | Condition::FeatureNotImplemented | Condition::BadRequest
            )
    })
}

fn set_keys<T: Default>(map: &mut BTreeMap<Box<str>, T>, keys: &BTreeSet<Box<str>>) {
    map.retain(|key, _| keys.contains(key));
    for key in keys {
        map.entry(key.clone()).or_default();
    }
}
