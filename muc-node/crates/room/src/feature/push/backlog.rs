//! Combines the ordinary messages that arrive late or above the rate limit into one notification for each user.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::notification::{Notification, Reason};

use super::audience::{Audience, Readers};
use super::request;
use super::tracked::{Lookup, Revision, Tracked};
use crate::feature::notify::late::{GATHER_PERIOD, MIN_INTERVAL};
use crate::state::Outbox;

/// A notification shows the newest message. The others replace it if it is removed or blocked.
const MAX_KEPT_MESSAGES: usize = 3;

/// The messages for one audience.
#[derive(Debug, Default)]
struct Waiting {
    count: u64,
    newest: Vec<Tracked>,
}

/// The messages for one user.
#[derive(Default)]
struct Total {
    /// The index of the message with the strongest reason, and that reason.
    shown: Option<(usize, Reason)>,
    /// All messages, if the user is a follower.
    followed: u64,
    mentions: u64,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    audiences: BTreeMap<Audience, Waiting>,
    /// While no message waits, this is the earliest time for the next notification.
    due: Duration,
    pub lookup: Lookup,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.audiences.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        (!self.is_empty() && !self.lookup.is_reading()).then_some(self.due)
    }

    pub(super) fn add(&mut self, audiences: Vec<Audience>, message: &Tracked, now: Duration) {
        if self.is_empty() {
            self.due = self.due.max(now + GATHER_PERIOD);
        }
        let is_for_everyone = audiences.contains(&Audience::Everyone);
        for audience in audiences {
            let is_counted_elsewhere = is_for_everyone && matches!(audience, Audience::User(_));
            let waiting = self.audiences.entry(audience).or_default();
            waiting.count += u64::from(!is_counted_elsewhere);
            if waiting.newest.len() == MAX_KEPT_MESSAGES {
                waiting.newest.remove(0);
            }
            waiting.newest.push(message.clone());
        }
    }

    pub(super) fn revise(&mut self, revision: &Revision) {
        for waiting in self.audiences.values_mut() {
            if let Some(at) = waiting.newest.iter().rposition(|message| message.is_target_of(revision))
                && !waiting.newest[at].apply(revision)
            {
                waiting.newest.remove(at);
                waiting.count = waiting.count.saturating_sub(1);
            }
        }
    }

    pub(super) fn send_due(&mut self, readers: Readers<'_>, outbox: &mut Outbox) {
        let view = readers.view;
        if self.deadline().is_none_or(|due| due > view.now.mono) {
            return;
        }
        let wanted = self.audiences.values().flat_map(|waiting| &waiting.newest).map(|message| message.seq).collect();
        let Some(rows) = self.lookup.poll(&wanted, view, outbox) else { return };
        self.due = view.now.mono + MIN_INTERVAL;
        let mut messages: Vec<Notification> = Vec::new();
        let mut totals: BTreeMap<BareJid, Total> = BTreeMap::new();
        for (audience, waiting) in std::mem::take(&mut self.audiences) {
            let newest: Vec<_> = waiting.newest.iter().filter_map(|message| message.render(view, &rows)).collect();
            for user in readers.among(&audience) {
                let Some(at) = newest.iter().rposition(|(logged, _)| readers.accepts(&user, logged)) else { continue };
                let reason = readers.reason(&audience, &user);
                let total = totals.entry(user).or_default();
                total.shown = Some((messages.len() + at, reason));
                if audience == Audience::Followers {
                    total.followed = waiting.count;
                } else {
                    total.mentions += waiting.count;
                }
            }
            messages.extend(newest.into_iter().map(|(_, notification)| notification));
        }
        let mut combined = BTreeMap::<_, Vec<_>>::new();
        for (user, Total { shown, followed, mentions }) in totals {
            let Some((shown, reason)) = shown else { continue };
            combined.entry((shown, followed.max(mentions).max(1))).or_default().push((user, reason));
        }
        for ((shown, count), recipients) in combined {
            request(readers, Notification { count, ..messages[shown].clone() }, None, recipients, outbox);
        }
    }
}
