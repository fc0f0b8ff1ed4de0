//! The extensions that each side offers in `<peering/>` or `<resumed/>`, and that apply if both do.

use jid::BareJid;
use warren_model::UnixMs;
use warren_xmpp::{ChildRef, El};

use super::Sender;
use super::attachments::offers_files;
use super::early::EarlyOffer;
use super::summary::SummaryOffer;
use super::versioned::Version;

/// One side's offer.
#[expect(clippy::struct_excessive_bools, reason = "each is one attribute")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Extensions {
    /// Only in a join: the sender accepts a total instead of the occupants.
    pub summary: Option<SummaryOffer>,
    /// The messages that may overtake a backlog on their way to the sender.
    pub early: Option<EarlyOffer>,
    /// The rooms exchange the delivery status.
    pub status: bool,
    /// Both directions catch up at once.
    pub duplex: bool,
    /// Private messages are confirmed.
    pub receipts: bool,
    /// Files travel with their messages.
    pub files: bool,
    /// Reports of gaps are relayed.
    pub gaps: bool,
    /// A message lists the accounts that it mentions.
    pub mentions: bool,
    /// A quiet peering outlasts an outage without a sync, and the rooms send `<waiting/>`.
    pub pause: bool,
    /// The sender's time, if it takes part in measuring the clocks.
    pub time: Option<UnixMs>,
    /// Announcements have versions, and the sender's are outdated up to this one.
    pub versions: Option<Version>,
}

impl Extensions {
    pub(super) fn read(element: &ChildRef<'_>) -> Self {
        let flag = |name| element.attr(name).is_some_and(|value| value == "true");
        Self {
            summary: element.attr("summary").and_then(|offer| SummaryOffer::parse(&offer)),
            early: element.attr("early").map(|offer| EarlyOffer::parse(&offer)),
            status: flag("status"),
            duplex: flag("duplex"),
            receipts: flag("receipts"),
            files: flag("files"),
            gaps: flag("gaps"),
            mentions: flag("mentions"),
            pause: flag("pause"),
            time: element.attr("t").and_then(|t| t.parse().ok()),
            versions: element.attr("versions").and_then(|floor| floor.parse().ok()),
        }
    }

    pub(super) fn add_to(self, element: El) -> El {
        element
            .attr_opt("summary", self.summary.map(SummaryOffer::as_str))
            .attr_opt("early", self.early.map(EarlyOffer::as_str))
            .attr_opt("status", self.status.then_some("true"))
            .attr_opt("duplex", self.duplex.then_some("true"))
            .attr_opt("receipts", self.receipts.then_some("true"))
            .attr_opt("files", self.files.then_some("true"))
            .attr_opt("gaps", self.gaps.then_some("true"))
            .attr_opt("mentions", self.mentions.then_some("true"))
            .attr_opt("pause", self.pause.then_some("true"))
            .attr_opt("t", self.time.map(|time| time.to_string()))
            .attr_opt("versions", self.versions.map(|floor| floor.to_string()))
    }
}

impl Sender<'_> {
    /// What this room offers in a join of `peer`.
    pub(super) fn offered_extensions(&self, peer: &BareJid) -> Extensions {
        // A replica's messages would time out behind the backlog, and an archive transfer lists the occupants last.
        let duplex = !self.room.info.is_replica() && !self.topology().requests_full_archive(peer);
        Extensions {
            summary: self.topology().summary_offer(peer),
            early: self.early_offer(peer),
            status: true,
            duplex,
            receipts: true,
            files: offers_files(self.room.info.site()),
            gaps: true,
            mentions: true,
            pause: self.offers_pause(peer),
            time: Some(self.now.wall),
            versions: Some(self.room.peer_features.announcements.floor_for(peer, self.now)),
        }
    }

    /// What this room offers in its response to a join with these extensions.
    pub(super) fn accepted_extensions(&self, peer: &BareJid, join: Extensions) -> Extensions {
        Extensions {
            summary: None,
            early: join.early.and(self.early_offer(peer)),
            files: join.files && offers_files(self.room.info.site()),
            pause: join.pause && self.offers_pause(peer),
            time: join.time.and(Some(self.now.wall)),
            versions: join.versions.map(|_| self.room.peer_features.announcements.floor_for(peer, self.now)),
            ..join
        }
    }

    /// Applies the extensions of the peer's join, or of its response to a join.
    pub(super) fn adopt_extensions(&mut self, peer: &BareJid, extensions: Extensions) {
        // In a conversation, each acknowledgement also carries the latest delivery state.
        let has_priority_acks =
            extensions.duplex && self.room.info.has_slow_link(peer) && self.room.federation.conversation.is_none();
        let pause = extensions.pause && self.offers_pause(peer);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.precedence.on_sync_started(pause);
            peering.extensions =
                Extensions { files: extensions.files && offers_files(self.room.info.site()), pause, ..extensions };
            peering.set_priority_acks(has_priority_acks);
        }
    }
}
