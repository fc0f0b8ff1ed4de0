//! Limits the pages that one person gets from this node, across all rooms, and combines the excess.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::gcra::{Keyed, Rate};
use warren_model::notification::Notification;

/// The pages of one sender for one person. It is below [`RECIPIENT_RATE`], so that a flood delays no other sender.
const SENDER_RATE: Rate = Rate::new(3, Duration::from_mins(3));
const RECIPIENT_RATE: Rate = Rate::new(10, Duration::from_mins(5));
/// How long the excess waits for more. With the reading delay, it stays below the maximum age of a request.
pub(super) const COMBINING_PERIOD: Duration = Duration::from_secs(20);
/// A combined page shows one message. The others replace it if it has been seen or removed meanwhile.
const MAX_KEPT_PAGES: usize = 4;

#[derive(Default)]
struct Excess {
    messages: u64,
    /// From the least to the most important.
    pages: Vec<Arc<Notification>>,
}

/// A combined page, its replacements, and the names of the accounts that get it.
pub(super) type Combined = (Vec<Arc<Notification>>, Vec<String>);

#[derive(Default)]
pub(super) struct Pacer {
    /// By account and sender.
    senders: Keyed<(String, Option<BareJid>)>,
    recipients: Keyed<String>,
    excess: HashMap<String, Excess>,
}

impl Pacer {
    /// Returns whether the page may be sent now. Otherwise, it waits for [`Self::take_combined`].
    pub fn admit(&mut self, account: &str, page: &Arc<Notification>, now: Duration) -> bool {
        let pair = (account.to_owned(), page.sender.clone());
        if self.senders.get(&pair).fits_at(1, SENDER_RATE) <= now
            && self.recipients.get(account).fits_at(1, RECIPIENT_RATE) <= now
        {
            self.senders.update(&pair, now, |limiter| limiter.charge(1, SENDER_RATE, now));
            self.recipients.update(account, now, |limiter| limiter.charge(1, RECIPIENT_RATE, now));
            return true;
        }
        let excess = self.excess.entry(pair.0).or_default();
        excess.messages += page.count;
        excess.pages.push(page.clone());
        excess.pages.sort_by_key(|page| page.names_recipient);
        if excess.pages.len() > MAX_KEPT_PAGES {
            excess.pages.remove(0);
        }
        false
    }

    pub fn has_excess(&self) -> bool {
        !self.excess.is_empty()
    }

    /// Accounts with the same excess share one result, and thus the queries that check it.
    pub fn take_combined(&mut self) -> Vec<Combined> {
        let mut combined = BTreeMap::<_, Combined>::new();
        for (account, Excess { messages, pages }) in &self.excess {
            let identity: Vec<_> = pages.iter().map(Arc::as_ptr).collect();
            let with_count = |page: &Arc<Notification>| Arc::new(Notification { count: *messages, ..(**page).clone() });
            let (_, accounts) = combined
                .entry((identity, *messages))
                .or_insert_with(|| (pages.iter().rev().map(with_count).collect(), Vec::new()));
            accounts.push(account.clone());
        }
        self.excess = HashMap::new();
        combined.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(sender: &str, text: &str) -> Arc<Notification> {
        let sender: BareJid = format!("{sender}@example.org").parse().unwrap();
        let blank = Notification::expired_login(sender.clone());
        let names_recipient = text.starts_with('@');
        Arc::new(Notification {
            sender: Some(sender),
            text: text.into(),
            is_urgent: true,
            names_recipient,
            count: 1,
            ..blank
        })
    }

    #[test]
    fn flood_of_one_sender_is_combined_and_delays_no_other() {
        let mut pacer = Pacer::default();
        let mut sent = 0;
        for n in 0..60 {
            let page = page("eve", &if n == 9 { "@ann".to_owned() } else { n.to_string() });
            sent += ["ann", "bob"].iter().filter(|account| pacer.admit(account, &page, Duration::ZERO)).count();
        }
        assert_eq!(sent, 2 * 3);
        assert!(pacer.admit("ann", &page("siren", "fire"), Duration::ZERO));
        let [(pages, accounts)] = &pacer.take_combined()[..] else { panic!("both have the same excess") };
        assert_eq!(pages.iter().map(|page| &page.text).collect::<Vec<_>>(), ["@ann", "59", "58", "57"]);
        assert_eq!((pages[0].count, accounts.len()), (57, 2));
        assert!(!pacer.has_excess());
    }

    #[test]
    fn many_senders_share_the_limit_of_the_recipient() {
        let mut pacer = Pacer::default();
        let mut admit = |n: u32, seconds| pacer.admit("ann", &page(&n.to_string(), ""), Duration::from_secs(seconds));
        assert_eq!((0..30).filter(|n| admit(*n, 0)).count(), 10);
        assert!(admit(31, 30));
    }
}
