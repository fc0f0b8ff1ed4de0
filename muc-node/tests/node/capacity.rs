//! What takes up a store's space, and who is refused when it runs out.

use anyhow::{Result, ensure};
use rusqlite::Connection;
use warren_testkit::site::Site;

use crate::common::retry;

#[tokio::test]
async fn visits_displace_no_message_and_expire() -> Result<()> {
    const VISITS: u32 = 70_000;
    let mut site = Site::new("hq.lit").await;
    site.declare_room("ops", "archive: {maxBytes: 100000}");
    site.start().await;
    site.say("before the visits").await.close().await?;
    site.wait_for("log ops --format json", "leave").await;
    site.stop().await;
    let db = Connection::open(site.path("rooms.db"))?;
    db.execute(
        "WITH RECURSIVE copies (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copies WHERE n < ?1) \
         INSERT INTO log SELECT room, seq + n, epoch, lane, 0, kind, at, eff, jid, nick, ingress, id, payload \
         FROM copies, log WHERE kind = 4",
        [VISITS],
    )?;
    site.start().await;
    let count = || db.query_row("SELECT count(*) FROM log", [], |row| row.get::<_, u32>(0));
    // Each wait covers a part of the deletions, which are paced.
    for limit in [50_000, 30_000, 10_010] {
        retry(async || {
            ensure!(count()? < limit, "the log has {} entries", count()?);
            Ok(())
        })
        .await;
    }
    site.expect_once("ops", &["before the visits"]).await;
    let mut alice = site.login("alice").await?;
    let join =
        format!("<presence to='{}/alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>", site.room("ops"));
    alice.send(&join).await?;
    alice.expect_body("before the visits").await?;
    Ok(())
}
