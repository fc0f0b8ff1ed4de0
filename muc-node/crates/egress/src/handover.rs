//! Supports moving rooms to another node. It confirms the delivery of their pending output, and reports the log entries
//! that remain unconfirmed, so that the next owner can resend them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_model::{Now, RoomId, Seq, Undelivered};

use crate::confirmation::{Interval, UnconfirmedRows};
use crate::context::Context;
use crate::link::Egress;
use crate::path::{Phase, Route};
use crate::queue::Item;

impl Egress {
    /// Pings the reachable remote domains immediately, to confirm delivery of the selected rooms' log entries. Returns
    /// whether any output of those rooms is still queued, or any entry is unconfirmed, for a reachable domain.
    pub fn request_confirmation(&mut self, is_selected: impl Fn(&BareJid) -> bool, now: Now) -> bool {
        self.start_link_timeout(now);
        let rooms = self.select_rooms(&is_selected);
        let mut pending = false;
        self.table.update_all(now.mono, |route, cx| pending |= route.request_confirmation(cx, &rooms, &is_selected));
        self.finish_update();
        pending
    }

    fn select_rooms(&self, is_selected: &impl Fn(&BareJid) -> bool) -> BTreeSet<RoomId> {
        self.rooms.iter().filter(|(_, entry)| is_selected(&entry.jid)).map(|(room, _)| *room).collect()
    }

    /// Whether a remote domain that counts as reachable has left output unconfirmed for longer than `timeout`. That
    /// suggests that its server has stopped reading.
    pub fn has_stalled_path(&self, timeout: Duration, now: Now) -> bool {
        let routes = self.table.routes.iter().flatten();
        let healthy = routes.filter(|route| !route.phase.is_unhealthy() && !route.silence.delivers_on_write());
        let since = |route: &Route| {
            route.chain.oldest_ping_time().or(route.chain.needs_ping().then_some(route.unconfirmed_writes.0))
        };
        healthy.filter_map(since).any(|since| now.mono > since + timeout)
    }

    /// For each selected room and each remote domain, the first log entry that may not have been delivered.
    pub fn undelivered(&self, is_selected: impl Fn(&BareJid) -> bool) -> Vec<Undelivered> {
        let routes = self.table.routes.iter().flatten();
        let undelivered_on = |route: &Route| {
            let mut rooms: BTreeMap<RoomId, Seq> = BTreeMap::new();
            for (room, low) in route.unconfirmed_rows(&is_selected) {
                rooms.entry(room).and_modify(|known| *known = low.min(*known)).or_insert(low);
            }
            let remote = route.path.remote.clone();
            rooms.into_iter().map(move |(room, from)| Undelivered { room, remote: remote.clone(), from })
        };
        routes.flat_map(undelivered_on).collect()
    }

    /// Drops all state and queued output of the selected rooms, because another node is now responsible for them.
    pub fn forget_rooms(&mut self, is_selected: impl Fn(&BareJid) -> bool, now: Now) {
        self.start_link_timeout(now);
        let mut removed = self.select_rooms(&is_selected);
        for route in self.table.routes.iter().flatten() {
            removed.extend(route.unconfirmed_rows(&is_selected).map(|(room, _)| room));
        }
        self.rooms.retain(|room, _| !removed.contains(room));
        self.table.update_all(now.mono, |route, _| route.forget_rooms(&removed));
        self.finish_update();
    }

    /// Stops waiting for a room to resend its undelivered log entries, because the room no longer exists.
    pub fn close_missing_room(&mut self, jid: &BareJid, now: Now) {
        let gaps = self.table.routes.iter().flatten().flat_map(|route| route.gaps.iter());
        let rooms: BTreeSet<RoomId> = gaps.filter(|(_, gap)| *gap.rows.jid == *jid).map(|(room, _)| room).collect();
        self.start_link_timeout(now);
        for room in rooms {
            self.close(room, now.mono);
        }
        self.finish_update();
    }

    /// Handles the failure of another node. Remote servers may have sent that node stanzas that were meant for this
    /// one, and those may be lost. Egress therefore gives up on outstanding pings. It also tests whether occupants are
    /// still connected, because their leave presences may be among the lost stanzas.
    pub fn node_lost(&mut self, now: Now) {
        self.start_link_timeout(now);
        self.ghost_checks.open_window(now.mono, self.table.cx.settings.ghost_check_window);
        self.table.update_linked(now.mono, |route, cx| {
            if route.chain.oldest_ping_time().is_some() && !route.silence.is_active() {
                route.responses_lost(cx);
            }
            route.check_for_ghosts();
        });
        self.finish_update();
    }
}

impl Route {
    /// The output that has been written to this domain but does not count as delivered yet. Each item is the output
    /// between two pings.
    pub(crate) fn awaited_intervals(&self) -> impl Iterator<Item = &Interval> {
        self.chain.intervals().filter(|_| !self.silence.delivers_on_write()).chain(self.silence.unconfirmed())
    }

    /// The log positions from which the selected rooms' entries may not have reached this domain. A room can appear
    /// several times.
    fn unconfirmed_rows<'a>(
        &'a self,
        is_selected: &'a impl Fn(&BareJid) -> bool,
    ) -> impl Iterator<Item = (RoomId, Seq)> + 'a {
        let gaps = self.gaps.iter().map(|(room, gap)| (room, &gap.rows));
        let written =
            self.awaited_intervals().flat_map(|interval| interval.rows.iter().map(|(room, rows)| (*room, rows)));
        let known = gaps.chain(written).filter(|(_, rows): &(RoomId, &UnconfirmedRows)| is_selected(&rows.jid));
        let queued = self.queue.iter().filter_map(|item| item.row()).filter(|row| is_selected(&row.jid));
        known.map(|(room, rows)| (room, rows.low)).chain(queued.map(|row| (row.room, row.seq)))
    }

    fn request_confirmation(
        &mut self,
        cx: &Context,
        rooms: &BTreeSet<RoomId>,
        is_selected: &impl Fn(&BareJid) -> bool,
    ) -> bool {
        if !self.is_connected(cx) || self.phase.is_unhealthy() {
            return false;
        }
        // A domain that ignores pings will never confirm anything, so do not wait for it.
        let written = !self.silence.is_active()
            && self.chain.intervals().flat_map(|interval| interval.rows.values()).any(|rows| is_selected(&rows.jid));
        let queued = self.queue.iter().filter_map(|item| item.row()).any(|row| is_selected(&row.jid));
        self.ping_due |= written && !queued && self.phase == Phase::Open && self.chain.needs_ping();
        // The next owner resends log entries, but not the responses to requests.
        let is_response = |item: &Item| matches!(item, Item::Send { room, row: None, .. } if rooms.contains(room));
        written || queued || self.queue.iter().any(is_response)
    }

    fn forget_rooms(&mut self, removed: &BTreeSet<RoomId>) {
        self.queue.extract(|item| removed.contains(&item.room()));
        for room in removed {
            self.groups.remove(room);
            self.ghost_checks.remove(room);
            self.gaps.remove(*room);
            self.chain.forget(*room);
            self.silence.forget(*room);
        }
    }
}
