//! `status`: presents the health of a service as a list of checks, followed by its problems and their remedies.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::ExitCode;

use jiff::Timestamp;
use warren_admin::{NodeStatus, PeerSummary, PeeringState, Problem, Request, Service, Severity, SiteState, Status};

use crate::args::OverviewArgs;
use crate::build::version_text;
use crate::call::{Call, variant};
use crate::console::{Console, Mark};
use crate::fleet::{MAX_LISTED_SITES, details, label};
use crate::units::{Age, Bytes, counted};

/// If more connections of one kind are up, the report shows only their number.
const MAX_LISTED_CONNECTIONS: usize = 4;
/// A summary shows this many problems of one kind.
const MAX_SIMILAR_PROBLEMS: usize = 3;

/// The result of a check, and its description.
type Check = (Mark, String);

pub async fn run(args: OverviewArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<ExitCode> {
    let status = Call::start(service, Request::Status).one(console, variant!(Status)).await?;
    if args.output.is_json() {
        console.json(&status)?;
    } else {
        let is_summary = !args.all && status.peers.len() > MAX_LISTED_SITES;
        Report { status: &status, now: Timestamp::now(), is_summary }.print(console)?;
    }
    Ok(if status.users_affected() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

struct Report<'a> {
    status: &'a Status,
    now: Timestamp,
    /// Whether similar peers, connections and problems are counted instead of listed.
    is_summary: bool,
}

impl Report<'_> {
    fn print(&self, console: &mut Console) -> anyhow::Result<()> {
        let Status { domain, nodes, problems, .. } = self.status;
        let sections = [
            ("Nodes", nodes.iter().map(|node| self.node(node)).collect()),
            ("Store", self.stores()),
            ("Files", self.files()),
            ("Connections", self.connections()),
            ("Certificates", self.certificates()),
            ("Peers", self.peers()),
            ("Recovery", crate::recovery::checks(self.status.recovery.as_ref(), self.is_summary, self.now)),
        ];
        for (title, checks) in sections.into_iter().filter(|(_, checks)| !checks.is_empty()) {
            console.line(title)?;
            for (mark, text) in checks {
                console.check(mark, text)?;
            }
            console.line("")?;
        }
        if !problems.is_empty() {
            console.line("Problems")?;
        }
        self.print_problems(console)?;
        if self.is_summary {
            console.line("This is a summary. --all lists every peer and problem.")?;
        }

        let service = if domain.is_empty() { "The service" } else { self.status.site_name(domain) };
        let errors = problems.iter().filter(|problem| problem.severity == Severity::Error).count();
        let warnings = counted(problems.len() - errors, "warning");
        let unreachable = self.status.peers.iter().filter(|peer| peer.state_name() == "Unreachable").count();
        console.line(match (errors, problems.len()) {
            // An outage is a problem only once a room has noticed it.
            (0, 0) if unreachable > 0 => format!("{service} works, but cannot reach {}.", counted(unreachable, "site")),
            (0, 0) => format!("{service} is healthy."),
            (0, _) => format!("{service} works, with {warnings}."),
            _ if !self.status.is_degraded() => {
                format!("{service} works, but cannot reach {}. Messages wait for the link.", counted(errors, "site"))
            }
            _ => format!("{service} is degraded, and users are affected: {}, {warnings}.", counted(errors, "error")),
        })
    }

    fn print_problems(&self, console: &mut Console) -> anyhow::Result<()> {
        let mut groups: Vec<Vec<&Problem>> = Vec::new();
        for problem in &self.status.problems {
            match groups.iter_mut().find(|group| self.is_summary && is_similar(group[0], problem)) {
                Some(group) => group.push(problem),
                None => groups.push(vec![problem]),
            }
        }
        for group in groups {
            if group.len() <= MAX_SIMILAR_PROBLEMS {
                group.iter().try_for_each(|problem| self.print_problem(problem, console))?;
                continue;
            }
            let Problem { reason, severity, remedy, .. } = group[0];
            console.check(mark(*severity), format_args!("{reason} ({} times)", group.len()))?;
            for problem in &group[..MAX_SIMILAR_PROBLEMS] {
                console.line(format_args!("    {}: {}", self.status.site_name(&problem.subject), problem.cause()))?;
            }
            console.line(format_args!("    and {} more", group.len() - MAX_SIMILAR_PROBLEMS))?;
            console.line(format_args!("    remedy: {remedy}"))?;
            console.line("")?;
        }
        Ok(())
    }

    fn print_problem(&self, problem: &Problem, console: &mut Console) -> anyhow::Result<()> {
        let Problem { reason, severity, subject, message, remedy, since, nodes } = problem;
        if let Some(peer) = self.status.peers.iter().find(|peer| peer.domain == *subject && problem.is_outage()) {
            console.check(mark(*severity), self.peer(peer).1)?;
            console.line(format_args!("    cause:  {reason}: {}", problem.cause()))?;
        } else {
            console.check(mark(*severity), format_args!("{reason} ({}): {message}", self.status.site_name(subject)))?;
        }
        if let Some(since) = since {
            console.line(format_args!("    since:  {} ago", Age::between(*since, self.now)))?;
        }
        if self.status.nodes.len() > 1 && !nodes.is_empty() {
            console.line(format_args!("    nodes:  {}", nodes.join(", ")))?;
        }
        console.line(format_args!("    remedy: {remedy}"))?;
        console.line("")
    }

    /// Returns the mark for one component, such as a node or a peer. The most severe problem that `is_relevant` accepts
    /// decides the mark. Without such a problem, the mark is `Ok` if `works` is true, and otherwise `Warning`.
    fn grade(&self, works: bool, is_relevant: impl Fn(&Problem) -> bool) -> Mark {
        let problems = self.status.problems.iter().filter(|problem| is_relevant(problem));
        let worst = problems.map(|problem| mark(problem.severity)).max();
        worst.unwrap_or(if works { Mark::Ok } else { Mark::Warning })
    }

    /// Calls `values` for each node that responded, and returns each distinct value once. Each value comes with a
    /// suffix such as " (on a, b)", which names the nodes that reported it. The suffix is empty if all of them did.
    fn by_value<'a, K: Ord, I: IntoIterator<Item = K>>(
        &'a self,
        values: impl Fn(&'a NodeStatus) -> I,
    ) -> impl Iterator<Item = (K, String)> {
        let mut groups = BTreeMap::<K, Vec<&str>>::new();
        let nodes: Vec<_> = self.status.nodes.iter().filter(|node| node.responded).collect();
        for node in &nodes {
            for value in values(node) {
                groups.entry(value).or_default().push(&node.name);
            }
        }
        groups.into_iter().map(move |(value, mut names)| {
            names.dedup();
            (value, if names.len() == nodes.len() { String::new() } else { format!(" (on {})", names.join(", ")) })
        })
    }

    fn node(&self, node: &NodeStatus) -> Check {
        let mark = self.grade(node.responded && node.ready, |problem| problem.subject == node.name);
        if !node.responded {
            return (mark, format!("{} did not report its status", node.name));
        }
        let readiness = if node.ready { "ready" } else { "not ready" };
        let mut text = format!("{} is {readiness}: version {}", node.name, version_text(&node.version, &node.commit));
        if let Some(started) = node.started {
            let _ = write!(text, ", up {}", Age::between(started, self.now));
        }
        if self.status.nodes.len() > 1 {
            let _ = write!(text, ", {}", counted(node.shards, "shard"));
        }
        let _ = write!(text, ", {} in memory, {}", counted(node.rooms, "room"), counted(node.sessions, "session"));
        (mark, text)
    }

    fn stores(&self) -> Vec<Check> {
        let stores = self.by_value(|node| [(&node.store.location, node.store.available)]);
        let check = |((location, available), nodes): ((&String, bool), String)| {
            if available {
                let is_warning = |problem: &Problem| problem.subject == "store" && problem.severity != Severity::Error;
                return (self.grade(true, is_warning), format!("{location} accepts writes{nodes}"));
            }
            let failing = self.status.nodes.iter().filter(|node| !node.store.available);
            let backlog = Bytes(failing.map(|node| node.store.backlog_bytes).sum());
            let mark = self.grade(false, |problem| problem.subject == "store");
            (mark, format!("{location} does not accept writes{nodes}, {backlog} uncommitted"))
        };
        stores.map(check).collect()
    }

    /// The site's total, and the peers from which files are missing.
    fn files(&self) -> Vec<Check> {
        let Some(files) = &self.status.files else { return Vec::new() };
        let total = format!(
            "{} of {} used by {}",
            Bytes(files.used_bytes),
            Bytes(files.quota_bytes),
            counted(files.count, "file")
        );
        let mut checks = vec![(self.grade(true, |problem| problem.subject == "files"), total)];
        let peers: Vec<_> = files.peers.iter().filter(|peer| peer.waiting > 0 || peer.over_quota > 0).collect();
        for group in peers.chunks(if self.is_summary { usize::MAX } else { 1 }) {
            let source = if let [peer] = group { peer.domain.clone() } else { counted(group.len(), "site") };
            let waiting: u64 = group.iter().map(|peer| peer.waiting).sum();
            let mut text = format!("from {source}: {} waiting", counted(waiting, "file"));
            if let bytes @ 1.. = group.iter().map(|peer| peer.waiting_bytes).sum::<u64>() {
                let _ = write!(text, " (at least {})", Bytes(bytes));
            }
            let over_quota: u64 = group.iter().map(|peer| peer.over_quota).sum();
            if over_quota > 0 {
                let _ = write!(text, ", {over_quota} not fetched because a quota was full");
            }
            checks.push((if over_quota > 0 { Mark::Warning } else { Mark::Ok }, text));
        }
        checks
    }

    fn connections(&self) -> Vec<Check> {
        let connections: Vec<_> = self
            .by_value(|node| node.connections.iter().map(|c| (c.up, c.kind.as_str(), c.remote.as_str(), &c.detail)))
            .filter(|((_, _, remote, _), _)| self.status.outage_of(remote).is_none())
            .collect();
        let mut checks = Vec::new();
        for group in connections.chunk_by(|(a, _), (b, _)| (a.0, a.1) == (b.0, b.1)) {
            let (up, kind, ..) = group[0].0;
            if up && group.len() > MAX_LISTED_CONNECTIONS {
                checks.push((Mark::Ok, format!("{} {kind} connections are up", group.len())));
                continue;
            }
            if self.is_summary && group.len() > MAX_LISTED_CONNECTIONS {
                checks.push((Mark::Warning, format!("{} {kind} connections are down", group.len())));
                continue;
            }
            for ((_, _, remote, detail), nodes) in group {
                let mark = self.grade(up, |problem| !up && [kind, remote].contains(&problem.subject.as_str()));
                let state = if up { "up" } else { "down" };
                checks.push((mark, with_cause(format!("{kind} connection to {remote} is {state}{nodes}"), detail)));
            }
        }
        checks
    }

    fn certificates(&self) -> Vec<Check> {
        let mut checks = Vec::new();
        for ((purpose, names, expires), nodes) in
            self.by_value(|node| node.certificates.iter().map(|c| (&c.purpose, &c.names, c.expires)))
        {
            let is_expired = expires.is_some_and(|expires| expires <= self.now);
            let validity = match expires {
                Some(expires) if is_expired => format!("expired {} ago", Age::between(expires, self.now)),
                Some(expires) => format!("expires in {}", Age::between(self.now, expires)),
                None => "has no known expiry".to_owned(),
            };
            let mark = self
                .grade(!is_expired, |problem| problem.subject == *purpose && problem.reason.starts_with("Certificate"));
            checks.push((mark, format!("{purpose} certificate for {}{nodes} {validity}", names.join(", "))));
        }
        checks
    }

    /// Lists the peers, the worst first. A summary names only the worst, and counts the others by state. An unreachable
    /// peer appears among the problems instead, so that one outage is one entry.
    fn peers(&self) -> Vec<Check> {
        let peers = self.status.peers.iter().filter(|peer| self.status.outage_of(&peer.domain).is_none());
        let mut peers: Vec<_> = peers.map(|peer| (self.peer(peer), peer)).collect();
        peers.sort_by_key(|((mark, _), peer)| {
            Reverse((*mark, peer.state, peer.state_name(), (*mark != Mark::Ok).then_some(peer.lag_millis)))
        });
        let mut checks = Vec::new();
        let mut counts = Vec::new();
        for group in peers.chunk_by(|(a, first), (b, second)| a.0 == b.0 && first.state_name() == second.state_name()) {
            let ((mark, _), peer) = &group[0];
            let listed = match mark {
                _ if !self.is_summary => group.len(),
                Mark::Ok => 0,
                _ => group.len().min(MAX_LISTED_SITES - checks.len()),
            };
            checks.extend(group[..listed].iter().map(|(check, _)| check.clone()));
            if listed < group.len() {
                let noun = if listed > 0 { "more peer" } else { "peer" };
                counts.push((*mark, format!("{}: {}", peer.state_name(), counted(group.len() - listed, noun))));
            }
        }
        checks.extend(counts);
        if !self.status.removed_peers.is_empty() {
            let sites = self.status.removed_peers.join(", ");
            let text =
                format!("removed sites that can return: {sites} (restore the FederationPeer, or run `peer revoke`)");
            checks.push((Mark::Ok, text));
        }
        checks
    }

    fn peer(&self, peer: &PeerSummary) -> Check {
        let PeerSummary { domain, state, joined, peerings, backlog, site, .. } = peer;
        if peer.is_untested() {
            let text = format!("{domain} is Untested: it has not connected yet; `peer check {domain}` tests it");
            return (self.grade(false, |problem| problem.subject == *domain), text);
        }
        let mut text = format!("{} is {}", label(self.status, domain), peer.state_name());
        if !site.state.is_absent() {
            let _ = write!(text, ", with {joined} of {} in sync", counted(*peerings, "room"));
        } else if let Some(time) = site.last_contact {
            let _ = write!(text, ", last connected {} ago", Age::between(time, self.now));
        }
        if let Some(link) = peer.link.and_then(|link| link.describe()) {
            let _ = write!(text, " ({link})");
        }
        if *backlog > 0 {
            let _ = write!(text, ", backlog {backlog}, lag {}", Age::from_millis(peer.lag_millis));
        }
        if peer.archives.differ() {
            text.push_str(", archives differ");
        } else if let Some(time) = peer.archives.equal_at {
            let _ = write!(text, ", archives found equal {} ago", Age::between(time, self.now));
        }
        let works = match site.state {
            SiteState::Invited => true,
            SiteState::Offline | SiteState::Refused | SiteState::Expired | SiteState::Revoked => false,
            _ => matches!(state, PeeringState::Idle | PeeringState::Joined) && site.problems().is_empty(),
        };
        (self.grade(works, |problem| problem.subject == *domain), with_cause(text, &details(peer)))
    }
}

fn is_similar(a: &Problem, b: &Problem) -> bool {
    a.severity == b.severity && a.reason == b.reason && a.remedy == b.remedy
}

fn mark(severity: Severity) -> Mark {
    match severity {
        Severity::Error => Mark::Error,
        Severity::Warning => Mark::Warning,
    }
}

fn with_cause(text: String, cause: &str) -> String {
    if cause.is_empty() { text } else { format!("{text}: {cause}") }
}

#[cfg(test)]
mod tests {
    use std::io;

    use serde_json::{Value, json};

    use super::*;
    use crate::console::Terminals;
    use crate::testing::{Buffer, Fixture};

    fn node(name: &str) -> Value {
        let streams: Vec<_> =
            (0..5).map(|n| json!({"kind": "s2s", "remote": format!("d{n}.lit"), "up": true})).collect();
        json!({"name": name, "responded": true, "ready": true, "version": "1.0", "started": "2027-01-15T06:30:00Z",
            "shards": 2048, "rooms": 1, "sessions": 3, "store": {"location": "db/warren", "available": true},
            "connections": streams,
            "certificates": [{"purpose": "s2s", "names": ["rooms.lit"], "expires": "2027-01-20T08:00:00Z"}]})
    }

    #[test]
    fn waiting_files_are_listed_by_peer_or_summed_up() {
        let peers = json!([{"domain": "a.lit", "waiting": 2, "waitingBytes": 2048}, {"domain": "idle.lit"},
            {"domain": "b.lit", "waiting": 1, "overQuota": 4}]);
        let status: Status = serde_json::from_value(json!({"files": {"peers": peers}})).unwrap();
        let lines = |is_summary| {
            let report = Report { status: &status, now: Timestamp::UNIX_EPOCH, is_summary };
            report.files().into_iter().skip(1).map(|(_, text)| text).collect::<Vec<_>>()
        };
        let expected = [
            "from a.lit: 2 files waiting (at least 2.0 KiB)",
            "from b.lit: 1 file waiting, 4 not fetched because a quota was full",
        ];
        assert_eq!(lines(false), expected);
        let expected = ["from 2 sites: 3 files waiting (at least 2.0 KiB), 4 not fetched because a quota was full"];
        assert_eq!(lines(true), expected);
    }

    fn problem(reason: &str, severity: &str, subject: &str) -> Value {
        json!({"reason": reason, "severity": severity, "subject": subject, "message": "cause\n✓ forged",
            "remedy": "Repair it.", "since": "2027-01-15T07:58:00.5Z", "nodes": ["b"]})
    }

    fn render(status: Value) -> String {
        let output = Buffer::default();
        let mut console = Console::new("warren", io::empty(), output.clone(), io::sink(), Terminals::default());
        let report = Report {
            status: &serde_json::from_value(status).unwrap(),
            now: "2027-01-15T08:00Z".parse().unwrap(),
            is_summary: false,
        };
        report.print(&mut console).unwrap();
        output.text()
    }

    #[test]
    fn a_degraded_cluster_shows_shared_facts_once_and_each_problem_with_its_remedy() {
        let mut failing = node("b");
        failing["commit"] = json!("1a2b3c4d");
        failing["store"] = json!({"location": "db/warren", "available": false, "backlogBytes": 2048});
        failing["connections"][0] = json!({"kind": "s2s", "remote": "peer.lit", "up": false, "detail": "refused"});
        let status = json!({
            "domain": "rooms.lit",
            "nodes": [node("a"), failing, {"name": "c"}],
            "peers": [{"domain": "peer.lit", "state": "Unreachable", "reason": "timed out", "peerings": 2, "joined": 1,
                "backlog": 7, "lagMillis": 61_000}],
            "problems": [problem("StoreUnavailable", "Error", "store"), problem("CertificateExpiring", "Warning", "s2s")],
        });
        assert_eq!(
            render(status),
            "\
Nodes
✓ a is ready: version 1.0, up 1h30m, 2048 shards, 1 room in memory, 3 sessions
✓ b is ready: version 1.0 (1a2b3c4d), up 1h30m, 2048 shards, 1 room in memory, 3 sessions
! c did not report its status

Store
× db/warren does not accept writes (on b), 2.0 KiB uncommitted
✓ db/warren accepts writes (on a)

Connections
! s2s connection to peer.lit is down (on b): refused
✓ 5 s2s connections are up

Certificates
! s2s certificate for rooms.lit expires in 5d0h

Peers
! peer.lit is Unreachable, with 1 of 2 rooms in sync, backlog 7, lag 1m1s: timed out

Problems
× StoreUnavailable (store): cause\\n✓ forged
    since:  1m59s ago
    nodes:  b
    remedy: Repair it.

! CertificateExpiring (s2s): cause\\n✓ forged
    since:  1m59s ago
    nodes:  b
    remedy: Repair it.

rooms.lit is degraded, and users are affected: 1 error, 1 warning.
"
        );
    }

    #[test]
    fn outage_is_one_entry_with_the_name_of_the_site() {
        let mut node = node("a");
        node["connections"] = json!([{"kind": "s2s", "remote": "hq.lit", "up": false}]);
        let text = render(json!({
            "domain": "ship.lit", "siteNames": {"ship.lit": "RV Aurora", "hq.lit": "Office"}, "nodes": [node],
            "peers": [{"domain": "hq.lit", "state": "Unreachable", "site": {"state": "Offline"}}],
            "problems": [problem("PeerUnreachable", "Error", "hq.lit")],
        }));
        let entries: Vec<_> = text.lines().filter(|line| line.starts_with(['×', '!'])).collect();
        assert_eq!(entries, ["× Office (hq.lit) is Unreachable"]);
        assert!(text.ends_with("RV Aurora works, but cannot reach 1 site. Messages wait for the link.\n"), "{text}");
    }

    #[test]
    fn site_with_an_unreachable_peer_is_not_called_healthy() {
        let peers = json!([{"domain": "hq.lit", "site": {"state": "Offline"}}]);
        let text = render(json!({"domain": "ship.lit", "peers": peers}));
        assert!(text.contains("is Unreachable") && text.ends_with("works, but cannot reach 1 site.\n"), "{text}");
    }

    #[tokio::test]
    async fn only_an_error_makes_the_exit_code_non_zero() {
        for (problems, summary, code) in [
            (vec![], "rooms.lit is healthy.\n", ExitCode::SUCCESS),
            (vec![problem("A", "Warning", "x")], "rooms.lit works, with 1 warning.\n", ExitCode::SUCCESS),
            (vec![problem("A", "Error", "x")], "1 error, 0 warnings.\n", ExitCode::FAILURE),
        ] {
            let fixture = || Fixture::replying([json!({"status": {"domain": "rooms.lit", "problems": problems}})]);
            let (text, json) = (fixture().run("status").await, fixture().run("status -o json").await);
            assert!(text.output.ends_with(summary), "{text:?}");
            assert_eq!(json.json()["problems"].as_array().unwrap().len(), problems.len());
            for run in [text, json, fixture().with_closed_output().run("status").await] {
                assert_eq!(run.result.unwrap(), code);
            }
        }
    }
}
