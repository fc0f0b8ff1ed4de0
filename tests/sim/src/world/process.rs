//! The lifecycle of a node process: starting it, passing it inputs, executing its requests and stopping it.

use warren_model::{Batch, Epoch, Query, RoomWrite};
use warren_node::admin::Response;
use warren_node::host::Epochs;
use warren_node::{Input, Node, Request, Settings, StoredState};
use warren_store::{Incarnation, LaneQueue, Limits, Ownership, Work};

use super::World;
use super::clock::GuardedClock;
use super::compact::NodeRelay;
use super::member::Member;
use super::queue::{Event, Pid};
use super::site::{Process, ShutdownPhase};
use crate::fault_injection::FaultInjection;
use crate::names::{Domain, Location, MS, SEC};

impl World {
    /// Starts a new process from the store's durable state.
    pub(super) fn start(&mut self, at: Location) {
        if self.process(at).is_some() {
            return;
        }
        if let Some(until) = self.store_unreachable_until(at) {
            return self.queue.push(until, Event::Start(at));
        }
        let now = self.clock(at);
        let incarnation = Incarnation((u128::from(self.rng.bits()) << 64) | u128::from(self.rng.bits()));
        let state = &mut self.sites[at.site];
        state.starts += 1;
        (state.nodes[at.node].paused_until, state.nodes[at.node].machine_down) = (0, false);
        let pid = Pid { at, number: state.starts };
        let standalone = !state.is_shared();
        let (ownership, stored) = if standalone {
            (state.store.take_over(incarnation, now.wall), StoredState::read(&mut state.store.durable().clone()))
        } else {
            let Some(lane) = self.join_cluster(at, incarnation) else { return };
            let ownership = Ownership { epoch: Epoch(0), lane, batch: Batch(0) };
            (ownership, StoredState::objects_only(&mut self.sites[at.site].store.durable().clone()))
        };
        let stored = match stored {
            Ok(stored) => stored,
            Err(error) => return self.history.errors.push(format!("the store cannot be read: {error}")),
        };
        self.ledgers.iter_mut().filter(|((writer, _), _)| *writer == at).for_each(|(_, ledger)| ledger.new_stream());
        let settings = self.settings(pid, incarnation, ownership);
        let home = warren_node::home_shard(Domain::rooms(at.site).name(), self.uses_s2s(at.site));
        let mut requests = Vec::new();
        let node = Node::new(Domain::rooms(at.site).name(), settings, stored, now, &mut requests);
        let clock = GuardedClock::new(self.sites[at.site].time, now);
        let relay = self.compact_peer(at).map(|_| NodeRelay::new(at, self.plan.seed ^ pid.number));
        self.slot(at).process = Some(Process {
            pid,
            incarnation,
            node,
            clock,
            queue: LaneQueue::new(ownership.lane, ownership.batch, Limits::default()),
            lane: ownership.lane,
            epoch: ownership.epoch,
            last_batch: ownership.batch,
            tx: None,
            awaiting_store: false,
            trim: None,
            tick_at: None,
            write_scheduled: false,
            member: (!standalone).then(|| Member::new(incarnation, home)),
            shutdown: ShutdownPhase::Running,
            listening: false,
            relay,
        });
        self.trace.line(self.now, || {
            format!("{at}: process {} starts, {incarnation}, epoch {}", pid.number, ownership.epoch)
        });
        self.start_gateway(pid);
        self.execute(at, requests);
        self.drive_process(at);
        self.drive_member(pid);
        if standalone {
            self.schedule_connect(pid);
        }
    }

    /// Schedules the process to connect its link after a short delay.
    fn schedule_connect(&mut self, pid: Pid) {
        let wait = self.rng.range(20, 500) * MS;
        self.schedule_in(wait, Event::Connect(pid));
    }

    fn settings(&mut self, pid: Pid, me: Incarnation, ownership: Ownership) -> Settings {
        let state = &mut self.sites[pid.at.site];
        let first = *state.first_epoch.get_or_insert(ownership.epoch);
        let epoch = if self.injection == Some(FaultInjection::EpochNotRaised) { first } else { ownership.epoch };
        let mut seed = [0; 32];
        seed.chunks_mut(8).for_each(|chunk| chunk.copy_from_slice(&self.rng.bits().to_be_bytes()));
        Settings {
            me,
            standalone: !state.is_shared(),
            ttl: std::time::Duration::from_secs(6),
            epochs: Epochs::all(epoch),
            seed,
            lane: ownership.lane,
            host: warren_node::host::Settings {
                check_invariants: true,
                faults: FaultInjection::shard(self.injection, self.plan.seed),
                ..warren_node::host::Settings::default()
            },
            egress: warren_egress::Settings {
                // The injected bug `WatermarkMovedOnWrite` is meant to test the history checker. Turn off the `egress`
                // crate's own invariant check for it, because that check would catch the bug first.
                check_invariants: self.injection != Some(FaultInjection::WatermarkMovedOnWrite),
                faults: FaultInjection::egress(self.injection),
                ..warren_egress::Settings::default()
            },
        }
    }

