//! Remembers which messages were moderated or retracted elsewhere, because a message can arrive later by another route.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::archive::authored;
use warren_model::{RecordRow, UnixMs};

use super::target_of_row;
use crate::state::{DecodedRow, Outbox};

/// For one site and one kind of removal, so that neither another site nor a user can displace a moderation. The
/// log keeps the older removals, and [`RemovalTargets::covers`] tells when the room must read them.
const MAX_IDS: usize = 1024;

/// The removals that have come from one site, oldest first. Each is the [`authored`] hash of its target, and its time.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Targets {
    moderated: VecDeque<(u64, UnixMs)>,
    retracted: VecDeque<(u64, UnixMs)>,
}

impl Record for Targets {
    const KIND: &str = "removals";
}

/// A message that a room is about to log.
pub(crate) struct Arrival<'a> {
    pub stanza_id: &'a str,
    /// The `id` attribute and the `origin-id`.
    pub client_ids: [Option<&'a str>; 2],
    pub author: Option<&'a Jid>,
    pub sent_at: UnixMs,
}

/// The targets by the domain of the peer that has sent the removals.
#[derive(Debug, Default)]
pub(super) struct RemovalTargets(BTreeMap<BareJid, Targets>);

impl RemovalTargets {
    /// Restores the records, and adds the removals among `messages` that they lack.
    pub(super) fn restore(records: &[RecordRow], messages: &[Arc<DecodedRow>], room: &BareJid) -> Self {
        let mut targets = Self(Targets::restore(records).collect());
        for logged in messages {
            targets.insert(logged, room);
        }
        targets
    }

    /// Whether a moderator or the author has removed the message. A client may reuse its own ids, so a retraction by
    /// such an id covers no later message.
    pub(super) fn contains(&self, message: &Arrival<'_>) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let moderated = authored(message.stanza_id, None);
        let is_retracted = |id: &str, since: UnixMs| {
            let hash = authored(id, message.author);
            self.0.values().flat_map(|it| &it.retracted).any(|(target, at)| *target == hash && *at >= since)
        };
        self.0.values().flat_map(|it| &it.moderated).any(|(target, _)| *target == moderated)
            || is_retracted(message.stanza_id, UnixMs(0))
            || message.client_ids.iter().flatten().any(|id| is_retracted(id, message.sent_at))
    }

    /// Whether [`Self::contains`] knows every removal that can apply to a message that was sent at this time.
    pub(super) fn covers(&self, sent_at: UnixMs) -> bool {
        let mut lists = self.0.values().flat_map(|targets| [&targets.moderated, &targets.retracted]);
        lists.all(|list| list.len() < MAX_IDS || list.front().is_some_and(|(_, oldest)| *oldest < sent_at))
    }

    pub(super) fn on_append(&mut self, logged: &DecodedRow, room: &BareJid, outbox: &mut Outbox) {
        if let Some((site, targets)) = self.insert(logged, room) {
            targets.save(&site, outbox);
        }
    }

    /// Returns the record that has changed, if `logged` is a removal whose target may be absent from the log.
    fn insert(&mut self, logged: &DecodedRow, room: &BareJid) -> Option<(BareJid, &Targets)> {
        let row = &logged.row;
        let source = row.ingress.as_ref().or(logged.is_recovered().then_some(room))?;
        let target = target_of_row(logged)?;
        let author = if row.nick.is_empty() { None } else { Some(row.jid.as_ref()?) };
        let entry = (authored(&target, author), row.sent_at);
        let site = BareJid::from_parts(None, source.domain());
        let targets = self.0.entry(site.clone()).or_default();
        let list = if author.is_some() { &mut targets.retracted } else { &mut targets.moderated };
        if list.contains(&entry) {
            return None;
        }
        if list.len() >= MAX_IDS {
            list.pop_front();
        }
        list.push_back(entry);
        Some((site, targets))
    }
}
