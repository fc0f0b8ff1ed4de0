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
    pub fn await_next_round(&mut self, may_arrive: bool, min_delay: Duration, now: Duration) {
        self.search.unknown_rounds += u32::from(!may_arrive);
        self.search.absences.clear();
        self.is_polling = true;
        self.postpone(min_delay, now);
        self.search.is_long = self.attempts >= MAX_RECOVERY_ROUNDS;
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
    /// The source waits for the file from this site. That happens after one of them has lost its store.
    pub is_mutual: bool,
    /// The upstream rooms, other than the source, that have asked this room for the file.
    pub waiting_upstream: BTreeSet<BareJid>,
    /// The peers, other than relays, whose data has differed from the manifest.
    pub corrupt: BTreeSet<BareJid>,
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
    /// A relay fetches the original only for a user.
    OnRequest,
    Fail(TransferFailure),
    /// Ask all suppliers again after a delay. `may_arrive` is set if a relay still expects the file.
    Retry {
        may_arrive: bool,
    },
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
            self.peerings
                .keys()
                .filter(move |peer| policy.may_relay_ids_of(peer, origin) || policy.is_standby_pair(peer))
        });
        let relays = upstream.into_iter().chain([source]).chain(self.policy.primary()).chain(towards_origin);
        relays.filter(|peer| self.access.exchanges_files_with(peer))
    }

    /// The further peers that may have received the file from a hub that has since failed, or lost its store.
    fn holders_of<'a>(&'a self, download: &'a Download) -> impl Iterator<Item = &'a BareJid> {
        let recovery = self.policy.site.recovery.as_ref();
        let is_worthwhile = recovery.is_some()
            || self.policy.primary().is_some_and(|hub| download.search.is_mutual || self.peering_up(hub).is_none());
        let peers = is_worthwhile.then(|| self.sources.iter().chain(self.peerings.keys())).into_iter().flatten();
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
        let exceeds_limit = |peer| {
            let step = Limits::for_peer(self.policy.site, peer).map(|limits| download.next_step(limits));
            matches!(step, Some(Step::End(FileState::OnRequest)))
        };
        suppliers
            .find(|peer| {
                !download.search.absences.contains_key(*peer)
                    && self.access.can_fetch_from(peer)
                    && !exceeds_limit(*peer)
            })
            .cloned()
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
        let is_on_its_way =
            matches!(search.absences.get(&download.source), Some(Absence::Waiting | Absence::OnRequest));
        if self.has_other_routes() && !is_on_its_way && !search.has_read_origin {
            return Some(NextRound::ReadOrigin);
        }
        if search.absences.is_empty() {
            return None;
        }
        let response = |peer: &BareJid| match search.absences.get(peer).copied() {
            Some(Absence::Waiting) if self.waits_only_for_this_room(peer, download) => Some(Absence::Unknown),
            Some(Absence::Waiting) if self.waits_for_own_upload(peer, download) => Some(Absence::Unknown),
            absence => absence,
        };
        let responses: Vec<_> = self.relays_of(download).map(response).collect();
        let any = |absence| responses.contains(&Some(absence));
        let may_arrive = (any(Absence::Waiting) || responses.contains(&None)) && !self.is_lost_at_origin(download);
        Some(if any(Absence::OnRequest) {
            NextRound::OnRequest
        } else if !may_arrive && !any(Absence::Unknown) && !any(Absence::Waiting) {
            NextRound::Fail(TransferFailure::FailedAtPeer)
        } else if !may_arrive && search.unknown_rounds + 1 >= MAX_UNKNOWN_ROUNDS {
            NextRound::Fail(TransferFailure::UnknownToPeer)
        } else {
            NextRound::Retry { may_arrive }
        })
    }

    /// Whether `peer` has returned the file's message in a recovery, and has no other route to the site of the upload.
    fn waits_only_for_this_room(&self, peer: &BareJid, download: &Download) -> bool {
        let Search { origin: Some(origin), is_mutual: true, .. } = &download.search else { return false };
        let policy = self.policy;
        *peer == download.source && !policy.is_uplink_candidate(peer) && !policy.may_relay_ids_of(peer, origin)
    }

    /// Whether the upstream room `peer` waits for an upload that this site has lost. If it finds another copy, its
    /// `<ready/>` restarts the transfer.
    fn waits_for_own_upload(&self, peer: &BareJid, download: &Download) -> bool {
        let search = &download.search;
        search.origin.as_ref() == Some(self.policy.room) && search.waiting_upstream.contains(peer)
    }

    /// Whether the site of the upload waits for the file itself.
    pub fn is_lost_at_origin(&self, download: &Download) -> bool {
        let Search { origin, is_mutual, .. } = &download.search;
        *is_mutual && origin.as_ref().is_some_and(|origin| origin == self.policy.room || *origin == download.source)
    }

    /// Only a standby or a loss of data gives a file a second route.
    pub fn has_other_routes(&self) -> bool {
        self.policy.is_in_standby_fleet() || self.policy.site.recovery.is_some()
    }

    fn peering_up(&self, peer: &BareJid) -> Option<&Peering<S>> {
        self.peerings.get(peer).filter(|peering| peering.state() == PeeringState::Up)
    }
}
