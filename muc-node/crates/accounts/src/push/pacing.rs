//! Limits the pages that one person gets from this node, across all rooms.
//!
//! A refused page stays due in its room, which combines it with later ones and requests it again. Reminders never
//! delay a first page.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::UnixMs;
use warren_model::notification::{Notification, pause_after};

/// The sliding window to which all limits apply.
pub(super) const WINDOW: Duration = Duration::from_mins(1);
/// It is below [`MAX_PAGES`], so that a flood delays no other sender.
const MAX_PAGES_PER_SENDER: usize = 10;
/// Above its limit, a sender still gets one page in this time, so that the next alert need not wait for the whole window.
const FLOOD_INTERVAL: Duration = Duration::from_secs(6);
const MAX_PAGES: usize = 20;
/// How often a waiting room asks whether its turn has come.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A room that stops asking for this long loses its place, because its alerts have ended.
const PLACE_LIFETIME: Duration = Duration::from_secs(10);
/// Further rooms wait behind these, in no order.
const MAX_WAITING_ROOMS: usize = 256;

#[derive(Default)]
pub(super) struct Pacer(HashMap<BareJid, Person>);

#[derive(Default)]
struct Person {
    /// Oldest first.
    admitted: Vec<Request>,
    /// The latest request of each room that the page limits have refused, in the order of their first refusals.
    waiting: Vec<Request>,
}

struct Request {
    page: Arc<Notification>,
    due: UnixMs,
    at: Duration,
}

impl Pacer {
    /// Counts a page that may be sent now, or returns the time after which its room should ask again.
    pub fn admit(
        &mut self,
        user: &BareJid,
        page: &Arc<Notification>,
        due: UnixMs,
        now: Duration,
    ) -> Result<(), Duration> {
        let person = self.0.entry(user.clone()).or_default();
        person.expire(now);
        let pause = person.pause_ends_at(page).saturating_sub(now);
        if !pause.is_zero() {
            return Err(pause);
        }
        let request = Request { page: page.clone(), due, at: now };
        let place = person.waiting.iter().position(|waiting| waiting.page.room == page.room);
        if person.has_allowance(page, place.unwrap_or(person.waiting.len()), now) {
            person.waiting.retain(|waiting| waiting.page.room != page.room);
            person.admitted.push(request);
            return Ok(());
        }
        match place {
            Some(place) => person.waiting[place] = request,
            None if person.waiting.len() < MAX_WAITING_ROOMS => person.waiting.push(request),
            None => {}
        }
        Err(POLL_INTERVAL)
    }

    /// Forgets an admitted page that has reached no device.
    pub fn refund(&mut self, user: &BareJid, room: &BareJid, due: UnixMs) {
        if let Some(person) = self.0.get_mut(user) {
            person.admitted.retain(|admitted| admitted.due != due || admitted.page.room != *room);
        }
    }

    pub fn evict_idle(&mut self, now: Duration) {
        self.0.retain(|_, person| {
            person.expire(now);
            !person.admitted.is_empty() || !person.waiting.is_empty()
        });
    }
}

impl Person {
    fn expire(&mut self, now: Duration) {
        self.admitted.retain(|request| now < request.at + WINDOW);
        self.waiting.retain(|request| now < request.at + PLACE_LIFETIME);
    }

    fn pause_ends_at(&self, page: &Notification) -> Duration {
        let mut alerts = 0_u64;
        let mut last_at = Duration::ZERO;
        for Request { page: earlier, at, .. } in &self.admitted {
            if earlier.room == page.room
                && earlier.sender == page.sender
                && (is_reminder(page) || !is_reminder(earlier))
            {
                alerts = alerts.saturating_add(earlier.count);
                last_at = *at;
            }
        }
        last_at + pause_after(alerts)
    }

