//! The output of `peers` for a service with many peer sites: one line for each site that needs attention.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use warren_admin::{Peering, PeeringState};

use crate::console::Console;
use crate::list::or_dash;
use crate::table::Table;
use crate::units::{Age, counted};

/// `status` and `peers` summarise a service with more peer sites than this.
pub const MAX_LISTED_SITES: usize = 10;
/// A joined site needs attention if a message has been waiting for this long.
const NOTABLE_LAG_MILLIS: u64 = 60_000;

pub fn is_large(peerings: &[Peering]) -> bool {
    peerings.iter().map(|peering| peering.peer.domain().as_str()).collect::<BTreeSet<_>>().len() > MAX_LISTED_SITES
}

/// A sort key that puts the worst peering first, and keeps the order of the healthy ones.
pub fn urgency(peering: &Peering) -> Reverse<Option<(PeeringState, u64)>> {
    Reverse(needs_attention(peering).then_some((peering.state, peering.lag_millis)))
}

fn needs_attention(peering: &Peering) -> bool {
    match peering.state {
        PeeringState::Idle => false,
        PeeringState::Joined => !peering.reason.is_empty() || peering.lag_millis >= NOTABLE_LAG_MILLIS,
        _ => true,
    }
}

/// `peerings` must be sorted by [`urgency`], so that the first peering of each site is its worst.
pub fn print_sites(peerings: &[Peering], now: Timestamp, console: &mut Console) -> anyhow::Result<()> {
    let mut sites = BTreeMap::<_, Vec<_>>::new();
    for peering in peerings {
        sites.entry(peering.peer.domain().as_str()).or_default().push(peering);
    }
    let mut affected: Vec<_> = sites.values().filter(|rooms| needs_attention(rooms[0])).collect();
    affected.sort_by_key(|rooms| urgency(rooms[0]));
    let mut table = Table::new(["SITE", "STATE", "SINCE", "JOINED", "BACKLOG", "LAG", "REASON"]);
    for rooms in &affected {
        let worst = rooms[0];
        table.push([
            worst.peer.domain().to_string(),
            format!("{:?}", worst.state),
            or_dash(worst.since.map(|since| Age::between(since, now))),
            format!("{}/{}", rooms.iter().filter(|room| room.state == PeeringState::Joined).count(), rooms.len()),
            rooms.iter().map(|room| room.backlog).sum::<u64>().to_string(),
            or_dash(rooms.iter().map(|room| room.lag_millis).max().map(Age::from_millis)),
            worst.reason.clone(),
        ]);
    }
    if !affected.is_empty() {
        table.lines().try_for_each(|line| console.line(line))?;
        console.line("")?;
    }
    let healthy = sites.len() - affected.len();
    let total = counted(peerings.len(), "peering");
    console.line(format_args!("{healthy} of {} sites are joined or idle. --all lists all {total}.", sites.len()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::testing::Fixture;

    /// Of 100 sites, every fifth is offline, and the last one is refused.
    fn state(site: usize) -> &'static str {
        match site {
            99 => "Rejected",
            _ if site.is_multiple_of(5) => "Unreachable",
            _ => "Joined",
        }
    }

    fn peerings() -> Fixture {
        Fixture::replying(std::array::from_fn::<_, 500, _>(|n| {
            let site = n % 100;
            json!({"peering": {"room": format!("r{}@hub", n / 100), "peer": format!("r@s{site}"), "direction": "Downlink",
                "state": state(site), "reason": "", "backlog": 2, "lagMillis": site, "bytesSent": 0, "bytesReceived": 0}})
        }))
    }

    fn status() -> Fixture {
        let peer = |site| json!({"domain": format!("s{site}"), "state": state(site), "peerings": 5});
        let problem = |site| {
            json!({"reason": format!("Peer{}", state(site)), "severity": "Error", "subject": format!("s{site}"),
                "message": "cause", "remedy": "Repair it.", "nodes": []})
        };
        let peers: Value = (0..100).map(peer).collect();
        let problems: Value = (0..100).filter(|site| state(*site) != "Joined").map(problem).collect();
        Fixture::replying([json!({"status": {"domain": "hub", "peers": peers, "problems": problems}})])
    }

    #[tokio::test]
    async fn peers_lists_the_affected_sites_worst_first_and_json_keeps_every_peering_in_order() {
        let output = peerings().run("peers").await.output;
        let lines: Vec<_> = output.lines().collect();
        assert!(lines[1].starts_with("s99 ") && lines[2].starts_with("s95 "), "{output}");
        assert_eq!(lines[22..], ["", "79 of 100 sites are joined or idle. --all lists all 500 peerings."]);
        assert_eq!(peerings().run("peers --all").await.output.matches("Downlink").count(), 500);
        let json = peerings().run("peers -o json").await.json();
        assert!((0..500).all(|n| json[n]["peer"] == format!("r@s{}", n % 100)));
    }

    #[tokio::test]
    async fn status_of_100_sites_fits_a_screen_and_gives_each_remedy_once() {
        let output = status().run("status").await.output;
        assert!(output.starts_with("Peers\n× s99 is Rejected") && output.lines().count() < 35, "{output}");
        assert!(output.contains("× Unreachable: 11 more peers\n✓ Joined: 79 peers\n"), "{output}");
        assert_eq!(output.matches("remedy:").count(), 2, "{output}");
        assert_eq!(status().run("status --all").await.output.matches("remedy:").count(), 21);
        assert_eq!(status().run("status -o json").await.json()["peers"][99]["domain"], "s99");
    }
}
