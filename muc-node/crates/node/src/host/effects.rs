//! Passes inputs to a room, holds back the resulting effects until the room's writes are committed, and then releases
//! them in order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::Jid;
use warren_model::fault::injected;
use warren_model::{RoomWrite, Routed, Row, WriteId};
use warren_room::{Effect, Input, NewRoom, Room, Site, is_peer_join};
use warren_store::estimated_row_bytes;
use warren_xmpp::broadcast::{Output, PathState, ReplayMark};
use warren_xmpp::direct::is_message_error;
use warren_xmpp::{IqType, Kind, MessageType, PresenceType, Stanza, ns};

use crate::admission::capacity::Claim;
use crate::host::barrier::Entry;
use crate::host::dedup::Status;
use crate::host::hosted::{Cx, HostedRoom, PendingRead, State};
use crate::host::io::{Out, Received};
use crate::host::queued_input::{InputKind, QueuedInput};
use crate::host::window::OutputSize;
use crate::host::{command, refuse};

/// See [`HostedRoom::is_premature_sync`]. Each sync repeats a page of the backlog, and urgent messages wait for the next.
const MIN_SYNC_PAUSE: Duration = Duration::from_secs(15);

impl HostedRoom {
    /// Handles an input. The room must be live.
    pub(super) fn run(&mut self, item: QueuedInput, cx: &mut Cx<'_>) {
        match &item.kind {
            InputKind::Duplicate => match item.routed.filter(|routed| self.is_deferred(*routed)) {
                Some(routed) => cx.out.push_back(Out::Deferred(routed)),
                None => self.acknowledge_in_order(&item, cx),
            },
            InputKind::Stanza(_) => {
                if let Some(item) = self.triage(item, cx) {
                    self.run_stanza(item, cx);
                }
            }
            InputKind::Command { .. } => self.run_command(item, cx),
            InputKind::Fence => self.feed_room(Input::Fence, Some(item), cx),
            InputKind::Stopping => self.feed_room(Input::Stopping, Some(item), cx),
            InputKind::Declare(declared) => {
                let declared = declared.clone();
                self.declare(declared, item, cx);
            }
            // The removed object does not declare this room. Its own room is already detached, or was destroyed before
            // a user created this one at the same address.
            InputKind::Withdraw { .. } if self.room().is_some_and(|room| room.declared_by().0.is_empty()) => {
                self.queue_effects(Vec::new(), Entry { item: Some(item), ..Entry::default() }, cx);
            }
            InputKind::Withdraw { destroy: true } => self.feed_room(Input::Destroy, Some(item), cx),
            InputKind::Withdraw { destroy: false } => {
                let Some(room) = self.room() else { return };
                let (_, generation) = room.declared_by();
                let config = Arc::new(room.config().clone());
                // The empty uid records that the room no longer has a FederatedRoom object.
                self.feed_room(Input::Config { uid: String::new(), generation, config }, Some(item), cx);
            }
        }
    }

    /// Returns the stanza if the room should handle it now. A resent stanza whose effects are already stored is only
    /// acknowledged, and a refused one is refused again. A stanza that has to wait is deferred.
    /// The room must be loaded.
    pub(super) fn triage(&mut self, item: QueuedInput, cx: &mut Cx<'_>) -> Option<QueuedInput> {
        match item.routed.map_or(Status::New, |routed| self.dedup.status(routed)) {
            Status::New | Status::Deferred => return self.pass_or_defer(item, cx),
            Status::Refused => self.refuse(&item, refuse::refused_before, cx.out),
            Status::Stored => self.acknowledge_in_order(&item, cx),
        }
        None
    }

