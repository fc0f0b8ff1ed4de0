use proptest::prelude::*;

use super::*;

const START: UnixMs = UnixMs(1 << 40);

/// Drives a tracker as a room does: after each change, and at each deadline.
struct Driver {
    tracker: Tracker,
    timing: Timing,
    now: Now,
    posted: Vec<(Duration, Announcement)>,
}

impl Driver {
    fn new(timers: PeerTimers) -> Self {
        let now = Now { mono: Duration::ZERO, wall: START };
        Self { tracker: Tracker::new(Episode::default(), now), timing: Timing::of(timers), now, posted: Vec::new() }
    }

    fn run(&mut self, connection: Connection, time: Duration) {
        let end = self.now.mono + time;
        loop {
            let due = self.tracker.advance(connection, true, self.timing, self.now);
            self.posted.extend(due.map(|announcement| (self.now.mono, announcement)));
            let deadline = self.tracker.deadline().filter(|at| *at <= end);
            assert!(deadline.is_none_or(|at| at > self.now.mono), "the deadline must lie in the future");
            let mono = deadline.unwrap_or(end);
            self.now = Now { mono, wall: START.plus(mono) };
            if deadline.is_none() {
                return;
            }
        }
    }
}

fn connection() -> impl Strategy<Value = Connection> {
    prop_oneof![
        4 => Just(Connection::Down(Fault::Unreachable, START)),
        1 => Just(Connection::Down(Fault::Refused, START)),
        2 => Just(Connection::Recovering),
        6 => Just(Connection::Up),
        1 => Just(Connection::Unused),
    ]
}

fn seconds() -> impl Strategy<Value = u64> {
    prop_oneof![0..40_u64, 0..900_u64]
}

#[test]
fn messages_missed_by_a_detached_copy_are_late_only_if_its_occupants_stayed() {
    for have_stayed in [true, false] {
        let mut driver = Driver::new(PeerTimers::default());
        driver.tracker.need_messages_since(START);
        driver.tracker.track_detachment(true, true);
        driver.run(Connection::Unused, Duration::from_mins(1));
        driver.tracker.track_detachment(true, have_stayed);
        driver.tracker.need_messages_since(driver.now.wall);
        driver.tracker.track_detachment(false, true);
        driver.tracker.record_message(START, true, driver.timing, driver.now);
        assert_eq!(driver.tracker.episode().late.is_some(), have_stayed);
    }
}

#[test]
fn thresholds_grow_with_the_timers_of_a_slow_link() {
    let mut driver = Driver::new(PeerTimers::SLOW);
    driver.tracker.record_message(UnixMs(START.0 - 59_000), false, driver.timing, driver.now);
    driver.run(Connection::Down(Fault::Unreachable, START), Duration::from_secs(119));
    driver.run(Connection::Up, Duration::from_hours(1));
    assert_eq!(driver.posted, []);
    driver.run(Connection::Down(Fault::Unreachable, START), Duration::from_mins(2));
    assert_eq!(driver.posted.len(), 1);
}

proptest! {
    #[test]
    fn notices_are_rare_and_account_for_every_late_message(
        steps in prop::collection::vec((connection(), seconds(), 0..3_u8, 0..20_u8), 0..200),
    ) {
        let mut driver = Driver::new(PeerTimers::default());
        let mut late_messages = 0;
        for (connection, seconds, late, restart) in steps {
            if restart == 0 {
                driver.tracker = Tracker::new(driver.tracker.episode().clone(), driver.now);
            }
            if late == 0 && matches!(connection, Connection::Up | Connection::Recovering) {
                driver.tracker.record_message(UnixMs(START.0 - 60_000), true, driver.timing, driver.now);
                late_messages += 1;
            }
            driver.run(connection, Duration::from_secs(seconds));
        }
        driver.run(Connection::Up, Duration::from_hours(1));

        for window in driver.posted.windows(6) {
            prop_assert!(window[0].0 + driver.timing.stable_after <= window[5].0, "a flood: {window:?}");
        }
        let reported = driver.posted.iter().filter_map(|(_, announcement)| match announcement {
            Announcement::Ended(_, late) => late.map(|late| late.count),
            _ => None,
        });
        prop_assert_eq!(reported.sum::<u64>(), late_messages);
        let is_closed = driver.posted.last().is_none_or(|(_, last)| matches!(last, Announcement::Ended(..)));
        prop_assert!(is_closed);
    }
}
