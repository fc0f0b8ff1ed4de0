//! Tests of the problems that follow from a node's observations.

use jid::BareJid;
use warren_admin::{PeeringState, Severity};
use warren_egress::OutageKind;
use warren_model::{Direction, PeerConfig, PeeringStatus, Vouch};
use warren_room::{JoinRefusal, Loss, PeeringHealth, PeeringReason, Site};

use super::domains::{Domains, Outage};
use super::peers::Tally;
use super::*;

const PEER: &str = "talk.denmark.lit";

fn ready() -> Health {
    let health = Health::default();
    health.set_store_open();
    health.set_manifests_applied();
    health.set_link_online(true);
    health
}

/// Returns the problems that are reported if `health` stays unchanged for a minute.
fn lasting_problems(health: &Health) -> Vec<Problem> {
    let start = clock::now();
    Snapshot::take(health, start);
    Snapshot::take(health, Now { mono: start.mono + Duration::from_mins(1), ..start }).problems
}

fn summarise(problems: &[Problem]) -> Vec<(&str, Severity, &str)> {
    problems.iter().map(|problem| (&*problem.reason, problem.severity, &*problem.subject)).collect()
}

#[test]
fn status_follows_the_startup_without_an_event_loop() {
    let health = Health::default();
    let reasons = || local(&health, "a", "rooms.db").problems.into_iter().map(|it| it.reason).collect::<Vec<_>>();
    health.store().record_failure(&"connection refused");
    let status = local(&health, "a", "rooms.db");
    assert!(status.users_affected() && !status.nodes[0].store.available);
    assert_eq!(status.problems[0].message, "the store is not open yet: connection refused");
    assert_eq!(status.problems[0].nodes, ["a"]);
    health.set_store_open();
    assert_eq!(reasons(), ["NoService"]);
    let (domain, server) = ("rooms.lit".to_owned(), Some("127.0.0.1:5347".to_owned()));
    health.observations().set_sample(Sample { domain, component_server: server, ..Sample::default() });
    assert_eq!(reasons(), ["LinkDown"]);
    health.set_link_online(true);
    assert_eq!(reasons(), [""; 0]);
}

#[test]
fn failed_reload_is_a_warning_until_the_next_reload() {
    let health = ready();
    health.observations().set_reload_error(Some("room.yaml:3:1: unknown field".to_owned()));
    assert_eq!(summarise(&lasting_problems(&health)), [("ReloadFailed", Severity::Warning, "manifests")]);
    assert!(health.unready_reasons().is_empty());
    health.observations().set_reload_error(None);
    assert_eq!(lasting_problems(&health), []);
}

fn outage(domain: &str, scope: Scope, kind: OutageKind) -> Outage {
    Outage { domain: domain.to_owned(), scope, kind, stream_error: None }
}

fn domain_problems(outages: Vec<Outage>, has_working_trusted_domain: bool) -> Vec<Problem> {
    let mut domains = Domains { total: outages.len() + 1, has_working_trusted_domain, ..Domains::default() };
    for outage in &outages {
        *domains.counts.entry((outage.kind, outage.scope)).or_default() += 1;
    }
    let health = ready();
    health.observations().set_sample(Sample { domains: Domains { outages, ..domains }, ..Sample::default() });
    lasting_problems(&health)
}

#[test]
fn outage_is_an_error_only_for_the_sites_own_domains() {
    let outages = vec![
        outage("guest.lit", Scope::Other, OutageKind::Unreachable),
        outage("home.lit", Scope::Home, OutageKind::OneWay),
    ];
    assert_eq!(
        summarise(&domain_problems(outages, false)),
        [("OneWayStream", Severity::Error, "home.lit"), ("DomainUnreachable", Severity::Warning, "guest.lit")]
    );
}

#[test]
fn many_dead_domains_are_one_error_unless_the_sites_own_domains_work() {
    for (own_domains_work, errors) in [(true, Vec::new()), (false, vec!["other domains"])] {
        let outages = (0..20).map(|n| outage(&format!("d{n}.lit"), Scope::Other, OutageKind::Unreachable)).collect();
        let problems = domain_problems(outages, own_domains_work);
        let severe: Vec<_> =
            problems.iter().filter(|it| it.severity == Severity::Error).map(|it| &it.subject).collect();
        assert_eq!(problems.len(), 4);
        assert_eq!(severe, errors);
    }
}

