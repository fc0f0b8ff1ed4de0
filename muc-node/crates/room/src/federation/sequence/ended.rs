//! Tells a peer not to page for an entry whose alerts have ended, because their end may be far behind it in a backlog.
//!
//! The sender adds `<ended/>`, and each room passes that on. Pages for any other entry of a Warren peer start at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_alerts::{Id, Set, State};
use warren_model::{PeeringState, Seq};
use warren_xmpp::{Content, El, ns};

use super::SequenceSender;
use crate::feature::alert;
use crate::federation::Topology;
use crate::payload::Payload;
use crate::render::contains;
use crate::state::DecodedRow;

/// How long a room waits for an end, unless the peer's backlog lasts longer. The end may have to cross other links first.
const END_TIMEOUT: Duration = Duration::from_mins(10);
/// Beyond this number, the oldest entry pages.
const MAX_ENDED_ENTRIES: usize = 4096;
/// More than an entry of a Warren site has.
const MAX_ENTRY_ALERTS: usize = 64;

#[derive(Debug)]
struct Ended {
    peer: BareJid,
    alerts: Vec<Id>,
    until: Duration,
}

/// The entries that have arrived with `<ended/>`, and whose end this room is waiting for.
#[derive(Debug, Default)]
pub(in crate::federation) struct EndedEntries(BTreeMap<Seq, Ended>);

impl EndedEntries {
    pub(super) fn insert(&mut self, seq: Seq, peer: &BareJid, content: &Content, now: Duration) {
        let alerts = alert::paging_ids(content).into_iter().take(MAX_ENTRY_ALERTS).collect();
        self.0.insert(seq, Ended { peer: peer.clone(), alerts, until: now + END_TIMEOUT });
        if self.0.len() > MAX_ENDED_ENTRIES {
            self.0.pop_first();
        }
    }

    /// Whether the entry at `seq` fires `alerts`, and all of them have ended, or are acknowledged or forgotten.
    pub(super) fn has_ended(&self, seq: Seq, alerts: &[Id], set: &Set) -> bool {
        let is_over = |id: &Id| set.state(*id) != Some(State::Paging);
        !alerts.is_empty() && (self.0.contains_key(&seq) || alerts.iter().all(is_over))
    }
}

/// The announced end may be an acknowledgement that has been withdrawn since, and would then never show.
fn lacks_end(set: &Set, id: Id) -> bool {
    set.state(id) == Some(State::Paging) && !set.has_withdrawal(id)
}

impl SequenceSender<'_> {
    /// The child of `<fmuc/>` for an entry for which `peer` is not to page.
    pub(super) fn ended_element(&self, peer: &BareJid, logged: &DecodedRow) -> Option<El> {
        let Payload::Message(message) = &logged.payload else { return None };
        if !self.room.federation.is_warren(peer) || !contains(&message.content, ns::WARREN_ALERTS.as_bytes()) {
            return None;
        }
        let alerts = alert::paging_ids(&Content::parse(&message.content).ok()?);
        let has_ended = self.room.federation.ended.has_ended(logged.row.seq, &alerts, self.room.alerts);
        has_ended.then(|| El::ns("ended", ns::WARREN_FMUC))
    }

    /// Stops waiting for the oldest ends, if they have arrived or are overdue.
    pub(in crate::federation) fn forget_ended_entries(&mut self) {
        while let Some((_, oldest)) = self.room.federation.ended.0.first_key_value() {
            let is_paging = oldest.alerts.iter().any(|id| lacks_end(self.room.alerts, *id));
            let is_expected =
                self.now.mono < oldest.until || self.topology().awaits_backlog(&oldest.peer, self.now.mono);
            if is_paging && is_expected {
                return;
            }
            self.room.federation.ended.0.pop_first();
        }
    }
}

impl Topology<'_> {
    /// Whether the end of a new entry's alerts may be on its way. Other software does not say so.
    pub(crate) fn may_have_ended(self, logged: &DecodedRow) -> bool {
        let peering = logged.row.ingress.as_ref().and_then(|peer| self.state.peering(peer));
        self.state.ended.0.contains_key(&logged.row.seq)
            || peering.is_some_and(|peering| !peering.is_warren() && peering.is_receiving_response())
    }

    /// The alerts whose end a peer has announced, and that the room lacks. An outage does not make it less certain.
    pub(crate) fn awaited_ends(self, set: &Set) -> BTreeSet<Id> {
        let announced = self.state.ended.0.values().flat_map(|ended| &ended.alerts);
        announced.copied().filter(|id| lacks_end(set, *id)).collect()
    }

    /// Whether the peer is sending the entries that this room has missed, or is about to.
    pub(crate) fn awaits_backlog(self, peer: &BareJid, now: Duration) -> bool {
        let timers = self.policy().peer_timers(peer);
        self.state.peering(peer).is_some_and(|peering| match peering.state() {
            PeeringState::Down | PeeringState::Joining => peering.may_sync_soon(timers, now),
            PeeringState::Syncing | PeeringState::Up => {
                // `<synced/>` can be lost, so silence also ends the catch-up.
                let silent_at = peering.last_catch_up_at() + timers.ack_timeout * 2;
                peering.is_receiving_response() || self.state.outages.awaits_synced(peer) && now < silent_at
            }
            PeeringState::Idle | PeeringState::Leaving | PeeringState::Rejected => false,
        })
    }
}
