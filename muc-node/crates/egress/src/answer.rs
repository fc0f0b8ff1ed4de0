//! What answers and errors do to a path, and what is asked for then.

use std::time::Duration;

use jid::BareJid;
use warren_model::RoomId;
use warren_model::fault::injected;
use warren_xmpp::broadcast::PathState;

use crate::Event;
use crate::context::Context;
use crate::evidence::{Row, Unproven};
use crate::gaps::Gaps;
use crate::path::{DOUBT_INTERVAL, Phase, Route};

impl Route {
    /// Our ping was answered by the other end.
    pub(crate) fn answered(&mut self, cx: &mut Context, id: u64, now: Duration) {
        self.note_response(cx);
        if let Some(sent) = self.chain.sent_at(id) {
            self.check_lag(cx, now.saturating_sub(sent), now);
        }
        let Some(answer) = self.chain.answer(id, injected(cx.settings.breakage.chain_ignored)) else {
            // The ping was forgotten with its interval, but the response still shows that the domain is reachable.
            self.ask(cx);
            return self.hint(cx, now);
        };
        self.last_answer = now;
        self.last_used = now;
        self.bounced &= self.doubted.is_some() || self.chain.oldest().is_some();
        for room in self.gaps.prove(&answer.proven) {
            cx.events.push_back(Event::Delivered { path: self.path.clone(), room: BareJid::clone(&room) });
        }
        if !answer.lost.is_empty() {
            cx.stats.breaks += 1;
            self.lose(answer.lost);
        }
        self.mark_open(cx);
        self.ask(cx);
    }

    /// Lets rows flow, and reports the path as Up.
    pub(crate) fn mark_open(&mut self, cx: &mut Context) {
        if self.phase != Phase::Open {
            self.set_phase(cx, Phase::Open);
            self.ping_due = false;
            if self.reported == PathState::Down {
                // Leaves may have been lost during the outage.
                self.check_for_ghosts();
            }
            self.report(cx, PathState::Up);
        }
    }

    fn check_lag(&mut self, cx: &mut Context, delay: Duration, now: Duration) {
        if self.lag.record(delay, now) {
            cx.stats.lag_warnings += 1;
            tracing::warn!(
                domain = %self.path.remote,
                delay_seconds = delay.as_secs(),
                "the domain keeps falling behind; if its server rate-limits S2S traffic, exempt this service \
                 (Prosody: unlimited_jids, ejabberd: s2s_shaper)"
            );
        }
    }

    /// Rows from this one on may be missing, as whoever had the room before knew.
    pub(crate) fn inherit(&mut self, cx: &mut Context, row: &Row) {
        self.gaps.inherit(row.room, Unproven::of(row));
        self.drop_rows(cx, Gaps::hold);
        self.ask(cx);
    }

    /// The room was loaded again: a replay that it was making has ended with it.
    pub(crate) fn reloaded(&mut self, cx: &mut Context, room: RoomId) {
        self.gaps.reloaded(room);
        self.ask(cx);
    }

    /// Asks for the replay of everything that is missing, if the path is open.
    pub(crate) fn ask(&mut self, cx: &mut Context) {
        if self.phase != Phase::Open || !self.gaps.any_due() {
            return;
        }
        let rooms = self.gaps.ask();
        // What is queued of these rooms would overtake the replay, which brings it too.
        self.drop_rows(cx, Gaps::hold);
        cx.events.push_back(Event::Replay { path: self.path.clone(), rooms });
    }

    /// The ping `id` came back with a routing error.
    pub(crate) fn refused(&mut self, cx: &mut Context, id: u64, now: Duration) {
        // The bounce of a forgotten ping is no news.
        if let Some(sent) = self.chain.sent_at(id) {
            self.silence.note_bounce(now.saturating_sub(sent));
            self.bounce_silence(id);
            self.unreachable(cx, now);
        }
    }

    /// There is no route to the domain at the moment.
    pub(crate) fn unreachable(&mut self, cx: &mut Context, now: Duration) {
        self.interrupt_silence();
        match self.phase {
            Phase::Down => {}
            Phase::Suspect { .. } => self.down(cx),
            Phase::Cold | Phase::Opening { .. } | Phase::Open => {
                self.cut(cx);
                self.suspect(cx, now);
            }
        }
    }

    /// The answer to a ping says whether the server has our multicast module, and since when. If the module is gone or was started
    /// again, what it was to copy may be lost. Errors do not tell: any user can make a server send one.
    pub(crate) fn set_multicast(&mut self, cx: &mut Context, started: Option<u64>) {
        if std::mem::replace(&mut self.multicast, started).is_some_and(|before| Some(before) != started) {
            self.cut(cx);
            // Without a ping before it the replay could not be proven, and would be sent twice.
            self.ping_due = true;
            self.ask(cx);
        }
    }

    /// Somebody says that the path is broken: a ping finds out.
    pub(crate) fn doubt(&mut self, cx: &Context, now: Duration) {
        if self.phase == Phase::Open {
            let earliest = self.last_ping.map_or(now, |last| last + DOUBT_INTERVAL);
            self.bounced = true;
            self.doubted.get_or_insert(earliest);
            self.ping_due |= self.next_ping(cx).is_some_and(|at| now >= at);
        }
    }

    /// Something came from there: if the path is in trouble, it may be over.
    pub(crate) fn hint(&mut self, cx: &Context, now: Duration) {
        if self.phase.in_trouble() && cx.link {
            self.probe_soon(cx, now);
        }
    }
}
