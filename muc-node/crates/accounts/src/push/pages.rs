//! Follows each page to its recipient's devices, and reports the outcome to the room.
//!
//! A report results from dropping the last [`Receipt`] for a recipient, so no error or cancellation can omit it.

use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jid::BareJid;
use tokio::sync::Notify;
use tokio::time::{interval, sleep};
use warren_model::UnixMs;
use warren_model::notification::{Notification, PageReached, PageReport, Turn};
use warren_model::push::Target;
use warren_os::clock;

use super::pacing::{self, Pacer};
use crate::Accounts;

/// The time after which a page is requested again, unless its failure calls for another.
pub const PAGE_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Reports are batched, because a room writes to the store for each one.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);
/// It exceeds the longest `Retry-After` that the sender accepts.
const PARTIAL_DELIVERY_LIFETIME: Duration = Duration::from_mins(20);

#[derive(Default)]
pub(super) struct Pages {
    ledger: Mutex<Ledger>,
    reported: Notify,
}

#[derive(Default)]
struct Ledger {
    pacer: Pacer,
    partial: HashMap<Recipient, PartialDelivery>,
    /// By the address of the page, which the value keeps alive, and by [`PageReached::is_ntfy`].
    reached: BTreeMap<(usize, bool), PageReached>,
    /// By room, `due` and `retry_after`.
    reports: BTreeMap<(BareJid, UnixMs, Option<Duration>), Vec<BareJid>>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Recipient {
    room: BareJid,
    user: BareJid,
}

/// The devices that a retry skips, while a page has yet to reach the recipient's other devices.
#[derive(Default)]
struct PartialDelivery {
    /// Each with the `due` of the latest page that its service has taken.
    devices: Vec<(Target, UnixMs)>,
    used_at: Duration,
}

impl Ledger {
    fn devices_with(&self, recipient: &Recipient, due: UnixMs) -> impl Iterator<Item = &Target> {
        let devices = self.partial.get(recipient).into_iter().flat_map(|partial| &partial.devices);
        devices.filter(move |(_, taken)| *taken >= due).map(|(device, _)| device)
    }
}

impl Pages {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the receipt for looking up the user's devices, or reports that the page has to wait for the limits.
    pub fn admit(
        self: &Arc<Self>,
        user: &BareJid,
        page: &Arc<Notification>,
        due: UnixMs,
        now: Duration,
    ) -> Option<Receipt> {
        let recipient = Recipient { room: page.room.clone(), user: user.clone() };
        let mut ledger = self.ledger();
        let is_counted = ledger.devices_with(&recipient, due).next().is_some();
        if !is_counted && let Err(wait) = ledger.pacer.admit(user, page, due, now) {
            drop(ledger);
            self.report(&page.room, due, Some(wait), [user.clone()]);
            return None;
        }
        let attempt =
            Attempt { pages: self.clone(), recipient, page: page.clone(), due, retry_after: Mutex::default() };
        Some(Receipt::new(Arc::new(attempt)))
    }

    pub fn report(
        &self,
        room: &BareJid,
        due: UnixMs,
        retry_after: Option<Duration>,
        users: impl IntoIterator<Item = BareJid>,
    ) {
        self.ledger().reports.entry((room.clone(), due, retry_after)).or_default().extend(users);
        self.reported.notify_one();
    }
}

/// One request of a page for one recipient.
struct Attempt {
    pages: Arc<Pages>,
    recipient: Recipient,
    page: Arc<Notification>,
    due: UnixMs,
    /// The shortest wait of the receipts that have failed.
    retry_after: Mutex<Option<Duration>>,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let Recipient { room, user } = &self.recipient;
        let retry_after = *self.retry_after.get_mut().unwrap_or_else(PoisonError::into_inner);
        let mut ledger = self.pages.ledger();
        if ledger.devices_with(&self.recipient, self.due).next().is_none() {
            ledger.pacer.refund(user, room, self.due);
        }
        if let Some(partial) = ledger.partial.get_mut(&self.recipient) {
            partial.used_at = clock::boot();
            if retry_after.is_none() && partial.devices.iter().all(|(_, taken)| *taken <= self.due) {
                ledger.partial.remove(&self.recipient);
            }
        }
        drop(ledger);
        self.pages.report(room, self.due, retry_after, [user.clone()]);
    }
}

