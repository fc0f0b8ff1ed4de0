//! Chooses the peer to ask for a file.
//!
//! The room asks the reachable suppliers in turn, and backs off when none has the data. A *relay* is a supplier on a
//! route of the file's message. Any other peer could forge the file, so it is asked only once the manifest is known.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_model::files::{FileRow, FileState};
use warren_model::{Direction, PeeringState};

use super::download::{Download, Limits, Step, TransferFailure};
use super::signal::Absence;
use crate::Policy;
use crate::peering::Peering;

/// A replica or a standby hub may learn of a file later than this room, so one round without a trace is not final.
const MAX_UNKNOWN_ROUNDS: u32 = 5;
/// A relay can wait for a file indefinitely, so a recovery waits for only this many rounds of the backoff.
const MAX_RECOVERY_ROUNDS: u32 = 5;

impl Download {
    /// Starts the backoff before the next round of the search.
    pub fn await_next_round(&mut self, awaited: BTreeSet<BareJid>, min_delay: Duration, now: Duration) {
        self.search.unknown_rounds += u32::from(awaited.is_empty());
        self.search.awaited = awaited;
        self.search.absences.clear();
        self.is_polling = true;
        self.postpone(min_delay, now);
        self.search.is_long = self.attempts >= MAX_RECOVERY_ROUNDS;
    }

    /// Whether the source is obtaining the file elsewhere, so that no other peer needs to be asked.
    fn is_on_its_way(&self) -> bool {
        let response = self.search.absences.get(&self.source);
        !self.search.is_mutual && matches!(response, Some(Absence::Waiting | Absence::OnRequest))
    }

    fn is_absent_at_source(&self) -> bool {
        self.search.absences.contains_key(&self.source) && !self.is_on_its_way()
    }
}

/// The search for a peer that has one file.
#[derive(Debug, Default)]
pub struct Search {
    /// The responses in the current round.
    pub absences: BTreeMap<BareJid, Absence>,
    /// The room in which the file's message was written. It is read only if the source fails to supply the file.
    pub origin: Option<BareJid>,
    pub has_read_origin: bool,
    /// The source has asked this room for the file.
    pub is_mutual: bool,
    /// The peers, other than relays, whose data has differed from the manifest.
    pub corrupt: BTreeSet<BareJid>,
    /// The relays that were unreachable or waiting in the previous round.
    awaited: BTreeSet<BareJid>,
    unknown_rounds: u32,
    /// The search has outlasted [`MAX_RECOVERY_ROUNDS`].
    pub is_long: bool,
}

impl Search {
    /// Whether a round has ended without a peer that expects the file.
    pub fn is_failing(&self) -> bool {
        self.unknown_rounds > 0
    }
}

/// What the room has established with each peer.
pub trait FileAccess {
    fn exchanges_files_with(&self, peer: &BareJid) -> bool;

    /// Whether `peer` may obtain `file`, which belongs to this room.
    fn may_obtain(&self, peer: &BareJid, file: &FileRow) -> bool;

    /// Whether a request to `peer` can be expected to arrive.
    fn can_fetch_from(&self, peer: &BareJid) -> bool;
}

/// How a search continues when no reachable peer is left to ask.
pub enum NextRound {
    /// Find out where the message was written, because that may reveal further relays.
    ReadOrigin,
    /// The original is fetched only for a user, by a relay or from one.
    OnRequest,
    Fail(TransferFailure),
    /// Ask all suppliers again after a delay. These relays may still obtain the file.
    Retry(BTreeSet<BareJid>),
}

/// The peers that could supply a room's files.
pub struct Suppliers<'a, S> {
    pub policy: Policy<'a>,
    pub peerings: &'a BTreeMap<BareJid, Peering<S>>,
    /// The sources of a recovery, with which the room may have no peering.
    pub sources: &'a BTreeSet<BareJid>,
    pub access: &'a dyn FileAccess,
}

