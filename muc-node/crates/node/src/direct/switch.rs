//! Routes the output for direct users to the gateways that serve them, and tracks when they have received it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_egress::{DirectOutput, DirectRow, Egress, recipient_of};
use warren_model::{ClusterView, Incarnation, Now, Shard};
use warren_xmpp::direct::{GatewayId, SessionAddress, split_stanzas};
use warren_xmpp::{Condition, ErrorType, IqType, Kind, MessageType, Stanza, error_reply, ns};

use super::frame::{GatewayFrame, Record, RowMark};
use super::incoming::{Arrival, Incoming};
use super::local::{Applied, LocalGateway};
use super::outgoing::Outgoing;
use crate::Request;
use crate::cluster::ClusterState;
use crate::host::Epochs;

/// The output that one call of [`Switch::write`] takes from egress, in bytes of memory.
const WRITE_BYTES: usize = 256 << 10;

/// A message that is stored for its recipient unless a gateway claims it.
#[derive(Debug)]
struct Query {
    round: u64,
    account: BareJid,
    stanza: Bytes,
}

/// This node's gateway, and the channels to and from the gateways of the other nodes.
#[derive(Debug)]
pub(super) struct Switch {
    me: GatewayId,
    local: LocalGateway,
    outgoing: Outgoing,
    incoming: Incoming,
    /// The unconfirmed pings of egress, each with the round that must settle first.
    pings: VecDeque<(u64, u64)>,
    queries: BTreeMap<u64, Query>,
    last_query: u64,
}

impl Switch {
    pub(super) fn new(me: GatewayId) -> Self {
        Self {
            me,
            local: LocalGateway::default(),
            outgoing: Outgoing::default(),
            incoming: Incoming::default(),
            pings: VecDeque::new(),
            queries: BTreeMap::new(),
            last_query: 0,
        }
    }

    pub(super) fn local(&mut self) -> &mut LocalGateway {
        &mut self.local
    }

    /// Whether a running node serves the session, as far as this node knows.
    pub(super) fn has_gateway(&self, session: &Jid) -> bool {
        gateway_of(session).is_some_and(|gateway| gateway == self.me || self.outgoing.is_member(gateway))
    }

    /// Asks the gateway of a session whether the session is still in `room`. Its leave may have been lost with the
    /// room's previous owner. Returns true if the cluster view must be read to find that gateway.
    pub(super) fn verify(&mut self, room: &BareJid, session: &Jid, is_standalone: bool, now: Duration) -> bool {
        let Some(gateway) = gateway_of(session) else { return false };
        let needs_view = gateway != self.me && !is_standalone && self.outgoing.expect(gateway);
        self.dispatch(gateway, Record::Verify { room: room.clone(), session: session.clone() }, now);
        needs_view
    }

    /// Whether [`Switch::write`] has work.
    pub(super) fn is_ready(&self, egress: &Egress, cluster: &ClusterState) -> bool {
        let oldest_ping = self.pings.front().map(|(round, _)| *round);
        let oldest_query = self.queries.values().next().map(|query| query.round);
        (egress.direct_ready() && self.outgoing.has_capacity(cluster))
            || self.local.has_deliveries()
            || self.outgoing.has_pending()
            || self.incoming.has_due_acks()
            || oldest_ping.into_iter().chain(oldest_query).any(|round| {
                // A round that has not been sent settles as soon as it is, if it has no frames.
                round == self.outgoing.round() || self.outgoing.is_settled(round)
            })
    }

    /// Routes the next output of egress, and sends the frames and acknowledgements that are due. Returns the size that
    /// the output would have on the wire.
    pub(super) fn write(
        &mut self,
        egress: &mut Egress,
        (cluster, epochs): (&ClusterState, &Epochs),
        now: Now,
        requests: &mut Vec<Request>,
    ) -> usize {
        let mut output = Vec::new();
        let has_capacity = self.outgoing.has_capacity(cluster);
        let written = if has_capacity { egress.take_direct(&mut output, WRITE_BYTES, now) } else { 0 };
        let mark = |DirectRow { room, jid, seq, replayed }| RowMark {
            room,
            seq,
            replayed,
            epoch: epochs.of(Shard::of(&jid)).unwrap_or_default(),
        };
        let pings_before = self.pings.len();
        for item in output {
            match item {
                DirectOutput::Multicast { gateway, copies, row } => {
                    self.dispatch(gateway, Record::Multicast { copies, row: row.map(mark) }, now.mono);
                }
                DirectOutput::Send { stanzas, row } => match SessionAddress::parse(recipient_of(&stanzas)) {
                    Some(to) => self.dispatch(to.gateway, Record::Unicast { stanzas, row: row.map(mark) }, now.mono),
                    None => self.handle_sessionless(&stanzas, now.mono),
                },
                DirectOutput::Ping(ping) => self.pings.push_back((self.outgoing.round(), ping)),
            }
        }
        self.outgoing.flush(self.pings.len() > pings_before, now.mono, cluster, requests);
        self.incoming.flush_acks(cluster, requests);
        while let Some((_, ping)) = self.pings.pop_front_if(|(round, _)| self.outgoing.is_settled(*round)) {
            egress.confirm_direct(ping, now);
        }
        while let Some(oldest) = self.queries.first_entry().filter(|query| self.outgoing.is_settled(query.get().round))
        {
            let Query { account, stanza, .. } = oldest.remove();
            self.local.deliver_offline(account, stanza);
        }
        written
    }

