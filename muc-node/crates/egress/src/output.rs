//! Writes the queued output for one remote domain in order, and inserts the pings that confirm its delivery.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use warren_model::RoomId;
use warren_xmpp::broadcast::GroupChange;

use crate::confirmation::Row;
use crate::context::Context;
use crate::path::{Phase, Route};
use crate::queue::Item;
use crate::splice;

impl Route {
    /// Whether [`Route::write`] or [`Route::write_files`] would write.
    pub(crate) fn ready(&self, cx: &Context) -> bool {
        cx.link_up && !self.is_direct && (self.has_output() || self.can_write_files())
    }

    /// Whether a ping is due or a queued item may be written.
    pub(crate) fn has_output(&self) -> bool {
        self.can_ping() || (!self.queue.is_empty() && self.can_write_queue())
    }

    /// Whether a ping is due and may be written. In the middle of a broadcast, its response would confirm the log entry
    /// before that has been written to all of its recipients.
    fn can_ping(&self) -> bool {
        self.ping_due && !self.queue.has_partial_item()
    }

    /// Whether queued items may be written. They wait until a first ping has shown whether the remote domain is
    /// reachable, and while the server is [busy with copies](crate::pacing).
    pub(crate) fn can_write_queue(&self) -> bool {
        !matches!(self.phase, Phase::Cold | Phase::Opening { .. }) && self.queue.paused_until().is_none()
    }

    /// Appends output until `out` is `stop` bytes long or the queue is empty. Returns the part of the last item that
    /// did not fit, which the caller must write next.
    pub(crate) fn write(&mut self, cx: &mut Context, out: &mut Vec<u8>, stop: usize, now: Duration) -> Option<Bytes> {
        while out.len() < stop {
            if self.can_ping() {
                self.write_ping(cx, out, now);
            } else if !self.can_write_queue() || self.queue.is_empty() {
                break;
            } else if let Some(rest) = self.write_item(cx, out, stop, now) {
                return Some(rest);
            }
        }
        None
    }

    pub(crate) fn write_item(
        &mut self,
        cx: &mut Context,
        out: &mut Vec<u8>,
        stop: usize,
        now: Duration,
    ) -> Option<Bytes> {
        let mut cursor = self.queue.cursor();
        let (mut rest, mut starts_interval) = (None, false);
        let mut bulk_copy_bytes = 0;
        let silent = self.silence.delivers_on_write();
        let done = match self.queue.front()? {
            Item::Broadcast { room, broadcast, row } => match self.groups.get(room) {
                Some(group) => {
                    let recipient_count = if let Some(started) = self.multicast
                        && splice::can_multicast(group, broadcast)
                    {
                        let count =
                            splice::multicast(group, broadcast, &self.path.remote, started, &mut cursor, out, stop);
                        if self.queue.is_bulk_turn() {
                            bulk_copy_bytes = splice::spliced_len(broadcast, count);
                        }
                        count
                    } else {
                        splice::broadcast(group, broadcast, &mut cursor, out, stop)
                    };
                    cx.stats.deliveries += recipient_count as u64;
                    if let Some(row) = row.as_ref().filter(|_| recipient_count > 0) {
                        starts_interval = !self.chain.needs_ping();
                        self.chain.record_row(&tracked(row, silent));
                        self.unconfirmed_writes.1 = now;
                    }
                    cursor >= group.recipients().len()
                }
                None => true,
            },
            Item::Send { bytes, row, .. } => {
                cx.stats.deliveries += 1;
                rest = append_up_to(bytes, out, stop);
                if let Some(row) = row {
                    starts_interval = !self.chain.needs_ping();
                    self.chain.record_row(&tracked(row, silent));
                    self.unconfirmed_writes.1 = now;
                }
                true
            }
            Item::Peer { bytes, .. } => {
                self.peer.record_write(now);
                cx.stats.deliveries += 1;
                rest = append_up_to(bytes, out, stop);
                true
            }
            Item::ReplayEnd(room) => {
                let room = *room;
                let ended = self.gaps.ended(room);
                if ended && silent {
                    self.complete_replay(cx, room);
                } else if ended {
                    starts_interval = !self.chain.needs_ping();
                    self.chain.replay_ended(room);
                    self.unconfirmed_writes.1 = now;
                }
                true
            }
            Item::GhostCheck { room, jid } => match self.groups.get_mut(room) {
                Some(group) => {
                    let id = cx.next_ghost_check_id();
                    let template = splice::ghost_check(jid, &id);
                    while let Some(recipient) = group.recipients().get(cursor).copied() {
                        if out.len() >= stop {
                            break;
                        }
                        if recipient.is_marked() {
                            template.splice(group.address(&recipient), out);
                            group.unmark(cursor);
                            starts_interval |= !self.chain.needs_ping();
                            self.chain.record_ghost_check(*room);
                            self.unconfirmed_writes.1 = now;
                        }
                        cursor += 1;
                    }
                    cursor >= group.recipients().len()
                }
                None => true,
            },
            Item::Group { .. } | Item::Close(_) => true,
        };
        if starts_interval {
            self.unconfirmed_writes.0 = now;
        }
        if done {
            self.finish_item(cx, now);
        } else {
            self.queue.set_cursor(cursor);
        }
        if bulk_copy_bytes > 0 {
            self.queue.pace(|pacer| {
                if pacer.record_copies(bulk_copy_bytes) {
                    let (number, id) = cx.next_ping_id();
                    out.extend_from_slice(&splice::ping(&self.path, &id));
                    pacer.record_ping(number, now);
                }
            });
        }
        rest
    }

