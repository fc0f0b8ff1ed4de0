//! Decides which connection carries the output for one peer, and which node of the site dials it.
//!
//! A site needs only one connection to a peer. The node that has it, the *holder*, announces it over the mesh, and the
//! other nodes send their output to the holder. While there is no connection, one node at a time dials.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_model::Incarnation;
use warren_model::backoff::Backoff;
use warren_stream::{CloseReason, jitter};
use warren_xmpp::StreamCondition;

use super::feed::{Demand, Feed, RemoteFeed};
use super::{Buffer, Effect, End, Holding, Message, Priority, Rank};
use crate::{Input, LinkReport};

/// A connection that ends within this time counts as a failed attempt.
const MIN_LIFETIME: Duration = Duration::from_secs(5);
/// After a connection ends, the site that accepted it waits this many round trips before it dials. The other site is
/// known to get through, and two simultaneous handshakes would compete for the link.
const HEAD_START_ROUND_TRIPS: u32 = 4;
const MIN_HEAD_START: Duration = Duration::from_millis(500);
const MAX_HEAD_START: Duration = Duration::from_mins(2);
/// How long after the end of an XML stream the compact link is offered again. The peer may have enabled it meanwhile,
/// and may be unable to dial this site.
const XML_REDIAL_DELAY: Duration = Duration::from_hours(1);

/// The state of the compact link to one peer, on one node.
#[derive(Debug)]
pub(super) struct Peer {
    domain: Box<str>,
    route: Route,
    own: Attempt,
    /// The other nodes that are dialling.
    diallers: BTreeSet<Incarnation>,
    /// The earliest time for a dial.
    not_before: Duration,
    /// When to dial although there is no output. `None` while this node has an XML stream.
    idle_dial_at: Option<Duration>,
    idle_dial_delay: Duration,
    retry_delays: (Duration, Duration),
    backoff: Backoff,
    last_report: LinkReport,
    effects: Vec<Effect>,
}

/// This node's entry for the peer in the pool of outgoing streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    None,
    Dialling,
    Xml,
}

#[derive(Debug)]
enum Route {
    None,
    Local(Local),
    Remote(Remote),
}

/// A connection of this node.
#[derive(Debug)]
struct Local {
    rank: Rank,
    dialled: bool,
    since: Duration,
    feed: Feed,
}

/// A connection of another node.
#[derive(Debug)]
struct Remote {
    holder: Incarnation,
    rank: Rank,
    dialled: bool,
    write_bytes: usize,
    feed: RemoteFeed,
}

impl Peer {
    pub fn new(domain: Box<str>, idle_dial_delay: Duration, retry_delays: (Duration, Duration), now: Duration) -> Self {
        Self {
            domain,
            route: Route::None,
            own: Attempt::None,
            diallers: BTreeSet::new(),
            not_before: now,
            idle_dial_at: Some(now + idle_dial_delay),
            idle_dial_delay,
            retry_delays,
            backoff: Backoff::default(),
            last_report: LinkReport::default(),
            effects: vec![Effect::Send(None, Message::Query)],
        }
    }

    /// Takes the pending effects, each with the peer's domain.
    pub fn take_effects(&mut self) -> impl Iterator<Item = (Box<str>, Effect)> {
        let domain = &self.domain;
        self.effects.drain(..).map(|effect| (domain.clone(), effect))
    }

    /// The connection that carries this node's output.
    pub fn rank(&self) -> Option<Rank> {
        match &self.route {
            Route::None => None,
            Route::Local(local) => Some(local.rank),
            Route::Remote(remote) => Some(remote.rank),
        }
    }

    pub fn is_holder(&self) -> bool {
        matches!(self.route, Route::Local(_))
    }

    pub fn last_report(&self) -> LinkReport {
        self.last_report
    }

    pub fn round_trip(&self) -> Duration {
        self.last_report.round_trip
    }

