//! Loading and creating a room, reloading it after a failed write, and cleaning up after its destruction.

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::rows::Tombstone;
use warren_model::{Query, RoomConfig, RoomRows, WriteId};
use warren_room::command::Error;
use warren_room::tombstone::refuse_join;
use warren_room::{HISTORY_WINDOW, Input, NewRoom, ReadId, Room};

use crate::admission::capacity::Claim;
use crate::host::barrier::Entry;
use crate::host::hosted::{Cx, HostedRoom, RETRY_DELAY, State};
use crate::host::io::Out;
use crate::host::queued_input::{InputKind, QueuedInput};
use crate::host::{command, refuse};

impl HostedRoom {
    /// Requests the room from the store.
    pub(super) fn load(&mut self, cx: &mut Cx<'_>) {
        let read = cx.shared.register_read(self.key);
        self.state = State::Loading(read);
        cx.out.push_back(Out::Read { read, query: Query::Room { jid: self.jid.clone(), limits: HISTORY_WINDOW } });
    }

    /// Handles the result of a load.
    pub(super) fn handle_loaded(
        &mut self,
        read: ReadId,
        rows: Option<Box<RoomRows>>,
        declared: Option<NewRoom>,
        tombstone: Option<Box<Tombstone>>,
        cx: &mut Cx<'_>,
    ) {
        if !matches!(self.state, State::Loading(load) if load == read) {
            return;
        }
        self.tombstone = tombstone;
        // Reject the waiting requests that have timed out, before the room can process them. Each request thus gets
        // exactly one response.
        self.expire_parked(cx);
        if rows.is_none() {
            cx.out.push_back(Out::Absent(self.jid.clone()));
        }
        // Apply the room's FederatedRoom object (`declared`) before the waiting inputs, because the configuration
        // decides what they may do. If the store has no such room yet, any waiting input causes its creation. That
        // includes a request to destroy the room, because only a destruction leaves the tombstone that reserves the
        // address.
        let may_be_offered = cx.shared.site.peers.values().any(|peer| peer.offers_rooms);
        let is_needed = rows.is_some() || !self.parked.is_empty() || may_be_offered;
        let wanted = |declared: &NewRoom| is_needed || declared.config.joins_always() || declared.config.can_page();
        if let Some(declared) = declared.filter(|declared| !self.declaration_failed && wanted(declared)) {
            self.parked.push_declaration(declared, cx.now.mono);
        }
        match rows {
            // While the shard is frozen for a handover to another node, load the room only if it still has buffered
            // changes to write.
            Some(rows) if !self.frozen || !self.lazy.is_empty() => self.restore(*rows, cx),
            _ if self.frozen => {
                self.lazy.take();
                self.state = State::AwaitingThaw;
            }
            _ => self.handle_absent(cx),
        }
        self.run_parked(cx);
    }

    fn restore(&mut self, mut rows: RoomRows, cx: &mut Cx<'_>) {
        self.lazy.overlay(&mut rows);
        self.dedup.restore(&rows);
        let has_peerings = !rows.peerings.is_empty();
        let mut effects = Vec::new();
        let room = Room::load(rows, self.epoch, cx.shared.site.clone(), cx.now, &mut effects);
        let depends_on_site =
            has_peerings || room.uses_groups() || room.has_strangers() || room.config().owners.user_created.is_some();
        self.activate(room, cx);
        self.queue_effects(effects, Entry::default(), cx);
        self.replays.values_mut().for_each(|replay| replay.started = false);
        if self.frozen {
            return;
        }
        if depends_on_site || !cx.shared.site.bans.is_empty() {
            // The peers, groups, archive settings and service-wide bans may have changed while the room was unloaded.
            self.feed_room(Input::Site(cx.shared.site.clone()), None, cx);
        }
        self.report_unhealthy_paths(cx);
        self.start_replays(cx);
    }

