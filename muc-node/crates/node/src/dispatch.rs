//! Passes each input to the part of the node that handles it, and runs the timers.

use std::time::Duration;

use warren_model::{Batch, Completion, Incarnation, Now, QueryResult, Routed};
use warren_room::ReadId;

use crate::admission::capacity::STORE_BYTES;
use crate::cluster::ownership;
use crate::config::CallHandler;
use crate::inbound::Source;
use crate::io::{
    ADMIN_READ_IDS, FIRST_NODE_WRITE_ID, HOLDINGS_READ_IDS, READ_ANNOUNCEMENT_ROOMS, READ_DECLARATION,
    READ_MEMBERSHIPS, READ_OBJECTS, READ_OCCUPIED, READ_RECOVERIES, READ_ROOM_LIST, READ_SERVICE_BANS, REVIEW_READ_IDS,
};
use crate::router::Forwarded;
use crate::{
    Frame, Input, Node, Request, admin, config, delivery, direct, fleet, inbound, people, phones, recovery, service,
};

impl Node {
    /// Processes one input and appends the resulting requests.
    pub fn handle(&mut self, input: Input, now: Now, requests: &mut Vec<Request>) {
        std::mem::swap(&mut self.requests, requests);
        match input {
            Input::LinkUp => self.link.handle_up(&mut self.egress, now),
            Input::LinkDown => self.link.handle_down(&mut self.egress, now),
            Input::LinkFailed(error) => self.link.handle_failure(error),
            Input::StreamLost(remote, clean) => self.egress.stream_lost(&remote, clean, now),
            Input::IncomingLost(remote, clean) => {
                // The stream may have carried stanzas for rooms on any node, so all nodes must learn of its loss.
                self.egress.stream_lost(&remote, clean, now);
                self.cluster.broadcast(&Frame::StreamLost { remote, clean }, &mut self.requests);
            }
            Input::Acknowledged(remote, write) => self.egress.acknowledged(&remote, write),
            Input::Unreachable(remote) => self.egress.unreachable(&remote, now),
            Input::LinkReport(remote, report) => {
                if let Some(bearer) = report.bearer {
                    config::set_bearer(self, &remote, bearer, now);
                }
                self.egress.report_link(&remote, report, now);
            }
            Input::ReadingPaused => self.egress.reading_paused(now),
            Input::Stanza(stanza) => inbound::handle_stanza(self, stanza, Source::Link, now),
            Input::Gateway(event) => direct::handle_event(self, event, now),
            Input::Read(read, result) => self.handle_read_result(read, result, now),
            Input::Store(completions) => self.handle_completions(completions, now),
            Input::Paged(room, report) => self.host.report_page(&room, warren_room::Input::Paged(report), now),
            Input::PageReached(reached) => {
                let room = reached.page.room.clone();
                self.host.report_page(&room, warren_room::Input::PageReached(reached), now);
            }
            Input::Change { call, change } => self.calls(now).submit(call, change),
            Input::RequestReports { call, objects } => {
                let local =
                    config::local_reports(&objects, self.config.registry(), &self.host, &self.link, &self.monitor);
                self.config.request_reports(call, local, &self.cluster, now, &mut self.requests);
            }
            Input::Admin { call, command } => admin::submit(self, call, *command, now),
            Input::Groups(groups) => config::set_groups(self, groups, now),
            Input::Blocklists(lists) => config::set_blocklists(self, lists, now),
            Input::Standbys(standbys) => config::set_standbys(self, standbys, now),
            Input::ExpiryPause(paused_at) => config::set_expiry_pause(self, paused_at, now),
            Input::StoreSpace { space, written } => self.host.capacity_mut().set_measured(space, written),
            Input::StoreShares(stored) => self.host.capacity_mut().merge_shares(stored),
            Input::Accounts(names) => people::set_accounts(self, names, now),
            Input::StoredLists(lists) => people::set_stored(self, lists, now),
            Input::StoredPhones { phones, is_complete } => phones::handle_stored(self, phones, is_complete, now),
            Input::Fleet(view) => {
                fleet::handle_view(self, &view, now);
                people::handle_view(self, &view, now);
                phones::handle_view(self, &view, now);
            }
            Input::View(view) => ownership::handle_view(self, &view, now),
            Input::Connected(node) => ownership::handle_connected(self, node, now),
            Input::Disconnected(node) => ownership::handle_disconnected(self, node, now),
            Input::Frame(from, frame) => self.handle_frame(from, frame, now),
            Input::ConnectionRefused(node) => self.cluster.report_not_listening(node, &mut self.requests),
            Input::Freeze(shards) => self.cluster.handover().freeze(shards, &mut self.host, &self.egress, now),
            Input::Moved(moved) => ownership::handle_moved(self, &moved, now),
            Input::Thaw(shards) => self.cluster.handover().thaw(shards, &mut self.host, now),
            Input::Drain => self.cluster.handover().drain(&mut self.host, &self.egress, now),
            Input::Flush => {
                inbound::flush_delayed(self, now);
                self.host.flush(now);
                self.run_checkpoint(now);
            }
            Input::Tick => self.tick(now),
        }
        delivery::drain(self, now);
        self.report_backlog(0);
        self.router.flush_acks(&self.cluster, &mut self.requests);
        let ready = self.cluster.handover().poll(&mut self.egress, self.checkpoint.batch(), now);
        self.requests.extend(ready.map(Request::Member));
        std::mem::swap(&mut self.requests, requests);
    }