impl<S: Default> Suppliers<'_, S> {
    /// The peers whose word on a file counts, in order of preference and with duplicates.
    pub fn relays_of<'a>(&'a self, download: &'a Download) -> impl Iterator<Item = &'a BareJid> {
        let policy = self.policy;
        let is_joined = |room| self.peering_up(room).is_some_and(|peering| peering.direction() == Direction::Uplink);
        let source = &download.source;
        let upstream = policy.uplink_candidates().find(|room| policy.is_uplink_candidate(source) && is_joined(room));
        let towards_origin = download.search.origin.iter().flat_map(move |origin| {
            // A standby or an equal site can also return a file that this room has posted and then lost.
            let has_all = move |peer| policy.is_standby_pair(peer) || policy.is_equal(peer);
            self.neighbours().filter(move |peer| policy.may_relay_ids_of(peer, origin) || has_all(*peer))
        });
        let relays = upstream.into_iter().chain([source]).chain(self.policy.primary()).chain(towards_origin);
        relays.filter(|peer| self.access.exchanges_files_with(peer))
    }

    pub fn is_relay(&self, peer: &BareJid, download: &Download) -> bool {
        self.relays_of(download).any(|relay| relay == peer)
    }

    /// The further peers that may have received the file from a site that has since failed, or lost it.
    fn holders_of<'a>(&'a self, download: &'a Download) -> impl Iterator<Item = &'a BareJid> {
        let recovery = self.policy.site.recovery.as_ref();
        let is_worthwhile = recovery.is_some()
            || download.is_absent_at_source()
            || self.policy.primary().is_some_and(|hub| self.peering_up(hub).is_none());
        let peers = is_worthwhile.then(|| self.sources.iter().chain(self.neighbours())).into_iter().flatten();
        peers.filter(move |peer| {
            let is_trusted = recovery.is_some_and(|recovery| recovery.trusted.contains(peer.domain().as_str()));
            // A request reveals the file's id, which is all that a download needs.
            (is_trusted || download.row().manifest.is_some() && self.access.may_obtain(peer, download.row()))
                && !download.search.corrupt.contains(*peer)
        })
    }

    /// The next reachable peer of the current round whose link admits the file.
    pub fn supplier_of(&self, download: &Download) -> Option<BareJid> {
        let mut suppliers = self.relays_of(download).chain(self.holders_of(download));
        suppliers
            .find(|peer| {
                !download.search.absences.contains_key(*peer)
                    && self.access.can_fetch_from(peer)
                    && !self.exceeds_limit(peer, download)
            })
            .cloned()
    }

    /// Whether only a user's request would fetch the file from `peer`.
    fn exceeds_limit(&self, peer: &BareJid, download: &Download) -> bool {
        let step = Limits::for_peer(self.policy.site, peer).map(|limits| download.next_step(limits));
        matches!(step, Some(Step::End(FileState::OnRequest)))
    }

    /// Whether the site `domain` has the peer that was asked last, a relay, or an upstream room that becomes a relay after
    /// its sync. A relay that was unreachable during a round has no request to follow up with `<ready/>`.
    pub fn may_supply(&self, domain: &str, download: &Download) -> bool {
        let policy = self.policy;
        let is_at_site = |peer: &BareJid| peer.domain().as_str() == domain;
        is_at_site(&download.supplier)
            || self.relays_of(download).any(is_at_site)
            || policy.is_uplink_candidate(&download.source) && policy.uplink_candidates().any(is_at_site)
    }

    /// Whether the room has stopped exchanging files with every peer that could supply this one.
    pub fn is_orphaned(&self, download: &Download) -> bool {
        let site = self.policy.site;
        let is_paused = site.peers.get(download.source.domain().as_str()).is_some_and(|peer| peer.suspended);
        !is_paused && self.relays_of(download).next().is_none() && self.supplier_of(download).is_none()
    }

    /// Judges the responses of a round. Returns `None` if nobody could be asked.
    pub fn next_round(&self, download: &Download) -> Option<NextRound> {
        let search = &download.search;
        // Only a standby, a third equal site or a loss of data gives a file a route beside an unreachable source.
        let has_other_routes = self.policy.is_in_standby_fleet()
            || self.policy.is_equal(&download.source)
            || self.policy.site.recovery.is_some();
        if !search.has_read_origin && (download.is_absent_at_source() || has_other_routes && !download.is_on_its_way())
        {
            return Some(NextRound::ReadOrigin);
        }
        if search.absences.is_empty() {
            return None;
        }
        let relays_with = |response| self.relays_of(download).filter(move |it| search.absences.get(*it) == response);
        // Ships do not return to a standby while it reaches the hub.
        let is_standing_by = self.policy.primary().is_some_and(|hub| search.absences.contains_key(hub));
        let unasked = relays_with(None).filter(|_| !is_standing_by);
        let (too_slow, unreachable): (Vec<_>, Vec<_>) = unasked.partition(|relay| self.exceeds_limit(relay, download));
        let waiting = relays_with(Some(&Absence::Waiting));
        let awaited: BTreeSet<_> = unreachable.into_iter().chain(waiting).cloned().collect();
        let needs_request = awaited.is_empty() && !too_slow.is_empty();
        Some(if needs_request || relays_with(Some(&Absence::OnRequest)).next().is_some() {
            NextRound::OnRequest
        } else if !awaited.is_empty() {
            NextRound::Retry(awaited)
        } else if relays_with(Some(&Absence::Unknown)).next().is_none() {
            NextRound::Fail(TransferFailure::FailedAtPeer)
        } else if download.is_retry || search.unknown_rounds + 1 >= MAX_UNKNOWN_ROUNDS {
            NextRound::Fail(TransferFailure::UnknownToPeer)
        } else {
            NextRound::Retry(awaited)
        })
    }

    /// Whether `peer` should wait for this room to obtain the file. A relay should not if the room can only expect the
    /// file from that relay (split horizon), or has lost its own upload. Both would otherwise wait indefinitely.
    pub fn is_worth_awaiting(&self, peer: &BareJid, download: &Download) -> bool {
        let search = &download.search;
        let has_other_route =
            search.origin.as_ref() != Some(self.policy.room) && search.awaited.iter().any(|relay| relay != peer);
        !download.is_polling || has_other_route || !self.is_relay(peer, download)
    }

    /// The peers, except the upstream candidates that are not in use. A link to those must become idle.
    fn neighbours(&self) -> impl Iterator<Item = &BareJid> {
        self.peerings.keys().filter(|peer| !self.policy.is_uplink_candidate(peer) || self.peering_up(peer).is_some())
    }

    fn peering_up(&self, peer: &BareJid) -> Option<&Peering<S>> {
        self.peerings.get(peer).filter(|peering| peering.state() == PeeringState::Up)
    }
}
