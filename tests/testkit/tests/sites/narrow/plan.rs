//! What happens in one run. Any subset of a plan's steps is a plan too, so a failing one can be shrunk.

use warren_testkit::rng::Rng;

/// The number of the first message that a [`Step::Interrupt`] writes.
pub const FIRST_SECRET: usize = 3000;
/// The keys below this one name one alert each. This one names so many that they need several log entries.
pub const STORM: usize = 9;
const SKEW_SECONDS: [u64; 4] = [1, 3, 90, 7200];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// The hub 0 offers its room to the ships 1 and 2.
    Star,
    /// The hub 0 has the standby 1, and the ships 2 and 3.
    Standby,
    /// Each site declares the room. Site 1 joins site 0, and the sites 2 and 3 have both as candidates.
    Candidates,
    /// This many equal sites each declare the room.
    Equal(usize),
}

impl Shape {
    pub fn sites(self) -> usize {
        match self {
            Self::Star => 3,
            Self::Standby | Self::Candidates => 4,
            Self::Equal(sites) => sites,
        }
    }

    pub fn is_equal(self) -> bool {
        matches!(self, Self::Equal(_))
    }

    /// A standby admits only its administrators, and pages nobody.
    pub fn has_people(self, site: usize) -> bool {
        self != Self::Standby || site != 1
    }

    pub fn are_peers(self, a: usize, b: usize) -> bool {
        a != b && (self.is_equal() || a.min(b) < if self == Self::Star { 1 } else { 2 })
    }
}

/// Why site 0 stops sharing the room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The last site's FederationPeer no longer lists the room.
    PeerList,
    /// The last site's members are removed.
    LastMember,
    /// The last site's FederationPeer is suspended.
    Suspension,
    /// The room gets a password, which ends all its offers.
    Password,
    /// The room's FederatedRoom is deleted, and the room is retained.
    DeletedResource,
}

/// What a monitoring system reports about an alert, in a notification that lists the alert's whole group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The alert begins. If it was firing, its end is never reported.
    Fire,
    /// The alert fires with the start that it has on another site.
    Share,
    Repeat,
    Resolve,
    /// The notification omits the alert.
    Unlist,
}

/// What a person on call does about a row of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    Acknowledge,
    AcknowledgeAll,
    /// Acknowledges by a reaction to the row's message.
    React,
    /// Takes the last acknowledgement back, by the same means.
    Withdraw,
    Close,
    CloseAll,
}

