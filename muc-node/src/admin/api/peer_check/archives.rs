//! The last step of `peer check`, which audits the shared rooms.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};
use warren_admin::CheckResult::{Failed, Passed, Untested};
use warren_admin::{Archives, Error, Peering, PeeringState};
use warren_model::PeerConfig;

use super::{POLL_INTERVAL, Verdict, peerings_with, response_timeout};
use crate::admin::actions;
use crate::admin::api::Context;

const CONCURRENT_COMMANDS: usize = 16;

/// Returns the verdict, and what it covers.
pub(super) async fn check(
    context: &Arc<Context>,
    peer: &PeerConfig,
    peerings: &[Peering],
) -> Result<(Verdict, Option<String>), Error> {
    let audited = peerings.iter().filter(|it| it.state == PeeringState::Joined && it.archives.audited > 0);
    let commands: Vec<_> = audited.map(|peering| actions::audit(context, &peering.room, &peer.domain)).collect();
    stream::iter(commands).buffer_unordered(CONCURRENT_COMMANDS).try_collect::<Vec<_>>().await?;
    let start = Instant::now();
    loop {
        let current = peerings_with(context, peer).await;
        let after = total(&current);
        if after.running > 0 && context.health().observations().is_budget_spent(&peer.domain) {
            let message = "the link has used its daily budget, so the comparison waits until midnight UTC";
            return Ok(((Untested, message.to_owned()), None));
        }
        if after.running == 0 || start.elapsed() >= response_timeout(peer) {
            let mut verdict = verdict(peer, after, after.repaired.saturating_sub(total(peerings).repaired));
            if verdict.0 == Passed {
                verdict = uncompared(context, peer).await.unwrap_or(verdict);
            }
            return Ok((verdict, (after.audited > 0).then(|| scope(after, current.len()))));
        }
        sleep(POLL_INTERVAL * 3).await;
    }
}

/// The audit compares neither what this site may not take from the peer, such as its own users' messages, nor what it
/// withholds from the peer.
async fn uncompared(context: &Arc<Context>, peer: &PeerConfig) -> Option<Verdict> {
    let problems = context.site_status().await.problems;
    let verdict = |reason: &str, result, summary: &str| {
        let problem = problems.iter().find(|it| it.reason == reason && it.subject == *peer.domain)?;
        Some((result, format!("{summary}: {}. {}", problem.message, problem.remedy.trim_end_matches('.'))))
    };
    verdict("RecoveryIncomplete", Failed, "the recovery is incomplete")
        .or_else(|| verdict("HistoryWithheld", Untested, "the peer may lack messages"))
}

fn total(peerings: &[Peering]) -> Archives {
    let mut total = Archives::default();
    for peering in peerings {
        total.merge(peering.archives);
    }
    total
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn scope(archives: Archives, shared_rooms: usize) -> String {
    let period =
        archives.since.map_or_else(|| "all messages".to_owned(), |since| format!("the messages since {since:.0}"));
    let mut omitted = vec!["their text".to_owned(), "subjects".to_owned(), "files in transit".to_owned()];
    let unaudited = (shared_rooms as u64).saturating_sub(archives.audited);
    if unaudited > 0 {
        omitted.push(format!("{} without an audit", counted(unaudited, "room")));
    }
    if archives.skipped > 0 {
        omitted.push(format!("the peer's store in {} on this slow link", counted(archives.skipped, "quiet room")));
    }
    format!("Compared: the ids of {period} that both sites may have. Not compared: {}.", omitted.join(", "))
}

fn verdict(peer: &PeerConfig, archives: Archives, repaired: u64) -> Verdict {
    let fetched = if repaired > 0 {
        format!(", after fetching {} that it lacked", counted(repaired, "message"))
    } else {
        String::new()
    };
    if archives.missing > 0 {
        let missing = counted(archives.missing, "message");
        (Failed, format!("this site still lacks {missing}{fetched}. Run `recover`"))
    } else if archives.running > 0 {
        (Untested, format!("still comparing {}. Run this command again later", counted(archives.running, "room")))
    } else if archives.incomplete_on_peer > 0 {
        let rooms = counted(archives.incomplete_on_peer, "room");
        (Failed, format!("the peer lacks messages in {rooms}. Run `status` there"))
    } else if archives.audited > 0 {
        let rooms = counted(archives.audited, "room");
        (Passed, format!("this site has the same messages as the peer in {rooms}{fetched}"))
    } else if peer.is_reserve() {
        (Passed, "the hub audits them".to_owned())
    } else if peer.is_equal {
        (Untested, "check the equal site to which the rooms are joined".to_owned())
    } else {
        (Untested, "no room is audited. That needs a joined room of another Warren site".to_owned())
    }
}
