//! The threads of a member: the one that asks, the one that sends heartbeats, the one that reads and changes the table.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use tokio::sync::mpsc::UnboundedSender;
use warren_mesh::{Did, Input, Member as Membership, Step, Todo, Unproven};
use warren_model::{Assignment, Claim, Incarnation, Undelivered};
use warren_node::{Input as NodeInput, change_owners};
use warren_store::{Cluster, Moved, PostgresCluster};

use super::{LeaseStatus, MemberCommand, MemberEvent};
use crate::clock;
use crate::health::Health;

/// A loop turns once a second at least; one that has not for a TTL, or for so long if that is more, gets no heartbeat.
const HUNG: Duration = Duration::from_secs(3);
/// The answer to a handover comes when the connection gives up, at the latest.
const HANDED_OVER: Duration = Duration::from_secs(10);

/// What the `owners` thread is to do.
pub(super) enum Job {
    Read,
    Do(Step),
    Move(Vec<Claim>, Unproven),
    HandOver(Vec<Assignment>, Vec<Undelivered>),
    Goodbye,
}

/// The thread that asks `mesh::Member`.
pub(super) struct Coordinator {
    pub(super) member: Membership,
    pub(super) told: Receiver<MemberCommand>,
    pub(super) heartbeat: Sender<()>,
    pub(super) job: Sender<Job>,
    pub(super) news: UnboundedSender<MemberEvent>,
    pub(super) lease: Arc<LeaseStatus>,
}

