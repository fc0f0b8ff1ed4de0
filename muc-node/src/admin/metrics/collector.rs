//! The metrics that are derived from the node's status. They are computed at each scrape, so they agree with the
//! `status` command, and a peer's time series disappear when the peer is removed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;
use warren_admin::{
    Encoding, FileStatus, PeerFileStatus, PeerLink, PeerSummary, PeeringState, Recovery, RecoveryState, Severity,
    SiteState, SourceState,
};
use warren_egress::OutageKind;
use warren_model::capacity::StoreSpace;
use warren_node::monitor::{GapTotals, Histogram};
use warren_room::GapDirection;
use warren_room::command::Counts;

use crate::admin::health::Health;
use crate::admin::status::fleet::Sites;
use crate::admin::status::{PeerSample, Purpose, Reason, Scope, Snapshot};
use crate::clock;

const PEERING_STATES: [(PeeringState, &str); 6] = [
    (PeeringState::Idle, "idle"),
    (PeeringState::Joined, "joined"),
    (PeeringState::Connecting, "connecting"),
    (PeeringState::Degraded, "degraded"),
    (PeeringState::Unreachable, "unreachable"),
    (PeeringState::Rejected, "rejected"),
];

const SITE_STATES: [(SiteState, &str); 9] = [
    (SiteState::Connected, "connected"),
    (SiteState::Offline, "offline"),
    (SiteState::Invited, "invited"),
    (SiteState::Expired, "expired"),
    (SiteState::Revoked, "revoked"),
    (SiteState::Refused, "refused"),
    (SiteState::Suspended, "suspended"),
    (SiteState::Idle, "idle"),
    (SiteState::Untested, "untested"),
];

/// Encodes a [`Snapshot`] of the node.
#[derive(Debug)]
pub(super) struct StatusCollector(pub Arc<Health>);

impl Collector for StatusCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (snapshot, to) = (Snapshot::take(&self.0, clock::now()), &mut encoder);
        let help = "Duration of successful group commits";
        let mut metric = to.encode_descriptor("commit_duration", help, Some(&Unit::Seconds), MetricType::Histogram)?;
        histogram(&mut metric, &self.0.store().commit_duration())?;
        encode_store_space(to, self.0.store().space())?;
        let help = "Time from a message's arrival at its room until its copies are queued for sending";
        let mut metric = to.encode_descriptor("message_latency", help, Some(&Unit::Seconds), MetricType::Histogram)?;
        histogram(&mut metric, &snapshot.sample.message_latency)?;
        let build = [("version", env!("CARGO_PKG_VERSION")), ("commit", warren_admin_cli::build::commit())];
        gauges(to, ("build_info", None), "1, with the program's version and commit as labels", [(build, 1_u32)])?;
        encode_alerts(to, snapshot.sample.open_alerts)?;
        encode_peers(to, &snapshot.sample.peers)?;
        encode_peer_links(to, &snapshot.sample.peers)?;
        encode_fleet(to, &self.0.observations().fleet())?;
        encode_gaps(to, &snapshot.sample.peers)?;
        encode_files(to, snapshot.files.as_ref())?;
        encode_recovery(to, snapshot.sample.recovery.as_ref())?;
        encode_conditions(to, &snapshot)
    }
}

fn encode_alerts(to: &mut DescriptorEncoder<'_>, counts: Counts) -> fmt::Result {
    let states = [("paging", counts.paging), ("acknowledged", counts.acknowledged), ("quiet", counts.quiet)];
    let series = states.map(|(state, count)| ([("state", state)], count));
    gauges(to, ("open_alerts", None), "Open alerts and urgent messages in this node's rooms", series)
}

