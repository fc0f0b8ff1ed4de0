//! The state machine of one peering, which is the federation between this room and one room of another site (the peer).
//! It tracks the stanzas in flight in both directions, and their deadlines.
//!
//! A peering has no access to the occupants or the room log. The room passes each [`Event`] to [`Peering::handle`] and
//! performs the returned actions.

mod deadlines;
mod deletions;
mod event;
mod gap_ledger;
mod health;
mod link;
mod numbering;
mod parts;
mod pause;
mod plain;
mod roster;
mod sequence;
mod state;
mod sync;
mod unnumbered;
mod unvouched;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::gcra::{Gcra, Rate};
use warren_model::{Direction, Flavour, Now, PeeringRow, PeeringState, Seq, UnixMs};
use warren_xmpp::broadcast::LinkActivity;

use health::Health;
use parts::{PeerOptions, Reconnect};
use pause::Pause;
use roster::RosterSync;
use sequence::{ReceiveState, SendState};
use unnumbered::Guesses;

use crate::wire::Extensions;
use crate::{Loss, PeerClock, has_elapsed};

pub use event::{Action, Event, PeeringContext};
pub use gap_ledger::Gaps;
pub use health::Surroundings;
pub use numbering::{JoinStamp, Numbering, Response};
pub use sequence::{DeferredResponse, SequenceCheck};
pub use sync::JoinRequest;
pub use unvouched::Roster;

/// How much longer this room waits for the response to its pending join after the peer asks it to join again. The peer
/// may have sent that request before the join arrived, in which case it will still respond. On a slow link, the room
/// waits for a tenth of `ackTimeout` instead.
const CROSSED_JOIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The assumed throughput to a peer that is configured as having a slow link, in bytes per second. The value leaves
/// capacity for other traffic on that connection.
const SLOW_LINK_RATE: Rate = Rate::per_second(600);

/// The state of the peering with one peer room.
#[derive(Clone, Debug)]
pub struct Peering<S = ()> {
    /// The state that the room keeps for this peer. The peering never reads it.
    pub parts: S,
    row: PeeringRow,
    /// When the current state was entered.
    state_entered_at: Duration,
    reconnect: Reconnect,
    pub send: SendState,
    pub receive: ReceiveState,
    pub roster: RosterSync,
    pub numbering: Numbering,
    guesses: Guesses,
    options: PeerOptions,
    pub health: Health,
    link: LinkActivity,
    pub gaps: Gaps,
    pause: Pause,
    pub extensions: Extensions,
    /// The site's offer of files has changed, or its bearer has become fast, while a join was unanswered.
    pub has_outdated_offer: bool,
    pub clock: PeerClock,
    /// The chain of upstream rooms up to the root of the federation tree, as listed in the last `<path/>` element
    /// exchanged with the peer. An upstream room sends that element, and a downstream room receives it.
    path_to_root: Vec<BareJid>,
    /// The recent times at which a peer without Warren's extensions sent back one of this room's own messages. Frequent
    /// echoes indicate that the rooms form a cycle.
    echo_times: VecDeque<Duration>,
    /// The local users who have been notified that the peer blocks them. The value is the log position of the user's
    /// join, so that a user who joins again is notified again.
    notified_blocked_users: BTreeMap<Jid, Seq>,
    /// For each kind of notice about this peer, the time before which it is not repeated.
    notice_suppressed_until: BTreeMap<&'static str, Duration>,
}

impl<S: Default> Peering<S> {
    /// Creates an idle peering. The peer will receive all entries of this room's log after the position `head`. That
    /// holds however long the peer takes to connect, and even if the entries' authors leave in the meantime.
    pub fn new(peer: &BareJid, direction: Direction, flavour: Flavour, head: Seq, now: Now) -> Self {
        let row = PeeringRow {
            peer: peer.clone(),
            direction,
            flavour,
            state: PeeringState::Idle,
            peer_session: None,
            rx_last: None,
            tx_acked: head,
            since: now.wall,
            away_until: UnixMs::default(),
        };
        Self::from_row(row, now)
    }

