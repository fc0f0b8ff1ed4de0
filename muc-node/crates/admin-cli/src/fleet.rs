//! The table of peer sites in the output of `peers`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;
use warren_admin::{Authentication, PeerSummary, Peering, PeeringState, SiteState, StandbyPart, Status};

use crate::console::Console;
use crate::list::or_dash;
use crate::table::Table;
use crate::units::Age;

/// `status` and `peers` summarise a service with more peer sites than this.
pub const MAX_LISTED_SITES: usize = 10;
/// A joined site needs attention if a message has been waiting for this long.
const NOTABLE_LAG_MILLIS: u64 = 60_000;

/// A sort key that puts the worst peering first, and keeps the order of the healthy ones.
pub fn urgency(peering: &Peering) -> Reverse<Option<(PeeringState, u64)>> {
    Reverse(
        is_troubled(peering.state, &peering.reason, peering.lag_millis).then_some((peering.state, peering.lag_millis)),
    )
}

fn is_troubled(state: PeeringState, reason: &str, lag_millis: u64) -> bool {
    match state {
        PeeringState::Idle => false,
        PeeringState::Joined => !reason.is_empty() || lag_millis >= NOTABLE_LAG_MILLIS,
        _ => true,
    }
}

fn needs_attention(peer: &PeerSummary) -> bool {
    matches!(peer.site.state, SiteState::Offline | SiteState::Refused | SiteState::Expired | SiteState::Revoked)
        || !peer.site.problems().is_empty()
        || is_troubled(peer.state, &peer.reason, peer.lag_millis)
}

/// Lists the sites, the worst first. A summary only counts those that need no attention.
pub fn print_sites(status: &Status, is_summary: bool, now: Timestamp, console: &mut Console) -> anyhow::Result<()> {
    let peers = &status.peers;
    let (mut listed, omitted): (Vec<_>, Vec<_>) = peers.iter().partition(|peer| !is_summary || needs_attention(peer));
    listed.sort_by_key(|peer| {
        Reverse(needs_attention(peer).then_some((!peer.site.problems().is_empty(), peer.state, peer.lag_millis)))
    });
    let mut table = Table::new([
        "SITE",
        "STATE",
        "AUTHENTICATION",
        "VERSION",
        "LAST-CONTACT",
        "JOINED",
        "BACKLOG",
        "LAG",
        "DETAILS",
    ]);
    for peer in &listed {
        let last_contact = match peer.site.state {
            SiteState::Connected => Some("now".to_owned()),
            _ => peer.site.last_contact.map(|time| format!("{} ago", Age::between(time, now))),
        };
        table.push([
            label(status, &peer.domain),
            peer.state_name(),
            or_dash(peer.link.and_then(|link| link.authentication).map(Authentication::name)),
            or_dash(peer.site.version()),
            or_dash(last_contact),
            format!("{}/{}", peer.joined, peer.peerings),
            peer.backlog.to_string(),
            Age::from_millis(peer.lag_millis).to_string(),
            details(peer),
        ]);
    }
    if !listed.is_empty() {
        table.lines().try_for_each(|line| console.line(line))?;
    }
    if !is_summary {
        return Ok(());
    }
    if !listed.is_empty() {
        console.line("")?;
    }
    if !omitted.is_empty() {
        console.line(format_args!("Not listed: {}.", tally(omitted.into_iter().map(PeerSummary::state_name))))?;
    }
    let versions = tally(peers.iter().filter_map(|peer| Some(format!("on {}", peer.site.version()?))));
    if !versions.is_empty() {
        console.line(format_args!("Versions: {versions}."))?;
    }
    console.line(format_args!("--all lists all {} sites and their rooms.", peers.len()))
}

/// A site's name, with the domain that commands take.
pub fn label(status: &Status, domain: &str) -> String {
    status.site_names.get(domain).map_or_else(|| domain.to_owned(), |name| format!("{name} ({domain})"))
}