fn encode_peers(to: &mut DescriptorEncoder<'_>, peers: &[PeerSample]) -> fmt::Result {
    let help = "Time from a message's arrival at its first room until its commit on this site";
    let mut metric = to.encode_descriptor("federation_lag", help, Some(&Unit::Seconds), MetricType::Histogram)?;
    for peer in peers {
        histogram(&mut metric.encode_family(&peer_label(peer))?, &peer.lag)?;
    }
    let peerings = peers.iter().flat_map(|peer| {
        PEERING_STATES.map(|(state, name)| {
            ([peer_label(peer)[0], ("state", name)], peer.states.get(&state).copied().unwrap_or_default())
        })
    });
    gauges(to, ("peerings", None), "Peerings of the loaded rooms, and refused joins", peerings)?;
    let backlogs = peers.iter().map(|peer| (peer_label(peer), peer.summary.backlog));
    gauges(to, ("peer_backlog_entries", None), "Room log entries that the peer has not acknowledged", backlogs)?;
    let ages =
        peers.iter().map(|peer| (peer_label(peer), Duration::from_millis(peer.summary.lag_millis).as_secs_f64()));
    gauges(to, ("peer_backlog_age", Some(Unit::Seconds)), "Age of the oldest unacknowledged entry", ages)?;
    encode_audits(to, peers)?;
    let mut bytes = |name, help, value: fn(&PeerSummary) -> u64| {
        let mut metric = to.encode_descriptor(name, help, Some(&Unit::Bytes), MetricType::Counter)?;
        peers.iter().try_for_each(|peer| {
            metric.encode_family(&peer_label(peer))?.encode_counter::<NoLabelSet, _, u64>(&value(&peer.summary), None)
        })
    };
    bytes("peer_sent", "Size of the stanzas sent to the peer's rooms", |peer| peer.bytes_sent)?;
    bytes("peer_received", "Approximate size of the stanzas received from the peer", |peer| peer.bytes_received)
}

fn encode_audits(to: &mut DescriptorEncoder<'_>, peers: &[PeerSample]) -> fmt::Result {
    let times = peers.iter().filter_map(|it| Some((peer_label(it), it.summary.archives.all_equal_at()?.as_second())));
    let help = "When an audit last found equal archives; absent while they differ";
    gauges(to, ("peer_archives_equal_timestamp", Some(Unit::Seconds)), help, times)?;
    let missing = peers.iter().map(|peer| (peer_label(peer), peer.summary.archives.missing));
    gauges(to, ("peer_missing_messages", None), "The peer's messages that only a recovery can fetch", missing)?;
    let help = "Messages from the peer that rooms have refused";
    let mut metric = to.encode_descriptor("peer_refused_messages", help, None, MetricType::Counter)?;
    for peer in peers {
        let [label] = peer_label(peer);
        for (refusal, count) in &peer.refused {
            let labels = [label, ("reason", refusal.as_str())];
            metric.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(count, None)?;
        }
    }
    let help = "Messages that audits have fetched from the peer";
    let mut metric = to.encode_descriptor("peer_repaired_messages", help, None, MetricType::Counter)?;
    peers.iter().try_for_each(|peer| {
        metric.encode_family(&peer_label(peer))?.encode_counter::<NoLabelSet, _, u64>(&peer.repaired, None)
    })
}

fn encode_peer_links(to: &mut DescriptorEncoder<'_>, peers: &[PeerSample]) -> fmt::Result {
    let links = || peers.iter().filter_map(|peer| Some((peer_label(peer), peer.summary.link?)));
    let encodings = links().flat_map(|([peer], link)| {
        [Encoding::Xml, Encoding::Compact]
            .map(|encoding| ([peer, ("encoding", encoding.name())], u32::from(link.encoding == Some(encoding))))
    });
    gauges(to, ("peer_link_encoding", None), "1 for the encoding in which this node sends to the peer", encodings)?;
    let round_trips =
        links().filter_map(|(peer, link)| Some((peer, Duration::from_millis(link.round_trip_millis?).as_secs_f64())));
    gauges(to, ("peer_link_round_trip", Some(Unit::Seconds)), "Measured round trip to the peer", round_trips)?;
    let rates = links().filter_map(|(peer, link)| Some((peer, link.bits_per_second? / 8)));
    gauges(to, ("peer_link_rate_bytes_per_second", None), "Measured rate of the compact link to the peer", rates)?;
    let bearers = || links().filter_map(|(peer, link)| Some((peer, link.bearer?)));
    let slow = bearers().map(|(peer, bearer)| (peer, u32::from(bearer.slow)));
    gauges(to, ("peer_link_slow", None), "1 while the bearer of the compact link counts as slow", slow)?;
    let rates = bearers().map(|(peer, bearer)| (peer, bearer.bits_per_second / 8));
    gauges(to, ("peer_link_bearer_bytes_per_second", None), "Measured rate of the bearer's slower direction", rates)?;
    let today = links().filter_map(|(peer, link)| Some((peer, link.today?.bytes)));
    gauges(
        to,
        ("peer_link_today", Some(Unit::Bytes)),
        "Estimated IP bytes on the compact link since midnight UTC",
        today,
    )?;
    let budgets = links().filter_map(|(peer, link)| Some((peer, link.today?.budget_bytes?)));
    gauges(to, ("peer_link_daily_budget", Some(Unit::Bytes)), "The smaller of the two sites' daily budgets", budgets)?;
    let mut bytes = |name, help, value: fn(PeerLink) -> u64| {
        let mut metric = to.encode_descriptor(name, help, Some(&Unit::Bytes), MetricType::Counter)?;
        links().try_for_each(|(peer, link)| {
            metric.encode_family(&peer)?.encode_counter::<NoLabelSet, _, u64>(&value(link), None)
        })
    };
    bytes("peer_link_sent", "TCP payload sent to the peer, including TLS", |link| link.bytes_sent)?;
    bytes("peer_link_received", "TCP payload received from the peer, including TLS", |link| link.bytes_received)
}

