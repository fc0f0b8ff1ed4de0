//! Uses inbound stanzas to decide whether a remote domain is reachable. Only a ping's response or error is trusted,
//! because only the remote server knows the ping's id. Any user can send other errors, so an error that suggests an
//! outage merely triggers a ping.

use jid::Jid;
use warren_model::Now;
use warren_xmpp::{Condition, ErrorType, IqType, Stanza, StanzaError, ns};

use crate::Consumed;
use crate::link::Egress;

/// The error texts with which Prosody and ejabberd refuse to route a stanza. ejabberd also uses its text for a
/// disconnected component. These errors have no `by` attribute, so only the text distinguishes them from errors that
/// the pinged domain returned itself.
const ROUTING_REFUSALS: [&str; 2] =
    ["Communication with remote domains is not enabled", "Access denied by service policy"];

impl Egress {
    /// Updates the reachability of the sender's domain from an inbound stanza, and handles responses to egress's pings.
    pub fn handle_stanza(&mut self, stanza: &Stanza, now: Now) -> Consumed {
        let head = &stanza.head;
        let (Some(from), Some(to)) = (&head.from, &head.to) else { return Consumed::No };
        if to.domain().as_str() != &*self.table.domain {
            return Consumed::No;
        }
        let error = head.type_.is_error();
        let result = head.type_ == IqType::Result;
        let ping = if head.type_.is_iq_response() && is_domain(from) && is_domain(to) {
            head.id.as_deref().and_then(|id| self.table.cx.ping_number(id))
        } else {
            None
        };
        let consumed = if ping.is_some() { Consumed::Yes } else { Consumed::No };
        let Some(slot) = self.table.find_linked(from.domain().as_str()) else { return consumed };
        let ordinary = ping.is_none() && !error;
        let Some(route) = self.table.route(slot) else { return consumed };
        // The end of an incident changes the deadline of the path.
        let ends_incident = route.one_way.incident().is_some();
        route.note_arrival(now.mono);
        if ordinary && from.node().is_some() {
            route.peer.record_room_stanza(now.mono);
        }
        if ordinary && !ends_incident && !route.phase.is_unhealthy() && !route.awaits_stanza() {
            return consumed;
        }
        self.start_link_timeout(now);
        let routing = error && self.is_routing_error(stanza, from, ping.is_some());
        self.table.update(slot, now.mono, |route, cx| match ping {
            Some(id) if routing => {
                route.note_pong(cx, id, true, now.mono);
                route.handle_ping_bounce(cx, id, now.mono);
            }
            Some(id) => {
                route.note_pong(cx, id, false, now.mono);
                route.set_multicast(cx, multicast_started(stanza).filter(|_| result));
                route.handle_ping_response(cx, id, now.mono);
            }
            None if routing => route.schedule_verification(cx, now.mono),
            // This error comes from the remote server itself, which may have unloaded its multicast module (XEP-0033).
            // The next ping response will show whether it still has one.
            None if error && route.multicast.is_some() && is_domain(from) => route.schedule_verification(cx, now.mono),
            None => {
                if ordinary && route.awaits_stanza() {
                    route.silence.note_stanza();
                    // The domain has responded to another node, so the earlier pings were probably lost in an outage.
                    if route.one_way.latency().is_some() {
                        route.silence.restart_timeout();
                    }
                }
                route.note_activity(cx, now.mono);
            }
        });
        self.queue_notices(now.mono);
        self.finish_update();
        consumed
    }

    /// Whether the error was produced by a server on the way to the domain in `from`, and not by that domain itself.
    fn is_routing_error(&self, stanza: &Stanza, from: &Jid, answers_ping: bool) -> bool {
        let Some(error) = StanzaError::read(&stanza.content) else { return false };
        let by = error.by.as_ref().map(Jid::domain);
        let unreachable = matches!(
            error.condition,
            Condition::RemoteServerTimeout | Condition::RemoteServerNotFound | Condition::RecipientUnavailable
        );
        if unreachable || by.is_some_and(|by| by.as_str() == &*self.table.domain) {
            return true;
        }
        answers_ping
            && (error.type_ == Some(ErrorType::Wait)
                || by.is_some_and(|by| by != from.domain())
                || is_routing_refusal(stanza))
    }
}

/// Whether the error has one of the [`ROUTING_REFUSALS`]. Checks every `<text>` element, because ejabberd may add a
/// translation.
fn is_routing_refusal(stanza: &Stanza) -> bool {
    stanza.content.find("error", ns::CLIENT).is_some_and(|error| {
        error.children().iter().any(|child| child.name == "text" && ROUTING_REFUSALS.contains(&&*child.text()))
    })
}

/// The start time of the server's multicast module, from a ping response. Module versions that omit it yield 0.
fn multicast_started(response: &Stanza) -> Option<u64> {
    let offer = response.content.find("multicast", ns::MULTICAST)?;
    Some(offer.attr("started").and_then(|started| started.parse().ok()).unwrap_or(0))
}

/// Whether the JID is a bare domain.
fn is_domain(jid: &Jid) -> bool {
    jid.node().is_none() && jid.resource().is_none()
}