impl Coordinator {
    pub(super) fn run(mut self) {
        loop {
            while let Some(todo) = self.member.poll(clock::boot()) {
                self.lease.publish(&self.member);
                self.execute(todo);
            }
            self.lease.publish(&self.member);
            if self.member.is_closed() {
                if self.member.is_leaving() {
                    self.await_hand_over();
                }
                return;
            }
            let now = clock::boot();
            let wait = self.member.next_deadline(now).map_or(Duration::from_mins(1), |at| at.saturating_sub(now));
            let told = match self.told.recv_timeout(wait) {
                Ok(told) => told,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            match told {
                MemberCommand::Tell(input) => self.handle(input),
                MemberCommand::Moved(shards, moved) => {
                    self.tell_node(NodeInput::Moved(moved));
                    self.handle(Input::Moved(shards));
                }
                MemberCommand::HandedOver(moved) => {
                    drop(self.news.send(MemberEvent::HandedOver(moved)));
                    // One more heartbeat would find us closed, which is as it should be.
                    return;
                }
                // Nothing was handed over: it belongs to nobody then, and whoever sees that first takes it.
                MemberCommand::Stop => {
                    self.handle(Input::Leaving);
                    drop(self.job.send(Job::Goodbye));
                }
            }
        }
    }

    /// What we hand over closes us, and a heartbeat may find that before the answer has come that the loop waits for.
    fn await_hand_over(&self) {
        while let Ok(told) = self.told.recv_timeout(HANDED_OVER) {
            if let MemberCommand::HandedOver(moved) = told {
                drop(self.news.send(MemberEvent::HandedOver(moved)));
                return;
            }
        }
    }

    fn handle(&mut self, input: Input) {
        self.member.handle(input, clock::boot());
    }

    fn tell_node(&self, input: NodeInput) {
        drop(self.news.send(MemberEvent::Input(input)));
    }

    fn execute(&mut self, todo: Todo) {
        // The other threads end only after us, and the loop needs no news when it has ended.
        match todo {
            Todo::Heartbeat => drop(self.heartbeat.send(())),
            Todo::ReadView => drop(self.job.send(Job::Read)),
            Todo::Do(Step::Move(moves)) => {
                let shards = moves.iter().map(|claim| claim.assignment.shard).collect();
                self.tell_node(NodeInput::Freeze(shards));
            }
            Todo::Do(step) => drop(self.job.send(Job::Do(step))),
            Todo::Move(claims, unproven) => drop(self.job.send(Job::Move(claims, unproven))),
            Todo::HandOver(assign, undelivered) => drop(self.job.send(Job::HandOver(assign, undelivered))),
            Todo::Tell { view, thaw } => {
                self.tell_node(NodeInput::View(view));
                if !thaw.is_empty() {
                    self.tell_node(NodeInput::Thaw(thaw));
                }
            }
            Todo::Closed if self.member.has_lost() => {
                tracing::error!("the store has lost its last commits (a fail-over, a backup): this node starts anew");
            }
            Todo::Closed => {}
        }
    }
}

/// The thread that sends heartbeats.
pub(super) struct Heartbeats {
    pub(super) cluster: PostgresCluster,
    pub(super) me: Incarnation,
    pub(super) ttl: Duration,
    pub(super) health: Arc<Health>,
    pub(super) tell: Sender<MemberCommand>,
}

impl Heartbeats {
    pub(super) fn send(&mut self) {
        let sent = clock::boot();
        let input = if self.health.silent().is_some_and(|silent| silent > self.ttl.max(HUNG)) {
            tracing::error!("the loop hangs: no heartbeat");
            Input::HeartbeatFailed
        } else {
            let answer = self.cluster.heartbeat(self.me).and_then(|alive| Ok((alive, self.cluster.nodes()?)));
            match answer {
                Ok((alive, nodes)) => Input::HeartbeatAnswered { sent, alive, nodes },
                Err(error) => {
                    tracing::warn!(%error, "no heartbeat");
                    Input::HeartbeatFailed
                }
            }
        };
        drop(self.tell.send(MemberCommand::Tell(input)));
    }
}

/// The thread that reads and changes the table.
pub(super) struct Keeper {
    pub(super) cluster: PostgresCluster,
    pub(super) me: Incarnation,
    pub(super) tell: Sender<MemberCommand>,
}

impl Keeper {
    pub(super) fn work(&mut self, job: Job) {
        let told = match job {
            Job::Read => MemberCommand::Tell(match self.cluster.view() {
                Ok(view) => Input::View(view),
                Err(error) => {
                    tracing::warn!(%error, "the table of owners cannot be read");
                    Input::ViewFailed
                }
            }),
            Job::Do(step) => {
                let did = change_owners(&mut self.cluster, self.me, &step, clock::wall()).unwrap_or_else(|error| {
                    tracing::warn!(%error, "ownership cannot be changed: tried again");
                    Did::Failed
                });
                MemberCommand::Tell(Input::Did(did))
            }
            Job::Move(claims, Unproven { known, undelivered }) => {
                let moved = self.cluster.move_shards(self.me, &claims, known, &undelivered, clock::wall());
                let moved = moved.unwrap_or_else(|error| {
                    tracing::warn!(%error, "a move has failed: tried again");
                    Vec::new()
                });
                tracing::info!(shards = moved.len(), "moved to another node");
                MemberCommand::Moved(claims.into_iter().map(|claim| claim.assignment.shard).collect(), moved)
            }
            Job::HandOver(assign, undelivered) => MemberCommand::HandedOver(self.hand_over(&assign, &undelivered)),
            Job::Goodbye => {
                if let Err(error) = self.cluster.goodbye(self.me) {
                    tracing::warn!(%error, "no good-bye: others take over when they miss our heartbeats");
                }
                MemberCommand::HandedOver(Vec::new())
            }
        };
        drop(self.tell.send(told));
    }

    fn hand_over(&mut self, assign: &[Assignment], undelivered: &[Undelivered]) -> Vec<Moved> {
        match self.cluster.hand_over(self.me, assign, undelivered, clock::wall()) {
            Ok(Ok(moved)) => moved,
            // Closed already: there is nothing left to give.
            Ok(Err(_)) => Vec::new(),
            Err(error) => {
                tracing::warn!(%error, "no good-bye: others take over when they miss our heartbeats");
                Vec::new()
            }
        }
    }
}
