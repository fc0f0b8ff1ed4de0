//! The path to the domain of the users who connect directly to this site's nodes.
//!
//! That path queues, confirms and replays like any other, but it does not use the link, and works while the link is
//! down. Its output is not written as XML. The node takes it with [`Egress::take_direct`], passes it to the gateways
//! that serve the recipients, and responds to the path's pings once those gateways have the preceding output.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use smallvec::SmallVec;
use warren_model::{Now, RoomId, Seq};
use warren_xmpp::Template;
use warren_xmpp::broadcast::{Audience, Broadcast};
use warren_xmpp::direct::{ConnectionId, GatewayId, SessionAddress};

use crate::confirmation::Row;
use crate::context::Context;
use crate::gaps::Stage;
use crate::group::Group;
use crate::link::Egress;
use crate::path::Route;
use crate::queue::{ITEM_OVERHEAD_BYTES, Item};
use crate::splice;

/// The versions of one stanza, each with the sessions of one gateway that receive it.
pub type Copies = SmallVec<(Template, Vec<ConnectionId>), 1>;

/// An item of the ordered output for direct users.
#[derive(Debug)]
pub enum DirectOutput {
    /// A broadcast, for the recipients at one gateway.
    Multicast {
        /// The gateway.
        gateway: GatewayId,
        /// The stanzas and their recipients.
        copies: Copies,
        /// The room log entry that the broadcast represents.
        row: Option<DirectRow>,
    },
    /// One or more complete stanzas for the same address.
    Send {
        /// The stanzas.
        stanzas: Bytes,
        /// The room log entry that they represent.
        row: Option<DirectRow>,
    },
    /// Asks for a call of [`Egress::confirm_direct`] with this number, after all preceding output has been delivered.
    Ping(u64),
}

/// Identifies the room log entry that a [`DirectOutput`] represents.
#[derive(Clone, Debug)]
pub struct DirectRow {
    /// The room's id.
    pub room: RoomId,
    /// The room's address.
    pub jid: Arc<BareJid>,
    /// The entry's position in the room log.
    pub seq: Seq,
    /// Whether the entry is part of a replay, so that a gateway may already have it.
    pub replayed: bool,
}

impl Egress {
    /// Sets the domain of the direct users. Its undelivered room log entries are resent over the new route.
    pub fn set_direct_domain(&mut self, domain: Option<&str>, now: Now) {
        if self.table.cx.direct_domain.as_deref() == domain {
            return;
        }
        let previous = std::mem::replace(&mut self.table.cx.direct_domain, domain.map(Into::into));
        for remote in previous.as_deref().into_iter().chain(domain) {
            let Some(slot) = self.table.find(remote) else { continue };
            self.table.ring.retain(|other| *other != slot);
            self.table.update(slot, now.mono, |route, cx| {
                route.in_ring = false;
                route.is_direct = Some(remote) == domain;
                route.reset(cx);
            });
        }
        self.finish_update();
    }

    /// The domain of the direct users.
    pub fn direct_domain(&self) -> Option<&str> {
        self.table.cx.direct_domain.as_deref()
    }

    /// Whether [`Egress::take_direct`] has output.
    pub fn direct_ready(&self) -> bool {
        let route = self.direct_slot().and_then(|slot| self.table.routes.get(slot)?.as_ref());
        !self.direct_replies.is_empty() || route.is_some_and(Route::has_output)
    }

    /// Appends the next output for direct users to `out`, until it takes about `max` bytes of memory. Returns the size
    /// that the output would have on the wire.
    pub fn take_direct(&mut self, out: &mut Vec<DirectOutput>, max: usize, now: Now) -> usize {
        let (queued, mut replies) = (self.queued_bytes(), 0);
        while replies < max / 2
            && let Some(stanzas) = self.direct_replies.pop()
        {
            replies += stanzas.len();
            out.push(DirectOutput::Send { stanzas, row: None });
        }
        if let Some(slot) = self.direct_slot() {
            self.table.update(slot, now.mono, |route, cx| {
                let mut taken = replies;
                while taken < max && route.has_output() {
                    taken += ITEM_OVERHEAD_BYTES + route.take_next(cx, out, now.mono);
                }
            });
        }
        self.finish_update();
        replies + queued.saturating_sub(self.queued_bytes())
    }

