//! The events by which the parts learn about peers, and the state of those that are a
//! [`PeerFeature`](super::PeerFeature).
//!
//! That state is separate from [`FederationState`](super::FederationState), so that a feature can change the one while
//! it reads the other.

use std::time::Duration;

use jid::BareJid;
use warren_federation::Extensions;
use warren_model::{RecordRow, RoomInstance, Seq};

use super::files::Transfers;
use super::join::Announcements;
use super::removal::{Departures, Erasures};
use super::repair::Repairs;
use super::sharing::Offers;
use super::status::DeliveryStatus;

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
    pub(super) departures: Departures,
    pub(super) repairs: Repairs,
    pub(super) announcements: Announcements,
    pub(crate) offers: Offers,
}

impl PeerFeatures {
    pub(crate) fn restore(records: &[RecordRow]) -> Self {
        Self {
            status: DeliveryStatus::restore(records),
            transfers: Transfers::restore(records),
            erasures: Erasures::restore(records),
            departures: Departures::restore(records),
            repairs: Repairs::restore(records),
            announcements: Announcements::default(),
            offers: Offers::restore(records),
        }
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        [
            self.status.deadline(),
            self.transfers.deadline(),
            self.erasures.deadline(),
            self.departures.deadline(),
            self.repairs.deadline(),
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
            || self.repairs.is_reading()
    }

    /// Whether a feature has work that must continue after a restart, even in an empty room.
    pub(super) fn is_busy(&self) -> bool {
        self.transfers.is_busy() || self.erasures.is_busy() || self.departures.is_busy() || self.repairs.is_busy()
    }
}
