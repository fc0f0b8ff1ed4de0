//! What happens in one run. Any subset of a plan's steps is a plan too, so a failing one can be shrunk.

use warren_testkit::rng::Rng;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// The hub 0 offers its room to the ships 1 and 2.
    Star,
    /// The hub 0 has the standby 1, and the ships 2 and 3.
    Standby,
    /// Each site declares the room. Site 1 joins site 0, and the sites 2 and 3 have both as candidates.
    Candidates,
}

impl Shape {
    pub fn sites(self) -> usize {
        if self == Self::Star { 3 } else { 4 }
    }

    pub fn are_peers(self, a: usize, b: usize) -> bool {
        a != b && a.min(b) < if self == Self::Star { 1 } else { 2 }
    }
}

/// The first number is a site, unless stated otherwise.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The site's user writes the message with this number.
    Say(usize, usize),
    /// Like `Say`, with a file.
    Post(usize, usize),
    /// The site's user retracts the message if it is their own, and otherwise moderates it.
    Remove(usize, usize),
    /// A number of milliseconds passes.
    Wait(u64),
    /// The link between two sites fails, and both notice it.
    Cut(usize, usize),
    /// The link between two sites drops everything.
    Mute(usize, usize),
    Isolate(usize),
    /// All links of the site work again.
    Heal(usize),
    Restart(usize),
    /// The site restarts with a clock that is two hours behind, until its next restart.
    RestartBehind(usize),
    BackUp(usize),
    Restore(usize),
    Rebuild(usize),
    /// The hub withdraws the room from the last site for four messages. That site is then backed up. Only a first step.
    Withdraw,
    /// The administrator runs `recover` without further trust.
    Recover(usize),
    EndRecovery(usize),
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub shape: Shape,
    pub steps: Vec<Step>,
}

impl Plan {
    pub fn draw(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let shape = [Shape::Star, Shape::Standby, Shape::Candidates][rng.index(3)];
        let mut losses = rng.below(3);
        let has_wrong_clocks = rng.below(4) == 0;
        let mut steps = Vec::new();
        let mut messages = 0;
        for _ in 0..20 + rng.below(50) {
            let site = rng.index(shape.sites());
            let other = rng.index(shape.sites());
            let step = match rng.below(40) {
                0..=11 => Step::Say(site, messages),
                12 => Step::Post(site, messages),
                13 | 14 if messages > 0 => Step::Remove(site, messages - 1 - rng.index(messages.min(4))),
                15 | 16 if shape.are_peers(site, other) => Step::Cut(site, other),
                17 if shape.are_peers(site, other) => Step::Mute(site, other),
                18 | 19 => Step::Isolate(site),
                20..=22 => Step::Heal(site),
                23 => Step::Restart(site),
                24 if has_wrong_clocks => Step::RestartBehind(site),
                25 | 26 => Step::BackUp(site),
                27 | 28 if losses > 0 => Step::Restore(site),
                29 if losses > 0 => Step::Rebuild(site),
                30 => Step::Wait(400_000),
                31..=34 => Step::Wait(rng.below(90_000)),
                _ => Step::Wait(rng.below(1000)),
            };
            steps.push(step);
            messages += usize::from(matches!(step, Step::Say(..) | Step::Post(..)));
            if matches!(step, Step::Restore(_) | Step::Rebuild(_)) {
                losses -= 1;
                let procedure = [Step::Recover(site), Step::Wait(rng.below(60_000)), Step::EndRecovery(site)];
                steps.extend(&procedure[..rng.index(procedure.len() + 1)]);
            }
        }
        if shape != Shape::Candidates && rng.below(4) == 0 {
            steps.insert(0, Step::Withdraw);
        }
        Self { shape, steps }
    }

    /// Removes ever shorter runs of steps, for as long as the plan still fails (delta debugging).
    pub fn shrink(mut self, fails: impl Fn(&Self) -> bool) -> Self {
        let mut length = self.steps.len().div_ceil(2);
        while length > 0 {
            let before = self.steps.len();
            for start in (0..before).step_by(length).rev() {
                let mut shorter = self.clone();
                shorter.steps.drain(start..self.steps.len().min(start + length));
                if fails(&shorter) {
                    self = shorter;
                }
            }
            if length > 1 || self.steps.len() == before {
                length /= 2;
            }
        }
        self
    }
}

#[test]
fn shrinking_keeps_only_the_steps_that_cause_the_failure() {
    let mut plan = Plan::draw(1);
    plan.steps.insert(3, Step::Restart(7));
    plan.steps.insert(17, Step::Restart(8));
    let fails = |plan: &Plan| plan.steps.iter().filter(|step| matches!(step, Step::Restart(7..))).count() == 2;
    assert_eq!(format!("{:?}", plan.shrink(fails).steps), "[Restart(7), Restart(8)]");
}
