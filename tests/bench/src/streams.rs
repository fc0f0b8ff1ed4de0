//! What a delivery costs three nodes that share the rooms, each with streams of its own (`transport.s2s`), against one node that
//! has them all. Both are on PostgreSQL, and have as much to do as they can.

use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result};
use warren_test_postgres::{Durability, Server};

use crate::node::in_turn;
use crate::site::{Rooms, Site, Transport};
use crate::{Bound, Limit};

const SMALL: Rooms = Rooms { count: 300, occupants: 3 };
const LARGE: Rooms = Rooms { count: 30, occupants: 100 };
/// For so long nobody speaks, to see what that costs.
const SILENCE: Duration = Duration::from_secs(5);

pub fn bounds() -> Result<Vec<Bound>> {
    let postgres = Server::start(Durability::Memory)?;
    let mut bounds = Vec::new();
    // Single rounds differ by a fifth: four nodes, the database and the load share the cores.
    for (what, rooms, rounds, deliveries, limit) in [
        ("CPU of a delivery by S2S in rooms of 3, 3 nodes : 1 node", SMALL, 15, 60_000, 2.0),
        ("CPU of a delivery by S2S in rooms of 100, 3 nodes : 1 node", LARGE, 15, 900_000, 1.7),
    ] {
        let start = |nodes| Site::start(Transport::Streams, rooms, Some((&postgres.database_url()?, nodes)));
        let (one, three) = (start(1).context("one node")?, start(3).context("three nodes")?);
        if bounds.is_empty() {
            bounds.push(idle(&three)?);
        }
        bounds.push(compare(what, limit, [&three, &one], (rounds, rooms.messages(deliveries)))?);
    }
    Ok(bounds)
}

fn idle(three: &Site) -> Result<Bound> {
    let before = three.cpu()?;
    sleep(SILENCE);
    let share = before.until(&three.cpu()?).as_secs_f64() / SILENCE.as_secs_f64() / 3.0;
    let what = "CPU of one of 3 nodes while nobody speaks, of a core";
    Ok(Bound { what, ratio: share, limit: Limit::AtMost(0.02), figures: String::new() })
}

/// CPU of a delivery of the first site, as a multiple of the second one's, when all rooms have as much to do as they can. `rounds`:
/// how many, and the messages to each room in one.
fn compare(what: &'static str, limit: f64, [three, one]: [&Site; 2], rounds: (u64, u64)) -> Result<Bound> {
    let measure = |numbers: Range<u64>| Ok((three.flood(numbers.clone())?, one.flood(numbers)?));
    let (ratio, three, one) = in_turn(rounds, measure, |three, one| three / one)?;
    let figures = format!("{:.1} us a message : {:.1} us", three / 1e3, one / 1e3);
    Ok(Bound { what, ratio, limit: Limit::AtMost(limit), figures })
}
