//! Checks the notices about outages: they stay on their site, are rare, do not repeat, and do not omit late messages.

use std::collections::BTreeMap;

use warren_model::{PeerTimers, UnixMs};

use super::{Findings, site_name};
use crate::history::{Entry, EntryKind, History, Notice};
use crate::names::{is_compact_route, room};

/// A room may log this many notices about one site within [`FLOOD_WINDOW_MS`] (docs/reference/limits.md).
const MAX_NOTICES_PER_WINDOW: usize = 5;
const FLOOD_WINDOW_MS: u64 = 600_000;
/// A message must be announced if its delay exceeds the peer's `ackTimeout`, which is the room's threshold, by this much.
const LATE_MARGIN_MS: u64 = 5000;

type NoticesByRoom<'a> = BTreeMap<&'a str, Vec<(&'a Entry, &'a Notice)>>;

pub(super) fn check(history: &History, findings: &mut Findings) {
    for site in history.tree.sites() {
        let mut by_peer: NoticesByRoom<'_> = BTreeMap::new();
        for entry in &history.sites[site].log {
            let EntryKind::Notice(notice) = &entry.kind else { continue };
            if entry.remote || !entry.jid.is_empty() {
                findings.add("notice not written by the room", format!("row {} of {}", entry.seq, site_name(site)));
            } else if !["gap", "detached", "reattached", "recovered", "announcement"].contains(&&*notice.type_) {
                by_peer.entry(&notice.peer).or_default().push((entry, notice));
            }
        }
        check_corrections(history, site, findings);
        for notices in by_peer.values() {
            check_sequence(history, site, notices, findings);
        }
        for peer in history.tree.peers(site) {
            check_completeness(history, site, peer, &by_peer, findings);
        }
    }
}

/// The largest difference between the clocks of a site during the run, in milliseconds.
fn clock_range(history: &History, site: usize) -> u64 {
    let (slowest, fastest) = history.sites[site].clock_skew;
    fastest.abs_diff(slowest)
}

/// Checks that a room never hides a delay by taking it for the offset of a clock.
fn check_corrections(history: &History, site: usize, findings: &mut Findings) {
    // A relaying site takes part in two measurements.
    let limit: u64 = history.tree.sites().map(|other| 2 * clock_range(history, other)).sum();
    for entry in &history.sites[site].log {
        if entry.written_at.is_some_and(|at| limit == 0 || at.saturating_sub(entry.sent_at) > limit) {
            findings.add("delay taken for clock skew", format!("row {} of {}", entry.seq, site_name(site)));
        }
    }
}

/// Checks the rate and the order of a room's notices about one peer.
fn check_sequence(history: &History, site: usize, notices: &[(&Entry, &Notice)], findings: &mut Findings) {
    // The nodes of a site measure the window with different clocks.
    let window = FLOOD_WINDOW_MS.saturating_sub(clock_range(history, site));
    for burst in notices.windows(MAX_NOTICES_PER_WINDOW + 1) {
        let (first, last) = (burst[0].0, burst[MAX_NOTICES_PER_WINDOW].0);
        if last.at < first.at + window {
            findings.add("flood of notices", format!("rows {} to {} of {}", first.seq, last.seq, site_name(site)));
        }
    }
    let mut open: Option<&str> = None;
    for (entry, notice) in notices {
        let is_in_order = match &*notice.type_ {
            "restored" => open.is_some(),
            "late" => open.is_none(),
            "unreachable" | "refused" => open != Some(&notice.type_),
            _ => true,
        };
        if !is_in_order {
            let text = format!("row {} of {}: {} after {open:?}", entry.seq, site_name(site), notice.type_);
            findings.add("notice repeated or out of order", text);
        }
        open = Some(&*notice.type_).filter(|type_| ["unreachable", "refused", "unstable"].contains(type_));
    }
}

