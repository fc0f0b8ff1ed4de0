//! Turns the rooms' requests for notifications into pushes to the users' devices
//! (`docs/internals/design/0026-push.md`).

mod choices;
mod filter;
mod lost_topics;
mod pacing;
mod pages;
mod seen;
mod targets;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jid::BareJid;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep_until, timeout};
use warren_model::UnixMs;
use warren_model::gcra::{Keyed, Rate};
use warren_model::notification::{Notification, PushRequest, Reason};
use warren_model::push::Push;
use warren_os::clock;

pub(super) use self::choices::{CHOICES_ID, allows_pages, device_groups};
pub(super) use self::lost_topics::{Losses, record_loss, revoke_topic};
use self::pages::Pages;
pub(super) use self::pages::send_reports;
pub use self::pages::{PAGE_RETRY_DELAY, Receipt};
pub use self::targets::is_secret_item;
pub(super) use self::targets::{accounts_with_topic, drop_topic, store_topic, stored_topic};
use super::sync::Progress;
use super::{Account, Accounts, Error, Host, Result, address, name_of};

/// The time that an occupant's client has for storing that its user has seen a message.
const READING_DELAY: Duration = Duration::from_secs(5);
/// The room has checked the recipients' access, and that result must not be used much later.
const MAX_REQUEST_AGE: Duration = Duration::from_secs(30);
const MAX_WAITING_RECIPIENTS: u32 = 200_000;
/// The number of recipients that take as much memory as a notification's text.
const RECIPIENTS_PER_TEXT: usize = 40;
/// Requests take turns after this many recipients.
const BATCH_RECIPIENTS: usize = 512;
const TEST_RATE: Rate = Rate::per_minute(5);

pub(super) struct State {
    runtime: Handle,
    urgent: Queue,
    ordinary: Queue,
    pages: Arc<Pages>,
    tests: Mutex<Keyed<BareJid>>,
}

/// A waiting call of [`Accounts::is_push_current`].
type Recheck = (Push, oneshot::Sender<Result<bool>>);

struct Queue {
    capacity: Arc<Semaphore>,
    /// Each queue has at most one read at the store, so a page waits for at most one batch of ordinary notifications.
    turn: tokio::sync::Mutex<()>,
    rechecks: Mutex<Vec<Recheck>>,
    /// Limits the log to one line for each run of dropped requests.
    is_dropping: AtomicBool,
}

impl Queue {
    fn new() -> Self {
        Self {
            capacity: Arc::new(Semaphore::new(MAX_WAITING_RECIPIENTS as usize)),
            turn: tokio::sync::Mutex::default(),
            rechecks: Mutex::default(),
            is_dropping: AtomicBool::new(false),
        }
    }

    fn rechecks(&self) -> MutexGuard<'_, Vec<Recheck>> {
        self.rechecks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_rechecks(&self, notification: &Arc<Notification>) -> Vec<Recheck> {
        let mut rechecks = self.rechecks();
        rechecks.retain(|(_, answer)| !answer.is_closed());
        rechecks.extract_if(.., |(push, _)| Arc::ptr_eq(&push.notification, notification)).collect()
    }

    fn report_drop(&self, host: &dyn Host) {
        host.count_dropped_notification();
        if !self.is_dropping.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "dropping push notifications and delaying pages, because the store is too slow or unreachable"
            );
        }
    }
}

impl State {
    pub fn new(runtime: Handle) -> Self {
        Self { runtime, urgent: Queue::new(), ordinary: Queue::new(), pages: Arc::default(), tests: Mutex::default() }
    }

    fn queue(&self, notification: &Notification) -> &Queue {
        if notification.is_urgent { &self.urgent } else { &self.ordinary }
    }
}

impl Accounts {
    /// Notifies those recipients who want the notification. Does not block. The outcome of a page goes to
    /// [`Host::report_page`].
    pub fn notify(&self, request: PushRequest) {
        let notification = request.notification.clone();
        let queue = self.0.push.queue(&notification);
        let cost = u32::try_from(request.recipients.len() + RECIPIENTS_PER_TEXT).unwrap_or(u32::MAX);
        let Ok(place) = queue.capacity.clone().try_acquire_many_owned(cost.min(MAX_WAITING_RECIPIENTS)) else {
            if let Some(due) = request.due {
                let users = request.recipients.into_iter().map(|(user, _)| user);
                self.0.push.pages.report(&notification.room, due, Some(PAGE_RETRY_DELAY), users);
            }
            return queue.report_drop(&*self.0.host);
        };
        let accounts = self.clone();
        self.0.push.runtime.spawn(async move {
            let result = timeout(MAX_REQUEST_AGE, accounts.handle_push_request(request)).await;
            drop(place);
            let queue = accounts.0.push.queue(&notification);
            if !matches!(result, Ok(Ok(()))) {
                queue.report_drop(&*accounts.0.host);
            } else if queue.capacity.available_permits() > MAX_WAITING_RECIPIENTS as usize / 2 {
                queue.is_dropping.store(false, Ordering::Relaxed);
            }
        });
    }