    /// Restores a peering from its stored row.
    pub fn from_row(row: PeeringRow, now: Now) -> Self {
        Self {
            state_entered_at: now.mono,
            reconnect: Reconnect::new(now.mono + row.away_until.since(now.wall)),
            send: SendState { resync_after: row.tx_acked, ..SendState::default() },
            receive: ReceiveState::default(),
            roster: RosterSync::default(),
            numbering: Numbering::default(),
            guesses: Guesses::default(),
            options: PeerOptions::default(),
            health: Health::new(&row),
            link: LinkActivity::default(),
            gaps: Gaps::default(),
            pause: Pause::None,
            extensions: Extensions::default(),
            has_outdated_offer: false,
            clock: PeerClock::default(),
            path_to_root: Vec::new(),
            echo_times: VecDeque::new(),
            notified_blocked_users: BTreeMap::new(),
            notice_suppressed_until: BTreeMap::new(),
            parts: S::default(),
            row,
        }
    }

    /// Applies an event and returns the actions that the room must perform, in order.
    pub fn handle(&mut self, event: Event, context: &PeeringContext) -> SmallVec<Action, 4> {
        let before = self.row.state;
        let mut actions = SmallVec::new();
        match event {
            Event::Loaded => self.on_loaded(context, &mut actions),
            Event::JoinNeeded => self.on_join_needed(context, &mut actions),
            Event::LastOccupantLeft => self.on_last_occupant_left(context, &mut actions),
            Event::DownstreamEmpty if self.row.direction == Direction::Downlink => {
                self.become_idle(&mut actions, context.now);
            }
            Event::Lost(loss) => self.on_lost(loss, context, &mut actions),
            Event::Reachable => self.on_reachable(context, &mut actions),
            Event::Pause => self.on_pause(context),
            Event::Resume => self.on_resume(context),
            Event::Interrupted => self.on_interrupted(context, &mut actions),
            Event::RejoinRequested => self.on_rejoin_requested(context, &mut actions),
            Event::Suspended => {
                self.become_idle(&mut actions, context.now);
                // An idle downstream room has no backlog, and is not asked to join again.
                if before != PeeringState::Idle && self.row.direction == Direction::Downlink && self.is_warren() {
                    self.set_state(PeeringState::Down, context.now);
                }
            }
            Event::Rejected => {
                actions.push(Action::StopCatchUp);
                self.clear_in_flight();
                self.reconnect.lost_since.get_or_insert(context.now.mono);
                self.set_state(PeeringState::Rejected, context.now);
                // A rejection usually lasts until an administrator of the other site acts.
                self.reconnect.schedule_late_retry(context);
            }
            Event::Left => self.on_left(context, &mut actions),
            Event::SoleOccupantRenamed if self.row.state == PeeringState::Up => {
                self.reconnect.schedule_retry(context);
                self.set_state(PeeringState::Joining, context.now);
            }
            Event::DownstreamEmpty | Event::SoleOccupantRenamed => {}
            Event::Tick => self.on_tick(context, &mut actions),
        }
        if before == PeeringState::Up && self.row.state != before {
            self.assume_delivered(context.sent_through);
        }
        if self.row.state != before {
            // Save first, because no stanza may be sent before the new state is committed. The room holds back an
            // outgoing stanza only until the writes that precede it are committed.
            actions.insert(0, Action::Save);
        }
        actions
    }

    /// Called after the room was loaded from the store. Stanzas may have been lost while the room was not loaded. If
    /// the peering was in use, this starts a resync, in which each room resends what the other has missed.
    fn on_loaded(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        match self.row.state {
            // In `Leaving`, this room keeps waiting for the peer to confirm the leave. The timeout starts again.
            PeeringState::Idle | PeeringState::Leaving => {}
            PeeringState::Rejected => self.set_state(PeeringState::Idle, context.now),
            PeeringState::Up if self.is_plain_downlink() => self.keep_plain_downlink(context, actions),
            _ => {
                self.reconnect.lost_since = Some(context.now.mono);
                self.reconnect.was_stable = true;
                self.health.record_loss(Loss::Reloaded);
                self.set_state(PeeringState::Down, context.now);
                self.resync(context, actions);
            }
        }
    }

