//! Reports outages of remote domains in the node's status and in the process log. If a domain is one-way (our stream to
//! it works, but nothing arrives from it), its occupants are notified too. [`crate::one_way`] detects such domains.

use std::sync::Arc;
use std::time::Duration;

use smallvec::SmallVec;
use warren_model::{Now, RoomId};
use warren_xmpp::broadcast::Broadcast;
use warren_xmpp::{El, MessageType, StanzaWriter, Template};

use crate::context::Context;
use crate::link::Egress;
use crate::one_way::Latency;
use crate::path::{Phase, Route};
use crate::queue::Item;
use crate::splice;

/// The maximum number of domains for which this node remembers the latency that other nodes have measured.
const MAX_SHARED_LATENCIES: usize = 10_000;

/// A remote domain with which communication has failed in at least one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage<'a> {
    /// The remote domain.
    pub domain: &'a str,
    /// The kind of failure.
    pub kind: OutageKind,
    /// The monotonic time at which the outage was detected.
    pub since: Duration,
    /// The number of this node's rooms that have occupants at the domain. It is 0 for the domain of a federated site's
    /// room service.
    pub rooms: usize,
}

/// The kind of an [`Outage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutageKind {
    /// No stream to the domain can be opened, or pings to it bounce or time out.
    Unreachable,
    /// In S2S mode, the stream to the domain works, but nothing arrives from the domain.
    OneWay,
}

impl OutageKind {
    /// The value of the metric label.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::OneWay => "one-way",
        }
    }
}

/// A message to the occupants at a one-way domain. It is not stored in the room log, because it concerns only that
/// domain.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Notice {
    Interrupted,
    Restored,
}

impl Notice {
    fn text(self, domain: &str) -> String {
        match self {
            Self::Interrupted => format!(
                "This room is not receiving anything from your server, {domain}. Your messages may not be arriving, \
                 and messages from others are delayed."
            ),
            Self::Restored => format!(
                "The connection from your server, {domain}, works again. If a message of yours does not appear in the \
                 room, send it again."
            ),
        }
    }
}

impl Egress {
    /// The remote domains with which communication has failed in at least one direction. Each is listed at most once.
    pub fn outages(&self) -> impl Iterator<Item = Outage<'_>> {
        self.table.routes.iter().flatten().filter_map(Route::outage)
    }

    /// Pings `remote` unless it was pinged within `interval`. Egress otherwise pings only after output, so it would not
    /// notice the outage of a domain to which nothing is sent. A domain that ignores pings is skipped, and so is a
    /// compact connection.
    pub fn probe(&mut self, remote: &str, interval: Duration, now: Now) {
        let slot = self.table.find_or_create(remote, now.mono);
        self.table.update(slot, now.mono, |route, cx| {
            route.last_used = now.mono;
            let is_exempt = route.silence.is_active() || route.peer.is_compact();
            if !cx.link_up || is_exempt || route.last_ping.is_some_and(|at| now.mono < at + interval) {
                return;
            }
            match route.phase {
                Phase::Cold => route.open(cx, now.mono),
                Phase::Open => route.verify_at = Some(now.mono),
                // These phases send their own pings.
                Phase::Opening { .. } | Phase::Suspect { .. } | Phase::Down => {}
            }
        });
        self.finish_update();
    }

    /// Reports that the node is not reading from the network. Missing ping responses then do not indicate a one-way
    /// domain. While reading is paused, the caller must repeat this call every few seconds.
    pub fn reading_paused(&mut self, now: Now) {
        self.table.cx.reading_paused_at = now.mono;
    }

    /// The domains that are known to respond to pings in S2S mode, each with its latency.
    ///
    /// Pass them to [`Egress::learn_latency`] on the other nodes. A node that takes over a room may never have pinged
    /// the occupants' domain, and could not otherwise distinguish a one-way domain from one that ignores pings.
    pub fn latencies(&self) -> Vec<(Box<str>, Latency)> {
        let routes = self.table.routes.iter().flatten();
        routes.filter_map(|route| route.one_way.latency().map(|latency| (route.path.remote.clone(), latency))).collect()
    }

    /// The entries of [`Egress::latencies`] that this node's own pings have changed since the last call.
    pub fn take_changed_latencies(&mut self) -> Vec<(Box<str>, Latency)> {
        let changed = |route: &mut Route| {
            route.one_way.take_unshared_latency().map(|latency| (route.path.remote.clone(), latency))
        };
        self.table.routes.iter_mut().flatten().filter_map(changed).collect()
    }

    /// Records that `remote` responds to the pings of another node.
    pub fn learn_latency(&mut self, remote: Box<str>, latency: Latency, now: Now) {
        if let Some(slot) = self.table.find(&remote) {
            self.table.update(slot, now.mono, |route, _| route.one_way.adopt_latency(latency));
        }
        let known = &mut self.table.cx.shared_latencies;
        if known.len() >= MAX_SHARED_LATENCIES && !known.contains_key(&remote) {
            known.pop_first();
        }
        known.insert(remote, latency);
        self.finish_update();
    }

    /// Whether a stanza from `remote` has arrived after the time `since`, and output to that domain flows.
    pub fn is_heard_since(&self, remote: &str, since: Duration) -> bool {
        let route = self.table.find(remote).and_then(|slot| self.table.routes.get(slot)?.as_ref());
        route.is_some_and(|route| !route.phase.is_unhealthy() && route.one_way.last_stanza() > since)
    }

    /// Sends a stanza that is not logged to the occupants of `room` at the domain `remote`.
    pub fn send_notice(&mut self, room: RoomId, remote: &str, notice: Template, now: Now) {
        self.start_link_timeout(now);
        if let Some(slot) = self.table.find(remote) {
            self.queue_notice(room, slot, notice, now.mono);
        }
        self.finish_update();
    }

    fn queue_notice(&mut self, room: RoomId, slot: usize, notice: Template, now: Duration) {
        let Some(entry) = self.rooms.get(&room) else { return };
        let Some(members) = entry.paths.iter().find(|members| members.slot == slot) else { return };
        let variants = notice.into();
        let broadcast = Broadcast { seq: None, only: None, except: SmallVec::new(), variants, annotated: None };
        let bytes = splice::spliced_len(&broadcast, members.sessions.len());
        self.table.push(slot, Item::Broadcast { room, broadcast: Arc::new(broadcast), row: None }, bytes, now);
    }

    /// Queues the pending notices, once in each room that has occupants at the affected domain.
    pub(crate) fn queue_notices(&mut self, now: Duration) {
        for (remote, notice) in std::mem::take(&mut self.table.cx.notices) {
            let Some(slot) = self.table.find(&remote) else { continue };
            let text = notice.text(&remote);
            let occupied =
                self.rooms.iter().filter(|(_, entry)| entry.paths.iter().any(|members| members.slot == slot));
            for (room, jid) in occupied.map(|(room, entry)| (*room, Arc::clone(&entry.jid))).collect::<Vec<_>>() {
                let message = StanzaWriter::new(MessageType::Groupchat).from(jid.as_str());
                self.queue_notice(room, slot, message.el(El::new("body").text(&text)).finish(), now);
            }
        }
    }
}

