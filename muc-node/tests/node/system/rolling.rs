//! A rolling restart of all nodes under load loses no message and causes no joins or leaves.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::common::MAX_HANDOVER_TIME;
use crate::crowd::{Crowd, Pace};

const ROOMS: usize = 100;
/// The interval between messages across all rooms: 250 messages per second.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(4);
/// The time that a node needs to confirm the delivery of its output with a ping, and to store that confirmation. It
/// sends pings once a second, and stores confirmations once a second.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(4);
/// The time allowed from SIGTERM to exit. It is below the 10 s after which a node abandons its graceful shutdown.
const MAX_SHUTDOWN_TIME: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_under_load_loses_no_message() {
    let (crowd, first) = Crowd::start(ROOMS, "roll-0").await;
    crowd.set_pace(Pace::Every(MESSAGE_INTERVAL));
    let mut nodes = [first, crowd.serve("roll-1"), crowd.serve("roll-2")];
    // A node that takes over the rooms resends all output whose delivery is unconfirmed. Wait until the join presences
    // are confirmed, or the test would see them again as new presences.
    sleep(CONFIRMATION_DELAY).await;
    for slot in [0, 1, 2] {
        let owner = crowd.wait_for_owner(&nodes).await;
        let reconnects = crowd.observations().reconnects.len();
        let stopped = Instant::now();
        nodes[slot].signal("TERM");
        assert!(nodes[slot].wait_for_exit().await.success(), "{}", nodes[slot].log());
        let elapsed = stopped.elapsed();
        warren_testkit::figure!(
            "node {slot}, {}, exited in {elapsed:?}",
            if owner == slot { "the owner" } else { "a standby" }
        );
        assert!(elapsed < MAX_SHUTDOWN_TIME, "the shutdown was too slow: {elapsed:?}\n{}", nodes[slot].log());
        nodes[slot] = crowd.serve(&format!("roll-{slot}"));
        crowd.wait_for_owner(&nodes).await;
        crowd.wait_for_delivery().await;
        assert_eq!(crowd.observations().presences, [""; 0], "after the restart of node {slot}");
        assert_eq!(
            crowd.observations().reconnects.len() - reconnects,
            usize::from(owner == slot),
            "only stopping the owner moves the link"
        );
    }
    crowd.stop_and_drain().await;
    let reconnects = crowd.observations().reconnects.clone();
    assert!(!reconnects.is_empty(), "the first node was the owner");
    for (ended, reconnected) in reconnects {
        warren_testkit::figure!("the link was down for {:?}", reconnected - ended);
        assert!(reconnected - ended < MAX_HANDOVER_TIME, "the rooms were not handed over");
    }
    let (sent, received) = {
        let record = crowd.observations();
        let sum = |of: fn(&crate::crowd::RoomTraffic) -> usize| record.rooms.iter().map(of).sum::<usize>();
        (sum(|room| room.sent), sum(|room| room.received.len()))
    };
    warren_testkit::figure!("{sent} messages, of which {} were delivered twice", received - sent);
    crowd.check().await;
}
