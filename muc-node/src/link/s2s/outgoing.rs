//! The pool of outgoing S2S streams, one per domain: connection limits, backoff, eviction and buffer sizes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, error::TrySendError};
use warren_model::Now;
use warren_model::backoff::Backoff;
use warren_node::Node;
use warren_stream::{CloseReason, jitter};
use warren_xmpp::{Limits, StreamCondition};

use super::compact::Links;
use super::{Shared, dial};

/// At this limit, the least recently used stream is closed to make room for a new one.
const MAX_STREAMS: usize = 10_000;
/// The limit on concurrent connection attempts. Domains that have occupants or federated rooms may use all of it. A
/// domain to which the node only has to send a reply is dialled only while less than half is in use.
const MAX_CONNECTING: usize = 1000;
/// A stream that closes within this time of opening counts as a failure. Backoff then also applies to a server that
/// accepts streams and closes them at once.
const MIN_STREAM_LIFETIME: Duration = Duration::from_secs(5);
/// Replaces [`MIN_STREAM_LIFETIME`] for a connection that drops without closing its XML stream. Such a drop usually
/// means that one server process has died. The shorter time avoids a backoff in that case, so that the node can connect
/// to the domain's other servers at once.
const MIN_LOST_STREAM_LIFETIME: Duration = Duration::from_secs(1);
/// A healthy server accepts a stream within this time.
const EXPECTED_CONNECT_TIME: Duration = Duration::from_secs(1);
/// How long the backoff state of an unreachable domain is retained.
const FAILURE_RETENTION: Duration = Duration::from_mins(10);
/// The minimum and maximum size of a write buffer. Passing a buffer to a stream wakes two threads, so fast servers get
/// large buffers. Slow servers get small ones, because other rooms' output for the same server waits until the buffer
/// is written.
const MIN_WRITE_BYTES: usize = 32 << 10;
const MAX_WRITE_BYTES: usize = 256 << 10;
/// The size of a write buffer on a constrained link, where one buffer takes seconds to write.
const CONSTRAINED_WRITE_BYTES: usize = 2 << 10;
/// The limit on the sum of all streams' buffer sizes. Each stream still gets [`MIN_WRITE_BYTES`].
const TOTAL_WRITE_BYTES: usize = 16 << 20;
/// A longer gap between two writes resets a stream's buffer size to the minimum.
const MAX_WRITE_GAP: Duration = Duration::from_millis(50);
/// The capacity of the channel to one stream.
const MAX_QUEUED_BUFFERS: usize = 2;

/// The smallest stanza size limit that a server may impose (RFC 6120 section 13.12).
pub(super) const MIN_STANZA_LIMIT_BYTES: usize = 10_000;
/// The number of domains whose inferred stanza size limit is remembered.
const MAX_SIZE_LIMIT_ENTRIES: usize = 1000;
const SIZE_LIMIT_TTL: Duration = Duration::from_hours(24);

/// Complete serialised stanzas for one stream. If the node wants an acknowledgement (XEP-0198) of them, the second
/// field is the sequence number under which that acknowledgement is reported.
pub(super) type Buffer = (Vec<u8>, Option<u64>);

/// The outgoing streams, by domain.
pub(super) struct Outgoing {
    streams: BTreeMap<Box<str>, Stream>,
    /// A guess at each domain's stanza size limit, and the time at which the guess was last lowered. It is lowered
    /// whenever the server closes a new stream with `policy-violation`. The node drops larger stanzas, because it would
    /// otherwise resend one oversized stanza forever and block all later ones.
    size_limits: BTreeMap<Box<str>, (usize, Duration)>,
    /// The first and the longest delay after a failure.
    retry_delays: (Duration, Duration),
    seed: u64,
    /// The earliest time at which a failed domain may be retried.
    next_retry: Option<Duration>,
}

struct Stream {
    state: State,
    backoff: Backoff,
}

enum State {
    Connecting {
        buffers: mpsc::Sender<Buffer>,
        since: Duration,
    },
    Online {
        buffers: mpsc::Sender<Buffer>,
        since: Duration,
        /// The time of the last write.
        last_write: Duration,
        /// The size of the largest buffer written to this stream.
        max_buffer_bytes: usize,
        /// The bytes written in the current burst, which determine the next buffer's size. A burst ends with a buffer
        /// that is not full, or with a pause longer than [`MAX_WRITE_GAP`].
        burst_bytes: usize,
    },
    /// The stream is closing to make room for another one.
    Evicting,
    /// The stream has failed, and may be reopened from this time on.
    Failed(Duration),
}

