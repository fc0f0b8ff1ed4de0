//! The three ways in which a part of federation borrows the room, from the widest to the narrowest.
//!
//! | Borrow | May change |
//! | --- | --- |
//! | `&mut Room` | Everything that a local user's stanza can: the log, the occupants, the affiliations, the configuration |
//! | [`Sender`] | The peerings, the catch-ups and the part's own state |
//! | [`PeerFeature`] | Only the feature's own state |
//!
//! With each of them, the state of another part changes only through the functions that this part exports.

use jid::{BareJid, Jid};
use warren_federation::Policy;
use warren_model::Now;
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{El, PresenceType, StanzaWriter};

use super::access::Permits;
use super::files::Transfers;
use super::join::Announcements;
use super::removal::Erasures;
use super::sharing::Offers;
use super::status::DeliveryStatus;
use super::{FederationState, PeerFeatures, Topology};
use crate::feature::alert::Alerts;
use crate::room::Room;
use crate::state::{Affiliations, Delivery, Occupants, Outbox, RoomInfo, RoomLog, RoomView, TestHooks};

/// Defines the types of a part, and the methods of [`Room`] and [`Sender`] that return them. The first type borrows the
/// whole room, and the second one only a [`Sender`]. Their fields are private to the part's folder, so no other file can
/// use them to reach the room.
macro_rules! part {
    ($accessor:ident: struct $part:ident $(, struct $sender:ident)?) => {
        part!(@define $accessor, $part, $crate::room::Room, &'a mut $crate::room::Room, 'a, |room| room, pub(super));
        $(
            part!(@define $accessor, $sender, $crate::federation::Sender<'_>, $crate::federation::Sender<'a>, 'a,
                |room| room.reborrow(), pub(crate));

            #[allow(dead_code, reason = "not every part calls its own sender")]
            impl $part<'_> {
                fn sender(&mut self) -> $sender<'_> {
                    $sender { room: self.room.sender(), now: self.now }
                }
            }
        )?
    };
    (@define $accessor:ident, $name:ident, $owner:ty, $borrow:ty, $a:lifetime, |$room:ident| $new:expr, $vis:vis) => {
        pub(crate) struct $name<$a> {
            room: $borrow,
            now: warren_model::Now,
        }

        #[allow(dead_code, reason = "not every part uses both")]
        impl $name<'_> {
            fn policy(&self) -> warren_federation::Policy<'_> {
                self.room.info.policy()
            }

            fn topology(&self) -> $crate::federation::Topology<'_> {
                self.room.topology()
            }
        }

        impl $owner {
            $vis fn $accessor(&mut self) -> $name<'_> {
                let $room = self;
                $name { now: $room.outbox.now(), room: $new }
            }
        }
    };
}

/// Borrows enough of the room to send to its peers. It cannot change the log, the occupants, the affiliations or the
/// configuration, and cannot start or end a peering. Its callers can therefore rely on all of these staying as they are.
pub(crate) struct Sender<'a> {
    pub(super) info: &'a RoomInfo,
    pub(super) log: &'a RoomLog,
    pub(super) occupants: &'a Occupants,
    pub(super) affiliations: &'a Affiliations,
    pub(super) alerts: &'a Alerts,
    pub(super) hooks: &'a TestHooks,
    pub(super) delivery: &'a mut Delivery,
    pub(super) federation: &'a mut FederationState,
    pub(super) peer_features: &'a mut PeerFeatures,
    pub(super) outbox: &'a mut Outbox,
}

impl<'a> Sender<'a> {
    pub(super) fn reborrow(&mut self) -> Sender<'_> {
        let Self { info, log, occupants, affiliations, alerts, hooks, delivery, federation, peer_features, outbox } =
            self;
        Sender { info, log, occupants, affiliations, alerts, hooks, delivery, federation, peer_features, outbox }
    }

    pub(super) fn view(&self) -> RoomView<'a> {
        let Self { info, log, occupants, affiliations, .. } = *self;
        RoomView { info, log, occupants, affiliations, now: self.outbox.now() }
    }

    pub(super) fn topology(&self) -> Topology<'_> {
        Topology::new(self.info, self.federation, self.occupants)
    }

    /// Sends a control stanza behind the room's earlier stanzas.
    pub(super) fn send_control(&mut self, peer: &BareJid, fmuc: El) {
        let fmuc = fmuc.children(self.federation.conversation_delivery(peer));
        send_control_as(self.info, self.outbox, peer, PeerClass::Ordered, fmuc);
    }

    /// Sends a control stanza that passes the room's queued stanzas.
    pub(super) fn send_priority_control(&mut self, peer: &BareJid, fmuc: El) {
        send_control_as(self.info, self.outbox, peer, PeerClass::Control, fmuc);
    }

    pub(super) fn status(&mut self) -> PeerFeature<'_, DeliveryStatus> {
        PeerFeature::new(self.reborrow(), |features| &mut features.status)
    }

    pub(super) fn announcements(&mut self) -> PeerFeature<'_, Announcements> {
        PeerFeature::new(self.reborrow(), |features| &mut features.announcements)
    }

    pub(super) fn offers(&mut self) -> PeerFeature<'_, Offers> {
        PeerFeature::new(self.reborrow(), |features| &mut features.offers)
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
    fn new(room: Sender<'a>, select: fn(&mut PeerFeatures) -> &mut S) -> Self {
        let Sender { info, log, occupants, affiliations, hooks, delivery, federation, peer_features, outbox, .. } =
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

    pub(super) fn permits(&self) -> Permits<'a> {
        Permits { info: self.room.info, log: self.room.log, state: self.room.federation, now: self.now }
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

impl Room {
    pub(super) fn sender(&mut self) -> Sender<'_> {
        let Self {
            info,
            log,
            occupants,
            affiliations,
            hooks,
            delivery,
            federation,
            peer_features,
            outbox,
            features,
            ..
        } = self;
        let alerts = &features.alerts;
        Sender { info, log, occupants, affiliations, alerts, hooks, delivery, federation, peer_features, outbox }
    }

    pub(super) fn permits(&self) -> Permits<'_> {
        Permits { info: &self.info, log: &self.log, state: &self.federation, now: self.outbox.now() }
    }

    pub(super) fn status(&mut self) -> PeerFeature<'_, DeliveryStatus> {
        PeerFeature::new(self.sender(), |features| &mut features.status)
    }

    pub(super) fn files(&mut self) -> PeerFeature<'_, Transfers> {
        PeerFeature::new(self.sender(), |features| &mut features.transfers)
    }

    pub(super) fn erasures(&mut self) -> PeerFeature<'_, Erasures> {
        PeerFeature::new(self.sender(), |features| &mut features.erasures)
    }

    pub(super) fn announcements(&mut self) -> PeerFeature<'_, Announcements> {
        PeerFeature::new(self.sender(), |features| &mut features.announcements)
    }

    pub(super) fn offers(&mut self) -> PeerFeature<'_, Offers> {
        PeerFeature::new(self.sender(), |features| &mut features.offers)
    }
}
