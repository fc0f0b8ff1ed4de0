//! Runs scenarios on a harness and reports the results.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use jid::{BareJid, Jid};
use minidom::Element;

use super::harness::{Harness, Level, ObservationPoint, Until};
use super::matcher::{Bindings, MatchContext, compare, is_housekeeping};
use super::notices::Notices;
use super::print::pretty;
use super::script::{Scenario, StepKind};

const MUC: &str = "http://jabber.org/protocol/muc";

/// A scenario's failure.
#[derive(Debug)]
pub struct Failure {
    /// The scenario's file.
    pub file: PathBuf,
    /// The line number of the failed step.
    pub line: usize,
    /// The scenario's title.
    pub title: String,
    /// The description of the failure, with the expected and received stanzas.
    pub message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}\n{}", self.file.display(), self.line, self.title, self.message)
    }
}

impl std::error::Error for Failure {}

/// The results of running a set of scenarios in one test environment ([`Level`]).
#[derive(Debug)]
pub struct Report {
    /// The test environment in which the scenarios ran.
    pub level: Level,
    /// The number of scenarios that ran, by XEP.
    pub ran: BTreeMap<u16, usize>,
    /// The number of scenarios that are not declared for this level, or that the environment variable `STORY` excluded.
    pub skipped: usize,
    /// The scenarios that failed.
    pub failures: Vec<Failure>,
    /// The first failure of each scenario that was run a second time.
    pub retried: Vec<Failure>,
}

impl Report {
    fn new(level: Level) -> Self {
        Self { level, ran: BTreeMap::new(), skipped: 0, failures: Vec::new(), retried: Vec::new() }
    }

    fn add(&mut self, part: Self) {
        for (xep, count) in part.ran {
            *self.ran.entry(xep).or_default() += count;
        }
        self.skipped += part.skipped;
        self.failures.extend(part.failures);
        self.retried.extend(part.retried);
    }

    /// The total number of scenarios that ran.
    pub fn count(&self) -> usize {
        self.ran.values().sum()
    }

    /// Panics if a scenario failed, or if any of `scenarios` that is declared for this level did not run.
    ///
    /// A run that the environment variable `STORY` restricts to some scenarios therefore always fails, so that it
    /// cannot be mistaken for a full run. `NEXTEST_FLAKY_RESULT=fail`, which makes nextest fail a retried test, also
    /// fails a retried scenario.
    #[track_caller]
    pub fn check(&self, scenarios: &[Scenario]) {
        assert!(self.failures.is_empty(), "{self}");
        let fails_on_retry = std::env::var_os("NEXTEST_FLAKY_RESULT").is_some_and(|result| result == "fail");
        assert!(!fails_on_retry || self.retried.is_empty(), "a scenario passed only on its retry:\n{self}");
        let declared = scenarios.iter().filter(|scenario| scenario.levels.contains(&self.level)).count();
        assert!(declared > 0, "no scenario is declared for level {}", self.level);
        let ran = self.count();
        assert!(ran == declared, "{ran} scenarios passed, but {declared} are declared for level {}", self.level);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for failure in &self.retried {
            writeln!(f, "RETRIED {failure}\n")?;
        }
        for failure in &self.failures {
            writeln!(f, "{failure}\n")?;
        }
        write!(f, "level {}: {} scenarios, {} failed (", self.level, self.count(), self.failures.len())?;
        for (i, (xep, count)) in self.ran.iter().enumerate() {
            write!(f, "{}XEP-{xep:04}: {count}", if i > 0 { ", " } else { "" })?;
        }
        write!(f, "); {} skipped", self.skipped)
    }
}

