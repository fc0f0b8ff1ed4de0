//! Resends the log entries that a peer has missed (a *resync* or *catch-up*). The room reads its log one page at a
//! time, and pauses while the peer has too many stanzas to acknowledge.

use std::sync::Arc;

use jid::BareJid;
use warren_federation::{Event, Gap, Loss, wire};
use warren_model::backlog::DeletedBacklog;
use warren_model::fault::injected;
use warren_model::{Direction, LogKind, LogRow, Seq, UnixMs};
use warren_xmpp::{El, ns};

use super::{Sequence, SequenceSender};
use crate::federation::Peering;
use crate::payload::Payload;
use crate::state::{Catchup, DecodedRow, Target};

/// The number of unacknowledged stanzas at which a room stops queueing new log entries for a slow link.
const MAX_SLOW_LINK_UNACKED: usize = 1024;

impl Sequence<'_> {
    /// Treats each peering with too many unacknowledged stanzas as lost. A sync then resends them from the log.
    pub(in crate::federation) fn end_overflowing_peerings(&mut self) {
        let overflowing = self.room.federation.peerings().filter(|(_, peering)| peering.send.is_overflowing());
        for peer in overflowing.map(|(peer, _)| peer.clone()).collect::<Vec<_>>() {
            self.room.joins().drive_peering(&peer, Event::Lost(Loss::Overflow));
        }
    }

    /// Sends one page of the log entries that a peer has missed. Then requests the next page from the store, or
    /// finishes if this was the last.
    ///
    /// `deleted` is the store's record of the messages that retention has deleted before the peer acknowledged them.
    /// `deleted_until` is when the room logged the newest user's message that retention has deleted at all.
    pub(crate) fn resync_page(
        &mut self,
        peer: &BareJid,
        mut catchup: Catchup,
        page: Vec<LogRow>,
        (deleted, deleted_until): (Option<DeletedBacklog>, UnixMs),
    ) {
        let (mark, (cursor, cursor_at)) = (self.room.outbox.mark(), catchup.cursor());
        // The peer does not miss what it may not have, or what a preferred upstream room will pass on.
        let relayed_through = self.acked_by_preferred_uplink(peer).unwrap_or_default();
        let sender = self.room.sender();
        let permits = sender.permits();
        let is_owed = |seq| seq > relayed_through && permits.may_have_position(peer, seq);
        let has_deleted_owed = deleted.is_some_and(|it| is_owed(it.first_seq) || is_owed(it.last_seq));
        let owed_after = permits.reader(peer).withdrawn_through().unwrap_or_default().max(relayed_through);
        let may_lack_deleted = self.may_lack_deleted(peer, deleted_until);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            let counted =
                peering.gap_ledger().gap_before_page((cursor, cursor_at), &page, deleted, &mut self.room.outbox);
            let missing = catchup.gaps(&page).map(|(after, before)| (after.max(owed_after), before));
            let missing = missing.filter(|(after, before)| after.next() < *before);
            let uncounted = (may_lack_deleted && peering.has_untracked_gap(missing, &page)).then(Gap::default);
            if let Some(gap) = uncounted.or(counted.filter(|_| has_deleted_owed)) {
                self.room.sender().resumption().report_outbound_gap(peer, gap, cursor);
                self.room.resumption().post_gap_notices(peer);
            }
        }
        let is_first_page = catchup.rows_sent() == 0 && !catchup.is_throttled_output;
        if let Some(deleted) = deleted {
            self.room.peer_features.status.on_omitted(peer, deleted.last_seq);
        }
        let has_more = catchup.advance(&page);
        let is_owed =
            |row: &LogRow| row.kind == LogKind::Message && !row.nick.is_empty() && row.ingress.as_ref() != Some(peer);
        // For a peer that starts over, one page is no more than the join history.
        let is_slow = self.room.info.has_slow_link(peer)
            && !self.room.federation.peering(peer).is_some_and(|peering| peering.send.is_placed_by_time());
        if is_first_page && (has_more || is_slow && page.iter().any(is_owed)) {
            self.sender().announce_backlog(peer);
        }
        catchup.skip_through(deleted.map_or(cursor, |deleted| deleted.last_seq));
        for logged in page.into_iter().filter_map(DecodedRow::decode) {
            self.send_resync_row(peer, &catchup, &logged);
        }
        self.room.sender().joins().charge_bulk_transfer(peer, mark);
        if has_more {
            self.room.delivery.pause_catchup(catchup);
            return match self.room.federation.peering_mut(peer) {
                Some(peering) if !peering.is_warren() => peering.send.await_page_written(self.now.mono),
                _ => self.sender().resume_peer_catchup(peer),
            };
        }
        for logged in catchup.buffered() {
            self.send_resync_row(peer, &catchup, logged);
        }
        if !catchup.is_throttled_output {
            self.sender().finish_resync(peer);
        }
    }

    /// Whether the peer may need a deleted message of which the store has no record. The start of a sync does not tell,
    /// because in doubt it lies before entries that the peer has.
    fn may_lack_deleted(&self, peer: &BareJid, deleted_until: UnixMs) -> bool {
        let current_until = self.room.federation.peering(peer).and_then(|peering| peering.parts.current_until);
        // The record for a preferred upstream room has all that will not reach the fallback through that room.
        deleted_until > current_until.unwrap_or_default() && self.acked_by_preferred_uplink(peer).is_none()
    }

    /// If `peer` is a fallback for other upstream rooms: the last position that one of those has acknowledged.
    fn acked_by_preferred_uplink(&self, peer: &BareJid) -> Option<Seq> {
        let state = &self.room.federation;
        if !state.has_uplink_to(peer) {
            return None;
        }
        let preferred = self.policy().candidates_preferred_over(peer).filter_map(|room| state.peering(room));
        preferred.map(|peering| peering.row().tx_acked).max()
    }

    /// Sends a new log entry to a peer that is up to date. If a slow link has fallen too far behind, leaves this entry
    /// and the later ones in the store for a catch-up instead.
    pub(in crate::federation) fn send_live_row(&mut self, peer: &BareJid, logged: &Arc<DecodedRow>) {
        let (seq, info) = (logged.row.seq, &self.room.info);
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        // A replica forwards its users' messages without logging them, so it could not send them from the store.
        if peering.send.unacknowledged() >= MAX_SLOW_LINK_UNACKED && info.has_slow_link(peer) && !info.is_replica() {
            return self.room.delivery.throttle_peer(peer, Seq(seq.0.saturating_sub(1)));
        }
        if peering.release_sent_rows(seq) {
            self.room.federation.save(peer, &mut self.room.outbox);
        }
        if !self.sender().defer_turn(peer, logged) {
            self.send_row_to_peer(peer, logged);
        }
    }

    /// Sends one log entry that the peer has missed.
    ///
    /// The peer received the current occupant list before the missed entries. A join or leave that was logged before
    /// that list was sent is skipped, because the list already reflects it.
    fn send_resync_row(&mut self, peer: &BareJid, catchup: &Catchup, logged: &Arc<DecodedRow>) {
        // A peer pulls the recovered messages that it lacks.
        if logged.is_recovered()
            || injected(self.room.hooks.faults().sync_skips_messages) && logged.row.seq.0.is_multiple_of(3)
        {
            return;
        }
        if catchup.is_throttled_output {
            return self.send_row_to_peer(peer, logged);
        }
        let after_list = logged.row.seq > catchup.head_at_start;
        let include_own = !after_list && self.room.federation.peering(peer).is_some_and(Peering::wants_full_archive);
        let is_skipped = !after_list
            && self.room.federation.peering(peer).is_some_and(|it| {
                it.send.skips(&logged.row) || it.parts.covered.contains(logged, self.room.info.jid())
            });
        if is_skipped || self.room.federation.peer_already_has(peer, logged) && !include_own {
            return;
        }
        // Do not resend old subjects to a downstream room, because it takes any subject to mean that all missed entries
        // have been sent. `finish_resync` sends it the current subject.
        let is_downlink =
            self.room.federation.peering(peer).is_some_and(|peering| peering.direction() == Direction::Downlink);
        match (&logged.payload, logged.row.kind) {
            (Payload::Message(message), LogKind::Message) => {
                self.sender().send_message_to_peer(peer, logged, message, true);
            }
            (Payload::Message(message), LogKind::Subject) if !is_downlink => {
                self.sender().send_message_to_peer(peer, logged, message, true);
            }
            (Payload::Message(_), _) => {}
            (Payload::Turn(turn), _) => self.sender().send_turn(peer, logged, turn),
            (payload, _)
                if payload.unlisting().is_some() && !injected(self.room.hooks.faults().unlisting_not_resent) =>
            {
                self.send_row_to_peer(peer, logged);
            }
            _ if after_list => self.send_row_to_peer(peer, logged),
            _ => {}
        }
    }
}

