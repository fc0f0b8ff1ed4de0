//! Compares a [`Watch`] with the set, and writes the entries that open and end the alerts about sites.
//!
//! Only the set remembers those alerts, so any room can end one, whichever has opened it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::{Now, UnixMs};

use super::{Phase, Watch, Webhooks};
use crate::intake::{DOUBT_PERIOD, RESTATEMENT_PERIOD};
use crate::{Alert, Batch, Details, End, Entry, Firing, Id, Kind, Series, Set, Source, State};

/// The group of all alerts about sites. Logs hold it, so it must never change.
const GROUP: Id = Id(u64::from_be_bytes(*b"silences"));
/// A site that returns ends its own alert. Another one does so after this many sound pulses.
const SOUND_PULSES: u32 = 3;

const NO_RESPONSE: &str = "It does not respond, so its alerts page nobody. Check its cluster, database and network.";

/// The upper half is that of [`GROUP`], so that an entry shows by itself that it is about a site.
fn key(cause: &str, domain: &str) -> Id {
    Id((GROUP.0 >> 32 << 32) | (Id::of(&[cause, domain]).0 >> 32))
}

struct Fault {
    /// On the clock of the site that the alert is about, so that all watchers agree on the alert's id.
    start: UnixMs,
    name: String,
    summary: String,
}

enum Verdict {
    Faulty(Fault),
    Sound,
    /// Another site has sent a pulse and its heartbeats at this time or later. Only that site knows whether anything
    /// else is wrong with it.
    Responding(UnixMs),
    Unknown,
}

/// The surroundings of a [`Watch`].
#[derive(Clone, Copy)]
pub struct Review<'a> {
    /// The room's alerts.
    pub set: &'a Set,
    /// The domain of this site's rooms.
    pub domain: &'a str,
    /// The room's declared webhooks.
    pub webhooks: &'a Webhooks,
    /// The author of the entries.
    pub source: &'a Source,
    /// Finds the name of the site with a room domain.
    pub site_name: &'a dyn Fn(&str) -> String,
    /// The present time.
    pub now: Now,
}