/// Runs all scenarios that list the test environment `level`, each on a new harness.
///
/// For local development, the environment variable `STORY` selects the scenarios whose path contains its value.
/// [`Report::check`] then fails because the others did not run.
pub fn run_all<S: Harness>(
    scenarios: &[Scenario],
    level: Level,
    mut new_harness: impl FnMut(&Scenario) -> anyhow::Result<S>,
) -> Report {
    let mut report = Report::new(level);
    let filter = std::env::var("STORY").unwrap_or_default();
    for scenario in scenarios {
        if !scenario.levels.contains(&level) || !scenario.file.to_string_lossy().contains(&filter) {
            report.skipped += 1;
            continue;
        }
        *report.ran.entry(scenario.xep).or_default() += 1;
        let mut attempt = || match new_harness(scenario) {
            Ok(mut harness) => run(scenario, &mut harness, level),
            Err(e) => Err(failure(scenario, 1, format!("harness setup failed: {e:#}"))),
        };
        let Err(first) = attempt() else { continue };
        if level == Level::Core {
            report.failures.push(first);
        } else {
            // Retry once. With real processes, the end of a step is detected only by a pause in the output, so a brief
            // stall of the machine can fail a correct scenario.
            report.retried.push(first);
            report.failures.extend(attempt().err());
        }
    }
    report
}

/// Like [`run_all`], but runs `concurrency` scenarios at a time. This suits harnesses that mostly wait.
pub fn run_all_concurrently<S: Harness>(
    scenarios: &[Scenario],
    level: Level,
    concurrency: usize,
    new_harness: impl Fn(&Scenario) -> anyhow::Result<S> + Sync,
) -> Report {
    let next = AtomicUsize::new(0);
    let worker = || {
        let mut report = Report::new(level);
        while let Some(scenario) = scenarios.get(next.fetch_add(1, Ordering::Relaxed)) {
            report.add(run_all(std::slice::from_ref(scenario), level, &new_harness));
        }
        report
    };
    let mut report = Report::new(level);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..concurrency.max(1)).map(|_| scope.spawn(worker)).collect();
        for thread in threads {
            match thread.join() {
                Ok(part) => report.add(part),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
    });
    report.failures.sort_by(|a, b| a.file.cmp(&b.file));
    report
}

fn failure(scenario: &Scenario, line: usize, message: String) -> Failure {
    Failure { file: scenario.file.clone(), line, title: scenario.title.clone(), message }
}

/// Runs one scenario.
pub fn run(scenario: &Scenario, harness: &mut impl Harness, level: Level) -> Result<(), Failure> {
    let mut runner = Runner {
        scenario,
        harness,
        level,
        bindings: Bindings::default(),
        pending: BTreeMap::new(),
        nicks: BTreeMap::new(),
        notices: Notices::of(scenario),
        expecting: false,
    };
    let mut line = scenario.steps.first().map_or(1, |step| step.line);
    for step in &scenario.steps {
        line = step.line;
        runner.step(&step.kind).map_err(|message| failure(scenario, line, message))?;
    }
    runner.check_no_pending("at the end of the scenario").map_err(|message| failure(scenario, line, message))
}

struct Runner<'a, S> {
    scenario: &'a Scenario,
    harness: &'a mut S,
    level: Level,
    bindings: Bindings,
    pending: BTreeMap<ObservationPoint, VecDeque<Element>>,
    nicks: BTreeMap<(String, BareJid), String>,
    notices: Notices,
    /// Whether the scenario has stated an expectation since its last action, such as sending a stanza. If so, the next
    /// action fails unless the scenario's expectations have matched every observed stanza.
    expecting: bool,
}