    /// Keeps the peering up after this room was reloaded. The peer is a downstream room without Warren's extensions, so
    /// it does not notice the reload.
    ///
    /// If the peer is Openfire, this room also resends its occupants and subject. Openfire may have sent a join that
    /// was lost during the reload, and would otherwise wait for the response forever.
    fn keep_plain_downlink(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        self.assume_delivered(context.sent_through);
        if self.is_openfire() {
            actions.push(Action::Resume);
        }
    }

    fn on_join_needed(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        // Join only if this room is the downstream side. If the peer has already joined this room, that peering is
        // sufficient.
        let is_idle =
            matches!(self.row.state, PeeringState::Idle | PeeringState::Leaving) && self.reconnect.retry_at.is_none();
        if self.row.direction == Direction::Uplink && is_idle && context.allowed && context.needed {
            self.reconnect.schedule_retry(context);
            self.join(context, actions);
        }
    }

    /// The peering becomes idle when the last user of the downstream room leaves (XEP-0289 5.4, listing 10).
    fn on_last_occupant_left(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        let now = context.now;
        match (self.row.direction, self.row.state) {
            (Direction::Uplink, PeeringState::Up) => self.set_state(PeeringState::Leaving, now),
            (Direction::Uplink, PeeringState::Idle | PeeringState::Leaving) => {}
            (Direction::Uplink, _) => self.become_idle(actions, now),
            (Direction::Downlink, PeeringState::Up) if self.roster.stale.is_empty() && !self.options.always_joined => {
                actions.push(Action::SendLeft);
                self.become_idle(actions, now);
            }
            (Direction::Downlink, _) => {}
        }
    }

    /// Marks the peering as down after a lost stanza or an outage, and reconnects now or after a backoff.
    fn on_lost(&mut self, loss: Loss, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        self.health.record_loss(loss);
        let was_connecting = match self.row.state {
            PeeringState::Idle | PeeringState::Down | PeeringState::Rejected => return,
            state => state == PeeringState::Joining || self.is_receiving_response(),
        };
        if self.row.state == PeeringState::Up && !was_connecting {
            self.reconnect.was_stable =
                has_elapsed(self.state_entered_at, context.timers.peering_grace, context.now.mono);
        }
        self.reconnect.lost_since.get_or_insert(context.now.mono);
        self.clear_in_flight();
        actions.push(Action::StopCatchUp);
        self.set_state(PeeringState::Down, context.now);
        if self.reconnect.away_until > context.now.mono {
            actions.push(Action::ShowAway);
        }
        if was_connecting || self.is_plain_downlink() {
            // An attempt has just failed, so back off before the next one.
            self.reconnect.schedule_retry(context);
        } else {
            self.reconnect.forget_attempts();
            self.resync(context, actions);
        }
    }

    /// Called when the peer is reachable again. Retries immediately instead of waiting for the backoff.
    fn on_reachable(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        if self.reconnect.retry_at.is_some() && self.row.state != PeeringState::Rejected {
            self.reconnect.forget_attempts();
            if self.is_link_blocked(context.now.mono) && self.pause != Pause::Cancelled {
                // The last attempt is still queued, and will be sent now.
                self.reconnect.schedule_retry(context);
            } else {
                self.retry(context, actions);
            }
        }
    }

