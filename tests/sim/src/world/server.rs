//! Stanza routing in a simulated XMPP server.

use warren_xmpp::{Condition, ErrorType, IqType, Kind};

use super::queue::{ChannelId, Event};
use super::{Envelope, World};
use crate::names::{Domain, MS};
use crate::stanza::{bounce, is_groupchat, pong};

impl World {
    /// Routes a stanza that has arrived at `server`.
    pub(super) fn route(&mut self, server: usize, envelope: Envelope) {
        let Some(domain) = envelope.stanza.head.to.as_ref().and_then(Domain::of) else { return };
        if domain.server() != server {
            self.send_over_s2s(envelope);
        } else if domain == Domain::MIRROR {
            self.arrive_at_malicious_peer(&envelope.stanza);
        } else if domain.is_component() {
            self.route_to_service(server, envelope);
        } else {
            self.acknowledge(domain, &envelope);
            self.record_overtaking(domain, &envelope);
            self.route_to_user(server, envelope);
        }
    }

    fn route_to_user(&mut self, server: usize, envelope: Envelope) {
        let stanza = &envelope.stanza;
        let Some(to) = &stanza.head.to else { return };
        let request = stanza.head.type_ == IqType::Get;
        if to.node().is_none() {
            // The server itself responds to pings of its domain.
            if let Some(answer) = pong(stanza).filter(|_| request) {
                self.route(server, Envelope::new(answer));
            }
            return;
        }
        if super::invitation::is_participant(to) || self.deliver_to_member(to, stanza) {
            return;
        }
        let live = self.find_client(to).filter(|client| self.clients[*client].alive);
        if let Some(client) = live {
            let at = self.now + self.rng.range(MS / 2, 10 * MS);
            let at = self.clients[client].down.push(at, envelope);
            self.queue.push(at, Event::Deliver(ChannelId::Down(client)));
        } else if request || is_groupchat(stanza) {
            self.bounce_unknown_session(server, stanza);
        }
    }

    /// Notes if a room's output reaches `to` after newer output that another node wrote. Each node has its own stream, so
    /// this can happen when a room moves while the old owner's stream is stalled (docs/reference/known-limitations.md).
    fn record_overtaking(&mut self, to: Domain, envelope: &Envelope) {
        let Envelope { stanza, node, written_at, .. } = envelope;
        let is_presence = stanza.head.kind() == Kind::Presence && !stanza.head.type_.is_error();
        let Some(from) = stanza.head.from.as_ref().and_then(Domain::of) else { return };
        if *written_at == 0 || !(is_presence || is_groupchat(stanza)) {
            return;
        }
        let newest = self.newest_output.entry((from.server(), to)).or_default();
        if *written_at >= newest.0 {
            *newest = (*written_at, *node);
        } else if *node != newest.1 {
            self.reordered.insert((from.server(), to));
        }
    }

    /// Bounces a stanza that is addressed to a session that does not exist.
    pub(super) fn bounce_unknown_session(&mut self, server: usize, stanza: &warren_xmpp::Stanza) {
        if let Some(error) = bounce(stanza, None, ErrorType::Cancel, Condition::ServiceUnavailable) {
            self.route(server, Envelope::new(error));
        }
    }
}
