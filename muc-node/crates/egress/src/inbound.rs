//! What comes back. Only an answer to one of our pings is evidence of a path: nobody but the other server can send it.
//! Anybody can write any other error, so one that seems to tell of the way has the path pinged, and no more.

use jid::Jid;
use warren_model::Now;
use warren_xmpp::{Condition, IqType, Stanza, StanzaError, ns};

use crate::Consumed;
use crate::link::Egress;

impl Egress {
    /// Looks at an inbound stanza. Constant time for all but the answers to our pings.
    pub fn stanza(&mut self, stanza: &Stanza, now: Now) -> Consumed {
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
        if ping.is_none() && !error && self.table.cx.troubled == 0 {
            return Consumed::No;
        }
        self.begin(now);
        let consumed = if ping.is_some() { Consumed::Yes } else { Consumed::No };
        let Some(place) = self.table.find(from.domain().as_str()) else { return consumed };
        let transport = error && self.is_transport(stanza, ping.is_some());
        self.table.on(place, now.mono, |route, cx| match ping {
            Some(id) if transport => route.refused(cx, id, now.mono),
            Some(id) => {
                route.set_multicast(cx, multicast_started(stanza).filter(|_| result));
                route.answered(cx, id, now.mono);
            }
            None if transport => route.doubt(cx, now.mono),
            // Perhaps its multicast module is gone.
            None if error && route.multicast.is_some() && is_domain(from) => route.doubt(cx, now.mono),
            None => route.hint(cx, now.mono),
        });
        self.after();
        consumed
    }

    /// Whether an error tells of the way and not of the other end: as one does that our own domain has made.
    fn is_transport(&self, stanza: &Stanza, pong: bool) -> bool {
        let Some(error) = StanzaError::read(&stanza.content) else { return pong };
        if error.by.as_ref().is_some_and(|by| by.domain().as_str() == &*self.table.domain) {
            return true;
        }
        match error.condition {
            Condition::RemoteServerTimeout | Condition::RemoteServerNotFound | Condition::RecipientUnavailable => true,
            // A server that does not know pings has answered all the same.
            Condition::ServiceUnavailable | Condition::FeatureNotImplemented => false,
            _ => pong,
        }
    }
}

/// When the server's multicast module was started; 0 from versions of it that do not say.
fn multicast_started(answer: &Stanza) -> Option<u64> {
    let offer = answer.content.find("multicast", ns::MULTICAST)?;
    Some(offer.attr("started").and_then(|started| started.parse().ok()).unwrap_or(0))
}

/// Whether it is a bare domain.
fn is_domain(jid: &Jid) -> bool {
    jid.node().is_none() && jid.resource().is_none()
}
