//! Our streams to other servers, one to each domain: when they are opened, and which of them gives way to another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, error::TrySendError};
use warren_model::Now;
use warren_node::Node;
use warren_stream::{Backoff, CloseReason};
use warren_xmpp::{Limits, StreamCondition};

use super::{Shared, dial};

/// Streams at a time. For one more, the one that has been unused for longest is ended.
const STREAMS: usize = 10_000;
/// Domains that are being connected to at a time. Those without occupants or peers here have half of the places.
const CONNECTING: usize = 1000;
/// A stream that ends sooner counts as a failure: whoever takes streams only to end them is asked less and less often.
const LASTING: Duration = Duration::from_secs(5);
/// The same for one that breaks without a word. A process has died then, and the domain's other servers must not feel that.
const LASTING_UNTIL_LOST: Duration = Duration::from_secs(1);
/// A healthy server has opened a stream within this time.
const HEALTHY: Duration = Duration::from_secs(1);
/// So long it is remembered that a domain could not be reached.
const REMEMBERED: Duration = Duration::from_mins(10);
/// What is written at once to one server, and to one that is fast: each buffer wakes two threads, but no room can overtake it.
const WRITE: usize = 32 << 10;
const FAST_WRITE: usize = 256 << 10;
/// The same of all servers together, as far as it is more than [`WRITE`] for each.
const FAST_WRITES: usize = 16 << 20;
/// A server that lets us wait for longer is not fast.
const PAUSE: Duration = Duration::from_millis(50);
/// Buffers that may wait for one server.
const BUFFERS: usize = 2;

/// The smallest limit that a server may have (RFC 6120 section 13.12).
pub(super) const SMALLEST_LIMIT: usize = 10_000;
/// Servers of which it is remembered that they do not take everything, and for how long.
const LIMITED: usize = 1000;
const LIMITED_FOR: Duration = Duration::from_hours(24);

/// Whole stanzas, and the number of the write if the server is to acknowledge it.
pub(super) type Buffer = (Vec<u8>, Option<u64>);

/// All of them.
pub(super) struct Outgoing {
    streams: BTreeMap<Box<str>, Stream>,
    /// The largest stanza for servers that end each stream at once since something on it is against their policy, and when they
    /// did so last. Else one long message would be sent again and again, and nothing behind it.
    largest: BTreeMap<Box<str>, (usize, Duration)>,
    /// Before the first attempt is repeated.
    backoff: Backoff,
    seed: u64,
    /// When the next domain may be tried again.
    retry: Option<Duration>,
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
        /// When something was last written.
        used: Duration,
        /// The most that was written at once.
        most: usize,
        /// Bytes of the full buffers that it has taken without a [`PAUSE`].
        streak: usize,
    },
    /// It gives way to another.
    Ending,
    /// The next attempt comes then, if it is wanted.
    Failed(Duration),
}

impl Outgoing {
    pub fn new(backoff: Backoff, seed: u64) -> Self {
        Self { streams: BTreeMap::new(), largest: BTreeMap::new(), backoff, seed, retry: None }
    }

    /// Ends all streams in order.
    pub fn end(&mut self) {
        self.streams.clear();
    }