/// What the state of a site leaves unsaid. It is empty for an ordinary, healthy site.
pub fn details(peer: &PeerSummary) -> String {
    let site = &peer.site;
    let mut parts = Vec::new();
    let part = match peer.standby {
        Some(StandbyPart::Standby) => Some("this site's standby"),
        Some(StandbyPart::StandbyOfHub) if peer.joined > 0 => Some("the hub's standby, in use"),
        Some(StandbyPart::StandbyOfHub) => Some("the hub's standby"),
        Some(StandbyPart::Primary) => Some("this site stands by for it"),
        Some(StandbyPart::Ship) if site.state == SiteState::Idle => Some("connects while the hub is away"),
        _ => None,
    };
    parts.extend(part.map(str::to_owned));
    if let Some(expires) = site.expires {
        let verb = if site.state == SiteState::Expired { "expired" } else { "expires" };
        parts.push(format!("its code {verb} on {}", expires.strftime("%F at %R UTC")));
    }
    if !site.problems().is_empty() {
        let verb = if site.state.is_absent() { "last reported" } else { "reports" };
        parts.push(format!("{verb} {}", site.problem_summary()));
    }
    if !site.state.is_absent() && !peer.reason.is_empty() {
        parts.push(peer.reason.clone());
    }
    parts.join("; ")
}

/// Counts equal values: "2 Invited, 28 Connected".
fn tally(values: impl Iterator<Item = String>) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    counts.iter().map(|(value, count)| format!("{count} {value}")).collect::<Vec<_>>().join(", ")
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
        let peer = |site| json!({"domain": format!("s{site}"), "state": state(site), "peerings": 5, "lagMillis": site});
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
        let output = status().run("peers").await.output;
        let lines: Vec<_> = output.lines().collect();
        assert!(lines[1].starts_with("s99 ") && lines[2].starts_with("s95 "), "{output}");
        assert_eq!(lines[22..], ["", "Not listed: 79 Connected.", "--all lists all 100 sites and their rooms."]);
        assert_eq!(peerings().run("peers --all").await.output.matches("Downlink").count(), 500);
        let json = peerings().run("peers -o json").await.json();
        assert!((0..500).all(|n| json[n]["peer"] == format!("r@s{}", n % 100)));
    }

    #[tokio::test]
    async fn summary_lists_a_joined_site_that_reports_a_problem_and_counts_the_invitations() {
        let mut peers = vec![json!({"domain": "new", "site": {"state": "Invited"}}); 30];
        let report = json!({"version": "1.2.3", "problems": [{"reason": "StoreFull", "severity": "Error"}]});
        peers.push(json!({"domain": "tug", "state": "Joined", "site": {"state": "Connected", "report": report}}));
        let run = Fixture::replying([json!({"status": {"peers": peers}})]).run("peers").await;
        let expected = "\
SITE   STATE       AUTHENTICATION   VERSION   LAST-CONTACT   JOINED   BACKLOG   LAG   DETAILS
tug    Connected   -                1.2.3     now            0/0      0         0s    reports StoreFull

Not listed: 30 Invited.
Versions: 1 on 1.2.3.
--all lists all 31 sites and their rooms.
";
        assert_eq!(run.output, expected);
    }

    #[tokio::test]
    async fn status_of_100_sites_fits_a_screen_and_gives_each_remedy_once() {
        let output = status().run("status").await.output;
        assert!(output.starts_with("Peers\n× s99 is Rejected") && output.lines().count() < 35, "{output}");
        assert!(output.contains("✓ Connected: 79 peers\n"), "{output}");
        assert_eq!(output.matches("remedy:").count(), 2, "{output}");
        assert_eq!(status().run("status --all").await.output.matches("remedy:").count(), 21);
        assert_eq!(status().run("status -o json").await.json()["peers"][99]["domain"], "s99");
    }
}
