//! The periodic work: acknowledgements, timeouts, keepalives and the limit on queue memory.

use std::time::Duration;

use warren_xmpp::{IqType, StanzaWriter, StreamCondition, StreamFault, ns};

use super::Gateway;
use crate::io::StreamId;
use crate::outgoing::Outgoing;
use crate::session::EndReason;
use crate::stream::Liveness;

/// How often timeouts and queue limits are checked.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// How often a requested acknowledgement is checked while its stanzas are unhandled.
const ACK_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Gateway {
    /// When [`Gateway::tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.awaiting_ack.is_empty() && (self.stop_at.is_none() || self.is_shut_down()) {
            (self.streams.len() + self.sessions.len() > 0).then_some(self.swept_at + SWEEP_INTERVAL)
        } else {
            Some(self.ticked_at + ACK_POLL_INTERVAL)
        }
    }

    /// Runs the timers. It may be called early, which sends acknowledgements together with other output.
    pub fn tick(&mut self, now: Duration) {
        self.ticked_at = now;
        self.advance_shutdown(now);
        self.awaiting_ack.retain(|slot| {
            let session = self.sessions.get_mut(*slot).filter(|it| it.is_ack_requested() && it.stream().is_some());
            session.map(|session| self.writable.extend(session.poll_ack())).is_some()
        });
        if now < self.swept_at + SWEEP_INTERVAL {
            return;
        }
        self.swept_at = now;
        (0..self.streams.capacity()).for_each(|index| self.sweep_stream(StreamId(index), now));
        for slot in 0..self.sessions.capacity() {
            match self.sessions.get_mut(slot).map(|session| session.sweep(&self.settings, now)) {
                Some(Ok(stream)) => self.writable.extend(stream),
                Some(Err(EndReason::Resync)) => {
                    let fault =
                        StreamFault::new(StreamCondition::Reset, "a stanza could not be handled: send it again");
                    self.end_session(slot, EndReason::Resync, Some(&fault));
                }
                Some(Err(reason)) => self.end_session(slot, reason, Some(&slow_client())),
                None => {}
            }
        }
        self.enforce_memory_limit();
    }

    fn sweep_stream(&mut self, id: StreamId, now: Duration) {
        let Some(stream) = self.streams.get_mut(id.0) else { return };
        if stream.is_bind_overdue(&self.settings, now) {
            let fault = StreamFault::new(StreamCondition::ConnectionTimeout, "no resource was bound in time");
            return self.fail(id, &fault);
        }
        if stream.silent_for(now) >= SWEEP_INTERVAL {
            stream.wire.shrink();
        }
        match (stream.liveness(now), stream.session) {
            (Liveness::Dead, _) => self.connection_lost(id, now),
            (Liveness::NeedsProbe, Some(slot)) => {
                stream.record_probe(now);
                let Some(session) = self.sessions.get_mut(slot) else { return };
                if !session.probe() {
                    let ping = StanzaWriter::new(IqType::Get).from(&self.settings.domain).id(Some("keepalive"));
                    let ping = ping.leaf("ping", ns::PING, &[]).finish();
                    self.writable.extend(session.push(Outgoing::template(&ping, &self.usage)));
                }
            }
            (Liveness::Alive, Some(_)) => self.writable.extend(stream.keep_alive(now).then_some(id)),
            (Liveness::NeedsProbe | Liveness::Alive, None) => {}
        }
    }

    /// Frees queue memory if it exceeds its limit: first the stanzas retained for resumption, then the longest queues.
    pub(super) fn enforce_memory_limit(&mut self) {
        if self.usage.bytes() <= self.max_queue_memory {
            return;
        }
        let mut backlogs = Vec::new();
        for (slot, session) in &mut self.sessions {
            session.discard_unacked();
            backlogs.push((session.unsent_bytes(), slot));
        }
        backlogs.sort_unstable();
        // The margin keeps this scan from running for every delivery.
        while self.usage.bytes() > self.max_queue_memory / 8 * 7
            && let Some((_, slot)) = backlogs.pop()
        {
            self.end_session(slot, EndReason::SlowClient, Some(&slow_client()));
        }
    }
}

fn slow_client() -> StreamFault {
    StreamFault::new(StreamCondition::ResourceConstraint, "the client does not read its messages fast enough")
}
