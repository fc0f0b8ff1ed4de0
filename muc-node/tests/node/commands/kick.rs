//! Kicks and bans that must keep a member out.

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

#[tokio::test]
async fn ban_of_a_declared_member_of_an_open_room_outlasts_a_change_of_the_manifest() -> Result<()> {
    let mut site = Site::new("hq.lit").await;
    let entries = "[{jid: alice@hq.lit, affiliation: Owner}, {jid: ann@hq.lit, affiliation: Member}]";
    let spec = |title| format!("title: {title}, affiliations: {{entries: {entries}}}");
    site.declare_room("open", &spec("Before"));
    site.start().await;
    set_affiliation(&mut site.enter(&site.room("open")).await?, &site.room("open"), "ann@hq.lit", "outcast").await?;
    site.declare_room("open", &spec("After"));
    let reload = site.run("reload").await;
    assert!(site.ok("bans --room open").await.contains("ann@hq.lit"));
    assert!(reload.code == 0 && !(reload.out + &reload.err).contains("lifts"));
    Ok(())
}
