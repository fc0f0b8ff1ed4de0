//! Large messages to a room with many sessions.

use anyhow::ensure;
use warren_faults::{Bystanders, STEP_TIMEOUT, bystanders::room_manifest, run};

const ATTACK_ROOM: &str = "lair@rooms.wonderland.lit";
const ACCOUNTS: usize = 5;
/// The maximum number of sessions that one user may have in a room.
const SESSIONS_PER_ACCOUNT: usize = 20;
/// The copies of each message add up to 10 MB, so `sentBytesPerSecond` spreads these messages over a minute.
const MESSAGES: usize = 14;

#[test]
fn large_fanout_does_not_delay_other_rooms() {
    run(async {
        let bystanders = Bystanders::start(|config| config.with("lair.yaml", room_manifest("lair", ""))).await?;
        let mut crowd = Vec::new();
        for n in 0..ACCOUNTS {
            for client in 0..SESSIONS_PER_ACCOUNT {
                let mut mallory = bystanders.login_attacker(&format!("mallory{n}")).await?;
                let x = "<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>";
                mallory.send(&format!("<presence to='{ATTACK_ROOM}/m{n}'>{x}</presence>")).await?;
                mallory.read_until("<subject", STEP_TIMEOUT).await?;
                if client == 0 && n < 2 {
                    crowd.push(mallory);
                } else {
                    mallory.discard_input();
                }
            }
        }
        let mut witness = crowd.remove(1);
        let mut sender = crowd.remove(0);
        let message = |id: &str, body: &str| {
            format!("<message type='groupchat' to='{ATTACK_ROOM}' id='{id}'><body>{body}</body></message>")
        };
        bystanders
            .check_unaffected_by(async {
                sender.send(&message("large", &"x".repeat(100_000)).repeat(MESSAGES)).await?;
                sender.discard_input();
                witness.read_until("id='large'", 3 * STEP_TIMEOUT).await.map(drop)
            })
            .await?;
        // The bystanders have all their messages, and must not have waited for the rest of the attack.
        witness.send(&message("marker", "x")).await?;
        let passed = 1 + witness.read_until("id='marker'", 3 * STEP_TIMEOUT).await?.matches("id='large'").count();
        warren_testkit::figure!("{passed} of {MESSAGES} large messages have passed");
        ensure!(passed < MESSAGES, "the other rooms waited for all large messages");
        Ok(())
    });
}