    /// Whether the limits leave a page after one for each of the first `rooms_ahead` waiting rooms. Reminders have an
    /// allowance of their own, so that a flood of first pages cannot starve them.
    fn has_allowance(&self, page: &Notification, rooms_ahead: usize, now: Duration) -> bool {
        let mut by_sender = HashMap::<_, usize>::new();
        for request in self.admitted.iter().chain(&self.waiting[..rooms_ahead]) {
            if is_reminder(&request.page) == is_reminder(page) {
                *by_sender.entry(&request.page.sender).or_default() += 1;
            }
        }
        let total: usize = by_sender.values().map(|pages| MAX_PAGES_PER_SENDER.min(*pages)).sum();
        let is_rival =
            |other: &Request| other.page.sender == page.sender && is_reminder(&other.page) == is_reminder(page);
        let has_paused = !self.waiting[..rooms_ahead].iter().any(is_rival)
            && !self.admitted.iter().any(|other| is_rival(other) && now < other.at + FLOOD_INTERVAL);
        total < MAX_PAGES
            && (has_paused || by_sender.get(&page.sender).is_none_or(|pages| *pages < MAX_PAGES_PER_SENDER))
    }
}

fn is_reminder(page: &Notification) -> bool {
    page.attempt > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn jid(name: &str) -> BareJid {
        format!("{name}@example.org").parse().unwrap()
    }

    /// A room that pages Ann for one sender. Times are in milliseconds.
    struct Room {
        page: Notification,
        fired_at: Vec<u64>,
        covered: usize,
        retry_at: u64,
        paged_at: Vec<u64>,
        longest_delay: u64,
    }

    fn room(name: &str, sender: &str, fired_at: impl IntoIterator<Item = u64>) -> Room {
        let page = Notification { sender: Some(jid(sender)), ..Notification::expired_login(jid(name)) };
        let fired_at = fired_at.into_iter().collect();
        Room { page, fired_at, covered: 0, retry_at: 0, paged_at: Vec::new(), longest_delay: 0 }
    }

    fn every(interval: u64, count: u64) -> impl Iterator<Item = u64> {
        (0..count).map(move |n| n * interval)
    }

    /// Runs until pages have covered all alerts. The first rooms always ask first.
    fn run(rooms: &mut [Room]) {
        let mut pacer = Pacer::default();
        let ann = jid("ann");
        for now in every(100, 12_000) {
            for room in rooms.iter_mut().filter(|room| room.retry_at <= now) {
                let count = room.fired_at.partition_point(|at| *at <= now) - room.covered;
                if count == 0 {
                    continue;
                }
                let page = Arc::new(Notification { count: count as u64, ..room.page.clone() });
                if let Err(wait) = pacer.admit(&ann, &page, UnixMs(now), Duration::from_millis(now)) {
                    room.retry_at = now + u64::try_from(wait.as_millis()).unwrap();
                } else {
                    room.longest_delay = room.longest_delay.max(now - room.fired_at[room.covered]);
                    room.covered += count;
                    room.paged_at.push(now);
                }
            }
        }
        assert!(rooms.iter().all(|room| room.covered == room.fired_at.len()));
    }

    fn most_pages_in_a_minute(rooms: &[Room]) -> usize {
        let times: Vec<u64> = rooms.iter().flat_map(|room| room.paged_at.clone()).collect();
        times.iter().map(|start| times.iter().filter(|at| (*start..start + 60_000).contains(at)).count()).max().unwrap()
    }

    #[test]
    fn storm_of_a_thousand_alerts_becomes_five_pages_and_delays_no_other_sender_or_room() {
        let mut rooms =
            [room("ops", "siren", every(60, 1000)), room("ops", "bob", [20_000]), room("db", "siren", [20_000])];
        run(&mut rooms);
        assert_eq!(rooms[0].paged_at.len(), 5);
        assert_eq!(rooms.map(|room| room.longest_delay.div_ceil(1000)), [30, 0, 0]);
    }

    #[test]
    fn each_of_ten_alerts_in_quick_succession_is_covered_within_five_seconds() {
        for interval in every(100, 60) {
            let mut one_room = [room("ops", "siren", every(interval, 10))];
            let mut ten_rooms: Vec<_> =
                every(interval, 10).zip(0..).map(|(at, n)| room(&n.to_string(), "siren", [at])).collect();
            run(&mut one_room);
            run(&mut ten_rooms);
            assert!(one_room.iter().chain(&ten_rooms).all(|room| room.longest_delay <= 5000), "{interval}");
        }
    }

    #[test]
    fn eleventh_page_of_one_sender_waits_for_seconds() {
        let mut rooms: Vec<_> = every(100, 11).zip(0..).map(|(at, n)| room(&n.to_string(), "siren", [at])).collect();
        run(&mut rooms);
        assert_eq!(rooms[10].longest_delay, 6000);
    }

    #[test]
    fn flood_of_one_sender_in_many_rooms_is_bounded_and_starves_no_room() {
        let mut rooms: Vec<_> = (0..30).map(|n| room(&n.to_string(), "eve", every(1000, 600))).collect();
        rooms.push(room("ops", "siren", [90_000]));
        run(&mut rooms);
        assert_eq!(rooms.pop().unwrap().longest_delay, 0);
        assert_eq!(most_pages_in_a_minute(&rooms), 19, "ten at once, and then one every six seconds");
        for room in &mut rooms {
            room.paged_at.retain(|at| *at >= 60_000);
        }
        assert_eq!(most_pages_in_a_minute(&rooms), MAX_PAGES_PER_SENDER + 1);
        assert!(rooms.iter().all(|room| room.longest_delay < 200_000), "thirty rooms take turns in three minutes");
    }

    #[test]
    fn many_senders_share_the_limit_of_the_person_in_turns() {
        let mut rooms: Vec<_> = (0..40).map(|n| room(&n.to_string(), &n.to_string(), every(1000, 600))).collect();
        run(&mut rooms);
        assert_eq!(most_pages_in_a_minute(&rooms), MAX_PAGES);
        assert!(rooms.iter().all(|room| room.longest_delay < 140_000), "forty rooms take turns in two minutes");
    }

    fn admit(pacer: &mut Pacer, name: &str, attempt: u8, count: u64, now: Duration) -> Result<(), Duration> {
        let page = Notification { attempt, count, ..room(name, "siren", []).page };
        pacer.admit(&jid("ann"), &page.into(), UnixMs(1), now)
    }

    #[test]
    fn reminders_wait_for_first_pages_and_never_delay_them() {
        let mut pacer = Pacer::default();
        for n in 0..MAX_PAGES_PER_SENDER {
            assert_eq!(admit(&mut pacer, &n.to_string(), 2, 1000, SECOND), Ok(()));
        }
        assert_eq!(admit(&mut pacer, "0", 1, 1000, SECOND), Ok(()));
        assert_eq!(admit(&mut pacer, "ops", 1, 4, SECOND), Ok(()));
        assert_eq!(admit(&mut pacer, "ops", 2, 1, SECOND), Err(2 * SECOND));
    }

    #[test]
    fn page_that_reached_no_device_delays_nothing() {
        let mut pacer = Pacer::default();
        assert_eq!(admit(&mut pacer, "ops", 1, 1000, SECOND), Ok(()));
        pacer.refund(&jid("ann"), &jid("ops"), UnixMs(1));
        assert_eq!(admit(&mut pacer, "ops", 1, 1000, SECOND), Ok(()));
        assert_eq!(admit(&mut pacer, "ops", 1, 1, SECOND), Err(30 * SECOND));
    }

    #[test]
    fn rooms_that_stop_asking_lose_their_places() {
        let mut pacer = Pacer::default();
        let admitted = (0..1000).filter(|n| admit(&mut pacer, &n.to_string(), 1, 1, SECOND).is_ok());
        assert_eq!(admitted.count(), MAX_PAGES_PER_SENDER);
        assert_eq!(pacer.0[&jid("ann")].waiting.len(), MAX_WAITING_ROOMS);
        assert_eq!(admit(&mut pacer, "ops", 1, 1, SECOND + WINDOW), Ok(()));
        pacer.evict_idle(SECOND + 2 * WINDOW);
        assert!(pacer.0.is_empty());
    }
}
