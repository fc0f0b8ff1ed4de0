//! Reports *gaps*: messages that a room will not or may not receive. The room archives a notice with their number and
//! period, and the node logs the gap and shows it in its status.
//!
//! - `text`: the wording
//! - `relay`: the reports to the other rooms of the tree

mod relay;
mod text;

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use warren_federation::{Fmuc, Gap, GapCause, GapDirection, Missed, PeeringEvent, wire};
use warren_model::{PeeringState, Seq, UnixMs};
use warren_xmpp::{El, ns};

use super::{Resumption, ResumptionSender};
use crate::federation::Peering;
use crate::io::Effect;
use crate::notice::{self, NoticeKind};

pub(in crate::federation) use relay::has_report;

impl Resumption<'_> {
    /// Handles the peer's report that it has to skip deleted messages.
    pub(in crate::federation) fn handle_truncated(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        if self.accept_report(peer, fmuc) {
            self.handle_missing(peer, Some(fmuc.gap.unwrap_or_default()));
        }
    }

    /// Whether a sequenced report is the next stanza from `peer`.
    fn accept_report(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        let state = self.room.federation.peering_state(peer);
        matches!(state, Some(PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving))
            && self.room.sequence().accept_sequenced(peer, fmuc)
    }

    /// Announces a gap in the peering with `peer`, at most once a minute.
    pub(super) fn record_gap(&mut self, peer: &BareJid, direction: GapDirection, gap: Gap) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if gap.cause.is_certain() {
            peering.gap_ledger().record_gap(direction, gap, &mut self.room.outbox);
            self.post_gap_notices(peer);
        } else if peering.allow_notice(gap.cause.name(), self.now.mono) {
            // Such a gap has no size, so there is nothing to add up.
            self.post_gap_notice(peer, direction, gap.plausible(self.now));
        }
    }

    /// Posts the notices that are due, and reports their gaps to the node.
    pub(in crate::federation) fn post_gap_notices(&mut self, peer: &BareJid) {
        self.post_gap_notices_due_at(peer, self.now.mono);
    }

    /// Posts all pending notices, because the peering is about to be removed.
    pub(in crate::federation) fn flush_gap_notices(&mut self, peer: &BareJid) {
        self.post_gap_notices_due_at(peer, Duration::MAX);
    }

    fn post_gap_notices_due_at(&mut self, peer: &BareJid, at: Duration) {
        for direction in GapDirection::ALL {
            let Some(peering) = self.room.federation.peering_mut(peer) else { return };
            if let Some(gap) = peering.gap_ledger().take_due_gap(direction, at, &mut self.room.outbox) {
                self.post_gap_notice(peer, direction, gap);
            }
        }
        if let Some(peering) = self.room.federation.peering_mut(peer)
            && let Some(missed) = peering.gap_ledger().take_due_unreached(at, &mut self.room.outbox)
        {
            let text = text::notice_for_authors(missed.gap, missed.unreached.iter(), self.now.wall);
            self.post_and_relay(peer, text, &missed);
        }
    }

    fn post_gap_notice(&mut self, peer: &BareJid, direction: GapDirection, gap: Gap) {
        let text = text::gap_notice(gap, direction, peer, self.policy().uplink_candidates().next(), self.now.wall);
        if gap.cause == GapCause::Restored {
            // The other rooms have received what this one has lost.
            notice::post(self.room, NoticeKind::Gap, peer, text);
        } else {
            let unreached = match direction {
                GapDirection::Inbound => BTreeSet::new(),
                GapDirection::Outbound => BTreeSet::from([peer.clone()]),
            };
            self.post_and_relay(peer, text, &Missed { gap, unreached });
        }
        if gap.cause != GapCause::Pending
            && let Some(peering) = self.room.federation.peering_mut(peer)
        {
            peering.gap_ledger().record_final_gap(direction, gap.cause, &mut self.room.outbox);
        }
        self.room.outbox.push(Effect::Peering(peer.clone(), PeeringEvent::Gap(direction, gap)));
    }
}

impl ResumptionSender<'_> {
    /// Reports that the catch-up to `peer` has to skip deleted messages after the position `after`. For a Warren peer,
    /// the report includes the element that XEP-0311 6.2 defines for clients.
    pub(in crate::federation) fn report_outbound_gap(&mut self, peer: &BareJid, gap: Gap, after: Seq) {
        // An equal site gets from the audit whatever retention has kept. Only an overflow of its backlog has a period.
        let is_filled = self.policy().is_equal(peer) && gap.period.is_none();
        if is_filled || self.room.federation.peering(peer).is_some_and(Peering::wants_full_archive) {
            return;
        }
        let gap = Gap { cause: self.exceeded_limit(peer, gap), ..gap };
        if self.room.federation.is_warren(peer) {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            let figures = gap.add_to(El::ns("gap", ns::WARREN_FMUC));
            let fmuc = wire::control_element().child(truncated).child(figures);
            // The report is sequenced, so that the peer cannot accept the later messages without it. The hyphen keeps
            // its acknowledgement from covering the next entry.
            let id = format!("{}-", self.room.info.keys().encode(self.room.info.epoch(), after.next()));
            let fmuc = self.room.sequence().sequence(peer, after, &id, None, fmuc);
            self.room.send_control(peer, fmuc);
        }
        // A peer that prefers another upstream room may still get the messages there, and announces the outcome itself.
        if let Some(peering) = self.room.federation.peering_mut(peer).filter(|it| !it.joined_as_fallback()) {
            peering.gap_ledger().record_gap(GapDirection::Outbound, gap, self.room.outbox);
        }
    }

    /// The limit that an administrator would have had to raise in order to avoid this gap.
    fn exceeded_limit(&self, peer: &BareJid, gap: Gap) -> GapCause {
        let Some((first, last)) = gap.period else { return GapCause::Retention };
        let max_age = self.room.info.config().retention.max_age;
        let has_expired = |at: UnixMs| max_age.is_some_and(|max_age| self.now.wall.since(at) >= max_age);
        if has_expired(last) {
            GapCause::ArchiveAge
        } else if has_expired(first) {
            GapCause::Retention
        } else if self.room.federation.peering(peer).is_some_and(Peering::joined_from_idle) {
            GapCause::ArchiveSize
        } else {
            GapCause::Backlog
        }
    }
}
