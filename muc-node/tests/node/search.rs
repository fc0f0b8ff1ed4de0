//! Search through a running node, with its index.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use rusqlite::Connection;
use warren_model::search::Term;
use warren_store::conformance::search::has_term;
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode, ROOM};

use crate::common::{eventually, ok_on};

pub fn config() -> DirectConfig {
    DirectConfig::default().service("limits: {messagesPerSecond: 1000, stanzasPerSecond: 1000}")
}

/// Fills the first block of the index. Returns Alice's client.
pub async fn talk(node: &DirectNode) -> Result<DirectClient> {
    let mut hatter = node.login("hatter").await?;
    hatter.join(ROOM, "Hatter").await?;
    hatter.send_groupchat(ROOM, "treacle tea").await?;
    hatter.expect_body("treacle tea").await?;
    let mut alice = node.login("alice").await?;
    alice.join(ROOM, "Alice").await?;
    let correction = "<body>green tea</body><replace xmlns='urn:xmpp:message-correct:0' id='m1'/>";
    for (id, children) in [("m1", "<body>black tea</body>"), ("m2", correction)] {
        alice.send(&format!("<message type='groupchat' id='{id}' to='{ROOM}'>{children}</message>")).await?;
    }
    for n in 0..70 {
        alice.send_groupchat(ROOM, &format!("cup {n}")).await?;
    }
    alice.expect_body("cup 69").await?;
    Ok(alice)
}

/// The bodies of the results, which must be the same from both ends of the archive. `with` may be empty.
pub async fn search(client: &mut DirectClient, text: &str, with: &str) -> Result<Vec<String>> {
    search_in(client, ROOM, text, with).await
}

/// Like [`search`], in any room.
pub async fn search_in(client: &mut DirectClient, room: &str, text: &str, with: &str) -> Result<Vec<String>> {
    let oldest = page(client, room, text, with, "").await?;
    let newest = page(client, room, text, with, "<set xmlns='http://jabber.org/protocol/rsm'><before/></set>").await?;
    ensure!(oldest == newest, "{oldest:?} and {newest:?}");
    Ok(newest)
}

async fn page(client: &mut DirectClient, room: &str, text: &str, with: &str, set: &str) -> Result<Vec<String>> {
    let field = |var, value| format!("<field var='{var}'><value>{value}</value></field>");
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{}{}</x>", field("withtext", text), field("with", with));
    let response = client.iq("set", Some(room), &format!("<query xmlns='urn:xmpp:mam:2'>{form}{set}</query>")).await?;
    ensure!(response.attr("type") == Some("result"), "{}", String::from(&response));
    let body = |stanza| {
        let child = |parent: minidom::Element, name| parent.children().find(|child| child.name() == name).cloned();
        Some(["result", "forwarded", "message", "body"].into_iter().try_fold(stanza, child)?.text())
    };
    Ok(client.collect(Duration::ZERO).await?.into_iter().filter_map(body).collect())
}

pub async fn wait_for_index(is_ready: impl Fn() -> bool) {
    eventually("the room is indexed", async || is_ready()).await;
}

/// Whether the raw postings in a store have a word.
fn is_indexed(store: &Path, word: &str) -> bool {
    let db = Connection::open(store).unwrap();
    let mut select =
        db.prepare("SELECT postings FROM search_block UNION ALL SELECT postings FROM search_page").unwrap();
    let rows = select.query_map([], |row| row.get::<_, Option<Vec<u8>>>(0)).unwrap();
    rows.filter_map(Result::unwrap).any(|postings| has_term(&postings, Term::of(&[word])))
}