impl SequenceSender<'_> {
    /// Lets a downstream room start its own catch-up, instead of waiting for the end of this room's.
    fn announce_backlog(&mut self, peer: &BareJid) {
        let Some(peering) = self.room.federation.peering(peer) else { return };
        if peering.direction() == Direction::Downlink && peering.extensions.duplex && !peering.wants_full_archive() {
            self.room.send_control(peer, wire::control_element().child(El::ns("backlog", ns::WARREN_FMUC)));
        }
    }

    /// Continues resending missed log entries to the peer by requesting the next page from the store. Does nothing
    /// while more than the last page is unacknowledged, so at most two pages are in memory or in transit.
    pub(in crate::federation) fn resume_peer_catchup(&mut self, peer: &BareJid) {
        let Some(window) = self.room.delivery.last_page_rows(peer) else { return };
        if self.room.federation.peering(peer).is_none_or(|peering| peering.send.unacknowledged() <= window) {
            let is_target = |target: &Target| matches!(target, Target::Peer(to) if to == peer);
            self.room.delivery.resume_catchup(is_target, self.room.info, self.room.log, self.room.outbox);
        }
    }

    /// Sends the stanzas that follow the last of the log entries that the peer had missed.
    fn finish_resync(&mut self, peer: &BareJid) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if peering.direction() == Direction::Downlink {
            if peering.wants_full_archive() && !self.room.federation.summarises_for(peer) {
                self.room.joins().announce_all_occupants(peer);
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
        let s = self.room.status().ack_element(peer).attr_opt("p", p).attr_opt("h", h);
        let diff = self.room.federation.peering_mut(peer).and_then(|peering| peering.roster.take_occupant_diff());
        let fmuc = wire::control_element().child(synced).child(s).children(self.room.joins().sync_element(peer));
        self.room.send_control(peer, diff.iter().fold(fmuc, |fmuc, diff| fmuc.child(wire::diff_element(diff))));
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.complete_join();
        }
        self.send_pending_messages(peer, true);
    }
}
