//! Stores the service-wide bans that a room has recovered from the standby.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::{Ban, Completion, ServiceBans, WriteId};
use warren_store::Work;

use crate::{Node, Request, admin};

#[derive(Debug, Default)]
pub(super) struct RecoveredBans {
    /// The bans that this recovery has added. Every room reports the same ones.
    added: BTreeSet<BareJid>,
    unwritten: Vec<BareJid>,
    writing: BTreeMap<WriteId, BareJid>,
}

pub(crate) fn restore(node: &mut Node, users: &BTreeSet<BareJid>) {
    let known = &node.config.site().bans;
    let bans = &mut node.recovery.bans;
    let missing: Vec<_> = users.difference(&bans.added).filter(|user| known.get(user).is_none()).cloned().collect();
    let pending = bans.added.iter().filter(|user| known.get(user).is_none()).count();
    let free = ServiceBans::MAX_ENTRIES.saturating_sub(known.as_slice().len() + pending);
    if missing.len() > free {
        tracing::warn!(
            omitted = missing.len() - free,
            "cannot recover all service-wide bans, because the list is full"
        );
    }
    for user in missing.into_iter().take(free) {
        bans.added.insert(user.clone());
        bans.unwritten.push(user);
    }
    write(node);
}

/// Submits the new bans, and those whose write has failed.
pub(super) fn write(node: &mut Node) {
    let state = &mut node.recovery;
    for jid in state.bans.unwritten.drain(..) {
        let write_id = state.writes.next_id();
        state.bans.writing.insert(write_id, jid.clone());
        node.requests.push(Request::Write(Work::ServiceBan { write_id, ban: Ban { jid, reason: None } }));
    }
    if node.config.site().recovery.is_none() {
        state.bans.added.clear();
    }
}

/// Returns false if the write is not that of a recovered ban.
pub(super) fn handle_completion(node: &mut Node, write_id: WriteId, completion: &Completion) -> bool {
    let Some(user) = node.recovery.bans.writing.remove(&write_id) else { return false };
    if matches!(completion, Completion::Done { .. }) {
        tracing::info!(target: "audit", %user, "recovered a service-wide ban");
        admin::reload_bans(node);
    } else {
        node.recovery.bans.unwritten.push(user);
    }
    true
}