/// Checks the notices about `peer` and the sites behind it, which are all reachable at the end of the run.
fn check_completeness(
    history: &History,
    site: usize,
    peer: usize,
    by_room: &NoticesByRoom<'_>,
    findings: &mut Findings,
) {
    let log = &history.sites[site].log;
    let is_behind_peer = |other: usize| history.tree.route(site, other).first() == Some(&peer);
    let branch = history.tree.sites().filter(|other| is_behind_peer(*other));
    let notices: Vec<_> = branch.filter_map(|other| by_room.get(room(other).as_str())).collect();
    let last = || notices.iter().filter_map(|notices| notices.last());
    for (entry, _) in last().filter(|(_, notice)| notice.type_ == "unreachable") {
        findings.add("outage never announced as over", format!("row {} of {}", entry.seq, site_name(site)));
    }
    let is_message = |entry: &Entry| matches!(entry.kind, EntryKind::Message(_) | EntryKind::Direct(_));
    // A site that recovers its archive gets the messages of all sites from upstream.
    let is_from_peer = |entry: &Entry| entry.remote && entry.via.or(history.origin(entry)).is_none_or(is_behind_peer);
    let remote_messages = || log.iter().filter(|entry| is_message(entry) && is_from_peer(entry));
    // The other site also relays the messages of the malicious peer.
    let forged = log.iter().filter(|entry| entry.kind == EntryKind::ForgedMessage).count();
    let reported: usize = notices.iter().copied().flatten().map(|(_, notice)| notice.late).sum();
    if reported > remote_messages().count() + forged {
        findings.add("too many late messages reported", format!("{reported} in {}", site_name(site)));
    }
    // The warning of an unstable connection covers the late messages after it. Their summary follows ten minutes later,
    // which is after the end of the run.
    if last().any(|(_, notice)| notice.type_ == "unstable") {
        return;
    }
    let announced = last().map(|(entry, _)| entry.seq).max().unwrap_or(0);
    // A downstream room receives the messages from before its users joined as history.
    let (first_row, since) = if history.tree.upstream(site) == Some(peer) { occupied_since(log) } else { (0, 0) };
    let threshold = if is_compact_route(site, peer) { history.peer_timers } else { PeerTimers::default() }.ack_timeout;
    let is_late = |entry: &&Entry| {
        let written_at = entry.written_at.unwrap_or(entry.sent_at);
        // A new message can be the first sign that a clock has jumped. The room measures the jump after logging it.
        let jump = if entry.is_resent { 0 } else { clock_range(history, site) + clock_range(history, peer) };
        !history.recovered.contains(&(site, entry.seq))
            && written_at > since
            && entry.at > UnixMs(written_at).plus(threshold).0 + LATE_MARGIN_MS + jump
    };
    if let Some(entry) = remote_messages().filter(is_late).find(|entry| entry.seq > announced.max(first_row)) {
        findings.add("late message not announced", format!("row {} of {}", entry.seq, site_name(site)));
    }
}

/// The row and the time since which the room has had local occupants without interruption.
fn occupied_since(log: &[Entry]) -> (u64, u64) {
    let mut sessions = 0_usize;
    let mut since = (u64::MAX, u64::MAX);
    for entry in log.iter().filter(|entry| !entry.remote) {
        match entry.kind {
            EntryKind::Join => {
                since = if sessions == 0 { (entry.seq, entry.at) } else { since };
                sessions += 1;
            }
            EntryKind::Leave | EntryKind::Removed => sessions = sessions.saturating_sub(1),
            _ => {}
        }
    }
    since
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the rules that a log of site 0 violates. Each row is the type of a notice, or `delayed` for a message
    /// that arrives a minute late. The rows are `interval` seconds apart.
    fn violated_rules(rows: &[&str], interval: u64) -> Vec<&'static str> {
        let mut history = History::default();
        for (seq, type_) in (1..).zip(rows) {
            let (at, remote) = (1_000_000 + seq * interval * 1000, *type_ == "delayed");
            let notice = Notice { type_: (*type_).to_owned(), peer: room(1).to_string(), late: 0 };
            history.sites[0].log.push(Entry {
                via: None,
                seq,
                epoch: 1,
                id: seq.to_string().into(),
                kind: if remote { EntryKind::Message(0) } else { EntryKind::Notice(notice) },
                jid: String::new(),
                nick: String::new(),
                at,
                sent_at: at - 60_000,
                written_at: None,
                is_resent: remote,
                remote,
                returned: false,
            });
        }
        let mut findings = Findings::default();
        check(&history, &mut findings);
        findings.violations.into_iter().map(|violation| violation.rule).collect()
    }

    #[test]
    fn each_rule_detects_its_violation() {
        let three_outages = ["unreachable", "restored"].repeat(3);
        assert_eq!(violated_rules(&three_outages, 200), [""; 0]);
        assert_eq!(violated_rules(&three_outages, 60), ["flood of notices"]);
        assert_eq!(violated_rules(&["restored"], 60), ["notice repeated or out of order"]);
        assert_eq!(
            violated_rules(&["unreachable", "unreachable", "restored"], 60),
            ["notice repeated or out of order"]
        );
        assert_eq!(violated_rules(&["unreachable"], 60), ["outage never announced as over"]);
        assert_eq!(violated_rules(&["delayed", "late"], 60), [""; 0]);
        assert_eq!(violated_rules(&["late", "delayed"], 60), ["late message not announced"]);
    }
}