impl<S: Harness> Runner<'_, S> {
    fn step(&mut self, step: &StepKind) -> Result<(), String> {
        match step {
            StepKind::Expect { point, stanzas } => {
                self.expecting = true;
                if matches!(point, ObservationPoint::Wire { .. }) && !self.harness.observes_wires() {
                    return Ok(());
                }
                for stanza in stanzas {
                    self.expect(point, stanza)?;
                }
                return Ok(());
            }
            StepKind::ExpectNothing { points } => {
                self.expecting = true;
                self.collect(Until::Quiet)?;
                for point in points {
                    self.drop_housekeeping(point);
                    if let Some(first) = self.pending.get(point).and_then(VecDeque::front) {
                        return Err(format!("{point} nothing, but observed:\n{}", pretty(first)));
                    }
                }
                return Ok(());
            }
            StepKind::ExpectNotice { user, text } => {
                self.swallow()?;
                return self.notices.expect(user, text.as_deref());
            }
            StepKind::Swallow => return self.swallow(),
            StepKind::Join { .. } | StepKind::Leave { .. } => {
                self.check_no_pending("before this line, which would discard them")?;
            }
            _ if self.expecting => self.check_no_pending("before this line")?,
            _ => {}
        }
        match step {
            StepKind::Join { user, room, nick, password } => self.join(user, room, nick, password.as_deref()),
            StepKind::Leave { user, room } => {
                let nick = self.nicks.remove(&(user.clone(), room.clone()));
                let nick = nick.ok_or_else(|| format!("{user} is not in {room}"))?;
                let mut presence = Element::bare("presence", "jabber:client");
                set_attribute(&mut presence, "to", &format!("{room}/{nick}"));
                set_attribute(&mut presence, "type", "unavailable");
                self.harness.send(user, &presence).map_err(|e| format!("{e:#}"))?;
                self.await_response(user, &|stanza| {
                    stanza.name() == "presence"
                        && stanza.attr("type") == Some("unavailable")
                        && sender(stanza).is_some_and(|from| from.to_bare() == *room)
                })?;
                self.swallow()
            }
            StepKind::Send { actor, stanzas } => {
                for stanza in stanzas {
                    let stanza = self.bindings.fill(stanza);
                    self.record_nick(actor, &stanza);
                    self.harness.send(actor, &stanza).map_err(|e| format!("{e:#}"))?;
                }
                Ok(())
            }
            StepKind::Advance(by) => self.harness.advance(*by).map_err(|e| format!("{e:#}")),
            StepKind::Fault(fault) => self.harness.fault(fault).map_err(|e| format!("{e:#}")),
            StepKind::Expect { .. }
            | StepKind::ExpectNothing { .. }
            | StepKind::ExpectNotice { .. }
            | StepKind::Swallow => Ok(()),
        }?;
        self.expecting = matches!(step, StepKind::Join { .. } | StepKind::Leave { .. });
        Ok(())
    }

    fn join(&mut self, user: &str, room: &BareJid, nick: &str, password: Option<&str>) -> Result<(), String> {
        let mut x = Element::bare("x", MUC);
        if let Some(password) = password {
            let mut element = Element::bare("password", MUC);
            element.append_text(password);
            x.append_child(element);
        }
        let mut presence = Element::bare("presence", "jabber:client");
        set_attribute(&mut presence, "to", &format!("{room}/{nick}"));
        presence.append_child(x);
        self.harness.send(user, &presence).map_err(|e| format!("{e:#}"))?;
        self.nicks.insert((user.to_owned(), room.clone()), nick.to_owned());
        let response = self.await_response(user, &|stanza| {
            let from_room = sender(stanza).is_some_and(|from| from.to_bare() == *room);
            let refused = stanza.name() == "presence" && stanza.attr("type") == Some("error");
            from_room && (refused || (stanza.name() == "message" && stanza.has_child("subject", "jabber:client")))
        })?;
        if response.name() == "presence" {
            return Err(format!("{user}'s join was refused:\n{}", pretty(&response)));
        }
        self.swallow()
    }

    /// Waits until `user` receives a stanza that satisfies `wanted`, and discards the stanzas before it.
    fn await_response(&mut self, user: &str, wanted: &dyn Fn(&Element) -> bool) -> Result<Element, String> {
        let point = ObservationPoint::User(user.to_owned());
        loop {
            if self.queue(&point).is_empty() {
                self.collect(Until::At(&point))?;
            }
            match self.queue(&point).pop_front() {
                None => return Err(format!("{user} received no response")),
                Some(stanza) if wanted(&stanza) => return Ok(stanza),
                Some(_) => {}
            }
        }
    }

    /// Records the nickname if a `sends` step contains a join presence, because a later `leaves` step needs it.
    fn record_nick(&mut self, actor: &str, stanza: &Element) {
        if stanza.name() == "presence"
            && stanza.attr("type").is_none()
            && let Some(Ok(to)) = stanza.attr("to").map(Jid::new)
            && let Some(nick) = to.resource()
        {
            self.nicks.insert((actor.to_owned(), to.to_bare()), nick.to_string());
        }
    }

    fn expect(&mut self, point: &ObservationPoint, expected: &Element) -> Result<(), String> {
        let user = self.user_jid(point);
        let context = MatchContext { level: self.level, user: user.as_ref() };
        loop {
            if self.queue(point).is_empty() {
                self.collect(Until::At(point))?;
            }
            let Some(actual) = self.queue(point).pop_front() else {
                return Err(format!(
                    "{point}\n{}\nbut nothing was observed.{}",
                    pretty(&self.bindings.substitute_bound(expected)),
                    self.describe_other_queues(point)
                ));
            };
            let differences = match compare(expected, &actual, &mut self.bindings, context) {
                Ok(()) => return Ok(()),
                Err(differences) => differences,
            };
            if is_housekeeping(&actual) {
                continue;
            }
            let mut message = format!(
                "{point}\n{}\nbut observed\n{}\n",
                pretty(&self.bindings.substitute_bound(expected)),
                pretty(&actual)
            );
            for difference in differences {
                _ = writeln!(message, "  - {difference}");
            }
            let bindings = self.bindings.clone();
            let later = self
                .queue(point)
                .iter()
                .position(|later| compare(expected, later, &mut bindings.clone(), context).is_ok());
            if let Some(later) = later {
                _ = writeln!(
                    message,
                    "The expected stanza follows {} later: the order is wrong, or the scenario omits a stanza.",
                    later + 1
                );
            }
            return Err(message);
        }
    }

    /// Fails if an observed stanza has not been matched by an expectation.
    fn check_no_pending(&mut self, when: &str) -> Result<(), String> {
        self.collect(Until::Quiet)?;
        let points: Vec<ObservationPoint> = self.pending.keys().cloned().collect();
        let mut listing = self.notices.unmatched();
        for point in points {
            self.drop_housekeeping(&point);
            for stanza in self.queue(&point).iter() {
                _ = write!(listing, "\n{point}\n{}", pretty(stanza));
            }
        }
        self.expecting = false;
        if listing.is_empty() { Ok(()) } else { Err(format!("unexpected stanzas {when}:{listing}")) }
    }

    fn swallow(&mut self) -> Result<(), String> {
        self.collect(Until::Quiet)?;
        self.pending.clear();
        self.expecting = true;
        Ok(())
    }

    fn drop_housekeeping(&mut self, point: &ObservationPoint) {
        self.queue(point).retain(|stanza| !is_housekeeping(stanza));
    }

    fn collect(&mut self, until: Until<'_>) -> Result<(), String> {
        for observation in self.harness.collect(until).map_err(|e| format!("{e:#}"))? {
            if let ObservationPoint::Wire { from, to } = &observation.point
                && self.scenario.topology.unwatched.contains(&(from.clone(), to.clone()))
            {
                continue;
            }
            self.notices.record(&observation);
            self.queue(&observation.point).push_back(observation.stanza);
        }
        Ok(())
    }

    fn queue(&mut self, point: &ObservationPoint) -> &mut VecDeque<Element> {
        self.pending.entry(point.clone()).or_default()
    }

    fn user_jid(&self, point: &ObservationPoint) -> Option<Jid> {
        let ObservationPoint::User(name) = point else { return None };
        self.scenario.topology.user(name).cloned()
    }

    fn describe_other_queues(&self, point: &ObservationPoint) -> String {
        let mut out = String::new();
        for (other, queue) in self.pending.iter().filter(|(other, queue)| *other != point && !queue.is_empty()) {
            let first = queue.front().map_or_default(pretty);
            _ = write!(out, "\nMeanwhile, {other}\n{first}");
        }
        out
    }
}

fn sender(stanza: &Element) -> Option<Jid> {
    stanza.attr("from").and_then(|from| Jid::new(from).ok())
}

fn set_attribute(element: &mut Element, name: &str, value: &str) {
    if let Ok(name) = rxml::NcName::try_from(name) {
        element.set_attr(rxml::Namespace::NONE, name, value);
    }
}