fn encode_recovery(to: &mut DescriptorEncoder<'_>, recovery: Option<&Recovery>) -> fmt::Result {
    let running = recovery.map(|it| ([("id", it.id.as_str())], u32::from(it.state == RecoveryState::Running)));
    gauges(to, ("recovery_running", None), "1 while the latest recovery is open", running)?;
    let states = [
        (SourceState::Waiting, "waiting"),
        (SourceState::Running, "running"),
        (SourceState::Done, "done"),
        (SourceState::Unable, "unable"),
    ];
    let counts =
        states.into_iter().filter_map(|(state, name)| Some(([("state", name)], recovery?.count(state) as u64)));
    gauges(to, ("recovery_sources", None), "Peers of the latest recovery", counts)?;
    let sources = || recovery.into_iter().flat_map(|it| &it.sources).map(|it| ([("peer", it.domain.as_str())], it));
    let messages = sources().map(|(peer, source)| (peer, source.messages));
    gauges(to, ("recovery_messages", None), "Messages that the latest recovery got from the peer", messages)?;
    let files = sources().map(|(peer, source)| (peer, source.files));
    gauges(to, ("recovery_files", None), "Files that the latest recovery got from the peer", files)
}

fn encode_fleet(to: &mut DescriptorEncoder<'_>, sites: &Sites) -> fmt::Result {
    let sites = || sites.iter().map(|(domain, site)| (("peer", domain.as_str()), site));
    let states = sites().flat_map(|(peer, site)| {
        SITE_STATES.map(|(state, name)| ([peer, ("state", name)], u32::from(site.state == state)))
    });
    gauges(to, ("peer_state", None), "1 for the state of the peer site", states)?;
    let contacts = sites().filter_map(|(peer, site)| Some(([peer], site.last_contact?.as_second())));
    let help = "Unix time at which the peer was last connected";
    gauges(to, ("peer_last_contact_timestamp", Some(Unit::Seconds)), help, contacts)?;
    let versions = sites().filter_map(|(peer, site)| Some(([peer, ("version", site.version()?)], 1_u32)));
    gauges(to, ("peer_info", None), "1, with the version that the peer has reported as a label", versions)?;
    let mut problems = BTreeMap::<_, u32>::new();
    for (peer, site) in sites() {
        for problem in site.problems() {
            // A peer must not be able to invent label values.
            let reason = Reason::ALL.iter().map(|known| known.name()).find(|known| *known == problem.reason);
            let severity = if problem.severity == Severity::Error { "error" } else { "warning" };
            *problems.entry([peer, ("reason", reason.unwrap_or("Other")), ("severity", severity)]).or_default() += 1;
        }
    }
    gauges(to, ("peer_problems", None), "Kinds of problem that the peer has last reported", problems)
}