    /// When a domain that could not be reached may be tried again.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.retry
    }

    /// Whether everything that can be written was. A stream that is being opened is waited for as long as a healthy server needs.
    pub fn is_flushed(&self, node: &Node, now: Duration) -> bool {
        let busy = |stream: &Stream| match &stream.state {
            State::Online { buffers, .. } => buffers.capacity() < BUFFERS,
            State::Connecting { since, .. } => now < *since + HEALTHY,
            State::Ending | State::Failed(_) => false,
        };
        let is_online = |domain| matches!(self.streams.get(domain), Some(Stream { state: State::Online { .. }, .. }));
        let egress = node.egress();
        let mut waiting = egress.waiting().chain(egress.waiting_for_answers());
        !self.streams.values().any(busy) && !waiting.any(is_online)
    }

    /// A server takes stanzas.
    pub fn online(&mut self, domain: &str, now: Duration) {
        if let Some(stream) = self.streams.get_mut(domain)
            && let State::Connecting { buffers, .. } = &stream.state
        {
            stream.state = State::Online { buffers: buffers.clone(), since: now, used: now, most: 0, streak: 0 };
        }
    }

    /// A stream that was online has ended.
    pub fn ended(&mut self, domain: &str, reason: &CloseReason, now: Duration) {
        let lasting = if matches!(reason, CloseReason::Lost) { LASTING_UNTIL_LOST } else { LASTING };
        match self.streams.get(domain).map(|stream| &stream.state) {
            Some(State::Online { since, most, .. }) if now < *since + lasting => {
                if *most > SMALLEST_LIMIT
                    && matches!(reason, CloseReason::Error { condition: StreamCondition::PolicyViolation, .. })
                {
                    self.send_less(domain, now);
                }
                let retry_ms = self.failed(domain, now).map(|wait| wait.as_millis());
                tracing::info!(domain, retry_ms, %reason, "a stream to another server has ended soon after it began");
            }
            _ => drop(self.streams.remove(domain)),
        }
    }

    /// Halves the largest stanza that a server is sent.
    fn send_less(&mut self, domain: &str, now: Duration) {
        let largest = (self.largest(domain, now) / 2).max(SMALLEST_LIMIT);
        if self.largest.len() >= LIMITED {
            self.largest.pop_first();
        }
        self.largest.insert(domain.into(), (largest, now));
        tracing::warn!(domain, bytes = largest, "another server refuses what it is sent: longer stanzas are left out");
    }

    fn largest(&self, domain: &str, now: Duration) -> usize {
        let known = self.largest.get(domain).filter(|(_, at)| now < *at + LIMITED_FOR);
        known.map_or(Limits::LARGEST, |(bytes, _)| *bytes)
    }

    /// There is no stream. Returns how long the next attempt has to wait.
    pub fn failed(&mut self, domain: &str, now: Duration) -> Option<Duration> {
        let stream = self.streams.get_mut(domain)?;
        self.seed = self.seed.wrapping_add(1);
        let wait = stream.backoff.next(self.seed);
        stream.state = State::Failed(now + wait);
        self.retry = Some(self.retry.map_or(now + wait, |retry| retry.min(now + wait)));
        Some(wait)
    }

    /// Gives each server what waits for it, as far as it is taken; connects where there is no stream yet.
    pub fn flush(&mut self, node: &mut Node, (shared, runtime): (&Arc<Shared>, &Handle), now: Now) {
        let egress = node.egress();
        let rooms = egress.waiting().map(|domain| (domain.clone(), CONNECTING));
        let answers = egress.waiting_for_answers().map(|domain| (domain.clone(), CONNECTING / 2));
        let waiting: Vec<_> = rooms.chain(answers).collect();
        let (mut full, streams) = (false, self.streams.len());
        for (domain, places) in waiting {
            match self.streams.get_mut(&domain).map(|stream| &mut stream.state) {
                Some(State::Online { buffers, used, most, streak, .. }) => {
                    if now.mono > *used + PAUSE {
                        *streak = 0;
                    }
                    loop {
                        let place = match buffers.try_reserve() {
                            Ok(place) => place,
                            // One may have been written before it was said that this is awaited.
                            Err(TrySendError::Full(())) if !shared.awaited.swap(true, Ordering::SeqCst) => continue,
                            Err(_) => break,
                        };
                        let size = write_size(*streak, streams);
                        let mut buffer = Vec::with_capacity(if *streak > 0 { size } else { 0 } + (4 << 10));
                        let filled = node.write_to(&domain, &mut buffer, size, now);
                        *streak = if filled < size { 0 } else { streak.saturating_add(filled) };
                        if filled == 0 {
                            break;
                        }
                        (*used, *most) = (now.mono, buffer.len().max(*most));
                        place.send((buffer, node.egress().wants_acknowledgement(&domain)));
                    }
                }
                Some(State::Connecting { .. } | State::Ending) => {}
                Some(State::Failed(until)) if now.mono < *until => {}
                _ if full => {}
                _ => match self.connect(&domain, places, now.mono) {
                    Some(buffers) => {
                        let largest = self.largest(&domain, now.mono);
                        drop(runtime.spawn(dial::run(shared.clone(), domain, buffers, largest)));
                    }
                    // Nor for those behind it, who may have fewer places: they need not be counted for each.
                    None => full = true,
                },
            }
        }
        if self.retry.is_some_and(|retry| retry <= now.mono) {
            let failed = self.streams.values().filter_map(|stream| match stream.state {
                State::Failed(until) => Some(until),
                _ => None,
            });
            self.retry = failed.filter(|until| *until > now.mono).min();
        }
    }

    /// Takes a place, if one of so many is free. Returns what is to be written.
    fn connect(&mut self, domain: &str, places: usize, now: Duration) -> Option<mpsc::Receiver<Buffer>> {
        let connecting =
            self.streams.values().filter(|stream| matches!(stream.state, State::Connecting { .. })).count();
        if connecting >= places {
            return None;
        }
        self.streams.retain(|_, stream| !matches!(stream.state, State::Failed(until) if until + REMEMBERED < now));
        let open = self.streams.values().filter(|stream| !matches!(stream.state, State::Failed(_))).count();
        if open >= STREAMS {
            self.give_way();
            return None;
        }
        let (give, buffers) = mpsc::channel(BUFFERS);
        let backoff = self.backoff;
        let new = || Stream { state: State::Failed(now), backoff };
        self.streams.entry(domain.into()).or_insert_with(new).state = State::Connecting { buffers: give, since: now };
        Some(buffers)
    }

    /// Ends the stream that has been unused for longest, if none is ending yet.
    fn give_way(&mut self) {
        if self.streams.values().any(|stream| matches!(stream.state, State::Ending)) {
            return;
        }
        let unused = self.streams.values_mut().filter_map(|stream| match stream.state {
            State::Online { used, .. } => Some((used, stream)),
            _ => None,
        });
        if let Some((_, stream)) = unused.min_by_key(|(used, _)| *used) {
            stream.state = State::Ending;
        }
    }
}

