//! A room's list of people on paired sites.

use anyhow::{Result, ensure};
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{Fleet, HUB};
use warren_xmpp::ns::{self, WARREN_MEMBERS as NS};

use crate::common::retry;

const TUG: usize = 2;

/// Waits until the list has exactly these crew members. The absent ones are in parentheses.
async fn expect_crew(reader: &mut DirectClient, room: &str, expected: &str) {
    retry(async || {
        let reply = reader.iq("get", Some(room), &format!("<members xmlns='{NS}' search='crew'/>")).await?;
        let Some(list) = reply.get_child("members", NS) else { anyhow::bail!("{reply:?}") };
        let names = list.children().map(|member| {
            let nick = member.attr("nick").unwrap_or_default();
            if member.attr("role").is_some() { nick.to_owned() } else { format!("({nick})") }
        });
        let names = names.collect::<Vec<_>>().join(" ");
        ensure!(names == expected, "{room} lists {names:?} instead of {expected:?}");
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn absent_colleagues_stay_listed_until_they_leave_are_banned_or_are_erased() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let [_, ship, tug] = &fleet.sites;
    let room = tug.room("ops");
    let mut reader = tug.enter(&room).await?;
    let mut crew = Vec::new();
    for name in ["crew1", "crew2", "crew3", "crew4"] {
        ship.ok(&format!("account add {name}")).await;
        let mut client = ship.login(name).await?;
        let x = format!("<x xmlns='{}'><stay-listed xmlns='{NS}'/></x>", ns::MUC);
        client.send(&format!("<presence to='{}/{name}'>{x}</presence>", ship.room("ops"))).await?;
        crew.push(client);
    }
    expect_crew(&mut reader, &room, "crew1 crew2 crew3 crew4").await;
    for client in crew {
        client.close().await?;
    }
    expect_crew(&mut reader, &room, "(crew1) (crew2) (crew3) (crew4)").await;

    fleet.cut(HUB, TUG);
    fleet.sites[TUG].start().await;
    let [hub, ship, tug] = &fleet.sites;
    let mut leaver = ship.login("crew1").await?;
    let unlist = format!("<unlist xmlns='{NS}'/>");
    leaver.send(&format!("<presence type='unavailable' to='{}/crew1'>{unlist}</presence>", ship.room("ops"))).await?;
    hub.ok(&format!("ban --room {} crew2@ship.lit", hub.room("ops"))).await;
    ship.ok("erase crew3@ship.lit --yes").await;
    expect_crew(&mut hub.enter(&hub.room("ops")).await?, &hub.room("ops"), "(crew4)").await;
    let mut reader = tug.enter(&room).await?;
    expect_crew(&mut reader, &room, "(crew1) (crew2) (crew3) (crew4)").await;
    fleet.heal(HUB, TUG);
    expect_crew(&mut reader, &room, "(crew4)").await;
    Ok(())
}
