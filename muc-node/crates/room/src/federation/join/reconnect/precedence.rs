//! Orders the syncs on a slow link: first the rooms with an urgent message, then those with a backlog, then the others.
//!
//! A sync needs stanzas in both directions, so a room tells its peer in `<waiting/>` what it has to deliver.

use std::time::Duration;

use jid::BareJid;
use warren_federation::wire;
use warren_model::{LogKind, PeeringState};
use warren_xmpp::broadcast::{Output, Precedence};
use warren_xmpp::{El, ns};

use super::peerings_at;
use crate::feature::alert::Alerts;
use crate::feature::urgent;
use crate::federation::join::JoinSender;
use crate::federation::{FederationState, Peering};
use crate::io::Effect;
use crate::payload::Payload;
use crate::room::Room;
use crate::state::RoomLog;

/// How long the peer's urgent message favours this room's output once the peering is up. That covers the response to
/// a join, but not the backlog that follows it.
const URGENT_RESPONSE_TIME: Duration = Duration::from_secs(10);

/// The precedence of one peering's sync.
#[derive(Clone, Debug, Default)]
pub(in crate::federation) struct SyncPrecedence {
    /// What the room has last set in the link's queue.
    applied: Precedence,
    /// The last `<waiting/>` of each room in this sync.
    sent: Option<Precedence>,
    received: Option<Precedence>,
    is_syncing: bool,
    /// The last sync showed that the peer does not know `<waiting/>`.
    is_unsupported: bool,
}

impl SyncPrecedence {
    pub(super) fn is_in_use(&self) -> bool {
        self.is_syncing || self.applied != Precedence::Normal
    }

    pub(in crate::federation::join) fn on_sync_started(&mut self, is_supported: bool) {
        self.is_syncing = true;
        self.is_unsupported = !is_supported;
    }
}

/// The highest precedence that the room's undelivered messages for the site `remote` call for.
pub fn precedence_at(room: &Room, remote: &str) -> Precedence {
    peerings_at(room, remote)
        .map(|(peer, peering)| own_precedence(&room.federation, &room.log, &room.features.alerts, peer, peering))
        .max()
        .unwrap_or_default()
}

fn own_precedence(
    state: &FederationState,
    log: &RoomLog,
    alerts: &Alerts,
    peer: &BareJid,
    peering: &Peering,
) -> Precedence {
    if state.has_urgent_message_for(peer, peering, alerts) {
        return Precedence::Urgent;
    }
    let recent = log.history().iter().rev().take_while(|logged| logged.row.seq > peering.row().tx_acked);
    let mut owed = recent
        .filter(|logged| logged.row.kind == LogKind::Message && !logged.row.nick.is_empty())
        .filter(|logged| logged.row.ingress.as_ref() != Some(peer))
        .peekable();
    // A user waits for a first join, even without messages.
    if owed.peek().is_none() && peering.row().peer_session.is_some() {
        return Precedence::Quiet;
    }
    // A conversation has no early copies, and so keeps no list of its urgent messages.
    let is_urgent = state.conversation.is_some()
        && owed.any(|logged| matches!(&logged.payload, Payload::Message(it) if urgent::is_urgent_bytes(&it.content)));
    if is_urgent { Precedence::Urgent } else { Precedence::Normal }
}

impl JoinSender<'_> {
    pub(in crate::federation) fn handle_waiting(&mut self, peer: &BareJid, precedence: Precedence) {
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.parts.precedence.received = Some(precedence);
        }
    }

    /// `has_output` is whether the current input has sent a stanza to `peer`.
    pub(super) fn update_precedence(&mut self, peer: &BareJid, has_output: bool) {
        let room = &self.room;
        let Some(peering) = room.federation.peering(peer) else { return };
        let is_connecting =
            matches!(peering.state(), PeeringState::Down | PeeringState::Joining | PeeringState::Syncing);
        let is_syncing = is_connecting || room.delivery.is_syncing(peer) || room.federation.outages.awaits_synced(peer);
        let mut state = peering.parts.precedence.clone();
        let before = state.applied;
        let mut waiting = None;
        if !room.delivery.path_is_up(peer.domain().as_str()) {
            state.sent = None;
        } else if is_syncing || state.is_syncing {
            let own = own_precedence(room.federation, room.log, room.alerts, peer, peering);
            if peering.has_been_up_for(URGENT_RESPONSE_TIME, self.now.mono) {
                state.received = state.received.min(Some(Precedence::Normal));
            }
            state.applied = state.received.map_or(own, |received| own.max(received));
            // Output while connecting is usually a new attempt, so the previous `<waiting/>` may be lost.
            let is_news = own > Precedence::Quiet && (has_output || Some(own) > state.sent);
            if is_connecting && is_news && !state.is_unsupported && peering.row().peer_session.is_some() {
                waiting = Some(own);
                state.sent = waiting;
            }
        } else if has_output {
            // The last stanzas of a sync keep their precedence until other output joins them.
            state.applied = Precedence::Normal;
        }
        if std::mem::replace(&mut state.is_syncing, is_syncing) && !is_syncing {
            state.sent = None;
            state.received = None;
        }
        let precedence = state.applied;
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.parts.precedence = state;
        }
        if let Some(waiting) = waiting {
            let urgent = (waiting == Precedence::Urgent).then_some("true");
            let element = El::ns("waiting", ns::WARREN_FMUC).attr_opt("urgent", urgent);
            self.room.send_priority_control(peer, wire::control_element().child(element));
        }
        if precedence != before || has_output && precedence != Precedence::Normal {
            self.room.outbox.push(Effect::Out(Output::Precedence { peer: peer.clone(), precedence }));
        }
    }
}
