//! Passes the news of a gap through the tree. The rooms behind the one that lacks the messages lack them too, and their
//! authors may be anywhere on the other side.
//!
//! The report is a part of the notice in the room log. It is therefore sequenced, and resent after an outage.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_federation::{Fmuc, Gap, GapCause, Missed, wire};
use warren_model::Direction;
use warren_xmpp::{Content, ns};

use crate::federation::resumption::{Resumption, ResumptionSender};
use crate::notice::{self, NoticeKind};
use crate::payload::{Message, Payload};
use crate::state::DecodedRow;

/// Whether a log entry is a notice with a report for other rooms.
pub(in crate::federation) fn has_report(logged: &DecodedRow) -> bool {
    let Payload::Message(message) = &logged.payload else { return false };
    logged.row.nick.is_empty() && Content::parse(&message.content).is_ok_and(|it| it.has("missed", ns::WARREN_FMUC))
}

impl Resumption<'_> {
    /// Posts a notice about a gap that this room has learned of in its peering with `source`, and reports the gap to
    /// the other peers.
    pub(super) fn post_and_relay(&mut self, source: &BareJid, text: notice::Wording, missed: &Missed) {
        // News from upstream must not return there after a failover.
        let is_from_below = !self.room.federation.has_uplink_to(source);
        let report = missed.to_element().attr_opt("up", is_from_below.then_some("true"));
        let logged = notice::post_with(self.room, NoticeKind::Gap, Some(source), text, Some(report));
        // A catch-up to `source` may be between two pages, and only a report about this room concerns that peer.
        let except = (!missed.is_news_to_source()).then_some(source);
        for peer in self.room.federation.live_peers(except, &self.room.delivery) {
            self.room.sequence().send_live_row(&peer, &logged);
        }
    }

    pub(in crate::federation) fn handle_missed(&mut self, peer: &BareJid, missed: &Missed, fmuc: &Fmuc) {
        if !self.accept_report(peer, fmuc) {
            return;
        }
        if missed.gap.cause == GapCause::Rebuilt && self.room.info.standby() == Some(peer) {
            // The hub cannot fill this gap, and the ship announces it when it returns there.
            return;
        }
        if missed.unreached.is_empty() {
            let cause = if missed.gap.cause.is_certain() { GapCause::Relayed } else { GapCause::Inherited };
            return self.handle_missing(peer, Some(Gap { cause, ..missed.gap }));
        }
        let is_upstream = self.room.federation.has_uplink_to(peer);
        let is_credible = |room: &&BareJid| {
            *room != self.room.info.jid() && (is_upstream || self.policy().may_relay_ids_of(peer, room))
        };
        let unreached: BTreeSet<_> = missed.unreached.iter().filter(is_credible).cloned().collect();
        let gap = missed.gap.plausible(self.now);
        let is_relay = self.room.federation.peers().any(|other| other != peer);
        if !unreached.is_empty()
            && (is_relay || self.may_have_authors_in(gap))
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.gap_ledger().record_unreached(Missed { gap, unreached }, &mut self.room.outbox);
            self.post_gap_notices(peer);
        }
    }

    /// False if the join history proves that no local user wrote in the period of the gap.
    fn may_have_authors_in(&self, gap: Gap) -> bool {
        let Some((first, last)) = gap.period else { return true };
        let history = self.room.log.history();
        let is_local =
            |logged: &DecodedRow| !logged.row.nick.is_empty() && logged.author_peer(self.room.info.jid()).is_none();
        history.iter().next().is_none_or(|oldest| oldest.row.at >= first)
            || history.iter().any(|logged| is_local(logged) && (first..=last).contains(&logged.row.sent_at))
    }
}

impl ResumptionSender<'_> {
    /// Sends the report in a notice, if there is one and it concerns `peer`.
    pub(in crate::federation) fn send_gap_report(&mut self, peer: &BareJid, logged: &DecodedRow, notice: &Message) {
        let Some(peering) = self.room.federation.peering(peer).filter(|peering| peering.is_warren()) else {
            return;
        };
        let Ok(content) = Content::parse(&notice.content) else { return };
        let Some(report) = content.find("missed", ns::WARREN_FMUC) else { return };
        let source = content.find("notice", ns::WARREN_FMUC).and_then(|it| BareJid::new(&it.attr("peer")?).ok());
        let mut missed = Missed::parse(&report);
        if source.as_ref() == Some(peer) {
            if !missed.is_news_to_source() {
                return;
            }
            missed.unreached.insert(self.room.info.jid().clone());
        } else if peering.direction() == Direction::Uplink && report.attr("up").is_none() {
            return;
        }
        let id = self.room.info.position_id(&logged.row);
        let fmuc = wire::control_element().child(missed.to_element());
        let fmuc = self.room.sequence().add_sequence_ids(peer, logged, &id, fmuc);
        self.room.send_control(peer, fmuc);
    }
}
