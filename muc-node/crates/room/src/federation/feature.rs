//! The interface between the federation protocol and the features that build on it.
//!
//! Such a feature changes only its own state. It reads the room through a [`FederationView`], emits effects through the
//! outbox, and learns about peers from [`PeerEvent`]s.

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::policy::Policy;
use warren_federation::wire::Extensions;
use warren_model::{Now, RecordRow, RoomInstance, Seq};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{El, PresenceType, StanzaWriter};

use super::Federation;
use super::announcements::Announcements;
use super::erasures::Erasures;
use super::files::Transfers;
use super::recovery::Recoveries;
use super::sender::{Sender, SenderParts};
use super::sharing::Offers;
use super::state::FederationState;
use super::status::DeliveryStatus;
use super::topology::Topology;
use crate::state::{Affiliations, Delivery, Occupants, Outbox, RoomInfo, RoomLog, TestHooks};

/// A change in the connection to a peer room, or to all rooms of a site. Each feature matches every variant.
#[derive(Clone, Copy, Debug)]
pub(super) enum PeerEvent<'a> {
    /// This room has accepted the peer's join, or the peer has started its response to this room's join.
    SyncStarted(&'a BareJid, SyncStart),
    /// The peering was up, and no longer is.
    Disconnected(&'a BareJid),
    /// The peering is up again without a sync, because nothing has changed since it was disconnected.
    Resumed,
    /// The peering was deleted.
    Removed(&'a BareJid),
    /// A connection to the site with this domain has ended, and stanzas in transit may be lost.
    Interrupted(&'a str),
    /// The site with this domain has become reachable.
    Reachable(&'a str),
}

/// What the peer's join, or its response to a join, has established.
#[derive(Clone, Copy, Debug)]
pub(super) struct SyncStart {
    pub extensions: Extensions,
    /// Identifies the lifetime of the peer room.
    pub session: Option<RoomInstance>,
    /// The peer has joined as a replica.
    pub is_replica: bool,
    /// The position in this room's log up to which the peer has the entries. `None` if the peer is new.
    pub position: Option<Seq>,
}

/// The state of each feature.
#[derive(Debug, Default)]
pub(crate) struct PeerFeatures {
    pub(super) status: DeliveryStatus,
    pub(super) transfers: Transfers,
    pub(super) erasures: Erasures,
    pub(super) recoveries: Recoveries,
    pub(super) announcements: Announcements,
    pub(crate) offers: Offers,
}

impl PeerFeatures {
    pub(crate) fn restore(records: &[RecordRow]) -> Self {
        Self {
            status: DeliveryStatus::restore(records),
            transfers: Transfers::restore(records),
            erasures: Erasures::restore(records),
            recoveries: Recoveries::restore(records),
            announcements: Announcements::default(),
            offers: Offers::restore(records),
        }
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        [
            self.status.deadline(),
            self.transfers.deadline(),
            self.erasures.deadline(),
            self.recoveries.deadline(),
            self.announcements.deadline(),
            self.offers.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether a feature waits for the result of a store read.
    pub(crate) fn is_reading(&self) -> bool {
        self.status.is_reading()
            || self.transfers.is_reading()
            || self.erasures.is_scanning()
            || self.recoveries.is_reading()
    }

    /// Whether a feature has work that must continue after a restart, even in an empty room.
    pub(super) fn is_busy(&self) -> bool {
        self.transfers.is_busy() || self.erasures.is_busy() || self.recoveries.is_busy()
    }
}

/// The parts of the room that a feature may read.
#[derive(Clone, Copy)]
pub(super) struct FederationView<'a> {
    pub info: &'a RoomInfo,
    pub log: &'a RoomLog,
    pub occupants: &'a Occupants,
    pub affiliations: &'a Affiliations,
    pub delivery: &'a Delivery,
    pub federation: &'a FederationState,
    pub hooks: &'a TestHooks,
}

/// One feature at work on the current input. `S` is the type of its state.
pub(crate) struct PeerFeature<'a, S> {
    pub(super) state: &'a mut S,
    pub(super) room: FederationView<'a>,
    pub(super) outbox: &'a mut Outbox,
    pub(super) now: Now,
}

impl<'a, S> PeerFeature<'a, S> {
    fn new(room: SenderParts<'a>, select: fn(&mut PeerFeatures) -> &mut S) -> Self {
        let SenderParts { info, log, occupants, affiliations, hooks, delivery, federation, peer_features, outbox } =
            room;
        let room = FederationView { info, log, occupants, affiliations, delivery, federation, hooks };
        Self { state: select(peer_features), room, now: outbox.now(), outbox }
    }

    pub(super) fn policy(&self) -> Policy<'a> {
        self.room.info.policy()
    }

    pub(super) fn topology(&self) -> Topology<'a> {
        Topology::new(self.room.info, self.room.federation, self.room.occupants)
    }

    /// Sends a control stanza behind the room's earlier stanzas.
    pub(super) fn send_control(&mut self, peer: &BareJid, fmuc: El) {
        self.send_control_as(peer, PeerClass::Ordered, fmuc.children(self.room.federation.conversation_delivery(peer)));
    }

    pub(super) fn send_control_as(&mut self, peer: &BareJid, class: PeerClass, fmuc: El) {
        send_control_as(self.room.info, self.outbox, peer, class, fmuc);
    }
}

/// Sends a control stanza: an available presence between the bare room JIDs.
pub(super) fn send_control_as(info: &RoomInfo, outbox: &mut Outbox, peer: &BareJid, class: PeerClass, fmuc: El) {
    let presence = StanzaWriter::new(PresenceType::Available).from(info.jid().as_str()).el(fmuc);
    outbox.send_to_peer_as(peer, class, presence.finish().to(&Jid::from(peer.clone())));
}

impl Federation<'_> {
    pub(crate) fn status(&mut self) -> PeerFeature<'_, DeliveryStatus> {
        PeerFeature::new(SenderParts::of(self.room), |features| &mut features.status)
    }

    pub(crate) fn files(&mut self) -> PeerFeature<'_, Transfers> {
        PeerFeature::new(SenderParts::of(self.room), |features| &mut features.transfers)
    }

    pub(crate) fn erasures(&mut self) -> PeerFeature<'_, Erasures> {
        PeerFeature::new(SenderParts::of(self.room), |features| &mut features.erasures)
    }

    pub(super) fn announcements(&mut self) -> PeerFeature<'_, Announcements> {
        PeerFeature::new(SenderParts::of(self.room), |features| &mut features.announcements)
    }

    pub(super) fn offers(&mut self) -> PeerFeature<'_, Offers> {
        PeerFeature::new(SenderParts::of(self.room), |features| &mut features.offers)
    }

    /// Passes an event to everything that keeps state about peers.
    pub(super) fn notify_features(&mut self, event: PeerEvent<'_>) {
        self.offers().on_peer_event(event);
        self.notify_standby(event);
        match event {
            PeerEvent::SyncStarted(peer, sync) => {
                self.sender().recall_sequence(peer);
                self.sender().adopt_extensions(peer, sync.extensions);
                self.sender().negotiate_early_copies(peer, sync);
            }
            PeerEvent::Reachable(site) => self.resume_sharing_with(site),
            PeerEvent::Disconnected(peer) => self.sender().recall_sequence_if_lost(peer),
            PeerEvent::Removed(_) | PeerEvent::Resumed | PeerEvent::Interrupted(_) => {}
        }
        self.status().on_peer_event(event);
        self.files().on_peer_event(event);
        self.erasures().on_peer_event(event);
        self.room.peer_features.recoveries.on_peer_event(event);
        self.announcements().on_peer_event(event);
    }
}

impl Sender<'_> {
    pub(super) fn status(&mut self) -> PeerFeature<'_, DeliveryStatus> {
        PeerFeature::new(self.room.reborrow(), |features| &mut features.status)
    }

    pub(super) fn announcements(&mut self) -> PeerFeature<'_, Announcements> {
        PeerFeature::new(self.room.reborrow(), |features| &mut features.announcements)
    }

    pub(super) fn offers(&mut self) -> PeerFeature<'_, Offers> {
        PeerFeature::new(self.room.reborrow(), |features| &mut features.offers)
    }
}