/// Whom a hand-over puts on call.
#[derive(Clone, Copy, Debug)]
pub enum Successor {
    Author,
    Nobody,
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
    /// From now on, every third message is urgent, and each site has an absent member whom it pages.
    EnablePages,
    /// The site's clock is set this many seconds ahead.
    Skew(usize, u64),
    /// The site's retention keeps this many messages from now on.
    Retain(usize, u32),
    /// The trimmer makes a pass on every site.
    Trim,
    /// Like `Withdraw`, at any time and for any cause. Its four messages start with this number.
    Interrupt(Cause, usize),
    /// Site 0 destroys its room, and declares it again.
    Destroy,
    /// The same on this equal site.
    DestroyOn(usize),
    /// The equal site's FederatedRoom is deleted, and the room is retained. After a `Rebuild`, it has not arrived yet.
    Undeclare(usize),
    Declare(usize),
    /// The equal site removes the last site from its list, or adds it again.
    EditList(usize),
    /// Like `EnablePages`, and each declared room gets a webhook. All sites are then backed up. Only a first step.
    EnableAlerts,
    /// The site's webhook gets a notification about the alert with this key.
    Notify(usize, Change, usize),
    /// The site's person on call responds to the row with this number, modulo the length of the list.
    Respond(usize, Response, usize),
    /// A person of the site changes who is on call.
    HandOver(usize, Successor),
    /// The site's push service fails.
    StopPush(usize),
    StartPush(usize),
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
        Self::draw_chat(shape, &mut rng)
    }

    fn draw_chat(shape: Shape, rng: &mut Rng) -> Self {
        if rng.below(3) == 0 {
            return Self::draw_deliberate(shape, rng);
        }
        let plan = Self::draw_losses(shape, rng);
        if rng.below(3) == 0 { plan.with_retention(rng) } else { plan }
    }

    fn with_retention(self, rng: &mut Rng) -> Self {
        let shape = self.shape;
        let mut steps = Vec::new();
        for step in self.steps {
            steps.push(step);
            // `Withdraw` must stay the first step.
            if steps.len() == 1 {
                let limits = (0..shape.sites()).map(|site| (rng.below(2) == 0).then(|| draw_retention(site, rng)));
                steps.extend(limits.flatten());
            }
            steps.extend((rng.below(10) == 0).then_some(Step::Trim));
        }
        Self { shape, steps }
    }

    /// A plan of the usual kinds for equal sites, in which rollouts replace the administrator's commands.
    pub fn draw_equal(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let shape = Shape::Equal(3 + usize::from(rng.below(4) == 0));
        Self::draw_chat(shape, &mut rng).with_rollouts(&mut rng)
    }

    /// A plan with losses, for any shape, in which alerts replace most of the chat.
    pub fn draw_alerts(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let plan = Self::draw_losses_on_any_shape(&mut rng);
        let shape = plan.shape;
        let mut steps = vec![Step::EnableAlerts];
        for step in plan.steps {
            match step {
                Step::Withdraw => {}
                Step::Say(..) if rng.below(3) > 0 => draw_alert_steps(shape, &mut rng, &mut steps),
                _ => steps.push(step),
            }
            if rng.below(3) == 0 {
                draw_alert_steps(shape, &mut rng, &mut steps);
            }
        }
        Self { shape, steps }
    }

    /// A plan with losses, for any shape, in which hand-overs replace some of the chat.
    pub fn draw_hand_overs(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut plan = Self::draw_losses_on_any_shape(&mut rng);
        for step in &mut plan.steps {
            if let Step::Say(site, _) = *step
                && plan.shape.has_people(site)
                && rng.below(3) == 0
            {
                *step = Step::HandOver(site, if rng.below(5) == 0 { Successor::Nobody } else { Successor::Author });
            }
        }
        plan
    }

    fn draw_losses_on_any_shape(rng: &mut Rng) -> Self {
        let shapes =
            [Shape::Star, Shape::Standby, Shape::Candidates, Shape::Equal(3), Shape::Equal(3), Shape::Equal(4)];
        let shape = shapes[rng.index(shapes.len())];
        let plan = Self::draw_losses(shape, rng);
        if shape.is_equal() { plan.with_rollouts(rng) } else { plan }
    }

    fn with_rollouts(self, rng: &mut Rng) -> Self {
        let shape = self.shape;
        let mut steps = Vec::new();
        for step in self.steps {
            let site = rng.index(shape.sites());
            match step {
                Step::Withdraw | Step::Recover(_) | Step::EndRecovery(_) | Step::Interrupt(..) => {}
                Step::Rebuild(site) if rng.below(3) == 0 => steps.extend([Step::Undeclare(site), step]),
                Step::Destroy => {
                    for next in 0..shape.sites() {
                        steps.extend([Step::DestroyOn((site + next) % shape.sites()), Step::Wait(rng.below(200_000))]);
                    }
                }
                _ => steps.push(step),
            }
            match rng.below(200) {
                0 => steps.push(Step::Undeclare(site)),
                1..=8 => steps.push(Step::Declare(site)),
                9 => steps.push(Step::EditList(site)),
                _ => {}
            }
        }
        Self { shape, steps }
    }

    fn draw_losses(shape: Shape, rng: &mut Rng) -> Self {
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

    /// A plan in which sites delete and withhold messages on purpose, but lose none. Every alarm is then a false one.
    fn draw_deliberate(shape: Shape, rng: &mut Rng) -> Self {
        let mut steps = vec![Step::EnablePages];
        for site in 0..shape.sites() {
            steps.extend((rng.below(2) == 0).then(|| draw_retention(site, rng)));
            steps.extend((rng.below(6) == 0).then(|| Step::Skew(site, SKEW_SECONDS[rng.index(4)])));
        }
        let causes = [Cause::DeletedResource, Cause::PeerList, Cause::LastMember, Cause::Suspension, Cause::Password];
        // A site with two candidates would rightly get the messages through the other one.
        let causes = if shape == Shape::Candidates { &causes[..1] } else { &causes };
        let mut messages = 0;
        let mut secrets = FIRST_SECRET;
        for _ in 0..30 + rng.below(50) {
            let site = rng.index(shape.sites());
            let other = rng.index(shape.sites());
            let step = match rng.below(60) {
                0..=23 => Step::Say(site, messages),
                24 => Step::Post(site, messages),
                25 if messages > 0 => Step::Remove(site, messages - 1 - rng.index(messages.min(4))),
                26 | 27 if shape.are_peers(site, other) => Step::Cut(site, other),
                28 | 29 => Step::Isolate(site),
                30..=34 => Step::Heal(site),
                35 => Step::Restart(site),
                36..=40 => Step::Trim,
                41 => draw_retention(site, rng),
                42 => Step::Interrupt(causes[rng.index(causes.len())], secrets),
                43 if rng.below(2) == 0 => Step::Destroy,
                44 | 45 => Step::Wait(400_000),
                46..=50 => Step::Wait(rng.below(90_000)),
                _ => Step::Wait(rng.below(1000)),
            };
            steps.push(step);
            messages += usize::from(matches!(step, Step::Say(..) | Step::Post(..)));
            secrets += if matches!(step, Step::Interrupt(..)) { 4 } else { 0 };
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

fn draw_retention(site: usize, rng: &mut Rng) -> Step {
    Step::Retain(site, [3, 5, 10, 1000][rng.index(4)])
}

fn draw_alert_steps(shape: Shape, rng: &mut Rng, steps: &mut Vec<Step>) {
    // Only a declared room has a webhook.
    let senders = if matches!(shape, Shape::Star | Shape::Standby) { 1 } else { shape.sites() };
    let site = rng.index(shape.sites());
    let sender = rng.index(senders);
    let row = rng.index(100);
    let fired: Vec<_> = steps
        .iter()
        .filter_map(|step| match *step {
            Step::Notify(site, Change::Fire | Change::Share, key) => Some((site, key)),
            _ => None,
        })
        .collect();
    let (origin, key) = fired.iter().rev().nth(rng.index(4)).copied().unwrap_or((sender, 1));
    let responder = steps.iter().rev().find_map(|step| match *step {
        Step::Respond(site, ..) => Some(site),
        _ => None,
    });
    match rng.below(60) {
        38..=54 if !shape.has_people(site) => {}
        0..=13 => steps.push(Step::Notify(sender, Change::Fire, rng.index(STORM))),
        14 => steps.push(Step::Notify(sender, Change::Fire, STORM)),
        15 | 16 => {
            // More changes than a webhook may log at once.
            let changes = [Change::Fire, Change::Fire, Change::Resolve, Change::Unlist];
            steps.extend((0..14).map(|_| Step::Notify(sender, changes[rng.index(changes.len())], rng.index(STORM))));
        }
        17 | 18 => steps.push(Step::Notify(origin, Change::Fire, key)),
        19..=23 => steps.push(Step::Notify(sender, Change::Share, key)),
        24..=27 => steps.push(Step::Notify(origin, Change::Repeat, key)),
        28..=34 => steps.push(Step::Notify(origin, Change::Resolve, key)),
        35..=37 => steps.push(Step::Notify(origin, Change::Unlist, key)),
        38..=41 => steps.push(Step::Respond(site, Response::Acknowledge, row)),
        42..=45 => steps.push(Step::Respond(site, Response::React, row)),
        46 | 47 => steps.push(Step::Respond(site, Response::AcknowledgeAll, row)),
        48..=51 => steps.push(Step::Respond(responder.unwrap_or(site), Response::Withdraw, row)),
        52 | 53 => steps.push(Step::Respond(site, Response::Close, row)),
        54 => steps.push(Step::Respond(site, Response::CloseAll, row)),
        55 | 56 => steps.push(Step::StopPush(site)),
        _ => steps.push(Step::StartPush(site)),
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
