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
use serde::{Deserialize, Serialize};
use warren_model::{Now, PeeringState, Seq, UnixMs};
use warren_xmpp::{ChildRef, El, ns};

use super::peering::Peering;
use super::wire::{self, Fmuc};
use super::{Federation, PeeringEvent, Sender, inbound};
use crate::io::Effect;
use crate::notice::{self, NoticeKind};

pub(super) use relay::{MAX_UNREACHED_ROOMS, Missed, has_report};

/// A peer's report of a larger gap is treated as one of unknown size.
const MAX_REPORTED_MESSAGES: u64 = 100_000_000;

/// Messages that one room of a peering lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The number of messages, or 0 if it is unknown.
    pub messages: u64,
    /// When the first and the last of them were sent, if that is known.
    pub period: Option<(UnixMs, UnixMs)>,
    /// Why the messages are missing.
    #[serde(default)]
    pub cause: GapCause,
}

/// The cause of a [`Gap`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GapCause {
    /// The sender's retention has deleted the messages, under unknown or several limits.
    #[default]
    Retention,
    /// They were older than the sender's `archive.maxAge`.
    ArchiveAge,
    /// They exceeded the sender's archive, and the receiver was not joined, so no backlog was kept.
    ArchiveSize,
    /// They exceeded the sender's backlog limits.
    Backlog,
    /// The sender never received them.
    Relayed,
    /// A standby cannot continue where this room stopped, but the preferred upstream room is expected to.
    Pending,
    /// The sender cannot continue where this room stopped.
    Unsupplied,
    /// The sender may lack them itself.
    Inherited,
    /// The upstream room has lost its data during an outage.
    Rebuilt,
    /// This site's store has lost entries that a peer had received.
    Restored,
}

impl GapCause {
    const ALL: [Self; 10] = [
        Self::Retention,
        Self::ArchiveAge,
        Self::ArchiveSize,
        Self::Backlog,
        Self::Relayed,
        Self::Pending,
        Self::Unsupplied,
        Self::Inherited,
        Self::Rebuilt,
        Self::Restored,
    ];

    /// The value of the attribute `cause`.
    fn name(self) -> &'static str {
        match self {
            Self::Retention => "retention",
            Self::ArchiveAge => "age",
            Self::ArchiveSize => "archive",
            Self::Backlog => "backlog",
            Self::Relayed => "relayed",
            Self::Pending => "pending",
            Self::Unsupplied => "unsupplied",
            Self::Inherited => "inherited",
            Self::Rebuilt => "rebuilt",
            Self::Restored => "restored",
        }
    }

    /// Whether retention has deleted messages. With any other cause, it is only possible that some are missing.
    pub fn is_certain(self) -> bool {
        !matches!(self, Self::Pending | Self::Unsupplied | Self::Inherited | Self::Rebuilt | Self::Restored)
    }
}

/// The gaps of a peering, as the node's status shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapStatus {
    /// This room waits for its preferred upstream room to supply what the peer lacks.
    Pending,
    /// The direction of the latest final gap, and when it was announced.
    Final(GapDirection, UnixMs),
}

/// Which room of a peering lacks the messages of a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        let cause = match (self.cause, other.cause) {
            (a, b) if a == b => a,
            (a, b) if a.is_certain() && b.is_certain() => GapCause::Retention,
            _ => GapCause::Unsupplied,
        };
        Self {
            messages: self.messages.saturating_add(other.messages),
            period: self.period.zip(other.period).map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))),
            cause,
        }
    }

    /// Removes the figures of a peer's report that are implausible.
    pub(super) fn plausible(self, now: Now) -> Self {
        Self {
            messages: if self.messages <= MAX_REPORTED_MESSAGES { self.messages } else { 0 },
            period: self.period.filter(|(_, last)| inbound::is_plausible_timestamp(now, *last)),
            cause: self.cause,
        }
    }

    /// Parses the attributes of `<gap/>` or `<missed/>`.
    pub(super) fn read(element: &ChildRef<'_>) -> Option<Self> {
        let time = |name| element.attr(name)?.parse::<UnixMs>().ok();
        let messages = element.attr("messages")?.parse::<u32>().ok()?.into();
        let period = time("first").zip(time("last")).filter(|(first, last)| first <= last);
        let cause = GapCause::ALL.into_iter().find(|cause| element.attr("cause").as_deref() == Some(cause.name()));
        Some(Self { messages, period, cause: cause.unwrap_or_default() })
    }

    fn add_to(self, element: El) -> El {
        element
            .attr("messages", self.messages.to_string())
            .attr_opt("first", self.period.map(|(first, _)| first.to_string()))
            .attr_opt("last", self.period.map(|(_, last)| last.to_string()))
            .attr("cause", self.cause.name())
    }
}

