//! The status of federation. A peering connects one local room to one room at a peer site. This module lists the
//! peerings, sums them up for each peer site, and derives each site's problems.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_admin::{Archives, Direction, PeerSummary, Peering, PeeringState};
use warren_egress::OutageKind;
use warren_model::conversation::is_conversation;
use warren_model::{Pairing, PeerConfig, PeeringStatus, Vouch};
use warren_node::Node;
use warren_node::monitor::{GapTotals, Histogram};
use warren_room::{ArchiveStatus, GapDirection, GapStatus, JoinRefusal, PeeringHealth, PeeringReason, Site};

use super::domains::{Domains, Outage};
use super::problems::{Finding, Reason};
use super::{Sample, equal_sites, links, millis, protocols, site_state, standby, timestamp};
use crate::clock;
use crate::link::Link;

/// A peer is reported as lagging if it has left a room log entry unacknowledged for this many times its `ackTimeout`.
const LAG_ACK_TIMEOUTS: u32 = 3;
/// A peer's clock is reported if it differs by more than this.
const MAX_CLOCK_OFFSET_MS: u64 = 10_000;
/// How long a final gap is reported.
const GAP_REPORT_PERIOD: Duration = Duration::from_hours(24);
/// How long the administrator is asked about withheld messages. They can still be released later.
const WITHHELD_REPORT_PERIOD: Duration = Duration::from_hours(14 * 24);
const MAX_NAMED_COPIES: usize = 3;
const RESTRICTION_REMEDY: &str = "Give the room the same config.membersOnly on both sites, and a password on both or \
                                  neither. They then exchange what was written meanwhile.";
const PAIRING_REMEDY: &str = "If a site has lost its store, run `peer restore-identity` there. Otherwise, unless the \
                              intended site is connected, run `peer invite --replace` at the hub and \
                              `peer join --replace` with the new code. Each site needs its own code.";

/// The state of the federation with one peer site.
#[derive(Debug, Default)]
pub(crate) struct PeerSample {
    pub summary: PeerSummary,
    /// The number of peerings in each state.
    pub states: BTreeMap<PeeringState, u64>,
    pub lag: Histogram,
    pub gaps: [GapTotals; 2],
    /// The messages that audits have fetched since the node started.
    pub repaired: u64,
    pub refused: BTreeMap<warren_room::Refusal, u64>,
    findings: Vec<Finding>,
}

/// Lists the peerings of the loaded rooms, and the requests for a peering that this node has recently refused.
pub(crate) fn peerings(node: &Node) -> Vec<Peering> {
    let now = clock::boot();
    let convert = |peering: PeeringHealth<'_>| Peering {
        room: peering.room.clone(),
        peer: peering.peer.clone(),
        conversation: is_conversation(peering.room),
        direction: match peering.direction {
            warren_model::Direction::Uplink => Direction::Uplink,
            warren_model::Direction::Downlink => Direction::Downlink,
        },
        state: state_of(&peering),
        reason: peering.reason.to_string(),
        since: timestamp(peering.since),
        backlog: peering.backlog,
        lag_millis: millis(lag_of(&peering, now)),
        bytes_sent: peering.bytes_sent,
        bytes_received: peering.bytes_received,
        link: None,
        archives: archives(peering.archive, node.site()),
    };
    node.peerings().map(convert).collect()
}

fn archives(status: ArchiveStatus, site: &Site) -> Archives {
    Archives {
        audited: status.is_audited.into(),
        running: status.is_running.into(),
        equal_at: status.equal_at.and_then(timestamp),
        since: timestamp(status.since).filter(|_| status.since.0 > 0),
        skipped: status.is_skipped.into(),
        // An open recovery may still fetch them, and has its own report.
        missing: if site.recovery.is_some() { 0 } else { status.missing },
        incomplete_on_peer: status.is_peer_incomplete.into(),
        repaired: status.repaired,
    }
}

fn state_of(peering: &PeeringHealth<'_>) -> PeeringState {
    match peering.state {
        PeeringStatus::Idle => PeeringState::Idle,
        PeeringStatus::Connecting => PeeringState::Connecting,
        PeeringStatus::Joined => PeeringState::Joined,
        PeeringStatus::Degraded => PeeringState::Degraded,
        PeeringStatus::Unreachable => PeeringState::Unreachable,
        PeeringStatus::Rejected => PeeringState::Rejected,
    }
}

