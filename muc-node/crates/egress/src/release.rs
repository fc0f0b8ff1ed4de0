//! Distributes the rooms' committed output to the queues of the remote domains.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::{Batch, Now, RoomId, Seq};
use warren_xmpp::Limits;
use warren_xmpp::broadcast::{Audience, Broadcast, GroupChange, Output};

use crate::confirmation::Row;
use crate::link::{Egress, Members, RoomEntry};
use crate::queue::Item;
use crate::splice;

impl Egress {
    /// Queues one output of a room. `batch` is the number of the store commit that wrote it. [`Egress::watermarks`]
    /// reports that commit as delivered to a domain only after the domain has confirmed this output.
    ///
    /// Pass `None` as `batch` for a log entry that is being resent, because egress already tracks its original commit
    /// as undelivered.
    pub fn release(&mut self, room: RoomId, jid: &BareJid, batch: Option<Batch>, out: Output, now: Now) {
        self.start_link_timeout(now);
        if too_large(&out) {
            self.table.cx.stats.too_large += 1;
            return;
        }
        match out {
            Output::Broadcast(broadcast) => self.broadcast(room, batch, &broadcast, now.mono),
            Output::Send { to, bytes, seq } => self.send(room, jid, batch, &to, bytes, seq, now.mono),
            Output::Group { remote, version, change } => {
                self.change_group(room, jid, &remote, version, change, now.mono);
            }
            Output::Peer { peer, class, bytes } if class.is_file() => {
                let slot = self.table.find_or_create(peer.domain().as_str(), now.mono);
                self.table.update(slot, now.mono, |route, cx| route.push_file(cx, room, class, bytes, now.mono));
            }
            Output::Peer { peer, class, bytes } => {
                let slot = self.table.find_or_create(peer.domain().as_str(), now.mono);
                let len = bytes.len();
                self.table.push(slot, Item::Peer { room, class, bytes }, len, now.mono);
            }
            Output::Precedence { peer, precedence } => {
                if let Some(slot) = self.table.find(peer.domain().as_str()) {
                    self.table.update(slot, now.mono, |route, _| route.queue.set_precedence(room, precedence));
                }
            }
            Output::Recall { peer, id, replace } => {
                if let Some(slot) = self.table.find(peer.domain().as_str()) {
                    let replace = |stanza: &[u8]| replace(stanza, &id);
                    self.table.update(slot, now.mono, |route, _| route.queue.replace_peer_stanzas(room, replace));
                }
            }
            Output::Replay { remote, mark } => {
                if let Some(slot) = self.table.find(&remote) {
                    self.table.update(slot, now.mono, |route, cx| route.handle_replay_mark(cx, room, mark, now.mono));
                }
            }
            Output::ResendMembers => self.resend_members(room, now.mono),
            Output::Undelivered { remote, from } => {
                let slot = self.table.find_or_create(&remote, now.mono);
                let row = Row { room, jid: Arc::new(jid.clone()), seq: from, batch: None };
                self.table.update(slot, now.mono, |route, cx| route.inherit_gap(cx, &row));
            }
            Output::Close => self.close(room, now.mono),
        }
        self.finish_update();
    }

    fn broadcast(&mut self, room: RoomId, batch: Option<Batch>, broadcast: &Arc<Broadcast>, now: Duration) {
        let Some(entry) = self.rooms.get(&room) else { return };
        let row = broadcast.seq.map(|seq| Row { room, jid: Arc::clone(&entry.jid), seq, batch });
        for members in &entry.paths {
            let recipients = match broadcast.variants.audience {
                Audience::All | Audience::Moderators => members.sessions.len(),
                Audience::Presence | Audience::Others => members.sessions.len() - members.without_presence.len(),
                Audience::Own => 0,
            };
            let mut own = broadcast.variants.own.iter().flat_map(|(own, _)| own);
            if recipients == 0 && !own.any(|session| members.sessions.contains(session)) {
                continue;
            }
            let Some((route, cx)) = self.table.route_and_context(members.slot) else { continue };
            let remote = &*route.path.remote;
            if broadcast.only.as_deref().is_some_and(|only| only != remote) {
                continue;
            }
            if splice::contains_domain(&broadcast.except, remote) {
                if let Some(row) = &row {
                    route.defer(cx, row);
                    self.table.reschedule(members.slot, now);
                }
                continue;
            }
            let row = match &row {
                None => None,
                Some(row) => match route.admit(row, now) {
                    None => {
                        self.table.reschedule(members.slot, now);
                        continue;
                    }
                    admitted => admitted,
                },
            };
            let item = Item::Broadcast { room, broadcast: Arc::clone(broadcast), row };
            self.table.push(members.slot, item, splice::spliced_len(broadcast, recipients), now);
        }
    }

