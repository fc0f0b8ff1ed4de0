//! What a room knows about the heartbeats of its own site and of its equal sites
//! (`docs/internals/design/0036-heartbeats.md`).
//!
//! Silence is counted in the room's own rounds, so a room that has not run blames nobody for that time.

mod review;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::{Heartbeat, Now, UnixMs, Webhook};

pub use self::review::Review;

/// The rounds without a pulse after which a site is silent. They outlast the takeover of a failed node.
const SILENT_ROUNDS: u32 = 6;
/// The same after a site has announced its stop, or after this room has paused. They still page within a minute.
const RESTART_ROUNDS: u32 = 17;
/// This many rounds before a site is silent, the room stops relying on it. The other sites are then connected again when
/// they open the alert, so it rings once.
const FAILOVER_ROUNDS: u32 = 3;
/// The rounds for which a stanza of another site shows that this one is not cut off.
const CONTACT_ROUNDS: u32 = 2;

/// A room's declared webhooks, by name.
type Webhooks = BTreeMap<Box<str>, Webhook>;

fn expected(webhooks: &Webhooks) -> impl Iterator<Item = (&str, &Heartbeat)> {
    webhooks.iter().filter_map(|(name, webhook)| Some((&**name, webhook.heartbeat.as_ref()?)))
}

/// Of two pulses with the same stamp, the one with the later phase counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// The next pulse follows in one round.
    #[default]
    Running,
    /// The room's node is shutting down.
    Stopping,
    /// The site has since responded that it has no such room with a heartbeat.
    Absent,
}

/// A room's sign of life. Its times are on that room's clock, which never goes back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pulse {
    /// When the room sent it.
    pub stamp: UnixMs,
    /// What to expect of the room.
    pub phase: Phase,
    /// When each of its webhooks last received its heartbeat.
    pub beats: BTreeMap<Box<str>, UnixMs>,
}

impl Pulse {
    fn merge_beats(&mut self, other: &Self, webhooks: &Webhooks) {
        let latest =
            |(name, _): (&str, &Heartbeat)| Some((name.into(), *self.beats.get(name).max(other.beats.get(name))?));
        self.beats = expected(webhooks).filter_map(latest).collect();
    }

    /// The heartbeat that has been overdue for longest at `time`: since when, and on which webhook.
    fn overdue<'a>(&self, webhooks: &'a Webhooks, time: UnixMs) -> Option<(UnixMs, &'a str, &'a Heartbeat)> {
        expected(webhooks)
            .filter_map(|(name, heartbeat)| Some((self.beats.get(name)?.plus(heartbeat.timeout), name, heartbeat)))
            .filter(|(due, ..)| *due <= time)
            .min_by_key(|(due, ..)| *due)
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Watched {
    last: Pulse,
    /// The rounds until the site is silent.
    #[serde(skip)]
    patience: u32,
    /// The number of pulses in a row that have shown nothing wrong.
    #[serde(skip)]
    sound_pulses: u32,
}

/// The newest pulse of each site. A stored watch needs [`Self::start`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Watch {
    own: Pulse,
    /// By room domain. A site that has never sent a pulse is not watched.
    sites: BTreeMap<Box<str>, Watched>,
    /// When another site was last heard.
    last_contact: UnixMs,
    /// The rounds since then, or `None` if that was before the last pause.
    #[serde(skip)]
    quiet_rounds: Option<u32>,
    /// The end of the last pause.
    #[serde(skip)]
    resumed: UnixMs,
    /// When the clock was last raised above an earlier stamp. The age of the heartbeats before that is unknown.
    #[serde(skip)]
    raised: UnixMs,
    /// A reading of the room's clock, and the monotonic time of that reading.
    #[serde(skip)]
    clock: (UnixMs, Duration),
}

impl Watch {
    /// The time between two rounds, in each of which a room sends its pulse.
    pub const ROUND: Duration = Duration::from_secs(3);

    /// Sets the room's clock after a load.
    #[must_use]
    pub fn start(mut self, now: Now) -> Self {
        self.own.phase = Phase::Running;
        self.clock = (now.wall, now.mono);
        self.resume(now.mono);
        if self.own.stamp >= now.wall {
            self.raise_clock_above(self.own.stamp, now.mono);
        }
        self
    }

    fn raise_clock_above(&mut self, stamp: UnixMs, now: Duration) {
        self.raised = stamp.plus(Duration::from_millis(1));
        self.clock = (self.raised, now);
        self.resume(now);
    }

    fn time(&self, now: Duration) -> UnixMs {
        self.clock.0.plus(now.saturating_sub(self.clock.1))
    }

