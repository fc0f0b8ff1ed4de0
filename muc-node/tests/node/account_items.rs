//! Read positions and bookmarks of an account that has many.

use anyhow::{Result, ensure};
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode};

use crate::accounts::expect_text;

pub const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";

fn payload(node: &str, value: usize) -> String {
    if node == DISPLAYED {
        format!("<displayed xmlns='{DISPLAYED}'><stanza-id xmlns='urn:xmpp:sid:0' id='v{value:04}'/></displayed>")
    } else {
        format!("<conference xmlns='{BOOKMARKS}' name='v{value:04}' autojoin='false'/>")
    }
}

/// Returns the reply.
pub async fn publish(client: &mut DirectClient, node: &str, room: usize, value: usize) -> Result<String> {
    let item = format!("<item id='r{room}@rooms.lit'>{}</item>", payload(node, value));
    let request =
        format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='{node}'>{item}</publish></pubsub>");
    Ok(String::from(&client.iq("set", None, &request).await?))
}

/// Gives `user` a read position and a bookmark in each of `rooms`. Through a client, the rate limit would take minutes.
fn fill(node: &DirectNode, user: &str, rooms: usize) -> Result<()> {
    let mut store = rusqlite::Connection::open(node.store())?;
    let tx = store.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)?;
    for room in 0..rooms {
        for (collection, node) in [("displayed", DISPLAYED), ("bookmark", BOOKMARKS)] {
            let row = (user, collection, format!("r{room}@rooms.lit"), payload(node, 0).into_bytes());
            tx.execute("INSERT INTO account_item (account, collection, id, payload) VALUES (?1, ?2, ?3, ?4)", row)?;
        }
    }
    Ok(tx.commit()?)
}

pub async fn subscriber(node: &DirectNode, nodes: &[&str]) -> Result<DirectClient> {
    let mut client = node.login("alice").await?;
    client.send("<presence><c xmlns='http://jabber.org/protocol/caps' node='test' ver='1'/></presence>").await?;
    let request = expect_text(&mut client, "test#1").await?;
    let features = nodes.iter().map(|node| format!("<feature var='{node}+notify'/>")).collect::<Vec<_>>().concat();
    let query = format!("<query xmlns='http://jabber.org/protocol/disco#info'>{features}</query>");
    client.send(&format!("<iq type='result' id='{}'>{query}</iq>", request.attr("id").unwrap())).await?;
    client.iq("get", None, "<ping xmlns='urn:xmpp:ping'/>").await?;
    Ok(client)
}

#[tokio::test]
async fn each_change_of_an_item_is_announced_once_and_limits_count_the_other_items() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    drop(node.login("hatter").await?);
    fill(&node, "alice", 1000)?;
    let mut writer = node.login("alice").await?;
    let mut reader = subscriber(&node, &[DISPLAYED, BOOKMARKS]).await?;
    for (name, value) in [(DISPLAYED, 1), (BOOKMARKS, 2), (DISPLAYED, 0), (BOOKMARKS, 0)] {
        publish(&mut writer, name, 7, value).await?;
        // A write of another kind compares the whole account with what the sessions know.
        writer.iq("set", None, &format!("<query xmlns='jabber:iq:private'><a xmlns='a'>{name}</a></query>")).await?;
        let event = String::from(&expect_text(&mut reader, "pubsub#event").await?);
        ensure!(event.contains(name) && event.contains(&format!("v{value:04}")), "{event}");
    }
    let mut legacy = subscriber(&node, &["storage:bookmarks"]).await?;
    publish(&mut writer, BOOKMARKS, 7, 3).await?;
    let list = String::from(&expect_text(&mut legacy, "v0003").await?);
    assert_eq!(list.matches("<conference").count(), 1000);
    assert!(publish(&mut writer, BOOKMARKS, 1000, 0).await?.contains("payload-too-big"));
    Ok(())
}

mod system {
    use super::*;

    /// The CPU time of all threads, in nanoseconds.
    fn cpu_time(node: &DirectNode) -> Result<u64> {
        let mut total = 0;
        for thread in std::fs::read_dir(format!("/proc/{}/task", node.pid()))? {
            let times = std::fs::read_to_string(thread?.path().join("schedstat")).unwrap_or_default();
            total += times.split(' ').next().and_then(|time| time.parse::<u64>().ok()).unwrap_or(0);
        }
        Ok(total)
    }

    #[tokio::test]
    async fn update_of_an_item_costs_the_same_with_ten_rooms_and_with_a_thousand() -> Result<()> {
        let node = DirectConfig::default().start().await?;
        drop(node.login("hare").await?);
        let mut costs = Vec::new();
        for (user, rooms) in [("alice", 10), ("hatter", 1000)] {
            fill(&node, user, rooms)?;
            let mut client = node.login(user).await?;
            // The poll that follows a login may load the account once more.
            tokio::time::sleep(std::time::Duration::from_secs(2)).await;
            let before = cpu_time(&node)?;
            for value in 1..=75 {
                for name in [DISPLAYED, BOOKMARKS] {
                    let reply = publish(&mut client, name, value % 10, value).await?;
                    ensure!(!reply.contains("error"), "{reply}");
                }
            }
            costs.push((cpu_time(&node)? - before) / 150);
        }
        println!("nanoseconds for each update: {costs:?}");
        assert!(costs[1] < 2 * costs[0], "{costs:?}");
        Ok(())
    }
}
