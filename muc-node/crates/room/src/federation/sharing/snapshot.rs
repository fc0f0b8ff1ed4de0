//! What a copy can tell its source about the room after a loss: the identity, the settings and the affiliations.
//!
//! The source's administrator may start the recovery after its first offers have replaced all that. A copy therefore
//! saves its state before it follows a source that has evidently lost data.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::sharing::{Header, Snapshot, element, id_of, serialised_settings};
use warren_model::{Affiliation, UnixMs};
use warren_xmpp::El;

use super::Sharing;
use crate::feature::affiliation;

/// How long a copy keeps the state from before a loss.
const LIFETIME: Duration = Duration::from_hours(30 * 24);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SavedSnapshot {
    pub snapshot: Snapshot,
    pub source: BareJid,
    saved_at: UnixMs,
}

impl Record for SavedSnapshot {
    const KIND: &str = "snapshot";
}

impl Sharing<'_> {
    fn current_snapshot(&self) -> Option<Snapshot> {
        let source = self.room.info.shares().active_source()?;
        let mut notes = source.notes.clone().with_entries(self.offered_entries().map(|row| (&row.jid, row.value)));
        if notes.settings.is_empty() {
            // The copy's own settings are those of the last offer.
            notes.settings = serialised_settings(self.room.info.config());
        }
        notes.service_bans = self.room.info.shares().delegation().map_or_default(|delegation| delegation.bans.clone());
        Some(Snapshot {
            origin: source.original()?.clone(),
            lost: source.lost.clone(),
            version: source.version(),
            notes,
        })
    }

    pub(super) fn save_snapshot(&mut self) {
        let Some((snapshot, source)) = self.current_snapshot().zip(self.room.info.shares().source().cloned()) else {
            return;
        };
        let saved = SavedSnapshot { snapshot, source, saved_at: self.now.wall };
        saved.save(self.room.info.jid(), &mut self.room.outbox);
        self.room.federation.sharing.saved = Some(Box::new(saved));
    }

    pub(super) fn expire_snapshot(&mut self) {
        let now = self.room.info.site().expiry_time(self.now.wall);
        if self.room.federation.sharing.saved.take_if(|saved| now.since(saved.saved_at) > LIFETIME).is_some() {
            SavedSnapshot::delete(self.room.info.jid(), &mut self.room.outbox);
        }
    }

    /// Keeps a recovery from returning the membership of an erased user.
    pub(super) fn forget_in_snapshot(&mut self, user: &BareJid) {
        if self.room.affiliations.get(user).is_none() {
            self.store_source(|source| source.notes.entries.retain(|known, _| known != user));
        }
        if let Some(saved) = &mut self.room.federation.sharing.saved
            && saved.snapshot.notes.entries.get(user).is_some_and(|entry| entry.value != Affiliation::Outcast)
        {
            saved.snapshot.notes.entries.remove(user);
            saved.save(self.room.info.jid(), &mut self.room.outbox);
        }
    }

    /// Responds with the copy's state instead of following a recovering source that lacks it. Returns whether it has.
    pub(super) fn informs_recovering_source(&mut self, peer: &BareJid, id: Option<&str>, header: &Header) -> bool {
        let source = self.room.info.shares().active_source();
        let must_inform = header.is_recovering && source.is_some_and(|source| source.knows_more_than(header, id));
        if must_inform {
            self.send_state(peer, id, header);
        }
        must_inform
    }

    pub(super) fn send_state(&mut self, peer: &BareJid, id: Option<&str>, header: &Header) {
        self.follow_new_hub(peer, header);
        self.expire_snapshot();
        let source = self.room.info.shares().source.as_ref();
        let Some(source) = source.filter(|it| it.room == *peer && self.policy().is_allowed_peer(peer)) else { return };
        let stored = id_of(source.version());
        let parts = if source.knows_more_than(header, id) {
            self.room.federation.sharing.has_sent_state = true;
            self.current_snapshot().map(|snapshot| snapshot.to_parts())
        } else {
            self.room.federation.sharing.saved.as_ref().map(|saved| saved.snapshot.to_parts())
        };
        for part in parts.unwrap_or_else(|| vec![element("state").child(El::new("settings"))]) {
            self.room.offers().send_signal(peer, Some(&stored), part);
        }
    }

    /// Makes the bans of this site's users its own, if a new source merely does not know them.
    pub(super) fn keep_forgotten_bans(&mut self, offered: &BTreeMap<BareJid, Affiliation>) {
        let home = &self.room.info.site().home_domains;
        let bans = self.offered_entries().filter(|row| row.value == Affiliation::Outcast).map(|row| &row.jid);
        let is_forgotten = |user: &&BareJid| home.contains(user.domain().as_str()) && !offered.contains_key(*user);
        for user in bans.filter(is_forgotten).cloned().collect::<Vec<_>>() {
            affiliation::set(self.room, &user, Affiliation::Outcast, None, None, false);
        }
    }
}
