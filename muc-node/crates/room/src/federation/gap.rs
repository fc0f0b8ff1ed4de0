//! Reports *gaps*: messages that retention deleted before a peer had received them. Both rooms archive a notice with
//! the number and the period of those messages, and both nodes log and count them.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Now, UnixMs};
use warren_xmpp::{ChildRef, El, ns};

use super::peering::Peering;
use super::{Federation, PeeringEvent, inbound, wire};
use crate::io::Effect;
use crate::notice::{self, NoticeKind};

/// A peer's report of a larger gap is treated as one of unknown size.
const MAX_REPORTED_MESSAGES: u64 = 100_000_000;

/// Messages that one room of a peering will never receive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The number of messages, or 0 if the peer has not reported a plausible number.
    pub messages: u64,
    /// When the first and the last of them were sent, if that is known.
    pub period: Option<(UnixMs, UnixMs)>,
}

/// Which room of a peering lacks the messages of a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapDirection {
    /// This room lacks the peer's messages.
    Inbound,
    /// The peer lacks this room's messages.
    Outbound,
}

impl GapDirection {
    /// Both directions, in the order of their discriminants.
    pub const ALL: [Self; 2] = [Self::Inbound, Self::Outbound];

    /// The value of the metric label and of the log field.
    pub fn name(self) -> &'static str {
        match self {
            Self::Inbound => "inbound",
            Self::Outbound => "outbound",
        }
    }
}

impl Gap {
    /// The sum of two gaps.
    pub(super) fn merge(self, other: Self) -> Self {
        Self {
            messages: self.messages.saturating_add(other.messages),
            period: self.period.zip(other.period).map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))),
        }
    }

    /// Removes the figures of a peer's report that are implausible.
    pub(super) fn plausible(self, now: Now) -> Self {
        Self {
            messages: if self.messages <= MAX_REPORTED_MESSAGES { self.messages } else { 0 },
            period: self.period.filter(|(_, last)| inbound::is_plausible_timestamp(now, *last)),
        }
    }

    /// Parses a `<gap/>` element.
    pub(super) fn read(element: &ChildRef<'_>) -> Option<Self> {
        let time = |name| element.attr(name)?.parse::<UnixMs>().ok();
        let messages = element.attr("messages")?.parse::<u32>().ok()?.into();
        Some(Self { messages, period: time("first").zip(time("last")).filter(|(first, last)| first <= last) })
    }

    fn to_element(self) -> El {
        El::ns("gap", ns::WARREN_FMUC)
            .attr("messages", self.messages.to_string())
            .attr_opt("first", self.period.map(|(first, _)| first.to_string()))
            .attr_opt("last", self.period.map(|(_, last)| last.to_string()))
    }

    fn notice(self, direction: GapDirection, site: &str, now: UnixMs) -> String {
        let count = if self.messages == 0 { "Some messages".to_owned() } else { notice::count_messages(self.messages) };
        let period = self.period.map(|(first, last)| format!(", sent {},", notice::period(first, last, now)));
        let period = period.unwrap_or_default();
        match direction {
            GapDirection::Inbound => {
                format!("{count} from {site}{period} will not arrive here: retention at that site deleted the backlog.")
            }
            GapDirection::Outbound => {
                format!("{count}{period} will not reach {site}: retention at this site deleted the backlog.")
            }
        }
    }
}

impl Federation<'_> {
    /// Reports that the catch-up to `peer` has to skip deleted messages. For a Warren peer, the report includes the
    /// element that XEP-0311 6.2 defines for clients, which is all that earlier releases understand.
    pub(super) fn report_outbound_gap(&mut self, peer: &BareJid, gap: Gap) {
        if self.room.federation.peering(peer).is_some_and(Peering::wants_full_archive) {
            return;
        }
        if self.room.federation.is_warren(peer) {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            self.send_control(peer, wire::control_element().child(truncated).child(gap.to_element()));
        }
        self.record_gap(peer, GapDirection::Outbound, gap);
    }

    pub(super) fn record_gap(&mut self, peer: &BareJid, direction: GapDirection, gap: Gap) {
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.record_gap(direction, gap, &mut self.room.outbox);
            self.post_gap_notices(peer);
        }
    }

    /// Posts the notices that are due, and reports their gaps to the node.
    pub(super) fn post_gap_notices(&mut self, peer: &BareJid) {
        self.post_gap_notices_due_at(peer, self.now.mono);
    }

    /// Posts all pending notices, because the peering is about to be removed.
    pub(super) fn flush_gap_notices(&mut self, peer: &BareJid) {
        self.post_gap_notices_due_at(peer, Duration::MAX);
    }

    fn post_gap_notices_due_at(&mut self, peer: &BareJid, at: Duration) {
        for direction in GapDirection::ALL {
            let Some(peering) = self.room.federation.peering_mut(peer) else { return };
            let Some(gap) = peering.take_due_gap(direction, at, &mut self.room.outbox) else { continue };
            let text = gap.notice(direction, peer.domain().as_str(), self.now.wall);
            notice::post(self.room, NoticeKind::Gap, peer, &text);
            self.room.outbox.push(Effect::Peering(peer.clone(), PeeringEvent::Gap(direction, gap)));
        }
    }
}
