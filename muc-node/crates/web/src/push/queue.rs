//! Decides when each notification is posted, retried or dropped.
//!
//! Each service has one queue for urgent notifications and one for the others. The queues share no limit, so neither a
//! slow service nor a burst of ordinary notifications delays the rest.
//!
//! A page gets one attempt. Its room repeats it, because only the room knows whether it is still due.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use tokio::time::Instant;
use warren_accounts::{PAGE_RETRY_DELAY, Receipt};
use warren_model::backoff::Backoff;
use warren_model::push::{Push, Target};

use super::metrics::{Outcome, PushMetrics};
use super::service::Service;
use super::transport::Failure;

/// The capacity of one queue, including its running requests.
const MAX_QUEUED_JOBS: usize = 20_000;
/// The room checks access before a notification is queued, so this limits the age of that check.
const MAX_WAIT: Duration = Duration::from_secs(30);
/// A page that has waited this long returns to its room, because its alert may have ended.
const MAX_PAGE_WAIT: Duration = Duration::from_secs(2);
/// The time until the retry of a page that has been refused, for example because of a wrong token.
const REFUSED_PAGE_DELAY: Duration = Duration::from_secs(30);
/// A service counts as silent once a request has failed after this long. A page then waits no longer for its response,
/// because the service may have lost the request and recovered since. See [`Queues::should_abandon`].
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// The concurrent requests of one queue.
pub(super) const MAX_URGENT_REQUESTS: usize = 32;
const MAX_ORDINARY_REQUESTS: usize = 16;
/// The limit while a service is unavailable. A DNS lookup outlasts its request, on a thread that the listeners share.
const MAX_PROBING_REQUESTS: usize = 4;
/// A user chooses the endpoint, so one account must neither occupy a queue nor make its service count as unavailable.
const MAX_REQUESTS_PER_ACCOUNT: usize = 4;
const MIN_UNREACHABLE_ACCOUNTS: usize = 2;
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(8);
/// How long ordinary notifications wait after ntfy has throttled the node. It exceeds the retry delay, so urgent ones
/// get the requests that ntfy allows next. Web Push has no such pause, because its limits can apply to one subscription.
const NTFY_PAUSE: Duration = Duration::from_secs(10);
/// How long the status shows a failure that no other request has followed.
const FAILURE_LIFETIME: Duration = Duration::from_hours(1);
/// How long the status shows that a queue has dropped notifications. It exceeds the delay of the alert.
const DROP_LIFETIME: Duration = Duration::from_mins(10);
const DROP_CAUSE: &str = "some were dropped, because the service did not accept them in time";

pub(super) struct Job {
    pub push: Push,
    pub queued_at: Instant,
    /// Set for a page. Dropping the job leaves the page due.
    receipt: Option<Receipt>,
    service: Service,
    started_at: Instant,
    serial: u64,
    backoff: Backoff,
}

impl Job {
    fn expires_at(&self) -> Instant {
        self.queued_at + if self.push.notification.is_urgent { MAX_PAGE_WAIT } else { MAX_WAIT }
    }

    fn postpone(self, wait: Duration) {
        if let Some(receipt) = self.receipt {
            receipt.postpone(wait);
        }
    }
}

pub(super) struct Queues {
    services: BTreeMap<Service, ServiceState>,
    last_serial: u64,
    metrics: PushMetrics,
}

#[derive(Default)]
struct ServiceState {
    urgent: Queue,
    ordinary: Queue,
    /// The first accounts for which the service has been unavailable since its last other response.
    unreachable: BTreeSet<String>,
    pace: Pace,
    /// The cause and the time of the last failure, unless a success has followed it.
    failure: Option<(String, Instant)>,
    /// The end of the `Retry-After` of a page, by the address of its device. It applies to later pages too.
    retry_at: HashMap<String, Instant>,
}

/// How the last request to a service has ended.
#[derive(Clone, Copy, Default)]
enum Pace {
    /// Within [`SILENCE_TIMEOUT`].
    #[default]
    Prompt,
    /// Later, with success.
    Slow,
    /// Later, without success.
    Silent,
}

