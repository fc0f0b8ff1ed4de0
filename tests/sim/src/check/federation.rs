//! Checks that each message reaches every other site exactly once and in order.

use std::collections::{BTreeMap, BTreeSet};

use warren_model::OutagePolicy;

use super::{Findings, site_name};
use crate::history::{Entry, EntryKind, History};

pub(super) fn check(history: &History, findings: &mut Findings) {
    // Messages that return after a loss have no order, and only if an administrator follows the status.
    if history.sites.iter().any(|site| site.tail_lost) {
        if history.has_administrators && history.errors.is_empty() {
            super::convergence::check(history, findings);
        }
        return;
    }
    for site in history.tree.sites() {
        for other in history.tree.others(site) {
            check_replication(history, site, other, findings);
        }
    }
    if history.replica == Some(OutagePolicy::Refuse) {
        check_total_order(history, findings);
    }
}

/// Checks that the primary room (site 0) and its replica (site 1) log their common messages in the same order.
fn check_total_order(history: &History, findings: &mut Findings) {
    let ids = |site: usize| {
        let log = history.sites[site].log.iter();
        log.filter(|entry| matches!(entry.kind, EntryKind::Message(_))).map(|entry| (&*entry.id, entry.seq))
    };
    let replica_positions: BTreeMap<_, _> = ids(1).collect();
    let shared: Vec<_> = ids(0).filter_map(|(id, seq)| Some((seq, *replica_positions.get(id)?))).collect();
    for pair in shared.windows(2).filter(|pair| pair[0].1 > pair[1].1) {
        let text = format!("rows {} and {} of {}", pair[0].0, pair[1].0, site_name(0));
        findings.add("replica order differs", text);
    }
}

/// Returns the messages that users sent to the room on `site` and that must also reach `other`. Each item is the
/// message's serial number (token) and its log entry.
fn federated_messages(history: &History, site: usize, other: usize) -> impl Iterator<Item = (usize, &Entry)> {
    history.sites[site].log.iter().filter(|entry| !entry.remote).filter_map(move |entry| {
        let EntryKind::Message(token) = entry.kind else { return None };
        let message = history.sent.get(token)?;
        history.tree.relays(history.sessions.get(message.session)?.domain, site, other).then_some((token, entry))
    })
}

/// Whether a message is urgent, or crosses a link with `catchUp: LiveFirst`. Nothing overtakes on a replica's link.
pub(super) fn may_overtake(history: &History, is_urgent: bool, site: usize, other: usize) -> bool {
    let route = history.tree.route(site, other);
    let mut links = std::iter::once(site).chain(route.iter().copied()).zip(route.iter().copied());
    links.any(|(from, to)| {
        let is_live_first = history.live_first.contains(&(from, to)) || history.live_first.contains(&(to, from));
        !history.is_replica(from) && !history.is_replica(to) && (is_live_first || is_urgent)
    })
}

/// Checks that the log of `other` contains each message from `federated_messages` exactly once, and in order. That
/// log must contain no other messages from `site`.
fn check_replication(history: &History, site: usize, other: usize, findings: &mut Findings) {
    let (origin, destination) = (site_name(site), site_name(other));
    let mut copies: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    // No site expects an entry of unknown origin, or one that has come back to its origin, so those are reported too.
    let is_from_site = |entry: &Entry| history.origin(entry).is_none_or(|origin| origin == site || origin == other);
    let remote = history.sites[other].log.iter().filter(|entry| entry.remote && is_from_site(entry));
    for entry in remote.filter(|entry| matches!(entry.kind, EntryKind::Message(_) | EntryKind::Unknown)) {
        copies.entry(&entry.id).or_default().push(entry);
    }
    let mut previous: Option<(u64, usize)> = None;
    // A replica room normally logs its users' messages only after the primary room has ordered them. It may be
    // configured to log them by itself during an outage, and order is then not guaranteed: after a crash, messages that
    // were in flight to the primary can be logged after newer ones.
    let in_order = !history.is_replica(site) || history.replica == Some(OutagePolicy::Refuse);
    let mut reacted = BTreeSet::new();
    for (token, entry) in federated_messages(history, site, other) {
        // A user's first reaction to an urgent message may overtake like that message, and a later one never.
        let may_pass = match history.reactions.get(&token) {
            Some(target) => {
                reacted.insert((entry.jid.split('/').next(), target)) && may_overtake(history, true, site, other)
            }
            None => may_overtake(history, history.urgent.contains(&token), site, other),
        };
        match copies.remove(&*entry.id).as_deref() {
            None | Some([]) => {
                findings.add(
                    "message not replicated",
                    format!("m{token}, row {} of {origin}, is not in {destination}", entry.seq),
                );
            }
            Some([copy, more @ ..]) => {
                if copy.kind != entry.kind {
                    findings.add("replicated content differs", format!("m{token} of {origin} at {destination}"));
                }
                if !more.is_empty() {
                    findings.add("message replicated twice", format!("m{token} of {origin} at {destination}"));
                }
                if let Some((last, previous_token)) = previous
                    && last > copy.seq
                    && in_order
                {
                    if may_pass {
                        findings.overtakings += 1;
                        continue;
                    }
                    findings.add(
                        "replication out of order",
                        format!("m{previous_token} of {origin} comes after m{token} at {destination}"),
                    );
                }
                previous = Some((copy.seq, token));
            }
        }
    }
    for entry in copies.values().flatten() {
        findings.add(
            "replicated message missing at origin",
            format!("row {} of {destination} is not in {origin}: {:?}", entry.seq, entry.kind),
        );
    }
}
