//! All nodes restart one after the other while everybody talks: nobody comes or goes, and nothing is lost.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::crowd::{Crowd, Pace, TTL};

const ROOMS: usize = 100;
/// Somebody says something in one of the rooms: 250 messages a second.
const PACE: Duration = Duration::from_millis(4);
/// After this time a ping has proven what was said before (every second), and that is written (every second).
const PROVEN: Duration = Duration::from_secs(4);
/// From SIGTERM to the end of a node. Not even 10 s on a busy machine: that is what it gives up after.
const END: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_restart_while_everybody_talks() {
    let (crowd, first) = Crowd::gather(ROOMS, "roll-0").await;
    crowd.talk(Pace::Every(PACE));
    let mut nodes = [first, crowd.serve("roll-1"), crowd.serve("roll-2")];
    // What is not proven to have arrived is said once more by the next link: the joins must be, or they look like news.
    sleep(PROVEN).await;
    for at in [0, 1, 2] {
        let owner = crowd.owner(&nodes).await;
        let links = crowd.record().links.len();
        let stopped = Instant::now();
        nodes[at].signal("TERM");
        assert!(nodes[at].ended().await.success(), "{}", nodes[at].log());
        let took = stopped.elapsed();
        warren_testkit::figure!(
            "node {at}, {}, ended in {took:?}",
            if owner == at { "the owner" } else { "a standby" }
        );
        assert!(took < END, "it waited for what never came: {took:?}\n{}", nodes[at].log());
        nodes[at] = crowd.serve(&format!("roll-{at}"));
        crowd.owner(&nodes).await;
        crowd.all_heard().await;
        assert_eq!(crowd.record().presences, [""; 0], "after the restart of node {at}");
        assert_eq!(crowd.record().links.len() - links, usize::from(owner == at), "only the owner's end moves the link");
    }
    crowd.hush().await;
    let links = crowd.record().links.clone();
    assert!(!links.is_empty(), "the first node was the owner");
    for (ended, again) in links {
        warren_testkit::figure!("the link was away for {:?}", again - ended);
        assert!(again - ended < TTL, "its good-bye was not heard");
    }
    let (said, heard) = {
        let record = crowd.record();
        let sum = |of: fn(&crate::crowd::RoomTalk) -> usize| record.rooms.iter().map(of).sum::<usize>();
        (sum(|room| room.said), sum(|room| room.heard.len()))
    };
    warren_testkit::figure!("{said} messages, of which {} were heard twice", heard - said);
    crowd.check().await;
}