#[derive(Default)]
struct Queue {
    /// By the earliest time of the next attempt, and by serial number.
    waiting: BTreeMap<(Instant, u64), Job>,
    /// The account of each running job, by serial number.
    running: BTreeMap<u64, String>,
    dropped_at: Option<Instant>,
    paused_until: Option<Instant>,
}

impl Queue {
    /// Postpones the job instead if its account is at the limit.
    fn start_first(&mut self, now: Instant) -> Option<Job> {
        let (_, mut job) = self.waiting.pop_first()?;
        if self.running.values().filter(|account| **account == job.push.account).count() >= MAX_REQUESTS_PER_ACCOUNT {
            self.waiting.insert((now + FIRST_RETRY_DELAY, job.serial), job);
            return None;
        }
        self.running.insert(job.serial, job.push.account.clone());
        job.started_at = now;
        Some(job)
    }
}

impl Queues {
    pub fn new(metrics: PushMetrics) -> Self {
        Self { services: BTreeMap::new(), last_serial: 0, metrics }
    }

    pub fn add(&mut self, push: Push, receipt: Option<Receipt>, now: Instant) {
        self.last_serial += 1;
        let service = Service::of(&push.target);
        let job = Job {
            push,
            queued_at: now,
            started_at: now,
            receipt,
            service,
            serial: self.last_serial,
            backoff: Backoff::default(),
        };
        let is_page = job.push.notification.is_urgent;
        let retry_at = self.services.get(&job.service).and_then(|state| state.retry_at.get(address(&job.push.target)));
        if is_page && let Some(&at) = retry_at.filter(|at| now < **at) {
            self.metrics.counter(&job.service, Outcome::Postponed).inc();
            return job.postpone(at - now);
        }
        let queue = self.queue_of(&job);
        if queue.waiting.len() + queue.running.len() < MAX_QUEUED_JOBS {
            queue.waiting.insert((now, job.serial), job);
        } else if is_page {
            self.metrics.counter(&job.service, Outcome::Postponed).inc();
        } else {
            queue.dropped_at = Some(now);
            self.metrics.counter(&job.service, Outcome::Overflow).inc();
        }
    }

    /// Returns the jobs to attempt now. The caller passes each of them to [`Self::finish`].
    pub fn start_due(&mut self, now: Instant) -> Vec<Job> {
        let mut started = Vec::new();
        for (service, state) in &mut self.services {
            for (queue, limit) in
                [(&mut state.urgent, MAX_URGENT_REQUESTS), (&mut state.ordinary, MAX_ORDINARY_REQUESTS)]
            {
                let limit =
                    if state.unreachable.len() >= MIN_UNREACHABLE_ACCOUNTS { MAX_PROBING_REQUESTS } else { limit };
                let is_paused = queue.paused_until.is_some_and(|until| now < until);
                while let Some(first) = queue.waiting.first_entry() {
                    let is_expired = now > first.get().expires_at();
                    if is_expired && first.get().push.notification.is_urgent {
                        first.remove().postpone(Duration::ZERO);
                        self.metrics.counter(service, Outcome::Postponed).inc();
                    } else if is_expired {
                        first.remove();
                        queue.dropped_at = Some(now);
                        self.metrics.counter(service, Outcome::Expired).inc();
                    } else if first.key().0 <= now && queue.running.len() < limit && !is_paused {
                        started.extend(queue.start_first(now));
                    } else {
                        break;
                    }
                }
            }
        }
        started
    }