    fn on_rejoin_requested(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        // If two rooms have each accepted the other's join, both consider themselves upstream. The room that joins
        // again must become the downstream side, because an upstream side ignores the response to a join.
        self.row.direction = Direction::Uplink;
        self.reconnect.forget_attempts();
        if self.may_have_crossed_request() {
            // This room's join may have crossed the peer's request in transit and still get a response, or it may be
            // lost. Wait briefly before sending another.
            let soon = context.now.mono + CROSSED_JOIN_TIMEOUT.max(context.timers.ack_timeout / 10);
            if self.retry_deadline(context.timers).is_none_or(|at| soon < at) {
                (self.reconnect.retry_at, self.reconnect.retry_since) = (Some(soon), context.now.mono);
            }
            return;
        }
        // Join again even if the peer is still responding to the previous join. The peer's request shows that it has
        // lost its state, so it will never finish that response.
        self.send.unacked.clear();
        actions.push(Action::StopCatchUp);
        self.reconnect.schedule_retry(context);
        self.join(context, actions);
    }

    fn on_left(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        // Only the upstream room closes a peering with `<left/>`.
        if self.row.state == PeeringState::Idle || self.row.direction == Direction::Downlink {
            return;
        }
        if self.row.state == PeeringState::Joining && self.is_openfire() {
            // Ignore this `<left/>`. Before its current join, this room told Openfire that all its users had left, and
            // the `<left/>` only confirms that. The response to the join is still to come.
            return;
        }
        if self.expects_another_openfire_response(context) {
            actions.push(Action::StopCatchUp);
            self.reconnect.schedule_retry(context);
            return self.set_state(PeeringState::Joining, context.now);
        }
        let crossed = matches!(self.row.state, PeeringState::Leaving | PeeringState::Joining);
        self.become_idle(actions, context.now);
        if crossed {
            // A new user may have joined this room while `<left/>` was in transit, in which case the room must join the
            // peer again.
            self.on_join_needed(context, actions);
        } else if context.needed {
            self.reconnect.schedule_retry(context);
        }
    }

    fn on_tick(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        let (now, timers) = (context.now.mono, context.timers);
        let ack_overdue = self.ack_deadline(timers).is_some_and(|at| at <= now);
        let stuck = self.progress_deadline(timers).is_some_and(|at| at <= now);
        if stuck && self.row.state == PeeringState::Leaving {
            self.become_idle(actions, context.now);
        } else if ack_overdue || stuck {
            self.on_lost(Loss::Timeout, context, actions);
        } else if self.receive.ack_at.is_some_and(|at| at <= now) {
            actions.push(Action::Acknowledge);
        }
        self.poll_next_page(now, actions);
        if self.clock_deadline(timers).is_some_and(|at| at <= now) {
            actions.push(Action::MeasureClock);
        }
        if self.gaps.gap_deadline().is_some_and(|at| at <= now) {
            actions.push(Action::PostGapNotices);
        }
        if self.retry_deadline(timers).is_some_and(|at| at <= now) {
            if self.row.state == PeeringState::Joining || self.row.direction == Direction::Downlink {
                self.health.record_unanswered_join();
            }
            self.retry(context, actions);
        }
        if self.send.deferred.as_ref().is_some_and(|(at, _)| *at <= now) {
            actions.push(Action::SendDeferred);
        }
        // After a peering is lost, the peer's occupants stay for a grace period. Failed reconnects do not restart that
        // period, so it may be over even if `on_lost` ran just above.
        if self.occupant_removal_deadline(timers).is_some_and(|at| at <= now) {
            actions.push(Action::ExpireOccupants);
        }
    }

    fn retry(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        self.reconnect.retry_at = None;
        match self.row.state {
            PeeringState::Joining | PeeringState::Down | PeeringState::Rejected => self.resync(context, actions),
            PeeringState::Idle => self.on_join_needed(context, actions),
            PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving => {}
        }
    }

