//! A site's store, whose group commits take time, fail or lose their response.

use warren_model::{Completion, Query, Seq};
use warren_node::Input;
use warren_room::ReadId;
use warren_store::{CommitError, Model, Resolved, Step as LaneStep, TxId};

use super::World;
use super::queue::{CommitStage, Event, Pid};
use super::site::ShutdownPhase;
use crate::fault::Step;
use crate::names::{Location, Micros, SEC};

/// A fault to inject into one commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitFault {
    /// The commit fails with an error.
    Abort,
    /// The commit succeeds, but its response is lost.
    CommitWithoutResponse,
    /// The commit fails, and its response is lost.
    AbortWithoutResponse,
}

impl World {
    /// Submits the next group commit, unless the process is still waiting for the store.
    pub(super) fn drive_store(&mut self, at: Location) {
        loop {
            let wait = self.rng.range(300, 4000);
            let reachable = self.store_unreachable_until(at).is_none();
            let state = &mut self.sites[at.site];
            let Some(process) = &mut state.nodes[at.node].process else { return };
            let pid = process.pid;
            if process.awaiting_store {
                return;
            }
            let mut completions = Vec::new();
            match process.queue.next(&mut completions) {
                LaneStep::Idle => {
                    if let Some((released, paths)) = process.trim.take().filter(|_| reachable) {
                        // Delete the store's records of this node's old commits. Errors are ignored, because the node
                        // will request the deletion again later.
                        state.store.trim_batches(process.lane, released, &paths).ok();
                    }
                    if completions.is_empty() {
                        return;
                    }
                }
                LaneStep::Commit { lane, work } => {
                    let Ok(tx) = state.store.submit(lane, process.last_batch, work.to_vec()) else {
                        return self.history.errors.push("two concurrent commits on one lane".to_owned());
                    };
                    for (shared, record) in self.shared.iter_mut().zip(&self.history.shared) {
                        if at.site == record.plan.source {
                            shared.observe_submission(&record.plan, tx, work);
                        }
                    }
                    (process.tx, process.awaiting_store) = (Some(tx), true);
                    if !self.reach_step(at, Step::Submit) {
                        return;
                    }
                    let slow = std::mem::take(&mut self.slot(at).commit_delay.0);
                    self.schedule_in(wait + slow, Event::Store(pid, CommitStage::Decide(tx)));
                }
                LaneStep::Resolve { .. } => {
                    let Some(tx) = process.tx else {
                        return self
                            .history
                            .errors
                            .push("the lane queue requested the outcome of a commit, but none is pending".to_owned());
                    };
                    process.awaiting_store = true;
                    self.schedule_in(wait, Event::Store(pid, CommitStage::Resolve(tx)));
                }
            }
            self.deliver_completions(at, completions);
        }
    }