impl Outgoing {
    pub fn new(retry_delays: (Duration, Duration), seed: u64) -> Self {
        Self { streams: BTreeMap::new(), size_limits: BTreeMap::new(), retry_delays, seed, next_retry: None }
    }

    /// Closes all streams gracefully by dropping their channels.
    pub fn close(&mut self) {
        self.streams.clear();
    }

    /// The earliest time at which a failed domain may be retried.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.next_retry
    }

    /// Whether all output that can currently be written has been written. A stream that is still connecting makes the
    /// result false, but only for the first [`EXPECTED_CONNECT_TIME`] of its attempt.
    pub fn is_flushed(&self, node: &Node, now: Duration) -> bool {
        let busy = |stream: &Stream| match &stream.state {
            State::Online { buffers, .. } => buffers.capacity() < MAX_QUEUED_BUFFERS,
            State::Connecting { since, .. } => now < *since + EXPECTED_CONNECT_TIME,
            State::Evicting | State::Failed(_) => false,
        };
        let egress = node.egress();
        let mut waiting = egress.domains_with_output().chain(egress.domains_with_replies());
        !self.streams.values().any(busy) && !waiting.any(|domain| self.is_online(domain) && egress.has_chat(domain))
    }

    /// Whether the stream to `domain` is ready for stanzas.
    pub fn is_online(&self, domain: &str) -> bool {
        matches!(self.streams.get(domain), Some(Stream { state: State::Online { .. }, .. }))
    }

    /// Closes the stream to `domain`, or cancels the attempt to open it.
    pub fn abandon(&mut self, domain: &str) {
        self.streams.remove(domain);
    }

    /// Ends the wait after a failed attempt, because the domain has just connected to this node.
    pub fn retry_now(&mut self, domain: &str, now: Duration) {
        if let Some(State::Failed(until)) = self.streams.get_mut(domain).map(|stream| &mut stream.state) {
            *until = now;
        }
    }

    /// Records that the stream to `domain` is ready for stanzas.
    pub fn on_online(&mut self, domain: &str, now: Duration) {
        if let Some(stream) = self.streams.get_mut(domain)
            && let State::Connecting { buffers, .. } = &stream.state
        {
            stream.state = State::Online {
                buffers: buffers.clone(),
                since: now,
                last_write: now,
                max_buffer_bytes: 0,
                burst_bytes: 0,
            };
        }
    }

    /// Records that an established stream has closed, and applies backoff if it was short-lived.
    pub fn on_closed(&mut self, domain: &str, reason: &CloseReason, now: Duration) {
        let min_lifetime =
            if matches!(reason, CloseReason::Lost) { MIN_LOST_STREAM_LIFETIME } else { MIN_STREAM_LIFETIME };
        match self.streams.get(domain).map(|stream| &stream.state) {
            Some(State::Online { since, max_buffer_bytes, .. }) if now < *since + min_lifetime => {
                if *max_buffer_bytes > MIN_STANZA_LIMIT_BYTES
                    && matches!(reason, CloseReason::Error { condition: StreamCondition::PolicyViolation, .. })
                {
                    self.halve_size_limit(domain, now);
                }
                let retry_ms = self.on_failed(domain, Duration::MAX, now).map(|wait| wait.as_millis());
                tracing::info!(domain, retry_ms, %reason, "outgoing S2S stream closed shortly after it opened");
            }
            _ => drop(self.streams.remove(domain)),
        }
    }

    /// Halves the stanza size limit for a domain.
    fn halve_size_limit(&mut self, domain: &str, now: Duration) {
        let limit = (self.size_limit(domain, now) / 2).max(MIN_STANZA_LIMIT_BYTES);
        if self.size_limits.len() >= MAX_SIZE_LIMIT_ENTRIES {
            self.size_limits.pop_first();
        }
        self.size_limits.insert(domain.into(), (limit, now));
        tracing::warn!(
            domain,
            bytes = limit,
            "a server closed the stream with policy-violation; dropping stanzas above this size"
        );
    }

    fn size_limit(&self, domain: &str, now: Duration) -> usize {
        let known = self.size_limits.get(domain).filter(|(_, at)| now < *at + SIZE_LIMIT_TTL);
        known.map_or(Limits::MAX_OUTGOING_BYTES, |(bytes, _)| *bytes)
    }

    /// Records a failed stream, and returns the delay before the next attempt, which is at most `max_delay`.
    pub fn on_failed(&mut self, domain: &str, max_delay: Duration, now: Duration) -> Option<Duration> {
        let stream = self.streams.get_mut(domain)?;
        self.seed = self.seed.wrapping_add(1);
        let (first, max) = self.retry_delays;
        let wait = jitter(stream.backoff.advance(first, max), self.seed).min(max_delay);
        stream.state = State::Failed(now + wait);
        self.next_retry = Some(self.next_retry.map_or(now + wait, |retry| retry.min(now + wait)));
        Some(wait)
    }

    /// Passes the node's output to the streams as far as they accept it, and opens missing streams. `links`
    /// decides when a peer that may use the compact link is dialled.
    pub fn flush(&mut self, node: &mut Node, links: &mut Links, (shared, runtime): (&Arc<Shared>, &Handle), now: Now) {
        let egress = node.egress();
        let rooms = egress.domains_with_output().chain(links.idle_dials(now.mono));
        let rooms = rooms.map(|domain| (domain.clone(), MAX_CONNECTING));
        let replies = egress.domains_with_replies().map(|domain| (domain.clone(), MAX_CONNECTING / 2));
        let waiting: Vec<_> = rooms.chain(replies).collect();
        let (mut full, streams) = (false, self.streams.len());
        for (domain, max_connecting) in waiting {
            match self.streams.get_mut(&domain).map(|stream| &mut stream.state) {
                Some(State::Online { buffers, last_write, max_buffer_bytes, burst_bytes, .. }) => {
                    if now.mono > *last_write + MAX_WRITE_GAP {
                        *burst_bytes = 0;
                    }
                    let is_constrained = node.site().peers.get(&domain).is_some_and(|peer| peer.slow);
                    loop {
                        let permit = match buffers.try_reserve() {
                            Ok(permit) => permit,
                            // The channel is full, so request a wake-up after the next write. Then retry once, because
                            // a buffer may have been written just before the flag was set.
                            Err(TrySendError::Full(())) if !shared.notify_on_write.swap(true, Ordering::SeqCst) => {
                                continue;
                            }
                            Err(_) => break,
                        };
                        let size =
                            if is_constrained { CONSTRAINED_WRITE_BYTES } else { write_size(*burst_bytes, streams) };
                        let mut buffer = Vec::with_capacity(if *burst_bytes > 0 { size } else { 0 } + (4 << 10));
                        let filled = node.write_to(&domain, &mut buffer, size, now);
                        *burst_bytes = if filled < size { 0 } else { burst_bytes.saturating_add(filled) };
                        if filled == 0 {
                            break;
                        }
                        (*last_write, *max_buffer_bytes) = (now.mono, buffer.len().max(*max_buffer_bytes));
                        permit.send((buffer, node.egress().wants_acknowledgement(&domain)));
                    }
                }
                Some(State::Connecting { .. } | State::Evicting) => {}
                Some(State::Failed(until)) if now.mono < *until => {}
                _ if full || !links.relay.may_dial(&domain, now.mono) => {}
                _ => match self.connect(&domain, max_connecting, now.mono) {
                    Some(buffers) => {
                        links.relay.on_dial(&domain);
                        let size_limit = self.size_limit(&domain, now.mono);
                        drop(runtime.spawn(dial::run(shared.clone(), domain, buffers, size_limit)));
                    }
                    // A connection limit has been reached, so skip connecting to the remaining domains in `waiting`.
                    // They would fail too, because their `max_connecting` is no higher.
                    None => full = true,
                },
            }
        }
        if self.next_retry.is_some_and(|retry| retry <= now.mono) {
            let failed = self.streams.values().filter_map(|stream| match stream.state {
                State::Failed(until) => Some(until),
                _ => None,
            });
            self.next_retry = failed.filter(|until| *until > now.mono).min();
        }
    }

    /// Reserves a connection slot, unless `max_connecting` attempts are in progress or the pool is full. Returns the
    /// receiver of the new stream's buffers.
    fn connect(&mut self, domain: &str, max_connecting: usize, now: Duration) -> Option<mpsc::Receiver<Buffer>> {
        let connecting =
            self.streams.values().filter(|stream| matches!(stream.state, State::Connecting { .. })).count();
        if connecting >= max_connecting {
            return None;
        }
        self.streams
            .retain(|_, stream| !matches!(stream.state, State::Failed(until) if until + FAILURE_RETENTION < now));
        let open = self.streams.values().filter(|stream| !matches!(stream.state, State::Failed(_))).count();
        if open >= MAX_STREAMS {
            self.evict_idle_stream();
            return None;
        }
        let (sender, buffers) = mpsc::channel(MAX_QUEUED_BUFFERS);
        let new = || Stream { state: State::Failed(now), backoff: Backoff::default() };
        self.streams.entry(domain.into()).or_insert_with(new).state = State::Connecting { buffers: sender, since: now };
        Some(buffers)
    }

    /// Closes the least recently used stream, unless another eviction is in progress.
    fn evict_idle_stream(&mut self) {
        if self.streams.values().any(|stream| matches!(stream.state, State::Evicting)) {
            return;
        }
        let unused = self.streams.values_mut().filter_map(|stream| match stream.state {
            State::Online { last_write, .. } => Some((last_write, stream)),
            _ => None,
        });
        if let Some((_, stream)) = unused.min_by_key(|(last_write, _)| *last_write) {
            stream.state = State::Evicting;
        }
    }
}