    /// Passes a stanza to the room, which must be live.
    pub(super) fn run_stanza(&mut self, item: QueuedInput, cx: &mut Cx<'_>) {
        let InputKind::Stanza(stanza) = &item.kind else { return };
        // The fields are evaluated only if the span is enabled. `peer` is absent for a user's stanza.
        let peer = || peer_of(stanza, &cx.shared.site).map(|from| tracing::field::display(from.to_bare()));
        let _span = tracing::debug_span!("stanza", peer = peer()).entered();
        tracing::trace!(kind = stanza.head.kind().as_str(), "handling a stanza");
        if !cx.shared.paths.is_empty()
            && let Some(from) = &stanza.head.from
        {
            self.report_sender_path(from.domain().as_str(), cx);
        }
        let claim = match self.room() {
            Some(room) if cx.shared.capacity.is_tight() => Claim::of_stanza(stanza, room.config(), &cx.shared.site),
            _ => None,
        };
        if let Some(claim) = &claim
            && !cx.shared.capacity.admits(claim)
        {
            if !claim.is_repeated {
                return self.refuse(&item, refuse::store_too_full, cx.out);
            }
            if (stanza.head.kind() == Kind::Message || stanza.head.type_ == PresenceType::Available)
                && let Some(from) = &stanza.head.from
            {
                self.waiting_peers.insert(from.domain().as_str().into(), cx.now.mono);
                self.feed_room(Input::PeerWaits { peer: from.to_bare() }, None, cx);
            }
            return self.refuse(&item, |_, _| None, cx.out);
        }
        if cx.shared.capacity.is_tight() && self.is_premature_sync(stanza, cx.now.mono) {
            return self.refuse(&item, |_, _| None, cx.out);
        }
        let is_from_user = peer_of(stanza, &cx.shared.site).is_none();
        let input = Input::Stanza(stanza.clone());
        let written = cx.shared.capacity.written();
        self.feed_entry(input, Entry { item: Some(item), serves_user: is_from_user, ..Entry::default() }, cx);
        if let Some(claim) = &claim {
            cx.shared.capacity.charge(claim, written);
        }
    }

    /// Whether `stanza` begins or ends a sync with a peer whose message the store has just had no space for. The room
    /// would notice that gap and sync again without a pause. A sync that times out instead carries urgent messages in
    /// both directions, and is followed by a backoff.
    fn is_premature_sync(&self, stanza: &Stanza, now: Duration) -> bool {
        let dropped_at = stanza.head.from.as_ref().and_then(|from| self.waiting_peers.get(from.domain().as_str()));
        let is_subject = || stanza.head.type_ == MessageType::Groupchat && stanza.content.has("subject", ns::CLIENT);
        dropped_at.is_some_and(|at| now < *at + MIN_SYNC_PAUSE) && (is_peer_join(stanza) || is_subject())
    }

    /// Acknowledges a stanza to the node that forwarded it, without passing it to the room. The acknowledgement waits
    /// until all earlier writes of the room are durable.
    fn acknowledge_in_order(&mut self, item: &QueuedInput, cx: &mut Cx<'_>) {
        let item = QueuedInput::routed(InputKind::Duplicate, item.routed, item.arrived);
        self.queue_effects(Vec::new(), Entry { item: Some(item), ..Entry::default() }, cx);
    }

    /// If the sender's domain `remote` is suspect or unreachable, reports that to the room, unless the room already
    /// knows.
    fn report_sender_path(&mut self, remote: &str, cx: &mut Cx<'_>) {
        if let Some(state) = cx.shared.paths.get(remote).copied()
            && !self.reported_paths.contains_key(remote)
        {
            self.report_path(remote, state, cx);
        }
    }

    /// Passes a new site configuration to the room.
    pub(super) fn handle_site_change(&mut self, site: Arc<Site>, cx: &mut Cx<'_>) {
        if self.frozen {
            return;
        }
        self.feed_room(Input::Site(site), None, cx);
        // The new configuration may have made the room join a room on another site. Tell the room if that site is
        // unreachable.
        self.report_unhealthy_paths(cx);
    }