    pub fn finish(&mut self, mut job: Job, result: &Result<(), Failure>, now: Instant) {
        self.observe(job.service.clone(), &job.push.account, result, now);
        if now >= job.started_at + SILENCE_TIMEOUT {
            let state = self.services.entry(job.service.clone()).or_default();
            match result {
                Ok(()) => state.pace = Pace::Slow,
                Err(Failure::Unavailable(..)) => state.pace = Pace::Silent,
                Err(_) => {}
            }
        }
        if let Some(receipt) = job.receipt.take() {
            settle(receipt, &job.push.target, result);
        }
        let queue = self.queue_of(&job);
        queue.running.remove(&job.serial);
        let outcome = match result {
            Ok(()) => Outcome::Sent,
            Err(Failure::Obsolete) => Outcome::Obsolete,
            Err(Failure::Gone) => Outcome::Gone,
            Err(Failure::Refused(_)) => Outcome::Refused,
            Err(Failure::Throttled(_, wait) | Failure::Unavailable(_, wait)) if job.push.notification.is_urgent => {
                if !wait.is_zero() {
                    let state = self.services.entry(job.service.clone()).or_default();
                    state.retry_at.insert(address(&job.push.target).to_owned(), now + *wait);
                }
                Outcome::Postponed
            }
            Err(Failure::Throttled(_, wait) | Failure::Unavailable(_, wait)) => {
                let retry_at = now + job.backoff.advance(FIRST_RETRY_DELAY, MAX_RETRY_DELAY).max(*wait);
                if retry_at <= job.expires_at() {
                    queue.waiting.insert((retry_at, job.serial), job);
                    return;
                }
                queue.dropped_at = Some(now);
                Outcome::Expired
            }
        };
        self.metrics.counter(&job.service, outcome).inc();
    }

    /// Whether a job that has run for [`SILENCE_TIMEOUT`] should finish without its response.
    pub fn should_abandon(&self, job: &Job) -> bool {
        let page = &job.push.notification;
        page.is_urgent
            && match self.services.get(&job.service).map_or_default(|state| state.pace) {
                // If ntfy is only slow, the repeat has the same sequence id and does not ring again.
                Pace::Prompt => job.service == Service::Ntfy && page.alert.is_some(),
                Pace::Slow => false,
                Pace::Silent => true,
            }
    }

    /// Records the success of a request whose job was abandoned.
    pub fn observe_late_success(&mut self, service: Service, account: &str, now: Instant) {
        self.observe(service.clone(), account, &Ok(()), now);
        self.services.entry(service).or_default().pace = Pace::Slow;
    }

    /// Forgets each `Retry-After` that has passed.
    pub fn evict(&mut self, now: Instant) {
        for state in self.services.values_mut() {
            state.retry_at.retain(|_, at| now < *at);
        }
    }

    /// Updates the state of a service from the result of a request.
    pub fn observe(&mut self, service: Service, account: &str, result: &Result<(), Failure>, now: Instant) {
        let is_ntfy = service == Service::Ntfy;
        let state = self.services.entry(service).or_default();
        state.failure = match result {
            Err(Failure::Obsolete) => return,
            Ok(()) | Err(Failure::Gone) => None,
            Err(failure) => Some((failure.to_string(), now)),
        };
        state.pace = Pace::Prompt;
        if !matches!(result, Err(Failure::Unavailable(..))) {
            state.unreachable.clear();
        } else if state.unreachable.len() < MIN_UNREACHABLE_ACCOUNTS {
            state.unreachable.insert(account.to_owned());
        }
        if is_ntfy && let Err(Failure::Throttled(_, wait)) = result {
            state.ordinary.paused_until = Some(now + NTFY_PAUSE.max(*wait));
        }
    }

    /// The cause for each service that fails.
    pub fn failures(&self, now: Instant) -> BTreeMap<String, String> {
        let failures = self.services.iter().filter_map(|(service, state)| {
            let cause = match (&state.failure, state.ordinary.dropped_at) {
                (Some((cause, at)), _) if now < *at + FAILURE_LIFETIME => cause.as_str(),
                (_, Some(at)) if now < at + DROP_LIFETIME => DROP_CAUSE,
                _ => return None,
            };
            Some((service.to_string(), cause.to_owned()))
        });
        failures.collect()
    }

    pub fn clear_failures(&mut self) {
        for state in self.services.values_mut() {
            state.failure = None;
            state.retry_at.clear();
            state.ordinary.paused_until = None;
        }
    }

    /// Frees the slots of the requests that were cancelled when the listeners closed.
    pub fn reset_running(&mut self) {
        for state in self.services.values_mut() {
            state.urgent.running.clear();
            state.ordinary.running.clear();
        }
    }

    fn queue_of(&mut self, job: &Job) -> &mut Queue {
        let state = self.services.entry(job.service.clone()).or_default();
        if job.push.notification.is_urgent { &mut state.urgent } else { &mut state.ordinary }
    }
}