impl Route {
    fn outage(&self) -> Option<Outage<'_>> {
        // A domain stays marked as one-way until a stanza arrives from it. If our own stream fails meanwhile, no ping
        // is outstanding, and the domain is reported as unreachable instead.
        let one_way = self.one_way.incident().filter(|_| self.one_way.awaits_response());
        let (kind, since) = match one_way {
            Some(since) => (OutageKind::OneWay, since),
            None => (OutageKind::Unreachable, self.unreachable_since?),
        };
        Some(Outage { domain: &self.path.remote, kind, since, rooms: self.groups.len() })
    }

    /// When to repeat an unanswered ping.
    fn retry_at(&self) -> Option<Duration> {
        let at = self.one_way.retry_at(self.last_ping).filter(|_| !self.ping_due && self.phase != Phase::Cold)?;
        Some(self.pace_ping(at))
    }

    /// When [`Route::tick_one_way`] is due.
    pub(crate) fn one_way_deadline(&self, cx: &Context) -> Option<Duration> {
        self.retry_at().into_iter().chain(self.one_way.deadline(cx)).min()
    }

    /// Repeats an unanswered ping. Declares the domain one-way if it has been silent for too long.
    pub(crate) fn tick_one_way(&mut self, cx: &mut Context, now: Duration) {
        self.ping_due |= self.retry_at().is_some_and(|at| now >= at);
        if self.one_way.tick(cx, now) {
            tracing::warn!(
                domain = %self.path.remote,
                rooms = self.groups.len(),
                "nothing arrives from the domain, although the stream to it works; its server may be writing to a \
                 dead connection or may be unable to connect to this service"
            );
            cx.notices.push((self.path.remote.clone(), Notice::Interrupted));
        }
    }

    /// Records a stanza from the domain, which therefore no longer counts as one-way.
    pub(crate) fn note_arrival(&mut self, now: Duration) {
        if let Some(since) = self.one_way.incident() {
            let seconds = now.saturating_sub(since).as_secs();
            tracing::info!(domain = %self.path.remote, seconds, "stanzas from the domain are arriving again");
        }
        self.one_way.record_stanza(now);
    }

    /// Records the response to the ping `id`. If the domain was one-way, tells its occupants that the connection works
    /// again.
    ///
    /// An ordinary stanza does not trigger that notice. The remote server may be resetting all its streams, including
    /// the one from this node, and the notice would then be lost.
    pub(crate) fn note_pong(&mut self, cx: &mut Context, id: u64, bounced: bool, now: Duration) {
        if self.one_way.record_response(id, bounced, now) {
            cx.notices.push((self.path.remote.clone(), Notice::Restored));
        }
    }
}
