//! Tests of the call `backup`.

use futures::TryStreamExt;
use warren_admin::{ErrorKind, Reply, Request, Service};

use super::Running;
use super::client::{audit_line, connect, error, log, next, records, send};
use crate::common::{ALICE, ComponentSite, ROOM, TIMEOUT, groupchat};

#[tokio::test]
async fn backup_is_a_snapshot_that_does_not_block_commits_and_restores() {
    let mut running = Running::start_with(|site| {
        std::fs::write(site.dir.path().join("rooms.db.backup-tmp"), "left by a crash").unwrap();
        Vec::new()
    })
    .await;
    // Make the database larger than the transport's buffers, so that the backup stays in progress until the test reads
    // it.
    for _ in 0..50 {
        running.link.send(groupchat(ALICE, ROOM, "long", &"x".repeat(100_000))).await.unwrap();
    }
    send(&mut running.link, ROOM, "before").await;
    let expected = records(&running.api, log(ROOM)).await;

    let mut replies = running.api.call(Request::Backup);
    let mut file = loop {
        if let Reply::Data(data) = next(&mut replies).await {
            break data;
        }
    };
    send(&mut running.link, ROOM, "after").await;
    assert_eq!(error(&running.api, Request::Backup).await.kind, ErrorKind::Unavailable);
    assert!(!running.site.dir.path().join("rooms.db.backup-tmp").exists());
    let rest: Vec<_> = replies.try_collect().await.unwrap();
    for reply in &rest {
        if let Reply::Data(data) = reply {
            file.extend(data);
        }
    }
    assert!(matches!(rest.last(), Some(Reply::Outcome(outcome)) if outcome.message.contains(&file.len().to_string())));
    audit_line(&running.node, "backup", "succeeded").await;
    running.node.kill().await;

    let restored = ComponentSite::for_acceptor(&running.acceptor);
    std::fs::write(restored.store_path(), file).unwrap();
    let node = restored.serve();
    let mut link = running.acceptor.accept(TIMEOUT).await.unwrap();
    assert!(records(&connect(&node).await, log(ROOM)).await == expected, "the restored log differs");
    send(&mut link, ROOM, "restored").await;
}