/// Bytes of the next buffer for one of so many servers. A socket takes its first few hundred KiB at once however slow the link is,
/// so buffers grow only after those.
fn write_size(streak: usize, streams: usize) -> usize {
    (streak / 16).min(FAST_WRITES / streams.max(1)).clamp(WRITE, FAST_WRITE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secs(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    fn outgoing() -> Outgoing {
        Outgoing::new(Backoff::new(secs(1), secs(60)), 1)
    }

    #[test]
    fn the_stream_that_nobody_uses_gives_way() {
        let mut outgoing = outgoing();
        let names: Vec<_> = (0..STREAMS).map(|n| format!("{n}.lit")).collect();
        for (n, name) in names.iter().enumerate() {
            assert!(outgoing.connect(name, CONNECTING, secs(0)).is_some(), "{name}");
            outgoing.online(name, secs(if n == 7 { 1 } else { 2 }));
        }
        assert!(outgoing.connect("new.lit", CONNECTING, secs(9)).is_none());
        assert!(outgoing.connect("new.lit", CONNECTING, secs(9)).is_none(), "one place is enough");
        let ending: Vec<_> =
            outgoing.streams.iter().filter(|(_, stream)| matches!(stream.state, State::Ending)).collect();
        assert!(matches!(&ending[..], [(name, _)] if &***name == "7.lit"));
        outgoing.ended("7.lit", &CloseReason::Requested, secs(9));
        assert!(outgoing.connect("new.lit", CONNECTING, secs(9)).is_some());
    }

    #[test]
    fn only_few_and_fast_servers_get_large_buffers() {
        assert_eq!(write_size(0, 1), WRITE);
        assert_eq!(write_size(512 << 10, 1), WRITE, "the socket of a slow link takes as much");
        assert_eq!(write_size(usize::MAX, 1), FAST_WRITE);
        assert_eq!(write_size(usize::MAX, 128) * 128, FAST_WRITES);
        assert_eq!(write_size(usize::MAX, STREAMS), WRITE);
    }

    #[test]
    fn places_are_kept_for_domains_with_occupants() {
        let mut outgoing = outgoing();
        let silent =
            (0..CONNECTING).filter(|n| outgoing.connect(&format!("{n}.lit"), CONNECTING / 2, secs(0)).is_some());
        assert_eq!(silent.count(), CONNECTING / 2);
        assert!(outgoing.connect("home.lit", CONNECTING, secs(0)).is_some());
    }

    #[test]
    fn a_server_that_refuses_is_sent_less() {
        let mut outgoing = outgoing();
        let refused = CloseReason::Error { condition: StreamCondition::PolicyViolation, explanation: String::new() };
        let mut end = |name: &str, lasted: Duration, written: usize| {
            assert!(outgoing.connect(name, CONNECTING, secs(0)).is_some());
            outgoing.online(name, secs(0));
            if let Some(State::Online { most, .. }) = outgoing.streams.get_mut(name).map(|stream| &mut stream.state) {
                *most = written;
            }
            outgoing.ended(name, &refused, lasted);
            outgoing.largest(name, secs(9))
        };
        assert_eq!(end("a.lit", LASTING, 90_000), Limits::LARGEST, "that may have been for anything");
        assert_eq!(end("a.lit", secs(1), SMALLEST_LIMIT), Limits::LARGEST, "nothing was long");
        let limits = [(); 7].map(|()| end("a.lit", secs(1), 90_000));
        assert_eq!(limits, [256_000, 128_000, 64_000, 32_000, 16_000, SMALLEST_LIMIT, SMALLEST_LIMIT]);
        for n in 0..LIMITED * 2 {
            end(&format!("{n}.lit"), secs(1), 90_000);
        }
        assert_eq!(outgoing.largest.len(), LIMITED);
        assert_eq!(outgoing.largest("a.lit", LIMITED_FOR + secs(1)), Limits::LARGEST);
    }

    #[test]
    fn a_domain_whose_servers_die_one_after_the_other_is_asked_again_at_once() {
        let mut outgoing = outgoing();
        for now in [0, 2, 4, 6] {
            assert!(outgoing.connect("a.lit", CONNECTING, secs(now)).is_some());
            outgoing.online("a.lit", secs(now));
            outgoing.ended("a.lit", &CloseReason::Lost, secs(now + 2));
            assert_eq!(outgoing.next_deadline(), None);
        }
    }

    #[test]
    fn who_ends_each_stream_at_once_is_asked_less_often() {
        let mut outgoing = outgoing();
        let mut now = secs(0);
        for step in [1, 2, 4, 8] {
            assert!(outgoing.connect("a.lit", CONNECTING, now).is_some());
            outgoing.online("a.lit", now);
            outgoing.ended("a.lit", &CloseReason::Lost, now);
            let retry = outgoing.next_deadline().unwrap();
            assert!(retry >= now + secs(step) / 2, "{retry:?}");
            (now, outgoing.retry) = (retry, None);
        }
        assert!(outgoing.connect("a.lit", CONNECTING, now).is_some());
        outgoing.online("a.lit", now);
        outgoing.ended("a.lit", &CloseReason::Lost, now + LASTING);
        assert!(outgoing.next_deadline().is_none() && outgoing.streams.is_empty());
    }
}