/// The state of a peer that has these peerings, and its problems.
fn peer_status(
    peerings: &[(PeeringStatus, PeeringReason)],
    outage: Option<&Outage>,
    authentication_error: Option<&str>,
) -> (PeeringState, Vec<Problem>) {
    let config = PeerConfig { domain: PEER.into(), ..PeerConfig::default() };
    let other_ship = PeerConfig { vouch: Vouch::Domains(["verona.lit".into()].into()), ..PeerConfig::default() };
    let peers = [("rooms.verona.lit".into(), other_ship)].into();
    let site = Site { home_domains: ["wonderland.lit".into()].into(), peers, ..Site::default() };
    let [room, peer] =
        ["rabbithole@rooms.wonderland.lit", "elsinore@talk.denmark.lit"].map(|it| BareJid::new(it).unwrap());
    let mut tally = Tally::new(&config);
    for (state, reason) in peerings {
        let peering = PeeringHealth {
            room: &room,
            peer: &peer,
            direction: Direction::Uplink,
            state: *state,
            reason,
            since: UnixMs(0),
            backlog: 1,
            waiting_since: (*state == PeeringStatus::Degraded).then_some(Duration::ZERO),
            bytes_sent: 0,
            bytes_received: 0,
            clock_offset_ms: 0,
            gap: None,
            archive: warren_room::ArchiveStatus::default(),
        };
        tally.add(peering, &site, Duration::from_mins(1));
    }
    let (health, peer) = (ready(), tally.finish(outage, authentication_error));
    let state = peer.summary.state;
    health.observations().set_sample(Sample { peers: vec![peer], ..Sample::default() });
    (state, lasting_problems(&health))
}

#[test]
fn each_cause_of_a_peering_has_its_problem_and_severity() {
    use PeeringReason as R;
    use PeeringStatus::{Degraded, Idle, Joined, Rejected, Unreachable};
    use Severity::{Error, Warning};
    for (state, reason, expected) in [
        (Idle, R::NoOccupants, None),
        (Unreachable, R::Lost(Loss::Timeout), Some(("PeerUnreachable", Error))),
        (Unreachable, R::Maintenance, Some(("PeerUnreachable", Warning))),
        (Degraded, R::Resynchronising, Some(("PeerLagging", Warning))),
        (Rejected, R::RejectedByPeer("no".into()), Some(("PeerRejected", Error))),
        (Rejected, R::Refused(JoinRefusal::NoSuchRoom), Some(("JoinRefused", Error))),
        (Rejected, R::Refused(JoinRefusal::UserNotAdmitted), Some(("JoinRefused", Warning))),
        (Rejected, R::NotVouchedHere("denmark.lit".into()), Some(("UsersNotVouched", Error))),
        (Joined, R::NotVouchedByPeer("wonderland.lit".into()), Some(("UsersNotVouched", Error))),
        (Joined, R::NotVouchedByPeer("verona.lit".into()), Some(("UsersNotVouched", Error))),
        (Joined, R::NotVouchedByPeer("guest.lit".into()), Some(("UsersNotVouched", Warning))),
        (Joined, R::NotVouchedHere("guest.lit".into()), Some(("UsersNotVouched", Warning))),
    ] {
        let (_, problems) = peer_status(&[(Joined, R::Healthy), (state, reason.clone())], None, None);
        let expected = Vec::from_iter(expected.map(|(name, severity)| (name, severity, PEER)));
        assert_eq!(summarise(&problems), expected, "{reason:?}");
    }
}

#[test]
fn peer_clock_is_reported_if_it_differs_by_more_than_ten_seconds() {
    let config = PeerConfig { domain: PEER.into(), ..PeerConfig::default() };
    let room = BareJid::new("elsinore@talk.denmark.lit").unwrap();
    for (clock_offset_ms, is_reported) in [(10_000, false), (600_000, true), (-600_000, true)] {
        let peering = PeeringHealth {
            room: &room,
            peer: &room,
            direction: Direction::Uplink,
            state: PeeringStatus::Joined,
            reason: &PeeringReason::Healthy,
            since: UnixMs(0),
            backlog: 0,
            waiting_since: None,
            bytes_sent: 0,
            bytes_received: 0,
            clock_offset_ms,
            gap: None,
            archive: warren_room::ArchiveStatus::default(),
        };
        let mut tally = Tally::new(&config);
        tally.add(peering, &Site::default(), Duration::ZERO);
        let health = ready();
        health.observations().set_sample(Sample { peers: vec![tally.finish(None, None)], ..Sample::default() });
        let expected = Vec::from_iter(is_reported.then_some(("PeerClockSkew", Severity::Warning, PEER)));
        assert_eq!(summarise(&lasting_problems(&health)), expected);
    }
}

#[test]
fn failed_authentication_counts_only_while_the_peering_does_not_work() {
    let (joined, error) = ([(PeeringStatus::Joined, PeeringReason::Healthy)], Some("wrong pin"));
    assert_eq!(peer_status(&joined, None, error), (PeeringState::Joined, Vec::new()));
    let (state, problems) = peer_status(&joined, Some(&outage(PEER, Scope::Peer, OutageKind::Unreachable)), error);
    assert_eq!(state, PeeringState::Unreachable);
    assert_eq!(
        summarise(&problems),
        [("PeerAuthenticationFailed", Severity::Error, PEER), ("PeerUnreachable", Severity::Error, PEER)]
    );
    let (_, problems) = peer_status(&[], None, error);
    assert_eq!(summarise(&problems), [("PeerAuthenticationFailed", Severity::Warning, PEER)]);
}
