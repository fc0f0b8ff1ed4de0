//! Rooms come from other nodes and go to them: what has arrived of what they said, and who answers for the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_model::{Now, RoomId, Seq, Undelivered};

use crate::context::Context;
use crate::evidence::{Interval, Unproven};
use crate::link::Egress;
use crate::path::{Phase, Route};

impl Egress {
    /// Asks at once for evidence of what these rooms have said, on paths that answer. True: some of it is still under way.
    pub fn prove(&mut self, of: impl Fn(&BareJid) -> bool, now: Now) -> bool {
        self.begin(now);
        let mut under_way = false;
        self.table.each(now.mono, |route, cx| under_way |= route.prove(cx, &of));
        self.after();
        under_way
    }

    /// Whether some server that counts as healthy reads nothing, as far as we know: evidence has been awaited for longer than this.
    pub fn reads_nothing(&self, longer: Duration, now: Now) -> bool {
        let routes = self.table.routes.iter().flatten();
        let healthy = routes.filter(|route| !route.phase.in_trouble() && !route.silence.is_active());
        let since = |route: &Route| route.chain.oldest().or(route.chain.wants_ping().then_some(route.wanted.0));
        healthy.filter_map(since).any(|since| now.mono > since + longer)
    }

    /// What these rooms have said and may not have arrived.
    pub fn undelivered(&self, of: impl Fn(&BareJid) -> bool) -> Vec<Undelivered> {
        let routes = self.table.routes.iter().flatten();
        let of_route = |route: &Route| {
            let mut rooms: BTreeMap<RoomId, Seq> = BTreeMap::new();
            for (room, low) in route.unproven(&of) {
                rooms.entry(room).and_modify(|known| *known = low.min(*known)).or_insert(low);
            }
            let remote = route.path.remote.clone();
            rooms.into_iter().map(move |(room, from)| Undelivered { room, remote: remote.clone(), from })
        };
        routes.flat_map(of_route).collect()
    }

    /// Others answer for these rooms from now on: nothing more is said of them here.
    pub fn forget(&mut self, of: impl Fn(&BareJid) -> bool, now: Now) {
        self.begin(now);
        let mut gone: BTreeSet<RoomId> =
            self.rooms.iter().filter(|(_, entry)| of(&entry.jid)).map(|(room, _)| *room).collect();
        for route in self.table.routes.iter().flatten() {
            gone.extend(route.unproven(&of).map(|(room, _)| room));
        }
        self.rooms.retain(|room, _| !gone.contains(room));
        self.table.each(now.mono, |route, _| route.forget(&gone));
        self.after();
    }

    /// There is no such room any more, and nobody can say again what it has said.
    pub fn room_is_gone(&mut self, jid: &BareJid, now: Now) {
        let gaps = self.table.routes.iter().flatten().flat_map(|route| route.gaps.iter());
        let rooms: BTreeSet<RoomId> = gaps.filter(|(_, gap)| *gap.rows.jid == *jid).map(|(room, _)| room).collect();
        self.begin(now);
        for room in rooms {
            self.close(room, now.mono);
        }
        self.after();
    }

    /// Another node has died, and with it the streams of other servers that it took: answers to our pings may be lost, and
    /// leaves.
    pub fn node_lost(&mut self, now: Now) {
        self.begin(now);
        self.ghost_checks.open_window(now.mono, self.table.cx.settings.ghost_check_window);
        self.table.each(now.mono, |route, cx| {
            if route.chain.oldest().is_some() && !route.silence.is_active() {
                route.answers_lost(cx);
            }
            route.check_for_ghosts();
        });
        self.after();
    }
}

impl Route {
    /// The written intervals that do not count as delivered yet.
    pub(crate) fn awaited_intervals(&self) -> impl Iterator<Item = &Interval> {
        self.chain.intervals().filter(|_| !self.silence.delivers_on_write()).chain(self.silence.unconfirmed())
    }

    /// Rooms with the first of their rows that may not have arrived, each several times.
    fn unproven<'a>(&'a self, of: &'a impl Fn(&BareJid) -> bool) -> impl Iterator<Item = (RoomId, Seq)> + 'a {
        let gaps = self.gaps.iter().map(|(room, gap)| (room, &gap.rows));
        let written =
            self.awaited_intervals().flat_map(|interval| interval.rows.iter().map(|(room, rows)| (*room, rows)));
        let known = gaps.chain(written).filter(|(_, rows): &(RoomId, &Unproven)| of(&rows.jid));
        let queued = self.queue.iter().filter_map(|item| item.row()).filter(|row| of(&row.jid));
        known.map(|(room, rows)| (room, rows.low)).chain(queued.map(|row| (row.room, row.seq)))
    }

    fn prove(&mut self, cx: &Context, of: &impl Fn(&BareJid) -> bool) -> bool {
        if !cx.link || self.phase.in_trouble() {
            return false;
        }
        // There is no point in waiting for a silent domain's confirmation.
        let written = !self.silence.is_active()
            && self.chain.intervals().flat_map(|interval| interval.rows.values()).any(|rows| of(&rows.jid));
        let queued = self.queue.iter().filter_map(|item| item.row()).any(|row| of(&row.jid));
        self.ping_due |= written && !queued && self.phase == Phase::Open && self.chain.wants_ping();
        written || queued
    }

    fn forget(&mut self, gone: &BTreeSet<RoomId>) {
        self.queue.extract(|item| gone.contains(&item.room()));
        for room in gone {
            self.groups.remove(room);
            self.ghost_checks.remove(room);
            self.gaps.remove(*room);
            self.chain.forget(*room);
            self.silence.forget(*room);
        }
    }
}