    /// When [`Input::Tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let deadlines = [
            self.admission.deadline().filter(|_| !inbound::is_link_busy(&self.egress, &self.config)),
            self.router.deadline(),
            self.host.next_deadline(),
            self.egress.next_deadline(),
            self.cluster.deadline(),
            self.config.deadline(),
            Some(self.checkpoint.deadline()),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the handler for requests (calls) to apply or remove a configuration object. It borrows the parts of the
    /// node that it needs.
    pub(crate) fn calls(&mut self, now: Now) -> CallHandler<'_> {
        CallHandler::new(&mut self.config, &self.cluster, &mut self.host, &mut self.requests, now)
    }

    /// Dispatches the result of a store query to the part that issued it.
    fn handle_read_result(&mut self, read: ReadId, result: Result<QueryResult, String>, now: Now) {
        use QueryResult::{Objects, Occupied, Room, Rooms};
        match (read, result) {
            (READ_OBJECTS, Ok(Objects(objects))) => config::finish_refresh(self, Ok(objects), now),
            (READ_OBJECTS, Err(error)) => config::finish_refresh(self, Err(error), now),
            (READ_ROOM_LIST, Ok(Rooms(page))) => service::handle_room_page(self, Ok(page), now),
            (READ_ROOM_LIST, Err(error)) => service::handle_room_page(self, Err(error), now),
            (READ_MEMBERSHIPS, result) => service::handle_memberships(self, result, now),
            (READ_ANNOUNCEMENT_ROOMS, Ok(Occupied(rooms))) => service::announce(self, Ok(rooms), now),
            (READ_ANNOUNCEMENT_ROOMS, Err(error)) => service::announce(self, Err(error), now),
            (READ_OCCUPIED, Ok(Occupied(rooms))) => {
                self.cluster.preloader().wake_occupied(rooms, self.config.registry(), &mut self.host, now);
            }
            (READ_OCCUPIED, Err(error)) => self.cluster.preloader().handle_read_error(&error, now),
            (READ_DECLARATION, Ok(Room { object: Some(object), .. })) => {
                config::handle_declaration_read(self, &object, now);
            }
            (READ_DECLARATION, _) => {}
            (READ_SERVICE_BANS, result) => admin::handle_bans_read(self, result, now),
            (READ_RECOVERIES, result) => recovery::handle_records_read(self, result, now),
            (read, result) if HOLDINGS_READ_IDS.contains(&read.0) => {
                recovery::holdings::handle_read_result(self, read, result, now);
            }
            (read, result) if ADMIN_READ_IDS.contains(&read.0) => admin::handle_read_result(self, read, result, now),
            (read, result) if REVIEW_READ_IDS.contains(&read.0) => self.calls(now).handle_review_read(read, result),
            (read, Ok(Room { rows, object, tombstone })) => {
                if let (Some(rows), Some(object)) = (&rows, &object) {
                    config::log_kept_settings(rows, object);
                }
                let object = object.filter(|object| !self.config.is_being_removed(object, &self.cluster));
                let declared = object.and_then(|object| config::declaration(&object, &mut self.entropy));
                self.host.handle_loaded(read, rows, declared, tombstone, now);
            }
            (read, result) => self.host.handle_read_result(read, result, now),
        }
    }

    /// Dispatches the results of writes to the parts that issued them.
    fn handle_completions(&mut self, completions: Vec<Completion>, now: Now) {
        let mut newest = Batch(0);
        for completion in completions {
            match completion {
                _ if recovery::writes::handle_completion(self, &completion, now) => {}
                _ if admin::handle_completion(self, &completion) => {}
                Completion::Done { write_id, lane, batch } => {
                    debug_assert_eq!(lane, self.checkpoint.lane(), "a node writes to one lane");
                    if write_id.0 >= FIRST_NODE_WRITE_ID {
                        config::handle_committed(self, write_id, now);
                    } else {
                        self.host.handle_completion(completion, now);
                    }
                    delivery::drain(self, now);
                    newest = newest.max(batch);
                }
                Completion::Failed { write_id, reason } if write_id.0 >= FIRST_NODE_WRITE_ID => {
                    config::handle_write_failure(self, write_id, &reason, now);
                }
                Completion::Fenced if self.cluster.handover().has_drained() => {}
                completion => self.host.handle_completion(completion, now),
            }
        }
        self.checkpoint.mark_released(newest);
    }

    /// Dispatches a mesh frame from another node.
    fn handle_frame(&mut self, from: Incarnation, frame: Frame, now: Now) {
        match frame {
            Frame::Stanza { n, shard, epoch, stanza } => {
                // The stanza may show whether its sender's domain is reachable, so `egress` inspects it before it is
                // routed.
                let _ = self.egress.handle_stanza(&stanza, now);
                let forwarded = Forwarded { routed: Routed { source: from, n }, shard, epoch, stanza };
                let route = self.router.receive(forwarded, &self.cluster);
                inbound::deliver(self, route, now);
            }
            Frame::Handled(numbers, None) => self.router.handle_acks(&numbers),
            Frame::Handled(numbers, Some(reply)) => {
                if let Some(finished) = numbers.first().and_then(|n| self.router.handle_refusal(from, *n, reply)) {
                    delivery::finish(self, finished);
                }
            }
            Frame::Deferred(numbers) => self.router.handle_deferrals(from, &numbers),
            Frame::Shards(entries) => ownership::handle_entries(self, &entries, now),
            Frame::Sizes(sizes) => ownership::handle_room_sizes(self, from, sizes),
            Frame::Latencies(domains) => {
                for (remote, latency) in domains {
                    self.egress.learn_latency(remote, latency, now);
                }
            }
            Frame::Pong(stanza) => drop(self.egress.handle_stanza(&stanza, now)),
            Frame::Service(stanza) if service::protocols::is_response(&stanza) => {
                service::protocols::observe(self, &stanza, now);
            }
            Frame::Service(stanza) if fleet::accepts(&stanza, self.config.site()) => {
                fleet::handle_stanza(self, &stanza, now);
            }
            Frame::Service(stanza) if people::accepts(&stanza, self.config.site()) => {
                people::handle_stanza(self, &stanza, now);
            }
            Frame::Service(stanza) if phones::accepts(&stanza, self.config.site()) => {
                phones::handle_stanza(self, &stanza, now);
            }
            Frame::Service(stanza) => {
                if !recovery::handle_frame(self, &stanza, now)
                    && !service::quiet_peerings::handle_stanza(self, &stanza, now)
                {
                    let reply = self.service.handle_shared(&stanza, self.config.site(), now);
                    delivery::send_reply(&mut self.egress, reply);
                }
            }
            Frame::StreamLost { remote, clean } => self.egress.stream_lost(&remote, clean, now),
            Frame::Changed(change) => config::apply_committed_change(self, change, now),
            Frame::Call { call, change } => self.calls(now).handle_remote_call(from, call, change),
            Frame::CallResult { call, outcome } => self.calls(now).handle_result(call, outcome),
            Frame::RequestReports { call, objects } => {
                let reports =
                    config::local_reports(&objects, self.config.registry(), &self.host, &self.link, &self.monitor);
                self.cluster.send(from, Frame::Reports { call, reports }, &mut self.requests);
            }
            Frame::Reports { call, reports } => {
                self.config.handle_reports(from, call, reports, now, &mut self.requests);
            }
            Frame::Gateway(frame) => self.direct.handle_frame(from, frame, &self.cluster, now.mono),
            Frame::ConnectionRefused(node) => {
                self.requests.push(Request::Member(warren_mesh::Input::Refused { node, by: from }));
            }
        }
    }

    fn tick(&mut self, now: Now) {
        self.cluster.handover().freeze_postponed(&mut self.host, &self.egress, now);
        if self.host.next_deadline().is_some_and(|at| at <= now.mono) {
            self.host.poll_peer_links(&self.egress, now);
            self.host.tick(now);
        }
        if self.egress.next_deadline().is_some_and(|at| at <= now.mono) {
            self.egress.tick(now);
        }
        inbound::release_delayed(self, now);
        for expired in self.router.expire_unsent(now.mono) {
            delivery::finish(self, expired);
        }
        self.config.complete_reports(now, &mut self.requests);
        if self.checkpoint.deadline() <= now.mono {
            self.run_checkpoint(now);
        }
    }

    /// Periodic work: retries failed operations, refreshes caches and stores how far output is confirmed as delivered.
    fn run_checkpoint(&mut self, now: Now) {
        self.calls(now).retry();
        for _ in 0..self.host.capacity_mut().take_refusals() {
            self.admission.count_refusal(STORE_BYTES);
        }
        self.service.refresh_room_list(self.config.site(), now, &mut self.requests);
        self.config.read_declarations(&self.host, &mut self.requests);
        service::protocols::poll(self, now);
        if self.link.is_up() {
            self.service.poll_peer_rooms(self.config.site(), &mut self.egress, now);
            service::quiet_peerings::poll(self, now);
        }
        if self.link.is_up() && self.cluster.is_leader() {
            self.service.poll_hubs(self.config.site(), &mut self.egress, now);
        }
        self.direct.tick(&self.host, now.mono);
        if self.config.uses_s2s() || self.direct.is_enabled() {
            self.cluster.share_room_sizes(&self.host, &mut self.requests);
        }
        if self.config.uses_s2s() {
            for frame in Frame::latencies(&self.egress.take_changed_latencies()) {
                self.cluster.broadcast(&frame, &mut self.requests);
            }
        }
        self.lost_input.tick(&self.host, &mut self.egress, now);
        self.config.retry_refresh(now, &mut self.requests);
        self.monitor.tick(self.config.site(), now);
        admin::poll_bans(self, now);
        people::refresh(self, now);
        recovery::poll(self, now);
        self.cluster.preloader().tick(self.config.registry(), &mut self.host, now, &mut self.requests);
        self.checkpoint.write(&mut self.egress, now, &mut self.requests);
    }
}