fn lag_of(peering: &PeeringHealth<'_>, now: Duration) -> Duration {
    peering.waiting_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
}

/// Sums up the peerings with each FederationPeer.
pub(super) fn sample(node: &Node, link: Option<&Link>, domains: &Domains, now: Duration) -> Vec<PeerSample> {
    let site = node.site();
    let mut tallies: BTreeMap<_, _> = site.peers.iter().map(|(domain, peer)| (&**domain, Tally::new(peer))).collect();
    for peering in node.peerings() {
        if let Some(tally) = tallies.get_mut(peering.peer.domain().as_str()) {
            tally.add(peering, site, now);
        }
    }
    for peer in node.rooms().flat_map(equal_sites::only_relayed) {
        if let Some(tally) = tallies.get_mut(peer.domain().as_str()) {
            tally.sample.summary.peerings += 1;
            tally.sample.summary.joined += 1;
        }
    }
    let finish = |(domain, tally): (&str, Tally<'_>)| {
        let outage = domains.outages.iter().find(|it| it.domain == domain && it.kind == OutageKind::Unreachable);
        let authentication_error = link.and_then(|link| link.stream_failures()?.authentication_error(domain, now));
        let config = tally.config;
        let mut sample = tally.finish(outage, authentication_error);
        sample.summary.link = link.and_then(|link| link.peer_link(domain));
        if let Some(link) = sample.summary.link {
            links::diagnose(config, link, &mut sample.findings);
        }
        if let Some(error) = link.and_then(|link| link.stream_failures()?.fault(domain, now)) {
            let (reason, message) =
                (Reason::PeerProtocolError, format!("the compact link to {domain} was closed: {error}"));
            sample.findings.push(Finding::warning(reason, domain, message, remedy(reason)));
        }
        if let Some(Link::S2s(streams)) = link
            && let Some(error) = streams.pairing_error(domain, now)
        {
            let reason = Reason::PeerAuthenticationFailed;
            if sample.findings.iter().all(|finding| finding.reason != reason) {
                sample.findings.push(Finding::warning(reason, domain, error, PAIRING_REMEDY));
            }
        }
        if let Some(traffic) = node.monitor().traffic(domain) {
            (sample.summary.bytes_sent, sample.summary.bytes_received) = (traffic.bytes_sent, traffic.bytes_received);
            (sample.lag, sample.gaps) = (traffic.lag.clone(), traffic.gaps);
            sample.repaired = traffic.repaired;
            sample.refused.clone_from(&traffic.refused);
        }
        sample.summary.site.state =
            site_state::unpaired(link, domain).unwrap_or_else(|| site_state::of_link(config, &sample.summary));
        let failure = link.and_then(|link| link.stream_failures()?.outgoing(domain, now));
        site_state::report_unreachable_hub(config, &sample.summary, failure, &mut sample.findings);
        site_state::explain(config, &mut sample.summary, &mut sample.findings);
        if matches!(link, Some(Link::S2s(streams)) if streams.may_be_blocked(domain)) {
            links::explain_blocked(&mut sample.findings);
        }
        let is_needed = sample.states.keys().any(|state| *state != PeeringState::Idle);
        standby::explain(config, &mut sample.summary, &mut sample.findings, is_needed);
        equal_sites::explain(node, config, &mut sample.findings);
        protocols::explain(site, config, &mut sample.summary, &mut sample.findings);
        sample
    };
    tallies.into_iter().map(finish).collect()
}

/// One more copy than a problem names, which shows that there are others.
pub(super) fn detached_copies(node: &Node) -> Vec<String> {
    let copies: BTreeSet<_> = node.detached_copies().map(|room| room.as_str()).collect();
    copies.into_iter().take(MAX_NAMED_COPIES + 1).map(str::to_owned).collect()
}

