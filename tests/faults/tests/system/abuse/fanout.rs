//! Large messages to a room with many sessions.

use warren_faults::{
    Bystanders, RawStream, STEP_TIMEOUT,
    bystanders::{room_manifest, run},
};

const ATTACK_ROOM: &str = "lair@rooms.wonderland.lit";
const ACCOUNTS: usize = 5;
/// The maximum number of sessions that one user may have in a room.
const SESSIONS_PER_ACCOUNT: usize = 20;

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
                if client == 0 {
                    crowd.push(mallory);
                } else {
                    mallory.discard_input();
                }
            }
        }
        let body = "x".repeat(100_000);
        bystanders
            .check_unaffected_by(async {
                // The copies of each message add up to 10 MB. The node delays each message until the XMPP server has
                // read the copies of the previous one.
                for n in 0..3 {
                    let text =
                        format!("<message type='groupchat' to='{ATTACK_ROOM}' id='m{n}'><body>{body}</body></message>");
                    crowd[0].send(&text).await?;
                }
                let mut last = crowd.remove(0);
                crowd.drain(..).for_each(RawStream::discard_input);
                last.read_until("id='m2'", 2 * STEP_TIMEOUT).await?;
                Ok(())
            })
            .await
    });
}