#[tokio::test]
async fn search_finds_new_and_restored_messages_and_forgets_an_erased_user() -> Result<()> {
    let mut node = config().start().await?;
    let store = node.store();
    let mut alice = talk(&node).await?;
    assert_eq!(search(&mut alice, "69", "").await?, ["cup 69"]);
    wait_for_index(|| is_indexed(&store, "treacle")).await;
    assert_eq!(search(&mut alice, "TEA", "").await?, ["treacle tea", "green tea"]);
    assert_eq!(search(&mut alice, "tea", &format!("{ROOM}/Hatter")).await?, ["treacle tea"]);
    assert_eq!(search(&mut alice, "tea", "alice@wonderland.lit").await?, ["green tea"]);
    let found = ok_on(&store, "log rabbithole --search Treacle").await;
    assert!(found.lines().count() == 1 && found.contains("Hatter: treacle tea"), "{found}");

    let earlier = store.with_file_name("earlier.db");
    ok_on(&store, "backup earlier.db").await;
    assert!(is_indexed(&earlier, "treacle"));
    assert_eq!(ok_on(&earlier, "log rabbithole --search Treacle").await, found);
    // No node runs on the backup, so this covers both kinds of erasure.
    for store in [&store, &earlier] {
        ok_on(store, "erase hatter@wonderland.lit --yes").await;
        for word in ["treacle", "nick:hatter", "user:hatter@wonderland.lit"] {
            assert!(!is_indexed(store, word), "{word}");
        }
    }
    assert_eq!(search(&mut alice, "tea", "").await?, ["green tea"]);
    ok_on(&store, "backup later.db").await;
    assert!(!String::from_utf8_lossy(&std::fs::read(store.with_file_name("later.db"))?).contains("treacle"));

    std::fs::write(store.with_file_name("room.json"), ok_on(&store, "export rabbithole").await)?;
    node.stop().await?;
    std::fs::remove_file(&store)?;
    ok_on(&store, "restore rabbithole@rooms.wonderland.lit room.json").await;
    node.start_again().await?;
    wait_for_index(|| is_indexed(&store, "green")).await;
    assert_eq!(search(&mut node.login("alice").await?, "tea", "").await?, ["green tea"]);
    Ok(())
}

#[tokio::test]
async fn log_search_finds_every_version_and_reads_no_other_indexed_message() -> Result<()> {
    let mut node = config().start().await?;
    let store = node.store();
    talk(&node).await?;
    wait_for_index(|| is_indexed(&store, "treacle")).await;
    node.stop().await?;
    let count = async |arguments: &str| ok_on(&store, &format!("log rabbithole {arguments}")).await.lines().count();
    assert_eq!(count("--search cup").await, 70);
    assert_eq!(count("--search cup --after 18446744073709551615").await, 0);
    // Reading this message would fail, because that is no address.
    let damage = "UPDATE log SET ingress = '@' WHERE instr(payload, CAST('cup 10' AS BLOB))";
    assert_eq!(Connection::open(&store)?.execute(damage, [])?, 1);
    assert_eq!(count("--search tea").await, 3);
    assert_eq!(count("--search 69").await, 1);
    Ok(())
}

#[tokio::test]
async fn emoji_look_alikes_and_the_beginning_of_the_last_word_are_found_with_and_without_the_index() -> Result<()> {
    let cases: [(&str, &[&str], &[&str]); 5] = [
        ("a⭐b ⏰ ⬆\u{fe0f} ©2026 ‼\u{fe0f}", &["⭐", "⏰", "⬆", "©", "‼"], &["⌛"]),
        ("He casts deployments", &["cast", "cas", "he deploym", "deployments"], &["ca", "cast he", "deployed"]),
        ("کیف ۱۲۳ جمـــيل", &["كيف", "123", "١٢٣", "جمیل"], &["124"]),
        ("пʼять", &["п'ять", "п’ять"], &["пять"]),
        ("Ðakovo", &["Đakovo", "dakovo"], &["akovo"]),
    ];
    let node = config().start().await?;
    let mut hare = node.login("hare").await?;
    hare.join(ROOM, "Hare").await?;
    for (body, ..) in cases {
        hare.send_groupchat(ROOM, body).await?;
        hare.expect_body(body).await?;
    }
    let check = async |client: &mut DirectClient| {
        for (body, matching, others) in cases {
            for text in matching {
                assert_eq!(search(client, text, "").await?, [body], "{text}");
            }
            for text in others {
                assert!(search(client, text, "").await?.is_empty(), "{text}");
            }
        }
        anyhow::Ok(())
    };
    check(&mut hare).await?;
    let mut alice = talk(&node).await?;
    wait_for_index(|| is_indexed(&node.store(), "كيف")).await;
    check(&mut alice).await
}

#[tokio::test]
async fn unindexed_correction_supersedes_an_indexed_message() -> Result<()> {
    let node = config().start().await?;
    let mut alice = talk(&node).await?;
    wait_for_index(|| is_indexed(&node.store(), "green")).await;
    let correction = "<body>coffee</body><replace xmlns='urn:xmpp:message-correct:0' id='m1'/>";
    alice.send(&format!("<message type='groupchat' id='m3' to='{ROOM}'>{correction}</message>")).await?;
    alice.expect_body("coffee").await?;
    assert_eq!(search(&mut alice, "tea", "").await?, ["treacle tea"]);
    Ok(())
}