    async fn handle_push_request(&self, request: PushRequest) -> Result<()> {
        let PushRequest { notification, mut recipients, present, due } = request;
        // A slow push service may not reach the end of the list, which must then differ in the next attempt.
        let hasher = RandomState::new();
        recipients.sort_by_cached_key(|(user, reason)| (Reverse(*reason), hasher.hash_one(user)));
        if let Some(due) = due {
            return self.page(notification, recipients, due).await;
        }
        let read_by = Instant::now() + READING_DELAY;
        let (occupants, others): (Vec<_>, Vec<_>) =
            recipients.into_iter().partition(|(user, _)| notification.id.is_some() && present.contains(user));
        let notification = self.prepare_notification(notification).await?;
        self.push_to(&notification, &others).await?;
        if !occupants.is_empty() {
            sleep_until(read_by).await;
            self.push_to(&notification, &occupants).await?;
        }
        Ok(())
    }

    async fn prepare_notification(&self, notification: Arc<Notification>) -> Result<Arc<Notification>> {
        // After a restart, a room can request a page before the accounts have the configuration.
        drop(self.0.settings.clone().wait_for(Option::is_some).await);
        self.tell_author_apart(notification).await
    }

    async fn push_to(&self, notification: &Arc<Notification>, recipients: &[(BareJid, Reason)]) -> Result<()> {
        for batch in recipients.chunks(BATCH_RECIPIENTS) {
            let _turn = self.0.push.ordinary.turn.lock().await;
            for push in self.select_pushes(notification.clone(), batch.to_vec()).await? {
                self.0.host.push(push, None);
            }
        }
        Ok(())
    }

    async fn page(&self, page: Arc<Notification>, mut recipients: Vec<(BareJid, Reason)>, due: UnixMs) -> Result<()> {
        let now = clock::boot();
        let mut receipts = Vec::new();
        recipients.retain(|(user, _)| {
            let Some(receipt) = self.0.push.pages.admit(user, &page, due, now) else { return false };
            receipts.push((name_of(user), receipt));
            true
        });
        if recipients.is_empty() {
            return Ok(());
        }
        drop(self.0.progress.subscribe().wait_for(Progress::admits_pages).await);
        let page = self.prepare_notification(page).await?;
        for batch in recipients.chunks(BATCH_RECIPIENTS) {
            let _turn = self.0.push.urgent.turn.lock().await;
            let pushes = self.select_pushes(page.clone(), batch.to_vec()).await?;
            let receipts: HashMap<_, _> = receipts.drain(..batch.len()).collect();
            for push in pushes {
                if let Some(receipt) = receipts.get(&push.account).and_then(|it| it.for_device(&push.target)) {
                    self.0.host.push(push, Some(receipt));
                }
            }
            receipts.into_values().for_each(Receipt::dismiss);
        }
        Ok(())
    }

    pub(super) async fn select_pushes(
        &self,
        notification: Arc<Notification>,
        recipients: Vec<(BareJid, Reason)>,
    ) -> Result<Vec<Push>> {
        let settings = self.current_settings()?;
        let reader = &self.0.push_reader;
        reader.run(move |store| store.read(|db| filter::select(db, &notification, &recipients, &settings))).await?
    }

    /// Repeats the checks for a push that has waited. Concurrent calls for one notification share their queries.
    pub async fn is_push_current(&self, push: &Push) -> Result<bool> {
        if push.notification.is_expired_login() {
            return Ok(true);
        }
        let settings = self.current_settings()?;
        let queue = self.0.push.queue(&push.notification);
        let (answer, mut answered) = oneshot::channel();
        queue.rechecks().push((push.clone(), answer));
        let _turn = queue.turn.lock().await;
        if answered.is_empty() {
            let batch = queue.take_rechecks(&push.notification);
            let users = batch.iter().filter_map(|(push, _)| address(&push.account, &settings.clients).ok());
            let recipients = users.map(|user| (user, Reason::Personal)).collect();
            let current = self.select_pushes(push.notification.clone(), recipients).await;
            for (push, answer) in batch {
                drop(answer.send(current.as_ref().map(|pushes| pushes.contains(&push)).map_err(Error::clone)));
            }
        }
        answered.try_recv().map_err(|_| Error::Unavailable("the service is stopping".to_owned()))?
    }

    /// Counts a test notification, unless the account is over its limit.
    pub fn admit_push_test(&self, account: &Account) -> Result<()> {
        let now = clock::boot();
        let mut tests = self.0.push.tests.lock().unwrap_or_else(PoisonError::into_inner);
        if tests.get(&account.jid).fits_at(1, TEST_RATE) > now {
            return Err(Error::Throttled("too many test notifications: try again in a minute".to_owned()));
        }
        tests.update(&account.jid, now, |limiter| limiter.charge(1, TEST_RATE, now));
        Ok(())
    }
}
