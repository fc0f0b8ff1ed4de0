//! The bytes of a failover on a ship's compact link to the standby, apart from the messages that one side lacks.

use std::time::Duration;

use warren_compact::{Codec, HelloOptions};
use warren_testkit::memory::to_xml;

use super::fleet::{A, B, Fleet, HUB, STANDBY};
use crate::federation::world::domain;

const NEW_TEXT: &str = "just before the failover";
const MAX_BYTES: usize = 1100;

fn fail_over(fleet: &mut Fleet) -> usize {
    fleet.clear_traffic();
    fleet.lose_hub();
    let bytes = [(A, STANDBY), (STANDBY, A)].map(|(from, to)| {
        let mut codec = Codec::new(&domain(from), warren_xmpp::Limits::default());
        codec.encode_hello(&domain(to), HelloOptions::default(), &mut Vec::new());
        let mut frames = Vec::new();
        for stanza in &fleet.carried_to[to] {
            let sender = stanza.head.from.as_ref().unwrap();
            if sender.domain().as_str() == domain(from) && sender.node().is_some() && !to_xml(stanza).contains(NEW_TEXT)
            {
                codec.encode_stanza(stanza, &mut frames).unwrap();
            }
        }
        frames.len()
    });
    fleet.reconnect();
    bytes.iter().sum()
}

/// The ship and the standby each get a message that the other lacks.
fn diverge(fleet: &mut Fleet) {
    fleet.cut(HUB, A, Duration::MAX);
    let text = format!("{NEW_TEXT} at {:?}", fleet.now);
    for site in [HUB, A] {
        fleet.write(site, "ann", &text);
    }
    fleet.wait(1);
}

#[test]
fn failover_of_a_quiet_or_changed_room_costs_about_a_kilobyte() {
    let mut fleet = Fleet::new();
    for site in [HUB, A, B].repeat(100) {
        fleet.say(site);
    }
    let quiet = fail_over(&mut fleet);
    diverge(&mut fleet);
    let changed = fail_over(&mut fleet);
    fleet.assert_settled();

    warren_testkit::figure!("bytes of a failover: quiet {quiet}, changed {changed}");
    assert!(quiet.max(changed) <= MAX_BYTES, "{quiet}, {changed}");
}