/// The size of a stream's next buffer. It grows with `burst_bytes`, the bytes that the stream has written without a
/// pause, and shrinks with the number of `streams`. Growth starts only after a few hundred KiB, because a socket
/// accepts that much immediately even on a slow network.
fn write_size(burst_bytes: usize, streams: usize) -> usize {
    (burst_bytes / 16).min(TOTAL_WRITE_BYTES / streams.max(1)).clamp(MIN_WRITE_BYTES, MAX_WRITE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secs(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    fn outgoing() -> Outgoing {
        Outgoing::new((secs(1), secs(60)), 1)
    }

    #[test]
    fn least_recently_used_stream_is_evicted() {
        let mut outgoing = outgoing();
        // `connect` visits every stream, so only the last one is opened with it.
        let (buffers, _receiver) = mpsc::channel(1);
        for n in 1..MAX_STREAMS {
            let name = format!("{n}.lit");
            let state = State::Connecting { buffers: buffers.clone(), since: secs(0) };
            outgoing.streams.insert(name.as_str().into(), Stream { state, backoff: Backoff::default() });
            outgoing.on_online(&name, secs(if n == 7 { 1 } else { 2 }));
        }
        assert!(outgoing.connect("last.lit", MAX_CONNECTING, secs(0)).is_some());
        outgoing.on_online("last.lit", secs(2));
        assert!(outgoing.connect("new.lit", MAX_CONNECTING, secs(9)).is_none());
        assert!(outgoing.connect("new.lit", MAX_CONNECTING, secs(9)).is_none(), "only one stream is evicted at a time");
        let evicting: Vec<_> =
            outgoing.streams.iter().filter(|(_, stream)| matches!(stream.state, State::Evicting)).collect();
        assert!(matches!(&evicting[..], [(name, _)] if &***name == "7.lit"));
        outgoing.on_closed("7.lit", &CloseReason::Requested, secs(9));
        assert!(outgoing.connect("new.lit", MAX_CONNECTING, secs(9)).is_some());
    }

    #[test]
    fn only_few_and_fast_servers_get_large_buffers() {
        assert_eq!(write_size(0, 1), MIN_WRITE_BYTES);
        assert_eq!(write_size(512 << 10, 1), MIN_WRITE_BYTES, "a slow link's socket accepts this much too");
        assert_eq!(write_size(usize::MAX, 1), MAX_WRITE_BYTES);
        assert_eq!(write_size(usize::MAX, 128) * 128, TOTAL_WRITE_BYTES);
        assert_eq!(write_size(usize::MAX, MAX_STREAMS), MIN_WRITE_BYTES);
    }

    #[test]
    fn connection_slots_are_reserved_for_domains_with_occupants() {
        let mut outgoing = outgoing();
        let silent = (0..MAX_CONNECTING)
            .filter(|n| outgoing.connect(&format!("{n}.lit"), MAX_CONNECTING / 2, secs(0)).is_some());
        assert_eq!(silent.count(), MAX_CONNECTING / 2);
        assert!(outgoing.connect("home.lit", MAX_CONNECTING, secs(0)).is_some());
    }

    #[test]
    fn policy_violation_halves_the_stanza_size_limit() {
        let mut outgoing = outgoing();
        let refused = CloseReason::Error { condition: StreamCondition::PolicyViolation, explanation: String::new() };
        let mut end = |name: &str, lasted: Duration, written: usize| {
            assert!(outgoing.connect(name, MAX_CONNECTING, secs(0)).is_some());
            outgoing.on_online(name, secs(0));
            if let Some(State::Online { max_buffer_bytes, .. }) =
                outgoing.streams.get_mut(name).map(|stream| &mut stream.state)
            {
                *max_buffer_bytes = written;
            }
            outgoing.on_closed(name, &refused, lasted);
            outgoing.size_limit(name, secs(9))
        };
        assert_eq!(
            end("a.lit", MIN_STREAM_LIFETIME, 90_000),
            Limits::MAX_OUTGOING_BYTES,
            "a long-lived stream may fail for other reasons"
        );
        assert_eq!(
            end("a.lit", secs(1), MIN_STANZA_LIMIT_BYTES),
            Limits::MAX_OUTGOING_BYTES,
            "no large stanza was written"
        );
        let limits = [(); 7].map(|()| end("a.lit", secs(1), 90_000));
        assert_eq!(limits, [256_000, 128_000, 64_000, 32_000, 16_000, MIN_STANZA_LIMIT_BYTES, MIN_STANZA_LIMIT_BYTES]);
        for n in 0..MAX_SIZE_LIMIT_ENTRIES * 2 {
            end(&format!("{n}.lit"), secs(1), 90_000);
        }
        assert_eq!(outgoing.size_limits.len(), MAX_SIZE_LIMIT_ENTRIES);
        assert_eq!(outgoing.size_limit("a.lit", SIZE_LIMIT_TTL + secs(1)), Limits::MAX_OUTGOING_BYTES);
    }

    #[test]
    fn successive_server_crashes_cause_no_backoff() {
        let mut outgoing = outgoing();
        for now in [0, 2, 4, 6] {
            assert!(outgoing.connect("a.lit", MAX_CONNECTING, secs(now)).is_some());
            outgoing.on_online("a.lit", secs(now));
            outgoing.on_closed("a.lit", &CloseReason::Lost, secs(now + 2));
            assert_eq!(outgoing.next_deadline(), None);
        }
    }

    #[test]
    fn an_unreachable_peer_is_retried_soon_and_at_once_when_it_connects() {
        let mut outgoing = outgoing();
        for now in 0..20 {
            assert!(outgoing.connect("a.lit", MAX_CONNECTING, secs(now)).is_some());
            assert!(outgoing.on_failed("a.lit", secs(1), secs(now)).unwrap() <= secs(1));
        }
        assert!(outgoing.on_failed("a.lit", Duration::MAX, secs(20)).unwrap() >= secs(30));
        outgoing.retry_now("a.lit", secs(21));
        assert!(matches!(outgoing.streams["a.lit"].state, State::Failed(until) if until == secs(21)));
    }

    #[test]
    fn immediately_closed_streams_cause_exponential_backoff() {
        let mut outgoing = outgoing();
        let mut now = secs(0);
        for step in [1, 2, 4, 8] {
            assert!(outgoing.connect("a.lit", MAX_CONNECTING, now).is_some());
            outgoing.on_online("a.lit", now);
            outgoing.on_closed("a.lit", &CloseReason::Lost, now);
            let retry = outgoing.next_deadline().unwrap();
            assert!(retry >= now + secs(step) / 2, "{retry:?}");
            (now, outgoing.next_retry) = (retry, None);
        }
        assert!(outgoing.connect("a.lit", MAX_CONNECTING, now).is_some());
        outgoing.on_online("a.lit", now);
        outgoing.on_closed("a.lit", &CloseReason::Lost, now + MIN_STREAM_LIFETIME);
        assert!(outgoing.next_deadline().is_none() && outgoing.streams.is_empty());
    }
}
