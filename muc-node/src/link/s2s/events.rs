//! Applies the events of the connections to the event loop's state, and turns them into inputs for the node.

use std::time::Duration;

use tokio::sync::mpsc;
use warren_node::Input;
use warren_pairing::Refusal;
use warren_stream::CloseReason;

use super::compact::{self, End};
use super::failures::{Failure, Failures};
use super::redial::Redial;
use super::tuning::Tuning;
use super::{Open, State, StreamEvent, Streams};
use crate::link::LinkEvent;

impl Streams {
    /// Handles all pending events from the connections.
    pub(super) fn drain_stream_events(&mut self) {
        while let State::Open(open) = &mut self.state {
            match open.stream_events.try_recv() {
                Ok(event) => self.handle(event),
                Err(mpsc::error::TryRecvError::Empty) => break,
                Err(mpsc::error::TryRecvError::Disconnected) => return open.finished = true,
            }
        }
    }

    pub(super) fn handle(&mut self, event: StreamEvent) {
        let State::Open(open) = &mut self.state else { return };
        let now = crate::clock::boot();
        match event {
            // A compact link has replaced the XML streams of this domain, so their fate no longer matters.
            StreamEvent::Online(domain)
            | StreamEvent::Closed(domain, _)
            | StreamEvent::ConnectFailed(domain, _)
            | StreamEvent::IncomingClosed(domain, _)
                if open.links.relay.carries(&domain) => {}
            StreamEvent::Online(domain) => {
                self.connects += 1;
                self.failures.record_online(&domain);
                open.outgoing.on_online(&domain, now);
                if open.outgoing.is_online(&domain) {
                    open.links.relay.on_xml_online(&domain);
                }
            }
            StreamEvent::Written => {}
            StreamEvent::Standbys(standbys) => open.events.push_back(LinkEvent::Input(Input::Standbys(standbys))),
            StreamEvent::Twin(domain, twin) => self.failures.record_twin(&domain, twin, now),
            StreamEvent::CodeReused(domain) => self.failures.record_reused_code(domain, now),
            StreamEvent::Acknowledged(domain, write) => {
                open.events.push_back(LinkEvent::Input(Input::Acknowledged(domain, write)));
            }
            StreamEvent::Closed(domain, reason) => {
                open.outgoing.on_closed(&domain, &reason, now);
                open.links.relay.on_xml_closed(&domain, &reason, now);
                let clean = matches!(reason, CloseReason::Requested | CloseReason::ByPeer);
                open.events.push_back(LinkEvent::Input(Input::StreamLost(domain, clean)));
            }
            StreamEvent::ConnectFailed(domain, failure) => {
                open.handle_failure(domain, failure, &mut self.failures, now);
            }
            StreamEvent::IncomingRefused(domain, why) => {
                let why = match open.stored().and_then(|stored| stored.trust.rebuild_id()) {
                    Some(id) if why == Refusal::Forgotten.text() => {
                        format!("{why}. If only that site has the code, set spec.auth.pairing.rebuildId: {id}")
                    }
                    _ => why.to_owned(),
                };
                self.failures.record_incoming(&domain, &why, &open.site.borrow(), now);
            }
            StreamEvent::IncomingClosed(domain, clean) => {
                open.events.push_back(LinkEvent::Input(Input::IncomingLost(domain, clean)));
            }
            StreamEvent::PeerConnected(domain) => open.outgoing.retry_now(&domain, now),
            StreamEvent::Compact(domain, rank, event) => {
                match &event {
                    compact::Event::Established { .. } => {
                        let is_paired = open.shared.as_ref().is_some_and(|(shared, _)| shared.peers.is_paired(&domain));
                        if is_paired && open.links.relay.carries(&domain) {
                            self.failures.record_displacement(&domain, now);
                        }
                        self.connects += 1;
                        self.failures.record_established(&domain);
                    }
                    compact::Event::Closed(End::Fault(error)) => {
                        self.failures.record_fault(&domain, error.clone(), now);
                    }
                    _ => {}
                }
                open.links.handle(&domain, rank, event, now);
            }
        }
        open.apply_link_effects();
    }
}

impl Open {
    /// Schedules the next attempt after a failed one. A peer that was not even reached is retried soon, so that
    /// federation resumes as soon as the network does.
    fn handle_failure(&mut self, domain: Box<str>, failure: Failure, failures: &mut Failures, now: Duration) {
        let site = self.site.borrow();
        let peer = site.peers.get(&domain).filter(|_| !failure.reached_server());
        let failing_for = self.traffic.get(&domain).map(|traffic| traffic.failing_for());
        let max_delay = peer.map_or(Duration::MAX, |peer| Redial::new(Tuning::of(peer), failing_for, None).max_pause());
        let Some(wait) = self.outgoing.on_failed(&domain, max_delay, now) else { return };
        if peer.is_none() || failures.outgoing(&domain, now).is_none_or(|last| last.error != failure.error) {
            tracing::info!(%domain, retry_ms = wait.as_millis(), "cannot open an S2S stream: {}", failure.error);
        }
        failures.record_outgoing(&domain, failure, &site);
        self.links.relay.on_dial_failed(&domain);
        self.events.push_back(LinkEvent::Input(Input::Unreachable(domain)));
    }
}