    /// Notes that the room could not receive pulses or heartbeats until `now`.
    pub fn resume(&mut self, now: Duration) {
        self.resumed = self.time(now);
        self.quiet_rounds = None;
        for site in self.sites.values_mut() {
            site.patience = RESTART_ROUNDS;
            site.sound_pulses = 0;
        }
    }

    /// Counts a round, and forgets the sites that are no longer watched.
    pub fn begin_round(&mut self, is_watched: impl Fn(&str) -> bool) {
        self.sites.retain(|domain, _| is_watched(domain));
        self.quiet_rounds = self.quiet_rounds.map(|rounds| rounds.saturating_add(1));
        for site in self.sites.values_mut() {
            site.patience = site.patience.saturating_sub(1);
            if site.patience == 0 {
                site.sound_pulses = 0;
            }
        }
    }

    /// The sites that the room should stop relying on in this round.
    pub fn failing(&self) -> impl Iterator<Item = &str> {
        let is_failing = |site: &Watched| site.patience == FAILOVER_ROUNDS && site.last.phase != Phase::Absent;
        self.sites.iter().filter(move |(_, site)| is_failing(site)).map(|(domain, _)| &**domain)
    }

    /// Returns whether the node was running until now.
    pub fn stop(&mut self) -> bool {
        std::mem::replace(&mut self.own.phase, Phase::Stopping) == Phase::Running
    }

    /// Stamps the room's own pulse.
    pub fn pulse(&mut self, now: Duration) -> &Pulse {
        self.own.stamp = self.time(now);
        &self.own
    }

    /// The newest pulse of each other site.
    pub fn others(&self) -> impl Iterator<Item = (&str, &Pulse)> {
        self.sites.iter().map(|(domain, site)| (&**domain, &site.last))
    }

    /// Notes the heartbeat of one of this site's webhooks.
    pub fn beat(&mut self, webhook: &str, now: Duration) {
        self.own.beats.insert(webhook.into(), self.time(now));
    }

    /// This site's webhooks whose heartbeat is overdue, or has never arrived.
    pub fn missing<'a>(&'a self, webhooks: &'a Webhooks, now: Duration) -> impl Iterator<Item = &'a str> {
        let time = self.time(now);
        expected(webhooks)
            .filter(move |(name, heartbeat)| {
                self.own.beats.get(*name).is_none_or(|at| at.plus(heartbeat.timeout) <= time)
            })
            .map(|(name, _)| name)
    }

    fn has_contact(&self) -> bool {
        self.quiet_rounds.is_some_and(|rounds| rounds <= CONTACT_ROUNDS)
    }

    /// Notes any stanza from the room of an equal site.
    pub fn note_contact(&mut self, now: Duration) {
        // The others may only have seemed silent because this site was cut off.
        if !self.has_contact() {
            for site in self.sites.values_mut() {
                site.patience = site.patience.max(SILENT_ROUNDS);
            }
        }
        self.quiet_rounds = Some(0);
        self.last_contact = self.time(now);
    }

    /// Takes a pulse of another site, whichever room has relayed it.
    pub fn hear(&mut self, domain: &str, pulse: &Pulse, webhooks: &Webhooks) {
        let site = self.sites.entry(domain.into()).or_default();
        site.last.merge_beats(pulse, webhooks);
        if (pulse.stamp, pulse.phase) > (site.last.stamp, site.last.phase) {
            site.last.stamp = pulse.stamp;
            site.last.phase = pulse.phase;
            site.patience = if pulse.phase == Phase::Running { SILENT_ROUNDS } else { RESTART_ROUNDS };
            let is_sound = pulse.phase == Phase::Running && site.last.overdue(webhooks, pulse.stamp).is_none();
            site.sound_pulses = if is_sound { site.sound_pulses.saturating_add(1) } else { 0 };
        }
    }

    /// Takes this room's pulse as another site knows it. A rebuilt room learns from it that it has had a heartbeat, and
    /// which stamp it must exceed.
    pub fn hear_echo(&mut self, pulse: &Pulse, webhooks: &Webhooks, now: Duration) {
        self.own.merge_beats(pulse, webhooks);
        if pulse.stamp > self.time(now) {
            self.raise_clock_above(pulse.stamp, now);
        }
    }

    /// Notes that a site has refused a pulse, because it has no such room with a heartbeat.
    pub fn note_absence(&mut self, domain: &str) {
        if let Some(site) = self.sites.get_mut(domain) {
            site.last.phase = Phase::Absent;
        }
    }
}
