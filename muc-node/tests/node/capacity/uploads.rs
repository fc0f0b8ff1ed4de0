//! An upload expires unless a message keeps it, so a stanza that cannot keep it is refused.

use anyhow::Result;
use warren_testkit::site::Site;

use super::send;

#[tokio::test]
async fn stanza_that_would_not_keep_a_new_upload_is_refused() -> Result<()> {
    const CAUSE: &str = "cannot keep your file";
    let mut site = Site::hub("hq.lit").await;
    site.start().await;
    let room = site.room("charts");
    let mut alice = site.login("alice").await?;
    alice.join(&room, "Alice").await?;
    let mut urls = Vec::new();
    for number in 0..17_u8 {
        urls.push(site.upload(&mut alice, "chart.txt", &[number]).await?);
    }
    let url = &urls[0];
    let no_store = "<no-store xmlns='urn:xmpp:hints'/>";
    for (id, content) in [
        ("subject", format!("<subject>{url}</subject>")),
        ("unstored", format!("<body>{url}</body>{no_store}")),
        ("many", format!("<body>{}</body>", urls.join(" "))),
    ] {
        let reply = send(&mut alice, &room, id, &content).await?;
        assert!(reply.contains(CAUSE), "{reply}");
    }
    alice.send(&format!("<message type='chat' to='{room}/Alice' id='private'><body>{url}</body></message>")).await?;
    assert!(alice.skip_to("id='private'").await.contains(CAUSE));

    // A posted file stays, so anything may link to it.
    for (id, content) in [("post", format!("<body>{url}</body>")), ("link", format!("<subject>{url}</subject>"))] {
        let reply = send(&mut alice, &room, id, &content).await?;
        assert!(!reply.contains("<error"), "{reply}");
    }
    Ok(())
}
