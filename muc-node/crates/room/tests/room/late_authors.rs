//! Messages that arrive after their author has left.

use std::time::Duration;

use warren_model::LogKind;

use crate::harness::NOW;
use crate::three_sites::{SHIP, SHORE, site_config, three_sites};

#[test]
fn late_message_from_a_clock_that_is_far_ahead_does_not_list_its_absent_author_on_further_sites() {
    let mut sites = three_sites(None, site_config, NOW.wall.plus(Duration::from_hours(24)));
    sites.drops_ordered = true;
    sites.act(SHIP, |room| room.join("visitor@s0.lit/r", "visitor"));
    sites.act(SHIP, |room| room.send_message("visitor@s0.lit/r", "<body>position report</body>"));
    sites.act(SHIP, |room| room.leave("visitor@s0.lit/r", "visitor"));
    sites.drops_ordered = false;
    sites.wait(60);
    assert!(sites.rooms[SHORE].log_contains("position report"));
    let has_joined = sites.rooms[SHORE].log().iter().any(|row| row.kind == LogKind::Join && &*row.nick == "visitor");
    assert!(!has_joined, "{}", sites.shown(SHORE));
}