    pub(super) fn advance_commit(&mut self, pid: Pid, stage: CommitStage) {
        let at = pid.at;
        if self.running(pid).is_none() {
            return;
        }
        let (paused, unreachable) = (self.paused_until(at), self.store_unreachable_until(at));
        match stage {
            // The commit was submitted before the process was paused. Apply the commit delay that the `Freeze` fault
            // set, so that the commit tends to reach the store after another node has taken over.
            CommitStage::Decide(_) if paused.is_some() && self.slot(at).commit_delay.0 > 0 => {
                let slow = std::mem::take(&mut self.slot(at).commit_delay.0);
                self.schedule_in(slow, Event::Store(pid, stage));
            }
            CommitStage::Decide(tx) => {
                let wait = self.rng.range(50, 1500);
                let lost_response = [CommitFault::CommitWithoutResponse, CommitFault::AbortWithoutResponse]
                    [usize::from(self.rng.percent(70))];
                let state = &mut self.sites[at.site];
                let fault = if unreachable.is_some() {
                    Some(lost_response)
                } else {
                    state.nodes[at.node].commit_faults.pop_front()
                };
                let response = match fault {
                    None => state.store.finish(tx),
                    Some(CommitFault::Abort) => state.store.abort(tx, "busy").map(Err),
                    Some(CommitFault::CommitWithoutResponse) => state.store.finish_without_response(tx).map(Err),
                    Some(CommitFault::AbortWithoutResponse) => state.store.abort_without_response(tx).map(Err),
                };
                let Some(response) = response else { return };
                if response.is_ok() {
                    self.observe_decisions(at.site, tx);
                }
                self.observe_commit(at.site);
                if let Some(fault) = fault {
                    self.trace.line(self.now, || format!("{at}: commit {} {fault:?}", tx.0));
                }
                // A rejected commit is a bug, with one exception. A node may ask the store to move a shard and time
                // out, and the store may apply the move afterwards. The node then keeps writing to a shard that it no
                // longer owns, and gets `StaleEpoch`.
                let state = &self.sites[at.site];
                let mover = state.nodes[at.node].process.as_ref().map(|process| process.incarnation);
                let moved = mover.is_some_and(|mover| state.late_moves.contains(&mover));
                if let Err(error @ (CommitError::Rejected { .. } | CommitError::StaleEpoch { .. })) = &response
                    && !(moved && matches!(error, CommitError::StaleEpoch { .. }))
                {
                    self.history.errors.push(format!("the store rejected a commit from {at}: {error}"));
                }
                // If the response was lost, keep the transaction so that its outcome can be resolved.
                let unknown = matches!(response, Err(CommitError::Unknown(_)));
                if let Some(process) = self.running(pid).filter(|_| !unknown) {
                    process.tx = None;
                }
                if self.reach_step(at, Step::Commit) {
                    let slow = std::mem::take(&mut self.slot(at).commit_delay.1);
                    self.schedule_in(wait + slow, Event::Store(pid, CommitStage::Respond(response)));
                }
            }
            CommitStage::Respond(..) | CommitStage::Resolve(_) if paused.is_some() => {
                self.queue.push(paused.unwrap_or_default(), Event::Store(pid, stage));
            }
            CommitStage::Resolve(_) if unreachable.is_some() => {
                self.queue.push(unreachable.unwrap_or_default(), Event::Store(pid, stage));
            }
            CommitStage::Respond(response) => {
                let mut completions = Vec::new();
                if let Some(process) = self.running(pid) {
                    process.awaiting_store = false;
                    process.last_batch = response.clone().unwrap_or(process.last_batch);
                    process.queue.handle_commit_result(response, &mut completions);
                }
                self.finish_commit(pid, completions);
            }
            CommitStage::Resolve(tx) => {
                let mut completions = Vec::new();
                let Some(resolved) = self.sites[at.site].store.resolve(tx) else { return };
                if let Some(process) = self.running(pid) {
                    (process.tx, process.awaiting_store) = (None, false);
                    if let Resolved::Done(batch) = resolved {
                        process.last_batch = batch;
                    }
                    process.queue.handle_resolution(resolved, &mut completions);
                }
                self.finish_commit(pid, completions);
            }
        }
    }

    fn finish_commit(&mut self, pid: Pid, completions: Vec<Completion>) {
        let any = !completions.is_empty();
        self.deliver_completions(pid.at, completions);
        if self.running(pid).is_some() && (!any || self.reach_step(pid.at, Step::Release)) {
            self.drive_process(pid.at);
        }
    }

    fn deliver_completions(&mut self, at: Location, completions: Vec<Completion>) {
        for completion in &completions {
            self.trace.line(self.now, || format!("{at}: {completion:?}"));
        }
        let phase = self.process(at).map(|process| process.shutdown);
        let no_stream = matches!(phase, Some(ShutdownPhase::Closing(..) | ShutdownPhase::HandingOver(_)));
        if no_stream && completions.iter().any(|completion| !matches!(completion, Completion::Done { .. })) {
            // A write failed, so the node must answer the stanzas that caused it with errors. It cannot send them,
            // because it has closed its stream for the shutdown.
            self.record_disruption(at.site);
        }
        if !completions.is_empty() {
            self.feed_node(at, Input::Store(completions));
        }
    }

    /// Commits or aborts a transaction whose process has died.
    pub(super) fn decide_orphan(&mut self, site: usize, tx: TxId, commits: bool) {
        let store = &mut self.sites[site].store;
        if commits {
            store.finish(tx);
        } else {
            store.abort(tx, "gone");
        }
        // Discard any outcome that the store retains for the transaction, because no process will query it.
        store.resolve(tx);
        self.observe_commit(site);
    }

