//! A node's copy of the stored recoveries, and the one that is in force.

use std::collections::BTreeMap;

use warren_model::recovery::RecoveryRecord;
use warren_model::{Pairing, PeerConfig, Recovery, RecoveryRequest, UnixMs};
use warren_room::Site;

/// The id of the record that marks a detected loss, and is no recovery. A request cannot have an id with a space.
pub const LOSS_RECORD_ID: &str = "detected loss";

#[derive(Debug, Default)]
pub(super) struct Records {
    stored: BTreeMap<Box<str>, RecoveryRecord>,
    /// The recovery of `spec.recovery` until it is stored. It is in force already, because no link waits for the write.
    unstored: Option<RecoveryRecord>,
    /// The serial number of the recovery that the last detected loss needs.
    needed_serial: Option<u64>,
}

impl Records {
    pub(super) fn latest(&self) -> Option<&RecoveryRecord> {
        self.unstored.as_ref().or_else(|| self.stored.values().max_by_key(|record| record.serial))
    }

    pub(super) fn open(&self) -> Option<&RecoveryRecord> {
        self.latest().filter(|record| record.ended.is_none())
    }

    pub(super) fn stored(&self, id: &str) -> Option<&RecoveryRecord> {
        self.stored.get(id)
    }

    /// The recoveries that a later one has replaced, and whose end is not stored yet.
    pub(super) fn superseded(&self) -> impl Iterator<Item = &RecoveryRecord> {
        let latest = self.latest().map(|record| &record.request.id);
        self.stored.values().filter(move |record| record.ended.is_none() && Some(&record.request.id) != latest)
    }

    /// A record that follows all others.
    pub(super) fn next(&self, request: RecoveryRequest, now: UnixMs) -> RecoveryRecord {
        let serial = self.latest().map_or(0, |latest| latest.serial + 1);
        RecoveryRecord { request, serial, started: now, ..RecoveryRecord::default() }
    }

    /// Whether a loss was stored since the latest recovery.
    pub(super) fn has_loss(&self) -> bool {
        self.needed_serial > self.latest().map(|latest| latest.serial)
    }

    /// Applies a committed record as the store does.
    pub(super) fn merge(&mut self, record: RecoveryRecord) {
        if *record.request.id == *LOSS_RECORD_ID {
            self.needed_serial = self.needed_serial.max(Some(record.serial));
            return;
        }
        let known = self.stored.entry(record.request.id.clone()).or_default();
        if known.stage() <= record.stage() {
            *known = record;
        }
    }

    /// Applies `spec.recovery`, and returns what the rooms must see.
    pub(super) fn resolve(&mut self, declared: Option<&RecoveryRequest>, site: &Site, now: UnixMs) -> Option<Recovery> {
        let started = self.unstored.take().map_or(now, |record| record.started);
        if let Some(request) = declared {
            match self.stored.get_mut(&request.id) {
                None => self.unstored = Some(self.next(request.clone(), started)),
                // A peer that is deleted from `trust` loses the trust at once.
                Some(record) if record.ended.is_none() => record.request.clone_from(request),
                Some(_) => {}
            }
        }
        let RecoveryRecord { request, started, .. } = self.open()?;
        let trusted = site.peers.values().filter(|peer| {
            is_first_source(peer) || peer.standby_of().is_some() || request.trust.contains(&peer.domain)
        });
        Some(Recovery {
            id: request.id.clone(),
            started: *started,
            trusted: trusted.map(|peer| peer.domain.clone()).collect(),
            released: request.release.clone(),
            former_hub: request.former_hub.clone(),
        })
    }
}

/// Whether the peer is this site's hub or standby, which relays the whole fleet's messages anyway.
pub(super) fn is_first_source(peer: &PeerConfig) -> bool {
    peer.is_standby()
        || peer.is_primary()
        || peer.subscribe
        || peer.standby_of().is_none() && peer.streams.pairing.as_ref().is_some_and(Pairing::is_hub)
}
