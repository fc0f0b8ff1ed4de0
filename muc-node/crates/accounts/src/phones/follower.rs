//! Passes the stored phones to the node, stores those that have arrived, and watches for logins that no site checks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use warren_model::notification::Notification;
use warren_model::phone::{Check, Phone, Phones};
use warren_model::push::{Push, Target};
use warren_model::{ClientSettings, Secret, UnixMs};
use warren_os::clock;

use super::apply::merge;
use super::publish::{confirm_rejection, is_doubted, is_known_as_latest, update};
use super::{is_in_scope, load};
use crate::{Accounts, Result, address};

/// How long pages wait after a start for the first comparison. A restored store may have topics that have ended since.
const MAX_COMPARISON_WAIT: Duration = Duration::from_secs(5);
/// The time for the rooms to store the memberships that the first comparison has ended. A waiting page checks those.
const SETTLE_TIME: Duration = Duration::from_secs(1);
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// Each site asks for a login this much later than the one before it in the list, so that a person is asked once.
const REQUEST_DELAY: Duration = Duration::from_secs(10);
const REQUEST_INTERVAL: Duration = Duration::from_hours(24);

/// What the node has learned from the equal sites.
#[derive(Debug, Default)]
pub struct PhoneNews {
    /// Phones that the store must merge.
    pub received: Phones,
    /// Whether the store has caught up with some equal site.
    pub is_current: bool,
}

/// The people with a shared phone whose company login has no recent check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckedPhones {
    /// Those whose last check is older than the refresh interval, by the room domain of its site. That is a fault only if
    /// the site is unreachable, because a check that changes nothing is not shared.
    pub late: BTreeMap<String, BTreeSet<String>>,
    /// No site checks them, and they are still paged.
    pub unconfirmed: BTreeSet<String>,
    /// They are no longer paged.
    pub expired: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct Follower {
    /// The phones that have a check and are not barred.
    checked: Phones,
    /// The keys of those whose rejection is in doubt, each with the monotonic time at which the node has read that.
    doubted: BTreeMap<String, Duration>,
    has_received: bool,
    /// In monotonic time, like `review_due`. `None` before the first poll.
    wait_until: Option<Duration>,
    alone_since: Option<UnixMs>,
    review_due: Duration,
    reported: CheckedPhones,
}

impl Follower {
    /// Whether pages must wait for the first comparison.
    pub fn is_waiting(&self) -> bool {
        self.wait_until.is_some_and(|until| clock::now().mono < until)
    }

    /// The time of the first poll, unless the store has caught up with an equal site since.
    pub fn alone_since(&self) -> Option<UnixMs> {
        self.alone_since
    }

    /// Takes the changes of the store, or all its phones if `is_complete`, and returns the phones that have arrived.
    pub async fn exchange(
        &mut self,
        accounts: &Accounts,
        changed: Phones,
        is_complete: bool,
        settings: &ClientSettings,
    ) -> Phones {
        if is_complete {
            self.checked.clear();
            self.doubted.clear();
        }
        if self.wait_until.is_none() {
            let has_topics = changed.values().any(|phone| phone.subscription().is_some());
            self.wait_until = Some(if has_topics { clock::now().mono + MAX_COMPARISON_WAIT } else { Duration::ZERO });
            self.alone_since = Some(clock::wall());
        }
        if settings.service.equal_sites.is_none() {
            return Phones::new();
        }
        for (key, phone) in &changed {
            if phone.check().is_some() && !phone.barred.is_set() {
                self.checked.insert(key.clone(), phone.clone());
            } else {
                self.checked.remove(key);
            }
            if self.checked.get(key).and_then(Phone::check).is_some_and(is_doubted) {
                self.doubted.entry(key.clone()).or_insert_with(|| clock::now().mono);
            } else {
                self.doubted.remove(key);
            }
        }
        let news = accounts.0.host.exchange_phones(changed, is_complete).await;
        self.has_received |= !news.received.is_empty();
        if news.is_current {
            let settled_at = if self.has_received { clock::now().mono + SETTLE_TIME } else { Duration::ZERO };
            self.wait_until = self.wait_until.min(Some(settled_at));
            self.alone_since = None;
        }
        news.received
    }