fn address(device: &Target) -> &str {
    match device {
        Target::Browser { endpoint, .. } => endpoint,
        Target::Ntfy { topic } => topic,
    }
}

fn settle(receipt: Receipt, device: &Target, result: &Result<(), Failure>) {
    match result {
        Ok(()) => receipt.confirm(device),
        Err(Failure::Obsolete | Failure::Gone) => receipt.dismiss(),
        Err(Failure::Refused(_)) => receipt.postpone(REFUSED_PAGE_DELAY),
        Err(Failure::Throttled(_, wait) | Failure::Unavailable(_, wait)) => {
            receipt.postpone(PAGE_RETRY_DELAY.max(*wait));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use warren_model::notification::Notification;

    use super::*;
    use crate::push::content::tests::notification;

    const SECOND: Duration = Duration::from_secs(1);

    fn ordinary() -> Push {
        let target = Target::Ntfy { topic: "t".to_owned() };
        Push { account: "ann".to_owned(), target, notification: Arc::new(notification()) }
    }

    fn urgent() -> Push {
        Push { notification: Arc::new(Notification { is_urgent: true, ..notification() }), ..ordinary() }
    }

    fn to_browser() -> Push {
        let endpoint = "https://push.test/a".to_owned();
        Push { target: Target::Browser { endpoint, p256dh: Vec::new(), auth: Vec::new() }, ..ordinary() }
    }

    fn for_accounts(count: usize, push: &Push) -> Vec<Push> {
        (0..count).map(|i| Push { account: i.to_string(), ..push.clone() }).collect()
    }

    fn start(queues: &mut Queues, now: Instant) -> Vec<Push> {
        queues.start_due(now).into_iter().map(|job| job.push).collect()
    }

    fn throttle(queues: &mut Queues, push: Push, wait: Duration, now: Instant) {
        queues.add(push, None, now);
        let job = queues.start_due(now).remove(0);
        queues.finish(job, &Err(Failure::Throttled(String::new(), wait)), now);
    }

    fn count(queues: &Queues, outcome: Outcome) -> u64 {
        queues.metrics.counter(&Service::Ntfy, outcome).get()
    }

    #[test]
    fn full_queue_delays_neither_urgent_notifications_nor_other_services() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        for push in for_accounts(MAX_QUEUED_JOBS + 5, &ordinary()) {
            queues.add(push, None, now);
        }
        assert_eq!(count(&queues, Outcome::Overflow), 5);
        assert_eq!(queues.failures(now)["ntfy"], DROP_CAUSE);
        assert_eq!(start(&mut queues, now).len(), MAX_ORDINARY_REQUESTS);
        queues.add(to_browser(), None, now);
        queues.add(urgent(), None, now);
        assert_eq!(start(&mut queues, now), [urgent(), to_browser()]);
    }

    #[test]
    fn outage_of_hours_leaves_no_backlog_and_every_notification_is_counted() {
        let mut queues = Queues::new(PushMetrics::default());
        let mut now = Instant::now();
        let timed_out = Err(Failure::Unavailable("no response".to_owned(), Duration::ZERO));
        for round in 0..1080 {
            for push in for_accounts(10, &ordinary()) {
                queues.add(push, None, now);
            }
            let jobs = queues.start_due(now);
            assert!(round == 0 || jobs.len() == MAX_PROBING_REQUESTS);
            assert!(jobs.iter().all(|job| now - job.queued_at <= MAX_WAIT));
            now += 10 * SECOND;
            for job in jobs {
                queues.finish(job, &timed_out, now);
            }
            assert!(queues.services[&Service::Ntfy].ordinary.waiting.len() <= 50);
        }
        now += MAX_WAIT;
        assert_eq!(start(&mut queues, now), []);
        assert_eq!(count(&queues, Outcome::Expired), 10_800);
        assert_eq!(queues.failures(now)["ntfy"], "no response");
        assert!(queues.failures(now + FAILURE_LIFETIME).is_empty());

        queues.add(ordinary(), None, now);
        let job = queues.start_due(now).remove(0);
        queues.finish(job, &Ok(()), now);
        assert_eq!(queues.failures(now)["ntfy"], DROP_CAUSE);
        assert!(queues.failures(now + DROP_LIFETIME).is_empty());
    }

    #[test]
    fn unreachable_endpoints_of_one_account_leave_the_other_requests_free() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        for push in [vec![urgent(); 100], for_accounts(100, &urgent())].concat() {
            queues.observe(Service::Ntfy, "ann", &Err(Failure::Unavailable(String::new(), Duration::ZERO)), now);
            queues.add(push, None, now);
        }
        let others = start(&mut queues, now).iter().filter(|push| push.account != "ann").count();
        assert_eq!(others, MAX_URGENT_REQUESTS - MAX_REQUESTS_PER_ACCOUNT);
    }

    #[test]
    fn throttled_ntfy_gets_urgent_notifications_first() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        throttle(&mut queues, ordinary(), Duration::ZERO, now);
        throttle(&mut queues, urgent(), Duration::ZERO, now);
        queues.add(urgent(), None, now + MAX_RETRY_DELAY);
        assert_eq!(start(&mut queues, now + MAX_RETRY_DELAY), [urgent()]);
        assert_eq!(start(&mut queues, now + NTFY_PAUSE), [ordinary()]);
    }

    #[test]
    fn page_is_neither_retried_nor_sent_late_nor_reported_as_dropped() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        for push in for_accounts(MAX_URGENT_REQUESTS + 5, &urgent()) {
            queues.add(push, None, now);
        }
        let later = now + MAX_PAGE_WAIT + SECOND;
        for job in queues.start_due(now) {
            queues.finish(job, &Err(Failure::Unavailable("down".to_owned(), Duration::ZERO)), later);
        }
        assert_eq!(start(&mut queues, later), []);
        assert_eq!(start(&mut queues, later + MAX_RETRY_DELAY), []);
        assert_eq!(count(&queues, Outcome::Postponed), MAX_URGENT_REQUESTS as u64 + 5);
        queues.observe(Service::Ntfy, "ann", &Ok(()), later);
        assert!(queues.failures(later).is_empty());
    }

    #[test]
    fn page_is_abandoned_only_while_its_service_is_silent() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        let start_page = |queues: &mut Queues| {
            queues.add(urgent(), None, now);
            queues.start_due(now).remove(0)
        };
        let waiting = start_page(&mut queues);
        let unavailable = || Err(Failure::Unavailable(String::new(), Duration::ZERO));
        for (result, duration, is_silent) in [
            (unavailable(), SECOND, false),
            (unavailable(), SILENCE_TIMEOUT, true),
            (Ok(()), 2 * SILENCE_TIMEOUT, false),
        ] {
            let job = start_page(&mut queues);
            queues.finish(job, &result, now + duration);
            assert_eq!(queues.should_abandon(&waiting), is_silent, "{result:?} after {duration:?}");
        }
    }

    #[test]
    fn retry_after_applies_to_later_pages_for_the_same_device() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        let other = Push { target: Target::Ntfy { topic: "other".to_owned() }, ..urgent() };
        throttle(&mut queues, urgent(), 20 * SECOND, now);
        for (seconds, expected) in [(19, vec![other.clone()]), (20, vec![urgent(), other.clone()])] {
            let now = now + seconds * SECOND;
            queues.evict(now);
            queues.add(urgent(), None, now);
            queues.add(other.clone(), None, now);
            assert_eq!(start(&mut queues, now), expected);
        }
        assert!(queues.services[&Service::Ntfy].retry_at.is_empty());
    }

    #[test]
    fn retry_after_of_web_push_delays_only_its_notification() {
        let mut queues = Queues::new(PushMetrics::default());
        let now = Instant::now();
        throttle(&mut queues, to_browser(), 20 * SECOND, now);
        throttle(&mut queues, to_browser(), MAX_WAIT + SECOND, now);
        assert_eq!(start(&mut queues, now + 19 * SECOND), []);
        assert_eq!(start(&mut queues, now + 20 * SECOND), [to_browser()]);
        assert_eq!(start(&mut queues, now + MAX_WAIT + SECOND), []);
    }
}