    /// Runs a query on the current durable state, and delivers the result after a delay.
    pub(super) fn run_query(&mut self, pid: Pid, read: ReadId, query: &Query) {
        let mut wait: Micros = self.rng.range(100, 2000);
        let fails = self.faults_enabled && (self.rng.percent(2) || self.store_unreachable_until(pid.at).is_some());
        if self.running(pid).is_none() {
            return;
        }
        let answer = self.sites[pid.at.site].store.durable().run_query(query);
        if matches!(query, Query::Room { limits, .. } if limits.messages > 0) {
            wait += self.maybe_reconfigure(pid.at.site);
        }
        let input = Input::Read(read, if fails { Err("busy".to_owned()) } else { Ok(answer) });
        self.schedule_in(wait, Event::Input(pid, Box::new(input)));
    }

    /// Saves the store's state as a possible target of a failover.
    pub(super) fn snapshot(&mut self, site: usize) {
        let state = &mut self.sites[site];
        state.snapshots.push_back((self.now, state.store.durable().clone()));
        // The snapshots cover three seconds, which limits how much a failover can lose.
        if state.snapshots.len() > 6 {
            state.snapshots.pop_front();
        }
        if self.faults_enabled && !self.history.sites[site].tail_lost {
            self.schedule_in(SEC / 2, Event::Snapshot(site));
        }
    }

    /// Fails the database over to an earlier snapshot, which loses the newest commits. All of the site's processes
    /// crash.
    pub(super) fn lose_tail(&mut self, site: usize) {
        if self.owner(site).is_none() {
            return self.schedule_in(SEC, Event::LoseTail(site));
        }
        let index = self.rng.index(self.sites[site].snapshots.len());
        let state = &self.sites[site];
        let rows = |store: &Model| super::finish::read_log(store, site).len();
        let loses = state.snapshots.get(index).is_some_and(|(_, earlier)| rows(earlier) < rows(state.store.durable()));
        if !loses && self.now + 10 * SEC < self.plan.faults_end {
            // Retry later, when the failover would lose some entries of the room log.
            return self.schedule_in(SEC / 2, Event::LoseTail(site));
        }
        // Keep the database unavailable for a second, as if a standby were being promoted. A room's epoch (its fencing
        // token) is derived from the Unix time in seconds. The delay ensures that the next epoch is higher than any
        // that the failover lost (docs/internals/design/0005).
        self.stop_site(site, SEC);
        if let Some((snapshot_time, earlier)) = self.sites[site].snapshots.get(index).cloned() {
            self.replace_store(site, earlier, snapshot_time);
        }
    }

    /// Crashes all processes of a site, and keeps its store unavailable for `downtime`.
    pub(super) fn stop_site(&mut self, site: usize, downtime: Micros) {
        let available_at = self.now + downtime;
        for at in Location::all_of(site) {
            self.crash(at);
            let unreachable_until = &mut self.sites[site].nodes[at.node].store_unreachable_until;
            *unreachable_until = available_at.max(*unreachable_until);
        }
    }

    /// Replaces a site's store with its state at `snapshot_time`.
    pub(super) fn replace_store(&mut self, site: usize, earlier: Model, snapshot_time: Micros) {
        let state = &mut self.sites[site];
        let old = super::finish::read_log(state.store.durable(), site);
        state.store.fail_over(earlier);
        state.stored_lists.retain(|(at, _)| *at < snapshot_time);
        state.view = None;
        let head = super::finish::read_log(state.store.durable(), site).last().map_or(Seq(0), |entry| Seq(entry.seq));
        let lost: Vec<_> = old.into_iter().filter(|entry| entry.seq > head.0).collect();
        self.trace
            .line(self.now, || format!("site {site}: the store LOSES ITS TAIL, {} rows after {head}", lost.len()));
        let record = &mut self.history.sites[site];
        record.tail_lost = true;
        record.lost_tail = lost;
        for message in self.history.sent.iter_mut().filter(|message| message.site == site) {
            message.refusals_lost += usize::from(message.refused_at.is_some_and(|at| at >= snapshot_time));
        }
        self.observe_store_loss(site);
    }
}
