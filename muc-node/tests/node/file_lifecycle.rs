//! What the administration commands and the end of a message do to files.

use std::path::Path;

use anyhow::Result;
use rusqlite::Connection;
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode, ROOM, files, read_archive};
use warren_testkit::peers::Port;

use crate::common::{TIMEOUT, eventually, ok_on, run_on};

async fn join(node: &DirectNode, name: &str, room: &str) -> Result<DirectClient> {
    let mut client = node.login(name).await?;
    client.join(room, name).await?;
    Ok(client)
}

/// Returns the URL of the file and the stanza id of its message.
async fn post(client: &mut DirectClient, room: &str, data: &[u8]) -> Result<(String, String)> {
    let url = client.upload("notes.bin", data).await?;
    client.send_groupchat(room, &url).await?;
    let message = client.expect_body(&url).await?;
    Ok((url, message.get_child("stanza-id", "urn:xmpp:sid:0").unwrap().attr("id").unwrap().to_owned()))
}

fn stored_bytes(store: &Path) -> i64 {
    let sql = "SELECT coalesce(sum(length(data)), 0) FROM file_chunk";
    Connection::open(store).unwrap().query_row(sql, [], |row| row.get(0)).unwrap()
}

#[tokio::test]
async fn erase_deletes_the_posted_and_unposted_files_of_one_user() -> Result<()> {
    let port = Port::reserve()?;
    let node = DirectConfig::default().uploads(&port, "").start().await?;
    let store = node.store();
    let mut hatter = join(&node, "hatter", ROOM).await?;
    let (posted, _) = post(&mut hatter, ROOM, b"treacle").await?;
    let unposted = hatter.upload("treacle.txt", b"butter").await?;
    let (kept, _) = post(&mut join(&node, "alice", ROOM).await?, ROOM, b"a tart").await?;

    let export = ok_on(&store, "export hatter@wonderland.lit").await;
    let copies = |text: &str| export.matches(&data_encoding::BASE64.encode(text.as_bytes())).count();
    assert_eq!(["treacle", "butter", "a tart"].map(copies), [1, 1, 0], "{export}");
    let report = ok_on(&store, "erase hatter@wonderland.lit").await;
    assert!(report.contains("Uploaded files: 2, which would be deleted"), "{report}");

    // No node runs on the backup, so this covers both kinds of erasure.
    ok_on(&store, "backup earlier.db").await;
    for store in [&store, &store.with_file_name("earlier.db")] {
        assert_eq!(stored_bytes(store), 19);
        ok_on(store, "erase hatter@wonderland.lit --yes").await;
        assert_eq!(stored_bytes(store), 6);
    }
    for (url, status) in [(posted, 404), (unposted, 404), (kept, 200)] {
        assert_eq!(files::get(&url).await?.status, status);
    }
    ok_on(&store, "backup later.db").await;
    assert!(!String::from_utf8_lossy(&std::fs::read(store.with_file_name("later.db"))?).contains("treacle"));
    Ok(())
}

#[tokio::test]
async fn restored_backup_and_restored_export_serve_their_files() -> Result<()> {
    let port = Port::reserve()?;
    let mut node = DirectConfig::default().uploads(&port, "").start().await?;
    let store = node.store();
    let data = vec![0; 300_000];
    let (url, _) = post(&mut join(&node, "alice", ROOM).await?, ROOM, &data).await?;
    let export = ok_on(&store, "export rabbithole").await;
    ok_on(&store, "backup backup.db").await;

    node.stop().await?;
    assert!(!store.with_extension("sqlite-wal").exists());
    std::fs::rename(store.with_file_name("backup.db"), &store)?;
    node.start_again().await?;
    assert!(files::download(&url, TIMEOUT).await? == data);

    node.stop().await?;
    std::fs::remove_file(&store)?;
    let restore = format!("restore {ROOM} room.json");
    std::fs::write(store.with_file_name("room.json"), export.replace("\"base64\":\"A", "\"base64\":\"B"))?;
    let refused = run_on(&store, &restore).await;
    assert!(refused.err.contains("does not match its hash") && !store.exists(), "{}", refused.err);
    std::fs::write(store.with_file_name("room.json"), export.repeat(2))?;
    assert!(ok_on(&store, &restore).await.contains("includes 1 file"));
    node.start_again().await?;
    // The new store has another key for its signatures.
    let archive = read_archive(&mut join(&node, "alice", ROOM).await?, ROOM, None, &mut Vec::new()).await?;
    assert!(files::download(&archive[0].1, TIMEOUT).await? == data);
    ok_on(&store, "erase alice@wonderland.lit --yes").await;
    assert_eq!(stored_bytes(&store), 0);
    Ok(())
}

#[tokio::test]
async fn retraction_moderation_and_destroy_end_files() -> Result<()> {
    let port = Port::reserve()?;
    let node = DirectConfig::default().uploads(&port, "").start().await?;
    let room = "tea@rooms.wonderland.lit";
    let mut alice = join(&node, "alice", room).await?;
    let unlock = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>";
    alice.iq("set", Some(room), unlock).await?;
    let (last, _) = post(&mut alice, room, b"last").await?;

    let (url, id) = post(&mut alice, room, b"retracted").await?;
    let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    alice.send(&format!("<message type='groupchat' id='r' to='{room}'>{retract}</message>")).await?;
    alice.expect("the retraction", |stanza| stanza.has_child("retract", "urn:xmpp:message-retract:1")).await?;
    assert_eq!(files::get(&url).await?.status, 404);

    let (url, id) = post(&mut alice, room, b"moderated").await?;
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
    alice.iq("set", Some(room), &moderate).await?;
    assert_eq!(files::get(&url).await?.status, 404);

    assert_eq!(files::get(&last).await?.status, 200);
    ok_on(&node.store(), "destroy tea --yes").await;
    assert_eq!(files::get(&last).await?.status, 404);
    eventually("the data is deleted", async || stored_bytes(&node.store()) == 0).await;
    Ok(())
}
