//! `kick` in a private room.

use anyhow::Result;
use warren_testkit::site::Site;

use crate::deleted_accounts::{create_private_room, set_affiliation};

#[tokio::test]
async fn kick_ends_a_membership_unless_the_user_is_the_last_owner() -> Result<()> {
    let mut site = Site::hub("hq.lit").await;
    site.declare_accounts(&["alice", "ann"]);
    site.start().await;
    let room = site.room("private");
    let mut alice = site.login("alice").await?;
    create_private_room(&mut alice, &room).await?;
    for scope in ["--room private", "--all-rooms"] {
        set_affiliation(&mut alice, &room, "ann@hq.lit", "member").await?;
        let mut ann = site.login("ann").await?;
        ann.join(&room, "Ann").await?;
        let kick = site.run(&format!("kick ann {scope}")).await;
        ann.skip_to("code='307'").await;
        ann.send(&format!("<presence to='{room}/Ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>")).await?;
        ann.skip_to("registration-required").await;
        assert!((kick.out + &kick.err).contains(&format!("ann@hq.lit is no longer a member of {room}")));
    }

    let kick = site.run("kick alice --room private").await;
    assert!((kick.out + &kick.err).contains("the room has no other owner"));
    site.login("alice").await?.join(&room, "Alice").await.map(drop)
}
