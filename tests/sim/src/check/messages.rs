//! Checks how each message is logged on the site to which it was sent.

use std::collections::{BTreeMap, BTreeSet};

use warren_model::OutagePolicy;

use super::{Findings, by_token, site_name};
use crate::history::{Entry, EntryKind, History, MessageKind, SentMessage, Token};
use crate::names::NODES;

pub(super) fn check(history: &History, findings: &mut Findings) {
    for site in history.tree.sites() {
        check_provenance(history, site, findings);
        check_outcomes(history, site, findings);
        check_sender_order(history, site, findings);
        check_positions(history, site, findings);
    }
    check_unique_ids(history, findings);
}

/// Checks that every message in the room log was sent by a client and reached a node.
fn check_provenance(history: &History, site: usize, findings: &mut Findings) {
    for entry in &history.sites[site].log {
        match entry.kind {
            EntryKind::Unknown => {
                findings.add("message without a sender", format!("row {} of {}", entry.seq, site_name(site)));
            }
            EntryKind::Message(token) | EntryKind::Subject(token)
                if history.sent.get(token).is_none_or(|message| message.arrivals.is_empty()) =>
            {
                findings.add(
                    "message logged without arriving",
                    format!("m{token} is row {} of {}", entry.seq, site_name(site)),
                );
            }
            _ => {}
        }
    }
}

/// Checks the outcome of each message. The network can duplicate a message, so several copies may arrive.
///
/// - A message that the room reflected to its sender is in the room log.
/// - Each copy is logged at most once, and not at all if the site refused it with an error.
/// - A copy that arrived at a healthy node is either logged or refused.
fn check_outcomes(history: &History, site: usize, findings: &mut Findings) {
    let name = site_name(site);
    let state = &history.sites[site];
    let rows = by_token(&state.log);
    let lost = by_token(&state.lost_tail);
    // The room refuses messages from a user whom it has just kicked or banned. On a site with several nodes, that error
    // reply can be lost between the nodes (docs/reference/known-limitations.md).
    let removed: BTreeSet<&str> =
        state.log.iter().filter(|entry| entry.kind == EntryKind::Removed).map(|entry| &*entry.jid).collect();
    let public = |message: &SentMessage| message.site == site && !matches!(message.kind, MessageKind::Private(_));
    for (token, message) in history.sent.iter().enumerate().filter(|(_, message)| public(message)) {
        // A site that starts with an empty store can recover its own users' messages from a peer's archive.
        let is_recovered = |lost: &Entry| rows.get(&token).into_iter().flatten().any(|row| row.id == lost.id);
        let recovered = lost.get(&token).into_iter().flatten().filter(|lost| is_recovered(lost)).count();
        let lost = lost.get(&token).map_or(0, Vec::len);
        // If a replica room loses log entries in a database failover, the primary room on the other site sends them
        // again. Such a message then appears both in `lost_tail` and in the final log, and must be counted only once.
        let logged = rows
            .get(&token)
            .map_or(lost, |rows| rows.len() + if history.is_replica(site) { 0 } else { lost - recovered });
        let logged = logged - usize::from(rows.get(&token).is_some_and(|rows| is_subject_shown_again(rows)));
        let arrived = message.arrivals.len();
        if message.reflected && logged == 0 {
            findings.add("reflected message lost", format!("m{token} is not in the log of {name}"));
        }
        // With several nodes, one copy can be refused twice. A refusal leaves no log entry, so the node that takes over
        // the room cannot know of it.
        let refused = if NODES[site] > 1 { message.refusals.min(arrived) } else { message.refusals };
        // A database failover on a replica room's site can add refusals, which must not be counted. The replica
        // forwards each lost message to the primary room again, and the primary may refuse it this time. The replica
        // may also have forgotten that the primary had already refused a message.
        let resent = lost.max(message.refusals_lost);
        let refused = if history.is_replica(site) { refused.saturating_sub(resent) } else { refused };
        if logged + refused > arrived {
            let text =
                format!("m{token}: {arrived} arrived, {logged} in the log of {name}, {} refused", message.refusals);
            findings.add(
                if message.refusals > 0 && logged <= arrived {
                    "message both refused and logged"
                } else {
                    "message logged twice"
                },
                text,
            );
        }
        // A database failover (`tail_lost`) can lose the outcome of any message, so the following check is skipped
        // after one.
        let settled = message.arrivals.iter().filter(|arrival| arrival.settled).count();
        let refusal_may_be_lost = NODES[site] > 1 && removed.contains(&*history.sessions[message.session].jid);
        if logged + message.refusals < settled && !state.tail_lost && !refusal_may_be_lost && !message.unconfirmed {
            let text = format!("m{token}: {settled} received by {name}, {logged} logged, {} refused", message.refusals);
            findings.add("message neither logged nor refused", text);
        }
    }
}

