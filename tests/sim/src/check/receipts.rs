//! Compares the messages that clients received with the log of their room.

use std::collections::{BTreeMap, BTreeSet};

use super::{Findings, site_name};
use crate::history::{Entry, EntryKind, History, Receipt, Token};

pub(super) fn check(history: &History, findings: &mut Findings) {
    let mut received: Vec<Vec<&Receipt>> = vec![Vec::new(); history.sessions.len()];
    for receipt in &history.receipts {
        received[receipt.session].push(receipt);
    }
    let logs: Vec<BTreeMap<&str, &Entry>> = history
        .sites
        .iter()
        .map(|site| site.log.iter().chain(&site.lost_tail).map(|entry| (&*entry.id, entry)).collect())
        .collect();
    for (session, receipts) in received.iter().enumerate() {
        check_received_messages_are_logged(history, session, receipts, &logs, findings);
        check_logged_messages_are_received(history, session, receipts, findings);
    }
}

/// Checks that every message that a client received is in the room log, with the same nick and timestamp. If no fault
/// affected delivery to the client, the messages must also arrive once and in log order.
fn check_received_messages_are_logged(
    history: &History,
    session: usize,
    receipts: &[&Receipt],
    logs: &[BTreeMap<&str, &Entry>],
    findings: &mut Findings,
) {
    let client = &history.sessions[session];
    let mut last = 0;
    let mut seen = BTreeSet::new();
    for receipt in receipts {
        let Some(entry) = logs[client.site].get(&*receipt.id) else {
            findings.add("delivered message not logged", format!("{} saw m{}", client.jid, receipt.token));
            continue;
        };
        let matches_receipt = |entry: &Entry| {
            entry.nick == receipt.nick
                && receipt.stamp.is_none_or(|stamp| stamp == entry.written_at.unwrap_or(entry.sent_at))
        };
        // If a database failover lost this entry, the other site sends the message again. The author may have changed
        // nick by then, and the client may have seen either version.
        let has_same_id = |entry: &&Entry| entry.id == receipt.id;
        if !matches_receipt(entry) && !history.sites[client.site].log.iter().filter(has_same_id).any(matches_receipt) {
            let text = format!("{} saw m{} from {} at {:?}", client.jid, receipt.token, receipt.nick, receipt.stamp);
            findings.add(
                "delivered message differs from log",
                format!("{text}, but it is logged from {} at {}", entry.nick, entry.sent_at),
            );
        }
        let is_first = seen.insert(&receipt.id);
        if receipt.in_join_history {
            continue;
        }
        if !client.undisturbed {
            findings.late_deliveries += usize::from(is_first && entry.seq < last);
        } else if entry.seq <= last {
            findings.add("delivery out of order", format!("{}: row {} after {last}", client.jid, entry.seq));
        }
        last = last.max(entry.seq);
    }
}

/// Checks that a joined client has received every message that was logged since its last join.
fn check_logged_messages_are_received(
    history: &History,
    session: usize,
    receipts: &[&Receipt],
    findings: &mut Findings,
) {
    let client = &history.sessions[session];
    let log = &history.sites[client.site].log;
    if !client.alive || !client.joined {
        return;
    }
    let Some(joined) = current_join(log, &client.jid) else { return };
    let seen: BTreeSet<(&str, Token)> = receipts.iter().map(|receipt| (&*receipt.id, receipt.token)).collect();
    for entry in log.iter().filter(|entry| entry.seq > joined) {
        let (EntryKind::Message(token) | EntryKind::Subject(token)) = entry.kind else { continue };
        if seen.contains(&(&*entry.id, token))
            || history.ignored.contains(&(session, token))
            || history.recovered.contains(&(client.site, entry.seq))
            || history.archive_only.contains(&(client.site, entry.id.clone()))
        {
            continue;
        }
        if client.undetectable_losses.contains(&Some(token)) {
            findings.excused += 1;
        } else {
            let text =
                format!("m{token}, row {} of {}, never reached {}", entry.seq, site_name(client.site), client.jid);
            findings.add("message not delivered", text);
        }
    }
}

/// Returns the position of the last join of `jid`, unless the session has left since.
fn current_join(log: &[Entry], jid: &str) -> Option<u64> {
    let last = log.iter().rev().find(|e| {
        !e.remote && e.jid == jid && matches!(e.kind, EntryKind::Join | EntryKind::Leave | EntryKind::Removed)
    })?;
    (last.kind == EntryKind::Join).then_some(last.seq)
}