fn encode_gaps(to: &mut DescriptorEncoder<'_>, peers: &[PeerSample]) -> fmt::Result {
    let mut counter = |name, help, value: fn(GapTotals) -> u64| {
        let mut metric = to.encode_descriptor(name, help, None, MetricType::Counter)?;
        for peer in peers {
            for (direction, totals) in GapDirection::ALL.into_iter().zip(peer.gaps) {
                let labels = [peer_label(peer)[0], ("direction", direction.name())];
                metric.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&value(totals), None)?;
            }
        }
        Ok(())
    };
    counter("peer_gaps", "Gaps in the messages exchanged with the peer, caused by retention", |totals| totals.gaps)?;
    counter("peer_gap_messages", "Messages that retention deleted before they reached the other site", |totals| {
        totals.messages
    })
}

/// The families have no series while the store's capacity is unknown.
fn encode_store_space(to: &mut DescriptorEncoder<'_>, space: Option<StoreSpace>) -> fmt::Result {
    for (name, help, value) in [
        ("store_used", "Space that the store uses", space.map(|space| space.used)),
        ("store_capacity", "Space that the store can use", space.map(|space| space.capacity)),
    ] {
        let mut metric = to.encode_descriptor(name, help, Some(&Unit::Bytes), MetricType::Gauge)?;
        // A gauge is a signed integer.
        value.map_or(Ok(()), |value| metric.encode_gauge(&i64::try_from(value).unwrap_or(i64::MAX)))?;
    }
    Ok(())
}

/// The families have no series while files are off.
fn encode_files(to: &mut DescriptorEncoder<'_>, files: Option<&FileStatus>) -> fmt::Result {
    let mut site = |name, unit: Option<Unit>, help, value: fn(&FileStatus) -> u64| {
        let mut metric = to.encode_descriptor(name, help, unit.as_ref(), MetricType::Gauge)?;
        files.map_or(Ok(()), |files| metric.encode_gauge(&value(files)))
    };
    site("files", None, "Files in the site's store", |files| files.count)?;
    site("files_used", Some(Unit::Bytes), "Space that files use or have reserved", |files| files.used_bytes)?;
    site("files_quota", Some(Unit::Bytes), "The site's quota for files", |files| files.quota_bytes)?;
    let mut peers = |name, unit, help, value: fn(&PeerFileStatus) -> u64| {
        let peers = files.into_iter().flat_map(|files| &files.peers);
        gauges(to, (name, unit), help, peers.map(|peer| ([("peer", peer.domain.as_str())], value(peer))))
    };
    peers("peer_files_used", Some(Unit::Bytes), "Space that the files from the peer use", |peer| peer.used_bytes)?;
    peers("peer_files_quota", Some(Unit::Bytes), "The quota for the files from the peer", |peer| peer.quota_bytes)?;
    peers("peer_files_waiting", None, "Files that have yet to arrive from the peer", |peer| peer.waiting)?;
    peers("peer_files_over_quota", None, "Files from the peer that did not fit in a quota", |peer| peer.over_quota)
}

fn encode_conditions(to: &mut DescriptorEncoder<'_>, snapshot: &Snapshot) -> fmt::Result {
    let outages = [OutageKind::Unreachable, OutageKind::OneWay].into_iter().flat_map(|kind| {
        Scope::ALL.map(|scope| {
            let count = snapshot.sample.domains.counts.get(&(kind, scope)).copied().unwrap_or_default();
            ([("kind", kind.name()), ("scope", scope.name())], count)
        })
    });
    gauges(to, ("unreachable_domains", None), "Remote domains that are not reachable in both directions", outages)?;

    let certificates = &snapshot.certificates;
    let expiries =
        certificates.iter().filter_map(|it| Some(([("purpose", it.purpose().name())], it.expires()?.0 / 1000)));
    let help = "Unix time at which the certificate in use expires";
    gauges(to, ("certificate_expiry_timestamp", Some(Unit::Seconds)), help, expiries)?;

    let has_failed = |purpose| certificates.iter().any(|it| it.purpose() == purpose && it.has_reload_failed());
    let reloads = [
        ("manifests", snapshot.has_manifest_reload_failed()),
        ("s2s-certificate", has_failed(Purpose::S2s)),
        ("control-certificate", has_failed(Purpose::Control)),
        ("clients-certificate", has_failed(Purpose::Clients)),
    ];
    let reloads = reloads.map(|(what, failed)| ([("what", what)], u32::from(failed)));
    gauges(to, ("reload_failed", None), "1 if the last reload failed, so that earlier contents are in use", reloads)?;

    to.encode_descriptor("store_available", "1 while the store accepts the users' messages", None, MetricType::Gauge)?
        .encode_gauge(&u32::from(snapshot.is_store_available()))?;

    let help = "Unix time of the last successful backup, or 0 if there was none";
    let mut metric =
        to.encode_descriptor("backup_last_success_timestamp", help, Some(&Unit::Seconds), MetricType::Gauge)?;
    if let Some(backup) = snapshot.backup {
        metric.encode_gauge(&backup.finished_at.map_or(0, |time| time.0 / 1000))?;
    }

    let problems = Reason::ALL.iter().flat_map(|reason| {
        [(Severity::Error, "error"), (Severity::Warning, "warning")].map(|(severity, name)| {
            let matching = snapshot.problems.iter().filter(|it| it.reason == reason.name() && it.severity == severity);
            ([("reason", reason.name()), ("severity", name)], matching.count())
        })
    });
    gauges(to, ("problems", None), "Problems that the node's status lists", problems)
}