/// Whether a replica logged a subject by itself during an outage, and once more where the primary had ordered it.
fn is_subject_shown_again(rows: &[&Entry]) -> bool {
    matches!(rows, [first, second, ..] if matches!(first.kind, EntryKind::Subject(_)) && !first.returned && second.returned)
}

/// Checks that the messages of one client session are logged in the order in which they arrived.
fn check_sender_order(history: &History, site: usize, findings: &mut Findings) {
    // A replica that lost log entries in a database failover logs them again later, out of order.
    if history.is_replica(site) && history.sites[site].tail_lost {
        return;
    }
    let mut last: BTreeMap<(usize, usize), (u64, usize)> = BTreeMap::new();
    for entry in history.sites[site].log.iter().filter(|entry| !entry.remote) {
        let (EntryKind::Message(token) | EntryKind::Subject(token)) = entry.kind else { continue };
        let Some(message) = history.sent.get(token) else { continue };
        if history.sites[site].lost_tail.iter().any(|lost| entry.returned && lost.id == entry.id) {
            // The site has recovered this message from a peer's archive, and its users may have written before that.
            continue;
        }
        if history.is_replica(site) && matches!(entry.kind, EntryKind::Subject(_)) {
            // A replica can receive a subject change out of order, because after an outage the primary sends the
            // subject after the missed messages.
            continue;
        }
        // Check only messages that arrived exactly once, because a duplicate from the network can arrive at any time.
        // Order is guaranteed only among the messages that one node received, so `last` is keyed by node too.
        let [arrival] = message.arrivals[..] else { continue };
        if history.is_replica(site) && history.replica == Some(OutagePolicy::Continue) && !arrival.settled {
            // The replica room may have crashed during an outage while this message was in flight to the primary room.
            // The message is then logged after newer ones that the replica accepted during the outage.
            continue;
        }
        if let Some((order, before)) = last.get(&(message.session, arrival.node))
            && *order > arrival.order
        {
            findings.add("sender's messages reordered", format!("m{before} before m{token} in {}", site_name(site)));
        }
        last.insert((message.session, arrival.node), (arrival.order, token));
    }
}

/// Checks that the sequence numbers in the room log are consecutive, and that the epoch never decreases from one entry
/// to the next. The epoch increases whenever a new process takes over the room.
fn check_positions(history: &History, site: usize, findings: &mut Findings) {
    for pair in history.sites[site].log.windows(2) {
        if pair[1].seq != pair[0].seq + 1 {
            findings.add("gap in the log", format!("{} after {} in {}", pair[1].seq, pair[0].seq, site_name(site)));
        }
        if pair[1].epoch < pair[0].epoch {
            findings.add("epoch decreased", format!("at row {} of {}", pair[1].seq, site_name(site)));
        }
    }
}

/// Checks that no stanza id is used for two different messages. This covers both sites' room logs, the entries lost in
/// a database failover, and everything that clients received.
fn check_unique_ids(history: &History, findings: &mut Findings) {
    let mut tokens: BTreeMap<&str, Token> = BTreeMap::new();
    for (site, state) in history.sites.iter().enumerate() {
        let mut positions: BTreeMap<&str, u64> = BTreeMap::new();
        for (entry, durable) in state.log.iter().map(|e| (e, true)).chain(state.lost_tail.iter().map(|e| (e, false))) {
            let token = match entry.kind {
                EntryKind::Message(token) | EntryKind::Subject(token) => token,
                EntryKind::ForgedMessage | EntryKind::ForgedSubject(_) => Token::MAX,
                _ => continue,
            };
            if durable && let Some(before) = positions.insert(&entry.id, entry.seq) {
                findings
                    .add("duplicate id in a log", format!("rows {before} and {} of {}", entry.seq, site_name(site)));
            }
            if *tokens.entry(&entry.id).or_insert(token) != token {
                findings.add("id shared by two messages", format!("row {} of {}", entry.seq, site_name(site)));
            }
        }
    }
    for receipt in &history.receipts {
        if *tokens.entry(&receipt.id).or_insert(receipt.token) != receipt.token {
            let recipient = &history.sessions[receipt.session].jid;
            findings.add(
                "id shared by two messages",
                format!("{recipient} received m{} with the id of another message", receipt.token),
            );
        }
    }
}