    /// The end of the current wait before a dial, if there is one.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        (self.not_before > now).then_some(self.not_before)
    }

    pub fn may_dial(&self, now: Duration) -> bool {
        self.rank().is_none() && self.diallers.is_empty() && now >= self.not_before
    }

    /// Whether to dial without output. The peer may be unable to dial this site.
    pub fn wants_idle_dial(&self, now: Duration) -> bool {
        self.may_dial(now) && self.idle_dial_at.is_some_and(|at| now >= at)
    }

    pub fn on_dial(&mut self) {
        self.own = Attempt::Dialling;
        self.broadcast(Message::Dialling);
    }

    pub fn on_dial_failed(&mut self) {
        self.end_attempt(true);
    }

    /// Records that the peer has answered this node's dial with an XML stream.
    pub fn on_xml_online(&mut self) {
        self.end_attempt(false);
        (self.own, self.idle_dial_at) = (Attempt::Xml, None);
    }

    /// Handles the end of this node's XML stream. A Warren site resets it when it starts to accept the compact link.
    pub fn on_xml_closed(&mut self, reason: &CloseReason, now: Duration) {
        self.end_attempt(false);
        if matches!(reason, CloseReason::Error { condition: StreamCondition::Reset, .. }) {
            self.idle_dial_at = Some(now);
        } else {
            self.idle_dial_at.get_or_insert(now + XML_REDIAL_DELAY);
        }
    }

    /// Makes a new connection the route. Returns false if a better one is known.
    pub fn adopt(&mut self, rank: Rank, dialled: bool, now: Duration) -> bool {
        if self.rank() >= Some(rank) {
            return false;
        }
        let local = Local { rank, dialled, since: now, feed: Feed::new() };
        self.replace_route(Route::Local(local));
        self.report(LinkReport { compact: true, ..LinkReport::default() });
        // Announce the connection first, so that no other node starts to dial in between.
        self.abandon_attempt();
        true
    }

    pub fn on_writable(&mut self, rank: Rank, write_bytes: usize) {
        if let Route::Local(local) = &mut self.route
            && local.rank == rank
        {
            local.feed.on_writable(write_bytes);
        }
    }

    /// Handles the end of one of this node's connections. `seed` determines the jitter of the backoff.
    pub fn on_closed(&mut self, rank: Rank, end: &End, now: Duration, seed: u64) {
        let Route::Local(local) = &self.route else { return };
        if local.rank != rank {
            return;
        }
        let delay = if matches!(end, End::Fault(_)) || now < local.since + MIN_LIFETIME {
            let (first, max) = self.retry_delays;
            jitter(self.backoff.advance(first, max), seed)
        } else {
            self.backoff.reset();
            Duration::ZERO
        };
        self.lose_route(*end == End::Clean, delay, now);
    }

    /// Ends the link, because the node stops or the peer's configuration no longer allows it.
    pub fn close(&mut self) {
        if self.rank().is_some() {
            self.lose_route(true, Duration::ZERO, Duration::ZERO);
        }
        self.end_attempt(false);
    }

    /// Passes the progress of this node's connections to the core and to the nodes that send through them.
    pub fn report(&mut self, report: LinkReport) {
        if !report.moved && report == self.last_report {
            return;
        }
        self.last_report = LinkReport { moved: false, ..report };
        self.effects.push(Effect::Input(Input::LinkReport(self.domain.clone(), report)));
        self.effects.extend(self.holding(report).map(|holding| Effect::Send(None, holding)));
    }

    /// Passes output to the route as far as it accepts it. `write` returns this node's own output.
    pub fn flush(&mut self, mut write: impl FnMut(Demand) -> Option<Buffer>) {
        match &mut self.route {
            Route::Local(local) => {
                while let Some((sender, buffer)) = local.feed.take(&mut write) {
                    let written =
                        if buffer.priority == Priority::File { Message::FileWritten } else { Message::Written };
                    self.effects.push(Effect::Write(buffer));
                    self.effects.extend(sender.map(|node| Effect::Send(Some(node), written(local.rank))));
                }
            }
            Route::Remote(remote) => {
                if let Some(message) = remote.feed.flush(remote.rank, remote.write_bytes, write) {
                    self.effects.push(Effect::Send(Some(remote.holder), message));
                }
            }
            Route::None => {}
        }
    }

    /// Tells `node` whether this node holds the connection or is dialling.
    pub fn announce_to(&mut self, node: Incarnation) {
        let dialling = (self.own == Attempt::Dialling).then_some(Message::Dialling);
        self.effects.extend(self.holding(self.last_report).or(dialling).map(|what| Effect::Send(Some(node), what)));
    }

    /// Handles the end of the mesh session with `node`, which may have lost messages.
    pub fn on_disconnected(&mut self, node: Incarnation, now: Duration) {
        self.diallers.remove(&node);
        match &mut self.route {
            Route::Local(local) => local.feed.forget(node),
            Route::Remote(remote) if remote.holder == node => self.lose_route(false, Duration::ZERO, now),
            _ => {}
        }
    }

    /// Handles a message that the node `from` has sent to this node, `me`.
    pub fn on_message(&mut self, from: Incarnation, me: Incarnation, message: Message, now: Duration) {
        match (message, &mut self.route) {
            (Message::Query, _) => self.announce_to(from),
            (Message::Dialling, _) => {
                self.diallers.insert(from);
                if from < me && self.own == Attempt::Dialling {
                    self.abandon_attempt();
                }
                // The node has ignored this connection if it still knew a dead one with a higher rank.
                if self.is_holder() {
                    self.announce_to(from);
                }
            }
            (Message::DialEnded { has_failed }, _) => {
                self.diallers.remove(&from);
                // This node's rooms have waited for that attempt as if it were their own.
                if has_failed && self.rank().is_none() && self.own == Attempt::None {
                    self.effects.push(Effect::Input(Input::Unreachable(self.domain.clone())));
                }
            }
            (Message::Holding(holding), _) => self.follow(from, holding),
            (Message::Released { rank, is_clean, retry_after }, Route::Remote(remote)) if remote.rank == rank => {
                self.lose_route(is_clean, retry_after, now);
            }
            (Message::Output(rank, buffer), Route::Local(local)) if local.rank == rank => {
                local.feed.relay(from, buffer);
            }
            (Message::Written(rank), Route::Remote(remote)) if remote.rank == rank => remote.feed.on_written(),
            (Message::FileWritten(rank), Route::Remote(remote)) if remote.rank == rank => remote.feed.on_file_written(),
            (Message::Drained(rank), Route::Local(local)) if local.rank == rank => local.feed.on_drained(from),
            // The message concerns a connection that has ended. Its sender learns of that too, and resynchronises.
            (
                Message::Released { .. }
                | Message::Output(..)
                | Message::Written(_)
                | Message::FileWritten(_)
                | Message::Drained(_),
                _,
            ) => {}
        }
    }

    /// Handles another node's announcement of its connection.
    fn follow(&mut self, holder: Incarnation, holding: Holding) {
        let rank = holding.rank;
        if self.rank() < Some(rank) {
            let remote = Remote { holder, rank, dialled: holding.dialled, write_bytes: 0, feed: RemoteFeed::default() };
            self.replace_route(Route::Remote(remote));
            self.abandon_attempt();
        }
        if let Route::Remote(remote) = &mut self.route
            && remote.rank == rank
        {
            remote.write_bytes = holding.write_bytes;
            let pending_bytes = holding.report.pending_bytes + remote.feed.unwritten_bytes();
            self.report(LinkReport { pending_bytes, ..holding.report });
        }
    }

    fn holding(&self, report: LinkReport) -> Option<Message> {
        let Route::Local(local) = &self.route else { return None };
        let pending_bytes = report.pending_bytes + local.feed.relayed_bytes();
        Some(Message::Holding(Holding {
            rank: local.rank,
            dialled: local.dialled,
            write_bytes: local.feed.write_bytes(),
            report: LinkReport { compact: true, pending_bytes, ..report },
        }))
    }

    /// Switches to a better connection. Output on the previous connection or XML stream may be lost.
    fn replace_route(&mut self, route: Route) {
        if self.rank().is_some() || self.own == Attempt::Xml {
            self.end_route(false, Duration::ZERO);
        }
        self.route = route;
        self.effects.extend(self.rank().map(Effect::Chosen));
    }

    /// Handles the end of the route, and schedules the next dial.
    fn lose_route(&mut self, clean: bool, delay: Duration, now: Duration) {
        let dialled = matches!(&self.route, Route::Local(Local { dialled: true, .. }))
            || matches!(&self.route, Route::Remote(Remote { dialled: true, .. }));
        let head_start = (self.round_trip() * HEAD_START_ROUND_TRIPS).clamp(MIN_HEAD_START, MAX_HEAD_START);
        self.not_before = now + delay + if dialled { Duration::ZERO } else { head_start };
        self.idle_dial_at = Some(self.not_before + if dialled { Duration::ZERO } else { self.idle_dial_delay });
        self.end_route(clean, delay);
    }

    fn end_route(&mut self, clean: bool, delay: Duration) {
        if let Route::Local(local) = std::mem::replace(&mut self.route, Route::None) {
            self.effects.push(Effect::Close);
            self.broadcast(Message::Released { rank: local.rank, is_clean: clean, retry_after: delay });
        }
        self.last_report = LinkReport::default();
        self.effects.push(Effect::Input(Input::StreamLost(self.domain.clone(), clean)));
    }

    fn abandon_attempt(&mut self) {
        self.end_attempt(false);
        self.effects.push(Effect::Abandon);
    }

    fn end_attempt(&mut self, has_failed: bool) {
        if std::mem::replace(&mut self.own, Attempt::None) == Attempt::Dialling {
            self.broadcast(Message::DialEnded { has_failed });
        }
    }

    fn broadcast(&mut self, message: Message) {
        self.effects.push(Effect::Send(None, message));
    }
}

#[cfg(test)]
mod tests;
