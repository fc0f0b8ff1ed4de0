//! The faults of the environment, the processing steps at which they occur, and their scheduling.

use crate::names::{Micros, NODES};
use crate::rng::Rng;

/// A fault of the environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The process crashes, and restarts from the durable state.
    Crash,
    /// The node's link (its connection to the XMPP network) is disconnected.
    LinkCut,
    /// The node's link silently drops all traffic for a while, and is then disconnected.
    LinkBlackHole,
    /// S2S streams are reset, which loses the stanzas in flight.
    Reset,
    /// S2S streams silently drop all traffic for a while, in one or both directions.
    Blackout,
    /// S2S connections are refused, or are accepted but get no response.
    Refuse,
    /// Latency between XMPP servers increases.
    Delay,
    /// S2S streams are reset, and unacknowledged stanzas are resent (XEP-0198).
    Duplicate,
    /// The store, the process or the XMPP connection stalls. The [`Step`] that triggers the fault determines which one.
    Stall,
    /// Commits fail.
    Abort,
    /// The responses to commits are lost.
    LostResponse,
    /// The wall clock jumps.
    ClockJump,
    /// A process is paused for longer than its lease, so that another node may take over its rooms. It may have a
    /// commit in flight.
    Freeze,
    /// One node or all nodes cannot reach the store for long enough that their leases expire.
    StoreOutage,
    /// A node receives SIGTERM and shuts down gracefully.
    Drain,
    /// Mesh sessions (the connections between the nodes of a site) are disconnected.
    MeshCut,
    /// Mesh sessions silently stop delivering frames, in one or both directions.
    MeshBlackHole,
    /// Mesh latency increases.
    MeshSlow,
    /// Mesh sessions are disconnected, and new connections are refused although the node is alive.
    MeshRefuse,
}

impl Fault {
    /// All variants.
    pub const ALL: [Self; 19] = [
        Self::Crash,
        Self::LinkCut,
        Self::LinkBlackHole,
        Self::Reset,
        Self::Blackout,
        Self::Refuse,
        Self::Delay,
        Self::Duplicate,
        Self::Stall,
        Self::Abort,
        Self::LostResponse,
        Self::ClockJump,
        Self::Freeze,
        Self::StoreOutage,
        Self::Drain,
        Self::MeshCut,
        Self::MeshBlackHole,
        Self::MeshSlow,
        Self::MeshRefuse,
    ];

    /// Whether the fault applies only to a site with several nodes.
    fn needs_several_nodes(self) -> bool {
        matches!(self, Self::Drain | Self::MeshCut | Self::MeshBlackHole | Self::MeshSlow | Self::MeshRefuse)
    }
}

/// A point in a node's processing at which a fault can occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// A commit has been submitted to the store.
    Submit,
    /// The store has committed or aborted the transaction, but the node has not received the result.
    Commit,
    /// The node has received the result of a commit, but has not yet sent the stanzas that were waiting for it.
    Release,
    /// The node has written stanzas to its connection to the XMPP network.
    Send,
    /// The node is about to read the response to a ping that it sent to a remote domain. The response confirms that the
    /// stanzas sent before the ping were delivered.
    Confirm,
    /// Shards (groups of rooms) are moving to another node. This step occurs three times in a move: when the shards
    /// have no work pending, when the store has reassigned them, and when the node receives that result.
    Move,
}

impl Step {
    /// All variants.
    pub const ALL: [Self; 6] = [Self::Submit, Self::Commit, Self::Release, Self::Send, Self::Confirm, Self::Move];
}

/// Number of combinations of a fault and a step.
pub const COMBINATIONS: usize = Fault::ALL.len() * Step::ALL.len();

/// A fault that is waiting for its step to occur.
#[derive(Clone, Debug)]
pub struct ScheduledFault {
    /// The fault.
    pub fault: Fault,
    /// The step that triggers it.
    pub step: Step,
    /// The affected site.
    pub site: usize,
    /// The earliest time at which it can be triggered.
    pub not_before: Micros,
    /// The fault ignores this many occurrences of the step, and is triggered by the next one.
    pub skip: u64,
    /// The affected node, or `None` for whichever node reaches the step.
    pub node: Option<usize>,
}

