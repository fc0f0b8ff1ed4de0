//! Resends the log entries that a peer has missed (a *resync* or *catch-up*). The room reads its log one page at a
//! time, and pauses while the peer has too many stanzas to acknowledge.

use std::sync::Arc;

use jid::BareJid;
use warren_model::{Direction, LogKind, LogRow, Seq};
use warren_xmpp::{El, ns};

use super::peering::Peering;
use super::{Federation, wire};
use crate::payload::Payload;
use crate::state::{Catchup, DecodedRow, Target};

impl Federation<'_> {
    /// Sends one page of the log entries that a peer has missed. Then requests the next page from the store, or
    /// finishes if this was the last.
    pub(crate) fn resync_page(&mut self, peer: &BareJid, mut catchup: Catchup, page: Vec<LogRow>) {
        let (mark, head_at_start) = (self.room.outbox.mark(), catchup.head_at_start);
        let is_first_page = catchup.rows_sent() == 0 && !page.is_empty();
        if is_first_page && catchup.after > Seq(0) && catchup.gaps(&page).next().is_some() {
            self.send_truncated(peer);
        }
        let has_more = catchup.advance(&page);
        for logged in page.into_iter().filter_map(DecodedRow::decode) {
            self.send_resync_row(peer, &logged, logged.row.seq > head_at_start);
        }
        self.charge_bulk_transfer(peer, mark);
        if has_more {
            self.room.delivery.pause_catchup(catchup);
            return match self.room.federation.peering_mut(peer) {
                Some(peering) if !peering.is_warren() => peering.await_page_written(self.now.mono),
                _ => self.resume_peer_catchup(peer),
            };
        }
        for logged in catchup.buffered() {
            self.send_resync_row(peer, logged, logged.row.seq > head_at_start);
        }
        self.finish_resync(peer);
    }

    /// Continues resending missed log entries to the peer by requesting the next page from the store. Does nothing
    /// while more than the last page is unacknowledged, so at most two pages are in memory or in transit.
    pub(super) fn resume_peer_catchup(&mut self, peer: &BareJid) {
        let Some(window) = self.room.delivery.last_page_rows(peer) else { return };
        if self.room.federation.peering(peer).is_none_or(|peering| peering.unacknowledged() <= window) {
            let is_target = |target: &Target| matches!(target, Target::Peer(to) if to == peer);
            self.room.delivery.resume_catchup(is_target, &self.room.info, &self.room.log, &mut self.room.outbox);
        }
    }

    /// Sends one log entry that the peer has missed.
    ///
    /// The peer received the current occupant list before the missed entries. `after_list` is true if this entry was
    /// logged after that list was sent. Otherwise a join or leave is skipped, because the list already reflects it.
    fn send_resync_row(&mut self, peer: &BareJid, logged: &Arc<DecodedRow>, after_list: bool) {
        let include_own = !after_list && self.room.federation.peering(peer).is_some_and(Peering::wants_full_archive);
        if self.room.federation.peer_already_has(peer, logged) && !include_own {
            return;
        }
        // Do not resend old subjects to a downstream room, because it takes any subject to mean that all missed entries
        // have been sent. `finish_resync` sends it the current subject.
        let is_downlink =
            self.room.federation.peering(peer).is_some_and(|peering| peering.direction() == Direction::Downlink);
        match (&logged.payload, logged.row.kind) {
            (Payload::Message(message), LogKind::Message) => self.send_message_to_peer(peer, logged, message, true),
            (Payload::Message(message), LogKind::Subject) if !is_downlink => {
                self.send_message_to_peer(peer, logged, message, true);
            }
            (Payload::Message(_), _) => {}
            _ if after_list => self.send_row_to_peer(peer, logged),
            _ => {}
        }
    }

    /// Sends the stanzas that follow the last of the log entries that the peer had missed.
    fn finish_resync(&mut self, peer: &BareJid) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if peering.direction() == Direction::Downlink {
            if peering.wants_full_archive() {
                self.announce_all_occupants(peer);
            }
            return self.send_subject_to_peer(peer);
        }
        if !peering.is_warren() {
            peering.complete_join();
            return self.send_pending_messages(peer, true);
        }
        let (p, h) = peering.sequence_ids();
        let with = self
            .topology()
            .join_user_nick(peer)
            .and_then(|nick| self.room.occupants.get(&nick))
            .map(|o| o.sessions[0].jid.to_string());
        let synced = El::ns("synced", ns::WARREN_FMUC).attr_opt("with", with);
        let s = El::ns("s", ns::WARREN_FMUC).attr_opt("p", p).attr_opt("h", h);
        let diff = self.room.federation.peering_mut(peer).and_then(Peering::take_occupant_diff);
        let fmuc = wire::control_element().child(synced).child(s);
        self.send_control(peer, diff.iter().fold(fmuc, |fmuc, diff| fmuc.child(wire::diff_element(diff))));
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.complete_join();
        }
        self.send_pending_messages(peer, true);
    }

    /// Notifies a Warren peer that this room cannot resend all missed log entries, because some have been deleted. The
    /// notice reuses the element that XEP-0311 6.2 defines for clients.
    fn send_truncated(&mut self, peer: &BareJid) {
        if self
            .room
            .federation
            .peering(peer)
            .is_some_and(|peering| peering.is_warren() && !peering.wants_full_archive())
        {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            self.send_control(peer, wire::control_element().child(truncated));
        }
    }
}