    /// Reports to the room each of its remote domains that is suspect or unreachable, unless the room already knows.
    pub(super) fn report_unhealthy_paths(&mut self, cx: &mut Cx<'_>) {
        let Some(room) = self.room().filter(|_| !cx.shared.paths.is_empty()) else { return };
        let unreported: BTreeMap<Box<str>, PathState> = room
            .remote_domains()
            .filter(|remote| !self.reported_paths.contains_key(*remote))
            .filter_map(|remote| Some((remote.into(), *cx.shared.paths.get(remote)?)))
            .collect();
        for (remote, state) in unreported {
            self.report_path(&remote, state, cx);
        }
    }

    fn declare(&mut self, declared: NewRoom, item: QueuedInput, cx: &mut Cx<'_>) {
        let Some(room) = self.room() else { return };
        if room.is_declared_as(&declared.uid, declared.generation, &declared.config) {
            return self.queue_effects(Vec::new(), Entry { item: Some(item), ..Entry::default() }, cx);
        }
        let NewRoom { uid, generation, config, .. } = declared;
        self.feed_room(Input::Config { uid, generation, config }, Some(item), cx);
        // The new configuration may make the room join a room on another site. Tell the room if that site is
        // unreachable.
        self.report_unhealthy_paths(cx);
    }

    /// Creates a room that has a configuration object but does not exist in the store yet.
    pub(super) fn create(&mut self, declared: &NewRoom, item: QueuedInput, cx: &mut Cx<'_>) {
        let mut effects = Vec::new();
        let room = Room::create(
            self.with_predecessor(declared.clone()),
            self.epoch,
            cx.shared.site.clone(),
            cx.now,
            &mut effects,
        );
        self.activate(room, cx);
        self.queue_effects(effects, Entry { item: Some(item), ..Entry::default() }, cx);
        self.report_unhealthy_paths(cx);
    }

    pub(super) fn with_predecessor(&self, room: NewRoom) -> NewRoom {
        NewRoom { predecessor: self.tombstone.clone(), ..room }
    }

    /// Passes one input to the room and queues the effects. Does nothing unless the room is live.
    pub(super) fn feed_room(&mut self, input: Input, item: Option<QueuedInput>, cx: &mut Cx<'_>) {
        self.feed_entry(input, Entry { item, ..Entry::default() }, cx);
    }

    /// Like [`Self::feed_room`], but adds the effects to `entry`.
    pub(super) fn feed_entry(&mut self, input: Input, entry: Entry, cx: &mut Cx<'_>) {
        let State::Live(room) = &mut self.state else { return };
        let mut effects = std::mem::take(&mut cx.shared.effects);
        let is_message = matches!(&input, Input::Stanza(stanza) if stanza.head.kind() == Kind::Message);
        let sent_before = room.sent_bytes();
        room.handle(input, cx.now, &mut effects);
        let total = room.sent_bytes() - sent_before;
        let output = OutputSize { total, windowed: if is_message { 0 } else { total } };
        cx.shared.sent_bytes = cx.shared.sent_bytes.wrapping_add(total);
        self.room_due = room.next_deadline();
        self.queue_effects(effects.drain(..), Entry { output, ..entry }, cx);
        cx.shared.effects = effects;
    }

