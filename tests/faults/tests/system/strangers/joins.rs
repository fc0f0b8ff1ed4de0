//! Joining again and again a room that is full of large messages.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use warren_faults::{
    Calm, SOON,
    calm::{declared, run},
};

const DEN: &str = "den@rooms.wonderland.lit";
const EVERY: Duration = Duration::from_millis(200);

#[test]
fn joins_that_ask_for_megabytes_delay_nobody() {
    run(async {
        let den = declared("den", "  config: {history: {maxMessages: 200}}\n");
        // So that he may fill the room.
        let limits = "  limits: {bytesPerSecond: 1000000000}\n  transport:\n";
        let calm = Calm::start(|config| config.with("den.yaml", den).replace("  transport:\n", limits)).await?;
        let mut mallory = calm.stranger("mallory").await?;
        let join = |n: usize| {
            format!("<presence id='join{n}' to='{DEN}/Mallory'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
        };
        mallory.send(&join(0)).await?;
        mallory.until("<subject", SOON).await?;
        let body = "x".repeat(240_000);
        for n in 0..50 {
            mallory
                .send(&format!("<message type='groupchat' to='{DEN}' id='m{n}'><body>{body}</body></message>"))
                .await?;
            mallory.until("</message>", SOON).await?;
        }
        calm.bears(async {
            let begin = Instant::now();
            for n in 1..=20 {
                if n > 10 {
                    mallory.send(&format!("<presence type='unavailable' to='{DEN}/Mallory'/>")).await?;
                }
                mallory.send(&join(n)).await?;
                // He reads as fast as he can, or his own server would slow him down.
                drop(mallory.until("nothing that ever comes", EVERY).await);
                sleep_until(begin + EVERY * u32::try_from(n)?).await;
            }
            mallory.until("id='join20'", SOON).await?;
            mallory.until("<subject", SOON).await?;
            Ok(())
        })
        .await
    });
}