    #[allow(clippy::too_many_arguments)] // the arguments identify a log entry and its recipient
    fn send(
        &mut self,
        room: RoomId,
        jid: &BareJid,
        batch: Option<Batch>,
        to: &Jid,
        bytes: Bytes,
        seq: Option<Seq>,
        now: Duration,
    ) {
        let (remote, len) = (to.domain().as_str(), bytes.len());
        let Some(seq) = seq else {
            match self.table.find(remote) {
                Some(slot) => self.table.push(slot, Item::Send { room, bytes, row: None }, len, now),
                // The domain has no occupants. Send the stanza without tracking or pinging the domain, because the
                // address may have been made up by a user outside the room.
                None => self.queue_reply(bytes),
            }
            return;
        };
        let known = self.rooms.get(&room).map(|entry| Arc::clone(&entry.jid));
        let row = Row { room, jid: known.unwrap_or_else(|| Arc::new(jid.clone())), seq, batch };
        let slot = self.table.find_or_create(remote, now);
        let admitted = self.table.route_and_context(slot).and_then(|(route, _)| route.admit(&row, now));
        if let Some(row) = admitted {
            self.table.push(slot, Item::Send { room, bytes, row: Some(row) }, len, now);
        } else {
            self.table.reschedule(slot, now);
        }
    }

    fn change_group(
        &mut self,
        room: RoomId,
        jid: &BareJid,
        remote: &str,
        version: Seq,
        change: GroupChange,
        now: Duration,
    ) {
        let slot = self.table.find_or_create(remote, now);
        let entry =
            self.rooms.entry(room).or_insert_with(|| RoomEntry { jid: Arc::new(jid.clone()), paths: SmallVec::new() });
        let index = entry.paths.iter().position(|members| members.slot == slot).unwrap_or_else(|| {
            entry.paths.push(Members { slot, sessions: BTreeSet::new(), without_presence: BTreeSet::new() });
            entry.paths.len() - 1
        });
        let Members { sessions, without_presence, .. } = &mut entry.paths[index];
        let bytes = match &change {
            GroupChange::Reset(members) => {
                *sessions = members.iter().map(|member| member.session).collect();
                *without_presence =
                    members.iter().filter(|member| !member.receives_presence).map(|member| member.session).collect();
                members.iter().map(|member| member.jid.as_str().len()).sum()
            }
            GroupChange::Put(member) => {
                if member.receives_presence {
                    without_presence.remove(&member.session);
                } else {
                    without_presence.insert(member.session);
                }
                if sessions.insert(member.session) {
                    // A join proves that the domain has sent a stanza. Egress needs that proof before it writes to a
                    // domain that ignores pings. Record it here, because the join presence may have arrived before
                    // egress had any state for the domain.
                    self.table.update(slot, now, |route, _| route.silence.note_stanza());
                }
                member.jid.as_str().len()
            }
            GroupChange::Remove(session) => {
                sessions.remove(session);
                without_presence.remove(session);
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
            for slot in self.rooms.get(&room).iter().flat_map(|entry| &entry.paths).map(|members| members.slot) {
                self.table.update(slot, now, |route, cx| route.room_reloaded(cx, room));
            }
        }
        // The node checks the sessions of direct users itself.
        let ghost_check = matches!(change, GroupChange::Reset(_))
            && self.direct_domain() != Some(remote)
            && self.ghost_checks.covers(now, self.table.cx.link_up);
        self.table.push(slot, Item::Group { room, version, change, ghost_check }, bytes, now);
    }

    /// Forgets the room's recipients at all domains, because the room is about to report all of them again.
    fn resend_members(&mut self, room: RoomId, now: Duration) {
        let paths = self.rooms.remove(&room).map_or_default(|entry| entry.paths);
        for Members { slot, .. } in paths {
            if let Some((route, cx)) = self.table.route_and_context(slot) {
                route.room_reloaded(cx, room);
            }
            let reset = GroupChange::Reset(Vec::new());
            self.table.push(slot, Item::Group { room, version: Seq(0), change: reset, ghost_check: false }, 0, now);
        }
    }

    pub(crate) fn close(&mut self, room: RoomId, now: Duration) {
        let paths = self.rooms.remove(&room).map_or_default(|entry| entry.paths);
        // Rooms are rarely closed, so scanning all paths is cheaper than maintaining an index from rooms to paths.
        for slot in 0..self.table.routes.len() {
            let has_members = paths.iter().any(|members| members.slot == slot);
            if has_members || self.table.route(slot).is_some_and(|route| route.has_room_state(room)) {
                self.table.push(slot, Item::Close(room), 0, now);
            }
        }
    }
}

/// Whether this output is so large that the receiving server would close the connection. Rooms enforce their own
/// limits, but all rooms share the connection, so the size is checked again here.
fn too_large(out: &Output) -> bool {
    match out {
        Output::Broadcast(broadcast) => splice::spliced_len(broadcast, 1) > Limits::MAX_OUTGOING_BYTES,
        Output::Send { bytes, seq: None, .. } | Output::Peer { bytes, .. } => bytes.len() > Limits::MAX_OUTGOING_BYTES,
        // A `Send` for a log entry is not checked. It may hold several stanzas, and the limit applies to each stanza,
        // not to their total.
        _ => false,
    }
}