    /// Removes the front item after it has been written completely.
    pub(crate) fn finish_item(&mut self, cx: &Context, now: Duration) {
        if let Some(item) = self.queue.pop() {
            self.apply(item);
        }
        // Normally a ping follows once writing pauses. Under continuous load there is no pause, so ping every
        // `ping_interval`.
        let interval = cx.settings.timers.ping_interval;
        if self.phase == Phase::Open
            && !self.silence.is_active()
            && self.chain.needs_ping()
            && now >= self.unconfirmed_writes.0 + interval
            && self.last_ping.is_none_or(|last| now >= last + interval)
        {
            self.ping_due = true;
        }
    }

    /// Writes a ping, and returns its number.
    pub(crate) fn write_ping(&mut self, cx: &mut Context, out: &mut Vec<u8>, now: Duration) -> u64 {
        let (n, id) = cx.next_ping_id();
        out.extend_from_slice(&splice::ping(&self.path, &id));
        self.one_way.record_ping(n, out.len(), now);
        cx.stats.pings += 1;
        self.ping_due = false;
        self.verify_at = None;
        self.last_ping = Some(now);
        self.silence.note_ping(now);
        match self.chain.record_ping(n, now) {
            Some(oldest) if self.silence.is_active() => self.silence.write_off(oldest),
            Some(oldest) => self.record_loss(oldest),
            None => {}
        }
        if let Phase::Suspect { probed } = &mut self.phase {
            probed.get_or_insert(now);
        }
        if self.phase.is_unhealthy() || matches!(self.phase, Phase::Opening { .. }) {
            self.next_probe = now + self.probe_backoff.min(self.peer_probe_interval(now).unwrap_or(Duration::MAX));
            self.probe_backoff = (self.probe_backoff * 2).min(cx.settings.max_probe_interval);
        }
        n
    }

    /// Applies a change to a room's recipients, or the removal of a room, when the item reaches the front of the queue.
    pub(crate) fn apply(&mut self, item: Item) {
        match item {
            Item::Group { room, version, change, ghost_check } => {
                let group = self.groups.entry(room).or_default();
                // A reset replaces all recipients, and so forgets which of them still needed a ghost check (a test
                // whether the client is still connected). If any did, check all of them again.
                let ghost_check = ghost_check || (matches!(change, GroupChange::Reset(_)) && group.marked() > 0);
                group.apply(version, &change);
                if group.is_empty() {
                    self.groups.remove(&room);
                    self.ghost_checks.remove(&room);
                } else if ghost_check {
                    group.mark_all();
                    self.ghost_checks.insert(room);
                }
            }
            Item::Close(room) => {
                self.groups.remove(&room);
                self.ghost_checks.remove(&room);
                // The room log was deleted with the room, so nothing can be replayed.
                self.gaps.remove(room);
                self.chain.forget(room);
                self.silence.forget(room);
            }
            _ => {}
        }
    }

    /// Schedules a ghost check (a test whether the client is still connected) for every occupant at this domain,
    /// including occupants whose join is still queued.
    pub(crate) fn check_for_ghosts(&mut self) {
        if self.is_direct {
            return;
        }
        self.queue.flag_changes_for_ghost_check();
        for (room, group) in &mut self.groups {
            group.mark_all();
            self.ghost_checks.insert(*room);
        }
    }

    /// Whether the room has occupants at this domain, or log entries whose delivery to the domain is not confirmed.
    pub(crate) fn has_room_state(&self, room: RoomId) -> bool {
        self.groups.contains_key(&room)
            || self.gaps.contains(room)
            || self.chain.contains_room(room)
            || self.silence.unconfirmed().is_some_and(|interval| interval.rows.contains_key(&room))
    }
}

/// Returns the record to keep for a written log entry. Normally egress does not report the entry's store commit
/// (`batch`) as delivered until a ping confirms the entry. If the domain ignores pings (`silent`), the record omits
/// `batch`. The commit can then count as delivered at once, so a restart does not resend the entry.
fn tracked(row: &Row, silent: bool) -> Cow<'_, Row> {
    if silent { Cow::Owned(Row { batch: None, ..row.clone() }) } else { Cow::Borrowed(row) }
}

/// Appends as much of `bytes` as fits before `stop`, and returns the remainder.
fn append_up_to(bytes: &Bytes, out: &mut Vec<u8>, stop: usize) -> Option<Bytes> {
    let fits = stop.saturating_sub(out.len()).min(bytes.len());
    out.extend_from_slice(&bytes[..fits]);
    (fits < bytes.len()).then(|| bytes.slice(fits..))
}