pub(super) fn diagnose(sample: &Sample, findings: &mut Vec<Finding>) {
    if !sample.detached_copies.is_empty() {
        let (named, others) = sample.detached_copies.split_at(sample.detached_copies.len().min(MAX_NAMED_COPIES));
        let others = if others.is_empty() { "" } else { ", and others" };
        findings.push(Finding::warning(
            Reason::CopyDetached,
            "copies",
            format!("the original rooms of these copies are gone or no longer shared: {}{others}", named.join(", ")),
            "The copies stay readable, and reconnect if their rooms return. They may hold the only archive. If the \
             other site has lost its store, run `recover` there. If a hub with another name has replaced it, run \
             `recover --former-hub OLD` here and then on the new hub (docs/site-loss.md).",
        ));
    }
    findings.extend(sample.peers.iter().flat_map(|peer| peer.findings.iter().cloned()));
    if !sample.unknown_sites.is_empty() {
        findings.push(Finding::warning(
            Reason::JoinRefused,
            "unknown sites",
            format!("this site refused joins from sites without a FederationPeer: {}", sample.unknown_sites.join(", ")),
            "If you expect one of these sites, add a FederationPeer for its room domain. Otherwise ignore the attempts.",
        ));
    }
}

/// Collects the peerings with one peer site. It formats no text until the end, because there may be thousands.
pub(super) struct Tally<'a> {
    config: &'a PeerConfig,
    sample: PeerSample,
    worst: Option<PeeringHealth<'a>>,
    /// The largest offset that a room has measured.
    clock_offset_ms: i64,
    affected: BTreeMap<Reason, Affected<'a>>,
}

/// The peerings that have the same kind of problem.
struct Affected<'a> {
    /// The peering that the problem's message names. A severely affected one is preferred.
    example: PeeringHealth<'a>,
    is_severe: bool,
    has_others: bool,
}