    fn resync(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        if !context.allowed {
            // The configuration no longer allows this peering, and the room has not been notified of the change.
            actions.push(Action::Close);
            return;
        }
        self.reconnect.schedule_retry(context);
        if self.is_paused() {
            return;
        }
        self.pause = Pause::None;
        match self.row.direction {
            Direction::Uplink => self.join(context, actions),
            Direction::Downlink if self.is_plain_downlink() && context.next_transfer_at > context.now.mono => {
                self.reconnect.retry_at = Some(context.next_transfer_at);
            }
            Direction::Downlink if self.is_plain_downlink() => {
                self.set_state(PeeringState::Up, context.now);
                actions.push(Action::Resume);
            }
            Direction::Downlink => actions.push(Action::RequestRejoin),
        }
    }

    fn join(&mut self, context: &PeeringContext, actions: &mut SmallVec<Action, 4>) {
        if !context.needed {
            self.become_idle(actions, context.now);
        } else if context.next_transfer_at > context.now.mono {
            // Postpone the join, because the rate limit on large transfers to this peer is exhausted. A join makes the
            // rooms exchange their occupants and missed messages.
            self.reconnect.lost_since.get_or_insert(context.now.mono);
            self.set_state(PeeringState::Down, context.now);
            self.reconnect.retry_at = Some(context.next_transfer_at);
        } else {
            self.set_state(PeeringState::Joining, context.now);
            actions.push(Action::Join);
        }
    }

    /// Makes the peering idle: removes the peer's occupants and cancels all pending work.
    fn become_idle(&mut self, actions: &mut SmallVec<Action, 4>, now: Now) {
        actions.push(Action::StopCatchUp);
        self.clear_in_flight();
        self.send.deferred = None;
        self.health.recheck_refused_users(now.mono);
        self.set_state(PeeringState::Idle, now);
        actions.push(Action::RemoveOccupants);
    }

    fn set_state(&mut self, state: PeeringState, now: Now) {
        self.state_entered_at = now.mono;
        self.pause = Pause::None;
        self.roster.end_backlog();
        if matches!(state, PeeringState::Up | PeeringState::Idle) {
            self.reconnect.retry_at = None;
        }
        // A downstream peer without Warren's extensions is set to `Up` before it is known to be reachable. For such a
        // peer, `record_received` clears `lost_since` and `attempts` instead, when a stanza arrives.
        if state == PeeringState::Idle || state == PeeringState::Up && !self.is_plain_downlink() {
            self.reconnect.lost_since = None;
        }
        if state == PeeringState::Up && !self.is_plain_downlink() {
            self.reconnect.forget_attempts();
        }
        if state == PeeringState::Up {
            // Forget any maintenance that the peer had announced. The peer announces it again if it is still planned.
            (self.row.away_until, self.reconnect.away_until) = Default::default();
        }
        if state == PeeringState::Idle {
            self.reconnect.was_stable = false;
            self.path_to_root.clear();
        }
        if self.row.state != state {
            self.row.state = state;
            self.row.since = now.wall;
        }
    }

    fn clear_in_flight(&mut self) {
        self.send.unacked.clear();
        self.roster.stale.clear();
        self.receive.ack_at = None;
        self.send.next_page_at = None;
        self.send.bulk_transfer = Gcra::default();
    }
}

/// Suppression of repeated notices about the peer.
impl<S: Default> Peering<S> {
    /// Records that `user` was notified of being blocked by the peer. Returns true if this is the first notice since
    /// the user joined. `join_seq` returns the log position at which a user joined, or `None` if the user has left.
    pub fn record_blocked_user(&mut self, user: &Jid, join_seq: impl Fn(&Jid) -> Option<Seq>) -> bool {
        self.notified_blocked_users.retain(|known, since| join_seq(known) == Some(*since));
        join_seq(user).is_some_and(|since| self.notified_blocked_users.insert(user.clone(), since).is_none())
    }

    /// Limits each kind of recurring notice to one per minute. Returns true if the notice may be sent now.
    pub fn allow_notice(&mut self, notice: &'static str, now: Duration) -> bool {
        let due = self.notice_suppressed_until.get(notice).is_none_or(|until| *until <= now);
        if due {
            self.notice_suppressed_until.insert(notice, now + Duration::from_mins(1));
        }
        due
    }
}
