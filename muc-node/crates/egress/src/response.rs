//! Updates the state of a remote domain after a ping response or a routing error, and asks rooms to resend the log
//! entries that the domain may have missed.

use std::time::Duration;

use jid::BareJid;
use warren_model::RoomId;
use warren_model::fault::injected;
use warren_xmpp::broadcast::PathState;

use crate::Event;
use crate::confirmation::{Row, UnconfirmedRows};
use crate::context::Context;
use crate::gaps::Gaps;
use crate::path::{MIN_VERIFICATION_INTERVAL, Phase, Route};

impl Route {
    /// Handles the remote domain's response to the ping `id`.
    pub(crate) fn handle_ping_response(&mut self, cx: &mut Context, id: u64, now: Duration) {
        self.note_response(cx);
        self.queue.pace(|pacer| pacer.record_response(id));
        self.report_peer_recovery(cx, id);
        if let Some(sent) = self.chain.sent_at(id) {
            self.check_lag(cx, now.saturating_sub(sent), now);
        }
        let Some(outcome) = self.chain.handle_response(id, injected(cx.settings.faults.chain_ignored)) else {
            // The ping is no longer outstanding and confirms nothing, but the response still shows that the domain is
            // reachable.
            self.request_replays(cx);
            return self.note_activity(cx, now);
        };
        self.last_response = now;
        self.last_used = now;
        self.bounced &= self.verify_at.is_some() || self.chain.oldest_ping_time().is_some();
        for room in self.gaps.confirm(&outcome.confirmed) {
            cx.events.push_back(Event::Delivered { path: self.path.clone(), room: BareJid::clone(&room) });
        }
        if !outcome.lost.is_empty() {
            cx.stats.chain_breaks += 1;
            self.record_loss(outcome.lost);
        }
        self.mark_open(cx);
        self.request_replays(cx);
    }

    /// Enters the Open phase, in which room log entries are written, and reports the domain to the rooms as Up.
    pub(crate) fn mark_open(&mut self, cx: &mut Context) {
        if self.phase != Phase::Open {
            self.set_phase(cx, Phase::Open);
            self.ping_due = false;
            if self.reported == PathState::Down {
                // Leave presences may have been lost during the outage, so test which clients are still connected.
                self.check_for_ghosts();
            }
            self.report(cx, PathState::Up);
        }
    }

    fn check_lag(&mut self, cx: &mut Context, delay: Duration, now: Duration) {
        if !self.peer.is_paced() && self.lag.record(delay, now) {
            cx.stats.lag_warnings += 1;
            tracing::warn!(
                domain = %self.path.remote,
                delay_seconds = delay.as_secs(),
                "the domain keeps falling behind; if its server rate-limits S2S traffic, exempt this service \
                 (Prosody: unlimited_jids, ejabberd: s2s_shaper)"
            );
        }
    }

    /// Handles log entries that the room's previous node did not deliver to this domain. Asks the room to resend
    /// everything from the entry `row` onwards.
    pub(crate) fn inherit_gap(&mut self, cx: &mut Context, row: &Row) {
        self.gaps.inherit(row.room, UnconfirmedRows::from_row(row));
        self.drop_rows(cx, Gaps::awaits_replay);
        self.request_replays(cx);
    }

    /// Handles a room's reload from the store. If the room was resending log entries to this domain, it has forgotten
    /// that, so ask it again.
    pub(crate) fn room_reloaded(&mut self, cx: &mut Context, room: RoomId) {
        self.gaps.reloaded(room);
        self.request_replays(cx);
    }

    /// Asks each room with undelivered log entries to resend them (a replay), unless it has already been asked. Does
    /// nothing unless the path is open.
    pub(crate) fn request_replays(&mut self, cx: &mut Context) {
        if self.phase != Phase::Open || !self.gaps.any_due() {
            return;
        }
        let rooms = self.gaps.request_due();
        // Drop these rooms' queued log entries, which would otherwise overtake the older entries that are about to be
        // resent. The rooms will resend the dropped entries too.
        self.drop_rows(cx, Gaps::awaits_replay);
        cx.events.push_back(Event::Replay { path: self.path.clone(), rooms });
    }

    /// The ping `id` came back with a routing error.
    pub(crate) fn handle_ping_bounce(&mut self, cx: &mut Context, id: u64, now: Duration) {
        // Ignore the bounce of a ping that is no longer outstanding.
        if let Some(sent) = self.chain.sent_at(id) {
            self.silence.note_bounce(now.saturating_sub(sent));
            self.bounce_silence(id);
            self.unreachable(cx, now);
        }
    }

    /// Handles a routing failure: a healthy path becomes Suspect, and a Suspect path becomes Down.
    pub(crate) fn unreachable(&mut self, cx: &mut Context, now: Duration) {
        self.interrupt_silence();
        match self.phase {
            Phase::Down => {}
            Phase::Suspect { .. } => self.mark_down(cx),
            Phase::Cold | Phase::Opening { .. } | Phase::Open => {
                self.break_chain(cx);
                self.mark_suspect(cx, now);
            }
        }
    }

    /// Records the start time of the remote server's multicast module (XEP-0033), as reported in a ping response. A
    /// changed or missing time means that the module was restarted or unloaded. It may have lost stanzas that it had
    /// not copied yet, so all unconfirmed output is resent.
    ///
    /// Only ping responses are trusted to reveal such a restart, because any user can make a server send an error
    /// stanza.
    pub(crate) fn set_multicast(&mut self, cx: &mut Context, started: Option<u64>) {
        if std::mem::replace(&mut self.multicast, started).is_some_and(|before| Some(before) != started) {
            self.break_chain(cx);
            // Ping before resending. Output is confirmed only if the pings before and after it both get a response.
            // Without this ping, the entries would have to be resent a second time.
            self.ping_due = true;
            self.request_replays(cx);
        }
    }

    /// Schedules a ping that tests whether the domain is still reachable, after an error stanza suggested an outage.
    pub(crate) fn schedule_verification(&mut self, cx: &Context, now: Duration) {
        if self.phase == Phase::Open {
            let earliest = self.last_ping.map_or(now, |last| last + MIN_VERIFICATION_INTERVAL);
            self.bounced = true;
            self.verify_at.get_or_insert(earliest);
            self.ping_due |= self.next_ping(cx).is_some_and(|at| now >= at);
        }
    }

    /// Pings a Suspect or Down domain early, because a stanza from it suggests that the outage is over.
    pub(crate) fn note_activity(&mut self, cx: &Context, now: Duration) {
        if self.phase.is_unhealthy() && self.is_connected(cx) {
            self.probe_soon(cx, now);
        }
    }
}
