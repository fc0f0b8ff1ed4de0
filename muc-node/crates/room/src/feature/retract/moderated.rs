//! Remembers which messages other sites have moderated, because a message can arrive later by another route.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::archive::authored;
use warren_model::RecordRow;

use super::target_of_row;
use crate::state::{DecodedRow, Outbox};

/// For one site, so that no site can displace another's. Each moderation rewrites a record of up to 9 KiB.
const MAX_IDS: usize = 1024;

/// The hashes of the stanza ids that one site has moderated, oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Targets(VecDeque<u64>);

impl Record for Targets {
    const KIND: &str = "moderated";
}

/// The targets by the domain of the peer that has sent the notices.
#[derive(Debug, Default)]
pub(super) struct ModeratedIds(BTreeMap<BareJid, Targets>);

impl ModeratedIds {
    /// Restores the records, and adds the notices among `messages`, which an earlier release may have logged.
    pub(super) fn restore(records: &[RecordRow], messages: &[Arc<DecodedRow>]) -> Self {
        let mut ids = Self(Targets::restore(records).collect());
        for logged in messages {
            ids.insert(logged);
        }
        ids
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        !self.0.is_empty() && {
            let hash = authored(id, None);
            self.0.values().any(|targets| targets.0.contains(&hash))
        }
    }

    pub(super) fn on_append(&mut self, logged: &DecodedRow, outbox: &mut Outbox) {
        if let Some((site, targets)) = self.insert(logged) {
            targets.save(&site, outbox);
        }
    }

    /// Returns the record that has changed, if `logged` is a peer's moderation notice with a new target.
    fn insert(&mut self, logged: &DecodedRow) -> Option<(BareJid, &Targets)> {
        let peer = logged.row.ingress.as_ref().filter(|_| logged.row.nick.is_empty())?;
        let hash = authored(&target_of_row(logged)?, None);
        let site = BareJid::from_parts(None, peer.domain());
        let targets = self.0.entry(site.clone()).or_default();
        if targets.0.contains(&hash) {
            return None;
        }
        if targets.0.len() >= MAX_IDS {
            targets.0.pop_front();
        }
        targets.0.push_back(hash);
        Some((site, targets))
    }
}
