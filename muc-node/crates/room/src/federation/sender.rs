//! The half of the protocol that sends to peers and keeps track of what they have.

use warren_federation::policy::Policy;
use warren_model::Now;

use super::Federation;
use super::feature::PeerFeatures;
use super::state::FederationState;
use super::topology::Topology;
use crate::room::Room;
use crate::state::{Affiliations, Delivery, Occupants, Outbox, RoomInfo, RoomLog, RoomView, TestHooks};

/// Sends to the peers. Unlike [`Federation`], it cannot change the log, the occupants, the affiliations or the
/// configuration, and cannot start or end a peering. Its callers can therefore rely on all of these staying as they are.
pub(crate) struct Sender<'a> {
    pub(super) room: SenderParts<'a>,
    pub(super) now: Now,
}

/// The parts of the room that a [`Sender`] uses.
pub(super) struct SenderParts<'a> {
    pub info: &'a RoomInfo,
    pub log: &'a RoomLog,
    pub occupants: &'a Occupants,
    pub affiliations: &'a Affiliations,
    pub hooks: &'a TestHooks,
    pub delivery: &'a mut Delivery,
    pub federation: &'a mut FederationState,
    pub peer_features: &'a mut PeerFeatures,
    pub outbox: &'a mut Outbox,
}

impl<'a> SenderParts<'a> {
    pub(super) fn of(room: &'a mut Room) -> Self {
        let Room { info, log, occupants, affiliations, hooks, delivery, federation, peer_features, outbox, .. } = room;
        Self { info, log, occupants, affiliations, hooks, delivery, federation, peer_features, outbox }
    }

    pub(super) fn reborrow(&mut self) -> SenderParts<'_> {
        let Self { info, log, occupants, affiliations, hooks, delivery, federation, peer_features, outbox } = self;
        SenderParts { info, log, occupants, affiliations, hooks, delivery, federation, peer_features, outbox }
    }

    pub(super) fn view(&self) -> RoomView<'a> {
        let Self { info, log, occupants, affiliations, .. } = *self;
        RoomView { info, log, occupants, affiliations, now: self.outbox.now() }
    }
}

impl<'a> Sender<'a> {
    pub(super) fn policy(&self) -> Policy<'a> {
        self.room.info.policy()
    }

    pub(super) fn topology(&self) -> Topology<'_> {
        Topology::new(self.room.info, self.room.federation, self.room.occupants)
    }
}

impl Federation<'_> {
    pub(crate) fn sender(&mut self) -> Sender<'_> {
        Sender { room: SenderParts::of(self.room), now: self.now }
    }
}
