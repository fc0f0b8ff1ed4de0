//! Injects each scheduled fault when a node process reaches the processing step that triggers it.

use super::World;
use super::queue::Event;
use super::store::CommitFault;
use crate::fault::{Fault, Step};
use crate::names::{Location, MS, Micros, OUTSIDE_SERVER, SEC};

impl World {
    /// Reports that a process has reached `step`, which may trigger a fault. Returns whether the process is still
    /// running.
    pub(super) fn reach_step(&mut self, at: Location, step: Step) -> bool {
        let Some(pid) = self.process(at).map(|process| process.pid) else { return false };
        if !self.faults_enabled {
            return true;
        }
        let now = self.now;
        let due = |scheduled: &crate::fault::ScheduledFault| {
            scheduled.site == at.site && scheduled.step == step && scheduled.not_before <= now
        };
        if let Some(n) = self.scheduled_faults.iter().position(due) {
            if self.scheduled_faults[n].skip > 0 {
                self.scheduled_faults[n].skip -= 1;
            } else {
                let scheduled = self.scheduled_faults.remove(n);
                let victim = Location { node: scheduled.node.unwrap_or(at.node), ..at };
                self.inject_fault(victim, scheduled.fault, step);
            }
        }
        self.running(pid).is_some()
    }

    fn inject_fault(&mut self, at: Location, fault: Fault, step: Step) {
        let site = at.site;
        self.fault_counts.record(fault, step);
        self.trace.line(self.now, || format!("{at}: FAULT {fault:?} at {step:?}"));
        match fault {
            Fault::Crash => self.crash(at),
            Fault::LinkCut => self.cut_link(at),
            Fault::LinkBlackHole => self.black_hole_link(at),
            Fault::Reset | Fault::Blackout | Fault::Refuse | Fault::Delay | Fault::Duplicate => {
                self.inject_s2s_fault(site, fault);
            }
            Fault::Stall => self.stall(at, step),
            Fault::Freeze => self.freeze(at),
            Fault::StoreOutage => self.start_store_outage(at),
            Fault::Drain => self.schedule_in(0, Event::Terminate(at)),
            Fault::MeshCut | Fault::MeshBlackHole | Fault::MeshSlow | Fault::MeshRefuse => {
                self.inject_mesh_fault(at, fault);
            }
            Fault::Abort => {
                let count = self.rng.range(1, 4);
                self.slot(at).commit_faults.extend((0..count).map(|_| CommitFault::Abort));
            }
            Fault::LostResponse => {
                for _ in 0..self.rng.range(1, 3) {
                    let commit_fault = if self.rng.percent(50) {
                        CommitFault::CommitWithoutResponse
                    } else {
                        CommitFault::AbortWithoutResponse
                    };
                    self.slot(at).commit_faults.push_back(commit_fault);
                }
            }
            Fault::ClockJump => {
                let jump = i64::try_from(self.rng.below(90_000)).unwrap_or_default();
                // In a run with a database failover, the clock never jumps backwards. A room's epoch (its fencing
                // token) is derived from the wall clock, and the first epoch after the failover must be higher than any
                // that the database lost.
                let backwards = !self.plan.loses_commits() && self.rng.percent(50);
                let jump = if backwards { -jump } else { jump };
                // In a run with a failover, all nodes' clocks jump together, so that no node derives a lower epoch than
                // another.
                let fails_over = self.plan.loses_commits();
                for at in Location::all_of(site).filter(|other| fails_over || *other == at) {
                    self.move_clock(at, jump);
                }
            }
        }
    }

    fn black_hole_link(&mut self, at: Location) {
        let duration = self.rng.range(500, 40_000) * MS;
        let link = &mut self.slot(at).link;
        link.black_hole = true;
        let connection = link.connection;
        self.schedule_in(duration, Event::Cut(at, connection));
        if self.rng.percent(35) {
            let wait = self.rng.below(duration);
            self.schedule_in(wait, Event::Crash(at));
        }
        self.record_disruption(at.site);
        self.mark_disturbed(at.site, None);
    }

    fn stall(&mut self, at: Location, step: Step) {
        let duration = self.rng.range(300, 20_000) * MS;
        match step {
            Step::Submit => self.slot(at).commit_delay.0 = duration,
            Step::Commit => self.slot(at).commit_delay.1 = duration,
            Step::Release | Step::Move => self.pause_process(at, duration),
            Step::Send => self.stall_link(at, true),
            Step::Confirm => self.stall_link(at, false),
        }
    }

    fn pause_process(&mut self, at: Location, duration: Micros) {
        let now = self.now;
        let slot = self.slot(at);
        (slot.paused_since, slot.paused_until) = (now, now + duration);
        if slot.link.up {
            self.record_disruption(at.site);
        }
        self.mark_disturbed(at.site, None);
    }

    /// Pauses a process for longer than its lease, so that another node can take over its rooms. Its next commit is
    /// usually delayed too, so that the commit tends to reach the store after that takeover.
    fn freeze(&mut self, at: Location) {
        let duration = self.rng.range(7000, 25_000) * MS;
        if self.rng.percent(75) {
            self.slot(at).commit_delay.0 = self.rng.range(duration / 2, duration);
        }
        self.pause_process(at, duration);
    }

    /// Makes the store unreachable. The outage affects either all nodes for more than three lease durations, or one
    /// node for more than one lease duration.
    fn start_store_outage(&mut self, at: Location) {
        let all = self.rng.percent(50);
        let duration = self.rng.range(if all { 18_500 } else { 7000 }, 30_000) * MS;
        let until = self.now + duration;
        for at in Location::all_of(at.site).filter(|other| all || *other == at) {
            self.slot(at).store_unreachable_until = until;
        }
        self.record_disruption(at.site);
    }

    fn inject_s2s_fault(&mut self, site: usize, fault: Fault) {
        let peers = self.plan.peers(site);
        let other = match peers[..] {
            [peer] => [peer, OUTSIDE_SERVER][usize::from(self.rng.percent(50))],
            _ => peers.get(self.rng.index(peers.len() + 1)).copied().unwrap_or(OUTSIDE_SERVER),
        };
        let directions = match self.rng.below(10) {
            0..6 => vec![(site, other), (other, site)],
            6..8 => vec![(site, other)],
            _ => vec![(other, site)],
        };
        self.mark_route_disturbed(site, other);
        let now = self.now;
        let duration = self.rng.range(500, 45_000) * MS;
        let unresponsive = self.rng.percent(40);
        let slow = self.rng.range(100, 20_000) * MS;
        for (from, to) in directions {
            match fault {
                Fault::Reset | Fault::Duplicate => {
                    // Reset the streams while the stanzas that were just written are in flight.
                    let wait = self.rng.below(2 * self.plan.latency + MS);
                    self.schedule_in(wait, Event::ResetStreams(from, to, fault == Fault::Duplicate));
                }
                Fault::Blackout => {
                    self.routes.between(from, to).blackout_until = now + duration;
                    self.schedule_in(duration, Event::ResetStreams(from, to, false));
                }
                Fault::Refuse => {
                    let route = self.routes.between(from, to);
                    if unresponsive {
                        route.unresponsive_until = now + duration;
                    } else {
                        route.refused_until = now + duration;
                    }
                    self.reset_streams(from, to, false);
                }
                _ => self.routes.between(from, to).slow = (slow, now + duration.min(20 * SEC)),
            }
        }
    }
}