    /// Passes an input to the process at `at`, and executes the resulting requests.
    pub(super) fn feed_node(&mut self, at: Location, input: Input) {
        if let Input::StreamLost(remote, _) | Input::Unreachable(remote) = &input
            && let Some(ledger) = self.ledger(at, remote)
        {
            ledger.new_stream();
        }
        if let Input::Stanza(stanza) = &input {
            self.check_fleet_silence(at.site, stanza);
            self.check_reserve_silence(at.site, stanza);
            self.check_equal_sites_silence(stanza);
        }

        let now = self.clock(at);
        let mut requests = std::mem::take(&mut self.requests);
        let pause = self.check_clock(at, now);
        if let Some(process) = self.process(at) {
            for input in pause.into_iter().chain([input]) {
                process.node.handle(input, now, &mut requests);
            }
        }
        self.execute(at, requests);
        self.drive_process(at);
    }

    pub(super) fn execute(&mut self, at: Location, mut requests: Vec<Request>) {
        let has_recovery = self.plan.has_standby_or_recovery();
        for request in requests.drain(..) {
            let Some(process) = self.process(at) else { break };
            let pid = process.pid;
            match request {
                // Drawing a delay for this read would change the course of every recorded seed with several nodes.
                Request::Read(read, query @ Query::Recoveries) if !has_recovery => {
                    let answer = self.sites[pid.at.site].store.durable().run_query(&query);
                    self.schedule_in(0, Event::Input(pid, Box::new(Input::Read(read, Ok(answer)))));
                }
                Request::Read(read, query) => {
                    let wait = self.rng.range(200, 3000);
                    self.schedule_in(wait, Event::Read(pid, read, query));
                }
                Request::Write(mut work) => {
                    if let (Work::Room(RoomWrite { epoch, .. }), None) = (&mut work, &process.member) {
                        // With the injected bug `EpochNotRaised`, a standalone node keeps the epoch (fencing token) of
                        // an earlier process. Put the current epoch into the write, because the store would otherwise
                        // reject it.
                        *epoch = process.epoch;
                    }
                    process.queue.push(work);
                }
                Request::Trim { released, awaited } => process.trim = Some((released, awaited)),
                Request::CallResult { .. } | Request::Reports { .. } | Request::Push(_) => {}
                Request::AdminResult { call, result } => match *result {
                    Ok(Response::Delivery { id, report: Some(report) }) => {
                        self.check_delivery_report(pid.at.site, &id, report);
                    }
                    Ok(response) => self.continue_erasure(pid, call, response),
                    Err(_) => {}
                },
                Request::Frame(to, frame) => self.send_frame(pid, to, frame),
                Request::Member(input) => self.feed_member(pid, input),
                Request::Link(true) => self.schedule_connect(pid),
                Request::Link(false) => self.close_link(at),
                Request::Fenced if process.member.is_some() => self.exit_fenced(at),
                Request::Fenced => self.history.errors.push(format!("standalone node {at} reports that it was fenced")),
            }
        }
        self.requests = requests;
        if let Some(pid) = self.process(at).map(|process| process.pid) {
            self.drive_member(pid);
        }
    }

    /// Submits the process's pending writes, and schedules its link output and its next timer. Must be called after
    /// every input.
    pub(super) fn drive_process(&mut self, at: Location) {
        self.drive_store(at);
        let now = self.now;
        let Some(process) = self.process(at) else { return };
        let pid = process.pid;
        let node = &process.node;
        let due = node.next_deadline().map(|at| u64::try_from(at.as_nanos().div_ceil(1000)).unwrap_or(u64::MAX));
        let schedule_write = node.ready() && !process.write_scheduled;
        process.write_scheduled |= schedule_write;
        let tick = due.map(|due| due.max(now)).filter(|due| process.tick_at.is_none_or(|at| *due < at));
        if let Some(due) = tick {
            process.tick_at = Some(due);
        }
        if schedule_write {
            let wait = self.rng.range(20, 800);
            self.schedule_in(wait, Event::WriteOutput(pid));
        }
        if let Some(due) = tick {
            self.queue.push(due, Event::Tick(pid));
        }
        self.drive_gateway(pid);
    }

