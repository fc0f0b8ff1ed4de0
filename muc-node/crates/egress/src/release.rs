//! What rooms release, on its way into the queues.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::{Batch, Now, RoomId, Seq};
use warren_xmpp::Limits;
use warren_xmpp::broadcast::{Audience, Broadcast, GroupChange, Output};

use crate::evidence::Row;
use crate::link::{Egress, Members, RoomEntry};
use crate::queue::Item;
use crate::splice;

impl Egress {
    /// Takes one thing that a room released. `at`: the batch that made it durable; a row without one
    /// does not hold back watermarks by itself, as the rows of a replay, whose gap does.
    pub fn release(&mut self, room: RoomId, jid: &BareJid, at: Option<Batch>, out: Output, now: Now) {
        self.begin(now);
        if too_large(&out) {
            self.table.cx.stats.too_large += 1;
            return;
        }
        match out {
            Output::Broadcast(broadcast) => self.broadcast(room, at, &broadcast, now.mono),
            Output::Send { to, bytes, seq } => self.send(room, jid, at, &to, bytes, seq, now.mono),
            Output::Group { remote, version, change } => self.group(room, jid, &remote, version, change, now.mono),
            Output::Peer { peer, bytes } => {
                let place = self.table.place(peer.domain().as_str(), now.mono);
                let len = bytes.len();
                self.table.push(place, Item::Peer { room, bytes }, len, now.mono);
            }
            Output::Replay { remote, mark } => {
                if let Some(place) = self.table.find(&remote) {
                    self.table.on(place, now.mono, |route, cx| route.replay(cx, room, mark, now.mono));
                }
            }
            Output::ResendMembers => self.resend_members(room, now.mono),
            Output::Undelivered { remote, from } => {
                let place = self.table.place(&remote, now.mono);
                let row = Row { room, jid: Arc::new(jid.clone()), seq: from, at: None };
                self.table.on(place, now.mono, |route, cx| route.inherit(cx, &row));
            }
            Output::Close => self.close(room, now.mono),
        }
        self.after();
    }

    fn broadcast(&mut self, room: RoomId, at: Option<Batch>, broadcast: &Arc<Broadcast>, now: Duration) {
        let Some(entry) = self.rooms.get(&room) else { return };
        let row = broadcast.seq.map(|seq| Row { room, jid: Arc::clone(&entry.jid), seq, at });
        // The self-presence of a hidden occupant is queued only on the path that has its sessions.
        let own = broadcast.variants.own.as_ref().filter(|_| broadcast.variants.who == Audience::Own);
        let has_recipients = |members: &&Members| {
            own.is_none_or(|(own, _)| own.iter().any(|session| members.sessions.binary_search(session).is_ok()))
        };
        for members in entry.paths.iter().filter(has_recipients) {
            let Some((route, cx)) = self.table.both(members.place) else { continue };
            let remote = &*route.path.remote;
            if broadcast.only.as_deref().is_some_and(|only| only != remote) {
                continue;
            }
            if splice::lists(&broadcast.except, remote) {
                if let Some(row) = &row {
                    route.defer(cx, row);
                    self.table.reschedule(members.place, now);
                }
                continue;
            }
            let row = match &row {
                None => None,
                Some(row) => match route.admit(row, now) {
                    None => {
                        self.table.reschedule(members.place, now);
                        continue;
                    }
                    admitted => admitted,
                },
            };
            let item = Item::Broadcast { room, broadcast: Arc::clone(broadcast), row };
            self.table.push(members.place, item, splice::spliced_len(broadcast, members.sessions.len()), now);
        }
    }

