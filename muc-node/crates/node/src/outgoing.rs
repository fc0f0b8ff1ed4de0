//! What rooms say goes out, and what that finds out goes back to them.

use jid::BareJid;
use warren_egress::Event;
use warren_model::{Batch, Incarnation, Now, RoomId, Shard, Transport};
use warren_room::Effect;
use warren_shard::In;
use warren_xmpp::Stanza;

use crate::{Frame, Node, Request};

/// What a node's pings are known by.
pub(crate) fn ping_mark(node: Incarnation) -> u64 {
    u64::try_from(node.0 & u128::from(u64::MAX)).unwrap_or_default()
}

impl Node {
    /// Whether the service has a stream of its own to each server. Then all nodes have; otherwise one of them has the link to
    /// the one server, and all rooms.
    pub(crate) fn speaks_to_all(&self) -> bool {
        let service = self.registry.service(&self.site.domain);
        service.is_some_and(|service| matches!(service.transport, Transport::S2s(_)))
    }

    /// Whether stanzas come and go here.
    pub fn has_link(&self) -> bool {
        self.speaks_to_all() || self.leader() == Some(self.me)
    }

    /// Whether another node has the link, and could be followed.
    pub fn is_standby(&self) -> bool {
        !self.has_link() && self.leader().is_some_and(|leader| self.sessions.contains(&leader))
    }

    /// The table has changed, or the transport.
    pub(crate) fn look_at_link(&mut self, now: Now) {
        let home = home(&self.site.domain, self.speaks_to_all());
        if self.home != home {
            self.home = home;
            self.tell_member(warren_mesh::Input::Home(home));
        }
        let linked = self.has_link();
        if self.linked == linked {
            return;
        }
        self.linked = linked;
        if linked {
            tracing::info!("the link is ours");
            self.egress.link_expected(now);
        } else {
            self.link = false;
            self.link_trouble.clear();
            self.egress.link_down(now);
        }
        self.requests.push(Request::Link(linked));
    }

    /// What a room says.
    pub(crate) fn released(&mut self, room: RoomId, jid: &BareJid, at: Option<Batch>, effects: Vec<Effect>, now: Now) {
        self.learn_from(jid, &effects);
        for effect in effects {
            if let Effect::Out(output) = effect {
                self.egress.release(room, jid, at, output, now);
            }
        }
    }

    /// What egress finds out.
    pub(crate) fn egress_says(&mut self, event: Event, now: Now) {
        match event {
            Event::Path { path, state } => {
                tracing::info!(%path, ?state, "path");
                self.host(In::Path { remote: path.remote, state }, now);
            }
            Event::Replay { path, rooms } => {
                tracing::info!(%path, rooms = rooms.len(), "replay of what may have been lost");
                for (_, room, after) in rooms {
                    self.host(In::Replay { room, remote: path.remote.clone(), after }, now);
                }
            }
            Event::Delivered { path, room } => self.host(In::Delivered { room, remote: path.remote }, now),
        }
    }

    /// The other node whose ping this answers: a server answers on a stream of its own, which may lead anywhere.
    pub(crate) fn pinged_by(&self, stanza: &Stanza) -> Option<Incarnation> {
        let head = &stanza.head;
        let answers = head.type_.is_iq_response();
        let id = head.id.as_deref().filter(|_| answers)?;
        self.sessions.iter().copied().find(|node| warren_egress::is_ping_of(ping_mark(*node), id))
    }

    /// A stream of that domain to this node has ended. All others may have waited for what was on its way.
    pub(crate) fn incoming_lost(&mut self, remote: Box<str>, clean: bool, now: Now) {
        self.egress.stream_lost(&remote, clean, now);
        self.tell_all(&Frame::StreamLost { remote, clean });
    }
}

/// Where all shards belong: with that of the service's own address, if there is one link for all; `None`: each node has its
/// share.
pub fn home(domain: &str, speaks_to_all: bool) -> Option<Shard> {
    let service = BareJid::new(domain).ok().filter(|_| !speaks_to_all)?;
    Some(Shard::of(&service))
}