    /// Responds to a [`DirectOutput::Ping`]. Pings must be confirmed in order.
    pub fn confirm_direct(&mut self, ping: u64, now: Now) {
        if let Some(slot) = self.direct_slot() {
            self.table.update(slot, now.mono, |route, cx| {
                route.note_arrival(now.mono);
                route.note_pong(cx, ping, false, now.mono);
                route.handle_ping_response(cx, ping, now.mono);
            });
        }
        self.finish_update();
    }

    fn direct_slot(&self) -> Option<usize> {
        self.table.find(self.direct_domain()?)
    }
}

impl Route {
    /// Takes the due ping or the next queue item. Returns the size of the resulting output in memory.
    fn take_next(&mut self, cx: &mut Context, out: &mut Vec<DirectOutput>, now: Duration) -> usize {
        if self.ping_due {
            out.push(DirectOutput::Ping(self.write_ping(cx, &mut Vec::new(), now)));
            return 0;
        }
        let row = self.queue.front().and_then(Item::row).cloned();
        let mark = row.as_ref().map(|Row { room, jid, seq, .. }| {
            let replayed = self.gaps.stage(*room) == Some(Stage::Replaying);
            DirectRow { room: *room, jid: Arc::clone(jid), seq: *seq, replayed }
        });
        let (mut recipients, mut bytes) = (0, 0);
        match self.queue.front() {
            Some(Item::Broadcast { room, broadcast, .. }) => {
                for (gateway, copies) in self.groups.get(room).map_or_default(|group| split(group, broadcast)) {
                    for (template, sessions) in &copies {
                        recipients += sessions.len();
                        bytes += template.len() + size_of_val(sessions.as_slice());
                    }
                    out.push(DirectOutput::Multicast { gateway, copies, row: mark.clone() });
                }
            }
            Some(Item::Send { bytes: stanzas, .. }) => {
                (recipients, bytes) = (1, stanzas.len());
                out.push(DirectOutput::Send { stanzas: stanzas.clone(), row: mark });
            }
            // The other items only change the path's state. A ghost check that was queued before the path became
            // direct writes stanzas, which are discarded.
            _ => {
                self.write_item(cx, &mut Vec::new(), usize::MAX, now);
                return 0;
            }
        }
        cx.stats.deliveries += recipients as u64;
        if let Some(row) = row.filter(|_| recipients > 0) {
            if !self.chain.needs_ping() {
                self.unconfirmed_writes.0 = now;
            }
            self.unconfirmed_writes.1 = now;
            self.chain.record_row(&row);
        }
        self.finish_item(cx, now);
        bytes
    }
}

/// Groups the recipients of a broadcast by gateway, and then by the version of the stanza that they receive. A site has
/// few gateways and a broadcast has few versions, so a linear search is fastest.
fn split(group: &Group, broadcast: &Broadcast) -> SmallVec<(GatewayId, Copies), 4> {
    let mut lists = SmallVec::<(GatewayId, &Template, Vec<ConnectionId>), 4>::new();
    for (index, recipient) in splice::recipients(group, broadcast, 0) {
        let Some(SessionAddress { gateway, connection }) = group.session_address(index) else { continue };
        let template = splice::variant(broadcast, recipient);
        if let Some((.., sessions)) = lists.iter_mut().find(|list| list.0 == gateway && std::ptr::eq(list.1, template))
        {
            sessions.push(connection);
        } else {
            // Most broadcasts need only one list, which then never grows.
            let is_main_list = lists.is_empty() && broadcast.variants.audience == Audience::All;
            let mut sessions = Vec::with_capacity(if is_main_list { group.recipients().len() - index } else { 0 });
            sessions.push(connection);
            lists.push((gateway, template, sessions));
        }
    }
    let mut gateways = SmallVec::<(GatewayId, Copies), 4>::new();
    for (gateway, template, sessions) in lists {
        let copy = (template.clone(), sessions);
        match gateways.iter_mut().find(|(known, _)| *known == gateway) {
            Some((_, copies)) => copies.push(copy),
            None => gateways.push((gateway, SmallVec::from([copy]))),
        }
    }
    gateways
}
