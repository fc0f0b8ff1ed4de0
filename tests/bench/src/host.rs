//! What people at home cost the whole site: a real Prosody or ejabberd and muc-node together, against the server's own rooms.
//! Stream management (XEP-0198) is on for all.

use std::fs::read_to_string;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;
use tokio::time::{Instant, sleep};
use warren_testkit::node::Node;
use warren_testkit::peers::user::has_status;
use warren_testkit::peers::{Site, User, World};

use crate::{Bound, Limit};

/// What is compared: a server, so many rooms, and users who are in all of them.
const CASES: [(&str, Site, usize, u16); 4] = [
    ("CPU of a delivery at home, 1 x 300, Prosody + node : Prosody's rooms", Site::Wonderland, 1, 300),
    ("CPU of a delivery at home, 30 x 20, Prosody + node : Prosody's rooms", Site::Wonderland, 30, 20),
    ("CPU of a delivery at home, 1 x 300, ejabberd + node : ejabberd's rooms", Site::Denmark, 1, 300),
    ("CPU of a delivery at home, 30 x 20, ejabberd + node : ejabberd's rooms", Site::Denmark, 30, 20),
];
/// Copies of all messages.
const DELIVERIES: u16 = 20_000;
/// The servers' own rooms, by [`Site`].
const OWN: [&str; 2] = ["muc.wonderland.lit", "muc.denmark.lit"];
const SOON: Duration = Duration::from_mins(1);

pub fn bounds() -> Result<Vec<Bound>> {
    Runtime::new()?.block_on(async {
        let options = format!("{{host: {}, max_users: 1000, default_room_options: {{max_users: 1000}}}}", OWN[1]);
        let own = World::builder().prosody(|config| config.muc(OWN[0]).module("smacks"));
        let own = own.ejabberd(move |config| config.module("mod_muc", &options).module("mod_stream_mgmt", "{}"));
        let mut world = own.start().await?;
        let mut bounds = Vec::new();
        for (what, site, rooms, users) in CASES {
            let (ratio, figures) = compare(&mut world, site, rooms, users).await.context(what)?;
            bounds.push(Bound { what, ratio, limit: Limit::AtMost(2.2), figures });
        }
        world.stop().await?;
        Ok(bounds)
    })
}

async fn compare(world: &mut World, site: Site, rooms: usize, users: u16) -> Result<(f64, String)> {
    let mut node = Node::start(world, site).await?;
    let mut people = Vec::new();
    for n in 0..users {
        people.push(world.user(site, &format!("user{n}of{users}")).await?);
    }
    let server = match site {
        Site::Denmark => world.ejabberd.child().pid(),
        _ => world.prosody.child().pid(),
    };
    let pids = [server, node.child().pid()].map(Option::unwrap_or_default);
    let own = delivery(&mut people, rooms, OWN[site as usize], pids).await.context("in the server's own rooms")?;
    let ours = delivery(&mut people, rooms, site.rooms(), pids).await.context("in rooms of muc-node")?;
    node.stop().await?;
    // Who only vanishes stays in the rooms until he can no longer come back.
    for user in people {
        user.close().await?;
    }
    let all = |cost: [f64; 2]| cost[0] + cost[1];
    Ok((all(ours) / all(own), format!("{:.0} us (node {:.0}) : {:.0} us", all(ours), ours[1], all(own))))
}

/// CPU microseconds of these processes for one message to one occupant.
async fn delivery(users: &mut [User], rooms: usize, service: &str, pids: [u32; 2]) -> Result<[f64; 2]> {
    let room = |n: usize| format!("room{}@{service}", n % rooms);
    for n in 0..rooms {
        for at in 0..users.len() {
            // Each makes some of the rooms: there is a limit for one.
            let at = (n + at) % users.len();
            let own = users[at].join(&room(n), &format!("nick{at}"), SOON).await?;
            if has_status(&own, "201") {
                let accept = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>";
                users[at].send(&format!("<iq type='set' id='accept' to='{}'>{accept}</iq>", room(n))).await?;
                users[at].expect("the room is open", SOON, |stanza| stanza.attr("id") == Some("accept")).await?;
            }
        }
    }
    // The last presences.
    sleep(Duration::from_secs(1)).await;
    let before = [ticks(pids[0])?, ticks(pids[1])?];
    talk(users, usize::from(DELIVERIES) / users.len(), room).await?;
    let spent = [ticks(pids[0])? - before[0], ticks(pids[1])? - before[1]];
    // Ticks of 10 ms.
    Ok(spent.map(|ticks| f64::from(ticks) * 1e4 / f64::from(DELIVERIES)))
}

/// So many messages, each to one of the rooms in which all these users are. Waits until everybody has read them.
pub async fn talk(users: &mut [User], messages: usize, room: impl Fn(usize) -> String) -> Result<()> {
    for user in users.iter_mut() {
        drop(user.inbox().take());
    }
    for n in 0..messages {
        let text = format!(
            "<message to='{}' type='groupchat' id='m{n}'><body>Curiouser and curiouser!</body></message>",
            room(n)
        );
        users[n % users.len()].send(&text).await?;
    }
    let deliveries = messages * users.len();
    let (end, mut missing) = (Instant::now() + SOON, deliveries);
    while missing > 0 {
        ensure!(Instant::now() < end, "{missing} of {deliveries} have not arrived");
        sleep(Duration::from_millis(50)).await;
        for user in users.iter_mut() {
            let arrived = user.inbox().take().into_iter().filter(|arrival| arrival.stanza.name() == "message");
            missing = missing.saturating_sub(arrived.count());
        }
    }
    Ok(())
}

/// CPU time of a process, in ticks.
fn ticks(pid: u32) -> Result<u32> {
    let stat = read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, rest) = stat.rsplit_once(')').context("no name")?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    Ok(fields[11].parse::<u32>()? + fields[12].parse::<u32>()?)
}