impl Review<'_> {
    /// Whether `key` is that of an alert about a site, which any webhook's entry may end.
    pub fn is_about_site(key: Id) -> bool {
        key.0 >> 32 == GROUP.0 >> 32
    }

    /// Whether [`Self::ends`] has anything to examine.
    pub fn has_alerts(set: &Set) -> bool {
        set.listed_under(GROUP).next().is_some()
    }

    /// Opens the alerts that are missing, and restates those whose description is outdated.
    pub fn firings(self, watch: &Watch) -> Vec<Batch> {
        let firing = |(key, verdict)| match verdict {
            Verdict::Faulty(fault) => self.fire(key, fault),
            Verdict::Sound | Verdict::Responding(_) | Verdict::Unknown => None,
        };
        self.verdicts(watch).into_iter().filter_map(firing).collect()
    }

    /// Ends the alerts whose cause has gone. Those that this site has opened for a site that it no longer watches end
    /// without a message.
    pub fn ends(self, watch: Option<&Watch>) -> Vec<Batch> {
        let verdicts = watch.map_or_default(|watch| self.verdicts(watch));
        let own_domain = self.source.author.jid.domain().as_str();
        let end = |(key, id): (Id, Id)| {
            let alert = self.set.get(id)?;
            let Details { start, name, summary, .. } = &alert.details;
            let resolved = || Some(format!("[RESOLVED] {name}"));
            let text = match verdicts.get(&key) {
                Some(Verdict::Sound) => resolved(),
                Some(Verdict::Responding(time)) if time > start && summary == NO_RESPONSE => resolved(),
                Some(_) => return None,
                None => None,
            };
            let origins = self.set.firing_origins(id, alert).filter(|it| text.is_some() || it.domain == own_domain);
            let entries: Vec<_> =
                origins.filter_map(|it| self.set.series(it.source, it.key)).map(|it| self.end(it)).collect();
            (!entries.is_empty()).then(|| self.batch(id, text, entries))
        };
        self.firing().into_iter().filter_map(end).collect()
    }

    /// The key and the id of each alert that is open or closed.
    fn firing(self) -> BTreeSet<(Id, Id)> {
        self.set.listed_under(GROUP).filter_map(|series| Some((series.key, series.alert()?))).collect()
    }

    fn verdicts(self, watch: &Watch) -> BTreeMap<Id, Verdict> {
        let mut verdicts = BTreeMap::from([
            (key("silent", self.domain), self.judge_heartbeats(watch)),
            (key("isolated", self.domain), self.judge_isolation(watch)),
        ]);
        for (domain, site) in &watch.sites {
            let verdict = if site.last.phase == Phase::Absent {
                Verdict::Unknown
            } else if site.patience == 0 && watch.has_contact() {
                Verdict::Faulty(self.silence(domain, site.last.stamp, NO_RESPONSE.to_owned()))
            } else if site.sound_pulses >= SOUND_PULSES {
                Verdict::Responding(site.last.beats.values().copied().fold(site.last.stamp, UnixMs::min))
            } else {
                Verdict::Unknown
            };
            verdicts.insert(key("silent", domain), verdict);
        }
        verdicts
    }

    fn silence(self, domain: &str, start: UnixMs, summary: String) -> Fault {
        Fault { start, name: format!("{} is silent", (self.site_name)(domain)), summary }
    }

    fn judge_heartbeats(self, watch: &Watch) -> Verdict {
        let time = watch.time(self.now.mono);
        match watch.own.overdue(self.webhooks, time) {
            // The sender needs time to repeat what it could not post during the pause.
            Some((.., heartbeat)) if time.since(watch.resumed) < heartbeat.timeout / 2 => Verdict::Unknown,
            Some((due, webhook, heartbeat)) => {
                let summary = format!(
                    "Its webhook {webhook} no longer receives {}, so its alerts may page nobody. Check its Prometheus \
                     and Alertmanager.",
                    heartbeat.alert
                );
                Verdict::Faulty(self.silence(self.domain, due, summary))
            }
            // A rebuilt room has yet to learn whether it has had a heartbeat.
            None if watch.own.beats.is_empty() && watch.sites.is_empty() => Verdict::Unknown,
            None if watch.own.beats.values().any(|beat| *beat < watch.raised) => Verdict::Unknown,
            None => Verdict::Sound,
        }
    }

    fn judge_isolation(self, watch: &Watch) -> Verdict {
        let others = || watch.sites.iter().filter(|(_, site)| site.last.phase != Phase::Absent);
        if watch.has_contact() || others().next().is_none() {
            return Verdict::Sound;
        }
        if others().any(|(_, site)| site.patience > 0) {
            return Verdict::Unknown;
        }
        let names: Vec<_> = others().map(|(domain, _)| (self.site_name)(domain)).collect();
        Verdict::Faulty(Fault {
            start: watch.last_contact,
            name: format!("{} reaches no other site", (self.site_name)(self.domain)),
            summary: format!(
                "No response from {}. Check the network, and their clusters and databases.",
                names.join(", ")
            ),
        })
    }

    fn fire(self, key: Id, fault: Fault) -> Option<Batch> {
        for (_, id) in self.firing().into_iter().filter(|(other, _)| *other == key) {
            let Some(alert) = self.set.get(id) else { continue };
            let is_same = alert.details.summary == fault.summary;
            if self.set.state(id).is_some_and(State::is_open) {
                let is_current = is_same && self.now.wall.since(alert.arrival.at) < RESTATEMENT_PERIOD;
                let fault = Fault { start: alert.details.start, ..fault };
                return (!is_current).then(|| self.batch(id, None, vec![self.entry(key, id, fault)]));
            }
            // Somebody has closed it.
            if is_same {
                return None;
            }
        }
        let id = key.child(fault.start.0);
        if self.set.get(id).is_some_and(|alert| self.has_just_ended(alert)) {
            return None;
        }
        let text = format!("[FIRING:1] {}\n{}", fault.name, fault.summary);
        let batch = self.batch(id, Some(text), vec![self.entry(key, id, fault)]);
        Some(Batch { pages: true, scope: Some(id.into()), ..batch })
    }

    /// The end of an alert can arrive before the pulse that explains it.
    fn has_just_ended(self, alert: &Alert) -> bool {
        let mut series = alert.origins.values().filter_map(|origin| self.set.series(origin.source, origin.key));
        series.any(|series| self.now.wall.since(series.seen) < DOUBT_PERIOD)
    }

    fn entry(self, key: Id, id: Id, Fault { start, name, summary }: Fault) -> Entry {
        let details = Details {
            version: self.version(),
            kind: Kind::Alert,
            author: self.source.author.clone(),
            nick: self.source.nick.clone(),
            start,
            name,
            summary,
            named: Vec::new(),
        };
        Entry::Fired(Firing { id, key, group: Some(GROUP), message: None, pages: true, details, names: Vec::new() })
    }

    /// The smallest version that ends `series`, so that it ends nothing that its author fires later.
    fn end(self, series: &Series) -> Entry {
        let version = series.version.plus(Duration::from_millis(1));
        Entry::Ended(End { source: series.source, key: series.key, version, at: self.now.wall, pages: true })
    }

    fn version(self) -> UnixMs {
        self.set.next_version(self.source.author.source(), self.now.wall)
    }

    fn batch(self, alert: Id, text: Option<String>, entries: Vec<Entry>) -> Batch {
        // An alert can begin and end within one millisecond.
        let is_end = matches!(entries.first(), Some(Entry::Ended(_)));
        let id = self.source.author.source().child(format_args!("{alert} {} {is_end}", self.version().0)).to_string();
        Batch { source: self.source.clone(), id, text, pages: false, scope: None, entries }
    }
}