    /// Distributes the effects of one input. Rows to persist are submitted to the store. Output and store queries wait
    /// until all of the room's pending writes are committed. Low-priority (lazy) rows are buffered for a later write,
    /// and do not delay any output.
    pub(super) fn queue_effects(
        &mut self,
        effects: impl IntoIterator<Item = Effect>,
        mut entry: Entry,
        cx: &mut Cx<'_>,
    ) {
        let faults = cx.shared.settings.faults;
        let routed = entry.item.as_ref().and_then(|item| item.routed);
        if let Some(routed) = routed {
            self.dedup.mark_decided(routed);
        }
        // Reserve only what a typical chat message produces (one row and two effects), because the vectors stay
        // allocated until the commit.
        let (mut rows, mut lazy) = (Vec::with_capacity(1), Vec::new());
        entry.effects.reserve_exact(2);
        for effect in effects {
            match effect {
                Effect::Persist(row) => rows.push(row),
                Effect::Lazy(row) => lazy.push(row),
                Effect::Read { read, query } => entry.reads.push((read, query)),
                other => {
                    match &other {
                        Effect::Out(Output::Close) => entry.close = true,
                        Effect::Out(Output::Replay { remote, mark: ReplayMark::End }) => {
                            entry
                                .ended_replays
                                .extend(self.replays.get(remote).map(|replay| (remote.clone(), replay.id)));
                        }
                        _ => {}
                    }
                    entry.effects.push(other);
                }
            }
        }
        let mut must_write = !rows.is_empty();
        if rows.is_empty() {
            entry.refusal = take_refusal(&mut entry, &cx.shared.site);
            if let Some(routed) = routed {
                must_write = find_refusal(&entry).is_some();
                if must_write {
                    self.dedup.mark_reported(routed);
                } else if entry.refusal.is_some() {
                    self.dedup.mark_refused(routed);
                } else {
                    must_write = relays_unlogged_stanza(&entry);
                }
            }
        }
        if must_write {
            // This row comes first, because the others may destroy the room.
            if let Some(exceptions) = routed.and_then(|routed| self.dedup.record_write(routed)) {
                rows.insert(0, exceptions);
            }
            entry.own_write = self.submit(rows, routed, cx);
            entry.own_write.into_iter().for_each(|write_id| self.barrier.open(write_id));
        }
        for row in lazy {
            self.lazy.put(row, cx.now.mono);
        }
        if injected(faults.drop_failed_inputs) {
            entry.item = None;
        }
        if injected(faults.barrier_off) {
            let early = Entry {
                effects: std::mem::take(&mut entry.effects),
                reads: std::mem::take(&mut entry.reads),
                ..Entry::default()
            };
            self.release_entry(early, cx);
        } else if injected(faults.peer_output_before_commit) {
            let (early, effects) =
                entry.effects.drain(..).partition(|effect| matches!(effect, Effect::Out(Output::Peer { .. })));
            entry.effects = effects;
            self.release_entry(Entry { effects: early, ..Entry::default() }, cx);
        }
        if entry.close {
            self.state = match std::mem::replace(&mut self.state, State::Gone) {
                State::Live(room) => State::Closing(room),
                other => other,
            };
        }
        self.barrier.push(entry);
        self.release(cx);
    }

    /// Submits one write to the store. It contains the room's buffered low-priority (lazy) rows followed by `rows`,
    /// which may be empty. Returns `None` if the room is not loaded.
    pub(super) fn submit(&mut self, rows: Vec<Row>, routed: Option<Routed>, cx: &mut Cx<'_>) -> Option<WriteId> {
        let room = self.room()?.id();
        let write_id = cx.shared.register_write(self.key);
        let lazy = self.lazy.take();
        let rows = if lazy.is_empty() { rows } else { lazy.iter().map(|lazy| lazy.row.clone()).chain(rows).collect() };
        self.pending_writes.push_back((write_id, lazy));
        cx.shared.capacity.count_write(rows.iter().map(estimated_row_bytes).sum());
        let (shard, epoch, fresh) = (self.shard, self.epoch, std::mem::take(&mut self.fresh));
        cx.out.push_back(Out::Write(RoomWrite { write_id, room, shard, epoch, fresh, routed, rows }));
        Some(write_id)
    }

    /// Releases the held-back effects whose writes are now durable.
    pub(super) fn release(&mut self, cx: &mut Cx<'_>) {
        while let Some(entry) = self.barrier.pop_ready() {
            let close = entry.close;
            self.release_entry(entry, cx);
            if close {
                return self.handle_closed(cx);
            }
        }
    }