impl<'a> Tally<'a> {
    pub(super) fn new(config: &'a PeerConfig) -> Self {
        let summary = PeerSummary { domain: config.domain.to_string(), ..PeerSummary::default() };
        let sample = PeerSample { summary, ..PeerSample::default() };
        Self { config, sample, worst: None, clock_offset_ms: 0, affected: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, peering: PeeringHealth<'a>, site: &Site, now: Duration) {
        // An equal site need not have every room. The room's own status names such a site.
        if self.config.is_equal && peering.state == PeeringStatus::Rejected && !peering.reason.is_restriction() {
            return;
        }
        let (state, lag, summary) = (state_of(&peering), lag_of(&peering, now), &mut self.sample.summary);
        summary.peerings += 1;
        summary.joined += u64::from(state == PeeringState::Joined);
        summary.backlog += peering.backlog;
        summary.lag_millis = summary.lag_millis.max(millis(lag));
        let archives = archives(peering.archive, site);
        summary.archives.merge(archives);
        *self.sample.states.entry(state).or_default() += 1;
        if peering.clock_offset_ms.abs() > self.clock_offset_ms.abs() {
            self.clock_offset_ms = peering.clock_offset_ms;
        }
        let rank = |peering: &PeeringHealth<'_>| (state_of(peering), !peering.reason.is_healthy());
        if self.worst.is_none_or(|worst| rank(&peering) > rank(&worst)) {
            self.worst = Some(peering);
        }
        let has_gap = peering.gap.is_some_and(|gap| match gap {
            GapStatus::Pending => true,
            GapStatus::Final(_, at) => clock::wall().since(at) < GAP_REPORT_PERIOD,
        });
        if has_gap {
            self.add_problem(peering, Reason::MessagesMissing, false);
        }
        if archives.missing > 0 {
            self.add_problem(peering, Reason::RecoveryNeeded, false);
        }
        if peering.archive.withheld_at.is_some_and(|at| clock::wall().since(at) < WITHHELD_REPORT_PERIOD) {
            self.add_problem(peering, Reason::HistoryWithheld, false);
        }
        if let Some((reason, is_severe)) = self.classify(&peering, lag, site) {
            self.add_problem(peering, reason, is_severe);
        }
    }

    fn add_problem(&mut self, peering: PeeringHealth<'a>, reason: Reason, is_severe: bool) {
        self.affected
            .entry(reason)
            .and_modify(|known| {
                known.has_others = true;
                if is_severe && !known.is_severe {
                    (known.example, known.is_severe) = (peering, true);
                }
            })
            .or_insert(Affected { example: peering, is_severe, has_others: false });
    }

    /// The kind of the peering's problem, if it has one, and whether users are certainly affected.
    fn classify(&self, peering: &PeeringHealth<'_>, lag: Duration, site: &Site) -> Option<(Reason, bool)> {
        use JoinRefusal::{NoUserAdmitted, NotVouched, SiteNotAllowed, TooFrequent, UserNotAdmitted};
        Some(match peering.reason {
            // The `vouch` setting lists the domains whose users a site may bring into a room. Omitting a guest's domain
            // is usually deliberate. Omitting the domain of any site's own users is a mistake, and so is severe.
            PeeringReason::NotVouchedByPeer(domain) => {
                let is_listed = |peer: &PeerConfig| peer.vouch != Vouch::Any && peer.vouch.covers(domain);
                (Reason::UsersNotVouched, site.home_domains.contains(&**domain) || site.peers.values().any(is_listed))
            }
            PeeringReason::NotVouchedHere(domain) | PeeringReason::Refused(NotVouched(domain)) => {
                let parent = self.config.domain.split_once('.').map(|(_, parent)| parent);
                (Reason::UsersNotVouched, parent == Some(&**domain))
            }
            // A refusal is not severe if the peer is suspended, a user is banned or a rate limit applies. The first two
            // are deliberate, and the last ends by itself.
            PeeringReason::Refused(refusal) => {
                let is_intended = matches!(refusal, SiteNotAllowed | UserNotAdmitted | NoUserAdmitted | TooFrequent);
                (Reason::JoinRefused, !is_intended)
            }
            PeeringReason::Maintenance => (Reason::PeerUnreachable, false),
            _ if peering.state == PeeringStatus::Rejected => (Reason::PeerRejected, true),
            _ if peering.state == PeeringStatus::Unreachable => (Reason::PeerUnreachable, true),
            _ if lag > self.config.timers.ack_timeout * LAG_ACK_TIMEOUTS => (Reason::PeerLagging, false),
            _ => return None,
        })
    }

    /// Returns the totals and the problems of the peer site. `outage` is set if the peer's domain is unreachable.
    /// `authentication_error` is the latest authentication failure of an S2S stream to or from that domain.
    pub(super) fn finish(self, outage: Option<&Outage>, authentication_error: Option<&str>) -> PeerSample {
        let Self { config, mut sample, worst, clock_offset_ms, mut affected } = self;
        let (domain, summary) = (&*config.domain, &mut sample.summary);
        if let Some(worst) = worst {
            (summary.state, summary.reason) = (state_of(&worst), worst.reason.to_string());
        }
        // A room notices an outage only when it sends something, so a quiet peering may still count as joined. The peer
        // is therefore also treated as unreachable if its domain has an `outage`.
        let in_maintenance = affected.get(&Reason::PeerUnreachable).is_some_and(|rooms| !rooms.is_severe);
        let is_unreachable = outage.is_some() || affected.contains_key(&Reason::PeerUnreachable);
        let users_affected = is_unreachable && !in_maintenance && summary.state != PeeringState::Idle;
        if let Some(outage) = outage.filter(|_| !in_maintenance && !config.suspended) {
            affected.remove(&Reason::PeerUnreachable);
            let reason = Reason::PeerUnreachable;
            let finding = Finding::error(reason, domain, outage.describe(), remedy(reason));
            sample.findings.push(finding.error_if(users_affected));
            if summary.state <= PeeringState::Unreachable {
                (summary.state, summary.reason) = (PeeringState::Unreachable, outage.describe());
            }
        }
        // Any server can claim to be the peer and then fail to authenticate. So report the failure only if the peer is
        // unreachable or no room is joined to it.
        if let Some(error) = authentication_error.filter(|_| is_unreachable || summary.joined == 0) {
            let reason = Reason::PeerAuthenticationFailed;
            let message = format!("S2S authentication with {domain} fails: {error}");
            let pairing = config.streams.pairing.as_ref();
            let remedy = pairing.map_or(remedy(reason), |_| PAIRING_REMEDY);
            // A site that its hub refuses may have no shared rooms that could show the failure.
            let is_severe = users_affected || pairing.is_some_and(Pairing::is_hub);
            sample.findings.push(Finding::error(reason, domain, message, remedy).error_if(is_severe));
        }
        if clock_offset_ms.unsigned_abs() > MAX_CLOCK_OFFSET_MS {
            let seconds = clock_offset_ms.unsigned_abs().div_ceil(1000);
            let direction = if clock_offset_ms > 0 { "ahead of" } else { "behind" };
            let message = format!("the clock of {domain} is about {seconds} s {direction} this node's");
            let reason = Reason::PeerClockSkew;
            sample.findings.push(Finding::warning(reason, domain, message, remedy(reason)));
        }
        for (reason, Affected { example, is_severe, has_others }) in affected {
            let cause = match reason {
                Reason::PeerLagging => "the peer is slow to acknowledge messages".to_owned(),
                Reason::MessagesMissing => describe_gap(example.gap).to_owned(),
                Reason::HistoryWithheld => {
                    "this site cannot tell whether the peer may read some recovered messages, and withholds them"
                        .to_owned()
                }
                Reason::RecoveryNeeded => {
                    format!(
                        "this site lacks {} of the peer's messages, and may not take them unasked",
                        example.archive.missing
                    )
                }
                _ => example.reason.to_string(),
            };
            let others = if has_others { "; other rooms are affected too" } else { "" };
            let message = format!("{} and {}: {cause}{others}", example.room, example.peer);
            let shuts_out_all = reason == Reason::UsersNotVouched && summary.joined == 0;
            let is_restriction = reason == Reason::JoinRefused && example.reason.is_restriction();
            let remedy = if is_restriction { RESTRICTION_REMEDY } else { remedy(reason) };
            let finding = Finding::error(reason, domain, message, remedy);
            sample.findings.push(finding.error_if(is_severe || shuts_out_all));
        }
        sample
    }
}

fn describe_gap(gap: Option<GapStatus>) -> &'static str {
    match gap {
        Some(GapStatus::Pending) => "messages may be missing here until the first uplink candidate is reachable",
        Some(GapStatus::Final(GapDirection::Outbound, _)) => "retention deleted messages before they reached the peer",
        Some(GapStatus::Final(GapDirection::Inbound, _)) | None => "messages are or may be missing here",
    }
}