fn peer_label(peer: &PeerSample) -> [(&str, &str); 1] {
    [("peer", &peer.summary.domain)]
}

fn gauges<'a, const LABELS: usize>(
    to: &mut DescriptorEncoder<'_>,
    (name, unit): (&str, Option<Unit>),
    help: &str,
    series: impl IntoIterator<Item = ([(&'a str, &'a str); LABELS], impl EncodeGaugeValue)>,
) -> fmt::Result {
    let mut metric = to.encode_descriptor(name, help, unit.as_ref(), MetricType::Gauge)?;
    series.into_iter().try_for_each(|(labels, value)| metric.encode_family(&labels)?.encode_gauge(&value))
}

fn histogram(metric: &mut MetricEncoder<'_>, values: &Histogram) -> fmt::Result {
    let seconds = |bound: Option<Duration>| bound.map_or(f64::INFINITY, |bound| bound.as_secs_f64());
    let buckets: Vec<_> = values.buckets().map(|(bound, count)| (seconds(bound), count)).collect();
    metric.encode_histogram::<NoLabelSet>(values.sum().as_secs_f64(), values.count(), &buckets, None)
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text;
    use prometheus_client::registry::Registry;

    use super::*;

    #[derive(Debug)]
    struct OutboundGaps;

    impl Collector for OutboundGaps {
        fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
            let mut peer = PeerSample::default();
            peer.summary.domain = "talk.denmark.lit".into();
            peer.gaps[GapDirection::Outbound as usize] = GapTotals { gaps: 2, messages: 27 };
            encode_gaps(&mut encoder, &[peer])
        }
    }

    #[derive(Debug)]
    struct UnknownProblems;

    impl Collector for UnknownProblems {
        fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
            let problems = ["A", "B"].map(|reason| serde_json::json!({"reason": reason, "severity": "Error"}));
            let sites = serde_json::json!({"ship": {"report": {"problems": problems}}});
            encode_fleet(&mut encoder, &serde_json::from_value(sites).unwrap())
        }
    }

    #[test]
    fn unknown_problems_of_a_peer_share_one_series() {
        let mut registry = Registry::default();
        let mut output = String::new();
        registry.register_collector(Box::new(UnknownProblems));
        text::encode(&mut output, &registry).unwrap();
        let series: Vec<_> = output.lines().filter(|line| line.starts_with("peer_problems")).collect();
        assert_eq!(series, [r#"peer_problems{peer="ship",reason="Other",severity="error"} 2"#]);
    }

    #[test]
    fn gaps_are_exported_by_peer_and_direction() {
        let (mut registry, mut output) = (Registry::with_prefix("warren"), String::new());
        registry.register_collector(Box::new(OutboundGaps));
        text::encode(&mut output, &registry).unwrap();
        for expected in [
            r#"warren_peer_gaps_total{peer="talk.denmark.lit",direction="inbound"} 0"#,
            r#"warren_peer_gaps_total{peer="talk.denmark.lit",direction="outbound"} 2"#,
            r#"warren_peer_gap_messages_total{peer="talk.denmark.lit",direction="outbound"} 27"#,
        ] {
            assert!(output.lines().any(|line| line == expected), "{output}");
        }
    }
}