    fn release_entry(&mut self, entry: Entry, cx: &mut Cx<'_>) {
        let Some(room) = self.room().map(Room::id) else { return };
        let Entry { batch: at, item, result, effects, output, reads, serves_user, refusal, ended_replays, .. } = entry;
        cx.shared.window.released(output);
        if !effects.is_empty() {
            let input = item.as_ref().and_then(|item| match &item.kind {
                InputKind::Stanza(stanza) => Some(Received { stanza: stanza.clone(), at: item.arrived }),
                _ => None,
            });
            cx.out.push_back(Out::Release { room, jid: self.jid.clone(), at, effects, input });
        }
        for (remote, replay_id) in ended_replays {
            if self.replays.get(&remote).is_some_and(|replay| replay.id == replay_id) {
                self.replays.remove(&remote);
            }
        }
        for (room_read, query) in reads {
            let read = cx.shared.register_read(self.key);
            let needs_turn = self.room().is_some_and(|room| room.is_archive_read(room_read));
            if !needs_turn || cx.shared.comparisons.admit(self.key, read) {
                cx.out.push_back(Out::Read { read, query: query.clone() });
            }
            self.reads.insert(read, PendingRead { room_read, query, serves_user, retry_at: None });
        }
        self.report_withdrawal(item.as_ref(), true, cx);
        command::report(item.as_ref(), result, cx.out);
        if let Some(item) = &item {
            refuse::finish(item, refusal, cx.out);
        }
    }
}

/// Whether the room passes on a stanza whose repetition the recipient would notice. Its number must be stored first, or
/// the room's next owner would pass it on again. Typing notifications, markers and queries are idempotent.
fn relays_unlogged_stanza(entry: &Entry) -> bool {
    let Some(stanza) = entry.item.as_ref().and_then(QueuedInput::stanza) else { return false };
    let head = &stanza.head;
    let is_for_occupant = head.to.as_ref().is_some_and(|to| to.resource().is_some());
    let has_text = || stanza.content.iter().any(|child| matches!(child.name, "body" | "encrypted"));
    match head.kind() {
        _ if entry.effects.is_empty() || head.type_.is_error() => false,
        Kind::Message if head.type_ == MessageType::Groupchat => {
            entry.effects.iter().any(|effect| matches!(effect, Effect::Out(Output::Broadcast(_)))) && has_text()
        }
        Kind::Message if is_for_occupant => has_text(),
        // An invitation or a decline.
        Kind::Message => stanza.content.has("x", ns::MUC_USER),
        Kind::Iq => is_for_occupant && head.type_ == IqType::Set,
        Kind::Presence => false,
    }
}

/// Removes the room's error from the effects of a direct user's message.
fn take_refusal(entry: &mut Entry, site: &Site) -> Option<Bytes> {
    let sender = entry.item.as_ref()?.stanza()?.head.from.as_ref()?;
    if site.direct_domain.as_deref() != Some(sender.domain().as_str()) {
        return None;
    }
    let (at, error) = find_refusal(entry)?;
    entry.effects.remove(at);
    Some(error)
}

/// The room's error for the sender of a message, and its index in the effects.
fn find_refusal(entry: &Entry) -> Option<(usize, Bytes)> {
    let sender = entry.item.as_ref()?.stanza()?.head.from.as_ref()?;
    entry.effects.iter().enumerate().find_map(|(at, effect)| match effect {
        Effect::Out(Output::Send { to, bytes, .. }) if to == sender && is_message_error(bytes) => {
            Some((at, bytes.clone()))
        }
        _ => None,
    })
}

/// The sender of a stanza, if it is a room of a federated site.
fn peer_of<'a>(stanza: &'a Stanza, site: &Site) -> Option<&'a Jid> {
    stanza.head.from.as_ref().filter(|from| site.peers.contains_key(from.domain().as_str()))
}
