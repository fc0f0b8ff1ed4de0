//! Runs the jobs of each account in order, so that a client's requests take effect in order.
//!
//! An account has a task for as long as it has jobs. The jobs of different accounts compete only within their [`Lane`],
//! so a read never waits for another account's write.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::OptionFuture;
use jid::{BareJid, Jid};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use warren_gateway::account::{Needs, concerns_positions};
use warren_model::gcra::{Keyed, Rate};
use warren_os::clock;
use warren_xmpp::Stanza;

use super::conversations::Inquiry;
use super::{Accounts, Error, Result};

/// Enough for the first three requests of 10,000 web clients.
const MAX_QUEUED_JOBS: usize = 32_768;
/// Logins and commands use the same connections, and wait behind at most this many jobs of each lane.
const JOBS_PER_LANE: usize = 4;
/// The rate limit for the requests of one user or occupant. The burst covers the vCards of a large room.
const REQUEST_RATE: Rate = Rate::per_second(50).with_burst(Duration::from_secs(20));
/// The number of requests that a write or a search counts as. Each KiB of a request counts as one more.
pub(super) const WRITE_COST: usize = 5;
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

pub(super) enum Job {
    /// An IQ for the account.
    Request(Stanza),
    /// An IQ that changes the read position in this chat.
    Position(Jid, Stanza),
    /// A message that no session has received.
    Message(Stanza),
    /// A stanza of one of the account's sessions that concerns a private conversation.
    Conversation(Stanza),
    /// The account's request for an upload slot.
    Slot(Stanza),
    Reload,
    DeliverMessages,
}

#[derive(Clone, Copy)]
enum Lane {
    Read,
    Write,
    /// Most of these jobs only read, but they cannot tell in advance.
    Conversation,
}

pub(super) struct Queues {
    runtime: Handle,
    by_account: Mutex<HashMap<BareJid, Queue>>,
    unfinished: watch::Sender<usize>,
    lanes: [Semaphore; 3],
    requesters: Mutex<Keyed<Jid>>,
}

struct Queue {
    /// When the running job was queued.
    oldest: Duration,
    waiting: VecDeque<(Duration, Job)>,
}

impl Queues {
    pub fn new(runtime: Handle) -> Self {
        Self {
            runtime,
            by_account: Mutex::default(),
            unfinished: watch::Sender::default(),
            lanes: [(); 3].map(|()| Semaphore::new(JOBS_PER_LANE)),
            requesters: Mutex::default(),
        }
    }

    /// Whether another job may be queued.
    pub fn has_room(&self) -> bool {
        *self.unfinished.borrow() < MAX_QUEUED_JOBS
    }

    /// Counts a request, unless the requester is over its limit.
    pub fn admit(&self, requester: &Jid, cost: usize) -> bool {
        let now = clock::boot();
        let mut requesters = self.requesters.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = requesters.get(requester).ready_at(REQUEST_RATE) <= now;
        if fits {
            requesters.update(requester, now, |limiter| limiter.charge(cost, REQUEST_RATE, now));
        }
        fits
    }

    /// Counts a write that does not pass through a queue.
    pub fn admit_write(&self, account: &BareJid, bytes: usize) -> Result<()> {
        if self.admit(&account.clone().into(), WRITE_COST + (bytes >> 10)) {
            return Ok(());
        }
        Err(Error::Throttled("too many changes to the account: try again in a minute".to_owned()))
    }

    /// Ends the account's running job, and takes its next one.
    fn advance(&self, account: &BareJid) -> Option<Job> {
        self.unfinished.send_modify(|jobs| *jobs -= 1);
        let mut by_account = self.by_account();
        let queue = by_account.get_mut(account)?;
        let Some((queued_at, job)) = queue.waiting.pop_front() else {
            by_account.remove(account);
            return None;
        };
        queue.oldest = queued_at;
        Some(job)
    }

    fn by_account(&self) -> MutexGuard<'_, HashMap<BareJid, Queue>> {
        self.by_account.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Accounts {
    /// Queues a job. The caller checks [`Queues::has_room`] first.
    pub(super) fn enqueue(&self, account: &BareJid, job: Job) {
        let queues = &self.0.queues;
        let now = clock::boot();
        queues.unfinished.send_modify(|jobs| *jobs += 1);
        let mut by_account = queues.by_account();
        if let Some(queue) = by_account.get_mut(account) {
            return queue.waiting.push_back((now, job));
        }
        by_account.insert(account.clone(), Queue { oldest: now, waiting: VecDeque::new() });
        drop(by_account);
        let accounts = self.clone();
        let account = account.clone();
        queues.runtime.spawn(async move {
            let mut next = Some(job);
            while let Some(job) = next {
                accounts.run_job(&account, job).await;
                next = accounts.0.queues.advance(&account);
            }
        });
    }

    /// Waits until no job and no read position is left.
    pub(super) async fn flush(&self) {
        drop(self.0.queues.unfinished.subscribe().wait_for(|jobs| *jobs == 0).await);
        self.0.positions.await_all().await;
    }

    async fn run_job(&self, account: &BareJid, job: Job) {
        if matches!(&job, Job::Request(iq) if concerns_positions(iq)) {
            self.0.positions.await_account(account).await;
        }
        let lane = self.lane_of(&job).map(|lane| self.0.queues.lanes[lane as usize].acquire());
        let _permit = OptionFuture::from(lane).await;
        // The box keeps the tasks small that wait for a permit.
        Box::pin(self.execute(account, job)).await;
    }

    /// `None` if the job does not wait for the store.
    fn lane_of(&self, job: &Job) -> Option<Lane> {
        Some(match job {
            Job::Position(..) => return None,
            Job::Conversation(_) => Lane::Conversation,
            Job::Request(iq) if Inquiry::parse(iq).is_some() || self.message_to_resend(iq).is_some() => {
                Lane::Conversation
            }
            Job::Request(iq) if Needs::of(iq) != Needs::Write && self.inviting_room(iq).is_none() => Lane::Read,
            Job::Reload => Lane::Read,
            Job::Request(_) | Job::Message(_) | Job::Slot(_) | Job::DeliverMessages => Lane::Write,
        })
    }

    async fn execute(&self, account: &BareJid, job: Job) {
        match job {
            Job::Request(iq) => self.answer(account, &iq).await.unwrap_or_else(|error| self.refuse(&iq, &error)),
            Job::Position(chat, iq) => self.submit_position(account, chat, iq),
            Job::Message(stanza) => {
                self.store_message(&stanza).await.unwrap_or_else(|error| self.refuse(&stanza, &error));
            }
            Job::Conversation(stanza) => self.handle_conversation_stanza(stanza).await,
            Job::Slot(iq) => self.answer_slot_request(account.clone(), &iq).await,
            Job::Reload => {
                if let Err(error) = self.reload(account, &self.0.readers).await {
                    self.online().disconnect(account, &error.to_string(), &*self.0.host);
                }
            }
            // After a failure, which has been logged, the messages wait for the next session.
            Job::DeliverMessages => drop(self.deliver_messages(account).await),
        }
    }
}

pub(super) async fn report_delay(accounts: Accounts) {
    loop {
        sleep(REPORT_INTERVAL).await;
        let oldest_job = accounts.0.queues.by_account().values().map(|queue| queue.oldest).min();
        let oldest = oldest_job.into_iter().chain(accounts.0.positions.oldest()).min();
        accounts.0.host.report_request_delay(oldest.map_or(Duration::ZERO, |at| clock::boot().saturating_sub(at)));
    }
}
