//! A failover to the standby and the return, with wrong clocks and with a crash after each step.

use super::fleet::Fleet;
use super::oracle;
use super::plan::Shape;
use super::plan::Step::{self, EnablePages, Heal, Isolate, Mute, Restart, Say, Skew, Wait};

const DAY_SECONDS: u64 = 86_400;
const WITH_PEOPLE: [usize; 3] = [0, 2, 3];

/// The hub passes its last messages to only one ship. Each site with people then writes during each phase.
fn steps() -> Vec<Step> {
    let phases: [&[Step]; 7] = [
        &[Wait(1000)],
        &[Mute(0, 1), Mute(0, 3), Wait(1000)],
        &[Isolate(0), Wait(5300)],
        &[Wait(400)],
        &[Wait(30_000)],
        &[Heal(0), Wait(5500)],
        &[Wait(20_000)],
    ];
    let mut steps = Vec::new();
    for (round, phase) in phases.into_iter().enumerate() {
        // Every third number is urgent, so the authors take turns at it.
        steps.extend(WITH_PEOPLE.into_iter().zip(round * 4..).map(|(site, number)| Say(site, number)));
        steps.extend(phase);
    }
    steps
}

fn check(ahead: usize, steps: &[Step]) {
    let mut fleet = Fleet::new(Shape::Standby);
    [EnablePages, Skew(ahead, DAY_SECONDS)].iter().chain(steps).for_each(|step| fleet.perform(*step));
    let context = format!("site {ahead} is ahead, {steps:?}");
    assert_eq!(oracle::judge(&mut fleet).expect(&context), [], "{context}");
    let is_urgent = |number: &usize| number.is_multiple_of(3);
    let urgent: Vec<_> = fleet.written.keys().copied().filter(|it| *it < 100 && is_urgent(it)).collect();
    for site in WITH_PEOPLE {
        let stored: Vec<_> = fleet.stored(site).into_iter().map(|(number, _)| number).collect();
        for author in WITH_PEOPLE {
            let own = stored.iter().filter(|it| **it < 100 && !is_urgent(it) && fleet.written[it].site == author);
            assert!(own.is_sorted(), "site {site} has {stored:?}, {context}");
        }
        let pushes = fleet.network.sites[site].pushes.iter().map(|push| &push.notification);
        let pages = pushes.filter(|it| it.is_urgent && it.attempt == 1 && !it.is_clearing());
        assert_eq!(pages.map(|page| page.count).sum::<u64>(), urgent.len() as u64, "site {site}, {context}");
    }
}

#[test]
fn failover_keeps_each_author_s_order_and_pages_once_with_clocks_a_day_apart() {
    (0..4).for_each(|ahead| check(ahead, &steps()));
}

#[test]
fn failover_does_so_with_a_crash_after_each_step() {
    let steps = steps();
    for (at, _) in steps.iter().enumerate().filter(|(_, step)| matches!(step, Wait(_))) {
        for site in 0..4 {
            check(at % 4, &[&steps[..=at], &[Restart(site)], &steps[at + 1..]].concat());
        }
    }
}
