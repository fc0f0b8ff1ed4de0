//! The progress of a recovery from the peers, what it could not get, and whether the site needs one.

use std::time::Duration;

use warren_admin::{Recovery, RecoverySource, RecoveryState};
use warren_model::recovery::{RecoveryRecord, SourceProgress, SourceState};
use warren_node::Node;

use super::problems::{Finding, Reason};
use super::timestamp;
use crate::link::Link;

/// An open recovery warns about a finished peer only at this age, because the others may still supply what is missing.
const WARNING_DELAY: Duration = Duration::from_mins(5);
const SUBJECT: &str = "recovery";
const NEEDED_REMEDY: &str = "Run `recover`, or give spec.recovery a new id. See docs/site-loss.md.";
const REFUSED_REMEDY: &str = "This site has lost data, so run `recover` first. See docs/site-loss.md.";
const RUNNING_REMEDY: &str = "Wait. If a site stays away, run `recover --end`, and `recover` when it is back.";
const NO_PEER_REMEDY: &str = "Apply this site's FederationPeers, or run `recover --end`.";
const AWAY_REMEDY: &str = "Run `recover` when the site is back, or accept the loss with `recover --end`.";
const UNABLE_REMEDY: &str = "Only Warren sites can supply messages. Accept the loss with `recover --end`.";
const TRUST_REMEDY: &str = "If that site would not forge messages, run `recover --trust SITE`. Otherwise accept the \
                            loss with `recover --end`.";
const FILES_REMEDY: &str =
    "Check spec.files of the MucService. If another site still has the files, run `recover --trust` with it.";
const FAILED_REMEDY: &str = "Remove the cause and run `recover`, or accept the loss with `recover --end`.";

/// Only the leader reports the recovery, because the other nodes lack its progress.
pub(super) fn summary(node: &Node) -> Option<Recovery> {
    if !node.is_leader() {
        return None;
    }
    let record = node.recovery()?;
    Some(Recovery {
        id: record.request.id.to_string(),
        state: match record.ended {
            None => RecoveryState::Running,
            Some(_) if record.is_complete() && !record.sources.is_empty() => RecoveryState::Complete,
            Some(_) => RecoveryState::Incomplete,
        },
        started: timestamp(record.started),
        ended: record.ended.and_then(timestamp),
        deadline: timestamp(record.deadline()),
        sources: record.sources.iter().map(|(domain, source)| convert(domain, source)).collect(),
    })
}

fn convert(domain: &str, source: &SourceProgress) -> RecoverySource {
    RecoverySource {
        domain: domain.to_owned(),
        trusted: source.is_trusted,
        state: match source.state {
            SourceState::Waiting => warren_admin::SourceState::Waiting,
            SourceState::Running => warren_admin::SourceState::Running,
            SourceState::Done => warren_admin::SourceState::Done,
            SourceState::Unable => warren_admin::SourceState::Unable,
        },
        rooms: source.rooms,
        rooms_done: source.rooms_done,
        messages: source.messages,
        files: source.files,
        untrusted: source.untrusted,
        lost_files: source.lost_files,
        failed_rooms: source.failed_rooms,
        failures: source.failures.clone(),
    }
}

pub(super) fn diagnose(node: &Node, link: Option<&Link>) -> Vec<Finding> {
    let keys = if let Some(Link::S2s(streams)) = link { streams.stored_keys() } else { None };
    let is_rebuilt = keys.is_some_and(|keys| keys.trust.rebuild_id().is_some());
    let evidence = if node.site().peers.is_empty() {
        None
    } else if is_rebuilt && node.recovery().is_none() {
        Some("this site was rebuilt from its identity, and has not asked its peers for its rooms and messages")
    } else {
        node.has_detected_loss().then_some("a peer knows a later state of this site, so messages may be missing here")
    };
    let mut findings = Vec::from_iter(
        evidence.map(|message| Finding::warning(Reason::RecoveryNeeded, SUBJECT, message, NEEDED_REMEDY)),
    );
    if node.is_leader()
        && let Some(record) = node.recovery()
        && !record.is_accepted
    {
        // A new site may declare a recovery in advance, so only a rebuilt one needs a peer.
        if is_rebuilt && record.ended.is_none() && node.site().peers.is_empty() {
            let message = "this site was rebuilt, but has no peer to recover from";
            findings.push(Finding::warning(Reason::RecoveryRunning, SUBJECT, message, NO_PEER_REMEDY));
        }
        findings.extend(diagnose_record(record));
    }
    findings
}

/// A site that has lost its data refuses the rooms that it no longer knows, and those refuse its new ones.
pub(super) fn explain_refusals(findings: &mut [Finding]) {
    if findings.iter().any(|finding| finding.reason == Reason::RecoveryNeeded && finding.subject == SUBJECT) {
        for finding in findings.iter_mut().filter(|it| matches!(it.reason, Reason::JoinRefused | Reason::PeerRejected))
        {
            finding.remedy = REFUSED_REMEDY;
        }
    }
}

fn diagnose_record(record: &RecoveryRecord) -> impl Iterator<Item = Finding> {
    let running = (record.ended.is_none() && !record.sources.is_empty()).then(|| {
        let deadline = timestamp(record.deadline()).unwrap_or_default();
        let message = format!("this site is recovering from its peers, at most until {deadline:.0}");
        Finding::warning(Reason::RecoveryRunning, SUBJECT, message, RUNNING_REMEDY)
    });
    let is_quiet = record.sources.values().all(|source| source.state != SourceState::Running)
        && crate::clock::wall().since(record.started) >= WARNING_DELAY;
    let settled =
        record.sources.iter().filter(move |(_, source)| record.ended.is_some() || is_quiet && source.state.is_final());
    running.into_iter().chain(settled.filter_map(|(domain, source)| diagnose_source(domain, source)))
}

fn diagnose_source(domain: &str, source: &SourceProgress) -> Option<Finding> {
    let failed = format!("some rooms have failed ({})", source.failures.join("; "));
    let causes = [
        (source.state == SourceState::Unable, "the site's software does not support recovery", UNABLE_REMEDY),
        (!source.state.is_final(), "the site had not finished when the recovery ended", AWAY_REMEDY),
        (source.untrusted > 0, "messages or members were left out, because the site is not trusted", TRUST_REMEDY),
        (source.failed_rooms > 0, failed.as_str(), FAILED_REMEDY),
        (source.lost_files > 0, "some files are missing there, or exceed this site's limits", FILES_REMEDY),
    ];
    let (messages, remedies): (Vec<_>, Vec<_>) =
        causes.into_iter().filter_map(|(applies, message, remedy)| applies.then_some((message, remedy))).unzip();
    Some(Finding::warning(Reason::RecoveryIncomplete, domain, messages.join("; "), remedies.first().copied()?))
}