    /// Confirms the rejections that another node or site has doubted. Only a site's leader compares phones with its peers.
    pub async fn confirm_rejections(&self, accounts: &Accounts, settings: &ClientSettings) {
        let doubted = self.doubted.keys().filter_map(|key| self.checked.get(key)?.subscription());
        let latest: Vec<_> = doubted
            .filter_map(|shared| Some((&shared.user, shared.check.as_ref()?)))
            .filter(|(_, check)| is_known_as_latest(check, settings, self.alone_since))
            .map(|(name, check)| (name.clone(), check.at))
            .collect();
        if !latest.is_empty() {
            let written = accounts
                .write(move |tx| Ok(latest.iter().try_for_each(|(name, at)| confirm_rejection(tx, name, *at))?));
            // A failure has been logged, and the next poll retries.
            drop(written.await);
        }
    }

    /// Reports whose logins no site checks, and asks those people to log in.
    pub async fn review(&mut self, accounts: &Accounts, settings: &Arc<ClientSettings>) {
        let now = clock::now();
        if now.mono < self.review_due || self.is_waiting() {
            return;
        }
        self.review_due = now.mono + REVIEW_INTERVAL;
        let refresh_interval = settings.clients.oidc.as_ref().map_or(Duration::MAX, |oidc| oidc.refresh_interval);
        let mut report = CheckedPhones::default();
        for (key, phone) in &self.checked {
            let (Some(shared), Some(check)) = (phone.subscription(), phone.check()) else { continue };
            let names = if now.wall < check.due.0 {
                if now.wall.since(check.at) <= refresh_interval {
                    continue;
                }
                report.late.entry(check.site.clone()).or_default()
            } else if check.is_rejected && check.expires_at() <= now.wall {
                // The person has evidently left.
                continue;
            } else if check.is_rejected || check.expires_at() <= now.wall {
                &mut report.expired
            } else {
                &mut report.unconfirmed
            };
            names.insert(shared.user.clone());
            // If the leader confirms the rejection meanwhile, the person would be asked to log in twice.
            let is_unsettled = self.doubted.get(key).is_some_and(|read_at| now.mono < *read_at + REQUEST_DELAY);
            if !is_unsettled && is_request_due(check, settings, now.wall) {
                // A failure has been logged, and the next review retries.
                drop(accounts.request_login(shared.user.clone(), settings.clone()).await);
            }
        }
        if report != self.reported {
            accounts.0.host.report_phones(report.clone());
            self.reported = report;
        }
    }
}

fn is_request_due(check: &Check, settings: &ClientSettings, now: UnixMs) -> bool {
    let sites = settings.service.equal_sites.iter().flat_map(|equal| &equal.sites);
    let earlier_sites = sites.take_while(|site| site.domain != settings.service.domain);
    let delay = earlier_sites.fold(REQUEST_DELAY, |delay, _| delay + REQUEST_DELAY);
    let due = match check.asked_at {
        Some(_) if check.is_rejected => return false,
        Some(asked_at) => asked_at.plus(REQUEST_INTERVAL),
        None => check.due.0,
    };
    (due.plus(delay)..check.expires_at()).contains(&now)
}

fn request_text(check: &Check, now: UnixMs) -> String {
    if check.is_rejected {
        return "You get no more pages, because your company login has ended. Log in again on any site.".to_owned();
    }
    let hours = check.expires_at().since(now).as_secs() / 3600;
    let left = if hours < 48 { format!("{hours} h") } else { format!("{} days", (hours + 1) / 24) };
    format!("Your company login can no longer be checked, so your pages end in {left}. Log in once on any site.")
}

impl Accounts {
    pub(crate) async fn store_phones(&self, phones: Phones, settings: Arc<ClientSettings>) -> Result<()> {
        let key = Secret(self.site_key().await?);
        self.write(move |tx| merge(tx, &phones, &settings, &key)).await
    }

    /// Sends the request, unless another node has, or this site does not page the person.
    async fn request_login(&self, name: String, settings: Arc<ClientSettings>) -> Result<()> {
        let user = address(&name, &settings.clients)?;
        let account = name.clone();
        let taken = self.write(move |tx| {
            let now = clock::wall();
            let phone = load(tx, &name)?;
            let is_due = phone.check().is_some_and(|check| is_request_due(check, &settings, now));
            if !is_due || !tx.account(&name)?.is_some_and(|row| is_in_scope(&phone, &row, &settings)) {
                return Ok(None);
            }
            update(tx, &name, |phone| {
                if let Some(check) = phone.check_mut() {
                    check.asked_at = Some(now);
                }
            })?;
            Ok(phone.subscription().zip(phone.check()).map(|(it, check)| (it.topic.clone(), request_text(check, now))))
        });
        if let Some((topic, text)) = taken.await? {
            let notification = Notification { text, ..Notification::expired_login(user) }.into();
            self.0.host.push(Push { account, target: Target::Ntfy { topic }, notification }, None);
        }
        Ok(())
    }
}