    /// Handles the inputs that wait for a room that does not exist. Rejects them one by one until it finds an input
    /// that can create the room: a FederatedRoom configuration or a permitted join.
    fn handle_absent(&mut self, cx: &mut Cx<'_>) {
        self.lazy.take();
        self.replays.clear();
        self.dedup.clear_stored();
        while let Some(item) = self.parked.pop() {
            if let (Some(tombstone), Some(stanza)) = (&self.tombstone, item.stanza())
                && let Some(response) = warren_room::response_from_tombstone(tombstone, stanza, &cx.shared.site)
            {
                refuse::finish(&item, Some(response), cx.out);
                continue;
            }
            if item.stanza().is_some_and(|stanza| warren_room::awaits_recovered_room(stanza, &cx.shared.site, cx.now)) {
                refuse::finish(&item, None, cx.out);
                continue;
            }
            if let Some(join) = item.stanza().filter(|stanza| warren_room::is_peer_join(stanza))
                && let Some(from) = &join.head.from
                && !is_conversation(&self.jid)
            {
                cx.out.push_back(Out::PeerJoinedAbsent { room: self.jid.clone(), peer: from.to_bare() });
            }
            let why = match &item.kind {
                InputKind::Declare(declared) => {
                    let declared = declared.clone();
                    return self.create(&declared, item, cx);
                }
                InputKind::Stanza(stanza)
                    if let Some(tombstone) = &self.tombstone
                        && let Some(gone) = refuse_join(tombstone, stanza, &cx.shared.site, cx.now.wall) =>
                {
                    refuse::finish(&item, Some(gone), cx.out);
                    continue;
                }
                InputKind::Stanza(stanza)
                    if let Some(bytes) = warren_room::on_demand_disco_info(stanza, &cx.shared.site) =>
                {
                    refuse::finish(&item, Some(bytes), cx.out);
                    continue;
                }
                InputKind::Stanza(stanza)
                    if let Some(tombstone) = &self.tombstone
                        && warren_room::revives_destroyed_room(tombstone, stanza, &cx.shared.site) =>
                {
                    "".into()
                }
                InputKind::Stanza(stanza) => match warren_room::authorize_creation(stanza, &cx.shared.site) {
                    Ok(by) => {
                        self.parked.put_back(std::iter::once(item));
                        self.state = State::AwaitingCreation;
                        return cx.out.push_back(Out::AuthorizeCreation { room: self.jid.clone(), by });
                    }
                    Err(why) => why,
                },
                _ => "".into(),
            };
            self.report_withdrawal(Some(&item), true, cx);
            command::fail(&item, || Error::no_such_room(&self.jid), cx.out);
            refuse::absent(&self.jid, &item, &why, &cx.shared.site, cx.out);
        }
        self.state = State::Gone;
    }

    /// Handles the node's decision on whether a waiting join may create the room. Either creates the room, or rejects
    /// that join and continues with the next input.
    pub(super) fn handle_creation_decision(
        &mut self,
        by: &BareJid,
        decision: Result<NewRoom, String>,
        cx: &mut Cx<'_>,
    ) {
        if !matches!(self.state, State::AwaitingCreation) {
            return;
        }
        if self.frozen {
            self.state = State::AwaitingThaw;
            return;
        }
        if let Some(item) = self.parked.pop() {
            let join = match &item.kind {
                InputKind::Stanza(join)
                    if warren_room::authorize_creation(join, &cx.shared.site).as_ref() == Ok(by) =>
                {
                    join.clone()
                }
                _ => {
                    // The join that would have created the room has timed out. The node already counts the room against
                    // that user's room quota, and `Absent` undoes this.
                    cx.out.push_back(Out::Absent(self.jid.clone()));
                    self.parked.put_back(std::iter::once(item));
                    self.handle_absent(cx);
                    return self.run_parked(cx);
                }
            };
            let claim = Claim::of_stanza(&join, &RoomConfig::default(), &cx.shared.site);
            let written = cx.shared.capacity.written();
            match decision {
                Ok(_) if claim.as_ref().is_some_and(|claim| !cx.shared.capacity.admits(claim)) => {
                    // The node already counts the room against the user's quota.
                    cx.out.push_back(Out::Absent(self.jid.clone()));
                    self.refuse(&item, refuse::store_too_full, cx.out);
                }
                Ok(declared) => {
                    let mut effects = Vec::new();
                    let site = cx.shared.site.clone();
                    let room = Room::create_by_join(
                        self.with_predecessor(declared),
                        join,
                        self.epoch,
                        site,
                        cx.now,
                        &mut effects,
                    );
                    self.activate(room, cx);
                    self.queue_effects(effects, Entry { item: Some(item), ..Entry::default() }, cx);
                    if let Some(claim) = &claim {
                        cx.shared.capacity.charge(claim, written);
                    }
                    self.report_unhealthy_paths(cx);
                    return self.run_parked(cx);
                }
                Err(why) => refuse::absent(&self.jid, &item, &why, &cx.shared.site, cx.out),
            }
        } else {
            cx.out.push_back(Out::Absent(self.jid.clone()));
        }
        self.handle_absent(cx);
        self.run_parked(cx);
    }

    pub(super) fn activate(&mut self, mut room: Room, cx: &Cx<'_>) {
        if cx.shared.settings.check_invariants {
            room.enable_invariant_checks();
        }
        room.inject_faults(cx.shared.settings.faults.room);
        tracing::debug!(head = room.head().0, "loaded the room");
        self.fresh = true;
        self.reported_paths.clear();
        self.room_due = room.next_deadline();
        self.state = State::Live(Box::new(room));
    }

    /// Schedules another attempt after a failed load, or drops the entry if the room is no longer needed.
    pub(super) fn handle_load_failure(&mut self, cx: &Cx<'_>) {
        self.state = if self.frozen && self.lazy.is_empty() {
            State::AwaitingThaw
        } else if self.needs_loading() {
            State::Backoff(cx.now.mono + RETRY_DELAY)
        } else {
            State::Gone
        };
    }