    #[allow(clippy::too_many_arguments)] // what a row and a send consist of
    fn send(
        &mut self,
        room: RoomId,
        jid: &BareJid,
        at: Option<Batch>,
        to: &Jid,
        bytes: Bytes,
        seq: Option<Seq>,
        now: Duration,
    ) {
        let (remote, len) = (to.domain().as_str(), bytes.len());
        let Some(seq) = seq else {
            match self.table.find(remote) {
                Some(place) => self.table.push(place, Item::Send { room, bytes, row: None }, len, now),
                // No room is heard there: no path is kept, and pinged, for what a stranger is told or may have invented.
                None => self.answer(bytes),
            }
            return;
        };
        let known = self.rooms.get(&room).map(|entry| Arc::clone(&entry.jid));
        let row = Row { room, jid: known.unwrap_or_else(|| Arc::new(jid.clone())), seq, at };
        let place = self.table.place(remote, now);
        let admitted = self.table.both(place).and_then(|(route, _)| route.admit(&row, now));
        if let Some(row) = admitted {
            self.table.push(place, Item::Send { room, bytes, row: Some(row) }, len, now);
        } else {
            self.table.reschedule(place, now);
        }
    }

    fn group(&mut self, room: RoomId, jid: &BareJid, remote: &str, version: Seq, change: GroupChange, now: Duration) {
        let place = self.table.place(remote, now);
        let entry =
            self.rooms.entry(room).or_insert_with(|| RoomEntry { jid: Arc::new(jid.clone()), paths: SmallVec::new() });
        let index = entry.paths.iter().position(|members| members.place == place).unwrap_or_else(|| {
            entry.paths.push(Members { place, sessions: Vec::new() });
            entry.paths.len() - 1
        });
        let sessions = &mut entry.paths[index].sessions;
        let bytes = match &change {
            GroupChange::Reset(members) => {
                *sessions = members.iter().map(|member| member.session).collect();
                sessions.sort_unstable();
                sessions.dedup();
                members.iter().map(|member| member.jid.as_str().len()).sum()
            }
            GroupChange::Put(member) => {
                if let Err(at) = sessions.binary_search(&member.session) {
                    sessions.insert(at, member.session);
                    // The join presence arrived before this path existed.
                    self.table.on(place, now, |route, _| route.silence.note_stanza());
                }
                member.jid.as_str().len()
            }
            GroupChange::Remove(session) => {
                if let Ok(at) = sessions.binary_search(session) {
                    sessions.remove(at);
                }
                0
            }
        };
        if sessions.is_empty() {
            entry.paths.swap_remove(index);
            if entry.paths.is_empty() {
                self.rooms.remove(&room);
            }
        }
        if matches!(change, GroupChange::Reset(_)) {
            for place in self.rooms.get(&room).iter().flat_map(|entry| &entry.paths).map(|members| members.place) {
                self.table.on(place, now, |route, cx| route.reloaded(cx, room));
            }
        }
        let ghost_check = matches!(change, GroupChange::Reset(_)) && self.ghost_checks.covers(now, self.table.cx.link);
        self.table.push(place, Item::Group { room, version, change, ghost_check }, bytes, now);
    }

    /// Whoever owns the room now states its groups anew.
    fn resend_members(&mut self, room: RoomId, now: Duration) {
        let paths = self.rooms.remove(&room).map(|entry| entry.paths).unwrap_or_default();
        for Members { place, .. } in paths {
            if let Some((route, cx)) = self.table.both(place) {
                route.reloaded(cx, room);
            }
            let gone = GroupChange::Reset(Vec::new());
            self.table.push(place, Item::Group { room, version: Seq(0), change: gone, ghost_check: false }, 0, now);
        }
    }

    pub(crate) fn close(&mut self, room: RoomId, now: Duration) {
        let paths = self.rooms.remove(&room).map(|entry| entry.paths).unwrap_or_default();
        // Rooms end seldom, so a walk over all paths is better than an index of who knows whom.
        for place in 0..self.table.routes.len() {
            let known = paths.iter().any(|members| members.place == place);
            if known || self.table.route(place).is_some_and(|route| route.knows(room)) {
                self.table.push(place, Item::Close(room), 0, now);
            }
        }
    }
}

/// Whether a server would end the link for it. Rooms bound what they say; the link of everybody does not depend on it.
fn too_large(out: &Output) -> bool {
    match out {
        Output::Broadcast(broadcast) => splice::spliced_len(broadcast, 1) > Limits::LARGEST,
        Output::Send { bytes, seq: None, .. } | Output::Peer { bytes, .. } => bytes.len() > Limits::LARGEST,
        // Several stanzas may stand for a row, each as large as a message at most.
        _ => false,
    }
}
