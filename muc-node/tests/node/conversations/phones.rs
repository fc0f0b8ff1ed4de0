//! The login and the discovery of Monal and Conversations, as their sources describe them. Neither app runs here.

use anyhow::Result;
use warren_testkit::direct::{DOMAIN, DirectClient, DirectConfig, DirectNode};
use warren_xmpp::ns;

use super::{INFO, bookmarks, condition, start};

fn pubsub(request: &str) -> String {
    format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB)
}

/// Logs the Hatter in, who has a conversation with Alice. Returns its address too.
async fn log_in(node: &DirectNode) -> Result<(DirectClient, String)> {
    let mut hatter = node.login("hatter").await?;
    let room = start(&mut hatter, "alice").await?;
    hatter.enable_resumption().await?;
    let items = format!("<query xmlns='{}'/>", ns::DISCO_ITEMS);
    for (type_, to, request) in [
        ("get", None, "<query xmlns='jabber:iq:roster'/>"),
        ("get", Some(DOMAIN), INFO),
        ("get", Some(DOMAIN), &items),
        ("set", None, "<enable xmlns='urn:xmpp:carbons:2'/>"),
        ("get", None, "<blocklist xmlns='urn:xmpp:blocking'/>"),
        ("get", None, &pubsub("<items node='urn:xmpp:mds:displayed:0'/>")),
        (
            "set",
            None,
            "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>1</max><before/></set></query>",
        ),
    ] {
        assert_eq!(condition(&hatter.iq(type_, to, request).await?), "", "{request}");
    }
    hatter.send_initial_presence().await?;
    Ok((hatter, room))
}

/// Both apps read the bookmarks only if the account has these features of publish-subscribe, and `compatibility`.
async fn assert_bookmark_is_joined(features: &[&str], compatibility: &str) -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let (mut hatter, room) = log_in(&node).await?;
    let info = hatter.iq("get", None, INFO).await?;
    let children: Vec<_> = info.children().flat_map(|query| query.children()).collect();
    assert!(children.iter().any(|child| child.attr("category") == Some("pubsub") && child.attr("type") == Some("pep")));
    let wanted = features.iter().map(|feature| format!("{}#{feature}", ns::PUBSUB));
    for feature in wanted.chain([format!("urn:xmpp:bookmarks:1#{compatibility}")]) {
        assert!(children.iter().any(|child| child.attr("var") == Some(&feature)), "{feature}");
    }
    let list = bookmarks(&mut hatter).await?;
    assert!(list.contains(&room) && list.contains("autojoin"), "{list}");
    assert_eq!(condition(&hatter.iq("get", Some(&room), INFO).await?), "");
    hatter.join(&room, "Hatter").await.map(drop)
}

#[tokio::test]
async fn monal_finds_its_rooms() -> Result<()> {
    let features = "filtered-notifications publish-options publish subscribe create-nodes delete-items delete-nodes \
                    persistent-items retrieve-items auto-create item-ids multi-items";
    assert_bookmark_is_joined(&features.split(' ').collect::<Vec<_>>(), "compat-pep").await
}

#[tokio::test]
async fn conversations_finds_its_rooms() -> Result<()> {
    assert_bookmark_is_joined(&["publish-options", "config-node-max"], "compat").await
}

#[tokio::test]
async fn only_the_nodes_that_the_account_stores_can_be_created() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut hatter = node.login("hatter").await?;
    for (name, expected) in [
        ("http://jabber.org/protocol/nick", ""),
        ("urn:xmpp:bookmarks:1", "conflict"),
        ("eu.siacs.conversations.axolotl.devicelist", "forbidden"),
    ] {
        let response = hatter.iq("set", None, &pubsub(&format!("<create node='{name}'/>"))).await?;
        assert_eq!(condition(&response), expected, "{name}");
    }
    Ok(())
}