    /// Whether an unloaded room has a reason to be loaded.
    pub(super) fn needs_loading(&self) -> bool {
        self.pinned || !self.parked.is_empty() || !self.replays.is_empty() || !self.lazy.is_empty()
    }

    /// Handles a failed write. The room's in-memory state is ahead of the store, so it is discarded together with its
    /// unreleased effects.
    pub(super) fn handle_write_failure(&mut self, write_id: WriteId, why: &str, cx: &mut Cx<'_>) {
        let mut lazy = self.take_pending_write(write_id).unwrap_or_default();
        if matches!(self.state, State::Live(_) | State::Closing(_)) {
            // After one write fails, the room's later writes fail too, but only the first failure reaches this branch.
            // The failed write's low-priority (lazy) rows are retried once, and dropped if they fail again.
            lazy.retain_mut(|lazy| !std::mem::replace(&mut lazy.failed_before, true));
            tracing::debug!(why, "a write failed; reloading the room");
            self.failures += 1;
            // The room may have occupants, timers or peerings, so it must be reloaded even if no input is waiting.
            self.pinned = true;
            let backoff = self.count_failure(write_id, why, cx);
            self.state = State::Failing { backoff };
            for read in std::mem::take(&mut self.reads).into_keys() {
                cx.shared.reads.remove(&read);
            }
        }
        self.barrier.mark_failed(write_id);
        self.unwritten.append(&mut lazy);
        self.reload_if_writes_completed(cx);
    }

    /// Counts a failure against the input that caused the write, and rejects the input after its last attempt. Returns
    /// whether to back off before the next attempt.
    fn count_failure(&mut self, write_id: WriteId, why: &str, cx: &mut Cx<'_>) -> bool {
        let Some(item) = self.barrier.entry_for_write(write_id).and_then(|entry| entry.item.as_mut()) else {
            return self.failures > 1;
        };
        item.attempts += 1;
        if item.attempts < item.max_attempts() {
            return item.attempts > 1;
        }
        if matches!(item.kind, InputKind::Declare(_)) {
            self.declaration_failed = true;
            cx.out.push_back(Out::DeclarationFailed { room: self.jid.clone(), why: why.to_owned() });
        }
        if matches!(item.kind, InputKind::Withdraw { .. }) {
            cx.out.push_back(Out::Withdrawn { room: self.jid.clone(), done: false });
        }
        command::fail(item, || command::not_stored(why), cx.out);
        let item = item.clone();
        self.refuse(&item, |room, stanza| refuse::not_stored(room, stanza, why), cx.out);
        false
    }

    /// Reloads a room after a failed write, once all its other writes have completed. Queues the uncommitted inputs for
    /// another attempt.
    pub(super) fn reload_if_writes_completed(&mut self, cx: &mut Cx<'_>) {
        let State::Failing { backoff } = self.state else { return };
        if !self.pending_writes.is_empty() {
            return;
        }
        self.lazy.put_back(std::mem::take(&mut self.unwritten), cx.now.mono);
        // An input whose entry has a commit number (`batch`) is stored despite the failure of an earlier write, so it
        // must not be retried.
        let (committed, uncommitted): (Vec<_>, Vec<_>) =
            self.barrier.abandon().into_iter().partition(|entry| entry.batch.is_some());
        for entry in committed {
            self.report_withdrawal(entry.item.as_ref(), true, cx);
            command::report(entry.item.as_ref(), entry.result, cx.out);
            if let Some(item) = &entry.item {
                refuse::finish(item, None, cx.out);
            }
        }
        let items = uncommitted.into_iter().filter_map(|entry| entry.item);
        let retries: Vec<_> = items.filter(|item| item.attempts < item.max_attempts()).collect();
        self.park_deferred(cx);
        self.parked.put_back(retries.into_iter());
        if self.frozen && self.lazy.is_empty() {
            self.state = State::AwaitingThaw;
        } else if backoff {
            self.state = State::Backoff(cx.now.mono + RETRY_DELAY);
        } else {
            self.load(cx);
        }
    }

    /// Reports the result if `item` is a request to destroy the room or detach it from its configuration object.
    pub(super) fn report_withdrawal(&self, item: Option<&QueuedInput>, done: bool, cx: &mut Cx<'_>) {
        if let Some(QueuedInput { kind: InputKind::Withdraw { .. }, .. }) = item {
            cx.out.push_back(Out::Withdrawn { room: self.jid.clone(), done });
        }
    }

    /// Cleans up after the room's destruction is durable. Inputs that arrived meanwhile trigger a new load, because
    /// they may create another room at this address.
    pub(super) fn handle_closed(&mut self, cx: &mut Cx<'_>) {
        self.lazy.take();
        self.replays.clear();
        self.reported_paths.clear();
        for read in std::mem::take(&mut self.reads).into_keys() {
            cx.shared.reads.remove(&read);
        }
        self.park_deferred(cx);
        if self.parked.is_empty() {
            self.state = State::Gone;
        } else if self.frozen {
            self.state = State::AwaitingThaw;
        } else {
            self.load(cx);
        }
    }
}
