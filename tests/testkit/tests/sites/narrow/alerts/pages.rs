//! Compares each site's pages with its log, after every event of the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::notification::PushRequest;
use warren_model::{LogRow, Seq};
use warren_store::Reader;

use super::model::{self, Alert, Posted, State, Statement, is_critical, label};
use crate::federation::world::domain;
use crate::narrow::deliberate::accounts_of;
use crate::narrow::fleet::Fleet;
use crate::narrow::oracle::{Failure, fail};

/// A page may wait this long, for a catch-up or for its next attempt.
pub const PAGE_DEADLINE: Duration = Duration::from_mins(1);
/// A peer can send an alert with the notice that it has ended. The room then waits this long for that end.
const END_TIMEOUT: Duration = Duration::from_mins(10);
/// A room applies a post at once, but may take this long to log it.
const LOG_DELAY: Duration = Duration::from_secs(11);

/// What the oracle knows of one site.
#[derive(Clone, Default)]
pub struct Watch {
    rows: Vec<LogRow>,
    /// What each of the rows says.
    statements: Vec<Vec<Statement>>,
    /// The model's open alerts, by their ids.
    pub open: BTreeMap<String, Alert>,
    paging: BTreeMap<String, Paging>,
    /// The times of the recent pages, each with the label of its only alert.
    pages: Vec<(Duration, Option<String>)>,
    seen_commits: u64,
    seen_pushes: usize,
    logged_at: Duration,
    /// Since this time, nothing has kept the site from paging.
    able_since: Duration,
}

#[derive(Clone)]
struct Paging {
    label: String,
    since: Duration,
    last_page: Option<Duration>,
    /// The end of the wait for an end that another site has.
    held_until: Duration,
}

impl Paging {
    /// A reminder comes after a minute, and then before the alert is five times as old as at its last page.
    fn due(&self) -> Duration {
        let reminder = |at: Duration| at + Duration::from_mins(1) + 4 * at.saturating_sub(self.since);
        self.last_page.map_or(self.since, reminder).max(self.held_until)
    }
}

impl Watch {
    pub fn rewind(&mut self, earlier: Self) {
        *self = Self { seen_pushes: self.seen_pushes, ..earlier };
    }

    pub fn on_restart(&mut self, now: Duration) {
        self.able_since = now;
        self.on_post(now);
    }

    pub fn on_post(&mut self, now: Duration) {
        self.logged_at = now + LOG_DELAY;
    }

    /// Whether the log must have all of the site's own posts.
    pub fn is_logged(&self, now: Duration) -> bool {
        self.logged_at <= now
    }

    /// The number of the last post that the log has from the webhook of `origin` about `key`.
    pub fn last_post_about(&self, origin: usize, key: usize) -> Option<usize> {
        self.statements.iter().flatten().filter_map(|it| it.post_about(origin, key)).max()
    }

    /// The critical alerts that the site has been told of, but may not have logged.
    fn unlogged(&self, site: usize, posts: &[Posted]) -> Vec<String> {
        let posts = posts.iter().enumerate().filter(|(_, post)| post.site == site);
        let alerts =
            posts.flat_map(|(number, post)| post.firing.iter().map(move |(key, start)| (number, *key, *start)));
        alerts
            .filter(|(number, key, _)| is_critical(*key) && self.last_post_about(site, *key) < Some(*number))
            .map(|(_, key, start)| label(key, start))
            .collect()
    }

    /// Takes the present log. Returns the number of rows that it had before, and the messages that are newly removed.
    fn read(&mut self, rows: Vec<LogRow>, posts: &[Posted]) -> (usize, Vec<String>) {
        let known = self.rows.len().min(rows.len());
        let unchanged = self.rows.iter().zip(&rows).take_while(|(old, new)| old == new).count();
        let old = self.statements.split_off(unchanged);
        self.statements.extend(rows[unchanged..].iter().map(|row| model::read(row, posts)));
        self.rows = rows;
        let new = &self.statements[unchanged..];
        if old.iter().flatten().ne(new.iter().flatten()) {
            self.open = model::fold(&self.statements);
        }
        let new = new.iter().flatten().filter(|it| !old.iter().flatten().any(|other| other == *it));
        (known, new.filter_map(Statement::removed_label).collect())
    }