impl Federation<'_> {
    /// Handles the peer's report that it has to skip deleted messages.
    pub(super) fn handle_truncated(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        if fmuc.id.is_none() || self.accept_report(peer, fmuc) {
            self.handle_missing(peer, Some(fmuc.gap.unwrap_or_default()));
        }
    }

    /// Whether a sequenced report is the next stanza from `peer`.
    fn accept_report(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        let state = self.room.federation.peering_state(peer);
        matches!(state, Some(PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving))
            && self.accept_sequenced(peer, fmuc)
    }

    /// Announces a gap in the peering with `peer`, at most once a minute.
    pub(super) fn record_gap(&mut self, peer: &BareJid, direction: GapDirection, gap: Gap) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        if gap.cause.is_certain() {
            peering.record_gap(direction, gap, &mut self.room.outbox);
            self.post_gap_notices(peer);
        } else if peering.allow_notice(gap.cause.name(), self.now.mono) {
            // Such a gap has no size, so there is nothing to add up.
            self.post_gap_notice(peer, direction, gap.plausible(self.now));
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
            if let Some(gap) = peering.take_due_gap(direction, at, &mut self.room.outbox) {
                self.post_gap_notice(peer, direction, gap);
            }
        }
        if let Some(peering) = self.room.federation.peering_mut(peer)
            && let Some(missed) = peering.take_due_unreached(at, &mut self.room.outbox)
        {
            let text = missed.gap.notice_for_authors(missed.unreached.iter(), self.now.wall);
            self.post_and_relay(peer, text, &missed);
        }
    }

    fn post_gap_notice(&mut self, peer: &BareJid, direction: GapDirection, gap: Gap) {
        let text = gap.notice(direction, peer, self.policy().uplink_candidates().next(), self.now.wall);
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
            peering.record_final_gap(direction, gap.cause, &mut self.room.outbox);
        }
        self.room.outbox.push(Effect::Peering(peer.clone(), PeeringEvent::Gap(direction, gap)));
    }
}

impl Sender<'_> {
    /// Reports that the catch-up to `peer` has to skip deleted messages after the position `after`. For a Warren peer,
    /// the report includes the element that XEP-0311 6.2 defines for clients, which is all that earlier releases
    /// understand.
    pub(super) fn report_outbound_gap(&mut self, peer: &BareJid, gap: Gap, after: Seq) {
        if self.room.federation.peering(peer).is_some_and(Peering::wants_full_archive) {
            return;
        }
        let gap = Gap { cause: self.exceeded_limit(peer, gap), ..gap };
        if self.room.federation.is_warren(peer) {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            let figures = gap.add_to(El::ns("gap", ns::WARREN_FMUC));
            let mut fmuc = wire::control_element().child(truncated).child(figures);
            if self.room.federation.peering(peer).is_some_and(|peering| peering.extensions.gaps) {
                // The report is sequenced, so that the peer cannot accept the later messages without it. The hyphen
                // keeps its acknowledgement from covering the next entry.
                let id = format!("{}-", self.room.info.keys().encode(self.room.info.epoch(), after.next()));
                fmuc = self.sequence(peer, after, &id, None, fmuc);
            }
            self.send_control(peer, fmuc);
        }
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.record_gap(GapDirection::Outbound, gap, self.room.outbox);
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