/// The duty to pass a page to one device. Dropping it leaves the page due, for a retry after [`PAGE_RETRY_DELAY`].
pub struct Receipt {
    attempt: Arc<Attempt>,
    retry_after: Option<Duration>,
}

impl Receipt {
    fn new(attempt: Arc<Attempt>) -> Self {
        Self { attempt, retry_after: Some(PAGE_RETRY_DELAY) }
    }

    /// Returns a further receipt for the same recipient, unless `device` already has the page or is left to
    /// another site.
    pub(super) fn for_device(&self, device: &Target) -> Option<Self> {
        let Attempt { pages, recipient, page, due, .. } = &*self.attempt;
        if pages.ledger().devices_with(recipient, *due).any(|other| other == device) {
            return None;
        }
        let receipt = Self::new(self.attempt.clone());
        match (device, page.alert.as_ref().map(|alert| alert.shared_phone)) {
            (Target::Ntfy { .. }, Some(Turn::After(wait))) => receipt.postpone(wait),
            (Target::Ntfy { .. }, Some(Turn::Taken)) => receipt.dismiss(),
            _ => return Some(receipt),
        }
        None
    }

    /// Records that the service of `device` has taken the page.
    pub fn confirm(self, device: &Target) {
        let Attempt { pages, recipient, page, due, .. } = &*self.attempt;
        let mut ledger = pages.ledger();
        let partial = ledger.partial.entry(recipient.clone()).or_default();
        partial.used_at = clock::boot();
        match partial.devices.iter_mut().find(|(other, _)| other == device) {
            Some((_, taken)) => *taken = (*due).max(*taken),
            None => partial.devices.push((device.clone(), *due)),
        }
        let is_ntfy = matches!(device, Target::Ntfy { .. });
        let reached = || PageReached { page: page.clone(), due: *due, users: Vec::new(), is_ntfy };
        let key = (Arc::as_ptr(page).addr(), is_ntfy);
        ledger.reached.entry(key).or_insert_with(reached).users.push(recipient.user.clone());
        drop(ledger);
        pages.reported.notify_one();
        self.dismiss();
    }

    /// Records that there is nothing to deliver.
    pub fn dismiss(mut self) {
        self.retry_after = None;
    }

    /// Leaves the page due, for a retry after `wait`.
    pub fn postpone(mut self, wait: Duration) {
        self.retry_after = Some(wait);
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        let mut shortest = self.attempt.retry_after.lock().unwrap_or_else(PoisonError::into_inner);
        *shortest = [*shortest, self.retry_after].into_iter().flatten().min();
    }
}

/// Passes the reports to the rooms, and evicts the state of people who are no longer paged.
pub(crate) async fn send_reports(accounts: Accounts) {
    let pages = &accounts.0.push.pages;
    let mut evictions = interval(pacing::WINDOW);
    loop {
        tokio::select! {
            () = pages.reported.notified() => {
                let (reached, reports) = {
                    let mut ledger = pages.ledger();
                    (mem::take(&mut ledger.reached), mem::take(&mut ledger.reports))
                };
                for reached in reached.into_values() {
                    accounts.0.host.report_page_reached(reached).await;
                }
                for ((room, due, retry_after), users) in reports {
                    accounts.0.host.report_page(room, PageReport { due, users, retry_after }).await;
                }
                sleep(REPORT_INTERVAL).await;
            }
            _ = evictions.tick() => {
                let now = clock::boot();
                let mut ledger = pages.ledger();
                ledger.pacer.evict_idle(now);
                ledger.partial.retain(|_, partial| now < partial.used_at + PARTIAL_DELIVERY_LIFETIME);
            }
        }
    }
}