    /// Takes the log and the pages of one instant, within which their order is unknown.
    fn update(
        &mut self,
        site: usize,
        now: Duration,
        (rows, pages): (Vec<LogRow>, &[PushRequest]),
        posts: &[Posted],
        silenced: &mut BTreeSet<String>,
    ) -> Result<(), Failure> {
        let paging = |open: &BTreeMap<String, Alert>| -> BTreeMap<_, _> {
            let paging = open.iter().filter(|(_, alert)| alert.state == State::Paging);
            paging.map(|(id, alert)| (id.clone(), alert.label.clone())).collect()
        };
        let mut allowed = paging(&self.open);
        let unlogged = if pages.is_empty() || self.is_logged(now) { Vec::new() } else { self.unlogged(site, posts) };
        let (known, removed) = self.read(rows, posts);
        if !pages.is_empty() {
            let ends = (known..self.rows.len()).filter(|row| !self.statements[*row].is_empty());
            allowed.extend(ends.flat_map(|end| paging(&model::fold(&self.statements[..=end]))));
        }
        let allowed: Vec<_> = allowed.into_values().chain(unlogged).chain(removed).collect();
        self.pages.retain(|(at, _)| now < *at + LOG_DELAY);
        for PushRequest { notification: page, recipients, .. } in pages {
            let label = page.text.split([':', ' ']).next().unwrap().to_owned();
            let details = format!("{} and {} more on site {site} at {now:?}", page.text, page.count - 1);
            if !allowed.contains(&label) || page.count > allowed.len() as u64 {
                return fail("page without an open alert", details);
            }
            if recipients.iter().map(|(user, _)| user.to_string()).ne([format!("absent@{}", accounts_of(site))]) {
                return fail("page for the wrong people", details);
            }
            self.pages.push((now, (page.count == 1).then_some(label)));
        }

        let paging = paging(&self.open);
        if self.is_logged(now) {
            self.paging.retain(|id, _| paging.contains_key(id));
        }
        // A site's own alert can page before it is logged.
        let earliest = if self.is_logged(now) { now } else { Duration::ZERO };
        let opened = self.statements.iter().flatten().filter_map(Statement::opened_id);
        silenced.extend(opened.filter(|id| !paging.contains_key(*id)).cloned());
        let arrived: Vec<_> = self.statements[known..].iter().flatten().filter_map(Statement::opened_id).collect();
        for (id, label) in paging {
            let awaits_end = arrived.contains(&&id) && (silenced.contains(&id) || silenced.contains(&label));
            let held_until = if awaits_end { now + END_TIMEOUT } else { now };
            let is_withdrawn = self.open[&id].is_withdrawn;
            let alert = self.paging.entry(id).or_insert(Paging { label, since: now, last_page: None, held_until });
            if is_withdrawn {
                alert.held_until = alert.held_until.min(now);
            }
        }
        for alert in self.paging.values_mut() {
            let mut pages = self.pages.iter().filter(|(at, _)| *at >= earliest);
            let page = pages.rfind(|(_, only)| only.as_ref().is_none_or(|label| *label == alert.label));
            alert.last_page = alert.last_page.max(page.map(|(at, _)| *at));
        }
        Ok(())
    }

    fn check_deadlines(&self, site: usize, now: Duration, has_steady_clock: bool) -> Result<(), Failure> {
        let is_late = |(id, alert): &(&String, &Paging)| {
            alert.due().max(self.able_since) + PAGE_DEADLINE < now
                && (alert.last_page.is_none() || has_steady_clock)
                && self.open.get(*id).is_some_and(|open| open.state == State::Paging)
        };
        let Some((_, alert)) = self.paging.iter().find(is_late) else { return Ok(()) };
        let kind = if alert.last_page.is_none() { "page missing" } else { "reminder missing" };
        fail(kind, format!("{} on site {site} at {now:?}, open since {:?}", alert.label, alert.since))
    }
}

impl Fleet {
    pub fn advance(&mut self, time: Duration) {
        if self.alerts.watches.is_empty() {
            return self.network.advance(time);
        }
        let end = self.network.now + time;
        self.network.route_output();
        self.observe();
        loop {
            let next = self.network.next_event().map_or(end, |at| at.min(end));
            self.network.advance(next.saturating_sub(self.network.now));
            self.observe();
            if next == end {
                break;
            }
        }
    }

    pub fn observe(&mut self) {
        for site in 0..self.alerts.watches.len() {
            let result = self.observe_site(site);
            self.alerts.note(result);
        }
    }

    fn observe_site(&mut self, site: usize) -> Result<(), Failure> {
        let now = self.network.now;
        let memory = &self.network.sites[site];
        let watch = &mut self.alerts.watches[site];
        let has_people = self.shape.has_people(site) && !self.equal.undeclared.contains(&site);
        if !has_people || !memory.is_up() || memory.push_retry_after.is_some() {
            watch.able_since = now;
        }
        if !has_people {
            // A page for nobody is not made up for.
            watch.paging.values_mut().for_each(|alert| alert.last_page = Some(now));
        }
        watch.check_deadlines(site, now, !self.wrong_clocks.contains(&site))?;
        let pages: Vec<_> = memory.pushes[watch.seen_pushes..].iter().filter(|it| it.due.is_some()).cloned().collect();
        watch.seen_pushes = memory.pushes.len();
        if std::mem::replace(&mut watch.seen_commits, memory.commits) == memory.commits && pages.is_empty() {
            return Ok(());
        }
        if self.network.verbose {
            for page in pages.iter().map(|page| &page.notification) {
                println!("{now:?} page on {site}: {}, count {}, attempt {}", page.text, page.count, page.attempt);
            }
        }
        let store = self.network.sites[site].store();
        let stored = store.rooms(&domain(site), None, 1).unwrap().pop();
        let mut rows: Vec<LogRow> = Vec::new();
        while let Some(room) = &stored
            && let page = store.page(room.id, rows.last().map_or(Seq(0), |row| row.seq), 1000).unwrap()
            && !page.is_empty()
        {
            rows.extend(page);
        }
        watch.update(site, now, (rows, &pages), &self.alerts.posts, &mut self.alerts.silenced)
    }
}