    fn dispatch(&mut self, gateway: GatewayId, record: Record, now: Duration) {
        if gateway == self.me {
            self.apply(record, now);
        } else if let Some(Record::Unicast { stanzas, .. }) = self.outgoing.push(gateway, record) {
            self.handle_sessionless(&stanzas, now);
        }
    }

    /// Passes a record to this node's gateway. Returns the query that the gateway claims, if any.
    fn apply(&mut self, record: Record, now: Duration) -> Option<u64> {
        // The previous owner may be an unreachable node. A client that saw this entry would never fetch the lost ones.
        if self.local.is_from_new_owner(&record) && self.incoming.take_possible_loss(now) {
            self.resync();
        }
        match self.local.apply(record, now) {
            Applied::Claimed(query) => return Some(query),
            Applied::Undeliverable(stanzas) => self.handle_sessionless(&stanzas, now),
            Applied::Done => {}
        }
        None
    }

    /// Handles stanzas for a bare JID, or for a session that is not connected (RFC 6121 section 8.5). Presences and
    /// groupchat messages are dropped, because a client that reconnects joins again and reads the archive.
    fn handle_sessionless(&mut self, stanzas: &Bytes, now: Duration) {
        for bytes in split_stanzas(stanzas).filter(|bytes| !bytes.starts_with(b"<presence")) {
            let Ok(mut stanza) = Stanza::parse(bytes) else { continue };
            let (Some(from), Some(to)) = (stanza.head.from.clone(), stanza.head.to.clone()) else { continue };
            let (type_, account) = (stanza.head.type_.clone(), to.to_bare());
            let is_for_account = to.is_bare() && account.node().is_some();
            if type_ == IqType::Get || type_ == IqType::Set {
                if is_for_account {
                    self.local.deliver_offline(account, stanzas.slice_ref(bytes));
                } else {
                    let error = error_reply(&stanza.head, None, ErrorType::Cancel, Condition::ServiceUnavailable, None);
                    error.and_then(|error| Stanza::parse(&error).ok()).into_iter().for_each(|error| {
                        self.local.send_to_room(error);
                    });
                }
                continue;
            }
            let is_storable = type_.kind() == Kind::Message && !type_.is_error() && type_ != MessageType::Groupchat;
            // Of the messages for a session, only invitations and private messages have this element.
            if !is_storable || account.node().is_none() || !(is_for_account || stanza.content.has("x", ns::MUC_USER)) {
                continue;
            }
            stanza.head.to = Some(account.clone().into());
            self.last_query += 1;
            let (query, stanza) = (self.last_query, stanza.to_bytes());
            // A room sends a private message to each of the occupant's sessions. It is lost only if none is connected.
            let record = if type_ == MessageType::Chat && !is_for_account {
                Record::Locate { query, account: account.clone(), room: from.into_bare() }
            } else {
                Record::ToAccount { query, account: account.clone(), stanza: stanza.clone() }
            };
            self.outgoing.push_to_all(&record);
            if self.apply(record, now).is_none() && type_ != MessageType::Headline {
                self.queries.insert(query, Query { round: self.outgoing.round(), account, stanza });
            }
        }
    }

    pub(super) fn handle_frame(&mut self, from: Incarnation, frame: GatewayFrame, now: Duration) {
        match frame {
            GatewayFrame::Output { number, records } => {
                match self.incoming.accept(from, number, &records) {
                    Arrival::Duplicate => return,
                    Arrival::AfterGap => self.resync(),
                    Arrival::Next => {}
                }
                for record in records {
                    if let Some(query) = self.apply(record, now) {
                        self.incoming.claim(from, query);
                    }
                }
            }
            GatewayFrame::Ack { number, claims } => {
                for query in &claims {
                    self.queries.remove(query);
                }
                self.outgoing.handle_ack(from, number);
            }
        }
    }

    fn resync(&mut self) {
        tracing::warn!("output from another node may have been lost; disconnecting the clients so that they catch up");
        self.local.resync();
    }

    /// Follows a new cluster view. Returns true if a node has stopped.
    pub(super) fn handle_view(&mut self, view: &ClusterView, cluster: &ClusterState, now: Duration) -> bool {
        if self.incoming.forget_former_members(cluster, now) {
            self.resync();
        }
        for node in view.open().map(|row| row.incarnation) {
            if node != cluster.me() && !cluster.is_connected(node) {
                self.incoming.note_unconnected(node, now);
            }
        }
        self.outgoing.set_view(view, cluster.me())
    }

    pub(super) fn handle_connected(
        &mut self,
        node: Incarnation,
        cluster: &ClusterState,
        now: Duration,
        requests: &mut Vec<Request>,
    ) {
        self.incoming.set_connected(node, true, now);
        self.outgoing.handle_connected(node, now, cluster, requests);
    }

    pub(super) fn handle_disconnected(&mut self, node: Incarnation, now: Duration) {
        self.incoming.set_connected(node, false, now);
        self.outgoing.handle_disconnected(node, now);
    }

    /// Tells `node` that this node serves direct clients.
    pub(super) fn announce(&mut self, node: Incarnation) {
        self.incoming.announce(node);
    }

    /// Runs the periodic work.
    pub(super) fn tick(&mut self, grace: Duration, now: Duration) {
        self.local.expire(grace, now);
        self.outgoing.expire(now);
        self.incoming.tick();
    }
}

fn gateway_of(session: &Jid) -> Option<GatewayId> {
    SessionAddress::parse(session.as_str().as_bytes()).map(|address| address.gateway)
}