    pub(super) fn tick(&mut self, pid: Pid) {
        let (now, paused) = (self.now, self.paused_until(pid.at));
        let Some(process) = self.running(pid) else { return };
        if process.tick_at.is_none_or(|at| at > now) {
            // This event was superseded by a tick with an earlier deadline.
            return;
        }
        process.tick_at = paused;
        if let Some(until) = paused {
            return self.queue.push(until, Event::Tick(pid));
        }
        self.feed_node(pid.at, Input::Tick);
    }

    /// Delivers an input that was scheduled earlier, such as the result of a query. A paused process receives it when
    /// it resumes.
    pub(super) fn deliver_input(&mut self, pid: Pid, input: Input) {
        if self.running(pid).is_none() {
            return;
        }
        if let Some(until) = self.paused_until(pid.at) {
            return self.queue.push(until, Event::Input(pid, Box::new(input)));
        }
        if let Input::Stanza(stanza) = &input {
            self.record_ping_response(pid.at, stanza);
        }
        self.feed_node(pid.at, input);
    }

    /// Crashes the process, and sometimes its machine too.
    pub(super) fn crash(&mut self, at: Location) {
        let Some(number) = self.process(at).map(|process| process.pid.number) else { return };
        let machine_down = self.rng.percent(20);
        self.trace.line(self.now, || {
            format!("{at}: process {number} CRASHES{}", if machine_down { ", with its machine" } else { "" })
        });
        let wait = self.rng.range(100, [3000, 20_000][self.rng.clone().index(2)]) * MS;
        self.stop(at, wait, machine_down);
        self.stop_gateway(at);
    }

    /// Stops a process that has found that another node has taken over its rooms. It is restarted after a delay, as a
    /// supervisor would do.
    pub(super) fn exit_fenced(&mut self, at: Location) {
        let Some(number) = self.process(at).map(|process| process.pid.number) else { return };
        self.trace.line(self.now, || format!("{at}: process {number} was taken over and exits"));
        let wait = self.rng.range(100, 3000) * MS;
        self.stop(at, wait, false);
        self.finish_gateway(at);
    }

    /// Stops a process that has completed its graceful shutdown.
    pub(super) fn exit_gracefully(&mut self, at: Location) {
        let Some(pid) = self.process(at).map(|process| process.pid) else { return };
        self.trace.line(self.now, || format!("{at}: process {} exits", pid.number));
        self.end_sessions(pid, true, false);
        let wait = self.rng.range(100, 5000) * MS;
        self.stop(at, wait, false);
        self.finish_gateway(at);
    }

    /// Kills a process that is still running at the end of its termination grace period.
    pub(super) fn kill(&mut self, pid: Pid) {
        if self.running(pid).is_some() {
            self.crash(pid.at);
        }
    }

    fn stop(&mut self, at: Location, restart_delay: u64, machine_down: bool) {
        let has_link = self.slot(at).link.up || !self.sites[at.site].is_shared();
        let Some(process) = self.slot(at).process.take() else { return };
        if let Some(tx) = process.tx {
            // The store keeps executing a commit after its sender has died, possibly until after the next process has
            // started.
            let (commits, late) = (self.rng.percent(50), self.rng.percent(50));
            match [self.rng.below(2 * SEC), restart_delay + self.rng.below(SEC)][self.rng.index(2)] {
                late_by if late => self.schedule_in(late_by, Event::Orphan(at.site, tx, commits)),
                _ => self.decide_orphan(at.site, tx, commits),
            }
        }
        (self.slot(at).paused_until, self.slot(at).machine_down) = (0, machine_down);
        self.end_sessions(process.pid, false, machine_down);
        // Determine whether a graceful shutdown loses stanzas that the node had received. That happens if they are
        // still uncommitted, or if the handover of the rooms took so long that they timed out. The node cannot answer
        // them with errors, because it has already closed its stream.
        let unhandled = match process.shutdown {
            ShutdownPhase::Running => false,
            ShutdownPhase::HandingOver(since) if since + 10 * SEC > self.now => process.node.uncommitted_bytes() > 0,
            _ => true,
        };
        if has_link || unhandled {
            // Stanzas that the process had read, but that no node had handled yet, are lost.
            self.record_disruption(at.site);
        }
        self.mark_disturbed(at.site, None);
        self.drop_link(at);
        self.schedule_in(restart_delay, Event::Start(at));
    }

    pub(super) fn crash_if_faults_enabled(&mut self, at: Location) {
        if self.faults_enabled {
            self.crash(at);
        }
    }
}
