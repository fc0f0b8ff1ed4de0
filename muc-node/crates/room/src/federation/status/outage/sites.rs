//! The current state of each site that shares the room.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use warren_federation::outage::{Connection, Fault};
use warren_model::PeeringState;

use super::connection_of;
use crate::room::Room;

/// If several rooms of one site take part, the site has the greatest of their states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SiteState {
    /// The site may take part, but the rooms are not connected and do not need to be.
    Idle,
    /// The site takes part through a peer, which reports no outage of it.
    Indirect,
    Reachable,
    Connecting,
    Refused,
    Unreachable,
}

impl SiteState {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Indirect => "indirect",
            Self::Reachable => "reachable",
            Self::Connecting => "connecting",
            Self::Refused => "refused",
            Self::Unreachable => "unreachable",
        }
    }
}

/// The states by domain. `indirect` holds the sites behind the peers, each with those peers.
pub(crate) fn site_states<'a>(
    room: &'a Room,
    indirect: &'a BTreeMap<Arc<str>, Vec<BareJid>>,
) -> BTreeMap<&'a str, SiteState> {
    let mut sites: BTreeMap<_, _> = room.info.policy().permitted_sites().map(|site| (site, SiteState::Idle)).collect();
    let trackers = &room.federation.outages.trackers;
    let peers = room.federation.peerings().map(|(peer, peering)| {
        let was_unreachable = trackers.get(peer).is_some_and(|tracker| tracker.episode().unreachable);
        let state = match connection_of(room, peering, false, room.outbox.now()) {
            Connection::Down(Fault::Unreachable, _) => SiteState::Unreachable,
            Connection::Down(Fault::Refused, _) => SiteState::Refused,
            Connection::Recovering if peering.roster.awaits_backlog() => SiteState::Reachable,
            // An attempt to reconnect does not end the outage.
            Connection::Recovering if was_unreachable => SiteState::Unreachable,
            Connection::Recovering => SiteState::Connecting,
            Connection::Up if peering.state() != PeeringState::Idle => SiteState::Reachable,
            Connection::Up | Connection::Unused => SiteState::Idle,
        };
        (peer, state)
    });
    let reported =
        trackers.iter().filter(|(_, tracker)| tracker.episode().via.is_some() && tracker.episode().unreachable);
    for (remote, state) in peers.chain(reported.map(|(remote, _)| (remote, SiteState::Unreachable))) {
        let known = sites.entry(remote.domain().as_str()).or_insert(state);
        *known = state.max(*known);
    }
    let is_down = |peer: &BareJid| sites.get(peer.domain().as_str()).is_some_and(|state| *state >= SiteState::Refused);
    let cut_off: Vec<_> = indirect.values().map(|relays| relays.iter().all(is_down)).collect();
    for (site, is_cut_off) in indirect.keys().zip(cut_off) {
        let known = sites.entry(site).or_insert(SiteState::Idle);
        if *known == SiteState::Idle {
            *known = if is_cut_off { SiteState::Unreachable } else { SiteState::Indirect };
        }
    }
    // An unused standby is omitted from the sites that users see.
    sites.retain(|site, state| match room.info.site().peers.get(*site) {
        Some(peer) if peer.is_standby() => room.occupants.any_peer(|room| room.domain().as_str() == *site),
        Some(peer) if peer.is_reserve() => *state > SiteState::Indirect,
        _ => true,
    });
    sites
}
