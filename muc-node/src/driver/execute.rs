//! Executes the node's requests and passes control calls to the node.

use warren_control::Applied;
use warren_control::grpc::Page;
use warren_model::{Completion, Now};
use warren_node::{Input, Outcome, Request};

use super::{Driver, Fatal};
use crate::cluster::Cluster;
use crate::control::Call;
use crate::store::WriterDied;

impl Driver {
    pub(super) fn handle_call(&mut self, call: Call, now: Now) -> Result<(), Fatal> {
        let number = self.next_call;
        self.next_call += 1;
        match call {
            Call::Change(change, reply) => {
                self.pending_changes.insert(number, reply);
                self.handle(Input::Change { call: number, change }, now)
            }
            Call::Page(after, max, reply) => {
                let remaining = self.node.registry().objects_after(after.as_ref());
                let mut objects: Vec<_> =
                    remaining.take(max.saturating_add(1)).map(|object| object.name.clone()).collect();
                let more = objects.len() > max;
                objects.truncate(max);
                self.pending_pages.insert(number, (more, reply));
                self.handle(Input::RequestReports { call: number, objects }, now)
            }
            Call::Admin(command, reply) => {
                self.pending_commands.insert(number, reply);
                self.handle(Input::Admin { call: number, command }, now)
            }
            Call::Blocklists(lists, reply) => {
                self.handle(Input::Blocklists(lists), now)?;
                reply.send(()).unwrap_or_default();
                Ok(())
            }
            Call::Groups(groups, reply) => {
                self.handle(Input::Groups(groups), now)?;
                // The caller may have stopped waiting.
                reply.send(()).unwrap_or_default();
                Ok(())
            }
            Call::Run(job) => {
                job.run(self);
                Ok(())
            }
        }
    }

    pub(super) fn execute(&mut self) -> Result<(), Fatal> {
        let mut submitted = Ok(());
        for request in self.requests.drain(..) {
            match request {
                Request::Read(read, query) => self.store.read(read, query),
                Request::Reports { call, reports } => {
                    if let Some((more, reply)) = self.pending_pages.remove(&call) {
                        drop(reply.send(Page { objects: reports, more }));
                    }
                }
                Request::AdminResult { call, result } => {
                    if let Some(reply) = self.pending_commands.remove(&call) {
                        drop(reply.send(*result));
                    }
                }
                Request::Push(request) => {
                    if let Some(accounts) = &self.accounts {
                        accounts.notify(request);
                    }
                }
                Request::Link(_) => self.config_changed = true,
                Request::Frame(to, frame) => {
                    self.cluster.iter_mut().for_each(|cluster| cluster.queue_frame(to, &frame));
                }
                Request::Member(input) => {
                    if let Some(cluster) = &mut self.cluster {
                        cluster.notify_member(input);
                    }
                }
                Request::Write(work) => self.store.write(work),
                Request::Trim { released, awaited } => submitted = submitted.and(self.store.trim(released, awaited)),
                Request::CallResult { call, outcome } => {
                    self.config_changed |= matches!(outcome, Outcome::Done(Applied::New | Applied::Changed));
                    if let Some(reply) = self.pending_changes.remove(&call) {
                        drop(reply.send(outcome));
                    }
                }
                // `Fenced` means that the store rejects this node's writes. That is expected after the node has handed
                // its rooms over at shutdown.
                Request::Fenced if self.cluster.as_ref().is_some_and(Cluster::is_leaving) => {}
                // Another node has taken over this node's rooms. A rejected write can reveal that before the next
                // heartbeat does.
                Request::Fenced if self.cluster.is_some() => return Err(Fatal::LeaseLost),
                Request::Fenced => return Err(Fatal::StoreTakenOver),
            }
        }
        self.check_submission(submitted)
    }

    /// Converts a failure to submit store writes into a fatal error. Submitting fails after the store's writer thread
    /// has exited. Either that thread has died, or it has stopped because another process took over the store. In the
    /// second case it has sent [`Completion::Fenced`], so this method looks for that value among the pending store
    /// results.
    pub(super) fn check_submission(&mut self, submitted: Result<(), WriterDied>) -> Result<(), Fatal> {
        let Err(died) = submitted else { return Ok(()) };
        if self.cluster.as_ref().is_some_and(Cluster::is_leaving) {
            // The writer thread is expected to exit after this node has handed its rooms over at shutdown.
            return Ok(());
        }
        while let Some(result) = self.next_store_result.take().or_else(|| self.store_results.try_recv().ok()) {
            if matches!(&result, Input::Store(completions) if completions.contains(&Completion::Fenced)) {
                return Err(if self.cluster.is_some() { Fatal::LeaseLost } else { Fatal::StoreTakenOver });
            }
        }
        Err(died.into())
    }
}
