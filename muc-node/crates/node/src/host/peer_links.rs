//! Tells the rooms about the links to federated sites (*peers*): their delays, their interruptions and their recovery.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_egress::Egress;
use warren_model::Now;
use warren_room::{Input, reconnect};
use warren_xmpp::broadcast::{LinkActivity, PathState};

use super::RoomHost;
use super::hosted::{Cx, HostedRoom, RoomKey};

/// After an outage, this many rooms rejoin their peers in each [`RECOVERY_INTERVAL`]. Each rejoin causes commits and
/// store reads on both sites, so thousands at once would delay live messages and time out.
const ROOMS_PER_RECOVERY_STEP: usize = 50;
const RECOVERY_INTERVAL: Duration = Duration::from_millis(100);

/// The rooms that have not been told yet that a peer is reachable again, each with the peer's domain.
#[derive(Debug, Default)]
pub(super) struct Recoveries {
    rooms: VecDeque<(RoomKey, Box<str>)>,
    next_step: Duration,
}

impl Recoveries {
    pub(super) fn deadline(&self) -> Option<Duration> {
        (!self.rooms.is_empty()).then_some(self.next_step)
    }
}

impl RoomHost {
    /// Records that the peer `remote` is reachable again, and starts to notify the rooms that use it.
    pub(crate) fn recover_peer(&mut self, remote: &str, egress: &Egress, now: Now) {
        self.shared.set_path_state(remote, PathState::Up);
        let users = self.rooms.iter().filter(|(_, hosted)| hosted.uses_path(remote));
        let (paused, mut others): (Vec<_>, Vec<_>) =
            users.partition(|(_, hosted)| hosted.room().is_some_and(|room| reconnect::is_paused_at(room, remote)));
        others.sort_by_cached_key(|(_, hosted)| {
            Reverse(hosted.room().map(|room| reconnect::precedence_at(room, remote)))
        });
        self.recoveries.rooms.retain(|(_, other)| **other != *remote);
        self.recoveries.rooms.extend(others.into_iter().map(|(key, _)| (*key, remote.into())));
        // A paused room resumes without a sync, and must be up before the peer compares fingerprints.
        for key in paused.into_iter().map(|(key, _)| *key).collect::<Vec<_>>() {
            self.report_recovery(key, remote, egress, now);
        }
        self.run_recovery_step(egress, now);
    }

    /// Tells a room whether `peer` has the same fingerprint of their peering.
    pub(crate) fn report_peering_check(&mut self, room: &BareJid, peer: BareJid, is_match: bool, now: Now) {
        let Some(&key) = self.keys_by_jid.get(room) else { return };
        self.visit(key, now, |hosted, cx| {
            if hosted.accepts_input() {
                hosted.feed_room(Input::PeeringChecked { peer, is_match }, None, cx);
                hosted.update_idle_timer(cx.now.mono);
            }
        });
    }

    /// Tells the rooms that a connection to the peer `remote` has ended.
    pub(crate) fn interrupt_peer(&mut self, remote: &str, now: Now) {
        self.notify_users_of(remote, now, || Input::LinkInterrupted { remote: remote.into() });
    }

    /// Tells the rooms that their stanzas for the peer `remote` since `last_write` have been dropped.
    pub(crate) fn report_unsent(&mut self, remote: &str, last_write: Duration, now: Now) {
        self.notify_users_of(remote, now, || Input::LinkUnsent { remote: remote.into(), last_write });
    }

    fn notify_users_of(&mut self, remote: &str, now: Now, input: impl Fn() -> Input) {
        self.for_each_room(now, |hosted, cx| {
            if hosted.accepts_input() && hosted.uses_path(remote) {
                hosted.feed_room(input(), None, cx);
            }
        });
    }

    /// Reports the delays on the peers' links to the rooms whose timers are due, and continues a recovery. Call this
    /// just before [`RoomHost::tick`]. Other rooms need no report, so a busy link costs them nothing.
    pub(crate) fn poll_peer_links(&mut self, egress: &Egress, now: Now) {
        self.run_recovery_step(egress, now);
        if self.shared.site.peers.is_empty() {
            return;
        }
        for key in self.deadlines.due(now.mono) {
            self.visit(key, now, |hosted, cx| hosted.report_link_activity(egress, cx));
        }
    }

    fn run_recovery_step(&mut self, egress: &Egress, now: Now) {
        if self.recoveries.deadline().is_none_or(|at| now.mono < at) {
            return;
        }
        for _ in 0..ROOMS_PER_RECOVERY_STEP {
            let Some((key, remote)) = self.recoveries.rooms.pop_front() else { return };
            // The peer has failed again, and the rooms know.
            if self.shared.paths.contains_key(&remote) {
                continue;
            }
            self.report_recovery(key, &remote, egress, now);
        }
        self.recoveries.next_step = now.mono + RECOVERY_INTERVAL;
    }

    fn report_recovery(&mut self, key: RoomKey, remote: &str, egress: &Egress, now: Now) {
        self.visit(key, now, |hosted, cx| {
            hosted.report_link_activity(egress, cx);
            hosted.handle_path_change(remote, PathState::Up, cx);
            hosted.update_idle_timer(cx.now.mono);
        });
    }
}

impl HostedRoom {
    fn report_link_activity(&mut self, egress: &Egress, cx: &mut Cx<'_>) {
        let Some(room) = self.room().filter(|_| self.accepts_input()) else { return };
        let reports: Vec<_> = room
            .peerings()
            .map(|(peer, ..)| (peer, egress.link_activity(peer.domain().as_str(), room.id(), cx.now)))
            .filter(|(_, activity)| *activity != LinkActivity::default())
            .map(|(peer, activity)| (peer.clone(), activity))
            .collect();
        if !reports.is_empty() {
            self.feed_room(Input::LinkActivity(reports), None, cx);
        }
    }
}