fn remedy(reason: Reason) -> &'static str {
    match reason {
        Reason::PeerAuthenticationFailed => {
            "Check both sites' certificates, and spec.auth of the FederationPeer on both sites. For dialback, each site \
             must also be able to resolve the other's domain and connect to it."
        }
        Reason::PeerProtocolError => {
            "The sites reconnect and lose no message. If the error repeats, report it as a bug, and set profile: Normal in \
             the FederationPeer to use XML meanwhile."
        }
        Reason::PeerRejected => {
            "Check the room's uplink, and ask the peer's administrator to run `status`, which names the setting to \
             change. The room tries again within 16 times timers.retry (80 s by default)."
        }
        Reason::JoinRefused => {
            "To accept the join, correct the FederationPeer or the FederatedRoom. Otherwise ask the peer's \
             administrator to correct the uplink. The peer tries again within 80 s by default."
        }
        Reason::UsersNotVouched => {
            "On the site that refuses the users, add their domain to spec.vouch.domains of the FederationPeer. For \
             the sites behind a hub, add a suffix such as *.fleet.example."
        }
        Reason::PeerClockSkew => {
            "Synchronise the clocks of both sites, for example with NTP. Until then, an older subject can replace a \
             newer one."
        }
        Reason::MessagesMissing => {
            "The notice in the room gives the period, and the node's log gives the cause. If a site has lost its \
             store, run `recover` there. The warning ends when the messages arrive, or else after a day."
        }
        Reason::RecoveryNeeded => {
            "Run `recover`. It fetches the messages, or names the site to trust. To do without them, then run \
             `recover --end`."
        }
        Reason::HistoryWithheld => {
            "If that site may read all earlier messages of its rooms, run `recover --release SITE`. Otherwise the \
             warning ends after 14 days."
        }
        Reason::PeerLagging => {
            "Check the peer's load and the bandwidth to it. If the link is slow, set profile: Auto on both sites."
        }
        _ => {
            "Check that the peer runs, and check DNS, port 5269 and the certificates in both directions. Both sites \
             keep their messages, and exchange them after the outage."
        }
    }
}
