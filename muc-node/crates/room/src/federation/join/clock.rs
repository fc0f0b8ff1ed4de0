//! Measures the offset of a peer's clock, so that a wrong clock does not make messages look late or early.
//!
//! A timestamp alone cannot distinguish a slow clock from a slow link. An unexpected one therefore starts a round trip,
//! which bounds the offset from both sides (Cristian's algorithm).

use std::time::Duration;

use jid::BareJid;
use warren_federation::{ClockSignal, Fmuc, PeerClock, wire};
use warren_model::UnixMs;
use warren_xmpp::{El, ns};

use super::JoinSender;
use crate::federation::Topology;

/// The shortest interval between two measurements, in multiples of `ackTimeout`.
const MIN_INTERVAL_TIMEOUTS: u32 = 3;

impl JoinSender<'_> {
    /// Checks the time in the peer's join, or in its response to a join.
    pub(super) fn compare_clocks(&mut self, peer: &BareJid, time: Option<UnixMs>) {
        let timers = self.policy().peer_timers(peer);
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        match time {
            None => peering.clock = PeerClock::default(),
            Some(time) if peering.clock.offset_ms == 0 && peering.clock.explains(time, timers, self.now.wall) => {}
            // A known offset is measured too, because the peer may have restarted.
            Some(_) => self.send_clock(peer, time, false),
        }
    }

    /// Starts a measurement if a message that the peer has sent as a new one has an unexpected time.
    pub(in crate::federation) fn check_clock(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        let timers = self.policy().peer_timers(peer);
        let interval = timers.ack_timeout * MIN_INTERVAL_TIMEOUTS;
        if let Some(peering) = self.room.federation.peering(peer)
            && peering.is_warren()
            && fmuc.written_at.or(fmuc.t).is_some_and(|time| !peering.clock.explains(time, timers, self.now.wall))
            && peering.clock.signalled_at.is_none_or(|at| at + interval <= self.now.mono)
        {
            self.send_clock(peer, None, false);
        }
    }

    pub(in crate::federation) fn handle_clock(&mut self, peer: &BareJid, signal: ClockSignal) {
        let timers = self.policy().peer_timers(peer);
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if let Some(sent) = signal.echo {
            let before = peering.clock.offset_ms;
            peering.clock.measure(sent, signal.time, self.now.wall, timers);
            let setback_ms = before - peering.clock.offset_ms;
            if let Ok(setback_ms) = u64::try_from(setback_ms) {
                self.room.federation.outages.on_clock_setback(peer, Duration::from_millis(setback_ms), timers);
            }
        }
        if !signal.is_last {
            self.send_clock(peer, Some(signal.time), signal.echo.is_some());
        }
    }

    pub(super) fn send_clock(&mut self, peer: &BareJid, echo: Option<UnixMs>, is_last: bool) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        peering.clock.signalled_at = Some(self.now.mono);
        let clock = El::ns("clock", ns::WARREN_FMUC)
            .attr("t", self.now.wall.to_string())
            .attr_opt("echo", echo.map(|echo| echo.to_string()))
            .attr_opt("last", is_last.then_some("true"));
        self.room.send_priority_control(peer, wire::control_element().child(clock));
    }
}

impl Topology<'_> {
    /// Converts the time of a peer's message to this site's clock. Returns `None` if no clock on its route differs.
    pub(in crate::federation) fn local_written_at(self, peer: &BareJid, fmuc: &Fmuc, now: UnixMs) -> Option<UnixMs> {
        let clock = self.state.peering(peer)?.clock;
        let time = if clock.offset_ms == 0 { fmuc.written_at } else { fmuc.written_at.or(fmuc.t) };
        Some(clock.to_local(time?).min(now))
    }
}