/// Returns the `count` faults to inject in the run for `seed`, each with a random start time between `begin` and `end`.
///
/// The combinations of fault and step are dealt like cards. A shuffled deck contains each combination once, each seed
/// takes the next `count` cards, and a new deck follows when one is used up. Over many seeds every combination is
/// therefore equally frequent, while the faults within one seed are unrelated.
pub fn schedule_faults(
    seed: u64,
    count: usize,
    sites: usize,
    rng: &mut Rng,
    begin: Micros,
    end: Micros,
) -> Vec<ScheduledFault> {
    (0..count)
        .map(|n| {
            let card = seed.wrapping_mul(count as u64).wrapping_add(n as u64);
            let (deck, position) = (card / COMBINATIONS as u64, card % COMBINATIONS as u64);
            let mut combinations: Vec<usize> = (0..COMBINATIONS).collect();
            Rng::new(deck ^ 0x00de_ca5e).shuffle(&mut combinations);
            let combination = combinations[usize::try_from(position).unwrap_or_default()];
            let (fault, step) = (Fault::ALL[combination / Step::ALL.len()], Step::ALL[combination % Step::ALL.len()]);
            let site = rng.index(sites);
            let site = if fault.needs_several_nodes() || step == Step::Move { 0 } else { site };
            ScheduledFault {
                fault,
                step,
                site,
                not_before: rng.range(begin, end),
                // Skip fewer occurrences of `Move`. Shard moves are rare, so the fault might otherwise never be
                // triggered.
                skip: rng.below(if step == Step::Move { 2 } else { 4 }),
                node: rng.percent(25).then(|| rng.index(NODES[site])),
            }
        })
        .collect()
}

/// Occurrences of each fault at each step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultCounts([[u64; Step::ALL.len()]; Fault::ALL.len()]);

impl Default for FaultCounts {
    fn default() -> Self {
        Self([[0; Step::ALL.len()]; Fault::ALL.len()])
    }
}

impl FaultCounts {
    /// Records one occurrence.
    pub fn record(&mut self, fault: Fault, step: Step) {
        self.0[fault as usize][step as usize] += 1;
    }

    /// Returns the number of occurrences of `fault` at `step`.
    pub fn get(&self, fault: Fault, step: Step) -> u64 {
        self.0[fault as usize][step as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for fault in Fault::ALL {
            for step in Step::ALL {
                self.0[fault as usize][step as usize] += other.get(fault, step);
            }
        }
    }

    /// Returns the smallest count.
    pub fn min(&self) -> u64 {
        self.0.iter().flatten().copied().min().unwrap_or_default()
    }

    /// Formats the counts as a table with one row per fault and one column per step.
    pub fn table(&self) -> String {
        let row = |name: &str, cells: Vec<String>| {
            cells.iter().fold(format!("{name:<14}"), |line, cell| format!("{line}{cell:>9}"))
        };
        let steps = Step::ALL.iter().map(|step| format!("{step:?}").to_lowercase()).collect();
        let mut rows = vec![row("fault", steps)];
        for fault in Fault::ALL {
            let counts = Step::ALL.iter().map(|step| self.get(fault, *step).to_string()).collect();
            rows.push(row(&format!("{fault:?}").to_lowercase(), counts));
        }
        rows.join("\n")
    }
}

/// The cuts of the compact link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CutCounts {
    /// The connections that were cut.
    pub connections: u64,
    /// Those of them on which only part of a frame had arrived.
    pub inside_frame: u64,
}

impl CutCounts {
    /// Adds other counts to these.
    pub fn add(&mut self, other: Self) {
        self.connections += other.connections;
        self.inside_frame += other.inside_frame;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_combination_is_scheduled_equally_often() {
        let mut counts = FaultCounts::default();
        for seed in 0..114 {
            for scheduled in schedule_faults(seed, 10, 2, &mut Rng::new(seed), 0, 10) {
                counts.record(scheduled.fault, scheduled.step);
            }
        }
        assert_eq!(counts.min(), 10);
        assert_eq!(counts, {
            let mut sum = FaultCounts::default();
            sum.add(&counts);
            sum
        });
    }
}
