//! `recover`, and its section of `status`.

use std::time::Duration;

use anyhow::{Context, ensure};
use jiff::{SignedDuration, Timestamp};
use warren_admin::{Recovery, RecoverySource, RecoveryState, Request, Service, SourceState};

use crate::args::RecoverArgs;
use crate::call::{Call, variant};
use crate::change;
use crate::console::{Console, Mark};
use crate::units::{Age, counted};

/// How long the text output shows a recovery after its end.
const SHOWN_FOR: SignedDuration = SignedDuration::from_hours(7 * 24);
/// A summary shows this many of the peers that have not supplied everything.
const MAX_SUMMARISED_SOURCES: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub async fn run(args: &RecoverArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let request = if args.end {
        Request::EndRecovery
    } else {
        Request::Recover {
            trust: args.trust.clone(),
            release: args.release.clone(),
            former_hub: args.former_hub.clone(),
        }
    };
    if !args.wait {
        return change::apply(request, args.output, service, console).await;
    }
    // The status shows the previous recovery until the node has published its next sample.
    let previous = latest(service, console).await?.map(|recovery| recovery.id);
    change::apply(request, args.output, service, console).await?;
    console.flush()?;
    let recovery = loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let recovery =
            latest(service, console).await.context("the recovery continues, but its status is unavailable")?;
        if let Some(recovery) = recovery.filter(|it| it.ended.is_some() && previous.as_ref() != Some(&it.id)) {
            break recovery;
        }
    };
    if !args.output.is_json() {
        for (mark, text) in checks(Some(&recovery), false, Timestamp::now()) {
            console.check(mark, text)?;
        }
    }
    ensure!(recovery.state == RecoveryState::Complete, "the recovery is incomplete: `status` shows the remedy");
    Ok(())
}

async fn latest(service: &dyn Service, console: &mut Console) -> anyhow::Result<Option<Recovery>> {
    Ok(Call::start(service, Request::Status).one(console, variant!(Status)).await?.recovery)
}

/// The totals, and one line for each peer.
pub fn checks(recovery: Option<&Recovery>, is_summary: bool, now: Timestamp) -> Vec<(Mark, String)> {
    let is_recent = |recovery: &&Recovery| recovery.ended.is_none_or(|ended| now.duration_since(ended) < SHOWN_FOR);
    let Some(recovery) = recovery.filter(is_recent) else { return Vec::new() };
    let age = Age::between(recovery.ended.or(recovery.started).unwrap_or(now), now);
    let (mark, state) = match recovery.state {
        RecoveryState::Running => (Mark::Warning, format!("running for {age}")),
        RecoveryState::Complete => (Mark::Ok, format!("completed {age} ago")),
        RecoveryState::Incomplete | RecoveryState::Unknown => (Mark::Warning, format!("ended incomplete {age} ago")),
    };
    let totals = format!(
        "{state}: {} of {} finished, {}, {}",
        recovery.count(SourceState::Done),
        counted(recovery.sources.len(), "site"),
        counted(recovery.total(|source| source.messages), "message"),
        counted(recovery.total(|source| source.files), "file")
    );
    let mut checks: Vec<_> = recovery.sources.iter().map(check).collect();
    if is_summary {
        checks.retain(|(mark, _)| *mark != Mark::Ok);
        checks.truncate(MAX_SUMMARISED_SOURCES);
    }
    checks.insert(0, (mark, totals));
    checks
}

fn check(source: &RecoverySource) -> (Mark, String) {
    let mut parts = vec![match source.state {
        SourceState::Waiting => "has not responded".to_owned(),
        SourceState::Unable => "does not support recovery".to_owned(),
        _ => format!(
            "{} of {}, {}, {}",
            source.rooms_done,
            counted(source.rooms, "room"),
            counted(source.messages, "message"),
            counted(source.files, "file")
        ),
    }];
    for (count, noun, fate) in [
        (source.failed_rooms, "room", "failed"),
        (source.untrusted, "item", "left out"),
        (source.lost_files, "file", "missing"),
    ] {
        if count > 0 {
            parts.push(format!("{} {fate}", counted(count, noun)));
        }
    }
    let mark = if source.state == SourceState::Done && parts.len() == 1 { Mark::Ok } else { Mark::Warning };
    let trust = if source.trusted { " (trusted)" } else { "" };
    (mark, format!("{}{trust}: {}", source.domain, parts.join("; ")))
}
